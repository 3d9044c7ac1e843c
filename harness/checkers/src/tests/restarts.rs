//! When a crash or a disk fault has not tested what is stored.

use super::*;

/// A trial whose only write was acknowledged `at` that time, and is found in the end.
fn written(at: u64) -> Case {
    let control = with(read(0, 9001, "gone"), json!({ "control": true }));
    Case::reading_back([write(0, at), read(0, 9000, "kept"), control])
}

#[test]
fn a_crash_needs_a_recent_write_if_another_fault_held_the_load_up() {
    let crash = |at, shield| written(at).fault(shield).fault(fault("kill", 4000, 5000));
    let cut = |from, to| fault("partition", from, to);
    let paused = |target: &str, nodes: &[&str], servers: &[&str]| {
        crash(
            10,
            FaultRecord {
                target: target.into(),
                ..fault("pause", 1000, 6000)
            },
        )
        .and(|case| (case.contract.nodes, case.contract.servers) = (names(nodes), names(servers)))
    };
    let harmless = FaultRecord {
        recovered: no_outage(6000),
        ..cut(1000, 6000)
    };
    let shielded = "500 ms before `kill`";
    for (case, words) in [
        (crash(3499, cut(1000, 6000)), "`partition` held the load up"),
        (crash(3500, cut(1000, 6000)), ""),
        (crash(4000, cut(1000, 6000)), ""),
        (crash(4001, cut(1000, 6000)), shielded),
        (crash(10, cut(1000, 3499)), ""),
        (crash(10, cut(1000, 3500)), shielded),
        (crash(10, cut(3501, 6000)), ""),
        (crash(10, harmless), ""),
        // A victim that was down, or waited for a node of its cluster, could not save its data meanwhile.
        (crash(10, fault("stop", 1000, 3800)), ""),
        (paused("peer", &["store", "peer"], &["api"]), ""),
        (paused("peer", &[], &[]), ""),
        (paused("api", &["store"], &["api"]), shielded),
        (paused("peer", &["peer"], &["api"]), shielded),
    ] {
        case.doubts("durability", words);
    }
}

#[test]
#[rustfmt::skip]
fn the_survivor_of_a_disk_fault_must_lose_its_memory() {
    let survived = |kind| {
        written(10)
            .fault(fault(kind, 100, 200))
            .and(|case| case.faults[0].aftermath.survivors = names(&["a"]))
    };
    let killed = |from, to| {
        survived("disk-full")
            .fault(fault("kill", from, to))
            .and(|case| case.faults[1].aftermath.restarted = names(&["a"]))
    };
    let retired = survived("disk-fail").fault(fault("kill", 300, 400));
    for (case, words) in [
        (survived("disk-full"), "no restarts of `a` after `disk-full`"),
        (survived("disk-fail"), "no power losses of `a` after `disk-fail`"),
        (killed(150, 200), "no restarts"),
        (killed(150, 201), ""),
        (killed(199, 300).and(|case| case.faults[0].aftermath.restarted = names(&["a"])), "no restarts"),
        (killed(200, 300).and(|case| case.faults[0].aftermath.restarted = names(&["a"])), ""),
        (retired.and(|case| case.faults[1].aftermath.retired = names(&["a"])), ""),
    ] {
        case.doubts("durability", words);
    }
}

#[test]
#[rustfmt::skip]
fn a_fault_that_did_not_reach_the_data_tested_nothing() {
    let power_loss = || {
        let mut loss = fault("power-loss", 100, 200);
        let traces = ["a", "b"].map(|node| json!({ "node": node, "calls": [], "beyond_ext4": [] }));
        loss.aftermath.traces = serde_json::from_value(json!(traces)).unwrap();
        loss.scope.victims.push(victim("a"));
        written(10).fault(loss)
    };
    let missed_one = || power_loss().file("logs/a.missed-data", "");
    for (case, words) in [
        (missed_one(), ""),
        (missed_one().file("logs/b.missed-data", ""), "reached the data of `store`: only `{{ folder }}`"),
        (missed_one().file("logs/b.missed-data", "it is empty"), "it is empty; only"),
        (power_loss().file("logs/a.no-volume", "/data"), "hold the data of `a`: `/data` has"),
    ] {
        case.doubts("durability", words);
    }
}

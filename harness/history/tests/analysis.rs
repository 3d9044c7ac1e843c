//! Results by load, step, node and status, failovers and resource use, from histories whose right values are known.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

use tally_history::{
    Analysis, Cause, Completion, Contract, Effect, FaultRecord, Function, LoadContract, Metric, Op, Outcome,
    RequestRecord, RoleObservation, Selection, Timing, TrialReader, TrialWriter, UsageSample, Victim, Window,
};

const MS: u64 = 1_000_000;

/// Ten seconds with a request every millisecond, alternating between two steps and among three nodes. Writes take 2 ms, and
/// reads 1 ms. `fails` gets the millisecond, whether it is a write, and the node.
fn trial(fails: impl Fn(u64, bool, u64) -> bool, more: impl FnOnce(&mut TrialWriter)) -> Analysis {
    let directory = tempfile::tempdir().unwrap();
    let mut writer = TrialWriter::create(directory.path()).unwrap();
    let load = LoadContract {
        name: "kv".into(),
        steps: vec!["read".into(), "write".into()],
        ..LoadContract::default()
    };
    writer
        .contract(&Contract {
            loads: vec![load],
            nodes: ["a", "b", "c"].map(String::from).into(),
            ..Contract::default()
        })
        .unwrap();
    for n in 0..10_000 {
        let (is_write, end) = (n % 2 == 1, Some((n + 1 + n % 2) * MS));
        let op = Op {
            step: Some(is_write.into()),
            node: Some((n % 3) as u16),
            ..Op::new(n, 0, if is_write { "PUT /k?v=1" } else { "GET /k" }, n * MS)
        };
        let mut done = Completion::new(
            Outcome::Ok,
            200,
            Timing {
                sent: Some(n * MS),
                first_byte: end,
                done: end,
                gave_up: None,
            },
        );
        (done.bytes_sent, done.bytes_received) = (10, 100);
        if fails(n, is_write, n % 3) {
            (done.outcome, done.status, done.cause) = (Outcome::Unknown, 503, Some(Cause::Status));
        }
        writer.request(RequestRecord { op, done }).unwrap();
    }
    more(&mut writer);
    writer.finish().unwrap();
    Analysis::read(&TrialReader::at(directory.path()), &[], 1).unwrap()
}

#[test]
fn every_request_counts_for_its_load_step_node_and_status() {
    let analysis = trial(|_, is_write, node| is_write && node == 2, |_| {});
    let window = Window {
        from: 1_000 * MS,
        to: 7_000 * MS,
    };
    let breakdown = analysis.summary(window).breakdown.unwrap();
    let groups = [&breakdown.loads, &breakdown.endpoints, &breakdown.nodes]
        .into_iter()
        .flatten();
    let found: Vec<_> = groups
        .map(|group| {
            (
                &group.name[..],
                &group.request[..],
                group.counts.sent,
                group.counts.failed,
            )
        })
        .collect();
    assert_eq!(
        found,
        [
            ("kv", "", 6_000, 1_000),
            ("kv.read", "GET /k", 3_000, 0),
            ("kv.write", "PUT /k", 3_000, 1_000),
            ("a", "", 2_000, 0),
            ("b", "", 2_000, 0),
            ("c", "", 2_000, 1_000)
        ]
    );
    let write = &breakdown.endpoints[1];
    assert_eq!((write.statuses["200"], write.statuses["503"]), (2_000, 1_000));
    assert_eq!(
        (write.rate, write.counts.bytes_received, write.latency.p95 / MS),
        (500.0, 300_000, 2)
    );
    assert_eq!(
        breakdown.errors["status 503"],
        breakdown.nodes[2].errors_per_second
    );
    assert_eq!(breakdown.errors["status 503"].iter().sum::<u64>(), 1_666);
    assert_eq!(breakdown.nodes[2].p95_per_second, [MS; 10]);

    let number = |names: [&str; 3], function, metric| {
        let [load, node, status] = names.map(|name| (!name.is_empty()).then(|| name.to_owned()));
        let selection = Selection { load, node, status };
        analysis.number_of(
            &selection,
            function,
            metric,
            &analysis.window_of(&selection, String::new(), vec![window]),
            None,
        )
    };
    assert_eq!(
        number(["kv.write", "c", ""], Function::Value, Metric::SuccessRate),
        Some(0.0)
    );
    assert_eq!(
        number(["kv.write", "c", ""], Function::P95, Metric::Latency),
        None
    );
    assert_eq!(
        number(["kv", "c", "5xx"], Function::Rate, Metric::Responses),
        Some(0.5)
    );
    assert_eq!(
        number(["", "", "404"], Function::Rate, Metric::Responses),
        Some(0.0)
    );
    assert_eq!(
        number(["kv.read", "", ""], Function::Percentile(8_000), Metric::Latency).unwrap() as u64 / MS,
        1
    );
}

#[test]
fn a_load_with_very_many_urls_has_a_bounded_number_of_endpoints() {
    let analysis = trial(
        |_, _, _| false,
        |writer| {
            for n in 0..1_000 {
                let (op, done) = (
                    Op::new(n, 0, format!("GET /{n}"), 0),
                    Completion::new(Outcome::Ok, 200, Timing::default()),
                );
                writer.request(RequestRecord { op, done }).unwrap();
            }
        },
    );
    let endpoints = analysis.summary(Window::ALWAYS).breakdown.unwrap().endpoints;
    assert_eq!(endpoints.len(), 201);
    assert_eq!(
        endpoints.iter().map(|group| group.counts.offered).sum::<u64>(),
        11_000
    );
}

/// The times to a new leader and to the first write in ms, after a fault on `victim` from 2 s to 7 s.
fn failovers(
    victim: &str,
    leaders: &[(u64, &str)],
    fails: impl Fn(u64, bool, u64) -> bool,
) -> Vec<[Option<u64>; 2]> {
    let analysis = trial(fails, |writer| {
        let mut fault = FaultRecord::planned("isolate", "partition", "leader", 2_000 * MS, 5_000 * MS);
        [fault.effective, fault.healed] = [2_000, 7_000].map(|at| {
            Some(Effect {
                at: at * MS,
                evidence: String::new(),
            })
        });
        fault.scope.victims.push(Victim {
            node: victim.into(),
            roles: Vec::new(),
        });
        writer.fault(&fault).unwrap();
        for (at, holders) in leaders {
            let holders = holders.chars().map(String::from).collect();
            writer
                .roles(&RoleObservation {
                    at: at * MS,
                    role: "leader".into(),
                    holders,
                    ..RoleObservation::default()
                })
                .unwrap();
        }
    });
    let failovers = analysis.summary(Window::ALWAYS).cluster.unwrap().failovers;
    failovers
        .iter()
        .map(|one| [one.time_to_new_leader, one.time_to_first_write].map(|nanos| Some(nanos? / MS)))
        .collect()
}

#[test]
fn reads_a_write_that_slips_through_and_those_of_the_old_leader_do_not_end_a_failover() {
    let fails = |at, is_write, node| is_write && node != 0 && (2_010..3_500).contains(&at);
    for seen in [3_400, 3_580] {
        assert_eq!(
            failovers("a", &[(0, "a"), (seen, "ab"), (7_100, "b")], fails),
            [[Some(seen - 2_000), Some(1_505)]]
        );
    }
}

#[test]
fn a_failover_that_did_not_happen_has_no_times() {
    assert!(failovers("b", &[(0, "a")], |_, _, _| false).is_empty());
    let leaders = [(0, "a"), (2_100, ""), (7_100, "a")];
    assert_eq!(
        failovers("a", &leaders, |at, _, _| (2_010..7_100).contains(&at)),
        [[None, Some(5_103)]]
    );
    assert_eq!(
        failovers("a", &leaders[..2], |at, _, _| at >= 2_010),
        [[None, None]]
    );
    assert_eq!(
        failovers("a", &[(0, "a"), (3_000, "b")], |at, _, _| at >= 2_010),
        [[Some(1_000), None]]
    );
}

#[test]
fn cpu_use_leaves_out_the_start_and_survives_a_restart() {
    let analysis = trial(
        |_, _, _| false,
        |writer| {
            for (at, rss, cpu) in [
                (0, 5, 900),
                (500, 9, 1_000),
                (1_000, 7, 1_400),
                (1_500, 0, 0),
                (2_000, 3, 1_500),
            ] {
                writer
                    .usage(&UsageSample {
                        at: at * MS,
                        program: "a".into(),
                        rss,
                        cpu: cpu * MS,
                    })
                    .unwrap();
            }
        },
    );
    let usage = analysis.summary(Window::ALWAYS).programs.remove(0);
    assert_eq!(
        (usage.cpu_time, usage.cpu_percent, usage.rss),
        (600 * MS, vec![50, 10], vec![9, 7, 3])
    );
}

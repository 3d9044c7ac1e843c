//! Varying and shrinking, without running anything.

mod clusters;

use std::collections::BTreeSet;
use std::time::Duration;

use tally_core::{DiskCall, Moment};
use tally_disk::{Site, SiteStats};
use tally_history::{Effect, FaultRecord, TrialTime, Victim};

use super::aim::{Aim, TimeAllowance};
use super::allowed::{Allowed, STORAGE_KINDS};
use super::case::{Case, last_end};
use super::coverage::outlasts_next;
use super::explain::explain;
use super::progress::SiteProgress;
use super::shrink::shrink;
use super::sites::SiteCoverage;
use super::strikes;
use super::vary::vary;

const FILE: &str = r#"
version = 1
name = "store"
phases = { warmup = "2s", measure = "60s" }
target = { command = ["store", "{{ port }}", "{{ folder }}"] }
load = [
  { name = "get", pattern = "closed", users = 8, request = "GET /" },
  { name = "put", pattern = "constant", rate = "400/s", request = "PUT /" },
]
fault = [
  { name = "kill", kind = "kill", at = "2s", for = "1s", every = "15s" },
  { name = "pause", kind = "pause", at = "7s", for = "2s", every = "15s" },
  { name = "power", kind = "power-loss", names = "any", at = "12s", for = "1s", every = "15s" },
]
expect = [{ that = "success_rate > 0", when = "after:kill" }]
"#;

fn parse(text: &str) -> Case {
    Case::of(text, &tally_config::parse(text, tally_faults::format()).unwrap()).unwrap()
}

#[test]
fn variations_are_valid_differ_and_stay_within_the_file() {
    let original = parse(FILE);
    let (mut states, mut starts) = (BTreeSet::new(), BTreeSet::new());
    for seed in 0..30 {
        let case = vary(&original, seed);
        assert_eq!(case, vary(&original, seed));
        let case = parse(&case.text().unwrap());
        assert_eq!((case.seed, case.episodes().len()), (seed, case.faults.len()));
        starts.insert(case.faults[0].at);
        for fault in &case.faults {
            assert!(
                fault.length
                    <= if fault.text_of("kind") == Some("pause") {
                        2000
                    } else {
                        1000
                    }
            );
            assert_eq!(fault.text_of("names"), fault.text_of("state").and(Some("any")));
            states.extend(fault.text_of("state").map(str::to_owned));
        }
    }
    assert_eq!(states.len(), 3);
    assert!(starts.len() > 25);
}

#[test]
fn every_variation_leaves_time_to_recover_from_its_last_fault() {
    let original = parse(FILE);
    let tail = |case: &Case| case.measure - last_end(&case.faults);
    for seed in 0..30 {
        assert!(tail(&vary(&original, seed)) >= tail(&original), "seed {seed}");
    }
}

#[test]
fn any_six_runs_in_a_row_try_each_of_three_faults_alone() {
    let original = parse(&FILE.replace(r#"for = "2s", every = "15s""#, r#"for = "2s""#));
    for first in 0..30 {
        let kinds = |seed| {
            let case = vary(&original, seed);
            let kinds: BTreeSet<_> = case
                .faults
                .iter()
                .filter_map(|fault| fault.text_of("kind"))
                .collect();
            Vec::from_iter(kinds).join(" ")
        };
        let tried: BTreeSet<_> = (first..first + 6).map(kinds).collect();
        assert_eq!(
            Vec::from_iter(tried),
            ["kill", "kill pause power-loss", "pause", "power-loss"]
        );
    }
}

#[test]
fn shrinking_keeps_exactly_what_the_bug_needs() {
    // A pause of at least a second, later a power loss, and at least 100 puts a second.
    let shrunk = shrink(parse(FILE), &["power-3".into()], &mut |case| {
        let text = case.text().unwrap();
        parse(&text);
        let mut faults = case.faults.iter();
        let is_paused = faults.any(|fault| fault.text_of("kind") == Some("pause") && fault.length >= 1000);
        Some(
            is_paused
                && faults.any(|fault| fault.text_of("kind") == Some("power-loss"))
                && text.contains("00/s"),
        )
    });
    let faults: Vec<String> = shrunk.faults.iter().map(ToString::to_string).collect();
    assert_eq!(faults, ["pause at 1s for 1s", "power-loss at 4s for 250ms"]);
    assert_eq!(shrunk.to_string(), "2 fault(s) in 5.2 s, 100/s");
}

#[test]
fn a_bug_that_shows_in_every_other_run_loses_faults_but_no_load() {
    let mut runs = 0;
    let shrunk = shrink(parse(FILE), &[], &mut |case| {
        runs += 1;
        Some(runs % 2 == 0 && !case.faults.is_empty())
    });
    assert_eq!((shrunk.faults.len(), shrunk.loads), (1, parse(FILE).loads));
}

#[test]
fn a_case_is_unchanged_if_nothing_smaller_fails_or_time_is_up() {
    for result in [Some(false), None] {
        assert_eq!(shrink(parse(FILE), &[], &mut |_| result), parse(FILE));
    }
}

#[test]
fn a_fault_that_begins_while_another_node_still_recovers_is_an_unplanned_overlap() {
    let record = |name, node: &str, times: [u64; 2]| {
        let mut record = FaultRecord::planned(name, "kill", node, TrialTime::START, Duration::ZERO);
        [record.effective, record.healed] = times.map(|at| {
            Some(Effect {
                at: TrialTime(at),
                evidence: String::new(),
            })
        });
        record.scope.victims.push(Victim {
            node: node.into(),
            roles: Vec::new(),
        });
        record
    };
    for (node, begins, overlaps) in [("b", 7, true), ("a", 7, false), ("b", 9, false)] {
        let log = [
            record("kill-1", "a", [2, 8]),
            record("pause-2", node, [begins, 10]),
        ];
        assert_eq!(
            parse(FILE).unplanned_overlap(&log),
            overlaps.then_some(["kill-1", "pause-2"])
        );
    }
}

/// Every aimed case for a file with these kinds of fault, each of which has `keys`. All must be valid.
fn aimed(kinds: &[&str], keys: &str) -> Vec<Case> {
    use DiskCall::{Create, Remove, Rename, Sync, Truncate, Write};

    let mut text = FILE.split_once("fault = ").unwrap().0.to_owned();
    for (at, kind) in kinds.iter().enumerate() {
        text +=
            &format!("[[fault]]\nname = '{kind}'\nkind = '{kind}'\nat = '{at}s'\nfor = '500ms'\n{keys}\n");
    }
    let original = parse(&text);
    let experiment = tally_config::parse(&text, tally_faults::format()).unwrap();
    let allowed = &Allowed::of(&original, &experiment)[0];
    let aim = Aim {
        original: &original,
        allowed,
        seed: 1,
        restart_time: 100,
        time_for_writes: 150,
        recovery_deadline: 10_000,
        ready_timeout: 10_000,
        allowance: TimeAllowance::Brief,
    };

    let stats = SiteStats {
        times: vec![3000, 5000],
        pending_names: 3,
        ..SiteStats::default()
    };
    let mut cases = Vec::new();
    for during in [Moment::Startup, Moment::Load, Moment::Shutdown, Moment::Recovery] {
        for on in [Write, Sync, Create, Rename, Remove, Truncate] {
            let site = Site {
                during,
                on,
                file: "./db".into(),
            };
            let mut progress = SiteProgress {
                stats: stats.clone(),
                ..SiteProgress::default()
            };
            progress.stats.tears = match on {
                Write => 3,
                Sync => 15,
                _ => 0,
            };

            for _ in strikes::faults_at(&site, &progress.stats, allowed) {
                let mut block = aim.strike(&site, &progress, None).unwrap();
                for (index, fault) in block.faults.iter_mut().enumerate() {
                    fault.set_number(index);
                }
                cases.push(parse(&aim.case(&[block]).text().unwrap()));
                progress.record_attempt(true);
            }
        }
    }
    cases
}

fn values<'a>(cases: &'a [Case], key: &str) -> BTreeSet<&'a str> {
    cases
        .iter()
        .flat_map(|case| &case.faults)
        .filter_map(|fault| fault.text_of(key))
        .collect()
}

#[test]
fn aimed_cases_use_exactly_the_kinds_of_the_file_and_end_with_its_hardest_restart() {
    for kinds in [&STORAGE_KINDS[..], &["kill"], &["stop", "disk-full"]] {
        let cases = aimed(kinds, "");
        assert_eq!(values(&cases, "kind"), kinds.iter().copied().collect());
        assert!(
            cases
                .iter()
                .all(|case| case.faults[1..].last().unwrap().kind() == kinds[0])
        );
    }
}

#[test]
fn aimed_cases_keep_the_keys_that_the_file_sets() {
    let cases = aimed(
        &["power-loss"],
        "state = 'synced'\nnames = 'kept'\nduring = 'load'",
    );
    assert_eq!(cases.len(), 6);
    for (key, value) in [("state", "synced"), ("names", "kept"), ("during", "load")] {
        assert_eq!(values(&cases, key), [value].into());
    }
    // Between the site's two occurrences, less the warm-up.
    assert_eq!(cases[0].faults[0].at, 2000);
}

#[test]
fn the_coverage_names_unstruck_sites_unsynced_files_and_a_missing_compaction() {
    let sites = [
        (DiskCall::Write, "./log"),
        (DiskCall::Sync, "./log"),
        (DiskCall::Write, "./index"),
        (DiskCall::Rename, "./db"),
    ]
    .map(|(on, file)| {
        (
            Site {
                during: Moment::Load,
                on,
                file: file.into(),
            },
            SiteStats {
                is_struck: on == DiskCall::Write,
                ..SiteStats::default()
            },
        )
    });
    let sites: Vec<_> = sites.iter().map(|(site, stats)| (site, stats)).collect();

    let text = SiteCoverage::of("db", &sites[..3]).to_string();
    for part in [
        "struck 2 of 3 sites",
        "not struck          sync ./log\n",
        "never synced        ./index\n  no compaction",
    ] {
        assert!(text.contains(part), "{text}");
    }
    assert!(!SiteCoverage::of("db", &sites).to_string().contains("compaction"));

    let mut partial = SiteCoverage::of("db", &sites);
    partial.mark_truncated();
    assert!(!partial.to_string().contains("never synced"));
}

#[test]
fn some_stalls_outlast_a_lease_and_still_overlap_nothing() {
    let mut original = parse(FILE);
    original.loads[0]
        .as_table_mut()
        .unwrap()
        .insert("lease".into(), "10s".into());

    let mut longest = 0;
    for case in (0..30).map(|seed| vary(&original, seed)) {
        assert_eq!(case.episodes().len(), case.faults.len());
        assert!(last_end(&case.faults) < case.measure);
        longest = case
            .faults
            .iter()
            .map(|fault| fault.length)
            .fold(longest, u64::max);
    }
    assert!((20_000..=30_000).contains(&longest), "{longest}");
}

#[test]
fn a_power_loss_follows_the_last_disk_error_of_every_variation() {
    let original = parse(&FILE.replace(r#"kind = "pause""#, r#"kind = "disk-fail""#));
    for case in (0..12).map(|seed| vary(&original, seed)) {
        let last = case.faults.iter().rfind(|fault| fault.kind() != "kill");
        assert!(last.is_none_or(|fault| fault.kind() == "power-loss"), "{case}");
    }
}

#[test]
fn few_tears_are_all_tried_and_many_evenly() {
    let cases = aimed(&["power-loss"], "during = 'load'");
    for (state, expected) in [
        ("torn", &[2, 3, 1][..]),
        ("reordered", &[9, 11, 13, 15, 1, 3, 5, 7]),
    ] {
        let faults = cases
            .iter()
            .map(|case| &case.faults[0])
            .filter(|fault| fault.text_of("state") == Some(state));
        let tears: Vec<_> = faults
            .filter_map(|fault| fault.keys.get("tear")?.as_integer())
            .collect();
        assert_eq!(tears, expected);
    }
}

#[test]
fn a_run_with_several_strikes_shrinks_to_the_blamed_one_first() {
    let parts = aimed(&["power-loss"], "");
    let mut case = parse(FILE);
    case.is_aimed = true;
    case.parts = parts[..3].to_vec();
    case.parts[2].faults[0].name = "blamed".into();

    let shrunk = shrink(case.clone(), &["blamed".into()], &mut |tried| {
        Some(case.parts.contains(tried))
    });
    assert_eq!(shrunk, case.parts[2]);
}

#[test]
fn a_shutdown_is_struck_only_on_a_node_that_may_be_stopped() {
    let site = Site {
        during: Moment::Shutdown,
        on: DiskCall::Write,
        file: "./db".into(),
    };
    for (stopped, is_struck) in [("db-0", true), ("db-1", false)] {
        let text = r#"
version = 1
name = "pair"
phases.measure = "9s"
program = [{ name = "db", count = 2, command = ["store", "{{ port }}", "{{ folder }}"] }]
target.program = "db"
load = [{ name = "put", rate = "9/s", request = "PUT /" }]
fault = [
  { name = "full", kind = "disk-full", program = "db-0", at = "1s", for = "1s" },
  { name = "stop", kind = "stop", program = "STOPPED", at = "4s", for = "1s" },
]"#
        .replace("STOPPED", stopped);
        let experiment = tally_config::parse(&text, tally_faults::format()).unwrap();
        let allowed = &Allowed::of(&parse(&text), &experiment)[0];

        assert_eq!(
            !strikes::faults_at(&site, &SiteStats::default(), allowed).is_empty(),
            is_struck
        );
    }
}

/// A failed sync at time 10, and a power loss at 30.
fn error_then_crash(recovered: u64) -> [FaultRecord; 2] {
    let effect = |at| {
        Some(Effect {
            at: TrialTime(at),
            evidence: "a sync failed".into(),
        })
    };
    [("disk-fail", 10), ("power-loss", 30)].map(|(kind, at)| FaultRecord {
        effective: effect(at),
        recovered: effect(recovered),
        ..FaultRecord::planned(kind, kind, "", TrialTime(at), Duration::from_nanos(5))
    })
}

#[test]
fn an_outage_that_the_follow_up_ends_is_no_recovery() {
    for (recovered, outlasts) in [(20, false), (40, true)] {
        let faults = error_then_crash(recovered);
        assert_eq!(outlasts_next(&faults[0], &faults), outlasts);
    }
}

#[test]
fn a_finding_names_the_error_before_its_crash() {
    assert_eq!(
        explain(&error_then_crash(20), &[]),
        ["during `disk-fail`, a sync failed"]
    );
}

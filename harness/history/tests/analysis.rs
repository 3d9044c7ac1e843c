//! Results by load, step, node and status, failovers and resource use, from histories whose right values are known.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

use std::time::Duration;

use tally_history::{
    Analysis, Cause, Completion, Contract, Effect, Ending, FaultRecord, Function, Iteration, LoadContract,
    Metric, Op, Outcome, RequestRecord, RoleObservation, STREAM_SAMPLES, Selection, Timing, TrialReader,
    TrialTime, TrialWriter, UsageSample, Victim, Window,
};

const MS: u64 = 1_000_000;

const fn ms(millis: u64) -> TrialTime {
    TrialTime(millis * MS)
}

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
        let (is_write, end) = (n % 2 == 1, Some(ms(n + 1 + n % 2)));
        let op = Op {
            step: Some(is_write.into()),
            node: Some((n % 3) as u16),
            ..Op::new(n, 0, if is_write { "PUT /k?v=1" } else { "GET /k" }, ms(n))
        };
        let mut done = Completion::new(
            Outcome::Ok,
            Some(200.into()),
            Timing {
                sent: Some(ms(n)),
                first_byte: end,
                done: end,
                gave_up: None,
            },
        );
        (done.bytes_sent, done.bytes_received) = (10, 100);
        if fails(n, is_write, n % 3) {
            (done.outcome, done.status, done.cause) =
                (Outcome::Unknown, Some(503.into()), Some(Cause::Status));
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
        from: ms(1_000),
        to: ms(7_000),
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

/// A trial of these requests: when each was due and done in ms, and whether it failed a check of its duration.
fn of_requests(requests: impl IntoIterator<Item = (u64, u64, bool)>, faults: &[FaultRecord]) -> Analysis {
    let directory = tempfile::tempdir().unwrap();
    let mut writer = TrialWriter::create(directory.path()).unwrap();
    let contract = Contract {
        loads: vec![LoadContract {
            name: "load".into(),
            ..LoadContract::default()
        }],
        ..Contract::default()
    };
    writer.contract(&contract).unwrap();
    for (n, (due, end, too_slow)) in (0..).zip(requests) {
        let timing = Timing {
            sent: Some(ms(due)),
            done: Some(ms(end)),
            ..Timing::default()
        };
        let (op, mut done) = (
            Op::new(n, 0, "GET /", ms(due)),
            Completion::new(Outcome::Ok, Some(200.into()), timing),
        );
        if too_slow {
            (done.outcome, done.cause, done.too_slow) = (Outcome::Unknown, Some(Cause::Check), true);
        }
        writer.request(RequestRecord { op, done }).unwrap();
    }
    for fault in faults {
        writer.fault(fault).unwrap();
    }
    writer.finish().unwrap();
    Analysis::read(&TrialReader::at(directory.path()), &[], 1).unwrap()
}

/// The requests and the successful responses per second of a load that ran for 2 s and was measured from `from` ms.
fn rates(from: u64, requests: impl IntoIterator<Item = (u64, u64)>) -> [f64; 2] {
    let mut analysis = of_requests(requests.into_iter().map(|(due, end)| (due, end, false)), &[]);
    analysis.set_load_end(ms(2_000));
    let summary = analysis.summary(Window {
        from: ms(from),
        to: ms(2_000),
    });
    let window = summary.window("").unwrap();
    assert_eq!(
        summary.reliable_number_of_load("load", Function::Value, Metric::Goodput),
        window.goodput()
    );
    [window.rate().unwrap(), window.goodput().unwrap()]
}

#[test]
fn rates_are_per_second_of_the_window_and_goodput_counts_what_arrived_in_it() {
    assert_eq!(rates(0, [(0, 1_500); 4]), [2.0, 2.0], "four slow requests");
    assert_eq!(rates(0, [(0, 1); 4]), [2.0, 2.0], "four users who then think");
    let stalls = (0..21).map(|n| (n * 20, if n < 20 { n * 20 + 20 } else { 5_400 }));
    assert_eq!(rates(0, stalls), [10.5, 10.0]);
    let saturated = || (0..80).map(|n| (n * 25, n * 100 + 50));
    assert_eq!(rates(0, saturated()), [40.0, 10.0]);
    assert_eq!(
        rates(1_000, saturated()),
        [40.0, 10.0],
        "the backlog of the warm-up counts"
    );
    assert_eq!(
        rates(1_000, (0..80).map(|n| (n * 25, n * 25 + 500))),
        [40.0, 40.0]
    );
}

/// A trial with a load of fixed iterations for each of `loads`: the ms between its requests, and the ms that its server needs
/// for each, one after the other. Each load has 40.
fn of_fixed_loads(loads: &[(u64, u64)]) -> Analysis {
    let directory = tempfile::tempdir().unwrap();
    let mut writer = TrialWriter::create(directory.path()).unwrap();
    let contract = |index| LoadContract {
        name: format!("load-{index}"),
        iterations: Some(40),
        ..LoadContract::default()
    };
    let contracts = (0..loads.len()).map(contract).collect();
    writer
        .contract(&Contract {
            loads: contracts,
            ..Contract::default()
        })
        .unwrap();
    for (load, (spacing, service)) in (0..).zip(loads) {
        for n in 0..40 {
            let (due, end) = (ms(n * spacing), ms(n * spacing.max(service) + service));
            let timing = Timing {
                sent: Some(due),
                done: Some(end),
                ..Timing::default()
            };
            let mut done = Completion::new(Outcome::Ok, Some(200.into()), timing);
            done.iteration = Some(Iteration {
                user: 0,
                began: due,
                took: end.since(due),
                ending: Ending::Completed,
            });
            let op = Op::new(u64::from(load) * 40 + n, load, "GET /", due);
            writer.request(RequestRecord { op, done }).unwrap();
        }
    }
    writer.finish().unwrap();
    let mut analysis = Analysis::read(&TrialReader::at(directory.path()), &[], 1).unwrap();
    analysis.set_load_end(ms(60_000));
    analysis
}

#[test]
fn the_rates_of_a_load_are_those_of_its_server_alone_and_beside_another() {
    let selection = Selection {
        load: Some("load-0".into()),
        ..Selection::default()
    };
    for (spacing, service) in [(25, 100), (100, 25), (10, 10), (500, 1), (1, 500)] {
        let (received, served) = (1e3 / spacing as f64, 1e3 / spacing.max(service) as f64);
        for others in [&[][..], &[(1_000, 5)], &[(2, 1)]] {
            let analysis = of_fixed_loads(&[&[(spacing, service)], others].concat());
            let summary = analysis.summary(Window::ALWAYS);
            let window = analysis.window_of(&selection, String::new(), vec![Window::ALWAYS]);
            let mut figures = vec![
                (window.rate(), received),
                (window.goodput(), served),
                (Some(summary.breakdown.as_ref().unwrap().loads[0].rate), received),
                (
                    summary.reliable_number_of_load("load-0", Function::Value, Metric::Goodput),
                    served,
                ),
            ];
            if others.is_empty() {
                figures.extend([
                    (summary.windows[0].rate(), received),
                    (summary.windows[0].goodput(), served),
                ]);
            }
            for (figure, expected) in figures {
                assert!(
                    (figure.unwrap() / expected - 1.0).abs() < 1e-3,
                    "{spacing} {service} {others:?}: {figure:?}, not {expected}"
                );
            }
        }
    }
}

#[test]
fn a_stream_that_a_fault_cuts_was_stalled_only_if_others_end_much_sooner() {
    // The milliseconds that an earlier stream took, and whether the one that is cut after 4 s had begun.
    let cases = [
        (Some(100), true, true),
        (Some(2_500), true, false),
        (None, true, false),
        (None, false, true),
    ];
    for (ordinary, has_begun, is_stalled) in cases {
        let directory = tempfile::tempdir().unwrap();
        let mut writer = TrialWriter::create(directory.path()).unwrap();
        let mut record = |n, due, done| {
            let op = Op::new(n, 0, "GET /events", due);
            writer.request(RequestRecord { op, done }).unwrap();
        };
        if let Some(took) = ordinary {
            let timing = Timing {
                sent: Some(ms(0)),
                done: Some(ms(took)),
                ..Timing::default()
            };
            record(0, ms(0), Completion::new(Outcome::Ok, Some(200.into()), timing));
        }
        let timing = Timing {
            sent: Some(ms(3_000)),
            first_byte: has_begun.then_some(ms(3_001)),
            gave_up: Some(ms(7_001)),
            done: None,
        };
        let mut cut = Completion::new(Outcome::Unknown, None, timing);
        cut.cause = Some(Cause::Reset);
        let [(events, _), (first_event, _), _] = STREAM_SAMPLES;
        if has_begun {
            cut.samples = vec![(events.into(), 1.into()), (first_event.into(), MS.into())];
        }
        record(1, ms(3_000), cut);
        writer.fault(&crash(7_000)).unwrap();
        writer.finish().unwrap();

        let analysis = Analysis::read(&TrialReader::at(directory.path()), &[], 1).unwrap();
        let before = Window {
            from: ms(0),
            to: ms(7_000),
        };
        let stalled = analysis.stalled_waits(&Selection::default(), &[before]);
        assert_eq!(stalled.len(), usize::from(is_stalled), "{ordinary:?} {has_begun}");
    }
}

/// A kill at the millisecond `at`, which lasts for half a second.
fn crash(at: u64) -> FaultRecord {
    let effect = |at| {
        Some(Effect {
            at: ms(at),
            evidence: String::new(),
        })
    };
    FaultRecord {
        effective: effect(at),
        healed: effect(at + 500),
        ..FaultRecord::planned("crash", "kill", "service", ms(at), Duration::from_millis(500))
    }
}

#[test]
fn a_request_of_the_warm_up_that_a_fault_hit_counts_only_for_the_fault() {
    let directory = tempfile::tempdir().unwrap();
    let mut writer = TrialWriter::create(directory.path()).unwrap();
    // The server hangs until it is killed at 3 s.
    for n in 0..120 {
        let timing = Timing {
            sent: Some(ms(n * 50)),
            gave_up: Some(ms((n * 50).max(3_001))),
            ..Timing::default()
        };
        let mut done = Completion::new(Outcome::Unknown, None, timing);
        done.cause = Some(Cause::Reset);
        writer
            .request(RequestRecord {
                op: Op::new(n, 0, "GET /", ms(n * 50)),
                done,
            })
            .unwrap();
    }
    writer.fault(&crash(3_000)).unwrap();
    writer.finish().unwrap();
    let mut analysis = Analysis::read(&TrialReader::at(directory.path()), &[], 1).unwrap();
    analysis.set_measure_start(ms(2_000));
    analysis.set_load_end(ms(6_000));
    let summary = analysis.summary(Window {
        from: ms(2_000),
        to: ms(6_000),
    });
    assert_eq!(summary.windows[0].counts.offered, 80);
    assert!(summary.window("during").unwrap().counts.offered >= 60);
}

#[test]
fn a_response_that_is_too_slow_for_its_check_is_an_error_with_a_latency() {
    let analysis = of_requests(
        [(0, 5, false), (10, 15, false), (20, 25, false), (30, 830, true)],
        &[],
    );
    let summary = analysis.summary(Window::ALWAYS);
    let number = |function, metric| summary.number(function, metric, "").unwrap();
    assert_eq!(number(Function::Max, Metric::Latency) as u64 / MS, 800);
    assert_eq!(summary.breakdown.as_ref().unwrap().loads[0].latency.count, 4);
    let shares =
        [Metric::SuccessRate, Metric::ErrorRate].map(|metric| number(Function::Value, metric).to_string());
    assert_eq!(shares, ["0.75", "0.25"]);
}

#[test]
fn a_gap_at_the_start_or_the_end_of_the_load_is_not_overlooked() {
    let gap = |from: u64, recovered: Option<u64>, outage: std::ops::Range<u64>| {
        let effect = |at| Effect {
            at: ms(at),
            evidence: String::new(),
        };
        let fault = FaultRecord {
            effective: Some(effect(from)),
            healed: Some(effect(from + 500)),
            recovered: recovered.map(effect),
            ..FaultRecord::planned("crash", "kill", "service", ms(from), Duration::from_millis(500))
        };
        let requests = (0..3_000)
            .step_by(10)
            .map(|due| (due, due + 1, outage.contains(&due)));
        let summary = of_requests(requests, &[fault]).summary(Window::ALWAYS);
        let lacks_coverage = summary.recovery.iter().any(|one| one.remedy.is_some());
        assert_eq!(lacks_coverage, recovered.is_none());
        summary.faults[0].answer_gap.map(|gap| gap / MS)
    };
    assert_eq!(gap(0, Some(401), 0..400), Some(401));
    assert_eq!(gap(1_000, None, 1_600..3_000), None);
    assert_eq!(gap(1_000, Some(2_001), 1_600..2_000), Some(410));
}

#[test]
fn the_longest_wait_of_a_fault_is_that_of_a_request_that_was_open_during_it() {
    let longest_wait = |slow_due: u64, wait: u64| {
        let fault = FaultRecord::planned("crash", "kill", "service", ms(1_000), Duration::from_millis(500));
        let requests = (0..3_000)
            .step_by(10)
            .map(|due| (due, due + if due == slow_due { wait } else { 1 }, false));
        let summary = of_requests(requests, &[fault]).summary(Window::ALWAYS);
        summary.faults[0].longest_wait.map(|wait| wait / MS)
    };
    assert_eq!(longest_wait(990, 20_000), Some(20_000), "in flight at its start");
    assert_eq!(longest_wait(1_490, 700), Some(700), "due before its end");
    assert_eq!(longest_wait(100, 800), Some(1), "answered before it");
    assert_eq!(longest_wait(1_500, 800), Some(1), "due after it");
}

#[test]
fn a_load_with_very_many_urls_has_a_bounded_number_of_endpoints() {
    let analysis = trial(
        |_, _, _| false,
        |writer| {
            for n in 0..1_000 {
                let (op, done) = (
                    Op::new(n, 0, format!("GET /{n}"), ms(0)),
                    Completion::new(Outcome::Ok, Some(200.into()), Timing::default()),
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
        let mut fault = FaultRecord::planned(
            "isolate",
            "partition",
            "leader",
            ms(2_000),
            Duration::from_millis(5_000),
        );
        [fault.effective, fault.healed] = [2_000, 7_000].map(|at| {
            Some(Effect {
                at: ms(at),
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
                    at: ms(*at),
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
                        limits: tally_history::ContainerLimits::default(),
                        at: ms(at),
                        program: "a".into(),
                        rss,
                        cpu: cpu * MS,
                        threads: tally_history::ThreadUsage::default(),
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

//! A synthetic run of a service, with a burst, a killed leader and a paused worker. Everything follows from `seconds`.

use std::time::Duration;

use serde_json::{Value, json};
use tally_history::{
    CheckResult, Counts, Effect, Extra, FaultRecord, FaultTimes, Quantiles, Second, Summary, TrialTime,
    TrialValidity, Validity, Window, WindowSummary,
};
use tally_reports::{
    Attachment, Correctness, ExpectationLine, GeneratorFacts, Memory, RunReport, TrialReport, Warning,
};

/// What reports call the system under test.
pub(crate) const SUBJECT: &str = "service";
/// The charts of a trial: timeline, latency, percentiles, throughput and lag.
pub(crate) const CHARTS: usize = 5;
/// The panels of the first chart of a comparison.
pub(crate) const PANELS: &[&str] = &["load", "latency"];

pub(crate) const SECOND: u64 = 1_000_000_000;
pub(crate) const MS: u64 = 1_000_000;

/// A pseudorandom number below `below`, the same for the same `n`.
pub(crate) fn noise(n: u64, below: u64) -> u64 {
    let mut x = n.wrapping_mul(0x9E37_79B9_7F4A_7C15) ^ 0x5DEE_CE66;
    x ^= x >> 31;
    x = x.wrapping_mul(0xBF58_476D_1CE4_E5B9);
    (x ^ (x >> 27)) % below
}

/// How strongly second `s` of `seconds` is affected by the burst: 0 to 1.
pub(crate) fn burst(s: u64, seconds: u64) -> f64 {
    let at = s as f64 / seconds as f64;
    if (0.25..0.5).contains(&at) { 1.0 } else { 0.0 }
}

/// How strongly second `s` is affected by a fault.
fn pain(s: u64, seconds: u64) -> f64 {
    let at = s as f64 / seconds as f64;
    if (0.6..0.64).contains(&at) || (0.8..0.86).contains(&at) {
        1.0
    } else {
        0.0
    }
}

fn second(s: u64, seconds: u64) -> Second {
    let busy = burst(s, seconds);
    let early = s as f64 / (seconds as f64) < 0.33;
    let offered = 100 + (300.0 * busy) as u64 + noise(s, 20);
    let slow = 1.0 + busy * if early { 14.0 } else { 2.0 } + pain(s, seconds) * 20.0;
    let refused = if busy > 0.0 && early { offered / 40 } else { 0 };
    let failed = if pain(s, seconds) > 0.0 {
        noise(s + 5, 3)
    } else {
        0
    };
    let p50 = (38.0 * slow) as u64 * MS + noise(s + 1, 4 * MS);
    let p99 = (92.0 * slow) as u64 * MS + noise(s + 2, 40 * MS);
    Second {
        second: s,
        offered,
        answered: offered - refused - failed,
        completed: offered - refused - failed - noise(s + 3, 10),
        refused,
        failed,
        p50,
        p99,
        max: p99 + noise(s + 4, 90 * MS),
    }
}

fn effect(at: u64, evidence: &str) -> Option<Effect> {
    Some(Effect {
        at: TrialTime(at),
        evidence: evidence.into(),
    })
}

fn faults(seconds: u64) -> Vec<FaultRecord> {
    let at = |share: f64| (seconds as f64 * share * 1e9) as u64;
    vec![
        FaultRecord {
            name: "kill-leader".into(),
            kind: "kill".into(),
            role: "leader".into(),
            target: "add-0/replica-2".into(),
            scope: tally_history::FaultScope::default(),
            aftermath: tally_history::Aftermath::default(),
            recovered_by_load: [].into(),
            failing_by_load: [].into(),
            planned: TrialTime(at(0.6)),
            duration: Duration::from_nanos(at(0.04)),
            requested: Some(TrialTime(at(0.6) + 2 * MS)),
            effective: effect(at(0.6) + 11 * MS, "process 4711 is gone (signal 9)"),
            symptom: effect(at(0.6) + 30 * MS, "request 8211 was answered after 1.2 s"),
            detected: effect(
                at(0.6) + 621 * MS,
                "fault bus: leader add-0/replica-2, from admin",
            ),
            recovered: effect(at(0.6) + 2_140 * MS, "add-0 answered in epoch 2"),
            healed: effect(at(0.64), "replica-2 is running as process 4890"),
            problem: None,
        },
        FaultRecord {
            name: "pause-worker".into(),
            kind: "pause".into(),
            role: "worker".into(),
            target: "mul-0/worker".into(),
            scope: tally_history::FaultScope::default(),
            aftermath: tally_history::Aftermath::default(),
            recovered_by_load: [].into(),
            failing_by_load: [].into(),
            planned: TrialTime(at(0.8)),
            duration: Duration::from_nanos(at(0.05)),
            requested: Some(TrialTime(at(0.8) + 900 * MS)),
            effective: effect(at(0.8) + 1_100 * MS, "state T in /proc"),
            symptom: None,
            detected: effect(at(0.8) + 2_300 * MS, "3 probes missed"),
            recovered: None,
            healed: effect(at(0.86), "state S in /proc"),
            problem: None,
        },
    ]
}

pub(crate) fn quantiles(count: u64, p50: u64) -> Quantiles {
    Quantiles {
        count,
        min: p50 / 3,
        mean: p50 as f64 * 1.2,
        p50,
        p75: p50 * 3 / 2,
        p90: p50 * 2,
        p95: p50 * 5 / 2,
        p99: p50 * 4,
        p999: p50 * 9,
        p9999: p50 * 20,
        max: p50 * 24,
    }
}

fn window(name: &str, seconds: &[Second], from: u64, to: u64, p50: u64) -> WindowSummary {
    let inside = || {
        seconds
            .iter()
            .filter(|second| (from..to).contains(&second.second))
    };
    let sum = |of: fn(&Second) -> u64| inside().map(of).sum::<u64>();
    let counts = Counts {
        offered: sum(|s| s.offered),
        sent: sum(|s| s.offered),
        late: 3,
        refused: sum(|s| s.refused),
        accepted: sum(|s| s.offered) - sum(|s| s.refused),
        answered: sum(|s| s.answered),
        failed: sum(|s| s.failed),
        recovered: 4,
        ..Counts::default()
    };
    WindowSummary {
        failures: Vec::new(),
        sending_length: None,
        statuses: [].into(),
        name: name.into(),
        spans: vec![Window {
            from: TrialTime::from_secs(from),
            to: TrialTime::from_secs(to),
        }],
        length: Duration::from_secs(to - from),
        latency: quantiles(counts.answered, p50),
        too_few: quantiles(counts.answered, p50).too_few(),
        service: quantiles(counts.answered, p50 - MS),
        lag: quantiles(counts.sent, 90_000),
        first_byte: quantiles(counts.sent, 2 * MS),
        counts,
        extra: Extra::default(),
    }
}

fn summary(seconds: u64) -> Summary {
    let all: Vec<Second> = (0..seconds).map(|s| second(s, seconds)).collect();
    let part = |share: f64| (seconds as f64 * share) as u64;
    Summary {
        errors_seen: Vec::new(),
        scraped: Vec::new(),
        schema_version: 1,
        torn: false,
        recovery: Vec::new(),
        breakdown: None,
        cluster: None,
        programs: Vec::new(),
        windows: vec![
            window("always", &all, part(0.05), part(0.95), 41 * MS),
            window("steady", &all, part(0.05), part(0.6), 39 * MS),
            window("before", &all, part(0.05), part(0.6), 39 * MS),
            window("during", &all, part(0.6), part(0.64), 640 * MS),
            window("after", &all, part(0.86), part(0.95), 40 * MS),
            window("during:kill-leader", &all, part(0.6), part(0.64), 640 * MS),
        ],
        seconds: all,
        faults: vec![
            FaultTimes {
                name: "kill-leader".into(),
                time_to_detect: Some(610 * MS),
                time_to_recover: Some(2_129 * MS),
                answer_gap: Some(640 * MS),
                longest_wait: None,
            },
            FaultTimes {
                name: "pause-worker".into(),
                time_to_detect: Some(1_200 * MS),
                time_to_recover: None,
                answer_gap: Some(97 * MS),
                longest_wait: None,
            },
        ],
        extra: Extra::default(),
    }
}

/// The settings of an arm, as far as comparisons read them.
pub(crate) fn settings(label: &str) -> Value {
    let time = |nanos: u64| json!({ "secs": 0, "nanos": nanos });
    json!({
        "name": "burst", "seed": 42, "phases": { "warmup": time(3), "measure": time(4), "drain": time(5) },
        "service": { "programs": [{ "name": "service", "command": [label] }] },
    })
}

/// Multiplies the latencies of a trial by `factor`, and by `noise`.
pub(crate) fn slow_down(trial: &mut TrialReport, factor: f64, noise: f64) {
    let windows = trial.summary.windows.iter_mut().map(|window| &mut window.latency);
    let of_windows = windows.map(|times| [&mut times.p50, &mut times.p99, &mut times.max]);
    let of_seconds = trial
        .summary
        .seconds
        .iter_mut()
        .map(|one| [&mut one.p50, &mut one.p99, &mut one.max]);
    for nanos in of_windows.chain(of_seconds).flatten() {
        *nanos = (*nanos as f64 * factor * noise) as u64;
    }
}

/// One trial of `seconds` seconds.
pub(crate) fn trial(number: u32, seconds: u64) -> TrialReport {
    TrialReport {
        number,
        started: None,
        expected_latency: Vec::new(),
        draw: None,
        void: TrialValidity::default(),
        summary: summary(seconds),
        samples: Vec::new(),
        attachment: Attachment::default(),
        faults: faults(seconds),
        correctness: Some(Correctness {
            accepted: 12_031,
            answered: 12_019,
            unmet: Some(0),
            reads: 12_031,
            checkers: vec![CheckResult {
                anomalies: Default::default(),
                checker: "durability".into(),
                validity: Validity::Valid,
                examined: 12_031,
                doubt: None,
                coverage: Vec::new(),
                metrics: Vec::new(),
            }],
            ..Correctness::default()
        }),
        extra: Extra::default(),
        incidents: Vec::new(),
        workload: None,
        generator: GeneratorFacts {
            lag_p50: 90_000,
            lag_p99: 360_000,
            lag_p999: 810_000,
            lag_max: 2_160_000,
            bound: 16_400_000,
            crowded: false,
            lacked_connections: false,
            valid: true,
            realtime: true,
            relieved: 3,
            cpu_seconds: 3.21,
            agents: Vec::new(),
        },
        host: None,
        memory: [
            ("control plane", 48),
            ("largest worker or replica", 21),
            ("harness", 73),
        ]
        .map(|(label, mib)| Memory {
            label: label.into(),
            bytes: mib << 20,
        })
        .to_vec(),
    }
}

fn expectation(text: &str, when: &str, held: Option<bool>, shown: &str) -> ExpectationLine {
    ExpectationLine {
        text: text.into(),
        when: when.into(),
        held,
        shown: shown.into(),
        reason: tally_reports::Reason::default(),
    }
}

/// A run with one trial of `seconds` seconds.
pub(crate) fn run(seconds: u64) -> RunReport {
    RunReport {
        schema_version: 1,
        name: "burst".into(),
        title: "A burst of four times the load, with a killed leader and a paused worker".into(),
        run_id: "burst/20260101T101500Z-4f2a".into(),
        seed: 42,
        target: "local".into(),
        plan: "7c1e90ab".into(),
        verdict: "FAIL".into(),
        exit_code: 1,
        sentence: "Every response was correct and no write was lost, but the p99 latency outside the faults exceeded its limit. The killed \
                   leader was replaced within 2.13 s."
            .into(),
        expectations: vec![
            expectation("lost == 0", "always", Some(true), "0 of 12,031 accepted"),
            expectation("wrong == 0 && conflicting == 0 && duplicated == 0", "measure", Some(true), "0, 0, 0"),
            expectation("p99(latency) < 150ms", "steady", Some(false), "156 ms"),
            expectation("time_to_recover(kill-leader) < 5s", "", Some(true), "2.13 s"),
            expectation("time_to_recover(pause-worker) < 5s", "", None, "no recovery was observed"),
        ],
        trials: vec![trial(1, seconds)],
claims: Vec::new(),
        warnings: vec![Warning {
            code: tally_reports::WarningCode::Other("few-trials".into()),
            kind: tally_reports::Reason::Note,
            text: "1 trial: no interval can be given.".into(),
            remedy: "Use --trials 6.".into(),
        }],
        environment: [
            ("tally", "0.1.0, release, commit 4fe6d63"),
            ("CPU", "2 x Example CPU at 2.8 GHz"),
            ("kernel", "Linux 6.12.1"),
            ("load before", "0.31"),
        ]
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .to_vec(),
        data: Vec::new(),
        next: vec!["tally report runs/burst/latest --open".into()],
        repro: "sh runs/burst/20260101T101500Z-4f2a/repro.sh".into(),
    }
}

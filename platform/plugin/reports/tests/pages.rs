//! The platform's pages: in a browser, at their size limit, and from a run directory.

use tally_history::{Document, Environment, RunReader, RunStart, RunStatus, RunWriter};
use tally_platform_history::elasticity::Scores;
use tally_platform_history::{PlatformWriter, scale_ups_of};
use tally_platform_reports::{Curves, PolicyArm, PolicyCase, PolicyComparison, PolicyRun, policies_html};
use tally_reports::{Attachment, MAX_PAGE_BYTES, RunReport};

use crate::browser::assert_nothing_clipped;
use crate::golden::golden;
use crate::render::{comparison_html, html, text};
use crate::{PLUGINS, arms, synthetic};

/// A run of Tally's platform whose overloads partly led to scale-ups, with long texts.
fn platform_report() -> RunReport {
    let mut report = synthetic::run(120);
    report.expectations[2].shown = "p99(latency) = 2.46 s, allowed 150 ms".into();
    report.expectations[1].shown =
        "wrong = 0, conflicting = 0, duplicated = 0: a long line that says what was counted in every trial"
            .into();
    let summary = &mut report.trials[0].summary;
    let mut scale_ups = scale_ups_of(summary);
    scale_ups.push(scale_ups[0].clone());
    (scale_ups[2].from, scale_ups[2].to) = (None, None);
    summary.extra.set("scale_ups", &scale_ups);
    report.trials.push(synthetic::trial(2, 120));
    report
}

fn policies_page() -> String {
    let arm = |policy: &str| {
        let run = |seed: u64| PolicyRun {
            overdue: 0,
            seed,
            scores: Scores {
                violations: 0.463 + seed as f64 / 7.0,
                cost: 35_946.0 + seed as f64 * 101.0,
                flaps: 4_011.0,
                p99: 12.34,
                ..Scores::default()
            },
            unanswered: 0,
            wrong: 0,
            refused: 0,
            failed: 0,
        };
        PolicyArm {
            policy: policy.to_owned(),
            runs: (0..8).map(run).collect(),
            curves: Curves {
                supply: vec![(0.0, 1.0), (9.0, 4.0)],
                demand: vec![(0.0, 2.0), (8.0, 5.0)],
            },
        }
    };
    let case = |name: &str| PolicyCase {
        name: name.to_owned(),
        title: "Steps of five times the load and back".into(),
        setting:
            "Objective 1s for 95 % of the tasks of each 5 s, 1 to 16 sets per layer, sets take 2s to start"
                .into(),
        arms: [
            "kalman",
            "threshold-report",
            "hpa-cpu80",
            "static-optimum",
            "clairvoyant",
        ]
        .map(arm)
        .to_vec(),
    };
    let comparison = PolicyComparison {
        schema_version: 1,
        cases: vec![case("scaling-step"), case("scaling-mmpp platform.start-delay=100ms")],
        effort: "80 runs, 24,000 s of virtual time in 9.1 s on 2 thread(s).".into(),
        repro: "tally sim scaling-step scaling-mmpp --policies kalman,threshold-report,hpa-cpu80 --seeds 8 --sweep platform.start-delay=100ms,2s,30s".into(),
    };
    policies_html(&comparison).unwrap()
}

#[test]
fn no_content_is_clipped() {
    assert_nothing_clipped(&[
        ("platform", html(&platform_report()).unwrap()),
        ("platform-comparison", comparison_html(&arms::three(8))),
        ("policies", policies_page()),
    ]);
}

/// The text output in a narrow terminal, and after several trials.
#[test]
fn narrow_and_multi_trial_summaries_match_golden_files() {
    golden("summary-72.txt", &text(&synthetic::run(120), 72, false)).unwrap();
    let mut several = synthetic::run(60);
    several.trials = (1..=3).map(|number| synthetic::trial(number, 60)).collect();
    several.trials[1].generator.valid = false;
    several.trials[2].correctness = None;
    several.trials[2].faults[1].effective = None;
    golden("summary-trials.txt", &text(&several, 100, false)).unwrap();
}

#[test]
fn any_number_of_events_fits_into_a_page() {
    let mut report = synthetic::run(3_600);
    let events = synthetic::events(3_600);
    let many: Vec<_> = (0..20_000).flat_map(|_| events[..2].to_vec()).collect();
    report.trials[0].attachment = Attachment::new(many);
    assert!(html(&report).unwrap().len() < MAX_PAGE_BYTES / 2);
}

/// `results.json` has no events or samples; with those of the run directory, the same page comes out.
#[test]
fn a_stored_run_gives_the_same_page_again() {
    let (root, report) = (tempfile::tempdir().unwrap(), synthetic::run(60));
    let start = RunStart {
        seed: 42,
        plan: "",
        target: "local",
        command: &[],
        experiment: b"",
    };
    let run = RunWriter::create(
        root.path(),
        "burst",
        start,
        &"",
        &[0],
        Environment::observe("debug"),
    )
    .unwrap();
    let (mut writer, trial) = (run.trial(1).unwrap(), &report.trials[0]);
    trial
        .samples
        .iter()
        .try_for_each(|sample| writer.sample(sample))
        .unwrap();
    trial
        .faults
        .iter()
        .try_for_each(|fault| writer.fault(fault))
        .unwrap();
    synthetic::events(60)
        .iter()
        .try_for_each(|event| writer.event(event))
        .unwrap();
    writer.finish().unwrap();
    run.write_json(Document::Results, &report).unwrap();
    run.finish(RunStatus::Complete, "fail", 1).unwrap();
    let run = RunReader::open(root.path(), "latest").unwrap();
    let mut stored: RunReport = run.document(Document::Results).unwrap();
    assert_ne!(html(&stored).unwrap(), html(&report).unwrap());
    stored.attach(&run, PLUGINS).unwrap();
    assert_eq!(html(&stored).unwrap(), html(&report).unwrap());
}

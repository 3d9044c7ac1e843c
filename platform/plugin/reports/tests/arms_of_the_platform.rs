//! Comparisons of the platform: its metrics, its scalers, and which of its settings may differ.

use serde_json::json;
use tally_history::FaultTimes;
use tally_platform_history::{ScaleUp, Stage, scale_ups_of};
use tally_platform_reports::{Calibration, Reaction, evaluation_metrics, scaler_name};
use tally_reports::{Arm, Comparison, check_comparable};

use crate::arms::{arm, three};
use crate::golden::golden;
use crate::render::{compare, comparison_html, comparison_text};
use crate::{PLUGINS, synthetic};

fn first_scale_up(arm: &Arm) -> ScaleUp {
    scale_ups_of(&arm.runs[0].report.trials[0].summary).remove(0)
}

fn set_scale_ups(arm: &mut Arm, scale_ups: &[ScaleUp]) {
    arm.runs[0].report.trials[0]
        .summary
        .extra
        .set("scale_ups", scale_ups);
}

/// The text output with one trial, and in a narrow terminal.
#[test]
fn small_comparisons_match_golden_files() {
    golden("comparison-one.txt", &comparison_text(&three(1), 110)).unwrap();
    golden("comparison-narrow.txt", &comparison_text(&three(8), 72)).unwrap();
}

/// With faults, the worst detection and recovery times appear beside the other numbers. A fault without recovery has no time, and
/// neither has its trial.
#[test]
fn fault_metrics_appear_only_with_faults() {
    let mut arms = three(1);
    let times = |detect, recover| FaultTimes {
        name: "kill-worker".into(),
        time_to_detect: detect,
        time_to_recover: recover,
        answer_gap: Some(5),
        longest_wait: None,
    };
    let faults = [
        vec![times(Some(3), Some(7)), times(Some(4), Some(6))],
        vec![times(Some(1), None)],
    ];
    for (arm, faults) in arms.iter_mut().zip(faults) {
        arm.runs[0].report.trials[0].summary.faults = faults;
    }
    let compared = compare(&arms);
    let of = |key: &str| {
        let number = compared.numbers.iter().find(|number| number.key == key).unwrap();
        number.arms.iter().map(|arm| arm.median).collect::<Vec<_>>()
    };
    assert_eq!(of("time_to_detect")[..2], [Some(4.0), Some(1.0)]);
    assert_eq!(of("time_to_recover")[..2], [Some(7.0), None]);
    assert_eq!(of("answer_gap")[..2], [Some(5.0), Some(5.0)]);
    for arm in &mut arms {
        arm.runs[0].report.trials[0].summary.faults.clear();
    }
    let without = compare(&arms).numbers;
    assert!(without.iter().all(|number| number.key != "answer_gap"));
}

/// A backlog lasts from over the threshold until drained, or until the measure phase ends; layers that are overloaded at the same time count once.
#[test]
fn overlapping_backlogs_count_once() {
    let second = |seconds: u64| seconds * 1_000_000_000;
    let mut arms = three(1);
    let first = first_scale_up(&arms[0]);
    let overload = |stages: [(Stage, u64); 3]| {
        let mut scale_up = first.clone();
        scale_up.stages = [None; 9];
        for (stage, at) in stages {
            scale_up.stages[stage as usize] = Some(second(at));
        }
        scale_up
    };
    let (onset, over, drained) = (Stage::Onset, Stage::OverThreshold, Stage::BacklogDrained);
    let short = overload([(onset, 10), (over, 11), (drained, 12)]);
    let long = overload([(onset, 20), (over, 21), (drained, 25)]);
    let overlapping = overload([(onset, 22), (over, 23), (drained, 27)]);
    let open = overload([(onset, 50), (onset, 50), (over, 51)]);
    let quiet = overload([(onset, 30), (onset, 30), (drained, 31)]);
    set_scale_ups(
        &mut arms[0],
        &[short, long.clone(), long, overlapping, open, quiet.clone()],
    );
    arms[0].runs[0].report.trials[0].samples.clear();
    set_scale_ups(&mut arms[1], &[quiet]);
    set_scale_ups(&mut arms[2], &[]);
    let end = arms[0].runs[0].report.trials[0].summary.window("").unwrap().spans[0].to;
    let numbers = compare(&arms).numbers;
    let number = numbers.iter().find(|number| number.key == "backlog").unwrap();
    let medians: Vec<Option<f64>> = number.arms.iter().map(|arm| arm.median).collect();
    let expected = second(1 + 6) + (end.0 - second(51));
    assert_eq!(medians, [Some(expected as f64), None, None]);
}

/// A model of a Kubernetes autoscaler is called one in the title and in the notes; ours is not.
#[test]
fn modelled_autoscalers_are_labelled_as_models() {
    let with = compare(&three(1));
    assert!(
        with.title.contains("hpa (a model)") && !with.title.contains("kalman (a model)"),
        "{}",
        with.title
    );
    assert!(with.notes.iter().any(|note| note.contains("not a live object")));
    let without = compare(&[arm("kalman", 1.0, 1), arm("threshold", 1.0, 1)]);
    assert!(!without.title.contains("model"));
    // On a cluster the platform's own scaler is idle while a live HPA scales; the arm's label names it.
    let mut live = [arm("fixed-1", 1.0, 1), arm("kalman", 1.0, 1)];
    live[0].label = "hpa-cpu".into();
    let live = compare(&live);
    assert!(live.title.contains("hpa-cpu (live)"), "{}", live.title);
    assert_eq!(live.arms[0].extra.get::<String>("scaler"), "hpa-cpu");
    assert_eq!(live.settings[0].values, ["live HPA (CPU)", "kalman"]);
    let many: Vec<Arm> = ["hpa", "a", "b", "c", "d"].map(|name| arm(name, 1.0, 1)).to_vec();
    assert!(compare(&many).title.contains("models"));
}

/// Its pods request what the autoscaler's target needs, which the stored settings do not say.
#[test]
fn a_live_hpa_on_cpu_has_no_requested_cpu() {
    let mut arms = [arm("kalman", 1.0, 1), arm("kalman", 1.0, 1)];
    arms[0].label = "hpa-cpu+sized".into();
    for arm in &mut arms {
        arm.runs[0].settings["platform"] = json!(tally_model::PlatformConfig::default());
    }
    let metrics = evaluation_metrics(&arms, &[]);
    let known = |key: &str| {
        let metric = metrics.iter().find(|metric| metric.key == key).unwrap();
        [0, 1].map(|arm| metric.median(arm).is_some())
    };
    assert_eq!(known("requested_memory"), [true, true]);
    assert_eq!(known("requested_cpu"), [false, true]);
}

/// A simulated arm is compared only with the real arm that has the same settings.
#[test]
fn a_simulated_arm_is_calibrated_against_its_real_counterpart() {
    let simulated = |factor: f64| {
        let mut arm = arm("threshold", factor, 3);
        for run in &mut arm.runs {
            run.target = "sim".into();
        }
        Arm {
            label: "sim".into(),
            ..arm
        }
    };
    for (factor, error, word) in [(1.05, 0.05, "within 10 %"), (1.3, 0.3, "beyond 10 %")] {
        let arms = [simulated(factor), arm("threshold", 1.0, 3), arm("hpa", 1.0, 3)];
        let both = compare(&arms);
        let calibrations: Vec<Calibration> = both.extra.get("calibrations");
        let [found] = calibrations.as_slice() else {
            panic!("{calibrations:?}")
        };
        assert!(both.title.contains("sim (virtual time)"), "{}", both.title);
        assert_eq!(
            (found.simulated.as_str(), found.measured.as_str()),
            ("sim", "threshold")
        );
        let p50 = found.errors.iter().find(|one| one.name == "p50 latency").unwrap();
        assert!((p50.error - error).abs() < 0.01, "{p50:?}");
        assert_eq!(p50.is_within_target(), Some(factor < 1.1));
        let text = comparison_text(&arms, 110);
        assert!(
            text.contains("simulated against measured") && text.contains(word),
            "{text}"
        );
        assert!(comparison_html(&arms).contains(word));
    }
    assert_eq!(compare(&three(3)).extra, tally_history::Extra::default());
}

/// Scale-ups that lack a stage do not pull a later stage's median before an earlier one's.
#[test]
fn stage_medians_use_the_same_scale_ups() {
    let mut arms = three(1);
    let whole = first_scale_up(&arms[0]);
    let mut early = whole.clone();
    early.stages[Stage::MetricVisible as usize] = None;
    early.stages[Stage::Decision as usize] = early.at(Stage::Onset);
    let mut ignored = whole.clone();
    ignored.stages[Stage::MetricVisible as usize..].fill(None);
    set_scale_ups(&mut arms[0], &[whole, early.clone(), early, ignored]);
    let reaction: Reaction = compare(&arms).arms[0].extra.get("reaction");
    let at = |stage| reaction.at(stage).unwrap().median;
    assert!(at(Stage::MetricVisible) <= at(Stage::Decision));
    let text = comparison_text(&arms, 200);
    let basis = "hpa: 3 scale-ups; the times are from the 1 with the most stages observed; no workers were added in 1 other overload";
    assert!(text.contains(basis), "{text}");
}

/// Arms that differ in workload, limits, service time or waits are refused, and every such field is named.
#[test]
fn unfair_arms_are_refused_by_field() {
    for (path, value) in [
        ("limits", json!({ "pending": 5 })),
        ("replicas", json!(7)),
        ("work", json!([null, null, null, null])),
        ("timing", json!({ "task_timeout": { "secs": 9, "nanos": 0 } })),
    ] {
        let mut arms = three(1);
        arms[1].runs[0].settings["platform"][path] = value;
        let unfair = Comparison::of(&arms, true, PLUGINS).unwrap_err();
        assert!(
            unfair
                .problems
                .iter()
                .all(|problem| problem.starts_with(&format!("`platform.{path}"))),
            "{unfair}"
        );
        assert!(unfair.to_string().contains("on kalman"), "{unfair}");
    }
    let mut arms = three(1);
    arms[2].runs[0].plan = "another".into();
    arms[2].runs[0].settings["platform"]["limits"]["pending"] = json!(9);
    let unfair = Comparison::of(&arms, true, PLUGINS).unwrap_err();
    assert_eq!(unfair.problems.len(), 2, "all at once: {unfair}");
    assert!(
        unfair.to_string().contains("workload fingerprint")
            && unfair.to_string().contains("platform.limits.pending")
    );
}

/// What belongs to a policy may differ and is shown; what says nothing about the platform is not.
#[test]
fn differing_policy_settings_are_listed() {
    let mut settings = [synthetic::settings("hpa"), synthetic::settings("kalman")];
    settings[1]["platform"]["timing"]["scale_tick"] = json!({ "secs": 15, "nanos": 0 });
    settings[1]["seed"] = json!(77);
    let differing = check_comparable(
        &[("hpa", vec![&settings[0]]), ("kalman", vec![&settings[1]])],
        PLUGINS,
    )
    .unwrap();
    let shown: Vec<String> = differing
        .iter()
        .map(|row| format!("{} {}", row.name, row.values.join(" | ")))
        .collect();
    assert_eq!(
        shown,
        [
            "platform.scaler hpa | kalman",
            "platform.timing.scale_tick 100 ms | 15 s"
        ]
    );
    assert_eq!(scaler_name(&json!({ "fixed": 4 })), "fixed-4");
    settings[0]["platform"]["scaler"] = json!({ "fixed": 4 });
    let differing = check_comparable(
        &[("fixed-4", vec![&settings[0]]), ("kalman", vec![&settings[1]])],
        PLUGINS,
    )
    .unwrap();
    assert_eq!(differing[0].values, ["fixed-4", "kalman"]);
}

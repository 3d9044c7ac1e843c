//! Comparisons: words that follow from the trials, and a page that is whole and small.

use serde_json::json;
use tally_history::Extra;
use tally_reports::{Arm, Comparison, MAX_PAGE_BYTES, Significance};

use crate::arms::{self, arm, three};
use crate::golden::golden;
use crate::render::{compare, comparison_html, comparison_text};
use crate::{markup, synthetic};

/// What a person reads in a terminal.
#[test]
fn a_comparison_reads_as_agreed() {
    golden("comparison-eight.txt", &comparison_text(&three(8), 110)).unwrap();
}

/// One trial has no interval and no verdict; eight of a clear difference have both; an arm against itself has no difference.
#[test]
fn words_need_trials() {
    let verdicts = |comparison: &Comparison| -> Vec<Option<Significance>> {
        let latency = &comparison.numbers[0];
        latency
            .differences
            .iter()
            .map(|found| found.as_ref().map(|found| found.verdict))
            .collect()
    };
    let one = compare(&three(1));
    assert_eq!(
        verdicts(&one),
        [
            None,
            Some(Significance::CannotTell),
            Some(Significance::CannotTell)
        ]
    );
    assert!(
        one.notes
            .iter()
            .any(|note| note.starts_with("One trial, no interval")),
        "{:?}",
        one.notes
    );
    assert!(
        one.numbers
            .iter()
            .flat_map(|number| &number.arms)
            .all(|arm| arm.interval.is_none())
    );
    let eight = compare(&three(8));
    assert_eq!(verdicts(&eight)[1], Some(Significance::Better));
    assert!(eight.numbers[0].arms[0].interval.is_some());
    assert!(
        eight.sentences[0].contains("times faster, 95 % interval "),
        "{:?}",
        eight.sentences
    );
    let mut same = vec![arm("hpa", 1.0, 8), arm("hpa", 1.0, 8)];
    same[1].label = "again".into();
    let same = compare(&same);
    assert_eq!(verdicts(&same)[1], Some(Significance::NoDifferenceShown));
    assert!(same.settings.is_empty());
}

/// A trial without results does not shift the pairing of its arm's other trials, even if all have the same plan.
#[test]
fn a_missing_trial_tears_no_pairs_apart() {
    let mut arms = three(8);
    for run in arms.iter_mut().flat_map(|arm| &mut arm.runs) {
        run.plan = "the same".into();
    }
    arms[1].runs.remove(2);
    let comparison = compare(&arms);
    assert_eq!(comparison.pairing, tally_reports::Pairing::Paired);
    for arm in &comparison.arms {
        let seeds: Vec<u64> = arm.trials.iter().map(|trial| trial.seed).collect();
        assert_eq!(seeds, [42, 43, 45, 46, 47, 48, 49]);
    }
}

/// The arms follow the title of the experiment, after a colon unless it is a question.
#[test]
fn a_title_that_asks_is_followed_by_no_colon() {
    let entitled = |title: &str| {
        let mut arms = [arm("kalman", 1.0, 1), arm("threshold", 1.0, 1)];
        for run in arms.iter_mut().flat_map(|arm| &mut arm.runs) {
            run.report.title = title.into();
        }
        compare(&arms).title
    };
    assert_eq!(entitled("Which"), "Which: kalman and threshold");
    assert_eq!(entitled("Which?"), "Which? kalman and threshold");
}

/// An answer that was lost is said in the first sentences, whatever the latency.
#[test]
fn unsafe_answers_are_said() {
    let mut arms = three(2);
    if let Some(found) = &mut arms[1].runs[0].report.trials[0].correctness {
        found.lost = 3;
    }
    let comparison = compare(&arms);
    assert_eq!(comparison.arms[1].unsafe_answers, Some(3));
    assert!(
        comparison
            .sentences
            .iter()
            .any(|sentence| sentence.contains("3 on kalman"))
    );
}

/// The page nests, fetches nothing, is the same every time, and fits also with twenty arms of an hour.
#[test]
#[ignore = "long: run with --ignored"]
fn the_page_is_whole_and_small() {
    let twenty: Vec<Arm> = (0..20)
        .map(|n| {
            let mut arm = arm(&format!("policy-{n}"), 1.0 + f64::from(n) / 10.0, 1);
            let hour = synthetic::run(3_600).trials;
            for run in &mut arm.runs {
                run.report.trials.clone_from(&hour);
            }
            arm
        })
        .collect();
    let mut bare = three(1);
    for arm in &mut bare {
        for trial in &mut arm.runs[0].report.trials {
            trial.samples.clear();
            trial.attachment = Default::default();
            trial.summary.windows.clear();
            trial.summary.seconds.clear();
            trial.summary.extra = Extra::default();
            trial.correctness = None;
        }
    }
    for (name, arms) in [
        ("one", three(1)),
        ("eight", three(8)),
        ("twenty", twenty),
        ("bare", bare),
    ] {
        let comparison = compare(&arms);
        let page = comparison_html(&arms);
        markup::check(&page).unwrap_or_else(|problem| panic!("{name}: {problem}"));
        assert!(page.len() < MAX_PAGE_BYTES, "{name}: {}", page.len());
        assert_eq!(page, comparison_html(&arms.clone()), "{name}");
        for outside in [
            "http:",
            "https:",
            "<script",
            "<link",
            "javascript:",
            "src=",
            "fill=\"#",
            "stroke=\"#",
        ] {
            assert!(
                !markup::without_script(&page).contains(outside),
                "{name}: {outside}"
            );
        }
        let stored: Comparison = serde_json::from_value(serde_json::to_value(&comparison).unwrap()).unwrap();
        assert_eq!(stored, comparison, "{name}");
    }
}

/// Labels and settings of a run are only text, in both forms.
#[test]
fn strings_of_a_run_are_only_text() {
    let nasty = "\"><script>alert(1)</script>\u{1b}[2J{{ page.title }}";
    let mut arms = three(1);
    arms[1].label = nasty.into();
    arms[1].runs[0].id = nasty.into();
    arms[1].runs[0].settings["platform"]["scaler"] = json!(nasty);
    let page = comparison_html(&arms);
    markup::check(&page).unwrap();
    assert!(!markup::without_script(&page).contains("<script") && !page.contains('\u{1b}'));
    assert!(!comparison_text(&arms, 80).contains('\u{1b}'));
}

/// Two versions of a service are compared by the metrics that a service has, and differing settings are named as in the file.
#[test]
fn services_are_compared_by_what_they_have() {
    let mut arms = three(8);
    for (place, arm) in arms.iter_mut().enumerate() {
        for run in &mut arm.runs {
            run.settings = json!({ "service": {
                "programs": [
                    { "name": "store", "command": ["redis"], "environment": [] },
                    { "name": "service", "command": ["./orders"], "environment": [["WORK", format!("{place}")]] },
                ],
            } });
            run.report.title = "Two versions".into();
            let found = run.report.trials[0].correctness.as_mut().unwrap();
            (found.unmet, found.reads) = (Some(0), 0);
        }
    }
    let comparison = compare(&arms);
    let keys: Vec<&str> = comparison
        .numbers
        .iter()
        .map(|number| number.key.as_str())
        .collect();
    assert_eq!(
        keys,
        [
            "latency_p99",
            "latency_p50",
            "success_rate",
            "time_to_recover",
            "answer_gap"
        ]
    );
    let named: Vec<&str> = comparison
        .settings
        .iter()
        .map(|setting| setting.name.as_str())
        .collect();
    assert_eq!(named, ["target.environment.WORK"]);
    let page = comparison_html(&arms);
    markup::check(&page).unwrap();
    let text = comparison_text(&arms, 110);
    for of_platform in ["orker-set", "caling reaction", "Nothing was lost"] {
        assert!(
            !page.contains(of_platform) && !text.contains(of_platform),
            "{of_platform}: {text}"
        );
    }
}

/// An arm that answered half of its requests did not answer 99 % of them within any time.
#[test]
fn percentiles_are_of_answers_where_many_are_missing() {
    let mut arms = three(1);
    for window in &mut arms[1].runs[0].report.trials[0].summary.windows {
        window.counts.sent *= 2;
    }
    let text = compare(&arms).sentences.join(" ");
    assert!(text.contains("p99 of the successful requests: "), "{text}");
    assert!(text.contains(" % on kalman."), "{text}");
}

/// The first figure has load, workers and latency of all arms, and comes before every table and link.
#[test]
fn the_page_leads_with_the_picture() {
    let arms = three(8);
    let page = comparison_html(&arms);
    let (before, rest) = page.split_once("<figure").unwrap();
    assert!(!before.contains("<table") && !before.contains("<a "));
    let figure = rest.split_once("</figure>").unwrap().0;
    let wide: Vec<&str> = figure.split("<svg class=\"wide\"").skip(1).collect();
    assert_eq!(wide.len(), synthetic::PANELS.len());
    for (panel, title) in wide.iter().zip(synthetic::PANELS.iter().copied()) {
        let panel = panel.split_once("</svg>").unwrap().0;
        assert!(panel.contains(&format!("\">{title}")), "{title}");
        let lines = ["s-l0", "s-l1", "s-l2"].map(|class| panel.contains(class));
        assert_eq!(lines, [title != "load"; 3], "{title}");
    }
}

/// Lost answers stand above the picture.
#[test]
fn the_picture_does_not_bury_a_loss() {
    let mut arms = three(2);
    arms[1].runs[0].report.trials[0]
        .correctness
        .as_mut()
        .unwrap()
        .lost = 3;
    let page = comparison_html(&arms);
    assert!(page.split_once("<figure").unwrap().0.contains("3 on kalman"));
}

/// Where the paired estimate is not the ratio of the two medians beside it, the sentence says why.
#[test]
fn an_estimate_that_differs_from_the_medians_is_explained() {
    let sentence = |base: [f64; 6], other: [f64; 6]| {
        let with = |label: &str, factors: [f64; 6]| Arm {
            label: label.to_owned(),
            runs: (42..)
                .zip(factors)
                .map(|(seed, factor)| arms::run(label, seed, factor))
                .collect(),
        };
        compare(&[with("old", base), with("new", other)])
            .sentences
            .remove(0)
    };
    let even = sentence([1.0; 6], [2.5; 6]);
    assert!(
        even.ends_with(" is 2.5 times slower, 95 % interval 2.5 to 2.5)."),
        "{even}"
    );
    let uneven = sentence([4.0, 4.0, 8.0, 8.0, 30.0, 30.0], [0.5, 0.5, 4.0, 4.0, 5.0, 5.0]);
    assert!(
        uneven.ends_with("; estimated pair by pair, not from these medians)."),
        "{uneven}"
    );
}

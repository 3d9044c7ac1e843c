//! Every form of a report follows the same rules on which numbers may be shown.

use tally_history::{Draw, InvalidReason, TrialTime, TrialValidity};
use tally_reports::{Arm, Comparison, RunReport, Significance};

use crate::arms::arm;
use crate::render::{compare, comparison_text, html, markdown, text};
use crate::synthetic;

fn verdict(comparison: &Comparison) -> (Significance, usize) {
    let found = comparison.numbers[0].differences[1].as_ref().unwrap();
    (found.verdict, found.trials)
}

/// In virtual time one run with six trials.
fn simulated(label: &str, factor: f64, draws: [Option<Draw>; 6]) -> Arm {
    let mut arm = arm(label, factor, 1);
    let run = &mut arm.runs[0];
    run.target = "sim".into();
    let trial = run.report.trials[0].clone();
    let trials = draws.into_iter().zip(1..);
    run.report.trials = trials
        .map(|(draw, number)| tally_reports::TrialReport {
            number,
            draw,
            ..trial.clone()
        })
        .collect();
    arm
}

/// Six trials of one seed in virtual time are one trial, however often it runs; six seeds are six.
#[test]
fn what_was_drawn_alike_counts_once() {
    let alike = [const { None }; 6];
    let drawn = [1, 2, 3, 4, 5, 6].map(|seed| {
        Some(Draw {
            seed,
            plan: format!("{seed:064x}"),
        })
    });
    let of = |draws: &[Option<Draw>; 6]| {
        compare(&[
            simulated("threshold", 1.0, draws.clone()),
            simulated("kalman", 0.5, draws.clone()),
        ])
    };
    let once = of(&alike);
    assert_eq!(verdict(&once), (Significance::CannotTell, 1));
    assert_eq!(once.numbers[0].arms[0].interval, None);
    assert!(
        once.notes
            .iter()
            .any(|note| note.starts_with("5 of 6 trials of kalman repeat another one")),
        "{:?}",
        once.notes
    );
    assert_eq!(verdict(&of(&drawn)), (Significance::Better, 6));
}

/// An invalid trial's times are not compared, but the correctness of its answers is.
#[test]
fn an_invalid_trial_is_compared_by_correctness_alone() {
    let mut arms = [arm("threshold", 1.0, 6), arm("kalman", 0.5, 6)];
    assert_eq!(verdict(&compare(&arms)), (Significance::Better, 6));
    let trial = &mut arms[1].runs[2].report.trials[0];
    trial.generator.valid = false;
    trial.correctness.as_mut().unwrap().lost = 3;
    let one = compare(&arms);
    assert_eq!(verdict(&one), (Significance::CannotTell, 5));
    assert_eq!(one.arms[1].unsafe_answers, Some(3));
    for run in &mut arms[1].runs {
        run.report.trials[0].void = TrialValidity::with([InvalidReason::NoMoreRequests]);
    }
    let all = comparison_text(&arms, 110);
    assert!(all.contains("kalman has no valid trial."), "{all}");
    assert!(all.contains("3 on kalman"), "{all}");
}

/// Each arm has five trials that count, but only four pairs do.
#[test]
fn advice_counts_the_pairs_that_are_left() {
    let mut arms = [arm("threshold", 1.0, 6), arm("kalman", 0.5, 6)];
    for (pair, arm) in arms.iter_mut().enumerate() {
        arm.runs[pair].report.trials[0].generator.valid = false;
    }
    let notes = compare(&arms).notes;
    let advice = "4 trials, no interval: a 95 % interval needs 6, so run 2 more.";
    assert!(notes.iter().any(|note| note == advice), "{notes:?}");
}

/// The run with so many answered requests in its measure phase.
fn answered(count: u64) -> RunReport {
    let mut report = synthetic::run(60);
    let window = &mut report.trials[0].summary.windows[0];
    window.latency.count = count;
    window.latency.p99 = 30_300_000;
    report
}

#[test]
fn a_page_has_the_date_and_duration_and_each_tile_names_its_window() {
    let mut report = answered(1_000);
    report.trials[0].started = Some(1_767_262_500_000_000_000);
    let page = html(&report).unwrap();
    assert!(page.contains("2026-01-01 10:15:00 UTC") && page.contains(" measured<"));

    let tiles = page.split("class=\"tiles\"").nth(1).unwrap();
    for tile in tiles.split("</ul>").next().unwrap().split("<li>").skip(1) {
        let windows = ["whole measurement", "whole run", "in the worst fault"];
        assert!(windows.iter().any(|window| tile.contains(window)), "{tile}");
    }
}

/// The headline shows no percentile that the table below marks as "too few".
#[test]
fn a_headline_keeps_the_rule_of_the_table() {
    let tile = |report: &RunReport| {
        let page = html(report).unwrap();
        let after = page.split(">p99 latency<").nth(1).unwrap();
        after.chars().take(200).collect::<String>()
    };
    assert!(tile(&answered(1_000)).contains("30.3 ms"));
    let few = tile(&answered(60));
    assert!(
        !few.contains("30.3 ms") && few.contains("too few requests"),
        "{few}"
    );
    let mut invalid = answered(1_000);
    invalid.trials[0].generator.valid = false;
    let shown = tile(&invalid);
    assert!(
        shown.contains("cannot tell") && shown.contains("the generator was late"),
        "{shown}"
    );
}

/// Text and Markdown warn above an invalid trial's times that they do not count.
#[test]
fn an_invalid_trial_is_marked_above_its_timings() {
    let mut report = answered(1_000);
    let shown = &format!(
        "the generator was late, so its timings are only upper bounds for the {}",
        synthetic::SUBJECT
    );
    assert!(!text(&report, 110, false).contains(shown) && !markdown(&report).contains(shown));
    report.trials[0].generator.valid = false;
    assert!(text(&report, 110, false).contains(shown) && markdown(&report).contains(shown));
}

/// An arm that began with more pods has not won: that pair is left out, and the reason is given.
#[test]
fn a_trial_that_began_with_other_pods_is_not_compared() {
    let mut arms = [arm("hpa", 1.0, 6), arm("kalman", 0.4, 6)];
    let begin = |run: &mut tally_reports::ComparedRun, pods| {
        run.report.trials[0].workload = Some(tally_history::WorkloadSummary {
            sizes: vec![(TrialTime::START, [pods; 3])],
            ..Default::default()
        });
    };
    for run in arms.iter_mut().flat_map(|arm| &mut arm.runs) {
        begin(run, 1);
    }
    assert_eq!(verdict(&compare(&arms)), (Significance::Better, 6));
    begin(&mut arms[1].runs[2], 3);
    let comparison = compare(&arms);
    assert_ne!(verdict(&comparison).0, Significance::Better);
    assert_eq!(verdict(&comparison).1, 5);
    let notes = comparison.notes.join("\n");
    assert!(
        notes.contains("began with 3 ready pod(s), the first arm with 1"),
        "{notes}"
    );
}

/// With one fault, the row for all faults would repeat its own.
#[test]
fn a_single_fault_has_one_row_of_latencies() {
    let page = html(&synthetic::run(60)).unwrap();
    assert!(page.contains(r#""row">before the faults<"#));
    assert!(page.contains(">during kill-leader</th>"));
    assert!(!page.contains(r#""row">during faults<"#));
}

//! How findings add up to a safety, and which of them stand in an unfinished trial.

use tally_history::{Metric, Validity};

use super::*;
use crate::{Anomaly, EXAMPLES, Finding, Safety, quoted};

const fn times(count: u64) -> Finding {
    Finding {
        count,
        examples: Vec::new(),
    }
}

/// A report with two occurrences of each of the things that `words` name.
#[rustfmt::skip]
fn report(words: &str) -> CheckReport {
    let mut report = CheckReport::default();
    let result = |metrics: &[Metric], violated, doubt| CheckResult::new("some", metrics, 1, violated, doubt);
    for word in words.split_whitespace() {
        match word {
            "lost" => report.lost = times(2),
            "wrong" => report.wrong = times(2),
            "duplicated" => report.duplicated = times(2),
            "conflicting" => report.conflicting = times(2),
            "overdue" => report.overdue = times(2),
            "unexpected" => report.unexpected = times(2),
            "non_monotonic" => report.non_monotonic = times(2),
            "unmet" => report.unmet = times(2),
            "slow" => report.too_slow = 2,
            "late" => report.late = times(2),
            "unread" => report.gaps.unread = 2,
            "unrecorded" => report.gaps.unrecorded = 2,
            "malformed" => report.gaps.malformed = times(2),
            "torn" => report.gaps.torn_history = true,
            "valid" => report.checkers.push(result(&[Metric::Lost], false, None)),
            "violated" => report.checkers.push(result(&[], true, None)),
            "violated-by-loss" => report.checkers.push(result(&[Metric::Lost], true, None)),
            "doubt" => report.checkers.push(result(&[Metric::Wrong], false, Some(Doubt::new("unsure", "")))),
            "anomaly" => report.anomalies.push(Anomaly::new(word, Safety::Broken, times(2))),
            "absent" => report.anomalies.push(Anomaly::new(word, Safety::Unsafe, times(0))),
            "unproven" => report.anomalies.push(Anomaly {
                is_proven: false,
                ..Anomaly::new(word, Safety::Unsafe, times(2))
            }),
            _ => panic!("{word}"),
        }
    }
    report
}

#[test]
#[rustfmt::skip]
fn the_worst_finding_decides_the_safety() {
    for (safety, cases) in [
        (Safety::Clean, &["", "valid", "late", "absent"][..]),
        (Safety::Incomplete, &["unread", "unrecorded", "malformed", "torn", "valid doubt"]),
        (Safety::Broken, &["overdue", "unexpected", "non_monotonic", "unmet torn", "violated doubt", "anomaly"]),
        (Safety::Unsafe, &["lost anomaly", "wrong unmet", "duplicated", "conflicting", "unproven"]),
    ] {
        for words in cases {
            assert_eq!(report(words).judge(), safety, "{words}");
        }
    }
    let gaps = report("torn unread unrecorded malformed").gaps.describe();
    assert_eq!(gaps.len(), 3);
    assert!(gaps[0].contains("torn") && gaps[1].starts_with("2 planned") && gaps[2].starts_with("2 line"));
}

#[test]
fn only_a_violation_that_rests_on_recorded_lines_stands_in_an_unfinished_trial() {
    for (words, is_proven, stands) in [
        ("valid", false, false),
        ("violated", true, true),
        ("violated unmet", true, true),
        ("violated unmet slow", false, false),
        ("violated violated unmet slow", true, true),
        ("lost overdue", false, false),
        ("wrong", false, true),
        ("duplicated", false, true),
        ("conflicting", false, true),
        ("anomaly", false, true),
        ("absent unproven", false, false),
    ] {
        let report = report(words);
        assert_eq!(
            (report.has_proven_violation(), report.has_violation_despite_gaps()),
            (is_proven, stands),
            "{words}"
        );
    }
}

#[test]
fn requests_that_a_stopped_run_did_not_wait_for_become_a_doubt() {
    for (words, safety, doubt) in [
        ("", Safety::Clean, ""),
        ("lost", Safety::Incomplete, "2 accepted"),
        ("overdue", Safety::Incomplete, "2 accepted"),
        ("lost overdue", Safety::Incomplete, "4 accepted"),
        ("lost violated", Safety::Unsafe, ""),
    ] {
        let mut report = report(words);
        report.safety = report.judge();
        report.excuse_outstanding();
        assert_eq!(report.safety, safety, "{words}");
        assert_doubt(report.doubt_about(Metric::Lost), doubt);
    }
}

#[test]
fn a_dead_worker_excuses_losses_and_nothing_else() {
    for words in [
        "violated-by-loss",
        "lost wrong",
        "lost duplicated",
        "lost conflicting",
        "lost non_monotonic",
    ] {
        let mut excused = report(words);
        excused.excuse_waiting_for("worker");
        assert_eq!(excused, report(words));
    }
    let mut report = report("lost valid violated violated-by-loss");
    report.excuse_waiting_for("worker");
    let results = Vec::from_iter(report.checkers.iter().map(|result| result.validity));
    assert_eq!(
        results,
        [Validity::Valid, Validity::Violated, Validity::CannotTell]
    );
}

#[test]
fn a_metric_has_its_own_count_and_doubt() {
    let mut report = report("lost doubt anomaly");
    report.loss_doubt = Some(Doubt::new("undelivered", ""));
    for (metric, count, doubt) in [
        (Metric::Lost, 2, "undelivered"),
        (Metric::Wrong, 0, "unsure"),
        (Metric::Duplicated, 0, ""),
    ] {
        assert_eq!(report.count(metric), Some(count));
        assert_doubt(report.doubt_about(metric), doubt);
    }
    assert_eq!(report.counts().last(), Some(("anomaly", 2)));
}

#[test]
fn anomalies_are_stored_only_if_one_occurred() {
    for (words, is_stored) in [("absent", false), ("absent anomaly", true)] {
        assert_eq!(json!(report(words)).get("anomalies").is_some(), is_stored);
    }
}

#[test]
fn a_finding_keeps_its_first_examples_in_any_order() {
    for order in [Vec::from_iter(0..40), Vec::from_iter((0..40).rev())] {
        let mut finding = Finding::default();
        for n in order {
            finding.note(n, String::new);
        }
        assert_eq!(finding.count, 40);
        assert!(
            finding
                .examples
                .iter()
                .map(|example| example.n)
                .eq(0..EXAMPLES as u64)
        );
    }
}

#[test]
fn a_quote_is_cut_after_80_characters() {
    let text = "\u{e9}".repeat(80);
    assert_eq!(quoted(&text), format!("`{text}`"));
    assert_eq!(quoted(&format!("{text}x")), format!("`{text}...`"));
}

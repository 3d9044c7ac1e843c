//! A checker that the harness does not know reaches the verdict, the sentence and the report through its registry line alone.

use tally_checkers::{
    Anomaly, CheckReport, Checker, Finding, NewChecker, Registry, Safety, Trial, new_checker,
};
use tally_history::{CheckResult, Line, Result, Validity};
use tally_output::Exit;

use super::{Behaviour, Design, Encoding, run};
use crate::run::assess::Judgement;
use crate::run::report_data::check_line;
use crate::run::sentence::sentence;

/// Examines the responses with `STATUS`, and objects to that of request `BAD`.
#[derive(Default)]
struct Order<const STATUS: u16, const BAD: u64, const IS_UNSAFE: bool> {
    examined: u64,
    reordered: Finding,
}

impl<const STATUS: u16, const BAD: u64, const IS_UNSAFE: bool> Checker for Order<STATUS, BAD, IS_UNSAFE> {
    fn observe(&mut self, line: Line<'_>) {
        if let Line::Request(record) = line
            && record.done.status == Some(STATUS.into())
        {
            self.examined += 1;
            if record.op.id == BAD {
                self.reordered.note(BAD, || "it overtook request 2".into());
            }
        }
    }

    fn finish(self: Box<Self>, _: &Trial<'_>, report: &mut CheckReport) -> Result<Option<CheckResult>> {
        let found = self.reordered;
        let result = CheckResult::new("order", &[], self.examined, found.count > 0, None);
        let severity = if IS_UNSAFE { Safety::Unsafe } else { Safety::Broken };
        report.anomalies.push(Anomaly::new("reordered", severity, found));
        Ok(Some(result))
    }
}

/// The verdict on a flawless store with one more checker, that checker's result in the report, and the sentence.
fn with(checker: NewChecker) -> (Judgement, Validity, String) {
    let mut registry = Registry::default();
    registry.add_checker(checker);
    let design = Design {
        check: None,
        read_back: "status == 200",
        counts: false,
        read_your_writes: false,
        attempts: 1,
        has_fault: false,
        success: None,
    };
    let behaviour = Behaviour {
        defect: None,
        errors: 0.0,
        encoding: Encoding::Plain,
        obstacle: None,
        seed: 1,
        is_eventual: false,
        status: 500,
        drops: 0.0,
    };
    let (trial, _) = run(&registry, &design, &behaviour);
    let results = &trial.report.correctness.as_ref().unwrap().checkers;
    let validity = results
        .iter()
        .find(|one| one.checker == "order")
        .unwrap()
        .validity;
    let sentence = sentence(trial.exit(), std::slice::from_ref(&trial), None);
    (trial, validity, sentence)
}

#[test]
fn its_violation_decides_the_verdict() {
    for (checker, exit) in [
        (new_checker::<Order<201, 3, true>> as NewChecker, Exit::Unsafe),
        (new_checker::<Order<201, 3, false>>, Exit::Fail),
    ] {
        let (trial, validity, sentence) = with(checker);
        assert_eq!((trial.exit(), validity), (exit, Validity::Violated));
        assert!(sentence.contains(": 1 reordered."), "{sentence}");
        assert!(check_line(&trial.check).ends_with("reordered 1"));
        assert!(
            trial.check.has_violation_despite_gaps(),
            "it stands in an unfinished run"
        );
        let examples = trial.report.correctness.unwrap().examples;
        assert_eq!(examples[0], "reordered: request 3: it overtook request 2");
    }
}

#[test]
fn its_cannot_tell_is_no_pass() {
    let (trial, validity, _) = with(new_checker::<Order<299, 3, true>>);
    assert_eq!(
        (trial.exit(), validity),
        (Exit::Inconclusive, Validity::CannotTell)
    );
    assert!(
        trial.warnings[0]
            .text
            .contains("`order` checker had no operation"),
        "{:?}",
        trial.warnings
    );
}

#[test]
fn without_a_violation_the_trial_passes() {
    let (trial, validity, _) = with(new_checker::<Order<201, { u64::MAX }, true>>);
    assert_eq!((trial.exit(), validity), (Exit::Pass, Validity::Valid));
}

//! Tests the claims that findings lead to, in a run and in a later check.

use std::time::Duration;

use serde_json::json;
use tally_checkers::{CheckReport, Safety};
use tally_history::{CheckResult, Doubt, Effect, FaultRecord, INTERFERENCE, TrialReader, TrialTime};
use tally_reports::ClaimState::{self, Held, Unknown, Violated};
use tally_reports::ClaimSubject::{Checker, Expectation, Program, Trial};
use tally_reports::Reason::{
    Broken, BusyMachine, Exited, FaultUnconfirmed, GeneratorLate, Imprecise, Missed, NoData, NoFailover,
    NoRecovery, RecordIncomplete, Stalled, Stopped, Unchecked, Unsafe, Untested,
};
use tally_reports::{Claim, ExpectationLine, Reason, RunReport};

use crate::run::claims::{of_expectation, of_faults};
use crate::run::{Extent, excuse_interference, of_checkers, recheck, worst};

fn states(claims: &[Claim]) -> Vec<ClaimState> {
    claims.iter().map(|claim| claim.state).collect()
}

fn violated(checker: &str) -> CheckResult {
    CheckResult::new(checker, &[], 1, true, None)
}

fn line(held: Option<bool>, reason: Reason) -> ExpectationLine {
    ExpectationLine {
        text: "goodput > 5".into(),
        when: "steady".into(),
        held,
        shown: "shown".into(),
        reason,
    }
}

#[test]
fn a_checker_holds_only_without_a_doubt() {
    let doubt = Doubt::new("cause", "remedy");
    for (checker, doubt, state) in [
        ("responses", None, Held),
        ("responses", Some(doubt.clone()), Unknown(Unchecked)),
        ("responses", Some(doubt.clone().untested()), Unknown(Untested)),
        (CheckReport::COMPLETION, Some(doubt), Unknown(Stopped)),
    ] {
        let checkers = vec![violated("other"), CheckResult::new(checker, &[], 7, false, doubt)];
        let claims = of_checkers(
            &CheckReport {
                checkers,
                ..CheckReport::default()
            },
            Extent::Whole,
            None,
        );
        assert_eq!((states(&claims), claims[0].name.as_str()), (vec![state], checker));
    }
}

#[test]
fn unread_writes_are_a_gap_unless_a_doubt_already_tells_of_them() {
    let mut check = CheckReport::default();
    check.gaps.unread = 3;
    let claims = of_checkers(&check, Extent::Whole, None);
    assert_eq!(states(&claims), [Unknown(RecordIncomplete)]);
    assert!(claims[0].text.contains("3 write(s)"), "{claims:?}");

    check.checkers.push(CheckResult::new(
        "durability",
        &[],
        1,
        false,
        Some(Doubt::new("unread", "")),
    ));
    assert_eq!(
        states(&of_checkers(&check, Extent::Whole, None)),
        [Unknown(Unchecked)]
    );
}

#[test]
#[rustfmt::skip]
fn a_violation_stands_if_neither_missing_lines_nor_slowness_can_explain_it() {
    type Change = fn(&mut CheckReport);
    let cases: [(Safety, Change, Extent, ClaimState); 4] = [
        (Safety::Unsafe, |check| check.lost.count = 1, Extent::Cut, Unknown(RecordIncomplete)),
        (Safety::Broken, |check| check.checkers.push(violated("responses")), Extent::Cut, Violated(Broken)),
        (Safety::Broken, |check| check.unexpected.count = 1, Extent::Whole, Violated(Broken)),
        (Safety::Broken, |check| check.overdue.count = 1, Extent::Whole, Unknown(BusyMachine)),
    ];
    for (safety, change, extent, state) in cases {
        let mut check = CheckReport {
            safety,
            ..CheckReport::default()
        };
        change(&mut check);
        assert_eq!(
            states(&of_checkers(&check, extent, Some(BusyMachine))),
            [state],
            "{check:?}"
        );
    }
}

#[test]
fn an_undecided_expectation_has_the_remedy_for_its_reason() {
    for (reason, phrase, remedy) in [
        (NoFailover, "has no data", "`leader`"),
        (NoRecovery, "is undecided", "still failing"),
        (Stalled, "is undecided", "start the fault later"),
        (NoData, "has no data", "drop the expectation"),
        (Imprecise, "is undecided", "sampled writes"),
    ] {
        let claim = of_expectation(&line(None, reason));
        assert_eq!(claim.state, Unknown(reason));
        assert!(
            claim.text.contains(phrase) && claim.remedy.contains(remedy),
            "{claim:?}"
        );
    }
}

#[test]
fn a_fault_counts_only_with_proof_of_its_effect_and_of_its_end() {
    let seen = |is_seen: bool| {
        is_seen.then(|| Effect {
            at: TrialTime::START,
            evidence: "seen".into(),
        })
    };
    let unconfirmed = Unknown(FaultUnconfirmed);
    for (is_effective, is_healed, problem, state, words) in [
        (true, true, None, Held, "seen"),
        (true, true, Some("stuck"), unconfirmed, "is not confirmed: stuck"),
        (true, false, None, unconfirmed, "not seen to end"),
        (false, true, None, unconfirmed, "is not confirmed"),
        (false, false, None, unconfirmed, "is not confirmed"),
    ] {
        let faults = [FaultRecord {
            effective: seen(is_effective),
            healed: seen(is_healed),
            problem: problem.map(str::to_owned),
            ..FaultRecord::planned("hit", "kill", "service", TrialTime::START, Duration::ZERO)
        }];
        let claims = of_faults(&faults, 1);
        assert_eq!(states(&claims), [state]);
        assert!(claims[0].text.contains(words), "{claims:?}");
        assert_eq!(claims[0].remedy.contains("proves nothing"), !is_effective);
        assert!(
            of_faults(&faults, 3)[0]
                .text
                .starts_with("2 fault(s) were never started")
        );
    }
}

#[test]
#[rustfmt::skip]
fn the_deciding_claim_has_the_worst_verdict_and_the_first_reason() {
    let claims = [
        Held,
        Unknown(BusyMachine),
        Unknown(Stopped),
        Violated(Exited),
        Violated(Missed),
        Violated(Unsafe),
    ];
    let claims = claims.map(|state| Claim::new(Trial, state, ""));
    let deciding = [1, 3, 5, 6].map(|count| worst(&claims[..count]).map(|claim| claim.state));
    assert_eq!(deciding, [ None, Some(Unknown(Stopped)), Some(Violated(Missed)), Some(Violated(Unsafe)) ]);
}

#[test]
#[rustfmt::skip]
fn interference_excuses_every_violation_but_those_of_the_trial_itself() {
    for is_untested in [false, true] {
        let root = tempfile::tempdir().unwrap();
        let doubt = Doubt {
            is_untested,
            ..Doubt::new("the port was taken", "free it")
        };
        std::fs::create_dir(root.path().join("logs")).unwrap();
        std::fs::write(
            root.path().join("logs").join(INTERFERENCE),
            json!(doubt).to_string(),
        )
        .unwrap();
        let mut lines = [line(Some(false), Missed), line(Some(true), Missed)];
        let mut claims = vec![
            of_expectation(&lines[0]),
            Claim::new(Program, Violated(Exited), "it exited:"),
            Claim::new(Checker, Held, ""),
            Claim::new(Trial, Violated(Reason::Cleanup), ""),
        ];
        let found = excuse_interference(&TrialReader::at(root.path()), &mut claims, &mut lines).unwrap();
        assert_eq!(found.unwrap().cause, doubt.cause);
        assert_eq!((lines[0].held, lines[0].reason, lines[1].held), (None, Unchecked, Some(true)));

        let (added, claims) = claims.split_at(usize::from(is_untested));
        assert!(
            added
                .iter()
                .all(|claim| claim.subject == Trial && claim.state == Unknown(Unchecked))
        );
        assert_eq!(states(claims), [ Unknown(Unchecked), Unknown(Unchecked), Held, Violated(Reason::Cleanup) ]);
        assert_eq!(claims[0].text, "`goodput > 5` failed, but the port was taken");
        assert_eq!(claims[1].text, "it exited, but the port was taken");
    }
}

/// The report of a run whose only claim is about trial 1.
fn stored(claim: Claim) -> RunReport {
    let report = json!({
        "schema_version": 1, "name": "", "title": "", "run_id": "", "seed": 1, "target": "local", "plan": "", "verdict": "FAIL",
        "exit_code": 1, "sentence": "", "expectations": [], "warnings": [], "environment": [], "next": [], "repro": "", "trials": [],
    });
    RunReport {
        claims: vec![Claim { trial: 1, ..claim }],
        ..serde_json::from_value(report).unwrap()
    }
}

#[test]
#[rustfmt::skip]
fn a_later_check_excuses_overdue_requests_only_as_the_run_did() {
    for (subject, state, number, extent, expected) in [
        (Checker, Unknown(GeneratorLate), 1, Extent::Whole, Unknown(GeneratorLate)),
        (Checker, Unknown(GeneratorLate), 2, Extent::Whole, Violated(Broken)),
        (Expectation, Unknown(GeneratorLate), 1, Extent::Whole, Violated(Broken)),
        (Checker, Unknown(Unchecked), 1, Extent::Whole, Violated(Broken)),
        (Trial, Unknown(Stopped), 1, Extent::Whole, Unknown(Stopped)),
        (Checker, Held, 1, Extent::Stopped, Unknown(Stopped)),
        (Expectation, Violated(Missed), 1, Extent::Stopped, Unknown(Stopped)),
        (Checker, Violated(Broken), 1, Extent::Stopped, Violated(Broken)),
    ] {
        let mut check = CheckReport {
            safety: Safety::Broken,
            ..CheckReport::default()
        };
        check.overdue.count = 1;
        let claims = recheck(
            &mut check,
            extent,
            Some(&stored(Claim::new(subject, state, ""))),
            number,
        );
        assert_eq!(
            states(&claims),
            [expected],
            "{subject:?}, {state:?}, {number}, {extent:?}"
        );
    }
}

#[test]
fn a_later_check_repeats_the_claims_of_the_run_whatever_excused_its_slowness() {
    use Reason::{Crowded, Driver, NoMoreRequests, PacketsDropped, SettingsChanged, Tunnel};

    let disturbances = [BusyMachine, Crowded, Driver, GeneratorLate, Tunnel];
    let invalidities = [NoMoreRequests, PacketsDropped, RecordIncomplete, SettingsChanged];
    let excuses = disturbances
        .into_iter()
        .chain(invalidities)
        .map(Some)
        .chain([None]);
    for excuse in excuses {
        for safety in [Safety::Clean, Safety::Incomplete, Safety::Broken, Safety::Unsafe] {
            for extent in [Extent::Whole, Extent::Cut] {
                let untested = Doubt::new("cause", "remedy").untested();
                let mut check = CheckReport {
                    safety,
                    checkers: vec![CheckResult::new("durability", &[], 1, false, Some(untested))],
                    ..CheckReport::default()
                };
                check.too_slow = 1;
                let of_run = of_checkers(&check, extent, excuse);
                let report = RunReport {
                    claims: of_run.clone(),
                    ..stored(of_run[0].clone())
                };
                let later = recheck(&mut check, extent, Some(&report), 1);
                assert_eq!(later, of_run, "{excuse:?}, {safety:?}, {extent:?}");
            }
        }
    }
}

#[test]
fn a_later_check_excuses_a_stall_only_on_a_busy_machine_and_as_the_only_violation() {
    let stall = Some(Duration::from_secs(1));
    for (excuse, stall_overrun, violations, state) in [
        (BusyMachine, stall, 1, Unknown(BusyMachine)),
        (BusyMachine, stall, 2, Violated(Broken)),
        (BusyMachine, None, 1, Violated(Broken)),
        (GeneratorLate, stall, 1, Violated(Broken)),
    ] {
        let mut checkers = vec![violated("availability"); violations];
        checkers.push(CheckResult::new("responses", &[], 1, false, None));
        let mut check = CheckReport {
            safety: Safety::Broken,
            stall_overrun,
            checkers,
            ..CheckReport::default()
        };
        let claims = recheck(
            &mut check,
            Extent::Whole,
            Some(&stored(Claim::new(Checker, Unknown(excuse), ""))),
            1,
        );
        assert_eq!(
            states(&claims),
            [state, Held],
            "{excuse:?}, {stall_overrun:?}, {violations}"
        );
    }
}

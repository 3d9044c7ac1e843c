//! Which faults answer for an outage, and which times of recovery they get.

use super::super::blame::Course;
use super::super::detect::Symptom;
use super::trial::{Trial, assert_says, effect, quick};
use super::*;

/// Forty seconds with ten requests each.
fn trial(faults: &[(&str, u64, u64)], outages: &[(u64, u64)]) -> Trial {
    Trial::new(40_000, faults).traffic(0..40_000, 100, outages)
}

/// Those of the last group of the first load.
fn courses(trial: &Trial) -> Vec<Course> {
    let groups = trial.groups();
    groups[groups.len() - 1].courses(&groups[0], &trial.faults(), Symptom::Failed)
}

fn indices(faults: &[Fault]) -> Vec<usize> {
    faults.iter().map(|fault| fault.index).collect()
}

fn recoveries(mut trial: Trial) -> Vec<FaultRecord> {
    trial.timeline.record_recoveries(&mut trial.log);
    trial.log
}

#[test]
fn a_fault_is_cleared_by_a_second_and_three_successes_under_it() {
    // The numbers of suspects and of cleared faults once the kill has begun.
    for (slow_until, kill, gap, outage_until, expected) in [
        (9_000, 3_000, 100, 0, (1, 1)),
        (9_000, 2_999, 100, 0, (2, 0)),
        (9_000, 3_001, 500, 0, (1, 1)),
        (9_000, 3_000, 500, 0, (2, 0)),
        (3_000, 3_000, 100, 0, (1, 0)),
        // That second begins with the recovery from an outage, at 3.002 s.
        (9_000, 4_002, 100, 3_000, (1, 1)),
        (9_000, 4_001, 100, 3_000, (2, 0)),
        (9_000, 4_500, 100, 5_000, (2, 0)),
    ] {
        let trial = Trial::new(20_000, &[("slow", 2_000, slow_until), ("kill", kill, 6_000)]).traffic(
            0..20_000,
            gap,
            &[(2_000, outage_until)],
        );
        let course = &courses(&trial)[1];
        let actual = (course.suspects.len(), course.cleared.len());
        assert_eq!(actual, expected, "{kill} {gap}");
    }
}

#[test]
fn a_cleared_fault_is_forgotten_once_it_has_ended() {
    for (end, cleared) in [(7_000, vec![]), (7_001, vec![0])] {
        let trial = trial(
            &[
                ("slow", 2_000, end),
                ("kill", 5_000, 6_000),
                ("pause", 7_000, 8_000),
            ],
            &[],
        );
        assert_eq!(indices(&courses(&trial)[2].cleared), cleared);
    }
}

#[test]
fn a_cleared_fault_takes_over_two_seconds_after_a_deadline_that_was_kept() {
    // The deadline of the kill is at 11 s.
    for (slow_until, last_failure, last_sent, next, takes_over) in [
        (30_000, 11_000, 20_000, 19_000, true),
        (30_000, 11_100, 20_000, 19_000, false),
        (8_001, 6_000, 20_000, 19_000, true),
        (8_000, 6_000, 20_000, 19_000, false),
        (30_000, 6_000, 13_100, 19_000, true),
        (30_000, 6_000, 13_000, 19_000, false),
        (30_000, 6_000, 20_000, 13_001, true),
        (30_000, 6_000, 20_000, 13_000, false),
    ] {
        let faults = [
            ("slow", 2_000, slow_until),
            ("kill", 5_000, 6_000),
            ("pause", next, 19_500),
        ];
        let trial = Trial::new(40_000, &faults).traffic(0..last_sent + 1, 100, &[(5_000, last_failure + 1)]);
        let rest = courses(&trial)
            .into_iter()
            .find(|course| course.period.opener.is_none());
        assert_eq!(
            rest.map(|course| (
                course.period.begin,
                course.period.until,
                indices(&course.suspects)
            )),
            takes_over.then(|| (ms(13_000), ms(next), vec![0])),
            "{slow_until} {last_failure} {last_sent} {next}"
        );
    }
}

#[test]
fn a_cleared_fault_is_suspected_of_an_outage_that_begins_with_no_other_change() {
    // The kill lasts from 5 s to 10 s.
    for (kind, end, began, is_suspect) in [
        ("partition", 30_000, 6_900, false),
        ("partition", 30_000, 7_000, true),
        ("partition", 30_000, 9_700, true),
        ("partition", 30_000, 9_800, false),
        ("partition", 30_000, 11_900, false),
        ("partition", 30_000, 12_000, true),
        ("slow", 30_000, 12_000, false),
        // Its own deadline is at 12 s.
        ("partition", 7_000, 12_000, true),
        ("partition", 7_000, 12_100, false),
    ] {
        let trial = trial(
            &[(kind, 2_000, end), ("kill", 5_000, 10_000)],
            &[(began, began + 1_000)],
        );
        let actual = indices(&courses(&trial)[1].suspects).contains(&0);
        assert_eq!(actual, is_suspect, "{kind} {end} {began}");
    }
}

#[test]
fn a_cleared_fault_is_suspected_of_a_late_and_unbroken_outage_that_ends_with_it() {
    for (end, outages, is_suspect) in [
        (14_000, vec![(5_000, 13_700)], false),
        (14_000, vec![(5_000, 13_800)], true),
        (14_000, vec![(5_000, 16_100)], true),
        (14_000, vec![(5_000, 16_200)], false),
        (14_000, vec![(5_000, 8_000), (9_800, 14_000)], true),
        (14_000, vec![(5_000, 8_000), (9_900, 14_000)], false),
        (11_000, vec![(5_000, 11_100)], false),
        (11_000, vec![(5_000, 11_200)], true),
    ] {
        let trial = trial(&[("partition", 2_000, end), ("kill", 5_000, 6_000)], &outages);
        let actual = indices(&courses(&trial)[1].suspects).contains(&0);
        assert_eq!(actual, is_suspect, "{end} {outages:?}");
    }
}

#[test]
fn failures_are_in_doubt_while_the_recovery_may_have_waited_for_a_cleared_fault() {
    for (kind, ended, doubted_until) in [
        ("slow", 19_749, 11_000),
        ("slow", 19_750, 22_000),
        ("partition", 17_999, 11_000),
        ("partition", 18_000, 25_000),
    ] {
        let course = Course {
            period: Period {
                deadline: ms(11_000),
                ..Period::default()
            },
            cleared: Trial::new(40_000, &[(kind, 2_000, 20_000)]).faults(),
            ended: ms(ended),
            ..Course::default()
        };
        assert_eq!(course.doubted_until(), ms(doubted_until), "{kind} {ended}");
    }
}

#[test]
fn an_outage_is_delayed_if_it_begins_under_a_fault_after_successes_that_are_no_luck() {
    for (gap, began, error_gap, is_delayed) in [
        (100, 6_900, 100, false),
        (100, 7_000, 100, true),
        (100, 29_700, 100, true),
        (100, 29_800, 100, false),
        // It spares every other request, so it takes ten successes.
        (500, 9_500, 1_000, false),
        (500, 10_000, 1_000, true),
    ] {
        let errors = Vec::from_iter((0..15).map(|n| (began + n * error_gap, began + n * error_gap + 1)));
        let trial = Trial::new(40_000, &[("partition", 5_000, 30_000)]).traffic(0..40_000, gap, &errors);
        let actual = trial.groups()[0].is_delayed(&courses(&trial)[0]);
        assert_eq!(actual, is_delayed, "{gap} {began}");
    }
}

#[test]
fn a_restart_gets_the_credit_only_for_an_outage_that_was_stuck() {
    // The first faults last from 2 s to 3 s, and the restart for a second.
    for (kinds, restart, last_failure, is_needed) in [
        (&["pause"][..], 3_100, 4_000, false),
        (&["pause"], 3_200, 4_000, true),
        (&["pause"], 3_200, 40_000, false),
        (&["slow"], 3_200, 4_000, true),
        (&["slow", "kill"], 3_200, 4_000, false),
        (&["pause", "kill"], 3_200, 4_000, true),
        // A start-up may take 2 s longer than the one after the restart.
        (&["kill"], 5_100, 6_000, false),
        (&["kill"], 5_200, 6_000, true),
        (&["kill"], 6_100, 8_100, false),
        (&["kill"], 6_200, 8_200, true),
    ] {
        let mut faults = Vec::from_iter(kinds.iter().map(|kind| (*kind, 2_000, 3_000)));
        faults.push(("stop", restart, restart + 1_000));
        let mut trial = trial(&faults, &[(2_000, last_failure + 1)]);
        let course = &courses(&trial)[kinds.len() - 1];
        let actual = (course.needed_restart, course.goes_on);
        assert_eq!(actual, (is_needed, !is_needed), "{faults:?}");

        trial.timeline.promises.recovery = None;
        assert!(
            !courses(&trial)[kinds.len() - 1].needed_restart,
            "it may stay down"
        );
    }
}

#[test]
fn a_rare_step_recovers_with_its_load_if_it_succeeds_again_or_is_optional() {
    for (again, is_optional, expected) in [
        (Some(9_050), false, Some(4_002)),
        (Some(15_050), false, Some(4_002)),
        (None, false, None),
        (None, true, Some(4_002)),
    ] {
        let mut trial = trial(
            &[("kill", 2_000, 3_000), ("slow", 12_000, 13_000)],
            &[(2_000, 4_000)],
        );
        trial.timeline.contract.loads[0]
            .optional_steps
            .extend(is_optional.then_some(1));
        for sent in [50, 2_050, 2_550].into_iter().chain(again) {
            let mut record = quick(sent, (2_000..4_000).contains(&sent));
            record.op.step = Some(1);
            trial.timeline.add(Line::Request(&record));
        }
        let actual = courses(&trial)[0].recovered.map(in_ms);
        assert_eq!(actual, expected, "{again:?} {is_optional}");
    }
}

#[test]
fn an_outage_proves_a_time_to_recover_only_for_the_faults_that_it_began_with() {
    for (second, began, proven) in [(2_250, 2_300, 5_700), (2_251, 2_300, 0), (2_800, 2_000, 5_700)] {
        let log = recoveries(trial(
            &[("pause", 2_000, 4_000), ("partition", second, 4_000)],
            &[(began, 6_000)],
        ));
        let found = Vec::from_iter(log.iter().map(|fault| in_ms(fault.aftermath.proven_by_load["a"])));
        assert_eq!(found, [proven, 5_700], "{second} {began}");
        assert_says(&log[0].recovered.as_ref().unwrap().evidence, "the load `a`");
    }
}

#[test]
fn a_fault_excuses_errors_beyond_its_deadline_only_while_they_are_in_doubt() {
    for (until, deadline) in [
        (9_000, 11_000),
        (14_000, 16_000),
        (16_100, 16_000),
        (16_200, 11_000),
    ] {
        let log = recoveries(trial(
            &[("slow", 2_000, 14_000), ("kill", 5_000, 6_000)],
            &[(5_000, until)],
        ));
        assert_eq!(log[1].aftermath.deadline, Some(ms(deadline)), "{until}");
    }
}

#[test]
fn a_reported_repair_is_the_recovery_unless_the_outage_certainly_went_on() {
    // The outage is proven until 5.7 s.
    for (repair, expected) in [
        (Some(5_699), Some(6_002)),
        (Some(5_700), Some(5_700)),
        (None, None),
    ] {
        let Trial { timeline, mut log } = trial(&[("kill", 2_000, 3_000)], &[(2_000, 6_000)]);
        log[0].recovered = repair.map(effect);
        timeline.record_recoveries_with_repairs(&mut log);
        assert_eq!(log[0].recovered.as_ref().map(|effect| in_ms(effect.at)), expected);
        assert_eq!(log[0].aftermath.deadline, Some(ms(8_000)));
    }
}

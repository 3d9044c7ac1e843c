//! How much a load has to show before its verdict is no longer open.

use super::trial::{Trial, assert_says, quick, request};
use super::*;

/// Its deadline is at 8 s.
const KILL: (&str, u64, u64) = ("kill", 2_000, 3_000);

fn is_open(trial: &Trial, overdue: Duration) -> bool {
    !trial.timeline.undecided_loads(&trial.log, overdue).is_empty()
}

/// A load with a number of iterations goes on only for an outage, not for a streak after the fault.
fn of_iterations(end: u64, fault: (&str, u64, u64)) -> Trial {
    let mut trial = Trial::new(end, &[fault]);
    trial.timeline.contract.loads[0].end = None;
    trial
}

#[test]
fn an_outage_is_open_until_it_is_certainly_late_or_its_end_is_confirmed() {
    for (gap, outages, decided_by) in [
        // It has to work for as long as it had failed: at least 1 s, and at most until 2 s after the deadline.
        (50, vec![(2_000, 5_000)], 7_000),
        (20, vec![(2_000, 3_100)], 4_120),
        (20, vec![(2_000, 7_500)], 10_000),
        // Five successes if it ended with the fault, and otherwise twenty.
        (500, vec![(2_000, 3_000)], 5_000),
        (500, vec![(2_000, 4_000)], 13_500),
        // A stray error may be the first of many, until the deadline.
        (100, vec![(2_000, 3_000), (6_000, 6_001)], 8_000),
        // It is proven for more than 1 s beyond the deadline. With the allowance for slowness, that takes five requests.
        (100, vec![(2_000, 60_000)], 9_500),
    ] {
        let open = [decided_by, decided_by + 1].map(|end| {
            is_open(
                &of_iterations(60_000, KILL).traffic(0..end, gap, &outages),
                Duration::ZERO,
            )
        });
        assert_eq!(open, [true, false], "{gap} {outages:?}");
    }
}

#[test]
fn a_pause_before_the_overtime_breaks_a_streak() {
    // The fault ends at 9 s, and the load at 10 s.
    for (until, resumed, decided_by) in [
        (9_500, 10_250, 10_510),
        (9_500, 10_260, 11_520),
        (9_500, 12_000, 15_000),
        (9_000, 12_000, 13_000),
    ] {
        let open = [decided_by, decided_by + 1].map(|end| {
            let trial =
                of_iterations(10_000, ("kill", 8_000, 9_000)).traffic(0..10_000, 20, &[(8_000, until)]);
            is_open(&trial.traffic(resumed..end, 20, &[]), Duration::ZERO)
        });
        assert_eq!(open, [true, false], "{until} {resumed}");
    }
    let confirmed = of_iterations(10_000, KILL).traffic(0..10_000, 20, &[(2_000, 3_000)]);
    assert!(!is_open(
        &confirmed.traffic(12_000..12_001, 20, &[]),
        Duration::ZERO
    ));
}

#[test]
fn only_a_load_with_too_few_requests_for_a_proof_gets_more_time() {
    let almost = Duration::from_millis(4_999);
    for (late_requests, cause, overdue, expected) in [
        (149, Cause::Reset, PROOF_TIME, true),
        (150, Cause::Reset, PROOF_TIME, false),
        (150, Cause::Reset, almost, true),
        (149, Cause::Refused, PROOF_TIME, false),
    ] {
        // One in ten succeeds.
        let trial = Trial::new(10_000, &[KILL])
            .traffic(0..8_000, 100, &[(2_000, 8_000)])
            .send(8_000..8_000 + 100 * late_requests, 100, |sent| {
                request(sent, sent + 2, (sent % 1_000 != 0).then_some(cause))
            });
        let actual = is_open(&trial, overdue);
        assert_eq!(actual, expected, "{late_requests} {cause:?} {overdue:?}");
    }
}

#[test]
fn a_recovery_is_owed_only_if_requests_can_follow_the_fault() {
    for (end, has_deadline, is_plugin, is_owed) in [
        (10_000, true, false, true),
        (10_000, false, false, false),
        (10_000, true, true, false),
        (9_999, false, true, true),
    ] {
        let mut trial = Trial::new(10_000, &[("pause", 2_000, end)]);
        trial.timeline.promises.recovery.take_if(|_| !has_deadline);
        trial.timeline.contract.loads.retain(|_| !is_plugin);
        let owes = |trial: &Trial| {
            trial
                .timeline
                .owes_recovery(&Period::default().blaming(&trial.faults()))
        };
        assert_eq!(owes(&trial), is_owed, "{end} {has_deadline} {is_plugin}");
        trial.log[0].healed = None;
        assert!(!owes(&trial));
    }
}

#[test]
fn a_streak_has_to_be_too_long_for_a_gap_between_the_errors_after_the_fault() {
    for (error, recovery, needed) in [
        // No success came before this error, so nothing suggests that errors are scattered.
        (3_000, Some(5), 20),
        // One in two requests had failed, and one in ten.
        (3_100, Some(5), 40),
        (3_900, Some(5), 66),
        // Forty successes beyond the deadline suffice.
        (3_900, Some(2), 50),
        (3_900, None, 20),
    ] {
        let awaits = [needed - 1, needed].map(|streak| {
            let mut trial =
                Trial::new(60_000, &[KILL]).traffic(0..error + 100 * streak + 1, 100, &[(error, error + 1)]);
            trial.timeline.promises.recovery = recovery.map(Duration::from_secs);
            trial
                .timeline
                .awaits_evidence(0, &trial.groups(), &trial.faults())
        });
        assert_eq!(awaits, [true, false], "{error} {recovery:?}");
    }
}

#[test]
fn a_sparse_load_needs_as_many_successes_as_it_had_requests() {
    // It had eight, of which three failed, and the fault ended with it.
    for (successes, awaits) in [(7, true), (8, false)] {
        let trial = Trial::new(8_000, &[("kill", 7_500, 8_000)])
            .traffic(0..8_000, 1_000, &[(1_000, 4_000)])
            .traffic(8_000..8_000 + 1_000 * successes, 1_000, &[]);
        assert_eq!(
            trial
                .timeline
                .awaits_evidence(0, &trial.groups(), &trial.faults()),
            awaits
        );
    }
}

#[test]
fn a_load_answers_for_the_faults_that_began_before_its_end() {
    for (begin, sign, name) in [
        (9_999, OutageSign::Failures(0), "`a`"),
        (10_000, OutageSign::NoLoad, "the service"),
    ] {
        let outages = Trial::new(10_000, &[("kill", begin, 11_000)])
            .traffic(0..9_900, 100, &[])
            .outages();
        let [JudgedOutage { row, sign: found, .. }] = &outages[..] else {
            panic!("{outages:?}");
        };
        assert_eq!((*found, row.lapse), (sign, Some(Lapse::Unobserved)));
        let actual = (row.began, row.last_failure, row.deadline);
        assert_eq!(actual, (ms(begin), ms(begin), Some(ms(16_000))));
        assert_eq!(row.groups, [name]);
        assert_eq!(row.suspects, ["kill"]);
        assert_says(&row.text, "works after `kill`");
    }
}

#[test]
fn a_response_shows_that_the_service_survived_a_late_fault_only_after_its_end() {
    for (arrival, outages) in [(11_999, 1), (12_000, 0)] {
        let mut trial = Trial::new(10_000, &[("kill", 11_000, 12_000)]).traffic(0..10_000, 100, &[]);
        trial.timeline.add_final_read(&request(11_990, arrival, None));
        assert_eq!(trial.outages().len(), outages);
    }
}

#[test]
fn a_group_without_a_success_is_unserved_if_it_has_to_serve_and_all_its_errors_are_excused() {
    let (whole, node) = (Some(RequestGroup::Whole), Some(RequestGroup::Node(1)));
    // The measure phase begins at 1 s, and the fault at 2 s.
    for (sent, budget, other_serves, has_shards, expected) in [
        (1_998, 0.01, false, false, whole),
        (1_997, 0.01, false, false, None),
        (1_000, 0.01, false, false, None),
        (999, 0.01, false, false, whole),
        (2_500, 0.99, false, false, whole),
        (2_500, 1.0, false, false, None),
        (2_500, 0.01, true, false, node),
        (2_500, 0.02, true, false, None),
        (2_500, 0.01, true, true, None),
    ] {
        let mut trial = Trial::new(10_000, &[KILL])
            .budget(budget)
            .send(sent..sent + 1, 1, |sent| {
                let mut record = quick(sent, true);
                record.op.node = Some(1);
                record
            });
        trial = trial.send(4_000..4_001, 1, |sent| quick(sent, !other_serves));
        trial.timeline.promises.measure.from = ms(1_000);
        trial.timeline.contract.shards.extend(has_shards.then_some(None));
        let unserved = trial.timeline.unserved_groups(&trial.faults(), &trial.log);
        let actual = unserved.first().map(|(_, group, _)| *group);
        assert_eq!(actual, expected, "{sent} {budget}");
        if expected == whole {
            assert_eq!(trial.outages()[0].sign, OutageSign::NoSuccess(0));
            assert!(is_open(&trial, Duration::ZERO) && !is_open(&trial, PROOF_TIME));
        }
    }
}

/// Every other request fails under a fault that ends at 5 s. Its deadline, and the end of the load, are at 10 s.
fn flaky_under_fault() -> Trial {
    Trial::new(10_000, &[("slow", 1_000, 5_000)]).send(1_000..5_000, 100, |sent| quick(sent, sent % 200 == 0))
}

fn may_be_own(trial: &Trial) -> bool {
    trial
        .timeline
        .may_have_own_errors(0, &trial.groups()[0], &trial.faults())
}

#[test]
fn errors_under_a_fault_may_be_the_services_own_until_enough_successes_rule_out_their_share() {
    // Ten successes in a row come once in 1,024 times.
    for (from, successes, error, budget, expected) in [
        (5_000, 9, None, 0.01, true),
        (5_000, 10, None, 0.01, false),
        (5_000, 9, None, 0.49, true),
        (5_000, 9, None, 0.5, false),
        // In the overtime, only the successes since the last error count.
        (9_000, 10, Some(12_000), 0.01, false),
        (9_100, 10, Some(12_000), 0.01, true),
        (12_100, 10, Some(12_000), 0.01, false),
    ] {
        let mut trial = flaky_under_fault()
            .budget(budget)
            .traffic(from..from + 100 * successes, 100, &[]);
        if let Some(sent) = error {
            trial.timeline.add(Line::Request(&quick(sent, true)));
        }
        assert_eq!(may_be_own(&trial), expected, "{from} {successes} {budget}");
    }
}

#[test]
fn errors_are_not_doubted_without_a_deadline_an_overtime_or_a_success_among_them() {
    let [mut unlimited, mut plugin] = [flaky_under_fault(), flaky_under_fault()];
    unlimited.timeline.promises.recovery = None;
    plugin.timeline.contract.loads.clear();
    let total = Trial::new(10_000, &[KILL]).traffic(2_000..3_100, 100, &[(2_000, 3_000)]);
    assert_eq!(
        [flaky_under_fault(), unlimited, plugin, total]
            .each_ref()
            .map(may_be_own),
        [true, false, false, false]
    );
}

#[test]
fn the_overtime_has_to_keep_the_budget_beyond_the_deadline() {
    // The overtime has eight requests.
    for (errors, deadline, fails) in [
        ((10_100, 10_400), 10_000, true),
        ((10_100, 10_300), 10_000, false),
        ((10_100, 10_400), 10_300, false),
        ((10_100, 10_400), 8_000, false),
        ((8_100, 10_000), 8_000, false),
    ] {
        let trial = Trial::new(10_000, &[KILL])
            .budget(0.25)
            .traffic(0..10_900, 100, &[errors]);
        let actual = trial.timeline.fails_in_overtime(&trial.groups()[0], ms(deadline));
        assert_eq!(actual, fails, "{errors:?} {deadline}");
    }
}

#[test]
fn doubted_errors_prevent_a_pass_unless_the_budget_is_kept_beyond_the_deadline() {
    let own_errors = |end, errors| {
        let trial = flaky_under_fault().traffic(10_000..end, 100, &[errors]);
        let outage = trial
            .timeline
            .own_errors(0, &trial.groups()[0], &trial.faults(), &trial.log);
        outage.map(|outage| outage.row)
    };
    assert_eq!(own_errors(10_100, (0, 0)), None);

    let unseen = own_errors(10_000, (0, 0)).unwrap();
    let actual = (unseen.lapse, unseen.last_failure);
    assert_eq!(actual, (Some(Lapse::Unobserved), ms(4_800)));
    assert_says(&unseen.text, "the errors of `a` ended with `slow`");

    let row = own_errors(12_000, (10_100, 10_300)).unwrap();
    let actual = (row.lapse, row.failed, row.served);
    assert_eq!(actual, (Some(Lapse::Suspected), 2, 18));
    let actual = (row.began, row.last_failure, row.deadline);
    assert_eq!(actual, (ms(1_000), ms(10_200), Some(ms(10_000))));
    assert_eq!(row.groups, ["`a`"]);
    assert_eq!(row.suspects, ["slow"]);
    assert_says(&row.text, "failed 2 of 20 requests");
}

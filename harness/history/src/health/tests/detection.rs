//! Which bad requests of one period are an outage, until when that is proven, and whether it has ended.

use super::super::detect::{BadRequests, Quiet, Stretch, Symptom};
use super::trial::{Trial, quick, request};
use super::*;

/// Twenty seconds with a kill from 2 s to 3 s, so the deadline is at 8 s.
fn killed() -> Trial {
    Trial::new(20_000, &[("kill", 2_000, 3_000)])
}

/// Ten requests a second, of which `count` fail, `gap` ms apart.
fn with_errors(trial: Trial, from: u64, gap: u64, count: u64) -> Trial {
    let errors = Vec::from_iter((0..count).map(|n| (from + n * gap, from + n * gap + 1)));
    trial.traffic(0..20_000, 100, &errors)
}

fn period(trial: &Trial) -> Period {
    let faults = trial.faults();
    Period::opened_by(faults[0], TrialTime::NEVER).blaming(&faults)
}

fn stretch(trial: &Trial) -> Stretch<'_> {
    Stretch::new(&trial.groups()[0], period(trial))
}

fn bad(trial: &Trial, symptom: Symptom) -> Option<BadRequests> {
    stretch(trial).bad_requests(symptom, ms(20_000))
}

fn span(bad: Option<BadRequests>) -> Option<(u64, u64)> {
    bad.map(|bad| (in_ms(bad.first_sent), in_ms(bad.last_sent)))
}

/// Whether there is an outage if the period does not begin with a fault.
fn is_evident(trial: &Trial) -> bool {
    let stretch = Stretch::new(
        &trial.groups()[0],
        Period {
            opener: None,
            ..period(trial)
        },
    );
    stretch.bad_requests(Symptom::Failed, ms(20_000)).is_some()
}

#[test]
fn a_proof_takes_as_many_failures_as_make_odds_of_ten_thousand() {
    // Every request fails, or one in 2, 5 or 10.
    for (budget, gap, needed) in [
        (0.01, 100, 3),
        (0.1, 100, 5),
        (0.5, 100, 15),
        (0.1, 200, 11),
        (0.01, 500, 8),
        (0.01, 1_000, 9),
    ] {
        for (count, proven) in [
            (needed - 1, None),
            (needed, Some(2_000)),
            (needed + 2, Some(2_000 + 2 * gap)),
        ] {
            let trial = Trial::new(20_000, &[("kill", 2_000, 15_000)]).budget(budget);
            let found = bad(&with_errors(trial, 2_000, gap, count), Symptom::Failed);
            let row = format!("{budget} {gap} {count}");
            assert_eq!(span(found), Some((2_000, 2_000 + (count - 1) * gap)), "{row}");
            assert_eq!(found.unwrap().proven_until.map(in_ms), proven, "{row}");
        }
    }
}

#[test]
fn the_strict_budget_finds_an_outage_and_the_lenient_one_proves_it() {
    let mut trial = killed().budget(0.5);
    trial.timeline.promises.loads[0].max_steady_errors = Some(0.01);
    let found = bad(&with_errors(trial, 6_000, 100, 4), Symptom::Failed);
    assert_eq!(span(found), Some((6_000, 6_300)));
    assert_eq!(found.unwrap().proven_until, None);
}

#[test]
fn a_proof_has_to_last_twice_as_long_as_the_bursts_before_the_fault() {
    for (until, proven) in [(3_000, None), (3_100, Some(ms(2_000)))] {
        let trial = killed().traffic(0..20_000, 100, &[(500, 1_100), (2_000, until)]);
        assert_eq!(bad(&trial, Symptom::Failed).unwrap().proven_until, proven);
    }
}

#[test]
fn scattered_errors_count_near_the_fault_or_with_half_of_a_proof() {
    for (from, count, expected) in [
        (5_000, 1, Some((5_000, 5_000))),
        (5_100, 1, None),
        (5_500, 4, None),
        (5_500, 5, Some((5_500, 6_700))),
    ] {
        let trial = with_errors(killed(), from, 300, count);
        assert_eq!(span(bad(&trial, Symptom::Failed)), expected, "{from} {count}");
    }
}

#[test]
fn scattered_errors_near_the_fault_count_only_once_they_have_stopped() {
    let trial = with_errors(killed(), 4_500, 100, 1);
    for (observed_until, counts) in [(4_500, false), (4_999, false), (5_000, true)] {
        let found = stretch(&trial).bad_requests(Symptom::Failed, ms(observed_until));
        assert_eq!(found.is_some(), counts, "{observed_until}");
    }
}

#[test]
fn errors_that_begin_with_no_fault_need_more_evidence_and_a_quarter_of_a_second() {
    for (from, gap, count, expected) in [
        (2_000, 100, 1, false),
        (6_000, 100, 3, false),
        (6_000, 100, 4, true),
        (6_000, 20, 12, false),
        (6_000, 20, 13, true),
        // Under the fault, even a short run is no noise.
        (3_000, 20, 4, true),
        (3_020, 20, 4, false),
    ] {
        let trial = killed().traffic(0..20_000, gap, &[(from, from + gap * count)]);
        assert_eq!(is_evident(&trial), expected, "{from} {gap} {count}");
    }
}

#[test]
fn a_pause_after_errors_is_a_time_of_failure_only_while_a_request_waits() {
    for (end, expected) in [(6_102, false), (9_000, true)] {
        let trial = killed()
            .traffic(0..6_100, 20, &[(6_000, 6_100)])
            .send(6_100..6_101, 1, |sent| request(sent, end, Some(Cause::Timeout)))
            .traffic(9_000..20_000, 20, &[]);
        assert_eq!(is_evident(&trial), expected, "{end}");
    }
}

#[test]
fn late_errors_are_an_outage_only_if_the_time_since_the_deadline_is_over_budget() {
    // They follow 69 successes since the deadline.
    for (count, expected) in [(7, None), (8, Some((15_000, 15_700)))] {
        let trial = with_errors(killed().budget(0.1), 15_000, 100, count);
        assert_eq!(span(bad(&trial, Symptom::Failed)), expected);
    }
}

#[test]
fn only_an_unusually_long_wait_is_bad() {
    let (stopped, found) = (Some(Cause::Stopped), Some((2_000, 3_900)));
    for (from, wait, cause, symptom, expected) in [
        (2_000, 250, None, Symptom::FailedOrSlow, None),
        (2_000, 251, None, Symptom::FailedOrSlow, found),
        (2_000, 251, None, Symptom::Failed, None),
        (2_000, 250, stopped, Symptom::Failed, None),
        (2_000, 251, stopped, Symptom::Failed, found),
        // Slowness that sets in after the deadline is not the fault's.
        (12_000, 251, None, Symptom::FailedOrSlow, None),
    ] {
        let trial = killed()
            .traffic(0..from, 100, &[])
            .send(from..from + 2_000, 100, |sent| request(sent, sent + wait, cause))
            .traffic(from + 2_000..20_000, 100, &[]);
        let actual = span(bad(&trial, symptom));
        assert_eq!(actual, expected, "{from} {wait} {cause:?} {symptom:?}");
    }
}

#[test]
fn the_wait_of_a_user_stands_for_the_requests_that_it_kept_back() {
    let timeout = Some(Cause::Timeout);
    // One request takes until 7 s. Users would send one every 250 ms.
    for (is_closed, sent, cause, symptom, last) in [
        (false, 3_000, timeout, Symptom::Failed, Some(3_000)),
        (true, 3_000, timeout, Symptom::Failed, Some(6_750)),
        // The fault swallowed it, so it says nothing about the time after the fault.
        (true, 2_500, timeout, Symptom::Failed, Some(2_750)),
        (true, 2_500, None, Symptom::FailedOrSlow, Some(6_750)),
        (true, 2_500, None, Symptom::Failed, None),
    ] {
        let mut trial = killed()
            .traffic(0..sent, 100, &[])
            .send(sent..sent + 1, 1, |sent| request(sent, 7_000, cause))
            .traffic(7_000..20_000, 100, &[]);
        trial.timeline.promises.loads[0].is_closed = is_closed;
        let actual = span(bad(&trial, symptom));
        assert_eq!(actual, last.map(|last| (sent, last)), "{sent} {cause:?}");
    }
}

#[test]
fn an_outage_has_ended_after_twice_its_longest_lull_and_the_time_to_settle() {
    for (outages, lull, before, lasting_from) in [
        // A quarter of the time since the fault, but at most 2 s.
        (vec![(2_000, 4_000)], 0, Quiet::Brief, 4_200),
        (vec![(2_000, 12_000)], 0, Quiet::Brief, 13_900),
        (vec![(2_000, 4_000), (5_000, 6_000)], 1_100, Quiet::Lull, 8_100),
        // Only the part of the lull after the fault counts.
        (vec![(2_000, 2_200), (3_500, 6_000)], 1_400, Quiet::Lull, 6_900),
        // If it has kept the deadline, 2 s beyond that suffice.
        (vec![(2_000, 3_500), (7_000, 8_100)], 3_600, Quiet::Lull, 10_000),
        (vec![(2_000, 3_500), (7_000, 8_200)], 3_600, Quiet::Lull, 15_300),
    ] {
        let trial = killed().traffic(0..20_000, 100, &outages);
        let found = [lasting_from - 1, lasting_from]
            .map(|until| stretch(&trial).bad_requests(Symptom::Failed, ms(until)).unwrap());
        let actual = found.map(|bad| bad.quiet);
        assert_eq!(actual, [before, Quiet::Lasting], "{outages:?}");
        assert_eq!(found[0].longest_lull, Duration::from_millis(lull), "{outages:?}");
    }
}

#[test]
fn a_period_has_the_requests_that_its_fault_caught_after_an_ordinary_wait() {
    for (sent, end, first) in [
        (1_750, 2_000, 1_750),
        (1_750, 1_999, 2_100),
        (1_749, 2_500, 2_100),
    ] {
        let trial = killed()
            .traffic(0..1_700, 100, &[])
            .send(sent..sent + 1, 1, |sent| request(sent, end, Some(Cause::Reset)))
            .traffic(2_100..3_000, 100, &[]);
        assert_eq!(stretch(&trial).slots[0].first_sent, ms(first), "{sent} {end}");
    }
}

#[test]
fn the_first_success_is_that_of_a_request_sent_no_earlier_than_asked() {
    let trial = killed()
        .traffic(2_000..2_010, 5, &[])
        .traffic(2_100..2_300, 100, &[(2_100, 2_200)]);
    let found = [2_000, 2_005, 2_006, 2_201].map(|sent| stretch(&trial).first_success(ms(sent)).map(in_ms));
    assert_eq!(found, [Some(2_002), Some(2_007), Some(2_202), None]);
}

#[test]
fn a_stated_budget_is_kept_by_the_later_time_as_a_whole() {
    // There are 40 requests after 15.9 s.
    for (from, count, is_kept) in [(16_000, 9, true), (16_000, 10, false), (15_900, 10, true)] {
        let trial = with_errors(killed().budget(0.25), from, 100, count);
        let actual = stretch(&trial).keeps_stated_budget(ms(15_900));
        assert_eq!(actual, is_kept, "{from} {count}");
    }
    assert!(!stretch(&with_errors(killed(), 0, 100, 0)).keeps_stated_budget(ms(15_900)));
}

#[test]
fn declined_writes_are_an_outage_if_none_is_acknowledged_after_the_fault() {
    for (last_declined, end, expected) in [
        (3_000, 3_100, None),
        (9_000, 9_100, Some((3_000, 9_000))),
        (9_000, 9_200, None),
    ] {
        let trial = killed().send(0..end, 100, |sent| {
            let mut write = quick(sent, false);
            write.done.needs_read_back = true;
            write.done.unconfirmed = (2_000..=last_declined).contains(&sent);
            write
        });
        let actual = span(stretch(&trial).declined_writes(None));
        assert_eq!(actual, expected, "{last_declined} {end}");
        if expected.is_some() {
            let outage = &trial.outages()[0];
            let actual = (outage.sign, outage.row.lapse);
            assert_eq!(actual, (OutageSign::DeclinedWrites(0), Some(Lapse::Suspected)));
            assert!(outage.row.text.contains("acknowledged no write"), "{outage:?}");
        }
    }
}

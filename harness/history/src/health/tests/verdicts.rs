//! The deadline, the lapse and the description of an outage.

use super::trial::{Trial, assert_says, quick, request};
use super::*;
use crate::{Found, ReadBack, Transcript, Victim};

/// Its deadline is at 11 s.
const KILL: (&str, u64, u64) = ("kill", 5_000, 6_000);

/// Thirty seconds with ten requests each.
fn trial(faults: &[(&str, u64, u64)], outages: &[(u64, u64)]) -> Trial {
    Trial::new(30_000, faults).traffic(0..30_000, 100, outages)
}

#[test]
fn an_outage_fails_only_if_failures_of_the_service_prove_it_beyond_the_deadline() {
    for (last, cause, lapse) in [
        (11_000, Cause::Reset, None),
        (11_100, Cause::Reset, Some(Lapse::Suspected)),
        (11_200, Cause::Reset, Some(Lapse::Suspected)),
        (11_300, Cause::Reset, Some(Lapse::Proven)),
        (15_000, Cause::Refused, Some(Lapse::Suspected)),
    ] {
        // Resets before the deadline, or long after the outage, make no refusal the service's.
        let trial = Trial::new(30_000, &[KILL])
            .traffic(0..10_900, 100, &[(5_000, 10_900)])
            .send(10_900..10_901, 1, |sent| {
                request(sent, 11_000, Some(Cause::Reset))
            })
            .send(11_000..last + 1, 100, |sent| request(sent, sent + 2, Some(cause)))
            .traffic(last + 100..30_000, 100, &[(25_000, 25_001)]);
        let outage = &trial.outages()[0];
        let actual = (outage.row.lapse, outage.row.deadline);
        assert_eq!(actual, (lapse, Some(ms(11_000))), "{last}");
        assert_eq!(outage.lasted, Duration::from_millis(last - 6_000));
        assert!(outage.has_ended && !outage.is_delayed);
    }
}

#[test]
fn the_text_of_an_outage_has_its_counts_and_its_faults() {
    let pause = ("pause", 5_000, 6_000);
    for (faults, outages, words) in [
        (
            vec![KILL],
            vec![(5_000, 7_000)],
            "`a` failed 20 of 20 requests after `kill` began",
        ),
        (
            vec![KILL],
            vec![(5_000, 7_000), (7_500, 9_000)],
            "failed 35 of 40 requests after",
        ),
        (
            vec![KILL],
            vec![(5_000, 7_000), (7_500, 13_100)],
            "failed 66 of 71 requests in the 7.0 s after `kill`",
        ),
        (
            vec![KILL, pause],
            vec![(5_000, 7_000)],
            "after `kill` and `pause` began",
        ),
        (vec![KILL; 4], vec![(5_000, 7_000)], "`kill` and `kill` began"),
        (
            vec![KILL; 5],
            vec![(5_000, 7_000)],
            "`kill` and 4 other faults began",
        ),
        (
            vec![("slow", 1_000, 9_000), KILL],
            vec![(5_000, 7_000)],
            "after `kill` began (during `slow`)",
        ),
        (
            vec![pause, ("kill", 8_000, 9_000)],
            vec![(5_000, 9_000)],
            "only after a later restart",
        ),
        (
            vec![("kill", 27_000, 28_000)],
            vec![(27_000, 30_000)],
            "no request shows that `a` recovered from `kill`",
        ),
        (
            vec![("partition", 5_000, 25_000)],
            vec![(9_000, 12_000), (12_500, 17_100)],
            "failed 76 of 81 requests in 8.0 s",
        ),
    ] {
        assert_says(&trial(&faults, &outages).outages()[0].row.text, words);
    }
}

#[test]
fn a_fault_is_a_suspect_until_its_deadline_and_a_circumstance_while_it_lasts() {
    for (began, suspects) in [(11_000, 1), (11_100, 0)] {
        let row = &trial(&[KILL], &[(began, 14_000)]).outages()[0].row;
        assert_eq!((row.suspects.len(), row.lapse), (suspects, Some(Lapse::Proven)));
    }
    for (end, circumstances) in [(7_000, 0), (7_001, 1)] {
        let row = &trial(&[("slow", 1_000, end), KILL], &[(7_000, 9_000)]).outages()[0].row;
        assert_eq!(row.circumstances.len(), circumstances, "{end}");
    }
}

#[test]
fn a_delayed_outage_has_the_time_allowed_from_its_own_start() {
    for (last, is_late) in [(14_000, false), (14_100, true)] {
        let outage = &trial(&[("partition", 5_000, 25_000)], &[(9_000, last + 1)]).outages()[0];
        assert_eq!(outage.row.deadline, Some(ms(14_000)));
        let actual = (outage.row.lapse, outage.is_delayed);
        assert_eq!(actual, (is_late.then_some(Lapse::Suspected), is_late));
    }
}

#[test]
fn the_clock_stops_only_while_a_process_that_the_recovery_needs_is_suspended() {
    // The kill hits `db`. The requests go to the `servers`, or to one `node` of them.
    for (kind, victim, servers, node, stops) in [
        ("pause", "db", &[][..], None, true),
        ("partition", "db", &[], None, false),
        ("pause", "n1", &[], None, false),
        ("pause", "n1", &["n1"], None, true),
        ("pause", "n1", &["n1", "n2"], None, false),
        ("pause", "n1", &["n1", "n2"], Some(0), true),
        ("pause", "n1", &["n1", "n2"], Some(1), false),
    ] {
        let mut trial = Trial::new(30_000, &[KILL, (kind, 8_000, 13_000)]).send(0..30_000, 100, |sent| {
            let mut record = quick(sent, (5_000..15_000).contains(&sent));
            record.op.node = node;
            record
        });
        let contract = &mut trial.timeline.contract;
        contract.servers = servers.iter().map(ToString::to_string).collect();
        contract.nodes.clone_from(&contract.servers);
        trial.log[1].target = "some role".into();
        trial.log[1].scope.victims = vec![Victim {
            node: victim.into(),
            ..Victim::default()
        }];

        let row = &trial.outages()[0].row;
        assert_eq!(
            row.lapse,
            (!stops).then_some(Lapse::Suspected),
            "{kind} {victim} {servers:?} {node:?}"
        );
        if stops {
            // The clock had run for 1.9 s.
            assert_eq!(row.deadline, Some(ms(16_100)));
        }
    }
}

#[test]
fn a_recovery_that_is_first_seen_after_the_load_and_the_deadline_is_unobserved() {
    // The load ends at 10 s, and its overtime begins later.
    for (last, resumed, lapse) in [
        (9_000, 10_998, None),
        (9_000, 10_999, Some(Lapse::Unobserved)),
        (6_000, 12_000, None),
    ] {
        let trial = Trial::new(10_000, &[KILL])
            .traffic(0..last + 1, 100, &[(5_000, 10_000)])
            .traffic(resumed..16_000, 100, &[]);
        assert_eq!(trial.lapses(), [lapse], "{last} {resumed}");
    }
}

#[test]
fn errors_that_may_be_routine_are_no_outage_without_a_proof() {
    for (routine_until, until, outages) in [(1_000, 5_200, 1), (1_100, 5_200, 0), (1_100, 5_300, 1)] {
        let trial = trial(&[KILL], &[(1_000, routine_until), (5_000, until)]);
        assert_eq!(trial.lapses(), vec![None; outages], "{routine_until} {until}");
    }
}

#[test]
fn an_outage_has_not_ended_while_requests_still_fail() {
    assert!(!trial(&[KILL], &[(5_000, 29_900)]).outages()[0].has_ended);
}

#[test]
fn loads_share_an_outage_only_if_they_fail_at_the_same_time() {
    for (other, expected) in [
        (6_000..8_000, vec!["`b`, `a`"]),
        (5_000..6_500, vec!["`a`, `b`"]),
        (7_100..9_000, vec!["`b`", "`a`"]),
    ] {
        let trial = trial(&[KILL], &[(5_000, 7_000)]).send(0..30_000, 100, |sent| {
            let mut record = quick(sent, other.contains(&sent));
            record.op.load = 1;
            record
        });
        let groups = trial
            .outages()
            .into_iter()
            .map(|outage| outage.row.groups.join(", "));
        assert_eq!(Vec::from_iter(groups), expected);
    }
}

fn with_reads(mut trial: Trial, reads: &[ReadBack]) -> Trial {
    for read in reads {
        trial.timeline.add(Line::ReadBack(read));
    }
    trial
}

fn unreadable(n: u64, sent: u64) -> ReadBack {
    ReadBack {
        n,
        sent: Some(ms(sent)),
        at: ms(sent + 100),
        found: Found::Unknown,
        unreadable: true,
        transcript: Some(Transcript {
            request: "GET /7".into(),
            response: "500".into(),
        }),
        ..ReadBack::default()
    }
}

#[test]
fn a_read_back_that_is_given_up_fails_the_trial_only_beyond_the_deadline_of_a_fault() {
    for (faults, sent, signs) in [
        (&[KILL][..], 11_000, vec![]),
        (&[KILL], 11_001, vec![OutageSign::Unreadable(7)]),
        (&[], 20_000, vec![]),
    ] {
        let reads = [unreadable(8, 9_000), unreadable(7, sent), unreadable(9, 10_000)];
        let outages = with_reads(trial(faults, &[]), &reads).outages();
        let actual = Vec::from_iter(outages.iter().map(|outage| outage.sign));
        assert_eq!(actual, signs, "{sent}");
    }
}

#[test]
fn the_outage_of_read_backs_counts_the_errors_of_final_reads() {
    let found = |at, server_errors| ReadBack {
        at: ms(at),
        server_errors,
        ..ReadBack::default()
    };
    let reads = [
        found(30_000, 0),
        found(31_000, 2),
        found(32_000, 3),
        ReadBack {
            early: true,
            ..found(7_000, 9)
        },
        ReadBack {
            control: true,
            ..found(39_000, 9)
        },
        unreadable(7, 33_000),
        ReadBack {
            found: Found::Unknown,
            outage: Some(Cause::Timeout),
            ..found(34_000, 0)
        },
    ];
    let row = with_reads(trial(&[KILL], &[]), &reads).outages().remove(0).row;
    let actual = (row.began, row.last_failure, row.deadline);
    assert_eq!(actual, (ms(31_000), ms(34_000), Some(ms(11_000))));
    assert_eq!((row.failed, row.served, row.lapse), (6, 3, Some(Lapse::Proven)));
    assert_eq!(row.groups, ["the read-backs of `a`"]);
    assert_eq!(row.suspects, ["kill"]);
    assert_says(&row.text, "28.0 s after `kill`");
    assert_says(&row.text, "GET /7 -> 500");
}

#[test]
fn the_streak_of_reads_with_the_highest_share_of_errors_is_reported() {
    let streak = |(server_errors, streak)| ReadBack {
        server_errors,
        streak,
        ..ReadBack::default()
    };
    let reads = [(10, 200), (3, 10), (20, 100), (1, 5)].map(streak);
    for (faults, words) in [
        (&[KILL][..], "3 of 10 read-backs after `kill`"),
        (&[], "3 of 10 read-backs after the load"),
    ] {
        let row = with_reads(trial(faults, &[]), &reads).outages().remove(0).row;
        assert_eq!(row.lapse, Some(Lapse::Suspected));
        assert_says(&row.text, words);
    }
}

#[test]
fn silence_counts_after_two_seconds_and_is_proven_by_a_late_request_that_is_not_refused() {
    // The last response arrives at 1.902 s.
    for (last, cause, lapses) in [
        (3_999, Cause::Reset, vec![]),
        (4_000, Cause::Reset, vec![Some(Lapse::Unobserved)]),
        (6_901, Cause::Reset, vec![Some(Lapse::Unobserved)]),
        (6_902, Cause::Reset, vec![Some(Lapse::Proven)]),
        (9_000, Cause::Refused, vec![Some(Lapse::Unobserved)]),
    ] {
        let mut trial = Trial::new(3_000, &[]).traffic(0..3_000, 100, &[(500, 600), (2_000, 3_000)]);
        trial
            .timeline
            .add_final_read(&request(last, last + 2, Some(cause)));
        assert_eq!(trial.lapses(), lapses, "{last}");
        for JudgedOutage { row, .. } in trial.outages() {
            assert_eq!((row.began, row.last_failure), (ms(2_000), ms(last)));
            assert_eq!((row.failed, row.deadline), (10, Some(ms(6_902))));
            assert_says(&row.text, "nothing was served from 1.9 s");
        }
    }
}

#[test]
fn silence_is_blamed_on_the_faults_around_its_start_and_excused_by_one_that_never_ended() {
    let timeout = [ReadBack {
        at: ms(20_000),
        found: Found::Unknown,
        outage: Some(Cause::Timeout),
        ..ReadBack::default()
    }];
    for (from, to, suspects) in [
        (2_000, 2_999, 0),
        (2_000, 3_000, 1),
        (10_000, 11_000, 1),
        (10_001, 11_000, 0),
    ] {
        let trial = Trial::new(12_000, &[("pause", from, to)]).traffic(0..8_200, 100, &[(8_000, 8_200)]);
        let mut trial = with_reads(trial, &timeout);
        let outage = &trial.outages()[0];
        let actual = (outage.sign, outage.row.suspects.len());
        assert_eq!(actual, (OutageSign::Silence, suspects), "{from} {to}");

        trial.log[0].healed = None;
        assert!(!trial.lapses().contains(&Some(Lapse::Proven)));
    }
}

//! How a request counts in the timeline.

use super::trial::{Trial, quick, request};
use super::*;
use crate::{End, Observed, RegisterOp, Row};

type Change = fn(&mut RequestRecord);

fn slots(timeline: &Timeline) -> &[Slot] {
    let groups = timeline.loads.values().next();
    groups.map_or(&[], |groups| &groups[&RequestGroup::Whole])
}

/// What the requests of the slot at 100 ms count as.
fn fate(timeline: &Timeline) -> &'static str {
    let Some(slot) = slots(timeline).iter().find(|slot| slot.first_sent == ms(100)) else {
        return "nothing";
    };
    match (slot.served, slot.failed, slot.cut_off, slot.has_service_failure) {
        (1, 0, 0, false) => "served",
        (0, 1, 0, true) => "failed",
        (0, 1, 0, false) => "rejected",
        (0, 0, 1, false) => "cut off",
        (0, 0, 0, false) if slot.last_declined == ms(100) => "declined",
        _ => panic!("{slot:?}"),
    }
}

fn timeline_of(records: &[RequestRecord]) -> Timeline {
    let mut timeline = timeline(10);
    for record in records {
        timeline.add(Line::Request(record));
    }
    timeline
}

#[test]
fn an_error_is_a_failure_only_if_the_service_did_not_process_the_request() {
    let rows: [(Cause, Change, &str); 12] = [
        (Cause::Timeout, |_| {}, "failed"),
        (Cause::Timeout, |it| it.done.timing.sent = None, "failed"),
        (Cause::Refused, |_| {}, "rejected"),
        (Cause::Check, |_| {}, "rejected"),
        (Cause::Check, |it| it.done.too_slow = true, "served"),
        (
            Cause::Check,
            |it| it.done.observed = Some(Observed::Absent),
            "served",
        ),
        (Cause::Status, |it| it.done.is_deterministic = true, "served"),
        (Cause::Stopped, |_| {}, "cut off"),
        (Cause::Stopped, |it| it.done.timing.sent = None, "nothing"),
        (Cause::Undecided, |_| {}, "nothing"),
        (Cause::Timeout, |it| it.done.elsewhere = true, "nothing"),
        (Cause::Status, |it| it.done.session_expired = true, "nothing"),
    ];
    for (cause, change, expected) in rows {
        let mut record = request(100, 102, Some(cause));
        change(&mut record);
        let actual = fate(&timeline_of(std::slice::from_ref(&record)));
        assert_eq!(actual, expected, "{record:?}");
    }
}

#[test]
fn an_unconfirmed_request_is_no_success_in_a_step_whose_writes_a_checker_uses() {
    let write: Change = |it| {
        it.op.register = Some(RegisterOp::Write {
            key: "k".into(),
            value: "v".into(),
        });
    };
    let rows: [(Change, u16, bool, &str); 8] = [
        (write, 429, false, "declined"),
        (write, 307, false, "rejected"),
        (write, 409, true, "served"),
        (|it| it.done.needs_read_back = true, 429, false, "declined"),
        (|it| it.op.input = Some(Box::default()), 429, false, "declined"),
        (|_| {}, 429, false, "served"),
        (
            |it| (it.done.needs_read_back, it.op.step) = (true, Some(1)),
            429,
            false,
            "served",
        ),
        (
            |it| (it.done.needs_read_back, it.done.unconfirmed) = (true, true),
            429,
            false,
            "served",
        ),
    ];
    for (row, (change, status, has_output, expected)) in rows.into_iter().enumerate() {
        let [mut earlier, mut later] = [quick(0, false), quick(100, false)];
        change(&mut earlier);
        later.done.status = Some(status.into());
        later.done.unconfirmed = true;
        later.done.output = has_output.then(Box::default);
        assert_eq!(fate(&timeline_of(&[earlier, later])), expected, "row {row}");
    }
}

#[test]
fn a_stream_is_served_at_its_first_event_and_fails_when_it_is_reset() {
    for (cause, expected) in [
        (None, vec![(100, 130, 1, 0)]),
        (Some(Cause::Reset), vec![(100, 130, 1, 0), (900, 900, 0, 1)]),
        (Some(Cause::Timeout), vec![(100, 900, 0, 1)]),
    ] {
        let mut stream = request(100, 900, cause);
        stream.done.samples = vec![
            ("stream.events".into(), 3_u64.into()),
            ("stream.first_event".into(), (30 * MILLISECOND).into()),
        ];
        let timeline = timeline_of(&[stream]);
        let counts = |slot: &Slot| (in_ms(slot.first_sent), in_ms(slot.end), slot.served, slot.failed);
        assert_eq!(Vec::from_iter(slots(&timeline).iter().map(counts)), expected);
    }
}

#[test]
fn an_unanswered_request_of_a_plug_in_fails_unless_it_was_accepted() {
    for (end, accepted, expected) in [
        (End::Answered, true, "served"),
        (End::TooSlow, false, "served"),
        (End::Failed, true, "failed"),
        (End::Unanswered, false, "failed"),
        (End::Unanswered, true, "nothing"),
        (End::Refused, false, "rejected"),
        (End::Stopped, false, "nothing"),
    ] {
        let mut row = Row::new(ms(70), request(100, 150, None).done.timing, end);
        row.accepted = accepted;
        let mut timeline = timeline(10);
        timeline.add_row(row);
        assert_eq!(fate(&timeline), expected, "{row:?}");
        assert!(slots(&timeline).iter().all(|slot| slot.end == ms(150)));
    }
}

#[test]
fn a_slot_has_the_requests_of_ten_milliseconds_in_whatever_order_they_come() {
    let timeline = timeline_of(&[
        quick(110, false),
        request(109, 112, None),
        request(100, 140, None),
        quick(103, true),
        request(105, 120, Some(Cause::Stopped)),
        quick(99, false),
    ]);
    let [before, slot, after] = slots(&timeline) else {
        panic!("{timeline:?}");
    };
    assert_eq!((before.first_sent, after.first_sent), (ms(99), ms(110)));
    assert_eq!((slot.served, slot.failed, slot.cut_off), (2, 1, 1));
    let times = [
        slot.first_sent,
        slot.last_failed,
        slot.last_sent(),
        slot.first_arrival,
        slot.end,
    ];
    assert_eq!(times.map(in_ms), [100, 105, 109, 112, 140]);
    assert_eq!(slot.shortest_latency, Duration::from_millis(3));
}

#[test]
fn excused_denials_are_counted_by_slot() {
    let trial = Trial::new(10_000, &[]).send(101..112, 5, |sent| {
        let mut denial = quick(sent, true);
        denial.done.session_expired = true;
        denial
    });
    let actual = trial.timeline.excused_denials[&0].clone();
    assert_eq!(actual, [(ms(100), 2), (ms(110), 1)].into());
}

#[test]
fn a_request_that_was_cut_off_counts_among_the_failed() {
    let trial = Trial::new(10_000, &[])
        .traffic(0..1_000, 100, &[(200, 500)])
        .send(1_000..1_200, 100, |sent| {
            request(sent, 2_000, Some(Cause::Stopped))
        });
    let group = trial.groups()[0];
    assert_eq!(group.failed_and_served(..), (5, 7));
    assert_eq!(group.failed_and_served(ms(300)..ms(600)), (2, 1));
    assert_eq!(group.last_sent(), ms(1_100));
}

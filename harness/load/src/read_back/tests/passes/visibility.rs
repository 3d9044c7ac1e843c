//! The sample that measures how long writes take to become visible.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tally_clients::Exchange;
use tally_history::{SampledWrite, VISIBILITY};
use tally_trial::TrialError;

use super::{Call, Case, MILLISECOND, READ, Reply, Service, kill, not_found, sound, tables, within};
use crate::read_back::Visibility;
use crate::{Pace, Reader, Transport, WriteRequest};

/// Copies the time of a service to where a context can read it.
struct Clocked<'a>(&'a dyn Transport, &'a AtomicU64);

impl Transport for Clocked<'_> {
    fn now(&self) -> u64 {
        self.0.now()
    }

    fn sleep(&self, duration: Duration, stop: &dyn Fn() -> bool) {
        self.0.sleep(duration, stop);
        self.1.store(self.now(), Ordering::Relaxed);
    }

    fn send(
        &self,
        count: usize,
        write: &WriteRequest<'_>,
        pace: Pace,
        on_response: &mut dyn FnMut(&Exchange),
        stop: &dyn Fn() -> bool,
    ) -> Result<(), TrialError> {
        assert_eq!(pace.readers, 1);
        self.0.send(count, write, pace, on_response, stop)
    }
}

/// Samples for so many milliseconds.
fn sample(case: &Case, service: &Service<'_>, state: &mut Visibility, duration: u64) {
    let (now, end) = (AtomicU64::new(0), service.now() + duration * MILLISECOND);
    let reader = Reader {
        cx: &tally_core::Silent(|| 0, || now.load(Ordering::Relaxed) >= end),
        transport: &Clocked(service, &now),
        ..case.trial.reader(service)
    };
    reader.sample_visibility(state).unwrap();
}

/// Samples from the millisecond `start` of the trial for `duration`, and finishes. Returns the reads and the sample.
fn measure(
    case: &Case,
    (start, duration): (u64, u64),
    changes: impl FnMut(&Call, Reply) -> Reply,
) -> (Vec<Call>, Vec<SampledWrite>) {
    let calls = case.phase(start * MILLISECOND, changes, |service| {
        let mut state = Visibility::default();
        sample(case, service, &mut state, duration);
        case.trial.reader(service).finish_visibility(&mut state).unwrap();
    });
    (calls, case.trial.files().lines(VISIBILITY).unwrap().0)
}

/// In milliseconds.
fn bounds(sample: &SampledWrite) -> (u128, Option<u128>) {
    (
        sample.missed_after.as_millis(),
        sample.found_after.map(|after| after.as_millis()),
    )
}

#[test]
fn a_write_is_read_whenever_its_age_has_grown_by_a_quarter_and_by_ten_milliseconds() {
    let case = Case::new(&within("1s"), 1);
    let (reads, sample) = measure(
        &case,
        (1, 50),
        |call, reply| if call.at < 100 { not_found() } else { reply },
    );
    assert_eq!(
        Vec::from_iter(reads.iter().map(|call| call.at)),
        [2, 13, 24, 35, 46, 59, 74, 93, 118]
    );
    assert_eq!(Vec::from_iter(sample.iter().map(bounds)), [(93, Some(119))]);
    assert_eq!((sample[0].acked.0, sample[0].stands_for), (MILLISECOND, 1));
}

#[test]
fn the_next_write_is_first_read_at_half_the_delay_of_the_last() {
    let case = Case::new(&within("1s"), 1);
    let late = |call: &Call, reply| if call.at < 100 { not_found() } else { reply };
    let calls = case.phase(MILLISECOND, late, |service| {
        let mut state = Visibility::default();
        sample(&case, service, &mut state, 200);
        case.trial.send(service, 0, 1);
        sample(&case, service, &mut state, 100);
    });
    let [.., write, read] = &calls[..] else {
        panic!("{calls:?}")
    };
    // The first write was last missed at 93 ms, and the sampler looks every 2 ms.
    assert_eq!(read.at - (write.at + 1), 48);
}

#[test]
fn a_write_is_visible_once_every_check_has_found_it() {
    let second = format!("[[check]]\nname = 'second'\nwhen = 'after'\n{READ}\n");
    let (reads, sample) = measure(&Case::new(&(within("1s") + &second), 1), (1, 50), sound);
    assert_eq!(
        (reads.len(), Vec::from_iter(sample.iter().map(bounds))),
        (2, vec![(0, Some(4))])
    );
}

#[test]
fn a_missing_write_is_read_until_within_has_passed_since_the_last_fault() {
    let strange = Reply::new(200, r#"{"error": "busy"}"#);
    for (reply, fault_end, last_read, missed_after) in [
        (not_found(), 0, 46, 46),
        (not_found(), 8, 59, 59),
        (strange, 0, 46, 0),
        (Reply::new(503, ""), 0, 46, 0),
    ] {
        let mut case = Case::new(&within("46ms"), 1);
        case.trial.faults = vec![kill("crash", 0, fault_end)];
        let (reads, sample) = measure(&case, (1, 10), |_, _| reply.clone());
        assert_eq!(reads.last().unwrap().at, last_read);
        assert_eq!(Vec::from_iter(sample.iter().map(bounds)), [(missed_after, None)]);
    }
}

#[test]
fn samples_are_four_reads_apart_on_average_and_stand_for_the_writes_between_them() {
    // At ten requests a second, the budget is a read every 100 ms.
    let (reads, mut sample) = measure(&Case::new(&within("1s"), 200), (20_000, 530), sound);
    assert_eq!(reads.iter().filter(|call| call.at < 530).count(), 11 + 5);
    sample.sort_by_key(|write| write.acked);
    assert!((38..=52).contains(&sample.len()), "{}", sample.len());
    for [earlier, later] in sample.array_windows() {
        assert_eq!(
            later.acked.0 - earlier.acked.0,
            later.stands_for * 100 * MILLISECOND
        );
        assert!((2..=6).contains(&later.stands_for));
    }
}

#[test]
fn writes_that_a_later_one_may_replace_are_not_measured() {
    let shared = tables(
        "request = 'PUT /one'",
        "request = 'GET /one'\nthat = 'status == 200'",
    );
    let (reads, sample) = measure(&Case::unrehearsed(&shared, 1), (1, 50), sound);
    assert_eq!((reads.len(), sample.len()), (0, 0));

    let steps = "steps = [{ effect = 'write', request = 'PUT /items/{{ id }}', body.key = '{{ id }}' }, \
                 { effect = 'delete', request = 'DELETE /items/{{ id }}' }]";
    let (reads, sample) = measure(&Case::new(&tables(steps, READ), 1), (2, 50), sound);
    assert_eq!((reads.len(), sample.len()), (1, 0));
}

//! Measures how long writes take to become visible, by reading a sample of them while the load runs.
//!
//! The reads have a budget, and so must not multiply the load. Writes are picked on a schedule that no result changes, or slow
//! periods would get fewer samples. When the budget is short, the reads of a write are further apart, and its bounds wider.
//!
//! Times are nanoseconds since the start of the trial, and the ages of writes count from their acknowledgement.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tally_base::nanos;
use tally_history::{Found, SampledWrite, TrialTime, VISIBILITY};
use tally_trial::TrialError;

use super::evidence::Evidence;
use super::pending::Pending;
use super::{Reader, familiar};
use crate::scenario::read_back as scenario;
use crate::transport::Pace;

/// The reads are a quarter of the requests, but up to 10 a second for a slower load, and at most 50.
const REQUESTS_PER_READ: u64 = 4;
const SLOW_READ_GAP: u64 = 100_000_000;
const MIN_READ_GAP: u64 = 20_000_000;
/// This much of the budget may be saved up, so that the first reads of a write can follow each other closely.
const BURST_READS: u64 = 10;
/// A write is picked for so many reads of the budget.
const READS_PER_SAMPLE: u64 = 4;
/// A write is first read at half the shortest of so many recent delays, since an earlier read would hardly find it.
const RECENT_DELAYS: usize = 5;
/// A write is read again when its age has grown by this fraction, and by [`MIN_STEP`].
const STEPS_PER_AGE: u64 = 4;
const MIN_STEP: u64 = 10_000_000;
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// A sampled write that has not been found.
#[derive(Debug)]
struct Open {
    /// Its index among the acknowledged writes.
    write: u32,
    /// The index of the first read-back check that has not found it.
    check: usize,
    /// Its age when it was last read for that check.
    read_after: Option<u64>,
    sample: SampledWrite,
}

impl Open {
    /// By what factor its age exceeds the one at which it is to be read. The first read is due at `first_age`.
    fn urgency(&self, now: u64, first_age: u64) -> f64 {
        let due = (self.read_after).map_or(first_age, |age| age + (age / STEPS_PER_AGE).max(MIN_STEP));
        now.saturating_sub(self.sample.acked.0) as f64 / due.max(1) as f64
    }
}

/// How far the sample of one load has got.
#[derive(Debug, Default)]
struct OfLoad {
    /// The number of its writes since the last sample.
    unsampled: u64,
    /// From when the next may be picked.
    next_pick: u64,
    /// The lower bounds of its latest delays.
    delays: VecDeque<u64>,
}

/// The sample of one trial.
#[derive(Debug, Default)]
pub(crate) struct Visibility {
    /// How many of the acknowledged writes were considered.
    considered: u32,
    loads: BTreeMap<u16, OfLoad>,
    open: Vec<Open>,
    /// When the reads so far will have been paid for.
    budget_used_until: u64,
}

/// The mean time between two reads, after `requests` in `elapsed` nanoseconds.
fn read_gap(requests: u64, elapsed: u64) -> u64 {
    let request_gap = elapsed / requests.max(1);
    (request_gap * REQUESTS_PER_READ)
        .min(SLOW_READ_GAP.max(request_gap))
        .max(MIN_READ_GAP)
}

impl Reader<'_> {
    /// Picks and reads writes until the reader is cancelled.
    pub(crate) fn sample_visibility(&self, state: &mut Visibility) -> Result<(), TrialError> {
        while !self.cx.is_cancelled() {
            let now = self.transport.now();
            let gap = read_gap(self.recorder.counts().sent, now);
            self.pick(state, gap);
            let has_budget = state.budget_used_until <= now + BURST_READS * gap;
            if has_budget && self.read_most_urgent(state)? {
                state.budget_used_until = state.budget_used_until.max(now) + gap;
            } else {
                self.transport.sleep(POLL_INTERVAL, &|| false);
            }
        }
        Ok(())
    }

    /// After the load: reads the writes that are still missing, for as long as their checks allow.
    pub(crate) fn finish_visibility(&self, state: &mut Visibility) -> Result<(), TrialError> {
        while !state.open.is_empty() {
            let now = self.transport.now();
            let is_over = |open: &mut Open| {
                let within = self.loads.load(open.sample.load).read_backs[open.check].within;
                let acked = open.sample.acked.0;
                let deadline = acked.max(self.last_fault_end().unwrap_or(0)) + nanos(within);
                let was_read_in_time = open.read_after.is_some_and(|age| acked + age >= deadline);
                was_read_in_time
                    || (now > deadline && !self.can_be_read(open.write))
                    || self.cx.is_cancelled()
            };
            for Open { mut sample, .. } in state.open.extract_if(.., is_over).collect::<Vec<_>>() {
                // A session that has expired hides a write too.
                if self.loads.load(sample.load).has_login() {
                    sample.missed_after = Duration::ZERO;
                }
                self.record_sample(sample);
            }
            if !self.read_most_urgent(state)? {
                self.transport.sleep(POLL_INTERVAL, &|| false);
            }
        }
        Ok(())
    }

    /// Considers the writes that were acknowledged since the last call.
    fn pick(&self, state: &mut Visibility, read_gap: u64) {
        let acked_count = self.recorder.acked_count();
        for index in std::mem::replace(&mut state.considered, acked_count)..acked_count {
            let write = self.recorder.acked(index);
            let (load, acked) = (write.position.load, write.acked_at);
            // A write that a later one may replace is missing for good, and that is no delay.
            let bound = self.loads.load(load);
            if bound.scenario.is_none() && bound.read_backs.iter().any(|check| check.writes_may_share_item) {
                continue;
            }
            let interval = READS_PER_SAMPLE * read_gap * state.loads.len().max(1) as u64;
            let of_load = state.loads.entry(load).or_default();
            of_load.unsampled += 1;
            if acked >= of_load.next_pick {
                // A fixed interval could fall into step with the service, and never pick one of its slow writes.
                let mut random = StdRng::seed_from_u64(index.into());
                of_load.next_pick = acked + interval / 2 + random.random_range(0..interval);
                let sample = SampledWrite {
                    load,
                    acked: TrialTime(acked),
                    stands_for: std::mem::take(&mut of_load.unsampled),
                    ..SampledWrite::default()
                };
                state.open.push(Open {
                    write: index,
                    check: 0,
                    read_after: None,
                    sample,
                });
            }
        }
    }

    /// Returns whether a write was due to be read.
    fn read_most_urgent(&self, state: &mut Visibility) -> Result<bool, TrialError> {
        let now = self.transport.now();
        let first_age = |open: &Open| {
            let recent = state.loads.get(&open.sample.load).map(|load| &load.delays);
            recent
                .and_then(|delays| delays.iter().min())
                .map_or(0, |delay| delay / 2)
        };
        let due = (state.open.iter().enumerate())
            .map(|(index, open)| (index, open.urgency(now, first_age(open))))
            .filter(|(index, urgency)| *urgency >= 1.0 && self.can_be_read(state.open[*index].write));
        let Some((index, _)) = due.max_by(|one, other| one.1.total_cmp(&other.1)) else {
            return Ok(false);
        };

        let open = &mut state.open[index];
        let checks = &self.loads.load(open.sample.load).read_backs;
        let check = &checks[open.check];
        let pending = Pending {
            write: open.write,
            ..Pending::default()
        };
        let (loads, recorder) = (self.loads, self.recorder);
        let write_request = |_, bytes: &mut Vec<u8>| {
            pending.with_values(loads, recorder, check, |values| {
                check.request.write(values, bytes);
            });
        };
        let acked = open.sample.acked;
        open.read_after = Some(TrialTime(now).nanos_since(acked));
        let mut is_replaced = false;
        let mut on_response = |exchange: &tally_clients::Exchange| {
            let subject = self.subject(check, pending.write);
            let evidence = Evidence::new(&subject, exchange, None);
            let found =
                scenario::with_credentials_masked(loads, subject.write.position, || evidence.judge().found);
            is_replaced = found == Found::Kept && evidence.is_overwritten();
            if found == Found::Kept {
                (open.check, open.read_after) = (open.check + 1, None);
                open.sample.found_after =
                    (open.check == checks.len()).then(|| TrialTime(exchange.sent.last_byte_ns).since(acked));
            } else if found.is_miss() && familiar::strange_field(check, exchange).is_none() {
                open.sample.missed_after = TrialTime(exchange.sent.sent_ns.unwrap_or(0)).since(acked);
            }
        };
        let pace = Pace {
            readers: 1,
            ..Pace::ALONE
        };
        self.transport
            .send(1, &write_request, pace, &mut on_response, &|| {
                self.cx.is_cancelled()
            })?;

        // If a later step has replaced or deleted the write, the read says nothing about it.
        if is_replaced {
            state.open.swap_remove(index);
        } else if state.open[index].sample.found_after.is_some() {
            let sample = state.open.swap_remove(index).sample;
            let delays = &mut state.loads.entry(sample.load).or_default().delays;
            delays.push_front(nanos(sample.missed_after));
            delays.truncate(RECENT_DELAYS);
            self.record_sample(sample);
        }
        Ok(true)
    }

    fn record_sample(&self, sample: SampledWrite) {
        self.recorder
            .writer
            .write(|writer| writer.lines(VISIBILITY)?.line(&sample));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reads_never_outnumber_the_requests() {
        let reads_per_second = |rate: u64| 1_000_000_000 / read_gap(rate * 10, 10_000_000_000);
        assert_eq!(
            [2, 10, 20, 100, 200, 5_000].map(reads_per_second),
            [2, 10, 10, 25, 50, 50]
        );
    }
}

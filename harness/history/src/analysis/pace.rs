//! The times by which counts are divided to give rates.
//!
//! A load with a fixed number of iterations may be done before its time is up, and before the other loads. If it has a rate,
//! it also stops sending before its last response arrives.

use std::time::Duration;

use super::Analysis;
use crate::op::RequestRecord;
use crate::row::Row;
use crate::time::TrialTime;
use crate::window::{Window, merged};

/// How far the requests of one load reach.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Extent {
    requests: u64,
    last_due: TrialTime,
    last_arrival: TrialTime,
    /// When its last iteration ended.
    iterations_end: TrialTime,
}

impl Extent {
    pub(super) fn add(&mut self, record: &RequestRecord, row: &Row) {
        self.requests += 1;
        self.last_due = self.last_due.max(row.due());
        self.last_arrival = self.last_arrival.max(row.arrival().unwrap_or(TrialTime::START));
        if let Some(iteration) = &record.done.iteration {
            self.iterations_end = self.iterations_end.max(iteration.began + iteration.took);
        }
    }
}

/// When the request after the last of `requests` would have been due.
pub(super) fn next_due(last_due: TrialTime, requests: u64) -> TrialTime {
    let mean_spacing = last_due.nanos_since(TrialTime::START) / requests.saturating_sub(1).max(1);
    last_due + Duration::from_nanos(mean_spacing.max(1))
}

/// The parts of a window.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lengths {
    /// In which the load ran.
    pub(super) running: Duration,
    /// In which it sent requests.
    pub(super) sending: Duration,
}

impl Analysis {
    /// The parts of `spans` that count for the load with this index, or for all loads.
    pub(super) fn lengths(&self, load: Option<usize>, spans: &[Window]) -> Lengths {
        let end = self.load_window().to;
        let (running_end, sending_end) = match load {
            Some(load) => self.early_ends(load).unwrap_or((end, end)),
            None => {
                let sending_end = |load| self.early_ends(load).map_or(end, |(_, sending_end)| sending_end);
                (end, (0..self.extents.len()).map(sending_end).max().unwrap_or(end))
            }
        };
        let spans = merged(spans.iter().copied());
        let length_until = |to: TrialTime| {
            let until = Window {
                from: TrialTime::START,
                to: to.min(end),
            };
            spans.iter().map(|span| span.intersect(until).length()).sum()
        };
        Lengths {
            running: length_until(running_end),
            sending: length_until(sending_end),
        }
    }

    /// When a load of a fixed number of iterations was done, and when it stopped sending.
    pub(super) fn early_ends(&self, load: usize) -> Option<(TrialTime, TrialTime)> {
        let (contract, extent) = (self.classes.contract.loads.get(load)?, self.extents.get(load)?);
        if contract.iterations.is_none() || extent.iterations_end == TrialTime::START {
            return None;
        }
        let next_due = next_due(extent.last_due, extent.requests);
        let end = next_due
            .max(extent.last_arrival.next())
            .max(extent.iterations_end);
        // The users of a closed load may all send at once, and then wait: their pace is that of the responses.
        let has_own_pace = contract.users.is_none() && contract.iterations > Some(1);
        Some((end, if has_own_pace { next_due } else { end }))
    }
}

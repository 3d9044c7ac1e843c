//! The compact form in which an analysis keeps a request: its due time, three durations, and how it ended.

use std::time::Duration;

use crate::op::{Cause, Outcome, RequestRecord, Timing};
use crate::time::TrialTime;
use crate::window::Window;

/// How a request ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// It was never sent.
    Dropped,
    /// It certainly had no effect.
    Refused,
    /// It succeeded.
    Answered,
    /// The response reports a failure of the service, or failed a check.
    Failed,
    /// There was no response.
    Unanswered,
    /// Tally could not decode or evaluate the response.
    Undecided,
    /// It was in flight when Tally stopped the load.
    Stopped,
    /// The response failed a check only because of its duration. It is no success, but it has a latency.
    TooSlow,
}

/// Stands for a time that was not observed; an `Option` would make rows half as large again.
const UNKNOWN: u64 = u64::MAX;

/// One request. Its durations are numbers of nanoseconds, as histograms take them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Row {
    /// The time that decides its windows: when it was due, unless it was [moved](Row::move_to).
    pub(crate) window_time: TrialTime,
    /// How much later that time is than the real due time.
    moved_by: u64,
    lag: u64,
    first_byte: u64,
    /// Until the response, or until the client gave up. In a [sample](Self::sample), the bits of its value.
    duration: u64,
    has_response: bool,
    /// See [`Completion::is_deterministic`](crate::Completion::is_deterministic).
    is_deterministic: bool,
    pub(crate) end: End,
    /// The service has taken responsibility for it.
    pub accepted: bool,
    /// It needed more than one attempt.
    pub retried: bool,
    /// Free for the plug-in that made the row; 0 in the harness's own.
    pub tag: u8,
    /// The index of its class (the requests with the same endpoint, node, status and cause); 0 until it is analysed.
    pub(crate) class: u32,
    /// Bytes sent and received.
    pub(crate) bytes: [u32; 2],
}

impl Row {
    /// A request that was due at `intended`, and neither accepted nor retried.
    pub fn new(intended: TrialTime, timing: Timing, end: End) -> Self {
        let since = |later: Option<TrialTime>, earlier: Option<TrialTime>| {
            let both = later.zip(earlier);
            both.map_or(UNKNOWN, |(later, earlier)| later.nanos_since(earlier))
        };
        Self {
            window_time: intended,
            moved_by: 0,
            lag: since(timing.sent, Some(intended)),
            first_byte: since(timing.first_byte, timing.sent),
            duration: since(timing.done.or(timing.gave_up), Some(intended)),
            has_response: timing.done.is_some(),
            is_deterministic: false,
            end,
            accepted: false,
            retried: false,
            tag: 0,
            class: 0,
            bytes: [0; 2],
        }
    }

    pub(crate) fn from_request(RequestRecord { op, done }: &RequestRecord, class: u32) -> Self {
        let end = if done.timing.sent.is_none() {
            End::Dropped
        } else if done.cause == Some(Cause::Undecided) {
            End::Undecided
        } else if done.cause == Some(Cause::Stopped) {
            End::Stopped
        } else if done.too_slow {
            End::TooSlow
        } else {
            match done.outcome {
                Outcome::Ok => End::Answered,
                Outcome::Fail => End::Refused,
                Outcome::Unknown if done.status.is_none() => End::Unanswered,
                Outcome::Unknown => End::Failed,
            }
        };
        Self {
            accepted: done.outcome == Outcome::Ok,
            // Sending again after a race with the close of an idle connection is no retry.
            retried: done.attempts > done.resent.saturating_add(1),
            is_deterministic: done.is_deterministic,
            class,
            bytes: [done.bytes_sent, done.bytes_received],
            ..Self::new(op.intended, done.timing, end)
        }
    }

    /// Not a request, but a `value` of the series `tag` that belongs to the time `at`.
    pub(crate) fn sample(at: TrialTime, class: u32, tag: u8, end: End, value: f64) -> Self {
        Self {
            duration: value.to_bits(),
            class,
            tag,
            ..Self::new(at, Timing::default(), end)
        }
    }

    /// The value of a [sample](Self::sample).
    pub(crate) const fn value(&self) -> f64 {
        f64::from_bits(self.duration)
    }

    /// The row as it is stored in a temporary file: seven little-endian words. The fifth holds the flags and the class.
    pub(crate) fn encode(&self) -> [[u8; 8]; 7] {
        let flags = u32::from_le_bytes([
            self.end as u8,
            self.accepted.into(),
            u8::from(self.retried) | u8::from(self.has_response) << 1 | u8::from(self.is_deterministic) << 2,
            self.tag,
        ]);
        let pack = |[low, high]: [u32; 2]| u64::from(low) | u64::from(high) << 32;
        [
            self.window_time.0,
            self.lag,
            self.first_byte,
            self.duration,
            pack([flags, self.class]),
            pack(self.bytes),
            self.moved_by,
        ]
        .map(u64::to_le_bytes)
    }

    pub(crate) fn decode(words: &[[u8; 8]; 7]) -> Self {
        use End::{Answered, Dropped, Failed, Refused, Stopped, TooSlow, Unanswered, Undecided};
        let [
            intended,
            lag,
            first_byte,
            duration,
            flags_and_class,
            bytes,
            moved_by,
        ] = words.map(u64::from_le_bytes);
        let [end, accepted, flag_bits, tag, ..] = flags_and_class.to_le_bytes();
        Self {
            window_time: TrialTime(intended),
            moved_by,
            lag,
            first_byte,
            duration,
            // In the order of their declaration, because `encode` stores the discriminant.
            end: [
                Dropped, Refused, Answered, Failed, Unanswered, Undecided, Stopped, TooSlow,
            ][usize::from(end)],
            accepted: accepted != 0,
            retried: flag_bits & 1 != 0,
            has_response: flag_bits & 2 != 0,
            is_deterministic: flag_bits & 4 != 0,
            tag,
            class: (flags_and_class >> 32) as u32,
            bytes: [bytes as u32, (bytes >> 32) as u32],
        }
    }

    /// Counts the request in the windows of the later time `at`, when a fault caught it. Its durations do not change.
    pub(crate) const fn move_to(mut self, at: TrialTime) -> Self {
        self.moved_by = at.nanos_since(self.due());
        self.window_time = at;
        self
    }

    /// When it was due.
    pub(crate) const fn due(&self) -> TrialTime {
        TrialTime(self.window_time.0 - self.moved_by)
    }

    /// The instant at which one of its durations ends.
    const fn after_due(&self, nanos: u64) -> TrialTime {
        TrialTime(self.due().0.saturating_add(nanos))
    }

    /// When the client stopped waiting, or its due time if that is unknown.
    pub(crate) fn ended_at(&self) -> TrialTime {
        self.after_due(self.waited().unwrap_or(0))
    }

    /// When its successful response arrived.
    pub(crate) fn arrival(&self) -> Option<TrialTime> {
        if self.end != End::Answered {
            return None;
        }
        let duration = self.duration()?;
        Some(self.after_due(duration))
    }

    /// When its response showed that the service was working: a success, or an error that the request alone decides.
    pub(crate) fn served_at(&self) -> Option<TrialTime> {
        if self.is_deterministic {
            Some(self.after_due(self.duration()?))
        } else {
            self.arrival()
        }
    }

    /// From due to sent.
    pub(crate) fn lag(&self) -> Option<u64> {
        known(self.lag)
    }

    /// From sent to the first byte of the response.
    pub(crate) fn first_byte(&self) -> Option<u64> {
        known(self.first_byte)
    }

    /// From due to the end of the response, whatever that says.
    pub(crate) fn duration(&self) -> Option<u64> {
        if self.has_response { self.waited() } else { None }
    }

    /// From due until the client stopped waiting, with or without a response.
    pub(crate) fn waited(&self) -> Option<u64> {
        known(self.duration)
    }

    /// From due to the end of a response that is a success, or would be one if it were faster.
    pub(crate) fn latency(&self) -> Option<u64> {
        if matches!(self.end, End::Answered | End::TooSlow) {
            self.duration()
        } else {
            None
        }
    }
}

fn known(nanos: u64) -> Option<u64> {
    (nanos != UNKNOWN).then_some(nanos)
}

/// The rows that were due in `span`; `rows` are sorted by due time.
pub(crate) fn due_in(rows: &[Row], span: Window) -> &[Row] {
    let rest = &rows[rows.partition_point(|row| row.window_time < span.from)..];
    &rest[..rest.partition_point(|row| row.window_time < span.to)]
}

/// Extends a fault's window back to the oldest request that was in flight when the fault struck, by at most a second. A request
/// without a recorded end is assumed to last twice as long as the slowest request that ended just before.
pub(crate) fn with_requests_in_flight(impact: Window, rows: &[Row]) -> Window {
    let before = Window {
        from: impact.from - Duration::from_secs(1),
        to: impact.from,
    };
    let recent = || {
        due_in(rows, before)
            .iter()
            .filter(|row| row.lag().is_some() && row.moved_by == 0)
    };
    let age_at_fault = |row: &Row| impact.from.nanos_since(row.window_time);
    let ended = recent().filter(|row| row.has_response && row.duration < age_at_fault(row));
    let slowest = ended.map(|row| row.duration).max().unwrap_or(0);
    let time_in_flight = |row: &Row| row.waited().unwrap_or(row.lag.saturating_add(2 * slowest));
    let oldest = recent().find(|row| time_in_flight(row) >= age_at_fault(row));
    Window {
        from: oldest.map_or(impact.from, |row| row.window_time),
        ..impact
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A request that a fault aborted or delayed is in the fault's window; one that failed long before is not.
    #[test]
    fn a_fault_has_the_requests_that_were_in_flight() {
        let row = |(intended, duration): (u64, Option<u64>)| {
            let timing = Timing {
                sent: Some(TrialTime(intended)),
                done: duration.map(|duration| TrialTime(intended + duration)),
                ..Timing::default()
            };
            Row::new(TrialTime(intended), timing, End::Answered)
        };
        let window = |from| Window {
            from: TrialTime(from),
            to: TrialTime(200),
        };
        for (request, from) in [
            ((98, None), 98),
            ((70, Some(500)), 70),
            ((70, None), 100),
            ((90, Some(5)), 100),
        ] {
            let impact = with_requests_in_flight(window(100), &[(50, Some(5)), request].map(row));
            assert_eq!(impact, window(from), "{request:?}");
        }
    }
}

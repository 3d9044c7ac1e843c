//! What a run of the generator measured about itself, and what became of every request.

use std::borrow::Cow;
use std::time::Duration;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

use crate::prefetch::Collected;
use crate::sent::{Failure, SendError, Sent};
use crate::validity::{is_valid, nanos_histogram};

/// A request sent later than this many nanoseconds is late.
const LATE_AFTER_NS: u64 = 5_000_000;

/// The outcome of a run. Times in nanoseconds unless the type says otherwise.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// Every request, by `n`; empty unless [`crate::Options::keeps_records`] is set.
    pub requests: Vec<Sent>,
    /// The lag of each first attempt, measured at its first system call. It also holds the time that retries and
    /// redirects waited for the rate limit.
    #[serde(with = "histogram_v2")]
    pub lag: Histogram<u64>,
    /// Requests attempted at least once.
    pub sent: u64,
    /// Sent more than 5 ms after their time.
    pub late: u64,
    /// Never sent, because the run was stopped or the generator could not send it.
    pub dropped: u64,
    /// Certainly not accepted: no attempt reached the server.
    pub refused: u64,
    /// Possibly accepted: written, and no response until the deadline.
    pub unknown: u64,
    /// First attempts that had to open a connection; their service time includes that.
    pub cold: u64,
    /// Requests that waited because every connection was busy, or because whoever checks responses was far behind. Lag follows,
    /// unless they [queue](crate::Options::connection_wait_is_latency).
    pub starved: u64,
    /// Requests, retries and redirects that waited for the rate limit.
    #[serde(default)]
    pub throttled: u64,
    /// For how long Tally used so much CPU that latency may be its own doing; see [`crate::Options::shares_machine`].
    #[serde(default)]
    pub crowded: Duration,
    /// How often a sending thread had to wait for its next requests to be prepared. Lag follows.
    pub stalled: u64,
    /// Requests that a second thread sent because the first was late for them.
    #[serde(default)]
    pub relieved: u64,
    /// Responses that could not be read, and connections that could not be made secure.
    pub malformed: u64,
    /// The reason for the first of those failures.
    pub malformed_reason: Option<Cow<'static, str>>,
    /// Records that did not fit the live channel at once and were forwarded later.
    pub spilled: u64,
    /// Records, and exchanges, that were not forwarded because nobody listens to their channel any more.
    pub unforwarded: u64,
    /// Closed loop: users that went on without a response at the deadline.
    pub unanswered: u64,
    /// Achieved over intended rate of first sends, minus one; zero for fewer than two requests.
    pub rate_error: f64,
    /// Whether a [`crate::Script`] ended the run, so that no requests are left over.
    #[serde(default)]
    pub scripted: bool,
    /// Whether every sending thread ran as `SCHED_FIFO`.
    pub realtime: bool,
    /// Whether a sending thread asked for that in vain.
    #[serde(default)]
    pub realtime_refused: bool,
    /// User and system time of the sending thread and the one that stands by.
    pub cpu_seconds: f64,
    /// Time the sending thread was ready but had no CPU: the part of lag that the machine stole.
    pub run_delay: Duration,
    /// Time the sending thread slept only to stay under the limit on real-time CPU.
    pub naps: Duration,
    /// From the start to the last resolution.
    pub elapsed: Duration,
}

impl Default for Report {
    /// The report of a run that sent nothing.
    fn default() -> Self {
        Self {
            requests: Vec::new(),
            lag: nanos_histogram(),
            sent: 0,
            late: 0,
            dropped: 0,
            refused: 0,
            unknown: 0,
            cold: 0,
            starved: 0,
            throttled: 0,
            stalled: 0,
            relieved: 0,
            malformed: 0,
            spilled: 0,
            unforwarded: 0,
            unanswered: 0,
            malformed_reason: None,
            rate_error: 0.0,
            scripted: false,
            realtime: false,
            realtime_refused: false,
            cpu_seconds: 0.0,
            crowded: Duration::ZERO,
            run_delay: Duration::ZERO,
            naps: Duration::ZERO,
            elapsed: Duration::ZERO,
        }
    }
}

impl Report {
    /// From what the sending thread counted, and the records that it gave back.
    pub(crate) fn of(counters: Counters, collected: Collected) -> Self {
        let mut report = Self {
            spilled: collected.spilled,
            unforwarded: collected.unforwarded,
            requests: collected.requests,
            ..counters.report
        };
        report.requests.sort_by_key(|request| request.n);
        let (intended, achieved) = (counters.intended.len(), counters.achieved.len());
        if intended > 0 && achieved > 0 {
            // Both spans hold the same requests, so the ratio of the rates is the inverse of theirs.
            report.rate_error = intended as f64 / achieved as f64 - 1.0;
        }
        report
    }

    /// Intended time to last byte of every request that has a status and was kept.
    pub fn response_times(&self) -> Histogram<u64> {
        let mut times = nanos_histogram();
        for request in self.requests.iter().filter(|request| request.error.is_none()) {
            times.saturating_record(request.response_ns().max(1));
        }
        times
    }

    /// The 99.9th percentile of lag.
    pub fn lag_p999(&self) -> Duration {
        Duration::from_nanos(self.lag.value_at_quantile(0.999))
    }

    /// Whether Tally was [`crowded`](Self::crowded) for long enough to move the p99 of latency: a hundredth of the run, and more
    /// than a brief pause of the machine.
    pub fn is_crowded(&self) -> bool {
        self.crowded > (self.elapsed / 100).max(Duration::from_millis(200))
    }

    /// Whether the schedule was kept well enough for latencies with this p99 to count: see [`is_valid`].
    /// A run in which the generator dropped a request is never valid.
    pub fn is_valid(&self, latency_p99: Duration) -> bool {
        self.dropped == 0 && is_valid(&self.lag, latency_p99)
    }
}

/// Serialises a histogram in HdrHistogram's V2 format, so that reports from other processes can be added up exactly.
mod histogram_v2 {
    use hdrhistogram::Histogram;
    use hdrhistogram::serialization::{Deserializer as Decoder, Serializer as _, V2Serializer};
    use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

    pub(super) fn serialize<S: Serializer>(
        histogram: &Histogram<u64>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        let mut bytes = Vec::new();
        let coded = V2Serializer::new().serialize(histogram, &mut bytes);
        coded.map_err(|error| ser::Error::custom(format!("{error:?}")))?;
        bytes.serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Histogram<u64>, D::Error> {
        let bytes = Vec::<u8>::deserialize(deserializer)?;
        let decoded = Decoder::new().deserialize(&mut bytes.as_slice());
        decoded.map_err(|error| de::Error::custom(format!("no histogram: {error}")))
    }
}

/// The first and last of some times, if there are any.
#[derive(Clone, Copy, Debug, Default)]
struct Span(Option<(u64, u64)>);

impl Span {
    const fn at(time: u64) -> Self {
        Self(Some((time, time)))
    }

    /// Widens this span to include `other`.
    fn cover(&mut self, other: Self) {
        let Some((other_first, other_last)) = other.0 else {
            return;
        };
        let (first, last) = self.0.unwrap_or((other_first, other_last));
        self.0 = Some((first.min(other_first), last.max(other_last)));
    }

    fn len(self) -> u64 {
        self.0.map_or(0, |(first, last)| last - first)
    }
}

/// The report of one sending thread, while it runs.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) report: Report,
    /// The due times of the requests that were sent.
    intended: Span,
    /// The times at which they were actually sent.
    achieved: Span,
    /// The requests that were last counted as starved and as throttled, so that one wait is not counted repeatedly.
    last_starved: Option<u32>,
    last_throttled: Option<u32>,
}

impl Counters {
    pub(crate) fn record_lag(&mut self, nanos: u64) {
        self.report.lag.saturating_record(nanos.max(1));
        self.report.late += u64::from(nanos > LATE_AFTER_NS);
    }

    /// Counts a malformed response or a failed TLS handshake; the first reason is kept.
    pub(crate) fn count_malformed(&mut self, reason: impl Into<Cow<'static, str>>) {
        self.report.malformed += 1;
        self.report.malformed_reason.get_or_insert(reason.into());
    }

    /// Counts a finished request; `is_queued` says that requests are waiting under a connection limit that the user chose.
    pub(crate) fn count_resolved(&mut self, request: &Sent, is_queued: bool) {
        let report = &mut self.report;
        if let Some(sent) = request.sent_ns {
            report.sent += 1;
            self.intended.cover(Span::at(request.intended_ns));
            self.achieved.cover(Span::at(sent));
        }
        // A request that got no connection counts against the generator, as dropped, unless the user's limit held it
        // back.
        let has_no_connection = request.failure == Some(Failure::NoConnection);
        let has_met_own_limit = request.failure.is_some_and(Failure::is_own_limit);
        match request.error {
            Some(SendError::NeverSent | SendError::Refused) if is_queued && has_no_connection => {
                report.refused += 1;
            }
            Some(SendError::NeverSent) => report.dropped += 1,
            Some(SendError::Refused) if has_no_connection || has_met_own_limit => report.dropped += 1,
            Some(SendError::Refused) => report.refused += 1,
            Some(SendError::Unknown) => report.unknown += 1,
            None => {}
        }
    }

    /// Request `id` had to wait for the rate limit; counted once.
    pub(crate) fn mark_throttled(&mut self, id: u32) {
        self.report.throttled += u64::from(self.last_throttled.replace(id) != Some(id));
    }

    /// Request `id` had to wait because every connection was busy; counted once.
    pub(crate) fn mark_starved(&mut self, id: u32) {
        self.report.starved += u64::from(self.last_starved.replace(id) != Some(id));
    }
}

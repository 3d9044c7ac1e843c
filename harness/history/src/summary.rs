//! The summary of a trial: counts, latencies, seconds and windows. Equal histories give equal bytes.

mod breakdown;

pub use breakdown::{Breakdown, CheckCounts, CustomSummary, Group, UserSummary};

use std::collections::BTreeMap;
use std::time::Duration;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};
use tally_base::nanos;

use crate::cluster::ClusterSummary;
use crate::coverage::Coverage;
use crate::extra::Extra;
use crate::failures::FailureCount;
use crate::row::{End, Row};
use crate::usage::ProgramUsage;
use crate::validity::has_enough_samples;
use crate::window::Window;

/// A request sent more than this long after it was due counts as late.
const LATE_THRESHOLD: Duration = Duration::from_millis(5);
/// The longest duration that a histogram can record, in nanoseconds: an hour.
const HISTOGRAM_MAX: u64 = 3_600_000_000_000;

/// An empty histogram of nanoseconds, exact to three digits.
pub fn histogram() -> Histogram<u64> {
    let mut histogram = Histogram::new_with_bounds(1, HISTOGRAM_MAX, 3)
        .unwrap_or_else(|_| unreachable!("1 < an hour, and 3 digits are valid"));
    // Turns off automatic resizing.
    histogram.auto(false);
    histogram
}

/// An empty histogram of the same precision that starts small, for when there are many.
pub(crate) fn growing_histogram() -> Histogram<u64> {
    Histogram::new(3).unwrap_or_else(|_| unreachable!("3 digits are valid"))
}

/// A histogram of `values`.
pub fn histogram_of(values: impl IntoIterator<Item = u64>) -> Histogram<u64> {
    let mut recorded = histogram();
    values
        .into_iter()
        .for_each(|value| recorded.saturating_record(value));
    recorded
}

/// Percentiles of durations in nanoseconds, exact to three digits. All zero if `count` is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Quantiles {
    /// How many durations.
    pub count: u64,
    /// The shortest.
    pub min: u64,
    pub mean: f64,
    /// Half are at most this.
    pub p50: u64,
    /// Three quarters are at most this.
    pub p75: u64,
    /// 90 % are at most this.
    pub p90: u64,
    /// 95 % are at most this.
    pub p95: u64,
    /// 99 % are at most this.
    pub p99: u64,
    /// 99.9 % are at most this.
    pub p999: u64,
    /// 99.99 % are at most this.
    pub p9999: u64,
    /// The longest.
    pub max: u64,
}

impl Quantiles {
    /// The names of the percentiles for which there are too few values.
    pub fn too_few(&self) -> Vec<String> {
        let shares = [
            ("p50", 0.5),
            ("p75", 0.75),
            ("p90", 0.9),
            ("p95", 0.95),
            ("p99", 0.99),
            ("p999", 0.999),
            ("p9999", 0.9999),
        ];
        let names = shares
            .into_iter()
            .filter(|(_, share)| !has_enough_samples(self.count, *share));
        names.map(|(name, _)| name.to_owned()).collect()
    }

    /// Reads them off a histogram.
    pub fn of(histogram: &Histogram<u64>) -> Self {
        if histogram.is_empty() {
            return Self::default();
        }
        let at = |q| histogram.value_at_quantile(q);
        Self {
            count: histogram.len(),
            min: histogram.min(),
            mean: histogram.mean(),
            p50: at(0.50),
            p75: at(0.75),
            p90: at(0.90),
            p95: at(0.95),
            p99: at(0.99),
            p999: at(0.999),
            p9999: at(0.9999),
            max: histogram.max(),
        }
    }
}

/// Counts of the requests that were due in a window, by how they ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// All requests that were due.
    pub offered: u64,
    /// Handed to the kernel.
    pub sent: u64,
    /// Sent more than 5 ms after they were due: the generator's fault.
    pub late: u64,
    /// Never sent: the generator's fault.
    pub dropped: u64,
    /// Sent and certainly refused.
    pub refused: u64,
    /// Known to be accepted.
    pub accepted: u64,
    /// Succeeded.
    pub answered: u64,
    /// Successful responses that arrived in the window, whenever their requests were due. None in older summaries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub completed: Option<u64>,
    /// Got a response that reports a failure of the service, or that failed a check.
    pub failed: u64,
    /// Sent, not refused, and without an outcome.
    pub timeout: u64,
    /// Of those in `timeout`, the ones that lost their connection instead of running out of time.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub reset: u64,
    /// Of those in `timeout`, the ones that a plug-in's system had accepted. Its checker says whether they are lost.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub outstanding: u64,
    /// Answered although the first attempt was not.
    pub recovered: u64,
    /// Got a response that Tally could not decode or evaluate: neither a success nor the service's failure.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub undecided: u64,
    /// Sent again because the first attempt raced with the close of an idle connection.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub resent: u64,
    /// For a service: got a response, whatever its status.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub responses: u64,
    /// Of those answered: got a redirect that was neither followed nor expected.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub redirected: u64,
    /// Followed one or more redirects.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub followed_redirect: u64,
    /// Of those that did not succeed: met an expired login, after which their user logged in again.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub session_expired: u64,
    /// Of those that did not succeed: failed a check to which `tolerate` applies.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub tolerated: u64,
    /// Of those that did not succeed: operations of a model that the database rolled back after a conflict.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub aborted: u64,
    /// The bytes of all requests, without TLS.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub bytes_sent: u64,
    /// The bytes of all responses, without TLS.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub bytes_received: u64,
    /// The counts of plug-ins.
    #[serde(flatten)]
    pub extra: Extra,
}

impl Counts {
    pub(crate) fn add(&mut self, row: &Row) {
        let answered = row.end == End::Answered;
        self.offered += 1;
        // Only a request that was sent has a lag.
        let lag = row.lag();
        self.sent += u64::from(lag.is_some());
        self.late += u64::from(lag.is_some_and(|lag| lag > nanos(LATE_THRESHOLD)));
        self.dropped += u64::from(lag.is_none());
        self.refused += u64::from(row.end == End::Refused);
        self.accepted += u64::from(row.accepted);
        self.answered += u64::from(answered);
        self.failed += u64::from(matches!(row.end, End::Failed | End::TooSlow));
        self.timeout += u64::from(matches!(row.end, End::Unanswered | End::Stopped));
        self.outstanding += u64::from(row.end == End::Unanswered && row.accepted);
        self.undecided += u64::from(row.end == End::Undecided);
        self.recovered += u64::from(answered && row.retried);
        let [bytes_sent, bytes_received] = row.bytes;
        self.bytes_sent += u64::from(bytes_sent);
        self.bytes_received += u64::from(bytes_received);
    }

    /// Answered requests divided by sent requests; none if nothing was sent.
    pub fn success_rate(&self) -> Option<f64> {
        (self.sent > 0).then(|| self.answered as f64 / self.sent as f64)
    }

    /// Requests that were refused, failed or got no response, divided by sent requests; none if nothing was sent.
    pub fn error_rate(&self) -> Option<f64> {
        (self.sent > 0).then(|| (self.refused + self.failed + self.timeout) as f64 / self.sent as f64)
    }
}

/// One second of a trial; requests count in the second they were due.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Second {
    /// The second's index, from 0.
    pub second: u64,
    /// Requests due in this second.
    pub offered: u64,
    /// Of those, answered.
    pub answered: u64,
    /// Responses that arrived in it, whenever they were due.
    pub completed: u64,
    /// Of those due, refused.
    pub refused: u64,
    /// Of those due, failed or without an outcome.
    pub failed: u64,
    /// Median latency of those answered, in nanoseconds.
    pub p50: u64,
    /// 99th percentile of latency.
    pub p99: u64,
    /// Maximum latency.
    pub max: u64,
}

/// The requests of one window.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct WindowSummary {
    /// `always`, `steady`, `before`, `during`, `after`, `before:NAME`, `during:NAME`, `after:NAME`.
    pub name: String,
    pub spans: Vec<Window>,
    /// Its length, excluding any time after the end of the load.
    #[serde(with = "crate::time::nanoseconds")]
    pub length: Duration,
    /// The part of `length` in which requests were sent, if a fixed number of iterations ended that earlier.
    #[serde(
        default,
        with = "crate::time::nanoseconds::option",
        skip_serializing_if = "Option::is_none"
    )]
    pub sending_length: Option<Duration>,
    /// What became of its requests.
    pub counts: Counts,
    /// For a service: the requests that did not succeed, by cause, the most frequent first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failures: Vec<FailureCount>,
    /// For a service: the number of responses, by status.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub statuses: BTreeMap<String, u64>,
    /// From due to answered, over answered requests and those that failed only a check of their duration.
    pub latency: Quantiles,
    /// Percentiles of `latency` with too few requests: they are just the maximum.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub too_few: Vec<String>,
    /// From sent to answered, over answered requests.
    pub service: Quantiles,
    /// From due to sent, over sent requests: the generator's own lag.
    pub lag: Quantiles,
    /// From sent to the first byte of the response, over sent requests that got one.
    pub first_byte: Quantiles,
    /// The fields of plug-ins.
    #[serde(flatten)]
    pub extra: Extra,
}

impl WindowSummary {
    /// Sent requests per second; none for an empty window.
    pub fn rate(&self) -> Option<f64> {
        let length = nanos(self.sending_length.unwrap_or(self.length)).max(1);
        (!self.length.is_zero()).then(|| self.counts.sent as f64 * 1e9 / length as f64)
    }

    /// Successful responses that arrived per second; none for an empty window.
    pub fn goodput(&self) -> Option<f64> {
        let completed = self.counts.completed.unwrap_or(self.counts.answered);
        (!self.length.is_zero()).then(|| completed as f64 * 1e9 / nanos(self.length) as f64)
    }
}

/// How long it took to notice a fault and to recover, in nanoseconds from its effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultTimes {
    /// The fault.
    pub name: String,
    /// Until the system under test reported it.
    pub time_to_detect: Option<u64>,
    /// Until the service had recovered.
    pub time_to_recover: Option<u64>,
    /// The longest time between two successive successful responses, of whatever request, that overlaps the time of the fault.
    #[serde(default)]
    pub answer_gap: Option<u64>,
    /// The longest that a request which was open during the fault waited: from when it was due until its response, or until
    /// the client gave up. None without such a request, if one of them has no known end, and in older summaries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub longest_wait: Option<u64>,
}

/// One of the service's own metrics over a whole trial.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ScrapedSeries {
    /// Its name, without `metric.`.
    pub name: String,
    /// The highest value in each second; none in a gap. A value stands until the next scrape.
    pub per_second: Vec<Option<f64>>,
    /// How many scrapes failed.
    pub failed: u64,
}

/// The summary of a trial.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Summary {
    /// See `SCHEMA_VERSION`.
    pub schema_version: u32,
    /// Whether the history ends in a partly written frame, so that the end of the trial is missing.
    pub torn: bool,
    /// The windows; the first is `always`.
    pub windows: Vec<WindowSummary>,
    /// The whole trial, warm-up included, second by second.
    pub seconds: Vec<Second>,
    /// For each second, the requests that ended in an error in it. Empty without errors, and in older summaries.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub errors_seen: Vec<u64>,
    pub faults: Vec<FaultTimes>,
    /// For a service under faults: the evidence behind the recovery times of its faults and failovers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub recovery: Vec<Coverage>,
    /// For a service: the results by load, endpoint and node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub breakdown: Option<Breakdown>,
    /// For a cluster: its roles and failovers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterSummary>,
    /// The memory and CPU use of the programs that Tally started.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub programs: Vec<ProgramUsage>,
    /// The service's own metrics.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scraped: Vec<ScrapedSeries>,
    /// The fields of plug-ins.
    #[serde(flatten)]
    pub extra: Extra,
}

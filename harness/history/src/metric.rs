//! All metrics: the name and meaning of each, which systems under test provide it, and how it is computed from a stored trial.
//!
//! Expectations, `tally explain`, the manual, summaries and comparisons take names and numbers from here, so a metric is added in
//! this file alone. Only a new kind of `Source` also needs `metric/number.rs`. Percentiles are not metrics, see [`Function`]. A
//! metric that is computed from stored files is available for old runs too.

mod function;
mod number;

pub use function::Function;
pub(crate) use function::of_histogram;

use serde::{Deserialize, Serialize};

use crate::platform::Waits;
use crate::record::Sample;
use crate::row::{End, Row};
use crate::scaling::Scaling;
use crate::summary::{Counts, FaultTimes, Quantiles, WindowSummary};
use crate::window::Window;

/// What kind of value a metric has, which decides the functions that can be taken of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Many durations, one per request, fault or scale-up.
    Times(DurationOf),
    /// Many sizes in bytes, one per sample.
    Bytes,
    /// Many counts, one per sample.
    Levels,
    /// One duration.
    Time,
    /// One value from 0 to 1.
    Share,
    /// One count.
    Counter,
    /// One number.
    Number,
}

/// What a metric has a duration for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DurationOf {
    /// A request.
    Request,
    /// A fault; without a function, the metric means the slowest one.
    Fault,
    /// A rise in load that called for scaling; without a function, the metric means the slowest one.
    ScaleUp,
}

/// The kind of system under test, which decides the available metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// Tally's own platform, in any world.
    Platform,
    /// A service of the user's own: a URL or a program.
    Service,
    /// A workload of the user's own on Kubernetes.
    Workload,
}

const ALL: &[Subject] = &[Subject::Platform, Subject::Service, Subject::Workload];
const PLATFORM: &[Subject] = &[Subject::Platform];
const SCALED: &[Subject] = &[Subject::Platform, Subject::Workload];

/// When a metric is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Known {
    /// While the trial runs, from completed events.
    DuringTrial,
    /// Only when it has ended.
    AtTheEnd,
}
use Known::{AtTheEnd, DuringTrial};

/// How a metric is computed. Times are in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Source {
    /// A duration of each request, if it has one; its percentiles are in summaries.
    Requests(fn(&Row) -> Option<u64>, fn(&WindowSummary) -> &Quantiles),
    /// A duration of each request, computed from its tasks.
    Tasks(fn(&Waits) -> u64, fn(&WindowSummary) -> &Quantiles),
    /// A duration of each fault; none if its end was not seen.
    Faults(fn(&FaultTimes) -> Option<u64>),
    /// A duration of each scale-up in some windows; none if its end was not seen.
    ScaleUps(fn(&Scaling<'_>, &[Window]) -> Vec<Option<u64>>),
    /// Bytes in each sample; none if they could not be measured.
    Bytes(fn(&Sample) -> Option<u64>),
    /// A count in each sample.
    Levels(fn(&Sample) -> u64),
    /// A duration, read off the samples and decisions of scaling in some windows.
    ScalingTime(fn(&Scaling<'_>, &[Window]) -> Option<f64>),
    /// A count, computed from the samples and scaling decisions in some windows.
    ScalingCount(fn(&Scaling<'_>, &[Window]) -> Option<f64>),
    /// A count of requests.
    Requested(fn(&Counts) -> u64),
    /// A count of something other than requests.
    Counted(fn(&WindowSummary) -> u64),
    /// A share of requests.
    Share(fn(&Counts) -> Option<f64>),
    /// A rate per second.
    Pace(fn(&WindowSummary) -> Option<f64>),
    /// The checker counts it over the whole trial (`tally_checkers::CheckReport`).
    Checked,
}

macro_rules! metrics {
    ($($variant:ident = $name:literal, $subjects:expr, $known:expr, $source:expr, $help:literal;)+) => {
        /// Something that is measured.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum Metric { $(#[doc = $help] #[serde(rename = $name)] $variant),+ }
        impl Metric {
            /// Every metric, in the order of the manual.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];
            /// The name used in files.
            pub const fn name(self) -> &'static str { match self { $(Self::$variant => $name),+ } }
            /// What it measures.
            pub const fn help(self) -> &'static str { match self { $(Self::$variant => $help),+ } }
            /// The kinds of system under test that provide it.
            const fn subjects(self) -> &'static [Subject] { match self { $(Self::$variant => $subjects),+ } }
            const fn known(self) -> Known { match self { $(Self::$variant => $known),+ } }
            pub(crate) fn source(self) -> Source { match self { $(Self::$variant => $source),+ } }
        }
    };
}

metrics! {
    Latency = "latency", ALL, DuringTrial, Source::Requests(Row::answered_after, |window| &window.latency),
        "From the instant a request was due to the last byte of its answer, over requests that were answered. Counted from the due time, so that waiting to be sent counts too.";
    FirstByte = "first_byte", ALL, DuringTrial, Source::Requests(|row| known(row.first_byte), |window| &window.first_byte),
        "From sending a request to the first byte of the response to it.";
    QueueWait = "queue_wait", PLATFORM, DuringTrial, Source::Tasks(|waits| waits.queue_wait, |window| &window.queue_wait),
        "The time tasks lay ready on their layers before a worker took them, summed along the chain of tasks that the answer of a request came from.";
    DagWait = "dag_wait", PLATFORM, DuringTrial, Source::Tasks(|waits| waits.dag_wait, |window| &window.dag_wait),
        "The time from the first ready task of a request to its last certified answer: what its tasks waited for each other, for queues and for workers.";
    CriticalPath = "critical_path", PLATFORM, DuringTrial, Source::Tasks(|waits| waits.critical_path, |window| &window.critical_path),
        "The longest chain of service times (handed to a worker to certified answer) through the tasks of a request: no scheduler could be faster.";
    SendLag = "send_lag", ALL, DuringTrial, Source::Requests(|row| known(row.lag), |window| &window.lag),
        "How much later than due a request was sent: the error of the generator itself.";
    TimeToDetect = "time_to_detect", PLATFORM, DuringTrial, Source::Faults(|fault| fault.time_to_detect),
        "From a fault's effect until the platform reports it. Without a function, the slowest of the faults in the window.";
    TimeToRecover = "time_to_recover", ALL, DuringTrial, Source::Faults(|fault| fault.time_to_recover),
        "From a fault's effect until the end of the last outage that it caused, in the load that took longest; on Tally's own platform, until the victim or its replacement answers again. Without a function, the slowest of the faults in the window.";
    AnswerGap = "answer_gap", ALL, DuringTrial, Source::Faults(|fault| fault.answer_gap),
        "The longest time without any answer while a fault was felt. Without a function, that of the worst fault in the window.";
    ScaleUpDelay = "scale_up_delay", SCALED, AtTheEnd, Source::ScaleUps(|scaling, spans| scaling.until_served(spans)),
        "From the rise of the load until scaling helped: the first answer of a new worker set, or a new pod of a workload that is ready. Without a function, the slowest rise in the window. No data if nothing was added.";
    ScaleDecisionDelay = "scale_decision_delay", SCALED, AtTheEnd, Source::ScaleUps(|scaling, spans| scaling.until_decided(spans)),
        "From the rise of the load until the policy or autoscaler asked for more. Without a function, the slowest rise in the window.";
    BacklogTime = "backlog_time", PLATFORM, AtTheEnd, Source::ScalingTime(|scaling, spans| scaling.backlog(spans)),
        "How long layers had more waiting tasks than the threshold of scaling, until they were empty again; summed over layers.";
    QueueDepth = "queue_depth", PLATFORM, DuringTrial, Source::Levels(Sample::waiting),
        "Tasks that wait for a worker, in all layers together, sampled five times a second in the window.";
    SetSeconds = "set_seconds", PLATFORM, AtTheEnd, Source::ScalingCount(|scaling, spans| scaling.set_seconds(spans)),
        "Worker sets that served or started, times the seconds that they did: what scaling cost.";
    PodSeconds = "pod_seconds", SCALED, AtTheEnd, Source::ScalingCount(|scaling, spans| scaling.pod_seconds(spans)),
        "Pods that were there, times the seconds that they were. On Tally's platform each member of a worker set is a pod, on one machine a process.";
    ScaleFlaps = "scale_flaps", SCALED, AtTheEnd, Source::ScalingCount(|scaling, spans| scaling.flaps(spans)),
        "How often scaling changed its direction: it asked for fewer worker sets or pods after it had asked for more, or the other way round. Summed over all layers.";
    SuccessRate = "success_rate", ALL, DuringTrial, Source::Share(Counts::success_rate),
        "Answered requests over requests sent, 0 to 1.";
    Goodput = "goodput", ALL, DuringTrial, Source::Pace(WindowSummary::goodput),
        "Answered requests per second.";
    Rss = "rss", ALL, DuringTrial, Source::Bytes(Sample::largest),
        "Resident memory of the largest process of the platform, or of the programs that Tally started, looked at five times a second; the looks in the window count. No data where processes cannot be looked at, as in virtual time and on a cluster.";
    Offered = "offered", ALL, DuringTrial, Source::Requested(|counts| counts.offered),
        "Requests that were due.";
    Late = "late", ALL, DuringTrial, Source::Requested(|counts| counts.late),
        "Requests sent more than 5 ms after they were due.";
    Dropped = "dropped", ALL, DuringTrial, Source::Requested(|counts| counts.dropped),
        "Requests the generator could not send at all.";
    Refused = "refused", ALL, DuringTrial, Source::Requested(|counts| counts.refused),
        "Requests that were certainly refused, by a status such as 429.";
    Accepted = "accepted", ALL, DuringTrial, Source::Requested(|counts| counts.accepted),
        "Requests that Tally's own platform accepted with 202, or that a service of your own acknowledged.";
    Answered = "answered", ALL, DuringTrial, Source::Requested(|counts| counts.answered),
        "Requests whose answer passed its checks. On Tally's own platform, those with a value or a named error of the arithmetic.";
    Failed = "failed", ALL, DuringTrial, Source::Requested(|counts| counts.failed),
        "Requests that were answered with a failure of the service itself, such as status 500 or `internal`.";
    Timeout = "timeout", ALL, AtTheEnd, Source::Requested(|counts| counts.timeout),
        "Requests without an answer when the client stopped waiting.";
    Lost = "lost", ALL, AtTheEnd, Source::Checked,
        "Requests that were accepted or acknowledged, and whose outcome is gone or never came. Must be 0.";
    Duplicated = "duplicated", ALL, DuringTrial, Source::Checked,
        "Requests that were answered more than once. Must be 0.";
    Conflicting = "conflicting", ALL, DuringTrial, Source::Checked,
        "Requests with two different outcomes. Must be 0.";
    Wrong = "wrong", ALL, DuringTrial, Source::Checked,
        "Answers that differ from what Tally computes itself, or from what a service of your own had acknowledged. Must be 0.";
    Unexpected = "unexpected", PLATFORM, AtTheEnd, Source::Checked,
        "Answers to requests that were refused or never sent. Must be 0.";
    Recovered = "recovered", ALL, DuringTrial, Source::Requested(|counts| counts.recovered),
        "Requests that were answered after more than one attempt.";
    ViewChanges = "view_changes", PLATFORM, AtTheEnd, Source::Counted(|window| window.view_changes),
        "How often replica sets changed their view because a primary was dead, silent or slow; the first view of an epoch does not count.";
    DeadLettered = "dead_lettered", PLATFORM, DuringTrial, Source::Requested(|counts| counts.dead_lettered),
        "Requests given up because they crashed too many schedulers in a row.";
}

/// Names that users may try but that are not metrics, with what to use instead.
pub const OTHER_METRICS: &[(&str, &str)] = &[
    (
        "error_rate",
        "`success_rate` is the share of requests that were answered: `success_rate >= 99%`",
    ),
    (
        "errors",
        "`failed` counts answers such as status 500, `refused` those such as 404, `timeout` requests without an answer",
    ),
    (
        "response_time",
        "`latency` is the time of a request: `p95(latency) < 300ms`",
    ),
    (
        "duration",
        "`latency` is the time of a request: `p95(latency) < 300ms`",
    ),
    (
        "http_req_duration",
        "`latency` is the time of a request: `p95(latency) < 300ms`",
    ),
    (
        "http_req_failed",
        "`success_rate` is the share of requests that were answered: `success_rate >= 99%`",
    ),
    ("rps", "`goodput` is how many requests are answered a second"),
    (
        "compute",
        "`critical_path` is the time of computing and voting together",
    ),
    (
        "vote",
        "`critical_path` is the time of computing and voting together",
    ),
    (
        "throughput",
        "`goodput` is how many requests are answered a second",
    ),
    (
        "inflight",
        "requests under way are their rate times their latency: bound `avg(latency)`",
    ),
    (
        "pods",
        "`pod_seconds` over the length of the window is their mean number; the report draws it",
    ),
    (
        "retries",
        "`recovered` counts requests that were answered although their acceptance was not seen",
    ),
    (
        "cpu",
        "of the platform's processes only the memory is measured: `rss`",
    ),
    (
        "fds",
        "of the platform's processes only the memory is measured: `rss`",
    ),
    (
        "goodput_lost",
        "`answer_gap` is the longest time without an answer, `success_rate` the share of requests answered",
    ),
    (
        "speedup_vs_serial",
        "`p95(dag_wait / critical_path)` compares a request with its longest chain of tasks",
    ),
];

/// `u64::MAX` stands for a time that was not seen.
fn known(nanos: u64) -> Option<u64> {
    (nanos != u64::MAX).then_some(nanos)
}

impl Row {
    /// From due to answered; none if there was no answer or a failure.
    fn answered_after(&self) -> Option<u64> {
        known(self.latency).filter(|_| self.end == End::Answered)
    }
}

impl Metric {
    /// The reverse of [`Metric::name`].
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|metric| metric.name() == name)
    }

    /// What kind of value it has.
    pub fn form(self) -> Form {
        match self.source() {
            Source::Requests(..) | Source::Tasks(..) => Form::Times(DurationOf::Request),
            Source::Faults(_) => Form::Times(DurationOf::Fault),
            Source::ScaleUps(_) => Form::Times(DurationOf::ScaleUp),
            Source::Bytes(_) => Form::Bytes,
            Source::Levels(_) => Form::Levels,
            Source::ScalingTime(_) => Form::Time,
            Source::Share(_) => Form::Share,
            Source::Pace(_) => Form::Number,
            Source::ScalingCount(_) | Source::Requested(_) | Source::Counted(_) | Source::Checked => {
                Form::Counter
            }
        }
    }

    /// True for the counters of the checker, which are taken over the whole trial, whatever the window.
    pub fn is_safety(self) -> bool {
        matches!(self.source(), Source::Checked)
    }

    /// True for request counts, which are meaningless if no request was due.
    pub fn is_of_requests(self) -> bool {
        matches!(self.source(), Source::Requested(_))
    }

    /// True for durations computed from a request's tasks; two of these can be divided request by request.
    pub fn is_of_tasks(self) -> bool {
        matches!(self.source(), Source::Tasks(..))
    }

    /// True for scaling metrics that need the record of a whole trial.
    pub fn is_of_scaling(self) -> bool {
        matches!(
            self.source(),
            Source::ScaleUps(_) | Source::ScalingTime(_) | Source::ScalingCount(_)
        )
    }

    /// True if it is known only at the end of a trial: requests may still get an answer, sets still serve, and the platform's
    /// observations are collected last.
    pub fn needs_finished_trial(self) -> bool {
        self.known() == AtTheEnd
    }

    /// Whether a trial of `subject` can have data for it.
    pub fn is_available_for(self, subject: Subject) -> bool {
        self.subjects().contains(&subject)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Metric names are unique, and none is also in the list of names that are not metrics.
    #[test]
    fn every_metric_has_a_name_of_its_own() {
        for metric in Metric::ALL {
            assert_eq!(Metric::from_name(metric.name()), Some(*metric));
            assert!(OTHER_METRICS.iter().all(|(other, _)| *other != metric.name()));
            let stored = serde_json::to_string(metric).unwrap();
            assert_eq!(
                stored,
                format!("\"{}\"", metric.name()),
                "expectations are stored by name"
            );
            assert!(
                !metric.subjects().is_empty() && metric.help().ends_with('.'),
                "{metric:?}"
            );
        }
    }
}

//! All metrics: the name and meaning of each, which systems under test provide it, and how it is computed from a stored trial.
//!
//! Expectations, `tally explain`, the manual, summaries and comparisons take names and numbers from here, so a metric is added in
//! this file alone. Percentiles are not metrics, see [`Function`]. A metric is computed from stored files, so old runs have it too.

mod custom;
mod function;
mod gate;
mod number;

pub use custom::Custom;
pub use function::Function;
pub use gate::Gate;
pub(crate) use number::{of_failovers, of_faults, of_shutdowns, of_single_value};

use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::aftermath::Shutdown;
use crate::cluster::Failover;
use crate::record::Sample;
use crate::row::Row;
use crate::scaling::{Reaction, Scaling};
use crate::summary::{Counts, FaultTimes, Quantiles, WindowSummary};
use crate::time::TrialTime;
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
    /// Many numbers, of a custom metric.
    Numbers,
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
    /// The system that a plug-in provides.
    Plugin,
    /// A service of the user's own: a URL or a program.
    Service,
    /// A workload of the user's own on Kubernetes.
    Workload,
}

const ALL_SUBJECTS: &[Subject] = &[Subject::Plugin, Subject::Service, Subject::Workload];
const AUTOSCALED_SUBJECTS: &[Subject] = &[Subject::Plugin, Subject::Workload];

/// When a metric is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Known {
    /// While the trial runs, from completed events.
    DuringTrial,
    /// Only when it has ended.
    AtTheEnd,
}
use Known::{AtTheEnd, DuringTrial};

/// How a metric is computed. Times are in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub enum Source {
    /// A duration of each request that has one, and where summaries store its percentiles.
    Requests(fn(&Row) -> Option<u64>, fn(&WindowSummary) -> &Quantiles),
    /// A duration of each fault; none if its end was not seen.
    Faults(fn(&FaultTimes) -> Option<u64>),
    /// A duration of each fault that hit a leader; none if its end was not seen.
    Failovers(fn(&Failover) -> Option<u64>),
    /// A count of each shutdown of a node, summed over the faults.
    Shutdowns(fn(&Shutdown) -> u64),
    /// The time from each rise in load to an event of the reaction to it.
    Reactions(fn(&Reaction) -> Option<TrialTime>),
    /// A count, computed from the scaling data of some windows.
    Scaling(fn(&Scaling, &[Window]) -> Option<f64>),
    /// Bytes in each sample; none if they could not be measured.
    Bytes(fn(&Sample) -> Option<u64>),
    /// A count of requests.
    Requested(fn(&Counts) -> u64),
    /// A count of something other than requests.
    Counted(fn(&WindowSummary) -> u64),
    /// A share of requests.
    Share(fn(&Counts) -> Option<f64>),
    /// A rate per second.
    Pace(fn(&WindowSummary) -> Option<f64>),
    /// The number or the durations of iterations.
    Iterations(Form),
    /// A duration of each [stream of events](crate::STREAM_SAMPLES) or [group of steps](crate::group_sample), recorded as a sample.
    Sampled,
    /// The delays of the [sampled writes](crate::SampledWrite).
    Visibility,
    /// The samples that steps or scrapes take.
    Custom(Custom),
    /// The checkers count it over the whole trial.
    Checked,
    /// A duration of each request, from [`Measurements::request_times`](crate::Measurements::request_times). Summaries store its
    /// percentiles in a field with the metric's name.
    PluginTimes,
    /// Whatever [`Measurements::number`](crate::Measurements::number) computes.
    Plugin(Form),
}

/// Everything about a metric.
#[derive(Clone, Copy, Debug)]
pub struct MetricDef {
    /// The name used in files.
    pub name: &'static str,
    /// The kinds of system under test that provide it.
    pub subjects: &'static [Subject],
    /// When it is known.
    pub known: Known,
    /// How it is computed.
    pub source: Source,
    /// What it measures.
    pub help: &'static str,
    /// For a plug-in's metric: the name of the one that it follows in lists.
    pub after: &'static str,
    /// Names that users may try for it, each with a hint; see [`other_names`].
    pub other_names: &'static [(&'static str, &'static str)],
}

/// Declares [`Metric`]. Each entry is `Variant = name, subjects, when it is known, source, help;`.
macro_rules! metrics {
    ($($variant:ident = $name:literal, $subjects:expr, $known:expr, $source:expr, $help:literal;)+) => {
        /// Something that is measured. Metrics are compared and stored by name.
        #[derive(Clone, Copy, Debug)]
        pub enum Metric {
            $(#[doc = $help] $variant,)+
            /// A metric that is defined elsewhere: by a plug-in, or as a custom metric by the experiment.
            Plugin(&'static MetricDef),
        }

        impl Metric {
            const BUILT_IN: &'static [Self] = &[$(Self::$variant),+];

            const fn def(self) -> &'static MetricDef {
                match self {
                    $(Self::$variant => &MetricDef {
                        name: $name, subjects: $subjects, known: $known, source: $source, help: $help, after: "", other_names: &[],
                    },)+
                    Self::Plugin(def) => def,
                }
            }
        }
    };
}

metrics! {
    Latency = "latency", ALL_SUBJECTS, DuringTrial, Source::Requests(Row::latency, |window| &window.latency),
        "The time from when a request was due to the last byte of its response, over successful requests and those that failed only a check of their `duration`. It includes any time that the request waited to be sent.";
    FirstByte = "first_byte", ALL_SUBJECTS, DuringTrial, Source::Requests(Row::first_byte, |window| &window.first_byte),
        "The time from sending a request to the first byte of its response.";
    SendLag = "send_lag", ALL_SUBJECTS, DuringTrial, Source::Requests(Row::lag, |window| &window.lag),
        "How long after it was due a request was sent: the load generator's own error.";
    TimeToRecover = "time_to_recover", ALL_SUBJECTS, DuringTrial, Source::Faults(|fault| fault.time_to_recover),
        "The time from a fault taking effect to the end of the last outage that it caused, in the load that took longest. Without a function, the slowest fault in the window. No data if the outage was not seen to end.";
    AnswerGap = "answer_gap", ALL_SUBJECTS, DuringTrial, Source::Faults(|fault| fault.answer_gap),
        "The longest time without a successful response during a fault's impact window. Without a function, the worst fault in the window.";
    TimeToNewLeader = "time_to_new_leader", &[Subject::Service], AtTheEnd, Source::Failovers(|failover| failover.time_to_new_leader),
        "The time from a fault on the leader of a cluster until another node claims that role. Without a function, the slowest failover in the window. No data if no other node took over.";
    TimeToFirstWrite = "time_to_first_write", &[Subject::Service], AtTheEnd, Source::Failovers(|failover| failover.time_to_first_write),
        "The time from a fault on the leader of a cluster until writes are acknowledged again. Without a function, the slowest failover in the window.";
    ScaleUpDelay = "scale_up_delay", AUTOSCALED_SUBJECTS, AtTheEnd, Source::Reactions(|reaction| reaction.served),
        "The time from a rise in load until new capacity serves requests, for example until a new pod is ready. Without a function, the slowest rise in the window. No data if nothing was added.";
    ScaleDecisionDelay = "scale_decision_delay", AUTOSCALED_SUBJECTS, AtTheEnd, Source::Reactions(|reaction| reaction.decided),
        "The time from a rise in load until the autoscaler decides to scale up. Without a function, the slowest rise in the window.";
    PodSeconds = "pod_seconds", AUTOSCALED_SUBJECTS, AtTheEnd, Source::Scaling(Scaling::pod_seconds),
        "The number of pods, integrated over time.";
    ScaleFlaps = "scale_flaps", AUTOSCALED_SUBJECTS, AtTheEnd, Source::Scaling(Scaling::flaps),
        "How often the autoscaler changed direction, from scaling up to scaling down or back.";
    SuccessRate = "success_rate", ALL_SUBJECTS, DuringTrial, Source::Share(Counts::success_rate),
        "Successful requests divided by sent requests, 0 to 1.";
    ErrorRate = "error_rate", ALL_SUBJECTS, DuringTrial, Source::Share(Counts::error_rate),
        "Requests that ended in any error (`refused`, `failed` or `timeout`) divided by sent requests, 0 to 1.";
    Goodput = "goodput", ALL_SUBJECTS, DuringTrial, Source::Pace(WindowSummary::goodput),
        "Successful responses that arrived in the window, per second. A service that falls behind has less goodput than it is offered.";
    Iterations = "iterations", &[Subject::Service, Subject::Workload], AtTheEnd, Source::Iterations(Form::Counter),
        "Iterations that began in the window and ended, with or without a failed step.";
    IterationDuration = "iteration_duration", &[Subject::Service, Subject::Workload], DuringTrial, Source::Iterations(Form::Times(DurationOf::Request)),
        "How long an iteration occupied its user, with its pauses, over iterations without a failed step.";
    GroupDuration = "group_duration", &[Subject::Service, Subject::Workload], DuringTrial, Source::Sampled,
        "How long one pass through the group of steps that `load` names took, from when its first request was due to its last response, over passes without a failed step.";
    FirstEvent = "first_event", &[Subject::Service, Subject::Workload], DuringTrial, Source::Sampled,
        "The time from when a request was due to the first server-sent event of its response.";
    EventGap = "event_gap", &[Subject::Service, Subject::Workload], DuringTrial, Source::Sampled,
        "The longest wait of each stream for its next server-sent event.";
    DeliveryTime = "delivery_time", &[Subject::Service, Subject::Workload], AtTheEnd, Source::Sampled,
        "The time from when a message was due until a listener got it, for each listener. One that never arrived has no time.";
    TimeToVisible = "time_to_visible", &[Subject::Service, Subject::Workload], AtTheEnd, Source::Visibility,
        "The time from the acknowledgement of a write until its read-back finds it. If an expectation names it, Tally reads a sample of the writes during the load, which gives bounds for a percentile.";
    Rss = "rss", ALL_SUBJECTS, DuringTrial, Source::Bytes(Sample::largest_rss),
        "Resident memory of the largest process under test that Tally started, sampled every 200 ms. No data where processes cannot be inspected, as in a simulation or on a cluster.";
    Offered = "offered", ALL_SUBJECTS, DuringTrial, Source::Requested(|counts| counts.offered),
        "Requests that were due.";
    Late = "late", ALL_SUBJECTS, DuringTrial, Source::Requested(|counts| counts.late),
        "Requests sent more than 5 ms after they were due.";
    Dropped = "dropped", ALL_SUBJECTS, DuringTrial, Source::Requested(|counts| counts.dropped),
        "Requests that the load generator could not send at all.";
    Responses = "responses", &[Subject::Service, Subject::Workload], DuringTrial, Source::Requested(|counts| counts.responses),
        "Requests that got a response. With `status` in the expectation, those that got this status.";
    DroppedInFlight = "dropped_in_flight", ALL_SUBJECTS, AtTheEnd, Source::Shutdowns(|shutdown| shutdown.dropped),
        "Requests that were in flight while a `stop` fault shut a node down, and ended in a reset, a timeout or a server error. No data if none was in flight.";
    Refused = "refused", ALL_SUBJECTS, DuringTrial, Source::Requested(|counts| counts.refused),
        "Requests that were definitely rejected, for example with status 429.";
    Accepted = "accepted", ALL_SUBJECTS, DuringTrial, Source::Requested(|counts| counts.accepted),
        "Requests that the service acknowledged, or accepted with status 202 to complete them later.";
    Answered = "answered", ALL_SUBJECTS, DuringTrial, Source::Requested(|counts| counts.answered),
        "Successful requests: the response passed its checks. An error that is the correct result, such as a division by zero, counts as a success.";
    Failed = "failed", ALL_SUBJECTS, DuringTrial, Source::Requested(|counts| counts.failed),
        "Requests whose response reports a failure of the service, such as status 500 or `internal`, or fails a check. Rejections such as 404, and timeouts, do not count: `error_rate` covers them all.";
    Timeout = "timeout", ALL_SUBJECTS, AtTheEnd, Source::Requested(|counts| counts.timeout),
        "Requests without a response when the client stopped waiting, or when their connection was lost.";
    Lost = "lost", ALL_SUBJECTS, AtTheEnd, Source::Checked,
        "Acknowledged requests whose result is gone or never arrived. Must be 0.";
    Duplicated = "duplicated", ALL_SUBJECTS, DuringTrial, Source::Checked,
        "Requests that took effect more than once. Must be 0.";
    Conflicting = "conflicting", ALL_SUBJECTS, DuringTrial, Source::Checked,
        "Requests with two different results, and stale reads. Must be 0.";
    Wrong = "wrong", ALL_SUBJECTS, DuringTrial, Source::Checked,
        "Results that differ from what the service had acknowledged, or from what Tally computes itself. Must be 0.";
    Recovered = "recovered", ALL_SUBJECTS, DuringTrial, Source::Requested(|counts| counts.recovered),
        "Requests that succeeded after more than one attempt.";
}

const USE_ERROR_RATE: &str =
    "`error_rate` is the share of requests that ended in an error: `error_rate < 1%`";
const USE_LATENCY: &str = "`latency` is the response time: `p95(latency) < 300ms`";
const USE_GOODPUT: &str = "`goodput` is the number of successful requests per second";
const USE_RSS: &str =
    "of the processes under test, only the memory can be limited: `rss`; the report shows their CPU use";

const OTHER_NAMES: &[(&str, &str)] = &[
    (
        "errors",
        "`error_rate` is the share of all errors; `failed` counts responses such as status 500, `refused` those such as 404, `timeout` requests without a response",
    ),
    ("response_time", USE_LATENCY),
    ("duration", USE_LATENCY),
    ("http_req_duration", USE_LATENCY),
    ("http_req_failed", USE_ERROR_RATE),
    ("rps", USE_GOODPUT),
    (
        "http_reqs",
        "`offered` counts the requests, and `goodput` is the number of successful ones per second",
    ),
    ("http_req_waiting", "`first_byte` is the time to the first byte"),
    (
        "checks",
        "a failed check fails the run, unless its load or step has `tolerate = \"5%\"`",
    ),
    ("throughput", USE_GOODPUT),
    (
        "inflight",
        "the number of requests in flight is their rate times their latency: limit `avg(latency)`",
    ),
    (
        "pods",
        "`pod_seconds` divided by the length of the window is their mean number; the report plots it",
    ),
    (
        "retries",
        "`recovered` counts requests that succeeded after more than one attempt",
    ),
    ("cpu", USE_RSS),
    ("fds", USE_RSS),
    (
        "goodput_lost",
        "`answer_gap` is the longest time without a response, `success_rate` the share of requests that succeeded",
    ),
];

/// Names that users may try but that are not among `metrics`, each with what to use instead.
pub fn other_names(metrics: &[Metric]) -> impl Iterator<Item = (&'static str, &'static str)> {
    let from_plugins = metrics.iter().flat_map(|metric| metric.def().other_names);
    OTHER_NAMES.iter().chain(from_plugins).copied()
}

/// The metrics of plug-ins that [`Metric::all`] has been given. Only deserialization, which takes no arguments, looks here.
static PLUGIN_METRICS: Mutex<Vec<Metric>> = Mutex::new(Vec::new());

impl Metric {
    /// The name under which a plug-in offers the checkers' count of responses that match no request. Metrics are identified and
    /// stored by name.
    pub const UNEXPECTED_NAME: &str = "unexpected";

    /// The harness's metrics and those of plug-ins, in the order of the manual. From now on all of them can be deserialized.
    pub fn all(from_plugins: &[Self]) -> Vec<Self> {
        let mut registered = PLUGIN_METRICS.lock().unwrap_or_else(PoisonError::into_inner);
        let mut all = Self::BUILT_IN.to_vec();
        for metric in from_plugins {
            let predecessor = all.iter().position(|other| other.name() == metric.def().after);
            all.insert(
                predecessor.map_or(all.len(), |predecessor| predecessor + 1),
                *metric,
            );
            if !registered.contains(metric) {
                registered.push(*metric);
            }
        }
        all
    }

    /// The name used in files.
    pub const fn name(self) -> &'static str {
        self.def().name
    }

    /// What it measures.
    pub const fn help(self) -> &'static str {
        self.def().help
    }

    pub(crate) const fn source(self) -> Source {
        self.def().source
    }

    /// What kind of value it has.
    pub fn form(self) -> Form {
        match self.source() {
            Source::Requests(..) | Source::PluginTimes => Form::Times(DurationOf::Request),
            Source::Faults(_) | Source::Failovers(_) => Form::Times(DurationOf::Fault),
            Source::Reactions(_) => Form::Times(DurationOf::ScaleUp),
            Source::Bytes(_) => Form::Bytes,
            Source::Share(_) => Form::Share,
            Source::Pace(_) => Form::Number,
            Source::Scaling(_)
            | Source::Requested(_)
            | Source::Counted(_)
            | Source::Shutdowns(_)
            | Source::Checked => Form::Counter,
            Source::Custom(Custom::Durations) | Source::Sampled | Source::Visibility => {
                Form::Times(DurationOf::Request)
            }
            Source::Custom(_) => Form::Numbers,
            Source::Plugin(form) | Source::Iterations(form) => form,
        }
    }

    /// True for the counters of the checkers, which cover the whole trial, whatever the window.
    pub fn is_safety(self) -> bool {
        matches!(self.source(), Source::Checked)
    }

    /// True for the count of responses that match no recorded request.
    pub fn counts_unexpected_responses(self) -> bool {
        self.name() == Self::UNEXPECTED_NAME
    }

    /// True for request counts, which are meaningless if no request was due.
    pub fn is_request_count(self) -> bool {
        matches!(self.source(), Source::Requested(_))
    }

    /// True for durations that can be divided by each other, request by request.
    pub fn is_divisible(self) -> bool {
        matches!(self.source(), Source::PluginTimes)
    }

    /// True for scaling metrics that need the record of a whole trial.
    pub fn is_of_scaling(self) -> bool {
        self.needs_finished_trial()
            && matches!(
                self.source(),
                Source::Reactions(_) | Source::Scaling(_) | Source::Plugin(_)
            )
    }

    /// True if it is known only at the end of a trial, for example because responses may still arrive.
    pub fn needs_finished_trial(self) -> bool {
        self.def().known == AtTheEnd
    }

    /// Whether a trial of `subject` can have data for it.
    pub fn is_available_for(self, subject: Subject) -> bool {
        self.def().subjects.contains(&subject)
    }
}

impl PartialEq for Metric {
    fn eq(&self, other: &Self) -> bool {
        self.name() == other.name()
    }
}

impl Eq for Metric {}

impl PartialOrd for Metric {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Metric {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.name().cmp(other.name())
    }
}

impl std::hash::Hash for Metric {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.name().hash(state);
    }
}

impl Serialize for Metric {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for Metric {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        if let Some(name) = name.strip_prefix(custom::PREFIX) {
            // Only the experiment file says what its samples are, and expectations are evaluated from that file.
            return Ok(Self::custom(name, Custom::Numbers));
        }
        let from_plugins = PLUGIN_METRICS.lock().unwrap_or_else(PoisonError::into_inner);
        let found = Self::BUILT_IN
            .iter()
            .chain(&*from_plugins)
            .find(|metric| metric.name() == name);
        found
            .copied()
            .ok_or_else(|| serde::de::Error::custom(format!("this build of tally has no metric `{name}`")))
    }
}

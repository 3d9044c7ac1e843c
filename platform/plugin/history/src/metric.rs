//! The platform's metrics.

use tally_history::Known::{AtTheEnd, DuringTrial};
use tally_history::{Form, Metric, MetricDef, Source, Subject};

/// Defines a constant for each metric. A row has the fields of `MetricDef`: name, the metric that it is listed after, when its
/// value is known, source, other names, help text.
macro_rules! metrics {
    ($($id:ident = $name:expr, after $after:literal, $known:expr, $source:expr, $other_names:expr, $help:literal;)+) => {
        /// All of them.
        pub const ALL: &[Metric] = &[$($id),+];
        $(#[doc = $help] pub const $id: Metric = Metric::Plugin(&MetricDef {
            name: $name, subjects: &[Subject::Plugin], known: $known, source: $source, help: $help, after: $after,
            other_names: $other_names,
        });)+
    };
}

metrics! {
    QUEUE_WAIT = "queue_wait", after "first_byte", DuringTrial, Source::PluginTimes, &[],
        "How long a request's tasks waited in their layers' queues for a worker, summed along the chain of tasks that produced the answer.";
    DAG_WAIT = "dag_wait", after "queue_wait", DuringTrial, Source::PluginTimes, &[],
        "The time from a request's first ready task to its last certified answer, including the waits for other tasks, queues and workers.";
    CRITICAL_PATH = "critical_path", after "dag_wait", DuringTrial, Source::PluginTimes, CRITICAL_PATH_HINTS,
        "The longest chain of service times (from dispatch to certified answer) through a request's tasks. No scheduler could be faster.";
    TIME_TO_DETECT = "time_to_detect", after "send_lag", DuringTrial, Source::Faults(|fault| fault.time_to_detect), &[],
        "The time from a fault taking effect until the platform reports it. Without a function, the slowest fault in the window. On the platform, `time_to_recover` ends when the victim or its replacement responds again.";
    BACKLOG_TIME = "backlog_time", after "scale_decision_delay", AtTheEnd, Source::Plugin(Form::Time), &[],
        "The time in which a layer that exceeded the scaling threshold had queued tasks, summed over all overloads and layers.";
    QUEUE_DEPTH = "queue_depth", after "backlog_time", DuringTrial, Source::Plugin(Form::Levels), &[],
        "Tasks waiting for a worker in all layers together, sampled every 200 ms.";
    SET_SECONDS = "set_seconds", after "queue_depth", AtTheEnd, Source::Plugin(Form::Counter), &[],
        "The number of serving or starting worker sets, integrated over time: the cost of scaling. In `pod_seconds`, each warm spare and each member of a set counts as a pod, also where it is a local process. `scale_flaps` is summed over all layers.";
    UNEXPECTED = Metric::UNEXPECTED_NAME, after "wrong", AtTheEnd, Source::Checked, &[],
        "Answers to requests that were rejected or never sent. Must be 0.";
    VIEW_CHANGES = "view_changes", after "recovered", AtTheEnd, Source::Counted(|window| window.extra.get("view_changes")), &[],
        "How often replica sets changed their view because a primary was dead, silent or slow. The first view of an epoch does not count.";
    DEAD_LETTERED = "dead_lettered", after "view_changes", DuringTrial, Source::Requested(|counts| counts.extra.get("dead_lettered")), &[],
        "Requests abandoned because they crashed too many schedulers in a row.";
}

const USE_CRITICAL_PATH: &str = "`critical_path` is the time of computing and voting together";
const USE_RATIO: &str = "`p95(dag_wait / critical_path)` compares a request with its longest chain of tasks";
/// Names that users may try for a metric, each with a hint on what to write instead.
const CRITICAL_PATH_HINTS: &[(&str, &str)] = &[
    ("compute", USE_CRITICAL_PATH),
    ("vote", USE_CRITICAL_PATH),
    ("speedup_vs_serial", USE_RATIO),
];

#[cfg(test)]
mod tests {
    use super::*;

    /// Metric names are unique, and none is also in the list of names that are not metrics.
    #[test]
    fn metric_names_are_unique() {
        let all = Metric::all(ALL);
        for metric in &all {
            assert_eq!(all.iter().filter(|other| *other == metric).count(), 1);
            assert!(tally_history::other_names(&all).all(|(other, _)| other != metric.name()));
            let stored = serde_json::to_string(metric).unwrap();
            assert_eq!(
                stored,
                format!("\"{}\"", metric.name()),
                "expectations are stored by name"
            );
            assert_eq!(
                serde_json::from_str::<Metric>(&stored).unwrap().help(),
                metric.help()
            );
            // The platform has no role probes, no statuses by request and no iterations.
            let is_for_services = [
                Metric::TimeToNewLeader,
                Metric::TimeToFirstWrite,
                Metric::Responses,
                Metric::Iterations,
                Metric::IterationDuration,
                Metric::GroupDuration,
                Metric::FirstEvent,
                Metric::EventGap,
                Metric::DeliveryTime,
                Metric::TimeToVisible,
            ]
            .contains(metric);
            assert_eq!(
                metric.is_available_for(Subject::Plugin),
                !is_for_services,
                "{metric:?}"
            );
            assert!(metric.help().ends_with('.'), "{metric:?}");
        }
        assert_eq!(all[1..4], [Metric::FirstByte, QUEUE_WAIT, DAG_WAIT]);
    }
}

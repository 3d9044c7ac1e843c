//! The platform's metrics.

use tally_history::Known::{AtTheEnd, DuringTrial};
use tally_history::{Form, Metric, MetricDef, Source, Subject};

/// All of them.
pub const ALL: &[Metric] = &[
    QUEUE_WAIT,
    DAG_WAIT,
    CRITICAL_PATH,
    TIME_TO_DETECT,
    BACKLOG_TIME,
    QUEUE_DEPTH,
    SET_SECONDS,
    UNEXPECTED,
    VIEW_CHANGES,
    DEAD_LETTERED,
];

const DEFAULTS: MetricDef = MetricDef {
    name: "",
    subjects: &[Subject::Platform],
    known: DuringTrial,
    source: Source::PluginTimes,
    help: "",
    after: "",
    other_names: &[],
};

/// `queue_wait`.
pub const QUEUE_WAIT: Metric = Metric::Plugin(&MetricDef {
    name: "queue_wait",
    after: "first_byte",
    help: "How long a request's tasks waited in their layers' queues for a worker, summed along the chain of tasks that produced the answer.",
    ..DEFAULTS
});

/// `dag_wait`.
pub const DAG_WAIT: Metric = Metric::Plugin(&MetricDef {
    name: "dag_wait",
    after: "queue_wait",
    help: "The time from a request's first ready task to its last certified answer, including the waits for other tasks, queues and workers.",
    ..DEFAULTS
});

/// `critical_path`.
pub const CRITICAL_PATH: Metric = Metric::Plugin(&MetricDef {
    name: "critical_path",
    after: "dag_wait",
    help: "The longest chain of service times (from dispatch to certified answer) through a request's tasks. No scheduler could be faster.",
    other_names: &[
        (
            "compute",
            "`critical_path` is the time of computing and voting together",
        ),
        (
            "vote",
            "`critical_path` is the time of computing and voting together",
        ),
        (
            "speedup_vs_serial",
            "`p95(dag_wait / critical_path)` compares a request with its longest chain of tasks",
        ),
    ],
    ..DEFAULTS
});

/// `time_to_detect`.
pub const TIME_TO_DETECT: Metric = Metric::Plugin(&MetricDef {
    name: "time_to_detect",
    after: "send_lag",
    source: Source::Faults(|fault| fault.time_to_detect),
    help: "The time from a fault taking effect until the platform reports it. Without a function, the slowest fault in the window.",
    ..DEFAULTS
});

/// `backlog_time`.
pub const BACKLOG_TIME: Metric = Metric::Plugin(&MetricDef {
    name: "backlog_time",
    after: "scale_decision_delay",
    known: AtTheEnd,
    source: Source::Plugin(Form::Time),
    help: "The time from a layer's queue exceeding the scaling threshold until it is empty again, summed over all overloads and layers.",
    ..DEFAULTS
});

/// `queue_depth`.
pub const QUEUE_DEPTH: Metric = Metric::Plugin(&MetricDef {
    name: "queue_depth",
    after: "backlog_time",
    source: Source::Plugin(Form::Levels),
    help: "Tasks waiting for a worker in all layers together, sampled every 200 ms.",
    ..DEFAULTS
});

/// `set_seconds`.
pub const SET_SECONDS: Metric = Metric::Plugin(&MetricDef {
    name: "set_seconds",
    after: "queue_depth",
    known: AtTheEnd,
    source: Source::Plugin(Form::Counter),
    help: "The number of serving or starting worker sets, integrated over time: the cost of scaling.",
    ..DEFAULTS
});

/// `unexpected`.
pub const UNEXPECTED: Metric = Metric::Plugin(&MetricDef {
    name: "unexpected",
    after: "wrong",
    known: AtTheEnd,
    source: Source::Checked,
    help: "Answers to requests that were rejected or never sent. Must be 0.",
    ..DEFAULTS
});

/// `view_changes`.
pub const VIEW_CHANGES: Metric = Metric::Plugin(&MetricDef {
    name: "view_changes",
    after: "recovered",
    known: AtTheEnd,
    source: Source::Counted(|window| window.extra.get("view_changes")),
    help: "How often replica sets changed their view because a primary was dead, silent or slow. The first view of an epoch does not count.",
    ..DEFAULTS
});

/// `dead_lettered`.
pub const DEAD_LETTERED: Metric = Metric::Plugin(&MetricDef {
    name: "dead_lettered",
    after: "view_changes",
    source: Source::Requested(|counts| counts.extra.get("dead_lettered")),
    help: "Requests abandoned because they crashed too many schedulers in a row.",
    ..DEFAULTS
});

#[cfg(test)]
mod tests {
    use super::*;

    /// Metric names are unique, and none is also in the list of names that are not metrics.
    #[test]
    fn every_metric_has_a_name_of_its_own() {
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
            assert!(
                metric.is_available_for(Subject::Platform) && metric.help().ends_with('.'),
                "{metric:?}"
            );
        }
        assert_eq!(all[1..4], [Metric::FirstByte, QUEUE_WAIT, DAG_WAIT]);
    }
}

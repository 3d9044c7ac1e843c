//! Parses the test cases for one metric, and the metrics within a case for a reconcile.
//!
//! Parsing a row gives a closure that runs the model on its inputs.

use serde_json::Value;

use super::compare::{Evaluation, ModelResult};
use super::fields::Fields;
use crate::hpa::{
    Calculation, Compat, Metric, PodReading, PodSample, PodState, PodTarget, Scale, Tolerance, TotalTarget,
};

/// Which metric, and what its target means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MetricKind {
    Resource,
    ResourceAverage,
    Container,
    ContainerAverage,
    Pods,
    ObjectValue,
    ObjectAverage,
    ExternalValue,
    ExternalAverage,
}

/// The names of the metric kinds in rows.
pub(super) const KINDS: &[(&str, MetricKind)] = &[
    ("resource", MetricKind::Resource),
    ("resource_avg", MetricKind::ResourceAverage),
    ("container", MetricKind::Container),
    ("container_avg", MetricKind::ContainerAverage),
    ("pods", MetricKind::Pods),
    ("object_value", MetricKind::ObjectValue),
    ("object_avg", MetricKind::ObjectAverage),
    ("external_value", MetricKind::ExternalValue),
    ("external_avg", MetricKind::ExternalAverage),
];

/// A row about one metric.
pub(super) fn parse_metric_row(fields: &Fields<'_>, kind: MetricKind, compat: Compat) -> Evaluation {
    let scale = parse_scale(fields, fields.replicas("cur"));
    let metric = parse_metric_of_kind(fields, kind);
    let tolerance = parse_tolerance(fields);
    let calculation = Calculation { tolerance, compat };
    Box::new(move || match metric.propose(&scale, &calculation) {
        Ok(proposal) => ModelResult {
            replicas: Some(proposal.replicas),
            utilization: proposal.utilization,
            usage: Some(proposal.usage),
            ..ModelResult::default()
        },
        Err(error) => ModelResult {
            error: Some(error.message),
            ..ModelResult::default()
        },
    })
}

/// `cur` replicas, of which `ready` are ready and `status` exist; both default to all.
pub(super) fn parse_scale(fields: &Fields<'_>, current: i32) -> Scale {
    let status = fields.optional_replicas("status").unwrap_or(current);
    Scale {
        existing: status,
        ready: fields.optional_replicas("ready").unwrap_or(status),
        ..Scale::settled(current)
    }
}

/// `tol`: an array of two fractions, down and up.
pub(super) fn parse_tolerance(fields: &Fields<'_>) -> Tolerance {
    match fields.optional_array("tol") {
        None => Tolerance::default(),
        Some([down, up]) => Tolerance {
            down: fields.fraction("tol[0]", down).unwrap_or_default(),
            up: fields.fraction("tol[1]", up).unwrap_or_default(),
        },
        Some(other) => {
            fields.report_problem(
                "tol",
                format!("has {} elements: give two, down and up", other.len()),
            );
            Tolerance::default()
        }
    }
}

/// Reads a metric from an object that names its kind, or reports a problem. Replica counts in the object go to `scale`.
pub(super) fn parse_metric(fields: &Fields<'_>, scale: &mut Scale) -> Option<Metric> {
    let kind = fields.choice("kind", KINDS)?;
    let metric = parse_metric_of_kind(fields, kind);
    scale.existing = fields.optional_replicas("status").unwrap_or(scale.existing);
    scale.ready = fields.optional_replicas("ready").unwrap_or(scale.ready);
    fields.record_unread();
    Some(metric)
}

fn parse_metric_of_kind(fields: &Fields<'_>, kind: MetricKind) -> Metric {
    let target = match kind {
        // These targets are percentages, which have 32 bits.
        MetricKind::Resource | MetricKind::Container => fields.required_int("target", 1, i64::from(i32::MAX)),
        _ => fields.target(),
    };
    let percent = PodTarget::Utilization(target as i32);
    let average = PodTarget::AverageValue(target);
    match kind {
        MetricKind::Resource => Metric::Resource {
            target: percent,
            reading: Ok(parse_pods(fields)),
        },
        MetricKind::ResourceAverage => Metric::Resource {
            target: average,
            reading: Ok(parse_pods(fields)),
        },
        MetricKind::Container => Metric::ContainerResource {
            target: percent,
            reading: Ok(parse_pods(fields)),
        },
        MetricKind::ContainerAverage => Metric::ContainerResource {
            target: average,
            reading: Ok(parse_pods(fields)),
        },
        MetricKind::Pods => Metric::Pods {
            target,
            reading: Ok(parse_pods(fields)),
        },
        MetricKind::ObjectValue => parse_object_metric(fields, TotalTarget::Value(target)),
        MetricKind::ObjectAverage => parse_object_metric(fields, TotalTarget::AverageValue(target)),
        MetricKind::ExternalValue => parse_external_metric(fields, TotalTarget::Value(target)),
        MetricKind::ExternalAverage => parse_external_metric(fields, TotalTarget::AverageValue(target)),
    }
}

fn parse_object_metric(fields: &Fields<'_>, target: TotalTarget) -> Metric {
    let reading =
        parse_total(fields).map(|series| series.iter().fold(0, |sum, value| value.saturating_add(sum)));
    Metric::Object { target, reading }
}

fn parse_external_metric(fields: &Fields<'_>, target: TotalTarget) -> Metric {
    let reading = parse_total(fields);
    Metric::External { target, reading }
}

/// `total`: a number, an array of numbers (series), or null if nothing could be read.
fn parse_total(fields: &Fields<'_>) -> Result<Vec<i64>, String> {
    match fields.value("total") {
        // The field is present, but null.
        None if fields.has("total") => Err("no metrics returned".to_owned()),
        None => {
            fields.report_problem(
                "total",
                "is missing: give a number, or null if nothing could be read",
            );
            Ok(Vec::new())
        }
        Some(Value::Array(series)) => {
            let series = series.iter().enumerate();
            let read =
                |(index, value)| fields.parse_int(&format!("total[{index}]"), value, i64::MIN, i64::MAX);
            Ok(series.filter_map(read).collect())
        }
        Some(value) => Ok(fields
            .parse_int("total", value, i64::MIN, i64::MAX)
            .into_iter()
            .collect()),
    }
}

/// Parses `pods`, and `extra_metrics`: the samples that belong to none of those pods.
fn parse_pods(fields: &Fields<'_>) -> PodReading {
    let pods = fields.optional_objects("pods").unwrap_or_else(|| {
        if fields.value("pods").is_none() {
            fields.report_problem("pods", "is missing: give an array of pods");
        }
        Vec::new()
    });
    let extra = fields
        .optional_array("extra_metrics")
        .unwrap_or_default()
        .iter()
        .enumerate();
    let parse_sample =
        |(index, value)| fields.parse_int(&format!("extra_metrics[{index}]"), value, i64::MIN, i64::MAX);
    PodReading {
        pods: pods.iter().map(parse_pod).collect(),
        unmatched_samples: extra.filter_map(parse_sample).collect(),
    }
}

/// Parses a pod: `st` is its state, `v` its value of the metric, and `req` its resource request.
fn parse_pod(fields: &Fields<'_>) -> PodSample {
    const STATES: &[(&str, PodState)] = &[
        ("ok", PodState::Counted),
        ("unready", PodState::Unready),
        ("missing", PodState::Missing),
        ("ignored", PodState::Ignored),
    ];
    let state = fields.choice("st", STATES);
    let usage = fields.optional_int("v", i64::MIN, i64::MAX);
    if state == Some(PodState::Counted) && fields.value("v").is_none() {
        fields.report_problem("v", "a pod that is ok has a value; without one it is missing");
    }
    let pod = PodSample {
        state: state.unwrap_or(PodState::Ignored),
        usage,
        request: fields.optional_int("req", 0, i64::MAX),
    };
    fields.record_unread();
    pod
}

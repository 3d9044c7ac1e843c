//! Rows about one metric, and metrics inside of rows about a reconcile.

use serde::Deserialize;

use super::compare::ModelResult;
use super::fields::{FieldError, Fields};
use super::kind::Kind;
use super::values::{Fraction, Int32, Int64, Replicas};
use crate::hpa::{
    Calculation, Compat, Metric, PodReading, PodSample, PodState, PodTarget, Scale, Tolerance, TotalTarget,
};

/// `cur` replicas, of which `status` exist and `ready` are ready; both default to all.
#[derive(Deserialize)]
pub(super) struct ScaleInput {
    cur: Replicas,
    status: Option<Replicas>,
    ready: Option<Replicas>,
    /// The tolerance, down and up.
    tol: Option<(Fraction, Fraction)>,
}

impl ScaleInput {
    pub(super) fn scale(&self) -> Scale {
        let status = self.status.unwrap_or(self.cur).get();
        Scale {
            status,
            ready: self.ready.map_or(status, Replicas::get),
            ..Scale::settled(self.cur.get())
        }
    }

    pub(super) fn tolerance(&self) -> Tolerance {
        match self.tol {
            Some((Fraction(down), Fraction(up))) => Tolerance { down, up },
            None => Tolerance::default(),
        }
    }
}

#[derive(Deserialize)]
struct TargetInput<T> {
    target: T,
}

#[derive(Deserialize)]
struct TotalInput {
    /// Null if nothing could be read.
    total: Option<Total>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "give a whole number or an array of them")]
enum Total {
    One(Int64),
    Series(Vec<Int64>),
}

#[derive(Deserialize)]
struct PodsInput {
    pods: Vec<PodInput>,
    extra_metrics: Option<Vec<Int64>>,
}

#[derive(Deserialize)]
struct PodInput {
    #[serde(rename = "st", with = "PodStateName")]
    state: PodState,
    #[serde(rename = "v")]
    usage: Option<Int64>,
    #[serde(rename = "req")]
    request: Option<Int64<0>>,
}

#[derive(Deserialize)]
#[serde(remote = "PodState", rename_all = "snake_case")]
enum PodStateName {
    #[serde(rename = "ok")]
    Counted,
    Unready,
    Missing,
    Ignored,
}

/// A row about one metric.
pub(super) fn metric_row(
    fields: &mut Fields<'_>,
    kind: Kind,
    compat: Compat,
) -> Result<ModelResult, FieldError> {
    let input: ScaleInput = fields.read()?;
    let metric = read_metric(fields, kind)?;
    let calculation = Calculation {
        tolerance: input.tolerance(),
        compat,
    };
    Ok(match metric.propose(&input.scale(), &calculation) {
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

pub(super) fn read_metric(fields: &mut Fields<'_>, kind: Kind) -> Result<Metric, FieldError> {
    let target = fields.read::<TargetInput<Int64<1>>>()?.target.0;
    let pod_target = match kind {
        Kind::Resource | Kind::Container => {
            PodTarget::Utilization(fields.read::<TargetInput<Int32<1>>>()?.target.get())
        }
        _ => PodTarget::AverageValue(target),
    };
    let total_target = match kind {
        Kind::ObjectValue | Kind::ExternalValue => TotalTarget::Value(target),
        _ => TotalTarget::AverageValue(target),
    };

    Ok(match kind {
        Kind::Resource | Kind::ResourceAvg => Metric::Resource {
            target: pod_target,
            reading: Ok(read_pods(fields)?),
        },
        Kind::Container | Kind::ContainerAvg => Metric::ContainerResource {
            target: pod_target,
            reading: Ok(read_pods(fields)?),
        },
        Kind::Pods => Metric::Pods {
            target,
            reading: Ok(read_pods(fields)?),
        },
        Kind::ObjectValue | Kind::ObjectAvg => Metric::Object {
            target: total_target,
            reading: read_series(fields)?.map(|series| series.into_iter().fold(0, i64::saturating_add)),
        },
        Kind::ExternalValue | Kind::ExternalAvg => Metric::External {
            target: total_target,
            reading: read_series(fields)?,
        },
        _ => return Err(fields.error("kind", "is not a kind of metric, such as resource or pods")),
    })
}

/// Reads `total`. The inner error is valid input: it stands for a metric that could not be fetched.
fn read_series(fields: &mut Fields<'_>) -> Result<Result<Vec<i64>, String>, FieldError> {
    if !fields.has("total") {
        return Err(fields.error(
            "total",
            "is missing: give a number, or null if nothing could be read",
        ));
    }
    Ok(match fields.read::<TotalInput>()?.total {
        None => Err("no metrics returned".to_owned()),
        Some(Total::One(value)) => Ok(vec![value.0]),
        Some(Total::Series(series)) => Ok(series.iter().map(|value| value.0).collect()),
    })
}

fn read_pods(fields: &mut Fields<'_>) -> Result<PodReading, FieldError> {
    let input: PodsInput = fields.read()?;
    let mut pods = Vec::new();
    for (index, pod) in input.pods.iter().enumerate() {
        if pod.state == PodState::Counted && pod.usage.is_none() {
            return Err(fields.error(
                &format!("pods[{index}].v"),
                "a pod that is ok has a value; without one it is missing",
            ));
        }
        pods.push(PodSample {
            state: pod.state,
            usage: pod.usage.map(|usage| usage.0),
            request: pod.request.map(|request| request.0),
        });
    }
    let superfluous = input
        .extra_metrics
        .iter()
        .flatten()
        .map(|value| value.0)
        .collect();
    Ok(PodReading { pods, superfluous })
}

//! Replays a workload's recorded load against other autoscaler settings.
//!
//! First the model of the HorizontalPodAutoscaler recomputes the recorded decisions, to show how far it can be trusted. Then the
//! model scales simulated pods: its metric is the total use of all pods at each live reconcile, divided by its own number of
//! pods. This assumes that the load does not depend on how it is served. That is false while pods were overloaded: they then used
//! less than the load demanded.

mod error;
mod pod_counts;
mod record;
#[cfg(test)]
mod tests;

use std::time::Duration;

use serde::Serialize;
use serde_json::Value;
use tally_base::Instant;
use tally_history::WorkloadLine;
use tally_scaling::Scaler;
use tally_scaling::hpa::replay::{Live, Reconcile, replay};
use tally_scaling::hpa::{
    AverageObject, Compat, Metric, PodReading, PodSample, PodState, PodTarget, Scale, Selector,
};

pub use error::WhatIfError;
use pod_counts::PodCounts;
use record::{Record, RecordedSync, Size};

/// The assumed resource request of each pod, in thousandths, for metrics that are a share of the request.
const POD_RESOURCE_REQUEST: i64 = 1000;

/// HPA settings to replay.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    /// The name shown in the results.
    pub name: String,
    /// The `spec` of a HorizontalPodAutoscaler.
    pub spec: Value,
}

/// What to replay besides the recorded settings.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Alternatives {
    /// Other autoscalers.
    pub settings: Vec<Settings>,
    /// An alternative reconcile period of the controller, in seconds; at least 1.
    pub sync_period: Option<u64>,
    /// Scaling policies other than the HorizontalPodAutoscaler.
    pub policies: Vec<Scaler>,
}

/// A recorded autoscaler, and what the alternatives would have done.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct WhatIf {
    /// The object's name.
    pub autoscaler: String,
    /// The version of its cluster: `v1.20.2`.
    pub version: String,
    /// How many recorded decisions the model recomputed.
    pub looks: usize,
    /// How many of these matched the record.
    pub alike: usize,
    /// How long a new pod took until it was ready, in seconds.
    pub start: f64,
    /// The recorded result, then the same settings in the model, then the other settings.
    pub rows: Vec<Row>,
}

/// The result of one set of settings.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Row {
    /// The name of the settings.
    pub settings: String,
    /// When it first scaled up, in seconds since the trial began.
    pub grew: Option<f64>,
    /// The highest desired number of pods.
    pub most: u32,
    /// The number of pods, integrated over time.
    pub pod_seconds: f64,
    /// Seconds in which the load on ready pods was above the recorded autoscaler's target.
    pub above_target: f64,
    /// How often it changed direction.
    pub flaps: usize,
}

/// Replays the record of a trial with `alternatives`.
///
/// # Errors
/// If the record is incomplete, or some settings cannot be modelled.
pub fn try_settings(lines: &[WorkloadLine], alternatives: &Alternatives) -> Result<WhatIf, WhatIfError> {
    let record = Record::of(lines)?;
    let compat =
        Compat::parse(&record.version).ok_or_else(|| WhatIfError::Version(record.version.clone()))?;

    let recorded_hpa = AverageObject::read(&record.spec, compat)?;
    let reproduced_decisions = count_reproduced_decisions(&recorded_hpa, &record);
    let mut rows = vec![PodCounts::recorded(&record.sizes).row("recorded", &record, &recorded_hpa)];

    let same_settings = Settings {
        name: "model, same settings".to_owned(),
        spec: record.spec.clone(),
    };
    for Settings { name, spec } in [&same_settings].into_iter().chain(&alternatives.settings) {
        let with_name = |source| WhatIfError::Settings {
            name: name.clone(),
            source: Box::new(source),
        };
        let hpa = AverageObject::read(spec, compat).map_err(|error| with_name(error.into()))?;
        let simulate = |period| PodCounts::simulate(&hpa, &record, period).map_err(with_name);
        rows.push(simulate(None)?.row(name, &record, &recorded_hpa));
        if let Some(seconds) = alternatives.sync_period {
            rows.push(simulate(Some(Duration::from_secs(seconds)))?.row(
                &format!("{name}, every {seconds} s"),
                &record,
                &recorded_hpa,
            ));
        }
    }

    for scaler in &alternatives.policies {
        rows.push(pod_counts::with_policy(*scaler, &recorded_hpa, &record)?.row(
            &scaler.to_string(),
            &record,
            &recorded_hpa,
        ));
    }

    Ok(WhatIf {
        autoscaler: record.name.clone(),
        version: record.version.clone(),
        looks: record.syncs.len(),
        alike: reproduced_decisions,
        start: record.pod_start_time.as_nanos() as f64 / 1e9,
        rows,
    })
}

/// How many recorded decisions the model reproduces from the inputs that the live autoscaler saw.
fn count_reproduced_decisions(recorded_hpa: &AverageObject, record: &Record) -> usize {
    let to_reconcile = |sync: &RecordedSync| Reconcile {
        at: Instant::from_nanos(sync.at.0),
        scale: scale(sync.pods.wanted, sync.pods.serving),
        metrics: metrics(recorded_hpa, sync, sync.pods),
        live: Some(Live {
            desired: sync.desired as i32,
            ..Live::default()
        }),
    };
    let reconciles: Vec<Reconcile> = record.syncs.iter().map(to_reconcile).collect();
    let model_decisions = replay(&recorded_hpa.spec, &reconciles);
    let pairs = model_decisions.iter().zip(&record.syncs);
    pairs
        .filter(|(model, live)| model.desired == Some(live.desired as i32))
        .count()
}

/// The workload's `scale` subresource, as the autoscaler reads it.
fn scale(requested: u32, ready: u32) -> Scale {
    Scale {
        requested: requested as i32,
        existing: requested as i32,
        ready: ready as i32,
        selector: Selector::Valid,
    }
}

/// The metrics that an autoscaler with these `pods` would read. The same share of pods as in the record is too busy to answer
/// probes, and is not counted.
fn metrics(hpa: &AverageObject, sync: &RecordedSync, pods: Size) -> Vec<Metric> {
    let Size {
        serving, starting, ..
    } = pods;
    let busy = serving * sync.pods.unready / sync.pods.serving.max(1);
    // At least one pod is ready and has a sample, so that there is an average.
    let ready = (serving - busy).max(1);
    let without_sample = pods.unmeasured.min(ready - 1);
    let per_metric = hpa.metrics.iter().map(|(name, target)| {
        let pod = |state, usage| PodSample {
            state,
            usage,
            request: Some(POD_RESOURCE_REQUEST),
        };
        let reading = sync.total_usage(name, *target).map(|total_usage| {
            let usage = total_usage / i64::from(ready);
            let counted = std::iter::repeat_n(
                pod(PodState::Counted, Some(usage)),
                (ready - without_sample) as usize,
            );
            let uncounted = std::iter::repeat_n(
                pod(PodState::Unready, None),
                (busy + starting + without_sample) as usize,
            );
            PodReading {
                pods: counted.chain(uncounted).collect(),
                unmatched_samples: Vec::new(),
            }
        });
        Metric::Resource {
            target: *target,
            reading: reading.ok_or_else(|| "it was not recorded".to_owned()),
        }
    });
    per_metric.collect()
}

/// The load per pod as a multiple of the target, with `ready` pods; the maximum over all metrics.
fn load_over_target(hpa: &AverageObject, sync: &RecordedSync, ready: u32) -> f64 {
    let ratios = hpa.metrics.iter().filter_map(|(name, target)| {
        let target_usage = match target {
            PodTarget::Utilization(percent) => i64::from(*percent) * POD_RESOURCE_REQUEST / 100,
            PodTarget::AverageValue(value) => *value,
        };
        let total_usage = sync.total_usage(name, *target)? as f64;
        Some(total_usage / f64::from(ready.max(1)) / target_usage.max(1) as f64)
    });
    ratios.fold(0.0, f64::max)
}

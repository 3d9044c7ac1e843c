//! What other settings of an autoscaler would have done with the load that a workload had.
//!
//! First the recorded decisions are decided again by the model of the HorizontalPodAutoscaler, to see how far it can be believed. Then the
//! model scales pods of its own: it reads what all pods together used when the live autoscaler looked, divided by the pods that it would have
//! had. So the load is taken to be the same however it is served. That is not so while pods had more to do than they could: they then used
//! less than the load wanted.

mod course;
mod policies;
mod record;
#[cfg(test)]
mod tests;

use serde::Serialize;
use serde_json::Value;
use tally_autoscale::hpa::replay::{Live, Look as Decision, replay};
use tally_autoscale::hpa::{
    AverageObject, Compat, Metric, PodReading, PodSample, PodState, PodTarget, Scale, Selector,
};
use tally_capture::WorkloadLine;
use tally_model::{Instant, Scaler};

use course::Course;
use record::{Look, Record, Size};

/// Thousandths that every pod is taken to request, where a metric is a share of the request.
const REQUEST: i64 = 1000;

/// Settings to try.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    /// For people.
    pub name: String,
    /// The `spec` of a HorizontalPodAutoscaler.
    pub spec: Value,
}

/// Everything that is to be tried.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Others {
    /// Other autoscalers.
    pub settings: Vec<Settings>,
    /// Seconds between the looks of another controller, at least 1.
    pub sync_period: Option<u64>,
    /// Policies that are no HorizontalPodAutoscaler.
    pub policies: Vec<Scaler>,
}

/// A recorded autoscaler and what others would have done.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Tried {
    /// The object's name.
    pub autoscaler: String,
    /// The version of its cluster: `v1.20.2`.
    pub version: String,
    /// How many recorded decisions were decided again.
    pub looks: usize,
    /// How many of them alike.
    pub alike: usize,
    /// How long a new pod took until it was ready, in seconds.
    pub start: f64,
    /// What happened; then what the same settings do in the model; then the others.
    pub rows: Vec<Row>,
}

/// What came of some settings.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Row {
    /// Whose.
    pub settings: String,
    /// When more pods were first asked for, in seconds since the trial began.
    pub grew: Option<f64>,
    /// Most pods that were asked for.
    pub most: u32,
    /// Pods times the seconds that they were there.
    pub pod_seconds: f64,
    /// Seconds in which ready pods had more to do than the recorded autoscaler's target.
    pub above_target: f64,
    /// How often it changed direction.
    pub flaps: usize,
}

/// Tries `others` on the record of a trial.
///
/// # Errors
/// What is missing in the record, or what of some settings cannot be modelled.
pub fn try_settings(lines: &[WorkloadLine], others: &Others) -> Result<Tried, String> {
    let record = Record::of(lines)?;
    let compat = Compat::parse(&record.version).ok_or_else(|| {
        let known = Compat::NAMES;
        format!(
            "Kubernetes {:?} is not modelled: known are {known}",
            record.version
        )
    })?;
    let found = AverageObject::read(&record.spec, compat)?;
    let alike = agreement(&found, &record);
    let mut rows = vec![record.course.row("what happened", &record, &found)];
    let same = Settings {
        name: "the same, by the model".to_owned(),
        spec: record.spec.clone(),
    };
    for Settings { name, spec } in [&same].into_iter().chain(&others.settings) {
        let fails = |problem: String| format!("{name}: {problem}");
        let object = AverageObject::read(spec, compat).map_err(fails)?;
        let play = |period| Course::play(&object, &record, period).map_err(fails);
        rows.push(play(None)?.row(name, &record, &found));
        if let Some(seconds) = others.sync_period {
            rows.push(play(Some(seconds * 1_000_000_000))?.row(
                &format!("{name}, every {seconds} s"),
                &record,
                &found,
            ));
        }
    }
    for scaler in &others.policies {
        rows.push(policies::play(*scaler, &found, &record)?.row(&scaler.to_string(), &record, &found));
    }
    Ok(Tried {
        autoscaler: record.name.clone(),
        version: record.version.clone(),
        looks: record.looks.len(),
        alike,
        start: record.start as f64 / 1e9,
        rows,
    })
}

/// How many recorded decisions the model makes alike, each from what the live autoscaler saw.
fn agreement(found: &AverageObject, record: &Record) -> usize {
    let decision = |look: &Look| Decision {
        at: Instant::from_nanos(look.at),
        scale: scale(look.pods.wanted, look.pods.serving),
        metrics: metrics(found, look, look.pods),
        live: Some(Live {
            desired: look.desired as i32,
            ..Live::default()
        }),
    };
    let looks: Vec<Decision> = record.looks.iter().map(decision).collect();
    let decided = replay(&found.spec, &looks);
    let pairs = decided.iter().zip(&record.looks);
    pairs
        .filter(|(model, live)| model.desired == Some(live.desired as i32))
        .count()
}

fn scale(asked: u32, ready: u32) -> Scale {
    Scale {
        spec: asked as i32,
        status: asked as i32,
        ready: ready as i32,
        selector: Selector::Valid,
    }
}

/// The metrics as an autoscaler reads them that has these `pods`. As large a share of its pods is too busy to answer
/// their probes as was in the record, and does not count.
fn metrics(object: &AverageObject, look: &Look, pods: Size) -> Vec<Metric> {
    let Size {
        serving, starting, ..
    } = pods;
    let busy = serving * look.pods.unready / look.pods.serving.max(1);
    let ready = (serving - busy).max(1);
    let new = pods.unmeasured.min(ready - 1);
    let each = object.metrics.iter().map(|(name, target)| {
        let pod = |state, usage| PodSample {
            state,
            usage,
            request: Some(REQUEST),
        };
        let reading = look.used(name, *target).map(|all| {
            let usage = all / i64::from(ready);
            let counted = std::iter::repeat_n(pod(PodState::Counted, Some(usage)), (ready - new) as usize);
            let others = std::iter::repeat_n(pod(PodState::Unready, None), (busy + starting + new) as usize);
            PodReading {
                pods: counted.chain(others).collect(),
                superfluous: Vec::new(),
            }
        });
        Metric::Resource {
            target: *target,
            reading: reading.ok_or_else(|| "it was not recorded".to_owned()),
        }
    });
    each.collect()
}

/// How many times its target each of `ready` pods had to do; the largest of all metrics.
fn pressure(object: &AverageObject, look: &Look, ready: u32) -> f64 {
    let each = object.metrics.iter().filter_map(|(name, target)| {
        let wanted = match target {
            PodTarget::Utilization(percent) => i64::from(*percent) * REQUEST / 100,
            PodTarget::AverageValue(value) => *value,
        };
        let all = look.used(name, *target)? as f64;
        Some(all / f64::from(ready.max(1)) / wanted.max(1) as f64)
    });
    each.fold(0.0, f64::max)
}

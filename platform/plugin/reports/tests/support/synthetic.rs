//! The synthetic run, as a run of the platform: with layers, scale-ups and certificates.

use serde_json::{Value, json};
use tally_history::{Sample, TrialTime};
use tally_model::{Instant, Layer, Observation, SetId, Step};
use tally_platform_history::{LayerSample, LayerTimes, scale_ups, scale_ups_of};
use tally_reports::{Attachment, Correctness, RunReport, TrialReport};

use crate::service::{self, MS, SECOND, burst, noise, quantiles};

pub(crate) const SUBJECT: &str = "platform";
/// Those of a service, queue depth and sets.
pub(crate) const CHARTS: usize = 7;
pub(crate) const PANELS: &[&str] = &["load", "ready workers", "latency"];

fn sample(n: u64, seconds: u64) -> Sample {
    let s = n / 2;
    let busy = burst(s, seconds);
    let early = s as f64 / (seconds as f64) < 0.33;
    let depth =
        |share: u64| ((busy * if early { 120.0 } else { 12.0 }) as u64 + noise(n + share, 4)) * share / 4;
    let grown = if busy > 0.0 && !early { 4 } else { 1 };
    let starting = if busy > 0.0 && early { 3 } else { 0 };
    Sample::from(LayerSample {
        at: TrialTime(n * SECOND / 2),
        visible: [depth(4), depth(1), depth(2), depth(1), 0, 0],
        in_flight: [2, 1, 1, 0, 0, 0],
        ready: [grown, 1, grown.min(2), 1, 0, 0],
        starting: [starting, 0, starting.min(1), 0, 0, 0],
        pending: 12 + depth(4),
        rss: [48 << 20, 21 << 20, 73 << 20],
    })
}

/// One scale-up of a layer from 1 to `sets` sets, and back.
fn push_scale_up(operation: Layer, sets: u32, seconds: u64, events: &mut Vec<Observation>) {
    let at = |share: f64| Instant::from_nanos((seconds as f64 * share * 1e9) as u64);
    let layer = |share: f64, step: Step| Observation::new(at(share), step).with_layer(operation);
    let decision = |share: f64, sets: u32| layer(share, Step::Decision).with_value(f64::from(sets));
    events.push(decision(0.0, 1));
    events.push(layer(0.25, Step::Onset));
    events.push(layer(0.251, Step::OverThreshold));
    events.push(layer(0.26, Step::MetricVisible));
    events.push(decision(0.26, 2));
    events.push(decision(0.28, sets));
    for number in 1..sets {
        let set = SetId {
            layer: operation,
            number,
        };
        let later = 0.001 * f64::from(number);
        events.push(Observation::new(at(0.281 + later), Step::CallAccepted).with_set(set));
        events.push(Observation::new(at(0.321 + later), Step::PodStarted).with_set(set));
        events.push(Observation::new(at(0.33 + later), Step::SetReady).with_set(set));
        events.push(Observation::new(at(0.335 + later), Step::FirstAnswer).with_set(set));
    }
    events.push(layer(0.4, Step::BacklogDrained));
    events.push(decision(0.52, 2));
    events.push(decision(0.58, 1));
}

pub(crate) fn events(seconds: u64) -> Vec<Observation> {
    let mut events = Vec::new();
    push_scale_up(Layer::Add, 4, seconds, &mut events);
    push_scale_up(Layer::Mul, 2, seconds, &mut events);
    events.sort_by_key(|event| event.at);
    events
}

/// What an experiment with this policy resolves to, as far as comparisons look at it.
pub(crate) fn settings(scaler: &str) -> Value {
    let time = |nanos: u64| json!({ "secs": 0, "nanos": nanos });
    json!({
        "name": "burst", "seed": 42, "phases": { "warmup": time(3), "measure": time(4), "drain": time(5) },
        "platform": {
            "scaler": scaler, "protocol": "collect", "replicas": 4, "bounds": { "min": 1, "max": 8 },
            "limits": { "pending": 20_000 }, "work": vec![json!({ "kind": "delay", "mean": time(20_000_000) }); 4],
            "timing": { "scale_tick": time(100_000_000), "task_timeout": time(5) },
        },
    })
}

/// Slows down the scale-ups of a trial too.
pub(crate) fn slow_down(trial: &mut TrialReport, factor: f64, noise: f64) {
    service::slow_down(trial, factor, noise);
    let mut all = scale_ups_of(&trial.summary);
    for scale_up in &mut all {
        let onset = scale_up.stages[0].unwrap_or(0);
        for at in scale_up.stages.iter_mut().skip(2).flatten() {
            *at = onset + ((*at - onset) as f64 * factor) as u64;
        }
    }
    trial.summary.extra.set("scale_ups", &all);
}

pub(crate) fn trial(number: u32, seconds: u64) -> TrialReport {
    let mut trial = service::trial(number, seconds);
    let layer = |(n, operation)| LayerTimes {
        operation,
        queue_wait: quantiles(9_000 - n as u64 * 2_000, (2 + 3 * n as u64) * MS),
        compute: quantiles(9_000 - n as u64 * 2_000, 24 * MS),
        operations: None,
    };
    let layers: Vec<LayerTimes> = Layer::OPERATORS.into_iter().enumerate().map(layer).collect();
    trial.summary.extra.set("layers", &layers);
    trial.summary.extra.set("scale_ups", &scale_ups(&events(seconds)));
    for window in &mut trial.summary.windows {
        let p50 = window.latency.p50;
        window.extra.set(
            "view_changes",
            &u64::from(window.name == "always" || window.name == "during"),
        );
        for (key, p50) in [
            ("queue_wait", 3 * MS),
            ("dag_wait", p50),
            ("critical_path", 5 * MS),
        ] {
            window.extra.set(key, &quantiles(window.counts.answered, p50));
        }
    }
    trial.samples = (0..seconds * 2).map(|n| sample(n, seconds)).collect();
    trial.attachment = Attachment::new(events(seconds));
    let found = trial.correctness.insert(Correctness {
        accepted: 12_031,
        answered: 12_019,
        ..Correctness::default()
    });
    found.extra.set("certificates_audited", &4_000);
    found.extra.set("certificates_total", &31_044);
    trial
}

pub(crate) fn run(seconds: u64) -> RunReport {
    RunReport {
        trials: vec![trial(1, seconds)],
        ..service::run(seconds)
    }
}

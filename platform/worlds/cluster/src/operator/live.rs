//! Records the decisions of live autoscalers and the sizes of the Deployments that they scale. Each scales one layer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;
use tally_kubernetes::Change;
use tally_model::{Instant, Layer, Observation, Step};
use tally_platform_kubernetes::{ApiClient, AutoscalerSummary, Autoscalers, DeploymentSummary};
use tally_ports::Clock;
use tally_runtime::SystemClock;

use super::{Shared, WORKERS_NAMESPACE, platform_selector};

/// Most facts kept: enough for days of four autoscalers that decide every 15 s.
const FACTS_MAX: usize = 200_000;

/// A change of an autoscaler or of its Deployment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LiveFact {
    /// The new state of a HorizontalPodAutoscaler.
    Autoscaler(AutoscalerSummary),
    /// The new state of a Deployment.
    Deployment(DeploymentSummary),
}

/// The observed changes with their times, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Observed(Vec<(Instant, LiveFact)>);

impl Observed {
    fn record(&mut self, at: Instant, fact: LiveFact) {
        if self.0.len() < FACTS_MAX {
            self.0.push((at, fact));
        }
    }

    /// Drops the facts of a deleted autoscaler: it belonged to an earlier platform.
    fn forget(&mut self, name: &str) {
        self.0
            .retain(|(_, fact)| !matches!(fact, LiveFact::Autoscaler(autoscaler) if autoscaler.name == name));
    }

    pub(crate) fn all(&self) -> Vec<(Instant, LiveFact)> {
        self.0.clone()
    }
}

/// Records the sizes of Deployments.
pub(crate) async fn watch_deployments(api: ApiClient, shared: Arc<Shared>) {
    let clock = SystemClock::start();
    let mut facts = api.watch_deployments(WORKERS_NAMESPACE, &platform_selector());
    while let Some(changes) = facts.next().await {
        for change in changes {
            if let Change::Applied(fact) = change {
                shared.with_view(|view| {
                    view.observed_facts
                        .record(clock.now(), LiveFact::Deployment(fact));
                });
            }
        }
    }
}

/// Observes what Kubernetes' own autoscaler decides: a change of the number of pods that it wants.
pub(crate) async fn watch_autoscalers(autoscalers: Autoscalers, shared: Arc<Shared>) {
    let clock = SystemClock::start();
    let mut last_states = LastStates::default();
    let mut facts = autoscalers.watch();
    while let Some(changes) = facts.next().await {
        let now = clock.now();
        for change in changes {
            match change {
                Change::Applied(fact) => {
                    let mut new_observations = last_states.update(now, &fact);
                    if let Some(layer) = layer_above_target(&new_observations) {
                        new_observations.extend(observe_sample_age(&autoscalers, layer, now).await);
                    }
                    shared.with_view(|view| {
                        view.observations.extend(new_observations);
                        view.autoscalers.insert(fact.name.clone(), fact.clone());
                        view.observed_facts.record(now, LiveFact::Autoscaler(fact));
                    });
                }
                Change::Deleted(fact) => shared.with_view(|view| {
                    view.autoscalers.remove(&fact.name);
                    view.observed_facts.forget(&fact.name);
                }),
            }
        }
        shared.changed.notify_all();
    }
}

/// The layer whose CPU use an autoscaler has just read as above its target.
fn layer_above_target(new_observations: &[Observation]) -> Option<Layer> {
    let visible = new_observations
        .iter()
        .find(|observation| observation.step == Step::MetricVisible)?;
    visible.operation
}

/// The age of the sample on which an autoscaler acted at `now`; none if it is unknown.
async fn observe_sample_age(autoscalers: &Autoscalers, layer: Layer, now: Instant) -> Option<Observation> {
    let sampled_at = autoscalers
        .oldest_sample_time(layer)
        .await
        .inspect_err(|error| tracing::debug!(%error, "the age of a sample is not known"));
    let age_seconds = age_seconds(&sampled_at.ok()??, now)?;
    let sampled = Observation::new(now, Step::MetricSampled).with_layer(layer);
    Some(sampled.with_value(age_seconds))
}

/// Seconds from an RFC 3339 time to `now`, which counts from the Unix epoch; 0 if that clock is ahead.
fn age_seconds(sampled_at: &str, now: Instant) -> Option<f64> {
    let sampled_at: jiff::Timestamp = sampled_at.parse().ok()?;
    let sampled_at = u64::try_from(sampled_at.as_nanosecond()).ok()?;
    Some(now.since(Instant::from_nanos(sampled_at)).as_secs_f64())
}

/// The last state of each layer's autoscaler.
#[derive(Debug, Default)]
struct LastStates {
    desired_pods: BTreeMap<Layer, u32>,
    above_target: BTreeSet<Layer>,
}

impl LastStates {
    /// Records the new state of an autoscaler, and returns what changed: CPU use rose above the target, or it wants
    /// another number of pods. CPU use is reported first, because it causes the decision.
    fn update(&mut self, now: Instant, fact: &AutoscalerSummary) -> Vec<Observation> {
        let Some(layer) = fact.operation.as_deref().and_then(Layer::from_name) else {
            return Vec::new();
        };
        let observe = |step, value| Observation::new(now, step).with_layer(layer).with_value(value);
        let mut new_observations = Vec::new();
        let percent_above_target = fact
            .utilization()
            .filter(|percent| cpu_target(fact).is_none_or(|target| *percent > target));
        if let Some(percent) = percent_above_target {
            let has_just_risen = self.above_target.insert(layer);
            if has_just_risen {
                let note = format!("HorizontalPodAutoscaler {} read this percentage", fact.name);
                new_observations.push(observe(Step::MetricVisible, percent as f64).with_note(note));
            }
        } else {
            self.above_target.remove(&layer);
        }
        // An autoscaler reports 0 before its first sync, which is no decision.
        if fact.desired == 0 {
            return new_observations;
        }
        let previously_desired = self.desired_pods.insert(layer, fact.desired);
        if previously_desired != Some(fact.desired) {
            let note = format!("HorizontalPodAutoscaler {} at {} pod(s)", fact.name, fact.current);
            new_observations.push(observe(Step::Decision, f64::from(fact.desired)).with_note(note));
        }
        new_observations
    }
}

/// The CPU target of an autoscaler, in percent.
fn cpu_target(fact: &AutoscalerSummary) -> Option<i64> {
    let target = |metric: &Value| metric["resource"]["target"]["averageUtilization"].as_i64();
    fact.spec["metrics"].as_array()?.iter().find_map(target)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn fact(desired: u32, percent: Option<i64>) -> AutoscalerSummary {
        let of = |what: &str, value| json!([{ "type": "Resource", "resource": { what: { "averageUtilization": value } } }]);
        AutoscalerSummary {
            name: "worker-mul".into(),
            operation: Some("mul".into()),
            desired,
            current: 1,
            spec: json!({ "metrics": of("target", json!(50)) }),
            metrics: percent.map_or(Value::Null, |percent| of("current", json!(percent))),
            conditions: Vec::new(),
            last_scale_time: None,
            is_scaling_active: Some(true),
            scaling_active_reason: String::new(),
        }
    }

    /// A sample's age follows from its timestamp; a timestamp in the future gives age 0.
    #[test]
    fn sample_age_follows_from_its_timestamp() {
        let now = Instant::from_nanos(1_795_843_310_250_000_000);
        assert_eq!(age_seconds("2026-11-28T05:21:35Z", now), Some(15.25));
        assert_eq!(age_seconds("2026-11-28T05:21:51Z", now), Some(0.0));
        assert_eq!(age_seconds("yesterday", now), None);
    }

    /// CPU use above the target is reported once until it has fallen below again, and before the decision that it causes.
    #[test]
    fn a_busy_cpu_is_noticed_before_the_decision() {
        let mut last_states = LastStates::default();
        let now = Instant::from_nanos(5);
        let mut steps = |desired, percent| -> Vec<(Step, Option<f64>)> {
            let new_observations = last_states.update(now, &fact(desired, percent));
            new_observations
                .into_iter()
                .map(|one| (one.step, one.value))
                .collect()
        };
        assert_eq!(steps(0, None), []);
        assert_eq!(steps(1, Some(50)), [(Step::Decision, Some(1.0))]);
        assert_eq!(
            steps(3, Some(140)),
            [(Step::MetricVisible, Some(140.0)), (Step::Decision, Some(3.0))]
        );
        assert_eq!(steps(3, Some(60)), []);
        assert_eq!(steps(3, Some(20)), []);
        assert_eq!(steps(3, Some(51)), [(Step::MetricVisible, Some(51.0))]);
    }

    /// Decisions of an earlier platform's autoscaler are not attributed to this platform.
    #[test]
    fn an_autoscaler_that_is_gone_is_forgotten() {
        let mut observed_facts = Observed::default();
        let now = Instant::from_nanos(5);
        observed_facts.record(now, LiveFact::Autoscaler(fact(1, None)));
        observed_facts.record(now, LiveFact::Deployment(DeploymentSummary::default()));
        observed_facts.forget("worker-mul");
        assert_eq!(
            observed_facts.all(),
            [(now, LiveFact::Deployment(DeploymentSummary::default()))]
        );
    }
}

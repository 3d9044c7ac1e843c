//! Converts observations of live autoscalers into lines of `hpa.jsonl`.

use std::collections::BTreeMap;

use serde_json::Value;
use tally_history::HpaCondition;
use tally_model::{Instant, Layer, Observation, Step};
use tally_platform_cluster::{AutoscalerSummary, LiveFact};
use tally_platform_history::{HPA_SETTLE_TIME, HpaFact, HpaLine};

/// Every line in the order of time, without metrics so recent that their effect may not be known. `trial_start` and
/// `now` are in wall-clock nanoseconds.
pub(super) fn lines(
    server_version: String,
    changes: Vec<(Instant, LiveFact)>,
    observations: &[Observation],
    trial_start: u64,
    now: u64,
) -> Vec<HpaLine> {
    let mut lines = vec![HpaLine {
        at: 0,
        fact: HpaFact::Server(server_version),
    }];

    let mut last_specs = BTreeMap::new();
    for (at, fact) in changes {
        let at = since_trial_start(at, trial_start);
        match fact {
            LiveFact::Autoscaler(fact) => {
                let facts = autoscaler_facts(fact, &mut last_specs);
                lines.extend(facts.into_iter().map(|fact| HpaLine { at, fact }));
            }
            LiveFact::Deployment(fact) => lines.push(HpaLine {
                at,
                fact: HpaFact::Deployment {
                    name: fact.name,
                    wanted: fact.desired,
                    there: fact.current,
                    ready: fact.ready,
                },
            }),
        }
    }

    let is_settled = |observation: &&Observation| (observation.at + HPA_SETTLE_TIME).as_nanos() <= now;
    lines.extend(
        observations
            .iter()
            .filter(is_settled)
            .filter_map(|observation| metric_line(observation, trial_start)),
    );

    lines.sort_by_key(|line| line.at);
    lines
}

/// The facts about an autoscaler: its spec if that changed, then its status.
fn autoscaler_facts(autoscaler: AutoscalerSummary, last_specs: &mut BTreeMap<String, Value>) -> Vec<HpaFact> {
    let mut facts = Vec::new();
    let operation = autoscaler.operation.as_deref().and_then(Layer::from_name);
    if let Some(operation) = operation
        && last_specs.get(&autoscaler.name) != Some(&autoscaler.spec)
    {
        last_specs.insert(autoscaler.name.clone(), autoscaler.spec.clone());
        facts.push(HpaFact::Object {
            name: autoscaler.name.clone(),
            operation,
            spec: autoscaler.spec,
        });
    }
    let conditions = autoscaler.conditions.into_iter().map(|condition| HpaCondition {
        kind: condition.kind,
        status: condition.status,
        reason: condition.reason,
        message: condition.message,
    });
    facts.push(HpaFact::Status {
        name: autoscaler.name,
        desired: autoscaler.desired,
        current: autoscaler.current,
        metrics: autoscaler.metrics,
        conditions: conditions.collect(),
        last_scale: autoscaler.last_scale_time,
    });
    facts
}

/// The line for a response of the metrics adapter; `None` for any other observation.
fn metric_line(observation: &Observation, trial_start: u64) -> Option<HpaLine> {
    let (Step::MetricServed, Some(operation), Some(metric)) =
        (observation.step, observation.operation, &observation.metric)
    else {
        return None;
    };
    Some(HpaLine {
        at: since_trial_start(observation.at, trial_start),
        fact: HpaFact::Answer {
            operation,
            metric: metric.clone(),
            value: observation.value,
        },
    })
}

/// Nanoseconds since the start of the trial; negative for an earlier time.
fn since_trial_start(at: Instant, trial_start: u64) -> i64 {
    at.as_nanos()
        .cast_signed()
        .wrapping_sub(trial_start.cast_signed())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// A served value is written with its metric. It is left out if its status may still come, or if it does not name its
    /// object.
    #[test]
    fn served_metrics_are_recorded_once_settled() {
        let begin = Instant::ZERO + Duration::from_mins(10);
        let served = |seconds| {
            Observation::new(begin + Duration::from_secs(seconds), Step::MetricServed)
                .with_layer(Layer::Mul)
                .with_value(9.0)
        };
        let observations = [
            served(1).with_metric("tally_layer_depth").with_note("a: b"),
            served(2),
            served(10).with_metric("tally_layer_depth"),
        ];
        let now = begin + Duration::from_secs(9) + HPA_SETTLE_TIME;
        let facts = lines(
            "v1.33.0".to_owned(),
            Vec::new(),
            &observations,
            begin.as_nanos(),
            now.as_nanos(),
        );
        let metric_line = HpaLine {
            at: 1_000_000_000,
            fact: HpaFact::Answer {
                operation: Layer::Mul,
                metric: "tally_layer_depth".to_owned(),
                value: Some(9.0),
            },
        };
        assert_eq!(facts[1..], [metric_line]);
    }
}

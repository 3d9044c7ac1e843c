//! A program of the user's own in the place of the workload's autoscaler.
//!
//! Tally periodically writes a `Query` to the program as a line of JSON. The program answers with a number of pods,
//! which Tally applies within the bounds of the original autoscaler.

use std::sync::Arc;
use std::time::{Duration, Instant};

use kube::Api;
use kube::api::{ListParams, Patch, PatchParams};
use kube::core::DynamicObject;
use serde::Serialize;
use serde_json::{Value, json};
use tally_config::{Service, Workload};
use tally_history::{HpaCondition, PROGRAM, WorkloadFact};
use tally_supervisor::{Coprocess, Script};
use tally_trial::TrialError;

use crate::pressure::quantity;
use crate::view::View;

/// Interval between two queries to the program.
const QUERY_INTERVAL: Duration = Duration::from_secs(5);
/// How long a query waits for its answer; a later answer is used at the next query.
pub(crate) const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// The program that `scaler` names, if it names one.
pub(crate) fn program(service: &Service, workload: &Workload) -> Result<Option<Script>, TrialError> {
    let line = workload.scaler.as_deref();
    let found = line.map(|line| Script::find(line, &service.folder)).transpose();
    found.map_err(|what| {
        TrialError::input(
            what.to_string(),
            "`scaler` is a program beside the experiment, such as ./mine.py",
        )
    })
}

/// The autoscaler with a target that does not exist, so that it scales nothing but keeps its settings.
pub(crate) fn parked(found: &DynamicObject) -> DynamicObject {
    let mut parked = found.clone();
    let target = &mut parked.data["spec"]["scaleTargetRef"]["name"];
    *target = json!(format!(
        "{}-has-another-scaler",
        target.as_str().unwrap_or_default()
    ));
    parked
}

/// The least and the most pods that the autoscaler as found allows.
pub(crate) fn bounds(autoscaler: &DynamicObject) -> [u32; 2] {
    let spec = &autoscaler.data["spec"];
    let replicas = |key: &str| spec[key].as_u64().map_or(1, |pods| pods as u32);
    let min = replicas("minReplicas");
    let max = replicas("maxReplicas").max(min);
    [min, max]
}

/// One line for the program.
#[derive(Debug, Serialize)]
struct Query {
    /// Seconds since the trial began.
    time: f64,
    /// Pods that take requests.
    ready: u32,
    /// Pods that are asked for.
    wanted: u32,
    min: u32,
    max: u32,
    /// Cores used by all pods together; none without permission to read metrics.
    cpu: Option<f64>,
}

/// Asks the program and does what it says.
pub(crate) struct Scaler {
    /// Objects of the workload's kind.
    pub(crate) workloads: Api<DynamicObject>,
    /// The workload's name.
    pub(crate) name: String,
    /// The pods' resource usage.
    pub(crate) pod_metrics: Api<DynamicObject>,
    /// The label selector of the pods.
    pub(crate) labels: String,
    /// The minimum and maximum number of pods.
    pub(crate) bounds: [u32; 2],
    pub(crate) view: Arc<View>,
}

impl Scaler {
    /// Scales the workload to `pods`.
    pub(crate) async fn scale_to(&self, pods: u32) -> Result<(), kube::Error> {
        let change = json!({ "spec": { "replicas": pods } });
        let parameters = PatchParams::default();
        self.workloads
            .patch_scale(&self.name, &parameters, &Patch::Merge(&change))
            .await
            .map(|_| ())
    }

    /// Runs until it is dropped.
    pub(crate) async fn run(self, start: Instant, mut program: Coprocess) {
        let mut ticks = tokio::time::interval(QUERY_INTERVAL);
        let mut last_error = String::new();
        loop {
            ticks.tick().await;
            let cpu = self.used_cores().await;
            let (ready, wanted) = self.view.with(|state| {
                (
                    state.ready().count() as u32,
                    state.size.map_or(0, |[wanted, ..]| wanted),
                )
            });
            let [min, max] = self.bounds;
            let query = Query {
                time: start.elapsed().as_secs_f64(),
                ready,
                wanted,
                min,
                max,
                cpu,
            };
            let Ok(query) = serde_json::to_string(&query) else {
                return;
            };

            // The program may take its time; watches of the workload must not wait for it.
            let joined = tokio::task::spawn_blocking(move || (program.ask(&query), program)).await;
            let Ok((answer, returned_program)) = joined else {
                return;
            };
            program = returned_program;

            let decision = match answer {
                // The program has not answered yet.
                Ok(None) => continue,
                Ok(Some(line)) => parse_pod_count(&line),
                Err(error) => Err(error.to_string()),
            };
            let pods = match decision {
                Ok(pods) => pods.clamp(min, max),
                Err(error) => {
                    if last_error != error {
                        self.view
                            .update(Instant::now(), [no_decision_status(wanted, &error)]);
                        last_error = error;
                    }
                    continue;
                }
            };

            if pods != wanted
                && let Err(error) = self.scale_to(pods).await
            {
                self.view
                    .update(Instant::now(), [no_decision_status(wanted, &error.to_string())]);
            }
        }
    }

    async fn used_cores(&self) -> Option<f64> {
        let list = ListParams::default().labels(&self.labels);
        let pods = self.pod_metrics.list(&list).await.ok()?.items;
        let containers = pods
            .iter()
            .flat_map(|pod| pod.data["containers"].as_array().into_iter().flatten());
        let used: Vec<f64> = containers
            .filter_map(|container| quantity(&container["usage"]["cpu"]))
            .collect();
        (!used.is_empty()).then(|| used.iter().sum())
    }
}

/// Parses the program's answer; fractions are rounded up to whole pods.
fn parse_pod_count(answer: &str) -> Result<u32, String> {
    let number: Option<f64> = answer.trim().parse().ok();
    let number = number.filter(|number| number.is_finite());
    number.map(|number| number.ceil() as u32).ok_or_else(|| {
        format!(
            "it answered `{}`, which is not a number",
            answer.trim().escape_debug()
        )
    })
}

/// What the record says when the program did not decide.
fn no_decision_status(wanted: u32, error: &str) -> WorkloadFact {
    WorkloadFact::Status {
        desired: wanted,
        pressure: None,
        age: None,
        metrics: Value::Null,
        conditions: vec![HpaCondition {
            kind: PROGRAM.to_owned(),
            status: "False".to_owned(),
            reason: "NoDecision".to_owned(),
            message: error.to_owned(),
        }],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The parked autoscaler has no other target, keeps its bounds, and answers are whole pods.
    #[test]
    fn a_program_takes_the_place_of_an_autoscaler() {
        let found = json!({
            "metadata": { "name": "h" },
            "spec": { "minReplicas": 2, "maxReplicas": 5, "scaleTargetRef": { "kind": "Deployment", "name": "checkout" } },
        });
        let found: DynamicObject = serde_json::from_value(found).unwrap();
        let parked = parked(&found);
        assert_eq!(
            parked.data["spec"]["scaleTargetRef"]["name"],
            "checkout-has-another-scaler"
        );
        assert_eq!(bounds(&parked), [2, 5]);
        assert_eq!(parse_pod_count(" 2.1\n"), Ok(3));
        assert_eq!(parse_pod_count("-4"), Ok(0));
        assert!(parse_pod_count("NaN").is_err() && parse_pod_count("two").is_err());
    }
}

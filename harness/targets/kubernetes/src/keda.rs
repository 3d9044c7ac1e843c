//! Makes sure that KEDA's HorizontalPodAutoscaler follows its ScaledObject, in a trial and after it.
//!
//! The API server accepting a ScaledObject proves little (kedacore/keda, `controllers/keda/hpa.go`). If the operator cannot build
//! a trigger, it sets `Ready=False` and leaves the old HPA in place. Before 2.18.2 it also ignores fields that were only removed,
//! so a `behavior` stays in the HPA.

use std::time::Duration;

use kube::ResourceExt as _;
use kube::api::ListParams;
use kube::core::DynamicObject;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tally_core::Context;
use tally_kubernetes::Error;
use tally_supervisor::Poller;

use crate::autoscaler::{Autoscalers, Kind, max_replicas, min_replicas};
use crate::server::Server;

/// How long the operator may take to create or update an HPA.
const HPA_UPDATE_TIMEOUT: Duration = Duration::from_mins(1);
/// How long the operator gets before Tally believes a rejection, or sets `behavior` itself. Conditions do not say which
/// generation they are about, and a reconcile that loses a write conflict also sets `Ready=False` for a moment.
const OPERATOR_GRACE: Duration = Duration::from_secs(5);
/// An operator that ignores a change produces no event, so its objects are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The HPA of a ScaledObject before a trial.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct OriginalHpa {
    pub(crate) name: String,
    pub(crate) spec: Value,
}

/// Why the HPA is not what its ScaledObject asks for.
#[derive(Debug, PartialEq)]
enum Mismatch {
    /// The operator rejects the ScaledObject, with this reason.
    Rejected(String),
    NoHpa,
    /// This field of the HPA's spec differs.
    Field(&'static str),
    /// Only `behavior` differs.
    Behavior,
}

/// Waits until the HPA of the ScaledObject `name` has its settings. Returns why it does not, if so.
pub(crate) fn await_hpa(
    server: &Server,
    namespace: &str,
    name: &str,
    cx: &dyn Context,
) -> Result<Option<String>, Error> {
    let scaled_objects = Autoscalers::new(server, namespace, Kind::ScaledObject);
    let hpas = Autoscalers::new(server, namespace, Kind::HorizontalPodAutoscaler);
    let poller = Poller::new(HPA_UPDATE_TIMEOUT, POLL_INTERVAL);
    while !cx.is_cancelled() {
        let Some(scaled_object) = scaled_objects.get(name)? else {
            return Ok(Some(format!("ScaledObject `{name}` was deleted")));
        };
        let listed = server.call("list autoscalers", hpas.api.list(&ListParams::default()))?;
        let is_owned_by_scaled_object = |hpa: &&DynamicObject| {
            let mut owners = hpa.owner_references().iter();
            owners.any(|owner| Some(&owner.uid) == scaled_object.metadata.uid.as_ref())
        };
        let hpa = listed.items.iter().find(is_owned_by_scaled_object);
        let Some(mismatch) = mismatch(&scaled_object, hpa.map(|hpa| &hpa.data["spec"])) else {
            break;
        };
        let waited = poller.elapsed();
        if poller.is_expired() || (waited > OPERATOR_GRACE && matches!(mismatch, Mismatch::Rejected(_))) {
            return Ok(Some(describe(&mismatch, namespace, name)));
        }
        if let Some(hpa) = hpa
            && waited > OPERATOR_GRACE
            && mismatch == Mismatch::Behavior
        {
            set_behavior(&hpas, &hpa.name_any(), wanted_behavior(&scaled_object))?;
        }
        poller.pause();
    }
    Ok(None)
}

/// After its ScaledObject was restored, waits until the HPA is as it was found. Returns how it differs, if so.
pub(crate) fn restore_hpa(
    server: &Server,
    namespace: &str,
    original: &OriginalHpa,
) -> Result<Option<String>, Error> {
    let OriginalHpa { name, spec } = original;
    let hpas = Autoscalers::new(server, namespace, Kind::HorizontalPodAutoscaler);
    let poller = Poller::new(HPA_UPDATE_TIMEOUT, POLL_INTERVAL);
    // An HPA that is gone will be created from the ScaledObject alone.
    while let Some(live) = hpas.get(name)?.filter(|live| live.data["spec"] != *spec) {
        if poller.is_expired() {
            return Ok(Some(format!(
                "KEDA did not restore its HPA `{name}` within {HPA_UPDATE_TIMEOUT:?}; its original spec was {spec}"
            )));
        }
        if poller.elapsed() > OPERATOR_GRACE && live.data["spec"]["behavior"] != spec["behavior"] {
            set_behavior(&hpas, name, &spec["behavior"])?;
        }
        poller.pause();
    }
    Ok(None)
}

/// Writes `behavior` straight into the HPA `name`; null removes it.
fn set_behavior(hpas: &Autoscalers<'_>, name: &str, behavior: &Value) -> Result<(), Error> {
    let change = |live: &mut DynamicObject| {
        if !behavior.is_null() {
            live.data["spec"]["behavior"] = behavior.clone();
        } else if let Some(spec) = live.data["spec"].as_object_mut() {
            spec.remove("behavior");
        }
    };
    hpas.update(name, change).map(drop)
}

/// Explains a mismatch to the user. The condition's message is left out: it can quote a trigger's connection string.
fn describe(mismatch: &Mismatch, namespace: &str, name: &str) -> String {
    let what = match mismatch {
        Mismatch::Rejected(reason) => format!("KEDA rejects ScaledObject `{name}` (Ready=False, {reason})"),
        Mismatch::NoHpa => {
            format!("KEDA created no HPA for ScaledObject `{name}` within {HPA_UPDATE_TIMEOUT:?}")
        }
        Mismatch::Field(field) => {
            format!("KEDA did not update `{field}` in the HPA of `{name}` within {HPA_UPDATE_TIMEOUT:?}")
        }
        Mismatch::Behavior => format!("the HPA of `{name}` does not keep the ScaledObject's `behavior`"),
    };
    format!("{what}; see the operator's log, or `kubectl -n {namespace} describe scaledobject {name}`")
}

fn wanted_behavior(scaled_object: &DynamicObject) -> &Value {
    &scaled_object.data["spec"]["advanced"]["horizontalPodAutoscalerConfig"]["behavior"]
}

/// Compares a ScaledObject with the `spec` of its HPA, as far as the one determines the other.
fn mismatch(scaled_object: &DynamicObject, hpa: Option<&Value>) -> Option<Mismatch> {
    if let Some(reason) = rejection(scaled_object) {
        return Some(Mismatch::Rejected(reason.to_owned()));
    }
    let Some(hpa) = hpa else {
        return Some(Mismatch::NoHpa);
    };
    // Pausing overrides bounds and behavior.
    let mut annotations = scaled_object.annotations().iter();
    if annotations.any(|(key, value)| key.starts_with("autoscaling.keda.sh/paused") && value != "false") {
        return None;
    }
    let mut triggers = scaled_object.data["spec"]["triggers"]
        .as_array()
        .into_iter()
        .flatten();
    if hpa["minReplicas"].as_u64().unwrap_or(1) != min_replicas(scaled_object) {
        Some(Mismatch::Field("minReplicas"))
    } else if hpa["maxReplicas"] != max_replicas(scaled_object) {
        Some(Mismatch::Field("maxReplicas"))
    } else if !triggers.all(|trigger| has_target(hpa, trigger)) {
        Some(Mismatch::Field("metrics"))
    } else {
        (with_defaults(wanted_behavior(scaled_object)) != with_defaults(&hpa["behavior"]))
            .then_some(Mismatch::Behavior)
    }
}

/// The reason of `Ready=False`, unless it is about reading a metric: the HPA reports that too, and the trial's report quotes it.
fn rejection(scaled_object: &DynamicObject) -> Option<&str> {
    let mut conditions = scaled_object.data["status"]["conditions"].as_array()?.iter();
    let ready =
        conditions.find(|condition| condition["type"] == "Ready" && condition["status"] == "False")?;
    let reason = ready["reason"].as_str().unwrap_or("no reason");
    let is_about_metrics =
        reason.starts_with("HPA") || reason.ends_with("TriggerError") || reason == "ScalingDegraded";
    (!is_about_metrics).then_some(reason)
}

/// Whether the HPA has the utilization target of a `cpu` or `memory` trigger. Any other trigger passes, because only
/// its scaler knows the target.
fn has_target(hpa: &Value, trigger: &Value) -> bool {
    let is_resource = trigger["type"] == "cpu" || trigger["type"] == "memory";
    if !is_resource || trigger["metricType"] != "Utilization" {
        return true;
    }
    let percent = trigger["metadata"]["value"]
        .as_str()
        .and_then(|value| value.parse::<u64>().ok());
    let Some(percent) = percent else {
        return true;
    };
    let metrics = hpa["metrics"].as_array().into_iter().flatten();
    let mut sources = metrics.flat_map(|metric| [&metric["resource"], &metric["containerResource"]]);
    sources
        .any(|source| source["name"] == trigger["type"] && source["target"]["averageUtilization"] == percent)
}

/// A `behavior` as the API server stores it (Kubernetes, `pkg/apis/autoscaling/v2/defaults.go`). An absent one gets no defaults.
fn with_defaults(behavior: &Value) -> Value {
    if behavior.is_null() {
        return Value::Null;
    }
    let policy = |kind: &str, value: u32| json!({ "type": kind, "value": value, "periodSeconds": 15 });
    let mut full = json!({
        "scaleUp": {
            "stabilizationWindowSeconds": 0, "selectPolicy": "Max", "policies": [policy("Pods", 4), policy("Percent", 100)],
        },
        "scaleDown": { "selectPolicy": "Max", "policies": [policy("Percent", 100)] },
    });
    for direction in ["scaleUp", "scaleDown"] {
        for (key, value) in behavior[direction].as_object().into_iter().flatten() {
            full[direction][key] = match key.as_str() {
                // The server rewrites "0.05" as "50m", so both are compared as whole millionths.
                "tolerance" => json!(crate::pressure::quantity(value).map(|share| (share * 1e6).round())),
                _ => value.clone(),
            };
        }
    }
    full
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scaled(behavior: &Value, ready: (&str, &str)) -> DynamicObject {
        let object = json!({
            "metadata": { "name": "checkout" },
            "spec": {
                "minReplicaCount": 0,
                "maxReplicaCount": 9,
                "advanced": { "horizontalPodAutoscalerConfig": { "behavior": behavior } },
                "triggers": [
                    { "type": "cpu", "metricType": "Utilization", "metadata": { "value": "20" } },
                    { "type": "prometheus", "metadata": { "threshold": "5" } },
                ],
            },
            "status": { "conditions": [{ "type": "Ready", "status": ready.0, "reason": ready.1 }] },
        });
        serde_json::from_value(object).unwrap()
    }

    fn hpa(max: u32, percent: u32, behavior: &Value) -> Value {
        let cpu = json!({ "resource": { "name": "cpu", "target": { "averageUtilization": percent } } });
        json!({ "minReplicas": 1, "maxReplicas": max, "metrics": [cpu], "behavior": behavior })
    }

    const READY: (&str, &str) = ("True", "ScaledObjectReady");

    #[test]
    fn an_hpa_that_does_not_follow_its_scaled_object_is_noticed() {
        let none = &Value::Null;
        let of = |ready, hpa: Value| mismatch(&scaled(none, ready), Some(&hpa));
        assert_eq!(of(READY, hpa(9, 20, none)), None);
        assert_eq!(of(("False", "HPAMetricsUnavailable"), hpa(9, 20, none)), None);
        assert_eq!(
            of(("False", "ScaledObjectCheckFailed"), hpa(9, 20, none)),
            Some(Mismatch::Rejected("ScaledObjectCheckFailed".to_owned()))
        );
        assert_eq!(of(READY, hpa(5, 20, none)), Some(Mismatch::Field("maxReplicas")));
        assert_eq!(of(READY, hpa(9, 50, none)), Some(Mismatch::Field("metrics")));
        assert_eq!(mismatch(&scaled(none, READY), None), Some(Mismatch::NoHpa));
    }

    #[test]
    fn a_leftover_behavior_differs_and_a_default_does_not() {
        let policy = |kind: &str, value: u32| json!({ "periodSeconds": 15, "type": kind, "value": value });
        let stored = json!({
            "scaleDown": {
                "policies": [policy("Percent", 100)], "selectPolicy": "Max", "stabilizationWindowSeconds": 30, "tolerance": "50m",
            },
            "scaleUp": {
                "policies": [policy("Pods", 4), policy("Percent", 100)], "selectPolicy": "Max", "stabilizationWindowSeconds": 0,
            },
        });
        let of = |written: Value| mismatch(&scaled(&written, READY), Some(&hpa(9, 20, &stored)));
        let same = json!({ "scaleDown": { "stabilizationWindowSeconds": 30, "tolerance": "0.05" } });
        assert_eq!(of(same), None);
        assert_eq!(of(Value::Null), Some(Mismatch::Behavior));
        assert_eq!(
            of(json!({ "scaleDown": { "tolerance": "0.05" } })),
            Some(Mismatch::Behavior)
        );
    }
}

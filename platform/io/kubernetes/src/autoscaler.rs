//! Live HorizontalPodAutoscaler objects, by the newest autoscaling version that the server offers.
//!
//! The types are those of `autoscaling/v2` (since 1.23). `v2beta2` (1.12 to 1.25) has the same fields, so the typed spec is
//! sent there where v2 is not served; a server without either cannot scale on queue length and is refused.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::autoscaling::v2::{
    CrossVersionObjectReference, ExternalMetricSource, HPAScalingPolicy, HPAScalingRules,
    HorizontalPodAutoscalerBehavior, HorizontalPodAutoscalerCondition, HorizontalPodAutoscalerSpec,
    HorizontalPodAutoscalerStatus, MetricIdentifier, MetricSpec, MetricTarget, ResourceMetricSource,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::api::{ApiResource, DeleteParams, ListParams, Patch, PatchParams};
use kube::core::{DynamicObject, GroupVersionKind, Object};
use kube::{Api, Client};
use serde_json::{Value, json};
use tally_kubernetes::{Mapped, call_with_timeout, watch_objects};
use tally_model::{HpaRules, Layer};

use crate::Call;
use crate::labels::{COMPONENT, OPERATION, PART_OF, PLATFORM};

/// The field manager for server-side apply.
const FIELD_MANAGER: &str = "tally";

/// An autoscaler object as the server has it.
pub type Live = Object<HorizontalPodAutoscalerSpec, HorizontalPodAutoscalerStatus>;

/// What a Deployment is scaled on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Metric {
    /// Mean CPU utilization, in percent of the pods' requests.
    Cpu {
        /// The target.
        percent: u32,
    },
    /// A metric of `external.metrics.k8s.io`, divided by the number of pods.
    External {
        name: String,
        /// Labels that select the series.
        labels: BTreeMap<String, String>,
        /// The target per pod.
        average: u32,
    },
}

/// One autoscaler.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Autoscaler {
    pub name: String,
    /// What the Deployment computes, for its label.
    pub operation: Layer,
    /// The Deployment it scales.
    pub deployment: String,
    /// Minimum number of pods; at least 1.
    pub min: u32,
    /// Maximum number of pods.
    pub max: u32,
    /// The metric that it scales on.
    pub metric: Metric,
    /// The stabilization window for scaling up, in whole seconds.
    pub up_window: Option<Duration>,
    /// The most pods that it adds within [`HpaRules::UP_PERIOD`].
    pub up_pods: Option<u32>,
    /// The stabilization window for scaling down.
    pub down_window: Option<Duration>,
}

impl Autoscaler {
    /// The object's spec in `autoscaling/v2`. The server's defaults apply to whatever is not set.
    pub fn spec(&self) -> HorizontalPodAutoscalerSpec {
        HorizontalPodAutoscalerSpec {
            scale_target_ref: CrossVersionObjectReference {
                api_version: Some("apps/v1".to_owned()),
                kind: "Deployment".to_owned(),
                name: self.deployment.clone(),
            },
            min_replicas: Some(self.min as i32),
            max_replicas: self.max as i32,
            metrics: Some(vec![self.metric.spec()]),
            behavior: self.behavior(),
        }
    }

    fn behavior(&self) -> Option<HorizontalPodAutoscalerBehavior> {
        let scale_up = scaling_rules(self.up_window, self.up_pods);
        let scale_down = scaling_rules(self.down_window, None);
        (scale_up.is_some() || scale_down.is_some())
            .then_some(HorizontalPodAutoscalerBehavior { scale_down, scale_up })
    }
}

/// The rules for one direction; none if the defaults apply.
fn scaling_rules(window: Option<Duration>, pods: Option<u32>) -> Option<HPAScalingRules> {
    let seconds = |duration: Duration| i32::try_from(duration.as_secs()).unwrap_or(i32::MAX);
    let policy = |pods: u32| HPAScalingPolicy {
        type_: "Pods".to_owned(),
        value: i32::try_from(pods).unwrap_or(i32::MAX),
        period_seconds: seconds(HpaRules::UP_PERIOD),
    };
    (window.is_some() || pods.is_some()).then(|| HPAScalingRules {
        stabilization_window_seconds: window.map(seconds),
        policies: pods.map(|pods| vec![policy(pods)]),
        ..HPAScalingRules::default()
    })
}

impl Metric {
    fn spec(&self) -> MetricSpec {
        match self {
            Self::Cpu { percent } => MetricSpec {
                type_: "Resource".to_owned(),
                resource: Some(ResourceMetricSource {
                    name: "cpu".to_owned(),
                    target: MetricTarget {
                        type_: "Utilization".to_owned(),
                        average_utilization: Some(*percent as i32),
                        ..MetricTarget::default()
                    },
                }),
                ..MetricSpec::default()
            },
            Self::External {
                name,
                labels,
                average,
            } => MetricSpec {
                type_: "External".to_owned(),
                external: Some(ExternalMetricSource {
                    metric: MetricIdentifier {
                        name: name.clone(),
                        selector: Some(LabelSelector {
                            match_labels: Some(labels.clone()),
                            ..LabelSelector::default()
                        }),
                    },
                    target: MetricTarget {
                        type_: "AverageValue".to_owned(),
                        average_value: Some(Quantity(average.to_string())),
                        ..MetricTarget::default()
                    },
                }),
                ..MetricSpec::default()
            },
        }
    }
}

/// One condition of an autoscaler.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConditionSummary {
    /// Its type, such as `ScalingActive`.
    pub kind: String,
    /// `True`, `False` or `Unknown`.
    pub status: String,
    /// The reason's name.
    pub reason: String,
    /// A readable message.
    pub message: String,
}

/// What an autoscaler last decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AutoscalerSummary {
    pub name: String,
    /// What the Deployment it scales computes: `add`.
    pub operation: Option<String>,
    /// `desiredReplicas`; 0 before its first sync.
    pub desired: u32,
    /// `currentReplicas`.
    pub current: u32,
    /// Its `spec`, as the server has it.
    pub spec: Value,
    /// Its `currentMetrics`, as the server has them; null before its first sync.
    pub metrics: Value,
    pub conditions: Vec<ConditionSummary>,
    /// When it last changed the number of pods, as the server writes it.
    pub last_scale_time: Option<String>,
    /// Its condition `ScalingActive`: whether it can read its metric; unknown before its first sync.
    pub is_scaling_active: Option<bool>,
    /// Reason and message of that condition: `FailedGetExternalMetric: ...`.
    pub scaling_active_reason: String,
}

impl AutoscalerSummary {
    fn read(live: &Live) -> Self {
        let labels = live.metadata.labels.as_ref();
        let status = live.status.as_ref();
        let conditions = status.and_then(|status| status.conditions.as_ref());
        let conditions: Vec<ConditionSummary> = conditions
            .into_iter()
            .flatten()
            .map(ConditionSummary::read)
            .collect();
        let scaling_active = conditions
            .iter()
            .find(|condition| condition.kind == "ScalingActive");
        let scaled_at = status.and_then(|status| status.last_scale_time.as_ref());
        Self {
            name: live.metadata.name.clone().unwrap_or_default(),
            operation: labels.and_then(|labels| labels.get(OPERATION)).cloned(),
            desired: status.map_or(0, |status| status.desired_replicas.max(0) as u32),
            current: status
                .and_then(|status| status.current_replicas)
                .unwrap_or(0)
                .max(0) as u32,
            spec: json!(live.spec),
            metrics: json!(status.and_then(|status| status.current_metrics.as_ref())),
            last_scale_time: scaled_at.and_then(|time| json!(time).as_str().map(str::to_owned)),
            is_scaling_active: scaling_active.map(|condition| condition.status == "True"),
            scaling_active_reason: scaling_active.map_or_else(
                || "it has not synced yet".to_owned(),
                |condition| format!("{}: {}", condition.reason, condition.message),
            ),
            conditions,
        }
    }

    /// Mean CPU use in percent of the pods' requests, as last read; none if CPU is not its metric.
    pub fn utilization(&self) -> Option<i64> {
        let current = |metric: &Value| metric["resource"]["current"]["averageUtilization"].as_i64();
        self.metrics.as_array()?.iter().find_map(current)
    }
}

impl ConditionSummary {
    fn read(condition: &HorizontalPodAutoscalerCondition) -> Self {
        Self {
            kind: condition.type_.clone(),
            status: condition.status.clone(),
            reason: condition.reason.clone().unwrap_or_default(),
            message: condition.message.clone().unwrap_or_default(),
        }
    }
}

/// The autoscalers of one namespace.
#[derive(Clone, Debug)]
pub struct Autoscalers {
    api: Api<Live>,
    pod_metrics: Api<DynamicObject>,
    version: &'static str,
}

impl Autoscalers {
    /// Finds out which version the server offers.
    ///
    /// # Errors
    /// If discovery fails, or the server offers neither v2 nor v2beta2.
    pub fn discover(client: Client, namespace: &str) -> Call<'_, Self> {
        Box::pin(async move {
            let version = tally_kubernetes::autoscaling_version(&client).await?;
            let kind = GroupVersionKind::gvk("autoscaling", version, "HorizontalPodAutoscaler");
            let resource = ApiResource::from_gvk_with_plural(&kind, "horizontalpodautoscalers");
            let kind = GroupVersionKind::gvk("metrics.k8s.io", "v1beta1", "PodMetrics");
            let pod_metrics = ApiResource::from_gvk_with_plural(&kind, "pods");
            Ok(Self {
                pod_metrics: Api::namespaced_with(client.clone(), namespace, &pod_metrics),
                api: Api::namespaced_with(client, namespace, &resource),
                version,
            })
        })
    }

    /// `v2` or `v2beta2`.
    pub const fn version(&self) -> &'static str {
        self.version
    }

    /// Creates or updates the autoscaler (server-side apply).
    ///
    /// # Errors
    /// If the API call fails.
    pub fn apply<'a>(&'a self, autoscaler: &'a Autoscaler) -> Call<'a, Live> {
        Box::pin(async move {
            let name = &autoscaler.name;
            let object = json!({
                "apiVersion": format!("autoscaling/{}", self.version),
                "kind": "HorizontalPodAutoscaler",
                "metadata": { "name": name, "labels": { PART_OF: PLATFORM, COMPONENT: "hpa", OPERATION: autoscaler.operation.to_string() } },
                "spec": autoscaler.spec(),
            });
            let parameters = PatchParams::apply(FIELD_MANAGER).force();
            let patch = Patch::Apply(&object);
            let request = self.api.patch(name, &parameters, &patch);
            call_with_timeout(format!("apply autoscaler {name}"), request).await
        })
    }

    /// One autoscaler with its status.
    ///
    /// # Errors
    /// If the API call fails.
    pub fn get<'a>(&'a self, name: &'a str) -> Call<'a, Option<Live>> {
        Box::pin(
            async move { call_with_timeout(format!("get autoscaler {name}"), self.api.get_opt(name)).await },
        )
    }

    /// Watches the platform's autoscalers.
    pub fn watch(&self) -> Mapped<Live, AutoscalerSummary> {
        watch_objects(self.api.clone(), &format!("{PART_OF}={PLATFORM}")).map(AutoscalerSummary::read)
    }

    /// The oldest timestamp among the latest CPU samples of a Deployment's pods, as `metrics.k8s.io` writes it (RFC 3339, to
    /// the second); none without samples. An autoscaler that syncs now reads these samples.
    ///
    /// # Errors
    /// If the API call fails.
    pub fn oldest_sample_time(&self, layer: Layer) -> Call<'_, Option<String>> {
        Box::pin(async move {
            let labels = format!("{PART_OF}={PLATFORM},{OPERATION}={layer}");
            let selector = ListParams::default().labels(&labels);
            let pods = call_with_timeout("list pod metrics".into(), self.pod_metrics.list(&selector)).await?;
            // All times have the same format and zone, so the smallest string is the oldest.
            let timestamp = |pod: &DynamicObject| pod.data["timestamp"].as_str().map(str::to_owned);
            Ok(pods.items.iter().filter_map(timestamp).min())
        })
    }

    /// Deletes the platform's autoscalers; succeeds if there are none.
    ///
    /// # Errors
    /// If the API call fails.
    pub fn delete_all(&self) -> Call<'_, ()> {
        Box::pin(async move {
            let selector = ListParams::default().labels(&format!("{PART_OF}={PLATFORM}"));
            let parameters = DeleteParams::default();
            let request = self.api.delete_collection(&parameters, &selector);
            tally_kubernetes::delete_collection_with_timeout("delete the autoscalers".into(), request)
                .await
                .map(|_| ())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The specs of both metrics serialize as in Kubernetes' documentation.
    #[test]
    fn specs_match_the_kubernetes_documentation() {
        let autoscaler = |metric| Autoscaler {
            name: "add".into(),
            operation: Layer::Add,
            deployment: "worker-add".into(),
            min: 1,
            max: 8,
            metric,
            up_window: None,
            up_pods: None,
            down_window: None,
        };
        let tuned = Autoscaler {
            down_window: Some(Duration::from_mins(1)),
            ..autoscaler(Metric::Cpu { percent: 50 })
        };
        assert_eq!(
            json!(tuned.spec().behavior),
            json!({ "scaleDown": { "stabilizationWindowSeconds": 60 } })
        );
        let eager = Autoscaler {
            up_pods: Some(12),
            ..autoscaler(Metric::Cpu { percent: 50 })
        };
        assert_eq!(
            json!(eager.spec().behavior),
            json!({ "scaleUp": { "policies": [{ "type": "Pods", "value": 12, "periodSeconds": 15 }] } })
        );

        let cpu = serde_json::to_value(autoscaler(Metric::Cpu { percent: 50 }).spec()).unwrap();
        assert_eq!(
            cpu,
            json!({
                "scaleTargetRef": { "apiVersion": "apps/v1", "kind": "Deployment", "name": "worker-add" },
                "minReplicas": 1, "maxReplicas": 8,
                "metrics": [{ "type": "Resource", "resource": {
                    "name": "cpu", "target": { "type": "Utilization", "averageUtilization": 50 } } }],
            })
        );
        let queue = Metric::External {
            name: "tally_layer_depth".into(),
            labels: BTreeMap::from([("operation".into(), "add".into())]),
            average: 4,
        };
        let queue = serde_json::to_value(autoscaler(queue).spec()).unwrap();
        assert_eq!(
            queue["metrics"],
            json!([{ "type": "External", "external": {
                "metric": { "name": "tally_layer_depth", "selector": { "matchLabels": { "operation": "add" } } },
                "target": { "type": "AverageValue", "averageValue": "4" } } }])
        );
    }
}

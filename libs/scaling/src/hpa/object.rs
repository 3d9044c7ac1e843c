//! Converts the JSON `spec` of a HorizontalPodAutoscaler, as the API server returns it, into the types of the model.

use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use super::{Behavior, Change, Compat, PodTarget, ScalingPolicy, ScalingRules, Select, Spec, TotalTarget};

/// Why the model cannot take the `spec` of an autoscaler.
#[derive(Debug, thiserror::Error)]
pub enum ObjectError {
    /// A field is unknown, missing, or of another type.
    #[error("the spec: {0}")]
    Shape(#[from] serde_json::Error),
    /// An [`ExternalObject`] has other metrics.
    #[error("only an autoscaler on one metric of type External can be decided again")]
    NotExternal,
    /// An external metric has no target.
    #[error("the target of the metric has neither averageValue nor value")]
    NoTarget,
    /// An [`AverageObject`] has a metric such as `Object`.
    #[error("a metric is of a type that has no average over pods")]
    NoAverage,
    /// The target of the metric of this name is a total.
    #[error("the target of `{0}` is not an average over pods")]
    TotalTarget(String),
    /// The list of metrics is empty.
    #[error("it has no metrics")]
    NoMetrics,
    /// This quantity has another form, or overflows.
    #[error("the quantity {0:?} is not a whole number, alone or with the suffix m or k")]
    Quantity(String),
    /// This tolerance has another form.
    #[error("the tolerance {0:?} is not a whole number, alone or with the suffix m, u or n")]
    Tolerance(String),
    /// The bounds or the behavior have these problems.
    #[error("{}", .0.join("; "))]
    Invalid(Vec<String>),
}

/// An autoscaler on one external metric.
#[derive(Clone, Debug, PartialEq)]
pub struct ExternalObject {
    /// Bounds and behavior.
    pub spec: Spec,
    /// Name of what it scales.
    pub target: String,
    /// The metric's name.
    pub metric: String,
    /// The metric's target value.
    pub metric_target: TotalTarget,
}

/// An autoscaler on averages over pods, such as their CPU use.
#[derive(Clone, Debug, PartialEq)]
pub struct AverageObject {
    /// Bounds and behavior.
    pub spec: Spec,
    /// The name and target of each metric.
    pub metrics: Vec<(String, PodTarget)>,
}

impl ExternalObject {
    /// Reads the `spec` of an `autoscaling/v2` (or `v2beta2`) object, for the Kubernetes version `compat`.
    ///
    /// # Errors
    /// What cannot be modelled from a recorded external signal.
    pub fn read(spec: &Value, compat: Compat) -> Result<Self, ObjectError> {
        let parsed = ObjectSpec::deserialize(spec)?;
        let [
            MetricSpec {
                external: Some(external),
                ..
            },
        ] = &parsed.metrics[..]
        else {
            return Err(ObjectError::NotExternal);
        };

        let quantity = |text: &Option<String>| text.as_deref().map(parse_milli).transpose();
        let wanted = match (
            quantity(&external.amount.average_value)?,
            quantity(&external.amount.value)?,
        ) {
            (Some(average), _) => TotalTarget::AverageValue(average),
            (None, Some(value)) => TotalTarget::Value(value),
            (None, None) => return Err(ObjectError::NoTarget),
        };

        Ok(Self {
            metric: external.metric.clone().unwrap_or_default().name,
            metric_target: wanted,
            target: parsed.scale_target_ref.name.clone(),
            spec: parsed.into_model(compat)?,
        })
    }
}

impl AverageObject {
    /// Reads the `spec` of an `autoscaling/v2` (or `v2beta2`) object, for the Kubernetes version `compat`.
    ///
    /// # Errors
    /// What cannot be modelled from averages over pods.
    pub fn read(spec: &Value, compat: Compat) -> Result<Self, ObjectError> {
        let parsed = ObjectSpec::deserialize(spec)?;
        let metric = |metric: &MetricSpec| {
            let (name, amount) = metric.average().ok_or(ObjectError::NoAverage)?;
            let target = match (amount.average_utilization, &amount.average_value) {
                (Some(percent), _) => PodTarget::Utilization(percent),
                (None, Some(value)) => PodTarget::AverageValue(parse_milli(value)?),
                (None, None) => return Err(ObjectError::TotalTarget(name)),
            };
            Ok((name, target))
        };
        let metrics = parsed
            .metrics
            .iter()
            .map(metric)
            .collect::<Result<Vec<_>, ObjectError>>()?;
        if metrics.is_empty() {
            return Err(ObjectError::NoMetrics);
        }
        let spec = parsed.into_model(compat)?;
        Ok(Self { spec, metrics })
    }
}

/// The averages in `currentMetrics` of a status, by the names of [`AverageObject::metrics`]: percent of the request, and thousandths per pod.
pub fn current_averages(current: &Value) -> Vec<(String, Option<i32>, Option<i64>)> {
    let each = current.as_array().into_iter().flatten();
    let read = each.filter_map(|metric| {
        let metric = MetricSpec::deserialize(metric).ok()?;
        let (name, amount) = metric.average()?;
        let value = amount
            .average_value
            .as_deref()
            .and_then(|text| parse_milli(text).ok());
        Some((name, amount.average_utilization, value))
    });
    read.collect()
}

/// A quantity in thousandths: `4`, `250m`, `2k`. Other suffixes are refused.
///
/// # Errors
/// If the text has another form, or the result overflows.
pub fn parse_milli(text: &str) -> Result<i64, ObjectError> {
    let invalid_quantity = || ObjectError::Quantity(text.to_owned());
    let (digits, multiplier) = match text.strip_suffix('m') {
        Some(digits) => (digits, 1),
        None => match text.strip_suffix('k') {
            Some(digits) => (digits, 1_000_000),
            None => (text, 1_000),
        },
    };
    let whole: i64 = digits.parse().map_err(|_| invalid_quantity())?;
    whole.checked_mul(multiplier).ok_or_else(invalid_quantity)
}

/// A quantity below 1 as the API server writes it, `50m` or `500u`, as the number that the controller makes of it
/// (`Quantity.AsApproximateFloat64`: digits times a power of ten).
fn parse_tolerance(text: &str) -> Result<f64, ObjectError> {
    let (digits, unit) = match text.char_indices().last() {
        Some((at, 'm')) => (&text[..at], 1e-3),
        Some((at, 'u')) => (&text[..at], 1e-6),
        Some((at, 'n')) => (&text[..at], 1e-9),
        _ => (text, 1.0),
    };
    let whole: u32 = digits
        .parse()
        .map_err(|_| ObjectError::Tolerance(text.to_owned()))?;
    Ok(f64::from(whole) * unit)
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ObjectSpec {
    scale_target_ref: Reference,
    min_replicas: Option<i32>,
    max_replicas: i32,
    metrics: Vec<MetricSpec>,
    behavior: Option<BehaviorSpec>,
}

#[derive(Deserialize)]
struct Reference {
    name: String,
}

/// A metric in a spec (its target) or in a status (its current value).
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct MetricSpec {
    external: Option<Source>,
    resource: Option<Source>,
    container_resource: Option<Source>,
    pods: Option<Source>,
}

#[derive(Deserialize)]
struct Source {
    /// The name of a resource, such as `cpu`. Other metrics have their name in `metric`.
    name: Option<String>,
    container: Option<String>,
    metric: Option<MetricName>,
    #[serde(default, alias = "target", alias = "current")]
    amount: Amount,
}

#[derive(Clone, Default, Deserialize)]
struct MetricName {
    name: String,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Amount {
    average_utilization: Option<i32>,
    average_value: Option<String>,
    value: Option<String>,
}

impl ObjectSpec {
    /// The bounds and behavior, for one Kubernetes version.
    fn into_model(self, compat: Compat) -> Result<Spec, ObjectError> {
        let mut model = Spec::new(self.min_replicas.unwrap_or(1), self.max_replicas);
        model.compat = compat;
        let window = model.downscale_stabilization;
        model.behavior = match self.behavior {
            Some(behavior) => Some(Behavior {
                up: behavior.scale_up.apply_to(ScalingRules::default_up())?,
                down: behavior.scale_down.apply_to(ScalingRules::default_down(window))?,
            }),
            None => None,
        };
        let problems = model.problems();
        if problems.is_empty() {
            Ok(model)
        } else {
            Err(ObjectError::Invalid(problems))
        }
    }
}

impl MetricSpec {
    /// The metric's name and numbers, if it has an average over pods.
    fn average(&self) -> Option<(String, &Amount)> {
        let source = self
            .resource
            .as_ref()
            .or(self.container_resource.as_ref())
            .or(self.pods.as_ref())
            .or(self.external.as_ref())?;
        let name = source
            .name
            .as_ref()
            .or(source.metric.as_ref().map(|metric| &metric.name))?;
        let container_suffix = source
            .container
            .as_ref()
            .map(|container| format!(" of {container}"));
        Some((
            format!("{name}{}", container_suffix.unwrap_or_default()),
            &source.amount,
        ))
    }
}

// Unknown fields are refused, so that a replay never silently ignores a rule.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct BehaviorSpec {
    #[serde(default)]
    scale_up: RulesSpec,
    #[serde(default)]
    scale_down: RulesSpec,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct RulesSpec {
    stabilization_window_seconds: Option<u64>,
    /// Since 1.33 (feature `HPAConfigurableTolerance`); a server without the feature omits the field.
    tolerance: Option<String>,
    select_policy: Option<SelectSpec>,
    policies: Option<Vec<PolicySpec>>,
}

#[derive(Deserialize)]
enum SelectSpec {
    Max,
    Min,
    Disabled,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct PolicySpec {
    #[serde(rename = "type")]
    kind: PolicyKind,
    value: i32,
    period_seconds: u64,
}

#[derive(Deserialize)]
enum PolicyKind {
    Pods,
    Percent,
}

impl RulesSpec {
    /// Overrides the defaults in `rules` with the fields that are set.
    fn apply_to(self, mut rules: ScalingRules) -> Result<ScalingRules, ObjectError> {
        if let Some(seconds) = self.stabilization_window_seconds {
            rules.window = Duration::from_secs(seconds);
        }
        if let Some(select) = self.select_policy {
            rules.select = match select {
                SelectSpec::Max => Select::Max,
                SelectSpec::Min => Select::Min,
                SelectSpec::Disabled => Select::Disabled,
            };
        }
        if let Some(policies) = self.policies {
            let policy = |policy: PolicySpec| {
                let change = match policy.kind {
                    PolicyKind::Pods => Change::Pods(policy.value),
                    PolicyKind::Percent => Change::Percent(policy.value),
                };
                ScalingPolicy::per_seconds(change, policy.period_seconds)
            };
            rules.policies = policies.into_iter().map(policy).collect();
        }
        rules.tolerance = self.tolerance.as_deref().map(parse_tolerance).transpose()?;
        Ok(rules)
    }
}

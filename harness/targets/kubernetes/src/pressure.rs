//! Computes from an autoscaler's status how far its highest metric is above the target.

use serde_json::Value;

/// Kinds of metrics, as the keys of a spec name them.
const METRIC_KINDS: [&str; 5] = ["resource", "containerResource", "pods", "object", "external"];
/// The keys under which a metric's current and target values can stand.
const VALUE_KEYS: [&str; 3] = ["averageUtilization", "averageValue", "value"];

/// The highest ratio of a metric's current value to its target, given an autoscaler's `spec` and `status`. `None` until
/// a metric has been read.
pub(crate) fn pressure(spec: &Value, status: &Value) -> Option<f64> {
    let metrics = spec["metrics"].as_array()?;
    let readings = status["currentMetrics"].as_array()?;
    metrics
        .iter()
        .filter_map(|metric| ratio_to_target(metric, readings))
        .reduce(f64::max)
}

/// The current value of one metric of the spec, divided by its target: 1.5 for 90 % of CPU with a target of 60 %.
fn ratio_to_target(metric: &Value, readings: &[Value]) -> Option<f64> {
    let kind = METRIC_KINDS.into_iter().find(|kind| metric[*kind].is_object())?;
    let target = &metric[kind]["target"];
    let value_key = VALUE_KEYS.into_iter().find(|key| !target[*key].is_null())?;
    let reading = readings
        .iter()
        .find(|reading| identity(&reading[kind]) == identity(&metric[kind]))?;

    let current = quantity(&reading[kind]["current"][value_key])?;
    let target = quantity(&target[value_key])?;
    (target > 0.0).then(|| current / target)
}

/// What tells metrics of one kind apart.
fn identity(metric: &Value) -> [&Value; 5] {
    let described_object = &metric["describedObject"];
    [
        &metric["name"],
        &metric["container"],
        &metric["metric"]["name"],
        &metric["metric"]["selector"],
        &described_object["name"],
    ]
}

/// A number, or a quantity as Kubernetes writes it: `250m`, `1.5Gi`, `2e3` (apimachinery, pkg/api/resource/quantity.go).
pub(crate) fn quantity(value: &Value) -> Option<f64> {
    let Some(text) = value.as_str() else {
        return value.as_f64();
    };
    const SUFFIXES: [(&str, f64); 15] = [
        ("Ki", 1024.0),
        ("Mi", 1_048_576.0),
        ("Gi", 1_073_741_824.0),
        ("Ti", 1_099_511_627_776.0),
        ("Pi", 1_125_899_906_842_624.0),
        ("Ei", 1_152_921_504_606_846_976.0),
        ("n", 1e-9),
        ("u", 1e-6),
        ("m", 1e-3),
        ("k", 1e3),
        ("M", 1e6),
        ("G", 1e9),
        ("T", 1e12),
        ("P", 1e15),
        ("E", 1e18),
    ];
    let with_suffix = SUFFIXES
        .into_iter()
        .find_map(|(suffix, factor)| text.strip_suffix(suffix).map(|digits| (digits, factor)));
    let (digits, factor) = with_suffix.unwrap_or((text, 1.0));
    digits
        .parse::<f64>()
        .ok()
        .filter(|number| number.is_finite())
        .map(|number| number * factor)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Quantities are what Kubernetes' documentation says they are.
    #[test]
    fn quantities_are_read() {
        for (text, number) in [
            ("250m", 0.25),
            ("1.5Gi", 1_610_612_736.0),
            ("2k", 2e3),
            ("7", 7.0),
            ("2e3", 2e3),
        ] {
            assert_eq!(quantity(&json!(text)), Some(number), "{text}");
        }
        assert_eq!(quantity(&json!(80)), Some(80.0));
        for text in ["", "m", "one", "inf"] {
            assert_eq!(quantity(&json!(text)), None, "{text}");
        }
    }

    /// The largest counts, each against its own target; one that is not read yet says nothing.
    #[test]
    fn the_metric_that_is_furthest_above_its_target_counts() {
        let spec = json!({ "metrics": [
            { "type": "Resource", "resource": { "name": "cpu", "target": { "type": "Utilization", "averageUtilization": 50 } } },
            { "type": "Resource", "resource": { "name": "memory", "target": { "type": "AverageValue", "averageValue": "100Mi" } } },
            { "type": "External", "external": { "metric": { "name": "depth" }, "target": { "type": "AverageValue", "averageValue": "4" } } },
        ] });
        let cpu = json!({ "type": "Resource", "resource": { "name": "cpu", "current": { "averageUtilization": 75, "averageValue": "75m" } } });
        let memory = json!({ "type": "Resource", "resource": { "name": "memory", "current": { "averageValue": "50Mi" } } });
        let depth = json!({ "type": "External", "external": { "metric": { "name": "depth" }, "current": { "averageValue": "8" } } });
        let of = |seen: &[&Value]| pressure(&spec, &json!({ "currentMetrics": seen }));
        assert_eq!(of(&[&memory, &cpu]), Some(1.5));
        assert_eq!(of(&[&memory, &cpu, &depth]), Some(2.0));
        assert_eq!(of(&[]), None);
        assert_eq!(pressure(&spec, &json!({})), None);
    }
}

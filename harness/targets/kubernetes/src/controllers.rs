//! Other controllers that may change a workload during a trial. They are no reason to refuse it, but they explain its results.

use kube::ResourceExt as _;
use kube::api::ListParams;
use kube::core::DynamicObject;
use tally_config::WorkloadName;

use crate::server::Server;

/// The API group, version, kind and plural name.
const VERTICAL_AUTOSCALER: [&str; 4] = [
    "autoscaling.k8s.io",
    "v1",
    "VerticalPodAutoscaler",
    "verticalpodautoscalers",
];

/// A warning for each such controller; `object` is the workload.
pub(crate) fn warnings(server: &Server, name: &WorkloadName, object: &DynamicObject) -> Vec<String> {
    let api = server.objects(&name.namespace, VERTICAL_AUTOSCALER);
    // Errors are ignored: most clusters do not know this kind, and the permission to list it is not required.
    let listed = server.call("list vertical autoscalers", api.list(&ListParams::default()));
    let listed = listed.map_or_default(|list| list.items);
    let vertical = listed
        .iter()
        .filter_map(|autoscaler| vertical_autoscaler_warning(autoscaler, name));
    owner_warning(object).into_iter().chain(vertical).collect()
}

fn owner_warning(object: &DynamicObject) -> Option<String> {
    let mut owners = object.owner_references().iter();
    let owner = owners.find(|owner| owner.controller == Some(true))?;
    Some(format!(
        "{} `{}` owns the workload, and may change its pods or their number during a trial",
        owner.kind, owner.name
    ))
}

/// Only in the mode `Off` does a VerticalPodAutoscaler leave pods alone.
fn vertical_autoscaler_warning(vertical: &DynamicObject, name: &WorkloadName) -> Option<String> {
    let spec = &vertical.data["spec"];
    let targets_workload =
        spec["targetRef"]["kind"] == name.kind.name() && spec["targetRef"]["name"] == *name.name;
    (targets_workload && spec["updatePolicy"]["updateMode"] != "Off").then(|| {
        format!(
            "VerticalPodAutoscaler `{}` may evict pods and change the requests that a target in percent refers to: set its `updateMode` to Off meanwhile",
            vertical.name_any()
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_vertical_autoscaler_is_named_unless_it_is_off_or_of_another_workload() {
        let name = WorkloadName::parse("shop/deployment/checkout").unwrap();
        let warns = |target: &str, policy| {
            let spec =
                json!({ "targetRef": { "kind": "Deployment", "name": target }, "updatePolicy": policy });
            let object = json!({ "metadata": { "name": "v" }, "spec": spec });
            vertical_autoscaler_warning(&serde_json::from_value(object).unwrap(), &name).is_some()
        };
        assert!(warns("checkout", json!(null)));
        assert!(warns("checkout", json!({ "updateMode": "Initial" })));
        assert!(!warns("checkout", json!({ "updateMode": "Off" })));
        assert!(!warns("cart", json!(null)));
    }

    #[test]
    fn the_controller_of_a_workload_is_named() {
        let of = |controller: bool| {
            let owner = json!({ "apiVersion": "v1", "kind": "Revision", "name": "r", "uid": "u", "controller": controller });
            owner_warning(
                &serde_json::from_value(json!({ "metadata": { "ownerReferences": [owner] } })).unwrap(),
            )
        };
        assert!(of(true).is_some_and(|text| text.starts_with("Revision `r` owns")));
        assert_eq!(of(false), None);
    }
}

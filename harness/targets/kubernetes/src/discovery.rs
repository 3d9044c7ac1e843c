//! Finds a workload, its Service, its autoscaler and its nodes. Refuses an experiment that cannot run on them, before
//! anything is changed.

use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::core::DynamicObject;
use kube::{Api, ResourceExt};
use serde_json::Value;
use tally_config::{Fault, Service, Workload};
use tally_core::{NetworkFailure, PodFault, Primitive};
use tally_trial::TrialError;

use crate::autoscaler::{Autoscalers, Kind, max_replicas};
use crate::change::Change;
use crate::keda::OriginalHpa;
use crate::route::Route;
use crate::server::Server;
use crate::{manifest, nodes, route, watch};

/// What belongs to a workload.
pub(crate) struct Discovered {
    /// The workload itself.
    pub(crate) object: DynamicObject,
    pub(crate) route: Route,
    pub(crate) autoscaler: Option<DynamicObject>,
    /// The trial's change to the autoscaler.
    pub(crate) change: Option<Change>,
    /// Nodes that a fault may kill; empty if no fault kills one.
    pub(crate) killable_machines: Vec<String>,
}

impl Discovered {
    /// Finds it; nothing is changed.
    pub(crate) fn of(
        server: &Server,
        service: &Service,
        workload: &Workload,
        faults: &[Fault],
        in_cluster: bool,
    ) -> Result<Self, TrialError> {
        let object = &get_workload(server, workload)?;
        let autoscaler = find_autoscaler(server, workload)?;
        for fault in faults {
            check_fault_selector(server, workload, object, fault)?;
        }

        let faults = fault_primitives(faults);
        let pods_may_change = !faults.is_empty() || autoscaler.is_some() || workload.changes_autoscaler();
        let mut route = route::find(server, service, workload, object, in_cluster, pods_may_change)?;
        check_endpoints(server, workload, object, &mut route)?;

        let pod_spec = &object.data["spec"]["template"]["spec"];
        let nodes = if faults.contains(&Primitive::Pod(PodFault::NodeKill)) {
            nodes::find(server, workload, pod_spec, &route.url.host)?
        } else {
            Vec::new()
        };
        for kind in &faults {
            match kind {
                Primitive::Network(_) if pod_spec["hostNetwork"] == true => {
                    return Err(TrialError::input(
                        "a network fault would hit a whole node, because the pods have `hostNetwork`",
                        "use `node-kill`",
                    ));
                }
                Primitive::Pod(PodFault::Rollout) => check_rollout(&object.data["spec"])?,
                _ => {}
            }
        }

        let change = plan_autoscaler_change(server, service, workload, object, autoscaler.as_ref())?;
        if faults.iter().any(takes_pod_out) {
            let in_trial = change.as_ref().map(|change| &change.wanted);
            check_pod_to_spare(workload, object, in_trial.or(autoscaler.as_ref()))?;
        }

        Ok(Self {
            object: object.clone(),
            route,
            autoscaler,
            change,
            killable_machines: nodes,
        })
    }
}

/// Plans the trial's change to the autoscaler, if any, and adds to its restore record what else must be put back afterwards.
fn plan_autoscaler_change(
    server: &Server,
    service: &Service,
    workload: &Workload,
    object: &DynamicObject,
    autoscaler: Option<&DynamicObject>,
) -> Result<Option<Change>, TrialError> {
    let owning_scaled_object = match autoscaler {
        // A scaling program cannot replace KEDA; that case is rejected like any other owner.
        Some(current_hpa) if workload.changes_autoscaler() && workload.scaler.is_none() => {
            scaled_object(server, workload, current_hpa)?
        }
        _ => None,
    };
    let mut change = Change::plan(
        server,
        service,
        workload,
        owning_scaled_object.as_ref().or(autoscaler),
    )?;

    // Save the size where no autoscaler would restore it: if there was none, or if KEDA replaces an HPA. KEDA may scale
    // to zero, and an HPA does not scale up from zero.
    if let Some(change) = &mut change
        && (autoscaler.is_none() || change.restore_record.displaced.is_some())
    {
        change.restore_record.replicas = object.data["spec"]["replicas"].as_u64();
    }
    // KEDA may not reset its HPA when the ScaledObject is restored, so the HPA is saved too.
    if owning_scaled_object.is_some()
        && let Some(change) = &mut change
        && let Some(hpa) = autoscaler
        && change.restore_record.displaced.is_none()
    {
        change.restore_record.hpa = Some(OriginalHpa {
            name: hpa.name_any(),
            spec: hpa.data["spec"].clone(),
        });
    }

    Ok(change)
}

/// Whether a fault takes a pod out of service, and so must leave `min_ready` other pods ready. A rollout does not
/// count: it keeps pods ready as the strategy of the workload says.
pub(crate) const fn takes_pod_out(fault: &Primitive) -> bool {
    match fault {
        Primitive::Network(network) => !matches!(network.failure, NetworkFailure::Slow { .. }),
        Primitive::Pod(PodFault::Rollout) | Primitive::Command(_) => false,
        _ => true,
    }
}

pub(crate) fn fault_primitives(faults: &[Fault]) -> Vec<Primitive> {
    faults.iter().filter_map(|fault| fault.kind.primitive()).collect()
}

/// The names of some pods, by whether they belong to the workload.
#[derive(Default)]
struct Selected {
    own: Vec<String>,
    foreign: Vec<String>,
}

async fn live_pods(server: &Server, workload: &DynamicObject, labels: &str) -> kube::Result<Selected> {
    let namespace = workload.namespace().unwrap_or_default();
    let api: Api<Pod> = Api::namespaced(server.client.clone(), &namespace);
    let mut owners = watch::PodOwners {
        workload: Some(workload.clone()),
        replica_sets: server.objects(&namespace, ["apps", "v1", "ReplicaSet", "replicasets"]),
        is_ours_by_uid: Default::default(),
    };

    let live = ListParams::default()
        .labels(labels)
        .fields("status.phase!=Failed,status.phase!=Succeeded");
    let mut selected = Selected::default();
    for pod in api.list(&live).await? {
        if owners.owns(&pod).await {
            selected.own.push(pod.name_any());
        } else if pod.metadata.deletion_timestamp.is_none() {
            selected.foreign.push(pod.name_any());
        }
    }
    Ok(selected)
}

/// Refuses a Service that also leads to other pods, unless the experiment names it. They would get the load, and share in the verdict.
fn check_endpoints(
    server: &Server,
    workload: &Workload,
    object: &DynamicObject,
    route: &mut Route,
) -> Result<(), TrialError> {
    let Some(entry) = &route.entry else {
        return Ok(());
    };
    let name = entry.service.name_any();

    let listed = server.call("list pods", live_pods(server, object, &entry.pod_selector()));
    let foreign = listed
        .map_err(|error| TrialError::Setup(error.to_string()))?
        .foreign;
    let Some(first) = foreign.first() else {
        return Ok(());
    };
    let shared = format!(
        "Service `{name}` also selects {} pod(s) outside {}, such as {first}",
        foreign.len(),
        workload.object
    );

    if route.pod_port.is_none() {
        return Err(TrialError::input(
            shared,
            "only they would get the load: no container of the workload has its `targetPort`",
        ));
    }
    if workload.service.is_none() {
        return Err(TrialError::input(
            shared,
            format!("to load and judge them too, write `service = \"{name}\"` in [target]"),
        ));
    }
    let earlier = route
        .warning
        .take()
        .map_or_else(String::new, |warning| warning + "; ");
    route.warning = Some(format!("{earlier}{shared}, and their responses count"));
    Ok(())
}

/// Refuses a `selector` that the API server cannot read, or that matches none of the workload's pods.
fn check_fault_selector(
    server: &Server,
    workload: &Workload,
    object: &DynamicObject,
    fault: &Fault,
) -> Result<(), TrialError> {
    let workload_name = workload.object.to_string();
    // Here `program` holds either a label selector or the workload's name, which needs no check.
    let Some(labels) = fault
        .selector
        .program
        .as_ref()
        .filter(|labels| **labels != workload_name)
    else {
        return Ok(());
    };
    let has_pods = |labels: &str| {
        let listed = server.call("list pods", live_pods(server, object, labels));
        listed.map(|pods| !pods.own.is_empty())
    };
    let workload_labels = crate::pods::selector(&object.data["spec"]["selector"])?;
    let why = match has_pods(&format!("{workload_labels},{labels}")) {
        // The selector is to blame only if the workload has pods at all.
        Ok(false) if matches!(has_pods(&workload_labels), Ok(true)) => {
            format!("matches no pod of {workload_name}")
        }
        Ok(_) => return Ok(()),
        Err(error) if error.code() == Some(400) => format!("is refused: {error}"),
        Err(error) => return Err(TrialError::Setup(error.to_string())),
    };
    Err(TrialError::input(
        format!("the selector of fault `{}` {why}", fault.name),
        "write labels such as `app=checkout`: kubectl get pods --show-labels",
    ))
}

/// The ScaledObject that made an autoscaler, if one did.
fn scaled_object(
    server: &Server,
    workload: &Workload,
    hpa: &DynamicObject,
) -> Result<Option<DynamicObject>, TrialError> {
    let Some(owner) = hpa
        .owner_references()
        .iter()
        .find(|owner| owner.kind == "ScaledObject")
    else {
        return Ok(None);
    };
    let api = Autoscalers::new(server, &workload.object.namespace, Kind::ScaledObject);
    api.get(&owner.name)
        .map_err(|error| TrialError::Setup(error.to_string()))
}

/// Whether KEDA scales the workload, or will in the trial. Read errors are reported elsewhere.
pub(crate) fn involves_keda(server: &Server, service: &Service, workload: &Workload) -> bool {
    let existing = find_autoscaler(server, workload).ok().flatten();
    existing
        .iter()
        .flat_map(ResourceExt::owner_references)
        .any(|owner| owner.kind == "ScaledObject")
        || workload
            .manifest
            .iter()
            .any(|file| manifest::has_scaled_object(&service.file(file)))
}

/// Refuses faults that would take the last pods that must stay.
fn check_pod_to_spare(
    workload: &Workload,
    object: &DynamicObject,
    autoscaler: Option<&DynamicObject>,
) -> Result<(), TrialError> {
    let fixed = object.data["spec"]["replicas"].as_u64().unwrap_or(1);
    let max_pods = autoscaler.map_or(fixed, max_replicas);
    let min_ready = u64::from(workload.min_ready);
    if max_pods > min_ready {
        return Ok(());
    }
    Err(TrialError::Input {
        what: format!(
            "{} never has more than {max_pods} pod(s), and `min_ready = {min_ready}` must stay: no fault can remove one",
            workload.object
        ),
        help: "give it more pods, or lower `min_ready` in [safety]".to_owned(),
    })
}

/// The workload itself.
pub(crate) fn get_workload(server: &Server, workload: &Workload) -> Result<DynamicObject, TrialError> {
    let name = &workload.object;
    let api = server.workloads(name);
    let failed =
        |error: tally_kubernetes::Error| TrialError::Setup(format!("cluster `{}`: {error}", server.context));
    let found = server
        .call(format!("get {name}"), api.get_opt(&name.name))
        .map_err(failed)?;
    if let Some(found) = found {
        return Ok(found);
    }
    let others = server.call("list workloads", api.list(&ListParams::default()));
    let others: Vec<String> = others.map_or_else(
        |_| Vec::new(),
        |list| list.items.iter().map(ResourceExt::name_any).collect(),
    );
    let kind = name.kind.name();
    Err(TrialError::Input {
        what: format!("there is no {name} on {}", server.context),
        help: match &others[..] {
            [] => format!(
                "namespace `{}` has no {kind} at all: is it the right one?",
                name.namespace
            ),
            others => format!("there is {kind} {}", others.join(", ")),
        },
    })
}

/// The autoscaler that scales the workload, if it has one.
pub(crate) fn find_autoscaler(
    server: &Server,
    workload: &Workload,
) -> Result<Option<DynamicObject>, TrialError> {
    let name = &workload.object;
    let api = server.autoscalers(&name.namespace);
    let listed = server.call("list autoscalers", api.list(&ListParams::default()));
    let listed = listed.map_err(|error| TrialError::Setup(error.to_string()))?;
    let scales_workload = |one: &DynamicObject| watch::scales(one, name.kind.name(), &name.name);
    let mut found: Vec<DynamicObject> = listed.items.into_iter().filter(scales_workload).collect();
    if found.len() > 1 {
        let names: Vec<String> = found.iter().map(ResourceExt::name_any).collect();
        return Err(TrialError::Input {
            what: format!(
                "{} autoscalers conflict on {name}: {}",
                found.len(),
                names.join(", ")
            ),
            help: "delete all but one of them".to_owned(),
        });
    }
    Ok(found.pop())
}

/// Refuses a workload with this `spec` if a change of its template would not replace all its pods.
pub(crate) fn check_rollout(spec: &Value) -> Result<(), TrialError> {
    let strategy = &spec["updateStrategy"];
    let partition = strategy["rollingUpdate"]["partition"].as_u64().unwrap_or(0);
    let (why, help) = if strategy["type"] == "OnDelete" {
        (
            "replace no pod: the StatefulSet's update strategy is OnDelete",
            "use `pod-delete`, which is how its pods are updated",
        )
    } else if partition > 0 {
        (
            "not replace all pods: the StatefulSet's rolling update has a `partition`",
            "set the partition to 0, or use `pod-delete`",
        )
    } else if spec["paused"] == true {
        (
            "replace no pod: the Deployment is paused",
            "resume it: kubectl rollout resume",
        )
    } else {
        return Ok(());
    };
    Err(TrialError::input(format!("`rollout` would {why}"), help))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_rollout_that_would_leave_old_pods_is_refused() {
        let rolling = |partition: u32| json!({ "updateStrategy": { "type": "RollingUpdate", "rollingUpdate": { "partition": partition } } });
        assert!(check_rollout(&rolling(0)).is_ok() && check_rollout(&json!({ "paused": false })).is_ok());
        for (spec, cause) in [
            (json!({ "updateStrategy": { "type": "OnDelete" } }), "OnDelete"),
            (rolling(1), "`partition`"),
            (json!({ "paused": true }), "paused"),
        ] {
            assert!(
                check_rollout(&spec).unwrap_err().to_string().contains(cause),
                "{spec}"
            );
        }
    }

    /// The most pods are those of the trial's autoscaler, of either kind, or of the workload itself.
    #[test]
    fn a_fault_needs_a_pod_to_spare() {
        let workload = Workload {
            min_ready: 2,
            ..Workload::new(tally_config::WorkloadName::parse("shop/deployment/a").unwrap())
        };
        let object = |kind: &str, spec: Value| -> DynamicObject {
            let object = json!({ "apiVersion": "a/v1", "kind": kind, "metadata": {}, "spec": spec });
            serde_json::from_value(object).unwrap()
        };
        let two = object("Deployment", json!({ "replicas": 2 }));
        let with = |kind, spec| check_pod_to_spare(&workload, &two, Some(&object(kind, spec))).is_ok();
        assert!(check_pod_to_spare(&workload, &two, None).is_err());
        assert!(with("HorizontalPodAutoscaler", json!({ "maxReplicas": 3 })));
        assert!(!with("HorizontalPodAutoscaler", json!({ "maxReplicas": 2 })));
        assert!(!with("ScaledObject", json!({ "maxReplicaCount": 2 })));
        assert!(with("ScaledObject", json!({})));
    }

    /// An autoscaler belongs to the workload if its target's kind, name and group match; the version may be older.
    #[test]
    fn an_autoscaler_is_known_by_its_target() {
        let scales = |target: Value| {
            let object = json!({ "metadata": { "name": "h" }, "spec": { "scaleTargetRef": target } });
            watch::scales(&serde_json::from_value(object).unwrap(), "Deployment", "a")
        };
        assert!(scales(
            json!({ "apiVersion": "apps/v1", "kind": "Deployment", "name": "a" })
        ));
        assert!(scales(
            json!({ "apiVersion": "apps/v1beta2", "kind": "Deployment", "name": "a" })
        ));
        assert!(!scales(
            json!({ "apiVersion": "apps/v1", "kind": "StatefulSet", "name": "a" })
        ));
        assert!(!scales(
            json!({ "apiVersion": "apps/v1", "kind": "Deployment", "name": "b" })
        ));
        assert!(!scales(
            json!({ "apiVersion": "argoproj.io/v1alpha1", "kind": "Deployment", "name": "a" })
        ));
    }
}

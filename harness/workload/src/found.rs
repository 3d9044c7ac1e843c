//! What belongs to a workload, and whether it can be tested.

use kube::ResourceExt;
use kube::api::ListParams;
use kube::core::DynamicObject;
use tally_plan::{FaultKind, Service, Workload};
use tally_service::Problem;

use crate::autoscaler::{Autoscalers, Kind};
use crate::change::Change;
use crate::route::Route;
use crate::server::Server;
use crate::{lock, machine, rights, route, watch};

/// What belongs to a workload.
pub(crate) struct Found {
    pub(crate) route: Route,
    pub(crate) autoscaler: Option<DynamicObject>,
    /// The trial's change to the autoscaler.
    pub(crate) change: Option<Change>,
    /// Machines that a fault may kill; empty if no fault kills one.
    pub(crate) machines: Vec<String>,
}

impl Found {
    /// Finds it; nothing is changed.
    pub(crate) fn of(
        server: &Server,
        service: &Service,
        workload: &Workload,
        object: &DynamicObject,
        faults: &[FaultKind],
        in_cluster: bool,
    ) -> Result<Self, Problem> {
        let autoscaler = autoscaler(server, workload)?;
        // A rollout keeps pods ready as the workload's own strategy says.
        if faults.iter().any(|fault| fault.chooses_pods()) {
            can_be_hurt(workload, object, autoscaler.as_ref())?;
        }
        let route = route::find(
            server,
            service,
            workload,
            &object.data["spec"]["template"],
            in_cluster,
        )?;
        let machines = if faults.contains(&FaultKind::NodeKill) {
            machine::find(server, workload, object, &route.url.host)?
        } else {
            Vec::new()
        };
        if faults.contains(&FaultKind::PARTITION) {
            machine::can_cut_off(server, object)?;
        }
        let maker = match &autoscaler {
            // A scaling program cannot replace KEDA; that case is rejected like any other owner.
            Some(made) if workload.changes_autoscaler() && workload.scaler.is_none() => {
                scaled_object(server, workload, made)?
            }
            _ => None,
        };
        let mut change = Change::plan(server, service, workload, maker.as_ref().or(autoscaler.as_ref()))?;
        if let (Some(change), None) = (&mut change, &autoscaler) {
            change.note.replicas = object.data["spec"]["replicas"].as_u64();
        }
        Ok(Self {
            route,
            autoscaler,
            change,
            machines,
        })
    }
}

/// Checks that a trial of `service` could begin, so that no arm of a comparison is refused after others were played. Changes
/// nothing, except that it undoes and reports changes left by a killed run.
///
/// # Errors
/// What is not there, not allowed or not taken, with its remedy.
pub fn check(service: &Service, faults: &[FaultKind], in_cluster: bool) -> Result<Option<String>, Problem> {
    let Some(workload) = &service.workload else {
        return Ok(None);
    };
    let server = Server::connect(workload)?;
    rights::must_be_there(
        &rights::ask(&server, service, workload, faults, in_cluster)?,
        &server,
    )?;
    let object = object(&server, workload)?;
    let put = lock::clear(&server, &workload.object)?;
    Found::of(&server, service, workload, &object, faults, in_cluster).map(|_| put)
}

/// The ScaledObject that made an autoscaler, if one did.
fn scaled_object(
    server: &Server,
    workload: &Workload,
    made: &DynamicObject,
) -> Result<Option<DynamicObject>, Problem> {
    let Some(owner) = made
        .owner_references()
        .iter()
        .find(|owner| owner.kind == "ScaledObject")
    else {
        return Ok(None);
    };
    let api = Autoscalers::new(server, &workload.object.namespace, Kind::ScaledObject);
    api.get(&owner.name)
        .map_err(|error| Problem::Setup(error.to_string()))
}

/// Whether KEDA scales the workload, or will in the trial. Read errors are reported elsewhere.
pub(crate) fn involves_keda(server: &Server, service: &Service, workload: &Workload) -> bool {
    let there = autoscaler(server, workload).ok().flatten();
    there
        .iter()
        .flat_map(ResourceExt::owner_references)
        .any(|owner| owner.kind == "ScaledObject")
        || workload
            .manifest
            .iter()
            .any(|file| crate::is_of_keda(&service.file(file)))
}

/// Refuses faults that would take the last pods that must stay.
fn can_be_hurt(
    workload: &Workload,
    object: &DynamicObject,
    autoscaler: Option<&DynamicObject>,
) -> Result<(), Problem> {
    let most = match autoscaler {
        Some(autoscaler) => &autoscaler.data["spec"]["maxReplicas"],
        None => &object.data["spec"]["replicas"],
    };
    let (most, least) = (most.as_u64().unwrap_or(1), u64::from(workload.min_ready));
    if most > least {
        return Ok(());
    }
    Err(Problem::Input {
        what: format!(
            "{} never has more than {most} pod(s), and `min_ready = {least}` must stay: none can be hit",
            workload.object
        ),
        help: "give it more pods, or lower `min_ready` in [safety]".to_owned(),
    })
}

/// The workload itself.
pub(crate) fn object(server: &Server, workload: &Workload) -> Result<DynamicObject, Problem> {
    let name = &workload.object;
    let api = server.workloads(name);
    let told =
        |error: tally_kubernetes::Error| Problem::Setup(format!("cluster `{}`: {error}", server.context));
    let found = server
        .call(format!("get {name}"), api.get_opt(&name.name))
        .map_err(told)?;
    if let Some(found) = found {
        return Ok(found);
    }
    let others = server.call("list workloads", api.list(&ListParams::default()));
    let others: Vec<String> = others.map_or_else(
        |_| Vec::new(),
        |list| list.items.iter().map(ResourceExt::name_any).collect(),
    );
    let kind = name.kind.name();
    Err(Problem::Input {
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
pub(crate) fn autoscaler(server: &Server, workload: &Workload) -> Result<Option<DynamicObject>, Problem> {
    let name = &workload.object;
    let api = server.autoscalers(&name.namespace);
    let listed = server.call("list autoscalers", api.list(&ListParams::default()));
    let listed = listed.map_err(|error| Problem::Setup(error.to_string()))?;
    let is_it = |one: &DynamicObject| watch::scales(one, name.kind.name(), &name.name);
    let mut found: Vec<DynamicObject> = listed.items.into_iter().filter(is_it).collect();
    if found.len() > 1 {
        let names: Vec<String> = found.iter().map(ResourceExt::name_any).collect();
        return Err(Problem::Input {
            what: format!(
                "{} autoscalers work against each other on {name}: {}",
                found.len(),
                names.join(", ")
            ),
            help: "delete all but one of them".to_owned(),
        });
    }
    Ok(found.pop())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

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

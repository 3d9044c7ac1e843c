//! Reads `[target]` and `[safety]` for workloads on Kubernetes, and faults of their pods.

use std::path::PathBuf;

use tally_history::Subject;
use tally_model::FaultType;

use crate::diagnose::Diagnostics;
use crate::read::{Reader, target};
use crate::{Fault, FaultKind, Pick, Service, Workload, WorkloadName};

/// Keys of `[target]` that belong to a workload.
const OWN: &[&str] = &[
    "service",
    "port",
    "manifest",
    "patch",
    "scaler",
    "port_forward",
    "agent_image",
];
/// The remedy for using those keys without a workload.
const NEEDS: &str =
    "it belongs to a workload on Kubernetes: add `workload = \"shop/deployment/checkout\"`, or leave it out";

/// Reads the tested workload; [`safety`] adds `[safety]`.
pub(crate) fn read(target: &Reader<'_>, diagnostics: &mut Diagnostics) -> Option<Workload> {
    if !target.has("workload") {
        target::refuse(target, OWN, NEEDS, diagnostics);
        return None;
    }
    let help = "a workload is there already, and Tally starts nothing: leave it out";
    target::refuse(target, &["command", "environment", "folder"], help, diagnostics);
    if target.has("url") {
        let help = "with a `url` the load takes that way, whatever Service there is: leave it out";
        target::refuse(target, &["service", "port", "port_forward"], help, diagnostics);
    }
    let text = target.text("workload", diagnostics)?;
    let object = match WorkloadName::parse(text) {
        Ok(object) => object,
        Err((problem, help)) => {
            let place = target.place_of("workload");
            diagnostics.at(&place, "F0301", problem).label("here").help(help);
            return None;
        }
    };
    let changes: Vec<&str> = ["scaler", "manifest", "patch"]
        .into_iter()
        .filter(|key| target.has(key))
        .collect();
    let help = "a trial has one autoscaler, by `scaler`, `manifest` or `patch`: leave one out";
    target::refuse(target, changes.get(1..).unwrap_or_default(), help, diagnostics);
    Some(Workload {
        service: target.text("service", diagnostics).map(str::to_owned),
        port: target.text("port", diagnostics).map(str::to_owned),
        manifest: target.text("manifest", diagnostics).map(PathBuf::from),
        scaler: target.text("scaler", diagnostics).map(str::to_owned),
        patch: target.text("patch", diagnostics).map(str::to_owned),
        port_forward: target.flag("port_forward", diagnostics).unwrap_or_default(),
        agent_image: target.text("agent_image", diagnostics).map(str::to_owned),
        ..Workload::new(object)
    })
}

/// Reads from `[safety]`, if the file has it, what may be done to the workload. Only clusters named there are used.
pub(crate) fn safety(
    top: &Reader<'_>,
    table: Option<&Reader<'_>>,
    service: Option<&mut Service>,
    diagnostics: &mut Diagnostics,
) {
    let workload = service.and_then(|service| service.workload.as_mut());
    let Some(workload) = workload else {
        if let Some(table) = table {
            target::refuse(
                table,
                &["contexts", "min_ready", "recreate_autoscaler"],
                NEEDS,
                diagnostics,
            );
        }
        return;
    };
    let help = "a workload is there already, and Tally starts nothing: leave it out";
    target::refuse(top, &["program"], help, diagnostics);
    if let Some(table) = table {
        let contexts = table.texts("contexts", diagnostics).into_iter();
        workload.contexts = contexts.map(|(context, _)| context.to_owned()).collect();
        workload.recreate_autoscaler = table.flag("recreate_autoscaler", diagnostics).unwrap_or_default();
        if let Some(least) = table.integer("min_ready", diagnostics) {
            workload.min_ready = least as u32;
        }
    }
    if workload.contexts.is_empty() {
        let place = table.map_or_else(|| top.place_of("target"), |table| table.place.clone());
        diagnostics
            .at(&place, "F0202", "nobody said on which cluster this may be done")
            .label("no context is named")
            .help("add `contexts = [\"kind-shop\"]` to [safety]; `kubectl config get-contexts` lists them");
    }
}

/// Reads a fault of the workload's pods.
pub(crate) fn fault(
    reader: &Reader<'_>,
    workload: &Workload,
    diagnostics: &mut Diagnostics,
) -> Option<Fault> {
    if workload.port_forward {
        diagnostics
            .at(
                &reader.place,
                "F0210",
                "a port-forward bypasses the Service, so it does not show what users feel of a fault",
            )
            .label("not with `port_forward`")
            .help("leave `port_forward` out, and give a `url` or run with --in-cluster");
    }
    let name = reader.name("name", diagnostics);
    let kind = FaultKind::read(reader, Subject::Workload, diagnostics);
    let help = "the pods of a workload are chosen by `selector`: leave it out";
    let others = ["role", "pick", "operation", "part", "member", "program"];
    target::refuse(reader, &others, help, diagnostics);
    let (at, length) = (
        reader.duration("at", diagnostics),
        reader.duration("for", diagnostics),
    );
    if kind.as_ref().is_some_and(|kind| !kind.chooses_pods()) {
        let help = "this fault is of the workload as a whole: leave it out";
        target::refuse(reader, &["selector"], help, diagnostics);
    }
    let selector = reader.text("selector", diagnostics).map(str::to_owned);
    // The workload's name has two slashes, so it cannot be mistaken for labels. It stands for any pod.
    let whom = selector.unwrap_or_else(|| workload.object.to_string());
    Some(Fault {
        name: name?.to_owned(),
        kind: kind?,
        role: FaultType::ControlPlane,
        pick: Pick::One,
        operation: None,
        member: None,
        part: None,
        program: Some(whom.clone()),
        among: vec![whom],
        at: at?,
        length: length?,
        every: reader.duration("every", diagnostics),
        schedule: reader.name("schedule", diagnostics).map(str::to_owned),
    })
}

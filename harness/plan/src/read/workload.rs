//! Reads `[target]` and `[safety]` for workloads on Kubernetes, and faults of their pods.

use std::path::PathBuf;

use tally_capture::Subject;
use tally_model::FaultType;

use crate::diagnose::Problems;
use crate::fault;
use crate::read::faults::names;
use crate::read::{Reader, target};
use crate::{Fault, FaultKind, Pick, Service, Workload, WorkloadName};

/// Keys of `[target]` that belong to a workload.
const OWN: &[&str] = &["service", "port", "manifest", "scaler"];
/// What they need.
const NEEDS: &str =
    "it belongs to a workload on Kubernetes: add `workload = \"shop/deployment/checkout\"`, or leave it out";

/// Reads the tested workload; [`safety`] adds `[safety]`.
pub(crate) fn read(target: &Reader<'_>, problems: &mut Problems) -> Option<Workload> {
    if !target.has("workload") {
        target::refuse(target, OWN, NEEDS, problems);
        return None;
    }
    let help = "a workload is there already, and Tally starts nothing: leave it out";
    target::refuse(target, &["command", "environment", "folder"], help, problems);
    if target.has("url") {
        let help = "with a `url` the load takes that way, whatever Service there is: leave it out";
        target::refuse(target, &["service", "port"], help, problems);
    }
    let text = target.text("workload", problems)?;
    let object = match WorkloadName::parse(text) {
        Ok(object) => object,
        Err((problem, help)) => {
            let place = target.place_of("workload");
            problems.at(&place, "F0301", problem).label("here").help(help);
            return None;
        }
    };
    if target.has("scaler") {
        let help = "a trial has one autoscaler, a program or that of a manifest: leave one out";
        target::refuse(target, &["manifest"], help, problems);
    }
    Some(Workload {
        object,
        service: target.text("service", problems).map(str::to_owned),
        port: target.text("port", problems).map(str::to_owned),
        manifest: target.text("manifest", problems).map(PathBuf::from),
        scaler: target.text("scaler", problems).map(str::to_owned),
        contexts: Vec::new(),
        min_ready: 1,
    })
}

/// Reads from `[safety]`, if the file has it, what may be done to the workload. Only clusters named there are used.
pub(crate) fn safety(
    top: &Reader<'_>,
    table: Option<&Reader<'_>>,
    service: Option<&mut Service>,
    problems: &mut Problems,
) {
    let workload = service.and_then(|service| service.workload.as_mut());
    let Some(workload) = workload else {
        if let Some(table) = table {
            target::refuse(table, &["contexts", "min_ready"], NEEDS, problems);
        }
        return;
    };
    let help = "a workload is there already, and Tally starts nothing: leave it out";
    target::refuse(top, &["program"], help, problems);
    if let Some(table) = table {
        let contexts = table.texts("contexts", problems).into_iter();
        workload.contexts = contexts.map(|(context, _)| context.to_owned()).collect();
        if let Some(least) = table.integer("min_ready", problems) {
            workload.min_ready = least as u32;
        }
    }
    if workload.contexts.is_empty() {
        let place = table.map_or_else(|| top.place_of("target"), |table| table.place.clone());
        problems
            .at(&place, "F0202", "nobody said on which cluster this may be done")
            .label("no context is named")
            .help("add `contexts = [\"kind-shop\"]` to [safety]; `kubectl config get-contexts` lists them");
    }
}

/// Reads a fault of the workload's pods.
pub(crate) fn fault(reader: &Reader<'_>, workload: &Workload, problems: &mut Problems) -> Option<Fault> {
    let name = reader.name("name", problems);
    let named = reader.choice("kind", problems);
    let kind = named.and_then(|name| match name {
        "partition" => Some(FaultKind::PARTITION),
        _ => FaultKind::plain(name, Subject::Workload),
    });
    if let (Some(other), None) = (named, &kind) {
        problems
            .at(
                &reader.place_of("kind"),
                "F0210",
                format!("`{other}` is not there for a workload on Kubernetes"),
            )
            .label("not for a workload")
            .help(format!(
                "it can be hit by `partition`, {}",
                FaultKind::suffered_by(Subject::Workload),
            ));
    }
    let help = "the pods of a workload are chosen by `selector`: leave it out";
    let others = ["role", "pick", "operation", "part", "member", "program"];
    for keys in [&others[..], &names(&fault::KEYS)] {
        target::refuse(reader, keys, help, problems);
    }
    let (at, length) = (reader.duration("at", problems), reader.duration("for", problems));
    if kind == Some(FaultKind::Rollout) {
        let help = "a rollout replaces every pod of the workload: leave it out";
        target::refuse(reader, &["selector"], help, problems);
    }
    let selector = reader.text("selector", problems).map(str::to_owned);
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
        every: reader.duration("every", problems),
        schedule: reader.name("schedule", problems).map(str::to_owned),
    })
}

//! `[[fault]]` of a workload on Kubernetes.

use tally_history::Subject;
use tally_model::FaultType;

use crate::diagnose::Diagnostics;
use crate::keys::Reader;
use crate::{Fault, FaultKind, Pick, Workload};

/// Reads a fault of the workload's pods.
pub(crate) fn fault(reader: &Reader, workload: &Workload, diagnostics: &mut Diagnostics) -> Option<Fault> {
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
    let name = reader.get::<String>("name", diagnostics);
    let kind = FaultKind::read(reader, Subject::Workload, diagnostics);
    let help = "the pods of a workload are chosen by `selector`: leave it out";
    let others = ["role", "pick", "operation", "part", "member", "program"];
    reader.refuse(&others, help, diagnostics);
    let (at, length) = (
        reader.duration("at", diagnostics),
        reader.duration("for", diagnostics),
    );
    if kind.as_ref().is_some_and(|kind| !kind.chooses_pods()) {
        let help = "this fault is of the workload as a whole: leave it out";
        reader.refuse(&["selector"], help, diagnostics);
    }
    let selector = reader.get::<String>("selector", diagnostics);
    // The workload's name has two slashes, so it cannot be mistaken for labels. It stands for any pod.
    let whom = selector.unwrap_or_else(|| workload.object.to_string());
    Some(Fault {
        name: name?,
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
        schedule: reader.get::<String>("schedule", diagnostics),
    })
}

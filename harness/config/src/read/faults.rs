//! `[[fault]]` of a service.

pub(super) mod platform;

use tally_history::Subject;
use tally_model::FaultType;

use crate::diagnose::{Diagnostics, one_of};
use crate::keys::Reader;
use crate::{Fault, FaultKind, MACHINE, Neighbour, Pick, Service};

/// Reads a fault of a service: of its programs or of their network.
pub(crate) fn of_service(reader: &Reader, service: &Service, diagnostics: &mut Diagnostics) -> Option<Fault> {
    let name = reader.get::<String>("name", diagnostics);
    let kind = FaultKind::read(reader, Subject::Service, diagnostics);
    let help = "name one of the programs with `program`, or leave it out";
    reader.refuse(
        &["role", "operation", "part", "member", "selector"],
        help,
        diagnostics,
    );
    let (at, length) = (
        reader.duration("at", diagnostics),
        reader.duration("for", diagnostics),
    );
    let every = reader.duration("every", diagnostics);
    let is_way = matches!(kind, Some(FaultKind::Network(_)));
    let among = match &kind {
        Some(FaultKind::Neighbour(Neighbour::Busy(_))) => vec![MACHINE.to_owned()],
        _ => among(reader, service, is_way, diagnostics),
    };
    let pick = pick(reader, &among, diagnostics);
    match &kind {
        Some(kind) if service.runtime_injects(kind) => {}
        Some(kind)
            if service.programs.is_empty() && FaultKind::plain(kind.name(), Subject::Service).is_some() =>
        {
            diagnostics
                .at(
                    &reader.place,
                    "F0701",
                    format!("`{}` needs a target that Tally can stop", kind.name()),
                )
                .label("nobody to hit")
                .help(format!("give `[target]` a `{}`; with only a `url`, use a fault of the network: `kind = \"silence\"`", crate::service::keys_for(kind.name()).join("` or a `")));
        }
        Some(kind) => kind.check(reader, service, &among, diagnostics),
        None => {}
    }
    Some(Fault {
        name: name?,
        kind: kind?,
        role: FaultType::ControlPlane,
        pick,
        operation: None,
        member: None,
        part: None,
        program: (!among.is_empty()).then(|| among.join(", ")),
        among,
        at: at?,
        length: length?,
        every,
        schedule: reader.get::<String>("schedule", diagnostics),
    })
}

/// The distinct programs that can be hit; empty if one of them does not exist, which is reported.
fn among(reader: &Reader, service: &Service, is_way: bool, diagnostics: &mut Diagnostics) -> Vec<String> {
    let programs = service.programs.iter().map(|program| program.name.as_str());
    // Network faults also work for a `url`, although Tally did not start that service.
    let mut known: Vec<&str> = programs.collect();
    if is_way && !known.contains(&service.asked()) {
        known.push(service.asked());
    }
    if !reader.has("program") {
        let asked = known.last().copied().unwrap_or_else(|| service.asked());
        return vec![asked.to_owned()];
    }
    let mut among: Vec<String> = Vec::new();
    for name in reader
        .get::<Vec<String>>("program", diagnostics)
        .iter()
        .flatten()
        .map(String::as_str)
    {
        if !known.contains(&name) {
            diagnostics
                .at(
                    &reader.place_of("program"),
                    "F0507",
                    format!("no program is named `{name}`"),
                )
                .label("refers to nothing")
                .help(one_of(name, known));
            return Vec::new();
        }
        if among.iter().all(|known| known != name) {
            among.push(name.to_owned());
        }
    }
    among
}

/// Reads how many of the programs are hit, which must be at least one.
fn pick(reader: &Reader, among: &[String], diagnostics: &mut Diagnostics) -> Pick {
    let pick = match reader.choice("pick", diagnostics) {
        Some("minority") => Pick::Minority,
        Some("majority") => Pick::Majority,
        Some("all") => Pick::All,
        _ => Pick::One,
    };
    if !among.is_empty() && pick.of(among.len()) == 0 {
        diagnostics
            .at(
                &reader.place_of("pick"),
                "F0210",
                format!("a minority of {} program(s) is none", among.len()),
            )
            .label("nobody to hit")
            .help("name three or more: `program = [\"a\", \"b\", \"c\"]`");
    }
    pick
}

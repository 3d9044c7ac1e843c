//! `[[fault]]` of a service.

pub(super) mod platform;

use tally_capture::Subject;
use tally_model::FaultType;

use crate::diagnose::{Problems, one_of};
use crate::fault::{clock, command, disk, lie, neighbour, network, ways};
use crate::read::{Reader, target};
use crate::section::{Key, Word};
use crate::{Fault, FaultKind, MACHINE, Neighbour, Pick, Service};

/// Reads a fault of a service, of its programs or of the ways to them.
pub(crate) fn of_service(reader: &Reader<'_>, service: &Service, problems: &mut Problems) -> Option<Fault> {
    let name = reader.name("name", problems);
    let kind = service_kind(reader, problems);
    let help = "name one of the programs with `program`, or leave it out";
    target::refuse(
        reader,
        &["role", "operation", "part", "member", "selector"],
        help,
        problems,
    );
    let (at, length) = (reader.duration("at", problems), reader.duration("for", problems));
    let every = reader.duration("every", problems);
    let is_way = matches!(kind, Some(FaultKind::Network(_)));
    let among = match &kind {
        Some(FaultKind::Neighbour(Neighbour::Busy(_))) => vec![MACHINE.to_owned()],
        _ => among(reader, service, is_way, problems),
    };
    let pick = pick(reader, &among, problems);
    match &kind {
        Some(FaultKind::Network(network)) if !among.is_empty() => {
            ways::check(network, reader, service, &among, problems);
        }
        Some(FaultKind::Neighbour(neighbour)) => {
            neighbour::check(*neighbour, reader, service, problems);
        }
        Some(FaultKind::Disk(kind)) => disk::check(*kind, reader, service, &among, problems),
        Some(FaultKind::Kill | FaultKind::Pause) if service.programs.is_empty() => {
            problems
                .at(
                    &reader.place,
                    "F0701",
                    "only programs that Tally starts can be killed or paused",
                )
                .label("nobody to hit")
                .help("give `[target]` a `command`; of a `url` only the way to it can be broken: `kind = \"silence\"`");
        }
        Some(FaultKind::Command(_)) if among.len() > 1 => {
            problems
                .at(
                    &reader.place_of("program"),
                    "F0210",
                    "the commands of a fault are run once, for one program",
                )
                .label("several")
                .help("name one, whose `{{ port }}` and `{{ folder }}` they are told");
        }
        _ => {}
    }
    Some(Fault {
        name: name?.to_owned(),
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
        schedule: reader.name("schedule", problems).map(str::to_owned),
    })
}

/// What is done, with the keys that belong to it and no others.
fn service_kind(reader: &Reader<'_>, problems: &mut Problems) -> Option<FaultKind> {
    let name = reader.choice("kind", problems)?;
    let refuse = |keys: &[&str], problems: &mut Problems| {
        let help = format!("it does not belong to `kind = \"{name}\"`: leave it out");
        target::refuse(reader, keys, &help, problems);
    };
    refuse(&names(lie::KEYS), problems);
    if !is_one_of(name, disk::KINDS) {
        refuse(&names(disk::KEYS), problems);
    }
    refuse(&names(clock::KEYS), problems);
    if name != command::COMMAND.0 {
        refuse(&names(command::KEYS), problems);
    }
    if is_one_of(name, neighbour::KINDS) {
        refuse(&names(network::KEYS), problems);
        return neighbour::read(reader, name, problems).map(FaultKind::Neighbour);
    }
    refuse(&names(neighbour::KEYS), problems);
    if is_one_of(name, disk::KINDS) {
        let mut of_networks = names(network::KEYS);
        of_networks.retain(|key| *key != "delay");
        refuse(&of_networks, problems);
        return disk::read(reader, name, problems).map(FaultKind::Disk);
    }
    if let Some(kind) = FaultKind::plain(name, Subject::Service) {
        refuse(&names(network::KEYS), problems);
        return Some(kind);
    }
    if name == command::COMMAND.0 {
        refuse(&names(network::KEYS), problems);
        refuse(&["pick"], problems);
        return command::read(reader, problems).map(FaultKind::Command);
    }
    if network::KINDS.iter().any(|(known, _)| *known == name) {
        return network::of_program(reader, name, problems).map(FaultKind::Network);
    }
    problems
        .at(
            &reader.place_of("kind"),
            "F0210",
            format!("`{name}` is a fault of Tally's own platform"),
        )
        .label("not for a service")
        .help(format!(
            "a program of your own can be hit by {}, its disk by `power-loss`, the way to it by `slow`, `silence` and others, and all by `command`",
            FaultKind::suffered_by(Subject::Service)
        ));
    None
}

fn is_one_of(name: &str, kinds: &[Word]) -> bool {
    kinds.iter().any(|(known, _)| *known == name)
}

/// The names of keys.
pub(super) fn names(keys: &[Key]) -> Vec<&'static str> {
    keys.iter().map(|key| key.name).collect()
}

/// The programs that can be hit, each once; none if one of them is not there, which is told.
fn among(reader: &Reader<'_>, service: &Service, is_way: bool, problems: &mut Problems) -> Vec<String> {
    let programs = service.programs.iter().map(|program| program.name.as_str());
    // The way to a `url` can be broken, although nobody here started what is there.
    let mut known: Vec<&str> = programs.collect();
    if is_way && !known.contains(&service.asked()) {
        known.push(service.asked());
    }
    if !reader.has("program") {
        let asked = known.last().copied().unwrap_or_else(|| service.asked());
        return vec![asked.to_owned()];
    }
    let mut among: Vec<String> = Vec::new();
    for name in reader.names("program", problems) {
        if !known.contains(&name) {
            problems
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

/// How many of them are hit: never none.
fn pick(reader: &Reader<'_>, among: &[String], problems: &mut Problems) -> Pick {
    let pick = match reader.choice("pick", problems) {
        Some("minority") => Pick::Minority,
        Some("majority") => Pick::Majority,
        Some("all") => Pick::All,
        _ => Pick::One,
    };
    if !among.is_empty() && pick.of(among.len()) == 0 {
        problems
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

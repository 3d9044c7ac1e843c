//! `[[fault]]`.

use tally_capture::Subject;
use tally_model::{FaultType, Operation};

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
    target::refuse(reader, &["role", "operation", "part", "selector"], help, problems);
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
        part: None,
        program: (!among.is_empty()).then(|| among.join(", ")),
        among,
        at: at?,
        length: length?,
        every,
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

/// What can be done to all members of a role at once.
const HITS_ALL: &[&str] = &["kill", "pause", "slow"];

/// Reads a fault of Tally's own platform.
pub(crate) fn read(reader: &Reader<'_>, problems: &mut Problems) -> Option<Fault> {
    let of_machine = neighbour::is_of_machine(
        reader
            .has("kind")
            .then(|| reader.text("kind", problems))
            .flatten(),
    );
    if !reader.has("role") && !of_machine {
        problems
            .at(&reader.place, "F0202", "`role` is missing in [[fault]]")
            .label("in this table")
            .help("add `role = \"worker\"`: to whom");
    }
    target::refuse(reader, &["program", "selector"], target::NEEDS, problems);
    target::refuse(reader, &names(command::KEYS), target::NEEDS, problems);
    let name = reader.name("name", problems);
    let kind = platform_kind(reader, problems);
    let role = reader.choice("role", problems).map(|role| match role {
        "leader" => FaultType::Leader,
        "follower" => FaultType::Follower,
        "control-plane" => FaultType::ControlPlane,
        _ => FaultType::Worker,
    });
    let pick = match reader.choice("pick", problems) {
        Some("minority") => Pick::Minority,
        // What was accepted outlives all of these.
        Some("all") if kind.as_ref().is_some_and(|kind| HITS_ALL.contains(&kind.name())) => Pick::All,
        Some(all @ ("majority" | "all")) => {
            problems
                .at(
                    &reader.place_of("pick"),
                    "F0210",
                    format!("`{all}` is for programs of a service of your own"),
                )
                .label("not for the platform")
                .help("`minority` is what its sets can lose without harm; `kill`, `pause` and `slow` can also hit `all`");
            Pick::One
        }
        _ => Pick::One,
    };
    let operation = reader
        .choice("operation", problems)
        .and_then(Operation::from_text);
    let part = reader.choice("part", problems).map(str::to_owned);
    let at = reader.duration("at", problems);
    let length = reader.duration("for", problems);
    if let (Some(kind), Some(role)) = (&kind, role) {
        must_suit(kind, role, reader, problems);
    }
    if role == Some(FaultType::ControlPlane) {
        for key in ["operation", "pick"].iter().filter(|key| reader.has(key)) {
            problems
                .at(
                    &reader.key_place(key),
                    "F0210",
                    format!("`{key}` means nothing for `role = \"control-plane\"`"),
                )
                .label("without effect")
                .help("leave it out: there is one control plane");
        }
    }
    if role.is_some_and(|role| role != FaultType::ControlPlane) && reader.has("part") {
        problems
            .at(
                &reader.key_place("part"),
                "F0210",
                "`part` means nothing but for `role = \"control-plane\"`".to_owned(),
            )
            .label("without effect")
            .help("leave it out, or aim at the control plane");
    }
    Some(Fault {
        name: name?.to_owned(),
        kind: kind?,
        role: if of_machine {
            FaultType::ControlPlane
        } else {
            role?
        },
        pick,
        operation,
        part,
        program: of_machine.then(|| MACHINE.to_owned()),
        among: if of_machine {
            vec![MACHINE.to_owned()]
        } else {
            Vec::new()
        },
        at: at?,
        length: length?,
        every: reader.duration("every", problems),
    })
}

/// Refuses what cannot be done to a role.
fn must_suit(kind: &FaultKind, role: FaultType, reader: &Reader<'_>, problems: &mut Problems) {
    let is_control = role == FaultType::ControlPlane;
    if is_control && matches!(kind, FaultKind::Corrupt | FaultKind::Lie(_)) {
        problems
            .at(
                &reader.key_place("kind"),
                "F0210",
                "a control plane cannot be corrupted",
            )
            .label("nothing masks it")
            .help("corrupt a `worker`, a `leader` or a `follower`");
    }
    if role == FaultType::Worker && matches!(kind, FaultKind::Lie(_)) {
        problems
            .at(
                &reader.place_of("how"),
                "F0210",
                "a worker lies by wrong results alone",
            )
            .label("not for a worker")
            .help("leave `how` out, or corrupt a `leader` or a `follower`");
    }
    if matches!(kind, FaultKind::Disk(_) | FaultKind::Clock(_)) && !is_control {
        problems
            .at(
                &reader.place_of("role"),
                "F0210",
                "only the control plane stores something and lives by the wall clock",
            )
            .label("has no such thing")
            .help("write `role = \"control-plane\"`");
    }
    if is_control && matches!(kind, FaultKind::Network(_)) {
        problems
            .at(
                &reader.key_place("kind"),
                "F0210",
                "only the network of workers and replicas can be broken",
            )
            .label("not for the control plane")
            .help("`pause` makes the control plane silent; cut off a `worker`, a `leader` or a `follower`");
    }
}

/// What is done to a member of the platform.
fn platform_kind(reader: &Reader<'_>, problems: &mut Problems) -> Option<FaultKind> {
    let name = reader.choice("kind", problems)?;
    let help = format!("it does not belong to `kind = \"{name}\"`: leave it out");
    let is_disk = disk::KINDS.iter().any(|(known, _)| *known == name);
    if !is_disk {
        target::refuse(reader, &names(disk::KEYS), &help, problems);
    }
    if name != clock::CLOCK.0 {
        target::refuse(reader, &names(clock::KEYS), &help, problems);
    }
    if name != lie::CORRUPT {
        target::refuse(reader, &names(lie::KEYS), &help, problems);
    }
    if neighbour::is_of_machine(Some(name)) {
        target::refuse(reader, &names(network::KEYS), &help, problems);
        return neighbour::read(reader, name, problems).map(FaultKind::Neighbour);
    }
    if !neighbour::KINDS.iter().any(|(known, _)| *known == name) {
        target::refuse(reader, &names(neighbour::KEYS), &help, problems);
    }
    if network::KINDS.iter().any(|(known, _)| *known == name) {
        return network::of_member(reader, name, problems).map(FaultKind::Network);
    }
    let mut of_networks = names(network::KEYS);
    of_networks.retain(|key| !is_disk || *key != "delay");
    target::refuse(reader, &of_networks, &help, problems);
    if is_disk {
        return disk::read(reader, name, problems).map(FaultKind::Disk);
    }
    if name == clock::CLOCK.0 {
        return clock::read(reader, problems).map(FaultKind::Clock);
    }
    if name == lie::CORRUPT {
        return Some(lie::read(reader, problems));
    }
    let kind = FaultKind::plain(name, Subject::Platform);
    if kind.is_none() {
        problems
            .at(
                &reader.place_of("kind"),
                "F0210",
                format!("`{name}` is for services of your own"),
            )
            .label("not for the platform")
            .help(format!(
                "its members can be hit by {}, and their network by `slow`, `silence` and `partition`",
                FaultKind::suffered_by(Subject::Platform)
            ));
    }
    kind
}

//! `[[fault]]` of Tally's own platform.

use tally_history::Subject;
use tally_model::{FaultType, NodeId, Operation};

use crate::diagnose::Diagnostics;
use crate::fault::neighbour;
use crate::keys::Reader;
use crate::{Fault, FaultKind, MACHINE, Pick};

/// The kinds of fault that may hit all members of a role at once.
const HITS_ALL: &[&str] = &["kill", "pause", "slow"];

/// Reads a fault of Tally's own platform.
pub(crate) fn read(reader: &Reader, diagnostics: &mut Diagnostics) -> Option<Fault> {
    let of_machine = neighbour::is_of_machine(reader.node("kind").and_then(|node| node.text()));
    if !reader.has("role") && !reader.has("member") && !of_machine {
        diagnostics
            .at(&reader.place, "F0202", "`role` is missing in [[fault]]")
            .label("in this table")
            .help("add `role = \"worker\"`: to whom");
    }
    reader.refuse(&["program", "selector"], crate::NEEDS_TARGET, diagnostics);
    let name = reader.get::<String>("name", diagnostics);
    let kind = FaultKind::read(reader, Subject::Platform, diagnostics);
    let role = reader.choice("role", diagnostics).map(|role| match role {
        "leader" => FaultType::Leader,
        "follower" => FaultType::Follower,
        "control-plane" => FaultType::ControlPlane,
        _ => FaultType::Worker,
    });
    let member = member(reader, of_machine, diagnostics);
    // Who leads is not known before the run, so a named replica counts as a follower.
    let role = role.or(member.map(|member| match member {
        NodeId::Worker(_) => FaultType::Worker,
        NodeId::Replica(..) | NodeId::Control => FaultType::Follower,
    }));
    let pick = pick(reader, kind.as_ref(), role, diagnostics);
    let operation = reader
        .choice("operation", diagnostics)
        .and_then(Operation::from_text);
    let part = reader.choice("part", diagnostics).map(str::to_owned);
    let at = reader.duration("at", diagnostics);
    let length = reader.duration("for", diagnostics);
    if let (Some(kind), Some(role)) = (&kind, role) {
        must_suit(kind, role, reader, diagnostics);
    }
    if role == Some(FaultType::ControlPlane) {
        for key in ["operation", "pick"].iter().filter(|key| reader.has(key)) {
            diagnostics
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
        diagnostics
            .at(
                &reader.key_place("part"),
                "F0210",
                "`part` means nothing but for `role = \"control-plane\"`".to_owned(),
            )
            .label("without effect")
            .help("leave it out, or aim at the control plane");
    }
    Some(Fault {
        name: name?,
        kind: kind?,
        role: if of_machine {
            FaultType::ControlPlane
        } else {
            role?
        },
        pick,
        operation: operation.or(member.and_then(NodeId::set).map(|set| set.operation)),
        member,
        part,
        program: of_machine.then(|| MACHINE.to_owned()),
        among: if of_machine {
            vec![MACHINE.to_owned()]
        } else {
            Vec::new()
        },
        at: at?,
        length: length?,
        every: reader.duration("every", diagnostics),
        schedule: reader.get::<String>("schedule", diagnostics),
    })
}

/// The victim, if the file names it.
fn member(reader: &Reader, of_machine: bool, diagnostics: &mut Diagnostics) -> Option<NodeId> {
    let name = reader.get::<String>("member", diagnostics)?;
    if of_machine {
        reader.refuse(&["member"], "the whole machine is hit: leave it out", diagnostics);
        return None;
    }
    let help = "`member` says who is hit: leave it out";
    reader.refuse(&["role", "pick", "operation"], help, diagnostics);
    let member = name.parse().ok().filter(|member| *member != NodeId::Control);
    if member.is_none() {
        let what = format!("`{}` is not the name of a member", name.escape_debug());
        diagnostics
            .at(&reader.place_of("member"), "F0301", what)
            .label("here")
            .help("write its set and its place there: `add-1/worker`, `add-1/replica-2`");
    }
    member
}

/// How many are hit.
fn pick(
    reader: &Reader,
    kind: Option<&FaultKind>,
    role: Option<FaultType>,
    diagnostics: &mut Diagnostics,
) -> Pick {
    match reader.choice("pick", diagnostics) {
        Some("minority") => Pick::Minority,
        Some("majority") if role == Some(FaultType::Follower) => Pick::Majority,
        // Accepted requests survive each of these faults.
        Some("all") if kind.is_some_and(|kind| HITS_ALL.contains(&kind.name())) => Pick::All,
        Some(many @ ("majority" | "all")) => {
            diagnostics
                .at(
                    &reader.place_of("pick"),
                    "F0210",
                    format!("this fault cannot hit `{many}`"),
                )
                .label("too many")
                .help(
                    "a `majority` is of `role = \"follower\"`; only `kill`, `pause` and `slow` can hit `all`",
                );
            Pick::One
        }
        _ => Pick::One,
    }
}

/// Refuses what cannot be done to a role.
fn must_suit(kind: &FaultKind, role: FaultType, reader: &Reader, diagnostics: &mut Diagnostics) {
    let is_control = role == FaultType::ControlPlane;
    if is_control && matches!(kind, FaultKind::Corrupt | FaultKind::Lie(_)) {
        diagnostics
            .at(
                &reader.key_place("kind"),
                "F0210",
                "a control plane cannot be corrupted",
            )
            .label("nothing masks it")
            .help("corrupt a `worker`, a `leader` or a `follower`");
    }
    if role == FaultType::Worker && matches!(kind, FaultKind::Lie(_)) {
        diagnostics
            .at(
                &reader.place_of("how"),
                "F0210",
                "a worker lies by wrong results alone",
            )
            .label("not for a worker")
            .help("leave `how` out, or corrupt a `leader` or a `follower`");
    }
    if matches!(kind, FaultKind::Disk(_) | FaultKind::Clock(_)) && !is_control {
        diagnostics
            .at(
                &reader.place_of("role"),
                "F0210",
                "only the control plane stores something and lives by the wall clock",
            )
            .label("has no such thing")
            .help("write `role = \"control-plane\"`");
    }
    if is_control && matches!(kind, FaultKind::Network(_)) {
        diagnostics
            .at(
                &reader.key_place("kind"),
                "F0210",
                "only the network of workers and replicas can be broken",
            )
            .label("not for the control plane")
            .help("`pause` makes the control plane silent; cut off a `worker`, a `leader` or a `follower`");
    }
}

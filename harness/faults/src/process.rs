//! `kill` and `pause`.

mod removal;

use serde::{Deserialize, Serialize};
use tally_config::{Diagnostics, FaultFamily, FaultTable, Key, TargetKind, Word, keys};
use tally_core::{
    Built, Capabilities, Capability, FaultAction, Injection, KindInfo, Primitive, ProcessFault,
};

const KILL: KindInfo = KindInfo::new(
    "kill",
    Capability::Processes,
    "The process is killed (SIGKILL). Your program is restarted when `for` is over; the platform replaces its members itself.",
);
const PAUSE: KindInfo = KindInfo::new(
    "pause",
    Capability::Processes,
    "The process is stopped (SIGSTOP) and resumed at the end. No connection breaks, so clients only see timeouts.",
);

keys! {
    struct Keys in "[[fault]]" {
        /// kill: whether the victim is started again. If not, clients and read-backs use the other nodes.
        restart: bool, default true;
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Process {
    Kill,
    Pause,
    /// A kill without a restart.
    Remove,
}

impl FaultFamily for Process {
    const KINDS: &[KindInfo] = &[KILL, PAUSE];
    const KEYS: &[Key] = Keys::SECTION.keys;
    const INSTEAD: &[Word] = &[
        ("restart", "`stop` and `kill` restart their victims"),
        ("crash", "`kill` is `kill -9`, and restarts what it killed"),
    ];
    const STORED_AS: Option<&str> = None;

    fn parse(fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        if fault.kind == PAUSE {
            fault.refuse_for_kind(&["restart"], diagnostics);
            return Some(Self::Pause);
        }
        if Keys::read(fault, diagnostics)?.restart {
            return Some(Self::Kill);
        }
        if !fault.capabilities.contains(&Capability::Removal) {
            let keys = TargetKind::keys_where(|kind| kind.capabilities.contains(&Capability::Removal));
            fault.refuse(
                &["restart"],
                &format!("only a target with {keys} can leave a node dead: remove it"),
                diagnostics,
            );
        }
        Some(Self::Remove)
    }
}

impl FaultAction for Process {
    fn info(&self) -> KindInfo {
        match self {
            Self::Kill | Self::Remove => KILL,
            Self::Pause => PAUSE,
        }
    }

    fn is_one_way(&self) -> bool {
        matches!(self, Self::Remove)
    }

    fn details(&self) -> String {
        if self.is_one_way() {
            "without a restart"
        } else {
            ""
        }
        .to_owned()
    }

    fn build<'a>(&self, on: &'a Capabilities<'_>, injection: Injection<'a>) -> Built<'a> {
        match self.primitive() {
            Some(primitive) if !self.is_one_way() => on.primitive(&primitive, injection),
            _ => removal::build(on, injection),
        }
    }

    fn primitive(&self) -> Option<Primitive> {
        Some(Primitive::Process(match self {
            Self::Kill | Self::Remove => ProcessFault::Kill,
            Self::Pause => ProcessFault::Pause,
        }))
    }
}

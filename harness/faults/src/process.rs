//! `kill` and `pause`.

mod removal;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_config::{Diagnostics, FaultFamily, FaultTable, HOUR, Key, Kind, TargetKind, Word, keys};
use tally_core::{
    Built, Capabilities, Capability, CrashState, DataState, DiskFault, FaultAction, Injection, KindInfo,
    PowerLoss, Primitive, ProcessFault, Trigger,
};

use crate::trigger::{self, Call, During};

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
        /// kill: as for power-loss.
        on: Option<Call>;
        /// kill: as for power-loss.
        nth: Option<u32> = Kind::integer(1, 1_000_000_000);
        /// kill: as for power-loss.
        file: Option<String>;
        /// kill: as for power-loss.
        during: During, default "load";
        /// kill: as for power-loss.
        within: Duration = Kind::duration(1, HOUR), default "10s";
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Process {
    Kill,
    Pause,
    /// A kill without a restart.
    Remove,
    /// A kill at a disk call.
    #[serde(rename = "kill-at")]
    KillAt(Trigger),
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
            fault.refuse_for_kind(&trigger::KEYS, diagnostics);
            return Some(Self::Pause);
        }

        let keys = Keys::read(fault, diagnostics)?;
        trigger::check(fault, keys.file.as_deref(), keys.during, diagnostics);
        if let Some(call) = keys.on {
            trigger::require_disk(fault, "on", diagnostics);
            if !keys.restart {
                fault.refuse(
                    &["restart"],
                    "a kill at a call always restarts its victim: remove it",
                    diagnostics,
                );
            }
            return Some(Self::KillAt(Trigger {
                call: call.into(),
                nth: keys.nth.unwrap_or(1),
                file: keys.file,
                during: keys.during.into(),
                within: keys.within,
            }));
        }

        if keys.restart {
            return Some(Self::Kill);
        }
        if !fault.capabilities.contains(&Capability::Removal) {
            let target_keys = TargetKind::keys_where(|kind| kind.capabilities.contains(&Capability::Removal));
            fault.refuse(
                &["restart"],
                &format!("only a target with {target_keys} can leave a node dead: remove it"),
                diagnostics,
            );
        }
        Some(Self::Remove)
    }
}

impl FaultAction for Process {
    fn info(&self) -> KindInfo {
        match self {
            Self::Kill | Self::Remove | Self::KillAt(_) => KILL,
            Self::Pause => PAUSE,
        }
    }

    fn is_one_way(&self) -> bool {
        matches!(self, Self::Remove)
    }

    fn details(&self) -> String {
        match self {
            Self::Remove => "without a restart".to_owned(),
            Self::KillAt(trigger) => format!("at {trigger}"),
            Self::Kill | Self::Pause => String::new(),
        }
    }

    fn build<'a>(&self, capabilities: &'a Capabilities<'_>, injection: Injection<'a>) -> Built<'a> {
        if matches!(self, Self::Remove) {
            return removal::build(capabilities, injection);
        }
        let primitive = self.primitive().ok_or_else(|| injection.unsupported())?;
        capabilities.build_primitive(&primitive, injection)
    }

    fn primitive(&self) -> Option<Primitive> {
        Some(match self {
            Self::Kill | Self::Remove => Primitive::Process(ProcessFault::Kill),
            Self::Pause => Primitive::Process(ProcessFault::Pause),
            // Only the disk sees the call, so this is a crash in which all unsynced data stays in the page cache.
            Self::KillAt(trigger) => Primitive::Disk(DiskFault::Crash(PowerLoss {
                state: CrashState {
                    data: DataState::Cached,
                    ..CrashState::default()
                },
                trigger: Some(trigger.clone()),
            })),
        })
    }
}

//! `kill` and `pause`.

use serde::{Deserialize, Serialize};
use tally_config::{Diagnostics, FaultFamily, FaultTable, Runtime, Word, quoted};
use tally_core::{Capability, FaultAction, KindInfo, Primitive, ProcessFault};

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

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Process {
    Kill,
    Pause,
}

impl FaultFamily for Process {
    const KINDS: &[KindInfo] = &[KILL, PAUSE];
    const INSTEAD: &[Word] = &[
        ("restart", "`stop` and `kill` restart their victims"),
        ("crash", "`kill` is `kill -9`, and restarts what it killed"),
    ];
    const STORED_AS: Option<&str> = None;

    fn parse(fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let name = fault.kind.name;
        if let Some(service) = fault.service
            && service.programs.is_empty()
            && !service
                .managed
                .as_ref()
                .is_some_and(|managed| managed.runtime.faults().contains(&name))
        {
            let keys = quoted(Runtime::keys_for(name), " or a ");
            diagnostics
                .at(
                    &fault.place,
                    "F0701",
                    format!("`{name}` needs a target that Tally can stop"),
                )
                .label("nobody to hit")
                .help(format!(
                    "give `[target]` a {keys}; with only a `url`, use a network fault: `kind = \"blackhole\"`"
                ));
        }
        Some(if fault.kind == KILL {
            Self::Kill
        } else {
            Self::Pause
        })
    }
}

impl FaultAction for Process {
    fn info(&self) -> KindInfo {
        match self {
            Self::Kill => KILL,
            Self::Pause => PAUSE,
        }
    }

    fn primitive(&self) -> Option<Primitive> {
        Some(Primitive::Process(match self {
            Self::Kill => ProcessFault::Kill,
            Self::Pause => ProcessFault::Pause,
        }))
    }
}

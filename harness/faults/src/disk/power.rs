//! The crash state and the trigger of a `power-loss`.

use tally_config::{Diagnostics, FaultTable, choices, parse_duration};
use tally_core::{CrashState, DataState, DiskCall, Moment, NameState, PowerLoss, Trigger};

use super::Keys;

pub(super) const KEYS: [&str; 7] = ["state", "names", "on", "nth", "file", "during", "within"];

choices! {
    pub(super) enum State {
        /// Nothing: every file is as it was at its last sync.
        Synced = "synced",
        /// Each file keeps its earliest changes; the last write among them is torn at a sector boundary.
        Torn = "torn",
        /// Each sector is left in any version that it has had, so a later write can survive an earlier one.
        Reordered = "reordered",
    }

    pub(super) enum Names {
        /// All of them.
        Kept = "kept",
        /// The earliest ones, as in a journal. Syncing a file also commits its name.
        Ordered = "ordered",
        /// Any consistent subset. Only syncing its directory protects a name.
        Any = "any",
    }

    pub(super) enum Call {
        /// A write. With `state = "torn"`, this write is torn.
        Write = "write",
        /// A sync of a file or directory, which never completes.
        Sync = "sync",
    }

    pub(super) enum During {
        /// At `at`.
        Load = "load",
        /// When the program first starts, before the load. `at` must be 0s.
        Startup = "startup",
        /// When the program restarts after a first power loss at `at`.
        Recovery = "recovery",
    }
}

pub(super) fn read(keys: &Keys, fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) -> PowerLoss {
    if fault.service.is_none() {
        fault.refuse(
            &KEYS,
            "it is for programs that Tally starts: remove it",
            diagnostics,
        );
    } else if !fault.has("on") {
        fault.refuse(
            &["nth", "file", "during", "within"],
            "add the call at which the power fails: `on = \"write\"` or `on = \"sync\"`",
            diagnostics,
        );
    } else if keys.during == During::Startup {
        check_startup(fault, diagnostics);
    }
    let is_relative = |file: &String| {
        !file.contains("{{") && file.split('/').all(|name| !["", ".", "..", "**"].contains(&name))
    };
    if !keys.file.as_ref().is_none_or(is_relative) {
        fault
            .invalid(
                "file",
                "F0205",
                "`file` is not the end of a path within the data directory",
                diagnostics,
            )
            .label("matches no file")
            .help("write a name such as `db`, or a pattern such as `wal/*.log`");
    }
    let state = CrashState {
        data: match keys.state {
            State::Synced => DataState::Synced,
            State::Torn => DataState::Torn,
            State::Reordered => DataState::Reordered,
        },
        names: match keys.names {
            Names::Kept => NameState::Kept,
            Names::Ordered => NameState::Ordered,
            Names::Any => NameState::Any,
        },
    };
    let trigger = keys.on.map(|call| Trigger {
        call: match call {
            Call::Write => DiskCall::Write,
            Call::Sync => DiskCall::Sync,
        },
        nth: keys.nth,
        file: keys.file.clone(),
        during: match keys.during {
            During::Load => Moment::Load,
            During::Startup => Moment::Startup,
            During::Recovery => Moment::Recovery,
        },
        within: keys.within,
    });
    PowerLoss { state, trigger }
}

fn check_startup(fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) {
    fault.refuse(
        &["every", "role"],
        "the first start happens once, before any node has a role: remove it",
        diagnostics,
    );
    let at = fault.node("at").and_then(|node| parse_duration(node.text()?));
    if at.is_some_and(|at| !at.is_zero()) {
        fault
            .invalid(
                "at",
                "F0601",
                "the first start comes before the measure phase",
                diagnostics,
            )
            .label("too late")
            .help("write `at = \"0s\"`, or `during = \"recovery\"` to hit a restart");
    }
    if fault
        .selector
        .is_some_and(|selector| selector.pick.of(selector.among.len()) < selector.among.len())
    {
        fault
            .invalid(
                "during",
                "F0210",
                "victims cannot be drawn before they start",
                diagnostics,
            )
            .label("needs fixed victims")
            .help("name one node in `program`, or add `pick = \"all\"`");
    }
}

pub(super) fn describe(power: &PowerLoss) -> String {
    let data = match power.state.data {
        DataState::Synced => "unsynced writes are lost",
        DataState::Torn => "unsynced writes are torn",
        DataState::Reordered => "unsynced writes are reordered",
    };
    let names = match power.state.names {
        NameState::Kept => "",
        NameState::Ordered => ", the latest unsynced names are lost",
        NameState::Any => ", any unsynced name may be lost",
    };
    let trigger = power.trigger.as_ref().map(|trigger| format!("at {trigger}, "));
    format!("{}{data}{names}", trigger.unwrap_or_default())
}

//! Parses what a `power-loss` leaves on the disk (its crash state), and its trigger.
//!
//! `state` says what survives of unsynced file contents. `names` says the same of unsynced creations, renames and
//! removals.

use tally_config::{Diagnostics, FaultTable, choices};
use tally_core::{CrashState, DataState, NameState, PowerLoss, Trigger};

use super::Keys;
use crate::trigger::Call;

/// The keys that describe the crash state.
pub(super) const KEYS: [&str; 4] = ["state", "tear", "names", "lost_names"];

choices! {
    pub(super) enum State {
        /// Nothing: every file is as it was at its last sync.
        Synced = "synced",
        /// Each file keeps its earliest changes; the last write among them is torn at a sector boundary.
        Torn = "torn",
        /// Each sector is left in any version that it has had, so a later write can survive an earlier one.
        Reordered = "reordered",
        /// All of it, as if write-back had just finished.
        Kept = "kept",
    }

    pub(super) enum Names {
        /// All of them.
        Kept = "kept",
        /// The earliest ones, as in a journal. Syncing a file also commits its name.
        Ordered = "ordered",
        /// Any consistent subset. Only syncing its directory protects a name.
        Any = "any",
    }
}

pub(super) fn read(keys: &Keys, fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) -> PowerLoss {
    let is_own_platform = fault.service.is_none();
    if is_own_platform {
        fault.refuse(
            &KEYS,
            "it is for programs that Tally starts: remove it",
            diagnostics,
        );
    } else if keys.names == Names::Kept {
        fault.refuse(
            &["lost_names"],
            "all names are kept: add `names = \"ordered\"`",
            diagnostics,
        );
    }

    let can_tear = matches!(keys.state, State::Torn | State::Reordered)
        && matches!(keys.on, Some(Call::Write | Call::Sync));
    if !is_own_platform && !can_tear {
        let help = "it needs `state` to be `torn` or `reordered`, and `on` to be `write` or `sync`";
        fault.refuse(&["tear"], help, diagnostics);
    }

    let state = CrashState {
        data: match keys.state {
            State::Synced => DataState::Synced,
            State::Torn => DataState::Torn,
            State::Kept => DataState::Kept,
            State::Reordered => DataState::Reordered,
        },
        names: match keys.names {
            Names::Kept => NameState::Kept,
            Names::Ordered => NameState::Ordered,
            Names::Any => NameState::Any,
        },
        lost_names: keys.lost_names,
        tear: keys.tear,
    };
    let trigger = keys.on.map(|call| Trigger {
        call: call.into(),
        nth: keys.nth.unwrap_or(1),
        file: keys.file.clone(),
        during: keys.during.into(),
        within: keys.within,
    });
    PowerLoss { state, trigger }
}

pub(super) fn describe(power: &PowerLoss) -> String {
    let data = match power.state.data {
        DataState::Synced => "unsynced writes are lost",
        DataState::Torn => "unsynced writes are torn",
        DataState::Reordered => "unsynced writes are reordered",
        DataState::Kept | DataState::Cached => "unsynced writes are kept",
    };
    let names = match power.state.names {
        NameState::Kept => "",
        NameState::Ordered => ", the latest unsynced names are lost",
        NameState::Any => ", any unsynced name may be lost",
    };
    let trigger = power.trigger.as_ref().map(|trigger| format!("at {trigger}, "));
    let tear = power.state.tear.map(|number| format!(" (tear {number})"));
    format!(
        "{}{data}{}{names}",
        trigger.unwrap_or_default(),
        tear.unwrap_or_default()
    )
}

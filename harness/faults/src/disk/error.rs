//! The calls that a `disk-full` or a `disk-fail` is limited to.

use tally_config::{Diagnostics, FaultTable};
use tally_core::CallError;

use super::{FULL, Keys};
use crate::trigger::{Call, During};

/// Reads which calls fail, and reports the keys that do not apply to failing calls. None without `on`.
pub(super) fn read(keys: &Keys, fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) -> Option<CallError> {
    let call = keys.on?;
    let is_full = fault.kind == FULL;

    fault.refuse(
        &["within"],
        "calls fail for as long as `for` says: remove it",
        diagnostics,
    );
    if keys.during == During::Startup {
        fault.refuse(
            &["during"],
            "only `power-loss` and `kill` can strike the first start",
            diagnostics,
        );
    }
    let needs_space = matches!(call, Call::Write | Call::Create | Call::Rename);
    if is_full && !needs_space {
        fault.refuse(
            &["on"],
            "only `write`, `create` and `rename` need space: use `disk-fail`",
            diagnostics,
        );
    }

    Some(CallError {
        call: call.into(),
        file: keys.file.clone(),
        nth: keys.nth,
        during: keys.during.into(),
        is_full,
        is_short: keys.short,
    })
}

//! The proof that a fault of the disk took effect, from what the disk counted.

use tally_core::FaultError;
use tally_disk::{Harm, Loss};

use crate::programs::View;

/// What a disk counted while it failed.
pub(super) fn hits(harm: Harm, label: &str, now: &View) -> Result<String, FaultError> {
    let (call, fate) = match harm {
        Harm::Full => ("write", "refused for lack of space"),
        Harm::Slow(_) => ("sync", "delayed"),
        Harm::Fail => ("sync", "answered with an error"),
    };
    match now.disk_hits {
        0 => Err(FaultError(format!(
            "`{label}` did not {call} anything in its folder meanwhile, so it felt nothing"
        ))),
        hits => Ok(format!("{hits} {call}(s) of `{label}` were {fate}")),
    }
}

/// What a disk lost in a power loss. Losing nothing is valid evidence too: the program synced all its writes.
pub(super) fn power_lost(label: &str, now: &View) -> Result<String, FaultError> {
    match now.loss.clone().ok_or("it has no disk that can lose its power")? {
        Err(error) => Err(FaultError(format!(
            "the disk of `{label}` was not set back: {error}"
        ))),
        Ok(Loss { written: 0, .. }) => Err(FaultError(format!(
            "`{label}` had written nothing to its folder, so this was only a kill"
        ))),
        Ok(Loss {
            written,
            bytes,
            files,
        }) => Ok(format!(
            "of {written} bytes written, {bytes} in {files} file(s) were not synced and are lost"
        )),
    }
}

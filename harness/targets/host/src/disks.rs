//! Which programs get a disk that can fail, and whether this machine can mount one. All others write to the real disk.

use tally_config::{Experiment, Fault};
use tally_core::Primitive;
use tally_trial::TrialError;

fn faults(experiment: &Experiment) -> impl Iterator<Item = &Fault> {
    let all = experiment.faults.iter();
    all.filter(|fault| matches!(fault.kind.primitive(), Some(Primitive::Disk(_))))
}

pub(crate) fn may_be_hit(experiment: &Experiment, program: &str) -> bool {
    faults(experiment).any(|fault| fault.selector.among.iter().any(|name| name == program))
}

/// Refuses a fault of a disk where there is no FUSE.
pub(crate) fn require_fuse(experiment: &Experiment) -> Result<(), TrialError> {
    let Some(Fault { name, kind, .. }) = faults(experiment).next() else {
        return Ok(());
    };
    tally_disk::probe().map_err(|error| {
        let kind = kind.name();
        let needs = tally_disk::NEEDS;
        TrialError::Environment(format!(
            "fault `{name}` ({kind}) needs FUSE, which does not work here ({error}): {needs}"
        ))
    })
}

//! What faults mean for the platform's settings, and the other way round.

use tally_config::{Diagnostics, Experiment, Fault, FaultKind, Reader, role_name, say_duration};
use tally_model::{FaultType, Protocol};

use crate::experiment::PlatformExperiment;

/// Whether a fault makes a member send wrong results.
pub(crate) fn corrupts(experiment: &Experiment) -> bool {
    experiment
        .faults
        .iter()
        .any(|fault| matches!(fault.kind, FaultKind::Corrupt | FaultKind::Lie(_)))
}

/// Whether a fault affects the links between members.
pub(crate) fn breaks_links(experiment: &Experiment) -> bool {
    experiment
        .faults
        .iter()
        .any(|fault| matches!(fault.kind, FaultKind::Network(_)))
}

/// Checks that the victim's role exists, and that interrupted work is redelivered before the trial ends.
pub(crate) fn validate(
    experiment: &Experiment,
    fault: &Fault,
    phases: &Reader,
    table: &Reader,
    diagnostics: &mut Diagnostics,
) {
    let platform = experiment.platform();
    let (wait, key) = match fault.role {
        FaultType::ControlPlane => (platform.timing.visibility, "visibility"),
        FaultType::Worker | FaultType::Leader | FaultType::Follower => {
            (platform.timing.task_timeout, "task_timeout")
        }
    };
    let left = experiment
        .phases
        .measure
        .checked_sub(fault.at.saturating_add(fault.length));
    let left = left.map(|left| left.saturating_add(experiment.phases.drain));
    if let Some(left) = left.filter(|left| *left < wait && !fault.kind.only_delays()) {
        let message = format!("{} after `{}` the trial is over", say_duration(left), fault.name);
        phases.invalid("drain", "F0603", message, diagnostics).label("too short").help(format!(
            "what was in flight comes back only after `{key}` ({}) and would count as lost: drain longer, end the fault earlier, or lower `{key}`",
            say_duration(wait)
        ));
    }
    if platform.protocol == Protocol::None && matches!(fault.role, FaultType::Leader | FaultType::Follower) {
        let message = format!("there is no {} with `protocol = \"none\"`", role_name(fault.role));
        table
            .invalid("role", "F0701", message, diagnostics)
            .label("nobody has this role")
            .help("choose `protocol = \"collect\"` in [platform], or `role = \"worker\"`");
    }
}

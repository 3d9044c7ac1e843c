//! Describes the disk faults that led to a violation: the injected errors, the last disk calls before each crash, and what
//! the files lost.

use tally_history::{FaultRecord, TrialTime};

/// How many crashes are described.
const MAX_CRASHES: usize = 2;
/// How many disk errors are described.
const MAX_DISK_ERRORS: usize = 2;
/// How many damaged files are listed for each crash.
const MAX_FILES: usize = 5;

/// Returns the lines to print. `suspects` names the faults that the violation is blamed on. The crash before the first
/// suspect is described too, because it may have done the damage.
pub(super) fn explain(faults: &[FaultRecord], suspects: &[String]) -> Vec<String> {
    let mut crashes: Vec<_> = faults
        .iter()
        .filter(|fault| !fault.aftermath.traces.is_empty())
        .collect();
    if let Some(first_suspect) = crashes.iter().position(|fault| suspects.contains(&fault.name)) {
        // Crashes after the suspect are dropped, unless there is room to describe them too.
        crashes.truncate((first_suspect + 1).max(MAX_CRASHES));
    }

    let mut lines = disk_errors(
        faults,
        crashes.last().map_or(TrialTime::NEVER, |crash| crash.planned),
    );
    for fault in &crashes[crashes.len().saturating_sub(MAX_CRASHES)..] {
        for trace in &fault.aftermath.traces {
            lines.push(format!(
                "the last calls of `{}` before `{}`:",
                trace.node, fault.name
            ));
            let width = trace.calls.iter().map(|(call, _)| call.len()).max().unwrap_or(0);
            lines.extend(
                trace
                    .calls
                    .iter()
                    .map(|(call, fate)| format!("  {call:<width$}  {fate}")),
            );
            lines.push(format!("  {}", trace.plausibility()));
        }

        let files = fault.aftermath.files.iter().take(MAX_FILES);
        lines.extend(files.map(|file| format!("  {}/{} lost {}", file.node, file.path, file.detail)));
    }
    lines
}

/// The last disk errors that were planned no later than `until`. Their damage may be much older than the last calls before a crash.
fn disk_errors(faults: &[FaultRecord], until: TrialTime) -> Vec<String> {
    let mut lines = Vec::new();
    for fault in faults.iter().filter(|fault| fault.planned <= until) {
        if fault.recorded_kind().is_disk_fault()
            && let Some(effect) = &fault.effective
        {
            lines.push(format!("during `{}`, {}", fault.name, effect.evidence));
        }
    }
    lines.split_off(lines.len().saturating_sub(MAX_DISK_ERRORS))
}

//! `tally hpa-replay` of a run on the platform.

use serde_json::{Value, json};
use tally_history::{RunReader, TrialReader};
use tally_output::{CommandError, Output};
use tally_platform_history::PlatformReader as _;
use tally_platform_reports::{Agreement, LiveAutoscaler, compare_with_model};

/// Compares the decisions of a trial's live autoscalers with the HPA model; `None` if it had no such autoscaler.
/// `has_alternatives` says that the user asked to try other settings, which is an error for the platform.
pub(crate) fn replay(
    run: &RunReader,
    trial: &TrialReader,
    has_alternatives: bool,
    output: &Output,
) -> Result<Option<Value>, CommandError> {
    let (lines, _) = trial.autoscalers().map_err(CommandError::bad_input)?;
    let autoscalers = compare_with_model(&lines);
    if autoscalers.is_empty() {
        return Ok(None);
    }
    if has_alternatives {
        return Err(CommandError::bad_input(format!(
            "--manifest, --policy and --sync-period are for runs of a workload, and {} is of Tally's own platform",
            run.id()
        )));
    }
    for line in tally_platform_reports::hpa_text(&autoscalers) {
        output.line(&line);
    }
    output.line(&format!(
        "{} trial {}: {}",
        run.id(),
        trial.number(),
        describe_agreement(&autoscalers)
    ));
    Ok(Some(
        json!({ "trial": trial.number(), "autoscalers": autoscalers }),
    ))
}

fn describe_agreement(autoscalers: &[LiveAutoscaler]) -> String {
    let Agreement {
        matching,
        differing,
        unknown,
    } = autoscalers.iter().map(LiveAutoscaler::agreement).sum();
    format!("{matching} HPA decision(s) match the model, {differing} differ, {unknown} unknown")
}

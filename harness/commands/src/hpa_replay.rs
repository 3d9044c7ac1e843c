//! `tally hpa-replay RUN...`: replays the live autoscalers of stored runs through Tally's current implementation of
//! their algorithm, or with other settings.

use std::path::PathBuf;

use clap::Args;
use serde_json::{Value, json};
use tally_history::{RunReader, TrialReader, WorkloadLine};
use tally_output::{CommandError, Exit, Output};
use tally_reports::grid;
use tally_runner::hpa_settings::{Alternatives, Settings, WhatIf, try_settings};

use crate::global::Global;

/// The flags of `tally hpa-replay`.
#[derive(Debug, Args)]
pub struct HpaReplay {
    /// Runs of a workload, or of an arm such as hpa-queue: `latest`, `burst/latest`, a path, or an id.
    #[arg(default_value = "latest")]
    pub(crate) runs: Vec<String>,
    /// Another HorizontalPodAutoscaler to try on the load of the runs, which are of a workload. May be repeated.
    #[arg(long, value_name = "FILE")]
    pub(crate) manifest: Vec<PathBuf>,
    /// Also try each autoscaler with this sync period, in seconds. Kubernetes' default is 15.
    #[arg(long, value_name = "SECONDS", value_parser = parse_sync_period)]
    pub(crate) sync_period: Option<u64>,
    /// Also try these policies, with the recorded bounds and target.
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', value_parser = ["kalman", "keda", "kpa"])]
    pub(crate) policy: Vec<String>,
}

fn parse_sync_period(text: &str) -> Result<u64, &'static str> {
    let seconds = text.strip_suffix('s').unwrap_or(text).parse().ok();
    seconds
        .filter(|seconds| (1..=3_600).contains(seconds))
        .ok_or("write 1s to 3600s")
}

/// Replays the autoscalers that a plug-in recorded in a trial; none if there were none. The `bool` is true if the user
/// asked to try other settings.
pub type ReplayTrial = fn(&RunReader, &TrialReader, bool, &Output) -> Result<Option<Value>, CommandError>;

/// Prints every reconcile of every live autoscaler. A difference from the model is a finding about the model, not a failure of
/// the run, so it does not change the exit code.
///
/// # Errors
/// If a manifest or a run cannot be used.
pub fn run(
    args: &HpaReplay,
    plugin_replay: ReplayTrial,
    global: &Global,
    output: &Output,
) -> Result<Exit, CommandError> {
    let manifests = args.manifest.iter().map(|file| read_manifest(file));
    let policies = args
        .policy
        .iter()
        .filter_map(|name| tally_scaling::Scaler::from_name(name));
    let alternatives = Alternatives {
        settings: manifests.collect::<Result<_, _>>()?,
        sync_period: args.sync_period,
        policies: policies.collect(),
    };
    let help = "name a run of a workload, or of an arm with a live autoscaler on a recorded metric (hpa-queue), by path or id";
    let replay = |wanted: &String| replay_run(wanted, &alternatives, plugin_replay, global, output);
    let runs = args.runs.iter().map(replay).collect::<Result<Vec<_>, _>>();
    let runs = runs.map_err(|error| error.with_help(help))?;
    output.document(&json!({ "runs": runs }));
    Ok(Exit::Pass)
}

fn read_manifest(file: &std::path::Path) -> Result<Settings, CommandError> {
    let name = file.display().to_string();
    let text = tally_tables::read_text(file, tally_config::MAX_FILE_BYTES as u64)
        .map_err(|error| CommandError::refusal(error, "name the manifest of a HorizontalPodAutoscaler"))?;
    let spec = tally_kubernetes_target::autoscaler_spec(&text)
        .map_err(|invalid| CommandError::refusal(invalid.problem, invalid.help).context(&name))?;
    Ok(Settings { name, spec })
}

fn replay_run(
    wanted: &str,
    alternatives: &Alternatives,
    plugin_replay: ReplayTrial,
    global: &Global,
    output: &Output,
) -> Result<Value, CommandError> {
    let run = &RunReader::open(&global.runs_dir, wanted).map_err(CommandError::bad_input)?;
    let mut trials = Vec::new();
    for trial in run.trials().map_err(CommandError::bad_input)? {
        let workload_records = trial.workload().map_err(CommandError::bad_input)?.0;
        // A trial without a Kubernetes workload may still have autoscalers that a plug-in recorded.
        let entries = if workload_records.is_empty() {
            plugin_replay(run, &trial, *alternatives != Alternatives::default(), output)?
        } else {
            Some(replay_workload(
                run,
                &trial,
                &workload_records,
                alternatives,
                output,
            )?)
        };
        trials.extend(entries);
    }
    if trials.is_empty() {
        return Err(CommandError::bad_input(format!(
            "{} has no record of a live autoscaler",
            run.id()
        )));
    }
    Ok(json!({ "run": run.id(), "trials": trials }))
}

/// What other settings would have done with the load of one trial.
fn replay_workload(
    run: &RunReader,
    trial: &TrialReader,
    workload_records: &[WorkloadLine],
    alternatives: &Alternatives,
    output: &Output,
) -> Result<Value, CommandError> {
    let what_if = try_settings(workload_records, alternatives).map_err(|error| {
        CommandError::bad_input(error).context(format!("{} trial {}", run.id(), trial.number()))
    })?;
    output.line(&format!(
        "{} trial {}: {} on Kubernetes {}: the model matches {} of {} HPA decisions",
        run.id(),
        trial.number(),
        what_if.autoscaler,
        what_if.version,
        what_if.alike,
        what_if.looks
    ));
    let numeric_columns = [1, 2, 3, 4, 5];
    for line in grid(&table_rows(&what_if), &numeric_columns) {
        output.line(&format!("  {line}"));
    }
    Ok(json!({ "trial": trial.number(), "tried": what_if }))
}

fn table_rows(what_if: &WhatIf) -> Vec<Vec<String>> {
    let header = [
        "",
        "first scale-up",
        "max pods",
        "pod-seconds",
        "above target",
        "direction changes",
    ];
    let mut rows = vec![header.map(str::to_owned).to_vec()];
    rows.extend(what_if.rows.iter().map(|row| {
        vec![
            row.settings.clone(),
            row.grew
                .map_or_else(|| "never".to_owned(), |grew| format!("{grew:.1} s")),
            row.most.to_string(),
            format!("{:.0}", row.pod_seconds),
            format!("{:.0} s", row.above_target),
            row.flaps.to_string(),
        ]
    }));
    rows
}

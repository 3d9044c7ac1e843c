//! `tally hpa-replay RUN...`: replays the live autoscalers of stored runs through the current model, or with other settings.
//!
//! A *live* autoscaler is a real horizontal pod autoscaler (HPA) that was recorded on a cluster. The *model* is Tally's
//! implementation of the same algorithm.

use std::path::PathBuf;

use clap::Args;
use serde_json::{Value, json};
use tally_history::{RunReader, TrialReader, WorkloadLine};
use tally_output::{Exit, Output};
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
pub type ReplayTrial = fn(&RunReader, &TrialReader, bool, &Output) -> Result<Option<Value>, String>;

/// Prints every reconcile of every live autoscaler. A difference from the model is a finding about the model, not a failure of
/// the run, so it does not change the exit code.
pub fn run(args: &HpaReplay, plugin_replay: ReplayTrial, global: &Global, output: &Output) -> Exit {
    let alternatives = match args
        .manifest
        .iter()
        .map(|file| read_manifest(file))
        .collect::<Result<Vec<_>, _>>()
    {
        Ok(settings) => Alternatives {
            settings,
            sync_period: args.sync_period,
            policies: args
                .policy
                .iter()
                .filter_map(|name| tally_scaling::Scaler::from_name(name))
                .collect(),
        },
        Err((problem, help)) => {
            output.error(&problem, Some(&help));
            return Exit::BadInput;
        }
    };
    let mut runs = Vec::new();
    for wanted in &args.runs {
        let replayed = RunReader::open(&global.runs_dir, wanted)
            .map_err(|error| error.to_string())
            .and_then(|run| replay_run(&run, &alternatives, plugin_replay, output));
        match replayed {
            Ok(entries) => runs.push(entries),
            Err(problem) => {
                let help = "name a run of a workload, or of an arm with a live autoscaler on a recorded metric (hpa-queue), by path or id";
                output.error(&problem, Some(help));
                return Exit::BadInput;
            }
        }
    }
    output.document(&json!({ "runs": runs }));
    Exit::Pass
}

/// Reads a manifest; the error has the problem and its remedy.
fn read_manifest(file: &std::path::Path) -> Result<Settings, (String, String)> {
    let name = file.display().to_string();
    let text = tally_tables::read_text(file, tally_config::MAX_FILE_BYTES as u64).map_err(|problem| {
        let help = "name the manifest of a HorizontalPodAutoscaler";
        (problem.to_string(), help.to_owned())
    })?;
    let spec = tally_kubernetes_target::autoscaler_spec(&text)
        .map_err(|(what, help)| (format!("{name}: {what}"), help))?;
    Ok(Settings { name, spec })
}

fn replay_run(
    run: &RunReader,
    alternatives: &Alternatives,
    plugin_replay: ReplayTrial,
    output: &Output,
) -> Result<Value, String> {
    let mut trials = Vec::new();
    for trial in run.trials().map_err(|error| error.to_string())? {
        let workload_records = trial.workload().map_err(|error| error.to_string())?.0;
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
        return Err(format!("{} has no record of a live autoscaler", run.id()));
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
) -> Result<Value, String> {
    let what_if = try_settings(workload_records, alternatives)
        .map_err(|problem| format!("{} trial {}: {problem}", run.id(), trial.number()))?;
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

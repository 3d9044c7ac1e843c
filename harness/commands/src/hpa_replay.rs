//! `tally hpa-replay RUN...`: replays the live autoscalers of stored runs through the current model, or with other settings.

use serde_json::{Value, json};
use tally_history::{RunReader, TrialReader, WorkloadLine};
use tally_output::{Exit, Output};
use tally_reports::{Agreement, LiveAutoscaler, grid};
use tally_runner::hpa_settings::{Alternatives, Settings, WhatIf, try_settings};
use tally_runner::live_hpa::against_model;

use crate::args::{Global, HpaReplay};

/// Prints every reconcile of every live autoscaler. A difference from the model is a finding about the model, not a failure of
/// the run, so it does not change the exit code.
pub(crate) fn run(args: &HpaReplay, global: &Global, output: &Output) -> Exit {
    let others = match args
        .manifest
        .iter()
        .map(|file| settings(file))
        .collect::<Result<Vec<_>, _>>()
    {
        Ok(settings) => Alternatives {
            settings,
            sync_period: args.sync_period,
            policies: args
                .policy
                .iter()
                .filter_map(|name| tally_model::Scaler::from_name(name))
                .collect(),
        },
        Err((problem, help)) => {
            output.error(&problem, Some(&help));
            return Exit::BadInput;
        }
    };
    let mut runs = Vec::new();
    for wanted in &args.runs {
        let found = RunReader::open(&global.runs_dir, wanted)
            .map_err(|error| error.to_string())
            .and_then(|run| one(&run, &others, output));
        match found {
            Ok(told) => runs.push(told),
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
fn settings(file: &std::path::Path) -> Result<Settings, (String, String)> {
    let name = file.display().to_string();
    let text = tally_tables::read_text(file, tally_config::MAX_FILE_BYTES as u64).map_err(|problem| {
        let help = "name the manifest of a HorizontalPodAutoscaler";
        (problem.to_string(), help.to_owned())
    })?;
    let spec = tally_kubernetes_target::autoscaler_spec(&text)
        .map_err(|(what, help)| (format!("{name}: {what}"), help))?;
    Ok(Settings { name, spec })
}

fn one(run: &RunReader, others: &Alternatives, output: &Output) -> Result<Value, String> {
    let mut trials = Vec::new();
    for trial in run.trials().map_err(|error| error.to_string())? {
        let lines = trial.workload().map_err(|error| error.to_string())?.0;
        let told = if lines.is_empty() {
            of_platform(run, &trial, others, output)?
        } else {
            Some(of_workload(run, &trial, &lines, others, output)?)
        };
        trials.extend(told);
    }
    if trials.is_empty() {
        return Err(format!("{} has no record of a live autoscaler", run.id()));
    }
    Ok(json!({ "run": run.id(), "trials": trials }))
}

/// The autoscalers of Tally's own platform in one trial; none if it had none.
fn of_platform(
    run: &RunReader,
    trial: &TrialReader,
    others: &Alternatives,
    output: &Output,
) -> Result<Option<Value>, String> {
    let lines = trial.autoscalers().map_err(|error| error.to_string())?.0;
    let autoscalers = against_model(&lines);
    if autoscalers.is_empty() {
        return Ok(None);
    }
    if *others != Alternatives::default() {
        return Err(format!(
            "--manifest, --policy and --sync-period are for runs of a workload, and {} is of Tally's own platform",
            run.id()
        ));
    }
    for line in tally_reports::hpa_text(&autoscalers) {
        output.line(&line);
    }
    output.line(&format!(
        "{} trial {}: {}",
        run.id(),
        trial.number(),
        total(&autoscalers)
    ));
    Ok(Some(
        json!({ "trial": trial.number(), "autoscalers": autoscalers }),
    ))
}

/// What other settings would have done with the load of one trial.
fn of_workload(
    run: &RunReader,
    trial: &TrialReader,
    lines: &[WorkloadLine],
    others: &Alternatives,
    output: &Output,
) -> Result<Value, String> {
    let tried = try_settings(lines, others)
        .map_err(|problem| format!("{} trial {}: {problem}", run.id(), trial.number()))?;
    output.line(&format!(
        "{} trial {}: {} of Kubernetes {} looked {} times; the model decides {} of these alike",
        run.id(),
        trial.number(),
        tried.autoscaler,
        tried.version,
        tried.looks,
        tried.alike
    ));
    for line in grid(&rows(&tried), &[1, 2, 3, 4, 5]) {
        output.line(&format!("  {line}"));
    }
    Ok(json!({ "trial": trial.number(), "tried": tried }))
}

fn rows(tried: &WhatIf) -> Vec<Vec<String>> {
    let head = [
        "",
        "asked for more at",
        "most pods",
        "pod-seconds",
        "above the target",
        "changes of direction",
    ];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    rows.extend(tried.rows.iter().map(|row| {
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

fn total(autoscalers: &[LiveAutoscaler]) -> String {
    let Agreement {
        alike,
        differently,
        unknown,
    } = autoscalers.iter().map(LiveAutoscaler::agreement).sum();
    format!("{alike} look(s) decided alike, {differently} differently, {unknown} unknown")
}

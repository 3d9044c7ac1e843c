//! `tally compare [A B...]`: stored runs side by side, with the gates of `--fail-if`.

use std::path::PathBuf;

use crate::global::Global;
use crate::overwrite;
use clap::Args;
use tally_history::Gate;
use tally_output::{CommandError, Exit, Output};
use tally_runner::comparison::{PAGE, gather, present, present_recovery};

/// The flags of `tally compare`.
#[derive(Debug, Args)]
pub(crate) struct Compare {
    /// Runs or comparisons: `latest`, `burst/latest`, a path, or an id, each with an optional `LABEL=` prefix. The first arm is the
    /// baseline; runs with one label, or with the same settings, are trials of one arm. Without any, the newest
    /// comparison, or the last two runs of the same experiment.
    #[arg(value_name = "RUN")]
    pub(crate) runs: Vec<String>,
    /// Write page, text and JSON here instead of into a new directory of comparisons.
    #[arg(long = "out", value_name = "DIR")]
    pub(crate) into: Option<PathBuf>,
    /// Print the comparison in this format.
    #[arg(long, value_parser = crate::report::formats(|format| format.render_comparison.is_some()))]
    pub(crate) format: Option<&'static tally_reports::Format>,
    /// Exit with 1 if an arm is shown to differ from the baseline by this much, with 0 if none does, and with 3 if neither is shown:
    /// `p99 > +10%`, `success_rate < -1%`, `shopper.read: p95 > +5ms`. May be repeated.
    #[arg(long, value_name = "GATE", value_parser = tally_config::parse_gate)]
    pub(crate) fail_if: Vec<Gate>,
    /// Compare only how soon each arm recovered from faults of the same name. The arms may be different systems under different loads.
    #[arg(long, conflicts_with_all = ["fail_if", "format"])]
    pub(crate) recovery: bool,
}

/// Refuses a gate that refers to a load which is not among `loads`.
pub(crate) fn check_gates<'a>(
    gates: &[Gate],
    loads: impl IntoIterator<Item = &'a String>,
) -> Result<(), CommandError> {
    let loads: std::collections::BTreeSet<&str> = loads.into_iter().map(String::as_str).collect();
    let Some(unknown) = gates
        .iter()
        .filter_map(|gate| gate.load.as_deref())
        .find(|load| !loads.contains(load))
    else {
        return Ok(());
    };
    let help = (!loads.is_empty()).then(|| tally_config::one_of(unknown, loads));
    let problem = format!("--fail-if: no results are kept for a load or step `{unknown}`");
    Err(CommandError::bad_input(problem).with_help(help.as_deref()))
}

/// Compares runs and comparisons that are stored.
pub(crate) fn run(args: &Compare, global: &Global, output: &Output) -> Result<Exit, CommandError> {
    if let Some(into) = &args.into {
        overwrite::check_with_page(&into.join(PAGE), &["results.json", "summary.txt"])?;
    }

    let run_names = if args.runs.is_empty() {
        let help = "`tally run FILE --against ARM` runs two arms side by side; `tally compare old=RUN new=RUN` takes any runs";
        &crate::latest::default_compare_arguments(&global.runs_dir)
            .map_err(|problem| CommandError::refusal(problem, help))?
    } else {
        &args.runs
    };
    let help = "runs are named `latest`, `burst/latest`, or by their path, with LABEL= before it if you like; a run without results was not judged";
    let gathered = gather(&global.runs_dir, run_names).map_err(|missing| {
        CommandError::Several(
            missing
                .into_iter()
                .map(|run| CommandError::refusal(run, help))
                .collect(),
        )
    })?;

    let trials = gathered
        .arms
        .iter()
        .flat_map(|arm| &arm.runs)
        .flat_map(|run| &run.report.trials);
    let loads_and_endpoints = trials
        .flat_map(|trial| &trial.summary.breakdown)
        .flat_map(|breakdown| breakdown.loads.iter().chain(&breakdown.endpoints));
    check_gates(&args.fail_if, loads_and_endpoints.map(|group| &group.name))?;

    let directory = match &args.into {
        Some(out_dir) => std::fs::create_dir_all(out_dir)
            .map(|()| out_dir.clone())
            .map_err(|error| CommandError::environment(error).context(out_dir.display())),
        None => {
            let first = gathered.arms.first().and_then(|arm| arm.runs.first());
            let name = first.map_or("", |run| run.report.name.as_str());
            tally_history::comparison_directory(&global.runs_dir, name).map_err(CommandError::environment)
        }
    };
    let directory = directory.map_err(|error| error.with_help("choose another place with --out"))?;

    if args.recovery {
        let (exit, recovery) = present_recovery(gathered, &directory, output);
        output.document(
            &serde_json::json!({ "exit_code": exit.code(), "directory": directory, "recovery": recovery }),
        );
        return Ok(exit);
    }

    let (exit, comparison) = present(gathered, &directory, &args.fail_if, None, args.format, output)?;

    output.document(&serde_json::json!({
        "exit_code": exit.code(), "directory": directory, "comparison": comparison,
    }));
    Ok(exit)
}

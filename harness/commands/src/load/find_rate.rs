//! `tally load --find-rate`: runs the experiment of the flags at one rate after another.

use std::time::Duration;

use tally_config::{Experiment, MAX_REQUESTS};
use tally_output::{Exit, Output};
use tally_runner::capacity::RateSearch;
use tally_runner::comparison::publish;
use tally_runner::run::{Settings, seed};
use toml::Table;

use super::{Load, is_call};

/// A backlog shows as a difference between seconds.
const SHORTEST: Duration = Duration::from_secs(2);

/// `first` is the experiment of the flags, and `source` its text.
pub(super) fn run(
    args: &Load,
    source: &str,
    first: &Experiment,
    settings: &Settings,
    output: &Output,
) -> Exit {
    let (phases, output) = (first.phases, &output.with_one_clock());
    if phases.measure < SHORTEST {
        output.error(
            "--find-rate cannot tell from less than 2 s whether a backlog builds up",
            Some("use --for 10s"),
        );
        return Exit::BadInput;
    }
    let Ok(file) = source.parse::<Table>() else {
        return Exit::Bug;
    };
    let parse = |rate: u64, is_long: bool, earlier: u32| {
        let mut file = file.clone();
        // With one seed, every run would repeat the generated values of the first, such as its UUIDs.
        file["seed"] = seed(first.seed, earlier).cast_signed().into();
        file["load"][0]["rate"] = format!("{rate}/s").into();
        file["phases"]["measure"] = format!("{}ms", phases.measure.as_millis() << u8::from(is_long)).into();
        let source = file.to_string();
        let parsed = tally_config::parse(&source, &tally_runner::registry().format);
        (source, parsed)
    };
    let at_rate = |rate, is_long, earlier| match parse(rate, is_long, earlier) {
        (source, Ok(experiment)) => Ok((
            source,
            Experiment {
                target: first.target.clone(),
                ..experiment
            },
        )),
        (source, Err(problems)) => {
            output.diagnostics("your flags, as an experiment", &source, &problems);
            Err(Exit::BadInput)
        }
    };
    let longest = (phases.warmup + 2 * phases.measure).as_secs_f64();
    let highest = (first.safety.max_rate.micro() / 1_000_000)
        .min((MAX_REQUESTS as f64 / longest) as u64)
        .max(1);
    let start = first.loads[0]
        .pattern
        .peak()
        .micro()
        .div_ceil(1_000_000)
        .clamp(1, highest);
    // At a lower rate, a run has too few requests for the percentiles that are expected.
    let lowest = (1..start)
        .collect::<Vec<_>>()
        .partition_point(|rate| parse(*rate, false, 0).1.is_err()) as u64
        + 1;
    let directory = match tally_history::comparison_directory(&settings.runs_dir, &first.name) {
        Ok(directory) => directory,
        Err(error) => {
            output.error(&error.to_string(), Some("choose another place with --runs-dir"));
            return Exit::Environment;
        }
    };
    let connections = (!args.http2 && !is_call(args)).then_some(args.connections);
    let search = RateSearch {
        start,
        rates: lowest..=highest,
        connections,
        settings,
        directory: &directory,
    };
    let (exit, capacity) = search.run(at_rate, output);
    if capacity.runs.is_empty() {
        let _kept_if_not_empty = std::fs::remove_dir(&directory);
        return exit;
    }
    let exit = exit.worse(publish(
        &capacity.headline(),
        "capacity.html",
        &capacity,
        |doc| capacity.write(doc),
        &directory,
        output,
    ));
    output.document(
        &serde_json::json!({ "exit_code": exit.code(), "directory": directory, "capacity": capacity }),
    );
    exit
}

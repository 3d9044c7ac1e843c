//! `--find-rate`: finds the highest rate at which an experiment's expectations hold. This file rewrites the experiment for
//! each rate and sets the bounds of the search; [`RateSearch`] chooses the rates.
//!
//! A rate counts single requests, or iterations of a scenario with several steps.

use std::time::Duration;

use tally_config::{Experiment, MAX_OPEN_SERVICE, Scenario, Service, TOO_FEW_REQUESTS, amount_keys};
use tally_output::{CommandError, Exit, Output};
use tally_runner::capacity::{Attempt, RateSearch};
use tally_runner::comparison::publish;
use tally_runner::run::{Settings, no_place_for_runs, seed, set_flags};
use tally_workloads::{Pattern, Rate};
use toml::{Table, Value};

use crate::experiment_file::{table, text};

/// A backlog is detected by comparing the seconds of a run, so a run needs at least two.
const MIN_RUN_DURATION: Duration = Duration::from_secs(2);

/// An experiment file whose loads get constant rates, in fixed proportions.
struct ScalableExperiment<'a> {
    file: Table,
    original: &'a Experiment,
    /// The arrivals per second of each load as the file has it.
    rates: Vec<f64>,
    warmup: Duration,
}

impl<'a> ScalableExperiment<'a> {
    fn new(source: &str, original: &'a Experiment, service: &Service) -> Option<Self> {
        let mut file = source.parse::<Table>().ok()?;
        let mut rates = Vec::new();
        let mut warmup = original.phases.warmup;

        let tables = file
            .get_mut("load")?
            .as_array_mut()?
            .iter_mut()
            .filter_map(Value::as_table_mut);
        for ((table, load), spec) in tables.zip(&original.loads).zip(&service.loads) {
            let think = match (spec.think, &load.pattern) {
                (Some(think), _) => think.max,
                (None, Pattern::Closed { think, .. }) => *think,
                _ => Duration::ZERO,
            };
            let iteration_pauses = spec
                .scenario
                .as_ref()
                .map_or(think, |scenario| scenario.pauses(think));
            // A closed loop has no rate. The estimate is one iteration per user and think time, and at most one per user
            // and second.
            rates.push(match load.pattern.max_users() {
                Some(users) => f64::from(users) / iteration_pauses.as_secs_f64().max(1.0),
                None => load.pattern.peak_rate().micro() as f64 / 1e6,
            });

            table.retain(|key, _| !is_amount_key(key));
            if table.contains_key("steps") {
                // The service has its full load only once the first iterations reach their last step.
                warmup = warmup.max(iteration_pauses.min(Duration::from_hours(24)));
            } else {
                table.remove("think");
            }
        }
        file.retain(|key, _| !matches!(key, "compare" | "trials"));

        Some(Self {
            file,
            original,
            rates,
            warmup,
        })
    }

    fn total_rate(&self) -> f64 {
        self.rates.iter().sum()
    }

    /// The experiment's text for one run, whose rate is the total of arrivals per second.
    fn source(&self, attempt: Attempt) -> String {
        let Attempt {
            rate,
            is_long,
            earlier_runs,
            min_warmup,
        } = attempt;
        let mut file = self.file.clone();
        let phases = self.original.phases;
        // With one seed, every run would repeat the generated values of the first, such as its UUIDs.
        file.insert(
            "seed".to_owned(),
            seed(self.original.seed, earlier_runs).cast_signed().into(),
        );
        let times = [
            ("warmup", self.warmup.max(min_warmup)),
            ("measure", phases.measure * if is_long { 2 } else { 1 }),
            ("drain", phases.drain),
        ];
        file.insert(
            "phases".to_owned(),
            table(times.map(|(phase, time)| (phase, text(&format!("{}ms", time.as_millis()))))),
        );
        let loads = file["load"]
            .as_array_mut()
            .into_iter()
            .flatten()
            .filter_map(Value::as_table_mut);
        for (load, load_rate) in loads.zip(&self.rates) {
            let load_rate = Rate::from_micro((rate as f64 * 1e6 * (load_rate / self.total_rate())) as u64);
            load.insert("rate".to_owned(), text(&load_rate.to_string()));
        }
        file.to_string()
    }
}

/// Whether a key of a load says how much is sent, as `rate` and `users` do.
fn is_amount_key(key: &str) -> bool {
    amount_keys().any(|known| known == key)
}

/// Whether the search sets the key at `path` itself. A `--set` of such a key only affects where the search starts.
fn is_set_by_search(path: &str) -> bool {
    match path.split('.').collect::<Vec<_>>()[..] {
        ["load", _, key, ..] => is_amount_key(key),
        [top, ..] => matches!(top, "seed" | "phases" | "trials" | "compare"),
        [] => false,
    }
}

/// Searches for the highest rate at which the expectations hold. `original` is `source` parsed with `overrides`.
pub(crate) fn run(
    source: &str,
    original: &Experiment,
    overrides: &[(String, String)],
    settings: &Settings,
    output: &Output,
) -> Result<Exit, CommandError> {
    let phases = original.phases;
    let output = &output.with_one_clock();

    let service = original
        .service()
        .filter(|service| service.loads.iter().all(|spec| spec.model.is_none()));
    let scalable = service.and_then(|service| ScalableExperiment::new(source, original, service));
    let (Some(service), Some(scalable)) = (service, scalable) else {
        return Err(CommandError::refusal(
            "--find-rate needs loads of requests or steps on your own service",
            "it cannot scale a model or the platform",
        ));
    };

    if phases.measure < MIN_RUN_DURATION {
        return Err(CommandError::refusal(
            "--find-rate cannot tell from less than 2 s whether a backlog builds up",
            "use --for 10s, or in a file `phases.measure`",
        ));
    }

    let overrides: Vec<_> = overrides
        .iter()
        .filter(|(path, _)| !is_set_by_search(path))
        .cloned()
        .collect();
    let settings = &Settings {
        changes: set_flags(&overrides),
        ..settings.clone()
    };

    let parse = |source: &str| tally_config::parse_with(source, &overrides, &tally_runner::registry().format);
    let at_rate = |attempt: Attempt| {
        let (source, rate) = (scalable.source(attempt), attempt.rate);
        let mut experiment = parse(&source).map_err(|problems| {
            CommandError::invalid(&format!("the experiment at {rate}/s"), &source, problems)
        })?;
        // These fields do not come from the text of the experiment, so parsing it again does not restore them.
        if let Some(scaled_service) = experiment.service_mut() {
            scaled_service.folder.clone_from(&service.folder);
            scaled_service.originals.clone_from(&service.originals);
            for (spec, original_spec) in scaled_service.loads.iter_mut().zip(&service.loads) {
                spec.contents.clone_from(&original_spec.contents);
            }
        }
        Ok((source, experiment))
    };

    let request_rates = service.loads.iter().zip(&scalable.rates).map(|(spec, rate)| {
        rate * spec
            .scenario
            .as_ref()
            .map_or(1.0, Scenario::requests_per_iteration)
    });
    let requests_per_arrival = request_rates.sum::<f64>() / scalable.total_rate();
    let longest_run_seconds = (scalable.warmup + 2 * phases.measure).as_secs_f64();
    // Two limits apply: the safety limit on requests per second, and the most arrivals that one run may have.
    let highest_rate = (original.safety.max_rate.micro() as f64 / 1e6 / requests_per_arrival)
        .min(MAX_OPEN_SERVICE as f64 / longest_run_seconds)
        .max(1.0) as u64;

    // At a lower rate, a run has too few requests for the percentiles that are expected.
    let is_too_low = |rate: &u64| {
        parse(&scalable.source(Attempt {
            rate: *rate,
            ..Attempt::default()
        }))
        .is_err_and(|problems| problems.iter().any(|problem| problem.code == TOO_FEW_REQUESTS))
    };
    // This is a binary search, which counts the rates that are too low.
    let lowest_rate = (1..highest_rate).collect::<Vec<_>>().partition_point(is_too_low) as u64 + 1;

    let directory =
        tally_history::comparison_directory(&settings.runs_dir, &original.name).map_err(no_place_for_runs)?;

    let search = RateSearch {
        start: (scalable.total_rate().ceil() as u64).clamp(lowest_rate, highest_rate),
        rates: lowest_rate..=highest_rate,
        connections: (!service.connection.http2).then_some(service.connection.max_connections),
        requests_per_iteration: service
            .loads
            .iter()
            .any(|spec| spec.scenario.is_some())
            .then_some(requests_per_arrival),
        settings,
        directory: &directory,
    };
    let (exit, capacity) = search.run(at_rate, output);
    if capacity.runs.is_empty() {
        let _kept_if_not_empty = std::fs::remove_dir(&directory);
        return Ok(exit);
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
    Ok(exit)
}

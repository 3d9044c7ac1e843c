//! `--find-rate`: runs an experiment at one rate after another.

use std::time::Duration;

use tally_config::{
    Experiment, MAX_OPEN_SERVICE, Metric, MetricRef, Scenario, Service, TOO_FEW_REQUESTS, amount_keys,
};
use tally_output::{Exit, Output};
use tally_runner::capacity::RateSearch;
use tally_runner::comparison::publish;
use tally_runner::run::{Settings, seed, sets};
use tally_workloads::{Pattern, Rate};
use toml::{Table, Value};

use crate::experiment_file::{USUAL, table, text};

/// A backlog shows as a difference between seconds.
const MIN_RUN_DURATION: Duration = Duration::from_secs(2);

/// An experiment file whose loads get constant rates, in fixed proportions.
struct Scalable<'a> {
    file: Table,
    first: &'a Experiment,
    /// The arrivals per second of each load as the file has it.
    rates: Vec<f64>,
    warmup: Duration,
}

impl<'a> Scalable<'a> {
    fn new(source: &str, first: &'a Experiment, service: &Service) -> Option<Self> {
        let mut file = source.parse::<Table>().ok()?;
        let mut rates = Vec::new();
        let mut warmup = first.phases.warmup;

        let tables = file
            .get_mut("load")?
            .as_array_mut()?
            .iter_mut()
            .filter_map(Value::as_table_mut);
        for ((table, load), spec) in tables.zip(&first.loads).zip(&service.loads) {
            let think = match (spec.think, &load.pattern) {
                (Some(think), _) => think.max,
                (None, Pattern::Closed { think, .. }) => *think,
                _ => Duration::ZERO,
            };
            let pauses = spec
                .scenario
                .as_ref()
                .map_or(think, |scenario| scenario.pauses(think));
            rates.push(match load.pattern.users() {
                Some(users) => f64::from(users) / pauses.as_secs_f64().max(1.0),
                None => load.pattern.peak().micro() as f64 / 1e6,
            });

            table.retain(|key, _| !is_amount(key));
            if table.contains_key("steps") {
                // The service has its full load only once the first iterations reach their last step.
                warmup = warmup.max(pauses.min(Duration::from_hours(24)));
            } else {
                table.remove("think");
            }
        }
        file.retain(|key, _| !matches!(key, "compare" | "trials"));

        // Latency covers successful requests only, so a bound on it alone would hold for a service that rejects most.
        let mut metrics = first
            .expectations
            .iter()
            .flat_map(|one| one.metrics())
            .flat_map(MetricRef::metrics);
        if !metrics.any(|metric| matches!(metric, Metric::SuccessRate | Metric::ErrorRate))
            && let Some(Value::Array(expectations)) = file.get_mut("expect")
        {
            expectations.push(table([("that", text(USUAL)), ("when", text("steady"))]));
        }

        Some(Self {
            file,
            first,
            rates,
            warmup,
        })
    }

    fn total(&self) -> f64 {
        self.rates.iter().sum()
    }

    /// The file at this total `rate`, after a number of `earlier` runs.
    fn source(&self, rate: u64, is_long: bool, earlier: u32) -> String {
        let (mut file, phases) = (self.file.clone(), self.first.phases);
        // With one seed, every run would repeat the generated values of the first, such as its UUIDs.
        file.insert(
            "seed".to_owned(),
            seed(self.first.seed, earlier).cast_signed().into(),
        );
        let times = [
            ("warmup", self.warmup),
            ("measure", phases.measure * (1 + u32::from(is_long))),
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
        for (load, own) in loads.zip(&self.rates) {
            let own = Rate::from_micro((rate as f64 * 1e6 * (own / self.total())) as u64);
            load.insert("rate".to_owned(), text(&own.to_string()));
        }
        file.to_string()
    }
}

fn is_amount(key: &str) -> bool {
    amount_keys().any(|known| known == key.replace('-', "_"))
}

/// Whether the search replaces the value at this path, having started from it.
fn is_replaced(path: &str) -> bool {
    match path.split('.').collect::<Vec<_>>()[..] {
        ["load", _, key, ..] => is_amount(key),
        [top, ..] => matches!(top, "seed" | "phases" | "trials" | "compare"),
        [] => false,
    }
}

/// `first` is the experiment of `source` with `overrides`.
pub(crate) fn run(
    source: &str,
    first: &Experiment,
    overrides: &[(String, String)],
    settings: &Settings,
    output: &Output,
) -> Exit {
    let (phases, output) = (first.phases, &output.with_one_clock());

    let service = first
        .service()
        .filter(|service| service.loads.iter().all(|spec| spec.model.is_none()));
    let Some((service, file)) =
        service.and_then(|service| Some((service, Scalable::new(source, first, service)?)))
    else {
        output.error(
            "--find-rate needs loads of requests or steps on your own service",
            Some("it cannot scale a model or the platform"),
        );
        return Exit::BadInput;
    };

    if phases.measure < MIN_RUN_DURATION {
        output.error(
            "--find-rate cannot tell from less than 2 s whether a backlog builds up",
            Some("use --for 10s, or in a file `phases.measure`"),
        );
        return Exit::BadInput;
    }

    let overrides: Vec<_> = overrides
        .iter()
        .filter(|(path, _)| !is_replaced(path))
        .cloned()
        .collect();
    let settings = &Settings {
        changes: sets(&overrides),
        ..settings.clone()
    };

    let parse = |source: &str| tally_config::parse_with(source, &overrides, &tally_runner::registry().format);
    let at_rate = |rate, is_long, earlier| {
        let source = file.source(rate, is_long, earlier);
        let mut experiment = parse(&source).map_err(|problems| {
            output.diagnostics(&format!("the experiment at {rate}/s"), &source, &problems);
            Exit::BadInput
        })?;
        if let Some(own) = experiment.service_mut() {
            own.folder.clone_from(&service.folder);
            for (spec, read) in own.loads.iter_mut().zip(&service.loads) {
                spec.contents.clone_from(&read.contents);
            }
        }
        Ok((source, experiment))
    };

    let requests = service.loads.iter().zip(&file.rates).map(|(spec, rate)| {
        rate * spec
            .scenario
            .as_ref()
            .map_or(1.0, Scenario::requests_per_iteration)
    });
    let per_arrival = requests.sum::<f64>() / file.total();
    let longest = (file.warmup + 2 * phases.measure).as_secs_f64();
    let highest = (first.safety.max_rate.micro() as f64 / 1e6 / per_arrival)
        .min(MAX_OPEN_SERVICE as f64 / longest)
        .max(1.0) as u64;

    // At a lower rate, a run has too few requests for the percentiles that are expected.
    let is_too_low = |rate: &u64| {
        parse(&file.source(*rate, false, 0))
            .is_err_and(|problems| problems.iter().any(|problem| problem.code == TOO_FEW_REQUESTS))
    };
    let lowest = (1..highest).collect::<Vec<_>>().partition_point(is_too_low) as u64 + 1;

    let directory = match tally_history::comparison_directory(&settings.runs_dir, &first.name) {
        Ok(directory) => directory,
        Err(error) => {
            output.error(&error.to_string(), Some("choose another place with --runs-dir"));
            return Exit::Environment;
        }
    };

    let search = RateSearch {
        start: (file.total().ceil() as u64).clamp(lowest, highest),
        rates: lowest..=highest,
        connections: (!service.connection.http2).then_some(service.connection.max_connections),
        requests_per_iteration: service
            .loads
            .iter()
            .any(|spec| spec.scenario.is_some())
            .then_some(per_arrival),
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

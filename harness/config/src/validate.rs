//! Checks values against each other: the schedule, limits, and numbers of requests.

mod checks;
mod faults;
mod metrics;
mod selection;
mod service;
mod websockets;

use std::time::Duration;

use tally_workloads::Pattern;

use crate::code::TOO_FEW_REQUESTS;
use crate::diagnose::{Diagnostics, Place};
use crate::keys::Reader;
use crate::plan::{MAX_OPEN_SERVICE, MAX_REQUESTS};
use crate::units::{exact_seconds, format_duration};
use crate::{Experiment, Format, Function};

/// The fewest trials that give a 95 % confidence interval by order statistics (`1 - 2/2^n >= 0.95`).
const MIN_TRIALS: u32 = 6;

/// The places in the file of values that are checked against each other.
#[derive(Default)]
pub(crate) struct Places {
    pub(crate) trials: Place,
    pub(crate) loads: Vec<Reader>,
    pub(crate) checks: Vec<Reader>,
    pub(crate) faults: Vec<Reader>,
    pub(crate) expectations: Vec<Place>,
    pub(crate) expectation_tables: Vec<Reader>,
    /// The place of a comparison's `fail_if`.
    pub(crate) gates: Place,
}

/// Checks the parts of an experiment that could be read.
pub(crate) fn check(
    experiment: &Experiment,
    format: &Format,
    places: &Places,
    diagnostics: &mut Diagnostics,
) {
    check_unique(
        "load",
        experiment.loads.iter().map(|load| &load.name),
        places.loads.iter().map(|table| table.place_of("name")),
        diagnostics,
    );
    check_unique(
        "fault",
        experiment.faults.iter().map(|fault| &fault.name),
        places.faults.iter().map(|table| table.place_of("name")),
        diagnostics,
    );
    check_bursts(experiment, places, diagnostics);
    check_stages(experiment, places, diagnostics);
    if let Some(target) = format.fault_target(experiment.service()) {
        faults::check(experiment, target, &places.faults, diagnostics);
    }
    check_request_limit(experiment, places, diagnostics);
    if let Some(service) = experiment.requested_service() {
        checks::check(experiment, service, places, diagnostics);
        websockets::check(experiment, service, places, diagnostics);
        service::check(experiment, service, places, diagnostics);
    }
    metrics::check(experiment, places, diagnostics);
    selection::check(experiment, places, diagnostics);
    check_statistics(experiment, places, diagnostics);
}

fn check_unique<'a>(
    what: &str,
    names: impl Iterator<Item = &'a String>,
    places: impl Iterator<Item = Place>,
    diagnostics: &mut Diagnostics,
) {
    let mut seen: Vec<&String> = Vec::new();
    for (name, place) in names.zip(places) {
        if seen.contains(&name) {
            diagnostics.report_duplicate_name(&place, what, name);
        }
        seen.push(name);
    }
}

fn check_bursts(experiment: &Experiment, places: &Places, diagnostics: &mut Diagnostics) {
    let measure = experiment.phases.measure;
    for (load, table) in experiment.loads.iter().zip(&places.loads) {
        let Pattern::Burst { at, length, .. } = load.pattern else {
            continue;
        };
        let [at_text, measure_text] = [at, measure].map(format_duration);
        let remaining = exact_seconds(measure.saturating_sub(at));
        if at >= measure {
            let message = format!("the burst begins {at_text} into a measure phase of {measure_text}");
            table
                .invalid("at", "F0604", message, diagnostics)
                .label("never happens")
                .help("`at` counts from the start of the measure phase");
        } else if at.saturating_add(length) > measure {
            let message = format!("the burst ends after the measure phase of {measure_text}");
            table
                .invalid("for", "F0604", message, diagnostics)
                .label("cut off")
                .help(format!("at most {remaining} s are left after `at`"));
        }
    }
}

fn check_stages(experiment: &Experiment, places: &Places, diagnostics: &mut Diagnostics) {
    let phases = experiment.phases;
    for (load, table) in experiment.loads.iter().zip(&places.loads) {
        let length: Duration = match &load.pattern {
            Pattern::Stages { stages } => stages.iter().map(|stage| stage.length).sum(),
            Pattern::Users { stages } => stages.iter().map(|stage| stage.length).sum(),
            _ => continue,
        };
        let needed = length.saturating_sub(phases.warmup);
        if needed > phases.measure {
            let message = format!(
                "the stages take {}, and end after the measure phase",
                format_duration(length)
            );
            table
                .invalid("stages", "F0604", message, diagnostics)
                .label("cut off")
                .help(format!(
                    "write `measure = \"{}s\"` in `phases`",
                    exact_seconds(needed)
                ));
        }
    }
}

fn check_request_limit(experiment: &Experiment, places: &Places, diagnostics: &mut Diagnostics) {
    let phases = experiment.phases;
    let requests_of = |pattern: &Pattern| pattern.expected_requests(phases.warmup, phases.measure);
    let total = experiment
        .loads
        .iter()
        .fold(0_u64, |sum, load| sum.saturating_add(requests_of(&load.pattern)));
    let limit = if experiment.service().is_some() {
        MAX_OPEN_SERVICE
    } else {
        MAX_REQUESTS
    };

    if total > limit {
        let largest = experiment
            .loads
            .iter()
            .zip(&places.loads)
            .max_by_key(|(load, _)| requests_of(&load.pattern));
        let place = largest.map_or_else(Place::top, |(_, table)| table.place_of("name"));
        diagnostics
            .at(&place, "F0605", format!("a trial would have {total} requests"))
            .label("most of them come from this load")
            .help(format!("at most {limit}: lower the rate or shorten `measure`"));
    }
}

/// Converts a number or rate of arrivals of the load with this `index` to one of requests.
fn as_requests(experiment: &Experiment, index: usize, arrivals: u64) -> u64 {
    let scenario = experiment
        .requested_service()
        .and_then(|service| service.loads.get(index)?.scenario.as_ref());
    scenario.map_or(arrivals, |scenario| {
        (arrivals as f64 * scenario.requests_per_iteration()) as u64
    })
}

/// Reports a comparison with too few trials, and a percentile with too few requests.
fn check_statistics(experiment: &Experiment, places: &Places, diagnostics: &mut Diagnostics) {
    // A number of trials from `--set` is meant for this run only.
    let is_from_file = places.trials.set.is_none();
    // A gate adds the trials that it needs.
    let lacks_gate = (experiment.compare.as_ref()).is_some_and(|compare| compare.fail_if.is_empty());
    if lacks_gate && experiment.trials < MIN_TRIALS && is_from_file {
        diagnostics
            .at(
                &places.trials,
                "F0801",
                format!("{} trial(s) are too few to compare arms", experiment.trials),
            )
            .label("too few")
            .help(format!(
                "a 95 % interval needs at least {MIN_TRIALS}: write `trials = 10`"
            ));
    }

    // The number of requests of a closed loop is not known in advance.
    if experiment
        .loads
        .iter()
        .any(|load| load.pattern.max_users().is_some())
    {
        return;
    }
    let requests: u64 = experiment
        .loads
        .iter()
        .enumerate()
        .map(|(index, load)| {
            let phases = experiment.phases;
            let arrivals = match &load.pattern {
                // Stages begin with the warm-up, so it cannot be left out of their schedule.
                stages @ Pattern::Stages { .. } => stages.expected_requests(phases.warmup, phases.measure),
                other => other.expected_requests(Duration::ZERO, phases.measure),
            };
            as_requests(experiment, index, arrivals)
        })
        .fold(0, u64::saturating_add);

    for (expectation, place) in experiment.expectations.iter().zip(&places.expectations) {
        for metric in expectation.metrics() {
            let Function::Percentile(hundredths) = metric.function else {
                continue;
            };
            // The fewest requests of which one lies above the percentile: 100 for p99. `hundredths` is 9,900 for p99.
            let needed = 10_000_u64.div_ceil(10_000 - u64::from(hundredths).min(9_999));
            if metric.is_per_request() && requests < needed {
                diagnostics
                    .at(place, TOO_FEW_REQUESTS, format!("{metric} of {requests} requests is only their maximum"))
                    .label("too few requests")
                    .help(format!("it needs {needed} requests in the measure phase; measure longer, raise the rate or use a lower percentile"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Format, parse};

    #[test]
    fn the_advised_measure_phase_fits_the_stages() {
        for length in ["90s", "200s", "100.4s", "10.000000001s"] {
            let file = |measure: &str| {
                format!(
                    "version = 1\nname = 'a'\nphases = {{ warmup = '0s', {measure} }}\n\
                     target.url = 'http://127.0.0.1:1'\n\
                     [[load]]\nname = 'a'\nrequest = 'GET /'\nstages = [{{ for = '{length}', users = 1 }}]"
                )
            };
            let problems = parse(&file("measure = '10s'"), &Format::default()).unwrap_err();
            let advice = problems[0].help.as_ref().unwrap().split('`').nth(1).unwrap();
            assert_eq!(advice, format!("measure = \"{length}\""));
            parse(&file(advice), &Format::default()).unwrap();
        }
    }
}

//! Fits the simulation's costs to the latencies of local runs.
//!
//! The search scales the cost of an event, a commit, a network hop and a process start, one at a time, and keeps a
//! change if the simulated latencies come closer to the measured ones.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use tally_history::Quantiles;
use tally_platform_reports::Prediction;
use tally_platform_target::simulate::{MachineCosts, Measured, StartError};
use tally_simulated::Costs;

use crate::threads::run_parallel;

/// The latencies that are fitted.
const PERCENTILES: [(&str, fn(&Quantiles) -> u64); 2] =
    [("p50", |latency| latency.p50), ("p99", |latency| latency.p99)];
/// The factors by which a cost is changed, from coarse to fine.
const SEARCH_FACTORS: [f64; 3] = [2.0, 1.4, 1.15];
/// The most passes over all costs with one factor.
const MAX_PASSES: usize = 6;
/// A change must reduce the error to this share; a smaller gain is chance.
const MAX_ERROR_RATIO: f64 = 0.98;

/// Simulates `trials`, in which those of one experiment are adjacent, and compares the medians of each experiment.
pub(crate) fn predict(trials: &[Measured], costs: MachineCosts) -> Result<Vec<Prediction>, StartError> {
    let mut results = BTreeMap::new();
    let simulate = |index| trials[index as usize].simulate(costs.apply_to(Costs::default()));
    run_parallel(
        costs.cpus as usize,
        trials.len() as u64,
        simulate,
        |index, result| {
            results.insert(index, result);
            ControlFlow::Continue(())
        },
    );
    let pairs: Vec<(&Measured, Quantiles)> = trials
        .iter()
        .zip(results.into_values().collect::<Result<Vec<_>, _>>()?)
        .collect();
    let median = |values: Vec<f64>| tally_reports::median(&values).unwrap_or(f64::NAN);
    let experiments = pairs.chunk_by(|(one, _), (other, _)| one.experiment == other.experiment);
    let mut predictions = Vec::new();
    for runs in experiments {
        let (first_trial, _) = &runs[0];
        for (name, percentile_of) in PERCENTILES {
            let measured = runs.iter().map(|(trial, _)| percentile_of(&trial.latency) as f64);
            let simulated = runs.iter().map(|(_, latency)| percentile_of(latency) as f64);
            predictions.push(Prediction {
                experiment: first_trial.experiment.clone(),
                percentile: name.to_owned(),
                measured: median(measured.collect()),
                simulated: median(simulated.collect()),
            });
        }
    }
    Ok(predictions)
}

/// The costs whose predictions have the least squared logarithmic error, by coordinate search.
pub(crate) fn fit<E>(
    cpus: u32,
    mut predict: impl FnMut(MachineCosts) -> Result<Vec<Prediction>, E>,
) -> Result<MachineCosts, E> {
    let fields: [fn(&mut MachineCosts) -> &mut u32; 4] = [
        |costs| &mut costs.event_micros,
        |costs| &mut costs.commit_micros,
        |costs| &mut costs.hop_micros,
        |costs| &mut costs.start_micros,
    ];
    let mut error_of = |costs| {
        predict(costs).map(|predictions| {
            predictions
                .iter()
                .map(|prediction| prediction.ratio().ln().powi(2))
                .sum::<f64>()
        })
    };

    let mut best = MachineCosts {
        cpus,
        event_micros: 40,
        commit_micros: 1_200,
        hop_micros: 150,
        start_micros: 10_000,
    };
    let mut least_error = error_of(best)?;

    for step in SEARCH_FACTORS {
        for _ in 0..MAX_PASSES {
            let best_before_pass = best;
            for field in fields {
                for factor in [step, step.recip()] {
                    let mut candidate = best;
                    let cost = field(&mut candidate);
                    *cost = (f64::from(*cost) * factor).ceil() as u32;
                    let error = error_of(candidate)?;
                    if error < least_error * MAX_ERROR_RATIO {
                        best = candidate;
                        least_error = error;
                        break;
                    }
                }
            }
            if best == best_before_pass {
                break;
            }
        }
    }
    Ok(best)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use tally_config::Plan;
    use tally_platform_config::{PlatformExperiment, format};

    use super::*;

    /// The machine is itself simulated here, so that the test does not depend on real time.
    #[test]
    #[ignore = "long: run with --ignored"]
    fn fitted_costs_predict_a_slower_machine_on_another_seed() {
        let machine = MachineCosts {
            cpus: 2,
            event_micros: 150,
            commit_micros: 5_000,
            hop_micros: 400,
            start_micros: 30_000,
        };
        let trial = |seed: u32| {
            let source = format!(
                "version = 1\nname = 'fit'\nseed = {seed}\nphases = {{ measure = '2s', drain = '10s' }}\nplatform.protocol = 'none'\n\
                 [[load]]\nname = 'a'\npattern = 'poisson'\nrate = '50/s'\nexpr.kind = 'flat'\n[[expect]]\nthat = 'lost == 0'"
            );
            let experiment = tally_config::parse(&source, format()).unwrap();
            let mut trial = Measured {
                experiment: experiment.name.clone(),
                plan: Arc::new(Plan::expand(&experiment, format())),
                platform: experiment.platform().clone(),
                loaded_layers: BTreeSet::new(),
                latency: Quantiles::default(),
            };
            trial.latency = trial.simulate(machine.apply_to(Costs::default())).unwrap();
            [trial]
        };
        let (training, held_out) = (trial(1), trial(2));
        assert!(held_out[0].simulate(Costs::default()).unwrap().p50 * 2 < held_out[0].latency.p50);
        let costs = fit(2, |costs| predict(&training, costs)).unwrap();
        let predictions = predict(&held_out, costs).unwrap();
        assert_eq!(
            predictions
                .iter()
                .filter(|one| (one.ratio() - 1.0).abs() < 0.25)
                .count(),
            2,
            "{predictions:?}"
        );
    }
}

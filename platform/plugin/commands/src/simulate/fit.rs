//! Fits the simulation's costs to the latencies of local runs.
//!
//! The search scales the cost of an event, a commit, a network hop and a process start, one at a time, and keeps a
//! change if the simulated latencies come closer to the measured ones.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use tally_config::Plan;
use tally_history::{Quantiles, histogram_of};
use tally_model::{Layer, PlatformConfig, Suite};
use tally_platform_reports::Prediction;
use tally_simulated::{Costs, World};

use super::calibration::MachineCosts;
use super::fault::{Fault, HeldProcesses};
use super::record::TrialStart;
use super::start::{start_platform, world_options};
use super::threads::run_parallel;
use super::timeline::timeline;

/// The latencies that are fitted.
const PERCENTILES: [(&str, fn(&Quantiles) -> u64); 2] =
    [("p50", |latency| latency.p50), ("p99", |latency| latency.p99)];
/// The factors by which a cost is changed, from coarse to fine.
const SEARCH_FACTORS: [f64; 3] = [2.0, 1.4, 1.15];
/// The most passes over all costs with one factor.
const MAX_PASSES: usize = 6;
/// A change must reduce the error to this share; a smaller gain is chance.
const MAX_ERROR_RATIO: f64 = 0.98;

/// One local trial.
#[derive(Debug)]
pub(crate) struct Measured {
    pub experiment: String,
    pub plan: Arc<Plan>,
    pub platform: PlatformConfig,
    pub loaded_layers: BTreeSet<Layer>,
    pub latency: Quantiles,
}

impl Measured {
    /// The latency of the same trial in virtual time. A request without an answer waits until the end.
    fn simulate(&self, costs: Costs) -> Result<Quantiles, String> {
        let plan = &self.plan;
        // Simulated signatures are quicker to compute, and cost the same virtual time as real ones.
        let platform = PlatformConfig {
            suite: Suite::Simulation,
            ..self.platform.clone()
        };
        let mut world =
            World::new(world_options(plan, &platform, &[], costs)).map_err(|error| error.to_string())?;
        start_platform(&mut world, &platform, plan.seed)?;
        let start = TrialStart(world.now());
        world.submit_timeline(timeline(plan, "fit"));
        let mut faults: Vec<Fault> = plan
            .faults
            .iter()
            .map(|spec| Fault::new(spec.clone(), &platform, &self.loaded_layers))
            .collect();
        let mut holds = HeldProcesses::default();
        while start.nanos_until(world.now()) < plan.end()
            && (world.has_more_requests() || world.open_requests() > 0)
        {
            Fault::advance_all(&mut faults, &mut holds, &mut world, start);
            world.advance(Duration::from_millis(5));
        }
        world.abandon_open_requests();
        let measure_phase = plan.measure_start()..plan.measure_end();
        let end = world.now();
        let requests = world
            .take_finished()
            .into_iter()
            .filter(|request| request.accepted && measure_phase.contains(&start.nanos_until(request.due_at)));
        Ok(Quantiles::of(&histogram_of(requests.map(|request| {
            tally_base::nanos(request.answered_at.unwrap_or(end).since(request.due_at))
        }))))
    }
}

/// Simulates `trials`, in which those of one experiment are adjacent, and compares the medians of each experiment.
pub(crate) fn predict(trials: &[Measured], costs: MachineCosts) -> Result<Vec<Prediction>, String> {
    // Placeholders, each of which is overwritten.
    let mut results = vec![Err(String::new()); trials.len()];
    let simulate = |index| trials[index as usize].simulate(costs.apply_to(Costs::default()));
    run_parallel(
        costs.cpus as usize,
        trials.len() as u64,
        simulate,
        |index, result| {
            results[index as usize] = result;
            ControlFlow::Continue(())
        },
    );
    let pairs: Vec<(&Measured, Quantiles)> = trials
        .iter()
        .zip(results.into_iter().collect::<Result<Vec<_>, _>>()?)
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
pub(crate) fn fit(
    cpus: u32,
    mut predict: impl FnMut(MachineCosts) -> Result<Vec<Prediction>, String>,
) -> Result<MachineCosts, String> {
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

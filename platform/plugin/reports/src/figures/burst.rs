//! The scaling reaction to a burst. It counts from the planned rise and fall of the load, which all arms share.

use std::collections::{BTreeMap, BTreeSet};

use tally_history::{TrialTime, Window};
use tally_model::{Observation, PlatformConfig, Step};
use tally_platform_history::{LayerSample, observed_at};
use tally_reports::{ComparedRun, TrialReport};

use super::platform_config;
use crate::metrics::events;
use crate::settings::StoredSettings;

fn burst(run: &ComparedRun, trial: &TrialReport) -> Option<Window> {
    let start = trial.measure_phase()?.from;
    let [from, to] = StoredSettings::decode(&run.settings)
        .burst?
        .map(|time| start + time);
    Some(Window { from, to })
}

fn minimum_sets(config: &PlatformConfig) -> f64 {
    f64::from(config.bounds.min) * config.initial_layers().len() as f64
}

/// The sets that the autoscaler wanted, over all layers: at time zero, and after each decision.
pub(crate) fn ordered_sets(config: &PlatformConfig, events: &[Observation]) -> Vec<(TrialTime, f64)> {
    let layers = config.initial_layers().into_iter();
    let mut wanted: BTreeMap<_, _> = layers
        .map(|layer| (layer, f64::from(config.bounds.min)))
        .collect();
    let decisions = events
        .iter()
        .filter(|event| event.step == Step::Decision)
        .filter_map(|event| {
            *wanted.get_mut(&event.operation?)? = event.value?;
            Some((observed_at(event), wanted.values().sum()))
        });
    std::iter::once((TrialTime::START, minimum_sets(config)))
        .chain(decisions)
        .collect()
}

pub(super) fn warm_pods(run: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    let sample = crate::layers::sample_at(trial, burst(run, trial)?.from)?;
    Some(sample.total_sets() * f64::from(platform_config(run)?.members_per_set()))
}

pub(super) fn until_ordered(run: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    first_increase(
        &ordered_sets(&platform_config(run)?, events(trial)),
        burst(run, trial)?.from,
    )
}

pub(super) fn until_serving(run: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    first_new_answer(events(trial), burst(run, trial)?.from)
}

pub(super) fn until_released(run: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    let sets: Vec<_> = trial
        .samples
        .iter()
        .map(|sample| (sample.at, LayerSample::of(sample).total_sets()))
        .collect();
    return_to(minimum_sets(&platform_config(run)?), &sets, burst(run, trial)?.to)
}

fn first_increase(sets: &[(TrialTime, f64)], since: TrialTime) -> Option<f64> {
    let mut increases = sets.windows(2).filter(|pair| pair[1].1 > pair[0].1);
    let (at, _) = increases.find(|pair| pair[1].0 >= since)?[1];
    Some(at.nanos_since(since) as f64)
}

/// A warm set may give its first answer only now, so just those count that were created since.
fn first_new_answer(events: &[Observation], since: TrialTime) -> Option<f64> {
    let later = || events.iter().filter(|event| observed_at(event) >= since);
    let created: BTreeSet<_> = later()
        .filter(|event| event.step == Step::CallAccepted)
        .map(|event| event.set)
        .collect();
    let answer = later().find(|event| event.step == Step::FirstAnswer && created.contains(&event.set))?;
    Some(observed_at(answer).nanos_since(since) as f64)
}

/// The time until the sets first fall back to `minimum`; none if they never do, or never had to.
fn return_to(minimum: f64, sets: &[(TrialTime, f64)], since: TrialTime) -> Option<f64> {
    let mut returns = sets
        .windows(2)
        .filter(|pair| pair[0].1 > minimum && pair[1].1 <= minimum);
    let (at, _) = returns.find(|pair| pair[1].0 >= since)?[1];
    Some(at.nanos_since(since) as f64)
}

#[cfg(test)]
mod tests {
    use tally_model::Instant;

    use super::*;

    #[test]
    fn only_changes_after_the_load_has_changed_are_a_reaction() {
        let sets = [(0, 4.0), (5, 5.0), (11, 4.0), (13, 12.0), (45, 8.0), (50, 4.0)];
        let sets = sets.map(|(at, sets)| (TrialTime(at), sets));
        assert_eq!(first_increase(&sets, TrialTime(10)), Some(3.0));
        assert_eq!(return_to(4.0, &sets, TrialTime(40)), Some(10.0));
        assert_eq!(return_to(4.0, &sets[..5], TrialTime(40)), None);
        assert_eq!(return_to(12.0, &sets, TrialTime(40)), None);
    }

    #[test]
    fn the_first_answer_of_a_warm_pod_is_no_reaction() {
        let events = [
            (0, Step::CallAccepted, "add-1/worker"),
            (11, Step::FirstAnswer, "add-1/worker"),
            (12, Step::CallAccepted, "add-2/worker"),
            (15, Step::FirstAnswer, "add-2/worker"),
        ]
        .map(|(at, step, node)| {
            Observation::new(Instant::from_nanos(at), step).with_node(node.parse().unwrap())
        });
        assert_eq!(first_new_answer(&events, TrialTime(10)), Some(5.0));
    }
}

//! Scores a scaling policy on one layer: missed latency objectives, cost, and how closely supply followed demand.

use serde::Serialize;

use super::{Elasticity, ServedTask, StepCurve, elasticity, flaps, needed_sets, violations};

/// What happened on one layer, in nanoseconds.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LayerTrace {
    /// Its tasks, in the order they were ready.
    pub tasks: Vec<ServedTask>,
    /// Sets that serve.
    pub supply: StepCurve,
    /// Sets that exist, including starting and terminating ones.
    pub existing: StepCurve,
    /// The desired number of sets.
    pub desired: StepCurve,
    pub scored_interval: (u64, u64),
}

/// The criteria for the scores, in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Criteria {
    /// The response time that 95 % of a window's tasks must meet.
    pub objective: u64,
    /// Length of a window.
    pub window: u64,
    /// The time that a task takes besides waiting and work.
    pub overhead: u64,
    /// The maximum number of sets.
    pub max_sets: u32,
    /// The tasks that a set serves at once.
    pub slots: u32,
}

/// A policy's scores. Across several layers, percentages are averaged and counts are summed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Scores {
    /// V: the percentage of windows that missed the objective.
    pub violations: f64,
    /// K: the cost, in replica-seconds.
    pub cost: f64,
    /// See [`Elasticity`].
    pub elasticity: Elasticity,
    /// How often the desired number of sets changed direction.
    pub flaps: f64,
    /// The p99 response time of tasks, in seconds; across several layers, the largest.
    pub p99: f64,
}

impl LayerTrace {
    /// The fewest sets that would have met the criteria, over time; see [`needed_sets`]. It serves all tasks once per
    /// number of sets, so it is the costly part of scoring.
    pub fn demand(&self, criteria: &Criteria) -> StepCurve {
        // Tasks outside the scored interval count too, because they occupy sets.
        let Criteria {
            objective,
            window,
            overhead,
            max_sets,
            slots,
        } = *criteria;
        needed_sets(&self.tasks, window, objective, overhead, max_sets, slots)
    }
}

impl Scores {
    /// Scores a layer.
    pub fn of(layer: &LayerTrace, criteria: &Criteria) -> Self {
        Self::with_demand(layer, &layer.demand(criteria), criteria)
    }

    /// Scores a layer whose demand is known.
    pub fn with_demand(layer: &LayerTrace, demand: &StepCurve, criteria: &Criteria) -> Self {
        let (from, to) = layer.scored_interval;
        let is_scored = |task: &&ServedTask| (from..to).contains(&task.ready_at);
        let tasks: Vec<ServedTask> = layer.tasks.iter().filter(is_scored).copied().collect();
        let Criteria {
            objective, window, ..
        } = *criteria;
        Self {
            violations: violations(&tasks, window, objective),
            cost: layer.existing.area(from, to),
            elasticity: elasticity(&layer.supply, demand, from, to, window),
            flaps: f64::from(flaps(&layer.desired, from, to)),
            p99: p99_seconds(&tasks),
        }
    }

    /// Combines the scores of several layers; all zeros if there are none.
    pub fn combine(layers: &[Self]) -> Self {
        let count = layers.len().max(1) as f64;
        let mean = |of: fn(&Self) -> f64| layers.iter().map(of).sum::<f64>() / count;
        Self {
            violations: mean(|scores| scores.violations),
            cost: layers.iter().map(|scores| scores.cost).sum(),
            elasticity: Elasticity {
                under_accuracy: mean(|scores| scores.elasticity.under_accuracy),
                over_accuracy: mean(|scores| scores.elasticity.over_accuracy),
                under_time: mean(|scores| scores.elasticity.under_time),
                over_time: mean(|scores| scores.elasticity.over_time),
                instability: mean(|scores| scores.elasticity.instability),
            },
            flaps: layers.iter().map(|scores| scores.flaps).sum(),
            p99: layers.iter().map(|scores| scores.p99).fold(0.0, f64::max),
        }
    }
}

/// The smallest response that 99 % of the tasks do not exceed, in seconds; 0 without tasks.
fn p99_seconds(tasks: &[ServedTask]) -> f64 {
    let mut responses: Vec<u64> = tasks.iter().map(|task| task.response_time).collect();
    responses.sort_unstable();
    let rank = (responses.len() * 99).div_ceil(100);
    let p99 = rank.checked_sub(1).and_then(|rank| responses.get(rank));
    p99.map_or(0.0, |nanos| *nanos as f64 / 1e9)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// By hand: ten tasks of 1 s, one per second, two sets that both serve for all of it; one of them is enough.
    #[test]
    fn layer_scores_match_a_worked_example() {
        const SECOND: u64 = 1_000_000_000;
        let task = |n: u64| ServedTask {
            ready_at: n * SECOND,
            service_time: SECOND / 2,
            response_time: SECOND * (n + 1) / 10,
        };
        let two: StepCurve = [(0, 2.0)].into_iter().collect();
        let layer = LayerTrace {
            tasks: (0..10).map(task).collect(),
            supply: two.clone(),
            existing: two.clone(),
            desired: two,
            scored_interval: (0, 10 * SECOND),
        };
        let criteria = Criteria {
            objective: SECOND * 9 / 10,
            window: SECOND,
            overhead: 0,
            max_sets: 4,
            slots: 1,
        };
        let scores = Scores::of(&layer, &criteria);
        assert_eq!(scores.violations, 10.0, "one of ten windows has a late task");
        assert_eq!((scores.cost, scores.flaps, scores.p99), (20.0, 0.0, 1.0));
        assert_eq!(scores.elasticity.over_accuracy, 100.0);
        let both = Scores::combine(&[scores, scores]);
        assert_eq!((both.cost, both.violations), (40.0, 10.0));
    }
}

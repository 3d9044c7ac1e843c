//! How well supply followed demand: the scores by which scaling policies are compared, as pure functions of step curves.
//!
//! Formulas after the SPEC Research Group's elasticity metrics (Herbst et al., "Ready for Rain? A View from SPEC Research on the
//! Future of Cloud Metrics", SPEC-RG-2016-01, arXiv 1604.03470), under-provisioning and over-provisioning apart; V and K are
//! the pair of DC2: V is the percentage of windows that violate the response time objective, K the cost in replica-seconds.
//! `docs/platform/scaling.md` has them in words.
//!
//! With supply s and demand d over a time T, accuracy is 100 / T times the integral of max(d - s, 0) / d for
//! under-provisioning, and of max(s - d, 0) / d for over-provisioning.

use serde::Serialize;

mod curve;
mod needed;
mod scores;

pub use curve::StepCurve;
pub use needed::{ServedTask, needed_sets, violations};
pub use scores::{Criteria, LayerTrace, Scores};

/// Elasticity scores, as percentages over the scored interval; 0 is best.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Elasticity {
    /// Under-provisioning accuracy: the shortfall as a share of demand, averaged over time.
    pub under_accuracy: f64,
    /// Over-provisioning accuracy: the excess as a share of demand, averaged over time.
    pub over_accuracy: f64,
    /// Timeshare: the time with too little.
    pub under_time: f64,
    /// Timeshare: the time with too much.
    pub over_time: f64,
    /// Instability: the time in which supply and demand did not move the same way.
    pub instability: f64,
}

/// Compares supply with demand from `from` to `to` in nanoseconds. `window` is the length over which movement is measured.
///
/// With d(t) demand, at least 1, and s(t) supply: accuracy is `100/T * integral of max(d-s, 0)/d` (over: `max(s-d, 0)/d`),
/// timeshare is `100/T` times the measure of the times with d > s (over: s > d), instability is the percentage of windows in
/// which `sign(s(end) - s(start)) != sign(d(end) - d(start))`.
pub fn elasticity(supply: &StepCurve, demand: &StepCurve, from: u64, to: u64, window: u64) -> Elasticity {
    let total = to.saturating_sub(from) as f64;
    if total == 0.0 || window == 0 {
        return Elasticity::default();
    }
    let mut sums = Elasticity::default();
    let mut times: Vec<u64> = supply
        .times()
        .chain(demand.times())
        .filter(|at| (from..to).contains(at))
        .collect();
    times.push(from);
    times.push(to);
    times.sort_unstable();
    for pair in times.windows(2) {
        let share = (pair[1] - pair[0]) as f64 / total * 100.0;
        let (supplied, demanded) = (supply.at(pair[0]), demand.at(pair[0]).max(1.0));
        sums.under_accuracy += share * (demanded - supplied).max(0.0) / demanded;
        sums.over_accuracy += share * (supplied - demanded).max(0.0) / demanded;
        sums.under_time += if demanded > supplied { share } else { 0.0 };
        sums.over_time += if supplied > demanded { share } else { 0.0 };
    }
    let windows = (to - from) / window;
    let sign = |curve: &StepCurve, start: u64| {
        let change = curve.at(start + window) - curve.at(start);
        direction_of(change)
    };
    let diverging = (0..windows)
        .map(|index| from + index * window)
        .filter(|start| sign(supply, *start) != sign(demand, *start))
        .count();
    sums.instability = 100.0 * diverging as f64 / windows.max(1) as f64;
    sums
}

/// 1 for a rise, -1 for a fall, 0 for no change.
fn direction_of(change: f64) -> i8 {
    i8::from(change > 0.0) - i8::from(change < 0.0)
}

/// How often a curve changed direction between `from` and `to`: a rise after a fall or a fall after a rise.
pub fn flaps(curve: &StepCurve, from: u64, to: u64) -> u32 {
    let mut previous_value = curve.at(from);
    let mut direction = 0_i8;
    let mut reversals = 0;
    for at in curve.times().filter(|at| (from..to).contains(at)) {
        let value = curve.at(at);
        let step = direction_of(value - previous_value);
        reversals += u32::from(step != 0 && direction != 0 && step != direction);
        if step != 0 {
            direction = step;
        }
        previous_value = value;
    }
    reversals
}

/// How much worse a policy did than the bound, the policy that knows the future: V as a difference, never below 0, and K as a
/// ratio.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Regret {
    /// Additional violations, in the unit of V.
    pub violations: f64,
    /// Replica-seconds divided by those of the bound.
    pub cost: f64,
}

/// Compares a policy's violations and cost with those of the policy that knows the future.
pub fn regret((violations, cost): (f64, f64), (bound_violations, bound_cost): (f64, f64)) -> Regret {
    Regret {
        violations: (violations - bound_violations).max(0.0),
        cost: if bound_cost > 0.0 {
            cost / bound_cost
        } else {
            f64::NAN
        },
    }
}

/// Share of the gap on V between a baseline and the bound that a policy closes: 1 is the bound, 0 the baseline, below 0 is
/// worse; none if there is no gap.
pub fn gap_closed(violations: f64, baseline: f64, bound: f64) -> Option<f64> {
    let gap = baseline - bound;
    (gap > 0.0).then(|| (baseline - violations) / gap)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    fn curve(steps: &[(u64, f64)]) -> StepCurve {
        steps
            .iter()
            .map(|(second, value)| (second * SECOND, *value))
            .collect()
    }

    /// By hand: demand 2, 4 from second 4 on; supply 2, 1 from second 2, 4 from second 6 and 5 from second 8 to 10.
    #[test]
    fn the_scores_are_those_computed_by_hand() {
        let demand = curve(&[(0, 2.0), (4, 4.0)]);
        let supply = curve(&[(0, 2.0), (2, 1.0), (6, 4.0), (8, 5.0)]);
        let scores = elasticity(&supply, &demand, 0, 10 * SECOND, SECOND);
        // Under: 2 s at 1/2 and 2 s at 3/4 of 10 s. Over: 2 s at 1/4.
        assert!((scores.under_accuracy - 25.0).abs() < 1e-9, "{scores:?}");
        assert!((scores.over_accuracy - 5.0).abs() < 1e-9, "{scores:?}");
        assert!((scores.under_time - 40.0).abs() < 1e-9, "{scores:?}");
        assert!((scores.over_time - 20.0).abs() < 1e-9, "{scores:?}");
        // Windows that begin at 1 (supply falls), 3 (demand rises), 5 and 7 (supply rises).
        assert!((scores.instability - 40.0).abs() < 1e-9, "{scores:?}");
        assert!((supply.area(0, 10 * SECOND) - (4.0 + 4.0 + 8.0 + 10.0)).abs() < 1e-9);
        assert_eq!(flaps(&supply, 0, 10 * SECOND), 1);
        assert_eq!(flaps(&demand, 0, 10 * SECOND), 0);
    }

    /// Supply equal to demand scores 0 everywhere.
    #[test]
    fn perfect_supply_scores_zero() {
        let demand = curve(&[(0, 1.0), (3, 7.0), (5, 2.0)]);
        assert_eq!(
            elasticity(&demand, &demand, 0, 9 * SECOND, SECOND),
            Elasticity::default()
        );
    }

    /// Regret and the closed gap, by hand.
    #[test]
    fn regret_and_gap_are_those_computed_by_hand() {
        assert_eq!(
            regret((7.0, 110.0), (2.0, 100.0)),
            Regret {
                violations: 5.0,
                cost: 1.1
            }
        );
        assert_eq!(regret((1.0, 100.0), (2.0, 100.0)).violations, 0.0);
        assert_eq!(gap_closed(4.0, 12.0, 2.0), Some(0.8));
        assert_eq!(gap_closed(4.0, 2.0, 2.0), None);
    }
}

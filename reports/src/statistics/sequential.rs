//! Bounds on the median of paired differences that hold however often one looks, so that trials can be added until they decide.
//!
//! If the median is at some value, each difference falls on either side of it like a coin. The sign test rejects that
//! value once few enough differences lie on the other side than the rest (`dissents` counts them). How few is a
//! group-sequential boundary with a look after every pair: up to the nth, it may spend 5 % * (1 - 4/n) of error on each
//! side, which never adds up to more than 5 %. The probabilities are exact, and assume only that pairs are independent.
//!
//! Source: Lan and DeMets, "Discrete sequential boundaries for clinical trials", Biometrika 70 (1983), for spending functions.

use std::sync::LazyLock;

use super::{Interval, sorted};

/// The probability that a bound is ever on the wrong side of the median.
const ERROR_RATE: f64 = 0.05;
/// The looks that spend no error, because so few pairs could not decide anyway.
const FREE_LOOKS: f64 = 4.0;
/// The most trials that an experiment can have.
const MAX_PAIRS: usize = 1_000;

/// By the number of pairs: how many may dissent; none while even agreement proves nothing.
static BOUNDARY: LazyLock<Vec<Option<usize>>> = LazyLock::new(|| {
    // By the number of dissents: the probability that a coin gets there without having crossed the boundary.
    let mut undecided = vec![1.0];
    let (mut spent, mut crossing) = (0.0, 0);
    let mut boundary = vec![None];
    for pairs in 1..=MAX_PAIRS {
        undecided.push(0.0);
        for dissents in (0..=pairs).rev() {
            let one_fewer = dissents.checked_sub(1).map_or(0.0, |fewer| undecided[fewer]);
            undecided[dissents] = f64::midpoint(undecided[dissents], one_fewer);
        }
        while spent + undecided[crossing] <= ERROR_RATE * (1.0 - FREE_LOOKS / pairs as f64) {
            spent += std::mem::take(&mut undecided[crossing]);
            crossing += 1;
        }
        boundary.push(crossing.checked_sub(1));
    }
    boundary
});

/// The values that `differences` have not rejected as their median; none if they are too few.
pub(crate) fn bounds(differences: &[f64]) -> Option<Interval> {
    let sorted = sorted(differences);
    let dissents = BOUNDARY[sorted.len().min(MAX_PAIRS)]?;
    Some(Interval {
        low: sorted[dissents],
        high: sorted[sorted.len() - 1 - dissents],
    })
}

/// How many pairs would decide, if they went on to dissent as often as in the `pairs` so far; none if no allowed number would.
pub(crate) fn pairs_to_decide(dissents: usize, pairs: usize) -> Option<usize> {
    (pairs + 1..=MAX_PAIRS).find(|total| BOUNDARY[*total] >= Some((dissents * total).div_ceil(pairs.max(1))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_coin_crosses_the_boundary_in_at_most_one_of_twenty_sequences() {
        const TOSSES: usize = 16;
        let crosses = |tosses: &u32| {
            let dissents = |pairs: usize| (tosses & ((1 << pairs) - 1)).count_ones() as usize;
            (1..=TOSSES).any(|pairs| BOUNDARY[pairs] >= Some(dissents(pairs)))
        };
        let share = (0..1 << TOSSES).filter(crosses).count() as f64 / f64::from(1 << TOSSES);
        assert!((0.03..=0.0375).contains(&share), "{share}");
    }

    #[test]
    fn each_dissent_costs_about_three_more_pairs() {
        let first = |dissents| BOUNDARY.iter().position(|most| *most == Some(dissents));
        assert_eq!([0, 1, 2, 3].map(first), [6, 9, 13, 16].map(Some));
        assert_eq!(pairs_to_decide(0, 2), Some(6));
        assert_eq!(pairs_to_decide(1, 8), Some(13));
        assert_eq!(pairs_to_decide(15, 30), None);
    }
}

//! Chooses the next rate of a capacity search from the runs so far.
//!
//! The search doubles or halves the rate until one rate holds and another does not, and then bisects between them. At
//! the end it repeats the failure, and runs the highest rate that held again, for twice as long.

use std::ops::RangeInclusive;

use tally_reports::RateRun;

/// The search ends when the rate that fails is at most this factor above the one that holds.
const PRECISION: f64 = 1.05;
/// The same factor if the higher rate was undecided. The generator's own limit is not worth finding precisely.
const UNDECIDED_PRECISION: f64 = 1.25;
/// A run that cannot tell is tried this often before the generator counts as the limit.
const MAX_ATTEMPTS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    Run {
        rate: u64,
        /// Whether this is the longer run that confirms a rate.
        confirms: bool,
    },
    Done {
        highest_held: Option<u64>,
        lowest_not_held: Option<u64>,
    },
}

/// The run that decides about `rate`: the last one that could tell. A confirmation overrides the shorter runs before it.
/// If none could tell, the generator is the limit only if it was that in each.
pub(super) fn deciding_run(runs: &[RateRun], rate: u64) -> Option<&RateRun> {
    let runs_at_rate = runs.iter().filter(|run| run.rate == rate);
    runs_at_rate.max_by_key(|run| (run.confirms, run.held.is_some(), !run.is_generator_limit))
}

/// Whether the gap between the rate `low`, which held, and the run `high`, which did not, is still too wide.
fn needs_bisection(low: u64, high: &RateRun) -> bool {
    let precision = if high.held.is_some() {
        PRECISION
    } else {
        UNDECIDED_PRECISION
    };
    high.rate > low + 1 && high.rate as f64 > low as f64 * precision
}

/// The step after `runs`, in a search that begins at the rate `start` and stays within `rates`. The rates in
/// `doubted` failed before the warm-up was raised. They decide nothing, but the limit is likely to be near them.
pub(super) fn next(runs: &[RateRun], doubted: &[u64], start: u64, rates: &RangeInclusive<u64>) -> Next {
    let try_rate = |rate: u64| Next::Run {
        rate: rate.clamp(*rates.start(), *rates.end()),
        confirms: false,
    };
    let count_same_results = |reference: &RateRun| {
        runs.iter()
            .filter(|run| {
                (run.rate, run.confirms, run.held) == (reference.rate, reference.confirms, reference.held)
            })
            .count()
    };

    // An undecided run is repeated.
    if let Some(last) = runs.last()
        && last.held.is_none()
        && count_same_results(last) < MAX_ATTEMPTS
    {
        return Next::Run {
            rate: last.rate,
            confirms: last.confirms,
        };
    }

    let deciding_runs = || runs.iter().filter_map(|run| deciding_run(runs, run.rate));
    // `high` is the run with the lowest rate that did not hold, and `low` the run with the highest rate below that.
    let high = deciding_runs()
        .filter(|run| run.held != Some(true))
        .min_by_key(|run| run.rate);
    let low = deciding_runs()
        .filter(|run| high.is_none_or(|high| run.rate < high.rate))
        .max_by_key(|run| run.rate);

    match (low, high) {
        (None, None) => try_rate(doubted.iter().copied().fold(start, u64::min)),
        (Some(low), None) if low.rate < *rates.end() => {
            let higher = doubted.iter().copied().filter(|rate| *rate > low.rate);
            try_rate(higher.fold(low.rate * 2, u64::min))
        }
        (None, Some(high)) if high.rate > *rates.start() => try_rate(high.rate / 2),
        (Some(low), Some(high)) if needs_bisection(low.rate, high) => try_rate(low.rate.midpoint(high.rate)),
        // One failure may have been a hiccup.
        (_, Some(high))
            if !high.confirms
                && runs.iter().filter(|run| run.rate == high.rate).count() < MAX_ATTEMPTS
                && count_same_results(high) == 1 =>
        {
            try_rate(high.rate)
        }
        (Some(low), _) if !low.confirms => Next::Run {
            rate: low.rate,
            confirms: true,
        },
        _ => Next::Done {
            highest_held: low.map(|run| run.rate),
            lowest_not_held: high.map(|run| run.rate),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `held` gets the number of the run, its rate, and whether it is a long one.
    fn search(held: impl Fn(usize, u64, bool) -> Option<bool>) -> (Option<u64>, Option<u64>) {
        let mut runs = Vec::new();
        loop {
            assert!(runs.len() < crate::capacity::MAX_RUNS, "{runs:?}");
            match next(&runs, &[], 50, &(2..=20_000)) {
                Next::Run { rate, confirms } => runs.push(RateRun {
                    rate,
                    confirms,
                    held: held(runs.len(), rate, confirms),
                    ..RateRun::default()
                }),
                Next::Done {
                    highest_held,
                    lowest_not_held,
                } => return (highest_held, lowest_not_held),
            }
        }
    }

    fn assert_brackets(found: (Option<u64>, Option<u64>), capacity: u64) {
        let (low, high) = (found.0.unwrap(), found.1.unwrap());
        assert!(
            (low..high).contains(&capacity) && high <= (low * 105 / 100).max(low + 1),
            "{found:?} for {capacity}"
        );
    }

    #[test]
    fn the_range_contains_the_capacity_and_is_at_most_five_percent_wide() {
        for capacity in (2..200).chain((200..20_000).step_by(199)) {
            assert_brackets(search(|_, rate, _| Some(rate <= capacity)), capacity);
        }
    }

    #[test]
    fn one_run_that_is_wrong_or_cannot_tell_does_not_mislead_it() {
        for odd in 0..9 {
            for result in [Some(false), Some(true), None] {
                assert_brackets(
                    search(|n, rate, _| if n == odd { result } else { Some(rate <= 730) }),
                    730,
                );
            }
        }
    }

    #[test]
    fn a_rate_that_holds_only_briefly_does_not_count() {
        assert_brackets(
            search(|_, rate, is_long| Some(rate <= if is_long { 600 } else { 730 })),
            600,
        );
    }

    #[test]
    fn a_doubted_rate_is_tried_again_before_any_higher_one() {
        let after = |rate| {
            let held = RateRun {
                rate,
                held: Some(true),
                ..RateRun::default()
            };
            match next(&[held], &[800, 600], 50, &(2..=20_000)) {
                Next::Run { rate, .. } => rate,
                done @ Next::Done { .. } => panic!("{done:?}"),
            }
        };
        assert_eq!([200, 500, 600, 800].map(after), [400, 600, 800, 1_600]);
    }

    #[test]
    fn one_late_run_does_not_blame_the_generator() {
        let runs = [false, false, true].map(|is_generator_limit| RateRun {
            is_generator_limit,
            ..RateRun::default()
        });
        assert!(!deciding_run(&runs, 0).unwrap().is_generator_limit);
    }

    #[test]
    fn it_ends_at_its_limits_and_at_those_of_the_generator() {
        assert_eq!(search(|_, _, _| Some(true)), (Some(20_000), None));
        assert_eq!(search(|_, _, _| Some(false)), (None, Some(2)));
        assert_eq!(
            search(|_, rate, _| (rate <= 900).then_some(true)),
            (Some(800), Some(1_000))
        );
    }
}

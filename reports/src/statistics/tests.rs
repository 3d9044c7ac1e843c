//! Against published tables, and on made-up data where the truth is known.

use super::*;

/// Cut-offs of the published tables at 5 % on two sides: signed ranks (Wilcoxon), rank sums (Mann and Whitney).
#[test]
fn cut_offs_are_those_of_the_tables() {
    let signed = [
        (5, None),
        (6, Some(0)),
        (7, Some(2)),
        (8, Some(3)),
        (10, Some(8)),
        (20, Some(52)),
        (50, Some(434)),
    ];
    for (n, expected) in signed {
        assert_eq!(signed_ranks_outside(n, TAIL_PROBABILITY), expected, "{n}");
    }
    let sums = [
        (3, 4, None),
        (3, 5, Some(0)),
        (4, 4, Some(0)),
        (5, 5, Some(2)),
        (6, 6, Some(5)),
        (8, 10, Some(17)),
        (20, 20, Some(127)),
    ];
    for (m, n, expected) in sums {
        assert_eq!(rank_sums_outside(m, n, TAIL_PROBABILITY), expected, "{m} {n}");
        assert_eq!(rank_sums_outside(n, m, TAIL_PROBABILITY), expected, "{n} {m}");
    }
}

/// Intervals widen with the size of the family, up to the widest that the number of trials allows.
#[test]
fn a_family_has_wider_intervals() {
    let outside = |n, family| signed_ranks_outside(n, tail_probability(family));
    assert_eq!(
        [1, 2, 4, 20].map(|family| outside(10, family)),
        [8, 5, 3, 0].map(Some)
    );
    assert_eq!([1, 2, 100].map(|family| outside(6, family)), [Some(0); 3]);
    assert_eq!(outside(5, 1), None);
    assert_eq!(
        [1, 4].map(|family| rank_sums_outside(10, 10, tail_probability(family))),
        [23, 17].map(Some)
    );
    for (tail, quantile) in [(0.025, 1.959_964), (0.005, 2.575_829), (0.001, 3.090_232)] {
        assert!((normal_quantile(tail) - quantile).abs() < 0.0005, "{tail}");
    }
}

/// The normal distribution takes over without a jump.
#[test]
fn many_trials_are_like_a_few_less() {
    let exact = signed_ranks_outside(MAX_EXACT_TRIALS, TAIL_PROBABILITY).unwrap() as f64;
    let next = signed_ranks_outside(MAX_EXACT_TRIALS + 1, TAIL_PROBABILITY).unwrap() as f64;
    assert!(next > exact && next < exact * 1.08, "{exact} {next}");
    let (exact, next) = (
        rank_sums_outside(50, 50, TAIL_PROBABILITY).unwrap(),
        rank_sums_outside(51, 50, TAIL_PROBABILITY).unwrap(),
    );
    assert!(
        next > exact && (next as f64) < exact as f64 * 1.05,
        "{exact} {next}"
    );
}

/// The interval of a median is between the values that the sign test allows, and there is none below six.
#[test]
fn the_interval_of_a_median_needs_six_values() {
    let values: Vec<f64> = (1..=20).map(f64::from).collect();
    assert_eq!(median_interval(&values[..5]), None);
    for (n, low, high) in [(6, 1.0, 6.0), (9, 2.0, 8.0), (20, 6.0, 15.0)] {
        assert_eq!(median_interval(&values[..n]), Some(Interval { low, high }), "{n}");
    }
    assert_eq!(median(&[]), None);
    assert_eq!(median(&[3.0, 1.0, 2.0, 10.0]), Some(2.5));
}

/// A number in (0, 1) from a stream that is the same every time.
fn next(state: &mut u64) -> f64 {
    *state = state
        .wrapping_mul(6_364_136_223_846_793_005)
        .wrapping_add(1_442_695_040_888_963_407);
    let mut x = *state;
    x ^= x >> 33;
    x = x.wrapping_mul(0xFF51_AFD7_ED55_8CCD);
    x ^= x >> 33;
    ((x >> 11) as f64 + 0.5) / (1u64 << 53) as f64
}

/// Heavy to the right, as latencies are: log-normal by Box and Muller, median 1.
fn latency(state: &mut u64) -> f64 {
    let (u, v) = (next(state), next(state));
    (0.6 * (-2.0 * u.ln()).sqrt() * (std::f64::consts::TAU * v).cos()).exp()
}

/// Intervals contain the true value in at least 95 % of comparisons (within the sampling error of 4,000), and are not needlessly
/// wide: two equal arms give 3 to 5.5 % false alarms where the number of trials allows that resolution.
#[test]
#[ignore = "long: run with --ignored"]
fn intervals_hold_what_they_promise() {
    const ROUNDS: usize = 4_000;
    let mut state = 7;
    for n in [6, 8, 12, 20] {
        let [mut pairs, mut sums, mut medians] = [0; 3];
        for _ in 0..ROUNDS {
            let base: Vec<f64> = (0..n).map(|_| latency(&mut state).ln()).collect();
            // Twice as slow, with noise of its own.
            let other: Vec<f64> = (0..n).map(|_| (2.0 * latency(&mut state)).ln()).collect();
            let differences: Vec<f64> = base
                .iter()
                .zip(&other)
                .map(|(base, other)| other - base)
                .collect();
            let holds = |interval: Option<Interval>, truth: f64| {
                usize::from(interval.is_some_and(|interval| interval.low <= truth && truth <= interval.high))
            };
            pairs += holds(paired_shift(&differences, 1).unwrap().interval, 2f64.ln());
            sums += holds(unpaired_shift(&base, &other, 1).unwrap().interval, 2f64.ln());
            medians += holds(median_interval(&base), 0.0);
        }
        for (what, held) in [("pairs", pairs), ("sums", sums), ("medians", medians)] {
            let share = held as f64 / ROUNDS as f64;
            assert!(share > 0.94, "{what} of {n}: {share}");
            assert!(share < 0.995, "{what} of {n}: {share}");
        }
        if n >= 8 {
            assert!((pairs as f64 / ROUNDS as f64) < 0.972, "{n}: {pairs}");
        }
    }
}

/// A slow-down of 10 % in noise of 5 % is found in ten paired trials, and in most of ten comparisons with noise of 10 %.
#[test]
fn a_planted_slow_down_is_found() {
    let mut state = 11;
    let mut found = |noise: f64| {
        let pair = |state: &mut u64| {
            let machine = latency(state);
            let mut trial = |factor: f64| machine * factor * (1.0 + noise * (next(state) - 0.5));
            trial(1.1).ln() - trial(1.0).ln()
        };
        let pairs: Vec<f64> = (0..10).map(|_| pair(&mut state)).collect();
        paired_shift(&pairs, 1).unwrap().interval.unwrap().low > 0.0
    };
    assert!((0..50).all(|_| found(0.05)));
    assert!((0..50).filter(|_| found(0.2)).count() > 40);
}

/// The limit that docs/guides/comparisons.md states. Both arms have the median 0,
/// and all 16 patterns of signs are equally likely.
#[test]
fn an_unpaired_interval_covers_less_if_the_arms_differ_in_spread() {
    let narrow: Vec<f64> = (-10..=10).map(f64::from).collect();
    let misses = |signs: &u32| {
        let value = |trial: u32| f64::from(100 + trial) * if signs >> trial & 1 == 1 { 1.0 } else { -1.0 };
        let wide: Vec<f64> = (0..4).map(value).collect();
        let interval = unpaired_shift(&narrow, &wide, 1).unwrap().interval.unwrap();
        interval.low > 0.0 || interval.high < 0.0
    };
    assert_eq!((0..16).filter(misses).count(), 2);
}

#[test]
fn an_unpaired_shift_in_a_family_has_a_wider_interval() {
    // The differences are the numbers from 0 to 99, so each bound counts those that lie outside it.
    let base: Vec<f64> = (0..10).map(|trial| f64::from(-trial)).collect();
    let other: Vec<f64> = (0..10).map(|trial| f64::from(10 * trial)).collect();
    for (family_size, bounds) in [(1, (23.0, 76.0)), (4, (17.0, 82.0))] {
        let interval = unpaired_shift(&base, &other, family_size)
            .unwrap()
            .interval
            .unwrap();
        assert_eq!((interval.low, interval.high), bounds, "{family_size}");
    }
}

//! How many requests come, and when.

use super::*;
use crate::Arrivals;

const SPAN: Span = Span {
    warmup: Duration::from_secs(10),
    measure: Duration::from_secs(400),
};

fn rate(n: u64) -> Rate {
    Rate::per_second(n)
}

/// Requests in each stretch of `seconds`, from the start of the trial on.
fn counts(pattern: &Pattern, seconds: u64) -> Vec<usize> {
    let due: Vec<u64> = Arrivals::new(pattern, SPAN, Stream::new(5, "load", "arrivals")).collect();
    assert!(due.is_sorted());
    let mut counts = vec![0; (410 / seconds) as usize];
    for due in due {
        counts[(due / (seconds * 1_000_000_000)) as usize] += 1;
    }
    counts
}

/// True if this count is plausible for a Poisson variable with this mean.
fn is_about(count: usize, mean: f64) -> bool {
    (count as f64 - mean).abs() <= 4.5 * mean.sqrt() + 1.0
}

/// Every random pattern has the rates it names where it names them, and announces its number of requests.
#[test]
fn random_patterns_have_their_rates_at_their_times() {
    let step = Pattern::Step {
        from: rate(20),
        to: rate(80),
        at: Duration::from_secs(190),
    };
    let seen = counts(&step, 10);
    assert!(seen[..20].iter().all(|n| is_about(*n, 200.0)), "{seen:?}");
    assert!(seen[20..].iter().all(|n| is_about(*n, 800.0)), "{seen:?}");
    let square = Pattern::Square {
        base: rate(10),
        peak: rate(100),
        period: Duration::from_secs(20),
    };
    let seen = counts(&square, 10);
    let means = (0..41).map(|i| if i > 0 && i % 2 == 0 { 1_000.0 } else { 100.0 });
    assert!(
        seen.iter().zip(means).all(|(n, mean)| is_about(*n, mean)),
        "{seen:?}"
    );
    let trace = Pattern::Trace {
        counts: vec![100, 0, 700, 50],
        bucket: Duration::from_secs(10),
    };
    let seen = counts(&trace, 10);
    assert_eq!(seen[1..5], [100, 0, 700, 50], "what was counted is sent");
    assert_eq!(seen[5..], [0; 36]);
    let hill = Pattern::Hill {
        base: rate(10),
        peak: rate(110),
    };
    let seen = counts(&hill, 10);
    assert!(
        is_about(seen[0], 100.0) && is_about(seen[20], 1_099.0) && seen[40] < 200,
        "{seen:?}"
    );
    for pattern in [step, square, hill] {
        let total: usize = counts(&pattern, 10).iter().sum();
        let announced = pattern.expected_requests(SPAN.warmup, SPAN.measure);
        assert!(
            is_about(total, announced as f64),
            "{pattern:?}: {total}, announced {announced}"
        );
    }
}

/// The moments within a stretch are spread as those of independent requests are, and a stretch that the phase cuts loses its rest.
#[test]
fn counted_requests_are_spread_over_their_stretch() {
    let trace = Pattern::Trace {
        counts: vec![4_000, 1, 0, 4_000],
        bucket: Duration::from_mins(2),
    };
    let seen = counts(&trace, 10);
    assert!(
        seen[1..13].iter().all(|n| is_about(*n, 4_000.0 / 12.0)),
        "{seen:?}"
    );
    assert_eq!(seen[1..13].iter().sum::<usize>(), 4_000);
    assert_eq!(seen[13..25].iter().sum::<usize>(), 1);
    let rest: usize = seen[25..].iter().sum();
    assert!(is_about(rest, 4_000.0 / 3.0), "40 of 120 s are run: {rest}");
    let announced = trace.expected_requests(SPAN.warmup, SPAN.measure);
    assert!(is_about(seen.iter().sum(), announced as f64), "{announced}");
}

/// Two states: the mean rate is that of both by their stays, and counts scatter more than independent arrivals would.
#[test]
fn an_mmpp_is_burstier_than_poisson() {
    let pattern = Pattern::Mmpp {
        base: rate(10),
        peak: rate(90),
        calm: Duration::from_secs(6),
        storm: Duration::from_secs(2),
    };
    assert_eq!(
        pattern.expected_requests(Duration::ZERO, Duration::from_secs(100)),
        3_000
    );
    let seen = counts(&pattern, 1);
    let mean = seen.iter().sum::<usize>() as f64 / seen.len() as f64;
    let variance = seen.iter().map(|n| (*n as f64 - mean).powi(2)).sum::<f64>() / seen.len() as f64;
    assert!((20.0..40.0).contains(&mean), "{mean}");
    assert!(variance > 10.0 * mean, "{variance} at {mean}");
}

/// A burst's expected number of requests counts its peak window once.
#[test]
fn a_burst_counts_its_window_once() {
    let burst = Pattern::Burst {
        base: Rate::per_second(10),
        peak: Rate::per_second(100),
        at: Duration::from_secs(2),
        length: Duration::from_secs(1),
    };
    assert_eq!(
        burst.expected_requests(Duration::from_secs(1), Duration::from_secs(5)),
        5 * 10 + 100
    );
}

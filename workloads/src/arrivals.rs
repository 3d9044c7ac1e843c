//! Computes when each request of a load pattern is due, in integer nanoseconds.

use std::sync::Arc;

use crate::rate_curve::{self, Piece, Span};
use crate::{Pattern, Rate, Stream};

/// 10^9 nanoseconds times 10^6 millionths. Divided by a rate in millionths of a request per second, it gives the
/// nanoseconds between two requests.
const MICRO_RATE_SCALE: u128 = 1_000_000_000_000_000;

/// Due times of one load in nanoseconds since the start of the trial, never decreasing. Empty for `closed`.
#[derive(Clone, Debug)]
pub struct Arrivals {
    pieces: Arc<[Piece]>,
    piece_index: usize,
    /// How many due times the current piece has produced.
    emitted_in_piece: u64,
    /// The last due time of a random piece.
    last_due: u64,
    /// For a piece with a fixed number of requests: the sum of the gaps drawn so far.
    gaps_so_far: u128,
    /// The sum of all gaps of that piece.
    gaps_total: u128,
    rng: Stream,
}

impl Arrivals {
    /// The arrivals of `pattern` over `span`; only random ones read `rng`.
    pub fn new(pattern: &Pattern, span: Span, mut rng: Stream) -> Self {
        let pieces = rate_curve::pieces(pattern, span, &mut rng).into();
        Self {
            pieces,
            piece_index: 0,
            emitted_in_piece: 0,
            last_due: 0,
            gaps_so_far: 0,
            gaps_total: 0,
            rng,
        }
    }

    /// Due time of the next of `count` independent requests between `start` and `end`. Their gaps, including the one to the
    /// end, are exponential ones scaled to fit. `rng` is read ahead once to know their sum.
    fn next_counted_due(&mut self, start: u64, end: u64, count: u32) -> Option<u64> {
        if count == 0 {
            return None;
        }
        if self.emitted_in_piece == 0 {
            let mut lookahead = self.rng.clone();
            let sum_of_gaps = (0..=count)
                .map(|_| u128::from(lookahead.exponential()))
                .sum::<u128>();
            self.gaps_so_far = 0;
            // Adding 1 keeps the last request before the end.
            self.gaps_total = sum_of_gaps + 1;
        }
        // The gap after the last request is drawn too, so the next piece does not reuse it.
        self.gaps_so_far += u128::from(self.rng.exponential());
        let offset = u128::from(end.saturating_sub(start)) * self.gaps_so_far / self.gaps_total;
        (self.emitted_in_piece < u64::from(count)).then(|| start.saturating_add(offset as u64))
    }
}

impl Iterator for Arrivals {
    type Item = u64;

    fn next(&mut self) -> Option<u64> {
        loop {
            let piece = *self.pieces.get(self.piece_index)?;
            let due = match piece {
                Piece::Even { start, end, rate } => {
                    evenly_spaced_due(start, rate, self.emitted_in_piece).filter(|due| *due < end)
                }
                Piece::Slope { start, end, from, to } => {
                    due_on_slope(start, end, from, to, self.emitted_in_piece).filter(|due| *due < end)
                }
                Piece::Random { start, end, rate } => {
                    let from = if self.emitted_in_piece == 0 {
                        start
                    } else {
                        self.last_due
                    };
                    draw_gap(rate, &mut self.rng)
                        .and_then(|gap| from.checked_add(gap))
                        .filter(|due| *due < end)
                }
                Piece::Counted {
                    start,
                    end,
                    stop,
                    count,
                } => self.next_counted_due(start, end, count).filter(|due| *due < stop),
            };
            if let Some(due) = due {
                self.emitted_in_piece += 1;
                self.last_due = due;
                return Some(due);
            }
            self.piece_index += 1;
            self.emitted_in_piece = 0;
        }
    }

    fn nth(&mut self, n: usize) -> Option<u64> {
        // Evenly spaced requests do not depend on those before them.
        if let Some(&Piece::Even { start, end, rate }) = self.pieces.get(self.piece_index)
            && let Some(index) = self.emitted_in_piece.checked_add(n as u64)
            && evenly_spaced_due(start, rate, index).is_some_and(|due| due < end)
        {
            self.emitted_in_piece = index;
        } else {
            for _ in 0..n {
                self.next()?;
            }
        }
        self.next()
    }
}

/// Due time of request `i`, computed from the start every time so that no error accumulates.
fn evenly_spaced_due(start: u64, rate: Rate, i: u64) -> Option<u64> {
    // The whole nanoseconds of a gap and their remainder, since a division of 128 bits is slow, and round rates need none.
    let (scale, rate) = (MICRO_RATE_SCALE as u64, rate.micro());
    let (gap, remainder) = (scale.checked_div(rate)?, scale % rate);
    let carried = match remainder {
        0 => 0,
        _ => (u128::from(i) * u128::from(remainder) / u128::from(rate)) as u64,
    };
    start.checked_add(i.checked_mul(gap)?)?.checked_add(carried)
}

/// Draws an exponential gap in nanoseconds; none at a rate of zero. The shift drops the variate's 32 fractional bits.
fn draw_gap(rate: Rate, rng: &mut Stream) -> Option<u64> {
    let mean = MICRO_RATE_SCALE.checked_div(u128::from(rate.micro()))?;
    u64::try_from((mean * u128::from(rng.exponential())) >> 32).ok()
}

/// Request `i` is due when the area under the line reaches `i`: `from*t + (to-from)*t*t/(2*T) = i`, where `T` is the
/// length of the piece.
///
/// Solved for `t` in the numerically stable form `t = 2i / (from + sqrt(from^2 + 2i(to-from)/T))`, which needs no
/// distinction between rising, falling and level lines. Rates are scaled so that the root is an integer root.
fn due_on_slope(start: u64, end: u64, from: Rate, to: Rate, i: u64) -> Option<u64> {
    if i == 0 {
        return (from.micro() > 0 || to.micro() > 0).then_some(start);
    }
    let length = u128::from(end.checked_sub(start)?);
    // Rates are in units of 10^-6 requests per second, so the terms under the root are in units of 10^-12.
    let (from, to) = (u128::from(from.micro()), u128::from(to.micro()));
    // 2 i (to-from) / T with T in seconds, in the same units: 2 i * |to-from| * 10^6 * 10^9 / T_ns.
    let slope_term = (2 * u128::from(i))
        .checked_mul(from.abs_diff(to))?
        .checked_mul(MICRO_RATE_SCALE)?
        .checked_div(length)?;
    let square = from * from;
    let radicand = if to >= from {
        square.checked_add(slope_term)?
    } else {
        square.checked_sub(slope_term)?
    };
    // Twelve more bits under the root keep the due time exact to well under a microsecond at the slowest rates.
    // They scale the root by 2^6, so the other terms of the fraction are shifted by 6.
    let root = (radicand << 12).isqrt();
    let denominator = (from << 6) + root;
    let offset = ((2 * u128::from(i)).checked_mul(MICRO_RATE_SCALE)? << 6).checked_div(denominator)?;
    start.checked_add(u64::try_from(offset).ok()?)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use proptest::prelude::*;

    fn of(pattern: Pattern, warmup: u64, measure: u64) -> Vec<u64> {
        let span = Span {
            warmup: Duration::from_secs(warmup),
            measure: Duration::from_secs(measure),
        };
        Arrivals::new(&pattern, span, Stream::new(1, "load", "arrivals")).collect()
    }

    fn between(due: &[u64], from: u64, to: u64) -> usize {
        due.iter()
            .filter(|d| (from * 1_000_000_000..to * 1_000_000_000).contains(*d))
            .count()
    }

    /// A constant rate does not drift, also where a period is not a whole number of nanoseconds.
    #[test]
    fn constant_arrivals_do_not_drift() {
        let due = of(
            Pattern::Constant {
                rate: Rate::per_second(3),
            },
            0,
            100_000,
        );
        assert_eq!(due.len(), 300_000);
        assert!((0..100_000).all(|second| due[3 * second] == second as u64 * 1_000_000_000));
    }

    /// A burst has its base rate before and after and its peak rate inside its window, counted after the warm-up.
    #[test]
    fn a_burst_peaks_in_its_window_only() {
        let (base, peak) = (Rate::per_second(20), Rate::per_second(400));
        let pattern = Pattern::Burst {
            base,
            peak,
            at: Duration::from_secs(3),
            length: Duration::from_secs(2),
        };
        let due = of(pattern, 2, 10);
        assert_eq!(between(&due, 0, 5), 100);
        assert_eq!(between(&due, 5, 7), 800);
        assert_eq!(between(&due, 7, 12), 100);
    }

    /// Up, down and level ramps make the area under their line, and half of the time makes its own area.
    #[test]
    fn ramps_follow_their_line() {
        for (from, to) in [(0, 100), (100, 0), (50, 50), (10, 200), (200, 10)] {
            let due = of(
                Pattern::Ramp {
                    from: Rate::per_second(from),
                    to: Rate::per_second(to),
                },
                0,
                10,
            );
            let area = (from + to) * 5;
            let half = (from + u64::midpoint(from, to)) * 5 / 2;
            assert!(
                due.len().abs_diff(area as usize) <= 1,
                "{from} {to}: {} of {area}",
                due.len()
            );
            assert!(between(&due, 0, 5).abs_diff(half as usize) <= 2, "{from} {to}");
        }
    }

    /// Poisson arrivals have their mean rate, and as much variance as mean.
    #[test]
    #[ignore = "long: run with --ignored"]
    fn poisson_counts_have_equal_mean_and_variance() {
        let due = of(
            Pattern::Poisson {
                rate: Rate::per_second(50),
            },
            0,
            2_000,
        );
        let counts: Vec<f64> = (0..2_000).map(|s| between(&due[..], s, s + 1) as f64).collect();
        let mean = counts.iter().sum::<f64>() / 2_000.0;
        let variance = counts.iter().map(|c| (c - mean).powi(2)).sum::<f64>() / 2_000.0;
        assert!((mean - 50.0).abs() < 1.0, "{mean}");
        assert!((variance / mean - 1.0).abs() < 0.15, "{variance}");
    }

    /// Closed loads have no arrivals of their own, and a rate of zero has none either.
    #[test]
    fn nothing_arrives_where_nothing_is_asked_for() {
        assert!(
            of(
                Pattern::Closed {
                    users: 5,
                    think: Duration::ZERO
                },
                1,
                1
            )
            .is_empty()
        );
        assert!(
            of(
                Pattern::Constant {
                    rate: Rate::default()
                },
                1,
                1
            )
            .is_empty()
        );
        assert!(
            of(
                Pattern::Poisson {
                    rate: Rate::default()
                },
                1,
                1
            )
            .is_empty()
        );
        assert!(
            of(
                Pattern::Ramp {
                    from: Rate::default(),
                    to: Rate::default()
                },
                1,
                1
            )
            .is_empty()
        );
    }

    proptest! {
        #[test]
        fn an_even_due_time_is_the_exact_quotient(micro in 1_u64..1 << 45, shift in 0..45_u32, i in 0_u64..1 << 40) {
            let micro = (micro >> shift).max(1);
            let exact = u64::try_from(u128::from(i) * MICRO_RATE_SCALE / u128::from(micro)).ok();
            prop_assert_eq!(evenly_spaced_due(0, Rate::from_micro(micro), i), exact);
        }

        /// Whatever the rates: due times never decrease, end before the drain, and are as many as announced.
        #[test]
        fn arrivals_are_ordered_bounded_and_as_many_as_announced(
            a in 0_u64..2_000_000_000, b in 0_u64..2_000_000_000, at in 0_u64..4_000, length in 1_u64..4_000,
        ) {
            let (a, b) = (Rate::from_micro(a), Rate::from_micro(b));
            let span = Span { warmup: Duration::from_millis(500), measure: Duration::from_secs(4) };
            let (at, length) = (Duration::from_millis(at), Duration::from_millis(length));
            for pattern in [
                Pattern::Constant { rate: a },
                Pattern::Ramp { from: a, to: b },
                Pattern::Burst { base: a, peak: b, at, length: length.min(span.measure.saturating_sub(at)) },
                Pattern::Poisson { rate: a },
            ] {
                let due: Vec<u64> = Arrivals::new(&pattern, span, Stream::new(1, "x", "y")).collect();
                prop_assert!(due.is_sorted());
                prop_assert!(due.last().is_none_or(|last| *last < 4_500_000_000));
                if !matches!(pattern, Pattern::Poisson { .. }) {
                    let expected = pattern.expected_requests(span.warmup, span.measure);
                    prop_assert!(expected.abs_diff(due.len() as u64) <= 3, "{pattern:?} {expected} {}", due.len());
                }
            }
        }
    }
}

//! Cuts a load pattern into the pieces of its rate curve.
//!
//! Times are nanoseconds since the start of the warm-up.

use std::time::Duration;

use tally_base::nanos;

use crate::stage::{Line, lines};
use crate::{Pattern, Rate, Stream};

/// The two phases in which requests are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// Length of the warm-up.
    pub warmup: Duration,
    /// Length of the measure phase.
    pub measure: Duration,
}

/// A time interval with one arrival process.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Piece {
    /// Evenly spaced requests from `start` to `end`, the first at `start`.
    Even { start: u64, end: u64, rate: Rate },
    /// A straight line of rates. Its first request is at `start`, however low `from` is.
    Slope {
        start: u64,
        end: u64,
        from: Rate,
        to: Rate,
    },
    /// Exponential gaps.
    Random { start: u64, end: u64, rate: Rate },
    /// `count` requests at independent moments between `start` and `end`; what would come from `stop` on is left out.
    Counted {
        start: u64,
        end: u64,
        stop: u64,
        count: u32,
    },
}

/// The number of intervals that a hill is cut into.
const HILL_INTERVALS: u64 = 128;
/// Converts requests per nanosecond into the unit of [`Rate`], millionths of a request per second.
const MICRO_RATE_SCALE: u128 = 1_000_000_000_000_000;

/// The intervals of `pattern` over `span`, in order; `mmpp` draws its changes from `stream`.
pub(crate) fn pieces(pattern: &Pattern, span: Span, stream: &mut Stream) -> Vec<Piece> {
    let warmup = nanos(span.warmup);
    let end = nanos(span.warmup.saturating_add(span.measure));
    let even = |start, end, rate| Piece::Even { start, end, rate };
    let random = |start, end, rate| Piece::Random { start, end, rate };

    match *pattern {
        Pattern::Constant { rate } => vec![even(0, end, rate)],
        Pattern::Poisson { rate } => vec![random(0, end, rate)],
        Pattern::Ramp { from, to } => {
            let start = warmup;
            vec![even(0, warmup, from), Piece::Slope { start, end, from, to }]
        }
        Pattern::Burst {
            base,
            peak,
            at,
            length,
        } => {
            let start = warmup.saturating_add(nanos(at)).min(end);
            let stop = start.saturating_add(nanos(length)).min(end);
            vec![
                even(0, start, base),
                even(start, stop, peak),
                even(stop, end, base),
            ]
        }
        Pattern::Step { from, to, at } => {
            let step_at = warmup.saturating_add(nanos(at)).min(end);
            vec![random(0, step_at, from), random(step_at, end, to)]
        }
        Pattern::Hill { base, peak } => hill(warmup, end, base, peak),
        Pattern::Square { base, peak, period } => square(warmup, end, [base, peak], period),
        Pattern::Mmpp {
            base,
            peak,
            calm,
            storm,
        } => mmpp(end, [(base, calm), (peak, storm)], stream),
        Pattern::Trace { ref counts, bucket } => trace(warmup, end, counts, nanos(bucket)),
        Pattern::Stages { ref stages } => {
            let slope = |line: Line<Rate>| Piece::Slope {
                start: line.start,
                end: end.min(line.end),
                from: line.from,
                to: line.to,
            };
            lines(stages).map(slope).collect()
        }
        Pattern::Closed { .. } | Pattern::Users { .. } => Vec::new(),
    }
}

impl Pattern {
    /// The time from which it sends nothing more. That is the end of `span`, unless its rate or its users drop to zero for good.
    pub fn end(&self, span: Span) -> u64 {
        let span_end = nanos(span.warmup.saturating_add(span.measure));
        let sends = |rate: Rate| rate > Rate::default();
        let end = match self {
            // When an `mmpp` pauses is a matter of chance.
            Self::Closed { .. } | Self::Mmpp { .. } => Some(span_end),
            Self::Users { stages } => {
                let active = lines(stages)
                    .filter(|line| line.start < span_end.min(line.end) && line.from.max(line.to) > 0);
                active.map(|line| line.end).last()
            }
            _ => {
                let pieces = pieces(self, span, &mut Stream::new(0, "", ""));
                pieces.into_iter().rev().find_map(|piece| {
                    let (start, end, is_active) = match piece {
                        Piece::Even { start, end, rate } | Piece::Random { start, end, rate } => {
                            (start, end, sends(rate))
                        }
                        Piece::Slope { start, end, from, to } => (start, end, sends(from) || sends(to)),
                        Piece::Counted {
                            start, end, count, ..
                        } => (start, end, count > 0),
                    };
                    (is_active && start < end).then_some(end)
                })
            }
        };
        end.unwrap_or(0).min(span_end)
    }
}

/// Approximates a parabola from `base` to `peak` and back by [`HILL_INTERVALS`] steps. A step whose middle is at
/// fraction `x` of the measure phase has the rate `base + 4x(1-x) * (peak - base)`.
fn hill(warmup: u64, end: u64, base: Rate, peak: Rate) -> Vec<Piece> {
    let length = u128::from(end.saturating_sub(warmup));
    let interval_start = |i: u64| warmup + (length * u128::from(i) / u128::from(HILL_INTERVALS)) as u64;
    let interval = |i: u64| {
        // x = (2i + 1) / 2N, so 4x(1-x) = (2i + 1)(2N - 2i - 1) / N^2.
        let height = u128::from(2 * i + 1) * u128::from(2 * HILL_INTERVALS - 2 * i - 1);
        let rate_change = u128::from(base.micro().abs_diff(peak.micro())) * height
            / u128::from(HILL_INTERVALS * HILL_INTERVALS);
        let rate_change = u64::try_from(rate_change).unwrap_or(u64::MAX);
        let micro = if peak >= base {
            base.micro().saturating_add(rate_change)
        } else {
            base.micro().saturating_sub(rate_change)
        };
        Piece::Random {
            start: interval_start(i),
            end: interval_start(i + 1),
            rate: Rate::from_micro(micro),
        }
    };
    let warmup_piece = Piece::Random {
        start: 0,
        end: warmup,
        rate: base,
    };
    std::iter::once(warmup_piece)
        .chain((0..HILL_INTERVALS).map(interval))
        .collect()
}

/// A square wave: the first rate during the warm-up, then each rate in turn for half a period.
fn square(warmup: u64, end: u64, rates: [Rate; 2], period: Duration) -> Vec<Piece> {
    let half_period = (nanos(period) / 2).max(1);
    let mut pieces = vec![Piece::Random {
        start: 0,
        end: warmup,
        rate: rates[0],
    }];
    let mut start = warmup;
    for turn in 0.. {
        if start >= end {
            break;
        }
        let stop = start.saturating_add(half_period).min(end);
        let rate = rates[turn % 2];
        pieces.push(Piece::Random {
            start,
            end: stop,
            rate,
        });
        start = stop;
    }
    pieces
}

/// A Markov-modulated Poisson process. It alternates between two states, each given as its rate and the mean of its
/// exponentially distributed duration.
fn mmpp(end: u64, states: [(Rate, Duration); 2], stream: &mut Stream) -> Vec<Piece> {
    let mut pieces = Vec::new();
    let mut start = 0;
    for turn in 0.. {
        if start >= end {
            break;
        }
        let (rate, mean) = states[turn % 2];
        // The shift drops the variate's 32 fractional bits.
        let stay = (u128::from(nanos(mean)) * u128::from(stream.exponential())) >> 32;
        let stay = u64::try_from(stay).unwrap_or(u64::MAX).max(1);
        let stop = start.saturating_add(stay).min(end);
        pieces.push(Piece::Random {
            start,
            end: stop,
            rate,
        });
        start = stop;
    }
    pieces
}

/// Replays recorded counts, one per `bucket` nanoseconds. The warm-up runs at the first bucket's rate.
fn trace(warmup: u64, end: u64, counts: &[u32], bucket: u64) -> Vec<Piece> {
    let rate = |count: u32| {
        let micro = u128::from(count) * MICRO_RATE_SCALE / u128::from(bucket.max(1));
        Rate::from_micro(u64::try_from(micro).unwrap_or(u64::MAX))
    };
    let first_count = counts.first().copied().unwrap_or_default();
    let mut pieces = vec![Piece::Random {
        start: 0,
        end: warmup,
        rate: rate(first_count),
    }];
    let mut start = warmup;
    for &count in counts {
        if start >= end {
            break;
        }
        let bucket_end = start.saturating_add(bucket.max(1));
        pieces.push(Piece::Counted {
            start,
            end: bucket_end,
            stop: end,
            count,
        });
        start = bucket_end;
    }
    pieces
}

impl Pattern {
    /// The peak rate; zero for a closed load, whose rate depends on the responses.
    pub fn peak_rate(&self) -> Rate {
        match *self {
            Self::Constant { rate } | Self::Poisson { rate } => rate,
            Self::Ramp { from, to } | Self::Step { from, to, .. } => from.max(to),
            Self::Burst { base, peak, .. }
            | Self::Hill { base, peak }
            | Self::Square { base, peak, .. }
            | Self::Mmpp { base, peak, .. } => base.max(peak),
            Self::Trace { ref counts, bucket } => {
                let max_count = counts.iter().copied().max().map_or(0, u128::from);
                let micro = max_count * MICRO_RATE_SCALE / bucket.as_nanos().max(1);
                Rate::from_micro(u64::try_from(micro).unwrap_or(u64::MAX))
            }
            Self::Stages { ref stages } => stages.iter().map(|stage| stage.target).max().unwrap_or_default(),
            Self::Closed { .. } | Self::Users { .. } => Rate::default(),
        }
    }

    /// Requests in a warm-up and a measure phase: exact where arrivals are even, the mean where they are random; 0 for
    /// `closed`.
    pub fn expected_requests(&self, warmup: Duration, measure: Duration) -> u64 {
        let total = warmup.saturating_add(measure);
        match *self {
            Self::Constant { rate } | Self::Poisson { rate } => rate.requests_in(total),
            Self::Ramp { from, to } => {
                let mean_rate = Rate::from_micro(u64::midpoint(from.micro(), to.micro()));
                from.requests_in(warmup)
                    .saturating_add(mean_rate.requests_in(measure))
            }
            Self::Burst {
                base, peak, length, ..
            } => {
                let outside = total.saturating_sub(length);
                base.requests_in(outside).saturating_add(peak.requests_in(length))
            }
            Self::Step { from, to, at } => {
                let at = at.min(measure);
                let before = from.requests_in(warmup.saturating_add(at));
                before.saturating_add(to.requests_in(measure.saturating_sub(at)))
            }
            // A parabola has two thirds of the area of the rectangle around it.
            Self::Hill { base, peak } => {
                let (base, peak) = (base.micro(), peak.micro());
                let mean = Rate::from_micro(base / 3 + peak / 3 * 2);
                let in_warmup = Rate::from_micro(base).requests_in(warmup);
                in_warmup.saturating_add(mean.requests_in(measure))
            }
            Self::Square { base, peak, .. } => {
                let mean = Rate::from_micro(u64::midpoint(base.micro(), peak.micro()));
                base.requests_in(warmup).saturating_add(mean.requests_in(measure))
            }
            Self::Mmpp {
                base,
                peak,
                calm,
                storm,
            } => {
                let weighted_rate = |rate: Rate, stay: Duration| u128::from(rate.micro()) * stay.as_micros();
                let cycle_micros = calm.saturating_add(storm).as_micros().max(1);
                let mean =
                    weighted_rate(base, calm).saturating_add(weighted_rate(peak, storm)) / cycle_micros;
                Rate::from_micro(u64::try_from(mean).unwrap_or(u64::MAX)).requests_in(total)
            }
            Self::Trace { ref counts, bucket } => {
                let bucket = bucket.as_nanos().max(1);
                let prorated = |count: u32, time: u128| (u128::from(count) * time / bucket) as u64;
                let whole_buckets = usize::try_from(measure.as_nanos() / bucket).unwrap_or(usize::MAX);
                let in_whole_buckets: u64 = counts
                    .iter()
                    .take(whole_buckets)
                    .map(|count| u64::from(*count))
                    .sum();
                let partial_count = counts.get(whole_buckets).copied().unwrap_or_default();
                let first_count = counts.first().copied().unwrap_or_default();
                in_whole_buckets
                    .saturating_add(prorated(partial_count, measure.as_nanos() % bucket))
                    .saturating_add(prorated(first_count, warmup.as_nanos()))
            }
            Self::Stages { ref stages } => {
                let areas = lines(stages).map(|Line { start, end, from, to }| {
                    let length = Duration::from_nanos(end.min(nanos(total)).saturating_sub(start));
                    Rate::from_micro(u64::midpoint(from.micro(), to.micro())).requests_in(length)
                });
                areas.fold(0, u64::saturating_add)
            }
            Self::Closed { .. } | Self::Users { .. } => 0,
        }
    }
}

#[cfg(test)]
mod tests;

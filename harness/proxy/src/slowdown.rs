//! Computes when bytes arrive on a slow connection. Pure: times are nanoseconds since any moment, randomness is an argument.

use std::time::Duration;

use rand::{Rng, RngExt as _};

use crate::fault::{Direction, Slow};

/// Retransmission timeout of a lost segment, doubled each time: `TCP_RTO_MIN` of Linux.
const RTO: u64 = 200_000_000;
/// Retransmission timeout of a connection's first segment (RFC 6298, section 2.1).
const CONNECT_RTO: u64 = 1_000_000_000;
/// Maximum consecutive losses of one segment.
const MAX_CONSECUTIVE_LOSSES: u32 = 8;
/// The highest probability of loss that one fault can set.
const MAX_LOSS: f64 = 0.9;
/// On a link of limited bandwidth, each chunk takes at most 20 ms to send.
const CHUNKS_PER_SECOND: u64 = 50;

/// The slowdown of one direction.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Slowdown {
    delay: u64,
    jitter: u64,
    /// Bytes per second; 0 for no limit.
    bandwidth: u64,
    /// The probability that a segment is lost.
    loss: f64,
}

impl Slowdown {
    /// The slowdown towards the program (`upstream`) or from it; none if that direction is not affected.
    pub(crate) fn of(slow: &Slow, direction: Direction, upstream: bool) -> Option<Self> {
        // The sum of two uniform draws is not uniform, so one direction has all the jitter of a round trip.
        // A round trip of 100 ms +/- 20 ms becomes 40 ms upstream and 60 ms +/- 20 ms downstream.
        let half_of_shortest_trip = slow.delay.saturating_sub(slow.jitter) / 2;
        let (delay, jitter) = match direction {
            Direction::Both if upstream => (half_of_shortest_trip, Duration::ZERO),
            Direction::Both => (slow.delay.saturating_sub(half_of_shortest_trip), slow.jitter),
            Direction::Upstream | Direction::Downstream => (slow.delay, slow.jitter),
        };
        let nanos = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        direction.includes(upstream).then(|| Self {
            delay: nanos(delay),
            jitter: nanos(jitter),
            bandwidth: slow.bandwidth.map_or(0, u64::from),
            loss: slow.loss.clamp(0.0, MAX_LOSS),
        })
    }

    /// The slowdown of two links in series.
    pub(crate) fn followed_by(self, next: Self) -> Self {
        let limits = [self.bandwidth, next.bandwidth]
            .into_iter()
            .filter(|rate| *rate > 0);
        Self {
            delay: self.delay.saturating_add(next.delay),
            jitter: self.jitter.saturating_add(next.jitter),
            bandwidth: limits.min().unwrap_or(0),
            loss: 1.0 - (1.0 - self.loss) * (1.0 - next.loss),
        }
    }

    /// When a chunk arrives that is sent `now`. Advances `link_free_at`, when the link has nothing more to send, and `last_arrival`,
    /// when the previous chunk of the same connection arrives.
    pub(crate) fn arrival(
        &self,
        now: u64,
        bytes: usize,
        link_free_at: &mut u64,
        last_arrival: &mut u64,
        rng: &mut impl Rng,
    ) -> u64 {
        let sent = match self.bandwidth {
            0 => now,
            rate => {
                let sending_time = u128::from(bytes as u64) * 1_000_000_000 / u128::from(rate);
                *link_free_at = now.max(*link_free_at).saturating_add(sending_time as u64);
                *link_free_at
            }
        };
        let arrives = sent.saturating_add(self.transit_time(RTO, rng));
        // TCP delivers in order, so a chunk cannot overtake the previous one.
        *last_arrival = arrives.max(*last_arrival);
        *last_arrival
    }

    /// How long the first segment of a connection is in flight.
    pub(crate) fn handshake_transit_time(&self, rng: &mut impl Rng) -> u64 {
        self.transit_time(CONNECT_RTO, rng)
    }

    /// How long a segment is in flight, with its retransmissions; `rto` is the timeout before the first of them.
    fn transit_time(&self, rto: u64, rng: &mut impl Rng) -> u64 {
        let delay = if self.jitter == 0 {
            self.delay
        } else {
            let max = self.delay.saturating_add(self.jitter);
            rng.random_range(self.delay.saturating_sub(self.jitter)..=max)
        };
        // A proxy cannot drop bytes from a stream, so a loss shows as the time that TCP would take to resend them.
        let losses =
            (0..MAX_CONSECUTIVE_LOSSES).take_while(|_| self.loss > 0.0 && rng.random_bool(self.loss));
        losses.fold(delay, |total, attempt| total.saturating_add(rto << attempt))
    }

    /// How many bytes the link holds when it is used to the full: bandwidth times delay.
    pub(crate) fn capacity(&self) -> u64 {
        let longest_delay = u128::from(self.delay.saturating_add(self.jitter));
        match self.bandwidth {
            0 => u64::MAX,
            rate => u64::try_from(u128::from(rate) * longest_delay / 1_000_000_000).unwrap_or(u64::MAX),
        }
    }

    /// Maximum chunk size: what the link can send in 20 ms, so that a low bandwidth delivers bytes gradually.
    pub(crate) fn max_chunk_bytes(&self, max: usize) -> usize {
        match self.bandwidth {
            0 => max,
            rate => usize::try_from(rate / CHUNKS_PER_SECOND)
                .unwrap_or(max)
                .clamp(1, max),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU64;

    use rand::SeedableRng as _;
    use rand_chacha::ChaCha8Rng;

    use super::*;

    const MS: u64 = 1_000_000;

    /// When chunks arrive that are sent at these times, each of so many bytes.
    fn arrivals(slowdown: &Slowdown, sent: &[(u64, usize)], seed: u64) -> Vec<u64> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let (mut free, mut last) = (0, 0);
        let mut arrival =
            |(at, bytes): &(u64, usize)| slowdown.arrival(*at, *bytes, &mut free, &mut last, &mut rng);
        sent.iter().map(&mut arrival).collect()
    }

    /// 50 ms of delay are 50 ms more for a round trip, in whichever direction they are added.
    #[test]
    fn a_round_trip_takes_the_delay_longer() {
        let slow = Slow {
            delay: Duration::from_millis(50),
            ..Slow::default()
        };
        for direction in [Direction::Both, Direction::Upstream, Direction::Downstream] {
            let one_way = |upstream| {
                let slowdown = Slowdown::of(&slow, direction, upstream);
                slowdown.map_or(7, |slowdown| arrivals(&slowdown, &[(7, 100)], 1)[0]) - 7
            };
            assert_eq!(one_way(true) + one_way(false), 50 * MS, "{direction:?}");
        }
    }

    #[test]
    fn the_jitter_of_a_round_trip_is_uniform() {
        let slow = Slow {
            delay: Duration::from_millis(100),
            jitter: Duration::from_millis(40),
            ..Slow::default()
        };
        let ways = [true, false].map(|upstream| Slowdown::of(&slow, Direction::Both, upstream).unwrap());
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut quarters = [0; 4];
        for _ in 0..4_000 {
            let round_trip: u64 = ways.iter().map(|way| way.transit_time(RTO, &mut rng)).sum();
            quarters[((round_trip - 60 * MS) / (20 * MS)) as usize] += 1;
        }
        assert!(
            quarters.iter().all(|count| (900..1_100).contains(count)),
            "{quarters:?}"
        );
    }

    /// Jitter is drawn by the seed, stays within its bounds, and no chunk overtakes another.
    #[test]
    fn jitter_stays_within_its_bounds_and_in_order() {
        let slow = Slow {
            delay: Duration::from_millis(20),
            jitter: Duration::from_millis(30),
            ..Slow::default()
        };
        let slowdown = Slowdown::of(&slow, Direction::Upstream, true).unwrap();
        let apart: Vec<(u64, usize)> = (0..1_000).map(|n| (n * 100 * MS, 1)).collect();
        let found = arrivals(&slowdown, &apart, 1);
        let late: Vec<u64> = found
            .iter()
            .zip(&apart)
            .map(|(at, (sent, _))| at - sent)
            .collect();
        assert!(late.iter().all(|late| *late <= 50 * MS));
        assert!(late.iter().any(|late| *late < 5 * MS) && late.iter().any(|late| *late > 45 * MS));
        assert_eq!(found, arrivals(&slowdown, &apart, 1));
        assert_ne!(found, arrivals(&slowdown, &apart, 2));
        let at_once = arrivals(&slowdown, &[(0, 1); 1_000], 1);
        assert!(at_once.is_sorted());
    }

    /// A bandwidth limit is shared by all connections.
    #[test]
    fn bandwidth_is_shared() {
        let slow = Slow {
            bandwidth: NonZeroU64::new(1_000),
            ..Slow::default()
        };
        let slowdown = Slowdown::of(&slow, Direction::Both, false).unwrap();
        let sent = [(0, 100), (0, 100), (500 * MS, 10)];
        assert_eq!(arrivals(&slowdown, &sent, 1), [100 * MS, 200 * MS, 510 * MS]);
        assert_eq!(slowdown.max_chunk_bytes(16_384), 20);
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let (mut free, mut other) = (0, 0);
        slowdown.arrival(0, 1_000, &mut free, &mut 0, &mut rng);
        assert_eq!(
            slowdown.arrival(0, 1, &mut free, &mut other, &mut rng),
            1_001 * MS
        );
    }

    /// What is lost comes 200 ms later, 600 ms if it is lost twice; as often as was asked for.
    #[test]
    fn what_is_lost_is_sent_again() {
        let slow = Slow {
            loss: 0.1,
            ..Slow::default()
        };
        let slowdown = Slowdown::of(&slow, Direction::Both, true).unwrap();
        let apart: Vec<(u64, usize)> = (0..10_000).map(|n| (n * 1_000_000 * MS, 1)).collect();
        let found = arrivals(&slowdown, &apart, 1);
        let of = |late: u64| {
            let late = |(at, (sent, _)): &(&u64, &(u64, usize))| **at - sent == late;
            found.iter().zip(&apart).filter(late).count()
        };
        assert!((8_800..9_200).contains(&of(0)), "{}", of(0));
        assert!((800..1_000).contains(&of(200 * MS)), "{}", of(200 * MS));
        assert!((60..120).contains(&of(600 * MS)), "{}", of(600 * MS));
    }
}

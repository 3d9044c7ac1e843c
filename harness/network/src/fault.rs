//! A fault: which packets it affects, when they arrive, and what it has counted.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::time::Duration;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::flows::Path;

/// A link of limited bandwidth queues what it can send in this time, but at least [`MIN_BACKLOG_BYTES`]. It drops the rest, as a router does.
const MAX_BACKLOG_TIME: Duration = Duration::from_millis(200);
/// In bytes: more than TCP's initial window of ten packets.
const MIN_BACKLOG_BYTES: u64 = 1 << 20;
/// Flows are hashed by their ports into this many buckets. Jitter never reorders the packets of one bucket, so each
/// flow stays in order.
const BUCKETS: usize = 31;

/// The properties of a slow link; they can be combined.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Slow {
    /// How much longer a round trip takes: half of it in each direction, or all of it in the only one that is affected.
    pub delay: Duration,
    /// The largest deviation from `delay`, drawn uniformly.
    pub jitter: Duration,
    /// Bytes of IP packets per second, from one node to another.
    pub bandwidth: Option<NonZeroU64>,
    /// The share of packets that are dropped, from 0 to 1.
    pub loss: f64,
}

/// What a fault does.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Action {
    /// Packets are delayed or dropped.
    Slow(Slow),
    /// All packets are dropped.
    Cut,
    /// Open TCP connections are reset, and new ones refused.
    Refuse,
    /// Open TCP connections are reset, and new ones after their handshake.
    Reset,
    /// The servers of open TCP connections are reset at once, and their clients when the fault ends.
    HalfOpen,
}

/// Selects traffic that one node opens to another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    /// The node that connects, or sends the first datagram.
    pub client: usize,
    /// The other node.
    pub server: usize,
    /// The server's ports; empty for all traffic.
    pub ports: Vec<u16>,
    /// Whether packets to the server are affected.
    pub upstream: bool,
    /// Whether packets to the client are affected.
    pub downstream: bool,
}

/// What a fault did to the packets from one node to another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Packets that it delayed.
    pub delayed: u64,
    /// Packets that it dropped.
    pub dropped: u64,
    /// Connections of this client that it reset or refused.
    pub broken: u64,
}

/// One direction of a slow link.
#[derive(Debug)]
struct OneWayLink {
    rng: ChaCha8Rng,
    /// When it has sent its backlog.
    busy_until: Duration,
    /// The latest arrival in each bucket.
    last_arrivals: [Duration; BUCKETS],
}

/// An active fault.
#[derive(Debug)]
pub(crate) struct Fault {
    pub(crate) action: Action,
    /// By sender and receiver.
    pub(crate) counts: BTreeMap<(usize, usize), Counts>,
    /// By client and server.
    rules: BTreeMap<(usize, usize), Rule>,
    /// By sender and receiver.
    links: BTreeMap<(usize, usize), OneWayLink>,
    seed: u64,
}

impl Fault {
    pub(crate) fn new(action: Action, rules: &[Rule], seed: u64) -> Self {
        let rules = rules
            .iter()
            .map(|rule| ((rule.client, rule.server), rule.clone()))
            .collect();
        Self {
            action,
            counts: BTreeMap::new(),
            rules,
            links: BTreeMap::new(),
            seed,
        }
    }

    pub(crate) fn has_rule(&self, client: usize, server: usize) -> bool {
        self.rules.contains_key(&(client, server))
    }

    fn matching_rule(&self, path: Path) -> Option<&Rule> {
        let Path { from, to, flow, .. } = path.upstream();
        let rule = self.rules.get(&(from, to))?;
        // A probe stands for every port.
        let matches_port =
            rule.ports.is_empty() || rule.ports.contains(&flow.destination.port()) || path.is_probe();
        let matches_direction = if path.is_upstream {
            rule.upstream
        } else {
            rule.downstream
        };
        (matches_port && matches_direction).then_some(rule)
    }

    pub(crate) fn affects(&self, path: Path) -> bool {
        self.matching_rule(path).is_some()
    }

    /// Increments `counter` for `path`. Probes are not counted: they do not show that the nodes felt the fault.
    pub(crate) fn count(&mut self, path: Path, counter: fn(&mut Counts) -> &mut u64) {
        if !path.is_probe() {
            *counter(self.counts.entry((path.from, path.to)).or_default()) += 1;
        }
    }

    /// When a packet arrives that would otherwise arrive at `due`; none if it is lost.
    pub(crate) fn slow_down(&mut self, path: Path, bytes: usize, due: Duration) -> Option<Duration> {
        let (Action::Slow(slow), Some(rule)) = (self.action, self.matching_rule(path)) else {
            return Some(due);
        };
        let one_way = one_way_share(slow, rule, path);
        let link = self.links.entry((path.from, path.to)).or_insert_with(|| {
            // A stream of its own, so that other links do not affect its draws.
            let mut rng = ChaCha8Rng::seed_from_u64(self.seed);
            rng.set_stream(((path.from as u64) << 32) | path.to as u64);
            OneWayLink {
                rng,
                busy_until: Duration::ZERO,
                last_arrivals: [Duration::ZERO; BUCKETS],
            }
        });
        let bucket = usize::from(path.flow.source.port() ^ path.flow.destination.port()) % BUCKETS;
        let arrival = link.transmit(&one_way, bucket, bytes as u64, due);
        match arrival {
            None => self.count(path, |counts| &mut counts.dropped),
            Some(arrival) if arrival > due => self.count(path, |counts| &mut counts.delayed),
            Some(_) => {}
        }
        arrival
    }
}

/// The part of a round trip's delay and jitter that applies in the direction of `path`.
fn one_way_share(slow: Slow, rule: &Rule, path: Path) -> Slow {
    // The sum of two uniform draws is not uniform, so one direction has all the jitter of a round trip. That is
    // the direction from the lower node index to the higher, whoever connected, because two nodes may each send
    // on a connection of their own.
    let steady_delay = slow.delay.saturating_sub(slow.jitter) / 2;
    let is_two_way = rule.upstream && rule.downstream;
    if !is_two_way {
        slow
    } else if path.from < path.to {
        Slow {
            delay: slow.delay.saturating_sub(steady_delay),
            ..slow
        }
    } else {
        Slow {
            delay: steady_delay,
            jitter: Duration::ZERO,
            ..slow
        }
    }
}

impl OneWayLink {
    /// When a packet of `bytes` that is sent at `now` arrives; none if it is lost or the backlog is full.
    fn transmit(&mut self, slow: &Slow, bucket: usize, bytes: u64, now: Duration) -> Option<Duration> {
        if self.rng.random::<f64>() < slow.loss {
            return None;
        }
        let mut sent = now;
        if let Some(rate) = slow.bandwidth {
            let time_for = |bytes: u64| Duration::from_nanos(bytes * 1_000_000_000 / rate);
            if self.busy_until > now + MAX_BACKLOG_TIME.max(time_for(MIN_BACKLOG_BYTES)) {
                return None;
            }
            self.busy_until = self.busy_until.max(now) + time_for(bytes);
            sent = self.busy_until;
        }
        let delay = self
            .rng
            .random_range(slow.delay.saturating_sub(slow.jitter)..=slow.delay + slow.jitter);
        self.last_arrivals[bucket] = self.last_arrivals[bucket].max(sent + delay);
        Some(self.last_arrivals[bucket])
    }
}

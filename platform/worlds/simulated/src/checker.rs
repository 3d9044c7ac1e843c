//! Checks all messages and decisions against the invariants.

use tally_model::{Instant, NodeId, Observation, PlatformConfig, SetId, SetRecord};
use tally_roles::packet::Packet;
use tally_substrate::PodIndex;

use crate::coverage::Coverage;
use crate::invariant::{CheckResult, Invariant, Last, Oracle, Sent};
use crate::invariants;
use crate::timeline::{Request, Sighting};

/// The first violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Name of the invariant.
    pub invariant: &'static str,
    /// The source that requires it.
    pub source: &'static str,
    /// The time of the violation.
    pub at: Instant,
    /// How it was broken.
    pub how: String,
}

impl std::fmt::Display for Violation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{} at {:.3} s: {} ({})",
            self.invariant,
            self.at.as_nanos() as f64 / 1e9,
            self.how,
            self.source
        )
    }
}

/// Counts the packets of correct members and the control plane per second.
#[derive(Clone, Copy, Debug, Default)]
struct PacketRate {
    second: u64,
    said: u32,
    busiest: u32,
}

impl PacketRate {
    /// Counts a packet; returns the count of its second so far.
    fn count(&mut self, at: Instant) -> u32 {
        let second = at.as_nanos() / 1_000_000_000;
        if std::mem::replace(&mut self.second, second) != second {
            self.said = 0;
        }
        self.said += 1;
        self.busiest = self.busiest.max(self.said);
        self.said
    }
}

/// All invariants, the first violation, and the coverage counters.
#[derive(Debug)]
pub(crate) struct Checker {
    invariants: Vec<Box<dyn Invariant>>,
    pub(crate) violation: Option<Violation>,
    pub(crate) coverage: Coverage,
    packet_rate: PacketRate,
}

impl Checker {
    pub(crate) fn new(config: &PlatformConfig, oracle: Oracle) -> Self {
        Self {
            invariants: invariants::all(config, oracle),
            violation: None,
            coverage: Coverage::default(),
            packet_rate: PacketRate::default(),
        }
    }

    fn each(&mut self, at: Instant, mut ask: impl FnMut(&mut dyn Invariant) -> CheckResult) {
        if self.violation.is_some() {
            return;
        }
        for invariant in &mut self.invariants {
            if let Err(how) = ask(&mut **invariant) {
                self.violation = Some(Violation {
                    invariant: invariant.name(),
                    source: invariant.source(),
                    at,
                    how,
                });
                return;
            }
        }
    }

    /// An honest pod sends a packet to a node; no pod means the control plane.
    pub(crate) fn sent(
        &mut self,
        at: Instant,
        pod: Option<PodIndex>,
        (from, to): (NodeId, NodeId),
        packet: &Packet,
    ) {
        let sent = Sent {
            at,
            pod,
            from,
            to,
            packet,
            said: self.packet_rate.count(at),
        };
        self.coverage.sent(&sent);
        self.each(at, |invariant| invariant.sent(&sent));
    }

    /// The most packets sent within one second of virtual time.
    pub(crate) const fn busiest(&self) -> u32 {
        self.packet_rate.busiest
    }

    pub(crate) fn gone(&mut self, pod: PodIndex) {
        for invariant in &mut self.invariants {
            invariant.gone(pod);
        }
    }

    pub(crate) fn deleted(&mut self, set: SetId) {
        for invariant in &mut self.invariants {
            invariant.deleted(set);
        }
    }

    pub(crate) fn locked(&mut self, set: SetId, holder: Option<&str>) {
        for invariant in &mut self.invariants {
            invariant.locked(set, holder);
        }
    }

    pub(crate) fn record(&mut self, at: Instant, record: &SetRecord) {
        self.coverage.record(record);
        self.each(at, |invariant| invariant.record(record));
    }

    pub(crate) fn over(&mut self, at: Instant, request: &Request) {
        self.coverage.over(request);
        self.each(at, |invariant| invariant.over(request));
    }

    pub(crate) fn seen(&mut self, sight: &Sighting) {
        self.each(sight.at, |invariant| invariant.seen(sight));
    }

    pub(crate) fn observed(&mut self, observation: &Observation) {
        self.coverage.observed(observation);
        self.each(observation.at, |invariant| invariant.observed(observation));
    }

    pub(crate) fn end(&mut self, at: Instant, last: &Last<'_>) {
        self.each(at, |invariant| invariant.end(last));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Packets are counted per second, and the largest count is kept.
    #[test]
    fn the_busiest_second_is_the_one_with_most_in_it() {
        let mut packet_rate = PacketRate::default();
        let at = [0, 1, 999_999_999, 1_000_000_000, 2_500_000_000, 2_500_000_000];
        let said = at.map(|at| packet_rate.count(Instant::from_nanos(at)));
        assert_eq!(said, [1, 2, 3, 1, 1, 2]);
        assert_eq!(packet_rate.busiest, 3);
    }
}

//! Passes the events of a simulated run to every invariant, keeps the first violation, and counts coverage.

use tally_model::{Instant, NodeId, Observation, PlatformConfig, SetId, SetRecord};
use tally_roles::packet::Packet;
use tally_substrate::PodIndex;

use crate::coverage::Coverage;
use crate::invariant::{CheckResult, FinalState, Invariant, Oracle, Sent};
use crate::invariants;
use crate::timeline::{Request, Sighting};

/// The first violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Name of the invariant.
    pub invariant: &'static str,
    /// Where the invariant is specified.
    pub source: &'static str,
    /// The time of the violation.
    pub at: Instant,
    /// What went wrong.
    pub detail: String,
}

impl std::fmt::Display for Violation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{} at {:.3} s: {} ({})",
            self.invariant,
            self.at.as_nanos() as f64 / 1e9,
            self.detail,
            self.source
        )
    }
}

/// Counts the packets of correct members and the control plane per second.
#[derive(Clone, Copy, Debug, Default)]
struct PacketRate {
    current_second: u64,
    packets_this_second: u32,
    peak_packet_rate: u32,
}

impl PacketRate {
    /// Counts a packet; returns the count of its second so far.
    fn count(&mut self, at: Instant) -> u32 {
        let second = at.as_nanos() / 1_000_000_000;
        if second != self.current_second {
            self.current_second = second;
            self.packets_this_second = 0;
        }
        self.packets_this_second += 1;
        self.peak_packet_rate = self.peak_packet_rate.max(self.packets_this_second);
        self.packets_this_second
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

    fn check_all(&mut self, at: Instant, mut check: impl FnMut(&mut dyn Invariant) -> CheckResult) {
        if self.violation.is_some() {
            return;
        }
        for invariant in &mut self.invariants {
            if let Err(detail) = check(&mut **invariant) {
                self.violation = Some(Violation {
                    invariant: invariant.name(),
                    source: invariant.source(),
                    at,
                    detail,
                });
                return;
            }
        }
    }

    /// An honest pod sends a packet to a node; no pod means the control plane.
    pub(crate) fn on_send(
        &mut self,
        at: Instant,
        pod: Option<PodIndex>,
        (from, to): (NodeId, NodeId),
        packet: &Packet,
    ) {
        let sent = Sent {
            pod,
            from,
            to,
            packet,
            packets_this_second: self.packet_rate.count(at),
        };
        self.coverage.on_send(&sent);
        self.check_all(at, |invariant| invariant.on_send(&sent));
    }

    /// The most packets sent within one second of virtual time.
    pub(crate) const fn peak_packet_rate(&self) -> u32 {
        self.packet_rate.peak_packet_rate
    }

    pub(crate) fn on_pod_gone(&mut self, pod: PodIndex) {
        for invariant in &mut self.invariants {
            invariant.on_pod_gone(pod);
        }
    }

    pub(crate) fn on_set_deleted(&mut self, set: SetId) {
        for invariant in &mut self.invariants {
            invariant.on_set_deleted(set);
        }
    }

    pub(crate) fn on_lock_changed(&mut self, set: SetId, holder: Option<&str>) {
        for invariant in &mut self.invariants {
            invariant.on_lock_changed(set, holder);
        }
    }

    pub(crate) fn on_set_record(&mut self, at: Instant, record: &SetRecord) {
        self.coverage.on_set_record(record);
        self.check_all(at, |invariant| invariant.on_set_record(record));
    }

    pub(crate) fn on_request_finished(&mut self, at: Instant, request: &Request) {
        self.coverage.on_request_finished(request);
        self.check_all(at, |invariant| invariant.on_request_finished(request));
    }

    pub(crate) fn on_sighting(&mut self, sighting: &Sighting) {
        self.check_all(sighting.at, |invariant| invariant.on_sighting(sighting));
    }

    pub(crate) fn on_observation(&mut self, observation: &Observation) {
        self.coverage.on_observation(observation);
        self.check_all(observation.at, |invariant| invariant.on_observation(observation));
    }

    pub(crate) fn on_run_end(&mut self, at: Instant, state: &FinalState<'_>) {
        self.check_all(at, |invariant| invariant.on_run_end(state));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Packets are counted per second, and the largest count is kept.
    #[test]
    fn packet_rate_resets_each_second_and_keeps_its_peak() {
        let mut packet_rate = PacketRate::default();
        let at = [0, 1, 999_999_999, 1_000_000_000, 2_500_000_000, 2_500_000_000];
        let packets_this_second = at.map(|at| packet_rate.count(Instant::from_nanos(at)));
        assert_eq!(packets_this_second, [1, 2, 3, 1, 1, 2]);
        assert_eq!(packet_rate.peak_packet_rate, 3);
    }
}

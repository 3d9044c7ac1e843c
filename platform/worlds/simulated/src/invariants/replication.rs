//! Shows the consensus messages among all packets to an invariant of `tally_consensus`.

use tally_consensus::invariants::{self, Process};
use tally_roles::packet::Packet;
use tally_substrate::PodIndex;

use crate::invariant::{CheckResult, Invariant, Sent};

#[derive(Debug)]
pub(super) struct Replication(pub(super) Box<dyn invariants::Invariant>);

impl Invariant for Replication {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn source(&self) -> &'static str {
        self.0.source()
    }

    fn on_send(&mut self, sent: &Sent<'_>) -> CheckResult {
        let Packet::Set(message) = sent.packet else {
            return Ok(());
        };
        let sent = invariants::Sent {
            process: sent.pod.map(|pod| Process(pod.0)),
            from: sent.from,
            message,
        };
        self.0.on_send(&sent).map_err(|violation| violation.to_string())
    }

    fn on_pod_gone(&mut self, pod: PodIndex) {
        self.0.on_process_gone(Process(pod.0));
    }
}

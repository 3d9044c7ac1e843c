//! Messages do not cause ever more messages: a member that floods the others must not make them flood each other.

use crate::invariant::{CheckResult, Invariant, Sent};

/// The most packets of correct members and the control plane within one second. The busiest second of a swarm (see `tally
/// sim --seeds 1000 --protocols pbft`) has less than half as many, and an endless exchange exceeds any limit.
const MOST: u32 = 200_000;

/// Limits the number of packets per second.
#[derive(Debug)]
pub(super) struct Restraint;

impl Invariant for Restraint {
    fn name(&self) -> &'static str {
        "restraint"
    }

    fn source(&self) -> &'static str {
        "docs/platform/simulation.md, What must hold"
    }

    fn sent(&mut self, sent: &Sent<'_>) -> CheckResult {
        if sent.said > MOST {
            return Err(format!(
                "more than {MOST} packets within a second: each causes more than one"
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tally_model::{Instant, NodeId, RequestId, TaskId};
    use tally_roles::packet::Packet;

    use super::*;

    /// Exactly the limit is no violation; one packet more is.
    #[test]
    fn too_many_packets_are_too_many_at_once() {
        let packet = Packet::Busy(TaskId {
            request: RequestId(1),
            index: 0,
        });
        let verdict = |said| {
            Restraint.sent(&Sent {
                at: Instant::ZERO,
                pod: None,
                from: NodeId::Control,
                to: NodeId::Control,
                packet: &packet,
                said,
            })
        };
        assert_eq!(verdict(MOST), Ok(()));
        assert!(verdict(MOST + 1).is_err());
    }
}

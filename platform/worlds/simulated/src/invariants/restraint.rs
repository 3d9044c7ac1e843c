//! No message amplification: a member that floods the others must not make them flood each other.

use crate::invariant::{CheckResult, Invariant, Sent};

/// The most packets of correct members and the control plane within one second. The busiest second of a swarm (see `tally
/// sim --seeds 1000 --protocols pbft`) has less than half as many, and an endless exchange exceeds any limit.
const MAX_PACKETS_PER_SECOND: u32 = 200_000;

/// Limits the number of packets per second.
#[derive(Debug)]
pub(super) struct PacketRateLimit;

impl Invariant for PacketRateLimit {
    fn name(&self) -> &'static str {
        "restraint"
    }

    fn source(&self) -> &'static str {
        "docs/platform/simulation.md, What must hold"
    }

    fn on_send(&mut self, sent: &Sent<'_>) -> CheckResult {
        if sent.packets_this_second > MAX_PACKETS_PER_SECOND {
            return Err(format!(
                "more than {MAX_PACKETS_PER_SECOND} packets within a second: each causes more than one"
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tally_model::{NodeId, RequestId, TaskId};
    use tally_roles::packet::Packet;

    use super::*;

    /// Exactly the limit is no violation; one packet more is.
    #[test]
    fn one_packet_over_the_limit_is_a_violation() {
        let packet = Packet::Busy(TaskId {
            request: RequestId(1),
            index: 0,
        });
        let verdict = |packets_this_second| {
            PacketRateLimit.on_send(&Sent {
                pod: None,
                from: NodeId::Control,
                to: NodeId::Control,
                packet: &packet,
                packets_this_second,
            })
        };
        assert_eq!(verdict(MAX_PACKETS_PER_SECOND), Ok(()));
        assert!(verdict(MAX_PACKETS_PER_SECOND + 1).is_err());
    }
}

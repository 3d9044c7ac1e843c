//! Network faults of single pods, like those that real processes inject into their own messages.

use std::time::Duration;

use tally_model::{Instant, NodeId};
use tally_substrate::{Count, NodeNetworkFault, PodIndex};

use crate::faults::Missed;
use crate::world::World;

impl World {
    /// Breaks the network of a pod for a while. The fault ends with the pod at the latest.
    ///
    /// # Errors
    /// [`Missed`] if there is no such pod.
    pub fn break_network(
        &mut self,
        pod: &str,
        name: &str,
        network_fault: NodeNetworkFault,
        length: Duration,
    ) -> Result<(), Missed> {
        let index = self.find(pod)?;
        let network_faults = self.broken.entry(index).or_default();
        network_faults.begin(name, network_fault, self.now, self.now + length);
        Ok(())
    }

    /// The effects of a fault on the messages of a pod so far; none if the pod is gone.
    pub fn fault_count(&self, pod: &str, name: &str) -> Option<Count> {
        let network_faults = self.broken.get(&self.find(pod).ok()?)?;
        let mut counts = network_faults.counts(self.now);
        counts
            .find(|(known, ..)| *known == name)
            .map(|(_, count, _)| count)
    }

    /// The extra delay of each copy of a message that is sent at `leaves`; empty if the message is lost.
    pub(crate) fn detours(
        &mut self,
        (from, sender): (NodeId, Option<PodIndex>),
        (to, receiver): (NodeId, Option<PodIndex>),
        leaves: Instant,
    ) -> Vec<Duration> {
        let Self { broken, rng, .. } = self;
        let mut draw = || rand::Rng::next_u64(rng);
        let mut copies = vec![Duration::ZERO];
        for (pod, inward, other) in [(sender, false, to), (receiver, true, from)] {
            let Some(network_faults) = pod.and_then(|pod| broken.get_mut(&pod)) else {
                continue;
            };
            let mut late = Vec::new();
            for copy in copies {
                let after = network_faults.pass(inward, other, leaves + copy, &mut draw);
                late.extend(after.into_iter().map(|after| copy + after));
            }
            copies = late;
        }
        copies
    }

    /// The extra delay of a call from the control plane to a pod; none if the call or its response is lost.
    pub(crate) fn answers_late(&mut self, node: NodeId, pod: Option<PodIndex>) -> Option<Duration> {
        if self.broken.is_empty() {
            return Some(Duration::ZERO);
        }
        let (control, node) = ((NodeId::Control, None), (node, pod));
        let there = self.detours(control, node, self.now).into_iter().min()?;
        let back = self.detours(node, control, self.now + there).into_iter().min()?;
        Some(there + back)
    }
}

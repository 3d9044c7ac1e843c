//! Network faults of single pods, like those that real processes inject into their own messages.

use std::time::Duration;

use tally_model::{Instant, NodeId};
use tally_substrate::{Count, NodeNetworkFault, PodIndex};

use crate::faults::NoSuchPod;
use crate::world::World;

impl World {
    /// Breaks the network of a pod for a while. The fault ends with the pod at the latest.
    ///
    /// # Errors
    /// [`NoSuchPod`] if there is no such pod.
    pub fn break_network(
        &mut self,
        pod: &str,
        name: &str,
        network_fault: NodeNetworkFault,
        length: Duration,
    ) -> Result<(), NoSuchPod> {
        let index = self.find_pod(pod)?;
        let faults = self.network_faults.entry(index).or_default();
        faults.begin(name, network_fault, self.now, self.now + length);
        Ok(())
    }

    /// The effects of a fault on the messages of a pod so far; none if the pod is gone.
    pub fn fault_count(&self, pod: &str, name: &str) -> Option<Count> {
        let faults = self.network_faults.get(&self.find_pod(pod).ok()?)?;
        let mut counts = faults.counts(self.now);
        counts
            .find(|(fault_name, ..)| *fault_name == name)
            .map(|(_, count, _)| count)
    }

    /// The extra delay of each copy of a message that is sent at `departs_at`; empty if the message is lost.
    pub(crate) fn fault_delays(
        &mut self,
        (from, sender): (NodeId, Option<PodIndex>),
        (to, receiver): (NodeId, Option<PodIndex>),
        departs_at: Instant,
    ) -> Vec<Duration> {
        let Self {
            network_faults, rng, ..
        } = self;
        let mut draw = || rand::Rng::next_u64(rng);
        let mut copy_delays = vec![Duration::ZERO];
        // The message passes the sender's faults on its way out, then the receiver's on its way in.
        for (pod, is_inbound, peer) in [(sender, false, to), (receiver, true, from)] {
            let Some(faults) = pod.and_then(|pod| network_faults.get_mut(&pod)) else {
                continue;
            };
            let mut delayed = Vec::new();
            for delay_so_far in copy_delays {
                let added_delays =
                    faults.delays_of_copies(is_inbound, peer, departs_at + delay_so_far, &mut draw);
                delayed.extend(added_delays.into_iter().map(|added| delay_so_far + added));
            }
            copy_delays = delayed;
        }
        copy_delays
    }

    /// The extra delay of a call from the control plane to a pod; none if the call or its response is lost.
    pub(crate) fn round_trip_fault_delay(&mut self, node: NodeId, pod: Option<PodIndex>) -> Option<Duration> {
        if self.network_faults.is_empty() {
            return Some(Duration::ZERO);
        }
        let (control, node) = ((NodeId::Control, None), (node, pod));
        // If a message is duplicated, its fastest copy counts.
        let outbound = self.fault_delays(control, node, self.now).into_iter().min()?;
        let inbound = self
            .fault_delays(node, control, self.now + outbound)
            .into_iter()
            .min()?;
        Some(outbound + inbound)
    }
}

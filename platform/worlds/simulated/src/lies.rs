//! Byzantine members. `tally_roles::lies` decides what they send, as it does for real processes. The caller must ensure
//! that at most f members of a set are faulty.

use tally_model::{NodeId, Operation};
use tally_roles::lies::{Count, Liar, Lie, Peers, SentPacket};
use tally_roles::packet::Packet;
use tally_substrate::PodIndex;

use crate::coverage::Sometimes;
use crate::pods::{ByzantineState, PodEvent, PodMachine};
use crate::world::World;

/// The coverage counter of a lie.
const fn coverage_point(lie: Lie) -> Sometimes {
    match lie {
        Lie::Wrong => Sometimes::LieWrong,
        Lie::Twin(_) => Sometimes::LieTwin,
        Lie::Replay => Sometimes::LieReplay,
        Lie::Forge => Sometimes::LieForge,
        Lie::Impersonate => Sometimes::LieImpersonate,
        Lie::Mute => Sometimes::LieMute,
        Lie::Slow(_) => Sometimes::LieSlow,
        Lie::Alternate(_) => Sometimes::LieAlternate,
        Lie::Censor(_) => Sometimes::LieCensor,
        Lie::Withhold => Sometimes::LieWithhold,
        Lie::Flood => Sometimes::LieFlood,
        Lie::Giant => Sometimes::LieGiant,
        Lie::Tamper => Sometimes::LieTamper,
    }
}

impl World {
    /// Makes a pod lie from now on, until it is gone or [made honest](Self::make_honest).
    ///
    /// # Errors
    /// [`crate::NoSuchPod`] if there is no such pod, or it does not run yet.
    pub fn corrupt(&mut self, pod: &str, lie: Lie) -> Result<PodIndex, crate::NoSuchPod> {
        let index = self.find_pod(pod)?;
        let twin = match lie {
            Lie::Twin(_) => self.create_twin(index),
            _ => None,
        };
        let liar = Liar::new(lie);
        self.pods[index.0 as usize].byzantine = Some(Box::new(ByzantineState { liar, twin }));
        // A wrong result needs a valid signature, so the state machine itself has to produce it.
        if lie == Lie::Wrong {
            self.send_to_pod(index, PodEvent::Corrupt(true));
        }
        Ok(index)
    }

    /// Makes a pod correct again, if it is still there.
    pub fn make_honest(&mut self, pod: PodIndex) {
        if self.pods[pod.0 as usize].stop_lying() == Some(Lie::Wrong) {
            self.send_to_pod(pod, PodEvent::Corrupt(false));
        }
    }

    /// The counts of a pod's lies, from their start until they ended or the pod was gone.
    pub fn lie_count(&self, pod: PodIndex) -> Count {
        let state = &self.pods[pod.0 as usize];
        let byzantine = state.byzantine.as_deref();
        byzantine.map_or(state.last_lie_count, |byzantine| byzantine.liar.count())
    }

    /// A second machine with the same identity and an empty state.
    fn create_twin(&mut self, index: PodIndex) -> Option<PodMachine> {
        let state = &self.pods[index.0 as usize];
        let now = self.now + state.clock_offset;
        let (node, incarnation, keys) = (state.node, state.incarnation, state.keys.clone()?);
        let mut twin = PodMachine::new(&self.config, self.cluster_id, node, incarnation, keys).ok()?;
        let set = node.set()?;
        if let Some(record) = self.set_records.get(&set).cloned() {
            let event = PodEvent::Packet(NodeId::Control, Packet::Configure(record));
            let mut discarded_output = Vec::new();
            twin.step(now, event, &mut self.pod_buffer, &mut discarded_output);
        }
        Some(twin)
    }

    /// Whether a pod follows the protocol.
    pub(crate) fn is_honest(&self, pod: PodIndex) -> bool {
        self.pods[pod.0 as usize].byzantine.is_none()
    }

    /// Whether the messages of its machine are checked. Those of a tampering worker are correct; only its tasks are
    /// changed.
    pub(crate) fn is_checked(&self, pod: PodIndex) -> bool {
        let byzantine = self.pods[pod.0 as usize].byzantine.as_deref();
        byzantine.is_none_or(|byzantine| byzantine.liar.lie() == Lie::Tamper)
    }

    /// Whether the original machine and its twin receive a packet; both get the control plane's messages.
    pub(crate) fn twin_recipients(&self, pod: PodIndex, from: NodeId) -> (bool, bool) {
        match self.pods[pod.0 as usize].byzantine.as_deref() {
            Some(byzantine) if byzantine.twin.is_some() => byzantine.liar.recipients(from),
            _ => (true, false),
        }
    }

    /// What a lying pod sends in place of a packet.
    pub(crate) fn apply_lie(
        &mut self,
        pod: PodIndex,
        to: NodeId,
        packet: Packet,
        from_twin: bool,
    ) -> Vec<SentPacket> {
        let original = SentPacket::unmodified(self.pods[pod.0 as usize].node, to, packet);
        if self.is_honest(pod) {
            return vec![original];
        }
        let random_bits = self.random_u64();
        let set = self.pods[pod.0 as usize].set_index;
        let peers = Peers {
            replicas: self.set_pods[set].replicas.len() as u64,
            // One draw serves several choices; the shifts give each its own bits.
            non_member: self.member_of_other_set(set, random_bits >> 16),
        };
        let Some(byzantine) = self.pods[pod.0 as usize].byzantine.as_deref_mut() else {
            return vec![original];
        };
        let (lie, count_before) = (byzantine.liar.lie(), byzantine.liar.count());
        let packets = byzantine
            .liar
            .intercept(self.now, random_bits, original, from_twin, &peers);
        if byzantine.liar.count().changed > count_before.changed {
            self.count_coverage(coverage_point(lie));
        }
        packets
    }

    /// A member of another set, selected by `random_bits`, if there is one.
    fn member_of_other_set(&self, set: usize, random_bits: u64) -> Option<NodeId> {
        let sets = self.set_pods.len();
        let other_sets = sets.saturating_sub(1).max(1);
        // This comes back to `set` only if there is no other set.
        let other = (set + 1 + random_bits as usize % other_sets) % sets;
        // One of the first four members; a smaller set may yield none.
        let member = self.set_pods[other].all().nth((random_bits >> 32) as usize % 4)?;
        (other != set).then(|| self.pods[member.0 as usize].node)
    }

    /// Lets a lying worker alter the task that it is assigned.
    pub(crate) fn tamper(&mut self, pod: PodIndex, packet: &mut Packet) {
        let byzantine = self.pods[pod.0 as usize].byzantine.as_deref();
        let tampers = byzantine.is_some_and(|byzantine| byzantine.liar.lie() == Lie::Tamper);
        if tampers && let Packet::Assign(task) = packet {
            match task.job.operation {
                // Its left operand names the function.
                Operation::Call => task.job.right = r#"["666"]"#.to_owned(),
                _ => task.job.left = "666".to_owned(),
            }
            self.count_coverage(Sometimes::LieTamper);
        }
    }
}

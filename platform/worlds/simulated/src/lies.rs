//! Byzantine members. What they send is decided in `tally_roles::lies`, as for real processes. At most f members of a set may lie; the caller
//! has to see to that.

use tally_model::NodeId;
use tally_roles::lies::{Count, Liar, Lie, Peers, SentPacket};
use tally_roles::packet::Packet;
use tally_substrate::PodIndex;

use crate::coverage::Sometimes;
use crate::pods::{Lying, PodEvent, PodMachine};
use crate::world::World;

/// The coverage counter of a lie.
const fn counts_as(lie: Lie) -> Sometimes {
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
    /// [`crate::Missed`] if there is no such pod, or it does not run yet.
    pub fn corrupt(&mut self, pod: &str, lie: Lie) -> Result<PodIndex, crate::Missed> {
        let index = self.find(pod)?;
        let twin = match lie {
            Lie::Twin(_) => self.twin_of(index),
            _ => None,
        };
        let liar = Liar::new(lie);
        self.pods[index.0 as usize].liar = Some(Box::new(Lying { liar, twin }));
        if lie == Lie::Wrong {
            self.turn(index, PodEvent::Corrupt(true));
        }
        Ok(index)
    }

    /// Makes a pod correct again, if it is still there.
    pub fn make_honest(&mut self, pod: PodIndex) {
        if self.pods[pod.0 as usize].send_unchanged() == Some(Lie::Wrong) {
            self.turn(pod, PodEvent::Corrupt(false));
        }
    }

    /// The counts of a pod's lies, from their start until they ended or the pod was gone.
    pub fn lies_of(&self, pod: PodIndex) -> Count {
        let life = &self.pods[pod.0 as usize];
        let lying = life.liar.as_deref();
        lying.map_or(life.lied, |lying| lying.liar.count())
    }

    /// A second machine with the same identity and an empty state.
    fn twin_of(&mut self, index: PodIndex) -> Option<PodMachine> {
        let life = &self.pods[index.0 as usize];
        let now = self.now + life.ahead;
        let (node, incarnation, keys) = (life.node, life.incarnation, life.keys.clone()?);
        let mut twin = PodMachine::new(&self.config, self.cluster_id, node, incarnation, keys).ok()?;
        let set = node.set()?;
        if let Some(record) = self.records.get(&set).cloned() {
            let event = PodEvent::Packet(NodeId::Control, Packet::Configure(record));
            let mut unsaid = Vec::new();
            twin.turn(now, event, &mut self.pod_out, &mut unsaid);
        }
        Some(twin)
    }

    /// Whether a pod keeps to its protocol.
    pub(crate) fn is_honest(&self, pod: PodIndex) -> bool {
        self.pods[pod.0 as usize].liar.is_none()
    }

    /// Whether the messages of its machine are checked. Those of a tampering worker are correct; only its tasks are
    /// changed.
    pub(crate) fn is_heard(&self, pod: PodIndex) -> bool {
        let lying = self.pods[pod.0 as usize].liar.as_deref();
        lying.is_none_or(|lying| lying.liar.lie() == Lie::Tamper)
    }

    /// Which machine of a pod gets a packet; both get the control plane's messages.
    pub(crate) fn is_for_twin(&self, pod: PodIndex, from: NodeId) -> (bool, bool) {
        match self.pods[pod.0 as usize].liar.as_deref() {
            Some(lying) if lying.twin.is_some() => lying.liar.hears(from),
            _ => (true, false),
        }
    }

    /// What a lying pod sends in place of a packet.
    pub(crate) fn distort(
        &mut self,
        pod: PodIndex,
        to: NodeId,
        packet: Packet,
        of_twin: bool,
    ) -> Vec<SentPacket> {
        let truth = SentPacket::truly(self.pods[pod.0 as usize].node, to, packet);
        if self.is_honest(pod) {
            return vec![truth];
        }
        let word = self.draw();
        let set = self.pods[pod.0 as usize].set;
        let around = Peers {
            replicas: self.places[set].replicas.len() as u64,
            stranger: self.stranger(set, word >> 16),
        };
        let Some(lying) = self.pods[pod.0 as usize].liar.as_deref_mut() else {
            return vec![truth];
        };
        let (lie, before) = (lying.liar.lie(), lying.liar.count());
        let reported = lying.liar.tell(self.now, word, truth, of_twin, &around);
        if lying.liar.count().changed > before.changed {
            self.hit(counts_as(lie));
        }
        reported
    }

    /// A member of another set, selected by the random `word`, if there is one.
    fn stranger(&self, set: usize, word: u64) -> Option<NodeId> {
        let sets = self.places.len();
        let other = (set + 1 + word as usize % sets.saturating_sub(1).max(1)) % sets;
        let member = self.places[other].all().nth((word >> 32) as usize % 4)?;
        (other != set).then(|| self.pods[member.0 as usize].node)
    }

    /// Lets a lying worker alter the task that it is assigned.
    pub(crate) fn tamper(&mut self, pod: PodIndex, packet: &mut Packet) {
        let lying = self.pods[pod.0 as usize].liar.as_deref();
        let tampers = lying.is_some_and(|lying| lying.liar.lie() == Lie::Tamper);
        if let (true, Packet::Assign(task)) = (tampers, packet) {
            task.job.left = "666".to_owned();
            self.hit(Sometimes::LieTamper);
        }
    }
}

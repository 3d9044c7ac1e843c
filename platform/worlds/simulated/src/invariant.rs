//! The [`Invariant`] trait and the events that it observes.

use tally_model::{NodeId, Observation, PlatformConfig, SetId, SetRecord};
use tally_roles::packet::Packet;
use tally_substrate::PodIndex;

use crate::timeline::{Request, Sighting};

/// A packet at the moment it is sent.
#[derive(Debug)]
pub(crate) struct Sent<'a> {
    /// Which pod; none for the control plane.
    pub(crate) pod: Option<PodIndex>,
    /// The sending node.
    pub(crate) from: NodeId,
    /// The receiving node.
    pub(crate) to: NodeId,
    pub(crate) packet: &'a Packet,
    /// Packets sent in this second, up to this one.
    pub(crate) packets_this_second: u32,
}

/// The result of a check; the error describes the violation.
pub(crate) type CheckResult = Result<(), String>;

/// A property that must hold throughout a run.
pub(crate) trait Invariant: std::fmt::Debug + Send {
    /// A short name, for reports and commands.
    fn name(&self) -> &'static str;

    /// The paper or document that requires the property.
    fn source(&self) -> &'static str;

    /// An honest pod, or the control plane, sends a packet.
    ///
    /// # Errors
    /// How the invariant is broken.
    fn on_send(&mut self, _sent: &Sent<'_>) -> CheckResult {
        Ok(())
    }

    fn on_pod_gone(&mut self, _pod: PodIndex) {}

    /// A set record is written.
    ///
    /// # Errors
    /// How the invariant is broken.
    fn on_set_record(&mut self, _record: &SetRecord) -> CheckResult {
        Ok(())
    }

    /// The leader lock of a set is acquired or released.
    fn on_lock_changed(&mut self, _set: SetId, _holder: Option<&str>) {}

    fn on_set_deleted(&mut self, _set: SetId) {}

    /// A request has finished, from its client's point of view.
    ///
    /// # Errors
    /// How the invariant is broken.
    fn on_request_finished(&mut self, _request: &Request) -> CheckResult {
        Ok(())
    }

    /// An outcome is seen again.
    ///
    /// # Errors
    /// How the invariant is broken.
    fn on_sighting(&mut self, _sighting: &Sighting) -> CheckResult {
        Ok(())
    }

    /// The platform observed something.
    ///
    /// # Errors
    /// How the invariant is broken.
    fn on_observation(&mut self, _observation: &Observation) -> CheckResult {
        Ok(())
    }

    /// The run has ended: all faults have healed, and the platform has had time to recover.
    ///
    /// # Errors
    /// How the invariant is broken.
    fn on_run_end(&mut self, _state: &FinalState<'_>) -> CheckResult {
        Ok(())
    }
}

/// The world at the end of a run.
#[derive(Clone, Debug)]
pub(crate) struct FinalState<'a> {
    /// Its configuration.
    pub(crate) config: &'a PlatformConfig,
    /// The cluster id, which is part of every signed message.
    pub(crate) cluster: [u8; 16],
    /// Every version of every set record.
    pub(crate) set_history: &'a [SetRecord],
    /// Messages in the queues, in the order of `QueueName::ALL`: visible and leased.
    pub(crate) queued: [u64; tally_model::QueueName::ALL.len()],
    /// The tasks and sets of each layer.
    pub(crate) layers: &'a [crate::layer_view::LayerView],
    /// Answers that are stored.
    pub(crate) stored_answers: u64,
}

/// Computes the correct outcome of an expression, with code that is independent of the platform.
pub type Oracle = fn(&str) -> tally_model::Outcome;

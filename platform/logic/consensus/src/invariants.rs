//! What the messages of honest members must satisfy, one invariant per file. They look at nothing else, so they apply to
//! any implementation. The simulated world and this crate's own tests check them.

mod agreement;
mod checkpoints;
mod locked;
mod monotone;
mod no_equivocation;
mod once;
mod validity;

use std::fmt;

use tally_model::{Epoch, NodeId, PlatformConfig, Protocol, SetId};

use crate::message::{Body, Message};
use crate::pbft;

/// The number of a member's process among all of a run. A replacement has a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Process(pub u32);

/// A message at the moment it is sent.
#[derive(Debug)]
pub struct Sent<'a> {
    /// Its sender's process; none for the control plane.
    pub process: Option<Process>,
    /// Its sender.
    pub from: NodeId,
    /// What is sent.
    pub message: &'a Message,
}

impl Sent<'_> {
    /// The set, epoch, view and body, if the message is one of `pbft`.
    fn pbft(&self) -> Option<(SetId, Epoch, u32, &pbft::Body)> {
        match &self.message.body {
            Body::Pbft(body) => Some((self.message.set, self.message.epoch, self.message.view, body)),
            _ => None,
        }
    }
}

/// How an invariant is broken.
#[derive(Debug)]
pub struct Violation(String);

impl fmt::Display for Violation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl std::error::Error for Violation {}

/// A property of all messages so far.
pub trait Invariant: fmt::Debug + Send {
    /// A short name, for reports and commands.
    fn name(&self) -> &'static str;

    /// The paper or document that requires the property.
    fn source(&self) -> &'static str;

    /// An honest member, or the control plane, sends a message.
    ///
    /// # Errors
    /// If that breaks the invariant.
    fn on_send(&mut self, sent: &Sent<'_>) -> Result<(), Violation>;

    /// A process has ended for good.
    fn on_process_gone(&mut self, _process: Process) {}
}

/// The invariants that apply to this configuration.
pub fn all(config: &PlatformConfig) -> Vec<Box<dyn Invariant>> {
    let mut all: Vec<Box<dyn Invariant>> = Vec::new();
    if config.replicas_per_set() > 0 {
        all.push(Box::new(no_equivocation::NoEquivocation::default()));
        all.push(Box::new(once::ExecutedOnce::default()));
        all.push(Box::new(validity::Validity::default()));
    }
    if config.protocol == Protocol::Pbft {
        let weak_quorum = usize::from(config.max_faulty()) + 1;
        all.push(Box::new(agreement::Agreement::new(weak_quorum)));
        all.push(Box::new(locked::Locked::new(weak_quorum)));
        all.push(Box::new(checkpoints::Checkpoints::default()));
        all.push(Box::new(monotone::MonotonicViews::default()));
    }
    all
}

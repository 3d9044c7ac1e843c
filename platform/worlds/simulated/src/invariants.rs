//! The invariants, one per file. Those about replicas look only at the messages of correct members, so that they apply to
//! any implementation.

mod agreement;
mod answers;
mod bounds;
mod certificates;
mod checkpoints;
mod committed;
mod epochs;
mod foundings;
mod history;
mod lead;
mod liveness;
mod locked;
mod monotone;
mod no_equivocation;
mod once;
mod outcomes;
mod refusal;
mod restraint;
mod validity;

use tally_consensus::{Body, Message, pbft};
use tally_model::{Epoch, PlatformConfig, Protocol, SetId};
use tally_roles::packet::Packet;

use crate::invariant::{Invariant, Oracle, Sent};

/// The invariants that apply to this configuration.
pub(crate) fn all(config: &PlatformConfig, oracle: Oracle) -> Vec<Box<dyn Invariant>> {
    let mut all: Vec<Box<dyn Invariant>> = vec![
        Box::new(outcomes::Outcomes::default()),
        Box::new(answers::Answers::new(oracle, config)),
        Box::new(refusal::Refusal::default()),
        Box::new(bounds::Bounds::new(config)),
        Box::new(restraint::PacketRateLimit),
        Box::new(epochs::Epochs::default()),
        Box::new(certificates::Certificates::default()),
        Box::new(liveness::Liveness::default()),
    ];
    if config.replicas_per_set() > 0 {
        all.push(Box::new(no_equivocation::NoEquivocation::default()));
        all.push(Box::new(once::ExecutedOnce::default()));
        all.push(Box::new(validity::Validity::default()));
    }
    if config.protocol == Protocol::Collect && config.leader_lock {
        all.push(Box::new(lead::LeaderLock::default()));
    }
    if config.protocol == Protocol::Pbft {
        let weak_quorum = usize::from(config.max_faulty()) + 1;
        all.push(Box::new(agreement::Agreement::new(weak_quorum)));
        all.push(Box::new(locked::Locked::new(weak_quorum)));
        all.push(Box::new(committed::Committed::new(weak_quorum)));
        all.push(Box::new(checkpoints::Checkpoints::default()));
        all.push(Box::new(history::OneHistory::default()));
        all.push(Box::new(monotone::MonotonicViews::default()));
    }
    all
}

/// The consensus message in this packet, if it has one.
fn set_message<'a>(sent: &Sent<'a>) -> Option<&'a Message> {
    match sent.packet {
        Packet::Set(message) => Some(message),
        _ => None,
    }
}

/// The set, epoch, view and body of the `pbft` message in this packet, if it has one.
fn pbft_message<'a>(sent: &Sent<'a>) -> Option<(SetId, Epoch, u32, &'a pbft::Body)> {
    let message = set_message(sent)?;
    match &message.body {
        Body::Pbft(body) => Some((message.set, message.epoch, message.view, body)),
        _ => None,
    }
}

//! The invariants, one per file. Those about replicas look only at the messages of correct members, so that they apply to
//! any implementation. `tally_consensus::invariants` has those that need nothing but these messages.

mod answers;
mod bounds;
mod certificates;
mod committed;
mod epochs;
mod foundings;
mod history;
mod lead;
mod liveness;
mod outcomes;
mod refusal;
mod replication;
mod restraint;

use tally_consensus::{Body, pbft};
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
    for invariant in tally_consensus::invariants::all(config) {
        all.push(Box::new(replication::Replication(invariant)));
    }
    if config.protocol == Protocol::Collect && config.leader_lock {
        all.push(Box::new(lead::LeaderLock::default()));
    }
    if config.protocol == Protocol::Pbft {
        let weak_quorum = usize::from(config.max_faulty()) + 1;
        all.push(Box::new(committed::Committed::new(weak_quorum)));
        all.push(Box::new(history::OneHistory::default()));
    }
    all
}

/// The set, epoch, view and body of the `pbft` message in this packet, if it has one.
fn pbft_message<'a>(sent: &Sent<'a>) -> Option<(SetId, Epoch, u32, &'a pbft::Body)> {
    let Packet::Set(message) = sent.packet else {
        return None;
    };
    match &message.body {
        Body::Pbft(body) => Some((message.set, message.epoch, message.view, body)),
        _ => None,
    }
}

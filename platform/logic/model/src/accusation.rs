//! A report that a member of a set is faulty, and its stored form.
//!
//! Packets and `events.jsonl` carry an accusation only as text, also those of older platforms. This file alone writes and
//! decodes that text, which must not change.

use std::fmt;

use crate::{MissedMessage, NodeId, SetId};

/// A report against a member, by the worker of its set or by the control plane. It is displayed in its stored form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Accusation<'a> {
    /// Who reports the member.
    pub accuser: NodeId,
    /// What the member did, or failed to do.
    pub reason: &'a str,
}

impl<'a> Accusation<'a> {
    /// Decodes [`crate::FaultEvent::note`] about a member of `set`; none if the fault has another source, such as a probe.
    pub fn from_stored(note: &'a str, set: SetId) -> Option<Self> {
        [NodeId::Worker(set), NodeId::Control]
            .into_iter()
            .find_map(|accuser| {
                let (_, reason) = note.split_once(&format!("{accuser}: "))?;
                Some(Self { accuser, reason })
            })
    }

    /// The message that did not arrive, if the member is accused only of silence.
    pub fn missed_message(&self) -> Option<MissedMessage> {
        MissedMessage::ALL
            .into_iter()
            .find(|missed| missed.reason() == self.reason)
    }
}

impl fmt::Display for Accusation<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.accuser, self.reason)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{FaultEvent, FaultType, Instant, Layer};

    #[test]
    fn an_accusation_survives_its_stored_form() {
        let set = SetId {
            layer: Layer::Add,
            number: 1,
        };
        let silences = MissedMessage::ALL.map(|missed| (missed.reason(), Some(missed)));
        for (reason, missed) in silences.into_iter().chain([("a false vote: 7", None)]) {
            for accuser in [NodeId::Worker(set), NodeId::Control] {
                let accusation = Accusation { accuser, reason };
                let event = FaultEvent {
                    kind: FaultType::Follower,
                    node: NodeId::Replica(set, 2),
                    incarnation: 0,
                    source: accusation.to_string(),
                    noticed: Instant::ZERO,
                };
                let note = event.note();
                assert_eq!(note, format!("type III by {accuser}: {reason}"));
                assert_eq!(Accusation::from_stored(&note, set), Some(accusation));
                assert_eq!(accusation.missed_message(), missed);
            }
        }
        assert_eq!(Accusation::from_stored("type III from admin", set), None);
    }
}

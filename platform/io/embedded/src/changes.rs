//! Writes that are not in the tables yet: those of one commit, or of all since the last checkpoint.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The newest state of every row that changed. As JSON it is a record of the log, so its fields are part of the layout.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Changes {
    /// The revision of the metadata after these changes.
    pub(crate) revision: u64,
    /// Key -> version and value; none if it was deleted.
    pub(crate) metadata: BTreeMap<String, Option<(u64, String)>>,
    /// Message id -> queue it was sent to, body.
    pub(crate) messages: BTreeMap<u64, (u32, String)>,
    /// Message id -> current queue and receive count; `None` if it was deleted.
    pub(crate) placements: BTreeMap<u64, Option<(u32, u32)>>,
}

impl Changes {
    /// An empty set of changes at this revision.
    pub(crate) fn empty_at(revision: u64) -> Self {
        Self {
            revision,
            ..Self::default()
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.metadata.is_empty() && self.messages.is_empty() && self.placements.is_empty()
    }

    /// Moves or deletes a message. One that is deleted before the next checkpoint never reaches the tables.
    pub(crate) fn set_placement(&mut self, id: u64, placement: Option<(u32, u32)>) {
        if placement.is_none() {
            let unwritten_message = self.messages.remove(&id);
            if unwritten_message.is_some() {
                self.placements.remove(&id);
                return;
            }
        }
        self.placements.insert(id, placement);
    }

    /// Adds the changes of the next commit.
    pub(crate) fn merge(&mut self, next: Self) {
        self.revision = next.revision;
        self.metadata.extend(next.metadata);
        self.messages.extend(next.messages);
        for (id, placement) in next.placements {
            self.set_placement(id, placement);
        }
    }
}

//! Epochs of a set increase and have one membership each. Set numbers and incarnations are never reused.

use std::collections::BTreeMap;

use tally_model::{Epoch, NodeId, SetId, SetRecord};

use crate::invariant::{CheckResult, Invariant};

/// Node id, incarnation and public key of each member.
type Members = Vec<(NodeId, u32, String)>;

/// The recorded epochs and memberships.
#[derive(Debug, Default)]
pub(super) struct Epochs {
    newest_epoch: BTreeMap<SetId, Epoch>,
    members: BTreeMap<(SetId, Epoch), Members>,
    /// The public key of each node and incarnation.
    keys: BTreeMap<(NodeId, u32), String>,
}

impl Invariant for Epochs {
    fn name(&self) -> &'static str {
        "epochs"
    }

    fn source(&self) -> &'static str {
        "docs/internals/decisions.md"
    }

    fn on_set_record(&mut self, record: &SetRecord) -> CheckResult {
        let newest_epoch = self.newest_epoch.entry(record.id).or_insert(record.epoch);
        if record.epoch < *newest_epoch {
            return Err(format!(
                "{} went from epoch {} back to {}",
                record.id, newest_epoch.0, record.epoch.0
            ));
        }
        *newest_epoch = record.epoch;
        let members: Members = record
            .members()
            .map(|member| (member.node, member.incarnation, member.public_key.clone()))
            .collect();
        for (node, incarnation, key) in &members {
            let first_key = self
                .keys
                .entry((*node, *incarnation))
                .or_insert_with(|| key.clone());
            if first_key != key {
                return Err(format!("occupant {incarnation} of {node} has two keys"));
            }
        }
        let known_members = self
            .members
            .entry((record.id, record.epoch))
            .or_insert_with(|| members.clone());
        // While a set is created or repaired, members may be added within an epoch, but none may be replaced.
        let keeps_every_member = known_members.iter().all(|member| members.contains(member));
        if !keeps_every_member {
            return Err(format!(
                "epoch {} of {} has two memberships",
                record.epoch.0, record.id
            ));
        }
        *known_members = members;
        Ok(())
    }
}

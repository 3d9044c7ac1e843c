//! With the leader lock enabled, the leader named in a set record always holds that set's lock.

use std::collections::BTreeMap;

use tally_model::{NodeId, SetId, SetRecord};
use tally_roles::fleet::lock_holder;

use crate::invariant::{CheckResult, Invariant};

/// The holder of each set's lock.
#[derive(Debug, Default)]
pub(super) struct LeaderLock {
    holders: BTreeMap<SetId, String>,
}

impl Invariant for LeaderLock {
    fn name(&self) -> &'static str {
        "lead"
    }

    fn source(&self) -> &'static str {
        "leader election with a central lock: only the holder of the lock may lead"
    }

    fn on_lock_changed(&mut self, set: SetId, holder: Option<&str>) {
        match holder {
            Some(holder) => self.holders.insert(set, holder.to_owned()),
            None => self.holders.remove(&set),
        };
    }

    fn on_set_record(&mut self, record: &SetRecord) -> CheckResult {
        let leader_node = NodeId::Replica(record.id, record.leader);
        let Some(leader) = record.members().find(|member| member.node == leader_node) else {
            return Ok(());
        };
        // The name under which the leader would hold the lock.
        let leader = lock_holder(leader);
        let holder = self.holders.get(&record.id);
        if holder == Some(&leader) {
            return Ok(());
        }
        Err(format!(
            "{leader} leads {} and {holder:?} holds its lock",
            record.id
        ))
    }
}

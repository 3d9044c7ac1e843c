//! The nodes of a cluster that receive the load, and which of them has each role.
//!
//! After a failover, several nodes may claim a role at once, because the deposed holder has not noticed that it was
//! replaced.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use tally_clients::{Endpoint, Membership, Shards};
use tally_config::Service;

/// A node that receives load.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TargetNode {
    /// Its name in reports.
    pub name: String,
    /// Where clients reach it.
    pub address: SocketAddr,
}

/// What clients know of the cluster under load.
#[derive(Debug, Default)]
pub struct RoutingTable {
    targets: Vec<TargetNode>,
    /// The targets that claim each role, the newest claim first. While nobody does, its last holder.
    claimants: Mutex<BTreeMap<String, Vec<usize>>>,
    /// When each target last acknowledged a write that will be read back; 0 if it never has.
    last_ack_at: Vec<AtomicU64>,
    pub(crate) membership: Arc<Membership>,
}

impl RoutingTable {
    /// A table in which no node has a role yet.
    pub fn new(targets: Vec<TargetNode>) -> Self {
        Self {
            last_ack_at: targets.iter().map(|_| AtomicU64::new(0)).collect(),
            targets,
            ..Self::default()
        }
    }

    /// The nodes that receive load; empty unless the target is a cluster.
    pub fn targets(&self) -> &[TargetNode] {
        &self.targets
    }

    /// Notes that the node with this name is gone for good.
    pub fn retire(&self, node: &str) {
        if let Some(index) = self.targets.iter().position(|target| target.name == node) {
            self.membership.retire(index);
        }
    }

    /// The shard of the node with this name, if the targets are a Redis Cluster.
    pub fn shard_of(&self, node: &str) -> Option<usize> {
        let index = self.targets.iter().position(|target| target.name == node)?;
        self.membership.shards.get()?.shard_of(index)
    }

    /// The shard of each target; empty unless they are a Redis Cluster.
    pub(crate) fn shards(&self) -> Vec<Option<usize>> {
        let shard_of_each_target = |shards: &Arc<Shards>| {
            (0..self.targets.len())
                .map(|node| shards.shard_of(node))
                .collect()
        };
        self.membership
            .shards
            .get()
            .map_or_else(Vec::new, shard_of_each_target)
    }

    /// A warning and its help text, if a Redis Cluster may redirect to nodes that are not targets.
    pub(crate) fn warning(&self) -> Option<(String, String)> {
        let strangers = self.membership.shards.get()?.unlisted_addresses();
        (!strangers.is_empty()).then(|| {
            (
                format!(
                    "redirects to these nodes of the cluster were not followed: {}",
                    strangers.join(", ")
                ),
                "make all its nodes part of the target, the replicas too".to_owned(),
            )
        })
    }

    /// The indices of the targets that have not been retired.
    pub(crate) fn live_targets(&self) -> impl Iterator<Item = usize> {
        (0..self.targets.len()).filter(|node| !self.membership.is_retired(*node))
    }

    fn with_claimants<T>(&self, role: &str, inspect: impl FnOnce(&[usize]) -> Option<T>) -> Option<T> {
        inspect(
            self.claimants
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .get(role)?,
        )
    }

    /// The index of the target that a client takes for the holder of `role`: for client 0, the one that claimed it last. While
    /// nobody has the role, that is its last holder.
    pub(crate) fn claimant(&self, role: &str, client: u64) -> Option<usize> {
        self.with_claimants(role, |claimants| spread(claimants, client))
    }

    /// The targets that claim `role`, the newest claim first.
    pub(crate) fn claimants(&self, role: &str) -> Vec<usize> {
        self.with_claimants(role, |claimants| Some(claimants.to_vec()))
            .unwrap_or_default()
    }

    /// The holder of `role` to read back from. A deposed primary that is restarted has the newest claim, but not the newest writes:
    /// it counts only once it acknowledges writes again.
    pub(crate) fn read_back_node(&self, role: &str) -> Option<usize> {
        let last_ack = |node: &usize| self.last_ack_at[*node].load(Ordering::Relaxed);
        self.with_claimants(role, |claimants| match claimants.first()? {
            // It has never acknowledged a write, so it is taken for a new holder, not for a deposed one.
            newest if last_ack(newest) == 0 => Some(*newest),
            _ => claimants.iter().copied().max_by_key(last_ack),
        })
    }

    /// The name of the [writer](Self::writer), and of another target that claims `role` too.
    pub(crate) fn rivals(&self, role: &str) -> Option<(&str, &str)> {
        let writer = self.read_back_node(role)?;
        let other = self.with_claimants(role, |all| all.iter().copied().find(|node| *node != writer))?;
        Some((&self.targets[writer].name, &self.targets[other].name))
    }

    /// Notes that `node` acknowledged a write.
    pub(crate) fn acknowledge(&self, node: u16, at: u64) {
        if let Some(last_ack) = self.last_ack_at.get(usize::from(node)) {
            last_ack.fetch_max(at, Ordering::Relaxed);
        }
    }

    /// Notes that `nodes` claim `role`, the newest claim first. Those that receive no load are ignored.
    pub fn set_claimants<'a>(&self, role: &str, nodes: impl Iterator<Item = &'a str>) {
        let index = |node: &str| self.targets.iter().position(|target| target.name == node);
        let indices: Vec<usize> = nodes.filter_map(index).collect();
        if !indices.is_empty() {
            let mut claimants = self.claimants.lock().unwrap_or_else(PoisonError::into_inner);
            claimants.insert(role.to_owned(), indices);
        }
    }
}

/// Assigns clients to `nodes` round-robin, by the client's number; none if there are no nodes.
pub(crate) fn spread(nodes: &[usize], client: u64) -> Option<usize> {
    let index = client.checked_rem(nodes.len() as u64)?;
    Some(nodes[index as usize])
}

/// Finds out whether the nodes of `endpoint` are a Redis Cluster.
pub(crate) fn discover_shards(service: &Service, endpoint: &Endpoint, membership: &Membership) {
    if service.client.protocol.as_deref() == Some("redis")
        && !service.routed_nodes().is_empty()
        && let Some(shards) = Shards::discover(endpoint)
    {
        membership.shards.get_or_init(|| shards);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_backs_keep_to_the_holder_that_acknowledges_writes() {
        let target = |name: &str| TargetNode {
            name: name.to_owned(),
            address: ([127, 0, 0, 1], 1).into(),
        };
        let nodes = RoutingTable::new(vec![target("old"), target("new")]);
        nodes.acknowledge(0, 1);
        nodes.set_claimants("primary", ["new", "old"].into_iter());
        assert_eq!(
            nodes.read_back_node("primary"),
            Some(1),
            "promoted, and not written to yet"
        );
        nodes.acknowledge(1, 2);
        nodes.set_claimants("primary", ["old", "new"].into_iter());
        assert_eq!(nodes.rivals("primary"), Some(("new", "old")), "restarted");
        nodes.acknowledge(0, 3);
        assert_eq!(nodes.read_back_node("primary"), Some(0), "it takes writes again");
    }
}

//! The nodes of a cluster that receive the load, and which of them has each role.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};

/// A node that receives load.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TargetNode {
    pub(crate) name: String,
    pub(crate) address: SocketAddr,
}

/// What clients know of the cluster under load.
#[derive(Debug, Default)]
pub(crate) struct Nodes {
    targets: Vec<TargetNode>,
    holders: Mutex<BTreeMap<String, usize>>,
}

impl Nodes {
    pub(crate) fn new(targets: Vec<TargetNode>) -> Self {
        Self {
            targets,
            ..Self::default()
        }
    }

    /// Empty unless the target is a cluster.
    pub(crate) fn targets(&self) -> &[TargetNode] {
        &self.targets
    }

    /// The index of the target that claimed `role` last. While nobody has the role, that is its last holder.
    pub(crate) fn holder(&self, role: &str) -> Option<usize> {
        self.holders
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get(role)
            .copied()
    }

    /// Does nothing for a node that receives no load.
    pub(crate) fn set_holder(&self, role: &str, node: &str) {
        let index = self.targets().iter().position(|target| target.name == node);
        if let Some(index) = index.filter(|index| self.holder(role) != Some(*index)) {
            self.holders
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .insert(role.to_owned(), index);
        }
    }
}

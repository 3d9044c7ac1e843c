//! Which node of a cluster gets a request.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use crate::shards::Shards;

/// Treats each address of the endpoint as a node of a cluster, and picks the node for each request. If that node cannot
/// be reached, the attempt fails; it does not fall back to another address.
#[derive(Clone)]
pub enum Routing {
    /// A script's requests go where [`Script::client`](crate::Script::client) says; for others the node is drawn from the seed.
    Spread,
    /// A function maps a client's number to a node's index. It is called for each attempt and must not block.
    To(Arc<dyn Fn(u64) -> usize + Send + Sync>),
}

impl fmt::Debug for Routing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Spread => "Spread",
            Self::To(_) => "To(..)",
        })
    }
}

/// What clients learn about the nodes while they run. A cluster has at most 64 nodes.
#[derive(Debug, Default)]
pub struct Membership {
    /// One bit for each node.
    retired: AtomicU64,
    /// Set if they are a Redis Cluster. A request with a key then goes to the node that serves it, whatever the routing.
    pub shards: OnceLock<Arc<Shards>>,
}

impl Membership {
    /// Notes that a node is gone for good. With [`Routing::Spread`], its clients move to the next one.
    pub fn retire(&self, node: usize) {
        self.retired.fetch_or(Self::bit_of(node), Ordering::Relaxed);
    }

    /// Whether a node is gone for good.
    pub fn is_retired(&self, node: usize) -> bool {
        self.retired.load(Ordering::Relaxed) & Self::bit_of(node) != 0
    }

    const fn bit_of(node: usize) -> u64 {
        1 << (node % 64)
    }

    /// `node`, or the next of the `count` nodes that is not retired.
    pub(crate) fn next_live(&self, node: usize, count: usize) -> usize {
        (node..count)
            .chain(0..node)
            .find(|node| !self.is_retired(*node))
            .unwrap_or(node)
    }
}

//! Which node of a cluster gets a request.

use std::fmt;
use std::sync::Arc;

/// The addresses of the endpoint are nodes, and a request never goes to another than the one that this picks.
#[derive(Clone)]
pub enum Routing {
    /// A script's requests go where [`Script::client`](crate::Script::client) says; for others the node is drawn from the seed.
    Spread,
    /// Each attempt goes to the node with the index that this returns. It must not block.
    To(Arc<dyn Fn() -> usize + Send + Sync>),
}

impl fmt::Debug for Routing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Spread => "Spread",
            Self::To(_) => "To(..)",
        })
    }
}

//! Gives each node a network namespace, and forwards the packets between them. It needs no root.
//!
//! The nodes' own TCP and UDP stacks talk to each other, so a closed port refuses and a cut link times out. `setup.rs` routes a node's
//! packets to a packet socket, `switch.rs` decides what becomes of each without clock or IO, and `network.rs` runs it on a thread.

mod fault;
mod flows;
mod layout;
mod names;
mod namespace;
mod netlink;
mod network;
mod packet;
mod queue;
mod setup;
mod sockets;
mod switch;
mod tap;
mod wire;

pub use fault::{Action, Counts, Rule, Slow};
pub use layout::{Host, Layout};
pub use names::Names;
pub use namespace::{NAMESPACES_NEED, Namespace, enter, is_holder, serve};
pub use network::{Injected, Network, Probe, check};
pub use tap::{Redirect, Redirection, Tap, TapReport, TapSpec};

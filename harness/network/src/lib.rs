//! Gives each node a network namespace, and forwards the packets between them. It needs no root.
//!
//! The nodes' own TCP and UDP stacks talk to each other, so a closed port refuses and a cut link times out. `setup.rs`
//! routes a node's packets to a packet socket, `switch.rs` decides what becomes of each without clock or IO, and
//! `network.rs` runs it on a thread. `tally-host` uses that for the programs that it starts, and
//! `tally-container-target` uses taps. The terms of `tally-core` apply.
//!
//! # Terms
//!
//! - The *switch* is the logic that delivers, delays or drops each packet, or resets its connection.
//! - A *wire* is a packet socket through which the switch reads and writes the frames of one node.
//! - A *flow* is one direction of a connection, or of an exchange of datagrams.
//! - A *cut* is a fault that drops all packets.
//! - A *probe* is Tally's own connection attempt to a closed port, which tests whether a fault is in effect.
//! - A *tap* is a fault in a namespace that somebody else has set up, such as that of a container. Unlike the rest, it
//!   needs `CAP_NET_ADMIN`.
//!
//! # Example
//!
//! Node 0 is cut off from a server on node 1.
//!
//! 1. `Network::create` takes a `Layout` with two `Host`s, and makes a `Namespace` for each.
//! 2. `Network::inject` starts an `Action::Cut` with one `Rule`, whose client is 0 and whose server is 1.
//! 3. Node 0 sends a packet. `Switch::receive` gets it from a wire, learns from `Flows::track` that it is for node 1,
//!    and does not deliver it. `Injected::counts` shows it as dropped, and `Network::probe` returns `Probe::Silent`.
//! 4. `Injected::heal` ends the cut. The switch delivers the TCP segments that it has kept, so that connections resume
//!    at once.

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

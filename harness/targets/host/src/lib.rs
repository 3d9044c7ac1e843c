//! The targets whose faults are injected from this host: a service at a URL, and programs that Tally starts.
//!
//! `UrlTarget` and `ProgramsTarget` implement the `Target` of `tally-trial`. They leave processes and disks to
//! `tally-programs`, connections to `tally-proxy` and packets to `tally-network`. The terms of those crates and of
//! `tally-core` apply, except that a link is wider here than in the proxy. `LocalService` is the part that both targets
//! share, and the target for containers builds on it too.
//!
//! # Terms
//!
//! - A *link* is the traffic from one client, which is a node or the load, to one port of a node.
//! - A link is *relayed* if it passes through the proxy, where it has a route of its own.
//!
//! # Example
//!
//! Three nodes of a database run as programs, and a fault cuts one of them off from the other two.
//!
//! 1. `ProgramsTarget::start` makes a `LocalService`, whose `ProxiedRoutes::open` reads the faults of the plan. It
//!    gives the nodes network namespaces if `switched::create` decides so, and opens the routes that are needed.
//! 2. `Cluster::start` writes the nodes' files, runs `init`, starts them, waits until they are ready and runs `setup`.
//! 3. When the fault is due, `ServiceFaults` builds a `LinkFault`. That picks the victim, and breaks the affected
//!    links: relayed ones in the proxy, and those between namespaces with a `PacketFault`.
//! 4. The counts of the proxy and of the switch are the evidence that the fault took effect. After it is healed, a new
//!    connection that gets through is the evidence that it has ended.

mod cluster;
mod disks;
mod external;
mod fault;
mod listed;
mod local;
mod other_server;
mod peers;
mod programs;
mod routes;
mod switched;
mod threads;
mod validate;

pub use external::UrlTarget;
pub use fault::{ActiveHttpFault, HttpLinks, OwnCommands, RequestFault, packet_action};
pub use local::{LocalService, UnrecordedDoubt};
pub use peers::{PeerFault, PeerNetwork};
pub use programs::ProgramsTarget;
pub use threads::ThreadTimes;
pub use validate::check_files;

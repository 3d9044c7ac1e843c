//! The targets whose faults are injected from this host: a service at a URL, and programs that Tally starts.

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
pub use local::LocalService;
pub use peers::{PeerFault, PeerNetwork};
pub use programs::ProgramsTarget;
pub use threads::ThreadTimes;
pub use validate::check_files;

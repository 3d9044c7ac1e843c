//! Transport, health and cluster service over gRPC.
//!
//! * [`Streams`]: the [`tally_ports::Transport`], one long-lived bidirectional stream per pair of nodes;
//! * [`NodeServer`]: what every worker and replica serves;
//! * [`health()`]: the health service of a node;
//! * [`Probe`]: asks a node for its health and its identity;
//! * [`ClusterClient`] and [`ClusterServer`]: both sides of the API for pods and services;
//! * [`incoming()`]: accepts connections for all our servers; [`incoming_of_owner`]: only those of the same user's processes.
//!
//! # Terms
//!
//! The terms of `tally-model` and `tally-ports` apply.
//!
//! - A *node* is whatever has a `NodeId`: the control plane, a worker or a replica. Its *peers* are the nodes that it
//!   exchanges packets with.
//! - A member's *identity* is its node id, its incarnation and its public key.
//!
//! # Example
//!
//! The fleet learns a new worker's key with `Probe::describe`. The scheduler's driver passes the worker's address to
//! `Transport::route`, and `Streams` opens a stream to the worker's `NodeServer`. A task that `tally-wire` has encoded
//! goes to `Transport::send`, and arrives as `StreamEvent::Packet`. The result returns on the same stream. If the
//! worker dies, the scheduler's side reports `StreamEvent::Lost`.

mod cluster_client;
mod cluster_server;
mod convert;
mod error;
mod health;
mod incoming;
mod node;
mod owner;
mod peers;
mod probe;
mod scheduler;
mod spare;
mod streams;
mod transport;

pub use cluster_client::ClusterClient;
pub use cluster_server::{ClusterServer, PodSource};
pub use convert::{BadPod, pod_from_wire, pod_to_wire};
pub use error::Error;
pub use health::health;
pub use incoming::incoming;
pub use node::{ByzantineSwitch, Identity, NodeServer, send_faults};
pub use owner::incoming_of_owner;
pub use probe::{Description, Health, Probe};
pub use scheduler::{SchedulerServer, TriggerParsing};
pub use spare::await_identity;
pub use streams::{StreamEvent, Streams};
pub use tally_substrate::Term;
pub use transport::{Connections, serve};

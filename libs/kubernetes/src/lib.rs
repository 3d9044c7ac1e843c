//! Access to a Kubernetes API server, for the user's workloads and for the platform. It builds on the `kube` crate.
//!
//! Everything works against API servers from 1.20 on: lists are not streamed, and groups are discovered one by one.
//!
//! # Example
//!
//! To follow the pods of a workload, `connect` makes a client for an `Access::Context` of the kubeconfig, and
//! `watch_objects` takes the pods' `Api` and a label selector. `Objects::next` yields first the pods that exist, and
//! then each `Change`. A single call goes through `call_with_timeout`, whose `Error` names the call and tells whether a
//! retry may succeed.

mod connect;
mod discover;
mod error;
mod job;
mod proxy;
mod watch;

pub use connect::{Access, connect, connect_for_tunnels, connect_without_retries};
pub use discover::{NodeInfo, autoscaling_version, nodes, server_version};
pub use error::{Error, call_with_timeout, delete_collection_with_timeout};
pub use job::{jobs, run_job};
pub use watch::{Change, Mapped, Objects, RELIST, watch_named, watch_objects};

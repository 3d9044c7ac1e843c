//! A user's workload on Kubernetes as a target: finds it, watches it, removes its pods and nodes, and restores it.
//!
//! [`KubernetesTarget`] has one lock, one watch and one set of agents (`cluster.rs`). The load goes to the workload's
//! Service (`deployed.rs`) or, with `pods`, to each pod (`members.rs`). Faults inside a pod are left to
//! `tally-container-target`, whose terms apply, as do those of `tally-core`. But a node is a machine of the cluster
//! here, as in Kubernetes, except where pods stand for the named nodes of an experiment.
//!
//! # Terms
//!
//! - The *workload* is the Deployment or StatefulSet under test, or the pods that a label selector matches.
//! - Its *autoscaler* is a HorizontalPodAutoscaler (HPA), or a ScaledObject of KEDA, which makes one.
//! - An autoscaler's *pressure* is the highest ratio of one of its metrics to that metric's target: 1.5 for 90 % of CPU
//!   with a target of 60 %.
//! - The *lock* is a Lease that keeps other runs of Tally away from the workload.
//! - A *note* is an annotation of that Lease that says how to undo a change. It is written before the change, so that
//!   the next run can restore the workload if this one is killed.
//! - The *view* is the present state of the workload, as the watches of the API server have reported it.
//! - The *roster* says which pod is which named node, if `[target]` has the key `pods`.
//! - A *tunnel* is here a WebSocket to the API server, which relays one connection through the kubelet to a pod.
//!
//! # Example
//!
//! A Deployment behind a Service loses a pod to the fault `pod-delete`.
//!
//! 1. `Cluster::connect` checks the user's permissions, and `Cluster::lock` takes the lock.
//! 2. `Deployed::find` finds the Service, the autoscaler and the `Route` for the load, and starts the watches.
//! 3. If the experiment asks for another autoscaler, `Deployed::prepare` writes a note and applies the change. It then
//!    waits until the workload is stable.
//! 4. `PodLoss` picks a ready pod and calls `Cluster::remove_pod`. It waits until the `View` shows that the pod is
//!    leaving, and then until a replacement is ready or none is needed.
//! 5. `Cluster::finish` removes the agents, restores the autoscaler and releases the lock.

mod agents;
mod autoscaler;
mod change;
mod cluster;
mod confirm;
mod controllers;
mod deployed;
mod discovery;
mod docker;
mod engine;
mod fault;
mod forward;
mod injector;
mod keda;
mod lock;
mod manifest;
mod members;
mod nodes;
mod permissions;
mod pods;
mod pressure;
mod restore;
mod roster;
mod route;
mod scaler;
mod secrets;
mod server;
mod target;
mod view;
mod watch;

pub use agents::start_agents;
pub use change::check_files;
pub use docker::{Ending, Outage};
pub use forward::PodPort;
pub use manifest::{autoscaler_spec, mentions_scaled_object};
pub use permissions::{Permission, permissions, permissions_in_namespace};
pub use target::{Checked, KubernetesTarget, check, clean_up};

//! The platform on Kubernetes: the cluster port, and what an operator needs: autoscalers, jobs, logs and pod states.
//!
//! `Kubernetes` implements the port `Cluster` for the fleet, and `ApiClient` has the operator's actions. The terms of
//! `tally-model` and `tally-ports` apply. A *node* is a machine of the cluster, except in a `NodeId`, which names a
//! member.
//!
//! # Example
//!
//! The fleet calls `Cluster::create_pod` with the `PodSpec` of `add-1/worker`. `Kubernetes` claims a warm spare if one
//! fits (`cluster/spares.rs`), and otherwise creates a pod from its `Template`. The new process sends an
//! `Announcement`, so `Cluster::watch_pods` can report it as running before the kubelet does. `read_pod` turns the pod
//! of Kubernetes into the `Pod` that the fleet sees.

mod announcement;
mod api_client;
mod autoscaler;
mod cluster;
mod deployment;
mod fact;
mod labels;
mod pod;
mod service;
mod watch;

pub use announcement::{AnnouncedPods, Announcement, Announcements};
pub use api_client::ApiClient;
pub use autoscaler::{Autoscaler, AutoscalerSummary, Autoscalers, ConditionSummary, Live, Metric};
pub use cluster::{Kubernetes, PortError, Settings};
pub use deployment::{DeploymentCopy, DeploymentSummary};
pub use fact::PodSummary;
pub use labels::{COMPONENT, INCARNATION, NODE, OPERATION, PART_OF, PLATFORM, SET};
pub use pod::{Template, TemplateError, read_pod, with_port};

/// A call of the Kubernetes API.
///
/// It is boxed so that this crate compiles it. An `async fn` is compiled where it is awaited, and optimising the deserializers
/// of Kubernetes' objects there takes over a minute.
pub type Call<'a, T> = futures::future::BoxFuture<'a, Result<T, tally_kubernetes::Error>>;

//! The cluster world: one role per pod, on SQS, etcd and Kubernetes.
//!
//! The types that control a cluster from outside are always built: [`Operator`], [`Platform`], [`Agents`]. The code that runs
//! inside pods (`tally serve ROLE`) needs the feature `roles`, because the SDKs of SQS and etcd take minutes to build.

mod agents;
mod deployments;
mod live;
mod operator;
mod platform;
mod role;
#[cfg(feature = "roles")]
mod roles;
mod timing;

pub use agents::{Agents, LOAD};
pub use live::LiveFact;
pub use operator::Operator;
pub use platform::{Options, Platform, SYSTEM, Sets, WORKERS};
pub use role::{Role, serve};
pub use tally_kubernetes::NodeInfo;
pub use tally_platform_kubernetes::{AutoscalerFact, DeploymentFact, PodFact};
pub use tally_process::Error;
pub use timing::waits_of_pods;

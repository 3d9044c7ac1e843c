//! The cluster world: one role per pod, on SQS, etcd and Kubernetes.
//!
//! The types that control a cluster from outside are always built: [`Operator`], [`Platform`], [`Agents`]. The code that runs
//! inside pods (`tally serve ROLE`) needs the feature `roles`, because the SDKs of SQS and etcd take minutes to build.

mod agents;
mod operator;
mod platform;
mod role;
#[cfg(feature = "roles")]
mod roles;
mod timing;

pub use agents::Agents;
pub use operator::{LOAD_NAMESPACE, LiveFact, Operator, SYSTEM_NAMESPACE, WORKERS_NAMESPACE};
pub use platform::{NODE_PORT, Options, Platform, Sets};
pub use role::Role;
#[cfg(feature = "roles")]
pub use roles::serve;
pub use tally_kubernetes::NodeInfo;
pub use tally_platform_kubernetes::{AutoscalerSummary, DeploymentSummary, PodSummary};
pub use tally_process::Error;
pub use timing::timing_for_pods;

/// Explains how to build an executable that can run roles as pods.
///
/// # Errors
/// Always.
#[cfg(not(feature = "roles"))]
pub fn serve(role: Role) -> Result<(), Error> {
    Err(Error::Config(format!(
        "this tally cannot run as the {} pod: make the image from one that was built with `--features cluster`",
        role.name()
    )))
}

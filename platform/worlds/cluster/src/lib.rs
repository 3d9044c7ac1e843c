//! Deploys the platform on Kubernetes and watches it from outside: [`Operator`], [`Platform`], [`Agents`].
//!
//! No request passes through this crate, so it is built without optimisation. The code inside the pods is in
//! `tally-pods`.
//!
//! # Terms
//!
//! The terms of `tally-model` apply. Here each role of the control plane is a Deployment, and each member a pod.
//!
//! - The *operator* is the harness's connection to the cluster. The word means whoever administers a cluster, not a
//!   Kubernetes controller.
//! - A *live* autoscaler is a real Kubernetes HorizontalPodAutoscaler (HPA), as opposed to the platform's own policies.
//!
//! # Example
//!
//! For a trial with a live autoscaler, `Platform::start` gets `Options` with `Sets::ScaledByDepth`. It connects an
//! `Operator`, stops the pods of any earlier platform, writes the configuration to the config map, and waits until the
//! roles and autoscalers are ready. The load then goes to `Platform::gateway`. Afterwards, `Operator::observations` has
//! what the pods logged, and `Operator::scaling_changes` what the autoscalers decided. `Platform::stop` ends the pods,
//! and leaves the stores and the objects of deploy/.

mod agents;
mod operator;
mod platform;
mod spread;
mod timing;

pub use agents::Agents;
pub use operator::{
    LOAD_NAMESPACE, LiveFact, LogGaps, Operator, STORE_NAMESPACE, SYSTEM_NAMESPACE, WORKERS_NAMESPACE,
};
pub use platform::{CONFIG_MAP, NODE_PORT, Options, Platform, REPORT_TIMEOUT, Sets, new_name, stop};
pub use tally_kubernetes::NodeInfo;
pub use tally_platform_kubernetes::{AutoscalerSummary, DeploymentSummary, PodSummary};
pub use tally_process::Error;
pub use timing::timing_for_pods;

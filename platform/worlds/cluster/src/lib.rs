//! Deploys the platform on Kubernetes and watches it from outside: [`Operator`], [`Platform`], [`Agents`].
//!
//! No request passes through this crate, so it is built without optimisation. The code inside the pods is in `tally-pods`.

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

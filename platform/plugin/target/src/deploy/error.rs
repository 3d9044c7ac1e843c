//! Why the platform could not be installed on a cluster, started there, or removed from it.

use std::io;
use std::path::PathBuf;
use std::process::ExitStatus;

use tally_local::MadeWith;
use tally_platform_cluster::NODE_PORT;

use crate::ready::ReadyError;

/// Why the platform could not be installed on a cluster, started there, or removed from it.
#[derive(Debug, thiserror::Error)]
pub enum DeployError {
    /// A script or tool cannot be run.
    #[error("{command_line}: {source}")]
    NotRun {
        /// The program's name and its arguments.
        command_line: String,
        /// The cause.
        source: io::Error,
    },
    /// A script or tool has failed.
    #[error("{command_line} failed ({status}):\n  {}", last_lines.join("\n  "))]
    Failed {
        /// The program's name and its arguments.
        command_line: String,
        /// How it ended.
        status: ExitStatus,
        /// The end of its standard error.
        last_lines: Vec<String>,
    },
    /// `$TALLY_DEPLOY_DIR` names this folder, which is no copy of deploy/.
    #[error(
        "TALLY_DEPLOY_DIR names {}, which has no manifests: unset it, or write them with `tally init --deploy DIR`",
        .0.display()
    )]
    NoManifests(PathBuf),
    /// The embedded copy of deploy/ cannot be written to this folder.
    #[error("the manifests cannot be unpacked to {}: {}; TALLY_STATE_DIR chooses another place", .0.display(), .1)]
    Unpack(PathBuf, #[source] io::Error),
    /// The unpacked copy in this folder stays.
    #[error("{} was not removed: {}", .0.display(), .1)]
    NotRemoved(PathBuf, #[source] io::Error),
    /// The path of the binary that goes into the image is unknown.
    #[error("the running binary cannot be found: {0}")]
    NoBinary(#[source] io::Error),
    /// The binary at this path cannot be examined.
    #[error("{}: {}", .0.display(), .1)]
    Binary(PathBuf, #[source] io::Error),
    /// An environment variable that is a switch has another value.
    #[error("{variable} is `{value}`: write on or off")]
    Switch {
        /// Its name.
        variable: &'static str,
        value: String,
    },
    /// An arm with Deployments is to run with the highly available overlay.
    #[error(
        "the arms `hpa-cpu`, `hpa-queue` and `kubelet` have no highly available overlay; \
         run them without TALLY_HIGHLY_AVAILABLE, on a cluster that does not have that overlay"
    )]
    NoHighlyAvailableArm,
    /// The cluster has no metrics-server.
    #[error(
        "the arm `hpa-cpu` reads metrics.k8s.io, which {context} does not serve; \
         install metrics-server (on kind, with --kubelet-insecure-tls){}",
        source.as_ref().map_or_default(|reason| format!("\n{reason}"))
    )]
    NoResourceMetrics {
        /// The cluster's context.
        context: String,
        /// Why Tally could not install one, if it tried.
        source: Option<Box<Self>>,
    },
    /// Another adapter serves external metrics.
    #[error(
        "the arm `hpa-queue` must serve external.metrics.k8s.io, which {service} serves on {context}; \
         use `hpa-cpu`, or another cluster"
    )]
    ForeignMetricsApi {
        /// The `namespace/name` of its Service.
        service: String,
        /// The cluster's context.
        context: String,
    },
    /// The gateway's Service lacks the usual node port.
    #[error("the gateway is not on port {NODE_PORT} of the nodes; give its address with --gateway")]
    GatewayPort,
    /// A trial would delete data that the user may want.
    #[error(
        "the platform on {context} may hold your functions and answers, and a run would delete them; {remedy}, or delete \
         them yourself with `{down_command} --delete-data`"
    )]
    NotDisposable {
        /// The cluster's context.
        context: String,
        /// How to choose another cluster.
        remedy: &'static str,
        /// `tally down` for this cluster.
        down_command: String,
    },
    /// The stored settings of the user's platform cannot be parsed.
    #[error("the settings of the platform on {context} cannot be read: {source}")]
    Settings {
        /// The cluster's context.
        context: String,
        /// The cause.
        source: serde_json::Error,
    },
    /// The user's data does not fit the platform that is to start.
    #[error(
        "the platform on {context} was made with {made}, and this one has {wanted}; start it with those settings, or delete its \
         functions and answers with `{down_command} --delete-data`"
    )]
    OtherSettings {
        /// The cluster's context.
        context: String,
        /// The settings of the data.
        made: MadeWith,
        /// Those of the new platform.
        wanted: MadeWith,
        /// `tally down` for this cluster.
        down_command: String,
    },
    /// The roles cannot be started or stopped.
    #[error(transparent)]
    Cluster(#[from] tally_platform_cluster::Error),
    /// The workers did not come up.
    #[error(transparent)]
    NotReady(#[from] ReadyError),
}

//! What Tally remembers about an installed platform, as annotations of the workers' namespace.

use tally_platform_cluster::WORKERS_NAMESPACE;

use super::error::DeployError;
use super::{ClusterTarget, kubectl};

/// The overlay that was applied last.
pub(super) const OVERLAY_ANNOTATION: &str = "tally.dev/overlay";
/// Identifies the binary which last installed the platform on kind.
pub(super) const PROGRAM_ANNOTATION: &str = "tally.dev/program";

/// Sets an annotation of the workers' namespace.
pub(super) fn annotate(target: &ClusterTarget, key: &str, value: &str) -> Result<(), DeployError> {
    let pair = format!("{key}={value}");
    let annotate = ["annotate", "--overwrite", "namespace", WORKERS_NAMESPACE, &pair];
    kubectl(&target.context).args(annotate).run_quietly().map(|_| ())
}

/// An annotation of the workers' namespace; empty if it or the namespace does not exist.
pub(super) fn annotation(target: &ClusterTarget, key: &str) -> Result<String, DeployError> {
    // Unescaped, a dot in the key would separate two fields of the path.
    let path = format!("jsonpath={{.metadata.annotations.{}}}", key.replace('.', "\\."));
    let get = [
        "get",
        "namespace",
        WORKERS_NAMESPACE,
        "--ignore-not-found",
        "--output",
        &path,
    ];
    kubectl(&target.context).args(get).run_quietly()
}

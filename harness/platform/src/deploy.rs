//! Creates and removes the platform's objects on a cluster with the scripts of deploy/.

mod arm;
mod script;
mod start;
mod target;

use std::path::{Path, PathBuf};

pub use arm::Arm;
use script::Script;
pub use start::{install, start};
pub use target::{ClusterTarget, Flags, resolve};

use tally_output::Progress;

/// The overlay for kind: it works with every policy of the platform; live autoscalers have their own overlays.
pub const DEFAULT_OVERLAY: &str = "scaling-threshold";
/// The image of every role.
const IMAGE: &str = "tally:dev";
/// etcd's image on kind.
const ETCD_IMAGE: &str = "tally-etcd:3.4";
/// Label selector for all of Tally's objects.
const OURS: &str = "app.kubernetes.io/part-of=tally";
/// Kinds of the platform's objects that are in none of its namespaces.
const CLUSTER_WIDE: &str = "namespaces,apiservices,clusterroles,clusterrolebindings,persistentvolumes";

/// The folder deploy/ of a checkout.
#[derive(Clone, Debug)]
pub struct Deploy {
    folder: PathBuf,
}

impl Deploy {
    /// Finds deploy/: `$TALLY_DEPLOY_DIR`, or a parent of the working directory or of this program.
    ///
    /// # Errors
    /// If there is none.
    pub fn locate() -> Result<Self, String> {
        let named = std::env::var_os("TALLY_DEPLOY_DIR").map(PathBuf::from);
        let program = std::env::current_exe().ok();
        let places = [std::env::current_dir().ok(), program];
        let found = places
            .iter()
            .flatten()
            .flat_map(|place| place.ancestors())
            .map(|place| place.join("deploy"))
            .find(|folder| is_deploy(folder));
        named
            .filter(|folder| is_deploy(folder))
            .or(found)
            .map(|folder| Self { folder })
            .ok_or_else(|| {
                "the folder deploy/ of Tally's sources was not found: work in a checkout, or name it in TALLY_DEPLOY_DIR".to_owned()
            })
    }

    fn script(&self, path: &str) -> Script {
        Script::new(self.folder.join(path))
    }

    /// Makes or reuses the kind cluster of a target.
    ///
    /// # Errors
    /// The last lines of the script's output.
    pub fn cluster(&self, name: &str, progress: &mut Progress) -> Result<(), String> {
        let up = self.script("kind/cluster.sh").args(["up", "--name", name]);
        up.run(progress).map(|_| ())
    }

    /// Builds the images and puts them onto a kind cluster.
    ///
    /// # Errors
    /// The last output lines of the script that failed.
    pub fn images(&self, name: &str, build: bool, progress: &mut Progress) -> Result<(), String> {
        if build {
            self.script("image.sh").args([IMAGE]).run(progress)?;
            self.script("kind/etcd/image.sh")
                .args([ETCD_IMAGE])
                .run(progress)?;
        }
        let load = ["load", IMAGE, ETCD_IMAGE, "--name", name];
        self.script("kind/cluster.sh")
            .args(load)
            .run(progress)
            .map(|_| ())
    }

    /// Applies an overlay of `kind` or `eks`. Its roles stay stopped, because they would run with the overlay's configuration.
    fn apply(&self, target: &ClusterTarget, overlay: &str, progress: &mut Progress) -> Result<(), String> {
        let family = if target.kind.is_some() { "kind" } else { "eks" };
        let path = self.folder.join(family).join("overlays").join(overlay);
        let path = path.to_string_lossy().into_owned();
        let apply = [target.context.as_str(), &path, "--stopped"];
        self.script("apply.sh").args(apply).run(progress).map(|_| ())
    }

    /// Removes a kind cluster.
    ///
    /// # Errors
    /// The last lines of the script's output.
    pub fn remove_cluster(&self, name: &str, progress: &mut Progress) -> Result<(), String> {
        let down = self.script("kind/cluster.sh").args(["down", "--name", name]);
        down.run(progress).map(|_| ())
    }
}

fn is_deploy(folder: &Path) -> bool {
    folder.join("kind/cluster.sh").is_file() && folder.join("base").is_dir()
}

/// The platform's objects outside its namespaces, as `kind/name`.
///
/// # Errors
/// If the cluster cannot be queried.
pub fn leftovers(context: &str) -> Result<Vec<String>, String> {
    let list = [
        "get",
        CLUSTER_WIDE,
        "--selector",
        OURS,
        "--output",
        "name",
        "--ignore-not-found",
    ];
    let text = kubectl(context).args(list).quiet()?;
    Ok(text
        .lines()
        .map(str::to_owned)
        .filter(|line| !line.is_empty())
        .collect())
}

/// The commands that remove everything, in this order. Kubernetes retries the deletion of a namespace with growing delays,
/// up to a minute, while it has pods that end slowly or while an APIService without a server does not answer. So
/// APIServices are deleted first, and pods get no time to end.
const REMOVAL: [&[&str]; 4] = [
    &["delete", "apiservices", "--selector", OURS, "--ignore-not-found"],
    &[
        "delete",
        CLUSTER_WIDE,
        "--selector",
        OURS,
        "--ignore-not-found",
        "--wait=false",
    ],
    // A terminating namespace accepts no new pods.
    &[
        "delete",
        "pods",
        "--all-namespaces",
        "--selector",
        OURS,
        "--ignore-not-found",
        "--grace-period=0",
        "--force",
        "--wait=false",
    ],
    &[
        "wait",
        "--for=delete",
        CLUSTER_WIDE,
        "--selector",
        OURS,
        "--timeout=180s",
    ],
];

/// Removes all objects of the platform from a cluster and waits until they are gone.
///
/// # Errors
/// What could not be removed.
pub fn remove(context: &str, progress: &mut Progress) -> Result<(), String> {
    for step in REMOVAL {
        kubectl(context).args(step.iter().copied()).run(progress)?;
    }
    let bindings = [
        "--namespace",
        "kube-system",
        "delete",
        "rolebindings",
        "--selector",
        OURS,
        "--ignore-not-found",
    ];
    kubectl(context).args(bindings).run(progress).map(|_| ())
}

fn kubectl(context: &str) -> Script {
    Script::new(PathBuf::from("kubectl")).args(["--context", context])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// No command waits while pods have time to end, and the last ones wait for everything.
    #[test]
    fn pods_are_killed_before_their_namespaces_are_waited_for() {
        let place = |words: &[&str]| {
            let is_it = |step: &&[&str]| words.iter().all(|word| step.contains(word));
            REMOVAL.iter().position(is_it)
        };
        let begun = place(&["delete", CLUSTER_WIDE, "--wait=false"]);
        let killed = place(&["delete", "pods", "--grace-period=0", "--force", "--wait=false"]);
        let waited = place(&["wait", "--for=delete", CLUSTER_WIDE]);
        let steps = [place(&["delete", "apiservices"]), begun, killed, waited];
        assert_eq!(steps, [Some(0), Some(1), Some(2), Some(3)]);
        assert!(
            REMOVAL.iter().all(|step| step.contains(&OURS)),
            "what is not ours stays"
        );
    }
}

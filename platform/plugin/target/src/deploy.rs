//! Creates and removes the platform's objects on a cluster with the scripts of deploy/.

mod annotations;
mod arm;
mod availability;
mod bundle;
mod conditions;
mod error;
mod gateway;
mod objects;
mod ownership;
mod script;
mod start;
mod target;

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

pub use arm::Arm;
pub use availability::{LOST_NODE_WORKERS, kind_cluster_exists, kind_workers, remove_with_data};
pub use bundle::Bundle;
pub(crate) use conditions::kind_conditions;
pub use error::DeployError;
pub use objects::cluster_scoped_objects;
pub use ownership::{claim_for_user, is_disposable, name_for_user, require_disposable, stop_and_keep_data};
use script::Script;
pub use start::{INSTALL_WITH_ROLES, can_make_image, install, reach, start};
pub use target::{ClusterTarget, Flags, resolve};

use tally_core::Context;

/// The overlay for kind: it works with every policy of the platform; live autoscalers have their own overlays.
pub const DEFAULT_OVERLAY: &str = "scaling-threshold";
/// The image of every role.
pub const IMAGE: &str = "tally:dev";
/// etcd's image on kind.
pub const ETCD_IMAGE: &str = "tally-etcd:3.5";
/// Label selector for all of Tally's objects.
const TALLY_SELECTOR: &str = "app.kubernetes.io/part-of=tally";

/// The deploy/ directory: a checkout's, the user's own copy, or the one embedded in the binary.
#[derive(Clone, Debug)]
pub struct Deploy {
    dir: PathBuf,
    bundle: Bundle,
}

impl Deploy {
    /// Finds the user's deploy/; without one, unpacks `bundle`.
    ///
    /// # Errors
    /// If `$TALLY_DEPLOY_DIR` names something else, or the state directory cannot be written.
    pub fn locate(bundle: Bundle) -> Result<Self, DeployError> {
        if let Some(dir) = find_deploy_directory()? {
            return Ok(Self { dir, bundle });
        }
        let dir = bundle.unpack_directory();
        bundle
            .unpack(&dir)
            .map_err(|error| DeployError::Unpack(dir.clone(), error))?;
        Ok(Self { dir, bundle })
    }

    fn script(&self, path: &str) -> Script {
        Script::new(self.dir.join(path))
    }

    /// Creates or reuses the kind cluster of a target, so that it can run `arms`. Installs nothing on this machine.
    ///
    /// # Errors
    /// The last lines of the script's output.
    fn ensure_cluster(&self, name: &str, arms: &[Arm], cx: &dyn Context) -> Result<(), DeployError> {
        let mut up = self
            .script("kind/cluster.sh")
            .args(["up", "--name", name, "--no-install"]);
        if arms.iter().any(|arm| arm.chooses_availability()) {
            up = up.env(availability::VARIABLE, "on");
        }
        up.run(cx).map(|_| ())
    }

    /// Loads the images into the kind cluster `name`. With `build`, it builds them first.
    ///
    /// # Errors
    /// The last output lines of the script that failed.
    fn provide_images(&self, name: &str, build: bool, cx: &dyn Context) -> Result<(), DeployError> {
        if build {
            // Without a program, the script builds one from the checkout.
            let program = self.bundle.has_roles.then(current_exe).transpose()?;
            let program = program.as_deref().map(Path::to_string_lossy);
            self.script("image.sh")
                .args([IMAGE])
                .args(program.as_deref())
                .run(cx)?;
            self.script("kind/etcd/image.sh")
                .args([ETCD_IMAGE, name])
                .run(cx)?;
        }
        let load = ["load", IMAGE, ETCD_IMAGE, "--name", name];
        self.script("kind/cluster.sh").args(load).run(cx).map(|_| ())
    }

    /// Applies an overlay of `kind` or `eks`. Its roles stay stopped, because they would run with the overlay's configuration.
    fn apply(&self, target: &ClusterTarget, overlay: &str, cx: &dyn Context) -> Result<(), DeployError> {
        let provider = if target.kind_cluster.is_some() {
            "kind"
        } else {
            "eks"
        };
        let path = self.dir.join(provider).join("overlays").join(overlay);
        let path = path.to_string_lossy().into_owned();
        let arguments = [target.context.as_str(), &path, "--stopped"];
        self.script("apply.sh").args(arguments).run(cx).map(|_| ())
    }

    /// Removes a kind cluster, and the files that were unpacked for it.
    ///
    /// # Errors
    /// The last lines of the script's output.
    pub fn remove_cluster(&self, name: &str, cx: &dyn Context) -> Result<(), DeployError> {
        let down = self.script("kind/cluster.sh").args(["down", "--name", name]);
        down.run(cx)?;
        // A checkout or the user's own copy is not ours to remove.
        if self.dir != self.bundle.unpack_directory() {
            return Ok(());
        }
        std::fs::remove_dir_all(&self.dir).map_err(|error| DeployError::NotRemoved(self.dir.clone(), error))
    }
}

fn current_exe() -> Result<PathBuf, DeployError> {
    std::env::current_exe().map_err(DeployError::NoBinary)
}

/// The directory that `$TALLY_DEPLOY_DIR` names, or a deploy/ in or above the working directory or this program's.
fn find_deploy_directory() -> Result<Option<PathBuf>, DeployError> {
    if let Some(configured) = std::env::var_os("TALLY_DEPLOY_DIR").filter(|configured| !configured.is_empty())
    {
        let configured = PathBuf::from(configured);
        if !is_tally_deploy_directory(&configured) {
            return Err(DeployError::NoManifests(configured));
        }
        return Ok(Some(configured));
    }
    let search_roots = [std::env::current_dir().ok(), std::env::current_exe().ok()];
    // Anybody could have put scripts into a world-writable directory such as /tmp.
    let is_not_world_writable = |path: &&Path| path.metadata().is_ok_and(|dir| dir.mode() & 0o002 == 0);
    let ancestors = search_roots
        .iter()
        .flatten()
        .flat_map(|path| path.ancestors())
        .filter(is_not_world_writable);
    Ok(ancestors
        .map(|path| path.join("deploy"))
        .find(|dir| is_tally_deploy_directory(dir)))
}

/// Other projects have a deploy/ with such names too, and their scripts must not be run.
fn is_tally_deploy_directory(dir: &Path) -> bool {
    let namespaces = std::fs::read_to_string(dir.join("base/namespaces.yaml")).unwrap_or_default();
    dir.join("kind/cluster.sh").is_file() && namespaces.contains(objects::NAMESPACE_LABEL)
}

fn kubectl(context: &str) -> Script {
    Script::new(PathBuf::from("kubectl")).args(["--context", context])
}

//! The small file by which `status`, `calc`, `run --attach` and `down` find a platform that `up` started.

use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::config::Secret;
use crate::owner::other_owner;
use crate::private::{create_folder, open_private_for_append};

/// What is known of a running platform.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The gateway.
    pub http: SocketAddr,
    /// The supervisor's gRPC services.
    pub supervisor: SocketAddr,
    /// The supervisor's process id.
    pub process: u32,
    /// The data directory.
    pub data: PathBuf,
    /// The token for changing its functions, if Tally made it. One that the user chose is not stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deploy_token: Option<Secret>,
}

/// Where the state is kept: `$TALLY_STATE_DIR`, else `$XDG_STATE_HOME/tally`, else `~/.local/state/tally`.
#[derive(Clone, Debug)]
pub struct StateFile {
    path: PathBuf,
}

impl StateFile {
    /// The file in the folder that the environment names.
    pub fn locate() -> Self {
        let path_from_env = |name: &str| {
            std::env::var_os(name)
                .filter(|value| !value.is_empty())
                .map(PathBuf::from)
        };
        let folder = path_from_env("TALLY_STATE_DIR")
            .or_else(|| path_from_env("XDG_STATE_HOME").map(|path| path.join("tally")))
            .or_else(|| path_from_env("HOME").map(|path| path.join(".local/state/tally")))
            .unwrap_or_else(|| std::env::temp_dir().join("tally"));
        Self::in_folder(&folder)
    }

    /// The file in this state directory.
    pub fn in_folder(folder: &Path) -> Self {
        Self {
            path: folder.join("platform.json"),
        }
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Where a daemon's files go, beside the state.
    pub fn data_dir(&self) -> PathBuf {
        self.path.with_file_name("data")
    }

    /// The state, if there is one.
    ///
    /// # Errors
    /// A file that is there but cannot be read or understood; if it is not this user's, the error says whose it is.
    pub fn read(&self) -> std::io::Result<Option<State>> {
        match std::fs::read(&self.path) {
            Ok(bytes) => serde_json::from_slice(&bytes)
                .map(Some)
                .map_err(|error| std::io::Error::new(std::io::ErrorKind::InvalidData, error)),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => {
                let Some(owner) = other_owner(&self.path) else {
                    return Err(error);
                };
                let folder = self.path.parent().unwrap_or(&self.path).display();
                let problem =
                    format!("the platform in {folder} belongs to `{owner}`, and nobody else may use it");
                Err(std::io::Error::new(error.kind(), problem))
            }
            Err(error) => Err(error),
        }
    }

    /// Writes the state, replacing the old file atomically.
    ///
    /// # Errors
    /// If a file system call fails.
    pub fn write(&self, state: &State) -> std::io::Result<()> {
        if let Some(folder) = self.path.parent() {
            create_folder(folder)?;
        }
        let temp_path = self.path.with_extension("json.new");
        // Left over from an interrupted write.
        let _ignored = std::fs::remove_file(&temp_path);
        open_private_for_append(&temp_path)?.write_all(&serde_json::to_vec_pretty(state)?)?;
        std::fs::rename(temp_path, &self.path)
    }

    /// Removes the state; a missing file is not an error.
    ///
    /// # Errors
    /// If a file system call fails.
    pub fn remove(&self) -> std::io::Result<()> {
        match std::fs::remove_file(&self.path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => Ok(()),
        }
    }
}

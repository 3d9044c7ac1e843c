//! Remembers the platform that `tally up` left running on kind, so that other commands find it as they find a local one.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_local::StateFile;
use tally_model::PublicKeys;
use tally_platform_target::gateway::Client;

/// Of one request, which may go to a pod that no longer exists.
const TIMEOUT: Duration = Duration::from_secs(5);
/// How long the saved address may fail to respond before its platform counts as gone.
const GONE_AFTER: Duration = Duration::from_secs(15);

/// The file `cluster.json` in the state directory. Only its owner can read it.
#[derive(Serialize, Deserialize)]
pub(crate) struct ClusterState {
    /// The kubeconfig context.
    pub(crate) context: String,
    /// The gateway's address.
    pub(crate) http: SocketAddr,
    /// The platform's id, as published with its public keys.
    pub(crate) cluster: String,
    pub(crate) deploy_token: String,
}

impl ClusterState {
    /// An address beyond loopback is not saved, because it may be somebody else's when it is read.
    pub(crate) fn save(&self) -> io::Result<()> {
        if !self.http.ip().is_loopback() {
            return Ok(());
        }
        let path = state_file_path();
        if path.exists() && Self::read().is_none() {
            return Err(io::Error::other(format!(
                "Tally did not write {}",
                path.display()
            )));
        }

        let folder = path.parent().unwrap_or(Path::new("."));
        tally_local::create_folder(folder)?;
        let file = tempfile::NamedTempFile::new_in(folder)?;
        serde_json::to_writer(&file, self)?;
        file.persist(&path)?;
        Ok(())
    }

    /// The saved platform, if it is still the one that responds at its address.
    pub(crate) fn load_if_running() -> Option<Self> {
        let state = Self::read()?;
        let reply = Client::new(state.http, TIMEOUT)
            .get_retrying("/v1/keys", GONE_AFTER)
            .ok()?;
        let keys: PublicKeys = serde_json::from_slice(&reply.body).ok()?;
        (keys.cluster == state.cluster).then_some(state)
    }

    /// Removes the file if it is about this context.
    pub(crate) fn forget(context: &str) -> io::Result<()> {
        match Self::read() {
            Some(state) if state.context == context => std::fs::remove_file(state_file_path()),
            _ => Ok(()),
        }
    }

    fn read() -> Option<Self> {
        serde_json::from_slice(&std::fs::read(state_file_path()).ok()?).ok()
    }
}

fn state_file_path() -> PathBuf {
    StateFile::locate().path().with_file_name("cluster.json")
}

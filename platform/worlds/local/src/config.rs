//! The configuration that each process gets when it starts.

use std::net::SocketAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use tally_model::{NodeId, PlatformConfig};
use tally_process::Error;

use crate::disk_and_clock::DiskFaultSpec;

/// A random secret. The members of a platform need one to open streams to each other, which is passed on through pipes and
/// stored nowhere. Another is the token for deploying functions.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Secret(String);

impl Secret {
    pub(crate) fn new() -> Self {
        Self(format!("{:032x}", rand::random::<u128>()))
    }

    /// Its text.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret")
    }
}

/// The configuration of the supervisor.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SupervisorConfig {
    /// Where the platform keeps its files; the folder exists, and is empty or left by an earlier run of this platform.
    pub data: PathBuf,
    pub platform: PlatformConfig,
    /// Where the gateway listens; port 0 for any.
    pub http: SocketAddr,
    /// Where the supervisor's own services listen; port 0 for any.
    pub grpc: SocketAddr,
    /// The id of its parent process, whose exit stops it; none for a daemon.
    pub parent: Option<u32>,
}

/// The configuration of the control plane.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ControlPlaneConfig {
    /// See [`SupervisorConfig::data`].
    pub data: PathBuf,
    pub platform: PlatformConfig,
    /// Where the gateway listens; fixed after the first start, so that clients find it again.
    pub http: SocketAddr,
    /// Where the gRPC services listen; also fixed after the first start.
    pub grpc: SocketAddr,
    /// Where the supervisor's cluster service listens.
    pub supervisor: SocketAddr,
    /// Name of this platform, part of everything signed: 32 hexadecimal digits.
    pub cluster: String,
    /// See [`Secret`].
    pub secret: Secret,
    /// The supervisor's process id. This process exits when the supervisor does.
    pub parent: u32,
    /// A disk fault that is active when it starts.
    #[serde(default)]
    pub(crate) disk: Option<DiskFaultSpec>,
    /// How many milliseconds its wall clock is ahead; behind, if negative.
    #[serde(default)]
    pub(crate) clock: i64,
}

/// The configuration of all pods: the `config` of a `PodSpec`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PodConfig {
    pub platform: PlatformConfig,
    /// See [`ControlPlaneConfig::cluster`].
    pub cluster: String,
    /// See [`Secret`].
    pub secret: Secret,
    /// Where observations are written.
    pub data: PathBuf,
}

/// The configuration of a worker or a replica.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeConfig {
    pub node: NodeId,
    /// Distinguishes it from earlier members with the same node id.
    pub incarnation: u32,
    /// The configuration that all pods share.
    pub pod: PodConfig,
    /// The supervisor's process id. This process exits when the supervisor does.
    pub parent: u32,
}

/// The 16 bytes of a cluster name.
pub(crate) fn cluster_bytes(name: &str) -> Result<[u8; 16], Error> {
    tally_process::cluster_bytes(name).ok_or_else(|| Error::Config(format!("`{name}` is not a cluster name")))
}

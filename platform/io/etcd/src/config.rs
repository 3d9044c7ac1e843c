//! Where etcd is.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// How a platform finds its metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct EtcdConfig {
    /// `http://host:port` of each member. No TLS: etcd is protected by a network policy, as the queue is.
    pub endpoints: Vec<String>,
    /// Prepended to every key in etcd and hidden from callers, so that several platforms can share one etcd.
    pub prefix: String,
    /// Timeout of a call that does not wait for changes.
    pub timeout: Duration,
}

impl Default for EtcdConfig {
    /// One member on this host, at the default port.
    fn default() -> Self {
        Self {
            endpoints: vec!["http://127.0.0.1:2379".to_owned()],
            prefix: "tally/".to_owned(),
            timeout: Duration::from_secs(5),
        }
    }
}

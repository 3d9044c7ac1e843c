//! Asks nodes for their health (grpc.health.v1) and their identity.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tally_model::NodeId;
use tally_wire::services::DescribeRequest;
use tally_wire::services::node_client::NodeClient;
use tonic::transport::{Channel, Endpoint};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use crate::Error;

/// Connections kept for probing. Beyond that, the address that sorts first is dropped.
const MAX_CHANNELS: usize = 1_024;

/// The identity that a node reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    pub node: NodeId,
    /// Distinguishes it from earlier members with the same id.
    pub incarnation: u32,
    /// Its public key, hexadecimal.
    pub public_key: String,
    /// Resident bytes.
    pub rss: u64,
}

/// What a probe found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// It reports SERVING.
    Serving,
    /// There is no connection, or it reports NOT_SERVING.
    Refused,
    /// The probe timed out.
    TimedOut,
}

/// Probes nodes over cached connections.
#[derive(Clone, Debug, Default)]
pub struct Probe {
    channels: Arc<Mutex<BTreeMap<String, Channel>>>,
}

impl Probe {
    fn channel(&self, address: &str) -> Result<Channel, Error> {
        let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(channel) = channels.get(address) {
            return Ok(channel.clone());
        }
        let channel = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|source| Error::Connect {
                address: address.into(),
                source,
            })?
            .connect_timeout(Duration::from_secs(1))
            .connect_lazy();
        if channels.len() >= MAX_CHANNELS {
            channels.pop_first();
        }
        channels.insert(address.to_owned(), channel.clone());
        Ok(channel)
    }

    /// Drops the connection to an address that will not be probed again.
    pub fn forget(&self, address: &str) {
        self.channels
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .remove(address);
    }

    /// Asks the node at `address` for its health and waits at most `timeout`.
    pub async fn health(&self, address: &str, timeout: Duration) -> Health {
        let request = async {
            let mut client = HealthClient::new(self.channel(address)?);
            let reply = client
                .check(HealthCheckRequest {
                    // The empty name asks about the server as a whole.
                    service: String::new(),
                })
                .await
                .map_err(Error::call("Check"))?;
            Ok::<_, Error>(reply.into_inner().status() == ServingStatus::Serving)
        };
        match tokio::time::timeout(timeout, request).await {
            Ok(Ok(true)) => Health::Serving,
            Ok(Ok(false) | Err(_)) => Health::Refused,
            Err(_elapsed) => Health::TimedOut,
        }
    }

    /// Requests the identity of the node at `address`. A warm spare takes the `expected` node id and incarnation, and responds
    /// from the next call on.
    ///
    /// # Errors
    /// If the connection fails, `timeout` elapses, or the response is invalid.
    pub async fn describe(
        &self,
        address: &str,
        expected: Option<(NodeId, u32)>,
        timeout: Duration,
    ) -> Result<Description, Error> {
        let call = "Describe";
        let message = expected.map_or_else(DescribeRequest::default, |(node, incarnation)| DescribeRequest {
            node: node.to_string(),
            incarnation,
        });

        let request = async {
            let mut client = NodeClient::new(self.channel(address)?);
            let reply = client
                .describe(message)
                .await
                .map_err(Error::call(call))?
                .into_inner();
            let node = reply.node.parse().map_err(|error| Error::Answer {
                call,
                what: format!("node `{}`: {error}", reply.node),
            })?;
            Ok(Description {
                node,
                incarnation: reply.incarnation,
                public_key: reply.public_key,
                rss: reply.rss,
            })
        };

        tokio::time::timeout(timeout, request)
            .await
            .map_err(|_| Error::Late { call })?
    }
}

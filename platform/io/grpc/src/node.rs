//! What every worker and replica serves: its identity, its health, its streams.
//!
//! Experiments also inject faults through this service. The protobuf schema calls a fault a `Harm`, and Byzantine
//! behaviour a `Lie`.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::Stream;
use tally_model::NodeId;
use tally_wire::services::harm::What;
use tally_wire::services::node_client::NodeClient;
use tally_wire::services::node_server::{Node, NodeServer as WireServer};
use tally_wire::services::{DescribeReply, DescribeRequest, Frame, Harm, HarmCount, HarmReply, HarmRequest};
use tonic::transport::Endpoint;
use tonic::{Request, Response, Status, Streaming};

use crate::Streams;
use crate::streams::{MAX_FRAME_BYTES, authenticated_request, presented_term};

/// Timeout of a call that injects or queries faults.
const FAULT_TIMEOUT: Duration = Duration::from_secs(2);

/// A node's identity.
#[derive(Clone, Debug)]
pub struct Identity {
    pub node: NodeId,
    /// Distinguishes it from earlier members with the same id.
    pub incarnation: u32,
    /// Its public key, hexadecimal.
    pub public_key: String,
    /// Reads this process's resident bytes.
    pub rss: fn() -> u64,
}

/// Turns on Byzantine behaviour in a node during an experiment.
pub trait ByzantineSwitch: std::fmt::Debug + Send + Sync {
    /// Starts the behaviour that `spec` describes.
    ///
    /// # Errors
    /// If the behaviour is unknown, or the node cannot accept the fault now.
    fn begin(&self, fault: &Harm, spec: &str) -> Result<(), Status>;

    /// The effects of each Byzantine fault so far.
    fn counts(&self) -> Vec<HarmCount>;
}

/// The node service.
#[derive(Debug)]
pub struct NodeServer {
    identity: Identity,
    streams: Streams,
    byzantine: Option<Arc<dyn ByzantineSwitch>>,
}

impl NodeServer {
    /// A tonic service for this node. Without `byzantine` it rejects Byzantine faults.
    pub fn service(
        identity: Identity,
        streams: Streams,
        byzantine: Option<Arc<dyn ByzantineSwitch>>,
    ) -> WireServer<Self> {
        let server = Self {
            identity,
            streams,
            byzantine,
        };
        WireServer::new(server).max_decoding_message_size(MAX_FRAME_BYTES)
    }
}

#[tonic::async_trait]
impl Node for NodeServer {
    async fn describe(&self, _: Request<DescribeRequest>) -> Result<Response<DescribeReply>, Status> {
        self.streams.delay_control_call().await;
        Ok(Response::new(DescribeReply {
            node: self.identity.node.to_string(),
            incarnation: self.identity.incarnation,
            public_key: self.identity.public_key.clone(),
            process: std::process::id(),
            rss: (self.identity.rss)(),
        }))
    }

    type ExchangeStream = Pin<Box<dyn Stream<Item = Result<Frame, Status>> + Send>>;

    async fn exchange(
        &self,
        request: Request<Streaming<Frame>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        if !self.streams.is_authorized(request.metadata()) {
            return Err(Status::unauthenticated(
                "only members of this platform may connect",
            ));
        }
        let term = presented_term(request.metadata());
        if !self.streams.shared.admits(term) {
            return Err(Status::failed_precondition("a later scheduler has taken over"));
        }
        let frames = self.streams.accept(request.into_inner(), term);
        Ok(Response::new(Box::pin(frames)))
    }

    async fn harm(&self, request: Request<HarmRequest>) -> Result<Response<HarmReply>, Status> {
        if !self.streams.is_authorized(request.metadata()) {
            return Err(Status::unauthenticated(
                "only members of this platform can do that",
            ));
        }

        for fault in request.into_inner().harms {
            let duration = Duration::from_millis(fault.for_millis);
            match &fault.what {
                Some(What::Network(spec)) => {
                    let spec = serde_json::from_str(spec).map_err(|error| {
                        Status::invalid_argument(format!("fault `{}`: {error}", fault.name))
                    })?;
                    self.streams
                        .inject_fault(&fault.name, spec, duration, fault.seed)?;
                }
                Some(What::Lie(spec)) => {
                    let byzantine = self.byzantine.as_deref().ok_or_else(|| {
                        Status::failed_precondition("it was not started as one that can lie")
                    })?;
                    byzantine.begin(&fault, spec)?;
                }
                None => return Err(Status::invalid_argument("unknown kind of fault")),
            }
        }

        let byzantine_counts = self.byzantine.iter().flat_map(|byzantine| byzantine.counts());
        let counts = self
            .streams
            .fault_counts()
            .into_iter()
            .chain(byzantine_counts)
            .collect();
        Ok(Response::new(HarmReply { counts }))
    }
}

/// Injects faults into the member at `address`, or only queries the effects of earlier ones. `secret` is that of its platform,
/// if it has one.
///
/// # Errors
/// If the member refuses, or there is no connection.
pub async fn send_faults(
    address: &str,
    secret: Option<&str>,
    request: HarmRequest,
) -> Result<HarmReply, Status> {
    let to_unavailable = |error: tonic::transport::Error| Status::unavailable(format!("{address}: {error}"));
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .map_err(to_unavailable)?
        .connect_timeout(FAULT_TIMEOUT)
        .timeout(FAULT_TIMEOUT);
    let mut client = NodeClient::new(
        crate::transport::connect(&endpoint)
            .await
            .map_err(to_unavailable)?,
    );
    let reply = client.harm(authenticated_request(request, secret)).await?;
    Ok(reply.into_inner())
}

//! What a warm spare serves until it is given an identity.
//!
//! A warm spare is a process that is started in advance, so that it can replace a failed worker or replica at once.

use std::io;

use tally_model::NodeId;
use tally_wire::services::node_server::{Node, NodeServer};
use tally_wire::services::{DescribeReply, DescribeRequest, Frame, HarmReply, HarmRequest};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

/// Forwards the node id and incarnation that a `Describe` call assigns to the spare.
struct Spare(mpsc::Sender<(NodeId, u32)>);

fn not_a_member<T>() -> Result<T, Status> {
    Err(Status::unavailable("this spare is not a member yet"))
}

#[tonic::async_trait]
impl Node for Spare {
    async fn describe(&self, request: Request<DescribeRequest>) -> Result<Response<DescribeReply>, Status> {
        let DescribeRequest { node, incarnation } = request.into_inner();
        if let Ok(node @ (NodeId::Worker(_) | NodeId::Replica(..))) = node.parse() {
            // Only the first identity counts.
            let _ = self.0.try_send((node, incarnation));
        }
        not_a_member()
    }

    type ExchangeStream = futures::stream::Empty<Result<Frame, Status>>;

    async fn exchange(&self, _: Request<Streaming<Frame>>) -> Result<Response<Self::ExchangeStream>, Status> {
        not_a_member()
    }

    async fn harm(&self, _: Request<HarmRequest>) -> Result<Response<HarmReply>, Status> {
        not_a_member()
    }
}

/// Serves until a `Describe` call names a node id and an incarnation, and returns them with the listener. Open connections
/// are closed, so that the caller's next attempt reaches the member's own server.
///
/// # Errors
/// If the listener cannot be used.
pub async fn await_identity(listener: TcpListener) -> io::Result<((NodeId, u32), TcpListener)> {
    // Only a standard listener can be cloned. The temporary server consumes the clone.
    let listener = listener.into_std()?;
    let incoming = crate::incoming(TcpListener::from_std(listener.try_clone()?)?);
    let (sender, mut identities) = mpsc::channel(1);
    let shutdown = CancellationToken::new();
    let router = tonic::transport::Server::builder().add_service(NodeServer::new(Spare(sender)));
    tokio::spawn(crate::serve(router, incoming, &shutdown));
    let _stop_on_return = shutdown.drop_guard();
    let identity = identities
        .recv()
        .await
        .ok_or_else(|| io::Error::other("the spare's server ended"))?;
    Ok((identity, TcpListener::from_std(listener)?))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn a_spare_takes_the_first_identity_of_a_member_and_keeps_its_port() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let spare = tokio::spawn(await_identity(listener));
        let member = ("add-1/replica-2".parse().unwrap(), 3);
        let probe = crate::Probe::default();
        for expected in [None, Some((NodeId::Control, 1)), Some(member)] {
            probe
                .describe(&address.to_string(), expected, Duration::from_mins(1))
                .await
                .unwrap_err();
        }
        let (identity, listener) = spare.await.unwrap().unwrap();
        assert_eq!((identity, listener.local_addr().unwrap()), (member, address));
    }
}

//! A client's connection, the matching connection from the proxy to the program, and what a fault does to both.

use tokio::net::TcpStream;
use tokio::sync::watch::Receiver;

use crate::fault::{Direction, NetworkFault};
use crate::link::{Faults, Link};
use crate::relay::{Flow, relay};
use crate::upstream::reach;

/// Bytes between the relays of a connection and the part that reads its HTTP.
const PIPE_CAPACITY: usize = 64 << 10;

/// How a connection ends.
enum End {
    /// Both directions were closed normally.
    Closed,
    /// One side is gone, so the other gets a reset.
    Failed,
    /// These faults reset both sides.
    Reset(Faults),
    /// These faults end the program's side; the client is not notified.
    HalfOpen(Faults),
}

/// Serves a client until it, the program or the link ends the connection.
pub(crate) async fn serve(link: &Link, mut client: TcpStream, number: u64) {
    let mut fault_watch = link.watch_faults();
    let faults_at_connect = fault_watch.borrow_and_update().clone();
    let mut program = None;

    let forwarding = async {
        let connected = program.insert(reach(link, number).await?);
        link.status.update(|status| status.reached += 1);
        let (from_client, to_client) = client.split();
        let upstream = Flow {
            upstream: true,
            connection: number,
        };
        let downstream = Flow {
            upstream: false,
            ..upstream
        };
        if !link.route.is_http {
            let (from_program, to_program) = connected.split();
            return tokio::try_join!(
                relay(link, upstream, from_client, to_program),
                relay(link, downstream, from_program, to_client),
            )
            .map(drop);
        }

        // The relays sit between the client and the HTTP handler, so network faults also affect an injected response.
        let (relay_end, http_end) = tokio::io::duplex(PIPE_CAPACITY);
        let (responses, requests) = tokio::io::split(relay_end);
        tokio::try_join!(
            relay(link, upstream, from_client, requests),
            relay(link, downstream, responses, to_client),
            Box::pin(crate::http::serve(link, number, http_end, &mut program)),
        )
        .map(drop)
    };
    let end = tokio::select! {
        biased;
        end = until_broken(&mut fault_watch, &faults_at_connect) => end,
        forwarded = forwarding => if forwarded.is_ok() { End::Closed } else { End::Failed },
    };

    match end {
        End::Closed => return,
        End::Failed => {
            // A reset does not cross a partition either.
            let is_partitioned =
                |active: &Faults| active.any(|fault| fault == NetworkFault::Blackhole(Direction::Both));
            let _healed = fault_watch.wait_for(|active| !is_partitioned(active)).await;
        }
        End::Reset(faults) => faults.record_affected(number, 0),
        End::HalfOpen(faults) => {
            faults.record_affected(number, 0);
            program = None;
            // The client is reset only once one of these faults has ended.
            let _healed = fault_watch
                .wait_for(|active| !faults.without(active).0.is_empty())
                .await;
        }
    }

    // Closing a socket with a linger time of zero sends a reset.
    for stream in program.iter().chain([&client]) {
        // If the reset cannot be set up, the socket is closed normally, which ends the connection too.
        let _closes = stream.set_zero_linger();
    }
}

/// Waits until the link breaks a connection that was made while the faults `faults_at_connect` were active.
async fn until_broken(fault_watch: &mut Receiver<Faults>, faults_at_connect: &Faults) -> End {
    loop {
        let active = fault_watch.borrow_and_update().clone();
        let resets = active.only(|fault| matches!(fault, NetworkFault::Refuse | NetworkFault::Reset));
        // A half-open fault spares the connections that were made after it began.
        let half_open = active
            .only(|fault| fault == NetworkFault::HalfOpen)
            .without(faults_at_connect);
        if !resets.0.is_empty() {
            return End::Reset(resets);
        }
        if !half_open.0.is_empty() {
            return End::HalfOpen(half_open);
        }
        let is_link_gone = fault_watch.changed().await.is_err();
        if is_link_gone {
            return End::Reset(resets);
        }
    }
}

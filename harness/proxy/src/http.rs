//! Follows the HTTP/1.x requests of a connection, and applies the faults to each. All other bytes pass unchanged.
//!
//! Requests are handled one at a time, so pipelined ones keep their order.

mod head;
mod input;

use std::io;
use std::pin::pin;

use http::StatusCode;
use tokio::io::{AsyncWriteExt as _, DuplexStream, ReadHalf, WriteHalf};
use tokio::net::{TcpStream, tcp};

use self::head::{RequestHead, parse_request, parse_response};
use self::input::{Input, Interruption};
use crate::http_fault::OtherProtocol;
use crate::link::Link;
use crate::upstream::reach;

const INJECTED_BODY: &str = "injected by Tally\n";

/// How a connection goes on.
enum Next {
    Request(RequestHead),
    /// It waits for a request.
    Idle,
    /// All further bytes are passed on. The value is the protocol to report, if it may carry requests that faults
    /// cannot reach; it is `None` for WebSocket, for example.
    Tunnel(Option<OtherProtocol>),
    /// The client gets nothing more.
    Close,
}

struct Connection<'a> {
    link: &'a Link,
    number: u64,
    requests: Input<ReadHalf<DuplexStream>>,
    to_client: WriteHalf<DuplexStream>,
    /// The connection to the program. A fault that affects a request closes it, and forwarding reopens it.
    program: &'a mut Option<TcpStream>,
}

/// Serves the connection with this `number` until it ends.
///
/// # Errors
/// If the program resets its connection, or cannot be reached.
pub(crate) async fn serve(
    link: &Link,
    number: u64,
    client: DuplexStream,
    program: &mut Option<TcpStream>,
) -> io::Result<()> {
    let (from_client, to_client) = tokio::io::split(client);
    let mut connection = Connection {
        link,
        number,
        requests: Input::new(from_client),
        to_client,
        program,
    };

    let result = connection.run().await;
    if result.is_err() {
        // What the program sent before its reset is still on the way to the client.
        tokio::task::yield_now().await;
    }
    result
}

impl Connection<'_> {
    async fn run(&mut self) -> io::Result<()> {
        let mut next = Next::Idle;
        loop {
            next = match next {
                Next::Idle => self.await_request().await?,
                Next::Request(request) => self.handle(&request).await?,
                Next::Tunnel(protocol) => return self.tunnel(protocol).await,
                Next::Close => {
                    *self.program = None;
                    self.to_client.shutdown().await?;
                    // Closing with unread input would reset the connection, and the client could lose its response.
                    return self.requests.pass_rest(&mut tokio::io::sink(), || ()).await;
                }
            };
        }
    }

    async fn await_request(&mut self) -> io::Result<Next> {
        loop {
            match parse_request(&self.requests.buffer) {
                Ok(Some(request)) => return Ok(Next::Request(request)),
                Ok(None) => {}
                Err(protocol) => return Ok(Next::Tunnel(Some(protocol))),
            }

            let has_more = match self.program.as_ref() {
                None => self.requests.fill().await?,
                Some(program) => {
                    // Watch the program too: it may close the connection, or send bytes without a request.
                    let mut first_byte = [0];
                    tokio::select! {
                        biased;
                        peeked = program.peek(&mut first_byte) => return Ok(match (peeked?, first_byte) {
                            (0, _) => Next::Close,
                            // An HTTP server may say `408 Request Timeout` before it closes an idle connection.
                            (_, [b'H']) => Next::Tunnel(None),
                            _ => Next::Tunnel(Some(OtherProtocol::Unknown)),
                        }),
                        has_more = self.requests.fill() => has_more?,
                    }
                }
            };
            if !has_more {
                // The client has stopped sending. A tunnel passes on any incomplete head, and the end of the stream.
                return Ok(if self.program.is_some() {
                    Next::Tunnel(None)
                } else {
                    Next::Close
                });
            }
        }
    }

    async fn handle(&mut self, request: &RequestHead) -> io::Result<Next> {
        let treatment = self.link.http_faults.treat(&request.method, &request.path);
        if treatment.status.is_some() || !treatment.delays.is_empty() {
            // The program would close a silent connection after a while, or give it a worker that others need.
            *self.program = None;
        }

        for (delay, mut is_healed) in treatment.delays {
            let due = self.link.now().saturating_add(delay.as_nanos() as u64);
            tokio::select! {
                () = self.link.clock.until(due) => {}
                () = async { let _healed = is_healed.wait_for(|is_healed| *is_healed).await; } => {}
            }
        }
        match treatment.status {
            Some(status) => self.inject_response(request, status).await,
            None => self.forward(request).await,
        }
    }

    async fn inject_response(&mut self, request: &RequestHead, status: u16) -> io::Result<Next> {
        // A client that waits for `100 Continue` may send its body or not, so its next request could not be found.
        let mut discarded = tokio::io::sink();
        let is_request_consumed = !request.awaits_continue
            && self
                .requests
                .pass_message(request.length, request.body, &mut discarded)
                .await
                .is_ok();
        let stays_open = is_request_consumed && request.keeps_alive;

        let reason = StatusCode::from_u16(status)
            .ok()
            .and_then(|code| code.canonical_reason());
        let response = format!(
            "HTTP/1.1 {status} {}\r\nContent-Type: text/plain\r\nContent-Length: {}\r\n{}\r\n{}",
            reason.unwrap_or("Error"),
            INJECTED_BODY.len(),
            if stays_open { "" } else { "Connection: close\r\n" },
            if request.method == "HEAD" {
                ""
            } else {
                INJECTED_BODY
            },
        );
        self.to_client.write_all(response.as_bytes()).await?;
        Ok(if stays_open { Next::Idle } else { Next::Close })
    }

    /// Passes on a request and its response. The two overlap, because a server may respond before it has the whole body.
    async fn forward(&mut self, request: &RequestHead) -> io::Result<Next> {
        let link = self.link;
        let (from_program, mut to_program) = ensure_connected(self.program, link, self.number).await?.split();
        let to_client = &mut self.to_client;
        let mut receive = pin!(async move {
            let mut responses = Input::new(from_program);
            let next = pass_response(&mut responses, to_client, request).await?;
            io::Result::Ok((next, responses))
        });

        let is_sent = {
            let mut send = pin!(pass_request(&mut self.requests, &mut to_program, request, link));
            tokio::select! {
                biased;
                is_sent = &mut send => is_sent,
                // The response ended before the request did. The connection is reused only if the request completes
                // too.
                received = &mut receive => return Ok(match received? {
                    (Next::Idle, mut responses) => tokio::select! {
                        biased;
                        is_sent = send => if is_sent { Next::Idle } else { Next::Close },
                        _closed = responses.fill() => Next::Close,
                    },
                    (Next::Close, _) => Next::Close,
                    (next, _) => if send.await { next } else { Next::Close },
                }),
            }
        };
        if !is_sent {
            return receive.await.map(|_| Next::Close);
        }

        // The program must learn of a client that leaves, or it would go on with a long poll or a stream.
        if self.requests.buffer.is_empty() {
            let has_more = tokio::select! {
                biased;
                received = &mut receive => return received.map(|(next, _)| next),
                has_more = self.requests.fill() => has_more?,
            };
            if !has_more {
                let _has_closed = to_program.shutdown().await;
            }
        }
        receive.await.map(|(next, _)| next)
    }

    async fn tunnel(&mut self, protocol: Option<OtherProtocol>) -> io::Result<()> {
        let link = self.link;
        let (mut from_program, mut to_program) =
            ensure_connected(self.program, link, self.number).await?.split();
        let note_protocol = || {
            if let Some(protocol) = protocol {
                link.http_faults.note_other(protocol);
            }
        };
        let to_client = &mut self.to_client;
        let downstream = async {
            tokio::io::copy(&mut from_program, to_client).await?;
            to_client.shutdown().await
        };
        tokio::try_join!(
            self.requests.pass_rest(&mut to_program, note_protocol),
            downstream
        )
        .map(drop)
    }
}

/// The connection to the program, which is opened again if a fault has closed it.
async fn ensure_connected<'a>(
    program: &'a mut Option<TcpStream>,
    link: &Link,
    number: u64,
) -> io::Result<&'a mut TcpStream> {
    let stream = match program.take() {
        Some(stream) => stream,
        None => reach(link, number).await?,
    };
    Ok(program.insert(stream))
}

/// Forwards a request, and returns whether another can follow. A failed write is not an error, because a program that
/// stops reading may still have sent a response.
async fn pass_request(
    requests: &mut Input<ReadHalf<DuplexStream>>,
    to_program: &mut tcp::WriteHalf<'_>,
    request: &RequestHead,
    link: &Link,
) -> bool {
    let passed = requests
        .pass_message(request.length, request.body, to_program)
        .await;
    // If the end of the request cannot be found, the program gets all remaining bytes as they are.
    let _has_closed = match &passed {
        Ok(()) | Err(Interruption::Failed(_)) => Ok(()),
        Err(Interruption::Closed) => requests.pass_rest(to_program, || ()).await,
        Err(Interruption::Malformed) => {
            let note_protocol = || link.http_faults.note_other(OtherProtocol::Unknown);
            requests.pass_rest(to_program, note_protocol).await
        }
    };
    passed.is_ok()
}

/// Passes on the response to `request`, with any informational ones before it, and whatever was read beyond it.
async fn pass_response(
    responses: &mut Input<tcp::ReadHalf<'_>>,
    to_client: &mut WriteHalf<DuplexStream>,
    request: &RequestHead,
) -> io::Result<Next> {
    let tunnel_unknown = Next::Tunnel(Some(OtherProtocol::Unknown));
    let next = loop {
        let head = match parse_response(&responses.buffer, request) {
            Ok(Some(head)) => head,
            Ok(None) => {
                if responses.fill().await? {
                    continue;
                }
                break Next::Close;
            }
            Err(_) => break tunnel_unknown,
        };
        // After `101 Switching Protocols` or a successful `CONNECT`, the connection no longer carries HTTP/1.x.
        let is_connect_accepted = request.method == "CONNECT" && (200..300).contains(&head.status);
        if head.status == 101 || is_connect_accepted {
            break Next::Tunnel(request.offers_http2.then_some(OtherProtocol::Http2));
        }

        match responses.pass_message(head.length, head.body, to_client).await {
            // An informational response: the final one is still to come.
            Ok(()) if head.status < 200 => {}
            Ok(()) => break Next::Idle,
            Err(Interruption::Closed) => break Next::Close,
            Err(Interruption::Malformed) => break tunnel_unknown,
            Err(Interruption::Failed(error)) => return Err(error),
        }
    };

    to_client.write_all(&responses.buffer).await?;
    Ok(next)
}

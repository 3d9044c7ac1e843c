//! A running server, and a client that writes bytes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tally_http::{GatewayHandle, PlatformStatus, StatusSource, serve};
use tally_model::{
    AnswerMessage, Delivery, Depth, Instant, Limits, Machine, Outcome, Put, QueueName, Receipt,
    RequestMessage, SetRecord, Timing, Versioned,
};
use tally_roles::gateway::{Gateway, GatewayCommand, GatewayEvent};
use tally_roles::port::{PortCommand, PortError, PortEvent};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

struct EmptyStatus;

impl StatusSource for EmptyStatus {
    fn status(&self) -> PlatformStatus {
        PlatformStatus::default()
    }
    fn sets(&self) -> Vec<SetRecord> {
        Vec::new()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Port {
    Queue,
    Store,
}

/// A server in front of a gateway. The test stands in for the scheduler.
pub(crate) struct TestServer {
    pub(crate) address: SocketAddr,
    pub(crate) gateway_handle: GatewayHandle,
    broken: Arc<Mutex<Option<Port>>>,
    answers: mpsc::UnboundedSender<AnswerMessage>,
    pub(crate) inbound: mpsc::UnboundedReceiver<RequestMessage>,
}

impl TestServer {
    /// Starts one on the loopback.
    pub(crate) async fn start(limits: Limits) -> Self {
        Self::start_with(limits, None).await
    }

    /// Starts a server with a port that fails from the beginning.
    pub(crate) async fn start_with(limits: Limits, broken: Option<Port>) -> Self {
        let (server, events, answers, clock) = Self::build(limits, broken).await;
        let fake = Fake {
            gateway: Gateway::new(limits, Timing::default()),
            gateway_handle: server.gateway_handle.clone(),
            store: BTreeMap::new(),
            sent: answers.sent,
            broken: Arc::clone(&server.broken),
        };
        tokio::spawn(drive(fake, clock, events, answers.outbound));
        server
    }

    /// Starts a server without a gateway: its events stay in the channel.
    pub(crate) async fn without_gateway(limits: Limits) -> (Self, mpsc::Receiver<GatewayEvent>) {
        let (server, events, ..) = Self::build(limits, None).await;
        (server, events)
    }

    async fn build(
        limits: Limits,
        broken: Option<Port>,
    ) -> (
        Self,
        mpsc::Receiver<GatewayEvent>,
        QueueEnds,
        impl Fn() -> Instant + Send + 'static,
    ) {
        let began = tokio::time::Instant::now();
        let clock = move || Instant::from_nanos(1) + began.elapsed();
        let (gateway_handle, events) = GatewayHandle::new(limits, Arc::new(clock), Arc::new(EmptyStatus));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(serve(listener, gateway_handle.clone(), std::future::pending()));
        let (answers, outbound) = mpsc::unbounded_channel();
        let (sent, inbound) = mpsc::unbounded_channel();
        let server = Self {
            address,
            gateway_handle,
            broken: Arc::new(Mutex::new(broken)),
            answers,
            inbound,
        };
        (server, events, QueueEnds { sent, outbound }, clock)
    }

    /// From now on every call of this port fails; with `None`, no call does.
    pub(crate) fn fail(&self, port: Option<Port>) {
        *self.broken.lock().unwrap() = port;
    }

    /// What the scheduler would do: takes the next request and answers it.
    pub(crate) async fn answer(&mut self, outcome: Outcome) -> AnswerMessage {
        let request = self.inbound.recv().await.unwrap();
        let answer = AnswerMessage {
            id: request.id,
            outcome,
            tasks: Vec::new(),
            accepted: request.accepted,
            folded: request.accepted,
            tag: request.tag,
            detail: None,
            output: None,
        };
        self.answers.send(answer.clone()).unwrap();
        answer
    }

    pub(crate) async fn connect(&self) -> Client {
        Client {
            socket: TcpStream::connect(self.address).await.unwrap(),
        }
    }

    /// One request on a connection of its own; the whole response.
    pub(crate) async fn send(&self, request: impl AsRef<[u8]>) -> Reply {
        let mut client = self.connect().await;
        client.write(request).await;
        client.read_to_end().await
    }

    /// Posts JSON with further header lines, each ending in CRLF.
    pub(crate) async fn post(&self, path: &str, headers: &str, body: &str) -> Reply {
        self.send(post(path, headers, body)).await
    }

    pub(crate) async fn get(&self, path: &str) -> Reply {
        self.send(format!(
            "GET {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n"
        ))
        .await
    }
}

pub(crate) fn post(path: &str, headers: &str, body: &str) -> String {
    let kind = if headers.to_lowercase().contains("content-type") {
        ""
    } else {
        "content-type: application/json\r\n"
    };
    let length = body.len();
    format!(
        "POST {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n{kind}{headers}content-length: {length}\r\n\r\n{body}"
    )
}

/// The gateway's ends of the queues.
struct QueueEnds {
    sent: mpsc::UnboundedSender<RequestMessage>,
    outbound: mpsc::UnboundedReceiver<AnswerMessage>,
}

struct Fake {
    gateway: Gateway,
    gateway_handle: GatewayHandle,
    store: BTreeMap<String, String>,
    sent: mpsc::UnboundedSender<RequestMessage>,
    broken: Arc<Mutex<Option<Port>>>,
}

async fn drive(
    mut fake: Fake,
    clock: impl Fn() -> Instant,
    mut events: mpsc::Receiver<GatewayEvent>,
    mut outbound: mpsc::UnboundedReceiver<AnswerMessage>,
) {
    let mut out = Vec::new();
    loop {
        fake.execute(clock(), &mut out);
        let pause = fake
            .gateway
            .deadline()
            .map_or(Duration::from_hours(1), |d| d.at.since(clock()));
        tokio::select! {
            event = events.recv() => match event {
                Some(event) => fake.gateway.handle(clock(), event, &mut out),
                None => return,
            },
            Some(answer) = outbound.recv() => {
                let body = serde_json::to_string(&answer).unwrap();
                let delivery = Delivery { body, receipt: Receipt("1".into()), received: 1 };
                let event = PortEvent::Received(QueueName::Outbound, Ok(vec![delivery]));
                fake.gateway.handle(clock(), GatewayEvent::Port(event), &mut out);
            }
            () = tokio::time::sleep(pause) => fake.gateway.wake(clock(), &mut out),
        }
    }
}

impl Fake {
    fn execute(&mut self, now: Instant, out: &mut Vec<GatewayCommand>) {
        while !out.is_empty() {
            for command in std::mem::take(out) {
                if let Some(event) = self
                    .gateway_handle
                    .execute(command)
                    .and_then(|command| self.port(command))
                {
                    self.gateway.handle(now, GatewayEvent::Port(event), out);
                }
            }
        }
    }

    fn port(&mut self, command: PortCommand) -> Option<PortEvent> {
        let versioned = |value: &String| Versioned {
            value: value.clone(),
            version: 1,
        };
        let broken = *self.broken.lock().unwrap();
        let port_error = || PortError {
            transient: false,
            message: "the disk is on fire".into(),
        };
        Some(match command {
            PortCommand::Send { token, .. } if broken == Some(Port::Queue) => {
                PortEvent::Sent(token, Err(port_error()))
            }
            PortCommand::Depth { queue } if broken == Some(Port::Queue) => {
                PortEvent::Depth(queue, Err(port_error()))
            }
            PortCommand::Get { token, .. } if broken == Some(Port::Store) => {
                PortEvent::Got(token, Err(port_error()))
            }
            PortCommand::Put { token, .. } if broken == Some(Port::Store) => {
                PortEvent::PutDone(token, Err(port_error()))
            }
            PortCommand::Send { token, bodies, .. } => {
                for body in bodies {
                    self.sent.send(serde_json::from_str(&body).unwrap()).unwrap();
                }
                PortEvent::Sent(token, Ok(()))
            }
            PortCommand::Delete { queue, .. } => PortEvent::Deleted(queue, Ok(0)),
            PortCommand::Depth { queue } => PortEvent::Depth(queue, Ok(Depth::default())),
            PortCommand::Get { token, key } => PortEvent::Got(token, Ok(self.store.get(&key).map(versioned))),
            PortCommand::Put {
                token, key, value, ..
            } => {
                let put = match self.store.get(&key) {
                    Some(existing) => Put::Refused(Some(versioned(existing))),
                    None => {
                        self.store.insert(key, value);
                        Put::Written(1)
                    }
                };
                PortEvent::PutDone(token, Ok(put))
            }
            _ => return None,
        })
    }
}

pub(crate) struct Client {
    pub(crate) socket: TcpStream,
}

impl Client {
    /// Writes; a server that closed meanwhile is no error of the test.
    pub(crate) async fn write(&mut self, bytes: impl AsRef<[u8]>) -> bool {
        self.socket.write_all(bytes.as_ref()).await.is_ok()
    }

    /// Everything until the server closes.
    pub(crate) async fn read_to_end(&mut self) -> Reply {
        let mut bytes = Vec::new();
        // A server resets the connection after the response if the client is still sending.
        let _reset = self.socket.read_to_end(&mut bytes).await;
        Reply(String::from_utf8(bytes).unwrap())
    }

    /// Reads until `text` was seen; everything read so far.
    pub(crate) async fn read_until(&mut self, text: &str) -> String {
        let mut seen = Vec::new();
        let mut buffer = [0; 4096];
        loop {
            let count = self.socket.read(&mut buffer).await.unwrap();
            seen.extend_from_slice(&buffer[..count]);
            let shown = String::from_utf8_lossy(&seen).into_owned();
            if shown.contains(text) {
                return shown;
            }
            assert!(count > 0, "closed before `{text}`: {shown}");
        }
    }
}

/// A raw response.
pub(crate) struct Reply(pub(crate) String);

impl Reply {
    /// 0 if the connection was closed without a response.
    pub(crate) fn status(&self) -> u16 {
        self.0.get(9..12).and_then(|text| text.parse().ok()).unwrap_or(0)
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let head = self.0.split("\r\n\r\n").next()?;
        let lines = head.lines().filter_map(|line| line.split_once(": "));
        lines
            .into_iter()
            .find(|(n, _)| n.eq_ignore_ascii_case(name))
            .map(|(_, value)| value)
    }

    pub(crate) fn body(&self) -> &str {
        self.0.split_once("\r\n\r\n").map_or("", |(_, body)| body)
    }

    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::from_str(self.body()).unwrap_or_else(|error| panic!("{error}: {}", self.0))
    }
}

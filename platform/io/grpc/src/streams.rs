//! The transport: one bidirectional stream per pair of nodes, opened by the node that knows the other's address.
//!
//! Packets that wait for the same peer travel in one frame, so that a burst costs one write and no trailers.

mod faults;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use futures::Stream;
use subtle::ConstantTimeEq as _;
use tally_model::NodeId;
use tally_ports::Transport;
use tally_substrate::{Fence, Term};
use tally_wire::services::Frame;
use tally_wire::services::node_client::NodeClient;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::transport::Endpoint;
use tonic::{Request, Streaming};

use crate::peers::{Outgoing, Peers, packet_channel};
use faults::{FaultInjector, Message};

/// The maximum number of packets per frame.
const MAX_FRAME_PACKETS: usize = 256;
/// A frame of this size takes no further packet, so that it stays below [`MAX_FRAME_BYTES`].
const FULL_FRAME_BYTES: usize = tally_wire::MAX_PACKET;
/// First pause before a broken stream is opened again; doubles up to [`REDIAL_MAX`].
const REDIAL_MIN: Duration = Duration::from_millis(20);
const REDIAL_MAX: Duration = Duration::from_millis(500);
/// The header that carries the secret of a platform's members.
const SECRET_HEADER: &str = "tally-member";
/// The header that carries the term of a scheduler that has a standby.
const TERM_HEADER: &str = "tally-term";
pub(crate) const MAX_FRAME_BYTES: usize = 8 * 1024 * 1024;

/// Events of the transport.
#[derive(Debug)]
pub enum StreamEvent {
    /// A packet arrived.
    Packet {
        /// The sender, as claimed by itself.
        from: NodeId,
        /// The encoded packet.
        payload: Vec<u8>,
    },
    /// A stream to the node is up.
    Up(NodeId),
    /// The stream to the node broke, or the one that we wanted to open could not be opened.
    Lost(NodeId),
}

#[derive(Debug)]
pub(crate) struct Shared {
    me: NodeId,
    peers: Peers,
    events: mpsc::Sender<StreamEvent>,
    next_stream_id: AtomicU64,
    /// The secret that is needed to open a stream, if there is one.
    secret: OnceLock<AsciiMetadataValue>,
    /// The term with which this node opens streams, if it holds a lease.
    term: OnceLock<Term>,
    /// Refuses the streams of a scheduler whose successor has connected.
    fence: Mutex<Fence>,
    /// The injector of network faults, if the experiment has any.
    pub(crate) injector: OnceLock<FaultInjector>,
    pub(crate) tasks: TaskTracker,
    pub(crate) shutdown: CancellationToken,
}

/// The transport of one node.
#[derive(Clone, Debug)]
pub struct Streams {
    pub(crate) shared: Arc<Shared>,
}

impl Streams {
    /// The transport of the node `me`; incoming packets and stream events go to `events`.
    pub fn new(
        me: NodeId,
        events: mpsc::Sender<StreamEvent>,
        tasks: TaskTracker,
        shutdown: CancellationToken,
    ) -> Self {
        let next_stream_id = AtomicU64::new(0);
        let shared = Shared {
            me,
            peers: Peers::default(),
            events,
            next_stream_id,
            secret: OnceLock::new(),
            term: OnceLock::new(),
            fence: Mutex::default(),
            injector: OnceLock::new(),
            tasks,
            shutdown,
        };
        Self {
            shared: Arc::new(shared),
        }
    }

    /// Opens streams with this secret from now on, and accepts only streams that have it. It must consist of characters
    /// that a header can have.
    pub fn with_secret(self, secret: &str) -> Self {
        if let Some(secret) = sensitive_header(secret) {
            let _already_set = self.shared.secret.set(secret);
        }
        self
    }

    /// Opens streams with this term from now on. A node that has accepted one takes nothing more from earlier terms.
    #[must_use]
    pub fn with_term(self, term: Term) -> Self {
        let _already_set = self.shared.term.set(term);
        self
    }

    /// Whether the caller may open a stream: it has the secret, or none is set.
    pub(crate) fn is_authorized(&self, presented: &MetadataMap) -> bool {
        self.shared.secret.get().is_none_or(|secret| {
            presented.get(SECRET_HEADER).is_some_and(|presented| {
                presented
                    .as_encoded_bytes()
                    .ct_eq(secret.as_encoded_bytes())
                    .into()
            })
        })
    }

    /// Serves a stream that a peer opened: returns the frames for it.
    pub(crate) fn accept(
        &self,
        mut incoming: Streaming<Frame>,
        term: Option<Term>,
    ) -> impl Stream<Item = Result<Frame, tonic::Status>> + Send + use<> {
        let (outgoing, packets) = packet_channel();
        let shared = Arc::clone(&self.shared);
        let stream_id = shared.next_stream_id.fetch_add(1, Ordering::Relaxed);
        let me = shared.me;
        self.shared.tasks.spawn(async move {
            let Some(node) = handshake(&mut incoming, &shared, stream_id, term, outgoing).await else {
                return;
            };
            receive(&mut incoming, node, term, &shared).await;
            // The peer is not lost if it has opened a newer stream meanwhile.
            let was_current = shared.peers.remove_accepted_stream(node, stream_id);
            if was_current {
                let _ = shared.events.send(StreamEvent::Lost(node)).await;
            }
        });
        frames(me, packets)
    }

    /// Keeps a stream to `node` open until `stop`, reconnecting with exponential backoff.
    async fn dial(self, node: NodeId, address: String, stop: CancellationToken) {
        let mut backoff = REDIAL_MIN;
        loop {
            let attempt = async {
                let was_up = self.exchange(node, &address).await;
                if was_up {
                    backoff = REDIAL_MIN;
                }
                self.shared.peers.set_dialed_stream(node, None);
                let _ = self.shared.events.send(StreamEvent::Lost(node)).await;
                tokio::time::sleep(backoff).await;
                backoff = (backoff * 2).min(REDIAL_MAX);
            };
            tokio::select! {
                () = self.shared.shutdown.cancelled() => return,
                () = stop.cancelled() => return,
                () = attempt => {}
            }
        }
    }

    /// Opens a stream and reads it until it ends. Returns whether it was ever up.
    async fn exchange(&self, node: NodeId, address: &str) -> bool {
        let Ok(endpoint) = Endpoint::from_shared(format!("http://{address}")) else {
            return false;
        };
        let endpoint = endpoint.connect_timeout(Duration::from_secs(1)).tcp_nodelay(true);
        let Ok(channel) = crate::transport::connect(&endpoint).await else {
            return false;
        };

        let mut client = NodeClient::new(channel).max_decoding_message_size(MAX_FRAME_BYTES);
        let (outgoing, packets) = packet_channel();
        let mut request = Request::new(frames(self.shared.me, packets));
        if let Some(secret) = self.shared.secret.get() {
            request.metadata_mut().insert(SECRET_HEADER, secret.clone());
        }
        if let Some(term) = self.shared.term.get() {
            request
                .metadata_mut()
                .insert(TERM_HEADER, AsciiMetadataValue::from(term.0));
        }
        let Ok(response) = client.exchange(request).await else {
            return false;
        };

        self.shared.peers.set_dialed_stream(node, Some(outgoing));
        if self.shared.events.send(StreamEvent::Up(node)).await.is_err() {
            return true;
        }
        receive(&mut response.into_inner(), node, None, &self.shared).await;
        true
    }
}

impl Transport for Streams {
    fn send(&self, to: NodeId, payload: Vec<u8>) {
        let message = Message {
            inbound: false,
            peer: to,
            payload,
        };
        if let Some(message) = self.shared.apply_faults(message) {
            self.shared.send_to_peer(message);
        }
    }

    fn route(&self, to: NodeId, address: Option<String>) {
        if let Some(stop) = self.shared.peers.set_address(to, address.as_deref())
            && let Some(address) = address
        {
            self.shared.tasks.spawn(self.clone().dial(to, address, stop));
        }
    }
}

impl Shared {
    /// Whether a stream may be used. Those without a term, as between members, are never fenced.
    pub(crate) fn admits(&self, term: Option<Term>) -> bool {
        term.is_none_or(|term| {
            self.fence
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .admit(term)
        })
    }

    /// Returns the message, unless a fault of the experiment delays or drops it.
    fn apply_faults(&self, message: Message) -> Option<Message> {
        match self.injector.get() {
            Some(injector) => injector.apply_faults(message),
            None => Some(message),
        }
    }

    /// Puts a packet on the stream to its node.
    pub(crate) fn send_to_peer(&self, message: Message) {
        let to = message.peer;
        if !self.peers.send(to, message.payload) {
            tracing::debug!(%to, "a packet was dropped: no stream, or its line is full");
        }
    }

    /// Reports a received packet; false if the receiver of events is gone.
    pub(crate) async fn forward(&self, message: Message) -> bool {
        let packet = StreamEvent::Packet {
            from: message.peer,
            payload: message.payload,
        };
        self.events.send(packet).await.is_ok()
    }
}

/// The term with which a stream was opened, if any.
pub(crate) fn presented_term(headers: &MetadataMap) -> Option<Term> {
    headers.get(TERM_HEADER)?.to_str().ok()?.parse().ok().map(Term)
}

/// The secret as a header value, if it is valid as one.
fn sensitive_header(secret: &str) -> Option<AsciiMetadataValue> {
    let mut secret = AsciiMetadataValue::try_from(secret).ok()?;
    secret.set_sensitive(true);
    Some(secret)
}

/// A request to a member that carries the platform's secret.
pub(crate) fn authenticated_request<T>(message: T, secret: Option<&str>) -> Request<T> {
    let mut request = Request::new(message);
    if let Some(secret) = secret.and_then(sensitive_header) {
        request.metadata_mut().insert(SECRET_HEADER, secret);
    }
    request
}

/// Waits for the first frame, which identifies the peer.
async fn handshake(
    incoming: &mut Streaming<Frame>,
    shared: &Shared,
    stream_id: u64,
    term: Option<Term>,
    outgoing: Outgoing,
) -> Option<NodeId> {
    let first = incoming.message().await.ok()??;
    let Ok(node) = first.from.parse() else {
        tracing::warn!(
            from = first.from,
            "a stream was refused: its sender has no valid name"
        );
        return None;
    };
    {
        // Under the lock, so that a late first frame cannot take the place of the successor's stream.
        let mut fence = shared.fence.lock().unwrap_or_else(PoisonError::into_inner);
        if term.is_some_and(|term| !fence.admit(term)) {
            return None;
        }
        shared.peers.set_accepted_stream(node, stream_id, outgoing);
    }
    shared.events.send(StreamEvent::Up(node)).await.ok()?;
    deliver(first, node, shared).await.then_some(node)
}

async fn receive(incoming: &mut Streaming<Frame>, node: NodeId, term: Option<Term>, shared: &Shared) {
    loop {
        let frame = tokio::select! {
            () = shared.shutdown.cancelled() => return,
            frame = incoming.message() => frame,
        };
        match frame {
            Ok(Some(frame)) => {
                if !shared.admits(term) || !deliver(frame, node, shared).await {
                    return;
                }
            }
            Ok(None) | Err(_) => return,
        }
    }
}

/// Reports the packets of a frame; false if the receiver of events is gone.
async fn deliver(frame: Frame, from: NodeId, shared: &Shared) -> bool {
    for payload in frame.packets {
        let message = Message {
            inbound: true,
            peer: from,
            payload,
        };
        if let Some(message) = shared.apply_faults(message)
            && !shared.forward(message).await
        {
            return false;
        }
    }
    true
}

/// Packs waiting packets into frames; the first frame identifies the sender.
fn frames<T: FromFrame>(
    me: NodeId,
    packets: mpsc::Receiver<Vec<u8>>,
) -> impl Stream<Item = T> + Send + use<T> {
    let unsent_name = Some(me.to_string());
    futures::stream::unfold((unsent_name, packets), |(unsent_name, mut packets)| async move {
        if let Some(from) = unsent_name {
            let frame = Frame {
                from,
                packets: Vec::new(),
            };
            return Some((T::from_frame(frame), (None, packets)));
        }

        let first = packets.recv().await?;
        let mut bytes = first.len();
        let mut burst = vec![first];
        while burst.len() < MAX_FRAME_PACKETS
            && bytes < FULL_FRAME_BYTES
            && let Ok(packet) = packets.try_recv()
        {
            bytes += packet.len();
            burst.push(packet);
        }
        let frame = Frame {
            from: String::new(),
            packets: burst,
        };
        Some((T::from_frame(frame), (None, packets)))
    })
}

/// The item type differs between the two ends of a tonic stream.
trait FromFrame: Send + 'static {
    fn from_frame(frame: Frame) -> Self;
}

impl FromFrame for Frame {
    fn from_frame(frame: Frame) -> Self {
        frame
    }
}

impl FromFrame for Result<Frame, tonic::Status> {
    fn from_frame(frame: Frame) -> Self {
        Ok(frame)
    }
}

//! Runs the scheduler, connected to the streams of the workers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use tally_grpc::{StreamEvent, Streams, TriggerParsing};
use tally_model::{Depth, Layer, NodeId};
use tally_ports::{Clock, Queue, Transport};
use tally_roles::packet::{ModuleChunk, Packet};
use tally_roles::scheduler::{Command, Event, Scheduler};
use tally_runtime::{Inbox, inbox};
use tally_wasm::engine_name;
use tokio::sync::{mpsc, oneshot};

use crate::preload::{News, direct_members};
use crate::registry::read_chunk;
use crate::{RoleContext, World};

/// How many requests for module chunks may be queued. Members repeat those that are dropped.
const MAX_CHUNK_REQUESTS: usize = 256;
/// How much news of members may wait for the preloading. If more is lost, a member compiles at a call, or a deployment waits longer.
const MAX_NEWS: usize = 4_096;

/// Hints from the scheduler to other roles. If one is lost, the role finds out by itself, later.
pub struct Hints {
    /// For the autoscaler: this many tasks were enqueued on a layer.
    pub on_enqueued: Box<dyn FnMut(Layer, u64) + Send>,
    /// For the autoscaler and the status: the depth of a layer. The newest must arrive.
    pub on_depth: Box<dyn FnMut(Layer, Depth) + Send>,
    /// For the admin: the stream to a node broke.
    pub on_peer_lost: Box<dyn FnMut(NodeId) + Send>,
}

impl std::fmt::Debug for Hints {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Hints").finish_non_exhaustive()
    }
}

/// Starts the scheduler. Packets and other events of `streams` arrive in `events`.
pub fn start<W: World>(
    context: &RoleContext<W>,
    streams: Streams,
    events: mpsc::Receiver<StreamEvent>,
    triggers: mpsc::Receiver<TriggerParsing>,
    hints: Hints,
) {
    let (sender, receiver) = inbox();
    let Hints {
        on_enqueued: mut enqueued,
        on_depth: mut publish_depth,
        on_peer_lost: lost,
    } = hints;

    let (chunk_requests, requests) = mpsc::channel(MAX_CHUNK_REQUESTS);
    context.tasks.spawn(serve_modules(
        context.clone(),
        requests,
        streams.clone(),
        sender.clone(),
    ));
    let (news_sender, news) = mpsc::channel(MAX_NEWS);
    context.spawn_until_shutdown(direct_members(
        context.clone(),
        news,
        streams.clone(),
        sender.clone(),
    ));
    context.tasks.spawn(forward_stream_events(
        events,
        sender.clone(),
        lost,
        chunk_requests,
        news_sender,
    ));

    let pending_triggers = PendingTriggers::default();
    context.tasks.spawn(forward_triggers(
        triggers,
        pending_triggers.clone(),
        sender.clone(),
    ));

    let mut machine = Scheduler::new(context.platform.clone(), context.cluster);
    if let Some(max_batch) = <W::Queue as Queue>::MAX_BATCH {
        machine.enable_parallel_receives(max_batch);
    }
    let mut commands = Vec::new();
    machine.start(context.clock.now(), &mut commands);

    let runner = context.port_runner(sender, Event::Port);
    let role_context = context.clone();
    let execute = move |command| match command {
        Command::Port(command) => runner.run(command),
        Command::Route { node, address } => streams.route(node, address),
        Command::Send { to, packet } => streams.send(to, tally_wire::encode(&packet)),
        Command::Enqueued { layer, count } => enqueued(layer, count),
        Command::Depth { layer, depth } => publish_depth(layer, depth),
        Command::Triggered { call, pending } => pending_triggers.answer(call, pending),
        Command::Observe(observation) => role_context.observe(&observation),
    };

    context.drive(machine, commands, receiver, execute);
}

/// Turns stream events into events of the scheduler. What concerns modules goes to `chunk_requests` and `news` instead.
async fn forward_stream_events(
    mut events: mpsc::Receiver<StreamEvent>,
    inbox: Inbox<Event>,
    mut lost: Box<dyn FnMut(NodeId) + Send>,
    chunk_requests: mpsc::Sender<(NodeId, ModuleChunk)>,
    news: mpsc::Sender<News>,
) {
    while let Some(event) = events.recv().await {
        let event = match event {
            StreamEvent::Packet { from, payload } => match tally_wire::decode(&payload) {
                Ok(Packet::Module(request)) => {
                    // A request needs no bytes; dropping any that came keeps the queue small.
                    let request = ModuleChunk {
                        bytes: None,
                        ..request
                    };
                    // If the queue is full, the member repeats its request. Waiting here would hold up every other packet.
                    let _full = chunk_requests.try_send((from, request));
                    continue;
                }
                Ok(Packet::Preload(version)) => {
                    let _full = news.try_send(News::Loaded(from, version));
                    continue;
                }
                Ok(packet) => Event::Packet { from, packet },
                Err(error) => {
                    tracing::warn!(%from, %error, "a packet was refused");
                    continue;
                }
            },
            StreamEvent::Up(node) => {
                let _full = news.try_send(News::Up(node));
                Event::PeerUp(node)
            }
            StreamEvent::Lost(node) => {
                let _full = news.try_send(News::Lost(node));
                if node != NodeId::Control {
                    lost(node);
                }
                Event::PeerLost(node)
            }
        };
        if inbox.send(event).await.is_err() {
            return;
        }
    }
}

/// Sends members the modules that they ask for, since they have no access to the store.
async fn serve_modules<W: World>(
    context: RoleContext<W>,
    mut requests: mpsc::Receiver<(NodeId, ModuleChunk)>,
    streams: Streams,
    inbox: Inbox<Event>,
) {
    // Ends at shutdown (the outer option) or when the channel closes (the inner one).
    while let Some(Some((member, mut chunk))) = context.shutdown.run_until_cancelled(requests.recv()).await {
        let theirs = std::mem::replace(&mut chunk.engine, engine_name());
        if theirs != chunk.engine {
            tracing::warn!(%member, theirs, ours = chunk.engine, "a member with another engine gets no module");
            streams.send(member, tally_wire::encode(&Packet::Module(chunk)));
            continue;
        }
        let Ok(bytes) = read_chunk(&*context.ports.metadata, chunk.version, chunk.index).await else {
            // The store failed; the member will repeat its request.
            continue;
        };
        // Every stored module has a first chunk, so without one the module is gone.
        if bytes.is_none() && chunk.index == 0 {
            let _full = inbox.try_send(Event::ModuleGone(chunk.version));
        }

        chunk.bytes = bytes;
        streams.send(member, tally_wire::encode(&Packet::Module(chunk)));
    }
}

/// Trigger calls that wait for the scheduler, by number. Their count is bounded by the channel they come through.
#[derive(Clone, Debug, Default)]
struct PendingTriggers {
    waiting: Arc<Mutex<BTreeMap<u64, oneshot::Sender<u64>>>>,
}

impl PendingTriggers {
    fn register(&self, call: u64, reply: oneshot::Sender<u64>) {
        self.waiting
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(call, reply);
    }

    fn answer(&self, call: u64, pending: u64) {
        if let Some(reply) = self
            .waiting
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .remove(&call)
        {
            // The caller may have gone.
            let _ = reply.send(pending);
        }
    }
}

/// Numbers each call, because the scheduler's events are plain data and cannot carry the channel for the reply.
async fn forward_triggers(
    mut triggers: mpsc::Receiver<TriggerParsing>,
    pending_triggers: PendingTriggers,
    inbox: Inbox<Event>,
) {
    let mut call = 0;
    while let Some(trigger) = triggers.recv().await {
        call += 1;
        pending_triggers.register(call, trigger.reply);
        if inbox.send(Event::Trigger { call }).await.is_err() {
            return;
        }
    }
}

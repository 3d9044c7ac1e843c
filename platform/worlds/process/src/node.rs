//! Runs a member as a process: drives its state machine, connects that to the gRPC streams of its peers, and serves
//! health checks.
//!
//! Experiments can make a member compute wrong results, and a replica lie.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tally_consensus::{Keys, MemberIdentity};
use tally_grpc::{ByzantineSwitch, Identity, NodeServer, StreamEvent, Streams, health, incoming};
use tally_model::{Job, Machine, NodeId, Observation, PlatformConfig, SetRecord, TaskId};
use tally_ports::{Clock, Transport};
use tally_roles::lies::replica::{self, ByzantineReplica, LieSpec};
use tally_roles::member::{Execution, MemberCommand, MemberEvent};
use tally_roles::packet::Packet;
use tally_roles::worker::WorkerRole;
use tally_runtime::{Inbox, SystemClock, drive, inbox};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::calls::Calls;
use crate::lies::ByzantineControl;
use crate::{Error, Observer, spawn_critical, until_terminated_or_failed};
use tally_supervisor::own_resident_bytes;

/// The process name of a node that was instructed to answer wrongly.
pub const CORRUPT_NAME: &std::ffi::CStr = c"tally-corrupt";
/// Capacity of the stream event channel.
const EVENT_CAPACITY: usize = 4_096;

/// The settings of a node.
pub struct Settings {
    pub node: NodeId,
    /// Distinguishes it from earlier members with the same node id.
    pub incarnation: u32,
    pub platform: PlatformConfig,
    /// See [`crate::RoleContext::cluster`].
    pub cluster: [u8; 16],
    /// The shared secret that authenticates members where others can reach them; see [`Streams::with_secret`].
    pub secret: Option<String>,
    /// Records observations.
    pub observer: Observer,
}

impl std::fmt::Debug for Settings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Settings")
            .field("node", &self.node)
            .field("incarnation", &self.incarnation)
            .finish_non_exhaustive()
    }
}

/// What is needed to run a node's state machine.
struct Node {
    me: NodeId,
    /// Whether the supervisor may make it answer wrongly.
    corruptible: bool,
    calls: Arc<Calls>,
    streams: Streams,
    clock: SystemClock,
    observer: Observer,
    tasks: TaskTracker,
    shutdown: CancellationToken,
}

/// Runs a worker or a replica, served on `listener`, until SIGTERM.
///
/// # Errors
/// Anything that keeps it from starting.
pub fn run(settings: Settings, listener: TcpListener) -> Pin<Box<dyn Future<Output = Result<(), Error>>>> {
    // Boxed, so that the node is compiled here, and not again in every crate that runs one.
    Box::pin(run_until_terminated(settings, listener))
}

async fn run_until_terminated(settings: Settings, listener: TcpListener) -> Result<(), Error> {
    let keys = Keys::generate(settings.platform.suite, rand::random())
        .map_err(|error| Error::Start(format!("no key: {error}")))?;

    let tasks = TaskTracker::new();
    let shutdown = CancellationToken::new();
    let (sender, stream_events) = mpsc::channel(EVENT_CAPACITY);
    let mut streams = Streams::new(settings.node, sender, tasks.clone(), shutdown.clone());
    if let Some(secret) = &settings.secret {
        streams = streams.with_secret(secret);
    }
    if settings.platform.breakable {
        streams = streams.with_fault_injection();
    }

    let identity = Identity {
        node: settings.node,
        incarnation: settings.incarnation,
        public_key: keys.public_key().to_string(),
        rss: own_resident_bytes,
    };
    let (lies, lie_specs) = ByzantineControl::new();
    let lies = Arc::new(lies);
    let can_lie = settings.platform.corruptible && matches!(settings.node, NodeId::Replica(..));
    let lie_switch = can_lie.then(|| Arc::clone(&lies) as Arc<dyn ByzantineSwitch>);
    let service = NodeServer::service(identity, streams.clone(), lie_switch);
    spawn_server(service, streams.clone(), listener, &tasks, &shutdown);

    let node = Node {
        me: settings.node,
        calls: Calls::new(
            settings.node,
            streams.clone(),
            settings.platform.call_time_limit(),
        ),
        corruptible: settings.platform.corruptible,
        streams,
        clock: SystemClock::start(),
        observer: settings.observer,
        tasks,
        shutdown,
    };

    let Settings {
        node: me,
        incarnation,
        platform,
        cluster,
        ..
    } = settings;
    // A member runs with the settings of its own layer (its pool of workers).
    let platform = match me.set() {
        Some(set) => platform.for_layer(set.layer).into_owned(),
        None => platform,
    };
    match me {
        NodeId::Worker(_) => {
            let machine = WorkerRole::new(platform, cluster, me, incarnation, keys).map_err(unsupported)?;
            node.run_worker(machine, stream_events).await
        }
        NodeId::Replica(..) => {
            let identity = MemberIdentity {
                cluster,
                node: me,
                incarnation,
                keys,
                config: platform,
            };
            let machine = ByzantineReplica::new(identity).map_err(unsupported)?;
            node.run_replica(machine, stream_events, lies, lie_specs).await
        }
        NodeId::Control => Err(Error::Config("the control plane is not a pod".into())),
    }
}

fn unsupported(error: tally_consensus::Unsupported) -> Error {
    Error::Config(error.to_string())
}

fn spawn_server(
    service: tally_wire::services::node_server::NodeServer<NodeServer>,
    streams: Streams,
    listener: TcpListener,
    tasks: &TaskTracker,
    shutdown: &CancellationToken,
) {
    let router = tonic::transport::Server::builder()
        .add_service(health(streams))
        .add_service(service);
    let server = tally_grpc::serve(router, incoming(listener), shutdown);
    spawn_critical(tasks, shutdown, "the node's server", async move {
        if let Err(error) = server.await {
            tracing::error!(%error, "the node's server ended");
        }
    });
}

impl Node {
    /// Turns stream events into packets for the machine, and keeps routes to the set's replicas.
    fn forward_stream_events<E: Send + 'static>(
        &self,
        mut events: mpsc::Receiver<StreamEvent>,
        inbox: Inbox<E>,
        to_event: fn(NodeId, Packet) -> E,
        peer_lost_event: fn(NodeId) -> E,
    ) {
        let me = self.me;
        let streams = self.streams.clone();
        let calls = Arc::clone(&self.calls);
        self.tasks.spawn(async move {
            while let Some(event) = events.recv().await {
                let event = match event {
                    StreamEvent::Packet { from, payload } => {
                        let packet = match tally_wire::decode(&payload) {
                            Ok(packet) => packet,
                            Err(error) => {
                                tracing::warn!(%from, %error, "a packet was refused");
                                continue;
                            }
                        };
                        if let (NodeId::Control, Packet::Configure(record)) = (from, &packet) {
                            route_to_replicas(me, record, &streams);
                        }

                        let packet = if me.runs_functions() {
                            let inbox = inbox.clone();
                            // A full inbox drops the packet, which the transport is allowed to do too.
                            calls.pass_or_hold(from, packet, move |packet| {
                                drop(inbox.try_send(to_event(from, packet)));
                            })
                        } else {
                            Some(packet)
                        };
                        // Without a packet, `calls` has consumed it, dropped it, or will deliver it later.
                        let Some(packet) = packet else { continue };
                        to_event(from, packet)
                    }
                    StreamEvent::Lost(node) => peer_lost_event(node),
                    StreamEvent::Up(node) => {
                        if node == NodeId::Control {
                            calls.modules.recheck_engine();
                        }
                        continue;
                    }
                };
                if inbox.send(event).await.is_err() {
                    return;
                }
            }
        });
    }

    /// Lets the supervisor turn wrong answers on and off by signals, if the experiment has that fault. The process name
    /// shows it.
    fn handle_corrupt_signals<E: Send + 'static>(
        &self,
        inbox: Inbox<E>,
        to_event: fn(bool) -> E,
    ) -> Result<(), Error> {
        if !self.corruptible {
            return Ok(());
        }

        let listen = |kind| signal(kind).map_err(Error::system("cannot handle the signals of an experiment"));
        let mut corrupt_signal = listen(SignalKind::user_defined1())?;
        let mut heal_signal = listen(SignalKind::user_defined2())?;

        self.tasks.spawn(async move {
            loop {
                let is_corrupt = tokio::select! {
                    Some(()) = corrupt_signal.recv() => true,
                    Some(()) = heal_signal.recv() => false,
                    else => return,
                };
                if inbox.send(to_event(is_corrupt)).await.is_err() {
                    return;
                }

                let name = if is_corrupt { CORRUPT_NAME } else { c"tally" };
                if let Err(error) = rustix::thread::set_name(name) {
                    tracing::warn!(%error, "the process could not be renamed");
                }
            }
        });
        Ok(())
    }

    async fn run_worker(self, machine: WorkerRole, events: mpsc::Receiver<StreamEvent>) -> Result<(), Error> {
        let (sender, receiver) = inbox();
        self.forward_stream_events(
            events,
            sender.clone(),
            |from, packet| MemberEvent::Packet { from, packet },
            |node| MemberEvent::PeerLost { node },
        );
        self.handle_corrupt_signals(sender.clone(), MemberEvent::Corrupt)?;

        let streams = self.streams.clone();
        let observer = self.observer.clone();
        let tasks = self.tasks.clone();
        let calls = Arc::clone(&self.calls);
        let execute = move |command| match command {
            MemberCommand::Send { to, packet } => streams.send(to, tally_wire::encode(&packet)),
            MemberCommand::Spin { task, duration } => {
                spawn_busy_wait(&tasks, sender.clone(), duration, MemberEvent::SpinDone { task });
            }
            MemberCommand::Call(job) => {
                tasks.spawn(run_function(
                    Arc::clone(&calls),
                    job,
                    sender.clone(),
                    |task, execution| MemberEvent::Called { task, execution },
                ));
            }
            MemberCommand::Observe(observation) => observer(&observation),
        };

        self.drive(machine, receiver, execute).await
    }

    async fn run_replica(
        self,
        machine: ByzantineReplica,
        events: mpsc::Receiver<StreamEvent>,
        lies: Arc<ByzantineControl>,
        mut lie_specs: mpsc::Receiver<LieSpec>,
    ) -> Result<(), Error> {
        let (sender, receiver) = inbox();
        self.handle_corrupt_signals(sender.clone(), |is_corrupt| {
            replica::Event::Replica(MemberEvent::Corrupt(is_corrupt))
        })?;

        let inbox = sender.clone();
        self.tasks.spawn(async move {
            while let Some(spec) = lie_specs.recv().await {
                if inbox.send(replica::Event::Lie(spec)).await.is_err() {
                    return;
                }
            }
        });
        self.forward_stream_events(
            events,
            sender.clone(),
            |from, packet| replica::Event::Replica(MemberEvent::Packet { from, packet }),
            |node| replica::Event::Replica(MemberEvent::PeerLost { node }),
        );

        let streams = self.streams.clone();
        let observer = self.observer.clone();
        let tasks = self.tasks.clone();
        let calls = Arc::clone(&self.calls);
        let execute = move |command| match command {
            replica::Command::Replica(MemberCommand::Send { to, packet }) => {
                streams.send(to, tally_wire::encode(&packet));
            }
            replica::Command::Replica(MemberCommand::Observe(observation)) => observer(&observation),
            replica::Command::Replica(MemberCommand::Spin { task, duration }) => {
                let done = replica::Event::Replica(MemberEvent::SpinDone { task });
                spawn_busy_wait(&tasks, sender.clone(), duration, done);
            }
            replica::Command::Replica(MemberCommand::Call(job)) => {
                tasks.spawn(run_function(
                    Arc::clone(&calls),
                    job,
                    sender.clone(),
                    |task, execution| replica::Event::Replica(MemberEvent::Called { task, execution }),
                ));
            }
            replica::Command::Report(report) => lies.record_report(report),
        };

        self.drive(machine, receiver, execute).await
    }

    async fn drive<M: Machine>(
        self,
        machine: M,
        receiver: mpsc::Receiver<M::Event>,
        execute: impl FnMut(M::Command),
    ) -> Result<(), Error> {
        let started = Observation::new(self.clock.now(), tally_model::Step::RoleStarted).with_node(self.me);
        (self.observer)(&started);
        let shutdown = self.shutdown.clone();
        let outcome = tokio::select! {
            () = drive(machine, Vec::new(), receiver, self.clock, execute, shutdown.clone()) => {
                Err(Error::Start("the role ended by itself".into()))
            }
            result = until_terminated_or_failed(&shutdown) => result,
        };
        self.shutdown.cancel();
        outcome
    }
}

/// Opens streams to the other members. Only one side of each pair dials: the worker dials every replica, and a
/// replica dials those with a higher index.
fn route_to_replicas(me: NodeId, record: &SetRecord, streams: &Streams) {
    for member in &record.replicas {
        let should_dial = match (me, member.node) {
            (NodeId::Worker(_), NodeId::Replica(..)) => true,
            (NodeId::Replica(_, my_index), NodeId::Replica(_, their_index)) => my_index < their_index,
            _ => false,
        };
        if should_dial {
            streams.route(member.node, Some(member.address.clone()));
        }
    }
}

async fn run_function<E>(
    calls: Arc<Calls>,
    job: Job,
    inbox: Inbox<E>,
    to_event: fn(TaskId, Option<Execution>) -> E,
) {
    let execution = calls.run(&job).await;
    // A closed inbox means that the node is stopping.
    let _ = inbox.send(to_event(job.task, execution)).await;
}

/// Burns CPU for the service time, away from the machine's thread.
fn spawn_busy_wait<E: Send + 'static>(tasks: &TaskTracker, inbox: Inbox<E>, duration: Duration, done: E) {
    tasks.spawn_blocking(move || {
        let until = std::time::Instant::now() + duration;
        while std::time::Instant::now() < until {
            std::hint::spin_loop();
        }
        // A closed inbox means that the node is stopping.
        let _ = inbox.blocking_send(done);
    });
}

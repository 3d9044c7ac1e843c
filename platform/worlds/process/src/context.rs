//! What every role of the control plane needs to run: configuration, clock, shutdown, and the ports to queues, metadata
//! store and cluster.

use std::fmt::Debug;
use std::sync::Arc;

use tally_model::{Depth, Layer, Machine, Observation, PlatformConfig, QueueName};
use tally_ports::{Cluster, MetadataStore, Queue};
use tally_roles::port::PortEvent;
use tally_runtime::{Inbox, PortRunner, Ports, SystemClock, drive};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::{Error, LayerDepths, spawn_critical};

/// The port implementations of a world.
pub trait World: Send + Sync + 'static {
    type Queue: Queue;
    type Metadata: MetadataStore;
    /// Its pods and services.
    type Cluster: Cluster;
}

/// Where observations go.
pub type Observer = Arc<dyn Fn(&Observation) + Send + Sync>;

/// What every role needs to run.
pub struct RoleContext<W: World> {
    pub platform: PlatformConfig,
    /// The cluster id, which is part of every signed message.
    pub cluster: [u8; 16],
    pub ports: Ports<W::Queue, W::Metadata, W::Cluster>,
    /// The depths that the scheduler last reported; see [`RoleContext::layer_depth`].
    pub depths: Arc<LayerDepths>,
    /// The time.
    pub clock: SystemClock,
    /// Where observations go.
    pub observer: Observer,
    /// Tracks all spawned tasks.
    pub tasks: TaskTracker,
    /// Stops all tasks.
    pub shutdown: CancellationToken,
}

// Not derived, because that would require the services themselves to be `Clone`.
impl<W: World> Clone for RoleContext<W> {
    fn clone(&self) -> Self {
        Self {
            platform: self.platform.clone(),
            cluster: self.cluster,
            ports: self.ports.clone(),
            depths: Arc::clone(&self.depths),
            clock: self.clock,
            observer: Arc::clone(&self.observer),
            tasks: self.tasks.clone(),
            shutdown: self.shutdown.clone(),
        }
    }
}

impl<W: World> Debug for RoleContext<W> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RoleContext").finish_non_exhaustive()
    }
}

impl<W: World> RoleContext<W> {
    /// Creates the runner of one state machine's port commands. Their results go to `inbox`, wrapped by `to_event`.
    pub fn port_runner<E: Send + 'static>(
        &self,
        inbox: Inbox<E>,
        to_event: fn(PortEvent) -> E,
    ) -> PortRunner<W::Queue, W::Metadata, W::Cluster, E> {
        PortRunner::new(
            self.ports.clone(),
            inbox,
            to_event,
            self.tasks.clone(),
            self.shutdown.clone(),
        )
    }

    /// The depth of a layer: that of its queue if tasks are queued, otherwise what the scheduler last told.
    ///
    /// # Errors
    /// If the queue does not answer.
    pub async fn layer_depth(&self, layer: Layer) -> Result<Depth, <W::Queue as Queue>::Error> {
        if self.platform.queues_tasks() {
            self.ports.queue.depth(QueueName::Layer(layer)).await
        } else {
            Ok(self.depths.get(layer))
        }
    }

    /// Runs `task`, and drops it at the shutdown.
    pub fn spawn_until_shutdown(&self, task: impl Future<Output: Send> + Send + 'static) {
        self.tasks
            .spawn(self.shutdown.clone().run_until_cancelled_owned(task));
    }

    /// Records an observation.
    pub fn observe(&self, observation: &Observation) {
        (self.observer)(observation);
    }

    /// Runs a state machine until the shutdown; if it ends earlier, it triggers the shutdown (see [`spawn_critical`]).
    pub fn drive<M>(
        &self,
        machine: M,
        initial_commands: Vec<M::Command>,
        events: mpsc::Receiver<M::Event>,
        execute: impl FnMut(M::Command) + Send + 'static,
    ) where
        M: Machine + Send + 'static,
        M::Event: Send + 'static,
        M::Command: Send + 'static,
    {
        let event_loop = drive(
            machine,
            initial_commands,
            events,
            self.clock,
            execute,
            self.shutdown.clone(),
        );
        spawn_critical(
            &self.tasks,
            &self.shutdown,
            std::any::type_name::<M>(),
            event_loop,
        );
    }
}

/// Waits for SIGTERM.
///
/// # Errors
/// If the signal handler cannot be installed.
pub async fn until_terminated() -> Result<(), Error> {
    let mut terminate = signal(SignalKind::terminate()).map_err(Error::system("cannot handle SIGTERM"))?;
    terminate.recv().await;
    Ok(())
}

/// Waits for SIGTERM, or for a critical task to exit (see [`spawn_critical`]).
///
/// # Errors
/// If a critical task exited.
pub async fn until_terminated_or_failed(shutdown: &CancellationToken) -> Result<(), Error> {
    tokio::select! {
        result = until_terminated() => result,
        () = shutdown.cancelled() => Err(Error::Start("a task of this process exited; see its log".into())),
    }
}

/// The 16 bytes of a platform's name, 32 hexadecimal digits; none if it is not one.
pub fn cluster_bytes(name: &str) -> Option<[u8; 16]> {
    if name.len() != 32 {
        return None;
    }
    u128::from_str_radix(name, 16).ok().map(u128::to_be_bytes)
}

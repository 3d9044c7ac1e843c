//! Connects the HTTP handlers with the gateway: handlers send calls, the gateway's driver answers them.
//!
//! Each call gets an id and a one-shot channel, on which the handler waits until the driver responds to that id.

use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock};
use std::time::Duration;

use tally_listen::Connections;
use tally_model::function::Versions;
use tally_model::http::HttpRequest;
use tally_model::{AnswerMessage, Instant, Limits, Observation, RequestId};
use tally_roles::gateway::{CallId, GatewayCommand, GatewayEvent, Gauge, Response, Submission};
use tally_roles::port::PortCommand;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use crate::counters::Metrics;
use crate::function_logs::FunctionLogs;
use crate::function_metrics::FunctionMetrics;
use crate::journal::Journal;
use crate::registry::{Registry, RegistryError};
use crate::status::StatusSource;
use crate::subscribers::Subscribers;

/// Modules that are received at a time; further ones wait unread.
const MAX_UPLOADS: usize = 2;
/// Large requests to HTTP functions that are received at a time; further ones wait unread.
const MAX_LARGE_REQUESTS: usize = 64;
/// Large responses of HTTP functions that are sent at a time; further ones are refused.
const MAX_LARGE_RESPONSES: usize = 256;

/// What handlers share.
#[derive(Clone, Debug)]
pub(crate) struct App {
    pub(crate) handle: GatewayHandle,
    /// Cancelled when the server shuts down; streams end with it.
    pub(crate) stop: CancellationToken,
    /// Whether the server listens on loopback only.
    pub(crate) is_loopback: bool,
}

/// Reads the platform's clock.
pub type Now = Arc<dyn Fn() -> Instant + Send + Sync>;

/// The handle that handlers and the driver share. Cheap to clone.
#[derive(Clone)]
pub struct GatewayHandle {
    pub(crate) inner: Arc<Inner>,
}

pub(crate) struct Inner {
    pub(crate) limits: Limits,
    pub(crate) now: Now,
    pub(crate) status_source: Arc<dyn StatusSource>,
    pub(crate) subscribers: Subscribers,
    pub(crate) journal: Journal,
    pub(crate) metrics: Metrics,
    pub(crate) connections: Arc<Connections>,
    pub(crate) upload_permits: Semaphore,
    pub(crate) large_request_permits: Semaphore,
    pub(crate) large_response_permits: Arc<Semaphore>,
    pub(crate) function_logs: FunctionLogs,
    pub(crate) function_metrics: FunctionMetrics,
    functions: OnceLock<ServedFunctions>,
    synthetic_functions: OnceLock<BTreeSet<String>>,
    /// The counts that the gateway last reported.
    gauge: RwLock<Gauge>,
    /// Sends to the gateway's driver.
    events: mpsc::Sender<GatewayEvent>,
    pending_calls: Mutex<HashMap<CallId, oneshot::Sender<Response>>>,
    next_call_id: AtomicU64,
    /// Why calls are refused; `None` while they are accepted.
    closed_reason: RwLock<Option<String>>,
}

struct ServedFunctions {
    registry: Box<dyn Registry>,
    /// The token that a client needs to change functions.
    deploy_token: Option<String>,
}

impl fmt::Debug for GatewayHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GatewayHandle")
            .field("gauge", &self.gauge())
            .finish_non_exhaustive()
    }
}

/// The gateway cannot be called: its queue is full, it has stopped, or the server is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct GatewayUnavailable;

impl GatewayHandle {
    /// The handle, and the receiver that the gateway's driver reads. At most `limits.connections` events wait in between;
    /// beyond that clients get 503.
    pub fn new(
        limits: Limits,
        now: Now,
        source: Arc<dyn StatusSource>,
    ) -> (Self, mpsc::Receiver<GatewayEvent>) {
        let (events, receiver) = mpsc::channel(limits.connections.max(1));
        let inner = Inner {
            limits,
            now,
            status_source: source,
            subscribers: Subscribers::default(),
            journal: Journal::default(),
            metrics: Metrics::default(),
            connections: Arc::default(),
            upload_permits: Semaphore::new(MAX_UPLOADS),
            large_request_permits: Semaphore::new(MAX_LARGE_REQUESTS),
            large_response_permits: Arc::new(Semaphore::new(MAX_LARGE_RESPONSES)),
            function_logs: FunctionLogs::default(),
            function_metrics: FunctionMetrics::default(),
            functions: OnceLock::new(),
            synthetic_functions: OnceLock::new(),
            gauge: RwLock::default(),
            events,
            pending_calls: Mutex::default(),
            next_call_id: AtomicU64::new(1),
            closed_reason: RwLock::default(),
        };
        let inner = Arc::new(inner);
        (Self { inner }, receiver)
    }

    /// Serves the functions of `registry` from now on. Without a token they can be changed only if the server listens on
    /// loopback.
    pub fn serve_functions(&self, registry: Box<dyn Registry>, token: Option<String>) {
        self.inner.functions.get_or_init(|| ServedFunctions {
            registry,
            deploy_token: token,
        });
    }

    /// Reserves the names of the platform's synthetic (configured, not deployed) functions, so that no module is deployed under them.
    pub fn reserve_synthetic(&self, names: BTreeSet<String>) {
        self.inner.synthetic_functions.get_or_init(|| names);
    }

    pub(crate) fn is_synthetic(&self, name: &str) -> bool {
        self.inner
            .synthetic_functions
            .get()
            .is_some_and(|names| names.contains(name))
    }

    pub(crate) fn registry(&self) -> Result<&dyn Registry, RegistryError> {
        let registry = self.inner.functions.get().map(|functions| &*functions.registry);
        registry.ok_or_else(|| RegistryError::Unavailable("the store of functions is not open".into()))
    }

    pub(crate) fn deploy_token(&self) -> Option<&str> {
        self.inner.functions.get()?.deploy_token.as_deref()
    }

    /// Carries out a command of the gateway, or returns it if it is for a port (the queues or the store).
    pub fn execute(&self, command: GatewayCommand) -> Option<PortCommand> {
        match command {
            GatewayCommand::Port(command) => return Some(command),
            GatewayCommand::Respond { call, response } => self.respond(call, response),
            GatewayCommand::Publish { answer } => self.publish(&answer),
            GatewayCommand::Observe(observation) => self.observe(&observation),
            GatewayCommand::Gauge(gauge) => self.set_gauge(gauge),
        }
        None
    }

    /// Answers all waiting calls, and all new ones until [`GatewayHandle::open`], with 503 and this reason.
    pub fn close(&self, reason: String) {
        *self
            .inner
            .closed_reason
            .write()
            .unwrap_or_else(PoisonError::into_inner) = Some(reason);
        // Dropping the senders wakes the waiting handlers with an error.
        self.pending_calls().clear();
    }

    /// Passes calls to the gateway again.
    pub fn open(&self) {
        *self
            .inner
            .closed_reason
            .write()
            .unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// Why the server is closed, if it is.
    pub(crate) fn closed_reason(&self) -> Option<String> {
        let closed = self.inner.closed_reason.read();
        closed.unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Completes a call; one whose client went away is ignored.
    pub fn respond(&self, call: CallId, response: Response) {
        let sender = self.pending_calls().remove(&call);
        if let Some(sender) = sender {
            // The client may have just disconnected.
            let _gone = sender.send(response);
        }
    }

    /// Publishes a stored answer to the subscribers of its tag, counts it, and keeps the logs of its calls.
    pub fn publish(&self, answer: &Arc<AnswerMessage>) {
        self.inner.metrics.record_answer(answer, (self.inner.now)());
        self.inner.function_metrics.record(answer, || {
            let config = self.inner.status_source.status().config;
            config.unwrap_or_default().call_time_limit()
        });
        self.inner.function_logs.append(answer);
        self.inner.subscribers.publish(answer);
    }

    /// Adds an observation, of any role, to the journal.
    pub fn observe(&self, observation: &Observation) {
        self.inner.journal.append(observation);
    }

    /// Stores the gateway's newest gauge values.
    pub fn set_gauge(&self, gauge: Gauge) {
        *self.inner.gauge.write().unwrap_or_else(PoisonError::into_inner) = gauge;
    }

    /// The gateway's newest gauge values.
    pub fn gauge(&self) -> Gauge {
        *self.inner.gauge.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// The most requests that were in handlers at once since the start.
    pub fn most_active_requests(&self) -> usize {
        self.inner.metrics.peak_active.load(Ordering::Acquire)
    }

    fn pending_calls(&self) -> std::sync::MutexGuard<'_, HashMap<CallId, oneshot::Sender<Response>>> {
        self.inner
            .pending_calls
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Submits a request; returns when it is accepted or refused. `http` is set for a request to an HTTP function.
    pub(crate) async fn submit(
        &self,
        expression: String,
        functions: Versions,
        idempotency_key: Option<String>,
        tag: Option<String>,
        work_key: Option<u64>,
        http: Option<Box<HttpRequest>>,
    ) -> Result<Response, GatewayUnavailable> {
        self.send_call(|call| {
            GatewayEvent::Submit(Submission {
                call,
                expression,
                functions,
                key: idempotency_key,
                tag,
                work_key,
                entropy: rand::random(),
                http,
            })
        })
        .await
    }

    /// What is known about a request.
    pub(crate) async fn lookup(&self, id: RequestId) -> Result<Response, GatewayUnavailable> {
        self.send_call(|call| GatewayEvent::Lookup { call, id }).await
    }

    /// The answer to a request, if it comes within `timeout` and within the platform's `wait`.
    pub(crate) async fn wait(
        &self,
        id: RequestId,
        timeout: Duration,
    ) -> Result<Response, GatewayUnavailable> {
        let until = (self.inner.now)() + timeout.min(self.inner.limits.wait);
        self.send_call(|call| GatewayEvent::Wait { call, id, until })
            .await
    }

    async fn send_call(
        &self,
        event: impl FnOnce(CallId) -> GatewayEvent,
    ) -> Result<Response, GatewayUnavailable> {
        let id = self.inner.next_call_id.fetch_add(1, Ordering::Relaxed);
        let (sender, receiver) = oneshot::channel();
        self.pending_calls().insert(id, sender);
        let call = CallGuard {
            handle: self,
            id,
            is_finished: AtomicBool::new(false),
        };
        // Checked after the call is registered, so that a concurrent `close` either drops it or is seen here.
        if self.closed_reason().is_some() || self.inner.events.try_send(event(id)).is_err() {
            call.is_finished.store(true, Ordering::Relaxed);
            self.pending_calls().remove(&id);
            return Err(GatewayUnavailable);
        }
        let response = receiver.await;
        call.is_finished.store(true, Ordering::Relaxed);
        response.map_err(|_| GatewayUnavailable)
    }
}

/// An open call. If it is dropped before its response, the gateway learns that the client went away.
struct CallGuard<'a> {
    handle: &'a GatewayHandle,
    id: CallId,
    is_finished: AtomicBool,
}

impl Drop for CallGuard<'_> {
    fn drop(&mut self) {
        if !self.is_finished.load(Ordering::Relaxed) && self.handle.pending_calls().remove(&self.id).is_some()
        {
            // If the queue is full, the call runs to completion; its wait is bounded.
            let _full = self
                .handle
                .inner
                .events
                .try_send(GatewayEvent::Cancel { call: self.id });
        }
    }
}

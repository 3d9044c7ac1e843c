//! Connects to a service: finds the address that responds, and whether the service is ready.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use tally_clients::{Endpoint, Options, Response};
use tally_config::{Experiment, Service, Url};
use tally_core::Unready;
use tally_request::{Request, Scope};

use crate::protocol::{self, PreparedRequest, grpc};
use crate::requests::flawed;
use crate::{address, schema, sender};
use tally_trial::TrialError;

/// How long one probe may take, if its requests have a shorter timeout.
const MIN_TIMEOUT: Duration = Duration::from_secs(1);
/// For how long a login may be rejected before it counts as wrong: a new user may not have reached a replica yet.
const LOGIN_GRACE: Duration = Duration::from_secs(3);

/// The addresses of a service, and its readiness probe.
#[derive(Debug)]
pub struct Probe {
    /// One for each address that the service may have.
    endpoints: Vec<Endpoint>,
    /// The first endpoint that was ready, together with the other ready addresses.
    chosen: OnceLock<Endpoint>,
    request: PreparedRequest,
    /// The fallback probe, under the URL's base path. It is sent if `request` gets a 4xx status.
    fallback_request: Option<PreparedRequest>,
    /// At least the timeout of other requests, or a slow service would never be ready.
    timeout: Duration,
    /// The generator options for the first address.
    options: Options,
    /// Whether the experiment names no probe of its own.
    is_default: bool,
    login_rejected_since: Mutex<Option<Instant>>,
    /// See [`Self::take_unavailable`].
    was_unavailable: AtomicBool,
    /// Whether the latest probe got a response.
    has_responded: AtomicBool,
}

impl Probe {
    pub(crate) fn new(
        experiment: &Experiment,
        service: &Service,
        url: &Url,
        addresses: &[SocketAddr],
        scope: &Scope,
    ) -> Result<Self, TrialError> {
        let endpoints = addresses
            .iter()
            .map(|address| address::endpoint(service, url, *address, scope));
        let endpoints: Vec<Endpoint> = endpoints.collect::<Result<_, _>>()?;
        let Some(first) = endpoints.first().cloned() else {
            return Err(TrialError::Setup(format!("{url} has no address")));
        };

        let request = service
            .ready
            .clone()
            .map_or_else(|| protocol::of(service).probe(), Ok);
        let request = request.map_err(|invalid| flawed("a request", invalid))?;
        let timeout = service.connection.timeout.max(MIN_TIMEOUT);
        let mut scope = Scope {
            timeout,
            ..scope.clone()
        };
        if request.line() == grpc::HEALTH {
            scope.schema = Some(schema::health()?);
        }
        let prepare = |request: Request| {
            let prepared = PreparedRequest::new(&request, service, &scope, &url.authority());
            prepared.map_err(|invalid| flawed("`ready` of [target]", invalid))
        };

        Ok(Self {
            endpoints,
            chosen: OnceLock::new(),
            request: prepare(request)?,
            fallback_request: service.ready_below_base_path().map(prepare).transpose()?,
            timeout,
            options: sender::options(experiment, service, first, None),
            login_rejected_since: Mutex::default(),
            has_responded: AtomicBool::new(false),
            was_unavailable: AtomicBool::new(false),
            is_default: service.ready.is_none(),
        })
    }

    pub(crate) fn endpoint(&self) -> &Endpoint {
        self.chosen.get().unwrap_or(&self.options.endpoint)
    }

    /// The generator options for the service; see [`sender::options`].
    pub(crate) fn options(&self) -> Options {
        Options {
            endpoint: self.endpoint().clone(),
            ..self.options.clone()
        }
    }

    /// Since when the service has rejected the login of every probe.
    pub(crate) fn login_rejected_since(&self) -> MutexGuard<'_, Option<Instant>> {
        self.login_rejected_since
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the default probe got 502, 503 or 504 since the last call. A server that is starting responds like that,
    /// and so does a proxy in front of it.
    pub(crate) fn take_unavailable(&self) -> bool {
        self.was_unavailable.swap(false, Ordering::Relaxed)
    }

    pub(crate) fn has_responded(&self) -> bool {
        self.has_responded.load(Ordering::Relaxed)
    }

    /// Whether waiting cannot help, because the login is wrong or the driver is broken.
    pub fn is_futile(&self) -> bool {
        self.endpoint().codec.fatal_error().is_some()
            || self
                .login_rejected_since()
                .is_some_and(|since| since.elapsed() > LOGIN_GRACE)
    }

    /// Probes one node of a cluster.
    ///
    /// # Errors
    /// Why it is not ready.
    pub fn ask_at(&self, address: SocketAddr) -> Result<(), Unready> {
        self.ask_node(&Endpoint {
            address,
            ..self.endpoints[0].clone()
        })
    }

    pub(crate) fn ask_node(&self, node: &Endpoint) -> Result<(), Unready> {
        self.check_ready(&self.fetch(node)?)
    }

    /// Probes the service at every address until one responds.
    ///
    /// # Errors
    /// Why it is not ready.
    pub fn ask(&self) -> Result<(), Unready> {
        let chosen = self.chosen.get();
        // Once addresses are chosen for the load, only those are probed.
        let is_candidate = |endpoint: &&Endpoint| {
            chosen.is_none_or(|chosen| {
                chosen.address == endpoint.address || chosen.others.contains(&endpoint.address)
            })
        };
        let mut errors: Vec<String> = Vec::new();
        for endpoint in self.endpoints.iter().filter(is_candidate) {
            match self.fetch(endpoint) {
                Ok(response) => {
                    self.check_ready(&response)?;
                    self.chosen
                        .get_or_init(|| self.with_other_ready_addresses(endpoint));
                    return Ok(());
                }
                Err(Unready(why)) => errors.push(why),
            }
        }
        Err(Unready(errors.join("; ")))
    }

    /// Whether the service is ready, and gives no server error. The default probe alone accepts a proxy's 502.
    pub fn is_served(&self) -> bool {
        let mut responses = self
            .endpoints
            .iter()
            .filter_map(|endpoint| self.fetch(endpoint).ok());
        responses.any(|response| response.status() < 500 && self.check_ready(&response).is_ok())
    }

    /// Adds the name's other addresses that are ready. Those of the other IP version are usually the same machines, and are left out.
    fn with_other_ready_addresses(&self, first: &Endpoint) -> Endpoint {
        let is_other = |other: &&Endpoint| {
            other.address != first.address && other.address.is_ipv4() == first.address.is_ipv4()
        };
        let address_if_ready = |other: &Endpoint| {
            let response = self.fetch(other);
            let ready = response.and_then(|response| self.check_ready(&response));
            let ready = ready.inspect_err(|why| {
                tracing::warn!("{} gets no load, because it is not ready: {why}", other.address);
            });
            ready.ok().map(|()| other.address)
        };
        let others = std::thread::scope(|scope| {
            let others = self.endpoints.iter().filter(is_other);
            let probing: Vec<_> = others
                .map(|other| scope.spawn(move || address_if_ready(other)))
                .collect();
            probing
                .into_iter()
                .filter_map(|thread| thread.join().ok().flatten())
                .collect()
        });
        Endpoint {
            others,
            ..first.clone()
        }
    }

    fn fetch(&self, endpoint: &Endpoint) -> Result<Response, Unready> {
        let send = |request: &PreparedRequest| {
            let response = request.fetch(endpoint, "ready", self.timeout);
            self.has_responded.store(response.is_ok(), Ordering::Relaxed);
            response.map_err(|error| Unready(error.to_string()))
        };

        let response = send(&self.request)?;
        match &self.fallback_request {
            Some(request) if (400..500).contains(&response.status()) => send(request),
            _ => Ok(response),
        }
    }

    /// Whether a response shows that the service is ready; if not, why.
    fn check_ready(&self, response: &Response) -> Result<(), Unready> {
        if self.is_default && matches!(response.status(), 502..=504) {
            self.was_unavailable.store(true, Ordering::Relaxed);
        }
        let mut since = self.login_rejected_since();
        if self.request.protocol.rejects_login(response) {
            since.get_or_insert_with(Instant::now);
        } else {
            *since = None;
        }
        self.request
            .protocol
            .is_ready(&self.request.bound, response, self.is_default)
            .map_err(Unready)
    }
}

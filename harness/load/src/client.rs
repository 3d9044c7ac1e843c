//! What every target of a user's service shares: its address, its readiness probe, and the requests to send to it.
//!
//! If the experiment names a driver, the client starts and watches it.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tally_clients::{Endpoint, Options, Routing};
use tally_config::{Service, Url};
use tally_core::Context as _;
use tally_core::Unready;
use tally_request::Scope;
use tally_supervisor::poll_until;
use tally_trial::{Trial, TrialError};

use crate::probe::Probe;
use crate::requests::BoundLoads;
use crate::routing::RoutingTable;
use crate::{address, driver, inputs, schema, scope, secrets};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a new driver may take to start and to reach a service that is up.
const DRIVER_START_TIMEOUT: Duration = Duration::from_secs(20);

/// The client side of a service during one trial.
#[derive(Debug)]
pub struct ServiceClient<'a> {
    pub trial: &'a Trial<'a>,
    /// The service, as the experiment describes it.
    pub service: Service,
    pub(crate) url: Url,
    /// Whether the URL is that of one of Tally's own relays. Reports then leave it out.
    pub is_url_internal: bool,
    /// The values that templates can name.
    pub scope: Scope,
    /// Its readiness probe.
    pub probe: Probe,
    /// The nodes that receive the load.
    pub nodes: Arc<RoutingTable>,
    /// The prepared requests. For gRPC without a schema file, empty until the server has described its methods.
    pub(crate) loads: BoundLoads,
    /// The directory for the output of programs and commands.
    pub logs: PathBuf,
    /// Runs until it is dropped.
    driver: Mutex<driver::Client>,
}

impl<'a> ServiceClient<'a> {
    /// A client that connects to `url` directly. Reads the experiment's files, and sends nothing yet.
    ///
    /// # Errors
    /// If a file or a request is invalid, or load may not be sent there.
    pub fn at(trial: &'a Trial<'a>, service: &Service, url: Url) -> Result<Self, TrialError> {
        let scope = scope::of_trial(service)?;
        let addresses = address::addresses(service, &url)?;
        Self::new(trial, service, url, &addresses, scope)
    }

    /// A client that reaches `url` at `addresses`, which may be those of a proxy.
    ///
    /// # Errors
    /// As for [`Self::at`].
    pub fn new(
        trial: &'a Trial<'a>,
        service: &Service,
        url: Url,
        addresses: &[SocketAddr],
        scope: Scope,
    ) -> Result<Self, TrialError> {
        // Fails early if the trial cannot be recorded.
        trial.writer()?;
        let mut client = Self {
            probe: Probe::new(trial.experiment, service, &url, addresses, &scope)?,
            service: service.clone(),
            nodes: Arc::default(),
            loads: BoundLoads::default(),
            logs: trial.directory().join("logs"),
            driver: Mutex::default(),
            is_url_internal: false,
            trial,
            url,
            scope,
        };
        // All mistakes in the file are reported before anything is started.
        if !client.needs_reflection() {
            client.bind_loads()?;
        }
        client.driver().start(service, &client.scope, &client.logs)?;
        Ok(client)
    }

    /// Shows the exchanges of its HTTP load to `observer`.
    #[must_use]
    pub fn with_observer(mut self, observer: Arc<dyn crate::ExchangeObserver>) -> Self {
        self.loads.observer = Some(observer);
        self
    }

    /// Fails if the driver has broken its protocol.
    ///
    /// # Errors
    /// What the driver printed.
    pub fn check_driver(&self) -> Result<(), TrialError> {
        let Some(why) = self.probe.endpoint().codec.fatal_error() else {
            return Ok(());
        };
        Err(TrialError::input(
            format!("`driver` of [target]: {}", crate::transcript::excerpt(why)),
            r#"a driver prints one line per operation, such as `{"id": 1, "outcome": "ok"}`, and anything else to standard error"#,
        ))
    }

    /// Warnings about the driver, each with its remedy. A driver's exit is not the service's fault, so it fails no run.
    pub(crate) fn driver_warnings(&self) -> Vec<(String, String)> {
        self.driver().warnings()
    }

    pub(crate) fn driver(&self) -> std::sync::MutexGuard<'_, driver::Client> {
        self.driver.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the readiness probe fails because of the driver and not the service. Restarts the driver to find out.
    pub fn is_driver_at_fault(&self) -> bool {
        if !self.driver().is_running() || self.probe_once().is_ok() {
            return false;
        }
        let started = self.driver().start(&self.service, &self.scope, &self.logs);
        let timeout = self.service.ready_timeout.min(DRIVER_START_TIMEOUT);
        let text = match started {
            Err(error) => format!("the driver could not be started again: {error}"),
            Ok(()) => {
                if self.probe_until_ready(timeout).is_err() {
                    // A new driver fails too, so the service is the cause.
                    return false;
                }
                "the driver did not reconnect: a new one reached the service".to_owned()
            }
        };
        self.driver()
            .note_stuck(text, "make the driver drop its connection after an error");
        true
    }

    fn needs_reflection(&self) -> bool {
        self.service.is_grpc() && self.scope.schema.is_none()
    }

    /// Reads the input files and prepares the requests of all loads.
    fn bind_loads(&mut self) -> Result<(), TrialError> {
        let trial = self.trial;
        let authority = self.url.authority();
        let inputs = inputs::read(&self.service, trial.plan, &authority)?;
        // Files of requests may name variables and hold credentials too.
        let requests = crate::body_files::searchable(inputs.iter().flat_map(|input| &input.requests));
        secrets::register(&(trial.experiment, requests), trial.experiment, &self.logs);
        let service = &self.service;
        crate::secret_files::learn_rows(service, &inputs);
        let tag = id_prefix(&trial.tag(), trial.number);
        self.loads = BoundLoads::bind(
            trial.experiment,
            service,
            trial.plan,
            inputs,
            &self.scope,
            &authority,
            &tag,
        )?;
        self.loads.fault_spans = Arc::clone(&trial.fault_spans);
        crate::origins::check(service, &self.loads.origins)
    }

    /// Waits until the service passes its readiness probe.
    ///
    /// # Errors
    /// If it does not in time, or does not have the methods that the experiment calls.
    pub fn wait_until_ready(&mut self) -> Result<(), TrialError> {
        if let Err((tries, why)) = self.probe_until_ready(self.service.ready_timeout) {
            self.check_driver()?;
            let is_login_rejected = self.probe.login_rejected_since().is_some();
            let hint = if is_login_rejected || self.probe.has_responded() {
                ""
            } else {
                "; is the service running there?"
            };
            let word = if tries == 1 { "try" } else { "tries" };
            let who = if self.nodes.targets().is_empty() {
                self.url.to_string()
            } else {
                "the cluster".to_owned()
            };
            return Err(TrialError::Setup(format!(
                "{who} is not ready after {tries} {word}: {why}{hint}{}",
                driver::last_output(&self.logs)
            )));
        }
        self.on_ready()
    }

    /// Probes the service, or each of its nodes.
    fn probe_once(&self) -> Result<(), Unready> {
        if self.nodes.targets().is_empty() {
            return self.probe.ask();
        }
        let endpoint = self.options().endpoint;
        self.nodes.live_targets().try_for_each(|index| {
            let node = &self.nodes.targets()[index];
            let endpoint = Endpoint {
                address: node.address,
                ..endpoint.clone()
            };
            self.probe
                .ask_node(&endpoint)
                .map_err(|why| Unready(format!("{}: {why}", node.name)))
        })
    }

    /// Probes until the service is ready.
    ///
    /// # Errors
    /// The number of tries, and the last reason.
    pub fn probe_until_ready(&self, timeout: Duration) -> Result<(), (u32, Unready)> {
        let until = Instant::now() + timeout;
        let give_up = || Instant::now() >= until || self.trial.is_cancelled() || self.probe.is_futile();

        let mut tries = 0;
        poll_until(POLL_INTERVAL, give_up, || {
            tries += 1;
            self.probe_once().map_err(|why| (tries, why))
        })
    }

    /// Waits while the default probe finds the service unavailable. One that stays so is loaded all the same, because `/`
    /// may be the only path that it does not serve.
    fn await_availability(&self) {
        if !self.probe.take_unavailable() {
            return;
        }
        self.trial
            .status("the service responds that it is unavailable; waiting for it to start");
        let timeout = self.service.ready_timeout;
        let until = Instant::now() + timeout;
        let give_up = || Instant::now() >= until || self.trial.is_cancelled();
        let available = poll_until(POLL_INTERVAL, give_up, || {
            let has_responded = self.probe_once().is_ok();
            (!self.probe.take_unavailable() && has_responded)
                .then_some(())
                .ok_or(())
        });
        if available.is_err() && !self.trial.is_cancelled() {
            self.trial.event(&format!(
                "`GET /` is still unavailable after {timeout:?}; if the service is starting, set `ready` and `ready_timeout` in [target]"
            ));
        }
    }

    /// Completes the preparation with what only the running server can provide.
    ///
    /// # Errors
    /// If it does not have the methods that the experiment calls.
    pub fn on_ready(&mut self) -> Result<(), TrialError> {
        self.await_availability();
        if self.needs_reflection() {
            let schema = schema::ask(&self.service, &self.url, self.probe.endpoint(), &self.scope)?;
            self.scope.schema = Some(schema);
            self.bind_loads()?;
        }
        self.trial.step("the service is ready");
        Ok(())
    }

    /// The generator options, with the nodes of a cluster and the routing among them.
    pub(crate) fn options(&self) -> Options {
        let mut options = self.probe.options();
        if let Some((first, others)) = self.nodes.targets().split_first() {
            options.endpoint.address = first.address;
            options.endpoint.others = others.iter().map(|node| node.address).collect();
            options.endpoint = address::name_nodes(options.endpoint, &self.service);
            options.membership = Some(Arc::clone(&self.nodes.membership));
        }
        if let Some(role) = self.service.client.follow.clone() {
            let nodes = Arc::clone(&self.nodes);
            let follow_deposed = self.service.client.follow_deposed;
            options.routing = Some(Routing::To(Arc::new(move |client| {
                // Client 0 gets the node with the newest claim; the others are spread over all claimants.
                let routed_as = if follow_deposed { client } else { 0 };
                nodes.claimant(&role, routed_as).unwrap_or(0)
            })));
        }
        options
    }

    /// The options for reading writes back. If the load follows a role, these reads go to the holder that acknowledges
    /// writes.
    pub(crate) fn read_back_options(&self) -> Options {
        let mut options = self.options();
        if let Some(role) = self.service.client.follow.clone() {
            let nodes = Arc::clone(&self.nodes);
            options.routing = Some(Routing::To(Arc::new(move |_| {
                nodes.read_back_node(&role).unwrap_or(0)
            })));
        }
        options
    }

    /// The addresses that the load is sent to.
    pub fn endpoints(&self) -> Vec<SocketAddr> {
        let endpoint = self.options().endpoint;
        let mut addresses = vec![endpoint.address];
        addresses.extend(&endpoint.others);
        addresses
    }
}

/// The tag that makes the request ids of this trial differ from those of any other.
pub(crate) fn id_prefix(run: &str, trial: u32) -> String {
    format!("{run}-{trial}")
}

//! A service at one URL or several, which Tally neither starts nor stops.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use tally_base::Cause;
use tally_cluster::{Observer, Roles, Startup};
use tally_config::{Service, Url};
use tally_core::Capabilities;
use tally_history::FaultRecord;
use tally_load::{address, scope};
use tally_trial::{Crash, Deployment, Load, Target, Trial, TrialError};

use crate::listed;
use crate::local::LocalService;

/// A service that is already running at its `url`.
#[derive(Clone, Copy, Debug)]
pub struct UrlTarget<'a>(pub &'a Service);

impl Target for UrlTarget<'_> {
    fn start<'a>(&'a self, trial: &'a Trial<'a>) -> Result<Box<dyn Deployment + 'a>, TrialError> {
        let missing = || TrialError::input("[target] has no `url`", "say where the service listens");
        let url = self.0.url.clone().ok_or_else(missing)?;
        Ok(Box::new(External::new(trial, self.0, url)?))
    }
}

struct External<'a> {
    /// Records role changes from the start of the load until it is dropped.
    observer: OnceLock<Observer>,
    roles: Arc<Roles>,
    service: LocalService<'a>,
}

impl<'a> External<'a> {
    fn new(trial: &'a Trial<'a>, service: &Service, url: Url) -> Result<Self, TrialError> {
        let scope = scope::of_trial(service)?;
        let addresses = address::addresses(service, &url)?;
        let service = LocalService::new(trial, service, url, addresses, scope)?;
        Ok(Self {
            observer: OnceLock::new(),
            roles: Arc::new(listed::roles(&service.client, &service.node_addresses)?),
            service,
        })
    }
}

impl Deployment for External<'_> {
    fn wait_until_ready(&mut self) -> Result<(), TrialError> {
        self.service.client.wait_until_ready()?;
        let client = &self.service.client;
        let startup = Startup {
            roles: &self.roles,
            client,
            // The processes are not Tally's, so it cannot see them crash.
            must_be_alive: || Ok(()),
        };
        if let Some(first) = client.service.running.first() {
            startup.set_up(first.group())?;
        }
        startup.await_roles()
    }

    fn on_start(&self) -> Result<(), TrialError> {
        let trial = self.service.client.trial;
        let writer = trial.writer()?.clone();
        self.observer
            .get_or_init(|| self.roles.observe(writer, trial.start().instant));
        Ok(())
    }

    fn endpoints(&self) -> Vec<SocketAddr> {
        self.service.client.endpoints()
    }

    fn load(&self) -> Result<Box<dyn Load + '_>, TrialError> {
        self.service.client.load()
    }

    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities {
            role_source: Some(self.roles.clone()),
            ..self.service.capabilities(None)
        }
    }

    fn check_recovery(&self, faults: &[FaultRecord]) -> Option<Crash> {
        let client = &self.service.client;
        // A step may have removed a node on purpose.
        if client.trial.plan.has_one_way_change() {
            return None;
        }
        let no_log = || None;
        self.service.check_recovery_at_url(faults, no_log)
    }

    fn stop(self: Box<Self>) -> Result<(), Cause> {
        Ok(self.service.record_interference(None)?)
    }
}

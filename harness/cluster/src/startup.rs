//! Takes running nodes to a cluster that can be loaded: readiness, `setup`, and holders for the roles.

use std::time::Duration;

use tally_config::SetupNodes;
use tally_core::Context as _;
use tally_core::Unready;
use tally_load::ServiceClient;
use tally_programs::last_lines;
use tally_supervisor::Poller;
use tally_trial::TrialError;

use crate::action::{Action, Failure};
use crate::member::{Member, PROBE_TIMEOUT};
use crate::roles::Roles;

/// The interval for polling whether a role has a holder yet, or a step succeeds.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A cluster that is coming up.
#[derive(Debug)]
pub struct Startup<'a, F> {
    /// Its members.
    pub roles: &'a Roles,
    /// The client that will load it.
    pub client: &'a ServiceClient<'a>,
    /// Fails if a node has exited, so that waiting is futile.
    pub must_be_alive: F,
}

impl<F: Fn() -> Result<(), TrialError>> Startup<'_, F> {
    /// Runs the readiness probe of the node with this name, if it has one. The error says why it is not ready.
    pub fn probe_readiness(&self, name: &str) -> Option<Result<(), Unready>> {
        let node = self.roles.members.iter().position(|member| member.name == name)?;
        let timeout = self.client.service.connection.timeout.max(PROBE_TIMEOUT);
        let ready = self.run(self.roles.members[node].ready.as_ref()?, node, timeout);
        Some(ready.map_err(|why| Unready(format!("`ready`: {}", String::from(why)))))
    }

    /// Runs the `setup` of `group`, whose nodes are ready.
    ///
    /// # Errors
    /// If a step fails.
    pub fn set_up(&self, group: &str) -> Result<(), TrialError> {
        let members = &self.roles.members;
        let group_nodes: Vec<usize> = (0..members.len())
            .filter(|node| members[*node].group == group)
            .collect();
        let Some(&first) = group_nodes.first() else {
            return Ok(());
        };
        for (index, step) in members[first].setup.iter().enumerate() {
            let chosen = match &step.spec.on {
                None => vec![first],
                Some(SetupNodes::All) => group_nodes.clone(),
                Some(SetupNodes::Role(role)) => self.wait_for_holders(&members[first], role)?,
            };
            for node in chosen {
                self.run_step(node, index)?;
            }
        }
        Ok(())
    }

    fn run_step(&self, node: usize, index: usize) -> Result<(), TrialError> {
        let Member { name, setup, .. } = &self.roles.members[node];
        let client = self.client;
        let Some(step) = setup.get(index) else {
            return Ok(());
        };
        let place = format!("step {} of `setup` on `{name}`", index + 1);
        let timeout = client.service.ready_timeout;
        client.trial.status(&place);
        let poller = Poller::new(timeout, POLL_INTERVAL);
        while let Err(why) = self.run(step, node, timeout) {
            let may_retry = step.spec.wait || matches!(why, Failure::Starting(_));
            if !(may_retry && self.wait_for_retry(&poller)?) {
                let how_long = if may_retry {
                    format!(" for {timeout:?}")
                } else {
                    String::new()
                };
                let message = format!("{place} failed{how_long}: {}", String::from(why));
                return Err(error_with_log(&message, name, client));
            }
        }
        Ok(())
    }

    /// Waits until the roles that the load follows and that faults select have holders.
    ///
    /// # Errors
    /// If one has none in time.
    pub fn await_roles(&self) -> Result<(), TrialError> {
        let ServiceClient { service, trial, .. } = self.client;
        for group in self.roles.members.chunk_by(|a, b| a.group == b.group) {
            // The first node stands for its group.
            let first = &group[0];
            let is_target = service.targets().iter().any(|target| target.name == first.name);
            for (role, _) in &first.roles {
                let is_followed_by_load = is_target && service.client.follow.as_ref() == Some(role);
                let is_selected_by_fault = trial
                    .experiment
                    .faults
                    .iter()
                    .any(|fault| fault.selector.node_role.as_ref() == Some(role));
                if is_followed_by_load || is_selected_by_fault {
                    self.wait_for_holders(first, role)?;
                } else if let Err(why) = self.roles.probe_holders(&first.group, role) {
                    // No error: a role such as `candidate` rarely has a holder.
                    trial.event(&format!("no node has the role `{role}` yet: {why}"));
                }
            }
        }
        Ok(())
    }

    /// Waits until a node of the group that begins with `first` has `role`, and returns all that have it.
    fn wait_for_holders(&self, first: &Member, role: &str) -> Result<Vec<usize>, TrialError> {
        let Member { group, name, .. } = first;
        let timeout = self.client.service.ready_timeout;
        self.client
            .trial
            .status(&format!("waiting for a `{role}` of `{group}`"));
        let poller = Poller::new(timeout, POLL_INTERVAL);
        loop {
            let why = match self.roles.probe_holders(group, role) {
                Ok(holders) => return Ok(holders),
                Err(why) => why,
            };
            if !self.wait_for_retry(&poller)? {
                let message = format!(
                    "no node of `{group}` has the role `{role}` after {timeout:?}; `roles.{role}` on `{name}`: {why}"
                );
                return Err(error_with_log(&message, name, self.client));
            }
        }
    }

    /// Sleeps until the next attempt. Returns false if the timeout has expired or the trial is cancelled.
    fn wait_for_retry(&self, poller: &Poller) -> Result<bool, TrialError> {
        if poller.is_expired() || self.client.trial.is_cancelled() {
            return Ok(false);
        }
        (self.must_be_alive)()?;
        poller.pause();
        Ok(true)
    }

    fn run(&self, action: &Action, node: usize, timeout: Duration) -> Result<(), Failure> {
        let is_cancelled = || self.client.trial.is_cancelled();
        action.judge(&action.call(&*self.roles.nodes, node, timeout, &is_cancelled)?)
    }
}

/// An error that ends with the last lines of a node's log.
pub fn error_with_log(message: &str, node: &str, client: &ServiceClient<'_>) -> TrialError {
    let log = client.logs.join(format!("{node}.log"));
    if !log.exists() {
        return TrialError::Setup(format!(
            "{message}{}",
            tally_load::driver::last_output(&client.logs)
        ));
    }
    let lines = last_lines(&log).unwrap_or_default().join("\n    ");
    TrialError::Setup(format!(
        "{message}; its log is {}:\n    {lines}{}",
        log.display(),
        tally_load::driver::last_output(&client.logs)
    ))
}

//! The probes and setup steps of one node, with their values filled in.

use std::net::SocketAddr;
use std::time::Duration;

use tally_config::{Experiment, NodeAction, Program, Service};
use tally_request::Scope;
use tally_trial::TrialError;

use crate::action::Action;
use crate::step::BoundStep;

/// How long a role probe may take. A node that needs longer counts as unreachable.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// A node of a cluster.
#[derive(Debug)]
pub struct Member {
    pub(crate) name: String,
    /// The name that it shares with its peers.
    pub(crate) group: String,
    pub(crate) ready: Option<Action>,
    pub(crate) setup: Vec<Action>,
    /// The name of each role, with the probe that succeeds if the node has it.
    pub(crate) roles: Vec<(String, Action)>,
    /// The faults of the kind `step` that can run on this node.
    pub(crate) steps: Vec<BoundStep>,
}

impl Member {
    /// Fills in the probes and steps of the node `spec`. `address` maps the name of a port, or `None` for the default
    /// port, to the address at which probes reach it.
    ///
    /// # Errors
    /// If a probe or a step names a value that `scope` lacks, or has no port.
    pub fn bind(
        spec: &Program,
        experiment: &Experiment,
        service: &Service,
        scope: &Scope,
        address: &dyn Fn(Option<&str>) -> Option<SocketAddr>,
    ) -> Result<Self, TrialError> {
        let bind = |action: &NodeAction, key: &str| {
            let place = format!("`{key}` of `{}`", spec.group());
            Action::bind(
                action,
                service,
                spec.url.as_ref(),
                address(action.port.as_deref()),
                scope,
                &place,
            )
        };

        let setup = spec.setup.iter().map(|step| bind(step, "setup"));
        let roles = spec
            .roles
            .iter()
            .map(|(role, probe)| Ok((role.clone(), bind(probe, "roles")?)));

        let mut steps = Vec::new();
        for fault in &experiment.faults {
            let step = fault.kind.downcast::<tally_faults::Step>();
            if let Some(tally_faults::Step(actions_by_node)) = step
                && let Some((action, proof)) = actions_by_node.get(&spec.name)
            {
                steps.push(BoundStep {
                    fault_name: fault.name.clone(),
                    action: bind(action, &fault.name)?,
                    proof: proof.as_ref().map(|proof| bind(proof, &fault.name)).transpose()?,
                    timeout: service.ready_timeout.max(service.connection.timeout),
                });
            }
        }

        Ok(Self {
            steps,
            name: spec.name.clone(),
            group: spec.group().to_owned(),
            ready: spec
                .ready
                .as_ref()
                .map(|probe| bind(probe, "ready"))
                .transpose()?,
            setup: setup.collect::<Result<_, _>>()?,
            roles: roles.collect::<Result<_, TrialError>>()?,
        })
    }
}

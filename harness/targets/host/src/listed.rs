//! Nodes that already run, each at a URL.

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tally_cluster::ExecError;
use tally_cluster::{CommandOutput, Member, Nodes, PROBE_TIMEOUT, Roles, in_parallel};
use tally_config::{Experiment, Service};
use tally_load::{ServiceClient, address};
use tally_programs::{PowerPlan, Program, Sandbox};
use tally_request::Scope;
use tally_trial::TrialError;

/// The address of each node, by its name.
pub(crate) type Addresses = BTreeMap<String, SocketAddr>;

/// Resolves the URLs. Of a host with several addresses, the first that accepts connections is taken.
pub(crate) fn addresses(service: &Service) -> Result<Addresses, TrialError> {
    let mut resolved = Vec::new();
    for node in service.nodes() {
        if let Some(url) = &node.url {
            resolved.push((&node.name, url, address::addresses(service, url)?));
        }
    }
    let chosen = in_parallel(&resolved, |(_, _, candidates)| choose_address(candidates));
    let mut addresses = Addresses::new();
    for ((name, url, _), address) in resolved.into_iter().zip(chosen) {
        let address = address.ok_or_else(|| TrialError::Setup(format!("{url} has no address")))?;
        if let Some((other, _)) = addresses.iter().find(|(_, known)| **known == address) {
            return Err(TrialError::input(
                format!("`url` of [target]: {other} and {name} are both at {address}"),
                "list each node by an address of its own, and not by that of a load balancer",
            ));
        }
        addresses.insert(name.clone(), address);
    }
    Ok(addresses)
}

/// The first candidate that accepts a connection, or else the first. A single candidate is not tested.
fn choose_address(candidates: &[SocketAddr]) -> Option<SocketAddr> {
    if let [only] = candidates {
        return Some(*only);
    }
    let accepts = |address: &&SocketAddr| TcpStream::connect_timeout(address, PROBE_TIMEOUT).is_ok();
    candidates.iter().find(accepts).or(candidates.first()).copied()
}

/// Prepares the probes of each node. A node has one address, which is used whichever port a probe names.
pub(crate) fn members(
    experiment: &Experiment,
    service: &Service,
    scope: &Scope,
    address_of_node: &dyn Fn(&str) -> Option<SocketAddr>,
) -> Result<Vec<Member>, TrialError> {
    let bind = |node: &tally_config::Program| {
        Member::bind(node, experiment, service, scope, &|_| address_of_node(&node.name))
    };
    service.running.iter().map(bind).collect()
}

/// The roles of the nodes. Probes go straight to `addresses`, so no network fault affects them.
pub(crate) fn roles(client: &ServiceClient<'_>, addresses: &Addresses) -> Result<Roles, TrialError> {
    let ServiceClient {
        trial,
        service,
        scope,
        ..
    } = client;
    let members = members(trial.experiment, service, scope, &|node| {
        addresses.get(node).copied()
    })?;
    let folder = Some(service.folder.clone()).filter(|folder| !folder.as_os_str().is_empty());
    Ok(Roles::new(
        members,
        Arc::new(Listed { folder }),
        Arc::clone(&client.nodes),
    ))
}

/// Tally cannot enter these nodes, so their commands run on this host, in the directory of the experiment.
#[derive(Debug)]
struct Listed {
    folder: Option<PathBuf>,
}

impl Nodes for Listed {
    fn is_running(&self, _: usize) -> bool {
        true
    }

    fn exec(
        &self,
        _: usize,
        command: &[String],
        timeout: Duration,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<CommandOutput, ExecError> {
        let program = Program {
            name: "command".to_owned(),
            command: command.to_vec(),
            environment: Vec::new(),
            folder: self.folder.clone(),
            data: None,
            breakable_disk: false,
            power: PowerPlan::default(),
            restart: None,
            port: None,
            sandbox: Sandbox::default(),
        };
        crate::cluster::run(&program, timeout, is_cancelled)
    }
}

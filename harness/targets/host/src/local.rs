//! What the targets on this host share: faults that need only a proxy or a command, and the report of a service that stayed down.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use tally_config::{Service, Url};
use tally_core::{Capabilities, Context as _};
use tally_history::{Doubt, FaultRecord, TrialTime};
use tally_load::{RoutingTable, ServiceClient, TargetNode};
use tally_programs::last_lines;
use tally_proxy::Shortage;
use tally_request::Scope;
use tally_trial::{Crash, Trial, TrialError};

use crate::cluster::Cluster;
use crate::fault::{self, PreparedCommands, ServiceFaults};
use crate::listed;
use crate::peers::PeerNetwork;
use crate::routes::ProxiedRoutes;

/// The shortest wait for a service at a URL to recover. Its `ready_timeout` assumes that it is already up.
const MIN_RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// A service whose faults are injected from this host.
#[derive(Debug)]
pub struct LocalService<'a> {
    /// The client that loads it.
    pub client: ServiceClient<'a>,
    /// The proxied connections that faults will hit; all others are direct.
    pub(crate) routes: ProxiedRoutes,
    /// The addresses of the nodes that have a URL.
    pub(crate) node_addresses: listed::Addresses,
    pub(crate) commands: Vec<PreparedCommands>,
}

/// Something kept the trial from testing the service, and its record does not say so.
#[derive(Debug, thiserror::Error)]
#[error("{}, which was not recorded: {source}", doubt.cause)]
pub struct UnrecordedDoubt {
    doubt: Doubt,
    source: std::io::Error,
}

impl<'a> LocalService<'a> {
    /// Opens the proxies that the faults need. `addresses` are those of `url`.
    ///
    /// # Errors
    /// If a file, a request or a command is invalid.
    pub fn new(
        trial: &'a Trial<'a>,
        service: &Service,
        url: Url,
        addresses: Vec<SocketAddr>,
        scope: Scope,
    ) -> Result<Self, TrialError> {
        for mount in tally_disk::clear_dead_mounts() {
            trial.event(&format!(
                "unmounted {}, which a killed run had left",
                mount.display()
            ));
        }

        let listed = listed::addresses(service)?;
        let routes = ProxiedRoutes::open(service, trial.plan, &addresses, &listed, &scope)?;
        // If the load is relayed, it goes to the proxy's address instead of the service's.
        let addresses = routes
            .load_address(service.first_target_name())
            .map_or(addresses, |entry| vec![entry]);
        let mut client = ServiceClient::new(trial, service, url, &addresses, scope)?;

        let routed = service.routed_nodes();
        let targets = service.nodes().filter(|node| routed.contains(&node.name));
        let targets = targets.filter_map(|node| {
            let direct =
                || routes.fault_free_address(node.port_key(service.topology.port.as_deref()), &client.scope);
            Some(TargetNode {
                name: node.name.clone(),
                address: routes
                    .load_address(&node.name)
                    .or_else(|| listed.get(&node.name).copied())
                    .or_else(direct)?,
            })
        });
        client.nodes = RoutingTable::new(targets.collect()).into();

        let data = trial.run.data_directory(trial.number);
        let commands = fault::prepare_commands(service, trial.plan, &client.scope, &data)?;
        fault::require_executables(&commands)?;
        Ok(Self {
            client,
            routes,
            node_addresses: listed,
            commands,
        })
    }

    pub(crate) fn capabilities<'c>(&'c self, cluster: Option<&'c Cluster>) -> Capabilities<'c> {
        self.faults(cluster).capabilities()
    }

    /// Network faults and commands, for nodes whose links are in `peers`.
    pub fn capabilities_with<'c>(&'c self, peers: &'c dyn PeerNetwork) -> Capabilities<'c> {
        ServiceFaults {
            peers: Some(peers),
            ..self.faults(None)
        }
        .capabilities()
    }

    fn faults<'c>(&'c self, cluster: Option<&'c Cluster>) -> ServiceFaults<'c> {
        ServiceFaults {
            cluster,
            peers: self
                .routes
                .network
                .as_ref()
                .map(|network| network as &dyn PeerNetwork),
            routes: &self.routes,
            commands: &self.commands,
            client: &self.client,
            // Longer than at the first start, because a program must recover its data.
            restart_limit: self.client.service.ready_timeout * 2,
        }
    }

    /// Reports the service if `wait` finds it down after `faults`. `wait` returns what is down, why, and the file of its log.
    pub fn check_recovery(
        &self,
        faults: &[FaultRecord],
        timeout: Duration,
        wait: impl FnOnce() -> Option<(String, String, Option<PathBuf>)>,
    ) -> Option<Crash> {
        let is_single_node = self.client.service.nodes().count() <= 1;
        let fault = fault_to_blame(faults, is_single_node)?;
        if faults.iter().any(|fault| self.may_still_be_active(fault)) {
            return None;
        }
        let (who, reason, log) = wait()?;
        // Neither an interrupted wait nor a broken driver is the service's fault.
        if self.client.trial.is_cancelled() || self.client.is_driver_at_fault() {
            return None;
        }
        let log_excerpt = log.and_then(|log| {
            let lines = last_lines(&log)?.join("\n    ");
            Some(format!("; its last lines, from {}:\n    {lines}", log.display()))
        });
        let log_excerpt = log_excerpt.unwrap_or_default();
        let detail = format!("still not ready {timeout:?} after the load had ended ({reason}){log_excerpt}");
        Some(stayed_down(&who, fault, &detail))
    }

    /// Like [`check_recovery`](Self::check_recovery), by the `ready` probe at its URL.
    pub fn check_recovery_at_url(
        &self,
        faults: &[FaultRecord],
        save_log: impl FnOnce() -> Option<PathBuf>,
    ) -> Option<Crash> {
        let timeout = self.client.service.ready_timeout.max(MIN_RECOVERY_TIMEOUT);
        self.check_recovery(faults, timeout, || {
            let (_, reason) = self.client.probe_until_ready(timeout).err()?;
            Some(("the service".to_owned(), reason.0, save_log()))
        })
    }

    /// Records for the verdict what kept the trial from testing the service: the target's own `doubt`, or else a limit
    /// that the proxy has reached.
    ///
    /// # Errors
    /// If that cannot be written.
    pub fn record_interference(&self, doubt: Option<Doubt>) -> Result<(), UnrecordedDoubt> {
        let of_shortage = || {
            let (what, remedy) = match self.routes.proxy.as_ref()?.shortage()? {
                Shortage::Files => (
                    "reached its limit on open files",
                    "raise `ulimit -n`, or use fewer connections",
                ),
                Shortage::Ports => ("found no local port left", "reuse connections, or lower the rate"),
                Shortage::Memory => ("got no memory for another socket", "use fewer connections"),
            };
            Some(Doubt::new(format!("Tally's proxy has {what}"), remedy).untested())
        };
        let Some(doubt) = doubt.or_else(of_shortage) else {
            return Ok(());
        };
        let logs = &self.client.logs;
        std::fs::create_dir_all(logs)
            .and_then(|()| tally_programs::record_interference(&logs.join("network.log"), &doubt))
            .map_err(|source| UnrecordedDoubt { doubt, source })
    }

    /// Whether `fault` is made of commands that may have failed to undo it. Then the service is not to blame for being down.
    fn may_still_be_active(&self, fault: &FaultRecord) -> bool {
        let has_commands = self.commands.iter().any(|prepared| prepared.fault == fault.name);
        has_commands && fault.requested.is_some() && fault.healed.is_none()
    }
}

/// The first of `faults` that ended a process, or else that did more than slow something down, or else the first. A
/// service that stays down leaves all overlapping faults unhealed, also the harmless ones.
pub(crate) fn most_disruptive<'a>(faults: impl Iterator<Item = &'a FaultRecord>) -> Option<&'a FaultRecord> {
    faults.min_by_key(|fault| {
        let kind = fault.recorded_kind();
        (!kind.ends_process(), kind.is_slowdown())
    })
}

/// The fault to name if the service is down at the end: normally one that took effect and was not healed, or else
/// the last that took effect. `is_single_node` says that the service has one node.
fn fault_to_blame(faults: &[FaultRecord], is_single_node: bool) -> Option<&FaultRecord> {
    let effective = || faults.iter().filter(|fault| fault.effective.is_some());

    // A single node that was ready after one fault has survived the earlier ones, so those are skipped.
    let last_healed = if is_single_node {
        effective().rfind(|fault| fault.healed.is_some())
    } else {
        None
    };
    let survived_until = last_healed.map_or(TrialTime::START, |fault| fault.planned);
    let unhealed = effective().filter(|fault| fault.healed.is_none() && fault.planned >= survived_until);
    let fault = most_disruptive(unhealed).or_else(|| effective().next_back())?;
    // A single node that has failed ever since an earlier fault was broken by that one.
    let is_cause = |earlier: &&FaultRecord| {
        earlier.planned < fault.planned && earlier.recovered.is_none() && !earlier.failing_by_load.is_empty()
    };
    if is_single_node && let Some(cause) = effective().find(is_cause) {
        return Some(cause);
    }
    Some(fault)
}

pub(crate) fn stayed_down(who: &str, fault: &FaultRecord, detail: &str) -> Crash {
    let clause = format!("{who} did not come back after `{}`", fault.name);
    Crash {
        text: format!("{clause}: {detail}"),
        stayed_down: Some(clause),
        has_exited: false,
    }
}

#[cfg(test)]
mod tests {
    use tally_history::Effect;

    use super::*;

    #[test]
    fn a_delay_is_not_blamed_for_a_restart_that_fails_under_it() {
        for kinds in [["slow", "kill"], ["kill", "slow"], ["partition", "kill"]] {
            let faults = kinds.map(|kind| FaultRecord {
                effective: Some(Effect {
                    at: TrialTime(1),
                    evidence: String::new(),
                }),
                ..FaultRecord::planned(kind, kind, "store", TrialTime(1), Duration::ZERO)
            });
            assert_eq!(fault_to_blame(&faults, true).unwrap().name, "kill");
        }
    }

    #[test]
    fn a_single_node_was_broken_by_the_first_fault_from_which_it_never_recovered() {
        let faults = [("kill", 1), ("disk-fail", 2), ("pause", 3)].map(|(name, at)| {
            let mut fault = FaultRecord::planned(name, name, "store", TrialTime(at), Duration::ZERO);
            fault.effective = Some(Effect {
                at: TrialTime(at),
                evidence: String::new(),
            });
            fault.healed.clone_from(&fault.effective);
            fault
                .failing_by_load
                .extend((at > 1).then(|| ("write".to_owned(), TrialTime(9))));
            fault
        });
        assert_eq!(fault_to_blame(&faults, true).unwrap().name, "disk-fail");
        assert_eq!(fault_to_blame(&faults, false).unwrap().name, "pause");

        let mut interrupted = faults;
        interrupted[0].healed = None;
        assert_eq!(fault_to_blame(&interrupted, true).unwrap().name, "disk-fail");
    }
}

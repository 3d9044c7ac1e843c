//! Network faults between containers: which tap goes where, also after a node has restarted.
//!
//! A node agent runs each tap. Rules name their parties by index: first the nodes, then the API server, then the pods
//! that send the load.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tally_cluster::{Nodes as _, in_parallel};
use tally_core::{FaultError, HoldKind, Injection};
use tally_host::{PeerFault, PeerNetwork};
use tally_network::{Action, Counts, Rule, TapReport, TapSpec};

use super::EXPIRY_MARGIN;
use crate::agent::{Agent, Call};
use crate::engine::Instance;
use crate::fleet::Fleet;
use crate::lock;

/// How often the taps are compared with the containers.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(crate) struct Links {
    pub(crate) fleet: Arc<Fleet>,
    /// The declared ports.
    pub(crate) ports: Vec<u16>,
    /// The addresses of the pods that send the load, if any do.
    pub(crate) load_addresses: OnceLock<Vec<IpAddr>>,
}

impl PeerNetwork for Links {
    fn inject(
        &self,
        action: Action,
        rules: &[Rule],
        injection: &Injection<'_>,
    ) -> Result<Box<dyn PeerFault + '_>, FaultError> {
        let mut ports: Vec<u16> = rules
            .iter()
            .flat_map(|rule| &rule.ports)
            .chain(&self.ports)
            .copied()
            .collect();
        ports.sort_unstable();
        ports.dedup();

        let mut taps = Taps {
            fleet: Arc::clone(&self.fleet),
            full_spec: TapSpec {
                // `spec_for_node` fills in the node and the addresses.
                node: 0,
                addresses: Vec::new(),
                ports,
                action,
                rules: rules.to_vec(),
                seed: injection.seed,
            },
            deadline: Instant::now() + injection.duration + EXPIRY_MARGIN,
            // The clients come after the nodes and the API server.
            address_owners: self
                .load_addresses
                .get()
                .into_iter()
                .flatten()
                .map(|address| (*address, self.fleet.names.len() + 1))
                .collect(),
            open: BTreeMap::new(),
            closed_reports: Vec::new(),
        };

        let untapped_nodes = taps.update()?;
        if let Some(node) = untapped_nodes
            .into_iter()
            .find(|node| self.fleet.is_running(*node))
        {
            return Err(FaultError(format!(
                "the agent cannot enter the network of `{}`",
                self.fleet.names[node]
            )));
        }

        let taps = Arc::new(Mutex::new(taps));
        let (stop_tx, stop_rx) = sync_channel(0);
        let shared_taps = Arc::clone(&taps);
        let updater = std::thread::spawn(move || {
            // `HalfOpen` affects only the connections that exist when the fault begins, so its taps need no updates.
            while action != Action::HalfOpen
                && stop_rx.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout)
            {
                lock(&shared_taps).update()?;
            }
            Ok(())
        });

        Ok(Box::new(ActiveLinkFault {
            taps,
            updater: Some((stop_tx, updater)),
        }))
    }

    fn has_clients(&self) -> bool {
        self.load_addresses.get().is_some()
    }

    fn is_killed(&self, node: &str) -> bool {
        let ends_process = |kind| matches!(kind, HoldKind::Kill | HoldKind::Stop | HoldKind::MachineLoss);
        self.fleet.index(node).is_some_and(|node| {
            !self.fleet.engine.instance(node).is_running()
                && self.fleet.holds().on(&node).any(|hold| ends_process(hold.kind))
        })
    }

    fn is_down(&self, node: &str) -> bool {
        self.fleet
            .index(node)
            .is_some_and(|node| !self.fleet.is_running(node))
    }
}

struct ActiveLinkFault {
    taps: Arc<Mutex<Taps>>,
    /// The thread that reopens taps after restarts. Dropping the sender stops it.
    updater: Option<(SyncSender<()>, JoinHandle<Result<(), String>>)>,
}

impl PeerFault for ActiveLinkFault {
    fn counts(&self) -> BTreeMap<(usize, usize), Counts> {
        let taps = lock(&self.taps);
        let mut totals = BTreeMap::<_, Counts>::new();
        let open = taps
            .open
            .values()
            .filter_map(|tap| tap.agent.call::<TapReport>(&Call::Report(tap.id)).ok());
        for (link, counts) in open
            .chain(taps.closed_reports.clone())
            .flat_map(|report| report.counts)
        {
            let total = totals.entry(link).or_default();
            total.delayed += counts.delayed;
            total.dropped += counts.dropped;
            total.broken += counts.broken;
        }
        totals
    }

    fn heal(&mut self) -> Result<(), FaultError> {
        let Some((stop_tx, updater)) = self.updater.take() else {
            return Ok(());
        };
        drop(stop_tx);
        let updater_result = updater.join().map_err(|_| "a thread panicked")?;
        Ok(lock(&self.taps).close_all().and(updater_result)?)
    }
}

struct OpenTap {
    id: u64,
    agent: Arc<Agent>,
    incarnation: String,
    spec: TapSpec,
}

struct Taps {
    fleet: Arc<Fleet>,
    /// The fault with all its rules.
    full_spec: TapSpec,
    /// When the agents remove the taps by themselves, should Tally fail to.
    deadline: Instant,
    /// For each known address, the index of the party that owns it.
    address_owners: BTreeMap<IpAddr, usize>,
    /// The open tap of each node.
    open: BTreeMap<usize, OpenTap>,
    closed_reports: Vec<TapReport>,
}

impl Taps {
    /// The rules that the tap of `node` applies. A rule is applied at its server, which sees the client's address even
    /// behind a Service. The client applies it if it is a cut, which is made at both ends, or if the server is not a
    /// node and so has no tap.
    fn spec_for_node(&self, node: usize) -> TapSpec {
        let is_at_client =
            |rule: &Rule| self.full_spec.action == Action::Cut || rule.server >= self.fleet.names.len();
        let mut spec = TapSpec {
            node,
            ..self.full_spec.clone()
        };
        spec.rules
            .retain(|rule| rule.server == node || (rule.client == node && is_at_client(rule)));
        let is_in_rules = |other: usize| {
            spec.rules
                .iter()
                .any(|rule| rule.client == other || rule.server == other)
        };
        spec.addresses = self
            .address_owners
            .clone()
            .into_iter()
            .filter(|(_, other)| is_in_rules(*other))
            .collect();
        spec
    }

    /// Opens the taps that are missing or outdated. Returns the running nodes whose network was not found.
    fn update(&mut self) -> Result<Vec<usize>, String> {
        let instances = self.fleet.instances();
        let tapped = || {
            instances
                .iter()
                .enumerate()
                .filter(|(_, instance)| !instance.shares_network && !instance.addresses.is_empty())
        };
        track_owners(&mut self.address_owners, &instances);
        let api_server_index = instances.len();
        self.address_owners.extend(
            self.fleet
                .agents()
                .iter()
                .find_map(|agent| Some((agent.api_server?, api_server_index))),
        );
        for address in self.fleet.engine.api_servers() {
            self.address_owners.insert(*address, api_server_index);
        }

        let to_open = tapped()
            .map(|(node, instance)| (self.spec_for_node(node), instance))
            .filter(|(spec, instance)| {
                let is_current = |tap: &OpenTap| tap.spec == *spec && tap.incarnation == instance.incarnation;
                !spec.rules.is_empty() && !self.open.get(&spec.node).is_some_and(is_current)
            });
        let mut outdated = Vec::new();
        let mut missing = Vec::new();
        // An error does not end the loop: every tap that did open must be recorded, to be closed later.
        let mut result = Ok(());
        for (node, opened) in in_parallel(to_open, |(spec, instance)| {
            (spec.node, self.open_tap(spec, instance))
        }) {
            match opened {
                Ok(Some(tap)) => outdated.extend(self.open.insert(node, tap)),
                Ok(None) if instances[node].is_running() => missing.push(node),
                Ok(None) => {}
                Err(why) => result = Err(format!("at `{}`, {why}", self.fleet.names[node])),
            }
        }
        self.close(outdated).and(result).map(|()| missing)
    }

    fn open_tap(&self, spec: TapSpec, instance: &Instance) -> Result<Option<OpenTap>, String> {
        let id = self.fleet.next_id();
        let agent = self.fleet.agent(instance, &|| false)?;
        let limit = self.deadline.saturating_duration_since(Instant::now());
        let is_open: bool = agent.call(&Call::Tap {
            id,
            sandbox: instance.sandbox.clone(),
            spec: spec.clone(),
            limit,
        })?;
        Ok(is_open.then(|| OpenTap {
            id,
            agent,
            incarnation: instance.incarnation.clone(),
            spec,
        }))
    }

    fn close(&mut self, taps: Vec<OpenTap>) -> Result<(), String> {
        let instances = self.fleet.instances();
        let reports = in_parallel(taps, |tap| {
            let stale = stale_addresses(&tap.spec.addresses, &instances);
            tap.agent.call::<TapReport>(&Call::Close { id: tap.id, stale })
        });

        for report in reports {
            let report = report?;
            self.fleet
                .overflows
                .fetch_add(report.overflows, Ordering::Relaxed);
            self.closed_reports.push(report);
        }
        Ok(())
    }

    fn close_all(&mut self) -> Result<(), String> {
        let open = std::mem::take(&mut self.open);
        self.close(open.into_values().collect())
    }
}

impl Drop for Taps {
    fn drop(&mut self) {
        // A tap that cannot be closed expires at the deadline.
        let _ = self.close_all();
    }
}

/// Updates which node owns each address. A stopped container keeps its addresses: it usually gets them back, and the
/// fault then applies from its first packet. A deleted pod loses them.
fn track_owners(owners: &mut BTreeMap<IpAddr, usize>, instances: &[Instance]) {
    for (node, instance) in instances
        .iter()
        .enumerate()
        .filter(|(_, instance)| !instance.shares_network)
    {
        let may_return =
            !instance.is_running() && instance.addresses.is_empty() && !instance.container.is_empty();
        if !may_return {
            owners.retain(|_, owner| *owner != node);
            owners.extend(instance.addresses.iter().map(|address| (*address, node)));
        }
    }
}

/// The addresses that their nodes no longer hold.
fn stale_addresses(owners: &[(IpAddr, usize)], instances: &[Instance]) -> Vec<IpAddr> {
    owners
        .iter()
        .filter(|(address, node)| {
            instances
                .get(*node)
                .is_some_and(|now| !now.is_live() || !now.addresses.contains(address))
        })
        .map(|(address, _)| *address)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::State;

    #[test]
    fn a_tap_forgets_an_address_that_its_node_has_lost() {
        let [old, new, client] = [1, 2, 3].map(|host| IpAddr::from([127, 0, 0, host]));
        let down = Instance {
            container: "id".to_owned(),
            ..Instance::default()
        };
        let running = |addresses| Instance {
            addresses,
            state: State::Healthy,
            ..down.clone()
        };

        for (case, instance, tapped, unreachable) in [
            ("unchanged", running(vec![old]), vec![old, client], vec![]),
            ("moved", running(vec![new]), vec![new, client], vec![old]),
            ("disconnected", running(vec![]), vec![client], vec![old]),
            ("deleted", Instance::default(), vec![client], vec![old]),
            ("down", down.clone(), vec![old, client], vec![old]),
        ] {
            let before = [(old, 0), (client, 2)];
            let instances = [instance];
            let mut owners = BTreeMap::from(before);
            track_owners(&mut owners, &instances);

            assert_eq!(owners.into_keys().collect::<Vec<_>>(), tapped, "{case}");
            assert_eq!(stale_addresses(&before, &instances), unreachable, "{case}");
        }
    }
}

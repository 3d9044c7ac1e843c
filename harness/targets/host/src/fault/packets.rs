//! The packet-level part of a network fault, between nodes that have their own network namespaces.
//!
//! It turns the fault into one rule for each affected pair of client and server. A `PeerNetwork` applies the rules and
//! counts packets: either Tally's virtual switch, which can also probe a link, or the network of containers, which
//! cannot.

use std::num::NonZeroU64;
use std::time::Duration;

use tally_config::Service;
use tally_core::{Direction, FaultError, Injection, NetworkFailure, NetworkFault};
use tally_history::CLIENTS;
use tally_network::{Action, Counts, Probe, Rule, Slow};
use tally_request::Scope;

use crate::peers::{PeerFault, PeerNetwork};
use crate::switched;

/// The most links that one sentence of evidence lists.
const MAX_LISTED_LINKS: usize = 24;

pub(super) struct PacketFault<'a> {
    network: &'a dyn PeerNetwork,
    /// The name for each index in a rule: the service's nodes, the outside servers that they use, and last the load's
    /// clients.
    names: Vec<&'a str>,
    action: Action,
    rules: Vec<Rule>,
    injected: Option<Box<dyn PeerFault + 'a>>,
}

impl<'a> PacketFault<'a> {
    /// Builds the rules of `fault`; none if it affects no link in the network. If the load runs inside the network,
    /// `client_links` has each node whose link to the load is affected, with the direction.
    pub(super) fn new(
        network: &'a dyn PeerNetwork,
        fault: &NetworkFault,
        service: &'a Service,
        scope: &Scope,
        is_victim: impl Fn(&str) -> bool,
        client_links: &[(&str, Direction)],
    ) -> Option<Self> {
        let mut rules = Vec::new();
        let names = service.nodes().map(|node| node.name.as_str());
        let mut names: Vec<&str> = names
            .chain(service.external_endpoints().iter().copied())
            .collect();
        // An entry of the fault's `ports` is the name of a declared port, or else a number that applies to every server.
        let is_declared = |name: &str| {
            service
                .nodes()
                .flat_map(|node| &node.ports)
                .any(|port| port.name == name)
        };
        let numeric_ports = fault
            .links
            .ports
            .iter()
            .filter(|port| !is_declared(port))
            .filter_map(|port| port.parse::<u16>().ok());

        for (server, server_name) in names.iter().enumerate() {
            let named_ports = service
                .nodes()
                .nth(server)
                .into_iter()
                .flat_map(|node| &node.ports)
                .filter(|port| fault.links.ports.contains(&port.name));
            let ports: Vec<u16> = named_ports
                .filter_map(|port| switched::listening_port(port, scope))
                .chain(numeric_ports.clone())
                .collect();
            // The fault is limited to ports that this server does not have.
            if ports.is_empty() && !fault.links.ports.is_empty() {
                continue;
            }

            let rule = |client, direction| Rule {
                client,
                server,
                ports: ports.clone(),
                upstream: direction != Direction::Downstream,
                downstream: direction != Direction::Upstream,
            };
            for (client, client_node) in service
                .nodes()
                .enumerate()
                .filter(|(client, _)| *client != server)
            {
                if let Some(direction) = fault.direction_on(&client_node.name, server_name, &is_victim) {
                    rules.push(rule(client, direction));
                }
            }
            if let Some((_, direction)) = client_links.iter().find(|(node, _)| node == server_name) {
                // The clients get the next index; their name is added below.
                rules.push(rule(names.len(), *direction));
            }
        }

        names.push(CLIENTS);
        let action = packet_action(fault);
        (!rules.is_empty()).then_some(Self {
            network,
            names,
            action,
            rules,
            injected: None,
        })
    }

    fn name(&self, node: usize) -> &'a str {
        self.names[node]
    }

    /// The client, the server and the affected direction of each link.
    pub(super) fn links(&self) -> impl Iterator<Item = (&'a str, &'a str, Direction)> {
        self.rules.iter().map(|rule| {
            let direction = match (rule.upstream, rule.downstream) {
                (true, false) => Direction::Upstream,
                (false, true) => Direction::Downstream,
                _ => Direction::Both,
            };
            (self.name(rule.client), self.name(rule.server), direction)
        })
    }

    pub(super) fn inject(&mut self, injection: &Injection<'_>) -> Result<(), FaultError> {
        self.injected = Some(self.network.inject(self.action, &self.rules, injection)?);
        Ok(())
    }

    pub(super) fn can_probe(&self) -> bool {
        self.network.switch().is_some()
    }

    pub(super) fn heal(&mut self) -> Result<(), FaultError> {
        self.injected.as_mut().map_or(Ok(()), |injected| injected.heal())
    }

    /// What it has done on each link, in words; none if it has done nothing.
    pub(super) fn describe_counts(&self) -> Option<String> {
        let counts = self.injected.as_ref()?.counts();
        let clause = |what: &str, count: fn(&Counts) -> u64| {
            let total: u64 = counts.values().map(count).sum();
            let links = counts.iter().filter(|(_, counts)| count(counts) > 0);
            let links = links.map(|((from, to), counts)| {
                format!("{} to {}: {}", self.name(*from), self.name(*to), count(counts))
            });
            (total > 0).then(|| format!("{total} {what} ({})", abbreviated_list(links.collect())))
        };
        let broken = match self.action {
            Action::HalfOpen => "connection(s) ended for the server alone",
            Action::Refuse => "connection(s) were reset or refused",
            _ => "connection(s) were reset",
        };
        let clauses = [
            clause("packet(s) were held up", |counts| counts.delayed),
            clause("packet(s) were dropped", |counts| counts.dropped),
            clause(broken, |counts| counts.broken),
        ];
        clauses
            .into_iter()
            .flatten()
            .reduce(|first, second| format!("{first} and {second}"))
    }

    /// Names the affected pairs of nodes that have never exchanged a packet. Only a switch knows that; without one, it
    /// names the pairs for which the fault counted no packet.
    pub(super) fn describe_unused_links(&self) -> Option<String> {
        // The smaller index comes first, so that both directions of a link give the same pair.
        let mut pairs: Vec<_> = self
            .rules
            .iter()
            .map(|rule| (rule.client.min(rule.server), rule.client.max(rule.server)))
            .collect();
        pairs.sort_unstable();
        pairs.dedup();
        let what = if let Some(switch) = self.network.switch() {
            pairs.retain(|(one, other)| switch.exchanged(*one, *other) == 0);
            "had ever passed"
        } else {
            let counts = self.injected.as_ref()?.counts();
            pairs.retain(|&(one, other)| {
                !counts.contains_key(&(one, other)) && !counts.contains_key(&(other, one))
            });
            "was affected"
        };
        let names = pairs
            .iter()
            .map(|(one, other)| format!("{} and {}", self.name(*one), self.name(*other)));
        (!pairs.is_empty()).then(|| format!("no packet {what} between {}", abbreviated_list(names.collect())))
    }

    /// Checks that every link refuses connections.
    pub(super) fn confirm_refusal(&self, timeout: Duration) -> Result<(), String> {
        self.rules
            .iter()
            .try_for_each(|rule| self.probe(rule, Probe::Refused, "was not refused", timeout))
    }

    /// Checks that packets pass again, and returns the evidence; none if other faults still affect every link.
    ///
    /// At most one of the links without affected packets is probed: a large cluster has hundreds, and probing them all
    /// would delay the recorded end of the fault.
    pub(super) fn confirm_passage(&self, timeout: Duration) -> Result<Option<&'static str>, String> {
        let Some(switch) = self.network.switch() else {
            return Ok(Some("the kernel has removed its rules"));
        };
        let counts = self
            .injected
            .as_ref()
            .map_or_default(|injected| injected.counts());
        let mut has_probed = false;
        for rule in &self.rules {
            let (client, server) = (rule.client, rule.server);
            let was_affected =
                counts.contains_key(&(client, server)) || counts.contains_key(&(server, client));
            if (was_affected || !has_probed) && !switch.has_fault(client, server) {
                self.probe(rule, Probe::Replied, "did not get through", timeout)?;
                has_probed = true;
            }
        }
        Ok(has_probed.then_some("packets get through again"))
    }

    /// Fails unless a probe on the link of `rule` has the `expected` result. Without a switch, nothing is checked.
    fn probe(
        &self,
        rule: &Rule,
        expected: Probe,
        failure_text: &str,
        timeout: Duration,
    ) -> Result<(), String> {
        let (client, server) = (self.name(rule.client), self.name(rule.server));
        let Some(switch) = self.network.switch() else {
            return Ok(());
        };
        match switch.probe(rule.client, rule.server, timeout) {
            Ok(seen) if seen == expected => Ok(()),
            Ok(_) => Err(format!("a probe from {client} to {server} {failure_text}")),
            Err(error) => Err(format!("cannot send a probe from {client} to {server}: {error}")),
        }
    }
}

fn abbreviated_list(items: Vec<String>) -> String {
    match items.split_at_checked(MAX_LISTED_LINKS) {
        Some((listed, rest)) if !rest.is_empty() => format!("{}, and {} more", listed.join(", "), rest.len()),
        _ => items.join(", "),
    }
}

/// What a fault does to the packets that it affects.
pub fn packet_action(fault: &NetworkFault) -> Action {
    match fault.failure {
        NetworkFailure::Slow {
            delay,
            jitter,
            bandwidth,
            loss,
            ..
        } => Action::Slow(Slow {
            delay,
            jitter,
            bandwidth: bandwidth.and_then(NonZeroU64::new),
            // From parts per million.
            loss: f64::from(loss) / 1e6,
        }),
        NetworkFailure::Blackhole | NetworkFailure::Partition => Action::Cut,
        NetworkFailure::Refuse => Action::Refuse,
        NetworkFailure::Reset => Action::Reset,
        NetworkFailure::HalfOpen => Action::HalfOpen,
        NetworkFailure::Http(_) => unreachable!("it is a `RequestFault`, which affects no packets"),
    }
}

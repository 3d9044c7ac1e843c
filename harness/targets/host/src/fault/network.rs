//! Injects a network fault, and collects evidence that it took effect and that it ended.
//!
//! A fault has up to two parts. Tally's TCP proxy affects the links that it relays. A `PacketFault` affects the packets
//! between network namespaces, in Tally's virtual switch or inside containers.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::num::NonZeroU64;
use std::time::{Duration, Instant};

use rand::SeedableRng as _;
use rand::seq::SliceRandom as _;
use rand_chacha::ChaCha8Rng;
use tally_config::{LOAD, Link};
use tally_core::{Fault, FaultError, Injection, NetworkFailure, NetworkFault};
use tally_history::{CLIENTS, Effect, FaultScope, Victim};
use tally_proxy::{Direction, Injected, Proxy, Slow};
use tally_supervisor::poll_until;

use super::ServiceFaults;
use super::packets::PacketFault;
use crate::peers::PeerNetwork;

/// Interval for polling whether the trial was cancelled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long the kernel may take to refuse, and a connection to be made.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a test connection may take to reach the program before another is made.
const PROBE_RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// How long the service may take to respond again.
const RECOVERY_TIMEOUT: Duration = Duration::from_mins(1);

/// A network fault. It lasts until it is healed here, or until this process and its proxy end.
pub(super) struct LinkFault<'a> {
    service: ServiceFaults<'a>,
    proxy: &'a Proxy,
    network: NetworkFault,
    injection: Injection<'a>,
    victims: Vec<String>,
    /// The affected routes by index, each with its affected direction.
    affected_routes: Vec<(usize, tally_core::Direction)>,
    /// The proxy's active faults, in the order of `affected_routes`.
    injected: Vec<Injected>,
    packets: Option<PacketFault<'a>>,
}

impl<'a> LinkFault<'a> {
    pub(super) fn new(
        service: ServiceFaults<'a>,
        network: NetworkFault,
        injection: Injection<'a>,
    ) -> Result<Self, FaultError> {
        Ok(Self {
            proxy: service
                .routes
                .proxy
                .as_ref()
                .ok_or("no route leads through a proxy")?,
            service,
            network,
            injection,
            victims: Vec::new(),
            affected_routes: Vec::new(),
            injected: Vec::new(),
            packets: None,
        })
    }

    /// The affected links of the proxy, each with the index of its route.
    fn links(&self) -> impl Iterator<Item = (usize, &'a Link)> {
        self.affected_routes
            .iter()
            .map(|(index, _)| (*index, &self.service.routes.links[*index]))
    }

    /// The links on which it affected a connection.
    fn used_links(&self) -> impl Iterator<Item = (usize, &'a Link)> {
        let used = self
            .links()
            .zip(&self.injected)
            .filter(|(_, fault)| fault.counts().connections > 0);
        used.map(|(link, _)| link)
    }

    fn has_cluster(&self) -> bool {
        self.service.client.service.has_cluster()
    }

    fn proxy_fault(&self, direction: tally_core::Direction) -> tally_proxy::NetworkFault {
        let direction = match direction {
            tally_core::Direction::Both => Direction::Both,
            tally_core::Direction::Upstream => Direction::Upstream,
            tally_core::Direction::Downstream => Direction::Downstream,
        };
        match self.network.failure {
            NetworkFailure::Slow {
                delay,
                jitter,
                bandwidth,
                loss,
                // A TCP stream has no duplicated or reordered bytes.
                duplicate: _,
                reorder: _,
            } => {
                let slow = Slow {
                    delay,
                    jitter,
                    bandwidth: bandwidth.and_then(NonZeroU64::new),
                    // From parts per million.
                    loss: f64::from(loss) / 1e6,
                };
                tally_proxy::NetworkFault::Slow(slow, direction)
            }
            NetworkFailure::Blackhole | NetworkFailure::Partition => {
                tally_proxy::NetworkFault::Blackhole(direction)
            }
            NetworkFailure::Refuse => tally_proxy::NetworkFault::Refuse,
            NetworkFailure::Reset => tally_proxy::NetworkFault::Reset,
            NetworkFailure::HalfOpen => tally_proxy::NetworkFault::HalfOpen,
            NetworkFailure::Http(_) => unreachable!("it is a `RequestFault`"),
        }
    }

    /// What the switch and the proxy counted since the fault began, in words.
    fn describe_counts(&self) -> Option<String> {
        let both = [
            self.packets.as_ref().and_then(PacketFault::describe_counts),
            self.describe_proxy_counts(),
        ];
        both.into_iter()
            .flatten()
            .reduce(|packets, bytes| format!("{packets}, and {bytes}"))
    }

    /// A clause that names the affected nodes that never talked to each other, if there are any.
    fn describe_unused_links(&self) -> String {
        // For an HTTP fault, the proxy relays connections between nodes, whose packets the switch then never sees.
        let service = &self.service.client.service;
        let is_between_nodes = |link: &Link| link.from != LOAD && !service.nodes_of(&link.to).is_empty();
        if self.used_links().any(|(_, link)| is_between_nodes(link)) {
            return String::new();
        }

        let unused = self.packets.as_ref().and_then(PacketFault::describe_unused_links);
        unused.map_or_else(String::new, |unused| format!("; {unused}"))
    }

    fn describe_proxy_counts(&self) -> Option<String> {
        let (mut connections, mut bytes) = (0, 0);
        for counts in self.injected.iter().map(Injected::counts) {
            connections += counts.connections;
            bytes += counts.bytes;
        }
        let what = match self.network.failure {
            NetworkFailure::Slow { .. } => {
                format!("{bytes} bytes on {connections} connection(s) were held up")
            }
            NetworkFailure::Blackhole | NetworkFailure::Partition => {
                format!("{bytes} bytes on {connections} connection(s) were held back")
            }
            NetworkFailure::Refuse | NetworkFailure::Reset => {
                format!("{connections} connection(s) were reset")
            }
            NetworkFailure::HalfOpen => format!("{connections} connection(s) ended for the program alone"),
            NetworkFailure::Http(_) => return None,
        };
        (connections > 0).then_some(what)
    }

    /// Verifies by connecting that the kernel refuses connections.
    fn confirm_refusal(&self) -> Result<String, FaultError> {
        for (index, link) in self.links() {
            let closed = self
                .proxy
                .until(index, CONNECT_TIMEOUT, |status| status.is_closed);
            let connected = self.proxy.connect(index, CONNECT_TIMEOUT);
            let refused = connected
                .as_ref()
                .is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused);
            if closed.is_none() || !refused {
                return Err(FaultError(format!("{} is still open", describe(link))));
            }
        }
        if let Some(packets) = &self.packets {
            packets.confirm_refusal(CONNECT_TIMEOUT).map_err(FaultError)?;
        }
        let reset = self
            .describe_counts()
            .map_or_else(String::new, |reset| format!("; {reset}"));
        Ok(format!("a new connection was refused{reset}"))
    }

    /// Whether another fault keeps a link from being tested.
    fn is_obstructed(&self, index: usize, link: &Link) -> bool {
        self.proxy.has_fault(index) || self.is_down(&link.to)
    }

    fn is_down(&self, node: &str) -> bool {
        self.service.peers.is_some_and(|peers| peers.is_down(node))
            || self.service.cluster.is_some_and(|cluster| cluster.is_down(node))
    }

    fn is_killed(&self, node: &str) -> bool {
        self.service.peers.is_some_and(|peers| peers.is_killed(node))
            || self
                .service
                .cluster
                .is_some_and(|cluster| cluster.is_killed(node))
    }

    /// Whether the service can meet the fault now. A slow link matters only while both of its ends run. A broken one also
    /// matters to a paused node, and to a node whose peer is dead: its connections may hang instead of being refused.
    fn can_be_met(&self) -> bool {
        let relayed = self
            .links()
            .map(|(_, link)| (recorded_name(&link.from), link.to.as_str()));
        let switched = self
            .packets
            .iter()
            .flat_map(PacketFault::links)
            .map(|(from, to, _)| (from, to));
        relayed
            .chain(switched)
            .any(|(from, to)| match self.network.failure {
                NetworkFailure::Slow { .. } => !self.is_down(from) && !self.is_down(to),
                _ => !self.is_killed(to) || (from != CLIENTS && !self.is_killed(from)),
            })
    }

    /// Ends a fault that has counted nothing, and counts again. A handshake that it delayed until now is counted only
    /// when it reaches the program.
    fn counts_after_healing(&self) -> Option<String> {
        self.injected.iter().for_each(Injected::heal);
        let counted = self
            .injection
            .poll(PROBE_RETRY_INTERVAL, || Ok(self.describe_proxy_counts()));
        counted.ok().map(|effect| effect.evidence)
    }

    /// Checks that a new connection on the route `index` reaches the program.
    fn confirm_passage(&self, index: usize, link: &Link) -> Result<(), String> {
        let before = self.proxy.status(index).reached;
        let connected = self
            .proxy
            .connect(index, CONNECT_TIMEOUT)
            .map_err(|error| error.to_string())?;
        let reached = self
            .proxy
            .until(index, PROBE_RETRY_INTERVAL, |status| status.reached > before);
        drop(connected);
        if reached.is_none() {
            return Err(format!("nothing gets from {}", describe(link)));
        }
        if link.from == LOAD && !self.has_cluster() {
            self.service.client.probe.ask().map_err(|why| why.0)
        } else {
            Ok(())
        }
    }
}

/// The name of a link's end in the history, where the load is called [`CLIENTS`].
fn recorded_name(name: &str) -> &str {
    if name == LOAD { CLIENTS } else { name }
}

fn describe_client(link: &Link) -> &str {
    if link.from == LOAD { "the load" } else { &link.from }
}

/// Describes a route: `the load to front`.
fn describe(link: &Link) -> String {
    format!("{} to {}", describe_client(link), link.to)
}

impl Fault for LinkFault<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        let among = &self.injection.selector.among[..];
        let mut victims: Vec<&String> = among.iter().collect();
        victims.shuffle(&mut ChaCha8Rng::seed_from_u64(self.injection.seed));
        victims.truncate(self.injection.selector.pick.victim_count(among.len()));
        let is_victim = |name: &str| victims.iter().any(|victim| *victim == name);

        let links = self.service.routes.links.iter().enumerate();
        let links = links.filter(|(_, link)| self.network.links.has_port(&link.port.name));
        let affected_routes = links.filter_map(|(index, link)| {
            Some((index, self.network.direction_on(&link.from, &link.to, is_victim)?))
        });
        self.affected_routes = affected_routes.collect();

        let service = &self.service.client.service;
        let scope = &self.service.client.scope;
        let peers = self.service.peers;
        let mut client_links = Vec::new();
        // If the load comes from within the peers' network, its links are broken there instead of in the proxy.
        if peers.is_some_and(PeerNetwork::has_clients) {
            let links = &self.service.routes.links;
            client_links.extend(
                self.affected_routes
                    .drain(..)
                    .map(|(index, direction)| (links[index].to.as_str(), direction)),
            );
        }
        self.packets = peers.and_then(|peers| {
            PacketFault::new(peers, &self.network, service, scope, is_victim, &client_links)
        });

        if self.affected_routes.is_empty() && self.packets.is_none() {
            let victims: Vec<&str> = victims.iter().map(|victim| victim.as_str()).collect();
            return Err(FaultError(format!(
                "no connection to {} passes through Tally",
                victims.join(", ")
            )));
        }

        // The rest describes the fault's target for the report: the sides of a partition (`a b | c`), the victims in a
        // cluster, or else the links.
        if !self.network.links.sets.is_empty() {
            let describe_set = |set: &Vec<String>| {
                let names: Vec<_> = set.iter().map(|name| recorded_name(name)).collect();
                names.join(" ")
            };
            let sets: Vec<_> = self.network.links.sets.iter().map(describe_set).collect();
            return Ok(sets.join(" | "));
        }
        self.victims = among.iter().filter(|name| is_victim(name)).cloned().collect();
        if self.has_cluster() {
            return Ok(self.victims.join(", "));
        }

        let relayed = self
            .links()
            .map(|(_, link)| (describe_client(link), link.to.as_str()));
        let switched = self
            .packets
            .iter()
            .flat_map(PacketFault::links)
            .map(|(from, to, _)| (from, to));
        let links = relayed.chain(switched).map(|(from, to)| {
            if !is_victim(to) {
                format!("to {to}")
            } else if among.len() == 1 {
                // The only candidate need not be named.
                format!("from {from}")
            } else {
                format!("{to} from {from}")
            }
        });
        let mut links: Vec<String> = links.collect();
        links.dedup();
        Ok(links.join(", "))
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        self.injection.begin();
        let inject = |&(index, direction): &(usize, _)| {
            self.proxy
                .inject(index, self.proxy_fault(direction), self.injection.seed)
        };
        self.injected = self.affected_routes.iter().map(inject).collect();
        if let Some(packets) = &mut self.packets {
            packets.inject(&self.injection)?;
        }
        Ok(())
    }

    fn scope(&self) -> FaultScope {
        let mut links = BTreeSet::new();
        // Clients are not cut off by the loss of a port that the load does not use.
        let relayed = self.affected_routes.iter().filter_map(|&(index, direction)| {
            let link = &self.service.routes.links[index];
            let is_unused_by_load = link.from == LOAD && !link.can_redirect;
            (!is_unused_by_load).then(|| (recorded_name(&link.from), link.to.as_str(), direction))
        });
        for (client, server, direction) in relayed.chain(self.packets.iter().flat_map(PacketFault::links)) {
            let one_way = |from: &str, to: &str| tally_history::Link {
                from: from.to_owned(),
                to: to.to_owned(),
            };
            if direction != tally_core::Direction::Downstream {
                links.insert(one_way(client, server));
            }
            if direction != tally_core::Direction::Upstream {
                links.insert(one_way(server, client));
            }
        }

        FaultScope {
            victims: self
                .victims
                .iter()
                .map(|node| Victim {
                    node: node.clone(),
                    roles: Vec::new(),
                })
                .collect(),
            links: links.into_iter().collect(),
        }
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        let can_probe =
            !self.affected_routes.is_empty() || self.packets.as_ref().is_some_and(PacketFault::can_probe);
        let evidence = loop {
            let can_be_met = self.can_be_met();
            if can_be_met && self.network.failure == NetworkFailure::Refuse && can_probe {
                break self.confirm_refusal()?;
            }
            if can_be_met && let Some(evidence) = self.describe_counts() {
                break format!("its first effect: {evidence}");
            }
            if self.injection.remaining().is_zero() || self.injection.cx.is_cancelled() {
                if !can_be_met {
                    return Err("the service never met it, because a node on each of its links was down or paused; move it to a time at which they run".into());
                }
                let evidence = self.counts_after_healing().ok_or_else(|| {
                    format!(
                        "nothing on its way was late or lost while it lasted, so nobody felt it{}",
                        self.describe_unused_links()
                    )
                })?;
                break format!("its first effect: {evidence}");
            }
            // Wait one interval. With a proxied route, wake as soon as the fault affects a connection.
            match self.injected.first().filter(|_| can_be_met) {
                Some(first) => {
                    first.until(POLL_INTERVAL, |counts| counts.connections > 0);
                }
                None => std::thread::sleep(POLL_INTERVAL),
            }
        };
        Ok(self.injection.effect(evidence))
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        self.injection.wait();
        self.injected.iter().for_each(Injected::heal);
        if let Some(packets) = &mut self.packets {
            packets.heal()?;
        }
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        let should_give_up = || Instant::now() >= deadline || self.injection.cx.is_cancelled();

        // An unused port may have no listener, so the used ones are probed.
        let mut links: Vec<_> = self.used_links().collect();
        if links.is_empty() && self.packets.is_none() {
            links.extend(self.links().take(1));
        }

        // This text stays only if other faults prevent every probe below.
        let mut proof = "it was removed from its links, which another fault still affects";
        if let Some(packets) = &self.packets {
            let packet_proof = poll_until(POLL_INTERVAL, should_give_up, || {
                packets.confirm_passage(PROBE_RETRY_INTERVAL)
            })
            .map_err(FaultError)?;
            proof = packet_proof.unwrap_or(proof);
        }

        for (index, link) in links {
            let probed = poll_until(POLL_INTERVAL, should_give_up, || {
                if !self.is_obstructed(index, link) {
                    self.confirm_passage(index, link)?;
                    proof = "a new connection gets through";
                }
                Ok(())
            });
            probed.map_err(FaultError)?;
        }

        let at = self.injection.now();
        let longest_hold_ns = self
            .injected
            .iter()
            .map(|fault| fault.counts().longest_delay_ns)
            .max();
        let hold_clause = longest_hold_ns
            .filter(|longest| *longest > 0)
            .map_or_else(String::new, |nanos| {
                format!(", for {:.1} ms at most", nanos as f64 / 1e6)
            });
        let totals = self
            .describe_counts()
            .unwrap_or_else(|| "no open connection was affected".to_owned());
        let used: BTreeSet<String> = self.used_links().map(|(_, link)| describe(link)).collect();
        let links_clause = if self.has_cluster() && !used.is_empty() {
            format!(": {}", Vec::from_iter(used).join(", "))
        } else {
            String::new()
        };
        Ok(Effect {
            at,
            evidence: format!(
                "{proof}; in all {totals}{hold_clause}{links_clause}{}",
                self.describe_unused_links()
            ),
        })
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        self.injected.clear();
        self.packets = None;
        Ok(())
    }
}

//! The addresses and ports of the nodes.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

/// The lowest port that the kernel assigns by itself.
pub(crate) const FIRST_EPHEMERAL: u16 = 32_768;

/// One node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Host {
    pub name: String,
    /// Its address. Those of all nodes are in one /24.
    pub address: Ipv4Addr,
    /// Its declared ports. Other nodes also reach them on their own loopback, unless several nodes have the same.
    pub ports: Vec<u16>,
}

impl Host {
    /// Its IPv6 address, a unique local one (RFC 4193).
    pub const fn ipv6(&self) -> Ipv6Addr {
        // `fd`, then "tally" in ASCII. It ends like the IPv4 address.
        Ipv6Addr::new(
            0xfd74,
            0x616c,
            0x6c79,
            0,
            0,
            0,
            0,
            self.address.octets()[3] as u16,
        )
    }
}

/// All nodes of a network. They are identified by their index.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Layout {
    /// The nodes: at most 254, which is what a /24 holds.
    pub hosts: Vec<Host>,
    /// Loopback ports on which the caller listens in every namespace.
    pub relayed: Vec<u16>,
    /// Further addresses, each with its node. The unspecified address stands for all that no node has, except loopback.
    pub aliases: Vec<(IpAddr, usize)>,
    /// Whether undeclared loopback ports are private to each node, as in containers. Otherwise they are shared, as on one host.
    pub are_separate_hosts: bool,
}

impl Layout {
    /// The node with this address.
    pub(crate) fn node_at(&self, address: IpAddr) -> Option<usize> {
        let has_address = |host: &Host| address == host.address || address == host.ipv6();
        if let Some(node) = self.hosts.iter().position(has_address) {
            return Some(node);
        }
        if let Some((_, node)) = self.aliases.iter().find(|(alias, _)| *alias == address) {
            return Some(*node);
        }
        if address.is_loopback() {
            return None;
        }
        let (_, default_node) = self.aliases.iter().find(|(alias, _)| alias.is_unspecified())?;
        Some(*default_node)
    }

    /// The nodes that declare `port`.
    pub(crate) fn owners(&self, port: u16) -> impl Iterator<Item = usize> {
        (0..self.hosts.len()).filter(move |node| self.hosts[*node].ports.contains(&port))
    }

    pub(crate) fn is_declared(&self, port: u16) -> bool {
        self.owners(port).next().is_some()
    }

    /// The source ports of a node. All nodes connect from 127.0.0.1, so a server can tell them apart only by these.
    pub(crate) fn ephemeral_ports(&self, node: usize) -> RangeInclusive<u16> {
        let ports_per_node = (FIRST_EPHEMERAL..=u16::MAX).len() / self.hosts.len();
        let first = usize::from(FIRST_EPHEMERAL) + node * ports_per_node;
        first as u16..=(first + ports_per_node - 1) as u16
    }
}

/// The Ethernet address of a node, a locally administered one.
pub(crate) const fn mac(node: usize) -> [u8; 6] {
    [2, 0, 0, 0, 0, node as u8 + 1]
}

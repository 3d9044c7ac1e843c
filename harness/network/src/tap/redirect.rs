//! Leads the connections of some peers to a proxy in the network of a container. Like a tap's rules, these vanish with this process.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use super::netfilter::NatTable;
use super::{Tap, TapSpec, open_connections};
use crate::fault::{Action, Rule};
use crate::packet::Flow;

/// How often to try to reset the older connections.
/// A connection answers only a few probes in a second, and may be closing or opening during one.
const RESET_ATTEMPTS: usize = 3;
const RESET_PAUSE: Duration = Duration::from_millis(500);

/// Which connections go where.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Redirection {
    /// Who connects.
    pub client: Ipv4Addr,
    /// The port that it dials.
    pub port: u16,
    /// The port that it reaches instead, on the same address.
    pub to_port: u16,
}

/// Redirections in the network namespace of the thread that opened it.
#[derive(Debug)]
pub struct Redirect(NatTable);

fn refused_by_kernel(error: io::Error) -> io::Error {
    io::Error::other(format!(
        "the kernel refuses the rules, which need Linux 5.12 with nftables and `nft_redir`: {error}"
    ))
}

impl Redirect {
    /// Redirects nothing yet.
    ///
    /// # Errors
    /// If the kernel lacks a feature, or this process a capability.
    pub fn open() -> io::Result<Self> {
        NatTable::open().map(Self).map_err(refused_by_kernel)
    }

    /// Replaces the redirections, and resets the connections that are older and would bypass them. Call it in the same namespace.
    ///
    /// # Errors
    /// As for [`open`](Self::open), or if such a connection stays open.
    pub fn set(&self, redirections: &[Redirection]) -> io::Result<()> {
        let rules = redirections
            .iter()
            .map(|redirection| (redirection.client, redirection.port, redirection.to_port));
        self.0.set_rules(rules).map_err(refused_by_kernel)?;

        let bypassing_flows = || {
            let mut flows = open_connections();
            flows.retain(|flow| {
                let dialled = (flow.source.ip(), flow.destination.port());
                redirections
                    .iter()
                    .any(|redirection| (IpAddr::V4(redirection.client), redirection.port) == dialled)
            });
            flows
        };
        for attempt in 0..RESET_ATTEMPTS {
            if attempt > 0 {
                std::thread::sleep(RESET_PAUSE);
            }
            reset(&bypassing_flows())?;
            if bypassing_flows().is_empty() {
                return Ok(());
            }
        }
        Err(io::Error::other(
            "a connection that is older than the proxy could not be closed",
        ))
    }
}

/// Resets both ends of these incoming connections.
fn reset(flows: &[Flow]) -> io::Result<()> {
    // A short-lived tap does the resetting. Its rules name nodes by index, and all clients count as one node.
    const SERVER: usize = 0;
    const CLIENTS: usize = 1;
    if flows.is_empty() {
        return Ok(());
    }

    let ends = flows
        .iter()
        .flat_map(|flow| [(flow.destination.ip(), SERVER), (flow.source.ip(), CLIENTS)]);
    let mut addresses: Vec<_> = ends.collect();
    let mut ports: Vec<_> = flows.iter().map(|flow| flow.destination.port()).collect();
    addresses.sort_unstable();
    addresses.dedup();
    ports.sort_unstable();
    ports.dedup();

    let spec = TapSpec {
        node: SERVER,
        addresses,
        ports: ports.clone(),
        action: Action::Reset,
        rules: vec![Rule {
            client: CLIENTS,
            server: SERVER,
            ports,
            upstream: true,
            downstream: true,
        }],
        seed: 0,
    };
    Tap::open(&spec, Duration::ZERO)?.close(Vec::new()).map(drop)
}

//! Sets up a new namespace so that its packets to other nodes arrive at the switch, including those to a loopback address.
//!
//! So a file that uses `127.0.0.1` runs the same with and without namespaces. No address is translated, because servers
//! trust and advertise those of their peers. Only root could attach the host's network, so the load enters through the
//! TCP proxy instead.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::ops::RangeInclusive;
use std::os::fd::OwnedFd;

use netlink_packet_route::AddressFamily::{Inet, Inet6};
use netlink_packet_route::link::LinkFlags;
use netlink_packet_route::rule::RuleAttribute::{DestinationPortRange, FwMark, IifName, SourcePortRange};
use netlink_packet_route::rule::RulePortRange;

use crate::layout::{Layout, mac};
use crate::netlink::Netlink;
use crate::{sockets, wire};

const LOOPBACK: &str = "lo";
/// The node's end of its veth pair.
const NODE_DEVICE: &str = "eth0";
/// The switch's end.
const SWITCH_DEVICE: &str = "switch";
/// As large as the loopback's, so that no IPv4 datagram is fragmented: fragments have no ports to route by.
const MTU: u32 = 65_535;
/// The kernel's table of the node's own addresses.
const LOCAL_TABLE: u8 = 255;
/// The table that leads loopback addresses to the switch.
const SWITCH_TABLE: u8 = 10;

// The priorities of the routing rules. The lowest number is tried first.
/// The kernel's own rule for local addresses, which is moved to `LOCAL_FALLBACK_PRIORITY`.
const KERNEL_LOCAL_PRIORITY: u32 = 0;
const DELIVER_LOCALLY_PRIORITY: u32 = 10;
const PEER_PORT_PRIORITY: u32 = 20;
const LOCAL_REPLY_PRIORITY: u32 = 30;
const TO_SWITCH_PRIORITY: u32 = 40;
const LOCAL_FALLBACK_PRIORITY: u32 = 100;

/// Configures the namespace of this process. Returns the switch's sockets in this order: the sock_diag socket, the
/// packet socket of the veth device and, with IPv6, the packet socket for `::1`.
pub(crate) fn configure(layout: &Layout, node: usize) -> io::Result<Vec<OwnedFd>> {
    let netlink = Netlink::open()?;
    netlink.add_veth(NODE_DEVICE, mac(node), SWITCH_DEVICE, MTU)?;
    set_sysctls(layout, node)?;
    netlink.bring_up(LOOPBACK, LinkFlags::empty())?;
    // The device that comes up last can send at once; the other must wait for the kernel to notice its carrier.
    netlink.bring_up(SWITCH_DEVICE, LinkFlags::NoArp)?;
    netlink.bring_up(NODE_DEVICE, LinkFlags::NoArp)?;
    route_ipv4(&netlink, layout, node)?;
    let mut switch_sockets = vec![sockets::open()?, wire::open_veth(SWITCH_DEVICE)?];
    // These two fail on a kernel without IPv6, or without policy routing for it.
    if netlink
        .add_address(layout.hosts[node].ipv6().into(), 64, NODE_DEVICE)
        .is_ok()
        && netlink
            .add_rule(Inet6, LOCAL_FALLBACK_PRIORITY, &[], LOCAL_TABLE)
            .is_ok()
    {
        route_ipv6(&netlink)?;
        switch_sockets.push(wire::open_loopback(LOOPBACK)?);
    }
    Ok(switch_sockets)
}

fn set_sysctls(layout: &Layout, node: usize) -> io::Result<()> {
    let sysctl = |name: &str, value: &str| {
        let path = format!("/proc/sys/net/{name}");
        std::fs::write(&path, value)
            .map_err(|error| io::Error::other(format!("cannot write {path}: {error}")))
    };
    let ephemeral = layout.ephemeral_ports(node);
    sysctl(
        "ipv4/ip_local_port_range",
        &format!("{} {}", ephemeral.start(), ephemeral.end()),
    )?;
    // The kernel must not pick a server's port as a source port.
    let declared = layout
        .hosts
        .iter()
        .flat_map(|host| &host.ports)
        .chain(&layout.relayed);
    sysctl(
        "ipv4/ip_local_reserved_ports",
        &declared.map(u16::to_string).collect::<Vec<_>>().join(","),
    )?;
    // Closed connections must not use up the node's share of the ports.
    sysctl("ipv4/tcp_max_tw_buckets", &(ephemeral.len() / 4).to_string())?;
    sysctl("ipv4/ip_unprivileged_port_start", "0")?;
    // As on the loopback, every datagram to a closed port is refused.
    sysctl("ipv4/icmp_ratemask", "0")?;
    // Let packets with loopback addresses cross the veth device.
    for device in ["all", NODE_DEVICE] {
        for (name, value) in [("route_localnet", "1"), ("accept_local", "1"), ("rp_filter", "0")] {
            sysctl(&format!("ipv4/conf/{device}/{name}"), value)?;
        }
    }
    // These fail on a kernel without IPv6, which does not need them.
    let _ = sysctl(&format!("ipv6/conf/{SWITCH_DEVICE}/disable_ipv6"), "1");
    let _ = sysctl("ipv6/icmp/ratelimit", "0");
    Ok(())
}

/// Packets to 127.0.0.0/8 leave through the veth, except those of a node's connections to its own declared ports.
fn route_ipv4(netlink: &Netlink, layout: &Layout, node: usize) -> io::Result<()> {
    let (host, ephemeral) = (&layout.hosts[node], layout.ephemeral_ports(node));
    // The kernel refuses 65535 in a rule. Packets of that port go to the switch, which sends them back.
    let capped = |port: &u16| (*port).min(u16::MAX - 1);
    let range = |ports: RangeInclusive<u16>| RulePortRange::new(capped(ports.start()), capped(ports.end()));
    // In a rule, `iif lo` selects the packets that this node itself sends.
    let outgoing = || IifName(LOOPBACK.to_owned());

    netlink.add_address(host.address.into(), 24, NODE_DEVICE)?;
    netlink.add_route(
        Ipv4Addr::new(127, 0, 0, 0).into(),
        8,
        NODE_DEVICE,
        SWITCH_TABLE,
        Some(Ipv4Addr::LOCALHOST.into()),
    )?;

    // Packets to the node's own ports stay local, and so do the replies to its own clients.
    for &port in host
        .ports
        .iter()
        .chain(&layout.relayed)
        .filter(|port| **port < u16::MAX)
    {
        netlink.add_rule(
            Inet,
            DELIVER_LOCALLY_PRIORITY,
            &[DestinationPortRange(range(port..=port))],
            LOCAL_TABLE,
        )?;
        let replies = [
            SourcePortRange(range(port..=port)),
            DestinationPortRange(range(ephemeral.clone())),
        ];
        netlink.add_rule(Inet, LOCAL_REPLY_PRIORITY, &replies, LOCAL_TABLE)?;
    }

    // A packet to another node's declared port is no reply, even if that port is in this node's range.
    for &port in layout
        .hosts
        .iter()
        .flat_map(|host| &host.ports)
        .filter(|port| ephemeral.contains(port))
    {
        netlink.add_rule(
            Inet,
            PEER_PORT_PRIORITY,
            &[outgoing(), DestinationPortRange(range(port..=port))],
            SWITCH_TABLE,
        )?;
    }

    netlink.add_rule(Inet, TO_SWITCH_PRIORITY, &[outgoing()], SWITCH_TABLE)?;
    // Move the kernel's rule for local addresses behind the rules above.
    netlink.add_rule(Inet, LOCAL_FALLBACK_PRIORITY, &[], LOCAL_TABLE)?;
    netlink.delete_rule(Inet, KERNEL_LOCAL_PRIORITY, LOCAL_TABLE)
}

/// The kernel accepts `::1` only on the loopback device. So these packets cross that device, where the switch reads them, on a route
/// that does not deliver them. Those that the switch writes there are marked, and are delivered.
fn route_ipv6(netlink: &Netlink) -> io::Result<()> {
    netlink.add_route(Ipv6Addr::LOCALHOST.into(), 128, LOOPBACK, SWITCH_TABLE, None)?;
    netlink.add_rule(
        Inet6,
        DELIVER_LOCALLY_PRIORITY,
        &[FwMark(wire::MARK)],
        LOCAL_TABLE,
    )?;
    netlink.add_rule(Inet6, TO_SWITCH_PRIORITY, &[], SWITCH_TABLE)?;
    netlink.delete_rule(Inet6, KERNEL_LOCAL_PRIORITY, LOCAL_TABLE)
}

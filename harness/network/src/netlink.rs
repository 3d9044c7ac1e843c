//! The few commands of `ip` that a namespace needs, as messages of rtnetlink(7).

use std::io;
use std::net::IpAddr;
use std::os::fd::OwnedFd;

use netlink_packet_core::{
    Emitable as _, NLM_F_ACK, NLM_F_CREATE, NLM_F_REQUEST, NetlinkMessage, NetlinkPayload,
};
use netlink_packet_route::address::{AddressAttribute, AddressHeaderFlags, AddressMessage};
use netlink_packet_route::link::{
    InfoData, InfoKind, InfoVeth, LinkAttribute, LinkFlags, LinkInfo, LinkMessage,
};
use netlink_packet_route::route::{RouteAttribute, RouteMessage, RouteProtocol, RouteScope, RouteType};
use netlink_packet_route::rule::{RuleAction, RuleAttribute, RuleMessage};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};
use rustix::net::netdevice::name_to_index;
use rustix::net::{RecvFlags, SendFlags, SocketType, recv, send, socket};

/// Configures the network namespace of this process.
pub(crate) struct Netlink(OwnedFd);

impl Netlink {
    pub(crate) fn open() -> io::Result<Self> {
        Ok(Self(socket(
            rustix::net::AddressFamily::NETLINK,
            SocketType::RAW,
            None,
        )?))
    }

    /// `ip link add NAME address MAC mtu MTU type veth peer name PEER mtu MTU`
    pub(crate) fn add_veth(&self, name: &str, mac: [u8; 6], peer: &str, mtu: u32) -> io::Result<()> {
        let [mut link, peer] = [name, peer].map(|name| {
            let mut link = LinkMessage::default();
            link.attributes = vec![LinkAttribute::IfName(name.to_owned()), LinkAttribute::Mtu(mtu)];
            link
        });
        let info = vec![
            LinkInfo::Kind(InfoKind::Veth),
            LinkInfo::Data(InfoData::Veth(vec![InfoVeth::Peer(peer)])),
        ];
        link.attributes
            .extend([LinkAttribute::Address(mac.into()), LinkAttribute::LinkInfo(info)]);
        self.request(
            "add a veth device",
            RouteNetlinkMessage::NewLink(link),
            NLM_F_CREATE,
        )
    }

    /// `ip link set DEVICE up`, with more `flags`.
    pub(crate) fn bring_up(&self, device: &str, flags: LinkFlags) -> io::Result<()> {
        let mut link = LinkMessage::default();
        link.header.index = name_to_index(&self.0, device)?;
        link.header.flags = flags | LinkFlags::Up;
        link.header.change_mask = link.header.flags;
        self.request("bring up a device", RouteNetlinkMessage::SetLink(link), 0)
    }

    /// `ip address add ADDRESS/PREFIX dev DEVICE nodad`
    pub(crate) fn add_address(&self, address: IpAddr, prefix_length: u8, device: &str) -> io::Result<()> {
        let mut message = AddressMessage::default();
        message.header.family = family(address);
        message.header.prefix_len = prefix_length;
        message.header.flags = AddressHeaderFlags::NoDad;
        message.header.index = name_to_index(&self.0, device)?;
        message.attributes = vec![
            AddressAttribute::Local(address),
            AddressAttribute::Address(address),
        ];
        self.request(
            "add an address",
            RouteNetlinkMessage::NewAddress(message),
            NLM_F_CREATE,
        )
    }

    /// `ip route add TO/PREFIX dev DEVICE table TABLE [src SOURCE]`
    pub(crate) fn add_route(
        &self,
        destination: IpAddr,
        prefix_length: u8,
        device: &str,
        table: u8,
        source: Option<IpAddr>,
    ) -> io::Result<()> {
        let mut route = RouteMessage::default();
        route.header.address_family = family(destination);
        route.header.destination_prefix_length = prefix_length;
        route.header.table = table;
        route.header.protocol = RouteProtocol::Static;
        route.header.scope = RouteScope::Link;
        route.header.kind = RouteType::Unicast;
        route.attributes = vec![
            RouteAttribute::Destination(destination.into()),
            RouteAttribute::Oif(name_to_index(&self.0, device)?),
        ];
        route
            .attributes
            .extend(source.map(|source| RouteAttribute::PrefSource(source.into())));
        self.request("add a route", RouteNetlinkMessage::NewRoute(route), NLM_F_CREATE)
    }

    /// `ip rule add priority PRIORITY SELECTORS lookup TABLE`
    pub(crate) fn add_rule(
        &self,
        family: AddressFamily,
        priority: u32,
        selectors: &[RuleAttribute],
        table: u8,
    ) -> io::Result<()> {
        let mut rule = rule(family, priority, table);
        rule.attributes.extend_from_slice(selectors);
        self.request(
            "add a routing rule",
            RouteNetlinkMessage::NewRule(rule),
            NLM_F_CREATE,
        )
    }

    /// `ip rule delete priority PRIORITY lookup TABLE`
    pub(crate) fn delete_rule(&self, family: AddressFamily, priority: u32, table: u8) -> io::Result<()> {
        self.request(
            "delete a routing rule",
            RouteNetlinkMessage::DelRule(rule(family, priority, table)),
            0,
        )
    }

    /// Sends `message` and waits for the reply. `what` completes the error "the kernel cannot ...".
    fn request(&self, what: &str, message: RouteNetlinkMessage, flags: u16) -> io::Result<()> {
        let mut message = NetlinkMessage::from(message);
        message.header.flags = NLM_F_REQUEST | NLM_F_ACK | flags;
        let mut request = Vec::new();
        message.emit(&mut request).map_err(io::Error::other)?;
        send(&self.0, &request, SendFlags::empty())?;
        let mut reply = [0; 4096];
        let (length, _) = recv(&self.0, &mut reply, RecvFlags::empty())?;
        let reply = NetlinkMessage::<RouteNetlinkMessage>::deserialize(&reply[..length]);
        match reply.map_err(io::Error::other)?.payload {
            NetlinkPayload::Error(error) if !error.is_ack() => Err(io::Error::other(format!(
                "the kernel cannot {what}: {}",
                error.to_io()
            ))),
            _ => Ok(()),
        }
    }
}

fn rule(family: AddressFamily, priority: u32, table: u8) -> RuleMessage {
    let mut rule = RuleMessage::default();
    rule.header.family = family;
    rule.header.table = table;
    rule.header.action = RuleAction::ToTable;
    rule.attributes = vec![RuleAttribute::Priority(priority)];
    rule
}

const fn family(address: IpAddr) -> AddressFamily {
    match address {
        IpAddr::V4(_) => AddressFamily::Inet,
        IpAddr::V6(_) => AddressFamily::Inet6,
    }
}

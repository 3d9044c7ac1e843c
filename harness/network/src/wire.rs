//! The packet sockets that serve as wires, see packet(7).

use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};

use nix::ifaddrs::getifaddrs;
use nix::sys::socket::sockopt::{GetStruct, SetBool};
use nix::sys::socket::{bind, getsockopt, setsockopt};
use nix::{getsockopt_impl, libc, setsockopt_impl};
use rustix::net::{AddressFamily, Protocol, SocketFlags, SocketType, eth, socket_with, sockopt};
use socket2::{SockFilter, SockRef};

/// The firewall mark of the packets that the switch writes to a loopback device: "taly" in ASCII.
pub(crate) const MARK: u32 = 0x7461_6c79;
/// Bytes of a node's packets that may wait for the switch. Without root, `net.core.rmem_max` limits it.
const BUFFER_BYTES: usize = 32 << 20;

/// Puts a header before each frame that carries its checksum and segmentation offloads, so that nobody has to compute them.
#[derive(Clone, Copy)]
struct OffloadHeader;
setsockopt_impl!(
    OffloadHeader,
    libc::SOL_PACKET,
    libc::PACKET_VNET_HDR,
    bool,
    SetBool
);

/// Sends straight to the device, whose queue discards everything for up to a second after it comes up.
#[derive(Clone, Copy)]
struct BypassQueue;
setsockopt_impl!(
    BypassQueue,
    libc::SOL_PACKET,
    libc::PACKET_QDISC_BYPASS,
    bool,
    SetBool
);

#[derive(Clone, Copy)]
struct Statistics;
getsockopt_impl!(
    Statistics,
    libc::SOL_PACKET,
    libc::PACKET_STATISTICS,
    libc::tpacket_stats,
    GetStruct<libc::tpacket_stats>
);

/// A wire for all frames of a veth device.
pub(crate) fn open_veth(device: &str) -> io::Result<OwnedFd> {
    open(device, eth::ALL)
}

/// A wire for the packets to `::1` that the switch has not written itself.
pub(crate) fn open_loopback(device: &str) -> io::Result<OwnedFd> {
    /// The offset of the first word of an IPv6 destination, which is zero in no other address of a node.
    const DESTINATION: u32 = ETHERNET_HEADER_BYTES + 24;
    const ETHERNET_HEADER_BYTES: u32 = 14;
    let load = |offset| SockFilter::new((libc::BPF_LD | libc::BPF_W | libc::BPF_ABS) as u16, 0, 0, offset);
    // Compares the loaded word with `value`, and skips `if_equal` or `otherwise` instructions.
    let skip = |value, if_equal, otherwise| {
        SockFilter::new((libc::BPF_JMP | libc::BPF_JEQ) as u16, if_equal, otherwise, value)
    };
    let keep_bytes = |bytes| SockFilter::new(libc::BPF_RET as u16, 0, 0, bytes);
    let keep_packet = keep_bytes(u32::MAX);
    let drop_packet = keep_bytes(0);

    let wire = open(device, eth::IPV6)?;
    let socket = SockRef::from(&wire);
    socket.set_mark(MARK)?;
    // Keep a packet only if it lacks the mark and its destination begins with a zero word.
    socket.attach_filter(&[
        load((libc::SKF_AD_OFF + libc::SKF_AD_MARK) as u32),
        skip(MARK, 3, 0),
        load(DESTINATION),
        skip(0, 0, 1),
        keep_packet,
        drop_packet,
    ])?;
    Ok(wire)
}

fn open(device: &str, protocol: Protocol) -> io::Result<OwnedFd> {
    let wire = socket_with(
        AddressFamily::PACKET,
        SocketType::RAW,
        SocketFlags::NONBLOCK,
        Some(protocol),
    )?;
    setsockopt(&wire, OffloadHeader, &true)?;
    setsockopt(&wire, BypassQueue, &true)?;
    sockopt::set_socket_recv_buffer_size_force(&wire, BUFFER_BYTES)
        .or_else(|_| sockopt::set_socket_recv_buffer_size(&wire, BUFFER_BYTES))?;
    sockopt::set_socket_send_buffer_size(&wire, BUFFER_BYTES)?;
    let address = getifaddrs()?
        .filter(|interface| interface.interface_name == device)
        .find_map(|interface| interface.address?.as_link_addr().copied());
    bind(
        wire.as_raw_fd(),
        &address.ok_or_else(|| io::Error::other(format!("there is no device `{device}`")))?,
    )?;
    Ok(wire)
}

/// How many packets did not fit into the buffer since the last call.
pub(crate) fn overflows(wire: &OwnedFd) -> u64 {
    getsockopt(wire, Statistics).map_or(0, |counted| counted.tp_drops.into())
}

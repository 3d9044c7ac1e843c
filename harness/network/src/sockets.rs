//! Asks a namespace whether one of its sockets would receive a packet, see sock_diag(7).

use std::io;
use std::net::IpAddr;
use std::os::fd::OwnedFd;

use nix::libc::{AF_INET, AF_INET6, NLM_F_REQUEST};
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketType, netlink, recv, send, socket};

use crate::packet::{Flow, UDP};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
/// The sizes of `nlmsghdr` and `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 16 + 56;

/// A socket for lookups in the namespace of this process.
pub(crate) fn open() -> io::Result<OwnedFd> {
    Ok(socket(
        AddressFamily::NETLINK,
        SocketType::RAW,
        Some(netlink::SOCK_DIAG),
    )?)
}

/// Whether a socket would receive the packets of `flow`. False if the kernel cannot tell.
pub(crate) fn receives(sock_diag: &OwnedFd, flow: &Flow) -> bool {
    // For TCP the kernel takes the socket's own end first, and for UDP the remote one.
    let ends = if flow.protocol == UDP {
        [flow.source, flow.destination]
    } else {
        [flow.destination, flow.source]
    };
    let family = if flow.source.is_ipv4() { AF_INET } else { AF_INET6 };
    let addresses = ends.map(|end| match end.ip() {
        // An IPv4 address fills the first 4 of the 16 bytes.
        IpAddr::V4(address) => (u128::from(address.to_bits()) << 96).to_be_bytes(),
        IpAddr::V6(address) => address.octets(),
    });
    let sequence_and_sender = [0; 8];
    let all_states = [0xff; 4];
    let any_device = [0; 4];
    let no_cookie = [0xff; 8];
    let request = [
        &REQUEST_BYTES.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &(NLM_F_REQUEST as u16).to_ne_bytes(),
        &sequence_and_sender,
        &[family as u8, flow.protocol, 0, 0],
        &all_states,
        ends.map(|end| end.port().to_be_bytes()).as_flattened(),
        addresses.as_flattened(),
        &any_device,
        &no_cookie,
    ]
    .concat();
    // The kernel replies before `send` returns, with the socket or with an error. The type in the header tells which.
    let mut header = [0; 6];
    send(sock_diag, &request, SendFlags::empty()).is_ok()
        && recv(sock_diag, &mut header, RecvFlags::DONTWAIT).is_ok()
        && header[4..] == SOCK_DIAG_BY_FAMILY.to_ne_bytes()
}

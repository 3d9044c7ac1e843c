//! Reads the addresses, ports and TCP flags of a frame, and builds TCP resets.
//!
//! A frame consists of a 10-byte offload header (`virtio_net_hdr`), a 14-byte Ethernet header and an IP packet.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::ops::Range;

/// Where a frame has its Ethernet destination, after the offload header of its wire.
pub(crate) const DESTINATION_MAC: Range<usize> = 10..16;
const ETHER_TYPE_OFFSET: usize = 22;
/// Where the IP packet begins.
pub(crate) const IP_OFFSET: usize = 24;
const IPV4: [u8; 2] = [0x08, 0x00];
const IPV6: [u8; 2] = [0x86, 0xdd];

const ICMP: u8 = 1;
pub(crate) const TCP: u8 = 6;
pub(crate) const UDP: u8 = 17;
const ICMPV6: u8 = 58;

pub(crate) const FIN: u8 = 0x01;
pub(crate) const SYN: u8 = 0x02;
pub(crate) const RST: u8 = 0x04;
pub(crate) const ACK: u8 = 0x10;

/// One direction of a connection, or of an exchange of datagrams. The ports of fragments and of other protocols are 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Flow {
    pub(crate) protocol: u8,
    pub(crate) source: SocketAddr,
    pub(crate) destination: SocketAddr,
}

impl Flow {
    pub(crate) const fn reversed(self) -> Self {
        Self {
            source: self.destination,
            destination: self.source,
            ..self
        }
    }

    pub(crate) fn has_ipv6_loopback(&self) -> bool {
        self.source.ip() == Ipv6Addr::LOCALHOST || self.destination.ip() == Ipv6Addr::LOCALHOST
    }
}

/// A TCP header.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Segment {
    pub(crate) sequence: u32,
    pub(crate) acknowledged: u32,
    flags: u8,
    pub(crate) has_data: bool,
}

impl Segment {
    /// Whether it has any of `flags`.
    pub(crate) const fn has_any(self, flags: u8) -> bool {
        self.flags & flags != 0
    }

    pub(crate) const fn is_initial_syn(self) -> bool {
        self.has_any(SYN) && !self.has_any(ACK)
    }

    pub(crate) const fn is_bare_ack(self) -> bool {
        !self.has_data && !self.has_any(SYN | FIN | RST)
    }
}

/// What the switch needs to know of a frame.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Packet {
    /// An ICMP error counts as a reply to the packet that caused it.
    pub(crate) flow: Flow,
    pub(crate) segment: Option<Segment>,
    pub(crate) is_icmp_error: bool,
}

impl Packet {
    /// None if it is no IP packet, or is cut short.
    pub(crate) fn parse(frame: &[u8]) -> Option<Self> {
        if !matches!(bytes_at(frame, ETHER_TYPE_OFFSET)?, IPV4 | IPV6) {
            return None;
        }
        let (mut flow, payload) = parse_ip(frame.get(IP_OFFSET..)?)?;
        let mut segment = None;
        let mut is_icmp_error = false;
        match (flow.protocol, payload.first()) {
            // Destination unreachable (RFC 792, RFC 4443).
            (ICMP, Some(3)) | (ICMPV6, Some(1)) => {
                // The packet that caused the error is quoted after the 8-byte ICMP header.
                let (quoted_flow, _) = parse_ip(payload.get(8..)?)?;
                flow = quoted_flow.reversed();
                is_icmp_error = true;
            }
            (TCP, Some(_)) => {
                // The offsets are those of RFC 9293. The upper 4 bits of byte 12 are the header length in words.
                let [data_offset, flags] = bytes_at(payload, 12)?;
                let header_bytes = usize::from(data_offset >> 4) * 4;
                segment = Some(Segment {
                    sequence: u32::from_be_bytes(bytes_at(payload, 4)?),
                    acknowledged: u32::from_be_bytes(bytes_at(payload, 8)?),
                    flags,
                    has_data: payload.len() > header_bytes,
                });
            }
            _ => {}
        }
        Some(Self {
            flow,
            segment,
            is_icmp_error,
        })
    }
}

fn bytes_at<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..)?.first_chunk().copied()
}

/// The flow and the payload of an IP packet. The payload is empty for any IPv4 fragment but the first. The offsets
/// are those of the IPv4 (RFC 791) and IPv6 (RFC 8200) headers.
fn parse_ip(packet: &[u8]) -> Option<(Flow, &[u8])> {
    let version_byte = *packet.first()?;
    let (protocol, source, destination, payload): (u8, IpAddr, IpAddr, _) = if version_byte >> 4 == 4 {
        let fragment_offset = u16::from_be_bytes(bytes_at(packet, 6)?) & 0x1fff;
        let payload = if fragment_offset == 0 {
            let header_bytes = usize::from(version_byte & 0xf) * 4;
            packet.get(header_bytes..)?
        } else {
            &[]
        };
        (
            *packet.get(9)?,
            bytes_at::<4>(packet, 12)?.into(),
            bytes_at::<4>(packet, 16)?.into(),
            payload,
        )
    } else {
        (
            *packet.get(6)?,
            bytes_at::<16>(packet, 8)?.into(),
            bytes_at::<16>(packet, 24)?.into(),
            packet.get(40..)?,
        )
    };
    let port = |offset| {
        if matches!(protocol, TCP | UDP) {
            bytes_at(payload, offset).map_or(0, u16::from_be_bytes)
        } else {
            0
        }
    };
    let flow = Flow {
        protocol,
        source: (source, port(0)).into(),
        destination: (destination, port(2)).into(),
    };
    Some((flow, payload))
}

/// A frame around an IP packet.
pub(crate) fn framed(packet: &[u8]) -> Vec<u8> {
    let ether_type = if packet.first().is_some_and(|first| first >> 4 == 4) {
        IPV4
    } else {
        IPV6
    };
    [&[0; ETHER_TYPE_OFFSET][..], &ether_type, packet].concat()
}

/// A frame with a TCP segment that has no options and no data.
pub(crate) fn empty_segment(flow: &Flow, flags: u8, sequence: u32, acknowledged: u32) -> Vec<u8> {
    const TCP_LENGTH: u8 = 20;
    /// The IPv4 header and the segment.
    const IP_LENGTH: u8 = 20 + TCP_LENGTH;
    const HOP_LIMIT: u8 = 64;
    let ends = [flow.source, flow.destination];
    let addresses = ends
        .map(|end| match end.ip() {
            IpAddr::V4(address) => address.octets().to_vec(),
            IpAddr::V6(address) => address.octets().to_vec(),
        })
        .concat();
    let mut tcp = ends.map(|end| end.port().to_be_bytes()).concat();
    tcp.extend([sequence, acknowledged].map(u32::to_be_bytes).concat());
    // Header length in words, flags, and zeros for the window, checksum and urgent pointer.
    tcp.extend([(TCP_LENGTH / 4) << 4, flags, 0, 0, 0, 0, 0, 0]);
    // The TCP checksum also covers a pseudo-header of addresses, protocol and length.
    let sum = checksum(&[&addresses[..], &[0, TCP, 0, TCP_LENGTH], &tcp].concat());
    tcp[16..18].copy_from_slice(&sum);
    let (ether_type, ip) = if flow.source.is_ipv4() {
        // Version and header length, type of service, total length, id, fragment offset, TTL, protocol, checksum.
        let mut ip = [
            &[0x45, 0, 0, IP_LENGTH, 0, 0, 0, 0, HOP_LIMIT, TCP, 0, 0],
            &addresses[..],
        ]
        .concat();
        let sum = checksum(&ip);
        ip[10..12].copy_from_slice(&sum);
        (IPV4, ip)
    } else {
        (
            IPV6,
            // Version and flow label, payload length, next header, hop limit.
            [&[0x60, 0, 0, 0, 0, TCP_LENGTH, TCP, HOP_LIMIT], &addresses[..]].concat(),
        )
    };
    [&[0; ETHER_TYPE_OFFSET][..], &ether_type, &ip, &tcp].concat()
}

/// The Internet checksum (RFC 1071) of an even number of bytes.
fn checksum(bytes: &[u8]) -> [u8; 2] {
    let sum = bytes.as_chunks().0.iter().fold(0_u16, |sum, word| {
        let (sum, carry) = sum.overflowing_add(u16::from_be_bytes(*word));
        sum + u16::from(carry)
    });
    (!sum).to_be_bytes()
}

//! A packet queue of netfilter with the nftables rules that feed it, and rules that redirect. The numbers are those of `linux/netfilter/nf_tables.h` and
//! `nfnetlink_queue.h`.
//!
//! The first argument of `attribute`, `number`, `text` and `nested` is the attribute's type from those headers. In a
//! table, for example, `text(1, ..)` is `NFTA_TABLE_NAME`. Each fault in a namespace takes one *slot*, which
//! determines its queue number, its table and its mark.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::OwnedFd;
use std::time::Duration;

use netlink_packet_core::{NLM_F_ACK, NLM_F_CREATE, NLM_F_REQUEST};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::{Errno, retry_on_intr};
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketType, netlink, recv, send, socket, sockopt};

// Types of netlink messages.
const ERROR_MESSAGE: u16 = 2;
const BATCH_BEGIN_AND_END: [u16; 2] = [16, 17];
const QUEUE_PACKET: u16 = 0x300;
const QUEUE_VERDICT: u16 = 0x301;
const QUEUE_CONFIG: u16 = 0x302;
const NEW_TABLE: u16 = 0xa00;
const NEW_CHAIN: u16 = 0xa03;
const NEW_RULE: u16 = 0xa06;
const DELETE_RULES: u16 = 0xa08;
/// The sizes of `nlmsghdr` and `nfgenmsg`.
const HEADER_BYTES: usize = 20;
/// The most faults in one namespace at a time. A packet passes them in the order of their slots.
const SLOTS: u8 = 32;
const FIRST_QUEUE: u16 = 0x7a00;
/// Bytes that may wait in the queue.
const QUEUE_BYTES: usize = 32 << 20;
/// The flag of a table that the kernel removes with the socket that made it.
const OWNED_BY_SOCKET: u32 = 2;
// Keys of `load_meta`.
const META_MARK: u32 = 3;
const META_FAMILY: u32 = 15;
const META_PROTOCOL: u32 = 16;
// Where the offset of `load_payload` counts from.
const NETWORK_HEADER: u32 = 1;
const TRANSPORT_HEADER: u32 = 2;
// Operators of `cmp`.
const EQUAL: u32 = 0;
const NOT_EQUAL: u32 = 1;
const LESS: u32 = 2;

/// Closing its sockets removes the queue and the rules.
pub(super) struct Queue {
    rules: OwnedFd,
    packets: OwnedFd,
    slot: u8,
}

impl Queue {
    /// Queues the packets from and to `peers`. An unspecified address stands for all of its family.
    pub(super) fn open(peers: &[IpAddr]) -> io::Result<Self> {
        let open = || socket(AddressFamily::NETLINK, SocketType::RAW, Some(netlink::NETFILTER));
        let mut queue = Self {
            rules: open()?,
            packets: open()?,
            slot: 0,
        };
        sockopt::set_socket_recv_buffer_size_force(&queue.packets, QUEUE_BYTES)
            .or_else(|_| sockopt::set_socket_recv_buffer_size(&queue.packets, QUEUE_BYTES))?;

        let bind = attribute(1, &[1, 0, 0, 0]);
        let copy_whole_packets = attribute(2, &[0, 0, 0xff, 0xff, 2]);
        let max_length = number(3, 1 << 20);
        let settings = [bind, copy_whole_packets, max_length];
        // Other faults in this namespace may hold the first queues, so take the first that can be bound.
        while let Err(error) = request(
            &queue.packets,
            &message(QUEUE_CONFIG, NLM_F_ACK, queue.number(), &settings),
        ) {
            queue.slot += 1;
            if queue.slot == SLOTS {
                return Err(io::Error::other(format!(
                    "the kernel has no packet queue to spare (nfnetlink_queue): {error}"
                )));
            }
        }

        // Kernels have nftables' own statement, that of iptables, or both.
        let native = expression(
            "queue",
            &[attribute(1, &queue.number().to_be_bytes()), attribute(3, &[0, 1])],
        );
        let one_queue_with_bypass = [queue.number(), 1, 1, 0].map(u16::to_ne_bytes).concat();
        let legacy = expression(
            "target",
            &[
                text(1, "NFQUEUE"),
                number(2, 3),
                attribute(3, &one_queue_with_bypass),
            ],
        );

        queue
            .add_rules(peers, &native)
            .or_else(|_| queue.add_rules(peers, &legacy))
            .map_err(|error| {
                io::Error::other(format!(
                    "the kernel refuses the rules, which need Linux 5.12 with nftables: {error}"
                ))
            })?;
        Ok(queue)
    }

    fn number(&self) -> u16 {
        FIRST_QUEUE + u16::from(self.slot)
    }

    /// Packets with this mark pass this queue and those of earlier slots.
    pub(super) const fn mark(&self) -> u32 {
        u32::from_ne_bytes([0xff, 0xff, 0xff, self.slot])
    }

    fn table(&self) -> Vec<u8> {
        text(1, &format!("tally-{}", self.slot))
    }

    fn add_rules(&self, peers: &[IpAddr], enqueue: &[u8]) -> io::Result<()> {
        let mut changes = vec![(NEW_TABLE, vec![self.table(), number(2, OWNED_BY_SOCKET)])];
        // Next to the wire: before connection tracking and a sidecar's redirection on the way in, after them on the way out.
        for (chain, hook, priority, address_index) in [("prerouting", 0, -390, 0), ("postrouting", 4, 400, 1)]
        {
            let priority: i32 = priority + i32::from(self.slot);
            let hook = nested(4, &[number(1, hook), number(2, priority.cast_unsigned())]);
            changes.push((
                NEW_CHAIN,
                vec![self.table(), text(3, chain), hook, text(7, "filter")],
            ));

            for peer in peers {
                // The `NFPROTO_*` family, and the offset and length of the source address. The destination follows
                // the source.
                let (family, source_offset, length, address) = match peer {
                    IpAddr::V4(address) => (2, 12, 4, address.octets().to_vec()),
                    IpAddr::V6(address) => (10, 8, 16, address.octets().to_vec()),
                };
                let rule = [
                    load_meta(META_FAMILY),
                    compare(EQUAL, &[family]),
                    load_payload(NETWORK_HEADER, source_offset + address_index * length, length),
                    compare(if peer.is_unspecified() { NOT_EQUAL } else { EQUAL }, &address),
                    load_meta(META_MARK),
                    compare(LESS, &self.mark().to_ne_bytes()),
                    enqueue.to_vec(),
                ];
                changes.push((NEW_RULE, vec![self.table(), text(2, chain), nested(4, &rule)]));
            }
        }

        commit(&self.rules, &changes, NLM_F_CREATE)
    }

    /// No further packet is queued.
    pub(super) fn remove_rules(&self) -> io::Result<()> {
        commit(&self.rules, &[(DELETE_RULES, vec![self.table()])], 0)
    }

    /// Waits for a packet.
    pub(super) fn wait(&self, limit: Duration) -> io::Result<()> {
        let limit = limit.try_into().map_err(io::Error::other)?;
        retry_on_intr(|| poll(&mut [PollFd::new(&self.packets, PollFlags::IN)], Some(&limit)))?;
        Ok(())
    }

    /// The id and the content of the next packet, if one waits.
    pub(super) fn next<'a>(
        &self,
        buffer: &'a mut [u8],
        overflows: &mut u64,
    ) -> io::Result<Option<([u8; 4], &'a [u8])>> {
        let length = loop {
            match recv(&self.packets, &mut *buffer, RecvFlags::DONTWAIT) {
                Ok((length, _)) if length > HEADER_BYTES && buffer[4..6] == QUEUE_PACKET.to_ne_bytes() => {
                    break length;
                }
                Ok(_) | Err(Errno::INTR) => {}
                Err(Errno::NOBUFS) => *overflows += 1,
                Err(Errno::AGAIN) => return Ok(None),
                Err(error) => return Err(error.into()),
            }
        };
        let [header, payload] = [1, 10].map(|kind| find_attribute(&buffer[HEADER_BYTES..length], kind));
        Ok(header
            .and_then(|header| header.first_chunk().copied())
            .zip(payload))
    }

    /// Lets a packet go on, or drops it.
    pub(super) fn decide(&self, id: [u8; 4], passes: bool) -> io::Result<()> {
        let verdict = attribute(2, &[u32::from(passes).to_be_bytes(), id].concat());
        send(
            &self.packets,
            &message(QUEUE_VERDICT, 0, self.number(), &[verdict]),
            SendFlags::empty(),
        )?;
        Ok(())
    }
}

/// A table that redirects incoming connections to other ports. Closing its socket removes it.
#[derive(Debug)]
pub(super) struct NatTable(OwnedFd);

impl NatTable {
    const NAME: &str = "tally-http";
    const CHAIN: &str = "prerouting";

    pub(super) fn open() -> io::Result<Self> {
        // Just before the usual priority of destination NAT.
        let hook = nested(4, &[number(1, 0), number(2, (-101_i32).cast_unsigned())]);
        let changes = [
            (NEW_TABLE, vec![text(1, Self::NAME), number(2, OWNED_BY_SOCKET)]),
            (
                NEW_CHAIN,
                vec![text(1, Self::NAME), text(3, Self::CHAIN), hook, text(7, "nat")],
            ),
        ];
        let socket = socket(AddressFamily::NETLINK, SocketType::RAW, Some(netlink::NETFILTER))?;
        commit(&socket, &changes, NLM_F_CREATE)?;
        Ok(Self(socket))
    }

    /// Replaces all rules at once. Each has a client, the port that it dials, and the port that it gets.
    pub(super) fn set_rules(&self, rules: impl Iterator<Item = (Ipv4Addr, u16, u16)>) -> io::Result<()> {
        const IPV4: u8 = 2;
        const TCP: u8 = 6;
        const PORT_IS_GIVEN: u32 = 2;

        let mut changes = vec![(DELETE_RULES, vec![text(1, Self::NAME)])];
        for (client, port, to_port) in rules {
            let new_port = nested(2, &[attribute(1, &to_port.to_be_bytes())]);
            let rule = [
                load_meta(META_FAMILY),
                compare(EQUAL, &[IPV4]),
                load_payload(NETWORK_HEADER, 12, 4),
                compare(EQUAL, &client.octets()),
                load_meta(META_PROTOCOL),
                compare(EQUAL, &[TCP]),
                load_payload(TRANSPORT_HEADER, 2, 2),
                compare(EQUAL, &port.to_be_bytes()),
                expression("immediate", &[number(1, 1), new_port]),
                expression("redir", &[number(1, 1), number(3, PORT_IS_GIVEN)]),
            ];
            changes.push((
                NEW_RULE,
                vec![text(1, Self::NAME), text(2, Self::CHAIN), nested(4, &rule)],
            ));
        }
        commit(&self.0, &changes, NLM_F_CREATE)
    }
}

/// Loads a property of the packet into the first register.
fn load_meta(key: u32) -> Vec<u8> {
    expression("meta", &[number(1, 1), number(2, key)])
}

/// Loads bytes of a header into the first register.
fn load_payload(header: u32, offset: u32, length: u32) -> Vec<u8> {
    expression(
        "payload",
        &[
            number(1, 1),
            number(2, header),
            number(3, offset),
            number(4, length),
        ],
    )
}

/// Ends the rule unless the first register compares so with `value`.
fn compare(operator: u32, value: &[u8]) -> Vec<u8> {
    expression(
        "cmp",
        &[
            number(1, 1),
            number(2, operator),
            nested(3, &[attribute(1, value)]),
        ],
    )
}

/// Makes all changes or none.
fn commit(socket: &OwnedFd, changes: &[(u16, Vec<Vec<u8>>)], flags: u16) -> io::Result<()> {
    let [mut batch, end] = BATCH_BEGIN_AND_END.map(|kind| message(kind, 0, NEW_TABLE >> 8, &[]));
    for (number, (kind, attributes)) in (1..).zip(changes) {
        let ack = if number == changes.len() { NLM_F_ACK } else { 0 };
        batch.extend(message(*kind, flags | ack, 0, attributes));
    }
    request(socket, &[batch, end].concat())
}

/// Sends messages, of which one asks for an acknowledgement. The kernel has replied when `send` returns.
fn request(socket: &OwnedFd, messages: &[u8]) -> io::Result<()> {
    send(socket, messages, SendFlags::empty())?;
    let (mut reply, mut codes) = ([0; HEADER_BYTES], Vec::new());
    loop {
        match recv(socket, &mut reply, RecvFlags::DONTWAIT) {
            Ok(_) if reply[4..6] == ERROR_MESSAGE.to_ne_bytes() => {
                codes.extend(reply.last_chunk().copied().map(i32::from_ne_bytes));
            }
            Ok(_) | Err(Errno::NOBUFS) => {}
            Err(_) => break,
        }
    }
    match codes.iter().find(|code| **code != 0) {
        Some(code) => Err(io::Error::from_raw_os_error(-code)),
        None if codes.is_empty() => Err(io::Error::other("netfilter did not reply")),
        None => Ok(()),
    }
}

fn message(kind: u16, flags: u16, resource: u16, attributes: &[Vec<u8>]) -> Vec<u8> {
    let (body, sequence_and_sender, both_ip_versions) = (attributes.concat(), [0; 8], [1, 0]);
    [
        &((HEADER_BYTES + body.len()) as u32).to_ne_bytes()[..],
        &kind.to_ne_bytes(),
        &(NLM_F_REQUEST | flags).to_ne_bytes(),
        &sequence_and_sender,
        &both_ip_versions,
        &resource.to_be_bytes(),
        &body,
    ]
    .concat()
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let mut bytes = [
        &(value.len() as u16 + 4).to_ne_bytes()[..],
        &kind.to_ne_bytes(),
        value,
    ]
    .concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

fn number(kind: u16, value: u32) -> Vec<u8> {
    attribute(kind, &value.to_be_bytes())
}

fn text(kind: u16, value: &str) -> Vec<u8> {
    attribute(kind, &[value.as_bytes(), &[0]].concat())
}

fn nested(kind: u16, attributes: &[Vec<u8>]) -> Vec<u8> {
    attribute(kind | 0x8000, &attributes.concat())
}

fn expression(name: &str, attributes: &[Vec<u8>]) -> Vec<u8> {
    nested(1, &[text(1, name), nested(2, attributes)])
}

/// The value of an attribute.
fn find_attribute(mut attributes: &[u8], kind: u16) -> Option<&[u8]> {
    loop {
        let length = usize::from(u16::from_ne_bytes(*attributes.first_chunk()?));
        let value = attributes.get(4..length)?;
        if attributes[2..4] == kind.to_ne_bytes() {
            return Some(value);
        }
        attributes = attributes.get(length.next_multiple_of(4)..)?;
    }
}

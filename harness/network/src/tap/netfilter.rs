//! Configures netfilter over netlink: a queue that hands packets to this process, the nftables rules that feed it, and
//! rules that redirect connections. The constants come from the headers in `linux/netfilter/`.
//!
//! Several faults can share a namespace: each takes a free number below [`SLOTS`], which determines its queue number,
//! its table and its firewall mark.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::ops::Range;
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
/// The subsystem that a batch is addressed to.
const NFNL_SUBSYS_NFTABLES: u16 = 10;
/// Where `nlmsghdr` has the type of the message.
const MESSAGE_TYPE: Range<usize> = 4..6;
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
// Hooks, and the register that all rules use.
const NF_INET_PRE_ROUTING: u32 = 0;
const NF_INET_POST_ROUTING: u32 = 4;
const NFT_REG_1: u32 = 1;

// Types of attributes.
const NFQA_CFG_CMD: u16 = 1;
const NFQA_CFG_PARAMS: u16 = 2;
const NFQA_CFG_QUEUE_MAXLEN: u16 = 3;
const NFQA_PACKET_HDR: u16 = 1;
const NFQA_PAYLOAD: u16 = 10;
const NFQA_VERDICT_HDR: u16 = 2;
const NFTA_CHAIN_HOOK: u16 = 4;
const NFTA_CHAIN_NAME: u16 = 3;
const NFTA_CHAIN_TYPE: u16 = 7;
const NFTA_CMP_DATA: u16 = 3;
const NFTA_CMP_OP: u16 = 2;
const NFTA_CMP_SREG: u16 = 1;
const NFTA_DATA_VALUE: u16 = 1;
const NFTA_EXPR_DATA: u16 = 2;
const NFTA_EXPR_NAME: u16 = 1;
const NFTA_HOOK_HOOKNUM: u16 = 1;
const NFTA_HOOK_PRIORITY: u16 = 2;
const NFTA_IMMEDIATE_DATA: u16 = 2;
const NFTA_IMMEDIATE_DREG: u16 = 1;
const NFTA_LIST_ELEM: u16 = 1;
const NFTA_META_DREG: u16 = 1;
const NFTA_META_KEY: u16 = 2;
const NFTA_PAYLOAD_BASE: u16 = 2;
const NFTA_PAYLOAD_DREG: u16 = 1;
const NFTA_PAYLOAD_LEN: u16 = 4;
const NFTA_PAYLOAD_OFFSET: u16 = 3;
const NFTA_QUEUE_FLAGS: u16 = 3;
const NFTA_QUEUE_NUM: u16 = 1;
const NFTA_REDIR_FLAGS: u16 = 3;
const NFTA_REDIR_REG_PROTO_MIN: u16 = 1;
const NFTA_RULE_CHAIN: u16 = 2;
const NFTA_RULE_EXPRESSIONS: u16 = 4;
const NFTA_TABLE_FLAGS: u16 = 2;
/// Chains and rules name their table with the same number.
const NFTA_TABLE_NAME: u16 = 1;
const NFTA_TARGET_INFO: u16 = 3;
const NFTA_TARGET_NAME: u16 = 1;
const NFTA_TARGET_REV: u16 = 2;
/// Marks an attribute that contains attributes.
const NLA_F_NESTED: u16 = 0x8000;

/// Closing its sockets removes the queue and the rules.
pub(super) struct Queue {
    rule_socket: OwnedFd,
    packet_socket: OwnedFd,
    slot: u8,
}

impl Queue {
    /// Queues the packets from and to `peers`. An unspecified address stands for all of its family.
    pub(super) fn open(peers: &[IpAddr]) -> io::Result<Self> {
        let open = || socket(AddressFamily::NETLINK, SocketType::RAW, Some(netlink::NETFILTER));
        let mut queue = Self {
            rule_socket: open()?,
            packet_socket: open()?,
            slot: 0,
        };
        sockopt::set_socket_recv_buffer_size_force(&queue.packet_socket, QUEUE_BYTES)
            .or_else(|_| sockopt::set_socket_recv_buffer_size(&queue.packet_socket, QUEUE_BYTES))?;

        let bind = attribute(NFQA_CFG_CMD, &[1, 0, 0, 0]);
        // Up to 0xffff bytes, in the mode `NFQNL_COPY_PACKET`.
        let copy_whole_packets = attribute(NFQA_CFG_PARAMS, &[0, 0, 0xff, 0xff, 2]);
        let max_length = u32_attribute(NFQA_CFG_QUEUE_MAXLEN, 1 << 20);
        let settings = [bind, copy_whole_packets, max_length];
        // Other faults in this namespace may hold the first queues, so take the first that can be bound.
        while let Err(error) = request(
            &queue.packet_socket,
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
        // With "bypass", packets pass if nobody reads the queue.
        let bypass = 1_u16.to_be_bytes();
        let native = expression(
            "queue",
            &[
                attribute(NFTA_QUEUE_NUM, &queue.number().to_be_bytes()),
                attribute(NFTA_QUEUE_FLAGS, &bypass),
            ],
        );
        let one_queue_with_bypass = [queue.number(), 1, 1, 0].map(u16::to_ne_bytes).concat();
        let legacy = expression(
            "target",
            &[
                text_attribute(NFTA_TARGET_NAME, "NFQUEUE"),
                u32_attribute(NFTA_TARGET_REV, 3),
                attribute(NFTA_TARGET_INFO, &one_queue_with_bypass),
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

    /// The firewall mark with which a packet bypasses this queue and those of earlier slots.
    pub(super) const fn mark(&self) -> u32 {
        u32::from_ne_bytes([0xff, 0xff, 0xff, self.slot])
    }

    fn table(&self) -> Vec<u8> {
        text_attribute(NFTA_TABLE_NAME, &format!("tally-{}", self.slot))
    }

    fn add_rules(&self, peers: &[IpAddr], enqueue: &[u8]) -> io::Result<()> {
        let mut changes = vec![(
            NEW_TABLE,
            vec![self.table(), u32_attribute(NFTA_TABLE_FLAGS, OWNED_BY_SOCKET)],
        )];
        // Next to the wire: before connection tracking and a sidecar's redirection on the way in, after them on the way
        // out. The peer is the source (address 0) of an incoming packet, and the destination (address 1) of an outgoing
        // one.
        for (chain, hook, priority, address_index) in [
            ("prerouting", NF_INET_PRE_ROUTING, -390, 0),
            ("postrouting", NF_INET_POST_ROUTING, 400, 1),
        ] {
            let priority: i32 = priority + i32::from(self.slot);
            let hook = nested(
                NFTA_CHAIN_HOOK,
                &[
                    u32_attribute(NFTA_HOOK_HOOKNUM, hook),
                    u32_attribute(NFTA_HOOK_PRIORITY, priority.cast_unsigned()),
                ],
            );
            changes.push((
                NEW_CHAIN,
                vec![
                    self.table(),
                    text_attribute(NFTA_CHAIN_NAME, chain),
                    hook,
                    text_attribute(NFTA_CHAIN_TYPE, "filter"),
                ],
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
                    // "Not equal to the unspecified address" matches every peer.
                    compare(if peer.is_unspecified() { NOT_EQUAL } else { EQUAL }, &address),
                    load_meta(META_MARK),
                    // Skips packets that this slot or a later one has sent. The comparison is byte by byte.
                    compare(LESS, &self.mark().to_ne_bytes()),
                    enqueue.to_vec(),
                ];
                changes.push((
                    NEW_RULE,
                    vec![
                        self.table(),
                        text_attribute(NFTA_RULE_CHAIN, chain),
                        nested(NFTA_RULE_EXPRESSIONS, &rule),
                    ],
                ));
            }
        }

        commit(&self.rule_socket, &changes, NLM_F_CREATE)
    }

    /// No further packet is queued.
    pub(super) fn remove_rules(&self) -> io::Result<()> {
        commit(&self.rule_socket, &[(DELETE_RULES, vec![self.table()])], 0)
    }

    /// Waits for a packet.
    pub(super) fn wait(&self, limit: Duration) -> io::Result<()> {
        let limit = limit.try_into().map_err(io::Error::other)?;
        retry_on_intr(|| {
            poll(
                &mut [PollFd::new(&self.packet_socket, PollFlags::IN)],
                Some(&limit),
            )
        })?;
        Ok(())
    }

    /// The id and the content of the next packet, if one waits.
    pub(super) fn next<'a>(
        &self,
        buffer: &'a mut [u8],
        overflows: &mut u64,
    ) -> io::Result<Option<([u8; 4], &'a [u8])>> {
        let length = loop {
            match recv(&self.packet_socket, &mut *buffer, RecvFlags::DONTWAIT) {
                Ok((length, _))
                    if length > HEADER_BYTES && buffer[MESSAGE_TYPE] == QUEUE_PACKET.to_ne_bytes() =>
                {
                    break length;
                }
                Ok(_) | Err(Errno::INTR) => {}
                Err(Errno::NOBUFS) => *overflows += 1,
                Err(Errno::AGAIN) => return Ok(None),
                Err(error) => return Err(error.into()),
            }
        };
        let [header, payload] =
            [NFQA_PACKET_HDR, NFQA_PAYLOAD].map(|kind| find_attribute(&buffer[HEADER_BYTES..length], kind));
        Ok(header
            .and_then(|header| header.first_chunk().copied())
            .zip(payload))
    }

    /// Lets a packet go on, or drops it.
    pub(super) fn decide(&self, id: [u8; 4], passes: bool) -> io::Result<()> {
        let verdict = attribute(NFQA_VERDICT_HDR, &[u32::from(passes).to_be_bytes(), id].concat());
        send(
            &self.packet_socket,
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
        let hook = nested(
            NFTA_CHAIN_HOOK,
            &[
                u32_attribute(NFTA_HOOK_HOOKNUM, NF_INET_PRE_ROUTING),
                u32_attribute(NFTA_HOOK_PRIORITY, (-101_i32).cast_unsigned()),
            ],
        );
        let changes = [
            (
                NEW_TABLE,
                vec![
                    text_attribute(NFTA_TABLE_NAME, Self::NAME),
                    u32_attribute(NFTA_TABLE_FLAGS, OWNED_BY_SOCKET),
                ],
            ),
            (
                NEW_CHAIN,
                vec![
                    text_attribute(NFTA_TABLE_NAME, Self::NAME),
                    text_attribute(NFTA_CHAIN_NAME, Self::CHAIN),
                    hook,
                    text_attribute(NFTA_CHAIN_TYPE, "nat"),
                ],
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
        const SOURCE_ADDRESS_OFFSET: u32 = 12;
        const DESTINATION_PORT_OFFSET: u32 = 2;

        let mut changes = vec![(DELETE_RULES, vec![text_attribute(NFTA_TABLE_NAME, Self::NAME)])];
        for (client, port, to_port) in rules {
            let new_port = nested(
                NFTA_IMMEDIATE_DATA,
                &[attribute(NFTA_DATA_VALUE, &to_port.to_be_bytes())],
            );
            let rule = [
                load_meta(META_FAMILY),
                compare(EQUAL, &[IPV4]),
                load_payload(NETWORK_HEADER, SOURCE_ADDRESS_OFFSET, 4),
                compare(EQUAL, &client.octets()),
                load_meta(META_PROTOCOL),
                compare(EQUAL, &[TCP]),
                load_payload(TRANSPORT_HEADER, DESTINATION_PORT_OFFSET, 2),
                compare(EQUAL, &port.to_be_bytes()),
                expression(
                    "immediate",
                    &[u32_attribute(NFTA_IMMEDIATE_DREG, NFT_REG_1), new_port],
                ),
                expression(
                    "redir",
                    &[
                        u32_attribute(NFTA_REDIR_REG_PROTO_MIN, NFT_REG_1),
                        u32_attribute(NFTA_REDIR_FLAGS, PORT_IS_GIVEN),
                    ],
                ),
            ];
            changes.push((
                NEW_RULE,
                vec![
                    text_attribute(NFTA_TABLE_NAME, Self::NAME),
                    text_attribute(NFTA_RULE_CHAIN, Self::CHAIN),
                    nested(NFTA_RULE_EXPRESSIONS, &rule),
                ],
            ));
        }
        commit(&self.0, &changes, NLM_F_CREATE)
    }
}

/// Loads a property of the packet into the first register.
fn load_meta(key: u32) -> Vec<u8> {
    expression(
        "meta",
        &[
            u32_attribute(NFTA_META_DREG, NFT_REG_1),
            u32_attribute(NFTA_META_KEY, key),
        ],
    )
}

/// Loads bytes of a header into the first register.
fn load_payload(header: u32, offset: u32, length: u32) -> Vec<u8> {
    expression(
        "payload",
        &[
            u32_attribute(NFTA_PAYLOAD_DREG, NFT_REG_1),
            u32_attribute(NFTA_PAYLOAD_BASE, header),
            u32_attribute(NFTA_PAYLOAD_OFFSET, offset),
            u32_attribute(NFTA_PAYLOAD_LEN, length),
        ],
    )
}

/// Ends the rule unless the first register compares so with `value`.
fn compare(operator: u32, value: &[u8]) -> Vec<u8> {
    expression(
        "cmp",
        &[
            u32_attribute(NFTA_CMP_SREG, NFT_REG_1),
            u32_attribute(NFTA_CMP_OP, operator),
            nested(NFTA_CMP_DATA, &[attribute(NFTA_DATA_VALUE, value)]),
        ],
    )
}

/// Makes all changes or none. Each is a message type with its attributes.
fn commit(socket: &OwnedFd, changes: &[(u16, Vec<Vec<u8>>)], flags: u16) -> io::Result<()> {
    let [mut batch, end] = BATCH_BEGIN_AND_END.map(|kind| message(kind, 0, NFNL_SUBSYS_NFTABLES, &[]));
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
            Ok(_) if reply[MESSAGE_TYPE] == ERROR_MESSAGE.to_ne_bytes() => {
                // A negated `errno` follows `nlmsghdr`; 0 is the acknowledgement.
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

/// Encodes a netfilter message. `resource` is the number of a queue, or the subsystem of a batch.
fn message(kind: u16, flags: u16, resource: u16, attributes: &[Vec<u8>]) -> Vec<u8> {
    let body = attributes.concat();
    let sequence_and_sender = [0; 8];
    // The family `NFPROTO_INET`, and version 0 of the protocol.
    let both_ip_versions = [1, 0];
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

/// Encodes an attribute: 2 bytes of total length, 2 of type, and the value, padded to a multiple of 4 bytes.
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

fn u32_attribute(kind: u16, value: u32) -> Vec<u8> {
    attribute(kind, &value.to_be_bytes())
}

fn text_attribute(kind: u16, value: &str) -> Vec<u8> {
    attribute(kind, &[value.as_bytes(), &[0]].concat())
}

fn nested(kind: u16, attributes: &[Vec<u8>]) -> Vec<u8> {
    attribute(kind | NLA_F_NESTED, &attributes.concat())
}

fn expression(name: &str, attributes: &[Vec<u8>]) -> Vec<u8> {
    nested(
        NFTA_LIST_ELEM,
        &[
            text_attribute(NFTA_EXPR_NAME, name),
            nested(NFTA_EXPR_DATA, attributes),
        ],
    )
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

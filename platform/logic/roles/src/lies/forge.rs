//! Forged packets.
//!
//! Each choice (which field, which byte, which bit) is read from a different part of one random number, hence the
//! shifts.

use std::ops::DerefMut;

use crate::packet::Packet;
use tally_consensus::{Body, Message, pbft};

/// Breaks a signature, or changes a signed number by one.
pub(super) fn forge(packet: &mut Packet, random_bits: u64) {
    if let Packet::Done(done) = packet
        && let Some(certificate) = &mut done.certificate
    {
        flip(certificate, random_bits);
    }
    let Packet::Set(message) = packet else {
        return;
    };
    match random_bits % 4 {
        0 => message.view = message.view.wrapping_add(1),
        1 => message.epoch.0 = message.epoch.0.wrapping_add(1),
        _ => forge_body(message, random_bits >> 8),
    }
}

/// Removes all bytes, or flips one bit.
fn flip<B: Default + DerefMut<Target = [u8]>>(bytes: &mut B, random_bits: u64) {
    let length = bytes.len().max(1) as u64;
    if (random_bits >> 40).is_multiple_of(8) {
        *bytes = B::default();
    } else if let Some(byte) = bytes.get_mut((random_bits / 2 % length) as usize) {
        *byte ^= 1 << (random_bits >> 32 & 7);
    }
}

fn forge_body(message: &mut Message, random_bits: u64) {
    let alter_number = random_bits & 1 == 0;
    match &mut message.body {
        Body::Propose(m) if alter_number => m.timestamp += 1,
        Body::Propose(m) => flip(&mut m.signature, random_bits),
        Body::PrePrepare(m) if alter_number => m.sequence += 1,
        Body::PrePrepare(m) => flip(&mut m.signature, random_bits),
        Body::Commit(m) if alter_number => m.sequence += 1,
        Body::Commit(m) => flip(&mut m.signature, random_bits),
        Body::Reply(m) if alter_number => m.timestamp += 1,
        Body::Reply(m) => flip(&mut m.signature, random_bits),
        Body::NoQuorum(m) => flip(&mut m.signature, random_bits),
        Body::Health(m) => flip(&mut m.signature, random_bits),
        Body::Pbft(body) => match &mut **body {
            pbft::Body::Request(m) if alter_number => m.timestamp += 1,
            pbft::Body::Request(m) => flip(&mut m.signature, random_bits),
            pbft::Body::PrePrepare(m) if alter_number => m.sequence += 1,
            pbft::Body::PrePrepare(m) => flip(&mut m.signature, random_bits),
            pbft::Body::Prepare(m) if alter_number => m.sequence += 1,
            pbft::Body::Prepare(m) => flip(&mut m.signature, random_bits),
            pbft::Body::Commit(m) if alter_number => m.sequence += 1,
            pbft::Body::Commit(m) => flip(&mut m.tag, random_bits),
            pbft::Body::Reply(m) if alter_number => m.timestamp += 1,
            pbft::Body::Reply(m) => flip(&mut m.signature, random_bits),
            pbft::Body::Checkpoint(m) if alter_number => m.sequence += 1,
            pbft::Body::Checkpoint(m) => flip(&mut m.signature, random_bits),
            pbft::Body::ViewChange(m) => flip(&mut m.signature, random_bits),
            pbft::Body::NewView(m) => flip(&mut m.signature, random_bits),
            pbft::Body::Status(m) => flip(&mut m.tag, random_bits),
            pbft::Body::State(m) => flip(&mut m.snapshot, random_bits),
            pbft::Body::Batches(batches) => batches.clear(),
        },
    }
}

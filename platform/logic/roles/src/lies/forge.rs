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
        corrupt_bytes(certificate, random_bits);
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
fn corrupt_bytes<B: Default + DerefMut<Target = [u8]>>(bytes: &mut B, random_bits: u64) {
    let length = bytes.len().max(1) as u64;
    let should_clear = (random_bits >> 40).is_multiple_of(8);
    let byte_index = (random_bits / 2 % length) as usize;
    let bit_index = random_bits >> 32 & 7;
    if should_clear {
        *bytes = B::default();
    } else if let Some(byte) = bytes.get_mut(byte_index) {
        *byte ^= 1 << bit_index;
    }
}

fn forge_body(message: &mut Message, random_bits: u64) {
    let alter_number = random_bits & 1 == 0;
    match &mut message.body {
        Body::Propose(body) if alter_number => body.timestamp += 1,
        Body::Propose(body) => corrupt_bytes(&mut body.signature, random_bits),
        Body::PrePrepare(body) if alter_number => body.sequence += 1,
        Body::PrePrepare(body) => corrupt_bytes(&mut body.signature, random_bits),
        Body::Commit(body) if alter_number => body.sequence += 1,
        Body::Commit(body) => corrupt_bytes(&mut body.signature, random_bits),
        Body::Reply(body) if alter_number => body.timestamp += 1,
        Body::Reply(body) => corrupt_bytes(&mut body.signature, random_bits),
        Body::NoQuorum(body) => corrupt_bytes(&mut body.signature, random_bits),
        Body::Health(body) => corrupt_bytes(&mut body.signature, random_bits),
        Body::Pbft(body) => match &mut **body {
            pbft::Body::Request(body) if alter_number => body.timestamp += 1,
            pbft::Body::Request(body) => corrupt_bytes(&mut body.signature, random_bits),
            pbft::Body::PrePrepare(body) if alter_number => body.sequence += 1,
            pbft::Body::PrePrepare(body) => corrupt_bytes(&mut body.signature, random_bits),
            pbft::Body::Prepare(body) if alter_number => body.sequence += 1,
            pbft::Body::Prepare(body) => corrupt_bytes(&mut body.signature, random_bits),
            pbft::Body::Commit(body) if alter_number => body.sequence += 1,
            pbft::Body::Commit(body) => corrupt_bytes(&mut body.tag, random_bits),
            pbft::Body::Reply(body) if alter_number => body.timestamp += 1,
            pbft::Body::Reply(body) => corrupt_bytes(&mut body.signature, random_bits),
            pbft::Body::Checkpoint(body) if alter_number => body.sequence += 1,
            pbft::Body::Checkpoint(body) => corrupt_bytes(&mut body.signature, random_bits),
            pbft::Body::ViewChange(body) => corrupt_bytes(&mut body.signature, random_bits),
            pbft::Body::NewView(body) => corrupt_bytes(&mut body.signature, random_bits),
            pbft::Body::Status(body) => corrupt_bytes(&mut body.tag, random_bits),
            pbft::Body::State(body) => corrupt_bytes(&mut body.snapshot, random_bits),
            pbft::Body::Batches(batches) => batches.clear(),
        },
    }
}

//! Protobuf schema and conversions: the only crate that knows the wire format.
//!
//! [`encode`] and [`decode`] convert a [`Packet`]; [`services`] is the generated code of the gRPC services. A field beyond its
//! limit gives an [`Error`] that names it; no input makes the decoder panic or allocate more than it was given.
//!
//! The packets are those of `tally-roles`, `tally-grpc` carries their bytes, and the terms of `tally-model` apply. A
//! function named after a type, such as `job`, encodes it. Its counterpart `to_job` decodes it and checks its limits.
//!
//! # Example
//!
//! The scheduler sends a task as `Packet::Assign`. `encode` converts it with `types::task` to its message in
//! `proto/packet.proto`, and returns the bytes. At the worker, `decode` checks their number against `MAX_PACKET`, and
//! `types::to_task` restores the task. A required field that is absent gives `Error::Missing` with its name.

mod call_output;
mod decode;
mod encode;
mod error;
mod set_message;
mod types;

use prost::Message as _;
use tally_roles::packet::Packet;

pub use error::Error;

/// Generated from `proto/services.proto`.
#[allow(
    unreachable_pub,
    missing_debug_implementations,
    unused_imports,
    unused_qualifications,
    clippy::all,
    clippy::pedantic,
    clippy::allow_attributes_without_reason,
    clippy::disallowed_types,
    reason = "generated code"
)]
pub mod services {
    include!("../generated/tally.v1.rs");
}

/// Generated from `proto/packet.proto`.
#[allow(
    unreachable_pub,
    missing_debug_implementations,
    unused_qualifications,
    clippy::all,
    clippy::pedantic,
    clippy::allow_attributes_without_reason,
    reason = "generated code"
)]
pub(crate) mod proto {
    include!("../generated/tally.packet.v1.rs");
}

/// Bytes of the largest packet: a batch of 64 jobs whose operands and outcomes have the most digits they may have.
pub const MAX_PACKET: usize = 1024 * 1024;

/// The bytes of a packet.
pub fn encode(packet: &Packet) -> Vec<u8> {
    encode::packet(packet).encode_to_vec()
}

/// Decodes a packet.
///
/// # Errors
/// [`Error`] if the bytes are not a packet, or a field is beyond its limit.
pub fn decode(bytes: &[u8]) -> Result<Packet, Error> {
    if bytes.len() > MAX_PACKET {
        return Err(Error::TooLarge(bytes.len()));
    }
    decode::packet(proto::Packet::decode(bytes)?)
}

//! The server over real sockets, in front of the real gateway machine and a store in memory.

#![allow(clippy::unwrap_used, reason = "in a test a panic is the report")]

#[path = "api/abuse.rs"]
mod abuse;
#[path = "api/requests.rs"]
mod requests;
#[path = "api/streaming.rs"]
mod streaming;
#[path = "api/unavailable.rs"]
mod unavailable;
#[path = "api/world.rs"]
mod world;

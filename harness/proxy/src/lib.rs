//! A TCP proxy that makes the connections to a program slow, unresponsive or broken, and counts what it did.
//!
//! [`Proxy`] listens on the loopback and passes everything on until it is given a [`NetworkFault`] or an [`HttpFault`].
//! The targets put it in front of a program, on this host or in the network of a container. `slowdown.rs` decides when
//! bytes arrive, and is pure; the rest reads, waits and writes. The proxy lives in the process that starts it. However
//! that ends, the kernel then closes every connection, and the port refuses new ones.
//!
//! # Terms
//!
//! - A *route* leads from one listening port of the proxy to one program.
//! - A *link* is a running route with its active faults, identified by its index.
//! - *Upstream* is the direction towards the program, and *downstream* the direction towards the client.
//! - A *flow* is one direction of one connection.
//!
//! # Example
//!
//! `Proxy::start` is given one `Route` to a database, and a client connects to `Proxy::port(0)`. `connection::serve`
//! connects to the database and runs a `relay` for each of the two flows. `Proxy::inject` then adds a
//! `NetworkFault::Slow` with a delay of 50 ms in both directions. Each relay now holds the bytes that it reads for 25
//! ms, as its `Slowdown` says. The call has returned an `Injected`, whose `counts` show how many connections and bytes
//! were delayed, and whose `heal` ends the fault.

mod clock;
mod connection;
mod fault;
mod http;
mod http_fault;
mod link;
mod proxy;
mod relay;
mod route;
mod slowdown;
mod upstream;

pub use fault::{Direction, NetworkFault, Slow};
pub use http_fault::{HttpCounts, HttpFault, InjectedHttp, OtherProtocol};
pub use link::{Counts, Injected, Shortage, Status};
pub use proxy::Proxy;
pub use route::{Network, Route};

//! The accept loop of every HTTP server: all bounds on connections, in one place.
//!
//! A server provides the responses ([`Listen`]); this crate limits connections, request heads and idle time, and shuts
//! down. Only HTTP/1.1 is spoken. [`exposition()`] returns metrics in the format that a scraper asks for.
//!
//! # Example
//!
//! `tally-http` puts its router and its `Limits` into a `Listen`, and calls `serve` with a listener. While
//! `limits.connections` connections are open, the next client gets `at_cap_response` and is counted in `Connections`.
//! At shutdown, requests in flight have five seconds to finish.

mod exposition;
mod runtime;
mod secure;
mod serve;
mod timeouts;

pub use exposition::exposition;
pub use hyper::body::Incoming;
pub use runtime::server_runtime;
pub use secure::{Certificate, CertificateError, Page, Pages, serve_pages};
pub use serve::{ClientAddress, Connections, Listen, serve};

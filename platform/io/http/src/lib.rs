//! The public HTTP API: requests in, answers and events out, with limits.
//!
//! Only HTTP/1.1 is spoken, so attacks that flood HTTP/2 streams do not apply. All limits come from
//! [`tally_model::Limits`]. The accept loop (`tally-listen`) limits connections, and each connection has one request at a
//! time.
//!
//! The terms of `tally-model` apply. A *tag* is a label that a client puts on its requests with the `Tally-Tag` header,
//! to get all their answers in one stream.
//!
//! # Example
//!
//! `routes.rs` gives `POST /v1/expressions` to `submit::submit`, which sends `GatewayEvent::Submit` to the gateway of
//! `tally-roles`. When its `Response::Accepted` reaches `GatewayHandle::execute`, the client gets 202 and the id.
//!
//! A [`GatewayHandle`] is shared by the handlers and by the gateway's driver. The driver does this:
//!
//! ```no_run
//! use std::sync::Arc;
//! use tally_http::{GatewayHandle, PlatformStatus, StatusSource, serve};
//! use tally_model::{Instant, Limits, Machine, SetRecord, Timing};
//! use tally_roles::gateway::Gateway;
//!
//! struct Nothing;
//! impl StatusSource for Nothing {
//!     fn status(&self) -> PlatformStatus { PlatformStatus::default() }
//!     fn sets(&self) -> Vec<SetRecord> { Vec::new() }
//! }
//!
//! # async fn glue(clock: impl Fn() -> Instant + Clone + Send + Sync + 'static) -> std::io::Result<()> {
//! let limits = Limits::default();
//! let (handle, mut events) = GatewayHandle::new(limits, Arc::new(clock.clone()), Arc::new(Nothing));
//! let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
//! tokio::spawn(serve(listener, handle.clone(), std::future::pending()));
//!
//! let mut gateway = Gateway::new(limits, Timing::default());
//! let mut out = Vec::new();
//! gateway.wake(clock(), &mut out); // its first deadline is due at once: it starts to receive answers
//! while let Some(event) = events.recv().await {
//!     // and, in the same select: GatewayEvent::Port(event) from the ports, gateway.wake at gateway.deadline()
//!     gateway.handle(clock(), event, &mut out);
//!     for command in out.drain(..) {
//!         if let Some(port) = handle.execute(command) {
//!             let _ = port; // carry it out; its answer comes back as GatewayEvent::Port
//!         }
//!     }
//! }
//! # Ok(()) }
//! ```
//!
//! Observations of the other roles go to [`GatewayHandle::observe`], so that `/v1/observations` shows the whole platform.

mod access;
mod counters;
mod function_logs;
mod function_metrics;
mod functions;
mod handle;
mod health;
mod http_functions;
mod input;
mod inspect;
mod journal;
mod metrics;
mod problem;
mod read;
mod registry;
mod routes;
mod serve;
mod status;
mod streams;
mod submit;
mod subscribers;
mod unread;

pub use handle::{GatewayHandle, Now};
pub use health::{Readiness, serve_health};
pub use registry::{Deployment, Registry, RegistryError, RegistryFuture};
pub use serve::serve;
pub use status::{LayerStatus, PlatformStatus, StatusSource};

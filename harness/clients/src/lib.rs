//! The open-loop generator and its own lag record.
//!
//! A schedule ([`RequestList`], or a [`Source`] that makes its requests as they are needed) is fixed before the run; [`run`] sends it
//! from its own OS threads, whatever comes back, and reports for every request when it was due, sent and answered ([`Sent`]), and
//! how well the schedule was kept ([`Report`]). Latency counts from the intended time, so a stalled server cannot hide its stall;
//! lag is published beside it, so a stalled generator cannot blame the server. [`Client`] is for untimed requests.

mod admission;
mod agenda;
mod block;
mod client;
mod clock;
mod control;
mod crowding;
mod delivery;
mod dispatch;
mod endpoint;
mod exchange;
mod fetch;
mod files;
mod handshake;
mod http2;
mod inbox;
mod limits;
mod message;
mod opening;
mod options;
mod pool;
mod prefetch;
mod realtime;
mod redirect;
mod report;
mod response;
mod retry;
mod run;
mod secure;
mod sender;
mod sent;
mod settle;
mod shot;
mod standby;
mod supply;
mod tally;
mod tls;
mod validity;
mod window;

pub use client::Client;
pub use control::Control;
pub use delivery::Exchange;
pub use endpoint::{Endpoint, Protocol};
pub use fetch::{FetchError, fetch};
pub use files::reserve_files;
pub use limits::Limits;
pub use options::{Loop, Options, RetryPolicy, Spin};
pub use realtime::realtime_allowed;
pub use report::Report;
pub use response::{BODY_LIMIT, BodyError, Response, decompress};
pub use run::{LoadError, run, run_checked};
pub use sent::{Failure, SendError, Sent};
pub use shot::{RequestList, ScheduledRequest, Source};
pub use tally::nanos_histogram;
pub use tls::{Tls, TlsError, TlsFiles};
pub use validity::{LAG_FLOOR, is_valid, lag_bound, sent_beyond};

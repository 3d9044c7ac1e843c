//! The load engine: sends a schedule of requests on time, and records its own lag.
//!
//! A schedule (a [`RequestList`], or a [`Source`] that makes its requests as they are needed) is fixed before the run; [`run`] sends
//! it from its own OS threads, whatever comes back, and reports for every request when it was due, sent and completed ([`Sent`]),
//! and how well the schedule was kept ([`Report`]). Latency counts from the intended time, so a stalled server cannot hide its
//! stall; lag is published beside it, so a stalled generator cannot blame the server. A wire protocol is a [`Codec`]. [`fetch`] and
//! [`Client`] are for untimed requests. Requests that depend on responses come from a [`Script`].

mod arrival;
mod cancel;
mod clock;
mod codec;
mod connection;
mod control;
mod crowding;
mod delivery;
mod descriptors;
mod dispatch;
mod endpoint;
mod fetch;
mod inbox;
mod limits;
mod moves;
mod named;
mod options;
mod origins;
mod pool;
mod prefetch;
mod realtime;
mod redirect;
mod report;
mod response;
mod retry;
mod routing;
mod run;
mod schedule;
mod script;
mod sender;
mod sent;
mod shards;
mod source;
mod spin;
mod stalls;
mod standby;
mod supply;
mod tls;
mod urgency;
mod validity;
mod websocket;

pub use codec::commands::{CommandError, Login, end_command, push_argument};
pub use codec::events::{Events, StreamEnd};
pub use codec::websocket::request::{MessageRules, SWITCHED};
pub use codec::{Codec, CodecFactory, DecodeError, Decoded, Event, Link, Message};
pub use control::Control;
pub use descriptors::reserve_files;
pub use endpoint::Endpoint;
pub use fetch::{Client, FetchError, fetch};
pub use limits::Limits;
pub use moves::Moves;
pub use options::{Loop, Options, RetryPolicy, Spin};
pub use origins::{AllowedHost, Origin, Origins, TargetOrigin};
pub use realtime::realtime_allowed;
pub use redirect::{Hop, RedirectCookies};
pub use report::Report;
pub use response::{BODY_LIMIT, BodyError, Response, decompress, error_code};
pub use routing::{Membership, Routing};
pub use run::{LoadError, run, run_checked, run_script};
pub use script::Script;
pub use sent::{Exchange, Failure, SendError, Sent};
pub use shards::Shards;
pub use source::{RequestList, ScheduledRequest, Source};
pub use tls::{Tls, TlsError, TlsFiles};
pub use validity::{LAG_FLOOR, is_valid, lag_bound, nanos_histogram, sent_beyond};
pub use websocket::WebSocket;

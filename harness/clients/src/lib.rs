//! The load engine: sends a schedule of requests on time, and records its own lag. `tally-load` decides what is sent
//! and what a response means; this crate has the threads, the sockets and the wire protocols, each of which is a
//! [`Codec`].
//!
//! The schedule is fixed before the run, and [`run`] sends it from its own OS threads, whatever comes back. Latency
//! counts from the intended time, so a stalled server cannot hide its stall; lag is published beside it, so a stalled
//! generator cannot blame the server. [`fetch`] and [`Client`] are for untimed requests.
//!
//! # Terms
//!
//! A *run* is here one call of the engine, and times are nanoseconds since its start.
//!
//! - A request's *intended time* is when it is due. *Lag* is how long after that it was sent: the generator's delay,
//!   not the server's.
//! - A [`Source`] has requests that are fixed before the run. A [`Script`] makes those of virtual users, which depend
//!   on responses. The *supply* gives a sending thread the requests of either, and names each by an `id`.
//! - The *pool* has the connections of one sending thread. A `slot` number is an index into its fixed table of
//!   connections. The type `Slot` is something else: the state of a request in the supply.
//! - A *draining* connection takes no more requests, and is closed after its last response.
//! - A connection's *owner* is the virtual user for whom it is reserved.
//! - An *upload* is the body of an HTTP request, kept apart from its other bytes in pieces that many requests share.
//! - A *follow-up* is a retry or a redirect.
//! - A request is *resolved* once it has its final outcome.
//! - A request is *exposed* once an attempt may have taken effect on the server. If it is then given up, its outcome is
//!   unknown.
//! - Time is *crowded* while Tally uses so much CPU that it may slow down a service on the same machine.
//! - A *ticket* identifies a request that the server has accepted and completes later; see `Options::extract_ticket`.
//! - An *origin* is a server other than the target that requests may go to.
//! - A *driver* is a program of the user's that performs operations on behalf of Tally. Its *host* is the Tally process
//!   that runs it.
//!
//! # Example
//!
//! A caller pushes 1,000 HTTP requests onto a [`RequestList`], one due every millisecond, and passes it to
//! `run_checked` with `Options`, a `Control` and a function that checks responses.
//!
//! One thread prepares the requests ahead of time. On the sending thread, `dispatch` waits until the next is due, and
//! the `Sender` takes a connection from the pool and writes what its codec has encoded. Between sends it reads
//! responses. A third thread calls the function with each `Exchange`: the `Response`, and a [`Sent`] that says when the
//! request was due, sent and completed.
//!
//! If the request due at 5 ms leaves at 5.1 ms and is answered at 7 ms, its lag is 0.1 ms and its latency 2 ms. The
//! [`Report`] at the end says how well the schedule was kept, and `is_valid` whether that was well enough for the
//! measurement to count.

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
pub use codec::http1::subscription::Subscription;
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

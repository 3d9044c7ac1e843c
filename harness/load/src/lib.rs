//! The load on a user's service, wherever that runs: requests, scenarios and models, their outcomes, and the read-back.
//! It implements the trait `Load` of `tally-trial`, sends through `tally-clients`, and writes the history that the
//! checkers judge.
//!
//! # Terms
//!
//! The terms of `tally-core`, `tally-trial` (*lane*), `tally-clients` (*driver*, *origin*), `tally-agents`,
//! `tally-cluster` (*role*), `tally-consistency` (*model*), `tally-history` (*contract*), `tally-request` (*mark*) and
//! `tally-config` (*scenario*) apply.
//!
//! ## The load
//!
//! - A load is *bound* once the names in its templates and checks are resolved, before the trial.
//! - An *iteration* is one run of a virtual user through the load's requests. A *turn* is one of those requests.
//! - A *strand* numbers the requests that a user has in flight at once. It is always 0 without parallel steps.
//! - The *overtime* continues a load past its planned end while its outage is *open*: the service has neither visibly
//!   recovered from a fault nor certainly missed its recovery deadline.
//!
//! ## What is written
//!
//! - An *item* is what one iteration stores in the service, such as an order. Each request that may change it adds a
//!   *version*.
//! - Each version makes a *claim*: the check of the read-back, with the variables as they were then.
//! - Versions that the check reads with the same request have the same *place*.
//! - The *form* of a reply is its status and its fields, each with its value.
//!
//! ## The read-back
//!
//! - A *read-back* reads an acknowledged write again, to see whether the service has kept it. Its *check* is a request
//!   and a condition, and *holds* when the reply passes it.
//! - The *rehearsal* tries each check on real items before the load, to learn what each request does to them.
//! - A *pass* of the read-back runs one check on a set of writes, in *rounds* that read each open write once. A write
//!   is *settled* when it needs no further read. An *early* pass follows a fault while the load still runs.
//! - A reply is *conclusive* if it shows whether the write is there. A *listing* is a reply with many items.
//! - A *hit* is a read that finds the write as expected, and a *miss* one that does not. A miss is *provisional* while
//!   the write still has time to appear, or while the miss proves nothing.
//! - A *streak* is a run of reads that all succeed, long enough to show that misses or failed reads have ended.
//!
//! # Example
//!
//! A load sends `SET {{ id }} {{ n }}` to Redis 100 times a second, and a fault kills the server. A check with
//! `when = "after"` sends `GET {{ id }}` and expects `body == n`.
//!
//! The target creates a [`ServiceClient`] with the addresses of its nodes, and that binds the load into `BoundLoads`.
//! The trial loop then drives a `ServiceLoad`:
//!
//! - `prepare` stores the contract, and `Reader::rehearse` sees that a `SET` makes the check hold.
//! - `send` runs the lanes through a `Sender`. `complete` in `outcome.rs` decides what each response means, and the
//!   `Recorder` writes that to the history and remembers each acknowledged write.
//! - `after_fault` reads the newest writes with `Reader::read_recent`, while the load goes on.
//! - `keep_trying` runs the overtime, if the outage is still open at the planned end.
//! - `read_back` reads all writes with `Reader::read_all`. A missing key is read again until its deadline, and the
//!   result goes into the history, with the faults that may be to blame.

pub mod address;
mod agent;
mod body_files;
mod carriers;
mod client;
mod contract;
mod credential_names;
pub mod driver;
mod early_expiry;
mod empty_reply;
mod inputs;
mod jars;
mod keep_trying;
mod lane;
mod load;
mod model;
mod observer;
mod origins;
mod outcome;
mod overtime;
mod pool;
mod probe;
mod protocol;
mod read_back;
mod recent;
mod recorder;
mod remains;
mod requests;
mod routing;
mod rows;
mod scenario;
mod schema;
pub mod scope;
mod scrape;
mod secret_files;
mod secrets;
mod sender;
mod shutdowns;
mod stream;
mod threads;
pub mod trace;
mod transcript;
mod transport;
mod users;
mod validate;

pub use agent::{refuse_agents, work};
pub use client::ServiceClient;
pub use contract::{contract, startup_fault};
pub use driver::serve_driver;
pub use inputs::{files_of_rows, fingerprint_files, request_count};
pub use model::{Engine, run_models};
pub use observer::ExchangeObserver;
pub use outcome::complete;
pub use probe::Probe;
pub use protocol::{PreparedRequest, schemes};
pub use read_back::Reader;
pub use recorder::Recorder;
pub use requests::{BoundLoads, RequestPosition, flawed};
pub use routing::{RoutingTable, TargetNode};
pub use scenario::iterate::{iterate, iterate_while};
pub use schema::keep_imports;
pub use secret_files::holds_secrets;
pub use secrets::{register_secrets, register_unused_secrets, starts_processes};
pub use tally_programs::LogGuard;
pub use tally_trial::TrialError;
pub use transport::{Pace, Transport, WriteRequest};
pub use validate::check_files;

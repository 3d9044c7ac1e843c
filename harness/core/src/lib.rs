//! What faults and targets share, so that neither has to know the other. `tally-faults` has the kinds of fault, the
//! targets carry them out, and the loop in `tally-trial` calls [`run_faults`].
//!
//! # Terms
//!
//! The first six apply in the whole harness.
//!
//! - A *trial* is one repetition of an experiment: Tally starts or finds the target, loads it, injects faults and
//!   records what happens.
//! - The *target* is the system under test.
//! - A *node* is one instance of the target, such as a process, a container or a pod.
//! - A *load* is a stream of requests that the experiment describes. *The load* is all of them together.
//! - A *fault* is something that Tally does to the target on purpose, such as a crash or a partition.
//! - The *verdict* is Tally's judgement of a run. A pass needs evidence; without it the run is inconclusive.
//! - A fault's *candidates* are the nodes that it may hit, and its *victims* are those that are chosen.
//! - A *link* is the traffic from a node, or from the load generator, to a node.
//! - A *capability* is something that a target lets faults do, such as killing processes. Each kind of fault needs one.
//! - A *primitive* is a basic fault that a target can be asked to inject.
//!
//! `tally-cluster` defines the *role* of a node.
//!
//! # Example
//!
//! An experiment kills the leader 3 s into the trial. Its plan has a `FaultSpec` with that time, the kind `kill`, and a
//! `Selector` that names the role. The running target offers [`Capabilities`].
//!
//! When the time comes, `run_faults` asks the target's `RoleSource` who leads. The kind's [`FaultAction`] passes the
//! primitive `ProcessFault::Kill` to the target's `Injector`, which builds a [`Fault`]. An `Injection` takes that
//! through its six steps, from `set_up` to `clean_up`, and records them in a `FaultRecord`. If the effect or the end of
//! a fault cannot be confirmed, the record has a `problem`, and the run is inconclusive.

mod capability;
mod context;
mod crash;
mod fault;
mod injection;
mod kind;
mod primitive;
mod roles;
mod schedule;
mod selector;
mod spans;
mod successor;
mod unready;

pub use capability::{Built, Capabilities, Capability, Injector};
pub use context::{Context, Silent};
pub use crash::{CallError, CrashState, DataState, DiskCall, Moment, NameState, PowerLoss, Trigger};
pub use fault::{Fault, FaultError};
pub use injection::{Injection, sleep_until};
pub use kind::{FaultAction, FaultKind, KindInfo};
pub use primitive::links::LinkFilter;
pub use primitive::{
    CommandFault, Direction, DiskFault, HttpFault, NetworkFailure, NetworkFault, PodFault, Primitive,
    ProcessFault, Stop, StopSignal,
};
pub use roles::RoleSource;
pub use schedule::{FaultSpec, Phase, run_faults};
pub use selector::{Pick, Selector};
pub use spans::FaultSpans;
pub use tally_base::{HoldKind, Holds};
pub use unready::Unready;

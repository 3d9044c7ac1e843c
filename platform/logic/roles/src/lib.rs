//! The roles of the platform, as state machines without IO. `tally-runtime` or the simulator drives them.
//!
//! # Terms
//!
//! The terms of `tally-model` and `tally-ports` apply.
//!
//! - The *depth* of a layer is the number of its tasks that wait or are being computed.
//! - To *raise* a fault is to send an event to the queue `faults`, the *fault bus*.
//! - A probe is *overdue* after a quarter of its timeout, and *missed* if it is refused or times out.
//! - A worker or leader is *unready* while it alone does not respond to probes.
//! - A set is *founded* once all its members are up, and stays so unless it loses its quorum.
//! - A *fenced* set gets no new tasks until it recovers. A *draining* set finishes its tasks and is then deleted.
//! - A *class* is the tasks of one operator, or of one version of a function.
//! - A request's *record* is the key `request/<id>` in the metadata store.
//! - A *plain id* follows from an idempotency key alone, without the gateways' secret.
//! - *Retention* is how long an answer stays readable. A *sweep* scans the stored answers for expired ones.
//!
//! # Example
//!
//! Read the modules in this order: it is the path of a request, here `3+5`.
//!
//! 1. `Gateway` handles `GatewayEvent::Submit`. Once the request is stored and queued, the client gets its id.
//! 2. `Scheduler` receives it, and sends its one task to a set with room, in `Packet::Assign`.
//! 3. `WorkerRole` computes 8, has each `ReplicaRole` vote through `Packet::Set`, and returns `Packet::Done`.
//! 4. `Scheduler` verifies the certificate and queues the answer, which `Gateway` stores and hands out.
//! 5. Meanwhile `Autoscaler` decides the number of sets, `Admin` probes members, and `Fleet` creates and replaces them.
//!
//! # Shared state
//!
//! Roles share state only through these queues and keys, so they run alike in one process or in a pod each. A request
//! costs two messages and two writes to the store, however many tasks it has.
//!
//! | queue or key | written by | read by |
//! |---|---|---|
//! | queue `inbound` | gateway | scheduler |
//! | queues `layer-*` | scheduler, with `dispatch = "report"`: ready tasks | scheduler, autoscaler |
//! | queue `outbound` | scheduler: answers | gateway |
//! | queue `faults` | admin; workers, through the scheduler | scheduler |
//! | queue `dead` | the queues, after too many deliveries | scheduler |
//! | `request/<id>` | gateway, before the 202 | gateway |
//! | `answer/<id>` | gateway, only if absent | gateway |
//! | `gateway/id-secret` | the first gateway: what the ids of idempotency keys depend on | gateway |
//! | `hearing/<id>` | scheduler: a request that may crash it is being run alone | scheduler |
//! | `sets/<set>` | fleet | scheduler, admin, members |
//! | `load/scheduler` | scheduler: arrivals and service times | autoscaler, admin |
//! | `scale/<layer>` | autoscaler: the desired number of sets | fleet |
//! | `repair/<node>` | scheduler: a member to replace | fleet |
//! | `unready/member` | admin: a worker or leader that seems to hang | fleet, scheduler |
//! | `leader/<set>` | scheduler: the primary that f+1 replicas report | fleet |
//! | `drained/<set>` | scheduler: the set has no tasks left | fleet |
//! | `fleet/next/<layer>`, `fleet/places/<set>` | fleet: the next set number; incarnations | fleet |
//! | `fleet/lock/<set>` | fleet, with `leader_lock` | fleet |
//! | `layers/scheduler` | scheduler, on a cluster: depths and arrivals | autoscaler, gateway, metrics adapter |
//! | `lost/<node>` | scheduler, on a cluster: a broken connection | admin |
//! | `history/<n>` | fleet, on a cluster: every version of each set's record | gateway |

/// Commands to the ports, and their answers.
pub mod port;

/// How many receives a role has outstanding on a queue.
mod receives;

/// The messages between nodes.
pub mod packet;

/// The events and commands of a set's members.
pub mod member;

/// The load of the layers, which the scheduler reports to autoscalers.
pub mod load;

/// 1. Accepts an expression and gives it an id; later hands out the answer.
pub mod gateway;

/// 2. Splits it into tasks, queues them by operation, dispatches what is ready, and sends the answer.
pub mod scheduler;

/// 3. Computes one operation and asks its replicas to agree.
pub mod worker;

/// 4. Computes the operation again and votes on the result.
pub mod replica;

/// The false messages that Byzantine members send.
pub mod lies;

/// Probes members and reports faults.
pub mod admin;

/// The cluster service: creates the desired sets, replaces members, deletes drained sets.
pub mod fleet;

/// Decides how many sets are wanted.
pub mod autoscaler;

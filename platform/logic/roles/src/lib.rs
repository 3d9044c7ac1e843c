//! The roles of the platform. Read the modules in this order: it is the path of a request.
//!
//! A *role* is one service of the platform, written as a state machine without IO. A *set* is a group of processes, its
//! *members*, that compute tasks together: usually one worker, and replicas that certify its results. A *layer* is a
//! pool of sets that take the same kind of task. "The report" is the design that the platform implements
//! (docs/report-map.md).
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

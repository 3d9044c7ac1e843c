//! The roles of the platform. Read the modules in this order: it is the path of a request.
//!
//! A *role* is one service of the platform, written as a state machine without IO. A *set* is a group of processes, its
//! *members*, that compute tasks together: usually one worker, and replicas that certify its results. A *layer* is a
//! pool of sets that take the same kind of task. "The report" is the design that the platform implements
//! (docs/report-map.md).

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

//! What a run has used and done so far.

/// What was used so far.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Usage {
    /// Seconds that pods existed, workers and replicas together.
    pub pod_seconds: f64,
    /// Seconds that sets existed, by operation (workers' seconds).
    pub set_seconds: [f64; 4],
}

/// What the simulation itself did.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Work {
    /// Events that were passed to a machine: a role, a pod, or a model of an external service.
    pub events: u64,
    /// The events that went to the platform's own machines.
    pub turns: u64,
    /// Packets that were put on links, whether they arrive or not.
    pub packets: u64,
}

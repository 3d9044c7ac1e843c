//! How long things take in virtual time; all constants of the model.
//!
//! The defaults are those of the local world on a small machine (two cores, processes over loopback, one file on disk). The
//! parity test, and `tally sim` compared with `tally run`, show how well they fit. State machines take no time, except for
//! the signatures they make and check.

use std::time::Duration;

/// The cost model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Costs {
    /// One-way latency between two platform processes (gRPC over loopback, both wake-ups included).
    pub hop: Duration,
    /// One-way latency between a client and the gateway (HTTP over loopback).
    pub client_hop: Duration,
    /// A queue or store call that needs no disk I/O.
    pub in_memory_call: Duration,
    /// One durable commit. Writes that wait while one runs share the next (group commit), so this is no bound on their rate.
    pub commit: Duration,
    /// How long a send without a waiting caller is delayed to share a commit (`tally_embedded`, `LINGER`).
    pub linger: Duration,
    /// From a change of a key to the notification of its watcher.
    pub watch: Duration,
    /// From the creation of a pod to the moment it listens.
    pub pod_start: Duration,
    /// Opening a stream to a pod.
    pub dial: Duration,
    /// Making one signature.
    pub sign: Duration,
    /// Checking one signature.
    pub verify: Duration,
    /// From the exit of the control plane until its successor serves.
    pub restart: Duration,
    /// The host whose CPUs all processes share; none if CPUs are unlimited.
    pub host: Option<Host>,
}

/// A host shared by all processes, and the CPU costs other than signatures and the operations themselves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Host {
    /// How many CPUs, at least one.
    pub cpus: u32,
    /// CPU time to handle one event, including its share of network, queue and store work.
    pub cpu_per_event: Duration,
    /// CPU time to start a pod, spent before the [startup delay](Costs::pod_start).
    pub pod_start: Duration,
    /// The threads that start all pods: those of kubelet, container runtime and API server. So one start slows the working
    /// pods down as much as many do, but not for as long.
    pub pod_start_threads: u32,
    /// Maximum concurrent pod starts; further pods wait.
    pub max_concurrent_starts: usize,
}

impl Host {
    /// A host with this many CPUs that runs a kind cluster.
    pub const fn new(cpus: u32) -> Self {
        Self {
            cpus,
            // These three are fitted to `burst` on two cores (docs/benchmarks/platform.md).
            cpu_per_event: Duration::from_micros(240),
            pod_start: Duration::from_millis(800),
            pod_start_threads: 9,
            // As in platform/io/kubernetes/src/cluster.rs.
            max_concurrent_starts: 6,
        }
    }
}

impl Default for Costs {
    fn default() -> Self {
        Self {
            hop: Duration::from_micros(150),
            client_hop: Duration::from_micros(200),
            in_memory_call: Duration::from_micros(30),
            commit: Duration::from_micros(1_200),
            linger: Duration::from_millis(3),
            watch: Duration::from_micros(100),
            pod_start: Duration::from_millis(60),
            dial: Duration::from_micros(800),
            sign: Duration::from_micros(25),
            verify: Duration::from_micros(55),
            restart: Duration::from_millis(150),
            host: None,
        }
    }
}

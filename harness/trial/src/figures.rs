//! The numbers of a running trial, for `--progress json` and `--metrics`.

use std::collections::BTreeMap;

use serde::Serialize;
use tally_history::{Cause, Distribution};

/// A snapshot of a running trial. Counts run from the start of the trial, including its warm-up.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Figures {
    /// The name of the experiment.
    pub experiment: String,
    /// The number of the trial.
    pub trial: u32,
    /// `load`, `drain`, `recovery` or `read-back`.
    pub phase: &'static str,
    /// Seconds since the load began.
    pub elapsed: f64,
    /// The names of the faults that are active.
    pub faults: Vec<String>,
    /// Requests that were sent.
    pub sent: u64,
    /// Those that succeeded.
    pub ok: u64,
    /// Those that ended otherwise.
    pub errors: u64,
    /// Those that have not ended.
    pub in_flight: u64,
    /// The active users, if a load has any.
    pub users: Option<u32>,
    /// The latest rates and latencies. None in the first second, and if the target does not measure it.
    pub last_second: Option<LastSecond>,
    /// The requests that have ended, by load and step.
    #[serde(skip)]
    pub series: BTreeMap<(String, String), Series>,
}

/// The requests that ended in about one second.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct LastSecond {
    /// Requests per second.
    pub rate: f64,
    /// Errors per second.
    pub errors: f64,
    /// The median latency of successes, in seconds.
    pub p50: Option<f64>,
    /// Its 95th percentile.
    pub p95: Option<f64>,
    /// Its 99th percentile.
    pub p99: Option<f64>,
}

/// The requests of one step, or of a load without steps.
#[derive(Clone, Debug)]
pub struct Series {
    /// The latencies of the successes.
    pub latency: Distribution,
    /// The number of failed requests, by cause.
    pub errors: BTreeMap<Cause, u64>,
}

impl Default for Series {
    fn default() -> Self {
        Self {
            latency: Distribution::empty(),
            errors: BTreeMap::new(),
        }
    }
}

impl Series {
    /// Counts the requests of `other` too.
    pub fn add(&mut self, other: &Self) {
        self.latency.count += other.latency.count;
        self.latency.sum += other.latency.sum;
        for ((_, own), (_, count)) in self.latency.buckets.iter_mut().zip(&other.latency.buckets) {
            *own += count;
        }
        for (cause, count) in &other.errors {
            *self.errors.entry(*cause).or_default() += count;
        }
    }
}

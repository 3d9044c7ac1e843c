//! The plan of a trial: every request and every fault with its due time, decided before anything runs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tally_base::nanos;
use tally_core::FaultSpec;
use tally_workloads::{Fingerprint, Pattern};

use crate::{Extension, Phases, Schedule};

/// The most open-loop requests or iterations of one trial of a service: a day at 5,000 a second.
pub const MAX_OPEN_SERVICE: u64 = 500_000_000;

/// The most requests of one trial of a plug-in, whose payloads are made in advance.
pub const MAX_REQUESTS: u64 = 5_000_000;
/// The most requests of the closed loads and scenarios of a service, which share them equally: 55 hours at 20,000 a second.
pub const MAX_CLOSED_SERVICE: u32 = 4_000_000_000;

/// The plan of a trial. All times are nanoseconds since its start.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// The version of the plan format: 1.
    pub version: u32,
    /// Name of the experiment.
    pub name: String,
    /// The seed of all random choices.
    pub seed: u64,
    /// How long each phase lasts.
    pub phases: Phases,
    /// The loads, in the order of [`Experiment::loads`](crate::Experiment::loads).
    pub loads: Vec<PlannedLoad>,
    /// Open-loop requests in the order they are due; `n` counts them from 0.
    #[serde(rename = "shots")]
    pub schedule: Schedule,
    /// Closed-loop loads, whose requests follow the responses.
    pub closed: Vec<ClosedLoad>,
    /// Faults in the order they start.
    pub faults: Vec<FaultSpec>,
    /// Equal exactly when the workloads are: see [`Plan::workload_fingerprint`].
    pub fingerprint: String,
}

/// A load of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedLoad {
    pub name: String,
    /// The arrival pattern of its requests.
    pub pattern: Pattern,
    /// The number of requests; 0 for a closed load.
    pub requests: u64,
    /// Whether it sends HTTP requests to a plug-in's system. Such requests have no payload in the plan.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_http: bool,
}

/// Virtual users that each wait for a response, think, and send the next request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClosedLoad {
    /// Index into [`Plan::loads`].
    pub load: u32,
    /// Its name, from which its streams of random numbers are derived.
    pub name: String,
    /// The seed of those streams.
    pub seed: u64,
    /// How many users.
    pub users: u32,
    /// Nanoseconds between a response and the next request of the same user.
    pub think: u64,
    /// See [`crate::Load::extension`].
    #[serde(flatten)]
    pub extension: Extension,
}

impl Plan {
    /// Whether a fault changes the system for good. A correct service may then stay down.
    pub fn has_one_way_change(&self) -> bool {
        self.faults.iter().any(|fault| fault.kind.is_one_way())
    }

    /// The number of open-loop requests, even if a stored plan does not list them.
    pub fn open_requests(&self) -> u64 {
        self.loads.iter().map(|load| load.requests).sum()
    }

    /// Start of the measure phase.
    pub fn measure_start(&self) -> u64 {
        nanos(self.phases.warmup)
    }

    /// End of the measure phase; all requests are due before it.
    pub fn measure_end(&self) -> u64 {
        nanos(self.phases.warmup.saturating_add(self.phases.measure))
    }

    /// The responses that the file states, by the number of their request.
    pub fn expected_responses(&self) -> BTreeMap<u64, String> {
        let requests = self.schedule.stored();
        requests
            .filter_map(|request| Some((request.n, request.expected?.to_owned())))
            .collect()
    }

    /// End of the drain.
    pub fn end(&self) -> u64 {
        nanos(self.phases.total())
    }

    /// Hash of everything that a trial does: workload, service times, phases and faults; 32 lower-case hexadecimal digits.
    /// The target's settings are left out, so that arms with the same plan have the same hash.
    pub fn hash(&self) -> String {
        let mut hash = Fingerprint::default();
        hash.add_fact("workload", &self.fingerprint);
        // The seeds determine the service times. The rotation makes the checksum depend on their order.
        let seed_checksum = self
            .schedule
            .stored()
            .fold(0_u64, |sum, request| sum.rotate_left(5) ^ request.seed);
        hash.add_fact("work", &seed_checksum.to_string());
        hash.add_fact("phases", &format!("{:?}", self.phases));
        for fault in &self.faults {
            hash.add_fact("fault", &serde_json::json!(fault).to_string());
        }
        hash.finish()
    }
}

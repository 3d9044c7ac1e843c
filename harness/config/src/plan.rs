//! The plan of a trial: every request and every fault with its due time, decided before anything runs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tally_base::nanos;
use tally_model::{FaultType, NodeId, Operation, Outcome};
use tally_workloads::{ExpressionStream, Fingerprint, Pattern, Shape, Stream};

use crate::shots::{Shot, Shots};
use crate::window::{Window, windows};
use crate::{FaultKind, Phases, Pick, When};

/// The most requests of one trial.
pub const MAX_SHOTS: u64 = 5_000_000;
/// The most requests of one closed load on the platform, for all its users together; if they are used up, the trial is inconclusive.
pub const MAX_CLOSED: u64 = 100_000;
/// The same on a service of the user's.
pub const MAX_CLOSED_SERVICE: u32 = 1_000_000;

/// The plan of a trial. All times are nanoseconds since its start.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// The version of the plan format: 1.
    pub version: u32,
    /// Name of the experiment.
    pub name: String,
    /// Seed of everything that was drawn.
    pub seed: u64,
    /// How long each phase lasts.
    pub phases: Phases,
    /// The loads, in the order of the file.
    pub loads: Vec<PlannedLoad>,
    /// Open-loop requests in the order they are due; `n` counts them from 0.
    pub shots: Shots,
    /// Closed loads, whose requests come when answers do.
    pub closed: Vec<ClosedLoad>,
    /// Faults in the order they start.
    pub faults: Vec<PlannedFault>,
    /// Equal exactly when the workloads are: see [`Plan::workload_fingerprint`].
    pub fingerprint: String,
}

/// A load of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedLoad {
    /// Its name.
    pub name: String,
    /// The arrival pattern of its requests.
    pub pattern: Pattern,
    /// The number of requests; 0 for a closed load.
    pub requests: u64,
}

/// A request of a closed load: like a [`crate::Shot`], but without number and due time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedRequest {
    /// What is sent.
    pub expression: String,
    /// The answer the file gives.
    pub expected: Option<Outcome>,
    /// Which draw of the service-time model its tasks get.
    pub work_key: u64,
}

/// Users that wait for their answer, think, and ask again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClosedLoad {
    /// Index into [`Plan::loads`].
    pub load: u32,
    /// Its name, which names its streams.
    pub name: String,
    /// Seed of its streams.
    pub seed: u64,
    /// How many users.
    pub users: u32,
    /// Nanoseconds between an answer and the next request of the same user.
    pub think: u64,
    /// The shape of the users' expressions.
    pub shape: Shape,
}

impl ClosedLoad {
    /// The requests of one user, without end and numbered from 0; always the same for the same plan.
    pub fn requests(&self, user: u32) -> impl Iterator<Item = PlannedRequest> + use<> {
        let purpose = |what: &str| format!("{what} of user {user}");
        let expressions = Stream::new(self.seed, &self.name, &purpose("expressions"));
        let mut work = Stream::new(self.seed, &self.name, &purpose("work"));
        ExpressionStream::new(self.shape.clone(), expressions).map(move |drawn| PlannedRequest {
            expression: drawn.text,
            expected: drawn.answer,
            work_key: work.word(),
        })
    }
}

/// Which phase of a trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// Load, not measured.
    Warmup,
    /// Load and faults, measured.
    Measure,
    /// No new requests.
    Drain,
}

/// A fault of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedFault {
    /// Its name; for a repeated fault with the number of the occurrence: `crash#2`.
    pub name: String,
    /// The kind of fault.
    pub kind: FaultKind,
    /// The role of the victims.
    pub role: FaultType,
    /// How many victims are hit.
    pub pick: Pick,
    /// Only at sets of this operation.
    pub operation: Option<Operation>,
    /// The victim, if the file names it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<NodeId>,
    /// Only this role of the control plane.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part: Option<String>,
    /// A program of the tested service, or labels of a workload's pods (the workload's name for any of them); `role` has no
    /// effect then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
    /// Programs from which `pick` selects some; empty if `program` names the only one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub among: Vec<String>,
    /// The schedule that drew it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// When it is injected.
    pub start: u64,
    /// When it has to be healed.
    pub end: u64,
    /// In which phase it starts.
    pub phase: Phase,
    /// Selects the victims: candidates in order, starting at `choice` modulo their number.
    pub choice: u64,
}

impl PlannedFault {
    /// Whether this is its name in the file, without the number of the occurrence.
    pub fn is_of(&self, name: &str) -> bool {
        self.name.split('#').next() == Some(name)
    }
}

/// How many requests of each closed user a fingerprint covers.
const FINGERPRINTED_PER_USER: usize = 20;

impl Plan {
    /// Start of the measure phase.
    pub fn measure_start(&self) -> u64 {
        nanos(self.phases.warmup)
    }

    /// End of the measure phase; all requests are due before it.
    pub fn measure_end(&self) -> u64 {
        nanos(self.phases.warmup.saturating_add(self.phases.measure))
    }

    /// Outcomes that the file states, by number of the request.
    pub fn expected(&self) -> BTreeMap<u64, Outcome> {
        let stated = |shot: Shot<'_>| shot.expected.cloned().map(|outcome| (shot.n, outcome));
        self.shots.iter().filter_map(stated).collect()
    }

    /// End of the drain.
    pub fn end(&self) -> u64 {
        nanos(self.phases.total())
    }

    /// The windows of an expectation's `when`: in order, without overlap, possibly none.
    ///
    /// A request belongs to the window in which it was due.
    pub fn windows(&self, when: &When) -> Vec<Window> {
        windows(self, when)
    }

    /// Hash of the first `first` requests (number, due time, text) and of as many requests of each closed load's users as
    /// are relevant: 32 lower-case hexadecimal digits. [`Plan::fingerprint`] is this over all requests.
    pub fn workload_fingerprint(&self, first: usize) -> String {
        let mut fingerprint = Fingerprint::default();
        for shot in self.shots.iter().take(first) {
            fingerprint.add(shot.n, shot.due, shot.expression);
        }
        for load in &self.closed {
            fingerprint.add_fact("closed", &format!("{} {} {}", load.name, load.users, load.think));
            for user in 0..load.users.min(first as u32) {
                for request in load.requests(user).take(FINGERPRINTED_PER_USER) {
                    fingerprint.add(u64::from(user), load.think, &request.expression);
                }
            }
        }
        fingerprint.finish()
    }

    /// Hash of everything that a trial does: workload, service times, phases and faults; 32 lower-case hexadecimal digits.
    /// The platform's settings are left out, so that arms with the same plan have the same hash.
    pub fn hash(&self) -> String {
        let mut hash = Fingerprint::default();
        hash.add_fact("workload", &self.fingerprint);
        let work = self
            .shots
            .iter()
            .fold(0_u64, |sum, shot| sum.rotate_left(5) ^ shot.work_key);
        hash.add_fact("work", &work.to_string());
        hash.add_fact("phases", &format!("{:?}", self.phases));
        for fault in &self.faults {
            hash.add_fact("fault", &format!("{fault:?}"));
        }
        hash.finish()
    }
}

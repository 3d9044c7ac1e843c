//! Builds runs that test a change of leader in a cluster. Times are in milliseconds.
//!
//! Each run has two faults from the experiment file. The first, `cause`, hits the leader and forces an election. The
//! second, `strike`, hits the new leader as soon as it appears. A fault either is a stall or takes its node down, as a
//! kill does.

use tally_config::Experiment;
use tally_core::Pick;
use tally_history::{ClusterSummary, FaultRecord};

use super::aim::BRIEF_DOWNTIME;
use super::allowed::{KILL, POWER_LOSS, STOP};
use super::case::{Case, Occurrence, last_end};

/// The kinds that take a leader away, besides stalls.
const OUTAGES: [&str; 6] = [KILL, POWER_LOSS, STOP, "reset", "pod-delete", "evict"];
/// The least load before the first fault, and the least time for a failover.
const MIN_PHASE_LENGTH: u64 = 500;
/// The minimum length of a long stall. Probing a frozen leader can delay the discovery of its successor by 2 s.
const LONG_STALL: u64 = 3000;
/// While a fault brings no successor, its times are doubled, at most this often.
const MAX_DOUBLINGS: u32 = 4;

/// A fault of the file that may hit a leader.
struct Candidate {
    fault: Occurrence,
    /// The nodes among which the fault chooses its victim.
    among: Vec<String>,
    /// The role of the leader, once a run has shown one.
    role: Option<String>,
    /// How long the cluster last took to elect a new leader after this fault.
    last_failover_time: Option<u64>,
    /// How often the time allowed for a failover has been doubled, because no new leader was hit in time.
    doublings: u32,
}

pub(super) struct Failovers<'a> {
    original: &'a Case,
    /// The experiment's safety limit on the length of a fault.
    max_fault: u64,
    candidates: Vec<Candidate>,
    cases_built: usize,
}

impl<'a> Failovers<'a> {
    pub(super) fn new(original: &'a Case, experiment: &Experiment) -> Self {
        let candidates = experiment.faults.iter().filter_map(|planned| {
            let fault = original
                .faults
                .iter()
                .find(|fault| fault.origin() == planned.name)?;
            let selector = &planned.selector;
            let can_choose_victim =
                selector.among.len() > 1 && selector.pick != Pick::All && !fault.keys.contains_key("sets");
            let can_be_aimed = can_choose_victim && !fault.has_trigger() && !planned.kind.is_one_way();

            (can_be_aimed && (fault.is_stall() || OUTAGES.contains(&fault.kind()))).then(|| Candidate {
                fault: fault.clone(),
                among: selector.among.clone(),
                role: None,
                last_failover_time: None,
                doublings: 0,
            })
        });

        Self {
            original,
            max_fault: experiment.safety.max_fault.as_millis() as u64,
            candidates: candidates.collect(),
            cases_built: 0,
        }
    }

    /// Learns the leader's role and the duration of failovers from any run, aimed or not.
    pub(super) fn observe(&mut self, case: &Case, cluster: &ClusterSummary, log: &[FaultRecord]) {
        for candidate in &mut self.candidates {
            candidate.observe(case, cluster, log);
        }
    }

    /// The next pair of faults; none if the file has none for a leader.
    pub(super) fn next(&mut self, seed: u64) -> Option<Case> {
        let causes: Vec<_> = self
            .candidates
            .iter()
            .filter(|candidate| candidate.role.is_some())
            .collect();
        let round = self.cases_built.checked_div(causes.len())?;
        let cause_index = self.cases_built % causes.len();
        let cause = causes[cause_index];
        let strikes: Vec<_> = causes.iter().filter(|other| other.among == cause.among).collect();
        // A round tries every cause once. A cause keeps its strike for two rounds, so that the pair runs both long and
        // short.
        let strike = strikes[(cause_index + round / 2) % strikes.len()];

        // Even rounds try long stalls, which test the old leader, and short downtimes, which test the new leader. Odd rounds
        // try short stalls and long downtimes.
        let is_long = cause.fault.is_stall() == round.is_multiple_of(2);
        let case = self.case(cause, strike, is_long, seed);
        self.cases_built += 1;
        Some(case)
    }

    fn case(&self, cause: &Candidate, strike: &Candidate, is_long: bool, seed: u64) -> Case {
        let original = self.original;
        let failover = cause.time_for_failover();
        let mut first = cause.at_leader(original.faults[0].at.max(MIN_PHASE_LENGTH), 1);
        let length = if first.is_stall() {
            if is_long {
                let past_lease = original.lease().unwrap_or(0) * 3 / 2;
                first.length.max(2 * failover).max(LONG_STALL).max(past_lease)
            } else {
                failover
            }
        } else if is_long {
            first.length
        } else {
            // The old leader is back before the election ends, so nothing delays the strike.
            first.length.min(BRIEF_DOWNTIME)
        };
        first.length = length.min(self.max_fault);

        // The strike is armed 1 ms after the cause, and fires once there is a new leader.
        let mut second = strike.at_leader(first.at + 1, 2);
        second.wait_for_successor(first.length + 2 * failover);

        let mut case = original.clone();
        let load_after_faults = original.measure.saturating_sub(last_end(&original.faults));
        case.measure = second.end() + load_after_faults.max(2 * failover);
        if case.has_shaped_load() {
            case.measure = case.measure.max(original.measure);
        }
        if first.is_stall() {
            case.enable_follow_deposed();
        }
        case.seed = seed;
        case.is_aimed = true;
        case.faults = vec![first, second];
        case
    }
}

impl Candidate {
    fn observe(&mut self, case: &Case, cluster: &ClusterSummary, log: &[FaultRecord]) {
        for period in cluster.roles.iter().filter(|period| period.is_leader) {
            let is_allowed = self
                .fault
                .text_of("role")
                .is_none_or(|role| role == period.seen.role);
            if is_allowed && period.seen.holders.iter().any(|node| self.among.contains(node)) {
                self.role.get_or_insert_with(|| period.seen.role.clone());
            }
        }

        for fault in case
            .faults
            .iter()
            .filter(|fault| fault.origin() == self.fault.origin())
        {
            let failover = cluster
                .failovers
                .iter()
                .find(|failover| failover.fault == fault.name);
            if let Some(nanos) = failover.and_then(|failover| failover.time_to_new_leader) {
                self.last_failover_time = Some(nanos / 1_000_000);
            }
        }

        // If this fault was the cause in a failover run, the outcome shows whether the cluster had enough time.
        if let [first, second] = &case.faults[..]
            && first.origin() == self.fault.origin()
            && second.successor_within().is_some()
        {
            let has_struck = log
                .iter()
                .any(|record| record.name == second.name && record.effective.is_some());
            self.doublings = if has_struck && self.last_failover_time.is_some() {
                0
            } else {
                MAX_DOUBLINGS.min(self.doublings + 1)
            };
        }
    }

    fn time_for_failover(&self) -> u64 {
        self.last_failover_time
            .unwrap_or(self.fault.length)
            .max(MIN_PHASE_LENGTH)
            << self.doublings
    }

    /// A copy of the fault that hits the leader at the time `at`. `number` makes its name unique in the run.
    fn at_leader(&self, at: u64, number: usize) -> Occurrence {
        let mut fault = self.fault.clone();
        fault.at = at;
        fault.set_number(number);
        fault
            .keys
            .extend(self.role.clone().map(|role| ("role".to_owned(), role.into())));
        fault
    }
}

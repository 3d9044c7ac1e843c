//! Leaves room in a schedule for the kubelet, which waits ever longer before it restarts a container. Pods outlive a run, and so
//! does their back-off. Times are in milliseconds; the constants are the kubelet's defaults ("Pod Lifecycle", KEP-4603).
//!
//! An episode is moved or left out as a whole.

use std::collections::BTreeMap;

use tally_config::{Environment, Experiment};
use tally_history::{FaultRecord, RecordedKind};

use super::allowed::{KILL, STOP};
use super::case::{Case, Occurrence, moved};

/// The wait before the second restart; the first has none.
const INITIAL_BACKOFF: u64 = 10_000;
const MAX_BACKOFF: u64 = 300_000;
/// A container that has run for this long starts afresh.
const BACKOFF_RESET_AFTER: u64 = 600_000;
/// The search leaves out a fault that may cost a longer wait.
const MAX_AFFORDABLE_WAIT: u64 = 40_000;

/// A model of the kubelet's back-off for each node. It changes no case unless the target is on Kubernetes.
#[derive(Clone, Default)]
pub(super) struct Backoff {
    /// The possible victims of each fault of the file that ends a container.
    candidates: BTreeMap<String, Vec<String>>,
    /// The current back-off of each node.
    waits: BTreeMap<String, Wait>,
}

#[derive(Clone, Copy, Default)]
struct Wait {
    /// How long the kubelet will wait before the next restart.
    length: u64,
    /// When the last restart was over.
    restarted_at: u64,
}

impl Backoff {
    /// For pods that have not restarted yet.
    pub(super) fn new(experiment: &Experiment) -> Self {
        let has_kubelet = experiment
            .service()
            .is_some_and(|service| service.kind().environment == Environment::Kubernetes);
        let faults = experiment
            .faults
            .iter()
            .filter(|fault| has_kubelet && [KILL, STOP].contains(&fault.kind.name()));

        Self {
            candidates: faults
                .map(|fault| (fault.name.clone(), fault.selector.among.clone()))
                .collect(),
            waits: BTreeMap::new(),
        }
    }

    /// A copy without any back-off, as for newly created pods.
    pub(super) fn for_new_pods(&self) -> Self {
        Self {
            candidates: self.candidates.clone(),
            waits: BTreeMap::new(),
        }
    }

    /// Updates each node's back-off from the faults of a run that ended at `now`.
    pub(super) fn observe(&mut self, log: &[FaultRecord], now: u64) {
        for fault in log.iter().filter(|fault| fault.effective.is_some()) {
            for victim in &fault.scope.victims {
                match fault.recorded_kind() {
                    RecordedKind::Kill | RecordedKind::Stop => _ = self.record_restart(&victim.node, now),
                    RecordedKind::PodRemoval => _ = self.waits.remove(&victim.node),
                    _ => {}
                }
            }
        }
        self.waits
            .retain(|_, wait| now - wait.restarted_at <= BACKOFF_RESET_AFTER);
    }

    /// Returns `case` without the episodes that may cost a long back-off. If that leaves none, the first episode stays.
    pub(super) fn without_long_waits(&self, mut case: Case) -> Case {
        let episodes = case.episodes();
        let mut state = self.clone();
        let mut faults = Vec::new();

        for episode in &episodes {
            let mut after_episode = state.clone();
            if episode
                .iter()
                .all(|fault| after_episode.simulate_restarts(fault) <= MAX_AFFORDABLE_WAIT)
            {
                faults.extend_from_slice(episode);
                state = after_episode;
            }
        }
        if faults.is_empty()
            && let Some(first) = episodes.first()
        {
            faults.extend_from_slice(first);
        }

        case.faults = faults;
        case
    }

    /// Returns `case` with the pause after each fault lengthened by the back-off that the fault may cause.
    pub(super) fn with_restart_waits(&self, case: &Case) -> Case {
        let mut state = self.clone();
        let mut faults = Vec::new();
        let mut total_delay = 0;

        for episode in case.episodes() {
            let mut episode_delay = 0;
            for mut fault in moved(episode, episode[0].at + total_delay) {
                if let Some(within) = fault.successor_within() {
                    fault.wait_for_successor(within + episode_delay);
                }
                episode_delay += state.simulate_restarts(&fault);
                faults.push(fault);
            }
            total_delay += episode_delay;
        }

        let mut case = case.clone();
        case.faults = faults;
        case.measure += total_delay;
        case
    }

    /// Records the restarts that `fault` may cause, and returns the longest possible delay. Victims are chosen only when a
    /// fault fires, so every candidate counts as restarted.
    fn simulate_restarts(&mut self, fault: &Occurrence) -> u64 {
        let nodes = self.candidates.get(fault.origin()).cloned().unwrap_or_default();
        // The time of a simulated restart is never read, so 0 will do.
        let waits = nodes.iter().map(|node| self.record_restart(node, 0));
        // A rolling fault restarts the nodes one after another, so their waits add up.
        if fault.keys.contains_key("rolling") {
            waits.sum()
        } else {
            waits.max().unwrap_or(0)
        }
    }

    /// Records a restart of `node`, which doubles its back-off. Returns how long the kubelet delays this restart.
    fn record_restart(&mut self, node: &str, now: u64) -> u64 {
        let wait = self.waits.entry(node.to_owned()).or_default();
        let length = wait.length;
        wait.length = (2 * length).clamp(INITIAL_BACKOFF, MAX_BACKOFF);
        wait.restarted_at = now;
        length
    }
}

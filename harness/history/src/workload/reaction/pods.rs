//! Which stages of startup a workload's pods reached, and when.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{WorkloadRise, WorkloadStage};
use crate::time::TrialTime;
use crate::window::Window;
use crate::workload::{PodState, WorkloadFact, WorkloadLine};

/// Watches of different objects may report simultaneous events out of order by up to this long.
const MAX_WATCH_SKEW: Duration = Duration::from_millis(500);
/// A controller creates the first pods of a scale-up within this time of the decision.
const MAX_POD_CREATION_DELAY: Duration = Duration::from_secs(2);

/// When each pod was first seen at each stage.
#[derive(Debug, Default)]
pub(super) struct Pods {
    /// By uid: when the pod was created, scheduled, started and ready.
    stage_times: BTreeMap<String, [Option<TrialTime>; 4]>,
    /// When each pod got the last image that it needed to start.
    image_pulled_at: BTreeMap<String, TrialTime>,
    /// Restarts of containers.
    pub(super) restarts: u32,
    /// The distinct reasons why pods were stuck.
    pub(super) stuck: Vec<String>,
}

impl Pods {
    pub(super) fn of(lines: &[WorkloadLine]) -> Self {
        let mut pods = Self::default();
        let mut restarts_by_pod: BTreeMap<&str, u32> = BTreeMap::new();
        for line in lines {
            if let WorkloadFact::Pulled { uid } = &line.fact {
                pods.record_image_pull(uid, line.time());
            }
            let WorkloadFact::Pod(pod) = &line.fact else {
                continue;
            };
            pods.record_stages(pod, line.time());
            // Restarts from before a pod was first seen do not count.
            let previous = restarts_by_pod.entry(&pod.uid).or_insert(pod.restarts);
            pods.restarts += pod.restarts.saturating_sub(*previous);
            *previous = pod.restarts;
            let is_during_trial = line.at >= 0;
            if is_during_trial && !pod.stuck.is_empty() && !pods.stuck.contains(&pod.stuck) {
                pods.stuck.push(pod.stuck.clone());
            }
        }
        pods
    }

    fn record_image_pull(&mut self, uid: &str, at: TrialTime) {
        let started = self
            .stage_times
            .get(uid)
            .and_then(|&[_, _, started, _]| started)
            .unwrap_or(at);
        // A later pull event belongs to a restart, or arrived too late to be a usable time.
        if at <= started + MAX_WATCH_SKEW {
            self.image_pulled_at.insert(uid.to_owned(), at.min(started));
        }
    }

    fn record_stages(&mut self, pod: &PodState, at: TrialTime) {
        // Any pod that is seen has been created.
        let created = true;
        let scheduled = pod.node.is_some();
        let reached = [created, scheduled, pod.started, pod.ready];
        let stage_times = self.stage_times.entry(pod.uid.clone()).or_default();
        for (stage_time, is_reached) in stage_times.iter_mut().zip(reached) {
            if is_reached && stage_time.is_none() {
                *stage_time = Some(at);
            }
        }
    }

    /// Fills in the stages of the first pod to become ready among those created after the decision, or else of the one that got
    /// furthest. A pod created later during one of the `faults` is a replacement, and no part of the scale-up.
    pub(super) fn fill_stages(&self, rise: &mut WorkloadRise, faults: &[Window]) {
        let Some(decision) = rise.at(WorkloadStage::Decision) else {
            return;
        };

        let is_replacement = |created: TrialTime| {
            created > decision + MAX_POD_CREATION_DELAY && faults.iter().any(|fault| fault.contains(created))
        };
        let is_new = |stage_times: &&[Option<TrialTime>; 4]| {
            let [created, ..] = **stage_times;
            created.is_some_and(|created| created + MAX_WATCH_SKEW >= decision && !is_replacement(created))
        };
        // The last stage is compared first, and a stage that was never reached sorts last.
        let rank = |stage_times: &&[Option<TrialTime>; 4]| {
            let [created, scheduled, started, ready] = stage_times.map(|at| at.unwrap_or(TrialTime::NEVER));
            [ready, started, scheduled, created]
        };
        let new_pods = self
            .stage_times
            .iter()
            .filter(|(_, stage_times)| is_new(stage_times));
        let Some((uid, stage_times)) = new_pods.min_by_key(|(_, stage_times)| rank(stage_times)) else {
            return;
        };

        // Watch skew can make a stage seem to precede the decision, so earlier times are raised to it.
        rise.set_stage(
            WorkloadStage::ImageThere,
            self.image_pulled_at.get(uid).map(|at| decision.max(*at)),
        );
        let stages = [
            WorkloadStage::Created,
            WorkloadStage::Scheduled,
            WorkloadStage::Started,
            WorkloadStage::Ready,
        ];
        for (stage, at) in stages.into_iter().zip(stage_times) {
            rise.set_stage(stage, at.map(|at| at.max(decision)));
        }
    }
}

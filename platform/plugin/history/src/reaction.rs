//! The reaction of scaling in nine stages, from the first task of a surge to the end of its backlog, computed from the
//! platform's observations alone.
//!
//! Each scale-up and each overload is listed. A set belongs to one if the first call to create a member of it was
//! accepted after that episode's first decision; of several, the set that answered first gives the times of the stages.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tally_history::{Reaction, TrialTime};
use tally_model::{ByLayer, Layer, NodeId, Observation, SetId, Step};

/// The nine stages, in the order in which they come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// The layer became busy.
    Onset,
    /// Its depth rose above the threshold.
    OverThreshold,
    /// The policy saw the depth that made it act.
    MetricVisible,
    /// The policy asked for more sets.
    Decision,
    /// The last call for a member of the new set was accepted.
    CallAccepted,
    /// The last member of the new set had started.
    Started,
    /// The new set takes tasks.
    Ready,
    /// The new set's first certified answer.
    FirstAnswer,
    /// The layer was seen empty again.
    BacklogDrained,
}

impl Stage {
    /// All stages, in order.
    pub const ALL: [Self; 9] = [
        Self::Onset,
        Self::OverThreshold,
        Self::MetricVisible,
        Self::Decision,
        Self::CallAccepted,
        Self::Started,
        Self::Ready,
        Self::FirstAnswer,
        Self::BacklogDrained,
    ];

    /// The stage's name in reports.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Onset => "onset",
            Self::OverThreshold => "over threshold",
            Self::MetricVisible => "metric visible",
            Self::Decision => "decision",
            Self::CallAccepted => "call accepted",
            Self::Started => "started",
            Self::Ready => "ready",
            Self::FirstAnswer => "first answer",
            Self::BacklogDrained => "backlog drained",
        }
    }
}

/// One scale-up, or an overload to which the policy did not react.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScaleUp {
    /// The layer.
    pub operation: Layer,
    /// Sets wanted before; none if the policy did not act.
    pub from: Option<u32>,
    /// Most sets wanted in the episode; none if the policy did not act.
    pub to: Option<u32>,
    /// The new set that answered first (or came furthest).
    pub set: Option<SetId>,
    /// When each stage of [`Stage::ALL`] was reached, in nanoseconds since the trial began; none if it was not seen.
    pub stages: [Option<u64>; 9],
    /// The age of the sample that the policy used, in nanoseconds; none if it reads current values, or if the age is
    /// unknown.
    #[serde(default)]
    pub metric_age: Option<u64>,
}

impl ScaleUp {
    const fn of(operation: Layer) -> Self {
        Self {
            operation,
            from: None,
            to: None,
            set: None,
            stages: [None; 9],
            metric_age: None,
        }
    }

    /// When `stage` was reached.
    pub const fn at(&self, stage: Stage) -> Option<u64> {
        self.stages[stage as usize]
    }

    /// From the onset to `stage`; none if either was not seen.
    pub fn since_onset(&self, stage: Stage) -> Option<u64> {
        Some(self.at(stage)?.saturating_sub(self.at(Stage::Onset)?))
    }

    /// True if the policy asked for more sets.
    pub const fn has_decision(&self) -> bool {
        self.at(Stage::Decision).is_some()
    }

    /// The time of the first stage that was seen.
    pub fn begin(&self) -> u64 {
        self.stages.iter().flatten().min().copied().unwrap_or(0)
    }

    pub(crate) fn reaction(&self) -> Reaction {
        Reaction {
            begin: TrialTime(self.begin()),
            rise: self.at(Stage::Onset).map(TrialTime),
            decided: self.at(Stage::Decision).map(TrialTime),
            served: self.at(Stage::FirstAnswer).map(TrialTime),
            // An overload that ended before any capacity was added has no delay.
            is_open: self.at(Stage::BacklogDrained).is_none(),
        }
    }

    /// Only the first time at which a stage is reached counts.
    fn mark_reached(&mut self, stage: Stage, at: u64) {
        self.stages[stage as usize].get_or_insert(at);
    }
}

/// Every scale-up of a trial, in the order in which they began. `events` are in the order of time.
pub fn scale_ups(events: &[Observation]) -> Vec<ScaleUp> {
    let mut tracker = EpisodeTracker::default();
    for event in events {
        tracker.observe(event);
    }
    tracker.finish()
}

/// When a member of a new set was requested, and when it was last seen to start.
#[derive(Clone, Debug)]
struct MemberTimes {
    call_accepted: u64,
    started: Option<u64>,
}

/// What happened to one new set so far.
#[derive(Clone, Debug, Default)]
struct NewSet {
    /// The members that it had before it was ready.
    members: BTreeMap<Option<NodeId>, MemberTimes>,
    ready: Option<u64>,
    answered: Option<u64>,
}

impl NewSet {
    /// A running member proves that its call was accepted, even if the call's response is recorded later.
    fn record_member(&mut self, node: Option<NodeId>, at: u64) -> &mut MemberTimes {
        self.members.entry(node).or_insert(MemberTimes {
            call_accepted: at,
            started: None,
        })
    }

    /// When each stage from the accepted call to the first answer was reached.
    fn stage_times(&self) -> [(Stage, Option<u64>); 4] {
        let members = || self.members.values();
        [
            (
                Stage::CallAccepted,
                members().map(|member| member.call_accepted).max(),
            ),
            (
                Stage::Started,
                members().filter_map(|member| member.started).max(),
            ),
            (Stage::Ready, self.ready),
            (Stage::FirstAnswer, self.answered),
        ]
    }
}

#[derive(Debug, Default)]
struct EpisodeTracker {
    episodes: Vec<ScaleUp>,
    /// Per layer, the index in `episodes` of the open episode.
    open: ByLayer<Option<usize>>,
    /// Per layer, the index of the latest episode in which the policy asked for more sets.
    last_scaled: ByLayer<Option<usize>>,
    /// Per layer, the desired number of sets.
    desired: ByLayer<Option<f64>>,
    /// The sets that exist, with the scale-up that they belong to, if any.
    sets: BTreeMap<SetId, (Option<usize>, NewSet)>,
    /// Sets that are gone but belonged to a scale-up.
    deleted: Vec<(usize, SetId, NewSet)>,
}

impl EpisodeTracker {
    fn observe(&mut self, event: &Observation) {
        let at = event.at.as_nanos();
        match (event.operation, event.set) {
            (Some(layer), None) => self.on_layer_event(layer, event, at),
            (_, Some(set)) => self.on_set_event(set, event, at),
            (None, None) => {}
        }
    }

    fn on_layer_event(&mut self, layer: Layer, event: &Observation, at: u64) {
        match event.step {
            Step::Onset => {
                // An onset always begins a new episode, even if the end of the last one was not seen.
                self.open[layer] = None;
                self.open_episode(layer).mark_reached(Stage::Onset, at);
            }
            Step::OverThreshold => self.open_episode(layer).mark_reached(Stage::OverThreshold, at),
            Step::MetricVisible => self.open_episode(layer).mark_reached(Stage::MetricVisible, at),
            Step::MetricSampled => {
                let age = event.value.map(|seconds| (seconds * 1e9) as u64);
                let episode = self.open_episode(layer);
                episode.metric_age = episode.metric_age.or(age);
            }
            Step::Decision => self.on_decision(layer, event.value.unwrap_or(0.0), at),
            Step::BacklogDrained => {
                if let Some(open) = self.open[layer].take() {
                    self.episodes[open].mark_reached(Stage::BacklogDrained, at);
                }
            }
            _ => {}
        }
    }

    fn on_decision(&mut self, layer: Layer, desired: f64, at: u64) {
        let previous_desired = self.desired[layer].replace(desired);
        // Only an increase is a scale-up. A layer's first decision has nothing to be compared with.
        let Some(previous_desired) = previous_desired.filter(|previous_desired| desired > *previous_desired)
        else {
            return;
        };
        let episode = self.open_episode(layer);
        episode.mark_reached(Stage::Decision, at);
        episode.from.get_or_insert(previous_desired as u32);
        episode.to = episode.to.max(Some(desired as u32));
        self.last_scaled[layer] = self.open[layer];
    }

    /// The open episode of a layer; opens one if there is none.
    fn open_episode(&mut self, layer: Layer) -> &mut ScaleUp {
        let new_index = self.episodes.len();
        let open = *self.open[layer].get_or_insert(new_index);
        if open == new_index {
            self.episodes.push(ScaleUp::of(layer));
        }
        &mut self.episodes[open]
    }

    fn on_set_event(&mut self, set: SetId, event: &Observation, at: u64) {
        let episode_index = self.last_scaled[set.layer];
        match event.step {
            Step::CallAccepted | Step::PodStarted => {
                let (_, new_set) = self.sets.entry(set).or_insert((episode_index, NewSet::default()));
                // Later members are repairs.
                if new_set.ready.is_none() {
                    let member = new_set.record_member(event.node, at);
                    if event.step == Step::PodStarted {
                        member.started = Some(at);
                    }
                }
            }
            Step::SetReady => {
                // A set whose calls were not seen was there before.
                let (_, new_set) = self.sets.entry(set).or_insert((None, NewSet::default()));
                new_set.ready.get_or_insert(at);
            }
            Step::FirstAnswer => {
                if let Some((_, new_set)) = self.sets.get_mut(&set) {
                    new_set.answered.get_or_insert(at);
                }
            }
            Step::SetDeleted => {
                if let Some((Some(episode_index), new_set)) = self.sets.remove(&set) {
                    self.deleted.push((episode_index, set, new_set));
                }
            }
            _ => {}
        }
    }

    fn finish(mut self) -> Vec<ScaleUp> {
        let alive = self
            .sets
            .into_iter()
            .filter_map(|(set, (episode_index, new_set))| Some((episode_index?, set, new_set)));
        let mut candidates: Vec<(usize, SetId, NewSet)> = self.deleted.into_iter().chain(alive).collect();
        // Prefer the set that reached the latest stage; among those, the one that reached it first.
        let rank = |new_set: &NewSet| {
            let or_never = |at: Option<u64>| at.unwrap_or(u64::MAX);
            let [called, started, ready, answered] = new_set.stage_times().map(|(_, at)| or_never(at));
            [answered, ready, started, called]
        };
        candidates.sort_by_key(|(episode_index, set, new_set)| (*episode_index, rank(new_set), *set));
        for (episode_index, set, new_set) in candidates {
            let scale_up = &mut self.episodes[episode_index];
            if scale_up.set.is_some() {
                continue;
            }
            scale_up.set = Some(set);
            for (stage, at) in new_set.stage_times() {
                scale_up.stages[stage as usize] = at;
            }
        }
        self.episodes
            .sort_by_key(|scale_up| (scale_up.begin(), scale_up.operation));
        self.episodes
    }
}

#[cfg(test)]
mod tests;

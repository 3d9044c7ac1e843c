//! An autoscaler's past recommendations and scale events.

use std::time::Duration;

use tally_base::Instant;

use super::{Behavior, ScalingRules};

/// A number of replicas that the metrics asked for, before stabilisation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recommendation {
    /// The recommended number of replicas.
    pub replicas: i32,
    /// When it was recommended.
    pub at: Instant,
}

/// A scale event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event {
    /// Replicas added or removed, above 0.
    pub change: i32,
    /// When the target was scaled.
    pub at: Instant,
    /// True once it was older than every period of its direction; then the next event may overwrite it.
    pub outdated: bool,
}

/// The history of one autoscaler. Its length is bounded by the windows: an entry that is older than all of them is
/// overwritten before one is added.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// Recommendations; none until the first reconcile.
    pub recommendations: Option<Vec<Recommendation>>,
    /// Scale-up events.
    pub scale_ups: Vec<Event>,
    /// Scale-down events.
    pub scale_downs: Vec<Event>,
}

impl History {
    /// At the first reconcile the current size becomes the first recommendation, which is why a new controller does not
    /// scale down for as long as its window.
    pub fn seed_recommendations(&mut self, now: Instant, current: i32) {
        self.recommendations.get_or_insert_with(|| {
            vec![Recommendation {
                replicas: current,
                at: now,
            }]
        });
    }

    /// The recommendations so far.
    pub fn recommended(&self) -> &[Recommendation] {
        self.recommendations.as_deref().unwrap_or_default()
    }

    /// Records `replicas`, overwriting the last expired entry if there is one.
    pub(super) fn record_recommendation(
        &mut self,
        now: Instant,
        replicas: i32,
        is_expired: impl Fn(Duration) -> bool,
    ) {
        let entry = Recommendation { replicas, at: now };
        let entries = self.recommendations.get_or_insert_default();
        match entries
            .iter_mut()
            .rev()
            .find(|entry| is_expired(now.since(entry.at)))
        {
            Some(slot) => *slot = entry,
            None => entries.push(entry),
        }
    }

    /// Remembers that the target went from `before` to `after`. Nothing is recorded if they are equal.
    pub fn record_scale_event(&mut self, now: Instant, behavior: &Behavior, before: i32, after: i32) {
        let change = i32::try_from((i64::from(after) - i64::from(before)).abs()).unwrap_or(i32::MAX);
        if after > before {
            store_event(&mut self.scale_ups, &behavior.up, now, change);
        } else if after < before {
            store_event(&mut self.scale_downs, &behavior.down, now, change);
        }
    }
}

/// Marks the events that are older than every period, then overwrites the last outdated one or appends.
fn store_event(events: &mut Vec<Event>, rules: &ScalingRules, now: Instant, change: i32) {
    let longest_period = rules.longest_period();
    for event in events.iter_mut() {
        event.outdated |= now.since(event.at) > longest_period;
    }
    let event = Event {
        change,
        at: now,
        outdated: false,
    };
    match events.iter_mut().rev().find(|event| event.outdated) {
        Some(slot) => *slot = event,
        None => events.push(event),
    }
}

/// Replicas changed by events younger than `period`. Whether they are marked outdated does not matter.
pub(super) fn changed_within(events: &[Event], period: Duration, now: Instant) -> i64 {
    let recent = events.iter().filter(|event| now.since(event.at) < period);
    recent.map(|event| i64::from(event.change)).sum()
}

//! Autoscales one layer: polls its depth, asks the scaling policies, and stores the decision.
//!
//! Only one policy is obeyed; the decisions of shadows are recorded for comparison. A policy keeps its last decision
//! while it has no usable measurement (see `HoldReason`). The stages of each overload are recorded too, so that the
//! autoscaler's reaction time can be measured.

use std::time::Duration;

use tally_model::{ByLayer, Depth, HoldReason, Instant, Layer, Observation, Precondition, QueueName, Step};
use tally_scaling::{Decision, Decisions, Interval, PolicySet, Reading, Rules, Signal, SignalError};

use super::starts::StartupTimes;
use super::{Command, MIN_POLL_INTERVAL, ScaleTarget, scale_key};
use crate::port::{PortCommand, Token};

/// A layer that has been empty for this long is idle.
const IDLE_AFTER: Duration = Duration::from_secs(5);
/// How often the depth of an idle layer is queried, in case the scheduler's hint about new tasks was lost.
const IDLE_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// An overload: from the first depth above the threshold, or the first decision for more sets, until the layer is empty.
#[derive(Clone, Copy, Debug, Default)]
struct Episode {
    /// Whether the depth exceeded the threshold during this episode.
    exceeded_threshold: bool,
    /// Whether the policy asked for more sets during this episode.
    scaled_up: bool,
}

/// The autoscaler's state for one layer.
#[derive(Debug)]
pub(super) struct LayerScaler {
    layer: Layer,
    policies: PolicySet,
    rules: Rules,
    /// Whether it wants one set even if its policy wants none.
    pub(super) keeps_set: bool,
    /// When the outstanding depth query was sent.
    pending_poll_sent_at: Option<Instant>,
    /// When the latest depth query was sent.
    last_poll_at: Option<Instant>,
    /// Tasks were enqueued since the latest query.
    poll_requested: bool,
    /// Tasks enqueued after the last query.
    unpolled_arrivals: u64,
    /// Tasks enqueued before the pending query was sent. They go to the policies together with its result.
    polled_arrivals: u64,
    depth: Depth,
    /// The number of sets that take tasks.
    ready_sets: u32,
    /// The number of sets that are starting or fenced.
    starting_sets: u32,
    startup_times: StartupTimes,
    /// The layer's load from the reports since the last signal, or why the newest report was unusable.
    load_since_signal: Option<Result<Interval, SignalError>>,
    /// The number of sets in the newest decision; none before the first.
    wanted_sets: Option<u32>,
    /// The policy's explanation of `wanted_sets`.
    why: String,
    decided_at: Instant,
    /// Why the decision is held for lack of a usable signal.
    hold_reason: Option<HoldReason>,
    /// The last decision of each shadow policy: the sets that it wanted, and whether it held for lack of a signal.
    last_shadow_decisions: Vec<(u32, bool)>,
    /// The number of sets that the store has; none if that is unknown.
    stored_target: Option<u32>,
    /// The write in flight, and the number of sets in it.
    write_in_flight: Option<(Token, u32)>,
    /// The enqueue that probably brought the depth above the threshold.
    threshold_crossed_at: Option<Instant>,
    /// The first enqueue since the layer was last empty.
    busy_since: Option<Instant>,
    episode: Option<Episode>,
    /// Since when the layer has been empty in every query, with no task enqueued.
    empty_since: Option<Instant>,
}

impl LayerScaler {
    pub(super) fn new(layer: Layer, policies: PolicySet, rules: Rules) -> Self {
        Self {
            layer,
            policies,
            rules,
            keeps_set: false,
            pending_poll_sent_at: None,
            last_poll_at: None,
            poll_requested: false,
            unpolled_arrivals: 0,
            polled_arrivals: 0,
            depth: Depth::default(),
            ready_sets: 0,
            starting_sets: 0,
            startup_times: StartupTimes::default(),
            load_since_signal: None,
            wanted_sets: None,
            why: String::new(),
            decided_at: Instant::ZERO,
            hold_reason: None,
            last_shadow_decisions: Vec::new(),
            stored_target: None,
            write_in_flight: None,
            threshold_crossed_at: None,
            busy_since: None,
            episode: None,
            empty_since: None,
        }
    }

    pub(super) const fn layer(&self) -> Layer {
        self.layer
    }

    pub(super) const fn set_capacity(&mut self, ready: u32, starting: u32) {
        self.ready_sets = ready;
        self.starting_sets = starting;
    }

    /// Continues with the decision of an earlier process.
    pub(super) fn begin(&mut self, now: Instant, previous: Option<u32>, out: &mut Vec<Command>) {
        let decisions = self.policies.start(previous);
        self.stored_target = previous;
        self.wanted_sets = previous;
        self.last_shadow_decisions = decisions
            .shadows
            .iter()
            .map(|(_, decision)| (decision.wanted, false))
            .collect();
        self.apply_decisions(now, decisions, out);
    }

    /// Records how long a set took from being requested to being ready.
    pub(super) fn record_startup(&mut self, took: Duration) {
        self.startup_times.add(took);
    }

    /// Keeps the report for the next signal; several reports add up.
    pub(super) fn on_load_report(&mut self, intervals: &Result<ByLayer<Interval>, SignalError>) {
        let interval = match intervals {
            Ok(intervals) => Ok(intervals[self.layer]),
            Err(error) => Err(error.clone()),
        };
        self.load_since_signal = Some(match (self.load_since_signal.take(), interval) {
            (Some(Ok(earlier)), Ok(newest)) => Ok(earlier.merge(&newest)),
            (_, newest) => newest,
        });
    }

    /// Handles the scheduler's hint about new tasks: requests an early depth query, and estimates the depth until then.
    pub(super) fn on_enqueued(&mut self, now: Instant, count: u64) {
        self.poll_requested = true;
        self.empty_since = None;
        self.unpolled_arrivals = self.unpolled_arrivals.saturating_add(count);
        self.busy_since.get_or_insert(now);
        let depth = self.depth.visible.saturating_add(self.depth.in_flight);
        let estimate = depth
            .saturating_add(self.polled_arrivals)
            .saturating_add(self.unpolled_arrivals);
        if estimate > u64::from(self.rules.threshold) {
            self.threshold_crossed_at.get_or_insert(now);
        }
    }

    /// Has the policies decide: on a new depth or, while the layer is idle, on the last one.
    pub(super) fn tick(&mut self, now: Instant, out: &mut Vec<Command>) {
        let is_idle = self
            .empty_since
            .is_some_and(|since| now.since(since) >= IDLE_AFTER);
        let was_polled_recently = self
            .last_poll_at
            .is_some_and(|at| now.since(at) < IDLE_POLL_INTERVAL);
        if is_idle && was_polled_recently && self.pending_poll_sent_at.is_none() {
            self.on_depth(now, Some(self.depth), out);
        } else {
            self.poll_depth(now, out);
        }
    }

    /// Queries the depth, unless a query is in flight.
    pub(super) fn poll_depth(&mut self, now: Instant, out: &mut Vec<Command>) {
        if self.pending_poll_sent_at.is_some() {
            return;
        }
        self.pending_poll_sent_at = Some(now);
        self.last_poll_at = Some(now);
        self.poll_requested = false;
        self.polled_arrivals = self
            .polled_arrivals
            .saturating_add(std::mem::take(&mut self.unpolled_arrivals));
        out.push(Command::Port(PortCommand::Depth {
            queue: QueueName::Layer(self.layer),
        }));
    }

    /// When to query the depth because of an enqueue.
    pub(super) fn next_early_poll(&self) -> Option<Instant> {
        if self.pending_poll_sent_at.is_some() || !self.poll_requested {
            return None;
        }
        Some(
            self.last_poll_at
                .map_or(Instant::ZERO, |at| at + MIN_POLL_INTERVAL),
        )
    }

    pub(super) fn poll_if_due(&mut self, now: Instant, out: &mut Vec<Command>) {
        if self.next_early_poll().is_some_and(|at| now >= at) {
            self.poll_depth(now, out);
        }
    }

    /// Counts a query without an answer as failed.
    pub(super) fn time_out_poll(&mut self, now: Instant, timeout: Duration, out: &mut Vec<Command>) {
        if self
            .pending_poll_sent_at
            .is_some_and(|at| now.since(at) > timeout)
        {
            self.on_depth(now, None, out);
        }
    }

    /// Passes the depth to the policies and records what follows; none means that the query failed.
    pub(super) fn on_depth(&mut self, now: Instant, depth: Option<Depth>, out: &mut Vec<Command>) {
        let pending_poll_sent_at = self.pending_poll_sent_at.take();
        let signal = Signal {
            now,
            arrivals: std::mem::take(&mut self.polled_arrivals),
            reading: depth.map(|depth| Reading {
                at: now,
                visible: depth.visible,
                in_flight: depth.in_flight,
            }),
            interval: self.load_since_signal.take(),
            start_delay: self.startup_times.p90(),
            ready: self.ready_sets,
            starting: self.starting_sets,
        };

        if let Some(depth) = depth {
            self.depth = depth;
        }
        let backlog = depth.map(|depth| depth.visible.saturating_add(depth.in_flight));
        if backlog == Some(0) {
            self.empty_since.get_or_insert(now);
        } else {
            self.empty_since = None;
        }
        if let Some(backlog) = backlog {
            self.track_threshold_crossing(now, pending_poll_sent_at, backlog, out);
        }

        let decisions = self.policies.decide(&signal);
        if let Some(backlog) = backlog
            && self
                .wanted_sets
                .is_none_or(|previous| decisions.active.wanted > previous)
        {
            self.record_scale_up(now, backlog, out);
        }
        self.apply_decisions(now, decisions, out);

        if backlog == Some(0) {
            // Tasks that were enqueued after the query begin the next busy period.
            self.busy_since = (self.unpolled_arrivals > 0).then_some(now);
            if self.episode.take().is_some() {
                let drained = Observation::new(now, Step::BacklogDrained).with_layer(self.layer);
                out.push(Command::Observe(drained));
            }
        }
    }

    /// Records, once per episode, when the depth rose above the threshold.
    fn track_threshold_crossing(
        &mut self,
        now: Instant,
        pending_poll_sent_at: Option<Instant>,
        backlog: u64,
        out: &mut Vec<Command>,
    ) {
        if backlog > u64::from(self.rules.threshold) {
            // Date the crossing to the enqueue that probably caused it, but not before the current busy period.
            let since = self
                .threshold_crossed_at
                .take()
                .unwrap_or(now)
                .max(self.busy_since.unwrap_or(Instant::ZERO));
            let episode = self.current_or_new_episode(since, out);
            if !episode.exceeded_threshold {
                episode.exceeded_threshold = true;
                let over = Observation::new(since, Step::OverThreshold).with_value(backlog as f64);
                out.push(Command::Observe(over.with_layer(self.layer)));
            }
        } else if self
            .threshold_crossed_at
            .is_some_and(|crossed_at| pending_poll_sent_at.is_none_or(|sent_at| crossed_at <= sent_at))
        {
            // The depth was asked for after the enqueue and was not above the threshold.
            self.threshold_crossed_at = None;
        }
    }

    /// Records, once per overload, the depth at which the policy asks for more sets. A policy that asks while the layer is
    /// empty knows the plan in advance; that is no overload.
    fn record_scale_up(&mut self, now: Instant, backlog: u64, out: &mut Vec<Command>) {
        if backlog > 0 {
            let episode = self.current_or_new_episode(now, out);
            if episode.scaled_up {
                return;
            }
            episode.scaled_up = true;
        }
        let visible = Observation::new(now, Step::MetricVisible).with_value(backlog as f64);
        out.push(Command::Observe(visible.with_layer(self.layer)));
    }

    /// The current overload. A new one is dated to the enqueue that made the layer busy, at the latest to `latest`.
    fn current_or_new_episode(&mut self, latest: Instant, out: &mut Vec<Command>) -> &mut Episode {
        if self.episode.is_none() {
            let since = self
                .busy_since
                .map_or(latest, |busy_since| busy_since.min(latest));
            let onset = Observation::new(since, Step::Onset).with_layer(self.layer);
            out.push(Command::Observe(onset));
        }
        self.episode.get_or_insert_default()
    }

    fn apply_decisions(&mut self, now: Instant, decisions: Decisions, out: &mut Vec<Command>) {
        for ((name, decision), last) in decisions.shadows.into_iter().zip(&mut self.last_shadow_decisions) {
            let current = (decision.wanted, decision.held);
            if *last != current {
                *last = current;
                let shadow = Observation::new(now, Step::ShadowDecision)
                    .with_layer(self.layer)
                    .with_value(f64::from(decision.wanted))
                    .with_note(format!("{name}: {}", decision.why));
                out.push(Command::Observe(shadow));
            }
        }

        let mut decision = decisions.active;
        self.record_hold(now, &decision, out);
        if self.keeps_set && decision.wanted == 0 {
            decision.wanted = 1;
            "a function takes long to compile".clone_into(&mut decision.why);
        }
        if Some(decision.wanted) != self.wanted_sets {
            self.wanted_sets = Some(decision.wanted);
            self.why = decision.why;
            self.decided_at = now;
            let observation = Observation::new(now, Step::Decision)
                .with_layer(self.layer)
                .with_value(f64::from(decision.wanted))
                .with_note(self.why.clone());
            out.push(Command::Observe(observation));
        }
    }

    /// Records that the decision is held for lack of a usable signal, once until the reason changes.
    fn record_hold(&mut self, now: Instant, decision: &Decision, out: &mut Vec<Command>) {
        if !decision.held {
            self.hold_reason = None;
            return;
        }
        let reason = HoldReason::from_stored(&decision.why);
        if self
            .hold_reason
            .as_ref()
            .is_some_and(|known| known.has_same_cause(&reason))
        {
            return;
        }
        self.hold_reason = Some(reason);
        let held = Observation::new(now, Step::DecisionHeld)
            .with_layer(self.layer)
            .with_value(f64::from(decision.wanted))
            .with_note(decision.why.clone());
        out.push(Command::Observe(held));
    }

    /// Writes the decision if the store has another one and no write is in flight.
    pub(super) fn write_decision(&mut self, last_token: &mut Token, out: &mut Vec<Command>) {
        let Some(wanted) = self.wanted_sets else { return };
        if self.write_in_flight.is_some() || self.stored_target == Some(wanted) {
            return;
        }

        let target = ScaleTarget {
            wanted,
            why: self.why.clone(),
            at: self.decided_at,
        };
        let Ok(value) = serde_json::to_string(&target) else {
            return;
        };

        *last_token += 1;
        self.write_in_flight = Some((*last_token, wanted));
        out.push(Command::Port(PortCommand::Put {
            token: *last_token,
            key: scale_key(self.layer),
            value,
            when: Precondition::Any,
        }));
    }

    pub(super) fn on_put_done(&mut self, token: Token, written: bool) {
        if let Some((_, wanted)) = self.write_in_flight.take_if(|(sent, _)| *sent == token) {
            // After a failure it is unknown what the store has.
            self.stored_target = written.then_some(wanted);
        }
    }
}

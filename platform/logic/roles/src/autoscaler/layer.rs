//! Autoscales one layer (a pool of worker sets): polls its depth, asks the scaling policies, and stores the decision.
//!
//! The *depth* counts the tasks that wait or are being computed. Only the *active* policy is obeyed; the decisions of
//! *shadow* policies are recorded for comparison. A policy *holds* its last decision while it has no usable
//! measurement. The stages of each overload are recorded too, so that the autoscaler's reaction time can be measured.

use std::time::Duration;

use tally_model::{ByLayer, Depth, HoldReason, Instant, Layer, Observation, Precondition, QueueName, Step};
use tally_scaling::{Decision, Decisions, Interval, PolicySet, Reading, Rules, Signal};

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
    /// When the outstanding depth query was sent.
    pending_poll: Option<Instant>,
    /// When the latest depth query was sent.
    last_poll: Option<Instant>,
    /// Tasks were enqueued since the latest query.
    poll_requested: bool,
    /// Tasks enqueued after the last query.
    arrivals: u64,
    /// Tasks enqueued between the last two queries, which the answer includes.
    polled_arrivals: u64,
    depth: Depth,
    /// The number of sets that take tasks.
    ready: u32,
    /// The number of sets that are starting or fenced.
    starting: u32,
    startup_times: StartupTimes,
    /// The layer's load from the reports since the last signal, or why the newest report was unusable.
    interval: Option<Result<Interval, String>>,
    /// The number of sets in the newest decision; none before the first.
    wanted: Option<u32>,
    /// The policy's explanation of `wanted`.
    why: String,
    decided_at: Instant,
    /// Why the decision is held for lack of a usable signal.
    held: Option<HoldReason>,
    /// The last decision of each shadow policy: the sets that it wanted, and whether it held for lack of a signal.
    shadows: Vec<(u32, bool)>,
    /// The number of sets that the store has; none if that is unknown.
    stored_target: Option<u32>,
    /// The write in flight, and the number of sets in it.
    writing: Option<(Token, u32)>,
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
            pending_poll: None,
            last_poll: None,
            poll_requested: false,
            arrivals: 0,
            polled_arrivals: 0,
            depth: Depth::default(),
            ready: 0,
            starting: 0,
            startup_times: StartupTimes::default(),
            interval: None,
            wanted: None,
            why: String::new(),
            decided_at: Instant::ZERO,
            held: None,
            shadows: Vec::new(),
            stored_target: None,
            writing: None,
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
        self.ready = ready;
        self.starting = starting;
    }

    /// Continues with the decision of an earlier process.
    pub(super) fn begin(&mut self, now: Instant, previous: Option<u32>, out: &mut Vec<Command>) {
        let decisions = self.policies.start(previous);
        self.stored_target = previous;
        self.wanted = previous;
        self.shadows = decisions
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
    pub(super) fn on_load_report(&mut self, intervals: &Result<ByLayer<Interval>, String>) {
        let interval = match intervals {
            Ok(intervals) => Ok(intervals[self.layer]),
            Err(error) => Err(error.clone()),
        };
        self.interval = Some(match (self.interval.take(), interval) {
            (Some(Ok(before)), Ok(interval)) => Ok(before.merge(&interval)),
            (_, interval) => interval,
        });
    }

    /// Handles the scheduler's hint about new tasks: requests an early depth query, and estimates the depth until then.
    pub(super) fn enqueued(&mut self, now: Instant, count: u64) {
        self.poll_requested = true;
        self.empty_since = None;
        self.arrivals = self.arrivals.saturating_add(count);
        self.busy_since.get_or_insert(now);
        let depth = self.depth.visible.saturating_add(self.depth.in_flight);
        let estimate = depth
            .saturating_add(self.polled_arrivals)
            .saturating_add(self.arrivals);
        if estimate > u64::from(self.rules.threshold) {
            self.threshold_crossed_at.get_or_insert(now);
        }
    }

    /// Has the policies decide: on a new depth or, while the layer is idle, on the last one.
    pub(super) fn tick(&mut self, now: Instant, out: &mut Vec<Command>) {
        let is_idle = self
            .empty_since
            .is_some_and(|since| now.since(since) >= IDLE_AFTER);
        let is_recent = self
            .last_poll
            .is_some_and(|at| now.since(at) < IDLE_POLL_INTERVAL);
        if is_idle && is_recent && self.pending_poll.is_none() {
            self.on_depth(now, Some(self.depth), out);
        } else {
            self.poll_depth(now, out);
        }
    }

    /// Queries the depth, unless a query is in flight.
    pub(super) fn poll_depth(&mut self, now: Instant, out: &mut Vec<Command>) {
        if self.pending_poll.is_some() {
            return;
        }
        self.pending_poll = Some(now);
        self.last_poll = Some(now);
        self.poll_requested = false;
        self.polled_arrivals = self
            .polled_arrivals
            .saturating_add(std::mem::take(&mut self.arrivals));
        out.push(Command::Port(PortCommand::Depth {
            queue: QueueName::Layer(self.layer),
        }));
    }

    /// When to query the depth because of an enqueue.
    pub(super) fn next_early_poll(&self) -> Option<Instant> {
        if self.pending_poll.is_some() || !self.poll_requested {
            return None;
        }
        Some(self.last_poll.map_or(Instant::ZERO, |at| at + MIN_POLL_INTERVAL))
    }

    pub(super) fn poll_if_due(&mut self, now: Instant, out: &mut Vec<Command>) {
        if self.next_early_poll().is_some_and(|at| now >= at) {
            self.poll_depth(now, out);
        }
    }

    /// Counts a query without an answer as failed.
    pub(super) fn time_out_poll(&mut self, now: Instant, after: Duration, out: &mut Vec<Command>) {
        if self.pending_poll.is_some_and(|at| now.since(at) > after) {
            self.on_depth(now, None, out);
        }
    }

    /// Passes the depth to the policies and records what follows; none means that the query failed.
    pub(super) fn on_depth(&mut self, now: Instant, depth: Option<Depth>, out: &mut Vec<Command>) {
        let pending_poll = self.pending_poll.take();
        let signal = Signal {
            now,
            arrivals: std::mem::take(&mut self.polled_arrivals),
            reading: depth.map(|depth| Reading {
                at: now,
                visible: depth.visible,
                in_flight: depth.in_flight,
            }),
            interval: self.interval.take(),
            start_delay: self.startup_times.p90(),
            ready: self.ready,
            starting: self.starting,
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
            self.check_threshold(now, pending_poll, backlog, out);
        }

        let decisions = self.policies.decide(&signal);
        if let Some(backlog) = backlog
            && Some(decisions.active.wanted) > self.wanted
        {
            self.record_scale_up(now, backlog, out);
        }
        self.apply_decisions(now, decisions, out);

        if backlog == Some(0) {
            // Tasks that were enqueued after the query begin the next busy period.
            self.busy_since = (self.arrivals > 0).then_some(now);
            if self.episode.take().is_some() {
                let drained = Observation::new(now, Step::BacklogDrained).with_operation(self.layer);
                out.push(Command::Observe(drained));
            }
        }
    }

    /// Records, once per episode, when the depth rose above the threshold.
    fn check_threshold(
        &mut self,
        now: Instant,
        pending_poll: Option<Instant>,
        backlog: u64,
        out: &mut Vec<Command>,
    ) {
        if backlog > u64::from(self.rules.threshold) {
            let since = self
                .threshold_crossed_at
                .take()
                .unwrap_or(now)
                .max(self.busy_since.unwrap_or(Instant::ZERO));
            let episode = self.current_or_new_episode(since, out);
            if !std::mem::replace(&mut episode.exceeded_threshold, true) {
                let over = Observation::new(since, Step::OverThreshold).with_value(backlog as f64);
                out.push(Command::Observe(over.with_operation(self.layer)));
            }
        } else if self
            .threshold_crossed_at
            .is_some_and(|at| pending_poll.is_none_or(|pending_poll| at <= pending_poll))
        {
            // The depth was asked for after the enqueue and was not above the threshold.
            self.threshold_crossed_at = None;
        }
    }

    /// Records, once per overload, the depth at which the policy asks for more sets. A policy that asks while the layer is
    /// empty knows the plan in advance; that is no overload.
    fn record_scale_up(&mut self, now: Instant, backlog: u64, out: &mut Vec<Command>) {
        if backlog > 0 && std::mem::replace(&mut self.current_or_new_episode(now, out).scaled_up, true) {
            return;
        }
        let visible = Observation::new(now, Step::MetricVisible).with_value(backlog as f64);
        out.push(Command::Observe(visible.with_operation(self.layer)));
    }

    /// The current overload. A new one is dated to the enqueue that made the layer busy, at the latest to `latest`.
    fn current_or_new_episode(&mut self, latest: Instant, out: &mut Vec<Command>) -> &mut Episode {
        if self.episode.is_none() {
            let since = self
                .busy_since
                .map_or(latest, |busy_since| busy_since.min(latest));
            let onset = Observation::new(since, Step::Onset).with_operation(self.layer);
            out.push(Command::Observe(onset));
        }
        self.episode.get_or_insert_default()
    }

    fn apply_decisions(&mut self, now: Instant, decisions: Decisions, out: &mut Vec<Command>) {
        for ((name, decision), last) in decisions.shadows.into_iter().zip(&mut self.shadows) {
            let current = (decision.wanted, decision.held);
            if std::mem::replace(last, current) != current {
                let shadow = Observation::new(now, Step::ShadowDecision)
                    .with_operation(self.layer)
                    .with_value(f64::from(decision.wanted))
                    .with_note(format!("{name}: {}", decision.why));
                out.push(Command::Observe(shadow));
            }
        }

        let decision = decisions.active;
        self.record_hold(now, &decision, out);
        if Some(decision.wanted) != self.wanted {
            self.wanted = Some(decision.wanted);
            self.why = decision.why;
            self.decided_at = now;
            let observation = Observation::new(now, Step::Decision)
                .with_operation(self.layer)
                .with_value(f64::from(decision.wanted))
                .with_note(self.why.clone());
            out.push(Command::Observe(observation));
        }
    }

    /// Records that the decision is held for lack of a usable signal, once until the reason changes.
    fn record_hold(&mut self, now: Instant, decision: &Decision, out: &mut Vec<Command>) {
        if !decision.held {
            self.held = None;
            return;
        }
        let reason = HoldReason::from_stored(&decision.why);
        if self
            .held
            .as_ref()
            .is_some_and(|known| known.has_same_cause(&reason))
        {
            return;
        }
        self.held = Some(reason);
        let held = Observation::new(now, Step::DecisionHeld)
            .with_operation(self.layer)
            .with_value(f64::from(decision.wanted))
            .with_note(decision.why.clone());
        out.push(Command::Observe(held));
    }

    /// Writes the decision if the store has another one and no write is in flight.
    pub(super) fn write(&mut self, last_token: &mut Token, out: &mut Vec<Command>) {
        let Some(wanted) = self.wanted else { return };
        if self.writing.is_some() || self.stored_target == Some(wanted) {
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
        self.writing = Some((*last_token, wanted));
        out.push(Command::Port(PortCommand::Put {
            token: *last_token,
            key: scale_key(self.layer),
            value,
            when: Precondition::Any,
        }));
    }

    pub(super) fn put_done(&mut self, token: Token, written: bool) {
        if let Some((_, wanted)) = self.writing.take_if(|(sent, _)| *sent == token) {
            // After a failure it is unknown what the store has.
            self.stored_target = written.then_some(wanted);
        }
    }
}

//! What a caller can read from a simulated world: its time, sets, requests, violations and resource usage.

use tally_model::{Instant, Observation, PlatformConfig, SetId, SetRecord, SetState};

use crate::checker::Violation;
use crate::invariant::FinalState;
use crate::layer_view::LayerView;
use crate::state::{Usage, Work};
use crate::timeline::{Request, Sighting, Stray};
use crate::world::World;

impl World {
    /// The time.
    pub const fn now(&self) -> Instant {
        self.now
    }

    /// The configuration the world was made with.
    pub const fn config(&self) -> &PlatformConfig {
        &self.config
    }

    /// The cluster id, which is part of every signed message.
    pub const fn cluster_id(&self) -> [u8; 16] {
        self.cluster_id
    }

    /// The layers, in the order of [`PlatformConfig::layers`]; those on demand only while they have tasks or sets.
    pub fn layers(&self) -> Vec<LayerView> {
        let layers = self.config.layers().into_iter().map(|layer| {
            let depth = if self.config.queues_tasks() {
                self.queues.last_known_depth(tally_model::QueueName::Layer(layer))
            } else {
                self.layer_depths[layer]
            };
            let sets = || {
                self.set_records
                    .range(SetId::all_of(layer))
                    .map(|(_, record)| record)
            };
            let count =
                |wanted: fn(SetState) -> bool| sets().filter(|record| wanted(record.state)).count() as u32;
            LayerView {
                layer,
                visible: depth.visible,
                in_flight: depth.in_flight,
                ready: count(|state| state == SetState::Ready),
                starting: count(|state| matches!(state, SetState::Starting | SetState::Fenced)),
            }
        });
        let is_in_use = |view: &LayerView| {
            let has_tasks = view.visible > 0 || view.in_flight > 0;
            let has_sets = view.ready > 0 || view.starting > 0;
            !self.config.on_demand_layers().contains(&view.layer) || has_tasks || has_sets
        };
        layers.filter(is_in_use).collect()
    }

    /// The set records as they are now.
    pub fn sets(&self) -> impl Iterator<Item = &SetRecord> {
        self.set_records.values()
    }

    /// Every version of every set record, in the order in which they were written.
    pub fn set_history(&self) -> &[SetRecord] {
        &self.set_history
    }

    /// Accepted requests without an outcome, as the gateway counts them; 0 while the control plane is down.
    pub fn pending_requests(&self) -> u64 {
        if self.control.up {
            self.control.pending_requests()
        } else {
            0
        }
    }

    /// The number of requests in flight.
    pub fn open_requests(&self) -> usize {
        self.clients.open_count()
    }

    /// Whether clients will send more by themselves.
    pub const fn has_more_requests(&self) -> bool {
        self.clients.has_scheduled_requests()
    }

    /// Whether a user ran out of requests before its time was over.
    pub const fn requests_exhausted(&self) -> bool {
        self.clients.requests_exhausted
    }

    /// Takes the requests that ended since the last call.
    pub fn take_finished(&mut self) -> Vec<Request> {
        std::mem::take(&mut self.clients.finished)
    }

    /// Takes the repeated observations of outcomes since the last call.
    pub fn take_sightings(&mut self) -> Vec<Sighting> {
        std::mem::take(&mut self.clients.sightings)
    }

    /// Takes the answers that belong to no known request. Only meaningful at the end, because an answer may overtake the
    /// acceptance of its request.
    pub fn take_strays(&mut self) -> Vec<Stray> {
        let early = std::mem::take(&mut self.clients.unmatched_answers).into_iter();
        let strays = early.flat_map(|(id, received)| {
            let outcomes = received
                .into_iter()
                .map(|(at, answer)| (at, answer.outcome.clone()));
            outcomes.map(move |(at, outcome)| Stray { id, at, outcome })
        });
        strays.collect()
    }

    /// Takes what the platform observed since the last call.
    pub fn take_observations(&mut self) -> Vec<Observation> {
        std::mem::take(&mut self.observations)
    }

    /// Ends every open request as it stands; they come out of [`World::take_finished`].
    pub fn abandon_open_requests(&mut self) {
        for request in self.clients.take_open() {
            if let Some(checker) = &mut self.checker {
                checker.on_request_finished(self.now, &request);
            }
            self.clients.finished.push(request);
        }
    }

    /// Requests that ended since the last [`World::take_finished`].
    pub fn finished(&self) -> &[Request] {
        &self.clients.finished
    }

    /// Whether every accepted request is answered, all queues and layers are empty, and all required sets work.
    pub fn is_quiescent(&self) -> bool {
        // Dead letters may stay in their queue for an operator.
        let is_drained = |queue| {
            let depth = self.queues.last_known_depth(queue);
            queue == tally_model::QueueName::Dead || depth.visible + depth.in_flight == 0
        };
        self.control.up
            && !self.clients.has_scheduled_requests()
            && self.clients.open_count() == 0
            && self.delayed_messages == 0
            && tally_model::QueueName::ALL.into_iter().all(is_drained)
            && self.layers().iter().all(|view| {
                view.ready >= self.config.min_sets(view.layer) && view.visible + view.in_flight == 0
            })
    }

    /// Counters of the simulation's work so far.
    pub const fn work(&self) -> Work {
        self.work
    }

    /// A fingerprint of everything that happened so far: equal runs have equal ones.
    pub fn trace_hash(&self) -> String {
        self.trace.hash()
    }

    /// One line per event since they were last taken, if the world was made to keep them.
    pub fn take_lines(&mut self) -> Vec<String> {
        self.trace.take_lines()
    }

    /// An internal contradiction (a pod name used twice, a member without keys); none in a sound platform.
    pub fn internal_error(&self) -> Option<&str> {
        self.internal_error.as_deref()
    }

    /// The first violation, if invariants are checked and one was violated.
    pub fn violation(&self) -> Option<&Violation> {
        self.checker
            .as_ref()
            .and_then(|checker| checker.violation.as_ref())
    }

    /// The most packets of correct members and the control plane within one second; 0 if nothing is checked.
    pub fn peak_packet_rate(&self) -> u32 {
        self.checker
            .as_ref()
            .map_or(0, |checker| checker.peak_packet_rate())
    }

    /// The coverage counters, if invariants are checked.
    pub fn coverage(&self) -> Option<&crate::Coverage> {
        self.checker.as_ref().map(|checker| &checker.coverage)
    }

    /// Checks the final state against the invariants.
    pub fn check_final_state(&mut self) {
        let layers = self.layers();
        let depth = |queue| {
            let depth = self.queues.last_known_depth(queue);
            depth.visible + depth.in_flight
        };
        let state = FinalState {
            config: &self.config,
            cluster: self.cluster_id,
            set_history: &self.set_history,
            queued: tally_model::QueueName::ALL.map(depth),
            layers: &layers,
            stored_answers: self.store.list("answer/", usize::MAX).len() as u64,
        };
        if let Some(checker) = &mut self.checker {
            checker.on_run_end(self.now, &state);
        }
    }

    /// Resource usage so far.
    pub fn usage(&self) -> Usage {
        let mut usage = self.usage.clone();
        for state in &self.pods {
            if state.alive {
                let seconds = self.now.since(state.created_at).as_secs_f64();
                usage.pod_seconds += seconds;
                if let Some(set) = state.represented_set(&self.config) {
                    usage.set_seconds[set.layer] += seconds;
                }
            }
        }
        usage
    }
}

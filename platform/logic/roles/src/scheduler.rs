//! Splits expressions into tasks, queues and dispatches them, and sends the answers: the report's PR-SC service (section
//! 3.3, step 4).
//!
//! ```text
//!  inbound --> [requests] --ready--> [waiting, in turns] --room--> worker
//!                  ^                                                 |
//!                  +--------- fold <--- verify certificate <---------+
//!                  |
//!                  +--answer--> outbound, then the inbound message is deleted
//! ```
//!
//! With `dispatch = report` a ready task passes through the queue of its layer before it waits here.
//!
//! With `protocol = direct` a task goes to all replicas of a set, and the scheduler makes the certificate from their votes.
//! So it does with `pbft` while a set cannot order (`sets/fallback.rs`).
//!
//! With `dispatch = whole` an expression is one task, on the layer of its root operation; everything else is the same.
//!
//! The inbound message is the durable state of a request. Its lease is extended while the request is worked on. If the
//! scheduler dies, the message is received and computed again.
//!
//! A verified result is folded into its request, which may make further tasks ready or complete the answer.
//!
//! "The report" means the original design, not the periodic load report.

mod answer;
mod dispatch;
mod flight;
mod intake;
mod interface;
mod out_of_time;
mod queries;
mod receipts;
pub mod recovery;
mod requests;
mod room;
mod sending;
mod sets;
mod silence;
mod suspects;
mod turns;
mod votes;

use std::time::Duration;

use tally_expression::{MAX_NODES, MAX_TEXT_BYTES};
use tally_model::function::CALLS_PER_MODULE;
use tally_model::http::{MAX_BODY_BYTES, MAX_HEAD_BYTES};
use tally_model::{
    ByLayer, Deadline, Depth, Dispatch, Instant, Layer, Machine, NodeId, Observation, PlatformConfig,
    Precondition, QueueName, SetId, Step,
};

use crate::fleet::UNREADY_KEY;
use crate::load::{LOAD_KEY, LoadReport, TaskTimes};
use crate::packet::{Packet, TaskDone};
use crate::port::{PortCommand, PortEvent};
use crate::receives::Receives;
use flight::{AnsweredTask, TaskTracker};
use recovery::Recovery;
use requests::Requests;
use sending::PendingSend;
use sets::Sets;

pub use interface::{Command, Event};

/// Most messages asked for in one receive.
const RECEIVE_LIMIT: usize = 64;
/// The most requests held at once; more wait in the inbound queue.
const REQUESTS_MAX: usize = 8_192;
/// The most tasks of the pending requests; further requests wait in the inbound queue. Without this limit, [`REQUESTS_MAX`]
/// requests of the largest size would be 33 million tasks.
const TASKS_MAX: usize = 262_144;
/// The most tasks of one request: n operations have n + 1 numbers.
const TASKS_PER_REQUEST_MAX: usize = MAX_NODES / 2;
/// The most bytes of the pending requests, results included. Requests that are being computed may grow beyond it; no new
/// ones are received then.
const BYTES_MAX: usize = 128 << 20;
/// What a byte of an HTTP request counts for: it grows by a third as JSON, and is copied when it is sent.
const HTTP_BYTE_WEIGHT: usize = 3;
/// The most bytes that one request counts for when it is received.
const BYTES_PER_REQUEST_MAX: usize = MAX_TEXT_BYTES + HTTP_BYTE_WEIGHT * (MAX_HEAD_BYTES + MAX_BODY_BYTES);
/// No function is called while answers of so many bytes wait for the outbound queue. A small request can have a large
/// response, so [`BYTES_MAX`] does not bound them.
const UNSENT_BYTES_MAX: usize = 16 << 20;
// An idle scheduler has room for a full batch of the largest requests.
const _: () = assert!(
    TASKS_MAX >= RECEIVE_LIMIT * TASKS_PER_REQUEST_MAX && BYTES_MAX >= RECEIVE_LIMIT * BYTES_PER_REQUEST_MAX
);
/// Pause after a port failed.
const PORT_RETRY_DELAY: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub struct Scheduler {
    config: PlatformConfig,
    /// See [`PlatformConfig::layers`].
    layers: Vec<Layer>,
    requests: Requests,
    sets: Sets,
    tasks: TaskTracker,
    call_durations: room::CallDurations,
    /// The depths that other roles were last told.
    published_depths: ByLayer<Depth>,
    /// How many tasks in the last receive of each layer were no longer needed.
    stale_task_counts: ByLayer<usize>,
    recovery: Recovery,
    suspects: suspects::Suspects,
    silence: silence::Silence,
    queries: queries::Queries,
    votes: std::collections::BTreeMap<SetId, votes::SetVotes>,
    /// The sends that their queue has not confirmed yet, by token.
    unconfirmed_sends: std::collections::BTreeMap<u64, PendingSend>,
    /// The outstanding receives, by the index of the queue.
    receives: [Receives; QueueName::ALL.len()],
    /// When to repeat failed sends and receives, and to dispatch the tasks that had to wait.
    retry_at: Option<Instant>,
    failed_sends: Vec<PendingSend>,
    next_token: u64,
    next_poll: Instant,
    /// When the leases of the held messages are next extended.
    next_lease_renewal: Instant,
    load: LoadReport,
    next_load_report: Instant,
    /// The token of the write that is storing a load report.
    load_report_token: Option<u64>,
}

impl Scheduler {
    /// A scheduler that begins to receive with [`Scheduler::start`].
    pub fn new(config: PlatformConfig, cluster: [u8; 16]) -> Self {
        let sets = Sets::new(&config, cluster);
        Self {
            layers: config.layers(),
            requests: Requests::new(config.dispatch),
            sets,
            tasks: TaskTracker::default(),
            call_durations: room::CallDurations::default(),
            published_depths: ByLayer::default(),
            stale_task_counts: ByLayer::default(),
            recovery: Recovery::default(),
            suspects: suspects::Suspects::default(),
            silence: silence::Silence::default(),
            queries: queries::Queries::default(),
            votes: std::collections::BTreeMap::new(),
            unconfirmed_sends: std::collections::BTreeMap::new(),
            receives: [Receives::default(); QueueName::ALL.len()],
            retry_at: None,
            failed_sends: Vec::new(),
            next_token: 0,
            next_poll: Instant::ZERO,
            next_lease_renewal: Instant::ZERO,
            load: LoadReport::starting_at(Instant::ZERO),
            next_load_report: Instant::ZERO,
            load_report_token: None,
            config,
        }
    }

    /// Opens the watches and the first receives.
    pub fn start(&mut self, now: Instant, out: &mut Vec<Command>) {
        out.push(Command::Port(PortCommand::Watch {
            prefix: "sets/".into(),
        }));
        if self.config.falls_back() {
            out.push(Command::Port(PortCommand::Watch {
                prefix: UNREADY_KEY.into(),
            }));
        }
        self.next_poll = now + self.config.timing.report_poll;
        self.next_lease_renewal = now + self.config.timing.visibility / 3;
        self.begin_load_reports(now);
        self.receive_all(out);
    }

    /// The number of requests that it holds.
    pub fn pending(&self) -> usize {
        self.requests.len()
    }

    /// Tasks in flight at a set.
    pub fn in_flight(&self, set: SetId) -> usize {
        self.tasks.in_flight_at(set)
    }

    /// Whether sets have no worker, so that the scheduler asks the replicas itself and counts their votes.
    const fn is_direct(&self) -> bool {
        !self.config.protocol.has_worker()
    }

    /// Whether a node is a replica that the scheduler may ask itself.
    fn is_voter(&self, node: NodeId) -> bool {
        matches!(node, NodeId::Replica(..)) && self.route_to(node).is_some()
    }

    fn uses_report_dispatch(&self) -> bool {
        self.config.dispatch == Dispatch::Report
    }

    /// Advances every request, dispatches and receives. Runs periodically with `dispatch = report`.
    fn poll(&mut self, now: Instant, out: &mut Vec<Command>) {
        self.next_poll = now + self.config.timing.report_poll;
        if self.recovery.is_paused(now) {
            return;
        }
        for id in self.requests.ids() {
            self.advance_request(now, id, out);
        }
        self.dispatch_all(now, out);
        self.poll_queues(now, out);
    }

    /// Receives from every queue, including the layers.
    fn poll_queues(&mut self, now: Instant, out: &mut Vec<Command>) {
        self.receive_all(out);
        if self.config.queues_tasks() {
            for layer in Layer::PER_OPERATION {
                self.poll_layer(now, layer, out);
            }
        }
    }
}

impl Machine for Scheduler {
    type Event = Event;
    type Command = Command;

    fn handle(&mut self, now: Instant, event: Event, out: &mut Vec<Command>) {
        match event {
            Event::Port(event) => self.on_port_event(now, event, out),
            Event::Packet { from, packet } => match packet {
                Packet::Done(done) if done.is_out_of_time() => {
                    self.on_call_out_of_time(now, from, &done, out);
                }
                Packet::Done(done) if self.is_voter(from) => self.on_vote(now, from, *done, out),
                Packet::Busy(task) if self.is_voter(from) => self.on_replica_busy(now, from, task, out),
                // Only workers accuse others.
                Packet::Suspect(_) if self.is_direct() => {}
                Packet::Done(done) => self.on_task_done(now, from, *done, out),
                // The members of a retired set are being stopped, which looks like a fault to its worker.
                Packet::Suspect(_) if from.set().is_some_and(|set| self.sets.is_retired(set)) => {}
                Packet::Suspect(fault) => self.raise_fault(&fault, now, out),
                Packet::Busy(task) => self.on_worker_busy(now, from, task, out),
                Packet::Led(led) => self.on_leader_reported(from, led, out),
                Packet::Status(status) => self.on_member_status(now, from, &status, out),
                Packet::Configure(_)
                | Packet::Query(_)
                | Packet::Module(_)
                | Packet::Preload(_)
                | Packet::Assign(_)
                | Packet::Set(_) => {}
            },
            Event::ModuleGone(version) => self.on_module_gone(now, version, out),
            Event::Compiling { set, versions } => {
                // The time that it has spent compiling was no silence.
                if versions.is_empty() && self.sets.is_compiling(set) {
                    self.silence.reset(set);
                }
                self.sets.set_compiling(set, &versions);
                self.dispatch(now, set.layer, out);
            }
            Event::PeerUp(node) => self.on_peer_up(now, node, out),
            Event::PeerLost(node) => self.on_peer_lost(now, node, out),
            Event::Trigger { call } => {
                self.poll_queues(now, out);
                out.push(Command::Triggered {
                    call,
                    pending: self.requests.len() as u64,
                });
            }
        }
        self.publish_depths(out);
    }

    fn wake(&mut self, now: Instant, out: &mut Vec<Command>) {
        if self.retry_at.is_some_and(|at| at <= now) {
            self.retry(now, out);
        }
        if self.recovery.resume_if_due(now) {
            out.push(Command::Observe(Observation::new(now, Step::DispatchResumed)));
            self.poll(now, out);
        }
        if self.uses_report_dispatch() && self.next_poll <= now {
            self.poll(now, out);
        }
        if self.next_lease_renewal <= now {
            self.extend_leases(now, out);
        }
        if self.next_load_report <= now {
            self.store_load_report(now, out);
        }
        self.expire_assignments(now, out);
        self.send_due_queries(now, out);
        self.publish_depths(out);
    }

    fn deadline(&self) -> Option<Deadline> {
        let due_at = |at, reason| Some(Deadline { at, reason });
        let mut earliest = due_at(self.next_lease_renewal, "extend leases");
        earliest = Deadline::earlier(earliest, due_at(self.next_load_report, "report the load"));
        earliest = Deadline::earlier(
            earliest,
            self.retry_at.map(|at| Deadline {
                at,
                reason: "retry a failed port",
            }),
        );
        earliest = Deadline::earlier(earliest, self.tasks.deadline());
        earliest = Deadline::earlier(earliest, self.queries.deadline());
        earliest = Deadline::earlier(earliest, self.recovery.deadline());
        if self.uses_report_dispatch() {
            earliest = Deadline::earlier(earliest, due_at(self.next_poll, "the report's poll"));
        }
        earliest
    }
}

impl Scheduler {
    fn on_port_event(&mut self, now: Instant, event: PortEvent, out: &mut Vec<Command>) {
        match event {
            PortEvent::Received(queue, result) => self.on_received(now, queue, result, out),
            PortEvent::Sent(token, result) => self.on_sent(now, token, result, out),
            PortEvent::PutDone(token, _) if self.load_report_token == Some(token) => {
                self.load_report_token = None;
            }
            PortEvent::PutDone(token, result) if self.suspects.is_test_run_write(token) => {
                self.on_test_run_recorded(now, result, out);
            }
            PortEvent::PutDone(token, result) => self.on_repair_written(now, token, result.is_ok(), out),
            PortEvent::Changed(prefix, changes) if prefix == UNREADY_KEY => {
                self.on_unready_changed(now, &changes, out);
            }
            PortEvent::Changed(_, changes) => self.on_sets_changed(now, changes, out),
            PortEvent::Deleted(..)
            | PortEvent::Depth(..)
            | PortEvent::Got(..)
            | PortEvent::Listed(..)
            | PortEvent::KeyDeleted(..)
            | PortEvent::PodCreated(..)
            | PortEvent::PodDeleted(..)
            | PortEvent::Pods(_) => {}
        }
    }

    /// Extends every lease that would end within two thirds of the visibility timeout; called each third of it.
    fn extend_leases(&mut self, now: Instant, out: &mut Vec<Command>) {
        let visibility = self.config.timing.visibility;
        self.next_lease_renewal = now + visibility / 3;
        let expiring_by = now + visibility * 2 / 3;
        let new_lease_end = now + visibility;

        let mut extend = |queue, receipts: Vec<_>| {
            if !receipts.is_empty() {
                out.push(Command::Port(PortCommand::Extend {
                    queue,
                    receipts,
                    lease: visibility,
                }));
            }
        };

        let (inbound, mut dead) = self.requests.renew_leases(expiring_by, new_lease_end);
        dead.extend(self.suspects.renew_leases(expiring_by, new_lease_end));
        extend(QueueName::Inbound, inbound);
        extend(QueueName::Dead, dead);
        if self.config.queues_tasks() {
            for layer in Layer::PER_OPERATION {
                extend(
                    QueueName::Layer(layer),
                    self.tasks.renew_leases(layer, expiring_by, new_lease_end),
                );
            }
        }
    }

    /// Tells other roles the depths that have changed.
    fn publish_depths(&mut self, out: &mut Vec<Command>) {
        if self.config.queues_tasks() {
            return;
        }
        for &layer in &self.layers {
            let depth = self.tasks.depth(layer);
            if self.published_depths[layer] != depth {
                self.published_depths[layer] = depth;
                out.push(Command::Depth { layer, depth });
            }
        }
    }

    fn count_arrivals(&mut self, layer: Layer, count: u64, out: &mut Vec<Command>) {
        self.load.record_arrivals(layer, count);
        out.push(Command::Enqueued { layer, count });
    }

    fn begin_load_reports(&mut self, now: Instant) {
        self.load = LoadReport::starting_at(now);
        self.next_load_report = now + self.config.scaling.interval;
    }

    /// Counts an answered task. It waited here until it was sent, and again at its worker.
    fn count_answered_task(&mut self, now: Instant, done: &TaskDone, answered: &AnsweredTask) {
        let layer = self.config.layer_of_job(&done.job);
        let mut worked = done.worked;
        if done.job.runs_module() {
            self.call_durations
                .record(turns::TaskClass::of(&done.job), done.worked);
            // Scaling policies measure work in slot time. `CALLS_PER_MODULE` calls fill a member, so each one counts
            // for that share of all its slots.
            worked = worked.saturating_mul(self.config.slots) / CALLS_PER_MODULE as u32;
        }

        let times = TaskTimes {
            service: worked,
            waiting: answered
                .dispatched
                .since(answered.ready)
                .saturating_add(done.waited),
            response: now.since(answered.ready),
        };
        self.load.record_completion(layer, times);
    }

    /// Stores the counters, unless the last write is still in flight: they are totals, so the next report has everything.
    fn store_load_report(&mut self, now: Instant, out: &mut Vec<Command>) {
        self.next_load_report = now + self.config.scaling.interval;
        if self.load_report_token.is_some() {
            return;
        }
        self.load.at = now;
        let Ok(value) = serde_json::to_string(&self.load) else {
            return;
        };
        let token = self.new_token();
        self.load_report_token = Some(token);
        out.push(Command::Port(PortCommand::Put {
            token,
            key: LOAD_KEY.to_owned(),
            value,
            when: Precondition::Any,
        }));
    }
}

fn delete(queue: QueueName, receipt: tally_model::Receipt) -> Command {
    Command::Port(PortCommand::Delete {
        queue,
        receipts: vec![receipt],
    })
}

fn hex(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    bytes
        .iter()
        .flat_map(|byte| {
            [
                DIGITS[(byte >> 4) as usize] as char,
                DIGITS[(byte & 0x0f) as usize] as char,
            ]
        })
        .collect()
}

#[cfg(test)]
mod tests;

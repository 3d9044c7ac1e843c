//! Sets that accept tasks and answer none.
//!
//! This is the last resort, for members that pass every health probe and report nothing wrong (see `queries.rs`), because they
//! lie or are stuck. Tasks are pure, so other members can compute them.

use std::collections::BTreeMap;
use std::time::Duration;

use tally_consensus::mutant::{self, Mutant};
use tally_model::{FaultEvent, FaultType, Instant, Member, Protocol, SetId};

use super::{Command, Scheduler};
use crate::worker::longest_service;

/// Task timeouts in a row without any answer after which members of a set are replaced.
const MAX_SILENT_TIMEOUTS: u32 = 3;
/// How much longer a set may be silent while it compiles, since new members would start over. There is a limit, because a liar may
/// claim to compile for ever.
const MAX_COMPILING: Duration = Duration::from_mins(5);

/// When each set began to refuse tasks or let them expire without answering any.
#[derive(Debug, Default)]
pub(super) struct Silence {
    since: BTreeMap<SetId, Instant>,
}

impl Silence {
    /// Resets the silence of a set that answered or is gone.
    pub(super) fn reset(&mut self, set: SetId) {
        self.since.remove(&set);
    }
}

impl Scheduler {
    /// Handles a task that expired at `set`. Its timeout has already passed, and counts as the first silent one.
    pub(super) fn on_task_timeout(&mut self, now: Instant, set: SetId, out: &mut Vec<Command>) {
        self.rebuild_if_silent(now, set, MAX_SILENT_TIMEOUTS - 1, out);
    }

    /// `set` had no room for a task.
    pub(super) fn on_task_rejected(&mut self, now: Instant, set: SetId, out: &mut Vec<Command>) {
        self.rebuild_if_silent(now, set, MAX_SILENT_TIMEOUTS, out);
    }

    /// Rebuilds a set that answered nothing for `timeouts` task timeouts.
    fn rebuild_if_silent(&mut self, now: Instant, set: SetId, timeouts: u32, out: &mut Vec<Command>) {
        let since = *self.silence.since.entry(set).or_insert(now);
        // A set that is computing a long task is slow, not silent.
        let mut allowed_silence = self.config.timing_of(set.layer).task_timeout * timeouts
            + longest_service(&self.config, set.layer);
        if self.sets.is_compiling(set) {
            allowed_silence += MAX_COMPILING;
        }
        if now.since(since) < allowed_silence {
            return;
        }
        self.silence.reset(set);
        let reason = "its set answers nothing";
        self.rebuild(now, set, reason, out);

        // The worker may be the one that is stuck.
        let worker = self.sets.record(set).and_then(|record| record.worker.as_ref());
        if let Some(worker) = worker
            && matches!(self.config.protocol, Protocol::Pbft | Protocol::Vote)
        {
            let event = fault_event(now, FaultType::Worker, worker, reason);
            self.raise_fault(&event, now, out);
        }
    }

    /// Reports one replica more than the protocol tolerates, so that the fleet replaces them and founds the set again.
    pub(super) fn rebuild(&mut self, now: Instant, set: SetId, reason: &str, out: &mut Vec<Command>) {
        if mutant::is(Mutant::NoJoin) {
            return; // Rebuilding the set would hide this planted bug from the checks.
        }

        let Some(record) = self.sets.record(set) else {
            return;
        };
        let max_faulty = usize::from(self.config.max_faulty());
        let leader = usize::from(record.leader);
        // The leader first: in `collect` it can stop a set alone. Then those that were replaced least often, because a set
        // that stays silent after a replacement was not silent because of the replaced member.
        let mut members: Vec<_> = record.replicas.iter().enumerate().collect();
        members.sort_by_key(|(index, member)| (*index != leader, member.incarnation));
        let events: Vec<FaultEvent> = members
            .into_iter()
            .take(max_faulty + 1)
            .map(|(index, member)| {
                let kind = if index == leader {
                    FaultType::Leader
                } else {
                    FaultType::Follower
                };
                fault_event(now, kind, member, reason)
            })
            .collect();

        for event in &events {
            self.raise_fault(event, now, out);
        }
    }
}

fn fault_event(now: Instant, kind: FaultType, member: &Member, reason: &str) -> FaultEvent {
    FaultEvent {
        kind,
        node: member.node,
        incarnation: member.incarnation,
        source: format!("scheduler: {reason}"),
        noticed: now,
    }
}

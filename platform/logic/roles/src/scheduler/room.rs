//! Limits how many tasks a worker set is given: as many as it can run, and a few more so that it never waits for the
//! scheduler.
//!
//! Everything else stays with the scheduler, from where a new set can take it at once.
//!
//! Tasks with a service time are limited by the worker's slots. Calls of deployed functions use real CPU time, and are
//! limited by their measured duration.

use std::collections::BTreeMap;
use std::time::Duration;

use tally_model::function::{CALLS_PER_MEMBER, CALLS_PER_MODULE, synthetic_name};
use tally_model::{Layer, Operation, PlatformConfig};

use super::turns::TaskClass;

/// A call that is expected to take this long is slow, and so is one whose function has not been measured.
const SLOW_CALL: Duration = Duration::from_millis(25);
/// The most expected time that one function's calls may add up to at a set: enough for as many slow calls as run at
/// once, and one more that waits.
const MAX_WORK_PER_FUNCTION: Duration = SLOW_CALL.saturating_mul(CALLS_PER_MODULE as u32 + 1);
/// The most calls at a set, however brief. It is high enough for calls to share consensus batches.
const MAX_CALLS: usize = 32;
/// The most tasks without a service time that the fallback gives a set. Nothing is batched there, so more would gain nothing,
/// and their signatures would keep the replicas from restoring the order.
const MAX_UNORDERED_TASKS: usize = 8;
/// Functions whose durations are remembered. One that was forgotten counts as slow until its next call ends.
const MAX_MEASURED_FUNCTIONS: usize = 4_096;

/// What a task occupies at its set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cost {
    /// Nothing: an operator without a service time.
    Negligible,
    /// A slot, for its service time.
    Slot,
    /// A CPU for about this long, counted up to [`SLOW_CALL`].
    Call(Duration),
}

/// How a task reaches the members of its set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Route {
    /// As the protocol has it: through the worker or, in `direct`, to all replicas.
    Normal,
    /// To all replicas of a set of `pbft` that cannot order.
    Fallback,
}

/// The expected durations of calls, by function.
#[derive(Debug, Default)]
pub(super) struct CallDurations(BTreeMap<TaskClass, Duration>);

impl CallDurations {
    /// The estimate rises at once and falls slowly, because a slow call that is taken for brief holds up others.
    pub(super) fn record(&mut self, function: TaskClass, worked: Duration) {
        if self.0.len() >= MAX_MEASURED_FUNCTIONS && !self.0.contains_key(&function) {
            // Any entry will do, since a forgotten function is measured again.
            self.0.pop_first();
        }
        let expected = self.0.entry(function).or_default();
        *expected = worked.max(*expected * 3 / 4);
    }

    /// What the next task of a class will occupy.
    pub(super) fn cost(&self, config: &PlatformConfig, class: &TaskClass) -> Cost {
        match class {
            TaskClass::Operator(operation) if config.has_service_time(*operation) => Cost::Slot,
            TaskClass::Operator(_) => Cost::Negligible,
            TaskClass::Function(pinned) if synthetic_name(pinned).is_some() => Cost::Slot,
            TaskClass::Function(_) => {
                let expected = self.0.get(class).copied().unwrap_or(SLOW_CALL);
                Cost::Call(expected.min(SLOW_CALL))
            }
        }
    }
}

/// The tasks in flight at one set.
#[derive(Debug, Default)]
pub(super) struct SetLoad {
    pub(super) tasks: usize,
    /// The tasks that occupy a slot, or wait for one.
    slot_tasks: usize,
    /// The function and the expected duration of each call.
    calls: Vec<(TaskClass, Duration)>,
}

impl SetLoad {
    /// Whether the set can take one more task of this class.
    pub(super) fn has_room(
        &self,
        config: &PlatformConfig,
        class: &TaskClass,
        cost: Cost,
        route: Route,
    ) -> bool {
        if self.tasks >= config.limits.in_flight {
            return false;
        }
        match cost {
            Cost::Negligible => route == Route::Normal || self.tasks < MAX_UNORDERED_TASKS,
            // No extra task with synthetic functions: their durations differ so much that it could wait for minutes.
            Cost::Slot if !config.functions.is_empty() => self.slot_tasks < config.slots as usize,
            // One task more than there are slots, so that a freed slot is refilled at once.
            Cost::Slot => self.slot_tasks <= config.slots as usize,
            Cost::Call(expected) => self.has_room_for_call(class, expected),
        }
    }

    /// Checks three limits: on all calls, on one function's expected time, and on slow calls. The last does not apply
    /// to a brief call, because a member lets brief calls overtake slow ones.
    fn has_room_for_call(&self, function: &TaskClass, expected: Duration) -> bool {
        let of_function = self.calls.iter().filter(|(class, _)| class == function);
        let function_work: Duration = of_function.map(|(_, duration)| *duration).sum();
        let slow_calls = self.calls.iter().filter(|(_, duration)| *duration >= SLOW_CALL);

        self.calls.len() < MAX_CALLS
            && function_work + expected <= MAX_WORK_PER_FUNCTION
            && (expected < SLOW_CALL || slow_calls.count() <= CALLS_PER_MEMBER)
    }

    pub(super) fn add(&mut self, class: &TaskClass, cost: Cost) {
        self.tasks += 1;
        match cost {
            Cost::Negligible => {}
            Cost::Slot => self.slot_tasks += 1,
            Cost::Call(expected) => self.calls.push((class.clone(), expected)),
        }
    }

    /// The reverse of [`SetLoad::add`].
    pub(super) fn remove(&mut self, class: &TaskClass, cost: Cost) {
        self.tasks -= 1;
        match cost {
            Cost::Negligible => {}
            Cost::Slot => self.slot_tasks -= 1,
            Cost::Call(expected) => {
                let mut calls = self.calls.iter();
                if let Some(position) =
                    calls.position(|(function, duration)| function == class && *duration == expected)
                {
                    self.calls.swap_remove(position);
                }
            }
        }
    }
}

/// The most tasks that a set is ever given from the queue of a layer.
pub(super) fn max_tasks(config: &PlatformConfig, layer: Layer) -> usize {
    let max_tasks = match layer.operation() {
        Some(Operation::Call) => MAX_CALLS,
        Some(operator) if config.has_service_time(operator) => config.slots as usize + 1,
        _ => usize::MAX,
    };
    max_tasks.min(config.limits.in_flight)
}

//! What generators share: the keys in use, unique values, and the opening of a load.
//!
//! The opening has one operation for each goal. After it, operations are drawn at random.

use std::collections::{BTreeSet, VecDeque};

use crate::call::{Call, Reply};
use crate::function::Function;
use crate::generator::{Draw, Workload};

/// How often the opening tries to reach a goal, before that is left to the random operations.
const MAX_TRIES: u8 = 8;
/// How many of the most recently written keys are remembered.
const MAX_RECENT_KEYS: usize = 8;

/// An operation, and the outcome that it must have once: applied (true) or declined (false).
pub(crate) type Goal = (&'static Function, bool);

#[derive(Debug)]
struct Key<S> {
    state: S,
    /// The index of the key in `Keys::active`; none once it has been replaced.
    slot: Option<usize>,
}

/// The keys of a load, each with a state `S`.
#[derive(Debug)]
pub(crate) struct Keys<S> {
    /// Every key that has been in use, by its number.
    all: Vec<Key<S>>,
    /// The keys in use.
    pub(crate) active: Vec<u32>,
    /// The keys in use that were written last and hold something, the latest first.
    pub(crate) recently_written: VecDeque<u32>,
    /// The write that the opening begins with.
    first_write: Goal,
    /// The goals of the opening that are still open, each with the tries that it has left.
    goals: Vec<(Goal, u8)>,
    /// The value of the latest write. Counting it up keeps values unique.
    last_value: u64,
}

impl<S: Default> Keys<S> {
    /// The opening is `write`, and then the `goals` on a key that holds something.
    pub(crate) fn new(workload: &Workload, write: &'static Function, goals: &[Goal]) -> Self {
        let first_write = (write, true);
        Self {
            all: (0..workload.keys as usize)
                .map(|slot| Key {
                    state: S::default(),
                    slot: Some(slot),
                })
                .collect(),
            active: (0..workload.keys).collect(),
            recently_written: VecDeque::new(),
            first_write,
            goals: [first_write]
                .iter()
                .chain(goals)
                .map(|goal| (*goal, MAX_TRIES))
                .collect(),
            last_value: 0,
        }
    }

    pub(crate) fn state(&self, key: u32) -> &S {
        &self.all[key as usize].state
    }

    pub(crate) fn state_mut(&mut self, key: u32) -> &mut S {
        &mut self.all[key as usize].state
    }

    pub(crate) fn is_active(&self, key: u32) -> bool {
        self.all[key as usize].slot.is_some()
    }

    pub(crate) const fn has_replaced(&self) -> bool {
        self.all.len() > self.active.len()
    }

    pub(crate) fn draw(&self, draw: &mut Draw<'_>) -> u32 {
        self.active[draw(self.active.len() as u64 - 1) as usize]
    }

    /// Puts a new key in the place of `key`, and returns it.
    pub(crate) fn replace(&mut self, key: u32) -> u32 {
        let slot = self.all[key as usize].slot.take();
        let new = self.all.len() as u32;
        if let Some(slot) = slot {
            self.active[slot] = new;
        }
        self.all.push(Key {
            state: S::default(),
            slot,
        });
        new
    }

    /// A call with a new value, if it writes one.
    pub(crate) fn call(&mut self, function: &'static Function, key: u32) -> Call {
        if function.variables.contains(&"value") {
            self.last_value += 1;
        }
        Call::new(function, key, self.last_value)
    }

    /// The next goal of the opening that is not `postponed`, and its key.
    pub(crate) fn try_next_goal(&mut self, postponed: Option<&Function>) -> Option<(Goal, u32)> {
        let written = self.recently_written.front().copied();
        // All goals but the first write have to wait until some key holds a value.
        let (goal, tries_left) = self.goals.iter_mut().find(|(goal, tries_left)| {
            let (function, _) = *goal;
            let can_start = *goal == self.first_write || written.is_some();
            *tries_left > 0 && can_start && Some(function) != postponed
        })?;
        *tries_left -= 1;
        Some((*goal, written.unwrap_or(self.active[0])))
    }

    /// Marks `goal` as reached, so that the opening no longer tries it.
    pub(crate) fn mark_reached(&mut self, goal: Goal) {
        self.goals.retain(|(open, _)| *open != goal);
    }

    /// Notes that `key` holds something new.
    pub(crate) fn note_write(&mut self, key: u32) {
        if self.is_active(key) {
            self.recently_written.retain(|other| *other != key);
            self.recently_written.push_front(key);
            self.recently_written.truncate(MAX_RECENT_KEYS);
        }
    }

    /// One call of `function` for each key that has been in use.
    pub(crate) fn call_per_key(&self, function: &'static Function) -> Vec<Call> {
        (0..self.all.len() as u32)
            .map(|key| Call::new(function, key, 0))
            .collect()
    }
}

/// Collections that only grow, each with the elements that it is known to have.
pub(crate) type Collections = Keys<BTreeSet<u64>>;

impl Collections {
    /// Draws a key. If it already has `limit` elements, it is replaced, and the new key is returned.
    pub(crate) fn draw_with_room(&mut self, limit: u32, draw: &mut Draw<'_>) -> u32 {
        let key = self.draw(draw);
        if self.state(key).len() >= limit as usize {
            self.replace(key)
        } else {
            key
        }
    }

    /// Notes that `call` took effect, and what it has `read`.
    pub(crate) fn apply(&mut self, call: &Call, read: &[u64]) {
        if !call.function.is_read() {
            self.state_mut(call.key).insert(call.value);
            self.note_write(call.key);
        } else if read.is_empty() {
            // Only a read of something shows that reads work.
            return;
        }
        self.state_mut(call.key).extend(read);
        self.mark_reached((call.function, true));
    }

    /// How many elements of `key` are not in `reply`.
    pub(crate) fn missing(&self, key: u32, reply: &Reply) -> usize {
        self.state(key)
            .difference(&reply.elements().iter().copied().collect())
            .count()
    }
}

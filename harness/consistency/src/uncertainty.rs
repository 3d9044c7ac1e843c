//! Adjusts a history for two things that a run may not know: the exact times, and the initial values of the keys.
//!
//! Both become ordinary times and operations, so that a checker needs no special support for them.

use rustc_hash::FxHashSet;

use crate::history::{Action, History, Operation, Outcome};
use crate::symbol::Symbol;

impl History {
    /// Lets each operation start earlier and end later by the `margin` of that time: the uncertainty of the clocks.
    pub fn widen(&mut self, margin: impl Fn(i64) -> i64) {
        for op in &mut self.operations {
            op.start = (op.start - margin(op.start)).max(0);
            op.end = op.end.saturating_add(margin(op.end));
        }
    }

    /// Supports registers that did not start empty. The first value read from a key that no write explains is taken
    /// to be its initial value, and a write of it is added at time 0.
    pub fn infer_initial_values(&mut self) {
        let written = self.operations.iter().filter_map(|op| match op.action {
            Action::Write(value) if op.outcome != Outcome::Fail => Some((op.key, value)),
            _ => None,
        });
        let written: FxHashSet<_> = written.collect();

        let mut initialized_keys = FxHashSet::default();
        let mut initial_writes = Vec::new();
        for op in &self.operations {
            let Action::Read(value) = op.action else { continue };
            let is_unexplained = value != Symbol::NIL && !written.contains(&(op.key, value));
            if is_unexplained && initialized_keys.insert(op.key) {
                initial_writes.push(Operation {
                    start: 0,
                    end: 0,
                    action: Action::Write(value),
                    ..op.clone()
                });
            }
        }
        self.operations.extend(initial_writes);
    }
}

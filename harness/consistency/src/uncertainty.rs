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

    /// For registers that did not start empty: takes the first value read from each key that no write explains for
    /// its initial value, and adds a write of that value at time 0.
    pub fn infer_initial_values(&mut self) {
        let written = self.operations.iter().filter_map(|op| match op.action {
            Action::Write(value) if op.outcome != Outcome::Fail => Some((op.key, value)),
            _ => None,
        });
        let (written, mut keys) = (written.collect::<FxHashSet<_>>(), FxHashSet::default());
        let initial = self.operations.iter().filter_map(|op| match op.action {
            Action::Read(value)
                if value != Symbol::NIL && !written.contains(&(op.key, value)) && keys.insert(op.key) =>
            {
                Some(Operation {
                    start: 0,
                    end: 0,
                    action: Action::Write(value),
                    ..op.clone()
                })
            }
            _ => None,
        });
        let initial: Vec<_> = initial.collect();
        self.operations.extend(initial);
    }
}

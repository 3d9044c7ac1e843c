//! Shrinks a violation of linearizability to a minimal set of operations, and puts it into words.
//!
//! Deleting a write would make its reads wrong for a reason that the history does not have. So the shrinker only
//! weakens what it knows: it drops a read, and assumes that a write may have happened within its interval or not at
//! all. What remains is impossible whatever the other operations did.

use super::search::{Call, Decision, Solver, short_step_limit};
use super::states::Effect;
use crate::history::{Action, History, Outcome};
use crate::symbol::Symbol;

/// Shrinking ends after this many searches without a result.
const MAX_UNDECIDED: u32 = 32;
/// How many operations are shown if shrinking ends early.
const MAX_SHOWN: usize = 16;
/// How many of the operations before a read are tried as its only partner.
const MAX_PARTNERS: usize = 8;

struct Shrinker<'a> {
    solver: &'a Solver<'a>,
    /// The operations that have not been weakened, in the order of their ends.
    core: Vec<Call>,
    /// The writes that may or may not have taken effect.
    optional: Vec<Call>,
    undecided_searches: u32,
}

impl Shrinker<'_> {
    /// Weakens the operations at the positions that `keep` rejects, if the violation remains.
    fn try_keeping(&mut self, keep: impl Fn(usize) -> bool) -> bool {
        if self.undecided_searches == MAX_UNDECIDED || (self.solver.budget.is_expired)() {
            return false;
        }
        let (mut core, mut optional) = (Vec::new(), self.optional.clone());
        for (at, call) in self.core.iter().enumerate() {
            if keep(at) {
                core.push(*call);
            } else if !call.effect.is_read_only() {
                optional.push(Call {
                    is_required: false,
                    ..*call
                });
            }
        }
        // A write that starts after the whole core has ended cannot affect it.
        optional.retain(|call| core.last().is_some_and(|last| call.start <= last.end));
        let all = [&core[..], &optional].concat();
        let decision = self.solver.decide(&all, short_step_limit(all.len()));
        match decision {
            Decision::Violated => (self.core, self.optional) = (core, optional),
            Decision::Stopped { .. } => self.undecided_searches += 1,
            Decision::Linearizable => {}
        }
        decision == Decision::Violated
    }
}

/// The operations of the earliest violation in `calls` that cannot be weakened, in the order of their ends.
pub(super) fn shrink(solver: &Solver<'_>, calls: &[Call]) -> Vec<Call> {
    let (mut core, optional): (Vec<Call>, Vec<Call>) = calls.iter().partition(|call| call.is_required);
    core.sort_by_key(|call| call.end);
    let mut shrinker = Shrinker {
        solver,
        core,
        optional,
        undecided_searches: 0,
    };
    // The shortest prefix with a violation ends with the operation to blame.
    let mut valid_length = 0;
    while valid_length + 1 < shrinker.core.len() {
        let length = valid_length.midpoint(shrinker.core.len());
        if !shrinker.try_keeping(|at| at < length) {
            valid_length = length;
        }
    }
    let blamed = valid_length;
    // Most violations need only one operation besides the blamed one, its partner, which halving could miss. A write
    // is the clearest partner.
    let mut partners: Vec<_> = (0..blamed).rev().take(MAX_PARTNERS).collect();
    partners.sort_by_key(|at| shrinker.core[*at].effect.is_read_only());
    for partner in partners {
        if shrinker.try_keeping(|at| at == partner || at == blamed) {
            break;
        }
    }
    // Weaken runs of operations, halving their length each round.
    let mut run_length = shrinker.core.len();
    while run_length > 1 {
        run_length = run_length.min(shrinker.core.len()).div_ceil(2);
        let mut from = 0;
        while from < shrinker.core.len() {
            if !shrinker.try_keeping(|at| !(from..from + run_length).contains(&at)) {
                from += run_length;
            }
        }
    }
    shrinker.core
}

/// The sentence and the operations for `core`, whose last read is blamed. The write of the value that it read is added.
pub(super) fn describe(history: &History, core: &[Call]) -> (String, Vec<usize>) {
    let Some((blamed, value)) = core
        .iter()
        .rev()
        .find_map(|call| Some((call, call.effect.compared_value()?)))
    else {
        unreachable!("writes alone are always linearizable");
    };

    let (source, is_possible) = likeliest_source(history, blamed, value);
    let is_mismatch = matches!(blamed.effect, Effect::Differs(_));
    if !is_possible && !is_mismatch {
        return history.explain_unexpected_value(blamed.index, value, source);
    }

    let show = |value| history.symbols.show(value);
    let negation = if is_mismatch { "something other than " } else { "" };
    let mut sentence = format!(
        "{} found {negation}{} in {}",
        history.name(blamed.index),
        show(value),
        history.subject(blamed.index)
    );

    let earlier = core.iter().filter(|call| call.end < blamed.start);
    let contradicting = earlier.filter(|call| {
        is_mismatch || call.effect.stored_value().or(call.effect.needed_value()) != Some(value)
    });
    let competing_cas = core.iter().find(|call| {
        call.index != blamed.index && matches!(call.effect, Effect::Cas(expected, _) if expected == value)
    });
    if let Some(call) = contradicting.max_by_key(|call| call.end) {
        let what = describe_effect(history, call.effect);
        sentence += &format!(" after {} had {what}", history.name(call.index));
    } else if let Some(competing_cas) = competing_cas {
        sentence += &format!(
            " although {} replaced that value",
            history.name(competing_cas.index)
        );
    }
    sentence += ", and no order of the operations explains that";

    if core.len() > MAX_SHOWN {
        sentence = format!(
            "no order explains {} operations on {}, of which the last {MAX_SHOWN} are shown",
            core.len(),
            history.subject(blamed.index)
        );
    }

    let shown = core.iter().rev().take(MAX_SHOWN).map(|call| call.index);
    let mut cited = vec![blamed.index];
    cited.extend(shown);
    if is_possible && value != Symbol::NIL {
        cited.extend(source);
    }
    (sentence, cited)
}

/// What an operation did, in the past tense: `stored 3`.
fn describe_effect(history: &History, effect: Effect<Symbol>) -> String {
    let show = |value| history.symbols.show(value);
    match effect {
        Effect::Write(Symbol::NIL) => "emptied it".to_owned(),
        Effect::Write(value) | Effect::Cas(_, value) => format!("stored {}", show(value)),
        Effect::Read(value) => format!("found {}", show(value)),
        Effect::Differs(value) => format!("found something other than {}", show(value)),
        Effect::Concat(value) => format!("appended {}", show(value)),
    }
}

/// The write of `value` that `reader` most likely saw, and whether the register can have held that value by then.
fn likeliest_source(history: &History, reader: &Call, value: Symbol) -> (Option<usize>, bool) {
    let ops = &history.operations;
    let others = || (0..ops.len()).filter(|at| ops[*at].key == ops[reader.index].key && *at != reader.index);
    let writes = || {
        others()
            .filter(|at| matches!(ops[*at].action, Action::Write(new) | Action::Cas(_, new) if new == value))
    };
    let possible = writes().filter(|at| {
        matches!(ops[*at].outcome, Outcome::Ok | Outcome::Unknown) && ops[*at].start <= reader.end
    });
    match possible.max_by_key(|at| ops[*at].start) {
        Some(write) => (Some(write), true),
        // The value needs no write if it is the initial one, or if appends may have built it.
        None if value == history.initial
            || others().any(|at| matches!(ops[at].action, Action::Concat(_))) =>
        {
            (None, true)
        }
        None => (
            writes().min_by_key(|at| ops[*at].start.abs_diff(reader.end)),
            false,
        ),
    }
}

//! Searches for a linearization of one register: Wing and Gong's backtracking with Lowe's cache of visited configurations.
//!
//! The search takes one operation after another into the linearization, and caches each configuration that it reaches:
//! the operations taken so far, with the state in which they leave the register. It must take those that are marked
//! [`Call::is_required`]. The others, such as a write without a response, are optional.
//!
//! The problem is NP-complete. These rules keep the search small without changing its result:
//!
//! - A read that fits the current state is taken at once.
//! - Of several available operations with the same effect, only the one that ends first is tried.
//! - A value is not overwritten while an operation needs it and nothing can restore it in time.
//! - An optional operation is tried last, and never directly before a write.
//! - A configuration is skipped if it was visited with a subset of its optional operations.
//! - There is no backtracking past a read that overlaps nothing, because every linearization is in the same state there.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use super::lists::Lists;
use super::states::{Effect, State, States};
use crate::budget::Budget;
use crate::symbol::{Symbol, Symbols};

/// Steps between two looks at the budget.
const POLL_INTERVAL: u64 = 1 << 14;
/// Bytes per cached configuration, including the old and the new table while the cache grows.
const ENTRY_SIZE: usize = 160;
/// `Search::by_start` and `Search::by_end` each hold a single list, which has this number.
const ONLY_LIST: usize = 0;
/// The root of `Search::usages`, which stands for no use of an optional operation.
const UNUSED: usize = 0;

/// An operation on the register.
#[derive(Clone, Copy, Debug)]
pub(super) struct Call<V = Symbol> {
    /// Its index in the history.
    pub(super) index: usize,
    pub(super) start: i64,
    pub(super) end: i64,
    pub(super) effect: Effect<V>,
    /// False if it may also have had no effect.
    pub(super) is_required: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Limit {
    Steps,
    Time,
    Memory,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Linearizable,
    Violated,
    /// `ordered` is the length of the longest partial linearization.
    Stopped {
        limit: Limit,
        ordered: usize,
    },
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// Ignores mismatches, and lets optional operations repeat. It can only prove a violation.
    Relaxed,
    /// See [`Search::take_hidden_writes`]. If there are mismatches, it can only prove linearizability.
    Greedy,
    Exhaustive,
}

/// The steps of a search that takes a fraction of a second, or about as long as reading the operations.
pub(super) const fn short_step_limit(calls: usize) -> u64 {
    2_000_000 + 200 * calls as u64
}

pub(super) struct Solver<'a> {
    pub(super) symbols: &'a Symbols,
    pub(super) initial: Symbol,
    pub(super) budget: &'a Budget<'a>,
}

impl Solver<'_> {
    /// Gives each pass at most `steps`.
    pub(super) fn decide(&self, calls: &[Call], steps: u64) -> Decision {
        let run = |mode| Search::new(self, calls, mode).run(self.budget, steps);
        let has_mismatches = calls.iter().any(|call| matches!(call.effect, Effect::Differs(_)));
        let can_relax = has_mismatches || calls.iter().any(|call| !call.is_required);
        if can_relax {
            let decision = run(Mode::Relaxed);
            if matches!(
                decision,
                Decision::Violated
                    | Decision::Stopped {
                        limit: Limit::Time,
                        ..
                    }
            ) {
                return decision;
            }
        }
        match run(Mode::Greedy) {
            Decision::Violated if has_mismatches => run(Mode::Exhaustive),
            decision => decision,
        }
    }
}

#[derive(Clone, Copy)]
enum Move {
    Required(usize),
    Optional(usize),
    /// Stands for all optional moves, which are listed only when they are needed.
    ListOptional,
}

/// A point of the search.
#[derive(Clone, Copy, Default)]
struct Configuration {
    state: State,
    /// The length of [`Search::taken`].
    taken_count: usize,
    /// The Zobrist hash of the taken operations. With 128 bits, a collision is far less likely than a hardware error.
    hash: u128,
    /// The latest start of a taken operation. An optional operation that ended earlier can no longer be used.
    latest_start: i64,
    /// The optional operations that were used, as a node of [`Search::usages`].
    usage: usize,
    /// The last move was optional, and nothing has observed it yet.
    is_speculative: bool,
}

/// One arrival of the search at a configuration.
struct Visit {
    /// The optional operations that had been used, as a node of [`Search::usages`].
    usage: usize,
    /// The index of the previous visit to the same configuration.
    previous: Option<usize>,
}

struct Search<'a> {
    mode: Mode,
    states: States<'a>,
    /// In the order of their ends.
    required: Vec<Call<State>>,
    is_isolated_read: Vec<bool>,
    /// The remaining required operations.
    by_start: Lists,
    by_end: Lists,
    /// For each state, the remaining required operations that need it, in the order of their ends.
    consumers: Lists,
    /// For each state, the remaining required operations that store it, in the order of their starts.
    producers: Lists,
    /// The linearization so far, as indices into `required`.
    taken: Vec<usize>,
    /// In the order of their effects, then of their ends.
    optional: Vec<Call<State>>,
    /// Ranges of `optional` with one effect, by the state that they need.
    optional_classes: BTreeMap<Option<State>, Vec<std::ops::Range<usize>>>,
    optional_producers: Lists,
    /// The ends of the optional operations that have one, in ascending order.
    optional_ends: Vec<i64>,
    /// A tree of the sets of used operations: each node has its parent and one operation. Node 0 is the empty set.
    usages: Vec<(usize, usize)>,
    /// For each optional operation, the node that added it to the current set, or `UNUSED`.
    added_by_node: Vec<usize>,
    /// For each configuration, its latest entry in `visits`.
    latest_visits: FxHashMap<u128, usize>,
    visits: Vec<Visit>,
    current: Configuration,
    steps: u64,
}

/// Two outputs of SplitMix64.
fn zobrist(number: usize) -> u128 {
    let mix = |seed: u64| {
        let mut x = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        u128::from(x ^ (x >> 31))
    };
    mix(2 * number as u64 + 1) << 64 | mix(2 * number as u64 + 2)
}

fn order_by_start(calls: &[Call<State>]) -> Vec<usize> {
    let mut order: Vec<usize> = (0..calls.len()).collect();
    order.sort_by_key(|at| calls[*at].start);
    order
}

/// Splits the sorted `optional` operations into ranges with the same effect, grouped by the state that they need.
fn effect_classes(optional: &[Call<State>]) -> BTreeMap<Option<State>, Vec<std::ops::Range<usize>>> {
    let (mut optional_classes, mut first) = (BTreeMap::<_, Vec<_>>::new(), 0);
    for class in optional.chunk_by(|a, b| a.effect == b.effect) {
        optional_classes
            .entry(class[0].effect.needed_value())
            .or_default()
            .push(first..first + class.len());
        first += class.len();
    }
    optional_classes
}

/// For each of the `required` operations, whether it is a read that overlaps none of the others. They are in the order
/// of their ends, and `starts` has their indices in the order of their starts.
fn isolated_reads(required: &[Call<State>], starts: &[usize]) -> Vec<bool> {
    required
        .iter()
        .enumerate()
        .map(|(at, call)| {
            matches!(call.effect, Effect::Read(_))
                && (at == 0 || required[at - 1].end < call.start)
                && starts
                    .get(at + 1)
                    .is_none_or(|next| call.end < required[*next].start)
        })
        .collect()
}

impl<'a> Search<'a> {
    fn new(solver: &Solver<'a>, calls: &[Call], mode: Mode) -> Self {
        let calls = calls
            .iter()
            .filter(|call| mode != Mode::Relaxed || !matches!(call.effect, Effect::Differs(_)));
        let mut states = States::new(solver.symbols, calls.clone().map(|call| call.effect));
        let calls = calls.map(|call| Call {
            index: call.index,
            start: call.start,
            end: call.end,
            effect: states.effect(call.effect),
            is_required: call.is_required,
        });

        let (mut required, mut optional): (Vec<_>, Vec<_>) = calls.partition(|call| call.is_required);
        required.sort_by_key(|call| call.end);
        optional.sort_by_key(|call| (call.effect, call.end, call.start));

        let optional_classes = effect_classes(&optional);
        let state = states.state_of(solver.initial);
        let count = required.len();
        let starts = order_by_start(&required);
        let is_isolated_read = isolated_reads(&required, &starts);

        let producers = |calls: &[Call<State>], starts: &[usize]| {
            Lists::new(
                states.count(),
                calls.len(),
                starts
                    .iter()
                    .filter_map(|at| Some((calls[*at].effect.stored_value()?, *at))),
            )
        };

        let mut optional_ends: Vec<_> = optional
            .iter()
            .map(|call| call.end)
            .filter(|end| *end < i64::MAX)
            .collect();
        optional_ends.sort_unstable();

        Self {
            mode,
            optional_ends,
            is_isolated_read,
            by_start: Lists::new(1, count, starts.iter().map(|at| (ONLY_LIST, *at))),
            by_end: Lists::new(1, count, (0..count).map(|at| (ONLY_LIST, at))),
            consumers: Lists::new(
                states.count(),
                count,
                (0..count).filter_map(|at| Some((required[at].effect.needed_value()?, at))),
            ),
            producers: producers(&required, &starts),
            optional_producers: producers(&optional, &order_by_start(&optional)),
            taken: Vec::new(),
            usages: vec![(0, 0)],
            added_by_node: vec![UNUSED; optional.len()],
            latest_visits: FxHashMap::default(),
            visits: Vec::new(),
            current: Configuration {
                state,
                latest_start: i64::MIN,
                ..Configuration::default()
            },
            steps: 0,
            states,
            required,
            optional,
            optional_classes,
        }
    }

    fn run(mut self, budget: &Budget<'_>, max_steps: u64) -> Decision {
        let mut stack = Vec::new();
        self.take_reads();
        self.push_required_moves(&mut stack);

        let mut ordered = self.current.taken_count;
        let mut next_poll = POLL_INTERVAL;
        while ordered < self.required.len() {
            let Some((from, next)) = stack.pop() else {
                return Decision::Violated;
            };

            self.steps += 1;
            if self.steps >= next_poll {
                next_poll = self.steps + POLL_INTERVAL;
                if let Some(limit) = self.exceeded_limit(budget, max_steps, stack.len()) {
                    return Decision::Stopped { limit, ordered };
                }
            }

            self.return_to(from);
            let effect = match next {
                Move::Required(at) => self.required[at].effect,
                Move::Optional(at) => self.optional[at].effect,
                Move::ListOptional => {
                    self.push_optional_moves(&mut stack);
                    continue;
                }
            };
            if !self.advance(next, effect) {
                continue;
            }

            // Past a read that overlaps nothing, with no optional operation used up, no other path can do better.
            if self.current.usage == UNUSED
                && self.taken[from.taken_count..]
                    .iter()
                    .any(|at| self.is_isolated_read[*at])
            {
                stack.clear();
                self.visits.clear();
                self.latest_visits = FxHashMap::default();
            }
            if self.record_visit() {
                ordered = ordered.max(self.current.taken_count);
                self.push_required_moves(&mut stack);
            }
        }
        Decision::Linearizable
    }

    fn exceeded_limit(&self, budget: &Budget<'_>, max_steps: u64, pending_moves: usize) -> Option<Limit> {
        let entries = self.visits.len() + pending_moves + self.states.cached_transitions();
        let memory = entries * ENTRY_SIZE + 2 * size_of_val(&self.usages[..]);
        let is_expired = (budget.is_expired)();
        if memory > budget.memory {
            Some(Limit::Memory)
        } else if is_expired {
            Some(Limit::Time)
        } else if self.steps > max_steps {
            Some(Limit::Steps)
        } else {
            None
        }
    }

    /// An operation can come next only if it has started by this time.
    fn deadline(&self) -> i64 {
        self.by_end
            .first(ONLY_LIST)
            .map_or(i64::MAX, |at| self.required[at].end)
    }

    fn started_by(&self, time: i64) -> impl Iterator<Item = usize> {
        self.by_start
            .iter(ONLY_LIST)
            .take_while(move |at| self.required[*at].start <= time)
    }

    /// Pushes the moves from the current configuration, the most urgent last.
    fn push_required_moves(&mut self, stack: &mut Vec<(Configuration, Move)>) {
        let mut moves: Vec<_> = self
            .started_by(self.deadline())
            .map(|at| (self.required[at].effect, at))
            .collect();
        self.steps += moves.len() as u64;
        if !self.optional.is_empty() && moves.iter().any(|(effect, _)| !effect.is_write()) {
            stack.push((self.current, Move::ListOptional));
        }
        moves.retain(|(effect, _)| self.allows(*effect));
        moves.sort_unstable();
        // Of the operations with one effect, keep the one that ends first.
        moves.dedup_by(|(effect, _), (kept_effect, kept)| {
            effect == kept_effect && self.keeps_optional_usable(*kept)
        });
        moves.sort_unstable_by_key(|(_, at)| std::cmp::Reverse(*at));
        stack.extend(
            moves
                .into_iter()
                .map(|(_, at)| (self.current, Move::Required(at))),
        );
    }

    /// Whether taking this operation leaves all optional ones usable. Otherwise it is a real choice, and no shortcut applies.
    fn keeps_optional_usable(&self, at: usize) -> bool {
        let next = self
            .optional_ends
            .partition_point(|end| *end < self.current.latest_start);
        self.optional_ends
            .get(next)
            .is_none_or(|end| self.required[at].start <= *end)
    }

    fn allows(&self, effect: Effect<State>) -> bool {
        effect
            .needed_value()
            .is_none_or(|state| state == self.current.state)
            && !(self.current.is_speculative && effect.is_write())
    }

    fn push_optional_moves(&mut self, stack: &mut Vec<(Configuration, Move)>) {
        let deadline = self.deadline();
        // The classes under `None` need no particular state: writes and appends. Only an append can usefully follow
        // a speculative move, since a write would hide it.
        let unconditional = (!self.current.is_speculative || self.states.has_appends()).then_some(None);
        let needs = unconditional.into_iter().chain([Some(self.current.state)]);
        let wanted: Vec<_> = self
            .started_by(deadline)
            .filter_map(|at| self.required[at].effect.needed_value())
            .collect();
        let first = stack.len();
        for class in needs
            .filter_map(|state| self.optional_classes.get(&state))
            .flatten()
        {
            self.steps += class.len() as u64;
            let usable = class.clone().find(|at| self.is_usable(*at, deadline));
            let usable = usable.filter(|at| self.allows(self.optional[*at].effect));
            stack.extend(usable.map(|at| (self.current, Move::Optional(at))));
        }
        // Moves that store a wanted state go on top, to be tried first.
        // A detour would use up operations that may be needed later.
        stack[first..].sort_by_key(|(_, next)| {
            matches!(next, Move::Optional(at) if self.optional[*at].effect.stored_value().is_some_and(|state| wanted.contains(&state)))
        });
    }

    fn is_usable(&self, at: usize, deadline: i64) -> bool {
        self.added_by_node[at] == UNUSED
            && self.optional[at].start <= deadline
            && self.current.latest_start <= self.optional[at].end
    }

    /// Makes a move, and returns whether a linearization may still follow.
    fn advance(&mut self, next: Move, effect: Effect<State>) -> bool {
        let before = self.current;
        let Some(state) = self.states.step(before.state, effect) else {
            return false;
        };
        match next {
            Move::Required(at) => {
                if effect.is_write() && self.mode != Mode::Exhaustive && !self.states.has_appends() {
                    self.take_hidden_writes(at);
                }
                self.take(at);
            }
            // An optional operation that changes nothing is of no use.
            _ if state == before.state => return false,
            Move::Optional(at) if self.mode != Mode::Relaxed => {
                self.current.usage = self.usages.len();
                self.added_by_node[at] = self.current.usage;
                self.usages.push((before.usage, at));
            }
            _ => {}
        }
        self.current.state = state;
        self.take_reads();
        self.current.is_speculative = self.current.taken_count == before.taken_count;
        if self.states.has_appends() {
            self.can_reach_next_read()
        } else {
            state == before.state || self.can_restore(before.state)
        }
    }

    fn take(&mut self, at: usize) {
        for list in [
            &mut self.by_start,
            &mut self.by_end,
            &mut self.consumers,
            &mut self.producers,
        ] {
            list.remove(at);
        }
        self.taken.push(at);
        self.current.taken_count += 1;
        self.current.hash ^= zobrist(at);
        self.current.latest_start = self.current.latest_start.max(self.required[at].start);
    }

    fn return_to(&mut self, earlier: Configuration) {
        for at in self.taken.drain(earlier.taken_count..).rev() {
            for list in [
                &mut self.by_start,
                &mut self.by_end,
                &mut self.consumers,
                &mut self.producers,
            ] {
                list.restore(at);
            }
        }
        while self.current.usage != earlier.usage {
            let (parent, at) = self.usages[self.current.usage];
            self.current.usage = parent;
            self.added_by_node[at] = UNUSED;
        }
        self.current = earlier;
    }

    /// Takes the available reads and mismatches that fit the current state.
    fn take_reads(&mut self) {
        let mut next = self.by_start.first(ONLY_LIST);
        while let Some(at) = next.filter(|at| self.required[*at].start <= self.deadline()) {
            let effect = self.required[at].effect;
            if effect.is_read_only()
                && self.states.step(self.current.state, effect).is_some()
                && self.keeps_optional_usable(at)
            {
                self.take(at);
            }
            self.steps += 1;
            next = self.by_start.after(at);
        }
    }

    /// Takes, just before `write` hides them, all available writes whose remaining reads are available too. Only a mismatch could
    /// have needed such a write later.
    fn take_hidden_writes(&mut self, write: usize) {
        let deadline = self.deadline();
        for at in self
            .started_by(deadline)
            .filter(|at| *at != write)
            .collect::<Vec<_>>()
        {
            let Effect::Write(state) = self.required[at].effect else {
                continue;
            };
            let is_available = |read: usize| {
                self.required[read].effect.is_read_only()
                    && self.required[read].start <= deadline
                    && self.keeps_optional_usable(read)
            };
            if self.keeps_optional_usable(at)
                && self.consumers.iter(state).all(is_available)
                && !self.optional_classes.contains_key(&Some(state))
            {
                self.take(at);
                while let Some(read) = self.consumers.first(state) {
                    self.take(read);
                }
            }
        }
    }

    /// Whether `state` can come back in time for the next operation that needs it.
    fn can_restore(&self, state: State) -> bool {
        self.consumers.first(state).is_none_or(|consumer| {
            let deadline = self.required[consumer].end;
            self.producers
                .first(state)
                .is_some_and(|at| self.required[at].start <= deadline)
                || self
                    .optional_producers
                    .iter(state)
                    .any(|at| self.is_usable(at, deadline))
        })
    }

    /// Whether the text that the next read returns begins with the current one, or with one that can be stored in time.
    fn can_reach_next_read(&self) -> bool {
        const LOOKAHEAD: usize = 64;
        let mut remaining = self
            .by_end
            .iter(ONLY_LIST)
            .take(LOOKAHEAD)
            .map(|at| &self.required[at]);
        remaining
            .find_map(|call| Some((call.effect.needed_value()?, call.end)))
            .is_none_or(|(wanted, deadline)| {
                let required = self.started_by(deadline).map(|at| &self.required[at]);
                let stored = required
                    .chain(&self.optional)
                    .filter_map(|call| call.effect.stored_value());
                [self.current.state]
                    .into_iter()
                    .chain(stored)
                    .any(|state| self.states.is_prefix(state, wanted))
            })
    }

    /// Records the current configuration, and returns whether it has to be explored. It does not if an earlier visit
    /// had used only a subset of the optional operations that are used now.
    fn record_visit(&mut self) -> bool {
        // The numbers below `required.len()` stand for operations. Each state has two of those that follow.
        let key = self.current.hash
            ^ zobrist(
                self.required.len() + 2 * self.current.state + usize::from(self.current.is_speculative),
            );
        let latest = self.latest_visits.get(&key).copied();
        for visit in std::iter::successors(latest, |visit| self.visits[*visit].previous) {
            // Walk up that visit's set. It is a subset if the walk joins the current set's path before it meets an
            // operation that is unused now.
            let mut node = self.visits[visit].usage;
            loop {
                self.steps += 1;
                let (parent, at) = self.usages[node];
                if node == UNUSED || self.added_by_node[at] == node {
                    return false;
                } else if self.added_by_node[at] == UNUSED {
                    break;
                }
                node = parent;
            }
        }
        self.latest_visits.insert(key, self.visits.len());
        self.visits.push(Visit {
            usage: self.current.usage,
            previous: latest,
        });
        true
    }
}

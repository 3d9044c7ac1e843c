//! The register as a state machine. All values that no operation can tell apart are one state.

use rustc_hash::FxHashMap;

use crate::symbol::{Symbol, Symbols};

/// What an operation with a given result requires of the register, and does to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Effect<V> {
    Read(V),
    /// A compare-and-set found another value than this.
    Differs(V),
    Write(V),
    /// The expected value, and the new one.
    Cas(V, V),
    /// Appends this text to the value.
    Concat(Symbol),
}

impl<V: Copy> Effect<V> {
    /// Whether the operation leaves the register unchanged.
    pub(super) const fn is_read_only(self) -> bool {
        matches!(self, Self::Read(_) | Self::Differs(_))
    }

    pub(super) const fn is_write(self) -> bool {
        matches!(self, Self::Write(_))
    }

    /// The value that the register must hold before the operation.
    pub(super) const fn needed_value(self) -> Option<V> {
        match self {
            Self::Read(value) | Self::Cas(value, _) => Some(value),
            _ => None,
        }
    }

    /// The value that the operation found the register to hold, or not to hold.
    pub(super) const fn compared_value(self) -> Option<V> {
        match self {
            Self::Differs(value) => Some(value),
            _ => self.needed_value(),
        }
    }

    pub(super) const fn stored_value(self) -> Option<V> {
        match self {
            Self::Write(value) | Self::Cas(_, value) => Some(value),
            _ => None,
        }
    }
}

pub(super) type State = usize;

/// Any value that no operation compares with, and that appending cannot turn into one.
const UNOBSERVED: State = 0;

pub(super) struct States<'a> {
    symbols: &'a Symbols,
    by_symbol: FxHashMap<Symbol, State>,
    /// Only if there are appends.
    prefixes: Option<Prefixes>,
}

/// The prefixes of the observed texts, numbered as they are reached.
struct Prefixes {
    /// Sorted.
    texts: Vec<String>,
    /// For each state after [`UNOBSERVED`]: the first text with this prefix, and the length of the prefix.
    places: Vec<(usize, usize)>,
    by_place: FxHashMap<(usize, usize), State>,
    /// Caches the state that results from appending a suffix in a state.
    transitions: FxHashMap<(State, Symbol), State>,
}

impl Prefixes {
    fn state(&mut self, prefix: &str) -> State {
        let at = self.texts.partition_point(|text| text.as_str() < prefix);
        if !self.texts.get(at).is_some_and(|text| text.starts_with(prefix)) {
            return UNOBSERVED;
        }
        *self.by_place.entry((at, prefix.len())).or_insert_with(|| {
            self.places.push((at, prefix.len()));
            self.places.len()
        })
    }

    fn text(&self, state: State) -> Option<&str> {
        let (at, length) = self.places[state.checked_sub(1)?];
        Some(&self.texts[at][..length])
    }
}

impl<'a> States<'a> {
    pub(super) fn new(symbols: &'a Symbols, effects: impl Iterator<Item = Effect<Symbol>>) -> Self {
        let (mut by_symbol, mut has_appends) = (FxHashMap::default(), false);
        for effect in effects {
            has_appends |= matches!(effect, Effect::Concat(_));
            if let Some(value) = effect.compared_value() {
                let next = by_symbol.len() + 1;
                by_symbol.entry(value).or_insert(next);
            }
        }
        let prefixes = has_appends.then(|| {
            let mut texts: Vec<_> = by_symbol
                .keys()
                .map(|value| symbols.text(*value).into_owned())
                .collect();
            texts.sort_unstable();
            Prefixes {
                texts,
                places: Vec::new(),
                by_place: FxHashMap::default(),
                transitions: FxHashMap::default(),
            }
        });
        Self {
            symbols,
            by_symbol,
            prefixes,
        }
    }

    pub(super) const fn has_appends(&self) -> bool {
        self.prefixes.is_some()
    }

    /// The number of states so far; appending adds more.
    pub(super) fn count(&self) -> usize {
        1 + self
            .prefixes
            .as_ref()
            .map_or(self.by_symbol.len(), |prefixes| prefixes.places.len())
    }

    pub(super) fn cached_transitions(&self) -> usize {
        self.prefixes
            .as_ref()
            .map_or(0, |prefixes| prefixes.transitions.len())
    }

    pub(super) fn state_of(&mut self, value: Symbol) -> State {
        match &mut self.prefixes {
            Some(prefixes) => prefixes.state(&self.symbols.text(value)),
            None => self.by_symbol.get(&value).copied().unwrap_or(UNOBSERVED),
        }
    }

    pub(super) fn effect(&mut self, effect: Effect<Symbol>) -> Effect<State> {
        match effect {
            Effect::Read(value) => Effect::Read(self.state_of(value)),
            Effect::Differs(value) => Effect::Differs(self.state_of(value)),
            Effect::Write(value) => Effect::Write(self.state_of(value)),
            Effect::Cas(expected, new) => Effect::Cas(self.state_of(expected), self.state_of(new)),
            Effect::Concat(suffix) => Effect::Concat(suffix),
        }
    }

    /// The next state; none if the effect is impossible in this one.
    pub(super) fn step(&mut self, state: State, effect: Effect<State>) -> Option<State> {
        match effect {
            Effect::Read(value) => (state == value).then_some(state),
            Effect::Differs(value) => (state != value).then_some(state),
            Effect::Write(value) => Some(value),
            Effect::Cas(expected, new) => (state == expected).then_some(new),
            Effect::Concat(suffix) => {
                let prefixes = self.prefixes.as_mut()?;
                if let Some(&next) = prefixes.transitions.get(&(state, suffix)) {
                    return Some(next);
                }
                let text = prefixes
                    .text(state)
                    .map(|text| [text, &self.symbols.text(suffix)].concat());
                let next = text.map_or(UNOBSERVED, |text| prefixes.state(&text));
                prefixes.transitions.insert((state, suffix), next);
                Some(next)
            }
        }
    }

    /// Whether appending could turn `from` into `to`.
    pub(super) fn is_prefix(&self, from: State, to: State) -> bool {
        let texts = self
            .prefixes
            .as_ref()
            .and_then(|prefixes| prefixes.text(from).zip(prefixes.text(to)));
        texts.is_some_and(|(from, to)| to.starts_with(from))
    }
}

//! The names of the layers, and a value for each layer.

use std::ops::{Index, IndexMut};

use serde::{Deserialize, Serialize};

use crate::{Operation, ParseIdError};

/// Names a layer. [`PlatformConfig`](crate::PlatformConfig) says which ones a platform has, and where a task goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum Layer {
    /// Takes additions.
    Add,
    /// Takes subtractions.
    Sub,
    /// Takes multiplications.
    Mul,
    /// Takes divisions.
    Div,
    /// Takes the calls of all functions that have no layer of their own.
    Call,
    /// Takes everything.
    Shared,
    /// Takes the calls of one function: `fn0`, `fn1`. The number is below [`Layer::MAX_FUNCTIONS`].
    Function(u8),
}

impl Layer {
    /// The layers of the arithmetic operators.
    pub const OPERATORS: [Self; 4] = [Self::Add, Self::Sub, Self::Mul, Self::Div];
    /// One for each of [`Operation::TASKS`].
    pub const PER_OPERATION: [Self; 5] = [Self::Add, Self::Sub, Self::Mul, Self::Div, Self::Call];
    /// All but those of single functions, in the order of their indices.
    pub const NAMED: [Self; 6] = [
        Self::Add,
        Self::Sub,
        Self::Mul,
        Self::Div,
        Self::Call,
        Self::Shared,
    ];
    /// The most layers of single functions. A certificate has one byte for the index of its layer.
    pub const MAX_FUNCTIONS: usize = 256 - Self::NAMED.len();

    /// Its number in certificates and packets, below 256.
    pub const fn index(self) -> usize {
        match self {
            Self::Add => 0,
            Self::Sub => 1,
            Self::Mul => 2,
            Self::Div => 3,
            Self::Call => 4,
            Self::Shared => 5,
            Self::Function(number) => Self::NAMED.len() + number as usize,
        }
    }

    /// The reverse of [`Layer::index`].
    pub fn from_index(index: usize) -> Option<Self> {
        match index.checked_sub(Self::NAMED.len()) {
            Some(number) => Self::of_function(number),
            None => Some(Self::NAMED[index]),
        }
    }

    /// The layer of the function with this number; none from [`Layer::MAX_FUNCTIONS`] on.
    pub fn of_function(number: usize) -> Option<Self> {
        (number < Self::MAX_FUNCTIONS).then_some(Self::Function(number as u8))
    }

    /// The layer that is displayed as `name`.
    pub fn from_name(name: &str) -> Option<Self> {
        if name == "shared" {
            return Some(Self::Shared);
        }
        match name.strip_prefix("fn") {
            // The comparison rejects other spellings of the number, such as `fn01` and `fn+1`.
            Some(number) => Self::of_function(number.parse().ok()?).filter(|layer| layer.to_string() == name),
            None => Operation::from_name(name).map(Self::from),
        }
    }

    /// The operation of all its tasks; none if it takes every operation.
    pub const fn operation(self) -> Option<Operation> {
        match self {
            Self::Add => Some(Operation::Add),
            Self::Sub => Some(Operation::Sub),
            Self::Mul => Some(Operation::Mul),
            Self::Div => Some(Operation::Div),
            Self::Call | Self::Function(_) => Some(Operation::Call),
            Self::Shared => None,
        }
    }

    /// Whether its sets can compute tasks of `operation`.
    pub fn serves(self, operation: Operation) -> bool {
        self.operation().is_none_or(|own| own == operation)
    }
}

impl From<Operation> for Layer {
    fn from(operation: Operation) -> Self {
        Self::PER_OPERATION[operation.index()]
    }
}

impl std::fmt::Display for Layer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Function(number) => write!(f, "fn{number}"),
            _ => f.write_str(self.operation().map_or("shared", Operation::name)),
        }
    }
}

impl std::str::FromStr for Layer {
    type Err = ParseIdError;
    fn from_str(text: &str) -> Result<Self, ParseIdError> {
        Self::from_name(text).ok_or(ParseIdError {
            expected: "a layer such as `add`, `call`, `shared` or `fn3`",
        })
    }
}

crate::text::text_serde!(Layer);

/// A value for every layer, which is the default until it is changed. It is stored as an array, by [`Layer::index`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent, bound(deserialize = "T: Default + Deserialize<'de>"))]
pub struct ByLayer<T> {
    values: Vec<T>,
    /// What indexing refers to for a layer beyond `values`.
    #[serde(skip)]
    default: T,
}

impl<T> ByLayer<T> {
    /// The values up to the last layer that was changed.
    pub fn iter(&self) -> impl Iterator<Item = (Layer, &T)> {
        (0..).map_while(Layer::from_index).zip(&self.values)
    }
}

impl<T> Index<Layer> for ByLayer<T> {
    type Output = T;
    fn index(&self, layer: Layer) -> &T {
        self.values.get(layer.index()).unwrap_or(&self.default)
    }
}

impl<T: Default> IndexMut<Layer> for ByLayer<T> {
    fn index_mut(&mut self, layer: Layer) -> &mut T {
        if self.values.len() <= layer.index() {
            self.values.resize_with(layer.index() + 1, T::default);
        }
        &mut self.values[layer.index()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_layer_has_one_name_and_one_byte() {
        let layers: Vec<Layer> = (0..).map_while(Layer::from_index).collect();
        assert_eq!(layers.len(), 256);
        for (index, layer) in layers.iter().enumerate() {
            assert_eq!(layer.index(), index);
            assert_eq!(Layer::from_name(&layer.to_string()), Some(*layer));
        }

        let first: Vec<String> = layers[..7].iter().map(Layer::to_string).collect();
        assert_eq!(first, ["add", "sub", "mul", "div", "call", "shared", "fn0"]);
        for name in ["fn", "fn01", "fn+1", "fn250", "+"] {
            assert_eq!(Layer::from_name(name), None, "{name}");
        }
    }
}

//! The operations.

use serde::{Deserialize, Serialize};

/// What a task computes: an arithmetic operator (the report's `k = {+, -, *, /}`), or a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Operation {
    /// Addition, `+`.
    Add,
    /// Subtraction, `-`.
    Sub,
    /// Multiplication, `*`.
    Mul,
    /// Division, `/`.
    Div,
    /// A call of a user's function.
    Call,
}

impl Operation {
    /// The arithmetic operators, in the order of the layers.
    pub const ALL: [Self; 4] = [Self::Add, Self::Sub, Self::Mul, Self::Div];
    /// The operations that a task can have.
    pub const TASKS: [Self; 5] = [Self::Add, Self::Sub, Self::Mul, Self::Div, Self::Call];

    /// The character a user types; for a call, the parenthesis after the name.
    pub const fn symbol(self) -> char {
        match self {
            Self::Add => '+',
            Self::Sub => '-',
            Self::Mul => '*',
            Self::Div => '/',
            Self::Call => '(',
        }
    }

    /// The name used in ids, files and metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Add => "add",
            Self::Sub => "sub",
            Self::Mul => "mul",
            Self::Div => "div",
            Self::Call => "call",
        }
    }

    /// The reverse of [`Operation::name`].
    pub fn from_name(name: &str) -> Option<Self> {
        Self::TASKS.into_iter().find(|operation| operation.name() == name)
    }

    /// Parses the symbol or the name of an arithmetic operator.
    pub fn from_symbol_or_name(text: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|operation| operation.name() == text || text.chars().eq([operation.symbol()]))
    }

    /// Position in [`Operation::TASKS`]. Jobs are signed and sent with it.
    pub const fn index(self) -> usize {
        match self {
            Self::Add => 0,
            Self::Sub => 1,
            Self::Mul => 2,
            Self::Div => 3,
            Self::Call => 4,
        }
    }
}

impl std::fmt::Display for Operation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

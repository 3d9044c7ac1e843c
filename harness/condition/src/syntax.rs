//! The syntax tree of a condition.

use serde::{Deserialize, Serialize};
use tally_base::Span;

/// An expression and its place in the text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expr<'a> {
    /// All of it, without enclosing parentheses.
    pub span: Span,
    /// Its operator or the name of its function; otherwise the same as `span`.
    pub head: Span,
    /// What it is.
    pub kind: Kind<'a>,
}

/// The forms of an expression, from the weakest binding to the strongest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind<'a> {
    /// `a || b`, `a or b`.
    Any(Vec<Expr<'a>>),
    /// `a && b`, `a and b`.
    All(Vec<Expr<'a>>),
    /// `!a`, `not a`.
    Not(Box<Expr<'a>>),
    /// `a < b`.
    Compare(Box<Expr<'a>>, Comparator, Box<Expr<'a>>),
    /// `a contains b`.
    Contains(Box<Expr<'a>>, Box<Expr<'a>>),
    /// `a matches b`.
    Matches(Box<Expr<'a>>, Box<Expr<'a>>),
    /// `a + b`, with one of `+ - * /`.
    Arithmetic(Box<Expr<'a>>, char, Box<Expr<'a>>),
    /// `-a`.
    Negative(Box<Expr<'a>>),
    /// `name(argument)`.
    Call(&'a str, Box<Expr<'a>>),
    /// `status`, `row.user-id`.
    Name(&'a str),
    /// A string in single or double quotes.
    Text(String),
    /// A number as written, with its unit if it has one: `201`, `1.5s`, `99%`.
    Number(&'a str),
}

/// How two sides compare.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Comparator {
    /// `<`
    #[serde(rename = "<")]
    Less,
    /// `<=`
    #[serde(rename = "<=")]
    AtMost,
    /// `>`
    #[serde(rename = ">")]
    Greater,
    /// `>=`
    #[serde(rename = ">=")]
    AtLeast,
    /// `==`
    #[serde(rename = "==")]
    Equal,
    /// `!=`
    #[serde(rename = "!=")]
    NotEqual,
}

impl Comparator {
    pub(crate) const ALL: [Self; 6] = [
        Self::Less,
        Self::AtMost,
        Self::Greater,
        Self::AtLeast,
        Self::Equal,
        Self::NotEqual,
    ];

    /// The comparator that holds exactly when this one does not.
    pub const fn negated(self) -> Self {
        match self {
            Self::Less => Self::AtLeast,
            Self::AtMost => Self::Greater,
            Self::Greater => Self::AtMost,
            Self::AtLeast => Self::Less,
            Self::Equal => Self::NotEqual,
            Self::NotEqual => Self::Equal,
        }
    }

    /// The operator as written in a file.
    pub const fn symbol(self) -> &'static str {
        match self {
            Self::Less => "<",
            Self::AtMost => "<=",
            Self::Greater => ">",
            Self::AtLeast => ">=",
            Self::Equal => "==",
            Self::NotEqual => "!=",
        }
    }

    /// Whether `left` and `right` compare this way; false for NaN.
    pub fn holds(self, left: f64, right: f64) -> bool {
        match self {
            Self::Less => left < right,
            Self::AtMost => left <= right,
            Self::Greater => left > right,
            Self::AtLeast => left >= right,
            Self::Equal => left == right,
            Self::NotEqual => left != right && !left.is_nan() && !right.is_nan(),
        }
    }
}

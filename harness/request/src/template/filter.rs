//! The filters of a placeholder: `{{ id | base64 }}`, `{{ page | plus(1) }}`, `{{ items | pick }}`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::cell::{Cell, CellType};
use crate::decode::{html_decode, url_decode};
use crate::error::{ParseError, suggest};
use crate::generated::Random;
use crate::json::Json;
use crate::location::encode_value;
use crate::scope::{Bound, Name, Scope, Values};

/// `append` keeps this many elements, the newest, so that a user's memory does not grow with the length of the run.
const MAX_APPENDED: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Base64,
    Url,
    Json,
    Raw,
    UrlDecode,
    HtmlDecode,
    Pick,
    Plus,
    Times,
    Mod,
    Append,
    Without,
    /// Written as `item.id`.
    Field,
}

const NAMES: [(&str, Operation); 12] = [
    ("base64", Operation::Base64),
    ("url", Operation::Url),
    ("json", Operation::Json),
    ("raw", Operation::Raw),
    ("urldecode", Operation::UrlDecode),
    ("htmldecode", Operation::HtmlDecode),
    ("pick", Operation::Pick),
    ("plus", Operation::Plus),
    ("times", Operation::Times),
    ("mod", Operation::Mod),
    ("append", Operation::Append),
    ("without", Operation::Without),
];

/// A filter as written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Filter {
    pub(super) operation: Operation,
    argument: String,
    /// What the argument names, and where; none for a constant.
    pub(super) name: Option<(Name, usize)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct BoundFilter {
    pub(super) operation: Operation,
    argument: Bound,
    seed: u64,
}

impl Filter {
    pub(super) fn field(path: &str) -> Self {
        Self {
            operation: Operation::Field,
            argument: path.to_owned(),
            name: None,
        }
    }

    /// Reads the `word` at `start` of a template.
    pub(super) fn parse(word: &str, start: usize) -> Result<Self, ParseError> {
        use Operation::{Append, Mod, Plus, Times, Without};
        let invalid = |what: &str, help: String| {
            ParseError::new(
                start,
                start + word.len(),
                format!("`{}` {what}", word.escape_debug()),
                help,
            )
        };
        let call = word.strip_suffix(')').and_then(|call| call.split_once('('));
        let (head, inside) = call.unwrap_or((word, ""));
        let Some((_, operation)) = NAMES.into_iter().find(|(name, _)| *name == head) else {
            return Err(invalid(
                "is no filter",
                suggest(head, &NAMES.map(|(name, _)| name), ""),
            ));
        };
        let argument = inside.trim();
        let name = match (
            matches!(operation, Plus | Times | Mod | Append | Without),
            argument,
        ) {
            (false, "") => None,
            (false, _) => return Err(invalid("takes no argument", format!("write `{head}`"))),
            (true, _) if argument.parse::<i64>().is_ok() => None,
            (true, _) if argument.starts_with(char::is_alphabetic) => {
                let at = start + word.len() - 1 - inside.trim_start().len();
                Some((Name::parse(argument, at)?, at))
            }
            (true, _) => {
                return Err(invalid(
                    "needs an integer or a variable",
                    format!("write `{head}(2)`"),
                ));
            }
        };
        Ok(Self {
            operation,
            argument: argument.to_owned(),
            name,
        })
    }

    pub(super) fn bind(&self, scope: &Scope) -> Result<BoundFilter, ParseError> {
        Ok(BoundFilter {
            operation: self.operation,
            argument: match &self.name {
                Some((name, at)) => name.bind(scope, *at, at + self.argument.len())?,
                None => Bound::Text(self.argument.clone()),
            },
            seed: if self.operation == Operation::Pick {
                scope.draws.next_seed()
            } else {
                0
            },
        })
    }
}

impl BoundFilter {
    /// Whether it does the same for every request.
    pub(super) fn is_fixed(&self) -> bool {
        self.operation != Operation::Pick && matches!(self.argument, Bound::Text(_))
    }

    /// Whether it replaces the escaping of its context.
    pub(super) const fn escapes(&self) -> bool {
        matches!(self.operation, Operation::Url | Operation::Json | Operation::Raw)
    }

    /// The filtered value; null if the filter does not apply to it.
    pub(super) fn apply(&self, value: &Cell, values: &Values<'_>) -> Cell {
        let (text, argument) = (value.text(), self.argument.cell(values));
        let plain = |text: String| Some(Cell::new(text, CellType::Untyped));
        let calculate = |operation: fn(i128, i128) -> Option<i128>| {
            plain(operation(text.parse().ok()?, argument.text().parse().ok()?)?.to_string())
        };
        let list = |items: &[Cell]| {
            let items: Vec<String> = items.iter().map(Cell::to_json).collect();
            Cell::new(format!("[{}]", items.join(",")), CellType::Json)
        };
        let result = match self.operation {
            Operation::Base64 => plain(STANDARD.encode(text)),
            Operation::Url => plain(encode_value(text).into_owned()),
            Operation::Json => plain(super::escaped(text)),
            Operation::Raw => plain(text.to_owned()),
            Operation::UrlDecode => plain(url_decode(text)),
            Operation::HtmlDecode => plain(html_decode(text)),
            Operation::Plus => calculate(i128::checked_add),
            Operation::Times => calculate(i128::checked_mul),
            Operation::Mod => calculate(i128::checked_rem_euclid),
            Operation::Field => Json::parse(text).map(|json| Cell::of_json(json.field(argument.text()))),
            Operation::Pick => Json::parse(text)
                .map(|json| Cell::of_json(Random::new(self.seed, values.draw).pick(json.elements()))),
            Operation::Append => value.elements().map(|mut items| {
                items.push(argument);
                list(&items[items.len().saturating_sub(MAX_APPENDED)..])
            }),
            Operation::Without => value.elements().map(|mut items| {
                items.retain(|item| item.text() != argument.text());
                list(&items)
            }),
        };
        result.unwrap_or_else(|| Cell::empty(CellType::Null))
    }
}

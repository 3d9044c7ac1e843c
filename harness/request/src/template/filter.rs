//! The filters of a placeholder: `{{ id | base64 }}`, `{{ page | plus(1) }}`, `{{ items | pick }}`.

use super::binary::{Algorithm, Encoding};
use crate::cell::{Cell, CellType};
use crate::decode::{html_decode, url_decode};
use crate::error::{ParseError, suggest};
use crate::generated::Random;
use crate::json::Json;
use crate::location::encode_value;
use crate::scope::{Bound, Name, Scope, Values};

/// By default `append` keeps this many elements, the newest, so that a user's memory does not grow with the length of the run.
const DEFAULT_LIST_LIMIT: usize = 100;
/// The highest limit that `append(item, LIMIT)` accepts.
const MAX_LIST_LIMIT: usize = 10_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Encode(Encoding),
    Decode(Encoding),
    Digest(Algorithm),
    /// Its argument is the key.
    Hmac(Algorithm),
    Url,
    Json,
    Raw,
    UrlDecode,
    HtmlDecode,
    Pick,
    Plus,
    Times,
    Mod,
    /// With the number of elements that it keeps.
    Append(usize),
    Without,
    /// From one character up to another; a negative position counts from the end.
    Slice(i64, i64),
    Date,
    Div,
    Default,
    /// Written as `item.id`.
    Field,
}

/// The filters by name. Parsing replaces the numbers in `Slice` and `Append` with those that the user gives.
const NAMES: [(&str, Operation); 26] = [
    ("div", Operation::Div),
    ("default", Operation::Default),
    ("slice", Operation::Slice(0, 0)),
    ("date", Operation::Date),
    ("base64", Operation::Encode(Encoding::Base64)),
    ("base64url", Operation::Encode(Encoding::Base64Url)),
    ("hex", Operation::Encode(Encoding::Hex)),
    ("base64decode", Operation::Decode(Encoding::Base64)),
    ("hexdecode", Operation::Decode(Encoding::Hex)),
    ("sha1", Operation::Digest(Algorithm::Sha1)),
    ("sha256", Operation::Digest(Algorithm::Sha256)),
    ("sha512", Operation::Digest(Algorithm::Sha512)),
    ("hmac_sha1", Operation::Hmac(Algorithm::Sha1)),
    ("hmac_sha256", Operation::Hmac(Algorithm::Sha256)),
    ("hmac_sha512", Operation::Hmac(Algorithm::Sha512)),
    ("url", Operation::Url),
    ("json", Operation::Json),
    ("raw", Operation::Raw),
    ("urldecode", Operation::UrlDecode),
    ("htmldecode", Operation::HtmlDecode),
    ("pick", Operation::Pick),
    ("plus", Operation::Plus),
    ("times", Operation::Times),
    ("mod", Operation::Mod),
    ("append", Operation::Append(DEFAULT_LIST_LIMIT)),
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
    /// The path within the argument: `price` in `plus(item.price)`.
    field: Option<String>,
    /// The random seed of `pick`; 0 for other filters.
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
        use Operation::{Append, Div, Hmac, Mod, Plus, Times, Without};
        let invalid = |what: &str, help: String| {
            ParseError::new(
                start,
                start + word.len(),
                format!("`{}` {what}", word.escape_debug()),
                help,
            )
        };
        let call = word.strip_suffix(')').and_then(|call| call.split_once('('));
        let (filter_name, in_parentheses) = call.unwrap_or((word, ""));
        let Some((_, mut operation)) = NAMES.into_iter().find(|(name, _)| *name == filter_name) else {
            return Err(invalid(
                "is no filter",
                suggest(filter_name, &NAMES.map(|(name, _)| name), ""),
            ));
        };

        let mut argument = in_parentheses.trim();
        if let Append(kept) = &mut operation
            && let Some((item, count)) = argument.rsplit_once(',')
            && let Ok(count) = count.trim().parse()
        {
            if !(1..=MAX_LIST_LIMIT).contains(&count) {
                let limit = format!("must keep 1 to {MAX_LIST_LIMIT} elements");
                return Err(invalid(&limit, "put a longer list into `data`".into()));
            }
            argument = item.trim_end();
            *kept = count;
        }

        let mut name = None;
        match operation {
            Operation::Slice(..) => {
                operation = parse_slice(argument)
                    .ok_or_else(|| invalid("needs one or two positions", "write `slice(0, 7)`".into()))?;
            }
            Operation::Default => {
                let text = super::quoted(argument)
                    .or_else(|| crate::number::is_number(argument).then_some(argument));
                argument = text.ok_or_else(|| {
                    invalid(
                        "needs a number or a quoted text",
                        "write `default('blue')`".into(),
                    )
                })?;
            }
            Operation::Date => {
                // Formatting an arbitrary time validates the format.
                let format = super::quoted(argument).filter(|format| date("0", format).is_some());
                argument = format.ok_or_else(|| {
                    invalid("needs a format of strftime", "write `date('%Y-%m-%d')`".into())
                })?;
            }
            // An integer is a constant, so there is no name to resolve.
            Plus | Times | Div | Mod | Append(_) | Without if argument.parse::<i64>().is_ok() => {}
            // The message does not quote the filter, which may have the key in it.
            Hmac(_) if !argument.starts_with(char::is_alphabetic) => {
                return Err(ParseError::new(
                    start,
                    start + filter_name.len(),
                    format!("`{filter_name}` needs the name of its key"),
                    format!(
                        "write `{filter_name}(env.KEY)`, or name a variable or a column; a key that is written here would be stored with the run"
                    ),
                ));
            }
            Plus | Times | Div | Mod | Append(_) | Without | Hmac(_) => {
                if !argument.starts_with(char::is_alphabetic) {
                    return Err(invalid(
                        "needs an integer or a variable",
                        format!("write `{filter_name}(2)`"),
                    ));
                }
                // The offset of the argument, counted back from the closing parenthesis.
                let at = start + word.len() - 1 - in_parentheses.trim_start().len();
                let (variable, _field_path) = Name::split_field(argument);
                name = Some((Name::parse(variable, at)?, at));
            }
            _ if argument.is_empty() => {}
            _ => return Err(invalid("takes no argument", format!("write `{filter_name}`"))),
        }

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
            field: if self.name.is_some() {
                let (_variable, field_path) = Name::split_field(&self.argument);
                field_path.map(str::to_owned)
            } else {
                None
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
    pub(super) const fn overrides_escaping(&self) -> bool {
        matches!(self.operation, Operation::Url | Operation::Json | Operation::Raw)
    }

    /// Whether the filter is a digest or an HMAC.
    pub(super) const fn is_hash(&self) -> bool {
        matches!(self.operation, Operation::Digest(_) | Operation::Hmac(_))
    }

    /// The filtered value; null if the filter does not apply to it.
    pub(super) fn apply(&self, value: &Cell, values: &Values<'_>) -> Cell {
        let text = value.text();
        let mut argument = self.argument.cell(values);
        if let Some(path) = &self.field {
            argument = Cell::of_json(Json::parse(argument.text()).and_then(|json| json.field(path)));
        }

        let untyped = |text: String| Some(Cell::new(text, CellType::Untyped));
        let calculate = |operation: fn(i128, i128) -> Option<i128>| {
            let left = text.parse().ok()?;
            let right = argument.text().parse().ok()?;
            untyped(operation(left, right)?.to_string())
        };
        let list = |items: &[Cell]| {
            let items: Vec<String> = items.iter().map(Cell::to_json).collect();
            Cell::new(format!("[{}]", items.join(",")), CellType::Json)
        };
        let result = match self.operation {
            Operation::Digest(_) | Operation::Hmac(_) if value.kind() == CellType::Null => None,
            Operation::Digest(algorithm) => Some(algorithm.digest(value)),
            Operation::Hmac(algorithm) => Some(algorithm.hmac(&argument, value)),
            Operation::Encode(encoding) => Some(encoding.encode(value)),
            Operation::Decode(encoding) => encoding.decode(text),
            Operation::Url => untyped(encode_value(text).into_owned()),
            Operation::Json => untyped(escape_json(text)),
            Operation::Raw => untyped(text.to_owned()),
            Operation::UrlDecode => untyped(url_decode(text)),
            Operation::HtmlDecode => untyped(html_decode(text)),
            Operation::Slice(from, to) => untyped(slice(text, from, to)),
            Operation::Date => date(text, argument.text()).and_then(untyped),
            Operation::Plus => calculate(i128::checked_add),
            Operation::Times => calculate(i128::checked_mul),
            Operation::Div => calculate(i128::checked_div_euclid),
            Operation::Default => Some(if text.is_empty() { argument } else { value.clone() }),
            Operation::Mod => calculate(i128::checked_rem_euclid),
            Operation::Field => Json::parse(text).map(|json| Cell::of_json(json.field(argument.text()))),
            Operation::Pick => Json::parse(text)
                .map(|json| Cell::of_json(Random::new(self.seed, values.draw).pick(json.elements()))),
            Operation::Append(kept) => value.elements().map(|mut items| {
                items.push(argument);
                list(&items[items.len().saturating_sub(kept)..])
            }),
            Operation::Without => value.elements().map(|mut items| {
                items.retain(|item| item.text() != argument.text());
                list(&items)
            }),
        };
        result.unwrap_or_else(|| Cell::empty(CellType::Null))
    }
}

fn parse_slice(arguments: &str) -> Option<Operation> {
    let positions: Option<Vec<i64>> = arguments
        .split(',')
        .map(|text| text.trim().parse().ok())
        .collect();
    match positions?[..] {
        [from] => Some(Operation::Slice(from, i64::MAX)),
        [from, to] => Some(Operation::Slice(from, to)),
        _ => None,
    }
}

fn slice(text: &str, from: i64, to: i64) -> String {
    let length = text.chars().count() as i64;
    let [from, to] = [from, to].map(|at| if at < 0 { (length + at).max(0) } else { at });
    text.chars().take(to as usize).skip(from as usize).collect()
}

/// Formats Unix seconds, or a time of RFC 3339, in UTC.
fn date(time: &str, format: &str) -> Option<String> {
    let time = match time.parse() {
        Ok(seconds) => jiff::Timestamp::from_second(seconds),
        Err(_) => time.parse(),
    };
    jiff::fmt::strtime::format(format, time.ok()?).ok()
}

/// Escapes `text` for use inside a JSON string.
pub(super) fn escape_json(text: &str) -> String {
    let quoted = serde_json::Value::from(text).to_string();
    quoted[1..quoted.len() - 1].to_owned()
}

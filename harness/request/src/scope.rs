//! The names that templates and checks can use, such as `id`, `row.user` and `env.TOKEN`, and how they get their values.
//!
//! A [`Name`] is parsed from text. Before a trial sends requests, the name is bound in a [`Scope`]: `env.TOKEN` becomes
//! its text, and `row.user` a column index. Each request then supplies its [`Values`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::cell::{Cell, CellType};
use crate::cookies::CookieJar;
use crate::error::{ParseError, closest, suggest};
use crate::generated::{Draws, Generator, Random};
use crate::schema::Schema;

/// The words that refer to a response, which a placeholder cannot read.
const RESPONSE_WORDS: [&str; 4] = ["json", "header", "answer", "response"];

/// A name as written: `id`, `row.user`, `env.TOKEN`, `port`, `port.redis`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Name {
    /// The request's unique id, which is the same wherever the request uses it: letters, digits and `-`.
    Id,
    /// The request's number in the trial, from 0.
    Number,
    /// The value captured from the request's response, for reading back.
    Captured,
    /// A column of the load's data file; without a name, the whole row.
    Row(String),
    /// A variable of the environment. Its value is in no record.
    Environment(String),
    /// The port of the named program that Tally starts, or of the first program if no name is given.
    Port(Option<String>),
    /// A folder of the trial's own, which stays while programs are killed and started again.
    Folder,
    /// A value that a scenario or a model sets.
    Variable(String),
    /// A cookie of the user; empty if it has none of that name.
    Cookie(String),
    /// A value that is generated wherever it appears.
    Generated(Generator),
    /// A text in quotes, to which filters are applied.
    Quoted(String),
}

/// What a trial knows before its first request.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    /// Columns of the data file, in its order; none if there is no file.
    pub columns: Arc<[String]>,
    /// Variables of the environment.
    pub environment: BTreeMap<String, String>,
    /// Whether unset environment variables read as `0` instead of being an error. Used when nothing will be sent.
    pub allows_unset_environment: bool,
    /// Ports of programs by name.
    pub ports: Vec<(String, u16)>,
    /// Whether a value captured from the response is available.
    pub has_capture: bool,
    /// See [`Name::Folder`]; none if no program is started.
    pub folder: Option<String>,
    /// The methods of a gRPC service.
    pub schema: Option<Schema>,
    /// The deadline of a gRPC call, which is sent to the server. Zero sends none.
    pub timeout: Duration,
    /// The names of the variables.
    pub variables: Vec<String>,
    /// Whether requests have a cookie jar.
    pub has_cookies: bool,
    /// Seeds the generated values.
    pub draws: Draws,
}

/// The values of one request.
#[derive(Clone, Copy, Debug)]
pub struct Values<'a> {
    /// See [`Name::Id`].
    pub id: &'a str,
    /// See [`Name::Number`].
    pub n: u64,
    /// Its row, in the order of [`Scope::columns`].
    pub row: &'a [Cell],
    /// See [`Name::Captured`]; empty without a response.
    pub captured: &'a str,
    /// In the order of [`Scope::variables`].
    pub variables: &'a [Cell],
    /// The cookies of its user.
    pub cookies: Option<&'a CookieJar>,
    /// Selects its generated values: the same number gives the same values.
    pub draw: u64,
}

impl Values<'_> {
    /// For templates and conditions without per-request values.
    pub const NONE: Self = Self {
        id: "",
        n: 0,
        row: &[],
        captured: "",
        variables: &[],
        cookies: None,
        draw: 0,
    };
}

/// A resolved name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Bound {
    Id,
    Number,
    Captured,
    Column(usize),
    /// All of these columns, as a JSON object.
    Row(Arc<[String]>),
    Text(String),
    Variable(usize),
    Cookie(String),
    /// With its seed.
    Generated(Generator, u64),
}

/// The name, built in or among `others`, that `word` is probably a misspelling of.
pub(crate) fn similar_name<'a>(word: &str, others: &[&'a str]) -> Option<&'a str> {
    let known = [
        "id", "n", "row", "env", "port", "folder", "captured", "uuid", "now", "random", "choice", "text",
    ];
    let first = word.split(['.', '(']).next().unwrap_or(word);
    closest(first, others.iter().copied().chain(known)).filter(|name| *name != first)
}

/// The error for a `word` at `start` that is neither built in nor among `others`.
pub(crate) fn unknown_name_error(word: &str, start: usize, others: &[&str]) -> ParseError {
    let help = match similar_name(word, others) {
        Some(name) => format!("did you mean `{name}`?"),
        None => "there is id, n, row.COLUMN, env.VARIABLE, port, folder, uuid, now, random(1, 9), choice('a', 'b'), text(8), and \
              what a step defines with `capture.NAME` or `set.NAME`; a [[program]] has node, index and its `vars`"
            .to_owned(),
    };
    ParseError::new(
        start,
        start + word.len(),
        format!("`{}` names nothing", word.escape_debug()),
        help,
    )
}

/// The names of `variables`, followed by `more`.
pub(crate) fn candidates<'a>(variables: &'a [String], more: &[&'a str]) -> Vec<&'a str> {
    variables
        .iter()
        .map(String::as_str)
        .chain(more.iter().copied())
        .collect()
}

fn is_identifier(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_alphabetic())
        && word.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_')
}

impl Name {
    /// The meaning of this name given the declared `variables`: a variable called `id` shadows [`Name::Id`].
    pub fn shadowed_by(&self, variables: &[String]) -> Self {
        if *self == Self::Id && variables.iter().any(|name| name == "id") {
            Self::Variable("id".to_owned())
        } else {
            self.clone()
        }
    }

    /// The variable that it names if one of that name is declared.
    pub fn as_variable(&self) -> Option<&str> {
        match self {
            Self::Variable(name) => Some(name),
            Self::Id => Some("id"),
            _ => None,
        }
    }

    /// Splits `item.owner.id` into a variable and the path of a field; any other word has no path.
    pub(crate) fn split_field(word: &str) -> (&str, Option<&str>) {
        let is_variable = |name: &str| {
            name != "cookie"
                && !RESPONSE_WORDS.contains(&name)
                && matches!(Self::parse(name, 0), Ok(Self::Variable(_)))
        };
        let is_key =
            |key: &str| !key.is_empty() && key.chars().all(|c| c.is_alphanumeric() || "_-@$".contains(c));
        match word.split_once('.') {
            Some((name, path)) if is_variable(name) && path.split('.').all(is_key) => (name, Some(path)),
            _ => (word, None),
        }
    }

    /// Reads a name that stands at `start` of its text.
    pub(crate) fn parse(word: &str, start: usize) -> Result<Self, ParseError> {
        let end = start + word.len();
        if let Some(generator) = Generator::parse(word) {
            let invalid = |help| {
                ParseError::new(
                    start,
                    end,
                    format!("`{word}` is not a valid generated value"),
                    help,
                )
            };
            return generator.map(Self::Generated).map_err(invalid);
        }

        let (first, rest) = word.split_once('.').map_or((word, None), |(a, b)| (a, Some(b)));
        match (first, rest) {
            ("id", None) => Ok(Self::Id),
            ("n", None) => Ok(Self::Number),
            ("captured", None) => Ok(Self::Captured),
            ("folder", None) => Ok(Self::Folder),
            ("port", rest) => Ok(Self::Port(rest.map(str::to_owned))),
            ("row", Some(column)) if !column.is_empty() => Ok(Self::Row(column.to_owned())),
            ("env", Some(variable)) if !variable.is_empty() => Ok(Self::Environment(variable.to_owned())),
            ("row", None) => Ok(Self::Row(String::new())),
            ("row", _) => Err(ParseError::new(
                start,
                end,
                "`row` needs a column",
                "write `row.user`",
            )),
            ("env", _) => Err(ParseError::new(
                start,
                end,
                "`env` needs a variable",
                "write `env.TOKEN`",
            )),
            ("cookie", Some(name)) if !name.is_empty() => Ok(Self::Cookie(name.to_owned())),
            _ if is_identifier(word) => Ok(Self::Variable(word.to_owned())),
            _ if RESPONSE_WORDS
                .iter()
                .any(|prefix| first.trim_start().starts_with(prefix)) =>
            {
                Err(ParseError::new(
                    start,
                    end,
                    "a placeholder cannot read a response",
                    "capture it in a step with `capture.order = \"json('$.id')\"`, and write the name of that variable",
                ))
            }
            _ => Err(unknown_name_error(word, start, &[])),
        }
    }

    /// Resolves the name in `scope`.
    pub(crate) fn bind(&self, scope: &Scope, start: usize, end: usize) -> Result<Bound, ParseError> {
        let invalid = |message: String, help: String| Err(ParseError::new(start, end, message, help));
        match &self.shadowed_by(&scope.variables) {
            Self::Id => Ok(Bound::Id),
            Self::Number => Ok(Bound::Number),
            Self::Quoted(text) => Ok(Bound::Text(text.clone())),
            Self::Variable(name) => {
                let index = scope.variables.iter().position(|known| known == name);
                index
                    .map(Bound::Variable)
                    .ok_or_else(|| unknown_name_error(name, start, &candidates(&scope.variables, &[])))
            }
            Self::Cookie(name) if scope.has_cookies => Ok(Bound::Cookie(name.clone())),
            Self::Cookie(_) => invalid(
                "there are no cookies here".into(),
                "only a load with `steps` or `login` has a cookie jar".into(),
            ),
            Self::Generated(generator) => Ok(Bound::Generated(
                generator.clone(),
                scope.draws.seed_of(generator),
            )),
            Self::Captured if scope.has_capture => Ok(Bound::Captured),
            Self::Captured => invalid(
                "nothing was captured".into(),
                "only the operations of a model have it; a step captures a variable with `capture.NAME`"
                    .into(),
            ),
            // A bare `row` is the only column, or else all columns as a JSON object.
            Self::Row(column) if column.is_empty() => {
                // A spreadsheet may add columns without a name.
                let named: Vec<usize> = (0..scope.columns.len())
                    .filter(|at| !scope.columns[*at].is_empty())
                    .take(2)
                    .collect();
                match named[..] {
                    [] => invalid(
                        "there is no row".into(),
                        "name a file with `data = \"users.csv\"`".into(),
                    ),
                    [only] => Ok(Bound::Column(only)),
                    _ => Ok(Bound::Row(Arc::clone(&scope.columns))),
                }
            }
            Self::Row(column) => {
                let index = scope.columns.iter().position(|name| name == column);
                let index = index.or_else(|| {
                    scope
                        .columns
                        .iter()
                        .position(|name| name.eq_ignore_ascii_case(column))
                });

                if let Some(index) = index {
                    return Ok(Bound::Column(index));
                }
                let known: Vec<&str> = scope.columns.iter().map(String::as_str).collect();
                let mut help = suggest(column, &known, "name a file with `data = \"users.csv\"`");
                if !known.is_empty() && closest(column, known.iter().copied()).is_none() {
                    help.push_str("; if the file has no header, name its `columns` in the load");
                }
                invalid(format!("there is no column `{}`", column.escape_debug()), help)
            }
            Self::Folder => match &scope.folder {
                Some(folder) => Ok(Bound::Text(folder.clone())),
                None => invalid(
                    "there is no folder".into(),
                    "only programs that Tally starts get one: add a `[[program]]`".into(),
                ),
            },
            Self::Environment(name) => match scope.environment.get(name) {
                Some(value) => Ok(Bound::Text(value.clone())),
                None if scope.allows_unset_environment => Ok(Bound::Text("0".to_owned())),
                None => invalid(
                    format!("the environment has no `{}`", name.escape_debug()),
                    format!("set it: `export {name}=...`"),
                ),
            },
            Self::Port(program) => {
                let known: Vec<&str> = scope.ports.iter().map(|(name, _)| name.as_str()).collect();
                let found = match program {
                    None => scope.ports.first(),
                    Some(program) => scope.ports.iter().find(|(name, _)| name == program),
                };
                match (found, program) {
                    (Some((_, port)), _) => Ok(Bound::Text(port.to_string())),
                    (None, None) => invalid(
                        "there is no port".into(),
                        "only programs that Tally starts get one: add a `[[program]]`".into(),
                    ),
                    (None, Some(program)) => invalid(
                        format!("no program is named `{}`", program.escape_debug()),
                        suggest(program, &known, "add a `[[program]]`"),
                    ),
                }
            }
        }
    }
}

impl Bound {
    /// The type of its value for a request.
    pub(crate) fn kind(&self, values: &Values<'_>) -> CellType {
        match self {
            Self::Column(index) => values.row.get(*index).map_or(CellType::Untyped, Cell::kind),
            Self::Variable(index) => values.variables.get(*index).map_or(CellType::Untyped, Cell::kind),
            Self::Generated(Generator::Text(..) | Generator::Characters(..), _) => CellType::String,
            Self::Row(_) => CellType::Json,
            _ => CellType::Untyped,
        }
    }

    /// Its value for a request, with its type.
    pub(crate) fn cell(&self, values: &Values<'_>) -> Cell {
        let mut text = String::new();
        self.write(values, &mut text);
        Cell::new(text, self.kind(values))
    }

    /// Its value for a request.
    pub(crate) fn write(&self, values: &Values<'_>, out: &mut String) {
        match self {
            Self::Id => out.push_str(values.id),
            Self::Number => {
                let _ = std::fmt::Write::write_fmt(out, format_args!("{}", values.n));
            }
            Self::Captured => out.push_str(values.captured),
            Self::Row(columns) => {
                let named = columns
                    .iter()
                    .zip(values.row)
                    // A spreadsheet may add columns without a name, whereas in JSON the empty key is a key.
                    .filter(|(name, cell)| !name.is_empty() || cell.kind() != CellType::Untyped)
                    .filter(|(_, cell)| !cell.is_missing());
                let members = named.map(|(name, cell)| {
                    format!("{}:{}", serde_json::Value::from(name.as_str()), cell.to_json())
                });
                out.extend(["{", &members.collect::<Vec<_>>().join(","), "}"]);
            }
            Self::Column(index) => out.push_str(values.row.get(*index).map_or("", Cell::text)),
            Self::Variable(index) => out.push_str(values.variables.get(*index).map_or("", Cell::text)),
            Self::Cookie(name) => out.extend(values.cookies.and_then(|jar| jar.get(name))),
            Self::Generated(generator, seed) => generator.write(Random::new(*seed, values.draw), out),
            Self::Text(text) => out.push_str(text),
        }
    }
}

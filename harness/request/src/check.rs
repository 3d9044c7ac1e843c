//! Conditions on a response, such as `status == 201 && json('$.key') == id`, and expressions that extract a value from one.
//!
//! A [`Check`] is the parsed syntax tree. Binding it gives a [`BoundCheck`], which is evaluated for each response. The
//! `asks_*` methods tell which parts of a response it reads.

mod absence;
mod clauses;
mod content;
mod evaluate;
mod expected;
mod parse;
mod placeholders;
mod vacuity;
mod value;

use std::time::Duration;

use regex::Regex;
use serde::{Deserialize, Serialize};

use crate::Status;
use crate::cell::Cell;
use crate::command::Syntax;
use crate::error::EvaluationError;
use crate::error::ParseError;
use crate::number::Number;
use crate::path::Path;
use crate::response::ResponseView;
use crate::schema::Call;
use crate::scope::{Bound, Name, Scope, Values, candidates, similar_name, unknown_name_error};
pub use absence::{JsonField, Presence};
pub use clauses::Clause;
use vacuity::Statuses;

/// A parsed condition.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Check {
    text: String,
    root: Node<Name>,
}

/// A condition with all names resolved except the response and the per-request values.
#[derive(Clone, Debug)]
pub struct BoundCheck {
    text: String,
    root: Node<Bound>,
}

/// Whether a response passes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CheckOutcome {
    /// The response passes.
    Passed,
    /// What was asked for is not there at all: `$.user` leads to nothing, or the status says so (404, 410).
    Gone(String),
    /// The response fails, with the reason: `status is 500, not 201`.
    Failed(String),
    /// The condition reads JSON, and the body is something else. It does not hold, even under `!` or with `count(...) == 0`.
    /// A 404 page or an empty body is [`Self::Gone`] instead if the condition needs a value to be there.
    NotJson(String),
    /// Tally cannot evaluate the condition: it cannot decode the body, or reached a limit of its own. The service is not to blame.
    Undecided(String),
}

impl PartialEq for Check {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Check {}

impl TryFrom<String> for Check {
    type Error = ParseError;

    /// Parses a condition from a record, syntax only: the record does not name the protocol, and the condition was validated
    /// earlier.
    fn try_from(text: String) -> Result<Self, ParseError> {
        let root = parse::parse(&text)?;
        Ok(Self { text, root })
    }
}

impl From<Check> for String {
    fn from(check: Check) -> Self {
        check.text
    }
}

impl Check {
    /// Reads a condition.
    ///
    /// # Errors
    /// The first mistake in it; a condition that is always true or always false is a mistake too.
    pub fn parse(text: &str) -> Result<Self, ParseError> {
        Self::parse_for(text, Statuses::Http)
    }

    /// Like [`Self::parse`], where there may have been no response, so that the status is 0.
    ///
    /// # Errors
    /// See [`Self::parse`].
    pub fn of_attempt(text: &str) -> Result<Self, ParseError> {
        Self::parse_for(text, Statuses::HttpOrNone)
    }

    /// Reads a condition on responses to gRPC calls, whose `status` is a name or a number from 0 to 16.
    ///
    /// # Errors
    /// See [`Self::parse`].
    pub fn of_grpc(text: &str) -> Result<Self, ParseError> {
        Self::parse_for(text, Statuses::Grpc)
    }

    /// Reads a condition on responses to commands, whose `status` is a name.
    ///
    /// # Errors
    /// See [`Self::parse`].
    pub fn of_commands(text: &str, syntax: Syntax) -> Result<Self, ParseError> {
        Self::parse_for(text, Statuses::Named(syntax))
    }

    fn parse_for(text: &str, statuses: Statuses) -> Result<Self, ParseError> {
        let root = parse::parse(text)?;
        // `statu == 200` is rejected for not depending on the response, but the misspelling is the more helpful error.
        let misspelled = || {
            let known_names = [&parse::NAMES[..], &parse::FUNCTIONS].concat();
            root.names().into_iter().find_map(|(name, start)| match name {
                Name::Variable(name) if similar_name(&name, &known_names).is_some() => {
                    Some(unknown_name_error(&name, start, &known_names))
                }
                _ => None,
            })
        };
        vacuity::check(&root, text, statuses).map_err(|error| misspelled().unwrap_or(error))?;
        Ok(Self {
            text: text.to_owned(),
            root,
        })
    }

    /// The condition as the user wrote it.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether `word` can name a variable: it means nothing else in a condition or a template.
    pub fn is_variable_name(word: &str) -> bool {
        matches!(Name::parse(word, 0), Ok(Name::Variable(_))) && !parse::is_keyword(word)
    }

    /// Whether it reads a response, and not only variables and cookies.
    pub fn asks_response(&self) -> bool {
        self.root.asks_response()
    }

    /// Whether it reads the body, its size or a header.
    pub fn asks_beyond_status(&self) -> bool {
        self.root.any(&mut |node| {
            matches!(
                node,
                Node::Body | Node::Size | Node::Header(_) | Node::Regex(_) | Node::Json(_) | Node::Count(_)
            )
        })
    }

    /// Whether it reads what the body contains, and not only its size.
    pub fn asks_body_content(&self) -> bool {
        self.root
            .any(&mut |node| matches!(node, Node::Body | Node::Regex(_) | Node::Json(_) | Node::Count(_)))
    }

    /// Whether it depends on the duration of the response.
    pub fn asks_duration(&self) -> bool {
        self.root.any(&mut |node| matches!(node, Node::ResponseTime))
    }

    /// Whether it is true or false, and not a value.
    pub const fn is_condition(&self) -> bool {
        self.root.is_condition()
    }

    /// Whether its value is the duration of the response.
    pub const fn is_duration(&self) -> bool {
        matches!(self.root, Node::ResponseTime)
    }

    /// The variables that are certainly set if it holds.
    pub fn required_variables(&self) -> Vec<String> {
        let mut found = Vec::new();
        let mut unvisited = vec![&self.root];
        while let Some(node) = unvisited.pop() {
            match node {
                Node::And(left, right) => unvisited.extend([&**left, right]),
                Node::Compare { left, right, .. } => {
                    // A nested condition may be false while the comparison holds, so it requires nothing.
                    unvisited.extend([&**left, right].into_iter().filter(|side| !side.is_condition()));
                }
                Node::Matches { left: inner, .. }
                | Node::Apply(Function::Field(_) | Function::Count, inner) => unvisited.push(inner),
                Node::Name { name, .. } => found.extend(name.as_variable().map(str::to_owned)),
                _ => {}
            }
        }
        found
    }

    pub fn names(&self) -> Vec<Name> {
        self.root.names().into_iter().map(|(name, _)| name).collect()
    }

    /// The names in the condition, each with its byte offset.
    pub fn located_names(&self) -> Vec<(Name, usize)> {
        self.root.names()
    }

    /// An error for each variable in it that is not among `known`, and for a placeholder in one of its strings.
    pub fn unknown_variables(&self, known: &[String]) -> Vec<ParseError> {
        let mut errors = self.root.unknown_variables(known);
        errors.extend(placeholders::find(&self.text, |name| match name {
            Name::Variable(name) => known.contains(name),
            // The conditions of roles and setup get their ports filled in before they are bound.
            Name::Port(_) => false,
            _ => true,
        }));
        errors
    }

    /// Whether it demands that something equals `id`, `n` or a variable, so that one response can satisfy it for one request only.
    pub fn singles_out_a_request(&self) -> bool {
        self.root.singles_out_a_request()
    }

    /// Resolves the names that are the same for all requests.
    ///
    /// # Errors
    /// If it contains an unknown name, or a string with a placeholder.
    pub fn bind(&self, scope: &Scope) -> Result<BoundCheck, ParseError> {
        // Placeholders that name a variable are reported by `unknown_variables`.
        if let Some(error) = placeholders::find(&self.text, |name| !matches!(name, Name::Variable(_))) {
            return Err(error);
        }

        Ok(BoundCheck {
            text: self.text.clone(),
            root: self.root.bind(scope)?,
        })
    }
}

impl BoundCheck {
    /// The condition as the user wrote it.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether it is true or false, and not a value.
    pub const fn is_condition(&self) -> bool {
        self.root.is_condition()
    }

    /// See [`Check::is_duration`].
    pub const fn is_duration(&self) -> bool {
        matches!(self.root, Node::ResponseTime)
    }

    /// Its value as a sample of a metric: a number, nanoseconds, or 1 and 0 for true and false. None if the response lacks it.
    ///
    /// # Errors
    /// If it cannot be evaluated, or is something else.
    pub fn sample(
        &self,
        view: &ResponseView<'_>,
        values: &Values<'_>,
    ) -> Result<Option<f64>, EvaluationError> {
        evaluate::sample(&self.root, view, values)
    }

    /// Whether it is just the value of a header that holds a URL.
    pub(crate) fn is_location(&self) -> bool {
        let names = ["location", "content-location"];
        matches!(&self.root, Node::Header(name) if names.iter().any(|known| name.eq_ignore_ascii_case(known)))
    }

    /// See [`Check::asks_response`].
    pub fn asks_response(&self) -> bool {
        self.root.asks_response()
    }

    /// Whether it says anything about the status.
    pub fn asks_status(&self) -> bool {
        self.root.any(&mut |node| matches!(node, Node::Status))
    }

    /// Whether it reads where redirects lead: `response.url`, or the `Location`.
    pub fn asks_destination(&self) -> bool {
        self.root.any(&mut |node| match node {
            Node::Header(name) => name.eq_ignore_ascii_case("location"),
            other => matches!(other, Node::Url),
        })
    }

    /// Whether it reads the body.
    pub fn asks_body(&self) -> bool {
        self.root.any(&mut |node| {
            matches!(
                node,
                Node::Body | Node::Size | Node::Regex(_) | Node::Json(_) | Node::Count(_)
            )
        })
    }

    /// Whether it reads the body as text.
    pub fn asks_text(&self) -> bool {
        self.root
            .any(&mut |node| matches!(node, Node::Body | Node::Regex(_)))
    }

    /// Whether it reads JSON or applies a pattern, which costs far more for each byte than a search or a copy.
    pub fn parses(&self) -> bool {
        self.root.any(&mut |node| {
            matches!(
                node,
                Node::Regex(_) | Node::Matches { .. } | Node::Json(_) | Node::Count(_)
            )
        })
    }

    /// An error message if the condition reads a field that the response type of the gRPC `call` does not have.
    pub fn unknown_field_error(&self, call: &Call) -> Option<String> {
        let mut message = None;
        self.root.any(&mut |node| {
            if let Node::Json(path) | Node::Count(path) = node {
                message = call.why_always_absent(path);
            }
            message.is_some()
        });
        message
    }

    /// Judges a response to the request that has these values.
    pub fn judge(&self, view: &ResponseView<'_>, values: &Values<'_>) -> CheckOutcome {
        evaluate::judge(&self.root, view, values)
    }

    /// Whether the condition names `status` as expected, as `status == 404` and `status < 500` do for 404. Excluding another status
    /// (`status != 500`) names none. Prefer [`Self::expects_for`] where the request's values are at hand.
    pub fn expects(&self, status: Status) -> bool {
        expected::expects(&self.root, status, None)
    }

    /// Whether the condition is false for every response with `status`, as `status == 200` is for 409.
    pub fn rules_out(&self, status: Status) -> bool {
        expected::rules_out(&self.root, status)
    }

    /// Whether a part of the condition excludes `status` by name, as `status != 409` and `!(status == 409)` do for 409.
    pub fn names_as_excluded(&self, status: Status) -> bool {
        expected::names_as_excluded(&self.root, false, status)
    }

    /// Like [`Self::expects`], and also understands `status == row.status`.
    pub fn expects_for(&self, status: Status, values: &Values<'_>) -> bool {
        expected::expects(&self.root, status, Some(values))
    }

    /// Evaluates an expression without a comparison, as text; none if the value is absent or null, as on any 404 page. A JSON number
    /// keeps all its digits, in [canonical](crate::canonical) spelling.
    ///
    /// # Errors
    /// If the body is needed and cannot be decoded or is not JSON, or if a path has several matches.
    pub fn extract(
        &self,
        view: &ResponseView<'_>,
        values: &Values<'_>,
    ) -> Result<Option<String>, EvaluationError> {
        let value = evaluate::extract(&self.root, view, values)?;
        Ok(value.map(|value| value.text().into_owned()))
    }

    /// Like [`Self::extract`], but keeps the value's JSON type, and `TEXT matches PATTERN` yields the pattern's first group.
    ///
    /// # Errors
    /// As for [`Self::extract`].
    pub fn capture(
        &self,
        view: &ResponseView<'_>,
        values: &Values<'_>,
    ) -> Result<Option<Cell>, EvaluationError> {
        evaluate::capture(&self.root, view, values)
    }

    /// Like [`Self::extract`], but several matches are a JSON array, and no match is the empty text.
    ///
    /// # Errors
    /// If the body is needed and cannot be decoded or is not JSON.
    pub fn extract_all(
        &self,
        view: &ResponseView<'_>,
        values: &Values<'_>,
    ) -> Result<String, EvaluationError> {
        evaluate::extract_all(&self.root, view, values)
    }

    /// Evaluates an expression without a comparison as a number: `json('$.total')`, `count('$.items')`.
    ///
    /// # Errors
    /// As for [`Self::extract`], and if the value is not a number.
    pub fn extract_number(
        &self,
        view: &ResponseView<'_>,
        values: &Values<'_>,
    ) -> Result<Option<f64>, EvaluationError> {
        let Some(value) = evaluate::extract(&self.root, view, values)? else {
            return Ok(None);
        };
        match value.number() {
            Some(number) => Ok(Some(number.to_f64())),
            None => Err(EvaluationError::NotNumber(format!(
                "the count is {}, not a number",
                value.shown()
            ))),
        }
    }
}

/// How two values are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operator {
    Equal,
    Unequal,
    Less,
    AtMost,
    More,
    AtLeast,
    Contains,
}

impl Operator {
    /// The operator for swapped operands.
    const fn flipped(self) -> Self {
        match self {
            Self::Less => Self::More,
            Self::AtMost => Self::AtLeast,
            Self::More => Self::Less,
            Self::AtLeast => Self::AtMost,
            other => other,
        }
    }
}

/// A function of one value.
#[derive(Clone, Debug)]
enum Function {
    UrlDecode,
    HtmlDecode,
    /// A random element of a list, or a random match. The number is the seed.
    Pick(u64),
    /// All matches as a list.
    All,
    /// The number of matches or elements.
    Count,
    /// Null instead of a missing value.
    Optional,
    /// A field of a variable.
    Field(String),
}

/// A node of a condition's syntax tree; `N` is the representation of names.
#[derive(Clone, Debug)]
enum Node<N> {
    And(Box<Self>, Box<Self>),
    Or(Box<Self>, Box<Self>),
    Not(Box<Self>),
    Compare {
        left: Box<Self>,
        operator: Operator,
        right: Box<Self>,
    },
    /// A text that must match.
    Matches {
        left: Box<Self>,
        pattern: Regex,
    },
    Status,
    Body,
    Size,
    /// The duration of the response, written `duration`.
    ResponseTime,
    Header(String),
    /// The first group of a match in the body.
    Regex(Regex),
    Json(Path),
    Count(Path),
    Base64(Box<Self>),
    Apply(Function, Box<Self>),
    /// The URL after redirects.
    Url,
    // Literals.
    Text(String),
    Number(Number),
    Duration(Duration),
    Flag(bool),
    Null,
    Name {
        name: N,
        /// With `end`, the byte range of the name in the condition.
        start: usize,
        end: usize,
    },
}

impl<N> Node<N> {
    fn asks_response(&self) -> bool {
        self.any(&mut |node| {
            matches!(
                node,
                Self::Status
                    | Self::Body
                    | Self::Size
                    | Self::ResponseTime
                    | Self::Url
                    | Self::Header(_)
                    | Self::Regex(_)
                    | Self::Json(_)
                    | Self::Count(_)
            )
        })
    }

    const fn is_condition(&self) -> bool {
        matches!(
            self,
            Self::And(..) | Self::Or(..) | Self::Not(_) | Self::Compare { .. } | Self::Matches { .. }
        )
    }

    /// Calls `visit` for this node and every node below it.
    fn for_each(&self, visit: &mut dyn FnMut(&Self)) {
        self.any(&mut |node| {
            visit(node);
            false
        });
    }

    /// Whether `predicate` is true for this node or any node below it.
    fn any(&self, predicate: &mut dyn FnMut(&Self) -> bool) -> bool {
        predicate(self)
            || match self {
                Self::And(left, right) | Self::Or(left, right) | Self::Compare { left, right, .. } => {
                    left.any(predicate) || right.any(predicate)
                }
                Self::Not(inner)
                | Self::Base64(inner)
                | Self::Apply(_, inner)
                | Self::Matches { left: inner, .. } => inner.any(predicate),
                _ => false,
            }
    }
}

impl Node<Name> {
    /// Its names, each with its position.
    fn names(&self) -> Vec<(Name, usize)> {
        let mut names = Vec::new();
        self.for_each(&mut |node| {
            if let Self::Name { name, start, .. } = node {
                names.push((name.clone(), *start));
            }
        });
        names
    }

    fn unknown_variables(&self, known: &[String]) -> Vec<ParseError> {
        let known_names = candidates(known, &[&parse::NAMES[..], &parse::FUNCTIONS].concat());
        let errors = self.names().into_iter().filter_map(|(name, start)| match name {
            Name::Variable(name) if !known.contains(&name) => {
                Some(unknown_name_error(&name, start, &known_names))
            }
            _ => None,
        });
        errors.collect()
    }

    fn singles_out_a_request(&self) -> bool {
        let mut is_per_request = |node: &Self| {
            matches!(
                node,
                Self::Name {
                    name: Name::Id | Name::Number | Name::Variable(_),
                    ..
                }
            )
        };
        match self {
            Self::And(left, right) => left.singles_out_a_request() || right.singles_out_a_request(),
            Self::Compare {
                operator: Operator::Equal,
                ..
            } => self.any(&mut is_per_request),
            _ => false,
        }
    }

    fn bind(&self, scope: &Scope) -> Result<Node<Bound>, ParseError> {
        let boxed = |node: &Self| node.bind(scope).map(Box::new);
        Ok(match self {
            Self::And(left, right) => Node::And(boxed(left)?, boxed(right)?),
            Self::Or(left, right) => Node::Or(boxed(left)?, boxed(right)?),
            Self::Not(inner) => Node::Not(boxed(inner)?),
            Self::Compare {
                left,
                operator,
                right,
            } => Node::Compare {
                left: boxed(left)?,
                operator: *operator,
                right: boxed(right)?,
            },
            Self::Matches { left, pattern } => Node::Matches {
                left: boxed(left)?,
                pattern: pattern.clone(),
            },
            Self::Status => Node::Status,
            Self::Body => Node::Body,
            Self::Size => Node::Size,
            Self::ResponseTime => Node::ResponseTime,
            Self::Url => Node::Url,
            Self::Apply(Function::Pick(_), inner) => {
                Node::Apply(Function::Pick(scope.draws.next_seed()), boxed(inner)?)
            }
            Self::Apply(function, inner) => Node::Apply(function.clone(), boxed(inner)?),
            Self::Header(name) => Node::Header(name.clone()),
            Self::Regex(pattern) => Node::Regex(pattern.clone()),
            Self::Json(path) => Node::Json(path.clone()),
            Self::Count(path) => Node::Count(path.clone()),
            Self::Base64(inner) => Node::Base64(boxed(inner)?),
            Self::Text(text) => Node::Text(text.clone()),
            Self::Number(number) => Node::Number(number.clone()),
            Self::Duration(duration) => Node::Duration(*duration),
            Self::Flag(flag) => Node::Flag(*flag),
            Self::Null => Node::Null,
            Self::Name { name, start, end } => Node::Name {
                name: name.bind(scope, *start, *end)?,
                start: *start,
                end: *end,
            },
        })
    }
}

#[cfg(test)]
mod list_tests;
#[cfg(test)]
mod status_laws;
#[cfg(test)]
mod tests;

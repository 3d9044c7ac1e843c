//! Evaluates a condition on a response, and gives the reason if it does not hold.
//!
//! The logic is three-valued (Kleene): a part that needs an unreadable body is neither true nor false, but unknown.
//! `unknown && false` is false and `unknown || true` is true; any other combination with unknown stays unknown. A false
//! condition also tells whether the value that it asks for is absent ([`Gone`](crate::CheckOutcome::Gone)) or wrong.

mod coincidence;
mod functions;
mod lists;

use std::cmp::Ordering;
use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::value::Value;
use super::{CheckOutcome, Function, Node, Operator};
use crate::Status;
use crate::cell::{Cell, CellType};
use crate::error::EvaluationError;
use crate::json::{self, Json, Kind};
use crate::path::{Form, Path};
use crate::response::{ResponseView, Unreadable};
use crate::scope::{Bound, Values};

pub(super) fn judge(root: &Node<Bound>, response: &ResponseView<'_>, values: &Values<'_>) -> CheckOutcome {
    judge_in(root, &Context::new(response, values))
}

fn judge_in<'a>(root: &'a Node<Bound>, context: &Context<'a, '_, '_>) -> CheckOutcome {
    let response = context.response;
    let is_gone = |why: &Failure| why.gone || response.status().is_gone();
    match context.find_failure(root) {
        Ok(None) => CheckOutcome::Passed,
        Ok(Some(why)) if is_gone(&why) => CheckOutcome::Gone(why.text),
        Ok(Some(why)) => CheckOutcome::Failed(why.text),
        Err(Unreadable::Undecided(why)) => CheckOutcome::Undecided(why),
        Err(unreadable @ Unreadable::NotJson) => {
            // A 404 page and an empty body are how services say that something does not exist.
            let is_blank = response.text().trim().is_empty();
            let lenient = Context {
                not_json_is_missing: response.status().is_gone() || is_blank,
                ..*context
            };
            match lenient.find_failure(root) {
                Ok(Some(why)) if is_gone(&why) && is_blank => CheckOutcome::Gone(why.text),
                Ok(Some(why)) if is_gone(&why) => {
                    CheckOutcome::Gone(format!("the status is {}, and {}", response.status(), why.text))
                }
                _ => CheckOutcome::NotJson(explain_unreadable(unreadable, response).to_string()),
            }
        }
    }
}

/// The single value of an expression; none if it is absent or null.
pub(super) fn extract<'a>(
    root: &'a Node<Bound>,
    response: &'a ResponseView<'_>,
    values: &'a Values<'_>,
) -> Result<Option<Value<'a>>, EvaluationError> {
    let context = Context {
        not_json_is_missing: response.status().is_gone(),
        ..Context::new(response, values)
    };
    match context.single_value(root) {
        Ok(value) => Ok((!value.is_absent()).then_some(value)),
        Err(unreadable) => Err(explain_unreadable(unreadable, response)),
    }
}

/// The value of an expression, to be stored in a variable; `None` if it is absent and not `optional(...)`.
pub(super) fn capture(
    root: &Node<Bound>,
    view: &ResponseView<'_>,
    values: &Values<'_>,
) -> Result<Option<Cell>, EvaluationError> {
    let context = Context {
        not_json_is_missing: view.status().is_gone(),
        ..Context::new(view, values)
    };
    match context.value_or_first_group(root) {
        Ok(value) if value.is_absent() && !matches!(root, Node::Apply(Function::Optional, _)) => Ok(None),
        Ok(value) => Ok(Some(functions::to_cell(root, &value))),
        // A body that is not JSON has nothing at any path, so the value is absent.
        Err(Unreadable::NotJson) if matches!(root, Node::Json(_) | Node::Apply(..)) => Ok(None),
        Err(unreadable) => Err(explain_unreadable(unreadable, view)),
    }
}

/// The value of an expression as a sample of a metric: a number, nanoseconds, or 1 and 0 for true and false.
pub(super) fn sample(
    root: &Node<Bound>,
    view: &ResponseView<'_>,
    values: &Values<'_>,
) -> Result<Option<f64>, EvaluationError> {
    match Context::new(view, values).single_value(root) {
        Err(Unreadable::NotJson) if root.is_condition() => Ok(Some(0.0)),
        Err(Unreadable::Undecided(why)) => Err(EvaluationError::Undecided(why)),
        Ok(Value::Missing | Value::Null) | Err(Unreadable::NotJson) => Ok(None),
        Ok(Value::Cell(text)) if text.is_empty() => Ok(None),
        Ok(Value::Time(seconds)) => Ok(Some((seconds * 1e9).round())),
        Ok(value) => match (value.number().map(|number| number.to_f64()), &*value.text()) {
            (Some(number), _) if number.is_finite() => Ok(Some(number)),
            (_, word @ ("true" | "false")) => Ok(Some(f64::from(word == "true"))),
            // The value is not shown, because it is often a token.
            _ => Err(EvaluationError::NotNumber(format!(
                "{} is not a number; `!= null` counts whether it is there",
                display_name(root)
            ))),
        },
    }
}

/// The first group of the first match; the whole match if no group takes part.
fn first_match<'t>(pattern: &regex::Regex, text: &'t str) -> Option<&'t str> {
    first_group(&pattern.captures(text)?)
}

fn first_group<'t>(groups: &regex::Captures<'t>) -> Option<&'t str> {
    let found = groups.iter().skip(1).flatten().next().or_else(|| groups.get(0));
    found.map(|found| found.as_str())
}

/// The value of an expression as text. Several matches become a JSON array.
pub(super) fn extract_all(
    root: &Node<Bound>,
    response: &ResponseView<'_>,
    values: &Values<'_>,
) -> Result<String, EvaluationError> {
    match Context::new(response, values).value(root) {
        Ok(value) => Ok(value.text().into_owned()),
        Err(unreadable) => Err(explain_unreadable(unreadable, response)),
    }
}

fn explain_unreadable(unreadable: Unreadable, response: &ResponseView<'_>) -> EvaluationError {
    match unreadable {
        Unreadable::Undecided(why) => EvaluationError::Undecided(why),
        Unreadable::NotJson if response.size() == 0 => {
            EvaluationError::NotJson("the body is empty, not JSON".to_owned())
        }
        Unreadable::NotJson => EvaluationError::NotJson(format!(
            "the body is not JSON: {}",
            Value::Text(response.text()).shown()
        )),
    }
}

/// Why a condition is false.
struct Failure {
    text: String,
    /// What was asked for is not there.
    gone: bool,
}

/// True (`Ok(None)`), false with a reason, or unknown.
type Truth = Result<Option<Failure>, Unreadable>;

/// What a condition is evaluated against: a response, and the values of its request.
struct Context<'a, 'b, 'c> {
    response: &'a ResponseView<'b>,
    values: &'a Values<'c>,
    /// Whether paths find nothing in a body that is not JSON, instead of being unknown.
    not_json_is_missing: bool,
    /// Whether the response lists many items, so that a text search may match another item than that of the request.
    is_listing: bool,
    /// The values that are known to have been written to that listing.
    listed_values: Option<&'a BTreeSet<String>>,
}

impl<'a, 'b, 'c> Context<'a, 'b, 'c> {
    const fn new(response: &'a ResponseView<'b>, values: &'a Values<'c>) -> Self {
        Self {
            response,
            values,
            not_json_is_missing: false,
            is_listing: false,
            listed_values: None,
        }
    }

    /// Evaluates `node` as a condition. `Ok(None)` means that it holds.
    fn find_failure(&self, node: &'a Node<Bound>) -> Truth {
        match node {
            Node::And(left, right) => match self.find_failure(left) {
                Ok(None) => self.find_failure(right),
                Ok(Some(why)) => Ok(Some(why)),
                Err(unknown) => match self.find_failure(right) {
                    Ok(Some(why)) => Ok(Some(why)),
                    _ => Err(unknown),
                },
            },
            Node::Or(left, right) => match self.find_failure(left) {
                Ok(None) => Ok(None),
                Ok(Some(first)) => Ok(self.find_failure(right)?.map(|second| Failure {
                    text: format!("{}; {}", first.text, second.text),
                    gone: first.gone && second.gone,
                })),
                Err(unknown) => match self.find_failure(right) {
                    Ok(None) => Ok(None),
                    // "Cannot tell" outranks "not JSON", which would blame the service.
                    Err(undecided @ Unreadable::Undecided(_)) => Err(undecided),
                    _ => Err(unknown),
                },
            },
            Node::Not(inner) => Ok(self.find_failure(inner)?.is_none().then(|| Failure {
                text: format!("{} holds, and should not", display_name(inner)),
                gone: false,
            })),
            Node::Compare {
                left,
                operator,
                right,
            } => self.compare(left, *operator, right),
            Node::Matches { left, pattern } => {
                let value = self.single_value(left)?;
                self.require_known_charset(left, pattern.as_str())?;
                let gone = matches!(value, Value::Missing);
                Ok((gone || !pattern.is_match(&value.text())).then(|| Failure {
                    text: format!(
                        "{} is {}, which does not match",
                        display_name(left),
                        value.shown()
                    ),
                    gone,
                }))
            }
            _ if let Some(elements) = self.list(node)? => self.list_holds(node, &elements),
            _ => {
                let value = self.value_as_condition(node)?;
                if let Some(flags) = value.flags() {
                    return self.list_holds(node, &flags);
                }
                Ok((!value.is_true()).then(|| Failure {
                    text: format!("{} is {}", display_name(node), value.shown()),
                    gone: value.is_absent(),
                }))
            }
        }
    }

    /// The value of a `node` that stands alone as a condition. A variable that holds `false`, 0 or an empty list is read
    /// as JSON, so that it is false, as it was in its response.
    fn value_as_condition(&self, node: &'a Node<Bound>) -> Result<Value<'a>, Unreadable> {
        if let Node::Name { name, .. } = node
            && matches!(name, Bound::Variable(_))
            && name.kind(self.values) != CellType::String
            && let Some(json) = self.variable_as_json(node)
        {
            return Ok(Value::of(json));
        }
        self.value(node)
    }

    /// Fails if `node` is a body of which too little is known to compare it with `compared`.
    fn require_known_charset(&self, node: &Node<Bound>, compared: &str) -> Result<(), Unreadable> {
        if matches!(node, Node::Body) {
            self.response.text_to_search(compared)?;
        }
        Ok(())
    }

    fn compare(&self, left: &'a Node<Bound>, operator: Operator, right: &'a Node<Bound>) -> Truth {
        if operator == Operator::Contains
            && let Some(elements) = self.list(left)?
        {
            return self.list_contains(left, &elements, right);
        }

        let left_value = match operator {
            Operator::Contains => match self.variable_as_json(left) {
                // In `ids contains 7`, the variable is searched as a list, not as text.
                Some(list) if list.kind() == Kind::Array && is_known_before_response(right) => {
                    Value::Json(list)
                }
                _ => self.value(left)?,
            },
            _ => self.single_value(left)?,
        };
        let right_value = self.single_value(right)?;
        let left_value = self.null_cell_as_null(left, left_value, &right_value);
        let right_value = self.null_cell_as_null(right, right_value, &left_value);

        for (node, other) in [(left, &right_value), (right, &left_value)] {
            if matches!(node, Node::Body) {
                self.require_known_charset(node, &other.text())?;
            }
        }

        let is_missing = matches!(left_value, Value::Missing) || matches!(right_value, Value::Missing);
        let holds = match operator {
            Operator::Equal => left_value.equals(&right_value)?,
            // A missing value equals nothing, but does not satisfy `!=` either.
            Operator::Unequal => !is_missing && !left_value.equals(&right_value)?,
            Operator::Less => left_value.order(&right_value).is_some_and(Ordering::is_lt),
            Operator::AtMost => left_value.order(&right_value).is_some_and(Ordering::is_le),
            Operator::More => left_value.order(&right_value).is_some_and(Ordering::is_gt),
            Operator::AtLeast => left_value.order(&right_value).is_some_and(Ordering::is_ge),
            Operator::Contains => left_value.contains(&right_value)?,
        };
        if holds {
            if operator == Operator::Contains {
                self.require_unambiguous_match(&left_value, right, &right_value)?;
            }
            return Ok(None);
        }

        // The message is about the side that comes from the response: `200 == status` reads like `status == 200`.
        let is_swapped = is_known_before_response(left) && !is_known_before_response(right);
        let (subject, value, operator, wanted) = if is_swapped {
            (right, right_value, operator.flipped(), left_value)
        } else {
            (left, left_value, operator, right_value)
        };
        let relation = match operator {
            Operator::Equal => "not",
            Operator::Unequal => "as it must not be:",
            Operator::Less => "not below",
            Operator::AtMost => "not at most",
            Operator::More => "not above",
            Operator::AtLeast => "not at least",
            Operator::Contains if is_swapped => "not part of",
            Operator::Contains if value.is_absent() => "and should contain",
            Operator::Contains => "without",
        };

        // The count is 0 although the condition expects some.
        let is_zero_count = matches!(subject, Node::Count(_)) && !value.is_true();
        Ok(Some(Failure {
            text: format!(
                "{} is {}, {relation} {}",
                display_name(subject),
                value.shown(),
                wanted.shown()
            ),
            gone: is_zero_count || (value.is_absent() && !wanted.is_absent()),
        }))
    }

    /// A null cell is sent as null outside a JSON string and as empty text elsewhere, so it equals both.
    fn null_cell_as_null(&self, node: &Node<Bound>, value: Value<'a>, other: &Value<'_>) -> Value<'a> {
        match node {
            Node::Name { name, .. } if other.is_absent() && name.kind(self.values) == CellType::Null => {
                Value::Null
            }
            _ => value,
        }
    }

    /// The value of a node where a path may match only once.
    fn single_value(&self, node: &'a Node<Bound>) -> Result<Value<'a>, Unreadable> {
        match self.value(node)? {
            Value::Several(all) => Err(Unreadable::Undecided(format!(
                "{} matches {} values where one is needed; use `contains` or `count`",
                display_name(node),
                all.len()
            ))),
            value => Ok(value),
        }
    }

    /// Whether the response is a reply to commands, such as those of Redis, that is neither a list nor an object.
    fn is_scalar_reply(&self) -> bool {
        matches!(self.response.status(), Status::Named(..))
            && !matches!(self.response.bytes(), Ok([b'[' | b'{', ..]))
    }

    /// The matches of `path`. If a reply to commands has none, the JSON documents inside its strings are searched too.
    fn find_nodes(&self, path: &Path) -> Result<Vec<json::Node<'a>>, Unreadable> {
        match path.find_nodes(self.response) {
            Err(Unreadable::NotJson) if self.not_json_is_missing => Ok(Vec::new()),
            Ok(found) if found.is_empty() => self
                .response
                .with_embedded_json_parsed()
                .map_or(Ok(found), |view| path.find_nodes(view)),
            found => found,
        }
    }

    fn find(&self, path: &Path) -> Result<Vec<Json<'a>>, Unreadable> {
        Ok(self.find_nodes(path)?.into_iter().map(json::Node::json).collect())
    }

    fn value(&self, node: &'a Node<Bound>) -> Result<Value<'a>, Unreadable> {
        Ok(match node {
            Node::Status => match self.response.status() {
                Status::Http(status) => Value::integer(status.into()),
                Status::Grpc(code) => Value::Code(code),
                named @ Status::Named(..) => Value::Text(named.to_string().into()),
            },
            // The reply to a command is compared as a value, without the quotes of JSON.
            Node::Body if self.is_scalar_reply() => Value::of(self.response.raw_json()?),
            Node::Body => Value::Text(self.response.text_to_search("")?.into()),
            // The body was not kept, but its size was counted.
            Node::Size if let Some(size) = self.response.discarded_bytes => Value::integer(size),
            Node::Size => Value::integer(self.response.bytes()?.len()),
            Node::ResponseTime => Value::Time(self.response.took().as_secs_f64()),
            Node::Header(name) => match self.response.header(name) {
                Some(value) => Value::Text(value.into()),
                None => Value::Missing,
            },
            Node::Regex(pattern) => {
                let body = self.response.text_to_search(pattern.as_str())?;
                first_match(pattern, body).map_or(Value::Missing, |text| Value::Text(text.to_owned().into()))
            }
            Node::Name {
                name: Bound::Cookie(name),
                ..
            } => {
                let cookie = self.values.cookies.and_then(|jar| jar.get(name));
                cookie.map_or(Value::Missing, |text| Value::Text(text.into()))
            }
            // Where one value is needed, the only match of a list stands for it. `list` serves the other uses.
            Node::Json(path) => match self.find(path)? {
                all if all.len() > 1 => Value::Several(all),
                at_most_one => at_most_one
                    .first()
                    .map_or(Value::Missing, |json| Value::of(*json)),
            },
            Node::Count(path) => Value::integer(match (path.form(), &self.find_nodes(path)?[..]) {
                // `$.items` and `$..items` count the elements of their one match; `$.items[*]` counts its matches.
                (Form::Singular | Form::Lookup, [one]) if one.is_array() => one.written_children().count(),
                (Form::Singular | Form::Lookup, [one]) if one.json().kind() == Kind::Null => 0,
                (_, matches) => matches.len(),
            }),
            // The bytes are encoded directly, because converting them to text would damage a binary body.
            Node::Base64(inner) if matches!(**inner, Node::Body) && !self.is_scalar_reply() => {
                Value::Text(STANDARD.encode(self.response.content()?).into())
            }
            Node::Base64(inner) => match self.single_value(inner)? {
                Value::Missing => Value::Missing,
                value => Value::Text(STANDARD.encode(value.text().as_bytes()).into()),
            },
            Node::Apply(function, inner) => self.apply(function, inner)?,
            Node::Url => {
                let url = self
                    .response
                    .source
                    .and_then(|(request, redirected)| request.url(self.values, redirected));
                url.map_or(Value::Missing, |url| Value::Text(url.into()))
            }
            Node::Name { .. } if self.is_unset(node) => Value::Missing,
            Node::Text(text) => Value::Text(text.as_str().into()),
            Node::Number(number) => Value::Number(number.clone()),
            Node::Duration(duration) => Value::Time(duration.as_secs_f64()),
            Node::Flag(flag) => Value::Flag(*flag),
            Node::Null => Value::Null,
            Node::Name {
                name: Bound::Number, ..
            } => Value::integer(self.values.n as usize),
            Node::Name { name, .. } => {
                let mut text = String::new();
                name.write(self.values, &mut text);
                Value::Cell(text.into())
            }
            Node::And(..) | Node::Or(..) | Node::Not(_) | Node::Compare { .. } | Node::Matches { .. } => {
                Value::Flag(self.find_failure(node)?.is_none())
            }
        })
    }
}

/// Whether a node's value is known before the response arrives.
pub(super) fn is_known_before_response(node: &Node<Bound>) -> bool {
    match node {
        Node::Name {
            name: Bound::Cookie(_),
            ..
        } => false,
        Node::Text(_)
        | Node::Number(_)
        | Node::Duration(_)
        | Node::Flag(_)
        | Node::Null
        | Node::Name { .. } => true,
        Node::Base64(inner) | Node::Apply(_, inner) => is_known_before_response(inner),
        _ => false,
    }
}

/// The name of a value in failure messages.
fn display_name(node: &Node<Bound>) -> String {
    match node {
        Node::Status => "the status".into(),
        Node::Body => "the body".into(),
        Node::Size => "the size".into(),
        Node::Url => "the URL".into(),
        Node::Apply(Function::Count, inner) => format!("the count of {}", display_name(inner)),
        Node::Apply(_, inner) => display_name(inner),
        Node::ResponseTime => "the duration".into(),
        Node::Header(name) => format!("header `{name}`"),
        Node::Json(path) => format!("`{}`", path.text()),
        Node::Count(path) => format!("the count of `{}`", path.text()),
        Node::Base64(inner) => format!("{} in base64", display_name(inner)),
        Node::Regex(pattern) => format!("the match of `{pattern}`"),
        Node::Name {
            name: Bound::Cookie(name),
            ..
        } => format!("cookie `{name}`"),
        _ => "the condition".into(),
    }
}

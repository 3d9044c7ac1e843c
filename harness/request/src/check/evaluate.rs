//! Evaluates a condition on an answer, and gives the reason if it does not hold.

use std::cmp::Ordering;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::value::Value;
use super::{Node, Operator, Verdict};
use crate::answer::Answer;
use crate::scope::{Bound, Values};
use crate::status::Status;

pub(super) fn judge(root: &Node<Bound>, answer: &Answer<'_>, values: &Values<'_>) -> Verdict {
    let context = Context { answer, values };
    match context.holds(root) {
        Ok(()) => Verdict::Passed,
        Err(why) if why.gone || answer.status().is_gone() => Verdict::Gone(why.text),
        Err(why) => Verdict::Failed(why.text),
    }
}

pub(super) fn number(root: &Node<Bound>, answer: &Answer<'_>, values: &Values<'_>) -> Option<f64> {
    Context { answer, values }.value(root).number()
}

pub(super) fn text(root: &Node<Bound>, answer: &Answer<'_>, values: &Values<'_>) -> Option<String> {
    match (Context { answer, values }).value(root) {
        Value::Missing | Value::Null => None,
        value => Some(value.text().into_owned()),
    }
}

struct Why {
    text: String,
    /// What was asked for is not there.
    gone: bool,
}

struct Context<'a, 'b, 'c> {
    answer: &'a Answer<'b>,
    values: &'a Values<'c>,
}

impl<'a> Context<'a, '_, '_> {
    fn holds(&self, node: &'a Node<Bound>) -> Result<(), Why> {
        match node {
            Node::And(left, right) => self.holds(left).and_then(|()| self.holds(right)),
            Node::Or(left, right) => self.holds(left).or_else(|first| {
                self.holds(right).map_err(|second| Why {
                    text: format!("{}; {}", first.text, second.text),
                    gone: first.gone && second.gone,
                })
            }),
            Node::Not(inner) => match self.holds(inner) {
                Ok(()) => Err(Why {
                    text: format!("{} holds, and should not", said(inner)),
                    gone: false,
                }),
                Err(_) => Ok(()),
            },
            Node::Compare {
                left,
                operator,
                right,
            } => self.compare(left, *operator, right),
            Node::Matches { left, pattern } => {
                let value = self.value(left);
                if !matches!(value, Value::Missing) && pattern.is_match(&value.text()) {
                    return Ok(());
                }
                self.is_readable(left)?;
                Err(Why {
                    text: format!("{} is {}, which does not match", said(left), value.shown()),
                    gone: matches!(value, Value::Missing),
                })
            }
            _ => {
                let value = self.value(node);
                if value.is_true() {
                    return Ok(());
                }
                self.is_readable(node)?;
                Err(Why {
                    text: format!("{} is {}", said(node), value.shown()),
                    gone: matches!(value, Value::Missing | Value::Null),
                })
            }
        }
    }

    /// Requires a JSON body where the condition reads JSON; otherwise "value is missing" would be a misleading reason.
    fn is_readable(&self, node: &Node<Bound>) -> Result<(), Why> {
        let looks = matches!(node, Node::Json(_) | Node::Count(_));
        if !looks || self.answer.size() == 0 || self.answer.json().is_some() {
            return Ok(());
        }
        let text = match self.answer.damage() {
            Some(why) => why.to_owned(),
            None => format!(
                "the body is not JSON: {}",
                Value::Text(self.answer.text()).shown()
            ),
        };
        Err(Why { text, gone: true })
    }

    fn compare(&self, left: &'a Node<Bound>, operator: Operator, right: &'a Node<Bound>) -> Result<(), Why> {
        let (a, b) = (self.value(left), self.value(right));
        let order = a.order(&b);
        let holds = match operator {
            Operator::Equal => order == Some(Ordering::Equal),
            // A missing value equals nothing, but does not satisfy `!=` either.
            Operator::Unequal => order != Some(Ordering::Equal) && !matches!(a, Value::Missing),
            Operator::Less => order == Some(Ordering::Less),
            Operator::AtMost => matches!(order, Some(Ordering::Less | Ordering::Equal)),
            Operator::More => order == Some(Ordering::Greater),
            Operator::AtLeast => matches!(order, Some(Ordering::Greater | Ordering::Equal)),
            Operator::Contains => a.contains(&b),
        };
        if holds {
            return Ok(());
        }
        self.is_readable(left)?;
        self.is_readable(right)?;
        let absent = |value: &Value<'_>| matches!(value, Value::Missing | Value::Null);
        let (seen, wanted, value) = if is_given(left) && !is_given(right) {
            (right, a, b)
        } else {
            (left, b, a)
        };
        let word = match operator {
            Operator::Equal => "not",
            Operator::Unequal => "as it must not be:",
            Operator::Less => "not below",
            Operator::AtMost => "not at most",
            Operator::More => "not above",
            Operator::AtLeast => "not at least",
            Operator::Contains if absent(&value) => "and should contain",
            Operator::Contains => "without",
        };
        // The count is 0 although the condition expects some.
        let is_none = matches!(seen, Node::Count(_)) && value.number() == Some(0.0);
        Err(Why {
            text: format!("{} is {}, {word} {}", said(seen), value.shown(), wanted.shown()),
            gone: is_none || absent(&value) && !absent(&wanted),
        })
    }

    fn value(&self, node: &'a Node<Bound>) -> Value<'a> {
        match node {
            Node::Status => match self.answer.status() {
                Status::Http(status) => Value::Number(f64::from(status)),
                Status::Grpc(code) => Value::Code(code),
            },
            Node::Body => Value::Text(self.answer.text()),
            Node::Size => Value::Number(self.answer.size() as f64),
            Node::Took => Value::Time(self.answer.took().as_secs_f64()),
            Node::Header(name) => match self.answer.header(name) {
                Some(value) => Value::Text(value.into()),
                None => Value::Missing,
            },
            Node::Json(path) => match self.answer.json().map(|json| path.find(json)) {
                Some(Ok(Some(json))) => Value::of(json),
                // Several matches cannot be compared, so they count as missing.
                Some(Ok(None) | Err(_)) | None => Value::Missing,
            },
            Node::Count(path) => Value::Number(self.answer.json().map_or(0, |json| path.count(json)) as f64),
            Node::Base64(inner) => match self.value(inner) {
                Value::Missing => Value::Missing,
                value => Value::Text(STANDARD.encode(value.text().as_bytes()).into()),
            },
            Node::Text(text) => Value::Text(text.as_str().into()),
            Node::Number(number) => Value::Number(*number),
            Node::Duration(duration) => Value::Time(duration.as_secs_f64()),
            Node::Flag(flag) => Value::Flag(*flag),
            Node::Null => Value::Null,
            Node::Name { name, .. } => {
                let mut text = String::new();
                name.write(self.values, &mut text);
                Value::Text(text.into())
            }
            Node::And(..) | Node::Or(..) | Node::Not(_) | Node::Compare { .. } | Node::Matches { .. } => {
                Value::Flag(self.holds(node).is_ok())
            }
        }
    }
}

/// Whether a node's value is known before the answer arrives.
fn is_given(node: &Node<Bound>) -> bool {
    match node {
        Node::Text(_)
        | Node::Number(_)
        | Node::Duration(_)
        | Node::Flag(_)
        | Node::Null
        | Node::Name { .. } => true,
        Node::Base64(inner) => is_given(inner),
        _ => false,
    }
}

/// The name of a value in failure messages.
fn said(node: &Node<Bound>) -> String {
    match node {
        Node::Status => "the status".into(),
        Node::Body => "the body".into(),
        Node::Size => "the size".into(),
        Node::Took => "the duration".into(),
        Node::Header(name) => format!("header `{name}`"),
        Node::Json(path) => format!("`{}`", path.text()),
        Node::Count(path) => format!("the count of `{}`", path.text()),
        Node::Base64(inner) => format!("{} in base64", said(inner)),
        _ => "the condition".into(),
    }
}

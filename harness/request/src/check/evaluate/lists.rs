//! Evaluates conditions on lists, such as `json('$.items[*].id') contains id`.
//!
//! Whether an expression is a list depends on how it is written; see [`Form`].
//! A [`Truth`] is `Ok(None)` if the condition holds, `Ok(Some(_))` if it fails, and `Err(_)` if that cannot be decided.

use super::coincidence::{occurs_apart, varies_by_request};
use super::{Context, Failure, Truth, display_name};
use crate::check::value::Value;
use crate::check::{Function, Node};
use crate::path::{Form, Path};
use crate::response::Unreadable;
use crate::scope::Bound;

impl<'a> Context<'a, '_, '_> {
    /// The elements of `node`, if it is written as a list: a path that can match several nodes, or `all(...)`.
    pub(super) fn list(&self, node: &'a Node<Bound>) -> Result<Option<Vec<Value<'a>>>, Unreadable> {
        match node {
            Node::Json(path) if path.form() != Form::Singular => {
                Ok(Some(self.find(path)?.into_iter().map(Value::of).collect()))
            }
            Node::Apply(Function::All, inner) => self.elements(inner).map(Some),
            _ => Ok(None),
        }
    }

    /// A list as a condition holds if it has elements and each of them is true.
    pub(super) fn list_holds(&self, node: &'a Node<Bound>, elements: &[Value<'a>]) -> Truth {
        let true_count = elements.iter().filter(|element| element.is_true()).count();
        if true_count > 0 && true_count == elements.len() {
            return Ok(None);
        }

        // `json('$[*].ok')` means "each", but `!json('$[*].error')` means "none", so a mixed list has no answer that suits both.
        let is_explicit_all = matches!(node, Node::Apply(Function::All, _));
        if true_count > 0 && !is_explicit_all {
            return Err(Unreadable::Undecided(format!(
                "{true_count} of the {} values of {} are true; write `all(...)` to need each, or `count` with a filter",
                elements.len(),
                display_name(node),
            )));
        }
        Ok(Some(Failure {
            text: format!("{} is {}", display_name(node), self.value(node)?.shown()),
            gone: elements.iter().all(Value::is_absent),
        }))
    }

    /// A list contains what equals one of its elements, and what an array or object among them contains. It does not contain
    /// the parts of its texts: the ids `r-10` and `r-11` do not show that `r-1` is there.
    pub(super) fn list_contains(
        &self,
        list: &'a Node<Bound>,
        elements: &[Value<'a>],
        wanted_node: &'a Node<Bound>,
    ) -> Truth {
        let wanted = self.single_value(wanted_node)?;
        for element in elements {
            let wanted = self.null_cell_as_null(wanted_node, wanted.clone(), element);
            let is_container = matches!(element, Value::Json(_));
            if element.equals(&wanted)? || (is_container && element.contains(&wanted)?) {
                return Ok(None);
            }
        }

        if let (Node::Json(path), [only @ Value::Text(_)]) = (list, elements)
            && only.contains(&wanted)?
            && self.counts_as_contained(path, only, wanted_node, &wanted)?
        {
            return Ok(None);
        }

        let are_all_absent = elements.iter().all(Value::is_absent);
        Ok(Some(Failure {
            text: format!(
                "{} is {}, {} {}",
                display_name(list),
                self.value(list)?.shown(),
                if are_all_absent {
                    "and should contain"
                } else {
                    "without"
                },
                wanted.shown()
            ),
            gone: are_all_absent && !wanted.is_absent(),
        }))
    }

    /// Whether `contains` holds, given that `wanted` is a part of the text that is the `only` match of `path`.
    fn counts_as_contained(
        &self,
        path: &Path,
        only: &Value<'_>,
        wanted_node: &Node<Bound>,
        wanted: &Value<'_>,
    ) -> Result<bool, Unreadable> {
        let (text, part) = (only.text(), wanted.text());
        let is_phrase_in_prose = || text.contains(' ') && occurs_apart(&text, &part, char::is_alphanumeric);
        match path.form() {
            // `$..id` may also be a list of which one item is left, and `r-10` there does not show that `r-1` was kept.
            Form::Lookup | Form::Filtered if varies_by_request(wanted_node) => {
                let is_joined = |c: char| c.is_ascii_digit() || (self.is_listing && c.is_alphabetic());
                let is_found = occurs_apart(&text, &part, is_joined);
                if is_found {
                    self.require_unambiguous_match(only, wanted_node, wanted)?;
                }
                Ok(is_found)
            }
            Form::Singular | Form::Lookup | Form::Filtered => Ok(true),
            // `$.errors[*].message` is meant to find `declined` in `card declined`, but `$.items[*].name` not `apple` in `apple pie`.
            Form::Fields if !self.is_listing && is_phrase_in_prose() => Err(Unreadable::Undecided(format!(
                "`{}` is {}, which has {} only as a part; write `matches` to search a text, or `all(...) contains` for whole values",
                path.text(),
                only.shown(),
                wanted.shown()
            ))),
            Form::Fields | Form::Items => Ok(false),
        }
    }
}

//! Evaluates conditions on lists, such as `json('$.items[*].id') contains id`.
//!
//! Whether an expression is a list depends on how it is written, not on how many values it matches in a response.
//! A [`Truth`] is `Ok(None)` if the condition holds, `Ok(Some(_))` if it fails, and `Err(_)` if that cannot be decided.

use super::{Context, Failure, Truth, display_name};
use crate::check::value::Value;
use crate::check::{Function, Node};
use crate::path::Form;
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

        // A filter is also the way to single out one item, whose text the user may have meant to search.
        if let (Node::Json(path), [only @ Value::Text(_)]) = (list, elements)
            && path.form() == Form::Filtered
            && only.contains(&wanted)?
        {
            return Err(Unreadable::Undecided(format!(
                "{} is {}, which has {} only as a part; write `matches` to search a text, or `==` to compare it",
                display_name(list),
                only.shown(),
                wanted.shown()
            )));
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
}

//! Applies `--only` and `--skip` to the operations.

use crate::document::elements;
use crate::error::Error;
use crate::operation::{Operation, is_within, shape};
use crate::settings::Settings;

/// How much the user wants an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Choice {
    /// It is never sent.
    Skipped,
    /// It is sent only if a chosen one needs it.
    Unchosen,
    /// It is sent if that is harmless.
    Chosen,
    /// The user has named this one operation, and so answers for what it does.
    Named,
}

/// The choice for each of the `operations`.
pub(crate) fn choose(operations: &[Operation<'_>], settings: &Settings) -> Result<Vec<Choice>, Error> {
    let default = if settings.only.is_empty() {
        Choice::Chosen
    } else {
        Choice::Unchosen
    };
    let mut choices = vec![default; operations.len()];
    let only = settings.only.iter().map(|selector| (selector, false));
    for (selector, is_skip) in only.chain(settings.skip.iter().map(|selector| (selector, true))) {
        let mut has_match = false;
        for (operation, choice) in operations.iter().zip(&mut choices) {
            if let Some(found) = select(selector, operation) {
                *choice = if is_skip {
                    Choice::Skipped
                } else {
                    found.max(*choice)
                };
                has_match = true;
            }
        }
        if !has_match {
            return Err(Error::NoMatch(selector.clone()));
        }
    }
    Ok(choices)
}

fn select(selector: &str, operation: &Operation<'_>) -> Option<Choice> {
    let is_tag = |tag: &serde_json::Value| tag.as_str().is_some_and(|tag| tag.eq_ignore_ascii_case(selector));
    let is_route = |(method, path): (&str, &str)| {
        method.eq_ignore_ascii_case(&operation.method) && shape(path) == operation.shape
    };
    // A word that is both a tag and an id counts as the tag, which allows less.
    if elements(&operation.node["tags"]).iter().any(is_tag)
        || selector == operation.method
        || (selector.starts_with('/') && is_within(&operation.shape, &shape(selector)))
    {
        Some(Choice::Chosen)
    } else {
        let is_id = !selector.is_empty() && selector == operation.id();
        (is_id || selector.split_once(' ').is_some_and(is_route)).then_some(Choice::Named)
    }
}

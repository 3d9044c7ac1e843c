//! A *read-back* check: a request that reads an acknowledged write again, and a condition that shows whether the
//! service kept it.
//!
//! For example, `GET /orders/{{ id }}` reads back the *item* that `PUT /orders/{{ id }}` wrote. The placeholders that
//! the check uses decide what its result can prove, so they are classified here, once for each load.

use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use tally_config::{Plan, Service};
use tally_request::{BoundCheck, Name, ParseError, Scope, Template};

use super::observations::Observations;
use crate::protocol::PreparedRequest;

/// A check that reads back acknowledged requests.
#[derive(Debug)]
pub(crate) struct ReadBackCheck {
    pub(crate) name: String,
    pub(crate) request: PreparedRequest,
    /// The request as the experiment has it.
    pub(crate) line: String,
    /// The condition that the response must meet.
    pub(crate) that: BoundCheck,
    /// Extracts how many copies of the item there are, to detect a write that was applied twice.
    pub(crate) count: Option<BoundCheck>,
    /// How long a write may take to appear.
    pub(crate) within: Duration,
    /// Whether the experiment gives writes time to appear, by a `within` of its own.
    pub(crate) is_eventual: bool,
    pub(crate) on_all_nodes: bool,
    /// Whether the check has `atomic`, and so also reads back writes that got no response.
    pub(crate) is_atomic: bool,
    /// The names by which its path or body selects the item.
    pub(crate) item_names: Vec<Name>,
    /// Whether the check uses none of `id`, `n` and `captured`. In a load without steps, a later write can then hide a lost
    /// one.
    pub(crate) may_share_item: bool,
    /// Whether it is the same for all writes, and so says nothing about any of them.
    pub(crate) is_constant: bool,
    /// Whether its request does not name the item, so that it searches the same response for many writes.
    pub(crate) is_listing: bool,
    /// Whether the check compares a value of the item that its request does not send, and the request has none of `id`, `n`
    /// and `captured`. The request may then return several items.
    pub(crate) may_be_search: bool,
    /// Whether its request needs a value from the response to the write.
    pub(crate) needs_captured_value: bool,
    /// Whether it looks at more than the status.
    pub(crate) reads_content: bool,
    /// The headers that it reads, and that no response has had so far.
    pub(crate) unseen_headers: Mutex<Vec<String>>,
    /// The values that the check reads for an unwritten item, if the service answers that with content, such as a total of
    /// 0.
    pub(crate) absent_operands: OnceLock<Vec<String>>,
    observed: Mutex<Observations>,
}

impl ReadBackCheck {
    /// What it has been seen to detect.
    pub(crate) fn observed(&self) -> MutexGuard<'_, Observations> {
        self.observed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether its item may exist before the load does anything, because nothing in the item's name is new.
    pub(crate) fn may_name_old_item(&self) -> bool {
        let is_named_by_number_or_row = self
            .item_names
            .iter()
            .any(|name| matches!(name, Name::Number | Name::Row(_)));
        is_named_by_number_or_row && !self.needs_captured_value && !self.item_names.contains(&Name::Id)
    }

    /// Binds `check`; `None` if it is not a read-back, but a check of the load's own responses.
    /// `is_per_iteration` says whether a name has its own value in each iteration.
    pub(super) fn bind(
        check: &tally_config::ServiceCheck,
        service: &Service,
        plan: &Plan,
        scope: &Scope,
        authority: &str,
        is_per_iteration: &dyn Fn(&Name) -> bool,
    ) -> Result<Option<Self>, ParseError> {
        let Some(after) = &check.after else {
            return Ok(None);
        };

        let path_and_body = after.request.body.iter().chain([&after.request.path]);
        // Every second piece lies outside the condition's string literals.
        let mut unquoted = check.that.text().split(['\'', '"']).step_by(2);
        if after.request.line().starts_with("HEAD ")
            && unquoted.any(|code| code.contains("body") || code.contains("json("))
        {
            return Err(ParseError {
                start: 0,
                end: 0,
                message: "the response to HEAD has no body to check".to_owned(),
                help: "read back with GET".to_owned(),
            });
        }

        let is_unique = |name: &Name| matches!(name, Name::Id | Name::Number | Name::Captured);
        let is_fixed = |name: &Name| matches!(name, Name::Environment(_) | Name::Port(_) | Name::Folder);
        let names: Vec<Name> = after
            .request
            .templates()
            .flat_map(Template::names)
            .cloned()
            .chain(check.that.names())
            .chain(after.count.iter().flat_map(|count| count.names()))
            .collect();

        let that = check.that.bind(scope)?;
        let count = after.count.as_ref().map(|count| count.bind(scope)).transpose()?;
        let request_names: Vec<Name> = (after.request.templates().flat_map(Template::names))
            .map(|name| name.shadowed_by(&scope.variables))
            .collect();
        let is_constant = names.iter().all(is_fixed);
        let is_compared_but_not_sent = |name: Name| is_per_iteration(&name) && !request_names.contains(&name);
        let may_be_search = names
            .iter()
            .map(|name| name.shadowed_by(&scope.variables))
            .any(is_compared_but_not_sent)
            && !request_names.iter().any(is_unique);

        Ok(Some(Self {
            may_be_search,
            unseen_headers: that.headers().into(),
            absent_operands: OnceLock::new(),
            observed: Mutex::default(),
            item_names: path_and_body
                .flat_map(Template::names)
                .map(|name| name.shadowed_by(&scope.variables))
                .collect(),
            is_constant,
            is_listing: !is_constant && !request_names.iter().any(is_per_iteration),
            needs_captured_value: request_names.contains(&Name::Captured),
            reads_content: count.is_some() || check.that.asks_beyond_status(),
            line: after.request.line(),
            is_eventual: after.within.is_some_and(|within| !within.is_zero()),
            may_share_item: !names.iter().any(is_unique),
            name: check.name.clone(),
            on_all_nodes: after.on_all_nodes,
            is_atomic: after.atomic,
            within: after.within.unwrap_or(plan.phases.drain),
            request: PreparedRequest::new(&after.request, service, scope, authority)?,
            that,
            count,
        }))
    }
}

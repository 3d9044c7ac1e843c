//! A read-back check, bound to its load.
//!
//! For example, `GET /orders/{{ id }}` reads back the item that `PUT /orders/{{ id }}` wrote. The placeholders that
//! the check uses decide what its result can prove, so they are classified here, once for each load.
//!
//! A `Name` is a placeholder. Only two of them have a unique value for each write of a trial:
//!
//! - `id` (`Name::Id`), which Tally generates from the run, the trial and the request's number;
//! - `n` (`Name::Number`), the request's number, which starts at 0 in every trial.
//!
//! These examples, for a load without steps, show how the classes overlap. `row.*` is a column of the data file.
//!
//! | Request                        | Condition uses | Flags that are set                                |
//! |--------------------------------|----------------|---------------------------------------------------|
//! | `GET /orders/{{ id }}`         | `id`           | none                                              |
//! | `GET /users/{{ row.user }}`    | `row.user`     | `writes_may_share_item`                           |
//! | `GET /orders?q={{ row.user }}` | `id`           | `may_be_search`                                   |
//! | `GET /orders`                  | `id`           | `may_be_search`, `is_listing`                     |
//! | `GET /orders`                  | no placeholder | `writes_may_share_item`, `is_same_for_all_writes` |

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use tally_config::{Plan, Service};
use tally_request::{BoundCheck, Name, ParseError, Scope, Template, Values};

use super::marks::{Identity, Sources};
use super::table::Table;
use super::variables::variable_indices;
use crate::protocol::PreparedRequest;

/// A check that reads back acknowledged requests.
#[derive(Debug)]
pub(crate) struct ReadBackCheck {
    pub(crate) name: String,
    pub(crate) request: PreparedRequest,
    /// The request line as written in the experiment, such as `GET /orders/{{ id }}`.
    pub(crate) line: String,
    /// The condition that the response must meet.
    pub(crate) that: BoundCheck,
    /// Extracts how many copies of the item there are, to detect a write that was applied twice.
    pub(crate) count: Option<BoundCheck>,
    /// How long a write may take to appear.
    pub(crate) within: Duration,
    /// Whether the experiment says so itself.
    pub(crate) states_within: bool,
    pub(crate) on_all_nodes: bool,
    /// Whether the check has `atomic`, and so also reads back writes that got no response.
    pub(crate) is_atomic: bool,
    /// The placeholders in the request's path and body, which select the item.
    pub(crate) item_placeholders: Vec<Name>,
    /// The variables among them that can change within an iteration.
    pub(crate) key_variables: Vec<usize>,
    /// The variables that those are made of, as far as they are generated marks or captured.
    pub(crate) key_sources: Vec<usize>,
    /// All variables that it uses.
    pub(crate) variables: Vec<usize>,
    /// Those of them that its request has.
    pub(crate) sent_variables: Vec<usize>,
    pub(crate) identity: Identity,
    /// Whether every run reads the same keys, also if a mark tells its items apart.
    pub(crate) has_planned_key: bool,
    /// Whether the service may have the data of an earlier run.
    pub(crate) may_meet_old_items: bool,
    /// Whether it seeks a random value.
    pub(crate) seeks_random_value: bool,
    /// Whether the check uses no unique placeholder. In a load without steps, a later write to the same item can then
    /// hide a lost one.
    pub(crate) writes_may_share_item: bool,
    /// Whether no placeholder of the check varies during a trial. Such a check cannot see a loss.
    pub(crate) is_same_for_all_writes: bool,
    /// Whether the check varies but its request does not select an item, so that one response lists many writes.
    pub(crate) is_listing: bool,
    /// Whether the request may return several items: it has no unique placeholder, and the check compares a value that
    /// the request does not send. It is treated as a listing once two items are seen to have the same request.
    pub(crate) may_be_search: bool,
    /// Whether its request has `id`.
    pub(crate) sends_id: bool,
    /// Whether its request or its condition has `n`.
    pub(crate) uses_number: bool,
    /// Whether it says anything about what the item contains.
    pub(crate) compares_content: bool,
    /// The headers that it reads, and that no response has had so far.
    pub(crate) unseen_headers: Mutex<Vec<String>>,
    /// What the check extracts from the response for an item that was never written, such as the 0 of `{"total": 0}`.
    /// A failed read-back with the same values means that the item is gone, rather than changed.
    pub(crate) unwritten_item_values: OnceLock<Vec<String>>,
    /// For each column and then each variable: whether the condition uses it.
    is_compared: Vec<bool>,
    observed: Mutex<Table>,
    /// In nanoseconds.
    rehearsed_delay: AtomicU64,
}

impl ReadBackCheck {
    /// Locks the record of what this check has been seen to detect.
    pub(crate) fn observed(&self) -> MutexGuard<'_, Table> {
        self.observed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that a rehearsed step did not show at once, but took at least `delay`.
    pub(crate) fn note_delay(&self, delay: Duration) {
        self.rehearsed_delay
            .fetch_max(tally_base::nanos(delay), Ordering::Relaxed);
    }

    /// The longest such delay.
    pub(crate) fn rehearsed_delay(&self) -> Duration {
        Duration::from_nanos(self.rehearsed_delay.load(Ordering::Relaxed))
    }

    /// Whether its responses are known to list many items. The caller must not hold the lock of [`Self::observed`].
    pub(crate) fn reads_many_items(&self) -> bool {
        self.is_listing || self.observed().shares_requests
    }

    /// The cells and variables among `values` that the condition uses.
    pub(crate) fn compared_values<'a>(&self, values: &Values<'a>) -> impl Iterator<Item = &'a str> {
        let cells = values.row.iter().chain(values.variables).zip(&self.is_compared);
        cells.filter_map(|(cell, is_compared)| is_compared.then_some(cell.text()))
    }

    /// Whether its item may exist before the load does anything, as `/orders/{{ n }}` may. `n` is unique only within
    /// a trial: an earlier trial used the same numbers and rows. `id` is taken to be new.
    pub(crate) fn item_may_predate_load(&self) -> bool {
        let is_named_by_number_or_row = self
            .item_placeholders
            .iter()
            .any(|name| matches!(name, Name::Number | Name::Row(_)));
        is_named_by_number_or_row && !self.item_placeholders.contains(&Name::Id)
    }

    /// Binds `check`; `None` if it is not a read-back, but a check of the load's own responses.
    /// `is_per_iteration` says whether a placeholder has its own value in each iteration.
    pub(super) fn bind(
        check: &tally_config::ServiceCheck,
        service: &Service,
        plan: &Plan,
        scope: &Scope,
        authority: &str,
        (sources, is_per_iteration): (&Sources, &dyn Fn(&Name) -> bool),
    ) -> Result<Option<Self>, ParseError> {
        let Some(after) = &check.after else {
            return Ok(None);
        };

        if after.request.method.is_head() && check.that.asks_body_content() {
            return Err(ParseError {
                start: 0,
                end: 0,
                message: "the response to HEAD has no body to check".to_owned(),
                help: "read back with GET".to_owned(),
            });
        }

        let that = check.that.bind(scope)?;
        let count = after.count.as_ref().map(|count| count.bind(scope)).transpose()?;

        let is_unique = |name: &Name| matches!(name, Name::Id | Name::Number);
        let is_fixed_for_trial =
            |name: &Name| matches!(name, Name::Environment(_) | Name::Port(_) | Name::Folder);
        // If a scenario declares a variable called `id`, `{{ id }}` means that variable instead of Tally's id.
        let resolve = |name: &Name| name.shadowed_by(&scope.variables);

        // A token that each iteration fetches selects no item, just as that of a login does not.
        let (route, _query) =
            (after.request.path.text().split_once('?')).unwrap_or((after.request.path.text(), ""));
        let is_credential = |name: &Name| {
            sources.is_credential(name) && name.as_variable().is_some_and(|name| !route.contains(name))
        };
        let is_per_iteration = |name: &Name| is_per_iteration(name) && !is_credential(name);

        // Three lists, from narrow to wide: the path and body, the whole request, and the whole check.
        let path_and_body = after.request.body.iter().chain([&after.request.path]);
        let item_placeholders: Vec<Name> = path_and_body.flat_map(Template::names).map(resolve).collect();
        let request_placeholders: Vec<Name> = after
            .request
            .templates()
            .flat_map(Template::names)
            .map(resolve)
            .collect();
        let all_placeholders: Vec<Name> = after
            .request
            .templates()
            .flat_map(Template::names)
            .cloned()
            .chain(check.that.names())
            .chain(after.count.iter().flat_map(|count| count.names()))
            .collect();

        let is_same_for_all_writes = all_placeholders.iter().all(is_fixed_for_trial);
        let compares_unsent_value = all_placeholders
            .iter()
            .map(resolve)
            .any(|name| is_per_iteration(&name) && !request_placeholders.contains(&name));

        let compared: Vec<Name> = check.that.names().iter().map(resolve).collect();
        let columns = scope.columns.iter().map(|column| {
            let selects = |name: &str| name.is_empty() || name.eq_ignore_ascii_case(column);
            (compared.iter()).any(|name| matches!(name, Name::Row(name) if selects(name)))
        });
        let variables = (scope.variables.iter()).map(|name| compared.contains(&Name::Variable(name.clone())));

        // A header selects the item only if nothing else does.
        let varying = |names: &[Name]| -> Vec<Name> {
            names
                .iter()
                .filter(|name| is_per_iteration(name))
                .cloned()
                .collect()
        };
        let mut key = varying(&item_placeholders);
        if key.is_empty() {
            key = varying(&request_placeholders);
        }
        let counted = after.count.iter().flat_map(|count| count.names());
        let sought: Vec<Name> = counted
            .map(|name| resolve(&name))
            .chain(compared.clone())
            .collect();

        Ok(Some(Self {
            identity: sources.identity(&key, &varying(&sought)),
            may_meet_old_items: !sources.starts_empty,
            has_planned_key: sources.is_planned(&key),
            seeks_random_value: (sources.with_sources(varying(&sought)).iter())
                .any(|name| matches!(name, Name::Generated(_))),
            key_variables: variable_indices(key.iter(), scope).collect(),
            key_sources: variable_indices(sources.origins(&key).iter(), scope).collect(),
            variables: variable_indices(all_placeholders.iter(), scope).collect(),
            sent_variables: variable_indices(request_placeholders.iter(), scope).collect(),
            may_be_search: compares_unsent_value && !request_placeholders.iter().any(is_unique),
            unseen_headers: that.headers().into(),
            unwritten_item_values: OnceLock::new(),
            observed: Mutex::default(),
            rehearsed_delay: AtomicU64::new(0),
            item_placeholders,
            is_same_for_all_writes,
            is_listing: !is_same_for_all_writes && !request_placeholders.iter().any(is_per_iteration),
            sends_id: request_placeholders.contains(&Name::Id),
            uses_number: all_placeholders.contains(&Name::Number),
            compares_content: count.is_some() || check.that.compares_content(),
            line: after.request.line(),
            states_within: after.within.is_some(),
            is_compared: columns.chain(variables).collect(),
            writes_may_share_item: !all_placeholders.iter().any(is_unique),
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

#[cfg(test)]
mod tests {
    use tally_config::Format;
    use tally_request::Check;

    use super::*;

    /// Binds a read-back for a load whose data file has a column called `body`.
    fn bind(method: &str, condition: &str) -> Result<ReadBackCheck, ParseError> {
        let text = format!(
            "version = 1\nname = 'x'\nphases.measure = '1s'\ntarget.url = 'http://127.0.0.1:1'\n\
             [[load]]\nname = 'a'\nrate = '1/s'\nrequest = 'PUT /{{{{ id }}}}'\n\
             [[check]]\nname = 'kept'\nwhen = 'after'\nrequest = '{method} /{{{{ id }}}}'\nthat = 'status == 200'"
        );
        let experiment = tally_config::parse(&text, &Format::default()).unwrap();
        let plan = Plan::expand(&experiment, &Format::default());
        let service = experiment.service().unwrap();
        let mut check = service.checks[0].clone();
        check.that = Check::parse(condition).unwrap();
        let scope = Scope {
            columns: ["body".to_owned()].into(),
            ..Scope::default()
        };
        ReadBackCheck::bind(
            &check,
            service,
            &plan,
            &scope,
            "127.0.0.1:1",
            (&Sources::default(), &|_| true),
        )
        .map(Option::unwrap)
    }

    #[test]
    fn a_head_read_back_is_refused_only_if_its_condition_reads_the_body() {
        for condition in [
            "body == id",
            "json('$.key') == id",
            "jsonpath('$.key') == id",
            "regex('key=(.+)') == id",
            "status == 200 && count('$.items') == 1",
        ] {
            let error = bind("HEAD", condition).expect_err(condition);
            assert_eq!(error.message, "the response to HEAD has no body to check");
            bind("GET", condition).expect(condition);
        }
        for condition in [
            "status == 200",
            "header('etag') == row.body",
            "header('x-body') == 'json('",
        ] {
            bind("HEAD", condition).expect(condition);
        }
    }
}

//! Builds each request of a trial from its load and its index in that load.

mod acceptance;
mod binding;
mod checks;
mod contracts;
mod credentials;
mod extra_logins;
mod items;
mod marks;
pub(crate) mod origins;
mod preconditions;
pub(crate) mod program;
mod read_back_check;
pub(crate) mod reply_forms;
pub(crate) mod sample_replies;
pub(crate) mod secret_sources;
pub(crate) mod steps;
pub(crate) mod table;
mod tolerances;
mod variables;
pub(crate) mod websockets;

use std::cell::Cell;
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, Mutex, OnceLock};

use serde::{Deserialize, Serialize};
use tally_clients::{Origin, Origins};
use tally_config::{Connect, Url};
use tally_history::Doubt;
use tally_request::{BoundCheck, Call, ParseError, Values};
use tally_trial::TrialError;

use crate::protocol::PreparedRequest;
use crate::rows::Rows;
pub(crate) use acceptance::Acceptance;
pub(crate) use binding::model_scope;
pub(crate) use contracts::contracts;
pub(crate) use items::{Item, Session, Version};
pub(crate) use marks::Identity;
pub(crate) use read_back_check::ReadBackCheck;
pub(crate) use steps::BoundScenario;
pub(crate) use variables::Assignment;

thread_local! {
    /// The buffer for `{{ id }}`, kept so that the values of a request allocate nothing.
    static ID_BUFFER: Cell<String> = const { Cell::new(String::new()) };
}

/// The requests of one load, with everything resolved that is the same for all of them.
#[derive(Debug, Default)]
pub(crate) struct BoundLoad {
    requests: Vec<PreparedRequest>,
    /// The request lines as the experiment has them, such as `POST /orders`.
    lines: Vec<String>,
    pub(crate) rows: Rows,
    /// The columns of `rows` that hold credentials; a scenario knows its own.
    secret_columns: Vec<usize>,
    /// Its steps, in place of `requests`.
    pub(crate) scenario: Option<Box<BoundScenario>>,
    /// The checks on its responses, each with its name.
    pub(crate) checks: Vec<(String, BoundCheck)>,
    pub(crate) read_backs: Vec<ReadBackCheck>,
    pub(crate) reply_forms: reply_forms::ReplyForms,
    /// Whether [`crate::users`] sends it, because its requests or their times cannot be prepared ahead.
    pub(crate) has_users: bool,
    /// Where the response to a step ends, if it is a stream of events.
    pub(crate) stream: Option<tally_clients::StreamEnd>,
    /// How many redirects a step follows, if it says so itself.
    pub(crate) max_redirects: Option<u8>,
    /// Whether it is a step with an `effect`.
    pub(crate) has_effect: bool,
    pub(crate) accepts_redirect: Acceptance,
    pub(crate) name: String,
    pub(crate) connect: Connect,
    pub(crate) iterations: tally_config::Iterations,
    /// Whether the history records its iterations.
    pub(crate) records_iterations: bool,
    /// How many of its users in this process are active, for the status line.
    pub(crate) active_users: AtomicU32,
    /// Whether the load may send writes outside the schedule, as a rehearsal does.
    pub(crate) allows_extra_writes: bool,
    /// How many iterations the load has sent outside the schedule.
    pub(crate) extra_iterations: AtomicU32,
    pub(crate) extra_logins: extra_logins::ExtraLogins,
    /// Whether the read-back checks may be rehearsed before the load's first request.
    pub(crate) is_rehearsed: bool,
    /// Whether that was tried after the load instead.
    pub(crate) was_rehearsed_late: std::sync::atomic::AtomicBool,
    /// Whether its requests have `{{ n }}`, or it uses a counter such as `iteration`.
    pub(crate) sends_numbers: bool,
    /// How many iterations its plan has; 0 if that depends on the service.
    pub(crate) planned_iterations: u64,
}

/// What stands before the number in an `{{ id }}` of the trial `tag`, except for a dash, and what stands after it.
fn id_parts(tag: &str) -> (&str, &str) {
    tag.split_at(tag.rfind('-').unwrap_or(tag.len()))
}

impl BoundLoad {
    /// The credentials in one of its rows.
    pub(crate) fn credentials(&self, row: &[tally_request::Cell]) -> Vec<String> {
        let cells = self.secret_columns.iter().filter_map(|column| row.get(*column));
        cells.map(|cell| cell.text().to_owned()).collect()
    }

    /// Whether a checker relies on its acknowledgements.
    pub(crate) const fn has_checked_writes(&self) -> bool {
        self.has_effect || !self.read_backs.is_empty()
    }

    /// How many requests or iterations its rows are enough for, if each needs its own. With a login, rows belong to users.
    pub(crate) fn max_iterations(&self) -> Option<u64> {
        if self.has_login() {
            None
        } else {
            self.rows.single_use_count()
        }
    }

    /// Whether its steps are guesses, which the rehearsal must see work.
    pub(crate) fn is_inferred(&self) -> bool {
        self.scenario.iter().any(|scenario| scenario.spec.is_inferred)
    }

    pub(crate) fn has_login(&self) -> bool {
        let scenario = self.scenario.as_ref();
        scenario.is_some_and(|scenario| !scenario.spec.login.is_empty())
    }

    /// How many different requests it sends in turn; 0 if it has steps.
    pub(crate) const fn request_count(&self) -> usize {
        self.requests.len()
    }

    /// The index of the request template that is sent at `position`.
    pub(crate) const fn request_index(&self, position: RequestPosition) -> usize {
        position.ordinal as usize % self.requests.len()
    }

    /// The step or request with this index, as the experiment has it.
    pub(crate) fn line(&self, index: usize) -> &str {
        match &self.scenario {
            Some(scenario) => scenario.steps[index].line(),
            None => &self.lines[index],
        }
    }

    /// The marks that the request of `version` sent. The first is the id of its iteration, whether it sent that or not.
    pub(crate) fn marks(&self, version: &Version) -> Vec<String> {
        let values = version.session.values(&self.rows);
        let mut marks = vec![values.id.to_owned()];
        marks.extend(match &self.scenario {
            Some(scenario) => {
                (scenario.steps[version.step].request().bound).marks(&values, &scenario.mark_variables)
            }
            None => self.requests[version.step].bound.marks(&values, &[]),
        });
        marks
    }
}

/// The requests of all loads.
#[derive(Debug, Default)]
pub struct BoundLoads {
    pub(crate) loads: Vec<BoundLoad>,
    /// How many redirects are followed; if any, a redirect as the final response is one that could not be followed.
    pub(crate) max_redirects: u8,
    /// The names of the nodes, if the service is a cluster.
    pub(crate) nodes: Vec<String>,
    /// Whether requests go to the holder of a role, instead of any node.
    pub(crate) follows_role: bool,
    /// Host and port of the service.
    authority: String,
    is_secure: bool,
    /// When the trial's faults have been in effect so far.
    pub fault_spans: Arc<tally_core::FaultSpans>,
    /// `RUN-TRIAL`, from which request ids are made.
    pub(crate) tag: String,
    /// The other servers that steps send to.
    pub(crate) origins: Vec<Url>,
    /// The servers in `origins` and those that responses may lead to; unset until the load is about to be sent.
    reachable: OnceLock<Arc<Origins>>,
    pub(crate) trace: Option<crate::trace::Trace>,
    pub(crate) observer: Option<Arc<dyn crate::ExchangeObserver>>,
    /// How many request numbers the rehearsals have taken.
    pub(crate) extra_numbers: AtomicU32,
    /// Why the read-backs so far prove less than they should.
    pub(crate) doubts: Mutex<Vec<Doubt>>,
}

/// Which request: the load, its place there, and its number in the trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestPosition {
    /// The index of the load.
    pub load: u16,
    /// Its index within that load.
    pub ordinal: u32,
    /// Its number in the trial.
    pub n: u32,
}

/// Fails if `check` refers to a field that the response type of none of the gRPC `calls` has.
fn check_grpc_fields<'a>(
    name: &str,
    check: &BoundCheck,
    calls: impl Iterator<Item = &'a Call>,
) -> Result<(), TrialError> {
    // Collecting gives `None` as soon as the response of one call has all the fields.
    let errors: Option<Vec<String>> = calls.map(|call| check.unknown_field_error(call)).collect();
    match errors.and_then(|errors| errors.into_iter().next()) {
        Some(why) => Err(TrialError::input(
            format!("the check `{name}` refers to a field that no response has"),
            format!("{why}; names are those of JSON"),
        )),
        None => Ok(()),
    }
}

impl BoundLoads {
    /// Appends the id of request `n`, which is `RUN-N-TRIAL`. The trial's number comes last so that no id contains
    /// another: a search for the id of request 8 must not find request 84.
    pub(crate) fn write_id(&self, n: u64, id: &mut String) {
        let (run, dash_and_trial) = id_parts(&self.tag);
        id.extend([run, "-"]);
        id.push_str(itoa::Buffer::new().format(n));
        id.push_str(dash_and_trial);
    }

    /// Stores the other servers that requests may go to, unless they are already set, and returns the stored ones.
    pub(crate) fn keep_origins(&self, origins: Origins) -> Arc<Origins> {
        Arc::clone(self.reachable.get_or_init(|| Arc::new(origins)))
    }

    /// The other origins, once they are resolved.
    pub(crate) fn reachable_origins(&self) -> Option<&Origins> {
        self.reachable.get().map(Arc::as_ref)
    }

    /// The index of another origin; none if requests may not go there.
    pub(crate) fn origin_index(&self, origin: &Origin) -> Option<usize> {
        self.reachable.get()?.index(origin)
    }

    /// Whether the origin with this index is reached over TLS. `None` stands for the service itself.
    pub(crate) fn is_secure_at(&self, origin: Option<usize>) -> bool {
        let other = origin.zip(self.reachable.get());
        other.map_or(self.is_secure, |(index, origins)| origins.is_secure(index))
    }

    /// The origin that the `Location` of a redirect names, if that is neither the service's nor an allowed one.
    pub(crate) fn forbidden_origin(&self, location: &str) -> Option<Origin> {
        let (scheme, rest) = location.split_once("//")?;
        let is_secure = match &*scheme.to_ascii_lowercase() {
            // `//host/path` keeps the scheme of the service.
            "" => self.is_secure,
            "http:" => false,
            "https:" => true,
            _ => return None,
        };
        let authority = rest.split(['/', '?', '#']).next()?;
        let origin = Origin::new(is_secure, authority)?;
        let is_own = Origin::new(self.is_secure, &self.authority).as_ref() == Some(&origin);
        (!is_own && self.origin_index(&origin).is_none()).then_some(origin)
    }

    pub(crate) fn load(&self, load: u16) -> &BoundLoad {
        &self.loads[usize::from(load)]
    }

    /// Calls `use_values` with the template values of a request. Its id is the same on every call.
    pub(crate) fn values<T>(
        &self,
        position: RequestPosition,
        use_values: impl FnOnce(&Values<'_>) -> T,
    ) -> T {
        let load = self.load(position.load);
        // A scenario's write is read back with the variables as they were then.
        if let Some(scenario) = &load.scenario
            && let Some(session) = scenario.read_back_session(position)
        {
            return use_values(&session.values(&load.rows));
        }
        let mut id = ID_BUFFER.take();
        id.clear();
        self.write_id(position.n.into(), &mut id);
        let result = use_values(&Values {
            id: &id,
            n: u64::from(position.n),
            draw: u64::from(position.ordinal),
            row: load.rows.row(u64::from(position.ordinal)),
            ..Values::NONE
        });
        ID_BUFFER.set(id);
        result
    }

    /// Runs `describe` with the credentials in a request's row masked. A table may have millions, too many to mask everywhere.
    pub(crate) fn with_row_masked<T>(&self, position: RequestPosition, describe: impl FnOnce() -> T) -> T {
        let load = self.load(position.load);
        if load.secret_columns.is_empty() {
            return describe();
        }
        tally_secrets::with_issued(
            load.credentials(load.rows.row(u64::from(position.ordinal))),
            describe,
        )
    }

    pub(crate) fn request(&self, position: RequestPosition) -> &PreparedRequest {
        let requests = &self.load(position.load).requests;
        &requests[position.ordinal as usize % requests.len()]
    }

    /// Appends the bytes of a request.
    pub fn write(&self, position: RequestPosition, bytes: &mut Vec<u8>) {
        self.values(position, |values| self.request(position).write(values, bytes));
    }

    /// The text of a request for reports, with its credentials masked.
    pub(crate) fn as_sent(&self, position: RequestPosition) -> String {
        let load = self.load(position.load);
        match &load.scenario {
            Some(scenario) => scenario.as_sent(position, &load.rows).unwrap_or_default(),
            None => self.with_row_masked(position, || {
                self.values(position, |values| self.request(position).transcript(values))
            }),
        }
    }

    /// The request line as the experiment has it, such as `POST /orders`.
    pub(crate) fn line(&self, position: RequestPosition) -> &str {
        let lines = &self.load(position.load).lines;
        &lines[position.ordinal as usize % lines.len()]
    }
}

/// Turns an error in a template or check into an input error. `place` says where in the experiment it is.
pub fn flawed(place: &str, error: ParseError) -> TrialError {
    TrialError::input(format!("{place}: {}", error.message), error.help)
}

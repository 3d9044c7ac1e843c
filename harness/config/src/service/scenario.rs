//! A scenario: the steps that each user of a load takes.
//!
//! These types are serialised for agents, so their field names are part of that format.
//!
//! A step with an [`Effect`] writes or deletes an item. A read-back later fetches that item.

mod flow;
mod keys;
mod read;
mod stream;
#[cfg(test)]
mod tests;
mod values;
mod websocket;

use std::ops::{Not, Range};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_request::{Check, Name, Request, Template};

use crate::choices;
use crate::think::Think;
pub use flow::{Block, Branch, Flow, MAX_PASSES, Repeat};
pub(crate) use keys::ResponseKeys;
pub(super) use keys::Sampled;
pub(crate) use keys::ScenarioKeys;
pub(super) use read::{KEYS, LoadLevelKeys, read};
pub use stream::Stream;
pub(crate) use values::Addressed;
pub use values::Millionths;
pub use websocket::{Guarantee, Listener};

/// The steps of a load. They have the same indices as its [requests](crate::RequestSpec::requests): setup, login, iteration, teardown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scenario {
    /// All steps.
    pub steps: Vec<Step>,
    /// The indices of the steps that log a user in. The steps before them are the setup.
    pub login: Range<usize>,
    /// The control flow of one iteration: the order of its steps, its branches and its loops.
    pub flow: Flow,
    /// The control flows `[setup, login, teardown]`. `None` if all three are plain lists of steps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_flows: Option<[Flow; 3]>,
    /// The names of the built-in [`COUNTERS`](crate::COUNTERS) that the scenario uses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub counters: Vec<String>,
    /// The groups of an iteration that have a name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<Group>,
    /// The index of the first step of the teardown.
    pub teardown: usize,
    /// The variables that are set at the start of each iteration.
    pub set: Vec<(String, Template)>,
    /// Whether each iteration begins without cookies.
    pub clear_cookies: bool,
    /// Whether an expired login is an error like any other, instead of being renewed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub logs_in_once: bool,
    /// Whether its steps are guesses, which must work in the rehearsal before their failures count against the service.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_inferred: bool,
    /// The condition under which a response to a step of the iteration, or to a read-back, is a denial.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub denied: Option<Check>,
    /// After how long a login may end, if the experiment says so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<Duration>,
    /// The messages that its users listen for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listen: Option<Listener>,
    /// The load's headers. Its requests have them already; its read-backs get them too.
    pub headers: Vec<(String, Template)>,
    /// The variables that a read-back can use, because they are certain to be set after every step with an [`Effect`].
    /// Not serialised, since agents send no read-backs.
    #[serde(skip)]
    pub(crate) read_back_variables: Vec<String>,
    /// Whether a variable replaces the built-in `id`. Agents do not get this either.
    #[serde(skip)]
    pub(crate) declares_id: bool,
}

/// A named group of steps: an entry of the scenario with `steps` or `one_of`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// Its name in reports. Groups with the same name are counted together.
    pub name: String,
    /// The indices of the group's steps in [`Scenario::steps`].
    pub steps: Range<usize>,
    /// Whether it is a loop, or is in one.
    pub is_repeated: bool,
}

/// What a step does besides its request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// Where its response ends, if that is a stream of events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream: Option<Stream>,
    /// The condition that makes a message on the WebSocket its response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<Check>,
    /// If it opens a WebSocket: the heartbeats of the application, each with its answer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub answers: Vec<(String, String)>,
    /// The most redirects to follow. Overrides the target's setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub redirects: Option<u8>,
    /// Its name in reports. Steps with the same name are counted together.
    pub name: String,
    /// The variables that are set before the request, in order.
    pub set: Vec<(String, Template)>,
    /// The condition on its response.
    pub check: Option<Check>,
    /// The variables that are taken from its response.
    pub captures: Vec<Capture>,
    /// The think time: the user's pause after this step. Overrides the load's setting.
    pub think: Option<Think>,
    /// What it does to the item that is read back.
    pub effect: Option<Effect>,
    /// The variables that its `body_file` may use, separated by spaces.
    pub file_variables: String,
    /// The scheme, host and port of its request, if that names them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Template>,
    /// The samples of custom metrics that it takes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metrics: Vec<Capture>,
    /// The share of responses that may fail their checks, in parts per million. Overrides the load's setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tolerate: Option<u32>,
    /// Whether the user goes on to the next step when this step fails.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub continues: bool,
    /// Whether a run can pass without reaching it.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub is_optional: bool,
}

/// A variable that is taken from a response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capture {
    /// The variable.
    pub name: String,
    /// The expression that extracts the value from the response, in the language of checks.
    pub from: Check,
}

choices! {
    /// What a step does to the item of its iteration.
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum Effect {
        /// It creates or updates the item. The read-back must find this version, or a later one.
        Write = "write",
        /// It deletes the item. The read-back must not find it.
        Delete = "delete",
    }
}

impl Step {
    /// The variables that it sets or captures.
    pub fn variables(&self) -> impl Iterator<Item = &String> {
        let set = self.set.iter().map(|(name, _)| name);
        set.chain(self.captures.iter().map(|capture| &capture.name))
    }
}

impl Scenario {
    /// The think time that `sent` requests account for: their proportional share of the pauses that the scenario itself
    /// sets, up to those of one whole iteration.
    pub fn pauses_for(&self, sent: u32) -> Think {
        let prorated = |seconds: fn(Think) -> f64| {
            let (requests, pauses) = flow::mean_requests_and_pauses(&self.flow, &self.steps, seconds);
            let share = (f64::from(sent) / requests).min(1.0);
            Duration::try_from_secs_f64(pauses * share).unwrap_or_default()
        };

        Think {
            min: prorated(|think| think.min.as_secs_f64()),
            max: prorated(|think| think.max.as_secs_f64()),
        }
    }

    /// Whether an expired login is renewed.
    pub fn logs_in_again(&self) -> bool {
        !self.login.is_empty() && !self.logs_in_once
    }

    /// The steps that are measured: those of the login and of an iteration.
    pub fn measured_steps(&self) -> &[Step] {
        &self.steps[self.login.start..self.teardown]
    }

    /// The flows of the setup, the login and the teardown.
    pub fn setup_login_teardown(&self) -> [Flow; 3] {
        let ranges = [
            0..self.login.start,
            self.login.clone(),
            self.teardown..self.steps.len(),
        ];
        self.other_flows
            .clone()
            .unwrap_or_else(|| ranges.map(|steps| vec![vec![Branch::plain(steps)]]))
    }

    /// Whether it has a setup, with or without requests.
    pub fn has_setup(&self) -> bool {
        self.login.start > 0
            || self
                .other_flows
                .as_ref()
                .is_some_and(|[setup, ..]| !setup.is_empty())
    }

    /// The variables that `flow` sets or captures.
    pub fn variables_of(&self, flow: &[Vec<Branch>]) -> Vec<String> {
        let steps = flow
            .iter()
            .flatten()
            .flat_map(|branch| &self.steps[branch.steps.clone()]);
        let block_variables = flow::blocks(flow)
            .into_iter()
            .flat_map(|block| block.set.iter().chain(&block.each));
        steps
            .flat_map(Step::variables)
            .chain(block_variables.map(|(name, _)| name))
            .cloned()
            .collect()
    }

    /// The steps within loops that have `until`.
    pub fn polled_steps(&self) -> Vec<usize> {
        let branches = self
            .blocks()
            .filter(|block| block.until.is_some())
            .flat_map(|block| block.body.iter().flatten());
        branches.flat_map(|branch| branch.steps.clone()).collect()
    }

    /// The variable that `name` stands for, if any.
    pub(crate) fn variable<'a>(&self, name: &'a Name) -> Option<&'a str> {
        // `id` is the built-in value, unless the scenario declares its own.
        if *name == Name::Id && !self.declares_id {
            return None;
        }
        name.as_variable()
    }

    /// The samples of custom metrics that it takes.
    pub(crate) fn samples(&self) -> impl Iterator<Item = &Capture> {
        let step_metrics = self.steps.iter().flat_map(|step| &step.metrics);
        step_metrics.chain(self.blocks().flat_map(|block| &block.metrics))
    }

    fn blocks(&self) -> impl Iterator<Item = &Block> {
        let flows = self.other_flows.iter().flatten().chain([&self.flow]);
        flows.flat_map(|flow| flow::blocks(flow))
    }

    /// The names of all variables, sorted.
    pub fn variables(&self) -> Vec<String> {
        let other_flows = self.setup_login_teardown();
        let mut all: Vec<String> = other_flows
            .iter()
            .chain([&self.flow])
            .flat_map(|flow| self.variables_of(flow))
            .collect();
        all.extend(
            self.set
                .iter()
                .map(|(name, _)| name)
                .chain(&self.counters)
                .cloned(),
        );
        all.sort();
        all.dedup();
        all
    }

    /// The mean number of requests of an iteration in which none fails.
    pub fn requests_per_iteration(&self) -> f64 {
        let cost_per_step = 1.0;
        let cost_per_second = 0.0;
        flow::mean_cost(&self.flow, &|_| cost_per_step, cost_per_second)
    }

    /// The approximate total think time of an iteration. `think` is the load's default for steps that set none.
    pub fn pauses(&self, think: Duration) -> Duration {
        let pause_after_step = |index: usize| {
            self.steps[index]
                .think
                .map_or(think, |range| range.max)
                .as_secs_f64()
        };
        let cost_per_second = 1.0;
        let seconds = flow::mean_cost(&self.flow, &pause_after_step, cost_per_second);
        Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
    }

    /// The think times that the steps and groups of an iteration set explicitly.
    pub fn explicit_think_times(&self) -> impl Iterator<Item = Think> {
        let steps = self.steps[self.login.end..self.teardown].iter();
        let blocks = flow::blocks(&self.flow).into_iter();
        steps
            .filter_map(|step| step.think)
            .chain(blocks.filter_map(|block| block.think))
    }

    /// The measured steps that have this name, or are in a group that has it.
    pub fn steps_named<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Step> {
        let is_in_group = move |index: usize| {
            (self.groups.iter()).any(|group| group.name == name && group.steps.contains(&index))
        };
        let steps = (self.login.start..).zip(self.measured_steps());
        steps
            .filter(move |(index, step)| step.name == name || is_in_group(*index))
            .map(|(_, step)| step)
    }

    /// Adds the load's headers to the `request` of a read-back, except those with a variable that may be unset after a
    /// write.
    pub fn with_read_back_headers(&self, request: &Request) -> Request {
        self.with_headers(request, &self.read_back_variables)
    }

    /// Adds each header of the load that `request` lacks and that uses only variables in `known`.
    fn with_headers(&self, request: &Request, known: &[String]) -> Request {
        let applies = |(name, value): &&(String, Template)| {
            let mut variables = value.names().filter_map(|name| self.variable(name));
            let are_variables_set = variables.all(|name| known.iter().any(|known| known == name));
            let is_overridden = request
                .headers
                .iter()
                .any(|(existing, _)| existing.eq_ignore_ascii_case(name));
            are_variables_set && !is_overridden
        };
        let headers = self.headers.iter().filter(applies).chain(&request.headers);
        Request {
            headers: headers.cloned().collect(),
            ..request.clone()
        }
    }
}

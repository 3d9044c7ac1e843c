//! Reads a scenario: the `setup`, `login`, `steps` and `teardown` of a load.
//!
//! It also checks that every variable is set on every path to its use, as a compiler checks definite assignment. For
//! example, a variable that is captured under an `if` cannot be used after that step.

mod entry;

use std::collections::BTreeSet;
use std::ops::Range;

use tally_request::{Check, Request, Template};

use super::keys::{EntryKeys, OnFailure, ResponseKeys, Sampled, ScenarioKeys, Steps, Variable};
use super::websocket::USES;
use super::{Addressed, Branch, Capture, Effect, Flow, Scenario, Step, flow, stream};
use crate::diagnose::Diagnostics;
use crate::document::Node;
use crate::keys::{Reader, Table};
use crate::service::Url;
use crate::service::content::{BODIES, Content};
use crate::service::structured::Structured;
use crate::service::variables::{
    condition, counters, declares_id, initially_set, reject_undeclared, report_parse_error,
    require_in_conditions, require_in_request, require_in_templates, response_condition,
};

/// The keys that make a load a scenario.
pub(crate) const KEYS: [&str; 10] = [
    "inferred",
    "listen",
    "stream",
    "steps",
    "login",
    "setup",
    "teardown",
    "set",
    "metric",
    "clear_cookies",
];
const MAX_STEPS: usize = 2_000;

/// The keys that are written in the `[[load]]` table itself, outside its steps.
pub(crate) struct LoadLevelKeys<'a> {
    pub(crate) scenario: &'a ScenarioKeys,
    pub(crate) request: Option<&'a Addressed>,
    pub(crate) content: &'a Content,
    pub(crate) response: &'a ResponseKeys,
}

/// Reads the scenario of `load`, and its requests. The load's own `request` is its only step if it has no `steps`.
pub(crate) fn read(
    load_keys: &LoadLevelKeys<'_>,
    target: Option<&Url>,
    load: &Reader,
    diagnostics: &mut Diagnostics,
) -> (Scenario, Vec<Request>) {
    let keys = load_keys.scenario;
    let content = load_keys.content;
    let help = "a scenario has `steps`, each with `request`, `capture.NAME` and `effect`";
    load.no_effect(&["requests", "targets"], "in a scenario", help, diagnostics);
    if sends_commands(load) && load.has("steps") {
        load.refuse(&["headers"], "it only applies to HTTP", diagnostics);
    }
    if !keys.relogin {
        load.refuse(
            &["session"],
            "with `relogin = false`, every denial is an error",
            diagnostics,
        );
    }
    if keys.clear_cookies {
        load.refuse_together(
            ["login", "clear_cookies"],
            "`clear_cookies` would log the users out",
            "make the login a step, or keep the cookies",
            diagnostics,
        );
    }

    let mut builder = Builder {
        scenario: Scenario {
            headers: content.headers.clone(),
            clear_cookies: keys.clear_cookies,
            logs_in_once: !keys.relogin,
            is_inferred: keys.inferred,
            session: keys.session,
            declares_id: declares_id(load),
            listen: keys.listen.clone(),
            ..Scenario::default()
        },
        requests: Vec::new(),
        certainly_set: initially_set(load),
        possibly_set: BTreeSet::new(),
        header_variables: BTreeSet::new(),
        has_sent: false,
        has_websocket: false,
        inherited: Inherited::default(),
        target,
        load,
        diagnostics,
    };

    builder.scenario.counters = counters(load);
    let (setup, _) = builder.read_part("setup", keys.setup.as_ref());
    let after_setup = builder.certainly_set.clone();
    builder.certainly_set.extend(builder.scenario.counters.clone());
    let (login, steps) = builder.read_part("login", keys.login.as_ref());
    builder.scenario.login = steps;
    builder.scenario.set = builder.read_assignments(&keys.set);
    builder.read_iteration(load_keys);
    builder.scenario.denied = keys.denied.as_ref().and_then(|written| {
        response_condition("denied", written, load, builder.is_grpc(), builder.diagnostics)
    });
    // The teardown belongs to no user, so it sees only the variables of the setup.
    builder.certainly_set = after_setup;
    let (teardown, steps) = builder.read_part("teardown", keys.teardown.as_ref());
    builder.scenario.teardown = steps.start;
    let other_flows = [setup, login, teardown];
    if !other_flows.iter().all(|part| flow::is_plain(part)) {
        builder.scenario.other_flows = Some(other_flows);
    }

    // Each variable in the load's headers must be set for at least one request or read-back.
    if load.has("steps") {
        builder
            .header_variables
            .extend(builder.scenario.read_back_variables.iter().cloned());
        let header_variables = Vec::from_iter(builder.header_variables);
        require_in_templates(load.node("headers"), load, &header_variables, builder.diagnostics);
    }
    (builder.scenario, builder.requests)
}

/// Whether the protocol is one with commands, such as Redis or SQL, rather than HTTP or gRPC.
const fn sends_commands(table: &Reader) -> bool {
    table.scheme.is_some()
}

/// What a step inherits from the groups around it.
#[derive(Clone, Default)]
struct Inherited {
    /// `setup`, `login` or `teardown`; none in an iteration.
    part: Option<&'static str>,
    /// The name for steps that have none of their own.
    name: Option<String>,
    /// How many entries enclose this point.
    depth: usize,
    /// Whether the user goes on after a failed step.
    continues: bool,
    is_optional: bool,
    /// Whether the step is in a loop, or is sent in parallel with others.
    is_looped_or_parallel: bool,
    is_parallel: bool,
}

/// Collects the steps and requests of a scenario in the order of the file, and tracks which variables are set.
struct Builder<'a> {
    scenario: Scenario,
    requests: Vec<Request>,
    /// The variables that are certainly set at this point.
    certainly_set: Vec<String>,
    /// The variables that some entry up to this point sets, even if that entry may be skipped.
    possibly_set: BTreeSet<String>,
    /// The variables in the load's headers that are set before at least one request. A header that uses any other
    /// variable would never be sent.
    header_variables: BTreeSet<String>,
    /// Whether a request has certainly been sent by this point.
    has_sent: bool,
    /// Whether some step up to this point opens a WebSocket that is still the user's.
    has_websocket: bool,
    inherited: Inherited,
    target: Option<&'a Url>,
    load: &'a Reader,
    diagnostics: &'a mut Diagnostics,
}

impl Builder<'_> {
    /// Adds the steps of `setup`, `login` or `teardown`.
    fn read_part(&mut self, key: &'static str, steps: Option<&Steps>) -> (Flow, Range<usize>) {
        let tables = steps.map_or(&[][..], |steps| &steps.0);
        let start = self.requests.len();
        self.has_sent = false;
        self.has_websocket = false;
        let flow = (1..).zip(tables).map(|(number, table)| {
            let name = if tables.len() == 1 {
                key.to_owned()
            } else {
                format!("{key}-{number}")
            };
            self.inherited = Inherited {
                part: Some(key),
                name: Some(name),
                ..Inherited::default()
            };
            self.read_entry(table)
        });
        (flow.collect(), start..self.requests.len())
    }

    /// Adds the steps of an iteration.
    fn read_iteration(&mut self, load_keys: &LoadLevelKeys<'_>) {
        let keys = load_keys.scenario;
        let load = self.load;
        let start = self.requests.len();
        self.inherited = Inherited {
            continues: keys.on_failure == Some(OnFailure::Continue),
            ..Inherited::default()
        };
        self.has_sent = false;
        if !load.has("steps") {
            let step = Step {
                name: "request".to_owned(),
                // The only request is the one that read-backs verify, and `tolerate` stays with the load.
                effect: Some(Effect::Write),
                tolerate: None,
                ..self.step_with_checks(load_keys.response, load_keys.request, load)
            };
            self.push_step(step, load_keys.request, None, load_keys.content, load);
            self.scenario
                .flow
                .push(vec![Branch::plain(start..self.requests.len())]);
            return;
        }

        load.no_effect(
            &[&["request", "stream"][..], &BODIES].concat(),
            "beside `steps`",
            "move it into a step",
            self.diagnostics,
        );
        require_in_conditions(&["check", "metric"], load, &self.certainly_set, self.diagnostics);
        let earlier_diagnostics = self.diagnostics.count();
        self.scenario.flow = keys.steps.iter().map(|entry| self.read_entry(entry)).collect();
        // The load's own metrics are sampled at every step of the iteration.
        let metrics = self.read_metrics(load_keys.response, self.is_grpc(), load);
        for step in &mut self.scenario.steps[start..] {
            step.metrics.extend(metrics.clone());
        }

        // The history records an iteration with its last request, so one that is scheduled or counted needs a request.
        let has_users = |stages: &Node| stages.elements().iter().any(|stage| stage.get("users").is_some());
        let is_closed_load = load.has("users") || load.node("stages").is_some_and(has_users);
        let may_send_nothing = is_closed_load
            && !load.has("iterations")
            && !load.has("iterations_per_user")
            && self.requests.len() > start;
        if !self.has_sent && !may_send_nothing && self.diagnostics.count() == earlier_diagnostics {
            load.invalid(
                "steps",
                "F0205",
                "an iteration could be without a request",
                self.diagnostics,
            )
            .label("here")
            .help("add a step that always sends one, or run `users` for a time");
        }

        let steps = &self.scenario.steps;
        if steps.iter().any(|step| step.continues) && steps.iter().any(|step| step.effect.is_some()) {
            load.invalid(
                "on_failure",
                "F0210",
                "after a failed step, a read-back would not know what to expect",
                self.diagnostics,
            )
            .label("here")
            .help("use either `on_failure = \"continue\"` or `effect` in one load");
        }
    }

    /// Whether the latest request is a gRPC call.
    fn is_grpc(&self) -> bool {
        self.requests.last().is_some_and(Request::is_grpc)
    }

    /// Reads the variables of `set` or `each` in order, and marks them as set. Each value may use the variables before
    /// it.
    fn read_assignments(&mut self, variables: &[Variable<Structured>]) -> Vec<(String, Template)> {
        let set = |Variable { name, value, node }: &Variable<Structured>| {
            require_in_templates(Some(node), self.load, &self.certainly_set, self.diagnostics);
            self.certainly_set.push(name.clone());
            self.possibly_set.insert(name.clone());
            (name.clone(), value.0.clone())
        };
        variables.iter().map(set).collect()
    }

    /// Reads a condition or a value that need not depend on a response.
    fn read_expression(
        &mut self,
        (text, node): &(String, Node),
        is_grpc: bool,
        table: &Reader,
    ) -> Option<Check> {
        let parsed = reject_undeclared(Check::try_from(text.clone()), table, Check::unknown_variables);
        let check = report_parse_error(parsed, node, self.diagnostics)?;
        if !check.asks_response() {
            return Some(check);
        }
        // What a response offers depends on the protocol, so the text is parsed again for it.
        let is_http = !is_grpc && !sends_commands(table);
        if is_http {
            report_parse_error(Check::of_attempt(text), node, self.diagnostics)
        } else {
            condition(text, node, table, is_grpc, self.diagnostics)
        }
    }

    fn read_metrics(&mut self, keys: &ResponseKeys, is_grpc: bool, table: &Reader) -> Vec<Capture> {
        let read = |Sampled { name, expression }: &Sampled| {
            Some(Capture {
                name: name.clone(),
                from: self.read_expression(expression, is_grpc, table)?,
            })
        };
        let mut samples: Vec<Capture> = keys.metric.iter().filter_map(read).collect();

        // If one sample of a metric is a condition, its plain values count as conditions too, as in a check. A double
        // negation converts them.
        for same_metric in samples.chunk_by_mut(|a, b| a.name == b.name) {
            if same_metric.iter().any(|sample| sample.from.is_condition()) {
                for sample in same_metric
                    .iter_mut()
                    .filter(|sample| !sample.from.is_condition() && !sample.from.is_duration())
                {
                    if let Ok(condition) = Check::try_from(format!("!(!({}))", sample.from.text())) {
                        sample.from = condition;
                    }
                }
            }
        }
        samples
    }

    /// A step with the checks and metrics of `keys`.
    fn step_with_checks(&mut self, keys: &ResponseKeys, request: Option<&Addressed>, table: &Reader) -> Step {
        let is_grpc = request.is_some_and(|addressed| addressed.request.is_grpc());
        require_in_conditions(
            &["check", "capture", "wait"],
            table,
            &self.certainly_set,
            self.diagnostics,
        );
        if is_grpc || sends_commands(table) {
            table.refuse(&["stream"], "it only applies to HTTP", self.diagnostics);
        }

        Step {
            check: keys
                .check
                .as_ref()
                .and_then(|all| all.to_check(table, is_grpc, self.diagnostics)),
            metrics: self.read_metrics(keys, is_grpc, table),
            stream: keys
                .stream
                .as_ref()
                .map(|table| stream::read(table, self.diagnostics)),
            tolerate: keys.tolerate.map(|share| share.0),
            ..Step::default()
        }
    }

    /// Adds an entry that has a request.
    fn read_step(&mut self, table: &Table<EntryKeys>) {
        let keys = &table.keys.step.0;
        let is_grpc = keys
            .request
            .as_ref()
            .is_some_and(|addressed| addressed.request.is_grpc());
        if is_grpc || sends_commands(table) {
            table.refuse(&["redirects"], "it only applies to HTTP", self.diagnostics);
        }

        let opens = (keys.request.as_ref()).is_some_and(|addressed| addressed.request.opens_websocket());
        let websocket = &keys.websocket.0;
        let answers = websocket.answers(opens, table, self.diagnostics);
        let on_websocket = (USES.iter().find(|key| table.has(key))).map(|key| {
            if !self.has_websocket && !opens {
                table
                    .invalid(key, "F0461", "no step before this one opens a WebSocket", self.diagnostics)
                    .label("needs one")
                    .help("add `{ request = \"WS /path\" }` before it, or to `login` to keep it between iterations; a pause is `think`");
            }
            websocket.request(table, self.diagnostics)
        });
        if on_websocket.is_none() {
            table.no_effect(&["binary"], "without `send`", "remove it", self.diagnostics);
        }
        if opens {
            table.no_effect(
                &["stream", "redirects", "effect"],
                "in a handshake",
                "remove it",
                self.diagnostics,
            );
            self.has_websocket = true;
        }
        if (opens || on_websocket.is_some()) && self.inherited.is_parallel {
            self.diagnostics
                .at(
                    &table.place,
                    "F0210",
                    "a user does one thing at a time on its WebSocket",
                )
                .label("in a parallel group")
                .help("move this step out of the group");
        }

        let default_name = || format!("step-{}", self.requests.len() + 1 - self.scenario.login.end);
        let captures = keys.capture.iter().map(|capture| Capture {
            name: capture.name.clone(),
            from: capture.value.clone(),
        });
        let step = Step {
            name: self.inherited.name.clone().unwrap_or_else(default_name),
            set: self.read_assignments(&table.keys.set),
            captures: captures.collect(),
            think: table.keys.think,
            effect: keys.effect,
            // As in a browser, a handshake follows no redirect.
            redirects: if opens { Some(0) } else { keys.redirects },
            wait: (websocket.wait.as_ref())
                .and_then(|(text, node)| condition(text, node, table, false, self.diagnostics)),
            answers,
            continues: self.inherited.continues,
            is_optional: self.inherited.is_optional,
            ..self.step_with_checks(&keys.response.0, keys.request.as_ref(), table)
        };
        self.possibly_set
            .extend(keys.capture.iter().map(|capture| capture.name.clone()));
        if self.inherited.is_parallel {
            let help = "a read-back needs the order of the writes: send them one after another";
            table.no_effect(&["effect"], "with `parallel`", help, self.diagnostics);
        }
        self.push_step(step, keys.request.as_ref(), on_websocket, &keys.content.0, table);
        // Checked last, because a metric may use what its own step captures.
        require_in_conditions(&["metric"], table, &self.certainly_set, self.diagnostics);
    }

    /// Appends a step with its `request`, or with what it does `on_websocket`, and marks the variables that it captures as set.
    fn push_step(
        &mut self,
        mut step: Step,
        request: Option<&Addressed>,
        on_websocket: Option<Request>,
        content: &Content,
        table: &Reader,
    ) {
        let scenario = &mut self.scenario;
        let diagnostics = &mut *self.diagnostics;
        self.has_sent = true;
        step.origin = request
            .and_then(|addressed| addressed.other_origin(self.target))
            .cloned();
        if step.origin.is_some() {
            table.no_effect(
                &["effect"],
                "on another server",
                "only the target is read back",
                diagnostics,
            );
            step.effect = None;
        }
        if !table.has("request") && on_websocket.is_none() {
            return table.report_incomplete(
                "`request` is missing",
                "add `request = \"GET /\"`: the method and path to send",
                diagnostics,
            );
        }
        if scenario.steps.len() == MAX_STEPS {
            let message = format!("a scenario has at most {MAX_STEPS} steps");
            diagnostics
                .at(&table.place, "F0205", message)
                .label("one too many")
                .help("split it into several loads");
        }

        if content.body_file.is_some() || table.has("send_file") {
            step.file_variables = self.certainly_set.join(" ");
        }
        require_in_request(table, &self.certainly_set, diagnostics);
        for name in scenario.headers.iter().flat_map(|(_, value)| value.names()) {
            if let Some(name) = self
                .certainly_set
                .iter()
                .find(|known| name.as_variable() == Some(known.as_str()))
            {
                self.header_variables.insert(name.clone());
            }
        }
        let request = content.apply_to_step(request.map(|addressed| &addressed.request), table, diagnostics);
        // Another server does not get the load's headers, because they may hold the target's credentials.
        let request = request.map(|request| match step.origin {
            Some(_) => request,
            None => scenario.with_headers(&request, &self.certainly_set),
        });
        let request = request.or(on_websocket);
        self.certainly_set
            .extend(step.captures.iter().map(|capture| capture.name.clone()));
        // A read-back may use only the variables that are set after every step with an effect.
        if step.effect.is_some() {
            let is_first_effect = scenario.steps.iter().all(|step| step.effect.is_none());
            if is_first_effect {
                scenario.read_back_variables = self.certainly_set.clone();
            }
            scenario
                .read_back_variables
                .retain(|name| self.certainly_set.contains(name));
        }
        if let Some(request) = request {
            self.requests.push(request);
            scenario.steps.push(step);
        }
    }
}

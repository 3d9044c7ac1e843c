//! The steps of a scenario, with everything resolved that is the same for all users.
//!
//! A scenario has a setup, a login for each virtual user, the iteration that users repeat, and a teardown. Variables
//! are referred to by their index.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use tally_clients::{Options, StreamEnd};
use tally_config::{COUNTERS, Group, Plan, Scenario, Service, Step, Url};
use tally_request::{
    BoundCheck, Cell, CellType, CookieJar, Name, ParseError, Request, Scope, Template, Values, url_decode,
};
use tally_secrets::{is_credential_variable, with_issued};
use tally_trial::TrialError;

use super::acceptance::Acceptance;
use super::credentials::SecretKeys;
use super::items::{Item, Items, Session, Version};
use super::marks::Sources;
use super::origins;
use super::program::{Instruction, Program};
use super::secret_sources::{secret_columns, secret_keys, secret_variables};
use super::variables::{Assignment, bind_assignments, variable_index, variable_indices};
use super::websockets::SocketUses;
use super::{BoundLoad, ReadBackCheck, RequestPosition, check_grpc_fields, flawed};
use crate::body_files::searchable;
use crate::credential_names::is_credential_name;
use crate::inputs::Input;
use crate::protocol::PreparedRequest;
use crate::rows::{Rows, check_rows};

#[derive(Debug)]
pub(crate) struct BoundStep {
    /// Its request and checks, as a load of one request.
    pub(crate) load: BoundLoad,
    /// The index of its server among the [other origins](origins::urls).
    pub(crate) origin: Option<usize>,
    /// If it follows a captured URL: its request for another origin, without the credentials.
    pub(crate) cross_origin_request: Option<PreparedRequest>,
    /// The variables that are assigned before the request is sent.
    pub(crate) set: Vec<Assignment>,
    /// The name of each custom metric, and the expression that extracts its sample.
    pub(crate) metrics: Vec<(String, BoundCheck)>,
    /// The index of each captured variable, and the expression that extracts its value.
    pub(crate) captures: Vec<(usize, BoundCheck)>,
    /// The condition that makes a message on the WebSocket its response.
    pub(crate) wait: Option<BoundCheck>,
    /// It sets a variable that a read-back compares.
    pub(crate) sets_compared_variable: bool,
    /// Its request has a key that the service assigned, so it addresses an item that exists.
    pub(crate) sends_key: bool,
    /// The indices of the variables in its request.
    pub(crate) sent_variables: Vec<usize>,
    /// The other values of the iteration that a read-back compares, and their sources, as far as they are in its request.
    pub(crate) compared_in_request: Vec<Name>,
}

impl BoundStep {
    /// Binds the step with this `index` of the load `name`. It goes to `origin`, which has an index, or else to `authority`.
    fn bind(
        (name, spec): (&str, &Scenario),
        index: usize,
        requests: &[Request],
        origin: Option<(usize, &Url)>,
        service: &Service,
        scope: &Scope,
        authority: &str,
    ) -> Result<Self, ParseError> {
        let step = &spec.steps[index];
        let full_name = format!("{name}.{}", step.name);

        let mut request = requests[index].clone();
        if step.stream.is_some() {
            // The target's headers are not sent to another origin.
            let inherits_accept = origin.is_none() && has_accept(&service.headers);
            if !inherits_accept && !has_accept(&request.headers) {
                request
                    .headers
                    .push(("Accept".to_owned(), Template::literal("text/event-stream")));
            }
        }
        let mut foreign = None;
        if request.path.starts_with_captured() {
            foreign = Some(bind_cross_origin(&request, spec, scope, authority)?);
        }
        let mut prepared = match origin {
            Some((_, url)) => PreparedRequest::to_origin(&request, scope, url.secure, &url.authority())?,
            None => PreparedRequest::new(&request, service, scope, authority)?,
        };
        prepared.bound.drop_emptied_headers(&spec.headers);
        // The pages of the login itself may well look like a denial.
        if origin.is_none() && (spec.login.end..spec.teardown).contains(&index) {
            prepared.denial_condition = denial_condition(spec, scope)?;
        }
        for request in foreign.iter_mut().chain([&mut prepared]) {
            request.bound.is_stream = step.stream.is_some();
            request.is_safe &= step.effect.is_none() || service.checks_of(name, true).next().is_none();
        }

        let checks = checks_of(name, spec, index, service).map(|check| (&check.name, &check.that));
        let checks = checks.chain(step.check.iter().map(|check| (&full_name, check)));
        let checks = checks.map(|(name, check)| Ok((name.clone(), check.bind(scope)?)));
        let captures = step
            .captures
            .iter()
            .map(|capture| Ok((variable_index(&capture.name, scope), capture.from.bind(scope)?)));
        let metrics = step
            .metrics
            .iter()
            .map(|metric| Ok((metric.name.clone(), metric.from.bind(scope)?)));
        // Puts the origin before the path: `GET /token` becomes `GET https://auth.example/token`.
        let line = match &step.origin {
            Some(origin) => request.line().replacen(' ', &format!(" {}", origin.text()), 1),
            None => request.line(),
        };
        Ok(Self {
            load: BoundLoad {
                requests: vec![prepared],
                lines: vec![line],
                max_redirects: step.redirects,
                has_effect: step.effect.is_some(),
                accepts_redirect: Acceptance::of_step(spec, index),
                stream: step.stream.as_ref().map(|end| StreamEnd {
                    events: end.events,
                    last: end.last.as_deref().map(Into::into),
                    after: end.duration,
                }),
                checks: checks.collect::<Result<_, ParseError>>()?,
                ..BoundLoad::default()
            },
            origin: origin.map(|(index, _)| index),
            cross_origin_request: foreign,
            captures: captures.collect::<Result<_, ParseError>>()?,
            set: bind_assignments(&step.set, scope)?,
            metrics: metrics.collect::<Result<_, ParseError>>()?,
            wait: step.wait.as_ref().map(|wait| wait.bind(scope)).transpose()?,
            sets_compared_variable: false,
            sends_key: false,
            sent_variables: variable_indices(request.templates().flat_map(Template::names), scope).collect(),
            compared_in_request: Vec::new(),
        })
    }

    pub(crate) fn request(&self) -> &PreparedRequest {
        &self.load.requests[0]
    }

    pub(crate) fn line(&self) -> &str {
        &self.load.lines[0]
    }
}

fn denial_condition(spec: &Scenario, scope: &Scope) -> Result<Option<Box<BoundCheck>>, ParseError> {
    let bound = spec.denied.as_ref().map(|denied| denied.bind(scope));
    Ok(bound.transpose()?.map(Box::new))
}

fn has_accept(headers: &[(String, Template)]) -> bool {
    headers
        .iter()
        .any(|(name, _)| name.eq_ignore_ascii_case("accept"))
}

/// Prepares `request` for a captured URL that leads to another server. Removes the headers that hold credentials, and
/// those inherited from the load except `Content-*`. `authority` is a placeholder until that server is known.
fn bind_cross_origin(
    request: &Request,
    spec: &Scenario,
    scope: &Scope,
    authority: &str,
) -> Result<PreparedRequest, ParseError> {
    let suggests_credential = |name: &str| is_credential_name(name) || is_credential_variable(name);
    let is_credential = |name: &Name| match name {
        Name::Cookie(_) => true,
        Name::Environment(name) | Name::Row(name) => suggests_credential(name),
        Name::Variable(name) => {
            let mut login_variables = spec.steps[spec.login.clone()].iter().flat_map(Step::variables);
            suggests_credential(name) || login_variables.any(|login_variable| login_variable == name)
        }
        _ => false,
    };

    let mut request = request.clone();
    request.headers.retain(|header| {
        let (name, value) = header;
        let name = name.to_ascii_lowercase();
        let is_inherited = spec.headers.contains(header) && !name.starts_with("content-");
        !is_inherited && name != "host" && !is_credential_name(&name) && !value.names().any(is_credential)
    });
    // Its generated values must not change those of the requests that are bound after it.
    let scope = &Scope {
        draws: scope.draws.fork(),
        ..scope.clone()
    };
    PreparedRequest::to_origin(&request, scope, false, authority)
}

#[derive(Debug)]
pub(crate) struct BoundScenario {
    pub(crate) name: String,
    pub(crate) spec: Scenario,
    pub(crate) steps: Vec<BoundStep>,
    pub(crate) set: Vec<Assignment>,
    pub(crate) program: Program,
    pub(crate) timed_groups: Vec<Group>,
    pub(crate) socket_uses: SocketUses,
    /// The variables that steps follow as URLs.
    pub(crate) url_variables: Vec<usize>,
    /// The variables of [`COUNTERS`], as far as they are used.
    pub(crate) counters: [Option<usize>; 3],
    /// The variables that outlast an iteration: those of the setup and the login.
    pub(crate) lasting_variables: Vec<usize>,
    /// The variables that are replaced when a user logs in again for a read-back.
    login_variables: Vec<usize>,
    /// The variables that hold credentials.
    pub(crate) secret_variables: Vec<usize>,
    /// The columns of the data table that hold credentials.
    secret_columns: Vec<usize>,
    secret_keys: SecretKeys,
    /// The names of all variables.
    names: Vec<String>,
    /// The variables that the service assigns, and by which read-backs find an item.
    pub(crate) key_variables: Vec<usize>,
    /// The variables whose values are generated marks.
    pub(super) mark_variables: Vec<usize>,
    /// The session of a user before any step.
    pub(crate) blank_session: Session,
    /// The session that the setup ended with, and how to send further steps outside the load.
    pub(crate) after_setup: OnceLock<(Session, Options)>,
    pub(crate) items: Items,
    /// The steps that changed nothing for any check in the rehearsal. Agents do not know them.
    pub(crate) harmless_steps: OnceLock<BTreeSet<usize>>,
}

/// The `[[check]]`s on the responses to the step with this `index` of the load `name`.
pub(super) fn checks_of<'a>(
    name: &'a str,
    spec: &'a Scenario,
    index: usize,
    service: &'a Service,
) -> impl Iterator<Item = &'a tally_config::ServiceCheck> {
    let is_in_iteration = (spec.login.end..spec.teardown).contains(&index);
    let full_name = Some(format!("{name}.{}", spec.steps[index].name));
    let step_checks = service
        .checks
        .iter()
        .filter(move |check| check.after.is_none() && check.load == full_name);
    // The checks of the whole load do not apply to its setup, login and teardown.
    let load_checks = service.checks_of(name, false).filter(move |_| is_in_iteration);
    load_checks.chain(step_checks)
}

/// Binds the load `name`, which has a scenario.
pub(super) fn bind(
    name: &str,
    spec: &Scenario,
    input: Input,
    service: &Service,
    plan: &Plan,
    scope: Scope,
    authority: &str,
) -> Result<BoundLoad, TrialError> {
    let scope = Scope {
        variables: spec.variables(),
        has_cookies: true,
        ..scope
    };
    let mut scenario = BoundScenario::bind(name, spec, &input.requests, service, &scope, authority)?;
    let sources = scenario.sources(service);
    scenario.note_what_steps_send(&input.requests, service, &scope, &sources);

    for (step, bound) in spec.steps.iter().zip(&scenario.steps) {
        let request = &bound.request().bound;
        if request.has_user_supplied_path() {
            // 0 stands for an unknown number of requests, so every row is checked.
            let checked = check_rows(request, &input.rows, 0);
            checked.map_err(|error| flawed(&format!("the step `{name}.{}`", step.name), error))?;
        }
    }

    let is_per_iteration = |name: &Name| scenario.is_per_iteration(name);
    let mut read_backs = Vec::new();
    for mut check in service.checks_of(name, true).cloned() {
        if let Some(after) = &mut check.after {
            after.request = spec.with_read_back_headers(&after.request);
        }
        let bound = ReadBackCheck::bind(
            &check,
            service,
            plan,
            &scope,
            authority,
            (&sources, &is_per_iteration),
        );
        let place = format!("the check `{}` of the load `{name}`", check.name);
        read_backs.extend(bound.map_err(|error| flawed(&place, error))?);
    }
    for check in &mut read_backs {
        check.request.bound.drop_emptied_headers(&spec.headers);
        check.request.denial_condition =
            denial_condition(spec, &scope).map_err(|error| flawed(&format!("the load `{name}`"), error))?;
        check_grpc_fields(&check.name, &check.that, check.request.bound.call().into_iter())?;
    }

    Ok(BoundLoad {
        rows: input.rows,
        scenario: Some(Box::new(scenario)),
        read_backs,
        has_users: true,
        ..BoundLoad::default()
    })
}

/// The variables with which the read-backs of a load ask for an item, and those that they compare with the response.
fn read_back_variables(load: &str, service: &Service, scope: &Scope) -> (Vec<usize>, Vec<usize>) {
    let mut key = Vec::new();
    let mut compared = Vec::new();
    for check in service.checks_of(load, true) {
        let templates = check.after.iter().flat_map(|after| after.request.templates());
        key.extend(variable_indices(templates.flat_map(Template::names), scope));
        compared.extend(variable_indices(check.that.names().iter(), scope));
    }
    (key, compared)
}

/// Binds every step of the load `name`, and notes what its read-backs need from each.
fn bind_steps(
    name: &str,
    spec: &Scenario,
    requests: &[Request],
    service: &Service,
    scope: &Scope,
    authority: &str,
) -> Result<Vec<BoundStep>, TrialError> {
    let (_, compared) = read_back_variables(name, service, scope);

    let mut steps = Vec::new();
    let urls = origins::urls(service, scope)?;
    for (index, step) in spec.steps.iter().enumerate() {
        let full_name = format!("{name}.{}", step.name);
        let url = step
            .origin
            .as_ref()
            .map(|origin| origins::url(origin, scope))
            .transpose()?;
        let origin = urls
            .iter()
            .enumerate()
            .find(|(_, known)| Some(*known) == url.as_ref());
        let bound = BoundStep::bind((name, spec), index, requests, origin, service, scope, authority);
        let mut bound = bound.map_err(|error| flawed(&format!("the step `{full_name}`"), error))?;
        bound.sets_compared_variable = step
            .variables()
            .any(|name| compared.contains(&variable_index(name, scope)));
        let conditions = bound.load.checks.iter().map(|(_, check)| check);
        for condition in conditions.chain(bound.captures.iter().map(|(_, from)| from)) {
            check_grpc_fields(&full_name, condition, bound.request().bound.call().into_iter())?;
        }
        steps.push(bound);
    }
    Ok(steps)
}

/// The variables that the steps with an `effect` capture from their responses.
fn captured_by_writes(spec: &Scenario, steps: &[BoundStep]) -> Vec<usize> {
    let writes = steps
        .iter()
        .zip(&spec.steps)
        .filter(|(_, step)| step.effect.is_some());
    writes
        .flat_map(|(step, _)| &step.captures)
        .map(|(variable, _)| *variable)
        .collect()
}

/// The variables that outlast an iteration: those of the setup and the login, and the counters.
fn lasting_variables(spec: &Scenario, scope: &Scope) -> Vec<usize> {
    let [setup, login, _] = spec.setup_login_teardown().map(|flow| spec.variables_of(&flow));
    setup
        .iter()
        .chain(&login)
        .chain(&spec.counters)
        .map(|name| variable_index(name, scope))
        .collect()
}

/// The variables of the login. One that the iteration also sets counts only if a step of the login sets it.
fn login_variables(spec: &Scenario, scope: &Scope) -> Vec<usize> {
    let [_, login, _] = spec.setup_login_teardown().map(|flow| spec.variables_of(&flow));
    let set_by_login_steps: Vec<&String> = spec.steps[spec.login.clone()]
        .iter()
        .flat_map(Step::variables)
        .collect();
    let set_by_iteration = spec.variables_of(&spec.flow);
    login
        .iter()
        .filter(|name| set_by_login_steps.contains(name) || !set_by_iteration.contains(name))
        .map(|name| variable_index(name, scope))
        .collect()
}

impl BoundScenario {
    /// Whether the value of `name` can differ between two iterations of one user.
    fn is_per_iteration(&self, name: &Name) -> bool {
        match name {
            Name::Id | Name::Number => true,
            // With a login, rows belong to users.
            Name::Row(_) => self.spec.login.is_empty(),
            _ => {
                let index = self
                    .names
                    .iter()
                    .position(|known| name.as_variable() == Some(known.as_str()));
                let [_, iteration, user_iteration] = self.counters;
                index.is_some_and(|index| {
                    !self.lasting_variables.contains(&index)
                        || [iteration, user_iteration].contains(&Some(index))
                })
            }
        }
    }

    /// Whether `session` has all variables that `assignment` is made of.
    pub(crate) fn has_values_for(&self, assignment: &Assignment, session: &Session) -> bool {
        let mut variables = self.names.iter().zip(&session.variables);
        !variables.any(|(name, value)| {
            value.kind() == CellType::Unset && assignment.names.contains(&Name::Variable(name.clone()))
        })
    }

    /// The assignments of an iteration, in the order of the file.
    pub(crate) fn iteration_assignments(&self) -> impl Iterator<Item = &Assignment> {
        let instructions =
            &self.program.instructions[self.program.iteration_start..self.program.teardown_start];
        let of_instructions = instructions.iter().flat_map(|instruction| match instruction {
            Instruction::Set(set) => vec![&set[..]],
            Instruction::Send(steps) => {
                Vec::from_iter(self.steps[steps.clone()].iter().map(|step| &step.set[..]))
            }
            _ => Vec::new(),
        });
        self.set.iter().chain(of_instructions.flatten())
    }

    /// What the variables of an iteration are made of.
    fn sources(&self, service: &Service) -> Sources {
        let name = |variable: usize| Name::Variable(self.names[variable].clone());
        let iteration = self.spec.login.end..self.spec.teardown;
        let assignments = self.iteration_assignments();
        let captures = iteration.flat_map(|index| {
            let has_effect = self.spec.steps[index].effect.is_some();
            (self.steps[index].captures.iter()).map(move |(variable, _)| (name(*variable), has_effect))
        });
        Sources {
            assignments: (assignments.map(|set| (name(set.variable), set.names.clone()))).collect(),
            captures: captures.collect(),
            secrets: self.secret_variables.iter().copied().map(name).collect(),
            starts_empty: service.starts_empty(),
        }
    }

    /// Notes for each step which of the values that the read-backs use are in its request.
    fn note_what_steps_send(
        &mut self,
        requests: &[Request],
        service: &Service,
        scope: &Scope,
        sources: &Sources,
    ) {
        let name = |variable: usize| Name::Variable(self.names[variable].clone());
        let resolve = |name: &Name| name.shadowed_by(&scope.variables);
        let keys: Vec<Name> = self.key_variables.iter().copied().map(name).collect();
        let marks = (0..self.names.len()).filter(|variable| sources.is_generated_mark(&name(*variable)));
        self.mark_variables = marks.collect();
        let checks = service.checks_of(&self.name, true);
        let compared: Vec<Name> = checks.flat_map(|check| check.that.names()).collect();
        let mut compared = sources.with_sources(compared.iter().map(resolve).collect());
        compared.retain(|name| self.is_per_iteration(name) && !keys.contains(name));

        for (step, request) in self.steps.iter_mut().zip(requests) {
            let sent = sources.with_sources(
                request
                    .templates()
                    .flat_map(Template::names)
                    .map(resolve)
                    .collect(),
            );
            step.sends_key = sent.iter().any(|name| keys.contains(name));
            step.compared_in_request = sent.into_iter().filter(|name| compared.contains(name)).collect();
        }
    }

    fn bind(
        name: &str,
        spec: &Scenario,
        requests: &[Request],
        service: &Service,
        scope: &Scope,
        authority: &str,
    ) -> Result<Self, TrialError> {
        let steps = bind_steps(name, spec, requests, service, scope, authority)?;
        // Everything that the load may send, as JSON, in which to search for credentials.
        let definition = serde_json::json!([spec, searchable(requests), service.headers, service.checks]);
        let secrets = secret_variables(spec, requests, &definition, scope);
        let (mut key, _) = read_back_variables(name, service, scope);
        let assigned = captured_by_writes(spec, &steps);
        key.retain(|variable| assigned.contains(variable));

        let set = bind_assignments(&spec.set, scope)
            .map_err(|error| flawed(&format!("`set` of the load `{name}`"), error))?;
        let draw = scope.draws.next_seed();
        let mut program = Program::compile(spec, requests, scope)
            .map_err(|error| flawed(&format!("the steps of the load `{name}`"), error))?;

        let lasting = lasting_variables(spec, scope);
        program
            .condition_variables
            .retain(|variable| !lasting.contains(variable));

        let following = requests
            .iter()
            .filter(|request| request.path.starts_with_captured());
        let followed =
            variable_indices(following.filter_map(|request| request.path.names().next()), scope).collect();

        Ok(Self {
            name: name.to_owned(),
            timed_groups: Vec::new(),
            url_variables: followed,
            spec: spec.clone(),
            steps,
            set,
            program,
            lasting_variables: lasting,
            login_variables: login_variables(spec, scope),
            counters: COUNTERS.map(|name| {
                spec.counters
                    .iter()
                    .any(|used| used == name)
                    .then(|| variable_index(name, scope))
            }),
            secret_keys: secret_keys(&secrets, &definition, scope),
            names: scope.variables.clone(),
            secret_variables: secrets,
            secret_columns: secret_columns(&scope.columns, &definition),
            key_variables: key,
            mark_variables: Vec::new(),
            socket_uses: SocketUses::default(),
            blank_session: Session {
                variables: vec![Cell::empty(CellType::Unset); scope.variables.len()],
                draw,
                ..Session::default()
            },
            after_setup: OnceLock::new(),
            items: Items::default(),
            harmless_steps: OnceLock::new(),
        })
    }

    /// The session to read back the write at `position` with; none while its iteration runs.
    pub(super) fn read_back_session(&self, position: RequestPosition) -> Option<Session> {
        let item = self.items.get(position.ordinal)?;
        let version = item.versions.iter().find(|version| version.n == position.n);
        Some(self.read_back_session_at(&item, version.unwrap_or(&item.versions[item.latest])))
    }

    /// The session of one `version` of an item, with the newest credentials of its user.
    pub(crate) fn read_back_session_at(&self, item: &Item, version: &Version) -> Session {
        let mut session = version.session.clone();
        self.adopt_login(&mut session, &item.versions[item.latest].session);
        if let Some(reader) = self.items.lock().readers.get(&item.user)
            && let Some(login) = &reader.session
        {
            self.adopt_login(&mut session, login);
        }
        session
    }

    /// Gives `session` the credentials of a later `login` of its user.
    pub(crate) fn adopt_login(&self, session: &mut Session, login: &Session) {
        session.cookies = login.cookies.clone();
        for index in &self.login_variables {
            session.variables[*index] = login.variables[*index].clone();
        }
    }

    /// The text of the write at `position`, with credentials masked, for reports.
    pub(super) fn as_sent(&self, position: RequestPosition, rows: &Rows) -> Option<String> {
        let item = self.items.get(position.ordinal)?;
        let version = item.versions.iter().find(|version| version.n == position.n)?;
        let values = version.session.values(rows);
        Some(with_issued(self.secrets(&values), || {
            self.steps[version.step].request().transcript(&values)
        }))
    }

    /// The credentials among the values of a request.
    pub(crate) fn secrets(&self, values: &Values<'_>) -> Vec<String> {
        let variables = self
            .secret_variables
            .iter()
            .filter_map(|index| values.variables.get(*index));
        let cells = variables.chain(
            self.secret_columns
                .iter()
                .filter_map(|index| values.row.get(*index)),
        );
        let cookies = values.cookies.into_iter().flat_map(CookieJar::values);
        // A request may carry a decoded copy, as that of an XSRF cookie.
        let raw_and_decoded = |text: &str| {
            [text.to_owned()]
                .into_iter()
                .chain(text.contains('%').then(|| url_decode(text)))
        };
        let mut secrets: Vec<String> = cells
            .map(Cell::text)
            .chain(cookies)
            .flat_map(raw_and_decoded)
            .collect();

        for (variable, value) in values.variables.iter().enumerate() {
            secrets.extend(self.secrets_inside(variable, value));
        }
        secrets
    }

    /// The credentials that are a part of a variable's value.
    pub(crate) fn secrets_inside(&self, variable: usize, value: &Cell) -> Vec<String> {
        self.secret_keys.find(&self.names[variable], value.text())
    }
}

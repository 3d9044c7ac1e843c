//! Binds a load: resolves once, before the trial, everything that is the same for all its requests.
//!
//! Binding also decides whether a load's requests can be prepared ahead, or need virtual users that build each one when
//! it is due (`has_users`).

use std::sync::atomic::AtomicU32;
use std::sync::{Arc, Mutex, OnceLock};

use tally_config::{Experiment, Plan, RequestSpec, Service, Url};
use tally_core::{DiskFault, Moment, Primitive};
use tally_request::{BoundCheck, Draws, Name, Request, Scope, Template};
use tally_trial::TrialError;
use tally_workloads::{Pattern, Stream};

use super::marks::Sources;
use super::websockets::SocketUses;
use super::{BoundLoad, BoundLoads, ReadBackCheck, check_grpc_fields, flawed, origins, preconditions, steps};
use crate::body_files::searchable;
use crate::inputs::{self, Input};
use crate::protocol::PreparedRequest;
use crate::rows::check_rows;

impl BoundLoads {
    /// Binds the loads to the service at `url`, without ports or environment variables. `tag` is the prefix of `{{ id }}`.
    ///
    /// # Errors
    /// If a file of the experiment cannot be read, or a template or check names something that is not there.
    pub fn at(
        experiment: &Experiment,
        service: &Service,
        plan: &Plan,
        url: &Url,
        tag: &str,
    ) -> Result<Self, TrialError> {
        let inputs = inputs::read(service, plan, &url.authority())?;
        Self::bind(
            experiment,
            service,
            plan,
            inputs,
            &Scope::default(),
            &url.authority(),
            tag,
        )
    }

    /// Resolves everything that is the same for all requests of a load.
    pub(crate) fn bind(
        experiment: &Experiment,
        service: &Service,
        plan: &Plan,
        inputs: Vec<Input>,
        scope: &Scope,
        authority: &str,
        tag: &str,
    ) -> Result<Self, TrialError> {
        let loads = experiment.loads.iter().zip(inputs).enumerate();
        let loads = loads.map(|(index, (load, input))| {
            let spec = &service.loads[index];
            // What a read-back finds must not be the data of an earlier trial with the same seed.
            let has_read_back = service.checks_of(&load.name, true).next().is_some();
            let salt = has_read_back.then(|| Stream::new(0, tag, "marks").word());
            let draws = Draws::new(Stream::new(plan.seed, &load.name, "values").word());
            let scope = &Scope {
                draws: draws.with_salt(salt.unwrap_or(0)),
                ..scope.clone()
            };
            let mut bound = BoundLoad::bind(index, load, input, service, plan, scope, authority)?;
            if let Some(scenario) = &mut bound.scenario {
                scenario.timed_groups = experiment.timed_groups(&load.name);
                scenario.socket_uses = SocketUses::new(experiment, service, index, &scenario.spec, tag);
            }

            let is_closed_loop_of_users = bound.has_users && load.pattern.max_users().is_some();
            let expects_iterations = experiment
                .expectations
                .iter()
                .any(tally_config::Expectation::counts_iterations);
            let records_iterations = spec.model.is_none()
                && (spec.scenario.is_some()
                    || !spec.iterations.is_default()
                    || is_closed_loop_of_users
                    || expects_iterations);

            // A closed loop needs virtual users to keep HTTP cookies, to stagger their starts if there is a think time, or to
            // share a limited number of rows among threads.
            let is_http = service.syntax().is_none() && !service.is_grpc();
            let needs_users = match load.pattern {
                Pattern::Closed { think, .. } => {
                    is_http || !think.is_zero() || bound.max_iterations().is_some()
                }
                _ => false,
            };

            Ok(BoundLoad {
                name: load.name.clone(),
                connect: spec.connect,
                iterations: spec.iterations,
                records_iterations,
                // A model would read a value that its history does not explain.
                allows_extra_writes: spec.model.is_none(),
                is_rehearsed: !spec.is_unrehearsed && !awaits_first_write(plan),
                sends_numbers: sends_numbers(spec),
                planned_iterations: (spec.iterations.count(&load.pattern))
                    .unwrap_or(plan.loads[index].requests),
                has_users: bound.has_users || records_iterations || needs_users,
                ..bound
            })
        });
        let loads = loads.collect::<Result<_, TrialError>>()?;
        let bound = Self {
            loads,
            origins: origins::urls(service, scope)?,
            reachable: OnceLock::new(),
            trace: service
                .loads
                .iter()
                .any(|spec| spec.is_traced)
                .then(Default::default),
            observer: None,
            authority: authority.to_owned(),
            is_secure: service.url.as_ref().is_some_and(|url| url.secure),
            nodes: service.routed_nodes(),
            follows_role: service.client.follow.is_some(),
            max_redirects: service.connection.redirects,
            tag: tag.to_owned(),
            fault_spans: Arc::default(),
            extra_numbers: AtomicU32::new(0),
            doubts: Mutex::default(),
        };
        preconditions::check(&bound, experiment, service, plan)?;
        Ok(bound)
    }
}

impl BoundLoad {
    /// Binds the load with this `index`.
    fn bind(
        index: usize,
        load: &tally_config::Load,
        input: Input,
        service: &Service,
        plan: &Plan,
        scope: &Scope,
        authority: &str,
    ) -> Result<Self, TrialError> {
        let (spec, planned) = (&service.loads[index], &plan.loads[index]);
        let scope = Scope {
            columns: input.rows.columns.as_slice().into(),
            ..model_scope(spec, scope)
        };
        if let Some(scenario) = &spec.scenario {
            return steps::bind(&load.name, scenario, input, service, plan, scope, authority);
        }

        let (templates, rows) = (input.requests, input.rows);
        let place = |what: &str| format!("{what} of the load `{}`", load.name);

        let has_users = requests_need_users(load, spec, &templates, service);
        let with_values = templates
            .iter()
            .filter(|request| request.templates().flat_map(Template::names).next().is_some());
        let secret_columns = super::secret_sources::secret_columns(
            &rows.columns,
            &(searchable(with_values), &service.headers, &service.checks),
        );
        let lines = templates.iter().map(Request::line).collect();

        // A targets file has up to millions, so the list does not grow by copying, and each template is freed once it is bound.
        let mut requests = Vec::with_capacity(templates.len());
        for template in templates {
            let bound = PreparedRequest::new(&template, service, &scope, authority);
            requests.push(bound.map_err(|error| flawed(&place("the request"), error))?);
        }
        let mut read_backs = bind_read_backs(&load.name, service, plan, &scope, authority)?;
        for check in &mut read_backs {
            check
                .request
                .bound
                .make_read_back_of(requests.iter().map(|request| &request.bound), None);
        }

        for request in requests
            .iter()
            .chain(read_backs.iter().map(|check| &check.request))
        {
            check_rows(&request.bound, &rows, planned.requests)
                .map_err(|error| flawed(&place("a request"), error))?;
        }

        for check in &read_backs {
            check_grpc_fields(&check.name, &check.that, check.request.bound.call().into_iter())?;
        }
        let checks = bind_checks(&load.name, service, &scope, &requests)?;

        Ok(Self {
            requests,
            lines,
            rows,
            secret_columns,
            checks,
            read_backs,
            has_users,
            ..Self::default()
        })
    }
}

/// Binds the checks for the responses to `requests`, each with its name.
fn bind_checks(
    load: &str,
    service: &Service,
    scope: &Scope,
    requests: &[PreparedRequest],
) -> Result<Vec<(String, BoundCheck)>, TrialError> {
    let mut checks = Vec::new();
    for check in service.checks_of(load, false) {
        let place = format!("the check `{}` of the load `{load}`", check.name);
        let bound = check.that.bind(scope).map_err(|error| flawed(&place, error))?;
        checks.push((check.name.clone(), bound));
    }
    for (name, check) in &checks {
        check_grpc_fields(
            name,
            check,
            requests.iter().filter_map(|request| request.bound.call()),
        )?;
    }
    Ok(checks)
}

/// Binds the read-back checks of a load that has no scenario.
fn bind_read_backs(
    load: &str,
    service: &Service,
    plan: &Plan,
    scope: &Scope,
    authority: &str,
) -> Result<Vec<ReadBackCheck>, TrialError> {
    let is_per_iteration = |name: &Name| {
        matches!(
            name,
            Name::Id | Name::Number | Name::Captured | Name::Row(_) | Name::Variable(_)
        )
    };
    let mut read_backs = Vec::new();
    for check in service.checks_of(load, true) {
        let variables = (&Sources::default(), &is_per_iteration as _);
        let bound = ReadBackCheck::bind(check, service, plan, scope, authority, variables);
        let place = format!("the check `{}` of the load `{load}`", check.name);
        read_backs.extend(bound.map_err(|error| flawed(&place, error))?);
    }
    Ok(read_backs)
}

/// Whether the content, times or connections of a load's requests cannot be prepared ahead.
fn requests_need_users(
    load: &tally_config::Load,
    spec: &RequestSpec,
    templates: &[Request],
    service: &Service,
) -> bool {
    let is_closed_loop_on_cluster = load.pattern.max_users().is_some() && !service.routed_nodes().is_empty();
    spec.think.is_some()
        || spec.model.is_some()
        || !spec.connect.is_shared()
        || is_closed_loop_on_cluster
        || matches!(load.pattern, Pattern::Users { .. })
        || reads_clock(templates, service)
}

fn sends_numbers(spec: &RequestSpec) -> bool {
    let mut names = spec
        .requests
        .iter()
        .flat_map(Request::templates)
        .flat_map(Template::names);
    names.any(|name| *name == Name::Number)
        || spec
            .scenario
            .as_ref()
            .is_some_and(|scenario| !scenario.counters.is_empty())
}

/// Whether a disk fault waits for a system call from the very start of the load. The call may be one that only the
/// service's first write makes, so no write may be sent before the load to try out the checks.
fn awaits_first_write(plan: &Plan) -> bool {
    const START_WINDOW_NS: u64 = 100_000_000;
    let mut early = plan.faults.iter().filter(|fault| fault.start < START_WINDOW_NS);
    early.any(|fault| match fault.kind.primitive() {
        Some(Primitive::Disk(DiskFault::Crash(power))) => power.strikes_during(Moment::Load),
        Some(Primitive::Disk(DiskFault::Calls(_))) => true,
        _ => false,
    })
}

/// Whether one of `requests` contains the time.
fn reads_clock(requests: &[Request], service: &Service) -> bool {
    let templates = requests
        .iter()
        .flat_map(Request::templates)
        .chain(service.headers.iter().map(|(_, value)| value));
    templates
        .flat_map(Template::names)
        .any(|name| matches!(name, Name::Generated(generator) if generator.is_time()))
}

/// `scope` with the placeholders of the load's model, if it has one.
pub(crate) fn model_scope(spec: &RequestSpec, scope: &Scope) -> Scope {
    let mut scope = scope.clone();
    if spec.model.is_some() {
        scope.variables = spec.file_variables(0);
        scope.has_capture = true;
    }
    scope
}

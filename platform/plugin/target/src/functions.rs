//! Prepares the WebAssembly functions of an experiment.
//!
//! Before the load, each expression that calls one is computed in this process. The results form the oracle against
//! which the platform's answers are checked. The modules are then deployed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tally_config::Experiment;
use tally_core::Context;
use tally_expression::Call;
use tally_model::function::{Function, Variables, Version, Versions};
use tally_model::{Failure, Job, Outcome};
use tally_platform_config::{CallingExpression, ECHO, PlatformExperiment as _, calling_expressions};
use tally_platform_history::{Oracle, Reference};
use tally_trial::TrialError;
use tally_wasm::{Completion, ECHO_MODULE};

use crate::gateway::Client;
use crate::modules::{FunctionError, Module, Modules, refuse_secrets_in_expressions};
use crate::world::World;

/// The compiled modules of an experiment, and the expressions that call them.
#[derive(Debug, Default)]
pub struct Functions {
    /// By function name.
    modules: BTreeMap<String, Arc<Module>>,
    /// The version of every function, including the synthetic ones. That of a function with variables is provisional until it
    /// is deployed.
    versions: Versions,
    expressions: Vec<CallingExpression>,
    call_time_limit: Duration,
}

impl Functions {
    /// Reads and compiles those of its modules that `modules` does not have yet.
    ///
    /// # Errors
    /// The first that cannot be a function, or an expression that contains a secret.
    pub fn of(experiment: &Experiment, modules: &Modules) -> Result<Self, FunctionError> {
        refuse_secrets_in_expressions(experiment)?;
        let mut functions = Self {
            call_time_limit: experiment.platform().call_time_limit(),
            ..Self::default()
        };
        for (name, path) in experiment.functions() {
            functions.add(name, modules.get(experiment, name, path)?);
        }

        for name in experiment.platform().functions.keys() {
            functions.versions.insert(name.clone(), Version::SYNTHETIC);
        }

        functions.expressions = calling_expressions(experiment);
        // `echo` is built in, unless the experiment defines its own.
        let calls_echo =
            |calling: &CallingExpression| calling.expression.calls().any(|(name, _)| name == ECHO);
        if !functions.versions.contains_key(ECHO) && functions.expressions.iter().any(calls_echo) {
            functions.add(
                ECHO,
                Arc::new(Module::new(ECHO_MODULE.to_vec(), false, Variables::default())?),
            );
        }
        Ok(functions)
    }

    fn add(&mut self, name: &str, module: Arc<Module>) {
        self.versions.insert(name.to_owned(), module.unsalted_version);
        self.modules.insert(name.to_owned(), module);
    }

    /// Whether the answers of expressions depend on versions that only the deployment decides.
    pub(crate) fn has_provisional_answers(&self) -> bool {
        self.modules
            .values()
            .any(|module| !module.is_http && !module.variables.is_empty())
    }

    /// The versions of the functions that serve HTTP.
    pub(crate) fn http_versions(&self) -> Versions {
        let serving_http = self.modules.iter().filter(|(_, module)| module.is_http);
        serving_http
            .map(|(name, _)| (name.clone(), self.versions[name]))
            .collect()
    }

    /// Whether `call` is one of a module that was deployed here.
    pub(crate) fn has_module_of(&self, call: &Call) -> bool {
        self.modules.contains_key(&call.name) && self.versions[&call.name] == call.version
    }

    /// Runs a call in this process; none if its function has no module, or if time or memory ran out.
    pub(crate) fn complete(&self, call: &Call) -> Option<Completion> {
        let completion = self
            .modules
            .get(&call.name)?
            .program
            .call(call, self.call_time_limit)
            .ok()?;
        (completion.outcome != Outcome::Error(Failure::Deadline)).then_some(completion)
    }

    /// Computes every expression once.
    ///
    /// # Errors
    /// If an answer is not the one that the file states, or a module cannot be run.
    pub fn oracle(&self, cx: &dyn Context) -> Result<Oracle, TrialError> {
        let mut oracle = Oracle::default();
        for (computed_count, calling) in self.expressions.iter().enumerate() {
            let CallingExpression {
                text,
                expression,
                answer,
            } = calling;
            cx.status(&format!(
                "computing the answers of functions: {computed_count} of {}",
                self.expressions.len()
            ));
            oracle.learn(text, expression.dag().with_versions(&self.versions), |job| {
                self.run(job, cx)
            })?;
            check_answer(&oracle.trace(text), answer.as_ref())
                .map_err(|problem| TrialError::Refused(format!("`{text:.200}` {problem}")))?;
        }
        Ok(oracle)
    }

    fn run(&self, job: &Job, cx: &dyn Context) -> Result<Outcome, TrialError> {
        if cx.is_cancelled() {
            return Err(TrialError::Setup("interrupted before the load".to_owned()));
        }
        let call = match Call::of(job) {
            Some(call) if job.runs_module() => call,
            _ => return Ok(tally_expression::compute(job)),
        };

        let program = &self.modules[&call.name].program;
        let completion = program.call(&call, self.call_time_limit);
        let completion = completion.map_err(|error| TrialError::Environment(error.to_string()))?;
        if completion.outcome == Outcome::Error(Failure::Deadline) {
            return Err(TrialError::Refused(format!(
                "a call of `{}` runs for more than {} CPU-seconds, so it has no answer; a longer `task_timeout` raises that limit",
                call.name,
                self.call_time_limit.as_secs_f64()
            )));
        }
        Ok(completion.outcome)
    }

    /// Deploys the modules. It replaces none, because a platform of `tally up` has its user's functions.
    pub(crate) fn deploy(&mut self, world: &dyn World) -> Result<(), String> {
        let mut client = Client::new(world.http(), tally_model::function::CHANGE_TIMEOUT);
        // The gateway refuses calls of an ambiguous name, which must not count against the platform.
        let synthetic_names = self
            .versions
            .keys()
            .filter(|name| !self.modules.contains_key(*name));
        for name in synthetic_names {
            let reply = client.get(&format!("/v1/functions/{name}"));
            if reply.map_err(|error| error.to_string())?.status == 200 {
                return Err(format!(
                    "`{name}` is both a synthetic and a deployed function; run `tally functions --remove {name}`, or leave out --attach"
                ));
            }
        }

        let token = world.deploy_token();
        for (name, module) in &self.modules {
            let version = deploy_module(&mut client, token.as_deref(), name, module)?;
            self.versions.insert(name.clone(), version);
        }
        Ok(())
    }
}

/// Deploys a module unless the platform has it already, and returns its version there.
fn deploy_module(
    client: &mut Client,
    token: Option<&str>,
    name: &str,
    module: &Module,
) -> Result<Version, String> {
    let path = format!("/v1/functions/{name}");
    let mut reply = client.get(&path).map_err(|error| error.to_string())?;
    let is_new = reply.status == 404;
    if is_new {
        let path = if module.is_http { path + "?http=true" } else { path };
        reply = client
            .change_function_with_variables("PUT", &path, token, &module.variables, &module.bytes)
            .map_err(|error| error.to_string())?;
    }

    let Ok(deployed) = serde_json::from_slice::<Function>(&reply.body) else {
        let body = String::from_utf8_lossy(&reply.body);
        return Err(format!(
            "function `{name}` was not deployed: {} {body:.500}",
            reply.status
        ));
    };
    if module.variables.is_empty() {
        if deployed.version != module.unsalted_version || deployed.http != module.is_http {
            return Err(format!(
                "the platform has another function `{name}`; replace it with `tally deploy`, or leave out --attach"
            ));
        }
    } else if is_new {
        module.first_deployed_version.get_or_init(|| deployed.version);
    } else if module.first_deployed_version.get() != Some(&deployed.version) {
        return Err(format!(
            "the platform has a function `{name}`, whose variables it does not reveal; run `tally functions --remove {name}`, or leave out --attach"
        ));
    }
    Ok(deployed.version)
}

/// Checks the computed answer against the one that the experiment states. A failure is accepted only if it is stated:
/// otherwise a broken function would pass, since the platform reports its failure correctly.
fn check_answer(actual: &Reference, stated: Option<&Outcome>) -> Result<(), String> {
    let problem = match stated {
        Some(stated) if *stated != actual.outcome => format!("not the `answer` {stated}"),
        None if actual.outcome.value().is_err() => "which needs an `answer` if it is intended".to_owned(),
        _ => return Ok(()),
    };

    let cause = actual.tasks.iter().find_map(|task| match &task.outcome {
        Outcome::FailedCall(_, detail) => Some(format!(": {detail}")),
        _ => None,
    });
    Err(format!(
        "gives {:.200}, {problem}{}",
        actual.outcome.text(),
        cause.unwrap_or_default()
    ))
}

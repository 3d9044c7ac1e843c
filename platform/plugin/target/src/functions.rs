//! Prepares the WebAssembly functions that an experiment's expressions call.
//!
//! Before the load, each such expression is computed in this process. The results form the oracle against which the
//! platform's answers are checked. The modules are then deployed. A synthetic function has only a service time, and no
//! module.

use std::collections::BTreeMap;
use std::time::Duration;

use tally_config::Experiment;
use tally_core::Context;
use tally_expression::Call;
use tally_model::function::{Function, Version, Versions};
use tally_model::{Failure, Job, Outcome};
use tally_platform_config::{CallingExpression, ECHO, PlatformExperiment as _, calling_expressions};
use tally_platform_history::{Oracle, Reference};
use tally_trial::TrialError;
use tally_wasm::{ECHO_MODULE, Program, read_module, version_of};

use crate::gateway::Client;
use crate::world::World;

/// Long enough for the largest module on a slow disk.
const DEPLOY_TIMEOUT: Duration = Duration::from_mins(1);

/// The compiled modules of an experiment, and the expressions that call them.
#[derive(Debug, Default)]
pub struct Functions {
    /// The bytes and the compiled form of each module, by function name.
    modules: BTreeMap<String, (Vec<u8>, Program)>,
    /// The version of every function, including the synthetic ones.
    versions: Versions,
    expressions: Vec<CallingExpression>,
    call_time_limit: Duration,
}

impl Functions {
    /// Reads and compiles the modules.
    ///
    /// # Errors
    /// The first that cannot be a function.
    pub fn of(experiment: &Experiment) -> Result<Self, String> {
        let mut functions = Self {
            call_time_limit: experiment.platform().call_time_limit(),
            ..Self::default()
        };
        for (name, path) in experiment.functions() {
            read_module(path)
                .map_err(|error| error.to_string())
                .and_then(|module| functions.add(name, module))
                .map_err(|problem| format!("function `{name}`: {}: {problem}", path.display()))?;
        }

        for name in experiment.platform().functions.keys() {
            functions.versions.insert(name.clone(), Version::SYNTHETIC);
        }

        functions.expressions = calling_expressions(experiment);
        // `echo` is built in, unless the experiment defines its own.
        let calls_echo =
            |calling: &CallingExpression| calling.expression.calls().any(|(name, _)| name == ECHO);
        if !functions.versions.contains_key(ECHO) && functions.expressions.iter().any(calls_echo) {
            functions.add(ECHO, ECHO_MODULE.to_vec())?;
        }
        Ok(functions)
    }

    fn add(&mut self, name: &str, module: Vec<u8>) -> Result<(), String> {
        let program = Program::compile(&module).map_err(|error| error.to_string())?;
        self.versions.insert(name.to_owned(), version_of(&module));
        self.modules.insert(name.to_owned(), (module, program));
        Ok(())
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

        let (_, program) = &self.modules[&call.name];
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
    pub(crate) fn deploy(&self, world: &dyn World) -> Result<(), String> {
        let mut client = Client::new(world.http(), DEPLOY_TIMEOUT);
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

        for (name, (module, _)) in &self.modules {
            let path = format!("/v1/functions/{name}");
            let mut reply = client.get(&path).map_err(|error| error.to_string())?;
            if reply.status == 404 {
                reply = client
                    .change_function("PUT", &path, world.deploy_token().as_deref(), module)
                    .map_err(|error| error.to_string())?;
            }

            let Ok(deployed) = serde_json::from_slice::<Function>(&reply.body) else {
                let body = String::from_utf8_lossy(&reply.body);
                return Err(format!(
                    "function `{name}` was not deployed: {} {body:.500}",
                    reply.status
                ));
            };
            // Expressions cannot call a function that was deployed to serve HTTP, even if the module is the same.
            if deployed.version != self.versions[name] || deployed.http {
                return Err(format!(
                    "the platform has another function `{name}`; replace it with `tally deploy`, or leave out --attach"
                ));
            }
        }
        Ok(())
    }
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

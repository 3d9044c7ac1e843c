//! Runs a compiled module in a new instance for each call, and turns the guest's end into an outcome.

use std::sync::Arc;
use std::time::Duration;

use tally_expression::{Call, outcome_of_result};
use tally_model::function::{FORBIDDEN_CHARACTERS, Variables};
use tally_model::http::HttpResponse;
use tally_model::{Failure, Outcome};
use wasmtime::{Error, Trap};

use crate::cgi::parse_response;
use crate::compiled::{BadModule, Compiled, LOAD_EXPORTS};
use crate::engine::Engine;
use crate::files::Files;
use crate::fuel::FUEL_PER_INSTRUCTION;
use crate::image::{DamagedImage, Image};
use crate::instance::{Ended, Guest};
use crate::limits::{
    BRIEF_CPU_TIME, BRIEF_FUEL, Deadline, FUEL_PER_CALL, LOAD_CPU_TIME, LOAD_FUEL, Limiter,
    MAX_LOAD_STDERR_BYTES, MAX_MEMORY_BYTES, MAX_STDERR_BYTES,
};
use crate::variables::{mask_values, variables_of};
use crate::wasi::Process;

/// A handler did not load.
#[derive(Debug, thiserror::Error)]
#[error("{}", format!("the handler did not load: it {cause}\n{stderr}").trim_end())]
pub struct LoadFailure {
    cause: String,
    /// With the variables' values masked.
    stderr: String,
}

/// The call has no outcome, and must be repeated.
#[derive(Debug, thiserror::Error)]
#[error("the host has no memory for the guest")]
pub struct HostOutOfMemory;

/// How a call ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Completion {
    /// The same on every host, unless it is [`Failure::Deadline`].
    pub outcome: Outcome,
    /// The response to an HTTP request, whose digest is the outcome.
    pub response: Option<HttpResponse>,
    /// See [`tally_model::CallLog`].
    pub log: String,
}

/// A compiled WASI command.
pub struct Program {
    compiled: Compiled,
    /// Only a handler has files.
    files: Option<Arc<Files>>,
    variables: Variables,
}

impl std::fmt::Debug for Program {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Program").finish_non_exhaustive()
    }
}

impl Program {
    /// Validates and compiles a module, without running any of it.
    ///
    /// # Errors
    /// If it is not a WASI preview 1 command.
    pub fn compile(bytes: &[u8]) -> Result<Self, BadModule> {
        Self::compile_in(Engine::shared()?, bytes)
    }

    pub(crate) fn compile_in(engine: &Engine, bytes: &[u8]) -> Result<Self, BadModule> {
        let image = Image::of_module(bytes).map_err(|DamagedImage| BadModule::Image)?;
        Ok(Self {
            compiled: Compiled::new(engine, bytes, image.as_ref().map(|image| &image.memory[..]))?,
            files: image.map(|image| image.files),
            variables: variables_of(bytes),
        })
    }

    /// Compiles an interpreter, for [`Self::load`].
    pub(crate) fn compile_interpreter(
        bytes: &[u8],
        files: Arc<Files>,
        variables: &Variables,
    ) -> Result<Self, BadModule> {
        Ok(Self {
            compiled: Compiled::of_interpreter(bytes)?,
            files: Some(files),
            variables: variables.clone(),
        })
    }

    /// The memory that it holds between calls. Code that it shares with other handlers counts in full.
    pub fn resident_bytes(&self) -> usize {
        self.compiled.bytes() + self.files.as_ref().map_or(0, |files| files.packed().len())
    }

    /// Runs the command to its end, or until it has used `cpu_time` or lasted four times as long. A failure of the guest
    /// is an outcome.
    ///
    /// # Errors
    /// If the host failed, so that another replica could come to another result.
    pub fn call(&self, call: &Call, cpu_time: Duration) -> Result<Completion, HostOutOfMemory> {
        Ok(self.run(call, FUEL_PER_CALL, cpu_time)?.0)
    }

    /// The result of [`Self::call`], if that takes only a small part of its fuel and time. A guest cannot tell the
    /// difference.
    pub fn call_briefly(&self, call: &Call) -> Option<Completion> {
        let (completion, _) = self.run(call, BRIEF_FUEL, BRIEF_CPU_TIME).ok()?;
        let is_unfinished = matches!(
            completion.outcome.value(),
            Err(Failure::OutOfFuel | Failure::Deadline)
        );
        (!is_unfinished).then_some(completion)
    }

    /// Lets an interpreter load the handler that `call` names, and returns its memory. That is all of its state, because it has
    /// returned from every function.
    pub(crate) fn load(&self, call: &Call) -> Result<Vec<u8>, LoadFailure> {
        let guest = self.new_guest(call, LOAD_FUEL, LOAD_CPU_TIME, MAX_LOAD_STDERR_BYTES);
        let (store, result) = self.compiled.run(guest, &LOAD_EXPORTS);
        match result {
            Ok(memory) => Ok(memory.data(&store).to_vec()),
            Err(error) => {
                let cause = failure_and_cause(&error, LOAD_FUEL).map(|(_, cause)| cause);
                let cause = cause.unwrap_or_else(|| format!("could not run: {error:#}"));
                Err(LoadFailure {
                    cause: cause + &memory_remark(&store.data().limiter),
                    stderr: self.stderr_of(&store.data().process),
                })
            }
        }
    }

    /// The completion of a call, and the fuel that it has left.
    pub(crate) fn run(
        &self,
        call: &Call,
        fuel: u64,
        cpu_time: Duration,
    ) -> Result<(Completion, u64), HostOutOfMemory> {
        let guest = self.new_guest(call, fuel, cpu_time, MAX_STDERR_BYTES);
        let (store, result) = self.compiled.run(guest, &["_start"]);
        // `proc_exit` ends the guest with an error, even if the status is 0.
        let error = result
            .err()
            .filter(|error| !matches!(error.downcast_ref(), Some(Ended::Exit(0))));
        let fuel_left = store.get_fuel().unwrap_or(0);
        let guest = store.into_data();
        if guest.limiter.has_host_failed {
            return Err(HostOutOfMemory);
        }

        let stderr = self.stderr_of(&guest.process);
        let result = match error {
            Some(error) => Err(failure_and_cause(&error, FUEL_PER_CALL).ok_or(HostOutOfMemory)?),
            None => read_output(call, &guest.process.stdout).map_err(|cause| (Failure::BadOutput, cause)),
        };
        let completion = match result {
            Ok((outcome, response)) => Completion {
                outcome,
                response,
                log: stderr,
            },
            Err((failure, cause)) => failed_completion(call, failure, &cause, &guest.limiter, &stderr),
        };
        Ok((completion, fuel_left))
    }

    fn new_guest(&self, call: &Call, fuel: u64, cpu_time: Duration, max_stderr_bytes: usize) -> Guest {
        Guest {
            process: Process::new(call, &self.variables, self.files.clone(), max_stderr_bytes),
            limiter: Limiter::default(),
            deadline: Deadline::after(cpu_time),
            fuel_at_check: fuel,
        }
    }

    /// Standard error as text, without the variables' values.
    fn stderr_of(&self, process: &Process) -> String {
        let masked = mask_values(&process.stderr, process.max_stderr_bytes, &self.variables);
        String::from_utf8_lossy(masked.trim_ascii()).replace(FORBIDDEN_CHARACTERS, "\u{fffd}")
    }
}

/// The result of a command that succeeded, or what is wrong with its output.
fn read_output(call: &Call, stdout: &[u8]) -> Result<(Outcome, Option<HttpResponse>), String> {
    if let Some(request) = &call.request {
        let response = parse_response(stdout, &request.method)
            .map_err(|problem| format!("wrote no valid CGI response: {problem}"))?;
        return Ok((response.outcome(&request.seed), Some(response)));
    }
    match str::from_utf8(stdout) {
        Ok(text) if !text.contains(FORBIDDEN_CHARACTERS) => {
            Ok((outcome_of_result(text.strip_suffix('\n').unwrap_or(text)), None))
        }
        _ => Err("wrote output that is not UTF-8 text".to_owned()),
    }
}

/// None if the host has failed, and not the guest.
fn failure_and_cause(error: &Error, fuel: u64) -> Option<(Failure, String)> {
    if let Some(ended) = error.downcast_ref::<Ended>() {
        let failure = match ended {
            Ended::Exit(_) => Failure::Exit,
            Ended::Output(_) => Failure::BadOutput,
            Ended::Time => Failure::Deadline,
        };
        return Some((failure, ended.to_string()));
    }

    Some(match error.downcast_ref::<Trap>()? {
        Trap::OutOfFuel => {
            let billions = fuel / FUEL_PER_INSTRUCTION / 1_000_000_000;
            (
                Failure::OutOfFuel,
                format!("ran for more than {billions} billion instructions"),
            )
        }
        trap => (
            Failure::Trap,
            trap.to_string().replacen("wasm trap", "trapped", 1),
        ),
    })
}

/// What to add to the cause of a failure if the guest was refused memory, which it may not have said itself.
fn memory_remark(limiter: &Limiter) -> String {
    if !limiter.has_refused_memory {
        return String::new();
    }
    format!(
        ", after it asked for more than {} MiB of memory",
        MAX_MEMORY_BYTES >> 20
    )
}

fn failed_completion(
    call: &Call,
    failure: Failure,
    cause: &str,
    limiter: &Limiter,
    stderr: &str,
) -> Completion {
    let mut detail = format!("`{}` {cause}{}", call.name, memory_remark(limiter));
    let log = format!("{stderr}\ntally: {detail}").trim_start().to_owned();

    // The clients of a web service do not get to see its standard error.
    if call.request.is_none() && !stderr.is_empty() {
        detail += "; standard error: ";
        detail += stderr;
    }
    let outcome = match failure {
        // No detail: how far the guest got before it was stopped differs between replicas.
        Failure::Deadline => Outcome::Error(failure),
        _ => Outcome::FailedCall(failure, detail),
    };
    Completion {
        outcome,
        response: None,
        log,
    }
}

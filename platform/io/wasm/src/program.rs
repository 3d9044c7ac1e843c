//! Runs a compiled module in a new instance for each call, and turns the guest's end into an outcome.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};
use tally_expression::{Call, outcome_of_result};
use tally_model::function::{FORBIDDEN_CHARACTERS, Variables};
use tally_model::http::HttpResponse;
use tally_model::{Failure, Outcome};
use wasmi::{Error, ExternType, Linker, Memory, Module, Store, TrapCode};

use crate::cgi::parse_response;
use crate::engine::{self, BadModule, Guest, LimitExceeded, refuel, run_with_pauses};
use crate::files::Files;
use crate::image::{DamagedImage, Image};
use crate::limits::{
    BRIEF_CPU_TIME, BRIEF_FUEL, FUEL_PER_CALL, LOAD_CPU_TIME, LOAD_FUEL, Limiter, MAX_LOAD_STDERR_BYTES,
    MAX_MEMORY_BYTES, MAX_STDERR_BYTES, PAGE_BYTES, WALL_TIME_PER_CPU_TIME,
};
use crate::start_section::START_EXPORT;
use crate::variables::{mask_values, variables_of};
use crate::wasi::Process;

/// What a call runs, as far as the module exports it.
const CALL_EXPORTS: [&str; 2] = [START_EXPORT, "_start"];
/// What an interpreter runs to load a handler.
const LOAD_EXPORTS: [&str; 2] = ["_initialize", "tally_load"];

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

/// A compiled WASI command. Each has its own engine, because an engine never frees code.
pub struct Program {
    module: Module,
    linker: Linker<Guest>,
    image: Option<Image>,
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
        let module = engine::compile(bytes)?;
        let image = Image::of_module(bytes).map_err(|DamagedImage| BadModule::Image)?;
        Self::link(module, image, variables_of(bytes))
    }

    /// Compiles an interpreter, for [`Self::load`].
    pub(crate) fn compile_interpreter(
        bytes: &[u8],
        files: Arc<Files>,
        variables: &Variables,
    ) -> Result<Self, BadModule> {
        let module = engine::compile(bytes)?;
        if !LOAD_EXPORTS.iter().all(|name| exports_procedure(&module, name)) {
            return Err(BadModule::NotAnInterpreter);
        }
        Self::link(module, Some(Image::of_files(files)), variables.clone())
    }

    fn link(module: Module, image: Option<Image>, variables: Variables) -> Result<Self, BadModule> {
        let linker = engine::link(&module)?;
        let memory = match module.get_export("memory") {
            Some(ExternType::Memory(memory)) if exports_procedure(&module, "_start") => memory,
            _ => return Err(BadModule::NotACommand),
        };
        let memory_bytes = memory.minimum() as usize * PAGE_BYTES;
        if memory_bytes > MAX_MEMORY_BYTES {
            return Err(BadModule::Memory);
        }
        if image
            .as_ref()
            .is_some_and(|image| image.memory_bytes() > memory_bytes)
        {
            return Err(BadModule::Image);
        }
        Ok(Self {
            module,
            linker,
            image,
            variables,
        })
    }

    /// Runs the command to its end, or until it has used `cpu_time` or lasted four times as long. A failure of the guest
    /// is an outcome.
    ///
    /// # Errors
    /// If the host failed, so that another replica could come to another result.
    pub fn call(&self, call: &Call, cpu_time: Duration) -> Result<Completion, HostOutOfMemory> {
        self.run(call, FUEL_PER_CALL, cpu_time)
    }

    /// The result of [`Self::call`], if that takes only a small part of its fuel and time. A guest cannot tell the
    /// difference.
    pub fn call_briefly(&self, call: &Call) -> Option<Completion> {
        let completion = self.run(call, BRIEF_FUEL, BRIEF_CPU_TIME).ok()?;
        let is_unfinished = matches!(
            completion.outcome.value(),
            Err(Failure::OutOfFuel | Failure::Deadline)
        );
        (!is_unfinished).then_some(completion)
    }

    /// Lets an interpreter load the handler that `call` names, and returns its memory. That is all of its state, because it has
    /// returned from every function.
    pub(crate) fn load(&self, call: &Call) -> Result<Vec<u8>, LoadFailure> {
        let mut store = self.new_store(call, LOAD_FUEL, MAX_LOAD_STDERR_BYTES);
        match self.run_guest(&mut store, LOAD_EXPORTS, LOAD_CPU_TIME) {
            Ok(memory) => Ok(memory.data(&store).to_vec()),
            Err(error) => Err(LoadFailure {
                cause: failure_and_cause(&error, LOAD_FUEL).1 + &memory_remark(&store.data().limiter),
                stderr: self.stderr_of(&store.data().process),
            }),
        }
    }

    fn run(&self, call: &Call, fuel: u64, cpu_time: Duration) -> Result<Completion, HostOutOfMemory> {
        let mut store = self.new_store(call, fuel, MAX_STDERR_BYTES);
        // The engine reports every `proc_exit` as an error, even with status 0.
        let error = self
            .run_guest(&mut store, CALL_EXPORTS, cpu_time)
            .err()
            .filter(|error| error.i32_exit_status() != Some(0));
        let guest = store.into_data();
        let trap = error.as_ref().and_then(Error::as_trap_code);
        if guest.limiter.has_host_failed || trap == Some(TrapCode::OutOfSystemMemory) {
            return Err(HostOutOfMemory);
        }

        let stderr = self.stderr_of(&guest.process);
        let result = match error {
            Some(error) => Err(failure_and_cause(&error, FUEL_PER_CALL)),
            None => read_output(call, &guest.process.stdout).map_err(|cause| (Failure::BadOutput, cause)),
        };
        Ok(match result {
            Ok((outcome, response)) => Completion {
                outcome,
                response,
                log: stderr,
            },
            Err((failure, cause)) => failed_completion(call, failure, &cause, &guest.limiter, &stderr),
        })
    }

    fn new_store(&self, call: &Call, fuel: u64, max_stderr_bytes: usize) -> Store<Guest> {
        let files = self.image.as_ref().map(|image| Arc::clone(&image.files));
        let guest = Guest {
            process: Process::new(call, &self.variables, files, max_stderr_bytes),
            limiter: Limiter::default(),
            reserve_fuel: fuel,
        };
        let mut store = Store::new(self.module.engine(), guest);
        store.limiter(|guest| &mut guest.limiter);
        store
    }

    /// Runs the exports in turn in a new instance, and returns its memory.
    fn run_guest(
        &self,
        store: &mut Store<Guest>,
        exports: [&str; 2],
        cpu_time: Duration,
    ) -> Result<Memory, Error> {
        let cpu_deadline = thread_cpu_time().saturating_add(cpu_time);
        let started = Instant::now();
        let wall_time = cpu_time.saturating_mul(WALL_TIME_PER_CPU_TIME);
        let is_overdue = || thread_cpu_time() > cpu_deadline || started.elapsed() > wall_time;

        refuel(store, 0)?;
        let instance = self.linker.instantiate_and_start(&mut *store, &self.module)?;
        let memory = instance
            .get_memory(&*store, "memory")
            .ok_or(TrapCode::MemoryOutOfBounds)?;
        if let Some(image) = &self.image {
            image.restore(memory.data_mut(&mut *store));
        }
        for name in exports {
            if let Some(function) = instance.get_func(&*store, name) {
                run_with_pauses(store, function, &is_overdue)?;
            }
        }
        Ok(memory)
    }

    /// Standard error as text, without the variables' values.
    fn stderr_of(&self, process: &Process) -> String {
        let masked = mask_values(&process.stderr, process.max_stderr_bytes, &self.variables);
        String::from_utf8_lossy(masked.trim_ascii()).replace(FORBIDDEN_CHARACTERS, "\u{fffd}")
    }
}

/// Whether the module exports a function of this name, without parameters and results.
fn exports_procedure(module: &Module, name: &str) -> bool {
    matches!(
        module.get_export(name),
        Some(ExternType::Func(function)) if function.params().is_empty() && function.results().is_empty()
    )
}

/// Unlike the wall clock, it does not advance while other work has the CPU.
fn thread_cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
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

fn failure_and_cause(error: &Error, fuel: u64) -> (Failure, String) {
    if let Some(status) = error.i32_exit_status() {
        return (Failure::Exit, format!("exited with status {status}"));
    }
    if let Some(limit) = error.downcast_ref::<LimitExceeded>() {
        let failure = match limit {
            LimitExceeded::Output(_) => Failure::BadOutput,
            LimitExceeded::Time => Failure::Deadline,
        };
        return (failure, limit.to_string());
    }

    match error.as_trap_code() {
        Some(TrapCode::OutOfFuel) => (
            Failure::OutOfFuel,
            format!("ran for more than {} million instructions", fuel / 1_000_000),
        ),
        Some(trap) => (Failure::Trap, format!("trapped: {trap}")),
        // The engine's own message may name handles, which differ between replicas.
        None => (
            Failure::Trap,
            "could not start: an import, table or segment does not fit".to_owned(),
        ),
    }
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

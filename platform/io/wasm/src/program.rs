//! Compiles a module, and runs it in a new instance for each call.
//!
//! The running module is the guest. Its work is metered in fuel, about one unit per instruction. The engine's store gets the
//! fuel in portions from a reserve: whenever a portion runs out, the guest pauses and its time limits are checked.

use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};
use tally_expression::{Call, outcome_of_result};
use tally_model::function::{FORBIDDEN_CHARACTERS, Variables};
use tally_model::http::HttpResponse;
use tally_model::{Failure, Outcome};
use wasmi::{
    Caller, CompilationMode, Config, CustomFuelCosts, Engine, Error, Extern, ExternType, Func, Linker,
    Module, ResumableCall, Store, TrapCode, Val, ValType,
};

use crate::cgi::parse_response;
use crate::limits::{
    BRIEF_CPU_TIME, BRIEF_FUEL, BYTES_COPIED_PER_FUEL, FUEL_PER_CALL, FUEL_PER_PAUSE, FUEL_PER_SYSCALL,
    Limiter, MAX_CALL_DEPTH, MAX_MEMORY_BYTES, MAX_STACK_BYTES, MAX_STDERR_BYTES, WALL_TIME_PER_CPU_TIME,
};
use crate::memory::Memory;
use crate::start_section::{START_EXPORT, with_start_exported};
use crate::variables::{MODULE_HEADER, mask_values, variables_of};
use crate::wasi::{Parameters, Process, Stop, Syscall, find_syscall};

const WASI_MODULE: &str = "wasi_snapshot_preview1";
const PAGE_BYTES: usize = 64 << 10;

/// Why bytes cannot be a function.
#[derive(Debug, thiserror::Error)]
pub enum BadModule {
    /// The bytes lack the header of a core module.
    #[error(
        "this is not a WebAssembly module; build the program for WASI preview 1 (wasip1), not as a component"
    )]
    NotAModule,
    /// The engine refuses the module.
    #[error("the module is invalid, or uses an unsupported feature such as SIMD or threads: {0:.300}")]
    Invalid(String),
    /// The module needs something from its host that is not WASI.
    #[error("the module imports `{0:.100}`, which is no function of WASI preview 1")]
    Import(String),
    /// The module is a library.
    #[error("the module is not a WASI command: it must export `_start` and `memory`")]
    NotACommand,
    /// The initial memory exceeds the limit, so no call could start.
    #[error("the module starts with more than {} MiB of memory", MAX_MEMORY_BYTES >> 20)]
    Memory,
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

/// A limit that the host enforces, not the engine.
#[derive(Debug, thiserror::Error)]
enum LimitExceeded {
    #[error("wrote more than {} KiB to standard output", .0 >> 10)]
    Output(usize),
    #[error("was stopped for its time")]
    Time,
}

impl wasmi::errors::HostError for LimitExceeded {}

struct Guest {
    process: Process,
    limiter: Limiter,
    /// The fuel that is left besides that in the store.
    reserve_fuel: u64,
}

/// A compiled WASI command. Each has its own engine, because an engine never frees code.
pub struct Program {
    module: Module,
    linker: Linker<Guest>,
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
        if !bytes.starts_with(MODULE_HEADER) {
            return Err(BadModule::NotAModule);
        }
        let compile = |bytes: &[u8]| {
            Module::new(&new_engine(), bytes).map_err(|error| BadModule::Invalid(error.to_string()))
        };
        // The module is validated as it was given, because rewriting it could hide an invalid `start` section.
        let mut module = compile(bytes)?;
        if let Some(rewritten) = with_start_exported(bytes) {
            drop(module);
            module = compile(&rewritten)?;
        }
        let linker = link(&module)?;

        match module.get_export("_start") {
            Some(ExternType::Func(start)) if start.params().is_empty() && start.results().is_empty() => {}
            _ => return Err(BadModule::NotACommand),
        }
        let Some(ExternType::Memory(memory)) = module.get_export("memory") else {
            return Err(BadModule::NotACommand);
        };
        if memory.minimum() > (MAX_MEMORY_BYTES / PAGE_BYTES) as u64 {
            return Err(BadModule::Memory);
        }
        Ok(Self {
            module,
            linker,
            variables: variables_of(bytes),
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

    fn run(&self, call: &Call, fuel: u64, cpu_time: Duration) -> Result<Completion, HostOutOfMemory> {
        let guest = Guest {
            process: Process::new(call, &self.variables),
            limiter: Limiter::default(),
            reserve_fuel: fuel,
        };
        let mut store = Store::new(self.module.engine(), guest);
        store.limiter(|guest| &mut guest.limiter);

        // The engine reports every `proc_exit` as an error, even with status 0.
        let error = self
            .run_guest(&mut store, cpu_time)
            .err()
            .filter(|error| error.i32_exit_status() != Some(0));
        let guest = store.into_data();
        let trap = error.as_ref().and_then(Error::as_trap_code);
        if guest.limiter.has_host_failed || trap == Some(TrapCode::OutOfSystemMemory) {
            return Err(HostOutOfMemory);
        }

        let stderr = mask_values(&guest.process.stderr, MAX_STDERR_BYTES, &self.variables);
        let stderr = String::from_utf8_lossy(stderr.trim_ascii()).replace(FORBIDDEN_CHARACTERS, "\u{fffd}");
        let result = match error {
            Some(error) => Err(failure_and_cause(&error)),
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

    fn run_guest(&self, store: &mut Store<Guest>, cpu_time: Duration) -> Result<(), Error> {
        let cpu_deadline = thread_cpu_time().saturating_add(cpu_time);
        let started = Instant::now();
        let wall_time = cpu_time.saturating_mul(WALL_TIME_PER_CPU_TIME);
        let is_overdue = || thread_cpu_time() > cpu_deadline || started.elapsed() > wall_time;

        refuel(store, 0)?;
        let instance = self.linker.instantiate_and_start(&mut *store, &self.module)?;
        for name in [START_EXPORT, "_start"] {
            if let Some(function) = instance.get_func(&*store, name) {
                run_with_pauses(store, function, &is_overdue)?;
            }
        }
        Ok(())
    }
}

fn run_with_pauses(
    store: &mut Store<Guest>,
    function: Func,
    is_overdue: &dyn Fn() -> bool,
) -> Result<(), Error> {
    let mut state = function.call_resumable(&mut *store, &[], &mut [])?;
    loop {
        let paused = match state {
            ResumableCall::Finished => return Ok(()),
            ResumableCall::HostTrap(trap) => return Err(trap.into_host_error()),
            ResumableCall::OutOfFuel(paused) => paused,
        };
        refuel(store, paused.required_fuel())?;
        if is_overdue() {
            return Err(Error::host(LimitExceeded::Time));
        }
        state = paused.resume(&mut *store, &mut [])?;
    }
}

/// Gives the store its fuel until the next pause, which is at least `required`.
fn refuel(store: &mut Store<Guest>, required: u64) -> Result<(), Error> {
    let remaining_fuel = store.get_fuel()? + store.data().reserve_fuel;
    if remaining_fuel < required {
        return Err(TrapCode::OutOfFuel.into());
    }
    let portion = remaining_fuel.min(required.saturating_add(FUEL_PER_PAUSE));
    store.data_mut().reserve_fuel = remaining_fuel - portion;
    store.set_fuel(portion)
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

/// Nothing may carry over from one call to the next: with lazy compilation the first one would pay fuel for it.
fn new_engine() -> Engine {
    let mut config = Config::default();
    config
        .compilation_mode(CompilationMode::Eager)
        .set_max_cached_stacks(0)
        .consume_fuel(true)
        .fuel_cost(CustomFuelCosts {
            bytes_copied_per_fuel: BYTES_COPIED_PER_FUEL,
            fuel_per_bytes_translated: 0,
            fuel_per_bytes_validated: 0,
        })
        .set_max_recursion_depth(MAX_CALL_DEPTH)
        .set_max_stack_height(MAX_STACK_BYTES)
        .wasm_multi_memory(false)
        .ignore_custom_sections(true);
    Engine::new(&config)
}

fn link(module: &Module) -> Result<Linker<Guest>, BadModule> {
    /// As many as `path_open` has. More would make a WASI call take longer than its fuel pays for.
    const MAX_PARAMETERS: usize = 9;
    let mut linker = Linker::new(module.engine());
    // Go imports some functions twice.
    linker.allow_shadowing(true);

    for import in module.imports() {
        let signature = import.ty().func().filter(|signature| {
            import.module() == WASI_MODULE
                && signature.params().len() <= MAX_PARAMETERS
                && matches!(signature.results(), [] | [ValType::I32])
        });
        let Some(signature) = signature else {
            return Err(BadModule::Import(format!(
                "{}.{}",
                import.module(),
                import.name()
            )));
        };

        let syscall = find_syscall(import.name());
        linker
            .func_new(
                WASI_MODULE,
                import.name(),
                signature.clone(),
                move |caller, values, results| {
                    // The only result is the `errno`; `proc_exit` has none.
                    results.fill(Val::I32(run_syscall(syscall, caller, values)?));
                    Ok(())
                },
            )
            .map_err(|error| BadModule::Invalid(error.to_string()))?;
    }
    Ok(linker)
}

/// Carries out a WASI call, charges its fuel, and returns its `errno`.
fn run_syscall(syscall: Syscall, mut caller: Caller<'_, Guest>, values: &[Val]) -> Result<i32, Error> {
    let mut parameters = Parameters::default();
    for (parameter, value) in parameters.iter_mut().zip(values) {
        // Parameters are unsigned. No supported call reads a 64-bit one, so those become 0.
        *parameter = value.i32().unwrap_or(0) as u32 as usize;
    }

    let exported = caller.get_export("memory").and_then(Extern::into_memory);
    let (bytes, guest) = exported
        .ok_or(TrapCode::MemoryOutOfBounds)?
        .data_and_store_mut(&mut caller);
    let mut memory = Memory::new(bytes);
    let result = syscall(&mut guest.process, &mut memory, parameters);

    let cost = FUEL_PER_SYSCALL + memory.bytes_touched;
    let fuel = caller.get_fuel()?;
    // The cost is paid from the store's fuel first, and the rest from the reserve.
    let shortfall = cost.saturating_sub(fuel);
    let reserve = caller.data().reserve_fuel.checked_sub(shortfall);
    caller.data_mut().reserve_fuel = reserve.ok_or(TrapCode::OutOfFuel)?;
    caller.set_fuel(fuel.saturating_sub(cost))?;

    match result {
        Ok(()) => Ok(0),
        Err(Stop::Errno(errno)) => Ok(errno),
        Err(Stop::Exit(status)) => Err(Error::i32_exit(status)),
        Err(Stop::OutputTooLarge(limit)) => Err(Error::host(LimitExceeded::Output(limit))),
    }
}

fn failure_and_cause(error: &Error) -> (Failure, String) {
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
            format!(
                "ran for more than {} million instructions",
                FUEL_PER_CALL / 1_000_000
            ),
        ),
        Some(trap) => (Failure::Trap, format!("trapped: {trap}")),
        // The engine's own message may name handles, which differ between replicas.
        None => (
            Failure::Trap,
            "could not start: an import, table or segment does not fit".to_owned(),
        ),
    }
}

fn failed_completion(
    call: &Call,
    failure: Failure,
    cause: &str,
    limiter: &Limiter,
    stderr: &str,
) -> Completion {
    let mut detail = format!("`{}` {cause}", call.name);
    if limiter.has_refused_memory {
        detail += &format!(
            ", after it asked for more than {} MiB of memory",
            MAX_MEMORY_BYTES >> 20
        );
    }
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

//! Compiles a module, and runs it in a new instance for each call.

use tally_expression::{Call, outcome_of_result};
use tally_model::function::{FORBIDDEN_CHARACTERS, MAX_OUTPUT_BYTES};
use tally_model::{Failure, Outcome};
use wasmi::{
    Caller, CompilationMode, Config, CustomFuelCosts, Engine, Error, Extern, ExternType, Linker, Module,
    Store, TrapCode, Val, ValType,
};

use crate::limits::{
    BRIEF_FUEL, BYTES_COPIED_PER_FUEL, FUEL, FUEL_PER_SYSCALL, Limiter, MAX_CALL_DEPTH, MAX_MEMORY_BYTES,
    MAX_STACK_BYTES,
};
use crate::memory::Memory;
use crate::wasi::{Parameters, Process, Stop, Syscall, syscall};

const WASI: &str = "wasi_snapshot_preview1";
const PAGE_BYTES: usize = 64 << 10;

/// Why bytes cannot be a function.
#[derive(Debug, thiserror::Error)]
pub enum BadModule {
    /// They lack the header of a core module.
    #[error(
        "this is not a WebAssembly module; build the program for WASI preview 1 (wasip1), not as a component"
    )]
    NotAModule,
    /// The engine refuses them.
    #[error("the module is invalid, or uses an unsupported feature such as SIMD or threads: {0:.300}")]
    Invalid(String),
    /// The module needs something from its host that is not WASI.
    #[error("the module imports `{0:.100}`, which is no function of WASI preview 1")]
    Import(String),
    /// The module is a library.
    #[error("the module is not a WASI command: it must export `_start` and `memory`")]
    NotACommand,
    /// No call could start.
    #[error("the module starts with more than {} MiB of memory", MAX_MEMORY_BYTES >> 20)]
    Memory,
}

/// The call has no outcome, and must be repeated.
#[derive(Debug, thiserror::Error)]
#[error("the host has no memory for the guest")]
pub struct HostOutOfMemory;

#[derive(Debug, thiserror::Error)]
#[error("wrote more than {} KiB to standard output", MAX_OUTPUT_BYTES >> 10)]
struct Flood;

impl wasmi::errors::HostError for Flood {}

#[derive(Debug)]
struct Guest {
    process: Process,
    limiter: Limiter,
}

/// A compiled WASI command. Each has its own engine, because an engine never frees code.
#[derive(Debug)]
pub struct Program {
    module: Module,
    linker: Linker<Guest>,
}

impl Program {
    /// Validates and compiles a module, without running any of it.
    ///
    /// # Errors
    /// If it is not a WASI preview 1 command.
    pub fn compile(bytes: &[u8]) -> Result<Self, BadModule> {
        if !bytes.starts_with(b"\0asm\x01\0\0\0") {
            return Err(BadModule::NotAModule);
        }
        let module = Module::new(&engine(), bytes).map_err(|error| BadModule::Invalid(error.to_string()))?;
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
        Ok(Self { module, linker })
    }

    /// Runs the command to its end. A failure of the guest is an outcome.
    ///
    /// # Errors
    /// If the host failed, so that another replica could come to another result.
    pub fn call(&self, call: &Call) -> Result<Outcome, HostOutOfMemory> {
        self.run(call, FUEL)
    }

    /// The outcome of [`Self::call`], if that takes only a small part of its fuel. A guest cannot tell the difference.
    pub fn call_briefly(&self, call: &Call) -> Option<Outcome> {
        let outcome = self.run(call, BRIEF_FUEL).ok()?;
        (outcome.value() != Err(Failure::OutOfFuel)).then_some(outcome)
    }

    fn run(&self, call: &Call, fuel: u64) -> Result<Outcome, HostOutOfMemory> {
        let guest = Guest {
            process: Process::new(call),
            limiter: Limiter::default(),
        };
        let mut store = Store::new(self.module.engine(), guest);
        store.limiter(|guest| &mut guest.limiter);

        let error = self
            .start(&mut store, fuel)
            .err()
            .filter(|error| error.i32_exit_status() != Some(0));
        let guest = store.into_data();
        let trap = error.as_ref().and_then(Error::as_trap_code);
        if guest.limiter.has_host_failed || trap == Some(TrapCode::OutOfSystemMemory) {
            return Err(HostOutOfMemory);
        }

        let (failure, cause) = match (error, str::from_utf8(&guest.process.stdout)) {
            (Some(error), _) => classify(&error),
            (None, Ok(text)) if !text.contains(FORBIDDEN_CHARACTERS) => {
                return Ok(outcome_of_result(text.strip_suffix('\n').unwrap_or(text)));
            }
            (None, _) => (
                Failure::BadOutput,
                "wrote output that is not UTF-8 text".to_owned(),
            ),
        };
        Ok(Outcome::FailedCall(failure, describe(call, &cause, &guest)))
    }

    fn start(&self, store: &mut Store<Guest>, fuel: u64) -> Result<(), Error> {
        store.set_fuel(fuel)?;
        let instance = self.linker.instantiate_and_start(&mut *store, &self.module)?;
        instance
            .get_typed_func::<(), ()>(&*store, "_start")?
            .call(store, ())
    }
}

/// Nothing may carry over from one call to the next: with lazy compilation the first one would pay fuel for it.
fn engine() -> Engine {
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
    /// Those of `path_open`. More would make a WASI call take longer than its fuel pays for.
    const MAX_PARAMETERS: usize = 9;
    let mut linker = Linker::new(module.engine());
    // Go imports some functions twice.
    linker.allow_shadowing(true);

    for import in module.imports() {
        let signature = import.ty().func().filter(|signature| {
            import.module() == WASI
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

        let syscall = syscall(import.name());
        linker
            .func_new(
                WASI,
                import.name(),
                signature.clone(),
                move |caller, values, results| {
                    results.fill(Val::I32(enter(syscall, caller, values)?));
                    Ok(())
                },
            )
            .map_err(|error| BadModule::Invalid(error.to_string()))?;
    }
    Ok(linker)
}

/// Carries out a WASI call, charges its fuel, and returns its `errno`.
fn enter(syscall: Syscall, mut caller: Caller<'_, Guest>, values: &[Val]) -> Result<i32, Error> {
    let mut parameters = Parameters::default();
    for (parameter, value) in parameters.iter_mut().zip(values) {
        *parameter = value.i32().unwrap_or(0) as u32 as usize;
    }

    let exported = caller.get_export("memory").and_then(Extern::into_memory);
    let (bytes, guest) = exported
        .ok_or(TrapCode::MemoryOutOfBounds)?
        .data_and_store_mut(&mut caller);
    let mut memory = Memory::new(bytes);
    let result = syscall(&mut guest.process, &mut memory, parameters);

    let cost = FUEL_PER_SYSCALL + memory.touched;
    let fuel = caller.get_fuel()?.checked_sub(cost).ok_or(TrapCode::OutOfFuel)?;
    caller.set_fuel(fuel)?;

    match result {
        Ok(()) => Ok(0),
        Err(Stop::Errno(errno)) => Ok(errno),
        Err(Stop::Exit(status)) => Err(Error::i32_exit(status)),
        Err(Stop::Flood) => Err(Error::host(Flood)),
    }
}

fn classify(error: &Error) -> (Failure, String) {
    if let Some(status) = error.i32_exit_status() {
        return (Failure::Exit, format!("exited with status {status}"));
    }
    if let Some(flood) = error.downcast_ref::<Flood>() {
        return (Failure::BadOutput, flood.to_string());
    }

    match error.as_trap_code() {
        Some(TrapCode::OutOfFuel) => (
            Failure::OutOfFuel,
            format!("ran for more than {} million instructions", FUEL / 1_000_000),
        ),
        Some(trap) => (Failure::Trap, format!("trapped: {trap}")),
        // The engine's own message may name handles, which differ between replicas.
        None => (
            Failure::Trap,
            "could not start: an import, table or segment does not fit".to_owned(),
        ),
    }
}

fn describe(call: &Call, cause: &str, guest: &Guest) -> String {
    let mut detail = format!("`{}` {cause}", call.name);
    if guest.limiter.has_refused_memory {
        detail += &format!(
            ", after it asked for more than {} MiB of memory",
            MAX_MEMORY_BYTES >> 20
        );
    }

    let stderr = String::from_utf8_lossy(guest.process.stderr.trim_ascii());
    if !stderr.is_empty() {
        detail += "; standard error: ";
        detail += &stderr.replace(FORBIDDEN_CHARACTERS, "\u{fffd}");
    }
    detail
}

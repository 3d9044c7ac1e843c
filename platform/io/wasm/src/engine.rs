//! The WebAssembly engine: how it compiles a module, links it to WASI, and runs it on fuel.
//!
//! The engine's store gets the fuel in portions from a reserve: whenever a portion runs out, the guest pauses and its
//! time limits are checked.

use wasmi::{
    Caller, CompilationMode, Config, CustomFuelCosts, Engine, Error, Extern, Func, Linker, Module,
    ResumableCall, Store, TrapCode, Val, ValType,
};

use crate::binary::MODULE_HEADER;
use crate::limits::{
    BYTES_COPIED_PER_FUEL, FUEL_PER_PAUSE, FUEL_PER_SYSCALL, Limiter, MAX_CALL_DEPTH, MAX_MEMORY_BYTES,
    MAX_STACK_BYTES,
};
use crate::memory::Memory;
use crate::metering::{operator_costs, with_wrappers};
use crate::start_section::with_start_exported;
use crate::wasi::{MAX_PARAMETERS, Parameters, Process, Stop, Syscall};

const WASI_MODULE: &str = "wasi_snapshot_preview1";

/// Why bytes cannot be a function.
#[derive(Debug, thiserror::Error)]
pub enum BadModule {
    /// The bytes lack the header of a core module.
    #[error(
        "this is not a WebAssembly module; build the program for WASI preview 1 (wasip1), not as a component, or give \
         `tally deploy` a .js or .py file"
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
    /// The module has the section of a handler's image, but not its content.
    #[error("the module's section `tally.image` is damaged, or does not fit its memory")]
    Image,
    /// The module cannot load a handler.
    #[error("it must export `_initialize` and `tally_load`")]
    NotAnInterpreter,
}

/// A limit that the host enforces, not the engine.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LimitExceeded {
    #[error("wrote more than {} KiB to standard output", .0 >> 10)]
    Output(usize),
    #[error("was stopped for its time")]
    Time,
}

impl wasmi::errors::HostError for LimitExceeded {}

pub(crate) struct Guest {
    pub(crate) process: Process,
    pub(crate) limiter: Limiter,
    /// The fuel that is left besides that in the store.
    pub(crate) reserve_fuel: u64,
}

/// Validates and compiles a module, in an engine of its own.
pub(crate) fn compile(bytes: &[u8]) -> Result<Module, BadModule> {
    if !bytes.starts_with(MODULE_HEADER) {
        return Err(BadModule::NotAModule);
    }
    let compile_valid = |valid: &[u8]| {
        let with_start = with_start_exported(valid);
        Module::new(&new_engine(), with_start.as_deref().unwrap_or(valid))
    };
    if let Some(Ok(module)) = with_wrappers(bytes).map(|wrapped| compile_valid(&wrapped)) {
        return Ok(module);
    }
    // The offsets in an error must be those of the module as it was given. If only the wrappers exceed a limit of the engine, the
    // module runs without them.
    Module::validate(&new_engine(), bytes)
        .and_then(|()| compile_valid(bytes))
        .map_err(|error| BadModule::Invalid(error.to_string()))
}

/// Nothing may carry over from one call to the next: with lazy compilation the first one would pay fuel for it.
pub(crate) fn new_engine() -> Engine {
    let mut config = Config::default();
    config
        .compilation_mode(CompilationMode::Eager)
        .set_max_cached_stacks(0)
        .consume_fuel(true)
        .operator_cost(operator_costs())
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

pub(crate) fn link(module: &Module) -> Result<Linker<Guest>, BadModule> {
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

        let syscall = Syscall::named(import.name());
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
        // Those of 64 bits are offsets in files and rights, whose meaningful values all fit in 32.
        let narrowed = || Some(value.i64()?.clamp(i32::MIN.into(), i32::MAX.into()) as i32);
        *parameter = value.i32().or_else(narrowed).unwrap_or(0) as u32 as usize;
    }

    let exported = caller.get_export("memory").and_then(Extern::into_memory);
    let (bytes, guest) = exported
        .ok_or(TrapCode::MemoryOutOfBounds)?
        .data_and_store_mut(&mut caller);
    let mut memory = Memory::new(bytes);
    let result = syscall.run(&mut guest.process, &mut memory, parameters);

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

pub(crate) fn run_with_pauses(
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
pub(crate) fn refuel(store: &mut Store<Guest>, required: u64) -> Result<(), Error> {
    let remaining_fuel = store.get_fuel()? + store.data().reserve_fuel;
    if remaining_fuel < required {
        return Err(TrapCode::OutOfFuel.into());
    }
    let portion = remaining_fuel.min(required.saturating_add(FUEL_PER_PAUSE));
    store.data_mut().reserve_fuel = remaining_fuel - portion;
    store.set_fuel(portion)
}

//! Links a guest to WASI, and runs it on fuel.
//!
//! The guest pauses after each portion of fuel, so that its time limits can be checked.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use wasmtime::{Caller, Error, Extern, Instance, Linker, Memory, Module, Store, Trap, Val, ValType};

use crate::fuel::{FUEL_PER_SYSCALL, FUEL_PER_SYSCALL_BYTE};
use crate::limits::{Deadline, FUEL_PER_PAUSE, Limiter};
use crate::memory;
use crate::split::MEMORY_EXPORT;
use crate::wasi::{MAX_PARAMETERS, Parameters, Process, Stop, Syscall};

const WASI_MODULE: &str = "wasi_snapshot_preview1";

/// Why the host, and not the engine, has ended a guest.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Ended {
    #[error("exited with status {0}")]
    Exit(i32),
    #[error("wrote more than {} KiB to standard output", .0 >> 10)]
    Output(usize),
    #[error("was stopped for its time")]
    Time,
}

/// The state of one call.
pub(crate) struct Guest {
    pub(crate) process: Process,
    pub(crate) limiter: Limiter,
    pub(crate) deadline: Deadline,
    /// The fuel that was left when a WASI call last checked the deadline.
    pub(crate) fuel_at_check: u64,
}

/// Defines the imports of `module`, but for the memory of one that `is_split`. The error is the name of one that is not WASI's.
pub(crate) fn link(module: &Module, is_split: bool) -> Result<Linker<Guest>, String> {
    let mut linker = Linker::new(module.engine());
    // Go imports some functions twice.
    linker.allow_shadowing(true);

    let own_count = module.imports().len() - usize::from(is_split);
    for import in module.imports().take(own_count) {
        let name = || format!("{}.{}", import.module(), import.name());
        let signature = import.ty().func().cloned().filter(|signature| {
            import.module() == WASI_MODULE
                && signature.params().len() <= MAX_PARAMETERS
                && matches!(signature.results().collect::<Vec<_>>()[..], [] | [ValType::I32])
        });
        let syscall = Syscall::named(import.name());
        let run = move |caller: Caller<'_, Guest>, values: &[Val], results: &mut [Val]| {
            // The only result is the `errno`; `proc_exit` has none.
            results.fill(Val::I32(run_syscall(syscall, caller, values)?));
            Ok(())
        };
        linker
            .func_new(WASI_MODULE, import.name(), signature.ok_or_else(name)?, run)
            .map_err(|_| name())?;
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
        .ok_or(Trap::MemoryOutOfBounds)?
        .data_and_store_mut(&mut caller);
    let mut memory = memory::Memory::new(bytes);
    let result = syscall.run(&mut guest.process, &mut memory, parameters);

    let cost = FUEL_PER_SYSCALL + memory.bytes_touched * FUEL_PER_SYSCALL_BYTE;
    let fuel = caller.get_fuel()?.checked_sub(cost).ok_or(Trap::OutOfFuel)?;
    caller.set_fuel(fuel)?;
    // Setting the fuel begins a new portion, so a guest that keeps calling would never pause.
    let guest = caller.data_mut();
    if guest.fuel_at_check.saturating_sub(fuel) >= FUEL_PER_PAUSE {
        guest.fuel_at_check = fuel;
        if guest.deadline.has_passed() {
            return Err(Ended::Time.into());
        }
    }

    match result {
        Ok(()) => Ok(0),
        Err(Stop::Errno(errno)) => Ok(errno),
        Err(Stop::Exit(status)) => Err(Ended::Exit(status).into()),
        Err(Stop::OutputTooLarge(limit)) => Err(Ended::Output(limit).into()),
    }
}

/// Runs the `exports` of a new instance of `code` in turn, and returns its memory. Split code gets that from an instance of `memory`.
pub(crate) fn run(
    store: &mut Store<Guest>,
    linker: &Linker<Guest>,
    (code, memory): (&Module, Option<&Module>),
    exports: &[&str],
) -> Result<Memory, Error> {
    let deadline = store.data().deadline;
    store.fuel_async_yield_interval(Some(FUEL_PER_PAUSE))?;
    store.set_fuel(store.data().fuel_at_check)?;

    let mut running = pin!(async {
        let wasi = code
            .imports()
            .filter_map(|import| linker.get_by_import(&mut *store, &import));
        let mut imports: Vec<Extern> = wasi.collect();
        if let Some(memory) = memory {
            let instance = Instance::new_async(&mut *store, memory, &[]).await?;
            imports.extend(instance.get_export(&mut *store, MEMORY_EXPORT));
        }
        let instance = Instance::new_async(&mut *store, code, &imports).await?;
        for name in exports {
            let function = instance.get_typed_func::<(), ()>(&mut *store, name)?;
            function.call_async(&mut *store, ()).await?;
        }
        Ok(instance
            .get_memory(&mut *store, "memory")
            .ok_or(Trap::MemoryOutOfBounds)?)
    });
    // The guest waits for nothing, so it is pending only for a pause.
    loop {
        match running.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => return result,
            Poll::Pending if deadline.has_passed() => return Err(Ended::Time.into()),
            Poll::Pending => {}
        }
    }
}

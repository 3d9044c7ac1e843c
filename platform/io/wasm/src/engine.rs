//! The WebAssembly engine: wasmtime, set up so that every member computes the same.
//!
//! Cranelift decides how large a frame is, and so at which depth the stack overflows. Members therefore compile for the baseline
//! of their architecture, and not for their own CPU. [`engine_name`] names all that they must have in common.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex, OnceLock, PoisonError, Weak};

use wasmtime::{Config, Enabled, Module, PoolingAllocationConfig, WasmFeatures};

use crate::binary::{CODE_SECTION, section};
use crate::code_cache::{self, CodeCache};
use crate::fuel::operator_costs;
use crate::limits::{MAX_MEMORY_BYTES, MAX_STACK_BYTES, MAX_TABLE_ELEMENTS, MAX_TABLES};

/// Raise it with every change of wasmtime's version, of a setting or of a limit that a guest can notice.
const REVISION: u32 = 1;
/// The least number of calls that a process can run at a time. Each reserves 4 GiB of addresses, but no memory.
const MIN_SLOTS: u32 = 16;
/// So much of a call's memory is reset by copying, which saves the next call its page faults. From Linux 6.7 on only the pages
/// that it wrote count. Older kernels cannot tell which those are, so this covers most of a Python handler's memory.
const RESIDENT_BYTES: usize = 12 << 20;
/// The part of a guest's stack that is left for the WASI calls.
const HOST_STACK_BYTES: usize = 1 << 20;
/// In a debug build, the compiler's frames are so large that it can overflow the stack of an ordinary thread.
const COMPILER_STACK_BYTES: usize = 32 << 20;
/// An instance has a reference to each function in its tables. This is only checked, and not reserved.
const MAX_INSTANCE_BYTES: usize = 64 << 20;

/// Members with the same name for their engine get the same outcome from every call.
pub fn engine_name() -> String {
    format!("wasmtime/{REVISION} on {}", std::env::consts::ARCH)
}

/// The bytes of WebAssembly code that this process has compiled and could not keep, so that any other has to compile them again.
/// In a pod that is all but the interpreters of its image.
pub fn unkept_code_bytes() -> usize {
    Engine::shared().map_or(0, |engine| engine.unkept_code_bytes.load(Ordering::Relaxed))
}

/// The engine cannot be set up on this host.
#[derive(Clone, Debug, thiserror::Error)]
#[error("this host cannot run functions, as under a limit on virtual memory (`ulimit -v`): {0:#}")]
pub struct NoEngine(Arc<wasmtime::Error>);

/// The code of a module, once it is compiled. Those who need it meanwhile wait for that compilation.
type CodeCell = OnceLock<Result<Module, String>>;

/// Compiled code, which is freed with the last program that has it.
pub(crate) struct Code {
    pub(crate) module: Module,
    _shared: Arc<CodeCell>,
}

pub(crate) struct Engine {
    pub(crate) inner: wasmtime::Engine,
    cache: Option<CodeCache>,
    /// By the digest of the module, so that all handlers of an interpreter share its code.
    compiled: Mutex<BTreeMap<[u8; 32], Weak<CodeCell>>>,
    unkept_code_bytes: AtomicUsize,
}

impl Engine {
    /// The engine of this process.
    pub(crate) fn shared() -> Result<&'static Self, NoEngine> {
        static SHARED: LazyLock<Result<Engine, NoEngine>> =
            LazyLock::new(|| Engine::new(code_cache::directory().as_deref()));
        SHARED.as_ref().map_err(Clone::clone)
    }

    /// An engine that keeps compiled code in `cache_directory`, if that can be used.
    pub(crate) fn new(cache_directory: Option<&Path>) -> Result<Self, NoEngine> {
        let cache = cache_directory.and_then(CodeCache::open);
        let inner = config(cache.as_ref()).and_then(|config| wasmtime::Engine::new(&config));
        Ok(Self {
            inner: inner.map_err(|error| NoEngine(Arc::new(error)))?,
            cache,
            compiled: Mutex::default(),
            unkept_code_bytes: AtomicUsize::new(0),
        })
    }

    /// Compiles a module, unless this process or the cache has its code. The error is the engine's message.
    pub(crate) fn code(&self, module: &[u8]) -> Result<Code, String> {
        let cell = {
            let mut compiled = self.compiled.lock().unwrap_or_else(PoisonError::into_inner);
            compiled.retain(|_, cell| cell.strong_count() > 0);
            let known = compiled.entry(blake3::hash(module).into()).or_default();
            let cell = known.upgrade().unwrap_or_default();
            *known = Arc::downgrade(&cell);
            cell
        };
        Ok(Code {
            module: cell.get_or_init(|| self.compile(module)).clone()?,
            _shared: cell,
        })
    }

    fn compile(&self, module: &[u8]) -> Result<Module, String> {
        let hits = || self.cache.as_ref().map(|cache| cache.inner.cache_hits());
        let earlier_hits = hits();
        let compiled = std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().stack_size(COMPILER_STACK_BYTES);
            let compiling = thread.spawn_scoped(scope, || Module::from_binary(&self.inner, module))?;
            compiling
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        });
        self.cache.iter().for_each(CodeCache::settle);
        if hits() == earlier_hits && !self.cache.as_ref().is_some_and(CodeCache::is_writable) {
            let code = section(module, CODE_SECTION).unwrap_or_default();
            self.unkept_code_bytes.fetch_add(code.len(), Ordering::Relaxed);
        }
        compiled.map_err(|error| format!("{error:#}"))
    }
}

fn config(cache: Option<&CodeCache>) -> wasmtime::Result<Config> {
    // A run checks its responses on every core.
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let slots = MIN_SLOTS + cores as u32;
    let mut pool = PoolingAllocationConfig::new();
    pool.total_memories(slots)
        .total_stacks(slots)
        // A handler's memory is in an instance of its own.
        .total_core_instances(2 * slots)
        .total_tables(MAX_TABLES as u32 * slots)
        .max_tables_per_module(MAX_TABLES as u32)
        .table_elements(MAX_TABLE_ELEMENTS)
        .max_memory_size(MAX_MEMORY_BYTES)
        .max_core_instance_size(MAX_INSTANCE_BYTES)
        .linear_memory_keep_resident(RESIDENT_BYTES)
        .table_keep_resident(RESIDENT_BYTES)
        .pagemap_scan(Enabled::Auto);

    let features = (WasmFeatures::WASM2 - WasmFeatures::SIMD - WasmFeatures::GC_TYPES)
        | WasmFeatures::TAIL_CALL
        | WasmFeatures::EXTENDED_CONST;
    let mut config = Config::new();
    config
        // With a target, the engine does not ask what this CPU can do.
        .target(&target_lexicon::HOST.to_string())?
        .wasm_features(WasmFeatures::all(), false)
        .wasm_features(features, true)
        .cranelift_nan_canonicalization(true)
        .consume_fuel(true)
        .operator_cost(operator_costs())
        .max_wasm_stack(MAX_STACK_BYTES)
        .async_stack_size(MAX_STACK_BYTES + HOST_STACK_BYTES)
        .wasm_backtrace_max_frames(None)
        .generate_address_map(false)
        .native_unwind_info(false)
        // Even a sparse image is mapped, and not copied for each call.
        .memory_guaranteed_dense_image_size(MAX_MEMORY_BYTES as u64)
        .allocation_strategy(pool)
        .cache(cache.map(|cache| cache.inner.clone()));
    Ok(config)
}

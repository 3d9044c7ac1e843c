//! Compiles a module, and checks that it is a WASI command.

use wasmtime::{Error, ExternType, Linker, Memory, Module, Store};

use crate::binary::{MODULE_HEADER, has_whole_sections, initial_pages};
use crate::engine::{Code, Engine, NoEngine};
use crate::instance::{self, Guest};
use crate::limits::{MAX_MEMORY_BYTES, PAGE_BYTES};
use crate::split::{code_of, memory_of, without_custom_sections};

/// What an interpreter runs to load a handler.
pub(crate) const LOAD_EXPORTS: [&str; 2] = ["_initialize", "tally_load"];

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
    /// The module may be good, but nothing can be compiled here.
    #[error(transparent)]
    Host(#[from] NoEngine),
}

/// A command that is ready to be instantiated.
pub(crate) struct Compiled {
    code: Code,
    /// The module that defines the memory, if the command was [split](crate::split).
    memory: Option<Code>,
    linker: Linker<Guest>,
}

impl Compiled {
    /// With the memory of an `image`, which may be empty, the module shares its code with all that differ only in that.
    pub(crate) fn new(engine: &Engine, bytes: &[u8], image: Option<&[u8]>) -> Result<Self, BadModule> {
        if !bytes.starts_with(MODULE_HEADER) {
            return Err(BadModule::NotAModule);
        }
        // The offsets in an error must be those of the module as it was given.
        let invalid = |message: String| {
            let original = Module::validate(&engine.inner, bytes).err();
            BadModule::Invalid(original.map_or(message, |error| format!("{error:#}")))
        };
        if !has_whole_sections(bytes) {
            return Err(invalid("it is cut short".to_owned()));
        }
        let memory_bytes = initial_pages(bytes).saturating_mul(PAGE_BYTES);
        if memory_bytes > MAX_MEMORY_BYTES {
            return Err(BadModule::Memory);
        }
        if image.is_some_and(|image| image.len() > memory_bytes) {
            return Err(BadModule::Image);
        }

        let code = image.map_or_else(|| without_custom_sections(bytes), |_| code_of(bytes));
        let code = engine.code(&code).map_err(invalid)?;
        let linker = instance::link(&code.module, image.is_some()).map_err(BadModule::Import)?;
        let has_memory = matches!(code.module.get_export("memory"), Some(ExternType::Memory(_)));
        if !has_memory || !exports_procedure(&code.module, "_start") {
            return Err(BadModule::NotACommand);
        }
        let memory = image.map(|image| engine.code(&memory_of(bytes, image)));
        Ok(Self {
            code,
            memory: memory.transpose().map_err(invalid)?,
            linker,
        })
    }

    /// An interpreter that has not loaded a handler yet. Its code is that of all its handlers.
    pub(crate) fn of_interpreter(bytes: &[u8]) -> Result<Self, BadModule> {
        let compiled = Self::new(Engine::shared()?, bytes, Some(&[]))?;
        if !LOAD_EXPORTS
            .iter()
            .all(|name| exports_procedure(&compiled.code.module, name))
        {
            return Err(BadModule::NotAnInterpreter);
        }
        Ok(compiled)
    }

    /// The size of its machine code and its data. The engine has the data twice, as it maps a copy for each call.
    pub(crate) fn bytes(&self) -> usize {
        let modules = [&self.code]
            .into_iter()
            .chain(&self.memory)
            .map(|code| &code.module);
        let bytes = |module: &Module| {
            let image = module.image_range();
            2 * (image.end.addr() - image.start.addr()) - module.text().len()
        };
        modules.map(bytes).sum()
    }

    /// Runs the `exports` in turn in a new instance. Returns its store, and its memory unless an export did not return.
    pub(crate) fn run(&self, guest: Guest, exports: &[&str]) -> (Store<Guest>, Result<Memory, Error>) {
        let mut store = Store::new(self.code.module.engine(), guest);
        store.limiter(|guest| &mut guest.limiter);
        let modules = (
            &self.code.module,
            self.memory.as_ref().map(|memory| &memory.module),
        );
        let result = instance::run(&mut store, &self.linker, modules, exports);
        (store, result)
    }
}

/// Whether the module exports a function of this name, without parameters and results.
fn exports_procedure(module: &Module, name: &str) -> bool {
    matches!(
        module.get_export(name),
        Some(ExternType::Func(function)) if function.params().len() + function.results().len() == 0
    )
}

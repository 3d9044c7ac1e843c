//! The WebAssembly modules of a worker or replica: fetched from the scheduler in chunks, checked against their
//! digest, compiled and cached.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tally_model::NodeId;
use tally_model::function::{MAX_MODULE_BYTES, Version};
use tally_ports::Transport;
use tally_roles::packet::{ModuleChunk, Packet};
use tally_wasm::{Program, engine_name, is_handler, version_of};
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore, broadcast};

use crate::guests::Module;
use crate::registry::CHUNK_BYTES;

/// The most cached modules.
const MAX_CACHED: usize = 256;
/// The memory of all modules that are cached or called. It leaves room in a member's 1 GiB for its calls, and for one compilation
/// that takes as much as a gateway allows.
const MAX_RESIDENT_BYTES: usize = 256 << 20;
/// A module of this size compiles in little memory, so it need not wait for a larger one.
const SMALL_MODULE_BYTES: usize = 256 << 10;
/// How often a load that waits for memory tries to evict again: another load may have added a module to the cache
/// meanwhile.
const EVICTION_INTERVAL: Duration = Duration::from_millis(100);
/// Modules that are fetched and compiled at a time, beside a large one.
const MAX_CONCURRENT_LOADS: usize = 2;
/// After this time a chunk is requested again, because the transport may have lost it.
const CHUNK_TIMEOUT: Duration = Duration::from_millis(500);
/// Requests for one chunk before the call goes back to the scheduler.
const CHUNK_ATTEMPTS: usize = 6;

const NOT_SENT: &str = "the scheduler did not send it";

/// A cache entry, which is empty until its module is compiled. Concurrent calls wait for the same load.
type ModuleCell = Arc<OnceCell<Arc<Module>>>;

pub(crate) struct Modules {
    transport: Box<dyn Transport>,
    /// The most recently used first.
    cache: Mutex<VecDeque<(Version, ModuleCell)>>,
    /// Passes each received chunk to all loads in progress.
    chunks: broadcast::Sender<ModuleChunk>,
    load_permits: Semaphore,
    /// Held while a module that is neither small nor a handler is compiled.
    large_compilation: tokio::sync::Mutex<()>,
    /// Held while a handler is unpacked. Its interpreter is usually compiled already, so it does not wait for a large module.
    handler_load: tokio::sync::Mutex<()>,
    /// One permit for each of [`MAX_RESIDENT_BYTES`].
    free_bytes: Arc<Semaphore>,
}

impl Modules {
    pub(crate) fn new(transport: impl Transport) -> Self {
        Self {
            transport: Box::new(transport),
            cache: Mutex::default(),
            chunks: broadcast::Sender::new(MAX_CONCURRENT_LOADS * CHUNK_ATTEMPTS),
            load_permits: Semaphore::new(MAX_CONCURRENT_LOADS),
            large_compilation: tokio::sync::Mutex::default(),
            handler_load: tokio::sync::Mutex::default(),
            free_bytes: Arc::new(Semaphore::new(MAX_RESIDENT_BYTES)),
        }
    }

    /// Asks a scheduler that has just connected for its engine, which comes with any chunk. It may be of another release.
    pub(crate) fn recheck_engine(&self) {
        let cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((version, _)) = cache.front() {
            // No module has such a chunk, so the answer is short.
            self.request_chunk(*version, u32::MAX);
        }
    }

    /// Takes a chunk that the scheduler sent. If that has another engine, so may the other members, and no module is run any more.
    pub(crate) fn receive_chunk(&self, chunk: ModuleChunk) {
        if chunk.engine != engine_name() {
            self.cache.lock().unwrap_or_else(PoisonError::into_inner).clear();
        }
        let _nobody_waits = self.chunks.send(chunk);
    }

    /// The compiled module, which is loaded unless it is cached; none if loading fails.
    pub(crate) async fn get(&self, version: Version) -> Option<Arc<Module>> {
        let cell = self.cache_entry(version);
        if let Some(module) = cell.get() {
            return Some(Arc::clone(module));
        }

        let loaded = cell.get_or_try_init(|| self.load(version)).await;
        loaded
            .inspect_err(|problem| tracing::warn!(%version, problem, "a module was not loaded"))
            .ok()
            .cloned()
    }

    /// Loads a module, and tells the scheduler. A failure counts too: a call then tries again, and goes elsewhere.
    pub(crate) async fn preload(&self, version: Version, permit: OwnedSemaphorePermit) {
        self.get(version).await;
        // The answer brings the next request at once.
        drop(permit);
        self.transport
            .send(NodeId::Control, tally_wire::encode(&Packet::Preload(version)));
    }

    /// Finds or creates the entry of a version, and marks it as the most recently used.
    fn cache_entry(&self, version: Version) -> ModuleCell {
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        let position = cache.iter().position(|(cached, _)| *cached == version);
        let cell = position
            .and_then(|position| cache.remove(position))
            .map_or_default(|(_, cell)| cell);
        cache.push_front((version, Arc::clone(&cell)));
        cache.truncate(MAX_CACHED);
        cell
    }

    /// Reserves `bytes` of memory. Evicts the least recently used modules as needed, and waits for the calls that still
    /// use them.
    async fn reserve_memory(&self, bytes: usize) -> OwnedSemaphorePermit {
        loop {
            if let Ok(permit) = Arc::clone(&self.free_bytes).try_acquire_many_owned(bytes as u32) {
                return permit;
            }
            if self.evict_oldest() {
                continue;
            }
            // Nothing is left to evict, so running calls or other loads hold the memory.
            let permit = Arc::clone(&self.free_bytes).acquire_many_owned(bytes as u32);
            if let Ok(Ok(permit)) = tokio::time::timeout(EVICTION_INTERVAL, permit).await {
                return permit;
            }
        }
    }

    /// Returns false if the cache has no compiled module.
    fn evict_oldest(&self) -> bool {
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        let oldest = cache.iter().rposition(|(_, cell)| cell.initialized());
        oldest.and_then(|position| cache.remove(position)).is_some()
    }

    async fn load(&self, version: Version) -> Result<Arc<Module>, String> {
        let load_permit = self.load_permits.acquire().await;
        let mut module = Vec::new();
        for index in 0..=MAX_MODULE_BYTES / CHUNK_BYTES {
            let chunk = self.fetch_chunk(version, index as u32).await.ok_or(NOT_SENT)?;
            if chunk.engine != engine_name() {
                return Err(format!(
                    "the scheduler runs functions with `{:.60}` and this member with `{}`; all need the same build and architecture",
                    chunk.engine,
                    engine_name()
                ));
            }
            let chunk = chunk.bytes.ok_or(NOT_SENT)?;
            module.extend_from_slice(&chunk);
            // Only the last chunk is short; it may be empty.
            if chunk.len() < CHUNK_BYTES {
                break;
            }
        }

        let _large_permit = match module.len() {
            ..=SMALL_MODULE_BYTES => None,
            _ if is_handler(&module) => Some(self.handler_load.lock().await),
            _ => {
                // Others go on meanwhile. Few can wait here, because a set is given few calls of functions that are not yet measured.
                drop(load_permit);
                Some(self.large_compilation.lock().await)
            }
        };
        let compiled = tokio::task::spawn_blocking(move || {
            if version_of(&module) != version {
                return Err("it has another digest".to_owned());
            }
            let compiled = Program::compile(&module).map_err(|error| error.to_string());
            drop(module);
            // The allocator would keep the buffers of the load, which are several times as large as what stays.
            mimalloc::collect(true);
            compiled
        });
        let program = compiled.await.map_err(|error| error.to_string())??;
        // A request for more than the whole budget would wait forever.
        let permit = self
            .reserve_memory(program.resident_bytes().min(MAX_RESIDENT_BYTES))
            .await;
        Ok(Module::new(program, permit))
    }

    fn request_chunk(&self, version: Version, index: u32) {
        // A chunk without bytes is a request for them.
        let request = Packet::Module(ModuleChunk {
            version,
            index,
            bytes: None,
            engine: engine_name(),
        });
        self.transport.send(NodeId::Control, tally_wire::encode(&request));
    }

    async fn fetch_chunk(&self, version: Version, index: u32) -> Option<ModuleChunk> {
        let mut chunks = self.chunks.subscribe();
        for _ in 0..CHUNK_ATTEMPTS {
            self.request_chunk(version, index);
            let deadline = tokio::time::Instant::now() + CHUNK_TIMEOUT;
            while let Ok(Ok(chunk)) = tokio::time::timeout_at(deadline, chunks.recv()).await {
                if chunk.version == version && chunk.index == index {
                    return Some(chunk);
                }
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use tally_wasm::ECHO_MODULE;

    use super::*;

    struct Requests(tokio::sync::mpsc::Sender<ModuleChunk>);

    impl Transport for Requests {
        fn send(&self, _: NodeId, payload: Vec<u8>) {
            if let Ok(Packet::Module(request)) = tally_wire::decode(&payload) {
                self.0.try_send(request).unwrap();
            }
        }

        fn route(&self, _: NodeId, _: Option<String>) {}
    }

    #[tokio::test]
    async fn a_small_module_does_not_wait_for_large_ones() {
        let (sender, mut requests) = tokio::sync::mpsc::channel(3 * CHUNK_ATTEMPTS);
        let modules = Modules::new(Requests(sender));
        let _compiling = modules.large_compilation.lock().await;
        let all = [
            vec![1; SMALL_MODULE_BYTES + 1],
            vec![2; SMALL_MODULE_BYTES + 1],
            ECHO_MODULE.to_vec(),
        ];
        let scheduler = async {
            while let Some(request) = requests.recv().await {
                let module = all.iter().find(|module| version_of(module) == request.version);
                let bytes = module
                    .unwrap()
                    .chunks(CHUNK_BYTES)
                    .nth(request.index as usize)
                    .map(<[u8]>::to_vec);
                modules.receive_chunk(ModuleChunk { bytes, ..request });
            }
        };
        let [first, second, small] = all.each_ref().map(|module| modules.get(version_of(module)));
        tokio::select! {
            biased;
            _ = async { tokio::join!(first, second, scheduler) } => unreachable!("the lock is held"),
            small = tokio::time::timeout(Duration::from_mins(1), small) => assert!(small.unwrap().is_some()),
        }
    }

    /// A scheduler of an earlier release names no engine.
    #[tokio::test]
    async fn a_member_takes_and_keeps_a_module_only_under_a_scheduler_with_its_engine() {
        for (engine, is_taken) in [
            (engine_name(), true),
            (engine_name() + "64", false),
            (String::new(), false),
        ] {
            let (sender, mut requests) = tokio::sync::mpsc::channel(CHUNK_ATTEMPTS);
            let modules = Modules::new(Requests(sender));
            let scheduler = async {
                let request = requests.recv().await.unwrap();
                assert_eq!(request.engine, engine_name());
                let bytes = Some(ECHO_MODULE.to_vec());
                modules.receive_chunk(ModuleChunk {
                    bytes,
                    engine,
                    ..request
                });
            };
            let (module, ()) = tokio::join!(modules.get(version_of(ECHO_MODULE)), scheduler);
            assert_eq!(module.is_some(), is_taken);

            for (engine, stays) in [(engine_name(), is_taken), (engine_name() + "64", false)] {
                modules.recheck_engine();
                if let Ok(request) = requests.try_recv() {
                    modules.receive_chunk(ModuleChunk { engine, ..request });
                }
                assert_eq!(modules.cache_entry(version_of(ECHO_MODULE)).initialized(), stays);
            }
        }
    }
}

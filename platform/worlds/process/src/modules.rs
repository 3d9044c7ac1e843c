//! A member's modules: fetched from the scheduler, checked against their digest, compiled and cached.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tally_model::NodeId;
use tally_model::function::{MAX_MODULE_BYTES, Version};
use tally_ports::Transport;
use tally_roles::packet::{ModuleChunk, Packet};
use tally_wasm::version_of;
use tokio::sync::{OnceCell, Semaphore, broadcast};

use crate::guests::Module;
use crate::registry::CHUNK_BYTES;

/// The most cached modules.
const MAX_CACHED: usize = 256;
/// Bytes of the cached modules, before they were compiled.
const MAX_CACHED_BYTES: usize = 2 * MAX_MODULE_BYTES;
/// Modules that are fetched and compiled at a time.
const MAX_LOADS: usize = 2;
/// After this time a chunk is requested again, because the transport may have lost it.
const CHUNK_TIMEOUT: Duration = Duration::from_millis(500);
/// Requests for one chunk before the call goes back to the scheduler.
const CHUNK_ATTEMPTS: usize = 6;

type Slot = Arc<OnceCell<Arc<Module>>>;

pub(crate) struct Modules {
    transport: Box<dyn Transport>,
    /// The most recently used first.
    cache: Mutex<VecDeque<(Version, Slot)>>,
    chunks: broadcast::Sender<ModuleChunk>,
    loads: Semaphore,
}

impl Modules {
    pub(crate) fn new(transport: impl Transport) -> Self {
        Self {
            transport: Box::new(transport),
            cache: Mutex::default(),
            chunks: broadcast::Sender::new(MAX_LOADS * CHUNK_ATTEMPTS),
            loads: Semaphore::new(MAX_LOADS),
        }
    }

    /// Takes a chunk that the scheduler sent.
    pub(crate) fn receive(&self, chunk: ModuleChunk) {
        let _nobody_waits = self.chunks.send(chunk);
    }

    /// The module; none if it cannot be had now.
    pub(crate) async fn get(&self, version: Version) -> Option<Arc<Module>> {
        let slot = self.slot(version);
        if let Some(module) = slot.get() {
            return Some(Arc::clone(module));
        }

        let loaded = slot.get_or_try_init(|| self.load(version)).await;
        self.evict();
        loaded
            .inspect_err(|problem| tracing::warn!(%version, problem, "a module was not loaded"))
            .ok()
            .cloned()
    }

    fn slot(&self, version: Version) -> Slot {
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        let position = cache.iter().position(|(cached, _)| *cached == version);
        let slot = position
            .and_then(|position| cache.remove(position))
            .map(|(_, slot)| slot)
            .unwrap_or_default();
        cache.push_front((version, Arc::clone(&slot)));
        slot
    }

    fn evict(&self) {
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        cache.truncate(MAX_CACHED);

        let mut bytes = 0;
        cache.retain(|(_, slot)| {
            bytes += slot.get().map_or(0, |module| module.bytes);
            bytes <= MAX_CACHED_BYTES
        });
    }

    async fn load(&self, version: Version) -> Result<Arc<Module>, String> {
        let _load = self.loads.acquire().await;
        let mut module = Vec::new();
        for index in 0..=MAX_MODULE_BYTES / CHUNK_BYTES {
            let chunk = self
                .fetch(version, index as u32)
                .await
                .ok_or("the scheduler did not send it")?;
            module.extend_from_slice(&chunk);
            if chunk.len() < CHUNK_BYTES {
                break;
            }
        }

        let compiled = tokio::task::spawn_blocking(move || {
            if version_of(&module) != version {
                return Err("it has another digest".to_owned());
            }
            Module::compile(&module)
        });
        compiled.await.map_err(|error| error.to_string())?
    }

    async fn fetch(&self, version: Version, index: u32) -> Option<Vec<u8>> {
        let mut chunks = self.chunks.subscribe();
        let request = Packet::Module(ModuleChunk {
            version,
            index,
            bytes: None,
        });

        for _ in 0..CHUNK_ATTEMPTS {
            self.transport.send(NodeId::Control, tally_wire::encode(&request));
            let deadline = tokio::time::Instant::now() + CHUNK_TIMEOUT;
            while let Ok(Ok(chunk)) = tokio::time::timeout_at(deadline, chunks.recv()).await {
                if chunk.version == version && chunk.index == index {
                    return chunk.bytes;
                }
            }
        }
        None
    }
}

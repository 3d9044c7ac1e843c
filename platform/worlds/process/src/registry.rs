//! Users' functions in the metadata store.
//!
//! | key | value |
//! |---|---|
//! | `module/<version>` | the module's size and last use; written first and deleted last, so no chunk is ever orphaned |
//! | `chunk/<version>/<index>` | a part of the module with its variables, in Base64 |
//! | `staged/<version>` | for a moment: a module that members [preload](crate::preload) before it becomes current |
//! | `function/<name>` | the current version and the previous one; written last, so it always names a whole module |
//!
//! Several gateways may change these at once. So the records of modules and functions are written only if they still are as
//! they were read, and a change that loses such a race starts over.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tally_http::{Deployment, Registry, RegistryError, RegistryFuture};
use tally_model::function::{FUNCTION_PREFIX, Function, Version};
use tally_model::{Instant, Precondition, Put, Versioned};
use tally_ports::{Clock, MetadataStore};
use tally_runtime::SystemClock;
use tally_wasm::{embed_variables, salt_of, version_of};
use tokio::sync::Mutex;

use crate::preload::stage;

/// The size of a chunk, which fits both a packet and a request to etcd. The last chunk of a module is shorter, and may
/// be empty.
pub(crate) const CHUNK_BYTES: usize = 256 << 10;
/// Bytes of all stored modules.
const MAX_STORED_BYTES: usize = 256 << 20;
/// The most keys that one listing of the store returns. Functions and modules are each read in one listing, so this
/// limits the number of both.
const MAX_ENTRIES: usize = 4_096;
/// Attempts at a conditional write. Each one that fails means that another gateway's succeeded.
const MAX_ATTEMPTS: usize = 16;

#[derive(Debug, Serialize, Deserialize)]
struct StoredModule {
    version: Version,
    bytes: usize,
    /// When a name last began or ceased to refer to it.
    used: Instant,
    /// Its chunks are being deleted. Whoever needs the module finishes that, and then stores it anew.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_evicted: bool,
}

/// A value, and the version of its key. That is called its revision here, because modules have versions too.
#[derive(Debug)]
struct Record<T> {
    value: T,
    revision: u64,
}

impl<T: DeserializeOwned> Record<T> {
    fn parse(stored: &Versioned) -> Result<Self, RegistryError> {
        Ok(Self {
            value: serde_json::from_str(&stored.value).map_err(unavailable)?,
            revision: stored.version,
        })
    }
}

/// The condition that a key still is as it was read.
fn unchanged<T>(read: Option<&Record<T>>) -> Precondition {
    read.map_or(Precondition::Absent, |record| {
        Precondition::Version(record.revision)
    })
}

type CheckModule = fn(&[u8]) -> Result<bool, RegistryError>;

/// One gateway's access to the functions.
#[derive(Debug)]
pub(crate) struct StoredRegistry<M> {
    store: Arc<M>,
    clock: SystemClock,
    /// How long a module is kept at least after no function refers to it, because accepted requests may still need
    /// it.
    retention: Duration,
    max_bytes: usize,
    /// Fails unless a module can run, and tells whether it has to be preloaded. It blocks.
    check: CheckModule,
    /// Lets this gateway check and store one module at a time, which bounds the memory for compiling. Other changes do not wait.
    upload_lock: Mutex<()>,
}

impl<M: MetadataStore> StoredRegistry<M> {
    pub(crate) fn new(store: Arc<M>, clock: SystemClock, retention: Duration, check: CheckModule) -> Self {
        Self {
            store,
            clock,
            retention,
            max_bytes: MAX_STORED_BYTES,
            check,
            upload_lock: Mutex::new(()),
        }
    }

    async fn read<T: DeserializeOwned>(&self, key: String) -> Result<Option<Record<T>>, RegistryError> {
        let stored = self.store.get(&key).await.map_err(unavailable)?;
        stored.as_ref().map(Record::parse).transpose()
    }

    async fn read_all<T: DeserializeOwned>(&self, prefix: &str) -> Result<Vec<Record<T>>, RegistryError> {
        let entries = self.store.list(prefix, MAX_ENTRIES).await.map_err(unavailable)?;
        entries.iter().map(|(_, stored)| Record::parse(stored)).collect()
    }

    /// Returns the new revision, or `None` if the condition did not hold.
    async fn put(
        &self,
        key: String,
        value: String,
        when: Precondition,
    ) -> Result<Option<u64>, RegistryError> {
        match self.store.put(&key, value, when).await.map_err(unavailable)? {
            Put::Written(revision) => Ok(Some(revision)),
            Put::Refused(_) => Ok(None),
        }
    }

    /// Returns whether the key still had this revision.
    async fn delete(&self, key: String, revision: u64) -> Result<bool, RegistryError> {
        let when = Precondition::Version(revision);
        self.store.delete(&key, when).await.map_err(unavailable)
    }

    /// Restarts the retention of a function's module, during which no gateway deletes a chunk of it.
    async fn mark_used(&self, function: &Function) -> Result<(), RegistryError> {
        let module = StoredModule {
            version: function.version,
            bytes: function.bytes,
            used: self.clock.now(),
            is_evicted: false,
        };
        let key = module_key(module.version);
        let value = serde_json::to_string(&module).map_err(unavailable)?;
        for _ in 0..MAX_ATTEMPTS {
            let stored = self.read::<StoredModule>(key.clone()).await?;
            let when = unchanged(stored.as_ref());
            if let Some(evicted) = stored.filter(|stored| stored.value.is_evicted) {
                self.finish_eviction(&evicted.value, evicted.revision).await?;
            } else if self.put(key.clone(), value.clone(), when).await?.is_some() {
                return Ok(());
            }
        }
        Err(contended())
    }

    /// Deletes a module, unless another gateway has used it, or begun to delete it, since it was read.
    async fn evict(&self, mut module: Record<StoredModule>) -> Result<(), RegistryError> {
        module.value.is_evicted = true;
        let value = serde_json::to_string(&module.value).map_err(unavailable)?;
        let key = module_key(module.value.version);
        match self
            .put(key, value, Precondition::Version(module.revision))
            .await?
        {
            Some(evicted_at) => self.finish_eviction(&module.value, evicted_at).await,
            None => Ok(()),
        }
    }

    /// Deletes what the module had at the revision `evicted_at`. Newer chunks belong to a later deployment of it.
    async fn finish_eviction(&self, module: &StoredModule, evicted_at: u64) -> Result<(), RegistryError> {
        for index in 0..chunk_count(module.bytes) {
            let key = chunk_key(module.version, index);
            let chunk = self.store.get(&key).await.map_err(unavailable)?;
            if let Some(chunk) = chunk.filter(|chunk| chunk.version < evicted_at) {
                self.delete(key, chunk.version).await?;
            }
        }
        self.delete(module_key(module.version), evicted_at)
            .await
            .map(drop)
    }

    /// Deletes expired modules until `new` fits: oldest first, and rollback targets last. Gateways that deploy at the same
    /// moment may exceed the limits by one module each.
    async fn make_room(&self, new: &Function) -> Result<(), RegistryError> {
        let functions = self.list().await?;
        let other_functions = functions
            .iter()
            .filter(|function| function.name != new.name)
            .count();
        if other_functions >= MAX_ENTRIES {
            return Err(RegistryError::Full(format!(
                "{MAX_ENTRIES} functions are deployed; remove one"
            )));
        }

        let current_versions: BTreeSet<Version> = functions.iter().map(|function| function.version).collect();
        let previous = functions.iter().filter_map(|function| function.previous.as_ref());
        let rollback_versions: BTreeSet<Version> = previous.map(|function| function.version).collect();
        let mut modules: Vec<Record<StoredModule>> = self.read_all("module/").await?;
        // The new module may be stored already, and must not be counted twice.
        modules.retain(|module| module.value.version != new.version);
        modules.sort_by_key(|module| {
            (
                rollback_versions.contains(&module.value.version),
                module.value.used,
            )
        });

        while modules.len() >= MAX_ENTRIES
            || modules.iter().map(|module| module.value.bytes).sum::<usize>() + new.bytes > self.max_bytes
        {
            let expired = modules.iter().position(|module| {
                !current_versions.contains(&module.value.version)
                    && new.deployed.since(module.value.used) >= self.retention
            });
            let Some(expired) = expired else {
                return Err(RegistryError::Full(format!(
                    "the store holds {} MiB in {MAX_ENTRIES} modules; a replaced or removed one counts for {} s",
                    self.max_bytes >> 20,
                    self.retention.as_secs()
                )));
            };

            self.evict(modules.remove(expired)).await?;
        }
        Ok(())
    }

    async fn has_chunk(&self, version: Version, index: usize) -> Result<bool, RegistryError> {
        let stored = self.store.get(&chunk_key(version, index)).await;
        Ok(stored.map_err(unavailable)?.is_some())
    }

    /// Fails if the target of a rollback has lost its module.
    async fn require_module(&self, previous: &Function) -> Result<(), RegistryError> {
        for index in 0..chunk_count(previous.bytes) {
            if !self.has_chunk(previous.version, index).await? {
                return Err(RegistryError::NoPrevious(format!(
                    "the previous version of `{}` was deleted to make room; deploy its module again",
                    previous.name
                )));
            }
        }
        Ok(())
    }

    /// Makes `function`, whose module is stored, the current one of its name. Returns `None` if `current` is no longer that.
    /// The old version serves until the members have compiled the new one.
    async fn make_current(
        &self,
        current: Option<Record<Function>>,
        mut function: Function,
    ) -> Result<Option<Function>, RegistryError> {
        if function.preload {
            stage(&*self.store, function.version, self.clock)
                .await
                .map_err(unavailable)?;
        }
        let when = unchanged(current.as_ref());
        if let Some(mut replaced) = current.map(|current| current.value) {
            self.mark_used(&replaced).await?;
            let rollback_target = replaced.previous.take();
            // Deploying the same version again keeps the rollback target.
            let is_same = replaced.version == function.version && replaced.http == function.http;
            function.previous = if is_same {
                rollback_target
            } else {
                Some(Box::new(replaced))
            };
        }

        let value = serde_json::to_string(&function).map_err(unavailable)?;
        let written = self.put(function_key(&function.name), value, when).await?;
        Ok(written.map(|_| function))
    }
}

impl<M: MetadataStore> Registry for StoredRegistry<M> {
    fn get<'a>(&'a self, name: &'a str) -> RegistryFuture<'a, Option<Function>> {
        Box::pin(async move {
            let stored = self.read::<Function>(function_key(name)).await?;
            Ok(stored.map(|stored| stored.value))
        })
    }

    fn list(&self) -> RegistryFuture<'_, Vec<Function>> {
        Box::pin(async move {
            let stored = self.read_all::<Function>(FUNCTION_PREFIX).await?;
            Ok(stored.into_iter().map(|stored| stored.value).collect())
        })
    }

    fn deploy<'a>(&'a self, name: &'a str, deployment: Deployment) -> RegistryFuture<'a, Function> {
        Box::pin(async move {
            let upload_guard = self.upload_lock.lock().await;
            let Deployment {
                module,
                http,
                variables,
            } = deployment;
            let check = self.check;
            let checked =
                tokio::task::spawn_blocking(move || check(&module).map(|preload| (module, preload)));
            let (module, preload) = checked.await.map_err(unavailable)??;

            // A version is the digest of the module with its variables and a salt. Reuse the current salt, which is in
            // the first chunk, so that an unchanged deployment keeps its version.
            let current = self.get(name).await?;
            let first_chunk = match &current {
                Some(current) if !variables.is_empty() => {
                    read_chunk(&*self.store, current.version, 0).await?
                }
                Some(_) | None => None,
            };
            let salt = first_chunk
                .as_deref()
                .and_then(salt_of)
                .unwrap_or_else(rand::random);
            let module = embed_variables(module, &variables, &salt);
            let function = Function {
                name: name.to_owned(),
                version: version_of(&module),
                bytes: module.len(),
                deployed: self.clock.now(),
                http,
                variables: variables.iter().map(|(name, _)| name.to_owned()).collect(),
                preload,
                previous: None,
            };

            self.make_room(&function).await?;
            self.mark_used(&function).await?;
            let mut chunks = module.chunks(CHUNK_BYTES);
            for index in 0..chunk_count(module.len()) {
                let chunk = chunks.next().unwrap_or_default();
                // etcd would keep both copies of a chunk that is written again.
                if !self.has_chunk(function.version, index).await? {
                    let key = chunk_key(function.version, index);
                    self.put(key, BASE64_STANDARD.encode(chunk), Precondition::Any)
                        .await?;
                }
            }
            drop((module, upload_guard));

            for _ in 0..MAX_ATTEMPTS {
                let current = self.read(function_key(name)).await?;
                if let Some(deployed) = self.make_current(current, function.clone()).await? {
                    return Ok(deployed);
                }
            }
            Err(contended())
        })
    }

    fn roll_back<'a>(&'a self, name: &'a str) -> RegistryFuture<'a, Option<Function>> {
        Box::pin(async move {
            for _ in 0..MAX_ATTEMPTS {
                let Some(current) = self.read::<Function>(function_key(name)).await? else {
                    return Ok(None);
                };
                let Some(mut previous) = current.value.previous.clone() else {
                    return Err(RegistryError::NoPrevious(format!(
                        "`{name}` has no previous version"
                    )));
                };
                // Checked first, because a mark would reserve room for a module that is gone, and again, because only the
                // mark keeps other gateways from deleting it.
                self.require_module(&previous).await?;
                self.mark_used(&previous).await?;
                self.require_module(&previous).await?;

                previous.deployed = self.clock.now();
                if let Some(restored) = self.make_current(Some(current), *previous).await? {
                    return Ok(Some(restored));
                }
            }
            Err(contended())
        })
    }

    fn remove<'a>(&'a self, name: &'a str) -> RegistryFuture<'a, Option<Function>> {
        Box::pin(async move {
            for _ in 0..MAX_ATTEMPTS {
                let Some(current) = self.read::<Function>(function_key(name)).await? else {
                    return Ok(None);
                };
                self.mark_used(&current.value).await?;
                if self.delete(function_key(name), current.revision).await? {
                    return Ok(Some(current.value));
                }
            }
            Err(contended())
        })
    }
}

/// One part of a module, if it is stored.
pub(crate) async fn read_chunk(
    store: &impl MetadataStore,
    version: Version,
    index: u32,
) -> Result<Option<Vec<u8>>, RegistryError> {
    let stored = store
        .get(&chunk_key(version, index as usize))
        .await
        .map_err(unavailable)?;
    stored
        .map(|stored| BASE64_STANDARD.decode(stored.value).map_err(unavailable))
        .transpose()
}

/// Counts the full chunks and the short last one, which marks the end and is stored even if it is empty.
const fn chunk_count(module_bytes: usize) -> usize {
    module_bytes / CHUNK_BYTES + 1
}

fn function_key(name: &str) -> String {
    format!("{FUNCTION_PREFIX}{name}")
}

fn module_key(version: Version) -> String {
    format!("module/{version}")
}

fn chunk_key(version: Version, index: usize) -> String {
    format!("chunk/{version}/{index}")
}

fn unavailable(error: impl std::fmt::Display) -> RegistryError {
    RegistryError::Unavailable(format!("the store of functions failed ({error}); try again"))
}

fn contended() -> RegistryError {
    RegistryError::Unavailable("other gateways keep changing this function; try again".into())
}

#[cfg(test)]
mod tests {
    use tally_embedded::{Embedded, Settings};
    use tally_model::function::Variables;

    use super::*;

    fn module(pages: u8) -> Deployment {
        let text = format!(r#"(module (memory (export "memory") {pages}) (func (export "_start")))"#);
        Deployment {
            module: wat::parse_str(text).unwrap(),
            http: false,
            variables: Variables::default(),
        }
    }

    #[tokio::test]
    async fn a_full_store_drops_only_unnamed_modules_whose_retention_is_over() {
        let folder = tempfile::tempdir().unwrap();
        let store = Arc::new(Embedded::open(folder.path(), Settings::default()).unwrap());
        let mut registry = StoredRegistry::new(
            Arc::clone(&store),
            SystemClock::start(),
            Duration::from_hours(1),
            |_| Ok(false),
        );
        registry.max_bytes = 2 * module(1).module.len();

        let old = registry.deploy("f", module(1)).await.unwrap().version;
        registry.deploy("f", module(2)).await.unwrap();
        assert!(matches!(
            registry.deploy("g", module(3)).await,
            Err(RegistryError::Full(_))
        ));
        assert_eq!(read_chunk(&*store, old, 0).await, Ok(Some(module(1).module)));

        registry.retention = Duration::ZERO;
        registry.deploy("g", module(3)).await.unwrap();
        assert_eq!(read_chunk(&*store, old, 0).await, Ok(None));
        assert!(matches!(
            registry.roll_back("f").await,
            Err(RegistryError::NoPrevious(_))
        ));
        assert!(matches!(
            registry.deploy("h", module(4)).await,
            Err(RegistryError::Full(_))
        ));
        registry.deploy("alias", module(3)).await.unwrap();
    }

    #[tokio::test]
    async fn variables_belong_to_a_version_that_does_not_reveal_them() {
        let folder = tempfile::tempdir().unwrap();
        let store = Arc::new(Embedded::open(folder.path(), Settings::default()).unwrap());
        let registry = StoredRegistry::new(Arc::clone(&store), SystemClock::start(), Duration::ZERO, |_| {
            Ok(false)
        });
        let deploy = async |name: &str, value: &str| {
            let mut deployment = module(1);
            deployment.variables.set("KEY", value).unwrap();
            registry.deploy(name, deployment).await.unwrap()
        };

        let (first, second) = (deploy("f", "one").await, deploy("f", "another").await);
        assert!(first.version != second.version && first.bytes == second.bytes);
        assert_ne!(deploy("g", "one").await.version, first.version);

        let key = chunk_key(second.version, 0);
        let chunk = store.get(&key).await.unwrap();
        assert_eq!(deploy("f", "another").await.version, second.version);
        assert_eq!(store.get(&key).await.unwrap(), chunk, "it was written again");
        for expected in [first.version, second.version] {
            assert_eq!(registry.roll_back("f").await.unwrap().unwrap().version, expected);
        }
    }

    #[tokio::test]
    async fn concurrent_changes_of_two_gateways_take_effect_one_after_the_other() {
        let folder = tempfile::tempdir().unwrap();
        let store = Arc::new(Embedded::open(folder.path(), Settings::default()).unwrap());
        let [one, other] = [(); 2].map(|()| {
            StoredRegistry::new(Arc::clone(&store), SystemClock::start(), Duration::ZERO, |_| {
                Ok(false)
            })
        });

        let (first, second) = tokio::join!(one.deploy("f", module(1)), other.deploy("f", module(2)));
        let current = one.get("f").await.unwrap().unwrap();
        assert_eq!(
            BTreeSet::from([current.version, current.previous.unwrap().version]),
            BTreeSet::from([first.unwrap().version, second.unwrap().version])
        );

        // Two swaps cancel each other.
        tokio::try_join!(one.roll_back("f"), other.roll_back("f")).unwrap();
        assert_eq!(other.get("f").await.unwrap().unwrap().version, current.version);
        let (first, second) = tokio::try_join!(one.remove("f"), other.remove("f")).unwrap();
        assert_ne!(first.is_some(), second.is_some());
    }

    /// No scheduler is there to say that the members have the large module.
    #[tokio::test]
    async fn other_changes_do_not_wait_for_a_staged_module() {
        let folder = tempfile::tempdir().unwrap();
        let store = Arc::new(Embedded::open(folder.path(), Settings::default()).unwrap());
        let is_large = |bytes: &[u8]| Ok(bytes == module(9).module);
        let registry =
            StoredRegistry::new(Arc::clone(&store), SystemClock::start(), Duration::ZERO, is_large);
        let old = registry.deploy("large", module(1)).await.unwrap();

        let others = async {
            while store.list("staged/", 1).await.unwrap().is_empty() {
                tokio::task::yield_now().await;
            }
            for pages in [2, 3] {
                registry.deploy("small", module(pages)).await.unwrap();
            }
            registry.roll_back("small").await.unwrap().unwrap();
            registry.remove("small").await.unwrap().unwrap();
            assert_eq!(registry.get("large").await.unwrap(), Some(old));
        };
        tokio::select! {
            _ = registry.deploy("large", module(9)) => panic!("it ended before the other changes"),
            () = others => {}
        }
    }

    #[tokio::test]
    async fn a_delayed_eviction_spares_a_module_that_was_deployed_again() {
        let folder = tempfile::tempdir().unwrap();
        let store = Arc::new(Embedded::open(folder.path(), Settings::default()).unwrap());
        let registry = StoredRegistry::new(Arc::clone(&store), SystemClock::start(), Duration::ZERO, |_| {
            Ok(false)
        });
        let version = registry.deploy("f", module(1)).await.unwrap().version;

        for has_begun in [false, true] {
            registry.remove("f").await.unwrap();
            let mut chosen = registry
                .read::<StoredModule>(module_key(version))
                .await
                .unwrap()
                .unwrap();
            if has_begun {
                chosen.value.is_evicted = true;
                let value = serde_json::to_string(&chosen.value).unwrap();
                let put = registry.put(module_key(version), value, Precondition::Any);
                chosen.revision = put.await.unwrap().unwrap();
            }

            registry.deploy("f", module(1)).await.unwrap();
            if has_begun {
                registry
                    .finish_eviction(&chosen.value, chosen.revision)
                    .await
                    .unwrap();
            } else {
                registry.evict(chosen).await.unwrap();
            }
            assert_eq!(read_chunk(&*store, version, 0).await, Ok(Some(module(1).module)));
        }
    }
}

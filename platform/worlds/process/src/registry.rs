//! Users' functions in the metadata store.
//!
//! | key | value |
//! |---|---|
//! | `module/<version>` | the module's size and last use; written first and deleted last, so no chunk is ever orphaned |
//! | `chunk/<version>/<index>` | a part of the module with its variables, in Base64 |
//! | `function/<name>` | the current version and the previous one; written last, so it always names a whole module |

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tally_http::{Deployment, Registry, RegistryError, RegistryFuture};
use tally_model::function::{Function, Version};
use tally_model::{Instant, Precondition};
use tally_ports::{Clock, MetadataStore};
use tally_runtime::SystemClock;
use tally_wasm::{Program, embed_variables, salt_of, version_of};
use tokio::sync::Mutex;

/// The size of a chunk, which fits both a packet and a request to etcd. The last chunk of a module is shorter, and may
/// be empty.
pub(crate) const CHUNK_BYTES: usize = 256 << 10;
/// Bytes of all stored modules.
const MAX_STORED_BYTES: usize = 256 << 20;
/// The most keys that one listing of the store returns. Functions and modules are each read in one listing, so this
/// limits the number of both.
const MAX_ENTRIES: usize = 4_096;

#[derive(Debug, Serialize, Deserialize)]
struct StoredModule {
    version: Version,
    bytes: usize,
    /// When a name last began or ceased to refer to it.
    used: Instant,
}

/// The registry of the platform's only gateway.
#[derive(Debug)]
pub(crate) struct StoredRegistry<M> {
    store: Arc<M>,
    clock: SystemClock,
    /// How long a module is kept at least after no function refers to it, because accepted requests may still need
    /// it.
    retention: Duration,
    max_bytes: usize,
    /// Lets only one deployment, rollback or removal run at a time.
    change_lock: Mutex<()>,
}

impl<M: MetadataStore> StoredRegistry<M> {
    pub(crate) fn new(store: Arc<M>, clock: SystemClock, retention: Duration) -> Self {
        Self {
            store,
            clock,
            retention,
            max_bytes: MAX_STORED_BYTES,
            change_lock: Mutex::new(()),
        }
    }

    async fn read_all<T: DeserializeOwned>(&self, prefix: &str) -> Result<Vec<T>, RegistryError> {
        let entries = self.store.list(prefix, MAX_ENTRIES).await.map_err(unavailable)?;
        entries
            .iter()
            .map(|(_, stored)| serde_json::from_str(&stored.value).map_err(unavailable))
            .collect()
    }

    async fn put(&self, key: String, value: String) -> Result<(), RegistryError> {
        self.store
            .put(&key, value, Precondition::Any)
            .await
            .map(drop)
            .map_err(unavailable)
    }

    async fn delete(&self, key: String) -> Result<(), RegistryError> {
        self.store
            .delete(&key, Precondition::Any)
            .await
            .map(drop)
            .map_err(unavailable)
    }

    /// Restarts the retention of a function's module.
    async fn mark_used(&self, function: &Function) -> Result<(), RegistryError> {
        let module = StoredModule {
            version: function.version,
            bytes: function.bytes,
            used: self.clock.now(),
        };
        let value = serde_json::to_string(&module).map_err(unavailable)?;
        self.put(module_key(module.version), value).await
    }

    /// Deletes expired modules until `new` fits: oldest first, and rollback targets last.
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
        let mut modules: Vec<StoredModule> = self.read_all("module/").await?;
        // The new module may be stored already, and must not be counted twice.
        modules.retain(|module| module.version != new.version);
        modules.sort_by_key(|module| (rollback_versions.contains(&module.version), module.used));

        while modules.len() >= MAX_ENTRIES
            || modules.iter().map(|module| module.bytes).sum::<usize>() + new.bytes > self.max_bytes
        {
            let expired = modules.iter().position(|module| {
                !current_versions.contains(&module.version)
                    && new.deployed.since(module.used) >= self.retention
            });
            let Some(expired) = expired else {
                return Err(RegistryError::Full(format!(
                    "the store holds {} MiB in {MAX_ENTRIES} modules; a replaced or removed one counts for {} s",
                    self.max_bytes >> 20,
                    self.retention.as_secs()
                )));
            };

            let module = modules.remove(expired);
            for index in 0..chunk_count(module.bytes) {
                self.delete(chunk_key(module.version, index)).await?;
            }
            self.delete(module_key(module.version)).await?;
        }
        Ok(())
    }

    async fn has_chunk(&self, version: Version, index: usize) -> Result<bool, RegistryError> {
        let stored = self.store.get(&chunk_key(version, index)).await;
        Ok(stored.map_err(unavailable)?.is_some())
    }

    /// Makes `function`, whose module is stored, the current one of its name.
    async fn make_current(
        &self,
        current: Option<Function>,
        mut function: Function,
    ) -> Result<Function, RegistryError> {
        if let Some(mut replaced) = current {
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
        self.put(function_key(&function.name), value).await?;
        Ok(function)
    }
}

impl<M: MetadataStore> Registry for StoredRegistry<M> {
    fn get<'a>(&'a self, name: &'a str) -> RegistryFuture<'a, Option<Function>> {
        Box::pin(async move {
            let stored = self.store.get(&function_key(name)).await.map_err(unavailable)?;
            stored
                .map(|stored| serde_json::from_str(&stored.value).map_err(unavailable))
                .transpose()
        })
    }

    fn list(&self) -> RegistryFuture<'_, Vec<Function>> {
        Box::pin(self.read_all("function/"))
    }

    fn deploy<'a>(&'a self, name: &'a str, deployment: Deployment) -> RegistryFuture<'a, Function> {
        Box::pin(async move {
            let _change_guard = self.change_lock.lock().await;
            let Deployment {
                module,
                http,
                variables,
            } = deployment;
            // Compile only to validate: workers and replicas compile the module for themselves.
            let checked = tokio::task::spawn_blocking(move || Program::compile(&module).map(|_| module));
            let module = checked
                .await
                .map_err(unavailable)?
                .map_err(|error| RegistryError::BadModule(error.to_string()))?;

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
                previous: None,
            };

            self.make_room(&function).await?;
            self.mark_used(&function).await?;
            let mut chunks = module.chunks(CHUNK_BYTES);
            for index in 0..chunk_count(module.len()) {
                let chunk = chunks.next().unwrap_or_default();
                // etcd would keep both copies of a chunk that is written again.
                if !self.has_chunk(function.version, index).await? {
                    self.put(chunk_key(function.version, index), BASE64_STANDARD.encode(chunk))
                        .await?;
                }
            }
            self.make_current(current, function).await
        })
    }

    fn roll_back<'a>(&'a self, name: &'a str) -> RegistryFuture<'a, Option<Function>> {
        Box::pin(async move {
            let _change_guard = self.change_lock.lock().await;
            let Some(current) = self.get(name).await? else {
                return Ok(None);
            };
            let Some(mut previous) = current.previous.clone() else {
                return Err(RegistryError::NoPrevious(format!(
                    "`{name}` has no previous version"
                )));
            };
            for index in 0..chunk_count(previous.bytes) {
                if !self.has_chunk(previous.version, index).await? {
                    return Err(RegistryError::NoPrevious(format!(
                        "the previous version of `{name}` was deleted to make room; deploy its module again"
                    )));
                }
            }

            previous.deployed = self.clock.now();
            self.mark_used(&previous).await?;
            self.make_current(Some(current), *previous).await.map(Some)
        })
    }

    fn remove<'a>(&'a self, name: &'a str) -> RegistryFuture<'a, Option<Function>> {
        Box::pin(async move {
            let _change_guard = self.change_lock.lock().await;
            let function = self.get(name).await?;
            if let Some(function) = &function {
                self.mark_used(function).await?;
                self.delete(function_key(name)).await?;
            }
            Ok(function)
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
    format!("function/{name}")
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
        let mut registry =
            StoredRegistry::new(Arc::clone(&store), SystemClock::start(), Duration::from_hours(1));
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
        let registry = StoredRegistry::new(Arc::clone(&store), SystemClock::start(), Duration::ZERO);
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
}

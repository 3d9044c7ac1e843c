//! Follows which modules of the store have to be preloaded.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tally_model::Change;
use tally_model::function::{FUNCTION_PREFIX, Function, Version};
use tally_ports::{MetadataStore, Watch as _};
use tokio::sync::watch::{Receiver, Sender, channel};

use super::{STAGED_PREFIX, Staged};
use crate::{RoleContext, World};

/// Bytes of the functions that are preloaded. Their code takes about four times as much, and must fit a member's cache.
const MAX_PRELOADED_BYTES: usize = 48 << 20;
/// The pause before a watch that has failed is opened again.
const REOPEN_AFTER: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Wanted {
    pub(super) staged: BTreeMap<Version, Staged>,
    /// The functions with [`Function::preload`], by their keys.
    functions: BTreeMap<String, Function>,
}

impl Wanted {
    /// What members should compile, in that order: the staged modules, and then the newest functions.
    pub(super) fn versions(&self) -> Vec<Version> {
        let mut functions = Vec::from_iter(self.functions.values());
        functions.sort_by_key(|function| Reverse(function.deployed));
        let mut versions = Vec::from_iter(self.staged.keys().copied());
        let mut bytes = 0;
        for function in functions {
            bytes += function.bytes;
            if bytes <= MAX_PRELOADED_BYTES && !versions.contains(&function.version) {
                versions.push(function.version);
            }
        }
        versions
    }

    fn forget(&mut self, prefix: &str) {
        if prefix == STAGED_PREFIX {
            self.staged.clear();
        } else {
            self.functions.clear();
        }
    }

    fn apply(&mut self, Change { key, value }: Change) {
        let json = value.map_or_default(|stored| stored.value);
        if let Some(Ok(version)) = key.strip_prefix(STAGED_PREFIX).map(str::parse) {
            match serde_json::from_str(&json) {
                Ok(staged) => self.staged.insert(version, staged),
                Err(_) => self.staged.remove(&version),
            };
        } else {
            match serde_json::from_str::<Function>(&json) {
                Ok(function) if function.preload => self.functions.insert(key, function),
                Ok(_) | Err(_) => self.functions.remove(&key),
            };
        }
    }
}

/// Follows the store until the shutdown.
pub(super) fn watch<W: World>(context: &RoleContext<W>) -> Receiver<Wanted> {
    let (sender, receiver) = channel(Wanted::default());
    for prefix in [STAGED_PREFIX, FUNCTION_PREFIX] {
        let (store, sender) = (Arc::clone(&context.ports.metadata), sender.clone());
        context.spawn_until_shutdown(async move {
            loop {
                let Err(error) = follow(&*store, prefix, &sender).await;
                tracing::debug!(%error, prefix, "a watch failed");
                tokio::time::sleep(REOPEN_AFTER).await;
            }
        });
    }
    receiver
}

async fn follow<M: MetadataStore>(
    store: &M,
    prefix: &str,
    wanted: &Sender<Wanted>,
) -> Result<std::convert::Infallible, M::Error> {
    let mut watch = store.watch(prefix).await?;
    // The first batch has every key, so it replaces what an earlier watch has seen.
    let mut is_first = true;
    loop {
        let changes = watch.next().await?;
        wanted.send_modify(|wanted| {
            if std::mem::take(&mut is_first) {
                wanted.forget(prefix);
            }
            for change in changes {
                wanted.apply(change);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use tally_model::{Instant, Versioned};

    use super::*;

    fn deploy(wanted: &mut Wanted, number: u8, mebibytes: usize, preload: bool) {
        let function = Function {
            name: format!("f{number}"),
            version: Version([number; 32]),
            bytes: mebibytes << 20,
            deployed: Instant::from_nanos(number.into()),
            http: false,
            variables: Vec::new(),
            preload,
            previous: None,
        };
        let value = serde_json::to_string(&function).unwrap();
        wanted.apply(Change {
            key: format!("{FUNCTION_PREFIX}{}", function.name),
            value: Some(Versioned { value, version: 1 }),
        });
    }

    #[test]
    fn the_newest_slow_functions_are_wanted_as_far_as_they_fit() {
        let mut wanted = Wanted::default();
        for number in 1..=5 {
            deploy(&mut wanted, number, 16, number != 4);
        }
        assert_eq!(wanted.versions(), [5, 3, 2].map(|number| Version([number; 32])));

        deploy(&mut wanted, 5, 16, false);
        wanted.apply(Change {
            key: format!("{FUNCTION_PREFIX}f3"),
            value: None,
        });
        assert_eq!(wanted.versions(), [2, 1].map(|number| Version([number; 32])));
    }
}

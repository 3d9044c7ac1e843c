//! Watches that reconnect with backoff, and then report the objects that were deleted meanwhile. Where the API server forbids
//! watching, the objects are polled.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::{self, BoxStream};
use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::{self, Event, watcher};
use kube::{Api, Resource, ResourceExt};
use serde::de::DeserializeOwned;

/// The polling interval if watching is forbidden.
pub const RELIST: Duration = Duration::from_secs(1);

/// One change of one object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change<K> {
    /// It is new, or changed; also every object that exists when the watch begins.
    Applied(K),
    /// It was deleted; this is its last state.
    Deleted(K),
}

impl<K> Change<K> {
    /// The same change, with its object converted by `read`.
    pub fn map<T>(self, read: impl FnOnce(K) -> T) -> Change<T> {
        match self {
            Self::Applied(object) => Change::Applied(read(object)),
            Self::Deleted(object) => Change::Deleted(read(object)),
        }
    }
}

type Events<K> = BoxStream<'static, Result<Event<K>, watcher::Error>>;

/// A watch of all objects of one kind that match a selector.
pub struct Objects<K> {
    events: Events<K>,
    /// The objects that currently exist, by name.
    known: BTreeMap<String, K>,
    /// The objects of a list in progress.
    listed: BTreeMap<String, K>,
}

impl<K> Debug for Objects<K> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Objects")
            .field("known", &self.known.len())
            .finish_non_exhaustive()
    }
}

/// Watches what `labels` (a label selector; empty for everything) selects. Lists are not streamed: API servers before 1.27
/// always refuse that.
pub fn watch_objects<K>(api: Api<K>, labels: &str) -> Objects<K>
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
{
    let config = watcher::Config::default().labels(labels);
    Objects::from_events(events(move || watcher(api.clone(), config.clone()).boxed()))
}

/// Watches the object that is called `name`.
pub fn watch_named<K>(api: Api<K>, name: &str) -> Objects<K>
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
{
    let config = watcher::Config::default().fields(&format!("metadata.name={name}"));
    Objects::from_events(events(move || watcher(api.clone(), config.clone()).boxed()))
}

/// The events of the watcher that `open` makes. After a forbidden watch kube would only ask for the same watch again, so a new
/// watcher is made, which begins with a list.
fn events<K: Send + 'static>(open: impl Fn() -> Events<K> + Send + 'static) -> Events<K> {
    let events = stream::unfold((open(), open), |(mut events, open)| async move {
        loop {
            match events.next().await? {
                Err(watcher::Error::WatchStartFailed(kube::Error::Api(status))) if status.code == 403 => {
                    tokio::time::sleep(RELIST).await;
                    events = open();
                }
                event => return Some((event, (events, open))),
            }
        }
    });
    events.default_backoff().boxed()
}

impl<K: Resource + Clone> Objects<K> {
    /// Tracks the objects in a watcher's events.
    pub const fn from_events(events: Events<K>) -> Self {
        Self {
            events,
            known: BTreeMap::new(),
            listed: BTreeMap::new(),
        }
    }

    /// The next changes: first everything that exists (possibly nothing), later at least one; none if the watch has ended. Cancel
    /// safe.
    pub async fn next(&mut self) -> Option<Vec<Change<K>>> {
        loop {
            match self.events.next().await? {
                Ok(event) => {
                    if let Some(changes) = self.apply(event) {
                        return Some(changes);
                    }
                }
                // The stream waits before it tries again.
                Err(error) => tracing::warn!(%error, "a watch was lost and is opened again"),
            }
        }
    }

    /// Goes on with the events of a new watch, whose list then shows what this one has missed.
    pub fn renew(&mut self, new: Self) {
        self.events = new.events;
    }

    /// The same watch, with each object converted by `read`.
    pub const fn map<T>(self, read: fn(&K) -> T) -> Mapped<K, T> {
        Mapped {
            objects: self,
            convert: read,
        }
    }

    /// Waits until `condition` is true of the objects that exist.
    pub async fn until(mut self, condition: impl Fn(&[&K]) -> bool) {
        while self.next().await.is_some() {
            let objects: Vec<&K> = self.known.values().collect();
            if condition(&objects) {
                return;
            }
        }
    }

    /// Updates the known objects and returns the changes; `None` while a list is incomplete. A list arrives as `Init`,
    /// one `InitApply` per object, and `InitDone`.
    fn apply(&mut self, event: Event<K>) -> Option<Vec<Change<K>>> {
        match event {
            Event::Init => {
                self.listed.clear();
                None
            }
            Event::InitApply(object) => {
                self.listed.insert(object.name_any(), object);
                None
            }
            Event::InitDone => {
                let listed = std::mem::take(&mut self.listed);
                let previous = std::mem::replace(&mut self.known, listed);
                // A StatefulSet's new pod has the name of the old one; only the uid tells them apart.
                let is_gone =
                    |(name, old): &(String, K)| self.known.get(name).is_none_or(|new| new.uid() != old.uid());
                let gone = previous.into_iter().filter(is_gone);
                let changes = gone.map(|(_, object)| Change::Deleted(object));
                Some(
                    changes
                        .chain(self.known.values().cloned().map(Change::Applied))
                        .collect(),
                )
            }
            Event::Apply(object) => {
                self.known.insert(object.name_any(), object.clone());
                Some(vec![Change::Applied(object)])
            }
            Event::Delete(object) => {
                self.known.remove(&object.name_any());
                Some(vec![Change::Deleted(object)])
            }
        }
    }
}

/// A watch of objects `K` that yields them as `T`.
#[derive(Debug)]
pub struct Mapped<K, T> {
    objects: Objects<K>,
    convert: fn(&K) -> T,
}

impl<K: Resource + Clone, T> Mapped<K, T> {
    /// See [`Objects::next`].
    pub async fn next(&mut self) -> Option<Vec<Change<T>>> {
        let changes = self.objects.next().await?.into_iter();
        Some(
            changes
                .map(|change| change.map(|object| (self.convert)(&object)))
                .collect(),
        )
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use k8s_openapi::api::core::v1::Pod as KubePod;
    use serde_json::json;

    use super::*;

    fn pod(name: &str, phase: &str) -> KubePod {
        serde_json::from_value(json!({
            "metadata": {
                "name": name,
            },
            "status": { "phase": phase, "podIP": "10.0.0.1" },
        }))
        .unwrap()
    }

    fn names(changes: &[Change<KubePod>]) -> Vec<String> {
        let seen = changes.iter().map(|change| match change {
            Change::Applied(pod) => format!("+{}", pod.name_any()),
            Change::Deleted(pod) => format!("-{}", pod.name_any()),
        });
        seen.collect()
    }

    /// A broken watch resumes by itself, and reports a pod that was deleted meanwhile as gone.
    #[tokio::test]
    async fn relist_reports_missed_deletions() {
        let events = vec![
            Ok(Event::Init),
            Ok(Event::InitApply(pod("a", "Running"))),
            Ok(Event::InitApply(pod("b", "Running"))),
            Ok(Event::InitDone),
            Ok(Event::Apply(pod("c", "Pending"))),
            Err(watcher::Error::NoResourceVersion),
            Ok(Event::Init),
            Ok(Event::InitApply(pod("b", "Running"))),
            Ok(Event::InitDone),
            Ok(Event::Delete(pod("b", "Running"))),
        ];
        let mut objects = Objects::from_events(stream::iter(events).boxed());
        let mut seen = Vec::new();
        while let Some(changes) = objects.next().await {
            seen.push(names(&changes));
        }
        assert_eq!(
            seen,
            [vec!["+a", "+b"], vec!["+c"], vec!["-a", "-c", "+b"], vec!["-b"]]
        );
    }

    #[tokio::test]
    async fn relist_reports_a_changed_uid_as_a_deletion() {
        let list = |uid: &str| {
            let mut pod = pod("a", "Running");
            pod.metadata.uid = Some(uid.to_owned());
            [Ok(Event::Init), Ok(Event::InitApply(pod)), Ok(Event::InitDone)]
        };
        let events: Vec<_> = ["1", "1", "2"].into_iter().flat_map(list).collect();
        let mut objects = Objects::from_events(stream::iter(events).boxed());
        for expected in [&["+a"][..], &["+a"], &["-a", "+a"]] {
            assert_eq!(names(&objects.next().await.unwrap()), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn forbidden_watch_falls_back_to_polling() {
        let opened = AtomicUsize::new(0);
        let open = move || {
            let name = ["a", "b"][opened.fetch_add(1, Ordering::Relaxed)];
            let forbidden = serde_json::from_value(json!({ "code": 403 })).unwrap();
            let events = [
                Ok(Event::Init),
                Ok(Event::InitApply(pod(name, "Running"))),
                Ok(Event::InitDone),
                Err(watcher::Error::WatchStartFailed(kube::Error::Api(forbidden))),
            ];
            stream::iter(events).boxed()
        };
        let (mut objects, began) = (Objects::from_events(events(open)), tokio::time::Instant::now());
        assert_eq!(names(&objects.next().await.unwrap()), ["+a"]);
        assert_eq!(names(&objects.next().await.unwrap()), ["-a", "+b"]);
        assert_eq!(began.elapsed(), RELIST);
    }
}

//! A watch that continues after a lost connection, a restart of the server, or a compaction.
//!
//! It lists the keys at a revision and follows from the next one. If the stream breaks, it continues where it ended. If
//! etcd no longer has those changes, or went back to an older state, it lists again and reports the differences.
//! A watch without lists reports an empty batch in their place.

use std::collections::BTreeMap;
use std::time::Duration;

use tally_model::Change;
use tally_ports::{Failure, Watch};
use tokio::sync::{mpsc, watch};
use tonic::Streaming;

use crate::api::event::EventType;
use crate::api::watch_client::WatchClient;
use crate::api::watch_request::RequestUnion;
use crate::api::{WatchCreateRequest, WatchRequest, WatchResponse};
use crate::etcd::request_stream;
use crate::range::{prefix_end, versioned};
use crate::{Error, Etcd};

/// The first pause before a lost stream is opened again; it doubles up to [`MAX_BACKOFF`].
const MIN_BACKOFF: Duration = Duration::from_millis(50);
/// See [`MIN_BACKOFF`].
const MAX_BACKOFF: Duration = Duration::from_secs(2);

enum State {
    /// It must list: at the start, and when changes were missed.
    NeedsList,
    /// Disconnected; it resumes at this revision.
    Disconnected(i64),
    /// Connected, and following from this revision.
    Open(i64, Box<Stream>),
}

/// The responses of a watch call, and the sender that keeps the call open.
struct Stream {
    responses: Streaming<WatchResponse>,
    failovers: watch::Receiver<usize>,
    _sender: mpsc::Sender<WatchRequest>,
}

/// A watch of [`Etcd`].
pub struct EtcdWatch {
    store: Etcd,
    prefix: String,
    state: State,
    has_listed: bool,
    backoff: Duration,
    /// The version of each key that was reported, to find deleted keys in a new list. `None` in a watch without lists.
    reported: Option<BTreeMap<String, u64>>,
}

impl std::fmt::Debug for EtcdWatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("EtcdWatch")
            .field("prefix", &self.prefix)
            .finish_non_exhaustive()
    }
}

impl Watch for EtcdWatch {
    type Error = Error;

    /// Fails only if etcd refuses, never because it is unreachable. Cancel safe.
    async fn next(&mut self) -> Result<Vec<Change>, Error> {
        loop {
            let step = self.step().await;
            match step {
                Ok(Some(changes)) => {
                    self.backoff = MIN_BACKOFF;
                    return Ok(changes);
                }
                Ok(None) => {}
                Err(error) if error.is_transient() => {
                    tracing::debug!(%error, prefix = self.prefix, "a watch is opened again");
                    if let State::Open(next_revision, _) = self.state {
                        self.state = State::Disconnected(next_revision);
                    }
                    tokio::time::sleep(self.backoff).await;
                    self.backoff = (self.backoff * 2).min(MAX_BACKOFF);
                }
                Err(error) => return Err(error),
            }
        }
    }
}

impl EtcdWatch {
    pub(crate) fn new(store: Etcd, prefix: &str) -> Self {
        Self {
            store,
            prefix: prefix.to_owned(),
            state: State::NeedsList,
            has_listed: false,
            backoff: MIN_BACKOFF,
            reported: Some(BTreeMap::new()),
        }
    }

    /// See [`tally_ports::MetadataStore::follow`].
    pub(crate) fn without_lists(store: Etcd, prefix: &str) -> Self {
        Self {
            reported: None,
            ..Self::new(store, prefix)
        }
    }

    /// Advances the watch by one step; `None` if that gave no changes.
    async fn step(&mut self) -> Result<Option<Vec<Change>>, Error> {
        match &mut self.state {
            State::NeedsList if self.reported.is_none() => {
                let revision = self.store.revision().await?;
                self.state = State::Disconnected(revision + 1);
                Ok(Some(Vec::new()))
            }
            State::NeedsList => {
                let changes = self.list_differences().await?;
                // The first list is returned even if it is empty, so that the caller learns the initial state.
                let is_first = !self.has_listed;
                self.has_listed = true;
                Ok((is_first || !changes.is_empty()).then_some(changes))
            }
            State::Disconnected(next_revision) => {
                let next_revision = *next_revision;
                let stream = self.open(next_revision).await?;
                self.state = State::Open(next_revision, Box::new(stream));
                Ok(None)
            }
            State::Open(_, stream) => {
                let message = tokio::select! {
                    message = stream.responses.message() => message,
                    // A member that is cut off keeps its streams open, and silent.
                    _ = stream.failovers.changed() => Ok(None),
                };
                let message = message.map_err(|error| Error::call("watch", &error))?;
                let Some(message) = message else {
                    return Err(stream_ended());
                };
                self.on_response(&message)
            }
        }
    }

    /// The differences between a new list and what was reported.
    async fn list_differences(&mut self) -> Result<Vec<Change>, Error> {
        let snapshot = self.store.snapshot(&self.prefix, usize::MAX).await?;
        self.state = State::Disconnected(snapshot.revision + 1);
        let reported = self.reported.get_or_insert_default();
        let mut not_seen_again = std::mem::take(reported);
        let mut changes = Vec::new();
        for (key, value) in snapshot.keys {
            reported.insert(key.clone(), value.version);
            let reported_version = not_seen_again.remove(&key);
            if reported_version != Some(value.version) {
                changes.push(Change {
                    key,
                    value: Some(value),
                });
            }
        }
        changes.extend(not_seen_again.into_keys().map(|key| Change { key, value: None }));
        Ok(changes)
    }

    async fn open(&self, next_revision: i64) -> Result<Stream, Error> {
        let prefix = self.store.key(&self.prefix).into_bytes();
        let (sender, requests) = request_stream(WatchRequest {
            request_union: Some(RequestUnion::CreateRequest(WatchCreateRequest {
                range_end: prefix_end(&prefix),
                key: prefix,
                start_revision: next_revision,
                progress_notify: true,
            })),
        });
        let failovers = self.store.0.members.failovers();
        let mut client = WatchClient::new(self.store.channel()).max_decoding_message_size(usize::MAX);
        let responses = self
            .store
            .call_with_timeout("watch", client.watch(requests))
            .await?;
        Ok(Stream {
            responses,
            failovers,
            _sender: sender,
        })
    }

    /// Takes one message of the stream.
    fn on_response(&mut self, message: &WatchResponse) -> Result<Option<Vec<Change>>, Error> {
        let State::Open(next_revision, _) = &mut self.state else {
            return Ok(None);
        };

        let revision = message.header.map_or(0, |header| header.revision);
        // The server is behind a revision that this watch has seen, for example after a restore from a backup.
        let rolled_back = message.created && revision + 1 < *next_revision;
        let was_compacted = message.compact_revision > 0;
        if was_compacted || rolled_back {
            tracing::warn!(
                prefix = self.prefix,
                from = next_revision,
                revision,
                "changes were missed; listing again"
            );
            self.state = State::NeedsList;
            return Ok(None);
        }
        if message.canceled {
            return Err(stream_ended());
        }

        let mut newest_by_key = BTreeMap::new();
        for event in &message.events {
            let Some(kv) = &event.kv else { continue };
            *next_revision = (*next_revision).max(kv.mod_revision + 1);
            let Some(key) = self.store.strip_prefix(&kv.key) else {
                continue;
            };
            let value = match event.r#type() {
                EventType::Put => versioned(kv),
                EventType::Delete => None,
            };
            newest_by_key.insert(key.to_owned(), value);
        }
        if message.events.is_empty() && !message.created {
            // A progress report: all changes up to this revision were delivered.
            *next_revision = (*next_revision).max(revision + 1);
        }

        if let Some(reported) = &mut self.reported {
            for (key, value) in &newest_by_key {
                match value {
                    Some(value) => drop(reported.insert(key.clone(), value.version)),
                    None => drop(reported.remove(key)),
                }
            }
        }

        let changes: Vec<Change> = newest_by_key
            .into_iter()
            .map(|(key, value)| Change { key, value })
            .collect();
        Ok((!changes.is_empty()).then_some(changes))
    }
}

/// The error for a stream that ended, for whatever reason.
fn stream_ended() -> Error {
    Error::Call {
        call: "watch",
        detail: "the stream ended".to_owned(),
        transient: true,
    }
}

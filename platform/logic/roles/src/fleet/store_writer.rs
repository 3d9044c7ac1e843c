//! Writes to the store: one at a time per key, repeated until the store confirms it.
//!
//! Responses arrive in any order, so a key never has two writes in flight. Keys that other roles write may only be
//! deleted, and only at the version that was read.

use std::collections::BTreeMap;

use tally_model::{Instant, Precondition, Put, Versioned};

use super::backoff::{Backoff, RequeueTimer, postpone};
use crate::port::{PortCommand, PortError, PortEvent, Token};

/// The desired and the stored state of one key.
#[derive(Debug, Default)]
struct Entry {
    /// The value it should have; none to delete it.
    wanted: Option<String>,
    /// The value that the store confirmed last.
    stored: Option<String>,
    /// Whether a write failed, so that it is unknown whether it happened.
    is_outcome_unknown: bool,
    /// Whether it is a lock, which is written only while nobody holds it.
    is_lock: bool,
    /// The token and value of the write in flight.
    in_flight: Option<(Token, Option<String>)>,
    backoff: Backoff,
}

impl Entry {
    fn is_synced(&self) -> bool {
        self.in_flight.is_none() && !self.is_outcome_unknown && self.wanted == self.stored
    }

    /// The next value to write (none deletes the key) and its precondition.
    /// A lock that somebody else holds has to be released first.
    fn next_write(&self) -> (Option<String>, Precondition) {
        let is_held_by_another = self.stored.is_some() && self.stored != self.wanted;
        if !self.is_lock {
            (self.wanted.clone(), Precondition::Any)
        } else if is_held_by_another {
            (None, Precondition::Any)
        } else {
            (self.wanted.clone(), Precondition::Absent)
        }
    }

    /// Handles a refused write: the lock is held, through an unconfirmed earlier write of this fleet or by somebody else.
    fn on_lock_refused(&mut self, holder: Option<&Versioned>) {
        self.in_flight = None;
        self.is_outcome_unknown = false;
        self.stored = holder.map(|holder| holder.value.clone());
    }
}

/// Another role's key, to be deleted only at one version.
#[derive(Debug, Default)]
struct ConditionalDelete {
    in_flight: Option<Token>,
    backoff: Backoff,
}

/// The fleet's pending and confirmed writes, by key.
#[derive(Debug, Default)]
pub(super) struct StoreWriter {
    entries: BTreeMap<String, Entry>,
    /// By key and the version to delete.
    conditional_deletes: BTreeMap<(String, u64), ConditionalDelete>,
    last_token: Token,
}

impl StoreWriter {
    /// Records what the store has at the start.
    pub(super) fn record_existing(&mut self, key: &str, value: &str) {
        let entry = self.entries.entry(key.to_owned()).or_default();
        entry.wanted = Some(value.to_owned());
        entry.stored = Some(value.to_owned());
    }

    /// Sets the desired value of a key; none deletes it.
    pub(super) fn write(&mut self, key: String, value: Option<String>) {
        self.entries.entry(key).or_default().wanted = value;
    }

    /// Requests a lock for `holder`; true once it is acquired.
    pub(super) fn request_lock(&mut self, key: String, holder: String) -> bool {
        let entry = self.entries.entry(key).or_default();
        entry.is_lock = true;
        entry.wanted = Some(holder);
        entry.is_synced()
    }

    /// Whether `value` is the desired value of the key.
    pub(super) fn wants(&self, key: &str, value: &str) -> bool {
        let entry = self.entries.get(key);
        entry.is_some_and(|entry| entry.wanted.as_deref() == Some(value))
    }

    /// Deletes a key of another role if it still has this version.
    pub(super) fn delete_version(&mut self, key: String, version: u64) {
        self.conditional_deletes.entry((key, version)).or_default();
    }

    /// True when the store has confirmed the desired value of the key.
    pub(super) fn is_synced(&self, key: &str) -> bool {
        self.entries.get(key).is_none_or(Entry::is_synced)
    }

    /// True when the store has confirmed some value of the key.
    pub(super) fn exists(&self, key: &str) -> bool {
        self.entries.get(key).is_some_and(|entry| entry.stored.is_some())
    }

    /// Sends every write that is due.
    pub(super) fn flush(&mut self, now: Instant, requeue: &mut RequeueTimer, out: &mut Vec<PortCommand>) {
        self.entries
            .retain(|_, entry| !(entry.is_synced() && entry.wanted.is_none()));

        self.flush_entries(now, requeue, out);
        self.flush_deletes(now, requeue, out);
    }

    fn flush_entries(&mut self, now: Instant, requeue: &mut RequeueTimer, out: &mut Vec<PortCommand>) {
        for (key, entry) in &mut self.entries {
            if entry.is_synced()
                || entry.in_flight.is_some()
                || !requeue.is_due_or_schedule(now, entry.backoff.next_attempt_at(), "write again")
            {
                continue;
            }

            self.last_token += 1;
            let (value, when) = entry.next_write();
            entry.in_flight = Some((self.last_token, value.clone()));
            let token = self.last_token;
            let key = key.clone();
            out.push(match value {
                Some(value) => PortCommand::Put {
                    token,
                    key,
                    value,
                    when,
                },
                None => PortCommand::DeleteKey {
                    token,
                    key,
                    when: Precondition::Any,
                },
            });
        }
    }

    fn flush_deletes(&mut self, now: Instant, requeue: &mut RequeueTimer, out: &mut Vec<PortCommand>) {
        for ((key, version), delete) in &mut self.conditional_deletes {
            if delete.in_flight.is_none()
                && requeue.is_due_or_schedule(now, delete.backoff.next_attempt_at(), "delete again")
            {
                self.last_token += 1;
                delete.in_flight = Some(self.last_token);
                out.push(PortCommand::DeleteKey {
                    token: self.last_token,
                    key: key.clone(),
                    when: Precondition::Version(*version),
                });
            }
        }
    }

    /// Handles a response of the store; returns key and version if it completes a conditional delete.
    pub(super) fn on_response(&mut self, now: Instant, event: &PortEvent) -> Option<(String, u64)> {
        match event {
            PortEvent::PutDone(token, Ok(Put::Written(_))) => self.on_write_result(now, *token, None),
            PortEvent::PutDone(token, Ok(Put::Refused(holder))) => match self.entry_by_token(*token) {
                Some(entry) if entry.is_lock => entry.on_lock_refused(holder.as_ref()),
                _ => self.on_write_result(now, *token, Some(&Self::unexpected_refusal())),
            },
            PortEvent::PutDone(token, Err(error)) => self.on_write_result(now, *token, Some(error)),
            PortEvent::KeyDeleted(token, result) => {
                let conditional_delete = self
                    .conditional_deletes
                    .iter()
                    .find(|(_, delete)| delete.in_flight == Some(*token));
                let Some(key_and_version) = conditional_delete.map(|(key, _)| key.clone()) else {
                    // It was one of the fleet's own keys, whose deletion counts as a write.
                    self.on_write_result(now, *token, result.as_ref().err());
                    return None;
                };
                let Err(error) = result else {
                    self.conditional_deletes.remove(&key_and_version);
                    return Some(key_and_version);
                };
                let delete = self.conditional_deletes.entry(key_and_version).or_default();
                delete.in_flight = None;
                postpone(&mut delete.backoff, now, error);
            }
            _ => {}
        }
        None
    }

    fn unexpected_refusal() -> PortError {
        PortError {
            transient: true,
            message: "an unconditional write was refused".to_owned(),
        }
    }

    /// The entry of the write with this token.
    fn entry_by_token(&mut self, token: Token) -> Option<&mut Entry> {
        let has_token = |entry: &&mut Entry| entry.in_flight.as_ref().is_some_and(|(sent, _)| *sent == token);
        self.entries.values_mut().find(has_token)
    }

    fn on_write_result(&mut self, now: Instant, token: Token, error: Option<&PortError>) {
        let Some(entry) = self.entry_by_token(token) else {
            return;
        };
        let value = entry.in_flight.take().and_then(|(_, value)| value);
        match error {
            None => {
                entry.stored = value;
                entry.is_outcome_unknown = false;
                entry.backoff = Backoff::default();
            }
            Some(error) => {
                entry.is_outcome_unknown = true;
                postpone(&mut entry.backoff, now, error);
            }
        }
    }
}

//! Writes to the store: one at a time per key, repeated until the store confirms it.
//!
//! Answers come in any order, so a key never has two writes under way. Keys that other roles write may only be erased, and
//! only at the version that was read.

use std::collections::BTreeMap;

use tally_model::{Instant, Precondition, Put, Versioned};

use super::backoff::{Alarm, Backoff, postpone};
use crate::port::{PortCommand, PortError, PortEvent, Token};

/// The desired and the stored state of one key.
#[derive(Debug, Default)]
struct Entry {
    /// The value it should have; none to delete it.
    wanted: Option<String>,
    /// The value that the store confirmed last.
    stored: Option<String>,
    /// Whether a write failed, so that it is unknown whether it happened.
    doubtful: bool,
    /// Whether it is a lock, which is written only while nobody holds it.
    lock: bool,
    /// The write under way.
    flight: Option<(Token, Option<String>)>,
    backoff: Backoff,
}

impl Entry {
    fn settled(&self) -> bool {
        self.flight.is_none() && !self.doubtful && self.wanted == self.stored
    }

    /// The next write. A lock that somebody else holds has to be released first.
    fn next(&self) -> (Option<String>, Precondition) {
        let held = self.stored.is_some() && self.stored != self.wanted;
        match (self.lock, held) {
            (false, _) => (self.wanted.clone(), Precondition::Any),
            (true, true) => (None, Precondition::Any),
            (true, false) => (self.wanted.clone(), Precondition::Absent),
        }
    }

    /// Handles a refused write: the lock is held, through an unconfirmed earlier write of this fleet or by somebody else.
    fn refused(&mut self, holder: Option<&Versioned>) {
        self.flight = None;
        self.doubtful = false;
        self.stored = holder.map(|holder| holder.value.clone());
    }
}

/// Another role's key, to be deleted only at one version.
#[derive(Debug, Default)]
struct ConditionalDelete {
    flight: Option<Token>,
    backoff: Backoff,
}

/// The fleet's pending and confirmed writes, by key.
#[derive(Debug, Default)]
pub(super) struct StoreWriter {
    entries: BTreeMap<String, Entry>,
    erasures: BTreeMap<(String, u64), ConditionalDelete>,
    tokens: Token,
}

impl StoreWriter {
    /// Records what the store has at the start.
    pub(super) fn load(&mut self, key: &str, value: &str) {
        let entry = self.entries.entry(key.to_owned()).or_default();
        entry.wanted = Some(value.to_owned());
        entry.stored = Some(value.to_owned());
    }

    /// Sets the desired value of a key; none deletes it.
    pub(super) fn write(&mut self, key: String, value: Option<String>) {
        self.entries.entry(key).or_default().wanted = value;
    }

    /// Requests a lock for `holder`; true once it is acquired.
    pub(super) fn lock(&mut self, key: String, holder: String) -> bool {
        let entry = self.entries.entry(key).or_default();
        entry.lock = true;
        entry.wanted = Some(holder);
        entry.settled()
    }

    /// Whether `value` is the desired value of the key.
    pub(super) fn wants(&self, key: &str, value: &str) -> bool {
        let entry = self.entries.get(key);
        entry.is_some_and(|entry| entry.wanted.as_deref() == Some(value))
    }

    /// Deletes a key of another role if it still has this version.
    pub(super) fn erase(&mut self, key: String, version: u64) {
        self.erasures.entry((key, version)).or_default();
    }

    /// True when the store has confirmed the desired value of the key.
    pub(super) fn settled(&self, key: &str) -> bool {
        self.entries.get(key).is_none_or(Entry::settled)
    }

    /// True when the store has confirmed some value of the key.
    pub(super) fn exists(&self, key: &str) -> bool {
        self.entries.get(key).is_some_and(|entry| entry.stored.is_some())
    }

    /// Sends every write that is due.
    pub(super) fn pump(&mut self, now: Instant, alarm: &mut Alarm, out: &mut Vec<PortCommand>) {
        self.entries
            .retain(|_, entry| !(entry.settled() && entry.wanted.is_none()));
        for (key, entry) in &mut self.entries {
            if entry.settled()
                || entry.flight.is_some()
                || !alarm.due(now, entry.backoff.until(), "write again")
            {
                continue;
            }
            self.tokens += 1;
            let (value, when) = entry.next();
            entry.flight = Some((self.tokens, value.clone()));
            let (token, key) = (self.tokens, key.clone());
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
        for ((key, version), erasure) in &mut self.erasures {
            if erasure.flight.is_none() && alarm.due(now, erasure.backoff.until(), "delete again") {
                self.tokens += 1;
                erasure.flight = Some(self.tokens);
                out.push(PortCommand::DeleteKey {
                    token: self.tokens,
                    key: key.clone(),
                    when: Precondition::Version(*version),
                });
            }
        }
    }

    /// Handles an answer of the store; returns key and version if it completes an erasure.
    pub(super) fn answered(&mut self, now: Instant, event: &PortEvent) -> Option<(String, u64)> {
        match event {
            PortEvent::PutDone(token, Ok(Put::Written(_))) => self.wrote(now, *token, None),
            PortEvent::PutDone(token, Ok(Put::Refused(holder))) => match self.sent(*token) {
                Some(entry) if entry.lock => entry.refused(holder.as_ref()),
                _ => self.wrote(now, *token, Some(&Self::refused())),
            },
            PortEvent::PutDone(token, Err(trouble)) => self.wrote(now, *token, Some(trouble)),
            PortEvent::KeyDeleted(token, answer) => {
                let key = self.erasures.iter().find(|(_, e)| e.flight == Some(*token));
                let Some(key) = key.map(|(key, _)| key.clone()) else {
                    self.wrote(now, *token, answer.as_ref().err());
                    return None;
                };
                let Err(trouble) = answer else {
                    self.erasures.remove(&key);
                    return Some(key);
                };
                let erasure = self.erasures.entry(key).or_default();
                erasure.flight = None;
                postpone(&mut erasure.backoff, now, trouble);
            }
            _ => {}
        }
        None
    }

    fn refused() -> PortError {
        PortError {
            transient: true,
            message: "an unconditional write was refused".to_owned(),
        }
    }

    /// The entry of the write with this token.
    fn sent(&mut self, token: Token) -> Option<&mut Entry> {
        let sent = |entry: &&mut Entry| entry.flight.as_ref().is_some_and(|(sent, _)| *sent == token);
        self.entries.values_mut().find(sent)
    }

    fn wrote(&mut self, now: Instant, token: Token, trouble: Option<&PortError>) {
        let Some(entry) = self.sent(token) else {
            return;
        };
        let value = entry.flight.take().and_then(|(_, value)| value);
        match trouble {
            None => {
                entry.stored = value;
                entry.doubtful = false;
                entry.backoff = Backoff::default();
            }
            Some(trouble) => {
                entry.doubtful = true;
                postpone(&mut entry.backoff, now, trouble);
            }
        }
    }
}

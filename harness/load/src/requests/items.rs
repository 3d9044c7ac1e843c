//! What the iterations of a scenario wrote, and with which credentials, for the read-back.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};
use tally_agents::SealingKey;
use tally_config::Effect;
use tally_history::Spill;
use tally_request::{Cell, Values};

use crate::jars::Jars;
use crate::rows::Rows;

/// How many items stay in memory once there is an [`Archive`].
const MAX_ITEMS_IN_MEMORY: usize = 4_096;

/// The state of a virtual user, from which its requests are rendered. A clone is a snapshot.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Session {
    pub(crate) variables: Vec<Cell>,
    pub(crate) cookies: Jars,
    /// `{{ id }}` and `{{ n }}`: those of the iteration, or during a login those of the user.
    pub(crate) id: String,
    pub(crate) n: u64,
    /// The index of the user's row in the load's data.
    pub(crate) row: u64,
    /// The seed of the random values in templates: the same number gives the same values.
    pub(crate) draw: u64,
    /// The samples of custom metrics, by name, that were taken since the latest response and are not yet recorded.
    pub(crate) samples: Vec<(String, serde_json::Number)>,
    /// None until a step opens one.
    #[serde(skip)]
    pub(crate) websocket: Option<Box<tally_clients::WebSocket>>,
}

impl Session {
    /// A copy of the values of a request in a load without steps, whose ordinal selects both its row and its draw.
    pub(crate) fn of_request(values: &Values<'_>) -> Self {
        Self {
            id: values.id.to_owned(),
            n: values.n,
            row: values.draw,
            draw: values.draw,
            ..Self::default()
        }
    }

    pub(crate) fn values<'a>(&'a self, rows: &'a Rows) -> Values<'a> {
        Values {
            id: &self.id,
            n: self.n,
            row: rows.row(self.row),
            variables: &self.variables,
            cookies: Some(self.cookies.of(None)),
            draw: self.draw,
            ..Values::NONE
        }
    }
}

/// A request that may have changed an item: it was acknowledged, or its outcome is unknown. Versions start at the first
/// step that declares an `effect`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Version {
    /// The number of the request.
    pub(crate) n: u32,
    /// The index of the step that sent the request.
    pub(crate) step: usize,
    /// What its step declares.
    pub(crate) effect: Option<Effect>,
    pub(crate) is_acknowledged: bool,
    /// An attempt got no response, so it may take effect after later changes.
    pub(crate) may_be_late: bool,
    /// Its step is in a loop with a condition, and the iteration ended before that was met. Only the service knows how many
    /// passes were left.
    pub(crate) is_in_unfinished_loop: bool,
    /// The user's session after the step.
    pub(crate) session: Session,
}

impl Version {
    /// A request that was acknowledged at its first attempt.
    pub(crate) const fn acknowledged(n: u32, step: usize, effect: Option<Effect>, session: Session) -> Self {
        Self {
            n,
            step,
            effect,
            is_acknowledged: true,
            may_be_late: false,
            is_in_unfinished_loop: false,
            session,
        }
    }
}

/// What one iteration wrote.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Item {
    pub(crate) user: u32,
    /// In order.
    pub(crate) versions: Box<[Version]>,
    /// The index of the last acknowledged version that declares an effect.
    pub(crate) latest: usize,
}

/// The items of the iterations that have ended.
#[derive(Debug, Default)]
pub(crate) struct Items(Mutex<Table>);

/// The state behind the lock of [`Items`].
#[derive(Debug, Default)]
pub(crate) struct Table {
    by_iteration: BTreeMap<u32, Arc<Item>>,
    archive: Option<Archive>,
    /// The login state of each user, by the user's number.
    pub(crate) readers: BTreeMap<u32, Reader>,
    /// Whether a write has been seen to be kept since users last logged in for the read-back.
    pub(crate) has_kept_since_logins: bool,
}

/// The older items, in temporary files. They are encrypted, because they hold the sessions of their users.
#[derive(Debug)]
struct Archive {
    key: SealingKey,
    /// For each iteration, where its item is in `encrypted_json`.
    handles: Spill<1>,
    /// The bytes of the items.
    encrypted_json: Spill<1>,
    /// The iteration and item that were read last. Judging one response needs the same item several times.
    cached: Option<(u32, Arc<Item>)>,
}

impl Archive {
    /// Returns `None` if the item cannot be serialized or encrypted.
    fn add(&mut self, iteration: u32, item: &Item) -> Option<()> {
        let encrypted_json = self.key.seal(serde_json::to_vec(item).ok()?)?;
        self.handles.set(
            iteration.into(),
            [self.encrypted_json.push_bytes(&encrypted_json)],
        );
        Some(())
    }

    fn get(&mut self, iteration: u32) -> Option<Arc<Item>> {
        if self
            .cached
            .as_ref()
            .is_none_or(|(cached_iteration, _)| *cached_iteration != iteration)
        {
            let [handle] = self.handles.get(iteration.into());
            let json = self.key.open(&self.encrypted_json.bytes(handle))?;
            self.cached = Some((iteration, Arc::new(serde_json::from_slice(&json).ok()?)));
        }
        self.cached.as_ref().map(|(_, item)| Arc::clone(item))
    }
}

/// The login state of one user during the read-back. An expired session can make an item look absent, so the user
/// may have to log in again before such a read counts.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    /// Its new session, if it has logged in again.
    pub(crate) session: Option<Session>,
    pub(crate) has_tried_login: bool,
    /// One of its reads was denied, or missed an item.
    pub(crate) needs_login: bool,
    /// One of its reads found an item, so its credentials work.
    pub(crate) has_seen_item: bool,
    /// A read of this round does not count yet, because the session may have expired. After the round, the user
    /// logs in again, unless another read has shown that the credentials work.
    pub(crate) needs_review: bool,
    /// The end of a round has dealt with [`Self::needs_review`].
    pub(crate) is_reviewed: bool,
    /// The read-back has paused since the user's last login, so the session may have expired in the meantime.
    pub(crate) has_paused_since_login: bool,
    /// From when on a stated lifetime may have ended a session that it reads with.
    pub(crate) login_end: Option<u64>,
    /// By step: when the latest read was sent that found its item with the current session.
    pub(crate) last_hits: BTreeMap<usize, u64>,
}

impl Items {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stores an item, if a write or delete of it was acknowledged.
    pub(crate) fn insert(&self, iteration: u32, user: u32, versions: Vec<Version>) {
        let is_acknowledged_effect = |version: &Version| version.is_acknowledged && version.effect.is_some();
        let Some(latest) = versions.iter().rposition(is_acknowledged_effect) else {
            return;
        };
        let item = Arc::new(Item {
            user,
            versions: versions.into(),
            latest,
        });
        let table = &mut *self.lock();
        table.by_iteration.insert(iteration, item);

        if table.by_iteration.len() > MAX_ITEMS_IN_MEMORY
            && let (Some(archive), Some(oldest)) = (&mut table.archive, table.by_iteration.first_entry())
            && archive.add(*oldest.key(), oldest.get()).is_some()
        {
            oldest.remove();
        }
    }

    /// Keeps all but the latest items in `directory`. Call it before the first is stored.
    pub(crate) fn archive_in(&self, directory: &Path, key: SealingKey) {
        self.lock().archive = Some(Archive {
            key,
            handles: Spill::new(directory),
            encrypted_json: Spill::new(directory),
            cached: None,
        });
    }

    /// Fails if a temporary file could not be read.
    pub(crate) fn verify(&self) -> tally_history::Result<()> {
        let table = self.lock();
        if let Some(archive) = &table.archive {
            archive.handles.verify()?;
            archive.encrypted_json.verify()?;
        }
        Ok(())
    }

    /// Removes all items, for an agent to hand them over.
    pub(crate) fn take(&self) -> BTreeMap<u32, Arc<Item>> {
        std::mem::take(&mut self.lock().by_iteration)
    }

    /// The item of an iteration; `None` while that is running, or if it had no acknowledged effect.
    pub(crate) fn get(&self, iteration: u32) -> Option<Arc<Item>> {
        let mut table = self.lock();
        let recent = table.by_iteration.get(&iteration).cloned();
        recent.or_else(|| table.archive.as_mut()?.get(iteration))
    }
}

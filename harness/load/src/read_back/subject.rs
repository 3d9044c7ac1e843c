//! What a read-back is about: one acknowledged write, its item, and the check that reads it.
//!
//! An item has a *version* for each request that may have changed it. The item of a plain `request` has one version, so
//! the same rules judge it and the steps of a scenario.

use std::collections::BTreeSet;
use std::sync::Arc;

use tally_config::Effect;
use tally_history::{Change, Found};
use tally_request::{CellType, Name, Values};

use crate::credential_names::is_credential_name;
use crate::recorder::{AckedWrite, Recorder};
use crate::requests::{BoundLoad, BoundLoads, BoundScenario, Item, ReadBackCheck, Session, Version};
use crate::scenario::read_back::item_variables;

/// The most names besides the latest under which an item is sought.
const MAX_OTHER_NAMES: usize = 8;

pub(super) struct Subject<'a> {
    pub(super) loads: &'a BoundLoads,
    pub(super) load: &'a BoundLoad,
    pub(super) scenario: Option<&'a BoundScenario>,
    pub(super) check: &'a ReadBackCheck,
    /// The write as it was known before this read.
    pub(super) write: AckedWrite,
    pub(super) item: Arc<Item>,
}

/// A version that makes a difference to one check.
pub(super) struct RelevantChange<'a> {
    /// Its index among the versions of the item.
    pub(super) index: usize,
    pub(super) version: &'a Version,
    pub(super) effect: Effect,
    /// Whether the check must show it.
    pub(super) is_certain: bool,
}

impl<'a> Subject<'a> {
    /// The write with this `index`, whose iteration has ended.
    pub(super) fn new(
        loads: &'a BoundLoads,
        recorder: &Recorder,
        check: &'a ReadBackCheck,
        index: u32,
    ) -> Self {
        let (write, captured) = recorder.acked(index);
        let position = write.position;
        let load = loads.load(position.load);
        let scenario = load.scenario.as_deref();
        let stored = scenario.and_then(|scenario| scenario.items.get(position.ordinal));
        let item = stored.unwrap_or_else(|| {
            let version = Version {
                n: position.n,
                step: position.ordinal as usize % load.request_count().max(1),
                effect: Some(Effect::Write),
                is_acknowledged: true,
                may_be_late: false,
                attempts: 1,
                span: (write.acked_at, write.acked_at),
                session: loads.values_with_capture(position, &captured, Session::of_request),
            };
            Arc::new(Item {
                user: 0,
                versions: Box::new([version]),
                latest: 0,
                key: (check.item_placeholders.contains(&Name::Captured)).then(|| captured.into()),
            })
        });
        Self {
            loads,
            load,
            scenario,
            check,
            write,
            item,
        }
    }

    /// Calls `use_values` with the values that read the item under its latest name.
    pub(super) fn with_values<T>(&self, use_values: impl FnOnce(&Values<'_>) -> T) -> T {
        let (loads, captured) = (self.loads, &self.item.versions[0].session.captured);
        loads.values_with_capture(self.write.position, captured, use_values)
    }

    /// The step of each version.
    pub(super) fn steps(&self) -> Vec<usize> {
        self.item.versions.iter().map(|version| version.step).collect()
    }

    /// The versions that write or delete the item as far as the check can tell, in order. There is at least one.
    pub(super) fn changes(&self) -> Vec<RelevantChange<'_>> {
        let (observed, versions) = (self.check.observed(), &self.item.versions);
        let changes = versions.iter().enumerate().filter_map(|(index, version)| {
            let known_effect = observed.effect(version.step, version.effect);
            // It may be an update that happened to send the same value in the rehearsal.
            let may_write = self.load.sets_compared_variable(version.step);
            let effect = known_effect.or(may_write.then_some(Effect::Write))?;
            // A receipt, for example, outlives the deletion of its order.
            let survives_delete =
                effect == Effect::Delete && observed.changes.get(&version.step) == Some(&Change::Unchanged);
            Some(RelevantChange {
                index,
                version,
                effect,
                is_certain: version.is_acknowledged && known_effect.is_some() && !survives_delete,
            })
        });
        changes.collect()
    }

    /// Whether any of its changes has this `effect`.
    pub(super) fn has_effect(&self, effect: Effect) -> bool {
        self.changes().iter().any(|change| change.effect == effect)
    }

    /// Whether the iteration would have left the item the same if this write had been lost.
    pub(super) fn is_overwritten(&self) -> bool {
        let last = self.changes().into_iter().rfind(|change| change.is_certain);
        last.is_some_and(|last| {
            let state = self.check.observed().state_after(&self.steps()[..=last.index]);
            let expects_miss = last.effect == Effect::Delete || state.is_some_and(Found::is_miss);
            let has_later_effect = self.item.versions[self.item.latest].n != self.write.position.n;
            has_later_effect || (expects_miss && self.has_effect(Effect::Write))
        })
    }

    /// Whether this write is the first of its item.
    pub(super) fn is_creation(&self) -> bool {
        self.item.versions[0].n == self.write.position.n
    }

    /// The key that the service gave to the item which this write created; none if a step may have deleted it since.
    pub(super) fn assigned_key(&self) -> Option<&str> {
        let is_kept = self.is_creation() && !self.has_effect(Effect::Delete);
        self.item.key.as_deref().filter(|_| is_kept)
    }

    /// The steps after the first that got a new id from the service without sending the item's own.
    pub(super) fn later_creations(&self) -> Vec<usize> {
        let Some(scenario) = self.scenario.filter(|_| self.item.versions.len() > 1) else {
            return Vec::new();
        };
        let mut keys = item_variables(self.loads, self.write.position.load, self.check);
        keys.retain(|key| scenario.key_variables.contains(key));
        let pairs = self.item.versions.windows(2).filter(|pair| {
            let (before, after) = (&pair[0], &pair[1]);
            let has_new_id = keys.iter().any(|key| {
                let [old, new] = [before, after].map(|version| &version.session.variables[*key]);
                old.kind() != CellType::Unset && old.text() != new.text()
            });
            has_new_id && after.is_acknowledged && after.effect.is_some() && self.load.lacks_id(after.step)
        });
        pairs.map(|pair| pair[1].step).collect()
    }

    /// A request at which the iteration may have ended, and after which the result of the check has never been seen.
    pub(super) fn unseen_request(&self) -> Option<&'a str> {
        let (steps, versions, observed) = (self.steps(), &self.item.versions, self.check.observed());
        let mut ends = versions.iter().rposition(|version| version.is_acknowledged)?..steps.len();
        let last = ends.find(|last| observed.state_after(&steps[..=*last]).is_none())?;
        (!self.check.is_trusted).then(|| self.load.line(steps[last]))
    }

    /// A session for each name besides the latest that the item has had, or may have got, since this write.
    pub(super) fn other_names(&self) -> Vec<Session> {
        let (item, position) = (&*self.item, self.write.position);
        let Some(scenario) = self.scenario.filter(|_| item.versions.len() > 1) else {
            return Vec::new();
        };
        let since_write = item.versions.iter().skip_while(|version| version.n != position.n);
        let writes = since_write.filter(|version| version.effect == Some(Effect::Write));

        let keys = item_variables(self.loads, position.load, self.check);
        let name = |version: &Version| {
            let cells = keys.iter().map(|key| &version.session.variables[*key]);
            let texts = cells.map(|cell| (cell.kind() != CellType::Unset).then(|| cell.text().to_owned()));
            texts.collect::<Option<Vec<String>>>()
        };
        // `None` stands for a name with an unset variable. Listing it as known skips such versions.
        let mut known_names = BTreeSet::from([None, name(&item.versions[item.latest])]);
        let renamed = writes.filter(|version| known_names.insert(name(version)));
        let sessions = renamed.map(|version| scenario.read_back_session_at(item, version));
        sessions.take(MAX_OTHER_NAMES).collect()
    }

    /// Whether a new login has changed what the check asks for. That happens if each login registers an account and
    /// captures its id. `names` are those of the variables.
    pub(super) fn has_login_changed_read(&self, names: &[String]) -> bool {
        self.with_values(|values| {
            let mut variables = names.iter().zip(values.variables).enumerate();
            variables.any(|(index, (name, current))| {
                let mut versions = self.item.versions.iter();
                (self.check.item_placeholders).contains(&Name::Variable(name.clone()))
                    && versions.all(|version| version.session.variables[index].text() != current.text())
                    && !is_credential_name(name)
            })
        })
    }
}

impl BoundLoad {
    /// Whether each iteration is one request that counts as a write.
    pub(super) fn is_single_write(&self) -> bool {
        self.scenario.as_ref().is_none_or(|scenario| {
            let steps = &scenario.spec.steps[scenario.spec.login.end..scenario.spec.teardown];
            matches!(steps, [only] if only.effect == Some(Effect::Write))
        })
    }

    pub(super) fn sets_compared_variable(&self, step: usize) -> bool {
        (self.scenario.as_ref()).is_some_and(|scenario| scenario.steps[step].sets_compared_variable)
    }

    pub(super) fn step_name(&self, step: usize) -> &str {
        (self.scenario.as_ref()).map_or("request", |scenario| &scenario.spec.steps[step].name)
    }
}

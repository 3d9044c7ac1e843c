//! What a read-back is about: one acknowledged write, its item, and the check that reads it.
//!
//! A plain `request` has one version, so the same rules judge it and the steps of a scenario.

use std::sync::Arc;

use tally_clients::Exchange;
use tally_config::Effect;
use tally_request::{Name, Values};

use super::claims::Claims;
use crate::credential_names::is_credential_name;
use crate::recorder::{AckedWrite, Recorder};
use crate::requests::table::Path;
use crate::requests::{BoundLoad, BoundLoads, BoundScenario, Item, ReadBackCheck, Session, Version};
use crate::scenario::read_back::was_valid_at;

/// The most names under which an item is sought.
const MAX_NAMES: usize = 8;

pub(super) struct Subject<'a> {
    pub(super) loads: &'a BoundLoads,
    pub(super) load: &'a BoundLoad,
    pub(super) scenario: Option<&'a BoundScenario>,
    pub(super) check: &'a ReadBackCheck,
    /// The write as it was known before this read.
    pub(super) write: AckedWrite,
    pub(super) item: Arc<Item>,
    /// The index of the write among the versions of `item`.
    pub(super) own: usize,
}

impl<'a> Subject<'a> {
    /// The write with this `index`, whose iteration has ended.
    pub(super) fn new(
        loads: &'a BoundLoads,
        recorder: &Recorder,
        check: &'a ReadBackCheck,
        index: u32,
    ) -> Self {
        let write = recorder.acked(index);
        let position = write.position;
        let load = loads.load(position.load);
        let scenario = load.scenario.as_deref();
        let stored = scenario.and_then(|scenario| scenario.items.get(position.ordinal));
        let item = stored.unwrap_or_else(|| {
            let step = position.ordinal as usize % load.request_count().max(1);
            let session = loads.values(position, Session::of_request);
            Arc::new(Item {
                user: 0,
                versions: Box::new([Version::acknowledged(
                    position.n,
                    step,
                    Some(Effect::Write),
                    session,
                )]),
                latest: 0,
            })
        });
        let own = item.versions.iter().position(|version| version.n == position.n);
        Self {
            loads,
            load,
            scenario,
            check,
            write,
            own: own.unwrap_or(item.latest),
            item,
        }
    }

    /// Calls `use_values` with the values that read the item under the name that this write gave it.
    pub(super) fn with_values<T>(&self, use_values: impl FnOnce(&Values<'_>) -> T) -> T {
        self.loads.values(self.write.position, use_values)
    }

    /// The claims of its iteration.
    pub(super) fn claims(&self) -> Claims<'_> {
        let table = &self.check.observed();
        let mut claims = Claims::new(self.load, (self.check, table), &self.item.versions);
        // Most reads are of a single write that is there, and can promise no more than that the check holds.
        claims.needs_details = self.item.versions.len() > 1;
        claims
    }

    /// The step and the number of its request.
    pub(super) fn request(&self) -> (usize, u32) {
        (self.item.versions[self.own].step, self.write.position.n)
    }

    /// Its step, and the steps of its iteration.
    pub(super) fn path(&self) -> (usize, Path) {
        let steps = self.item.versions.iter().map(|version| version.step);
        (self.item.versions[self.own].step, steps.collect())
    }

    /// Whether the check has been seen to work after the steps of its iteration.
    pub(super) fn is_check_known(&self) -> bool {
        let (table, path) = (self.check.observed(), self.path());
        path.1.iter().all(|step| table.steps.contains_key(step)) || table.found_paths.contains(&path)
    }

    /// A version for each name that the item has had, or may have got, since this write. The latest comes first, and the
    /// write's own last.
    pub(super) fn names(&self) -> Vec<usize> {
        let mut names = vec![self.own];
        if self.own + 1 < self.item.versions.len() && !self.check.key_variables.is_empty() {
            let claims = self.claims();
            for later in claims
                .of_item(self.own)
                .rev()
                .take_while(|later| *later > self.own)
            {
                let is_new = names
                    .iter()
                    .all(|name| claims.places[*name] != claims.places[later]);
                if is_new && names.len() < MAX_NAMES {
                    names.insert(names.len() - 1, later);
                }
            }
        }
        names
    }

    /// Whether its user's session was seen to work after `exchange`, and so cannot explain that.
    pub(super) fn was_session_valid(&self, exchange: &Exchange) -> bool {
        let (step, at) = (self.request().0, exchange.sent.last_byte_ns);
        (self.scenario).is_some_and(|scenario| was_valid_at(scenario, self.item.user, step, at))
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

    pub(super) fn is_in_conditional_loop(&self, step: usize) -> bool {
        let mut loops = self.scenario.iter().flat_map(|scenario| &scenario.program.loops);
        loops.any(|spec| spec.has_condition() && spec.steps.contains(&step))
    }

    pub(super) fn step_name(&self, step: usize) -> &str {
        (self.scenario.as_ref()).map_or("request", |scenario| &scenario.spec.steps[step].name)
    }
}

//! Reads the keys that a load is going to write, if every run uses the same ones and no mark tells their items apart. An item
//! that passes the check already would pass it again after the service has dropped the write.

use std::collections::{BTreeMap, BTreeSet};

use tally_history::Found;
use tally_request::CellType;
use tally_trial::TrialError;

use super::Rehearsal;
use super::item::Item;
use crate::empty_reply::Empty;
use crate::outcome;
use crate::read_back::Pace;
use crate::read_back::claims::key;
use crate::read_back::control::demands_absence;
use crate::read_back::doubts::{old_items, unread_keys};
use crate::requests::{Identity, RequestPosition, Session};
use crate::scenario::Steps;
use crate::scenario::walk::{Place, Walk};

/// The most keys that are read. They are spread evenly over a larger plan.
const MAX_KEYS: u64 = 10_000;
/// How many numbers are read for a load whose length depends on the service.
const UNPLANNED_KEYS: u64 = 100;

/// An iteration of the load whose item can be read before it is written.
struct PlannedKey {
    position: RequestPosition,
    /// The values of its first request.
    first: Session,
    /// The values that later steps will write to the same item. An earlier run has left the last of them.
    later: Vec<Session>,
}

impl Rehearsal<'_> {
    /// Notes a doubt in the table of each check that already holds for a planned key. Only the checks are tried whose keys have a
    /// number, or those whose keys have none, as `has_number` says.
    pub(super) fn read_planned_keys(&mut self, has_number: bool) -> Result<(), TrialError> {
        let (reader, load) = (self.reader, self.load);
        for index in 0..self.witnesses.len() {
            let (check, table) = (self.witnesses[index].check, &self.witnesses[index].table);
            let is_marked = has_number && table.returns_marks == Some(true);
            let is_planned = check.identity == (Identity::Planned { has_number }) && !is_marked;
            // An old item under the same key would count as a duplicate, whatever its marks.
            let is_counted =
                check.count.is_some() && check.has_planned_key && check.uses_number == has_number;
            if !(is_planned || is_counted) || check.is_same_for_all_writes {
                continue;
            }

            let keys = self.planned_keys(index, has_number);
            let wants_absence = |planned: &PlannedKey| {
                table.fails_for_old_item || demands_absence(load, check, &planned.first.values(&load.rows))
            };
            if keys.is_empty() && is_planned && check.may_meet_old_items {
                self.witnesses[index].table.doubts.push(unread_keys(check));
                continue;
            } else if keys.first().is_none_or(wants_absence) {
                continue;
            }
            // A user's random values depend on when it gets its turns. So they are not known yet, and any old item may have them.
            let is_unpredictable = load.scenario.is_some() && check.seeks_random_value;
            let old_item = std::cell::Cell::new(None);
            reader.transport.send(
                keys.len(),
                &|index, bytes| check.request.write(&keys[index].first.values(&load.rows), bytes),
                Pace::ALONE,
                &mut |reply| {
                    let planned = &keys[reply.sent.n as usize];
                    reader.record_read(check, planned.position, reply);
                    let holds = |session: &Session| match outcome::found(
                        check,
                        reply,
                        &session.values(&load.rows),
                        None,
                    )
                    .0
                    {
                        Found::Kept | Found::Doubled => true,
                        Found::Changed if is_counted => !outcome::looks_unwritten(check, reply),
                        Found::Changed | Found::Gone if is_unpredictable => {
                            !outcome::looks_unwritten(check, reply)
                        }
                        _ => false,
                    };
                    if Empty::of(&check.request, reply).is_none()
                        && (holds(&planned.first) || planned.later.iter().any(holds))
                    {
                        old_item.set(old_item.get().or(Some(planned.position.n)));
                    }
                },
                &|| old_item.get().is_some() || reader.cx.is_cancelled(),
            )?;

            if let Some(n) = old_item.get() {
                let table = &mut self.witnesses[index].table;
                table.has_old_items = true;
                table.doubts.push(old_items(
                    check,
                    &format!(" for iteration {n} of the load `{}`", load.name),
                ));
            }
        }
        Ok(())
    }

    /// The values of the planned iterations, as far as they name an item for the check with this index.
    fn planned_keys(&self, check: usize, has_number: bool) -> Vec<PlannedKey> {
        let (reader, load) = (self.reader, self.load);
        let count = match load.planned_iterations {
            0 if has_number => UNPLANNED_KEYS,
            0 => load.rows.count() as u64,
            // The loads of a trial share their numbers.
            _ if has_number => reader
                .loads
                .loads
                .iter()
                .map(|load| load.planned_iterations)
                .sum(),
            planned => planned,
        };
        let mut rows = BTreeSet::new();
        let ordinals = (0..count).step_by(count.div_ceil(MAX_KEYS).max(1) as usize);
        let ordinals = ordinals.filter(|ordinal| has_number || rows.insert(load.rows.index(*ordinal)));
        let keys = ordinals.filter_map(|ordinal| {
            let position = RequestPosition {
                load: self.load_index,
                ordinal: ordinal as u32,
                n: ordinal as u32,
            };
            let (step, mut later, first) = match Steps::of(reader.loads, self.load_index) {
                None => (0, Vec::new(), reader.loads.values(position, Session::of_request)),
                Some(steps) => {
                    let mut walk = Walk::of_iteration(steps, self.login.clone()?, position, BTreeMap::new());
                    let Place::Step(step) = walk.next(reader.transport, reader.cx) else {
                        return None;
                    };
                    (step, walk.later_sessions(step), walk.session)
                }
            };
            let item = Item::new(reader, position, None, self.timeout);
            let witness = &self.witnesses[check];
            later.retain(|session| key(witness.check, session) == key(witness.check, &first));
            let is_set = |variable: &usize| first.variables[*variable].kind() != CellType::Unset;
            let can_read =
                witness.knows_key(&item, step, &first) && witness.check.sent_variables.iter().all(is_set);
            can_read.then_some(PlannedKey {
                position,
                first,
                later,
            })
        });
        keys.collect()
    }
}

//! Detects ids that the service assigned twice, which can hide a lost write.
//!
//! For example, a store loses order 7 in a crash and gives the id 7 to the next order. A read-back check that looks
//! only at the id then finds both orders. Ids repeat rightly if the writes are upserts, or parts of one item, such as a cart.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};

use tally_history::{FaultRecord, Result, Spill};
use tally_request::{Cell, Name};

use super::{Pass, Reader, Subject, Writes, blame};
use crate::requests::{BoundLoads, ReadBackCheck};
use crate::scenario::read_back::reads_assigned_key;

/// Two writes that got the same id, as indices in the order of acknowledgement.
#[derive(Clone, Copy)]
struct Repeat<'a> {
    earlier: u32,
    later: u32,
    /// A fault between them.
    fault: Option<&'a FaultRecord>,
}

/// The writes with an id from the service.
struct AssignedIds {
    /// `[hash of the id, index of the write]`, the oldest first.
    rows: Spill<2>,
    /// The hashes that occur more than once, in order.
    repeated: Vec<u64>,
}

/// What may select the item of an upsert.
#[derive(Clone, Copy)]
enum Selector {
    Request,
    Row,
    User,
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

/// Whether `check` selects an item only by what the service assigned to it.
pub(super) fn reads_assigned_id(loads: &BoundLoads, load: u16, check: &ReadBackCheck) -> bool {
    let placeholders = &check.item_placeholders;
    let is_chosen_by_tally = |name: &Name| matches!(name, Name::Id | Name::Number | Name::Row(_));
    (placeholders.contains(&Name::Captured) || reads_assigned_key(loads, load, check))
        && !placeholders.iter().any(is_chosen_by_tally)
}

impl Subject<'_> {
    /// Whether the two writes agree in something that may select the item of an upsert.
    pub(super) fn may_upsert_same_item(&self, other: &Self) -> bool {
        let mut selectors = Selector::ALL.into_iter();
        selectors.any(|selector| {
            selector
                .of(self)
                .is_some_and(|value| selector.of(other) == Some(value))
        })
    }
}

impl Selector {
    const ALL: [Self; 3] = [Self::Request, Self::Row, Self::User];

    /// A hash of its value in the write that created the item; `None` if the load has no such thing.
    fn of(self, subject: &Subject<'_>) -> Option<u64> {
        let creation = &subject.item.versions[0];
        let values = creation.session.values(&subject.load.rows);
        match self {
            Self::Request => {
                let mut bytes = Vec::new();
                match subject.scenario {
                    Some(scenario) => scenario.steps[creation.step].request().write(&values, &mut bytes),
                    None => subject.loads.write(subject.write.position, &mut bytes),
                }
                Some(hash(bytes))
            }
            Self::Row => {
                (!values.row.is_empty()).then(|| hash(values.row.iter().map(Cell::text).collect::<Vec<_>>()))
            }
            Self::User => subject.load.has_login().then(|| subject.item.user.into()),
        }
    }
}

impl Reader<'_> {
    /// Records that the check proves nothing if two of the `found` writes got the same id, and the later may have taken the
    /// place of the earlier.
    pub(super) fn check_reuse(&self, pass: &Pass<'_>, found: &Writes) -> Result<()> {
        if !reads_assigned_id(self.loads, pass.load, pass.check) {
            return Ok(());
        }

        let mut rows = Spill::new(&self.recorder.writer.directory());
        for write in found.newest_first().rev() {
            if let Some(id) = self.subject(pass.check, write).assigned_key() {
                rows.push([hash(id), write.into()]);
            }
        }
        let repeated = rows.repeated();
        let mut ids = AssignedIds { rows, repeated };
        let repeat = self.first_suspicious_repeat(pass, &mut ids);
        ids.rows.verify()?;
        let Some(repeat) = repeat else { return Ok(()) };

        let [first, second] =
            [repeat.earlier, repeat.later].map(|write| self.recorder.acked(write).0.position.n);
        let when = (repeat.fault).map_or_else(String::new, |fault| format!("after `{}` ", fault.name));
        let detail = format!(
            "request {first} may be lost: {when}the service gave its id to request {second}, and the check `{}` cannot tell them apart",
            pass.check.name
        );
        self.fail_control(pass, first, detail);
        Ok(())
    }

    /// If ids repeat only across faults, the first such repeat. Otherwise the first without a fault whose writes look alike
    /// to the check, unless the writes are upserts.
    fn first_suspicious_repeat(&self, pass: &Pass<'_>, ids: &mut AssignedIds) -> Option<Repeat<'_>> {
        let mut latest_write_by_id = vec![None; ids.repeated.len()];
        let (mut across_fault, mut repeats_without_fault) = (None, false);
        for index in 0..ids.rows.end() {
            let [id, write] = ids.rows.get(index);
            let Ok(id_index) = ids.repeated.binary_search(&id) else {
                continue;
            };
            let later = write as u32;
            let Some(earlier) = latest_write_by_id[id_index].replace(later) else {
                continue;
            };

            let fault = self.fault_between(earlier, later);
            let repeat = Repeat {
                earlier,
                later,
                fault,
            };
            if fault.is_some() {
                across_fault.get_or_insert(repeat);
            } else if self.look_alike(pass, earlier, later) {
                let mut selectors = Selector::ALL.into_iter();
                let are_upserts = selectors.any(|selector| self.decides_id(pass, selector, ids));
                return (!are_upserts).then_some(repeat);
            } else {
                repeats_without_fault = true;
            }
        }
        across_fault.filter(|_| !repeats_without_fault)
    }

    pub(super) fn fault_between(&self, one: u32, other: u32) -> Option<&FaultRecord> {
        let [one, other] = [one, other].map(|write| self.recorder.acked(write).0.acked_at);
        self.faults.iter().find(|fault| {
            let begin = fault.effective.as_ref().map_or(u64::MAX, |effect| effect.at);
            one.min(other) <= blame::end(fault) && begin <= one.max(other)
        })
    }

    /// Whether the check compares a reply with the same values for both writes.
    fn look_alike(&self, pass: &Pass<'_>, one: u32, other: u32) -> bool {
        let compared = |write| {
            let subject = self.subject(pass.check, write);
            subject.with_values(|values| hash(pass.check.compared_values(values).collect::<Vec<_>>()))
        };
        !pass.check.compares_id_or_number && compared(one) == compared(other)
    }

    /// Whether the writes that share an id are exactly those that share a value of `selector`, as upserts do.
    fn decides_id(&self, pass: &Pass<'_>, selector: Selector, ids: &mut AssignedIds) -> bool {
        let value_of = |write| selector.of(&self.subject(pass.check, write as u32));
        let (mut value_by_id, mut id_by_value) = (BTreeMap::new(), BTreeMap::new());
        for index in 0..ids.rows.end() {
            let [id, write] = ids.rows.get(index);
            if ids.repeated.binary_search(&id).is_err() {
                continue;
            }
            let Some(value) = value_of(write) else {
                return false;
            };
            if *value_by_id.entry(id).or_insert(value) != value {
                return false;
            }
            id_by_value.insert(value, id);
        }

        (0..ids.rows.end()).all(|index| {
            let [id, write] = ids.rows.get(index);
            let shared_id = value_of(write).and_then(|value| id_by_value.get(&value));
            shared_id.is_none_or(|shared_id| *shared_id == id)
        })
    }
}

//! Finds the ids of a load's items that other requests of the experiment may have got too.
//!
//! For example, order 7 is lost or deleted, and the service gives the id 7 to an order of another load. A check that
//! looks only at the id then finds that order. A *rival* is a request that may create such an item. Only serial numbers are
//! at risk, because a service does not draw a random id twice.

use std::collections::BTreeSet;
use std::ops::Range;

use tally_config::Effect;
use tally_history::{Doubt, Result, Spill};
use tally_request::Name;

use super::control::serial_number;
use super::reuse::reads_assigned_id;
use super::{Pass, Reader, Subject, Writes, blame};
use crate::requests::{BoundLoad, ReadBackCheck};

/// The methods that create nothing (RFC 9110, section 9.2.1).
const SAFE_METHODS: [&str; 3] = ["GET ", "HEAD ", "OPTIONS "];
/// How many items are compared to see whether a check tells them apart.
const SAMPLED_ITEMS: usize = 64;

pub(super) const REMEDY: &str =
    "compare the response with a value that no other request sends, as in `json('$.title') == title`";

impl BoundLoad {
    /// The indices of the requests or steps that its iterations send.
    fn iteration_requests(&self) -> Range<usize> {
        match &self.scenario {
            Some(scenario) => scenario.spec.login.end..scenario.spec.teardown,
            None => 0..self.request_count(),
        }
    }

    /// Whether the request with this index captures the id by which a check reads its item back.
    pub(super) fn captures_id(&self, index: usize) -> bool {
        match &self.scenario {
            Some(scenario) => (scenario.steps[index].captures.iter())
                .any(|(variable, _)| scenario.key_variables.contains(variable)),
            None => (self.read_backs.iter()).any(|check| check.item_placeholders.contains(&Name::Captured)),
        }
    }

    /// Whether `step` does not say which item it means, although the service names them. It may then create one.
    pub(super) fn lacks_id(&self, step: usize) -> bool {
        (self.scenario.as_ref()).is_some_and(|scenario| !scenario.steps[step].sends_key)
    }

    fn may_create(&self) -> bool {
        let count = (self.scenario.as_ref()).map_or(self.request_count(), |scenario| scenario.steps.len());
        (0..count).any(|index| !SAFE_METHODS.iter().any(|safe| self.line(index).starts_with(safe)))
    }
}

impl Subject<'_> {
    /// The serial number that the service gave to the item, if it gave one.
    fn serial_id(&self) -> Option<u32> {
        self.item.key.as_deref()?.lines().find_map(serial_number)
    }

    /// Whether the item may have been deleted, and its id then assigned again.
    pub(super) fn may_have_freed_id(&self) -> bool {
        self.has_effect(Effect::Delete) && self.serial_id().is_some()
    }
}

impl Reader<'_> {
    /// Whether `check` may take the item of a rival for one of `writes` that was deleted. Tally cannot know what a request
    /// creates, so any of another load counts, unless its method is safe.
    pub(super) fn may_find_rival_item(&self, load: u16, check: &ReadBackCheck, writes: &Writes) -> bool {
        let mut loads = (0..).zip(&self.loads.loads);
        let has_rival = loads.any(|(index, other)| index != load && other.may_create())
            || !self.rivals(load, check).is_empty();
        has_rival && self.confuses_items(load, check, writes)
    }

    /// Records a doubt if a rival may have taken the place of one of the `found` writes. Only those to the same endpoint
    /// count, because other kinds of item rightly have the same ids.
    pub(super) fn check_rivals(&self, pass: &Pass<'_>, found: &Writes) -> Result<()> {
        let rivals = self.rivals(pass.load, pass.check);
        let checks = &self.loads.load(pass.load).read_backs;
        let is_confused = |check| self.confuses_items(pass.load, check, found);
        if rivals.is_empty() || !checks.iter().all(is_confused) {
            return Ok(());
        }

        let is_unrecorded = |(load, index): &&(u16, usize)| !self.loads.load(*load).captures_id(*index);
        let unrecorded = rivals.iter().find(is_unrecorded);
        let rival = match unrecorded.filter(|_| self.has_serial_id_before_fault(pass, found)) {
            Some((load, _)) => Some(*load),
            None => self.load_with_repeated_id(pass, found, &rivals)?,
        };
        self.note_doubt(rival.map(|rival| {
            let cause = format!(
                "the service may have given the ids of lost writes to other items of the load `{}`, and the check `{}` cannot tell them apart",
                self.loads.load(rival).name,
                pass.check.name
            );
            Doubt::new(cause, REMEDY)
        }));
        Ok(())
    }

    /// The other requests with the request line of one that creates the items of `load`, and the steps that were seen to take a
    /// freed id, as indices of load and request. A line that `check` has too, such as `POST /graphql`, does not say what is created.
    fn rivals(&self, load: u16, check: &ReadBackCheck) -> Vec<(u16, usize)> {
        let own = self.loads.load(load);
        let creations = own.iteration_requests().filter(|index| own.captures_id(*index));
        let mut endpoints: BTreeSet<&str> = creations.map(|index| own.line(index)).collect();
        endpoints.remove(check.line.as_str());

        let observed_steps = check.observed().steps_taking_freed_id.clone();
        let mut requests: Vec<_> = observed_steps.into_iter().map(|step| (load, step)).collect();
        for (other_index, other) in (0..).zip(&self.loads.loads) {
            for index in other.iteration_requests() {
                let is_own_creation = other_index == load && own.captures_id(index);
                if !is_own_creation && endpoints.contains(other.line(index)) {
                    requests.push((other_index, index));
                }
            }
        }
        requests
    }

    /// Whether a step of `load` may create an item that passes `check` in place of the iteration's own. A value that is unique to
    /// the iteration, such as `id`, does not tell these two apart.
    fn has_look_alike_step(&self, load: u16, check: &ReadBackCheck) -> bool {
        let Some(scenario) = &self.loads.load(load).scenario else {
            return false;
        };
        let has_taken_id = !check.observed().steps_taking_freed_id.is_empty();
        has_taken_id
            || self.rivals(load, check).into_iter().any(|(rival, step)| {
                rival == load
                    && !scenario.steps[step].compared_in_request.is_empty()
                    && !scenario.steps[step].sends_key
            })
    }

    /// Whether `check` reads items by assigned ids, and compares nothing else that tells each of `writes` from all other items.
    fn confuses_items(&self, load: u16, check: &ReadBackCheck, writes: &Writes) -> bool {
        if !reads_assigned_id(self.loads, load, check) {
            return false;
        }
        if self.has_look_alike_step(load, check) {
            return true;
        }
        if check.compares_id_or_number {
            return false;
        }
        let subjects = writes.newest_first().map(|write| self.subject(check, write));
        let mut seen = BTreeSet::new();
        subjects
            .filter(Subject::is_creation)
            .take(SAMPLED_ITEMS)
            .any(|subject| {
                let key = subject.item.key.as_deref().unwrap_or_default();
                let compared: Vec<String> = subject.with_values(|values| {
                    let others = check
                        .compared_values(values)
                        .filter(|value| key.lines().all(|id| id != *value));
                    others.map(str::to_owned).collect()
                });
                compared.is_empty() || !seen.insert(compared)
            })
    }

    /// Whether the oldest of the `found` writes has a serial id, and a fault may have lost it.
    fn has_serial_id_before_fault(&self, pass: &Pass<'_>, found: &Writes) -> bool {
        found.newest_first().next_back().is_some_and(|oldest| {
            let subject = self.subject(pass.check, oldest);
            let mut faults = self.faults.iter().filter(|fault| fault.effective.is_some());
            subject.serial_id().is_some() && faults.any(|fault| subject.write.acked_at <= blame::end(fault))
        })
    }

    /// A load among `rivals` that captured the id of an earlier one of the `found` writes, unless the writes are upserts.
    fn load_with_repeated_id(
        &self,
        pass: &Pass<'_>,
        found: &Writes,
        rivals: &[(u16, usize)],
    ) -> Result<Option<u16>> {
        // A rival's write is seen through a check of its own load.
        let subject_of = |write| {
            let load = self.recorder.acked(write).0.position.load;
            let mut checks = self.loads.load(load).read_backs.iter();
            let check = checks.find(|check| reads_assigned_id(self.loads, load, check))?;
            Some(self.subject(check, write))
        };
        let mut writes: Writes = (self.recorder)
            .newest_writes(|write| {
                let load = write.position.load;
                load != pass.load && rivals.iter().any(|(rival, _)| *rival == load)
            })
            .collect();
        writes.add_all(found);

        // `[id, index of the write]`, the oldest first.
        let mut rows = Spill::<2>::new(&self.recorder.writer.directory());
        for write in writes.newest_first().rev() {
            let is_relevant = |subject: &Subject<'_>| match subject.write.position.load {
                load if load == pass.load => subject.assigned_key().is_some(),
                load => subject.is_creation() && rivals.contains(&(load, subject.item.versions[0].step)),
            };
            if let Some(id) = subject_of(write)
                .filter(is_relevant)
                .and_then(|subject| subject.serial_id())
            {
                rows.push([id.into(), write.into()]);
            }
        }

        let repeated = rows.repeated();
        let mut own_write_by_id = vec![None; repeated.len()];
        let mut suspect = None;
        for index in 0..rows.end() {
            let [id, write] = rows.get(index);
            let (Ok(id_index), later) = (repeated.binary_search(&id), write as u32) else {
                continue;
            };
            let load = self.recorder.acked(later).0.position.load;
            if load == pass.load {
                own_write_by_id[id_index] = Some(later);
            } else if let Some(earlier) = own_write_by_id[id_index] {
                let pair = subject_of(earlier).zip(subject_of(later));
                let is_upsert = self.fault_between(earlier, later).is_none()
                    && pair.is_some_and(|(own, other)| own.may_upsert_same_item(&other));
                if is_upsert {
                    suspect = None;
                    break;
                }
                suspect.get_or_insert(load);
            }
        }
        rows.verify()?;
        Ok(suspect)
    }
}

/// Why a deleted item that seems to be back proves nothing, if [`Reader::may_find_rival_item`].
pub(super) fn doubt(check: &ReadBackCheck) -> Doubt {
    let cause = format!(
        "a deleted item seems to be back, but the service may have given its id to an item of another load or step, and the check `{}` cannot tell them apart",
        check.name
    );
    Doubt::new(cause, REMEDY)
}

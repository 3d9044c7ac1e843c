//! Runs the rehearsal, to learn which requests create, change or delete what the check reads. Nothing then has to be
//! guessed from a request's method or path.
//!
//! Tally sends a few extra iterations, one request at a time, and reads the item after each request. These iterations
//! have numbers, ids and data rows that the load does not use.

mod item;
mod planned_keys;
mod relation;
mod witness;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use tally_clients::Exchange;
use tally_config::{Effect, REHEARSED_ITERATIONS, REHEARSED_REQUESTS};
use tally_history::{
    Cause, Change, Completion, Doubt, ExtraRequest, Found, Op, Outcome, Purpose, RequestRecord, Timing,
    TrialTime,
};
use tally_request::Values;
use tally_trial::TrialError;

use self::item::Item;
use self::witness::Witness;
use super::control::UNWRITTEN_NUMBER;
use super::doubts::{never_worked, unmarked_load_doubt};
use super::{Pace, Reader};
use crate::empty_reply::Empty;
use crate::outcome;
use crate::requests::table::{Entry, Fact, is_unseen};
use crate::requests::{BoundLoad, ReadBackCheck, RequestPosition, Session, Version};
use crate::scenario::Steps;
use crate::scenario::walk::{Place, Walk};

/// How many iterations are repeated because a check did not show what it should. A broken service may lose some writes without
/// any fault, and an update may happen to send the value that the item has.
const MAX_RETRIES: usize = 4;
/// The pause before an iteration is repeated for a busy service.
const BACK_OFF: Duration = Duration::from_millis(200);

/// How an iteration ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ending {
    Completed,
    /// A request failed for a reason that may be temporary, such as a rate limit or an expired login.
    Retryable,
    /// A request was refused, or the flow could not go on.
    Refused,
    /// No further iteration can be sent.
    Aborted,
}

/// What a second rehearsal, after the load, has shown of one check.
#[derive(Clone, Copy, Debug)]
pub(super) struct Encore {
    /// Whether a new item behaves as in the first; none if no write was acknowledged.
    pub(super) works: Option<bool>,
    /// The listing that the check reads got longer than it has ever been.
    pub(super) has_grown: bool,
}

/// The rehearsal of one load.
struct Rehearsal<'a> {
    reader: &'a Reader<'a>,
    load_index: u16,
    load: &'a BoundLoad,
    /// How long to read again while no reply says anything about the item.
    timeout: Duration,
    /// For each check, what it has detected so far.
    witnesses: Vec<Witness<'a>>,
    /// The user of a scenario.
    user: Option<u32>,
    /// That user's session, once it has logged in.
    login: Option<Session>,
    /// How often each branch of a choice has been taken.
    branches: BTreeMap<usize, u32>,
    succeeded_steps: BTreeSet<usize>,
    /// The latest failure of each step of an inferred scenario: its request and the response.
    failures: BTreeMap<usize, String>,
    /// The requests so far, apart from the reads.
    steps_sent: usize,
}

impl Reader<'_> {
    /// Rehearses every load that has a read-back or is inferred, and stores what the checks saw. Returns why the trial should not
    /// begin, if an inferred step never worked, or a check never held or knows its items by no mark. A read is repeated for `timeout` while no reply says anything about the item.
    ///
    /// # Errors
    /// If requests cannot be sent at all.
    pub fn rehearse(&self, timeout: Duration) -> Result<Option<Doubt>, TrialError> {
        let (mut doubt, mut wrong_guesses) = (None, Vec::new());
        for (index, load) in (0..).zip(&self.loads.loads) {
            // All inferred loads are tried, so that their user learns of every wrong guess at once.
            if !load.is_inferred() && (load.read_backs.is_empty() || doubt.is_some()) {
                continue;
            }

            let mut rehearsal = Rehearsal::new(self, index, None, timeout);
            // If the load changes items that exist already, an unused number may name none.
            let has_old_items = rehearsal.read_old_item()?;
            // The rehearsal may write one of the load's rows, but none of its numbers.
            rehearsal.read_planned_keys(false)?;
            let has_tried_all_writes = if load.is_rehearsed {
                rehearsal.run()?
            } else {
                false
            };
            rehearsal
                .witnesses
                .iter_mut()
                .for_each(Witness::forget_if_misled_by_numbers);
            doubt = doubt.or_else(|| {
                rehearsal
                    .witnesses
                    .iter()
                    .find_map(|witness| witness.harm.clone())
            });
            if has_tried_all_writes && !has_old_items && !self.cx.is_cancelled() {
                doubt = doubt.or_else(|| rehearsal.witnesses.iter().find_map(Witness::never_held));
            }
            let failures = std::mem::take(&mut rehearsal.failures).into_iter();
            let failures = failures.filter(|(step, _)| !rehearsal.succeeded_steps.contains(step));
            wrong_guesses
                .extend(failures.map(|(step, how)| (format!("{}.{}", load.name, load.step_name(step)), how)));
            if doubt.is_none() {
                rehearsal.read_planned_keys(true)?;
            }
            let has_held = rehearsal.witnesses.iter().all(|witness| witness.has_held);
            rehearsal.publish();
            doubt = doubt.or_else(|| unmarked_load_doubt(load).filter(|_| has_held));
        }

        let doubt = never_worked(&wrong_guesses).or(doubt);
        self.note_doubt(doubt.clone());
        self.store_rehearsal();
        Ok(doubt)
    }

    /// Rehearses the flows that could not be rehearsed before the load. Without that, nothing says what their steps do to each other.
    pub(super) fn rehearse_late(&self, timeout: Duration) -> Result<(), TrialError> {
        for (index, load) in (0..).zip(&self.loads.loads) {
            let is_unknown = |check: &ReadBackCheck| check.observed().steps.is_empty();
            let has_writes = || {
                (self.recorder.newest_writes(|write| write.position.load == index))
                    .next()
                    .is_some()
            };
            if load.is_single_write()
                || !load.read_backs.iter().all(is_unknown)
                || !has_writes()
                || load.was_rehearsed_late.swap(true, Ordering::Relaxed)
            {
                continue;
            }
            let mut rehearsal = Rehearsal::new(self, index, None, timeout);
            rehearsal.run()?;
            (rehearsal.witnesses.iter_mut()).for_each(Witness::forget_if_misled_by_numbers);
            // A check that no longer works shows nothing about the steps.
            if rehearsal.witnesses.iter().all(|witness| witness.has_held) {
                rehearsal.publish();
            }
        }
        Ok(())
    }

    /// Rehearses `load` once more, as `user`, to see whether the check with this index still works.
    pub(super) fn rehearse_again(
        &self,
        load: u16,
        check: u16,
        user: Option<u32>,
        timeout: Duration,
    ) -> Result<Encore, TrialError> {
        // This rehearsal is not published: after the faults, the service may no longer work correctly.
        let mut rehearsal = Rehearsal::new(self, load, user, timeout);
        let has_tried_all_writes = rehearsal.run()?;
        let witness = &rehearsal.witnesses[usize::from(check)];
        let (first, second) = (witness.check.observed(), &witness.table);
        let hides = |entry: &Entry| {
            entry
                .flips
                .values()
                .any(|flips| flips.get(&Fact::Shown) == Some(&false))
        };
        let is_same_delete = |(step, entry): (&usize, &Entry)| {
            let again = second
                .steps
                .get(step)
                .filter(|again| again.change == Some(Change::Delete));
            again.is_none_or(|again| hides(again) == hides(entry))
        };
        let works = witness.has_held && first.steps.iter().all(is_same_delete);
        Ok(Encore {
            works: (witness.has_held || has_tried_all_writes).then_some(works),
            has_grown: second.longest_listing > first.longest_listing,
        })
    }

    /// Sends one request; none if the trial was cancelled first.
    pub(super) fn send_one(&self, request: &[u8]) -> Result<Option<Exchange>, TrialError> {
        let mut answered = None;
        self.transport.send(
            1,
            &|_, bytes| bytes.extend_from_slice(request),
            Pace::ALONE,
            &mut |exchange| answered = Some(exchange.clone()),
            &|| self.cx.is_cancelled(),
        )?;
        Ok(answered)
    }

    /// Sends and records the read of `check` for the item with these `values`, which request `position` has written.
    fn read_extra(
        &self,
        check: &ReadBackCheck,
        position: RequestPosition,
        values: &Values<'_>,
    ) -> Result<Option<Exchange>, TrialError> {
        let mut request = Vec::new();
        check.request.write(values, &mut request);
        let exchange = self.send_one(&request)?;
        if let Some(exchange) = &exchange {
            self.record_read(check, position, exchange);
        }
        Ok(exchange)
    }

    fn record_read(&self, check: &ReadBackCheck, position: RequestPosition, exchange: &Exchange) {
        let status = (exchange.response.as_ref()).map(|response| check.request.status(response));
        let outcome = match status {
            Some(status) if !status.leaves_existence_unknown() => Outcome::Ok,
            _ => Outcome::Unknown,
        };
        let op = Op::new(position.n.into(), position.load, &check.line, TrialTime::START);
        let done = Completion::new(outcome, status, Timing::default());
        self.record_extra(position, RequestRecord { op, done });
    }

    /// Records a request of the rehearsal in the history, apart from the measured requests.
    fn record_extra(&self, position: RequestPosition, mut request: RequestRecord) {
        // Before the load, the trial's clock stands at zero.
        request.op.id = position.n.into();
        request.op.intended = TrialTime(self.cx.now());
        request.done.timing = Timing::default();
        request.done.needs_read_back = false;
        let extra = ExtraRequest {
            purpose: Purpose::Rehearsal,
            request,
        };
        self.recorder.writer.write(|writer| writer.extra_request(&extra));
    }
}

impl<'a> Rehearsal<'a> {
    fn new(reader: &'a Reader<'a>, load_index: u16, user: Option<u32>, timeout: Duration) -> Self {
        let load = reader.loads.load(load_index);
        Self {
            reader,
            load_index,
            load,
            timeout,
            witnesses: load.read_backs.iter().map(Witness::new).collect(),
            user,
            login: None,
            branches: BTreeMap::new(),
            succeeded_steps: BTreeSet::new(),
            failures: BTreeMap::new(),
            steps_sent: 0,
        }
    }

    /// Reads the item that the load's first request will change. Returns whether it exists.
    fn read_old_item(&mut self) -> Result<bool, TrialError> {
        let (reader, loads) = (self.reader, self.reader.loads);
        let position = RequestPosition {
            load: self.load_index,
            ordinal: 0,
            n: 0,
        };
        let mut item_exists = false;
        for witness in &mut self.witnesses {
            let check = witness.check;
            if self.load.scenario.is_some() || !check.item_may_predate_load() {
                continue;
            }
            let found = loads.values(position, |values| {
                let reply = reader.read_extra(check, position, values)?;
                let reply = reply.filter(|reply| Empty::of(&check.request, reply).is_none());
                Ok::<_, TrialError>(reply.map(|reply| outcome::found(check, &reply, values, None).0))
            })?;
            witness.table.fails_for_old_item = found == Some(Found::Changed);
            item_exists |= matches!(found, Some(Found::Kept | Found::Changed));
        }
        Ok(item_exists)
    }

    /// Sends iterations until they have shown all that they can. Returns whether every request with an effect had its chance to
    /// make the checks hold.
    fn run(&mut self) -> Result<bool, TrialError> {
        let mut has_completed = false;
        let mut retries = 0;
        for iteration in 0..REHEARSED_ITERATIONS {
            let Some(position) = self.next_position() else {
                break;
            };
            let branches_before = self.branches.clone();
            let ending = match Steps::of(self.reader.loads, self.load_index) {
                Some(steps) => self.send_steps(steps, position)?,
                None => self.send_request(position)?,
            };
            has_completed |= ending == Ending::Completed;
            if ending == Ending::Aborted || self.reader.cx.is_cancelled() {
                break;
            }

            let has_untried_paths =
                self.branches.values().any(|taken| *taken == 0) || iteration + 1 < self.load.request_count();
            if has_untried_paths && ending != Ending::Retryable {
                continue;
            }
            let is_done = ending == Ending::Refused || (ending == Ending::Completed && self.has_seen_all());
            if is_done || retries == MAX_RETRIES {
                break;
            }
            retries += 1;
            if ending == Ending::Retryable {
                // The retry takes the same branches, with a new login.
                self.branches = branches_before;
                self.login = None;
                self.reader
                    .transport
                    .sleep(BACK_OFF, &|| self.reader.cx.is_cancelled());
            }
        }
        self.load.extra_logins.add(0, has_completed);
        Ok(has_completed
            && self
                .writing_steps()
                .all(|step| self.succeeded_steps.contains(&step)))
    }

    /// The steps that declare an effect, or all requests of a load without steps.
    fn writing_steps(&self) -> impl Iterator<Item = usize> {
        let steps = self
            .load
            .scenario
            .iter()
            .flat_map(|scenario| &scenario.spec.steps);
        let declared = steps
            .enumerate()
            .filter_map(|(index, step)| step.effect.map(|_| index));
        // Only one of the two has elements.
        declared.chain(0..self.load.request_count())
    }

    /// Whether every check is satisfied, and has seen every step that writes or sets a value which it compares.
    fn has_seen_all(&self) -> bool {
        let sightings = |step| self.witnesses.iter().map(move |witness| witness.table.sees(step));
        let updates =
            (self.succeeded_steps.iter().copied()).filter(|step| self.load.sets_compared_variable(*step));
        self.witnesses.iter().all(Witness::is_satisfied)
            && !self
                .writing_steps()
                .chain(updates)
                .any(|step| is_unseen(sightings(step)))
    }

    /// The position of the next iteration; none if the load needs all its rows, or if its writes must all be in its history.
    fn next_position(&self) -> Option<RequestPosition> {
        let load = self.load;
        if !load.allows_extra_writes {
            return None;
        }

        let earlier_iterations = load.extra_iterations.fetch_add(1, Ordering::Relaxed);
        // With a login, rows belong to users, and every iteration has the same one.
        let ordinal = if load.has_login() {
            load.rows.last_ordinal() - earlier_iterations
        } else {
            load.rows.spare_ordinal(earlier_iterations)?
        };
        // The two largest numbers are reserved for reading items that were never written.
        let offset = 2 + self.reader.loads.extra_numbers.fetch_add(1, Ordering::Relaxed);
        Some(RequestPosition {
            load: self.load_index,
            ordinal,
            n: UNWRITTEN_NUMBER as u32 - offset,
        })
    }

    /// Rehearses one iteration of a load without steps.
    fn send_request(&mut self, position: RequestPosition) -> Result<Ending, TrialError> {
        let loads = self.reader.loads;
        let step = self.load.request_index(position);
        let mut item = Item::new(self.reader, position, None, self.timeout);
        let values = loads.values(position, Session::of_request);
        for witness in &mut self.witnesses {
            witness.begin_item();
            witness.read_before(&item, step, &values)?;
        }

        let mut request = Vec::new();
        loads.write(position, &mut request);
        let Some(exchange) = self.reader.send_one(&request)? else {
            return Ok(Ending::Aborted);
        };
        let record = outcome::complete(loads, position, &exchange);
        let done = record.done.clone();
        self.reader.record_extra(position, record);
        if !done.is_acknowledged() {
            return Ok(ending_of(&done));
        }

        item.add(
            Version::acknowledged(position.n, step, Some(Effect::Write), values),
            &done,
            loads.as_sent(position),
        );
        self.succeeded_steps.insert(step);
        for witness in &mut self.witnesses {
            witness.read_after(&mut item)?;
        }
        Ok(Ending::Completed)
    }

    /// Rehearses one iteration of a scenario.
    fn send_steps(&mut self, steps: Steps<'a>, position: RequestPosition) -> Result<Ending, TrialError> {
        let reader = self.reader;
        let Some((user, login)) = self.log_in(steps, position)? else {
            return Ok(Ending::Aborted);
        };
        let mut walk = Walk::of_iteration(steps, login, position, std::mem::take(&mut self.branches));
        let mut item = Item::new(
            reader,
            position,
            self.load.has_login().then_some(user),
            self.timeout,
        );
        self.witnesses.iter_mut().for_each(Witness::begin_item);

        let ending = loop {
            let step = match walk.next(reader.transport, reader.cx) {
                Place::Step(_) if self.steps_sent == REHEARSED_REQUESTS => break Ending::Aborted,
                Place::Step(step) => step,
                Place::End => break Ending::Completed,
                Place::Stuck => break Ending::Refused,
            };
            let effect = walk.declared_effect(step);
            if effect.is_some() || !item.versions.is_empty() {
                for witness in &mut self.witnesses {
                    witness.read_before(&item, step, &walk.session)?;
                }
            }

            self.steps_sent += 1;
            let Some((record, goes_on)) = walk.send(step, position.load, reader.transport)? else {
                break Ending::Aborted;
            };
            let done = record.done.clone();
            reader.record_extra(position, record);
            let has_ended = !goes_on || (effect.is_some() && !done.is_acknowledged());
            if self.load.is_inferred() && (has_ended || done.cause.is_some()) {
                self.failures.insert(step, walk.last_exchange(&done));
                if !has_ended {
                    continue;
                }
            }
            if has_ended {
                break ending_of(&done);
            }

            self.succeeded_steps.insert(step);
            // This step cannot have changed the item: there is none yet, or the request was refused.
            if effect.is_none() && (item.versions.is_empty() || done.is_refused()) {
                continue;
            }
            item.add(
                Version::acknowledged(position.n, step, effect, walk.session.clone()),
                &done,
                walk.as_sent(step),
            );
            for witness in &mut self.witnesses {
                witness.read_after(&mut item)?;
            }
            if let Some(login) = item.take_new_login() {
                walk.adopt_login(login);
                self.login = Some(login.clone());
            }
        };
        self.branches = walk.into_branches();
        Ok(ending)
    }

    /// Returns the user's number and session, after logging in if necessary. A user that the load does not have is
    /// tried first, because a login may register an account. If that fails, the account of the load's first user is
    /// tried.
    fn log_in(
        &mut self,
        steps: Steps<'a>,
        position: RequestPosition,
    ) -> Result<Option<(u32, Session)>, TrialError> {
        let load = self.load;
        let candidates = match self.user {
            Some(user) => vec![user],
            None if !load.has_login() => vec![position.ordinal],
            // The rows can run out, so only one that the load leaves over may be used.
            None if load.rows.single_use_count().is_some() => Vec::from_iter(load.rows.spare_ordinal(0)),
            None => vec![position.ordinal, 0],
        };
        for user in candidates {
            if self.login.is_none() {
                let record = &mut |request| self.reader.record_extra(position, request);
                self.login = Walk::log_in(
                    steps,
                    (position.load, user),
                    self.reader.transport,
                    self.reader.cx,
                    record,
                )?;
            }
            if let Some(login) = &self.login {
                self.user = Some(user);
                return Ok(Some((user, login.clone())));
            }
        }
        Ok(None)
    }

    /// Stores the tables in the checks, where the later read-backs use them.
    fn publish(self) {
        for witness in self.witnesses {
            let check = witness.check;
            *check.observed() = witness.into_table();
        }
        if let Some(scenario) = &self.load.scenario {
            let changes_nothing = |step: &usize| {
                let is_harmless =
                    |check: &ReadBackCheck| check.observed().steps.get(step).is_some_and(Entry::is_harmless);
                !scenario.steps[*step].sets_compared_variable && self.load.read_backs.iter().all(is_harmless)
            };
            let steps = self.succeeded_steps.iter().copied().filter(changes_nothing);
            scenario.harmless_steps.get_or_init(|| steps.collect());
        }
    }
}

/// How an iteration ends whose request did not succeed.
fn ending_of(done: &Completion) -> Ending {
    match done.status {
        // Each further try would take a whole timeout.
        None if done.cause == Some(Cause::Timeout) => Ending::Aborted,
        Some(status) if !status.leaves_existence_unknown() && !status.may_be_temporary() => Ending::Refused,
        _ => Ending::Retryable,
    }
}

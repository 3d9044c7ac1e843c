//! Fills the table of one check. After each step of a rehearsed iteration, it evaluates all claims so far, and notes
//! which of their facts the step has flipped.

mod entries;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tally_clients::Exchange;
use tally_config::Effect;
use tally_history::{Doubt, Found};
use tally_request::CellType;
use tally_trial::TrialError;

use super::item::Item;
use super::relation::is_about;
use crate::empty_reply::Empty;
use crate::outcome::{self, operands};
use crate::read_back::claims::{Claims, Row, key};
use crate::read_back::control::UNWRITTEN_NUMBER;
use crate::read_back::doubts::{MARK_REMEDY, never_held};
use crate::read_back::{familiar, listing};
use crate::requests::sample_replies::holds_only_if_absent;
use crate::requests::table::{Entry, Fact, Flips, Path, Table};
use crate::requests::{Identity, ReadBackCheck, Session, Version};

/// The wait for a change that has already failed to appear within the check's `within` once.
const SHORT_WAIT: Duration = Duration::from_millis(200);
/// How often a check waits to see whether a step without an `effect` changes the item some time later. After that it waits only for
/// steps whose method may change something.
const MAX_IDLE_WAITS: u32 = 3;
/// How many of an iteration's newest places are read after each step, besides its first. A loop can make many.
const MAX_RECENT_PLACES: usize = 4;

/// What the check has seen of the current iteration.
#[derive(Debug, Default)]
struct View {
    /// The latest reply for each place.
    replies: BTreeMap<usize, Exchange>,
    /// The reply for the place that the next step is about to write for the first time.
    unwritten: Option<Exchange>,
    /// The kind of reply for the first item before it was written, if that was empty.
    missing: Option<Empty>,
    /// The steps so far that may have changed something.
    path: Path,
    /// That path before each version.
    paths: BTreeMap<usize, Path>,
    /// What each clause has read so far, by item.
    values: BTreeMap<usize, BTreeSet<(usize, Vec<String>)>>,
    /// The items that a step has removed.
    removed: BTreeSet<usize>,
    has_held: bool,
    /// The state is unknown, so later steps show nothing.
    is_blind: bool,
}

/// A write after which the check did not hold.
struct Failure {
    doubt: Doubt,
    /// The check had held before, or shows an item of this write that fails it.
    is_contradiction: bool,
    /// Steps that came before the write cannot explain it: it made a new item, or the check had held.
    is_own: bool,
}

/// Follows one check through a rehearsal.
pub(super) struct Witness<'a> {
    pub(super) check: &'a ReadBackCheck,
    pub(super) table: Table,
    view: View,
    /// See [`MAX_IDLE_WAITS`].
    idle_waits: u32,
    /// An item has been read that was not written.
    has_read_unwritten: bool,
    /// Changes may take time to appear.
    may_lag: bool,
    /// The check has held after at least one step.
    pub(super) has_held: bool,
    /// By step, and the steps before it.
    failures: BTreeMap<(usize, Path), Failure>,
    /// The steps at or after which the check has held for their item, each with the paths that led to it.
    confirmed_steps: BTreeMap<usize, BTreeSet<Path>>,
    /// The steps right after which it has held.
    sufficient_steps: BTreeSet<usize>,
    /// The steps that sent a number of the rehearsal, and whose write the check then missed.
    missed_with_number: BTreeSet<usize>,
    /// The first step of an iteration, if its item was not there at all before the check had ever held, and the check has no use
    /// for the number.
    missed_at_first: Option<usize>,
    /// The steps that name the item before theirs, and were seen to leave it where it is.
    sparing_steps: BTreeSet<usize>,
    /// A step has ended an item that it is not about, so that no load could be judged.
    pub(super) harm: Option<Doubt>,
}

/// The facts of a claim that differ between two rows. Its marks count only for a declared step that shows in no other way,
/// because a page may also have them in a passing notice.
fn flips(before: &Row, after: &Row, is_declared: bool) -> Flips {
    let flipped = after
        .facts_with(before)
        .filter(|fact| before.has(*fact) != after.has(*fact));
    let flipped = flipped
        .filter(|fact| *fact != Fact::Holds)
        .map(|fact| (fact, after.has(fact)));
    let (mut marks, others): (Flips, Flips) = flipped.partition(|(fact, _)| matches!(fact, Fact::Mark(_)));
    marks.retain(|_, appears| *appears && is_declared);
    if others.is_empty() { marks } else { others }
}

impl<'a> Witness<'a> {
    pub(super) fn new(check: &'a ReadBackCheck) -> Self {
        let known = check.observed();
        Self {
            check,
            table: Table {
                fails_for_old_item: known.fails_for_old_item,
                returns_marks: known.returns_marks,
                slow_steps: known.slow_steps.clone(),
                doubts: known.doubts.clone(),
                has_old_items: known.has_old_items,
                ..Table::default()
            },
            view: View::default(),
            idle_waits: 0,
            has_read_unwritten: false,
            may_lag: check.states_within && !check.within.is_zero(),
            has_held: false,
            failures: BTreeMap::new(),
            confirmed_steps: BTreeMap::new(),
            sufficient_steps: BTreeSet::new(),
            missed_with_number: BTreeSet::new(),
            missed_at_first: None,
            sparing_steps: BTreeSet::new(),
            harm: None,
        }
    }

    /// Turns to a new iteration.
    pub(super) fn begin_item(&mut self) {
        self.view = View::default();
    }

    /// Each with its step.
    fn open_failures(&self) -> impl Iterator<Item = (usize, &Failure)> {
        let open = self.failures.iter().filter(|((step, path), failure)| {
            // One pass of a loop, or one branch, does not vouch for another.
            let depends_on_path = failure.is_own && self.sufficient_steps.contains(step);
            (self.confirmed_steps.get(step)).is_none_or(|paths| depends_on_path && !paths.contains(path))
        });
        open.map(|((step, _), failure)| (*step, failure))
    }

    /// Whether the check has held at or after every write.
    pub(super) fn is_satisfied(&self) -> bool {
        self.has_held && self.open_failures().next().is_none()
    }

    /// The doubt to report if the check failed after a declared write and held at no other time.
    pub(super) fn never_held(&self) -> Option<Doubt> {
        let (_, failure) = self.open_failures().last().filter(|_| !self.has_held)?;
        Some(failure.doubt.clone())
    }

    /// Forgets what it has seen of the steps, if the numbers of the rehearsal may be why a write never appeared. They are far above those of
    /// the load, and a correct service may round or clamp them. The load's own items then show whether the check works.
    ///
    /// Every run has the same numbers, so the service may also have taken the first for an idempotency key that it knew. That is noted.
    pub(super) fn forget_if_misled_by_numbers(&mut self) {
        let may_know_numbers = (self.missed_at_first).is_some_and(|step| {
            self.sufficient_steps.contains(&step) || !self.confirmed_steps.contains_key(&step)
        });
        if (self.missed_with_number.iter()).any(|step| !self.confirmed_steps.contains_key(step)) {
            let old = std::mem::replace(self, Self::new(self.check)).table;
            self.table.fails_for_old_item = old.fails_for_old_item;
            self.table.known_outline = old.known_outline;
            (self.table.known_fields, self.table.absent_replies) = (old.known_fields, old.absent_replies);
        }
        self.table.may_know_numbers = may_know_numbers;
    }

    /// The table, with a doubt for each write that made the check fail for good.
    pub(super) fn into_table(mut self) -> Table {
        let spoilers = self
            .open_failures()
            .filter(|(step, failure)| failure.is_contradiction || self.sufficient_steps.contains(step));
        let doubts: Vec<Doubt> = spoilers.map(|(_, failure)| failure.doubt.clone()).collect();
        self.table.doubts.extend(doubts);
        Arc::make_mut(&mut self.table.steps).retain(|step, _| !self.table.unclear_steps.contains(step));
        self.table
    }

    fn claims<'c>(&self, item: &Item<'c>, versions: &'c [Version]) -> Claims<'c>
    where
        'a: 'c,
    {
        Claims::new(item.load(), (self.check, &self.table), versions)
    }

    /// The row of `version` in `reply`. Without a reply that says something, the item counts as absent.
    fn row(&self, claims: &Claims<'_>, version: usize, reply: Option<&Exchange>) -> Row {
        reply.map_or(Row::ABSENT, |reply| claims.row(version, reply, self.view.missing))
    }

    /// Whether `session` names an item before `step` is sent.
    pub(super) fn knows_key(&self, item: &Item<'_>, step: usize, session: &Session) -> bool {
        let (check, load) = (self.check, item.load());
        !load.captures(step, &check.key_variables)
            && (check.key_variables.iter()).all(|key| session.variables[*key].kind() != CellType::Unset)
            && check.request.bound.check(&session.values(&load.rows)).is_ok()
    }

    /// Reads the place that `step` is about to write, if that is a new one and `session` names it already.
    pub(super) fn read_before(
        &mut self,
        item: &Item<'_>,
        step: usize,
        session: &Session,
    ) -> Result<(), TrialError> {
        let (check, load) = (self.check, item.load());
        self.view.unwritten = None;
        let is_known = |version: &Version| key(check, &version.session) == key(check, session);
        if self.view.is_blind || item.versions.iter().any(is_known) || !self.knows_key(item, step, session) {
            return Ok(());
        }
        let values = session.values(&load.rows);
        let Some(reply) = item.reader.read_extra(check, item.position, &values)? else {
            return Ok(());
        };
        self.table.note_destination(&reply);

        if item.versions.is_empty() {
            // An empty reply that passes is a miss, unless absence is what the check is for.
            let wants_absence = self.table.fails_for_old_item || holds_only_if_absent(check, &values);
            let empty = Empty::of(&check.request, &reply);
            self.view.missing = empty.filter(|_| !load.is_single_write() || !wants_absence);
            let (found, _) = outcome::found(check, &reply, &values, self.view.missing);
            let is_absent = matches!(found, Found::Gone | Found::Changed);
            self.table.has_seen_absence |= is_absent;
            if is_absent {
                self.has_read_unwritten = true;
                familiar::note(&mut self.table, check, &reply, true);
            }
            if let Some(absent) = operands(check, &reply).filter(|values| !values.is_empty())
                && is_absent
                && empty.is_none()
                && !check.is_listing
            {
                check.unwritten_item_values.get_or_init(|| absent);
            }
        }
        self.view.unwritten = Some(reply);
        Ok(())
    }

    /// Reads the iteration's items after its latest request, and notes what that did.
    pub(super) fn read_after(&mut self, item: &mut Item<'_>) -> Result<(), TrialError> {
        if self.view.is_blind {
            return Ok(());
        }
        let versions = item.versions.clone();
        let last = versions.len() - 1;
        let claims = self.claims(item, &versions);
        let place = claims.places[last];
        self.view.paths.insert(last, self.view.path.clone());
        let mut old_replies = std::mem::take(&mut self.view.replies);
        old_replies.extend(self.view.unwritten.take().map(|reply| (last, reply)));

        let before = self.row(&claims, last, old_replies.get(&place));
        let reply = self.settled_reply(item, &claims, &before)?;
        let after = reply
            .as_ref()
            .map(|reply| claims.row(last, reply, self.view.missing));
        if let (Some(reply), Some(after)) = (&reply, &after) {
            self.note_failure(item, (reply, after), place == last);
        }
        let (Some(reply), Some(Found::Kept | Found::Gone | Found::Changed)) =
            (reply, after.map(|row| row.found))
        else {
            // A service may deny the read of a draft. Later steps can still be followed, if there was nothing to see so far.
            self.view.is_blind = self.view.has_held || !old_replies.keys().all(|known| *known == place);
            return Ok(());
        };
        if self.table.returns_marks.is_none() && self.row(&claims, last, Some(&reply)).is_shown {
            self.table.returns_marks = Some(self.returns_marks(item, &claims, &reply)?);
        }
        let entries = listing::entry_count(item.reader.loads, self.check, &reply);
        self.table.longest_listing = self.table.longest_listing.max(entries);
        self.table.note_destination(&reply);
        familiar::note(&mut self.table, self.check, &reply, false);
        self.table.has_failing_content |=
            !self.row(&claims, last, Some(&reply)).holds() && familiar::has_content(self.check, &reply);
        self.view.replies.insert(place, reply);
        if self.view.has_held || self.row(&claims, last, self.view.replies.get(&place)).holds() {
            self.read_made_up(item, last)?;
        }

        let others = old_replies
            .keys()
            .rev()
            .filter(|other| **other != place && **other != last);
        let followed = others
            .enumerate()
            .filter(|(age, other)| *age < MAX_RECENT_PLACES || **other == 0);
        for (_, &other) in followed {
            // The old name of a renamed item may go later than the new one comes.
            let step = versions[last].step;
            let may_leave = place == last
                && other == claims.places[last - 1]
                && !self.check.is_listing
                && !self.sparing_steps.contains(&step)
                && self.row(&claims, last - 1, old_replies.get(&other)).is_shown
                && is_about(item, self.check, &claims, last - 1);
            let judge = |reply: &Exchange| {
                let row = claims.row(other, reply, self.view.missing);
                (
                    row.found,
                    if may_leave {
                        row.found != Found::Unknown && !row.is_shown
                    } else {
                        row.is_shown
                    },
                )
            };
            let wait = if may_leave {
                self.check.within
            } else {
                Duration::ZERO
            };
            let reply = item.read_until((self.check, other), wait, judge)?;
            if may_leave && self.row(&claims, other, reply.as_ref()).is_shown {
                self.sparing_steps.insert(step);
            }
            self.view.replies.extend(reply.map(|reply| (other, reply)));
        }

        // An item has moved if it leaves its place as it appears in a new one.
        if last > 0 && place == last && self.row(&claims, last, self.view.replies.get(&place)).is_shown {
            let [was_shown, is_shown] = [&old_replies, &self.view.replies].map(|replies| {
                self.row(&claims, last - 1, replies.get(&claims.places[last - 1]))
                    .is_shown
            });
            self.table.entry(versions[last].step).moves |= was_shown && !is_shown;
        }
        self.note_step(item, &self.claims(item, &versions), &old_replies);
        Ok(())
    }

    /// Reads an item like that of `version` that was never written, unless one was seen to be missing before it was created.
    fn read_made_up(&mut self, item: &Item<'_>, version: usize) -> Result<(), TrialError> {
        let (check, reader) = (self.check, item.reader);
        if std::mem::replace(&mut self.has_read_unwritten, true) || check.is_listing {
            return Ok(());
        }
        let session = item.values_for_read(version);
        let values = session.values(&item.load().rows);
        reader.with_unwritten_values(
            (item.load(), check),
            &values,
            UNWRITTEN_NUMBER,
            |values, names_other_item| {
                if names_other_item
                    && let Some(reply) = reader.read_extra(check, item.position, values)?
                    && outcome::found(check, &reply, values, None).0.is_miss()
                {
                    familiar::note(&mut self.table, check, &reply, true);
                }
                Ok(())
            },
        )
    }

    /// Whether the check needs the marks of the latest step's item, and `reply` has one. It must be in a second reply too, because
    /// a page may have it only in a passing notice.
    fn returns_marks(
        &self,
        item: &mut Item<'_>,
        claims: &Claims<'_>,
        reply: &Exchange,
    ) -> Result<bool, TrialError> {
        let last = claims.versions.len() - 1;
        let needs_marks = matches!(
            self.check.identity,
            Identity::Assigned { compares_mark: false } | Identity::Planned { has_number: true }
        );
        if !needs_marks || !claims.has_mark(last, reply) {
            return Ok(false);
        }
        let again = item.read_until((self.check, claims.places[last]), self.check.within, |reply| {
            (
                claims.row(last, reply, self.view.missing).found,
                claims.has_mark(last, reply),
            )
        })?;
        Ok(again.is_some_and(|reply| claims.has_mark(last, &reply)))
    }

    /// The reply once the latest step has had the time to take effect; none if there is no time for that.
    fn settled_reply(
        &mut self,
        item: &mut Item<'_>,
        claims: &Claims<'_>,
        before: &Row,
    ) -> Result<Option<Exchange>, TrialError> {
        let (check, missing, last) = (self.check, self.view.missing, claims.versions.len() - 1);
        let Version { step, effect, .. } = claims.versions[last];
        self.may_lag |= item.may_apply_later;
        let is_slow = self.table.slow_steps.contains(&step);
        if is_slow {
            item.timeout = item.timeout.min(SHORT_WAIT);
        }
        let mut wait = if is_slow {
            check.within.min(SHORT_WAIT)
        } else {
            check.within
        };
        let is_new = claims.entry(last).is_none() || item.load().sets_compared_variable(step);
        if effect.is_none()
            && (self.view.removed.contains(&claims.items[last])
                || (before.holds() && !(self.may_lag && is_new)))
        {
            wait = Duration::ZERO;
        } else if effect.is_none() && before.holds() && !is_slow {
            // Only waiting can rule out a delayed effect.
            let is_safe =
                (item.load().scenario.as_ref()).is_none_or(|scenario| scenario.steps[step].request().is_safe);
            if is_safe && self.idle_waits >= MAX_IDLE_WAITS {
                return Ok(None);
            }
            self.idle_waits += 1;
        }

        let may_lag = self.may_lag;
        let (mut has_missed, mut is_wanted, mut has_lost_facts) = (false, false, false);
        let (mut has_held, mut holds) = (false, false);
        let reply = item.read_until((check, claims.places[last]), wait, |reply| {
            let after = claims.row(last, reply, missing);
            let flips = flips(before, &after, effect.is_some());
            holds = after.holds();
            has_held |= holds;
            has_lost_facts = flips.values().any(|value| !value);
            is_wanted = after.found != Found::Unknown
                && match effect {
                    Some(Effect::Write) => after.holds() && (last == 0 || !may_lag || !flips.is_empty()),
                    Some(Effect::Delete) => !after.holds() && (!before.is_shown || !flips.is_empty()),
                    None => !flips.is_empty() || (wait.is_zero() && after.holds()),
                };
            // A reply that says nothing, such as a 403 or a 429, may hide a delay too.
            has_missed |= !is_wanted;
            (after.found, is_wanted)
        })?;
        self.may_lag |= has_missed && is_wanted;
        if !is_wanted && !wait.is_zero() {
            self.table.slow_steps.insert(step);
            // A first write that did not show may only have needed longer.
            if last == 0 && effect == Some(Effect::Write) {
                check.note_delay(wait);
            }
        }
        // A miss after a hit may have come from a lagging replica, and so does not show what the write does.
        if effect == Some(Effect::Write) && !holds && (has_held || (is_slow && before.holds())) {
            return Ok(None);
        }

        // An undeclared delete cannot be told from the miss of a lagging replica, until it has lasted.
        if effect.is_none() && has_lost_facts && !claims.entry(last).is_some_and(Entry::is_visible) {
            return item.read_until((check, claims.places[last]), check.within, |reply| {
                let after = claims.row(last, reply, missing);
                (
                    after.found,
                    after.found != Found::Unknown && flips(before, &after, false).is_empty(),
                )
            });
        }
        Ok(reply)
    }

    /// Keeps the evidence if the latest step is meant to write, and the check does not hold in `reply`.
    fn note_failure(&mut self, item: &Item<'_>, (reply, after): (&Exchange, &Row), is_new_place: bool) {
        let (check, load, last) = (self.check, item.load(), item.versions.len() - 1);
        let Version {
            step,
            effect,
            session,
            ..
        } = &item.versions[last];
        let is_write = *effect == Some(Effect::Write);
        if after.holds() || !(is_write || (effect.is_none() && load.sets_compared_variable(*step))) {
            return;
        }

        // An id has the number too, but as a part of a name.
        let number = item.position.n.to_string();
        let mut beside_ids = (session.variables.iter()).flat_map(|value| value.text().split(&session.id));
        let has_number =
            load.sends_numbers || check.uses_number || beside_ids.any(|text| text.contains(&number));
        if has_number && after.found.is_miss() {
            self.missed_with_number.insert(*step);
            let is_stored =
                after.is_shown && (check.sends_id || self.claims(item, &item.versions).has_mark(last, reply));
            if last == 0 && !self.has_held && !check.uses_number && !is_stored {
                self.missed_at_first = Some(*step);
            }
        }

        let session = item.values_for_read(last);
        let values = session.values(&load.rows);
        let secrets = match &load.scenario {
            Some(scenario) => scenario.secrets(&values),
            None => load.credentials(values.row),
        };
        if is_write {
            let mut doubt = tally_secrets::with_issued(secrets, || {
                // The reason is truncated as it is made, so it is made again with the credentials masked.
                let row = self
                    .claims(item, &item.versions)
                    .row(last, reply, self.view.missing);
                let when = format!(
                    "before the load `{}` began: after {}, the read was",
                    load.name, item.evidence
                );
                never_held(check, &when, &values, reply, &format!(" ({})", row.why))
            });
            if after.is_foreign {
                MARK_REMEDY.clone_into(&mut doubt.remedy);
            }
            let failure = Failure {
                doubt,
                is_contradiction: self.view.has_held || (is_new_place && after.is_shown),
                is_own: self.view.has_held || is_new_place,
            };
            self.failures.insert((*step, self.view.path.clone()), failure);
        }
    }
}

//! Makes sure that a miss is a loss before it counts as one.
//!
//! A miss proves nothing if the check itself may be the cause: it was never seen to pass after such steps, it reads only a
//! page, or it has stopped working. Nor does that of a write which may have been refused, or taken for one of an earlier run.
//! Such writes are read again after all others. If those leave the question open, Tally first rehearses once more. A miss
//! that is still unproven then becomes a [`Doubt`]: a reason why Tally cannot tell.
//!
//! The second rehearsal is needed if the read-back found nothing at all, no longer finds what it had found, found a
//! deleted item or another item under an assigned id, or missed an item in a listing at its greatest length. The miss
//! stays unproven if the new item behaves differently, takes the id of an old one that is known only by the marks in
//! its reply, or does not make the listing longer. In HTML or XML it must also appear, and push no other item out.
//! Otherwise the read is broken or a page, or the writes replace each other.

use std::cell::Cell;

use tally_clients::Exchange;
use tally_history::{Doubt, Found, ReadBack};
use tally_trial::TrialError;

use super::credentials::expiry_doubt;
use super::doubts::{self, never_held};
use super::evidence::{Evidence, Finding};
use super::rehearsal::Encore;
use super::{Pass, Reader, Subject, Writes, listing};
use crate::empty_reply::Empty;
use crate::outcome::{describe, looks_unwritten};
use crate::requests::reply_forms::REDIRECT;
use crate::requests::{Identity, ReadBackCheck};
use crate::scenario::read_back as scenario;

/// How many writes that were found are read again, to see whether a new item has pushed one out.
const MAX_WRITES_READ_AGAIN: usize = 10_000;

/// The most lines of the history that wait in memory for the read to be seen to work. Further writes are read again instead.
const MAX_DEFERRED_LINES: usize = 1_000;

/// What a miss proves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Proof {
    /// All that it says.
    Full,
    /// All that it says, once the read is seen to work. A second read would give the write more time than `within`.
    Deferred,
    /// Nothing, so the write is read again.
    Lacking,
}

/// The misses of a pass that prove nothing yet.
#[derive(Debug, Default)]
pub(super) struct Unproven {
    writes: Writes,
    /// The lines of the [deferred](Proof::Deferred) misses, each with the index of its write.
    pub(super) deferred: Vec<(u32, ReadBack)>,
    /// Why the first of these misses proves nothing.
    doubt: Option<Doubt>,
    /// One of them can be proven only by a second rehearsal.
    needs_encore: bool,
    /// One of them shows another item under the key of its write.
    has_foreign_item: bool,
    /// A write passed by its absence from a listing that may have reached its page size.
    passed_by_absence: bool,
    /// The check reads a listing whose length says little about its entries.
    is_markup: bool,
    /// The check has held in this pass, so the read worked then.
    has_held: bool,
    /// It has held again after all misses, so nothing has begun to respond in place of the service meanwhile.
    still_holds: bool,
    /// It now misses all that it had just found. Only a new item can then show that the service is there at all.
    has_lapsed: bool,
    /// What the second rehearsal showed, once it has run.
    encore: Option<Encore>,
    /// Its items took the place of earlier ones, so the writes of this load are meant to replace each other.
    are_upserts: bool,
    /// The oldest write whose item may be absent only for an expired [credential](super::credentials).
    oldest_hidden: Option<u32>,
    /// An older credential has worked since.
    have_credentials_lasted: bool,
}

/// `absent` are the items that the listing lacks.
fn full_page_doubt(check: &ReadBackCheck, absent: &str) -> Doubt {
    Doubt::new(
        format!(
            "the check `{}` misses {absent} in a listing that was not seen to grow further, and so may be only one page",
            check.name
        ),
        "read each item by its own name, as in `GET /orders/{{ id }}`, or filter the listing by it",
    )
}

fn upsert_doubt(check: &ReadBackCheck) -> Doubt {
    Doubt::new(
        format!(
            "the check `{}` finds other values under the ids of some writes, and a new write takes the id of an old one even without a fault",
            check.name
        ),
        "give each write an item of its own; if it has one, compare a value that only it sent, as in `json('$.title') == title`",
    )
}

fn known_number_doubt(check: &ReadBackCheck) -> Doubt {
    Doubt::new(
        format!(
            "the check `{}` misses writes, as it missed the first of the rehearsal; they send numbers that every run repeats, \
             which the service may take for idempotency keys",
            check.name
        ),
        "send `{{ id }}` in place of `n` or a counter",
    )
}

fn refusal_doubt(check: &ReadBackCheck, difference: &str) -> Doubt {
    let cause = format!(
        "the check `{}` misses every write whose reply {difference}, which may be a refusal: other writes got another reply",
        check.name
    );
    let remedy = if difference.contains(&format!("`{REDIRECT} ")) {
        "check where the write is redirected, with `response.url` or `header('location')`"
    } else {
        "say how the service refuses a write with `error` in [target], as in `error = \"json('$.ok') == false\"`; if that reply is a success, those writes are lost"
    };
    Doubt::new(tally_secrets::mask(&cause).into_owned(), remedy)
}

fn broken_read_doubt(check: &ReadBackCheck, exchange: &Exchange) -> Doubt {
    Doubt::new(
        format!(
            "the check `{}` misses writes ({}), but was not seen to work for a new item as it did before the load",
            check.name,
            describe(exchange, &check.request)
        ),
        "find out what responds in place of the service, such as a maintenance page, or why it no longer stores anything",
    )
}

impl Reader<'_> {
    /// What the read-back of `write` proves. A miss without full proof is kept for [`Self::settle_unproven`].
    pub(super) fn set_aside_if_unproven(
        &self,
        pass: &Pass<'_>,
        (subject, write): (&Subject<'_>, u32),
        exchange: &Exchange,
        (evidence, finding): (&Evidence<'_>, &Finding),
    ) -> Proof {
        let (check, row) = (pass.check, evidence.own_row());
        let entries = listing::entry_count(self.loads, check, exchange);
        let is_markup = listing::is_markup(check, exchange);
        let is_longest_listing = {
            let mut table = check.observed();
            table.longest_listing = table.longest_listing.max(entries);
            entries > 0 && (is_markup || entries == table.longest_listing)
        };
        let unproven = &mut *pass.unproven.borrow_mut();
        unproven.is_markup |= is_markup;
        unproven.has_held |= matches!(row.found, Found::Kept | Found::Doubled);
        // A miss that is read again was absent before the credentials were tried. An absence that passes may be later than that.
        let is_absent = if finding.found.is_miss() {
            !row.is_shown && !unproven.have_credentials_lasted
        } else {
            finding.found == Found::Kept && !evidence.holds_for_any()
        };
        let may_be_hidden = is_absent && subject.may_credentials_have_expired();
        if may_be_hidden {
            unproven.oldest_hidden = Some(write.min(unproven.oldest_hidden.unwrap_or(write)));
        }
        if !finding.found.is_miss() {
            // An item that is rightly absent from this page may be on the next.
            unproven.passed_by_absence |= finding.found == Found::Kept
                && check.is_listing
                && is_longest_listing
                && !evidence.holds_for_any();
            return Proof::Full;
        }

        let encore = unproven.encore;
        let works = encore.and_then(|encore| encore.works);
        let may_be_full = is_longest_listing
            && finding.found != Found::Doubled
            && !encore.is_some_and(|encore| encore.has_grown);
        let is_foreign = row.is_foreign && check.identity == Identity::Assigned { compares_mark: false };
        // "Not found" needs no further proof if the service no longer takes writes, or while the load runs.
        let is_nothing = Empty::of(&check.request, exchange).is_some() || looks_unwritten(check, exchange);
        let is_read_known = match works {
            Some(works) => works || (unproven.has_held && !finding.is_return),
            None if finding.is_return => encore.is_some(),
            None if unproven.has_lapsed => false,
            None if pass.is_early || encore.is_some() => unproven.has_held || is_nothing,
            None => unproven.still_holds,
        };
        let is_unmarked = finding.is_return && doubts::lacks_mark(check);
        // A refused write also spoils the claims of those after it.
        let last = finding.contradicts.unwrap_or(subject.own);
        let versions = subject.item.versions[..=last].iter().enumerate();
        let writes = versions.filter(|(index, version)| {
            version.is_acknowledged && (version.effect.is_some() || *index == last)
        });
        let refusal = (writes.rev())
            .find_map(|(_, version)| (subject.load.reply_forms).possible_refusal((version.step, version.n)));
        let mut proof = Proof::Lacking;
        let doubt: &dyn Fn() -> Doubt = if !finding.is_proven {
            &|| never_held_doubt(subject, exchange)
        } else if let Some(difference) = &refusal {
            &|| refusal_doubt(check, difference)
        } else if row.is_shown && check.count.is_some() && check.observed().has_old_items {
            &|| doubts::old_items(check, "")
        } else if check.observed().may_know_numbers {
            &|| known_number_doubt(check)
        } else if is_unmarked {
            &|| doubts::no_mark(check)
        } else if may_be_full {
            &|| full_page_doubt(check, "items")
        } else if is_foreign && (encore.is_none() || unproven.are_upserts) {
            &|| upsert_doubt(check)
        } else if may_be_hidden {
            &|| expiry_doubt(check)
        } else if !is_read_known {
            if (is_nothing || unproven.has_held)
                && !finding.is_return
                && encore.is_none()
                && unproven.deferred.len() < MAX_DEFERRED_LINES
            {
                proof = Proof::Deferred;
            }
            &|| broken_read_doubt(check, exchange)
        } else {
            return Proof::Full;
        };

        unproven.writes.insert(write);
        unproven.needs_encore |= may_be_full || is_foreign || finding.is_return;
        unproven.has_foreign_item |= is_foreign;
        unproven.doubt.get_or_insert_with(doubt);
        proof
    }

    /// Reads the writes with such misses once more, now that all responses are known. Returns those that were found.
    pub(super) fn settle_unproven(&self, pass: &mut Pass<'_>, found: &Writes) -> Result<Writes, TrialError> {
        let mut first = pass.unproven.take();
        let mut writes = std::mem::take(&mut first.writes);
        writes.remove_all(found);
        writes.remove_all(&pass.undecided_writes.borrow());
        if self.are_replies_crossed(pass, &writes)? {
            return Ok(Writes::default());
        }

        if first.has_held && writes.count() > 0 && first.encore.is_none() {
            first.has_lapsed = self.has_lapsed(pass, found)?;
            first.has_held = !first.has_lapsed;
        }
        let is_needed =
            first.passed_by_absence || (writes.count() > 0 && (first.needs_encore || !first.has_held));
        let mut second = Unproven {
            has_held: first.has_held,
            still_holds: first.has_held && (first.still_holds || writes.count() > 0),
            has_lapsed: first.has_lapsed,
            encore: first.encore,
            are_upserts: first.are_upserts,
            ..Unproven::default()
        };
        let sample = writes.newest_first().chain(found.newest_first()).next();
        if let Some(write) = sample.filter(|_| is_needed && first.encore.is_none()) {
            let subject = self.subject(pass.check, write);
            // A page, or an item that writes share, may belong to one user.
            let needs_owner = pass.check.reads_many_items() || first.has_foreign_item;
            let user = (needs_owner && subject.load.has_login()).then_some(subject.item.user);
            let mut encore = self.rehearse_again(pass.load, pass.check_index, user, pass.timeout)?;
            if first.is_markup && encore.has_grown {
                // A full page lacks the new item, or drops another for it.
                encore.has_grown =
                    encore.works == Some(true) && !self.is_any_missed(pass, found, |_| true)?;
            }
            second.encore = Some(encore);
            second.are_upserts = first.has_foreign_item
                && self.is_any_missed(pass, found, |evidence| evidence.own_row().is_foreign)?;
        }
        if let Some(oldest) = first.oldest_hidden {
            let takes_writes = second.encore.is_some_and(|encore| encore.works == Some(true));
            second.have_credentials_lasted =
                self.have_credentials_lasted(pass, (found, oldest), takes_writes)?;
        }
        let may_be_full = first.passed_by_absence && !second.encore.is_some_and(|encore| encore.has_grown);
        // After a lapse, the service may have come back only for the second rehearsal, so the misses are read again.
        let works_again = second.encore.is_some_and(|encore| encore.works != Some(false));
        if first.has_held || (works_again && !first.has_lapsed) {
            writes.remove_all(&self.record_deferred(first.deferred));
        }
        let may_have_expired = first.oldest_hidden.is_some() && !second.have_credentials_lasted;
        *pass.unproven.get_mut() = second;

        if is_needed || writes.count() > 0 {
            scenario::age_sessions(self.loads);
        }
        let found = self.run_on_nodes(pass, &writes)?;
        let last = pass.unproven.get_mut();
        last.writes = Writes::default();
        self.note_doubt(
            last.doubt
                .take()
                .or_else(|| may_have_expired.then(|| expiry_doubt(pass.check)))
                .or_else(|| may_be_full.then(|| full_page_doubt(pass.check, "only the deleted items, but"))),
        );
        Ok(found)
    }

    /// Adds the `deferred` lines to the history, and returns their writes.
    pub(super) fn record_deferred(&self, deferred: Vec<(u32, ReadBack)>) -> Writes {
        let mut writes = Writes::default();
        for (write, line) in deferred {
            writes.insert(write);
            self.recorder.writer.write(|writer| writer.read_back(line));
        }
        writes
    }

    /// Whether writes that were `found` a moment ago are now missed, and none is still shown. That a deleted item is still
    /// absent says nothing: so it is from any error page.
    fn has_lapsed(&self, pass: &Pass<'_>, found: &Writes) -> Result<bool, TrialError> {
        let writes: Vec<u32> = found.newest_first().take(MAX_WRITES_READ_AGAIN).collect();
        let has_missed = Cell::new(false);
        let is_shown = self.read_once_until(pass, &writes, |write, exchange| {
            let subject = self.subject(pass.check, write);
            let evidence = Evidence::new(&subject, exchange, None);
            let found = evidence.judge().found;
            has_missed.set(has_missed.get() || found.is_miss());
            found == Found::Kept && evidence.holds_for_any()
        })?;
        Ok(has_missed.get() && !is_shown)
    }

    /// Whether one of the writes that were `found` a moment ago is now missed, in a reply that `counts`.
    fn is_any_missed(
        &self,
        pass: &Pass<'_>,
        found: &Writes,
        counts: fn(&Evidence<'_>) -> bool,
    ) -> Result<bool, TrialError> {
        let writes: Vec<u32> = found.newest_first().take(MAX_WRITES_READ_AGAIN).collect();
        self.read_once_until(pass, &writes, |write, exchange| {
            let subject = self.subject(pass.check, write);
            let evidence = Evidence::new(&subject, exchange, None);
            counts(&evidence) && evidence.judge().found.is_miss()
        })
    }
}

fn never_held_doubt(subject: &Subject<'_>, exchange: &Exchange) -> Doubt {
    let (check, load) = (subject.check, subject.load);
    let step = subject.item.versions[subject.item.latest].step;
    let name = (subject.scenario).map_or(String::new(), |_| format!(" (step `{}`)", load.step_name(step)));
    let when = format!(
        "after `{}`{name} of the load `{}`: the read was",
        load.line(step),
        load.name
    );
    subject.with_values(|values| never_held(check, &when, values, exchange, ""))
}

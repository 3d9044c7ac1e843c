//! Sets aside the read-back misses that do not prove a lost write. A miss is *unproven* in four cases:
//!
//! - The check has never been seen to pass after such a request, so the check itself may be wrong.
//! - The reply is a listing that may have reached its page size, so the item may be on the next page.
//! - The service may be giving one reply to every request, such as a maintenance page.
//! - The reply for a deleted item may show a newer one, which got its id in a lost response, or from another load.
//!
//! These writes are read again after all others. A miss that is still unproven then becomes a [`Doubt`]: a reason why
//! Tally cannot tell.

use tally_clients::Exchange;
use tally_history::{Doubt, Found};
use tally_request::{Presence, Values};
use tally_trial::TrialError;

use super::control::UNWRITTEN_NUMBER;
use super::reassigned::{self, Reassigned};
use super::{Pass, Reader, Subject, Writes, listing, rivals};
use crate::empty_reply::Empty;
use crate::outcome::{self, decoded, describe};
use crate::requests::ReadBackCheck;
use crate::scenario::read_back as scenario;

/// What to do about a check that has never held.
pub(super) const NEVER_HELD_REMEDY: &str = "correct the check if it is wrong, or raise `within` if the item needs longer; if the request is no write, name the load that writes in `load` of the check; if the check is right, give it `trusted = true`, and its misses count as lost";

/// The misses of a pass that prove nothing yet.
#[derive(Debug, Default)]
pub(super) struct Unproven {
    writes: Writes,
    /// Why the first of these misses proves nothing.
    doubt: Option<Doubt>,
    /// A write was missing from a listing that may have reached its page size.
    listing_may_be_full: bool,
    /// A write passed by its absence from such a listing.
    passed_by_absence: bool,
    /// The listing has grown since, so it was not full.
    listing_has_grown: bool,
    catch_all: CatchAllReply,
    reassigned: Reassigned,
}

/// Whether the service gives one reply whatever it is asked, such as a maintenance page.
#[derive(Debug, Default)]
enum CatchAllReply {
    #[default]
    Untested,
    /// A miss had content, although a missing item got none in the rehearsal.
    Suspected,
    /// No such reply was seen for an item that was never written.
    Refuted,
    /// An item that was never written now gets this body.
    Body(String),
}

fn body_text(check: &ReadBackCheck, exchange: &Exchange) -> Option<String> {
    decoded(check, exchange, |view| Some(view.text().into_owned()))
}

impl CatchAllReply {
    /// Returns whether a miss may be such a reply. If that is still untested, notes the suspicion.
    fn consider_miss(&mut self, check: &ReadBackCheck, exchange: &Exchange) -> bool {
        if check.is_listing
            || !check.observed().has_seen_empty_reply
            || Empty::of(&check.request, exchange).is_some()
        {
            return false;
        }
        match self {
            Self::Untested | Self::Suspected => {
                *self = Self::Suspected;
                true
            }
            Self::Refuted => false,
            Self::Body(known) => body_text(check, exchange).is_some_and(|text| text == *known),
        }
    }
}

fn catch_all_doubt(check: &ReadBackCheck, exchange: &Exchange) -> Doubt {
    Doubt::new(
        format!(
            "the check `{}` now gets the same reply for an item that was never written ({})",
            check.name,
            describe(exchange, &check.request)
        ),
        "find out what responds in place of the service, such as a maintenance page",
    )
}

/// Points to a field that the check reads and the response lacks, as with a misspelling; empty if there is none.
pub(super) fn missing_field_hint(check: &ReadBackCheck, exchange: &Exchange) -> String {
    let remark = decoded(check, exchange, |view| {
        let parts = check.count.iter().chain([&check.that]);
        let mut fields = parts.flat_map(tally_request::BoundCheck::fields);
        fields.find_map(|field| match field.presence(view) {
            Presence::Other { hint, .. } => {
                Some(format!("; the response has no `{}` ({hint})", field.text()))
            }
            Presence::Present | Presence::Empty => None,
        })
    });
    tally_secrets::mask(&remark.unwrap_or_default()).into_owned()
}

fn full_page_doubt(check: &ReadBackCheck) -> Doubt {
    Doubt::new(
        format!(
            "the check `{}` misses items in a listing that was not seen to grow further, and so may be only one page",
            check.name
        ),
        "read each item by its own name, as in `GET /orders/{{ id }}`, or filter the listing by it",
    )
}

fn never_held_doubt(subject: &Subject<'_>, request: &str, exchange: &Exchange) -> Doubt {
    let check = subject.check;
    let cause = format!(
        "the check `{}` never held after `{request}` of the load `{}` ({} -> {}){}",
        check.name,
        subject.load.name,
        subject.with_values(|values| check.request.transcript(values)),
        describe(exchange, &check.request),
        missing_field_hint(check, exchange)
    );
    Doubt::new(cause, NEVER_HELD_REMEDY)
}

impl Reader<'_> {
    /// Whether the read-back of `write` is a miss that proves nothing. If so, it is kept for
    /// [`Self::settle_unproven`].
    pub(super) fn set_aside_if_unproven(
        &self,
        pass: &Pass<'_>,
        subject: &Subject<'_>,
        write: u32,
        exchange: &Exchange,
        found: Found,
    ) -> bool {
        let check = pass.check;
        let entries = listing::entry_count(self.loads, check, exchange);
        let is_longest_listing = {
            let mut observed = check.observed();
            observed.longest_listing = observed.longest_listing.max(entries);
            entries > 0 && entries == observed.longest_listing
        };
        if !found.is_miss() && !is_longest_listing {
            return false;
        }

        let unproven = &mut *pass.unproven.borrow_mut();
        if !found.is_miss() {
            // An item that is rightly absent from this page may be on the next.
            let is_absent = |values: &Values<'_>| {
                outcome::found(self.loads, check, exchange, values, None)
                    .0
                    .is_miss()
            };
            if found == Found::Kept && check.is_listing && !unproven.passed_by_absence {
                unproven.passed_by_absence = subject.with_values(is_absent);
            }
            return false;
        }

        let unseen_request = subject.unseen_request();
        let may_be_full = is_longest_listing && found != Found::Doubled && !unproven.listing_has_grown;
        let may_be_catch_all = unproven.catch_all.consider_miss(check, exchange);
        let may_be_rival = pass.may_find_rival_item && found != Found::Doubled && subject.may_have_freed_id();
        let may_be_reassigned =
            may_be_rival || unproven.reassigned.consider_miss(subject, write, exchange, found);
        if unseen_request.is_none() && !may_be_full && !may_be_catch_all && !may_be_reassigned {
            return false;
        }

        unproven.writes.insert(write);
        unproven.listing_may_be_full |= unseen_request.is_none() && may_be_full;
        unproven.doubt.get_or_insert_with(|| match unseen_request {
            Some(request) => never_held_doubt(subject, request, exchange),
            None if may_be_full => full_page_doubt(check),
            None if may_be_rival => rivals::doubt(check),
            None if may_be_reassigned => reassigned::doubt(check),
            None => catch_all_doubt(check, exchange),
        });
        true
    }

    /// Reads the writes with such misses once more, now that all responses are known. Returns those that were found.
    pub(super) fn settle_unproven(&self, pass: &mut Pass<'_>, found: &Writes) -> Result<Writes, TrialError> {
        let Unproven {
            mut writes,
            listing_may_be_full,
            passed_by_absence,
            catch_all,
            reassigned,
            ..
        } = pass.unproven.take();
        writes.remove_all(found);
        writes.remove_all(&pass.undecided_writes.borrow());
        pass.unproven.get_mut().reassigned = reassigned.explain(self, pass, &writes);

        let listing_may_be_full = passed_by_absence || (listing_may_be_full && writes.count() > 0);
        // If further items make the listing longer, it was not full.
        let mut doubt = None;
        if listing_may_be_full && let Some(write) = writes.newest_first().chain(found.newest_first()).next() {
            let subject = self.subject(pass.check, write);
            let user = subject.load.has_login().then_some(subject.item.user);
            let listing_has_grown = self.listing_grows(pass.load, pass.check_index, user, pass.timeout)?;
            pass.unproven.get_mut().listing_has_grown = listing_has_grown;
            doubt = (passed_by_absence && !listing_has_grown).then(|| full_page_doubt(pass.check));
        }

        // Tests a suspected catch-all reply: does an item that was never written get content too?
        let mut unwritten_reply = None;
        if matches!(catch_all, CatchAllReply::Suspected)
            && let Some(write) = writes.newest_first().next()
        {
            unwritten_reply = self.read_unwritten(pass.check, write, UNWRITTEN_NUMBER)?;
        }
        let content = unwritten_reply.filter(|reply| Empty::of(&pass.check.request, reply).is_none());
        let content = content.and_then(|reply| body_text(pass.check, &reply));
        pass.unproven.get_mut().catch_all = content.map_or(CatchAllReply::Refuted, CatchAllReply::Body);

        if listing_may_be_full || writes.count() > 0 {
            scenario::age_sessions(self.loads);
        }
        let found = self.run_on_nodes(pass, &writes)?;
        self.note_doubt(pass.unproven.take().doubt.or(doubt));
        Ok(found)
    }
}

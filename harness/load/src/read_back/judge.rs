//! Decides whether the response to a read-back shows the write or not, and whether another read has to confirm that.

use tally_clients::Exchange;
use tally_history::Found;

use super::confirm::Proof;
use super::control::{EmptyReply, demands_absence};
use super::doubts::old_name_stays;
use super::evidence::Evidence;
use super::failed_reads::has_failed;
use super::foreign::passing_value_doubt;
use super::pending::Pending;
use super::redirects::{Page, is_redirected, leads_elsewhere, other_page};
use super::subject::Subject;
use super::{Pass, Reader, familiar};
use crate::empty_reply::Empty;
use crate::scenario::read_back::{note_hit, review_session};

/// What a response shows of a write.
pub(super) struct Judgement {
    pub(super) found: Found,
    pub(super) why: String,
    pub(super) proof: Proof,
    /// The check would also pass if the write had been lost.
    pub(super) is_overwritten: bool,
}

/// How often in a row a write that was missed must be found, if Tally cannot choose the node: behind a load balancer, one hit may
/// come from another node than the miss.
const HITS_AFTER_MISS: u8 = 4;

impl Reader<'_> {
    /// Returns what the response shows of the write. Notes in `pending` whether and where to read again.
    pub(super) fn judge(
        &self,
        pass: &Pass<'_>,
        subject: &Subject<'_>,
        pending: &mut Pending,
        exchange: &Exchange,
    ) -> Judgement {
        let evidence = Evidence::new(subject, exchange, pass.empty_reply.missing());
        let has_content = Empty::of(&pass.check.request, exchange).is_none();
        let mut finding = evidence.judge();
        let judgement = |found, why, proof| Judgement {
            found,
            why,
            proof,
            is_overwritten: evidence.is_overwritten(),
        };

        pending.needs_follow_up = false;
        if std::mem::take(&mut pending.reads_old_name) {
            pending.names_tried = 0;
            let step = evidence
                .renaming_step()
                .filter(|_| has_content && evidence.own_row().holds());
            self.note_doubt(step.map(|step| old_name_stays(subject.load, step)));
            return judgement(Found::Kept, String::new(), Proof::Full);
        }
        if finding.found != Found::Kept && has_failed(pass, &evidence, exchange) {
            (pass.failed_reads.borrow_mut()).note(pass, (subject, pending.write), exchange);
        }
        // An empty reply that passes the check is set aside until it is known how the service reports a missing item.
        let passes_empty = !has_content && evidence.own_row().holds();
        pending.is_undecided = passes_empty && pass.empty_reply == EmptyReply::Undecided;
        if pending.is_undecided {
            // The control would only confirm this, and the misses of other writes need not wait for it.
            if subject.with_values(|values| demands_absence(subject.load, pass.check, values)) {
                evidence.learn(has_content);
            }
            return judgement(Found::Kept, String::new(), Proof::Full);
        }

        let is_absent = finding.found != Found::Unknown && !evidence.holds_for_any();
        let objection = objection(pass, subject, exchange, finding.found, is_absent);
        pending.is_miss_doubted = objection.is_some() && finding.found.is_miss();
        if let Some(doubt) = objection {
            (finding.found, finding.why) = (Found::Unknown, doubt.to_owned());
        } else if is_absent && let Some(field) = familiar::strange_field(pass.check, exchange) {
            finding.found = Found::Unknown;
            finding.why = format!(
                "the reply has {field}, unlike those in the rehearsal, so it may be an error; if it is, say so with `error` in [target]"
            );
        } else if is_absent && finding.found == Found::Kept && familiar::may_be_leftover(pass.check, exchange)
        {
            finding.found = Found::Unknown;
            "the item should be gone, but its read has content, unlike that of a deleted item in the rehearsal".clone_into(&mut finding.why);
        } else if !evidence.own_row().holds()
            && let Some(field) = familiar::sign_of_page(pass.check, exchange)
        {
            finding.found = Found::Unknown;
            finding.why = format!(
                "the listing has {field}, unlike those in the rehearsal, so it may be only one page; read each item by its own name"
            );
        }
        // A deleted item may be back under any of its names.
        let is_open =
            finding.found.is_miss() || (finding.found == Found::Kept && is_absent && evidence.is_deleted());
        if is_open && !finding.is_return && usize::from(pending.names_tried) + 1 < subject.names().len() {
            // The result does not count until the item has been sought under all its names.
            pending.names_tried += 1;
            pending.needs_follow_up = true;
            return judgement(Found::Unknown, finding.why, Proof::Full);
        }
        let is_newest_name = std::mem::take(&mut pending.names_tried) == 0;
        if finding.found == Found::Kept {
            evidence.learn(has_content);
        }

        let proof =
            self.set_aside_if_unproven(pass, (subject, pending.write), exchange, (&evidence, &finding));
        self.track(pass, subject, pending, exchange, finding.found);
        match finding.found {
            Found::Changed | Found::Doubled => pending.has_shown_other_value = true,
            Found::Gone => pending.has_shown_other_value |= is_absent && evidence.own_row().is_unidentified,
            Found::Kept if pending.has_shown_other_value => self.note_doubt(passing_value_doubt(subject)),
            Found::Kept | Found::Unknown => {}
        }
        if finding.found.is_miss() && pending.comes_and_goes {
            finding.why += ", although other reads have found it";
        }
        // A rename promises two things. The new name has been found, and the old one must be gone.
        let is_settled =
            finding.found == Found::Kept && matches!(proof, Proof::Full) && !pending.needs_follow_up;
        if is_settled && is_newest_name && !pass.is_early && evidence.renaming_step().is_some() {
            pending.names_tried = (subject.names().len() - 1) as u8;
            (pending.reads_old_name, pending.needs_follow_up) = (true, true);
        }
        judgement(finding.found, finding.why, proof)
    }

    /// Notes a miss, or a hit after one, for the deadline and for the next read.
    fn track(
        &self,
        pass: &Pass<'_>,
        subject: &Subject<'_>,
        pending: &mut Pending,
        exchange: &Exchange,
        found: Found,
    ) {
        let can_choose_node = !self.loads.nodes.is_empty();
        if found.is_miss() {
            pass.strangers.borrow_mut().note(subject, pending.write, exchange);
            // The node that lacked the write is asked again, unless the pass reads a fixed node.
            // With `follow`, the write has to be on whichever node holds the role.
            let node = (exchange.sent.node).filter(|_| pass.pace.node.is_none() && !self.loads.follows_role);
            pending.node = node;
            if std::mem::take(&mut pending.hits_since_miss) > 0 {
                // The write comes and goes. With enough time, all such writes would be found by chance.
                pass.deadline.quiet_period.set(None);
                pending.comes_and_goes = true;
            } else if subject.write.first_missed_at.is_none() {
                pass.deadline.note_change(exchange.sent.last_byte_ns, false);
            }
            self.recorder.update(pending.write, |write| {
                write.first_missed_at.get_or_insert(exchange.sent.last_byte_ns);
                write.lacking_node = node;
            });
        } else if found == Found::Kept
            && subject.write.first_missed_at.is_some()
            && !pass.is_early
            && !can_choose_node
        {
            pending.hits_since_miss += 1;
            pending.needs_follow_up = pending.hits_since_miss < HITS_AFTER_MISS;
        }
        if found == Found::Kept && pending.last_miss.is_some() {
            pass.deadline.note_change(exchange.sent.last_byte_ns, true);
        }
    }
}

/// Why the result `found` does not count, if it does not: something other than the write may explain it.
pub(super) fn objection(
    pass: &Pass<'_>,
    subject: &Subject<'_>,
    exchange: &Exchange,
    found: Found,
    is_absent: bool,
) -> Option<&'static str> {
    let is_redirected = is_redirected(pass, exchange);
    if !subject.load.has_login() && leads_elsewhere(pass, subject, exchange) {
        return Some(
            "it was redirected to a page that the rehearsal did not meet; if the service wants a new session, sign in with `login`",
        );
    }
    if pass.is_early {
        // A second login could end the session of a user who is still at work.
        let may_be_hidden = (is_redirected || (is_absent && found.is_miss())) && subject.load.has_login();
        return may_be_hidden.then_some("the load still runs");
    }

    let scenario = subject.scenario.filter(|_| subject.load.has_login())?;
    let read = (subject.item.user, exchange.sent.last_byte_ns);
    let is_session_valid = found.is_miss() && subject.was_session_valid(exchange);
    // Not even a new login vouches for another page: it may have ended before its first read. One that the rehearsal has met may
    // be the reply for a missing item, but shows no item.
    if found != Found::Unknown
        && !is_session_valid
        && other_page(pass, subject, exchange).is_some_and(|page| !is_absent || page == Page::Unknown)
    {
        review_session(scenario, read, Found::Unknown, false, true);
        return Some("it was redirected, so its user's session may have expired");
    }
    if found.is_miss() && subject.has_login_changed_read(&scenario.spec.variables()) {
        return Some(
            "it was missing, and a new login changed the read: log in to the same account each time",
        );
    }
    if is_session_valid {
        return None;
    } else if let (Found::Kept, false, Some(sent_at)) = (found, is_absent, exchange.sent.sent_ns) {
        note_hit(scenario, subject.item.user, subject.request().0, sent_at);
    }
    // A login is worth trying after any reply that says nothing, unless its status names another cause.
    let request = &pass.check.request;
    let may_be_denied = found == Found::Unknown
        && exchange.response.as_ref().is_some_and(|response| {
            let status = request.protocol.status(response);
            !status.is_error()
                || is_redirected
                || status.may_deny_access()
                || request.is_declared_denial(response)
        });
    review_session(scenario, read, found, is_absent, may_be_denied)
}

//! Writes the result of a read-back to the trial's history, with the evidence and the faults that may be to blame.
//!
//! A write may be read many times, so only results that say something new are recorded.

use tally_clients::Exchange;
use tally_history::{Found, ReadBack, Transcript, TrialTime};

use super::confirm::Proof;
use super::judge::Judgement;
use super::pending::Pending;
use super::redirects::leads_elsewhere;
use super::{Pass, Reader, Subject, blame};
use crate::outcome::{describe, outage};

impl Reader<'_> {
    /// Judges a response, and records it if it adds something to what the history has of the write.
    pub(super) fn judge_and_record(
        &self,
        pass: &Pass<'_>,
        subject: &Subject<'_>,
        pending: &mut Pending,
        exchange: &Exchange,
    ) -> Found {
        if self.is_premature_not_found(pass, exchange) {
            // It is read again like a miss, but shows neither a loss nor a deletion.
            pending.needs_follow_up = false;
            return Found::Gone;
        }

        // `judge` may move on to another name of the item, but the evidence has to show the request that was sent.
        let as_requested = *pending;
        let Judgement {
            found,
            why,
            proof,
            is_overwritten,
        } = self.judge(pass, subject, pending, exchange);
        if pending.is_undecided || pending.needs_follow_up {
            return found;
        }

        let write = self.recorder.acked(pending.write);
        let check = pass.check;
        let sent = exchange.sent.sent_ns;
        // An experiment whose iterations could share an item is refused.
        let is_shared = check.writes_may_share_item && subject.scenario.is_none();
        let overwritten = is_overwritten
            || (is_shared && (pass.overwrites.borrow_mut()).is_overwritten(self, check, pending.write));

        // After a fault the service gets `within` again, to catch up.
        let visible_by =
            write.acked_at.max(self.last_fault_end().unwrap_or(0)) + check.within.as_nanos() as u64;
        let may_appear = sent < Some(visible_by) || pass.deadline.may_be_queued(pending.last_miss);
        let provisional = proof == Proof::Lacking || (found.is_miss() && may_appear);
        let adds_to_history = match found {
            // An item that several writes go to may be overwritten before the final read.
            Found::Kept => !pass.is_early || write.first_missed_at.is_some() || (is_shared && !overwritten),
            Found::Unknown if pass.is_early => false,
            // A result that repeats the recorded one is left out.
            Found::Unknown => !std::mem::replace(&mut pending.has_recorded_unknown, true),
            _ => pending.miss_is_provisional.replace(provisional) != Some(provisional),
        };
        if !adds_to_history {
            return found;
        }

        let mut line = ReadBack {
            n: u64::from(write.position.n),
            load: write.position.load,
            check: pass.check_index,
            node: pass.pace.node,
            at: TrialTime(exchange.sent.last_byte_ns),
            found,
            outage: if found == Found::Unknown && !leads_elsewhere(pass, subject, exchange) {
                outage(&check.request, exchange)
            } else {
                None
            },
            provisional,
            unreadable: pending.is_unreadable && found == Found::Unknown,
            server_errors: if found == Found::Unknown {
                0
            } else {
                pending.server_errors
            },
            early: pass.is_early,
            overwritten,
            ..ReadBack::default()
        };
        if found != Found::Kept || write.first_missed_at.is_some() {
            line.sent = sent.map(TrialTime);
            line.transcript = Some(Transcript {
                request: as_requested.with_values(self.loads, self.recorder, check, |values| {
                    check.request.transcript(values)
                }),
                response: describe(exchange, &check.request),
            });
        }
        if found != Found::Kept {
            let suspects = blame::suspects(if found.is_miss() { self.faults } else { &[] }, write);
            let node = exchange
                .sent
                .node
                .and_then(|node| self.loads.nodes.get(usize::from(node)));
            let on_node = node.map_or_default(|node| format!(" on `{node}`"));
            line.detail = format!(
                "`{}`{on_node}: {why}; acknowledged {}",
                check.name,
                blame::describe_timing(write, &suspects)
            );
            match &suspects[..] {
                [only] => line.fault = Some(only.name.clone()),
                all => line.suspects = all.iter().map(|fault| fault.name.clone()).collect(),
            }
            line.write = Some(self.loads.as_sent(write.position));
        }
        if proof == Proof::Deferred && !provisional {
            pass.unproven.borrow_mut().deferred.push((pending.write, line));
        } else {
            self.recorder.writer.write(|writer| writer.read_back(line));
        }
        found
    }

    /// Whether a read got "not found" from a service that may not be serving yet.
    fn is_premature_not_found(&self, pass: &Pass<'_>, exchange: &Exchange) -> bool {
        let response = exchange.response.as_ref();
        response.is_some_and(|response| pass.check.request.protocol.status(response).is_gone())
            && (self.routing_deadline(pass.load, pass.timeout))
                .is_some_and(|deadline| pass.is_early || exchange.sent.sent_ns < Some(deadline))
    }
}

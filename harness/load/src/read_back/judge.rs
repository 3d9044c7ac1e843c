//! Decides whether the response to a read-back shows the write (a *hit*) or not (a *miss*), and whether another read
//! has to confirm that.

use tally_clients::Exchange;
use tally_history::Found;

use super::control::{EmptyReply, demands_absence};
use super::pending::Pending;
use super::{Pass, Reader};
use crate::empty_reply::Empty;
use crate::outcome::found;
use crate::requests::{ReadBackCheck, RequestPosition};
use crate::scenario::read_back as scenario;

/// How often in a row a write that was missed must be found, if Tally cannot choose the node: behind a load balancer, one hit may
/// come from another node than the miss.
const HITS_AFTER_MISS: u8 = 4;

impl Reader<'_> {
    /// Returns what the response shows of the write, and why. Notes in `pending` whether and where to read again.
    pub(super) fn judge(
        &self,
        pass: &Pass<'_>,
        pending: &mut Pending,
        exchange: &Exchange,
    ) -> (Found, String) {
        let (write, captured) = self.recorder.acked(pending.write);
        let check = pass.check;
        let missing = match pass.empty_reply {
            EmptyReply::Missing(kind) => Some(kind),
            EmptyReply::Undecided | EmptyReply::Kept => None,
        };
        let judge_without_scenario = || {
            self.loads
                .values_with_capture(write.position, &captured, |values| {
                    found(self.loads, check, exchange, values, missing)
                })
        };

        pending.needs_follow_up = false;
        // An empty reply that passes the check is set aside until it is known how the service reports a missing item.
        pending.is_undecided = pass.empty_reply == EmptyReply::Undecided
            && Empty::of(&check.request, exchange).is_some()
            && judge_without_scenario().0 == Found::Kept;
        if pending.is_undecided {
            self.note_found(check, write.position, &captured, false);
            return (Found::Kept, String::new());
        }

        // A renamed item that is missing is searched for under its other names.
        let other_name_count = scenario::sessions_for_other_names(self.loads, write.position, check).len();
        let is_searching = other_name_count > 0 && usize::from(pending.names_tried) <= other_name_count;
        let read = scenario::Read {
            exchange,
            missing,
            is_during_load: pass.is_early,
            has_more_names: is_searching,
        };
        let (found, why) = scenario::judge_read(self.loads, write.position, check, read)
            .unwrap_or_else(judge_without_scenario);
        if !is_searching && found != Found::Kept {
            // The next read starts again with the latest name.
            pending.names_tried = 0;
        } else if found.is_miss() {
            // The miss does not count until the item has been sought under all its names.
            pending.names_tried += 1;
            pending.needs_follow_up = true;
            return (Found::Unknown, why);
        }

        if found == Found::Kept {
            let has_content = Empty::of(&check.request, exchange).is_none();
            self.note_found(check, write.position, &captured, has_content);
        }
        let can_choose_node = !self.loads.nodes.is_empty();
        if found.is_miss() {
            // The node that lacked the write is asked again, unless the pass reads a fixed node.
            // With `follow`, the write has to be on whichever node holds the role.
            let node = if pass.pace.node.is_none() && !self.loads.follows_role {
                exchange.sent.node
            } else {
                None
            };
            pending.node = node;
            pending.hits_since_miss = 0;
            self.recorder.update(pending.write, |write| {
                write.first_missed_at.get_or_insert(exchange.sent.last_byte_ns);
                write.lacking_node = node;
            });
        } else if found == Found::Kept
            && write.first_missed_at.is_some()
            && !pass.is_early
            && !can_choose_node
        {
            pending.hits_since_miss += 1;
            pending.needs_follow_up = pending.hits_since_miss < HITS_AFTER_MISS;
        }
        (found, why)
    }

    /// For a load without steps: notes that the check can pass after this kind of request, so that misses count as
    /// evidence. An empty reply shows that only if the check demands absence.
    fn note_found(
        &self,
        check: &ReadBackCheck,
        position: RequestPosition,
        captured: &str,
        has_content: bool,
    ) {
        let load = self.loads.load(position.load);
        if load.scenario.is_some() {
            return;
        }
        let steps = [load.request_index(position)];
        check.observed().has_seen_content |= has_content;
        if check.observed().state_after(&steps).is_some() {
            return;
        }

        let wants_absence = || {
            self.loads
                .values_with_capture(position, captured, |values| demands_absence(load, check, values))
        };
        if has_content || wants_absence() {
            check.observed().note_state(&steps, Found::Kept);
        }
    }
}

//! Finds the replies to a model's operations that look like results, but may be errors.
//!
//! A write may have been refused if replies to its operation differ in [form](crate::requests::reply_forms), and no read has
//! returned the value of a write that got its form. A read in which `value` finds nothing may be an error if it has text or other
//! fields in its place, or fields that no reply with a value had, unless the first key that was read before its first write got that form too. Other protocols than HTTP have statuses for
//! their errors, and `error` or `applied` settles the question.
//!
//! A 404 means an empty key, except during a spell in which writes get it too, as from a router whose service is down.
//!
//! The checker reports no violation that rests on such replies.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tally_clients::Exchange;
use tally_consistency::{Call, Reply};
use tally_history::Status;

use super::ModelLoad;
use crate::requests::reply_forms::{ReplyForms, form};

/// For so many writes of each form, Tally watches whether a read returns their values.
const MAX_WATCHED_WRITES: u32 = 1_000;
/// From so many replies with a value, Tally learns which fields are usual.
const SAMPLED_REPLIES: usize = 32;
/// The most replies that are remembered. Later ones count as what they look like.
const MAX_REPLIES: usize = 4_000_000;

/// The index of an operation, and that of a form among the forms of its replies.
type FormId = (u8, u8);

#[derive(Debug, Default)]
pub(super) struct Replies {
    forms: ReplyForms,
    /// By request number: the form of each reply that may be an error.
    candidates: Vec<(u32, FormId)>,
    counts: BTreeMap<FormId, u32>,
    /// By key and value: the writes that would prove their forms.
    watched: BTreeMap<(u32, u64), FormId>,
    /// The keys to which a write has been sent.
    written_keys: BTreeSet<u32>,
    /// The operations that return values.
    reads: BTreeSet<u8>,
    /// A key has been read before its first write, which has shown how the service reports an empty one.
    has_seen_empty_key: bool,
    /// The paths of the fields in the first replies that had a value, and the number of those replies.
    known_fields: (BTreeSet<String>, usize),
    /// The reads that have got a 404 since the last success, and whether a write has too.
    not_found: (Vec<u32>, bool),
    /// The reads of the spells that a success has ended.
    unrouted: Vec<u32>,
}

/// The call itself, or the steps of a transaction.
fn steps(call: &Call) -> &[Call] {
    match &call.steps[..] {
        [] => std::slice::from_ref(call),
        steps => steps,
    }
}

impl Replies {
    /// Notes that `call` is about to be sent.
    pub(super) fn on_sent(&mut self, call: &Call) {
        let writes = steps(call).iter().filter(|step| !step.function.is_read());
        self.written_keys.extend(writes.map(|step| step.key));
    }

    /// Follows the spells in which requests get 404. `has_result` says that the status is an answer to `call`.
    fn on_status(&mut self, (call, n): (&Call, u32), status: Status, has_result: bool) {
        let (reads, has_missed_write) = &mut self.not_found;
        match status {
            Status::Http(404) if !has_result => *has_missed_write = true,
            Status::Http(404) if call.function.is_read() || call.function.removes => {
                reads.extend((reads.len() + self.unrouted.len() < MAX_REPLIES).then_some(n));
            }
            Status::Http(200..300) if std::mem::take(has_missed_write) => self.unrouted.append(reads),
            Status::Http(200..300) => reads.clear(),
            _ => {}
        }
    }

    /// Notes the response to request `n`, and the `reply` that was taken from it.
    pub(super) fn on_response(
        &mut self,
        model: &ModelLoad<'_>,
        (call, n): (&Call, u32),
        reply: Option<&Reply>,
        exchange: &Exchange,
    ) {
        let (index, request) = (model.index(call), model.request(call));
        let Some(response) = &exchange.response else {
            return;
        };
        let status = request.status(response);
        // A conditional write may get a 404 for an empty key.
        let is_conditional = !call.function.condition_failed_statuses.is_empty();
        self.on_status((call, n), status, reply.is_some() || is_conditional);
        let Some(reply) = reply else { return };
        let is_read = call.function.is_read();
        let shows_empty_key = is_read
            && !self.written_keys.contains(&call.key)
            && !std::mem::replace(&mut self.has_seen_empty_key, true);
        if !matches!(status, Status::Http(200..300))
            || model.service.error.is_some()
            || self.candidates.len() == MAX_REPLIES
        {
            return;
        }
        let reads = steps(call).iter().filter(|step| step.function.is_read());
        for (step, elements) in reads.zip(&reply.reads) {
            for element in elements {
                if let Some((operation, form)) = self.watched.remove(&(step.key, *element)) {
                    self.forms.note_form_found(operation.into(), form.into());
                }
            }
        }

        let extractors = &model.extractors[index];
        // The reply to a transaction has been understood only if it repeats the steps.
        let may_be_error = if extractors.has_applied() || !call.steps.is_empty() {
            false
        } else if is_read {
            let is_empty = reply.elements().is_empty() && reply.amounts.is_empty();
            let (known, samples) = &mut self.known_fields;
            if !is_empty && *samples < SAMPLED_REPLIES {
                *samples += 1;
                known.extend(form(request, exchange).into_keys());
            }
            // An empty list has a shorter path than its elements, and a null than the fields of an object.
            let is_new =
                |path: &String| path.starts_with("$.") && !known.iter().any(|other| other.starts_with(path));
            let has_other_content = || {
                request.decode(response, Duration::ZERO, |view| {
                    extractors.meets_other_content(view)
                })
            };
            is_empty
                && (has_other_content() == Ok(true)
                    || (*samples > 0 && form(request, exchange).keys().any(is_new)))
        } else {
            true
        };
        if !may_be_error {
            return;
        }

        let form = self.forms.note((index, n), form(request, exchange));
        let id = (index as u8, form as u8);
        self.candidates.push((n, id));
        let count = self.counts.entry(id).or_default();
        *count += 1;
        if is_read {
            self.reads.insert(id.0);
            if shows_empty_key {
                self.forms.note_form_found(index, form);
            }
        } else if *count <= MAX_WATCHED_WRITES && call.function.variables.contains(&"value") {
            self.watched.insert((call.key, call.value), id);
        }
    }

    /// The numbers of the requests whose replies are in doubt.
    pub(super) fn doubtful(&self) -> BTreeSet<u32> {
        let is_doubtful = |&(operation, form): &FormId| {
            let evidence = self.forms.evidence(operation.into(), form.into());
            !evidence.is_found && (evidence.has_rival || self.reads.contains(&operation))
        };
        let forms: BTreeSet<FormId> = self.counts.keys().copied().filter(is_doubtful).collect();
        let candidates = self.candidates.iter().filter(|(_, form)| forms.contains(form));
        candidates
            .map(|(n, _)| n)
            .chain(&self.unrouted)
            .copied()
            .collect()
    }
}

//! Reads the final state of a consistency model after the load: every key is read, or every queue is emptied.
//!
//! A key that lacks elements is read again, until nothing new has appeared for the length of the drain phase. The
//! read that the checker may take as the final state is marked `final` in the history. One that may be only the first
//! page of a set is not.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::json;
use tally_base::nanos;
use tally_consistency::{Call, Reply};
use tally_core::Context;
use tally_history::{RequestRecord, TrialTime, doubtful_replies};
use tally_trial::TrialError;

use super::{Attempt, ModelLoad, spread_nodes};
use crate::contract::outage_timeout;
use crate::read_back::{Reader, Round};
use crate::transport::{Pace, Transport};

/// The most dequeues from one queue in a round; their acks wait for its end.
const MAX_DEQUEUES_PER_ROUND: usize = 64;
/// The fewest dequeues in a round from a queue that still returns elements.
const MIN_DEQUEUES_PER_ROUND: usize = 4;

/// Returns the records of the final reads, and stores which replies are in doubt. `progress` gets the number of finished keys
/// and their total.
pub(crate) fn read_final_state(
    model: &ModelLoad<'_>,
    reader: &Reader<'_>,
    progress: &dyn Fn(usize, usize),
) -> Result<Vec<RequestRecord>, TrialError> {
    let records = read_all_nodes(model, reader, progress)?;
    let doubtful = model.replies().doubtful();
    if !doubtful.is_empty() {
        let name = doubtful_replies(model.load);
        (reader.recorder.writer).write(|writer| writer.document(&name, &doubtful));
    }
    Ok(records)
}

/// One node that has everything says nothing about the others. So if the load was spread over several, each is then
/// read too.
fn read_all_nodes(
    model: &ModelLoad<'_>,
    reader: &Reader<'_>,
    progress: &dyn Fn(usize, usize),
) -> Result<Vec<RequestRecord>, TrialError> {
    // Only a model without state to read has a probe.
    let has_probe = model.state().generator.probe(0).is_some();
    if has_probe {
        return await_service(model, reader);
    }

    let (mut records, mut is_complete) = read_keys(model, reader, None, progress)?;
    let has_replicas = spread_nodes(model.service) > 1 && !reader.transport.is_sharded();
    if !has_replicas {
        return Ok(records);
    }
    for node in reader.remaining_nodes() {
        if !is_complete {
            break;
        }
        let node_records;
        (node_records, is_complete) = read_keys(model, reader, Some(node), progress)?;
        // Every dequeue is recorded, because it may have removed an element. Other reads count only if they are
        // final.
        let belongs_in_history = |record: &RequestRecord| {
            model.spec.consumes()
                || record
                    .op
                    .input
                    .as_ref()
                    .is_some_and(|input| input["final"] == true)
        };
        records.extend(node_records.into_iter().filter(belongs_in_history));
    }
    Ok(records)
}

impl ModelLoad<'_> {
    /// Whether the model has state that [`Self::shows_data`] can look for. The final reads have emptied a queue, so it
    /// gets an element again, and a lock is taken.
    pub(crate) fn leave_data(&self, reader: &Reader<'_>) -> Result<bool, TrialError> {
        if self.is_lock() {
            return self.hold_lock(reader);
        }
        let enqueue = self.state().first_enqueue.clone();
        send(self, enqueue.as_slice(), reader.transport, None, reader.cx)?;
        Ok(!self.state().generator.final_reads().is_empty())
    }

    /// Reads each key once, and returns whether any has something that was written. None if no read worked.
    pub(crate) fn shows_data(&self, reader: &Reader<'_>) -> Result<Option<bool>, TrialError> {
        if self.is_lock() {
            return self.is_lock_held(reader);
        }
        let reads = self.state().generator.final_reads();
        let attempts = send(self, &reads, reader.transport, None, reader.cx)?;
        // A service may report an absent key as 0.
        let has_data = |reply: Reply| {
            reply.reads.iter().flatten().any(|value| *value != 0)
                || reply.amounts.iter().any(|amount| *amount != 0)
        };
        let replies = attempts.into_iter().filter_map(|(_, attempt)| attempt.reply);
        Ok(replies.map(has_data).max())
    }
}

/// For a model without state to read: if its load ended in an outage, this probes the service until it responds.
/// The records are no part of the model's history.
fn await_service(model: &ModelLoad<'_>, reader: &Reader<'_>) -> Result<Vec<RequestRecord>, TrialError> {
    let transport = reader.transport;
    let cx = reader.cx;
    let give_up_at = transport.now() + nanos(outage_timeout(model.plan, reader.faults));
    let mut records = Vec::new();
    let mut is_down = model.state().was_last_unanswered;
    reader.in_rounds(&|| {}, || {
        let mut next = model.state().generator.probe(records.len() as u32);
        if !is_down {
            next = None;
        }
        // Once the time is up, this round is the last.
        is_down &= transport.now() < give_up_at;
        while let Some(call) = next.take() {
            for (_, mut attempt) in send(model, &[call], transport, None, cx)? {
                is_down &= attempt.record.done.outage_cause().is_some();
                // A probe may have a follow-up, which is sent only after a reply.
                next = attempt.reply.and(attempt.next).map(|(call, _)| call);
                // Without its input, the record is no operation of the model.
                attempt.record.op.input = None;
                records.push(attempt.record);
            }
        }
        Ok(if is_down {
            Round::Wait { deadline: give_up_at }
        } else {
            Round::Done
        })
    })?;
    Ok(records)
}

/// Reads the keys in rounds. Returns the records, and whether reading ended before the deadline. If a single `node` is
/// read, it is not asked again for a key that it has never served.
fn read_keys(
    model: &ModelLoad<'_>,
    reader: &Reader<'_>,
    node: Option<u16>,
    progress: &dyn Fn(usize, usize),
) -> Result<(Vec<RequestRecord>, bool), TrialError> {
    let transport = reader.transport;
    let cx = reader.cx;
    let drain = model.plan.phases.drain;
    let outage_deadline = transport.now() + nanos(outage_timeout(model.plan, reader.faults));
    let mut is_complete = true;
    let mut pending = model.state().generator.final_reads();
    let total = pending.len();
    let is_queue = model.spec.consumes();
    let may_lose = model.state().generator.may_lose();
    // For each key: its latest attempt, and the fewest elements that have been missing.
    let mut latest_attempts = BTreeMap::<u32, Attempt>::new();
    let mut fewest_missing = BTreeMap::new();
    let mut records = Vec::new();
    let mut deadline = transport.now() + nanos(drain);
    let mut overdue = Vec::new();
    if pending.is_empty() {
        return Ok((records, true));
    }

    reader.in_rounds(&|| {}, || {
        progress(total - pending.len(), total);
        // Until the first reply, the service may still be down.
        let give_up_at = if fewest_missing.is_empty() {
            outage_deadline
        } else {
            deadline
        };
        let is_last_round = transport.now() >= give_up_at;
        let calls = pending.iter().flat_map(|call| {
            let reply = latest_attempts
                .get(&call.key)
                .and_then(|attempt| attempt.reply.as_ref());
            let has_more = is_queue && reply.is_some_and(|reply| !reply.elements().is_empty());
            let count = if has_more {
                model
                    .state()
                    .generator
                    .missing(call.key, &Reply::default())
                    .clamp(MIN_DEQUEUES_PER_ROUND, MAX_DEQUEUES_PER_ROUND)
            } else {
                1
            };
            vec![call.clone(); count]
        });
        let calls: Vec<_> = calls.collect();

        let mut acks = Vec::new();
        for (call, mut attempt) in send(model, &calls, transport, node, cx)? {
            acks.extend(attempt.next.take().map(|(ack, _)| ack));
            let replaced = latest_attempts.insert(call.key, attempt);
            if is_queue && let Some(earlier) = replaced {
                records.push(earlier.record);
            }
        }
        send(model, &acks, transport, node, cx)?;

        let mut has_progress = false;
        pending.retain(|call| {
            let Some(Attempt {
                record,
                reply: Some(reply),
                ..
            }) = latest_attempts.get_mut(&call.key)
            else {
                let was_served_before = fewest_missing.contains_key(&call.key);
                return node.is_none() || was_served_before;
            };
            let missing = model.state().generator.missing(call.key, reply);
            let fewest = fewest_missing.entry(call.key).or_insert(usize::MAX);
            has_progress |= missing < *fewest;
            *fewest = missing.min(*fewest);
            let is_settled = (missing == 0 || may_lose) && mark_final(record, reply, is_queue);
            !is_settled
        });

        if has_progress {
            deadline = transport.now() + nanos(drain);
        } else if is_last_round && !cx.is_cancelled() {
            is_complete = false;
            overdue = std::mem::take(&mut pending);
        }
        Ok(if pending.is_empty() {
            Round::Done
        } else if has_progress {
            Round::Again
        } else {
            Round::Wait { deadline }
        })
    })?;

    // The missing elements have had their time, so a read sent after the deadline is final.
    overdue.retain(|call| {
        (latest_attempts.get(&call.key))
            .is_some_and(|attempt| attempt.record.done.timing.sent >= Some(TrialTime(deadline)))
    });
    records.extend(mark_overdue(
        model,
        reader,
        (&overdue, node),
        &mut latest_attempts,
    )?);
    records.extend(latest_attempts.into_values().map(|attempt| attempt.record));
    Ok((records, is_complete))
}

/// Marks the latest attempt of each of the `reads` as final, unless it may be a full page. Returns the records of the writes
/// that it took to find that out.
fn mark_overdue(
    model: &ModelLoad<'_>,
    reader: &Reader<'_>,
    (reads, node): (&[Call], Option<u16>),
    latest_attempts: &mut BTreeMap<u32, Attempt>,
) -> Result<Vec<RequestRecord>, TrialError> {
    let mut writes = Vec::new();
    // All reads that may be full are equally long, so one that stays so speaks for the others.
    let mut is_paged = false;
    for read in reads {
        let Some(latest) = latest_attempts.get_mut(&read.key) else {
            continue;
        };
        let outgrow = |reply| model.state().generator.outgrow(read.key, reply);
        if latest.reply.as_ref().and_then(outgrow).is_some() {
            is_paged = is_paged || !outgrows(model, reader, (read, node), latest, &mut writes)?;
            if is_paged {
                continue;
            }
        }
        if let Some(reply) = &latest.reply {
            mark_final(&mut latest.record, reply, model.spec.consumes());
        }
    }
    Ok(writes)
}

/// Whether further writes make the reply to `read` longer than the `latest`, which then was no full page and is replaced. The
/// writes are added to `records`.
fn outgrows(
    model: &ModelLoad<'_>,
    reader: &Reader<'_>,
    (read, node): (&Call, Option<u16>),
    latest: &mut Attempt,
    records: &mut Vec<RequestRecord>,
) -> Result<bool, TrialError> {
    let (transport, cx) = (reader.transport, reader.cx);
    let deadline = transport.now() + nanos(model.plan.phases.drain);
    let length = |attempt: &Attempt| attempt.reply.as_ref().map_or(0, |reply| reply.elements().len());
    let mut has_grown = false;
    reader.in_rounds(&|| {}, || {
        let is_last_round = transport.now() >= deadline;
        // Each round writes anew, because the service may drop some writes.
        let write =
            (latest.reply.as_ref()).and_then(|reply| model.state().generator.outgrow(read.key, reply));
        for (_, attempt) in send(model, write.as_slice(), transport, None, cx)? {
            records.push(attempt.record);
        }
        for (_, attempt) in send(model, std::slice::from_ref(read), transport, node, cx)? {
            if length(&attempt) > length(latest) {
                *latest = attempt;
                has_grown = true;
            }
        }
        Ok(if has_grown || is_last_round {
            Round::Done
        } else {
            Round::Wait { deadline }
        })
    })?;
    Ok(has_grown)
}

/// Marks a successful read as showing the final state, unless its queue is not empty yet. Returns whether it is
/// final.
fn mark_final(record: &mut RequestRecord, reply: &Reply, is_queue: bool) -> bool {
    let is_final = reply.is_applied && (!is_queue || reply.elements().is_empty());
    if is_final && let Some(input) = record.op.input.as_mut() {
        input["final"] = json!(true);
        if is_queue {
            input["f"] = json!("drain");
        }
    }
    is_final
}

/// Sends `calls`, and returns each with its result. Ends early after several requests in a row without a response,
/// because each may take a whole timeout.
pub(super) fn send<'a>(
    model: &ModelLoad<'_>,
    calls: &'a [Call],
    transport: &dyn Transport,
    node: Option<u16>,
    cx: &dyn Context,
) -> Result<Vec<(&'a Call, Attempt)>, TrialError> {
    const READERS: u32 = 4;
    let first_number = model.state().next_number;
    let mut attempts = Vec::new();
    let unanswered_in_a_row = std::cell::Cell::new(0);
    if !calls.is_empty() {
        transport.send(
            calls.len(),
            &|index, out| model.write(&calls[index], first_number + index as u32, out),
            // One consumer sees the order of a queue.
            Pace {
                readers: if model.spec.consumes() { 1 } else { READERS },
                think: Duration::ZERO,
                node,
            },
            &mut |exchange| {
                let call = &calls[exchange.sent.n as usize];
                let attempt = model.complete(call, first_number + exchange.sent.n as u32, None, exchange);
                unanswered_in_a_row.set(if exchange.response.is_some() {
                    0
                } else {
                    unanswered_in_a_row.get() + 1
                });
                attempts.push((call, attempt));
            },
            &|| cx.is_cancelled() || unanswered_in_a_row.get() >= READERS,
        )?;
    }
    Ok(attempts)
}

//! Takes answers from `outbound`, stores each once, and only then deletes the message.
//!
//! While the store fails, nothing new is received and the leases of held messages are extended, so that an outage of the
//! store sends no answers to the dead-letter queue.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tally_consensus::mutant::{self, Mutant};
use tally_model::{AnswerMessage, Delivery, Instant, Precondition, Put, QueueName, Receipt, RequestId};

use super::interface::GatewayCommand;
use super::ledger::{Ledger, PendingCall, backoff};
use super::naming::answer_key;
use crate::port::{LONG_WAIT, PortCommand, PortError};
use crate::receives::Receives;

/// Messages held at most.
const MAX_HELD: usize = 1024;
/// No more answers are received while the held ones exceed this size. An answer has from a few hundred bytes to several
/// megabytes.
const MAX_HELD_BYTES: usize = 64 << 20;
/// Messages per receive or delete.
const BATCH_SIZE: usize = 256;
/// Attempts at a delete. After that the message is redelivered and recognised as a duplicate.
const MAX_DELETE_ATTEMPTS: u32 = 5;

/// An answer that is being stored.
#[derive(Debug)]
struct HeldAnswer {
    answer: Arc<AnswerMessage>,
    receipt: Receipt,
    leased_until: Instant,
    failed_writes: u32,
    bytes: usize,
}

impl HeldAnswer {
    /// Returns the receipt to extend, if less than half of the lease is left.
    fn renew_lease(&mut self, now: Instant, visibility: Duration) -> Option<Receipt> {
        if self.leased_until.since(now) >= visibility / 2 {
            return None;
        }
        self.leased_until = now + visibility;
        Some(self.receipt.clone())
    }
}

/// The result of storing an answer.
#[derive(Debug)]
pub(crate) enum Collected {
    /// Stored now.
    Stored(Arc<AnswerMessage>),
    /// Another answer was stored before; `.0` is that one, `.1` is this one.
    Duplicate(Arc<AnswerMessage>, Arc<AnswerMessage>),
    /// Its key still has the answer to an earlier request, whose retention is over. It is stored when that one is removed.
    Expired(RequestId),
}

#[derive(Debug, Default)]
pub(crate) struct Collector {
    receives: Receives,
    next_receive_at: Instant,
    receive_failures: u32,
    /// Each received message gets a number, because several messages may answer the same request.
    last_message_number: u64,
    held: BTreeMap<u64, HeldAnswer>,
    /// Total size of the held answers.
    held_bytes: usize,
    /// When to repeat a failed write, and the number of its message.
    write_retries: BTreeSet<(Instant, u64)>,
    /// When to extend the leases of messages whose writes hang. A write to a remote store may take longer than a lease to fail.
    next_extension_at: Option<Instant>,
    receipts_to_delete: Vec<Receipt>,
    receipts_being_deleted: Vec<Receipt>,
    next_delete_at: Instant,
    delete_failures: u32,
}

impl Collector {
    /// See [`Receives::enable_parallel`].
    pub(crate) const fn enable_parallel_receives(&mut self, max_batch: usize) {
        self.receives.enable_parallel(max_batch);
    }

    /// Whether an answer to this request is being stored.
    pub(crate) fn holds(&self, id: RequestId) -> bool {
        self.held.values().any(|held| held.answer.id == id)
    }

    /// Receives if there is room and the store works.
    pub(crate) fn poll(&mut self, now: Instant, out: &mut Vec<GatewayCommand>) {
        let room = self.room();
        while self.next_receive_at <= now
            && let Some(limit) = self.receives.start(room)
        {
            out.push(GatewayCommand::Port(PortCommand::Receive {
                queue: QueueName::Outbound,
                limit,
                wait: LONG_WAIT,
            }));
        }
        if self.receipts_being_deleted.is_empty()
            && !self.receipts_to_delete.is_empty()
            && self.next_delete_at <= now
        {
            let batch_size = self.receipts_to_delete.len().min(BATCH_SIZE);
            self.receipts_being_deleted = self.receipts_to_delete.drain(..batch_size).collect();
            out.push(GatewayCommand::Port(PortCommand::Delete {
                queue: QueueName::Outbound,
                receipts: self.receipts_being_deleted.clone(),
            }));
        }
    }

    /// How many more answers may be asked for now.
    fn room(&self) -> usize {
        if self.held_bytes < MAX_HELD_BYTES && self.write_retries.is_empty() {
            MAX_HELD.saturating_sub(self.held.len()).min(BATCH_SIZE)
        } else {
            0
        }
    }

    fn remove_held(&mut self, number: u64) -> Option<HeldAnswer> {
        let held = self.held.remove(&number)?;
        self.held_bytes -= held.bytes;
        Some(held)
    }

    /// Handles the result of a receive from `outbound`.
    pub(crate) fn on_received(
        &mut self,
        now: Instant,
        result: Result<Vec<Delivery>, PortError>,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        self.receives.finish(result.as_ref().map_or(0, Vec::len));
        match result {
            Ok(deliveries) => {
                self.receive_failures = 0;
                for delivery in deliveries {
                    self.hold_and_store(now, delivery, ledger, out);
                }
            }
            Err(_) => {
                ledger.gauge.port_errors += 1;
                self.receive_failures += 1;
                self.next_receive_at = now + backoff(self.receive_failures);
            }
        }
    }

    fn hold_and_store(
        &mut self,
        now: Instant,
        delivery: Delivery,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        let Ok(answer) = serde_json::from_str::<AnswerMessage>(&delivery.body) else {
            // Not an answer. It is left to the dead-letter queue, where it arrives after five receives.
            ledger.gauge.unreadable += 1;
            return;
        };

        self.last_message_number += 1;
        let id = answer.id;
        let held = HeldAnswer {
            answer: Arc::new(answer),
            receipt: delivery.receipt,
            leased_until: now + ledger.timing.visibility,
            failed_writes: 0,
            bytes: delivery.body.len(),
        };
        self.held_bytes += held.bytes;
        self.held.insert(self.last_message_number, held);
        if ledger.has_peers {
            self.next_extension_at
                .get_or_insert(now + ledger.timing.visibility / 4);
        }

        out.push(GatewayCommand::Port(PortCommand::Put {
            token: ledger.register_call(PendingCall::WriteAnswer(self.last_message_number)),
            key: answer_key(id),
            value: delivery.body,
            when: if mutant::is(Mutant::OverwriteAnswer) {
                Precondition::Any
            } else {
                Precondition::Absent
            },
        }));
    }

    /// Handles the result of writing an answer.
    pub(crate) fn on_stored(
        &mut self,
        now: Instant,
        number: u64,
        result: Result<Put, PortError>,
        ledger: &mut Ledger,
    ) -> Option<Collected> {
        let earlier = match result {
            Ok(Put::Written(_)) => None,
            Ok(Put::Refused(Some(stored))) => {
                let Ok(earlier) = serde_json::from_str::<AnswerMessage>(&stored.value) else {
                    self.abandon_write(number, ledger);
                    return None;
                };
                Some(Arc::new(earlier))
            }
            Err(error) if !error.transient => {
                self.abandon_write(number, ledger);
                return None;
            }
            // A refusal without a value means that the earlier answer was removed between the write and the read.
            Ok(Put::Refused(None)) | Err(_) => {
                ledger.gauge.port_errors += 1;
                self.schedule_retry(now, number);
                return None;
            }
        };

        if let Some(earlier) = &earlier
            && self.may_replace(now, number, earlier, ledger)
        {
            self.schedule_retry(now, number);
            return Some(Collected::Expired(earlier.id));
        }

        let held = self.remove_held(number)?;
        self.receipts_to_delete.push(held.receipt);
        Some(match earlier {
            None => Collected::Stored(held.answer),
            Some(earlier) => Collected::Duplicate(earlier, held.answer),
        })
    }

    /// Handles a permanent failure. The message stays in the queue, and is dead-lettered after five receives.
    fn abandon_write(&mut self, number: u64, ledger: &mut Ledger) {
        ledger.gauge.port_errors += 1;
        self.remove_held(number);
    }

    /// Whether an answer may replace the stored one, which belongs to an earlier request with the same key and whose
    /// retention is over.
    fn may_replace(&self, now: Instant, number: u64, earlier: &AnswerMessage, ledger: &Ledger) -> bool {
        let held = self.held.get(&number);
        held.is_some_and(|held| held.answer.accepted > earlier.accepted)
            && ledger.is_expired(now, earlier.folded)
    }

    fn schedule_retry(&mut self, now: Instant, number: u64) {
        if let Some(held) = self.held.get_mut(&number) {
            held.failed_writes += 1;
            self.write_retries
                .insert((now + backoff(held.failed_writes), number));
        }
    }

    pub(crate) fn on_deleted(&mut self, now: Instant, result: Result<usize, PortError>, ledger: &mut Ledger) {
        let receipts = std::mem::take(&mut self.receipts_being_deleted);
        match result {
            Ok(_) => self.delete_failures = 0,
            Err(error) => {
                ledger.gauge.port_errors += 1;
                self.delete_failures += 1;
                if error.transient && self.delete_failures < MAX_DELETE_ATTEMPTS {
                    self.receipts_to_delete.extend(receipts);
                    self.next_delete_at = now + backoff(self.delete_failures);
                } else {
                    self.delete_failures = 0;
                }
            }
        }
    }

    /// Retries failed calls, and extends leases.
    pub(crate) fn wake(&mut self, now: Instant, ledger: &mut Ledger, out: &mut Vec<GatewayCommand>) {
        let visibility = ledger.timing.visibility;
        let mut receipts_to_extend = Vec::new();
        if self.next_extension_at.is_some_and(|at| at <= now) {
            self.next_extension_at = (!self.held.is_empty()).then_some(now + visibility / 4);
            let held = self.held.values_mut();
            receipts_to_extend.extend(held.filter_map(|held| held.renew_lease(now, visibility)));
        }

        while let Some((at, number)) = self.write_retries.first().copied() {
            if at > now {
                break;
            }
            self.write_retries.pop_first();
            let Some(held) = self.held.get_mut(&number) else {
                continue;
            };

            receipts_to_extend.extend(held.renew_lease(now, visibility));
            let Ok(value) = serde_json::to_string(&*held.answer) else {
                continue;
            };
            out.push(GatewayCommand::Port(PortCommand::Put {
                token: ledger.register_call(PendingCall::WriteAnswer(number)),
                key: answer_key(held.answer.id),
                value,
                when: Precondition::Absent,
            }));
        }

        if !receipts_to_extend.is_empty() {
            out.push(GatewayCommand::Port(PortCommand::Extend {
                queue: QueueName::Outbound,
                receipts: receipts_to_extend,
                lease: visibility,
            }));
        }
    }

    /// When [`Collector::wake`] or [`Collector::poll`] is next due.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let receive = self
            .receives
            .next_limit(self.room())
            .map(|_| self.next_receive_at);
        let delete = (self.receipts_being_deleted.is_empty() && !self.receipts_to_delete.is_empty())
            .then_some(self.next_delete_at);
        let retry = self.write_retries.first().map(|(at, _)| *at);
        [receive, delete, retry, self.next_extension_at]
            .into_iter()
            .flatten()
            .min()
    }
}

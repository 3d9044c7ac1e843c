//! Queues: elements are delivered as often, and in the order, that the service promises.

mod check;

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use crate::budget::Budget;
use crate::call::{Call, Ended, Reply};
use crate::exposure::{Exposure, LONGER_RUN_REMEDY};
use crate::function::{Function, Returns};
use crate::generator::{Draw, Generator, Moment, Refusal, Workload};
use crate::history::EntryError;
use crate::history::{Action, Entry, History, Operation, element, list};
use crate::keys::Keys;
use crate::model::{Delivery, Kind, Model, Promises};
use crate::report::{Class, Report};
use crate::symbol::Symbols;

const ENQUEUE: &Function = &Function {
    variables: &["key?", "value"],
    ..Function::write("enqueue", "queue: puts `{{ value }}` into `{{ key }}`.")
};
const DEQUEUE: &Function = &Function {
    variables: &["key?"],
    response_settings: &["value", "capture"],
    returns: Returns::Value,
    removes: true,
    ..Function::write(
        "dequeue",
        "queue: takes one element from `{{ key }}`, or nothing if it is empty.",
    )
};
const ACK: &Function = &Function::auxiliary(
    "ack",
    "queue: acknowledges the dequeued `{{ value }}`, which would otherwise be delivered again.",
);

pub(crate) const KIND: &Kind = &Kind {
    functions: &[ENQUEUE, DEQUEUE, ACK],
    forms: &[(&["enqueue", "dequeue"], &["ack", "delivery", "fifo"])],
    default_keys: 1,
    ..Kind::new(
        "queue",
        "Elements are delivered as `delivery` and `fifo` promise.",
    )
};

/// Slightly more than half of the operations are enqueues, so a backlog builds up and a fault has something to lose.
const ENQUEUE_PERCENT: u64 = 53;
/// The elements that a queue keeps around a fault.
const MIN_BACKLOG: i64 = 2;

/// Each key is a queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Queue {
    /// How often an element is delivered.
    pub delivery: Delivery,
    /// Elements are delivered in the order in which they were enqueued.
    pub fifo: bool,
    /// An element stays until its consumer acknowledges it, so a dequeue without a response cannot explain a loss.
    pub redelivers: bool,
}

impl Model for Queue {
    fn promise(&self) -> String {
        let delivery = match self.delivery {
            Delivery::AtLeastOnce => "at least once",
            Delivery::AtMostOnce => "at most once",
            Delivery::ExactlyOnce => "exactly once",
        };
        format!("{delivery}{}", if self.fifo { ", FIFO" } else { "" })
    }

    fn accept(&mut self, stated: &Promises) {
        self.delivery = stated.delivery.unwrap_or(self.delivery);
        self.fifo |= stated.fifo;
        self.redelivers = stated.redelivers.unwrap_or(self.redelivers);
    }

    fn detects(&self, class: Class) -> bool {
        match class {
            Class::Lost => self.delivery != Delivery::AtMostOnce,
            Class::Duplicated => self.delivery != Delivery::AtLeastOnce,
            Class::Conflicting => self.fifo,
            Class::Wrong => true,
        }
    }

    fn generator(&self, workload: &Workload) -> Result<Box<dyn Generator>, Refusal> {
        // These calls refuse a fixed queue name where it is not safe.
        workload.is_keyed(ENQUEUE, workload.starts_empty)?;
        workload.is_keyed(DEQUEUE, workload.starts_empty)?;
        Ok(Box::new(Clients {
            queues: Keys::new(workload, ENQUEUE, &[(DEQUEUE, true)]),
            has_ack: workload.has(ACK),
            may_lose: !self.detects(Class::Lost),
        }))
    }

    fn decode(&self, entry: &Entry<'_>, symbols: &mut Symbols) -> Result<Option<Action>, EntryError> {
        Ok(match entry.function {
            "enqueue" => Some(Action::Enqueue(element(symbols, &entry.value)?)),
            "dequeue" => Some(Action::Dequeue(symbols.intern(entry.result()))),
            "drain" => Some(Action::Drain(list(symbols, entry.result())?)),
            _ => None,
        })
    }

    fn check(&self, history: &History, _: &Budget<'_>, report: &mut Report) {
        check::check(history, *self, report);
    }

    fn exposure(&self, history: &History) -> Exposure {
        let mut found = Exposure {
            across_fault_name: "elements queued across FAULT",
            ..Exposure::new("deliveries")
        };
        let ordered_deliveries = history
            .successes_by_key()
            .map(|ops| add_retained_intervals(&ops, &mut found))
            .sum();
        if self.fifo {
            found.require(
                "deliveries ahead of a younger element",
                ordered_deliveries,
                LONGER_RUN_REMEDY,
            );
        }
        found
    }

    fn must_retain(&self, _: i64) -> bool {
        self.detects(Class::Lost)
    }
}

/// Adds the interval from each enqueue to its delivery to `found`. Returns the number of deliveries while a younger
/// element was waiting.
fn add_retained_intervals(ops: &[&Operation], found: &mut Exposure) -> u64 {
    let (mut enqueues, mut deliveries) = (Vec::new(), FxHashMap::default());
    for op in ops {
        let delivered = match &op.action {
            Action::Enqueue(value) => {
                enqueues.push((*value, *op));
                continue;
            }
            Action::Dequeue(value) => std::slice::from_ref(value),
            Action::Drain(values) => &values[..],
            _ => continue,
        };
        for value in delivered {
            deliveries.entry(*value).or_insert(op.start);
        }
    }
    // The earliest acknowledgement among the enqueues from each place on.
    let mut earliest_end = vec![i64::MAX; enqueues.len() + 1];
    for (place, (_, op)) in enqueues.iter().enumerate().rev() {
        earliest_end[place] = earliest_end[place + 1].min(op.end);
    }
    let mut ordered_deliveries = 0;
    for (value, op) in &enqueues {
        let Some(&delivery_start) = deliveries.get(value) else {
            continue;
        };
        found.retained.push((op.end, delivery_start));
        let first_younger = enqueues.partition_point(|(_, other)| other.start <= op.end);
        ordered_deliveries += u64::from(earliest_end[first_younger] < delivery_start);
    }
    ordered_deliveries
}

#[derive(Debug, Default)]
struct Contents {
    /// The acknowledged elements that are not yet delivered.
    expected: BTreeSet<u64>,
    /// The elements that were delivered before their enqueue was acknowledged.
    delivered_early: BTreeSet<u64>,
    /// How many elements there are at least.
    backlog: i64,
}

#[derive(Debug)]
struct Clients {
    queues: Keys<Contents>,
    has_ack: bool,
    may_lose: bool,
}

impl Generator for Clients {
    fn next(&mut self, at: Moment<'_>, draw: &mut Draw<'_>) -> Call {
        let (is_dequeue, key) = if let Some(((function, _), key)) = self.queues.try_next_goal(None) {
            // Concurrent dequeues of the opening must not use up the backlog.
            (
                function == DEQUEUE && self.queues.state(key).backlog >= MIN_BACKLOG,
                key,
            )
        } else {
            let percentile = draw(99);
            let key = self.queues.draw(draw);
            let must_keep_backlog = self.queues.state(key).backlog <= MIN_BACKLOG
                && at.timeline.is_fault_imminent_or_active(at.now);
            (percentile >= ENQUEUE_PERCENT && !must_keep_backlog, key)
        };
        self.queues.state_mut(key).backlog -= i64::from(is_dequeue);
        self.queues.call(if is_dequeue { DEQUEUE } else { ENQUEUE }, key)
    }

    fn observe(&mut self, _: Moment<'_>, call: &Call, ended: &Ended) -> Option<(Call, u64)> {
        let queue = self.queues.state_mut(call.key);
        let reply = ended.applied();
        match (call.function, reply.map(Reply::elements)) {
            (ENQUEUE, Some(_)) => {
                if !queue.delivered_early.remove(&call.value) {
                    queue.expected.insert(call.value);
                }
                queue.backlog += 1;
                // It takes two elements to show their order.
                if queue.backlog >= MIN_BACKLOG {
                    self.queues.mark_reached((ENQUEUE, true));
                }
                self.queues.note_write(call.key);
            }
            (DEQUEUE, Some(&[value, ..])) => {
                if !queue.expected.remove(&value) {
                    queue.delivered_early.insert(value);
                }
                self.queues.mark_reached((DEQUEUE, true));
                if self.has_ack {
                    let ack = Call {
                        value,
                        ..call.followed_by(ACK, reply)
                    };
                    return Some((ack, 0));
                }
            }
            // `next` has subtracted this dequeue. Undo that if it certainly took nothing.
            (DEQUEUE, _) => queue.backlog += i64::from(!ended.is_unknown()),
            _ => {}
        }
        None
    }

    fn final_reads(&self) -> Vec<Call> {
        self.queues.call_per_key(DEQUEUE)
    }

    fn missing(&self, key: u32, _: &Reply) -> usize {
        self.queues.state(key).expected.len()
    }

    fn may_lose(&self) -> bool {
        self.may_lose
    }
}

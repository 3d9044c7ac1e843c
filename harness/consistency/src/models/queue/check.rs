//! Checks queues in O(n log n). A dequeue that returns nothing is never a violation, as few brokers promise otherwise.
//!
//! An acknowledged element that was not delivered by the end of a drain is lost, unless a dequeue whose response never
//! arrived may have taken it. Operations are identified by their index in the history.

use std::collections::BTreeMap;

use super::Queue as Promise;
use crate::history::{Action, History, Outcome};
use crate::model::Delivery;
use crate::report::{Anomaly, Report, Undecided};
use crate::symbol::Symbol;

/// A valid history has at most one undelivered element among this many, as after a crash with a few dequeues in flight.
const UNDELIVERED_ONE_IN: u64 = 100;

/// The operations on one element, each list in the order of their starts.
#[derive(Default)]
struct Element {
    /// The enqueues that took effect or may have.
    enqueues: Vec<usize>,
    /// An enqueue that certainly had no effect.
    failed_enqueue: Option<usize>,
    dequeues: Vec<usize>,
}

/// An acknowledged element, and the drain that should have returned it.
struct Undelivered {
    value: Symbol,
    enqueue: usize,
    drain: usize,
}

struct Queue<'a> {
    history: &'a History,
    elements: BTreeMap<Symbol, Element>,
    /// Dequeues and drains whose outcome is unknown.
    unknown_dequeues: Vec<usize>,
    /// The drains that completed.
    drains: Vec<usize>,
}

pub(super) fn check(history: &History, promise: Promise, report: &mut Report) {
    let mut has_delivered = false;
    let mut are_excuses_plausible = true;
    for indices in history.by_key() {
        let queue = Queue::new(history, indices);
        has_delivered |= queue
            .elements
            .values()
            .any(|element| !element.dequeues.is_empty());
        queue.check_deliveries(promise, report);
        if promise.delivery != Delivery::AtMostOnce {
            are_excuses_plausible &= queue.check_losses(promise, report);
        }
        if promise.fifo {
            queue.check_order(promise, report);
            queue.check_drains(promise, report);
        }
    }
    let acknowledged = history.operations.iter().filter(|op| op.is_acknowledged_write());
    if !are_excuses_plausible || report.undelivered * UNDELIVERED_ONE_IN > acknowledged.count() as u64 {
        report.unexplained = Some(Undecided {
            cause: format!(
                "{} acknowledged element(s) were never delivered; they are lost, unless dequeues with an unknown outcome took them",
                report.undelivered
            ),
            remedy: "give the load an `ack`, or avoid such dequeues, for example with a longer `timeout`",
        });
    }
    if !has_delivered {
        report.note_untested("no dequeue returned an element");
    }
}

impl<'a> Queue<'a> {
    fn new(history: &'a History, mut indices: Vec<usize>) -> Self {
        let ops = &history.operations;
        indices.sort_by_key(|index| ops[*index].start);
        let mut elements = BTreeMap::<Symbol, Element>::new();
        let mut unknown_dequeues = Vec::new();
        let mut drains = Vec::new();
        for index in indices {
            match (&ops[index].action, ops[index].outcome) {
                (Action::Enqueue(value), Outcome::Fail) => {
                    elements.entry(*value).or_default().failed_enqueue = Some(index);
                }
                (Action::Enqueue(value), _) => elements.entry(*value).or_default().enqueues.push(index),
                (_, Outcome::Unknown) => unknown_dequeues.push(index),
                (Action::Dequeue(value), Outcome::Ok) if *value != Symbol::NIL => {
                    elements.entry(*value).or_default().dequeues.push(index);
                }
                (Action::Drain(values), Outcome::Ok) => {
                    for value in values {
                        elements.entry(*value).or_default().dequeues.push(index);
                    }
                    drains.push(index);
                }
                _ => {}
            }
        }
        Self {
            history,
            elements,
            unknown_dequeues,
            drains,
        }
    }

    fn first_delivery(&self, element: &Element) -> Option<usize> {
        element
            .dequeues
            .iter()
            .copied()
            .min_by_key(|index| self.history.operations[*index].end)
    }

    fn check_deliveries(&self, promise: Promise, report: &mut Report) {
        let (history, ops) = (self.history, &self.history.operations);
        for (value, element) in &self.elements {
            let Some(first) = self.first_delivery(element) else {
                continue;
            };
            let enqueue = element.enqueues.first().copied();
            let copies = element.enqueues.len();
            if enqueue.is_none_or(|enqueue| ops[first].end < ops[enqueue].start) {
                report.add(Anomaly::Unexpected, || {
                    history.explain_unexpected_value(first, *value, enqueue.or(element.failed_enqueue))
                });
            } else if promise.delivery != Delivery::AtLeastOnce && element.dequeues.len() > copies {
                report.add(Anomaly::Duplicated, || {
                    let dequeues = &element.dequeues[..=copies];
                    let sentence = format!(
                        "{} delivered {} to {} and again to {}",
                        history.subject(first),
                        history.symbols.show(*value),
                        history.name(dequeues[0]),
                        history.name(dequeues[copies])
                    );
                    (
                        sentence,
                        dequeues.iter().rev().chain(&element.enqueues).copied().collect(),
                    )
                });
            }
        }
    }

    /// The acknowledged elements that not even a later drain delivered. Without such a drain, the result is "cannot tell".
    fn undelivered(&self, report: &mut Report) -> Vec<Undelivered> {
        let (history, ops) = (self.history, &self.history.operations);
        // A drain without a response may have taken any number of elements.
        let has_no_unknown_drain = self
            .unknown_dequeues
            .iter()
            .all(|index| matches!(ops[*index].action, Action::Dequeue(_)));

        let mut missing = Vec::new();
        for (value, element) in &self.elements {
            let acknowledged = element
                .enqueues
                .iter()
                .copied()
                .filter(|index| ops[*index].is_ok());
            for enqueue in acknowledged.skip(element.dequeues.len()) {
                match self.drains.last().copied() {
                    Some(drain) if has_no_unknown_drain && ops[enqueue].end < ops[drain].start => {
                        missing.push(Undelivered { value: *value, enqueue, drain });
                    }
                    _ => report.cannot_tell(
                        format!("{} was not drained after {}", history.subject(enqueue), history.name(enqueue)),
                        "the service has to be available after the last enqueue, long enough to empty the queue",
                    ),
                }
            }
        }
        missing
    }

    /// How many dequeues without a response may have taken an element that the queue still hid when it was drained. Only a
    /// redelivery shows for how long it hides one.
    fn possibly_hidden(&self) -> usize {
        let ops = &self.history.operations;
        let redeliveries = (self.elements.values())
            .filter(|element| element.enqueues.len() == 1)
            .flat_map(|element| element.dequeues.windows(2));
        let shortest = redeliveries
            .map(|pair| ops[pair[1]].end - ops[pair[0]].start)
            .min();
        let drained = self.drains.last().map_or(0, |drain| ops[*drain].start);
        let is_too_recent =
            |dequeue: &&usize| shortest.is_none_or(|wait| drained - ops[**dequeue].start < wait);
        self.unknown_dequeues.iter().filter(is_too_recent).count()
    }

    /// Reports the lost elements. Each dequeue without a response excuses one, unless the queue redelivers. Returns
    /// whether these excuses are plausible: each such dequeue began no earlier than the enqueue of its element.
    fn check_losses(&self, promise: Promise, report: &mut Report) -> bool {
        let (history, ops) = (self.history, &self.history.operations);
        let mut missing = self.undelivered(report);
        if promise.redelivers && !missing.is_empty() && missing.len() <= self.possibly_hidden() {
            report.cannot_tell(
                format!(
                    "{} acknowledged element(s) were never delivered, but dequeues without a response may have taken them, and the queue was not seen to redeliver so soon",
                    missing.len()
                ),
                "make the drain phase longer than the queue's visibility timeout; if it is, the elements are lost",
            );
            return true;
        }
        let excused = if promise.redelivers {
            0
        } else {
            self.unknown_dequeues.len()
        };
        for Undelivered {
            value,
            enqueue,
            drain,
        } in missing.iter().skip(excused)
        {
            report.add(Anomaly::Lost, || {
                let queue = history.subject(*drain);
                let value = history.symbols.show(*value);
                let name = history.name(*enqueue);
                let mut sentence = format!("{queue} was empty at the end and never delivered {value}, although {name} had been acknowledged");
                if excused > 0 {
                    sentence += &format!("; {} elements are missing, and dequeues without a response explain at most {excused}", missing.len());
                }
                (sentence, vec![*drain, *enqueue])
            });
        }
        report.undelivered += missing.len().min(excused) as u64;

        // Pair the latest missing elements with the latest dequeues, which is the most favourable matching.
        missing.sort_by_key(|element| ops[element.enqueue].start);
        let mut pairs = missing
            .iter()
            .rev()
            .zip(self.unknown_dequeues.iter().rev().take(excused));
        pairs.all(|(element, dequeue)| ops[element.enqueue].start <= ops[*dequeue].start)
    }

    /// The time up to which the first delivery of every element is known. Where duplicates are allowed, a dequeue
    /// without a response may have been a first delivery, and the one that was seen only a repeat.
    fn certain_until(&self, promise: Promise) -> i64 {
        if promise.delivery == Delivery::AtLeastOnce
            && let Some(index) = self.unknown_dequeues.first()
        {
            return self.history.operations[*index].start;
        }
        i64::MAX
    }

    /// Reports that the dequeue `first` delivered `new` before the dequeue `second` delivered the older element `old`.
    fn report_overtaking(
        &self,
        promise: Promise,
        (new, first): (Symbol, usize),
        (old, second): (Symbol, usize),
        report: &mut Report,
    ) {
        let history = self.history;
        if history.operations[first].end < self.certain_until(promise) {
            report.add(Anomaly::Reordered, || {
                let enqueues = [old, new].map(|value| self.elements[&value].enqueues[0]);
                let (new, old) = (history.symbols.show(new), history.symbols.show(old));
                let sentence = format!(
                    "{} delivered {new} before {old}, although {old} had been enqueued first",
                    history.subject(first)
                );
                (sentence, [[first, second], enqueues].concat())
            });
        } else {
            report.cannot_tell(
                format!(
                    "{} of {} is out of order, unless it repeats a delivery whose response was lost",
                    history.name(second),
                    history.subject(first)
                ),
                "check for exactly-once delivery if the queue never redelivers",
            );
        }
    }

    /// Finds elements that a drain lists before an older one which nothing else delivered.
    fn check_drains(&self, promise: Promise, report: &mut Report) {
        let ops = &self.history.operations;
        for &drain in &self.drains {
            let Action::Drain(values) = &ops[drain].action else {
                continue;
            };
            // Among the elements later in the drain, the earliest acknowledgement of an enqueue, and its element.
            let mut oldest: Option<(i64, Symbol)> = None;
            for value in values.iter().rev() {
                let element = &self.elements[value];
                let [enqueue] = element.enqueues[..] else {
                    continue;
                };
                if let Some((_, old)) = oldest.filter(|(end, _)| *end < ops[enqueue].start) {
                    self.report_overtaking(promise, (*value, drain), (old, drain), report);
                }
                if element.dequeues.len() == 1 && oldest.is_none_or(|(end, _)| ops[enqueue].end < end) {
                    oldest = Some((ops[enqueue].end, *value));
                }
            }
        }
    }

    /// Finds elements that were delivered before any dequeue of an older element began.
    fn check_order(&self, promise: Promise, report: &mut Report) {
        let ops = &self.history.operations;
        let delivered = self
            .elements
            .iter()
            .filter(|(_, element)| element.enqueues.len() == 1 && !element.dequeues.is_empty());
        let mut by_start: Vec<_> = delivered.collect();
        by_start.sort_by_key(|(_, element)| ops[element.enqueues[0]].start);
        let mut by_end = by_start.clone();
        by_end.sort_by_key(|(_, element)| ops[element.enqueues[0]].end);
        // `slowest` is the older element whose first dequeue began last: `(start of the dequeue, element, dequeue)`.
        let mut slowest = None;
        let mut older = by_end.into_iter().peekable();
        for (value, element) in by_start {
            let start = ops[element.enqueues[0]].start;
            while let Some((value, old)) = older.next_if(|(_, old)| ops[old.enqueues[0]].end < start) {
                slowest = slowest.max(Some((ops[old.dequeues[0]].start, *value, old.dequeues[0])));
            }
            if let (Some((dequeue_start, old, dequeue)), Some(first)) =
                (slowest, self.first_delivery(element))
                && ops[first].end < dequeue_start
            {
                self.report_overtaking(promise, (*value, first), (old, dequeue), report);
            }
        }
    }
}

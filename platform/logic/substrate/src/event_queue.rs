//! The event queue: entries in the order of time, and of their insertion where times are equal.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use tally_model::Instant;

/// Entries are stored in slots, so that the heap moves three words and not the entry itself.
#[derive(Debug)]
pub struct EventQueue<T> {
    /// For each entry: when it is due, its number in the order of insertion, and its index in `slots`.
    heap: BinaryHeap<Reverse<(Instant, u64, u32)>>,
    slots: Vec<Option<T>>,
    free_slots: Vec<u32>,
    next_sequence: u64,
}

impl<T> EventQueue<T> {
    /// An empty event queue.
    pub const fn new() -> Self {
        Self {
            heap: BinaryHeap::new(),
            slots: Vec::new(),
            free_slots: Vec::new(),
            next_sequence: 0,
        }
    }

    /// Adds an entry; entries of one instant come out in insertion order.
    pub fn push(&mut self, at: Instant, entry: T) {
        let slot = self.free_slots.pop().unwrap_or_else(|| {
            self.slots.push(None);
            (self.slots.len() - 1) as u32
        });
        self.slots[slot as usize] = Some(entry);
        self.heap.push(Reverse((at, self.next_sequence, slot)));
        self.next_sequence += 1;
    }

    /// How many entries there are.
    pub fn len(&self) -> usize {
        self.heap.len()
    }

    /// Whether there are no entries.
    pub fn is_empty(&self) -> bool {
        self.heap.is_empty()
    }

    /// When the next entry is due.
    pub fn next_due(&self) -> Option<Instant> {
        self.heap.peek().map(|Reverse((at, ..))| *at)
    }

    /// Takes the next entry if it is due by `until`.
    pub fn pop_due(&mut self, until: Instant) -> Option<(Instant, T)> {
        if self.next_due()? > until {
            return None;
        }
        let Reverse((at, _, slot)) = self.heap.pop()?;
        let entry = self.slots[slot as usize].take()?;
        self.free_slots.push(slot);
        Some((at, entry))
    }
}

impl<T> Default for EventQueue<T> {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Entries come out by time, those of one instant in insertion order, and none before its time.
    #[test]
    fn entries_come_out_in_order() {
        let mut event_queue = EventQueue::new();
        for (at, entry) in [(5, 'c'), (1, 'a'), (5, 'd'), (3, 'b')] {
            event_queue.push(Instant::from_nanos(at), entry);
        }
        let mut out = String::new();
        while let Some((_, entry)) = event_queue.pop_due(Instant::from_nanos(5)) {
            out.push(entry);
            if entry == 'a' {
                event_queue.push(Instant::from_nanos(6), 'e');
            }
        }
        assert_eq!(out, "abcd");
        assert_eq!(event_queue.next_due(), Some(Instant::from_nanos(6)));
    }
}

//! Measures for how long a service gave no successful response during a fault, and when responses resumed.

use std::collections::BTreeMap;

use super::Analysis;
use crate::time::TrialTime;
use crate::window::Window;

/// The total time of the faults is divided into this many parts. Only the first and last response of each part are
/// kept, which bounds the memory. A gap that is longer than a part is still exact.
const PART_COUNT: u64 = 1 << 16;

impl Analysis {
    /// When requests of the chosen classes were served, ascending: the first and last of each short part of `spans`, and of
    /// each stretch outside them.
    pub(super) fn arrivals_around(&self, spans: &[Window], is_chosen_class: &[bool]) -> Vec<TrialTime> {
        let spans = crate::window::merged(spans.iter().copied());
        let until_last_arrival = Window {
            from: TrialTime::START,
            to: self.last_arrival.unwrap_or(TrialTime::START),
        };
        let length: u64 = spans
            .iter()
            .map(|span| span.intersect(until_last_arrival).nanos())
            .sum();
        let part_length = (length / PART_COUNT).max(1);

        let mut parts = BTreeMap::new();
        self.rows.scan(&[Window::ALWAYS], |row| {
            let is_chosen =
                is_chosen_class[row.class as usize] && !self.classes.all[row.class as usize].is_other_origin;
            if !is_chosen {
                return;
            }
            let Some(at) = row.served_at() else {
                return;
            };
            let span_index = spans.partition_point(|span| span.to < at);
            let offset_in_span = spans
                .get(span_index)
                .filter(|span| span.from <= at)
                .map(|span| at.nanos_since(span.from));

            // An arrival before its span has no offset, so the whole stretch between two spans is one part.
            let part_index = offset_in_span.map(|offset| offset / part_length);
            let [first, last] = parts.entry((span_index, part_index)).or_insert([at; 2]);
            *first = at.min(*first);
            *last = at.max(*last);
        });

        let mut arrivals: Vec<TrialTime> = parts.into_values().flatten().collect();
        arrivals.dedup();
        arrivals
    }
}

/// The response that ends the longest pause which begins in `span`; none if no response came after `span`. The very first response
/// will not do, because it may have been under way when the fault struck.
pub(super) fn resumed_at(responses: &[TrialTime], span: Window) -> Option<TrialTime> {
    if *responses.last()? < span.to {
        return None;
    }
    let after = &responses[responses.partition_point(|at| *at <= span.from)..];
    let pauses = std::iter::once(&span.from)
        .chain(after)
        .zip(after)
        .take_while(|(start, _)| **start < span.to);
    // Of equally long pauses this takes the first, whereas `max_by_key` would take the last.
    pauses
        .min_by_key(|(start, end)| std::cmp::Reverse(end.since(**start)))
        .map(|(_, end)| *end)
}

/// The longest time between two successive responses that overlaps `impact`, in nanoseconds. None if no response came after the start
/// of `impact`, or if responses stopped for good before both its end and `last_due`. `responses` are times, ascending.
pub(crate) fn longest(responses: &[TrialTime], impact: Window, last_due: TrialTime) -> Option<u64> {
    if *responses.last()? < impact.to.min(last_due) {
        return None;
    }
    let first_after = responses.partition_point(|at| *at <= impact.from);
    // The first gap begins with the last response before the impact. Time before the very first response does not count.
    let relevant = &responses[first_after.saturating_sub(1)..];
    let gaps = relevant.iter().zip(&relevant[1..]);
    gaps.take_while(|(start, _)| **start < impact.to)
        .map(|(start, end)| end.nanos_since(*start))
        .max()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The gap that a fault causes begins before its impact window and ends with the first response after it.
    #[test]
    fn the_longest_gap_reaches_from_response_to_response() {
        let responses = [10, 20, 30, 90, 100, 300].map(TrialTime);
        let window = |from, to| Window {
            from: TrialTime(from),
            to: TrialTime(to),
        };
        let gap = |from, to| longest(&responses, window(from, to), TrialTime(290));
        assert_eq!(gap(31, 95), Some(60));
        assert_eq!(gap(40, 50), Some(60));
        assert_eq!(gap(12, 25), Some(10));
        assert_eq!(gap(95, 200), Some(200));
        assert_eq!(gap(0, 15), Some(10));
        assert_eq!(gap(300, 400), None);
        assert_eq!(longest(&[], window(0, 9), TrialTime(9)), None);
        assert_eq!(
            longest(&[10, 20].map(TrialTime), window(15, 50), TrialTime(90)),
            None,
            "it never came back"
        );
    }
}

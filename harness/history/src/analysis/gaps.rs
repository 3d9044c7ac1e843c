//! Gaps between successful responses.

use super::Analysis;
use crate::window::Window;

impl Analysis {
    /// When successful responses of the chosen classes arrived, ascending: all that arrived in `spans`, and the first and last of
    /// each stretch outside them.
    pub(super) fn arrivals_around(&self, spans: &[Window], classes: &[bool]) -> Vec<u64> {
        let spans = crate::window::merged(spans.iter().copied());
        let (mut arrivals, mut outside) = (Vec::new(), vec![None::<[u64; 2]>; spans.len() + 1]);
        self.rows.scan(&[Window::ALWAYS], |row| {
            let Some(at) = row
                .arrival()
                .filter(|_| classes[row.class as usize] && !self.classes.all[row.class as usize].elsewhere)
            else {
                return;
            };
            let next = spans.partition_point(|span| span.to < at);
            if spans.get(next).is_some_and(|span| span.from <= at) {
                arrivals.push(at);
            } else {
                let [first, last] = outside[next].unwrap_or([at; 2]);
                outside[next] = Some([first.min(at), last.max(at)]);
            }
        });
        arrivals.extend(outside.into_iter().flatten().flatten());
        arrivals.sort_unstable();
        arrivals
    }
}

/// The response that ends the longest pause which begins in `span`; none if no response came after `span`. The very first response
/// will not do, because it may have been under way when the fault struck.
pub(super) fn resumed(responses: &[u64], span: Window) -> Option<u64> {
    responses.last().filter(|last| **last >= span.to)?;
    let after = &responses[responses.partition_point(|at| *at <= span.from)..];
    let pauses = std::iter::once(&span.from)
        .chain(after)
        .zip(after)
        .take_while(|(start, _)| **start < span.to);
    pauses
        .min_by_key(|(start, end)| std::cmp::Reverse(*end - *start))
        .map(|(_, end)| *end)
}

/// The longest time between two successive responses that overlaps `impact`, in nanoseconds. None if no response came after the start
/// of `impact`, or if responses stopped for good before both its end and `last_due`. `responses` are times, ascending.
pub(crate) fn longest(responses: &[u64], impact: Window, last_due: u64) -> Option<u64> {
    if *responses.last()? < impact.to.min(last_due) {
        return None;
    }
    let first = responses.partition_point(|at| *at <= impact.from);
    let after = responses.get(first..).filter(|after| !after.is_empty())?;
    // Time before the first response does not count.
    let before = first.checked_sub(1).and_then(|index| responses.get(index));
    let starts = before.into_iter().chain(after);
    let gaps = starts.zip(before.map_or(&after[1..], |_| after));
    gaps.take_while(|(start, _)| **start < impact.to)
        .map(|(start, end)| end - start)
        .max()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The gap that a fault causes begins before its impact window and ends with the first response after it.
    #[test]
    fn the_longest_gap_reaches_from_response_to_response() {
        let responses = [10, 20, 30, 90, 100, 300];
        let gap = |from, to| longest(&responses, Window { from, to }, 290);
        assert_eq!(gap(31, 95), Some(60));
        assert_eq!(gap(40, 50), Some(60));
        assert_eq!(gap(12, 25), Some(10));
        assert_eq!(gap(95, 200), Some(200));
        assert_eq!(gap(0, 15), Some(10));
        assert_eq!(gap(300, 400), None);
        assert_eq!(longest(&[], Window { from: 0, to: 9 }, 9), None);
        assert_eq!(
            longest(&[10, 20], Window { from: 15, to: 50 }, 90),
            None,
            "it never came back"
        );
    }
}

//! Time windows of a trial, as faults divide it.
//!
//! Windows of overlapping faults overlap, and a request counts in each.

use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::record::FaultRecord;
use crate::time::TrialTime;
use crate::window_name;

/// From `from` (included) to `to` (excluded).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Window {
    /// First moment inside.
    pub from: TrialTime,
    /// First moment after.
    pub to: TrialTime,
}

impl Window {
    /// Everything.
    pub const ALWAYS: Self = Self {
        from: TrialTime::START,
        to: TrialTime::NEVER,
    };

    /// The second with this index.
    pub const fn of_second(second: u64) -> Self {
        Self {
            from: TrialTime::from_secs(second),
            to: TrialTime::from_secs(second + 1),
        }
    }

    /// True if `at` is inside.
    #[inline]
    pub fn contains(self, at: TrialTime) -> bool {
        self.from <= at && at < self.to
    }

    /// True if `at` is inside one of `spans`.
    pub fn any_contains(spans: &[Self], at: TrialTime) -> bool {
        spans.iter().any(|span| span.contains(at))
    }

    /// The intersection of two windows, which may be empty.
    pub fn intersect(self, other: Self) -> Self {
        let from = self.from.max(other.from);
        Self {
            from,
            to: self.to.min(other.to).max(from),
        }
    }

    /// Its parts that none of `others` covers.
    pub fn without(self, others: impl IntoIterator<Item = Self>) -> Vec<Self> {
        gaps(self, &merged(others))
    }

    pub const fn length(self) -> Duration {
        self.to.since(self.from)
    }

    /// Its length as a number, for statistics.
    pub const fn nanos(self) -> u64 {
        self.to.nanos_since(self.from)
    }

    /// The indices of the seconds that are wholly inside.
    pub fn whole_seconds(self) -> Range<u64> {
        let first = self.from.second();
        first + u64::from(TrialTime::from_secs(first) < self.from)..self.to.second()
    }

    /// Whether no instant is inside.
    pub(crate) fn is_empty(self) -> bool {
        self.to <= self.from
    }
}

impl FaultRecord {
    /// From its effect to its confirmed end; none if it had no effect.
    pub fn active(&self) -> Option<Window> {
        let from = self.effective.as_ref()?.at;
        let to = self
            .healed
            .as_ref()
            .map_or(TrialTime::NEVER, |healed| healed.at.max(from));
        Some(Window { from, to })
    }

    /// The time in which it excuses errors: until its deadline, or without one until the service has recovered.
    pub fn excused(&self) -> Option<Window> {
        let effective = self.effective.as_ref().map(|effect| effect.at);
        let recovered = match (&self.healed, &self.recovered) {
            (Some(healed), Some(recovered)) => healed.at.max(recovered.at),
            _ => TrialTime::NEVER,
        };
        Some(Window {
            from: self.requested.into_iter().chain(effective).min()?,
            to: self.aftermath.deadline.unwrap_or(recovered),
        })
    }
}

/// When a fault had an effect: from its confirmed effect (or its injection) until it had ended and the service had
/// recovered (or until its planned end), and never beyond its deadline.
pub(crate) fn of_fault(fault: &FaultRecord) -> Window {
    let time_of = |effect: &Option<crate::Effect>| effect.as_ref().map(|effect| effect.at);
    let from = time_of(&fault.effective)
        .or(fault.requested)
        .unwrap_or(fault.planned);
    // A change that is never undone explains an outage for as long as that lasts.
    let last_failure = if fault.aftermath.one_way {
        fault.failing_by_load.values().max()
    } else {
        None
    };
    // The latest of the times that are known: `None` is less than any `Some`.
    let ended = time_of(&fault.healed)
        .max(time_of(&fault.recovered))
        .max(last_failure.map(|last| last.next()));
    let to = ended
        .unwrap_or(fault.planned_end())
        .min(fault.aftermath.deadline.unwrap_or(TrialTime::NEVER))
        .max(from);
    Window { from, to }
}

/// The named windows of a trial, each a union of spans: `always`, `steady` (no fault has an effect), `before` the first
/// fault, `during` any, `after` the last; for every fault `before:NAME` (since the previous one ended), `during:NAME` and
/// `after:NAME` (until the next one begins). All are cut to `measure`.
pub(crate) fn named(
    measure: Window,
    faults: &[FaultRecord],
    impact_of: impl Fn(&FaultRecord) -> Window,
) -> Vec<(String, Vec<Window>)> {
    let impacts = sorted_impacts(measure, faults, impact_of);

    let within_measure = |from: TrialTime, to: TrialTime| {
        Window {
            from,
            to: to.max(from),
        }
        .intersect(measure)
    };
    let first_fault_start = impacts
        .iter()
        .map(|(_, impact)| impact.from)
        .min()
        .unwrap_or(TrialTime::NEVER);
    let last_fault_end = impacts.iter().map(|(_, impact)| impact.to).max();
    let during = merged(impacts.iter().map(|(_, window)| *window));
    let mut windows = vec![
        (window_name::ALWAYS.to_owned(), vec![measure]),
        (window_name::STEADY.to_owned(), gaps(measure, &during)),
        (
            window_name::BEFORE.to_owned(),
            vec![within_measure(TrialTime::START, first_fault_start)],
        ),
        (
            window_name::DURING.to_owned(),
            during.iter().map(|impact| impact.intersect(measure)).collect(),
        ),
        (
            window_name::AFTER.to_owned(),
            last_fault_end
                .map(|end| within_measure(end, TrialTime::NEVER))
                .into_iter()
                .collect(),
        ),
    ];

    for (name, window) in &impacts {
        let previous_end = impacts
            .iter()
            .map(|(_, impact)| impact.to)
            .filter(|to| *to <= window.from)
            .max()
            .unwrap_or(TrialTime::START);
        let next_start = impacts
            .iter()
            .map(|(_, impact)| impact.from)
            .filter(|from| *from >= window.to)
            .min()
            .unwrap_or(TrialTime::NEVER);
        let spans = [
            (window_name::BEFORE, within_measure(previous_end, window.from)),
            (window_name::DURING, window.intersect(measure)),
            (window_name::AFTER, within_measure(window.to, next_start)),
        ];
        for (part, span) in spans {
            let name = format!("{part}:{}", without_occurrence(name));
            match windows.iter_mut().find(|(known, _)| *known == name) {
                // The occurrences of a repeated fault share their windows.
                Some((_, spans)) => spans.push(span),
                None => windows.push((name, vec![span])),
            }
        }
    }
    windows
}

/// The name and the impact window of each fault, in the order of time.
fn sorted_impacts(
    measure: Window,
    faults: &[FaultRecord],
    impact_of: impl Fn(&FaultRecord) -> Window,
) -> Vec<(&str, Window)> {
    let mut impacts: Vec<(&str, Window)> = faults
        .iter()
        .map(|fault| (fault.name.as_str(), impact_of(fault)))
        .collect();
    // If a fault is never undone, has no deadline and left a load failing, its window lasts until the next fault.
    let begins: Vec<TrialTime> = impacts.iter().map(|(_, window)| window.from).collect();
    for (fault, (_, window)) in faults.iter().zip(&mut impacts) {
        if fault.aftermath.one_way && fault.aftermath.deadline.is_none() && !fault.failing_by_load.is_empty()
        {
            let next = begins.iter().copied().filter(|begin| *begin > window.from).min();
            window.to = window.to.max(next.unwrap_or(measure.to));
        }
    }
    impacts.sort_by_key(|(name, window)| (*window, *name));
    impacts
}

/// The name of a fault in the experiment: `crash` for `crash#2`, the second occurrence of a repeated fault.
pub(crate) fn without_occurrence(name: &str) -> &str {
    name.split('#').next().unwrap_or(name)
}

/// The union of `windows` as disjoint spans in order, so that nothing counts twice.
pub(crate) fn merged(windows: impl IntoIterator<Item = Window>) -> Vec<Window> {
    let mut windows: Vec<Window> = windows.into_iter().collect();
    windows.sort_unstable();
    let mut spans: Vec<Window> = Vec::new();
    for window in windows {
        match spans.last_mut() {
            Some(last) if window.from <= last.to => last.to = last.to.max(window.to),
            _ => spans.push(window),
        }
    }
    spans
}

/// The parts of `whole` outside the `covered` spans, which must be in order.
fn gaps(whole: Window, covered: &[Window]) -> Vec<Window> {
    let mut from = whole.from;
    let mut spans = Vec::new();
    for span in covered {
        spans.push(
            Window {
                from,
                to: span.from.max(from),
            }
            .intersect(whole),
        );
        from = from.max(span.to);
    }
    spans.push(
        Window {
            from,
            to: whole.to.max(from),
        }
        .intersect(whole),
    );
    spans.retain(|span| !span.is_empty());
    spans
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(measure: Window, faults: &[FaultRecord]) -> Vec<(String, Vec<Window>)> {
        super::named(measure, faults, of_fault)
    }

    fn window(from: u64, to: u64) -> Window {
        Window {
            from: TrialTime(from),
            to: TrialTime(to),
        }
    }

    fn fault(name: &str, from: u64, to: u64) -> FaultRecord {
        let Window { from, to } = window(from, to);
        let effect = |at| {
            Some(crate::Effect {
                at,
                evidence: "seen".into(),
            })
        };
        FaultRecord {
            requested: Some(from),
            effective: effect(from),
            healed: effect(to),
            ..FaultRecord::planned(name, "kill", "worker", from, to.since(from))
        }
    }

    fn spans(windows: &[(String, Vec<Window>)], name: &str) -> Vec<(u64, u64)> {
        let found = windows.iter().find(|(known, _)| known == name);
        found.map_or_default(|(_, spans)| spans.iter().map(|w| (w.from.0, w.to.0)).collect())
    }

    /// Two faults cut a trial into before, during and after, and the steady rest is exactly what they leave.
    #[test]
    fn faults_cut_a_trial_into_windows() {
        let measure = window(10, 100);
        let windows = named(measure, &[fault("b", 60, 70), fault("a", 30, 40)]);
        for (name, expected) in [
            ("always", vec![(10, 100)]),
            ("steady", vec![(10, 30), (40, 60), (70, 100)]),
            ("before", vec![(10, 30)]),
            ("during", vec![(30, 40), (60, 70)]),
            ("after", vec![(70, 100)]),
            ("before:b", vec![(40, 60)]),
            ("during:b", vec![(60, 70)]),
            ("after:a", vec![(40, 60)]),
        ] {
            assert_eq!(spans(&windows, name), expected, "{name}");
        }
    }

    /// Overlapping faults are one span of `during`, so no request counts twice there.
    #[test]
    fn overlapping_faults_count_once() {
        let windows = named(window(0, 100), &[fault("a", 30, 50), fault("b", 40, 60)]);
        assert_eq!(spans(&windows, "during"), [(30, 60)]);
        assert_eq!(spans(&windows, "steady"), [(0, 30), (60, 100)]);
    }

    /// All occurrences of a repeated fault are in one window.
    #[test]
    fn a_fault_that_comes_again_is_one_window() {
        let faults = [fault("crash#1", 20, 30), fault("crash#2", 50, 60)];
        let windows = named(window(0, 100), &faults);
        assert_eq!(spans(&windows, "during:crash"), [(20, 30), (50, 60)]);
        assert_eq!(spans(&windows, "after:crash"), [(30, 50), (60, 100)]);
        assert!(spans(&windows, "during:crash#1").is_empty());
    }

    /// Without faults everything is steady and before; nothing is during or after.
    #[test]
    fn a_trial_without_faults_is_steady() {
        let windows = named(window(5, 9), &[]);
        assert_eq!(spans(&windows, "steady"), [(5, 9)]);
        assert_eq!(spans(&windows, "before"), [(5, 9)]);
        assert!(spans(&windows, "during").is_empty() && spans(&windows, "after").is_empty());
    }
}

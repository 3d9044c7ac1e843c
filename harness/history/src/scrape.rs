//! `scrapes.jsonl`: the service's own metrics, as its Prometheus endpoint showed them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::bounds::Bounds;
use crate::metric::Function;
use crate::summary::ScrapedSeries;
use crate::time::TrialTime;
use crate::window::Window;

/// The file's name in a trial's folder.
pub const SCRAPES: &str = "scrapes.jsonl";
/// Times beyond a day count in its last second, which bounds the memory.
const LAST_SECOND: u64 = 86_399;

/// One request to an endpoint.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Scrape {
    /// When it was sent.
    pub sent: TrialTime,
    /// When it ended.
    pub at: TrialTime,
    /// Each metric of the endpoint, by its name in the experiment; none if the scrape gave no value for it.
    pub values: BTreeMap<String, Option<f64>>,
    /// Why it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

#[derive(Debug, Default)]
pub(crate) struct Scrapes(pub(crate) Vec<Scrape>);

impl Scrapes {
    pub(crate) fn has(&self, name: &str) -> bool {
        self.0.iter().any(|scrape| scrape.values.contains_key(name))
    }

    /// The values of a metric in `spans`, and how many of its scrapes gave none there without one of `faults` to explain it.
    ///
    /// Many libraries show a series only after its first event. So it may be absent from the start of the trial or of a fault
    /// until it appears. But it may not vanish, and only its appearance shows that it had not.
    pub(crate) fn within(
        &self,
        name: &str,
        spans: &[Window],
        faults: &[Window],
    ) -> (Vec<(Bounds, u64)>, u64) {
        let (mut values, mut unexplained, mut may_be_absent, mut previous) =
            (Vec::new(), 0, true, TrialTime::START);
        let mut absences = 0;
        for scrape in &self.0 {
            let Some(value) = scrape.values.get(name) else {
                continue;
            };
            let has_fault_since =
                |time| (faults.iter()).any(|fault| fault.from <= scrape.at && time < fault.to);
            may_be_absent = value.is_none() && (may_be_absent || has_fault_since(previous));
            previous = scrape.sent;
            if value.is_some() {
                absences = 0;
            }
            match value {
                _ if !Window::any_contains(spans, scrape.sent) => {}
                Some(value) => values.push((Bounds::exactly(*value), 1)),
                None if has_fault_since(scrape.sent) => {}
                None if may_be_absent && scrape.error.is_none() => absences += 1,
                None => unexplained += 1,
            }
        }
        (values, unexplained + absences)
    }

    /// `function` of the values that were seen.
    pub(crate) fn number(&self, function: Function, name: &str, spans: &[Window]) -> Option<f64> {
        let (values, _) = self.within(name, spans, &[]);
        if function == Function::Count {
            return Some(values.len() as f64);
        }
        Some(Bounds::of(function, &values)?.low)
    }

    pub(crate) fn series(&self) -> Vec<ScrapedSeries> {
        // With each series goes the value of its latest scrape.
        let mut all = BTreeMap::<&String, (ScrapedSeries, Option<f64>)>::new();
        for scrape in &self.0 {
            let second = scrape.sent.second().min(LAST_SECOND) as usize;
            for (name, value) in &scrape.values {
                let (series, latest) = all.entry(name).or_default();
                series.failed += u64::from(scrape.error.is_some());
                let seconds = &mut series.per_second;
                if let Some(known) = seconds.get_mut(second) {
                    *known = known.iter().chain(value).copied().reduce(f64::max);
                } else {
                    seconds.resize(second, *latest);
                    seconds.push(*value);
                }
                *latest = *value;
            }
        }
        let named = all.into_iter().map(|(name, (series, _))| ScrapedSeries {
            name: name.clone(),
            ..series
        });
        named.collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn scrapes(values: &[(u64, Option<f64>)]) -> Scrapes {
        let scrape = |&(second, value): &(u64, Option<f64>)| Scrape {
            sent: TrialTime::from_secs(second),
            at: TrialTime::from_secs(second) + Duration::from_nanos(5),
            values: [("queue".to_owned(), value)].into(),
            error: value.is_none().then(|| "refused".to_owned()),
        };
        Scrapes(values.iter().map(scrape).collect())
    }

    #[test]
    fn a_series_may_appear_late_but_not_vanish() {
        let mut scrapes = scrapes(&[(0, None), (1, Some(1.0)), (2, None), (3, None), (4, Some(1.0))]);
        scrapes.0.iter_mut().for_each(|scrape| scrape.error = None);
        let restart = Window {
            from: TrialTime::from_secs(2),
            to: TrialTime::from_secs(2) + Duration::from_nanos(1),
        };
        assert_eq!(scrapes.within("queue", &[Window::ALWAYS], &[]).1, 2);
        assert_eq!(scrapes.within("queue", &[Window::ALWAYS], &[restart]).1, 0);
    }

    #[test]
    fn a_series_that_is_absent_at_the_end_is_missed_unless_a_fault_is_in_effect() {
        for (shown, fault_at) in (0..1 << 6).flat_map(|shown| (0..7).map(move |at| (shown, at))) {
            let values: Vec<_> = (0..6)
                .map(|n| (n, (shown >> n & 1 == 1).then_some(1.0)))
                .collect();
            let mut scrapes = scrapes(&values);
            scrapes.0.iter_mut().for_each(|scrape| scrape.error = None);
            let fault = Window {
                from: TrialTime::from_secs(fault_at),
                to: TrialTime::from_secs(fault_at) + Duration::from_nanos(9),
            };
            let (_, missing) = scrapes.within("queue", &[Window::ALWAYS], &[fault]);
            let is_absent_at_the_end = values[5].1.is_none() && fault_at != 5;
            assert!(
                missing > 0 || !is_absent_at_the_end,
                "{values:?}, a fault at {fault_at}"
            );
        }
    }

    #[test]
    fn a_failed_scrape_is_a_gap_and_no_zero() {
        let scrapes = scrapes(&[(0, Some(4.0)), (2, None), (4, Some(8.0)), (4, Some(6.0))]);
        let [series] = &scrapes.series()[..] else { panic!() };
        assert_eq!(series.per_second, [Some(4.0), Some(4.0), None, None, Some(8.0)]);
        assert_eq!(series.failed, 1);
        assert_eq!(
            scrapes.number(Function::Min, "queue", &[Window::ALWAYS]),
            Some(4.0)
        );
        assert_eq!(scrapes.number(Function::Avg, "other", &[Window::ALWAYS]), None);

        let unexplained = |from: u64, to: u64| {
            let fault = Window {
                from: TrialTime::from_secs(from),
                to: TrialTime::from_secs(to),
            };
            scrapes.within("queue", &[Window::ALWAYS], &[fault]).1
        };
        assert_eq!(
            [unexplained(1, 3), unexplained(0, 2), unexplained(3, 4)],
            [0, 1, 1]
        );
    }
}

//! The metrics that Tally observes from time to time, and so knows only within bounds: the service's own, and the time until a
//! write is visible.

use super::Analysis;
use crate::bounds::Bounds;
use crate::metric::{Function, Metric, Source};
use crate::selection::Selection;
use crate::visibility::{SampledWrite, percentile_bounds};
use crate::window::Window;

/// What the observations of a metric prove about a statistic of it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Observations {
    /// Where the statistic lies; times are in nanoseconds.
    pub bounds: Bounds,
    /// How many observations it rests on.
    pub count: usize,
    /// How many more failed although no fault was in effect. They may have had any value.
    pub missing: u64,
}

impl Analysis {
    /// None for a metric of another kind, and without an observation in `spans`.
    pub fn observed(
        &self,
        selection: &Selection,
        function: Function,
        metric: Metric,
        spans: &[Window],
    ) -> Option<Observations> {
        if matches!(metric.source(), Source::Visibility) {
            return self.observed_delays(selection, function.share()?, spans);
        }
        let (name, _) = metric.as_custom().filter(|(name, _)| self.scrapes.has(name))?;
        let injected = self.faults.iter().filter(|fault| fault.requested.is_some());
        let windows = injected.flat_map(|fault| fault.excused().into_iter().chain([self.impact(fault)]));
        let (mut values, missing) = self.scrapes.within(name, spans, &windows.collect::<Vec<_>>());
        let count = Some(values.len()).filter(|count| *count > 0)?;
        values.extend((missing > 0).then_some((Bounds::UNKNOWN, missing)));
        Some(Observations {
            bounds: Bounds::of(function, &values)?,
            count,
            missing,
        })
    }

    fn observed_delays(&self, selection: &Selection, share: f64, spans: &[Window]) -> Option<Observations> {
        let loads = &self.classes.contract.loads;
        let is_selected = |write: &&SampledWrite| {
            let name = loads.get(usize::from(write.load)).map(|load| &load.name);
            (selection.load.is_none() || selection.load.as_ref() == name)
                && Window::any_contains(spans, write.acked)
        };
        let sample: Vec<_> = self.sampled_writes.iter().filter(is_selected).collect();
        Some(Observations {
            bounds: percentile_bounds(&sample, share)?,
            count: sample.len(),
            missing: 0,
        })
    }
}

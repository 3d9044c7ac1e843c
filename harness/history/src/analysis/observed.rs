//! The metrics that Tally observes from time to time, and so knows only within bounds: the service's own, and the time until a
//! write is visible.

use super::Analysis;
use crate::bounds::Bounds;
use crate::metric::{Function, Metric, Source};
use crate::selection::Selection;
use crate::visibility;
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
        let (mut values, missing) = match (metric.source(), metric.as_custom()) {
            (Source::Visibility, _) => {
                let mut loads = (0..).zip(&self.classes.contract.loads);
                let load = loads.find(|(_, load)| Some(&load.name) == selection.load.as_ref());
                if selection.load.is_some() && load.is_none() {
                    return None;
                }
                (
                    visibility::delays(
                        &self.sampled_writes,
                        function,
                        load.map(|(index, _)| index),
                        spans,
                    ),
                    0,
                )
            }
            (_, Some((name, _))) if self.scrapes.has(name) => {
                let injected = self.faults.iter().filter(|fault| fault.requested.is_some());
                let windows =
                    injected.flat_map(|fault| fault.excused().into_iter().chain([self.impact(fault)]));
                self.scrapes.within(name, spans, &windows.collect::<Vec<_>>())
            }
            _ => return None,
        };
        let count = Some(values.len()).filter(|count| *count > 0)?;
        values.extend((missing > 0).then_some((Bounds::UNKNOWN, missing)));
        Some(Observations {
            bounds: Bounds::of(function, &values)?,
            count,
            missing,
        })
    }
}

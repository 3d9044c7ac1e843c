//! How an autoscaled system followed its load: how soon capacity was added, and what that cost.

use crate::time::TrialTime;
use crate::window::Window;

/// The response of an autoscaler to one rise in load. A time is none if it was not seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reaction {
    /// The earliest of its events, which decides the window that it belongs to.
    pub begin: TrialTime,
    /// When the load rose.
    pub rise: Option<TrialTime>,
    /// When the autoscaler asked for more capacity.
    pub decided: Option<TrialTime>,
    /// When the new capacity served requests.
    pub served: Option<TrialTime>,
    /// Whether a missing time is unknown, rather than not applicable because nothing had to happen.
    pub is_open: bool,
}

/// The data from which the scaling metrics are computed; see [`Scaling::number`].
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Scaling {
    /// The reactions, in the order in which they began.
    pub reactions: Vec<Reaction>,
    /// Each change in the number of pods, with its time; empty if that is unknown.
    pub pods: Vec<(TrialTime, f64)>,
    /// When the desired size changed direction; none if that is unknown.
    pub reversals: Option<Vec<TrialTime>>,
    /// The end of the observations.
    pub end: TrialTime,
}

impl Scaling {
    /// For each reaction that began in `spans`, the nanoseconds from the rise in load to `event`.
    /// An unknown delay is none; a reaction in which nothing had to happen is left out.
    pub(crate) fn delays(
        &self,
        spans: &[Window],
        event: fn(&Reaction) -> Option<TrialTime>,
    ) -> Vec<Option<u64>> {
        let inside = self
            .reactions
            .iter()
            .filter(|reaction| Window::any_contains(spans, reaction.begin));
        let delays = inside.filter_map(|reaction| {
            let delay = event(reaction)
                .zip(reaction.rise)
                .map(|(at, rise)| at.nanos_since(rise));
            (delay.is_some() || reaction.is_open).then_some(delay)
        });
        delays.collect()
    }

    pub(crate) fn pod_seconds(&self, spans: &[Window]) -> Option<f64> {
        (!self.pods.is_empty()).then(|| self.area(&self.pods, spans))
    }

    pub(crate) fn flaps(&self, spans: &[Window]) -> Option<f64> {
        let all = self.reversals.as_ref()?.iter();
        Some(all.filter(|at| Window::any_contains(spans, **at)).count() as f64)
    }

    /// The end of the last of `spans`; if that is open-ended, the end of the observations.
    pub fn end_of(&self, spans: &[Window]) -> TrialTime {
        let end = spans.iter().map(|span| span.to).max();
        end.and_then(TrialTime::finite).unwrap_or(self.end)
    }

    /// The area below a step curve within `spans`, with time in seconds. Each point is a time and the value from then on.
    pub fn area(&self, curve: &[(TrialTime, f64)], spans: &[Window]) -> f64 {
        let ends = curve
            .iter()
            .skip(1)
            .map(|(at, _)| *at)
            .chain([self.end_of(spans)]);
        let areas = curve.iter().zip(ends).map(|(&(from, size), to)| {
            let held = Window {
                from,
                to: to.max(from),
            };
            let length: u64 = spans.iter().map(|span| span.intersect(held).nanos()).sum();
            size * length as f64 / 1e9
        });
        // `sum` would give -0.0 for an empty curve.
        areas.fold(0.0, |sum, area| sum + area)
    }
}

/// The times at which a series changed direction.
pub fn reversals(series: impl Iterator<Item = (TrialTime, f64)>) -> Vec<TrialTime> {
    let mut times = Vec::new();
    let mut previous = None;
    let mut was_growing = None;
    for (at, value) in series {
        let Some(before) = previous.replace(value) else {
            continue;
        };
        if before == value {
            continue;
        }
        let grows = value > before;
        let shrinks = value < before;
        // The direction has changed if the series grew last time and shrinks now, or the reverse.
        if was_growing == Some(shrinks) {
            times.push(at);
        }
        was_growing = Some(grows);
    }
    times
}

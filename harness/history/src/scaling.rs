//! A trial's scaling data: how soon capacity was added, how deep the queues were, and what it cost.
//!
//! For Tally's platform it comes from samples and observations, for a Kubernetes workload from the watched pod counts.

use tally_model::Observation;

use crate::platform::{ScaleUp, Stage, turns};
use crate::record::Sample;
use crate::summary::Summary;
use crate::window::Window;
use crate::workload::{WorkloadRise, WorkloadStage, WorkloadSummary};

const SECOND: u64 = 1_000_000_000;

/// The data of a trial from which scaling metrics are computed; see [`Scaling::number`].
#[derive(Clone, Debug)]
pub struct Scaling<'a> {
    pub(crate) samples: &'a [Sample],
    pub(crate) scale_ups: &'a [ScaleUp],
    /// When the platform's policy changed direction; none if the platform reported no events.
    pub(crate) turns: Option<Vec<u64>>,
    pub(crate) workload: Option<&'a WorkloadSummary>,
    /// Members of a worker set; none if it is not known.
    pub(crate) members: Option<u32>,
    /// When the last request was due or answered.
    pub(crate) end: u64,
}

impl<'a> Scaling<'a> {
    /// Builds it from a trial's stored summary, which lacks the number of members per set.
    pub fn of(
        summary: &'a Summary,
        samples: &'a [Sample],
        events: &[Observation],
        workload: Option<&'a WorkloadSummary>,
    ) -> Self {
        Self {
            samples,
            scale_ups: &summary.scale_ups,
            turns: turns(events),
            workload,
            members: None,
            end: summary.seconds.len() as u64 * SECOND,
        }
    }

    /// The scale-ups and overloads that began in some windows.
    pub(crate) fn scale_ups(&self, spans: &[Window]) -> impl Iterator<Item = &'a ScaleUp> {
        let all = self.scale_ups.iter();
        all.filter(move |scale_up| is_in(spans, scale_up.begin()))
    }

    fn rises(&self, spans: &[Window]) -> impl Iterator<Item = &'a WorkloadRise> {
        let all = self.workload.into_iter().flat_map(|workload| &workload.rises);
        all.filter(move |rise| is_in(spans, rise.begin()))
    }

    /// From the rise of the load to a first answer of a new set, or to a new pod that is ready.
    pub(crate) fn until_served(&self, spans: &[Window]) -> Vec<Option<u64>> {
        self.until(spans, Stage::FirstAnswer, WorkloadStage::Ready)
    }

    /// From the rise of the load to the decision to add something.
    pub(crate) fn until_decided(&self, spans: &[Window]) -> Vec<Option<u64>> {
        self.until(spans, Stage::Decision, WorkloadStage::Decision)
    }

    /// The time from each rise in load to the given stage. Leaves out overloads that ended before any capacity was added, and
    /// scale-ups without a rise in load.
    fn until(&self, spans: &[Window], stage: Stage, of_pods: WorkloadStage) -> Vec<Option<u64>> {
        if self.workload.is_some() {
            let times = self.rises(spans).filter_map(|rise| {
                let risen = rise.at(WorkloadStage::LoadRises)?;
                Some(rise.at(of_pods).map(|at| at.saturating_sub(risen)))
            });
            return times.collect();
        }
        let times = self.scale_ups(spans).filter_map(|scale_up| {
            let time = scale_up.since_onset(stage);
            let is_over = scale_up.at(Stage::BacklogDrained).is_some();
            (time.is_some() || !is_over).then_some(time)
        });
        times.collect()
    }

    /// From above the threshold until the layer is empty or the window ends, summed over all overloads. A median over overloads would
    /// get better with every further short one.
    pub(crate) fn backlog(&self, spans: &[Window]) -> Option<f64> {
        if self.turns.is_none() && self.scale_ups.is_empty() {
            return None;
        }
        let end = self.last_of(spans);
        let times = self.scale_ups(spans).filter_map(|scale_up| {
            let over = scale_up.at(Stage::OverThreshold)?;
            let drained = scale_up.at(Stage::BacklogDrained).unwrap_or(end);
            Some(drained.saturating_sub(over) as f64)
        });
        Some(times.fold(0.0, |sum, time| sum + time))
    }

    /// Set-seconds of the sets that are serving or starting.
    pub(crate) fn set_seconds(&self, spans: &[Window]) -> Option<f64> {
        let sizes = self.samples.iter().map(|sample| (sample.at, sample.sets()));
        (self.samples.len() > 1).then(|| area(sizes, spans, self.last_of(spans)))
    }

    /// Pod-seconds of a workload's pods, or of the members of the platform's sets.
    pub(crate) fn pod_seconds(&self, spans: &[Window]) -> Option<f64> {
        match self.workload {
            Some(workload) => {
                let sizes = workload.sizes.iter();
                let sizes = sizes.map(|(at, [_, there, _])| (*at, f64::from(*there)));
                let end = last_of(spans, self.end.max(SECOND));
                (!workload.sizes.is_empty()).then(|| area(sizes, spans, end))
            }
            None => Some(self.set_seconds(spans)? * f64::from(self.members?)),
        }
    }

    /// How often the desired size changed direction.
    pub(crate) fn flaps(&self, spans: &[Window]) -> Option<f64> {
        let turns = match self.workload {
            Some(workload) => {
                let wanted = workload.sizes.iter();
                &turned(wanted.map(|(at, [wanted, ..])| (*at, f64::from(*wanted))))
            }
            None => self.turns.as_ref()?,
        };
        Some(turns.iter().filter(|at| is_in(spans, **at)).count() as f64)
    }

    /// The end of the last window; if that is open-ended, the time of the last sample or request.
    fn last_of(&self, spans: &[Window]) -> u64 {
        let seen = self.samples.last().map_or(0, |sample| sample.at);
        last_of(spans, seen.max(self.end))
    }
}

/// The end of the last window, or `seen` if it has none.
fn last_of(spans: &[Window], seen: u64) -> u64 {
    let end = spans.iter().map(|span| span.to).max();
    end.filter(|end| *end < u64::MAX).unwrap_or(seen)
}

/// The area below a curve in seconds; each size holds until the next one, the last until `end`.
pub(crate) fn area(sizes: impl Iterator<Item = (u64, f64)> + Clone, spans: &[Window], end: u64) -> f64 {
    let ends = sizes.clone().skip(1).map(|(at, _)| at);
    let held = sizes.zip(ends.chain([end]));
    held.map(|((from, size), to)| {
        let held = Window {
            from,
            to: to.max(from),
        };
        let length: u64 = spans.iter().map(|span| span.intersect(held).length()).sum();
        size * length as f64 / 1e9
    })
    .fold(0.0, |sum, area| sum + area)
}

fn is_in(spans: &[Window], at: u64) -> bool {
    spans.iter().any(|span| span.contains(at))
}

/// The times at which a series changed direction.
pub(crate) fn turned(wanted: impl Iterator<Item = (u64, f64)>) -> Vec<u64> {
    let (mut turns, mut last, mut grew) = (Vec::new(), None, None);
    for (at, wanted) in wanted {
        let Some(before) = last.replace(wanted).filter(|before| *before != wanted) else {
            continue;
        };
        if grew
            .replace(wanted > before)
            .is_some_and(|grew| grew != (wanted > before))
        {
            turns.push(at);
        }
    }
    turns
}

impl Sample {
    /// Sets of all layers that take tasks or start.
    pub fn sets(&self) -> f64 {
        let all = self.ready.iter().chain(&self.starting);
        f64::from(all.sum::<u32>())
    }

    /// Tasks that wait, on all layers.
    pub(crate) fn waiting(&self) -> u64 {
        self.visible.iter().sum()
    }

    /// Resident bytes of the largest process under test; none if memory could not be measured.
    pub(crate) fn largest(&self) -> Option<u64> {
        Some(self.rss[0].max(self.rss[1])).filter(|bytes| *bytes > 0)
    }
}

#[cfg(test)]
#[path = "scaling/tests.rs"]
mod tests;

//! The platform's scaling metrics, from its samples and observations.

use tally_history::{Function, Metric, Sample, Scaling, Summary, Window};
use tally_model::{Observation, Step};

use crate::events::policy_reversals;
use crate::metric::{BACKLOG_TIME, QUEUE_DEPTH, SET_SECONDS};
use crate::reaction::{ScaleUp, Stage};
use crate::record::LayerSample;

/// The scale-ups in a trial's summary, and the overloads to which the policy did not react.
pub fn scale_ups_of(summary: &Summary) -> Vec<ScaleUp> {
    summary.extra.get("scale_ups")
}

/// The harness's scaling data, together with what only the platform has: layers, queues and worker sets.
#[derive(Clone, Debug)]
pub struct PlatformScaling {
    common: Scaling,
    scale_ups: Vec<ScaleUp>,
    samples: Vec<LayerSample>,
}

impl PlatformScaling {
    /// From a trial's stored summary, which lacks the size of a set and therefore `pod_seconds`.
    pub fn of(summary: &Summary, samples: &[Sample], events: &[Observation]) -> Self {
        let samples = samples.iter().map(LayerSample::of).collect();
        Self::new(
            samples,
            scale_ups_of(summary),
            events,
            None,
            summary.seconds.len() as u64 * 1_000_000_000,
        )
    }

    /// For a trial that lasted until `end`, with `members` pods in each worker set.
    pub fn new(
        samples: Vec<LayerSample>,
        scale_ups: Vec<ScaleUp>,
        events: &[Observation],
        members: Option<u32>,
        end: u64,
    ) -> Self {
        let kept = events.iter().rfind(|event| event.step == Step::SparesKept);
        let spares = kept.and_then(|event| event.value).unwrap_or(0.0);
        let pods = |sample: &LayerSample| {
            Some((
                sample.at,
                sample
                    .sets()
                    .mul_add(f64::from(members.filter(|_| samples.len() > 1)?), spares),
            ))
        };
        let common = Scaling {
            reactions: scale_ups.iter().map(ScaleUp::reaction).collect(),
            pods: samples.iter().filter_map(pods).collect(),
            reversals: policy_reversals(events),
            end: samples.last().map_or(end, |last| end.max(last.at)),
        };
        Self {
            common,
            scale_ups,
            samples,
        }
    }

    /// Like [`Scaling::number`], and also for the platform's own scaling metrics.
    pub fn number(&self, function: Function, metric: Metric, spans: &[Window]) -> Option<f64> {
        if metric == BACKLOG_TIME {
            self.backlog(spans)
        } else if metric == QUEUE_DEPTH {
            let inside = self
                .samples
                .iter()
                .filter(|sample| Window::any_contains(spans, sample.at));
            function.of_values(inside.map(|sample| sample.visible.iter().sum()).collect())
        } else if metric == SET_SECONDS {
            let sets: Vec<_> = self
                .samples
                .iter()
                .map(|sample| (sample.at, sample.sets()))
                .collect();
            (sets.len() > 1).then(|| self.common.area(&sets, spans))
        } else {
            self.common.number(function, metric, spans)
        }
    }

    /// See [`Scaling::durations`].
    pub fn durations(&self, metric: Metric, spans: &[Window]) -> Vec<Option<u64>> {
        self.common.durations(metric, spans)
    }

    /// From above the threshold until the layer is empty or the window ends, summed over all overloads. A median over overloads would
    /// improve with every further short one.
    fn backlog(&self, spans: &[Window]) -> Option<f64> {
        if self.common.reversals.is_none() && self.scale_ups.is_empty() {
            return None;
        }
        let inside = self
            .scale_ups
            .iter()
            .filter(|one| Window::any_contains(spans, one.begin()));
        let times = inside.filter_map(|one| {
            let drained = one.at(Stage::BacklogDrained).unwrap_or(self.common.end_of(spans));
            Some(drained.saturating_sub(one.at(Stage::OverThreshold)?) as f64)
        });
        Some(times.fold(0.0, |sum, time| sum + time))
    }
}

//! The platform's scaling metrics, from its samples and observations.

use tally_history::{Function, Metric, Sample, Scaling, Summary, TrialTime, Window};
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
            TrialTime::from_secs(summary.seconds.len() as u64),
        )
    }

    /// For a trial that lasted until `end`, with `pods_per_set` pods in each worker set.
    pub fn new(
        samples: Vec<LayerSample>,
        scale_ups: Vec<ScaleUp>,
        events: &[Observation],
        pods_per_set: Option<u32>,
        end: TrialTime,
    ) -> Self {
        let spares_event = events.iter().rfind(|event| event.step == Step::SparesKept);
        let spare_pods = spares_event.and_then(|event| event.value).unwrap_or(0.0);
        // The number of pods over time. A single sample spans no time, so it gives no cost.
        let pods = match pods_per_set {
            Some(pods_per_set) if samples.len() > 1 => samples
                .iter()
                .map(|sample| {
                    (
                        sample.at,
                        sample.total_sets().mul_add(f64::from(pods_per_set), spare_pods),
                    )
                })
                .collect(),
            _ => Vec::new(),
        };
        let common = Scaling {
            reactions: scale_ups.iter().map(ScaleUp::reaction).collect(),
            pods,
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
            self.backlog_time(spans)
        } else if metric == QUEUE_DEPTH {
            let samples_in_spans = self
                .samples
                .iter()
                .filter(|sample| Window::any_contains(spans, sample.at));
            function.of_values(
                samples_in_spans
                    .map(|sample| sample.visible.iter().sum())
                    .collect(),
            )
        } else if metric == SET_SECONDS {
            let sets: Vec<_> = self
                .samples
                .iter()
                .map(|sample| (sample.at, sample.total_sets()))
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

    /// The time with queued tasks, summed over all overloads. A median over overloads would
    /// improve with every further short one.
    fn backlog_time(&self, spans: &[Window]) -> Option<f64> {
        // The platform reported no events, so the backlog is unknown rather than zero.
        if self.common.reversals.is_none() && self.scale_ups.is_empty() {
            return None;
        }
        let overloads = self
            .scale_ups
            .iter()
            .filter(|overload| Window::any_contains(spans, TrialTime(overload.begin())));
        let periods = overloads.flat_map(|overload| self.backlogs_of(overload, self.common.end_of(spans)));
        Some(periods.map(Window::nanos).sum::<u64>() as f64)
    }

    /// The periods of an overload in which tasks were queued. One that never drained lasts until `end`.
    ///
    /// The threshold also counts tasks in service, so a layer that keeps up can be above it with an empty queue.
    pub fn backlogs_of(&self, overload: &ScaleUp, end: TrialTime) -> Vec<Window> {
        let Some(mut from) = overload.at(Stage::OverThreshold).map(TrialTime) else {
            return Vec::new();
        };
        let end = overload.at(Stage::BacklogDrained).map_or(end, TrialTime);

        // A sample stands for the time since the one before it.
        let mut samples = self.samples[self.samples.partition_point(|sample| sample.at <= from)..].iter();
        let mut periods = Vec::new();
        while from < end {
            let next = samples.next();
            let to = next.map_or(end, |sample| sample.at.clamp(from, end));
            // After the last sample, its state holds. Without any sample, the whole overload counts.
            let has_queued_tasks = next
                .or(self.samples.last())
                .is_none_or(|sample| sample.visible[LayerSample::index_of(overload.operation)] > 0);
            if has_queued_tasks {
                periods.push(Window { from, to });
            }
            from = to;
        }
        periods
    }
}

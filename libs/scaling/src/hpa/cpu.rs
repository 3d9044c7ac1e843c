//! The resource `cpu` of a layer: how busy its sets are, as metrics-server would report it.

use std::time::Duration;

use tally_base::Instant;

use super::{Metric, PodReading, PodSample, PodState, PodTarget};
use crate::Signal;

/// Requested by every set: one core, in thousandths. A set works on one task at a time, so it uses at most as much.
const CPU_REQUEST_MILLICORES: i64 = 1000;

/// Busy time per set, averaged over windows as metrics-server does (`--metric-resolution`, 15 s): a reconcile sees the last
/// window that has ended, so it is up to two windows old. The scheduler reports sums over a layer, so its sets are taken to share
/// the work evenly; a set that is not ready yet is unready.
#[derive(Clone, Debug)]
pub(super) struct Cpu {
    /// Percent of the request.
    target_percent: i32,
    window: Window,
    /// The last whole window: thousandths of a core per set, and when it ended.
    sample: Option<(i64, Instant)>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Window {
    length: Duration,
    busy: Duration,
    /// Ready sets multiplied by the time for which they were ready.
    ready_set_seconds: f64,
}

impl Cpu {
    const RESOLUTION: Duration = Duration::from_secs(15);
    /// A sample that ended this long ago is discarded.
    const STALE_AFTER: Duration = Duration::from_mins(1);

    pub(super) fn new(target: i32) -> Self {
        Self {
            target_percent: target.max(1),
            window: Window::default(),
            sample: None,
        }
    }

    /// Adds the busy time of a signal to the current window, and takes a sample when the window is full.
    pub(super) fn record(&mut self, signal: &Signal) {
        // An unusable report is ignored: without new ones the sample grows old, and the controller reports that.
        let Ok(Some(interval)) = signal.usable_interval() else {
            return;
        };
        let window = &mut self.window;
        window.length = window.length.saturating_add(interval.length);
        window.busy = window.busy.saturating_add(interval.busy);
        window.ready_set_seconds += interval.length.as_secs_f64() * f64::from(signal.ready);
        if window.length >= Self::RESOLUTION {
            let busy = window.busy.as_secs_f64();
            let usage = if window.ready_set_seconds > 0.0 {
                (busy / window.ready_set_seconds).min(1.0)
            } else {
                0.0
            };
            self.sample = Some(((usage * CPU_REQUEST_MILLICORES as f64) as i64, signal.now));
            self.window = Window::default();
        }
    }

    /// The metric as the controller reads it, and a description of it.
    pub(super) fn metric(&self, signal: &Signal) -> (Metric, String) {
        let sample = self
            .sample
            .filter(|(_, at)| signal.now.since(*at) <= Self::STALE_AFTER);

        let pod = |state, usage| PodSample {
            state,
            usage,
            request: Some(CPU_REQUEST_MILLICORES),
        };
        let usage = sample.map(|(usage, _)| usage);
        let ready = std::iter::repeat_n(pod(PodState::Counted, usage), signal.ready.min(MAX_PODS) as usize);
        let starting = std::iter::repeat_n(
            pod(PodState::Unready, None),
            signal.starting.min(MAX_PODS) as usize,
        );
        let metric = Metric::Resource {
            target: PodTarget::Utilization(self.target_percent),
            reading: Ok(PodReading {
                pods: ready.chain(starting).collect(),
                unmatched_samples: Vec::new(),
            }),
        };

        let description = match usage {
            // Ten millicores are one percent of the requested core.
            Some(usage) => format!("cpu {} % at {} %", usage / 10, self.target_percent),
            None => "cpu without a sample".to_owned(),
        };
        (metric, description)
    }
}

/// The most ready, or starting, sets that are modelled as pods; a platform has fewer.
const MAX_PODS: u32 = 1024;

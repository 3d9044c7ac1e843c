//! Detects whether tasks wait for sets, or for something that more sets would not fix: a host whose CPUs are all busy,
//! a slow store.

use crate::Interval;

/// The utilization of the sets while the layer is backlogged, with exponential decay.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Saturation {
    /// Ready sets at the last report under backlog; 0 before the first.
    previously_ready: u32,
    /// Seconds that sets worked.
    busy_seconds: f64,
    /// Seconds that they could have worked.
    available_seconds: f64,
}

impl Saturation {
    /// With at least this many tasks per set, waiting or in flight, no set should be idle.
    const BACKLOG_PER_SET: u64 = 2;
    /// The decay factor per interval.
    const DECAY: f64 = 0.8;
    /// No conclusion is drawn until the sets have had time for this many tasks.
    const MIN_SAMPLES: f64 = 30.0;
    /// Below this utilization, sets count as idle despite the backlog.
    const IDLE_UTILIZATION: f64 = 0.7;

    /// Records the layer's depth and ready sets, and its report if there is one.
    pub(crate) fn observe(&mut self, depth: u64, ready: u32, interval: Option<&Interval>) {
        // Without a backlog, idle sets are no sign of a bottleneck.
        if depth < u64::from(ready).saturating_mul(Self::BACKLOG_PER_SET).max(1) {
            *self = Self::default();
            return;
        }
        let Some(interval) = interval else { return };
        // Counts only the sets that were already ready at the previous report. This skips the first report under
        // backlog, which also covers time without one.
        let sets = ready.min(self.previously_ready);
        self.previously_ready = ready;
        if sets > 0 {
            self.busy_seconds = self.busy_seconds * Self::DECAY + interval.busy.as_secs_f64();
            self.available_seconds =
                self.available_seconds * Self::DECAY + f64::from(sets) * interval.length.as_secs_f64();
        }
    }

    /// Whether sets are idle although tasks are waiting, if a task takes `service_time` seconds.
    pub(crate) fn has_other_bottleneck(&self, service_time: f64) -> bool {
        self.available_seconds > Self::MIN_SAMPLES * service_time
            && self.busy_seconds < Self::IDLE_UTILIZATION * self.available_seconds
    }
}

//! Warm spares: pods that are started in advance, so that a failed member is replaced quickly.
//!
//! A spare is modelled as the time from which it is ready. Starting a new spare takes time, but no CPU time from
//! other pods.

use std::time::Duration;

use tally_model::{Observation, Scaling, Step};
use tally_substrate::PodIndex;

use crate::world::World;
use crate::world_event::WorldEvent;

impl World {
    pub(crate) fn start_spares(&mut self) {
        if let Some(count @ 1..) = self.config.scaling.spares {
            self.spares_ready_at = vec![self.now + self.spare_startup_time(); count as usize];
            self.observe(Observation::new(self.now, Step::SparesKept).with_value(f64::from(count)));
        }
    }

    /// Lets a spare run as `pod`; false if none is ready.
    pub(crate) fn claim_spare(&mut self, pod: PodIndex) -> bool {
        let next_spare_ready_at = self.now + Scaling::SPARE_REFILL_DELAY + self.spare_startup_time();
        let Some(ready_at) = self.spares_ready_at.iter_mut().find(|at| **at <= self.now) else {
            return false;
        };
        *ready_at = next_spare_ready_at;
        // One write to relabel the pod, and one call to give it its identity.
        self.event_queue.push(
            self.now + self.costs.commit + self.costs.dial,
            WorldEvent::PodRuns(pod),
        );
        true
    }

    fn spare_startup_time(&self) -> Duration {
        self.costs.pod_start + self.costs.host.map_or(Duration::ZERO, |host| host.pod_start)
    }
}

//! Queries and assertions about a test world.

use std::collections::BTreeMap;
use std::time::Duration;

use tally_consensus::ClientEvent;
use tally_model::Outcome;

use crate::world::{Instance, World};

impl World {
    /// What was certified, by request number.
    pub fn certified(&self) -> BTreeMap<u128, Outcome> {
        self.reported
            .iter()
            .filter_map(|event| match event {
                ClientEvent::Certified { job, outcome, .. } => Some((job.task.request.0, outcome.clone())),
                _ => None,
            })
            .collect()
    }

    /// Asserts that everything submitted is answered within the given milliseconds.
    #[track_caller]
    pub fn assert_answered_within(&mut self, millis: u64) {
        let want = self.submitted as usize;
        let done = self.run_until(Duration::from_millis(millis), |world| {
            world.certified().len() == want
        });
        assert!(
            done,
            "seed {}: {} of {want} answered after {millis} ms; {}",
            self.seed,
            self.certified().len(),
            self.describe()
        );
    }

    /// The state of every instance, for failure messages.
    pub fn describe(&self) -> String {
        self.instances
            .iter()
            .map(|instance| {
                let replica = &instance.replica;
                format!(
                    "[{} {:?}{}{} view {}{} executed {} stable {}]",
                    instance.index,
                    replica.replica_status(),
                    if instance.up { "" } else { " down" },
                    if instance.correct { "" } else { " faulty" },
                    replica.view(),
                    if replica.is_changing_view() { "?" } else { "" },
                    replica.last_executed(),
                    replica.low_watermark(),
                )
            })
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// The correct instances that run.
    pub fn correct(&self) -> impl Iterator<Item = &Instance> {
        self.instances
            .iter()
            .filter(|instance| instance.up && instance.correct)
    }
}

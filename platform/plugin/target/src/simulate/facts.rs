//! What a simulation did, for the record of its trial.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_model::{ByLayer, Layer};
use tally_platform_history::LayerSample;
use tally_platform_reports::SimulationError;
use tally_simulated::Costs;

use super::calibration::MachineCosts;

/// Data about the simulation itself: `simulation.json` of a trial.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Facts {
    /// Fingerprint of everything that happened.
    pub trace: String,
    /// Virtual seconds.
    pub simulated: f64,
    /// Wall-clock seconds.
    pub real: f64,
    /// CPU time of this thread.
    pub cpu_seconds: f64,
    /// Simulation events that were delivered to a state machine.
    pub events: u64,
    /// How many of these events went to the platform's own state machines.
    pub turns: u64,
    /// The lifetimes of all pods, summed.
    pub pod_seconds: f64,
    /// Seconds that sets existed, by layer; see `Facts::by_layer`.
    pub set_seconds: Vec<f64>,
    /// The start time of a pod, if the experiment does not set it.
    #[serde(default = "default_pod_start")]
    pub pod_start: Duration,
    /// True if a closed load used up its planned requests before its time was over.
    #[serde(default)]
    pub ran_dry: bool,
    /// The calibrated costs that it used; none for the built-in ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<MachineCosts>,
    /// What is known about the error of its costs; none in older runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<SimulationError>,
}

fn default_pod_start() -> Duration {
    Costs::default().pod_start
}

impl Facts {
    /// One line for the terminal.
    pub fn summary_line(&self) -> String {
        format!(
            "simulated {:.1} s in {:.2} s ({:.0} times real time); {} events, {:.2} million per CPU-second; trace {}",
            self.simulated,
            self.real,
            self.simulated / self.real.max(1e-9),
            self.events,
            self.events as f64 / self.cpu_seconds.max(1e-9) / 1e6,
            self.trace
        )
    }

    /// Sums `seconds` by each layer's position in a `LayerSample`. The arithmetic operators come first, and the
    /// positions after them are left out if they are all zero.
    pub(super) fn by_layer(seconds: &ByLayer<f64>) -> Vec<f64> {
        let mut sums = vec![0.0; Layer::NAMED.len()];
        for (layer, seconds) in seconds.iter() {
            sums[LayerSample::index_of(layer)] += seconds;
        }
        if sums[Layer::OPERATORS.len()..]
            .iter()
            .all(|seconds| *seconds <= 0.0)
        {
            sums.truncate(Layer::OPERATORS.len());
        }
        sums
    }
}

//! How far simulated latencies were from measured ones. Every simulated report begins with that.
//!
//! A simulation's costs are built in, or fitted to a machine.

use std::fmt;

use serde::{Deserialize, Serialize};
use tally_reports::unit;

// The ratios in docs/benchmarks/platform.md.
pub(crate) const LOCAL_ERROR: &str = "0.08 to 0.77 times the latencies of local runs on two cores";
pub(crate) const CLUSTER_ERROR: &str = "0.11 to 0.80 times the latencies of a burst on kind on two cores";

/// A latency that was both measured and simulated, on seeds that the costs were not fitted to.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Prediction {
    /// The name of the experiment.
    pub experiment: String,
    /// `p50` or `p99`.
    pub percentile: String,
    /// The median over the trials, in nanoseconds.
    pub measured: f64,
    /// The same in virtual time.
    pub simulated: f64,
}

impl Prediction {
    /// Simulated over measured.
    pub fn ratio(&self) -> f64 {
        self.simulated / self.measured
    }
}

/// The costs that a simulation used, which determine what is known about its error.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SimulationError {
    /// The built-in costs of local processes.
    Uncalibrated,
    /// The built-in costs of a kind cluster.
    ClusterModel,
    /// Costs that `tally sim --calibrate` fitted, with their predictions.
    Calibrated(Vec<Prediction>),
}

/// What reports read of the facts that a simulated trial stores.
#[derive(Deserialize)]
pub(crate) struct SimulationFacts {
    pub(crate) error: Option<SimulationError>,
}

impl fmt::Display for SimulationError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Uncalibrated => write!(
                f,
                "Simulated with built-in costs, which predicted {LOCAL_ERROR}. `tally sim --calibrate` fits them to this machine."
            ),
            Self::ClusterModel => write!(
                f,
                "Simulated with the built-in costs of a cluster, which predicted {CLUSTER_ERROR}."
            ),
            Self::Calibrated(predictions) => {
                let ratios = || predictions.iter().map(Prediction::ratio);
                let mut names: Vec<&str> = predictions
                    .iter()
                    .map(|prediction| prediction.experiment.as_str())
                    .collect();
                names.dedup();
                write!(
                    f,
                    "Simulated with calibrated costs, which predicted {:.2} to {:.2} times the p50 and p99 latencies of local runs of {}.",
                    ratios().fold(f64::INFINITY, f64::min),
                    ratios().fold(0.0, f64::max),
                    unit::list(&names)
                )
            }
        }
    }
}

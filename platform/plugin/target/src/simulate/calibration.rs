//! `calibration.json` in the runs directory, which stores the calibration.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_platform_reports::Prediction;
use tally_simulated::{Costs, Host};

const FILE: &str = "calibration.json";

/// The costs that depend most on the machine, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineCosts {
    /// The CPUs that all processes share.
    pub cpus: u32,
    /// CPU time to handle one event.
    pub event_micros: u32,
    /// One durable commit.
    pub commit_micros: u32,
    /// One-way latency between two processes.
    pub hop_micros: u32,
    /// CPU time to start a process.
    pub start_micros: u32,
}

impl MachineCosts {
    /// Replaces the parts of `costs` that depend on the machine.
    pub fn apply_to(self, costs: Costs) -> Costs {
        let micros = |micros: u32| Duration::from_micros(micros.into());
        let cpus = self.cpus.clamp(1, 1_024);
        Costs {
            hop: micros(self.hop_micros),
            client_hop: micros(self.hop_micros),
            commit: micros(self.commit_micros),
            host: Some(Host {
                cpus,
                cpu_per_event: micros(self.event_micros),
                pod_start: micros(self.start_micros),
                pod_start_threads: cpus,
                max_concurrent_starts: usize::MAX,
            }),
            ..costs
        }
    }
}

/// The result of `tally sim --calibrate`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Calibration {
    /// See [`Self::VERSION`].
    pub schema_version: u32,
    /// The costs that fit best.
    pub costs: MachineCosts,
    /// How well they predict the trials that were not fitted.
    pub predictions: Vec<Prediction>,
}

/// Why a stored calibration cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{}: {problem}; remove it, or run `tally sim --calibrate` again", path.display())]
pub struct CalibrationError {
    path: PathBuf,
    #[source]
    problem: Problem,
}

#[derive(Debug, thiserror::Error)]
enum Problem {
    #[error(transparent)]
    Unreadable(#[from] std::io::Error),
    #[error(transparent)]
    Malformed(#[from] serde_json::Error),
    #[error("version {0} is not supported")]
    Version(u32),
    #[error("it has no predictions")]
    Empty,
}

impl Calibration {
    /// The version of the file's format.
    pub const VERSION: u32 = 1;

    /// Reads the calibration in `runs_dir`, if there is one.
    ///
    /// # Errors
    /// If it cannot be used.
    pub fn load(runs_dir: &Path) -> Result<Option<Self>, CalibrationError> {
        let path = runs_dir.join(FILE);
        Self::read(&path).map_err(|problem| CalibrationError { path, problem })
    }

    fn read(path: &Path) -> Result<Option<Self>, Problem> {
        let text = match std::fs::read_to_string(path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            read => read?,
        };
        let calibration: Self = serde_json::from_str(text.trim_start_matches('\u{feff}'))?;
        if calibration.schema_version != Self::VERSION {
            return Err(Problem::Version(calibration.schema_version));
        }
        if calibration.predictions.is_empty() {
            return Err(Problem::Empty);
        }
        Ok(Some(calibration))
    }

    /// Returns the path of the file.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn store(&self, runs_dir: &Path) -> tally_history::Result<PathBuf> {
        let text = format!("{:#}\n", serde_json::json!(self));
        tally_history::write_documents(runs_dir, &[(FILE, text)])?;
        Ok(runs_dir.join(FILE))
    }
}

//! `calibration.json` in the runs directory, which stores the calibration.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_platform_reports::Prediction;
use tally_simulated::{Costs, Host};

const FILE: &str = "calibration.json";

/// The costs that depend most on the machine, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MachineCosts {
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
    pub(crate) fn apply_to(self, costs: Costs) -> Costs {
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
pub(crate) struct Calibration {
    pub schema_version: u32,
    pub costs: MachineCosts,
    pub predictions: Vec<Prediction>,
}

impl Calibration {
    pub(crate) const VERSION: u32 = 1;

    /// Reads the calibration in `runs_dir`, if there is one.
    pub(crate) fn load(runs_dir: &Path) -> Result<Option<Self>, String> {
        let path = runs_dir.join(FILE);
        let unusable = |problem: &dyn std::fmt::Display| {
            format!(
                "{}: {problem}; remove it, or run `tally sim --calibrate` again",
                path.display()
            )
        };
        let text = match std::fs::read_to_string(&path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            read => read.map_err(|error| unusable(&error))?,
        };
        let calibration: Self =
            serde_json::from_str(text.trim_start_matches('\u{feff}')).map_err(|error| unusable(&error))?;
        if calibration.schema_version != Self::VERSION {
            return Err(unusable(&format!(
                "version {} is not supported",
                calibration.schema_version
            )));
        }
        if calibration.predictions.is_empty() {
            return Err(unusable(&"it has no predictions"));
        }
        Ok(Some(calibration))
    }

    /// Returns the path of the file.
    pub(crate) fn store(&self, runs_dir: &Path) -> Result<PathBuf, String> {
        let text = serde_json::to_string_pretty(self).map_err(|error| error.to_string())?;
        tally_history::write_documents(runs_dir, &[(FILE, text + "\n")])
            .map_err(|error| error.to_string())?;
        Ok(runs_dir.join(FILE))
    }
}

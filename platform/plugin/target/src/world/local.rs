//! A platform on this host: a supervisor and its processes.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use tally_base::Cause;
use tally_config::Experiment;
use tally_core::Capabilities;
use tally_local::{Operator, Platform, State};
use tally_model::function::TOKEN_VARIABLE;
use tally_model::{Observation, PodPhase};
use tally_supervisor::Process;

use super::{MemoryUsage, StartedPlatform, World};
use crate::fault::{PlatformFaults, Site};

/// The files of the platform's store in its folder.
pub(crate) const STORE_FILES: [&str; 2] = ["tally.redb", "tally.redb-wal"];

/// A platform on this host.
#[derive(Debug)]
pub struct Local(pub State);

impl World for Local {
    fn http(&self) -> SocketAddr {
        self.0.http
    }

    fn cluster(&self) -> String {
        let name = std::fs::read_to_string(self.0.data.join("cluster")).unwrap_or_default();
        name.trim().to_owned()
    }

    fn deploy_token(&self) -> Option<String> {
        let made = self
            .0
            .deploy_token
            .as_ref()
            .map(|token| token.expose().to_owned());
        made.or_else(|| std::env::var(TOKEN_VARIABLE).ok())
    }

    fn logs(&self) -> String {
        self.0.data.join("logs").display().to_string()
    }

    /// Unreadable lines are left out: a process may have died while writing.
    fn observations(&self) -> Vec<Observation> {
        let Ok(entries) = std::fs::read_dir(self.0.data.join("events")) else {
            return Vec::new();
        };
        entries
            .flatten()
            .filter_map(|entry| std::fs::read_to_string(entry.path()).ok())
            .flat_map(|text| {
                text.lines()
                    .filter_map(|line| serde_json::from_str(line).ok())
                    .collect::<Vec<Observation>>()
            })
            .collect()
    }

    fn running_members(&self) -> Option<u64> {
        let status = Operator::new(self.0.supervisor).ok()?.status().ok()?;
        let pods = status.pods.iter();
        Some(
            pods.filter(|occupant| occupant.pod.phase == PodPhase::Running)
                .count() as u64,
        )
    }

    fn memory(&self) -> Box<dyn FnMut() -> Option<MemoryUsage> + Send> {
        let mut operator = Operator::new(self.0.supervisor).ok();
        Box::new(move || operator.as_mut().and_then(memory_usage))
    }

    fn capabilities<'a>(&'a self, experiment: &'a Experiment) -> Capabilities<'a> {
        let faults = PlatformFaults {
            site: Site::Local(self.0.supervisor),
            gateway: self.0.http,
            experiment,
            observations: Box::new(|| self.observations()),
        };
        faults.capabilities()
    }
}

fn memory_usage(operator: &mut Operator) -> Option<MemoryUsage> {
    let status = operator.status().ok()?;
    let mut usage = MemoryUsage::default();
    if let Some(pid) = status.control_plane.pod.process {
        usage.control_plane = Process::read(pid).map_or(0, |stats| stats.resident_bytes());
        usage.control_plane_peak = Process::read(pid).map_or(0, |stats| stats.peak_resident_bytes());
        // Its parent is the supervisor, which starts and reaps every process.
        usage.cpu_time = Process::read(pid).map(|stats| {
            Process::with_descendants(stats.parent)
                .iter()
                .flat_map(Process::cpu_times)
                .sum()
        });
    }
    let running = status
        .pods
        .iter()
        .filter(|occupant| occupant.pod.phase == PodPhase::Running);
    for pid in running.filter_map(|occupant| occupant.pod.process) {
        usage.largest_member = usage
            .largest_member
            .max(Process::read(pid).map_or(0, |stats| stats.resident_bytes()));
        usage.member_peak = usage
            .member_peak
            .max(Process::read(pid).map_or(0, |stats| stats.peak_resident_bytes()));
    }
    Some(usage)
}

/// A platform on this host that is stopped after the trial.
#[derive(Debug)]
pub(crate) struct OwnedPlatform {
    pub platform: Platform,
    /// The folder with its store, logs and observations.
    pub data_directory: PathBuf,
}

impl StartedPlatform for OwnedPlatform {
    /// Restarts a killed supervisor: here it stands for the machine, which an operator would repair.
    fn maintain(&mut self) -> Option<String> {
        match self.platform.restart_if_exited() {
            Ok(exit_reason) => exit_reason.map(|exit_reason| {
                format!("the supervisor was gone ({exit_reason}); another took its place")
            }),
            Err(error) => Some(format!("the supervisor is gone and does not come back: {error}")),
        }
    }

    fn stop(self: Box<Self>) -> Result<(), Cause> {
        let stopped = self.platform.stop();
        remove_store(&self.data_directory);
        Ok(stopped?)
    }
}

/// Removes the platform's store; its logs and observations stay.
fn remove_store(data: &Path) {
    for store in STORE_FILES.map(|file| data.join(file)) {
        if store.exists()
            && let Err(error) = std::fs::remove_file(&store)
        {
            tracing::warn!(path = %store.display(), %error, "the platform's store was not removed");
        }
    }
}

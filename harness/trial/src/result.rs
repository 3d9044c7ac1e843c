//! What a trial returns besides its record on disk.

use tally_agents::LaneReport;
use tally_history::{FaultRecord, HostLoad};

use crate::error::TrialError;

/// How a trial ended.
#[derive(Debug)]
pub struct Ended {
    /// The trial's result, or why there is none.
    pub result: Result<TrialResult, TrialError>,
    /// What could not be stopped, removed or restored.
    pub cleanup: Result<(), tally_base::Cause>,
}

impl From<Result<TrialResult, TrialError>> for Ended {
    /// A trial that had nothing to clean up.
    fn from(result: Result<TrialResult, TrialError>) -> Self {
        Self {
            result,
            cleanup: Ok(()),
        }
    }
}

/// The results of a trial that ran to its end.
#[derive(Debug, Default)]
pub struct TrialResult {
    /// Time zero, in nanoseconds since the Unix epoch; none in a simulation.
    pub started: Option<u64>,
    /// The fault log.
    pub faults: Vec<FaultRecord>,
    /// One report per run of the generator.
    pub lanes: Vec<LaneReport>,
    /// Peak memory use.
    pub memory: Memory,
    /// What else used the machine; none if that could not be measured.
    pub host: Option<HostLoad>,
    /// Whether a closed load used up its planned requests before its time was over, in cases that `lanes` do not show.
    pub ran_dry: bool,
    /// Whether Tally was killed, so that only the record is left.
    pub was_killed: bool,
    /// Packets between the nodes that Tally dropped although no fault asked for it.
    pub dropped_packets: u64,
    /// Whether the client, not the service, had stopped working by the end.
    pub is_client_stuck: bool,
    /// The delay added by Tally's tunnel, if the load went through one.
    pub tunnel: Option<TunnelDelay>,
    /// Agents whose record is incomplete, each with the reason.
    pub lost_agents: Vec<String>,
    /// The load's own warnings, each with its remedy.
    pub warnings: Vec<(String, String)>,
    /// Programs that exited by themselves or did not come back after a fault.
    pub crashes: Vec<Crash>,
    /// A clause for each program that exited by itself, and that its restart policy started again.
    pub restarts: Vec<String>,
    /// A service that was not ready in the end, but was waiting for a CPU for most of the time that it was given.
    pub starved: Option<Crash>,
}

/// What Tally's own tunnel to the service may have added to a latency.
#[derive(Clone, Copy, Debug)]
pub struct TunnelDelay {
    /// On average.
    pub mean: std::time::Duration,
    /// At most.
    pub longest: std::time::Duration,
}

/// A program that exited by itself, or a service that did not come back after a fault.
#[derive(Clone, Debug)]
pub struct Crash {
    /// What happened, with the last lines of its log.
    pub text: String,
    /// If it did not come back: the clause of `text` that names it and the fault.
    pub stayed_down: Option<String>,
    /// Whether it was seen to exit, so that more time would not have helped.
    pub has_exited: bool,
}

/// Peak resident memory in bytes, by the label that reports show.
#[derive(Clone, Debug, Default)]
pub struct Memory(Vec<(&'static str, u64)>);

impl Memory {
    /// Adds a sample; 0 means that it could not be measured.
    pub fn observe(&mut self, label: &'static str, bytes: u64) {
        match self.0.iter_mut().find(|(known, _)| *known == label) {
            Some((_, peak)) => *peak = bytes.max(*peak),
            None => self.0.push((label, bytes)),
        }
    }

    /// The peaks that were measured, in the order of their first samples.
    pub fn peaks(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.0.iter().copied().filter(|(_, bytes)| *bytes > 0)
    }
}

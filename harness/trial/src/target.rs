//! What the trial loop needs from a system under test. Methods are listed in the order in which the loop calls them.

use std::net::SocketAddr;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use tally_agents::{AgentHosts, Data, LaneReport, TrialStart};
use tally_base::Cause;
use tally_core::Capabilities;
use tally_history::{FaultRecord, Sample};

use crate::error::TrialError;
use crate::figures::Figures;
use crate::result::{Crash, Memory, TunnelDelay};
use crate::trial::Trial;

/// The delay between the end of preparation and the first request.
const FIRST_REQUEST_DELAY: Duration = Duration::from_millis(100);

/// A kind of system under test. It sends load only where the user allows it; for services,
/// `harness/load/src/address.rs` enforces that.
pub trait Target {
    /// Starts or finds the system.
    ///
    /// # Errors
    /// If that fails; then nothing is left behind.
    fn start<'a>(&'a self, trial: &'a Trial<'a>) -> Result<Box<dyn Deployment + 'a>, TrialError>;
}

/// A running system under test. The loop stops it however the trial ends.
pub trait Deployment: Sync {
    /// Waits until it accepts requests.
    ///
    /// # Errors
    /// If it is not ready in time.
    fn wait_until_ready(&mut self) -> Result<(), TrialError> {
        Ok(())
    }

    /// The addresses that take load; at least one.
    fn endpoints(&self) -> Vec<SocketAddr>;

    /// The load to send to it.
    ///
    /// # Errors
    /// If it cannot be prepared.
    fn load(&self) -> Result<Box<dyn Load + '_>, TrialError>;

    /// Starts pods for `count` agents on its cluster, which may run for `limit`.
    ///
    /// # Errors
    /// If they do not start, or if it has no cluster.
    fn agent_hosts(&self, _count: u32, _limit: Duration) -> Result<AgentHosts, Cause> {
        Err("the target is not on a cluster: leave out --in-cluster".into())
    }

    /// Where agents in the cluster reach each endpoint now; empty unless that can change. Does not block.
    fn moving_endpoints(&self) -> Vec<SocketAddr> {
        Vec::new()
    }

    /// Called when the load's own preparations are done, before [`Trial::start`] is chosen.
    ///
    /// # Errors
    /// If the system cannot be brought into the state in which the load is to meet it.
    fn settle(&self) -> Result<(), TrialError> {
        Ok(())
    }

    /// Called once [`Trial::start`] is chosen, shortly before that time.
    ///
    /// # Errors
    /// If its observations cannot be recorded.
    fn on_start(&self) -> Result<(), TrialError> {
        Ok(())
    }

    /// Whether all its processes descend from this one, so that any other process is unrelated.
    fn is_descendant(&self) -> bool {
        false
    }

    /// What faults can do to it.
    fn capabilities(&self) -> Capabilities<'_>;

    /// Called five times a second. Completes `sample`, which has the time and the harness's memory, and adds the memory of its
    /// processes to `peaks`. Returns none to record no sample.
    fn sample(&self, sample: Sample, _peaks: &mut Memory) -> Option<Sample> {
        Some(sample)
    }

    /// Restarts parts that are not under test. Called repeatedly, on the thread that called [`Target::start`].
    fn maintain(&self) {}

    /// Sets the `problem` of each fault that took effect, but is not shown to have met the load. The faults have their outages.
    fn review_faults(&self, _faults: &mut [FaultRecord]) {}

    /// Called once load and faults are over. Describes what has not come back; that fails the trial.
    fn check_recovery(&self, _faults: &[FaultRecord]) -> Option<Crash> {
        None
    }

    /// Called after the read-back. Tests whether the data of `load` was where the faults could have lost it, and records
    /// if not: a power loss reaches only a folder, and a restarted container keeps even the files outside its volumes.
    ///
    /// # Errors
    /// If requests cannot be sent at all, or the result cannot be recorded.
    fn locate_data(&self, _faults: &[FaultRecord], _load: &dyn Load) -> Result<(), TrialError> {
        Ok(())
    }

    /// Why its addresses may now lead elsewhere or nowhere, if so. That ends the trial without a verdict. Does not block.
    fn lost(&self) -> Option<String> {
        None
    }

    /// Called after the read-back.
    ///
    /// # Errors
    /// If Tally's own path to the system broke, so that failed requests say nothing about the system.
    fn check_path(&self) -> Result<(), TrialError> {
        Ok(())
    }

    /// Called after the read-back. The names of the nodes that were dead during it, although no fault held them.
    fn dead_nodes(&self) -> Vec<String> {
        Vec::new()
    }

    /// Called after the read-back. A clause for each program that its restart policy has started again.
    fn restarts(&self) -> Vec<String> {
        Vec::new()
    }

    /// Describes the processes that exited by themselves.
    fn crashes(&self, _faults: &[FaultRecord]) -> Vec<Crash> {
        Vec::new()
    }

    /// How many packets between its nodes Tally has dropped although no fault asked for it.
    fn dropped_packets(&self) -> u64 {
        0
    }

    /// The delay added by Tally's tunnel, if the load went through one.
    fn tunnel_delay(&self) -> Option<TunnelDelay> {
        None
    }

    /// What else happened to the system that users should know, each with its remedy.
    fn warnings(&self) -> Vec<(String, String)> {
        Vec::new()
    }

    /// Stops what was started and restores what was changed.
    ///
    /// # Errors
    /// A description of what could not be stopped or restored.
    fn stop(self: Box<Self>) -> Result<(), Cause>;
}

/// The requests of a trial: sends them, from this process or through agents, and records their results.
#[allow(clippy::missing_errors_doc, reason = "any error ends the trial")]
pub trait Load: Sync {
    /// What agents need besides the experiment.
    fn agent_details(&self) -> Result<serde_json::Value, TrialError> {
        Ok(serde_json::Value::Null)
    }

    /// Called before time zero is chosen.
    fn prepare(&self) -> Result<(), TrialError> {
        Ok(())
    }

    /// The update that gives agents the results of [`prepare`](Self::prepare), if they need any.
    fn agent_setup(&self) -> Option<serde_json::Value> {
        None
    }

    /// The update that tells agents where to send now, given [`Deployment::moving_endpoints`]. Called often.
    fn agent_routes(&self, _endpoints: Vec<SocketAddr>) -> Option<serde_json::Value> {
        None
    }

    /// Gets ready to send from this process, and chooses time zero. Not called if agents send.
    fn connect(&mut self) -> Result<TrialStart, TrialError> {
        Ok(TrialStart::after(FIRST_REQUEST_DELAY))
    }

    /// Sends every request when it is due, and returns when the last is finished. Not called if agents send.
    fn send(&self) -> Result<Vec<LaneReport>, TrialError>;

    /// Records a result from an agent; false if it cannot be parsed.
    fn on_agent_data(&self, data: &Data) -> bool;

    /// Observes what comes beside the responses, such as asynchronous results, on its own thread, until `drained` is set.
    fn listen(&self, _drained: &AtomicBool) -> Result<(), TrialError> {
        Ok(())
    }

    /// The current rate, latency and errors, which precede the counts while load is sent.
    fn pace(&self) -> String {
        String::new()
    }

    /// The counts for the status line.
    fn counts(&self) -> String;

    /// The pace and the counts as numbers. The trial fills in the fields that are not about requests.
    fn figures(&self) -> Figures {
        Figures::default()
    }

    /// Called after each fault with all that have ended, on its own thread. Must return soon after `sent` is set.
    fn after_fault(&self, _ended: &[FaultRecord], _sent: &AtomicBool) -> Result<(), TrialError> {
        Ok(())
    }

    /// Waits for asynchronous results after the last request and the last fault.
    fn drain(&self) {}

    /// The overtime: goes on sending from this process while an outage lasts. Returns at once if there is none.
    fn keep_trying(&self, _faults: &[FaultRecord]) -> Result<(), TrialError> {
        Ok(())
    }

    /// Completes the history of the load, and adds what it shows to the faults: when each was detected, and when the system recovered.
    fn complete(&self, faults: &mut [FaultRecord]);

    /// Reads back the writes that were acknowledged.
    fn read_back(&self, _faults: &[FaultRecord]) -> Result<(), TrialError> {
        Ok(())
    }

    /// Makes sure that the service has something which [`finds_data`](Self::finds_data) can look for. False if it cannot.
    fn leave_data(&self) -> Result<bool, TrialError> {
        Ok(false)
    }

    /// Whether the service still has what was written. These reads are not recorded.
    fn finds_data(&self) -> Result<bool, TrialError> {
        Ok(false)
    }

    /// Texts that only this run's checked writes contain, and of which each such write may have one.
    fn signatures(&self) -> Vec<String> {
        Vec::new()
    }

    /// Sends the requests that clean up after the load. Called once, even if the read-back has failed.
    fn tear_down(&self) {}

    /// Whether the client, not the service, had stopped working by the end.
    fn is_client_stuck(&self) -> bool {
        false
    }

    /// Warnings for the verdict, each with its remedy.
    fn warnings(&self) -> Vec<(String, String)> {
        Vec::new()
    }
}

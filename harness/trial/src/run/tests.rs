//! Runs the loop on a target that logs every call and fails at a chosen one.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};

use tally_agents::{Data, TrialStart};
use tally_base::Cause;
use tally_config::Plan;
use tally_core::Capabilities;
use tally_history::{Environment, RunStart, RunWriter, TrialReader};
use tally_output::Progress;

use super::*;
use crate::trial::Runner;

const EXPERIMENT: &str = r#"
    version = 1
    name = "loop"
    phases = { measure = "1s" }
    target = { url = "http://127.0.0.1:1" }
    fault = [{ name = "cut", kind = "reset", at = "10ms", for = "10ms" }]
    load = [{ name = "l", pattern = "constant", rate = "5/s", request = "GET /" }]
"#;

/// Target, deployment, load and runner in one.
#[derive(Clone, Default)]
struct Scripted {
    fails_at: &'static str,
    panics_at: &'static str,
    calls: Arc<Mutex<Vec<&'static str>>>,
}

impl Scripted {
    fn call(&self, name: &'static str) -> Result<(), TrialError> {
        self.calls.lock().unwrap().push(name);
        assert_ne!(name, self.panics_at);
        if name == self.fails_at {
            return Err(TrialError::Setup(format!("{name} failed")));
        }
        Ok(())
    }

    /// Returns how the trial ended, the calls, and the names in the stored fault log.
    fn trial(&self, agents: Option<Agents>) -> (Ended, String, Vec<String>) {
        let experiment = tally_config::parse(EXPERIMENT, tally_faults::format()).unwrap();
        let (plan, runs) = (
            Arc::new(Plan::expand(&experiment, tally_faults::format())),
            tempfile::tempdir().unwrap(),
        );
        let start = RunStart {
            seed: 0,
            plan: &plan.fingerprint,
            target: "local",
            command: &[],
            experiment: b"",
        };
        let run = RunWriter::create(
            runs.path(),
            "loop",
            start,
            &(),
            &(),
            Environment::observe("debug"),
        );
        let run = run.unwrap();
        let trial = Trial::new(1, &experiment, &plan, &run, agents, self);
        let ended = self.run(&trial);
        let stored = TrialReader::at(&trial.directory()).faults();
        let stored = stored.into_iter().flat_map(|(faults, _)| faults);
        let stored = stored.map(|fault| fault.name).collect();
        (ended, self.calls.lock().unwrap().join(" "), stored)
    }
}

impl Target for Scripted {
    fn start<'a>(&'a self, trial: &'a Trial<'a>) -> Result<Box<dyn Deployment + 'a>, TrialError> {
        self.call("start")?;
        trial.writer()?;
        Ok(Box::new(self.clone()))
    }
}

impl Deployment for Scripted {
    fn wait_until_ready(&mut self) -> Result<(), TrialError> {
        self.call("ready")
    }
    fn endpoints(&self) -> Vec<SocketAddr> {
        vec![([127, 0, 0, 1], 1).into()]
    }
    fn load(&self) -> Result<Box<dyn Load + '_>, TrialError> {
        self.call("load").map(|()| Box::new(self.clone()) as _)
    }
    fn agent_hosts(&self, _: u32, _: Duration) -> Result<AgentHosts, Cause> {
        self.call("hosts")?;
        let script = self.clone();
        Ok(AgentHosts {
            // This agent exits at once.
            commands: vec![("pod".to_owned(), Command::new("true"))],
            addresses: Vec::new(),
            remove: Box::new(move || Ok(script.call("remove_hosts")?)),
        })
    }
    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities::default()
    }
    fn sample(&self, sample: Sample, peaks: &mut Memory) -> Option<Sample> {
        peaks.observe("store", 7);
        Some(sample)
    }
    fn stop(self: Box<Self>) -> Result<(), Cause> {
        Ok(self.call("stop")?)
    }
}

impl Load for Scripted {
    fn connect(&mut self) -> Result<TrialStart, TrialError> {
        self.call("connect").map(|()| TrialStart::after(Duration::ZERO))
    }
    fn send(&self) -> Result<Vec<LaneReport>, TrialError> {
        self.call("send").map(|()| Vec::new())
    }
    fn on_agent_data(&self, _: &Data) -> bool {
        true
    }
    fn counts(&self) -> String {
        String::new()
    }
    fn drain(&self) {
        self.call("drain").unwrap();
    }
    fn complete(&self, _: &mut [FaultRecord]) {
        self.call("complete").unwrap();
    }
    fn read_back(&self, _: &[FaultRecord]) -> Result<(), TrialError> {
        self.call("read_back")
    }
}

impl Runner for Scripted {
    fn is_cancelled(&self) -> bool {
        false
    }
    fn is_exiting(&self) -> bool {
        false
    }
    fn remove_on_exit(&self, _: &Path) {}
    fn before_faults(&self, _: &Trial<'_>) {}
    fn watch(&self, _: &Trial<'_>, load: &Receiver<()>) {
        assert!(load.recv().is_err());
    }
    fn fault_ended(&self, _: &FaultRecord) {}
    fn with_progress(&self, _: &mut dyn FnMut(&mut Progress)) {}
}

const ALL_STEPS: &str = "start ready load connect send drain complete read_back stop";

fn failing_at(fails_at: &'static str) -> Scripted {
    Scripted {
        fails_at,
        ..Scripted::default()
    }
}

#[test]
fn a_trial_runs_its_steps_in_order() {
    let (ended, calls, stored) = Scripted::default().trial(None);
    assert_eq!(calls, ALL_STEPS);
    ended.cleanup.unwrap();
    assert_eq!(stored, ["cut"]);
    let result = ended.result.unwrap();
    let labels: Vec<_> = result.memory.peaks().map(|(label, _)| label).collect();
    assert_eq!((labels, result.faults.len()), (vec!["store", "harness"], 1));
}

/// Once the load has started, the fault log is written too.
#[test]
fn the_deployment_is_stopped_after_any_failure() {
    for (step, expected, faults) in [
        ("start", "start", 0),
        ("ready", "start ready stop", 0),
        ("load", "start ready load stop", 0),
        ("connect", "start ready load connect stop", 0),
        ("send", ALL_STEPS, 1),
        ("read_back", ALL_STEPS, 1),
    ] {
        let (ended, calls, stored) = failing_at(step).trial(None);
        assert_eq!(ended.result.unwrap_err().to_string(), format!("{step} failed"));
        assert_eq!((calls.as_str(), stored.len()), (expected, faults));
    }
}

#[test]
fn the_deployment_is_stopped_after_a_panic() {
    for panics_at in ["ready", "send", "drain", "complete", "read_back"] {
        let script = Scripted {
            panics_at,
            ..Scripted::default()
        };
        let (ended, calls, _) = script.trial(None);
        assert!(
            matches!(ended.result, Err(TrialError::Panicked(_))),
            "{panics_at}"
        );
        assert!(calls.ends_with(" stop"), "{calls}");
    }
}

#[test]
fn agents_that_fail_are_removed_before_the_deployment() {
    let agents = Some(Agents {
        count: 1,
        in_cluster: true,
    });
    let (ended, calls, _) = failing_at("hosts").trial(agents);
    assert_eq!(ended.result.unwrap_err().to_string(), "hosts failed");
    assert_eq!(calls, "start ready load hosts stop");
    let (ended, calls, _) = failing_at("remove_hosts").trial(agents);
    assert!(ended.result.unwrap_err().to_string().starts_with("agent 0 (pod)"));
    assert_eq!(calls, "start ready load hosts remove_hosts stop");
    assert_eq!(ended.cleanup.unwrap_err().to_string(), "remove_hosts failed");
}

#[test]
fn a_failed_cleanup_does_not_hide_the_result() {
    let (ended, ..) = failing_at("stop").trial(None);
    assert!(ended.result.is_ok());
    assert_eq!(ended.cleanup.unwrap_err().to_string(), "stop failed");
}

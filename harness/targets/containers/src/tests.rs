//! Faults and warnings, against an engine whose containers exist only in memory.

use std::process::{Command, Output};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use tally_core::{Injection, NetworkFault, Pick, Selector, Silent, Stop, StopSignal};
use tally_history::FaultRecord;

use crate::engine::{Engine, Instance, State};
use crate::error::EngineError;
use crate::fault::process::{ContainerFault, Disruption, FaultSubject};
use crate::fleet::Fleet;
use crate::{lock, shared_network, warnings};

const NAMES: [&str; 3] = ["db", "sidecar", "worker"];

/// Its containers ignore SIGTERM.
#[derive(Debug, Default)]
struct FakeEngine {
    instances: Mutex<Vec<Instance>>,
    calls: Mutex<Vec<String>>,
    /// The call that fails.
    failing: &'static str,
    /// Whether something else resumes a paused container.
    has_watchdog: OnceLock<()>,
}

impl FakeEngine {
    fn call(
        &self,
        verb: &str,
        instance: &Instance,
        change: impl FnOnce(&mut Instance),
    ) -> Result<bool, EngineError> {
        let call = format!("{verb} {}", instance.name);
        lock(&self.calls).push(call.clone());
        if call == self.failing {
            return Err(EngineError::other("the engine refuses"));
        }
        change(
            lock(&self.instances)
                .iter_mut()
                .find(|one| one.name == instance.name)
                .unwrap(),
        );
        Ok(true)
    }
}

impl Engine for Arc<FakeEngine> {
    fn instance(&self, node: usize) -> Instance {
        lock(&self.instances)[node].clone()
    }

    fn check(&self) -> Result<(), EngineError> {
        Ok(())
    }

    fn agent(&self, _: &str, _: &dyn Fn() -> bool) -> Result<Command, EngineError> {
        Err(EngineError::other("it has no agent"))
    }

    fn exec(&self, _: &Instance) -> Command {
        Command::new("false")
    }

    fn has_run(&self, _: &Output) -> bool {
        false
    }

    fn logs(&self, _: &Instance) -> Vec<Command> {
        Vec::new()
    }

    fn signal(&self, instance: &Instance, signal: &str) -> Result<bool, EngineError> {
        self.call(signal, instance, |one| {
            if signal != "SIGTERM" {
                one.state = State::Exited(0);
            }
        })
    }

    fn start(&self, instance: &Instance) -> Result<(), EngineError> {
        let started = self.call("start", instance, |one| {
            one.state = State::Healthy;
            one.incarnation.push('+');
        });
        started.map(drop)
    }

    fn pause(&self, instance: &Instance) -> Result<bool, EngineError> {
        self.call("pause", instance, |_| {})
    }

    fn is_woken(&self, _: &Instance) -> bool {
        self.has_watchdog.get().is_some()
    }

    fn resume(&self, instance: &Instance) -> Result<bool, EngineError> {
        self.call("resume", instance, |_| {})
    }

    fn finish(&self) -> Result<(), EngineError> {
        Ok(())
    }
}

struct Stack {
    engine: Arc<FakeEngine>,
    fleet: Fleet,
    _runtime: tokio::runtime::Runtime,
}

impl FaultSubject for Stack {
    fn fleet(&self) -> &Fleet {
        &self.fleet
    }

    fn serves(&self, node: usize) -> Result<(), String> {
        self.engine
            .instance(node)
            .is_running()
            .then_some(())
            .ok_or_else(String::new)
    }

    fn restart_limit(&self) -> Duration {
        Duration::ZERO
    }

    fn is_load_running(&self) -> bool {
        true
    }

    fn save_log(&self, _: usize) {}
}

fn owned(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

impl Stack {
    fn new(failing: &'static str) -> Self {
        let engine = Arc::new(FakeEngine {
            failing,
            ..FakeEngine::default()
        });
        lock(&engine.instances).extend(NAMES.map(|name| Instance {
            name: name.to_owned(),
            sandbox: name.to_owned(),
            incarnation: "1".to_owned(),
            state: State::Healthy,
            ..Instance::default()
        }));

        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let fleet = Fleet::new(
            Box::new(Arc::clone(&engine)),
            owned(&NAMES),
            runtime.handle().clone(),
        );
        for notes in fleet.notes().iter_mut() {
            notes.incarnation = Some("1".to_owned());
        }
        Self {
            engine,
            fleet,
            _runtime: runtime,
        }
    }

    fn hit(&self, disruption: Disruption, victims: &[&str]) -> FaultRecord {
        let selector = Selector::among(owned(victims), Pick::All);
        let cx = Silent(|| 0, || false);
        let injection = Injection::new("fault", &selector, Duration::ZERO, &cx);
        injection.run(&mut ContainerFault::new(self, disruption, injection))
    }

    fn calls(&self) -> String {
        lock(&self.engine.calls).join(", ")
    }

    fn warnings(&self) -> String {
        format!("{:?}", warnings::of_nodes(&self.fleet, false))
    }
}

#[test]
fn a_fault_hits_only_its_victim_and_is_undone_once() {
    for (disruption, calls) in [
        (Disruption::Kill, "SIGKILL db, start db"),
        (Disruption::Pause, "pause db, resume db"),
    ] {
        let stack = Stack::new("");
        assert!(stack.hit(disruption, &["db"]).healed.is_some());
        assert_eq!(stack.calls(), calls);
        assert_eq!(stack.warnings(), "[]");
    }
}

#[test]
fn a_pause_that_something_else_ends_is_not_confirmed() {
    let stack = Stack::new("");
    stack.engine.has_watchdog.set(()).unwrap();
    let problem = stack.hit(Disruption::Pause, &["db"]).problem.unwrap();
    assert!(problem.contains("something else resumed `db`"), "{problem}");
}

#[test]
fn a_rolling_stop_uses_each_victims_signal_and_kills_one_that_ignores_it() {
    let stack = Stack::new("");
    lock(&stack.engine.instances)[0].stop_signal = Some("SIGINT".to_owned());
    let stop = Stop {
        signal: StopSignal::Term,
        prefers_own_signal: true,
        grace: Duration::ZERO,
        rolling: Some(Duration::ZERO),
    };

    stack.hit(Disruption::Stop(stop), &["db", "worker"]);

    assert_eq!(
        stack.calls(),
        "SIGINT db, start db, SIGTERM worker, SIGKILL worker, start worker"
    );
    assert!(stack.warnings().contains("`worker` still ran"));
}

#[test]
fn a_fault_that_fails_halfway_leaves_no_victim_down() {
    let stack = Stack::new("SIGKILL worker");
    assert!(stack.hit(Disruption::Kill, &["db", "worker"]).effective.is_none());
    assert!(stack.calls().ends_with("start db"));
}

#[test]
fn a_victim_that_the_engine_does_not_start_is_not_blamed() {
    let stack = Stack::new("start db");
    assert!(stack.hit(Disruption::Kill, &["db"]).healed.is_none());
    assert!(stack.fleet.notes()[0].awaits_start);
    assert_eq!(stack.warnings(), "[]");
}

#[test]
fn a_container_that_was_down_is_not_started() {
    let stack = Stack::new("");
    lock(&stack.engine.instances)[0].state = State::Exited(1);
    assert!(stack.hit(Disruption::Kill, &["db"]).effective.is_none());
    assert_eq!(stack.calls(), "");
}

#[test]
fn a_worker_that_quits_is_named_unless_it_was_done_before_the_load() {
    let stack = Stack::new("");
    lock(&stack.engine.instances)[2].state = State::Exited(0);
    assert!(stack.warnings().contains("`worker` was running"));

    stack.fleet.notes()[2].incarnation = None;
    assert_eq!(stack.warnings(), "[]");
}

#[test]
fn a_partition_must_treat_the_nodes_of_one_network_alike() {
    for (network, victim, from, is_accepted) in [
        ("sidecar", "db", &["worker"][..], false),
        ("sidecar", "db", &["worker", "sidecar"], true),
        ("sidecar", "db", &[], true),
        ("sidecar", "sidecar", &[], true),
        ("sidecar", "worker", &[], false),
        ("host", "db", &[], false),
        ("host", "db", &["sidecar"], true),
    ] {
        let stack = Stack::new("");
        lock(&stack.engine.instances)[2].shares_network = true;
        lock(&stack.engine.instances)[2].sandbox = network.to_owned();
        let mut fault = NetworkFault::PARTITION;
        fault.links.peers = owned(from);

        let checked = shared_network::check(&stack.fleet, &fault, &owned(&[victim]));
        assert_eq!(checked.is_ok(), is_accepted, "{network}: {victim} from {from:?}");
    }
}

//! Runs one trial in real time: starts the system under test, sends the load while faults are injected, and cleans
//! up.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Mutex, PoisonError};
use std::thread::ScopedJoinHandle;
use std::time::Duration;

use tally_agents::{AgentGroup, AgentHosts, Agents, Assignment, LaneReport};
use tally_core::Context as _;
use tally_history::{DEAD_NODES, FaultRecord, LOST_AGENTS, Sample, TrialTime, TrialWriter};

use crate::error::TrialError;
use crate::figures::Figures;
use crate::host;
use crate::result::{Crash, Ended, Memory, TrialResult};
use crate::target::{Deployment, Load, Target};
use crate::trial::Trial;
use crate::writer::SharedWriter;

#[cfg(test)]
mod tests;

/// The status is updated on every fifth poll.
const POLLS_PER_STATUS: u32 = 5;
/// How often the deployment is maintained.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);
/// How long agents may run beyond the phases of the plan: for their start, and for the drain.
const AGENT_TIME_MARGIN: Duration = Duration::from_mins(15);

/// Something that runs trials. Every [`Target`] does so in real time; a simulation has a loop of its own.
pub trait System {
    /// Runs the trial, and leaves everything as it was before.
    fn run(&self, trial: &Trial<'_>) -> Ended;
}

impl<T: Target> System for T {
    fn run(&self, trial: &Trial<'_>) -> Ended {
        let mut deployment = None;
        let mut agents = None;
        // What was started is kept outside the closure, so that it is stopped even after a panic.
        let result = catch_unwind(AssertUnwindSafe(|| {
            let deployment = deployment.insert(self.start(trial)?);
            deployment.wait_until_ready()?;
            run_load(trial, deployment.as_ref(), &mut agents)
        }));
        // The record of a failed trial is finished too: a violation in it still counts.
        let written = trial.writer.get().map_or(Ok(()), SharedWriter::finish);
        let agents_stopped = agents.map_or(Ok(()), AgentGroup::stop);
        let stopped = deployment.map_or(Ok(()), Deployment::stop);
        let result = result.unwrap_or(Err(TrialError::Panicked("the trial")));
        Ended {
            result: result.and_then(|result| {
                written?;
                Ok(result)
            }),
            cleanup: agents_stopped.and(stopped),
        }
    }
}

/// Starts the agents, if any, and leaves them in `group` for the caller to stop. Then sets the clock to zero and runs the trial.
fn run_load(
    trial: &Trial<'_>,
    deployment: &dyn Deployment,
    group: &mut Option<AgentGroup>,
) -> Result<TrialResult, TrialError> {
    let mut load = deployment.load()?;
    if let Some(agents) = trial.agents {
        start_agents(agents, trial, deployment, load.as_ref(), group)?;
    }

    let agents = group.as_ref();
    load.prepare()?;
    deployment.settle()?;
    let start = match agents {
        Some(agents) => {
            let routes = load.agent_routes(deployment.moving_endpoints());
            let updates: Vec<_> = load.agent_setup().into_iter().chain(routes).collect();
            agents.start(&updates).map_err(TrialError::setup)?
        }
        None => load.connect()?,
    };
    trial.start.get_or_init(|| start);
    deployment.on_start()?;

    let running = Running {
        trial,
        deployment,
        load: load.as_ref(),
        agents,
        ended_fault_names: Mutex::default(),
    };
    running.run()
}

fn start_agents(
    Agents { count, in_cluster }: Agents,
    trial: &Trial<'_>,
    deployment: &dyn Deployment,
    load: &dyn Load,
    group: &mut Option<AgentGroup>,
) -> Result<(), TrialError> {
    let endpoints = deployment.endpoints();
    let Some((address, others)) = endpoints.split_first() else {
        return Err(TrialError::Setup("the target has no address".to_owned()));
    };
    let assignment = Assignment {
        experiment: trial.experiment.clone(),
        index: 0,
        of: count,
        address: *address,
        others: others.to_vec(),
        tag: trial.tag(),
        trial: trial.number,
        details: load.agent_details()?,
    };
    let (hosts, place) = if in_cluster {
        trial.step(&format!("starting {count} agent(s) in the cluster"));
        let limit = trial.plan.phases.total().saturating_add(AGENT_TIME_MARGIN);
        let hosts = match trial.experiment.service() {
            // The service is not on a cluster, but the experiment names one for its agents.
            Some(service) if !service.agent_contexts.is_empty() => {
                trial.runner.agent_hosts(trial, count, limit)
            }
            _ => deployment.agent_hosts(count, limit),
        };
        (hosts.map_err(TrialError::setup)?, "in the cluster")
    } else {
        (
            AgentHosts::child_processes(count).map_err(TrialError::setup)?,
            "on this host",
        )
    };
    let connected = group
        .insert(AgentGroup::on(hosts))
        .connect(assignment, trial.plan);
    connected.map_err(TrialError::setup)?;
    trial.step(&format!("{count} agent(s) ready, {place}"));
    Ok(())
}

/// A trial from time zero on.
struct Running<'a> {
    trial: &'a Trial<'a>,
    deployment: &'a dyn Deployment,
    load: &'a dyn Load,
    agents: Option<&'a AgentGroup>,
    /// The names of the faults that have ended.
    ended_fault_names: Mutex<BTreeSet<String>>,
}

/// Whether the service came back after the faults. If it did, neither field is set.
struct Recovery {
    /// It stayed down, which fails the trial.
    stayed_down: Option<Crash>,
    /// It stayed down while it was starved of CPU, so it is not blamed.
    starved: Option<Crash>,
}

/// Sets a flag when dropped, so that threads which wait for it also end after an error or a panic.
struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}

fn join<T>(thread: ScopedJoinHandle<'_, T>, name: &'static str) -> Result<T, TrialError> {
    thread.join().map_err(|_| TrialError::Panicked(name))
}

impl Running<'_> {
    fn run(&self) -> Result<TrialResult, TrialError> {
        let finished = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let end_sampling = SetOnDrop(&finished);
            let sampling = scope.spawn(|| self.sample(&finished));

            let mut faults = Vec::new();
            // Nothing is sent on this channel: dropping the sender ends the observer.
            let (end_observation, until_observation_ends) = sync_channel::<()>(0);
            let observing =
                scope.spawn(move || host::observe(self.deployment.is_descendant(), &until_observation_ends));
            let lanes = self.send_and_drain(&mut faults);
            let lost_agents = self
                .agents
                .map_or_else(Vec::new, AgentGroup::describe_lost_agents);
            // There is no overtime after an agent was lost: it may have used request numbers and data rows that it
            // did not report.
            let overtime = if lanes.is_ok() && lost_agents.is_empty() && !faults.is_empty() {
                self.run_phase("recovery", || self.load.keep_trying(&faults))
                    .flatten()
            } else {
                Ok(())
            };
            drop(end_observation);

            if !lost_agents.is_empty() {
                self.trial
                    .write(|writer| writer.document(LOST_AGENTS, &lost_agents));
            }

            self.load.complete(&mut faults);
            self.deployment.review_faults(&mut faults);
            for fault in &faults {
                self.trial.write(|writer| writer.fault(fault));
            }

            self.ensure_target_is_tracked()?;
            let Recovery { stayed_down, starved } = self.check_recovery(&faults);
            let read_back = self.load.read_back(&faults);
            let (dead_nodes, restarts) = (self.deployment.dead_nodes(), self.deployment.restarts());
            if !dead_nodes.is_empty() {
                self.trial
                    .write(|writer| writer.document(DEAD_NODES, &dead_nodes));
            }
            drop(end_sampling);
            let memory = join(sampling, "the sampling thread");
            let read_back = read_back.and_then(|()| {
                if stayed_down.is_some() || starved.is_some() {
                    return Ok(());
                }
                self.deployment.locate_data(&faults, self.load)
            });
            self.load.tear_down();
            let memory = memory?;

            self.ensure_target_is_tracked()?;
            self.deployment.check_path()?;
            let mut crashes = self.deployment.crashes(&faults);
            crashes.extend(stayed_down);

            // These errors were held back so that the record could be completed first.
            let lanes = lanes?;
            overtime?;
            read_back?;
            Ok(TrialResult {
                started: Some(self.trial.start().unix_ns),
                lanes,
                faults,
                memory,
                host: join(observing, "the thread that observes the machine")?,
                ran_dry: false,
                was_killed: false,
                tunnel: self.deployment.tunnel_delay(),
                dropped_packets: self.deployment.dropped_packets(),
                is_client_stuck: self.load.is_client_stuck(),
                lost_agents,
                warnings: [self.load.warnings(), self.deployment.warnings()].concat(),
                crashes,
                restarts,
                starved,
            })
        })
    }

    /// Waits for the service to come back, and observes whether it gets CPU time meanwhile.
    fn check_recovery(&self, faults: &[FaultRecord]) -> Recovery {
        let wait = host::Wait::begin();
        let mut stayed_down = self.deployment.check_recovery(faults);
        let starved = if wait.is_some_and(|wait| wait.has_starved()) {
            stayed_down.take()
        } else {
            None
        };
        Recovery { stayed_down, starved }
    }

    /// Fails if Tally has lost track of the target.
    fn ensure_target_is_tracked(&self) -> Result<(), TrialError> {
        match self.trial.lost_target_reason.get() {
            Some(why) => Err(TrialError::Environment(format!(
                "Tally lost track of the target, so this trial says nothing about the service: {why}"
            ))),
            None => Ok(()),
        }
    }

    /// Runs the load, the faults and the runner's watch side by side, and then the drain. Fills `faults` even if the load fails.
    fn send_and_drain(&self, faults: &mut Vec<FaultRecord>) -> Result<Vec<LaneReport>, TrialError> {
        let Self { trial, load, .. } = *self;
        let load_sent = &AtomicBool::new(false);
        let drained = &AtomicBool::new(false);
        std::thread::scope(|scope| {
            let end_load = SetOnDrop(load_sent);
            let end_drain = SetOnDrop(drained);
            // There is room for every fault, so that a slow read-back never delays the next one.
            let (ended_sender, ended_faults) = sync_channel(trial.plan.faults.len().max(1));
            // Nothing is sent on this channel: dropping the sender ends the watch.
            let (end_watch, until_watch_ends) = sync_channel::<()>(0);
            let listening = scope.spawn(|| load.listen(drained));
            let on_data = |data: &_| load.on_agent_data(data);
            let receiving = (self.agents)
                .map(|agents| scope.spawn(move || agents.receive(&on_data, drained, &|| trial.now())));
            let injecting = scope.spawn(move || self.inject(&ended_sender));
            let reading_back = scope.spawn(move || self.read_back_after_faults(&ended_faults, load_sent));
            let watching = scope.spawn(move || trial.runner.watch(trial, &until_watch_ends));

            let lanes = self.run_phase("load", || match self.agents {
                Some(agents) => {
                    Ok(agents.wait(trial, &|| load.agent_routes(self.deployment.moving_endpoints())))
                }
                None => load.send(),
            });
            drop((end_load, end_watch));
            trial.step("load sent");
            let injected = join(injecting, "the fault thread").map(|log| *faults = log);
            let drain = self.run_phase("drain", || load.drain());
            drop(end_drain);

            // All are joined before an error is returned; otherwise the scope would panic.
            let joined = [
                receiving.map_or(Ok(()), |thread| join(thread, "the thread that reads agents")),
                join(listening, "the listening thread").flatten(),
                join(reading_back, "the read-back thread").flatten(),
                join(watching, "the watching thread"),
                injected,
                drain,
            ];
            let lanes = lanes.flatten()?;
            for outcome in joined {
                outcome?;
            }
            Ok(lanes)
        })
    }

    /// Runs `work` on another thread, while this one shows the status and maintains the deployment.
    fn run_phase<T: Send>(
        &self,
        name: &'static str,
        work: impl FnOnce() -> T + Send,
    ) -> Result<T, TrialError> {
        let (working, done) = sync_channel::<()>(0);
        std::thread::scope(|scope| {
            let thread = scope.spawn(move || {
                // Dropped when the work returns or panics, which ends the polling below.
                let _working = working;
                work()
            });
            let mut polls = (0..POLLS_PER_STATUS).cycle();
            while done.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                if polls.next() == Some(0) {
                    self.show_status(name);
                }
                if !self.trial.runner.is_exiting() {
                    self.deployment.maintain();
                }
            }
            join(thread, "the load thread")
        })
    }

    fn show_status(&self, phase: &'static str) {
        let faults = self.active_faults();
        let mut line = self.load.pace() + &self.load.counts();
        if !faults.is_empty() {
            line = format!("[fault: {}]  {line}", faults.join(", "));
        }
        self.trial.show_counts(
            phase,
            &line,
            Figures {
                phase,
                faults,
                ..self.load.figures()
            },
        );
    }

    fn active_faults(&self) -> Vec<String> {
        if self.trial.is_cancelled() {
            return Vec::new();
        }

        let now = self.trial.now();
        let ended = self
            .ended_fault_names
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let active = self
            .trial
            .plan
            .faults
            .iter()
            .filter(|fault| fault.start <= now && !ended.contains(&fault.name));
        active.map(|fault| fault.name.clone()).collect()
    }

    /// Injects the faults, and sends each to `ended_sender` when it has ended.
    fn inject(&self, ended_sender: &SyncSender<FaultRecord>) -> Vec<FaultRecord> {
        let trial = self.trial;
        trial.runner.before_faults(trial);
        if trial.is_cancelled() {
            return Vec::new();
        }
        let faults = &trial.plan.faults;
        let capabilities = self.deployment.capabilities();
        tally_core::run_faults(faults, &capabilities, trial.start().instant, trial, &|fault| {
            trial.fault_spans.end(&fault.name, trial.now());
            trial.runner.fault_ended(fault);
            trial.write(|writer| writer.ended_fault(fault));
            self.ended_fault_names
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .insert(fault.name.clone());
            // The receiver may have failed; that is reported at the end.
            let _ = ended_sender.send(fault.clone());
        })
    }

    /// Lets the load read back after each fault, with all the faults that have ended so far.
    fn read_back_after_faults(
        &self,
        faults: &Receiver<FaultRecord>,
        load_sent: &AtomicBool,
    ) -> Result<(), TrialError> {
        let mut ended = Vec::new();
        faults.iter().try_for_each(|fault| {
            ended.push(fault);
            self.load.after_fault(&ended, load_sent)
        })
    }

    /// Samples until `finished` is set, and once more then.
    fn sample(&self, finished: &AtomicBool) -> Memory {
        let mut peaks = Memory::default();
        let mut harness_peak = 0;
        loop {
            let is_last = finished.load(Ordering::Acquire);
            if let Some(why) = self.deployment.lost() {
                self.trial.lost_target_reason.get_or_init(|| why);
            }

            let harness_bytes = tally_supervisor::own_resident_bytes();
            harness_peak = harness_peak.max(harness_bytes);
            let sample = Sample {
                at: TrialTime(self.trial.now()),
                // The deployment fills in the first two entries, which are for its own processes.
                rss: [0, 0, harness_bytes],
                ..Sample::default()
            };
            if let Some(sample) = self.deployment.sample(sample, &mut peaks) {
                self.trial.write(|writer| writer.sample(&sample));
            }
            self.trial.write(TrialWriter::tick);
            if is_last {
                peaks.observe("harness", harness_peak);
                return peaks;
            }
            std::thread::sleep(SAMPLE_INTERVAL);
        }
    }
}

//! Runs one trial in virtual time and writes its files.
//!
//! The `World` is the simulated platform with its clients. The loop advances it to the next sample or step of a fault,
//! and records what happened meanwhile. Times are nanoseconds since the trial began.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::{DrainDeadline, DrainEnd, Impact, PendingWork, Reservoir};
use rustix::time::{ClockId, clock_gettime};
use tally_config::Plan;
use tally_consensus::hexadecimal;
use tally_history::{SCHEMA_VERSION, TrialTime, TrialWriter};
use tally_model::{Layer, Observation, PlatformConfig, Scaler};
use tally_platform_history::LayerSample;
use tally_platform_history::PlatformWriter as _;
use tally_platform_history::{Operation, TrialKeys};
use tally_platform_reports::SimulationError;
use tally_simulated::{Costs, Options, Request, World};
use tally_trial::TrialError;

use super::calibration::Calibration;
use super::facts::Facts;
use super::fault::{Fault, HeldProcesses};
use super::record::{TrialStart, to_operation, to_read_record};
use super::start::{start_platform, world_options};
use super::timeline::{load_index_of, timeline};
use tally_output::Progress;
use tally_runner::run::Watch;

/// The time between two samples; longer in a long trial, which would have too many.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);
const MAX_SAMPLES: u64 = 20_000;
/// Timeout for the rereads at the end.
const REREAD_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for answers after a trial was stopped.
const STOP_GRACE_NS: u64 = 2_000_000_000;
/// The time between two checks of the expectations that can stop a trial: a second, or the elapsed time
/// divided by `CHECK_INTERVAL_DIVISOR` if that is longer.
const MIN_CHECK_INTERVAL_NS: u64 = 1_000_000_000;
const CHECK_INTERVAL_DIVISOR: u64 = 50;

/// The inputs of a simulated trial.
pub struct Setup<'a> {
    /// The trial's number, from 1.
    pub number: u32,
    /// What is sent, and when.
    pub plan: &'a Arc<Plan>,
    /// What the file expects of availability.
    pub promises: tally_history::Promises,
    /// The platform under test.
    pub platform: &'a PlatformConfig,
    /// The layers to which the loads may send tasks.
    pub loaded_layers: BTreeSet<Layer>,
    /// Policies whose decisions are recorded but not carried out.
    pub shadow_policies: &'a [Scaler],
    /// Names the run on the platform.
    pub tag: String,
    /// Returns true once the user has interrupted the run.
    pub is_interrupted: &'a dyn Fn() -> bool,
    /// Tells whether the trial has to be stopped.
    pub watch: &'a Watch<'a>,
    /// The simulation's cost model.
    pub costs: Costs,
    /// The calibration that `costs` come from, if any.
    pub calibration: Option<&'a Calibration>,
    /// Receives one line per event, if tracing is on.
    pub on_event_line: Option<&'a dyn Fn(&str)>,
}

impl std::fmt::Debug for Setup<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Setup")
            .field("number", &self.number)
            .field("tag", &self.tag)
            .finish_non_exhaustive()
    }
}

/// Runs the trial and writes its files.
///
/// # Errors
/// If they cannot be written, or the platform did not start.
pub fn run_trial(
    setup: Setup<'_>,
    writer: TrialWriter,
    progress: &mut Progress,
) -> Result<(Vec<tally_history::FaultRecord>, Facts), TrialError> {
    let options = Options {
        keep_trace_lines: setup.on_event_line.is_some(),
        ..world_options(setup.plan, setup.platform, setup.shadow_policies, setup.costs)
    };
    let started = Instant::now();
    let cpu_time_at_start = thread_cpu_time();
    let mut world = start_platform(options).map_err(|error| TrialError::Setup(error.to_string()))?;
    let trial_start = TrialStart(world.now());
    let tag = format!("{}-{}", setup.tag, setup.number);
    world.submit_timeline(timeline(setup.plan, &tag));
    let faults = setup.plan.faults.iter().cloned();
    let faults = faults
        .map(|spec| Fault::new(spec, setup.platform, &setup.loaded_layers))
        .collect();
    let mut runner = SimulatedRunner {
        setup: &setup,
        world,
        trial_start,
        writer,
        faults,
        holds: HeldProcesses::default(),
        impact: Impact::new(setup.promises.clone()),
        observations: Vec::new(),
        answers_to_reread: Reservoir::default(),
        drain_end: None,
        written_set_records: 0,
        accepted: 0,
        answered: 0,
        next_check_at: MIN_CHECK_INTERVAL_NS,
    };
    runner.run(progress)?;
    let facts = runner.facts(started, cpu_time_at_start);
    let faults = runner.finish(&facts)?;
    Ok((faults, facts))
}

enum Phase {
    /// The load or a fault has not ended yet.
    Running,
    /// Only missing answers are awaited.
    Draining,
    Over,
}

struct SimulatedRunner<'a> {
    setup: &'a Setup<'a>,
    world: World,
    trial_start: TrialStart,
    writer: TrialWriter,
    faults: Vec<Fault>,
    holds: HeldProcesses,
    /// How the faults affected requests, for the fault log; empty without faults.
    impact: Impact,
    /// The platform's events, kept only if there are faults to explain.
    observations: Vec<Observation>,
    /// The answers that are read again at the end.
    answers_to_reread: Reservoir,
    /// Why the wait for missing answers ended, if it has.
    drain_end: Option<DrainEnd>,
    /// The length of the world's set history when the keys were last written.
    written_set_records: usize,
    accepted: u64,
    answered: u64,
    /// When the expectations that can stop the trial are checked next.
    next_check_at: u64,
}

impl SimulatedRunner<'_> {
    fn now(&self) -> u64 {
        self.trial_start.nanos_until(self.world.now())
    }

    fn run(&mut self, progress: &mut Progress) -> tally_history::Result<()> {
        let plan = self.setup.plan;
        let sample_interval = (plan.end() / MAX_SAMPLES).max(SAMPLE_INTERVAL.as_nanos() as u64);
        let mut next_sample_at = 0;
        let mut deadline = None;
        loop {
            let now = self.now();
            if now >= next_sample_at {
                self.record_sample()?;
                self.record_new_results()?;
                next_sample_at = now + sample_interval;
                let (accepted, answered) = (self.accepted, self.answered);
                progress.tick(&format!(
                    "{:.0} s of virtual time  accepted {accepted}  answered {answered}",
                    now as f64 / 1e9
                ));
            }

            self.stop_if_demanded(now)?;
            Fault::advance_all(
                &mut self.faults,
                &mut self.holds,
                &mut self.world,
                self.trial_start,
            );
            let is_over = match self.phase(now) {
                Phase::Running => false,
                Phase::Draining => {
                    self.update_drain(&mut deadline);
                    self.drain_end.is_some()
                }
                Phase::Over => true,
            };
            if is_over {
                break;
            }

            let fault_check_at = self
                .faults
                .iter()
                .filter_map(|fault| fault.next_check_at(now))
                .min();
            // After the end of the plan, a fault that has not healed is checked only with each sample.
            let wake_at = match fault_check_at {
                Some(fault_check_at) if now < plan.end() => fault_check_at.min(next_sample_at),
                _ => next_sample_at,
            };
            self.world
                .advance(Duration::from_nanos(wake_at.saturating_sub(now).max(1)));
        }

        self.record_new_results()?;
        // Some answers are read again, so that the checker can tell whether they have changed.
        self.world.read_again(self.answers_to_reread.sorted());
        self.world.advance(REREAD_TIMEOUT);
        self.world.abandon_open_requests();
        self.record_requests(deadline)?;
        self.record_new_results()?;

        for stray in self.world.take_strays() {
            self.writer.stray(tally_platform_history::Stray {
                id: stray.id,
                at: self.trial_start.nanos_until(stray.at),
                outcome: stray.outcome,
            })?;
        }
        Ok(())
    }

    fn phase(&self, now: u64) -> Phase {
        let plan = self.setup.plan;
        let stopped_at = self.setup.watch.stop_reason().map(|stop| stop.at.0);
        if (self.setup.is_interrupted)() {
            return Phase::Over;
        }

        let is_sending = stopped_at.is_none() && now < plan.measure_end();
        let has_unfinished_faults =
            now < plan.end() && self.faults.iter().any(|fault| fault.next_check_at(now).is_some());
        if is_sending || has_unfinished_faults {
            return Phase::Running;
        }

        let has_outstanding = self.world.open_requests() > 0 || self.world.has_more_requests();
        if !has_outstanding || stopped_at.is_some_and(|at| now >= at + STOP_GRACE_NS) {
            return Phase::Over;
        }
        Phase::Draining
    }

    /// Starts or continues the wait for missing answers, as on any other target, and sets `drain_end` once it is over.
    fn update_drain(&mut self, deadline: &mut Option<DrainDeadline>) {
        let now = self.world.now();
        let deadline = deadline.get_or_insert_with(|| {
            DrainDeadline::new(now, self.setup.plan.phases.drain, &self.setup.platform.timing)
        });
        self.drain_end = deadline.advance(now, self.answered);
    }

    /// Stops the trial if an expectation demands it: no further requests or faults, and current faults end.
    fn stop_if_demanded(&mut self, now: u64) -> tally_history::Result<()> {
        let watch = self.setup.watch;
        if watch.stop_reason().is_some() {
            return Ok(());
        }
        let no_fault_started = self.faults.iter().all(Fault::is_waiting);
        let is_first_fault_due = watch
            .first_fault()
            .is_some_and(|first| TrialTime(now) >= first && no_fault_started);
        let is_check_due =
            watch.may_abort() && now >= self.next_check_at && now < self.setup.plan.measure_end();
        // The watch reads the trial's files, so they must be up to date.
        if is_first_fault_due || is_check_due {
            self.record_new_results()?;
            self.writer.flush()?;
        }
        if is_first_fault_due {
            watch.check_before_faults(TrialTime(now))?;
        }
        if is_check_due {
            let ended = self.faults.iter().filter_map(Fault::record_if_finished);
            ended.for_each(|record| watch.fault_ended(record));
            watch.check(TrialTime(now))?;
            self.next_check_at = now + MIN_CHECK_INTERVAL_NS.max(now / CHECK_INTERVAL_DIVISOR);
        }
        if watch.stop_reason().is_some() {
            self.world.stop_requests();
            self.faults.retain(|fault| !fault.is_waiting());
        }
        Ok(())
    }

    fn record_sample(&mut self) -> tally_history::Result<()> {
        let mut sample = LayerSample {
            at: TrialTime(self.now()),
            pending: self.world.pending_requests(),
            ..LayerSample::default()
        };
        for view in self.world.layers() {
            let index = LayerSample::index_of(view.layer);
            sample.visible[index] += view.visible;
            sample.in_flight[index] += view.in_flight;
            sample.ready[index] += view.ready;
            sample.starting[index] += view.starting;
        }
        self.writer.sample(&sample.with_cpu_time(self.world.cpu_time()))?;
        let history = self.world.set_history();
        if history.len() > self.written_set_records {
            self.written_set_records = history.len();
            self.writer.keys(&self.trial_keys())?;
        }
        Ok(())
    }

    /// Certificates name an epoch, so every version of every set record is needed to verify them.
    fn trial_keys(&self) -> TrialKeys {
        let mut seen_versions = BTreeSet::new();
        let mut sets = Vec::new();
        for record in self.world.set_history() {
            let keys: String = record
                .members()
                .map(|member| member.public_key.as_str())
                .collect();
            if seen_versions.insert((record.id, record.epoch, keys)) {
                sets.push(record.clone());
            }
        }
        TrialKeys {
            stale: false,
            schema_version: SCHEMA_VERSION,
            cluster: hexadecimal::encode(&self.world.cluster_id()),
            config: self.setup.platform.clone(),
            sets,
        }
    }

    /// Records the requests that have finished, or were abandoned at `deadline`.
    fn record_requests(&mut self, deadline: Option<DrainDeadline>) -> tally_history::Result<()> {
        let requests = self.world.take_finished();
        let mut work = PendingWork::default();
        for request in &requests {
            if is_pending(request) {
                work.include(self.setup.platform, &request.expression);
            }
        }
        // A request that is pending after the drain is not necessarily lost. If answers were still arriving, it is
        // only overdue. If the platform was silent, but for less time than the pending work may take, the record
        // says how long a drain would have been needed to tell.
        let needed_drain = match (deadline, self.drain_end) {
            (Some(deadline), Some(DrainEnd::Idle)) => deadline.needed_drain_seconds(work),
            _ => None,
        };

        for request in requests {
            let load = load_index_of(self.setup.plan, request.n);
            let was_pending = is_pending(&request);
            let mut operation = to_operation(self.trial_start, load, request);
            operation.overdue = was_pending && self.drain_end == Some(DrainEnd::StillAnswering);
            operation.needed_drain = if was_pending { needed_drain } else { None };
            self.update_statistics(&operation);
            self.writer.operation(operation)?;
        }
        Ok(())
    }

    /// Records what has finished since the last call.
    fn record_new_results(&mut self) -> tally_history::Result<()> {
        self.record_requests(None)?;
        for sighting in self.world.take_sightings() {
            let record = to_read_record(self.trial_start, sighting);
            self.writer.read(record)?;
        }
        for mut observation in self.world.take_observations() {
            observation.at = tally_model::Instant::from_nanos(self.trial_start.nanos_until(observation.at));
            self.writer.event(&observation)?;
            if !self.faults.is_empty() {
                self.observations.push(observation);
            }
        }
        if let Some(on_event_line) = self.setup.on_event_line {
            for line in self.world.take_lines() {
                on_event_line(&line);
            }
        }
        self.writer.tick()
    }

    fn update_statistics(&mut self, operation: &Operation) {
        self.accepted += u64::from(operation.accepted);
        self.answered += u64::from(operation.done.is_some());
        if let Some(id) = operation.id
            && operation.done.is_some()
        {
            self.answers_to_reread.offer((operation.n, id));
        }
        if !self.faults.is_empty() {
            self.impact.add(operation);
        }
    }

    fn facts(&self, started: Instant, cpu_time_at_start: Duration) -> Facts {
        let (work, usage) = (self.world.work(), self.world.usage());
        Facts {
            trace: self.world.trace_hash(),
            simulated: self.world.now().as_nanos() as f64 / 1e9,
            real: started.elapsed().as_secs_f64(),
            cpu_seconds: thread_cpu_time().saturating_sub(cpu_time_at_start).as_secs_f64(),
            events: work.events,
            turns: work.turns,
            pod_seconds: usage.pod_seconds,
            set_seconds: Facts::by_layer(&usage.set_seconds),
            pod_start: self.setup.costs.pod_start,
            ran_dry: self.world.requests_exhausted(),
            machine: self.setup.calibration.map(|calibration| calibration.costs),
            error: Some(match self.setup.calibration {
                Some(calibration) => SimulationError::Calibrated(calibration.predictions.clone()),
                None if self.setup.platform.scaling.processors.is_some() => SimulationError::ClusterModel,
                None => SimulationError::Uncalibrated,
            }),
        }
    }

    fn finish(mut self, facts: &Facts) -> tally_history::Result<Vec<tally_history::FaultRecord>> {
        let mut records: Vec<_> = std::mem::take(&mut self.faults)
            .into_iter()
            .filter_map(Fault::finish)
            .collect();
        self.impact.explain(&mut records, &self.observations);
        for record in &records {
            self.writer.fault(record)?;
        }
        self.writer.keys(&self.trial_keys())?;
        self.writer.simulation(facts)?;
        self.writer.finish()?;
        Ok(records)
    }
}

/// Whether the platform accepted the request, has not answered it, and still knew its id at the latest poll.
fn is_pending(request: &Request) -> bool {
    request.accepted && request.answer.is_none() && !request.is_forgotten
}

/// The CPU time that this thread has used.
pub fn thread_cpu_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

//! Plays one trial: load, faults and checks at the same time, then a read-back of everything that was acknowledged.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use tally_agents::{AgentGroup, Data, Playing};
use tally_config::{Plan, Program, Service, Share};
use tally_history::{Cause, Contract, FaultRecord, InitialState, LoadContract, Sample, TrialWriter};
use tally_request::{Name, Template};
use tally_trial::{LaneReport, Memory, Stage, TrialError, TrialResult};

use crate::comeback;
use crate::fault;
use crate::lane::Numbers;
use crate::read_back::{Network, Pace, Reader};
use crate::recorder::{Counts, Recorder};
use crate::recovery::{self, Availability};
use crate::running::RunningService;
use crate::sender::{Judged, Sender};

/// Delay between the end of preparation and the first request.
const LEAD: Duration = Duration::from_millis(100);
/// Interval between two memory samples.
const SAMPLES: Duration = Duration::from_millis(200);
/// Time limit for the read-back if the trial was ended early.
const HURRIED: Duration = Duration::from_secs(4);
/// During the load, read-backs run at about the load's rate divided by this.
const SPARING: u32 = 4;

/// Plays a trial on a running service and writes its files.
///
/// # Errors
/// See [`TrialError`].
pub(crate) fn play(
    running: &RunningService,
    service: &Service,
    plan: &Plan,
    loads: Vec<LoadContract>,
    agents: Option<&AgentGroup>,
    writer: TrialWriter,
    stage: &dyn Stage,
) -> Result<TrialResult, TrialError> {
    let folder = writer.directory().to_owned();
    let numbers = Numbers::of(plan);
    let contract = Contract {
        loads,
        initial: initial_state(service),
        clock_uncertainty: agents.map(AgentGroup::clock_uncertainty),
    };
    writer.contract(&contract)?;
    let agents = agents
        .map(AgentGroup::begin)
        .transpose()
        .map_err(TrialError::Setup)?;
    let trial = Trial {
        running,
        service,
        plan,
        stage,
        recorder: Recorder::new(writer),
        loads: contract.loads.iter().map(|load| load.name.as_str()).collect(),
        availability: Mutex::default(),
        hurried: OnceLock::new(),
        start: agents
            .as_ref()
            .map_or_else(|| Instant::now() + LEAD, |agents| agents.zero().start),
        agents,
    };
    if let Some(remote) = &running.remote {
        remote.begin(trial.start, &folder)?;
    }
    let played = trial.run(&numbers);
    let written = trial.recorder.finish();
    let played = played?;
    written?;
    Ok(played)
}

/// What may be assumed about the service's data before the first request.
fn initial_state(service: &Service) -> InitialState {
    let mut names = service
        .programs
        .iter()
        .flat_map(Program::words)
        .flat_map(Template::names);
    if service.programs.is_empty() {
        InitialState::Unknown
    } else if names.any(|name| *name == Name::Folder) {
        InitialState::Empty
    } else {
        InitialState::PresumedEmpty
    }
}

struct Trial<'a> {
    running: &'a RunningService,
    service: &'a Service,
    plan: &'a Plan,
    stage: &'a dyn Stage,
    recorder: Recorder,
    /// The load agents; none if this process sends.
    agents: Option<Playing<'a>>,
    /// The names of the loads.
    loads: Vec<&'a str>,
    /// Collected only if there are faults.
    availability: Mutex<Vec<Availability>>,
    /// When it was first seen that the trial was ended early.
    hurried: OnceLock<Instant>,
    start: Instant,
}

impl Trial<'_> {
    fn now(&self) -> u64 {
        self.start.elapsed().as_nanos() as u64
    }

    fn flush(&self) {
        self.recorder.write(TrialWriter::flush);
    }

    fn run(&self, numbers: &Numbers<'_>) -> Result<TrialResult, TrialError> {
        let (over, sent) = (AtomicBool::new(false), AtomicBool::new(false));
        std::thread::scope(|scope| {
            let (over, sent) = (&over, &sent);
            let sampling = scope.spawn(move || self.sample(over));
            let (healed, faults) = sync_channel(self.plan.faults.len().max(1));
            let injecting = scope.spawn(move || self.inject(&healed));
            let reading_recent = scope.spawn(move || self.read_recent(&faults, sent));
            let (load, lasts) = sync_channel::<()>(0);
            let watching = scope.spawn(move || self.stage.watch(&|| self.flush(), &|| self.now(), &lasts));
            let lanes = self.send(numbers);
            drop(load);
            sent.store(true, Ordering::Release);
            let faults = injecting
                .join()
                .map_err(|_| TrialError::Panicked("the chaos thread"));
            let faults = faults.map(|faults| self.record_faults(faults));
            let recent = reading_recent.join();
            let down = faults.as_ref().ok().and_then(|faults| {
                comeback::stayed_down(self.running, self.service, faults, &|| self.stage.is_ended())
            });
            let read = faults.as_ref().map_or(Ok(()), |faults| self.read_back(faults));
            over.store(true, Ordering::Release);
            let memory = sampling
                .join()
                .map_err(|_| TrialError::Panicked("the sampling thread"));
            watching
                .join()
                .map_err(|_| TrialError::Panicked("the watching thread"))?;
            recent.map_err(|_| TrialError::Panicked("the thread that asks again"))??;
            read?;
            let faults = faults?;
            let programs = self.running.programs.as_ref();
            let mut crashes = programs.map_or_else(Vec::new, |programs| comeback::exits(programs, &faults));
            crashes.extend(down);
            let [member, harness] = memory?;
            Ok(TrialResult {
                faults,
                lanes: lanes?,
                lost: self.agents.as_ref().map_or_else(Vec::new, Playing::lost),
                memory: Memory {
                    control_plane: 0,
                    member,
                    harness,
                },
                crashes,
                ..TrialResult::default()
            })
        })
    }

    /// Sends the load, or receives the reports of the agents that do, until the last request is finished.
    fn send(&self, numbers: &Numbers<'_>) -> Result<Vec<LaneReport>, TrialError> {
        let is_ended = |started| {
            self.tell("load", started);
            self.stage.is_ended()
        };
        let Some(agents) = &self.agents else {
            let sender = Sender {
                service: self.service,
                plan: self.plan,
                numbers,
                questions: &self.running.questions,
                options: self.running.options(),
                share: Share::ALL,
                start: self.start,
                tell: &|judged| self.hear(judged),
            };
            return sender.send(&is_ended);
        };
        let limits = self.running.options().limits;
        let record = |data: &Data| {
            // Reading back during the load gets what the agents leave of `max_rate`.
            limits.count_request();
            serde_json::from_slice(&data.body)
                .map(|judged| self.hear(judged))
                .is_ok()
        };
        let over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| agents.hear(&record, &over));
            scope.spawn(|| agents.end(&|| is_ended(0), &over));
            let reports = agents.reports();
            over.store(true, Ordering::Release);
            Ok(reports)
        })
    }

    fn hear(&self, judged: Judged) {
        if !self.plan.faults.is_empty() {
            let mut availability = self.availability.lock().unwrap_or_else(PoisonError::into_inner);
            availability.extend(Availability::of(&judged.record));
        }
        self.recorder
            .request(judged.which, judged.record, judged.captured);
    }

    /// Adds the times of recovery to the faults, and writes them.
    fn record_faults(&self, mut faults: Vec<FaultRecord>) -> Vec<FaultRecord> {
        let mut requests =
            std::mem::take(&mut *self.availability.lock().unwrap_or_else(PoisonError::into_inner));
        recovery::explain(&mut faults, &mut requests, &self.loads);
        for fault in &faults {
            self.recorder.write(|writer| writer.fault(fault));
        }
        faults
    }

    /// Plays the faults, and sends each to `healed` when it is over.
    fn inject(&self, healed: &SyncSender<FaultRecord>) -> Vec<FaultRecord> {
        self.stage.before_faults(&|| self.flush(), &|| self.now());
        let called_off = || self.stage.is_ended();
        let tell = |fault: &FaultRecord| {
            self.stage.over(fault);
            // The read-back thread may have failed; that is reported at the end.
            let _ = healed.send(fault.clone());
        };
        let running = self.running;
        let own = fault::ServiceFaults {
            programs: running.programs.as_ref(),
            routes: &running.ways,
            commands: &running.commands,
            logs: &running.logs,
            probe: running.probe(),
            restart_limit: running.restart_limit,
        };
        let remote = running.remote.as_ref();
        let on = remote.map_or_else(|| own.capabilities(), |remote| remote.capabilities());
        let cx = tally_core::Silent(|| self.now(), called_off);
        tally_core::run_faults(&self.plan.fault_specs(), &on, self.start, &cx, &tell)
    }

    /// After each of `faults`, reads back the latest acknowledged requests until the next fault begins or the load is `sent`. The
    /// rate is low because the load is being measured; everything is read back after the load.
    fn read_recent(&self, faults: &Receiver<FaultRecord>, sent: &AtomicBool) -> Result<(), TrialError> {
        let (mut healed, network) = (Vec::new(), self.network());
        while let Ok(fault) = faults.recv() {
            healed.push(fault);
            let now = self.now();
            let (begun, later): (Vec<u64>, Vec<u64>) = self
                .plan
                .faults
                .iter()
                .map(|fault| fault.start)
                .partition(|start| *start <= now);
            let next = later.into_iter().min().unwrap_or(u64::MAX);
            let is_over = || sent.load(Ordering::Acquire) || self.stage.is_ended() || self.now() >= next;
            // While another fault is active, missing data cannot be distinguished from unreachable data.
            if begun.len() > healed.len() || is_over() {
                continue;
            }
            let asked = self.recorder.counts().sent.clamp(1, u64::from(u32::MAX)) as u32;
            let pace = Pace {
                readers: 1,
                think: self.start.elapsed() / asked * SPARING,
            };
            self.reader(&network, &healed, &is_over).read_recent(pace)?;
        }
        Ok(())
    }

    /// Reads back every acknowledged write.
    fn read_back(&self, faults: &[FaultRecord]) -> Result<(), TrialError> {
        let is_ended =
            || self.stage.is_ended() && self.hurried.get_or_init(Instant::now).elapsed() >= HURRIED;
        let progress = |done, all| self.tell(&format!("read back {done} of {all},"), 0);
        self.reader(&self.network(), faults, &is_ended)
            .read_all(self.plan.phases.drain, &progress)
    }

    const fn network(&self) -> Network<'_> {
        Network {
            running: self.running,
            start: self.start,
        }
    }

    fn reader<'a>(
        &'a self,
        network: &'a Network<'a>,
        faults: &'a [FaultRecord],
        is_ended: &'a dyn Fn() -> bool,
    ) -> Reader<'a> {
        Reader {
            loads: &self.running.questions,
            recorder: &self.recorder,
            faults,
            transport: network,
            is_ended,
        }
    }

    /// Shows the progress; `started` counts requests in flight too, if this process sends them.
    fn tell(&self, phase: &str, started: u64) {
        let seconds = self.start.elapsed().as_secs_f64();
        let Counts {
            sent,
            succeeded,
            failures,
        } = self.recorder.counts();
        let mut line = format!(
            "{phase} {seconds:.0} s  sent {}  ok {succeeded}",
            sent.max(started)
        );
        if started > sent {
            line += &format!("  in flight {}", started - sent);
        }
        for (cause, count) in failures {
            let prefix = if cause == Cause::Status { "error " } else { "" };
            line += &format!("  {prefix}{} {count}", cause.label());
        }
        self.stage.tick(&line);
    }

    /// Samples memory until `over` is set, and once more then; returns the peaks.
    fn sample(&self, over: &AtomicBool) -> [u64; 2] {
        let mut most = [0; 2];
        loop {
            let last = over.load(Ordering::Acquire);
            let programs = self.running.programs.as_ref();
            let states = programs.map_or_else(Vec::new, tally_programs::Programs::states);
            let largest = states
                .iter()
                .map(|state| state.resident)
                .max()
                .unwrap_or_default();
            let own = tally_supervisor::own_resident_bytes();
            most = [most[0].max(largest), most[1].max(own)];
            let sample = Sample {
                at: self.now(),
                rss: [largest, 0, own],
                ..Sample::default()
            };
            self.recorder.write(|writer| writer.sample(&sample));
            self.recorder.write(TrialWriter::tick);
            if last {
                return most;
            }
            std::thread::sleep(SAMPLES);
        }
    }
}

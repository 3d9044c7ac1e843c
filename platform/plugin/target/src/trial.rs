//! Plays one trial: a platform, the load and its faults, and the record of everything.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use tally_agents::{AgentGroup, TrialStart};
use tally_clients::LoadError;
use tally_config::{Plan, Share};
use tally_history::{FaultRecord, TrialWriter};
use tally_model::PlatformConfig;
use tally_trial::{LaneReport, Memory, Stage, TrialError, TrialResult};

use super::driver::{Listener, LoadDriver};
use super::events::in_trial_time;
use super::fault;
use super::gateway::Answer;
use super::lanes::Address;
use super::missed::{Missed, Wakeups};
use super::patience::{DrainDeadline, Over};
use super::recorder::Recorder;
use super::rereads::Rereader;
use super::sampler::Sampler;
use super::senders::{LocalSenders, Senders};
use super::world::World;

/// Polling interval during the drain.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long answers are waited for after an interrupt.
const INTERRUPTED: Duration = Duration::from_secs(2);
/// How often missing answers are asked for while the stream is quiet.
const REREAD: Duration = Duration::from_secs(1);

/// What a trial is made of.
pub(super) struct Setup<'a> {
    pub(super) number: u32,
    pub(super) plan: Arc<Plan>,
    pub(super) platform: &'a PlatformConfig,
    pub(super) world: &'a dyn World,
    pub(super) tag: String,
    pub(super) stage: &'a dyn Stage,
    /// The load agents; none if this process sends.
    pub(super) group: Option<AgentGroup>,
}

/// Plays the trial and writes its files.
///
/// `tend` is called repeatedly on this thread; messages that it returns are shown.
pub(super) fn play(
    setup: &Setup<'_>,
    writer: TrialWriter,
    tend: &mut dyn FnMut() -> Option<String>,
) -> Result<TrialResult, TrialError> {
    let address = Address {
        target: setup.world.http(),
        tag: setup.tag.clone(),
        trial: setup.number,
        agents: setup.group.as_ref().map_or(0, AgentGroup::count),
    };
    let driver = LoadDriver::new(&setup.plan, &address, Share::ALL).map_err(LoadError::from)?;
    let recorder = Recorder::new(writer, driver.lookup(), !setup.plan.faults.is_empty());
    let senders: Box<dyn Senders + '_> = match &setup.group {
        Some(group) => Box::new(group.begin().map_err(TrialError::Setup)?),
        None => Box::new(LocalSenders::begin(driver).map_err(TrialError::Setup)?),
    };
    let zero = senders.zero();
    let (missed, wakeups) = Missed::new();
    let playing = Playing {
        setup,
        address: &address,
        recorder: &recorder,
        senders: senders.as_ref(),
        zero,
        missed,
        hurried: OnceLock::new(),
    };
    let (lanes, memory, mut faults) = match playing.run(wakeups, tend) {
        Ok(seen) => seen,
        Err(broken) => {
            // The record so far can still be judged, and the error explains the rest.
            let _ = recorder.finish().and_then(TrialWriter::finish);
            return Err(broken);
        }
    };
    let dropped = playing.missed.dropped();
    let lost = senders.lost();
    let observations = in_trial_time(setup.world.observations(), zero.wall);
    fault::explain(&mut faults, &observations, &recorder.answered());
    for observation in &observations {
        recorder.write(|writer| writer.event(observation));
    }
    for fault in &faults {
        recorder.write(|writer| writer.fault(fault));
    }
    let autoscalers = setup.world.autoscalers(zero.wall);
    if !autoscalers.is_empty() {
        recorder.write(|writer| writer.autoscalers(&autoscalers));
    }
    recorder.finish()?.finish()?;
    Ok(TrialResult {
        faults,
        lanes,
        memory,
        lost,
        dropped,
        ..TrialResult::default()
    })
}

struct Playing<'a> {
    setup: &'a Setup<'a>,
    address: &'a Address,
    recorder: &'a Recorder,
    senders: &'a dyn Senders,
    zero: TrialStart,
    missed: Missed,
    /// When the interrupt was first seen.
    hurried: OnceLock<Instant>,
}

impl Listener for Playing<'_> {
    fn sent(&self, sent: &tally_clients::Sent) {
        self.recorder.sent(sent);
    }

    fn answer(&self, answer: &Answer) {
        self.recorder.answer(answer);
    }

    fn missed(&self, dropped: u64) {
        self.missed.tell(dropped);
    }
}

type Seen = (Vec<LaneReport>, Memory, Vec<FaultRecord>);

impl Playing<'_> {
    fn now(&self) -> u64 {
        self.zero.start.elapsed().as_nanos() as u64
    }

    /// Flushes the record to disk.
    fn flush(&self) {
        self.recorder.write(TrialWriter::flush);
    }

    /// Whether the trial was ended early, so that no more requests or faults start.
    fn is_ended(&self) -> bool {
        self.setup.stage.is_ended()
    }

    /// Whether the early end is long enough ago to stop asking for answers.
    fn is_hurried(&self) -> bool {
        self.is_ended() && self.hurried.get_or_init(Instant::now).elapsed() >= 2 * INTERRUPTED
    }

    fn ask_for_missed(&self, wakeups: Wakeups) {
        let hurried = || self.is_hurried();
        let mut rereader = Rereader::new(self.address.target, self.recorder, self.zero.start, &hurried);
        wakeups.each(|| drop(rereader.outstanding()));
    }

    /// Runs load, faults, answers and samples at the same time, and then the drain.
    fn run(&self, wakeups: Wakeups, tend: &mut dyn FnMut() -> Option<String>) -> Result<Seen, TrialError> {
        let stage = self.setup.stage;
        let over = AtomicBool::new(false);
        let is_over = || over.load(Ordering::Acquire);
        std::thread::scope(|scope| {
            let start = self.zero.start;
            let sampler = Sampler::new(self.setup.world, self.setup.platform, self.recorder, start);
            let sampling = scope.spawn(move || sampler.run(&is_over));
            let ended = &over;
            let asking = scope.spawn(move || self.ask_for_missed(wakeups));
            let hearing = scope.spawn(move || self.senders.hear(self, ended));
            let breaking = scope.spawn(|| self.break_things());
            let ending = scope.spawn(move || {
                self.senders.end(&|| self.is_ended(), ended);
            });
            let (load, sent) = sync_channel::<()>(0);
            let watching = scope.spawn(move || stage.watch(&|| self.flush(), &|| self.now(), &sent));
            let sending = scope.spawn(move || self.senders.send(self));
            while !sending.is_finished() {
                self.tell("load");
                if let Some(text) = tend() {
                    stage.event(&text);
                }
                std::thread::sleep(POLL_INTERVAL);
            }
            let crashed = |_| Err(TrialError::Panicked("the sending thread"));
            let reports = sending.join().unwrap_or_else(crashed);
            drop(load);
            let _ = watching.join();
            stage.step("load sent");
            let faults = breaking
                .join()
                .map_err(|_| TrialError::Panicked("the chaos thread"));
            self.drain(tend);
            over.store(true, Ordering::Release);
            let heard = hearing.join();
            self.missed.close();
            let asked = asking.join();
            heard
                .and(asked)
                .map_err(|_| TrialError::Panicked("a thread that hears answers"))?;
            ending
                .join()
                .map_err(|_| TrialError::Panicked("the thread that ends the load"))?;
            let memory = sampling
                .join()
                .map_err(|_| TrialError::Panicked("the sampling thread"))?;
            Ok((reports?, memory, faults?))
        })
    }

    fn break_things(&self) -> Vec<FaultRecord> {
        let stage = self.setup.stage;
        stage.before_faults(&|| self.flush(), &|| self.now());
        if self.is_ended() {
            return Vec::new();
        }
        let on = self.setup.world.capabilities(self.setup.platform);
        let cx = tally_core::Silent(|| self.now(), || self.is_ended());
        let faults = self.setup.plan.fault_specs();
        tally_core::run_faults(&faults, &on, self.zero.start, &cx, &|record| stage.over(record))
    }

    /// Waits until every accepted request is answered, or as long as [`DrainDeadline`] allows.
    fn drain(&self, tend: &mut dyn FnMut() -> Option<String>) {
        let stage = self.setup.stage;
        let drain = self.setup.plan.phases.drain;
        let mut patience = DrainDeadline::new(Instant::now(), drain, &self.setup.platform.timing);
        let mut end = None;
        let hurried = || self.is_hurried();
        let mut rereader = Rereader::new(self.address.target, self.recorder, self.zero.start, &hurried);
        if !self.is_ended() {
            rereader.unresolved(self.address);
        }
        let mut next = Instant::now() + REREAD;
        while !self.recorder.outstanding().is_empty() {
            if self.is_ended() {
                patience.shorten(Instant::now(), INTERRUPTED.min(drain));
            }
            end = patience.over(Instant::now(), self.recorder.counts().answered);
            if end.is_some() {
                break;
            }
            if Instant::now() >= next {
                rereader.some_outstanding();
                next = Instant::now() + REREAD;
            }
            self.tell("drain");
            if let Some(text) = tend() {
                stage.event(&text);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        let pending = rereader.outstanding();
        if end == Some(Over::StillAnswering) {
            self.recorder.overdue(&pending);
        }
        rereader.sample();
        let counts = self.recorder.counts();
        stage.step(&format!(
            "drained: {} of {} accepted answered",
            counts.answered, counts.accepted
        ));
    }

    fn tell(&self, phase: &str) {
        let counts = self.recorder.counts();
        self.setup.stage.tick(&format!(
            "{phase} {:.0} s  sent {}  accepted {}  answered {}  refused {}",
            self.zero.start.elapsed().as_secs_f64(),
            counts.sent,
            counts.accepted,
            counts.answered,
            counts.refused
        ));
    }
}

//! The platform's load. It is asynchronous: a request is accepted at once, and its answer arrives on a stream.
//!
//! The stream can miss answers, so outstanding requests are also reread. After the last request, the drain waits for
//! the remaining answers, and marks the requests that are merely late so that they do not count as lost.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use tally_agents::Data;
use tally_clients::LoadError;
use tally_config::Share;
use tally_core::Context as _;
use tally_history::FaultRecord;
use tally_model::{Layer, Operation};
use tally_platform_config::{PlatformExperiment, calls_functions, on_demand_layers_in_use};
use tally_platform_history::{AnswerMasker, Oracle, PlatformWriter as _, TrialKeys};
use tally_trial::{LaneReport, Load, Trial, TrialError, TrialStart};

use crate::drain_deadline::{DrainDeadline, DrainEnd};
use crate::driver::{Event, LoadDriver, Subscription};
use crate::fault;
use crate::lanes::Address;
use crate::missed::Missed;
use crate::pending_work::PendingWork;
use crate::recorder::Recorder;
use crate::rereads::{Rereader, Unanswered};
use crate::running_time::RunningTime;
use crate::world::World;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long to wait for answers once the trial is cancelled. Rereading ends after twice this time.
const CANCELLATION_GRACE: Duration = Duration::from_secs(2);
/// How often missing answers are requested during the drain.
const REREAD_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct PlatformLoad<'a> {
    trial: &'a Trial<'a>,
    world: &'a dyn World,
    driver: LoadDriver,
    recorder: Recorder,
    /// Reports that the stream has missed answers, which trigger a reread.
    missed: Missed,
    /// Whether any load calls a function.
    has_calls: bool,
    /// The answer stream, from `connect` until `listen` takes it. `None` if agents receive the answers.
    subscription: Mutex<Option<Subscription>>,
    /// Fetches the keys of all sets so far.
    pub(crate) current_keys: Box<dyn Fn() -> TrialKeys + Sync + 'a>,
}

impl<'a> PlatformLoad<'a> {
    pub(crate) fn new(
        trial: &'a Trial<'a>,
        world: &'a dyn World,
        oracle: &Oracle,
        current_keys: impl Fn() -> TrialKeys + Sync + 'a,
    ) -> Result<Self, TrialError> {
        let address = Address {
            target: world.http(),
            tag: trial.tag(),
            trial: trial.number,
            agent_count: trial.agents.map_or(0, |agents| agents.count),
        };
        let driver = LoadDriver::new(trial.plan, address, Share::ALL).map_err(LoadError::from)?;
        let has_faults = !trial.plan.faults.is_empty();
        let impact = has_faults.then(|| fault::Impact::new(trial.experiment.promises(trial.plan)));
        let writer = trial.writer()?;
        let masker = AnswerMasker::new(oracle, &writer.directory());
        Ok(Self {
            recorder: Recorder::new(writer.clone(), driver.lookup(), impact).with_masker(masker),
            current_keys: Box::new(current_keys),
            trial,
            world,
            driver,
            missed: Missed::new(),
            has_calls: calls_functions(trial.experiment),
            subscription: Mutex::default(),
        })
    }

    /// Starts the workers of on-demand `layers` at the moment when the first request is due.
    fn activate(&self, layers: &[Layer]) {
        let trial = self.trial;
        let first = trial.plan.schedule.iter().next();
        // The requests of closed loads are not in the schedule, so with any of those it activates at once.
        let due = match first {
            Some(request) if trial.plan.closed.is_empty() => request.due,
            _ => 0,
        };
        while trial.now() < due && !trial.is_cancelled() {
            std::thread::sleep(POLL_INTERVAL.min(Duration::from_nanos(due.saturating_sub(trial.now()))));
        }

        if let Err(problem) = self.world.activate(layers) {
            trial.event(&problem.to_string());
        }
    }

    /// A wait for missing answers, from the start of a [`RunningTime`].
    pub(crate) fn drain_deadline(&self) -> DrainDeadline {
        let slowest_operation = if self.has_calls {
            Operation::Call
        } else {
            Operation::Add
        };
        let platform = self.trial.experiment.platform();
        let timing = platform.timing_of(platform.layer_of(slowest_operation));
        DrainDeadline::new(tally_model::Instant::ZERO, self.trial.plan.phases.drain, &timing)
    }

    /// Writes the platform's events, shifted to trial time, and uses them to add detection and recovery to `faults`.
    pub(crate) fn complete_with(&self, faults: &mut [FaultRecord], http: Option<fault::HttpTraffic>) {
        let trial = self.trial;
        let trial_start = trial.start().unix_ns;
        self.world.catch_up();
        let mut observations = self.world.observations();
        for observation in &mut observations {
            observation.at =
                tally_model::Instant::from_nanos(observation.at.as_nanos().saturating_sub(trial_start));
        }
        observations.sort_by_key(|observation| observation.at);
        if let Some(impact) = self.recorder.take_impact() {
            match http {
                Some(http) => impact.explain_with_http(faults, &observations, &http),
                None => impact.explain(faults, &observations),
            }
        }
        for observation in &observations {
            trial.write(|writer| writer.event(observation));
        }
        let autoscalers = self.world.autoscalers(trial_start);
        if !autoscalers.is_empty() {
            trial.write(|writer| writer.autoscalers(&autoscalers));
        }
        self.recorder.finish();
        // Samples may have missed the newest sets, and every audit needs them.
        let keys = (self.current_keys)();
        if let Some(masker) = self.recorder.take_masker().filter(AnswerMasker::has_masked_tasks) {
            trial.status("auditing the answers that contain a secret");
            let audit = masker.audit(&keys);
            trial.write(|writer| writer.masked_audit(&audit?));
        }
    }

    fn record(&self, event: Event) {
        match event {
            Event::Sent(sent) => self.recorder.record_sent(&sent),
            Event::Answer(answer) => self.recorder.record_delivery(&answer),
            Event::Missed(dropped) => self.missed.report(dropped),
        }
    }
}

impl Load for PlatformLoad<'_> {
    fn connect(&mut self) -> Result<TrialStart, TrialError> {
        let (start, subscription) = self.driver.connect().map_err(TrialError::Setup)?;
        self.subscription = Mutex::new(Some(subscription));
        Ok(start)
    }

    fn send(&self) -> Result<Vec<LaneReport>, TrialError> {
        let record = |event| self.record(event);
        self.driver.send(self.trial.start(), self.trial, &record)
    }

    fn on_agent_data(&self, data: &Data) -> bool {
        Event::decode(data).map(|event| self.record(event)).is_some()
    }

    /// Rereads missed answers on another thread, because more arrive meanwhile.
    fn listen(&self, drained: &AtomicBool) -> Result<(), TrialError> {
        let subscription = (self.subscription.lock().unwrap_or_else(PoisonError::into_inner)).take();
        std::thread::scope(|scope| {
            if let Some((stream, answers)) = subscription {
                scope.spawn(move || {
                    self.driver.listen(&answers, drained, &|event| self.record(event));
                    // Moves the stream into this thread, which keeps it open until here.
                    drop(stream);
                });
            }
            let layers = on_demand_layers_in_use(self.trial.experiment);
            if !layers.is_empty() {
                scope.spawn(move || self.activate(&layers));
            }

            let cx = self.trial.with_grace(2 * CANCELLATION_GRACE);
            let mut rereader = Rereader::new(self.world.http(), &self.recorder, &cx);
            while !drained.load(Ordering::Acquire) {
                if self.missed.wait(POLL_INTERVAL) {
                    rereader.read_outstanding();
                }
            }
        });
        Ok(())
    }

    fn counts(&self) -> String {
        let counts = self.recorder.counts();
        format!(
            "sent {}  accepted {}  answered {}  refused {}",
            counts.sent, counts.accepted, counts.answered, counts.refused
        )
    }

    fn figures(&self) -> tally_trial::Figures {
        let counts = self.recorder.counts();
        tally_trial::Figures {
            sent: counts.sent,
            ok: counts.answered,
            errors: counts.refused,
            in_flight: counts.accepted.saturating_sub(counts.answered),
            ..Default::default()
        }
    }

    /// Waits until every accepted request is answered, or as long as [`DrainDeadline`] allows.
    fn drain(&self) {
        let trial = self.trial;
        let planned_drain = trial.plan.phases.drain;
        let clock = RunningTime::start();
        let now = || clock.now();
        let platform = trial.experiment.platform();
        let mut deadline = self.drain_deadline();

        let cx = trial.with_grace(2 * CANCELLATION_GRACE);
        let mut rereader = Rereader::new(self.world.http(), &self.recorder, &cx);
        if !trial.is_cancelled() {
            rereader.resubmit_unresolved(&self.driver.address);
        }

        let mut end_reason = None;
        let mut next_reread = Instant::now() + REREAD_INTERVAL;
        while !self.recorder.outstanding().is_empty() {
            if trial.is_cancelled() {
                deadline.shorten(now(), CANCELLATION_GRACE.min(planned_drain));
            }
            end_reason = deadline.advance(now(), self.recorder.counts().answered);
            if end_reason.is_some() {
                break;
            }
            if Instant::now() >= next_reread {
                rereader.read_next_batch();
                next_reread = Instant::now() + REREAD_INTERVAL;
            }
            std::thread::sleep(POLL_INTERVAL);
        }

        let Unanswered { pending, unread } = rereader.read_outstanding();
        self.recorder
            .for_each_open(&unread, |request| request.unread = true);
        if end_reason == Some(DrainEnd::StillAnswering) {
            // Answers were still arriving, so the remaining requests are late rather than lost.
            self.recorder
                .for_each_open(&pending, |request| request.overdue = true);
        } else {
            // If the service times of the pending requests explain the silence, record how long a drain they need.
            let mut work = PendingWork::default();
            self.recorder
                .for_each_open(&pending, |request| work.include(platform, &request.expression));
            self.recorder.for_each_open(&pending, |request| {
                request.needed_drain = deadline.needed_drain_seconds(work);
            });
        }
        rereader.reread_sample();

        let counts = self.recorder.counts();
        trial.step(&format!(
            "drained: {} of {} accepted answered",
            counts.answered, counts.accepted
        ));
    }

    fn complete(&self, faults: &mut [FaultRecord]) {
        self.complete_with(faults, None);
    }

    fn warnings(&self) -> Vec<(String, String)> {
        match self.missed.dropped() {
            0 => Vec::new(),
            dropped => vec![(
                format!(
                    "{dropped} answer(s) did not fit in the gateway's stream and were fetched later, so their latencies are too long"
                ),
                "lower the rate: the harness did not keep up".into(),
            )],
        }
    }
}

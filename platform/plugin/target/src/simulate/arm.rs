//! Runs one policy on one plan in virtual time and keeps the results in memory, for comparisons of policies.
//!
//! The policy decides how many sets each layer has. It is scored by comparing that supply with the demand: the fewest
//! sets that would have met the latency objective.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::{DrainDeadline, DrainEnd, PendingWork};
use tally_base::nanos;
use tally_config::Plan;
use tally_history::{InvalidReason, TrialValidity};
use tally_model::{ByLayer, CertifiedTask, Layer, Observation, Outcome, PlatformConfig, SetId, Step, Suite};
use tally_platform_history::Oracle;
use tally_platform_history::elasticity::{Criteria, LayerTrace, Scores, ServedTask, StepCurve};
use tally_roles::worker::service_time;
use tally_simulated::{Costs, Request, World};

use super::record::TrialStart;
use super::start::{SETTLE_TIMEOUT, StartError, start_platform, world_options};
use super::timeline::timeline;

/// Windows in which the objective is evaluated.
const OBJECTIVE_WINDOW: Duration = Duration::from_secs(5);
/// Virtual time between two collections of finished requests.
const COLLECT_INTERVAL: Duration = Duration::from_secs(1);
/// The time of a task besides waiting and computing: a few messages and commits.
const TASK_OVERHEAD: Duration = Duration::from_millis(10);

/// A plan with its expected outcomes.
#[derive(Debug)]
pub struct Scenario {
    plan: Arc<Plan>,
    /// The outcome of each request in the plan's schedule, by request number.
    expected: Vec<Outcome>,
    oracle: Oracle,
}

/// The result of running one policy.
#[derive(Debug)]
pub struct PolicyResult {
    /// The combined scores of all layers that had tasks.
    pub scores: Scores,
    /// The number of ready sets in all layers over time, since the start of the plan.
    pub supply: StepCurve,
    /// The fewest sets that would have been enough.
    pub demand: StepCurve,
    /// Requests that were accepted and have no answer.
    pub unanswered: u64,
    /// Those of them that the platform was still working on.
    pub overdue: u64,
    /// Answers that are not those of the reference evaluation.
    pub wrong: u64,
    /// Requests that were not accepted.
    pub refused: u64,
    /// Requests that ended with an error that is not about arithmetic, such as their deadline.
    pub failed: u64,
    /// Why the scores are invalid, if they are.
    pub invalid_reason: Option<String>,
    /// Number of simulation events.
    pub events: u64,
    /// Wall-clock seconds.
    pub wall_seconds: f64,
    /// Seconds of virtual time.
    pub simulated_seconds: f64,
}

impl Scenario {
    /// Evaluates every request of the plan as the checker does.
    pub fn new(plan: Plan, oracle: Oracle) -> Self {
        let expected = plan
            .schedule
            .iter()
            .map(|planned| oracle.evaluate(planned.payload));
        Self {
            expected: expected.collect(),
            plan: Arc::new(plan),
            oracle,
        }
    }

    /// Whether anything is due in the measure phase.
    fn has_load_in_measure_phase(&self) -> bool {
        let measure = self.plan.measure_start()..self.plan.measure_end();
        !self.plan.closed.is_empty()
            || self
                .plan
                .schedule
                .iter()
                .any(|planned| measure.contains(&planned.due))
    }

    /// Runs the plan on a platform.
    ///
    /// # Errors
    /// The platform did not start, or its configuration cannot be simulated.
    pub fn simulate(&self, platform: &PlatformConfig, costs: Costs) -> Result<PolicyResult, StartError> {
        let started = Instant::now();
        let plan = &self.plan;
        // Certificates are not used here, so real signatures are not computed; their cost in virtual time stays.
        let platform = &PlatformConfig {
            suite: Suite::Simulation,
            ..platform.clone()
        };
        let mut world = start_platform(world_options(plan, platform, &[], costs))?;
        let trial_start = TrialStart(world.now());
        world.submit_timeline(timeline(plan, "arm"));
        let mut samples = ArmSamples::new(self, platform, trial_start);
        // Waits longer than the plan's drain, to distinguish late answers from lost ones.
        let end = plan.end().saturating_add(nanos(SETTLE_TIMEOUT));
        while trial_start.nanos_until(world.now()) < end {
            world.advance(COLLECT_INTERVAL);
            samples.collect_from(&mut world);
            let is_load_over = trial_start.nanos_until(world.now()) >= plan.measure_end();
            if is_load_over && world.open_requests() == 0 && !world.has_more_requests() {
                break;
            }
        }
        world.abandon_open_requests();
        samples.collect_from(&mut world);
        let validity = TrialValidity::with(
            world
                .requests_exhausted()
                .then_some(InvalidReason::NoMoreRequests),
        );

        // After a long enough silence, pending requests count as lost rather than overdue.
        let mut deadline = DrainDeadline::new(samples.last_answer, plan.phases.drain, &platform.timing);
        let are_pending_lost = deadline.advance(world.now(), 0) == Some(DrainEnd::Idle)
            && deadline.needed_drain_seconds(samples.pending_work).is_none();

        let scored = samples.score();
        Ok(PolicyResult {
            overdue: if are_pending_lost { 0 } else { scored.overdue },
            invalid_reason: validity.reason().or_else(|| scored.invalid_reason.clone()),
            events: world.work().events,
            wall_seconds: started.elapsed().as_secs_f64(),
            simulated_seconds: world.now().as_nanos() as f64 / 1e9,
            ..scored
        })
    }
}

/// The measurements collected while one policy runs.
struct ArmSamples<'a> {
    scenario: &'a Scenario,
    platform: &'a PlatformConfig,
    trial_start: TrialStart,
    tasks: ByLayer<Vec<ServedTask>>,
    observations: Vec<Observation>,
    unanswered: u64,
    /// The unanswered requests that the platform still knows.
    pending: u64,
    pending_work: PendingWork,
    last_answer: tally_model::Instant,
    wrong: u64,
    refused: u64,
    failed: u64,
}

impl<'a> ArmSamples<'a> {
    fn new(scenario: &'a Scenario, platform: &'a PlatformConfig, trial_start: TrialStart) -> Self {
        Self {
            scenario,
            platform,
            trial_start,
            tasks: ByLayer::default(),
            observations: Vec::new(),
            unanswered: 0,
            pending: 0,
            pending_work: PendingWork::default(),
            last_answer: trial_start.0,
            wrong: 0,
            refused: 0,
            failed: 0,
        }
    }

    fn collect_from(&mut self, world: &mut World) {
        for request in world.take_finished() {
            self.record_request(&request);
        }
        // Other observations are not used, and there are many.
        let reported = world.take_observations().into_iter();
        self.observations.extend(reported.filter(|observation| {
            LIFECYCLE_STEPS.contains(&observation.step) || observation.step == Step::Decision
        }));
    }

    fn record_request(&mut self, request: &Request) {
        self.refused += u64::from(!request.accepted);
        let Some(answer) = &request.answer else {
            self.unanswered += u64::from(request.accepted);
            if request.accepted && !request.is_forgotten {
                self.pending += 1;
                self.pending_work.include(self.platform, &request.expression);
            }
            return;
        };
        self.last_answer = request.answered_at.unwrap_or(self.last_answer);

        // The requests of closed loops are not in the schedule, so they are evaluated now.
        let precomputed = usize::try_from(request.n)
            .ok()
            .and_then(|n| self.scenario.expected.get(n));
        let is_correct = match precomputed {
            Some(expected) => *expected == answer.outcome,
            None => self.scenario.oracle.evaluate(&request.expression) == answer.outcome,
        };
        // Requests that ended with other errors (too late, too busy) have no answer, but are not wrong.
        match &answer.outcome {
            Outcome::Error(failure) if !failure.is_deterministic() => self.failed += 1,
            _ => self.wrong += u64::from(!is_correct),
        }
        let work_key = self
            .scenario
            .plan
            .schedule
            .get(request.n)
            .map_or(0, |planned| planned.seed);
        for task in &answer.tasks {
            self.record_task(task, work_key);
        }
    }

    fn record_task(&mut self, task: &CertifiedTask, work_key: u64) {
        let duration = service_time(self.platform, &task.job, work_key);
        self.tasks[self.platform.layer_of_job(&task.job)].push(ServedTask {
            ready_at: self.trial_start.nanos_until(task.ready),
            service_time: duration.map_or(0, nanos),
            response_time: nanos(task.done.since(task.ready)),
        });
    }

    fn score(mut self) -> PolicyResult {
        let criteria = Criteria {
            objective: nanos(self.platform.scaling.objective),
            window: nanos(OBJECTIVE_WINDOW),
            overhead: nanos(TASK_OVERHEAD),
            max_sets: self.platform.bounds.max,
            slots: self.platform.slots,
        };
        let layers = self.take_layer_traces();
        let demands: Vec<StepCurve> = layers.iter().map(|layer| layer.demand(&criteria)).collect();
        let scored = layers.iter().zip(&demands);
        let scores: Vec<Scores> = scored
            .map(|(layer, demand)| Scores::with_demand(layer, demand, &criteria))
            .collect();
        PolicyResult {
            invalid_reason: (!self.scenario.has_load_in_measure_phase())
                .then(|| "no request was due".to_owned()),
            scores: Scores::combine(&scores),
            supply: StepCurve::sum(layers.iter().map(|layer| &layer.supply)),
            demand: StepCurve::sum(demands.iter()),
            unanswered: self.unanswered,
            overdue: self.pending,
            wrong: self.wrong,
            refused: self.refused,
            failed: self.failed,
            // `simulate` fills in these three.
            events: 0,
            wall_seconds: 0.0,
            simulated_seconds: 0.0,
        }
    }

    /// The layers that had tasks, scored over the measure phase.
    fn take_layer_traces(&mut self) -> Vec<LayerTrace> {
        let plan = &self.scenario.plan;
        let mut layers = Vec::new();
        for layer in self.platform.layers() {
            let mut tasks = std::mem::take(&mut self.tasks[layer]);
            if tasks.is_empty() {
                continue;
            }
            tasks.sort_unstable_by_key(|task| task.ready_at);
            layers.push(LayerTrace {
                tasks,
                supply: self.set_count_curve(layer, Step::SetReady, &[Step::DrainStarted, Step::SetDeleted]),
                // A set exists from the moment at which the cluster accepts the call to create it.
                existing: self.set_count_curve(layer, Step::CallAccepted, &[Step::SetDeleted]),
                desired: self.desired_sets_curve(layer),
                scored_interval: (plan.measure_start(), plan.measure_end()),
            });
        }
        layers
    }

    /// Events of a layer with their times; those before the start of the plan are moved to it.
    fn layer_events(&self, layer: Layer) -> impl Iterator<Item = (u64, &Observation)> {
        let events = self
            .observations
            .iter()
            .filter(move |observation| observation.operation == Some(layer));
        events.map(|observation| (self.trial_start.nanos_until(observation.at), observation))
    }

    /// The number of sets between their first `begin` and their first event in `ends`, over time.
    fn set_count_curve(&self, layer: Layer, begin: Step, ends: &[Step]) -> StepCurve {
        let mut lifetimes: BTreeMap<SetId, (Option<u64>, Option<u64>)> = BTreeMap::new();
        for (time, observation) in self.layer_events(layer) {
            let Some(set) = observation.set else { continue };
            let (began_at, ended_at) = lifetimes.entry(set).or_default();
            if observation.step == begin {
                began_at.get_or_insert(time);
            } else if ends.contains(&observation.step) {
                ended_at.get_or_insert(time);
            }
        }
        let mut changes: Vec<(u64, f64)> = Vec::new();
        for (began_at, ended_at) in lifetimes.into_values() {
            let Some(began_at) = began_at else { continue };
            changes.push((began_at, 1.0));
            if let Some(ended_at) = ended_at {
                changes.push((ended_at, -1.0));
            }
        }
        changes.sort_by_key(|(time, _)| *time);
        let mut count = 0.0;
        let running_total = |(time, change): (u64, f64)| {
            count += change;
            (time, count)
        };
        changes.into_iter().map(running_total).collect()
    }

    fn desired_sets_curve(&self, layer: Layer) -> StepCurve {
        self.layer_events(layer)
            .filter(|(_, observation)| observation.step == Step::Decision)
            .filter_map(|(time, observation)| observation.value.map(|sets| (time, sets)))
            .collect()
    }
}

/// The steps in a set's lifecycle that are evaluated.
const LIFECYCLE_STEPS: [Step; 4] = [
    Step::CallAccepted,
    Step::SetReady,
    Step::DrainStarted,
    Step::SetDeleted,
];

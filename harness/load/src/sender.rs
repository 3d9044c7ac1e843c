//! Sends the load, or a share of it, and checks each response. The harness and its agents both use this.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tally_clients::{
    Control, Endpoint, Exchange, Limits, LoadError, Loop, Options, Report, RetryPolicy, Routing,
};
use tally_config::{Connection, Experiment, Plan, Service, Share};
use tally_core::{Context, Silent};
use tally_trial::{Lane, LaneReport, TrialError, run_lanes};
use tally_workloads::Rate;

use crate::jars::Jars;
use crate::lane::{Numbers, Requests};
use crate::model::{ModelLoad, ModelUsers};
use crate::outcome::{Completed, complete};
use crate::requests::BoundLoads;
use crate::scenario::{Logins, ScenarioUsers, Steps};
use crate::threads::Budget;
use crate::users::{self, Behavior, Single};

/// Maximum age of a connection if several pods share the address: a Service picks a pod per connection, so kept connections never
/// reach new pods.
const MAX_CONNECTION_AGE: Duration = Duration::from_secs(10);

/// The connections that the load may have. With agents, the harness keeps one for reading back after faults.
pub(crate) fn connections_for_load(experiment: &Experiment, service: &Service, has_agents: bool) -> u32 {
    let reads_back =
        !experiment.faults.is_empty() && service.checks.iter().any(|check| check.after.is_some());
    service.connection.max_connections - u32::from(has_agents && reads_back)
}

/// The generator options for all requests to a service; their clones share one limit on rate and connections. An agent gets its
/// `share` of both.
pub(crate) fn options(
    experiment: &Experiment,
    service: &Service,
    endpoint: Endpoint,
    share: Option<Share>,
) -> Options {
    let connection = &service.connection;
    let max_connections = connections_for_load(experiment, service, share.is_some());
    let share = share.unwrap_or(Share::ALL);
    let max_connections = share.len(max_connections.into()).max(1) as usize;
    let max_requests_per_second = experiment.safety.max_rate.micro() as f64 / 1e6 / f64::from(share.parts());
    Options {
        limits: Limits::new(max_requests_per_second, max_connections),
        connections_max: max_connections,
        // Requests queue for a connection only under a limit that the user chose. The default is Tally's own limit,
        // and reaching it is not the service's fault.
        connection_wait_is_latency: connection.max_connections != Connection::default().max_connections,
        shares_machine: service.shares_host() || endpoint.address.ip().to_canonical().is_loopback(),
        routing: (!service.routed_nodes().is_empty()).then_some(Routing::Spread),
        keeps_records: false,
        max_redirects: connection.redirects,
        redirect_cookies: Some(Jars::for_redirects),
        response_limit: connection.max_response as usize,
        ..Options::to(endpoint)
    }
}

/// Sends a share of the load and checks the responses.
pub(crate) struct Sender<'a> {
    pub(crate) service: &'a Service,
    pub(crate) plan: &'a Plan,
    /// Maps request numbers to their positions in the loads.
    pub(crate) numbers: &'a Numbers<'a>,
    pub(crate) loads: &'a BoundLoads,
    pub(crate) logins: &'a Logins,
    pub(crate) models: &'a [ModelLoad<'a>],
    /// See [`options`].
    pub(crate) options: Options,
    pub(crate) share: Share,
    /// The limit of `[safety]`.
    pub(crate) max_rate: Rate,
    pub(crate) start: Instant,
    pub(crate) on_complete: &'a (dyn Fn(Completed) + Sync),
}

impl Sender<'_> {
    /// Returns when the last request is finished. Keeps the number of requests that have been started in `started`.
    pub(crate) fn send(&self, cx: &dyn Context, started: &AtomicU64) -> Result<Vec<LaneReport>, TrialError> {
        let budget = Budget::of_this_machine(self.max_rate, self.options.shares_machine);
        let runs = Requests::all(self.loads, self.numbers, self.share);
        let parts = runs.iter().flat_map(|run| budget.divide(run, self.service));
        self.send_runs(parts.collect(), cx, started)
    }

    /// Like [`Self::send`], but with one lane for each of the given `sources`.
    pub(crate) fn send_runs(
        &self,
        sources: Vec<Requests<'_>>,
        cx: &dyn Context,
        started: &AtomicU64,
    ) -> Result<Vec<LaneReport>, TrialError> {
        let lanes = sources.into_iter().map(|source| {
            let mode = source.mode();
            let control = Control::new(1)?;
            Ok(Lane {
                source,
                mode,
                control,
            })
        });
        let lanes = lanes.collect::<Result<Vec<_>, LoadError>>()?;
        // The cancellation check is polled regularly, so it also updates `started`.
        let poll = || {
            let count = lanes.iter().map(|lane| lane.control.started()).sum();
            started.store(count, Ordering::Relaxed);
            cx.is_cancelled()
        };
        let run = |lane: &Lane<Requests<'_>>| self.run_lane(&lane.source, &lane.control);
        run_lanes(
            &lanes,
            self.plan.measure_end(),
            Control::finish,
            &Silent(|| cx.now(), poll),
            &run,
        )
    }

    /// Runs the load generator for one lane.
    fn run_lane(&self, requests: &Requests<'_>, control: &Control) -> Result<Report, LoadError> {
        let connection = &self.service.connection;
        let mode = requests.mode();
        let model = self
            .models
            .iter()
            .find(|model| Some(model.load) == requests.load());
        let grace = model.map_or(Duration::ZERO, |model| model.grace);
        let options = Options {
            start: self.start,
            mode,
            // Without due times, the priority would only let each response preempt a server on the same core.
            realtime: self.options.realtime && requests.has_due_times(self.service),
            seed: self.plan.seed,
            connections_min: requests.share.len(connection.preconnect.into()) as usize,
            connections_max: (requests.connection_share)
                .len(self.options.connections_max as u64)
                .max(1) as usize,
            connects_per_user: requests
                .load()
                .is_some_and(|load| !self.loads.load(load).connect.is_shared()),
            connection_lifetime: self.service.is_balanced().then_some(MAX_CONNECTION_AGE),
            deadline: connection.deadline() + grace,
            retry: RetryPolicy {
                attempts: connection.attempts,
                attempt_timeout: connection.timeout + grace,
                retries_429_and_503: false,
                ..RetryPolicy::default()
            },
            ..self.options.clone()
        };

        if let Some(load) = requests.load()
            && (self.loads.load(load).has_users || requests.overtime.is_some())
        {
            let think = self.service.loads[usize::from(load)].think;
            return users::run(
                requests,
                load,
                think,
                &mut *self.behavior(load),
                &options,
                control,
                self.on_complete,
            );
        }
        let check = |exchange| self.on_response(requests, &exchange);
        tally_clients::run_checked(&options, requests, control, &check)
    }

    /// What the users of `load` send.
    fn behavior(&self, load: u16) -> Box<dyn Behavior + '_> {
        if let Some(steps) = Steps::of(self.loads, load) {
            let closed_load = self
                .plan
                .closed
                .iter()
                .find(|closed| closed.load == u32::from(load));
            let planned_think = Duration::from_nanos(closed_load.map_or(0, |closed| closed.think));
            let think = self.service.loads[usize::from(load)]
                .think
                .unwrap_or(tally_config::Think::fixed(planned_think));
            return Box::new(ScenarioUsers::new(steps, think).with_logins(self.logins, load));
        }
        if let Some(model) = self.models.iter().find(|model| model.load == load) {
            return Box::new(ModelUsers::new(model));
        }
        let is_open_loop = self.plan.loads[usize::from(load)].pattern.max_users().is_none();
        Box::new(Single::new(self.loads, load, is_open_loop))
    }

    fn on_response(&self, requests: &Requests<'_>, exchange: &Exchange) {
        let is_closed = requests.mode() != Loop::Open;
        if is_closed && exchange.sent.sent_ns.is_none() {
            // A closed load has more requests than its time allows; what it did not send was not due.
            return;
        }
        let position = requests.numbers.position(exchange.sent.n);
        if let Some(observer) = &requests.loads.observer {
            let mut request = Vec::new();
            requests.loads.write(position, &mut request);
            observer.observe(&request, exchange);
        }
        let record = complete(requests.loads, position, exchange);
        (self.on_complete)(Completed {
            position,
            record,
            new_connections: exchange.sent.new_connections,
            early_expiry: None,
            reply_form: None,
        });
    }
}

//! Sends the load, or a share of it, and checks each answer. The harness and its agents both use this.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tally_clients::{Control, Endpoint, Exchange, Limits, LoadError, Loop, Options, RetryPolicy};
use tally_config::{Connection, Experiment, Plan, Service, Share};
use tally_history::RequestRecord;
use tally_trial::{LaneReport, TrialError};

use crate::lane::{Numbers, Requests};
use crate::outcome::complete;
use crate::requests::{BoundLoads, RequestPosition};

/// Interval for polling whether the load should end.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Maximum age of a connection if several pods share the address: a Service picks a pod per connection, so kept connections never
/// reach new pods.
const LIFE: Duration = Duration::from_secs(10);

/// A request that is over.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Judged {
    pub(crate) which: RequestPosition,
    pub(crate) record: RequestRecord,
    /// The id that was captured from the answer.
    pub(crate) captured: String,
}

/// The connections that the load may have. With agents, the harness keeps one for reading back after faults.
pub(crate) fn connections_for_load(experiment: &Experiment, service: &Service, has_agents: bool) -> u32 {
    let reads_back =
        !experiment.faults.is_empty() && service.checks.iter().any(|check| check.after.is_some());
    service.connection.most - u32::from(has_agents && reads_back)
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
    let most = connections_for_load(experiment, service, share.is_some());
    let share = share.unwrap_or(Share::ALL);
    let most = share.len(most.into()).max(1) as usize;
    let per_second = experiment.safety.max_rate.micro() as f64 / 1e6 / f64::from(share.of());
    Options {
        limits: Limits::new(per_second, most),
        connections_max: most,
        // The default is Tally's own limit, and reaching it is not the service's fault.
        queues: connection.most != Connection::default().most,
        shares_machine: service.managed.is_some() || endpoint.address.ip().to_canonical().is_loopback(),
        keep: false,
        redirects: connection.redirects,
        response_limit: connection.max_answer as usize,
        ..Options::to(endpoint)
    }
}

/// Sends a share of the load and checks the answers.
pub(crate) struct Sender<'a> {
    pub(crate) service: &'a Service,
    pub(crate) plan: &'a Plan,
    pub(crate) numbers: &'a Numbers<'a>,
    pub(crate) questions: &'a BoundLoads,
    /// See [`options`].
    pub(crate) options: Options,
    pub(crate) share: Share,
    pub(crate) start: Instant,
    pub(crate) tell: &'a (dyn Fn(Judged) + Sync),
}

impl Sender<'_> {
    /// Returns when the last request is over. Closed loads start no request after the measure phase, and all loads once `is_ended` says so;
    /// it is told how many requests have been started, including those in flight.
    pub(crate) fn send(&self, is_ended: &dyn Fn(u64) -> bool) -> Result<Vec<LaneReport>, TrialError> {
        let lanes = Requests::all(self.questions, self.numbers, self.share).into_iter();
        let lanes = lanes.map(|requests| Ok((requests, Control::new(1)?)));
        let lanes = lanes.collect::<Result<Vec<_>, LoadError>>()?;
        std::thread::scope(|scope| {
            let sending: Vec<_> = lanes
                .iter()
                .map(|(requests, control)| scope.spawn(move || self.lane(requests, control)))
                .collect();
            while sending.iter().any(|thread| !thread.is_finished()) {
                let ended = is_ended(lanes.iter().map(|(_, control)| control.started()).sum());
                let measured = self.start.elapsed() >= Duration::from_nanos(self.plan.measure_end());
                for (requests, control) in &lanes {
                    if ended {
                        control.stop();
                    } else if measured && requests.mode() != Loop::Open {
                        control.finish();
                    }
                }
                std::thread::sleep(POLL_INTERVAL);
            }
            let joined: Vec<_> = sending.into_iter().map(|thread| thread.join()).collect();
            joined
                .into_iter()
                .map(|lane| lane.unwrap_or(Err(TrialError::Panicked("the sending thread"))))
                .collect()
        })
    }

    fn lane(&self, requests: &Requests<'_>, control: &Control) -> Result<LaneReport, TrialError> {
        let connection = &self.service.connection;
        let mode = requests.mode();
        let options = Options {
            start: self.start,
            mode,
            seed: self.plan.seed,
            connections_min: self.share.len(connection.preconnect.into()) as usize,
            life: self.service.workload.is_some().then_some(LIFE),
            // Room for every attempt, and for waiting until a connection is free.
            deadline: connection.timeout * u32::from(connection.attempts) + Duration::from_secs(1),
            retry: RetryPolicy {
                attempts: connection.attempts,
                attempt_timeout: connection.timeout,
                busy: false,
                ..RetryPolicy::default()
            },
            ..self.options.clone()
        };
        let check = |exchange| self.hear(requests, &exchange);
        Ok(LaneReport {
            agent: None,
            open: mode == Loop::Open,
            report: tally_clients::run_checked(&options, requests, control, &check)?,
        })
    }

    fn hear(&self, requests: &Requests<'_>, exchange: &Exchange) {
        let is_closed = requests.mode() != Loop::Open;
        if is_closed && exchange.sent.sent_ns.is_none() {
            // A closed load has more requests than its time allows; what it did not send was not due.
            return;
        }
        let which = requests.numbers.which(exchange.sent.n);
        let (record, captured) = complete(requests.questions, which, exchange);
        (self.tell)(Judged {
            which,
            record,
            captured,
        });
    }
}

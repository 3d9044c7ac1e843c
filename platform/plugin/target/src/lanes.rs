//! Turns a plan into lanes of requests and runs the load generator.
//!
//! All open loads together form one lane, and each closed load forms another. When several agents generate the load,
//! each sends only its `Share` of the requests.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::time::{Duration, Instant};

use tally_clients::{Control, LoadError, Loop, Options, Report, RetryPolicy, ScheduledRequest, Sent, Source};
use tally_config::{ClosedLoad, Payload, Plan, Share};
use tally_platform_config::MAX_CLOSED_LOOP_REQUESTS;
use tally_trial::Lane;

use super::gateway::{Submission, accepted_request_id, serialise_submission};
use super::recorder::PlannedRequest;

/// Capacity of the channel of finished requests to the recorder; the generator forwards further ones later.
const SENT_CAPACITY: usize = 16_384;
/// Capacity of a closed load's answer queue: several seconds' worth at the highest rate.
const ANSWER_CAPACITY: usize = 65_536;

/// What is the same for every request of a trial.
#[derive(Clone, Debug)]
pub(crate) struct Address {
    pub target: SocketAddr,
    /// Names the run on the platform.
    pub tag: String,
    pub trial: u32,
    /// How many agents share the requests; 0 if this process sends them itself.
    pub agent_count: u32,
}

impl Address {
    /// The idempotency key of a request: unique, and the same for every sender.
    pub(super) fn idempotency_key(&self, n: u64) -> String {
        format!("{}-{}-{n}", self.tag, self.trial)
    }

    /// The name of an agent's answer stream, so that it receives only the answers to its own requests of this trial.
    pub(super) fn stream_tag(&self, agent: u32) -> String {
        if self.agent_count == 0 {
            return format!("{}-{}", self.tag, self.trial);
        }
        format!("{}-{}-agent-{agent}", self.tag, self.trial)
    }

    /// Builds a submission. First attempts and resubmissions both use it, so that the platform sees the same request.
    pub(super) fn submission<'a>(
        &'a self,
        expression: &'a str,
        key: &'a str,
        work_key: u64,
        stream: &'a str,
    ) -> Submission<'a> {
        Submission {
            target: self.target,
            expression,
            idempotency_key: key,
            tag: Some(stream),
            work_key: Some(work_key),
        }
    }
}

/// The requests of one lane, serialised one by one when the generator needs them.
#[derive(Clone, Debug)]
pub(crate) struct Requests {
    address: Address,
    /// The share of the requests that this process sends.
    share: Share,
    origin: Origin,
}

#[derive(Clone, Debug)]
enum Origin {
    /// The scheduled requests of a plan.
    Plan(Arc<Plan>),
    /// Those with these numbers, in a plan whose other requests go to functions over HTTP.
    PartOfPlan(Arc<Plan>, Arc<[u64]>),
    /// The users' requests in round-robin order, numbered from `first_number`. Each user belongs to one agent.
    Closed {
        first_number: u64,
        users: u32,
        /// The index of the load in the experiment.
        load: u16,
        /// A user's think time in nanoseconds.
        think_ns: u64,
        requests: Arc<Vec<Payload>>,
    },
}

impl Source for Requests {
    fn len(&self) -> usize {
        match &self.origin {
            Origin::Plan(plan) => self.share.len(plan.schedule.len() as u64) as usize,
            Origin::PartOfPlan(_, numbers) => self.share.len(numbers.len() as u64) as usize,
            Origin::Closed { requests, users, .. } => {
                let rounds = requests.len() / (*users).max(1) as usize;
                rounds * self.own_user_count(*users)
            }
        }
    }

    fn scheduled(&self, index: usize) -> ScheduledRequest {
        match &self.origin {
            Origin::Plan(plan) => scheduled_in(plan, self.share.nth(index as u64)),
            Origin::PartOfPlan(plan, numbers) => {
                scheduled_in(plan, numbers[self.share.nth(index as u64) as usize])
            }
            Origin::Closed {
                first_number,
                users,
                think_ns,
                ..
            } => {
                // In each round, every user sends one request. `index` counts only the requests of this share.
                let own_users = self.own_user_count(*users).max(1);
                let (round, user) = (index / own_users, self.share.nth((index % own_users) as u64));
                ScheduledRequest {
                    n: first_number + round as u64 * u64::from(*users) + user,
                    // In a closed loop this field carries the think time.
                    due_ns: *think_ns,
                }
            }
        }
    }

    fn write(&self, index: usize, bytes: &mut Vec<u8>) {
        let n = self.scheduled(index).n;
        let payload = match &self.origin {
            Origin::Plan(plan) | Origin::PartOfPlan(plan, _) => plan
                .schedule
                .get(n)
                .map(|planned| (planned.payload, planned.seed)),
            Origin::Closed {
                first_number,
                requests,
                ..
            } => requests
                .get((n - first_number) as usize)
                .map(|request| (request.text.as_str(), request.seed)),
        };
        let Some((expression, work_key)) = payload else {
            return;
        };
        let (key, stream) = (
            self.address.idempotency_key(n),
            self.address.stream_tag(self.share.index()),
        );
        serialise_submission(
            &self.address.submission(expression, &key, work_key, &stream),
            bytes,
        );
    }
}

fn scheduled_in(plan: &Plan, n: u64) -> ScheduledRequest {
    ScheduledRequest {
        n,
        due_ns: plan.schedule.get(n).map_or(0, |planned| planned.due),
    }
}

impl Requests {
    /// How many of `users` belong to this share.
    fn own_user_count(&self, users: u32) -> usize {
        self.share.len(u64::from(users)) as usize
    }

    /// The planned request with number `n`, if it belongs to this lane.
    pub(crate) fn planned(&self, n: u64) -> Option<PlannedRequest> {
        let agents = self.address.agent_count.max(1);
        match &self.origin {
            Origin::Plan(plan) | Origin::PartOfPlan(plan, _) => {
                plan.schedule.get(n).map(|planned| PlannedRequest {
                    load: planned.load as u16,
                    expression: planned.payload.to_owned(),
                    work_key: planned.seed,
                    agent: Share::part_of_request(n, agents),
                })
            }
            Origin::Closed {
                first_number,
                users,
                load,
                requests,
                ..
            } => {
                let offset = n.checked_sub(*first_number)?;
                let request = requests.get(usize::try_from(offset).ok()?)?;
                Some(PlannedRequest {
                    load: *load,
                    expression: request.text.clone(),
                    work_key: request.seed,
                    agent: Share::part_of_request(offset % u64::from((*users).max(1)), agents),
                })
            }
        }
    }
}

/// One lane for all open loads and one for each closed load, with this process's share of the plan.
pub(crate) fn from_plan(
    plan: &Arc<Plan>,
    address: &Address,
    share: Share,
) -> std::io::Result<Vec<Lane<Requests>>> {
    let mut lanes = Vec::new();
    let mut add_lane = |origin, mode, answer_capacity| -> std::io::Result<()> {
        let requests = Requests {
            address: address.clone(),
            share,
            origin,
        };
        if !requests.is_empty() {
            lanes.push(Lane {
                source: requests,
                mode,
                control: Control::new(answer_capacity)?,
            });
        }
        Ok(())
    };
    let sends_expressions = |load: u32| !plan.loads[load as usize].is_http;
    let open_loads = if plan.loads.iter().any(|load| load.is_http) {
        let expressions = plan
            .schedule
            .iter()
            .filter(|request| sends_expressions(request.load));
        Origin::PartOfPlan(Arc::clone(plan), expressions.map(|request| request.n).collect())
    } else {
        Origin::Plan(Arc::clone(plan))
    };
    // Open loads do not wait for answers, so the smallest answer queue will do.
    add_lane(open_loads, Loop::Open, 1)?;
    let mut next_number = plan.schedule.len() as u64;
    for load in plan.closed.iter().filter(|load| sends_expressions(load.load)) {
        let requests = closed_load_payloads(load);
        let first_number = next_number;
        next_number += requests.len() as u64;
        let origin = Origin::Closed {
            first_number,
            users: load.users,
            load: load.load as u16,
            think_ns: load.think,
            requests: Arc::new(requests),
        };
        let users = share.len(u64::from(load.users)) as u32;
        let mode = Loop::Closed {
            users,
            wait_for_result: true,
        };
        add_lane(origin, mode, ANSWER_CAPACITY)?;
    }
    Ok(lanes)
}

/// The users' requests in round-robin order: the first of each, the second of each, and so on.
fn closed_load_payloads(load: &ClosedLoad) -> Vec<Payload> {
    let mut users: Vec<_> = (0..load.users)
        .map(|user| tally_platform_config::user_requests(load, user))
        .collect();
    let rounds = MAX_CLOSED_LOOP_REQUESTS / u64::from(load.users.max(1));
    let mut requests = Vec::new();
    for _ in 0..rounds {
        requests.extend(users.iter_mut().filter_map(Iterator::next));
    }
    requests
}

/// Runs one lane to its end; `on_sent` receives every finished request once, as it happens.
pub(super) fn run(
    lane: &Lane<Requests>,
    start: Instant,
    seed: u64,
    deadline: Duration,
    on_sent: &(dyn Fn(Sent) + Sync),
) -> Result<Report, LoadError> {
    let (finished_sender, finished) = sync_channel(SENT_CAPACITY);
    let options = Options {
        start,
        deadline,
        seed,
        mode: lane.mode,
        extract_ticket: Some(accepted_request_id),
        connections_min: 32,
        connections_max: 1_024,
        // A 429 is a definite refusal. After a 503 the outcome is unknown, and the idempotency key makes a retry safe.
        retry: RetryPolicy {
            retries_429_and_503: false,
            retries_503: true,
            ..RetryPolicy::default()
        },
        live_records: Some(finished_sender),
        keeps_records: false,
        ..Options::to(lane.source.address.target)
    };
    std::thread::scope(|scope| {
        let listener = scope.spawn(move || finished.into_iter().for_each(on_sent));
        let report = tally_clients::run(&options, &lane.source, &lane.control);
        // Closes the channel, so that the listener ends after the last message.
        drop(options);
        let _ = listener.join();
        report
    })
}

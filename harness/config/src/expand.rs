//! Expands an experiment into the plan of a trial: computes when each request is due, merges the loads by due time,
//! numbers the requests, and schedules the faults.
//!
//! The target is either a user's service or the built-in system of a plug-in. A service's requests are generated on
//! demand; a plug-in's are stored in the plan with their payloads. If some loads send HTTP requests to a plug-in, the
//! schedule has every request in both forms, under the same number.

use tally_base::nanos;
use tally_workloads::{Arrivals, Fingerprint, Pattern, Span, Stream};

use crate::{
    ClosedLoad, Experiment, Format, Generated, Load, MAX_OPEN_SERVICE, MAX_REQUESTS, Payload, Plan,
    PlannedLoad, Schedule, Service, fault,
};

/// How many requests of each closed-loop user a fingerprint covers.
const FINGERPRINTED_PER_USER: usize = 20;

impl Plan {
    /// Makes the plan of a trial. Equal experiments give equal plans, and adding a load changes neither the due times nor the
    /// payloads of the others.
    pub fn expand(experiment: &Experiment, format: &Format) -> Self {
        let mut plan = Self::without_fingerprint(experiment, format);
        plan.fingerprint = plan.workload_fingerprint(usize::MAX, format);
        if let Some(service) = experiment.requested_service() {
            plan.fingerprint = service.fingerprint(&plan.fingerprint);
        }
        plan
    }

    /// Like [`Self::expand`], but leaves [`Plan::fingerprint`] empty, which saves hashing every request.
    pub fn without_fingerprint(experiment: &Experiment, format: &Format) -> Self {
        let mut plan = Self {
            version: 1,
            name: experiment.name.clone(),
            seed: experiment.seed,
            phases: experiment.phases,
            loads: Vec::with_capacity(experiment.loads.len()),
            schedule: experiment
                .requested_service()
                .map_or_default(|service| service_arrivals(experiment, service).into()),
            closed: Vec::new(),
            faults: fault::plan(
                &experiment.faults,
                experiment.seed,
                experiment.phases.warmup,
                experiment.phases.measure,
            ),
            fingerprint: String::new(),
        };

        for (index, load) in (0..).zip(&experiment.loads) {
            let earlier_requests = plan.schedule.stored_count();
            match load.pattern.max_users() {
                Some(users) => plan.closed.push(ClosedLoad {
                    load: index,
                    name: load.name.clone(),
                    seed: experiment.seed,
                    users,
                    think: match load.pattern {
                        Pattern::Closed { think, .. } => nanos(think),
                        _ => 0,
                    },
                    extension: load.extension.clone(),
                }),
                // `service_arrivals` has already scheduled the open-loop requests of a service.
                None if experiment.service().is_some() => {}
                None => add_plugin_requests(experiment, index, load, format, &mut plan.schedule),
            }
            let stored = (plan.schedule.stored_count() - earlier_requests) as u64;
            let generated = plan.schedule.generated().of_loads(&[index as u16]).count();
            plan.loads.push(PlannedLoad {
                name: load.name.clone(),
                pattern: load.pattern.clone(),
                requests: generated.max(stored),
                is_http: is_http_load_of_plugin(experiment, index),
            });
        }

        // A stable sort keeps the order of the file for requests that are due at the same time. Each load is already
        // sorted, which makes the sort fast.
        plan.schedule.sort();
        plan
    }

    /// A hash of the first `limit` requests (number, due time, payload) and of the first requests of as many closed-loop users:
    /// 32 lower-case hexadecimal digits. [`Plan::fingerprint`] covers all requests.
    pub fn workload_fingerprint(&self, limit: usize, format: &Format) -> String {
        let mut fingerprint = Fingerprint::default();
        self.schedule.add_to(&mut fingerprint, limit);
        for load in &self.closed {
            fingerprint.add_fact("closed", &format!("{} {} {}", load.name, load.users, load.think));
            if let Pattern::Users { stages } = &self.loads[load.load as usize].pattern {
                fingerprint.add_fact("stages", &serde_json::json!(stages).to_string());
            }
            for user in 0..load.users.min(limit as u32) {
                let payloads = match format.plugin {
                    Some(plugin) => plugin.user_payloads(load, user),
                    None => Box::new(std::iter::repeat(Payload::default())),
                };
                for payload in payloads.take(FINGERPRINTED_PER_USER) {
                    fingerprint.add(u64::from(user), load.think, &payload.text);
                }
            }
        }
        fingerprint.finish()
    }
}

fn arrivals(experiment: &Experiment, load: &Load) -> Arrivals {
    let span = Span {
        warmup: experiment.phases.warmup,
        measure: experiment.phases.measure,
    };
    Arrivals::new(
        &load.pattern,
        span,
        Stream::new(experiment.seed, &load.name, "arrivals"),
    )
}

/// The due times of a service's open-loop loads. A closed-loop load keeps its index, with no arrivals.
fn service_arrivals(experiment: &Experiment, service: &Service) -> Generated {
    let loads = experiment.loads.iter().enumerate().map(|(index, load)| {
        let max_requests = match load.pattern.max_users() {
            Some(_) => 0,
            None => max_arrivals(service, index),
        };
        arrivals(experiment, load).take(max_requests)
    });
    Generated::new(loads.collect())
}

/// The most requests or iterations of the open-loop load with this `index`.
fn max_arrivals(service: &Service, index: usize) -> usize {
    let total = service.loads.get(index).and_then(|spec| spec.iterations.total);
    total.map_or(MAX_OPEN_SERVICE, u64::from) as usize
}

fn is_http_load_of_plugin(experiment: &Experiment, index: u32) -> bool {
    let requests = experiment.plugin_requests();
    requests.is_some_and(|service| (index as usize) < service.loads.len())
}

/// Adds the requests of a plug-in's load, up to [`MAX_REQUESTS`] in all.
fn add_plugin_requests(
    experiment: &Experiment,
    index: u32,
    load: &Load,
    format: &Format,
    schedule: &mut Schedule,
) {
    let phases = experiment.phases;
    let room = match experiment.plugin_requests() {
        // The stored requests must be the generated ones. Validation has limited their expected number.
        Some(service) => max_arrivals(service, index as usize),
        None => (MAX_REQUESTS as usize).saturating_sub(schedule.len()),
    };
    let expected = load.pattern.expected_requests(phases.warmup, phases.measure) as usize;
    schedule.reserve(expected.min(room));

    let plugin = format
        .plugin
        .filter(|_| !is_http_load_of_plugin(experiment, index));
    let mut payload_source = plugin.map(|plugin| plugin.payloads(experiment, load));
    for due in arrivals(experiment, load).take(room) {
        let payload = payload_source.as_mut().map(|payload_at| payload_at(due));
        schedule.push(index, due, payload.unwrap_or_default());
    }
}

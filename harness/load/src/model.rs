//! Loads with a `model`: generates their operations, sends them in the service's protocol, and records what they returned.
//!
//! The model's generator chooses each operation (a [`Call`]) and is told the result. The experiment supplies a request
//! template for each kind of operation.

mod behavior;
mod doubtful;
mod final_reads;
mod held_lock;
mod offline;
mod result;
mod timeline;

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::json;
use tally_base::nanos;
use tally_clients::{Exchange, Failure, SendError, Sent};
use tally_config::{Experiment, ModelSpec, Plan, RequestSpec, Service, has_placeholder};
use tally_consistency::{Call, Ended, Generator, Moment, Offered, Reply, Timeline, Workload, variables};
use tally_history::{
    Cause, ModelInput, ModelOutput, Op, Outcome, RequestRecord, Status, Transcript, TrialTime,
};
use tally_request::{Cell, CellType, Scope, Values};
use tally_trial::TrialError;
use tally_workloads::Stream;

pub(crate) use self::behavior::ModelUsers;
pub(crate) use self::final_reads::read_final_state;
pub use self::offline::{Engine, run_models};
use self::result::Extractors;
use crate::outcome::{completion, describe};
use crate::protocol::PreparedRequest;
use crate::requests::{BoundLoads, RequestPosition, flawed, model_scope};

/// A load with a model, during one trial.
#[derive(Debug)]
pub(crate) struct ModelLoad<'a> {
    pub(crate) load: u16,
    loads: &'a BoundLoads,
    plan: &'a Plan,
    service: &'a Service,
    spec: &'a ModelSpec,
    /// For each operation, how to read its result from a response.
    extractors: Vec<Extractors>,
    /// The prefix of this load's keys. No other load, trial or run has it, so the keys start empty.
    pub(crate) prefix: String,

    /// How long after its timeout a response is still awaited; see [`Service::late_grace`].
    pub(crate) grace: Duration,
    state: Mutex<State>,
    replies: Mutex<doubtful::Replies>,
}

#[derive(Debug)]
struct State {
    generator: Box<dyn Generator>,
    timeline: Timeline,
    /// The time of the latest request or response.
    now: u64,
    /// One more than the highest request number so far.
    next_number: u32,
    was_last_unanswered: bool,
    /// For a queue: the first enqueue that succeeded.
    first_enqueue: Option<Call>,
    /// For a lock that was taken after the load: how its holder goes on to release it.
    holder_next: Option<Call>,
}

/// A request that has ended.
struct Attempt {
    record: RequestRecord,
    reply: Option<Reply>,
    /// The next operation of its iteration, and the pause before it in nanoseconds.
    next: Option<(Call, u64)>,
}

/// Over how many nodes the requests are spread; 0 if they have no nodes, or follow a role.
fn spread_nodes(service: &Service) -> u16 {
    match service.client.follow {
        Some(_) => 0,
        None => service.routed_nodes().len() as u16,
    }
}

/// Describes to the generator which operations the experiment defines, and which placeholders their requests use.
fn offered_operations(spec: &ModelSpec, load: &RequestSpec) -> Vec<Offered> {
    let all = spec.functions().zip(&spec.operations).zip(&load.requests);
    all.map(|((function, operation), request)| Offered {
        name: function.name,
        has_key: has_placeholder(request, "key") || request.body_file.is_some(),
        has_value: has_placeholder(request, "value") || has_placeholder(request, "captured"),
        captures: operation.capture.is_some(),
    })
    .collect()
}

/// Fails if a read-back check applies to the load `name`, which has a model.
pub(crate) fn refuse_read_backs(service: &Service, name: &str) -> Result<(), TrialError> {
    let is_read_back = true;
    if let Some(check) = service.checks_of(name, is_read_back).next() {
        return Err(TrialError::input(
            format!(
                "the check `{}` cannot read back the load `{name}`, whose model does that itself",
                check.name
            ),
            "remove the check, or give it another `load`",
        ));
    }
    Ok(())
}

impl<'a> ModelLoad<'a> {
    /// The loads of `service` that have a model.
    pub(crate) fn all(
        experiment: &Experiment,
        plan: &'a Plan,
        service: &'a Service,
        loads: &'a BoundLoads,
        scope: &Scope,
    ) -> Result<Vec<Self>, TrialError> {
        let mut models = Vec::new();
        for (load, (load_spec, declared)) in (0..).zip(service.loads.iter().zip(&experiment.loads)) {
            let name = &declared.name;
            let Some(spec) = &load_spec.model else { continue };
            let generator = spec.model.generator(&Workload {
                name: name.clone(),
                operations: offered_operations(spec, load_spec),
                keys: spec.keys,
                writes_per_key: spec.writes_per_key,
                distinct_values: spec.values,
                hold: nanos(spec.hold),
                users: plan.loads[usize::from(load)].pattern.max_users(),
                is_spread: spread_nodes(service) > 1,
                is_only_load: service.loads.len() == 1,
                starts_empty: service.starts_empty(),
                has_retries: service.connection.attempts > 1,
            });
            let generator = generator.map_err(|refusal| TrialError::input(refusal.message, refusal.help))?;

            let operations = spec.operations.iter().zip(spec.functions());
            let extractors = operations.zip(0..).map(|((operation, function), ordinal)| {
                let command_count = loads
                    .request(RequestPosition { load, ordinal, n: 0 })
                    .bound
                    .commands()
                    .len();
                let bound = Extractors::bind(
                    operation,
                    function,
                    service.syntax(),
                    command_count,
                    &model_scope(load_spec, scope),
                );
                bound.map_err(|error| flawed(&format!("`{}` of the load `{name}`", function.name), error))
            });

            let timeline = timeline::for_load(plan, load, load_spec.think, nanos(spec.hold));
            models.push(Self {
                plan,
                service,
                grace: service.late_grace(spec, plan.phases.drain),
                load,
                loads,
                spec,
                extractors: extractors.collect::<Result<_, _>>()?,
                // Ten hex digits: 40 bits derived from the trial's tag and the load's name.
                prefix: format!("k{:010x}", Stream::new(0, &loads.tag, name).word() >> 24),
                state: Mutex::new(State {
                    generator,
                    timeline,
                    now: 0,
                    next_number: 0,
                    was_last_unanswered: false,
                    first_enqueue: None,
                    holder_next: None,
                }),
                replies: Mutex::default(),
            });
        }
        Ok(models)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn replies(&self) -> MutexGuard<'_, doubtful::Replies> {
        self.replies.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Calls `use_generator` with the locked generator and the current moment of `user`. The generator's time never
    /// goes back, so a `now` of 0 leaves it as it is.
    fn with_generator<T>(
        &self,
        user: Option<u32>,
        now: u64,
        use_generator: impl FnOnce(&mut dyn Generator, Moment<'_>) -> T,
    ) -> T {
        let state = &mut *self.state();
        state.now = state.now.max(now);
        use_generator(
            &mut *state.generator,
            Moment {
                timeline: &state.timeline,
                now: state.now,
                // Requests after the load have no user, and get a number that no user has.
                user: user.unwrap_or(u32::MAX),
            },
        )
    }

    /// Notes that `count` faults have ended so far.
    pub(crate) fn on_faults_ended(&self, count: usize) {
        self.state().timeline.ended = count;
    }

    /// The index of the operation. A transaction that consists of several counts as the first.
    fn index(&self, call: &Call) -> usize {
        self.spec.position(call.function.name).unwrap_or(0)
    }

    fn position(&self, call: &Call, n: u32) -> RequestPosition {
        RequestPosition {
            load: self.load,
            ordinal: self.index(call) as u32,
            n,
        }
    }

    fn request(&self, call: &Call) -> &PreparedRequest {
        self.loads.request(self.position(call, 0))
    }

    /// The operations whose commands make up the request of `call`: the call itself if it has a template, and
    /// otherwise `begin`, the steps of the transaction and `commit`.
    fn parts(&self, call: &Call) -> Vec<Call> {
        if self.spec.position(call.function.name).is_some() {
            return vec![call.clone()];
        }
        let bare_call = |name| {
            self.spec
                .functions()
                .find(|function| function.name == name)
                .map(Call::bare)
        };
        bare_call("begin")
            .into_iter()
            .chain(call.steps.iter().cloned())
            .chain(bare_call("commit"))
            .collect()
    }

    /// Calls `use_values` with the template values of `call`, as request number `n`.
    fn with_values<T>(&self, call: &Call, n: u32, use_values: impl FnOnce(&Values<'_>) -> T) -> T {
        let key = |key| format!("{}-{key}", self.prefix);
        let cell = |name: &&str| {
            let json = match *name {
                "key" => return Cell::new(key(call.key), CellType::String),
                "value" if call.steps.is_empty() => call.value.to_string(),
                "value" => call.micro_ops(|number| key(number).into()).to_string(),
                name => call.operand(name).unwrap_or(0).to_string(),
            };
            Cell::new(json, CellType::Json)
        };
        let variables = &variables().iter().map(cell).collect::<Vec<_>>();
        self.loads.values(self.position(call, n), |values| {
            use_values(&Values {
                variables,
                captured: &call.captured,
                draw: n.into(),
                ..*values
            })
        })
    }

    fn write(&self, call: &Call, n: u32, out: &mut Vec<u8>) {
        self.replies().on_sent(call);
        for part in self.parts(call) {
            self.with_values(&part, n, |values| self.request(&part).write(values, out));
        }
    }

    /// If the request ended only in the [grace period](Self::grace) after its timeout: the timeout that an ordinary
    /// client would have seen.
    fn timed_out(&self, sent: &Sent) -> Option<Exchange> {
        let timeout_at = sent.sent_ns? + nanos(self.service.connection.timeout);
        let is_late = !self.grace.is_zero()
            && sent.last_byte_ns > timeout_at
            && matches!(sent.error, None | Some(SendError::Unknown));
        is_late.then_some(Exchange {
            sent: Sent {
                last_byte_ns: timeout_at,
                status: 0,
                error: Some(SendError::Unknown),
                failure: Some(Failure::Timeout),
                ..*sent
            },
            response: None,
        })
    }

    /// Tells the generator how request `n` ended at `now`, and returns the next operation of its iteration with the
    /// pause before it.
    fn observe(
        &self,
        call: &Call,
        n: u32,
        client: Option<u32>,
        ended: &Ended,
        now: u64,
    ) -> Option<(Call, u64)> {
        let mut state = self.state();
        state.next_number = state.next_number.max(n + 1);
        state.was_last_unanswered = ended.reply.is_none();
        if state.first_enqueue.is_none() && call.function.name == "enqueue" && ended.reply.is_some() {
            state.first_enqueue = Some(call.clone());
        }
        drop(state);
        self.with_generator(client, now, |generator, at| {
            let (next, pause) = generator.observe(at, call, ended)?;
            // The generator counts a pause from its own time, which may be later.
            let adjusted_pause = if pause > 0 { pause + (at.now - now) } else { 0 };
            Some((next, adjusted_pause))
        })
    }

    /// The record of request `n`, and what its response shows. `client` is the user, or `None` after the load.
    fn complete(&self, call: &Call, n: u32, client: Option<u32>, exchange: &Exchange) -> Attempt {
        let loads = self.loads;
        let sent = &exchange.sent;
        let completion_of = |exchange: &Exchange| {
            self.with_values(call, n, |values| {
                completion(loads, loads.load(self.load), self.request(call), values, exchange)
            })
        };
        let done = completion_of(exchange);
        let op = Op::new(
            n.into(),
            self.load,
            loads.line(self.position(call, n)),
            TrialTime(sent.intended_ns),
        );
        let mut record = RequestRecord { op, done };
        let RequestRecord { op, done } = &mut record;

        let extracted = match &exchange.response {
            Some(response) => result::reply(self, call, n, response, done),
            None => Ok(None),
        };
        let reply = match extracted {
            // A result that the model understands is a success whatever the status, such as a 404 for an empty key.
            Ok(Some(reply)) => {
                done.outcome = Outcome::Ok;
                done.cause = None;
                done.reason = None;
                done.failed_check = None;
                done.checks.fill(None);
                Some(reply)
            }
            Err(why) => {
                done.outcome = Outcome::Unknown;
                done.cause = Some(Cause::Undecided);
                done.reason = Some(why);
                None
            }
            Ok(None) => None,
        };

        self.replies()
            .on_response(self, (call, n), reply.as_ref(), exchange);

        let ended = Ended {
            reply,
            has_failed: done.outcome == Outcome::Fail,
            has_response: done.status.is_some(),
            may_be_temporary: done.status.is_some_and(Status::may_be_temporary),
            repeats: if done.may_repeat {
                done.attempts.saturating_sub(1)
            } else {
                0
            },
            sent: sent.sent_ns,
            node: sent.node,
        };
        let next = self.observe(call, n, client, &ended, sent.last_byte_ns);
        let reply = ended.reply;

        // For metrics a late completion is a timeout; only the model learns its result.
        let timed_out = if client.is_some() {
            self.timed_out(sent)
        } else {
            None
        };
        if let Some(timed_out) = &timed_out {
            *done = completion_of(timed_out);
        }

        op.node = sent.node;
        if self.spec.model.kind().has_transactions {
            call.function.name.clone_into(&mut op.function);
        } else {
            op.step = Some(self.index(call) as u16);
        }
        if let Some(function_name) = call.function.recorded_as {
            // A driver may still be running an operation that Tally gave up on, and consume a value later.
            let is_open = call.function.consumes()
                && self.service.has_driver()
                && (sent.indeterminate || sent.failure == Some(Failure::Timeout));
            op.input = Some(Box::new(json!(ModelInput {
                until: timed_out.map(|_| TrialTime(sent.last_byte_ns)),
                is_open,
                f: function_name.to_owned(),
                key: call.steps.is_empty().then_some(call.key),
                value: self.spec.model.argument(call),
                client: client.map(u64::from),
                since: call.began_at.map(TrialTime),
                is_final: false,
            })));
            done.output = reply.as_ref().map(|reply| Box::new(json!(output(call, reply))));
        }

        let parts = self.parts(call).into_iter();
        let request_texts: Vec<_> = parts
            .map(|part| self.with_values(&part, n, |values| self.request(&part).transcript(values)))
            .collect();
        done.transcript = Some(Transcript {
            request: request_texts.join("; "),
            response: describe(exchange, self.request(call)),
        });
        Attempt { record, reply, next }
    }
}

fn output(call: &Call, reply: &Reply) -> ModelOutput {
    if reply.is_applied {
        reply
            .result(call)
            .map_or(ModelOutput::Applied, ModelOutput::Value)
    } else {
        ModelOutput::NotApplied
    }
}

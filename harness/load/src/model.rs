//! Loads with a `model`: generates their operations, sends them in the service's protocol, and records what they returned.

mod behavior;
mod call;
mod contention;
mod final_reads;
mod generator;
mod offline;
mod result;
mod timeline;

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::json;
use tally_base::nanos;
use tally_clients::{Exchange, Failure, SendError, Sent};
use tally_config::{Experiment, ModelFunction as Function, ModelSpec, Plan, Service, has_placeholder};
use tally_consistency::Model;
use tally_history::{Cause, InitialState, ModelInput, Op, Outcome, RequestRecord, Transcript};
use tally_request::{Cell, CellType, Scope, Values};
use tally_trial::TrialError;
use tally_workloads::Stream;

pub(crate) use self::behavior::ModelUsers;
use self::call::Call;
pub(crate) use self::final_reads::read_final_state;
use self::generator::Generator;
pub use self::offline::{Engine, run_models};
use self::result::{Extractors, Reply};
use self::timeline::Timeline;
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
    /// For each operation.
    extractors: Vec<Extractors>,
    /// What its keys begin with, and those of no other load, trial or run. So they start empty.
    prefix: String,
    /// Whether `release` names the owner, and so does no harm if the lock belongs to another.
    names_owner: bool,
    /// None unless the model is a lock.
    lock: Option<contention::Settings>,
    /// See [`Service::late_grace`].
    pub(crate) grace: Duration,
    generator: Mutex<Generator>,
}

/// Over how many nodes the requests are spread; 0 if they have no nodes, or follow a role.
fn spread_nodes(service: &Service) -> u16 {
    match service.client.follow {
        Some(_) => 0,
        None => service.routed_nodes().len() as u16,
    }
}

/// Fails if Tally's own requests could make a correct service look broken.
fn refuse_hazards(
    service: &Service,
    name: &str,
    spec: &ModelSpec,
    names_owner: bool,
) -> Result<(), TrialError> {
    if matches!(spec.model, Model::Lock { .. }) && !names_owner && service.connection.attempts > 1 {
        return Err(TrialError::input(
            format!("a retry of `release` in the load `{name}` could release the lock of another client"),
            "let it check the owner `{{ value }}`, or remove `attempts`",
        ));
    }
    if let Some(check) = service.checks_of(name, true).next() {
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
        initial: InitialState,
    ) -> Result<Vec<Self>, TrialError> {
        let mut all = Vec::new();
        for ((own, load), name) in service
            .loads
            .iter()
            .zip(0..)
            .zip(experiment.loads.iter().map(|load| &load.name))
        {
            let Some(spec) = &own.model else { continue };
            let has = |function, name| {
                spec.position(function).map(|at| {
                    has_placeholder(&own.requests[at], name) || own.requests[at].body_file.is_some()
                })
            };
            let lacks_key = [Function::Enqueue, Function::Dequeue, Function::Acquire]
                .into_iter()
                .find(|function| has(*function, "key") == Some(false));
            let is_alone = spec.keys == 1 && service.loads.len() == 1;
            if let Some(function) = lacks_key.filter(|function| {
                !is_alone || (*function != Function::Acquire && initial != InitialState::Empty)
            }) {
                return Err(TrialError::input(
                    format!(
                        "`{}` of the load `{name}` does not send `{{{{ key }}}}`",
                        function.name()
                    ),
                    "a fixed name needs `keys = 1` and a single load, and for a queue a program that starts empty in `{{ folder }}`",
                ));
            }
            let names_owner = spec.position(Function::Release).is_some_and(|at| {
                ["value", "captured"]
                    .iter()
                    .any(|name| has_placeholder(&own.requests[at], name))
            });
            refuse_hazards(service, name, spec, names_owner)?;
            let extractors = spec.operations.iter().zip(0..).map(|(operation, ordinal)| {
                let commands = loads
                    .request(RequestPosition { load, ordinal, n: 0 })
                    .bound
                    .commands()
                    .len();
                let bound = Extractors::bind(operation, service.syntax(), commands, &model_scope(own, scope));
                bound.map_err(|error| {
                    flawed(
                        &format!("`{}` of the load `{name}`", operation.function.name()),
                        error,
                    )
                })
            });
            let lock = match spec.model {
                Model::Lock { lease } => Some(contention::Settings {
                    keys: spec.keys,
                    is_keyed: lacks_key.is_none(),
                    hold: nanos(spec.hold),
                    lease,
                    users: plan.loads[usize::from(load)].pattern.users(),
                    is_spread: spread_nodes(service) > 1,
                }),
                _ => None,
            };
            let timeline = Timeline::new(plan, load, own.think, nanos(spec.hold));
            all.push(Self {
                plan,
                service,
                lock,
                grace: service.late_grace(spec, plan.phases.drain),
                load,
                loads,
                spec,
                extractors: extractors.collect::<Result<_, _>>()?,
                prefix: format!("k{:010x}", Stream::new(0, &loads.tag, name).word() >> 24),
                names_owner,
                generator: Mutex::new(Generator::new(spec, timeline)),
            });
        }
        Ok(all)
    }

    fn generator(&self) -> MutexGuard<'_, Generator> {
        self.generator.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that `count` faults have ended so far.
    pub(crate) fn on_faults_ended(&self, count: usize) {
        self.generator().timeline.ended = count;
    }

    fn has(&self, function: Function) -> bool {
        self.spec.position(function).is_some()
    }

    /// The index of the operation. A transaction that consists of several counts as the first.
    fn index(&self, call: &Call) -> usize {
        self.spec.position(call.function).unwrap_or(0)
    }

    fn which(&self, call: &Call, n: u32) -> RequestPosition {
        RequestPosition {
            load: self.load,
            ordinal: self.index(call) as u32,
            n,
        }
    }

    fn request(&self, call: &Call) -> &PreparedRequest {
        self.loads.request(self.which(call, 0))
    }

    /// The operations whose commands make up the request of `call`.
    fn parts(&self, call: &Call) -> Vec<Call> {
        if self.has(call.function) {
            return vec![call.clone()];
        }
        let frame = |function| self.has(function).then(|| Call::new(function, 0, 0));
        frame(Function::Begin)
            .into_iter()
            .chain(call.steps.iter().cloned())
            .chain(frame(Function::Commit))
            .collect()
    }

    fn with_values<T>(&self, call: &Call, n: u32, with: impl FnOnce(&Values<'_>) -> T) -> T {
        let key = |key| format!("{}-{key}", self.prefix);
        let value = match call.function {
            Function::Transaction => call.micro_ops(|number| key(number).into()).to_string(),
            _ => call.value.to_string(),
        };
        let variables = &[
            Cell::new(key(call.key), CellType::String),
            Cell::new(value, CellType::Json),
            Cell::new(call.expected.to_string(), CellType::Json),
        ];
        self.loads.values(self.which(call, n), |values| {
            with(&Values {
                variables,
                captured: &call.captured,
                draw: n.into(),
                ..*values
            })
        })
    }

    fn write(&self, call: &Call, n: u32, out: &mut Vec<u8>) {
        for part in self.parts(call) {
            self.with_values(&part, n, |values| self.request(&part).write(values, out));
        }
    }

    /// What the request would have ended as without the [grace](Self::grace), if it used any of that.
    fn timed_out(&self, sent: &Sent) -> Option<Exchange> {
        let gave_up = sent.sent_ns? + nanos(self.service.connection.timeout);
        let is_late = !self.grace.is_zero()
            && sent.last_byte_ns > gave_up
            && matches!(sent.error, None | Some(SendError::Unknown));
        is_late.then_some(Exchange {
            sent: Sent {
                last_byte_ns: gave_up,
                status: 0,
                error: Some(SendError::Unknown),
                failure: Some(Failure::Timeout),
                ..*sent
            },
            response: None,
        })
    }

    /// The record of request `n`, and what its response shows.
    fn complete(
        &self,
        call: &Call,
        n: u32,
        client: Option<u32>,
        exchange: &Exchange,
    ) -> (RequestRecord, Option<Reply>) {
        let (loads, sent) = (self.loads, &exchange.sent);
        let (done, _) = self.with_values(call, n, |values| {
            completion(loads, loads.load(self.load), self.request(call), values, exchange)
        });
        let op = Op::new(
            n.into(),
            self.load,
            loads.line(self.which(call, n)),
            sent.intended_ns,
        );
        let mut record = RequestRecord { op, done };
        let RequestRecord { op, done } = &mut record;
        let reply = match exchange
            .response
            .as_ref()
            .map(|response| result::reply(self, call, n, response, done))
        {
            Some(Ok(Some(reply))) => {
                (done.outcome, done.cause, done.reason) = (Outcome::Ok, None, None);
                done.failed_check = None;
                Some(reply)
            }
            Some(Err(why)) => {
                (done.outcome, done.cause, done.reason) =
                    (Outcome::Unknown, Some(Cause::Undecided), Some(why));
                None
            }
            _ => None,
        };
        let has_failed = done.outcome == Outcome::Fail;
        self.generator()
            .observe(call, n, reply.as_ref(), has_failed, sent.last_byte_ns);
        // For metrics a late completion is a timeout; only the model learns its result.
        let timed_out = client.and_then(|_| self.timed_out(sent));
        if let Some(timed_out) = &timed_out {
            (*done, _) = self.with_values(call, n, |values| {
                completion(
                    loads,
                    loads.load(self.load),
                    self.request(call),
                    values,
                    timed_out,
                )
            });
        }
        op.node = sent.node;
        if matches!(self.spec.model, Model::Append { .. }) {
            call.function.name().clone_into(&mut op.function);
        } else {
            op.step = Some(self.index(call) as u16);
        }
        if let Some(input) = call.input(client) {
            let is_open = call.function == Function::Dequeue
                && self.service.has_driver()
                && (sent.indeterminate || sent.failure == Some(Failure::Timeout));
            op.input = Some(Box::new(json!(ModelInput {
                until: timed_out.map(|_| sent.last_byte_ns),
                is_open,
                ..input
            })));
            done.output = reply
                .as_ref()
                .map(|reply| Box::new(json!(reply.output(call, self.spec.model))));
        }
        let parts = self.parts(call).into_iter();
        let sent: Vec<_> = parts
            .map(|part| self.with_values(&part, n, |values| self.request(&part).transcript(values)))
            .collect();
        done.transcript = Some(Transcript {
            request: sent.join("; "),
            response: describe(exchange, self.request(call)),
        });
        (record, reply)
    }
}

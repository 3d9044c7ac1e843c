//! The load of a trial in which some loads send HTTP requests to functions.
//!
//! The harness sends, checks and records those as it does for any service. The platform's own load runs beside it, with or
//! without expressions. After both, an [`audit`] finds the responses that were wrong and the requests that were lost.

mod audit;
mod receipts;

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tally_agents::Data;
use tally_config::{Service, Url};
use tally_core::Context as _;
use tally_history::{FaultRecord, TrialTime};
use tally_load::{ServiceClient, scope};
use tally_platform_config::{PlatformExperiment as _, http_layers};
use tally_platform_history::{Found, PlatformWriter as _};
use tally_trial::{Figures, LaneReport, Load, Trial, TrialError, TrialStart};

use self::audit::Audit;
use self::receipts::Receipts;
use crate::fault::{Answered, HttpTraffic};
use crate::functions::Functions;
use crate::load::PlatformLoad;
use crate::world::World;

/// How long the audit goes on once the trial is cancelled.
const CANCELLATION_GRACE: Duration = Duration::from_secs(4);

/// The harness's client for the gateway, and what it has received.
pub(crate) struct HttpClient<'a> {
    client: ServiceClient<'a>,
    receipts: Arc<Receipts>,
}

impl<'a> HttpClient<'a> {
    pub(crate) fn new(
        trial: &'a Trial<'a>,
        requests: &Service,
        world: &dyn World,
    ) -> Result<Self, TrialError> {
        let gateway = world.http();
        let url = Url {
            host: gateway.ip().to_string(),
            ..scope::loopback_url(gateway.port())
        };
        let receipts = Arc::<Receipts>::default();
        let client = ServiceClient::new(trial, requests, url, &[gateway], scope::of_trial(requests)?)?;
        Ok(Self {
            client: client.with_observer(receipts.clone()),
            receipts,
        })
    }
}

pub(crate) struct HttpLoad<'a> {
    trial: &'a Trial<'a>,
    world: &'a dyn World,
    functions: &'a Functions,
    requests: Box<dyn Load + 'a>,
    expressions: PlatformLoad<'a>,
    receipts: &'a Receipts,
    /// Describes the first call that failed in the audit, with its log.
    first_failure: OnceLock<String>,
}

impl<'a> HttpLoad<'a> {
    pub(crate) fn new(
        http: &'a HttpClient<'a>,
        world: &'a dyn World,
        functions: &'a Functions,
        expressions: PlatformLoad<'a>,
    ) -> Result<Self, TrialError> {
        let trial = http.client.trial;
        trial
            .writer()?
            .write(|writer| writer.http_functions(&functions.http_versions()));
        Ok(Self {
            trial,
            world,
            functions,
            requests: http.client.load()?,
            expressions,
            receipts: &http.receipts,
            first_failure: OnceLock::new(),
        })
    }

    fn has_expressions(&self) -> bool {
        self.trial.plan.loads.iter().any(|load| !load.is_http)
    }

    /// Records what became of every accepted request, and returns which sets computed them when.
    fn audit(&self) -> HttpTraffic {
        let trial = self.trial;
        let receipts = self.receipts.take();
        let cx = StatusWithGrace {
            trial,
            grace: &trial.with_grace(CANCELLATION_GRACE),
        };
        let audit = Audit {
            gateway: self.world.http(),
            functions: self.functions,
            retention: trial.experiment.platform().timing.retention,
            cx: &cx,
        };
        let deadline = self.expressions.drain_deadline();
        let wait_end = audit.await_pending(&receipts, deadline);
        let audited = audit.examine_all(&receipts, &(self.expressions.current_keys)(), wait_end);
        if let Some(failure) = audit.describe_first_failure(&receipts, &audited) {
            self.first_failure.get_or_init(|| failure);
        }

        let mut requests = Vec::with_capacity(receipts.len());
        for (receipt, audited) in receipts.iter().zip(audited) {
            let is_unanswered = matches!(audited.call.found, Found::Nothing | Found::Overdue);
            requests.push(Answered {
                intended: TrialTime(receipt.intended),
                done: (!is_unanswered).then_some(TrialTime(receipt.received)),
                sets: audited.set.into_iter().collect(),
            });
            trial.write(|writer| writer.http_call(audited.call));
        }
        trial.step(&format!("audited {} accepted HTTP request(s)", requests.len()));
        HttpTraffic {
            layers: http_layers(trial.experiment),
            requests,
        }
    }
}

/// The trial's clock and status line, with a later cancellation.
struct StatusWithGrace<'a> {
    trial: &'a Trial<'a>,
    grace: &'a dyn tally_core::Context,
}

impl tally_core::Context for StatusWithGrace<'_> {
    fn now(&self) -> u64 {
        self.trial.now()
    }

    fn is_cancelled(&self) -> bool {
        self.grace.is_cancelled()
    }

    fn status(&self, text: &str) {
        self.trial.status(text);
    }
}

impl Load for HttpLoad<'_> {
    fn prepare(&self) -> Result<(), TrialError> {
        // Set-up steps and the rehearsal of read-backs already need workers.
        let sends_before_load = self.trial.experiment.plugin_requests().is_some_and(|requests| {
            requests.checks.iter().any(|check| check.after.is_some())
                || requests.loads.iter().any(|spec| spec.scenario.is_some())
        });
        if sends_before_load {
            let layers = tally_platform_config::on_demand_layers_in_use(self.trial.experiment);
            if !layers.is_empty() {
                self.world.activate(&layers).map_err(TrialError::setup)?;
            }
        }
        self.requests.prepare()
    }

    fn connect(&mut self) -> Result<TrialStart, TrialError> {
        self.expressions.connect()
    }

    fn send(&self) -> Result<Vec<LaneReport>, TrialError> {
        std::thread::scope(|scope| {
            let expressions = scope.spawn(|| self.expressions.send());
            let requests = self.requests.send();
            let expressions = expressions
                .join()
                .map_err(|_| TrialError::Panicked("a sending thread"))?;
            let mut lanes = requests?;
            lanes.extend(expressions?);
            Ok(lanes)
        })
    }

    /// Agents are refused for such an experiment.
    fn on_agent_data(&self, _: &Data) -> bool {
        false
    }

    fn listen(&self, drained: &AtomicBool) -> Result<(), TrialError> {
        self.expressions.listen(drained)
    }

    fn pace(&self) -> String {
        self.requests.pace()
    }

    fn counts(&self) -> String {
        let mut line = self.requests.counts();
        if self.has_expressions() {
            line += &format!("  expressions: {}", self.expressions.counts());
        }
        line
    }

    fn figures(&self) -> Figures {
        let (requests, expressions) = (self.requests.figures(), self.expressions.figures());
        Figures {
            sent: requests.sent + expressions.sent,
            ok: requests.ok + expressions.ok,
            errors: requests.errors + expressions.errors,
            in_flight: requests.in_flight + expressions.in_flight,
            ..requests
        }
    }

    fn after_fault(&self, ended: &[FaultRecord], sent: &AtomicBool) -> Result<(), TrialError> {
        self.requests.after_fault(ended, sent)
    }

    fn drain(&self) {
        if self.has_expressions() {
            self.expressions.drain();
        }
    }

    fn keep_trying(&self, faults: &[FaultRecord]) -> Result<(), TrialError> {
        self.requests.keep_trying(faults)
    }

    /// A fault is over once the platform has repaired it and the HTTP clients have recovered.
    fn complete(&self, faults: &mut [FaultRecord]) {
        self.expressions.complete_with(faults, Some(self.audit()));
        let repairs: Vec<_> = faults.iter().map(|fault| fault.recovered.clone()).collect();
        self.requests.complete(faults);
        for (fault, repair) in faults.iter_mut().zip(repairs) {
            let both = repair.zip(fault.recovered.take());
            fault.recovered = both.map(|(repair, seen)| if seen.at > repair.at { seen } else { repair });
        }
    }

    fn read_back(&self, faults: &[FaultRecord]) -> Result<(), TrialError> {
        self.requests.read_back(faults)
    }

    fn tear_down(&self) {
        self.requests.tear_down();
    }

    fn warnings(&self) -> Vec<(String, String)> {
        let failure = self.first_failure.get().map(|failure| {
            let remedy = "the log is from Tally's own run of the function on that request";
            (failure.clone(), remedy.to_owned())
        });
        [
            Vec::from_iter(failure),
            self.requests.warnings(),
            self.expressions.warnings(),
        ]
        .concat()
    }
}

//! The load on a service: sends the requests, records their results, and reads back what was acknowledged.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use tally_agents::{Data, SealingKey};
use tally_clients::{Limits, Options, Origins};
use tally_config::{Metric, MetricRef, Share};
use tally_core::{Context, Silent};
use tally_history::{CARRIERS, Cause, Contract, FINAL_READS, FaultRecord, Line, Timeline};
use tally_trial::{Figures, LaneReport, Load, Trial, TrialError};

use crate::agent;
use crate::carriers::CarrierCounts;
use crate::client::ServiceClient;
use crate::contract::{contract, outage_timeout};
use crate::early_expiry::EarlyExpiries;
use crate::lane::Numbers;
use crate::model::{ModelLoad, read_final_state};
use crate::outcome::Completed;
use crate::overtime::Unused;
use crate::read_back::{Network, Reader, Visibility};
use crate::recorder::Recorder;
use crate::remains;
use crate::requests::BoundScenario;
use crate::scenario::Logins;
use crate::scenario::untimed;
use crate::scrape::Scraper;
use crate::sender::Sender;
use crate::shutdowns::Flights;
use crate::transport::Pace;

/// Time limit for the read-back if the trial was cancelled.
const CANCELLED_READ_BACK_TIMEOUT: Duration = Duration::from_secs(4);
/// During the load, read-backs run at about the load's rate divided by this.
const READ_BACK_RATE_DIVISOR: u32 = 4;

impl ServiceClient<'_> {
    /// The load of the trial.
    ///
    /// # Errors
    /// If the trial cannot be recorded.
    pub fn load(&self) -> Result<Box<dyn Load + '_>, TrialError> {
        tally_clients::reserve_files(self.service.connection.max_connections as usize);
        crate::routing::discover_shards(&self.service, &self.options().endpoint, &self.nodes.membership);
        let scrapers = self.service.scrapes.iter().map(|spec| Scraper::new(self, spec));
        let expectations = self.trial.experiment.expectations.iter();
        let mut metrics = expectations
            .flat_map(|expectation| expectation.metrics())
            .flat_map(MetricRef::metrics);
        Ok(Box::new(ServiceLoad {
            scrapers: scrapers.collect::<Result<_, _>>()?,
            visibility: metrics
                .any(|metric| metric == Metric::TimeToVisible)
                .then(Mutex::default),
            client: self,
            key: SealingKey::random()
                .ok_or_else(|| TrialError::Environment("the system provides no random bytes".to_owned()))?,
            models: ModelLoad::all(
                self.trial.experiment,
                self.trial.plan,
                &self.service,
                &self.loads,
                &self.scope,
            )?,
            origins: self
                .loads
                .keep_origins(crate::origins::resolve(&self.service, &self.url, &self.scope)?),
            carriers: CarrierCounts::new(&self.loads),
            trial: self.trial,
            numbers: Numbers::of(self.trial.plan, &self.loads),
            limits: self.probe.options().limits,
            recorder: Recorder::new(self.trial.writer()?.clone()),
            started: AtomicU64::new(0),
            early_expiries: EarlyExpiries::default(),
            contract: self.contract(),
            teardown_failures: OnceLock::new(),
            role_conflict_warning: OnceLock::new(),
            timeline: Mutex::new(Timeline::new(
                self.contract(),
                self.trial.experiment.promises(self.trial.plan),
            )),
            logins: Logins::default(),
            unused: Unused::of(self.trial.plan),
            flights: Flights::new(&self.trial.plan.faults, &self.trial.directory()),
        }))
    }

    fn contract(&self) -> Contract {
        Contract {
            shards: self.nodes.shards(),
            url: if self.is_url_internal {
                String::new()
            } else {
                self.url.to_string()
            },
            ..contract(self.trial.experiment, &self.service, self.trial.plan)
        }
    }
}

struct ServiceLoad<'a> {
    client: &'a ServiceClient<'a>,
    trial: &'a Trial<'a>,
    numbers: Numbers<'a>,
    models: Vec<ModelLoad<'a>>,
    limits: Limits,
    origins: Arc<Origins>,
    carriers: CarrierCounts,
    recorder: Recorder,
    contract: Contract,
    /// The requests that this process has started, including those in flight; 0 once the load is sent.
    started: AtomicU64,
    early_expiries: EarlyExpiries,
    /// The failures of the scenarios' teardown, once that has run.
    teardown_failures: OnceLock<Vec<String>>,
    /// The warning that two nodes claimed the followed role during the read-back.
    role_conflict_warning: OnceLock<(String, String)>,
    /// The outcomes over time, from which outages are found. Collected only if there are faults.
    timeline: Mutex<Timeline>,
    logins: Logins,
    /// The request numbers at which the overtime continues. Updated only if there are faults.
    unused: Unused,
    /// The start and end of each request, if a fault shuts a node down.
    flights: Option<Flights>,
    scrapers: Vec<Scraper<'a>>,
    /// The writes whose visibility is timed, if an expectation asks for that.
    visibility: Option<Mutex<Visibility>>,
    /// Encrypts records that hold users' credentials, in the reports of agents and in temporary files.
    key: SealingKey,
}

impl Drop for ServiceLoad<'_> {
    /// Writes the trace. This happens on drop, because the trace is needed most when the setup or the load has failed.
    fn drop(&mut self) {
        if let Some(trace) = &self.client.loads.trace {
            self.trial
                .write(|writer| writer.document(crate::trace::FILE, &trace.finish()));
        }
    }
}

impl ServiceLoad<'_> {
    fn options(&self) -> Options {
        Options {
            origins: Arc::clone(&self.origins),
            ..self.client.options()
        }
    }

    fn scenarios(&self) -> impl Iterator<Item = &BoundScenario> {
        self.client
            .loads
            .loads
            .iter()
            .filter_map(|load| load.scenario.as_deref())
    }

    fn sender<'a>(&'a self, on_complete: &'a (dyn Fn(Completed) + Sync)) -> Sender<'a> {
        Sender {
            models: &self.models,
            service: &self.client.service,
            plan: self.trial.plan,
            numbers: &self.numbers,
            loads: &self.client.loads,
            logins: &self.logins,
            options: self.options(),
            share: Share::ALL,
            max_rate: self.trial.experiment.safety.max_rate,
            start: self.trial.start().instant,
            on_complete,
        }
    }

    fn must_stop(&self) -> bool {
        self.trial.is_cancelled() || self.client.check_driver().is_err()
    }

    /// Notes what a request of the load or the overtime shows about the service.
    fn observe(&self, completed: &Completed) {
        if !self.trial.plan.faults.is_empty() {
            self.unused.mark_used(completed.position);
            let mut timeline = self.timeline.lock().unwrap_or_else(PoisonError::into_inner);
            timeline.add(Line::Request(&completed.record));
        }
        // Read-backs go to the node that acknowledges writes.
        let is_acknowledged_write = completed.record.done.needs_read_back;
        if is_acknowledged_write && let Some(node) = completed.record.op.node {
            self.client
                .nodes
                .acknowledge(node, completed.record.done.timing.done.unwrap_or_default().0);
        }
    }

    fn record(&self, mut completed: Completed) {
        if let Some(form) = completed.reply_form.take() {
            let load = self.client.loads.load(completed.position.load);
            load.reply_forms.note(completed.step_and_number(load), form);
        }
        self.carriers.add(&self.client.loads, &completed);
        if let Some(expiry) = completed.early_expiry {
            self.early_expiries.add(completed.position.load, expiry);
        }
        self.observe(&completed);
        let went_to_target = !completed.record.done.elsewhere;
        if went_to_target && let Some(flights) = &self.flights {
            flights.add(&completed.record);
        }
        self.recorder.request(completed.position, completed.record);
    }

    fn read_final_model_states(
        &self,
        reader: &Reader<'_>,
        progress: &dyn Fn(usize, usize),
    ) -> Result<(), TrialError> {
        if !self.models.is_empty() {
            let mut records = Vec::new();
            for model in &self.models {
                records.extend(read_final_state(model, reader, progress)?);
            }
            self.trial.write(|writer| {
                writer
                    .flush()
                    .and_then(|()| writer.document(FINAL_READS, &records))
            });
        }
        Ok(())
    }

    /// Ends the trial before its load if a read-back check does not work.
    fn rehearse(&self) -> Result<(), TrialError> {
        let timeout = self.trial.plan.phases.drain;
        let rehearsed = self.with_reader(&[], self.trial, |reader| reader.rehearse(timeout));
        let problem = match self.client.check_driver().and(rehearsed) {
            Ok(None) => return Ok(()),
            Ok(Some(doubt)) => TrialError::Rehearsal(doubt),
            Err(error) => error,
        };
        for failure in untimed::tear_down(&self.client.loads) {
            self.trial
                .event(&format!("the teardown did not finish: {failure}"));
        }
        Err(problem)
    }

    fn with_reader<T>(
        &self,
        faults: &[FaultRecord],
        cx: &dyn Context,
        read: impl FnOnce(Reader<'_>) -> T,
    ) -> T {
        let network = Network {
            options: Options {
                origins: Arc::clone(&self.origins),
                ..self.client.read_back_options()
            },
            timeout: self.client.scope.timeout,
            start: self.trial.start().instant,
        };
        read(Reader {
            loads: &self.client.loads,
            recorder: &self.recorder,
            faults,
            transport: &network,
            cx,
        })
    }
}

impl Load for ServiceLoad<'_> {
    fn agent_details(&self) -> Result<serde_json::Value, TrialError> {
        agent::details(self.client, self.key.clone())
    }

    fn prepare(&self) -> Result<(), TrialError> {
        let contract = self.client.contract();
        self.trial.write(|writer| writer.contract(&contract));
        for scenario in self.scenarios() {
            scenario
                .items
                .archive_in(&self.trial.directory(), self.key.clone());
        }
        for scraper in &self.scrapers {
            scraper.await_metrics(self.client.service.ready_timeout, self.trial)?;
        }
        untimed::set_up(
            &self.client.loads,
            &self.options(),
            self.client.scope.timeout,
            self.trial,
        )?;
        self.rehearse()
    }

    fn agent_setup(&self) -> Option<serde_json::Value> {
        agent::updates::setup(&self.client.loads)
    }

    fn agent_routes(&self, endpoints: Vec<SocketAddr>) -> Option<serde_json::Value> {
        agent::updates::routes(self.client, endpoints)
    }

    fn send(&self) -> Result<Vec<LaneReport>, TrialError> {
        let record = |done| self.record(done);
        let cx = Silent(|| self.trial.now(), || self.must_stop());
        let lanes = self.sender(&record).send(&cx, &self.started);
        self.started.store(0, Ordering::Relaxed);
        lanes
    }

    fn on_agent_data(&self, data: &Data) -> bool {
        if data.kind == agent::tokens::KIND {
            return agent::tokens::receive(&self.key, &data.body).is_some();
        }
        if data.kind == agent::items::KIND {
            return agent::items::receive(&self.client.loads, &self.key, &data.body).is_some();
        }
        // The agents' requests count against `max_rate`, so read-backs during the load get only the remainder.
        self.limits.count_request();
        let Ok(completed) = serde_json::from_slice(&data.body) else {
            return false;
        };
        self.record(completed);
        true
    }

    fn listen(&self, drained: &AtomicBool) -> Result<(), TrialError> {
        let trial = self.trial;
        let is_over = &|| drained.load(Ordering::Acquire) || trial.is_cancelled();
        std::thread::scope(|scope| {
            for scraper in &self.scrapers {
                scope.spawn(move || scraper.run(trial, is_over));
            }
            let Some(visibility) = &self.visibility else {
                return Ok(());
            };
            let state = &mut visibility.lock().unwrap_or_else(PoisonError::into_inner);
            self.with_reader(&[], &Silent(|| trial.now(), is_over), |reader| {
                reader.sample_visibility(state)
            })
        })
    }

    fn pace(&self) -> String {
        let users = crate::users::status(self.trial, &self.client.loads, self.recorder.counts().iterations);
        users + &self.recorder.describe_last_second(self.trial.now())
    }

    fn counts(&self) -> String {
        let counts = self.recorder.counts();
        let started = self.started.load(Ordering::Relaxed);
        let mut line = format!("sent {}  ok {}", counts.sent.max(started), counts.succeeded);
        if started > counts.sent {
            line += &format!("  in flight {}", started - counts.sent);
        }
        for (cause, count) in counts.failures {
            let prefix = if cause == Cause::Status { "error " } else { "" };
            line += &format!("  {prefix}{} {count}", cause.label());
        }
        line
    }

    fn figures(&self) -> Figures {
        let started = self.started.load(Ordering::Relaxed);
        Figures {
            users: crate::users::active(self.trial, &self.client.loads),
            ..self
                .recorder
                .figures(self.trial.now(), started, &self.contract.loads)
        }
    }

    /// Reads back the latest acknowledged writes until the next fault starts or the load is sent. The rate is low because the load
    /// is being measured; everything is read back after the load.
    fn after_fault(&self, ended: &[FaultRecord], is_load_sent: &AtomicBool) -> Result<(), TrialError> {
        for model in &self.models {
            model.on_faults_ended(ended.len());
        }
        let trial = self.trial;
        let now = self.trial.now();
        let starts = trial.plan.faults.iter().map(|fault| fault.start);
        let (begun, later): (Vec<u64>, Vec<u64>) = starts.partition(|start| *start <= now);
        let next_fault_start = later.into_iter().min().unwrap_or(u64::MAX);
        let is_over = || {
            is_load_sent.load(Ordering::Acquire) || trial.is_cancelled() || trial.now() >= next_fault_start
        };
        // While another fault is active, missing data cannot be distinguished from unreachable data.
        if begun.len() > ended.len() || is_over() {
            return Ok(());
        }
        let requests = self.recorder.counts().sent.clamp(1, u64::from(u32::MAX)) as u32;
        let mean_request_interval = Duration::from_nanos(now) / requests;
        let pace = Pace {
            readers: 1,
            node: None,
            think: mean_request_interval * READ_BACK_RATE_DIVISOR,
        };
        self.with_reader(ended, &Silent(|| trial.now(), is_over), |reader| {
            reader.read_recent(pace)
        })
    }

    fn keep_trying(&self, faults: &[FaultRecord]) -> Result<(), TrialError> {
        let trial = self.trial;
        // The loads whose outage is still undecided, `overdue` after the recovery deadline.
        let open_loads = |overdue| {
            let timeline = self.timeline.lock().unwrap_or_else(PoisonError::into_inner);
            let mut loads = timeline.undecided_loads(faults, overdue);
            // New logins could not show that the old ones work again.
            loads.retain(|load| !self.client.loads.load(*load).has_login() || self.logins.count(*load) > 0);
            loads
        };
        if self.must_stop() || open_loads(Duration::ZERO).is_empty() {
            return Ok(());
        }
        trial.step("the service has not visibly recovered, so the load goes on");

        let record = |done: Completed| {
            self.observe(&done);
            self.recorder.overtime_request(done.position, done.record);
        };
        let deadline = trial.experiment.promises(trial.plan).recovery;
        let cx = Silent(|| trial.now(), || self.must_stop());
        let is_load_sent = AtomicBool::new(false);
        std::thread::scope(|scope| {
            // As under load, the writes from before the fault are read back before new ones can replace them.
            let reading = scope.spawn(|| self.after_fault(faults, &is_load_sent));
            let result = crate::keep_trying::run(
                &self.sender(&record),
                &self.unused,
                faults,
                deadline,
                &open_loads,
                &cx,
            );
            is_load_sent.store(true, Ordering::Release);
            let read = reading
                .join()
                .map_err(|_| TrialError::Panicked("the read-back thread"));
            result.and(read.flatten())
        })
    }

    fn complete(&self, faults: &mut [FaultRecord]) {
        let has_driver = self.client.service.has_driver();
        let carriers = self
            .carriers
            .totals(&self.client.loads, &self.numbers, has_driver);
        self.trial.write(|writer| writer.document(CARRIERS, &carriers));

        if let Some(flights) = &self.flights {
            let targets = self.client.nodes.targets().iter();
            flights.count(
                faults,
                &targets.map(|node| node.name.as_str()).collect::<Vec<_>>(),
            );
        }
        self.timeline
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .record_recoveries(faults);
    }

    fn read_back(&self, faults: &[FaultRecord]) -> Result<(), TrialError> {
        self.client.check_driver()?;
        let trial = self.trial;
        let progress = |done, all| {
            let figures = Figures {
                phase: "read-back",
                ..self.figures()
            };
            trial.show_counts(&format!("read back {done} of {all},"), &self.counts(), figures);
        };
        let read = self.with_reader(faults, &trial.with_grace(CANCELLED_READ_BACK_TIMEOUT), |reader| {
            if let Some(visibility) = &self.visibility {
                reader.finish_visibility(&mut visibility.lock().unwrap_or_else(PoisonError::into_inner))?;
            }
            self.read_final_model_states(&reader, &progress)?;
            reader.read_all(outage_timeout(trial.plan, faults), &progress)
        });

        let loads = &self.client.loads.loads;
        let has_read_backs = loads.iter().any(|load| !load.read_backs.is_empty());
        if has_read_backs
            && let Some(role) = &self.client.service.client.follow
            && let Some((writer, other)) = self.client.nodes.rivals(role)
        {
            self.role_conflict_warning.get_or_init(|| {
                (
                    format!("`{other}` also claims the role `{role}`; writes were read back from `{writer}`"),
                    "fence a deposed node before it restarts; `nodes = \"all\"` in the check reads from both"
                        .to_owned(),
                )
            });
        }

        read.and_then(|()| self.client.check_driver())
    }

    fn leave_data(&self) -> Result<bool, TrialError> {
        self.with_reader(&[], self.trial, |reader| remains::leave(&self.models, &reader))
    }

    fn finds_data(&self) -> Result<bool, TrialError> {
        self.with_reader(&[], self.trial, |reader| remains::find(&self.models, &reader))
    }

    fn signatures(&self) -> Vec<String> {
        let has_read_backs = self
            .client
            .loads
            .loads
            .iter()
            .any(|load| !load.read_backs.is_empty());
        let keys = self.models.iter().map(|model| model.prefix.clone());
        // Every `{{ id }}` begins with the tag and a dash.
        keys.chain(has_read_backs.then(|| self.trial.tag() + "-"))
            .collect()
    }

    fn tear_down(&self) {
        self.teardown_failures
            .get_or_init(|| untimed::tear_down(&self.client.loads));
    }

    fn is_client_stuck(&self) -> bool {
        self.client.driver().was_stuck
    }

    fn warnings(&self) -> Vec<(String, String)> {
        let failures = self.teardown_failures.get().into_iter().flatten();
        failures
            .map(|why| {
                (
                    why.clone(),
                    "the teardown did not finish: clean up by hand".to_owned(),
                )
            })
            .chain(self.role_conflict_warning.get().cloned())
            .chain(self.early_expiries.warnings(&self.client.loads))
            .chain(self.scrapers.iter().flat_map(Scraper::warnings))
            .chain(self.client.nodes.warning())
            .chain(self.client.driver_warnings())
            .collect()
    }
}

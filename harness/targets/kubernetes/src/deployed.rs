//! A running workload: finds it, locks it against other runs, changes it for a trial, and puts it back.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use kube::core::DynamicObject;
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use tally_config::{Service, Url, Workload};
use tally_history::WorkloadFact;
use tally_supervisor::Script;
use tally_trial::TrialError;
use tokio::task::AbortHandle;

use crate::change::Change;
use crate::fault::Undo;
use crate::found::{Found, kinds};
use crate::lock::{self, LeaseLock};
use crate::pods::selector;
use crate::restore::{self, RestoreRecord};
use crate::rights;
use crate::route::Route;
use crate::scaler::{self, PATIENCE, Scaler, bounds};
use crate::server::Server;
use crate::view::{View, WorkloadState};
use crate::watch::{self, PodOwners};
use crate::{controllers, forward, manifest};

/// How long the first lists may take.
const LISTED: Duration = Duration::from_secs(20);

/// A workload that is locked and watched until this is finished or dropped.
#[derive(Debug)]
pub(crate) struct Deployed {
    pub(crate) server: Server,
    pub(crate) workload: Workload,
    pub(crate) view: Arc<View>,
    pub(crate) route: Route,
    /// The label selector of its pods.
    pub(crate) selector: Value,
    /// The machines that a fault may kill.
    pub(crate) machines: Vec<String>,
    /// Its autoscaler before the trial.
    autoscaler: Option<DynamicObject>,
    /// The trial's change to the autoscaler.
    pub(crate) change: Option<Change>,
    /// The user's scaling program, which replaces the autoscaler.
    program: Option<Script>,
    held: Mutex<Held>,
}

/// What the trial holds and must release at its end.
#[derive(Debug, Default)]
struct Held {
    lock: Option<LeaseLock>,
    /// What has to be put back, once something may have been changed.
    note: Option<RestoreRecord>,
    /// The task that queries the user's scaling program.
    scaler: Option<AbortHandle>,
    /// How to end the faults under way.
    undo: BTreeSet<Undo>,
}

impl Deployed {
    /// Locks the workload of `service`, undoes changes left by a killed run, and finds the workload's related objects.
    /// Also returns messages for the user.
    ///
    /// # Errors
    /// What is not there, not allowed or cannot be reached, with its remedy; nothing of the trial was changed by then.
    pub(crate) fn find(
        service: &Service,
        faults: &[tally_config::Fault],
        in_cluster: bool,
    ) -> Result<(Self, Vec<String>), TrialError> {
        let Some(workload) = &service.workload else {
            return Err(TrialError::Setup("no workload is to be tested".to_owned()));
        };
        let program = scaler::program(service, workload)?;
        let server = Server::connect(workload)?;
        let rights = rights::ask(&server, service, workload, &kinds(faults), in_cluster)?;
        rights::must_be_there(&rights, &server)?;
        // Taking the lock may restore the workload, so it is read afterwards.
        let (lock, put) = LeaseLock::take(&server, &workload.object)?;
        let found = match Found::of(&server, service, workload, faults, in_cluster) {
            Ok(found) => found,
            Err(problem) => {
                if let Err(left) = lock.release(&server) {
                    tracing::warn!(left, "a lease is left");
                }
                return Err(problem);
            }
        };
        let object = found.object;
        let deployed = Self {
            program,
            view: Arc::default(),
            workload: workload.clone(),
            route: found.route,
            autoscaler: found.autoscaler,
            change: found.change,
            held: Mutex::new(Held {
                lock: Some(lock),
                ..Held::default()
            }),
            machines: found.machines,
            selector: object.data["spec"]["selector"].clone(),
            server,
        };
        deployed.watch(
            &object,
            rights
                .iter()
                .all(|right| right.allowed || right.resource != "events"),
        );
        let listed = |now: &WorkloadState| (now.listed && now.size.is_some()).then_some(());
        deployed.view.wait(LISTED, listed).ok_or_else(|| {
            TrialError::Setup(format!(
                "the pods of {} were not listed within {LISTED:?}",
                workload.object
            ))
        })?;
        let missing = rights::missing(&rights);
        let changed = deployed.autoscaler.as_ref().filter(|_| deployed.change.is_some());
        let warning = changed.and_then(manifest::may_be_reverted);
        let told = put
            .into_iter()
            .chain(missing)
            .chain(warning)
            .chain(deployed.route.warning.clone())
            .chain(controllers::warnings(&deployed.server, &workload.object, &object))
            .chain([deployed.sentence()]);
        let told = told.collect();
        Ok((deployed, told))
    }

    /// `service` with the address at which this host reaches it, and that URL.
    ///
    /// # Errors
    /// If no port is free for a port-forward.
    pub(crate) fn reached(&self, service: &Service) -> Result<(Service, Url), TrialError> {
        let mut service = service.clone();
        if service.url.is_none() {
            // The file names the cluster, which allows the hosts that the cluster reports.
            service.hosts.push(self.route.url.host.clone());
            service.url = Some(self.route.url.clone());
        }
        if let Some(port) = self.route.forwarded {
            let opened = forward::open(crate::fault::api(self), port, Arc::clone(&self.view));
            let address = self
                .server
                .runtime
                .block_on(opened)
                .map_err(|error| TrialError::Setup(format!("no port-forward: {error}")))?;
            service.connection.connect_to = Some(Url {
                host: address.ip().to_string(),
                port: address.port(),
                ..self.route.url.clone()
            });
        }
        Ok((service, self.route.url.clone()))
    }

    /// Writes down how to undo a change, before it is made.
    pub(crate) fn note(&self, change: &Change) -> Result<(), TrialError> {
        let mut held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        held.note = Some(change.note.clone());
        held.lock
            .as_ref()
            .map_or(Ok(()), |lock| lock.note(&self.server, &change.note))
    }

    /// `shop/deployment/checkout on kind-shop: 2 pod(s) ready, autoscaler checkout, asked at http://...`
    fn sentence(&self) -> String {
        let pods = self.view.with(|now| now.ready().count());
        let scaled = match &self.autoscaler {
            Some(autoscaler) => format!("autoscaler {}", autoscaler.name_any()),
            None => "no autoscaler".to_owned(),
        };
        format!(
            "{} on {}: {pods} pod(s) ready, {scaled}, asked at {}",
            self.workload.object, self.server.context, self.route
        )
    }

    /// The scaler that carries out the decisions of the user's program, if there is one.
    fn scaler(&self) -> Option<Scaler> {
        let (server, name) = (&self.server, &self.workload.object);
        self.program.as_ref()?;
        Some(Scaler {
            workloads: server.workloads(name),
            name: name.name.clone(),
            samples: server.pod_metrics(&name.namespace),
            labels: selector(&self.selector),
            bounds: bounds(self.autoscaler.as_ref()?),
            view: Arc::clone(&self.view),
        })
    }

    fn watch(&self, object: &DynamicObject, has_events: bool) {
        let (server, name) = (&self.server, &self.workload.object);
        let runtime = &server.runtime;
        let labels = selector(&self.selector);
        let view = || Arc::clone(&self.view);
        runtime.spawn(watch::sizes(server.workloads(name), name.name.clone(), view()));
        let makers = PodOwners {
            sets: server.objects(&name.namespace, ["apps", "v1", "ReplicaSet", "replicasets"]),
            workload: object.uid().unwrap_or_default(),
            known: BTreeMap::new(),
        };
        let pods = Api::namespaced(server.client.clone(), &name.namespace);
        runtime.spawn(watch::pods(pods, labels.clone(), makers, view()));
        if has_events {
            runtime.spawn(watch::images(
                server.objects(&name.namespace, ["", "v1", "Event", "events"]),
                view(),
            ));
        }
        if (self.autoscaler.is_some() || self.change.is_some()) && self.program.is_none() {
            self.view.with(|now| now.is_scaled = true);
            let samples = server.pod_metrics(&name.namespace);
            let autoscalers = server.autoscalers(&name.namespace);
            runtime.spawn(watch::looks(autoscalers, name.clone(), samples, labels, view()));
        }
    }

    /// Starts recording into the directory `trial`, and starts the scaling program. The trial begins at `start`.
    pub(crate) fn begin(&self, start: Instant, trial: &Path) -> Result<(), TrialError> {
        let tested = WorkloadFact::Tested {
            workload: self.workload.object.to_string(),
            door: self.route.to_string(),
            server: self.server.version.clone(),
        };
        self.view.record(start, trial, tested)?;
        if let (Some(scaler), Some(program)) = (self.scaler(), &self.program) {
            let [min, max] = scaler.bounds;
            let rule = WorkloadFact::Rule {
                name: program.line(),
                spec: json!({ "minReplicas": min, "maxReplicas": max }),
            };
            self.view.hear(start, [rule]);
            let task = scaler.run(start, program.clone().coprocess(PATIENCE));
            let task = self.server.runtime.spawn(task);
            let mut held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
            held.scaler = Some(task.abort_handle());
        }
        Ok(())
    }

    /// Stores how to end a fault, before it begins.
    pub(crate) fn remember(&self, undo: Undo) -> Result<(), tally_core::FaultError> {
        self.note_faults(|all| all.insert(undo))
    }

    /// Removes that note once the fault has ended.
    pub(crate) fn forget(&self, undo: &Undo) -> Result<(), tally_core::FaultError> {
        self.note_faults(|all| all.remove(undo))
    }

    fn note_faults(
        &self,
        change: impl FnOnce(&mut BTreeSet<Undo>) -> bool,
    ) -> Result<(), tally_core::FaultError> {
        let mut held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut held.undo);
        let lock = held.lock.as_ref();
        lock.map_or(Ok(()), |lock| lock.note_faults(&self.server, &held.undo))
            .map_err(tally_core::FaultError)
    }

    /// Closes the trial's record, undoes all changes, and releases the lock.
    ///
    /// # Errors
    /// What could not be restored or written.
    pub(crate) fn finish(&self) -> Result<(), String> {
        let written = self.view.close().map_err(|error| error.to_string());
        let held = std::mem::take(&mut *self.held.lock().unwrap_or_else(PoisonError::into_inner));
        if let Some(scaler) = held.scaler {
            scaler.abort();
        }
        let Some(lock) = held.lock else { return written };
        let again = "`tally down EXPERIMENT` tries again";
        let undone = (held.undo.iter()).map(|undo| undo.run(&self.server, &self.workload.object));
        let undone: Result<Vec<String>, String> = undone.collect();
        let put = held
            .note
            .map(|note| restore::put_back(&self.server, &self.workload.object, &note));
        let left = match put.transpose() {
            Ok(put) => put.filter(|put| put.is_left).map(|put| put.text),
            Err(problem) => {
                // The restore note stays for the next run.
                lock.leave();
                return Err(format!("{problem}; {again}"));
            }
        };
        if let Err(problem) = undone {
            lock.leave();
            return Err(format!("{problem}; {again}"));
        }
        lock.release(&self.server)?;
        left.map_or(written, Err)
    }
}

impl Drop for Deployed {
    fn drop(&mut self) {
        if let Err(left) = self.finish() {
            tracing::warn!(left, "a workload is not as it was found");
        }
    }
}

/// Undoes the changes left by a killed run of `service`; returns a description of them, if there were any.
///
/// # Errors
/// If that run is not gone, or something cannot be put back.
pub fn clean_up(service: &Service) -> Result<Option<String>, TrialError> {
    match &service.workload {
        Some(workload) => lock::clear(&Server::connect(workload)?, &workload.object),
        None => Ok(None),
    }
}

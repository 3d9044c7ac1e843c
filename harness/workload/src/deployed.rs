//! A running workload: finds it, locks it against other runs, changes it for a trial, and puts it back.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use kube::core::DynamicObject;
use kube::{Api, ResourceExt};
use serde_json::json;
use tally_capture::WorkloadFact;
use tally_chaos::{Fault, Order};
use tally_plan::{FaultKind, Service, Url, Workload};
use tally_runtime::Program;
use tally_service::{Outside, Problem};
use tokio::task::AbortHandle;

use crate::fault::PodLoss;
use crate::found::{Found, object};
use crate::hold::{self, Hold};
use crate::node_kill::NodeKill;
use crate::partition::Partition;
use crate::pods::selector;
use crate::restore::{self, Note};
use crate::rights;
use crate::rollout::Rollout;
use crate::scaler::{PATIENCE, Scaler, bounds};
use crate::server::Server;
use crate::view::{Now, View};
use crate::watch::{self, Makers};

/// What pods use, as the metrics API has it.
const SAMPLES: [&str; 4] = ["metrics.k8s.io", "v1beta1", "PodMetrics", "pods"];
/// How long the first lists may take.
const LISTED: Duration = Duration::from_secs(20);
/// An autoscaler looks every 15 s; after two looks it has seen what there is.
const CALM: Duration = Duration::from_secs(35);
/// How long a workload may take to rest: an autoscaler remembers load for five minutes unless told otherwise, and then scales down in steps.
const REST: Duration = Duration::from_mins(15);
/// Between two looks at the clock.
const LOOK: Duration = Duration::from_secs(1);

/// A workload that is held and watched until this is finished or dropped.
#[derive(Debug)]
pub struct Deployed {
    pub(crate) server: Server,
    pub(crate) workload: Workload,
    pub(crate) view: Arc<View>,
    door: Url,
    /// Which pods are its own.
    labels: String,
    /// Those that a fault may kill.
    pub(crate) machines: Vec<String>,
    /// As it was found.
    autoscaler: Option<DynamicObject>,
    /// The one that takes its place for the trial.
    wanted: Option<DynamicObject>,
    /// The user's program that decides instead.
    program: Option<Program>,
    held: Mutex<Held>,
}

/// What is ours until the end.
#[derive(Debug, Default)]
struct Held {
    hold: Option<Hold>,
    /// What has to be put back, once something may have been changed.
    note: Option<Note>,
    /// Asks the user's program.
    scaler: Option<AbortHandle>,
    /// Machines that are down for a fault.
    down: BTreeSet<String>,
}

impl Deployed {
    /// Holds the workload of `service`, undoes what a run left changed that was killed, and finds what belongs to it. `faults` are the
    /// kinds of the faults to come. The second is what there is to tell about it.
    ///
    /// # Errors
    /// What is not there, not allowed or cannot be reached, with its remedy; nothing of the trial was changed by then.
    pub fn find(service: &Service, faults: &[FaultKind]) -> Result<(Self, Vec<String>), Problem> {
        let Some(workload) = &service.workload else {
            return Err(Problem::Setup("no workload is to be tested".to_owned()));
        };
        let server = Server::connect(workload)?;
        let rights = rights::ask(&server, service, workload, faults)?;
        rights::must_be_there(&rights, &server)?;
        let object = object(&server, workload)?;
        let (hold, put) = Hold::take(&server, &workload.object)?;
        let found = match Found::of(&server, service, workload, &object, faults) {
            Ok(found) => found,
            Err(problem) => {
                if let Err(left) = hold.release(&server) {
                    tracing::warn!(left, "a lease is left");
                }
                return Err(problem);
            }
        };
        let program = workload.scaler.as_deref();
        let program = program
            .map(|line| Program::find(line, &service.folder))
            .transpose();
        let program = program.map_err(|what| Problem::Input {
            what,
            help: "`scaler` is a program beside the experiment, such as ./mine.py".to_owned(),
        })?;
        let deployed = Self {
            program,
            view: Arc::default(),
            workload: workload.clone(),
            door: found.door,
            autoscaler: found.autoscaler,
            wanted: found.wanted,
            held: Mutex::new(Held {
                hold: Some(hold),
                note: found.note,
                ..Held::default()
            }),
            machines: found.machines,
            labels: selector(&object.data["spec"]["selector"]),
            server,
        };
        deployed.watch(&object);
        let listed = |now: &Now| (now.listed && now.size.is_some()).then_some(());
        deployed.view.wait(LISTED, listed).ok_or_else(|| {
            Problem::Setup(format!(
                "the pods of {} were not listed within {LISTED:?}",
                workload.object
            ))
        })?;
        let missing = rights.iter().filter(|right| !right.allowed);
        let missing = missing.map(|right| format!("you may not {right}: the report goes without"));
        let told = put.into_iter().chain(missing).chain([deployed.sentence()]);
        let told = told.collect();
        Ok((deployed, told))
    }

    /// Where its load goes.
    pub const fn door(&self) -> &Url {
        &self.door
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
            self.workload.object, self.server.context, self.door
        )
    }

    /// Applies the manifest, if there is one, and waits until the workload rests, so that every trial begins alike. `tell` hears what is
    /// waited for.
    ///
    /// # Errors
    /// If the manifest is not taken, or the workload does not rest.
    pub fn prepare(&self, called_off: &dyn Fn() -> bool, tell: &mut dyn FnMut(&str)) -> Result<(), Problem> {
        if let Some(wanted) = &self.wanted {
            let held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
            if let (Some(hold), Some(note)) = (&held.hold, &held.note) {
                hold.note(&self.server, note)?;
            }
            restore::apply(&self.server, &self.workload.object, wanted)?;
            self.view.with(|now| now.since = Some(Instant::now()));
            if let Some(scaler) = self.scaler() {
                // As an autoscaler at rest has it.
                let least = scaler.bounds[0];
                let set = self.server.call("ask for the least pods", scaler.set(least));
                set.map_err(|error| Problem::Setup(error.to_string()))?;
            }
        }
        let began = Instant::now();
        let mut told = String::new();
        loop {
            // Nobody tells that time has passed, so it is looked at once a second, too.
            let unrest = |now: &Now| now.unrest(Instant::now(), CALM);
            let rests = self.view.wait(LOOK, |now| unrest(now).is_none().then_some(()));
            if rests.is_some() || called_off() {
                return Ok(());
            }
            let why = self.view.with(|now| unrest(now)).unwrap_or_default();
            if began.elapsed() > REST {
                return Err(Problem::Setup(format!(
                    "{} does not come to rest within {REST:?}: {why}",
                    self.workload.object
                )));
            }
            if why != told {
                tell(&format!("waiting until {} rests: {why}", self.workload.object));
                told = why;
            }
        }
    }

    /// Whoever carries out what the user's program decides, if there is one.
    fn scaler(&self) -> Option<Scaler> {
        let (server, name) = (&self.server, &self.workload.object);
        self.program.as_ref()?;
        Some(Scaler {
            workloads: server.workloads(name),
            name: name.name.clone(),
            samples: server.objects(&name.namespace, SAMPLES),
            labels: self.labels.clone(),
            bounds: bounds(self.autoscaler.as_ref()?),
            view: Arc::clone(&self.view),
        })
    }

    fn watch(&self, object: &DynamicObject) {
        let (server, name) = (&self.server, &self.workload.object);
        let runtime = &server.runtime;
        let labels = self.labels.clone();
        let view = || Arc::clone(&self.view);
        runtime.spawn(watch::sizes(server.workloads(name), name.name.clone(), view()));
        let makers = Makers {
            sets: server.objects(&name.namespace, ["apps", "v1", "ReplicaSet", "replicasets"]),
            workload: object.uid().unwrap_or_default(),
            known: BTreeMap::new(),
        };
        let pods = Api::namespaced(server.client.clone(), &name.namespace);
        runtime.spawn(watch::pods(pods, labels.clone(), makers, view()));
        if let Some(autoscaler) = self
            .autoscaler
            .as_ref()
            .or(self.wanted.as_ref())
            .filter(|_| self.program.is_none())
        {
            self.view.with(|now| now.is_scaled = true);
            let samples = server.objects(&name.namespace, SAMPLES);
            let autoscalers = server.autoscalers(&name.namespace);
            let name = autoscaler.name_any();
            runtime.spawn(watch::looks(autoscalers, name, samples, labels, view()));
        }
    }

    /// Writes down that a fault has a machine down, or no longer, so that `tally down` starts it if nobody else is left to.
    pub(crate) fn note_outage(&self, machine: &str, is_down: bool) -> Result<(), tally_chaos::Problem> {
        let mut held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        if is_down {
            held.down.insert(machine.to_owned());
        } else {
            held.down.remove(machine);
        }
        let noted = held
            .hold
            .as_ref()
            .map(|hold| hold.note_outages(&self.server, &held.down));
        noted.unwrap_or(Ok(())).map_err(tally_chaos::Problem)
    }

    /// Ends the record of the trial, puts back what was changed, and lets others have the workload.
    ///
    /// # Errors
    /// What is not as it was, or not written.
    pub fn finish(&self) -> Result<(), String> {
        let written = self.view.close().map_err(|error| error.to_string());
        let held = std::mem::take(&mut *self.held.lock().unwrap_or_else(PoisonError::into_inner));
        if let Some(scaler) = held.scaler {
            scaler.abort();
        }
        let Some(hold) = held.hold else { return written };
        let again = "`tally down EXPERIMENT` tries again";
        if let Some(machine) = held.down.first() {
            hold.leave();
            return Err(format!("machine `{machine}` is still down; {again}"));
        }
        let put = held
            .note
            .map(|note| restore::put_back(&self.server, &self.workload.object, &note));
        let left = match put.transpose() {
            Ok(put) => put.filter(|put| put.is_left).map(|put| put.text),
            Err(problem) => {
                // The note stays for whoever comes next.
                hold.leave();
                return Err(format!("{problem}; {again}"));
            }
        };
        hold.release(&self.server)?;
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

/// Puts back what a run of `service` left changed that was killed; says what that was, if anything.
///
/// # Errors
/// If that run is not gone, or something cannot be put back.
pub fn clean_up(service: &Service) -> Result<Option<String>, Problem> {
    match &service.workload {
        Some(workload) => hold::clear(&Server::connect(workload)?, &workload.object),
        None => Ok(None),
    }
}

impl Outside for Deployed {
    fn begin(&self, start: Instant, trial: &Path) -> Result<(), Problem> {
        let tested = WorkloadFact::Tested {
            workload: self.workload.object.to_string(),
            door: self.door.to_string(),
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
            let task = scaler.run(start, program.clone().adviser(PATIENCE));
            let task = self.server.runtime.spawn(task);
            let mut held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
            held.scaler = Some(task.abort_handle());
        }
        Ok(())
    }

    fn fault<'a>(
        &'a self,
        order: Order,
        now: &'a (dyn Fn() -> u64 + Sync),
        called_off: &'a (dyn Fn() -> bool + Sync),
    ) -> Result<Box<dyn Fault + 'a>, tally_chaos::Problem> {
        let is = |kind: FaultKind| order.kind == kind.name();
        Ok(if is(FaultKind::Rollout) {
            Box::new(Rollout::new(self, order, now))
        } else if is(FaultKind::NodeKill) {
            Box::new(NodeKill::new(self, order, now, called_off))
        } else if is(FaultKind::PARTITION) {
            Box::new(Partition::new(self, order, now, called_off))
        } else {
            Box::new(PodLoss::new(self, order, now))
        })
    }
}

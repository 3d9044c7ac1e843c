//! A workload during a trial: its lock, its pods and its agents, and what has to be undone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::Api;
use kube::api::{DeleteParams, PostParams, Preconditions};
use kube::core::DynamicObject;
use serde_json::{Value, json};
use tally_config::{Fault, Service, Workload};
use tally_core::{Context as _, FaultError, Primitive};
use tally_kubernetes::watch_objects;
use tally_trial::{Trial, TrialError};
use tokio::task::AbortHandle;

use crate::agents::{Agents, NodeAgents};
use crate::change::Change;
use crate::confirm::ConfirmedWatch;
use crate::lock::LeaseLock;
use crate::permissions::{self, Permission};
use crate::restore::{self, RestoreRecord, Undo};
use crate::roster::Roster;
use crate::server::Server;
use crate::view::View;
use crate::watch::{self, PodOwners};
use crate::{discovery, pods};

/// How long the first lists may take.
const FIRST_LIST_TIMEOUT: Duration = Duration::from_secs(20);
/// How long credentials must last beyond the phases of a trial, for its start and its clean-up.
const CREDENTIALS_MARGIN: Duration = Duration::from_mins(1);

/// The workload under test and the connection to its cluster. The workload is restored when this is finished or dropped.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) workload: Workload,
    /// The kinds of the experiment's faults.
    pub(crate) faults: Vec<Primitive>,
    pub(crate) permissions: Vec<Permission>,
    /// The latest state that the watches have reported.
    pub(crate) view: Arc<View>,
    pub(crate) agents: Agents,
    /// The Kubernetes nodes that a fault may kill.
    pub(crate) killable_machines: Vec<String>,
    /// Which pod currently stands for each named node of the experiment.
    roster: Arc<Mutex<Roster>>,
    held: Mutex<Held>,
    pub(crate) server: Server,
}

/// What the trial holds and must release at its end.
#[derive(Debug, Default)]
struct Held {
    lock: Option<LeaseLock>,
    /// What has to be restored, once something may have been changed.
    restore_record: Option<RestoreRecord>,
    /// The task that queries the user's scaling program.
    scaler: Option<AbortHandle>,
    /// How to end the faults under way.
    undo: BTreeSet<Undo>,
}

impl Cluster {
    /// Checks the permissions; nothing is changed.
    pub(crate) fn connect(service: &Service, faults: &[Fault], in_cluster: bool) -> Result<Self, TrialError> {
        let Some(workload) = service.workload.clone() else {
            return Err(TrialError::Setup("no workload is to be tested".to_owned()));
        };

        let server = Server::connect(&workload)?;
        let faults = discovery::fault_primitives(faults);
        let agents = Agents::new(
            &server,
            service,
            NodeAgents::of(&server, service, &faults, in_cluster),
        )?;
        let permissions = permissions::query(&server, service, &workload, &agents, &faults, in_cluster)?;
        permissions::require(&permissions, &server)?;

        Ok(Self {
            workload,
            faults,
            permissions,
            view: Arc::default(),
            agents,
            killable_machines: Vec::new(),
            roster: Arc::default(),
            held: Mutex::default(),
            server,
        })
    }

    /// Locks the workload against other runs. That undoes what a killed run has left, so read the workload only afterwards.
    pub(crate) fn lock(&self, trial: &Trial<'_>) -> Result<(), TrialError> {
        check_credentials(
            *self.server.client.valid_until(),
            Timestamp::now(),
            trial.plan.phases.total(),
        )?;

        let (lock, restored) = LeaseLock::take(&self.server, &self.workload.object)?;
        self.held().lock = Some(lock);
        for message in restored
            .into_iter()
            .chain(permissions::notices_of_missing(&self.permissions))
        {
            trial.step(&message);
        }
        Ok(())
    }

    /// Watches the pods of `object`, or else those with the workload's labels, and returns when they and the size are known.
    /// `names` are the experiment's nodes, if it has any, to which the pods are assigned. `port` receives the load.
    pub(crate) fn watch_pods(
        &self,
        object: Option<DynamicObject>,
        names: Vec<String>,
        port: u16,
    ) -> Result<(), TrialError> {
        let name = &self.workload.object;
        let labels = match &object {
            Some(object) => pods::selector(&object.data["spec"]["selector"])?,
            // Without an object, the name is itself a label selector.
            None => name.name.clone(),
        };
        let owners = PodOwners {
            replica_sets: self
                .server
                .objects(&name.namespace, ["apps", "v1", "ReplicaSet", "replicasets"]),
            workload: object,
            is_ours_by_uid: BTreeMap::new(),
        };

        let api = self.pods();
        let connects_to_pods = !names.is_empty();
        let watch = ConfirmedWatch::new(connects_to_pods, move || watch_objects(api.clone(), &labels));
        *self.roster() = Roster::new(names, port);
        self.server.spawn_address_check(watch::report_pods(
            watch,
            owners,
            Arc::clone(&self.view),
            Arc::clone(&self.roster),
        ));

        self.view
            .wait(FIRST_LIST_TIMEOUT, |now| {
                if now.are_pods_listed { now.size } else { None }
            })
            .ok_or_else(|| {
                TrialError::Setup(format!(
                    "the pods of {name} were not listed within {FIRST_LIST_TIMEOUT:?}"
                ))
            })?;
        self.roster().check_faults(&self.faults)
    }

    pub(crate) fn roster(&self) -> MutexGuard<'_, Roster> {
        self.roster.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn held(&self) -> MutexGuard<'_, Held> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps the task of the user's scaling program, so that it can be aborted before the workload is restored.
    pub(crate) fn hold_scaler(&self, task: AbortHandle) {
        self.held().scaler = Some(task);
    }

    /// Deletes or evicts a pod by its uid, so that one that has replaced it under the same name is left alone.
    pub(crate) fn remove_pod(
        &self,
        name: &str,
        uid: &str,
        evicts: bool,
    ) -> Result<(), tally_kubernetes::Error> {
        let only_this_uid = DeleteParams::default().preconditions(Preconditions {
            uid: Some(uid.to_owned()),
            resource_version: None,
        });
        if !evicts {
            return self
                .server
                .call(
                    format!("delete pod {name}"),
                    self.pods().delete(name, &only_this_uid),
                )
                .map(drop);
        }

        // Not kube's `evict`: it sends the options as `delete_options`, which the server ignores.
        let eviction = json!({ "metadata": { "name": name }, "deleteOptions": only_this_uid });
        // A PodDisruptionBudget refuses with 429. A retry could evict the pod long after the fault was due.
        let api: Api<Pod> = Api::namespaced(
            self.server.client_without_retries.clone(),
            &self.workload.object.namespace,
        );
        let post = PostParams::default();
        let evict = api.create_subresource::<_, Value>("eviction", name, &post, &eviction);
        self.server.call(format!("evict pod {name}"), evict).map(drop)
    }

    pub(crate) fn pods(&self) -> Api<Pod> {
        Api::namespaced(self.server.client.clone(), &self.workload.object.namespace)
    }

    /// Saves how to undo a change, before it is made.
    pub(crate) fn save_restore_record(&self, change: &Change) -> Result<(), TrialError> {
        let mut held = self.held();
        held.restore_record = Some(change.restore_record.clone());
        held.lock.as_ref().map_or(Ok(()), |lock| {
            lock.save_restore_record(&self.server, &change.restore_record)
        })
    }

    /// Stores how to end a fault, before it begins.
    pub(crate) fn save_undo(&self, undo: Undo) -> Result<(), FaultError> {
        self.update_undo(|all| all.insert(undo))
    }

    /// Removes a stored undo step once its fault has ended.
    pub(crate) fn remove_undo(&self, undo: &Undo) -> Result<(), FaultError> {
        self.update_undo(|all| all.remove(undo))
    }

    /// Changes the undo steps and saves them in the Lease, where the next run finds them if this one is killed.
    fn update_undo(&self, change: impl FnOnce(&mut BTreeSet<Undo>) -> bool) -> Result<(), FaultError> {
        let mut held = self.held();
        change(&mut held.undo);
        let lock = held.lock.as_ref();
        lock.map_or(Ok(()), |lock| lock.save_undo_steps(&self.server, &held.undo))
            .map_err(FaultError)
    }

    /// Closes the trial's record, removes the agents, undoes all changes, and releases the lock.
    ///
    /// # Errors
    /// What could not be restored or written.
    pub(crate) fn finish(&self) -> Result<(), String> {
        let closed = self.view.finish_recording().map_err(|error| error.to_string());
        let closed = self.agents.remove().and(closed);

        let held = std::mem::take(&mut *self.held());
        if let Some(scaler) = held.scaler {
            scaler.abort();
        }
        let Some(lock) = held.lock else { return closed };

        let retry_hint = "`tally down EXPERIMENT` tries again";
        let faults_ended = restore::try_all(held.undo.iter().map(Undo::run));
        let restored = held
            .restore_record
            .map(|record| restore::restore(&self.server, &self.workload.object, &record));
        let restored = match faults_ended.and(restored.transpose()) {
            Ok(restored) => restored,
            Err(error) => {
                // The Lease stays, with its notes, for the next run.
                lock.leave_for_next_run();
                return Err(format!("{error}; {retry_hint}"));
            }
        };

        lock.release(&self.server)?;
        match restored {
            Some(outcome) if outcome.is_still_changed => Err(outcome.text),
            _ => closed,
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if let Err(left) = self.finish() {
            tracing::warn!(left, "a workload was not restored");
        }
    }
}

/// Refuses a client certificate that expires during the trial, after which nothing could be restored. The client renews
/// the token of a credential plug-in, but not its certificate.
fn check_credentials(expiry: Option<Timestamp>, now: Timestamp, trial: Duration) -> Result<(), TrialError> {
    let needed = trial.saturating_add(CREDENTIALS_MARGIN);
    match expiry {
        Some(expiry) if expiry.duration_since(now).as_secs_f64() < needed.as_secs_f64() => {
            Err(TrialError::Environment(format!(
                "the client certificate from your kubeconfig's `exec` plug-in expires at {expiry}, before the trial is over: \
             log in again, or shorten the trial"
            )))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trial_does_not_outlast_its_certificate() {
        let now = Timestamp::UNIX_EPOCH;
        let expiry = Some(now + Duration::from_mins(10));

        assert!(check_credentials(expiry, now, Duration::from_mins(9)).is_ok());
        assert!(check_credentials(expiry, now, Duration::from_mins(10)).is_err());
        assert!(check_credentials(None, now, Duration::MAX).is_ok());
    }
}

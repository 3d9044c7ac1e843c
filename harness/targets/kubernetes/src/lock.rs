//! Locks a workload against other runs of Tally with a Kubernetes Lease, and keeps the notes in it.

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use k8s_openapi::jiff::Timestamp;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions};
use kube::{Api, ResourceExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use tally_config::WorkloadName;
use tally_kubernetes::watch_named;
use tally_supervisor::Process;
use tally_trial::TrialError;
use tokio::task::JoinHandle;

use crate::restore::{RestoreRecord, Undo, restore, try_all};
use crate::server::Server;

/// A holder that has not renewed its Lease for this long is considered dead.
const LEASE_DURATION: Duration = Duration::from_secs(30);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);
/// The annotation with what has to be restored; the API server takes 256 KiB of annotations.
const RESTORE_ANNOTATION: &str = "tally.dev/put-back";
/// The annotation that lists how to end the faults under way.
const UNDO_ANNOTATION: &str = "tally.dev/undo";
/// The longest note.
const MAX_NOTE_BYTES: usize = 200 << 10;

/// The Lease while it is ours.
#[derive(Debug)]
pub(crate) struct LeaseLock {
    name: String,
    namespace: String,
    /// The Lease's uid. Every write names it, so that none reaches the Lease of a later run.
    uid: Option<String>,
    renewal: JoinHandle<()>,
}

fn api(server: &Server, namespace: &str) -> Api<Lease> {
    Api::namespaced(server.client.clone(), namespace)
}

fn lease_name(workload: &WorkloadName) -> String {
    if workload.kind == tally_config::WorkloadKind::Pods {
        // The name is a label selector here: `app=db` becomes `tally-app-db-pods`. It is cut to 200 characters to
        // stay within the limit for object names.
        let words = workload
            .name
            .split(|c: char| !c.is_ascii_alphanumeric())
            .filter(|word| !word.is_empty());
        return format!(
            "tally-{:.200}-pods",
            words.collect::<Vec<_>>().join("-").to_ascii_lowercase()
        );
    }
    format!(
        "tally-{}-{}",
        workload.kind.name().to_ascii_lowercase(),
        workload.name
    )
}

/// This process: `HOST/PID`.
fn holder_name() -> String {
    format!("{}/{}", host(), std::process::id())
}

fn host() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    name.trim().to_owned()
}

/// Whether a holder on this host still runs; none for other hosts, where only the Lease's expiry shows it.
fn is_local_holder_alive(holder: &str, host: &str, is_running: impl Fn(&str) -> bool) -> Option<bool> {
    let (holder_host, process) = holder.rsplit_once('/')?;
    (holder_host == host).then(|| is_running(process))
}

/// Whether a process runs. A killed one stays listed until its parent reaps it (state Z, man 5 proc).
fn is_running(process: &str) -> bool {
    let process = process.parse().ok().and_then(Process::read);
    process.is_some_and(|process| process.is_alive())
}

impl LeaseLock {
    /// Locks the workload and undoes changes left by a dead run; the second value describes what was undone.
    ///
    /// # Errors
    /// If another run has it, or what was left cannot be restored.
    pub(crate) fn take(
        server: &Server,
        workload: &WorkloadName,
    ) -> Result<(Self, Option<String>), TrialError> {
        let (name, namespace) = (lease_name(workload), workload.namespace.clone());
        let api = api(server, &namespace);
        let failed = |error: tally_kubernetes::Error| {
            TrialError::Setup(format!("{workload} cannot be locked: {error}"))
        };
        let lease = new_lease(&name);
        let call_name = || format!("create lease {name}");
        let mut undone = None;
        let lease = match server.call(call_name(), api.create(&PostParams::default(), &lease)) {
            Ok(lease) => lease,
            Err(tally_kubernetes::Error::Exists { .. }) => {
                undone = clear(server, workload)?;
                server
                    .call(call_name(), api.create(&PostParams::default(), &lease))
                    .map_err(failed)?
            }
            Err(error) => return Err(failed(error)),
        };
        let uid = lease.metadata.uid;
        let renewal = server.runtime.spawn(renew(api, name.clone(), uid.clone()));
        Ok((
            Self {
                name,
                namespace,
                uid,
                renewal,
            },
            undone,
        ))
    }

    /// Saves what has to be restored.
    ///
    /// # Errors
    /// If it is not written: then nothing may be changed.
    pub(crate) fn save_restore_record(
        &self,
        server: &Server,
        note: &RestoreRecord,
    ) -> Result<(), TrialError> {
        self.annotate(server, RESTORE_ANNOTATION, note)
            .map_err(|why| TrialError::Setup(format!("the original state could not be saved: {why}")))
    }

    /// Saves how to end the faults under way, so that others can if this process cannot.
    ///
    /// # Errors
    /// If it is not written: then no such fault may begin.
    pub(crate) fn save_undo_steps(&self, server: &Server, undo: &BTreeSet<Undo>) -> Result<(), String> {
        self.annotate(server, UNDO_ANNOTATION, undo)
            .map_err(|why| format!("the undo step of the fault could not be saved: {why}"))
    }

    fn annotate(&self, server: &Server, key: &str, note: &impl Serialize) -> Result<(), String> {
        let text = serde_json::to_string(note).map_err(|error| error.to_string())?;
        if text.len() > MAX_NOTE_BYTES {
            return Err(format!(
                "it has {} bytes, and the limit is {MAX_NOTE_BYTES}",
                text.len()
            ));
        }
        let patch = Patch::Merge(json!({ "metadata": { "uid": self.uid, "annotations": { key: text } } }));
        let (api, parameters) = (api(server, &self.namespace), PatchParams::default());
        let written = server.call("annotate the lease", api.patch(&self.name, &parameters, &patch));
        written.map(drop).map_err(|error| error.to_string())
    }

    /// Releases the lock; everything must be restored first.
    ///
    /// # Errors
    /// If the Lease cannot be deleted.
    pub(crate) fn release(self, server: &Server) -> Result<(), String> {
        self.renewal.abort();
        delete(server, &self.namespace, &self.name, self.uid)
    }

    /// Stops renewing the Lease and leaves it, with its note, for the next run.
    pub(crate) fn leave_for_next_run(self) {
        self.renewal.abort();
    }
}

fn delete(server: &Server, namespace: &str, name: &str, uid: Option<String>) -> Result<(), String> {
    let only_this_uid = Preconditions {
        uid,
        resource_version: None,
    };
    let (api, parameters) = (
        api(server, namespace),
        DeleteParams::default().preconditions(only_this_uid),
    );
    match server.call(format!("delete lease {name}"), api.delete(name, &parameters)) {
        Ok(_) => Ok(()),
        Err(error) if error.code() == Some(404) => Ok(()),
        Err(error) => Err(error.to_string()),
    }
}

/// Undoes the changes of a dead run and removes its Lease; returns a description of what was undone, if anything.
///
/// # Errors
/// If the run is not gone, or something cannot be restored.
pub(crate) fn clear(server: &Server, workload: &WorkloadName) -> Result<Option<String>, TrialError> {
    let (name, namespace) = (lease_name(workload), &workload.namespace);
    let api = api(server, namespace);
    let response = server.call(format!("get lease {name}"), api.get_opt(&name));
    let lease = response.map_err(|error| TrialError::Setup(error.to_string()))?;
    let Some(lease) = lease else { return Ok(None) };

    let holder = lease
        .spec
        .as_ref()
        .and_then(|spec| spec.holder_identity.clone())
        .unwrap_or_default();
    let is_holder_alive = match is_local_holder_alive(&holder, &host(), is_running) {
        Some(is_holder_alive) => is_holder_alive,
        // Clocks of two hosts differ, so what counts is whether the Lease is renewed while we watch.
        None => server.runtime.block_on(is_renewed_in_time(&api, &name, &lease)),
    };
    if is_holder_alive {
        return Err(TrialError::Setup(format!(
            "{workload} is locked by another run ({holder}): wait until it has ended"
        )));
    }

    // Of two runs that find the same dead holder, only one may restore: the version lets only the first write through.
    let claim = Patch::Merge(json!({
        "metadata": { "resourceVersion": lease.metadata.resource_version },
        "spec": { "holderIdentity": holder_name(), "renewTime": MicroTime(Timestamp::now()) },
    }));
    server
        .call(
            format!("take over lease {name}"),
            api.patch(&name, &PatchParams::default(), &claim),
        )
        .map_err(|error| TrialError::Setup(format!("{workload} cannot be locked: {error}")))?;

    // The autoscaler is restored even if a fault cannot be ended. Any error keeps the Lease for another attempt.
    let faults_ended = read_note::<Vec<Undo>>(&lease, UNDO_ANNOTATION)
        .and_then(|steps| try_all(steps.iter().flatten().map(Undo::run)).map_err(TrialError::Setup));
    let restored = read_note::<RestoreRecord>(&lease, RESTORE_ANNOTATION).and_then(|note| {
        let restored = note.map(|note| restore(server, workload, &note));
        restored.transpose().map_err(TrialError::Setup)
    });
    let mut messages = faults_ended?;
    messages.extend(restored?.map(|restored| restored.text));

    delete(server, namespace, &name, lease.metadata.uid).map_err(TrialError::Setup)?;
    Ok((!messages.is_empty()).then(|| messages.join("; ")))
}

/// What the annotation `key` says; none if the Lease does not have it.
fn read_note<T: DeserializeOwned>(lease: &Lease, key: &str) -> Result<Option<T>, TrialError> {
    let note = lease
        .annotations()
        .get(key)
        .map(|text| serde_json::from_str(text));
    note.transpose().map_err(|error| {
        let (namespace, name) = (lease.namespace().unwrap_or_default(), lease.name_any());
        TrialError::Setup(format!(
            "lease {namespace}/{name} has an annotation that cannot be parsed ({error}): inspect it, then delete it"
        ))
    })
}

/// Whether someone renews the Lease `seen` within [`LEASE_DURATION`].
async fn is_renewed_in_time(api: &Api<Lease>, name: &str, seen: &Lease) -> bool {
    let renew_time = |lease: &Lease| lease.spec.as_ref().and_then(|spec| spec.renew_time.clone());
    let renewed = watch_named(api.clone(), name)
        .until(|leases| leases.iter().any(|lease| renew_time(lease) != renew_time(seen)));
    tokio::time::timeout(LEASE_DURATION, renewed).await.is_ok()
}

fn new_lease(name: &str) -> Lease {
    let now = Some(MicroTime(Timestamp::now()));
    Lease {
        metadata: ObjectMeta {
            name: Some(name.to_owned()),
            ..ObjectMeta::default()
        },
        spec: Some(LeaseSpec {
            holder_identity: Some(holder_name()),
            lease_duration_seconds: Some(LEASE_DURATION.as_secs() as i32),
            acquire_time: now.clone(),
            renew_time: now,
            ..LeaseSpec::default()
        }),
    }
}

async fn renew(api: Api<Lease>, name: String, uid: Option<String>) {
    loop {
        tokio::time::sleep(RENEWAL_INTERVAL).await;
        let patch = Patch::Merge(
            json!({ "metadata": { "uid": uid }, "spec": { "renewTime": MicroTime(Timestamp::now()) } }),
        );
        if let Err(error) = api.patch(&name, &PatchParams::default(), &patch).await {
            tracing::warn!(name, %error, "a lease was not renewed");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A note that cannot be read is never taken for none, which would delete the Lease and leave the fault.
    #[test]
    fn notes_are_read_or_refused() {
        let read = |text: &str| {
            let mut lease = new_lease("tally-deployment-a");
            lease
                .annotations_mut()
                .insert(UNDO_ANNOTATION.to_owned(), text.to_owned());
            read_note::<Vec<Undo>>(&lease, UNDO_ANNOTATION).map_err(|error| error.to_string())
        };
        let stored = read(r#"[{"start_machine":"a"}]"#);
        assert_eq!(stored, Ok(Some(vec![Undo::StartNode("a".to_owned())])));
        assert!(read(r#"[{"unknown":1}]"#).is_err_and(|error| error.contains("tally-deployment-a")));
        assert!(matches!(
            read_note::<Vec<Undo>>(&new_lease("a"), UNDO_ANNOTATION),
            Ok(None)
        ));
    }

    /// A process of this host that has ended holds nothing; one elsewhere may live.
    #[test]
    fn a_dead_process_holds_nothing() {
        let messages = |holder, alive| is_local_holder_alive(holder, "here", |_| alive);
        assert_eq!(messages("here/17", false), Some(false));
        assert_eq!(messages("here/17", true), Some(true));
        assert_eq!(messages("there/17", false), None);
        assert_eq!(messages("", false), None);
        assert!(is_running(&std::process::id().to_string()));
        // A zombie: it has exited but was not reaped, so the kernel still lists it.
        let mut child = std::process::Command::new("true").spawn().unwrap();
        let ended = (0..1_000).any(|_| {
            std::thread::sleep(Duration::from_millis(10));
            !is_running(&child.id().to_string())
        });
        assert!(ended);
        child.wait().unwrap();
    }
}

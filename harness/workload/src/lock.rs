//! A Lease for each workload that is tested. It is a lock against other runs, and stores what has to be put back.
//!
//! That is stored before anything is changed, so that the next run can undo the changes of one that was killed.

use std::collections::BTreeSet;
use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use futures::StreamExt as _;
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use kube::Api;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions};
use kube::runtime::WatchStreamExt as _;
use kube::runtime::watcher::watch_object;
use serde_json::json;
use tally_plan::WorkloadName;
use tally_service::Problem;
use tokio::task::JoinHandle;

use crate::docker;
use crate::restore::{RestoreRecord, put_back};
use crate::server::Server;

/// A holder that has not renewed its Lease for this long is considered dead.
const LENGTH: Duration = Duration::from_secs(30);
/// Interval between two renewals.
const RENEW: Duration = Duration::from_secs(10);
/// The annotation with what has to be put back; the API server takes 256 KiB of annotations.
const NOTE: &str = "tally.dev/put-back";
/// The annotation that lists stopped nodes, separated by commas.
const DOWN: &str = "tally.dev/down";
/// The longest note.
const LONGEST: usize = 200 << 10;

/// The Lease while it is ours.
#[derive(Debug)]
pub(crate) struct LeaseLock {
    name: String,
    namespace: String,
    /// Every write names it, so that none reaches the Lease of a later run.
    uid: Option<String>,
    renewal: JoinHandle<()>,
}

fn api(server: &Server, namespace: &str) -> Api<Lease> {
    Api::namespaced(server.client.clone(), namespace)
}

fn name_of(workload: &WorkloadName) -> String {
    format!(
        "tally-{}-{}",
        workload.kind.name().to_ascii_lowercase(),
        workload.name
    )
}

/// This process: `HOST/PID`.
fn own() -> String {
    format!("{}/{}", host(), std::process::id())
}

fn host() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    name.trim().to_owned()
}

/// Whether a holder on this machine still runs; none for other machines, where only the Lease's expiry shows it.
fn runs(holder: &str, host: &str, is_there: impl Fn(&str) -> bool) -> Option<bool> {
    let (other, process) = holder.rsplit_once('/')?;
    (other == host).then(|| is_there(process))
}

/// Whether a process runs. A killed one stays listed until its parent reaps it (state Z, man 5 proc).
fn is_there(process: &str) -> bool {
    let stat = std::fs::read_to_string(Path::new("/proc").join(process).join("stat"));
    let state = stat.ok().and_then(|stat| {
        stat.rsplit_once(") ")
            .map(|(_, rest)| rest.starts_with(['Z', 'X']))
    });
    state.is_some_and(|is_dead| !is_dead)
}

impl LeaseLock {
    /// Locks the workload and undoes changes left by a dead run; the second value describes what was undone.
    ///
    /// # Errors
    /// If another run has it, or what was left cannot be put back.
    pub(crate) fn take(server: &Server, workload: &WorkloadName) -> Result<(Self, Option<String>), Problem> {
        let (name, namespace) = (name_of(workload), workload.namespace.clone());
        let api = api(server, &namespace);
        let told =
            |error: tally_kubernetes::Error| Problem::Setup(format!("{workload} cannot be held: {error}"));
        let lease = fresh(&name);
        let call = || format!("create lease {name}");
        let mut put = None;
        let lease = match server.call(call(), api.create(&PostParams::default(), &lease)) {
            Ok(lease) => lease,
            Err(tally_kubernetes::Error::Exists { .. }) => {
                put = clear(server, workload)?;
                server
                    .call(call(), api.create(&PostParams::default(), &lease))
                    .map_err(told)?
            }
            Err(error) => return Err(told(error)),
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
            put,
        ))
    }

    /// Writes down what has to be put back.
    ///
    /// # Errors
    /// If it is not written: then nothing may be changed.
    pub(crate) fn note(&self, server: &Server, note: &RestoreRecord) -> Result<(), Problem> {
        let told = |why: String| Problem::Setup(format!("what was found could not be noted: {why}"));
        let text = serde_json::to_string(note).map_err(|error| told(error.to_string()))?;
        if text.len() > LONGEST {
            return Err(told(format!(
                "it has {} bytes, and {LONGEST} are the most",
                text.len()
            )));
        }
        self.annotate(server, NOTE, &text)
            .map_err(|error| told(error.to_string()))
    }

    /// Writes down which machines are down for a fault, so that others can start them if this process cannot.
    ///
    /// # Errors
    /// If it is not written: then none may be killed.
    pub(crate) fn note_outages(&self, server: &Server, machines: &BTreeSet<String>) -> Result<(), String> {
        let names: Vec<&str> = machines.iter().map(String::as_str).collect();
        self.annotate(server, DOWN, &names.join(","))
            .map_err(|error| format!("machines that are down could not be noted: {error}"))
    }

    fn annotate(&self, server: &Server, key: &str, text: &str) -> Result<(), tally_kubernetes::Error> {
        let patch = Patch::Merge(json!({ "metadata": { "uid": self.uid, "annotations": { key: text } } }));
        let (api, parameters) = (api(server, &self.namespace), PatchParams::default());
        let written = server.call("write the note", api.patch(&self.name, &parameters, &patch));
        written.map(|_| ())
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
    pub(crate) fn leave(self) {
        self.renewal.abort();
    }
}

fn delete(server: &Server, namespace: &str, name: &str, uid: Option<String>) -> Result<(), String> {
    let only = Preconditions {
        uid,
        resource_version: None,
    };
    let (api, parameters) = (
        api(server, namespace),
        DeleteParams::default().preconditions(only),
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
/// If the run is not gone, or something cannot be put back.
pub(crate) fn clear(server: &Server, workload: &WorkloadName) -> Result<Option<String>, Problem> {
    let (name, namespace) = (name_of(workload), &workload.namespace);
    let api = api(server, namespace);
    let read = || {
        let lease = server.call(format!("get lease {name}"), api.get_opt(&name));
        lease.map_err(|error| Problem::Setup(error.to_string()))
    };
    let Some(lease) = read()? else { return Ok(None) };
    let holder = lease
        .spec
        .as_ref()
        .and_then(|spec| spec.holder_identity.clone())
        .unwrap_or_default();
    let lives = match runs(&holder, &host(), is_there) {
        Some(lives) => lives,
        // Clocks of two machines differ, so what counts is whether the Lease is renewed while we watch.
        None => server.runtime.block_on(renewed(&api, &name, &lease)),
    };
    if lives {
        return Err(Problem::Setup(format!(
            "{workload} is tested by another run ({holder}): wait until that has ended"
        )));
    }
    // Of two runs that find the same dead holder, only one may restore: the version lets only the first write through.
    let claim = Patch::Merge(json!({
        "metadata": { "resourceVersion": lease.metadata.resource_version },
        "spec": { "holderIdentity": own(), "renewTime": MicroTime(Timestamp::now()) },
    }));
    server
        .call(
            format!("take over lease {name}"),
            api.patch(&name, &PatchParams::default(), &claim),
        )
        .map_err(|error| Problem::Setup(format!("{workload} cannot be held: {error}")))?;
    let notes = lease.metadata.annotations.unwrap_or_default();
    let put = match notes
        .get(NOTE)
        .map(|text| serde_json::from_str::<RestoreRecord>(text))
    {
        None => None,
        Some(Ok(note)) => Some(put_back(server, workload, &note).map_err(Problem::Setup)?.text),
        Some(Err(error)) => {
            return Err(Problem::Setup(format!(
                "lease {namespace}/{name} says what to put back in a way that cannot be read ({error}): look at it, then delete it"
            )));
        }
    };
    let started = start(notes.get(DOWN).map_or("", String::as_str), docker::start)?;
    delete(server, namespace, &name, lease.metadata.uid).map_err(Problem::Setup)?;
    let told: Vec<String> = put.into_iter().chain(started).collect();
    Ok((!told.is_empty()).then(|| told.join("; ")))
}

/// Calls `act` to start each machine that a run left down; returns a message that names them.
fn start(down: &str, act: impl Fn(&str) -> Result<(), String>) -> Result<Option<String>, Problem> {
    let machines: Vec<&str> = down.split(',').filter(|name| !name.is_empty()).collect();
    for name in &machines {
        act(name).map_err(|why| {
            Problem::Setup(format!(
                "the machine `{name}` is down for a fault and is not started again: {why}"
            ))
        })?;
    }
    let names = machines.join("`, `");
    Ok((!machines.is_empty()).then(|| format!("machine `{names}` was started again")))
}

/// Whether somebody renews a lease within its length.
async fn renewed(api: &Api<Lease>, name: &str, seen: &Lease) -> bool {
    let time = |lease: &Lease| lease.spec.as_ref().and_then(|spec| spec.renew_time.clone());
    let mut states = pin!(watch_object(api.clone(), name).default_backoff());
    let next = async {
        while let Some(state) = states.next().await {
            if let Ok(Some(lease)) = state
                && time(&lease) != time(seen)
            {
                return;
            }
        }
    };
    tokio::time::timeout(LENGTH, next).await.is_ok()
}

fn fresh(name: &str) -> Lease {
    let now = Some(MicroTime(Timestamp::now()));
    Lease {
        metadata: ObjectMeta {
            name: Some(name.to_owned()),
            ..ObjectMeta::default()
        },
        spec: Some(LeaseSpec {
            holder_identity: Some(own()),
            lease_duration_seconds: Some(LENGTH.as_secs() as i32),
            acquire_time: now.clone(),
            renew_time: now,
            ..LeaseSpec::default()
        }),
    }
}

async fn renew(api: Api<Lease>, name: String, uid: Option<String>) {
    loop {
        tokio::time::sleep(RENEW).await;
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
    use std::cell::RefCell;

    use super::*;

    /// Every machine that a killed run left down is started; if one fails to start, its note stays.
    #[test]
    fn machines_that_are_down_are_started() {
        let started = RefCell::new(Vec::new());
        let works = |name: &str| {
            started.borrow_mut().push(name.to_owned());
            Ok(())
        };
        assert!(matches!(start("", works), Ok(None)));
        assert!(matches!(start("a,b", works), Ok(Some(told)) if told.contains("`a`, `b`")));
        assert_eq!(*started.borrow(), ["a", "b"]);
        let refused = start("a", |_| Err("no such container".to_owned()));
        assert!(refused.is_err_and(|problem| problem.to_string().contains("`a` is down")));
    }

    /// A process of this machine that has ended holds nothing; one elsewhere may live.
    #[test]
    fn a_dead_process_holds_nothing() {
        let told = |holder, alive| runs(holder, "here", |_| alive);
        assert_eq!(told("here/17", false), Some(false));
        assert_eq!(told("here/17", true), Some(true));
        assert_eq!(told("there/17", false), None);
        assert_eq!(told("", false), None);
        assert!(is_there(&std::process::id().to_string()));
        // A zombie: it has exited but was not reaped, so the kernel still lists it.
        let mut child = std::process::Command::new("true").spawn().unwrap();
        let ended = (0..1_000).any(|_| {
            std::thread::sleep(Duration::from_millis(10));
            !is_there(&child.id().to_string())
        });
        assert!(ended);
        child.wait().unwrap();
    }
}

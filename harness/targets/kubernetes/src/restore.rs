//! Restores a workload after a trial: its autoscaler, and nodes that a fault has stopped.
//!
//! The `RestoreRecord`, or note, is saved in the workload's Lease before a change. Restoring compares three versions of
//! the autoscaler: `found` before the trial, `ours` as the trial set it, and `live` as it is now.

use kube::core::{DynamicObject, ObjectMeta};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tally_config::WorkloadName;

use crate::autoscaler::{Autoscalers, Kind, apply_changes};
use crate::docker;
use crate::keda::{self, OriginalHpa};
use crate::server::Server;

/// What has to be restored.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct RestoreRecord {
    /// The autoscaler's name.
    pub(crate) name: String,
    #[serde(default)]
    pub(crate) kind: Kind,
    /// The autoscaler before the trial; none if there was none.
    pub(crate) found: Option<DynamicObject>,
    /// The `spec` that the trial gives it, as the server completes it.
    pub(crate) ours: Value,
    /// The labels and annotations that the trial gives it.
    #[serde(default)]
    pub(crate) metadata: Option<ObjectMeta>,
    /// The size to restore, where no autoscaler would do that.
    #[serde(default)]
    pub(crate) replicas: Option<u64>,
    /// The autoscaler of the other kind that is deleted to make room for it.
    #[serde(default)]
    pub(crate) displaced: Option<Box<Self>>,
    /// The HPA that KEDA had made of the ScaledObject that was found.
    #[serde(default)]
    pub(crate) hpa: Option<OriginalHpa>,
}

/// What is to be done to restore an autoscaler.
#[derive(Debug, PartialEq)]
enum RestoreAction {
    AlreadyRestored,
    Create,
    Delete,
    Replace,
    /// Somebody else changed it meanwhile.
    KeepForeignChange,
}

fn action(note: &RestoreRecord, live: Option<&Value>) -> RestoreAction {
    let found = note.found.as_ref().map(|found| &found.data["spec"]);
    match (found, live) {
        (None, None) => RestoreAction::AlreadyRestored,
        (Some(_), None) => RestoreAction::Create,
        (found, live) if found == live => RestoreAction::AlreadyRestored,
        (_, Some(live)) if *live != note.ours => RestoreAction::KeepForeignChange,
        (None, Some(_)) => RestoreAction::Delete,
        (Some(_), Some(_)) => RestoreAction::Replace,
    }
}

/// What became of an autoscaler.
#[derive(Debug)]
pub(crate) struct Restored {
    /// The message for the user.
    pub(crate) text: String,
    /// Whether it is not as it was found: someone else changed it meanwhile, or KEDA does not follow.
    pub(crate) is_still_changed: bool,
}

impl Restored {
    const fn complete(text: String) -> Self {
        Self {
            text,
            is_still_changed: false,
        }
    }
}

/// Restores the autoscaler, unless someone else has changed it since; says what was done.
///
/// # Errors
/// If it could not be restored.
pub(crate) fn restore(
    server: &Server,
    workload: &WorkloadName,
    note: &RestoreRecord,
) -> Result<Restored, String> {
    let restored = restore_autoscaler(server, workload, note)
        .map_err(|error| format!("autoscaler `{}` was not restored: {error}", note.name))?;
    if let Some(displaced) = &note.displaced {
        if restored.is_still_changed {
            // An error keeps the Lease, whose note is the only copy of the displaced autoscaler.
            return Err(format!(
                "{}; delete it to make room for `{}`",
                restored.text, displaced.name
            ));
        }
        return restore(server, workload, displaced);
    }

    // A ScaledObject may hold passwords, so its original stays in the Lease instead of being printed.
    if restored.is_still_changed && note.kind == Kind::ScaledObject && note.found.is_some() {
        return Err(format!(
            "{}; its original is in Tally's Lease in `{}`: take what you need, then delete the Lease",
            restored.text, workload.namespace
        ));
    }

    let Some(hpa) = &note.hpa else {
        return Ok(restored);
    };
    match keda::restore_hpa(server, &workload.namespace, hpa) {
        Ok(None) => Ok(restored),
        Ok(Some(difference)) => Ok(Restored {
            text: difference,
            is_still_changed: true,
        }),
        Err(error) => Err(format!("the HPA of `{}` may not be restored: {error}", note.name)),
    }
}

fn restore_autoscaler(
    server: &Server,
    workload: &WorkloadName,
    note: &RestoreRecord,
) -> Result<Restored, tally_kubernetes::Error> {
    let api = Autoscalers::new(server, &workload.namespace, note.kind);
    let name = &note.name;
    let mut live = api.get(name)?;
    // A run may have been killed while it waited for the deletion.
    if let Some(leaving) = live.take_if(|live| live.metadata.deletion_timestamp.is_some()) {
        api.delete(&leaving)?;
    }

    let live_spec = live.as_ref().map(|live| &live.data["spec"]);
    match (action(note, live_spec), &note.found, &live) {
        (RestoreAction::KeepForeignChange, found, _) => {
            let mut text = format!(
                "autoscaler `{name}` was changed by someone else during the trial, so it was not restored"
            );
            // The triggers of a ScaledObject may hold passwords.
            if let (Some(found), Kind::HorizontalPodAutoscaler) = (found, note.kind) {
                text.push_str(&format!("; its original spec was {}", found.data["spec"]));
            }
            return Ok(Restored {
                text,
                is_still_changed: true,
            });
        }
        (RestoreAction::Create, Some(found), _) => drop(api.create(found)?),
        (RestoreAction::Delete, _, Some(live)) => api.delete(live)?,
        // Even if the spec is as it was found, labels and annotations may still differ.
        (RestoreAction::Replace | RestoreAction::AlreadyRestored, Some(found), Some(live)) => {
            let ours = note.metadata.as_ref().unwrap_or(&live.metadata);
            api.update(name, |live| apply_changes(live, ours, found))?;
        }
        // There was no autoscaler before the trial, and there is none now.
        _ => {}
    }

    if let Some(pods) = note.replicas {
        server.scale(workload, pods)?;
    }
    if let Some(found) = &note.found {
        // A second, empty update returns the fields to their previous field managers.
        api.update(name, |live| {
            live.metadata.managed_fields = found.metadata.managed_fields.clone();
        })?;
    }
    Ok(Restored::complete(format!("autoscaler `{name}` was restored")))
}

/// How to end a fault that would outlive a killed harness. The fault has it stored in the Lease before it changes anything
/// (`Cluster::save_undo`); the next run or `tally down` carries out what is left there.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Undo {
    /// Start the node of this name.
    #[serde(rename = "start_machine")]
    StartNode(String),
}

impl Undo {
    /// Ends the fault, and says what was done. It must be harmless if the fault has ended already.
    pub(crate) fn run(&self) -> Result<String, String> {
        match self {
            Self::StartNode(name) => match docker::start(name) {
                Ok(()) => Ok(format!("node `{name}` was restarted")),
                Err(why) => Err(format!(
                    "the node `{name}` was stopped by a fault and cannot be restarted: {why}"
                )),
            },
        }
    }
}

/// Runs every step, also after one has failed, so that as little as possible stays changed. Returns their messages.
///
/// # Errors
/// The error of the first step that failed.
pub(crate) fn try_all(steps: impl Iterator<Item = Result<String, String>>) -> Result<Vec<String>, String> {
    let mut messages = Vec::new();
    let mut first_error = None;
    for result in steps {
        match result {
            Ok(message) => messages.push(message),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    first_error.map_or(Ok(messages), Err)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::autoscaler::without_server_fields;

    fn object(max: u32) -> DynamicObject {
        let object = json!({
            "metadata": { "name": "h", "uid": "u", "resourceVersion": "7", "labels": { "a": "1" } },
            "spec": { "maxReplicas": max }, "status": { "desiredReplicas": 3 },
        });
        serde_json::from_value(object).unwrap()
    }

    #[test]
    fn a_failed_step_does_not_stop_the_others() {
        let results = [Err("a".to_owned()), Err("b".to_owned()), Ok("c".to_owned())];
        let mut steps = results.into_iter();
        assert_eq!(try_all(steps.by_ref()), Err("a".to_owned()));
        assert_eq!(steps.next(), None);

        let succeeding = std::iter::once(Ok("c".to_owned()));
        assert_eq!(try_all(succeeding), Ok(vec!["c".to_owned()]));
    }

    /// What we changed is restored, what is back already is left, and what someone else wrote is never written over.
    #[test]
    fn only_our_own_change_is_undone() {
        let spec = |max: u32| json!({ "maxReplicas": max });
        let had = RestoreRecord {
            name: "h".into(),
            found: Some(without_server_fields(&object(4))),
            ours: spec(9),
            ..RestoreRecord::default()
        };
        for (live, wanted) in [
            (Some(9), RestoreAction::Replace),
            (Some(4), RestoreAction::AlreadyRestored),
            (Some(5), RestoreAction::KeepForeignChange),
            (None, RestoreAction::Create),
        ] {
            assert_eq!(action(&had, live.map(spec).as_ref()), wanted, "{live:?}");
        }
        let had_none = RestoreRecord { found: None, ..had };
        for (live, wanted) in [
            (Some(9), RestoreAction::Delete),
            (Some(5), RestoreAction::KeepForeignChange),
            (None, RestoreAction::AlreadyRestored),
        ] {
            assert_eq!(action(&had_none, live.map(spec).as_ref()), wanted, "{live:?}");
        }
    }

    /// The note keeps what can be written again, and goes through JSON unchanged.
    #[test]
    fn a_note_has_no_volatile_fields() {
        let note = RestoreRecord {
            name: "h".into(),
            found: Some(without_server_fields(&object(4))),
            ours: json!({}),
            ..RestoreRecord::default()
        };
        let text = serde_json::to_string(&note).unwrap();
        assert!(
            !text.contains("status") && !text.contains("resourceVersion") && text.contains("\"a\":\"1\""),
            "{text}"
        );
        assert_eq!(serde_json::from_str::<RestoreRecord>(&text).unwrap(), note);
    }
}

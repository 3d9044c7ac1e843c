//! Changes an autoscaler for a trial, and puts it back as it was found.

use kube::ResourceExt as _;
use kube::api::{DeleteParams, PostParams};
use kube::core::DynamicObject;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tally_plan::WorkloadName;
use tally_service::Problem;

use crate::server::Server;

/// What has to be put back.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Note {
    /// The autoscaler's name.
    name: String,
    /// As it was found; none if there was none.
    found: Option<DynamicObject>,
    /// The `spec` that the trial gives it, as the server completes it.
    ours: Value,
}

/// Who changes it, for `managedFields`.
const MANAGER: &str = "tally";

fn parameters(dry_run: bool) -> PostParams {
    PostParams {
        dry_run,
        field_manager: Some(MANAGER.to_owned()),
    }
}

/// What is told of an object that is written: no status, and nothing that names the moment.
fn bare(object: &DynamicObject) -> DynamicObject {
    let mut bare = object.clone();
    bare.metadata.resource_version = None;
    bare.metadata.uid = None;
    bare.metadata.creation_timestamp = None;
    bare.metadata.self_link = None;
    bare.data = json!({ "spec": object.data["spec"] });
    bare
}

/// `live` with the spec of `wanted`; labels and annotations that `wanted` has are its own, others stay.
fn changed(live: &DynamicObject, wanted: &DynamicObject) -> DynamicObject {
    let mut next = live.clone();
    next.labels_mut().extend(wanted.labels().clone());
    next.annotations_mut().extend(wanted.annotations().clone());
    next.data = json!({ "spec": wanted.data["spec"] });
    next
}

/// Tries on the server, without changing anything, that `wanted` can take the place of `found`, and the other way round.
///
/// # Errors
/// What the server has against it.
pub(crate) fn rehearse(
    server: &Server,
    workload: &WorkloadName,
    found: Option<&DynamicObject>,
    wanted: &DynamicObject,
) -> Result<Note, Problem> {
    let (api, name) = (server.autoscalers(&workload.namespace), wanted.name_any());
    let told = |error: tally_kubernetes::Error| Problem::Input {
        what: format!("the cluster does not take the autoscaler of the manifest: {error}"),
        help: "try it: kubectl apply --dry-run=server -f FILE".to_owned(),
    };
    let tried = match found {
        Some(found) => {
            api_replace(server, &api, &name, found, true).map_err(told)?;
            api_replace(server, &api, &name, &changed(found, wanted), true).map_err(told)?
        }
        None => {
            let next = typed(wanted, server);
            let call = format!("try autoscaler {name}");
            server
                .call(call, api.create(&parameters(true), &next))
                .map_err(told)?
        }
    };
    Ok(Note {
        name,
        found: found.map(bare),
        ours: tried.data["spec"].clone(),
    })
}

fn api_replace(
    server: &Server,
    api: &kube::Api<DynamicObject>,
    name: &str,
    object: &DynamicObject,
    dry_run: bool,
) -> Result<DynamicObject, tally_kubernetes::Error> {
    let call = format!("change autoscaler {name}");
    // Its controller writes the status at any moment, and would make the version that was read too old.
    let mut object = typed(object, server);
    object.metadata.resource_version = None;
    server.call(call, api.replace(name, &parameters(dry_run), &object))
}

/// In the version that the server offers, whose fields are the same.
fn typed(object: &DynamicObject, server: &Server) -> DynamicObject {
    let mut typed = object.clone();
    typed.types = Some(kube::core::TypeMeta {
        api_version: format!("autoscaling/{}", server.autoscaling),
        kind: "HorizontalPodAutoscaler".to_owned(),
    });
    typed
}

/// Gives the workload the autoscaler of a manifest; the note is written by then.
///
/// # Errors
/// The server's.
pub(crate) fn apply(server: &Server, workload: &WorkloadName, wanted: &DynamicObject) -> Result<(), Problem> {
    let (api, name) = (server.autoscalers(&workload.namespace), wanted.name_any());
    let told = |error: tally_kubernetes::Error| Problem::Setup(error.to_string());
    let live = server
        .call(format!("get autoscaler {name}"), api.get_opt(&name))
        .map_err(told)?;
    let applied = match live {
        Some(live) => api_replace(server, &api, &name, &changed(&live, wanted), false),
        None => {
            let call = format!("create autoscaler {name}");
            server.call(call, api.create(&parameters(false), &typed(wanted, server)))
        }
    };
    applied.map(|_| ()).map_err(told)
}

/// What is to be done to put an autoscaler back.
#[derive(Debug, PartialEq)]
enum Way {
    /// It is as it was.
    Nothing,
    Create,
    Delete,
    Replace,
    /// Somebody else changed it meanwhile.
    Leave,
}

fn way(note: &Note, live: Option<&Value>) -> Way {
    let found = note.found.as_ref().map(|found| &found.data["spec"]);
    match (found, live) {
        (None, None) => Way::Nothing,
        (Some(_), None) => Way::Create,
        (found, live) if found == live => Way::Nothing,
        (_, Some(live)) if *live != note.ours => Way::Leave,
        (None, Some(_)) => Way::Delete,
        (Some(_), Some(_)) => Way::Replace,
    }
}

/// What became of an autoscaler.
#[derive(Debug)]
pub(crate) struct Put {
    /// In words.
    pub(crate) text: String,
    /// Whether somebody else has changed it meanwhile, so that it is left as he wants it.
    pub(crate) is_left: bool,
}

impl Put {
    const fn back(text: String) -> Self {
        Self { text, is_left: false }
    }
}

/// Puts the autoscaler back as it was found, unless somebody else has changed it since; says what was done.
///
/// # Errors
/// If that is still to be done.
pub(crate) fn put_back(server: &Server, workload: &WorkloadName, note: &Note) -> Result<Put, String> {
    let (api, name) = (server.autoscalers(&workload.namespace), &note.name);
    let told =
        |error: tally_kubernetes::Error| format!("autoscaler `{name}` is not as it was found: {error}");
    let live = server
        .call(format!("get autoscaler {name}"), api.get_opt(name))
        .map_err(told)?;
    let spec = live.as_ref().map(|live| &live.data["spec"]);
    match (way(note, spec), &note.found, live) {
        (Way::Leave, found, _) => {
            let found = found
                .as_ref()
                .map_or(Value::Null, |found| found.data["spec"].clone());
            let text = format!(
                "autoscaler `{name}` was changed by somebody else during the trial and is left so; it was found with the spec {found}"
            );
            return Ok(Put { text, is_left: true });
        }
        (Way::Create, Some(found), _) => {
            let mut fresh = typed(found, server);
            fresh.metadata.managed_fields = None;
            let call = format!("create autoscaler {name}");
            server
                .call(call, api.create(&parameters(false), &fresh))
                .map_err(told)?;
        }
        (Way::Delete, ..) => {
            let call = format!("delete autoscaler {name}");
            server
                .call(call, api.delete(name, &DeleteParams::default()))
                .map_err(told)?;
        }
        (Way::Replace, Some(found), Some(live)) => {
            let mut back = live;
            back.metadata.labels = found.metadata.labels.clone();
            back.metadata.annotations = found.metadata.annotations.clone();
            back.data = json!({ "spec": found.data["spec"] });
            let mut back = api_replace(server, &api, name, &back, false).map_err(told)?;
            // Once more without a change, so that the fields belong to whom they belonged to.
            back.metadata.managed_fields = found.metadata.managed_fields.clone();
            api_replace(server, &api, name, &back, false).map_err(told)?;
        }
        _ => return Ok(Put::back(format!("autoscaler `{name}` is as it was found"))),
    }
    Ok(Put::back(format!(
        "autoscaler `{name}` was put back as it was found"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn object(max: u32) -> DynamicObject {
        let object = json!({
            "metadata": { "name": "h", "uid": "u", "resourceVersion": "7", "labels": { "a": "1" } },
            "spec": { "maxReplicas": max }, "status": { "desiredReplicas": 3 },
        });
        serde_json::from_value(object).unwrap()
    }

    /// What we changed is put back, what is back already is left, and what somebody else wrote is never written over.
    #[test]
    fn only_our_own_change_is_undone() {
        let spec = |max: u32| json!({ "maxReplicas": max });
        let had = Note {
            name: "h".into(),
            found: Some(bare(&object(4))),
            ours: spec(9),
        };
        for (live, wanted) in [
            (Some(9), Way::Replace),
            (Some(4), Way::Nothing),
            (Some(5), Way::Leave),
            (None, Way::Create),
        ] {
            assert_eq!(way(&had, live.map(spec).as_ref()), wanted, "{live:?}");
        }
        let had_none = Note { found: None, ..had };
        for (live, wanted) in [
            (Some(9), Way::Delete),
            (Some(5), Way::Leave),
            (None, Way::Nothing),
        ] {
            assert_eq!(way(&had_none, live.map(spec).as_ref()), wanted, "{live:?}");
        }
    }

    /// The note keeps what can be written again, and goes through JSON unchanged.
    #[test]
    fn a_note_has_no_moment_in_it() {
        let note = Note {
            name: "h".into(),
            found: Some(bare(&object(4))),
            ours: json!({}),
        };
        let text = serde_json::to_string(&note).unwrap();
        assert!(
            !text.contains("status") && !text.contains("resourceVersion") && text.contains("\"a\":\"1\""),
            "{text}"
        );
        assert_eq!(serde_json::from_str::<Note>(&text).unwrap(), note);
    }
}

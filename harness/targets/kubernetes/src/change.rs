//! Gives a workload another autoscaler for a trial: tried on the server first, then applied.
//!
//! Throughout, `found` is the autoscaler that the workload had before the trial, and `wanted` is the one that the trial needs.

use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams};
use kube::core::{DynamicObject, ObjectMeta};
use serde_json::Value;
use tally_config::{Service, Workload};
use tally_kubernetes::Error;
use tally_trial::TrialError;

use crate::autoscaler::{Autoscalers, Kind, apply_changes, without_server_fields};
use crate::restore::RestoreRecord;
use crate::server::Server;
use crate::{manifest, scaler};

/// A change that passed the server's dry run.
#[derive(Debug)]
pub(crate) struct Change {
    namespace: String,
    found: Option<DynamicObject>,
    pub(crate) wanted: DynamicObject,
    /// How to undo it.
    pub(crate) restore_record: RestoreRecord,
}

/// `found` with the spec of a manifest, and its labels and annotations beside the others.
fn merged(found: &DynamicObject, manifest: &DynamicObject) -> DynamicObject {
    let mut merged = found.clone();
    apply_changes(&mut merged, &ObjectMeta::default(), manifest);
    merged
}

impl Change {
    /// What the experiment changes, if anything. `found` is what scales the workload now. Nothing is changed yet.
    pub(crate) fn plan(
        server: &Server,
        service: &Service,
        workload: &Workload,
        found: Option<&DynamicObject>,
    ) -> Result<Option<Self>, TrialError> {
        let namespace = &workload.object.namespace;
        let require_autoscaler = |key: &str| {
            let what = format!("{} has no autoscaler, and `{key}` needs one", workload.object);
            found.ok_or_else(|| TrialError::input(what, "create one: kubectl autoscale"))
        };

        let wanted = if let Some(file) = &workload.manifest {
            let declared = manifest::read(&manifest::text(&service.file(file))?, workload, found)?;
            match found {
                Some(found) if Kind::of(found) == Kind::of(&declared) => merged(found, &declared),
                _ => declared,
            }
        } else if let Some(patch) = &workload.patch {
            patched(server, namespace, require_autoscaler("patch")?, patch)?
        } else if workload.scaler.is_some() {
            scaler::parked(require_autoscaler("scaler")?)
        } else if let Some(found) = found
            && workload.recreate_autoscaler
        {
            found.clone()
        } else {
            return Ok(None);
        };

        if let Some(found) = found
            && let Some((who, help)) = manifest::reverting_controller(found)
        {
            let what = format!(
                "autoscaler `{}` cannot be changed for a trial: {who}",
                found.name_any()
            );
            return Err(TrialError::Input { what, help });
        }

        let note = dry_run(server, workload, found, &wanted).map_err(|error| {
            match (error.code(), Kind::of(&wanted)) {
                (Some(404), Kind::ScaledObject) => TrialError::input(
                    format!("{} has no ScaledObject resource", server.context),
                    "install KEDA there",
                ),
                _ => TrialError::input(
                    format!("the cluster rejects the changed autoscaler: {error}"),
                    "try it: kubectl apply --dry-run=server -f FILE",
                ),
            }
        })?;
        if let Some(field) = first_dropped_field("spec", &wanted.data["spec"], &note.ours) {
            return Err(TrialError::input(
                format!("{} ignores the field `{field}` of the autoscaler", server.context),
                "check its spelling, and whether this version has it: kubectl explain",
            ));
        }

        Ok(Some(Self {
            namespace: namespace.clone(),
            found: found.cloned(),
            wanted,
            restore_record: note,
        }))
    }

    /// Deletes the autoscaler that was found; the restore record must be written first.
    pub(crate) fn remove_found(&self, server: &Server) -> Result<(), Error> {
        let Some(found) = &self.found else { return Ok(()) };
        let api = Autoscalers::new(server, &self.namespace, Kind::of(found));
        api.get(&found.name_any())?
            .map_or(Ok(()), |live| api.delete(&live))
    }

    /// Whether the autoscaler is still as [`Self::apply`] left it.
    pub(crate) fn is_in_place(&self, server: &Server) -> Result<bool, Error> {
        let live = Autoscalers::new(server, &self.namespace, self.restore_record.kind)
            .get(&self.restore_record.name)?;
        Ok(live.is_some_and(|live| live.data["spec"] == self.restore_record.ours))
    }

    /// Applies the change; the restore record must be written first.
    pub(crate) fn apply(&self, server: &Server) -> Result<(), Error> {
        let replaces_other_kind = self.restore_record.displaced.is_some();
        if replaces_other_kind {
            self.remove_found(server)?;
        }
        let api = Autoscalers::new(server, &self.namespace, self.restore_record.kind);
        let exists = api.get(&self.restore_record.name)?.is_some();
        if exists && let Some(found) = &self.restore_record.found {
            api.update(&self.restore_record.name, |live| {
                apply_changes(live, &found.metadata, &self.wanted);
            })?;
        } else {
            api.create(&self.wanted)?;
        }
        Ok(())
    }
}

/// The first field of `written` that the server left out of `stored`, as it does with unknown ones. It also leaves out empty values.
fn first_dropped_field(path: &str, written: &Value, stored: &Value) -> Option<String> {
    match written {
        Value::Object(fields) => fields
            .iter()
            .find_map(|(key, value)| first_dropped_field(&format!("{path}.{key}"), value, &stored[key])),
        Value::Array(items) => (0..items.len()).find_map(|index| {
            first_dropped_field(&format!("{path}[{index}]"), &items[index], &stored[index])
        }),
        Value::Null => None,
        _ => (stored.is_null() && written != "").then(|| path.to_owned()),
    }
}

/// Checks by server-side dry runs that `wanted` can replace `found`, and that `found` can be put back. Returns the
/// record from which the change can be undone.
fn dry_run(
    server: &Server,
    workload: &Workload,
    found: Option<&DynamicObject>,
    wanted: &DynamicObject,
) -> Result<RestoreRecord, Error> {
    let api = |object| Autoscalers::new(server, &workload.object.namespace, Kind::of(object)).dry_run();
    let restore_record = |object: &DynamicObject, found: Option<&DynamicObject>, trial_spec| RestoreRecord {
        name: object.name_any(),
        kind: Kind::of(object),
        found: found.map(without_server_fields),
        ours: trial_spec,
        metadata: Some(ObjectMeta {
            labels: object.metadata.labels.clone(),
            annotations: object.metadata.annotations.clone(),
            ..ObjectMeta::default()
        }),
        ..RestoreRecord::default()
    };

    let Some(found) = found else {
        return Ok(restore_record(
            wanted,
            None,
            api(wanted).create(wanted)?.data["spec"].take(),
        ));
    };

    // An empty update shows that the original can be written back.
    api(found).update(&found.name_any(), |_| ())?;
    if workload.recreate_autoscaler || Kind::of(found) != Kind::of(wanted) {
        api(found).delete(found)?;
        // Admission runs before storage, so "already exists" shows that the object could be created again.
        match api(found).create(found) {
            Ok(_) | Err(Error::Exists { .. }) => {}
            Err(error) => return Err(error),
        }
    }

    if Kind::of(found) == Kind::of(wanted) {
        let mut tried = api(wanted).update(&wanted.name_any(), |live| {
            apply_changes(live, &found.metadata, wanted);
        })?;
        return Ok(restore_record(wanted, Some(found), tried.data["spec"].take()));
    }

    // KEDA's webhook refuses a workload that still has an autoscaler, even in a dry run. So try a copy that points at
    // another name, and put the real name back. In a dry run the webhook does not check that the workload exists
    // (kedacore/keda, apis/keda/v1alpha1/scaledobject_webhook.go).
    let mut trial_spec = api(wanted).create(&scaler::parked(wanted))?.data["spec"].take();
    trial_spec["scaleTargetRef"]["name"] = wanted.data["spec"]["scaleTargetRef"]["name"].clone();
    Ok(RestoreRecord {
        displaced: Some(Box::new(restore_record(found, Some(found), Value::Null))),
        ..restore_record(wanted, None, trial_spec)
    })
}

/// What the server would make of `found` with a merge patch (RFC 7386), or a JSON patch (RFC 6902), in JSON or YAML.
fn patched(
    server: &Server,
    namespace: &str,
    found: &DynamicObject,
    text: &str,
) -> Result<DynamicObject, TrialError> {
    let patch = read_patch(text)?;
    let name = found.name_any();
    let parameters = PatchParams::default().dry_run().validation_strict();
    let api = Autoscalers::new(server, namespace, Kind::of(found)).api;
    let tried = server.call(
        format!("patch autoscaler {name}"),
        api.patch(&name, &parameters, &patch),
    );
    let tried = tried.map_err(|error| {
        // The server quotes the whole object, which may hold passwords, before it names the field.
        let text = error.to_string();
        patch_error(format!(
            "is refused: {}",
            text.rsplit("}\": ").next().unwrap_or_default()
        ))
    })?;
    if tried.data["spec"]["scaleTargetRef"] != found.data["spec"]["scaleTargetRef"] {
        return Err(patch_error(
            "makes the autoscaler scale another object".to_owned(),
        ));
    }
    Ok(tried)
}

fn patch_error(why: String) -> TrialError {
    TrialError::input(
        format!("`patch` {why}"),
        "write what differs: `spec: {maxReplicas: 9}`",
    )
}

fn read_patch(text: &str) -> Result<Patch<Value>, TrialError> {
    let patch = match serde_saphyr::from_str(text)
        .map_err(|error| patch_error(format!("is neither YAML nor JSON: {error}")))?
    {
        steps @ Value::Array(_) => Patch::Json(
            serde_json::from_value(steps)
                .map_err(|error| patch_error(format!("is not a JSON patch: {error}")))?,
        ),
        fields => Patch::Merge(fields),
    };
    Ok(patch)
}

/// Reads manifest and patch, and finds the scaling program, as far as that needs no cluster.
///
/// # Errors
/// What is wrong with them, and what to write.
pub fn check_files(service: &Service) -> Result<(), TrialError> {
    crate::agents::pod::patch_of(service)?;
    let Some(workload) = &service.workload else {
        return Ok(());
    };
    if let Some(file) = &workload.manifest {
        manifest::read(&manifest::text(&service.file(file))?, workload, None)?;
    }
    scaler::program(service, workload)?;
    if let Some(patch) = &workload.patch {
        read_patch(patch)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_field_that_the_server_drops_is_named() {
        let stored = json!({ "maxReplicas": 5, "minReplicas": 1, "metrics": [{ "type": "Resource" }] });
        let lost = |written| first_dropped_field("spec", &written, &stored);
        assert_eq!(
            lost(json!({ "maxReplicas": 5, "behavior": {}, "a": null, "b": "" })),
            None
        );
        let typo = lost(json!({ "behaviour": { "window": 0 } }));
        assert_eq!(typo.as_deref(), Some("spec.behaviour.window"));
        let typo = lost(json!({ "metrics": [{ "typ": "Resource" }] }));
        assert_eq!(typo.as_deref(), Some("spec.metrics[0].typ"));
    }
}

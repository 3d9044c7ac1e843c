//! Reads and writes the autoscaler of a workload, of either kind.

use std::collections::BTreeMap;
use std::time::Duration;

use kube::api::{DeleteParams, PostParams};
use kube::core::{DynamicObject, ObjectMeta, TypeMeta};
use kube::{Api, ResourceExt as _};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tally_kubernetes::{Error, watch_named};

use crate::server::Server;

/// The field manager name, for `managedFields`.
const MANAGER: &str = "tally";
/// How long finalizers and the garbage collector may take to remove an autoscaler.
const DELETION_TIMEOUT: Duration = Duration::from_mins(1);
/// How often a write is tried. It can conflict with the controller, which updates the status at any moment.
const WRITE_ATTEMPTS: u32 = 8;

/// The HTTP status of a write to an object that has changed since it was read.
const CONFLICT: u16 = 409;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Kind {
    #[default]
    HorizontalPodAutoscaler,
    ScaledObject,
}

impl Kind {
    /// Items of a list of built-in objects have no `kind`; custom objects always have one.
    pub(crate) fn of(object: &DynamicObject) -> Self {
        match &object.types {
            Some(types) if types.kind == "ScaledObject" => Self::ScaledObject,
            _ => Self::HorizontalPodAutoscaler,
        }
    }
}

/// The fewest pods that an autoscaler keeps while there is load.
pub(crate) fn min_replicas(object: &DynamicObject) -> u64 {
    let spec = &object.data["spec"];
    spec["minReplicas"]
        .as_u64()
        .or(spec["minReplicaCount"].as_u64())
        .unwrap_or(1)
        .max(1)
}

/// The most pods that an autoscaler allows. Only a ScaledObject may leave that out; KEDA's default is 100.
pub(crate) fn max_replicas(object: &DynamicObject) -> u64 {
    let spec = &object.data["spec"];
    let max_replicas = spec["maxReplicas"].as_u64();
    max_replicas.or(spec["maxReplicaCount"].as_u64()).unwrap_or(100)
}

/// A copy of an object that can be applied again: without status, uid, version and timestamp.
pub(crate) fn without_server_fields(object: &DynamicObject) -> DynamicObject {
    let mut copy = object.clone();
    copy.metadata.resource_version = None;
    copy.metadata.uid = None;
    copy.metadata.creation_timestamp = None;
    copy.metadata.self_link = None;
    copy.data = json!({ "spec": object.data["spec"] });
    copy
}

/// Gives `live` the spec of `to`. Labels and annotations change only where `from` and `to` differ, because someone else may
/// have set others since.
pub(crate) fn apply_changes(live: &mut DynamicObject, from: &ObjectMeta, to: &DynamicObject) {
    apply_map_changes(
        live.labels_mut(),
        &from.labels.clone().unwrap_or_default(),
        to.labels(),
    );
    apply_map_changes(
        live.annotations_mut(),
        &from.annotations.clone().unwrap_or_default(),
        to.annotations(),
    );
    live.data = json!({ "spec": to.data["spec"] });
}

/// Makes the removals, additions and changes in `live` that lead from `from` to `to`.
fn apply_map_changes(
    live: &mut BTreeMap<String, String>,
    from: &BTreeMap<String, String>,
    to: &BTreeMap<String, String>,
) {
    live.retain(|key, _| to.contains_key(key) || !from.contains_key(key));
    for (key, value) in to {
        if from.get(key) != Some(value) {
            live.insert(key.clone(), value.clone());
        }
    }
}

/// The autoscalers of one kind in a namespace.
pub(crate) struct Autoscalers<'a> {
    server: &'a Server,
    pub(crate) api: Api<DynamicObject>,
    kind: Kind,
    parameters: PostParams,
}

impl<'a> Autoscalers<'a> {
    pub(crate) fn new(server: &'a Server, namespace: &str, kind: Kind) -> Self {
        let api = match kind {
            Kind::HorizontalPodAutoscaler => server.autoscalers(namespace),
            Kind::ScaledObject => server.objects(
                namespace,
                ["keda.sh", "v1alpha1", "ScaledObject", "scaledobjects"],
            ),
        };
        let parameters = PostParams {
            dry_run: false,
            field_manager: Some(MANAGER.to_owned()),
        };
        Self {
            server,
            api,
            kind,
            parameters,
        }
    }

    /// Makes all writes server-side dry runs.
    pub(crate) const fn dry_run(mut self) -> Self {
        self.parameters.dry_run = true;
        self
    }

    /// Sets the API version that the server offers; the fields are the same.
    fn with_api_version(&self, mut object: DynamicObject) -> DynamicObject {
        if self.kind == Kind::HorizontalPodAutoscaler {
            object.types = Some(TypeMeta {
                api_version: format!("autoscaling/{}", self.server.autoscaling_version),
                kind: "HorizontalPodAutoscaler".to_owned(),
            });
        }
        object
    }

    pub(crate) fn get(&self, name: &str) -> Result<Option<DynamicObject>, Error> {
        self.server
            .call(format!("get autoscaler {name}"), self.api.get_opt(name))
    }

    pub(crate) fn create(&self, object: &DynamicObject) -> Result<DynamicObject, Error> {
        let mut object = self.with_api_version(without_server_fields(object));
        object.metadata.managed_fields = None;
        let call = format!("create autoscaler {}", object.name_any());
        self.server.call(call, self.api.create(&self.parameters, &object))
    }

    /// Reads an autoscaler, changes it and writes it back. A write conflict is retried.
    pub(crate) fn update(
        &self,
        name: &str,
        change: impl Fn(&mut DynamicObject),
    ) -> Result<DynamicObject, Error> {
        let call = format!("change autoscaler {name}");
        let mut tries = 1;
        loop {
            let mut object = self.server.call(&call, self.api.get(name))?;
            change(&mut object);
            match self
                .server
                .call(&call, self.api.replace(name, &self.parameters, &object))
            {
                Err(error) if error.code() == Some(CONFLICT) && tries < WRITE_ATTEMPTS => tries += 1,
                written => return written,
            }
        }
    }

    /// Deletes an autoscaler, and waits until it is gone with all that it made: two autoscalers would work against each other.
    pub(crate) fn delete(&self, object: &DynamicObject) -> Result<(), Error> {
        let (name, uid) = (object.name_any(), object.uid());
        let call = format!("delete autoscaler {name}");
        let mut parameters = match self.kind {
            Kind::HorizontalPodAutoscaler => DeleteParams::default(),
            // With foreground deletion, the ScaledObject disappears only after its HPA.
            Kind::ScaledObject => DeleteParams::foreground(),
        };
        parameters.dry_run = self.parameters.dry_run;
        self.server.call(&call, self.api.delete(&name, &parameters))?;
        if parameters.dry_run {
            return Ok(());
        }
        let gone = watch_named(self.api.clone(), &name)
            .until(|remaining| remaining.iter().all(|autoscaler| autoscaler.uid() != uid));
        let waited = async { tokio::time::timeout(DELETION_TIMEOUT, gone).await };
        let waited = self.server.runtime.block_on(waited);
        waited.map_err(|_| Error::Late {
            call,
            after: DELETION_TIMEOUT,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_of_others_outlive_a_change_and_its_undoing() {
        let with = |labels| {
            serde_json::from_value::<DynamicObject>(json!({ "metadata": { "labels": labels } })).unwrap()
        };
        let found = with(json!({ "removed": "1", "same": "1" }));
        let wanted = with(json!({ "added": "1", "same": "1" }));
        let mut live = with(json!({ "removed": "1", "same": "2", "theirs": "1" }));
        apply_changes(&mut live, &found.metadata, &wanted);
        assert_eq!(
            json!(live.labels()),
            json!({ "added": "1", "same": "2", "theirs": "1" })
        );
        apply_changes(&mut live, &wanted.metadata, &found);
        assert_eq!(
            json!(live.labels()),
            json!({ "removed": "1", "same": "2", "theirs": "1" })
        );
    }
}

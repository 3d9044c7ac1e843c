//! Starts the Jobs in which Tally's agents run.

use std::time::Duration;

use kube::api::{ApiResource, DynamicObject, GroupVersionKind, PostParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};

use crate::error::{Error, call_with_timeout};

/// The Jobs of a namespace. They are untyped, so that a pod keeps the fields of newer versions of Kubernetes.
pub fn jobs(client: Client, namespace: &str) -> Api<DynamicObject> {
    Api::namespaced_with(client, namespace, &resource())
}

fn resource() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("batch", "v1", "Job"))
}

/// Runs `pod` once, in a Job with the same metadata, and returns the Job's name. The cluster removes it when the pod has ended,
/// or after `limit`: a sidecar may outlive the agent of a killed run.
///
/// # Errors
/// If the API server refuses it.
pub async fn run_job(jobs: &Api<DynamicObject>, pod: &Value, limit: Duration) -> Result<String, Error> {
    let created = call_with_timeout("create the Job of the agents".to_owned(), async {
        let job = serde_json::from_value(manifest(pod, limit)).map_err(kube::Error::SerdeError)?;
        jobs.create(&PostParams::default(), &job).await
    });
    Ok(created.await?.name_any())
}

fn manifest(pod: &Value, limit: Duration) -> Value {
    json!({
        "apiVersion": "batch/v1", "kind": "Job", "metadata": pod["metadata"],
        "spec": { "backoffLimit": 0, "activeDeadlineSeconds": limit.as_secs(), "ttlSecondsAfterFinished": 5, "template": pod },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_runs_its_pod_once_and_ends_by_itself() {
        let pod = json!({ "metadata": { "name": "agent-0", "labels": { "app": "tally" } }, "spec": { "newer": true } });
        let job: DynamicObject = serde_json::from_value(manifest(&pod, Duration::from_secs(90))).unwrap();

        assert_eq!(resource().plural, "jobs");
        assert_eq!((job.name_any().as_str(), job.labels().len()), ("agent-0", 1));
        assert_eq!(job.data["spec"]["backoffLimit"], 0);
        assert_eq!(job.data["spec"]["activeDeadlineSeconds"], 90);
        assert_eq!(job.data["spec"]["template"], pod);
    }
}

//! Workers that Kubernetes creates: Deployments, and the live autoscalers that scale them.
//!
//! Each layer has one Deployment.

use std::collections::BTreeMap;
use std::time::Duration;

use tally_model::{Layer, sync_phase};
use tally_platform_kubernetes::{Autoscaler, DeploymentCopy, Metric, OPERATION};
use tally_process::Error;

use super::{Options, Sets};
use crate::operator::{Operator, WORKERS_NAMESPACE, platform_selector};

/// How long an autoscaler may take until it reads its metric. It syncs every 15 s, an API that did not answer is tried again
/// after up to 30 s, and metrics of new pods come after a minute.
const SCALING_ACTIVE_TIMEOUT: Duration = Duration::from_mins(3);
/// The sync period of an autoscaler (`--horizontal-pod-autoscaler-sync-period`).
const SYNC_PERIOD: Duration = Duration::from_secs(15);
/// How many hexadecimal digits of the platform's name go into an autoscaler's name.
const NAME_SUFFIX_DIGITS: usize = 8;

/// Sets the Deployments of workers and their autoscalers to what the experiment asks for.
pub(crate) fn deploy(operator: &Operator, options: &Options, platform_id: &str) -> Result<(), Error> {
    let bounds = options.platform.bounds;
    let pods = match options.sets {
        Sets::Managed => return Ok(()),
        Sets::ScaledByCpu { .. } | Sets::ScaledByDepth(_) => bounds.min,
        Sets::Deployed(pods) => pods,
    };

    operator.call_autoscaler_api(async |autoscalers| autoscalers.delete_all().await)?;
    for layer in options.platform.initial_layers() {
        let name = scale(operator, layer, pods, options.cpu_request())?;
        let Some(metric) = metric(options.sets, layer) else {
            continue;
        };
        let autoscaler = Autoscaler {
            // For five minutes (its stabilisation window) the controller remembers its recommendations by the object's
            // name, even if the object was deleted. A new name keeps those for an earlier platform from having an effect.
            name: format!(
                "{name}-{}",
                platform_id.get(..NAME_SUFFIX_DIGITS).unwrap_or(platform_id)
            ),
            operation: layer,
            deployment: name,
            min: bounds.min,
            max: bounds.max,
            metric,
            up_window: options.platform.scaling.hpa.up_window,
            up_pods: options.platform.scaling.hpa.up_pods,
            down_window: options.platform.scaling.hpa.down_window,
        };
        operator.call_autoscaler_api(async |autoscalers| autoscalers.apply(&autoscaler).await.map(|_| ()))?;
    }
    Ok(())
}

/// Starts the Deployments of layers that run on demand. They have no autoscaler.
pub(crate) fn activate(operator: &Operator, options: &Options, layers: &[Layer]) -> Result<(), Error> {
    let pods = match options.sets {
        Sets::Managed => return Ok(()),
        Sets::ScaledByCpu { .. } | Sets::ScaledByDepth(_) => 1,
        Sets::Deployed(pods) => pods.max(1),
    };
    layers
        .iter()
        .try_for_each(|layer| scale(operator, *layer, pods, options.cpu_request()).map(drop))
}

/// Sets the pods of a layer's Deployment, and returns its name. The manifests have one for each operation. Any other
/// layer runs functions, and gets a copy of the one for calls.
fn scale(operator: &Operator, layer: Layer, pods: u32, cpu_millis: Option<u32>) -> Result<String, Error> {
    let name = deployment_name(layer);
    if !Layer::PER_OPERATION.contains(&layer) {
        let copy = DeploymentCopy {
            original: deployment_name(Layer::Call),
            name: name.clone(),
            layer,
            pods,
            cpu_millis,
        };
        operator.call_api(async |api| api.copy_deployment(WORKERS_NAMESPACE, &copy).await)?;
        return Ok(name);
    }

    let selector = format!("{},{OPERATION}={layer}", platform_selector());
    let scaled = operator.call_api(async |api| api.scale(WORKERS_NAMESPACE, &selector, pods).await)?;
    if !scaled.contains(&name) {
        return Err(Error::Start(format!(
            "there is no Deployment {name} in {WORKERS_NAMESPACE}: apply an overlay scaling-hpa-* first"
        )));
    }
    Ok(name)
}

fn deployment_name(layer: Layer) -> String {
    format!("worker-{layer}")
}

impl Options {
    /// The CPU request of a copied Deployment, in millicores: the same as that of the platform's own pods. An autoscaler
    /// on CPU needs another, because its target is a percentage of that. None keeps the manifest's.
    fn cpu_request(&self) -> Option<u32> {
        match self.sets {
            Sets::ScaledByCpu { request_millis, .. } => request_millis,
            _ => Some(self.platform.member_resource_requests().cpu_millis),
        }
    }
}

/// The metric of the live autoscaler; none if there is no such autoscaler.
fn metric(sets: Sets, layer: Layer) -> Option<Metric> {
    match sets {
        Sets::ScaledByCpu { percent, .. } => Some(Metric::Cpu { percent }),
        Sets::ScaledByDepth(average) => Some(Metric::External {
            name: "tally_layer_depth".to_owned(),
            labels: BTreeMap::from([("operation".to_owned(), layer.to_string())]),
            average,
        }),
        Sets::Managed | Sets::Deployed(_) => None,
    }
}

/// Returns when every live autoscaler reads its metric; without it the comparison would be worthless. Then it waits for a
/// part of the autoscaler's period, which follows from the seed. Otherwise the load would always begin
/// right after the autoscaler has synced.
///
/// # Errors
/// If an autoscaler does not read its metric within three minutes; the error quotes its status.
pub(crate) fn await_autoscalers(operator: &Operator, options: &Options) -> Result<(), Error> {
    if !matches!(options.sets, Sets::ScaledByCpu { .. } | Sets::ScaledByDepth(_)) {
        return Ok(());
    }
    let layers: Vec<String> = options
        .platform
        .initial_layers()
        .iter()
        .map(Layer::to_string)
        .collect();
    let all_active = operator.wait_autoscalers(SCALING_ACTIVE_TIMEOUT, |autoscalers| {
        layers.iter().all(|layer| {
            autoscalers.iter().any(|autoscaler| {
                autoscaler.operation.as_ref() == Some(layer) && autoscaler.is_scaling_active == Some(true)
            })
        })
    });
    all_active.map_err(|autoscalers| {
        let inactive = autoscalers
            .iter()
            .filter(|autoscaler| autoscaler.is_scaling_active != Some(true));
        let reported: Vec<String> = inactive
            .map(|autoscaler| format!("{} ({})", autoscaler.name, autoscaler.scaling_active_reason))
            .collect();
        Error::Start(format!(
            "not every HorizontalPodAutoscaler reads its metric after {SCALING_ACTIVE_TIMEOUT:?}: {}",
            reported.join("; ")
        ))
    })?;
    std::thread::sleep(sync_phase(SYNC_PERIOD, options.platform.seed));
    Ok(())
}

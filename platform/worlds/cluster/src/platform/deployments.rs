//! Workers that Kubernetes creates: Deployments, and the live autoscalers that scale them.

use std::collections::BTreeMap;
use std::time::Duration;

use tally_model::{Operation, sync_phase};
use tally_platform_kubernetes::{Autoscaler, Metric, OPERATION};
use tally_process::Error;

use super::{Options, Sets};
use crate::operator::{Operator, WORKERS, platform_selector};

/// How long an autoscaler may take until it reads its metric. It syncs every 15 s, an API that did not answer is tried again
/// after up to 30 s, and metrics of new pods come after a minute.
const SCALING_ACTIVE_TIMEOUT: Duration = Duration::from_mins(3);
/// The sync period of an autoscaler (`--horizontal-pod-autoscaler-sync-period`).
const SYNC_PERIOD: Duration = Duration::from_secs(15);
/// How many hexadecimal digits of the platform's name go into an autoscaler's name.
const DIGITS: usize = 8;

/// Sets the Deployments of workers and their autoscalers to what the experiment asks for.
pub(crate) fn deploy(operator: &Operator, options: &Options, cluster: &str) -> Result<(), Error> {
    let bounds = options.platform.bounds;
    let pods = match options.sets {
        Sets::Managed => return Ok(()),
        Sets::ScaledByCpu(_) | Sets::ScaledByDepth(_) => bounds.min,
        Sets::Deployed(pods) => pods,
    };

    let arithmetic = format!("{},{OPERATION}!={}", platform_selector(), Operation::Call);
    let deployments = operator.call(async |api| api.scale(WORKERS, &arithmetic, pods).await)?;
    operator.autoscalers(async |autoscalers| autoscalers.delete_all().await)?;
    for operation in Operation::ALL {
        let name = format!("worker-{operation}");
        if !deployments.contains(&name) {
            return Err(Error::Start(format!(
                "there is no Deployment {name} in {WORKERS}: apply an overlay scaling-hpa-* first"
            )));
        }
        let Some(metric) = metric(options.sets, operation) else {
            continue;
        };
        let wanted = Autoscaler {
            // For five minutes (its stabilisation window) the controller remembers its recommendations by the object's
            // name, even if the object was deleted. A new name keeps those for an earlier platform from having an effect.
            name: format!("{name}-{}", cluster.get(..DIGITS).unwrap_or(cluster)),
            operation,
            deployment: name,
            min: bounds.min,
            max: bounds.max,
            metric,
            up_window: options.platform.scaling.hpa.up_window,
            down_window: options.platform.scaling.hpa.down_window,
        };
        operator.autoscalers(async |autoscalers| autoscalers.apply(&wanted).await.map(|_| ()))?;
    }
    Ok(())
}

/// The Deployment for functions has no autoscaler.
pub(crate) fn activate_functions(operator: &Operator, sets: Sets) -> Result<(), Error> {
    let pods = match sets {
        Sets::Managed => return Ok(()),
        Sets::ScaledByCpu(_) | Sets::ScaledByDepth(_) => 1,
        Sets::Deployed(pods) => pods.max(1),
    };

    let functions = format!("{},{OPERATION}={}", platform_selector(), Operation::Call);
    operator
        .call(async |api| api.scale(WORKERS, &functions, pods).await)
        .map(drop)
}

/// The metric of the live autoscaler; none if there is no such autoscaler.
fn metric(sets: Sets, operation: Operation) -> Option<Metric> {
    match sets {
        Sets::ScaledByCpu(percent) => Some(Metric::Cpu { percent }),
        Sets::ScaledByDepth(average) => Some(Metric::External {
            name: "tally_layer_depth".to_owned(),
            labels: BTreeMap::from([("operation".to_owned(), operation.name().to_owned())]),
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
pub(crate) fn await_autoscalers(operator: &Operator, sets: Sets, seed: u64) -> Result<(), Error> {
    if !matches!(sets, Sets::ScaledByCpu(_) | Sets::ScaledByDepth(_)) {
        return Ok(());
    }
    let all_active = operator.wait_autoscalers(SCALING_ACTIVE_TIMEOUT, |all| {
        let active = |operation: Operation| {
            let matches_operation = |one: &&tally_platform_kubernetes::AutoscalerSummary| {
                one.operation.as_deref() == Some(operation.name())
            };
            all.iter()
                .find(matches_operation)
                .is_some_and(|one| one.active == Some(true))
        };
        Operation::ALL.into_iter().all(active)
    });
    all_active.map_err(|all| {
        let inactive = all.iter().filter(|one| one.active != Some(true));
        let reported: Vec<String> = inactive
            .map(|one| format!("{} ({})", one.name, one.why))
            .collect();
        Error::Start(format!(
            "not every HorizontalPodAutoscaler reads its metric after {SCALING_ACTIVE_TIMEOUT:?}: {}",
            reported.join("; ")
        ))
    })?;
    std::thread::sleep(sync_phase(SYNC_PERIOD, seed));
    Ok(())
}

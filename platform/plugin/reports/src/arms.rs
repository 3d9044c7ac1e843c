//! What scales the workers of an arm: a policy of the platform, a model of Kubernetes, or Kubernetes itself.

use serde_json::Value;
use tally_model::{Protocol, Scaler};
use tally_reports::{Arm, ArmTrials, Comparison};

use crate::settings::{StoredSettings, scaler_name};

/// A real Kubernetes controller that manages an arm's workers in place of the platform.
#[derive(Clone, Copy, Debug)]
enum LiveBaseline {
    HpaOnCpu,
    HpaOnQueueDepth,
    /// A Deployment without an autoscaler.
    Kubelet,
}

impl LiveBaseline {
    const ALL: [Self; 3] = [Self::HpaOnCpu, Self::HpaOnQueueDepth, Self::Kubelet];

    /// The word that selects this baseline in the label of an arm.
    const fn name(self) -> &'static str {
        match self {
            Self::HpaOnCpu => "hpa-cpu",
            Self::HpaOnQueueDepth => "hpa-queue",
            Self::Kubelet => "kubelet",
        }
    }

    /// Parses the label of an arm, because the stored settings do not name the baseline.
    fn from_label(label: &str) -> Option<Self> {
        label
            .split(['+', ' '])
            .find_map(|word| Self::ALL.into_iter().find(|baseline| baseline.name() == word))
    }
}

/// The Kubernetes baseline that `arm` ran, if any. The platform's own scaler is idle then, and its setting (`fixed-1`)
/// says nothing about the arm.
fn live_baseline(arm: &Arm) -> Option<LiveBaseline> {
    // A simulation has only models, and the label of a user's service selects no baseline.
    if arm.is_simulated()
        || arm
            .runs
            .iter()
            .any(|run| StoredSettings::decode(&run.settings).is_service)
    {
        return None;
    }
    LiveBaseline::from_label(&arm.label)
}

/// Whether only the kubelet repairs the workers of `arm`.
pub(crate) fn is_deployment(arm: &Arm) -> bool {
    live_baseline(arm).is_some()
}

/// Whether a live HPA on CPU scales `arm`. Its pods then request another amount of CPU than the run's settings imply.
pub(crate) fn has_live_hpa_on_cpu(arm: &Arm) -> bool {
    matches!(live_baseline(arm), Some(LiveBaseline::HpaOnCpu))
}

/// The value to show for `platform.scaler`.
pub(crate) fn scaler_setting(scaler: &Value, arm: Option<&Arm>) -> String {
    match arm.and_then(live_baseline) {
        None => scaler_name(scaler),
        Some(LiveBaseline::Kubelet) => "none (a Deployment)".into(),
        Some(LiveBaseline::HpaOnCpu) => "live HPA (CPU)".into(),
        Some(LiveBaseline::HpaOnQueueDepth) => "live HPA (queue depth)".into(),
    }
}

/// Protocols need different numbers of replicas to mask a fault, so arms must share the number of faults instead.
pub(crate) fn add_tolerated_faults(settings: &mut Value) {
    let StoredSettings {
        protocol, replicas, ..
    } = StoredSettings::decode(settings);
    let Some(replicas) = replicas else {
        return;
    };
    let platform = &mut settings["platform"];

    // To mask f faults, `vote` and `direct` need 2f+1 replicas, and the other protocols 3f+1.
    let replicas_per_fault = if matches!(protocol, Some(Protocol::Vote | Protocol::Direct)) {
        2
    } else {
        3
    };
    platform["replicas_that_may_fail"] = (replicas.saturating_sub(1) / replicas_per_fault).into();
    // Without a protocol no replicas run, whatever the setting says.
    if protocol == Some(Protocol::None) {
        platform["replicas"] = 0.into();
    }
}

/// Stores the scaler of each arm, and marks models and live objects in the title and the notes.
pub(crate) fn label_scalers(comparison: &mut Comparison, arms: &[ArmTrials<'_>]) {
    let (mut labels, mut has_models) = (Vec::new(), false);
    for (result, ArmTrials { arm, .. }) in comparison.arms.iter_mut().zip(arms) {
        let configured_scaler = arm
            .runs
            .first()
            .map(|run| StoredSettings::decode(&run.settings).scaler);
        let scaler = live_baseline(arm)
            .map(|baseline| baseline.name().to_owned())
            .or(configured_scaler)
            .unwrap_or_default();
        result.extra.set("scaler", &scaler);
        let label_suffix = match Scaler::from_name(&scaler).and_then(|scaler| scaler.model_of()) {
            Some(modelled) => {
                has_models = true;
                comparison.notes.push(format!(
                    "{} is Tally's model of {modelled}, not a live object.",
                    arm.label
                ));
                " (a model)"
            }
            None if live_baseline(arm).is_some() => " (live)",
            None if arm.is_simulated() => " (virtual time)",
            None => "",
        };
        labels.push(format!("{}{label_suffix}", arm.label));
    }
    if let Some(first) = arms.first() {
        comparison.title = tally_reports::title(first.arm, &labels);
    }
    if has_models && !tally_reports::title_lists_labels(labels.len()) {
        comparison.title.push_str(", those of Kubernetes as models");
    }
}

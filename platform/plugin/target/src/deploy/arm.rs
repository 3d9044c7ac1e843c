//! Sets up the Kubernetes objects for one arm of a comparison.
//!
//! Arms differ in what creates and scales the worker pods: the platform itself, or Deployments with or without an
//! autoscaler. The manifests for each are an overlay in deploy/.

use tally_model::{HpaMetric, PlatformConfig, Scaler, WorkKind};
use tally_platform_cluster::{Sets, WORKERS_NAMESPACE};

use super::annotations::{OVERLAY_ANNOTATION, annotate, annotation};
use super::availability::{await_nodes, is_overlay_wanted, make_way};
use super::error::DeployError;
use super::objects::{platform_namespaces, release_metrics_api, require_free_metrics_api};
use super::{ClusterTarget, DEFAULT_OVERLAY, Deploy, TALLY_SELECTOR, kubectl};
use tally_core::Context;

/// The HPA's target average CPU utilization, in percent of the request.
const CPU_PERCENT: u32 = 50;

/// Which scaling policy an arm uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arm {
    /// The platform creates the worker pods and scales them with its own policy.
    Own,
    /// `hpa-cpu`: Deployments under a HorizontalPodAutoscaler on CPU.
    HpaCpu,
    /// `hpa-cpu+sized`, in the evaluation: the same for a shared pool whose pods request the CPU that they use when busy.
    HpaCpuSized,
    /// `hpa-queue`: the same on the layer's depth, through our external metrics adapter.
    HpaQueue,
    /// `kubelet`: Deployments with a fixed number of pods: the minimum, or that of `fixed-N` in the arm. Only the kubelet
    /// restarts pods.
    Kubelet,
    /// `default-manifests`, in the evaluation: as [`Self::Own`], and never with the highly available overlay.
    DefaultManifests,
    /// `highly-available`, in the evaluation: as [`Self::Own`], and always with that overlay.
    HighlyAvailable,
}

impl Arm {
    /// From the label of an arm, whose parts are joined by `+`.
    pub fn of_label(label: &str) -> Self {
        let baseline = label.split('+').find_map(|part| match part.trim() {
            "hpa-cpu" if label == "hpa-cpu+sized" => Some(Self::HpaCpuSized),
            "hpa-cpu" => Some(Self::HpaCpu),
            "hpa-queue" => Some(Self::HpaQueue),
            "kubelet" => Some(Self::Kubelet),
            "default-manifests" => Some(Self::DefaultManifests),
            "highly-available" => Some(Self::HighlyAvailable),
            _ => None,
        });
        baseline.unwrap_or(Self::Own)
    }

    /// Whether the arm itself, and not the user or the cluster, decides on the highly available overlay.
    pub(super) const fn chooses_availability(self) -> bool {
        matches!(self, Self::DefaultManifests | Self::HighlyAvailable)
    }

    /// Whether it runs with that overlay.
    pub(super) fn is_highly_available(self, target: &ClusterTarget) -> Result<bool, DeployError> {
        if self.chooses_availability() {
            return Ok(self == Self::HighlyAvailable);
        }
        is_overlay_wanted(target)
    }

    /// Checks that the arm can run on a cluster. Tally's own kind cluster gets metrics-server if the arm needs it.
    ///
    /// # Errors
    /// If the cluster lacks the metrics API that the arm reads, or already has the one that it serves.
    pub fn prepare(self, target: &ClusterTarget, cx: &dyn Context) -> Result<(), DeployError> {
        self.overlay(self.is_highly_available(target)?)?;
        match self {
            Self::Own | Self::Kubelet | Self::DefaultManifests | Self::HighlyAvailable => Ok(()),
            Self::HpaCpu | Self::HpaCpuSized => provide_resource_metrics(target, cx),
            Self::HpaQueue => require_free_metrics_api(&target.context),
        }
    }

    /// Unregisters the metrics adapter of `hpa-queue`. Left registered without a pod, it would block the deletion of
    /// every namespace of the cluster.
    pub(crate) fn release_metrics_adapter(self, target: &ClusterTarget) -> Result<(), DeployError> {
        if self != Self::HpaQueue {
            return Ok(());
        }
        // So that the next trial applies the overlay again.
        annotate(target, OVERLAY_ANNOTATION, "")?;
        release_metrics_api(&target.context)
    }

    fn overlay(self, is_highly_available: bool) -> Result<&'static str, DeployError> {
        Ok(match self {
            Self::Own if is_highly_available => HIGHLY_AVAILABLE_OVERLAY,
            Self::HighlyAvailable => HIGHLY_AVAILABLE_OVERLAY,
            Self::Own | Self::DefaultManifests => DEFAULT_OVERLAY,
            _ if is_highly_available => return Err(DeployError::NoHighlyAvailableArm),
            // `kubelet` needs only the Deployments of this overlay.
            Self::HpaCpu | Self::HpaCpuSized | Self::Kubelet => "scaling-hpa-cpu",
            Self::HpaQueue => "scaling-hpa-queue",
        })
    }

    /// What creates the worker pods of a platform in this arm.
    pub fn sets(self, platform: &PlatformConfig) -> Sets {
        match self {
            Self::Own | Self::DefaultManifests | Self::HighlyAvailable => Sets::Managed,
            Self::HpaCpu | Self::HpaCpuSized => Sets::ScaledByCpu {
                percent: CPU_PERCENT,
                request_millis: busy_millicores(platform).filter(|_| self == Self::HpaCpuSized),
            },
            Self::HpaQueue => {
                let hpa = platform.scaling.hpa;
                Sets::ScaledByDepth(match hpa.target {
                    Some(tasks) if hpa.metric == HpaMetric::Queue => tasks.ceil() as u32,
                    _ => platform.threshold,
                })
            }
            Self::Kubelet => Sets::Deployed(match platform.scaler {
                Scaler::Fixed(sets) => sets.clamp(platform.bounds.min, platform.bounds.max),
                _ => platform.bounds.min,
            }),
        }
    }
}

/// The CPU that the service times take on a pod whose slots are all busy.
fn busy_millicores(platform: &PlatformConfig) -> Option<u32> {
    let percents = platform.work.iter().flatten().map(|work| match work.kind {
        WorkKind::Spin => 100,
        WorkKind::Delay => (u32::from(work.processor) * platform.slots).min(100),
    });
    percents.max().map(|percent| percent * 10)
}

fn provide_resource_metrics(target: &ClusterTarget, cx: &dyn Context) -> Result<(), DeployError> {
    let context = &target.context;
    let get = ["get", "apiservices", "--output=jsonpath={.items[*].spec.group}"];
    let groups = kubectl(context).args(get).run_quietly()?;
    if groups.split_whitespace().any(|group| group == "metrics.k8s.io") {
        return Ok(());
    }
    let missing = |source| DeployError::NoResourceMetrics {
        context: context.clone(),
        source,
    };
    let Some(name) = &target.kind_cluster else {
        return Err(missing(None));
    };
    let script = Deploy::locate(target.bundle)?.script("kind/cluster.sh");
    let installed = script.args(["metrics", "--name", name]).run(cx);
    installed
        .map(drop)
        .map_err(|reason| missing(Some(Box::new(reason))))
}

const HIGHLY_AVAILABLE_OVERLAY: &str = "highly-available";

impl Deploy {
    /// Creates the objects of an arm unless they exist, and removes those of the previous arm.
    ///
    /// # Errors
    /// The last output lines of the script that failed.
    pub(super) fn set_up_arm(
        &self,
        target: &ClusterTarget,
        arm: Arm,
        cx: &dyn Context,
    ) -> Result<(), DeployError> {
        let is_highly_available = arm.is_highly_available(target)?;
        let overlay = arm.overlay(is_highly_available)?;
        if arm.chooses_availability() {
            await_nodes(target, cx)?;
        }
        if annotation(target, OVERLAY_ANNOTATION)? == overlay {
            return Ok(());
        }

        let kept_annotations = make_way(target, is_highly_available, cx)?;

        // If the namespace is somebody else's, `apply` refuses.
        if platform_namespaces(&target.context)?.contains(&format!("namespace/{WORKERS_NAMESPACE}")) {
            let stale = [
                "deployments,horizontalpodautoscalers",
                "--selector",
                TALLY_SELECTOR,
            ];
            let delete = kubectl(&target.context).args([
                "--namespace",
                WORKERS_NAMESPACE,
                "delete",
                "--ignore-not-found",
            ]);
            delete.args(stale).run(cx)?;
            release_metrics_api(&target.context)?;
        }

        self.apply(target, overlay, cx)?;
        for (key, value) in kept_annotations {
            annotate(target, key, &value)?;
        }
        annotate(target, OVERLAY_ANNOTATION, overlay)
    }
}

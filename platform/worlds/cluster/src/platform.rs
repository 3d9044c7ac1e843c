//! Starts and stops the platform on a Kubernetes cluster to which the manifests in deploy/ were applied.

mod deployments;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tally_kubernetes::NodeInfo;
use tally_model::function::TOKEN_VARIABLE;
use tally_model::{Layer, PlatformConfig};
use tally_platform_kubernetes::{COMPONENT, PodSummary};
use tally_process::Error;

use crate::operator::{Operator, SYSTEM_NAMESPACE, WORKERS_NAMESPACE, image_problem, platform_selector};
use deployments::{await_autoscalers, deploy};

/// The config map that pods read (in both namespaces).
pub const CONFIG_MAP: &str = "tally-config";
/// The Secret from which the gateway reads the token for deploying functions.
const DEPLOY_SECRET: &str = "tally-deploy";
/// The gateway's port on every node of the cluster (deploy/kind/base/gateway-port.yaml).
pub const NODE_PORT: u16 = 30_080;
/// How long the roles may take to terminate gracefully; longer than the grace period in deploy/.
const TERMINATION_TIMEOUT: Duration = Duration::from_secs(15);
/// How long pods may take to be deleted.
const DELETE_TIMEOUT: Duration = Duration::from_mins(1);
/// How long the kubelet may take to report a container that has started.
pub const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
/// Most rounds of deleting members that were created after the previous deletion.
const MAX_DELETE_ROUNDS: u32 = 20;
/// The Deployments of the control plane.
const ROLES: &str = "gateway,scheduler,fleet,admin,autoscaler,metrics";

/// What creates the worker pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sets {
    /// The platform's own cluster service, as its policy wants.
    Managed,
    /// Deployments, one per layer, scaled by a live autoscaler on CPU.
    ScaledByCpu {
        /// The target, in percent of the request.
        percent: u32,
        /// The request of a shared pool's pods in millicores; none for that of the manifests.
        request_millis: Option<u32>,
    },
    /// Deployments, scaled by a live autoscaler on the depth of their layer per pod.
    ScaledByDepth(u32),
    /// Deployments of a fixed number of pods: nothing but the kubelet repairs them.
    Deployed(u32),
}

/// How to start a platform.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// A context of the kubeconfig.
    pub context: String,
    pub platform: PlatformConfig,
    /// Its name, which selects its keys in etcd. Its gateway deletes those of every other name.
    pub name: String,
    /// Who creates its workers. All but [`Sets::Managed`] need an overlay with Deployments.
    pub sets: Sets,
    /// The pods of each role. More than one need the highly available overlay.
    pub pods_per_role: u32,
    /// Where its gateway answers; none to look for it on the cluster's nodes.
    pub http: Option<SocketAddr>,
    /// How long the control plane may take to start.
    pub timeout: Duration,
}

/// A platform that runs on a cluster.
#[derive(Clone, Debug)]
pub struct Platform {
    options: Options,
    deploy_token: String,
    operator: Arc<Operator>,
    /// The platform's random id, not the name of the Kubernetes cluster.
    cluster: String,
    http: SocketAddr,
}

impl Platform {
    /// Restarts the roles with this configuration. Earlier ones are stopped first. Under a new name nothing of their state
    /// is seen, because every name has its own keys and, except on Amazon, its own queues.
    ///
    /// # Errors
    /// If the cluster cannot be reached, the platform's objects are not there, or the control plane does not come up.
    pub fn start(options: &Options) -> Result<Self, Error> {
        let operator = Operator::connect(&options.context)?;
        let http = match options.http {
            Some(address) => address,
            None => gateway_address(&operator.nodes()?)?,
        };
        stop_all_pods(&operator)?;

        let cluster = options.name.clone();
        configure(&operator, &options.platform, &cluster)?;
        let deploy_token = store_deploy_token(&operator)?;

        let roles = scale_roles(&operator, options.pods_per_role)?;
        deploy(&operator, options, &cluster)?;
        if roles.is_empty() {
            return Err(Error::Start(format!(
                "there is no platform in namespace {SYSTEM_NAMESPACE} of context {}; `tally up` applies deploy/",
                options.context
            )));
        }
        await_roles(&operator, &roles, options)?;
        await_autoscalers(&operator, options)?;
        Ok(Self {
            options: options.clone(),
            deploy_token,
            operator: Arc::new(operator),
            cluster,
            http,
        })
    }

    pub const fn gateway(&self) -> SocketAddr {
        self.http
    }

    /// Its name, part of everything signed: 32 hexadecimal digits.
    pub fn id(&self) -> &str {
        &self.cluster
    }

    /// The token that its gateway requires for deploying functions.
    pub fn deploy_token(&self) -> &str {
        &self.deploy_token
    }

    /// Scales these layers up from zero, if the workers are Deployments.
    ///
    /// # Errors
    /// If the API call fails.
    pub fn activate(&self, layers: &[Layer]) -> Result<(), Error> {
        deployments::activate(&self.operator, &self.options, layers)
    }

    /// Gives the kubelet a moment to report the members that have announced themselves, so that `kubectl` shows them running.
    pub fn await_kubelet(&self) {
        // A spare may still be starting, which is no error.
        let _late = (self.operator).wait_for_pods(REPORT_TIMEOUT, "the kubelet's reports", |pods| {
            member_pods(pods).all(|pod| pod.running || pod.gone).then_some(())
        });
    }

    /// A warning for each kind of quorum that the loss of one node would break, as the pods are placed now.
    pub fn spread_warnings(&self) -> Vec<String> {
        crate::spread::warnings(&self.operator.pods(), &self.options.platform)
    }

    /// The operator's view of it.
    pub const fn operator(&self) -> &Arc<Operator> {
        &self.operator
    }

    /// Stops every role, worker and replica; the cluster, its stores and the objects of deploy/ stay.
    ///
    /// # Errors
    /// If pods are not deleted in time.
    pub fn stop(self) -> Result<(), Error> {
        stop_all_pods(&self.operator)
    }
}

/// A random name for a platform: 32 hexadecimal digits.
pub fn new_name() -> String {
    format!("{:032x}", rand::random::<u128>())
}

/// Like [`Platform::stop`], for whichever platform runs on the cluster of this context.
///
/// # Errors
/// If the cluster cannot be reached, or pods are not deleted in time.
pub fn stop(context: &str) -> Result<(), Error> {
    stop_all_pods(&Operator::connect(context)?)
}

/// Waits until every role has its ready pods, but not for an image that cannot be pulled.
fn await_roles(operator: &Operator, roles: &[String], options: &Options) -> Result<(), Error> {
    let began = Instant::now();
    loop {
        let left = options
            .timeout
            .saturating_sub(Duration::from_secs(began.elapsed().as_secs()));
        let are_ready = operator.wait_for_pods(left, "a control plane that is ready", |pods| {
            let is_ready = |role: &String| {
                let ready = pods
                    .iter()
                    .filter(|pod| pod.namespace == SYSTEM_NAMESPACE && pod.component == *role && pod.ready);
                ready.count() >= options.pods_per_role as usize
            };
            let are_ready = roles.iter().all(is_ready);
            (are_ready || pods.iter().any(|pod| image_problem(pod).is_some())).then_some(are_ready)
        })?;
        operator.require_images()?;
        if are_ready {
            return Ok(());
        }
    }
}

/// Scales every role to `pods` pods, and returns the names of their Deployments.
fn scale_roles(operator: &Operator, pods: u32) -> Result<Vec<String>, Error> {
    let role_selector = format!("{},{COMPONENT} in ({ROLES})", platform_selector());
    operator.call_api(async |api| api.scale(SYSTEM_NAMESPACE, &role_selector, pods).await)
}

fn stop_all_pods(operator: &Operator) -> Result<(), Error> {
    let role_selector = format!("{},{COMPONENT} in ({ROLES})", platform_selector());
    let member_selector = format!("{},{COMPONENT} in (worker,replica,spare)", platform_selector());
    scale_roles(operator, 0)?;
    operator.call_api(async |api| api.scale(WORKERS_NAMESPACE, &platform_selector(), 0).await)?;
    let has_stopped = |pods: &[PodSummary]| (!pods.iter().any(is_active_role)).then_some(());
    let what = "the end of an earlier control plane";
    // A pod that is deleted by force disappears before its processes end, so this is only for those that do not end by
    // themselves.
    if operator
        .wait_for_pods(TERMINATION_TIMEOUT, what, has_stopped)
        .is_err()
    {
        operator.call_api(async |api| api.delete_pods(SYSTEM_NAMESPACE, &role_selector).await)?;
        operator.wait_for_pods(DELETE_TIMEOUT, what, has_stopped)?;
    }
    delete_members(operator, &member_selector)
}

/// Whether a pod belongs to the control plane and its process runs or may still start. The kubelet keeps the object of an ended
/// pod for ten seconds and more.
fn is_active_role(pod: &PodSummary) -> bool {
    let is_role = pod.namespace == SYSTEM_NAMESPACE && ROLES.split(',').any(|role| role == pod.component);
    is_role && (pod.running || !pod.gone)
}

/// Deletes the members after the roles, because a running cluster service would create them again. If its pod had to be
/// deleted by force, it may run on for a moment, so later members are deleted as soon as they are seen.
fn delete_members(operator: &Operator, member_selector: &str) -> Result<(), Error> {
    for _ in 0..MAX_DELETE_ROUNDS {
        let deleted: BTreeSet<String> = member_pods(&operator.pods()).map(|pod| pod.uid.clone()).collect();
        operator.call_api(async |api| api.delete_pods(WORKERS_NAMESPACE, member_selector).await)?;
        match operator.wait_for_pods(DELETE_TIMEOUT, "the end of an earlier platform", |pods| {
            remaining(pods, &deleted)
        })? {
            Remaining::Nothing => return Ok(()),
            Remaining::CreatedSince => {}
        }
    }
    Err(Error::Start(format!(
        "something makes pods of namespace {WORKERS_NAMESPACE} anew as soon as they are deleted; `tally status --leaks` shows them"
    )))
}

/// What is left of the members after a deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Remaining {
    Nothing,
    /// Pods that were created after the deletion, and need another round.
    CreatedSince,
}

/// None while the only remaining pods are `deleted` ones that are still terminating.
fn remaining(pods: &[PodSummary], deleted: &BTreeSet<String>) -> Option<Remaining> {
    let mut all_gone = true;
    for pod in member_pods(pods) {
        if !deleted.contains(&pod.uid) {
            return Some(Remaining::CreatedSince);
        }
        all_gone = false;
    }
    all_gone.then_some(Remaining::Nothing)
}

fn member_pods(pods: &[PodSummary]) -> impl Iterator<Item = &PodSummary> {
    pods.iter().filter(|pod| pod.namespace == WORKERS_NAMESPACE)
}

fn configure(operator: &Operator, platform: &PlatformConfig, cluster: &str) -> Result<(), Error> {
    let text = serde_json::to_string(platform).map_err(|error| Error::Start(error.to_string()))?;
    let mut data = BTreeMap::from([("platform.json", text), ("cluster", cluster.to_owned())]);
    operator.call_api(async |api| {
        api.patch_config_map(SYSTEM_NAMESPACE, CONFIG_MAP, &data).await?;
        // Members announce themselves to the fleet, and their network policy lets them look up no name.
        let fleet = api.service_ip(SYSTEM_NAMESPACE, "fleet").await?;
        data.extend(fleet.map(|ip| ("fleet-ip", ip.to_string())));
        api.patch_config_map(WORKERS_NAMESPACE, CONFIG_MAP, &data).await
    })
}

/// Gives the gateway the user's token, or else a random one.
fn store_deploy_token(operator: &Operator) -> Result<String, Error> {
    let given = std::env::var(TOKEN_VARIABLE)
        .ok()
        .filter(|token| !token.trim().is_empty());
    let token = given.unwrap_or_else(|| format!("{:032x}", rand::random::<u128>()));

    operator.call_api(async |api| {
        api.store_secret(SYSTEM_NAMESPACE, DEPLOY_SECRET, "token", &token)
            .await
    })?;
    Ok(token)
}

/// The address of the gateway's port on a node of the cluster, if possible on one that runs Kubernetes' control plane,
/// because no experiment breaks that one.
fn gateway_address(nodes: &[NodeInfo]) -> Result<SocketAddr, Error> {
    let control_plane = nodes.iter().find(|node| node.name.contains("control-plane"));
    let chosen = control_plane.or_else(|| nodes.iter().find(|node| node.ready));
    let address = chosen.and_then(|node| node.address.as_ref()?.parse::<IpAddr>().ok());
    address.map(|ip| SocketAddr::new(ip, NODE_PORT)).ok_or_else(|| {
        Error::Start("no node of the cluster has an address; give the gateway's with --gateway".into())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(name: &str, address: Option<&str>, ready: bool) -> NodeInfo {
        NodeInfo {
            name: name.into(),
            address: address.map(str::to_owned),
            ready,
        }
    }

    fn pod(namespace: &str, component: &str, uid: &str) -> PodSummary {
        PodSummary {
            namespace: namespace.into(),
            component: component.into(),
            uid: uid.into(),
            ..PodSummary::default()
        }
    }

    /// A member created after the deletion, as by a cluster service that still ran, is distinguished from one that is
    /// terminating.
    #[test]
    fn pods_created_after_a_deletion_are_detected() {
        let deleted = BTreeSet::from(["1".to_owned(), "2".to_owned()]);
        let (role, old, new) = (
            pod(SYSTEM_NAMESPACE, "fleet", "9"),
            pod(WORKERS_NAMESPACE, "worker", "2"),
            pod(WORKERS_NAMESPACE, "replica", "3"),
        );
        let seen =
            |pods: &[&PodSummary]| remaining(&pods.iter().copied().cloned().collect::<Vec<_>>(), &deleted);
        assert_eq!(seen(&[&role]), Some(Remaining::Nothing));
        assert_eq!(seen(&[&role, &old]), None);
        assert_eq!(seen(&[&old, &new]), Some(Remaining::CreatedSince));
        assert_eq!(seen(&[&new]), Some(Remaining::CreatedSince));
    }

    /// A role has ended when its process has, however long its pod is still listed.
    #[test]
    fn a_role_has_ended_with_its_process() {
        let fleet = |running, gone| PodSummary {
            running,
            gone,
            ..pod(SYSTEM_NAMESPACE, "fleet", "9")
        };
        assert!(is_active_role(&fleet(true, false)));
        assert!(is_active_role(&fleet(true, true)), "still terminating");
        assert!(is_active_role(&fleet(false, false)), "not started yet");
        assert!(!is_active_role(&fleet(false, true)));
        assert!(
            !is_active_role(&pod(WORKERS_NAMESPACE, "worker", "2"))
                && !is_active_role(&pod(SYSTEM_NAMESPACE, "queue", "8"))
        );
    }

    /// The gateway is reached through a node that no fault targets, or else through any ready node.
    #[test]
    fn the_gateway_address_prefers_the_control_plane_node() {
        let worker = node("tally-worker", Some("172.18.0.3"), true);
        let control_plane = node("tally-control-plane", Some("172.18.0.2"), true);
        let lost = node("other", Some("172.18.0.9"), false);
        let found = |nodes: &[NodeInfo]| gateway_address(nodes).map(|address| address.to_string()).ok();
        assert_eq!(
            found(&[worker.clone(), control_plane]).as_deref(),
            Some("172.18.0.2:30080")
        );
        assert_eq!(
            found(&[lost.clone(), worker]).as_deref(),
            Some("172.18.0.3:30080")
        );
        assert_eq!(found(&[lost]), None);
        assert_eq!(found(&[node("control-plane", None, true)]), None);
    }
}

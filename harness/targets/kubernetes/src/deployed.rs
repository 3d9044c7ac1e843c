//! A workload behind its Service: finds its route, changes its autoscaler for a trial, and records how it scales.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use kube::core::DynamicObject;
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use tally_config::{Service, Url};
use tally_core::Context;
use tally_history::WorkloadFact;
use tally_kubernetes::{Access, connect_for_tunnels};
use tally_supervisor::Script;
use tally_trial::{Trial, TrialError};

use crate::autoscaler::{Kind, min_replicas};
use crate::change::Change;
use crate::cluster::Cluster;
use crate::discovery::Discovered;
use crate::forward::PortForward;
use crate::pods::selector;
use crate::route::Route;
use crate::scaler::{self, REPLY_TIMEOUT, Scaler, bounds};
use crate::view::WorkloadState;
use crate::{controllers, keda, manifest, secrets, watch};

/// An autoscaler reconciles every 15 s; after two reconciles it has seen the current state.
const SETTLE_TIME: Duration = Duration::from_secs(35);
/// How long a workload may take to become stable: the stabilization window of an HPA is five minutes by default, and then it scales down in steps.
const STABLE_TIMEOUT: Duration = Duration::from_mins(15);
/// Interval for rechecking conditions that depend on time.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval for rechecking that KEDA accepts a changed ScaledObject.
const KEDA_INTERVAL: Duration = Duration::from_secs(3);
/// The controller forgets a deleted autoscaler at its next reconcile, and samples of the last load are gone two periods later.
const STALE_METRICS_WAIT: Duration = Duration::from_secs(45);
/// How long KEDA may take to make the autoscaler of a ScaledObject.
const KEDA_HPA_TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub(crate) struct Deployed {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) route: Route,
    /// The label selector of its pods.
    pub(crate) selector: Value,
    /// The same, as list requests take it.
    labels: String,
    /// Its autoscaler before the trial.
    autoscaler: Option<DynamicObject>,
    /// The trial's change to the autoscaler.
    change: Option<Change>,
    /// The user's scaling program, which replaces the autoscaler.
    scaling_program: Option<Script>,
}

impl Deployed {
    /// Finds the workload's related objects, and watches them.
    ///
    /// # Errors
    /// What is missing or unreachable, with its remedy; nothing of the trial was changed by then.
    pub(crate) fn find(
        mut cluster: Cluster,
        service: &Service,
        trial: &Trial<'_>,
    ) -> Result<Self, TrialError> {
        let scaling_program = scaler::program(service, &cluster.workload)?;
        let found = Discovered::of(
            &cluster.server,
            service,
            &cluster.workload,
            &trial.experiment.faults,
            trial.is_in_cluster(),
        )?;
        let template = &found.object.data["spec"]["template"];
        secrets::register(&cluster, std::slice::from_ref(template), trial);
        cluster.killable_machines = found.killable_machines;
        cluster.agents.prepare(&cluster.server, trial)?;

        let mut warnings = Vec::new();
        if found.change.is_some()
            && let Some(autoscaler) = &found.autoscaler
        {
            warnings.extend(manifest::revert_warning(autoscaler));
        }
        warnings.extend(found.route.warning.clone());
        warnings.extend(controllers::warnings(
            &cluster.server,
            &cluster.workload.object,
            &found.object,
        ));
        for warning in &warnings {
            trial.step(warning);
        }

        let deployed = Self {
            cluster: Arc::new(cluster),
            route: found.route,
            labels: selector(&found.object.data["spec"]["selector"])?,
            selector: found.object.data["spec"]["selector"].clone(),
            autoscaler: found.autoscaler,
            change: found.change,
            scaling_program,
        };
        deployed.start_watches();
        deployed.cluster.watch_pods(
            Some(found.object),
            Vec::new(),
            deployed.route.pod_port.unwrap_or_default(),
        )?;
        trial.step(&deployed.describe());
        Ok(deployed)
    }

    /// `service` with the address at which this host reaches it, and that URL.
    ///
    /// # Errors
    /// If no port is free for a port-forward.
    pub(crate) fn reachable_service(&self, service: &Service) -> Result<(Service, Url), TrialError> {
        let mut service = service.clone();
        if service.url.is_none() {
            // The experiment names the cluster, so a host that the cluster reports is allowed to receive load.
            service.hosts.push(self.route.url.host.clone());
            service.url = Some(self.route.url.clone());
        }
        if let Some(port) = self.route.forwarded_port {
            let opened = self.port_forward(port, service.connection.timeout)?.open();
            let address = self
                .cluster
                .server
                .runtime
                .block_on(opened)
                .map_err(|error| TrialError::Setup(format!("no port-forward: {error}")))?;
            service.connection.connect_to = Some(Url {
                host: address.ip().to_string(),
                port: address.port(),
                ..self.route.url.clone()
            });
        }
        Ok((service, self.route.url.clone()))
    }

    fn port_forward(&self, port: u16, request_timeout: Duration) -> Result<PortForward, TrialError> {
        let server = &self.cluster.server;
        let access = Access::Context(server.context.clone());
        let client = server
            .runtime
            .block_on(connect_for_tunnels(&access))
            .map_err(|error| TrialError::Setup(format!("no port-forward: {error}")))?;

        let view = Arc::clone(&self.cluster.view);
        let (failure, tunnel_timeout) = if self.cluster.workload.port_forward {
            // The service keeps at least half of a request's time.
            (Arc::clone(&self.cluster.server.lost_reason), request_timeout / 2)
        } else {
            // With --in-cluster, the forward carries no load, and a fault of a node is expected to break it.
            (Arc::default(), request_timeout)
        };
        Ok(PortForward {
            pods: Api::namespaced(client, &self.cluster.workload.object.namespace),
            port,
            ready_pods: Box::new(move || {
                view.with(|state| state.ready().map(|pod| pod.name.clone()).collect())
            }),
            tunnel_timeout,
            failure,
        })
    }

    /// Changes the autoscaler if the experiment asks for it, and waits until the workload is stable, so that every trial begins
    /// alike.
    ///
    /// # Errors
    /// If the change is rejected, or the workload does not become stable.
    pub(crate) fn prepare(&self, cx: &dyn Context) -> Result<(), TrialError> {
        if let Some(change) = &self.change {
            // Noted first, so that the change can be undone even if this process dies.
            self.cluster.save_restore_record(change)?;
            self.apply(change, cx)
                .map_err(|error| TrialError::Setup(error.to_string()))?;
            if change.restore_record.kind == Kind::ScaledObject {
                cx.step("waiting until KEDA's HPA has the new settings");
            }
            self.await_keda(change, cx)?;
            // Stability before the change does not count.
            self.cluster
                .view
                .with(|state| state.last_scaling_change = Some(Instant::now()));
        }

        self.wait_until_stable(cx)
    }

    fn wait_until_stable(&self, cx: &dyn Context) -> Result<(), TrialError> {
        let began = Instant::now();
        let mut last_reason = String::new();
        let mut next_keda_check = KEDA_INTERVAL;
        loop {
            // Right after the change, KEDA's conditions may still have been those of the old ScaledObject.
            if let Some(change) = &self.change
                && began.elapsed() > next_keda_check
            {
                self.await_keda(change, cx)?;
                next_keda_check = began.elapsed() + KEDA_INTERVAL;
            }

            // No event marks the passing of time, so the condition is also polled once a second.
            let instability = |state: &WorkloadState| state.instability(Instant::now(), SETTLE_TIME);
            let is_stable = self
                .cluster
                .view
                .wait(POLL_INTERVAL, |state| instability(state).is_none().then_some(()))
                .is_some();
            if cx.is_cancelled() {
                return Ok(());
            }
            if is_stable {
                return self.check_change_in_place(cx);
            }

            let why = self
                .cluster
                .view
                .with(|state| instability(state))
                .unwrap_or_default();
            if began.elapsed() > KEDA_HPA_TIMEOUT && self.cluster.view.with(|state| state.lacks_autoscaler())
            {
                return Err(TrialError::Setup(format!(
                    "{} has no HorizontalPodAutoscaler after {KEDA_HPA_TIMEOUT:?}: if KEDA should create it, check the log of its operator",
                    self.cluster.workload.object
                )));
            }
            if began.elapsed() > STABLE_TIMEOUT {
                return Err(TrialError::Setup(format!(
                    "{} is not stable after {STABLE_TIMEOUT:?}: {why}",
                    self.cluster.workload.object
                )));
            }

            if why != last_reason {
                cx.step(&format!(
                    "waiting until {} is stable: {why}",
                    self.cluster.workload.object
                ));
                last_reason = why;
            }
        }
    }

    /// Fails if someone has reverted the trial's autoscaler. The record shows only changes after the start of the
    /// trial, so it would not reveal that.
    fn check_change_in_place(&self, cx: &dyn Context) -> Result<(), TrialError> {
        let Some(change) = &self.change else { return Ok(()) };
        match change.is_in_place(&self.cluster.server) {
            Ok(true) => self.await_keda(change, cx),
            Ok(false) => Err(TrialError::Setup(format!(
                "the autoscaler of {} was changed again before the load began: pause whatever manages it",
                self.cluster.workload.object
            ))),
            Err(error) => Err(TrialError::Setup(error.to_string())),
        }
    }

    /// Fails unless a changed ScaledObject has reached its HPA; the trial would otherwise measure the old settings.
    fn await_keda(&self, change: &Change, cx: &dyn Context) -> Result<(), TrialError> {
        if change.restore_record.kind != Kind::ScaledObject {
            return Ok(());
        }
        let namespace = &self.cluster.workload.object.namespace;
        match keda::await_hpa(&self.cluster.server, namespace, &change.restore_record.name, cx) {
            Ok(None) => Ok(()),
            Ok(Some(why)) => Err(TrialError::Setup(why)),
            Err(error) => Err(TrialError::Setup(error.to_string())),
        }
    }

    fn apply(&self, change: &Change, cx: &dyn Context) -> Result<(), tally_kubernetes::Error> {
        let (server, workload) = (&self.cluster.server, &self.cluster.workload);
        let min_replicas = min_replicas(&change.wanted);
        let scale_to_minimum = || server.scale(&workload.object, min_replicas);
        if workload.recreate_autoscaler {
            change.remove_found(server)?;
            scale_to_minimum()?;
            cx.step(&format!(
                "the autoscaler is deleted for {STALE_METRICS_WAIT:?}, so that its controller forgets it"
            ));
            tally_core::sleep_until(Instant::now() + STALE_METRICS_WAIT, &|| cx.is_cancelled());
        }
        change.apply(server)?;
        if workload.scaler.is_some() {
            // Starts from the minimum, as an idle autoscaler would.
            scale_to_minimum()?;
            self.cluster
                .view
                .with(|state| state.expect_size(min_replicas as u32));
        }
        let is_new = workload.recreate_autoscaler || change.restore_record.found.is_none();
        self.cluster
            .view
            .with(|state| state.new_autoscaler_size = is_new.then_some(min_replicas as u32));
        Ok(())
    }

    /// `shop/deployment/checkout on kind-shop: 2 pod(s) ready, autoscaler checkout, load goes to http://...`
    fn describe(&self) -> String {
        let pods = self.cluster.view.with(|state| state.ready().count());
        let scaled = match &self.autoscaler {
            Some(autoscaler) => format!("autoscaler {}", autoscaler.name_any()),
            None => "no autoscaler".to_owned(),
        };
        format!(
            "{} on {}: {pods} pod(s) ready, {scaled}, load goes to {}",
            self.cluster.workload.object, self.cluster.server.context, self.route
        )
    }

    /// The scaler that carries out the decisions of the user's program, if there is one.
    fn scaler(&self) -> Option<Scaler> {
        let (server, name) = (&self.cluster.server, &self.cluster.workload.object);
        // Without a scaling program there is no scaler.
        self.scaling_program.as_ref()?;
        Some(Scaler {
            workloads: server.workloads(name),
            name: name.name.clone(),
            pod_metrics: server.pod_metrics(&name.namespace),
            labels: self.labels.clone(),
            bounds: bounds(self.autoscaler.as_ref()?),
            view: Arc::clone(&self.cluster.view),
        })
    }

    fn start_watches(&self) {
        let (server, name) = (&self.cluster.server, &self.cluster.workload.object);
        let runtime = &server.runtime;
        let labels = self.labels.clone();
        let view = || Arc::clone(&self.cluster.view);
        if let Some(entry) = self.route.entry.clone() {
            server.spawn_address_check(entry.until_lost(server.client.clone()));
        }
        runtime.spawn(watch::report_sizes(
            server.workloads(name),
            name.name.clone(),
            view(),
        ));
        let may_watch_events = self
            .cluster
            .permissions
            .iter()
            .filter(|permission| permission.resource == "events")
            .all(|permission| permission.allowed);
        if may_watch_events {
            runtime.spawn(watch::report_image_pulls(
                server.objects(&name.namespace, ["", "v1", "Event", "events"]),
                view(),
            ));
        }
        if (self.autoscaler.is_some() || self.change.is_some()) && self.scaling_program.is_none() {
            self.cluster.view.with(|state| state.expects_autoscaler = true);
            let samples = server.pod_metrics(&name.namespace);
            let autoscalers = server.autoscalers(&name.namespace);
            runtime.spawn(watch::report_autoscaler(
                autoscalers,
                name.clone(),
                samples,
                labels,
                view(),
            ));
        }
    }

    /// Starts recording into the directory `trial_directory`, and starts the scaling program. The trial begins at `start`.
    pub(crate) fn begin_trial(&self, start: Instant, trial_directory: &Path) -> Result<(), TrialError> {
        let tested = WorkloadFact::Tested {
            workload: self.cluster.workload.object.to_string(),
            endpoint: self.route.to_string(),
            server: self.cluster.server.version.clone(),
        };
        self.cluster
            .view
            .start_recording(start, trial_directory, tested)?;
        if let (Some(scaler), Some(program)) = (self.scaler(), &self.scaling_program) {
            let [min, max] = scaler.bounds;
            let rule = WorkloadFact::Rule {
                name: program.command_line(),
                spec: json!({ "minReplicas": min, "maxReplicas": max }),
            };
            self.cluster.view.update(start, [rule]);
            let task = scaler.run(start, program.clone().coprocess(REPLY_TIMEOUT));
            let task = self.cluster.server.runtime.spawn(task);
            self.cluster.hold_scaler(task.abort_handle());
        }
        Ok(())
    }
}

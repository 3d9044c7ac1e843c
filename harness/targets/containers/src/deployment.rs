//! The `Deployment` of a service in containers: waits until the nodes are ready, watches them, and reports crashes.

mod injector;

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use tally_base::Cause;
use tally_cluster::{Member, Observer, Roles, Startup, error_with_log, in_parallel};
use tally_config::{Program, Service};
use tally_core::{Capabilities, Context as _, Primitive};
use tally_history::{FaultRecord, NO_VOLUME_EXTENSION, Sample};
use tally_host::LocalService;
use tally_load::{address, scope};
use tally_secrets::gate::{self, Content};
use tally_supervisor::Poller;
use tally_trial::{AgentHosts, Crash, Deployment, Load, Memory, Trial, TrialError, TunnelDelay};

use self::injector::Faults;
use crate::agent::{Call, RoundTrips};
use crate::engine::{Engine, Instance, State, enters_containers};
use crate::error::EngineError;
use crate::fault::links::Links;
use crate::fault::process::FaultSubject;
use crate::fault::requests::Interceptors;
use crate::fleet::Fleet;
use crate::lock;
use crate::logs::Lifecycles;
use crate::relay::{self, Destination};
use crate::usage::ContainerUsage;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A tunnel whose mean round trip is longer gets a warning.
const SLOW_TUNNEL_ROUND_TRIP: Duration = Duration::from_millis(5);
/// A tunnel that stalls for this long invalidates the timings.
const TUNNEL_STALL_LIMIT: Duration = Duration::from_secs(1);

struct Containers<'a> {
    /// Records the nodes' roles. It is set when the load begins.
    observer: OnceLock<Observer>,
    roles: Arc<Roles>,
    service: LocalService<'a>,
    links: Links,
    lifecycles: Lifecycles,
    usage: ContainerUsage,
    interceptors: Interceptors,
    /// The index of the first node that receives the load. All later nodes receive it too.
    first_target: usize,
    /// Whether a fault of the plan needs a node agent to enter a container.
    faults_need_agents: bool,
    /// Keeps the relays running.
    _runtime: tokio::runtime::Runtime,
}

fn loopback_address(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

/// The deployment of the containers that `engine` runs.
///
/// # Errors
/// If a file or a request is invalid, or no local port is free.
pub fn deploy<'a>(
    trial: &'a Trial<'a>,
    service: &Service,
    engine: Box<dyn Engine>,
) -> Result<Box<dyn Deployment + 'a>, TrialError> {
    let relay_error =
        |error: std::io::Error| TrialError::Environment(format!("cannot relay to the containers: {error}"));

    // `fleet` is declared first so that it outlives the runtime: an engine blocks when it is dropped, which it must not do in
    // a task.
    #[allow(clippy::needless_late_init, reason = "it sets the drop order")]
    let fleet;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .map_err(relay_error)?;

    let names = service.nodes().map(|node| node.name.clone()).collect();
    fleet = Arc::new(Fleet::new(engine, names, runtime.handle().clone()));
    let scope = scope::of_trial(service)?;

    // A connection has a socket in the client, two in the proxy and two in the relay.
    tally_clients::reserve_files(scope.ports.len() + 5 * service.connection.max_connections as usize);
    if service.client.driver.is_some() {
        trial.event("Tally cannot check the addresses that a driver learns from the nodes: turn off its discovery of peers");
    }

    let mut ports = Vec::new();
    for (index, node) in service.nodes().enumerate() {
        for (local_port, container_port) in node
            .ports
            .iter()
            .filter_map(|port| scope::port(&scope, &port.key).zip(port.fixed))
        {
            relay::open(&fleet, local_port, Destination::Node(index, container_port)).map_err(relay_error)?;
            ports.push(container_port);
        }
    }

    let mut url = service
        .url
        .clone()
        .map_or_else(|| scope::own_url(service, &scope), Ok)?;
    if let Some(balancer) = fleet.engine.balancer() {
        url.port = tally_programs::reserve_port().map_err(relay_error)?;
        relay::open(&fleet, url.port, Destination::Balancer(balancer)).map_err(relay_error)?;
    }

    let addresses = address::addresses(service, &url)?;
    let bind = |node: &Program| {
        Member::bind(node, trial.experiment, service, &scope, &|port| {
            if node.ports.is_empty() {
                return addresses.first().copied();
            }
            scope::port(&scope, node.port_key(port)).map(loopback_address)
        })
    };
    let members = service.nodes().map(bind).collect::<Result<_, _>>()?;

    let mut relayed = LocalService::new(trial, service, url, addresses, scope)?;
    relayed.client.is_url_internal = service.url.is_none();
    Ok(Box::new(Containers {
        observer: OnceLock::new(),
        usage: ContainerUsage::default(),
        roles: Arc::new(Roles::new(
            members,
            fleet.clone(),
            Arc::clone(&relayed.client.nodes),
        )),
        service: relayed,
        lifecycles: Lifecycles::default(),
        first_target: fleet.names.len() - service.targets().len(),
        interceptors: Interceptors::new(Arc::clone(&fleet), service, trial.plan),
        links: Links {
            fleet,
            ports,
            load_addresses: OnceLock::new(),
        },
        faults_need_agents: trial
            .plan
            .faults
            .iter()
            .filter_map(|fault| fault.kind.primitive())
            .any(|fault| enters_containers(&fault, trial.is_in_cluster())),
        _runtime: runtime,
    }))
}

impl FaultSubject for Containers<'_> {
    fn fleet(&self) -> &Fleet {
        &self.links.fleet
    }

    /// Checks that a node is ready. Docker's health check may run only twice a minute, so once the load has begun,
    /// Tally's own probe replaces it for the nodes that can be probed.
    fn serves(&self, node: usize) -> Result<(), String> {
        let instance = self.fleet().engine.instance(node);
        let client = &self.service.client;
        let is_probed = self.receives_load(node) && client.service.url.is_none();
        let has_load_begun = self.observer.get().is_some();
        let is_on_docker = client.service.workload.is_none();
        match instance.state {
            // A node that receives no load may be a job that has finished.
            State::Exited(0) if !self.receives_load(node) => return Ok(()),
            State::Running if is_probed && has_load_begun && is_on_docker => {}
            State::Healthy => {}
            _ if instance.name.is_empty() => return Err("it has no container".to_owned()),
            _ => return Err(format!("it is {}", instance.status)),
        }
        if !is_probed && self.fleet().engine.has_stopped_listening(&instance) {
            return Err("it listened on a port before the fault, and now on none".to_owned());
        }

        if !is_probed {
            return Ok(());
        }
        let port = client.service.running[node].ports.first();
        let Some((local_port, container_port)) =
            port.and_then(|port| scope::port(&client.scope, &port.key).zip(port.fixed))
        else {
            return Ok(());
        };
        client.probe.ask_at(loopback_address(local_port)).map_err(|why| {
            format!(
                "port {container_port} (`port` of [target]): {}",
                why.0
                    .replace(&loopback_address(local_port).to_string(), &instance.name)
            )
        })
    }

    /// Longer than at the first start, because a node must recover its data.
    fn restart_limit(&self) -> Duration {
        self.service.client.service.ready_timeout * 2
    }

    fn is_load_running(&self) -> bool {
        let trial = self.service.client.trial;
        !trial.is_cancelled()
            && Duration::from_nanos(trial.now()) < trial.plan.phases.warmup + trial.plan.phases.measure
    }

    fn save_log(&self, node: usize) {
        self.fleet().save_log(node, &self.service.client.logs);
    }
}

impl Containers<'_> {
    fn min_ready(&self) -> usize {
        self.service
            .client
            .service
            .workload
            .as_ref()
            .map_or(0, |workload| workload.min_ready as usize)
    }

    fn observe_lifecycles(&self) {
        for (name, instance) in self.fleet().names.iter().zip(self.fleet().instances()) {
            self.lifecycles.observe(name, &instance);
        }
    }

    const fn receives_load(&self, node: usize) -> bool {
        node >= self.first_target
    }

    /// Whether the target is one running container, as opposed to a Compose project or a workload.
    fn is_single_container(&self) -> bool {
        self.service.client.service.managed.is_some()
    }

    fn is_tunnelled(&self, node: usize, instance: &Instance) -> bool {
        self.receives_load(node) && instance.machine.is_some() && instance.direct_address.is_none()
    }

    /// Starts the agents that will be needed, so that no fault or request waits for one.
    fn start_agents(&self) -> Result<(), String> {
        for (node, instance) in self.fleet().instances().iter().enumerate() {
            // Skip a container that a fault has ended: its machine may have been killed with it.
            if self.fleet().notes()[node].ended_incarnation.as_ref() == Some(&instance.incarnation) {
                continue;
            }
            let is_needed_for_faults = self.faults_need_agents && instance.machine.is_some();
            if is_needed_for_faults || self.is_tunnelled(node, instance) {
                self.fleet()
                    .agent(instance, &|| self.service.client.trial.is_cancelled())?;
            }
        }
        Ok(())
    }

    /// Waits until every node that is meant to run is ready. The error is the index of a node that is not, and the
    /// reason.
    fn wait_until_all_serve(&self) -> Result<(), (usize, String)> {
        let client = &self.service.client;
        let fleet = self.fleet();
        let poller = Poller::new(client.service.ready_timeout, POLL_INTERVAL);

        for node in (0..fleet.names.len()).filter(|node| !fleet.notes()[*node].is_retired) {
            while let Err(why) = self.serves(node) {
                client
                    .trial
                    .status(&format!("waiting for `{}`", fleet.names[node]));
                if let Some((node, instance)) = self.crashed_nodes().pop() {
                    return Err((node, format!("it has {}", instance.status)));
                }
                if client.trial.is_cancelled()
                    || client.probe.is_futile()
                    || fleet.access_error.get().is_some()
                    || !poller.again()
                {
                    return Err((node, why));
                }
            }
        }
        Ok(())
    }

    /// Finds a node that keeps restarting although `faults` are over, and describes it. A node that no fault hit may be
    /// a periodic job, so it counts only if it exits with an error.
    fn find_crash_loop(&self, faults: &[FaultRecord]) -> Option<(usize, String)> {
        let client = &self.service.client;
        let fleet = self.fleet();
        let poller = Poller::new(client.service.ready_timeout, POLL_INTERVAL);
        let initial_notes = fleet.notes().clone();
        loop {
            fleet.note_restarts();
            let victims = faults
                .iter()
                .flat_map(|fault| &fault.scope.victims)
                .filter_map(|victim| fleet.index(&victim.node));
            let failing = (0..fleet.names.len()).filter(|node| {
                fleet
                    .engine
                    .instance(*node)
                    .last_exit_code
                    .is_some_and(|code| code != 0)
            });
            let (node, restarts) = victims
                .chain(failing)
                .map(|node| (node, fleet.notes()[node].restarts))
                .find(|(_, restarts)| restarts.may_be_crash_looping(Instant::now()))?;
            if poller.is_expired() || client.trial.is_cancelled() {
                // It takes at least two further restarts during this wait to count as a loop.
                return (restarts.count > initial_notes[node].restarts.count + 1)
                    .then(|| (node, format!("it keeps crashing: {} restarts", restarts.count)));
            }
            client
                .trial
                .status(&format!("waiting for `{}` to stop restarting", fleet.names[node]));
            poller.pause();
        }
    }

    /// The nodes that have exited by themselves, except those that have merely done their job.
    fn crashed_nodes(&self) -> Vec<(usize, Instance)> {
        let has_failed = |(node, instance): &(usize, Instance)| {
            matches!(instance.state, State::Exited(code) if code != 0 || self.receives_load(*node))
                && !self.fleet().notes()[*node].awaits_start
        };
        self.fleet()
            .instances()
            .into_iter()
            .enumerate()
            .filter(has_failed)
            .collect()
    }

    fn error_with_log(&self, node: usize, what: &str) -> TrialError {
        let name = &self.fleet().names[node];
        self.save_log(node);
        error_with_log(&format!("`{name}` {what}"), name, &self.service.client)
    }

    fn refuse_shared_networks(&self) -> Result<(), TrialError> {
        for fault in &self.service.client.trial.experiment.faults {
            if let Some(primitive) = fault.kind.primitive()
                && let Primitive::Network(network) = &primitive
                && enters_containers(&primitive, self.service.client.trial.is_in_cluster())
            {
                crate::shared_network::check(self.fleet(), network, &fault.selector.among).map_err(
                    |(what, help)| TrialError::input(format!("fault `{}`: {what}", fault.name), help),
                )?;
            }
        }
        Ok(())
    }

    /// The largest `statistic` of any agent's heartbeat round trips; `None` if no node is reached through a tunnel.
    fn slowest_round_trip(&self, statistic: fn(&RoundTrips) -> Duration) -> Option<Duration> {
        let is_tunnelled = self
            .fleet()
            .instances()
            .iter()
            .enumerate()
            .any(|(node, instance)| self.is_tunnelled(node, instance));
        let slowest = self
            .fleet()
            .agents()
            .iter()
            .map(|agent| statistic(&lock(&agent.round_trips)))
            .max();
        if is_tunnelled { slowest } else { None }
    }

    /// Whether the load passes through Tally's local relay ports, as the probes do.
    fn relays_load(&self) -> bool {
        self.service.client.service.url.is_none() && !self.service.client.trial.is_in_cluster()
    }

    /// The longest that the tunnel held up the load or the probes of roles, if that may have made them time out.
    fn harmful_stall(&self) -> Option<Duration> {
        let limit = TUNNEL_STALL_LIMIT.min(self.service.client.service.connection.timeout / 2);
        let has_roles = self
            .service
            .client
            .service
            .nodes()
            .any(|node| !node.roles.is_empty());
        let longest = self.slowest_round_trip(|round_trips| round_trips.longest)?;
        let is_tunnel_used = has_roles || self.relays_load();
        (longest > limit && is_tunnel_used).then_some(longest)
    }
}

impl Deployment for Containers<'_> {
    fn wait_until_ready(&mut self) -> Result<(), TrialError> {
        self.start_agents().map_err(TrialError::Environment)?;
        let served = self.wait_until_all_serve();
        // Tally's own failures are reported first, so that a node is not blamed for them.
        self.check_path()?;
        self.service.client.check_driver()?;
        served.map_err(|(node, why)| self.error_with_log(node, &format!("is not ready: {why}")))?;
        self.fleet()
            .engine
            .check()
            .map_err(|error| TrialError::Refused(error.to_string()))?;
        self.refuse_shared_networks()?;
        // Nodes that started during the wait may be on machines that have no agent yet.
        self.start_agents().map_err(TrialError::Environment)?;
        self.interceptors.update().map_err(TrialError::Environment)?;
        let client = &self.service.client;
        let startup = Startup {
            roles: &self.roles,
            client,
            must_be_alive: || self.check_path(),
        };
        startup.set_up(client.service.running[self.first_target].group())?;
        startup.await_roles()?;
        self.service.client.wait_until_ready()
    }

    fn endpoints(&self) -> Vec<SocketAddr> {
        self.service.client.endpoints()
    }

    fn load(&self) -> Result<Box<dyn Load + '_>, TrialError> {
        self.service.client.load()
    }

    fn agent_hosts(&self, count: u32, limit: Duration) -> Result<AgentHosts, Cause> {
        let engine = &self.fleet().engine;
        let (hosts, clients) = engine.load_agents(count, limit, self.service.client.trial)?;
        self.links.load_addresses.get_or_init(|| clients);
        Ok(AgentHosts {
            addresses: engine
                .balancer()
                .map_or_else(|| self.moving_endpoints(), |balancer| vec![balancer]),
            ..hosts
        })
    }

    /// The current address of each node, for load agents inside the cluster. A deleted pod's address may be reused by
    /// any other pod, so until its replacement runs, the node gets a loopback address at which connections are refused.
    fn moving_endpoints(&self) -> Vec<SocketAddr> {
        let service = &self.service.client.service;
        if self.links.load_addresses.get().is_none() || service.url.is_some() || service.is_balanced() {
            return Vec::new();
        }
        let address = |(index, node): (usize, &Program)| {
            let port = node.ports.first()?.fixed?;
            let endpoint = self
                .fleet()
                .live_instance(index)
                .and_then(|instance| instance.endpoint());
            // Agents tell nodes apart by their first address.
            let refusing = Ipv4Addr::new(127, 0, 0, 1 + index as u8);
            Some((endpoint.unwrap_or(refusing.into()), port).into())
        };
        service.nodes().enumerate().filter_map(address).collect()
    }

    fn on_start(&self) -> Result<(), TrialError> {
        let (trial, fleet) = (self.service.client.trial, self.fleet());
        for (node, instance) in fleet.instances().into_iter().enumerate() {
            fleet.notes()[node].incarnation = instance.is_running().then_some(instance.incarnation);
        }
        for agent in fleet.agents() {
            *lock(&agent.round_trips) = RoundTrips::default();
        }
        let writer = trial.writer()?.clone();
        self.observer
            .get_or_init(|| self.roles.observe(writer, trial.start().instant));
        Ok(())
    }

    fn capabilities(&self) -> Capabilities<'_> {
        let shared = self.service.capabilities_with(&self.links);
        let injector = Arc::new(Faults {
            containers: self,
            shared: shared.clone(),
        });
        Capabilities {
            processes: Some(injector.clone()),
            pods: Some(injector.clone()),
            network: Some(injector),
            role_source: Some(self.roles.clone()),
            ..shared
        }
    }

    fn sample(&self, sample: Sample, _peaks: &mut Memory) -> Option<Sample> {
        // `maintain` does so more often, but not during the final waits.
        self.observe_lifecycles();
        let ids = self
            .fleet()
            .instances()
            .into_iter()
            .map(|instance| instance.container);
        let containers = self.fleet().names.iter().cloned().zip(ids);
        self.usage
            .record(self.service.client.trial, sample.at, containers);
        Some(sample)
    }

    /// Keeps up with restarts. A replaced pod may be on a machine that has no agent yet.
    fn maintain(&self) {
        self.observe_lifecycles();
        self.fleet().note_restarts();
        if let Err(why) = self.start_agents() {
            self.fleet().access_error.get_or_init(|| why);
        }
        // The node may be going down. A fault that needs its proxy tries again, and reports the error.
        let _retried = self.interceptors.update();
    }

    fn check_recovery(&self, faults: &[FaultRecord]) -> Option<Crash> {
        let client = &self.service.client;
        // After a one-way change, or if the engine has not started a node, a correct service may stay down.
        if client.trial.plan.has_one_way_change()
            || self.fleet().notes().iter().any(|notes| notes.awaits_start)
        {
            return None;
        }
        // A single container is probed only at its URL.
        if self.is_single_container() {
            return self
                .service
                .check_recovery_at_url(faults, || self.fleet().save_log(0, &client.logs))
                .map(|crash| Crash {
                    has_exited: !self.fleet().engine.instance(0).is_running(),
                    ..crash
                });
        }
        let mut has_exited = false;
        let crash = self
            .service
            .check_recovery(faults, client.service.ready_timeout, || {
                let (node, why) = match self.wait_until_all_serve() {
                    // A node that has exited is reported by `crashes` instead.
                    Err(not_serving) if self.crashed_nodes().is_empty() => not_serving,
                    _ => self.find_crash_loop(faults)?,
                };
                has_exited = self.fleet().notes()[node]
                    .restarts
                    .may_be_crash_looping(Instant::now());
                Some((
                    format!("`{}`", self.fleet().names[node]),
                    why,
                    self.fleet().save_log(node, &client.logs),
                ))
            })?;
        Some(Crash { has_exited, ..crash })
    }

    fn locate_data(&self, faults: &[FaultRecord], load: &dyn Load) -> Result<(), TrialError> {
        let (client, fleet, texts) = (&self.service.client, self.fleet(), load.signatures());
        if texts.is_empty() || client.trial.is_cancelled() {
            return Ok(());
        }
        let restarts = faults
            .iter()
            .filter(|fault| fault.recorded_kind().ends_process() && !fault.aftermath.one_way);
        let victims = restarts.flat_map(|fault| &fault.scope.victims);
        let nodes: BTreeSet<usize> = victims.filter_map(|victim| fleet.index(&victim.node)).collect();
        for node in nodes {
            let name = &fleet.names[node];
            let failed = |why: EngineError| {
                TrialError::Environment(format!("cannot see where `{name}` keeps its data: {why}"))
            };
            let found = fleet
                .engine
                .find_outside_volumes(&fleet.engine.instance(node), &texts);
            if let Some(path) = found.map_err(failed)? {
                let marker = client.logs.join(format!("{name}.{NO_VOLUME_EXTENSION}"));
                std::fs::create_dir_all(&client.logs)
                    .and_then(|()| gate::write_file(&marker, Content::Text, &path))
                    .map_err(|error| failed(error.into()))?;
            }
        }
        Ok(())
    }

    fn lost(&self) -> Option<String> {
        self.fleet().engine.lost()
    }

    fn check_path(&self) -> Result<(), TrialError> {
        let ping_error = || {
            self.fleet()
                .agents()
                .iter()
                .find_map(|agent| agent.call::<Option<String>>(&Call::Ping).err())
        };
        self.fleet()
            .access_error
            .get()
            .cloned()
            .or_else(|| self.fleet().engine.lost())
            .or_else(ping_error)
            .map_or(Ok(()), |why| {
                Err(TrialError::Environment(format!(
                    "Tally could not reach the nodes, so this trial says nothing about the service: {why}"
                )))
            })
    }

    fn dead_nodes(&self) -> Vec<String> {
        let name = |(node, _): (usize, Instance)| self.fleet().names[node].clone();
        self.crashed_nodes().into_iter().map(name).collect()
    }

    fn crashes(&self, faults: &[FaultRecord]) -> Vec<Crash> {
        // For a single container that a fault has hit, `check_recovery` reports the crash.
        let client = &self.service.client;
        if self.is_single_container()
            && !client.trial.plan.has_one_way_change()
            && faults.iter().any(|fault| fault.effective.is_some())
        {
            return Vec::new();
        }

        let crash = |(node, instance): (usize, Instance)| Crash {
            text: self.error_with_log(node, &instance.status).to_string(),
            stayed_down: None,
            has_exited: true,
        };
        self.crashed_nodes().into_iter().map(crash).collect()
    }

    fn dropped_packets(&self) -> u64 {
        // A stalled tunnel counts as one dropped packet, because it invalidates the timings in the same way.
        self.fleet().overflows.load(Ordering::Relaxed) + u64::from(self.harmful_stall().is_some())
    }

    fn tunnel_delay(&self) -> Option<TunnelDelay> {
        // A request on a new connection takes two round trips.
        let delay = TunnelDelay {
            mean: self.slowest_round_trip(RoundTrips::mean)? * 2,
            longest: self.slowest_round_trip(|round_trips| round_trips.longest)? * 2,
        };
        self.relays_load().then_some(delay)
    }

    fn warnings(&self) -> Vec<(String, String)> {
        let fleet = self.fleet();
        let mut warnings = Vec::new();
        if let Some(mean) = self.slowest_round_trip(RoundTrips::mean)
            && mean > SLOW_TUNNEL_ROUND_TRIP
            && self.harmful_stall().is_none()
            && self.relays_load()
        {
            warnings.push((
                format!("Tally's tunnel to the nodes adds about {mean:.0?} to every latency"),
                "to measure latency, send the load to a `url`, or to pods with --in-cluster".to_owned(),
            ));
        }
        let dropped = (fleet.overflows.load(Ordering::Relaxed) > 0)
            .then(|| "the node agent could not keep up with the traffic between the nodes".to_owned());
        let stalled = self
            .harmful_stall()
            .map(|stall| format!("Tally's tunnel to the nodes stalled for {stall:.1?}"));
        for what in dropped.into_iter().chain(stalled) {
            warnings.push((
                format!(
                    "{what}; the timings of this trial are invalid, but checks of correctness still count"
                ),
                "lower the load".to_owned(),
            ));
        }
        warnings.extend(crate::warnings::of_nodes(
            fleet,
            self.service.client.service.workload.is_some(),
        ));
        warnings
    }

    fn stop(mut self: Box<Self>) -> Result<(), Cause> {
        drop(self.observer.take());
        let fleet = Arc::clone(&self.links.fleet);
        in_parallel(fleet.agents(), |agent| agent.stop());
        let nodes = fleet.names.iter().cloned().zip(fleet.instances()).collect();
        self.lifecycles
            .save(&*fleet.engine, nodes, &self.service.client.logs);
        let recorded = self.service.record_interference(None);
        drop(self);
        fleet.engine.finish()?;
        Ok(recorded?)
    }
}

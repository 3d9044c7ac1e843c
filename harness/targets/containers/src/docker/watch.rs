//! Keeps track of a target's containers: Docker's events say when to inspect them again.
//!
//! It also applies the restart policies that Tally has taken over from Docker.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read};
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use serde_json::Value;
use tally_history::journal::parse_time;

use super::guard::Guard;
use super::restart_policy::{AfterExit, RestartPolicy};
use crate::command::{docker, inspect, last_lines, output};
use crate::engine::{Exit, Instance, State};
use crate::error::EngineError;
use crate::lock;

pub(crate) const PROJECT_LABEL: &str = "com.docker.compose.project";
/// The events that change a container's state or addresses.
const EVENTS: [&str; 7] = [
    "start",
    "die",
    "health_status",
    "pause",
    "unpause",
    "connect",
    "disconnect",
];
/// After this many failed inspections in a row, Docker counts as lost.
const MAX_FAILED_INSPECTIONS: usize = 3;

/// Which containers are the target.
#[derive(Debug)]
pub(crate) enum Selection {
    /// Those of the Compose project with this name.
    Project(String),
    /// The one with this id.
    Container(String),
}

#[derive(Clone, Debug)]
pub(crate) struct Container {
    /// Empty for a single container.
    pub(crate) service: String,
    replica_number: u32,
    pub(super) is_paused: bool,
    /// Its first process, if that is visible from here and has a network of its own.
    pub(super) main_pid: Option<u64>,
    pub(crate) instance: Instance,
}

#[derive(Debug)]
pub(crate) struct Watch {
    selection: Selection,
    /// The result of the latest inspection, sorted by replica number.
    containers: Mutex<Vec<Container>>,
    /// Keeps an older result from replacing a newer one.
    refreshing: Mutex<()>,
    has_ended: AtomicBool,
    /// The restart policies that Tally applies in Docker's place, by container id.
    restart_policies: Mutex<BTreeMap<String, RestartPolicy>>,
}

impl Watch {
    fn new(selection: Selection) -> Self {
        Self {
            selection,
            containers: Mutex::default(),
            refreshing: Mutex::default(),
            has_ended: AtomicBool::new(false),
            restart_policies: Mutex::default(),
        }
    }

    pub(super) fn start(selection: Selection, guard: &Guard) -> Result<Arc<Self>, EngineError> {
        // The events of networks have no labels, so Docker cannot select them by project.
        let mut events = docker(&["events", "--since=1m", "--format={{json .Actor}}"]);
        events.args(EVENTS.map(|event| format!("--filter=event={event}")));
        events
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        let mut events = guard.adopt(&mut events).spawn()?;
        let stream = events.stdout.take().ok_or(EngineError::NoEvents)?;

        let watch = Arc::new(Self::new(selection));
        let shared = Arc::clone(&watch);
        std::thread::spawn(move || {
            shared.follow(stream, &|| shared.refresh());
            shared.end();
            events.wait()
        });
        Ok(watch)
    }

    /// Calls `refresh` after each batch of events that concerns the target, until the events end or it keeps failing.
    fn follow(&self, events: impl Read, refresh: &dyn Fn() -> Result<(), EngineError>) {
        let mut events = BufReader::with_capacity(1 << 16, events);
        let mut line = String::new();
        let mut is_outdated = false;
        while let Ok(1..) = events.read_line(&mut line) {
            // An event that cannot be parsed may be about the target too.
            is_outdated |= serde_json::from_str(&line).map_or(true, |actor| self.concerns(&actor));
            line.clear();

            if is_outdated && events.buffer().is_empty() {
                let is_refreshed = (0..MAX_FAILED_INSPECTIONS).any(|_| refresh().is_ok());
                if !is_refreshed {
                    return;
                }
                is_outdated = false;
            }
        }
    }

    /// Whether an event is about the target. `actor` is the container or network that Docker names in the event.
    fn concerns(&self, actor: &Value) -> bool {
        let attributes = &actor["Attributes"];
        match &self.selection {
            Selection::Container(id) => actor["ID"] == *id,
            Selection::Project(name) => {
                attributes[PROJECT_LABEL] == *name
                    || self
                        .containers()
                        .iter()
                        .any(|tracked| attributes["container"] == tracked.instance.container)
            }
        }
    }

    /// Marks the watch as ended and forgets every address, which Docker could now give to another container unnoticed.
    fn end(&self) {
        let _refresh_guard = lock(&self.refreshing);
        self.has_ended.store(true, Ordering::Release);
        for tracked in self.containers().iter_mut() {
            tracked.instance.addresses.clear();
            tracked.instance.direct_address = None;
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Acquire)
    }

    pub(crate) fn containers(&self) -> MutexGuard<'_, Vec<Container>> {
        lock(&self.containers)
    }

    pub(super) fn restart_policies(&self) -> MutexGuard<'_, BTreeMap<String, RestartPolicy>> {
        lock(&self.restart_policies)
    }

    /// Keeps the restart policy from bringing this incarnation back.
    pub(super) fn keep_down(&self, instance: &Instance) {
        if let Some(policy) = self.restart_policies().get_mut(&instance.container) {
            policy.keep_down(&instance.incarnation);
        }
    }

    /// Restarts a container that has exited, if its policy says so. Meanwhile it looks as it would if Docker did that.
    fn apply_restart_policy(self: &Arc<Self>, instance: &mut Instance) {
        let State::Exited(code) = instance.state else {
            return;
        };
        let next = match self.restart_policies().get_mut(&instance.container) {
            Some(policy) => policy.after_exit(&instance.incarnation, code, Instant::now()),
            None => AfterExit::StaysDown,
        };
        match next {
            AfterExit::StaysDown => return,
            AfterExit::AlreadyRestarting => {}
            AfterExit::RestartAfter(pause) => {
                let (watch, exited) = (Arc::clone(self), instance.clone());
                std::thread::spawn(move || {
                    std::thread::sleep(pause);
                    watch.restart(&exited);
                });
            }
        }
        instance.state = State::Waiting;
        "restarting".clone_into(&mut instance.status);
    }

    /// Carries the last exit code over from the previous inspection, because Docker resets it at a restart.
    fn remember_exit_code(&self, instance: &mut Instance) {
        if instance.is_running() {
            let known = self.containers();
            let earlier = known
                .iter()
                .find(|tracked| tracked.instance.container == instance.container);
            instance.last_exit_code = earlier.and_then(|tracked| tracked.instance.last_exit_code);
        }
    }

    fn restart(self: &Arc<Self>, exited: &Instance) {
        let is_wanted = self
            .restart_policies()
            .get(&exited.container)
            .is_some_and(|policy| !policy.is_kept_down(&exited.incarnation));
        if !is_wanted || self.has_ended() {
            return;
        }
        if output(&mut docker(&["start", &exited.container])).is_err() {
            // Docker would not retry a failed start either. No event follows, so refresh here. If that fails because
            // Docker is lost, the event thread reports it.
            self.keep_down(exited);
            let _ = self.refresh();
        }
    }

    pub(crate) fn refresh(self: &Arc<Self>) -> Result<(), EngineError> {
        let _refresh_guard = lock(&self.refreshing);
        if self.has_ended() {
            return Err(EngineError::Disconnected);
        }

        let mut found: Vec<_> = match &self.selection {
            Selection::Container(id) => inspect("container", [id.as_str()])?
                .iter()
                .filter_map(parse_single_container)
                .collect(),
            Selection::Project(name) => {
                let ids = output(&mut docker(&[
                    "ps",
                    "--all",
                    "--quiet",
                    &format!("--filter=label={PROJECT_LABEL}={name}"),
                    "--filter=label=com.docker.compose.oneoff=False",
                ]))?;
                inspect("container", ids.lines())?
                    .iter()
                    .filter_map(parse_project_container)
                    .collect()
            }
        };
        found.sort_by_key(|tracked| tracked.replica_number);
        for tracked in &mut found {
            self.remember_exit_code(&mut tracked.instance);
            self.apply_restart_policy(&mut tracked.instance);
        }
        *self.containers() = found;
        Ok(())
    }
}

/// A container that is reached at its published port. No agent enters it, and only the `ready` probe says whether it serves.
fn parse_single_container(inspected: &Value) -> Option<Container> {
    let (state, status) = parse_state(&inspected["State"]);
    let id = inspected["Id"].as_str()?;
    Some(Container {
        service: String::new(),
        replica_number: 1,
        main_pid: None,
        is_paused: inspected["State"]["Paused"] == true,
        instance: Instance {
            name: inspected["Name"].as_str()?.trim_start_matches('/').to_owned(),
            container: id.to_owned(),
            sandbox: id.to_owned(),
            incarnation: inspected["State"]["StartedAt"].as_str()?.to_owned(),
            state: if state == State::Running {
                State::Healthy
            } else {
                state
            },
            status,
            started: inspected["State"]["StartedAt"].as_str().and_then(parse_time),
            last_exit: parse_exit(&inspected["State"]),
            last_exit_code: inspected["State"]["ExitCode"].as_i64(),
            stop_signal: inspected["Config"]["StopSignal"].as_str().map(str::to_owned),
            ..Instance::default()
        },
    })
}

/// The last exit in `State` of an inspected container. After a restart Docker keeps only its time.
fn parse_exit(state: &Value) -> Option<Exit> {
    let is_down = matches!(state["Status"].as_str(), Some("exited" | "dead" | "restarting"));
    Some(Exit {
        at: parse_time(state["FinishedAt"].as_str()?)?,
        precision: Duration::ZERO,
        code: state["ExitCode"].as_i64().filter(|_| is_down),
        is_out_of_memory: is_down && state["OOMKilled"] == true,
    })
}

fn parse_project_container(inspected: &Value) -> Option<Container> {
    let label = |name: &str| inspected["Config"]["Labels"][format!("com.docker.compose.{name}")].as_str();
    let id = inspected["Id"].as_str()?;
    let network_mode = inspected["HostConfig"]["NetworkMode"]
        .as_str()
        .unwrap_or_default();
    let Container {
        mut instance,
        is_paused,
        ..
    } = parse_single_container(inspected)?;
    // Unlike a single container, this one is healthy only if it passes its health check.
    let (state, _) = parse_state(&inspected["State"]);
    instance.state = state;
    instance.is_unhealthy = inspected["State"]["Health"]["Status"] == "unhealthy";
    instance.shares_network = network_mode == "host";

    // A container in another one's network is reached through that owner. If the owner restarts, the container is
    // left behind in the old network, which nobody reaches.
    if let Some(owner) = network_mode.strip_prefix("container:") {
        instance.shares_network = true;
        instance.sandbox = owner.to_owned();
    }

    let mut process = None;
    if instance.is_running() {
        // Docker has a single machine, which needs no name.
        instance.machine = Some(String::new());
        let cgroups = std::fs::read_to_string(format!("/proc/{}/cgroup", inspected["State"]["Pid"]))
            .unwrap_or_default();
        // With a remote daemon, the process id means something else on this host.
        let is_local = cgroups.contains(id);
        if is_local && !instance.shares_network {
            process = inspected["State"]["Pid"].as_u64();
        }
        if is_local && network_mode == "host" {
            instance.direct_address = Some(Ipv4Addr::LOCALHOST.into());
        }
        for network in inspected["NetworkSettings"]["Networks"]
            .as_object()
            .into_iter()
            .flat_map(|all| all.values())
        {
            let [ipv4, ipv6] =
                ["IPAddress", "GlobalIPv6Address"].map(|key| network[key].as_str()?.parse::<IpAddr>().ok());
            instance.addresses.extend(ipv4.into_iter().chain(ipv6));
            // The bridge of a rootless or remote daemon is not among our devices, and its addresses mean something else here.
            let bridge = format!(
                "/sys/class/net/br-{:.12}",
                network["NetworkID"].as_str().unwrap_or_default()
            );
            if instance.direct_address.is_none() && Path::new(&bridge).exists() {
                instance.direct_address = ipv4;
            }
        }
    }
    Some(Container {
        service: label("service")?.to_owned(),
        replica_number: label("container-number")?.parse().ok()?,
        is_paused,
        main_pid: process,
        instance,
    })
}

/// Reads `State` of an inspected container. Also returns a description for messages.
fn parse_state(state: &Value) -> (State, String) {
    let (code, health) = (state["ExitCode"].as_i64().unwrap_or_default(), &state["Health"]);
    match (
        state["Status"].as_str().unwrap_or_default(),
        health["Status"].as_str(),
    ) {
        ("running", None | Some("healthy")) => (State::Healthy, "running".to_owned()),
        ("running", Some("starting")) if health["Log"][0].is_null() => {
            let status =
                "waiting for its first health check, whose `interval` must be shorter than `ready_timeout`";
            (State::Running, status.to_owned())
        }
        ("running", Some(_)) => {
            let last = health["Log"]
                .as_array()
                .and_then(|log| log.last()?["Output"].as_str())
                .filter(|output| !output.trim().is_empty());
            let last =
                last.map(|output| format!(" (its health check says: {})", last_lines(output.as_bytes())));
            (State::Running, format!("not healthy{}", last.unwrap_or_default()))
        }
        ("exited" | "dead", _) => (State::Exited(code), format!("exited with code {code}")),
        (other, _) => (State::Waiting, other.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use serde_json::json;

    use super::*;

    const DISCONNECT: &[u8] = br#"{"ID":"net","Attributes":{"container":"abc"}}
"#;

    fn inspected(network_mode: &str) -> Value {
        json!({
            "Id": "abc", "Name": "/shop-db-1", "HostConfig": { "NetworkMode": network_mode },
            "State": { "Status": "running", "StartedAt": "1", "Health": { "Status": "starting" } },
            "Config": { "Labels": { "com.docker.compose.service": "db", "com.docker.compose.container-number": "1" } },
            "NetworkSettings": { "Networks": { "net": { "IPAddress": "127.0.0.2" } } },
        })
    }

    fn watch() -> Watch {
        let watch = Watch::new(Selection::Project("shop".to_owned()));
        watch
            .containers()
            .extend(parse_project_container(&inspected("net")));
        watch
    }

    fn refreshes(events: impl Read, result: fn() -> Result<(), EngineError>) -> usize {
        let count = Cell::new(0);
        watch().follow(events, &|| {
            count.set(count.get() + 1);
            result()
        });
        count.get()
    }

    #[test]
    fn leaving_a_network_is_noticed_for_the_target_only() {
        assert_eq!(refreshes(DISCONNECT, || Ok(())), 1);
        assert_eq!(
            refreshes(&br#"{"Attributes":{"container":"other"}}"#[..], || Ok(())),
            0
        );
    }

    #[test]
    fn an_inspection_that_keeps_failing_ends_the_watch() {
        assert_eq!(
            refreshes(DISCONNECT.chain(DISCONNECT), || Err(EngineError::Disconnected)),
            MAX_FAILED_INSPECTIONS
        );
    }

    #[test]
    fn a_watch_that_has_ended_knows_no_address() {
        let watch = watch();
        let address = watch.containers()[0].instance.addresses[0];
        watch.containers()[0].instance.direct_address = Some(address);

        watch.end();

        let instance = watch.containers()[0].instance.clone();
        assert_eq!((instance.endpoint(), instance.direct_address), (None, None));
        assert!(Arc::new(watch).refresh().is_err());
    }

    #[test]
    fn a_container_on_the_network_of_another_is_reached_through_that_one() {
        assert_eq!(
            parse_project_container(&inspected("container:owner"))
                .unwrap()
                .instance
                .sandbox,
            "owner"
        );
    }

    #[test]
    fn a_single_container_needs_no_agent_and_no_health_check() {
        let instance = parse_single_container(&inspected("host")).unwrap().instance;
        assert_eq!((instance.machine, instance.state), (None, State::Healthy));
    }
}

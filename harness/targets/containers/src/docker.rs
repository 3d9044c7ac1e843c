//! The `Engine` for Docker: finds, signals, pauses and restarts the containers of a Compose project, or a single
//! container.
//!
//! The `Watch` tracks the containers' state, and the `Guard` cleans up.

mod guard;
mod layer;
mod leftovers;
mod listening;
mod restart_policy;
mod watch;

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, RandomState};
use std::process::{Command, Output};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};

use crate::agent::in_docker;
use crate::command::{docker, inspect, output};
use crate::engine::{Engine, Instance};
use crate::error::EngineError;
use crate::json::text;
use crate::lock;
use guard::{Guard, Undo};
pub use leftovers::{Leftover, find_leftovers};
use restart_policy::RestartPolicy;
use watch::Watch;
pub(crate) use watch::{PROJECT_LABEL, Selection};

#[derive(Debug)]
pub(crate) struct Docker {
    /// The project name of all that Tally creates.
    pub(crate) own_project: String,
    /// The Compose service of each node. The replicas of a service are adjacent.
    services: Vec<String>,
    pub(crate) watch: Arc<Watch>,
    pub(crate) guard: Guard,
    agents_started: AtomicU32,
    /// The containers that listened on a port when a fault hit them.
    listened_before_fault: Mutex<BTreeSet<String>>,
}

impl Docker {
    /// For a project of Tally's own, which has no containers yet.
    pub(crate) fn new_project(services: &[String]) -> Result<Self, EngineError> {
        Self::new(None, services)
    }

    /// For containers of the user.
    pub(crate) fn attach(selection: Selection, services: &[String]) -> Result<Self, EngineError> {
        let engine = Self::new(Some(selection), services)?;
        engine.watch.refresh()?;
        Ok(engine)
    }

    fn new(existing: Option<Selection>, services: &[String]) -> Result<Self, EngineError> {
        // The suffix is 48 random bits.
        let own_project = format!("tally-{:012x}", RandomState::new().hash_one(()) >> 16);
        let project_to_remove = existing.is_none().then_some(own_project.as_str());
        let guard = Guard::start(project_to_remove)?;
        let selection = existing.unwrap_or_else(|| Selection::Project(own_project.clone()));
        Ok(Self {
            own_project,
            services: services.to_vec(),
            watch: Watch::start(selection, &guard)?,
            guard,
            agents_started: AtomicU32::new(0),
            listened_before_fault: Mutex::default(),
        })
    }

    /// What Docker knows of the target's containers.
    pub(crate) fn inspect_containers(&self) -> Result<Vec<serde_json::Value>, EngineError> {
        let containers = self.watch.containers().clone();
        inspect(
            "container",
            containers
                .iter()
                .map(|tracked| tracked.instance.container.as_str()),
        )
    }

    /// From now on Tally restarts the containers that have a restart policy, and Docker does not.
    pub(crate) fn take_over_restarts(&self) -> Result<(), EngineError> {
        let mut ids = Vec::new();
        for container in self.inspect_containers()? {
            if let Some(policy) = RestartPolicy::of(&container) {
                let id = text(&container["Id"]).to_owned();
                self.watch.restart_policies().insert(id.clone(), policy);
                ids.push(id);
            }
        }
        if ids.is_empty() {
            return Ok(());
        }
        // The update fails for a container that exits at that moment, so it is retried once.
        let update = || output(docker(&["update", "--restart=no"]).args(&ids));
        update().or_else(|_| update()).map(drop)
    }

    /// Whether the container listens on a port; `None` if that cannot be seen from this host.
    fn is_listening(&self, instance: &Instance) -> Option<bool> {
        let process = self
            .watch
            .containers()
            .iter()
            .find(|tracked| tracked.instance.container == instance.container)?
            .main_pid?;
        listening::is_listening(process)
    }

    fn is_paused(&self, instance: &Instance) -> Result<bool, EngineError> {
        self.watch.refresh()?;
        let containers = self.watch.containers();
        Ok(containers
            .iter()
            .any(|tracked| tracked.is_paused && tracked.instance.container == instance.container))
    }
}

impl Engine for Docker {
    fn instance(&self, node: usize) -> Instance {
        let service = &self.services[node];
        let replica = self.services[..node]
            .iter()
            .filter(|other| *other == service)
            .count();
        self.watch
            .containers()
            .iter()
            .filter(|tracked| tracked.service == *service)
            .nth(replica)
            .map_or_default(|tracked| tracked.instance.clone())
    }

    fn check(&self) -> Result<(), EngineError> {
        for replicas in self.services.chunk_by(|left, right| left == right) {
            let found = self
                .watch
                .containers()
                .iter()
                .filter(|tracked| tracked.service == replicas[0])
                .count();
            if found != replicas.len() {
                return Err(EngineError::ContainerCount {
                    service: replicas[0].clone(),
                    found,
                    declared: replicas.len(),
                });
            }
        }
        Ok(())
    }

    fn lost(&self) -> Option<String> {
        self.watch
            .has_ended()
            .then(|| EngineError::Disconnected.to_string())
    }

    fn agent(&self, _: &str, _: &dyn Fn() -> bool) -> Result<Command, EngineError> {
        // Docker may not have removed a dead agent yet, so each one gets a new name.
        let suffix = match self.agents_started.fetch_add(1, Ordering::Relaxed) {
            0 => String::new(),
            earlier => format!("-{earlier}"),
        };
        in_docker(&format!("{}-node-agent{suffix}", self.own_project))
    }

    fn exec(&self, instance: &Instance) -> Command {
        docker(&["exec", &instance.container])
    }

    fn has_run(&self, output: &Output) -> bool {
        let is_docker_error = ["Error response from daemon", "Cannot connect to the Docker"]
            .iter()
            .any(|text| output.stderr.starts_with(text.as_bytes()));
        // Exit codes from 125 on mean that Docker could not run the program, or that a signal ended it.
        !is_docker_error && matches!(output.status.code(), Some(..125))
    }

    fn logs(&self, instance: &Instance) -> Vec<Command> {
        vec![docker(&["logs", "--timestamps", &instance.container])]
    }

    /// `docker kill` suspends a container's restart policy. A policy that Tally has taken over is suspended likewise.
    fn signal(&self, instance: &Instance, signal: &str) -> Result<bool, EngineError> {
        if self.is_listening(instance) == Some(true) {
            lock(&self.listened_before_fault).insert(instance.container.clone());
        }
        self.watch.keep_down(instance);
        self.guard.set_undo(&instance.container, Some(Undo::Restart))?;
        output(&mut docker(&["kill", "--signal", signal, &instance.container])).map(|_| true)
    }

    fn start(&self, instance: &Instance) -> Result<(), EngineError> {
        // After an interrupt it may still be shutting down, and `start` would do nothing.
        let is_still_running = |tracked: &watch::Container| {
            tracked.instance.is_running() && tracked.instance.incarnation == instance.incarnation
        };
        let verb = if self.watch.containers().iter().any(is_still_running) {
            "restart"
        } else {
            "start"
        };
        output(&mut docker(&[verb, &instance.container]))?;
        self.guard.set_undo(&instance.container, None)
    }

    fn has_stopped_listening(&self, instance: &Instance) -> bool {
        lock(&self.listened_before_fault).contains(&instance.container)
            && self.is_listening(instance) == Some(false)
    }

    /// Docker marks a container that it pauses as unhealthy until its next health check, so this is left to the node
    /// agent if the container has one.
    fn pause(&self, instance: &Instance) -> Result<bool, EngineError> {
        let has_node_agent = instance.machine.is_some();
        if has_node_agent {
            return Ok(false);
        }

        self.guard.set_undo(&instance.container, Some(Undo::Unpause))?;
        output(&mut docker(&["pause", &instance.container]))?;
        if !self.is_paused(instance)? {
            return Err(EngineError::NotPaused);
        }
        Ok(true)
    }

    fn is_woken(&self, instance: &Instance) -> bool {
        instance.machine.is_none() && self.is_paused(instance).is_ok_and(|is_paused| !is_paused)
    }

    fn resume(&self, instance: &Instance) -> Result<bool, EngineError> {
        let has_node_agent = instance.machine.is_some();
        if has_node_agent {
            return Ok(false);
        }

        // A failure does not matter if the container is no longer paused.
        if let Err(why) = output(&mut docker(&["unpause", &instance.container]))
            && self.is_paused(instance)?
        {
            return Err(why);
        }
        self.guard.set_undo(&instance.container, None).map(|()| true)
    }

    fn find_outside_volumes(
        &self,
        instance: &Instance,
        texts: &[String],
    ) -> Result<Option<String>, EngineError> {
        layer::find(&instance.container, texts)
    }

    fn finish(&self) -> Result<(), EngineError> {
        self.watch.restart_policies().clear();
        self.guard.finish().map_err(|error| EngineError::Left {
            project: self.own_project.clone(),
            source: Box::new(error),
        })
    }
}

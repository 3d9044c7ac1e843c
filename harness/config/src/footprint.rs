//! What a run touches outside Tally's own processes, containers and run folder. `--dry-run` prints it, and the run stores it.

use std::collections::BTreeSet;
use std::fmt;

use serde::Serialize;
use tally_core::{Capability, Primitive};
use tally_request::Template;

use crate::{Environment, Experiment, Fault, Feature, NodeCall, Program, Service, Workload};

/// What a run does to something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Access {
    /// Sends requests to it.
    Load,
    /// Injects a fault into it.
    Disrupt,
    /// Changes it for a trial, and restores it.
    Change,
    /// Lets the service use it, and undoes nothing.
    Share,
    /// Runs it; it is a command that the user wrote.
    Run,
    Create,
    /// Gives the trial a copy of it.
    Copy,
    /// Only reads it.
    Read,
}

impl Access {
    const fn verb(self) -> &'static str {
        match self {
            Self::Load => "loads",
            Self::Disrupt => "disrupts",
            Self::Change => "changes",
            Self::Share => "shares",
            Self::Run => "runs",
            Self::Create => "creates",
            Self::Copy => "copies",
            Self::Read => "reads",
        }
    }
}

/// One thing that a run touches.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Touch {
    /// What is done to it.
    pub access: Access,
    /// Its name.
    pub object: String,
    /// Why, and whether anything stays.
    pub detail: String,
}

impl Touch {
    /// Records that `object` is accessed, with `detail` as the explanation.
    pub fn new(access: Access, object: impl Into<String>, detail: impl Into<String>) -> Self {
        Self {
            access,
            object: object.into(),
            detail: detail.into(),
        }
    }
}

/// All that a run touches, in the order of [`Access`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Footprint(BTreeSet<Touch>);

impl Footprint {
    /// The part of the footprint that follows from the experiment; the target's launcher knows the rest. `in_cluster`
    /// says that pods send the load.
    pub fn of(experiment: &Experiment, in_cluster: bool) -> Self {
        let mut footprint = Self::default();
        for fault in &experiment.faults {
            footprint.add_fault(fault, experiment.service());
        }
        let Some(service) = experiment.service() else {
            return footprint;
        };

        footprint.add_load(service);
        for node in service.nodes().chain(&service.client.driver) {
            footprint.add_commands(node);
        }

        if service.compose.is_some() {
            footprint.add(
                Access::Create,
                "a privileged node agent in Docker",
                "if needed; its image tally-node-agent stays",
            );
        }
        if let Some(workload) = &service.workload {
            footprint.add_workload(workload);
            if service.has_containers() || experiment.faults.iter().any(needs_node_agent) {
                let object = format!("node agents in {}", namespace(workload));
                footprint.add(
                    Access::Create,
                    object,
                    "Jobs, or containers beside kind; privileged if a fault needs it; their image stays",
                );
            }
        }
        if in_cluster {
            let place = service
                .workload
                .as_ref()
                .map_or_else(|| service.agent_contexts.join(" or "), namespace);
            footprint.add(
                Access::Create,
                format!("load agents in {place}"),
                "Jobs, for each trial",
            );
        }
        footprint
    }

    fn add(&mut self, access: Access, object: impl Into<String>, detail: impl Into<String>) {
        self.0.insert(Touch::new(access, object, detail));
    }

    fn add_load(&mut self, service: &Service) {
        let urls = service
            .url
            .iter()
            .chain(service.nodes().filter_map(|node| node.url.as_ref()));
        let servers = urls.map(|url| service.connection.connect_to.as_ref().unwrap_or(url).authority());
        for object in servers.chain(existing_target(service)) {
            self.add(Access::Load, object, "what the requests write stays");
        }

        let scenarios = service.loads.iter().flat_map(|spec| &spec.scenario);
        for origin in scenarios
            .flat_map(|scenario| &scenario.steps)
            .flat_map(|step| &step.origin)
        {
            self.add(Access::Load, origin.text(), "a step sends to it");
        }
        if service.follows_urls() {
            for host in &service.hosts {
                let object = format!("any port of {host}");
                self.add(
                    Access::Load,
                    object,
                    "if a redirect or a captured URL leads there",
                );
            }
        }

        for dependency in &service.topology.dependencies.0 {
            let object = format!("port {} of this machine", dependency.fixed.unwrap_or_default());
            self.add(
                Access::Share,
                object,
                format!("the dependency `{}`", dependency.name),
            );
        }
    }

    fn add_commands(&mut self, node: &Program) {
        let actions = node
            .ready
            .iter()
            .chain(&node.setup)
            .chain(node.roles.iter().map(|(_, probe)| probe));
        let commands = actions.filter_map(|action| match &action.call {
            NodeCall::Command(words) => Some(words),
            _ => None,
        });
        for command in commands.chain(&node.init).chain([&node.command]) {
            self.add_command(command, &format!("for `{}`", node.group()));
        }
    }

    fn add_command(&mut self, words: &[Template], detail: &str) {
        if !words.is_empty() {
            let words: Vec<_> = words.iter().map(Template::text).collect();
            self.add(Access::Run, words.join(" "), detail);
        }
    }

    fn add_workload(&mut self, workload: &Workload) {
        self.add(
            Access::Create,
            format!("a Lease in {}", namespace(workload)),
            "a lock, for each trial",
        );
        if workload.changes_autoscaler() {
            let object = format!("the autoscaler and the replicas of {}", workload.object);
            self.add(
                Access::Change,
                object,
                "the autoscaler is restored after each trial",
            );
        }
        if let Some(scaler) = &workload.scaler {
            self.add(Access::Run, scaler, "as the autoscaler");
        }
    }

    fn add_fault(&mut self, fault: &Fault, service: Option<&Service>) {
        let cause = format!("fault `{}`, {}", fault.name, fault.kind.name());
        for command in fault.kind.commands() {
            self.add_command(command, &cause);
        }

        let target = service.and_then(existing_target);
        let object = match fault.kind.info().needs {
            Capability::Host => Some("the CPUs of this machine".to_owned()),
            Capability::Machines => Some("a node of the cluster, with every pod on it".to_owned()),
            // Its commands were listed above.
            Capability::Commands => None,
            // Tally does not know where the service runs, so only the victim's name can be given.
            Capability::Steps
                if service.is_some_and(|service| service.kind().environment == Environment::Unknown) =>
            {
                Some(fault.selector.name().to_owned())
            }
            // Without links between nodes, only Tally's own proxy is affected.
            Capability::Traffic | Capability::Partition | Capability::Connections
                if service.is_some_and(|service| !service.kind().has(Feature::PeerLinks)) =>
            {
                None
            }
            _ if service.is_some_and(Service::has_containers) => {
                target.map(|target| format!("{} of {target}", fault.selector.among.join(", ")))
            }
            _ => target,
        };
        if let Some(object) = object {
            self.add(Access::Disrupt, object, cause);
        }
    }
}

/// The user's containers or pods that are the target.
fn existing_target(service: &Service) -> Option<String> {
    if let Some(workload) = &service.workload {
        Some(format!(
            "{} on {}",
            workload.object,
            workload.contexts.join(" or ")
        ))
    } else if let Some(container) = &service.managed {
        Some(format!("the container {}", container.name))
    } else {
        Some(format!(
            "the Compose project {}",
            service.compose.as_ref()?.project.as_ref()?
        ))
    }
}

fn namespace(workload: &Workload) -> String {
    format!("the namespace {}", workload.object.namespace)
}

fn needs_node_agent(fault: &Fault) -> bool {
    matches!(
        fault.kind.primitive(),
        Some(Primitive::Process(_) | Primitive::Network(_))
    )
}

impl Extend<Touch> for Footprint {
    fn extend<T: IntoIterator<Item = Touch>>(&mut self, touches: T) {
        self.0.extend(touches);
    }
}

impl IntoIterator for Footprint {
    type Item = Touch;
    type IntoIter = std::collections::btree_set::IntoIter<Touch>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl fmt::Display for Footprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "Outside its own processes and files, Tally")?;
        if self.0.is_empty() {
            writeln!(f, "  touches nothing")?;
        }
        for touch in &self.0 {
            writeln!(
                f,
                "  {:<9}{} ({})",
                touch.access.verb(),
                touch.object,
                touch.detail
            )?;
        }
        Ok(())
    }
}

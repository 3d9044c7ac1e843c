//! `[[program]]`: the programs that Tally starts. One with `count` is a cluster, and becomes one [`Program`] per node.

pub(super) mod action;
pub(crate) mod expand;
mod fill;
mod layout;
mod port;

use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};
use tally_request::{Name, Template};

use super::{CommandLine, Service, Url};
use crate::diagnose::{Diagnostics, one_of};
use crate::document::Node;
use crate::keys::{Field, Flat, FromValue, Kind, Reader};
use crate::{choices, keys};

use action::{COMMANDS, List, Named, ROLES, STEPS};
pub use action::{NodeAction, NodeCall, SetupNodes};
use layout::Layout;
pub use layout::node_address;
pub(crate) use port::FIXED_PORTS;
pub use port::{Port, PortName, PortNames, Ports};

/// The most nodes of all programs together. The links between them grow with the square of this.
pub(super) const MAX_NODES: usize = 64;
/// The most named ports of all nodes together.
const MAX_PORTS: usize = 128;

/// One node of a program under test, or of a program that it depends on.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Program {
    /// The name by which faults refer to it: `db`, or `etcd-0` in a cluster.
    pub name: String,
    /// The name of its cluster, if it is one of several nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// Where it listens, if the file says so.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<Url>,
    /// The program and its arguments; empty if something else runs it.
    pub command: Vec<Template>,
    /// Environment variables, in addition to Tally's own.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub environment: Vec<(String, Template)>,
    /// The working directory; that of the experiment file if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub folder: Option<Template>,
    /// Its named ports.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<Port>,
    /// Whether it uses the address of a node, `{{ host }}`, which exists only in namespaces.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub uses_host: bool,
    /// The user that it runs as if Tally runs as root.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// After which of its own exits it is started again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restart: Option<RestartPolicy>,
    /// Files that are written to its data directory.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<ConfigFile>,
    /// Commands that run before its first start.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub init: Vec<Vec<Template>>,
    /// Its readiness probe.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ready: Option<NodeAction>,
    /// Whether later programs start only once it is ready and set up.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_awaited: bool,
    /// Steps that run once its cluster is ready.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub setup: Vec<NodeAction>,
    /// The roles that it can have, each with its probe.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<(String, NodeAction)>,
}

choices! {
    /// When a program that exits by itself is started again.
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "kebab-case")]
    pub enum RestartPolicy {
        /// After a signal, or an exit code other than 0.
        OnFailure = "on-failure",
        /// After any exit.
        Always = "always",
    }
    @instead {
        "unless-stopped" => "write `always`",
        "no" => "leave `restart` out",
    }
}

/// A file in a program's data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigFile {
    /// Relative to the data directory.
    pub path: PathBuf,
    /// Its content.
    pub text: Template,
}

impl Program {
    /// The templates that configure it: its commands, environment, working directory and files.
    pub fn templates(&self) -> impl Iterator<Item = &Template> {
        self.templates_by_key().map(|(_, template)| template)
    }

    /// Its templates, with the key of `[[program]]` that each template comes from.
    fn templates_by_key(&self) -> impl Iterator<Item = (&'static str, &Template)> {
        (self.command.iter().map(|template| ("command", template)))
            .chain(self.environment.iter().map(|(_, value)| ("environment", value)))
            .chain(self.folder.iter().map(|folder| ("working_dir", folder)))
            .chain(self.files.iter().map(|file| ("files", &file.text)))
            .chain(self.init.iter().flatten().map(|template| ("init", template)))
    }

    /// The name of its `[[program]]`.
    pub fn group(&self) -> &str {
        self.cluster.as_deref().unwrap_or(&self.name)
    }

    /// Whether its ports have the same numbers as those of the other nodes of its cluster.
    pub fn shares_ports(&self) -> bool {
        self.cluster.is_some() && self.ports.iter().any(|port| port.fixed.is_some())
    }

    /// The [`Port::key`] of the port with this name, or of its first port.
    pub fn port_key(&self, name: Option<&str>) -> &str {
        let port = self.ports.iter().find(|port| Some(port.name.as_str()) == name);
        port.map_or(&self.name, |port| &port.key)
    }

    /// The keys of the ports that its configuration refers to.
    pub fn port_references(&self) -> impl Iterator<Item = &str> {
        self.templates()
            .flat_map(Template::names)
            .filter_map(|name| match name {
                Name::Port(port) => Some(port.as_deref().unwrap_or(&self.name)),
                _ => None,
            })
    }
}

impl Service {
    /// All nodes, whoever runs them.
    pub fn nodes(&self) -> impl DoubleEndedIterator<Item = &Program> + Clone {
        self.programs.iter().chain(&self.running)
    }

    /// The nodes that receive the load; none if the target has no nodes.
    pub fn targets(&self) -> Vec<&Program> {
        let last = self.nodes().next_back().map(Program::group);
        self.nodes_of(self.topology.program.as_deref().or(last).unwrap_or_default())
    }

    /// The nodes of the program with this name, or the node with this name.
    pub fn nodes_of(&self, name: &str) -> Vec<&Program> {
        let has_name = |node: &&Program| node.name == name || node.group() == name;
        self.nodes().filter(has_name).collect()
    }

    /// The names of all clusters, nodes and single programs.
    pub fn program_names(&self) -> Vec<&str> {
        let mut names: Vec<&str> = self.nodes().filter_map(|node| node.cluster.as_deref()).collect();
        names.dedup();
        names.extend(self.nodes().map(|node| node.name.as_str()));
        names
    }

    /// The first program that needs the nodes to be separate hosts: it uses their addresses, or its nodes have the same fixed port.
    pub fn node_needing_own_host(&self) -> Option<&Program> {
        self.programs
            .iter()
            .find(|node| node.uses_host || node.shares_ports())
    }

    /// Whether any program has several nodes.
    pub fn has_cluster(&self) -> bool {
        self.nodes().any(|node| node.cluster.is_some())
    }
}

keys! {
    pub(crate) struct ProgramKeys in "[[program]]" {
        /// Its nodes and their ports.
        _layout: Flat<Layout>;
        /// The program and its arguments: `["redis-server", "--port", "{{ port }}", "--dir", "{{ folder }}"]`.
        command: Option<CommandLine>, required;
        /// The environment of `command`.
        process: Flat<ProcessKeys>;
        /// The readiness probe of each node: a request in the target's protocol, a command as a list, or a table. Default: its
        /// first port accepts connections.
        ready: Option<NodeAction>;
        /// Steps that run once, when all its nodes are ready. Each is written like `ready`.
        setup: Option<List<NodeAction>> = STEPS;
        /// Whether later programs start only once this one is ready and set up. Default: true if it has `ready` or `setup`.
        wait: Option<bool>;
        /// The roles that a node can have, each with a probe that is written like `ready`:
        /// `roles.leader = { request = "GET /status", that = "json('$.leader') == true" }`.
        roles: Option<Named<NodeAction>> = ROLES;
    }
    @instead {
        "replicas" | "nodes" | "instances" => "use `count`",
        "port" => "use `ports`: `ports = [\"client\"]`, or `ports = { sql = 5432 }` for a fixed port",
    }

    pub(crate) struct ProcessKeys in "a program" {
        /// Environment variables for `command`, in addition to Tally's own.
        environment: Vec<(String, Template)> = Kind::Pairs;
        /// The working directory of `command`. Default: the directory of the experiment file.
        working_dir: Option<Template>;
        /// The user that `command` runs as if Tally runs as root. Otherwise it runs as you.
        user: Option<String>;
        /// When it is started again, a second after it has exited by itself under load, as by systemd or Compose. Default: never,
        /// and an exit fails the run.
        restart: Option<RestartPolicy>;
        /// Files that are written to `{{ folder }}` before the first start: `files."app.conf" = "port {{ port }}"`.
        files: Vec<ConfigFile> = Kind::Pairs;
        /// Commands that run after `files` are written and before the first start: `[["initdb", "{{ folder }}/data"]]`.
        init: Option<List<CommandLine>> = COMMANDS;
    }
}

impl FromValue for ConfigFile {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let path = Path::new(field.name);
        if field.name.is_empty() || !path.components().all(|part| matches!(part, Component::Normal(_))) {
            let message = format!("`{}` is not inside the data directory", field.name.escape_debug());
            diagnostics
                .at(&field.node.place, "F0301", message)
                .label("this file")
                .help("write a relative path without `..`");
            return None;
        }
        Some(Self {
            path: path.to_owned(),
            text: Template::from_value(field, diagnostics)?,
        })
    }
}

impl ProcessKeys {
    fn into_program(self, name: String, command: CommandLine) -> Program {
        Program {
            name,
            command: command.0,
            environment: self.environment,
            folder: self.working_dir,
            user: self.user,
            restart: self.restart,
            files: self.files,
            init: self
                .init
                .into_iter()
                .flat_map(|list| list.0)
                .map(|line| line.0)
                .collect(),
            ..Program::default()
        }
    }
}

/// Reads the programs in the order in which they start. The last is the service itself, if `target` has the key
/// `command_key` (`command` or `driver`).
pub(super) fn read_programs(
    target: &Reader,
    dependencies: &[Port],
    command_key: &str,
    tables: &[Reader],
    diagnostics: &mut Diagnostics,
) -> Vec<Program> {
    let read = |table| Some((table, Layout::read(table, diagnostics)?));
    let (tables, layouts): (Vec<&Reader>, Vec<Layout>) = tables.iter().filter_map(read).unzip();
    let mut programs: Vec<(&Reader, Program)> = Vec::new();
    let mut node_count = 0;
    let mut port_count = 0;
    for (table, layout) in tables.into_iter().zip(&layouts) {
        node_count += layout.count;
        port_count += layout.count * layout.ports_of(0).len();
        if node_count > MAX_NODES || port_count > MAX_PORTS {
            table
                .invalid(
                    "count",
                    "F0205",
                    format!("the programs have {node_count} nodes with {port_count} named ports"),
                    diagnostics,
                )
                .label("too many")
                .help(format!(
                    "the limit is {MAX_NODES} nodes and {MAX_PORTS} named ports in all"
                ));
            break;
        }

        layout.check(table, &layouts, diagnostics);
        let earlier_diagnostics = diagnostics.count();
        for index in 0..layout.count {
            // The other nodes would repeat the diagnostics of the first that has any.
            let discarded = &mut Diagnostics::default();
            let diagnostics = if diagnostics.count() > earlier_diagnostics {
                discarded
            } else {
                &mut *diagnostics
            };
            let (expanded, uses_host) = expand::for_program(table, layout, index, &layouts, diagnostics);
            let Some(node) = read_node(&expanded, layout, index, diagnostics) else {
                continue;
            };

            // Where a cluster is involved, the name of a node must differ from those of all other nodes and clusters.
            let clashes = |other: &Program| {
                let involves_cluster = node.cluster.is_some() || other.cluster.is_some();
                let shares_name =
                    node.name == other.name || node.name == other.group() || other.name == node.group();
                involves_cluster && shares_name
            };
            if programs.iter().any(|(_, other)| clashes(other)) {
                diagnostics.report_duplicate_name(&table.place_of("name"), "program or node", &node.name);
            }
            programs.push((table, Program { uses_host, ..node }));
        }
    }

    target.refuse_without(&["user", "restart", "files", "init"], command_key, diagnostics);
    if target.has(command_key) {
        // Mistakes in these keys were reported when `[target]` was read.
        let discarded = &mut Diagnostics::default();
        let table = expand::resolve_ports(target, &layouts);
        if let (Some(command), Some(process)) = (
            table.get(command_key, discarded),
            ProcessKeys::read(&table, discarded),
        ) {
            programs.push((target, process.into_program("service".to_owned(), command)));
        }
    }

    let (tables, programs): (Vec<&Reader>, Vec<Program>) = programs.into_iter().unzip();
    // The nodes of a cluster share one table, so an unknown port is reported for only one of them.
    let mut reported_programs = Vec::new();
    for (table, program) in tables.into_iter().zip(&programs) {
        let earlier_diagnostics = diagnostics.count();
        if !reported_programs.contains(&program.group()) {
            port::check_references(table, program, &programs, dependencies, diagnostics);
        }
        if diagnostics.count() > earlier_diagnostics {
            reported_programs.push(program.group());
        }
    }
    programs
}

fn read_node(
    table: &Reader,
    layout: &Layout,
    index: usize,
    diagnostics: &mut Diagnostics,
) -> Option<Program> {
    let keys = ProgramKeys::read(table, diagnostics)?;
    let program_name = layout.name.as_ref()?;
    let node = Program {
        cluster: (layout.count > 1).then(|| program_name.clone()),
        ports: layout.ports_of(index),
        is_awaited: keys.wait.unwrap_or(keys.ready.is_some() || keys.setup.is_some()),
        ready: keys.ready,
        setup: keys.setup.map_or_default(|list| list.0),
        roles: keys.roles.map_or_default(|named| named.0),
        // An invalid command was reported; the node stays, so that references to it are not reported too.
        ..keys.process.0.into_program(
            layout.node(index),
            keys.command.unwrap_or(CommandLine(Vec::new())),
        )
    };
    let is_pod = false;
    action::check(&node, is_pod, table, diagnostics);
    Some(node)
}

/// Reports that `key` refers to a `name` that is not among `known`. `what` is the noun for the message, such as "port".
pub fn unknown_name(
    table: &Reader,
    key: &str,
    (what, name): (&str, &str),
    known: &[&str],
    diagnostics: &mut Diagnostics,
) {
    let help = match what {
        _ if !known.is_empty() => one_of(name, known.iter().copied()),
        "port" => format!("declare it in [[program]]: `ports = [\"{name}\"]`"),
        "role" => {
            format!(
                "declare it in [[program]], or beside `url`: `roles.{name} = {{ request = \"...\", that = \"...\" }}`"
            )
        }
        _ => "declare it with [[program]]".to_owned(),
    };
    table
        .invalid(
            key,
            "F0507",
            format!("no {what} is named `{}`", name.escape_debug()),
            diagnostics,
        )
        .label("refers to nothing")
        .help(help);
}

/// Checks a key that the user chose against the rules for names.
fn key_as_name(field: &Field<'_>, entry: &crate::Entry, diagnostics: &mut Diagnostics) -> Option<String> {
    let node = Node {
        place: entry.key_place.clone(),
        value: crate::Value::Text {
            text: entry.key.clone(),
            start: None,
        },
    };
    String::from_value(
        &Field {
            kind: Kind::Name,
            node: &node,
            ..*field
        },
        diagnostics,
    )
}

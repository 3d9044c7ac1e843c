//! Fills in what differs between the nodes of a program: `{{ node }}`, `{{ index }}`, `{{ host }}`, its `vars`, and the names of ports.
//!
//! This happens before the table's strings are parsed, so these values work in commands, files, conditions and requests of any
//! protocol. A condition names them without braces. Other placeholders are left for the trial.
//!
//! For example, in the second node of the cluster `etcd`, `{{ node }}` becomes `etcd-1`. If `peer` is its second port,
//! `{{ port.peer }}` becomes `{{ port.etcd-1.peer }}`, which gets its number when the trial starts.

use core::net::Ipv4Addr;

use super::layout::{Layout, Variable, address_of, key_of_port, node_address};
use super::{Port, Program, Service, fill};
use crate::diagnose::Diagnostics;
use crate::keys::Reader;

/// The most bytes that variables may add to the table of one node.
const MAX_EXPANSION_BYTES: usize = 1 << 20;

/// The table of `layout` as node `index` sees it, without the keys of the layout, and whether it uses the address of a node.
pub(super) fn for_program(
    table: &Reader,
    layout: &Layout,
    index: usize,
    layouts: &[Layout],
    diagnostics: &mut Diagnostics,
) -> (Reader, bool) {
    let mut expansion = Expansion {
        layout,
        index,
        layouts,
        added_bytes: 0,
        uses_host: false,
    };
    let mut lookup = |name: &str| expansion.value_of(name);
    let expanded = table.map_entries(|entry| {
        if Layout::SECTION.keys.iter().any(|key| key.name == entry.key) {
            return false;
        }
        fill::templates(&mut entry.node, &mut lookup);
        if ["ready", "setup", "roles"].contains(&entry.key.as_str()) {
            fill::conditions(&mut entry.node, &mut lookup);
        }
        true
    });

    if expansion.added_bytes > MAX_EXPANSION_BYTES {
        let message = "the variables expand to more than 1 MiB per node";
        table
            .invalid("vars", "F0205", message, diagnostics)
            .label("too long")
            .help("generate large files with `init`");
    }
    (expanded, expansion.uses_host)
}

/// The values of node `index` of `layout`, and what its table has used of them.
struct Expansion<'a> {
    layout: &'a Layout,
    index: usize,
    /// Those of all programs.
    layouts: &'a [Layout],
    /// The length of all values of variables so far.
    added_bytes: usize,
    /// Whether a value was the address of a node.
    uses_host: bool,
}

impl Expansion<'_> {
    fn value_of(&mut self, name: &str) -> Option<String> {
        match self.layout.vars().iter().find(|(known, _)| known == name) {
            // Stop growing; the caller reports the excess.
            Some(_) if self.added_bytes > MAX_EXPANSION_BYTES => Some(String::new()),
            Some((_, variable)) => {
                let text = self.variable(variable);
                self.added_bytes += text.len();
                Some(text)
            }
            // A bare `{{ port }}` already means the node's own first port, and is left for the trial.
            None if name == "port" => None,
            None => self.built_in(name, self.layout, self.index),
        }
    }

    fn variable(&mut self, variable: &Variable) -> String {
        let Self {
            layout,
            index,
            layouts,
            ..
        } = *self;
        match variable {
            Variable::PerNode(values) => {
                let text = values.get(index).or(values.last()).map_or("", String::as_str);
                fill::template(text, |name| self.built_in(name, layout, index))
            }
            Variable::Nodes(list) => {
                let listed = layouts
                    .iter()
                    .find(|other| other.name == list.of)
                    .unwrap_or(layout);
                let items = (0..listed.count)
                    .filter(|other| !list.others || listed.node(*other) != layout.node(index))
                    .map(|other| fill::template(&list.each, |name| self.built_in(name, listed, other)));
                items.collect::<Vec<_>>().join(&list.join)
            }
        }
    }

    /// The value of a built-in placeholder for node `index` of `layout`, which in a list of nodes is another node.
    fn built_in(&mut self, name: &str, layout: &Layout, index: usize) -> Option<String> {
        match (name, name.split_once('.')) {
            ("node", _) => Some(layout.node(index)),
            ("index", _) => Some(index.to_string()),
            ("host", _) => self.host(&layout.node(index)),
            ("port", _) => Some(port_placeholder(&layout.node(index))),
            (_, Some(("host", node))) => self.host(node),
            // The name of one of the node's own ports takes precedence over that of a program.
            (_, Some(("port", port))) => match layout.port_key(index, Some(port)) {
                Some(key) => Some(port_placeholder(&key)),
                None => program_port(name, self.layouts),
            },
            _ => None,
        }
    }

    fn host(&mut self, node: &str) -> Option<String> {
        let address = address_of(node, self.layouts)?;
        self.uses_host = true;
        Some(Ipv4Addr::from(address).to_string())
    }
}

/// What stands for a port until the trial gives it a number.
fn port_placeholder(key: &str) -> String {
    format!("{{{{ port.{key} }}}}")
}

/// The value of `port.PROGRAM`, `port.PROGRAM.NAME` or `port.NODE.NAME`.
fn program_port(name: &str, layouts: &[Layout]) -> Option<String> {
    let path = name.strip_prefix("port.")?;
    let key = key_of_port(path, layouts)?;
    // A placeholder that already names the key stays as written.
    (key != path).then(|| port_placeholder(&key))
}

/// `table` with the values of `node` filled into `keys`. This is for tables other than the node's own, which know no `vars`.
pub(crate) fn for_node(table: &Reader, keys: &[&str], node: &Program, service: &Service) -> Reader {
    let host = |node: &Program| match &node.url {
        Some(url) => Some(url.host.clone()),
        // The name of a Compose service is a host name for this node only if the service has no other container.
        None if service.has_containers() => {
            let services = &service.compose.as_ref()?.services;
            let compose_service = services.get(service.nodes().position(|other| other.name == node.name)?)?;
            let replicas = services.iter().filter(|other| *other == compose_service).count();
            (replicas == 1).then(|| compose_service.clone())
        }
        None if service.node_needing_own_host().is_none() => Some("127.0.0.1".to_owned()),
        None => {
            let index = service.nodes().position(|other| other.name == node.name)?;
            Some(Ipv4Addr::from(node_address(index)).to_string())
        }
    };
    let container_port = |port: &Port| match port.fixed {
        Some(number) if service.has_containers() => Some(number.to_string()),
        _ => None,
    };
    let first_port = |node: &Program| match &node.url {
        Some(url) => Some(url.port.to_string()),
        None => container_port(node.ports.first()?),
    };
    let named_port = |node: &Program, name: &str| {
        let port = node.ports.iter().find(|port| port.name == name)?;
        container_port(port).or_else(|| Some(port_placeholder(&port.key)))
    };

    let other_node = |name: &str| service.nodes_of(name).first().copied();
    let mut lookup = |name: &str| match name.split('.').collect::<Vec<_>>()[..] {
        ["node"] => Some(node.name.clone()),
        ["index"] => {
            let index = service
                .nodes_of(node.group())
                .iter()
                .position(|peer| peer.name == node.name);
            index.map(|index| index.to_string())
        }
        ["host"] => host(node),
        ["host", owner] => host(other_node(owner)?),
        ["port"] => first_port(node),
        // The name of a node takes precedence over that of one of this node's ports.
        ["port", name] => other_node(name).map_or_else(|| named_port(node, name), first_port),
        ["port", owner, name] => named_port(other_node(owner)?, name),
        _ => None,
    };

    table.map_entries(|entry| {
        if keys.contains(&entry.key.as_str()) {
            fill::templates(&mut entry.node, &mut lookup);
            fill::conditions(&mut entry.node, &mut lookup);
        }
        true
    })
}

/// `[target]`, with its references to the ports of programs resolved.
pub(super) fn resolve_ports(table: &Reader, layouts: &[Layout]) -> Reader {
    table.map_entries(|entry| {
        fill::templates(&mut entry.node, &mut |name| program_port(name, layouts));
        true
    })
}

#[cfg(test)]
mod tests {
    use crate::{Format, parse};

    #[test]
    fn a_condition_names_the_values_of_its_node_without_braces() {
        let text = r#"
            version = 1
            name = "x"
            phases.measure = "1s"
            target.program = "db"
            load = [{ name = "get", rate = "1/s", request = "/" }]
            [[program]]
            name = "db"
            count = 2
            ports = ["client", "peer"]
            vars = { zone = ["a", "it's"], status = "x" }
            command = ["db", "{{ port }}", "{{ port.peer }}", "{{ status }}"]
            ready = { request = "/", that = "status == 200 && header('node') == zone" }
            roles.leader = { request = "/node", that = "body == node || body == index || body == port.peer" }
        "#;
        let experiment = parse(text, &Format::default()).unwrap();
        let node = &experiment.service().unwrap().programs[1];
        let conditions = [node.ready.as_ref().unwrap(), &node.roles[0].1]
            .map(|action| action.that.as_ref().unwrap().text());
        assert_eq!(
            conditions,
            [
                r"status == 200 && header('node') == 'it\'s'",
                "body == 'db-1' || body == 1 || body == port.db-1.peer"
            ]
        );
    }
}

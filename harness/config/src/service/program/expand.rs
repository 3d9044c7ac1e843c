//! Fills in what differs between the nodes of a program: `{{ node }}`, `{{ index }}`, `{{ host }}`, its `vars`, and the names of ports.
//!
//! This happens before the table's strings are parsed, so these values work in commands, files, conditions and requests of any
//! protocol. A condition names them without braces. Other placeholders are left for the trial.
//!
//! For example, in the second node of the cluster `etcd`, `{{ node }}` becomes `etcd-1`. If `peer` is its second port,
//! `{{ port.peer }}` becomes `{{ port.etcd-1.peer }}`, which gets its number when the trial starts.

use std::cell::Cell;

use serde_json::json;
use tally_request::Check;

use super::action::Named;
use super::{Port, Ports, Program, Service, unknown_name};
use crate::diagnose::Diagnostics;
use crate::document::{Node, Value};
use crate::keys;
use crate::keys::{CustomKind, Field, FromValue, Kind, Reader};

/// The most bytes that variables may add to the table of one node.
const MAX_EXPANSION_BYTES: usize = 1 << 20;
/// Placeholders that a variable must not hide.
const BUILT_IN: &[&str] = &["node", "index", "host", "port", "folder", "env"];

const VARS: Kind = Kind::Custom(&CustomKind {
    example: "{ peers = { each = \"127.0.0.1:{{ port }}\" } }",
    words: &[],
    tables: &[NodeList::SECTION],
    schema: |tables| {
        let text = json!({ "type": "string" });
        json!({ "type": "object", "additionalProperties": { "oneOf": [text, { "type": "array", "items": text }, tables[0]] } })
    },
});

keys! {
    pub(crate) struct Layout in "[[program]]" {
        /// The name that faults and `{{ port.NAME }}` use.
        name: Option<String> = Kind::Name, required;
        /// How many nodes to start. Several form a [cluster](../guides/clusters.md), and are named `NAME-0`, `NAME-1` and so on.
        count: usize = Kind::integer(1, 64), default 1;
        /// The names of each node's ports, `["client", "peer"]`, or fixed ports: `{ sql = 5432 }`. `{{ port }}` is the first.
        ports: Ports;
        /// Values for `{{ NAME }}` in this table: a string, a list with one string per node whose last one repeats, or a list of
        /// nodes: `vars.peers = { each = "{{ node }}=127.0.0.1:{{ port.peer }}" }`.
        vars: Option<Named<Variable>> = VARS;
    }

    pub(crate) struct NodeList in "a list of nodes" {
        /// The text for each node, with that node's `{{ node }}`, `{{ index }}` and ports.
        each: String;
        /// The separator.
        join: String, default ",";
        /// The program whose nodes are listed. Default: this one.
        of: Option<String> = Kind::Name;
        /// Leave out the node that gets the list.
        others: bool, default false;
    }
}

/// An entry of `vars`: a value for each node, or a list that is built from the nodes of a program.
pub(crate) enum Variable {
    PerNode(Vec<String>),
    Nodes(NodeList),
}

impl FromValue for Variable {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        Some(match field.node.value {
            Value::Table(_) => Self::Nodes(NodeList::from_value(field, diagnostics)?),
            Value::Array(_) => Self::PerNode(Vec::from_value(field, diagnostics)?),
            _ => Self::PerNode(vec![String::from_value(field, diagnostics)?]),
        })
    }
}

impl Layout {
    fn name(&self) -> &str {
        self.name.as_deref().unwrap_or_default()
    }

    fn vars(&self) -> &[(String, Variable)] {
        self.vars.as_ref().map_or(&[], |named| &named.0)
    }

    /// The name of the node with this index.
    pub(super) fn node(&self, index: usize) -> String {
        match self.count {
            1 => self.name().to_owned(),
            _ => format!("{}-{index}", self.name()),
        }
    }

    pub(super) fn ports_of(&self, index: usize) -> Vec<Port> {
        let with_key = |port: &Port| {
            Some(Port {
                key: self.port_key(index, Some(&port.name))?,
                ..port.clone()
            })
        };
        // One port beyond the limit is enough for the caller to report that there are too many.
        self.ports
            .0
            .iter()
            .take(super::MAX_PORTS + 1)
            .filter_map(with_key)
            .collect()
    }

    /// The key of a port of node `index`: `NODE` for its first port, `NODE.NAME` for the others, and none for an
    /// unknown name.
    fn port_key(&self, index: usize, name: Option<&str>) -> Option<String> {
        let node = self.node(index);
        let Some(name) = name else { return Some(node) };
        let position = self.ports.0.iter().position(|port| port.name == name)?;
        Some(if position == 0 {
            node
        } else {
            format!("{node}.{name}")
        })
    }

    /// Reports `vars` that hide a built-in placeholder, or that list the nodes of an unknown program.
    pub(super) fn check(&self, table: &Reader, layouts: &[Self], diagnostics: &mut Diagnostics) {
        let programs: Vec<&str> = layouts.iter().map(Self::name).collect();
        for (name, variable) in self.vars() {
            if BUILT_IN.contains(&name.as_str()) {
                table
                    .invalid(
                        "vars",
                        "F0301",
                        format!("`{name}` is a built-in placeholder"),
                        diagnostics,
                    )
                    .label("here")
                    .help("choose another name");
            }
            if let Variable::Nodes(NodeList { of: Some(of), .. }) = variable
                && !programs.contains(&of.as_str())
            {
                unknown_name(table, "vars", ("program", of), &programs, diagnostics);
            }
        }
    }

    /// The table as node `index` sees it, without the keys of this struct, and whether it uses the address of a node.
    pub(super) fn expand(
        &self,
        table: &Reader,
        index: usize,
        layouts: &[Self],
        diagnostics: &mut Diagnostics,
    ) -> (Reader, bool) {
        let added_bytes = Cell::new(0);
        let uses_host = Cell::new(false);
        let lookup = |name: &str| match self.vars().iter().find(|(known, _)| known == name) {
            // Stop growing; the excess is reported below.
            Some(_) if added_bytes.get() > MAX_EXPANSION_BYTES => Some(String::new()),
            Some((_, variable)) => {
                let text = self.value_of(variable, index, layouts, &uses_host);
                added_bytes.set(added_bytes.get() + text.len());
                Some(text)
            }
            // A bare `{{ port }}` already means the node's own first port, and is left for the trial.
            None if name == "port" => None,
            None => self.built_in(name, index, layouts, &uses_host),
        };

        let expanded = table.map_entries(|entry| {
            let is_layout_key = Self::SECTION.keys.iter().any(|key| key.name == entry.key);
            if !is_layout_key {
                rewrite(&mut entry.node, &lookup);
            }
            if ["ready", "setup", "roles"].contains(&entry.key.as_str()) {
                rewrite_conditions(&mut entry.node, &lookup);
            }
            // Returning false drops the entry.
            !is_layout_key
        });

        if added_bytes.get() > MAX_EXPANSION_BYTES {
            table
                .invalid(
                    "vars",
                    "F0205",
                    "the variables expand to more than 1 MiB per node",
                    diagnostics,
                )
                .label("too long")
                .help("generate large files with `init`");
        }
        (expanded, uses_host.get())
    }

    /// The text of `variable` for node `index`. Sets `uses_host` if it contains the address of a node.
    fn value_of(
        &self,
        variable: &Variable,
        index: usize,
        layouts: &[Self],
        uses_host: &Cell<bool>,
    ) -> String {
        match variable {
            Variable::PerNode(values) => {
                let text = values.get(index).or(values.last()).map_or("", String::as_str);
                substitute(text, &|name| self.built_in(name, index, layouts, uses_host))
            }
            Variable::Nodes(list) => {
                let listed_program = layouts.iter().find(|other| other.name == list.of).unwrap_or(self);
                let listed = (0..listed_program.count)
                    .filter(|other| !list.others || listed_program.node(*other) != self.node(index));
                let items = listed.map(|other| {
                    substitute(&list.each, &|name| {
                        listed_program.built_in(name, other, layouts, uses_host)
                    })
                });
                items.collect::<Vec<_>>().join(&list.join)
            }
        }
    }

    /// The value of a built-in placeholder for node `index`. A port becomes `{{ port.KEY }}`, which the trial fills in.
    /// Sets `uses_host` if the value is the address of a node.
    fn built_in(&self, name: &str, index: usize, layouts: &[Self], uses_host: &Cell<bool>) -> Option<String> {
        let host = |node: &str| address_of(node, layouts).inspect(|_| uses_host.set(true));
        if let Some(node) = name.strip_prefix("host.") {
            return host(node);
        }
        match name {
            "host" => host(&self.node(index)),
            "node" => Some(self.node(index)),
            "index" => Some(index.to_string()),
            "port" => Some(port_placeholder(self.node(index))),
            _ => self
                .port_key(index, Some(name.strip_prefix("port.")?))
                .map(port_placeholder)
                .or_else(|| resolve_program_port(name, layouts)),
        }
    }
}

/// The IPv4 address, within Tally's namespaces, of the node with this index among all programs. RFC 2544 reserves the range for tests.
pub const fn node_address(index: usize) -> [u8; 4] {
    [198, 18, 0, (index + 1) as u8]
}

/// The address of the node with this name. A cluster stands for its first node.
fn address_of(name: &str, layouts: &[Layout]) -> Option<String> {
    let nodes = layouts
        .iter()
        .flat_map(|layout| (0..layout.count).map(move |index| (layout, index)));
    let index = nodes
        .take(super::MAX_NODES)
        .position(|(layout, index)| layout.name() == name || layout.node(index) == name)?;
    Some(node_address(index).map(|octet| octet.to_string()).join("."))
}

fn port_placeholder(key: String) -> String {
    format!("{{{{ port.{key} }}}}")
}

/// Rewrites `port.PROGRAM`, `port.PROGRAM.NAME` and `port.NODE.NAME` to the port's key. A cluster stands for its first node.
fn resolve_program_port(name: &str, layouts: &[Layout]) -> Option<String> {
    let path = name.strip_prefix("port.")?;
    let (owner, port) = path
        .split_once('.')
        .map_or((path, None), |(owner, port)| (owner, Some(port)));
    let key = layouts
        .iter()
        .filter(|layout| owner.starts_with(layout.name()))
        .find_map(|layout| {
            let index =
                (0..layout.count).find(|index| layout.name() == owner || layout.node(*index) == owner)?;
            layout.port_key(index, port)
        });
    // A placeholder that already names the key stays as written.
    key.filter(|key| key != path).map(port_placeholder)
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
            Some(node_address(index).map(|octet| octet.to_string()).join("."))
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
        container_port(port).or_else(|| Some(port_placeholder(port.key.clone())))
    };

    let other_node = |name: &str| service.nodes_of(name).first().copied();
    let lookup = |name: &str| match name.split('.').collect::<Vec<_>>()[..] {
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
            rewrite(&mut entry.node, &lookup);
            rewrite_conditions(&mut entry.node, &lookup);
        }
        true
    })
}

/// `[target]`, with its references to the ports of programs resolved.
pub(super) fn resolve_ports(table: &Reader, layouts: &[Layout]) -> Reader {
    table.map_entries(|entry| {
        rewrite(&mut entry.node, &|name| resolve_program_port(name, layouts));
        true
    })
}

/// Substitutes in every string. An element of a list that becomes empty is removed, so that a flag can be given to some nodes only.
fn rewrite(node: &mut Node, lookup: &dyn Fn(&str) -> Option<String>) {
    match &mut node.value {
        Value::Text { text, start } => {
            let changed = substitute(text, lookup);
            if changed != *text {
                *text = changed;
                // Offsets in the new text no longer match the file.
                *start = None;
            }
        }
        Value::Array(items) => items.retain_mut(|item| {
            let was_empty = item.text() == Some("");
            rewrite(item, lookup);
            was_empty || item.text() != Some("")
        }),
        Value::Table(entries) => {
            for entry in entries {
                rewrite(&mut entry.node, lookup);
            }
        }
        _ => {}
    }
}

/// Substitutes in the condition of every probe and setup step.
fn rewrite_conditions(node: &mut Node, lookup: &dyn Fn(&str) -> Option<String>) {
    match &mut node.value {
        Value::Array(items) => {
            for item in items {
                rewrite_conditions(item, lookup);
            }
        }
        Value::Table(entries) => {
            let is_call = |key: &str| ["request", "http", "command"].contains(&key);
            let is_action = entries.iter().any(|entry| is_call(&entry.key));
            for entry in entries {
                if !is_action {
                    rewrite_conditions(&mut entry.node, lookup);
                } else if let ("that", Value::Text { text, start }) =
                    (entry.key.as_str(), &mut entry.node.value)
                {
                    let changed = substitute_names(text, lookup);
                    if changed != *text {
                        *text = changed;
                        // Offsets in the new text no longer match the file.
                        *start = None;
                    }
                }
            }
        }
        _ => {}
    }
}

/// Replaces the names that `lookup` knows in a condition, outside its strings.
fn substitute_names(condition: &str, lookup: &dyn Fn(&str) -> Option<String>) -> String {
    let is_name_char = |c: char| c.is_alphanumeric() || "_.-".contains(c);
    let mut out = String::new();
    let mut rest = condition;
    while let Some(first) = rest.chars().next() {
        // The next token is a quoted string, a name, or any other single character.
        let length = match first {
            '\'' | '"' => string_length(rest, first),
            _ => rest
                .find(|c| !is_name_char(c))
                .unwrap_or(rest.len())
                .max(first.len_utf8()),
        };
        let token = &rest[..length];
        let is_name =
            Check::is_variable_name(token) || token.starts_with("port.") || token.starts_with("host.");
        let replacement = if is_name { lookup(token) } else { None };
        match replacement {
            // The index is a number, so it gets no quotes.
            Some(found) if token == "index" => out.push_str(&found),
            Some(found) => out.push_str(&operand(&found)),
            None => out.push_str(token),
        }
        rest = &rest[length..];
    }
    out
}

/// The length of the string that `text` begins with, with its quotes.
fn string_length(text: &str, quote: char) -> usize {
    let mut is_escaped = false;
    let end = text[1..].find(|c: char| {
        let is_end = c == quote && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        is_end
    });
    end.map_or(text.len(), |content_length| content_length + 2 * quote.len_utf8())
}

/// Writes a value in the syntax of conditions. A lone placeholder without a filter, `{{ port.db }}`, becomes `port.db`;
/// anything else becomes a quoted string.
fn operand(value: &str) -> String {
    let inside = value.strip_prefix("{{").and_then(|rest| rest.strip_suffix("}}"));
    match inside.filter(|name| !name.contains(['{', '|'])) {
        Some(name) => name.trim().to_owned(),
        None => format!("'{}'", value.replace('\\', "\\\\").replace('\'', "\\'")),
    }
}

/// Replaces the placeholders that `lookup` knows.
fn substitute(mut text: &str, lookup: &dyn Fn(&str) -> Option<String>) -> String {
    let mut out = String::new();
    while let Some((before, rest)) = text.split_once("{{")
        && let Some((inside, after)) = rest.split_once("}}")
    {
        match lookup(inside.trim()) {
            Some(found) => out.extend([before, &found]),
            None => out.extend([before, "{{", inside, "}}"]),
        }
        text = after;
    }
    out + text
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

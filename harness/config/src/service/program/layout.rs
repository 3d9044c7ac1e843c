//! The layout of a `[[program]]`: how many nodes it has, their names, ports and addresses, and the `vars` that differ between them.

use serde_json::json;

use super::action::Named;
use super::{Port, Ports, unknown_name};
use crate::diagnose::Diagnostics;
use crate::document::Value;
use crate::keys;
use crate::keys::{CustomKind, Field, FromValue, Kind, Reader};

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

    pub(super) fn vars(&self) -> &[(String, Variable)] {
        self.vars.as_ref().map_or(&[], |named| &named.0)
    }

    /// The name of the node with this index.
    pub(super) fn node(&self, index: usize) -> String {
        match self.count {
            1 => self.name().to_owned(),
            _ => format!("{}-{index}", self.name()),
        }
    }

    /// Whether `name` is that of node `index`, or of its program.
    fn is_called(&self, index: usize, name: &str) -> bool {
        self.name() == name || self.node(index) == name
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
    pub(super) fn port_key(&self, index: usize, name: Option<&str>) -> Option<String> {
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
}

/// The IPv4 address, within Tally's namespaces, of the node with this index among all programs. RFC 2544 reserves the range for tests.
pub const fn node_address(index: usize) -> [u8; 4] {
    [198, 18, 0, (index + 1) as u8]
}

/// The address of the node with this name. A cluster stands for its first node.
pub(super) fn address_of(name: &str, layouts: &[Layout]) -> Option<[u8; 4]> {
    let nodes = layouts
        .iter()
        .flat_map(|layout| (0..layout.count).map(move |index| (layout, index)));
    nodes
        .take(super::MAX_NODES)
        .position(|(layout, index)| layout.is_called(index, name))
        .map(node_address)
}

/// The key of the port `PROGRAM`, `PROGRAM.NAME` or `NODE.NAME`. A cluster stands for its first node.
pub(super) fn key_of_port(path: &str, layouts: &[Layout]) -> Option<String> {
    let (owner, port) = path
        .split_once('.')
        .map_or((path, None), |(owner, port)| (owner, Some(port)));
    layouts
        .iter()
        .filter(|layout| owner.starts_with(layout.name()))
        .find_map(|layout| {
            let index = (0..layout.count).find(|index| layout.is_called(*index, owner))?;
            layout.port_key(index, port)
        })
}

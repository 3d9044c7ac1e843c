//! Named ports, and the references to them in `{{ port.NAME }}`.

use serde::{Deserialize, Serialize};
use serde_json::json;
use tally_request::Name;

use super::action::Named;
use super::{Program, unknown_name};
use crate::diagnose::Diagnostics;
use crate::document::Value;
use crate::keys::{CustomKind, Field, FromValue, Kind, Reader};

/// A port of a node or a dependency.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Port {
    /// Its name within its program: `peer`. Empty for the only port of a program that names none.
    pub name: String,
    /// Its name within the experiment: `etcd-0` for a node's first port, `etcd-0.peer` for the others.
    pub key: String,
    /// Its number, unless Tally chooses one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fixed: Option<u16>,
}

impl Port {
    /// Whether this is its name or its number.
    pub fn is_called(&self, text: &str) -> bool {
        self.name == text || self.fixed.is_some_and(|number| text.parse() == Ok(number))
    }
}

/// The name or the number of a port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortName(String);

impl std::ops::Deref for PortName {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl FromValue for PortName {
    const KIND: Kind = Kind::Custom(&CustomKind {
        example: "\"client\"",
        words: &[],
        tables: &[],
        schema: |_| json!({ "type": ["string", "integer"] }),
    });

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        Some(Self(match field.node.value {
            Value::Integer(_) => u16::from_value(
                &Field {
                    kind: PortNumber::KIND,
                    ..*field
                },
                diagnostics,
            )?
            .to_string(),
            _ => field.text(diagnostics)?.to_owned(),
        }))
    }
}

/// One [`PortName`], or a list of them.
#[derive(Debug)]
pub struct PortNames(pub Vec<PortName>);

impl FromValue for PortNames {
    const KIND: Kind = Kind::Custom(&CustomKind {
        example: "[\"peer\"]",
        words: &[],
        tables: &[],
        schema: |_| json!({ "type": ["array", "string", "integer"], "items": { "type": ["string", "integer"] } }),
    });

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let items = match &field.node.value {
            Value::Array(items) => items,
            _ => std::slice::from_ref(field.node),
        };
        Some(Self(
            items
                .iter()
                .filter_map(|item| PortName::from_value(&field.element(item), diagnostics))
                .collect(),
        ))
    }
}

/// A list of names, or a table of names and numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ports(pub Vec<Port>);

fn fixed_schema(_: &[serde_json::Value]) -> serde_json::Value {
    json!({ "type": "object", "additionalProperties": { "type": "integer", "minimum": 1, "maximum": 65_535 } })
}

pub(crate) const FIXED_PORTS: Kind = Kind::Custom(&CustomKind {
    example: "{ db = 5432 }",
    words: &[],
    tables: &[],
    schema: fixed_schema,
});

struct PortNumber(u16);

impl FromValue for PortNumber {
    const KIND: Kind = Kind::integer(1, 65_535);

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        u16::from_value(field, diagnostics).map(Self)
    }
}

impl FromValue for Ports {
    const KIND: Kind = Kind::Custom(&CustomKind {
        example: "[\"client\", \"peer\"]",
        words: &[],
        tables: &[],
        schema: |_| json!({ "oneOf": [{ "type": "array", "items": { "type": "string" } }, fixed_schema(&[])] }),
    });
    const REQUIRED: bool = false;

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let port = |name: String, fixed| Port {
            key: name.clone(),
            name,
            fixed,
        };
        // Only `ports` may list bare names. `dependencies` already run, so their numbers must be given.
        let is_name_list = matches!(field.node.value, Value::Array(_)) && field.name == "ports";
        let ports: Vec<Port> = if is_name_list {
            let names = Vec::from_value(
                &Field {
                    kind: Kind::Names,
                    ..*field
                },
                diagnostics,
            )?;
            names.into_iter().map(|name| port(name, None)).collect()
        } else {
            let named = Named::from_value(field, diagnostics)?.0.into_iter();
            named
                .map(|(name, PortNumber(number))| port(name, Some(number)))
                .collect()
        };
        let mut seen = std::collections::BTreeSet::new();
        if let Some(duplicate) = ports.iter().find(|port| !seen.insert(port.name.clone())) {
            diagnostics.report_duplicate_name(&field.node.place, "port", &duplicate.name);
        }
        Some(Self(ports))
    }

    fn absent() -> Option<Self> {
        Some(Self::default())
    }
}

/// Reports `{{ port.NAME }}` that nothing declares. A single program without `ports` gets a spare port for it instead, unless
/// NAME is a misspelled program.
pub(super) fn check_references(
    table: &Reader,
    program: &Program,
    nodes: &[Program],
    dependencies: &[Port],
    diagnostics: &mut Diagnostics,
) {
    // A node's first port is skipped here, because the node's name refers to it.
    let ports = nodes
        .iter()
        .flat_map(|node| node.ports.iter().skip(1))
        .chain(dependencies);
    let known: Vec<&str> = (program.ports.iter().map(|port| port.name.as_str()))
        .chain(nodes.iter().map(|node| node.name.as_str()))
        .chain(ports.map(|port| port.key.as_str()))
        .collect();

    let mut reported = std::collections::BTreeSet::new();
    for (key, template) in program.templates_by_key() {
        for name in template.names() {
            let Name::Port(Some(name)) = name else { continue };
            if known.contains(&name.as_str()) || !reported.insert(name) {
                continue;
            }
            // A name such as `etcd-9` or `etcd.typo` was probably meant as a port of `etcd`, not as a spare one.
            let is_likely_owner = |node: &Program| {
                (node.cluster.is_some() || !node.ports.is_empty()) && name.starts_with(node.group())
            };
            if let Some(meant) = nodes.iter().find(|node| is_typo(name, node.group())) {
                table
                    .invalid(
                        key,
                        "F0460",
                        format!("no program is named `{}`", name.escape_debug()),
                        diagnostics,
                    )
                    .label("here")
                    .help(format!(
                        "did you mean `port.{}`? For a spare port, choose a more distinct name",
                        meant.group()
                    ));
            } else if !program.ports.is_empty() || nodes.iter().any(is_likely_owner) {
                unknown_name(table, key, ("port", name), &known, diagnostics);
            } else if program.cluster.is_some() {
                // A cluster gets no spare ports. Without known names, the help says how to declare one.
                unknown_name(table, key, ("port", name), &[], diagnostics);
            }
        }
    }
}

/// Whether `written` looks like a misspelling of `program`. Short names (`db` and `lb`) and names that differ only in
/// digits (`redis2` and `redis`) are taken to be similar on purpose.
fn is_typo(written: &str, program: &str) -> bool {
    let without_digits = |name: &str| name.replace(|c: char| c.is_ascii_digit(), "");
    program.len() >= 4
        && without_digits(written) != without_digits(program)
        && strsim::damerau_levenshtein(&written.to_lowercase(), program) <= 1
}

//! Readiness probes, role probes and setup steps: a request to a node or a command beside it, and a condition on the result.

use serde::{Deserialize, Serialize};
use serde_json::json;
use tally_request::{Check, Request, Template};

use super::{Program, key_as_name, unknown_name};
use crate::diagnose::Diagnostics;
use crate::document::{Node, Value};
use crate::keys;
use crate::keys::{CustomKind, Field, FromValue, Kind, Reader};
use crate::service::CommandLine;
use crate::service::variables::report_parse_error;

/// A probe or a setup step of a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeAction {
    /// What is sent or run.
    #[serde(flatten)]
    pub call: NodeCall,
    /// The name of the port that a request goes to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<String>,
    /// The condition on the response, or on the output of a command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub that: Option<Check>,
    /// The nodes that a setup step runs on; none for the first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<SetupNodes>,
    /// Whether a setup step is repeated until it succeeds.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub wait: bool,
    /// The pod label with which a Kubernetes operator marks the holder of the role that this probe tests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
}

/// How a node is addressed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeCall {
    /// In the protocol of the target, with its credentials.
    Request(Request),
    /// In plain HTTP/1.1.
    Http(Request),
    /// By a program and its arguments.
    Command(Vec<Template>),
    /// By a label of its pod, `KEY=VALUE`.
    Label(String),
}

/// The nodes that a setup step runs on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SetupNodes {
    /// Every node.
    All,
    /// Those that have this role.
    Role(String),
}

keys! {
    struct ActionKeys in "a probe or setup step" {
        /// A request in the protocol of the target, with its headers and credentials.
        request: Option<Request>;
        /// A plain HTTP request, whatever the target speaks: `GET /healthz`.
        http: Option<(String, Node)>;
        /// A program and its arguments, run as the node's user. It must exit with 0.
        command: Option<CommandLine>;
        /// roles of `pods`: a label that the pod must have, `role=primary`. Beside a probe, it becomes a second role, `NAME-label`.
        label: Option<String>;
        /// The headers of the request.
        headers: Vec<(String, Template)> = Kind::Headers;
        /// The body of the request.
        body: Option<Template>;
        /// The name of the port that the request goes to. Default: the one that receives the load, or else the first.
        port: Option<String> = Kind::Name;
        /// A condition on the response. For a command, `body` is its output. Default: any success.
        that: Option<Check>;
        /// setup: the nodes that the step runs on: `first`, `all`, or a role. Default: `first`.
        on: Option<String> = Kind::Name;
        /// setup: repeat the step until it succeeds and `that` holds, for at most `ready_timeout`.
        wait: bool, default false;
    }
}

fn command_schema() -> serde_json::Value {
    json!({ "type": "array", "items": { "type": "string" } })
}

fn action_schema(tables: &[serde_json::Value]) -> serde_json::Value {
    json!({ "oneOf": [{ "type": "string" }, command_schema(), tables[0]] })
}

const ACTION: CustomKind = CustomKind {
    example: "\"GET /health\"",
    words: &[],
    tables: &[ActionKeys::SECTION],
    schema: action_schema,
};
pub(crate) const STEPS: Kind = Kind::Custom(&CustomKind {
    example: "[\"PUT /tables/orders\"]",
    schema: |tables| json!({ "type": "array", "items": action_schema(tables) }),
    ..ACTION
});
pub(crate) const ROLES: Kind = Kind::Custom(&CustomKind {
    example: "{ leader = \"GET /leader\" }",
    schema: |tables| json!({ "type": "object", "additionalProperties": action_schema(tables) }),
    ..ACTION
});
pub(super) const COMMANDS: Kind = Kind::Custom(&CustomKind {
    example: "[[\"initdb\", \"{{ folder }}/data\"]]",
    words: &[],
    tables: &[],
    schema: |_| json!({ "type": "array", "items": command_schema() }),
});

impl FromValue for NodeAction {
    const KIND: Kind = Kind::Custom(&ACTION);

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let call = match field.node.value {
            Value::Table(_) => {
                return from_table(&field.table(ActionKeys::SECTION, diagnostics)?, diagnostics);
            }
            Value::Array(_) => NodeCall::Command(CommandLine::from_value(field, diagnostics)?.0),
            _ => NodeCall::Request(Request::from_value(field, diagnostics)?),
        };
        Some(Self {
            call,
            port: None,
            that: None,
            on: None,
            wait: false,
            label: None,
        })
    }
}

fn from_table(table: &Reader, diagnostics: &mut Diagnostics) -> Option<NodeAction> {
    let mut table = table.clone();
    // Only `request` uses the target's protocol. For other calls, the table is parsed as for HTTP.
    if !table.has("request") {
        table.scheme = None;
    }
    let keys = ActionKeys::read(&table, diagnostics)?;

    let call_count = ["request", "http", "command"]
        .iter()
        .filter(|key| table.has(key))
        .count();
    // Spaces, `!` and `,` belong to Kubernetes' richer selectors, such as `a!=b,c`.
    let is_single_label = |label: &str| label.matches('=').count() == 1 && !label.contains([' ', '!', ',']);
    if keys.label.as_deref().is_some_and(|label| !is_single_label(label)) {
        table
            .invalid(
                "label",
                "F0204",
                "this is not one label with its value",
                diagnostics,
            )
            .label("here")
            .help("write `label = \"role=primary\"`");
    }
    // Exactly one call is needed, except that a label alone is a probe too.
    if call_count > 1 || call_count == 0 && keys.label.is_none() {
        let message = "a probe or setup step needs exactly one of `request`, `http` and `command`";
        table.report_incomplete(message, "write `request = \"GET /health\"`", diagnostics);
        return None;
    }
    let is_other_protocol = table.scheme.is_some();
    if table.has("command") || is_other_protocol {
        table.refuse(
            &["headers", "body"],
            "it belongs to an HTTP request: remove it",
            diagnostics,
        );
    }

    let with_content = |request: Request| Request {
        headers: keys.headers,
        body: keys.body.or(request.body),
        ..request
    };
    let call = if let Some(request) = keys.request {
        NodeCall::Request(with_content(request))
    } else if let Some((text, node)) = keys.http {
        NodeCall::Http(with_content(report_parse_error(
            Request::parse(&text),
            &node,
            diagnostics,
        )?))
    } else if call_count == 0 {
        table.refuse(
            &["headers", "body", "port", "that"],
            "a label needs no request: remove it",
            diagnostics,
        );
        NodeCall::Label(keys.label.clone()?)
    } else {
        let command = keys.command?.0;
        table.refuse(&["port"], "pass `{{ port.NAME }}` to the command", diagnostics);
        NodeCall::Command(command)
    };

    let on = keys.on.and_then(|on| match on.as_str() {
        "first" => None,
        "all" => Some(SetupNodes::All),
        _ => Some(SetupNodes::Role(on)),
    });
    Some(NodeAction {
        call,
        port: keys.port,
        that: keys.that,
        on,
        wait: keys.wait,
        label: keys.label,
    })
}

/// Splits each role that has both a probe and a label into `NAME` and `NAME-label`, so that reports show where the
/// server and its operator disagree.
pub(crate) fn split_labels(roles: &mut Vec<(String, NodeAction)>) {
    let mut label_roles = Vec::new();
    for (name, probe) in &mut *roles {
        let Some(label) = probe.label.take() else { continue };
        let call = NodeCall::Label(label);
        // A role that has only a label needs no second role.
        if probe.call != call {
            let label_probe = NodeAction {
                call,
                port: None,
                that: None,
                ..probe.clone()
            };
            label_roles.push((format!("{name}-label"), label_probe));
        }
    }
    roles.extend(label_roles);
}

/// Checks the probes and setup steps of `node` for undeclared ports and roles, and for keys without effect.
pub(crate) fn check(node: &Program, is_pod: bool, table: &Reader, diagnostics: &mut Diagnostics) {
    let ports: Vec<&str> = node.ports.iter().map(|port| port.name.as_str()).collect();
    let roles: Vec<&str> = node.roles.iter().map(|(name, _)| name.as_str()).collect();
    let actions = (node.ready.iter().map(|action| ("ready", action)))
        .chain(node.setup.iter().map(|action| ("setup", action)))
        .chain(node.roles.iter().map(|(_, action)| ("roles", action)));
    for (key, action) in actions {
        if let Some(port) = action.port.as_deref().filter(|port| !ports.contains(port)) {
            unknown_name(table, key, ("port", port), &ports, diagnostics);
        }
        if action.label.is_some() && !(is_pod && key == "roles") {
            table
                .invalid(key, "F0210", "`label` has no effect here", diagnostics)
                .label("only the roles of pods have labels")
                .help("use `request` or `command`");
        }
        if action.wait && key != "setup" {
            table
                .invalid(key, "F0210", "`wait` has no effect in a probe", diagnostics)
                .label("a probe is always repeated")
                .help("remove `wait`");
        }
        match &action.on {
            Some(_) if key != "setup" => {
                table
                    .invalid(key, "F0210", "`on` has no effect in a probe", diagnostics)
                    .label("every node is probed")
                    .help("remove `on`");
            }
            Some(SetupNodes::Role(role)) if !roles.contains(&role.as_str()) => {
                unknown_name(table, key, ("role", role), &roles, diagnostics);
            }
            _ => {}
        }
    }
}

/// A list whose elements need not be strings.
pub(crate) struct List<T>(pub(crate) Vec<T>);

impl<T: FromValue> FromValue for List<T> {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        // In a list of commands, each element must be a list itself.
        let holds_commands = matches!(T::KIND, Kind::Texts);
        let has_right_shape = |item: &Node| !holds_commands || matches!(item.value, Value::Array(_));
        match &field.node.value {
            Value::Array(items) if items.iter().all(has_right_shape) => {
                let read = |node| {
                    T::from_value(
                        &Field {
                            kind: T::KIND,
                            node,
                            ..*field
                        },
                        diagnostics,
                    )
                };
                Some(Self(items.iter().filter_map(read).collect()))
            }
            _ => field.node.wrong_type(
                format!(
                    "write a list of steps: `{} = {}`",
                    field.name,
                    field.kind.example()
                ),
                diagnostics,
            ),
        }
    }
}

/// A table whose keys are names that the user chooses.
pub(crate) struct Named<T>(pub(crate) Vec<(String, T)>);

impl<T: FromValue> FromValue for Named<T> {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let Value::Table(entries) = &field.node.value else {
            return field.node.wrong_type(
                format!("write `{} = {}`", field.name, field.kind.example()),
                diagnostics,
            );
        };
        let named = entries.iter().filter_map(|entry| {
            let name = key_as_name(field, entry, diagnostics)?;
            let value = Field {
                name: &entry.key,
                kind: T::KIND,
                node: &entry.node,
                ..*field
            };
            Some((name, T::from_value(&value, diagnostics)?))
        });
        Some(Self(named.collect()))
    }
}

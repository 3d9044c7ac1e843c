//! `[target]` and `[[program]]`: where a service is, or how it is started.

use std::path::PathBuf;
use std::time::Duration;

use tally_request::{Request, Template, is_plain_text};

use super::client::{ClientKeys, DRIVER_PORT_VARIABLE};
use super::containers::ContainerKeys;
use super::model::FunctionKeys;
use super::program::{ProcessKeys, read_programs};
use super::route::Topology;
use super::running::{RunningKeys, Urls};
use super::runtime::{self, RuntimeKeys};
use super::variables::response_condition;
use super::workload::{self, AgentKeys, Workload};
use super::{CommandLine, Connection, Proto, Service};
use crate::diagnose::Diagnostics;
use crate::document::{Node, Value};
use crate::keys::{Flat, HOUR, Kind, Reader, Table};
use crate::{choices, keys};

choices! {
    pub(crate) enum Http {
        /// HTTP/1.1, one request at a time on each connection.
        One = "1.1",
        /// HTTP/2: negotiated by ALPN for https, with prior knowledge for http.
        Two = "2",
    }
}

keys! {
    pub(crate) struct TargetKeys in "[target]" {
        /// The base URL of the service: `http://127.0.0.1:8080`, `redis://127.0.0.1:6379`, `postgres://127.0.0.1:5432/shop`.
        /// It may come from the environment: `{{ env.BASE_URL }}`. Its path precedes those of loads and read-backs. That of a database may have a login.
        /// A list names the nodes of a [cluster that already runs](../guides/clusters.md#a-cluster-that-already-runs).
        url: Option<Urls>;
        /// The roles and the setup of its nodes.
        _running: Flat<RunningKeys>;
        /// The protocol and its login.
        client: Flat<ClientKeys>;
        /// Nodes in containers.
        containers: Flat<ContainerKeys>;
        /// A workload on Kubernetes.
        workload: Option<Flat<Workload>>;
        /// Tally's agents there.
        agents: Flat<AgentKeys>;
        /// The program and arguments that Tally starts and stops: `["./orders", "--port", "{{ port }}"]`.
        _command as "command": Option<CommandLine>;
        /// The environment of `command`.
        process: Flat<ProcessKeys>;
        /// The programs that receive the load, and their links.
        topology: Flat<Topology>;
        /// The readiness probe, repeated until its status is below 400: `GET /healthz`. Default: any response to `GET /`,
        /// but the load waits up to `ready_timeout` for a 502, 503 or 504 to end; in other protocols a successful `ping` or `SELECT 1`.
        ready: Option<Request>;
        /// How long to wait for the service to become ready; the last probe still gets its full `timeout`. Default: 30s for a
        /// service that Tally starts and with `workload`, `driver`, `roles` or `setup`, 1m with `compose` or `pods`, otherwise 2s.
        ready_timeout: Option<Duration> = Kind::duration(1, HOUR);
        /// Headers for every request: `{ authorization = "Bearer {{ env.TOKEN }}" }`.
        headers: Vec<(String, Template)> = Kind::Headers;
        /// The condition under which a response is an error although its status is a success, as in GraphQL: `json('$.errors')`.
        error: Option<(String, Node)>;
        /// The description of a gRPC service.
        proto: Option<Flat<Proto>>;
        /// The HTTP version. Default: 1.1, and 2 for gRPC.
        http: Option<Http>;
        /// A PEM file with a client certificate. Requires `key`.
        cert: Option<PathBuf>;
        /// A PEM file with the private key of `cert`.
        key: Option<PathBuf>;
        /// How connections are made.
        connection: Flat<Connection>;
        /// A service in a runtime.
        runtime: Flat<RuntimeKeys>;
    }
    @instead {
        "base_url" => "use `url`",
        "host" => "use `url`: `url = \"http://127.0.0.1:8080\"`",
        "cmd" | "args" => "put the program and its arguments in `command`: `command = [\"./orders\", \"--port\", \"{{ port }}\"]`",
        "env" => "use `environment`",
        "cwd" => "use `working_dir`",
    }
}

/// Reads a service without its requests and checks, and returns whether it is a gRPC service.
pub(crate) fn read_target(
    file: &Reader,
    target: &Table<TargetKeys>,
    programs: &[Reader],
    diagnostics: &mut Diagnostics,
) -> (Service, bool) {
    let keys = &target.keys;
    let driver = keys.client.0.embedded_driver(file, target);
    let mut programs = read_programs(
        target,
        &keys.topology.0.dependencies.0,
        if driver.is_some() { "driver" } else { "command" },
        programs,
        diagnostics,
    );
    // A driver (the user's program for another protocol) that is itself the service gets its port from the environment.
    if driver.is_some()
        && let Some(program) = programs.last_mut()
        && let Ok(port) = Template::parse("{{ port }}")
    {
        program.environment.push((DRIVER_PORT_VARIABLE.to_owned(), port));
    }

    target.refuse_without(&["connect_to"], "url", diagnostics);
    let workload = keys.workload.clone().map(|Flat(workload)| Workload {
        port: keys.topology.0.port.as_deref().map(str::to_owned),
        agent_image: keys.agents.0.agent_image.clone(),
        ..workload
    });
    let workload = workload::read(workload, target, diagnostics);
    let managed = runtime::read(&keys.runtime.0, file, target, diagnostics);
    if managed.is_none()
        && programs.is_empty()
        && !["url", "command", "compose", "workload"]
            .iter()
            .any(|key| target.has(key))
    {
        let help = "add `url = \"http://127.0.0.1:8080\"`, or a `[[program]]` that starts it";
        target.report_incomplete("[target] does not say where the service is", help, diagnostics);
    }
    check_client_certificate(target, diagnostics);

    let is_grpc = detect_grpc(file, target, diagnostics);
    let default_timeout = default_ready_timeout(target, !programs.is_empty());
    let urls = keys.url.as_ref().map_or(&[][..], |urls| &urls.0);
    if urls.len() > 1 {
        target.no_effect(&["connect_to"], "with several URLs", "remove it", diagnostics);
    }

    let mut service = Service {
        url: urls.first().cloned(),
        workload,
        managed,
        programs,
        // Only with `pods` does a workload have nodes for a topology to describe.
        topology: if target.has("workload") && !target.has("pods") {
            Topology::default()
        } else {
            keys.topology.0.clone()
        },
        ready: keys.ready.clone(),
        ready_timeout: keys.ready_timeout.unwrap_or(default_timeout),
        headers: keys.headers.clone(),
        error: (keys.error.as_ref())
            .and_then(|written| response_condition("error", written, target, is_grpc, diagnostics)),
        client: keys
            .client
            .0
            .to_client(&keys.process.0, file, target, urls.first(), diagnostics),
        connection: Connection {
            http2: is_grpc || keys.http == Some(Http::Two),
            identity: keys.cert.clone().zip(keys.key.clone()),
            ..keys.connection.0.clone()
        }
        .with_files_of_url(target),
        proto: keys.proto.clone().map(|Flat(proto)| proto),
        written_texts: written_texts(file, target),
        agent_pod: keys.agents.0.agent_pod.clone(),
        ..Service::default()
    };

    service.read_containers(&keys.containers.0, file, target, diagnostics);
    // The containers could not be listed, which has been reported. The checks below would only add follow-up errors.
    if service.has_containers() && service.running.is_empty() {
        return (service, is_grpc);
    }
    if !target.has("workload") {
        service.agent_image.clone_from(&keys.agents.0.agent_image);
    }
    service.read_urls(urls, target, diagnostics);
    service.read_roles(target, diagnostics);
    service.check_topology(target, diagnostics);
    service.check_follow(target, diagnostics);
    (service, is_grpc)
}

/// Reports a client certificate without its key, or the reverse.
fn check_client_certificate(target: &Table<TargetKeys>, diagnostics: &mut Diagnostics) {
    let keys = &target.keys;
    if keys.cert.is_some() != keys.key.is_some() {
        let (given, missing) = if keys.key.is_some() {
            ("key", "cert")
        } else {
            ("cert", "key")
        };
        diagnostics
            .at(
                &target.key_place(given),
                "F0202",
                format!("`{given}` needs `{missing}`"),
            )
            .label("alone")
            .help(format!("add `{missing} = \"client.pem\"`"));
    }
}

/// See [`Service::written_texts`]. The URL of a database needs none, because its client keeps it as written.
fn written_texts(file: &Reader, target: &Reader) -> Vec<String> {
    let urls = target.node("url").map_or_default(Node::texts);
    let is_database = target.scheme.is_some() && !target.has("driver");
    if is_database || urls.iter().copied().all(is_plain_text) {
        return Vec::new();
    }
    file.nodes()
        .flat_map(|(_, node)| node.texts())
        .map(str::to_owned)
        .collect()
}

fn default_ready_timeout(target: &Reader, has_programs: bool) -> Duration {
    let has_any = |keys: &[&str]| keys.iter().any(|key| target.has(key));
    Duration::from_secs(if has_any(&["compose", "pods"]) {
        60 // by default, Docker's first health check comes after 30 s
    } else if has_programs || has_any(&["workload", "driver", "roles", "setup"]) {
        30
    } else {
        2 // it is up already, or will not come up
    })
}

/// Whether the file makes gRPC calls. Reports HTTP requests mixed with them, and keys of the other protocol.
fn detect_grpc(file: &Reader, target: &Table<TargetKeys>, diagnostics: &mut Diagnostics) -> bool {
    let loads = file.node("load").map_or(&[][..], Node::elements);
    let is_targets_file = |node: &Node| {
        loads
            .iter()
            .filter_map(|load| load.get("targets"))
            .any(|targets| std::ptr::eq(targets, node))
    };
    let is_over_http = file.scheme.is_none();
    let is_grpc_call = |node: &&Node| {
        is_over_http && !is_targets_file(node) && node.text().is_some_and(Request::names_grpc_call)
    };
    let (calls, http_requests): (Vec<&Node>, Vec<&Node>) =
        request_nodes(file).into_iter().partition(is_grpc_call);
    if calls.is_empty() {
        let help = "no request is a gRPC call: write `request = \"GRPC shop.Orders/Create\"`, or remove it";
        target.refuse(&["proto", "import_paths"], help, diagnostics);
        if matches!(
            target.node("protocol").and_then(Node::text),
            Some("grpc" | "grpcs")
        ) {
            target.refuse(&["protocol"], help, diagnostics);
        }
        return false;
    }

    if let Some(other) = http_requests.first() {
        diagnostics
            .at(
                &other.place,
                "F0210",
                "a file cannot mix HTTP requests with gRPC calls",
            )
            .label("an HTTP request")
            .help("write `GRPC shop.Orders/Create`, or move it to another experiment");
    }
    if target.keys.http == Some(Http::One) {
        target
            .invalid("http", "F0210", "gRPC needs HTTP/2", diagnostics)
            .label("here")
            .help("remove it");
    }
    target.refuse_without(&["import_paths"], "proto", diagnostics);
    true
}

/// The `request` of every load and check, valid or not, and `targets`, which are HTTP requests.
fn request_nodes(file: &Reader) -> Vec<&Node> {
    let mut found = Vec::new();
    let mut pending: Vec<&Node> = ["load", "check"]
        .into_iter()
        .filter_map(|key| file.node(key))
        .collect();
    while let Some(node) = pending.pop() {
        match &node.value {
            Value::Array(items) => pending.extend(items),
            Value::Table(entries) => {
                let entries_named =
                    |name: &'static str| entries.iter().filter(move |entry| entry.key == name);
                found.extend(
                    entries_named("request")
                        .chain(entries_named("targets"))
                        .map(|entry| &entry.node),
                );
                let keys_with_steps = [
                    "requests", "steps", "one_of", "else", "login", "setup", "teardown",
                ];
                pending.extend(
                    keys_with_steps
                        .into_iter()
                        .flat_map(entries_named)
                        .map(|entry| &entry.node),
                );
                // A model's operation, such as `read`, is either a request or a table that contains one.
                for operation in FunctionKeys::SECTION
                    .keys
                    .iter()
                    .flat_map(|key| entries_named(key.name))
                {
                    match operation.node.text() {
                        Some(_) => found.push(&operation.node),
                        None => pending.push(&operation.node),
                    }
                }
            }
            _ => {}
        }
    }
    found
}

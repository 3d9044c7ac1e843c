//! Which crate may depend on which, as ARCHITECTURE.md says.

use std::collections::BTreeMap;

use super::File;
use super::fences::{FENCES, IMPURE, PURE};

/// Crates without dependencies of ours, which any other may use.
const SHARED: [&str; 2] = ["tally-model", "tally-secrets"];

/// Every crate of the workspace with those that it may depend on. Each may also depend on those of [`SHARED`].
/// Dependencies of tests and benchmarks do not count.
pub(crate) const ARROWS: &[(&str, &[&str])] = &[
    // Logic depends only on logic.
    ("tally-model", &[]),
    ("tally-expression", &[]),
    ("tally-consensus", &["tally-expression"]),
    ("tally-scaling", &[]),
    ("tally-substrate", &[]),
    (
        "tally-roles",
        &["tally-expression", "tally-consensus", "tally-scaling"],
    ),
    // Adapters (io) do not depend on each other.
    ("tally-ports", &[]),
    (
        "tally-wire",
        &["tally-expression", "tally-consensus", "tally-roles"],
    ),
    ("tally-runtime", &["tally-ports", "tally-roles"]),
    ("tally-embedded", &["tally-ports", "tally-substrate"]),
    ("tally-grpc", &["tally-ports", "tally-substrate", "tally-wire"]),
    // The accept loop is not an adapter: every HTTP server uses it.
    ("tally-listen", &[]),
    ("tally-http", &["tally-roles", "tally-expression", "tally-listen"]),
    ("tally-sqs", &["tally-ports"]),
    ("tally-etcd", &["tally-ports"]),
    // A server over the embedded queues, not an adapter to somebody else's.
    (
        "tally-sqs-server",
        &["tally-ports", "tally-embedded", "tally-listen"],
    ),
    ("tally-kubernetes", &["tally-ports"]),
    // Worlds: where the platform runs. Their common code is in `tally-process`.
    (
        "tally-process",
        &[
            "tally-consensus",
            "tally-roles",
            "tally-ports",
            "tally-wire",
            "tally-runtime",
            "tally-grpc",
            "tally-http",
        ],
    ),
    (
        "tally-local",
        &[
            "tally-roles",
            "tally-ports",
            "tally-wire",
            "tally-runtime",
            "tally-embedded",
            "tally-grpc",
            "tally-http",
            "tally-process",
        ],
    ),
    (
        "tally-cluster",
        &[
            "tally-roles",
            "tally-ports",
            "tally-runtime",
            "tally-grpc",
            "tally-http",
            "tally-listen",
            "tally-process",
            "tally-kubernetes",
            "tally-sqs",
            "tally-etcd",
        ],
    ),
    (
        "tally-simulated",
        &["tally-consensus", "tally-substrate", "tally-roles"],
    ),
    // The harness may use the platform, never the other way round.
    ("tally-request", &[]),
    // From `tally-history` it uses the list of metrics, which holds both their names and their computation.
    (
        "tally-config",
        &[
            "tally-history",
            "tally-expression",
            "tally-workloads",
            "tally-request",
        ],
    ),
    // Reads tables and texts in the formats that people have.
    ("tally-tables", &[]),
    ("tally-clients", &[]),
    ("tally-core", &["tally-history"]),
    // What is common to all systems under test.
    (
        "tally-trial",
        &["tally-history", "tally-clients", "tally-output", "tally-config"],
    ),
    ("tally-agents", &["tally-clients", "tally-config", "tally-trial"]),
    // Starts the user's programs.
    ("tally-programs", &["tally-history", "tally-core", "tally-disk"]),
    // A file system under a program; the only crate that knows FUSE.
    ("tally-disk", &[]),
    // A proxy in front of a program; it depends on neither side.
    ("tally-proxy", &[]),
    (
        "tally-service",
        &[
            "tally-agents",
            "tally-history",
            "tally-core",
            "tally-disk",
            "tally-clients",
            "tally-config",
            "tally-programs",
            "tally-proxy",
            "tally-request",
            "tally-tables",
            "tally-trial",
        ],
    ),
    // Our own platform: the only system under test that the harness knows from the inside.
    (
        "tally-platform-target",
        &[
            "tally-agents",
            "tally-history",
            "tally-core",
            "tally-cluster",
            "tally-clients",
            "tally-local",
            "tally-output",
            "tally-config",
            "tally-roles",
            "tally-runtime",
            "tally-substrate",
            "tally-trial",
        ],
    ),
    // The user's workload on a cluster: of the platform only its Kubernetes adapter is used.
    (
        "tally-kubernetes-target",
        &[
            "tally-agents",
            "tally-history",
            "tally-core",
            "tally-kubernetes",
            "tally-config",
            "tally-runtime",
            "tally-service",
            "tally-tables",
            "tally-trial",
        ],
    ),
    ("tally-history", &["tally-expression"]),
    // The checker shares wire types and certificates with the platform, not its evaluator.
    ("tally-checkers", &["tally-consensus", "tally-history"]),
    ("tally-secrets", &[]),
    // Output for people and programs.
    ("tally-output", &["tally-runtime"]),
    (
        "tally-runner",
        &[
            "tally-agents",
            "tally-scaling",
            "tally-history",
            "tally-core",
            "tally-checkers",
            "tally-consensus",
            "tally-clients",
            "tally-output",
            "tally-config",
            "tally-platform-target",
            "tally-reports",
            "tally-roles",
            "tally-service",
            "tally-simulated",
            "tally-substrate",
            "tally-trial",
            "tally-kubernetes-target",
            "tally-workloads",
        ],
    ),
    (
        "tally",
        &[
            "tally-agents",
            "tally-consensus",
            "tally-scaling",
            "tally-expression",
            "tally-config",
            "tally-request",
            "tally-tables",
            "tally-clients",
            "tally-disk",
            "tally-programs",
            "tally-history",
            "tally-checkers",
            "tally-reports",
            "tally-workloads",
            "tally-local",
            "tally-cluster",
            "tally-sqs-server",
            "tally-output",
            "tally-runner",
            "tally-simulated",
            "tally-runtime",
            "tally-platform-target",
            "tally-service",
            "tally-trial",
            "tally-kubernetes-target",
        ],
    ),
    ("tally-workloads", &["tally-tables"]),
    // Benchmarks; no crate depends on them.
    ("tally-benches", &[]),
    ("tally-reports", &["tally-history"]),
    // Real services and clusters for tests, behind a feature.
    ("tally-containers", &[]),
];

/// The manifests of the members, by path.
pub(crate) fn manifests(files: &[File]) -> BTreeMap<String, toml::Table> {
    let members = files
        .iter()
        .filter(|file| file.is_manifest() && !file.path.starts_with("fuzz/"));
    let parsed = members.filter(|file| file.path != "Cargo.toml").map(|file| {
        let table = toml::from_str(&file.text).unwrap_or_else(|error| panic!("{}: {error}", file.path));
        (file.path.clone(), table)
    });
    parsed.collect()
}

/// All forbidden dependencies.
pub(crate) fn violations(manifests: &BTreeMap<String, toml::Table>) -> Vec<String> {
    let mut found = Vec::new();
    let mut seen = Vec::new();
    for (path, manifest) in manifests {
        let name = package(manifest);
        seen.push(name);
        let Some((_, allowed)) = ARROWS.iter().find(|(row, _)| *row == name) else {
            found.push(format!("{path}: {name} has no row among the arrows"));
            continue;
        };
        for dependency in shipped(manifest) {
            let ours = ARROWS.iter().any(|(row, _)| *row == dependency);
            if ours && !SHARED.contains(&dependency) && !allowed.contains(&dependency) {
                found.push(format!("{path}: {name} -> {dependency} is not among the arrows"));
            }
            if IMPURE.contains(&dependency) && PURE.contains(&name) {
                found.push(format!("{path}: {name} is pure and must not know {dependency}"));
            }
            let fence = FENCES.iter().find(|(foreign, _)| *foreign == dependency);
            if let Some((_, inside)) = fence.filter(|(_, inside)| !inside.contains(&name)) {
                found.push(format!(
                    "{path}: {dependency} is fenced in {} and must not be named by {name}",
                    inside.join(", ")
                ));
            }
        }
    }
    let stale = ARROWS.iter().filter(|(row, _)| !seen.contains(row));
    found.extend(stale.map(|(row, _)| format!("{row} has a row among the arrows and no manifest")));
    found
}

/// Settings that a crate has itself instead of inheriting them.
pub(crate) fn not_inherited(manifests: &BTreeMap<String, toml::Table>) -> Vec<String> {
    let inherits = |value: Option<&toml::Value>| {
        value
            .and_then(|value| value.get("workspace"))
            .and_then(toml::Value::as_bool)
            == Some(true)
    };
    let mut found = Vec::new();
    for (path, manifest) in manifests {
        for kind in ["dependencies", "dev-dependencies", "build-dependencies"] {
            let table = manifest.get(kind).and_then(toml::Value::as_table);
            for (name, _) in table
                .into_iter()
                .flatten()
                .filter(|(_, value)| !inherits(Some(value)))
            {
                found.push(format!("{path}: {kind}.{name} has a version of its own"));
            }
        }
        if !inherits(manifest.get("lints")) {
            found.push(format!("{path}: [lints] workspace = true is missing"));
        }
        let package = manifest.get("package");
        for key in ["version", "edition", "rust-version", "license", "publish"] {
            if !inherits(package.and_then(|package| package.get(key))) {
                found.push(format!("{path}: package.{key} is not the workspace's"));
            }
        }
    }
    found
}

fn package(manifest: &toml::Table) -> &str {
    let name = manifest.get("package").and_then(|package| package.get("name"));
    name.and_then(toml::Value::as_str).unwrap_or("?")
}

/// Names of normal and build dependencies, also those for one target only.
fn shipped(manifest: &toml::Table) -> Vec<&str> {
    let platforms = manifest.get("target").and_then(toml::Value::as_table);
    let tables = platforms
        .into_iter()
        .flatten()
        .filter_map(|(_, platform)| platform.as_table());
    let tables = std::iter::once(manifest).chain(tables);
    let kinds = tables.flat_map(|table| ["dependencies", "build-dependencies"].map(|kind| table.get(kind)));
    let named = kinds
        .flatten()
        .filter_map(toml::Value::as_table)
        .flat_map(toml::Table::keys);
    named.map(String::as_str).collect()
}

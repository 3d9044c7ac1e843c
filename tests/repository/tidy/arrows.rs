//! Which crate may depend on which, as ARCHITECTURE.md says.

use std::collections::BTreeMap;

use super::File;
use super::fences::{FENCES, IMPURE, PURE};

/// A layer: its name, the folders of its crates, and the layers that they may use besides their own and those below these.
struct Layer(&'static str, &'static [&'static str], &'static [&'static str]);

/// A crate belongs to the first layer that has its folder.
const LAYERS: &[Layer] = &[
    Layer(
        "program",
        &["harness/cli", "platform/benches", "tests"],
        &["plug-in"],
    ),
    Layer("plug-in", &["platform/plugin"], &["commands", "platform worlds"]),
    Layer("commands", &["harness/commands"], &["runner", "targets"]),
    // The runner reaches targets only through its `Launcher`.
    Layer("runner", &["harness/runner"], &["load", "reports", "checkers"]),
    Layer("targets", &["harness/targets"], &["cluster"]),
    Layer("cluster", &["harness/cluster"], &["load"]),
    // A driver is supervised like any program.
    Layer("load", &["harness/load"], &["mechanisms"]),
    Layer(
        "mechanisms",
        &["harness/programs", "harness/proxy", "harness/disk"],
        &["trial", "network"],
    ),
    Layer(
        "trial",
        &["harness/trial", "harness/agents", "harness/faults"],
        &["config", "clients"],
    ),
    Layer(
        "config",
        &[
            "harness/config",
            "harness/core",
            "harness/request",
            "harness/openapi",
            "workloads",
        ],
        &["history"],
    ),
    // To the right of the history, everything is a function of the run folder.
    Layer("reports", &["reports"], &["history"]),
    Layer("checkers", &["harness/checkers"], &["history"]),
    Layer("history", &["harness/history"], &["text", "consistency"]),
    Layer("consistency", &["harness/consistency"], &[]),
    Layer("network", &["harness/network"], &["libs"]),
    Layer("clients", &["harness/clients"], &["text"]),
    Layer(
        "text",
        &[
            "harness/condition",
            "harness/tables",
            "harness/output",
            "harness/secrets",
        ],
        &["libs"],
    ),
    Layer("platform worlds", &["platform/worlds"], &["platform io"]),
    Layer("platform io", &["platform/io"], &["platform logic", "libs"]),
    Layer("platform logic", &["platform/logic"], &["pure libs"]),
    Layer("pure libs", &["libs/base", "libs/scaling"], &[]),
    Layer("libs", &["libs"], &["pure libs"]),
];

/// Each hides one SDK or store behind the ports, so none knows another.
const ADAPTERS: [&str; 6] = [
    "tally-embedded",
    "tally-sqs",
    "tally-etcd",
    "tally-grpc",
    "tally-http",
    "tally-platform-kubernetes",
];

impl Layer {
    fn of(folder: &str) -> Option<&'static Self> {
        let has = |prefix: &&str| std::path::Path::new(folder).starts_with(prefix);
        LAYERS.iter().find(|layer| layer.1.iter().any(has))
    }

    fn may_use(&self, other: &Self) -> bool {
        let mut below = LAYERS.iter().filter(|layer| self.2.contains(&layer.0));
        self.0 == other.0 || below.any(|layer| layer.may_use(other))
    }
}

/// The manifests of the members, by path.
pub(crate) fn manifests(files: &[File]) -> BTreeMap<String, toml::Table> {
    let members = files
        .iter()
        .filter(|file| file.is_manifest() && !file.path.starts_with("fuzz/"))
        .filter(|file| !file.path.starts_with("tests/etcd-client/"));
    let parsed = members.filter(|file| file.path != "Cargo.toml").map(|file| {
        let table = toml::from_str(&file.text).unwrap_or_else(|error| panic!("{}: {error}", file.path));
        (file.path.clone(), table)
    });
    parsed.collect()
}

/// All forbidden dependencies.
pub(crate) fn violations(manifests: &BTreeMap<String, toml::Table>) -> Vec<String> {
    let folders = manifests
        .iter()
        .map(|(path, manifest)| (package(manifest), path.trim_end_matches("/Cargo.toml")));
    let folders: BTreeMap<&str, &str> = folders.collect();
    let is_platform = |name: &str| {
        folders
            .get(name)
            .is_some_and(|folder| folder.starts_with("platform/"))
    };
    let mut found = Vec::new();
    for manifest in manifests.values() {
        let name = package(manifest);
        let mut refuse = |why: String| found.push(format!("{}: {why}", folders[name]));
        let Some(layer) = Layer::of(folders[name]) else {
            refuse("it is in no layer".to_owned());
            continue;
        };
        for (other, entry) in dependencies(manifest, &["dependencies", "build-dependencies"]) {
            let theirs = folders.get(other).and_then(|folder| Layer::of(folder));
            if theirs.is_some_and(|theirs| !layer.may_use(theirs)) {
                refuse(format!("the layer `{}` may not use {other}", layer.0));
            }
            if name == "tally" && is_platform(other) && entry.get("optional").is_none() {
                refuse(format!("{other} must be optional, behind the feature `platform`"));
            }
            if ADAPTERS.contains(&name) && ADAPTERS.contains(&other) {
                refuse(format!("an adapter may not use the adapter {other}"));
            }
            if IMPURE.contains(&other) && PURE.contains(&name) {
                refuse(format!("it does no IO, so it may not use {other}"));
            }
            let fence = FENCES.iter().find(|(foreign, _)| *foreign == other);
            if let Some((_, inside)) = fence.filter(|(_, inside)| !inside.contains(&name)) {
                refuse(format!("only {} may use {other}", inside.join(", ")));
            }
        }
        for (other, _) in dependencies(manifest, &["dev-dependencies"]) {
            if is_platform(other) && !is_platform(name) && layer.0 != "program" {
                refuse(format!(
                    "the layer `{}` may not use {other}, not even in tests",
                    layer.0
                ));
            }
        }
    }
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

/// The dependencies of these kinds, also those for one target only.
fn dependencies<'a>(manifest: &'a toml::Table, kinds: &[&str]) -> Vec<(&'a str, &'a toml::Value)> {
    let targets = manifest.get("target").and_then(toml::Value::as_table);
    let targets = targets
        .into_iter()
        .flatten()
        .filter_map(|(_, target)| target.as_table());
    let tables = std::iter::once(manifest).chain(targets);
    let lists = tables.flat_map(|table| kinds.iter().filter_map(|kind| table.get(*kind)?.as_table()));
    lists
        .flatten()
        .map(|(name, entry)| (name.as_str(), entry))
        .collect()
}

//! Reads the nodes that Tally does not start as programs, such as the members of a running cluster in `url = [...]`.
//!
//! Such nodes have no `[[program]]` table, so `[target]` holds their `roles` (probes that tell, for example, which node
//! is the leader) and their `setup` steps.

use serde_json::json;

use super::database_url::DatabaseUrl;
use super::program::action::{self, List, Named, ROLES, STEPS};
use super::program::expand::for_node;
use super::program::{MAX_NODES, NodeAction};
use super::{Program, Service, Url};
use crate::diagnose::Diagnostics;
use crate::document::{Node, Value};
use crate::keys::{CustomKind, Field, FromValue, Kind, Reader};
use crate::{Feature, TargetKind, keys};

/// What the nodes of a list of URLs are called together.
const CLUSTER_NAME: &str = "node";
/// The keys of `[target]` that apply to each node.
const NODE_KEYS: [&str; 2] = ["roles", "setup"];

// These only declare the keys. `read_roles` reads them once for each node, because their placeholders differ by node.
keys! {
    pub(crate) struct RunningKeys in "[target]" {
        /// The roles of nodes that Tally does not start, written like those of `[[program]]`.
        _roles as "roles": Option<Node> = ROLES;
        /// Steps that run on such nodes before each trial, written like those of `[[program]]`.
        _setup as "setup": Option<Node> = STEPS;
    }
}

/// One URL, or that of each node.
pub(crate) struct Urls(pub(super) Vec<Url>);

impl FromValue for Urls {
    const KIND: Kind = Kind::Custom(&CustomKind {
        example: "\"http://127.0.0.1:8080\"",
        words: &[],
        tables: &[],
        schema: |_| json!({ "oneOf": [{ "type": "string" }, { "type": "array", "items": { "type": "string" } }] }),
    });

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let Value::Array(items) = &field.node.value else {
            return Some(Self(vec![Url::from_value(field, diagnostics)?]));
        };
        if !(1..=MAX_NODES).contains(&items.len()) {
            return field.out_of_bounds(&format!("1 to {MAX_NODES} URLs"), diagnostics);
        }

        let login = |table: &Reader| Some(DatabaseUrl::of(table)?.ok()?.without_server());
        let mut urls: Vec<Url> = Vec::new();
        for node in items {
            // A database's URL is read from its table, so each item gets a copy of the table in which it is the only URL.
            let parent = &field.parent.map_entries(|entry| {
                if entry.key == field.name {
                    entry.node = node.clone();
                }
                true
            });
            let url = Url::from_value(
                &Field {
                    parent,
                    node,
                    ..*field
                },
                diagnostics,
            )?;

            let first = urls.first().unwrap_or(&url);
            let is_like_first = url.scheme == first.scheme
                && url.secure == first.secure
                && url.path == first.path
                && login(parent) == login(field.parent);
            let mut refuse = |message: &'static str, help: &'static str| {
                diagnostics
                    .at(&node.place, "F0210", message)
                    .label("here")
                    .help(help);
            };
            if urls.contains(&url) {
                refuse("this node is listed twice", "remove it");
                return None;
            }
            if !is_like_first {
                refuse(
                    "the URLs of nodes may differ only in host and port",
                    "give it the scheme, login and path of the first",
                );
                return None;
            }
            urls.push(url);
        }
        Some(Self(urls))
    }
}

impl Service {
    /// Fills `self.running` with a node for each of `urls`, or with one node for a Docker container. A single URL
    /// becomes a node only if it is written as a list, or if `[target]` has `roles` or `setup`.
    pub(super) fn read_urls(&mut self, urls: &[Url], target: &Reader, diagnostics: &mut Diagnostics) {
        let is_list = target
            .node("url")
            .is_some_and(|url| matches!(url.value, Value::Array(_)));
        let is_docker_container = self.managed.is_some();
        if is_docker_container {
            self.running = vec![Program {
                name: self.first_target_name().to_owned(),
                ..Program::default()
            }];
        }
        if *self.kind() != TargetKind::URL {
            if is_list {
                target
                    .invalid(
                        "url",
                        "F0210",
                        format!("{} has only one `url`", self.kind().noun),
                        diagnostics,
                    )
                    .label("a list")
                    .help("a list is for nodes that already run: write one URL, or leave it out");
            }
        } else if is_list || NODE_KEYS.iter().any(|key| target.has(key)) {
            let cluster = (urls.len() > 1).then(|| CLUSTER_NAME.to_owned());
            let node = |(index, url): (usize, &Url)| Program {
                name: cluster.as_ref().map_or_else(
                    || self.first_target_name().to_owned(),
                    |name| format!("{name}-{index}"),
                ),
                cluster: cluster.clone(),
                url: Some(url.clone()),
                ..Program::default()
            };
            self.running = urls.iter().enumerate().map(node).collect();
        }
    }

    /// Gives each of the running nodes the `roles` and the `setup` of `target`.
    pub(super) fn read_roles(&mut self, target: &Reader, diagnostics: &mut Diagnostics) {
        if !self.kind().has(Feature::Nodes) {
            return self.refuse_node_keys(target, &NODE_KEYS, diagnostics);
        }
        if !self.programs.is_empty() {
            target.refuse(
                &NODE_KEYS,
                "for nodes that Tally starts, write it in their [[program]]",
                diagnostics,
            );
        }
        let earlier_mistakes = diagnostics.count();
        // The nodes that receive the load are listed last.
        let first_target = self.running.len().saturating_sub(self.targets().len());
        for index in first_target..self.running.len() {
            let table = for_node(target, &NODE_KEYS, &self.running[index], self);
            let node = &mut self.running[index];
            node.roles = table
                .get("roles", diagnostics)
                .map_or_else(Vec::new, |Named::<NodeAction>(roles)| roles);
            node.setup = table
                .get("setup", diagnostics)
                .map_or_else(Vec::new, |List::<NodeAction>(steps)| steps);
            let is_pod = self.workload.is_some();
            action::check(node, is_pod, &table, diagnostics);
            action::split_labels(&mut node.roles);
            if diagnostics.count() > earlier_mistakes {
                break; // the other nodes would repeat the mistake
            }
        }
    }

    /// Reports `keys` of `table` as needing a kind of target that has nodes.
    pub(crate) fn refuse_node_keys(&self, table: &Reader, keys: &[&str], diagnostics: &mut Diagnostics) {
        let target_keys = TargetKind::keys_where(|kind| kind.has(Feature::Nodes));
        let help = if self.workload.is_some() {
            "make its pods nodes: add their number to [target], `pods = 3`".to_owned()
        } else {
            format!("it needs a target with nodes, which has {target_keys}")
        };
        table.no_effect(keys, &format!("for {}", self.kind().noun), &help, diagnostics);
    }
}

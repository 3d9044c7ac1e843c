//! What each kind of target declares about faults: its capabilities, and how a fault selects its victims.

use std::time::Duration;

use tally_core::{Capability, KindInfo, Pick, Selector};

use crate::diagnose::Diagnostics;
use crate::keys::{Field, FromValue, HOUR, Kind, Reader};
use crate::service::{Service, Workload, unknown_name};
use crate::{Fault, Feature, Node, TargetKind, keys};

/// A kind of target, as far as the `[[fault]]` tables of a file are concerned.
pub trait FaultTarget {
    /// What messages call it.
    fn noun(&self) -> &'static str;

    /// Its capabilities. A file may use the kinds of fault that need one of them.
    fn capabilities(&self) -> &'static [Capability];

    /// The keys that select victims on this target, and the help text to show if a file uses another target's keys.
    fn selector_keys(&self) -> (&'static [&'static str], &'static str);

    /// Reads the victims of a fault; `kind` is none if the table has no valid one.
    fn select(
        &self,
        keys: SelectorKeys,
        kind: Option<KindInfo>,
        table: &Reader,
        diagnostics: &mut Diagnostics,
    ) -> Option<Selector>;

    /// Describes the victims of a selector for `tally explain`.
    fn describe(&self, selector: &Selector) -> String {
        if let Some(role) = &selector.node_role {
            let when = if selector.successor_within.is_some() {
                " once it changes hands"
            } else {
                ""
            };
            return format!(
                "{} of {}, by the role {role}{when}",
                selector.pick.name(),
                selector.name()
            );
        }
        match selector.among.len() {
            0 | 1 => selector.name().to_owned(),
            _ => format!("{} of {}", selector.pick.name(), selector.name()),
        }
    }

    /// Whether two faults may be active at once although they can hit the same victim.
    fn may_overlap(&self, _one: &Fault, _other: &Fault) -> bool {
        false
    }

    /// If two selectors can hit the same victim: what the first hits, and the key that would keep them apart.
    fn overlap(&self, one: &Selector, other: &Selector) -> Option<(String, &'static str)> {
        overlap_by_name(one, other)
    }
}

/// [`FaultTarget::overlap`] for selectors that name their candidates.
pub fn overlap_by_name(one: &Selector, other: &Selector) -> Option<(String, &'static str)> {
    let overlaps = one.program == other.program || one.among.iter().any(|name| other.among.contains(name));
    overlaps.then(|| (format!("`{}`", one.name()), "a `program`"))
}

keys! {
    /// The keys that select victims.
    #[derive(Debug)]
    pub struct SelectorKeys in "[[fault]]" {
        /// The program or node that is hit. Of a cluster or a list, `pick` says how many. Default: the one that receives the load.
        program: Vec<String> = Kind::Names;
        /// Hits a node that has this role when the fault fires: one of the `roles` of its `[[program]]` or of `[target]`.
        role: Option<Node> = Kind::Name;
        /// With `role`: waits at most this long for a node to take up the role and for earlier faults to end, and then hits that node.
        successor_within: Option<Duration> = Kind::duration(1, HOUR);
        /// The labels of the pods of a workload on Kubernetes that can be hit: `app=checkout`. Default: any of its pods.
        selector: Option<String>;
        /// How many victims are hit.
        pick: Pick, default "one";
    }
}

impl FromValue for Pick {
    const KIND: Kind = Kind::Choice {
        of: &[
            ("one", "One, drawn from the seed."),
            (
                "minority",
                "As many as the system must tolerate: fewer than half of a list of programs or of the workers of an operation, or f replicas of a set.",
            ),
            (
                "majority",
                "Just more than half of a list of programs, of the workers of an operation, or of the replicas of a set, which then has no quorum.",
            ),
            (
                "all",
                "All of a list of programs; with `kill`, `pause` and `slow`, all members of a role.",
            ),
        ],
        instead: &[
            (
                "minority-third",
                "`minority` is as many as the system must tolerate",
            ),
            ("primaries", "`role = \"leader\"` hits a leader"),
        ],
    };

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let name = field.choice(diagnostics)?;
        [Self::One, Self::Minority, Self::Majority, Self::All]
            .into_iter()
            .find(|pick| pick.name() == name)
    }
}

impl Service {
    /// The names that `program` may have in a fault of this kind, and the name that applies if it is left out.
    fn victim_names(&self, kind: Option<KindInfo>) -> (Vec<&str>, &str) {
        let mut known = self.program_names();
        let first_target = self.first_target_name();
        let program_under_load = self
            .topology
            .program
            .as_deref()
            .filter(|name| known.contains(name));
        let last_program = self.nodes().next_back().map(|node| node.group());
        let mut default_victim = program_under_load.or(last_program).unwrap_or(first_target);

        let network_capabilities = [
            Capability::Traffic,
            Capability::Partition,
            Capability::Connections,
            Capability::Requests,
        ];
        // Network faults also work for a `url` and for dependencies, although Tally did not start them.
        if kind.is_some_and(|kind| network_capabilities.contains(&kind.needs)) {
            if !known.contains(&first_target) {
                known.push(first_target);
                if !self.has_containers() {
                    default_victim = first_target;
                }
            }
            known.extend(self.topology.dependencies.0.iter().map(|port| port.name.as_str()));
        }
        (known, default_victim)
    }

    /// Replaces each cluster in `names` with its nodes, and removes duplicates. A name without nodes is kept.
    fn expand_clusters(&self, names: &[String]) -> Vec<String> {
        let mut expanded = Vec::new();
        for name in names {
            let nodes = self.nodes_of(name);
            let members: Vec<&String> = if nodes.is_empty() {
                vec![name]
            } else {
                nodes.iter().map(|node| &node.name).collect()
            };
            for member in members {
                if !expanded.contains(member) {
                    expanded.push(member.clone());
                }
            }
        }
        expanded
    }

    /// How its faults select their victims.
    pub(crate) fn fault_target(&self) -> &dyn FaultTarget {
        match &self.workload {
            Some(workload) if !self.has_containers() => workload,
            _ => self,
        }
    }
}

/// Whether both faults stop a process and neither can choose another victim, or both are disk faults. A process or a
/// disk can fail in only one way at a time.
fn compete_for_victim(one: &Fault, other: &Fault) -> bool {
    let both_stop_fixed_victims = [one, other].iter().all(|fault| {
        let has_choice = fault.selector.among.len() > 1 && fault.selector.pick != Pick::All;
        fault.kind.info().stops_process && !has_choice
    });
    let both_hit_disk = [one, other]
        .iter()
        .all(|fault| fault.kind.info().needs == Capability::Disk);
    both_stop_fixed_victims || both_hit_disk
}

impl FaultTarget for Service {
    fn noun(&self) -> &'static str {
        self.kind().noun
    }

    fn capabilities(&self) -> &'static [Capability] {
        self.kind().capabilities
    }

    fn may_overlap(&self, one: &Fault, other: &Fault) -> bool {
        let roles = one
            .selector
            .node_role
            .as_ref()
            .zip(other.selector.node_role.as_ref());
        let have_different_roles = roles.is_some_and(|(one, other)| one != other);
        let have_different_kinds = one.kind.name() != other.kind.name();

        // Request faults can be told apart, because each one counts the requests that it affects.
        matches!(one.kind.info().needs, Capability::Steps | Capability::Requests)
            || have_different_roles
            || (have_different_kinds && !compete_for_victim(one, other))
    }

    fn selector_keys(&self) -> (&'static [&'static str], &'static str) {
        (
            &["program", "role", "successor_within", "pick"],
            "name one of the programs with `program`, or remove it",
        )
    }

    fn select(
        &self,
        keys: SelectorKeys,
        kind: Option<KindInfo>,
        table: &Reader,
        diagnostics: &mut Diagnostics,
    ) -> Option<Selector> {
        let (known, default_victim) = self.victim_names(kind);
        if let Some(name) = keys.program.iter().find(|name| !known.contains(&name.as_str())) {
            unknown_name(table, "program", ("program", name), &known, diagnostics);
            return Some(Selector::among(Vec::new(), keys.pick));
        }
        let names = if table.has("program") {
            keys.program
        } else {
            vec![default_victim.to_owned()]
        };

        let among = self.expand_clusters(&names);
        if !among.is_empty() && keys.pick.victim_count(among.len()) == 0 {
            table
                .invalid(
                    "pick",
                    "F0210",
                    format!("a minority of {} program(s) is none", among.len()),
                    diagnostics,
                )
                .label("nobody to hit")
                .help("name three or more: `program = [\"a\", \"b\", \"c\"]`");
        }

        let node_role = keys.role.and_then(|role| {
            let field = Field {
                parent: table,
                name: "role",
                kind: Kind::Name,
                node: &role,
            };
            String::from_value(&field, diagnostics)
        });
        let roles = among
            .iter()
            .flat_map(|name| self.nodes_of(name))
            .flat_map(|node| &node.roles);
        let mut roles: Vec<&str> = roles.map(|(name, _)| name.as_str()).collect();
        roles.sort_unstable();
        roles.dedup();
        if !self.kind().has(Feature::Nodes) {
            self.refuse_node_keys(table, &["role"], diagnostics);
        } else if let Some(role) = node_role.as_deref().filter(|role| !roles.contains(role)) {
            unknown_name(table, "role", ("role", role), &roles, diagnostics);
        }

        table.refuse_without(&["successor_within"], "role", diagnostics);
        let mut selector = Selector {
            node_role,
            successor_within: keys.successor_within,
            ..Selector::among(among, keys.pick)
        };
        // A single name is kept as written, so that a cluster is shown by its own name and not as a list of nodes.
        if let [name] = &names[..] {
            selector.program = Some(name.clone());
        }
        Some(selector)
    }
}

impl FaultTarget for Workload {
    fn noun(&self) -> &'static str {
        TargetKind::WORKLOAD.noun
    }

    fn capabilities(&self) -> &'static [Capability] {
        TargetKind::WORKLOAD.capabilities
    }

    fn selector_keys(&self) -> (&'static [&'static str], &'static str) {
        (
            &["selector"],
            "the pods of a workload are chosen by `selector`: remove it",
        )
    }

    fn select(
        &self,
        keys: SelectorKeys,
        _: Option<KindInfo>,
        table: &Reader,
        diagnostics: &mut Diagnostics,
    ) -> Option<Selector> {
        if self.port_forward {
            let message =
                "a port-forward bypasses the Service, so it does not show how a fault affects users";
            diagnostics
                .at(&table.place, "F0210", message)
                .label("not with `port_forward`")
                .help("leave `port_forward` out, and give a `url` or run with --in-cluster");
        }
        // The workload's name has two slashes, so it cannot be mistaken for labels. It stands for any pod.
        let labels = keys.selector.unwrap_or_else(|| self.object.to_string());
        Some(Selector::among(vec![labels], Pick::One))
    }
}

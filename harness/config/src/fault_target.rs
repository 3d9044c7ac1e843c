//! What each kind of target declares about faults: its capabilities, and how a fault selects its victims.

use tally_core::{Capability, KindInfo, Pick, Selector};

use crate::diagnose::{Diagnostics, one_of};
use crate::keys;
use crate::keys::{Field, FromValue, Kind, Reader};
use crate::service::{Service, Workload};

/// A kind of target, as far as the `[[fault]]` tables of a file are concerned.
pub trait FaultTarget {
    /// What messages call it.
    fn noun(&self) -> &'static str;

    /// Its capabilities. A file may use the kinds of fault that need one of them.
    fn capabilities(&self) -> &'static [Capability];

    /// The keys by which its victims are selected, and the hint for those of other targets.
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
        match selector.among.len() {
            0 | 1 => selector.name().to_owned(),
            _ => format!("{} of {}", selector.pick.name(), selector.name()),
        }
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
        /// The program of your service that is hit, or a list of which `pick` says how many. Default: the one that receives the load.
        program: Vec<String> = Kind::Names;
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
                "Just more than half of a list of programs or of the replicas of a set, which then has no quorum.",
            ),
            (
                "all",
                "All of a list of programs; with `kill`, `pause` and `slow`, all members of a role.",
            ),
        ],
        aliases: &[],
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

impl FaultTarget for Service {
    fn noun(&self) -> &'static str {
        "a service of your own"
    }

    fn capabilities(&self) -> &'static [Capability] {
        use Capability::{Commands, Connections, Disk, Host, Memory, Partition, Processes, Traffic};
        &[
            Processes,
            Memory,
            Traffic,
            Partition,
            Connections,
            Disk,
            Host,
            Commands,
        ]
    }

    fn selector_keys(&self) -> (&'static [&'static str], &'static str) {
        (
            &["program", "pick"],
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
        let mut known: Vec<&str> = self
            .programs
            .iter()
            .map(|program| program.name.as_str())
            .collect();
        // Network faults also work for a `url`, although Tally did not start that service.
        let network = [
            Capability::Traffic,
            Capability::Partition,
            Capability::Connections,
        ];
        if kind.is_some_and(|kind| network.contains(&kind.needs)) && !known.contains(&self.asked()) {
            known.push(self.asked());
        }
        let mut among = Vec::new();
        if !table.has("program") {
            among.push(known.last().map_or(self.asked(), |last| last).to_owned());
        }
        for name in keys.program {
            if !known.contains(&name.as_str()) {
                table
                    .invalid(
                        "program",
                        "F0507",
                        format!("no program is named `{name}`"),
                        diagnostics,
                    )
                    .label("refers to nothing")
                    .help(one_of(&name, known));
                return Some(Selector::among(Vec::new(), keys.pick));
            }
            if !among.contains(&name) {
                among.push(name);
            }
        }
        if !among.is_empty() && keys.pick.of(among.len()) == 0 {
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
        Some(Selector::among(among, keys.pick))
    }
}

impl FaultTarget for Workload {
    fn noun(&self) -> &'static str {
        "a workload on Kubernetes"
    }

    fn capabilities(&self) -> &'static [Capability] {
        &[Capability::Pods, Capability::Workload, Capability::Partition]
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

//! The storage faults that `tally hunt` may use against one program.
//!
//! The search invents no faults. It copies the `[[fault]]` tables of the experiment file, and fills in the keys that the
//! user left unset. For example, a plain `power-loss` may become a power loss at the next `rename` of `./snapshot`.

use tally_config::Experiment;
use tally_core::{Pick, Selector};
use toml::Value;

use super::case::{Case, Occurrence};

pub(super) const POWER_LOSS: &str = "power-loss";
pub(super) const KILL: &str = "kill";
pub(super) const STOP: &str = "stop";
pub(super) const DISK_FULL: &str = "disk-full";
pub(super) const DISK_FAIL: &str = "disk-fail";
/// The kinds that test storage. Those that restart a program come first, from the hardest to the gentlest.
pub(super) const STORAGE_KINDS: [&str; 5] = [POWER_LOSS, KILL, STOP, DISK_FULL, DISK_FAIL];

/// The storage faults of the experiment that can hit one program.
pub(super) struct Allowed {
    /// The name of the program, which all nodes of a cluster share.
    pub(super) program: String,
    pub(super) nodes: Vec<String>,
    /// Each fault, with the selector of its victims.
    faults: Vec<(Occurrence, Selector)>,
}

impl Allowed {
    /// Returns an entry for each program that a storage fault can hit. Faults with a trigger are left out, because the user
    /// has already chosen when they fire.
    pub(super) fn of(original: &Case, experiment: &Experiment) -> Vec<Self> {
        let programs = experiment.service().map_or(&[][..], |service| &service.programs);
        let per_program = programs
            .chunk_by(|node, next| node.group() == next.group())
            .map(|group| {
                let nodes: Vec<String> = group.iter().map(|node| node.name.clone()).collect();
                let faults = experiment.faults.iter().filter_map(|fault| {
                    let occurrence = original
                        .faults
                        .iter()
                        .find(|occurrence| occurrence.origin() == fault.name)?;
                    let can_be_aimed = STORAGE_KINDS.contains(&occurrence.kind())
                        && !fault.kind.is_one_way()
                        && !occurrence.has_trigger();
                    let can_hit = fault.selector.among.iter().any(|node| nodes.contains(node));
                    (can_be_aimed && can_hit).then(|| (occurrence.clone(), fault.selector.clone()))
                });

                Self {
                    program: group[0].group().to_owned(),
                    faults: faults.collect(),
                    nodes,
                }
            });
        per_program.filter(|allowed| !allowed.faults.is_empty()).collect()
    }

    /// Copies the experiment's fault of this `kind` that conflicts least with `keys`, and adds the keys that it leaves
    /// unset. Returns none if there is no such fault, or if all are restricted to another moment by `during`.
    pub(super) fn fault(&self, kind: &str, keys: &[(&str, Value)]) -> Option<Occurrence> {
        let candidates = self.faults.iter().filter(|(fault, _)| fault.kind() == kind);
        let (fault, _) = candidates
            .filter(|(fault, _)| !conflicting_keys(fault, keys).contains(&"during"))
            .min_by_key(|(fault, _)| conflicting_keys(fault, keys).len())?;

        let mut fault = fault.clone();
        for (key, value) in keys {
            fault.keys.entry(*key).or_insert(value.clone());
        }
        // Removes keys that mean nothing in the resulting crash state.
        if fault.text_of("names") == Some("kept") {
            fault.keys.remove("lost_names");
        }
        if matches!(fault.text_of("state"), Some("synced" | "kept")) {
            fault.keys.remove("tear");
        }
        Some(fault)
    }

    /// The harshest allowed fault that restarts the program, and so makes it read most from its disk.
    pub(super) fn restart_fault(&self) -> Option<Occurrence> {
        [POWER_LOSS, KILL, STOP]
            .into_iter()
            .find_map(|kind| self.fault(kind, &[]))
    }

    /// Whether two faults choose their victims among the same nodes. If not, an overlap would make more nodes faulty at
    /// once than the experiment does.
    pub(super) fn may_overlap(&self, one: &Occurrence, other: &Occurrence) -> bool {
        let candidates = |fault| {
            self.selector(fault)
                .map(|selector| (&selector.among, &selector.node_role))
        };
        candidates(one) == candidates(other)
    }

    fn selector(&self, fault: &Occurrence) -> Option<&Selector> {
        let found = self
            .faults
            .iter()
            .find(|(allowed, _)| allowed.origin() == fault.origin());
        found.map(|(_, selector)| selector)
    }

    /// Chooses the victim now, so that a fault and its follow-up hit the same node.
    pub(super) fn pin_victim(&self, fault: &mut Occurrence, seed: u64) {
        if let Some(selector) = self.selector(fault)
            && selector.among.len() > 1
            && selector.pick == Pick::One
            && selector.node_role.is_none()
        {
            let nodes: Vec<_> = self
                .nodes
                .iter()
                .filter(|node| selector.among.contains(node))
                .collect();
            let node = nodes[(seed % nodes.len() as u64) as usize];
            fault.keys.insert("program".to_owned(), node.as_str().into());
        }
    }
}

/// Those of `keys` to which the file gives another value.
fn conflicting_keys<'a>(fault: &Occurrence, keys: &[(&'a str, Value)]) -> Vec<&'a str> {
    let differing = keys
        .iter()
        .filter(|(key, value)| fault.keys.get(*key).is_some_and(|set| set != value));
    differing.map(|(key, _)| *key).collect()
}

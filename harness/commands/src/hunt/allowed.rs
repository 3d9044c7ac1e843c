//! The faults of the file that the search may aim at the disk of one program.

use tally_config::Experiment;
use tally_core::{Pick, Selector};
use toml::Value;

use super::case::{Case, Occurrence};

pub(super) const POWER_LOSS: &str = "power-loss";
pub(super) const KILL: &str = "kill";
pub(super) const STOP: &str = "stop";
pub(super) const FULL: &str = "disk-full";
pub(super) const FAIL: &str = "disk-fail";
/// The kinds that test storage. Those that restart a program come first, from the hardest to the gentlest.
pub(super) const STORAGE: [&str; 5] = [POWER_LOSS, KILL, STOP, FULL, FAIL];

pub(super) struct Allowed {
    /// The name of the program, which all nodes of a cluster share.
    pub(super) program: String,
    pub(super) nodes: Vec<String>,
    faults: Vec<(Occurrence, Selector)>,
}

impl Allowed {
    /// One for each program that has such a fault. A fault with a trigger is aimed already.
    pub(super) fn of(original: &Case, experiment: &Experiment) -> Vec<Self> {
        let programs = experiment.service().map_or(&[][..], |service| &service.programs);
        let all = programs
            .chunk_by(|one, next| one.group() == next.group())
            .map(|group| {
                let nodes: Vec<String> = group.iter().map(|node| node.name.clone()).collect();
                let faults = experiment.faults.iter().filter_map(|fault| {
                    let occurrence = original.faults.iter().find(|one| one.origin() == fault.name)?;
                    let can_be_aimed = STORAGE.contains(&occurrence.kind())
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
        all.filter(|allowed| !allowed.faults.is_empty()).collect()
    }

    /// A fault of this kind, with those of `keys` that the file leaves open. None if the file has none for that moment.
    pub(super) fn fault(&self, kind: &str, keys: &[(&str, Value)]) -> Option<Occurrence> {
        let candidates = self.faults.iter().filter(|(fault, _)| fault.kind() == kind);
        let (fault, _) = candidates
            .filter(|(fault, _)| !conflicts(fault, keys).contains(&"during"))
            .min_by_key(|(fault, _)| conflicts(fault, keys).len())?;

        let mut fault = fault.clone();
        for (key, value) in keys {
            fault.keys.entry(*key).or_insert(value.clone());
        }
        if fault.get("names") == Some("kept") {
            fault.keys.remove("lost_names");
        }
        if matches!(fault.get("state"), Some("synced" | "kept")) {
            fault.keys.remove("tear");
        }
        Some(fault)
    }

    /// The fault that makes the program read most from its disk.
    pub(super) fn restart(&self) -> Option<Occurrence> {
        [POWER_LOSS, KILL, STOP]
            .into_iter()
            .find_map(|kind| self.fault(kind, &[]))
    }

    /// Whether two faults have the same candidates. Others must not overlap, because more nodes would be faulty than in the file.
    pub(super) fn may_overlap(&self, one: &Occurrence, other: &Occurrence) -> bool {
        let candidates = |fault| {
            self.selector(fault)
                .map(|selector| (&selector.among, &selector.node_role))
        };
        candidates(one) == candidates(other)
    }

    fn selector(&self, fault: &Occurrence) -> Option<&Selector> {
        let found = self.faults.iter().find(|(one, _)| one.origin() == fault.origin());
        found.map(|(_, selector)| selector)
    }

    /// Chooses the victim now, so that a fault and its follow-up hit the same node.
    pub(super) fn pin(&self, fault: &mut Occurrence, seed: u64) {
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
fn conflicts<'a>(fault: &Occurrence, keys: &[(&'a str, Value)]) -> Vec<&'a str> {
    let differing = keys
        .iter()
        .filter(|(key, value)| fault.keys.get(*key).is_some_and(|set| set != value));
    differing.map(|(key, _)| *key).collect()
}

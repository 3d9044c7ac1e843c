//! Which of the wanted modules each connected member has compiled.

use std::collections::{BTreeMap, BTreeSet};

use tally_model::function::Version;
use tally_model::{NodeId, SetId};

use super::News;

#[derive(Debug, Default)]
pub(super) struct Members {
    max_faulty: usize,
    wanted: Vec<Version>,
    loaded: BTreeMap<NodeId, BTreeSet<Version>>,
    /// The sets that were last said to be compiling.
    compiling_sets: BTreeSet<SetId>,
}

impl Members {
    pub(super) fn new(max_faulty: usize) -> Self {
        Self {
            max_faulty,
            ..Self::default()
        }
    }

    pub(super) fn note(&mut self, news: News) {
        match news {
            // It may be a new process. An old one answers at once.
            News::Up(member) if member.runs_functions() => drop(self.loaded.insert(member, BTreeSet::new())),
            News::Up(_) => {}
            News::Lost(member) => drop(self.loaded.remove(&member)),
            News::Loaded(member, version) => {
                self.loaded
                    .entry(member)
                    .and_modify(|loaded| loaded.extend([version]));
            }
        }
    }

    /// Sets what is wanted. A member may evict any other module, so those are forgotten.
    pub(super) fn want(&mut self, versions: Vec<Version>) {
        for loaded in self.loaded.values_mut() {
            loaded.retain(|version| versions.contains(version));
        }
        self.wanted = versions;
    }

    /// The first module that each member lacks. One at a time leaves its compiler to a call that needs another.
    pub(super) fn next_requests(&self) -> Vec<(NodeId, Version)> {
        let next = |loaded: &BTreeSet<Version>| {
            self.wanted
                .iter()
                .copied()
                .find(|version| !loaded.contains(version))
        };
        self.loaded
            .iter()
            .filter_map(|(member, loaded)| Some((*member, next(loaded)?)))
            .collect()
    }

    /// The sets that cannot answer a call of this module yet. As many replicas as may be faulty are not waited for.
    fn sets_lacking(&self, version: Version) -> impl Iterator<Item = SetId> {
        let mut lacking = BTreeMap::<SetId, (bool, usize)>::new();
        for (member, _) in self
            .loaded
            .iter()
            .filter(|(_, loaded)| !loaded.contains(&version))
        {
            match *member {
                NodeId::Worker(set) => lacking.entry(set).or_default().0 = true,
                NodeId::Replica(set, _) => lacking.entry(set).or_default().1 += 1,
                NodeId::Control => {}
            }
        }
        let is_too_many = |(worker, replicas): (bool, usize)| worker || replicas > self.max_faulty;
        lacking
            .into_iter()
            .filter_map(move |(set, members)| is_too_many(members).then_some(set))
    }

    /// Whether at least `expected` members are connected, and all their sets can answer a call of this module.
    pub(super) fn have(&self, version: Version, expected: usize) -> bool {
        self.loaded.len() >= expected && self.sets_lacking(version).next().is_none()
    }

    /// The modules that each set lacks, if it lacks any or did the last time.
    pub(super) fn compiling_by_set(&mut self) -> BTreeMap<SetId, Vec<Version>> {
        let mut by_set = BTreeMap::<SetId, Vec<Version>>::new();
        for &version in &self.wanted {
            for set in self.sets_lacking(version) {
                by_set.entry(set).or_default().push(version);
            }
        }
        for set in std::mem::replace(&mut self.compiling_sets, by_set.keys().copied().collect()) {
            by_set.entry(set).or_default();
        }
        by_set
    }
}

#[cfg(test)]
mod tests {
    use tally_model::Layer;

    use super::*;

    #[test]
    fn a_set_compiles_until_its_worker_and_all_but_f_replicas_have_the_module() {
        let [set, other] = [Layer::Call, Layer::Add].map(|layer| SetId { layer, number: 1 });
        let (worker, replicas) = (
            NodeId::Worker(set),
            [0, 1].map(|index| NodeId::Replica(set, index)),
        );
        let [first, second] = [1, 2].map(|byte| Version([byte; 32]));
        let mut members = Members::new(1);
        members.want(vec![first, second]);
        assert!(members.have(first, 0) && !members.have(first, 3));

        for member in [worker, replicas[0], replicas[1], NodeId::Worker(other)] {
            members.note(News::Up(member));
        }
        members.note(News::Loaded(worker, first));
        assert_eq!(
            members.next_requests(),
            [(worker, second), (replicas[0], first), (replicas[1], first)]
        );
        assert!(!members.have(first, 3));

        members.note(News::Loaded(replicas[0], first));
        assert!(members.have(first, 3));
        assert_eq!(members.compiling_by_set(), [(set, vec![second])].into());

        members.note(News::Loaded(worker, second));
        members.note(News::Lost(replicas[0]));
        assert_eq!(members.compiling_by_set(), [(set, Vec::new())].into());
        assert!(members.compiling_by_set().is_empty());

        members.note(News::Up(worker));
        assert_eq!(members.compiling_by_set(), [(set, vec![first, second])].into());
    }
}

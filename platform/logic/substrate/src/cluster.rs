//! A model of a cluster: pods with unique names that start, run and end, and a watch that may skip to the newest state.

use std::collections::BTreeMap;

use tally_model::{Pod, PodPhase, PodSpec};

/// The number of a pod among all that the cluster ever had.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PodIndex(pub u32);

/// All pods, and the changes that the watch has not reported yet.
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    /// All pods there ever were, by index.
    all: Vec<Pod>,
    /// Pods that are not gone, by name.
    alive: BTreeMap<String, PodIndex>,
    changed: BTreeMap<PodIndex, Pod>,
}

impl Cluster {
    /// No pods.
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates a pod unless one of that name exists; the index is returned only for a new pod.
    pub fn create(&mut self, spec: &PodSpec) -> (Pod, Option<PodIndex>) {
        let name = spec.name();
        if let Some(&PodIndex(index)) = self.alive.get(&name) {
            return (self.all[index as usize].clone(), None);
        }
        let index = PodIndex(self.all.len() as u32);
        let pod = Pod {
            name: name.clone(),
            node: spec.node,
            incarnation: spec.incarnation,
            phase: PodPhase::Starting,
            address: None,
            process: None,
        };
        self.all.push(pod.clone());
        self.alive.insert(name, index);
        self.changed.insert(index, pod.clone());
        (pod, Some(index))
    }

    /// Marks a pod as running; false unless it was starting.
    pub fn mark_running(&mut self, index: PodIndex) -> bool {
        let Some(pod) = self.all.get_mut(index.0 as usize) else {
            return false;
        };
        if pod.phase != PodPhase::Starting {
            return false;
        }
        pod.phase = PodPhase::Running;
        pod.address = Some(address_of(index));
        self.changed.insert(index, pod.clone());
        true
    }

    /// Ends a pod; false if it had ended before.
    pub fn mark_gone(&mut self, index: PodIndex) -> bool {
        let Some(pod) = self.all.get_mut(index.0 as usize) else {
            return false;
        };
        if pod.phase == PodPhase::Gone {
            return false;
        }
        pod.phase = PodPhase::Gone;
        pod.address = None;
        self.alive.remove(&pod.name);
        self.changed.insert(index, pod.clone());
        true
    }

    /// The pod with this index, alive or gone.
    pub fn pod(&self, index: PodIndex) -> Option<&Pod> {
        self.all.get(index.0 as usize)
    }

    /// The live pod with this name.
    pub fn index_of(&self, name: &str) -> Option<PodIndex> {
        self.alive.get(name).copied()
    }

    /// Pods that are not gone.
    pub fn alive(&self) -> impl Iterator<Item = (PodIndex, &Pod)> {
        self.alive
            .values()
            .map(|&index| (index, &self.all[index.0 as usize]))
    }

    /// The first report of a new watch: every pod that is not gone.
    pub fn begin_watch(&mut self) -> Vec<Pod> {
        self.changed.clear();
        self.alive().map(|(_, pod)| pod.clone()).collect()
    }

    /// What changed since the last call, the newest state of each pod.
    pub fn take_changes(&mut self) -> Vec<Pod> {
        std::mem::take(&mut self.changed).into_values().collect()
    }
}

/// The address of a pod that runs.
fn address_of(index: PodIndex) -> String {
    format!("pod:{}", index.0)
}

impl PodIndex {
    /// The pod behind an address of this cluster.
    pub fn from_address(address: &str) -> Option<Self> {
        address.strip_prefix("pod:")?.parse().ok().map(Self)
    }
}

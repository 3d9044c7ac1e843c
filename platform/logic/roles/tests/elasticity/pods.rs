//! Pods that start after a while and can be killed or paused.

use std::collections::{BTreeMap, BTreeSet};

use tally_model::{NodeId, Pod, PodPhase, PodSpec};

#[derive(Clone, Debug)]
pub(crate) struct FakePod {
    pub(crate) pod: Pod,
    /// Exists but does not answer.
    pub(crate) paused: bool,
    /// Runs, but nothing gets through to it or from it.
    pub(crate) cut_off: bool,
}

/// All fake pods, and the changes that the pod watch has not reported yet.
#[derive(Debug, Default)]
pub(crate) struct FakePods {
    alive: BTreeMap<String, FakePod>,
    used_names: BTreeSet<String>,
    changes: BTreeMap<String, Pod>,
}

impl FakePods {
    /// Idempotent while the pod exists; a name must never come back.
    pub(crate) fn create(&mut self, spec: &PodSpec) -> Pod {
        let name = spec.name();
        if let Some(existing) = self.alive.get(&name) {
            return existing.pod.clone();
        }
        assert!(self.used_names.insert(name.clone()), "{name} was used before");
        let pod = Pod {
            name: name.clone(),
            node: spec.node,
            incarnation: spec.incarnation,
            phase: PodPhase::Starting,
            address: None,
            process: None,
        };
        self.alive.insert(
            name,
            FakePod {
                pod: pod.clone(),
                paused: false,
                cut_off: false,
            },
        );
        self.notify(&pod);
        pod
    }

    /// Marks a pod as running if it still exists.
    pub(crate) fn run(&mut self, name: &str) {
        if let Some(fake) = self.alive.get_mut(name) {
            fake.pod.phase = PodPhase::Running;
            fake.pod.address = Some(format!("10.0.0.1/{name}"));
            let pod = fake.pod.clone();
            self.notify(&pod);
        }
    }

    /// Ends a pod; does nothing if there is none.
    pub(crate) fn end(&mut self, name: &str) {
        if let Some(mut fake) = self.alive.remove(name) {
            fake.pod.phase = PodPhase::Gone;
            fake.pod.address = None;
            self.notify(&fake.pod);
        }
    }

    pub(crate) fn pause(&mut self, name: &str, paused: bool) {
        if let Some(fake) = self.alive.get_mut(name) {
            fake.paused = paused;
        }
    }

    pub(crate) fn cut_off(&mut self, name: &str) {
        if let Some(fake) = self.alive.get_mut(name) {
            fake.cut_off = true;
        }
    }

    /// Whether this incarnation answers a probe; none if it is silent. A pod that is not running refuses connections.
    pub(crate) fn health(&self, node: NodeId, incarnation: u32) -> Option<bool> {
        let running = self.alive.values().find(|fake| {
            fake.pod.node == node
                && fake.pod.incarnation == incarnation
                && fake.pod.phase == PodPhase::Running
        });
        match running {
            Some(fake) if fake.paused || fake.cut_off => None,
            running => Some(running.is_some()),
        }
    }

    /// True if this incarnation runs and answers.
    pub(crate) fn is_healthy(&self, node: NodeId, incarnation: u32) -> bool {
        self.health(node, incarnation) == Some(true)
    }

    pub(crate) fn all(&self) -> Vec<Pod> {
        self.alive.values().map(|fake| fake.pod.clone()).collect()
    }

    /// The changes since the last call.
    pub(crate) fn take_changes(&mut self) -> Vec<Pod> {
        std::mem::take(&mut self.changes).into_values().collect()
    }

    fn notify(&mut self, pod: &Pod) {
        self.changes.insert(pod.name.clone(), pod.clone());
    }
}

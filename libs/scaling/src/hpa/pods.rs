//! How a metric treats each pod.

/// How a metric treats a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodState {
    /// Its sample counts.
    Counted,
    /// Not ready yet: its sample is dropped; it counts as idle if the others ask for more.
    Unready,
    /// It has no sample: it counts as idle when scaling up and as busy when scaling down.
    Missing,
    /// Failed or being deleted: left out entirely.
    Ignored,
}

/// One pod as a metric sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PodSample {
    /// How it is treated; a counted pod without usage is missing.
    pub state: PodState,
    /// Usage in milli-units, if there is a sample.
    pub usage: Option<i64>,
    /// Requested amount in milli-units, if every container has a request; only utilization needs it.
    pub request: Option<i64>,
}

impl PodSample {
    /// The state, with a counted pod that has no sample among the missing.
    pub(super) const fn group(&self) -> PodState {
        match (self.state, self.usage) {
            (PodState::Counted, None) => PodState::Missing,
            (state, _) => state,
        }
    }

    /// The sample, unless the pod is missing.
    pub(super) fn sample(&self) -> Option<i64> {
        if self.state == PodState::Missing {
            None
        } else {
            self.usage
        }
    }
}

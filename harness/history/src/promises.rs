//! `promises.json`: what an experiment file says about availability.

use serde::{Deserialize, Serialize};

use crate::window::Window;

/// The share of a load's requests that may fail, unless the file says otherwise.
pub const DEFAULT_ERROR_BUDGET: f64 = 0.01;

/// What the service is held to. It follows from the file alone, so no response can change it. Times are in nanoseconds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Promises {
    /// The measure phase.
    pub measure: Window,
    /// How long the service may take to recover once a fault has ended; none if it may stay down.
    pub recovery: Option<u64>,
    /// Whether clients stay with their node, so that each node has to serve again.
    pub is_pinned: bool,
    /// In the order of the experiment.
    pub loads: Vec<LoadPromises>,
}

/// The promises about one load.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LoadPromises {
    /// The share of requests that may fail, if an expectation states one.
    pub error_budget: Option<f64>,
    /// The share that may fail outside the faults, by the load's limit on errors and its `tolerate`. Older trials lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_routine_errors: Option<f64>,
    /// The highest limit on latency that an expectation states.
    pub latency: Option<u64>,
    /// Whether users wait for each response before they send again.
    pub is_closed: bool,
}

impl Promises {
    /// For a trial that was recorded before `promises.json` existed.
    pub const UNSTATED: Self = Self {
        measure: Window::ALWAYS,
        recovery: None,
        is_pinned: false,
        loads: Vec::new(),
    };

    pub(crate) fn of_load(&self, load: u16) -> LoadPromises {
        self.loads.get(usize::from(load)).copied().unwrap_or_default()
    }
}

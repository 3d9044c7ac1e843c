//! `promises.json`: what an experiment file says about availability.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::window::Window;

/// The share of a load's requests that may fail, unless the file says otherwise.
pub const DEFAULT_ERROR_BUDGET: f64 = 0.01;

/// Whether a limit of `share` allows more errors than the default. A share such as 1 - 0.99 is not exact.
pub fn exceeds_default_budget(share: f64) -> bool {
    share > DEFAULT_ERROR_BUDGET + 1e-7
}

/// What the service is held to. It follows from the file alone, so no response can change it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Promises {
    /// The measure phase.
    pub measure: Window,
    /// How long the service may take to recover once a fault has ended; none if it may stay down.
    #[serde(default, with = "crate::time::nanoseconds::option")]
    pub recovery: Option<Duration>,
    /// Whether clients stay with their node, so that each node has to serve again.
    pub is_pinned: bool,
    /// In the order of the experiment.
    pub loads: Vec<LoadPromises>,
}

/// The promises about one load.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LoadPromises {
    /// The share of requests that may fail, if an expectation states one.
    pub error_budget: Option<f64>,
    /// The share that may fail outside the faults, by the load's limit on errors and its `tolerate`. Older trials lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_routine_errors: Option<f64>,
    /// The same without the limits that include the time of the faults, and so may be meant only for their errors.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_steady_errors: Option<f64>,
    /// Replaces `max_routine_errors` for each step, if a step has a limit or a `tolerate` of its own. Otherwise empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub max_step_errors: Vec<f64>,
    /// The highest limit on latency that an expectation states, unless only for the time before the faults.
    #[serde(default, with = "crate::time::nanoseconds::option")]
    pub latency: Option<Duration>,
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
        self.loads.get(usize::from(load)).cloned().unwrap_or_default()
    }
}

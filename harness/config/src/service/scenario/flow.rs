//! The order of a scenario's steps: choices, conditions and loops.
//!
//! Steps are referred to by their indices in the scenario. A pass is one execution of a loop's body.

use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_request::{Cell, Check, Template};

use crate::think::Think;

/// The most passes of a loop that is not limited by time.
pub const MAX_PASSES: u64 = 1_000_000;

/// A user takes one branch of each of these choices, in order. A plain step is a choice with one branch.
pub type Flow = Vec<Vec<Branch>>;

/// One way through a choice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Branch {
    /// Its share of the choice's iterations, relative to the other branches.
    pub weight: u32,
    /// Its steps; may be none.
    pub steps: Range<usize>,
    /// The condition or loop around the steps; none if each step is taken once, in order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub block: Option<Box<Block>>,
}

/// Steps under a condition or in a loop, with what precedes and follows them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Block {
    /// The `if` condition. It is tested once, before any pass.
    pub condition: Option<Check>,
    /// The steps that are taken instead if `condition` is false.
    pub otherwise: Flow,
    /// The limit on the number of passes, or on their time.
    pub repeat: Option<Repeat>,
    /// A variable, and the list or range that gives it a value for each pass.
    pub each: Option<(String, Template)>,
    /// The `while` condition, tested before each pass.
    pub as_long_as: Option<Check>,
    /// The condition that ends the loop, tested after each pass.
    pub until: Option<Check>,
    /// The variables that are set at the start of each pass.
    pub set: Vec<(String, Template)>,
    /// The samples of custom metrics that are taken after `set`, from variables and the latest response.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metrics: Vec<super::Capture>,
    /// The steps of a pass.
    pub body: Flow,
    /// The steps of the body, if they are sent at once.
    pub parallel: Option<Range<usize>>,
    /// The pause after each pass.
    pub think: Option<Think>,
}

/// The bound of a loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Repeat {
    /// A number of passes, drawn from this inclusive range.
    Times(u64, u64),
    /// No pass begins after this long.
    For(Duration),
}

impl Branch {
    /// These steps in order.
    pub const fn plain(steps: Range<usize>) -> Self {
        Self {
            weight: 1,
            steps,
            block: None,
        }
    }
}

impl Block {
    /// Whether it may have several passes.
    pub const fn is_loop(&self) -> bool {
        self.repeat.is_some() || self.each.is_some() || self.as_long_as.is_some() || self.until.is_some()
    }

    /// The number of values of `each`, if the file spells them out.
    pub(super) fn each_value_count(&self) -> Option<u64> {
        let (_variable, values) = self.each.as_ref()?;
        let list = Cell::from(values.text());
        match list.range() {
            Some(range) => {
                // The lower bound of a range's size hint is its length.
                let (length, _) = range.size_hint();
                Some(length as u64)
            }
            None => Some(list.elements()?.len() as u64),
        }
    }

    /// The mean number of passes; one if it depends on the service.
    fn mean_passes(&self) -> f64 {
        if self.until.is_some() || self.as_long_as.is_some() {
            return 1.0;
        }
        match self.repeat {
            Some(Repeat::Times(least, most)) => (least + most) as f64 / 2.0,
            _ => self.each_value_count().unwrap_or(1) as f64,
        }
    }
}

/// Whether `flow` takes each of its steps once, in order.
pub(super) fn is_plain(flow: &[Vec<Branch>]) -> bool {
    flow.iter()
        .all(|choice| matches!(&choice[..], [Branch { block: None, .. }]))
}

/// All blocks of `flow`, however deep.
pub(super) fn blocks(flow: &[Vec<Branch>]) -> Vec<&Block> {
    let outermost = flow.iter().flatten().filter_map(|branch| branch.block.as_deref());
    outermost
        .flat_map(|block| [vec![block], blocks(&block.body), blocks(&block.otherwise)].concat())
        .collect()
}

/// The mean cost of one run through `flow`, assuming that every condition holds. The caller chooses the unit:
/// `step_cost` gives the cost of a step by its index, and `cost_per_second` that of a pause. With costs of 1 and 0, the
/// result counts requests.
pub(super) fn mean_cost(flow: &[Vec<Branch>], step_cost: &dyn Fn(usize) -> f64, cost_per_second: f64) -> f64 {
    let cost = |branch: &Branch| match &branch.block {
        None => branch.steps.clone().map(step_cost).sum(),
        Some(block) => {
            let pass = mean_cost(&block.body, step_cost, cost_per_second)
                + block.think.map_or(0.0, |think| think.max.as_secs_f64()) * cost_per_second;
            match block.repeat {
                // A timed loop lasts for its time, or for one pass if that is longer.
                Some(Repeat::For(time)) if block.until.is_none() => {
                    pass.max(time.as_secs_f64() * cost_per_second)
                }
                _ => pass * block.mean_passes(),
            }
        }
    };
    let choice_cost = |choice: &Vec<Branch>| {
        let weighted: f64 = choice
            .iter()
            .map(|branch| f64::from(branch.weight) * cost(branch))
            .sum();
        weighted / choice.iter().map(|branch| f64::from(branch.weight)).sum::<f64>()
    };
    flow.iter().map(choice_cost).sum()
}

/// The mean number of requests in one run through `flow`, and the mean sum of its pauses in seconds. `seconds` chooses
/// the length of a pause from its range. A condition that guards a request is assumed to hold, and a loop without a
/// count to make one pass.
pub(super) fn mean_requests_and_pauses(
    flow: &[Vec<Branch>],
    steps: &[super::Step],
    seconds: fn(Think) -> f64,
) -> (f64, f64) {
    let of_branch = |branch: &Branch| match &branch.block {
        None => {
            let pauses = steps[branch.steps.clone()].iter().filter_map(|step| step.think);
            (branch.steps.len() as f64, pauses.map(seconds).sum())
        }
        Some(block) => {
            let (requests, pauses) = mean_requests_and_pauses(&block.body, steps, seconds);
            // This condition guards no request, so it is assumed to be false.
            if block.condition.is_some() && requests == 0.0 {
                return mean_requests_and_pauses(&block.otherwise, steps, seconds);
            }
            (
                requests * block.mean_passes(),
                (pauses + block.think.map_or(0.0, seconds)) * block.mean_passes(),
            )
        }
    };

    let mut total_requests = 0.0;
    let mut total_pauses = 0.0;
    for choice in flow {
        let total_weight: f64 = choice.iter().map(|branch| f64::from(branch.weight)).sum();
        for branch in choice {
            let share = f64::from(branch.weight) / total_weight;
            let (requests, pauses) = of_branch(branch);
            total_requests = requests.mul_add(share, total_requests);
            total_pauses = pauses.mul_add(share, total_pauses);
        }
    }
    (total_requests, total_pauses)
}

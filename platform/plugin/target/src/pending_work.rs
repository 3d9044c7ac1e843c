//! How long the configured service times alone can keep the platform from answering.

use std::time::Duration;

use tally_model::{PlatformConfig, Work, WorkDistribution};

/// A worker draws a service time of at most this multiple of its mean.
const LONGEST_DRAW: u32 = 20;

/// The service times of the requests that the platform still works on.
#[derive(Clone, Copy, Debug, Default)]
pub struct PendingWork {
    /// The longest request, if its tasks run in turn and one of them draws its longest time.
    longest_request: Duration,
    /// The time that one set needs for the tasks that can end without completing a request.
    intermediate_tasks: Duration,
}

impl PendingWork {
    /// Counts one pending request.
    pub fn include(&mut self, platform: &PlatformConfig, expression: &str) {
        let Ok(expression) = tally_expression::parse_with_calls(expression) else {
            return;
        };
        let tasks = expression.dag().tasks;
        let operators = tasks.iter().filter_map(|task| platform.work_of(task.operation));
        let calls = expression
            .calls()
            .filter_map(|(name, _)| platform.functions.get(name).copied());
        let works: Vec<Work> = operators.chain(calls).collect();

        let drift = platform.scaling.drift.map_or(1.0, |drift| drift.factor.max(1.0));
        let mean = |work: &Work| work.mean.mul_f64(drift) * (1 + u32::from(work.replicas));
        let total: Duration = works.iter().map(mean).sum();
        let shortest = works.iter().map(mean).min().unwrap_or_default();
        let random = works
            .iter()
            .filter(|work| !matches!(work.distribution, WorkDistribution::Fixed));
        let tail = random.map(mean).max().unwrap_or_default() * (LONGEST_DRAW - 1);

        self.longest_request = self.longest_request.max(total + tail);
        self.intermediate_tasks += total.saturating_sub(shortest) / platform.slots.max(1);
    }

    /// The time that may pass without an answer. The longest request counts twice, because a crash makes a task start again.
    pub(crate) fn silence(self) -> Duration {
        self.longest_request * 2 + self.intermediate_tasks
    }
}

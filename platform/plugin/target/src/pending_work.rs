//! Estimates how long a healthy platform may go without answering, given the service times of its pending requests.
//!
//! For example, if a task is configured to take a minute, 30 s of silence do not show that its request is lost.

use std::time::Duration;

use tally_model::{PlatformConfig, Work, WorkDistribution};

/// A worker draws a service time of at most this multiple of its mean.
const MAX_SERVICE_TIME_FACTOR: u32 = 20;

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
        let operator_times = tasks.iter().filter_map(|task| platform.work_of(task.operation));
        let call_times = expression
            .calls()
            .filter_map(|(name, _)| platform.functions.get(name).copied());
        let service_times: Vec<Work> = operator_times.chain(call_times).collect();

        let drift = platform.scaling.drift.map_or(1.0, |drift| drift.factor.max(1.0));
        // If the replicas repeat the work (`work.replicas`), it counts twice.
        let mean = |work: &Work| work.mean.mul_f64(drift) * (1 + u32::from(work.replicas));
        let total: Duration = service_times.iter().map(mean).sum();
        let shortest = service_times.iter().map(mean).min().unwrap_or_default();
        let random_times = service_times
            .iter()
            .filter(|work| !matches!(work.distribution, WorkDistribution::Fixed));
        // `total` already includes the mean of that task once.
        let longest_draw_excess =
            random_times.map(mean).max().unwrap_or_default() * (MAX_SERVICE_TIME_FACTOR - 1);

        self.longest_request = self.longest_request.max(total + longest_draw_excess);
        // One task completes the request. Assuming that it is the shortest gives the longest silence.
        self.intermediate_tasks += total.saturating_sub(shortest) / platform.slots.max(1);
    }

    /// The time that may pass without an answer. The longest request counts twice, because a crash makes a task start again.
    pub(crate) fn max_silence(self) -> Duration {
        self.longest_request * 2 + self.intermediate_tasks
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use tally_model::WorkKind;

    use super::*;

    /// A platform on which every operator takes `seconds` on average.
    fn platform(seconds: u64, distribution: WorkDistribution, slots: u32) -> PlatformConfig {
        let work = Work {
            kind: WorkKind::Delay,
            mean: Duration::from_secs(seconds),
            distribution,
            replicas: false,
            processor: 0,
        };
        PlatformConfig {
            work: [Some(work); 4],
            slots,
            ..PlatformConfig::default()
        }
    }

    /// The silence that requests with these numbers of tasks explain.
    fn silence(platform: &PlatformConfig, requests: &[usize]) -> Duration {
        let mut pending = PendingWork::default();
        for tasks in requests {
            let operands: Vec<String> = (0..=*tasks).map(|operand| (operand + 2).to_string()).collect();
            pending.include(platform, &operands.join("+"));
        }
        pending.max_silence()
    }

    fn requests() -> impl Strategy<Value = Vec<usize>> {
        prop::collection::vec(1..6_usize, 1..12)
    }

    proptest! {
        /// One slot runs the tasks in any order, and a crash repeats one of them.
        #[test]
        fn no_order_of_tasks_outlasts_the_silence(
            mut requests in requests(),
            seconds in 1..60_u64,
            picks in prop::collection::vec(0..1_000_usize, 60),
        ) {
            let allowed = silence(&platform(seconds, WorkDistribution::Fixed, 1), &requests);
            let mut tasks_run = 1;
            for pick in picks {
                let request = pick % requests.len();
                requests[request] -= 1;
                tasks_run += 1;
                if requests[request] == 0 {
                    break;
                }
            }
            prop_assert!(Duration::from_secs(seconds * tasks_run) <= allowed);
        }

        /// Each task of such a backlog ends in an answer, so its length must not hide a loss.
        #[test]
        fn a_backlog_of_single_tasks_adds_no_silence(count in 1..50_usize, seconds in 1..60_u64) {
            let requests = vec![1; count];
            for (distribution, means) in [(WorkDistribution::Fixed, 2), (WorkDistribution::Exponential, 40)] {
                let allowed = silence(&platform(seconds, distribution, 1), &requests);
                prop_assert_eq!(allowed, Duration::from_secs(seconds * means));
            }
        }

        #[test]
        fn the_silence_grows_with_the_work_in_any_order(
            mut requests in requests(),
            seconds in 1..60_u64,
            slots in 1..17_u32,
        ) {
            let fixed = |seconds, slots| platform(seconds, WorkDistribution::Fixed, slots);
            let allowed = silence(&fixed(seconds, slots), &requests);
            prop_assert_eq!(silence(&PlatformConfig::default(), &requests), Duration::ZERO);
            prop_assert!(silence(&fixed(seconds, slots), &requests[1..]) <= allowed);
            prop_assert!(silence(&fixed(seconds, slots + 1), &requests) <= allowed);
            prop_assert!(silence(&fixed(seconds + 1, slots), &requests) > allowed);
            requests.sort_unstable();
            prop_assert_eq!(silence(&fixed(seconds, slots), &requests), allowed);
        }
    }
}

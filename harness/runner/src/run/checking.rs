//! Checks the history of a run against its plan, at the end of the run and in `tally check`.

use tally_checkers::Options;
use tally_config::Plan;

/// Every request of the plan must have a line, results given in the file are checked, and the plan's seed selects the
/// sample to audit. How many requests a closed load sends depends on the responses, so they are not counted.
pub fn check_options(plan: &Plan) -> Options {
    Options {
        planned: plan.closed.is_empty().then_some(plan.open_requests()),
        expected: plan.expected_responses(),
        seed: plan.seed,
        ..Options::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::fixtures::{SERVICE, experiment};

    /// The plan's seed selects the audited sample. Missing requests are reported only for open loads.
    #[test]
    fn the_plan_says_what_is_checked() {
        let open = check_options(&experiment("0s", SERVICE).1);
        assert_eq!((open.seed, open.planned), (11, Some(1_000)));
        let closed = SERVICE.replace("\"constant\"\nrate = \"50/s\"", "\"closed\"\nusers = 2");
        assert_eq!(check_options(&experiment("0s", &closed).1).planned, None);
    }
}

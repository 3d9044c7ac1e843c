//! Checks the history of a run against its plan, at the end of the run and in `tally check`.

use tally_checkers::Options;
use tally_config::Plan;
use tally_history::{Result, RunReader, TrialReader};

/// Every request of the plan must have a line, answers given in the file are checked, and the plan's seed selects the
/// certificates to verify. How many requests a closed load sends depends on the answers, so they are not counted.
pub fn check_options(plan: &Plan) -> Options {
    Options {
        planned: plan.closed.is_empty().then_some(plan.schedule.len() as u64),
        expected: plan.expected(),
        seed: plan.seed,
        ..Options::default()
    }
}

/// The plan of a trial: its own, or that of the run.
///
/// # Errors
/// If it cannot be read.
pub fn plan_of(run: &RunReader, trial: &TrialReader) -> Result<Plan> {
    trial.plan()?.map_or_else(|| run.plan(), Ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Equal seeds verify the same certificates, other seeds others. Missing requests are reported only for open loads.
    #[test]
    fn the_plan_says_what_is_checked() {
        let plan = |seed: u64, pattern: &str| {
            let text = format!(
                "version = 1\nname = \"one\"\nseed = {seed}\n\
                 phases = {{ warmup = \"0s\", measure = \"1s\", drain = \"1s\" }}\n\
                 [[load]]\nname = \"l\"\n{pattern}\nexpr = [{{ text = \"1+1\", answer = \"2\" }}]\n\
                 [[expect]]\nthat = \"lost == 0\"\n"
            );
            Plan::expand(
                &tally_config::parse(&text, tally_platform_config::format()).unwrap(),
                tally_platform_config::format(),
            )
        };
        let open = check_options(&plan(11, "pattern = \"constant\"\nrate = \"2/s\""));
        assert_eq!((open.seed, open.planned, open.expected.len()), (11, Some(2), 2));
        let closed = check_options(&plan(12, "pattern = \"closed\"\nusers = 2"));
        assert_eq!((closed.seed, closed.planned), (12, None));
    }
}

//! The platform in virtual time. [`Simulated`] records a trial like any other. A [`Scenario`] and a [`Measured`] trial are simulated in
//! memory, to compare scaling policies and to calibrate the costs.

mod arm;
mod calibration;
mod facts;
mod fault;
mod measured;
mod record;
mod start;
mod system;
mod timeline;
mod trial;

pub use arm::{PolicyResult, Scenario};
pub use calibration::{Calibration, CalibrationError, MachineCosts};
pub use facts::Facts;
pub use measured::Measured;
pub use start::StartError;
pub use system::Simulated;
pub use trial::{Setup, run_trial, thread_cpu_time};

#[cfg(test)]
mod tests {
    #[test]
    fn the_answers_that_a_file_states_are_checked() {
        let text = "version = 1\nname = 'one'\nphases = { warmup = '0s', measure = '1s', drain = '1s' }\n\
                    [[load]]\nname = 'l'\npattern = 'constant'\nrate = '2/s'\nexpr = [{ text = '1+1', answer = '2' }]\n\
                    [[expect]]\nthat = 'lost == 0'\n";
        let format = tally_platform_config::format();
        let plan = tally_config::Plan::expand(&tally_config::parse(text, format).unwrap(), format);
        let expected = tally_runner::run::check_options(&plan).expected;
        assert_eq!(expected, [(0, "2".to_owned()), (1, "2".to_owned())].into());
    }
}

//! Runs plans in virtual time and records them like any other run; also runs swarms.

mod arm;
mod calibration;
mod facts;
mod fault;
mod fit;
mod record;
mod start;
mod swarm;
mod system;
mod threads;
mod timeline;
mod trial;

pub(crate) use arm::{PolicyResult, Scenario};
pub(crate) use calibration::Calibration;
pub(crate) use facts::Facts;
pub(crate) use fit::{Measured, fit, predict};
pub(crate) use swarm::{Swarm, run_all_twins, run_swarm};
pub(crate) use system::Simulated;
#[cfg(feature = "mutants")]
pub(crate) use threads::plant;
pub(crate) use threads::run_parallel;
pub(crate) use trial::{Setup, run_trial};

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

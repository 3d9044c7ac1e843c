//! Gives every trial of an experiment its own seed.

use tally_config::Experiment;

/// The experiment for trial `number`, from 1. The first has the file's seed; each other trial has another, because
/// confidence intervals need independent trials.
pub(crate) fn of_trial(experiment: &Experiment, number: u32) -> Experiment {
    with_seed(experiment, seed(experiment.seed, number.saturating_sub(1)))
}

/// The same experiment drawn from another seed.
pub fn with_seed(experiment: &Experiment, seed: u64) -> Experiment {
    crate::registry().format.with_seed(experiment, seed)
}

/// The seed after `earlier` trials; seeds of files are whole numbers up to 2^63 - 1.
pub const fn seed(first: u64, earlier: u32) -> u64 {
    (first.wrapping_add(earlier as u64)) & (i64::MAX as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first trial is what the file says, the others are the file with the next seeds.
    #[test]
    fn every_trial_has_a_seed_of_its_own() {
        let file = |seed: u64| {
            let text = format!(
                "version = 1\nname = \"one\"\nseed = {seed}\n\
                 phases = {{ warmup = \"0s\", measure = \"1s\", drain = \"1s\" }}\n\
                 [[load]]\nname = \"l\"\npattern = \"poisson\"\nrate = \"20/s\"\nrequest = \"GET /\"\n[target]\nurl = \"localhost\""
            );
            tally_config::parse(&text, &crate::registry().format).unwrap()
        };
        for number in 1..=3 {
            assert_eq!(of_trial(&file(7), number), file(6 + u64::from(number)));
        }
        assert_eq!(seed(i64::MAX as u64, 1), 0);
    }
}

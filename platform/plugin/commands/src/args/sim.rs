//! Flags of the simulation commands.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

/// The default protocols of a swarm, which draws a random platform for each seed. Changing the list
/// changes what every seed gives.
const PROTOCOLS: &str = "none,pbft,direct,vote,collect";

/// A number of threads.
fn parse_jobs(text: &str) -> Result<usize, String> {
    let number = text.parse().ok().filter(|jobs| *jobs > 0);
    number.ok_or_else(|| "a number from 1 on is wanted".to_owned())
}

/// A number of minutes that fits in a [`Duration`].
fn parse_minutes(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(minutes) if Duration::try_from_secs_f64(minutes * 60.0).is_ok() => Ok(minutes),
        Ok(minutes) if minutes > 0.0 => Err("that is too long".to_owned()),
        _ => Err("expected a number of minutes, 0 or more".to_owned()),
    }
}

#[derive(Debug, Args)]
pub(crate) struct Sim {
    /// Experiment files, or names from the catalog. Without any, a swarm: each seed draws another platform, load and
    /// faults.
    #[arg(value_name = "EXPERIMENT")]
    pub(crate) files: Vec<PathBuf>,
    /// How many seeds [default: 1 per file or with --seed, 100 for a swarm].
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) seeds: Option<u64>,
    /// The first seed; the file's if none is given, 0 for a swarm.
    #[arg(long)]
    pub(crate) seed: Option<u64>,
    /// With files, the length of the measure phase in virtual minutes; without, how many real minutes a swarm runs.
    #[arg(long, value_parser = parse_minutes)]
    pub(crate) minutes: Option<f64>,
    /// Change a value of the file: `--set platform.scaler=fixed-2`.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// Compare policies on the same arrivals, with names or `all`; without it, those that the files name (`policies` of
    /// `[platform]`), and without these each file is run as it stands.
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', requires = "files")]
    pub(crate) policies: Vec<String>,
    /// Compare policies once per value: `--sweep platform.start_delay=100ms,2s,30s`. Several make a grid.
    #[arg(long, value_name = "KEY=A,B,...", requires = "files")]
    pub(crate) sweep: Vec<String>,
    /// How long a pod takes to start, instead of the file's `start_delay` [default: 60ms].
    #[arg(long, value_name = "DURATION")]
    pub(crate) start_delay: Option<String>,
    /// Fit the simulation's costs to local runs of the experiments [default: burst, dependent, chaos-leader], on --seeds seeds
    /// [default: 3], and measure the error on as many others. Later simulations of experiments use these costs.
    #[arg(long, conflicts_with_all = ["seed", "minutes", "policies", "sweep", "start_delay", "twins", "protocols", "jobs", "shrink", "trace", "coverage"])]
    pub(crate) calibrate: bool,
    /// Run every scenario of N rounds in which two replicas have one identity; 2 rounds are 4,096 scenarios.
    #[arg(long, value_name = "ROUNDS", value_parser = clap::value_parser!(u32).range(1..=3), conflicts_with_all = ["files", "seeds", "seed"])]
    pub(crate) twins: Option<u32>,
    /// Protocols a swarm draws from.
    #[arg(long, value_delimiter = ',', default_value = PROTOCOLS)]
    pub(crate) protocols: Vec<String>,
    /// Threads of a swarm or a comparison [default: all cores].
    #[arg(long, value_parser = parse_jobs)]
    pub(crate) jobs: Option<usize>,
    /// Shrink the schedule of a failing seed to a minimal one.
    #[arg(long)]
    pub(crate) shrink: bool,
    /// Print what happened, one line per event.
    #[arg(long)]
    pub(crate) trace: bool,
    /// Plant a bug (only in builds with the feature `mutants`).
    #[cfg(feature = "mutants")]
    #[arg(long, value_name = "NAME")]
    pub(crate) mutant: Option<String>,
    /// Print how often each rare event happened.
    #[arg(long)]
    pub(crate) coverage: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Replay {
    /// A run in virtual time: `latest`, `NAME/latest`, or its path.
    #[arg(value_name = "RUN", required_unless_present = "seed", conflicts_with = "seed")]
    pub(crate) run: Option<String>,
    /// Which of its trials.
    #[arg(long, default_value_t = 1)]
    pub(crate) trial: u32,
    /// A seed of a swarm instead.
    #[arg(long)]
    pub(crate) seed: Option<u64>,
    /// Protocols that the swarm drew from.
    #[arg(long, value_delimiter = ',', default_value = PROTOCOLS)]
    pub(crate) protocols: Vec<String>,
    /// The trace that the seed must give; without it, the seed is run twice and both traces are compared.
    #[arg(long, value_name = "TRACE", requires = "seed")]
    pub(crate) expect: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::parse_minutes;

    #[test]
    fn minutes_must_be_a_duration() {
        assert_eq!(parse_minutes("0"), Ok(0.0));
        assert_eq!(parse_minutes("1.5"), Ok(1.5));
        for text in ["inf", "1e18", "NaN", "-1", "soon"] {
            assert!(parse_minutes(text).is_err(), "{text}");
        }
    }
}

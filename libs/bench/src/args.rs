//! Parses the flags of cargo, libtest, nextest and criterion, and our own.

use clap::builder::RangedU64ValueParser;
use clap::{Parser, value_parser};

/// Runs the benchmarks whose name contains a FILTER, or all of them.
///
/// Criterion's options for sampling, such as --sample-size, apply to the microbenchmarks.
#[derive(Clone, Debug, Parser)]
#[command(bin_name = "cargo bench --", args_override_self = true)]
pub struct Args {
    #[arg(value_name = "FILTER")]
    filters: Vec<String>,
    /// Cargo passes it.
    #[arg(long, hide = true)]
    bench: bool,
    /// List the benchmarks instead of running them
    #[arg(long)]
    pub list: bool,
    /// Run each one briefly, to check that it works
    #[arg(long)]
    test: bool,
    /// A FILTER is a whole name
    #[arg(long)]
    exact: bool,
    /// Leave out names that contain TEXT
    #[arg(long, value_name = "TEXT")]
    skip: Vec<String>,
    /// Also run the slow benchmarks, which otherwise need a FILTER
    #[arg(long)]
    include_ignored: bool,
    /// Run only the slow benchmarks
    #[arg(long)]
    ignored: bool,
    /// Measure for a shorter time
    #[arg(long)]
    pub quick: bool,
    /// Save the results
    #[arg(long, short, value_name = "NAME", value_parser = file_name)]
    pub save_baseline: Option<String>,
    /// Compare with saved results
    #[arg(long, short, value_name = "NAME", value_parser = file_name)]
    pub baseline: Option<String>,
    /// The same, but a missing baseline is no error
    #[arg(long, value_name = "NAME", value_parser = file_name)]
    pub baseline_lenient: Option<String>,
    /// Do not save the results
    #[arg(long)]
    pub discard_baseline: bool,
    /// Smallest change that counts as one
    // The lower bound is exclusive, so it lies just below 0 to allow 0 itself.
    #[arg(long, value_name = "SHARE", value_parser = between(-f64::MIN_POSITIVE, 1.0))]
    pub noise_threshold: Option<f64>,
    /// Print less
    #[arg(long, short)]
    pub quiet: bool,
    /// Print more
    #[arg(long, short)]
    pub verbose: bool,
    /// workloads: trials of each workload
    #[arg(long, value_name = "N", value_parser = RangedU64ValueParser::<usize>::new().range(1..=1_000))]
    pub trials: Option<usize>,
    /// reaction: bursts for each operation
    #[arg(long, value_name = "N", value_parser = RangedU64ValueParser::<usize>::new().range(1..=500))]
    pub bursts: Option<usize>,
    /// scaling: seeds for each trace
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=10_000))]
    pub seeds: Option<u64>,
    /// scaling: the time that a worker takes to start
    #[arg(long, value_name = "SECONDS", value_parser = between(0.0, 3_600.0))]
    pub start: Option<f64>,
    /// agreement: length of each measurement
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=600_000))]
    pub millis: Option<u64>,
    #[command(flatten)]
    pub(crate) criterion: CriterionFlags,
    /// Test runners pass these; they change nothing here.
    #[arg(long = "format", short = 'Z', aliases = ["test-threads", "logfile", "plotting-backend"], hide = true)]
    _ignored_values: Vec<String>,
    /// These too.
    #[arg(long = "noplot", short = 'n', aliases = ["nocapture", "no-capture", "show-output"], hide = true)]
    _ignored_switches: bool,
}

// These are passed on. They are validated here, because criterion panics on a value out of range.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Criterion's options")]
pub(crate) struct CriterionFlags {
    #[arg(long, short, alias = "colour", value_parser = ["auto", "always", "never"])]
    pub(crate) color: Option<String>,
    #[arg(long, value_parser = ["criterion", "bencher"])]
    pub(crate) output_format: Option<String>,
    #[arg(long, value_parser = value_parser!(u32).range(10..=1_000_000))]
    pub(crate) sample_size: Option<u32>,
    #[arg(long, value_parser = value_parser!(u32).range(1..=10_000_000))]
    pub(crate) nresamples: Option<u32>,
    #[arg(long, value_parser = between(1e-6, 3_600.0))]
    pub(crate) warm_up_time: Option<f64>,
    #[arg(long, value_parser = between(1e-6, 3_600.0))]
    pub(crate) measurement_time: Option<f64>,
    #[arg(long, value_parser = value_parser!(u32).range(1..=3_600))]
    pub(crate) profile_time: Option<u32>,
    #[arg(long, value_parser = between(0.0, 1.0))]
    pub(crate) confidence_level: Option<f64>,
    #[arg(long, value_parser = between(0.0, 1.0))]
    pub(crate) significance_level: Option<f64>,
}

fn file_name(text: &str) -> Result<String, &'static str> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let fits =
        (1..=64).contains(&text.len()) && !text.starts_with(['.', '-']) && text.chars().all(is_allowed);
    fits.then(|| text.to_owned())
        .ok_or("expected up to 64 letters, digits, `-`, `_` and `.`")
}

/// Parses a number strictly between the bounds.
fn between(low: f64, high: f64) -> impl Fn(&str) -> Result<f64, String> + Clone {
    move |text| {
        let number = text.parse().ok().filter(|number| low < *number && *number < high);
        // `abs` keeps a bound just below zero from being printed as "-0".
        number.ok_or_else(|| format!("expected a number between {:.0} and {high}", low.abs()))
    }
}

impl Args {
    /// Parses the arguments of this process. Exits after printing the help or an error.
    pub fn from_env() -> Self {
        // After a stray `--`, the `--bench` that cargo appends would be a filter.
        Self::parse_from(std::env::args_os().filter(|word| word != "--"))
    }

    #[cfg(test)]
    pub(crate) fn from_line(line: &str) -> Result<Self, clap::Error> {
        Self::try_parse_from(["bench"].into_iter().chain(line.split_whitespace()))
    }

    /// True under `cargo bench`. False under `cargo test --benches` and `cargo bench -- --test`, which only check that it works.
    pub const fn measures(&self) -> bool {
        self.bench && !self.test
    }

    /// Whether the filters select the benchmark `name`.
    pub fn selects(&self, name: &str) -> bool {
        !self.ignored && self.matches(name)
    }

    /// Whether the slow benchmark `name` is selected. It is measured only if a filter or a flag asks for it, but tested
    /// and listed like any other.
    pub(crate) fn selects_slow(&self, name: &str) -> bool {
        let is_requested = !self.filters.is_empty() || self.ignored || self.include_ignored;
        self.matches(name) && (is_requested || !self.measures() || self.list)
    }

    fn matches(&self, name: &str) -> bool {
        let fits = |text: &String| {
            if self.exact {
                name == text
            } else {
                name.contains(text)
            }
        };
        (self.filters.is_empty() || self.filters.iter().any(fits)) && !self.skip.iter().any(fits)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_bench_without_test_measures() {
        for (line, measures) in [("", false), ("--bench", true), ("--test --bench", false)] {
            assert_eq!(Args::from_line(line).unwrap().measures(), measures, "{line}");
        }
    }

    #[test]
    fn a_value_is_never_a_filter() {
        let args =
            Args::from_line("--color never --format=terse burst --trials 7 -s main -Z unstable-options")
                .unwrap();
        assert_eq!(args.filters, ["burst"]);
        assert_eq!(args.trials, Some(7));
        assert_eq!(args.save_baseline, Some("main".to_owned()));
    }

    #[test]
    fn bad_arguments_are_errors_that_name_the_flag() {
        for line in [
            "--frobnicate",
            "--trials 0",
            "--trials x",
            "--trials --bench",
            "--baseline",
            "--baseline ../x",
            "--noise-threshold 2",
            "--sample-size 3",
            "--warm-up-time 0",
            "--start NaN",
            "--list=yes",
        ] {
            let flag = line.split([' ', '=']).next().unwrap();
            assert!(
                Args::from_line(line).unwrap_err().to_string().contains(flag),
                "{line}"
            );
        }
    }

    #[test]
    fn filters_follow_libtest() {
        for (line, selected) in [
            ("", true),
            ("workloads", true),
            ("urs", true),
            ("urs --exact", false),
            ("workloads/burst --exact", true),
            ("steady burst", true),
            ("steady", false),
            ("(", false),
            ("workloads --skip burst", false),
            ("--ignored", false),
            ("--include-ignored", true),
        ] {
            assert_eq!(
                Args::from_line(line).unwrap().selects("workloads/burst"),
                selected,
                "{line}"
            );
        }
    }

    #[test]
    fn a_slow_benchmark_is_measured_only_on_request() {
        for (line, selected) in [
            ("--bench", false),
            ("--bench --list", true),
            ("--bench --test", true),
            ("--bench faults", true),
            ("--bench workloads", false),
            ("--bench --ignored", true),
            ("--bench --include-ignored", true),
        ] {
            assert_eq!(
                Args::from_line(line).unwrap().selects_slow("faults/kills"),
                selected,
                "{line}"
            );
        }
    }
}

//! Parses the flags of cargo, libtest, nextest and criterion, and our own.

use std::process::ExitCode;
use std::str::FromStr;

use crate::console::{note, print};

const HELP: &str = "\
Usage: cargo bench [FILTER] [-- FILTER... OPTION...]

Runs the benchmarks whose name contains a FILTER, or all of them.

  --list                     List the benchmarks instead of running them
  --test                     Run each one briefly, to check that it works
  --exact                    A FILTER is a whole name
  --skip TEXT                Leave out names that contain TEXT
  --include-ignored          Also run the slow benchmarks, which otherwise need a FILTER
  --ignored                  Run only the slow benchmarks
  --quick                    Measure for a shorter time
  --save-baseline NAME       Save the results
  --baseline NAME            Compare with saved results
  --baseline-lenient NAME    The same, but a missing baseline is no error
  --noise-threshold SHARE    Smallest change that counts as one
  --quiet, --verbose         Print less, or more
  --trials N                 workloads: trials of each workload
  --bursts N                 reaction: bursts for each operation
  --seeds N, --start SECONDS scaling: seeds for each trace; the time that a worker takes to start
  --millis N                 agreement: length of each measurement

Criterion's options for sampling, such as --sample-size, apply to the microbenchmarks.";

/// What a flag accepts. Criterion's flags are validated here too, because it panics on a value out of range.
#[derive(Clone, Copy)]
enum Value {
    None,
    Text,
    /// Becomes a file name.
    Name,
    /// A whole number from the first bound to the second, inclusive.
    Count(u32, u32),
    /// A number strictly between the two bounds.
    Number(f64, f64),
    OneOf(&'static [&'static str]),
}

const FLAGS: &[(&str, Value)] = &[
    ("--bench", Value::None),
    ("--test", Value::None),
    ("--list", Value::None),
    ("--help", Value::None),
    ("--exact", Value::None),
    ("--skip", Value::Text),
    ("--ignored", Value::None),
    ("--include-ignored", Value::None),
    ("--quick", Value::None),
    ("--quiet", Value::None),
    ("--verbose", Value::None),
    ("--save-baseline", Value::Name),
    ("--baseline", Value::Name),
    ("--baseline-lenient", Value::Name),
    ("--discard-baseline", Value::None),
    // The lower bound is exclusive, so it lies just below 0 to allow 0 itself.
    ("--noise-threshold", Value::Number(-f64::MIN_POSITIVE, 1.0)),
    ("--trials", Value::Count(1, 1_000)),
    ("--bursts", Value::Count(1, 500)),
    ("--seeds", Value::Count(1, 10_000)),
    ("--start", Value::Number(0.0, 3_600.0)),
    ("--millis", Value::Count(1, 600_000)),
    // Passed on to criterion.
    ("--color", Value::OneOf(&["auto", "always", "never"])),
    ("--output-format", Value::OneOf(&["criterion", "bencher"])),
    ("--sample-size", Value::Count(10, 1_000_000)),
    ("--nresamples", Value::Count(1, 10_000_000)),
    ("--warm-up-time", Value::Number(1e-6, 3_600.0)),
    ("--measurement-time", Value::Number(1e-6, 3_600.0)),
    ("--profile-time", Value::Count(1, 3_600)),
    ("--confidence-level", Value::Number(0.0, 1.0)),
    ("--significance-level", Value::Number(0.0, 1.0)),
    // Tools pass these; they change nothing here.
    ("--format", Value::Text),
    ("--test-threads", Value::Text),
    ("--logfile", Value::Text),
    ("--plotting-backend", Value::Text),
    ("-Z", Value::Text),
    ("--noplot", Value::None),
    ("--nocapture", Value::None),
    ("--show-output", Value::None),
];

const ALIASES: &[(&str, &str)] = &[
    ("-h", "--help"),
    ("-q", "--quiet"),
    ("-v", "--verbose"),
    ("-s", "--save-baseline"),
    ("-b", "--baseline"),
    ("-c", "--color"),
    ("-n", "--noplot"),
    ("--colour", "--color"),
    ("--no-capture", "--nocapture"),
];

impl Value {
    /// What was expected, if `text` does not fit.
    fn unmet_expectation(self, text: &str) -> Option<String> {
        let is_name_char = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        let (fits, expected) = match self {
            Self::None => (false, "no value".to_owned()),
            Self::Text => return None,
            Self::Name => (
                (1..=64).contains(&text.len())
                    && !text.starts_with(['.', '-'])
                    && text.chars().all(is_name_char),
                "a name of up to 64 letters, digits, `-`, `_` and `.`".to_owned(),
            ),
            Self::Count(min, max) => (
                text.parse().is_ok_and(|count| (min..=max).contains(&count)),
                format!("a whole number from {min} to {max}"),
            ),
            Self::Number(low, high) => (
                text.parse()
                    .is_ok_and(|number: f64| low < number && number < high),
                // `abs` keeps a bound just below zero from being printed as "-0".
                format!("a number between {:.0} and {high}", low.abs()),
            ),
            Self::OneOf(words) => (words.contains(&text), format!("one of {}", words.join(", "))),
        };
        (!fits).then_some(expected)
    }
}

/// A parsed command line. Every value in it has been validated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Args {
    filters: Vec<String>,
    /// Each flag by its long name, with its value or an empty text.
    flags: Vec<(&'static str, String)>,
}

impl Args {
    /// Parses the arguments of this process.
    ///
    /// # Errors
    /// The exit code, after the help or an error message was printed.
    pub fn from_env() -> Result<Self, ExitCode> {
        let words = std::env::args_os().skip(1);
        match Self::parse(words.map(|word| word.to_string_lossy().into_owned())) {
            Ok(args) if args.has("--help") => {
                print(HELP);
                Err(ExitCode::SUCCESS)
            }
            Ok(args) => Ok(args),
            Err(message) => {
                note(&format!("error: {message}\nhelp: cargo bench -- --help"));
                Err(ExitCode::from(2))
            }
        }
    }

    /// Parses arguments, without the program's name.
    ///
    /// # Errors
    /// An unknown flag, or a missing or invalid value.
    pub fn parse(words: impl IntoIterator<Item = String>) -> Result<Self, String> {
        let mut args = Self::default();
        let mut words = words.into_iter();
        while let Some(word) = words.next() {
            if word == "--" {
                continue;
            }
            if !word.starts_with('-') {
                args.filters.push(word);
                continue;
            }
            let (typed, inline_value) = match word.split_once('=') {
                Some((flag, value)) => (flag, Some(value.to_owned())),
                // An unstable option with its value attached, such as `-Zunstable-options`, is ignored.
                None if word.len() > 2 && word.starts_with("-Z") => continue,
                None => (word.as_str(), None),
            };
            let alias = ALIASES.iter().find(|(alias, _)| *alias == typed);
            let long = alias.map_or(typed, |(_, long)| long);
            let known = FLAGS.iter().find(|(flag, _)| *flag == long);
            let &(flag, kind) = known.ok_or(format!("unknown flag `{typed}`"))?;
            if matches!(kind, Value::None) && inline_value.is_none() {
                args.flags.push((flag, String::new()));
                continue;
            }
            // Cargo appends `--bench`, which must not stand in for a missing value.
            let value = inline_value.or_else(|| words.next().filter(|next| !next.starts_with("--")));
            let value = value.ok_or(format!("{flag} needs a value"))?;
            if let Some(expected) = kind.unmet_expectation(&value) {
                return Err(format!("{flag} takes {expected}, not `{value}`"));
            }
            args.flags.push((flag, value));
        }
        Ok(args)
    }

    /// Whether a flag was given, by its long name.
    pub fn has(&self, flag: &str) -> bool {
        self.flags.iter().any(|(name, _)| *name == flag)
    }

    /// The last value of a flag.
    pub fn value<T: FromStr>(&self, flag: &str) -> Option<T> {
        let (_, value) = self.flags.iter().rfind(|(name, _)| *name == flag)?;
        value.parse().ok()
    }

    /// True under `cargo bench`. False under `cargo test --benches` and `cargo bench -- --test`, which only check that it works.
    pub fn measures(&self) -> bool {
        self.has("--bench") && !self.has("--test")
    }

    /// Whether the filters select the benchmark `name`.
    pub fn selects(&self, name: &str) -> bool {
        !self.has("--ignored") && self.matches(name)
    }

    /// Whether the slow benchmark `name` is selected. It is measured only if a filter or a flag asks for it, but tested
    /// and listed like any other.
    pub(crate) fn selects_slow(&self, name: &str) -> bool {
        let is_requested = !self.filters.is_empty() || self.has("--ignored") || self.has("--include-ignored");
        self.matches(name) && (is_requested || !self.measures() || self.has("--list"))
    }

    fn matches(&self, name: &str) -> bool {
        let exact = self.has("--exact");
        let fits = |text: &String| if exact { name == text } else { name.contains(text) };
        let mut skips = self.flags.iter().filter(|(flag, _)| *flag == "--skip");
        (self.filters.is_empty() || self.filters.iter().any(fits)) && !skips.any(|(_, text)| fits(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Args, String> {
        Args::parse(line.split_whitespace().map(str::to_owned))
    }

    #[test]
    fn only_bench_without_test_measures() {
        for (line, measures) in [("", false), ("--bench", true), ("--test --bench", false)] {
            assert_eq!(parse(line).unwrap().measures(), measures, "{line}");
        }
    }

    #[test]
    fn a_value_is_never_a_filter() {
        let args =
            parse("--color never --format=terse burst --trials 7 -s main -Z unstable-options").unwrap();
        assert_eq!(args.filters, ["burst"]);
        assert_eq!(args.value("--trials"), Some(7));
        assert_eq!(args.value("--save-baseline"), Some("main".to_owned()));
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
            assert!(parse(line).unwrap_err().contains(flag), "{line}");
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
                parse(line).unwrap().selects("workloads/burst"),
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
                parse(line).unwrap().selects_slow("faults/kills"),
                selected,
                "{line}"
            );
        }
    }
}

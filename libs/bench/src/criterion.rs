//! Puts a criterion suite behind the shared command line.
//!
//! Criterion takes its mode only from the arguments of its process, rejects flags that it does not know, and reads a filter as a
//! regular expression. So the suite runs in a child process, whose arguments are made here.

use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use crate::Args;
use crate::console::{note, print};
use crate::runner::{Benchmark, run_selected, target_directory};

/// Set in the child process.
const CHILD_ENV: &str = "TALLY_BENCH_CRITERION";

/// The `main` of an executable whose `suite` calls `Criterion::configure_from_args`. Its benchmarks are named `GROUP/ID`;
/// `others` do not use criterion.
pub fn run_criterion(group: &str, suite: fn(), others: Vec<Benchmark<'_>>) -> ExitCode {
    if std::env::var_os(CHILD_ENV).is_some() {
        suite();
        return ExitCode::SUCCESS;
    }
    let args = Args::from_env();
    match select_and_run(group, &args) {
        Ok(exit) if exit == ExitCode::SUCCESS => run_selected(&args, others),
        Ok(exit) => exit,
        Err(error) => {
            note(&format!("error: {group}: {error}"));
            ExitCode::FAILURE
        }
    }
}

fn select_and_run(group: &str, args: &Args) -> io::Result<ExitCode> {
    let results_directory = std::env::var_os("CRITERION_HOME")
        .map_or_else(|| target_directory().join("criterion"), PathBuf::from);
    let program = std::env::current_exe()?;
    let child_command = || {
        let mut command = Command::new(&program);
        command
            .env(CHILD_ENV, "1")
            .env("CRITERION_HOME", &results_directory);
        command
    };
    let listed = child_command().arg("--list").stderr(Stdio::inherit()).output()?;
    if !listed.status.success() {
        return Err(io::Error::other("the benchmarks could not be listed"));
    }
    let listed = String::from_utf8_lossy(&listed.stdout);
    let ids: Vec<&str> = listed
        .lines()
        .filter_map(|line| line.strip_suffix(": benchmark"))
        .filter(|id| args.selects(&format!("{group}/{id}")))
        .collect();
    if ids.is_empty() || args.list {
        for id in ids {
            print(&format!("{group}/{id}: benchmark"));
        }
        return Ok(ExitCode::SUCCESS);
    }
    if let Some(name) = &args.baseline
        && args.measures()
        && !has_directory(&results_directory, name)
    {
        note(&format!(
            "error: there is no baseline `{name}`; make it with --save-baseline"
        ));
        return Ok(ExitCode::from(2));
    }
    let passed = child_command()
        .arg(exact_names_regex(&ids))
        .args(options(args))
        .status()?
        .success();
    Ok(if passed {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// A regular expression that matches exactly these names.
fn exact_names_regex(ids: &[&str]) -> String {
    // Every character is written as its code, `a` as `\x{61}`, so that none has a special meaning.
    let escape = |id: &&str| -> String {
        let parts = id.chars().map(|c| format!("\\x{{{:x}}}", u32::from(c)));
        parts.collect::<Vec<_>>().concat()
    };
    format!("^({})$", ids.iter().map(escape).collect::<Vec<_>>().join("|"))
}

/// Criterion's flags, without the combinations that it rejects.
fn options(args: &Args) -> Vec<String> {
    if !args.measures() {
        return vec!["--test".to_owned()];
    }
    fn flag(name: &str, value: Option<impl Display>) -> Option<String> {
        value.map(|value| format!("--{name}={value}"))
    }
    let switch = |name: &str, is_set: bool| is_set.then(|| format!("--{name}"));
    let own = &args.criterion;
    let options = [
        switch("bench", true),
        flag("color", own.color.as_ref()),
        flag("output-format", own.output_format.as_ref()),
        flag("sample-size", own.sample_size),
        flag("nresamples", own.nresamples),
        flag("warm-up-time", own.warm_up_time),
        flag("measurement-time", own.measurement_time),
        flag("profile-time", own.profile_time),
        flag("noise-threshold", args.noise_threshold),
        flag("confidence-level", own.confidence_level),
        flag("significance-level", own.significance_level),
        switch("verbose", args.verbose).or(switch("quiet", args.quiet)),
        switch("quick", args.quick && own.sample_size.is_none()),
        // With `--baseline`, criterion panics on a benchmark that is newer than the baseline.
        flag(
            "baseline-lenient",
            args.baseline.as_ref().or(args.baseline_lenient.as_ref()),
        )
        .or(flag("save-baseline", args.save_baseline.as_ref()))
        .or(switch("discard-baseline", args.discard_baseline)),
    ];
    options.into_iter().flatten().collect()
}

/// Whether there is a directory `name` at any depth below `root`. Criterion stores a baseline as such directories.
fn has_directory(root: &Path, name: &str) -> bool {
    let entries = std::fs::read_dir(root).into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .any(|entry| entry.file_name() == name || has_directory(&entry.path(), name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn criterion_gets_only_flags_that_it_accepts_together() {
        for (line, expected) in [
            ("--bench --test --quick", "--test"),
            ("--bench --trials 3 --quick -q -v", "--bench --verbose --quick"),
            ("--bench --quick --sample-size 10", "--bench --sample-size=10"),
            ("--bench -s new -b old", "--bench --baseline-lenient=old"),
        ] {
            let args = Args::from_line(line).unwrap();
            assert_eq!(options(&args).join(" "), expected);
        }
    }
}

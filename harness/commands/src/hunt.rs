//! `tally hunt EXPERIMENT`: searches for a violation, shrinks it, and writes it as an experiment file.
//!
//! The search runs cases until one yields a finding. That case is reduced to the faults and load that the failure
//! needs, and then repeated to measure how reliably it fails.

mod aim;
mod allowed;
mod backoff;
mod case;
mod coverage;
mod explain;
mod failovers;
mod progress;
mod restarts;
mod runner;
mod search;
mod shrink;
mod sites;
mod strikes;
mod sweep;
#[cfg(test)]
mod tests;
mod vary;

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use serde_json::json;
use tally_base::Cause;
use tally_config::parse_duration;
use tally_config::{Experiment, Feature, Service, TargetKind};
use tally_core::Capability;
use tally_output::{CommandError, Exit, Output};

use self::allowed::{Allowed, DISK_FAIL, POWER_LOSS, STORAGE_KINDS};
use self::backoff::Backoff;
use self::case::Case;
use self::coverage::Coverage;
use self::failovers::Failovers;
use self::runner::{Finding, Runner};
use self::search::search;
use self::sweep::Sweep;
use crate::global::Global;
use crate::validate::load;

/// How often the shrunk experiment is run to measure how reliably it fails.
const CONFIRMATIONS: u32 = 10;
/// No confirmation starts after this long, unless `--shrink-for` is longer.
const CONFIRM_FOR: Duration = Duration::from_mins(5);
/// A case that fails in fewer than 9 of 10 runs is tried with its faults this many times over.
const REPETITIONS: u64 = 4;

/// The flags of `tally hunt`.
#[derive(Debug, Args)]
pub(crate) struct Hunt {
    /// An experiment file. Only the faults in it are used.
    #[arg(value_name = "EXPERIMENT")]
    file: PathBuf,
    /// How long to search; the last run is finished.
    #[arg(long = "for", value_name = "TIME", default_value = "10m", value_parser = duration)]
    search_for: Duration,
    /// How long to shrink a violation at most.
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = duration)]
    shrink_for: Duration,
    /// The seed of the first run; overrides the file's.
    #[arg(long)]
    seed: Option<u64>,
}

fn duration(text: &str) -> Result<Duration, &'static str> {
    parse_duration(text).ok_or("write a duration such as 90s or 10m")
}

pub(crate) fn run(args: &Hunt, global: &Global, output: &Output) -> Result<Exit, CommandError> {
    let seed = args.seed.map(|seed| ("seed".to_owned(), seed.to_string()));
    let (text, experiment) = load(&args.file, seed.as_slice(), output)?;
    tally_load::register_secrets(&experiment, &global.runs_dir);
    let Some(service) = experiment
        .service()
        .filter(|service| service.kind().has(Feature::Hunt))
    else {
        let noun = experiment
            .service()
            .map_or("Tally's own platform", |service| service.kind().noun);
        let keys = TargetKind::keys_where(|kind| kind.has(Feature::Hunt));
        return Err(CommandError::refusal(
            format!("`tally hunt` does not support {noun}"),
            format!("it needs {keys} in [target]; `tally sim` searches the platform"),
        ));
    };
    let original = Case::of(&text, &experiment)
        .map_err(|error| CommandError::bad_input(error).context(args.file.display()))?;
    if experiment
        .expectations
        .iter()
        .any(|expectation| !expectation.is_default)
        || experiment.compare.is_some()
    {
        output.note("the search looks for checker violations, crashes and errors outside the faults; of [[expect]] it takes only how many errors you allow, and it ignores [compare]");
    }
    let mut runner = Runner::new(
        &service.folder,
        &global.runs_dir,
        Backoff::new(&experiment),
        output,
    );
    let mut coverage = Coverage::of(&original);
    coverage.omitted = unused_fault_kinds(service, &experiment);
    if coverage.omitted.contains(&POWER_LOSS) && !coverage.omitted.contains(&DISK_FAIL) {
        output.note("add a `power-loss`: without one, what a `disk-fail` lost stays in the page cache, and cannot be checked");
    }

    // Faults can be aimed at disk calls only if the programs can run on Tally's FUSE file system.
    let mut allowed = Allowed::of(&original, &experiment);
    if !service.kind().capabilities.contains(&Capability::Disk) {
        allowed.clear();
    } else if !allowed.is_empty()
        && let Err(error) = tally_disk::probe()
    {
        coverage.unobserved = Some(format!("FUSE does not work here ({error})"));
        allowed.clear();
    }
    let mut sweep = Sweep::new(&original, &experiment, allowed);
    let failovers = Failovers::new(&original, &experiment);
    let found = search(
        &original,
        args.search_for,
        &mut sweep,
        failovers,
        &mut runner,
        &mut coverage,
    );
    coverage.sites = sweep.coverage();

    let exit = match found {
        Ok(Some((case, finding))) => {
            return Ok(shrink_and_print(args, &case, &finding, runner, &coverage, output));
        }
        Ok(None) if why_inconclusive(&coverage, &runner).is_none() => Exit::Pass,
        Ok(None) => Exit::Inconclusive,
        Err(exit) if coverage.runs == 0 => return Err(CommandError::Reported(exit)),
        Err(exit) => exit,
    };
    let conclusion = why_inconclusive(&coverage, &runner).map_or_else(
        || "No violation was found in what was tried. That does not show that there is none.".to_owned(),
        |why| format!("Cannot tell: {why}."),
    );
    let kept = std::mem::take(&mut runner.kept_unchecked_runs);
    drop(runner);
    output.line(&conclusion);
    output.line(&coverage.to_string());
    for (directory, doubt) in &kept {
        output.line(&format!("kept: {}\n  {doubt}", report_location(directory)));
    }
    let kept: Vec<_> = kept.into_iter().map(|(directory, _)| directory).collect();
    let next = tally_runner::run::seed(original.seed, coverage.seeds_used);
    output.line(&format!(
        "continue: tally hunt {} --seed {next}",
        args.file.display()
    ));
    output.document(
        &json!({ "exit_code": exit.code(), "found": null, "coverage": coverage, "kept": kept, "next_seed": next }),
    );
    Ok(exit)
}

/// Why a search that found nothing is inconclusive; none if it is not.
fn why_inconclusive(coverage: &Coverage, runner: &Runner<'_>) -> Option<&'static str> {
    if runner.failures_with_overlap > 0 {
        Some("runs failed only when faults overlapped. Leave more time between the faults of the file")
    } else if coverage.checked == 0 {
        Some("no run could be checked")
    } else if !runner.kept_unchecked_runs.is_empty() {
        Some("a run that could not be checked may hide a violation")
    } else if !coverage.untested.is_empty() {
        Some("not every fault of the file was tested")
    } else if coverage.checked * 2 < coverage.runs {
        Some("most runs tested nothing")
    } else {
        None
    }
}

/// The basic kinds of fault that the target supports, and the file does not use.
fn unused_fault_kinds(service: &Service, experiment: &Experiment) -> Vec<&'static str> {
    let mut kinds = STORAGE_KINDS.to_vec();
    kinds.push("pause");
    if service.nodes().count() > 1 {
        kinds.push("partition");
    }

    kinds.retain(|&kind| {
        let needs = match kind {
            "kill" | "pause" => Capability::Processes,
            "stop" => Capability::Shutdown,
            "partition" => Capability::Partition,
            _ => Capability::Disk,
        };
        service.kind().capabilities.contains(&needs)
            && experiment.faults.iter().all(|fault| fault.kind.name() != kind)
    });
    kinds
}

/// A case, and how reliably it fails.
struct Confirmed {
    case: Case,
    reproduced: u32,
    runs: u32,
}

impl Confirmed {
    /// Whether the case failed in fewer than 9 of 10 runs.
    const fn is_unreliable(&self) -> bool {
        self.reproduced * 10 < self.runs * 9
    }
}

/// Repeats `case`, and counts how often it fails like `first`. `latest` is updated to the newest such finding.
fn measure_reliability(
    case: Case,
    limit: Duration,
    runner: &mut Runner<'_>,
    first: &Finding,
    latest: &mut Finding,
) -> Confirmed {
    let started = Instant::now();
    let mut result = Confirmed {
        case,
        reproduced: 0,
        runs: 0,
    };

    while result.runs < CONFIRMATIONS && started.elapsed() < limit {
        let label = format!("confirming {} of {CONFIRMATIONS}", result.runs + 1);
        let Some(has_failed) = runner.reproduces(&result.case, &label, first, latest) else {
            break;
        };
        result.reproduced += u32::from(has_failed);
        result.runs += 1;
    }
    result
}

/// Shrinks the case `found`, whose run gave the finding `first`. Then measures how often it fails, and prints the result.
fn shrink_and_print(
    args: &Hunt,
    found: &Case,
    first: &Finding,
    mut runner: Runner<'_>,
    coverage: &Coverage,
    output: &Output,
) -> Exit {
    // Saved at once, so that an interruption loses nothing.
    let file = create_shrunk_file(&args.file);
    let backoff = runner.backoff.for_new_pods();
    let save = |case: &Case, remark: &str| -> Result<&PathBuf, Cause> {
        let file = file.as_ref().map_err(ToString::to_string)?;
        let text = backoff.with_restart_waits(case).text()?;
        let text = format!("# Found by `tally hunt`. {remark}\n{}", without_secrets(&text));
        tally_secrets::gate::write_file(file, tally_secrets::gate::Content::Text, text)?;
        Ok(file)
    };
    let _reported_below = save(found, "Not shrunk.");
    let started = Instant::now();
    let mut latest = first.clone();
    runner.keeps_inconclusive_runs = false;
    runner.status = format!("looking for `{}` again", first.kinds[0]);
    let case = shrink::shrink(found.clone(), &first.suspects, &mut |case| {
        if started.elapsed() >= args.shrink_for {
            return None;
        }
        runner.reproduces(case, "shrinking", first, &mut latest)
    });

    let limit = args.shrink_for.max(CONFIRM_FOR);
    // If the shrunk case fails unreliably, a repetition of its faults or the unshrunk case may do better.
    let fallbacks = [case.repeated(REPETITIONS), found.clone()];
    let mut best = measure_reliability(case, limit, &mut runner, first, &mut latest);
    for case in fallbacks {
        if best.is_unreliable() && started.elapsed() < args.shrink_for && case != best.case {
            let other = measure_reliability(case, limit, &mut runner, first, &mut latest);
            if other.reproduced > best.reproduced {
                best = other;
            }
        }
    }

    let Confirmed {
        case,
        reproduced,
        runs,
    } = best;
    let exit = runner.finish(first.exit);
    let remark = match runs {
        0 => "The search ended before it was confirmed.".to_owned(),
        _ => format!("It reproduced in {reproduced} of {runs} runs."),
    };
    output.line(&format!(
        "{}  {}\n\n{coverage}\n",
        first.exit.word(),
        latest.sentence
    ));
    output.line(&format!("found:  {found}\nshrunk: {case}. {remark}"));
    for fault in &case.faults {
        output.line(&format!("  {fault}"));
    }
    for line in &latest.explanation {
        output.line(line);
    }
    if first.directory != latest.directory {
        if let (Some(before), Some(after)) = (&first.last_log_line, &latest.last_log_line) {
            output.line(&format!(
                "If these last log lines differ in kind, there are two bugs:\n  found:  {before}\n  shrunk: {after}"
            ));
        }
        output.line(&format!("first:  {}", report_location(&first.directory)));
    }
    output.line(&format!("report: {}", report_location(&latest.directory)));
    let saved = save(&case, &remark).map_err(|cause| {
        let error = CommandError::environment(cause)
            .context(format!("cannot write a file beside {}", args.file.display()));
        // The finding decides the exit code.
        output.report(error.with_help("repro.sh, in the folder of that run, repeats it"))
    });
    if let Ok(file) = saved {
        output.line(&format!("repeat: tally run {}", file.display()));
    }
    output.document(&json!({
        "exit_code": exit.code(),
        "coverage": coverage,
        "found": {
            "kind": first.kinds[0], "sentence": latest.sentence, "file": saved.ok(),
            "first_run": first.directory, "directory": latest.directory,
            "faults": case.faults.len(), "seconds": (case.warmup + case.measure) as f64 / 1e3,
            "reproduced": reproduced, "runs": runs, "explanation": latest.explanation,
        },
    }));
    exit
}

/// The page of the run in `directory`, or how to get one that could not be written.
fn report_location(directory: &Path) -> String {
    let page = directory.join(tally_history::Document::Report.file_name());
    if page.is_file() {
        return page.display().to_string();
    }
    format!("not written; `tally report {}` writes it", directory.display())
}

/// `text` with variables in place of its credentials, and a comment that names them. The file is meant for bug reports.
fn without_secrets(text: &str) -> String {
    let masked = tally_secrets::mask(text);
    let typed_by_user = tally_secrets::registered()
        .into_iter()
        .filter(|secret| secret.typed);
    let used = typed_by_user.filter(|secret| masked.contains(&format!("env.{} ", secret.variable)));
    let variables: Vec<String> = used.map(|secret| secret.variable).collect();
    if variables.is_empty() {
        return masked.into_owned();
    }
    format!(
        "# Credentials are left out: set {}.\n{masked}",
        variables.join(" and ")
    )
}

/// Creates `NAME-shrunk.toml`, or a numbered one, beside the experiment so that relative paths still work.
fn create_shrunk_file(experiment: &Path) -> io::Result<PathBuf> {
    let stem = experiment.file_stem().unwrap_or_default().display();
    // The experiment's read and write permissions are copied, and the owner always has both.
    let mode = experiment.metadata()?.mode() & 0o666 | 0o600;
    let mut number = 1;
    loop {
        let suffix = if number == 1 {
            String::new()
        } else {
            format!("-{number}")
        };
        let file = experiment.with_file_name(format!("{stem}-shrunk{suffix}.toml"));
        match File::options()
            .write(true)
            .create_new(true)
            .mode(mode)
            .open(&file)
        {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
            created => return created.map(|_| file),
        }
    }
}

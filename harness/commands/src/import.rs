//! `tally import FILE`: makes an experiment file from an API description, requests of a browser or of curl, or a trace.

mod description;
mod download;
mod requests;
mod secrets;
mod steps;
mod trace_experiment;
mod written;

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::overwrite;
use clap::{ArgMatches, Args};
use serde_json::{Map, Value, json};
use tally_tables::{Table, TableError};
use tally_workloads::{Recorded, TracePart, read_trace};

use tally_output::{CommandError, Exit, Output};
use tally_secrets::gate::{self, Content};

/// The flags of `tally import`.
#[derive(Debug, Args)]
pub(crate) struct Import {
    /// An OpenAPI description or its URL, a HAR file, a file of curl commands, or a trace of invocations; `-` reads all but a trace from standard input.
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// Trace: table of execution times of the functions.
    pub(crate) durations: Option<PathBuf>,
    /// Request rate [default: 10/s; for a description, two users for each load].
    #[arg(long, value_name = "RATE", help_heading = "Load (OpenAPI, HAR, curl)")]
    pub(crate) rate: Option<String>,
    /// How long the load lasts.
    #[arg(
        long = "for",
        value_name = "TIME",
        default_value = "30s",
        help_heading = "Load (OpenAPI, HAR, curl)"
    )]
    pub(crate) length: String,
    /// Where the service is [default: where the description came from, or else the server that it names].
    #[arg(long, value_name = "URL", help_heading = "OpenAPI")]
    pub(crate) url: Option<String>,
    /// Take only these operations: a tag, a method, or a `/path` with all below it. An id or `METHOD /path` names one, which is then sent even if it may do harm. May be repeated.
    #[arg(long, value_name = "OPERATIONS", help_heading = "OpenAPI")]
    pub(crate) only: Vec<String>,
    /// Never send these operations; written like --only.
    #[arg(long, value_name = "OPERATIONS", help_heading = "OpenAPI")]
    pub(crate) skip: Vec<String>,
    /// A header for every request: `Authorization: Bearer {{ env.TOKEN }}`. A credential replaces those of the description.
    #[arg(short = 'H', long = "header", value_name = "HEADER", help_heading = "OpenAPI")]
    pub(crate) headers: Vec<String>,
    /// Allow the download from this remote host, and load on it. Name only hosts that you may test.
    #[arg(long, value_name = "HOST", help_heading = "OpenAPI")]
    pub(crate) allow_host: Vec<String>,
    /// Import only requests to this host [default: the host of the first request].
    #[arg(long, value_name = "HOST", help_heading = "Requests (HAR, curl)")]
    pub(crate) host: Option<String>,
    /// Leave out scripts, style sheets, images, fonts and other media.
    #[arg(long, help_heading = "Requests (HAR, curl)")]
    pub(crate) no_static: bool,
    /// Write the extracted secrets to this file, as a shell script that only you can read.
    #[arg(long, value_name = "FILE", help_heading = "Requests (HAR, curl)")]
    pub(crate) secrets: Option<PathBuf>,
    /// Import only this function: FUNCTION or APP/FUNCTION; `*` sums all into one load [default: each by itself].
    #[arg(long, help_heading = "Trace")]
    pub(crate) function: Option<String>,
    /// The first minute to import.
    #[arg(long, default_value_t = 0, help_heading = "Trace")]
    pub(crate) from: usize,
    /// The number of minutes to import.
    #[arg(long, default_value_t = 60, help_heading = "Trace")]
    pub(crate) minutes: usize,
    /// Multiply the counts by this factor.
    #[arg(long, default_value_t = 1.0, help_heading = "Trace")]
    pub(crate) scale: f64,
    /// Replay each minute of the trace in this many seconds.
    #[arg(long, default_value_t = 60.0, help_heading = "Trace")]
    pub(crate) bucket: f64,
    /// Write to this file instead of standard output.
    #[arg(long)]
    pub(crate) out: Option<PathBuf>,
    /// OpenAPI: the command that starts the server, which the experiment then kills under load: `-- ./server --port '{{ port }}'`.
    #[arg(last = true, value_name = "PROGRAM")]
    pub(crate) command: Vec<String>,
}

/// The bounds of `bucket`, the seconds in which one minute of the trace is replayed.
const BUCKET_SECONDS: std::ops::RangeInclusive<f64> = 0.01..=86_400.0;

/// The value of `--function` that adds all functions up.
const ALL_AS_ONE: &str = "*";

/// Prints or writes the experiment. `given` shows which of `args` are on the command line, and which are defaults.
pub(crate) fn run(args: &Import, given: &ArgMatches, output: &Output) -> Result<Exit, CommandError> {
    requests::import(args, given, output).unwrap_or_else(|| import_trace(args, output))
}

fn import_trace(args: &Import, output: &Output) -> Result<Exit, CommandError> {
    match experiment_from_trace(args) {
        Ok(text) => print(args, &text, Map::new(), output).map(|()| Exit::Pass),
        Err(problems) => {
            let document =
                json!({ "problems": problems.iter().map(TableError::to_string).collect::<Vec<_>>() });
            let errors = CommandError::Several(problems.into_iter().map(CommandError::bad_input).collect());
            let note = "the file is no description, HAR file or curl commands, so it was read as a trace of Azure Functions";
            let exit = output.report(errors.with_note(note));
            output.document(&document);
            Ok(exit)
        }
    }
}

fn experiment_from_trace(args: &Import) -> Result<String, Vec<TableError>> {
    let bucket = check_flags(args).map_err(|problem| vec![problem])?;
    let open = |file: &Path| Table::open(file).map_err(|problem| vec![problem]);
    let invocations = open(&args.file)?;
    let durations = args.durations.as_deref().map(open).transpose()?;
    let part = TracePart {
        function: args.function.as_deref().filter(|name| *name != ALL_AS_ONE),
        first_minute: args.from,
        minutes: args.minutes,
    };
    let recorded = read_trace(invocations, durations, part)?;
    let counts = trace_experiment::scaled(&recorded.counts, args.scale);
    if counts.iter().all(|count| *count == 0) {
        return Err(vec![no_invocations_error(args, &recorded)]);
    }
    let text = trace_experiment::write(args, &recorded, bucket);
    match tally_config::parse(&text, &tally_runner::registry().format) {
        Ok(_) => Ok(text),
        Err(problems) => {
            let to_table_error = |problem: tally_base::Diagnostic| {
                let message = format!("the experiment would not be valid: {}", problem.message);
                let help = problem.help.unwrap_or_default();
                TableError::new(
                    message,
                    format!("{help}; take fewer --minutes, or another --scale or --bucket"),
                )
            };
            Err(problems.into_iter().map(to_table_error).collect())
        }
    }
}

/// Checks the bounds of all flags, and returns how long a minute of the trace is replayed.
fn check_flags(args: &Import) -> Result<Duration, TableError> {
    let refuse = |flag: &str, value: String, help: &str| {
        Err(TableError::new(format!("`{flag} {value}` cannot be"), help))
    };
    if !BUCKET_SECONDS.contains(&args.bucket) {
        return refuse(
            "--bucket",
            args.bucket.to_string(),
            "a minute is replayed in 0.01 to 86400 seconds",
        );
    }
    if !(args.scale.is_finite() && args.scale > 0.0) {
        return refuse(
            "--scale",
            args.scale.to_string(),
            "counts are multiplied by a number above 0, such as 0.1",
        );
    }
    if args.minutes == 0 {
        return refuse("--minutes", args.minutes.to_string(), "take at least one");
    }
    // Whole microseconds, so that their multiples have few digits.
    Ok(Duration::from_micros((args.bucket * 1e6).round() as u64))
}

fn no_invocations_error(args: &Import, recorded: &Recorded) -> TableError {
    // `busy` is the first and the last minute of the whole trace that have invocations.
    let help = match recorded.active_minutes {
        Some(_) if recorded.counts.iter().any(|count| *count > 0) => {
            "a larger --scale leaves some".to_owned()
        }
        Some((first, last)) => {
            format!("there are invocations in minutes {first} to {last}: `--from {first}`")
        }
        None => "there is nothing in the whole trace".to_owned(),
    };
    TableError::new("nothing is invoked in these minutes", help)
        .in_file(Some(&args.file.display().to_string()))
}

/// A refusal of the helpers that `tally load` shares, in the form of an import's other problems.
fn as_table_error(error: CommandError) -> TableError {
    TableError::new(error.to_string(), error.help().unwrap_or_default())
}

/// Prints or writes the experiment. `details` are further fields for `--json`.
fn print(
    args: &Import,
    text: &str,
    mut details: Map<String, Value>,
    output: &Output,
) -> Result<(), CommandError> {
    if let Some(file) = &args.out {
        overwrite::check_experiment(file, text)?;
        gate::write_file(file, Content::Text, overwrite::sealed(text))
            .map_err(|error| CommandError::unwritable(file, error))?;
        output.line(&format!("wrote {}", file.display()));
        details.insert("written".to_owned(), json!([file]));
    } else {
        output.line(text.trim_end());
        details.insert("experiment".to_owned(), json!(text));
    }
    output.document(&details);
    Ok(())
}

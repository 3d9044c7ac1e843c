//! `tally report RUN...`: writes the reports of stored runs again with the current program.

use std::path::PathBuf;

use clap::Args;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use serde_json::json;
use tally_history::{Analysis, Document, HistoryError, RunReader, RunStatus, window_name};
use tally_reports::{FORMATS, Format, MeasuredRun, RunReport, Warning, WarningCode};
use tally_runner::registry;

use crate::global::Global;
use crate::overwrite::{self, Kind};
use tally_output::{CommandError, Exit, Output};
use tally_secrets::gate::{self, Content};

/// The flags of `tally report`.
#[derive(Debug, Args)]
pub(crate) struct Report {
    /// Runs: `latest`, `burst/latest`, a path, or an id.
    #[arg(default_value = "latest")]
    pub(crate) runs: Vec<String>,
    /// Write the HTML page here instead of into the run.
    #[arg(long = "out", value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,
    /// Print the report in this format instead of writing text and page.
    #[arg(long, value_parser = formats(|_| true), conflicts_with = "html")]
    pub(crate) format: Option<&'static Format>,
}

/// Parses `--format`, with the formats that are `offered` as its values.
pub(crate) fn formats(offered: fn(&Format) -> bool) -> impl TypedValueParser<Value = &'static Format> {
    let offered = FORMATS.iter().filter(|format| offered(format));
    let values = offered.map(|format| PossibleValue::new(format.name).help(format.help));
    PossibleValuesParser::new(values).try_map(|name| Format::named(&name).ok_or("unknown format"))
}

/// Why a run was not reported.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Read(#[from] HistoryError),
    #[error("{0} is still running")]
    Running(String),
    #[error(transparent)]
    Render(#[from] tally_reports::Error),
    #[error(transparent)]
    WriteToRun(HistoryError),
    #[error("{}: {source}", path.display())]
    Write { path: PathBuf, source: std::io::Error },
}

impl From<Error> for CommandError {
    fn from(error: Error) -> Self {
        match error {
            Error::Read(HistoryError::Missing { .. } | HistoryError::Name { .. }) => {
                Self::refusal(error, "runs are named `latest`, `burst/latest`, or by their path")
            }
            Error::Read(_) | Error::Running(_) | Error::Render(_) => Self::bad_input(error),
            Error::WriteToRun(_) => {
                Self::environment(error).with_help("--out FILE writes the page elsewhere")
            }
            Error::Write { .. } => Self::environment(error),
        }
    }
}

/// Renders every run.
pub(crate) fn run(args: &Report, global: &Global, output: &Output) -> Result<Exit, CommandError> {
    if args.html.is_some() && args.runs.len() != 1 {
        return Err(CommandError::refusal(
            "--out takes one run",
            "leave it out; each page goes into its run",
        ));
    }
    if let Some(file) = &args.html {
        overwrite::check(file, Kind::Page)?;
    }
    if let Some(format) = args.format {
        print_in_format(args, format, global, output)?;
        return Ok(Exit::Pass);
    }
    let pages = args
        .runs
        .iter()
        .map(|wanted| report_run(wanted, args, global, output));
    let pages = pages.collect::<Result<Vec<_>, _>>()?;
    output.document(&json!({ "pages": pages }));
    Ok(Exit::Pass)
}

/// Prints runs in another format, as one document.
fn print_in_format(args: &Report, format: &Format, global: &Global, output: &Output) -> Result<(), Error> {
    let read = |wanted: &String| {
        let (run, mut report) = read_stored_run(wanted, global, output)?;
        if format.needs_histograms {
            return with_histograms(&run, report);
        }
        report.attach(&run, &registry().reports)?;
        Ok(MeasuredRun {
            report,
            histograms: Vec::new(),
        })
    };
    let options = registry().report_options().color(output.is_colored());
    let runs = args.runs.iter().map(read).collect::<Result<Vec<_>, Error>>()?;
    let text = (format.render_runs)(&runs, options)?;
    output.line(text.trim_end());
    output.document(&json!({ "report": text }));
    Ok(())
}

/// Adds the distributions of times in each trial, which are read from its history.
fn with_histograms(run: &RunReader, report: RunReport) -> Result<MeasuredRun, Error> {
    let threads = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let mut times = Vec::new();
    for reader in run.trials()? {
        let trial = report.trials.iter().find(|trial| trial.number == reader.number());
        // The window `always` covers the whole trial.
        if let Some(window) = trial.and_then(|trial| trial.summary.window(window_name::ALWAYS)) {
            let analysis = Analysis::read(&reader, registry().history.plugins(), threads)?;
            times.push((reader.number(), analysis.distributions(&window.spans)));
            analysis.verify()?;
        }
    }
    Ok(MeasuredRun {
        report,
        histograms: times,
    })
}

/// A run and its results as they were stored, with a warning if they were edited.
fn read_stored_run(wanted: &str, global: &Global, output: &Output) -> Result<(RunReader, RunReport), Error> {
    let run = RunReader::open(&global.runs_dir, wanted)?;
    let report = match (run.document(Document::Results), run.record().status) {
        (Err(_), RunStatus::Running) => return Err(Error::Running(run.id().clone())),
        (Err(_), RunStatus::Crashed) => {
            output.note(&match run.write_failure() {
                Some(failure) => format!(
                    "{} has no results, because {failure}: reading its history",
                    run.id()
                ),
                None => format!("{} was killed: reading its history", run.id()),
            });
            tally_runner::run::report_killed(&run)
        }
        (stored, _) => stored,
    };
    let mut report: RunReport = report?;
    // The results are written first, so the disk may have had no room for the page that they point to.
    let page = Document::Report.file_name();
    if !run.directory().join(page).is_file() {
        report.next.retain(|command| !command.ends_with(page));
    }

    let changes = run.changed()?;
    if let Some(text) = tally_history::describe_changes(&changes) {
        let warning = Warning {
            code: WarningCode::Changed,
            kind: tally_reports::Reason::Note,
            text: format!("{text}; what is shown here may not be what was measured."),
            remedy: "Run it again, or restore the files from a copy.".into(),
        };
        output.note(&warning.text);
        report
            .sentence
            .insert_str(0, "This run was edited after it ended. ");
        report.warnings.insert(0, warning);
    }
    Ok((run, report))
}

/// Prints the summary of one run and writes its HTML page. Returns the path of the page.
fn report_run(wanted: &str, args: &Report, global: &Global, output: &Output) -> Result<String, Error> {
    let (run, mut report) = read_stored_run(wanted, global, output)?;
    report.attach(&run, &registry().reports)?;
    let options = registry().report_options().color(output.is_colored());
    crate::summary::print(&report, output);
    let page = tally_reports::html(&report, options)?;
    let page_path = match &args.html {
        Some(file) => {
            gate::write_file(file, Content::Markup, page).map_err(|source| Error::Write {
                path: file.clone(),
                source,
            })?;
            file.display().to_string()
        }
        None => {
            run.write_text(Document::Report, &page)
                .map_err(Error::WriteToRun)?;
            run.directory().join("report.html").display().to_string()
        }
    };
    output.line(&format!("report: {page_path}"));
    Ok(page_path)
}

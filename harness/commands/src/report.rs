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
use tally_output::{Exit, Output};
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

impl Error {
    /// Prints it, and returns its exit code.
    fn report(&self, output: &Output) -> Exit {
        let (exit, help) = match self {
            Self::Read(HistoryError::Missing { .. } | HistoryError::Name { .. }) => (
                Exit::BadInput,
                Some("runs are named `latest`, `burst/latest`, or by their path"),
            ),
            Self::Read(_) | Self::Running(_) | Self::Render(_) => (Exit::BadInput, None),
            Self::WriteToRun(_) => (Exit::Environment, Some("--out FILE writes the page elsewhere")),
            Self::Write { .. } => (Exit::Environment, None),
        };
        output.error(&self.to_string(), help);
        exit
    }
}

/// Renders every run.
pub(crate) fn run(args: &Report, global: &Global, output: &Output) -> Exit {
    if args.html.is_some() && args.runs.len() != 1 {
        output.error(
            "--out takes one run",
            Some("leave it out; each page goes into its run"),
        );
        return Exit::BadInput;
    }
    if let Some(file) = &args.html
        && let Err(exit) = overwrite::check(file, Kind::Page, output)
    {
        return exit;
    }
    if let Some(format) = args.format {
        return print_in_format(args, format, global, output);
    }
    let mut pages = Vec::new();
    for wanted in &args.runs {
        match report_run(wanted, args, global, output) {
            Ok(page) => pages.push(page),
            Err(error) => return error.report(output),
        }
    }
    output.document(&json!({ "pages": pages }));
    Exit::Pass
}

/// Prints runs in another format, as one document.
fn print_in_format(args: &Report, format: &Format, global: &Global, output: &Output) -> Exit {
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
    let runs = args.runs.iter().map(read).collect::<Result<Vec<_>, Error>>();
    let printed = runs.and_then(|runs| Ok((format.render_runs)(&runs, options)?));
    match printed {
        Ok(text) => {
            output.line(text.trim_end());
            output.document(&json!({ "report": text }));
            Exit::Pass
        }
        Err(error) => error.report(output),
    }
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

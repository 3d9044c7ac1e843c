//! Prints results on standard output, progress and errors on standard error, and the exit code.
//!
//! All of it passes the gate of `tally-secrets`, and untrusted text is escaped so that it cannot control the terminal.
//!
//! # Example
//!
//! The program makes one `Output` from the `Style` that its flags ask for. A command that cannot read its file returns
//! `CommandError::BadInput`; `Output::report` prints that and gives its `Exit`, whose code is 2. One that succeeds gives
//! its result to both `Output::line` and `Output::document`; only the second prints with `--json`, and only the first
//! without. If there was no document, `Output::finish` prints one with the exit code and the errors, so that `--json`
//! yields one even after a failure.

mod diagnostics;
mod error;
mod exit;
mod progress;
mod refusal;
mod sanitize;
mod shorten;
mod style;

use std::io::IsTerminal;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Instant;

use serde::Serialize;
use serde_json::{Value, json};
use tally_base::Diagnostic;
use tally_log::Format;
use tally_secrets::gate::{self, Content};

pub use error::{CommandError, ErrorDetail};
pub use exit::{Exit, table};
pub use progress::Progress;
pub use refusal::refuse;
pub use sanitize::sanitize;
use sanitize::{conceal, mask_json};
use shorten::{shorten, shorten_diagnostic};
pub use style::{Color, ProgressForm, Style};

/// Where and how to print.
#[derive(Clone, Debug)]
pub struct Output {
    json: bool,
    quiet: bool,
    verbosity: u8,
    colors: Colors,
    progress: ProgressForm,
    shows_progress: bool,
    /// When the enclosing job began, if its runs share one clock for their progress.
    job_started: Option<Instant>,
    shows_steps: bool,
    printed: Arc<Mutex<Printed>>,
}

/// Whether to colour standard output (`results`) and standard error (`problems`). One may be a terminal and the other a
/// file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Colors {
    results: bool,
    problems: bool,
}

impl Colors {
    fn of_this_process(asked: Color) -> Self {
        Self::choose(
            asked,
            std::env::var_os("NO_COLOR").is_none(),
            std::io::stdout().is_terminal(),
            std::io::stderr().is_terminal(),
        )
    }

    /// Applies the `--color` setting to each stream. `environment_allows` is false if `NO_COLOR` is set.
    fn choose(
        asked: Color,
        environment_allows: bool,
        stdout_is_terminal: bool,
        stderr_is_terminal: bool,
    ) -> Self {
        let is_colored = |is_terminal| match asked {
            Color::Always => true,
            Color::Never => false,
            Color::Auto => environment_allows && is_terminal,
        };
        Self {
            results: is_colored(stdout_is_terminal),
            problems: is_colored(stderr_is_terminal),
        }
    }
}

/// What has been reported so far, so that nothing is printed twice.
#[derive(Debug, Default)]
struct Printed {
    has_result: bool,
    notes: Vec<String>,
    /// The errors that are held back for the `--json` document.
    errors: Vec<Value>,
}

impl Output {
    /// Creates the output of this process, and starts logging.
    pub fn new(style: Style) -> Self {
        let colors = Colors::of_this_process(style.color);
        let level = match style.verbose {
            0 => "warn",
            1 => "warn,tally=info",
            _ => "warn,tally=debug",
        };
        let format = match style.progress {
            ProgressForm::Json => Format::Json,
            _ if colors.problems => Format::Colored,
            _ => Format::Plain,
        };
        tally_log::mask_with(match format {
            Format::Json => mask_json,
            Format::Plain | Format::Colored => |line| sanitize(line, true),
        });
        tally_log::init(level, format);
        Self {
            json: style.json,
            quiet: style.quiet,
            verbosity: style.verbose,
            colors,
            progress: style.progress,
            shows_progress: true,
            job_started: None,
            shows_steps: true,
            printed: Arc::default(),
        }
    }

    fn printed(&self) -> MutexGuard<'_, Printed> {
        self.printed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// True if results are one JSON document.
    pub const fn is_json(&self) -> bool {
        self.json
    }

    /// True if only results are wanted.
    pub const fn is_quiet(&self) -> bool {
        self.quiet
    }

    /// True if results are wanted in full.
    pub const fn is_verbose(&self) -> bool {
        self.verbosity > 0
    }

    /// True if results are to be coloured.
    pub const fn is_colored(&self) -> bool {
        self.colors.results
    }

    /// A line of the result; left out with `--json`.
    pub fn line(&self, text: &str) {
        if !self.json {
            write_out(Content::Text, &sanitize(text, self.colors.results));
        }
    }

    /// Like [`Self::line`], for a line with somebody else's text, whose colour sequences are escaped too.
    pub fn text(&self, text: &str) {
        self.line(&sanitize(text, false));
    }

    /// Prints the result as JSON, with every error reported so far; does nothing without `--json`. Call it once per process.
    pub fn document(&self, value: &impl Serialize) {
        if !self.json {
            return;
        }
        let mut printed = self.printed();
        let mut value = serde_json::to_value(value).unwrap_or_default();
        if !printed.errors.is_empty()
            && let Some(fields) = value.as_object_mut()
        {
            fields.insert(
                "errors".to_owned(),
                Value::Array(std::mem::take(&mut printed.errors)),
            );
        }
        if let Ok(text) = serde_json::to_string_pretty(&value) {
            printed.has_result = true;
            write_out(Content::Json, &text);
        }
    }

    /// Ends a command. With `--json`, prints a document with the exit code and errors if no result was printed.
    pub fn finish(&self, exit: Exit) {
        let has_result = self.printed().has_result;
        if !has_result {
            self.document(&json!({ "exit_code": exit.code(), "verdict": exit.word() }));
        }
    }

    /// Text that is the result whatever the format (a schema, a script).
    pub fn raw(&self, text: &str) {
        self.printed().has_result = true;
        write_out(if self.json { Content::Json } else { Content::Text }, text);
    }

    fn record_errors(&self, errors: impl IntoIterator<Item = Value>) {
        if self.json {
            self.printed().errors.extend(errors);
        }
    }

    /// A remark on standard error.
    pub fn note(&self, text: &str) {
        if !self.quiet {
            self.emit("note", text, None);
        }
    }

    /// Prints a remark only the first time that it occurs.
    pub fn note_once(&self, text: &str) {
        let mut printed = self.printed();
        if printed.notes.iter().any(|note| note == text) {
            return;
        }
        printed.notes.push(text.to_owned());
        drop(printed);
        self.note(text);
    }

    /// Prints a line on standard error: text, or a JSON object with `--progress json`.
    fn emit(&self, event: &str, text: &str, help: Option<&str>) {
        if self.progress == ProgressForm::Json {
            write_event(&json!({ "event": event, "text": text, "help": help }));
            return;
        }
        let mut line = sanitize(text, false);
        if event == "error" {
            line.insert_str(0, "error: ");
        }
        if let Some(help) = help {
            line.push_str(&format!("\n  help: {}", sanitize(help, false)));
        }
        write_err(&line);
    }

    /// Prints `error`, and returns its exit code. A command calls this itself only to go on after an error.
    #[must_use]
    pub fn report(&self, error: CommandError) -> Exit {
        let exit = error.exit();
        self.print_error(error);
        exit
    }

    fn print_error(&self, error: CommandError) {
        match error {
            CommandError::Reported(_) => {}
            CommandError::Usage(error) => {
                // With `--json`, this prints the document too.
                refuse(&error);
                self.printed().has_result = true;
            }
            CommandError::Invalid { name, text, problems } => self.diagnostics(&name, &text, &problems),
            CommandError::Several(errors) => errors.into_iter().for_each(|error| self.print_error(error)),
            CommandError::Noted { source, note } => {
                self.print_error(*source);
                self.note(&note);
            }
            single => self.print_problem(&single.to_string(), single.help()),
        }
    }

    /// A problem without a place in a file.
    fn print_problem(&self, message: &str, help: Option<&str>) {
        // Concealed first, because a part of a credential would not be recognised.
        let shown = |text| shorten(&conceal(text, ""));
        let (message, help) = (shown(message), help.map(shown));
        self.emit("error", &message, help.as_deref());
        self.record_errors([json!({ "message": message, "help": help })]);
    }

    /// Problems in a text, each at its place.
    pub fn diagnostics(&self, name: &str, source: &str, problems: &[Diagnostic]) {
        let concealed = |problem: &Diagnostic| {
            let mut problem = problem.clone();
            let texts = [&mut problem.message]
                .into_iter()
                .chain(&mut problem.label)
                .chain(&mut problem.help);
            texts.for_each(|text| *text = conceal(text, source));
            shorten_diagnostic(&problem)
        };
        let problems = &problems.iter().map(concealed).collect::<Vec<_>>();
        let source = &tally_secrets::conceal_source(source);
        let located = || diagnostics::to_json(name, source, problems);
        if self.json {
            self.record_errors(located());
        } else if self.progress == ProgressForm::Json {
            for problem in located() {
                write_event(&json!({ "event": "problem", "problem": problem }));
            }
        } else {
            for problem in problems {
                write_err(&diagnostics::render(name, source, problem, self.colors.problems));
            }
        }
    }

    /// The same output, whose progress displays all count their time from now.
    #[must_use]
    pub fn with_one_clock(&self) -> Self {
        Self {
            job_started: Some(Instant::now()),
            ..self.clone()
        }
    }

    /// The same output for one of many runs: its progress display has only the status line and events.
    #[must_use]
    pub fn without_steps(&self) -> Self {
        Self {
            shows_steps: false,
            ..self.clone()
        }
    }

    /// The same output, for work whose caller shows all of the progress.
    #[must_use]
    pub fn without_progress(&self) -> Self {
        Self {
            shows_progress: false,
            ..self.clone()
        }
    }

    /// A progress display of the kind that was asked for.
    pub fn progress(&self) -> Progress {
        // An explicit progress format is always used; otherwise `--quiet` turns progress off.
        Progress::new(
            match self.progress {
                _ if !self.shows_progress => ProgressForm::None,
                ProgressForm::Auto if self.quiet => ProgressForm::None,
                asked => asked,
            },
            self.job_started,
            self.shows_steps,
            self.quiet || !self.shows_progress,
        )
    }
}

/// The number of columns of standard output, if it is a terminal.
pub fn terminal_width() -> Option<usize> {
    console::Term::stdout()
        .size_checked()
        .map(|(_, columns)| usize::from(columns))
}

/// The first error in writing to standard output.
static STDOUT_ERROR: OnceLock<String> = OnceLock::new();

fn write_out(content: Content, text: &str) {
    // A closed pipe (`| head`) is the reader's choice, not an error.
    if let Err(error) = gate::print_line(content, text)
        && error.kind() != std::io::ErrorKind::BrokenPipe
    {
        STDOUT_ERROR.get_or_init(|| error.to_string());
    }
}

/// The exit code of the process: `exit`, or a worse one if results could not be written to standard output, which is reported.
pub fn with_write_errors(exit: Exit) -> Exit {
    let Some(error) = STDOUT_ERROR.get() else {
        return exit;
    };
    write_err(&format!("error: cannot write to standard output: {error}"));
    exit.worse(Exit::Environment)
}

fn write_err(text: &str) {
    gate::print_error_line(Content::Text, text);
}

/// Prints a line of `--progress json`.
fn write_event(event: &Value) {
    gate::print_error_line(Content::Json, &event.to_string());
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Results in a file or a pipe have no colour, whatever standard error is, and the other way round.
    #[test]
    fn each_stream_decides_for_itself() {
        for (results, problems) in [(true, true), (true, false), (false, true), (false, false)] {
            assert_eq!(
                Colors::choose(Color::Auto, true, results, problems),
                Colors { results, problems }
            );
            let all = |on| Colors {
                results: on,
                problems: on,
            };
            assert_eq!(Colors::choose(Color::Auto, false, results, problems), all(false));
            assert_eq!(Colors::choose(Color::Always, false, results, problems), all(true));
            assert_eq!(Colors::choose(Color::Never, true, results, problems), all(false));
        }
    }
}

//! Progress of long work on standard error: a bar on a terminal, lines in CI, JSON for programs.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use serde_json::json;

use super::sanitize::sanitize;
use super::style::ProgressForm as Kind;
use super::{write_err, write_event};

/// The minimum time between two status lines within a phase.
const STATUS_INTERVAL: Duration = Duration::from_secs(5);
/// The minimum time between two JSON events with live measurements.
const JSON_FIGURES_INTERVAL: Duration = Duration::from_secs(1);

/// A progress display.
#[derive(Debug)]
pub struct Progress {
    kind: Kind,
    bar: Option<ProgressBar>,
    last_status_at: Option<Instant>,
    started: Instant,
    shows_steps: bool,
}

impl Progress {
    pub(super) fn new(kind: Kind, started: Option<Instant>, shows_steps: bool) -> Self {
        let kind = match kind {
            Kind::Auto if std::io::stderr().is_terminal() && std::env::var_os("CI").is_none() => Kind::Auto,
            Kind::Auto => Kind::Plain,
            chosen => chosen,
        };
        let bar = (kind == Kind::Auto).then(|| {
            let bar = ProgressBar::new_spinner();
            bar.set_style(ProgressStyle::default_spinner());
            bar.enable_steady_tick(Duration::from_millis(100));
            bar
        });
        Self {
            kind,
            bar,
            last_status_at: (!shows_steps).then(Instant::now),
            started: started.unwrap_or_else(Instant::now),
            shows_steps,
        }
    }

    /// Reports that a step was reached.
    pub fn step(&mut self, text: &str) {
        self.phase("\u{2713}", text);
    }

    /// Reports a step that came out badly.
    pub fn failed(&mut self, text: &str) {
        self.phase("\u{2717}", text);
    }

    fn phase(&mut self, mark: &str, text: &str) {
        if self.shows_steps {
            self.line(mark, "phase", text);
            self.last_status_at = None;
        }
    }

    /// Prints `text` after `mark`, or as a JSON object of the kind `event`.
    fn line(&self, mark: &str, event: &str, text: &str) {
        let seconds = self.started.elapsed().as_secs_f64();
        match (self.kind, &self.bar) {
            (_, Some(bar)) => bar.println(sanitize(&format!(" {mark} {text}"), false)),
            (Kind::Plain, _) => write_err(&sanitize(&format!(" {mark} {seconds:>6.1} s  {text}"), false)),
            (Kind::Json, _) => write_event(&json!({ "event": event, "seconds": seconds, "text": text })),
            (Kind::Auto | Kind::None, _) => {}
        }
    }

    /// Reports the current status; in line mode at most every five seconds.
    pub fn tick(&mut self, text: &str) {
        if let Some(bar) = &self.bar {
            bar.set_message(sanitize(text, false));
            return;
        }
        if self
            .last_status_at
            .is_some_and(|at| at.elapsed() < STATUS_INTERVAL)
        {
            return;
        }
        self.last_status_at = Some(Instant::now());
        self.line(" ", "tick", text);
    }

    /// Like [`Progress::tick`]. In JSON it comes every second, with the fields of `figures`.
    pub fn tick_with(&mut self, text: &str, figures: &impl serde::Serialize) {
        if self.kind != Kind::Json {
            return self.tick(text);
        }
        if self
            .last_status_at
            .is_some_and(|at| at.elapsed() < JSON_FIGURES_INTERVAL)
        {
            return;
        }
        self.last_status_at = Some(Instant::now());

        let mut line = json!(figures);
        line["event"] = "tick".into();
        line["seconds"] = self.started.elapsed().as_secs_f64().into();
        line["text"] = text.into();
        write_event(&line);
    }

    /// Reports a notable event.
    pub fn event(&mut self, text: &str) {
        self.line("!", "event", text);
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

//! `tally check --model M FILE...`: checks Jepsen's histories.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use clap::builder::PossibleValuesParser;
use serde_json::{Value, json};
use tally_base::Cause;
use tally_checkers::{Options, check_history, model_example, model_result};
use tally_consistency::jepsen::{self, Conventions, Imported, Origin};
use tally_consistency::{AnyModel, KINDS, Promises};
use tally_history::{Doubt, Effect, FaultRecord, TrialTime, Validity};
use tally_output::{CommandError, Exit, Output};
use tally_reports::chart::Clock;
use tally_reports::{CheckedHistory, Violation};
use tally_secrets::gate::{self, Content};

use crate::overwrite::{self, Kind};

/// About five million transactions.
const MAX_FILE_BYTES: u64 = 2 << 30;

#[derive(Debug, Args)]
#[command(next_help_heading = "Histories in files")]
pub(crate) struct HistoryFlags {
    /// Check files with Jepsen's histories (EDN, JSON or log lines) against this model, instead of runs.
    #[arg(long, requires = "runs", conflicts_with = "audit_all", value_parser = PossibleValuesParser::new(KINDS.iter().map(|kind| kind.name)))]
    pub(crate) model: Option<String>,
    /// append: the promised isolation level. Default: serializable.
    #[arg(long, value_name = "LEVEL", value_parser = ["read-committed", "snapshot-isolation", "serializable", "strict-serializable"])]
    isolation: Option<String>,
    /// queue: how often an element is delivered. Default: at-least-once.
    #[arg(long, value_parser = ["at-least-once", "at-most-once", "exactly-once"])]
    delivery: Option<String>,
    /// queue: elements are delivered in order.
    #[arg(long)]
    fifo: bool,
    /// set, counter: every read contains what was acknowledged before it, not just the last read.
    #[arg(long)]
    read_your_writes: bool,
    /// register: the value that each key starts with. Default: none. bank: the total. Default: the most frequent one.
    #[arg(long, value_name = "VALUE")]
    initial: Option<String>,
    /// register: a read of nil says nothing, instead of saying that the key is empty.
    #[arg(long)]
    nil_is_unknown: bool,
    /// register: a failed compare-and-set says that the key held another value.
    #[arg(long)]
    failed_cas_is_mismatch: bool,
    /// Also write a page with a picture of each violation.
    #[arg(long = "out", value_name = "FILE.html", requires = "model", value_parser = html_path)]
    html: Option<PathBuf>,
}

/// Keeps `--out *.edn` from overwriting a history.
fn html_path(text: &str) -> Result<PathBuf, &'static str> {
    let path = PathBuf::from(text);
    path.extension()
        .is_some_and(|extension| extension.eq_ignore_ascii_case("html"))
        .then_some(path)
        .ok_or("the name must end in .html")
}

impl HistoryFlags {
    /// The model that `--model` names, if any. The error names the first flag that does not apply to that model.
    pub(super) fn model(&self) -> Result<Option<AnyModel>, CommandError> {
        let models_taking = |key| {
            KINDS
                .iter()
                .filter(|kind| kind.has_optional_key(key))
                .map(|kind| kind.name)
                .collect()
        };
        // Each flag, the models that it applies to, and whether it was given.
        let flags: [(_, Vec<&str>, _); 7] = [
            ("isolation", models_taking("isolation"), self.isolation.is_some()),
            ("delivery", models_taking("delivery"), self.delivery.is_some()),
            ("fifo", models_taking("fifo"), self.fifo),
            (
                "read-your-writes",
                models_taking("read_your_writes"),
                self.read_your_writes,
            ),
            ("initial", vec!["register", "bank"], self.initial.is_some()),
            ("nil-is-unknown", vec!["register"], self.nil_is_unknown),
            (
                "failed-cas-is-mismatch",
                vec!["register"],
                self.failed_cas_is_mismatch,
            ),
        ];

        let name = self.model.as_deref().unwrap_or_default();
        if let Some((flag, models, _)) = flags
            .iter()
            .find(|(_, models, is_given)| *is_given && !models.contains(&name))
        {
            return Err(CommandError::bad_input(format!(
                "--{flag} has no effect here: it needs `--model {}`",
                models.join("` or `")
            )));
        }

        if name == "bank"
            && self
                .initial
                .as_ref()
                .is_some_and(|total| total.parse::<i64>().is_err())
        {
            return Err(CommandError::bad_input(
                "--initial is the total of a bank, and must be an integer",
            ));
        }

        Ok(AnyModel::named(name))
    }

    /// The `chosen` model with the promises that the flags state. A file that Tally exported for the same model names
    /// its own promises in `origin`, and those serve as defaults.
    fn model_with_promises(&self, chosen: AnyModel, origin: Option<Origin>) -> AnyModel {
        let exported = origin
            .map(|origin| origin.model)
            .filter(|model| model.kind().name == chosen.kind().name);
        exported.unwrap_or(chosen).with(&Promises {
            read_your_writes: self.read_your_writes,
            delivery: serde_json::from_value(json!(self.delivery)).ok(),
            fifo: self.fifo,
            isolation: serde_json::from_value(json!(self.isolation)).ok(),
            ..Promises::default()
        })
    }
}

pub(super) fn run(
    files: &[String],
    model: AnyModel,
    flags: &HistoryFlags,
    options: &Options,
    output: &Output,
) -> Result<Exit, CommandError> {
    if let Some(file) = &flags.html {
        overwrite::check(file, Kind::Page)?;
    }

    let conventions = Conventions {
        initial: Value::from(flags.initial.as_deref().filter(|value| *value != "nil")),
        nil_is_unknown: flags.nil_is_unknown,
        failed_cas_is_mismatch: flags.failed_cas_is_mismatch,
    };
    let mut exit = Exit::Pass;
    let mut histories = Vec::new();
    let style = tally_runner::registry()
        .report_options()
        .color(output.is_colored());

    for file in files {
        let text = tally_tables::read_text(Path::new(file), MAX_FILE_BYTES)
            .map_err(|error| error.in_file(Some(file)).to_string());
        let imported = text.and_then(|text| {
            let model = flags.model_with_promises(model, Origin::of(&text));
            jepsen::read(&text, model, &conventions).map_err(|error| format!("{file}:{error}"))
        });
        match imported {
            Ok(mut imported) => {
                let doubt = imported.origin.as_ref().and_then(|origin| origin.doubt.as_ref());
                if doubt.is_some_and(|doubt| doubt.is_misread) {
                    // Misread responses prove nothing, so the history is cut before its first event.
                    imported.history.truncate(i64::MIN);
                }

                let checked = check(file, &imported, options, output);
                exit = exit.worse(match checked.result.validity {
                    Validity::Valid => Exit::Pass,
                    Validity::Violated => Exit::Unsafe,
                    Validity::CannotTell => Exit::Inconclusive,
                });
                output.line(tally_reports::to_text(style, |doc| checked.write(doc)).trim());
                histories.push(checked);
            }
            Err(error) => {
                let help = "a history has events like `{:process 0, :type :invoke, :f :read, :value nil}`";
                exit = exit.worse(output.report(CommandError::refusal(error, help)));
            }
        }
    }

    if let Some(path) = flags.html.as_ref()
        && !histories.is_empty()
    {
        let page = tally_reports::to_html(&histories[0].result.checker, |doc| {
            for history in &histories {
                history.write(doc);
            }
        });
        let write = || -> Result<(), Cause> { Ok(gate::write_file(path, Content::Markup, page?)?) };
        if let Err(cause) = write() {
            let error = CommandError::environment(cause).context(format!("cannot write {}", path.display()));
            exit = exit.worse(output.report(error));
        }
    }

    output.document(&json!({ "exit_code": exit.code(), "histories": histories }));
    Ok(exit)
}

fn check(file: &str, imported: &Imported, options: &Options, output: &Output) -> CheckedHistory {
    let Imported { history, origin, .. } = imported;
    let doubt = origin.as_ref().and_then(|origin| origin.doubt.clone());
    let doubt = doubt.map(|doubt| Doubt::new(doubt.cause, doubt.remedy));

    let start = Instant::now();
    let last_shown_second = Cell::new(0);
    // Created after the first second, so that a quick check shows no progress.
    let progress = RefCell::new(None);
    let found = check_history(history, options, &|| {
        let seconds = start.elapsed().as_secs();
        if seconds > last_shown_second.get() {
            last_shown_second.set(seconds);
            let status = format!(
                "{file}: searching, {seconds} s of at most {} s",
                options.time_limit.as_secs()
            );
            progress
                .borrow_mut()
                .get_or_insert_with(|| output.progress())
                .tick(&status);
        }
    });

    // The checker's evidence has positions in the file where the report needs times.
    let time = |position: u64| imported.time(position);
    let violations = found.violations.iter().map(|violation| {
        let mut example = model_example(history, violation);
        for step in &mut example.evidence {
            step.sent = step.sent.map(|position| TrialTime(time(position.0)));
            step.done = step.done.map(|position| TrialTime(time(position.0)));
        }
        Violation {
            kind: violation.anomaly.to_string(),
            request: Some(example.n),
            detail: example.detail,
            evidence: example.evidence,
        }
    });

    // Sorts by the rank within each kind, so that the list begins with one violation of every kind.
    let mut violations = violations.collect::<Vec<_>>();
    let mut count_by_kind = BTreeMap::new();
    violations.sort_by_cached_key(|violation| {
        *count_by_kind
            .entry(violation.kind.clone())
            .and_modify(|count| *count += 1)
            .or_insert(0)
    });

    CheckedHistory {
        file: file.to_owned(),
        result: model_result(&history.model().to_string(), &found, doubt),
        violations,
        clock: if imported.has_times() {
            Clock::Time
        } else {
            Clock::Position
        },
        faults: nemesis_faults(imported),
    }
}

/// Each event of the nemesis (Jepsen's fault injector), as a fault without a duration.
fn nemesis_faults(imported: &Imported) -> Vec<FaultRecord> {
    let faults = imported.nemesis.iter().map(|(position, name)| {
        let at = TrialTime(imported.time(*position as u64));
        let effect = Some(Effect {
            at,
            evidence: String::new(),
        });
        FaultRecord {
            effective: effect.clone(),
            healed: effect,
            ..FaultRecord::planned(name, name, "", at, Duration::ZERO)
        }
    });
    faults.collect()
}

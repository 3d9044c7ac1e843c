//! `tally demo`: an experiment of the catalog, explained for newcomers.

use std::time::Instant;

use serde_json::json;
use tally_history::{FrameDecoder, FrameReader, RunReader, parse_line, split_lines};
use tally_platform_history::CertificateLine;
use tally_platform_history::PlatformReader as _;
use tally_workloads::catalog_entry;

use crate::args::Demo;
use crate::launcher::Platform;
use tally_commands::Entry;
use tally_commands::Global;
use tally_output::{CommandError, Exit, Output};
use tally_platform_target::Location;
use tally_runner::run::{Interrupt, Settings, execute, set_flags};

/// An unoptimised build needs so much CPU time for a task that the catalog's load overloads two cores. A fifth of the
/// load on a fifth of the slots still forces a scale-up, and has the same expectations.
const DEBUG_BUILD_OVERRIDES: [(&str, &str); 4] = [
    ("load.0.base", "5/s"),
    ("load.0.peak", "18/s"),
    ("load.1.rate", "1/s"),
    ("platform.slots", "2"),
];

/// Runs the demo experiment.
pub(crate) fn run(args: &Demo, global: &Global, output: &Output) -> Result<Exit, CommandError> {
    let mut overrides: Vec<(String, String)> = Vec::new();
    if cfg!(debug_assertions) {
        overrides.extend(DEBUG_BUILD_OVERRIDES.map(|(key, value)| (key.to_owned(), value.to_owned())));
    }
    let changes = set_flags(&overrides);
    if let Some(seed) = args.seed {
        overrides.push(("seed".to_owned(), seed.to_string()));
    }

    // The demo is an ordinary experiment of the catalog.
    let text = catalog_entry("demo").map_or("", |entry| entry.source);
    let experiment =
        tally_config::parse_with(text, &overrides, &tally_runner::registry().format).map_err(|problems| {
            // The text is Tally's own, so its mistakes are no bad input.
            output.diagnostics("demo", text, &problems);
            CommandError::Reported(Exit::Bug)
        })?;

    output.note("tally demo: a platform of real processes, a burst, dependent expressions, two kills, every answer checked");
    if cfg!(debug_assertions) {
        output.note("This build is not optimised, so the load is light. For the full load: cargo run --release -- demo");
    }

    let settings = Settings {
        changes,
        ..Platform::at(Location::Local).into_settings(&global.runs_dir)
    };
    let started = Instant::now();
    let entry = Entry {
        finished: execute(text, &experiment, &settings, Interrupt::listen(), output),
        name: experiment.name.clone(),
        seconds: started.elapsed().as_secs_f64(),
    };

    let finished = &entry.finished;
    if output.is_quiet() {
        output.line(&entry.line());
    } else {
        tally_commands::run::print_finished(finished, output);
        if let Some(text) = finished.directory.as_deref().and_then(describe_certified_answer) {
            output.line(&text);
        }
    }
    output.document(&json!({
        "exit_code": finished.exit.code(), "verdict": finished.exit.word(),
        "directory": finished.directory, "report": finished.report,
    }));
    output.note("next: tally calc --trace '((3+5)*(4/2))'    tally run burst    tally init    tally explain");
    Ok(finished.exit)
}

/// An answer of the run with its certificate, as an example.
fn describe_certified_answer(directory: &std::path::Path) -> Option<String> {
    let run = RunReader::open(directory, &directory.display().to_string()).ok()?;
    let path = run.trials().ok()?.into_iter().next()?.certificates_path();
    let frame = FrameReader::open(&path).ok()?.next_frame().ok()??;
    let mut decoder = FrameDecoder::new().ok()?;
    let first_line = split_lines(decoder.text(&frame, &path).ok()?).next()?;
    let answer: CertificateLine = parse_line(first_line, &frame, &path).ok()?;
    let task = answer.tasks.last()?;
    let bytes = crate::calc::decode_hex(task.certificate.as_deref()?)?;
    let certificate = tally_consensus::Certificate::decode(&bytes).ok()?;
    let voters: Vec<String> = certificate
        .votes
        .iter()
        .map(|vote| vote.member.to_string())
        .collect();
    Some(format!(
        "certified: for example {} {} {} = {}, signed by replicas {} of set {} (epoch {})",
        task.job.left,
        task.job.operation.symbol(),
        task.job.right,
        task.outcome,
        voters.join(", "),
        certificate.set,
        certificate.epoch.0
    ))
}

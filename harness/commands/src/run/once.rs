//! `tally run --once`: sends one iteration of each load, and prints all that was sent and received.

use std::time::Duration;

use serde_json::json;
use tally_config::{Experiment, Iterations, Think};
use tally_history::RunReader;
use tally_load::trace::{self, Entry, Message};
use tally_output::{CommandError, Exit, Output};
use tally_reports::unit;
use tally_runner::run::{Interrupt, Settings, execute};
use tally_workloads::Pattern;

/// The most lines that are printed of a body.
const MAX_BODY_LINES: usize = 20;

pub(super) fn run(
    (source, experiment): &(String, Experiment),
    settings: &Settings,
    output: &Output,
) -> Result<Exit, CommandError> {
    let Some(once) = with_one_iteration(experiment, output) else {
        return Err(CommandError::refusal(
            "--once needs a load of requests or steps on your own service",
            "for a model or the platform, shorten the run with --set phases.measure=2s",
        ));
    };

    // This run is not a result, so it must not become the latest run.
    let runs_dir = settings.runs_dir.join(format!(".once-{}", std::process::id()));
    let settings = &Settings {
        runs_dir,
        ..settings.clone()
    };
    let finished = execute(
        source,
        &once,
        settings,
        Interrupt::listen(),
        &output.without_steps(),
    );

    let mut entries = read_trace(&settings.runs_dir).unwrap_or_default();
    entries.sort_by_key(|entry| {
        once.loads
            .iter()
            .position(|load| load.name == entry.load)
            .unwrap_or(usize::MAX)
    });
    if !output.is_quiet() {
        for entry in &entries {
            output.line(&describe_entry(entry, &once));
        }
    }

    let requests = entries.iter().filter(|entry| !entry.exchanges.is_empty()).count();
    let failed = entries
        .iter()
        .filter(|entry| entry.succeeded == Some(false))
        .count();
    let exit = match finished.exit {
        Exit::Pass | Exit::Inconclusive if failed > 0 => Exit::Fail,
        exit => exit,
    };

    if let Some(report) = &finished.report
        && !report.trials.is_empty()
    {
        let result = match (failed, exit) {
            (0, Exit::Pass) => format!("{} succeeded", unit::plural(requests, "request")),
            (0, Exit::Inconclusive) if requests == 0 => "no step was taken; try another --seed".to_owned(),
            (0, _) => report.sentence.clone(),
            _ => format!("{failed} of {} failed", unit::plural(requests, "request")),
        };
        output.line(&format!(
            "{}  one iteration, without faults and expectations: {result}",
            exit.word().to_uppercase()
        ));
    }

    // There are logs only if Tally has started the service or a driver itself.
    let has_logs = once
        .service()
        .is_some_and(|service| service.kind().has(tally_config::Feature::FreshStart) || service.has_driver());
    match &finished.directory {
        Some(directory) if has_logs && (exit != Exit::Pass || settings.keep_data) => {
            output.note(&format!("the programs' logs are in {}", directory.display()));
        }
        _ => drop(std::fs::remove_dir_all(&settings.runs_dir)),
    }

    output.document(&json!({ "exit_code": exit.code(), "verdict": exit.word(), "trace": entries }));
    Ok(exit)
}

fn read_trace(runs_dir: &std::path::Path) -> Option<Vec<Entry>> {
    let run = RunReader::open(runs_dir, "latest").ok()?;
    run.trials().ok()?.first()?.document(trace::FILE).ok()?
}

/// The experiment with one user and one iteration for each load, and nothing that judges a whole run. None if no load is left.
fn with_one_iteration(experiment: &Experiment, output: &Output) -> Option<Experiment> {
    let mut once = Experiment {
        trials: 1,
        faults: Vec::new(),
        expectations: Vec::new(),
        compare: None,
        ..experiment.clone()
    };
    let service = once.service_mut()?;
    let mut loads = Vec::new();
    let mut measure = experiment.phases.warmup + experiment.phases.measure;

    let has_read_back = service.checks.iter().any(|check| check.after.is_some());
    let has_model = service.loads.iter().any(|spec| spec.model.is_some());
    if has_read_back || has_model {
        output.note("--once leaves out read-backs and models");
    }
    service.checks.retain(|check| check.after.is_none());

    for (mut load, mut spec) in experiment
        .loads
        .iter()
        .cloned()
        .zip(std::mem::take(&mut service.loads))
    {
        if spec.model.is_some() {
            continue;
        }

        // Keep the think time of the pattern, which is replaced next.
        if let Pattern::Closed { think, .. } = load.pattern {
            spec.think.get_or_insert(Think::fixed(think));
        }
        load.pattern = Pattern::Closed {
            users: 1,
            think: Duration::ZERO,
        };

        // One iteration is one pass through a scenario, or else each request of the load once.
        let mut iterations = tally_load::request_count(service, &spec).max(1) as u32;
        match &mut spec.scenario {
            Some(scenario) => {
                iterations = 1;
                // The step that would end the trial in its rehearsal is the one to show.
                scenario.is_inferred = false;
                // The phase must be long enough for all pauses of the scenario.
                let pauses = scenario.pauses(spec.think.unwrap_or(Think::NONE).max);
                measure = measure.max(pauses.min(Duration::from_hours(24)));
                // A single iteration may skip a step, which must not keep the run from passing.
                for step in &mut scenario.steps {
                    step.is_optional = true;
                }
            }
            None => {
                spec.think = None;
                // The phase must not end before the last request is sent.
                let slowest = service.connection.deadline().saturating_mul(iterations);
                measure = measure.max(slowest.min(Duration::from_hours(24)));
            }
        }
        spec.iterations = Iterations {
            total: Some(iterations),
            ..Iterations::default()
        };
        spec.is_traced = true;

        service.loads.push(spec);
        loads.push(load);
    }

    once.phases.warmup = Duration::ZERO;
    once.phases.measure = measure;
    once.loads = loads;
    (!once.loads.is_empty()).then_some(once)
}

fn describe_entry(entry: &Entry, experiment: &Experiment) -> String {
    let mark = match entry.succeeded {
        Some(true) => '\u{2713}',
        Some(false) => '\u{2717}',
        None => '?',
    };
    let remark = entry.remark.as_deref().unwrap_or_default();
    // Nothing was sent, so there is only the remark to show.
    if entry.exchanges.is_empty() {
        return format!(
            "{} {remark}\n",
            if entry.succeeded == Some(true) { '-' } else { mark }
        );
    }

    let step = entry.step.as_ref().map_or_default(|step| format!(".{step}"));
    let mut lines = vec![format!(
        "{mark} {}{step}  {}",
        entry.load,
        unit::nanos(entry.duration)
    )];
    for (request, response) in &entry.exchanges {
        lines.extend(message_lines('>', request));
        lines.extend(response.iter().flat_map(|response| message_lines('<', response)));
    }

    lines.extend(entry.checks.iter().map(|(condition, why)| match why {
        None => format!("  check \u{2713} {condition}"),
        Some(why) => format!("  check \u{2717} {condition}: {why}"),
    }));
    for (name, value) in &entry.captures {
        lines.push(format!("  capture {name} = {}", value.replace('\n', "\\n")));
    }
    for (name, value) in &entry.samples {
        let mut samples = experiment
            .service()
            .into_iter()
            .flat_map(|service| &service.loads)
            .flat_map(|spec| spec.samples());
        let value = value.as_f64().unwrap_or_default();
        let is_stream_duration = tally_history::STREAM_SAMPLES.contains(&(name, true));
        let is_duration =
            is_stream_duration || samples.any(|sample| sample.name == *name && sample.from.is_duration());
        let shown = if is_duration {
            unit::nanos(value as u64)
        } else {
            value.to_string()
        };
        lines.push(format!("  metric {name} = {shown}"));
    }

    match entry.succeeded {
        Some(true) => {}
        Some(false) => lines.push(format!("  failed: {remark}")),
        None => lines.push(format!("  cannot tell: {remark}")),
    }
    lines.join("\n") + "\n"
}

/// Formats a request or a response as `curl -v` does, with `arrow` before each line.
fn message_lines(arrow: char, message: &Message) -> impl Iterator<Item = String> {
    let mut lines = vec![message.line.clone()];
    lines.extend(
        message
            .headers
            .iter()
            .map(|(name, value)| format!("{name}: {value}")),
    );
    let mut body = message.body.lines().filter(|line| !line.trim().is_empty());
    if !message.headers.is_empty() && !message.body.is_empty() {
        lines.push(String::new());
    }
    lines.extend(body.by_ref().take(MAX_BODY_LINES).map(str::to_owned));
    if body.next().is_some() {
        lines.push("...".to_owned());
    }
    lines
        .into_iter()
        .map(move |line| format!("  {arrow} {line}").trim_end().to_owned())
}

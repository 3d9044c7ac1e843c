//! Explains an experiment in words: what would happen and when, and what could make it inconclusive.

mod service;

use std::fmt::Write as _;
use std::time::Duration;

use tally_model::{Dispatch, Operation, PlatformConfig, Protocol, Scaler, WorkKind};
use tally_workloads::{Pattern, Shape};

use crate::units::{say_duration, say_number};
use crate::{Experiment, FaultKind, MAX_CLOSED, MAX_CLOSED_SERVICE, Phases, Plan, When, role_name};

/// Bytes on disk per request, compressed; the budget of the run directory.
const BYTES_PER_REQUEST: u64 = 120;

/// The explanation: requests, time, faults, expectations, what would make it inconclusive, and the plan's hash.
pub fn explain(experiment: &Experiment) -> String {
    let plan = Plan::expand(experiment);
    let mut out = String::new();
    // Writing to a String cannot fail.
    let _ = write(experiment, &plan, &mut out);
    out
}

/// What each arm of the file changes.
fn write_arms(experiment: &Experiment, out: &mut String) -> std::fmt::Result {
    for (arm, changes) in experiment
        .compare
        .iter()
        .flat_map(|compare| compare.arms.iter().zip(&compare.changes))
    {
        let changes: Vec<String> = changes
            .iter()
            .map(|(key, value)| format!("{key} = {value}"))
            .collect();
        let changes = if changes.is_empty() {
            "unchanged".to_owned()
        } else {
            changes.join(", ")
        };
        writeln!(out, "  arm {arm}: {changes}")?;
    }
    Ok(())
}

fn write(experiment: &Experiment, plan: &Plan, out: &mut String) -> std::fmt::Result {
    let phases = experiment.phases;
    if experiment.title == experiment.name {
        writeln!(out, "{}", experiment.name)?;
    } else {
        writeln!(out, "{}: {}", experiment.name, experiment.title)?;
    }
    writeln!(out, "seed {}, plan {}", experiment.seed, plan.fingerprint)?;
    // A single arm is compared with the unchanged file.
    let arms = experiment
        .compare
        .as_ref()
        .filter(|compare| !compare.arms.is_empty())
        .map_or(1, |compare| compare.arms.len().max(2) as u32);
    let played = experiment.trials.saturating_mul(arms);
    let total = phases.total().saturating_mul(played);
    let trials = if played == 1 {
        "1 trial".to_owned()
    } else if arms > 1 {
        format!("{} trials of each of {arms} arms", experiment.trials)
    } else {
        format!("{} trials", experiment.trials)
    };
    writeln!(
        out,
        "{trials}, {} in all, without starting and stopping the {}",
        say_duration(total),
        if experiment.service.is_some() {
            "service"
        } else {
            "platform"
        }
    )?;
    if experiment.trials < 6 {
        writeln!(out, "(fewer than 6 trials give values without intervals)")?;
    }
    write_arms(experiment, out)?;
    match &experiment.service {
        Some(service) => service::write(service, played, total, out)?,
        None => writeln!(out, "\nPlatform\n  {}", platform(&experiment.platform))?,
    }
    timeline(experiment, plan, out)?;
    writeln!(out, "\nRequests of one trial")?;
    for (index, (load, planned)) in experiment.loads.iter().zip(&plan.loads).enumerate() {
        let count = match load.pattern {
            Pattern::Closed { .. } => format!("as many as are answered, at most {}", max_closed(experiment)),
            _ => format!("{} requests", planned.requests),
        };
        writeln!(
            out,
            "  {}: {count}, {}; {}",
            load.name,
            load.pattern.says(say_duration),
            match experiment
                .service
                .as_ref()
                .and_then(|service| service.asks.get(index))
            {
                Some(ask) => service::ask(ask),
                None => shape(&load.shape),
            }
        )?;
    }
    let bytes = plan.shots.len() as u64 * BYTES_PER_REQUEST * u64::from(experiment.trials);
    writeln!(
        out,
        "  {} in all, about {} KiB of history on disk",
        plan.shots.len(),
        bytes.div_ceil(1_024)
    )?;
    writeln!(out, "\nExpected")?;
    for expectation in &experiment.expectations {
        let abort = match (expectation.abort, expectation.grace) {
            (false, _) => String::new(),
            (true, Duration::ZERO) => "; stops the trial at once if not".to_owned(),
            (true, grace) => format!("; stops the trial if not for {}", say_duration(grace)),
        };
        let breaks = expectation.when == When::Before && !plan.faults.is_empty();
        let before = if breaks {
            "; nothing is injected and the trial ends with exit code 6 if not"
        } else {
            ""
        };
        writeln!(
            out,
            "  {} ({}){before}{abort}",
            expectation.that, expectation.when
        )?;
    }
    if experiment.expectations.is_empty() {
        writeln!(out, "  nothing: the run measures and cannot fail")?;
    }
    writeln!(out, "\nWould make it inconclusive")?;
    for reason in spoilers(experiment, plan) {
        writeln!(out, "  - {reason}")?;
    }
    Ok(())
}

fn platform(config: &PlatformConfig) -> String {
    let replicas = match config.protocol {
        Protocol::None => "no replicas".to_owned(),
        protocol => format!(
            "{} replicas per set ({protocol}), {} may fail",
            config.replicas,
            config.faulty()
        ),
    };
    let scaler = match config.scaler {
        Scaler::Fixed(count) => format!("{count} sets per operation"),
        Scaler::Threshold => format!(
            "{} to {} sets per operation, one more above {} waiting tasks",
            config.bounds.min, config.bounds.max, config.threshold
        ),
        Scaler::ThresholdReport => format!(
            "up to {} sets per operation, by the report's rule above {}",
            config.bounds.max, config.threshold
        ),
        policy => format!(
            "{} to {} sets per operation, by `{policy}`",
            config.bounds.min, config.bounds.max
        ),
    };
    let work = Operation::ALL.map(|operation| match config.work_of(operation) {
        Some(work) => format!(
            "{operation} {} {} {}{}",
            say_duration(work.mean),
            work.distribution,
            work.kind,
            match (work.kind, work.processor) {
                (WorkKind::Spin, _) | (WorkKind::Delay, 0) => String::new(),
                (WorkKind::Delay, percent) => format!(" ({percent} % of it burnt)"),
            }
        ),
        None => format!("{operation} none"),
    });
    let dispatch = match config.dispatch {
        Dispatch::Event => "",
        Dispatch::Report => "dispatched by the report's polling; ",
        Dispatch::Whole => "each expression whole, by one worker; ",
    };
    format!(
        "{replicas}; {scaler}; {dispatch}service time: {}",
        work.join(", ")
    )
}

fn timeline(experiment: &Experiment, plan: &Plan, out: &mut String) -> std::fmt::Result {
    let Phases {
        warmup,
        measure,
        drain,
    } = experiment.phases;
    let mut lines: Vec<(Duration, String)> = Vec::new();
    if !warmup.is_zero() {
        lines.push((
            Duration::ZERO,
            format!("warm-up for {}: load, not measured", say_duration(warmup)),
        ));
    }
    lines.push((warmup, format!("measure for {}", say_duration(measure))));
    for load in &experiment.loads {
        if let Pattern::Burst {
            base,
            peak,
            at,
            length,
        } = load.pattern
        {
            let start = warmup.saturating_add(at);
            lines.push((start, format!("{} jumps from {base} to {peak}", load.name)));
            lines.push((
                start.saturating_add(length),
                format!("{} falls back to {base}", load.name),
            ));
        }
    }
    for fault in &plan.faults {
        let whom = match (fault.role, fault.operation) {
            _ if let Some(member) = fault.member => member.to_string(),
            _ if fault.among.len() > 1 => format!("{} of {}", fault.pick.name(), fault.among.join(", ")),
            _ if fault.program.is_some() => fault.program.clone().unwrap_or_default(),
            (tally_model::FaultType::ControlPlane, _) => match &fault.part {
                Some(part) => format!("the {part}"),
                None => "the control plane".to_owned(),
            },
            (role, Some(operation)) => format!("{} {} of {operation}", fault.pick.name(), role_name(role)),
            (role, None) => format!("{} {}", fault.pick.name(), role_name(role)),
        };
        let (kind, more) = (fault.kind.name(), fault.kind.says());
        lines.push((
            Duration::from_nanos(fault.start),
            format!("{}: {kind} {whom}{more}", fault.name),
        ));
        lines.push((Duration::from_nanos(fault.end), format!("{}: over", fault.name)));
    }
    let stop = warmup.saturating_add(measure);
    lines.push((
        stop,
        format!(
            "drain for {}: no new requests, answers come in",
            say_duration(drain)
        ),
    ));
    lines.push((experiment.phases.total(), "end".to_owned()));
    lines.sort_by_key(|(at, _)| *at);
    writeln!(out, "\nTimeline of one trial")?;
    for (at, line) in lines {
        writeln!(
            out,
            "  {:>8}  {line}",
            format!("{}s", say_number(at.as_secs_f64()))
        )?;
    }
    Ok(())
}

fn shape(shape: &Shape) -> String {
    match shape {
        Shape::Flat { .. } => "one operation each".to_owned(),
        Shape::Tree {
            depth,
            fanout,
            dependent,
            ..
        } => {
            format!(
                "trees of depth {depth} and fanout {fanout}, {} % dependent",
                f64::from(*dependent) / 10_000.0
            )
        }
        Shape::Chained { length, .. } => format!("chains of {length} operations"),
        Shape::Mixed { parts } => format!("a mix of {} shapes", parts.len()),
        Shape::Fixed { list } => format!("drawn from a list of {}", list.len()),
    }
}

/// The most requests of one closed load.
fn max_closed(experiment: &Experiment) -> u64 {
    match experiment.service {
        Some(_) => MAX_CLOSED_SERVICE.into(),
        None => MAX_CLOSED,
    }
}

fn spoilers(experiment: &Experiment, plan: &Plan) -> Vec<String> {
    let mut reasons = vec![
        "the generator is late: its p99.9 above 5 ms and above a tenth of the measured p99".to_owned(),
        "a metric of an expectation has no data".to_owned(),
    ];
    for fault in &experiment.faults {
        reasons.push(match &fault.kind {
            FaultKind::Command(commands) if commands.proof.is_empty() => {
                format!(
                    "`{}` has no `proof`: nobody can tell whether it took effect",
                    fault.name
                )
            }
            _ => format!(
                "`{}` cannot be shown to have taken effect, or to be healed",
                fault.name
            ),
        });
    }
    for load in &plan.closed {
        reasons.push(format!(
            "`{}` has no more requests before the measure phase ends: {} are the most of a closed load",
            load.name,
            max_closed(experiment)
        ));
    }
    let fixed = matches!(experiment.platform.scaler, Scaler::Fixed(_)) && experiment.service.is_none();
    for expectation in &experiment.expectations {
        let metrics = expectation.metrics();
        if fixed && metrics.iter().any(|metric| metric.is_per_scale_up()) {
            reasons.push(format!(
                "`{}` needs something to be added, and `{}` never adds anything",
                expectation.that, experiment.platform.scaler
            ));
        }
        if plan.windows(&expectation.when).is_empty() {
            reasons.push(format!(
                "`{}` is about `{}`, which is empty in this plan",
                expectation.that, expectation.when
            ));
        }
    }
    reasons
}

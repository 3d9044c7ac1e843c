//! Explains an experiment in words: what would happen and when, and what could make it inconclusive.

mod resources;
mod service;

use std::fmt::Write as _;
use std::time::Duration;

use tally_workloads::Pattern;

use crate::units::{format_duration, format_number};
use crate::{Experiment, Explanation, Format, Phases, Plan, When};

/// The fewest trials that give a 95% confidence interval of the median.
const MIN_TRIALS_FOR_INTERVAL: u32 = 6;

/// The estimated compressed size on disk of one request to a plug-in's system.
const BYTES_PER_REQUEST: u64 = 120;

/// The explanation: requests, time, faults, expectations, what would make it inconclusive, and the plan's hash.
pub fn explain(experiment: &Experiment, format: &Format) -> String {
    let plan = Plan::expand(experiment, format);
    let mut out = String::new();
    // Writing to a String cannot fail.
    let _ = write_explanation(experiment, &plan, format, &mut out);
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

fn write_requests(
    experiment: &Experiment,
    plan: &Plan,
    target: &Explanation,
    out: &mut String,
) -> std::fmt::Result {
    writeln!(out, "\nRequests of one trial")?;
    for (index, (planned, description)) in plan.loads.iter().zip(&target.loads).enumerate() {
        let is_scenario = experiment.requested_service().is_some_and(|service| {
            service
                .loads
                .get(index)
                .is_some_and(|spec| spec.scenario.is_some())
        });
        let fixed_iterations = experiment
            .requested_service()
            .and_then(|service| service.loads.get(index)?.iterations.count(&planned.pattern));
        let count = if let Some(count) = fixed_iterations {
            format!("{count} iterations")
        } else if matches!(planned.pattern, Pattern::Closed { .. } | Pattern::Users { .. }) {
            "closed loop".to_owned()
        } else if is_scenario {
            format!("{} iterations", planned.requests)
        } else {
            format!("{} requests", planned.requests)
        };
        writeln!(
            out,
            "  {}: {count}, {}; {description}",
            planned.name,
            planned.pattern.describe(format_duration)
        )?;
    }

    let resource_estimate = match experiment.service() {
        Some(service) => resources::estimate(&experiment.loads, service, plan),
        None => {
            let bytes = plan.open_requests() * BYTES_PER_REQUEST * u64::from(experiment.trials);
            format!("about {} KiB of history on disk", bytes.div_ceil(1_024))
        }
    };
    writeln!(out, "  {} in all, {resource_estimate}", plan.open_requests())
}

fn write_explanation(
    experiment: &Experiment,
    plan: &Plan,
    format: &Format,
    out: &mut String,
) -> std::fmt::Result {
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
    let total_trials = experiment.trials.saturating_mul(arms);
    let total_duration = phases.total().saturating_mul(total_trials);
    let trials = if total_trials == 1 {
        "1 trial".to_owned()
    } else if arms > 1 {
        format!("{} trials of each of {arms} arms", experiment.trials)
    } else {
        format!("{} trials", experiment.trials)
    };
    let (noun, target) = match (experiment.service(), format.plugin) {
        (Some(service), _) => (
            "service",
            service::explain(service, total_trials, total_duration)?,
        ),
        (None, Some(plugin)) => {
            let mut explanation = plugin.explain(experiment);
            let requests = experiment
                .plugin_requests()
                .into_iter()
                .flat_map(|service| &service.loads);
            for (description, spec) in explanation.loads.iter_mut().zip(requests) {
                *description = service::describe_requests(spec);
            }
            (plugin.name(), explanation)
        }
        (None, None) => ("target", Explanation::default()),
    };
    writeln!(
        out,
        "{trials}, {} in all, without starting and stopping the {noun}",
        format_duration(total_duration)
    )?;
    if experiment.trials < MIN_TRIALS_FOR_INTERVAL {
        writeln!(
            out,
            "(with fewer than {MIN_TRIALS_FOR_INTERVAL} trials, results have no confidence intervals)"
        )?;
    }
    write_arms(experiment, out)?;
    write!(out, "\n{}", target.target_section)?;
    write_timeline(experiment, plan, format, out)?;
    write_requests(experiment, plan, &target, out)?;

    writeln!(out, "\nExpected")?;
    for expectation in &experiment.expectations {
        let abort_note = match (expectation.abort, expectation.grace) {
            (false, _) => String::new(),
            (true, Duration::ZERO) => "; stops the trial as soon as it is false".to_owned(),
            (true, grace) => format!("; stops the trial if it is false for {}", format_duration(grace)),
        };
        let is_precondition = expectation.when == When::Before && !plan.faults.is_empty();
        let precondition_note = if is_precondition {
            "; if it is false, nothing is injected and the trial ends with exit code 6"
        } else {
            ""
        };
        let default_note = if expectation.is_default {
            "; the default limit on errors"
        } else {
            ""
        };
        writeln!(
            out,
            "  {} ({}){precondition_note}{abort_note}{default_note}",
            expectation.text(),
            expectation.when
        )?;
    }
    if experiment.expectations.is_empty() {
        writeln!(out, "  nothing: the run measures and cannot fail")?;
    }
    writeln!(out, "\nWould make it inconclusive")?;
    for reason in inconclusive_reasons(experiment, plan, target) {
        writeln!(out, "  - {reason}")?;
    }
    Ok(())
}

fn write_timeline(
    experiment: &Experiment,
    plan: &Plan,
    format: &Format,
    out: &mut String,
) -> std::fmt::Result {
    let Phases {
        warmup,
        measure,
        drain,
    } = experiment.phases;
    let mut lines: Vec<(Duration, String)> = Vec::new();
    if !warmup.is_zero() {
        lines.push((
            Duration::ZERO,
            format!("warm-up for {}: load, not measured", format_duration(warmup)),
        ));
    }
    lines.push((warmup, format!("measure for {}", format_duration(measure))));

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

    let target = format.fault_target(experiment.service());
    for fault in &plan.faults {
        let victims = target.map_or_default(|target| target.describe(&fault.selector));
        let what = format!("{}: {} {victims}", fault.name, fault.kind.name());
        let details = fault.kind.details();
        let line = if details.is_empty() {
            what
        } else {
            format!("{what} ({details})")
        };
        lines.push((Duration::from_nanos(fault.start), line));
        lines.push((Duration::from_nanos(fault.end), format!("{}: over", fault.name)));
    }

    let drain_start = warmup.saturating_add(measure);
    lines.push((
        drain_start,
        format!(
            "drain for {}: no new requests, waiting for responses",
            format_duration(drain)
        ),
    ));
    lines.push((experiment.phases.total(), "end".to_owned()));

    lines.sort_by_key(|(at, _)| *at);
    writeln!(out, "\nTimeline of one trial")?;
    for (at, line) in lines {
        writeln!(
            out,
            "  {:>8}  {line}",
            format!("{}s", format_number(at.as_secs_f64()))
        )?;
    }

    if experiment.service().is_some() && !plan.faults.is_empty() {
        let deadline = experiment.promises(plan).recovery;
        let deadline = deadline.unwrap_or_else(|| plan.default_deadline());
        writeln!(
            out,
            "  Extra requests: a load that has not shown its recovery goes on, at no more than its own pace,\n  \
             until {} past the deadline ({} after the last fault), or {} at a low rate. They count in no figure.",
            format_duration(tally_history::PROOF_TIME),
            format_duration(deadline),
            format_duration(tally_history::LONGEST_PROOF_TIME)
        )?;
    }
    Ok(())
}

fn inconclusive_reasons(experiment: &Experiment, plan: &Plan, target: Explanation) -> Vec<String> {
    let mut reasons = vec![
        "the generator is late: its p99.9 above 5 ms and above a tenth of the measured p99".to_owned(),
        "a metric of an expectation has no data".to_owned(),
    ];
    for fault in &experiment.faults {
        let why = fault
            .kind
            .unprovable()
            .unwrap_or("cannot be shown to have taken effect, or to be healed");
        reasons.push(format!("`{}` {why}", fault.name));
    }
    for load in &plan.closed {
        reasons.push(format!(
            "`{}` runs out of requests before the measure phase ends: a closed-loop load has at most {}",
            load.name, target.max_closed_requests
        ));
    }
    reasons.extend(target.inconclusive_reasons);
    for expectation in experiment
        .expectations
        .iter()
        .filter(|expectation| !expectation.is_default)
    {
        if plan.windows(&expectation.when).is_empty() {
            reasons.push(format!(
                "`{}` is about `{}`, which is empty in this plan",
                expectation.that, expectation.when
            ));
        }
    }
    reasons
}

//! Words that all three forms of a report share.

mod expected;
mod reaction;

use tally_history::{CheckResult, Effect, FailureCount, FaultRecord, Validity, is_decided};
use tally_platform_history::{ScaleUp, Stage};

use crate::compare::{
    Calibration, CalibrationError, Difference, Number, Part, Reached, Reaction, Unit, Verdict,
};
use crate::run_report::{AgentFacts, ExpectationLine, GeneratorFacts, RunReport, TrialReport, Warning};
use crate::unit;
pub(crate) use expected::{measured, outcome};
pub(crate) use reaction::unanswered;

/// How a thing is shown: its symbol, its colour, and a word for readers who see neither.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tone {
    Good,
    Bad,
    Doubtful,
}

impl Tone {
    /// The tone of a verdict.
    pub(crate) fn of_verdict(verdict: &str) -> Self {
        match verdict {
            "PASS" => Self::Good,
            "FAIL" | "UNSAFE" | "BUG" => Self::Bad,
            _ => Self::Doubtful,
        }
    }

    /// The tone of an expectation's result.
    pub(crate) fn of(held: Option<bool>) -> Self {
        match held {
            Some(true) => Self::Good,
            Some(false) => Self::Bad,
            None => Self::Doubtful,
        }
    }

    /// The tone's symbol.
    pub(crate) const fn icon(self) -> &'static str {
        match self {
            Self::Good => "\u{2713}",
            Self::Bad => "\u{2717}",
            Self::Doubtful => "?",
        }
    }

    /// The tone's CSS class.
    pub(crate) const fn class(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Bad => "bad",
            Self::Doubtful => "doubtful",
        }
    }
}

/// A checker's result: its tone, its word, and what it examined.
pub(crate) fn checker(result: &CheckResult) -> (Tone, &'static str, String) {
    let examined = unit::count(result.examined);
    let examined = match result.checker.as_str() {
        "responses" => format!("{examined} responses checked"),
        "durability" => format!("{examined} acknowledged writes read back"),
        _ => format!("{examined} operations examined"),
    };
    match result.validity {
        Validity::Valid => (Tone::Good, "valid", examined),
        Validity::Violated => (Tone::Bad, "violated", examined),
        Validity::CannotTell => (Tone::Doubtful, "cannot tell", examined),
    }
}

/// `timeout: 60, status 503: 2`.
pub(crate) fn failures(failures: &[FailureCount]) -> String {
    let one = |failure: &FailureCount| format!("{}: {}", failure.label(), unit::count(failure.count));
    failures.iter().map(one).collect::<Vec<_>>().join(", ")
}

/// Agents that are listed one by one.
const AGENTS: usize = 32;

/// Who sent the load, and how each did; nothing if the harness sent it itself.
pub(crate) fn agents(facts: &GeneratorFacts) -> Vec<String> {
    let count = facts.agents.len();
    if count == 0 {
        return Vec::new();
    }
    let mut lines = vec![format!(
        "sent by agents in equal shares; the lag above is that of the {count} that told theirs"
    )];
    lines.extend(facts.agents.iter().take(AGENTS).map(agent));
    lines
}

fn agent(facts: &AgentFacts) -> String {
    format!(
        "agent {}: {} sent, lag p50 {}, p99 {}, p99.9 {}, longest {}",
        facts.agent,
        unit::count(facts.sent),
        unit::nanos(facts.lag_p50),
        unit::nanos(facts.lag_p99),
        unit::nanos(facts.lag_p999),
        unit::nanos(facts.lag_max)
    )
}

/// The word for an expectation.
pub(crate) fn held(line: &ExpectationLine) -> &'static str {
    match line.held {
        Some(true) => "held",
        Some(false) => "failed",
        None => "unknown",
    }
}

/// `all 5 expectations held`, `1 of 4 expectations failed`.
pub(crate) fn expectations(report: &RunReport) -> String {
    let [held, failed, unknown] = report.tally();
    let all = held + failed + unknown;
    let s = if all == 1 { "" } else { "s" };
    // A run without evidence must not look like a success in its first line.
    let but = if report.verdict == "PASS" {
        ""
    } else {
        ", but see below"
    };
    match (failed, unknown) {
        _ if report.verdict == "UNSAFE" => "an answer was lost or cannot be trusted".into(),
        _ if report.verdict == "SETUP FAILED" && report.trials.is_empty() => "nothing was measured".into(),
        _ if all == 0 => format!("no expectations{but}"),
        (0, 0) if all == 1 => format!("the expectation held{but}"),
        (0, 0) => format!("all {all} expectations held{but}"),
        (0, _) if all == 1 => "the expectation could not be evaluated".into(),
        (0, _) => format!("{unknown} of {all} expectation{s} could not be evaluated"),
        (_, 0) => format!("{failed} of {all} expectation{s} failed"),
        _ => format!("{failed} of {all} expectation{s} failed, {unknown} could not be evaluated"),
    }
}

/// The name of a window for people.
pub(crate) fn window(name: &str) -> String {
    match name {
        "" | "always" | "measure" => "whole measurement".into(),
        "steady" => "outside faults".into(),
        "before" => "before the faults".into(),
        "during" => "during faults".into(),
        "after" => "after the faults".into(),
        _ => name.replacen(':', " ", 1),
    }
}

/// Formats a percentile of `count` durations, unless `count` is too small for it.
pub(crate) fn percentile(count: u64, share: f64, nanos: u64) -> String {
    match count {
        0 => "none".into(),
        _ if is_decided(count, share) => unit::nanos(nanos),
        _ => "too few".into(),
    }
}

/// What was seen, and what to do about it, as two parts of one line.
pub(crate) fn warning(warning: &Warning) -> String {
    let (text, remedy) = (&warning.text, &warning.remedy);
    match (remedy.is_empty(), text.ends_with(['.', '?', '!'])) {
        (true, _) => text.clone(),
        (false, true) => format!("{text} {remedy}"),
        (false, false) => format!("{text}; {remedy}"),
    }
}

/// `trial 2`, and whether it is void.
pub(crate) fn trial(trial: &TrialReport) -> String {
    let void = if trial.standing().counts() { "" } else { " (void)" };
    format!("trial {}{void}", trial.number)
}

/// Which trials of a run do not count, and why: to be known before their times are read.
pub(crate) fn void(report: &RunReport) -> Vec<String> {
    let told = |trial: &TrialReport| {
        let reason = trial.standing().reason()?;
        let which = if report.trials.len() > 1 {
            format!("trial {}: ", trial.number)
        } else {
            String::new()
        };
        let what = if trial.is_of_service() {
            "service"
        } else {
            "platform"
        };
        Some(format!(
            "{which}{reason}, so its times say nothing about the {what}"
        ))
    };
    report.trials.iter().filter_map(told).collect()
}

/// What a fault did, in words.
pub(crate) fn what(fault: &FaultRecord) -> String {
    let FaultRecord {
        kind, role, target, ..
    } = fault;
    if let Some(links) = target
        .split(", ")
        .map(|part| link(role, part))
        .collect::<Option<Vec<_>>>()
    {
        return format!("{kind} on connections {}", links.join(", "));
    }
    // For programs, the role lists the candidates and the target those that were chosen.
    let is_candidate = |victim: &str| role.split(", ").any(|candidate| candidate == victim);
    if target.split(", ").all(is_candidate) {
        format!("{kind} of {target}")
    } else if target.is_empty() {
        // A fault that was not set up has no victim.
        format!("{kind} of {role}")
    } else {
        format!("{kind} of {role} {target}")
    }
}

/// Both ends of a link that a network fault on `role` hit. Records name it `from CALLER`, `PROGRAM from CALLER` or `to CALLEE`.
fn link(role: &str, recorded: &str) -> Option<String> {
    if let Some(caller) = recorded.strip_prefix("from ") {
        return Some(format!("from {caller} to {role}"));
    }
    if let Some(callee) = recorded.strip_prefix("to ") {
        // Which of several candidates was the caller is not recorded.
        let caller = if role.contains(", ") {
            String::new()
        } else {
            format!("from {role} ")
        };
        return Some(format!("{caller}to {callee}"));
    }
    let (program, caller) = recorded.split_once(" from ")?;
    let is_program = role.split(", ").any(|candidate| candidate == program);
    is_program.then(|| format!("from {caller} to {program}"))
}

/// From the fault's effect to `step`, in words: `after 610 ms`.
pub(crate) fn after(fault: &FaultRecord, step: Option<&Effect>) -> String {
    match (fault.effective.as_ref(), step) {
        (Some(effect), Some(step)) if step.at >= effect.at => {
            format!("after {}", unit::nanos(step.at - effect.at))
        }
        (Some(effect), Some(step)) => format!(
            "{} before it was seen to have taken effect",
            unit::nanos(effect.at - step.at)
        ),
        (None, Some(step)) => format!("at {}", unit::moment(step.at)),
        (_, None) => "never seen".into(),
    }
}

/// A step of a fault in a sentence: `noticed after 610 ms`, `never seen to be noticed`.
pub(crate) fn step(fault: &FaultRecord, verb: &str, step: Option<&Effect>) -> String {
    match step {
        Some(_) => format!("{verb} {}", after(fault, step)),
        None => format!("never seen to be {verb}"),
    }
}

/// How many acknowledged requests a service did not keep because of a fault; none if no such loss is known.
pub(crate) fn not_kept(trial: &TrialReport, fault: &FaultRecord) -> Option<String> {
    let count = trial.correctness.as_ref()?.by_fault.get(&fault.name)?;
    Some(format!("{} acknowledged and not kept", unit::count(*count)))
}

/// A value of a number: `210 ms`, `99.2 %`.
pub(crate) fn value(unit: Unit, value: f64) -> String {
    match unit {
        Unit::Nanoseconds => unit::nanos(value.round().max(0.0) as u64),
        Unit::Share => format!("{} %", unit::digits(value * 100.0)),
        Unit::SetSeconds | Unit::Count => unit::digits(value),
    }
}

/// A difference with its interval: `-78 % [-81, -75]`, `+2 [+1, +4]`.
pub(crate) fn difference(number: &Number, found: &Difference) -> String {
    let percent = number.relative || number.unit == Unit::Share;
    let sign = |value: f64| if value > 0.0 { "+" } else { "" };
    let plain = |value: f64| {
        let value = if percent { value * 100.0 } else { value };
        format!("{}{}", sign(value), unit::digits(value))
    };
    // Beyond ten times as much a percentage is no help.
    if number.relative && found.estimate >= 9.0 {
        let times = |value: f64| unit::digits(value + 1.0);
        let interval = found
            .interval
            .map(|i| format!(" [{}, {}]", times(i.low), times(i.high)));
        return format!("{} times{}", times(found.estimate), interval.unwrap_or_default());
    }
    let mark = match (number.relative, percent) {
        (true, _) => " %",
        (false, true) => " points",
        _ => "",
    };
    let interval = found
        .interval
        .map(|i| format!(" [{}, {}]", plain(i.low), plain(i.high)));
    format!("{}{mark}{}", plain(found.estimate), interval.unwrap_or_default())
}

/// The word for a difference.
pub(crate) const fn verdict(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Better => "better",
        Verdict::Worse => "worse",
        Verdict::NoDifferenceShown => "no difference shown",
        Verdict::CannotTell => "cannot tell",
    }
}

/// The median time of a stage; with the number of scale-ups that reached it, if not all did.
pub(crate) fn reached(reaction: &Reaction, stage: Stage) -> String {
    some_of(reaction, reaction.at(stage))
}

/// What an arm's reaction times are computed from.
pub(crate) fn scale_ups(reaction: &Reaction) -> String {
    let Reaction {
        episodes,
        answered,
        timed,
        ..
    } = *reaction;
    if answered == 0 {
        return format!("never scaled up, in {episodes} overload(s)");
    }
    let mut text = format!("{answered} scale-up(s)");
    if timed < answered {
        text.push_str(&format!("; the {timed} seen in the most stages are timed"));
    }
    if episodes > answered {
        text.push_str(&format!(
            "; in {} other overload(s) it added no workers",
            episodes - answered
        ));
    }
    text
}

fn some_of(reaction: &Reaction, reached: Option<Reached>) -> String {
    let Some(reached) = reached else {
        return "-".to_owned();
    };
    let median = unit::nanos(reached.median as u64);
    if reached.count == reaction.timed {
        median
    } else {
        format!("{median} (n = {})", reached.count)
    }
}

/// The median duration of a part of the delay; with the number of scale-ups that show it, if not all do.
pub(crate) fn part(reaction: &Reaction, part: Part) -> String {
    some_of(reaction, reaction.part(part))
}

/// Heads of the table of scale-ups: the layer, its sets, when it began, and the later stages from there.
pub(crate) fn stages() -> Vec<String> {
    let later = Stage::ALL.iter().skip(1).map(|stage| stage.label().to_owned());
    let fixed = ["layer", "sets", "onset at"].map(str::to_owned);
    fixed.into_iter().chain(later).collect()
}

/// A row of the table of scale-ups.
pub(crate) fn scale_up(scale_up: &ScaleUp) -> Vec<String> {
    let sets = match (scale_up.from, scale_up.to) {
        (Some(from), Some(to)) => format!("{from} to {to}"),
        _ => "no reaction".into(),
    };
    let onset = scale_up.at(Stage::Onset);
    let mut cells = vec![
        scale_up.operation.to_string(),
        sets,
        onset.map_or_else(|| "not seen".into(), unit::moment),
    ];
    cells.extend(Stage::ALL.iter().skip(1).map(|stage| {
        match scale_up.since_onset(*stage) {
            Some(nanos) => unit::nanos(nanos),
            None => scale_up
                .at(*stage)
                .map_or_else(|| "-".into(), |at| format!("at {}", unit::moment(at))),
        }
    }));
    cells
}

/// Why a fault is not a clean one; none if every step was seen.
pub(crate) fn problem(fault: &FaultRecord) -> Option<String> {
    if let Some(problem) = &fault.problem {
        return Some(problem.clone());
    }
    let missing = match (&fault.effective, &fault.healed) {
        (None, _) => "was not seen to take effect",
        (_, None) => "was not seen to be healed",
        _ => return None,
    };
    Some(missing.into())
}

/// The columns of [`calibration`].
pub(crate) const CALIBRATION: [&str; 6] = ["", "of", "measured", "simulated", "off by", "aim"];

/// One row per duration that a simulated arm and its real counterpart both have.
pub(crate) fn calibration(found: &Calibration) -> Vec<Vec<String>> {
    let row = |one: &CalibrationError| {
        let aim = match (one.aim, one.is_within()) {
            (Some(aim), Some(true)) => format!("within {:.0} %", aim * 100.0),
            (Some(aim), _) => format!("beyond {:.0} %", aim * 100.0),
            (None, _) => "-".to_owned(),
        };
        vec![
            one.name.clone(),
            format!("{} by {}", found.measured, found.simulated),
            unit::nanos(one.measured as u64),
            unit::nanos(one.simulated as u64),
            format!("{:+.1} %", one.error * 100.0),
            aim,
        ]
    };
    found.errors.iter().map(row).collect()
}

#[cfg(test)]
mod tests;

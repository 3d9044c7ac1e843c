//! Converts the checkers' findings, the expectations and the environment of a run into the lines and tables of its
//! report.

use tally_checkers::CheckReport;
use tally_config::{Expectation, Experiment, Function, Limit, Metric, Sample};
use tally_history::{Analysis, CheckResult, Doubt, Environment, Validity};
use tally_reports::{
    Claim, ClaimState, ClaimSubject, Correctness, ExpectationLine, ExpectedLatency, Memory, Violation,
};
use tally_trial::Memory as Sizes;

/// The count of every kind of violation; zeros are shown too, so that nothing is left open.
pub fn check_line(report: &CheckReport) -> String {
    let late = (report.late.count > 0).then_some(("late", report.late.count));
    let counts: Vec<String> = report
        .counts()
        .chain(late)
        .map(|(name, count)| format!("{name} {count}"))
        .collect();
    let totals = if report.is_asynchronous {
        format!("{} of {} accepted answered", report.answered, report.accepted)
    } else {
        format!("{} requests succeeded", report.accepted)
    };
    let mut parts = vec![totals, counts.join(", ")];
    if report.gaps.unread > 0 {
        parts.push(format!("{} not read back", report.gaps.unread));
    }
    parts.extend_from_slice(&report.notes);
    parts.join("; ")
}

/// The count of every kind of violation that occurred; if none was counted, the first checker whose result is "violated".
pub(super) fn violation_counts<'a>(checks: impl IntoIterator<Item = &'a CheckReport> + Clone) -> String {
    let counts = count_by_phrase(checks.clone());
    let mut found: Vec<String> = counts
        .iter()
        .map(|(phrase, count)| format!("{count} {phrase}"))
        .collect();
    if found.is_empty() {
        let results = checks.clone().into_iter().flat_map(|check| &check.checkers);
        let mut violated = results.filter(|result| result.validity == Validity::Violated);
        if let Some(result) = violated.next() {
            found.push(format!("`{}` does not hold", result.checker));
        }
    }

    // Anomalies that the counts do not name follow in parentheses.
    let results = checks.into_iter().flat_map(|check| &check.checkers);
    let mut kinds: Vec<_> = results
        .flat_map(|result| result.anomalies.keys())
        .map(String::as_str)
        .collect();
    kinds.retain(|kind| counts.iter().all(|(phrase, _)| phrase != kind));
    kinds.sort_unstable();
    kinds.dedup();
    if kinds.is_empty() {
        found.join(", ")
    } else {
        format!("{} ({})", found.join(", "), kinds.join(", "))
    }
}

/// The total of each kind of violation that occurred, with the phrase that follows the number in a sentence.
fn count_by_phrase<'a>(checks: impl IntoIterator<Item = &'a CheckReport>) -> Vec<(&'a str, u64)> {
    let mut counts: Vec<(&str, u64)> = Vec::new();
    for check in checks {
        let common = [
            ("lost", &check.lost),
            ("wrong", &check.wrong),
            ("duplicated", &check.duplicated),
            ("conflicting", &check.conflicting),
            ("overdue", &check.overdue),
            ("unexpected", &check.unexpected),
            (
                if check.is_asynchronous {
                    "that vanished or changed"
                } else {
                    "not visible at once"
                },
                &check.non_monotonic,
            ),
            ("failed a check", &check.unmet),
        ];
        let common = common
            .into_iter()
            .map(|(phrase, finding)| (phrase, finding.count));
        let anomalies = check
            .anomalies
            .iter()
            .map(|anomaly| (anomaly.phrase.as_str(), anomaly.count()));
        for (phrase, count) in common.chain(anomalies) {
            match counts.iter_mut().find(|(known, _)| *known == phrase) {
                Some((_, sum)) => *sum += count,
                None => counts.push((phrase, count)),
            }
        }
    }

    counts.retain(|(_, count)| *count > 0);
    counts
}

/// Some of the violations that the checkers found, each with what is wrong; those with evidence come first.
pub fn violations(check: &CheckReport) -> Vec<Violation> {
    const MAX_EXAMPLES: usize = 20;
    let label = |name| match name {
        "non_monotonic" if check.is_asynchronous => "non-monotonic",
        "non_monotonic" => "not read-your-writes",
        "unmet" => "failed a check",
        name => name,
    };
    let common = check.violations().map(|(name, finding)| (label(name), finding));
    let checker_specific = check.anomalies.iter().flat_map(|anomaly| &anomaly.findings);
    let kinds: Vec<_> = common
        .into_iter()
        .chain(checker_specific.map(|(name, finding)| (name.as_str(), finding)))
        .collect();

    // Round-robin over the kinds, so that the first few examples show every kind.
    let examples = (0..MAX_EXAMPLES).flat_map(|round| {
        kinds
            .iter()
            .filter_map(move |(name, finding)| Some((name, finding.examples.get(round)?)))
    });
    let mut violations: Vec<_> = examples
        .take(MAX_EXAMPLES)
        .map(|(name, example)| Violation {
            kind: (*name).to_owned(),
            // A response to an unknown request has no request number.
            request: Some(example.n).filter(|n| *n != u64::MAX),
            detail: example.detail.clone(),
            evidence: example.evidence.clone(),
        })
        .collect();
    violations.sort_by_key(|violation| violation.evidence.is_empty());
    violations
}

/// The checkers' results, in which a violation becomes [`Validity::CannotTell`] if the `claims` have excused it.
fn judged_checkers(check: &CheckReport, claims: &[Claim]) -> Vec<CheckResult> {
    let mut results = check.checkers.clone();
    // The one claim for all violations is the only one of the checkers without a name.
    let of_violations =
        (claims.iter()).find(|claim| claim.subject == ClaimSubject::Checker && claim.name.is_empty());
    if let Some(excused) = of_violations.filter(|claim| matches!(claim.state, ClaimState::Unknown(_))) {
        for result in results
            .iter_mut()
            .filter(|result| result.validity == Validity::Violated)
        {
            result.validity = Validity::CannotTell;
            result.doubt = Some(Doubt::new(&excused.text, &excused.remedy));
        }
    }
    results
}

/// The checkers' findings as a report shows them.
pub(super) fn report_correctness(check: &CheckReport, claims: &[Claim]) -> Correctness {
    let mut violations = violations(check);
    let mut examples: Vec<String> = violations.iter().map(ToString::to_string).collect();
    violations.retain(|violation| !violation.evidence.is_empty());

    if !check.is_asynchronous {
        // None of these is a violation, but the user should see one reason for each.
        let kinds = [
            ("error", &check.declined),
            ("error", &check.failed),
            ("late", &check.late),
        ];
        examples.extend(kinds.into_iter().filter_map(|(name, finding)| {
            let first = finding.examples.first()?;
            Some(format!("{name}: request {}: {}", first.n, first.detail))
        }));
    }

    Correctness {
        accepted: check.accepted,
        answered: check.answered,
        lost: check.lost.count,
        overdue: check.overdue.count,
        duplicated: check.duplicated.count,
        wrong: check.wrong.count,
        conflicting: check.conflicting.count,
        unexpected: check.unexpected.count,
        non_monotonic: check.non_monotonic.count,
        unmet: (!check.is_asynchronous).then_some(check.unmet.count),
        reads: check.reads,
        by_fault: check.by_fault.clone(),
        maybe_by_fault: check.maybe_by_fault.clone(),
        outages: check.outages.clone(),
        losses: check.losses.clone(),
        read_backs: check.read_backs.clone(),
        extra: tally_history::Extra::default(),
        gaps: check.gaps.describe(),
        examples,
        late: check.late.count,
        checkers: judged_checkers(check, claims),
        violations,
    }
}

/// The latencies that expectations name, for each second. Those of failed expectations come first.
pub(super) fn expected_latency(
    experiment: &Experiment,
    judged: &[ExpectationLine],
    analysis: &Analysis,
) -> Vec<ExpectedLatency> {
    let mut expectations = Vec::from_iter(&experiment.expectations);
    expectations.sort_by_key(|expectation| {
        !judged
            .iter()
            .any(|line| line.held == Some(false) && line.text == expectation.text())
    });

    let mut latencies: Vec<ExpectedLatency> = Vec::new();
    for expectation in expectations {
        let selection = &expectation.selection;
        for metric in expectation.condition.metrics() {
            let function = metric.function;
            if metric.sample != Sample::One(Metric::Latency)
                || matches!(function, Function::Count | Function::Sum)
            {
                continue;
            }

            let name = if selection.is_all() {
                function.to_string()
            } else {
                format!("{function} [{selection}]")
            };
            let limit =
                latency_limit(expectation, function).map(|nanos| (expectation.when.to_string(), nanos));
            if let Some(known) = latencies.iter_mut().find(|known| known.name == name) {
                known.limits.extend(limit);
            } else if latencies.len() < ExpectedLatency::MAX {
                latencies.push(ExpectedLatency {
                    name,
                    limits: Vec::from_iter(limit),
                    per_second: analysis.latency_per_second(selection, function),
                });
            }
        }
    }
    latencies
}

/// The constant limit that `expectation` sets on a percentile or the maximum of latency.
fn latency_limit(expectation: &Expectation, function: Function) -> Option<u64> {
    let share = if function == Function::Max {
        1.0
    } else {
        function.share()?
    };
    expectation.condition.limits().find_map(|limit| match limit {
        // The limit on p99 (a share of 0.99) is the one that lets 0.01 of the requests take longer.
        Limit::Latency { nanos, beyond } if (share + beyond - 1.0).abs() < 1e-9 => Some(nanos),
        _ => None,
    })
}

/// Sizes that could not be measured are left out.
pub(super) fn memory_lines(sizes: Sizes) -> Vec<Memory> {
    let line = |(label, bytes): (&str, u64)| Memory {
        label: label.to_owned(),
        bytes,
    };
    sizes.peaks().map(line).collect()
}

/// An expectation holds if it held in all trials; otherwise the first trial in which it did not is shown.
pub(super) fn keep_worse_result(combined: &mut ExpectationLine, next_trial: &ExpectationLine) {
    let is_worse = matches!(
        (combined.held, next_trial.held),
        (Some(true) | None, Some(false)) | (Some(true), None)
    );
    if is_worse {
        combined.held = next_trial.held;
        combined.reason = next_trial.reason;
        combined.shown.clone_from(&next_trial.shown);
    }
}

/// The line for an expectation of a run in which no trial finished.
pub(super) fn not_run(expectation: &Expectation) -> ExpectationLine {
    ExpectationLine {
        text: expectation.text(),
        when: expectation.when.to_string(),
        held: None,
        shown: "nothing was run".to_owned(),
        reason: tally_reports::Reason::NoData,
    }
}

pub(super) fn environment_lines(environment: &Environment) -> Vec<(String, String)> {
    let last_minute_load = environment
        .load_before
        .map(|[last_minute, ..]| format!("{last_minute:.2}"));
    let lines = [
        ("tally", Some(environment.tally.clone())),
        ("build", Some(environment.profile.clone())),
        ("commit", environment.commit.clone()),
        ("rustc", environment.rustc.clone()),
        ("kernel", environment.kernel.clone()),
        ("CPU", environment.cpu.clone()),
        ("CPUs", Some(environment.cores.to_string())),
        (
            "memory",
            environment.memory.map(|bytes| format!("{} MiB", bytes >> 20)),
        ),
        ("load before", last_minute_load),
    ];
    lines
        .into_iter()
        .filter_map(|(name, value)| Some((name.to_owned(), value?)))
        .collect()
}

/// Joins arguments into a command line, quoted for a shell.
pub fn shell_line(command: &[String]) -> String {
    let needs_no_quotes = |c: char| c.is_ascii_alphanumeric() || "-_./=:,@%+".contains(c);
    let quote = |word: &String| {
        if !word.is_empty() && word.chars().all(needs_no_quotes) {
            word.clone()
        } else {
            format!("'{}'", word.replace('\'', "'\\''"))
        }
    };
    command.iter().map(quote).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Arguments that a shell would split are quoted, also if they contain quotes.
    #[test]
    fn a_command_line_survives_a_shell() {
        let words = ["tally", "calc", "(1+2)*3", "it's", ""].map(str::to_owned);
        assert_eq!(shell_line(&words), "tally calc '(1+2)*3' 'it'\\''s' ''");
    }

    /// One trial in which it did not hold decides, whatever the others say and in whatever order.
    #[test]
    fn an_expectation_must_hold_in_every_trial() {
        let judged = |held| ExpectationLine {
            text: "x".into(),
            when: "always".into(),
            held,
            shown: format!("{held:?}"),
            reason: tally_reports::Reason::NoData,
        };
        let orders = [
            [Some(true), None, Some(false)],
            [Some(false), Some(true), None],
            [None, Some(false), Some(true)],
        ];
        for order in orders {
            let mut line = judged(order[0]);
            keep_worse_result(&mut line, &judged(order[1]));
            keep_worse_result(&mut line, &judged(order[2]));
            assert_eq!(line.held, Some(false), "{order:?}");
        }
    }

    #[test]
    fn an_undecided_trial_gives_its_reason_to_the_run() {
        let mut line = ExpectationLine {
            text: "x".into(),
            when: "always".into(),
            held: Some(true),
            shown: "1 ms".into(),
            reason: tally_reports::Reason::NoData,
        };
        let undecided = ExpectationLine {
            held: None,
            shown: "cannot tell".into(),
            reason: tally_reports::Reason::BusyMachine,
            ..line.clone()
        };
        keep_worse_result(&mut line, &undecided);
        assert_eq!(line, undecided);
    }
}

//! Converts results into the data of reports.

use tally_checkers::{CheckReport, Finding};
use tally_config::Expectation;
use tally_history::Environment;
use tally_reports::{Correctness, ExpectationLine, GeneratorFacts, Memory, Violation};
use tally_trial::Memory as Sizes;

use super::judge::{Generator, Judged};

/// The number of lost, wrong and other answers; zeros are shown too, so that nothing is left open.
pub fn check_line(report: &CheckReport) -> String {
    let flaws = report.audit.flaws.values();
    let counts = [
        ("lost", report.lost.count),
        ("overdue", report.overdue.count),
        ("duplicated", report.duplicated.count),
        ("wrong", report.wrong.count),
        ("conflicting", report.conflicting.count),
        ("unexpected", report.unexpected.count),
        ("non_monotonic", report.non_monotonic.count),
        ("unmet", report.unmet.count),
        ("uncertified", flaws.map(|finding| finding.count).sum()),
    ]
    .map(|(name, count)| format!("{name} {count}"));
    let (answered, accepted, audit) = (report.answered, report.accepted, &report.audit);
    let late = if report.late.count > 0 {
        format!(", late {}", report.late.count)
    } else {
        String::new()
    };
    let line = format!(
        "{answered} of {accepted} accepted answered; {}{late}",
        counts.join(", ")
    );
    if audit.answers == 0 {
        return line;
    }
    format!(
        "{line}; {} certificate(s) audited in {} of {} answers",
        audit.certificates_audited, audit.answers_audited, audit.answers
    )
}

/// Some of the requests that the checker found, each with what is wrong with it.
pub fn violations(check: &CheckReport) -> Vec<Violation> {
    let named = [
        ("lost", &check.lost),
        ("overdue", &check.overdue),
        ("duplicated", &check.duplicated),
        ("wrong", &check.wrong),
        ("conflicting", &check.conflicting),
        ("unexpected", &check.unexpected),
        (
            if check.checkers.is_empty() {
                "non-monotonic"
            } else {
                "not read-your-writes"
            },
            &check.non_monotonic,
        ),
        ("failed a check", &check.unmet),
    ];
    let flaws = check
        .audit
        .flaws
        .iter()
        .map(|(name, finding)| (name.as_str(), finding));
    let kinds: Vec<_> = named.into_iter().chain(flaws).collect();
    // Round-robin over the kinds, so that the first few examples show every kind.
    (0..20)
        .flat_map(|turn| {
            kinds
                .iter()
                .filter_map(move |(name, finding)| Some((name, finding.examples.get(turn)?)))
        })
        .take(20)
        .map(|(name, example)| Violation {
            kind: (*name).to_owned(),
            // An answer to an unknown request has no request number.
            request: Some(example.n).filter(|n| *n != u64::MAX),
            detail: example.detail.clone(),
            evidence: example.evidence.clone(),
        })
        .collect()
}

/// The checker's findings as a report shows them.
pub(super) fn report_correctness(check: &CheckReport) -> Correctness {
    let mut gaps = Vec::new();
    let mut gap = |on: bool, words: &str| {
        if on {
            gaps.push(words.to_owned());
        }
    };
    gap(check.gaps.torn_history, "the history ends in a torn frame");
    gap(
        check.gaps.torn_certificates,
        "the certificates end in a torn frame",
    );
    gap(
        check.gaps.missing_keys,
        "there are no keys to check certificates with",
    );
    gap(
        check.gaps.unrecorded > 0,
        &format!("{} planned request(s) have no line", check.gaps.unrecorded),
    );
    gap(
        check.gaps.malformed.count > 0,
        &format!("{} line(s) contradict others", check.gaps.malformed.count),
    );
    let count = |finding: &Finding| finding.count;
    let mut violations = violations(check);
    let examples = violations.iter().map(ToString::to_string).collect();
    violations.retain(|violation| !violation.evidence.is_empty());
    Correctness {
        accepted: check.accepted,
        answered: check.answered,
        lost: count(&check.lost),
        overdue: count(&check.overdue),
        duplicated: count(&check.duplicated),
        wrong: count(&check.wrong),
        conflicting: count(&check.conflicting),
        unexpected: count(&check.unexpected),
        non_monotonic: count(&check.non_monotonic),
        unmet: None,
        reads: check.reads,
        by_fault: check.by_fault.clone(),
        certificates_audited: check.audit.certificates_audited,
        certificates_total: certificates_in_all(check),
        flaws: check
            .audit
            .flaws
            .iter()
            .map(|(name, finding)| (name.clone(), finding.count))
            .collect(),
        gaps,
        examples,
        late: count(&check.late),
        checkers: check.checkers.clone(),
        violations,
    }
}

/// One example each of refused and failed requests and of late writes. None is a violation, but the user should see the reason.
pub(super) fn turned_away(check: &CheckReport) -> impl Iterator<Item = String> {
    let kinds = [
        ("refused", &check.declined),
        ("failed", &check.failed),
        ("late", &check.late),
    ];
    kinds.into_iter().filter_map(|(name, finding)| {
        let first = finding.examples.first()?;
        Some(format!("{name}: request {}: {}", first.n, first.detail))
    })
}

/// The number of certificates: counted if all were verified, otherwise estimated from the sample.
fn certificates_in_all(check: &CheckReport) -> u64 {
    let audit = &check.audit;
    if audit.answers_audited == 0 {
        return 0;
    }
    audit.certificates_audited * audit.answers / audit.answers_audited
}

pub(super) fn generator_facts(generator: &Generator) -> GeneratorFacts {
    let [lag_p50, lag_p99, lag_p999, lag_max] = generator.lag;
    GeneratorFacts {
        lag_p50,
        lag_p99,
        lag_p999,
        lag_max,
        bound: generator.bound,
        valid: generator.valid,
        realtime: generator.realtime,
        relieved: generator.relieved,
        cpu_seconds: generator.cpu_seconds,
        agents: generator.agents.clone(),
    }
}

/// Sizes that could not be measured are left out.
pub(super) fn memory_lines(sizes: Sizes) -> Vec<Memory> {
    let line = |(label, bytes): (&str, u64)| Memory {
        label: label.to_owned(),
        bytes,
    };
    sizes.peaks().map(line).collect()
}

pub(super) fn expectation_line(judged: Judged) -> ExpectationLine {
    ExpectationLine {
        text: judged.that,
        when: judged.when,
        held: judged.held,
        shown: judged.shown,
    }
}

/// An expectation holds if it held in all trials; otherwise the first trial in which it did not is shown.
pub(super) fn merge(line: &mut ExpectationLine, judged: &Judged) {
    let worse = match (line.held, judged.held) {
        (Some(false), _) => false,
        (_, Some(false)) => true,
        (None, _) => false,
        (Some(true), held) => held.is_none(),
    };
    if worse {
        line.held = judged.held;
        line.shown.clone_from(&judged.shown);
    }
}

/// The line for an expectation of a run in which no trial was played.
pub(super) fn not_played(expectation: &Expectation) -> ExpectationLine {
    ExpectationLine {
        text: expectation.that.clone(),
        when: expectation.when.to_string(),
        held: None,
        shown: "nothing was played".to_owned(),
    }
}

pub(super) fn environment_lines(environment: &Environment) -> Vec<(String, String)> {
    let load = |load: Option<[f64; 3]>| load.map(|load| format!("{:.2}", load[0]));
    let lines = [
        ("tally", Some(environment.tally.clone())),
        ("build", Some(environment.profile.clone())),
        ("commit", environment.commit.clone()),
        ("rustc", environment.rustc.clone()),
        ("kernel", environment.kernel.clone()),
        ("processor", environment.cpu.clone()),
        ("processors", Some(environment.cores.to_string())),
        (
            "memory",
            environment.memory.map(|bytes| format!("{} MiB", bytes >> 20)),
        ),
        ("load before", load(environment.load_before)),
    ];
    lines
        .into_iter()
        .filter_map(|(name, value)| Some((name.to_owned(), value?)))
        .collect()
}

/// Joins arguments into a command line, quoted for a shell.
pub(super) fn shell_line(command: &[String]) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./=:,@%+".contains(c);
    let quote = |word: &String| {
        if !word.is_empty() && word.chars().all(plain) {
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
        let judged = |held| Judged {
            that: "x".into(),
            when: "always".into(),
            held,
            shown: format!("{held:?}"),
        };
        let orders = [
            [Some(true), None, Some(false)],
            [Some(false), Some(true), None],
            [None, Some(false), Some(true)],
        ];
        for order in orders {
            let mut line = expectation_line(judged(order[0]));
            merge(&mut line, &judged(order[1]));
            merge(&mut line, &judged(order[2]));
            assert_eq!(line.held, Some(false), "{order:?}");
        }
    }
}

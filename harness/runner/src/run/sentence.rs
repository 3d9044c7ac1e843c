//! Writes the result of a run in a few sentences: first the cause of the verdict, then the observations. What an exit code means
//! in any run is in `tally_output::Exit`.

use std::collections::BTreeMap;

use tally_history::{Function, Metric};
use tally_reports::{Correctness, ExpectationLine, TrialReport, Warning};

use tally_output::Exit;

/// A few sentences about a run.
pub(super) fn sentence(
    exit: Exit,
    expectations: &[ExpectationLine],
    trials: &[TrialReport],
    warnings: &[Warning],
) -> String {
    let told = [
        cause(exit, expectations, trials, warnings),
        answers(exit, trials),
        faults(trials),
        times(trials),
    ];
    told.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

/// Why the run did not pass; none if it did.
fn cause(
    exit: Exit,
    expectations: &[ExpectationLine],
    trials: &[TrialReport],
    warnings: &[Warning],
) -> Option<String> {
    let first = || {
        let text = &warnings.first()?.text;
        // Strips the prefix that names the trial; the warning itself shows it.
        Some(text.split_once(": ").map_or(text.as_str(), |(_, rest)| rest))
    };
    match exit {
        Exit::Pass => None,
        Exit::Unsafe => Some(format!("Answers cannot be relied on: {}.", broken(trials))),
        Exit::Fail => {
            if let Some(sentence) = warnings.iter().find_map(stayed_down) {
                return Some(sentence);
            }
            let mut failed = expectations.iter().filter(|line| line.held == Some(false));
            let Some(line) = failed.next() else {
                return Some(if broken(trials).is_empty() {
                    "A program ended by itself.".to_owned()
                } else if of_service(trials) {
                    format!("Answers were not as they must be: {}.", broken(trials))
                } else {
                    format!("The platform broke a promise: {}.", broken(trials))
                });
            };
            let more = match failed.count() {
                0 => String::new(),
                1 => " Another one failed too.".to_owned(),
                more => format!(" {more} others failed too."),
            };
            Some(format!("`{}` failed: {}.{more}", line.text, line.shown))
        }
        Exit::Interrupted | Exit::Terminated => Some("It was ended early.".to_owned()),
        Exit::Inconclusive => first().map(|text| format!("Cannot tell: {}", closed(text))),
        _ => first().map(|text| format!("There is no result: {}", closed(text))),
    }
}

/// The sentence for a warning about a service that did not come back.
fn stayed_down(warning: &Warning) -> Option<String> {
    let mut clauses = warning.text.split(": ");
    let clause = clauses.find(|clause| clause.contains(tally_service::STAYED_DOWN))?;
    Some(format!("{}.", clause.replacen("the service", "The service", 1)))
}

/// `text` with a full stop, unless it ends a sentence already.
fn closed(text: &str) -> String {
    let stop = if text.ends_with(['.', '?']) { "" } else { "." };
    format!("{text}{stop}")
}

/// Everything that was found in the answers, by name.
fn broken(trials: &[TrialReport]) -> String {
    let named: [(&str, fn(&Correctness) -> u64); 9] = [
        ("lost", |found| found.lost),
        ("wrong", |found| found.wrong),
        ("duplicated", |found| found.duplicated),
        ("in conflict", |found| found.conflicting),
        ("with a flawed certificate", |found| found.flaws.values().sum()),
        ("overdue", |found| found.overdue),
        ("that nobody was owed", |found| found.unexpected),
        (
            if of_service(trials) {
                "not visible at once"
            } else {
                "that vanished or changed"
            },
            |found| found.non_monotonic,
        ),
        ("failed a check", |found| found.unmet.unwrap_or_default()),
    ];
    let counts = named.map(|(name, of)| (name, sum(trials, of)));
    let found = counts.iter().filter(|(_, count)| *count > 0);
    let found: Vec<String> = found.map(|(name, count)| format!("{count} {name}")).collect();
    found.join(", ")
}

/// Whether a service of the user's own was tested.
fn of_service(trials: &[TrialReport]) -> bool {
    trials.iter().any(TrialReport::is_of_service)
}

fn sum(trials: &[TrialReport], of: impl Fn(&Correctness) -> u64) -> u64 {
    let found = trials.iter().filter_map(|trial| trial.correctness.as_ref());
    found.map(of).sum()
}

/// What became of the requests.
fn answers(exit: Exit, trials: &[TrialReport]) -> Option<String> {
    let (accepted, answered) = (
        sum(trials, |found| found.accepted),
        sum(trials, |found| found.answered),
    );
    if trials.is_empty() {
        return None;
    }
    let of_service = of_service(trials);
    if accepted == 0 {
        let none = if of_service { "acknowledged" } else { "accepted" };
        let found = trials.iter().filter_map(|trial| trial.correctness.as_ref());
        let example = found.flat_map(|found| &found.examples).next();
        let example = example.map_or(String::new(), |example| format!(" ({example})"));
        let causes = causes(trials);
        let why = if causes.is_empty() { example } else { causes };
        return Some(format!("No request was {none}{why}."));
    }
    let found = match exit {
        Exit::Unsafe => String::new(),
        // Nothing is known about losses if nothing was read back.
        _ if of_service && sum(trials, |found| found.reads) == 0 => String::new(),
        _ if sum(trials, |found| u64::from(found.cannot_tell())) > 0 => String::new(),
        _ => format!(
            "; {} lost, {} wrong, {} in conflict",
            sum(trials, |found| found.lost),
            sum(trials, |found| found.wrong),
            sum(trials, |found| found.conflicting)
        ),
    };
    if of_service {
        let measured = trials.iter().filter_map(|trial| trial.summary.window("always"));
        let missed = measured.map(|window| window.counts.sent.saturating_sub(window.counts.answered));
        let others = match missed.sum::<u64>() {
            0 => String::new(),
            count => format!(" {count} more failed{}.", causes(trials)),
        };
        let found = match sum(trials, |found| found.late) {
            0 => found,
            late => format!("{found}; {late} appeared late"),
        };
        return Some(format!("{accepted} requests were acknowledged{found}.{others}"));
    }
    Some(format!(
        "{answered} of {accepted} accepted requests were answered{found}."
    ))
}

/// The most frequent causes of failure, to follow a number of failures: ` (timeout: 12, status 503: 3)`.
fn causes(trials: &[TrialReport]) -> String {
    let mut counts = BTreeMap::<String, u64>::new();
    let measured = trials.iter().filter_map(|trial| trial.summary.window("always"));
    for failure in measured.flat_map(|window| &window.failures) {
        *counts.entry(failure.label()).or_default() += failure.count;
    }
    let mut counts: Vec<_> = counts.into_iter().collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let shown: Vec<String> = counts
        .iter()
        .take(3)
        .map(|(label, count)| format!("{label}: {count}"))
        .collect();
    match counts.len() {
        0 => String::new(),
        1..=3 => format!(" ({})", shown.join(", ")),
        _ => format!(" ({}, and other causes)", shown.join(", ")),
    }
}

/// How many faults there were, and what became of the requests that were due while one was in effect.
fn faults(trials: &[TrialReport]) -> Option<String> {
    let count: usize = trials.iter().map(|trial| trial.faults.len()).sum();
    let unproven = trials
        .iter()
        .flat_map(|trial| &trial.faults)
        .filter(|fault| fault.effective.is_none());
    let were = match (count, unproven.count()) {
        (0, _) => return None,
        (1, 0) => "One fault was injected".to_owned(),
        (more, 0) => format!("{more} faults were injected"),
        (all, unproven) if all == unproven => return Some("No fault was seen to take effect.".to_owned()),
        (all, unproven) => {
            return Some(format!(
                "Only {} of {all} faults showed an effect.",
                all - unproven
            ));
        }
    };
    let felt = || trials.iter().filter_map(|trial| trial.summary.window("during"));
    let due: u64 = felt().map(|window| window.counts.offered).sum();
    let answered: u64 = felt().map(|window| window.counts.answered).sum();
    Some(match (due, answered) {
        (0, _) => format!("{were}."),
        _ if answered == due => {
            format!("{were}; all {due} requests that were due or under way meanwhile were answered.")
        }
        _ => format!(
            "{were}; {answered} of {due} requests that were due or under way meanwhile were answered."
        ),
    })
}

/// The latency of the slowest requests over all valid trials; empty if there is none.
fn times(trials: &[TrialReport]) -> Option<String> {
    let counting = || trials.iter().filter(|trial| trial.standing().counts());
    let most = |function| {
        let times = counting().filter_map(|trial| trial.summary.decided(function, Metric::Latency));
        times.reduce(f64::max).map(readable)
    };
    match (most(Function::P99), most(Function::Max)) {
        (Some(p99), _) => Some(format!("The slowest 1 % took longer than {p99}.")),
        (None, Some(longest)) => Some(format!("The slowest took {longest}.")),
        (None, None) => None,
    }
}

/// A time in the unit that people would say it in.
fn readable(nanos: f64) -> String {
    let millis = nanos / 1e6;
    if millis < 1_000.0 {
        format!("{millis:.1} ms")
    } else if millis < 10_000.0 {
        format!("{:.2} s", millis / 1e3)
    } else {
        format!("{:.1} s", millis / 1e3)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(text: &str, held: Option<bool>, shown: &str) -> ExpectationLine {
        ExpectationLine {
            text: text.into(),
            when: "measure".into(),
            held,
            shown: shown.into(),
        }
    }

    fn warning(text: &str) -> Warning {
        Warning {
            code: "trial".into(),
            text: text.into(),
            remedy: String::new(),
        }
    }

    /// A trial with `answered` answers and a given highest latency in milliseconds.
    fn trial(answered: u64, valid: bool) -> TrialReport {
        let times = serde_json::json!({
            "count": answered, "min": 1, "mean": 1.0, "p50": 1, "p75": 1, "p90": 1, "p95": 1, "p99": 2_000_000, "p999": 1, "p9999": 1,
            "max": answered * 1_000_000,
        });
        let counts = tally_history::Counts::default();
        serde_json::from_value(serde_json::json!({
            "number": 1, "faults": [], "memory": [],
            "correctness": {
                "accepted": answered, "answered": answered, "lost": 0, "duplicated": 0, "wrong": 0, "conflicting": 0,
                "unexpected": 0, "non_monotonic": 0, "certificates_audited": 0, "certificates_total": 0,
            },
            "generator": {
                "lag_p50": 0, "lag_p99": 0, "lag_p999": 0, "lag_max": 0, "bound": 0, "valid": valid, "realtime": false,
                "cpu_seconds": 0.0,
            },
            "summary": {
                "schema_version": 1, "torn": false, "seconds": [], "layers": [], "faults": [],
                "windows": [{
                    "name": "always", "spans": [], "length": 1, "counts": counts, "latency": times, "service": times, "lag": times,
                    "first_byte": times,
                }],
            },
        }))
        .unwrap()
    }

    /// After FAIL comes the cause, with the limit that was missed.
    #[test]
    fn the_cause_comes_first() {
        let lines = [
            line("lost == 0", Some(true), "lost = 0"),
            line(
                "p99(latency) < 2s",
                Some(false),
                "p99(latency) = 2.46 s, allowed 2 s",
            ),
            line(
                "p50(latency) < 1s",
                Some(false),
                "p50(latency) = 2 s, allowed 1 s",
            ),
        ];
        let told = sentence(Exit::Fail, &lines, &[trial(100, true)], &[]);
        let cause = "`p99(latency) < 2s` failed: p99(latency) = 2.46 s, allowed 2 s. Another one failed too. 100 of 100 accepted";
        assert!(told.starts_with(cause), "{told}");
        let warnings = [warning("trial 1: the generator was late: 9 request(s)")];
        let told = sentence(Exit::Inconclusive, &lines, &[trial(100, false)], &warnings);
        assert!(
            told.starts_with("Cannot tell: the generator was late: 9 request(s). 100 of"),
            "{told}"
        );
        let told = sentence(
            Exit::BadInput,
            &lines,
            &[],
            &[warning("trial 1 has no result: other settings")],
        );
        assert_eq!(told, "There is no result: other settings.");
    }

    #[test]
    fn a_question_gets_no_full_stop() {
        let told = sentence(Exit::BadInput, &[], &[], &[warning("trial 1: is it running?")]);
        assert_eq!(told, "There is no result: is it running?");
    }

    /// A wrong path gives 404 for every request, and a late generator must not hide that.
    #[test]
    fn a_void_trial_tells_why_nothing_was_acknowledged() {
        let mut trial = trial(0, false);
        let found = trial.correctness.as_mut().unwrap();
        (found.unmet, found.examples) = (Some(0), vec!["refused: request 0: GET /x: status 404".into()]);
        let told = sentence(Exit::Inconclusive, &[], &[trial], &[warning("trial 1: late")]);
        assert!(
            told.contains("acknowledged (refused: request 0: GET /x: status 404)."),
            "{told}"
        );
    }

    #[test]
    fn a_crash_is_not_put_down_to_the_answers() {
        let told = sentence(Exit::Fail, &[], &[trial(8, true)], &[]);
        assert!(told.starts_with("A program ended by itself."), "{told}");
    }

    /// A pass does not hide how many requests a service did not answer.
    #[test]
    fn failed_requests_of_a_service_are_told() {
        let mut trial = trial(38, true);
        trial.correctness.as_mut().unwrap().unmet = Some(0);
        let counts = &mut trial.summary.windows[0].counts;
        (counts.sent, counts.answered) = (150, 38);
        let told = sentence(Exit::Pass, &[], &[trial], &[]);
        assert!(
            told.starts_with("38 requests were acknowledged. 112 more failed"),
            "{told}"
        );
    }

    /// A fault's sentence counts only the requests during that fault, not all of the trial.
    #[test]
    fn a_fault_has_its_own_requests() {
        let mut faulty = trial(100, true);
        let fault = serde_json::json!({
            "name": "crash", "kind": "kill", "role": "service", "target": "service", "planned": 1, "duration": 1, "requested": null,
            "effective": null, "symptom": null, "detected": null, "recovered": null, "healed": null, "problem": null,
        });
        faulty.faults = vec![serde_json::from_value(fault).unwrap()];
        let told = |trial: &TrialReport| sentence(Exit::Pass, &[], std::slice::from_ref(trial), &[]);
        assert!(
            told(&faulty).contains("No fault was seen to take effect."),
            "{}",
            told(&faulty)
        );
        faulty.faults[0].effective = Some(tally_history::Effect {
            at: 1,
            evidence: String::new(),
        });
        let whole = "100 of 100 accepted requests were answered; 0 lost, 0 wrong, 0 in conflict. One fault was injected";
        assert!(
            told(&faulty).starts_with(&format!("{whole}. ")),
            "{}",
            told(&faulty)
        );
        let mut during = faulty.summary.windows[0].clone();
        during.name = "during".into();
        (during.counts.offered, during.counts.answered) = (9, 7);
        faulty.summary.windows.push(during);
        let own = "; 7 of 9 requests that were due or under way meanwhile were answered. ";
        assert!(
            told(&faulty).starts_with(&format!("{whole}{own}")),
            "{}",
            told(&faulty)
        );
    }

    /// Eight requests are too few for a 99th percentile, and invalid trials have no latencies.
    #[test]
    fn times_are_told_only_where_they_are_known() {
        let told = |answered, valid| sentence(Exit::Pass, &[], &[trial(answered, valid)], &[]);
        assert!(told(100, true).ends_with("The slowest 1 % took longer than 2.0 ms."));
        assert!(told(8, true).ends_with("The slowest took 8.0 ms."));
        assert!(told(8, false).ends_with("0 in conflict."));
        assert_eq!(told(0, true), "No request was accepted.");
    }
}

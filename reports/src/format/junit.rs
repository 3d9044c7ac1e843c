//! JUnit XML for CI systems: a suite per experiment or arm, a case per expectation and per other claim that did not hold.

use minijinja::value::Serde;
use minijinja::{Value, context};
use serde::Serialize;

use super::html::fill_template;
use super::{Format, MeasuredRun};
use crate::claim::{Claim, ClaimState, ClaimSubject};
use crate::comparison::{ArmResult, Comparison, ExpectationResults};
use crate::error::Error;
use crate::incident::Incident;
use crate::run_report::{ExpectationLine, RunReport};
use crate::verdict::Verdict;

pub(super) const FORMAT: Format = Format {
    name: "junit",
    help: "JUnit XML for CI systems: a test case per expectation",
    needs_histograms: false,
    render_runs: |runs, _| junit(&runs.iter().map(JunitSuite::of_stored).collect::<Vec<_>>()),
    render_comparison: Some(|comparison, _, _| {
        let name = |arm: &ArmResult| format!("{}: {}", comparison.name, arm.label);
        let names: Vec<String> = comparison.arms.iter().map(name).collect();
        junit(&JunitSuite::of_arms(comparison, &names, 0.0))
    }),
};

/// One experiment that was run, or should have been, or one arm of it.
#[derive(Clone, Copy, Debug)]
pub struct JunitSuite<'a> {
    pub name: &'a str,
    /// The word of its verdict: `PASS`.
    pub verdict: &'a str,
    /// Whether that is a pass.
    pub passed: bool,
    /// How long it took.
    pub seconds: f64,
    pub results: JunitFound<'a>,
}

/// The results that a suite reports.
#[derive(Clone, Copy, Debug)]
pub enum JunitFound<'a> {
    /// Nothing was recorded.
    Nothing,
    Run(&'a RunReport),
    /// An arm of a comparison, by its index.
    Arm(&'a Comparison, usize),
}

impl<'a> JunitSuite<'a> {
    fn of_stored(MeasuredRun { report, .. }: &'a MeasuredRun) -> Self {
        let seconds = report.trials.iter().map(|trial| trial.summary.seconds.len());
        Self {
            name: &report.name,
            verdict: &report.verdict,
            passed: report.exit_code == 0,
            seconds: seconds.sum::<usize>() as f64,
            results: JunitFound::Run(report),
        }
    }

    /// A suite per arm; each took a share of `seconds`.
    pub fn of_arms(comparison: &'a Comparison, names: &'a [String], seconds: f64) -> Vec<Self> {
        let arms = comparison.arms.iter().zip(names).enumerate();
        let suite = |(index, (arm, name)): (usize, (&'a ArmResult, &'a String))| {
            let mut words = comparison.objections(arm).map(|(_, word)| word);
            let unsafe_word = words
                .clone()
                .find(|word| Verdict::from_word(word) == Verdict::Unsafe);
            let worst = unsafe_word.or_else(|| words.next());
            let has_gate =
                |passed| (comparison.gates.iter()).any(|gate| gate.arm == arm.label && gate.passed == passed);
            let verdict = unsafe_word
                .or_else(|| has_gate(Some(false)).then_some("FAIL"))
                .or(worst)
                .or_else(|| has_gate(None).then_some("INCONCLUSIVE"));
            Self {
                name,
                verdict: verdict.unwrap_or("PASS"),
                passed: worst.is_none(),
                seconds: seconds / comparison.arms.len() as f64,
                results: JunitFound::Arm(comparison, index),
            }
        };
        arms.map(suite).collect()
    }
}

#[derive(Serialize)]
struct Suite<'a> {
    name: &'a str,
    verdict: &'a str,
    tests: usize,
    failures: usize,
    errors: usize,
    seconds: String,
    properties: Vec<(&'static str, String)>,
    cases: Vec<Case>,
    /// The lines of `system-out`.
    output: Vec<String>,
    /// The lines that follow the reason of each case that did not pass.
    details: Vec<String>,
}

#[derive(Serialize)]
struct Case {
    name: String,
    /// `failure` if the expectation failed, `error` if its result is unknown; none if it held.
    element: Option<&'static str>,
    reason: String,
}

/// The document.
///
/// # Errors
/// If the template does not match its values, which is a bug.
pub fn junit(suites: &[JunitSuite<'_>]) -> Result<String, Error> {
    let suites: Vec<Suite<'_>> = suites.iter().map(suite).collect();
    let sum = |of: fn(&Suite<'_>) -> usize| suites.iter().map(of).sum::<usize>();
    let (tests, failures, errors) = (
        sum(|suite| suite.tests),
        sum(|suite| suite.failures),
        sum(|suite| suite.errors),
    );
    let suites = Value::from(Serde(&suites));
    let values = context! { tests, failures, errors, suites };
    let document = fill_template(include_str!("../../templates/junit.xml"), values)?;
    Ok(document + "\n")
}

fn suite<'a>(source: &JunitSuite<'a>) -> Suite<'a> {
    let mut cases: Vec<Case> = match source.results {
        JunitFound::Nothing => Vec::new(),
        JunitFound::Run(report) => {
            let claim_cases = report
                .claims
                .iter()
                .filter_map(|claim| case_of_claim(report, claim));
            report
                .expectations
                .iter()
                .map(case_of_expectation)
                .chain(claim_cases)
                .collect()
        }
        JunitFound::Arm(comparison, arm) => {
            let all = comparison.expectations.iter();
            all.filter_map(|expected| case_of_arm(comparison, expected, arm))
                .collect()
        }
    };

    // A suite that did not pass must have a failing case. Without claims (a target that did not start, an older
    // report, an arm), data loss has no case of its own, so it gets one even if an expectation failed too.
    let has_claims = matches!(source.results, JunitFound::Run(report) if !report.claims.is_empty());
    let hides_loss = !has_claims && Verdict::from_word(source.verdict) == Verdict::Unsafe;
    if !source.passed && (hides_loss || cases.iter().all(|case| case.element.is_none())) {
        cases.push(Case {
            name: "verdict".to_owned(),
            element: Some("error"),
            reason: format!("{}: {}", source.verdict, verdict_reason(source.results)),
        });
    }

    if let JunitFound::Arm(comparison, arm) = source.results {
        let gates = comparison
            .gates
            .iter()
            .filter(|gate| gate.arm == comparison.arms[arm].label);
        cases.extend(gates.map(|gate| Case {
            name: format!("fail if {}", gate.fail_if),
            element: problem_element(gate.passed),
            reason: gate.shown.clone(),
        }));
    }

    let count = |element| cases.iter().filter(|case| case.element == Some(element)).count();
    Suite {
        name: source.name,
        verdict: source.verdict,
        tests: cases.len(),
        failures: count("failure"),
        errors: count("error"),
        seconds: format!("{:.3}", source.seconds),
        properties: match source.results {
            JunitFound::Run(report) => properties(report),
            JunitFound::Nothing | JunitFound::Arm(..) => vec![("verdict", source.verdict.to_owned())],
        },
        cases,
        output: incident_lines(source.results, |_| true),
        details: incident_lines(source.results, |incident| incident.is_decisive),
    }
}

/// The incidents of the worst trial that `select` accepts, in the words of the terminal.
fn incident_lines(found: JunitFound<'_>, select: fn(&Incident) -> bool) -> Vec<String> {
    let JunitFound::Run(report) = found else {
        return Vec::new();
    };
    let incidents = report
        .worst_trial()
        .into_iter()
        .flat_map(|trial| &trial.incidents);
    let mut lines = Vec::new();
    for incident in incidents.filter(|incident| select(incident)) {
        lines.push(format!("{}: {}", incident.kind.name(), incident.text));
        if incident.is_decisive {
            lines.extend(incident.telling_events().map(|event| format!("  {event}")));
            lines.extend(incident.logs.first().map(|path| format!("  log: {path}")));
        }
    }
    lines
}

fn case_of_expectation(line: &ExpectationLine) -> Case {
    Case {
        name: case_name(&line.text, &line.when),
        element: problem_element(line.held),
        reason: line.shown.clone(),
    }
}

/// None if the claim held, or is an expectation, which has its case.
fn case_of_claim(report: &RunReport, claim: &Claim) -> Option<Case> {
    let element = match claim.state {
        ClaimState::Held => return None,
        ClaimState::Violated(_) => "failure",
        ClaimState::Unknown(_) => "error",
    };
    let subject = match claim.subject {
        ClaimSubject::Expectation => return None,
        ClaimSubject::Checker => "correctness",
        ClaimSubject::Fault => "fault",
        ClaimSubject::Program => "programs",
        ClaimSubject::Trial => "trial",
    };
    let mut name = subject.to_owned();
    if !claim.name.is_empty() {
        name += &format!(": {}", claim.name);
    }
    if report.trials.len() > 1 {
        name += &format!(" (trial {})", claim.trial);
    }
    Some(Case {
        name,
        element: Some(element),
        reason: claim.text.clone(),
    })
}

/// None if the arm does not have this expectation.
fn case_of_arm(comparison: &Comparison, expected: &ExpectationResults, arm: usize) -> Option<Case> {
    let outcome = comparison.describe_outcome(expected, arm)?;
    let shown = comparison.deciding_values(expected, arm).plain("");
    Some(Case {
        name: case_name(&expected.text, &expected.when),
        element: problem_element(expected.held(arm)),
        reason: format!("{outcome}: {shown}"),
    })
}

fn case_name(text: &str, when: &str) -> String {
    if when.is_empty() {
        text.to_owned()
    } else {
        format!("{text} ({when})")
    }
}

const fn problem_element(held: Option<bool>) -> Option<&'static str> {
    match held {
        Some(true) => None,
        Some(false) => Some("failure"),
        None => Some("error"),
    }
}

/// Why the verdict is not a pass although every expectation held.
fn verdict_reason(found: JunitFound<'_>) -> String {
    match found {
        JunitFound::Nothing => "nothing was run".to_owned(),
        JunitFound::Run(report) => report.sentence.clone(),
        JunitFound::Arm(comparison, arm) => {
            let trials = comparison.arms.get(arm).map_or(&[][..], |arm| &arm.trials);
            let failed = trials.iter().filter(|trial| !trial.passed()).count();
            let mut text = format!("{failed} of {} trials did not pass", trials.len());
            if let Some(count @ 1..) = comparison.arms.get(arm).and_then(|arm| arm.unsafe_answers) {
                text += &format!("; {count} requests were lost, wrong, duplicated or conflicting");
            }
            text
        }
    }
}

fn properties(report: &RunReport) -> Vec<(&'static str, String)> {
    vec![
        ("verdict", report.verdict.clone()),
        ("run", report.run_id.clone()),
        ("target", report.target.clone()),
        ("seed", report.seed.to_string()),
        ("plan", report.plan.clone()),
        ("repro", report.repro.clone()),
    ]
}

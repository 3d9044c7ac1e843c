//! JUnit XML as CI systems read it.

use tally_reports::chart::{Axis, Chart, LegendEntry, Row, Rows, Style};
use tally_reports::{JunitFound, JunitSuite, junit, to_svg};

use crate::arms::three;
use crate::render::{compare, html};
use crate::synthetic;

fn suite<'a>(name: &'a str, report: Option<&'a tally_reports::RunReport>) -> JunitSuite<'a> {
    JunitSuite {
        name,
        verdict: report.map_or("BAD INPUT", |report| report.verdict.as_str()),
        passed: report.is_some_and(|report| report.exit_code == 0),
        seconds: 12.3456,
        results: report.map_or(JunitFound::Nothing, JunitFound::Run),
    }
}

/// A suite per experiment and a case per expectation; failed and unknown ones give the reason.
#[test]
fn every_expectation_is_a_case_with_its_reason() {
    let report = synthetic::run(60);
    let text = junit(&[suite("burst", Some(&report)), suite("gone.toml", None)]).unwrap();
    assert!(
        text.starts_with("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites "),
        "{text}"
    );
    assert_eq!(text.matches("<testsuite ").count(), 2);
    assert_eq!(text.matches("<testcase ").count(), report.expectations.len() + 1);
    let count = |held| {
        report
            .expectations
            .iter()
            .filter(|line| line.held == held)
            .count()
    };
    assert_eq!(text.matches("<failure ").count(), count(Some(false)));
    assert_eq!(text.matches("<error ").count(), count(None) + 1);
    assert!(
        text.contains("name=\"gone.toml\" tests=\"1\" failures=\"0\" errors=\"1\""),
        "{text}"
    );
    assert!(text.contains("message=\"BAD INPUT: nothing was run\""), "{text}");
}

#[test]
fn a_missed_expectation_does_not_hide_lost_writes() {
    use tally_reports::{Claim, ClaimState, ClaimSubject, Reason};

    let mut report = synthetic::run(60);
    report.verdict = "UNSAFE".into();
    report.sentence = "Safety was violated: 31 lost.".into();
    // Older reports have no claims.
    let text = junit(&[suite("burst", Some(&report))]).unwrap();
    assert!(
        text.contains("message=\"UNSAFE: Safety was violated: 31 lost.\""),
        "{text}"
    );

    report.claims = vec![
        Claim::new(
            ClaimSubject::Checker,
            ClaimState::Violated(Reason::Unsafe),
            "31 lost",
        ),
        Claim::new(
            ClaimSubject::Fault,
            ClaimState::Unknown(Reason::FaultUnconfirmed),
            "no effect",
        )
        .named("cut"),
        Claim::new(ClaimSubject::Fault, ClaimState::Held, "gone").named("crash"),
    ];
    let text = junit(&[suite("burst", Some(&report))]).unwrap();
    assert_eq!(text.matches("<testcase ").count(), report.expectations.len() + 2);
    for part in [
        "<failure type=\"UNSAFE\" message=\"31 lost\"",
        "name=\"fault: cut\"",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

/// User text is escaped, and characters that XML cannot hold are shown as escapes.
#[test]
fn text_of_users_is_escaped() {
    let mut report = synthetic::run(60);
    report.expectations.truncate(1);
    report.expectations[0].text = "p99(latency) < 2s && \"]]>\" \u{1b}[31m".into();
    report.expectations[0].shown = "</failure> & more".into();
    report.expectations[0].held = Some(false);
    let text = junit(&[suite("a<b", Some(&report))]).unwrap();
    assert!(
        text.contains("p99(latency) &lt; 2s &amp;&amp; &quot;]]&gt;&quot; \\u{1b}[31m"),
        "{text}"
    );
    assert_eq!(text.matches("</failure>").count(), 1, "{text}");
    assert!(
        text.contains("classname=\"a&lt;b\"") && !text.contains('\u{1b}'),
        "{text}"
    );
}

/// A run that does not pass gets a case even if it has no expectations.
#[test]
fn a_verdict_without_an_expectation_is_a_case() {
    let mut report = synthetic::run(60);
    report.expectations.clear();
    let text = junit(&[suite("burst", Some(&report))]).unwrap();
    assert!(
        text.contains("name=\"verdict\"") && text.contains("<error "),
        "{text}"
    );
    report.exit_code = 0;
    let text = junit(&[suite("burst", Some(&report))]).unwrap();
    assert!(!text.contains("<testcase"), "{text}");
}

/// In a comparison each arm is a suite, which says in how many trials an expectation failed and what was measured then.
#[test]
fn every_arm_is_a_suite_with_its_own_expectations() {
    let mut arms = three(3);
    for (place, run) in arms[1].runs.iter_mut().enumerate() {
        run.report.expectations[2].held = Some(place != 1);
    }
    arms[2].runs[0].report.verdict = "INCONCLUSIVE".into();
    arms[2].runs[0].report.expectations.clear();
    arms[2].runs[1].report.expectations.clear();
    arms[2].runs[2].report.expectations.clear();
    let comparison = compare(&arms);
    let names = ["burst: hpa", "burst: kalman", "burst: threshold"].map(str::to_owned);
    let text = junit(&JunitSuite::of_arms(&comparison, &names, 9.0)).unwrap();
    assert_eq!(text.matches("<testsuite ").count(), 3, "{text}");
    assert_eq!(text.matches("<testcase ").count(), 5 + 5 + 1, "{text}");
    for part in [
        "<testcase classname=\"burst: hpa\" name=\"p99(latency) &lt; 150ms (steady)\"",
        "failed in all 3 trials: 156 ms",
        "failed in 1 of 3 trials: 156 ms",
        "INCONCLUSIVE: 1 of 3 trials did not pass",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn no_xml_has_a_character_that_xml_forbids() {
    let forbidden = ('\0'..' ').filter(|c| *c != '\n').chain(['\u{fffe}', '\u{ffff}']);
    let name: String = forbidden.rev().collect();
    let mut report = synthetic::run(30);
    report.expectations[2].shown.clone_from(&name);

    let axis = Axis::counts(1.0);
    let rows = Rows {
        rows: &[Row {
            name: name.clone(),
            ..Row::default()
        }],
        x: [&axis; 2],
        shaded: None,
        vertical_line: None,
    };
    let legend = vec![LegendEntry::line(Style::Limit, &name)];
    let chart = Chart::new(&name, &name, vec![rows.panel(&name).unwrap()], legend);

    for written in [
        junit(&[suite(&name, Some(&report))]),
        to_svg(&name, &chart),
        html(&report),
    ] {
        let written = written.unwrap();
        assert!(written.contains("\\u{ffff}\\u{fffe}"));
        assert_eq!(written.chars().find(|c| name.contains(*c)), None);
    }
}

//! Every kind of page, opened in a browser.

use std::time::Duration;

use tally_history::{TrialTime, WorkloadRise, WorkloadSummary};
use tally_reports::{Comparison, RunReport, Text, to_html};

use crate::browser::{WINDOWS, assert_nothing_clipped, browser, clipped, inspect};
use crate::render::{comparison_html, html};
use crate::{arms, skip, synthetic};

fn of_service() -> RunReport {
    let mut report = synthetic::run(30);
    for trial in &mut report.trials {
        let found = trial.correctness.as_mut().unwrap();
        (found.unmet, found.reads, found.lost) = (Some(0), 500, 48);
        found.examples = vec![
            "lost: request 299: `kept`: the status is 404, not 200; acknowledged after 5.981 s, 0.531 s before `crash`".into(),
        ];
        let step = serde_json::json!({
            "action": "write", "op": 299, "sent": 1, "done": 2, "request": format!("PUT /{}", "long".repeat(60)), "response": "200",
        });
        let violation =
            serde_json::json!({ "kind": "lost", "request": 299, "detail": "missing", "evidence": [step] });
        found.violations = vec![serde_json::from_value(violation).unwrap()];
        found.examples.insert(0, String::new());
    }
    report
}

fn of_workload() -> RunReport {
    let mut report = of_service();
    let second = |seconds: u64| Some(TrialTime::from_secs(seconds));
    report.trials[0].workload = Some(WorkloadSummary {
        workload: "shop-of-a-long-name/deployment/checkout-with-a-long-name".into(),
        endpoint: "http://checkout.shop-of-a-long-name.svc:8080/".into(),
        server: "v1.33.1".into(),
        autoscaler: Some("checkout".into()),
        rises: vec![WorkloadRise {
            from: 2,
            to: 14,
            stages: [
                second(5),
                second(16),
                second(17),
                second(18),
                second(19),
                second(23),
                second(24),
                second(29),
            ],
            image_there: None,
            metric_age: Some(Duration::from_secs(15)),
            bound: Some(1_000_000_000),
            latency_affected: true,
            ..WorkloadRise::default()
        }],
        sizes: vec![
            (TrialTime::START, [2, 2, 2]),
            (TrialTime::from_secs(17), [14, 2, 2]),
            (TrialTime::from_secs(24), [14, 14, 14]),
        ],
        pod_seconds: 240.0,
        flaps: 1,
        restarts: 2,
        stuck: vec![
            "0/3 nodes are available: 3 Insufficient cpu. preemption: 0/3 nodes are available".into(),
        ],
        ..WorkloadSummary::default()
    });
    report
}

fn compared() -> String {
    let mut arms = arms::three(8);
    for (place, run) in arms[1].runs.iter_mut().enumerate() {
        run.report.expectations[2].held = Some(place % 2 == 0);
        run.report.expectations[2].shown = format!("p99(latency) = {}.46 s, allowed 150 ms", place + 1);
        run.id = format!("kalman/burst/20260101T10150{place}Z-4f2a");
    }
    comparison_html(&arms)
}

/// No content is clipped or hidden beyond an edge, on any kind of page and in any window.
#[test]
fn nothing_is_cut() {
    assert_nothing_clipped(&[
        ("service", html(&of_service()).unwrap()),
        ("workload", html(&of_workload()).unwrap()),
        ("comparison", compared()),
    ]);
}

/// A table that is too wide is found in every window.
#[test]
fn what_is_cut_is_found() {
    let Some(browser) = browser() else {
        skip::skip("chromium is not installed");
        return;
    };
    let page = html(&of_service()).unwrap();
    let wide = page.replace(
        "</style>",
        "td{min-width:500px!important;white-space:nowrap!important}</style>",
    );
    let found = clipped(&browser, &[("wide", wide)]);
    for (window, ..) in WINDOWS {
        assert!(
            found
                .iter()
                .any(|line| line.starts_with(&format!("wide {window}: "))),
            "{found:#?}"
        );
    }
}

/// In the narrow columns of the headline table, a line may break between two numbers but not before a unit.
#[test]
fn numbers_stay_with_their_units() {
    let page = compared();
    assert!(page.contains("-59.6\u{a0}% [-60.9, -59.6]"));
    assert!(page.contains("0\u{a0}points [0, 0]"));
    assert!(page.contains("\u{a0}ms, ") && page.contains("\u{a0}ms]"));
}

/// A column is as wide as the words of its heading, however much room the other columns ask for.
#[test]
fn a_heading_is_not_broken_within_a_word() {
    let Some(browser) = browser() else {
        skip::skip("chromium is not installed");
        return;
    };
    let metric = "a long name ".repeat(30);
    let page = to_html("differences", |doc| {
        let row = [metric.as_str(), "1", "2", "+100 %", "worse"].map(Text::from);
        doc.table(Comparison::differences_table(
            "baseline",
            "candidate",
            [Vec::from(row)],
        ));
    })
    .unwrap();
    let broken = inspect(
        &browser,
        include_str!("support/headings.html"),
        "#all",
        &[("differences", page)],
    );
    assert!(broken.is_empty(), "{broken:#?}");
}

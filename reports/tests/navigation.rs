//! The page of a run opens with an overview, has the rest behind links, and shows values under the pointer.

use tally_history::{Breakdown, Group, TrialTime};
use tally_reports::{Claim, ClaimState, ClaimSubject, ExpectedLatency, MAX_PAGE_BYTES, Reason, RunReport};

use crate::browser::{browser, inspect};
use crate::render::html;
use crate::synthetic::{MS, SECOND};
use crate::{markup, skip, synthetic};

/// A run of 40 endpoints that began at 2026-01-01 00:00 UTC. Its p95 is 100 ms, and grows by 1 ms a second.
fn run(seconds: u64) -> RunReport {
    let mut report = synthetic::run(seconds);
    let trial = &mut report.trials[0];
    trial.started = Some(1_767_225_600 * SECOND);
    trial.expected_latency = vec![ExpectedLatency {
        name: "p95".into(),
        limits: vec![("measure".into(), 150 * MS)],
        per_second: (0..seconds).map(|second| (100 + second) * MS).collect(),
    }];

    let endpoints = (1..=40).map(|number| Group {
        name: format!("shop.step-{number}"),
        request: format!("GET /items/{number}"),
        ..Group::default()
    });
    trial.summary.breakdown = Some(Breakdown {
        endpoints: endpoints.collect(),
        ..Breakdown::default()
    });
    report
}

#[test]
fn a_reader_follows_the_navigation_and_reads_a_chart() {
    let Some(browser) = browser() else {
        skip::skip("chromium is not installed");
        return;
    };
    let mut report = run(30);
    let seconds = &mut report.trials[0].summary.seconds;
    seconds[18].failed = 77;
    seconds[29].max = 987 * MS;
    let page = html(&report).unwrap();
    let pages = [("plain", markup::without_script(&page)), ("scripted", page)];

    let lines = inspect(&browser, include_str!("support/visit.html"), "", &pages);
    let seen = |frame: &str, what: &str| {
        let found = lines
            .iter()
            .find_map(|line| line.strip_prefix(&format!("{frame}, {what}: ")));
        found.unwrap_or_else(|| panic!("{frame}, {what}: {lines:#?}"))
    };

    assert_eq!(seen("scripted on a screen", "screens"), "2");
    for frame in [
        "scripted on a screen",
        "scripted on a telephone",
        "plain on a screen",
    ] {
        assert_eq!(
            seen(frame, "opens"),
            "timeline; expectations; warnings (1); endpoints"
        );
        assert_eq!(seen(frame, "overview"), seen(frame, "opens"));
        assert_eq!(seen(frame, "latency"), "latency");
        assert_eq!(seen(frame, "run"), "next steps; environment; method");
        assert!(seen(frame, "all").contains("endpoints; latency; load; faults"));
    }

    for frame in ["scripted on a screen", "scripted on a telephone"] {
        let tip = seen(frame, "pointer");
        for part in [
            "18 s; 2026-01-01 00:00:18 UTC;",
            "; p95 118 ms; limit for p95 150 ms;",
            "; errors 77; F1 kill-leader",
        ] {
            assert!(tip.contains(part), "{frame}: {tip}");
        }
        assert_eq!(seen(frame, "ArrowRight"), "19 s");
        assert_eq!(seen(frame, "Escape"), "");
        assert!(seen(frame, "end of latency").contains("; max 987 ms"));
    }
}

#[test]
fn eight_hours_with_a_fault_every_minute_make_a_small_page() {
    let mut report = run(8 * 3_600);
    let faults = &mut report.trials[0].faults;
    *faults = vec![faults[0].clone(); 480];
    for (minute, fault) in (0..).zip(faults) {
        fault.effective.as_mut().unwrap().at = TrialTime::from_secs(minute * 60);
        fault.healed.as_mut().unwrap().at = TrialTime::from_secs(minute * 60 + 5);
    }

    let page = html(&report).unwrap();
    assert!(page.len() < MAX_PAGE_BYTES / 2, "{}", page.len());
    assert!(page.contains("active faults") && page.contains("F480 kill-leader"));
    crate::browser::assert_nothing_clipped(&[("soak", page)]);
}

#[test]
fn the_page_opens_with_the_trial_that_failed() {
    let mut report = synthetic::run(30);
    report.trials = (1..=8).map(|number| synthetic::trial(number, 30)).collect();
    report.claims = vec![Claim {
        trial: 8,
        subject: ClaimSubject::Expectation,
        name: String::new(),
        state: ClaimState::Violated(Reason::default()),
        text: String::new(),
        remedy: String::new(),
    }];

    let page = html(&report).unwrap();
    assert!(page.contains("timeline from trial 8") && page.contains("open=\"open\"><summary>trial 8<"));
}

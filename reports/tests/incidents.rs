//! Every format tells an incident in the same words, and a log line stays text in each.

use tally_history::{CheckCounts, TrialTime, Window};
use tally_reports::{Event, EventKind, Incident, IncidentKind, JunitFound, JunitSuite, junit, screen};

use crate::render::{OPTIONS, html, markdown, text};
use crate::synthetic;

const SECOND: u64 = 1_000_000_000;

#[test]
fn every_format_has_the_outage_its_telling_line_and_its_log() {
    let line = |text| Event::new(Some(TrialTime(31 * SECOND)), EventKind::Log, "db", text);
    let mut report = synthetic::run(60);
    report.trials[0].incidents = vec![Incident {
        kind: IncidentKind::Outage,
        text: "writes failed for good".to_owned(),
        is_decisive: true,
        span: Some(Window {
            from: TrialTime(30 * SECOND),
            to: TrialTime(70 * SECOND),
        }),
        deadline: Some(TrialTime(65 * SECOND)),
        overtime: Some(Window {
            from: TrialTime(60 * SECOND),
            to: TrialTime(70 * SECOND),
        }),
        events: vec![
            line("mere chatter"),
            Event {
                is_telling: true,
                ..line("bad checksum <blink> \u{1b}[2J")
            },
        ],
        logs: vec!["db.log".to_owned()],
    }];
    let suite = JunitSuite {
        name: "a",
        verdict: "FAIL",
        passed: false,
        seconds: 1.0,
        results: JunitFound::Run(&report),
    };
    let (page, xml) = (html(&report).unwrap(), junit(&[suite]).unwrap());

    for output in [
        &page,
        &xml,
        &screen(&report, OPTIONS),
        &text(&report, 100, false),
        &markdown(&report),
    ] {
        for part in ["writes failed for good", "31.000 s", "bad checksum", "db.log"] {
            assert!(output.contains(part), "{part}\n{output}");
        }
        assert!(!output.contains('\u{1b}'));
        assert_eq!(output.contains("mere chatter"), *output == page);
    }
    assert!(!page.contains("<blink") && !xml.contains("<blink"));
    assert!(page.contains("> deadline</li>") && page.contains("> overtime</li>"));
}

#[test]
fn a_count_of_lost_writes_says_how_many_were_not_read_back() {
    let mut report = synthetic::run(60);
    assert!(!html(&report).unwrap().contains("not read back"));
    let unread = CheckCounts {
        not_evaluated: 7,
        ..CheckCounts::default()
    };
    report.trials[0]
        .correctness
        .as_mut()
        .unwrap()
        .read_backs
        .push(unread);
    let page = html(&report).unwrap();
    for part in [
        "0 duplicated, 7 not read back",
        "0 (7 not read back)",
        "not all were",
    ] {
        assert!(page.contains(part), "{part}");
    }
}

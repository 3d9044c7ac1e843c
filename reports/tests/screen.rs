//! The summary of one screen, and the page that opens with the evidence.

use tally_history::{ClusterSummary, Loss, Step, TrialTime};
use tally_reports::{Options, RunReport, Violation, html};

use crate::golden::golden;
use crate::render::OPTIONS;
use crate::synthetic;

fn screen(report: &RunReport, width: usize) -> String {
    tally_reports::screen(report, Options { width, ..OPTIONS })
}

/// Two trials, of which the second lost writes.
fn unsafe_run() -> RunReport {
    let mut trial = synthetic::trial(2, 30);
    trial.summary.cluster = Some(ClusterSummary {
        nodes: vec!["db-0".into(), "db-1".into()],
        ..ClusterSummary::default()
    });
    let found = trial.correctness.as_mut().unwrap();
    found.lost = 17;
    found.losses = vec![Loss {
        node: Some("db-1".into()),
        faults: vec!["kill-leader".into()],
        count: 17,
        from: TrialTime::from_secs(16),
        to: TrialTime::from_secs(18),
    }];
    let write = Step {
        action: "write".into(),
        op: 412,
        ..Step::default()
    };
    found.violations = vec![Violation {
        kind: "lost".into(),
        request: Some(412),
        detail: "the status is 404".into(),
        evidence: vec![write],
    }];
    let mut report = synthetic::run(30);
    report.trials.push(trial);
    (report.verdict, report.sentence) = ("UNSAFE".into(), "Safety was violated: 17 lost.".into());
    report
}

#[test]
fn the_summary_fits_a_wide_and_a_narrow_terminal() {
    let report = synthetic::run(120);
    golden("screen-80.txt", &screen(&report, 80)).unwrap();
    assert!(screen(&report, 110).lines().count() <= 24);
    for width in [70, 80, 110] {
        let text = screen(&report, width);
        assert!(text.lines().all(|line| line.chars().count() <= width), "{text}");
    }
}

#[test]
fn long_lists_are_cut_and_keep_what_went_wrong() {
    let mut report = unsafe_run();
    report
        .expectations
        .splice(..0, vec![report.expectations[0].clone(); 50]);
    report.warnings = vec![report.warnings[0].clone(); 50];
    let faults = &mut report.trials[1].faults;
    faults.splice(..0, vec![faults[0].clone(); 50]);
    faults[51].healed = None;
    report.trials.splice(..0, vec![report.trials[0].clone(); 50]);
    let text = screen(&report, 110);
    assert!(text.lines().count() <= 40, "{text}");
    for part in [
        "p99(latency) < 150ms",
        "? injected pause-worker",
        "lost: request 412",
        "49 more faults",
        "47 more warnings",
    ] {
        assert!(text.contains(part), "{part}\n{text}");
    }
}

#[test]
fn a_cut_list_of_faults_keeps_the_one_with_the_longest_wait() {
    let mut report = synthetic::run(30);
    let trial = &mut report.trials[0];
    trial.faults = vec![trial.faults[0].clone(); 6];
    trial.faults[5].name = "slowest".into();
    trial.summary.faults[1].name = "slowest".into();
    trial.summary.faults[1].longest_wait = Some(4_000_000_000);
    let text = screen(&report, 200);
    assert!(
        text.contains("more faults") && text.contains("longest wait 4 s"),
        "{text}"
    );
}

#[test]
fn the_first_line_gives_the_reason_even_if_every_expectation_held() {
    let mut report = synthetic::run(30);
    report.expectations.truncate(1);
    for (verdict, sentence, reason) in [
        ("PASS", "9 of 9 requests succeeded.", "the expectation held"),
        (
            "FAIL",
            "A program exited unexpectedly. More.",
            "A program exited unexpectedly",
        ),
        (
            "UNSAFE",
            "Safety was violated: 1 lost.",
            "Safety was violated: 1 lost",
        ),
        (
            "INCONCLUSIVE",
            "Cannot tell: the generator was late: by 9 ms. More.",
            "the generator was late",
        ),
    ] {
        (report.verdict, report.sentence) = (verdict.into(), sentence.into());
        let text = screen(&report, 110);
        assert!(text.starts_with(&format!("{verdict}  {reason}  ")), "{text}");
    }
}

#[test]
fn a_page_that_is_no_pass_opens_with_the_evidence() {
    let opening = |report: &RunReport| {
        html(report, OPTIONS)
            .unwrap()
            .split("class=\"tiles\"")
            .next()
            .unwrap()
            .to_owned()
    };
    let page = opening(&unsafe_run());
    for part in [
        "evidence from trial 2",
        "write 412",
        "17 lost or corrupted",
        "db-1",
        "kill-leader",
        "16.000 s to 18.000 s",
    ] {
        assert!(page.contains(part), "{part}");
    }
    assert!(opening(&synthetic::run(30)).contains("156 ms"));

    let page = html(&unsafe_run(), OPTIONS).unwrap();
    assert_eq!(page.matches("the status is 404").count(), 1);
    for chart in ["Timeline", "Nodes over time"] {
        let figure = page.split_once(&format!("aria-label=\"{chart}\"")).unwrap().1;
        let drawings = figure
            .split_once("</figure>")
            .unwrap()
            .0
            .split_once("<desc")
            .unwrap()
            .1;
        assert!(
            drawings.contains("f-limit"),
            "{chart} does not mark the lost writes"
        );
    }
}

//! Opens every kind of page in a browser and finds clipped content: on a desktop, on a phone, and on paper.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

#[path = "support/arms.rs"]
#[allow(dead_code, reason = "shared with tests that use more of it")]
mod arms;
#[path = "../../tests/support/skip.rs"]
mod skip;
#[path = "support/synthetic.rs"]
#[allow(dead_code, reason = "shared with tests that use more of it")]
mod synthetic;

use std::path::{Path, PathBuf};
use std::process::Command;

use tally_history::{WorkloadRise, WorkloadSummary};
use tally_platform_history::elasticity::Scores;
use tally_reports::{
    Comparison, Curves, PolicyArm, PolicyCase, PolicyComparison, PolicyRun, RunReport, comparison_html, html,
    policies_html,
};

/// A page that inspects its frames and lists clipped content.
const LOOK: &str = include_str!("support/look.html");
/// Names, widths in pixels and media. Paper is A4 with a centimetre of margin.
const WINDOWS: [(&str, u32, &str); 3] = [
    ("on a screen", 1_280, "screen"),
    ("on a telephone", 400, "screen"),
    ("on paper", 718, "print"),
];

/// A browser, if one is installed.
fn browser() -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let names = ["chromium", "chromium-browser", "google-chrome"];
    std::env::split_paths(&path)
        .flat_map(|folder| names.map(|name| folder.join(name)))
        .find(|program| program.is_file())
}

/// The clipped content of these pages, each with its page and window.
fn cut(browser: &Path, pages: &[(&str, String)]) -> Vec<String> {
    let folder = tempfile::tempdir().unwrap();
    let mut look = LOOK.to_owned();
    for (name, page) in pages {
        std::fs::write(folder.path().join(format!("{name}.html")), page).unwrap();
        for (window, width, medium) in WINDOWS {
            look.push_str(&format!(
                "<iframe title=\"{name} {window}\" src=\"{name}.html\" width=\"{width}\" height=\"900\" data-medium=\"{medium}\"></iframe>\n"
            ));
        }
    }
    let file = folder.path().join("look.html");
    std::fs::write(&file, look).unwrap();
    let done = Command::new(browser)
        .args([
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-quic",
            "--no-first-run",
        ])
        .args([
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
        ])
        .args(["--hide-scrollbars", "--window-size=1400,1000"])
        // The inspecting page and the inspected pages are all local files.
        .arg("--allow-file-access-from-files")
        .arg(format!(
            "--user-data-dir={}",
            folder.path().join("browser").display()
        ))
        .arg("--dump-dom")
        .arg(format!("file://{}", file.display()))
        .output()
        .unwrap();
    let seen = String::from_utf8_lossy(&done.stdout).into_owned();
    let found = seen
        .split("<pre id=\"found\">")
        .nth(1)
        .and_then(|rest| rest.split("</pre>").next());
    let mut lines = found.unwrap_or_default().lines();
    let looked = format!("{} looked at", pages.len() * WINDOWS.len());
    let told = String::from_utf8_lossy(&done.stderr);
    assert_eq!(lines.next(), Some(looked.as_str()), "{seen}\n{told}");
    lines.filter(|line| !line.is_empty()).map(str::to_owned).collect()
}

/// A run of Tally's platform whose overloads were partly answered, with long texts.
fn of_platform() -> RunReport {
    let mut report = synthetic::run(120);
    report.expectations[2].shown = "p99(latency) = 2.46 s, allowed 150 ms".into();
    report.expectations[1].shown =
        "wrong = 0, conflicting = 0, duplicated = 0: a long line that says what was counted in every trial"
            .into();
    let trial = &mut report.trials[0];
    let mut scale_ups = tally_platform_history::scale_ups_of(&trial.summary);
    let mut unanswered = scale_ups[0].clone();
    (unanswered.from, unanswered.to) = (None, None);
    scale_ups.push(unanswered);
    trial.summary.extra.set("scale_ups", &scale_ups);
    report.trials.push(synthetic::trial(2, 120));
    report
}

fn of_service() -> RunReport {
    let mut report = synthetic::run(30);
    for trial in &mut report.trials {
        let found = trial.correctness.as_mut().unwrap();
        (found.unmet, found.reads, found.lost) = (Some(0), 500, 48);
        found.examples = vec![
            "lost: request 299: `kept`: the status is 404, not 200; acknowledged after 5.981 s, 0.531 s before `crash`".into(),
        ];
        trial.samples.clear();
        trial.events.clear();
        trial.summary.extra.set("scale_ups", &[(); 0]);
    }
    report
}

fn of_workload() -> RunReport {
    let mut report = of_service();
    let second = |seconds: u64| Some(seconds * 1_000_000_000);
    report.trials[0].workload = Some(WorkloadSummary {
        workload: "shop-of-a-long-name/deployment/checkout-with-a-long-name".into(),
        door: "http://checkout.shop-of-a-long-name.svc:8080/".into(),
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
            metric_age: second(15),
            bound: second(1),
            felt: true,
            ..WorkloadRise::default()
        }],
        sizes: vec![
            (0, [2, 2, 2]),
            (17_000_000_000, [14, 2, 2]),
            (24_000_000_000, [14, 14, 14]),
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
    let comparison = Comparison::of(&arms, true).unwrap();
    comparison_html(&comparison, &arms).unwrap()
}

fn of_policies() -> String {
    let arm = |policy: &str| {
        let run = |seed: u64| PolicyRun {
            seed,
            scores: Scores {
                violations: 0.463 + seed as f64 / 7.0,
                cost: 35_946.0 + seed as f64 * 101.0,
                flaps: 4_011.0,
                p99: 12.34,
                ..Scores::default()
            },
            unanswered: 0,
            wrong: 0,
            refused: 0,
            failed: 0,
        };
        PolicyArm {
            policy: policy.to_owned(),
            runs: (0..8).map(run).collect(),
            curves: Curves {
                supply: vec![(0.0, 1.0), (9.0, 4.0)],
                demand: vec![(0.0, 2.0), (8.0, 5.0)],
            },
        }
    };
    let case = |name: &str| PolicyCase {
        name: name.to_owned(),
        title: "Steps of five times the load and back".into(),
        setting:
            "Objective 1s for 95 % of the tasks of each 5 s, 1 to 16 sets per layer, sets take 2s to start"
                .into(),
        arms: [
            "kalman",
            "threshold-report",
            "hpa-cpu80",
            "static-optimum",
            "clairvoyant",
        ]
        .map(arm)
        .to_vec(),
    };
    let comparison = PolicyComparison {
        schema_version: 1,
        cases: vec![case("scaling-step"), case("scaling-mmpp platform.start-delay=100ms")],
        effort: "80 runs, 24,000 s of virtual time in 9.1 s on 2 thread(s).".into(),
        repro: "tally sim scaling-step scaling-mmpp --policies kalman,threshold-report,hpa-cpu80 --seeds 8 --sweep platform.start-delay=100ms,2s,30s".into(),
    };
    policies_html(&comparison).unwrap()
}

/// No content is clipped or hidden beyond an edge, on any kind of page and in any window.
#[test]
fn nothing_is_cut() {
    let Some(browser) = browser() else {
        skip::skip("chromium is not installed");
        return;
    };
    let pages = [
        ("run", html(&of_platform()).unwrap()),
        ("service", html(&of_service()).unwrap()),
        ("workload", html(&of_workload()).unwrap()),
        ("comparison", compared()),
        ("policies", of_policies()),
    ];
    if let Some(folder) = std::env::var_os("TALLY_PAGES") {
        for (name, page) in &pages {
            std::fs::write(Path::new(&folder).join(format!("{name}.html")), page).unwrap();
        }
    }
    let found = cut(&browser, &pages);
    assert!(found.is_empty(), "{}", found.join("\n"));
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
    let found = cut(&browser, &[("wide", wide)]);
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
    assert!(page.contains("-60\u{a0}% [-60, -60]"));
    assert!(page.contains("0\u{a0}points [0, 0]"));
    assert!(page.contains("\u{a0}ms, ") && page.contains("\u{a0}ms]"));
}

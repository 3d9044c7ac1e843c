//! The page is well-formed, small, self-contained and deterministic, and escapes all strings of the run.

use serde_json::json;
use tally_history::{Extra, Validity};
use tally_reports::{ExpectedLatency, MAX_PAGE_BYTES, RunReport, sanitize};

use crate::render::{html, markdown, text};
use crate::{markup, synthetic};

const NASTY: [&str; 5] = [
    "<script>alert(1)</script>",
    "\"><img src=x onerror=alert(1)>",
    "]]></style><svg onload=alert(1)>",
    "\u{1b}[2J\u{1b}]0;title\u{7}",
    "{{ page.seed }}{% raw %}'",
];

/// A run whose every string is `nasty`.
fn poisoned(nasty: &str) -> RunReport {
    let mut report = synthetic::run(30);
    let RunReport {
        name,
        title,
        run_id,
        target,
        plan,
        verdict,
        sentence,
        repro,
        ..
    } = &mut report;
    for field in [name, title, run_id, target, plan, verdict, sentence, repro] {
        *field = nasty.to_owned();
    }
    for line in &mut report.expectations {
        line.text = nasty.to_owned();
        line.when = nasty.to_owned();
        line.shown = nasty.to_owned();
    }
    for warning in &mut report.warnings {
        warning.code = tally_reports::WarningCode::Other(nasty.to_owned());
        warning.text = nasty.to_owned();
        warning.remedy = nasty.to_owned();
    }
    report.environment = vec![(nasty.to_owned(), nasty.to_owned())];
    report.next = vec![nasty.to_owned()];
    for trial in &mut report.trials {
        for fault in &mut trial.faults {
            for field in [
                &mut fault.name,
                &mut fault.kind,
                &mut fault.role,
                &mut fault.target,
            ] {
                *field = nasty.to_owned();
            }
            fault.problem = Some(nasty.to_owned());
            for effect in [&mut fault.effective, &mut fault.detected, &mut fault.healed]
                .into_iter()
                .flatten()
            {
                effect.evidence = nasty.to_owned();
            }
        }
        trial.expected_latency = vec![ExpectedLatency {
            name: nasty.to_owned(),
            limits: vec![(nasty.to_owned(), 9)],
            per_second: vec![7],
        }];
        for memory in &mut trial.memory {
            memory.label = nasty.to_owned();
        }
        for window in &mut trial.summary.windows {
            if window.name != "always" {
                window.name = nasty.to_owned();
            }
        }
        if let Some(found) = &mut trial.correctness {
            found.extra.set("flaws", &json!({ nasty: 3 }));
            found.gaps.push(nasty.to_owned());
            found.examples.push(nasty.to_owned());
        }
    }
    report
}

/// Every tag is closed in order, every attribute quoted, every id unique, and every label points at something.
#[test]
fn the_page_is_well_formed() {
    let mut empty = synthetic::run(30);
    empty.trials.clear();
    empty.expectations.clear();
    let mut several = synthetic::run(30);
    several.trials = (1..=8).map(|number| synthetic::trial(number, 30)).collect();
    let mut unchecked = synthetic::run(30);
    for trial in &mut unchecked.trials {
        trial.correctness = None;
        trial.samples.clear();
        trial.faults.clear();
        trial.summary.windows.clear();
        trial.summary.seconds.clear();
        trial.summary.extra = Extra::default();
    }
    for (name, report) in [
        ("one", synthetic::run(120)),
        ("empty", empty),
        ("several", several),
        ("bare", unchecked),
    ] {
        markup::check(&html(&report).unwrap()).unwrap_or_else(|problem| panic!("{name}: {problem}"));
    }
}

/// Nothing is fetched and nothing else runs: no address, no other script, no handler, and a policy that would forbid them.
#[test]
fn the_page_needs_nothing_from_outside() {
    let page = markup::without_script(&html(&synthetic::run(120)).unwrap());
    assert!(page.contains(
        "content=\"default-src 'none'; style-src 'unsafe-inline'; img-src data:; script-src 'sha256-"
    ));
    for outside in [
        "http:",
        "https:",
        "//",
        "<script",
        "<link",
        "<iframe",
        "@import",
        "javascript:",
        "src=",
    ] {
        assert!(!page.contains(outside), "{outside}");
    }
    for reference in page.split("url(").skip(1) {
        assert!(reference.starts_with('#'), "{}", &reference[..20]);
    }
}

/// Strings of the run appear as text and never as markup, style, template or terminal command, in all three forms.
#[test]
fn strings_of_the_run_are_only_text() {
    for nasty in NASTY {
        let report = poisoned(nasty);
        let page = markup::without_script(&html(&report).unwrap());
        markup::check(&page).unwrap_or_else(|problem| panic!("{nasty:?}: {problem}"));
        for harm in [
            "<script",
            "<img",
            "onload=alert",
            "onerror=alert(1)>",
            "]]>",
            "\u{1b}",
            "\u{7}",
        ] {
            assert!(
                !page.contains(harm) || harm == "onload=alert" && page.contains("&lt;svg onload=alert"),
                "{harm:?}"
            );
        }
        assert_eq!(page.matches("<style>").count(), 1);
        let plain = text(&report, 80, false);
        assert!(!plain.contains('\u{1b}') && !plain.contains('\u{7}'));
        assert!(plain.contains(&sanitize(nasty)), "{nasty:?}");
        let marked = markdown(&report);
        assert!(!marked.contains('<') && !marked.contains('\u{1b}'), "{nasty:?}");
    }
}

/// The same report gives the same bytes, also when it was stored and read again.
#[test]
fn the_same_report_gives_the_same_bytes() {
    let report = synthetic::run(120);
    let page = html(&report).unwrap();
    assert_eq!(page, html(&report.clone()).unwrap());
    let mut stored: RunReport = serde_json::from_slice(&serde_json::to_vec(&report).unwrap()).unwrap();
    assert_eq!(text(&stored, 80, false), {
        let mut without = report.clone();
        without.trials[0].samples.clear();
        text(&without, 80, false)
    });
    stored.trials[0].samples.clone_from(&report.trials[0].samples);
    stored.trials[0].attachment = report.trials[0].attachment.clone();
    assert_eq!(page, html(&stored).unwrap());
}

/// An hour of one trial, and an hour of each of many, with faults and findings without number, fit into a page.
#[test]
#[ignore = "long: run with --ignored"]
fn the_page_stays_small() {
    let hour = synthetic::run(3_600);
    assert!(html(&hour).unwrap().len() < MAX_PAGE_BYTES / 2);
    let mut many = hour;
    let mut has_room = synthetic::trial(1, 3_600);
    let fault = has_room.faults[0].clone();
    has_room.faults = vec![fault; 5_000];
    if let Some(found) = &mut has_room.correctness {
        found.examples = vec!["x".repeat(2_000); 2_000];
    }
    many.trials = (1..=40)
        .map(|number| {
            let mut trial = has_room.clone();
            trial.number = number;
            trial
        })
        .collect();
    let page = html(&many).unwrap();
    assert!(page.len() < MAX_PAGE_BYTES, "{}", page.len());
    assert!(page.contains("more are in <code>faults.jsonl</code>"));
}

/// Every chart can be read without seeing it: a title, a description, and its numbers in a table.
#[test]
fn every_chart_has_words_and_numbers() {
    let page = html(&synthetic::run(120)).unwrap();
    let figures: Vec<&str> = page.split("<figure ").skip(1).collect();
    assert_eq!(figures.len(), synthetic::CHARTS);
    for figure in figures {
        let figure = figure.split("</figure>").next().unwrap();
        assert!(figure.contains("<title ") && figure.contains("<desc ") && figure.contains("role=\"img\""));
        assert!(figure.contains("<details>") && figure.contains("<tbody>"));
        assert!(figure.contains("class=\"wide\"") && figure.contains("class=\"narrow\""));
        assert!(figure.contains("<polyline"), "an empty chart: {}", &figure[..60]);
    }
}

/// No colour of plotters' own is left, so the dark page has no black letters on black.
#[test]
fn every_colour_comes_from_the_style_sheet() {
    let page = html(&synthetic::run(120)).unwrap();
    assert!(!page.contains("fill=\"#") && !page.contains("stroke=\"#"));
}

/// The report of a service says what a service has: how many requests each fault cost, and nothing of sets, layers and certificates.
#[test]
fn a_service_has_a_page_of_its_own() {
    let mut report = synthetic::run(30);
    for trial in &mut report.trials {
        let found = trial.correctness.as_mut().unwrap();
        (found.unmet, found.reads) = (Some(0), 0);
        found.lost = 48;
        found.by_fault.insert(trial.faults[0].name.clone(), 48);
        trial.samples.clear();
        trial.memory.clear();
    }
    let (page, text, short) = (
        html(&report).unwrap(),
        text(&report, 110, false),
        markdown(&report),
    );
    markup::check(&page).unwrap();
    assert!(page.contains("writes lost or corrupted\">48"));
    assert!(
        page.contains("writes lost or corrupted\">(not checked)"),
        "no read-back says that the other fault cost none"
    );
    let words: Vec<&str> = text.split_whitespace().collect();
    assert!(words.join(" ").contains("writes lost or corrupted 48"), "{text}");
    for (form, written) in [("page", &page), ("text", &text), ("markdown", &short)] {
        for of_platform in ["detect", "certificate", "worker set", "platform"] {
            let around = written
                .find(of_platform)
                .map(|at| written[..at].lines().next_back());
            assert_eq!(around, None, "the {form} says `{of_platform}`");
        }
    }
}

/// A checker that this crate has never heard of is shown, and decides whether the trial is called clean.
#[test]
fn any_checker_decides_the_line_on_correctness() {
    for (validity, line) in [
        (Validity::Valid, "\u{2713} clean: "),
        (Validity::Violated, "\u{2717} violated: "),
        (Validity::CannotTell, "? cannot tell: "),
    ] {
        let mut report = synthetic::run(30);
        let found = report.trials[0].correctness.as_mut().unwrap();
        found.unmet = Some(0);
        let result = json!({ "checker": "novel", "validity": validity, "examined": 7 });
        found.checkers = vec![serde_json::from_value(result).unwrap()];
        let text = text(&report, 110, false);
        assert!(
            text.contains(line) && text.contains("novel  7 operations examined"),
            "{text}"
        );
    }
}

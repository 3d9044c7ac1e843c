//! The summary for terminals and for pull requests, against golden files.

use tally_reports::sanitize;

use crate::golden::golden;
use crate::render::{markdown, text};
use crate::synthetic;

/// What a person reads at the end of a run.
#[test]
fn the_summary_reads_as_agreed() {
    golden("summary-100.txt", &text(&synthetic::run(120), 100, false)).unwrap();
    golden("summary.md", &markdown(&synthetic::run(120))).unwrap();
}

/// The verdict is the first word of the first line, and colours add nothing but colours.
#[test]
fn the_verdict_comes_first_and_colours_change_no_word() {
    let report = synthetic::run(60);
    let plain = text(&report, 80, false);
    assert!(plain.starts_with("FAIL  1 of 5 expectations failed, 1 could not be evaluated"));
    let mut colored = text(&report, 80, true);
    assert!(colored.contains("\u{1b}[1;31mFAIL\u{1b}[0m"));
    for code in [
        "\u{1b}[0m",
        "\u{1b}[1m",
        "\u{1b}[31m",
        "\u{1b}[32m",
        "\u{1b}[33m",
        "\u{1b}[1;31m",
    ] {
        colored = colored.replace(code, "");
    }
    assert_eq!(colored, plain);
    assert_eq!(
        plain.lines().map(sanitize).collect::<Vec<_>>().join("\n") + "\n",
        plain
    );
}

/// No line of prose is wider than the terminal.
#[test]
fn prose_fits_the_terminal() {
    for width in [60, 80, 120] {
        let page = text(&synthetic::run(60), width, false);
        let table = |line: &&str| line.contains("  ") && line.trim_start().contains("  ");
        for line in page.lines().filter(|line| !table(line)) {
            assert!(line.chars().count() <= width, "{width}: {line}");
        }
    }
}

#[test]
fn markdown_keeps_the_note_of_a_cell_and_escapes_it() {
    let mut report = synthetic::run(120);
    let effect = report.trials[0].faults[0].effective.as_mut().unwrap();
    effect.evidence = "2 nodes had the role: a|b".to_owned();
    let written = markdown(&report);
    let cell = r"| at 72.011 s (2 nodes had the role: a\|b) |";
    assert!(written.contains(cell), "{written}");
}

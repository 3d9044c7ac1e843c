//! Merges a partial evaluation (`tally evaluate --only`) into an earlier Markdown report. The trials of the other
//! topics are usually gone, so their text is kept.
//!
//! A topic appears in up to three places: a table row and a picture (`![Title](...)`) in the report's opening, and its own
//! `## Title` section. Older reports have a sentence (`Title: ...`) in place of the picture.
//!
//! Released reports store these only as Markdown, and only this file takes it apart. It matches Markdown syntax, and titles and
//! labels that it shares with the writer.

use tally_platform_reports::{Evaluation, Venue};

use super::TOPICS;

pub(super) fn has_title_of(venue: Venue, report: &str) -> bool {
    let heading = report.lines().next().unwrap_or_default();
    heading.trim_end().ends_with(venue.title())
}

/// The text before the first topic.
fn opening(report: &str) -> &str {
    report.split("\n## ").next().unwrap_or_default()
}

/// The text below a topic's heading.
fn section<'a>(report: &'a str, title: &str) -> Option<&'a str> {
    let mut sections = report.split("\n## ").skip(1);
    sections
        .find_map(|text| text.strip_prefix(title)?.strip_prefix('\n'))
        .map(str::trim)
}

fn is_row_of(line: &str, title: &str) -> bool {
    line.strip_prefix("| ")
        .is_some_and(|cells| cells.starts_with(title))
}

/// Whether a paragraph of the opening shows the result of a topic.
fn is_finding_of(paragraph: &str, title: &str) -> bool {
    [format!("![{title}]("), format!("{title}: ")]
        .iter()
        .any(|start| paragraph.starts_with(start))
}

/// `new`, with the sections, pictures or sentences, and summary rows of the topics that only `earlier` has. Each of those
/// keeps the line that names its build. Simulated and measured reports, whose titles differ, are never mixed.
pub(super) fn keep_other_topics(new: &str, earlier: &str) -> String {
    // An editor may have added a byte order mark or Windows line endings.
    let earlier = earlier.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    if new.lines().next() != earlier.lines().next() {
        return new.to_owned();
    }
    let origin_prefix = format!("{}`", Evaluation::ORIGIN_PREFIX);
    let (mut findings, mut rows, mut sections) = (Vec::new(), Vec::new(), Vec::new());
    for title in TOPICS.iter().map(|topic| topic.title) {
        let is_from_earlier = section(new, title).is_none();
        let report = if is_from_earlier { &earlier } else { new };
        let Some(text) = section(report, title) else {
            continue;
        };
        findings.extend(opening(report).lines().filter(|line| is_finding_of(line, title)));
        rows.extend(opening(report).lines().filter(|line| is_row_of(line, title)));
        sections.push(format!("## {title}"));
        // A section that survived an earlier merge already names its origin.
        if is_from_earlier && !text.contains(&origin_prefix) {
            let origin = report.lines().find(|line| line.starts_with(&origin_prefix));
            sections.extend(origin.map(|line| format!("Kept from an earlier report. {line}")));
        }
        sections.push(text.to_owned());
    }
    // `append` empties its argument, so all merged rows take the place of the first row. The same goes for the
    // pictures and sentences.
    let mut lines = Vec::new();
    for line in opening(new).trim_end().lines() {
        if TOPICS.iter().any(|topic| is_row_of(line, topic.title)) {
            lines.append(&mut rows);
        } else {
            lines.push(line);
        }
    }

    let with_rows = lines.join("\n");
    let mut paragraphs = Vec::new();
    for paragraph in with_rows.split("\n\n") {
        if TOPICS.iter().any(|topic| is_finding_of(paragraph, topic.title)) {
            paragraphs.append(&mut findings);
        } else {
            paragraphs.push(paragraph);
        }
    }
    format!("{}\n\n{}\n", paragraphs.join("\n\n"), sections.join("\n\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const EARLIER: &str = "# T\n\nBursts: one.\n\nRecovery: two.\n\nWritten by `a`.\n\n| metric |\n| Bursts: 1 |\n| Recovery, x: 2 |\n\n## Bursts\n\nb\n\n## Recovery\n\nold\n";
    const NEW: &str = "# T\n\nRecovery: three.\n\nWritten by `b`.\n\n| metric |\n| Recovery, y: 3 |\n\n## Recovery\n\nnew\n";

    #[test]
    fn other_topics_keep_their_finding_rows_text_and_origin() {
        let merged = "# T\n\nBursts: one.\n\nRecovery: three.\n\nWritten by `b`.\n\n| metric |\n| Bursts: 1 |\n| Recovery, y: 3 |\n\n## Bursts\n\n\
                      Kept from an earlier report. Written by `a`.\n\nb\n\n## Recovery\n\nnew\n";
        for earlier in [
            EARLIER,
            merged,
            &format!("\u{feff}{}", EARLIER.replace('\n', "\r\n")),
        ] {
            assert_eq!(keep_other_topics(NEW, earlier), merged);
        }
        assert_eq!(keep_other_topics(EARLIER, merged), EARLIER);
    }

    #[test]
    fn a_picture_replaces_an_older_sentence_and_is_kept_like_one() {
        let with_picture = NEW.replace("Recovery: three.", "![Recovery](recovery.svg)");
        let merged = keep_other_topics(&with_picture, EARLIER);
        assert!(merged.starts_with("# T\n\nBursts: one.\n\n![Recovery](recovery.svg)\n\nWritten"));

        let bursts = "# T\n\n![Bursts](burst.svg)\n\n## Bursts\n\nnew\n";
        let again = keep_other_topics(bursts, &merged);
        assert!(again.starts_with("# T\n\n![Bursts](burst.svg)\n\n![Recovery](recovery.svg)\n\n## "));
    }

    #[test]
    fn a_report_of_another_target_is_not_mixed_in() {
        assert_eq!(keep_other_topics(NEW, &EARLIER.replace("# T", "# U")), NEW);
    }
}

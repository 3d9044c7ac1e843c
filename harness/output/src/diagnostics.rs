//! Renders problems in a text, with the place marked.

use miette::{
    GraphicalReportHandler, GraphicalTheme, LabeledSpan, MietteDiagnostic, NamedSource,
    NarratableReportHandler, Report, Severity,
};
use serde::Serialize;
use tally_base::{Diagnostic, Span, is_unprintable};

use super::sanitize::sanitize;
use super::shorten::excerpt;

/// Renders one problem as text. Without colour the plain theme is used, which suits screen readers and logs.
pub(super) fn render(name: &str, source: &str, problem: &Diagnostic, color: bool) -> String {
    let shown = |text: &String| sanitize(text, false);
    let mut diagnostic = MietteDiagnostic::new(shown(&problem.message))
        .with_code(&problem.code)
        .with_severity(Severity::Error);
    if let Some(help) = &problem.help {
        diagnostic = diagnostic.with_help(shown(help));
    }

    let (context, marked) = excerpt(source, problem.span.unwrap_or(Span::new(0, 0)));
    if problem.span.is_some() {
        let label = problem.label.as_ref().map(shown);
        diagnostic = diagnostic.with_label(LabeledSpan::new(label, marked.start, marked.end - marked.start));
    }
    let report = Report::new(diagnostic).with_source_code(NamedSource::new(
        sanitize(name, false),
        replace_unprintable(&context),
    ));

    let mut text = String::new();
    let theme = if color {
        GraphicalTheme::unicode()
    } else {
        GraphicalTheme::unicode_nocolor()
    };
    let drawn = GraphicalReportHandler::new_themed(theme)
        .with_width(110)
        .render_report(&mut text, report.as_ref());
    if drawn.is_err() {
        text.clear();
        // The narrated form cannot fail on odd sources.
        let _ = NarratableReportHandler::new().render_report(&mut text, report.as_ref());
    }

    // The heading counts columns in the excerpt, which may begin within its line. Put in the real position.
    let heading = |(line, column): (usize, usize)| format!(":{line}:{column}]");
    match problem.span {
        Some(span) => text.replacen(
            &heading(line_and_column(marked, &context)),
            &heading(line_and_column(span, source)),
            1,
        ),
        None => text,
    }
}

/// Control and bidirectional characters must not reach a terminal; each is replaced by as many bytes, so that offsets stay valid.
fn replace_unprintable(source: &str) -> String {
    source
        .replace("\r\n", " \n")
        .chars()
        .flat_map(|c| {
            let is_hidden = is_unprintable(c) && c != '\n' && c != '\t';
            let (shown, count) = if is_hidden { ('?', c.len_utf8()) } else { (c, 1) };
            std::iter::repeat_n(shown, count)
        })
        .collect()
}

/// A problem with its position, as `--json` shows it.
#[derive(Serialize)]
struct Located<'a> {
    file: &'a str,
    line: Option<usize>,
    column: Option<usize>,
    #[serde(flatten)]
    problem: &'a Diagnostic,
}

pub(super) fn to_json<'a>(name: &'a str, source: &str, problems: &'a [Diagnostic]) -> Vec<serde_json::Value> {
    let located = |problem: &'a Diagnostic| {
        let place = problem.span.map(|span| line_and_column(span, source));
        Located {
            file: name,
            line: place.map(|(line, _)| line),
            column: place.map(|(_, column)| column),
            problem,
        }
    };
    let values = problems
        .iter()
        .map(|problem| serde_json::to_value(located(problem)));
    values.filter_map(Result::ok).collect()
}

/// Line and column, both from 1.
fn line_and_column(span: Span, source: &str) -> (usize, usize) {
    let before = &source[..source.floor_char_boundary(span.start)];
    let line_start = before.rfind('\n').map_or(0, |end| end + 1);
    (before.matches('\n').count() + 1, before.len() - line_start + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tally_base::Span;

    /// The place, the words under it and the remedy are all shown.
    #[test]
    fn a_problem_is_shown_at_its_place() {
        let problem = Diagnostic::new("F0412", "this divisor is always 0")
            .at(Span::new(2, 7))
            .label("2-2 = 0")
            .help("the platform answers error:div_by_zero");
        let text = render("expression", "1/(2-2)", &problem, false);
        for part in [
            "F0412",
            "this divisor is always 0",
            "1/(2-2)",
            "2-2 = 0",
            "error:div_by_zero",
        ] {
            assert!(text.contains(part), "{part} is missing in\n{text}");
        }
    }

    #[test]
    fn only_the_surroundings_of_a_place_are_shown() {
        let long = "x".repeat(100_000);
        let source = format!("a\nb\n{long}\n{long}HERE{long}\n{long}\n");
        let start = source.find("HERE").unwrap();
        for end in [start + 4, source.len()] {
            let problem = Diagnostic::new("F0101", "wrong").at(Span::new(start, end));
            let text = render("file", &source, &problem, false);
            assert!(
                text.len() < 5_000 && text.contains("HERE") && text.contains("[file:4:100001]"),
                "{text}"
            );
        }
    }

    /// A span past the end of the text is no reason to fail.
    #[test]
    fn a_span_past_the_end_is_drawn_at_the_end() {
        let problem = Diagnostic::new("F0410", "unexpected end").at(Span::new(90, 95));
        assert!(render("x", "1+", &problem, false).contains("unexpected end"));
    }

    /// Escape sequences in a file, its name or its diagnostics do not reach the terminal.
    #[test]
    fn control_characters_are_not_printed() {
        let problem = Diagnostic::new("F0414", "unknown key `\u{1b}[31m`")
            .at(Span::new(1, 2))
            .label("\u{1b}[31m")
            .help("\u{1b}[31m");
        let text = render("x\u{1b}]0;T\u{7}", "1\u{1b}[31m", &problem, false);
        assert!(!text.contains('\u{1b}') && text.contains("\\u{1b}]0;T"), "{text}");
    }
}

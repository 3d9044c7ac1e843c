//! Keeps errors short, however much of its input a message repeats.

use tally_base::{Diagnostic, Span};

/// The most bytes of a line of a message, and of all its lines.
const MAX_LINE: usize = 2_000;
const MAX_MESSAGE: usize = 20_000;
/// The most bytes of a file that are shown on either side of a marked place, of each neighboring line, and of the place itself.
const MAX_CONTEXT: usize = 300;

/// Cuts the middle out of overlong lines and messages. Secrets are masked first, because half a secret would not be
/// recognized.
pub(super) fn shorten(message: &str) -> String {
    let masked = tally_secrets::mask(message);
    let lines: Vec<_> = masked
        .split('\n')
        .map(|line| elide_middle(line, MAX_LINE))
        .collect();
    elide_middle(&lines.join("\n"), MAX_MESSAGE)
}

pub(super) fn shorten_diagnostic(problem: &Diagnostic) -> Diagnostic {
    Diagnostic {
        code: problem.code.clone(),
        message: shorten(&problem.message),
        span: problem.span,
        label: problem.label.as_deref().map(shorten),
        help: problem.help.as_deref().map(shorten),
    }
}

/// Reduces a text of more than `limit` bytes to its two ends, each an eighth of `limit`.
fn elide_middle(text: &str, limit: usize) -> String {
    if text.len() <= limit {
        return text.to_owned();
    }
    format!("{}...{}", head(text, limit / 8), tail(text, limit / 8))
}

fn head(text: &str, length: usize) -> &str {
    &text[..text.floor_char_boundary(length)]
}

fn tail(text: &str, length: usize) -> &str {
    &text[text.ceil_char_boundary(text.len().saturating_sub(length))..]
}

/// Returns the text around `span`, and the position of the span in that text. Earlier lines are left empty, so that line
/// numbers do not change.
pub(super) fn excerpt(source: &str, span: Span) -> (String, Span) {
    let clip = |text: &str| match head(text, MAX_CONTEXT) {
        kept if kept.len() < text.len() => format!("{kept}..."),
        kept => kept.to_owned(),
    };
    let start = source.floor_char_boundary(span.start);
    let end = source.floor_char_boundary(span.end).max(start);
    let mut earlier_lines = source[..start].rsplit('\n');
    let line_before_span = earlier_lines.next().unwrap_or_default();
    let previous_line = earlier_lines.next();

    let mut text = "\n".repeat(earlier_lines.count());
    if let Some(line) = previous_line {
        text += &clip(line);
        text.push('\n');
    }
    if line_before_span.len() > MAX_CONTEXT {
        text += "...";
    }
    text += tail(line_before_span, MAX_CONTEXT);

    let marked_start = text.len();
    text += &clip(&source[start..end]);
    let marked = Span::new(marked_start, text.len());
    // Unless the span itself was clipped, the rest of its line and the next line follow.
    if end - start <= MAX_CONTEXT {
        text.extend(source[end..].split_inclusive('\n').take(2).map(|line| {
            line.strip_suffix('\n')
                .map_or_else(|| clip(line), |line| clip(line) + "\n")
        }));
    }
    (text, marked)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_message_keeps_its_ends() {
        assert_eq!(shorten("one\ntwo"), "one\ntwo");
        for (piece, limit) in [("\u{e4}", MAX_LINE), ("a\n", MAX_MESSAGE)] {
            let short = shorten(&format!("the key `{}` is unknown", piece.repeat(50_000)));
            assert!(short.len() < limit && short.starts_with("the key `") && short.ends_with("` is unknown"));
        }
    }
}

//! Strings from experiments and answers, made harmless: nothing that moves a cursor, colours a terminal or reorders a line.

/// Longest string shown, in characters; the files of the run hold the rest.
const LONGEST: usize = 600;

/// `text` on one line, with control characters (ANSI escapes among them) and characters that change the direction of writing
/// shown as `\u{1b}`, and cut at 600 characters.
pub fn clean(text: &str) -> String {
    let rules = tally_base::Sanitizer::replacing(&[('\n', " "), ('\t', " ")]);
    rules.truncating(LONGEST, "\u{2026}").apply(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What could act on a terminal becomes visible text, and the rest stays as it is.
    #[test]
    fn nothing_that_acts_on_a_terminal_survives() {
        for (text, expected) in [
            ("p99(latency) < 800ms", "p99(latency) < 800ms"),
            ("\u{1b}[31mred", "\\u{1b}[31mred"),
            ("a\r\nb", "a\\u{d} b"),
            ("\u{202e}olleh", "\\u{202e}olleh"),
            ("\u{9b}2J", "\\u{9b}2J"),
            ("\u{e4}", "\u{e4}"),
        ] {
            assert_eq!(clean(text), expected);
        }
    }

    /// A string of any length takes a bounded place.
    #[test]
    fn long_strings_are_cut() {
        assert_eq!(clean(&"x".repeat(5_000)).chars().count(), LONGEST + 1);
    }
}

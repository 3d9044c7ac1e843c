//! Escapes untrusted text, so that it cannot move the cursor, recolour a terminal, or make a line read as something else.

/// Whether `c` is a control character, a bidirectional control (UAX #9) or an invisible separator.
pub fn is_unprintable(c: char) -> bool {
    c.is_control()
        || matches!(
            c,
            '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}'
        )
}

/// Rules for displaying untrusted text. Every [unprintable](is_unprintable) character without a rule is escaped, as in `\u{1b}`.
#[derive(Clone, Copy, Debug)]
pub struct Sanitizer {
    replacements: &'static [(char, &'static str)],
    /// The most characters to show, and the ellipsis that marks a cut.
    limit: Option<(usize, &'static str)>,
}

impl Sanitizer {
    /// Escapes every unprintable character.
    pub const STRICT: Self = Self::replacing(&[]);

    /// Shows the listed characters as the given text instead of escaping them.
    pub const fn replacing(replacements: &'static [(char, &'static str)]) -> Self {
        Self {
            replacements,
            limit: None,
        }
    }

    /// Also cuts a text after `chars` characters, and marks the cut with `ellipsis`.
    pub const fn truncating(self, chars: usize, ellipsis: &'static str) -> Self {
        Self {
            limit: Some((chars, ellipsis)),
            ..self
        }
    }

    /// The text to display.
    pub fn apply(&self, text: &str) -> String {
        let (limit, ellipsis) = self.limit.unwrap_or((usize::MAX, ""));
        let mut shown = String::with_capacity(text.len().min(limit));
        for (index, c) in text.chars().enumerate() {
            if index == limit {
                return shown + ellipsis;
            }
            match self.replacements.iter().find(|(from, _)| *from == c) {
                Some((_, replacement)) => shown.push_str(replacement),
                None if is_unprintable(c) => shown.extend(c.escape_unicode()),
                None => shown.push(c),
            }
        }
        shown
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unprintable_characters_are_escaped() {
        let strict = |text| Sanitizer::STRICT.apply(text);
        assert_eq!(strict("a\u{202e}b\u{0}c\u{1b}"), "a\\u{202e}b\\u{0}c\\u{1b}");
        assert_eq!(strict("plain \u{2212}"), "plain \u{2212}");
    }

    #[test]
    fn the_limit_counts_characters_of_the_input() {
        let short = Sanitizer::replacing(&[('\n', " ")]).truncating(3, "...");
        assert_eq!(short.apply("\u{e4}\n\r"), "\u{e4} \\u{d}");
        assert_eq!(short.apply("abcd"), "abc...");
    }
}

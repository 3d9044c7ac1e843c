//! Finds the placeholders in the text of a template, without reading what is in them.
//!
//! The parser builds on this, and so does all code that treats the text around placeholders differently from them. So they
//! agree on where a placeholder is: it begins at `{{` and ends at the next `}}`.

/// A placeholder, or the text between two of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Piece<'a> {
    /// Its byte offset in the template.
    pub start: usize,
    /// As written, with its braces. A `{{` that is not closed reaches to the end of the template.
    pub written: &'a str,
}

impl<'a> Piece<'a> {
    /// Whether it is outside of all braces.
    pub fn is_text(&self) -> bool {
        !self.written.starts_with("{{")
    }

    /// What is between its braces; none for text, and for a `{{` that is not closed.
    pub fn inside(&self) -> Option<&'a str> {
        inside(self.written)
    }
}

/// The pieces of `template`, in order. None is empty, and together they are the whole template.
pub fn pieces(template: &str) -> impl Iterator<Item = Piece<'_>> {
    let mut start = 0;
    std::iter::from_fn(move || {
        let rest = &template[start..];
        let written = match rest.find("{{") {
            Some(0) => leading_placeholder(rest).unwrap_or(rest),
            Some(open) => &rest[..open],
            None => rest,
        };
        let piece = Piece { start, written };
        start += written.len();
        (!written.is_empty()).then_some(piece)
    })
}

/// Splits `template` where its first placeholder begins, closed or not. The second part is empty if it has none.
pub fn split_at_placeholder(template: &str) -> (&str, &str) {
    let text = pieces(template).next().filter(Piece::is_text);
    template.split_at(text.map_or(0, |piece| piece.written.len()))
}

/// Whether `template` has no placeholder, not even one that is not closed.
pub fn is_plain_text(template: &str) -> bool {
    pieces(template).all(|piece| piece.is_text())
}

/// Replaces each placeholder of `template` by the result of `replace` for what is between its braces. One without a
/// result stays as written.
pub fn replace_placeholders(template: &str, mut replace: impl FnMut(&str) -> Option<String>) -> String {
    let mut out = String::with_capacity(template.len());
    for piece in pieces(template) {
        let replacement = piece.inside().and_then(&mut replace);
        out.push_str(replacement.as_deref().unwrap_or(piece.written));
    }
    out
}

/// The placeholder that `text` begins with, with its braces.
pub(crate) fn leading_placeholder(text: &str) -> Option<&str> {
    let length = text.strip_prefix("{{")?.find("}}")?;
    Some(&text[..length + "{{}}".len()])
}

/// What is between the braces of a whole `placeholder`.
pub(crate) fn inside(placeholder: &str) -> Option<&str> {
    placeholder.strip_prefix("{{")?.strip_suffix("}}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_placeholder_ends_at_the_first_closing_braces() {
        let found: Vec<_> = pieces("}}\u{e4}{{ a }}}{{ \"{{\" }}{{}}{{ b }")
            .map(|piece| (piece.start, piece.written, piece.is_text(), piece.inside()))
            .collect();
        assert_eq!(
            found,
            [
                (0, "}}\u{e4}", true, None),
                (4, "{{ a }}", false, Some(" a ")),
                (11, "}", true, None),
                (12, r#"{{ "{{" }}"#, false, Some(r#" "{{" "#)),
                (22, "{{}}", false, Some("")),
                (26, "{{ b }", false, None),
            ]
        );
    }

    #[test]
    fn plain_text_ends_at_the_first_opening_braces() {
        for (text, rest) in [
            ("", ""),
            ("{ a }}", ""),
            ("", "{{ a }}b"),
            ("\u{e4}/", "{{{ a }}{{ b }}"),
            ("a", "{{ b"),
        ] {
            let template = [text, rest].concat();
            assert_eq!(split_at_placeholder(&template), (text, rest));
            assert_eq!(is_plain_text(&template), rest.is_empty(), "{template}");
        }
    }

    #[test]
    fn a_replacement_is_not_searched_again() {
        let replace = |inside: &str| (inside.trim() == "a").then(|| "{{ a }}!".to_owned());
        assert_eq!(
            replace_placeholders("{{a}} {{b}} {{ a", replace),
            "{{ a }}! {{b}} {{ a"
        );
    }
}

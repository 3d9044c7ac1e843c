//! Escapes untrusted text, so that it is safe to print to a terminal.

use tally_base::Sanitizer;
use tally_secrets::gate::Content;

/// `text` without secrets, and with every control and bidirectional character escaped, as in `\u{1b}`; newlines and tabs stay. If output is `colored`,
/// Tally's own colour sequences stay too.
pub fn sanitize(text: &str, colored: bool) -> String {
    const RULES: Sanitizer = Sanitizer::replacing(&[('\n', "\n"), ('\t', "\t")]);
    let text = tally_secrets::mask(text);
    let mut shown = String::with_capacity(text.len());
    let mut copied_until = 0;
    for (start, _) in text.match_indices('\u{1b}') {
        if colored && let Some(length) = color_sequence_length(&text[start..]) {
            shown.push_str(&RULES.apply(&text[copied_until..start]));
            copied_until = start + length;
            shown.push_str(&text[start..copied_until]);
        }
    }
    shown + &RULES.apply(&text[copied_until..])
}

/// An error message without the credentials of the command line, or of the `source` that it is about.
pub(super) fn conceal(message: &str, source: &str) -> String {
    let arguments: Vec<String> = std::env::args_os()
        .map(|argument| argument.to_string_lossy().into_owned())
        .collect();
    // Registered secrets come first, because their placeholders say more.
    let message = tally_secrets::conceal(&tally_secrets::mask(message), &arguments.join("\n"));
    tally_secrets::conceal(&message, source)
}

/// Serialised JSON without secrets; it does its own escaping.
pub(super) fn mask_json(json: &str) -> String {
    String::from_utf8_lossy(&Content::Json.mask(json.as_bytes())).into_owned()
}

/// The length of the colour escape sequence at the start of the text, such as `ESC[1;31m`.
fn color_sequence_length(text: &str) -> Option<usize> {
    const PREFIX: &str = "\u{1b}[";
    let rest = text.strip_prefix(PREFIX)?;
    let codes_length = rest.find(|c: char| !c.is_ascii_digit() && c != ';')?;
    rest[codes_length..]
        .starts_with('m')
        .then_some(PREFIX.len() + codes_length + "m".len())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sequences that move the cursor, set a title or reverse text are escaped; only Tally's own colours pass, and only if
    /// enabled.
    #[test]
    fn nothing_acts_on_a_terminal() {
        for (text, colored, shown) in [
            ("a\n\tb \u{e4}", false, "a\n\tb \u{e4}"),
            ("\u{1b}]0;title\u{7}", true, "\\u{1b}]0;title\\u{7}"),
            ("\u{1b}[2J\u{1b}[31mred", true, "\\u{1b}[2J\u{1b}[31mred"),
            ("\u{1b}[31mred\r", false, "\\u{1b}[31mred\\u{d}"),
            ("\u{202e}olleh", true, "\\u{202e}olleh"),
            ("\u{1b}[", true, "\\u{1b}["),
        ] {
            assert_eq!(sanitize(text, colored), shown);
        }
    }
}

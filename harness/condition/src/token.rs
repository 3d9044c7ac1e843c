//! Splits a condition into tokens.

use tally_base::{Diagnostic, Span};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Token<'a> {
    /// A name, an operator or a parenthesis.
    Word(&'a str),
    Text(String),
    Number(&'a str),
}

/// The most tokens of a condition. Chains of operators are evaluated recursively, so this bounds the stack.
pub(crate) const MAX_TOKENS: usize = 2_000;

/// Longer symbols come first, so that they match before their prefixes.
const SYMBOLS: [&str; 15] = [
    "&&", "||", "==", "!=", "<=", ">=", "<", ">", "!", "+", "-", "*", "/", "(", ")",
];

pub(crate) fn error(span: Span, message: impl Into<String>, help: impl Into<String>) -> Diagnostic {
    Diagnostic::new("F0501", message).at(span).help(help)
}

pub(crate) fn tokens(text: &str) -> Result<Vec<(Token<'_>, Span)>, Diagnostic> {
    let mut tokens = Vec::new();
    let mut rest = text.trim_start();
    while let Some(first) = rest.chars().next() {
        let offset = text.len() - rest.len();
        let (token, length) = token(rest, first, offset)?;
        let span = Span::new(offset, offset + length);
        if tokens.len() == MAX_TOKENS {
            let message = format!("a condition has at most {MAX_TOKENS} values and operators");
            return Err(error(span, message, "split it into several conditions"));
        }
        tokens.push((token, span));
        rest = rest[length..].trim_start();
    }
    Ok(tokens)
}

/// Reads the token at the start of `rest`, which is at byte `offset` of the condition. Also returns its length in bytes.
fn token(rest: &str, first: char, offset: usize) -> Result<(Token<'_>, usize), Diagnostic> {
    // Catch a template's placeholder, bare or in quotes: `{{ id }}`, `'{{ id }}'`.
    let unquoted = rest.strip_prefix(['\'', '"']).unwrap_or(rest);
    if unquoted.starts_with("{{") {
        let start = offset + rest.len() - unquoted.len();
        let message = "a condition names values without braces";
        return Err(error(Span::new(start, start + 2), message, "write `body == id`"));
    }

    let leading_word = |punctuation: &[char]| {
        let end = rest.find(|c: char| !c.is_alphanumeric() && !punctuation.contains(&c));
        &rest[..end.unwrap_or(rest.len())]
    };
    if first == '\'' || first == '"' {
        return read_string(rest, first, offset);
    }
    if first.is_ascii_digit() {
        let number = leading_word(&['.', '%']);
        return Ok((Token::Number(number), number.len()));
    }
    if first.is_alphabetic() || first == '_' {
        // A hyphen belongs to a qualified name such as `row.user-id`, and is a minus sign after any other.
        let word = leading_word(&['_', '.']);
        let word = if word.contains('.') {
            leading_word(&['_', '.', '-'])
        } else {
            word
        };
        return Ok((Token::Word(word), word.len()));
    }

    if let Some(symbol) = SYMBOLS.iter().find(|symbol| rest.starts_with(**symbol)) {
        return Ok((Token::Word(symbol), symbol.len()));
    }

    let help = match first {
        '=' => "write `==` to compare",
        '&' => "write `&&`",
        '|' => "write `||`",
        _ => "put strings in quotes: `'$.key'`",
    };
    let span = Span::new(offset, offset + first.len_utf8());
    Err(error(span, format!("unexpected `{}`", first.escape_debug()), help).label("not part of a condition"))
}

/// Reads the string that `quote` opens at the start of `rest`. The returned length includes both quotes.
fn read_string(rest: &str, quote: char, offset: usize) -> Result<(Token<'_>, usize), Diagnostic> {
    let mut text = String::new();
    let mut chars = rest.char_indices().skip(1);
    while let Some((index, c)) = chars.next() {
        match c {
            c if c == quote => return Ok((Token::Text(text), index + 1)),
            '\\' => match chars.next() {
                Some((_, 'n')) => text.push('\n'),
                Some((_, 't')) => text.push('\t'),
                Some((_, c)) if c == quote || c == '\\' => text.push(c),
                // Other backslashes are kept, so that `'\d+'` works as a pattern.
                Some((_, c)) => text.extend(['\\', c]),
                None => break,
            },
            c => text.push(c),
        }
    }
    let span = Span::new(offset, offset + rest.len());
    Err(error(
        span,
        "unterminated string",
        format!("close it with `{quote}`"),
    ))
}

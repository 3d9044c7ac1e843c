//! Text to tokens with spans. Invalid input gives a diagnostic, and the lexer continues after it.

use tally_model::function::{FORBIDDEN_CHARACTERS, is_function_name, is_name_byte};
use tally_model::{Diagnostic, Failure, Operation, Span};

use crate::error::ParseError;
use crate::limits::MAX_BITS;
use crate::rational::Rational;
use crate::{character, code, decimal};

/// Longest piece of the text that a message repeats.
const MAX_EXCERPT_BYTES: usize = 20;

#[derive(Clone, Debug)]
pub(crate) struct Token {
    pub(crate) kind: TokenKind,
    /// Its location in the text.
    pub(crate) span: Span,
}

/// The kinds of tokens. `-` is `Operator(Sub)` whether it turns out unary or binary.
#[derive(Clone, Debug)]
pub(crate) enum TokenKind {
    /// A literal.
    Number(Rational),
    /// `+ - * /`.
    Operator(Operation),
    /// `(`.
    Open,
    /// `)`.
    Close,
    /// A function's name and `(`.
    Call(Box<str>),
    /// A string, without its quotes and escapes.
    Text(String),
    /// `,`.
    Comma,
}

/// Reads one token at a time and can go on after an error.
#[derive(Debug)]
pub(crate) struct Lexer<'t> {
    text: &'t str,
    position: usize,
    allows_calls: bool,
    /// Before the first call, commas and quotes are mistakes in arithmetic, and get the advice for those.
    has_seen_call: bool,
}

impl<'t> Lexer<'t> {
    /// At the start of `text`.
    pub(crate) const fn new(text: &'t str, allows_calls: bool) -> Self {
        Self {
            text,
            position: 0,
            allows_calls,
            has_seen_call: false,
        }
    }

    /// The next token, or why there is none here; `None` at the end of the text.
    pub(crate) fn next_token(&mut self) -> Option<Result<Token, ParseError>> {
        let start = self.end_of_run(self.position, |byte| byte.is_ascii_whitespace());
        self.position = start;
        let kind = match *self.text.as_bytes().get(start)? {
            b'+' => TokenKind::Operator(Operation::Add),
            b'-' => TokenKind::Operator(Operation::Sub),
            b'*' => TokenKind::Operator(Operation::Mul),
            b'/' => TokenKind::Operator(Operation::Div),
            b'(' => TokenKind::Open,
            b')' => TokenKind::Close,
            b',' if self.has_seen_call => TokenKind::Comma,
            b'"' if self.has_seen_call => return Some(self.read_string(start)),
            b'0'..=b'9' | b'.' => return Some(self.read_number(start)),
            byte if byte.is_ascii_alphabetic() || byte == b'_' => {
                return Some(self.read_call(start).ok_or_else(|| self.reject_word(start)));
            }
            _ => {
                let (diagnostic, length) = character::diagnose(self.text.get(start..)?, start);
                self.position = start + length.max(1);
                return Some(Err(ParseError::new(Failure::Syntax, diagnostic)));
            }
        };

        self.position = start + 1;
        Some(Ok(Token {
            kind,
            span: Span::new(start, start + 1),
        }))
    }

    /// First position from `from` on whose byte does not satisfy `accept`.
    fn end_of_run(&self, from: usize, accept: impl Fn(u8) -> bool) -> usize {
        let rest = self.text.as_bytes().get(from..).unwrap_or_default();
        from + rest.iter().take_while(|byte| accept(**byte)).count()
    }

    fn byte_at(&self, at: usize) -> Option<u8> {
        self.text.as_bytes().get(at).copied()
    }

    /// The text from `start` to `end`, shortened for a message. Only called where that text is ASCII.
    fn excerpt(&self, start: usize, end: usize) -> String {
        let piece = self
            .text
            .get(start..end.min(start + MAX_EXCERPT_BYTES))
            .unwrap_or_default();
        let ellipsis = if end > start + MAX_EXCERPT_BYTES {
            "..."
        } else {
            ""
        };
        format!("{piece}{ellipsis}")
    }

    /// The name and `(` at `start`, if a call begins there.
    fn read_call(&mut self, start: usize) -> Option<Token> {
        // There are no variables, so a `-` after a letter cannot be a subtraction.
        let end = self.end_of_run(start, is_name_byte);
        let open = self.end_of_run(end, |byte| byte.is_ascii_whitespace());
        let name = self.text.get(start..end)?;
        if !self.allows_calls || self.byte_at(open) != Some(b'(') || !is_function_name(name) {
            return None;
        }

        self.has_seen_call = true;
        self.position = open + 1;
        Some(Token {
            kind: TokenKind::Call(name.into()),
            span: Span::new(start, self.position),
        })
    }

    /// The string whose quote is at `start`. After an error its end is unknown, so nothing more is read.
    fn read_string(&mut self, start: usize) -> Result<Token, ParseError> {
        self.position = self.text.len();
        let mut characters = self.text[start..].char_indices().skip(1);
        let mut text = String::new();

        // The closing quote returns the token; the loop only breaks with an error.
        let (message, span) = loop {
            let Some((offset, character)) = characters.next() else {
                break ("this string is never closed", Span::new(start, start + 1));
            };
            let span = Span::new(start + offset, start + offset + character.len_utf8());
            text.push(match character {
                '"' => {
                    self.position = span.end;
                    return Ok(Token {
                        kind: TokenKind::Text(text),
                        span: Span::new(start, span.end),
                    });
                }
                '\\' => match characters.next() {
                    Some((_, 'n')) => '\n',
                    Some((_, 'r')) => '\r',
                    Some((_, 't')) => '\t',
                    Some((_, escaped @ ('"' | '\\'))) => escaped,
                    _ => break (r#"the only escapes are \" \\ \n \r and \t"#, span),
                },
                _ if FORBIDDEN_CHARACTERS.contains(&character) => {
                    break ("a string cannot contain U+0000, U+FFFE or U+FFFF", span);
                }
                _ => character,
            });
        };
        Err(ParseError::new(
            Failure::Syntax,
            Diagnostic::new(code::SYNTAX, message).at(span),
        ))
    }

    fn read_number(&mut self, start: usize) -> Result<Token, ParseError> {
        let end = self.end_of_run(start, |byte| byte.is_ascii_digit() || byte == b'.');
        if let Some((end, problem, help)) = self.unsupported_notation(start, end) {
            self.position = end;
            let diagnostic = Diagnostic::new(code::NUMBER, format!("{problem} are not supported"))
                .at(Span::new(start, end))
                .label(format!("`{}`", self.excerpt(start, end)))
                .help(help);
            return Err(ParseError::new(Failure::UnsupportedNumber, diagnostic));
        }

        self.position = end;
        let span = Span::new(start, end);
        let literal = self.text.get(start..end).unwrap_or_default();
        let (whole, fraction) = literal.split_once('.').unwrap_or((literal, "0"));
        if whole.is_empty() || fraction.is_empty() || fraction.contains('.') {
            return Err(self.misplaced_point(span, whole, fraction));
        }

        let value = decimal::read(whole, fraction).map_err(|failure| {
            let message = format!("this number needs more than {MAX_BITS} bits");
            let diagnostic = Diagnostic::new(code::OVERFLOW, message)
                .at(span)
                .label(format!("{} characters", end - start))
                .help("use a number of at most 1,233 digits");
            ParseError::new(failure, diagnostic)
        })?;
        Ok(Token {
            kind: TokenKind::Number(value),
            span,
        })
    }

    /// A known notation for numbers that is not supported: where it ends, its name and the suggested fix.
    fn unsupported_notation(&self, start: usize, end: usize) -> Option<(usize, &'static str, &'static str)> {
        let word_end =
            |from: usize| self.end_of_run(from, |byte| byte.is_ascii_alphanumeric() || byte == b'_');
        let next_byte = self.byte_at(end)?.to_ascii_lowercase();
        let is_zero = end == start + 1 && self.byte_at(start) == Some(b'0');
        if next_byte == b'_' {
            return Some((word_end(end), "digit separators", "write the digits without `_`"));
        }
        if is_zero && matches!(next_byte, b'x' | b'o' | b'b') {
            return Some((
                word_end(end),
                "other bases than ten",
                "write the number in decimal digits",
            ));
        }

        // An exponent is `e`, an optional sign, and at least one digit.
        let sign_len = usize::from(matches!(self.byte_at(end + 1), Some(b'+' | b'-')));
        let exponent_start = end + 1 + sign_len;
        if next_byte == b'e'
            && self
                .byte_at(exponent_start)
                .is_some_and(|byte| byte.is_ascii_digit())
        {
            return Some((
                word_end(exponent_start),
                "exponents",
                "write all digits, `1500` for `1.5e3`",
            ));
        }
        None
    }

    fn misplaced_point(&self, span: Span, whole: &str, fraction: &str) -> ParseError {
        let (message, help) = if whole.is_empty() && fraction.is_empty() {
            (
                "a point alone is not a number",
                "write a number, `0.5`".to_owned(),
            )
        } else if fraction.contains('.') {
            (
                "a number has one decimal point",
                "remove the other points".to_owned(),
            )
        } else if whole.is_empty() {
            let help = format!("write `0{}`", self.excerpt(span.start, span.end));
            ("a number starts with a digit", help)
        } else {
            let whole = self.excerpt(span.start, span.end - 1);
            (
                "a number ends with a digit",
                format!("write `{whole}` or `{whole}.0`"),
            )
        };

        let diagnostic = Diagnostic::new(code::SYNTAX, message)
            .at(span)
            .label(format!("`{}`", self.excerpt(span.start, span.end)))
            .help(help);
        ParseError::new(Failure::Syntax, diagnostic)
    }

    /// The error for a run of letters: a name for infinity or not-a-number, or an identifier, which the grammar does not have.
    fn reject_word(&mut self, start: usize) -> ParseError {
        let end = self.end_of_run(start, |byte| byte.is_ascii_alphanumeric() || byte == b'_');
        self.position = end;
        let span = Span::new(start, end);
        let excerpt = self.excerpt(start, end);
        let lower = excerpt.to_ascii_lowercase();
        if matches!(lower.as_str(), "nan" | "inf" | "infinity") {
            let diagnostic = Diagnostic::new(code::NUMBER, format!("`{excerpt}` is not a rational number"))
                .at(span)
                .label("not a number of this language")
                .help("write a finite number");
            return ParseError::new(Failure::UnsupportedNumber, diagnostic);
        }

        let help = if self.has_seen_call {
            "put a string in double quotes"
        } else if self.allows_calls {
            "there are no variables; use '*' to multiply, and `name(...)` to call a function"
        } else if lower == "x" {
            "use '*' to multiply; there are no names and no functions"
        } else {
            "write numbers only; there are no names and no functions"
        };
        let diagnostic = Diagnostic::new(code::CHARACTER, format!("letters are not supported: `{excerpt}`"))
            .at(span)
            .label("not a number")
            .help(help);
        ParseError::new(Failure::Syntax, diagnostic)
    }
}

//! Parses tokens into a syntax tree, by recursive descent.
//!
//! Each level of precedence has a method. From the weakest binding to the strongest, they are `any` (`||`), `all`
//! (`&&`), `not`, `comparison`, `sum`, `product` and `value`. The `head` of an expression is the span of its operator or function
//! name.

use tally_base::{Diagnostic, Span};

use crate::syntax::{Comparator, Expr, Kind};
use crate::token::{Token, error, tokens};

/// The deepest nesting; no real condition is deeper.
const MAX_DEPTH: usize = 64;

type Parsed<'a> = Result<Expr<'a>, Diagnostic>;

/// Parses a condition, or a single value. Messages suggest `example`.
///
/// # Errors
/// The first syntax error, with the code `F0501`.
pub fn parse<'a>(text: &'a str, example: &str) -> Parsed<'a> {
    let tokens = tokens(text)?;
    let mut parser = Parser {
        tokens,
        next_token: 0,
        depth: 0,
        text_length: text.len(),
        example,
    };
    let root = parser.any()?;
    match parser.tokens.get(parser.next_token) {
        None => Ok(root),
        Some((_, span)) => {
            let message = format!("unexpected `{}`", text[span.start..span.end].escape_debug());
            Err(error(*span, message, "join conditions with `&&` or `||`"))
        }
    }
}

struct Parser<'a, 'b> {
    tokens: Vec<(Token<'a>, Span)>,
    next_token: usize,
    depth: usize,
    /// The length of the text in bytes.
    text_length: usize,
    /// A valid condition to suggest in messages.
    example: &'b str,
}

impl<'a> Parser<'a, '_> {
    /// The span of the next token, or the end of the text.
    fn next_span(&self) -> Span {
        self.tokens
            .get(self.next_token)
            .map_or(Span::new(self.text_length, self.text_length), |(_, span)| *span)
    }

    /// Consumes the next token if it is one of `words`.
    fn take_one_of(&mut self, words: &[&str]) -> Option<(&'a str, Span)> {
        match self.tokens.get(self.next_token)? {
            (Token::Word(word), span) if words.contains(word) => {
                self.next_token += 1;
                Some((word, *span))
            }
            _ => None,
        }
    }

    /// An expression that began at `start` and ends with the last consumed token.
    fn expr(&self, start: Span, head: Span, kind: Kind<'a>) -> Expr<'a> {
        let (_, last_consumed) = self.tokens[self.next_token - 1];
        let span = start.join(last_consumed);
        Expr { span, head, kind }
    }

    /// Runs the rule `inner` one level deeper. The limit on the depth bounds the stack.
    fn nested(&mut self, inner: fn(&mut Self) -> Parsed<'a>) -> Result<Box<Expr<'a>>, Diagnostic> {
        if self.depth == MAX_DEPTH {
            let message = format!("nested more than {MAX_DEPTH} levels deep");
            return Err(error(
                self.next_span(),
                message,
                "split it into several conditions",
            ));
        }
        self.depth += 1;
        let expr = inner(self)?;
        self.depth -= 1;
        Ok(Box::new(expr))
    }

    fn any(&mut self) -> Parsed<'a> {
        self.list(&["||", "or"], Self::all, Kind::Any)
    }

    fn all(&mut self) -> Parsed<'a> {
        self.list(&["&&", "and"], Self::not, Kind::All)
    }

    /// Parses items that are separated by one of `operators`. Several items are wrapped in `kind`; a single one is not.
    fn list(
        &mut self,
        operators: &[&str],
        item: fn(&mut Self) -> Parsed<'a>,
        kind: fn(Vec<Expr<'a>>) -> Kind<'a>,
    ) -> Parsed<'a> {
        let start = self.next_span();
        let first = item(self)?;
        let Some((_, head)) = self.take_one_of(operators) else {
            return Ok(first);
        };
        let mut items = vec![first, item(self)?];
        while self.take_one_of(operators).is_some() {
            items.push(item(self)?);
        }
        Ok(self.expr(start, head, kind(items)))
    }

    fn not(&mut self) -> Parsed<'a> {
        let Some((_, head)) = self.take_one_of(&["!", "not"]) else {
            return self.comparison();
        };
        let inner = self.nested(Self::not)?;
        Ok(self.expr(head, head, Kind::Not(inner)))
    }

    fn comparison(&mut self) -> Parsed<'a> {
        const OPERATORS: &[&str] = &["==", "!=", "<", "<=", ">", ">=", "contains", "matches"];
        let start = self.next_span();
        let left = self.sum()?;
        let Some((operator, head)) = self.take_one_of(OPERATORS) else {
            return Ok(left);
        };
        let (left, right) = (Box::new(left), Box::new(self.sum()?));
        if let Some((_, second)) = self.take_one_of(OPERATORS) {
            return Err(error(
                second,
                "two comparisons in a row",
                "join them: `a < b && b < c`",
            ));
        }
        let kind = match Comparator::ALL
            .into_iter()
            .find(|known| known.symbol() == operator)
        {
            Some(comparator) => Kind::Compare(left, comparator, right),
            None if operator == "contains" => Kind::Contains(left, right),
            None => Kind::Matches(left, right),
        };
        Ok(self.expr(start, head, kind))
    }

    fn sum(&mut self) -> Parsed<'a> {
        self.arithmetic(&["+", "-"], Self::product)
    }

    fn product(&mut self) -> Parsed<'a> {
        self.arithmetic(&["*", "/"], Self::value)
    }

    /// Parses operands joined by one-character `operators`, grouped from the left: `a - b - c` is `(a - b) - c`.
    fn arithmetic(&mut self, operators: &[&str], operand: fn(&mut Self) -> Parsed<'a>) -> Parsed<'a> {
        let start = self.next_span();
        let mut left = operand(self)?;
        while let Some((operator, head)) = self.take_one_of(operators) {
            let sign = char::from(operator.as_bytes()[0]);
            let right = operand(self)?;
            left = self.expr(
                start,
                head,
                Kind::Arithmetic(Box::new(left), sign, Box::new(right)),
            );
        }
        Ok(left)
    }

    fn value(&mut self) -> Parsed<'a> {
        let head = self.next_span();
        let token = self.tokens.get(self.next_token).map(|(token, _)| token.clone());
        self.next_token += 1;
        let kind = match token {
            Some(Token::Text(text)) => Kind::Text(text),
            Some(Token::Number(number)) => Kind::Number(number),
            Some(Token::Word("-")) => Kind::Negative(self.nested(Self::value)?),
            Some(Token::Word("(")) => return self.enclosed().map(|inner| *inner),
            Some(Token::Word(name)) if name.starts_with(|c: char| c.is_alphabetic() || c == '_') => {
                match self.take_one_of(&["("]) {
                    Some(_) => Kind::Call(name, self.enclosed()?),
                    None => Kind::Name(name),
                }
            }
            _ => {
                return Err(error(
                    head,
                    "a value is missing here",
                    format!("write `{}`", self.example),
                ));
            }
        };
        Ok(self.expr(head, head, kind))
    }

    /// Parses an expression and its closing parenthesis. The caller has consumed the opening one.
    fn enclosed(&mut self) -> Result<Box<Expr<'a>>, Diagnostic> {
        let inner = self.nested(Self::any)?;
        match self.take_one_of(&[")"]) {
            Some(_) => Ok(inner),
            None => Err(error(self.next_span(), "`)` is missing", "add `)`")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::token::MAX_TOKENS;

    /// The tree with all parentheses.
    fn shape(expr: &Expr<'_>) -> String {
        let list = |items: &[Expr<'_>], sign| {
            format!("({})", items.iter().map(shape).collect::<Vec<_>>().join(sign))
        };
        let pair = |left, sign: &str, right| format!("({} {sign} {})", shape(left), shape(right));
        match &expr.kind {
            Kind::Any(items) => list(items, " || "),
            Kind::All(items) => list(items, " && "),
            Kind::Not(inner) => format!("!{}", shape(inner)),
            Kind::Negative(inner) => format!("-{}", shape(inner)),
            Kind::Compare(left, comparator, right) => pair(left, comparator.symbol(), right),
            Kind::Contains(left, right) => pair(left, "contains", right),
            Kind::Matches(left, right) => pair(left, "matches", right),
            Kind::Arithmetic(left, sign, right) => pair(left, &sign.to_string(), right),
            Kind::Call(name, argument) => format!("{name}[{}]", shape(argument)),
            Kind::Name(text) | Kind::Number(text) => (*text).to_owned(),
            Kind::Text(text) => format!("<{text}>"),
        }
    }

    #[test]
    fn operators_bind_as_documented() {
        for (text, tree) in [
            ("a or b and not c == 1", "(a || (b && !(c == 1)))"),
            ("(a || b) && c && d", "((a || b) && c && d)"),
            ("a-b - 2*-c/4 < 1.5s", "(((a - b) - ((2 * -c) / 4)) < 1.5s)"),
            ("p99.9(x) >= row.user-id", "(p99.9[x] >= row.user-id)"),
            (r#"f("a\"") matches '\d'"#, r#"(f[<a">] matches <\d>)"#),
        ] {
            assert_eq!(shape(&parse(text, "").unwrap()), tree);
        }
    }

    #[test]
    fn nesting_and_length_are_limited() {
        for opening in ["(", "!", "-", "f("] {
            let nested =
                |depth| opening.repeat(depth) + "1" + &")".repeat(depth * opening.matches('(').count());
            assert!(parse(&nested(MAX_DEPTH), "").is_ok(), "{opening}");
            assert!(
                parse(&nested(MAX_DEPTH + 1), "")
                    .unwrap_err()
                    .message
                    .contains("nested")
            );
        }
        let chain = |count| vec!["a"; count].join(" && ");
        assert!(parse(&chain(MAX_TOKENS / 2), "").is_ok());
        assert!(parse(&chain(MAX_TOKENS / 2 + 1), "").is_err());
    }
}

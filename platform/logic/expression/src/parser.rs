//! Tokens to tree: an operator-precedence parser with explicit stacks (Dijkstra's shunting yard), bounded while it runs.

use tally_model::{Diagnostic, Failure, Operation, Span};

use crate::code;
use crate::error::ParseError;
use crate::expression::{Expression, Node, NodeKind};
use crate::limits::{Limits, MAX_ARGUMENTS, MAX_DIAGNOSTICS};
use crate::token::{Lexer, Token, TokenKind};

/// Reads an expression; the grammar is on the crate documentation.
///
/// # Errors
/// The failure by name, and up to [`crate::MAX_DIAGNOSTICS`] diagnostics with spans in `text`: all unsupported
/// characters and numbers, or the first place where the grammar is broken.
///
/// ```
/// let error = tally_expression::parse("3 \u{2212} 1").unwrap_err();
/// assert_eq!(error.diagnostics[0].message, "U+2212 MINUS SIGN is not supported");
/// assert_eq!(error.diagnostics[0].help.as_deref(), Some("use '-'"));
/// ```
pub fn parse(text: &str) -> Result<Expression, ParseError> {
    parse_with(text, Limits::PUBLIC)
}

/// Reads an expression that may call functions.
///
/// # Errors
/// As for [`parse`].
pub fn parse_with_calls(text: &str) -> Result<Expression, ParseError> {
    let allows_calls = true;
    parse_tokens(text, Lexer::new(text, allows_calls), Limits::PUBLIC)
}

/// [`parse`] with other bounds, to test the machinery far beyond the public ones.
pub(crate) fn parse_with(text: &str, limits: Limits) -> Result<Expression, ParseError> {
    let allows_calls = false;
    parse_tokens(text, Lexer::new(text, allows_calls), limits)
}

fn parse_tokens(text: &str, mut lexer: Lexer<'_>, limits: Limits) -> Result<Expression, ParseError> {
    if text.len() > limits.text_bytes {
        return Err(too_long(text, limits.text_bytes));
    }

    let mut parser = Parser::new(text, limits);
    while let Some(item) = lexer.next_token() {
        match item {
            Ok(token) => parser.consume(token)?,
            Err(error) => return Err(with_later_errors(error, lexer)),
        }
    }
    parser.finish()
}

fn too_long(text: &str, limit: usize) -> ParseError {
    let start = (0..=limit)
        .rev()
        .find(|at| text.is_char_boundary(*at))
        .unwrap_or(0);
    let message = format!("an expression has at most {limit} bytes, this has {}", text.len());
    let diagnostic = Diagnostic::new(code::TOO_LARGE, message)
        .at(Span::new(start, text.len()))
        .label("beyond the limit")
        .help("split the expression into several requests");
    ParseError::new(Failure::TooLarge, diagnostic)
}

/// Adds the problems in the rest of the text: a text with one unsupported character usually has more.
fn with_later_errors(mut error: ParseError, mut lexer: Lexer<'_>) -> ParseError {
    while error.diagnostics.len() < MAX_DIAGNOSTICS
        && let Some(item) = lexer.next_token()
    {
        if let Err(later) = item {
            error.diagnostics.extend(later.diagnostics);
        }
    }
    error
}

/// An operator or parenthesis whose right side has not been read yet.
#[derive(Clone, Copy, Debug)]
enum Pending {
    Group,
    Negate,
    Call,
    Binary(Operation),
}

/// A complete subtree: its root, and its text with all parentheses around it.
#[derive(Clone, Copy, Debug)]
struct Finished {
    node: u32,
    span: Span,
}

#[derive(Debug)]
struct Parser<'t> {
    text: &'t str,
    limits: Limits,
    nodes: Vec<Node>,
    /// The operand stack: subtrees that have no parent yet.
    finished: Vec<Finished>,
    /// The operator stack, with the place of each token.
    pending: Vec<(Pending, Span)>,
    /// For each `Call` in `pending`: the name, and where its arguments begin in `finished`.
    open_calls: Vec<(Box<str>, usize)>,
    /// The number of `Group`, `Call` and `Negate` entries in `pending`.
    nesting: usize,
    /// Whether a number or `(` must come next.
    wants_operand: bool,
    previous_token: Option<Span>,
}

const fn precedence(operation: Operation) -> u8 {
    match operation {
        Operation::Add | Operation::Sub => 1,
        Operation::Mul | Operation::Div => 2,
        Operation::Call => 3,
    }
}

fn syntax_error(message: impl Into<String>, span: Span, label: &str, help: &str) -> ParseError {
    let diagnostic = Diagnostic::new(code::SYNTAX, message)
        .at(span)
        .label(label)
        .help(help);
    ParseError::new(Failure::Syntax, diagnostic)
}

fn misplaced_string(span: Span) -> ParseError {
    syntax_error(
        "a string can only be an argument of a call",
        span,
        "not a number",
        "write a number without quotes",
    )
}

impl<'t> Parser<'t> {
    fn new(text: &'t str, limits: Limits) -> Self {
        Self {
            text,
            limits,
            nodes: Vec::new(),
            finished: Vec::new(),
            pending: Vec::new(),
            nesting: 0,
            open_calls: Vec::new(),
            wants_operand: true,
            previous_token: None,
        }
    }

    fn consume(&mut self, token: Token) -> Result<(), ParseError> {
        let span = token.span;
        if self.wants_operand {
            self.consume_operand(token)?;
        } else {
            self.consume_operator(token)?;
        }
        self.previous_token = Some(span);
        Ok(())
    }

    fn consume_operand(&mut self, Token { kind, span }: Token) -> Result<(), ParseError> {
        match kind {
            TokenKind::Number(value) => {
                self.push_node(NodeKind::Literal(value), span, span)?;
                self.close_operand()
            }
            TokenKind::Open => self.open_nested(Pending::Group, span),
            TokenKind::Operator(Operation::Sub) => self.open_nested(Pending::Negate, span),
            TokenKind::Operator(operation) => Err(self.missing_left(operation, span)),
            TokenKind::Call(name) => {
                self.open_calls.push((name, self.finished.len()));
                self.open_nested(Pending::Call, span)
            }
            TokenKind::Text(text) if self.is_in_call() => {
                self.push_node(NodeKind::Text(text), span, span)?;
                self.close_operand()
            }
            TokenKind::Text(_) => Err(misplaced_string(span)),
            TokenKind::Close if self.is_in_call() && self.argument_count() == 0 => self.close_call(span),
            TokenKind::Close if !self.is_in_call() => Err(self.missing_before_close(span)),
            TokenKind::Close | TokenKind::Comma => Err(syntax_error(
                "a value is missing",
                span,
                "before this",
                "write a number, a string or a call",
            )),
        }
    }

    fn consume_operator(&mut self, Token { kind, span }: Token) -> Result<(), ParseError> {
        match kind {
            TokenKind::Operator(operation) => {
                if let Some(Node {
                    kind: NodeKind::Text(_),
                    span,
                }) = self.nodes.last()
                {
                    return Err(misplaced_string(*span));
                }
                // Equal precedence reduces too, which makes `1-2-3` mean `(1-2)-3`.
                self.reduce_while(|waiting| precedence(waiting) >= precedence(operation))?;
                self.pending.push((Pending::Binary(operation), span));
                self.wants_operand = true;
                Ok(())
            }
            TokenKind::Close => self.close_group(span),
            TokenKind::Comma => self.next_argument(span),
            TokenKind::Call(_) | TokenKind::Text(_) => Err(syntax_error(
                "two values stand side by side",
                span,
                "something is missing before this",
                "put an operator between them, or a comma between arguments",
            )),
            TokenKind::Number(_) => Err(syntax_error(
                "two numbers stand side by side",
                span,
                "an operator is missing before this",
                "put + - * or / between them",
            )),
            TokenKind::Open => Err(syntax_error(
                "an operator is missing before `(`",
                span,
                "no implicit multiplication",
                "write `*` to multiply",
            )),
        }
    }

    /// Whether the innermost open construct is a call.
    fn is_in_call(&self) -> bool {
        matches!(self.pending.last(), Some((Pending::Call, _)))
    }

    /// How many arguments of the innermost call have been read.
    fn argument_count(&self) -> usize {
        self.open_calls
            .last()
            .map_or(0, |(_, first_argument)| self.finished.len() - first_argument)
    }

    fn next_argument(&mut self, comma: Span) -> Result<(), ParseError> {
        self.reduce_all()?;
        if !self.is_in_call() {
            return Err(syntax_error(
                "a comma separates the arguments of a call",
                comma,
                "not between arguments",
                "write decimals with '.'",
            ));
        }
        if self.argument_count() == MAX_ARGUMENTS {
            let message = format!("a call has at most {MAX_ARGUMENTS} arguments");
            return Err(ParseError::new(
                Failure::TooLarge,
                Diagnostic::new(code::TOO_LARGE, message).at(comma),
            ));
        }

        self.wants_operand = true;
        Ok(())
    }

    fn close_call(&mut self, close: Span) -> Result<(), ParseError> {
        if let Some((_, open)) = self.pending.pop()
            && let Some((name, first_argument)) = self.open_calls.pop()
        {
            self.nesting -= 1;
            let arguments = self
                .finished
                .drain(first_argument..)
                .map(|argument| argument.node)
                .collect();
            self.push_node(NodeKind::Call { name, arguments }, open.join(close), open)?;
        }
        self.close_operand()
    }

    fn open_nested(&mut self, pending: Pending, span: Span) -> Result<(), ParseError> {
        if self.nesting == self.limits.depth {
            let message = format!("nested deeper than {}", self.limits.depth);
            let diagnostic = Diagnostic::new(code::TOO_DEEP, message)
                .at(span)
                .label("one level too many")
                .help("remove parentheses and minus signs that change nothing, or split the expression");
            return Err(ParseError::new(Failure::TooDeep, diagnostic));
        }
        self.nesting += 1;
        self.pending.push((pending, span));
        Ok(())
    }

    /// Adds a node; `culprit` is the token to report if there are too many.
    fn push_node(&mut self, kind: NodeKind, span: Span, culprit: Span) -> Result<(), ParseError> {
        if self.nodes.len() >= self.limits.nodes {
            let message = format!(
                "an expression has at most {} numbers and operations",
                self.limits.nodes
            );
            let diagnostic = Diagnostic::new(code::TOO_LARGE, message)
                .at(culprit)
                .label("one too many")
                .help("split the expression into several requests");
            return Err(ParseError::new(Failure::TooLarge, diagnostic));
        }
        let node = self.nodes.len() as u32;
        self.nodes.push(Node { kind, span });
        self.finished.push(Finished { node, span });
        Ok(())
    }

    /// An operand is complete: minus signs directly before it bind to it.
    fn close_operand(&mut self) -> Result<(), ParseError> {
        self.wants_operand = false;
        while let Some(&(Pending::Negate, sign)) = self.pending.last() {
            self.pending.pop();
            self.nesting -= 1;
            if let Some(Finished { node, span }) = self.finished.pop() {
                self.push_node(NodeKind::Negate { operand: node }, sign.join(span), sign)?;
            }
        }
        Ok(())
    }

    /// Builds the operations on top of the stack that satisfy `should_reduce`.
    fn reduce_while(&mut self, should_reduce: impl Fn(Operation) -> bool) -> Result<(), ParseError> {
        while let Some(&(Pending::Binary(operation), sign)) = self.pending.last() {
            if !should_reduce(operation) {
                break;
            }
            self.pending.pop();
            if let (Some(right), Some(left)) = (self.finished.pop(), self.finished.pop()) {
                let kind = NodeKind::Binary {
                    operation,
                    left: left.node,
                    right: right.node,
                };
                self.push_node(kind, left.span.join(right.span), sign)?;
            }
        }
        Ok(())
    }

    /// Builds all pending operations, back to the innermost open parenthesis.
    fn reduce_all(&mut self) -> Result<(), ParseError> {
        self.reduce_while(|_| true)
    }

    fn close_group(&mut self, close: Span) -> Result<(), ParseError> {
        self.reduce_all()?;
        if self.is_in_call() {
            return self.close_call(close);
        }
        let Some((Pending::Group, open)) = self.pending.pop() else {
            return Err(syntax_error(
                "this `)` was never opened",
                close,
                "no `(` for it",
                "remove it, or add `(` before",
            ));
        };
        self.nesting -= 1;
        // Parentheses make no node. They only widen the span of what they enclose.
        if let Some(finished) = self.finished.last_mut() {
            finished.span = open.join(close);
            if let Some(node) = self.nodes.get_mut(finished.node as usize) {
                node.span = finished.span;
            }
        }
        self.close_operand()
    }

    fn finish(mut self) -> Result<Expression, ParseError> {
        if self.wants_operand {
            return Err(self.missing_at_end());
        }
        self.reduce_all()?;
        if let Some(&(_, open)) = self.pending.last() {
            return Err(syntax_error(
                "this `(` is never closed",
                open,
                "opened here",
                "add `)`",
            ));
        }
        Ok(Expression::from_postorder(self.nodes))
    }

    fn missing_left(&self, operation: Operation, span: Span) -> ParseError {
        let symbol = operation.symbol();
        if operation == Operation::Add {
            return syntax_error(
                "there is no unary plus",
                span,
                "changes nothing here",
                "remove this `+`",
            );
        }
        let last_two_tokens = self
            .previous_token
            .and_then(|previous| self.text.get(previous.start..span.end));
        let help = match last_two_tokens {
            Some("**") => "powers are not supported; multiply instead, `3*3`",
            Some("//") => "division is exact; use one `/`",
            _ => "write a number or `(` before it",
        };
        let message = format!("`{symbol}` has nothing on its left");
        syntax_error(message, span, "a number is missing before this", help)
    }

    fn missing_before_close(&self, close: Span) -> ParseError {
        match self.pending.last() {
            None => syntax_error("this `)` was never opened", close, "no `(` for it", "remove it"),
            Some((Pending::Group, open)) => syntax_error(
                "these parentheses are empty",
                open.join(close),
                "nothing inside",
                "write an expression between them, or remove them",
            ),
            Some((_, sign)) => self.missing_right(*sign),
        }
    }

    fn missing_at_end(&self) -> ParseError {
        match self.pending.last() {
            None => {
                let help = "write an expression, for example (3+5)*2";
                syntax_error(
                    "the expression is empty",
                    Span::new(0, self.text.len()),
                    "nothing here",
                    help,
                )
            }
            Some((Pending::Group | Pending::Call, open)) => syntax_error(
                "this `(` is never closed",
                *open,
                "opened here",
                "write an expression and `)`",
            ),
            Some((_, sign)) => self.missing_right(*sign),
        }
    }

    fn missing_right(&self, sign: Span) -> ParseError {
        let symbol = self.text.get(sign.start..sign.end).unwrap_or_default();
        let message = format!("`{symbol}` has nothing on its right");
        syntax_error(
            message,
            sign,
            "a number is missing after this",
            "write a number or `(` after it",
        )
    }
}

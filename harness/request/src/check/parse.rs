//! Converts the generic syntax tree of `tally_condition` into a check's [`Node`] tree, by resolving words such as `status`
//! and functions such as `json(...)`.

use tally_base::Span;
use tally_condition::{Comparator, Expr, Kind, Quantity};

use super::{Function, Node, Operator};
use crate::error::{ParseError, suggest};
use crate::number::Number;
use crate::path::Path;
use crate::scope::Name;

/// Functions whose names cannot be used for variables.
pub(super) const FUNCTIONS: [&str; 7] = ["header", "json", "jsonpath", "count", "base64", "cookie", "regex"];
/// Other reserved words, which are also suggested for a misspelled name.
pub(super) const NAMES: [&str; 10] = [
    "status", "body", "size", "duration", "id", "n", "row", "env", "contains", "matches",
];

/// Functions whose names may also be used for variables. `pick` gets its real seed when the check is bound.
const UNRESERVED_FUNCTIONS: [(&str, Function); 5] = [
    ("pick", Function::Pick(0)),
    ("all", Function::All),
    ("optional", Function::Optional),
    ("urldecode", Function::UrlDecode),
    ("htmldecode", Function::HtmlDecode),
];

type Parsed = Result<Node<Name>, ParseError>;

fn invalid(span: Span, message: impl Into<String>, help: impl Into<String>) -> ParseError {
    ParseError::new(span.start, span.end, message, help)
}

pub(super) fn parse(text: &str) -> Parsed {
    let example_for_errors = "status == 200";
    let root = tally_condition::parse(text, example_for_errors).map_err(|error| {
        let span = error.span.unwrap_or(Span::new(0, text.len()));
        invalid(span, error.message, error.help.unwrap_or_default())
    })?;
    parse_node(&root)
}

fn parse_node(expr: &Expr<'_>) -> Parsed {
    let boxed = |expr| parse_node(expr).map(Box::new);
    let compare = |left, operator, right| {
        Ok(Node::Compare {
            left: boxed(left)?,
            operator,
            right: boxed(right)?,
        })
    };
    match &expr.kind {
        Kind::Any(items) => join_all(items, Node::Or),
        Kind::All(items) => join_all(items, Node::And),
        Kind::Not(inner) => Ok(Node::Not(boxed(inner)?)),
        Kind::Compare(left, comparator, right) => compare(left, operator(*comparator), right),
        Kind::Contains(left, right) => compare(left, Operator::Contains, right),
        Kind::Matches(left, right) => Ok(Node::Matches {
            left: boxed(left)?,
            pattern: parse_pattern(right, "matches")?,
        }),
        Kind::Call(name, argument) => parse_call(name, expr.head, argument),
        Kind::Name(word) => parse_name(word, expr.span),
        Kind::Text(text) => Ok(Node::Text(text.clone())),
        Kind::Number(text) => parse_number(text, expr.span),
        Kind::Negative(inner) if let Kind::Number(text) = inner.kind => {
            parse_number(&format!("-{text}"), expr.span)
        }
        // Responses are compared exactly, with numbers of any length; arithmetic would round them.
        Kind::Negative(_) | Kind::Arithmetic(..) => Err(invalid(
            expr.head,
            "a check cannot calculate",
            "compare with a constant, or with a column that holds the result",
        )),
    }
}

const fn operator(comparator: Comparator) -> Operator {
    match comparator {
        Comparator::Equal => Operator::Equal,
        Comparator::NotEqual => Operator::Unequal,
        Comparator::Less => Operator::Less,
        Comparator::AtMost => Operator::AtMost,
        Comparator::Greater => Operator::More,
        Comparator::AtLeast => Operator::AtLeast,
    }
}

/// Joins `items`, of which there is at least one, from the left: `a && b && c` becomes `(a && b) && c`.
fn join_all(items: &[Expr<'_>], join: fn(Box<Node<Name>>, Box<Node<Name>>) -> Node<Name>) -> Parsed {
    let append = |left, right| Ok(join(Box::new(left), Box::new(parse_node(right)?)));
    items[1..].iter().try_fold(parse_node(&items[0])?, append)
}

fn parse_number(text: &str, span: Span) -> Parsed {
    let has_unit = text.contains(|c: char| !c.is_ascii_digit() && c != '.' && c != '-');
    let node = if has_unit {
        let size = || {
            Some(Node::Number(Number::parse(
                &tally_condition::size(text)?.to_string(),
            )?))
        };
        tally_condition::duration(text).map(Node::Duration).or_else(size)
    } else {
        Number::parse(text).map(Node::Number)
    };
    let help = match Quantity::parse(text.trim_start_matches('-')) {
        Some(Quantity::Time(_) | Quantity::Bytes(_)) => "durations and sizes are not negative",
        _ => "write `201`, `250ms` or `64KiB`, or a string in quotes",
    };
    node.ok_or_else(|| invalid(span, format!("`{text}` is not a number"), help))
}

fn parse_name(word: &str, Span { start, end }: Span) -> Parsed {
    Ok(match word {
        "status" => Node::Status,
        "body" => Node::Body,
        "size" => Node::Size,
        "duration" => Node::ResponseTime,
        "response.url" => Node::Url,
        _ if let (variable, Some(path)) = Name::split_field(word) => {
            if is_keyword(variable) {
                return Err(ParseError::new(
                    start,
                    end,
                    format!("`{variable}` has no fields"),
                    "write `json('$.key')`, or `size` for the length of the body",
                ));
            }
            Node::Apply(
                Function::Field(path.to_owned()),
                Box::new(parse_name(variable, Span::new(start, start + variable.len()))?),
            )
        }
        "true" => Node::Flag(true),
        "false" => Node::Flag(false),
        "null" => Node::Null,
        _ if FUNCTIONS.contains(&word) => {
            return Err(ParseError::new(
                start,
                end,
                format!("`{word}` is a function"),
                format!("write `{word}('...')`"),
            ));
        }
        _ => match Name::parse(word, start)? {
            Name::Generated(_) => {
                let help = format!(
                    "give it a name, and use that in the request and here: `set.sent = \"{{{{ {word} }}}}\"`"
                );
                return Err(ParseError::new(
                    start,
                    end,
                    format!("`{word}` is a new value wherever it appears"),
                    help,
                ));
            }
            name => Node::Name { name, start, end },
        },
    })
}

/// Whether `word` has a meaning of its own in a condition.
pub(super) fn is_keyword(word: &str) -> bool {
    NAMES.contains(&word)
        || FUNCTIONS.contains(&word)
        || ["true", "false", "null", "and", "or", "not"].contains(&word)
}

fn parse_call(function: &str, span: Span, argument: &Expr<'_>) -> Parsed {
    Ok(match (function, &argument.kind) {
        ("header", _) => {
            Node::Header(string_argument(argument, "header", "header('content-type')")?.to_owned())
        }
        ("json" | "jsonpath", _) => Node::Json(parse_path(argument)?),
        // `count(json('$.a'))` means the same as `count('$.a')`.
        ("count", Kind::Call("json" | "jsonpath", inner)) => Node::Count(parse_path(inner)?),
        ("count", Kind::Call(..) | Kind::Name(_)) => {
            Node::Apply(Function::Count, Box::new(parse_node(argument)?))
        }
        ("count", _) => Node::Count(parse_path(argument)?),
        ("regex", _) => Node::Regex(parse_pattern(argument, "regex")?),
        ("cookie", _) => Node::Name {
            name: Name::Cookie(string_argument(argument, "cookie", "cookie('session')")?.to_owned()),
            start: span.start,
            end: span.end,
        },
        ("base64", _) => Node::Base64(Box::new(parse_node(argument)?)),
        _ if let Some((_, known)) = UNRESERVED_FUNCTIONS
            .into_iter()
            .find(|(name, _)| *name == function) =>
        {
            if matches!(argument.kind, Kind::Text(_)) {
                return Err(invalid(
                    argument.span,
                    format!("`{function}` needs a value, not a string"),
                    format!("write `{function}(json('$.items'))`"),
                ));
            }
            Node::Apply(known, Box::new(parse_node(argument)?))
        }
        _ => {
            return Err(invalid(
                span,
                format!("unknown function `{function}`"),
                suggest(
                    function,
                    &[&FUNCTIONS[..], &UNRESERVED_FUNCTIONS.map(|(name, _)| name)].concat(),
                    "",
                ),
            ));
        }
    })
}

fn string_argument<'a>(expr: &'a Expr<'_>, function: &str, example: &str) -> Result<&'a str, ParseError> {
    match &expr.kind {
        Kind::Text(text) => Ok(text),
        _ => Err(invalid(
            expr.span,
            format!("`{function}` needs a string"),
            format!("write {example}"),
        )),
    }
}

/// An error if `expr` has a placeholder. `what` is a path or a pattern: it is compiled once, so it cannot vary by request.
fn placeholder_error(expr: &Expr<'_>, what: &str, example: &str) -> Option<ParseError> {
    let has_placeholder =
        matches!(&expr.kind, Kind::Text(text) if text.contains("{{") && text.contains("}}"));
    has_placeholder.then(|| {
        invalid(
            expr.span,
            format!("{what} cannot have a placeholder"),
            format!("compare its matches with the value: `{example}`"),
        )
    })
}

fn parse_path(expr: &Expr<'_>) -> Result<Path, ParseError> {
    Path::parse(string_argument(expr, "json", "json('$.key')")?).map_err(|why| {
        placeholder_error(expr, "a JSONPath", "json('$.items[*].id') contains item")
            .unwrap_or_else(|| invalid(expr.span, "invalid JSONPath", why.to_string()))
    })
}

fn parse_pattern(expr: &Expr<'_>, function: &str) -> Result<regex::Regex, ParseError> {
    crate::patterns::compile(string_argument(expr, function, "'^[0-9]+$'")?).map_err(|why| {
        placeholder_error(
            expr,
            "a regular expression",
            "all(regex('<b>(.*?)</b>')) contains row.name",
        )
        .unwrap_or_else(|| invalid(expr.span, "invalid regular expression", why.to_string()))
    })
}

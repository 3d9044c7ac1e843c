//! Reads `expr`: a shape for random expressions, or a list of expressions, each checked before anything is sent.

use serde_json::json;
use tally_base::Diagnostic;
use tally_config::{
    CustomKind, Diagnostics, Field, Flat, FromValue, Kind, Node, Reader, Table, Value, choices, keys,
};
use tally_expression::ParseError;
use tally_model::{Failure, Operation, Outcome};

use super::Expressions;
use super::operands::{Decimals, OperationWeights, ValueRange};
use super::shape::{
    FixedExpression, MAX_CHAIN, MAX_DEPTH, MAX_FANOUT, MAX_OPERANDS, MixedPart, Shape, Terms,
};

const MAX_LISTED_EXPRESSIONS: usize = 10_000;
/// The largest weight of an operation or of a part.
const MAX_WEIGHT: i64 = 1_000_000;

choices! {
    enum ShapeKind {
        /// A single operation.
        Flat = "flat",
        /// Nested parentheses, so many operations can run in parallel.
        Tree = "tree",
        /// Each operation depends on the previous one, so none can run in parallel.
        Chained = "chained",
        /// One of several `parts`, drawn by weight.
        Mixed = "mixed",
    }
}

keys! {
    struct ShapeKeys in "`expr`" {
        /// The shape: a single operation, a tree, a chain of dependent operations, or a mix of these.
        kind: Option<ShapeKind>, required;
        /// The keys of all shapes but a mix.
        parameters: Flat<Parameters>;
        /// mixed: the shapes and their weights.
        parts: Vec<Table<PartKeys>>;
    }

    struct PartKeys in "`parts` of a mixed `expr`" {
        /// How often this part is drawn, relative to the others.
        weight: u32 = Kind::integer(1, MAX_WEIGHT), default 1;
        /// The shape of this part, which cannot be a mix itself.
        // The first three words are all but `mixed`.
        kind: Option<ShapeKind> = Kind::choice(ShapeKind::KIND.words().split_at(3).0), required;
        /// Its other keys.
        parameters: Flat<Parameters>;
    }

    struct Parameters in "a shape" {
        /// The operations: a list, `["+", "/"]`, or weights, `{ "+" = 3, "/" = 1 }`. Default: all four.
        ops: Option<OperationWeights>;
        /// The range of the operands, inclusive.
        values: ValueRange, default "1..99";
        /// The maximum number of decimal places of an operand.
        decimals: u8 = Kind::integer(0, Decimals::MAX as i64), default 0;
        /// tree: the number of levels of parentheses.
        depth: Option<u32> = Kind::integer(1, MAX_DEPTH as i64);
        /// tree: the number of operands in a pair of parentheses.
        fanout: u32 = Kind::integer(2, MAX_FANOUT as i64), default 2;
        /// tree: the fraction of operands that are parenthesized expressions.
        dependent: f64 = Kind::number(0.0, 1.0), default 1;
        /// chained: the number of operations.
        length: Option<u32> = Kind::integer(1, MAX_CHAIN as i64);
    }

    struct Listed in "an expression of a list" {
        /// The expression to send.
        text: Option<(String, Node)>, required;
        /// The expected answer: a number, a fraction, `error:NAME`, or `text:` and the output of a function.
        answer: Option<String>;
    }
}

/// The kind of `expr`.
pub(crate) const KIND: Kind = Kind::Custom(&CustomKind {
    example: "{ kind = \"flat\" }",
    words: &[],
    tables: &[ShapeKeys::SECTION, Listed::SECTION],
    schema: |tables| {
        let (shape_schema, listed_schema) = (&tables[0], &tables[1]);
        let list = json!({ "type": "array", "minItems": 1, "items": { "oneOf": [{ "type": "string" }, listed_schema] } });
        json!({ "oneOf": [shape_schema, list] })
    },
});

impl FromValue for Expressions {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let shape = match &field.node.value {
            Value::Table(_) => {
                let Table { keys, reader } = Table::<ShapeKeys>::from_value(field, diagnostics)?;
                read_shape(keys.kind?, &keys.parameters.0, &keys.parts, &reader, diagnostics)?
            }
            Value::Array(items) if (1..=MAX_LISTED_EXPRESSIONS).contains(&items.len()) => {
                let list = items
                    .iter()
                    .filter_map(|item| read_listed_expression(&field.element(item), diagnostics));
                Shape::Fixed { list: list.collect() }
            }
            Value::Array(items) => {
                let message = format!("the list has {} expressions", items.len());
                diagnostics
                    .at(&field.node.place, "F0205", message)
                    .label("out of bounds")
                    .help(format!("write 1 to {MAX_LISTED_EXPRESSIONS}"));
                return None;
            }
            _ => {
                return field.node.wrong_type(
                    "`expr` is `{ kind = \"flat\" }` or a list of expressions",
                    diagnostics,
                );
            }
        };
        Some(Self { shape })
    }
}

fn read_shape(
    kind: ShapeKind,
    keys: &Parameters,
    parts: &[Table<PartKeys>],
    table: &Reader,
    diagnostics: &mut Diagnostics,
) -> Option<Shape> {
    let context = format!("for `kind = \"{}\"`", kind.name());
    // Each row has a shape, the keys that only it takes, and an example value for the first key, which is required.
    let keys_by_shape: [(ShapeKind, &[&str], &str); 3] = [
        (ShapeKind::Tree, &["depth", "fanout", "dependent"], "3"),
        (ShapeKind::Chained, &["length"], "3"),
        (ShapeKind::Mixed, &["parts"], "[{ kind = \"flat\" }]"),
    ];
    for (owner, names, example) in keys_by_shape {
        if owner != kind {
            let help = format!("remove it, or write `kind = \"{}\"`", owner.name());
            table.no_effect(names, &context, &help, diagnostics);
        } else if !table.has(names[0]) {
            let help = format!("add `{} = {example}`", names[0]);
            table.report_incomplete(format!("`{}` is missing {context}", names[0]), help, diagnostics);
        }
    }

    let terms = Terms {
        operations: keys.ops.unwrap_or(Terms::default().operations),
        values: keys.values,
        decimals: Decimals(keys.decimals),
    };
    let shape = match kind {
        ShapeKind::Flat => Shape::Flat { terms },
        ShapeKind::Tree => Shape::Tree {
            depth: keys.depth?,
            fanout: keys.fanout,
            dependent: (keys.dependent * 1_000_000.0).round() as u32,
            terms,
        },
        ShapeKind::Chained => Shape::Chained {
            length: keys.length?,
            terms,
        },
        ShapeKind::Mixed => read_mixed_shape(parts, table, diagnostics)?,
    };

    if shape.max_operands() > MAX_OPERANDS {
        diagnostics
            .at(
                &table.place,
                "F0451",
                format!("this tree can have {} operands", shape.max_operands()),
            )
            .label("too large")
            .help(format!(
                "fanout to the power of depth is at most {MAX_OPERANDS}: lower one of them"
            ));
        return None;
    }
    Some(shape)
}

fn read_mixed_shape(
    parts: &[Table<PartKeys>],
    table: &Reader,
    diagnostics: &mut Diagnostics,
) -> Option<Shape> {
    let help = "write it in each of the `parts`";
    table.no_effect(
        &["ops", "values", "decimals"],
        "for `kind = \"mixed\"`",
        help,
        diagnostics,
    );
    let parts = parts.iter().filter_map(|Table { keys, reader }| {
        let shape = read_shape(keys.kind?, &keys.parameters.0, &[], reader, diagnostics)?;
        Some(MixedPart {
            weight: keys.weight,
            shape,
        })
    });
    let parts: Vec<MixedPart> = parts.collect();
    if parts.is_empty() && table.has("parts") {
        table
            .invalid("parts", "F0205", "a mix has at least one part", diagnostics)
            .label("nothing to draw")
            .help("write `parts = [{ kind = \"flat\" }]`");
    }
    (!parts.is_empty()).then_some(Shape::Mixed { parts })
}

impl FromValue for ValueRange {
    const KIND: Kind = Kind::Custom(&CustomKind {
        example: "\"1..99\"",
        words: &[],
        tables: &[],
        schema: |_| json!({ "type": "string", "pattern": "^-?[0-9]+ *\\.\\. *-?[0-9]+$" }),
    });

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let help = "write the smallest and the largest, at most nine digits each: `-999..999`";
        field.quantity(parse_range, "a range of integers", help, diagnostics)
    }
}

/// Parses `-999..999`.
fn parse_range(text: &str) -> Option<ValueRange> {
    let (min, max) = text.split_once("..")?;
    let (min, max) = (min.trim().parse().ok()?, max.trim().parse().ok()?);
    let allowed = -ValueRange::MAX..=ValueRange::MAX;
    (min <= max && allowed.contains(&min) && allowed.contains(&max)).then_some(ValueRange { min, max })
}

/// `["+", "-"]` or `{ "+" = 3 }`.
impl FromValue for OperationWeights {
    const KIND: Kind = Kind::Custom(&CustomKind {
        example: "[\"+\", \"-\"]",
        words: &[],
        tables: &[],
        schema: |_| {
            let names = json!({ "enum": ["add", "sub", "mul", "div", "+", "-", "*", "/"] });
            json!({ "oneOf": [
                { "type": "array", "minItems": 1, "items": names },
                { "type": "object", "propertyNames": names, "additionalProperties": { "type": "integer", "minimum": 0 } },
            ] })
        },
    });

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let diagnostics_before = diagnostics.count();
        let mut weights = [None; 4];
        match &field.node.value {
            Value::Array(items) => {
                for item in items {
                    let help = "an operation is one of \"+\", \"-\", \"*\", \"/\"";
                    let text = item.text().or_else(|| item.wrong_type(help, diagnostics));
                    if let Some(operation) =
                        text.and_then(|text| read_operation(text, &item.place, diagnostics))
                    {
                        weights[operation.index()] = Some(1);
                    }
                }
            }
            Value::Table(entries) => {
                for entry in entries {
                    let Some(operation) = read_operation(&entry.key, &entry.key_place, diagnostics) else {
                        continue;
                    };
                    let weight = Field {
                        name: &entry.key,
                        kind: Kind::integer(0, MAX_WEIGHT),
                        ..field.element(&entry.node)
                    };
                    let weight = u32::from_value(&weight, diagnostics).unwrap_or_default();
                    if weights[operation.index()].replace(weight).is_some() {
                        diagnostics
                            .at(
                                &entry.key_place,
                                "F0205",
                                format!("`{operation}` has two weights"),
                            )
                            .label("given before")
                            .help("write its symbol or its name, not both");
                    }
                }
            }
            _ => {
                return field
                    .node
                    .wrong_type("`ops` is a list of operations or a table of weights", diagnostics);
            }
        }

        let weights = weights.map(Option::unwrap_or_default);
        if diagnostics.count() == diagnostics_before && weights == [0; 4] {
            diagnostics
                .at(&field.node.place, "F0205", "there is no operation to draw")
                .label("empty")
                .help("write at least one, `ops = [\"+\"]`");
        }
        (diagnostics.count() == diagnostics_before).then_some(Self(weights))
    }
}

fn read_operation(
    text: &str,
    place: &tally_config::Place,
    diagnostics: &mut Diagnostics,
) -> Option<Operation> {
    Operation::from_symbol_or_name(text).or_else(|| {
        diagnostics
            .at(
                place,
                "F0206",
                format!("`{}` is not an operation", text.escape_debug()),
            )
            .label("unknown")
            .help("operations are `+`, `-`, `*` and `/`, or `add`, `sub`, `mul` and `div`");
        None
    })
}

/// One expression of a list.
fn read_listed_expression(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<FixedExpression> {
    let node = field.node;
    if let Some(text) = node.text() {
        check_expression(node, text, None, diagnostics);
        return Some(FixedExpression {
            text: text.to_owned(),
            answer: None,
        });
    }
    if !matches!(node.value, Value::Table(_)) {
        return node.wrong_type(
            "an expression is a string or `{ text = \"1+1\", answer = \"2\" }`",
            diagnostics,
        );
    }
    let Table { keys, reader } = Table::<Listed>::from_value(field, diagnostics)?;
    let answer = match keys.answer {
        Some(answer) => Some(read_answer(&answer, &reader, diagnostics)?),
        None => None,
    };
    let (text, node) = keys.text?;
    let actual = check_expression(&node, &text, answer.as_ref(), diagnostics);
    if let Some(actual) = actual
        && let Some(stated) = &answer
        && *stated != actual
    {
        reader
            .invalid(
                "answer",
                "F0450",
                "the expression does not have this answer",
                diagnostics,
            )
            .label(format!("it is {actual}"))
            .help(format!(
                "write `answer = \"{actual}\"`, or remove it: the checker computes it"
            ));
    }
    Some(FixedExpression { text, answer })
}

/// A number in any form the language has, `error:NAME` or `text:OUTPUT`.
fn read_answer(text: &str, reader: &Reader, diagnostics: &mut Diagnostics) -> Option<Outcome> {
    let outcome = match text.split_once(':') {
        Some(("error", name)) => Failure::from_name(name).map(Outcome::Error),
        Some(("text", output)) => Some(tally_expression::outcome_of_result(output)),
        _ => tally_expression::parse(text)
            .ok()
            .map(|expression| expression.evaluate()),
    };
    if outcome.is_none() {
        let names: Vec<&str> = Failure::ALL
            .iter()
            .filter(|failure| failure.is_deterministic() && !failure.needs_a_call())
            .map(|failure| failure.name())
            .collect();
        diagnostics
            .at(
                &reader.place_of("answer"),
                "F0450",
                format!("`{}` is not an answer", text.escape_debug()),
            )
            .label("neither a number nor an error")
            .help(format!(
                "write a number, a fraction such as `1/3`, `text:` and a function's output, or `error:` and one of {}",
                names.join(", ")
            ));
    }
    outcome
}

/// Reports an error in an expression, unless it is the expected answer. Returns the answer, unless a function decides it.
fn check_expression(
    node: &Node,
    text: &str,
    answer: Option<&Outcome>,
    diagnostics: &mut Diagnostics,
) -> Option<Outcome> {
    let is_expected = |failure| answer == Some(&Outcome::Error(failure));
    let found: Vec<Diagnostic> = match tally_expression::parse(text) {
        Err(ParseError { failure, .. }) if is_expected(failure) => return None,
        // Plain arithmetic has no calls. If the text is valid with calls, there is no error and no known answer.
        Err(_) => {
            let error_with_calls = tally_expression::parse_with_calls(text).err()?;
            error_with_calls.diagnostics
        }
        Ok(expression) => match tally_expression::lint(&expression) {
            lints if lints.is_empty() || is_expected(Failure::DivByZero) => {
                return Some(expression.evaluate());
            }
            lints => lints,
        },
    };
    for mut diagnostic in found {
        if diagnostic.code == tally_expression::code::ZERO_DIVISOR {
            diagnostic = diagnostic
                .help("if it is intended, write `{ text = \"...\", answer = \"error:div_by_zero\" }`");
        }
        node.report(diagnostic, diagnostics);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_inclusive_ordered_and_bounded() {
        assert_eq!(parse_range("-9..9"), Some(ValueRange { min: -9, max: 9 }));
        for text in [
            "",
            "..",
            "1",
            "9..1",
            "1..2..3",
            "1..9999999999",
            "-9223372036854775808..0",
        ] {
            assert_eq!(parse_range(text), None, "{text}");
        }
    }
}

//! Reads `expr`: a shape for random expressions, or a list of expressions, each checked before anything is sent.

use tally_base::Diagnostic;
use tally_expression::ParseError;
use tally_model::{Failure, Outcome};
use tally_workloads::{Decimals, FixedExpression, MAX_OPERANDS, MixedPart, Shape, Terms};

use crate::diagnose::Diagnostics;
use crate::read::reader::wrong_type;
use crate::read::{Node, Reader, Value};
use crate::section::Kind;

/// The longest list.
const MAX_LIST: usize = 10_000;

/// Reads the key `expr` of a load.
pub(crate) fn read(load: &Reader<'_>, kind: &Kind, diagnostics: &mut Diagnostics) -> Option<Shape> {
    let Kind::Expressions {
        shape: section,
        fixed,
    } = kind
    else {
        return None;
    };
    let node = load.node("expr")?;
    match &node.value {
        Value::Table(_) => shape(&Reader::of(section, node, diagnostics)?, diagnostics),
        Value::Array(items) if (1..=MAX_LIST).contains(&items.len()) => {
            let list = items
                .iter()
                .filter_map(|item| entry(item, fixed, diagnostics))
                .collect();
            Some(Shape::Fixed { list })
        }
        Value::Array(items) => {
            diagnostics
                .at(
                    &node.place,
                    "F0205",
                    format!("the list has {} expressions", items.len()),
                )
                .label("out of bounds")
                .help(format!("write 1 to {MAX_LIST}"));
            None
        }
        other => {
            wrong_type(
                node,
                other,
                "`expr` is `{ kind = \"flat\" }` or a list of expressions",
                diagnostics,
            );
            None
        }
    }
}

fn shape(reader: &Reader<'_>, diagnostics: &mut Diagnostics) -> Option<Shape> {
    let kind = reader.choice("kind", diagnostics);
    let terms = terms(reader, diagnostics);
    // All keys are read for every kind, so that wrong values are reported together with a wrong kind.
    let depth = reader.integer("depth", diagnostics);
    let fanout = reader.integer("fanout", diagnostics);
    let dependent = reader.number("dependent", diagnostics);
    let length = reader.integer("length", diagnostics);
    let kind = kind?;
    only_for(reader, kind, diagnostics);
    let shape = match kind {
        "flat" => Shape::Flat { terms },
        "tree" => Shape::Tree {
            depth: depth.or_else(|| needed(reader, "depth", kind, diagnostics))? as u32,
            fanout: fanout.unwrap_or(2) as u32,
            dependent: (dependent.unwrap_or(1.0) * 1_000_000.0).round() as u32,
            terms,
        },
        "chained" => Shape::Chained {
            length: length.or_else(|| needed(reader, "length", kind, diagnostics))? as u32,
            terms,
        },
        _ => mixed(reader, diagnostics)?,
    };
    if shape.most_operands() > MAX_OPERANDS {
        diagnostics
            .at(
                &reader.place,
                "F0451",
                format!("such a tree can have {} operands", shape.most_operands()),
            )
            .label("too large")
            .help(format!(
                "fanout to the power of depth is at most {MAX_OPERANDS}: lower one of them"
            ));
        return None;
    }
    Some(shape)
}

fn terms(reader: &Reader<'_>, diagnostics: &mut Diagnostics) -> Terms {
    let base = Terms::default();
    Terms {
        operations: reader.operations("ops", diagnostics).unwrap_or(base.operations),
        values: reader.range("values", diagnostics).unwrap_or(base.values),
        decimals: reader
            .integer("decimals", diagnostics)
            .map_or(base.decimals, |n| Decimals(n as u8)),
    }
}

fn mixed(reader: &Reader<'_>, diagnostics: &mut Diagnostics) -> Option<Shape> {
    let parts: Vec<MixedPart> = reader
        .tables("parts", diagnostics)
        .iter()
        .filter_map(|part| {
            let weight = part.integer("weight", diagnostics).unwrap_or(1) as u32;
            shape(part, diagnostics).map(|shape| MixedPart { weight, shape })
        })
        .collect();
    if !reader.has("parts") {
        return needed(reader, "parts", "mixed", diagnostics).map(|_| Shape::Mixed { parts });
    }
    if parts.is_empty() {
        diagnostics
            .at(&reader.place_of("parts"), "F0205", "a mix has at least one part")
            .label("nothing to draw")
            .help("write `parts = [{ kind = \"flat\" }]`");
        return None;
    }
    Some(Shape::Mixed { parts })
}

/// Reports that this kind needs a key; always returns none.
fn needed(reader: &Reader<'_>, key: &str, kind: &str, diagnostics: &mut Diagnostics) -> Option<i64> {
    if !reader.has(key) {
        let example = if key == "parts" {
            "[{ kind = \"flat\" }]"
        } else {
            "3"
        };
        diagnostics
            .at(
                &reader.place,
                "F0202",
                format!("`{key}` is missing for `kind = \"{kind}\"`"),
            )
            .label("in this table")
            .help(format!("add `{key} = {example}`"));
    }
    None
}

/// Reports keys of other kinds.
fn only_for(reader: &Reader<'_>, kind: &str, diagnostics: &mut Diagnostics) {
    let owned: &[(&str, &[&str])] = &[
        ("tree", &["depth", "fanout", "dependent"]),
        ("chained", &["length"]),
        ("mixed", &["parts"]),
    ];
    for (owner, keys) in owned.iter().filter(|(owner, _)| *owner != kind) {
        for key in keys.iter().filter(|key| reader.has(key)) {
            diagnostics
                .at(
                    &reader.key_place(key),
                    "F0210",
                    format!("`{key}` means nothing for `kind = \"{kind}\"`"),
                )
                .label("without effect")
                .help(format!("leave it out, or write `kind = \"{owner}\"`"));
        }
    }
    for key in ["ops", "values", "decimals"]
        .iter()
        .filter(|key| kind == "mixed" && reader.has(key))
    {
        diagnostics
            .at(
                &reader.key_place(key),
                "F0210",
                format!("`{key}` means nothing for `kind = \"mixed\"`"),
            )
            .label("without effect")
            .help("write it in each of the `parts`");
    }
}

/// One expression of a list.
fn entry(
    node: &Node,
    section: &'static crate::section::Section,
    diagnostics: &mut Diagnostics,
) -> Option<FixedExpression> {
    if let Value::Text { text, .. } = &node.value {
        check(node, text, None, diagnostics);
        return Some(FixedExpression {
            text: text.clone(),
            answer: None,
        });
    }
    let Value::Table(_) = &node.value else {
        let wanted = "an expression is a text or `{ text = \"1+1\", answer = \"2\" }`";
        wrong_type(node, &node.value, wanted, diagnostics);
        return None;
    };
    let reader = Reader::of(section, node, diagnostics)?;
    let answer = match reader.text("answer", diagnostics) {
        Some(answer) => Some(read_answer(answer, &reader, diagnostics)?),
        None => None,
    };
    let text = reader.text("text", diagnostics)?;
    let actual = check(reader.node("text")?, text, answer.as_ref(), diagnostics);
    if let (Some(actual), Some(answer)) = (actual, &answer)
        && actual != *answer
    {
        diagnostics
            .at(
                &reader.place_of("answer"),
                "F0450",
                "this can never be the answer",
            )
            .label(format!("it is {actual}"))
            .help(format!(
                "write `answer = \"{actual}\"`, or leave it out: the checker computes it"
            ));
    }
    Some(FixedExpression {
        text: text.to_owned(),
        answer,
    })
}

/// A number in any form the language has, or `error:NAME`.
fn read_answer(text: &str, reader: &Reader<'_>, diagnostics: &mut Diagnostics) -> Option<Outcome> {
    let outcome = match text.strip_prefix("error:") {
        Some(name) => Failure::from_name(name).map(Outcome::Error),
        None => tally_expression::parse(text)
            .ok()
            .map(|expression| expression.evaluate()),
    };
    if outcome.is_none() {
        let names: Vec<&str> = Failure::ALL
            .iter()
            .filter(|f| f.is_deterministic())
            .map(|f| f.name())
            .collect();
        diagnostics
            .at(
                &reader.place_of("answer"),
                "F0450",
                format!("`{}` is not an answer", text.escape_debug()),
            )
            .label("neither a number nor an error")
            .help(format!(
                "write a number, a fraction such as `1/3`, or `error:` and one of {}",
                names.join(", ")
            ));
    }
    outcome
}

/// Reports an error in an expression, unless it is the expected answer. Returns the answer.
fn check(
    node: &Node,
    text: &str,
    answer: Option<&Outcome>,
    diagnostics: &mut Diagnostics,
) -> Option<Outcome> {
    let expected = |failure| answer == Some(&Outcome::Error(failure));
    match tally_expression::parse(text) {
        Err(ParseError { failure, .. }) if expected(failure) => None,
        Err(ParseError {
            diagnostics: found, ..
        }) => {
            for diagnostic in found {
                relocate(node, diagnostic, diagnostics);
            }
            None
        }
        Ok(expression) => {
            let lints = tally_expression::lint(&expression);
            if !lints.is_empty() && !expected(Failure::DivByZero) {
                for diagnostic in lints {
                    relocate(node, diagnostic, diagnostics);
                }
                return None;
            }
            Some(expression.evaluate())
        }
    }
}

/// Turns a diagnostic about an expression into one about the file.
fn relocate(node: &Node, diagnostic: Diagnostic, diagnostics: &mut Diagnostics) {
    let place = diagnostic
        .span
        .map_or_else(|| node.place.clone(), |span| node.inside(span.start, span.end));
    let mut draft = diagnostics.at(&place, &diagnostic.code, diagnostic.message);
    if let Some(label) = diagnostic.label {
        draft = draft.label(label);
    }
    if diagnostic.code == tally_expression::code::ZERO_DIVISOR {
        draft.help("if it is intended, write `{ text = \"...\", answer = \"error:div_by_zero\" }`");
    } else if let Some(help) = diagnostic.help {
        draft.help(help);
    }
}

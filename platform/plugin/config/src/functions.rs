//! The functions of an experiment: their modules in `[platform]`, and the expressions that call them.

use std::path::PathBuf;

use tally_config::{Diagnostics, Experiment, Field, FromValue, Load, Reader};
use tally_expression::{Expression, code};
use tally_model::function::{NAME_RULE, is_name};
use tally_model::{Failure, Outcome};

use crate::experiment::PlatformExperiment as _;
use crate::expr::{FixedExpression, Shape, shape_of};

/// The function that needs no module. It returns its input.
pub const ECHO: &str = "echo";

/// An entry of `functions`.
pub(crate) struct Declared {
    pub(crate) name: String,
    pub(crate) module: PathBuf,
}

impl FromValue for Declared {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        if !is_name(field.name) {
            let message = format!("`{}` is not a valid function name", field.name.escape_debug());
            diagnostics
                .at(&field.node.place, "F0301", message)
                .label("its name")
                .help(NAME_RULE);
            return None;
        }
        Some(Self {
            name: field.name.to_owned(),
            module: field.text(diagnostics)?.into(),
        })
    }
}

/// An expression of a load that calls a function.
#[derive(Debug)]
pub struct CallingExpression {
    /// As it is sent.
    pub text: String,
    /// The same, parsed.
    pub expression: Expression,
    /// The answer that the file states.
    pub answer: Option<Outcome>,
}

/// The expressions of all loads that call functions.
pub fn calling_expressions(experiment: &Experiment) -> Vec<CallingExpression> {
    experiment.loads.iter().flat_map(of_load).collect()
}

fn of_load(load: &Load) -> Vec<CallingExpression> {
    let Shape::Fixed { list } = shape_of(&load.extension) else {
        return Vec::new();
    };

    let mut calling = Vec::new();
    for FixedExpression { text, answer } in list {
        // The gateway refuses an unknown function as a syntax error, and a file may test that.
        if answer != Some(Outcome::Error(Failure::Syntax))
            && let Some(expression) = with_calls(&text)
        {
            calling.push(CallingExpression {
                text,
                expression,
                answer,
            });
        }
    }
    calling
}

/// The expression, if it is valid and calls a function.
fn with_calls(text: &str) -> Option<Expression> {
    let expression = tally_expression::parse_with_calls(text).ok()?;
    let has_calls = expression.calls().next().is_some();
    has_calls.then_some(expression)
}

/// Reports the first function that a load calls and the file does not declare.
pub(crate) fn validate(experiment: &Experiment, load: &Load, table: &Reader, diagnostics: &mut Diagnostics) {
    let calling = of_load(load);
    let mut calls = calling.iter().flat_map(|one| one.expression.calls());

    if let Some((name, _)) =
        calls.find(|(name, _)| *name != ECHO && !experiment.functions().contains_key(*name))
    {
        table
            .invalid(
                "expr",
                code::UNKNOWN_FUNCTION,
                format!("there is no function `{name}`"),
                diagnostics,
            )
            .label("called here")
            .help(format!("add `functions.{name} = \"{name}.wasm\"` to [platform]"));
    }
}

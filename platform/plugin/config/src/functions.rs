//! Finds out which functions an experiment's expressions call, and which layers they use.

use std::collections::BTreeSet;

use tally_config::{Diagnostics, Experiment, Load, Reader};
use tally_expression::{Expression, code};
use tally_model::{Failure, Layer, Operation, Outcome};

use crate::experiment::PlatformExperiment as _;
use crate::expr::{FixedExpression, Shape, shape_of};
use crate::http::http_layers;

/// The function that needs no module. It returns its input.
pub const ECHO: &str = "echo";

/// An expression of a load that calls a function.
#[derive(Debug)]
pub struct CallingExpression {
    /// The text that is sent.
    pub text: String,
    /// The parsed text.
    pub expression: Expression,
    /// The answer that the file states.
    pub answer: Option<Outcome>,
}

/// The expressions of all loads that call functions.
pub fn calling_expressions(experiment: &Experiment) -> Vec<CallingExpression> {
    experiment.loads.iter().flat_map(calling_expressions_of).collect()
}

/// Whether a load calls any function, in an expression or over HTTP.
pub fn calls_functions(experiment: &Experiment) -> bool {
    experiment.plugin_requests().is_some() || !calling_expressions(experiment).is_empty()
}

/// Whether a load calls a function that has a module, as all but the synthetic ones do.
pub fn calls_modules(experiment: &Experiment) -> bool {
    let synthetic = &experiment.platform().functions;
    experiment.plugin_requests().is_some()
        || calling_expressions(experiment)
            .iter()
            .flat_map(|calling| calling.expression.calls())
            .any(|(name, _)| !synthetic.contains_key(name))
}

/// The layers that have no sets at the start, and to which the loads may send tasks.
pub fn on_demand_layers_in_use(experiment: &Experiment) -> Vec<Layer> {
    let used = layers_in_use(experiment);
    let on_demand = experiment.platform().on_demand_layers().iter().copied();
    on_demand.filter(|layer| used.contains(layer)).collect()
}

/// The layers to which the loads may send tasks.
pub fn layers_in_use(experiment: &Experiment) -> BTreeSet<Layer> {
    let platform = experiment.platform();
    let mut used = http_layers(experiment);
    for load in &experiment.loads {
        let shape = shape_of(&load.extension);
        let Shape::Fixed { list } = &shape else {
            let operators = Operation::ALL
                .into_iter()
                .filter(|operator| shape.may_use_operator(*operator));
            used.extend(operators.map(|operator| platform.layer_of(operator)));
            continue;
        };
        for expression in list
            .iter()
            .filter_map(|listed| tally_expression::parse_with_calls(&listed.text).ok())
        {
            used.extend(
                expression
                    .calls()
                    .map(|(name, _)| platform.layer_of_function(name)),
            );
            let operations = expression.dag().tasks.into_iter().map(|task| task.operation);
            let operators = operations.filter(|operation| *operation != Operation::Call);
            used.extend(operators.map(|operator| platform.layer_of(operator)));
        }
    }
    used
}

/// The expressions that a load lists, and the answers that it states for them.
pub fn listed_texts(load: &Load) -> Vec<String> {
    let Shape::Fixed { list } = shape_of(&load.extension) else {
        return Vec::new();
    };
    list.into_iter()
        .flat_map(|FixedExpression { text, answer }| [Some(text), answer.map(String::from)])
        .flatten()
        .collect()
}

/// Warns of each load whose expressions seem to take a value from the environment. That is valid text, so it is not refused.
pub(crate) fn placeholder_warnings(experiment: &Experiment) -> Vec<String> {
    let has_placeholder = |calling: &CallingExpression| {
        let mut after_braces = calling.text.split("{{").skip(1);
        after_braces.any(|rest| rest.trim_start().starts_with("env.") && rest.contains("}}"))
    };
    let loads = experiment.loads.iter();
    loads
        .filter(|load| calling_expressions_of(load).iter().any(has_placeholder))
        .map(|load| {
            format!(
                "`expr` has no placeholders, so the load `{}` sends `{{{{ env.NAME }}}}` as it is written: give the value to the function with `env`",
                load.name
            )
        })
        .collect()
}

fn is_declared(experiment: &Experiment, name: &str) -> bool {
    name == ECHO
        || experiment.functions().contains_key(name)
        || experiment.platform().functions.contains_key(name)
}

fn calling_expressions_of(load: &Load) -> Vec<CallingExpression> {
    // Generated expressions never call functions.
    let Shape::Fixed { list } = shape_of(&load.extension) else {
        return Vec::new();
    };

    let mut calling = Vec::new();
    for FixedExpression { text, answer } in list {
        // The gateway refuses an unknown function as a syntax error, and a file may test that.
        if answer != Some(Outcome::Error(Failure::Syntax))
            && let Some(expression) = parse_if_calling(&text)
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
fn parse_if_calling(text: &str) -> Option<Expression> {
    let expression = tally_expression::parse_with_calls(text).ok()?;
    let has_calls = expression.calls().next().is_some();
    has_calls.then_some(expression)
}

/// Reports the first function that a load calls and the file does not declare, and the first that serves HTTP instead.
pub(crate) fn validate(experiment: &Experiment, load: &Load, table: &Reader, diagnostics: &mut Diagnostics) {
    let calling = calling_expressions_of(load);
    let mut calls = calling.iter().flat_map(|calling| calling.expression.calls());

    let mut names = calling
        .iter()
        .flat_map(|calling| calling.expression.calls())
        .map(|(name, _)| name);
    if let Some(name) = names.find(|name| experiment.serves_http(name)) {
        let message = format!("`{name}` is deployed for HTTP, so no expression can call it");
        table
            .invalid("expr", code::UNKNOWN_FUNCTION, message, diagnostics)
            .label("called here")
            .help(format!(
                "write `request = \"GET /fn/{name}/\"` in place of `expr`"
            ));
    }
    if let Some((name, _)) = calls.find(|(name, _)| !is_declared(experiment, name)) {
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

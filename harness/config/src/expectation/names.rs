//! Reads the names of metrics and functions, and checks that they fit together.

use tally_base::{Diagnostic, Span};
use tally_history::{Custom, DurationOf, Form, Function, Metric, other_names};

use crate::diagnose::{did_you_mean, one_of};
use crate::{MetricRef, Sample, Term};

type Parsed<T> = Result<T, Diagnostic>;

const FUNCTIONS: [&str; 11] = [
    "p50", "p90", "p95", "p99", "avg", "min", "max", "median", "rate", "count", "sum",
];

/// Reads a metric that is written without a function, such as `lost`. A metric with one value per fault or scale-up
/// stands for its maximum; other metrics with many values are refused.
pub(crate) fn bare_metric(name: &str, span: Span, metrics: &[Metric]) -> Parsed<Term> {
    let metric = metric(name, span, metrics)?;
    let function = match metric.form() {
        Form::Share | Form::Counter | Form::Number | Form::Time => Function::Value,
        Form::Times(DurationOf::Fault | DurationOf::ScaleUp) => Function::Max,
        Form::Times(DurationOf::Request) | Form::Bytes | Form::Levels | Form::Numbers => {
            return Err(Diagnostic::new("F0502", format!("`{name}` has many values"))
                .at(span)
                .label("which of them?")
                .help(format!(
                    "write `p99({name})`, `median({name})`, `avg({name})` or `max({name})`"
                )));
        }
    };
    Ok(Term::Metric(MetricRef {
        function,
        sample: Sample::One(metric),
    }))
}

/// Looks up a metric by name. The error suggests what the user probably meant.
pub(crate) fn metric(name: &str, span: Span, metrics: &[Metric]) -> Parsed<Metric> {
    if let Some(metric) = metrics.iter().find(|metric| metric.name() == name) {
        return Ok(*metric);
    }

    // A custom metric that is written without its `metric.` prefix.
    if let Some(custom) = metrics
        .iter()
        .find(|metric| metric.as_custom().is_some_and(|(bare_name, _)| bare_name == name))
    {
        return Err(Diagnostic::new("F0503", format!("unknown metric `{name}`"))
            .at(span)
            .label("no such metric")
            .help(format!("write `{}`", custom.name())));
    }
    if let Some((_, hint)) = other_names(metrics).find(|(other, _)| *other == name) {
        return Err(Diagnostic::new("F0506", format!("`{name}` is not a metric"))
            .at(span)
            .label("not measured")
            .help(hint));
    }
    if let Ok(function) = function(name, span) {
        let example_metric = match function {
            Function::Rate | Function::Count => "refused",
            _ => "latency",
        };
        return Err(Diagnostic::new("F0506", format!("`{name}` is a function"))
            .at(span)
            .label("of what?")
            .help(format!("write `{name}({example_metric})`")));
    }

    let names = metrics.iter().map(|metric| metric.name());
    let help = match did_you_mean(name, names.clone()) {
        Some(near) => format!("did you mean `{near}`? `tally explain {near}` shows what it measures"),
        None => one_of(name, names),
    };
    Err(Diagnostic::new("F0503", format!("unknown metric `{name}`"))
        .at(span)
        .label("no such metric")
        .help(help))
}

pub(crate) fn function(name: &str, span: Span) -> Parsed<Function> {
    let function = match name {
        "avg" => Function::Avg,
        "min" => Function::Min,
        "max" => Function::Max,
        "median" => Function::Median,
        "rate" => Function::Rate,
        "count" => Function::Count,
        "sum" => Function::Sum,
        _ => return percentile(name, span),
    };
    Ok(function)
}

/// Parses `p50` to `p99.99` into hundredths of a percent: `p99.9` is 9,990.
fn percentile(name: &str, span: Span) -> Parsed<Function> {
    let digits = name
        .strip_prefix('p')
        .filter(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    let Some(digits) = digits else {
        return Err(Diagnostic::new("F0509", format!("unknown function `{name}`"))
            .at(span)
            .label("no such function")
            .help(one_of(name, FUNCTIONS)));
    };
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let is_well_formed =
        digits.bytes().all(|b| b.is_ascii_digit() || b == b'.') && fraction.len() <= 2 && whole.len() <= 3;
    // The fraction is padded to two digits: "99" and "9" give "9990".
    let hundredths = format!("{whole}{fraction:0<2}").parse::<u32>().ok();
    match hundredths.filter(|value| is_well_formed && (5_000..=9_999).contains(value)) {
        Some(value) => Ok(Function::Percentile(value as u16)),
        None => Err(Diagnostic::new(
            "F0505",
            format!("`{name}` is not a percentile that can be asked for"),
        )
        .at(span)
        .label("out of range")
        .help("percentiles are p50 to p99.99; for the ends write `min` and `max`")),
    }
}

/// True for a metric with a single value.
fn has_single_value(metric: Metric) -> bool {
    matches!(
        metric.form(),
        Form::Share | Form::Counter | Form::Number | Form::Time
    )
}

/// Checks that the function can be applied to its argument: `rate(refused)` is valid, `rate(latency)` is not.
pub(crate) fn check_function_applies(metric: MetricRef, span: Span) -> Parsed<()> {
    let mismatch = |message: String, help: String| {
        Err(Diagnostic::new("F0502", message)
            .at(span)
            .label("does not go together")
            .help(help))
    };

    match (metric.function, metric.sample) {
        (Function::Sum | Function::Rate, Sample::One(argument))
            if matches!(argument.as_custom(), Some((_, Custom::Scraped))) =>
        {
            let name = argument.name();
            mismatch(
                format!("`{metric}` would depend on how often it is scraped"),
                format!("write `max({name})` or `avg({name})`; for a counter, scrape `rate(SERIES)`"),
            )
        }
        (_, Sample::One(argument)) if argument.as_custom().is_some() => Ok(()),
        (Function::Sum, _) => mismatch(
            "only a custom metric has a sum".to_owned(),
            "write `sum(metric.NAME)`".to_owned(),
        ),
        (Function::Rate | Function::Count, Sample::One(argument)) if argument.form() != Form::Counter => {
            let text = format!("`{metric}` would count something that is not a counter");
            mismatch(text, "write a counter such as `rate(refused)`".to_owned())
        }
        (Function::Rate | Function::Count, Sample::Ratio(..)) => mismatch(
            format!("`{metric}` has no meaning"),
            "write `rate(a) / rate(b)`".to_owned(),
        ),
        (Function::Rate | Function::Count | Function::Value, _) => Ok(()),
        (_, Sample::One(argument)) if has_single_value(argument) => {
            let name = argument.name();
            mismatch(
                format!("`{name}` is one number"),
                format!("write `{name}` without a function"),
            )
        }
        (_, Sample::One(_)) => Ok(()),
        (_, Sample::Ratio(left, right)) => {
            let is_per_request = |metric: Metric| metric.form() == Form::Times(DurationOf::Request);
            if left.is_divisible() && right.is_divisible() {
                return Ok(());
            }
            if is_per_request(left) && is_per_request(right) {
                let text = format!("`{metric}` is not measured");
                return Err(Diagnostic::new("F0506", text)
                    .at(span)
                    .label("request by request, only times of tasks are divided")
                    .help(format!(
                        "write `p95(dag_wait / critical_path)`, or divide the results: `p95({}) / p95({})`",
                        left.name(),
                        right.name()
                    )));
            }
            let text = "only two times of the same request can be divided here".to_owned();
            mismatch(
                text,
                "write `p95(dag_wait / critical_path)`, or divide the results: `rss / 4`".to_owned(),
            )
        }
    }
}

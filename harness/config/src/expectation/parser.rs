//! Turns the syntax tree of a condition into a [`Condition`]: resolves the names of metrics and functions, and checks
//! that the units match.

use tally_base::{Diagnostic, Span};
use tally_condition::{Expr, Kind, Quantity};
use tally_history::Metric;

use super::names::{bare_metric, check_function_applies, function, metric};
use super::{Clause, Comparison, Condition, MetricRef, Sample, Term, Unit};

const MAX_CONDITION_BYTES: usize = 1_024;
const EXAMPLE: &str = "p99(latency) < 800ms && lost == 0";

type Parsed<T> = Result<T, Diagnostic>;

/// Reads a condition such as `p99(latency) < 800ms && lost == 0`.
///
/// # Errors
///
/// A syntax error, or one problem per comparison, each with its place in `text`: `F0501` to `F0509`.
pub fn parse_condition(text: &str, metrics: &[Metric]) -> Result<Condition, Vec<Diagnostic>> {
    if text.len() > MAX_CONDITION_BYTES {
        let message = format!("a condition has at most {MAX_CONDITION_BYTES} bytes");
        return Err(vec![
            Diagnostic::new("F0501", message).help("write several expectations"),
        ]);
    }
    let root = tally_condition::parse(text, EXAMPLE).map_err(|diagnostic| vec![diagnostic])?;
    let mut diagnostics = Vec::new();
    let condition = condition(&root, false, metrics, &mut diagnostics);
    if diagnostics.is_empty() {
        Ok(condition)
    } else {
        Err(diagnostics)
    }
}

/// Converts `expr`, or its opposite if `negated`.
///
/// A negation moves down to the comparisons (De Morgan), so that a failure can name the limit that was missed.
fn condition(
    expr: &Expr<'_>,
    negated: bool,
    metrics: &[Metric],
    diagnostics: &mut Vec<Diagnostic>,
) -> Condition {
    let clauses = match &expr.kind {
        Kind::Not(inner) => return condition(inner, !negated, metrics, diagnostics),
        Kind::All(items) | Kind::Any(items) => {
            let parts = items
                .iter()
                .map(|item| condition(item, negated, metrics, diagnostics));
            // Both `a || b` and `!(a && b)` are lists of alternatives.
            let is_and = matches!(expr.kind, Kind::All(_));
            let are_alternatives = if negated { is_and } else { !is_and };
            if are_alternatives {
                vec![Clause::Any { any: parts.collect() }]
            } else {
                parts.flat_map(|part| part.clauses).collect()
            }
        }
        _ => match comparison(expr, negated, metrics) {
            Ok(parsed) => vec![Clause::Compare(parsed)],
            Err(diagnostic) => {
                diagnostics.push(diagnostic);
                Vec::new()
            }
        },
    };
    Condition { clauses }
}

fn comparison(expr: &Expr<'_>, negated: bool, metrics: &[Metric]) -> Parsed<Comparison> {
    let Kind::Compare(left_side, comparator, right_side) = &expr.kind else {
        return Err(expected("a comparison such as `<` or `==`", expr.span));
    };
    let side = |side: &Expr<'_>, other: &Expr<'_>| match (per_second(side), &other.kind) {
        (Some(value), Kind::Name("goodput")) => Ok(Term::Constant {
            value,
            unit: Unit::Number,
        }),
        _ => term(side, metrics),
    };
    let left = side(left_side, right_side)?;
    let right = side(right_side, left_side)?;
    if left.unit().common_with(right.unit()).is_none() {
        return Err(unit_mismatch(&left, &right, right_side.span));
    }
    let comparator = if negated {
        comparator.negated()
    } else {
        *comparator
    };
    let comparison = Comparison {
        left,
        comparator,
        right,
    };
    refuse_constant_outcome(&comparison, expr.span, expr.head)?;
    Ok(comparison)
}

/// The value of a rate such as `30/s` or `600/m`.
fn per_second(expr: &Expr<'_>) -> Option<f64> {
    let Kind::Arithmetic(count, '/', period) = &expr.kind else {
        return None;
    };
    let (Kind::Number(count), Kind::Name(period)) = (&count.kind, &period.kind) else {
        return None;
    };
    let periods = [("s", 1.0), ("m", 60.0), ("h", 3_600.0)];
    let (_, seconds) = periods.into_iter().find(|(name, _)| name == period)?;
    Some(count.parse::<f64>().ok()? / seconds)
}

fn term(expr: &Expr<'_>, metrics: &[Metric]) -> Parsed<Term> {
    match &expr.kind {
        _ if per_second(expr).is_some() => Err(Diagnostic::new(
            "F0504",
            "a rate can only be compared with `goodput`",
        )
        .at(expr.span)
        .help("write `goodput > 30/s`, or a bare number")),
        Kind::Number(text) => constant(text, expr.span),
        Kind::Name(name) => bare_metric(name, expr.span, metrics),
        Kind::Call(name, argument) => call(name, expr.head, argument, metrics),
        Kind::Arithmetic(left, sign, right) => {
            arithmetic(*sign, term(left, metrics)?, term(right, metrics)?, expr.head)
        }
        Kind::Negative(inner) => {
            let minus_one = Term::Constant {
                value: -1.0,
                unit: Unit::Number,
            };
            arithmetic('*', minus_one, term(inner, metrics)?, expr.head)
        }
        _ => Err(expected("a metric or a number", expr.span)),
    }
}

fn constant(text: &str, span: Span) -> Parsed<Term> {
    let (value, unit) = match Quantity::parse(text) {
        Some(Quantity::Number(value)) => (value, Unit::Number),
        Some(Quantity::Share(value)) => (value, Unit::Share),
        Some(Quantity::Time(value)) => (value, Unit::Time),
        Some(Quantity::Bytes(value)) => (value, Unit::Bytes),
        None => {
            return Err(Diagnostic::new("F0501", format!("`{text}` is not a quantity"))
                .at(span)
                .label("unknown unit or number")
                .help(Quantity::UNITS));
        }
    };
    Ok(Term::Constant { value, unit })
}

/// `function(metric)` or `function(metric / metric)`.
fn call(name: &str, span: Span, argument: &Expr<'_>, metrics: &[Metric]) -> Parsed<Term> {
    let sample = match &argument.kind {
        Kind::Arithmetic(numerator, '/', denominator) => Sample::Ratio(
            named_metric(numerator, metrics)?,
            named_metric(denominator, metrics)?,
        ),
        Kind::Compare(..) => {
            return Err(
                Diagnostic::new("F0506", "a function takes a metric, not a condition")
                    .at(argument.head)
                    .help("compare its result, as in `time_to_recover < 5s`"),
            );
        }
        _ => Sample::One(named_metric(argument, metrics)?),
    };
    let metric = MetricRef {
        function: function(name, span)?,
        sample,
    };
    check_function_applies(metric, argument.span).map(|()| Term::Metric(metric))
}

fn named_metric(expr: &Expr<'_>, metrics: &[Metric]) -> Parsed<Metric> {
    match expr.kind {
        Kind::Name(name) => metric(name, expr.span, metrics),
        _ => Err(expected("the name of a metric", expr.span)),
    }
}

fn expected(wanted: &str, span: Span) -> Diagnostic {
    Diagnostic::new("F0501", "this is not a condition on metrics")
        .at(span)
        .label(format!("expected {wanted}"))
        .help(format!("write `{EXAMPLE}`"))
}

fn arithmetic(sign: char, left: Term, right: Term, span: Span) -> Parsed<Term> {
    let unit = match sign {
        '+' | '-' => left.unit().common_with(right.unit()),
        '*' => left.unit().times(right.unit()),
        _ => left.unit().divided_by(right.unit()),
    };
    let Some(unit) = unit else {
        let (left, right) = (left.unit().describe(), right.unit().describe());
        return Err(
            Diagnostic::new("F0504", format!("{left} `{sign}` {right} has no meaning"))
                .at(span)
                .label("units do not go together")
                .help("give constants a unit: `5ms`, `5%`, `64MiB`"),
        );
    };
    if sign == '/' && matches!(right, Term::Constant { value: 0.0, .. }) {
        return Err(Diagnostic::new("F0508", "a division by 0")
            .at(span)
            .label("never has a value")
            .help("divide by something else"));
    }
    Ok(Term::Arithmetic {
        sign,
        left: Box::new(left),
        right: Box::new(right),
        unit,
    })
}

fn unit_mismatch(left: &Term, right: &Term, span: Span) -> Diagnostic {
    let help = match (left.unit(), right.unit()) {
        (Unit::Time, Unit::Number) => format!("write a unit: `{right}ms` or `{right}s`"),
        (Unit::Bytes, Unit::Number) => format!("write a unit: `{right}MiB`"),
        (Unit::Count, Unit::Share) => format!("for a share of the offered requests write `rate({left})`"),
        _ => "compare things of one kind".to_owned(),
    };
    let message = format!(
        "`{left}` is {} and this is {}",
        left.unit().describe(),
        right.unit().describe()
    );
    Diagnostic::new("F0504", message)
        .at(span)
        .label("units do not go together")
        .help(help)
}

/// Refuses comparisons that no run can change.
fn refuse_constant_outcome(comparison: &Comparison, span: Span, operator_span: Span) -> Parsed<()> {
    let mut metrics = Vec::new();
    comparison.left.collect_metrics(&mut metrics);
    comparison.right.collect_metrics(&mut metrics);
    if metrics.is_empty() {
        return Err(Diagnostic::new("F0508", "this compares two constants")
            .at(span)
            .label("no run can change it")
            .help("compare a metric with a constant"));
    }
    let is_share = |term: &Term| matches!(term, Term::Metric(metric) if metric.unit() == Unit::Share);
    let is_above_one = |term: &Term| matches!(term, Term::Constant { value, .. } if *value > 1.0);
    if (is_share(&comparison.left) && is_above_one(&comparison.right))
        || (is_share(&comparison.right) && is_above_one(&comparison.left))
    {
        return Err(Diagnostic::new("F0508", "a share is at most 1")
            .at(operator_span)
            .label("no run can change it")
            .help("write percent with its sign: `99%`"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_length_of_a_condition_is_limited() {
        let parse = |length: usize| parse_condition(&format!("{:length$}", "lost == 0"), &Metric::all(&[]));
        assert!(parse(MAX_CONDITION_BYTES).is_ok());
        assert!(
            parse(MAX_CONDITION_BYTES + 1).unwrap_err()[0]
                .message
                .contains("at most")
        );
    }

    #[test]
    fn goodput_is_compared_with_a_rate() {
        let parse = |text| parse_condition(text, &Metric::all(&[]));
        for text in ["goodput > 30/s", "goodput > 1800/m"] {
            assert_eq!(parse(text).unwrap(), parse("goodput > 30").unwrap());
        }
        assert!(parse("offered > 30/s").unwrap_err()[0].message.contains("a rate"));
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        /// A condition that is read survives being stored; any other text is refused at a place within it.
        #[test]
        fn any_text_is_read_or_refused(
            text in r"((lost|p99\(latency\)|success_rate|p0\(lost\))( [*/+-] [02])? (==|<|>=) (0|5ms|99%|lost)| && | or |[a0 ()!=<'.\xfc-]){1,3}",
        ) {
            match parse_condition(&text, &Metric::all(&[])) {
                Ok(condition) => {
                    let stored = serde_json::to_string(&condition).unwrap();
                    prop_assert_eq!(serde_json::from_str::<Condition>(&stored).unwrap(), condition);
                }
                Err(diagnostics) => {
                    let is_inside = |span: Span| text.get(span.start..span.end).is_some();
                    prop_assert!(diagnostics.iter().all(|found| found.span.is_some_and(is_inside)), "{diagnostics:?}");
                }
            }
        }
    }
}

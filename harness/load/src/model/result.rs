//! Reads the result of a consistency model's operation, such as a read or a compare-and-set, from its response. Tally
//! writes only numbers, so any other value cannot be evaluated.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tally_clients::Response;
use tally_config::OperationSpec;
use tally_consistency::{Call, Function, Reply, Returns};
use tally_history::Completion;
use tally_request::{
    BoundCheck, Check, CheckOutcome, Headers, ParseError, Presence, ResponseView, Scope, Status, Syntax,
};

use super::ModelLoad;
use crate::protocol::BODY_ERROR;
use crate::transcript::excerpt;

/// The expressions that read an operation's result from a response; see [`OperationSpec`].
#[derive(Debug)]
pub(super) struct Extractors {
    value: Option<BoundCheck>,
    applied: Option<BoundCheck>,
    capture: Option<BoundCheck>,
}

impl Extractors {
    /// Binds the expressions of `spec`, with a default `value` for reads.
    pub(super) fn bind(
        spec: &OperationSpec,
        function: &Function,
        syntax: Option<Syntax>,
        command_count: usize,
        scope: &Scope,
    ) -> Result<Self, ParseError> {
        let needs_value = function.is_read() || function.returns == Returns::Steps;
        let value = match (&spec.value, needs_value) {
            (None, true) if command_count > 1 => {
                let help = "say which one has the result: `value = \"json('$[1]')\"`".to_owned();
                return Err(ParseError {
                    start: 0,
                    end: 0,
                    message: "it has several commands".to_owned(),
                    help,
                });
            }
            (None, true) => Some(Check::parse(if syntax == Some(Syntax::Sql) {
                "json('$.rows[*].*')"
            } else {
                "body"
            })?),
            (value, _) => value.clone(),
        };

        let bind = |check: Option<&Check>| check.map(|check| check.bind(scope)).transpose();
        Ok(Self {
            value: bind(value.as_ref())?,
            applied: bind(spec.applied.as_ref())?,
            capture: bind(spec.capture.as_ref())?,
        })
    }

    pub(super) const fn has_applied(&self) -> bool {
        self.applied.is_some()
    }

    /// Whether a response in which `value` finds nothing has something else: other fields, or text such as an error page.
    pub(super) fn meets_other_content(&self, view: &ResponseView<'_>) -> bool {
        let mut fields = self.value.iter().flat_map(BoundCheck::fields);
        let is_text = view.json().is_none_or(Value::is_string)
            && !view.text().trim_matches(['"', ' ', '\r', '\n']).is_empty();
        is_text || fields.any(|field| matches!(field.presence(view), Presence::Other { .. }))
    }
}

/// The result of `call`. `Reply::default()` means that the service declined the operation, as for a failed
/// comparison. `None` means that the request failed, as `done` describes. An error says why the response cannot be
/// evaluated.
pub(super) fn reply(
    model: &ModelLoad<'_>,
    call: &Call,
    n: u32,
    response: &Response,
    done: &Completion,
) -> Result<Option<Reply>, String> {
    let parts = model.parts(call);
    let request = model.request(call);
    let status = request.try_status(response)?;

    let function = parts[0].function;
    if done.cause == Some(tally_history::Cause::Check) {
        return Ok(None);
    }
    if function.is_read() && (status.is_gone() || status == Status::Http(204)) {
        // One read, which found no elements.
        return Ok(Some(Reply::applied(vec![Vec::new()])));
    }
    if function.removes && status.is_gone() {
        return Ok(Some(Reply::applied(Vec::new())));
    }

    let is_declined =
        matches!(status, Status::Http(code) if function.condition_failed_statuses.contains(&code));
    // A 400 or 409 is a failed comparison in some services, and an unrelated error in others.
    if is_declined || is_named_refusal(model, call, n, response, status)? {
        return Ok(Some(Reply::default()));
    }
    // To a model, an error that the file does not declare may be a result, such as an absent key.
    let has_undeclared_error = done.status == Some(BODY_ERROR) && status != BODY_ERROR;
    if !done.is_acknowledged() && !has_undeclared_error {
        return Ok(None);
    }

    if model.extractors[model.index(&parts[0])].applied.is_none() {
        request.require_data(response)?;
    }
    let reply = request
        .decode(response, Duration::ZERO, |view| match &parts[..] {
            [only] => single_reply(model, only, n, view),
            parts => transaction_reply(model, parts, n, view),
        })
        .map_err(|error| error.to_string())?;
    reply.map(Some)
}

/// Whether `applied` names this 4xx status as a refusal, as in `status != 409`, and is false for the response.
/// If it names the status but is not false, the operation may have taken effect, and the response cannot be evaluated.
fn is_named_refusal(
    model: &ModelLoad<'_>,
    call: &Call,
    n: u32,
    response: &Response,
    status: Status,
) -> Result<bool, String> {
    let Some(applied) = &model.extractors[model.index(call)].applied else {
        return Ok(false);
    };
    if !matches!(status, Status::Http(400..500)) || !applied.names_as_excluded(status) {
        return Ok(false);
    }
    // If the status alone decides, the body need not be readable.
    if applied.rules_out(status) {
        return Ok(true);
    }
    let outcome = model
        .request(call)
        .decode(response, Duration::ZERO, |view| {
            model.with_values(call, n, |values| applied.judge(view, values))
        })
        .map_err(|error| error.to_string())?;
    match outcome {
        CheckOutcome::Gone(_) | CheckOutcome::Failed(_) => Ok(true),
        CheckOutcome::Passed => Err(format!("`applied` holds, but the status is {status}")),
        CheckOutcome::NotJson(why) | CheckOutcome::Undecided(why) => Err(format!("`applied`: {why}")),
    }
}

fn single_reply(
    model: &ModelLoad<'_>,
    call: &Call,
    n: u32,
    view: &ResponseView<'_>,
) -> Result<Reply, String> {
    let extractors = &model.extractors[model.index(call)];
    model.with_values(call, n, |values| {
        match extractors
            .applied
            .as_ref()
            .map(|applied| applied.judge(view, values))
        {
            Some(CheckOutcome::Gone(_) | CheckOutcome::Failed(_)) => return Ok(Reply::default()),
            Some(CheckOutcome::NotJson(why) | CheckOutcome::Undecided(why)) => {
                return Err(format!("`applied`: {why}"));
            }
            Some(CheckOutcome::Passed) | None => {}
        }

        let mut reply = Reply::applied(Vec::new());
        let returns = call.function.returns;
        let text = extractors
            .value
            .as_ref()
            .map(|value| value.extract_all(view, values))
            .transpose()
            .map_err(|error| error.to_string())?;
        match (&text, returns) {
            (None, _) => {}
            (Some(text), Returns::Steps) => reply.reads = completed_steps(call, text)?,
            (Some(text), Returns::Amount | Returns::Amounts) => reply.amounts = parse_numbers(text)?,
            (Some(text), _) => reply.reads = vec![parse_numbers(text)?],
        }

        // `None` if the operation has no `value` expression.
        let numbers_found = text.map(|_| reply.elements().len() + reply.amounts.len());
        match (returns, numbers_found) {
            (Returns::List | Returns::Steps | Returns::Amounts, _) => {}
            (Returns::Token, Some(0)) => return Err("`value` finds no fencing token".to_owned()),
            (_, Some(count @ 2..)) => {
                return Err(format!("`value` finds {count} numbers where one is needed"));
            }
            // Nothing was returned, as from an empty queue, so there is nothing to capture.
            (_, Some(0)) => return Ok(reply),
            _ => {}
        }

        if let Some(capture) = &extractors.capture {
            reply.captured = Some(
                capture
                    .extract(view, values)
                    .map_err(|error| error.to_string())?
                    .ok_or("the response has nothing to capture")?,
            );
        }
        Ok(reply)
    })
}

/// Splits the results of `begin`, the steps and `commit`.
fn transaction_reply(
    model: &ModelLoad<'_>,
    parts: &[Call],
    n: u32,
    view: &ResponseView<'_>,
) -> Result<Reply, String> {
    let command_count = |part: &Call| model.request(part).bound.commands().len();
    let start = command_count(&parts[0]);
    let steps = &parts[1..parts.len() - 1];
    let end = start + steps.iter().map(command_count).sum::<usize>();
    let results = view
        .json()
        .and_then(Value::as_array)
        .and_then(|all| match all.get(start..end)? {
            // Redis returns the results of queued commands in the reply to EXEC.
            [first, ..] if first == "QUEUED" => {
                let executed = all[end..].iter().find_map(Value::as_array)?;
                let queued_by_begin = all[..start].iter().filter(|reply| *reply == "QUEUED").count();
                executed.get(queued_by_begin..)?.get(..end - start)
            }
            direct_results => Some(direct_results),
        });
    let mut results = results.ok_or("the response does not have a result for each step")?;

    let mut reads = Vec::new();
    for step in steps {
        let step_results;
        (step_results, results) = results.split_at(command_count(step));
        if step.function.is_read() {
            let body = if let [only] = step_results {
                only.to_string()
            } else {
                json!(step_results).to_string()
            };
            let headers: &Headers<'_> = &|_| None;
            let view = ResponseView::of_commands(view.status(), headers, body.as_bytes(), Duration::ZERO);
            reads.extend(single_reply(model, step, n, &view)?.reads);
        }
    }
    Ok(Reply::applied(reads))
}

/// The reads in `[["append", key, 1], ["r", key, [1]]]`.
fn completed_steps(call: &Call, text: &str) -> Result<Vec<Vec<u64>>, String> {
    let steps = serde_json::from_str::<Vec<(String, Value, Value)>>(text)
        .ok()
        .filter(|steps| {
            steps
                .iter()
                .map(|(function, _, _)| function == "r")
                .eq(call.steps.iter().map(|step| step.function.is_read()))
        });
    let steps = steps.ok_or_else(|| {
        format!(
            "`{}` is not the transaction with its reads filled in",
            excerpt(text)
        )
    })?;
    steps
        .iter()
        .filter(|(function, _, _)| function == "r")
        .map(|(_, _, value)| parse_numbers(&value.to_string()))
        .collect()
}

/// The numbers of a JSON or SQL array, or of a text with separators. Each may be in Base64, which never begins with a digit here.
fn parse_numbers<T: std::str::FromStr>(text: &str) -> Result<Vec<T>, String> {
    let words = text.split(|c: char| c.is_whitespace() || "[]{},\"".contains(c));
    let numbers = words.filter(|word| !["", "null"].contains(word)).map(|word| {
        // A decimal column returns `7.00`.
        let whole = word.trim_end_matches('0').strip_suffix('.').unwrap_or(word);
        whole
            .parse()
            .ok()
            .or_else(|| String::from_utf8(STANDARD.decode(word).ok()?).ok()?.parse().ok())
    });
    let numbers: Option<_> = numbers.collect();
    numbers.ok_or_else(|| {
        format!(
            "`{}` is not a number or a list of numbers; set `value` to where the response has them",
            excerpt(text)
        )
    })
}

#[cfg(test)]
mod tests {
    use super::parse_numbers;

    #[test]
    fn lists_are_read_in_their_usual_forms_and_nothing_else_is() {
        for text in [
            "[1,23]",
            "[[\"1\", \"23\"]]",
            "{1,23}",
            ",1,23",
            "1 23\n",
            "[\"MQ==\",\"MjM=\"]",
        ] {
            assert_eq!(parse_numbers(text), Ok(vec![1, 23]), "{text}");
        }
        assert_eq!(parse_numbers::<u64>("[null]"), Ok(vec![]));
        assert_eq!(parse_numbers("-70.00 100"), Ok(vec![-70, 100]));
        for text in ["{\"value\": 1}", "{\"1\": 2}", "1.5", "OK"] {
            assert!(parse_numbers::<u64>(text).is_err(), "{text}");
        }
    }
}

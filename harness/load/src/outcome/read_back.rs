//! What the response to a read-back shows about a write: it was kept, is gone, has changed, and so on.

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use tally_clients::Exchange;
use tally_history::Found;
use tally_request::{CheckOutcome, ResponseView, Status, Values};

use super::evidence::failure_cause;
use crate::empty_reply::Empty;
use crate::requests::ReadBackCheck;

/// What the response to a read-back shows about the write, and why. `unwritten_reply` is the kind of empty reply that an
/// unwritten item gets: such a reply means that the write is gone, even if it passes the check.
pub(crate) fn found(
    check: &ReadBackCheck,
    exchange: &Exchange,
    values: &Values<'_>,
    unwritten_reply: Option<Empty>,
) -> (Found, String) {
    // A failed check is `Changed` at first, but the reply may show that there is no item at all.
    match found_by_check(check, exchange, values) {
        (Found::Changed, why) if Empty::of(&check.request, exchange).is_some() => (Found::Gone, why),
        (Found::Changed, why) if has_unexpected_success_status(check, exchange, values) => {
            (Found::Unknown, why)
        }
        (Found::Changed, why) if check.is_listing || looks_unwritten(check, exchange) => (Found::Gone, why),
        (Found::Kept, _)
            if unwritten_reply.is_some() && Empty::of(&check.request, exchange) == unwritten_reply =>
        {
            (
                Found::Gone,
                "the reply is empty, as for an item that was never written".to_owned(),
            )
        }
        checked => checked,
    }
}

/// Whether the values that the check reads from this reply equal those that it read for an item that was never written.
pub(crate) fn looks_unwritten(check: &ReadBackCheck, exchange: &Exchange) -> bool {
    let absent = check.unwritten_item_values.get();
    absent.is_some() && operands(check, exchange).as_ref() == absent
}

/// The values that the check reads from a reply.
pub(crate) fn operands(check: &ReadBackCheck, exchange: &Exchange) -> Option<Vec<String>> {
    decoded(check, exchange, |view| {
        let parts = check.count.iter().chain([&check.that]);
        Some(parts.flat_map(|part| part.operands(view)).collect())
    })
}

/// Whether the check expects one status of success and got another, such as 207 for 200. That shows no wrong value.
fn has_unexpected_success_status(check: &ReadBackCheck, exchange: &Exchange, values: &Values<'_>) -> bool {
    let expects = |code| check.that.expects_for(Status::Http(code), values);
    let status = exchange
        .response
        .as_ref()
        .map(|response| check.request.protocol.status(response));
    matches!(status, Some(Status::Http(code @ 200..300)) if !expects(code) && (200..=202).any(expects))
}

/// What a response shows of a write, judged by the check alone.
fn found_by_check(check: &ReadBackCheck, exchange: &Exchange, values: &Values<'_>) -> (Found, String) {
    let Some(response) = &exchange.response else {
        return (Found::Unknown, failure_cause(&exchange.sent).1.to_owned());
    };
    let request = &check.request;
    let status = match request.try_status(response) {
        Ok(status) => status,
        Err(why) => return (Found::Unknown, why),
    };

    let is_expected = check.that.expects_for(status, values);
    if status.is_gone() && !is_expected {
        return (Found::Gone, format!("the status is {status}"));
    }
    // 202 says that the service has not finished with the request (RFC 9110, section 15.3.3).
    let is_answer = is_expected || (status.is_success() && status != Status::Http(202));
    if status.leaves_existence_unknown() || !is_answer {
        let why = format!("the status is {status}, which does not say whether the write is there");
        let is_redirect = matches!(status, Status::Http(301..=303 | 307 | 308));
        let hint = if is_redirect {
            " (`redirects` in [target] follows it)".to_owned()
        } else if status.leaves_existence_unknown() || !matches!(status, Status::Http(400..)) {
            String::new()
        } else {
            format!(
                " (if it means \"not found\", begin the check with `(status == 200 || status == {status}) &&`)"
            )
        };
        return (Found::Unknown, why + &hint);
    }

    let judge = |took| {
        let judged = request.decode(response, took, |decoded| {
            let count = check.count.as_ref().map(|count| {
                count
                    .extract_number(decoded, values)
                    .map_err(|error| error.to_string())
            });
            combine_with_count(judge_read_back(check, decoded, values), count)
        });
        judged.unwrap_or_else(|why| (Found::Unknown, why.0))
    };
    match judge(Duration::from_nanos(exchange.sent.service_ns())) {
        (Found::Gone | Found::Changed, _) if let Err(why) = request.require_data(response) => {
            (Found::Unknown, why)
        }
        // A slow response is not a wrong value.
        (Found::Changed, why) if judge(Duration::ZERO).0 == Found::Kept => (Found::Unknown, why),
        judged => judged,
    }
}

/// Evaluates the condition of a read-back. A missing header counts against the write only if the service has been seen
/// to send that header.
fn judge_read_back(check: &ReadBackCheck, view: &ResponseView<'_>, values: &Values<'_>) -> CheckOutcome {
    let outcome = if check.reads_many_items() {
        let listed_values = Arc::clone(&check.observed().listed_values);
        check.that.judge_listing(view, values, &listed_values)
    } else {
        check.that.judge(view, values)
    };
    let mut unseen_headers = check
        .unseen_headers
        .lock()
        .unwrap_or_else(PoisonError::into_inner);
    unseen_headers.retain(|name| view.header(name).is_none());
    match (outcome, unseen_headers.first()) {
        (CheckOutcome::Gone(_) | CheckOutcome::Failed(_), Some(name))
            if !check.that.fails_regardless(&unseen_headers, view, values) =>
        {
            CheckOutcome::Undecided(format!("no response has had the header `{name}`"))
        }
        (CheckOutcome::Failed(why), _) if view.text().trim() == "null" => CheckOutcome::Gone(why),
        (judged, _) => judged,
    }
}

/// Combines the condition of a read-back with its `count`. That is `None` if the check does not count, `Err` if the
/// expression cannot be evaluated, and `Ok(None)` if the response has no value for it.
fn combine_with_count(verdict: CheckOutcome, count: Option<Result<Option<f64>, String>>) -> (Found, String) {
    match (verdict, count) {
        (_, Some(Ok(Some(count)))) if count > 1.0 => (Found::Doubled, format!("there are {count}")),
        (CheckOutcome::Gone(why), _) => (Found::Gone, why),
        (_, Some(Ok(Some(0.0)))) => (Found::Gone, "there is none".to_owned()),
        (CheckOutcome::Failed(why), _) => (Found::Changed, why),
        (CheckOutcome::NotJson(why) | CheckOutcome::Undecided(why), _)
        | (CheckOutcome::Passed, Some(Err(why))) => (Found::Unknown, why),
        (CheckOutcome::Passed, Some(Ok(None))) => {
            (Found::Unknown, "the response has no value for `count`".to_owned())
        }
        (CheckOutcome::Passed, _) => (Found::Kept, String::new()),
    }
}

/// Calls `inspect` on the response to a read-back, if there is one that can be decoded.
pub(crate) fn decoded<T>(
    check: &ReadBackCheck,
    exchange: &Exchange,
    inspect: impl Fn(&ResponseView<'_>) -> Option<T>,
) -> Option<T> {
    let response = exchange.response.as_ref()?;
    check.request.decode(response, Duration::ZERO, inspect).ok()?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_must_be_one() {
        let found = |verdict, count| combine_with_count(verdict, count).0;
        let failed = || CheckOutcome::Failed(String::new());
        assert_eq!(found(CheckOutcome::Passed, None), Found::Kept);
        assert_eq!(found(CheckOutcome::Passed, Some(Ok(Some(1.0)))), Found::Kept);
        assert_eq!(found(CheckOutcome::Passed, Some(Ok(Some(0.0)))), Found::Gone);
        assert_eq!(found(CheckOutcome::Passed, Some(Ok(Some(2.0)))), Found::Doubled);
        assert_eq!(found(CheckOutcome::Passed, Some(Ok(None))), Found::Unknown);
        assert_eq!(
            found(CheckOutcome::Passed, Some(Err(String::new()))),
            Found::Unknown
        );
        assert_eq!(found(failed(), Some(Ok(Some(1.0)))), Found::Changed);
    }
}

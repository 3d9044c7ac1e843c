//! The one rule for what a response means, under load and in a read-back.
//!
//! The status decides first. Checks come after it and can only make the outcome worse, unless one names the status as expected.
//! What Tally cannot decode or evaluate is undecided: neither a success nor the service's fault.
//!
//! Under load, the result is a [`Completion`]: the request took effect (`Ok`), did not (`Fail`), or may have
//! (`Unknown`). In a read-back, [`found`] gives the result.

mod evidence;
mod read_back;
pub(crate) mod redirect;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_clients::{Exchange, Failure, Response, SendError, Sent};
use tally_history::{
    Cause, Completion, OWN_LIMIT, Op, Outcome, REDIRECTED, RequestRecord, Timing, Transcript, TrialTime,
};
use tally_request::{BoundCheck, CheckOutcome, Meaning, ResponseView, Status, Values};

pub(crate) use self::evidence::describe;
use self::evidence::failure_cause;
pub(crate) use self::read_back::{decoded, found, looks_unwritten, operands};
use self::redirect::Redirect;
use crate::early_expiry::ExpirySign;
use crate::protocol::{BODY_ERROR, PreparedRequest};
use crate::requests::{BoundLoad, BoundLoads, RequestPosition, reply_forms};
use crate::{origins, stream, transcript};

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Completed {
    #[serde(rename = "which")]
    pub(crate) position: RequestPosition,
    pub(crate) record: RequestRecord,
    /// See [`Sent::new_connections`].
    pub(crate) new_connections: u8,
    /// It suggests that a login has ended too early: how, and the age of that login.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) early_expiry: Option<(ExpirySign, Duration)>,
    /// The form of the reply to an acknowledged write, if an agent has received it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reply_form: Option<reply_forms::Form>,
}

impl Completed {
    /// The index of its step, or of its request in a load without steps, and its number.
    pub(crate) fn step_and_number(&self, load: &BoundLoad) -> (usize, u32) {
        let step = match (&load.scenario, self.record.op.step) {
            // The history counts steps from the start of the login.
            (Some(scenario), Some(step)) => scenario.spec.login.start + usize::from(step),
            _ => load.request_index(self.position),
        };
        (step, self.position.n)
    }
}

/// Why a response is no success.
#[derive(Debug)]
enum Objection {
    /// An error status that no check expects.
    Status,
    /// It failed the check `name`.
    Check { name: String, why: String },
    /// It passed its checks, but none of them accepts its redirect.
    Redirect { why: String, is_error: bool },
    /// Tally cannot tell.
    Undecided(String),
}

/// Completes a request of the load.
pub fn complete(loads: &BoundLoads, position: RequestPosition, exchange: &Exchange) -> RequestRecord {
    let sent = &exchange.sent;
    let load = loads.load(position.load);
    let request = loads.request(position);
    let mut done = loads.with_row_masked(position, || {
        loads.values(position, |values| {
            completion(loads, load, request, values, exchange)
        })
    });
    if done.needs_read_back {
        let write = (load.request_index(position), position.n);
        load.reply_forms.note(write, reply_forms::form(request, exchange));
    }
    if sent.sent_ns.is_some() && done.outcome != Outcome::Ok {
        done.transcript = Some(Transcript {
            request: loads.as_sent(position),
            response: loads.with_row_masked(position, || describe(exchange, request)),
        });
    }
    let op = Op {
        node: sent.node,
        ..Op::new(
            sent.n,
            position.load,
            loads.line(position),
            TrialTime(sent.intended_ns),
        )
    };
    RequestRecord { op, done }
}

/// How a `request` of `load` ended, without a transcript.
pub(crate) fn completion(
    loads: &BoundLoads,
    load: &BoundLoad,
    request: &PreparedRequest,
    values: &Values<'_>,
    exchange: &Exchange,
) -> Completion {
    let sent = &exchange.sent;
    let response = exchange.response.as_ref();
    let why_cut_short = load
        .stream
        .as_ref()
        .and_then(|end| stream::truncation_reason(end, exchange));
    let mut done = if let Some(why) = why_cut_short {
        Completion {
            reason: Some(why),
            ..without_response(sent)
        }
    } else if let Some(response) = response {
        crate::secrets::learn_issued(request, response, sent.last_byte_ns, &loads.tag);
        let judge = || with_response(loads, load, request, sent, response, values);
        let judged = judge();
        // A reason is truncated as it is made, so it is made again once the secrets of the request are known.
        if judged.outcome != Outcome::Ok && crate::secrets::learn_headers(request, values) {
            judge()
        } else {
            judged
        }
    } else {
        without_response(sent)
    };

    if done.cause == Some(Cause::Timeout)
        && load.stream.is_none()
        && sent.events.is_some_and(|events| events.count > 0)
        && let Some(reason) = &mut done.reason
    {
        reason.push_str("; `stream` says where an endless stream ends");
    }
    done.samples = stream::samples(load, sent);
    done.attempts = u32::from(sent.attempts);
    done.resent = u32::from(sent.resent);
    done.redirects = sent.redirects;
    done.bytes_sent = sent.bytes_sent;
    done.bytes_received = sent.bytes_received;
    done.may_repeat = sent.indeterminate;
    if let (Some(observer), Some(response)) = (&loads.observer, response) {
        let is_objected_to = matches!(done.cause, Some(Cause::Status | Cause::Check)) && !done.too_slow;
        done.is_deterministic = is_objected_to && observer.is_deterministic(response);
    }
    // A redirect shows that the target is available, whatever follows it.
    done.elsewhere = sent.origin.is_some() && (request.is_foreign || done.outcome != Outcome::Ok);
    // A refusal proves only that the last attempt had no effect; an earlier one may have been applied. A redirect is a refusal
    // only for a read, of which no attempt has one.
    if done.outcome == Outcome::Fail
        && done.code.as_deref() != Some(REDIRECTED)
        && (sent.indeterminate || sent.error == Some(SendError::Unknown))
    {
        done.outcome = Outcome::Unknown;
    }
    done
}

/// [`Completion::outage_cause`] of a read-back.
pub(crate) fn outage(request: &PreparedRequest, exchange: &Exchange) -> Option<Cause> {
    match &exchange.response {
        None => without_response(&exchange.sent).outage_cause(),
        Some(response) => request
            .status(response)
            .suggests_outage()
            .then_some(Cause::Status),
    }
}

fn without_response(sent: &Sent) -> Completion {
    let outcome = match sent.error {
        Some(SendError::NeverSent | SendError::Refused) => Outcome::Fail,
        Some(SendError::Unknown) | None => Outcome::Unknown,
    };
    let timing = Timing {
        sent: sent.sent_ns.map(TrialTime),
        gave_up: sent.sent_ns.map(|_| TrialTime(sent.last_byte_ns)),
        // Zero means that no byte arrived.
        first_byte: Some(sent.first_byte_ns)
            .filter(|at| (1..=sent.last_byte_ns).contains(at))
            .map(TrialTime),
        ..Timing::default()
    };
    let (cause, reason) = failure_cause(sent);
    Completion {
        cause: Some(cause),
        code: sent
            .failure
            .is_some_and(Failure::is_own_limit)
            .then(|| OWN_LIMIT.to_owned()),
        reason: Some(match sent.events {
            Some(events) => format!("{reason}, after {} event(s)", events.count),
            None => reason.to_owned(),
        }),
        ..Completion::new(outcome, None, timing)
    }
}

/// The completion of a request that got a response.
fn with_response(
    loads: &BoundLoads,
    load: &BoundLoad,
    request: &PreparedRequest,
    sent: &Sent,
    response: &Response,
    values: &Values<'_>,
) -> Completion {
    let status_or_doubt = request.try_status_under_load(response, &load.checks);
    let status = status_or_doubt
        .clone()
        .unwrap_or_else(|_| request.protocol.status(response));
    let is_expected = is_expected_status(load, status, values);
    let is_error = status.is_error();
    let mut done = unchecked_completion(request, sent, response, status);

    // Of the redirects, only 303 says that the request was carried out (RFC 9110, section 15.4); a 302 may turn a user away.
    let is_redirect = matches!(status, Status::Http(300..=302 | 305..=399));
    let checks_destination = || load.checks.iter().any(|(_, check)| check.asks_destination());
    let confirms_effect = !is_error && (!is_redirect || is_expected || checks_destination());
    let examine = |took| examine(load, response, request, took, values);
    let took = Duration::from_nanos(sent.response_ns());
    let redirect = Redirect::of(load, response).filter(|_| !is_error);

    let examined = if is_error && !is_expected {
        Err(Objection::Status)
    } else if let Err(why) = status_or_doubt {
        Err(Objection::Undecided(why))
    } else if let Some(why) = stream::undecided_reason(load, sent, response) {
        Err(Objection::Undecided(why))
    } else if !is_expected && let Some(objection) = redirect_objection(loads, load, sent, response) {
        Err(objection)
    } else {
        examine(took).and_then(|passed| match redirect {
            Some(redirect) if !Redirect::is_accepted(load, is_expected) => Err(Objection::Redirect {
                why: redirect.describe_unchecked(),
                is_error: redirect.is_error_unchecked(load, request),
            }),
            _ => Ok(passed),
        })
    };

    let objection = match examined {
        Ok(()) => {
            request.was_served.set();
            done.unconfirmed = !confirms_effect;
            done.needs_read_back = confirms_effect && !load.read_backs.is_empty();
            return done;
        }
        Err(objection) => objection,
    };

    done.outcome = match status.meaning() {
        Meaning::Refused => Outcome::Fail,
        Meaning::Done | Meaning::Unknown => Outcome::Unknown,
    };
    if is_error && !status.is_cluster_redirect() {
        done.failed_check = failed_status_check(load, response, request, values);
    }
    done.checks = judge_each_check(load, response, request, sent, values, &objection);

    let passes_untimed = || examine(Duration::ZERO).is_ok();
    let is_unaccepted = matches!(objection, Objection::Check { .. } | Objection::Redirect { .. });
    let mut reason = record_cause(&mut done, load, status, objection, passes_untimed);
    if redirect.is_some() && is_unaccepted && !done.too_slow {
        Redirect::deny(load, request, &mut done);
    }
    let (_, message) = request.protocol.error(response);
    if !message.is_empty() {
        reason = format!("{reason}: {}", transcript::excerpt(&message));
    }
    done.reason = Some(reason);
    done
}

/// Whether `status` is no success, but a check of the load asks for it.
fn is_expected_status(load: &BoundLoad, status: Status, values: &Values<'_>) -> bool {
    // A success needs no check that expects it, and asking the checks costs more than applying them.
    !status.is_success()
        && !matches!(status, BODY_ERROR | Status::LOGGED_OUT)
        && load
            .checks
            .iter()
            .any(|(_, check)| check.expects_for(status, values))
}

/// A completion with the times and with what the status says. Its outcome is `Ok` until there is an objection.
fn unchecked_completion(
    request: &PreparedRequest,
    sent: &Sent,
    response: &Response,
    status: Status,
) -> Completion {
    let timing = Timing {
        sent: sent.sent_ns.map(TrialTime),
        first_byte: Some(TrialTime(sent.first_byte_ns)),
        done: Some(TrialTime(sent.last_byte_ns)),
        gave_up: None,
    };
    let mut done = Completion::new(Outcome::Ok, Some(status), timing);
    if matches!(status, BODY_ERROR | Status::LOGGED_OUT) {
        done.code = Some(status.to_string());
    } else if status.is_error() {
        done.code = request.protocol.error(response).0;
    }
    done
}

/// Records the cause of `objection` in `done`, and returns the reason in words. `passes_untimed` says whether the
/// response passes its checks with a duration of zero.
fn record_cause(
    done: &mut Completion,
    load: &BoundLoad,
    status: Status,
    objection: Objection,
    passes_untimed: impl Fn() -> bool,
) -> String {
    let (cause, reason) = match objection {
        // A correct Redis Cluster says this to a client that does not know all its nodes.
        Objection::Status | Objection::Check { .. } if status.is_cluster_redirect() => (
            Cause::Undecided,
            format!(
                "{status} was not followed; make all nodes of the cluster part of the target, and keep the keys of a request in one slot"
            ),
        ),
        Objection::Status => (Cause::Status, format!("the status is {status}")),
        Objection::Check { why, .. } if status.is_error() && !passes_untimed() => {
            (Cause::Status, format!("the status is {status}, and {why}"))
        }
        Objection::Check { name, why } => {
            let is_user_check = load.checks.iter().any(|(check_name, _)| *check_name == name);
            // If the same response passes with a duration of zero, only its latency failed the check.
            done.too_slow = is_user_check && passes_untimed();
            done.failed_check = Some(name);
            (Cause::Check, why)
        }
        Objection::Redirect { why, is_error: true } => (Cause::Status, why),
        Objection::Redirect { why, .. } | Objection::Undecided(why) => (Cause::Undecided, why),
    };
    done.cause = Some(cause);
    reason
}

/// The result of each check for an unsuccessful response: passed, failed, or `None` if it does not apply or cannot be
/// evaluated.
fn judge_each_check(
    load: &BoundLoad,
    response: &Response,
    request: &PreparedRequest,
    sent: &Sent,
    values: &Values<'_>,
    objection: &Objection,
) -> Vec<Option<bool>> {
    if load.checks.is_empty() {
        return Vec::new();
    }

    let judged = request.decode(response, Duration::from_nanos(sent.response_ns()), |decoded| {
        let results = load.checks.iter().map(|(_, check)| {
            if matches!(objection, Objection::Status) && !check.asks_status() {
                return None;
            }
            match check.judge(decoded, values) {
                CheckOutcome::Passed => Some(true),
                CheckOutcome::Undecided(_) => None,
                // What Tally cannot evaluate is never the service's fault.
                _ if matches!(objection, Objection::Undecided(_)) => None,
                _ => Some(false),
            }
        });
        results.collect()
    });
    judged.unwrap_or_else(|_| vec![None; load.checks.len()])
}

/// The first check about the status that an error response fails. Other checks describe a success, and say nothing about an error.
fn failed_status_check(
    load: &BoundLoad,
    response: &Response,
    request: &PreparedRequest,
    values: &Values<'_>,
) -> Option<String> {
    let mut checks = load.checks.iter().filter(|(_, check)| check.asks_status());
    let failed = checks.find(|(_, check)| {
        let judged = request.decode(response, Duration::ZERO, |decoded| check.judge(decoded, values));
        matches!(
            judged,
            Ok(CheckOutcome::Gone(_) | CheckOutcome::Failed(_) | CheckOutcome::NotJson(_))
        )
    });
    failed.map(|(name, _)| name.clone())
}

/// Applies the load's checks.
fn examine(
    load: &BoundLoad,
    response: &Response,
    request: &PreparedRequest,
    took: Duration,
    values: &Values<'_>,
) -> Result<(), Objection> {
    let require_data = || {
        if load.has_checked_writes() {
            request.require_data(response).map_err(Objection::Undecided)?;
        }
        Ok(())
    };

    if load.checks.is_empty() {
        request
            .protocol
            .validate(&request.bound, response)
            .map_err(Objection::Undecided)?;
        return require_data();
    }
    let examined = request.decode(response, took, |decoded| {
        apply_checks(&load.checks, decoded, values)?;
        require_data()
    });
    examined.unwrap_or_else(|why| Err(Objection::Undecided(why.0)))
}

/// The first check that fails; otherwise the first that cannot be evaluated.
fn apply_checks(
    checks: &[(String, BoundCheck)],
    decoded: &ResponseView<'_>,
    values: &Values<'_>,
) -> Result<(), Objection> {
    let mut undecided = None;
    for (name, check) in checks {
        match check.judge(decoded, values) {
            CheckOutcome::Passed => {}
            CheckOutcome::Undecided(why) => undecided = undecided.or(Some(format!("`{name}`: {why}"))),
            CheckOutcome::Gone(why) | CheckOutcome::Failed(why) | CheckOutcome::NotJson(why) => {
                let name = name.clone();
                return Err(Objection::Check { name, why });
            }
        }
    }
    undecided.map_or(Ok(()), |why| Err(Objection::Undecided(why)))
}

/// If redirects are followed and the final response is still a redirect, explains why it was not followed.
fn redirect_objection(
    loads: &BoundLoads,
    load: &BoundLoad,
    sent: &Sent,
    response: &Response,
) -> Option<Objection> {
    let max_redirects = load.max_redirects.unwrap_or(loads.max_redirects);
    let is_redirect = max_redirects > 0 && matches!(response.status(), 301..=303 | 307 | 308);
    if !is_redirect {
        return None;
    }
    let location = response.header("location")?;
    let place = transcript::url_excerpt(location);
    Some(if let Some(origin) = loads.forbidden_origin(location) {
        Objection::Undecided(format!(
            "it leads to `{place}`, and {}",
            origins::refusal(&origin)
        ))
    } else if sent.redirects < max_redirects {
        Objection::Undecided(format!("it leads to `{place}`, which Tally cannot follow"))
    } else {
        Objection::Check {
            name: "redirects".to_owned(),
            why: format!("it leads to `{place}`: one redirect too many"),
        }
    })
}

#[cfg(test)]
mod tests {
    use tally_config::{Format, Plan, Url};

    use super::*;

    #[test]
    fn a_header_that_the_response_to_a_failed_request_repeats_is_masked() {
        // Learned tokens are known to the whole process, so no other test may use these.
        let (secret, order) = ("q7Zr2Lx9Vb4Nw8Kd3Tf6", "m4Yc8Hs1Gj5Pe9Ua2Wn7");
        let text = format!(
            r#"
            version = 1
            name = "case"
            phases.measure = "1s"
            target.url = "http://localhost:1"
            [[load]]
            name = "get"
            rate = "1/s"
            request = "GET /"
            headers.X-Tenant = "{secret}"
            [[check]]
            name = "seen"
            that = "json('$.seen') == 'nobody'"
            "#
        );
        let format = Format::default().with_schemes(crate::protocol::schemes());
        let experiment = tally_config::parse(&text, &format).unwrap();
        let plan = Plan::expand(&experiment, &format);
        let url = Url::parse("localhost").unwrap();
        let loads =
            BoundLoads::at(&experiment, experiment.service().unwrap(), &plan, &url, "case-1").unwrap();

        // Nothing in the response says which of the two values is a secret.
        let body = format!(r#"{{"seen": "{secret}", "order": "{order}"}}"#);
        let response = Response::parse(format!("HTTP/1.1 200 OK\r\n\r\n{body}").as_bytes()).unwrap();
        let mut sent = Sent::scheduled(0, 0);
        (sent.sent_ns, sent.attempts, sent.status) = (Some(0), 1, 200);
        let exchange = Exchange {
            sent,
            response: Some(response),
        };
        let position = RequestPosition {
            load: 0,
            ordinal: 0,
            n: 0,
        };
        let done = complete(&loads, position, &exchange).done;

        assert_eq!(done.cause, Some(Cause::Check));
        let (reason, shown) = (done.reason.unwrap(), done.transcript.unwrap().response);
        assert!(reason.contains("***") && !reason.contains(secret), "{reason}");
        assert!(shown.contains(order) && !shown.contains(secret), "{shown}");
    }
}

//! `tally calc EXPR`: computes one expression, as a first try or to inspect it closely.

use std::net::SocketAddr;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use tally_base::Cause;
use tally_expression::{Call, Expression, quote};
use tally_local::{Options, Platform};
use tally_model::{CertifiedTask, Instant, Job, Outcome, PlatformConfig};

use crate::args::Calc;
use crate::gateway::Refusal;
use tally_output::{CommandError, Exit, Output};
use tally_platform_target::gateway::{Client, Submission};
use tally_platform_target::{Local, wait_until_ready};
use tally_runner::run::Interrupt;

/// Start timeout of a platform for one expression.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest wait of one poll for the answer; the gateway allows no more.
const MAX_LONG_POLL: Duration = Duration::from_secs(20);
/// The pause between two polls, which fail at once while the gateway is down.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The gateway's response to a submission that it accepted.
#[derive(Deserialize)]
struct Accepted {
    id: String,
}

/// The part of a poll's response that tells whether it is the answer.
#[derive(Deserialize)]
struct Poll {
    status: String,
}

/// The parts of an answer that are printed as text.
#[derive(Deserialize)]
struct Answer {
    outcome: String,
    value: Option<String>,
    error: Option<AnswerError>,
    #[serde(default)]
    tasks: Vec<CertifiedTask>,
}

#[derive(Deserialize)]
struct AnswerError {
    message: Option<String>,
}

/// Computes the expression on the running platform, or on one started for it.
pub(crate) fn run(args: &Calc, output: &Output) -> Result<Exit, CommandError> {
    // The argument is a bare expression, or has the form `"expression": 3 + 5`.
    let text = match tally_expression::parse_report_form(&args.expression) {
        Ok(text) => text,
        Err(diagnostic) if args.expression.trim_start().starts_with('"') => {
            return Err(CommandError::invalid(
                "expression",
                &args.expression,
                vec![diagnostic],
            ));
        }
        Err(_) => &args.expression,
    };

    let expression = parse_expression(text)?;
    let running_gateway = if args.reference {
        None
    } else {
        crate::gateway::find_address(args.platform)
    };
    if running_gateway.is_none()
        && let Some((name, _)) = expression.calls().next()
    {
        let help =
            format!("run `tally up` and `tally deploy {name} MODULE` first, and do not use --reference");
        return Err(CommandError::refusal(
            format!("only a running platform can call `{name}`"),
            help,
        ));
    }

    if args.reference {
        let outcome = expression.evaluate();
        output.line(&outcome.to_string());
        output.document(&json!({ "outcome": outcome, "certified": false }));
        return Ok(exit_of(&outcome));
    }
    // A temporary platform runs until this function returns.
    let (address, _temporary_platform) = match running_gateway {
        Some(address) => (address, None),
        None => {
            let started = start_temporary_platform(output).map_err(CommandError::setup)?;
            (started.platform.state().http, Some(started))
        }
    };
    let mut answer = submit_and_wait(address, text, answer_timeout(args.wait))?;
    answer["expression"] = json!(text);
    print_answer(&answer, args, output)
}

/// Parses an expression that the user gave, which may call functions.
pub(crate) fn parse_expression(text: &str) -> Result<Expression, CommandError> {
    tally_expression::parse_with_calls(text)
        .map_err(|error| CommandError::invalid("expression", text, error.diagnostics))
}

/// A platform started for one expression, with its data directory.
struct TemporaryPlatform {
    platform: Platform,
    /// Declared last, so that it is removed only after the platform has stopped.
    _data_dir: tempfile::TempDir,
}

fn start_temporary_platform(output: &Output) -> Result<TemporaryPlatform, Cause> {
    let dir = tempfile::Builder::new().prefix("tally-").tempdir()?;
    Interrupt::listen()
        .exit_on_first_signal()
        .remove_on_forced_exit(dir.path());
    let options = Options {
        data: dir.path().to_owned(),
        platform: PlatformConfig::default(),
        http: None,
        daemon: false,
        timeout: START_TIMEOUT,
    };
    let progress = tally_trial::Foreground::new(output.progress());
    let platform = Platform::start(&options)?;
    wait_until_ready(
        &Local(platform.state().clone()),
        &options.platform,
        START_TIMEOUT,
        &progress,
    )?;
    Ok(TemporaryPlatform {
        platform,
        _data_dir: dir,
    })
}

fn submit_and_wait(address: SocketAddr, expression: &str, timeout: Duration) -> Result<Value, CommandError> {
    let mut client = Client::new(address, Duration::from_secs(5));
    let key = format!("calc-{:032x}", rand::random::<u128>());
    let submission = Submission {
        target: address,
        expression,
        idempotency_key: &key,
        tag: None,
        work_key: None,
    };
    let reply = client
        .submit(&submission, timeout)
        .map_err(CommandError::failed)?;
    if reply.status == 400
        && let Some(refusal) = Refusal::from_body(&reply.body)
    {
        return Err(CommandError::bad_input(refusal.message));
    }

    let body: Value = serde_json::from_slice(&reply.body).unwrap_or(Value::Null);
    let Accepted { id } = Accepted::deserialize(&body)
        .map_err(|_| CommandError::failed(format!("not accepted ({}): {body}", reply.status)))?;
    await_answer(address, &id, timeout).map_err(CommandError::failed)
}

/// The timeout for `--wait`, capped at 136 years so that its deadline does not overflow the clock.
fn answer_timeout(seconds: u64) -> Duration {
    Duration::from_secs(seconds.min(u64::from(u32::MAX)))
}

fn await_answer(address: SocketAddr, id: &str, timeout: Duration) -> Result<Value, String> {
    let deadline = std::time::Instant::now() + timeout;
    loop {
        let time_left = deadline.saturating_duration_since(std::time::Instant::now());
        let path = format!(
            "/v1/expressions/{id}?certificate=true&wait={}ms",
            time_left.min(MAX_LONG_POLL).as_millis()
        );
        let reply = Client::new(address, time_left.min(MAX_LONG_POLL) + Duration::from_secs(5)).get(&path);

        // The request is durable, so its answer survives a restart of the control plane.
        let last_poll = match reply {
            Ok(reply) if reply.status == 404 => return Err(format!("the platform no longer knows {id}")),
            Ok(reply) => match serde_json::from_slice::<Value>(&reply.body) {
                Ok(answer) if Poll::deserialize(&answer).is_ok_and(|poll| poll.status == "done") => {
                    return Ok(answer);
                }
                _ => format!("status {}", reply.status),
            },
            Err(error) => error.to_string(),
        };
        if time_left.is_zero() {
            return Err(format!(
                "no answer within {timeout:?}; it stays accepted as {id} (the last poll: {last_poll})"
            ));
        }
        std::thread::sleep(RETRY_INTERVAL);
    }
}

/// `--json` passes on the whole `document`, with whatever keys the release of the running platform has.
fn print_answer(document: &Value, args: &Calc, output: &Output) -> Result<Exit, CommandError> {
    let answer = Answer::deserialize(document).map_err(|error| {
        output.document(document);
        CommandError::bug(error).context("the gateway's answer cannot be read")
    })?;

    output.text(answer.value.as_deref().unwrap_or(&answer.outcome));
    if let Some(detail) = answer.error.and_then(|error| error.message) {
        output.note(&detail);
    }
    if args.trace {
        print_trace(&answer.tasks, output);
    }
    output.document(document);
    let outcome = Outcome::try_from(answer.outcome).map_err(CommandError::bug)?;
    Ok(exit_of(&outcome))
}

/// An error such as a division by zero is a valid answer, but the command fails because it has no value to print.
fn exit_of(outcome: &Outcome) -> Exit {
    match outcome.value() {
        Ok(_) => Exit::Pass,
        Err(_) => Exit::Fail,
    }
}

fn print_trace(tasks: &[CertifiedTask], output: &Output) {
    for task in tasks {
        let index = task.job.task.index;
        // The `Display` of an outcome or a set ignores the width.
        let outcome = task.outcome.to_string();
        let set = task.set.to_string();

        let votes = task
            .certificate
            .as_deref()
            .and_then(decode_hex)
            .and_then(|bytes| tally_consensus::Certificate::decode(&bytes).ok())
            .map_or("not replicated".to_owned(), |certificate| {
                let voters: Vec<String> = certificate
                    .votes
                    .iter()
                    .map(|vote| vote.member.to_string())
                    .collect();
                let route = if task.fallback { ", without an order" } else { "" };
                format!(
                    "certified by replicas {} in epoch {}{route}",
                    voters.join(", "),
                    certificate.epoch.0
                )
            });

        output.text(&format!(
            "  task {index}  {} = {outcome:<12} {set:<8} queue {:.2} ms, compute and vote {:.2} ms, {votes}",
            describe_job(&task.job),
            millis_between(task.ready, task.dispatched),
            millis_between(task.dispatched, task.done),
        ));
    }
}

fn millis_between(from: Instant, to: Instant) -> f64 {
    to.as_nanos().saturating_sub(from.as_nanos()) as f64 / 1e6
}

/// What a job computed: two operands, or the expression where it was not split.
fn describe_job(job: &Job) -> String {
    if let Some(call) = Call::of(job) {
        let arguments: Vec<String> = call.arguments.iter().map(|argument| quote(argument)).collect();
        return format!("{}({})", call.name, arguments.join(", "));
    }

    match &job.expression {
        Some(expression) => expression.clone(),
        None => format!("{} {} {}", job.left, job.operation.symbol(), job.right),
    }
}

pub(super) fn decode_hex(text: &str) -> Option<Vec<u8>> {
    let digits = text.as_bytes();
    if !digits.len().is_multiple_of(2) {
        return None;
    }
    digits
        .as_chunks::<2>()
        .0
        .iter()
        .map(|pair| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use tally_model::{Job, Operation, RequestId, TaskId};

    use super::{answer_timeout, describe_job};

    #[test]
    fn the_longest_wait_has_a_deadline() {
        assert_eq!(answer_timeout(30).as_secs(), 30);
        assert!(
            std::time::Instant::now()
                .checked_add(answer_timeout(u64::MAX))
                .is_some()
        );
    }

    /// A trace shows the two operands of a task, or all of an expression that was not split.
    #[test]
    fn a_trace_shows_what_was_computed() {
        let mut job = Job {
            task: TaskId {
                request: RequestId(1),
                index: 0,
            },
            operation: Operation::Mul,
            expression: None,
            left: "8".into(),
            right: "-2".into(),
        };
        assert_eq!(describe_job(&job), "8 * -2");
        job.expression = Some("(3+5)*-2".into());
        assert_eq!(describe_job(&job), "(3+5)*-2");
    }
}

//! The stored form of a [`RequestRecord`]: one flat object, with the field names of run folder version 1.

use std::borrow::Cow;
use std::ops::Not;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use super::{Cause, Completion, Observed, Op, Outcome, RegisterOp, RequestRecord, Timing, Transcript};
use crate::status::{Code, Meaning, Status};
use crate::time::TrialTime;

#[derive(Serialize, Deserialize)]
struct Stored<'a> {
    /// The number of the request in the trial, from 0.
    n: u64,
    /// The index of its `[[load]]`.
    load: u16,
    /// The index of its step, among those of the load in `contract.json`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    step: Option<u16>,
    /// The index of the node that got its last attempt, among the `nodes` in `contract.json`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    node: Option<u16>,
    /// The request as in the experiment, with placeholders.
    request: Cow<'a, str>,
    /// When it was due.
    intended: TrialTime,
    /// When its first attempt began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sent: Option<TrialTime>,
    /// When the first byte of the response arrived.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    first_byte: Option<TrialTime>,
    /// When the response was complete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    done: Option<TrialTime>,
    /// When Tally stopped waiting for a response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    gave_up: Option<TrialTime>,
    /// Its outcome.
    fate: Outcome,
    /// Why it did not succeed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cause: Option<Cause>,
    /// The status of the response: a number in HTTP, otherwise a name; 0 without a response.
    status: StoredStatus,
    /// The number of a gRPC status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    grpc: Option<u8>,
    /// An error of commands that rules out any effect of this attempt.
    #[serde(default, skip_serializing_if = "Not::not")]
    definite: bool,
    /// The name of an error that is no HTTP status, such as `UNAVAILABLE` or `40001`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    code: Option<Cow<'a, str>>,
    /// How often it was sent.
    attempts: u32,
    /// The bytes sent, without TLS.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    tx: u32,
    /// The bytes received, without TLS.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    rx: u32,
    /// How many attempts repeated one that raced with the close of an idle connection.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    resent: u32,
    /// How many redirects were followed.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    redirects: u8,
    /// An earlier attempt may have taken effect too.
    #[serde(default, skip_serializing_if = "Not::not")]
    may_repeat: bool,
    /// It succeeded, but its status acknowledges no write: a redirect, or an error that a check expects.
    #[serde(default, skip_serializing_if = "Not::not")]
    unconfirmed: bool,
    /// The iteration that ended with it: its `user`, when it `began`, how long it `took`, and its `ending` unless it completed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    iteration: Option<crate::iteration::Iteration>,
    /// The samples of custom metrics and of a stream (`stream.events`, `stream.first_event`, `stream.event_gap`), and the duration of a group (`group.NAME`), as pairs of name and value.
    #[serde(default, skip_serializing_if = "<[_]>::is_empty")]
    samples: Cow<'a, [(String, serde_json::Number)]>,
    /// For a sender or a listener: the number in the `{{ id }}` that it `sent`; the `socket` that it used, by the number of its handshake; whether it `is_answered` there; and what it has `heard` since the last request, as pairs of such a number and a time. `is_cut` says that more arrived.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    messages: Option<Cow<'a, super::Messages>>,
    /// It went to another origin than the target.
    #[serde(default, skip_serializing_if = "Not::not")]
    elsewhere: bool,
    /// The request alone decides that it is no success.
    #[serde(default, skip_serializing_if = "Not::not")]
    deterministic: bool,
    /// It is an acknowledged write that must be read back.
    #[serde(default, skip_serializing_if = "Not::not")]
    owed: bool,
    /// The name of the check that the response failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    unmet: Option<Cow<'a, str>>,
    /// That check failed only on the duration.
    #[serde(default, skip_serializing_if = "Not::not")]
    too_slow: bool,
    /// For a response that is no success: whether it passed each of its checks in `contract.json`, or `null` if that was not evaluated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    checks: Vec<Option<bool>>,
    /// It was denied after a fault or a stated lifetime may have ended its login, or it found its WebSocket cut by an earlier fault.
    #[serde(default, skip_serializing_if = "Not::not")]
    session_expired: bool,
    /// Only in runs of earlier releases, for a load with `reads` or `writes`: the `key`, the `value`, and whether it is a `write`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    access: Option<Access<'a>>,
    /// With a model: the operation.
    #[serde(
        default,
        deserialize_with = "keep_null",
        skip_serializing_if = "Option::is_none"
    )]
    input: Option<Cow<'a, Value>>,
    /// With a model: its result.
    #[serde(
        default,
        deserialize_with = "keep_null",
        skip_serializing_if = "Option::is_none"
    )]
    output: Option<Cow<'a, Value>>,
    /// The cause in words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reason: Option<Cow<'a, str>>,
    /// Excerpts of the `request` as it was sent, and of the `response`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    transcript: Option<Cow<'a, Transcript>>,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum StoredStatus {
    /// Of HTTP, or 0 without a response. Older histories have the nearest HTTP status in every protocol.
    Number(u16),
    Name(String),
}

impl Stored<'_> {
    fn status(&self) -> Option<Status> {
        if matches!(self.status, StoredStatus::Number(0)) {
            return None;
        }
        if let Some(code) = self.grpc {
            return Some(Status::Grpc(Code::numbered(code.into())));
        }
        Some(match (&self.status, self.code.as_deref()) {
            (StoredStatus::Name(name), None) if name == "OK" => Status::OK,
            (StoredStatus::Name(name), _) if self.definite => Status::named(name, Meaning::Refused),
            (StoredStatus::Name(name), _) => Status::named(name, Meaning::Unknown),
            (StoredStatus::Number(number @ 400..), Some(name)) => legacy_error_status(*number, name),
            (StoredStatus::Number(number), _) => Status::Http(*number),
        })
    }
}

/// Older histories store an error of any protocol as its nearest HTTP status, with its `name` in `code`.
fn legacy_error_status(http_status: u16, name: &str) -> Status {
    if let Some(grpc) = Code::named(name).map(Status::Grpc)
        && grpc.http() == http_status
    {
        return grpc;
    }
    match http_status {
        400 => Status::named(name, Meaning::Refused),
        500 => Status::named(name, Meaning::Unknown),
        _ => Status::Http(http_status),
    }
}

/// Keeps a `null` that is stored apart from a field that is absent: a read may well return `null`.
fn keep_null<'de, 'a, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Cow<'a, Value>>, D::Error> {
    Value::deserialize(deserializer).map(|value| Some(Cow::Owned(value)))
}

/// A write, or a read that observed the key. A read without a value found the key absent.
#[derive(Serialize, Deserialize)]
struct Access<'a> {
    key: Cow<'a, str>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    value: Option<Cow<'a, str>>,
    #[serde(default, skip_serializing_if = "Not::not")]
    write: bool,
}

impl Serialize for RequestRecord {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { op, done } = self;
        let access = match (&op.register, &done.observed) {
            (Some(RegisterOp::Write { key, value }), _) => Some(Access {
                key: Cow::from(key),
                value: Some(Cow::from(value)),
                write: true,
            }),
            (Some(RegisterOp::Read { key }), Some(Observed::Value(value))) => Some(Access {
                key: Cow::from(key),
                value: Some(Cow::from(value)),
                write: false,
            }),
            (Some(RegisterOp::Read { key }), Some(Observed::Absent)) => Some(Access {
                key: Cow::from(key),
                value: None,
                write: false,
            }),
            (Some(RegisterOp::Read { .. }), None) | (None, _) => None,
        };

        let stored = Stored {
            n: op.id,
            load: op.load,
            step: op.step,
            node: op.node,
            input: op.input.as_deref().map(Cow::Borrowed),
            output: done.output.as_deref().map(Cow::Borrowed),
            request: Cow::from(&op.function),
            intended: op.intended,
            sent: done.timing.sent,
            first_byte: done.timing.first_byte,
            done: done.timing.done,
            gave_up: done.timing.gave_up,
            fate: done.outcome,
            cause: done.cause,
            status: match done.status {
                None => StoredStatus::Number(0),
                Some(Status::Http(status)) => StoredStatus::Number(status),
                Some(named) => StoredStatus::Name(named.to_string()),
            },
            grpc: match done.status {
                Some(Status::Grpc(code)) => Some(code.number()),
                _ => None,
            },
            definite: matches!(done.status, Some(Status::Named(_, Meaning::Refused))),
            code: done.code.as_ref().map(Cow::from),
            attempts: done.attempts,
            tx: done.bytes_sent,
            rx: done.bytes_received,
            resent: done.resent,
            redirects: done.redirects,
            may_repeat: done.may_repeat,
            unconfirmed: done.unconfirmed,
            iteration: done.iteration,
            samples: Cow::from(&done.samples),
            messages: done.messages.as_deref().map(Cow::Borrowed),
            elsewhere: done.elsewhere,
            deterministic: done.is_deterministic,
            owed: done.needs_read_back,
            unmet: done.failed_check.as_ref().map(Cow::from),
            checks: done.checks.clone(),
            too_slow: done.too_slow,
            session_expired: done.session_expired,
            access,
            reason: done.reason.as_ref().map(Cow::from),
            transcript: done.transcript.as_ref().map(Cow::Borrowed),
        };
        stored.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for RequestRecord {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let stored = Stored::deserialize(deserializer)?;
        let status = stored.status();
        // Older histories mark an error status as acknowledged if it passed the checks, and have an `access` for every read
        // that got a response.
        let unconfirmed =
            stored.unconfirmed || (stored.fate == Outcome::Ok && status.is_some_and(Status::is_error));
        let has_observed_key = (stored.fate == Outcome::Ok && !unconfirmed)
            || status.is_some_and(|status| matches!(status.http(), 404 | 410));

        let (register, observed) = match stored.access {
            None => (None, None),
            Some(access) => {
                let key = access.key.into_owned();
                let value = access.value.map(Cow::into_owned);
                if access.write {
                    let value = value.unwrap_or_default();
                    (Some(RegisterOp::Write { key, value }), None)
                } else {
                    let observed = has_observed_key.then(|| value.map_or(Observed::Absent, Observed::Value));
                    (Some(RegisterOp::Read { key }), observed)
                }
            }
        };

        Ok(Self {
            op: Op {
                id: stored.n,
                load: stored.load,
                step: stored.step,
                node: stored.node,
                input: stored.input.map(|input| Box::new(input.into_owned())),
                function: stored.request.into_owned(),
                intended: stored.intended,
                register,
            },
            done: Completion {
                outcome: stored.fate,
                cause: stored.cause,
                reason: stored.reason.map(Cow::into_owned),
                timing: Timing {
                    sent: stored.sent,
                    first_byte: stored.first_byte,
                    done: stored.done,
                    gave_up: stored.gave_up,
                },
                status,
                code: stored.code.map(Cow::into_owned),
                attempts: stored.attempts,
                bytes_sent: stored.tx,
                bytes_received: stored.rx,
                output: stored.output.map(|output| Box::new(output.into_owned())),
                resent: stored.resent,
                redirects: stored.redirects,
                may_repeat: stored.may_repeat,
                unconfirmed,
                needs_read_back: stored.owed && !unconfirmed,
                failed_check: stored.unmet.map(Cow::into_owned),
                checks: stored.checks,
                too_slow: stored.too_slow,
                iteration: stored.iteration,
                samples: stored.samples.into_owned(),
                messages: stored.messages.map(|messages| Box::new(messages.into_owned())),
                elsewhere: stored.elsewhere,
                is_deterministic: stored.deterministic,
                session_expired: stored.session_expired,
                observed,
                transcript: stored.transcript.map(Cow::into_owned),
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> RequestRecord {
        serde_json::from_str(line).unwrap()
    }

    #[test]
    fn lines_of_version_1_are_written_back_unchanged() {
        for line in [
            r#"{"n":7,"load":1,"request":"PUT /k","intended":5,"sent":6,"first_byte":7,"done":8,"fate":"ok","status":201,"attempts":1,"owed":true,"access":{"key":"k","value":"v","write":true}}"#,
            r#"{"n":8,"load":0,"request":"GET /k","intended":5,"sent":6,"done":8,"fate":"fail","status":404,"attempts":2,"access":{"key":"k"},"reason":"the status is 404"}"#,
            r#"{"n":9,"load":0,"request":"GET /","intended":5,"fate":"info","status":200,"attempts":1,"unmet":"created"}"#,
            r#"{"n":9,"load":0,"step":1,"node":0,"request":"GET k","intended":5,"fate":"ok","status":200,"attempts":1,"tx":9,"rx":5,"input":["r",1],"output":null}"#,
        ] {
            assert_eq!(serde_json::to_string(&read(line)).unwrap(), line);
        }
    }

    #[test]
    fn a_status_is_stored_by_its_name_and_read_from_the_number_of_older_histories() {
        let line = |fields: &str| {
            format!(r#"{{"n":1,"load":0,"request":"x","intended":5,"fate":"info",{fields},"attempts":1}}"#)
        };
        for (old, new, status) in [
            (
                r#""status":400,"code":"READONLY""#,
                r#""status":"READONLY","definite":true,"code":"READONLY""#,
                Status::named("READONLY", Meaning::Refused),
            ),
            (
                r#""status":500,"code":"57P01""#,
                r#""status":"57P01","code":"57P01""#,
                Status::named("57P01", Meaning::Unknown),
            ),
            (
                r#""status":404,"code":"NOT_FOUND""#,
                r#""status":"NOT_FOUND","grpc":5,"code":"NOT_FOUND""#,
                Status::Grpc(Code::NOT_FOUND),
            ),
        ] {
            let record = read(&line(old));
            assert_eq!(record.done.status, Some(status));
            assert_eq!(serde_json::to_string(&record).unwrap(), line(new));
            assert_eq!(read(&line(new)), record);
        }
    }

    #[test]
    fn an_error_status_in_an_old_history_is_no_acknowledgement_and_no_observation() {
        let write = read(
            r#"{"n":1,"load":0,"request":"PUT /k","intended":5,"fate":"ok","status":503,"attempts":1,"owed":true}"#,
        );
        assert!(!write.done.is_acknowledged() && !write.done.needs_read_back);
        let line = r#"{"n":1,"load":0,"request":"GET /k","intended":5,"fate":"info","status":503,"attempts":1,"access":{"key":"k","value":"busy"}}"#;
        assert_eq!(read(line).done.observed, None);
    }
}

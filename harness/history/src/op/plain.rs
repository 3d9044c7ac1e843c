//! The fast path for the most common line: a successful request with nothing else to record.
//!
//! It writes the same bytes and reads the same values as `stored.rs`, without serde and without allocating. Any other request,
//! and any line that is spelled differently, takes the general path.

use std::time::Duration;

use tally_base::nanos;

use super::{Completion, Op, Outcome, RequestRecord, Timing};
use crate::iteration::{Ending, Iteration};
use crate::status::{Code, Status};
use crate::time::TrialTime;

/// The stored outcome and status of a successful gRPC call.
const GRPC_OK: &[u8] = br#","fate":"ok","status":"OK","grpc":0"#;
/// The same for the other protocols whose statuses are names.
const COMMAND_OK: &[u8] = br#","fate":"ok","status":"OK""#;

/// Whether JSON stores this byte of a string as it is.
fn is_literal(byte: u8) -> bool {
    byte >= 0x20 && byte != b'"' && byte != b'\\'
}

impl RequestRecord {
    /// Whether [`RequestRecord::write_plain`] can write this request.
    pub(crate) fn is_plain(&self) -> bool {
        // Without `..`, so that a new field cannot be forgotten here.
        let Completion {
            outcome: Outcome::Ok,
            cause: None,
            reason: None,
            timing:
                Timing {
                    sent: Some(_),
                    first_byte: Some(_),
                    done: Some(_),
                    gave_up: None,
                },
            status: Some(Status::Http(_) | Status::Grpc(Code::OK) | Status::OK),
            code: None,
            attempts: _,
            bytes_sent: _,
            bytes_received: _,
            resent: 0,
            redirects: 0,
            may_repeat: false,
            unconfirmed: false,
            needs_read_back: _,
            failed_check: None,
            too_slow: false,
            ref checks,
            session_expired: false,
            observed: None,
            output: None,
            transcript: None,
            iteration:
                None
                | Some(Iteration {
                    ending: Ending::Completed,
                    ..
                }),
            ref samples,
            elsewhere: false,
            is_deterministic: false,
            messages: None,
        } = self.done
        else {
            return false;
        };

        let Op {
            id: _,
            load: _,
            step: _,
            node: _,
            function,
            intended: _,
            register: None,
            input: None,
        } = &self.op
        else {
            return false;
        };

        checks.is_empty() && samples.is_empty() && function.bytes().all(is_literal)
    }

    /// Appends the history line of a plain request, without its newline.
    pub(crate) fn write_plain(&self, line: &mut Vec<u8>) {
        fn write_field<const N: usize>(line: &mut Vec<u8>, prefix: &[u8; N], number: u64) {
            line.extend_from_slice(prefix);
            line.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
        }

        let Self { op, done } = self;
        write_field(line, br#"{"asked":{"n":"#, op.id);
        write_field(line, br#","load":"#, op.load.into());
        if let Some(step) = op.step {
            write_field(line, br#","step":"#, step.into());
        }
        if let Some(node) = op.node {
            write_field(line, br#","node":"#, node.into());
        }
        line.extend_from_slice(br#","request":""#);
        line.extend_from_slice(op.function.as_bytes());
        write_field(line, br#"","intended":"#, op.intended.0);
        write_field(line, br#","sent":"#, done.timing.sent.unwrap_or_default().0);
        write_field(
            line,
            br#","first_byte":"#,
            done.timing.first_byte.unwrap_or_default().0,
        );
        write_field(line, br#","done":"#, done.timing.done.unwrap_or_default().0);

        match done.status {
            Some(Status::Http(status)) => write_field(line, br#","fate":"ok","status":"#, status.into()),
            Some(Status::Grpc(_)) => line.extend_from_slice(GRPC_OK),
            _ => line.extend_from_slice(COMMAND_OK),
        }
        write_field(line, br#","attempts":"#, done.attempts.into());
        if done.bytes_sent > 0 {
            write_field(line, br#","tx":"#, done.bytes_sent.into());
        }
        if done.bytes_received > 0 {
            write_field(line, br#","rx":"#, done.bytes_received.into());
        }

        if let Some(iteration) = &done.iteration {
            write_field(line, br#","iteration":{"user":"#, iteration.user.into());
            write_field(line, br#","began":"#, iteration.began.0);
            write_field(line, br#","took":"#, nanos(iteration.took));
            line.push(b'}');
        }
        if done.needs_read_back {
            line.extend_from_slice(br#","owed":true"#);
        }
        line.extend_from_slice(b"}}");
    }
}

/// Reads plain lines into one record, which it reuses.
#[derive(Debug)]
pub(crate) struct PlainReader(RequestRecord);

impl Default for PlainReader {
    fn default() -> Self {
        Self(RequestRecord {
            op: Op::new(0, 0, String::new(), TrialTime::START),
            done: Completion::new(Outcome::Ok, None, Timing::default()),
        })
    }
}

impl PlainReader {
    /// The request on `line`; none if that is not exactly what [`RequestRecord::write_plain`] writes.
    pub(crate) fn read(&mut self, mut line: &[u8]) -> Option<&RequestRecord> {
        let RequestRecord { op, done } = &mut self.0;
        let rest = &mut line;
        op.id = take_field(rest, br#"{"asked":{"n":"#)?;
        op.load = take_field(rest, br#","load":"#)?.try_into().ok()?;
        op.step = take_optional(rest, br#","step":"#);
        op.node = take_optional(rest, br#","node":"#);

        *rest = rest.strip_prefix(br#","request":""#)?;
        // Most lines repeat the function of the one before, which needs no second validation.
        let is_same_function = rest
            .strip_prefix(op.function.as_bytes())
            .is_some_and(|after| after.starts_with(b"\""));
        if !is_same_function {
            let length = rest.iter().position(|byte| !is_literal(*byte))?;
            std::str::from_utf8(&rest[..length])
                .ok()?
                .clone_into(&mut op.function);
        }
        *rest = &rest[op.function.len()..];

        op.intended = TrialTime(take_field(rest, br#"","intended":"#)?);
        done.timing.sent = Some(TrialTime(take_field(rest, br#","sent":"#)?));
        done.timing.first_byte = Some(TrialTime(take_field(rest, br#","first_byte":"#)?));
        done.timing.done = Some(TrialTime(take_field(rest, br#","done":"#)?));
        done.status = Some(take_status(rest)?);
        done.attempts = take_field(rest, br#","attempts":"#)?.try_into().ok()?;
        done.bytes_sent = take_optional(rest, br#","tx":"#).unwrap_or(0);
        done.bytes_received = take_optional(rest, br#","rx":"#).unwrap_or(0);

        done.iteration = None;
        if let Some(user) = take_optional(rest, br#","iteration":{"user":"#) {
            done.iteration = Some(Iteration {
                user,
                began: TrialTime(take_field(rest, br#","began":"#)?),
                took: Duration::from_nanos(take_field(rest, br#","took":"#)?),
                ending: Ending::Completed,
            });
            *rest = rest.strip_prefix(b"}")?;
        }
        done.needs_read_back = *rest == br#","owed":true}}"#;
        let is_whole_line = done.needs_read_back || *rest == b"}}";
        is_whole_line.then_some(&self.0)
    }
}

/// Consumes the outcome and the status. An error status is left to the general path, which marks such a success as unconfirmed.
fn take_status(rest: &mut &[u8]) -> Option<Status> {
    if let Some(status) = take_optional(rest, br#","fate":"ok","status":"#) {
        return (1..400).contains(&status).then_some(Status::Http(status));
    }
    // `COMMAND_OK` is a prefix of `GRPC_OK`, so the longer one is tried first.
    if let Some(after) = rest.strip_prefix(GRPC_OK) {
        *rest = after;
        return Some(Status::Grpc(Code::OK));
    }
    *rest = rest.strip_prefix(COMMAND_OK)?;
    Some(Status::OK)
}

/// Like [`take_field`], but consumes nothing if it fails, so that a malformed field makes the next one fail.
fn take_optional<T: TryFrom<u64>, const N: usize>(rest: &mut &[u8], prefix: &[u8; N]) -> Option<T> {
    let mut after = *rest;
    let number = take_field(&mut after, prefix)?.try_into().ok()?;
    *rest = after;
    Some(number)
}

/// Consumes `prefix` and the number that follows it.
fn take_field<const N: usize>(rest: &mut &[u8], prefix: &[u8; N]) -> Option<u64> {
    let (found, digits) = rest.split_first_chunk::<N>()?;
    if found != prefix {
        return None;
    }
    let mut number = 0_u64;
    let mut length = 0;
    while let Some(digit) = digits.get(length).filter(|byte| byte.is_ascii_digit()) {
        number = number.wrapping_mul(10).wrapping_add(u64::from(digit - b'0'));
        length += 1;
    }
    *rest = &digits[length..];
    // Up to 19 digits cannot overflow, and JSON has no leading zeros.
    (length == 1 || ((2..=19).contains(&length) && digits[0] != b'0')).then_some(number)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::option::weighted;
    use proptest::prelude::*;

    use super::*;
    use crate::op::{Cause, Observed, RegisterOp, Transcript};

    fn general_line(record: &RequestRecord) -> Vec<u8> {
        serde_json::to_vec(&BTreeMap::from([("asked", record)])).unwrap()
    }

    fn general_record(line: &[u8]) -> Option<RequestRecord> {
        let mut lines: BTreeMap<String, RequestRecord> = serde_json::from_slice(line).ok()?;
        lines.remove("asked")
    }

    /// Plain requests, and those that differ from one in a single field.
    fn records() -> impl Strategy<Value = RequestRecord> {
        let number = || (any::<u64>(), 0..64_u32).prop_map(|(bits, shift)| bits >> shift);
        let time = || weighted(0.95, number().prop_map(TrialTime));
        let function = prop_oneof!["GET /a?b?", "[ -~\u{e9}\n\x7f]{0,6}"];
        let op = (number(), any::<u16>(), function, number().prop_map(TrialTime));
        let done = (time(), time(), time(), 0..500_u16, any::<u32>(), any::<bool>());
        (op, done, 0..36).prop_map(|((id, load, function, intended), done, change)| {
            let (sent, first_byte, end, status, attempts, needs_read_back) = done;
            let timing = Timing {
                sent,
                first_byte,
                done: end,
                gave_up: None,
            };
            let mut op = Op::new(id, load, function, intended);
            let mut done = Completion {
                attempts,
                needs_read_back,
                ..Completion::new(Outcome::Ok, Some(status.into()), timing)
            };
            let text = || "x".to_owned();
            match change {
                0 => done.outcome = Outcome::Unknown,
                1 => done.cause = Some(Cause::Check),
                2 => done.reason = Some(text()),
                3 => done.timing.gave_up = Some(TrialTime(1)),
                4 => done.code = Some(text()),
                5 => done.resent = 1,
                6 => done.may_repeat = true,
                7 => done.unconfirmed = true,
                8 => done.failed_check = Some(text()),
                9 => done.too_slow = true,
                10 => done.transcript = Some(Transcript::default()),
                11 => {
                    op.register = Some(RegisterOp::Write {
                        key: text(),
                        value: text(),
                    });
                }
                12 => {
                    (op.register, done.observed) =
                        (Some(RegisterOp::Read { key: text() }), Some(Observed::Absent));
                }
                13 => op.input = Some(Box::new(1.into())),
                14 => done.output = Some(Box::new(1.into())),
                15 => op.step = Some(load),
                16 => op.node = Some(status),
                17 => done.bytes_received = attempts,
                18..22 => {
                    (op.step, op.node) = (Some(0), Some(load));
                    (done.bytes_sent, done.bytes_received) = (attempts, status.into());
                }
                22 => done.redirects = 1,
                25 => done.elsewhere = true,
                26 => done.samples.push((text(), 1.into())),
                27..30 => {
                    let ending = if change == 27 {
                        Ending::Failed
                    } else {
                        Ending::Completed
                    };
                    done.iteration = Some(Iteration {
                        user: attempts,
                        began: intended,
                        took: Duration::from_nanos(id),
                        ending,
                    });
                }
                23 => done.status = Some(Status::OK),
                24 => done.status = Some(Status::Grpc(Code::OK)),
                _ => {}
            }
            RequestRecord { op, done }
        })
    }

    proptest! {
        /// One reader sees all lines, intact and with one byte changed, as it does in a file.
        #[test]
        fn the_fast_path_equals_the_general_one(
            cases in prop::collection::vec((records(), any::<prop::sample::Index>(), prop_oneof![any::<u8>(), b'0'..=b'9']), 40),
        ) {
            let mut reader = PlainReader::default();
            for (record, place, byte) in cases {
                let line = general_line(&record);
                if record.is_plain() {
                    let mut fast = Vec::new();
                    record.write_plain(&mut fast);
                    prop_assert_eq!(&fast, &line);
                }
                let mut changed = line.clone();
                changed[place.index(line.len())] = byte;
                for line in [line, changed] {
                    if let Some(fast) = reader.read(&line) {
                        prop_assert_eq!(Some(fast.clone()), general_record(&line));
                    }
                }
            }
        }
    }

    #[test]
    fn an_ordinary_success_takes_the_fast_path() {
        let line = br#"{"asked":{"n":7,"load":0,"request":"GET /","intended":5,"sent":6,"first_byte":7,"done":8,"fate":"ok","status":200,"attempts":1}}"#;
        assert!(PlainReader::default().read(line).unwrap().is_plain());
        let line = br#"{"asked":{"n":7,"load":0,"step":2,"node":0,"request":"GET /","intended":5,"sent":6,"first_byte":7,"done":8,"fate":"ok","status":"OK","attempts":1,"tx":40,"rx":90}}"#;
        assert!(PlainReader::default().read(line).unwrap().is_plain());
    }
}

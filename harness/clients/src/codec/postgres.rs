//! PostgreSQL's extended query protocol. Each statement is prepared once per connection.
//!
//! A statement is sent when the one before has completed, as an application does it, so that transactions interleave. Only the
//! last is followed by Sync, which makes statements without `BEGIN` one implicit transaction.

mod auth;
mod rows;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::BytesMut;
use fallible_iterator::FallibleIterator as _;
use postgres_protocol::IsNull;
use postgres_protocol::message::backend::{ErrorResponseBody, Message};
use postgres_protocol::message::frontend;

use super::commands::{Commands, ErrorReply};
use super::{Codec, Decoded, Event, TOO_LARGE};
pub(super) use auth::Account;
use auth::Authentication;
use rows::{Column, Results};

/// SSLRequest, and the byte with which a server accepts it.
pub(super) const START_TLS: (&[u8], u8) = (&[0, 0, 0, 8, 4, 210, 22, 47], b'S');
const MALFORMED: &str = "the response does not follow PostgreSQL's protocol";
/// Further statements of a connection are parsed each time.
const MAX_PREPARED: usize = 256;
/// SQLSTATEs that may come after a commit: connection exceptions, `statement_completion_unknown`, operator intervention, system and
/// internal errors.
const INDEFINITE: [&str; 5] = ["08", "40003", "57", "58", "XX"];
/// SQLSTATEs of a prepared statement that is gone or outdated. Only a new connection helps.
const STALE: [&str; 2] = ["26000", "0A000"];

#[derive(Debug, Default)]
struct Prepared {
    /// Empty for the unnamed statement.
    name: String,
    columns: Vec<Column>,
}

/// The request in flight.
#[derive(Debug, Default)]
struct Progress {
    id: Option<u32>,
    /// The offset of its next statement.
    next: usize,
    received: usize,
    has_begun: bool,
    is_synced: bool,
    may_have_committed: bool,
    is_left_open: bool,
    error: Option<ErrorReply>,
}

#[derive(Debug, Default)]
pub(super) struct Postgres {
    limit: usize,
    /// None once the server is ready for queries.
    authentication: Option<Authentication>,
    is_closing: bool,
    input: BytesMut,
    output: BytesMut,
    prepared: BTreeMap<Vec<u8>, Arc<Prepared>>,
    names: u64,
    /// The text and name of the statement whose description is awaited.
    preparing: (Vec<u8>, String),
    statement: Arc<Prepared>,
    request: Vec<u8>,
    progress: Progress,
    results: Results,
}

impl Postgres {
    pub(super) fn new(limit: usize, account: Arc<Account>) -> Self {
        Self {
            limit,
            authentication: Some(Authentication::new(account)),
            ..Self::default()
        }
    }

    fn send_statement(&mut self) -> io::Result<()> {
        let mut commands = Commands(&self.request[self.progress.next..]);
        let mut arguments = commands.next().ok_or(io::ErrorKind::InvalidInput)?;
        let (sql, out) = (arguments.next().flatten().unwrap_or_default(), &mut self.output);
        let name = if let Some(prepared) = self.prepared.get(sql) {
            self.statement = Arc::clone(prepared);
            &prepared.name
        } else {
            self.names += 1;
            let name = if self.prepared.len() < MAX_PREPARED {
                format!("t{}", self.names)
            } else {
                String::new()
            };
            frontend::parse(&name, &String::from_utf8_lossy(sql), [], out)?;
            frontend::describe(b'S', &name, out)?;
            self.preparing = (sql.to_vec(), name);
            &self.preparing.1
        };
        let write = |value: Option<&[u8]>, out: &mut BytesMut| {
            out.extend_from_slice(value.unwrap_or_default());
            Ok(value.map_or(IsNull::Yes, |_| IsNull::No))
        };
        frontend::bind("", name, [], arguments, write, [], out).map_err(|_| io::ErrorKind::InvalidInput)?;
        frontend::execute("", 0, out)?;
        // A procedure may commit, and then fail.
        let keyword = sql
            .split(|byte| !byte.is_ascii_alphabetic())
            .next()
            .unwrap_or_default();
        self.progress.may_have_committed |=
            keyword.eq_ignore_ascii_case(b"CALL") || keyword.eq_ignore_ascii_case(b"DO");
        self.progress.next = self.request.len() - commands.0.len();
        self.progress.is_synced = commands.0.is_empty();
        if self.progress.is_synced {
            frontend::sync(out);
        } else {
            frontend::flush(out);
        }
        self.results.begin_statement();
        Ok(())
    }

    fn on_message(&mut self, message: Message, decoded: &mut Decoded) -> io::Result<()> {
        match (message, &mut self.authentication) {
            (
                Message::NoticeResponse(_)
                | Message::NotificationResponse(_)
                | Message::ParameterStatus(_)
                | Message::BackendKeyData(_),
                _,
            ) => {}
            (Message::ErrorResponse(body), _) => self.on_error(&body, decoded)?,
            (Message::ReadyForQuery(_), Some(_)) => {
                self.authentication = None;
                if self.progress.id.is_some() {
                    self.send_statement()?;
                }
            }
            (message, Some(authentication)) => {
                if let Err(why) = authentication.reply(&message, &mut self.output) {
                    self.close_with(&ErrorReply::new("28000", why.to_string(), true), decoded);
                }
            }
            (Message::ParseComplete | Message::ParameterDescription(_) | Message::BindComplete, _) => {
                self.progress.has_begun = true;
            }
            (Message::NoData, _) => self.on_described(Vec::new()),
            (Message::RowDescription(body), _) => self.on_described(Column::all(&body)?),
            (Message::DataRow(row), _) => self.results.row(&self.statement.columns, &row)?,
            (Message::CommandComplete(body), _) => self.on_complete(body.tag()?)?,
            (Message::EmptyQueryResponse, _) => self.on_complete("")?,
            (Message::ReadyForQuery(body), _) if body.status() == b'I' => self.finish(decoded),
            (Message::ReadyForQuery(_), _) if !self.progress.is_left_open => {
                self.progress.is_left_open = true;
                frontend::query("ROLLBACK", &mut self.output)?;
            }
            _ => return Err(io::ErrorKind::InvalidData.into()),
        }
        Ok(())
    }

    fn on_described(&mut self, columns: Vec<Column>) {
        let (sql, name) = std::mem::take(&mut self.preparing);
        self.statement = Arc::new(Prepared { name, columns });
        if !self.statement.name.is_empty() {
            self.prepared.insert(sql, Arc::clone(&self.statement));
        }
    }

    fn on_complete(&mut self, tag: &str) -> io::Result<()> {
        self.results.end_statement(tag);
        match tag {
            "COMMIT" | "COMMIT PREPARED" | "PREPARE TRANSACTION" => self.progress.may_have_committed = true,
            "DISCARD ALL" | "DEALLOCATE ALL" => self.prepared.clear(),
            _ => {}
        }
        if self.progress.is_synced {
            Ok(())
        } else {
            self.send_statement()
        }
    }

    /// The outcome rule: an error rolls its transaction back, unless it is about the server or the connection.
    fn on_error(&mut self, body: &ErrorResponseBody, decoded: &mut Decoded) -> io::Result<()> {
        let field = |kind| -> io::Result<String> {
            let found = body.fields().find(|field| Ok(field.type_() == kind))?;
            Ok(found
                .map(|field| String::from_utf8_lossy(field.value_bytes()).into_owned())
                .unwrap_or_default())
        };
        let is_unsent = self.authentication.is_some();
        let mut error = ErrorReply::new(&field(b'C')?, field(b'M')?, is_unsent);
        let is_fatal = [field(b'V')?, field(b'S')?]
            .iter()
            .any(|severity| severity == "FATAL" || severity == "PANIC");
        if is_unsent || is_fatal {
            self.close_with(&error, decoded);
            return Ok(());
        }
        error.is_definite = !self.progress.may_have_committed
            && !INDEFINITE.iter().any(|class| error.code.starts_with(class));
        self.progress.error.get_or_insert(error);
        if !std::mem::replace(&mut self.progress.is_synced, true) {
            frontend::sync(&mut self.output);
        }
        Ok(())
    }

    fn close_with(&mut self, error: &ErrorReply, decoded: &mut Decoded) {
        self.is_closing = true;
        if let Some(id) = self.progress.id.take() {
            error.report(id, decoded);
        }
    }

    fn finish(&mut self, decoded: &mut Decoded) {
        let progress = std::mem::take(&mut self.progress);
        let Some(id) = progress.id else { return };
        match progress.error {
            Some(error) => {
                self.is_closing = STALE.contains(&error.code.as_str());
                error.report(id, decoded);
            }
            None if progress.is_left_open => decoded.event(
                id,
                Event::Invalid("a request has `BEGIN` without `COMMIT`; it was rolled back"),
            ),
            None => decoded.response(id, 200, self.results.finish()),
        }
    }

    fn flush(&mut self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.output);
        self.output.clear();
    }
}

impl Codec for Postgres {
    fn open(&mut self, out: &mut Vec<u8>) {
        if let Some(authentication) = &self.authentication {
            self.is_closing = authentication.start(&mut self.output).is_err();
        }
        self.flush(out);
    }

    fn capacity(&self) -> usize {
        usize::from(!self.is_closing)
    }

    fn encode(&mut self, id: u32, request: &[u8], out: &mut Vec<u8>) -> Result<(), &'static str> {
        request.clone_into(&mut self.request);
        self.results.clear();
        self.progress = Progress::default();
        if self.is_closing || self.authentication.is_none() && self.send_statement().is_err() {
            self.output.clear();
            return Err("a statement or the login has a NUL character, or there are too many parameters");
        }
        self.progress.id = Some(id);
        self.flush(out);
        Ok(())
    }

    fn decode(&mut self, input: &[u8], decoded: &mut Decoded, out: &mut Vec<u8>) -> Result<(), &'static str> {
        self.input.extend_from_slice(input);
        while let (Some(&[_, a, b, c, d]), false) = (self.input.first_chunk(), self.is_closing) {
            // Checked first, because the parser reserves as much as a message claims.
            let length = u32::from_be_bytes([a, b, c, d]) as usize + 1;
            if self.progress.received + length > self.limit {
                return Err(if self.authentication.is_some() {
                    MALFORMED
                } else {
                    TOO_LARGE
                });
            }
            let Some(message) = Message::parse(&mut self.input).map_err(|_| MALFORMED)? else {
                break;
            };
            self.progress.received += if self.authentication.is_some() { 0 } else { length };
            self.on_message(message, decoded).map_err(|_| MALFORMED)?;
        }
        if let Some(id) = self.progress.id.filter(|_| self.progress.has_begun) {
            decoded.event(id, Event::Partial);
        }
        self.flush(out);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::commands::testing::{request, respond};

    /// Each word is a message: its type and its body, with `|` for NUL.
    fn messages(text: &str) -> Vec<u8> {
        let frame = |word: &str| {
            [
                &word.as_bytes()[..1],
                &(word.len() as u32 + 3).to_be_bytes(),
                &word.as_bytes()[1..],
            ]
            .concat()
        };
        text.replace('|', "\0").split(' ').flat_map(frame).collect()
    }

    #[test]
    fn an_error_is_definite_only_if_nothing_can_have_been_committed() {
        let long = format!("R|||| ZI C{}|", "x".repeat(200));
        for (statements, replies, expected) in [
            (
                "X",
                "R|||| ZI 1 n 2 CX| ZI",
                r#"200 {"rows":[],"value":null,"count":0}"#,
            ),
            ("X", "R|||| ZI 1 n 2 CX|", "no response"),
            ("X", "R|||| ZI 1 n 2 CX| ESERROR|C40001|| ZI", "400 40001"),
            ("X", "R|||| ZI ESERROR|C40003|| ZI", "500 40003"),
            ("X", "R|||| ZI ESPANIC|C53100||", "500 53100"),
            ("X", "ESFATAL|C57P03||", "400 57P03"),
            ("call", "R|||| ZI ESERROR|C23505|| ZI", "500 23505"),
            (
                "BEGIN; X; COMMIT",
                "R|||| ZI CBEGIN| ESERROR|C23505|| ZE CROLLBACK| ZI",
                "400 23505",
            ),
            (
                "X; COMMIT; Y",
                "R|||| ZI CX| CCOMMIT| ESERROR|C23505|| ZI",
                "500 23505",
            ),
            ("BEGIN", "R|||| ZI CBEGIN| ZT CROLLBACK| ZI", "no response"),
            ("X", &long, TOO_LARGE),
        ] {
            let (mut codec, mut out) = (Postgres::new(100, Arc::default()), Vec::new());
            codec.encode(0, &request(statements), &mut out).unwrap();
            assert_eq!(
                respond(&mut codec, &messages(replies), &mut out),
                expected,
                "{replies}"
            );
        }
    }
}

//! PostgreSQL's extended query protocol. Each statement is prepared once per connection, unless a connection pooler
//! such as PgBouncer switches sessions and so loses it.
//!
//! A statement is sent when the one before has completed, as an application does it, so that transactions interleave.
//! Only the last is followed by Sync, which makes statements without `BEGIN` one implicit transaction.

mod auth;
mod rows;
mod server;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::BytesMut;
use fallible_iterator::FallibleIterator as _;
use postgres_protocol::IsNull;
use postgres_protocol::message::backend::{ErrorFields, ErrorResponseBody, Message};
use postgres_protocol::message::frontend;

use super::commands::{Commands, ErrorReply};
use super::{Codec, DecodeError, Decoded, Event};
pub(super) use auth::Account;
use auth::Authentication;
use rows::{Column, Results};
use server::Server;

/// SSLRequest, and the byte with which a server accepts it.
pub(super) const START_TLS: (&[u8], u8) = (&[0, 0, 0, 8, 4, 210, 22, 47], b'S');
const MALFORMED: &str = "the response does not follow PostgreSQL's protocol";
/// Further statements of a connection are parsed each time.
const MAX_PREPARED: usize = 256;
/// SQLSTATEs that may come after a commit: connection exceptions, `statement_completion_unknown`, operator intervention, system and
/// internal errors.
const INDEFINITE_SQLSTATES: [&str; 5] = ["08", "40003", "57", "58", "XX"];
/// The SQLSTATE of a prepared statement whose result type has changed. Only a new connection helps.
const RESULT_TYPE_CHANGED: &str = "0A000";
/// The SQLSTATE of a prepared statement that the session does not have.
const NOT_PREPARED: &str = "26000";
/// The SQLSTATE of a failed login.
const INVALID_AUTHORIZATION: &str = "28000";
/// Makes a Close or Describe message refer to a prepared statement, not to a portal.
const STATEMENT: u8 = b'S';

// The fields of an error or a notice.
const SQLSTATE_FIELD: u8 = b'C';
const MESSAGE_FIELD: u8 = b'M';
const ROUTINE_FIELD: u8 = b'R';
const SEVERITY_FIELD: u8 = b'V';
const TRANSLATED_SEVERITY_FIELD: u8 = b'S';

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
    /// The offset of the next statement in the request.
    next: usize,
    /// The bytes of the response so far.
    received: usize,
    /// Whether the server has begun to respond.
    has_begun: bool,
    /// Whether Sync was sent, after the last statement or after an error.
    is_synced: bool,
    may_have_committed: bool,
    /// Whether the statement in flight may commit, and so wait for a standby.
    may_be_committing: bool,
    /// Whether that statement was prepared by an earlier request, and the server has not found it yet.
    awaits_binding: bool,
    /// Whether the request starts over after the rollback, because its prepared statement was lost.
    restarts: bool,
    /// Whether the request ended inside a transaction, so that `ROLLBACK` was sent.
    is_left_open: bool,
    error: Option<ErrorReply>,
}

#[derive(Debug, Default)]
pub(super) struct Postgres {
    limit: usize,
    server: Arc<Server>,
    /// None once the login is complete.
    authentication: Option<Authentication>,
    /// Whether the result of [`Server::STANDBY_QUERY`] is awaited, which follows the login.
    awaits_standby_setting: bool,
    /// The process id and secret key that a CancelRequest needs.
    cancel_key: Option<(i32, i32)>,
    is_closing: bool,
    input: BytesMut,
    output: BytesMut,
    /// The prepared statements, by their SQL text.
    prepared: BTreeMap<Vec<u8>, Arc<Prepared>>,
    /// The text and name of the statement whose description is awaited.
    preparing: (Vec<u8>, String),
    statement: Arc<Prepared>,
    request: Vec<u8>,
    progress: Progress,
    results: Results,
}

impl Postgres {
    pub(super) fn new(limit: usize, account: Arc<Account>, server: Arc<Server>) -> Self {
        Self {
            limit,
            server,
            authentication: Some(Authentication::new(account)),
            ..Self::default()
        }
    }

    /// Whether requests still have to wait.
    const fn is_starting(&self) -> bool {
        self.authentication.is_some() || self.awaits_standby_setting
    }

    fn send_statement(&mut self) -> io::Result<()> {
        let mut commands = Commands(&self.request[self.progress.next..]);
        let mut arguments = commands.next().ok_or(io::ErrorKind::InvalidInput)?;
        let sql = arguments.next().flatten().unwrap_or_default();
        let out = &mut self.output;

        // After a commit, a request could not start over if the statement turned out to be lost.
        let may_prepare = !self.server.is_pooled() && !self.progress.may_have_committed;
        let prepared = if may_prepare { self.prepared.get(sql) } else { None };
        self.progress.awaits_binding = prepared.is_some();
        let name = if let Some(prepared) = prepared {
            self.statement = Arc::clone(prepared);
            &prepared.name
        } else {
            let mut name = String::new();
            if may_prepare && self.prepared.len() < MAX_PREPARED {
                name = self.server.statement_name(sql);
                // Behind a pooler, another connection may have prepared it in this session.
                frontend::close(STATEMENT, &name, out)?;
            }
            frontend::parse(&name, &String::from_utf8_lossy(sql), [], out)?;
            frontend::describe(STATEMENT, &name, out)?;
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
        let starts_with_any = |keywords: &[&str]| {
            keywords
                .iter()
                .any(|known| keyword.eq_ignore_ascii_case(known.as_bytes()))
        };
        self.progress.may_have_committed |= starts_with_any(&["CALL", "DO"]);
        self.progress.next = self.request.len() - commands.0.len();
        self.progress.is_synced = commands.0.is_empty();
        self.progress.may_be_committing =
            self.progress.is_synced || starts_with_any(&["CALL", "DO", "COMMIT", "END", "PREPARE"]);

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
            (Message::NotificationResponse(_) | Message::ParameterStatus(_), _) => {}
            (Message::BackendKeyData(body), _) => {
                self.cancel_key = Some((body.process_id(), body.secret_key()));
            }
            (Message::NoticeResponse(body), _) => self.on_notice(|kind| field(body.fields(), kind))?,
            (Message::ErrorResponse(body), _) => self.on_error(&body, decoded)?,
            (Message::ReadyForQuery(_), Some(_)) if self.server.needs_standby_query() => {
                (self.authentication, self.awaits_standby_setting) = (None, true);
                frontend::query(Server::STANDBY_QUERY, &mut self.output)?;
            }
            (Message::ReadyForQuery(_), authentication)
                if authentication.is_some() || self.awaits_standby_setting =>
            {
                (self.authentication, self.awaits_standby_setting) = (None, false);
                if self.progress.id.is_some() {
                    self.send_statement()?;
                }
            }
            (Message::DataRow(row), _) if self.awaits_standby_setting => {
                self.server.set_standby(
                    row.ranges()
                        .next()?
                        .flatten()
                        .is_some_and(|names| !names.is_empty()),
                );
            }
            _ if self.awaits_standby_setting => {}
            (message, Some(authentication)) => {
                if let Err(why) = authentication.reply(&message, &mut self.output) {
                    self.close_with(
                        &ErrorReply::new(INVALID_AUTHORIZATION, why.to_string(), true),
                        decoded,
                    );
                }
            }
            (
                Message::CloseComplete
                | Message::ParseComplete
                | Message::ParameterDescription(_)
                | Message::BindComplete,
                _,
            ) => (self.progress.has_begun, self.progress.awaits_binding) = (true, false),
            (Message::NoData, _) => self.on_described(Vec::new()),
            (Message::RowDescription(body), _) => self.on_described(Column::all(&body)?),
            (Message::DataRow(row), _) => self.results.row(&self.statement.columns, &row)?,
            (Message::CommandComplete(body), _) => self.on_complete(body.tag()?)?,
            (Message::EmptyQueryResponse, _) => self.on_complete("")?,
            // Status `I` is idle: no transaction is open.
            (Message::ReadyForQuery(body), _) if body.status() == b'I' => self.finish(decoded)?,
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

    /// A commit whose wait for the standby is cancelled still succeeds, with only a warning. Its text may be translated, so it is
    /// recognised by the function that raises it, in `syncrep.c`.
    fn on_notice(&mut self, field: impl Fn(u8) -> io::Result<String>) -> io::Result<()> {
        if field(ROUTINE_FIELD)? == "SyncRepWaitForLSN" && field(SEVERITY_FIELD)? == "WARNING" {
            self.progress.may_have_committed = true;
            self.progress.error = Some(ErrorReply::new("UNCONFIRMED", field(MESSAGE_FIELD)?, false));
        }
        Ok(())
    }

    /// Handles an error, and decides whether the request certainly had no effect. An error rolls its transaction back,
    /// so that holds unless something may have been committed already, or the error is about the server or the
    /// connection.
    fn on_error(&mut self, body: &ErrorResponseBody, decoded: &mut Decoded) -> io::Result<()> {
        let field = |kind| field(body.fields(), kind);
        let is_unsent = self.is_starting();
        let mut error = ErrorReply::new(&field(SQLSTATE_FIELD)?, field(MESSAGE_FIELD)?, is_unsent);
        let is_fatal = [field(SEVERITY_FIELD)?, field(TRANSLATED_SEVERITY_FIELD)?]
            .iter()
            .any(|severity| severity == "FATAL" || severity == "PANIC");
        if self.authentication.is_some() || is_fatal {
            self.close_with(&error, decoded);
            return Ok(());
        }
        if self.awaits_standby_setting {
            // Other databases speak this protocol too, and lack the setting.
            return Ok(());
        }
        if self.progress.awaits_binding && error.code == NOT_PREPARED {
            self.server.set_pooled();
            self.progress.restarts = true;
        }
        error.is_definite = !self.progress.may_have_committed
            && !INDEFINITE_SQLSTATES
                .iter()
                .any(|class| error.code.starts_with(class));
        self.progress.error.get_or_insert(error);
        // After an error, the server discards all messages until it gets Sync.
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

    fn finish(&mut self, decoded: &mut Decoded) -> io::Result<()> {
        let progress = std::mem::take(&mut self.progress);
        let Some(id) = progress.id else { return Ok(()) };
        match progress.error {
            Some(_) if progress.restarts => {
                self.progress.id = Some(id);
                self.results.clear();
                self.send_statement()?;
            }
            Some(error) => {
                self.is_closing = error.code == RESULT_TYPE_CHANGED;
                error.report(id, decoded);
            }
            None if progress.is_left_open => decoded.event(
                id,
                Event::Invalid("a request has `BEGIN` without `COMMIT`; it was rolled back".into()),
            ),
            None => decoded.response(id, self.results.finish()),
        }
        Ok(())
    }

    fn flush(&mut self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.output);
        self.output.clear();
    }
}

/// A field of an error or a notice; empty if it is missing.
fn field(mut fields: ErrorFields<'_>, kind: u8) -> io::Result<String> {
    let found = fields.find(|field| Ok(field.type_() == kind))?;
    Ok(found
        .map(|field| String::from_utf8_lossy(field.value_bytes()).into_owned())
        .unwrap_or_default())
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
        // During the login, the request is only stored. `on_message` sends it once the server is ready.
        if self.is_closing || !self.is_starting() && self.send_statement().is_err() {
            self.output.clear();
            return Err("a statement or the login has a NUL character, or there are too many parameters");
        }
        self.progress.id = Some(id);
        self.flush(out);
        Ok(())
    }

    fn decode(&mut self, input: &[u8], decoded: &mut Decoded, out: &mut Vec<u8>) -> Result<(), DecodeError> {
        self.input.extend_from_slice(input);
        // A message begins with a type byte and a four-byte length, which does not count the type byte.
        while let (Some(&[_, a, b, c, d]), false) = (self.input.first_chunk(), self.is_closing) {
            // Checked first, because the parser reserves as much as a message claims.
            let length = u32::from_be_bytes([a, b, c, d]) as usize + 1;
            if self.progress.received + length > self.limit {
                return Err(if self.authentication.is_some() {
                    MALFORMED.into()
                } else {
                    DecodeError::TooLarge
                });
            }
            let Some(message) = Message::parse(&mut self.input).map_err(|_| MALFORMED)? else {
                break;
            };
            self.progress.received += if self.is_starting() { 0 } else { length };
            self.on_message(message, decoded).map_err(|_| MALFORMED)?;
        }
        if let Some(id) = self.progress.id
            && self.progress.has_begun
        {
            decoded.event(id, Event::Partial);
        }
        self.flush(out);
        Ok(())
    }

    /// Cancelling a commit that waits for a standby would show its unreplicated writes to other clients. A failover could then lose
    /// what they have read, which would be Tally's doing.
    fn cancellation(&self) -> Option<Vec<u8>> {
        let may_await_standby = self.progress.may_be_committing && self.server.has_standby();
        if self.progress.id.is_none() || self.is_starting() || may_await_standby {
            return None;
        }
        let ((process, secret), mut request) = (self.cancel_key?, BytesMut::new());
        frontend::cancel_request(process, secret, &mut request);
        Some(request.to_vec())
    }
}

#[cfg(test)]
mod tests;

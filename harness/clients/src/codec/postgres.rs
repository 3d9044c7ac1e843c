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

/// A statement whose description is awaited.
#[derive(Debug, Default)]
struct Preparing {
    sql: Vec<u8>,
    name: String,
}

/// The request in flight.
#[derive(Debug, Default)]
struct Progress {
    id: Option<u32>,
    /// The offset of the next statement in the request.
    next_statement: usize,
    /// The bytes of the response so far.
    received_bytes: usize,
    /// Whether the server has begun to respond.
    has_begun: bool,
    /// Whether Sync was sent, after the last statement or after an error.
    has_sent_sync: bool,
    /// Whether a statement may have committed already, so that an error no longer means that nothing changed.
    may_have_committed: bool,
    /// Whether the statement in flight may commit, and so wait for a standby.
    may_be_committing: bool,
    /// Whether that statement was prepared by an earlier request, and the server has not found it yet.
    awaits_binding: bool,
    /// Whether the request starts over after the rollback, because its prepared statement was lost.
    restarts: bool,
    /// Whether the request ended inside a transaction, so that `ROLLBACK` was sent.
    left_transaction_open: bool,
    error: Option<ErrorReply>,
}

#[derive(Debug, Default)]
pub(super) struct Postgres {
    max_response_bytes: usize,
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
    preparing: Preparing,
    /// The statement in flight.
    statement: Arc<Prepared>,
    request: Vec<u8>,
    progress: Progress,
    results: Results,
}

impl Postgres {
    pub(super) fn new(max_response_bytes: usize, account: Arc<Account>, server: Arc<Server>) -> Self {
        Self {
            max_response_bytes,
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
        let mut commands = Commands(&self.request[self.progress.next_statement..]);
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
            self.preparing = Preparing {
                sql: sql.to_vec(),
                name,
            };
            &self.preparing.name
        };

        let write_parameter = |value: Option<&[u8]>, out: &mut BytesMut| {
            out.extend_from_slice(value.unwrap_or_default());
            Ok(value.map_or(IsNull::Yes, |_| IsNull::No))
        };
        // `""` is the unnamed portal, the empty lists select the text format, and 0 means no limit on rows.
        frontend::bind("", name, [], arguments, write_parameter, [], out)
            .map_err(|_| io::ErrorKind::InvalidInput)?;
        frontend::execute("", 0, out)?;

        let keyword = sql
            .split(|byte| !byte.is_ascii_alphabetic())
            .next()
            .unwrap_or_default();
        let keyword_is_one_of = |keywords: &[&str]| {
            keywords
                .iter()
                .any(|known| keyword.eq_ignore_ascii_case(known.as_bytes()))
        };
        // A procedure may commit, and then fail.
        self.progress.may_have_committed |= keyword_is_one_of(&["CALL", "DO"]);
        self.progress.next_statement = self.request.len() - commands.0.len();
        self.progress.has_sent_sync = commands.0.is_empty();
        self.progress.may_be_committing =
            self.progress.has_sent_sync || keyword_is_one_of(&["CALL", "DO", "COMMIT", "END", "PREPARE"]);

        if self.progress.has_sent_sync {
            frontend::sync(out);
        } else {
            frontend::flush(out);
        }
        self.results.begin_statement();
        Ok(())
    }

    fn on_message(&mut self, message: Message, decoded: &mut Decoded) -> io::Result<()> {
        match message {
            Message::NotificationResponse(_) | Message::ParameterStatus(_) => {}
            Message::BackendKeyData(body) => {
                self.cancel_key = Some((body.process_id(), body.secret_key()));
            }
            Message::NoticeResponse(body) => self.on_notice(|kind| field(body.fields(), kind))?,
            Message::ErrorResponse(body) => self.on_error(&body, decoded)?,
            // The login is complete.
            Message::ReadyForQuery(_)
                if self.authentication.is_some() && self.server.needs_standby_query() =>
            {
                self.authentication = None;
                self.awaits_standby_setting = true;
                frontend::query(Server::STANDBY_QUERY, &mut self.output)?;
            }
            Message::ReadyForQuery(_) if self.is_starting() => {
                self.authentication = None;
                self.awaits_standby_setting = false;
                if self.progress.id.is_some() {
                    self.send_statement()?;
                }
            }
            Message::DataRow(row) if self.awaits_standby_setting => {
                let standby_names = row.ranges().next()?.flatten();
                self.server
                    .record_standby_answer(standby_names.is_some_and(|names| !names.is_empty()));
            }
            _ if self.awaits_standby_setting => {}
            message if self.authentication.is_some() => self.on_login_message(&message, decoded),
            Message::CloseComplete
            | Message::ParseComplete
            | Message::ParameterDescription(_)
            | Message::BindComplete => {
                self.progress.has_begun = true;
                self.progress.awaits_binding = false;
            }
            Message::NoData => self.on_described(Vec::new()),
            Message::RowDescription(body) => self.on_described(Column::all(&body)?),
            Message::DataRow(row) => self.results.push_row(&self.statement.columns, &row)?,
            Message::CommandComplete(body) => self.on_complete(body.tag()?)?,
            Message::EmptyQueryResponse => self.on_complete("")?,
            // Status `I` is idle: no transaction is open.
            Message::ReadyForQuery(body) if body.status() == b'I' => self.finish(decoded)?,
            Message::ReadyForQuery(_) if !self.progress.left_transaction_open => {
                self.progress.left_transaction_open = true;
                frontend::query("ROLLBACK", &mut self.output)?;
            }
            _ => return Err(io::ErrorKind::InvalidData.into()),
        }
        Ok(())
    }

    fn on_login_message(&mut self, message: &Message, decoded: &mut Decoded) {
        if let Some(authentication) = &mut self.authentication
            && let Err(why) = authentication.reply(message, &mut self.output)
        {
            let error = ErrorReply::new(INVALID_AUTHORIZATION, why.to_string(), true);
            self.close_with(&error, decoded);
        }
    }

    fn on_described(&mut self, columns: Vec<Column>) {
        let Preparing { sql, name } = std::mem::take(&mut self.preparing);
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
        if self.progress.has_sent_sync {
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
        if !self.progress.has_sent_sync {
            self.progress.has_sent_sync = true;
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
            None if progress.left_transaction_open => decoded.push_event(
                id,
                Event::Invalid("a request has `BEGIN` without `COMMIT`; it was rolled back".into()),
            ),
            None => decoded.push_response(id, self.results.finish()),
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
    Ok(found.map_or_default(|field| String::from_utf8_lossy(field.value_bytes()).into_owned()))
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
        if self.is_closing || (!self.is_starting() && self.send_statement().is_err()) {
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
        while !self.is_closing
            && let Some(&[_, a, b, c, d]) = self.input.first_chunk()
        {
            // Checked first, because the parser reserves as much as a message claims.
            let length = u32::from_be_bytes([a, b, c, d]) as usize + 1;
            if self.progress.received_bytes + length > self.max_response_bytes {
                // Login messages are short, so a huge length there suggests another protocol.
                return Err(if self.authentication.is_some() {
                    MALFORMED.into()
                } else {
                    DecodeError::TooLarge
                });
            }
            let Some(message) = Message::parse(&mut self.input).map_err(|_| MALFORMED)? else {
                break;
            };
            if !self.is_starting() {
                self.progress.received_bytes += length;
            }
            self.on_message(message, decoded).map_err(|_| MALFORMED)?;
        }
        if let Some(id) = self.progress.id
            && self.progress.has_begun
        {
            decoded.push_event(id, Event::Partial);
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
        let (process, secret) = self.cancel_key?;
        let mut request = BytesMut::new();
        frontend::cancel_request(process, secret, &mut request);
        Some(request.to_vec())
    }
}

#[cfg(test)]
mod tests;

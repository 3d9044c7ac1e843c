//! RESP2, the protocol of Redis and Valkey. The commands of a request are sent together; requests are not pipelined.
//!
//! Replies are converted to JSON as they arrive, so a long one is never parsed twice and delays no request.

use std::sync::Arc;

use super::commands::{ASK_MARKER, Arguments, Commands, ErrorReply, Login, push_string};
use super::{Codec, DecodeError, Decoded, Event};

const MALFORMED: &str = "the response is not RESP2";
/// The deepest nesting of arrays. The replies of Redis' own commands have fewer than 10 levels.
const MAX_DEPTH: usize = 100;
const TOO_DEEP: &str = "the response has more than 100 levels of arrays";
/// The prefixes of errors with which a server rejects a command before it changes anything. Others, such as those of a proxy, leave
/// the outcome unknown.
const REJECTION_PREFIXES: [&str; 29] = [
    "ASK ",
    "BUSY",
    "CLUSTERDOWN ",
    "CROSSSLOT ",
    "DENIED ",
    "EXECABORT ",
    "LOADING ",
    "MASTERDOWN ",
    "MISCONF ",
    "MOVED ",
    "NOAUTH ",
    "NOGROUP ",
    "NOPERM ",
    "NOREPLICAS ",
    "NOSCRIPT ",
    "OOM ",
    "READONLY ",
    "REDIRECT ",
    "TRYAGAIN ",
    "WRONGTYPE ",
    "ERR increment or decrement would",
    "ERR invalid expire time",
    "ERR max number of clients",
    "ERR no such key",
    "ERR syntax error",
    "ERR unknown command",
    "ERR unknown subcommand",
    "ERR value is ",
    "ERR wrong number of arguments",
];

/// What a command's reply means for the outcome of its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CommandKind {
    Plain,
    /// An `ASKING` that Tally has added. Its reply is no part of the response.
    Asking,
    /// It changes no data by itself: `MULTI`, or a command that is queued.
    Preparation,
    /// A `WAIT` that is queued. It returns at once, and counts the copies of what was written before the transaction.
    QueuedWait,
    Watch,
    Exec,
    /// It may fail after it has written.
    Script,
    /// `WAIT` or `WAITAOF`, with its first two arguments. Each count in the reply must reach the argument at its
    /// position.
    Wait([i64; 2]),
}

impl CommandKind {
    fn of(command: Arguments<'_>, in_multi: &mut bool) -> Self {
        let mut words = command.map(Option::unwrap_or_default);
        let name = words.next().unwrap_or_default();
        let is_one_of = |names: &[&str]| {
            names
                .iter()
                .any(|known| name.eq_ignore_ascii_case(known.as_bytes()))
        };
        let mut number = || words.next().and_then(parse_integer).unwrap_or(0);
        // `MULTI` opens a transaction, which stays open until `EXEC` or `DISCARD`.
        if is_one_of(&["MULTI"]) {
            *in_multi = true;
        } else if *in_multi && is_one_of(&["EXEC", "DISCARD"]) {
            *in_multi = false;
        }
        if *in_multi && is_one_of(&["WAIT", "WAITAOF"]) {
            Self::QueuedWait
        } else if *in_multi {
            Self::Preparation
        } else if is_one_of(&["WATCH"]) {
            Self::Watch
        } else if is_one_of(&["EXEC"]) {
            Self::Exec
        } else if is_one_of(&["EVAL", "EVALSHA", "FCALL"]) {
            Self::Script
        } else if is_one_of(&["WAIT", "WAITAOF"]) {
            Self::Wait([number(), number()])
        } else {
            Self::Plain
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Resp {
    max_response_bytes: usize,
    login: Arc<Login>,
    /// The replies to `AUTH` and `SELECT` that are still to come.
    awaited_login_replies: usize,
    /// The request that waits for the login. Sent earlier, it could run as the wrong user or in the wrong database.
    held_request: Vec<u8>,
    is_connection_rejected: bool,
    /// The start of an incomplete element.
    input: Vec<u8>,
    /// The whole length of that element, once its first line is complete.
    awaited_length: Option<usize>,
    /// The request in flight.
    id: Option<u32>,
    /// The kind of each command of that request.
    kinds: Vec<CommandKind>,
    /// How many commands have their reply, and how many bytes have come for the request.
    replied_commands: usize,
    received_bytes: usize,
    /// How many elements each open array still lacks.
    open_arrays: Vec<i64>,
    json: Vec<u8>,
    /// The first error.
    error: Option<ErrorReply>,
    may_have_written: bool,
}

/// A reply, or a part of one.
#[derive(Clone, Copy)]
enum Element<'a> {
    Text(&'a [u8]),
    Error(&'a [u8]),
    Integer(i64),
    Array(i64),
    Null,
}

fn parse_integer(digits: &[u8]) -> Option<i64> {
    str::from_utf8(digits).ok()?.parse().ok()
}

/// What the input begins with.
enum Parsed<'a> {
    /// An element, and what follows it.
    Complete(Element<'a>, &'a [u8]),
    /// A part of one, with its whole length if that is known.
    Partial(Option<usize>),
}

/// Parses the first element. One that announces more than `max_response_bytes` bytes is refused before they come.
fn parse(input: &[u8], max_response_bytes: usize) -> Result<Parsed<'_>, DecodeError> {
    // The first byte gives the type: `+` text, `-` error, `:` integer, `$` text with a length, `*` array.
    if input.first().is_some_and(|kind| !b"+-:$*".contains(kind)) {
        return Err(MALFORMED.into());
    }
    let Some(end) = memchr::memchr(b'\n', input) else {
        return Ok(Parsed::Partial(None));
    };
    let ([kind, line @ .., b'\r', _], mut rest) = input.split_at(end + 1) else {
        return Err(MALFORMED.into());
    };
    let element = match (kind, parse_integer(line)) {
        (b'+', _) => Element::Text(line),
        (b'-', _) => Element::Error(line),
        (b':', Some(number)) => Element::Integer(number),
        (b'$' | b'*', Some(-1)) => Element::Null,
        (b'$' | b'*', Some(length @ 0..)) if length as u64 > max_response_bytes as u64 => {
            return Err(DecodeError::TooLarge);
        }
        (b'*', Some(length @ 0..)) => Element::Array(length),
        (b'$', Some(length @ 0..)) => {
            let length = length as usize + b"\r\n".len();
            let Some((text, after)) = rest.split_at_checked(length) else {
                return Ok(Parsed::Partial(Some(end + 1 + length)));
            };
            rest = after;
            Element::Text(text.strip_suffix(b"\r\n").ok_or(MALFORMED)?)
        }
        _ => return Err(MALFORMED.into()),
    };
    Ok(Parsed::Complete(element, rest))
}

fn push_command<'a>(words: impl Iterator<Item = &'a [u8]> + Clone, out: &mut Vec<u8>) {
    let push_length = |kind: u8, length: usize, out: &mut Vec<u8>| {
        out.push(kind);
        out.extend_from_slice(itoa::Buffer::new().format(length).as_bytes());
        out.extend_from_slice(b"\r\n");
    };
    push_length(b'*', words.clone().count(), out);
    for word in words {
        push_length(b'$', word.len(), out);
        out.extend_from_slice(word);
        out.extend_from_slice(b"\r\n");
    }
}

/// By convention, the first word of an error is its name.
fn error_reply(line: &[u8]) -> ErrorReply {
    let line = String::from_utf8_lossy(line);
    let named = line
        .split_once(' ')
        .filter(|(code, _)| code.bytes().all(|byte| byte.is_ascii_uppercase()));
    let (code, message) = named.unwrap_or(("ERR", &line));
    ErrorReply::new(
        code,
        message,
        REJECTION_PREFIXES.iter().any(|start| line.starts_with(start)),
    )
}

impl Resp {
    pub(super) fn new(max_response_bytes: usize, login: Arc<Login>) -> Self {
        Self {
            max_response_bytes,
            login,
            ..Self::default()
        }
    }

    fn on_element(
        &mut self,
        element: Element<'_>,
        decoded: &mut Decoded,
        out: &mut Vec<u8>,
    ) -> Result<(), &'static str> {
        if self.is_connection_rejected {
            return Ok(());
        }
        if matches!(element, Element::Array(_)) && self.open_arrays.len() == MAX_DEPTH {
            return Err(TOO_DEEP);
        }

        if let Some(id) = self.id
            && self.awaited_login_replies == 0
        {
            if self.kinds[self.replied_commands] == CommandKind::Asking {
                self.kinds.remove(self.replied_commands);
            } else {
                self.update_outcome(element);
                let is_complete = self.append_json(element);
                if is_complete {
                    self.finish(id, decoded);
                }
            }
            return Ok(());
        }

        match element {
            // An error during the login, or without a request, means that the server rejects the connection.
            Element::Error(line) => {
                self.is_connection_rejected = true;
                if let Some(id) = self.id.take() {
                    ErrorReply {
                        is_definite: true,
                        ..error_reply(line)
                    }
                    .report(id, decoded);
                }
            }
            Element::Text(_) if self.awaited_login_replies > 0 => {
                self.awaited_login_replies -= 1;
                if self.awaited_login_replies == 0 {
                    out.append(&mut self.held_request);
                }
            }
            _ => return Err("a reply came without a command"),
        }
        Ok(())
    }

    /// Records the request's first error, and whether the current command may have written. A request has definitely
    /// failed only if none of its commands can have written.
    fn update_outcome(&mut self, element: Element<'_>) {
        let kind = self.kinds[self.replied_commands];
        let error = match (element, kind) {
            (Element::Error(line), _) => Some(error_reply(line)),
            (Element::Null, CommandKind::Exec) if self.open_arrays.is_empty() => {
                Some(ErrorReply::new("ABORTED", "a watched key has changed", true))
            }
            (Element::Integer(confirmed), CommandKind::Wait(required)) => {
                // `WAITAOF` replies with an array of two numbers. With one element left, this is the second.
                let wanted = required[usize::from(self.open_arrays == [1])];
                (confirmed < wanted).then(|| {
                    ErrorReply::new(
                        "UNCONFIRMED",
                        format!("{confirmed} of {wanted} copies were confirmed in time"),
                        false,
                    )
                })
            }
            _ => None,
        };
        self.may_have_written |= match kind {
            // If `MULTI` itself was rejected, the commands after it are executed instead of queued.
            CommandKind::Preparation => {
                self.error.is_some() && error.is_none() && !matches!(element, Element::Text(b"QUEUED"))
            }
            CommandKind::Wait(_) | CommandKind::QueuedWait | CommandKind::Watch | CommandKind::Asking => {
                false
            }
            // Unlike other errors, these come before a script starts.
            CommandKind::Script => !error.as_ref().is_some_and(|error| {
                matches!(&*error.code, "ASK" | "LOADING" | "MOVED" | "NOAUTH" | "NOSCRIPT")
            }),
            CommandKind::Plain | CommandKind::Exec => !error.as_ref().is_some_and(|error| error.is_definite),
        };
        if self.error.is_none() {
            self.error = error;
        }
    }

    /// Appends an element to the JSON; returns whether that completes the response.
    fn append_json(&mut self, element: Element<'_>) -> bool {
        match element {
            Element::Text(text) | Element::Error(text) => push_string(text, &mut self.json),
            Element::Integer(number) => self
                .json
                .extend_from_slice(itoa::Buffer::new().format(number).as_bytes()),
            Element::Null => self.json.extend_from_slice(b"null"),
            Element::Array(0) => self.json.extend_from_slice(b"[]"),
            Element::Array(length) => {
                self.json.push(b'[');
                self.open_arrays.push(length);
                return false;
            }
        }
        // Closes each array that this element completes.
        while self.open_arrays.pop_if(|remaining| *remaining == 1).is_some() {
            self.json.push(b']');
        }
        match self.open_arrays.last_mut() {
            Some(remaining) => *remaining -= 1,
            None => self.replied_commands += 1,
        }
        let is_complete = self.replied_commands == self.kinds.len();
        self.json.push(if is_complete { b']' } else { b',' });
        is_complete
    }

    fn finish(&mut self, id: u32, decoded: &mut Decoded) {
        match self.error.take() {
            Some(error) => ErrorReply {
                is_definite: !self.may_have_written,
                ..error
            }
            .report(id, decoded),
            // The result of a single command is not wrapped in an array.
            None if self.replied_commands == 1 => {
                decoded.push_response(id, &self.json[1..self.json.len() - 1]);
            }
            None => decoded.push_response(id, &self.json),
        }
        self.id = None;
    }
}

impl Codec for Resp {
    fn open(&mut self, out: &mut Vec<u8>) {
        let Login {
            username,
            password,
            database,
            ..
        } = &*self.login;
        if username.is_some() || password.is_some() {
            let words = [
                Some("AUTH"),
                username.as_deref(),
                password.as_deref().or(Some("")),
            ];
            push_command(words.into_iter().flatten().map(str::as_bytes), out);
            self.awaited_login_replies += 1;
        }
        // A connection begins in database 0, and a restricted user may lack `SELECT`.
        if let Some(database) = database.as_deref().filter(|database| *database != "0") {
            push_command(["SELECT", database].into_iter().map(str::as_bytes), out);
            self.awaited_login_replies += 1;
        }
    }

    fn capacity(&self) -> usize {
        usize::from(!self.is_connection_rejected)
    }

    fn encode(&mut self, id: u32, request: &[u8], out: &mut Vec<u8>) -> Result<(), &'static str> {
        // After an `ASK` redirect, the new node serves a command only if `ASKING` precedes it.
        let unmarked = request.strip_prefix(&ASK_MARKER);
        let needs_asking = unmarked.is_some();
        let request = unmarked.unwrap_or(request);
        let mut in_multi = false;
        self.kinds.clear();
        self.kinds
            .extend(Commands(request).map(|command| CommandKind::of(command, &mut in_multi)));

        if self.kinds.is_empty() {
            return Err("a request has no command");
        }
        if in_multi {
            return Err("a request has `MULTI` without `EXEC`");
        }
        if self.kinds.contains(&CommandKind::QueuedWait) {
            return Err("`WAIT` confirms nothing inside `MULTI`; put it after `EXEC`");
        }
        // The keys would stay watched, and abort the transaction of another request.
        let last_watch_or_exec = self
            .kinds
            .iter()
            .rfind(|kind| matches!(kind, CommandKind::Watch | CommandKind::Exec));
        if last_watch_or_exec == Some(&CommandKind::Watch) {
            return Err("a request has `WATCH` without `EXEC`");
        }

        let out = if self.awaited_login_replies > 0 {
            &mut self.held_request
        } else {
            out
        };
        let mut kind_index = 0_usize;
        for command in Commands(request) {
            // `ASKING` holds for one command, or for a whole transaction.
            if needs_asking && (kind_index == 0 || self.kinds[kind_index - 1] != CommandKind::Preparation) {
                push_command([&b"ASKING"[..]].into_iter(), out);
                self.kinds.insert(kind_index, CommandKind::Asking);
                kind_index += 1;
            }
            kind_index += 1;
            push_command(command.map(Option::unwrap_or_default), out);
        }

        self.id = Some(id);
        self.replied_commands = 0;
        self.received_bytes = 0;
        self.may_have_written = false;
        self.json.clear();
        self.json.push(b'[');
        Ok(())
    }

    fn decode(&mut self, input: &[u8], decoded: &mut Decoded, out: &mut Vec<u8>) -> Result<(), DecodeError> {
        self.received_bytes += input.len();
        if self.received_bytes > self.max_response_bytes {
            return Err(DecodeError::TooLarge);
        }
        let was_logged_in = self.awaited_login_replies == 0;
        // An incomplete element is parsed again only when it can be complete, or a long one would take quadratic time.
        let may_complete = match self.awaited_length {
            Some(length) => self.input.len() + input.len() >= length,
            None => self.input.is_empty() || input.contains(&b'\n'),
        };
        self.input.extend_from_slice(input);
        if may_complete {
            let mut buffer = std::mem::take(&mut self.input);
            let mut rest = &buffer[..];
            self.awaited_length = loop {
                match parse(rest, self.max_response_bytes)? {
                    Parsed::Complete(element, after) => {
                        self.on_element(element, decoded, out)?;
                        rest = after;
                    }
                    Parsed::Partial(length) => break length,
                }
            };
            buffer.drain(..buffer.len() - rest.len());
            self.input = buffer;
        }
        if let Some(id) = self.id
            && was_logged_in
        {
            decoded.push_event(id, Event::Partial);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;

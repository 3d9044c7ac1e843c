//! RESP2, the protocol of Redis and Valkey. The commands of a request are sent together; requests are not pipelined.
//!
//! Replies are converted to JSON as they arrive, so a long one is never parsed twice and delays no request.

use std::sync::Arc;

use super::commands::{Arguments, Commands, ErrorReply, Login, push_string};
use super::{Codec, Decoded, Event, TOO_LARGE};

const MALFORMED: &str = "the response is not RESP2";
/// How the errors begin with which a server rejects a command before it changes anything. Others, such as those of a proxy, leave
/// the outcome unknown.
const REJECTIONS: [&str; 29] = [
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
enum Kind {
    Plain,
    /// It changes no data by itself: `MULTI`, or a command that is queued.
    Preparation,
    Watch,
    Exec,
    /// It may fail after it has written.
    Script,
    /// `WAIT` and `WAITAOF`, with the least that each number of the reply must be.
    Wait([i64; 2]),
}

impl Kind {
    fn of(command: Arguments<'_>, in_multi: &mut bool) -> Self {
        let mut words = command.map(Option::unwrap_or_default);
        let name = words.next().unwrap_or_default();
        let is = |names: &[&str]| {
            names
                .iter()
                .any(|known| name.eq_ignore_ascii_case(known.as_bytes()))
        };
        let mut number = || words.next().and_then(integer).unwrap_or(0);
        *in_multi = is(&["MULTI"]) || *in_multi && !is(&["EXEC", "DISCARD"]);
        if *in_multi {
            Self::Preparation
        } else if is(&["WATCH"]) {
            Self::Watch
        } else if is(&["EXEC"]) {
            Self::Exec
        } else if is(&["EVAL", "EVALSHA", "FCALL"]) {
            Self::Script
        } else if is(&["WAIT", "WAITAOF"]) {
            Self::Wait([number(), number()])
        } else {
            Self::Plain
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Resp {
    limit: usize,
    login: Arc<Login>,
    /// The replies to `AUTH` and `SELECT` that are still to come.
    login_replies: usize,
    /// The request that waits for them. Sent earlier, it could run as the wrong user or in the wrong database.
    held: Vec<u8>,
    is_rejected: bool,
    /// The start of an incomplete element.
    input: Vec<u8>,
    id: Option<u32>,
    kinds: Vec<Kind>,
    /// How many commands have their reply, and how many bytes have come for the request.
    replied: usize,
    received: usize,
    /// How many elements each open array still lacks.
    arrays: Vec<i64>,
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

fn integer(digits: &[u8]) -> Option<i64> {
    str::from_utf8(digits).ok()?.parse().ok()
}

/// The first element and what follows it; none if it is incomplete.
fn element(input: &[u8]) -> Result<Option<(Element<'_>, &[u8])>, &'static str> {
    let Some(end) = input.iter().position(|byte| *byte == b'\n') else {
        return Ok(None);
    };
    let ([kind, line @ .., b'\r', _], mut rest) = input.split_at(end + 1) else {
        return Err(MALFORMED);
    };
    let element = match (kind, integer(line)) {
        (b'+', _) => Element::Text(line),
        (b'-', _) => Element::Error(line),
        (b':', Some(number)) => Element::Integer(number),
        (b'$' | b'*', Some(-1)) => Element::Null,
        (b'*', Some(length @ 0..)) => Element::Array(length),
        (b'$', Some(length @ 0..)) => {
            let Some((text, after)) = rest.split_at_checked(length as usize + 2) else {
                return Ok(None);
            };
            rest = after;
            Element::Text(text.strip_suffix(b"\r\n").ok_or(MALFORMED)?)
        }
        _ => return Err(MALFORMED),
    };
    Ok(Some((element, rest)))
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
        REJECTIONS.iter().any(|start| line.starts_with(start)),
    )
}

impl Resp {
    pub(super) fn new(limit: usize, login: Arc<Login>) -> Self {
        Self {
            limit,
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
        match (element, self.id) {
            _ if self.is_rejected => {}
            (_, Some(id)) if self.login_replies == 0 => {
                self.judge(element);
                if self.append(element) {
                    self.finish(id, decoded);
                }
            }
            (Element::Error(line), _) => {
                self.is_rejected = true;
                if let Some(id) = self.id.take() {
                    ErrorReply {
                        is_definite: true,
                        ..error_reply(line)
                    }
                    .report(id, decoded);
                }
            }
            (Element::Text(_), _) if self.login_replies > 0 => {
                self.login_replies -= 1;
                if self.login_replies == 0 {
                    out.append(&mut self.held);
                }
            }
            _ => return Err("a reply came without a command"),
        }
        Ok(())
    }

    /// The outcome rule: a request has failed only if none of its commands can have written.
    fn judge(&mut self, element: Element<'_>) {
        let kind = self.kinds[self.replied];
        let error = match (element, kind) {
            (Element::Error(line), _) => Some(error_reply(line)),
            (Element::Null, Kind::Exec) if self.arrays.is_empty() => {
                Some(ErrorReply::new("ABORTED", "a watched key has changed", true))
            }
            (Element::Integer(confirmed), Kind::Wait(least)) => {
                let wanted = least[usize::from(self.arrays == [1])];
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
            Kind::Preparation => {
                self.error.is_some() && error.is_none() && !matches!(element, Element::Text(b"QUEUED"))
            }
            Kind::Wait(_) | Kind::Watch => false,
            // Unlike other errors, these come before a script starts.
            Kind::Script => !error
                .as_ref()
                .is_some_and(|error| matches!(&*error.code, "LOADING" | "NOAUTH" | "NOSCRIPT")),
            Kind::Plain | Kind::Exec => !error.as_ref().is_some_and(|error| error.is_definite),
        };
        if self.error.is_none() {
            self.error = error;
        }
    }

    /// Appends an element to the JSON; returns whether that completes the response.
    fn append(&mut self, element: Element<'_>) -> bool {
        match element {
            Element::Text(text) | Element::Error(text) => push_string(text, &mut self.json),
            Element::Integer(number) => self
                .json
                .extend_from_slice(itoa::Buffer::new().format(number).as_bytes()),
            Element::Null => self.json.extend_from_slice(b"null"),
            Element::Array(0) => self.json.extend_from_slice(b"[]"),
            Element::Array(length) => {
                self.json.push(b'[');
                self.arrays.push(length);
                return false;
            }
        }
        while self.arrays.pop_if(|left| *left == 1).is_some() {
            self.json.push(b']');
        }
        match self.arrays.last_mut() {
            Some(left) => *left -= 1,
            None => self.replied += 1,
        }
        let is_complete = self.replied == self.kinds.len();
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
            None if self.replied == 1 => decoded.response(id, 200, &self.json[1..self.json.len() - 1]),
            None => decoded.response(id, 200, &self.json),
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
        } = &*self.login;
        if username.is_some() || password.is_some() {
            let words = [
                Some("AUTH"),
                username.as_deref(),
                password.as_deref().or(Some("")),
            ];
            push_command(words.into_iter().flatten().map(str::as_bytes), out);
            self.login_replies += 1;
        }
        if let Some(database) = database {
            push_command(["SELECT", database].into_iter().map(str::as_bytes), out);
            self.login_replies += 1;
        }
    }

    fn capacity(&self) -> usize {
        usize::from(!self.is_rejected)
    }

    fn encode(&mut self, id: u32, request: &[u8], out: &mut Vec<u8>) -> Result<(), &'static str> {
        let mut in_multi = false;
        self.kinds.clear();
        self.kinds
            .extend(Commands(request).map(|command| Kind::of(command, &mut in_multi)));
        if self.kinds.is_empty() {
            return Err("a request has no command");
        }
        if in_multi {
            return Err("a request has `MULTI` without `EXEC`");
        }
        // The keys would stay watched, and abort the transaction of another request.
        if self
            .kinds
            .iter()
            .rfind(|kind| matches!(kind, Kind::Watch | Kind::Exec))
            == Some(&Kind::Watch)
        {
            return Err("a request has `WATCH` without `EXEC`");
        }
        let out = if self.login_replies > 0 {
            &mut self.held
        } else {
            out
        };
        for command in Commands(request) {
            push_command(command.map(Option::unwrap_or_default), out);
        }
        (self.id, self.replied, self.received, self.may_have_written) = (Some(id), 0, 0, false);
        self.json.clear();
        self.json.push(b'[');
        Ok(())
    }

    fn decode(&mut self, input: &[u8], decoded: &mut Decoded, out: &mut Vec<u8>) -> Result<(), &'static str> {
        self.received += input.len();
        if self.received > self.limit {
            return Err(TOO_LARGE);
        }
        let is_reply = self.login_replies == 0;
        let mut buffer = std::mem::take(&mut self.input);
        buffer.extend_from_slice(input);
        let mut rest = &buffer[..];
        while let Some((element, after)) = element(rest)? {
            self.on_element(element, decoded, out)?;
            rest = after;
        }
        buffer.drain(..buffer.len() - rest.len());
        self.input = buffer;
        if let Some(id) = self.id.filter(|_| is_reply) {
            decoded.event(id, Event::Partial);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::commands::testing::{request, respond};

    #[test]
    fn a_request_fails_only_if_nothing_can_have_been_written() {
        let long = format!("$200|{}|", "x".repeat(200));
        for (commands, replies, expected) in [
            ("GET k", "$4|a|\"|", r#"200 "a\r\n\"""#),
            ("GET k", "$-1|", "200 null"),
            (
                "ROLE; PING",
                "*3|:-1|*0|*1|*1|$0||+PONG|",
                r#"200 [[-1,[],[[""]]],"PONG"]"#,
            ),
            ("SET k v; WAIT 2 9", "+OK|:2|", r#"200 ["OK",2]"#),
            ("SET k v; WAIT 2 9", "+OK|:1|", "500 UNCONFIRMED"),
            ("SET k v; WAITAOF 1 2 9", "+OK|*2|:1|:1|", "500 UNCONFIRMED"),
            ("SET k v; WAITAOF 1 0 9", "+OK|*2|:1|:0|", r#"200 ["OK",[1,0]]"#),
            (
                "SET k v; WAIT 2 9",
                "-READONLY no|-ERR WAIT cannot|",
                "400 READONLY",
            ),
            ("SET k v; LPOP k", "+OK|-WRONGTYPE no|", "500 WRONGTYPE"),
            ("SET k v", "-upstream failure|", "500 ERR"),
            ("EVAL s 0", "-LOADING no|", "400 LOADING"),
            ("EVAL s 0", "-WRONGTYPE no|", "500 WRONGTYPE"),
            (
                "MULTI; X; Y; EXEC",
                "+OK|-OOM no|+QUEUED|-EXECABORT no|",
                "400 OOM",
            ),
            ("MULTI; X; EXEC", "-NOPERM no|+OK|-NOPERM no|", "500 NOPERM"),
            (
                "MULTI; X; Y; EXEC",
                "+OK|+QUEUED|+QUEUED|*2|:1|-WRONGTYPE no|",
                "500 WRONGTYPE",
            ),
            ("WATCH k; MULTI; X; EXEC", "+OK|+OK|+QUEUED|*-1|", "400 ABORTED"),
            ("PING", "HTTP/1.1 400 Bad Request|", MALFORMED),
            ("GET k", &long, TOO_LARGE),
        ] {
            let (mut codec, mut out) = (Resp::new(100, Arc::default()), Vec::new());
            codec.encode(0, &request(commands), &mut out).unwrap();
            assert_eq!(
                respond(&mut codec, replies.replace('|', "\r\n").as_bytes(), &mut out),
                expected,
                "{commands}"
            );
        }
    }

    #[test]
    fn a_transaction_must_end_in_its_request() {
        for commands in ["MULTI; GET k", "WATCH k; GET k"] {
            let result = Resp::default().encode(0, &request(commands), &mut Vec::new());
            assert!(result.unwrap_err().ends_with("without `EXEC`"));
        }
    }

    #[test]
    fn a_request_is_sent_only_after_a_successful_login() {
        for (reply, response, is_sent) in [
            ("+OK\r\n", "no response", true),
            ("-WRONGPASS no\r\n", "400 WRONGPASS", false),
        ] {
            let login = Login {
                password: Some("p".to_owned()),
                ..Login::default()
            };
            let (mut codec, mut out) = (Resp::new(100, Arc::new(login)), Vec::new());
            codec.open(&mut out);
            codec.encode(0, &request("PING"), &mut out).unwrap();
            assert_eq!(out, b"*2\r\n$4\r\nAUTH\r\n$1\r\np\r\n");
            assert_eq!(respond(&mut codec, reply.as_bytes(), &mut out), response);
            assert_eq!(
                (out.ends_with(b"PING\r\n"), codec.capacity() == 1),
                (is_sent, is_sent)
            );
        }
    }
}

//! Splits a file into events, one at a time.

use std::fmt;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::edn::{Reader, skip_blank};
use super::limits::check_json;

/// Why a file is not a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParseError {
    /// Where the event begins, from 1.
    pub line: usize,
    /// In characters, from 1.
    pub column: usize,
    /// What is wrong with it.
    pub message: String,
}

impl ParseError {
    pub(super) fn at(text: &str, offset: usize, message: String) -> Self {
        let before = &text[..offset];
        // Lines may end in LF, CR or both.
        let line = before.matches('\n').count().max(before.matches('\r').count()) + 1;
        let column = before
            .chars()
            .rev()
            .take_while(|c| !matches!(c, '\n' | '\r'))
            .count()
            + 1;
        Self {
            line,
            column,
            message,
        }
    }
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}", self.line, self.column, self.message)
    }
}

#[derive(Clone, Copy)]
pub(super) enum Type {
    Invoke,
    Ok,
    Fail,
    Info,
}

impl Type {
    fn parse(name: &str) -> Option<Self> {
        match name {
            "invoke" => Some(Self::Invoke),
            "ok" => Some(Self::Ok),
            "fail" => Some(Self::Fail),
            "info" => Some(Self::Info),
            _ => None,
        }
    }
}

/// An invocation or a completion.
pub(super) struct Event {
    /// In the file, in bytes.
    pub(super) offset: usize,
    pub(super) kind: Type,
    /// None for the nemesis.
    pub(super) process: Option<u64>,
    pub(super) function: String,
    pub(super) key: Value,
    pub(super) value: Value,
    pub(super) index: Option<u64>,
    pub(super) time: Option<u64>,
    pub(super) is_final: Option<bool>,
    /// The name of its error, such as `mismatch`.
    pub(super) error: Option<String>,
    /// In an export: the client, where it differs from the process.
    pub(super) client: Option<u64>,
}

/// The fields of an event as written, before their types are checked. `f` is the function.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Fields {
    r#type: Value,
    process: Value,
    f: Value,
    key: Value,
    value: Value,
    index: Value,
    time: Value,
    error: Value,
    #[serde(rename = "final?")]
    is_final: Value,
    #[serde(rename = "tally/client")]
    client: Value,
}

impl Fields {
    fn into_event(self, offset: usize) -> Result<Event, String> {
        let kind = self.r#type.as_str().and_then(Type::parse);
        let kind = kind.ok_or("`type` must be `invoke`, `ok`, `fail` or `info`")?;
        let process = self.process.as_u64();
        if process.is_none() && self.process != "nemesis" {
            return Err("`process` must be a non-negative integer or `nemesis`".to_owned());
        }
        Ok(Event {
            offset,
            kind,
            process,
            function: match self.f {
                Value::String(name) => name,
                Value::Null => String::new(),
                other => other.to_string(),
            },
            key: self.key,
            value: self.value,
            index: self.index.as_u64(),
            time: self.time.as_u64(),
            is_final: self.is_final.as_bool(),
            error: self.error.as_str().map(str::to_owned),
            client: self.client.as_u64(),
        })
    }
}

/// The fields of the event at the start of a text, if there is one, and the rest of the text.
type Parsed<'a> = Result<(Option<Fields>, &'a str), String>;

/// The events of a file. What follows an error is meaningless.
pub(super) struct Events<'a> {
    text: &'a str,
    rest: &'a str,
    parse: fn(&str) -> Parsed<'_>,
    /// Whether the file is a Jepsen log, in which a leading bracket does not open a list.
    is_log: bool,
    /// In a log: whether the lines belong to a printed map, such as the analysis, which may quote events.
    is_in_printout: bool,
    /// Whether a bracket around the events is open.
    is_in_list: bool,
}

impl<'a> Events<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        let rest = skip_blank(text);
        let parse = parser_of_maps(rest);
        Self {
            text,
            rest,
            parse: parse.unwrap_or(log_event),
            is_log: parse.is_none(),
            is_in_printout: false,
            is_in_list: false,
        }
    }

    /// Ends the log if its next line, at `offset`, begins an event in EDN or JSON.
    fn look_for_maps(&mut self, offset: usize) {
        let is_indented = !self.text[..offset].ends_with(['\n', '\r']);
        if self.is_in_printout && is_indented {
            return;
        }
        let parse = parser_of_maps(self.rest);
        self.is_in_printout = parse.is_some();
        if let Some(parse) = parse
            && let Ok((Some(fields), _)) = parse(first_element(self.rest))
            && fields.into_event(offset).is_ok()
        {
            (self.parse, self.is_log) = (parse, false);
        }
    }

    /// Consumes one event, one line of a log, or one bracket of a list of events.
    fn advance(&mut self) -> Result<Option<Event>, String> {
        let offset = self.text.len() - self.rest.len();
        if self.is_log {
            self.look_for_maps(offset);
        }
        let brackets = if self.is_in_list { [']', ')'] } else { ['[', '('] };
        let (fields, rest) = match self.rest.strip_prefix(brackets) {
            Some(rest) if !self.is_log => {
                self.is_in_list = !self.is_in_list;
                (None, rest)
            }
            _ => (self.parse)(self.rest)?,
        };
        self.rest = skip_blank(rest);
        fields.map(|fields| fields.into_event(offset)).transpose()
    }
}

impl Iterator for Events<'_> {
    type Item = Result<Event, ParseError>;

    fn next(&mut self) -> Option<Self::Item> {
        let text = self.text;
        while !self.rest.is_empty() {
            let offset = text.len() - self.rest.len();
            if let Some(event) = self.advance().transpose() {
                return Some(event.map_err(|message| ParseError::at(text, offset, message)));
            }
        }
        if !self.is_in_list {
            return None;
        }
        // Cleared so that the error is returned only once.
        self.is_in_list = false;
        let message = "the file ends before its list does";
        Some(Err(ParseError::at(text, text.len(), message.to_owned())))
    }
}

/// `text` without the bracket that opens a list.
fn first_element(text: &str) -> &str {
    text.strip_prefix(['[', '(']).map_or(text, skip_blank)
}

/// The parser for a text that begins with a map of EDN or JSON, or with a list of them.
fn parser_of_maps(text: &str) -> Option<fn(&str) -> Parsed<'_>> {
    let first = first_element(text);
    // EDN may begin with a tag (`#jepsen.history.Op{`) or a discarded element (`#_`).
    let is_tagged = |tag: &str| tag.starts_with(|c: char| c == '_' || c.is_alphabetic());
    if !first.starts_with('{') && !first.strip_prefix('#').is_some_and(is_tagged) {
        return None;
    }
    Some(if is_json(first) { json_event } else { edn_event })
}

/// Whether the event at the start of `text` is meant as JSON. A map of EDN may begin with a string too.
fn is_json(text: &str) -> bool {
    let is_quoted = text
        .strip_prefix('{')
        .is_some_and(|map| map.trim_start().starts_with('"'));
    let is_valid = || IgnoredAny::deserialize(&mut serde_json::Deserializer::from_str(text)).is_ok();
    // Text that is neither valid JSON nor valid EDN counts as JSON, and gets the error of that parser.
    is_quoted && (check_json(text).is_ok() && is_valid() || Reader::new(text).record().is_err())
}

fn split_line(text: &str) -> (&str, &str) {
    text.split_once(['\n', '\r']).unwrap_or((text, ""))
}

fn json_event(text: &str) -> Parsed<'_> {
    if !text.starts_with('{') {
        return Err("an event must be an object".to_owned());
    }
    check_json(text)?;
    let mut stream = serde_json::Deserializer::from_str(text).into_iter();
    let fields = stream
        .next()
        .transpose()
        .map_err(|error| format!("invalid JSON: {error} of this event"))?;
    Ok((fields, &text[stream.byte_offset()..]))
}

fn edn_event(text: &str) -> Parsed<'_> {
    let mut reader = Reader::new(text);
    reader.skip()?;
    // After skipped text, the caller starts again: a bracket may follow, and an event needs its own offset.
    if reader.rest.len() < text.len() {
        return Ok((None, reader.rest));
    }
    let mut fields = Fields::default();
    for (name, value) in reader.record()? {
        let field = match name {
            "type" => &mut fields.r#type,
            "process" => &mut fields.process,
            "f" => &mut fields.f,
            "key" => &mut fields.key,
            "value" => &mut fields.value,
            "index" => &mut fields.index,
            "time" => &mut fields.time,
            "final?" => &mut fields.is_final,
            "error" => &mut fields.error,
            "tally/client" => &mut fields.client,
            _ => continue,
        };
        if !field.is_null() {
            return Err(format!("this event has `:{name}` twice"));
        }
        *field = value;
    }
    Ok((Some(fields), reader.rest))
}

/// `INFO jepsen.util - 3 :ok :cas [1 2]`, with any prefix. The other lines of a log have no event.
fn log_event(text: &str) -> Parsed<'_> {
    fn split_word(text: &str) -> (&str, &str) {
        let text = text.trim_start();
        text.split_once(char::is_whitespace).unwrap_or((text, ""))
    }
    let (mut line, rest) = split_line(text);
    // Look for the type, such as `:ok`. The word before it is the process.
    let mut previous_word = "";
    while !line.is_empty() {
        let (next, after) = split_word(line);
        if let Some(kind) = next.strip_prefix(':').filter(|kind| Type::parse(kind).is_some()) {
            let (function, value) = split_word(after);
            let (process, value) = match previous_word.parse::<u64>() {
                Ok(number) if matches!(kind, "invoke" | "ok") => (number.into(), Reader::new(value).value()?),
                Ok(number) => (number.into(), Value::Null),
                Err(_) if previous_word == ":nemesis" => ("nemesis".into(), Value::Null),
                Err(_) => break,
            };
            let fields = Fields {
                r#type: kind.into(),
                process,
                f: function.trim_start_matches(':').into(),
                value,
                ..Fields::default()
            };
            return Ok((Some(fields), rest));
        }
        previous_word = next;
        line = after;
    }
    Ok((None, rest))
}

//! Splits a file into events, one at a time.

use std::fmt;

use clojure_reader::edn::{self, Edn};
use clojure_reader::error::Code;
use serde::Deserialize;
use serde_json::Value;

/// How deeply a value may be nested. Transactions need 3 levels.
const MAX_DEPTH: u32 = 32;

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
    pub(super) is_mismatch: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, expecting = "an object")]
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
            is_mismatch: self.error == "mismatch",
        })
    }
}

/// The fields of the event at the start of a text, if there is one, and the rest of the text.
type Parsed<'a> = Result<(Option<Fields>, &'a str), String>;

pub(super) fn for_each(
    text: &str,
    each: &mut dyn FnMut(Event) -> Result<(), String>,
) -> Result<(), ParseError> {
    let mut rest = skip_blank(text);
    let inside = rest
        .strip_prefix(['[', '('])
        .map(skip_blank)
        .filter(|inside| inside.starts_with(['{', '#']));
    rest = inside.unwrap_or(rest);
    let parse: fn(&str) -> Parsed<'_> = match rest.strip_prefix(['{', '#']) {
        Some(map) if map.trim_start().starts_with('"') => json_event,
        Some(_) => edn_event,
        None => log_event,
    };
    let mut is_in_list = inside.is_some();
    while !rest.is_empty() {
        if is_in_list && let Some(after) = rest.strip_prefix([']', ')']) {
            (rest, is_in_list) = (skip_blank(after), false);
            continue;
        }
        let offset = text.len() - rest.len();
        let located = |message| ParseError::at(text, offset, message);
        let (fields, after) = parse(rest).map_err(located)?;
        if let Some(fields) = fields {
            fields.into_event(offset).and_then(&mut *each).map_err(located)?;
        }
        rest = skip_blank(after);
    }
    if is_in_list {
        return Err(ParseError::at(
            text,
            text.len(),
            "the file ends before its list does".to_owned(),
        ));
    }
    Ok(())
}

fn split_line(text: &str) -> (&str, &str) {
    text.split_once(['\n', '\r']).unwrap_or((text, ""))
}

/// Skips white space, commas and EDN's comments.
fn skip_blank(mut text: &str) -> &str {
    loop {
        text = text.trim_start_matches(|c: char| c.is_whitespace() || c == ',');
        if !text.starts_with(';') {
            return text;
        }
        text = split_line(text).1;
    }
}

fn json_event(text: &str) -> Parsed<'_> {
    let mut stream = serde_json::Deserializer::from_str(text).into_iter();
    let fields = stream
        .next()
        .transpose()
        .map_err(|error| format!("invalid JSON: {error} of this event"))?;
    Ok((fields, &text[stream.byte_offset()..]))
}

fn read_edn(text: &str) -> Result<(Edn<'_>, &str), String> {
    edn::read(text).map_err(|error| {
        let why = match error.code {
            Code::UnexpectedEOF => "this event is cut off".to_owned(),
            Code::UnmatchedDelimiter(delimiter) => format!("unmatched `{delimiter}`"),
            Code::HashMapDuplicateKey | Code::SetDuplicateKey => "a map or set has a duplicate".to_owned(),
            Code::InvalidEscape => "unsupported escape sequence".to_owned(),
            _ => format!(
                "unexpected token at column {} of this event",
                error.column.unwrap_or(1)
            ),
        };
        format!("invalid EDN: {why}")
    })
}

fn edn_event(text: &str) -> Parsed<'_> {
    let (form, rest) = read_edn(text)?;
    // Recent versions of Jepsen print records: `#jepsen.history.Op{...}`.
    let form = if let Edn::Tagged(_, record) = &form {
        record
    } else {
        &form
    };
    let Edn::Map(entries) = form else {
        return Err("an event must be a map".to_owned());
    };
    let mut fields = Fields::default();
    for (name, value) in entries {
        let Edn::Key(name) = name else { continue };
        let field = match &**name {
            "type" => &mut fields.r#type,
            "process" => &mut fields.process,
            "f" => &mut fields.f,
            "key" => &mut fields.key,
            "value" => &mut fields.value,
            "index" => &mut fields.index,
            "time" => &mut fields.time,
            "final?" => &mut fields.is_final,
            "error" if matches!(value, Edn::Key(_)) => &mut fields.error,
            _ => continue,
        };
        *field = to_json(value, 0)?;
    }
    Ok((Some(fields), rest))
}

fn to_json(form: &Edn<'_>, depth: u32) -> Result<Value, String> {
    if depth > MAX_DEPTH {
        return Err(format!("a value is nested more than {MAX_DEPTH} levels deep"));
    }
    let nested = |form: &Edn<'_>| to_json(form, depth + 1);
    match form {
        Edn::Nil => Ok(Value::Null),
        Edn::Int(number) => Ok((*number).into()),
        Edn::Bool(flag) => Ok((*flag).into()),
        Edn::Key(text) | Edn::Symbol(text) | Edn::Str(text) => Ok(Value::from(&**text)),
        Edn::Vector(items) | Edn::List(items) => items.iter().map(nested).collect(),
        Edn::Set(items) => items.iter().map(nested).collect(),
        Edn::Tagged(_, inner) => nested(inner),
        Edn::Map(entries) => entries
            .iter()
            .map(|(key, value)| Ok((nested(key)?.to_string(), nested(value)?)))
            .collect(),
        other => Ok(other.to_string().into()),
    }
}

/// `INFO jepsen.util - 3 :ok :cas [1 2]`, with any prefix. The other lines of a log have no event.
fn log_event(text: &str) -> Parsed<'_> {
    fn word(text: &str) -> (&str, &str) {
        let text = text.trim_start();
        text.split_once(char::is_whitespace).unwrap_or((text, ""))
    }
    let (mut line, rest) = split_line(text);
    let mut process = "";
    while !line.is_empty() {
        let (next, after) = word(line);
        if let Some(kind) = next.strip_prefix(':').filter(|kind| Type::parse(kind).is_some())
            && let (function, value) = word(after)
        {
            let (process, value) = match process.parse::<u64>() {
                Ok(number) if matches!(kind, "invoke" | "ok") => {
                    (number.into(), to_json(&read_edn(value)?.0, 0)?)
                }
                Ok(number) => (number.into(), Value::Null),
                Err(_) if process == ":nemesis" => ("nemesis".into(), Value::Null),
                Err(_) => break,
            };
            let (r#type, f) = (kind.into(), function.trim_start_matches(':').into());
            return Ok((
                Some(Fields {
                    r#type,
                    process,
                    f,
                    value,
                    ..Fields::default()
                }),
                rest,
            ));
        }
        (process, line) = (next, after);
    }
    Ok((None, rest))
}

//! A stream as a JSON list, so that checks and captures can read it: server-sent events (HTML Standard, section 9.2.6) or JSON Lines.

use serde_json::Value;

use crate::json::{Json, Validator};

/// A list of the complete events, each with `event`, `id` and `data`. Data that is not JSON is a string.
pub(crate) fn to_json(stream: &str) -> String {
    let mut list = String::with_capacity(2 * stream.len());
    list.push('[');
    let mut name = "";
    let mut id = None;
    // Each line of data, with a line feed after it.
    let mut data = String::new();
    let mut validator = Validator::default();

    for line in lines(stream) {
        let (field, value) = match line.bytes().position(|byte| byte == b':') {
            Some(colon) => (&line[..colon], &line[colon + 1..]),
            None => (line, ""),
        };
        let value = value.strip_prefix(' ').unwrap_or(value);
        match field {
            // A blank line ends the event. Its id carries over to later events, as the standard requires.
            _ if line.is_empty() => {
                if let Some(data) = data.strip_suffix('\n') {
                    push_event(name, id, data, &mut validator, &mut list);
                }
                name = "";
                data.clear();
            }
            "event" => name = value,
            "id" if !value.contains('\0') => id = Some(value),
            "data" => data.extend([value, "\n"]),
            _ => {}
        }
    }
    list + "]"
}

/// The complete lines of a stream, which end with CR, LF or both.
fn lines(mut stream: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let (line, rest) = stream.split_at(memchr::memchr2(b'\r', b'\n', stream.as_bytes())?);
        stream = rest.strip_prefix("\r\n").unwrap_or(&rest[1..]);
        Some(line)
    })
}

/// A list of the documents of JSON Lines; none if a line is not JSON. The client may have left in the middle of the last.
pub(crate) fn lines_to_json(stream: &str) -> Option<String> {
    let mut documents = Vec::new();
    for line in stream
        .split_inclusive('\n')
        .filter(|line| !line.trim().is_empty())
    {
        match Json::parse(line) {
            Some(document) => documents.push(document.text()),
            None if line.ends_with('\n') => return None,
            // The last line is incomplete.
            None => {}
        }
    }
    Some(format!("[{}]", documents.join(",")))
}

fn push_event(name: &str, id: Option<&str>, data: &str, validator: &mut Validator, list: &mut String) {
    list.push_str(if list == "[" {
        r#"{"event":"#
    } else {
        r#",{"event":"#
    });
    match name {
        "" => list.push_str(r#""message""#),
        name => push_string(name, list),
    }
    list.push_str(r#","id":"#);
    match id {
        Some(id) => push_string(id, list),
        None => list.push_str("null"),
    }
    list.push_str(r#","data":"#);
    if validator.accepts(data) {
        list.push_str(data);
    } else {
        push_string(data, list);
    }
    list.push('}');
}

/// Appends `text` as a JSON string.
fn push_string(text: &str, json: &mut String) {
    if text.bytes().any(|byte| matches!(byte, b'"' | b'\\' | ..0x20)) {
        json.push_str(&Value::from(text).to_string());
    } else {
        json.extend(["\"", text, "\""]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_with_a_nul_is_ignored() {
        assert_eq!(
            to_json("id: 1\n\nid: 2\0\ndata: 3\n\n"),
            r#"[{"event":"message","id":"1","data":3}]"#
        );
    }

    #[test]
    fn only_the_last_line_may_be_cut() {
        assert_eq!(lines_to_json("{}\r\n\n[1]").as_deref(), Some("[{},[1]]"));
        assert_eq!(lines_to_json("{}\n[1").as_deref(), Some("[{}]"));
        assert_eq!(lines_to_json("[1\n{}\n"), None);
    }

    #[test]
    fn only_complete_events_with_data_are_listed() {
        let stream = ": hi\r\n\r\nevent: a\rid: 7\rdata:{\"n\": 1.10}\r\revent: lost\n\ndata:  \"x\ndata\n\ndata: cut\n";
        assert_eq!(
            to_json(stream),
            r#"[{"event":"a","id":"7","data":{"n": 1.10}},{"event":"message","id":"7","data":" \"x\n"}]"#
        );
    }
}

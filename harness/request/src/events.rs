//! A stream as a JSON list, so that checks and captures can read it: server-sent events (HTML Standard, section 9.2.6) or JSON Lines.

use crate::json::{Builder, Document, Json, ScanError};

/// A list of the complete events, each with `event`, `id` and `data`. Data that is not JSON is a string.
pub(crate) fn to_json(stream: &str) -> Result<Document, ScanError> {
    let mut list = Builder::with_capacity(2 * stream.len());
    list.open("[");
    let mut is_first = true;
    let mut name = "";
    let mut id = None;
    // Each line of data, with a line feed after it.
    let mut data = String::new();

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
                    if !std::mem::take(&mut is_first) {
                        list.punctuate(',');
                    }
                    push_event(name, id, data, &mut list);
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
    list.close(']');
    list.finish()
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

fn push_event(name: &str, id: Option<&str>, data: &str, list: &mut Builder) {
    list.open("{");
    list.literal(r#""event""#);
    list.punctuate(':');
    match name {
        "" => list.literal(r#""message""#),
        name => list.string(name),
    }
    list.punctuate(',');
    list.literal(r#""id""#);
    list.punctuate(':');
    match id {
        Some(id) => list.string(id),
        None => list.literal("null"),
    }
    list.punctuate(',');
    list.literal(r#""data""#);
    list.punctuate(':');
    list.json_or_string(data);
    list.close('}');
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The text of the list, whose index must be the one that a scan of that text gives.
    fn listed(stream: &str) -> String {
        let list = to_json(stream).unwrap();
        let text = list.root().json().text();
        assert_eq!(list, Document::parse(text).unwrap(), "{stream:?}");
        text.to_owned()
    }

    #[test]
    fn any_data_is_indexed_as_a_scan_would() {
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        let (deep, too_deep) = (nested(125), nested(126));
        let samples = [
            "",
            " 1 ",
            "[]",
            "[1, {",
            "[1e999, x",
            "1e999",
            "{\"a\": [\"\\n\"]}",
            "1 2",
            "a\tb",
            "]",
            &deep,
            &too_deep,
        ];
        for first in samples {
            for second in samples {
                let list = listed(&format!(
                    "data: {first}\n\nevent: {first}\nid: {second}\ndata: {second}\n\n"
                ));
                assert_eq!(Json::parse(&list).unwrap().elements().len(), 2, "{list}");
            }
        }
        assert_eq!(listed(""), "[]");
    }

    #[test]
    fn an_id_with_a_nul_is_ignored() {
        assert_eq!(
            listed("id: 1\n\nid: 2\0\ndata: 3\n\n"),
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
            listed(stream),
            r#"[{"event":"a","id":"7","data":{"n": 1.10}},{"event":"message","id":"7","data":" \"x\n"}]"#
        );
    }
}

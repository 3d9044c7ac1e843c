//! A stream as a JSON list, so that checks and captures can read it: server-sent events (HTML Standard, section 9.2.6) or JSON Lines.

use serde_json::Value;

use crate::json::Json;

/// A list of the complete events, each with `event`, `id` and `data`. Data that is not JSON is a string.
pub(crate) fn to_json(stream: &str) -> String {
    let stream = stream.replace("\r\n", "\n").replace('\r', "\n");
    let mut events = Vec::new();
    let mut name = "";
    let mut id = None;
    let mut data = Vec::new();

    for line in stream.split_terminator('\n') {
        let (field, value) = line.split_once(':').unwrap_or((line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value);
        match field {
            // A blank line ends the event. Its id carries over to later events, as the standard requires.
            _ if line.is_empty() => {
                if !data.is_empty() {
                    events.push(event_json(name, id, data.join("\n")));
                }
                name = "";
                data.clear();
            }
            "event" => name = value,
            "id" if !value.contains('\0') => id = Some(value),
            "data" => data.push(value),
            _ => {}
        }
    }
    format!("[{}]", events.join(","))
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

fn event_json(name: &str, id: Option<&str>, data: String) -> String {
    let name = Value::from(if name.is_empty() { "message" } else { name });
    let data = if Json::parse(&data).is_some() {
        data
    } else {
        Value::from(data).to_string()
    };
    format!(r#"{{"event":{name},"id":{},"data":{data}}}"#, Value::from(id))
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

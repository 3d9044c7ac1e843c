//! A stream of server-sent events as JSON, so that checks and captures can read it (HTML Standard, section 9.2.6).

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
            _ if line.is_empty() => {
                if !data.is_empty() {
                    events.push(event(name, id, data.join("\n")));
                }
                name = "";
                data.clear();
            }
            "event" => name = value,
            "id" => id = Some(value),
            "data" => data.push(value),
            _ => {}
        }
    }
    format!("[{}]", events.join(","))
}

fn event(name: &str, id: Option<&str>, data: String) -> String {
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
    fn only_complete_events_with_data_are_listed() {
        let stream = ": hi\r\n\r\nevent: a\rid: 7\rdata:{\"n\": 1.10}\r\revent: lost\n\ndata:  \"x\ndata\n\ndata: cut\n";
        assert_eq!(
            to_json(stream),
            r#"[{"event":"a","id":"7","data":{"n": 1.10}},{"event":"message","id":"7","data":" \"x\n"}]"#
        );
    }
}

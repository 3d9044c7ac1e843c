//! The outcomes, logins and limits of RESP.

use proptest::prelude::*;
use serde_json::Value;

use super::*;
use crate::codec::commands::testing::{request, respond};

#[test]
fn a_request_fails_only_if_nothing_can_have_been_written() {
    let long = format!("$200|{}|", "x".repeat(200));
    for (commands, replies, expected) in [
        ("GET k", "$4|a|\"|", r#"ok "a\r\n\"""#),
        ("GET k", "$-1|", "ok null"),
        (
            "ROLE; PING",
            "*3|:-1|*0|*1|*1|$0||+PONG|",
            r#"ok [[-1,[],[[""]]],"PONG"]"#,
        ),
        ("SET k v; WAIT 2 9", "+OK|:2|", r#"ok ["OK",2]"#),
        ("SET k v; WAIT 2 9", "+OK|:1|", "unknown UNCONFIRMED"),
        ("SET k v; WAITAOF 1 2 9", "+OK|*2|:1|:1|", "unknown UNCONFIRMED"),
        ("SET k v; WAITAOF 1 0 9", "+OK|*2|:1|:0|", r#"ok ["OK",[1,0]]"#),
        (
            "SET k v; WAIT 2 9",
            "-READONLY no|-ERR WAIT cannot|",
            "fail READONLY",
        ),
        ("SET k v; LPOP k", "+OK|-WRONGTYPE no|", "unknown WRONGTYPE"),
        ("SET k v", "-upstream failure|", "unknown ERR"),
        ("EVAL s 0", "-LOADING no|", "fail LOADING"),
        ("EVAL s 0", "-WRONGTYPE no|", "unknown WRONGTYPE"),
        (
            "MULTI; X; Y; EXEC",
            "+OK|-OOM no|+QUEUED|-EXECABORT no|",
            "fail OOM",
        ),
        ("MULTI; X; EXEC", "-NOPERM no|+OK|-NOPERM no|", "unknown NOPERM"),
        (
            "MULTI; X; Y; EXEC",
            "+OK|+QUEUED|+QUEUED|*2|:1|-WRONGTYPE no|",
            "unknown WRONGTYPE",
        ),
        ("WATCH k; MULTI; X; EXEC", "+OK|+OK|+QUEUED|*-1|", "fail ABORTED"),
        ("PING", "HTTP/1.1 400 Bad Request|", MALFORMED),
        ("GET k", &long, DecodeError::TooLarge.reason()),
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
        ("-WRONGPASS no\r\n", "fail WRONGPASS", false),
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

#[test]
fn wait_inside_a_transaction_is_never_sent() {
    for commands in ["MULTI; SET k v; WAIT 1 9; EXEC", "MULTI; waitaof 1 0 9; EXEC"] {
        let mut out = Vec::new();
        let result = Resp::default().encode(0, &request(commands), &mut out);
        assert!(result.unwrap_err().ends_with("after `EXEC`") && out.is_empty());
    }
}

/// A codec that awaits the reply to one command.
fn awaiting(limit: usize) -> Resp {
    let mut codec = Resp::new(limit, Arc::default());
    codec.encode(0, &request("GET k"), &mut Vec::new()).unwrap();
    codec
}

#[test]
fn a_reply_beyond_a_limit_is_refused_at_its_start() {
    let nested = |depth| "*1\r\n".repeat(depth);
    for (start, expected) in [
        (
            "$9223372036854775807\r\n".to_owned(),
            DecodeError::TooLarge.reason(),
        ),
        ("*1001\r\n".to_owned(), DecodeError::TooLarge.reason()),
        ("<".to_owned(), MALFORMED),
        (nested(MAX_DEPTH + 1), TOO_DEEP),
        (nested(MAX_DEPTH), "no response"),
    ] {
        assert_eq!(
            respond(&mut awaiting(1_000), start.as_bytes(), &mut Vec::new()),
            expected
        );
    }
}

/// Parsing each of these again for every byte would take hours.
#[test]
fn a_long_reply_may_arrive_byte_by_byte() {
    let (text, zeros) = ("x".repeat(300_000), "0".repeat(300_000));
    for reply in [format!("+{text}\r\n"), format!("${zeros}300000\r\n{text}\r\n")] {
        let response = respond(&mut awaiting(1 << 20), reply.as_bytes(), &mut Vec::new());
        assert_eq!(response, format!("ok \"{text}\""));
    }
}

fn replies() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<i64>().prop_map(Value::from),
        "[a-c$*\"\r\n\u{e4}]{0,9}".prop_map(Value::from),
    ];
    leaf.prop_recursive(4, 32, 5, |inner| {
        prop::collection::vec(inner, 0..5).prop_map(Value::from)
    })
}

fn serialize(reply: &Value) -> String {
    match reply {
        Value::String(text) => format!("${}\r\n{text}\r\n", text.len()),
        Value::Array(items) => format!(
            "*{}\r\n{}",
            items.len(),
            items.iter().map(serialize).collect::<String>()
        ),
        Value::Null => "$-1\r\n".to_owned(),
        number => format!(":{number}\r\n"),
    }
}

/// The body of the response, if there is one.
fn decode(bytes: &[u8], chunk: usize) -> Result<Option<Vec<u8>>, &'static str> {
    let (mut codec, mut decoded) = (awaiting(1 << 20), Decoded::default());
    for part in bytes.chunks(chunk) {
        codec
            .decode(part, &mut decoded, &mut Vec::new())
            .map_err(DecodeError::reason)?;
    }
    Ok(decoded.events.iter().find_map(|(_, event, bytes)| match event {
        Event::Response(message) => Some(bytes[message.body_start..message.end].to_vec()),
        _ => None,
    }))
}

proptest! {
    #[test]
    fn a_reply_becomes_its_json_however_it_is_cut(reply in replies(), chunk in 1..40_usize) {
        let body = decode(serialize(&reply).as_bytes(), chunk).unwrap().unwrap();
        prop_assert_eq!(serde_json::from_slice::<Value>(&body).unwrap(), reply);
    }

    #[test]
    fn a_damaged_reply_is_refused_or_is_json(
        reply in replies(),
        place: prop::sample::Index,
        byte in prop::sample::select(b"\r\n+-:$*019\xff".to_vec()),
        chunk in 1..40_usize,
    ) {
        let mut bytes = serialize(&reply).into_bytes();
        *place.get_mut(&mut bytes) = byte;
        if let Ok(Some(body)) = decode(&bytes, chunk) {
            prop_assert!(serde_json::from_slice::<Value>(&body).is_ok());
        }
    }
}

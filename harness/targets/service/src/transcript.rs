//! Short, single-line renderings of requests and bodies, for evidence.

use tally_request::{BoundRequest, Values};

/// Characters kept of a body, a target or a header.
const EXCERPT: usize = 200;
/// Headers that are the same for every request, or follow from its body.
const ROUTINE: [&str; 10] = [
    "host",
    "user-agent",
    "accept",
    "accept-encoding",
    "content-length",
    "content-type",
    "te",
    "grpc-timeout",
    "grpc-accept-encoding",
    "connection",
];
/// Headers whose values are never shown.
const CREDENTIALS: [&str; 3] = ["authorization", "proxy-authorization", "cookie"];

/// The start of `text` on one line. Secrets are masked first, because a part of one would not be recognised later.
pub(crate) fn excerpt(text: &str) -> String {
    let rules =
        tally_base::Sanitizer::replacing(&[('\0', "\\0"), ('\t', "\\t"), ('\n', "\\n"), ('\r', "\\r")]);
    rules
        .truncating(EXCERPT, "...")
        .apply(tally_secrets::mask(text).trim_end())
}

/// `PUT /orders/7 [x-tenant: a] {"amount": 7}`, from the bytes that are sent for these values.
pub(crate) fn request(request: &BoundRequest, values: &Values<'_>) -> String {
    let mut bytes = Vec::new();
    request.write(values, &mut bytes);
    let text = String::from_utf8_lossy(&bytes);
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or((&text, ""));
    let mut lines = head.lines();
    let line = lines.next().unwrap_or_default();
    let mut shown = excerpt(line.strip_suffix(" HTTP/1.1").unwrap_or(line));
    for (name, value) in lines.filter_map(|line| line.split_once(": ")) {
        let is_among = |names: &[&str]| names.iter().any(|known| known.eq_ignore_ascii_case(name));
        if !is_among(&ROUTINE) {
            let value = if is_among(&CREDENTIALS) {
                "***".to_owned()
            } else {
                excerpt(value)
            };
            shown += &format!(" [{name}: {value}]");
        }
    }
    let body = excerpt(request.message_as_json(values).as_deref().unwrap_or(body));
    if !body.is_empty() {
        shown += &format!(" {body}");
    }
    shown
}

//! CGI/1.1 (RFC 3875): an HTTP request as environment variables, and standard output as a response.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use tally_model::function::FORBIDDEN_CHARACTERS;
use tally_model::http::{
    HOP_BY_HOP_HEADERS, Headers, HttpRequest, HttpResponse, MAX_BODY_BYTES, MAX_HEAD_BYTES, MAX_HEADERS,
    PATH_PREFIX, function_of_host,
};

/// Headers with which a function would act for the whole origin, which it shares with the gateway and other functions.
const ORIGIN_WIDE_HEADERS: [&str; 4] = [
    "alt-svc",
    "clear-site-data",
    "service-worker-allowed",
    "strict-transport-security",
];

/// The meta-variables of a request (section 4.1), and `REQUEST_URI`, which libraries prefer because it is not decoded.
pub(crate) fn meta_variables(function: &str, request: &HttpRequest) -> BTreeMap<String, String> {
    let mut variables = BTreeMap::<String, String>::new();
    for (name, value) in &request.headers {
        // Repeated headers are joined into one variable.
        let separator = if name == "cookie" { "; " } else { ", " };
        variables
            .entry(format!("HTTP_{}", name.to_ascii_uppercase().replace('-', "_")))
            .and_modify(|earlier| earlier.extend([separator, value.as_str()]))
            .or_insert_with(|| value.clone());
    }
    if let Some(content_type) = variables.get("HTTP_CONTENT_TYPE").cloned() {
        variables.insert("CONTENT_TYPE".to_owned(), content_type);
    }
    if !request.body.is_empty() {
        // Section 4.1.18 lets a server leave out `HTTP_CONTENT_LENGTH`, but some libraries read no body without it.
        for name in ["CONTENT_LENGTH", "HTTP_CONTENT_LENGTH"] {
            variables.insert(name.to_owned(), request.body.len().to_string());
        }
    }

    let host = variables.get("HTTP_HOST").cloned().unwrap_or_default();
    let script_name = match function_of_host(&host) {
        Some(_) => String::new(),
        None => format!("{PATH_PREFIX}{function}"),
    };
    let (path, query) = request.target.split_once('?').unwrap_or((&request.target, ""));
    let path_info = percent_decode_str(path.strip_prefix(&script_name).unwrap_or(path)).decode_utf8_lossy();
    // A NUL would end the environment variable early.
    let path_info = path_info.replace('\0', "\u{fffd}");
    let (server, port) = match host.rsplit_once(':') {
        // In `[::1]` the last colon belongs to the IPv6 address, and no port follows.
        Some((server, port)) if !port.ends_with(']') => (server, port),
        Some(_) | None => (host.as_str(), "80"),
    };

    let fixed: [(&str, &str); 11] = [
        ("GATEWAY_INTERFACE", "CGI/1.1"),
        ("PATH_INFO", &path_info),
        ("QUERY_STRING", query),
        ("REMOTE_ADDR", &request.client),
        ("REQUEST_METHOD", &request.method),
        ("REQUEST_URI", &request.target),
        ("SCRIPT_NAME", &script_name),
        ("SERVER_NAME", server),
        ("SERVER_PORT", port),
        ("SERVER_PROTOCOL", "HTTP/1.1"),
        ("SERVER_SOFTWARE", "tally"),
    ];
    variables.extend(fixed.map(|(name, value)| (name.to_owned(), value.to_owned())));
    variables
}

/// The response in a program's standard output (section 6).
///
/// # Errors
/// A description of what is invalid. Any client can see it, so it never quotes the output.
pub(crate) fn parse_response(output: &[u8], method: &str) -> Result<HttpResponse, String> {
    let (mut headers, body) = split_head(output)?;
    if body.len() > MAX_BODY_BYTES {
        return Err(format!("its body has more than {} KiB", MAX_BODY_BYTES >> 10));
    }

    let status = match values_of(&headers, "status").as_slice() {
        [status] => status_code(status).ok_or("`Status` does not begin with a code from 200 to 599")?,
        [] if !values_of(&headers, "location").is_empty() => 302,
        [] if !values_of(&headers, "content-type").is_empty() => 200,
        [] => return Err("it has none of the headers `Content-Type`, `Location` and `Status`".to_owned()),
        _ => return Err("it has two `Status` headers".to_owned()),
    };

    // These statuses have no content (RFC 9110, 15). Their body is dropped here, so that the replicas sign only what
    // the client will receive.
    let has_content = !matches!(status, 204 | 205 | 304);
    let body = if has_content { body } else { &[] };
    let exceeds_body = |length: &&str| length.parse::<usize>().is_ok_and(|length| length > body.len());
    if has_content && method != "HEAD" && values_of(&headers, "content-length").iter().any(exceeds_body) {
        return Err("its body is shorter than its `Content-Length`".to_owned());
    }

    // The gateway sets `Content-Length` itself. Only a response to HEAD can state a length that it does not have.
    let keeps_content_length = method == "HEAD"
        && body.is_empty()
        && matches!(values_of(&headers, "content-length").as_slice(), [length] if length.parse::<u32>().is_ok());
    // `Connection` names further headers that must not be forwarded.
    let connection_options = values_of(&headers, "connection").join(",").to_ascii_lowercase();
    headers.retain(|(name, _)| {
        let name = name.as_str();
        let is_dropped = name == "status"
            || (name == "content-length" && !keeps_content_length)
            || name.starts_with("tally-")
            || HOP_BY_HOP_HEADERS.contains(&name)
            || connection_options.split(',').any(|option| option.trim() == name)
            || ORIGIN_WIDE_HEADERS.contains(&name);
        !is_dropped
    });

    let body = body.to_vec();
    Ok(HttpResponse {
        status,
        headers,
        body,
    })
}

/// Lines end in LF or CRLF, and an empty one ends the head.
fn split_head(output: &[u8]) -> Result<(Headers, &[u8]), String> {
    let mut headers = Headers::new();
    let mut head_bytes = 0;
    for line in output.split_inclusive(|byte| *byte == b'\n') {
        head_bytes += line.len();
        if matches!(line, b"\n" | b"\r\n") {
            return Ok((headers, &output[head_bytes..]));
        }
        if head_bytes > MAX_HEAD_BYTES || headers.len() == MAX_HEADERS {
            return Err(format!(
                "its headers exceed {MAX_HEADERS} lines or {} KiB",
                MAX_HEAD_BYTES >> 10
            ));
        }
        let number = headers.len() + 1;
        let line = str::from_utf8(line).map_err(|_| format!("line {number} of its headers is not UTF-8"))?;
        let header = parse_header(line);
        headers.push(header.ok_or_else(|| format!("line {number} is no header of the form `Name: value`"))?);
    }
    Err("it lacks the empty line that ends the headers".to_owned())
}

fn parse_header(line: &str) -> Option<(String, String)> {
    let line = line.strip_suffix('\n').unwrap_or(line);
    let line = line.strip_suffix('\r').unwrap_or(line);
    let (name, value) = line.split_once(':')?;

    // RFC 9110, 5.6.2 and 5.5.
    let is_token = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
    let is_forbidden = |c: char| (c.is_ascii_control() && c != '\t') || FORBIDDEN_CHARACTERS.contains(&c);
    if name.is_empty() || !name.bytes().all(is_token) || value.contains(is_forbidden) {
        return None;
    }
    Some((name.to_ascii_lowercase(), value.trim_ascii().to_owned()))
}

fn values_of<'a>(headers: &'a Headers, wanted: &str) -> Vec<&'a str> {
    let found = headers.iter().filter(|(name, _)| name == wanted);
    found.map(|(_, value)| value.as_str()).collect()
}

fn status_code(status: &str) -> Option<u16> {
    let code = status.split_ascii_whitespace().next()?.parse().ok()?;
    (200..600).contains(&code).then_some(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(output: &str) -> Result<String, String> {
        let response = parse_response(output.as_bytes(), "GET")?;
        let body = String::from_utf8(response.body).unwrap();
        Ok(format!("{} {:?} {body}", response.status, response.headers))
    }

    #[test]
    fn a_response_has_its_status_headers_and_bytes() {
        for (output, expected) in [
            (
                "Content-Type:a/b\n\n\r\n\nx",
                "200 [(\"content-type\", \"a/b\")] \r\n\nx",
            ),
            (
                "Status: 404 Not Found\r\nA: 1\r\nA: 2\r\n\r\n",
                r#"404 [("a", "1"), ("a", "2")] "#,
            ),
            ("Status: 304\nContent-Length: 9\n\nhi", "304 [] "),
            ("Location: /x\n\n", r#"302 [("location", "/x")] "#),
            (
                "Status: 200\nConnection: close, X-Hop\nX-Hop: 1\nTransfer-Encoding: chunked\nUpgrade: h2c\n\
                 Content-Length: 1\nTally-Certificate: /\nService-Worker-Allowed: /\n\nbody",
                "200 [] body",
            ),
        ] {
            assert_eq!(parse(output).unwrap(), expected);
        }

        let head = parse_response(b"Status: 200\nContent-Length: 7\n\n", "HEAD").unwrap();
        assert_eq!(values_of(&head.headers, "content-length"), ["7"]);
    }

    #[test]
    fn a_malformed_response_is_refused_with_its_cause() {
        for (output, expected) in [
            ("", "empty line"),
            ("Content-Type: a/b\n", "empty line"),
            ("hello\n\n", "line 1"),
            ("HTTP/1.1 200 OK\n\n", "line 1"),
            ("Status: 200\nA: 1\rSet-Cookie: x\n\n", "line 2"),
            ("Status: 200\n folded: 1\n\n", "line 2"),
            ("A: 1\n\n", "none of"),
            ("Status: 101\n\n", "200 to 599"),
            ("Status: 200\nStatus: 404\n\n", "two"),
            (&"A: 1\n".repeat(MAX_HEADERS + 1), "100 lines"),
            (&format!("A: {}\n\n", "x".repeat(MAX_HEAD_BYTES)), "16 KiB"),
            (
                &format!("Status: 200\n\n{}", "x".repeat(MAX_BODY_BYTES + 1)),
                "256 KiB",
            ),
        ] {
            let problem = parse(output).unwrap_err();
            assert!(problem.contains(expected), "{output:.50}: {problem}");
        }
        assert!(
            parse_response(b"A: \xe9\n\n", "GET")
                .unwrap_err()
                .contains("not UTF-8")
        );
    }
}

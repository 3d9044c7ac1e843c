//! Files of requests in the two formats of vegeta: blocks of `METHOD URL`, headers and `@body-file`, or a JSON object a line.

use std::collections::HashMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use serde_json::{Map, Value};

use crate::error::suggest;
use crate::location::split_origin;
use crate::request::{Binary, Method, Request, body_text, is_header_name};
use crate::template::Template;

/// The most requests of a file, as many as a table has rows. Each takes about a kilobyte of memory, however short it is.
const MAX_TARGETS: usize = 2_000_000;
/// The most bytes of all the body files. A file counts each time it is named, because an agent gets that many copies.
const MAX_BODIES_BYTES: usize = 256 << 20;

/// Returns the content of a body file.
type ReadBodyFile<'a> = &'a dyn Fn(&str) -> Result<Vec<u8>, tally_base::Cause>;

/// One request of a file, and the host it is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// The line it begins in, from 1.
    pub line: usize,
    /// Scheme and host; empty if the file has only the path.
    pub host: String,
    /// The request. Braces in it are literal, not template values.
    pub request: Request,
}

/// Why a file has no list of requests. Lines count from 1.
#[derive(Debug, thiserror::Error)]
pub enum TargetsError {
    /// It has only blank lines and comments.
    #[error("there is no request in it")]
    Empty,
    /// It has too many requests.
    #[error("it has more than {MAX_TARGETS} requests; use a part of them, since they are sent in rotation")]
    TooMany,
    /// A line is wrong, or names a file that cannot be read.
    #[error("line {line}: {problem}")]
    Line {
        /// Its number.
        line: usize,
        /// What is wrong.
        #[source]
        problem: tally_base::Cause,
    },
}

impl TargetsError {
    fn in_line(line: usize, problem: impl Into<tally_base::Cause>) -> Self {
        Self::Line {
            line,
            problem: problem.into(),
        }
    }
}

/// Parses a targets file in either format; `read` returns the content of a body file.
///
/// # Errors
/// The first invalid line, with what is wrong.
pub fn targets(text: &str, read: ReadBodyFile<'_>) -> Result<Vec<Target>, TargetsError> {
    let first = text.lines().find(|line| has_content(line));
    let is_json = first.is_some_and(|line| line.trim_start().starts_with(['{', '[']));
    let is_request = |line: &&str| {
        has_content(line) && !line.trim_start().starts_with('@') && parse_header(line.trim()).is_none()
    };
    let count = text.lines().filter(is_request).take(MAX_TARGETS + 1).count();
    if count > MAX_TARGETS {
        return Err(TargetsError::TooMany);
    }
    let mut targets = if is_json {
        parse_json_lines(text, count)
    } else {
        parse_blocks(text, count, read)
    }?;
    if targets.is_empty() {
        return Err(TargetsError::Empty);
    }
    targets.iter_mut().for_each(move_login_to_header);
    Ok(targets)
}

/// Turns the `name:password@` of a URL into basic authentication, unless the request has its own, as vegeta does.
fn move_login_to_header(Target { host, request, .. }: &mut Target) {
    let Some(end) = host.rfind('@') else { return };
    let start = host[..end].find("://").map_or(0, |at| at + "://".len());
    let mut login: Vec<u8> = percent_decode_str(&host[start..end]).collect();
    if !host[start..end].contains(':') {
        login.push(b':');
    }
    host.replace_range(start..=end, "");
    if !request
        .headers
        .iter()
        .any(|(name, _)| name.eq_ignore_ascii_case("authorization"))
    {
        let value = Template::literal(&format!("Basic {}", STANDARD.encode(login)));
        request.headers.push(("Authorization".to_owned(), value));
    }
}

/// Whether a line is neither blank nor a comment.
fn has_content(line: &str) -> bool {
    !line.trim().is_empty() && !line.trim_start().starts_with('#')
}

fn parse_blocks(text: &str, count: usize, read: ReadBodyFile<'_>) -> Result<Vec<Target>, TargetsError> {
    let mut targets: Vec<Target> = Vec::with_capacity(count);
    let mut bodies: HashMap<&str, Body> = HashMap::new();
    let mut bodies_bytes = 0;
    // Whether lines may still belong to the last request.
    let mut in_block = false;
    for (index, line) in text.lines().enumerate() {
        let (line_number, line) = (index + 1, line.trim());
        let error_in_line = |what: &str| Err(TargetsError::in_line(line_number, what));
        if line.is_empty() {
            in_block = false;
        } else if line.starts_with('#') {
            // A comment does not end the block.
        } else if let Some(file) = line.strip_prefix('@')
            && in_block
            && let Some(last) = targets.last_mut()
        {
            let file = file.trim();
            if !bodies.contains_key(file) {
                let bytes = read(file).map_err(|why| TargetsError::in_line(line_number, why))?;
                bodies.insert(file, Body::new(bytes));
            }
            bodies_bytes += bodies[file].size();
            if bodies_bytes > MAX_BODIES_BYTES {
                return error_in_line(&format!(
                    "the bodies together are larger than {} MiB",
                    MAX_BODIES_BYTES >> 20
                ));
            }
            bodies[file].attach_to(&mut last.request);
            in_block = false;
        } else if let Some((name, value)) = parse_header(line)
            && in_block
            && let Some(last) = targets.last_mut()
        {
            last.request
                .headers
                .push((name.to_owned(), Template::literal(value)));
        } else if line.starts_with(['{', '[', '<']) {
            return error_in_line(
                "a body cannot be written inline; put it into a file, and write `@FILE` here",
            );
        } else {
            let Some((method, url)) = line.split_once(char::is_whitespace) else {
                return error_in_line("a request is `METHOD URL`, a header `Name: value`");
            };
            match target(line_number, method, url.trim()) {
                Some(target) => targets.push(target),
                None => return error_in_line("a request is `METHOD URL`, a header `Name: value`"),
            }
            in_block = true;
        }
    }
    Ok(targets)
}

/// Parses `Name: value`; a URL is not a header.
fn parse_header(line: &str) -> Option<(&str, &str)> {
    let (name, value) = line.split_once(':')?;
    let name = name.trim_end();
    (is_header_name(name) && !value.starts_with("//") && !value.trim().is_empty())
        .then(|| (name, value.trim()))
}

/// A body, whose memory all requests that send it share.
enum Body {
    Text(Template),
    Binary(Binary),
}

impl Body {
    fn new(bytes: Vec<u8>) -> Self {
        match body_text(&bytes) {
            Some(text) => Self::Text(Template::literal(text)),
            None => Self::Binary(bytes.into()),
        }
    }

    fn size(&self) -> usize {
        match self {
            Self::Text(template) => template.text().len(),
            Self::Binary(binary) => binary.bytes().len(),
        }
    }

    fn attach_to(&self, request: &mut Request) {
        match self {
            Self::Text(template) => request.body = Some(template.clone()),
            Self::Binary(binary) => request.binary = Some(binary.clone()),
        }
    }
}

fn target(line: usize, method: &str, url: &str) -> Option<Target> {
    if !url.contains('/') || url.contains(char::is_whitespace) {
        return None;
    }
    let (host, path) = split_origin(url);
    Some(Target {
        line,
        host,
        request: Request::new(Method::new(method)?, Template::literal(&path)),
    })
}

fn parse_json_lines(text: &str, count: usize) -> Result<Vec<Target>, TargetsError> {
    let lines = text.lines().zip(1..).filter(|(line, _)| has_content(line));
    let mut targets = Vec::with_capacity(count);
    for (line, number) in lines {
        targets.push(parse_json_target(line, number).map_err(|why| TargetsError::in_line(number, why))?);
    }
    Ok(targets)
}

fn parse_json_target(line: &str, line_number: usize) -> Result<Target, String> {
    const KEYS: [&str; 4] = ["method", "url", "body", "header"];
    let object: Map<String, Value> = serde_json::from_str(line).map_err(|error| {
        let why = error.to_string();
        let why = why.split(" at line ").next().unwrap_or_default();
        format!(
            "each line must be one JSON object: {why} at column {}",
            error.column()
        )
    })?;

    if let Some(key) = object.keys().find(|key| !KEYS.contains(&key.as_str())) {
        return Err(format!(
            "unknown key `{}`; {}",
            key.escape_debug(),
            suggest(key, &KEYS, "")
        ));
    }

    let string_at = |key: &str, expected: &str| match object.get(key) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) => Ok(Some(text.as_str())),
        Some(_) => Err(format!("`{key}` must be {expected}")),
    };
    let method = string_at("method", "a string")?;
    let url = string_at("url", "a string")?;
    let target = target(line_number, method.unwrap_or("GET"), url.unwrap_or_default());
    let mut target = target.ok_or("an object needs a valid `method` and `url`")?;

    if let Some(body) = string_at("body", "a string in base64")?.filter(|body| !body.is_empty()) {
        let bytes = STANDARD
            .decode(body)
            .map_err(|_| "`body` must be a string in base64")?;
        Body::new(bytes).attach_to(&mut target.request);
    }

    let invalid_headers = "`header` must map header names to lists of strings";
    let headers = match object.get("header") {
        None | Some(Value::Null) => return Ok(target),
        Some(headers) => headers.as_object().ok_or(invalid_headers)?,
    };
    for (name, values) in headers {
        let values = match values {
            Value::Array(list) => list.as_slice(),
            single => std::slice::from_ref(single),
        };
        for value in values {
            if !is_header_name(name) {
                return Err(invalid_headers.to_owned());
            }
            let value = value.as_str().ok_or(invalid_headers)?;
            target
                .request
                .headers
                .push((name.clone(), Template::literal(value)));
        }
    }
    Ok(target)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Both formats say the same, with comments, several headers of a name, bodies, and braces that mean nothing.
    #[test]
    fn both_formats_of_vegeta_are_read() {
        let http = "# all of them\nGET http://127.0.0.1:80/a?b={{c}}\nX-A: 1\nX-A: 2\n\nPOST http://127.0.0.1:80/b\n\
                    Content-Type: text/plain\n@body.txt\nDELETE /c\n";
        let read = |file: &str| {
            (file == "body.txt")
                .then(|| b"{{ id }}".to_vec())
                .ok_or_else(|| "no such file".into())
        };
        let all = targets(http, &read).unwrap();
        let lines: Vec<String> = all
            .iter()
            .map(|one| format!("{} {}", one.host, one.request.line()))
            .collect();
        assert_eq!(
            lines,
            [
                "http://127.0.0.1:80 GET /a?b={{c}}",
                "http://127.0.0.1:80 POST /b",
                " DELETE /c"
            ]
        );
        assert_eq!(all[0].request.headers.len(), 2);
        assert_eq!(all[1].request.body.as_ref().map(Template::text), Some("{{ id }}"));
        let json = "{\"method\":\"POST\",\"url\":\"http://h/x\",\"body\":\"e30=\",\"header\":{\"A\":[\"1\",\"2\"]}}\n{\"url\":\"http://h\"}";
        let all = targets(json, &read).unwrap();
        assert_eq!(
            (
                all[0].request.headers.len(),
                all[0].request.body.as_ref().map(Template::text)
            ),
            (2, Some("{}"))
        );
        assert_eq!(all[1].request.line(), "GET /");
        let all = targets(
            "# binary\n{\"url\":\"http://h?next=/a\",\"body\":\"AP8=\"}",
            &read,
        )
        .unwrap();
        assert_eq!(all[0].request.line(), "GET /?next=/a");
        assert_eq!(all[0].request.binary, Some(vec![0, 255].into()));
    }

    /// An invalid request is reported with its line.
    #[test]
    fn a_line_that_is_none_is_named() {
        let read = |_: &str| Err("`x` is not there".into());
        for (text, line) in [
            ("GET", 1),
            ("GET /a\n@x", 2),
            ("GET /a b", 1),
            ("{\"url\":\"http://h/\"}\n{", 2),
            ("POST /a\n{\"a\":1}", 2),
            ("GET /a\nhttp://h/b", 2),
            (r#"{"url":"/a","body":{"a":1}}"#, 1),
            (r#"{"url":"/a","headers":{"A":["1"]}}"#, 1),
            (r#"{"url":"/a","header":{"A":[1]}}"#, 1),
            (r#"{"url":"/a","header":["A: 1"]}"#, 1),
            ("", 0),
        ] {
            let why = targets(text, &read).unwrap_err().to_string();
            assert!(
                line == 0 || why.starts_with(&format!("line {line}: ")),
                "{text}: {why}"
            );
        }
    }

    #[test]
    fn a_body_is_held_once_and_a_file_has_limits() {
        let read = |_: &str| Ok(vec![b'x'; 1 << 20]);
        let all = targets(&"PUT /\n@body\n".repeat(256), &read).unwrap();
        let address = |target: &Target| target.request.body.as_ref().unwrap().text().as_ptr();
        assert_eq!(address(&all[0]), address(&all[255]));

        let refusal = |block: &str, count| targets(&block.repeat(count), &read).unwrap_err().to_string();
        assert!(refusal("PUT /\n@body\n", 257).contains("line 514: the bodies together"));
        assert!(refusal("GET /\n", MAX_TARGETS + 1).contains("more than 2000000 requests"));
    }
}

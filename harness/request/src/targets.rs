//! Files of requests in the two formats of vegeta: blocks of `METHOD URL`, headers and `@body-file`, or a JSON object a line.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use crate::request::{Method, Request};
use crate::template::Template;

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

/// Reads all of them; `read` gives the text of a body's file.
///
/// # Errors
/// The first invalid line, with what is wrong.
pub fn targets(text: &str, read: &dyn Fn(&str) -> Result<String, String>) -> Result<Vec<Target>, String> {
    let is_json = text.trim_start().starts_with('{');
    let all = if is_json {
        objects(text)
    } else {
        blocks(text, read)
    }?;
    if all.is_empty() {
        return Err("there is no request in it".to_owned());
    }
    Ok(all)
}

fn blocks(text: &str, read: &dyn Fn(&str) -> Result<String, String>) -> Result<Vec<Target>, String> {
    let mut all: Vec<Target> = Vec::new();
    // Whether lines may still belong to the last request.
    let mut open = false;
    for (place, line) in text.lines().enumerate() {
        let (number, line) = (place + 1, line.trim());
        let wrong = |what: &str| Err(format!("line {number}: {what}"));
        if line.is_empty() {
            open = false;
        } else if line.starts_with('#') {
        } else if let (Some(file), Some(last), true) = (line.strip_prefix('@'), all.last_mut(), open) {
            let body = read(file.trim()).map_err(|why| format!("line {number}: {why}"))?;
            last.request.body = Some(Template::literal(&body));
            open = false;
        } else if let (Some((name, value)), Some(last), true) = (header(line), all.last_mut(), open) {
            last.request
                .headers
                .push((name.to_owned(), Template::literal(value)));
        } else {
            let Some((method, url)) = line.split_once(char::is_whitespace) else {
                return wrong("a request is `METHOD URL`, a header `Name: value`");
            };
            match target(number, method, url.trim()) {
                Some(target) => all.push(target),
                None => return wrong("a request is `METHOD URL`, a header `Name: value`"),
            }
            open = true;
        }
    }
    Ok(all)
}

/// Parses `Name: value`; `GET http://...` is not a header.
fn header(line: &str) -> Option<(&str, &str)> {
    let (name, value) = line.split_once(':')?;
    let is_name = !name.is_empty() && !name.contains(char::is_whitespace);
    (is_name && !value.trim().is_empty()).then(|| (name, value.trim()))
}

fn target(line: usize, method: &str, url: &str) -> Option<Target> {
    let method = Method::new(method)?;
    let start = url.find("://").map_or(0, |at| at + 3);
    let (host, path) = match url[start..].find('/') {
        Some(at) => url.split_at(start + at),
        None if start > 0 => (url, "/"),
        None => return None,
    };
    if path.contains(char::is_whitespace) {
        return None;
    }
    Some(Target {
        line,
        host: host.to_owned(),
        request: Request {
            method,
            path: Template::literal(path),
            headers: Vec::new(),
            body: None,
        },
    })
}

fn objects(text: &str) -> Result<Vec<Target>, String> {
    let lines = text
        .lines()
        .enumerate()
        .filter(|(_, line)| !line.trim().is_empty());
    lines
        .map(|(place, line)| {
            let number = place + 1;
            let wrong = |what: &str| format!("line {number}: {what}");
            let value: Value = serde_json::from_str(line).map_err(|error| wrong(&error.to_string()))?;
            let text = |key: &str| value.get(key).and_then(Value::as_str);
            let found = target(
                number,
                text("method").unwrap_or("GET"),
                text("url").unwrap_or_default(),
            );
            let mut target = found.ok_or_else(|| wrong("an object has `method` and `url`"))?;
            if let Some(body) = text("body").filter(|body| !body.is_empty()) {
                let bytes = STANDARD.decode(body).map_err(|_| wrong("`body` is base64"))?;
                let body = String::from_utf8(bytes)
                    .map_err(|_| wrong("`body` is not text, which is all that is sent here"))?;
                target.request.body = Some(Template::literal(&body));
            }
            for (name, values) in value
                .get("header")
                .and_then(Value::as_object)
                .into_iter()
                .flatten()
            {
                let values = values
                    .as_array()
                    .map_or(std::slice::from_ref(values), Vec::as_slice);
                for value in values.iter().filter_map(Value::as_str) {
                    target
                        .request
                        .headers
                        .push((name.clone(), Template::literal(value)));
                }
            }
            Ok(target)
        })
        .collect()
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
                .then(|| "{{ id }}".to_owned())
                .ok_or("no such file".to_owned())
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
    }

    /// An invalid request is reported with its line.
    #[test]
    fn a_line_that_is_none_is_named() {
        let read = |_: &str| Err("`x` is not there".to_owned());
        for (text, line) in [
            ("GET", 1),
            ("GET /a\n@x", 2),
            ("GET /a b", 1),
            ("{\"url\":\"http://h/\"}\n{", 2),
            ("", 0),
        ] {
            let why = targets(text, &read).unwrap_err();
            assert!(
                line == 0 || why.starts_with(&format!("line {line}: ")),
                "{text}: {why}"
            );
        }
    }
}

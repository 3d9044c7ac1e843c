//! A plain HTTP/1.1 client for the gateway that shares no code with the product.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};

use serde_json::Value;
use tally_local::State;

use super::program::{Sandbox, until};

/// A complete response.
pub(crate) struct Reply {
    pub(crate) status: u16,
    headers: Vec<String>,
    body: Vec<u8>,
}

impl Reply {
    /// The first header of this name, which is in lower case.
    #[allow(dead_code, reason = "not all tests read headers")]
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let mut lines = self.headers.iter();
        lines.find_map(|line| Some(line.strip_prefix(name)?.strip_prefix(':')?.trim()))
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {}", self.text()))
    }
}

/// The address of the gateway in a sandbox.
#[derive(Clone, Copy)]
pub(crate) struct GatewayClient(SocketAddr);

impl GatewayClient {
    pub(crate) fn of(sandbox: &Sandbox) -> Self {
        let text = std::fs::read(sandbox.path("state/platform.json")).unwrap();
        Self(serde_json::from_slice::<State>(&text).unwrap().http)
    }

    /// Posts an expression under an idempotency key.
    pub(crate) fn submit(&self, key: &str, expression: &str) -> Reply {
        let body = serde_json::json!({ "expression": expression }).to_string();
        let header = format!("Content-Type: application/json\r\nIdempotency-Key: {key}\r\n");
        self.send("POST", "/v1/expressions", &header, &body).unwrap()
    }

    /// A GET to a gateway that may be temporarily down.
    #[allow(dead_code, reason = "not all tests take it away")]
    pub(crate) fn try_get(&self, path: &str) -> Option<Reply> {
        self.send("GET", path, "", "")
            .ok()
            .filter(|reply| reply.status == 200)
    }

    /// One request of any kind.
    pub(crate) fn exchange(&self, method: &str, path: &str, kind: &str, body: &str) -> Reply {
        self.send(method, path, &format!("Content-Type: {kind}\r\n"), body)
            .unwrap()
    }

    /// Waits for the answer to a request; retries while the gateway is down.
    pub(crate) fn answer(&self, id: &str) -> Value {
        until("an answer", || {
            let reply = self
                .send("GET", &format!("/v1/expressions/{id}?wait=5s"), "", "")
                .ok()?;
            assert!(
                reply.status != 404,
                "an accepted request is unknown: {}",
                reply.text()
            );
            (reply.status == 200)
                .then(|| reply.json())
                .filter(|answer| answer["status"] == "done")
        })
    }

    /// Everything of a stream, until the gateway ends it.
    pub(crate) fn stream(&self, path: &str) -> String {
        self.send("GET", path, "Accept: text/event-stream\r\n", "")
            .unwrap()
            .text()
    }

    /// Each of the `headers` ends in CRLF.
    pub(crate) fn send(&self, method: &str, path: &str, headers: &str, body: &str) -> std::io::Result<Reply> {
        self.send_to(&self.0.to_string(), method, path, headers, body)
    }

    /// Like [`Self::send`], with this `Host`.
    pub(crate) fn send_to(
        &self,
        host: &str,
        method: &str,
        path: &str,
        headers: &str,
        body: &str,
    ) -> std::io::Result<Reply> {
        let stream = TcpStream::connect(self.0)?;
        let length = body.len();
        let head = format!(
            "{method} {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n{headers}Content-Length: {length}\r\n\r\n"
        );
        // A gateway that refuses a long body may close the connection early; its response still counts.
        let _ = (&stream)
            .write_all(head.as_bytes())
            .and_then(|()| (&stream).write_all(body.as_bytes()));
        let mut reader = BufReader::new(&stream);
        let mut line = String::new();
        reader.read_line(&mut line)?;
        let broken = || std::io::Error::other(format!("no status line: {line:?}"));
        let status = line
            .split(' ')
            .nth(1)
            .and_then(|code| code.parse().ok())
            .ok_or_else(broken)?;
        let mut chunked = false;
        let mut headers = Vec::new();
        loop {
            let mut header = String::new();
            if reader.read_line(&mut header)? == 0 || header.trim().is_empty() {
                break;
            }
            chunked |= header
                .to_ascii_lowercase()
                .starts_with("transfer-encoding: chunked");
            headers.push(header);
        }
        let mut body = Vec::new();
        if chunked {
            read_chunks(&mut reader, &mut body)?;
        } else {
            reader.read_to_end(&mut body)?;
        }
        Ok(Reply {
            status,
            headers,
            body,
        })
    }
}

fn read_chunks(reader: &mut impl BufRead, body: &mut Vec<u8>) -> std::io::Result<()> {
    loop {
        let mut size = String::new();
        reader.read_line(&mut size)?;
        let size = u64::from_str_radix(size.trim(), 16).map_err(std::io::Error::other)?;
        reader.by_ref().take(size).read_to_end(body)?;
        let mut end = String::new();
        reader.read_line(&mut end)?;
        if size == 0 {
            return Ok(());
        }
    }
}

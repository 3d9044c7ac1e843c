//! Remembers each response that names a certificate, so that it can be compared after the load.

use std::sync::{Mutex, PoisonError};

use tally_clients::{Exchange, Response};
use tally_load::ExchangeObserver;
use tally_model::RequestId;

/// The most responses of a trial that are remembered, in about 250 MiB. With more, the checker cannot tell.
const MAX_RECEIPTS: usize = 1_000_000;
/// What precedes the id in `Tally-Certificate`.
const CERTIFICATE_PATH_PREFIX: &str = "/v1/expressions/";
/// The statuses of the errors that the gateway gives for an accepted request, other than that of a failed function.
const PLATFORM_ERROR_STATUSES: [u16; 4] = [410, 500, 503, 504];

/// What a client got for a request that the gateway accepted. Times are nanoseconds since the trial began.
#[derive(Debug)]
pub(super) struct Receipt {
    pub(super) n: u64,
    pub(super) id: RequestId,
    pub(super) intended: u64,
    pub(super) received: u64,
    pub(super) status: u16,
    /// The digest of the body as it was sent; none if the client read it as a stream of events, of which it keeps a part.
    pub(super) body: Option<blake3::Hash>,
    /// The value of `Tally-Certificate`.
    pub(super) certificate_path: Box<str>,
    /// The request's `Authorization` and `Cookie` lines, without which the gateway does not show the certificate.
    pub(super) credentials: Box<[u8]>,
}

impl Receipt {
    fn of(request: &[u8], Exchange { sent, response }: &Exchange) -> Option<Self> {
        let response = response.as_ref()?;
        let certificate_path = response.header("tally-certificate")?;
        let (id, _query) = certificate_path
            .strip_prefix(CERTIFICATE_PATH_PREFIX)?
            .split_once('?')?;
        Some(Self {
            n: sent.n,
            id: id.parse().ok()?,
            intended: sent.intended_ns,
            received: sent.last_byte_ns,
            status: response.status(),
            body: match sent.events {
                Some(_) => None,
                None => Some(blake3::hash(&response.dechunked().ok()?)),
            },
            certificate_path: certificate_path.into(),
            credentials: credential_lines(request),
        })
    }
}

fn credential_lines(request: &[u8]) -> Box<[u8]> {
    let lines = request.split_inclusive(|byte| *byte == b'\n');
    let head = lines.take_while(|line| *line != b"\r\n");
    let is_credential = |line: &&[u8]| {
        let name = line.split(|byte| *byte == b':').next().unwrap_or_default();
        name.eq_ignore_ascii_case(b"authorization") || name.eq_ignore_ascii_case(b"cookie")
    };
    head.filter(is_credential).flatten().copied().collect()
}

/// Whether the gateway says that the platform has no response of the function to give. A function may use the same statuses.
fn is_platform_error(response: &Response) -> bool {
    let has_gateway_body = |body: &[u8]| {
        // The response to `HEAD` has no body.
        body.is_empty()
            || serde_json::from_slice::<serde_json::Value>(body)
                .is_ok_and(|json| json["error"]["diagnostics"].is_array())
    };
    PLATFORM_ERROR_STATUSES.contains(&response.status())
        && response.header("content-type") == Some("application/json")
        && response.dechunked().is_ok_and(|body| has_gateway_body(&body))
}

/// The receipts of one trial.
#[derive(Debug, Default)]
pub(crate) struct Receipts(Mutex<Vec<Receipt>>);

impl Receipts {
    pub(super) fn take(&self) -> Vec<Receipt> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl ExchangeObserver for Receipts {
    fn observe(&self, request: &[u8], exchange: &Exchange) {
        let receipt = Receipt::of(request, exchange);
        let mut receipts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if receipts.len() < MAX_RECEIPTS {
            receipts.extend(receipt);
        }
    }

    /// The response is the function's own. If Tally's run of the function does not give it, the audit reports it as wrong.
    fn is_deterministic(&self, response: &Response) -> bool {
        response.header("tally-certificate").is_some() && !is_platform_error(response)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_a_function_decides_is_deterministic() {
        const CERTIFIED: &str = "Tally-Certificate: /v1/expressions/1?a\r\n";
        const OF_GATEWAY: &str = r#"{"error":{"code":"a","diagnostics":[],"message":""}}"#;
        for (status, certificate, body, expected) in [
            (502, CERTIFIED, OF_GATEWAY, true),
            (404, CERTIFIED, "", true),
            (500, CERTIFIED, r#"{"error":"no prices"}"#, true),
            (500, CERTIFIED, OF_GATEWAY, false),
            (504, CERTIFIED, OF_GATEWAY, false),
            (504, CERTIFIED, "", false),
            (429, "", OF_GATEWAY, false),
        ] {
            let text = format!(
                "HTTP/1.1 {status} X\r\n{certificate}Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            );
            let response = Response::parse(text.as_bytes()).unwrap();
            assert_eq!(
                Receipts::default().is_deterministic(&response),
                expected,
                "{text}"
            );
        }
    }

    #[test]
    fn credentials_are_taken_from_the_head_alone() {
        let request =
            b"POST /fn/a HTTP/1.1\r\nCookie: a=1\r\nAccept: */*\r\nauthorization: b\r\n\r\nCookie: c\r\n";
        assert_eq!(
            &*credential_lines(request),
            b"Cookie: a=1\r\nauthorization: b\r\n"
        );
    }
}

//! The requests and responses of functions that are deployed for HTTP.
//!
//! A request is the operand of its job. A response is too large for the protocols, so replicas vote on its digest, and its
//! bytes travel beside the certificate.

mod identity;

use serde::{Deserialize, Serialize};

use crate::{Instant, Outcome};
pub use identity::{access_digest, credentials, identity_digest};

/// What precedes a function's name in its URL.
pub const PATH_PREFIX: &str = "/fn/";
/// What follows a function's name in its own host, where its paths begin at `/`. Clients resolve every name below `localhost` to
/// loopback (RFC 6761, section 6.3).
pub const HOST_SUFFIX: &str = ".fn.localhost";
/// Bytes of a body. An answer has request and response in Base64, and must fit the 1 MiB of an SQS message.
pub const MAX_BODY_BYTES: usize = 256 << 10;
/// Bytes of the head of a request or response.
pub const MAX_HEAD_BYTES: usize = 16 << 10;
/// The most headers of a request or response.
pub const MAX_HEADERS: usize = 100;
/// Bytes of a request as JSON. Base64 turns three bytes of the body into four. Escapes at most double the head,
/// and a third share is left for the other fields.
pub const MAX_REQUEST_JSON_BYTES: usize = MAX_BODY_BYTES.div_ceil(3) * 4 + 3 * MAX_HEAD_BYTES;
/// Headers that concern one connection, and are passed on in neither direction (RFC 9110, 7.6.1).
pub const HOP_BY_HOP_HEADERS: [&str; 9] = [
    "connection",
    "keep-alive",
    "proxy-authenticate",
    "proxy-authorization",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// Names in lower case and values, in their order.
pub type Headers = Vec<(String, String)>;

/// The name of the function whose own host is in this value of `Host`, if it is one. Host names have no case, and browsers
/// send them in lower case, so a function with a capital in its name has no host.
pub fn function_of_host(host: &str) -> Option<String> {
    let host = host.split(':').next()?;
    let host = host.strip_suffix('.').unwrap_or(host);
    let (name, suffix) = host.split_at_checked(host.len().checked_sub(HOST_SUFFIX.len())?)?;
    suffix
        .eq_ignore_ascii_case(HOST_SUFFIX)
        .then(|| name.to_ascii_lowercase())
}

/// All that a function learns of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpRequest {
    /// Such as `GET`.
    pub method: String,
    /// The whole path and the query, as they were sent.
    pub target: String,
    /// The client's headers, except those that the gateway withholds.
    pub headers: Headers,
    /// The IP address that it came from.
    pub client: String,
    /// Where the function's clocks start.
    pub time: Instant,
    /// Decides the function's random numbers, and salts the digest of its response.
    pub seed: String,
    /// Base64 in JSON.
    #[serde(with = "base64_text")]
    pub body: Vec<u8>,
}

impl HttpRequest {
    /// Bytes of its method, target and headers.
    pub fn head_bytes(&self) -> usize {
        self.method.len() + self.target.len() + header_bytes(&self.headers)
    }

    /// Its approximate size in bytes.
    pub fn bytes(&self) -> usize {
        self.head_bytes() + self.body.len()
    }

    /// A copy with another body.
    pub fn with_body(&self, body: Vec<u8>) -> Self {
        Self {
            method: self.method.clone(),
            target: self.target.clone(),
            headers: self.headers.clone(),
            client: self.client.clone(),
            time: self.time,
            seed: self.seed.clone(),
            body,
        }
    }
}

/// What a function answered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpResponse {
    /// From 200 to 599.
    pub status: u16,
    /// The function's headers, except those that it may not set.
    pub headers: Headers,
    /// Base64 in JSON.
    #[serde(with = "base64_text")]
    pub body: Vec<u8>,
}

impl HttpResponse {
    /// What replicas certify for it: `http`, the status, and the BLAKE3 digest of the number of headers, their names and
    /// values, the body, and the request's seed. Numbers have eight bytes, big-endian, and each text follows its length.
    ///
    /// The seed salts the digest: anybody can read an outcome, and could otherwise test guesses of the response.
    pub fn outcome(&self, seed: &str) -> Outcome {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&(self.headers.len() as u64).to_be_bytes());
        let headers = self.headers.iter().flat_map(|(name, value)| [name, value]);
        for part in headers
            .map(String::as_bytes)
            .chain([self.body.as_slice(), seed.as_bytes()])
        {
            hasher.update(&(part.len() as u64).to_be_bytes());
            hasher.update(part);
        }
        Outcome::Text(format!("http {} {}", self.status, hasher.finalize()))
    }

    /// Its approximate size in bytes.
    pub fn bytes(&self) -> usize {
        header_bytes(&self.headers) + self.body.len()
    }
}

fn header_bytes(headers: &Headers) -> usize {
    headers.iter().map(|(name, value)| name.len() + value.len()).sum()
}

mod base64_text {
    use base64::prelude::{BASE64_STANDARD, Engine as _};
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64_STANDARD.encode(bytes))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
        let text = String::deserialize(deserializer)?;
        BASE64_STANDARD.decode(text).map_err(serde::de::Error::custom)
    }
}

//! Names: the id that an idempotency key stands for, the digest of a body, and the keys of the metadata store.

use serde::{Deserialize, Serialize};
use tally_consensus::mutant::{self, Mutant};
use tally_model::function::Versions;
use tally_model::http::{HttpRequest, credentials, identity_digest};
use tally_model::{Instant, RequestId, Versioned};

use super::id_secret::id_of_hash;
use super::interface::Submission;

/// The BLAKE3 context of ids, which keeps them apart from other hashes. An idempotency key must always give the same
/// id, so this text never changes.
const ID_DOMAIN: &str = "tally 2026 request id of an idempotency key";
const HTTP_ID_DOMAIN: &str = "tally 2027 request id of an HTTP request";
const BODY_DOMAIN: &str = "tally 2026 request body";
/// Domain of digests of expressions.
const TEXT_DOMAIN: &str = "tally 2026 request text";

/// The value of `request/<id>`: enough to tell a repeated request from another one with the same key, and to send its
/// message again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RequestRecord {
    /// See [`body_digest`].
    pub(crate) digest: String,
    /// See [`text_digest`]; none in records of older versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) text: Option<String>,
    /// When the gateway first took it.
    pub(crate) accepted: Instant,
    /// The function versions of the first attempt, which a retry must use too.
    #[serde(default, skip_serializing_if = "Versions::is_empty")]
    pub(crate) functions: Versions,
    /// Of an HTTP request with a key: all but its body, so that a retry has the same headers, time and seed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) http: Option<HttpRequest>,
}

/// Whether a record belongs to the request that was accepted at that time, and not to a later one with the same key.
pub(crate) fn belongs_to(record: &Versioned, accepted: Instant) -> bool {
    match serde_json::from_str::<RequestRecord>(&record.value) {
        Ok(record) => record.accepted <= accepted,
        // An unreadable record is of no use to any request, so it goes with the answer.
        Err(_) => true,
    }
}

/// The plain id of a submission with a key: BLAKE3 (key derivation mode) over that key. Anybody can compute it, so
/// clients get it only as [concealed](super::IdSecret::conceal).
///
/// The key of an HTTP request counts only for one function and one user. Users that differ only in other headers than
/// the standard credentials get the same id, and [`is_same_client`] tells them apart.
pub(crate) fn plain_id(submission: &Submission) -> Option<RequestId> {
    let key = match &submission.key {
        Some(key) if !mutant::is(Mutant::IgnoreKey) => key,
        _ => return None,
    };
    let hash = match &submission.http {
        None => blake3::derive_key(ID_DOMAIN, key.as_bytes()),
        Some(http) => {
            let mut hasher = blake3::Hasher::new_derive_key(HTTP_ID_DOMAIN);
            let credential_parts = credentials(&http.headers).flat_map(|(name, value)| [name, value]);
            for part in [&submission.expression, key].into_iter().chain(credential_parts) {
                add_with_length(&mut hasher, part.as_bytes());
            }
            hasher.finalize().into()
        }
    };
    Some(id_of_hash(hash))
}

/// Whether a retry may get the response to the `first` attempt. Requests that are not for HTTP functions have no client.
pub(crate) fn is_same_client(
    id: RequestId,
    first: Option<&HttpRequest>,
    retry: Option<&HttpRequest>,
) -> bool {
    let identity = |request: &HttpRequest| identity_digest(id, &request.headers);
    first.and_then(identity) == retry.and_then(identity)
}

/// BLAKE3 over all fields that affect execution, each with its length; 64 hexadecimal digits. The headers of an HTTP
/// request are left out, because tracing changes some with every attempt.
pub(crate) fn body_digest(submission: &Submission) -> String {
    let mut hasher = blake3::Hasher::new_derive_key(BODY_DOMAIN);
    add_with_length(&mut hasher, submission.expression.as_bytes());
    let tag = submission.tag.as_deref();
    hasher.update(&[u8::from(tag.is_some())]);
    add_with_length(&mut hasher, tag.unwrap_or_default().as_bytes());
    hasher.update(&[u8::from(submission.work_key.is_some())]);
    hasher.update(&submission.work_key.unwrap_or_default().to_be_bytes());
    if let Some(http) = &submission.http {
        for part in [http.method.as_bytes(), http.target.as_bytes(), &http.body] {
            add_with_length(&mut hasher, part);
        }
    }
    hasher.finalize().to_hex().to_string()
}

fn add_with_length(hasher: &mut blake3::Hasher, part: &[u8]) {
    hasher.update(&(part.len() as u64).to_be_bytes());
    hasher.update(part);
}

/// Digest of the expression alone, 16 hexadecimal digits, to tell whether two requests with one key differ in it.
pub(crate) fn text_digest(expression: &str) -> String {
    let hash = blake3::derive_key(TEXT_DOMAIN, expression.as_bytes());
    blake3::Hash::from_bytes(hash).to_hex()[..16].to_owned()
}

/// The seed of a request's simulated service times, if its client chose none.
pub(crate) const fn default_work_key(id: RequestId) -> u64 {
    (id.0 >> 64) as u64
}

/// Where the records of requests are kept.
pub const REQUEST_PREFIX: &str = "request/";

/// The key that records that a request was accepted.
pub(crate) fn request_key(id: RequestId) -> String {
    format!("{REQUEST_PREFIX}{id}")
}

/// Where answers are kept, each under its id of 32 hexadecimal digits.
pub(crate) const ANSWER_PREFIX: &str = "answer/";

/// The key of a request's answer.
pub fn answer_key(id: RequestId) -> String {
    format!("{ANSWER_PREFIX}{id}")
}

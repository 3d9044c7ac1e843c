//! Decides which values of request headers are recorded: only those that are known to be harmless.

use crate::names::{hints_at_credential, is_credential_header};
use crate::shape::{is_host, is_short_and_plain};

/// Headers that describe the message, its client or its trace. A name that ends in `-` is a prefix.
const HARMLESS: &str = "accept accept- access-control- cache-control connection content- date depth destination etag expect \
    expires forwarded grpc-accept-encoding grpc-encoding grpc-timeout host idempotency-key if- last-event-id last-modified origin \
    pragma prefer priority range sec-ch- sec-fetch- server soapaction te traceparent transfer-encoding upgrade user-agent vary via \
    x-amz-content-sha256 x-amz-date x-amz-target x-b3- x-correlation-id x-forwarded-for x-forwarded-host x-idempotency-key \
    x-request-id x-requested-with x-trace-id";

/// Whether no value of the header `name` is a credential.
pub fn is_harmless_header(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let mut all = HARMLESS.split_whitespace();
    all.any(|known| name == known || known.ends_with('-') && name.starts_with(known))
}

/// Whether the `value` of a request header may be recorded, once registered secrets are masked in it. `own_id` is the
/// request's `{{ id }}`, which Tally has made up.
pub fn is_recordable_header(name: &str, value: &str, own_id: &str) -> bool {
    if is_harmless_header(name) {
        return true;
    }
    let masked = crate::mask(value);
    // What is left beside the placeholders and the id.
    let mut pieces = masked.split("{{ env.");
    let first = pieces.next().into_iter();
    let rest: String = first
        .chain(pieces.map(|piece| piece.split_once("}}").map_or(piece, |(_, rest)| rest)))
        .collect();
    let rest = rest.replace(own_id, "");

    if is_credential_header(name) || hints_at_credential(name) {
        return rest.is_empty();
    }
    let is_plain_url = rest.starts_with("http")
        && rest
            .split('/')
            .all(|part| is_short_and_plain(part) || is_host(part));
    is_short_and_plain(&rest) || is_host(&rest) || is_plain_url
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_harmless_value_is_recordable() {
        for (name, value, expected) in [
            ("If-Match", "\"9f86d081884c\"", true),
            ("X-Tenant", "acme-eu-1", true),
            ("X-Upstream", "orders.shop.example.com:8443", true),
            ("Referer", "https://shop.example.com/cart", true),
            ("X-Order", "order-r7Qx9f2-1", true),
            ("X-Api-Key", "{{ env.KEY }}", true),
            ("X-Gate", "{{ env.KEY }} q7Zr4Lm9", false),
            ("X-Gate", "correct horse battery", false),
            ("Referer", "https://shop.example.com/?t=q7Zr4Lm9", false),
            ("X-Door-Key", "abc", false),
        ] {
            assert_eq!(
                is_recordable_header(name, value, "r7Qx9f2-1"),
                expected,
                "{name}: {value}"
            );
        }
    }
}

//! Reads for how long a service says that a credential is valid.
//!
//! A lifetime that is read too short would excuse wrong denials. So a duration counts only under a name that fixes its unit, and a
//! number only as a date if it is too large to be anything else. `now` is the time since 1970.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;

/// 2001 in seconds, and so in milliseconds a thousand times as much.
const EARLIEST_DATE: Duration = Duration::from_secs(1_000_000_000);

pub(super) fn earlier(one: Option<Duration>, other: Option<Duration>) -> Option<Duration> {
    one.into_iter().chain(other).min()
}

/// The shortest lifetime in a JSON object, at any depth: many services wrap their token in an envelope.
pub(super) fn stated_in_json(value: &Value, now: Duration) -> Option<Duration> {
    let fields = value.as_object()?.iter();
    let stated = fields.filter_map(|(name, value)| {
        if value.is_object() {
            return stated_in_json(value, now);
        }
        let name = name.to_ascii_lowercase().replace(['_', '-'], "");
        let name = ["accesstoken", "token", "session"]
            .iter()
            .find_map(|owner| name.strip_prefix(owner))
            .unwrap_or(&name);
        match name {
            // RFC 6749, section 5.1; the second is Vault's.
            "expiresin" | "leaseduration" | "expiresinseconds" => seconds(value),
            "expiresinms" => Some(seconds(value)? / 1_000),
            "expires" | "expiresat" | "expireson" | "expire" | "expireat" | "expiry" | "expiration" => {
                date(value)?.checked_sub(now)
            }
            _ => None,
        }
    });
    stated.min()
}

/// For how much longer a JSON Web Token is valid (RFC 7519, section 4.1.4). None for any other text.
pub(super) fn token_time_left(token: &str, now: Duration) -> Option<Duration> {
    let payload = URL_SAFE_NO_PAD
        .decode(token.split('.').nth(1)?.trim_end_matches('='))
        .ok()?;
    let claims: Value = serde_json::from_slice(&payload).ok()?;
    let expiry = seconds(claims.get("exp")?)?;
    // The issuer's clock may be ahead of this one.
    let by_issuer = claims
        .get("iat")
        .and_then(seconds)
        .and_then(|issued| expiry.checked_sub(issued));
    earlier(expiry.checked_sub(now), by_issuer)
}

/// A positive number of seconds, which some services write as a string.
fn seconds(value: &Value) -> Option<Duration> {
    let seconds = value.as_f64().or_else(|| value.as_str()?.parse().ok())?;
    Duration::try_from_secs_f64(seconds)
        .ok()
        .filter(|time| !time.is_zero())
}

/// The time since 1970 of a date in RFC 3339, or in Unix seconds or milliseconds.
fn date(value: &Value) -> Option<Duration> {
    match seconds(value) {
        Some(millis) if millis >= EARLIEST_DATE * 1_000 => Some(millis / 1_000),
        Some(number) => Some(number).filter(|number| *number >= EARLIEST_DATE),
        None => {
            let time: jiff::Timestamp = value.as_str()?.parse().ok()?;
            time.as_duration().try_into().ok()
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_lifetime_counts_only_if_its_unit_is_certain() {
        // 2027-01-15T08:00:00Z
        let now = Duration::from_hours(500_000);
        let stated = |body| stated_in_json(&body, now).map(|left| left.as_secs());
        for body in [
            json!({ "expires_in": 60, "refresh_expires_in": 5 }),
            json!({ "data": { "ExpiresIn": "60" } }),
            json!({ "expires_in_ms": 60_000 }),
            json!({ "lease_duration": 0, "auth": { "lease_duration": 60 } }),
            json!({ "expires": 1_800_000_060 }),
            json!({ "accessTokenExpiresAt": 1_800_000_060_000_u64 }),
            json!({ "expires_at": "2027-01-15T09:01:00.25+01:00" }),
        ] {
            assert_eq!(stated(body.clone()), Some(60), "{body}");
        }
        for body in [
            json!({ "expires": 900_000 }),
            json!({ "expires_in_days": 7 }),
            json!({ "password_expires_at": 1_800_000_060 }),
            json!({ "expires_at": 1_700_000_000 }),
            json!({ "expires_at": "2027-01-15 08:01:00" }),
            json!({ "expiry": null }),
        ] {
            assert_eq!(stated(body.clone()), None, "{body}");
        }
    }
}

//! Who may change functions and read their logs.

use axum::http::{HeaderMap, HeaderValue, StatusCode, header};

use crate::problem::ApiError;

/// Accepts the holder of the token if there is one, and otherwise anybody on loopback. Never accepts a web page.
pub(crate) fn authorize(headers: &HeaderMap, token: Option<&str>, is_loopback: bool) -> Result<(), ApiError> {
    // Browsers send `Origin` with every method but GET and HEAD, even if the gateway is the page's own origin: because a
    // function served the page, or through DNS rebinding. So no route that calls this is a GET.
    if headers.contains_key(header::ORIGIN) {
        return Err(ApiError::new(
            StatusCode::FORBIDDEN,
            "forbidden",
            "a web page cannot change functions or read their logs",
        ));
    }

    let Some(token) = token else {
        if is_loopback {
            return Ok(());
        }
        let message = "this gateway listens beyond loopback; start it with TALLY_DEPLOY_TOKEN to change functions or read their logs";
        return Err(ApiError::new(StatusCode::FORBIDDEN, "forbidden", message));
    };

    if headers
        .get(header::AUTHORIZATION)
        .is_some_and(|value| bears_token(value, token))
    {
        return Ok(());
    }
    let message =
        "the token is missing or wrong: set TALLY_DEPLOY_TOKEN, or send `Authorization: Bearer TOKEN`";
    Err(ApiError::new(StatusCode::UNAUTHORIZED, "unauthorized", message))
}

/// Whether this value of `Authorization` is `Bearer TOKEN`.
pub(crate) fn bears_token(authorization: &HeaderValue, token: &str) -> bool {
    let Some((scheme, given)) = authorization.to_str().ok().and_then(|text| text.split_once(' ')) else {
        return false;
    };
    // Hashes are compared in constant time, so the timing reveals nothing about the token.
    scheme.eq_ignore_ascii_case("bearer")
        && blake3::hash(given.trim().as_bytes()) == blake3::hash(token.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_need_loopback_or_the_token_and_no_browser() {
        let mut headers = HeaderMap::new();
        assert!(authorize(&headers, None, true).is_ok());
        assert!(authorize(&headers, None, false).is_err());
        assert!(authorize(&headers, Some("right"), true).is_err());

        headers.insert(header::AUTHORIZATION, "Bearer right".parse().unwrap());
        assert!(authorize(&headers, Some("right"), false).is_ok());
        assert!(authorize(&headers, Some("other"), false).is_err());
        assert!(authorize(&headers, None, false).is_err());

        headers.insert(header::ORIGIN, "null".parse().unwrap());
        assert!(authorize(&headers, None, true).is_err());
        assert!(authorize(&headers, Some("right"), true).is_err());
    }
}

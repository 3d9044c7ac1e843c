//! Short, single-line renderings of requests and bodies, for evidence.

/// Characters kept of a body, a target or a header.
const EXCERPT_CHARS: usize = 200;

/// The start of `text` on one line. Secrets are masked first, because a part of one would not be recognised later.
pub(crate) fn excerpt(text: &str) -> String {
    let rules =
        tally_base::Sanitizer::replacing(&[('\0', "\\0"), ('\t', "\\t"), ('\n', "\\n"), ('\r', "\\r")]);
    rules
        .truncating(EXCERPT_CHARS, "...")
        .apply(tally_secrets::quote(text, EXCERPT_CHARS).trim_end())
}

/// Like [`excerpt`], for a URL that a service has issued: without the parts that grant access.
pub(crate) fn url_excerpt(url: &str) -> String {
    let signatures = crate::credential_names::signatures(url).filter(|value| !value.is_empty());
    excerpt(&signatures.fold(url.to_owned(), |url, value| {
        url.replace(&format!("={value}"), "=***")
            .replace(&format!(":{value}@"), ":***@")
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_part_of_a_url_shows_a_credential() {
        for masked in [
            "http://ann:***@shop:80/a@b",
            "/done#access_token=***&state=1",
            "/a;jsessionid=***/b;v=2?ticket=***&page=3",
        ] {
            assert_eq!(url_excerpt(&masked.replace("***", "hush1234")), masked);
        }
    }
}

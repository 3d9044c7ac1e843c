//! Short, single-line renderings of requests and bodies, for evidence.

/// Characters kept of a body, a target or a header.
const EXCERPT: usize = 200;

/// The start of `text` on one line. Secrets are masked first, because a part of one would not be recognised later.
pub(crate) fn excerpt(text: &str) -> String {
    let rules =
        tally_base::Sanitizer::replacing(&[('\0', "\\0"), ('\t', "\\t"), ('\n', "\\n"), ('\r', "\\r")]);
    rules
        .truncating(EXCERPT, "...")
        .apply(tally_secrets::mask(text).trim_end())
}

/// Like [`excerpt`], for a URL that a service has issued: without the signatures in its query.
pub(crate) fn url_excerpt(url: &str) -> String {
    let signatures = crate::credential_names::signatures(url).filter(|value| !value.is_empty());
    excerpt(&signatures.fold(url.to_owned(), |url, value| {
        url.replace(&format!("={value}"), "=***")
    }))
}

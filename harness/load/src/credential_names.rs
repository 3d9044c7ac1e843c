//! Recognises credentials by the name of their variable, column, field or query parameter.

use tally_secrets::{is_credential_field, is_credential_header, is_csrf_token_name};

/// Whether the name of a variable, column or field suggests a credential.
pub(crate) fn is_credential_name(name: &str) -> bool {
    let name = name.to_lowercase();
    is_credential_header(&name)
        || is_credential_field(&name)
        || is_csrf_token_name(&name)
        || ["jwt", "session"].iter().any(|part| name.contains(part))
}

/// The parts of a URL that grant access: a password, a session in the path, and signatures, codes and tokens in the query or the
/// fragment. Any other text has none.
pub(crate) fn signatures(text: &str) -> impl Iterator<Item = &str> {
    let is_url = text.starts_with('/') || text.starts_with("http://") || text.starts_with("https://");
    let url = if is_url { text } else { "" };
    let (place, query) = url.split_once(['?', '#']).unwrap_or((url, ""));

    let parameters = place.split('/').flat_map(|segment| segment.split(';').skip(1));
    let values = parameters.chain(query.split(['&', '#'])).filter_map(|field| {
        let (name, value) = field.split_once('=')?;
        (matches!(name, "code" | "sig" | "ticket") || is_credential_name(name)).then_some(value)
    });
    values.chain(password(place))
}

fn password(url: &str) -> Option<&str> {
    let authority = url.split_once("//")?.1.split('/').next()?;
    Some(authority.rsplit_once('@')?.0.split_once(':')?.1)
}

//! Recognises credentials by the name of their variable, column, field or query parameter.

use tally_secrets::{is_credential_field, is_credential_header};

/// Whether the name of a variable, column or field suggests a credential.
pub(crate) fn is_credential_name(name: &str) -> bool {
    let name = name.to_lowercase();
    is_credential_header(&name)
        || is_credential_field(&name)
        || ["csrf", "xsrf", "jwt", "session"]
            .iter()
            .any(|part| name.contains(part))
}

/// The values in the query of `text` that grant access, as those of a presigned URL and the code of a single sign-on do.
pub(crate) fn signatures(text: &str) -> impl Iterator<Item = &str> {
    let is_url = text.starts_with('/') || text.starts_with("http://") || text.starts_with("https://");
    let (_, query) = if is_url {
        text.split_once('?').unwrap_or_default()
    } else {
        ("", "")
    };
    let fields = query.split(['&', '#']).filter_map(|field| field.split_once('='));
    fields.filter_map(|(name, value)| {
        (matches!(name, "code" | "sig") || is_credential_name(name)).then_some(value)
    })
}

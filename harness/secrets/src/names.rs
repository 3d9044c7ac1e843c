//! Recognises the names of headers, variables and fields that hold credentials.

/// How the name of a header or variable that holds a credential ends, in lower case and without punctuation.
const ENDINGS: [&str; 16] = [
    "sessionid",
    "authorization",
    "auth",
    "cookie",
    "token",
    "secret",
    "password",
    "passwd",
    "passphrase",
    "apikey",
    "accesskey",
    "secretkey",
    "privatekey",
    "credential",
    "credentials",
    "signature",
];
/// The same for a field of a query, form or JSON body. These are whole names, because `page_token` is no credential.
const FIELDS: [&str; 17] = [
    "password",
    "passwd",
    "pwd",
    "passphrase",
    "secret",
    "clientsecret",
    "token",
    "accesstoken",
    "refreshtoken",
    "idtoken",
    "authtoken",
    "csrftoken",
    "csrfmiddlewaretoken",
    "authenticitytoken",
    "apikey",
    "accesskey",
    "sessionid",
];

/// Whether the name of a header or variable ends like that of a credential; `TOKEN_TTL` does not.
fn ends_like_credential(name: &str) -> bool {
    let name = letters(name);
    ENDINGS.iter().any(|ending| name.ends_with(ending))
}

/// Like [`ends_like_credential`], and also true for `DB_PASS` and `MYSQL_PWD`.
pub(crate) fn is_credential_variable(name: &str) -> bool {
    let last = name.rsplit(['_', '-', '.']).next().unwrap_or(name);
    ends_like_credential(name) || ["pass", "pwd"].contains(&letters(last).as_str())
}

/// Whether a recorded header may hold a credential, such as `x-token-id`. `auth` counts only at the end, because of `:authority`.
pub fn is_credential_header(name: &str) -> bool {
    let plain = letters(name);
    ends_like_credential(name) || ENDINGS.iter().any(|part| *part != "auth" && plain.contains(part))
}

/// Letters of a name in lower case.
fn letters(name: &str) -> String {
    let letters = name.chars().filter(char::is_ascii_alphanumeric);
    letters.map(|c| c.to_ascii_lowercase()).collect()
}

/// Whether a field holds a credential. Also true for nested and qualified names such as `user[password]` and `new_password`.
pub fn is_credential_field(name: &str) -> bool {
    let last = name
        .trim_end_matches(']')
        .rsplit(['[', '.', ':'])
        .next()
        .unwrap_or(name);
    let is_password = ["password", "passwordconfirmation"]
        .iter()
        .any(|end| letters(last).ends_with(end));
    is_password
        || [name, last]
            .iter()
            .any(|name| FIELDS.contains(&letters(name).as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_only_resemble_a_credential_are_not_one() {
        assert!(
            ["X-Auth", "x-token-id", "X-Access-Key"]
                .into_iter()
                .all(is_credential_header)
        );
        assert!(
            ![":authority", "x-author", "accept"]
                .into_iter()
                .any(is_credential_header)
        );
        assert!(
            ["auth_token", "csrf_token", "user[password]"]
                .into_iter()
                .all(is_credential_field)
        );
        assert!(!is_credential_field("page_token") && !ends_like_credential("TOKEN_TTL"));
    }
}

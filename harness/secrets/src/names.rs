//! Recognises the names of headers, variables and fields that hold credentials.

/// How the name of a header or variable that holds a credential ends, in lower case and without punctuation.
const CREDENTIAL_SUFFIXES: [&str; 16] = [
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
const CREDENTIAL_FIELDS: [&str; 20] = [
    "password",
    "passwd",
    "pwd",
    "pw",
    "pass",
    "passcode",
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
/// What may follow `password` in the name of a field that holds one.
const PASSWORD_QUALIFIERS: [&str; 10] = [
    "",
    "again",
    "confirm",
    "confirmation",
    "current",
    "new",
    "old",
    "repeat",
    "retype",
    "verify",
];
/// Fragments that suggest a credential anywhere in a name. `licen` covers both spellings of licence.
const CREDENTIAL_HINTS: [&str; 9] = [
    "key",
    "secret",
    "pass",
    "pwd",
    "token",
    "salt",
    "pepper",
    "credential",
    "licen",
];
/// The last words of the names of settings.
const SETTING_SUFFIXES: &str = "algorithm bytes class count database db dir directory domain driver enabled encoding env environment \
    file format home host hostname hosts interval lang length level limit locale method mode module name namespace network path \
    policy port ports project provider region required size timeout timezone ttl type tz user username version volume";

/// Whether the name of a header or variable ends like that of a credential; `TOKEN_TTL` does not.
fn ends_like_credential(name: &str) -> bool {
    let name = normalized_name(name);
    CREDENTIAL_SUFFIXES.iter().any(|ending| name.ends_with(ending))
}

/// Whether a variable is named like a credential: `API_TOKEN`, `DB_PASS`, `STRIPE_KEY`, `SECRET_KEY_BASE`.
pub fn is_credential_variable(name: &str) -> bool {
    if ends_like_credential(name) || ["pass", "pwd"].contains(&last_word(name).as_str()) {
        return true;
    }
    // The remaining rules apply only to names in `UPPER_SNAKE_CASE`, because `Idempotency-Key` and `sort_key` are data.
    let is_environment_style = name.contains('_') && !name.contains(char::is_lowercase);
    let has_credential_word = name.split('_').any(|word| ["SECRET", "PASSWORD"].contains(&word));
    is_environment_style
        && (has_credential_word && !is_setting_name(name)
            || name.ends_with("_KEY")
            || name.ends_with("_SALT"))
}

/// Whether a part of a name suggests a credential. That is enough for a container, and too little for an experiment.
pub(crate) fn hints_at_credential(name: &str) -> bool {
    // `-a` is the flag for the password of Redis's tools.
    name == "-a"
        || CREDENTIAL_HINTS
            .iter()
            .any(|hint| normalized_name(name).contains(hint))
}

/// Like [`is_credential_variable`], and also true for names that could be those of data outside a container: `SALT`, `DB_PW`.
pub(crate) fn is_container_credential(name: &str) -> bool {
    is_credential_variable(name) || ["pw", "salt", "pepper"].contains(&last_word(name).as_str())
}

/// Whether a name ends like that of a setting, even if it is about a credential: `PASSWORD_FILE`, `--token-ttl`.
pub(crate) fn is_setting_name(name: &str) -> bool {
    let last = last_word(name);
    // In `PASSWORD_OF_DB`, the last word says whose credential it is.
    let is_owner = ["db", "database", "user", "host"].contains(&last.as_str());
    let has_credential_word = name.split(['_', '-', '.']).any(|word| {
        CREDENTIAL_HINTS.contains(&normalized_name(word).as_str()) || normalized_name(word) == "password"
    });
    SETTING_SUFFIXES.split_whitespace().any(|word| word == last) && !(is_owner && has_credential_word)
}

fn last_word(name: &str) -> String {
    normalized_name(name.rsplit(['_', '-', '.']).next().unwrap_or(name))
}

/// Whether a recorded header may hold a credential, such as `x-token-id`. `auth` counts only at the end, because of `:authority`.
pub fn is_credential_header(name: &str) -> bool {
    let normalized = normalized_name(name);
    ends_like_credential(name)
        || CREDENTIAL_SUFFIXES
            .iter()
            .any(|part| *part != "auth" && normalized.contains(part))
}

/// The letters and digits of a name, in lower case: `X-Api-Key` becomes `xapikey`.
pub(crate) fn normalized_name(name: &str) -> String {
    let letters = name.chars().filter(char::is_ascii_alphanumeric);
    letters.map(|c| c.to_ascii_lowercase()).collect()
}

/// Whether a field holds a credential. Also true for nested and qualified names such as `user[password]` and `new_password1`.
pub fn is_credential_field(name: &str) -> bool {
    let last = name
        .trim_end_matches(']')
        .rsplit(['[', '.', ':'])
        .next()
        .unwrap_or(name);
    let normalized = normalized_name(last);
    // A form asks for a password twice, and numbers or qualifies the fields.
    let is_password = ["password", "passwd"].iter().any(|word| {
        normalized.rsplit_once(word).is_some_and(|(_, end)| {
            let end = end.trim_end_matches(|c: char| c.is_ascii_digit());
            PASSWORD_QUALIFIERS.contains(&end)
        })
    });
    is_password
        || [name, last]
            .iter()
            .any(|name| CREDENTIAL_FIELDS.contains(&normalized_name(name).as_str()))
}

/// Whether a header or field is named like the key of an API: `X-Functions-Key`, `private_token`. Unlike the tests above, this
/// one decides only what is masked, never what is sent.
pub fn is_key_name(name: &str) -> bool {
    const KINDS_OF_KEY: &str = "access account admin api app application auth client consumer encryption function functions \
        licence license master owner private secret service session shared signing subscription";
    const TOKENS_OF_DATA: &str =
        "cluster continuation cursor idempotency next page pagination request resume sync";
    let name = normalized_name(name);
    let ends_in = |start: &str, words: &str| words.split_whitespace().any(|word| start.ends_with(word));
    name.strip_suffix("key")
        .is_some_and(|start| ends_in(start, KINDS_OF_KEY))
        || name
            .strip_suffix("token")
            .is_some_and(|start| !ends_in(start, TOKENS_OF_DATA))
        || ends_in(&name, "secret signature credential jwt")
        || is_csrf_token_name(&name)
}

/// Whether a name has `key` as its last word, and no word before that makes it a key of data. Services name the keys that they issue
/// freely: `edit_key`, `recoveryKey`, `X-Stream-Key`.
pub(crate) fn may_name_issued_key(name: &str) -> bool {
    const KEYS_OF_DATA: &str = "blob bucket cache continuation dedup deduplication document entity evaluated external file foreign \
        group hash id idempotency index issue item message next object page parent partition primary project public range record \
        routing row s3 shard sort start storage surrogate unique websocket";
    let endings = ["_key", "-key", "Key", "_KEY", "-KEY"];
    let qualifier = endings.iter().find_map(|ending| name.strip_suffix(ending));
    qualifier.map(normalized_name).is_some_and(|qualifier| {
        // `paid_key` does not end in the word `id`.
        let is_data = |word: &str| qualifier == word || word.len() > 3 && qualifier.ends_with(word);
        !qualifier.is_empty() && !KEYS_OF_DATA.split_whitespace().any(is_data)
    })
}

/// Whether a name is that of a token against cross-site request forgery. The last three are those of DokuWiki, Moodle and Magento.
pub fn is_csrf_token_name(name: &str) -> bool {
    let name = normalized_name(name);
    [
        "csrf",
        "xsrf",
        "nonce",
        "verificationtoken",
        "sectok",
        "sesskey",
        "formkey",
    ]
    .iter()
    .any(|part| name.contains(part))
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
            [
                "auth_token",
                "csrf_token",
                "user[password]",
                "new_password1",
                "passwordConfirm",
                "pass",
                "pw"
            ]
            .into_iter()
            .all(is_credential_field)
        );
        assert!(
            ["SECRET_KEY_BASE", "STRIPE_KEY", "PASSWORD_OF_DB"]
                .into_iter()
                .all(is_credential_variable)
        );
        assert!(
            !["Idempotency-Key", "sort_key", "DB_PASSWORD_FILE"]
                .into_iter()
                .any(is_credential_variable)
        );
        assert!(
            !["password_length", "passenger"]
                .into_iter()
                .any(is_credential_field)
        );
        assert!(is_key_name("owner_key") && !is_key_name("sort_key"));
        assert!(!is_credential_field("page_token") && !ends_like_credential("TOKEN_TTL"));
    }
}

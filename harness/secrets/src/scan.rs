//! Finds the credentials that are written in a text: in a URL, a query, JSON, a command line or a configuration file.

use std::ops::Range;

use crate::inserts::inserted;
use crate::names::{is_credential_field, normalized_name};
use crate::tokens::{is_token, private_keys};

/// Whatever [`scan`] finds without a credential's name or a token's prefix has one of these before it, in some case.
pub(crate) const SYNTAX_CUES: [&str; 5] = ["://", "-u", "user ", "bearer ", "auth"];
/// Words of Redis that a password follows.
const REDIS_PASSWORD_DIRECTIVES: [&str; 3] = ["requirepass", "masterauth", "AUTH"];
/// The endings of flags that take a credential, without their punctuation and capitals. Plain `token` and `key` would also match
/// `--initial-cluster-token` and `--sort-key`, and plain `pass` would match `--bypass`.
const FLAG_ENDINGS: [&str; 8] = [
    "secret",
    "secretkey",
    "masterkey",
    "apikey",
    "accesskey",
    "apitoken",
    "admintoken",
    "roottoken",
];
/// The most bytes of a URL that are searched for a password.
const MAX_URL_BYTES: usize = 2048;
/// The most bytes before a field that are searched for its command.
const MAX_COMMAND_BYTES: usize = 512;
const QUOTES: [char; 2] = ['"', '\''];

pub(crate) const fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.')
}

/// The name and the place of each credential in `text`. `is_credential` says which names have one as their value.
pub(crate) fn scan(text: &str, is_credential: fn(&str) -> bool) -> Vec<(&str, Range<usize>)> {
    let mut found: Vec<_> = url_passwords(text).map(|range| ("password", range)).collect();
    for key in private_keys(text).filter(|key| is_literal(key)) {
        let from = offset_in(text, key);
        found.push(("private_key", from..from + key.len()));
    }

    let in_rows = inserted(text, is_credential).into_iter();
    found.extend(in_rows.filter(|(_, place)| is_literal(&text[place.clone()])));

    let mut at = 0;
    while let Some(start) = text[at..].find(is_name_char).map(|offset| at + offset) {
        at = text[start..]
            .find(|c| !is_name_char(c))
            .map_or(text.len(), |length| start + length);
        let name = &text[start..at];
        if let Some(value) = value_named(text, start..at, is_credential) {
            let from = offset_in(text, value);
            at = from + value.len();
            if is_literal(value) {
                found.push((name, from..at));
            }
        } else if is_token(name) {
            found.push(("token", start..at));
        }
    }
    found
}

/// The credential that belongs to the name at `place` in `text`.
pub(crate) fn value_named(text: &str, place: Range<usize>, is_credential: fn(&str) -> bool) -> Option<&str> {
    let (before, rest) = (&text[..place.start], &text[place.end..]);
    let name = &text[place];
    value_of(before, name, rest, is_credential).or_else(|| value_in_file(before, name, rest, is_credential))
}

/// Where `slice`, which must be borrowed from `text`, begins in it.
fn offset_in(text: &str, slice: &str) -> usize {
    slice.as_ptr().addr() - text.as_ptr().addr()
}

/// Whether `value` is more than a reference to a credential.
fn is_literal(value: &str) -> bool {
    !value.is_empty() && !value.contains("{{") && !value.starts_with('$')
}

/// The place of the password in each `scheme://user:password@host`, even if it lacks the escapes that it needs.
pub(crate) fn url_passwords(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices("://").filter_map(|(start, _)| {
        let user_start = start + "://".len();
        let url = &text[user_start..text.floor_char_boundary(user_start + MAX_URL_BYTES)];
        let url = url
            .split(|c: char| c.is_whitespace() || "\"`".contains(c))
            .next()?;
        let (user, rest) = url.split_once(':')?;
        // An `@` after a host, or after a port, is in the path or the query.
        let is_port = rest
            .trim_start_matches(|c: char| c.is_ascii_digit())
            .starts_with(['/', '?']);
        let first_at_sign = rest.find('@')?;
        let host_end = rest[first_at_sign..]
            .find(['/', '?', ','])
            .map_or(rest.len(), |length| first_at_sign + length);
        // The password may itself contain an `@`, so it runs up to the last one before the host.
        let password = &rest[..rest[..host_end].rfind('@')?];
        let password_start = user_start + user.len() + ":".len();
        // Otherwise the colon was in a path, a query or an IPv6 address.
        let is_user_name = !user.contains(['/', '?', '[']);
        (is_user_name && !is_port && is_literal(password))
            .then(|| password_start..password_start + password.len())
    })
}

/// Whether `name` is a flag whose next argument is a credential.
pub(crate) fn is_credential_flag(name: &str) -> bool {
    if !name.starts_with('-') {
        return false;
    }
    let flag = name.trim_start_matches('-');
    let is_known = is_credential_field(flag)
        || REDIS_PASSWORD_DIRECTIVES.contains(&flag)
        || ["-pass", "_pass", "Pass"]
            .iter()
            .any(|ending| name.ends_with(ending))
        || FLAG_ENDINGS
            .iter()
            .any(|ending| normalized_name(flag).ends_with(ending));
    is_known && !flag.starts_with("no-")
}

/// The credential that follows `name`, as in `password=x`, `"token": "x"` or `--password x`. `before` and `rest` are
/// the text on either side of the name.
fn value_of<'a>(before: &str, name: &str, rest: &'a str, is_credential: fn(&str) -> bool) -> Option<&'a str> {
    let after_name = rest.trim_start_matches(['"', '\'', '\\', ']']);
    let after_blanks = after_name.trim_start_matches([' ', '\t']);
    let is_name_quoted = after_name.len() < rest.len();

    if let Some(after_separator) = after_blanks.strip_prefix(['=', ':']) {
        // `==` is a comparison, not an assignment.
        if after_separator.starts_with('=') || !(is_credential(name) || is_credential_flag(name)) {
            return None;
        }
        let value = after_separator.trim_start_matches([' ', '\t']);
        let has_space_before_value = value.len() < after_separator.len();
        // `NAME=VALUE` without spaces, as in a query or an environment.
        if !has_space_before_value && after_name.starts_with('=') {
            return Some(quoted_text_or_word(value));
        }

        // An unquoted value counts only on a line of its own. Elsewhere it is more likely part of a sentence, an
        // expression or a key.
        let starts_line = before
            .trim_end_matches([' ', '\t'])
            .chars()
            .next_back()
            .is_none_or(|c| "\n\"'".contains(c));
        let is_setting = starts_line && !is_name_quoted && has_space_before_value;
        return match quoted_text(value) {
            None if is_setting => unquoted_setting(name, value),
            None if has_space_before_value && before.trim_end().ends_with(['{', ',']) => {
                value_in_braces(value)
            }
            quoted => quoted,
        };
    }

    if matches!(name, "-u" | "--user") {
        // As for curl: `USER:PASSWORD`.
        let value = after_name.trim_start_matches([' ', '\t', ',', '\n']);
        let (_, password) = quoted_text_or_word(value).split_once(':')?;
        return (!password.starts_with("//")).then_some(password);
    }

    if REDIS_PASSWORD_DIRECTIVES.contains(&name) || is_credential_flag(name) {
        let value = after_name.trim_start_matches([' ', '\t', ',', '\n']);
        let is_separated = value.len() < after_name.len();
        let has_value = is_separated && !value.starts_with(['-', '{']);
        return has_value.then(|| quoted_text_or_word(value));
    }

    if name == "Bearer" {
        // Without a digit, it is rather a sentence: "Bearer authentication".
        let token = first_word(rest.strip_prefix(' ')?);
        return token.contains(|c: char| c.is_ascii_digit()).then_some(token);
    }

    // Redis: `HSET KEY FIELD x`.
    if before.ends_with(' ') && rest.starts_with(' ') && is_credential(name) && is_field_of_hash(before) {
        return Some(quoted_text_or_word(after_blanks));
    }

    // SQL: `PASSWORD 'x'`.
    if name.eq_ignore_ascii_case("password") && rest.starts_with(" '") {
        return quoted_text(after_blanks);
    }
    None
}

/// Whether the word after `before` is the name of a field in a command that sets a Redis hash.
fn is_field_of_hash(before: &str) -> bool {
    let line =
        before[before.ceil_char_boundary(before.len().saturating_sub(MAX_COMMAND_BYTES))..].rsplit('\n');
    let is_command = |word: &str| {
        let word = word
            .rsplit(|c: char| !c.is_ascii_alphabetic())
            .next()
            .unwrap_or(word);
        ["HSET", "HMSET", "HSETNX"]
            .iter()
            .any(|command| command.eq_ignore_ascii_case(word))
    };
    // The key stands between the two.
    line.take(1)
        .flat_map(|line| line.split_whitespace().rev().skip(1))
        .any(is_command)
}

/// The value of a line such as `password: hunter2`, from `text` after the separator. Brackets, or the name repeated as in
/// `password = self.password`, suggest code instead of a literal.
fn unquoted_setting<'a>(name: &str, text: &'a str) -> Option<&'a str> {
    let value = text.split(['\n', '"', '\'']).next()?.trim_end();
    let is_code = value.contains(['(', '[', '{']) || value.contains(name);
    if is_code { None } else { Some(value) }
}

/// The value in YAML's `{user: ann, password: q7Zr4Lm9}`. A word without a digit there may be a variable of some program.
fn value_in_braces(text: &str) -> Option<&str> {
    let (value, rest) = text.split_at(text.find(|c: char| c.is_whitespace() || ",{}([".contains(c))?);
    (rest.trim_start().starts_with([',', '}']) && value.contains(|c: char| c.is_ascii_digit()))
        .then_some(value)
}

/// Like [`value_of`], for the configuration files that have no `=` or `:` before a value.
fn value_in_file<'a>(
    before: &str,
    name: &str,
    rest: &'a str,
    is_credential: fn(&str) -> bool,
) -> Option<&'a str> {
    // XML: `<password>x</password>`.
    if before.ends_with('<') && is_credential(name) {
        let (value, after) = rest.strip_prefix('>')?.split_once('<')?;
        return after.starts_with('/').then_some(value.trim());
    }

    // HTML: `<input name="csrf_token" value="x">` and `<meta name="csrf-token" content="x">`.
    if before.ends_with("name=\"") && is_credential(name) {
        return quoted_text((rest.strip_prefix("\" value=")).or_else(|| rest.strip_prefix("\" content="))?);
    }

    // PHP: `define('DB_PASSWORD', 'x')`.
    if before.trim_end_matches(['"', '\'', ' ']).ends_with("define(") && is_credential(name) {
        return quoted_text(rest.strip_prefix(QUOTES)?.trim_start_matches([' ', ',']));
    }

    // Redis: `sentinel auth-pass MASTER x` and `user NAME on >x`.
    let starts_line = before.is_empty() || before.ends_with('\n');
    if !(name == "auth-pass" || name == "user" && starts_line) {
        return None;
    }
    let mut arguments = rest.strip_prefix(' ')?.lines().next()?.split_whitespace().skip(1);
    if name == "user" {
        return arguments.find_map(|rule| rule.strip_prefix('>'));
    }
    arguments.next().map(quoted_text_or_word)
}

/// What is between the quotes at the start of `text`, which may themselves be escaped. Without a closing quote,
/// it runs to the end of the line.
fn quoted_text(text: &str) -> Option<&str> {
    let quote = ["\\\"", "\"", "'"]
        .into_iter()
        .find(|quote| text.starts_with(quote))?;
    let inside = &text[quote.len()..];
    let mut is_escaped = false;
    let end = inside.char_indices().find(|(index, c)| {
        let ends = *c == '\n' || !is_escaped && inside[*index..].starts_with(quote);
        // Within single quotes, a backslash escapes nothing.
        is_escaped = !is_escaped && *c == '\\' && quote != "'";
        ends
    });
    Some(&inside[..end.map_or(inside.len(), |(index, _)| index)])
}

fn quoted_text_or_word(text: &str) -> &str {
    quoted_text(text).unwrap_or_else(|| first_word(text))
}

fn first_word(text: &str) -> &str {
    let end = text.find(|c: char| c.is_whitespace() || c == '&' || QUOTES.contains(&c));
    text[..end.unwrap_or(text.len())].trim_end_matches([';', ',', '\\'])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str) -> Vec<&str> {
        let all = scan(text, is_credential_field).into_iter();
        all.map(|(_, place)| &text[place]).collect()
    }

    #[test]
    fn a_credential_is_found_in_each_usual_spelling() {
        for spelling in [
            "postgres://ann:X@db:5432/shop?application_name=a@b",
            "http://a/ and redis://:X@cache",
            "/login?user=ann&password=X&next=/",
            "host=db password='X' dbname=shop",
            r#"{"user": "ann", "password" : "X"}"#,
            r#"body = "{\"password\": \"X\"}""#,
            "port=1\npassword=X\nuser=ann",
            "db:\n  password: X\n  user: ann",
            "[db]\npassword = X\n",
            "port 1\nrequirepass X\n",
            "serve --db-password X --verbose",
            "serve --requirepass=X",
            "serve --jwt-secret X",
            "serve --cookieSecret X",
            "serve --session_secret=X",
            "serve --dbPass X",
            "serve --master_key X",
            r#"["serve", "--token", "X"]"#,
            "CREATE USER ann PASSWORD 'X'",
            "AUTH X",
            "setup = ['HSET user:1 name ann password X']",
            "INSERT INTO users (name, \"password\", at) VALUES ('o''b, (c', 'X', now())",
            "insert into u(n,password) values (lower('A'), $1), (2, crypt('X', gen_salt()));",
            "sentinel auth-pass main X",
            "port 1\nuser app on >X ~* +@all",
            "<db><password>X</password></db>",
            r#"<input type="hidden" name="csrf_token" value="X">"#,
            "define( 'DB_PASSWORD', 'X' );",
            "curl -u ann:X http://a/",
            "redis-cli -u redis://:X@cache",
        ] {
            assert_eq!(
                found(&spelling.replace('X', "s3/cr@t\u{e4}")),
                ["s3/cr@t\u{e4}"],
                "{spelling}"
            );
        }
    }

    #[test]
    fn a_credential_of_a_known_form_is_found_under_any_name() {
        let stripe = concat!("sk_", "test_", "0123456789abcdefABCDEF");
        for (text, secret) in [
            ("/charge?k=X&n=1", stripe),
            (
                r#"{"assertion": "X"}"#,
                "eyJhbGciOiJub25lIn0.eyJzdWIiOiJhbm4ifQ.c2ln",
            ),
            ("x-upstream: Bearer X", "abc12345"),
            (
                concat!("-----BEGIN ", "PRIVATE KEY-----\nX\n-----END PRIVATE KEY-----"),
                "TUlJRQ\nQkFEQU4=",
            ),
        ] {
            assert_eq!(found(&text.replace('X', secret)), [secret]);
        }
        assert_eq!(
            found("npm_config_update_notifier=false Bearer authentication"),
            [""; 0]
        );
    }

    #[test]
    fn a_generated_password_is_found_in_the_braces_of_yaml() {
        assert_eq!(found("{metadata: {user: ann, password: q7Zr4Lm9}}"), ["q7Zr4Lm9"]);
    }

    #[test]
    fn references_keys_and_expressions_are_no_credentials() {
        for text in [
            "password={{ env.P }} --token {{ env.T }} pg://ann:{{ env.P }}@db secret=$S",
            "http://127.0.0.1:8080/users/ann@example.com http://[::1]:80/a@b http://a/b:c@d",
            "GET token:12345678",
            "HSET token name ann",
            "INSERT INTO users (name, password) VALUES ('ann', '{{ env.P }}'), ('bob', NULL)",
            "usage: login <password> or <token>",
            r#"{"token": null}"#,
            "login({user: name, password: settings.password})",
            "json('$.token') == 'abcdefgh' and token == 12345678",
            "UPDATE t SET token = excluded.token",
            "initdb --auth scram-sha-256 --no-password database --password --verbose",
        ] {
            assert_eq!(found(text), [""; 0], "{text}");
        }
    }
}

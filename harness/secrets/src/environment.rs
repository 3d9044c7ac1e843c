//! Finds the secrets in the environment variables that an experiment names.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::Secret;
use crate::forms::{is_distinctive, is_word, parts};
use crate::names::{hints_at_credential, is_credential_field, is_credential_variable, is_setting_name};
use crate::scan::scan;
use crate::shape::{generated_words, is_host, is_short_and_plain, looks_generated};

/// The most pieces of one value that are masked on their own.
const MAX_PIECES: usize = 16;

/// The secrets in the variables that an experiment names. `texts` are its strings, and `written` the same before variables were
/// filled into its URLs.
pub(crate) fn secrets(
    texts: &[&str],
    written: &[&str],
    environment: &dyn Fn(&str) -> Option<String>,
) -> Vec<Secret> {
    let names: BTreeSet<&str> = texts
        .iter()
        .chain(written)
        .flat_map(|text| variables(text))
        .collect();
    let (mut wholes, mut pieces) = (Vec::new(), Vec::new());
    for name in names {
        let Some(value) = environment(name) else { continue };
        let secret = |variable, value| Secret {
            variable,
            value,
            typed: false,
        };
        if is_existing_path(&value) {
            continue;
        }

        // Tally takes such a URL apart, so it would never be found as a whole, and its host must stay readable.
        let before_query = value
            .trim()
            .split('?')
            .next()
            .unwrap_or_default()
            .trim_end_matches('/');
        let is_filled_in = occurs_in(texts, before_query) && !occurs_in(written, before_query);
        let lowercase = value.trim().to_ascii_lowercase();
        let is_http = lowercase.starts_with("http://") || lowercase.starts_with("https://");
        let has_login = value
            .split('/')
            .nth(2)
            .is_some_and(|authority| authority.contains('@'));
        let mut found = Vec::new();
        if !has_login && (is_http || is_filled_in && value.contains('/')) {
            found.extend(url_pieces(value.trim()).into_iter().map(str::to_owned));
        } else if is_secret(name, &value, written) {
            found.extend(generated_words(&value).take(MAX_PIECES).map(str::to_owned));
            found.push(value.clone());
            wholes.push(secret(name.to_owned(), value.clone()));
        }
        found.extend(
            found
                .iter()
                .flat_map(|piece| decodings(piece))
                .collect::<Vec<_>>(),
        );

        let mut seen = BTreeSet::new();
        if wholes.last().is_some_and(|whole| whole.value == value) {
            seen.extend(parts(&value).into_iter().map(str::to_owned));
        }
        // The stored experiment must keep what it spells out, because no variable holds a piece.
        found.retain(|piece| !occurs_in(written, piece) && seen.insert(piece.clone()));
        found.truncate(MAX_PIECES);
        for (number, piece) in (1..).zip(found) {
            pieces.push(secret(format!("{name} | piece {number}"), piece));
        }
    }
    [wholes, pieces].concat()
}

pub(crate) fn is_existing_path(value: &str) -> bool {
    value.starts_with('/') && std::path::Path::new(value).exists()
}

/// Whether the `value` of a variable is masked as a whole. It is, unless that would hide ordinary text.
fn is_secret(name: &str, value: &str, written: &[&str]) -> bool {
    let has_credential_name =
        is_credential_variable(name) || ["KEY", "PASS", "LOGIN"].iter().any(|end| name.ends_with(end));
    // A setting that the file also spells out is stored with the file.
    let is_spelled_out = occurs_in(written, value) && (!has_credential_name || is_word(value));
    // Masking the password of `postgres://postgres:postgres@db` would also mask the name of the protocol.
    let has_common_password = value.contains("://")
        && scan(value, is_credential_field)
            .into_iter()
            .any(|(_, place)| is_word(&value[place.clone()]) && occurs_in(written, &value[place]));
    // The name is needed here, because `production` and `opensesame` have the same form.
    let is_setting = is_host(value) || is_setting_name(name) && is_short_and_plain(value);

    let is_maskable = if has_credential_name {
        value.len() >= 4
    } else {
        is_distinctive(value) && !is_setting
    };
    is_maskable && !is_spelled_out && !has_common_password
}

/// What may grant access in a URL, or in its end: the path unless it is short and plain, its generated segments, and the
/// values of the query.
fn url_pieces(url: &str) -> Vec<&str> {
    let (place, query) = url.split_once(['?', '#']).unwrap_or((url, ""));
    let path = match (place.split_once("://"), place.split_once('/')) {
        (Some((_, rest)), _) => rest.split_once('/').map_or("", |(_, path)| path),
        (None, Some((host, path)))
            if is_host(host) || host.contains([':', '.']) && !looks_generated(host) =>
        {
            path
        }
        _ => place,
    };
    let path = path.trim_matches('/');
    let is_secret_path =
        !is_short_and_plain(path) && (looks_generated(path) || path.split('/').any(is_distinctive));

    let mut pieces = Vec::from_iter(is_secret_path.then_some(path));
    pieces.extend(
        path.split(['/', ':', ';', '=', '@'])
            .filter(|segment| looks_generated(segment)),
    );
    for field in query.split(['&', '#']) {
        let (name, value) = field.split_once('=').unwrap_or(("", field));
        if is_distinctive(value) && (hints_at_credential(name) || !is_short_and_plain(value)) {
            pieces.push(value);
        }
    }
    pieces
}

/// What a service prints of `text` once it has decoded it.
fn decodings(text: &str) -> impl Iterator<Item = String> {
    let decoded = [
        Some(percent_encoding::percent_decode_str(text).collect()),
        STANDARD.decode(text).ok(),
        hex::decode(text).ok(),
    ];
    let texts = decoded
        .into_iter()
        .filter_map(|bytes| String::from_utf8(bytes?).ok());
    texts.filter(|text| is_distinctive(text) && !text.contains(char::is_control))
}

fn occurs_in(texts: &[&str], value: &str) -> bool {
    texts.iter().any(|text| text.contains(value))
}

/// The names that follow `env.` in templates and checks.
pub(crate) fn variables(text: &str) -> impl Iterator<Item = &str> {
    let rests = text.split("env.").skip(1);
    rests
        .filter_map(|rest| rest.split(|c: char| !c.is_alphanumeric() && c != '_').next())
        .filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_in_a_url_keeps_only_its_host_and_plain_path() {
        for (url, value, expected) in [
            ("{{ env.X }}", "http://shop:8080/api/v2/", &[][..]),
            ("http://{{ env.X }}/", "shop.example.com:8080", &[]),
            (
                "{{ env.X }}",
                "https://shop/hook/q7Zr4Lm9/",
                &["hook/q7Zr4Lm9", "q7Zr4Lm9"],
            ),
            (
                "{{ env.X }}",
                "shop:80/my-unlisted-topic-name",
                &["my-unlisted-topic-name"],
            ),
            (
                "{{ env.X }}",
                "http://shop/?v=2&c=a%2Fb1234",
                &["a%2Fb1234", "a/b1234"],
            ),
            ("http://shop{{ env.X }}", "/q7Zr4Lm9/", &["q7Zr4Lm9"]),
            ("http://shop/{{ env.X }}", "opensesame", &["opensesame"]),
        ] {
            let found = secrets(&[&url.replace("{{ env.X }}", value)], &[url], &|_| {
                Some(value.to_owned())
            });
            assert_eq!(
                found
                    .iter()
                    .map(|secret| secret.value.as_str())
                    .collect::<Vec<_>>(),
                expected,
                "{value}"
            );
        }
    }
}

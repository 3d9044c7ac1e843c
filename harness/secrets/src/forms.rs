//! The forms in which a secret can appear: encoded by Tally or by the service, or in part.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::Secret;
use crate::names::is_credential_field;
use crate::scan::scan;

/// Shorter parts and fragments of base64 would match by chance.
pub(crate) const MIN_PART_BYTES: usize = 8;
/// Encodes everything but the unreserved characters of RFC 3986, section 2.3.
const ALL_BUT_UNRESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');
/// The characters that common encoders escape, in this order: strict ones, Python's `quote`, HTML forms, and JavaScript's `encodeURIComponent`.
const PERCENT_SETS: [&AsciiSet; 4] = [
    ALL_BUT_UNRESERVED,
    &ALL_BUT_UNRESERVED.remove(b'/'),
    &ALL_BUT_UNRESERVED.add(b'~').remove(b'*'),
    &ALL_BUT_UNRESERVED
        .remove(b'!')
        .remove(b'*')
        .remove(b'\'')
        .remove(b'(')
        .remove(b')'),
];

/// Pairs of a text to look for and the placeholder that replaces it, such as `{{ env.TOKEN | part | base64 }}`. A label
/// that is already taken gets a number, so that different texts stay different after masking.
pub(crate) fn forms(secret: &Secret) -> Vec<(String, String)> {
    let mut forms: Vec<(String, String)> = Vec::new();
    let mut labels: Vec<String> = Vec::new();
    for (index, part) in parts(&secret.value).into_iter().enumerate() {
        let is_whole_value = index == 0;
        for (encoding, text) in encodings(part) {
            if forms.iter().any(|(known, _)| *known == text) {
                continue;
            }
            let mut label = if is_whole_value {
                String::new()
            } else {
                " | part".to_owned()
            };
            // Tally applies these encodings itself when the stored experiment runs again, so the placeholder omits them.
            let is_implied = secret.typed && is_whole_value && matches!(encoding, "url" | "escaped");
            if !encoding.is_empty() && !is_implied {
                label.push_str(&format!(" | {encoding}"));
            }
            let same_label_count = labels.iter().filter(|known| **known == label).count();
            labels.push(label.clone());
            if same_label_count > 0 && !is_implied {
                label.push_str(&format!(" {}", same_label_count + 1));
            }
            forms.push((text, format!("{{{{ env.{}{label} }}}}", secret.variable)));
        }
    }
    forms
}

/// The value, and what a service may repeat of it: the token of `Bearer TOKEN`, the password of `USER:PASSWORD`, the values of
/// cookies, and the lines of a key file.
pub(crate) fn parts(value: &str) -> Vec<&str> {
    let mut parts: Vec<&str> = value.lines().collect();
    parts.extend(token_after_scheme(value));
    parts.extend(
        scan(value, is_credential_field)
            .into_iter()
            .map(|(_, place)| &value[place]),
    );
    if !value.contains("://") && !value.contains(char::is_whitespace) {
        parts.extend(value.split_once(':').map(|(_, password)| password));
    }
    parts.extend(
        value
            .split("; ")
            .filter(|cookie| !cookie.contains("://"))
            .filter_map(|cookie| Some(cookie.split_once('=')?.1)),
    );
    parts.retain(|part| part.len() >= MIN_PART_BYTES);
    parts.insert(0, value);
    parts
}

/// The token of `Bearer TOKEN`, or of another scheme.
pub(crate) fn token_after_scheme(value: &str) -> Option<&str> {
    let (scheme, token) = value.split_once(' ')?;
    (scheme.chars().all(|c| c.is_ascii_alphabetic()) && !token.contains(' ')).then_some(token)
}

/// Whether masking `value` leaves other text alone: `1`, `yes` and `8080` are everywhere.
pub fn is_distinctive(value: &str) -> bool {
    let has = |kind: fn(&u8) -> bool| value.as_bytes().iter().any(kind);
    value.len() >= 8 || (value.len() >= 6 && has(u8::is_ascii_alphabetic) && has(u8::is_ascii_digit))
}

/// Whether `value` may also be an ordinary word or number. Such a secret is masked only where it stands alone.
pub(crate) fn is_word(value: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphabetic() || c == '-' || c == '_';
    // Random letters change their case more often than a name does.
    let humps = value
        .as_bytes()
        .windows(2)
        .filter(|pair| pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase());
    value.len() <= 20
        && humps.count() < 3
        && (value.chars().all(is_plain) || value.chars().all(|c| c.is_ascii_digit()))
}

/// `text` in every encoding, as pairs of the name of the encoding and the result. The first is `text` itself, with an
/// empty name.
pub(crate) fn encodings(text: &str) -> Vec<(&'static str, String)> {
    let mut all = vec![("", text.to_owned())];
    for set in PERCENT_SETS {
        let encoded = utf8_percent_encode(text, set).to_string();
        let with_plus = encoded.replace("%20", "+");
        all.extend([("url", encoded), ("url", with_plus)]);
    }

    let json = json_escaped(text);
    // PHP escapes slashes, Python all but ASCII, and Go the characters of HTML.
    let other_escapes = [
        json.replace('/', "\\/"),
        unicode_escaped(&json, |c| !c.is_ascii()),
        unicode_escaped(&json, |c| matches!(c, '<' | '>' | '&')),
        text.escape_debug().to_string(),
    ];
    all.extend(
        std::iter::once(json)
            .chain(other_escapes)
            .map(|form| ("escaped", form)),
    );

    let xml = text
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;");
    let quoted = xml.replace('"', "&quot;");
    let apostrophes = ["&apos;", "&#39;", "&#x27;"].map(|entity| quoted.replace('\'', entity));
    all.extend(std::iter::once(xml).chain(apostrophes).map(|form| ("xml", form)));

    let fragments = (0..3).map(|offset| base64_within(text, offset));
    let whole = [STANDARD.encode(text), STANDARD_NO_PAD.encode(text)];
    for form in whole.into_iter().chain(fragments) {
        if form.len() >= MIN_PART_BYTES {
            let url_safe = form.replace('+', "-").replace('/', "_");
            all.extend([("base64", form), ("base64", url_safe)]);
        }
    }

    all.push(("hex", hex::encode(text)));
    all.push(("hex", hex::encode_upper(text)));
    // Go's templates, and .NET.
    all.push((
        "xml",
        quoted
            .replace("&quot;", "&#34;")
            .replace('\'', "&#39;")
            .replace('+', "&#43;"),
    ));
    all.push((
        "lowercase url",
        lowercase_escapes(&utf8_percent_encode(text, ALL_BUT_UNRESERVED).to_string()),
    ));
    all.dedup_by(|next, first| next.1 == first.1);

    let twice: Vec<_> = all
        .iter()
        .filter_map(|(encoding, form)| encoded_again(encoding, form))
        .collect();
    all.extend(twice);
    all
}

/// A `form` after the second encoding that usually follows its first: base64 or a URL in a query, and JSON in JSON.
fn encoded_again(encoding: &str, form: &str) -> Option<(&'static str, String)> {
    let in_query = || utf8_percent_encode(form, ALL_BUT_UNRESERVED).to_string();
    let (name, again) = match encoding {
        "base64" => ("base64 | url", in_query()),
        "url" => ("url | url", in_query()),
        "escaped" => ("escaped | escaped", json_escaped(form)),
        _ => return None,
    };
    (again != form).then_some((name, again))
}

/// Percent-encoded text with `%2f` for `%2F`.
fn lowercase_escapes(encoded: &str) -> String {
    let mut lowercase = encoded.to_owned();
    for (at, _) in encoded.match_indices('%') {
        lowercase[at..at + "%2F".len()].make_ascii_lowercase();
    }
    lowercase
}

/// `text` as it stands between the quotes of a JSON string.
pub(crate) fn json_escaped(text: &str) -> String {
    let quoted = serde_json::Value::from(text).to_string();
    quoted[1..quoted.len() - 1].to_owned()
}

fn unicode_escaped(text: &str, needs_escape: impl Fn(char) -> bool) -> String {
    let mut escaped = String::new();
    for c in text.chars() {
        if needs_escape(c) {
            for unit in c.encode_utf16(&mut [0; 2]) {
                escaped.push_str(&format!("\\u{unit:04x}"));
            }
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// The base64 characters that `text` alone determines when it starts `offset` bytes into a group of three, as the password of basic
/// authentication does.
fn base64_within(text: &str, offset: usize) -> String {
    let encoded = STANDARD_NO_PAD.encode([&[0; 2][..offset], text.as_bytes()].concat());
    // A byte has 8 bits and a base64 character 6. Characters that share bits with neighbouring bytes are left out.
    let determined = (offset * 8).div_ceil(6)..(offset + text.len()) * 8 / 6;
    encoded.get(determined).unwrap_or_default().to_owned()
}

//! Hides credentials in errors about input that could not be parsed, and whose secrets are therefore not registered.

use std::ops::Range;

use crate::forms::{is_distinctive, is_word, token_after_scheme};
use crate::names::{is_credential_field, is_credential_variable, is_key_name};
use crate::scan::{scan, url_passwords};

pub(crate) fn is_credential(name: &str) -> bool {
    is_credential_field(name) || is_credential_variable(name) || is_key_name(name)
}

/// `source` with an asterisk for each byte of its credentials, so that offsets stay valid.
pub fn conceal_source(source: &str) -> String {
    let mut bytes = source.as_bytes().to_vec();
    // A string may hold a whole configuration file, with escaped line breaks. The added space keeps the length.
    let unescaped = source.replace("\\n", " \n");
    for (_, range) in [source, &unescaped]
        .into_iter()
        .flat_map(|text| scan(text, is_credential))
    {
        bytes[range].fill(b'*');
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// `message` without the passwords of URLs, and without the credentials of the `input` that it is about.
pub fn conceal(message: &str, input: &str) -> String {
    let mut concealed = message.to_owned();
    for range in url_passwords(message) {
        let password = &message[range];
        concealed = concealed.replace(&format!(":{password}@"), ":***@");
    }
    for (_, range) in scan(input, is_credential) {
        let written = &input[range];
        let value = token_after_scheme(written).unwrap_or(written);
        // A password such as `postgres` may also be the name of a program.
        let is_also_ordinary_word = || is_word(value) && input.matches(value).count() > 1;
        if is_distinctive(value) && concealed.contains(value) && !is_also_ordinary_word() {
            concealed = concealed.replace(value, "***");
        }
    }
    concealed
}

/// `text` with `***` for the value of each field that is named like a credential, however short it is.
pub fn redact(text: &str) -> String {
    let found = scan(text, is_credential).into_iter();
    String::from_utf8_lossy(&hide(text.as_bytes(), found.map(|(_, place)| place).collect())).into_owned()
}

/// `text` with `***` for each of `places`. Those that overlap share one.
pub(crate) fn hide(text: &[u8], mut places: Vec<Range<usize>>) -> Vec<u8> {
    places.sort_by_key(|place| place.start);
    let (mut hidden, mut copied_until) = (Vec::new(), 0);
    for place in places {
        if place.start >= copied_until {
            hidden.extend([&text[copied_until..place.start], b"***"].concat());
        }
        copied_until = copied_until.max(place.end);
    }
    hidden.extend(&text[copied_until..]);
    hidden
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_keeps_its_length_and_its_references() {
        let source = "url = \"pg://ann:\u{e4}b@db\"\nenv = { DB_PASS = 'abc', TOKEN = '{{ env.T }}' }\npassword = \"open";
        let shown =
            "url = \"pg://ann:***@db\"\nenv = { DB_PASS = '***', TOKEN = '{{ env.T }}' }\npassword = \"****";
        assert_eq!(conceal_source(source), shown);
    }

    #[test]
    fn a_message_loses_the_credentials_of_urls_and_of_its_input() {
        let input = "-H\nAuthorization: Bearer abc12345\n--password\npostgres\npostgres";
        let message = "`redis://:a@cache`, `Bearer abc12345`, postgres";
        assert_eq!(
            conceal(message, input),
            "`redis://:***@cache`, `Bearer ***`, postgres"
        );
    }
}

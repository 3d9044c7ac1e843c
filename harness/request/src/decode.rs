//! Undoes the escaping of values in URLs, cookies, XML and HTML.

use percent_encoding::percent_decode_str;

/// [`String::from_utf8_lossy`], which reads byte by byte, with a fast path for valid text.
pub(crate) fn lossy(bytes: &[u8]) -> std::borrow::Cow<'_, str> {
    std::str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Into::into)
}

/// Decodes percent-encoding. `+` and invalid escapes stay as they are.
pub fn url_decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Resolves character references and the five entities that XML predefines. Anything else stays as it is.
pub(crate) fn html_decode(text: &str) -> String {
    let mut parts = text.split('&');
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let reference = part.split_once(';');
        let resolved = reference.and_then(|(name, rest)| Some((referenced_character(name)?, rest)));
        let (character, rest) = resolved.unwrap_or(('&', part));
        plain.push(character);
        plain.push_str(rest);
    }
    plain
}

/// The character that `&name;` stands for: `lt`, `#60` and `#x3c` all give `<`.
fn referenced_character(name: &str) -> Option<char> {
    match name {
        "amp" => Some('&'),
        "lt" => Some('<'),
        "gt" => Some('>'),
        "quot" => Some('"'),
        "apos" => Some('\''),
        _ => {
            let number = name.strip_prefix('#')?;
            char::from_u32(match number.strip_prefix(['x', 'X']) {
                Some(hex) => u32::from_str_radix(hex, 16).ok()?,
                None => number.parse().ok()?,
            })
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Cell, Scope, Template, Values, Within};

    #[test]
    fn a_decoded_value_is_escaped_again_for_its_context() {
        let scope = Scope {
            variables: vec!["v".to_owned()],
            ..Scope::default()
        };
        for (filter, value, within, expected) in [
            ("urldecode", "a+b%3D%zz", Within::Header, "a+b=%zz"),
            ("urldecode", "a%0D%0Ab", Within::Header, "a  b"),
            ("urldecode", "a%26b", Within::Form, "a%26b"),
            (
                "htmldecode",
                "a&#43;&#x2F;&amp;lt;&b&c;",
                Within::Text,
                "a+/&lt;&b&c;",
            ),
            ("htmldecode", "a&quot;", Within::Json, r#""a\"""#),
        ] {
            let template = Template::parse(&format!("{{{{ v | {filter} }}}}")).unwrap();
            let values = Values {
                variables: &[Cell::from(value)],
                ..Values::NONE
            };
            let mut text = String::new();
            template.bind(&scope, within).unwrap().write(&values, &mut text);
            assert_eq!(text, expected, "{value}");
        }
    }
}

//! Finds the keys among the settings of programs: their arguments, their variables and the files that the experiment writes.
//!
//! A name such as `encrypt_key` or `salt` may be that of data in a request. In a setting, and with a generated value, it is not.

use serde_json::Value;

use crate::names::{hints_at_credential, is_setting_name};
use crate::scan::{is_name_char, scan};
use crate::shape::looks_generated;

/// A shorter value is more likely an identifier in a script than a key.
const MIN_KEY_BYTES: usize = 12;
/// An encoded value of this length is taken for a key under any name, as in Consul's `encrypt`. It is 128 bits in hexadecimal.
const MIN_UNNAMED_KEY_BYTES: usize = 32;

/// The keys in the serialised `experiment`, each with its name.
pub(crate) fn keys(experiment: &Value) -> Vec<(&str, &str)> {
    let mut found = Vec::new();
    collect(experiment, false, &mut found);
    found.retain(|(name, value)| {
        let is_code_or_place = value.contains(['(', '[', '\\', ' ']) || value.contains("://");
        let is_named = hints_at_key(name) && value.len() >= MIN_KEY_BYTES && !is_code_or_place;
        (is_named || may_hold_key(name) && is_encoded_key(value)) && looks_generated(value)
    });
    found
}

fn may_hold_key(name: &str) -> bool {
    name.chars().all(is_name_char) && !is_setting_name(name)
}

fn hints_at_key(name: &str) -> bool {
    may_hold_key(name) && hints_at_credential(name)
}

/// Whether `value` is long, and in Base64 or hexadecimal. The dashes of a UUID, and the first slash of a path, rule that out.
fn is_encoded_key(value: &str) -> bool {
    let digits = value.trim_end_matches('=');
    let is_path = value.starts_with('/') && digits == value;
    value.len() >= MIN_UNNAMED_KEY_BYTES
        && !is_path
        && digits
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "+/".contains(c))
}

fn collect<'a>(value: &'a Value, is_setting: bool, found: &mut Vec<(&'a str, &'a str)>) {
    match value {
        Value::String(text) if is_setting => {
            // A scan skips the values that it finds, and those of other names may have keys inside.
            let named = scan(text, hints_at_key)
                .into_iter()
                .chain(scan(text, may_hold_key));
            found.extend(named.map(|(name, place)| (name, &text[place])));
        }
        Value::Array(items) => {
            // A flag and its argument, or a variable and its value.
            let pairs = items.array_windows().filter(|_| is_setting);
            found.extend(pairs.filter_map(|[name, value]| name.as_str().zip(value.as_str())));
            for item in items {
                collect(item, is_setting, found);
            }
        }
        Value::Object(fields) => {
            for (key, field) in fields {
                let has_settings = matches!(key.as_str(), "command" | "environment" | "files");
                collect(field, is_setting || has_settings, found);
            }
        }
        _ => {}
    }
}

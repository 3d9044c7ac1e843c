//! Finds the credentials inside a variable that holds an object, a list, a whole header or a URL.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::credential_names::{is_credential_name, signatures};

/// Whether `path` is `name` or one of its fields.
pub(super) fn is_within(path: &str, name: &str) -> bool {
    path.strip_prefix(name)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// The keys under which values are credentials, beside those whose names say so.
///
/// Masking every string of a captured response would hide the evidence, and take time from the sending thread.
#[derive(Debug)]
pub(super) struct SecretKeys(BTreeSet<String>);

impl SecretKeys {
    /// Collects the last key of dotted paths, skipping array indices: `auth.tokens.0` gives `tokens`.
    ///
    /// The paths are those `sent` as credentials, and those in the text of `experiment` that start at one of the
    /// `secret_variables`.
    pub(super) fn new<'a>(
        experiment: &'a str,
        sent: impl IntoIterator<Item = &'a str>,
        secret_variables: &[&str],
    ) -> Self {
        let is_path_char = |c: char| c.is_alphanumeric() || "_-.".contains(c);
        let secret_paths = experiment.split(|c: char| !is_path_char(c)).filter(|path| {
            path.split_once('.')
                .is_some_and(|(name, _)| secret_variables.contains(&name))
        });
        let keys = secret_paths
            .chain(sent)
            .filter_map(|path| path.rsplit('.').find(|key| key.parse::<usize>().is_err()));

        Self(keys.map(str::to_owned).collect())
    }

    /// The credentials inside `text`, which is the value of the variable `name`.
    pub(super) fn find(&self, name: &str, text: &str) -> Vec<String> {
        let looks_like_json = text.trim_start().starts_with(['{', '[']);
        if !looks_like_json {
            return bearer_token(text)
                .into_iter()
                .chain(signatures(text).map(str::to_owned))
                .collect();
        }
        let root = serde_json::from_str(text).unwrap_or(Value::Null);

        let mut found = Vec::new();
        let mut pending = vec![(name, &root)];
        while let Some((key, value)) = pending.pop() {
            match value {
                Value::Array(items) => pending.extend(items.iter().map(|item| (key, item))),
                Value::Object(fields) => {
                    pending.extend(fields.iter().map(|(key, field)| (key.as_str(), field)));
                }
                Value::String(text) if self.is_secret(key) => {
                    found.push(text.clone());
                    found.extend(bearer_token(text));
                }
                Value::String(text) => found.extend(signatures(text).map(str::to_owned)),
                Value::Number(number) if self.is_secret(key) => found.push(number.to_string()),
                _ => {}
            }
        }
        found
    }

    fn is_secret(&self, key: &str) -> bool {
        self.0.contains(key) || is_credential_name(key)
    }
}

/// The token of `Bearer TOKEN`.
fn bearer_token(text: &str) -> Option<String> {
    let (scheme, token) = text.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.to_owned())
}

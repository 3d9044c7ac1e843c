//! Finds the secrets in the settings of containers.
//!
//! The authors of images name variables and flags as they like, and servers print them when they fail. So a value here
//! counts as a secret unless its name or its form shows that it is an ordinary setting, such as `LOG_LEVEL=debug`. For
//! a value written in an experiment file, the default is the opposite.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::Secret;
use crate::discover::variable_for;
use crate::forms::is_distinctive;
use crate::names::{hints_at_credential, is_container_credential, is_credential_variable, is_setting_name};
use crate::scan::{is_credential_flag, scan};
use crate::shape::{is_quantity, is_short_and_plain, looks_generated, without_index};

/// The most values that are masked, because each costs time on every record. Known credentials come first.
const MAX_SECRETS: usize = 1024;
/// The longest run of letters that counts as a word of a language, such as `production`.
const MAX_WORD_LENGTH: usize = 12;
/// From this length on, a mix of letters and digits is taken for random under any name.
const MIN_RANDOM_LENGTH: usize = 16;
/// The name of an argument that follows no flag.
const ARGUMENT: &str = "argument";

/// The values that may be secrets, each with the name of its variable or flag.
#[derive(Default)]
pub struct ContainerSecrets {
    /// The values of variables and flags that are named like credentials.
    named: Vec<(String, String)>,
    /// Credentials found within a longer text, such as the password of a URL.
    embedded: Vec<(String, String)>,
    /// Values that are masked only because nothing shows that they are ordinary settings.
    doubtful: Vec<(String, String)>,
}

impl std::fmt::Debug for ContainerSecrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ContainerSecrets").finish_non_exhaustive()
    }
}

impl ContainerSecrets {
    /// Adds a variable of the environment, or an argument of a build.
    pub fn add_variable(&mut self, name: &str, value: &str) {
        if is_credential_variable(name) {
            self.add_value(name, value);
            return;
        }
        self.add_login(name, value);
        let has_options = value.starts_with('-') || value.contains(" -") || value.contains('=');
        if !has_options {
            self.add_value(name, value);
            return;
        }
        // A list of options, such as `JAVA_OPTS` or a connection string, is read like a command.
        self.add_command([value]);
        // A single word may still be one value: its `=` may be the padding of base64, or part of a password.
        if !value.contains(char::is_whitespace) {
            self.add_value(name, value);
        }
    }

    /// Adds a variable of the user's shell. Most of those are not meant for the service, and name things that reports name too.
    /// So a value that only lacks the signs of a setting stays readable if it is short and plain, or a sentence.
    pub(crate) fn add_inherited(&mut self, name: &str, value: &str) {
        // The colours of `ls` and `grep` would read as hundreds of assignments, and `xterm-256color` as generated.
        if !name.ends_with("_COLORS") && name != "TERM" {
            self.add_variable(name, value);
        }
        self.doubtful.retain(|(name, value)| {
            let is_sentence = value.contains(' ') && !looks_generated(value);
            hints_at_credential(name) || !(is_short_and_plain(value) || is_sentence)
        });
    }

    /// Adds a value such as `USER:PASSWORD:ID` or `USER:PASSWORD@tcp(HOST)`, and its fields.
    fn add_login(&mut self, name: &str, value: &str) {
        let is_name =
            |user: &str| !user.is_empty() && user.chars().all(|c| c.is_alphanumeric() || "-_".contains(c));
        let Some((user, rest)) = value.split_once(':') else {
            return;
        };
        if !is_name(user) || value.contains(":/") {
            return;
        }
        for field in rest.split(':') {
            let first_piece = field.split(|c: char| !c.is_alphanumeric()).next();
            // A number after a colon is more likely a port, as in `db:5432`, than a password.
            if !first_piece.is_some_and(is_quantity) {
                let password = field.rsplit_once('@').map_or(field, |(password, _)| password);
                self.doubtful
                    .extend([value, password].map(|secret| (name.to_owned(), secret.to_owned())));
            }
        }
    }

    /// Adds the arguments of a command. One of them may be a whole shell script.
    pub fn add_command<'a>(&mut self, arguments: impl IntoIterator<Item = &'a str>) {
        let mut previous = "";
        for argument in arguments {
            self.add_document(argument);
            if is_credential_flag(previous) && !argument.starts_with('-') {
                self.named.push((previous.to_owned(), argument.to_owned()));
            }

            let words = argument.split(|c: char| c.is_whitespace() || "\"'`;,|&<>()[]{}".contains(c));
            for word in words.filter(|word| !word.is_empty()) {
                self.add_word(previous, word);
                previous = word;
            }
        }
    }

    /// Adds the value in one word of a command. The `previous` word may be the flag that names it.
    fn add_word(&mut self, previous: &str, word: &str) {
        // `NAME=VALUE`, but not the `=` in a URL or at the end of base64.
        let assignment = word
            .split_once('=')
            .filter(|(name, value)| !name.contains(['/', ':', '+']) && !value.trim_matches('=').is_empty());
        let (name, value) = match assignment {
            Some(assignment) => assignment,
            // MySQL's clients take their password as `-pPASSWORD`.
            None if word.starts_with("-p") => (ARGUMENT, &word[2..]),
            None if word.starts_with('-') => return,
            None if takes_value(previous) => (previous.trim_end_matches('='), word),
            // The name of a program or of a variable: `redis-server`, `DB_HOST`.
            None if is_identifier(word.trim_end_matches('=')) => return,
            None => (ARGUMENT, word),
        };
        // The shell fills it from the environment.
        if !value.starts_with('$') {
            self.add_value(name, value);
        }
    }

    fn add_value(&mut self, name: &str, value: &str) {
        // `TLS_KEY` and `PWD` often hold a path. With an empty name, only the form of the value is judged.
        let is_path = value.starts_with('/') && value[1..].contains('/') && is_setting("", value);
        if (is_container_credential(name) || is_credential_flag(name)) && !is_path {
            self.named.push((name.to_owned(), value.to_owned()));
            return;
        }
        self.add_document(value);
        // The value may be a URL with a credential in its query.
        for (field, content) in value
            .split(['?', '&'])
            .skip(1)
            .filter_map(|field| field.split_once('='))
        {
            if hints_at_credential(field) && !is_setting(field, content) {
                self.doubtful.push((field.to_owned(), content.to_owned()));
            }
        }

        // A URL stays readable if its password is all that is secret in it.
        let mut remainder = value.to_owned();
        for (_, range) in scan(value, is_credential_variable) {
            remainder = remainder.replace(&value[range], "x");
        }
        if !is_setting(name, &remainder) {
            self.doubtful.push((name.to_owned(), value.to_owned()));
        }
    }

    /// Adds the credentials that are named as such in a text, such as a configuration file.
    pub fn add_document(&mut self, text: &str) {
        let found = scan(text, is_credential_variable).into_iter();
        self.embedded
            .extend(found.map(|(name, range)| (name.to_owned(), text[range].to_owned())));
    }

    /// Like [`add_document`](Self::add_document), for all keys and strings of `settings`: labels, options of drivers and so on.
    pub fn add_settings(&mut self, settings: &Value) {
        match settings {
            Value::String(text) => self.add_document(text),
            Value::Array(items) => items.iter().for_each(|item| self.add_settings(item)),
            Value::Object(fields) => {
                for (name, field) in fields {
                    match field.as_str() {
                        Some(value) if is_credential_variable(name) => self.add_value(name, value),
                        _ => self.add_settings(field),
                    }
                }
            }
            _ => {}
        }
    }

    /// Adds a text of which each line is a secret.
    pub fn add_secret(&mut self, text: &str) {
        self.add_document(text);
        self.embedded.extend(
            text.lines()
                .map(|line| ("secret".to_owned(), line.trim().to_owned())),
        );
        // If the text is JSON or YAML, a server may print a single value from it. The colon of a URL starts no value.
        for line in text.lines() {
            if let Some((_, values)) = line.split_once(':')
                && !values.starts_with("//")
            {
                self.add_command([values]);
            }
        }
    }

    /// What to [`register`](crate::register). A part of `public`, the names that Tally must be able to print, is no secret.
    pub fn into_secrets(self, public: &str) -> Vec<Secret> {
        let mut seen = BTreeSet::new();
        let mut secrets = Vec::new();
        let named_count = self.named.len();
        let all = [self.named, self.embedded, self.doubtful].concat();
        for (index, (name, written)) in all.into_iter().enumerate() {
            // A server prints the password of a URL as it has decoded it.
            let decoded = percent_encoding::percent_decode_str(&written).decode_utf8_lossy();
            for value in [decoded.trim(), written.trim()] {
                let has_credential_name = index < named_count;
                let is_maskable = is_distinctive(value) || (has_credential_name && is_short_password(value));
                if is_maskable && !public.contains(value) && seen.insert(value.to_owned()) {
                    secrets.push(Secret {
                        variable: variable_for(&name),
                        value: value.to_owned(),
                        typed: false,
                    });
                }
            }
        }
        secrets.truncate(MAX_SECRETS);
        secrets
    }
}

/// Whether a short value can be masked if its name marks it. A number cannot: it may also be one that the load has written.
fn is_short_password(value: &str) -> bool {
    let is_switch = ["true", "false", "none", "null"].contains(&value.to_lowercase().as_str());
    value.len() >= 4 && value.contains(char::is_alphabetic) && !is_switch
}

/// Whether the word after `word` is its value: `--licence`, `-a`, or `LICENCE=` before a quote. After `-c` comes a script.
fn takes_value(word: &str) -> bool {
    let is_flag = word.starts_with('-') && !word.contains('=');
    let has_attached_password = word.starts_with("-p") && word.len() > 2;
    let is_flag_with_value = is_flag && word != "-c" && !has_attached_password;
    is_flag_with_value || word.strip_suffix('=').is_some_and(is_identifier)
}

fn is_identifier(word: &str) -> bool {
    let consists_of = |is_letter: fn(&char) -> bool| word.chars().all(|c| is_letter(&c) || "-_".contains(c));
    consists_of(char::is_ascii_lowercase) || consists_of(char::is_ascii_uppercase)
}

/// Whether the name or the form of a value shows that it is no secret.
fn is_setting(name: &str, value: &str) -> bool {
    let mut pieces = value.split(|c: char| !c.is_alphanumeric());
    if is_setting_name(name) {
        return !pieces.any(looks_random);
    }
    let is_path_or_url = value.starts_with('/') || value.contains("://");
    if hints_at_credential(name) && !is_path_or_url {
        return false;
    }

    // Paths, host names, addresses and versions consist of words and numbers.
    let is_address = value.contains(['/', '.', ':'])
        && value
            .chars()
            .all(|c| c.is_alphanumeric() || "/.:-_,@=?&[]".contains(c));
    if is_address {
        return pieces.all(|piece| is_word(without_index(piece)) || is_quantity(piece));
    }
    is_word(value) || is_quantity(value)
}

/// Whether a run of letters and digits is long, or has both cases and a digit.
fn looks_random(piece: &str) -> bool {
    let has_both_cases = piece.contains(char::is_lowercase) && piece.contains(char::is_uppercase);
    piece.contains(char::is_numeric) && (has_both_cases || piece.len() >= MIN_RANDOM_LENGTH)
}

/// Whether `text` is short and spelled like `debug`, `Debug` or `DEBUG`.
fn is_word(text: &str) -> bool {
    let is_lower_case_or_capitalised = text
        .char_indices()
        .all(|(index, c)| c.is_lowercase() || index == 0 && c.is_uppercase());
    text.len() <= MAX_WORD_LENGTH && (is_lower_case_or_capitalised || text.chars().all(char::is_uppercase))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn values(add: impl FnOnce(&mut ContainerSecrets)) -> Vec<String> {
        let mut found = ContainerSecrets::default();
        add(&mut found);
        let secrets = found.into_secrets("postgres:16 shop-api");
        secrets.into_iter().map(|secret| secret.value).collect()
    }

    #[test]
    fn a_variable_in_doubt_is_a_secret() {
        for (name, value) in [
            ("SECRET_KEY_BASE", "opensesame"),
            ("STRIPE_KEY", "open.sesame"),
            ("DB_PASSWORD", "12345678"),
            ("DB_PASSWORD", "sesame"),
            ("keys_of_shop", "opensesame"),
            ("STRIPE", "a1b2c3"),
            ("MAILER", "correct-horse-battery"),
            ("MAILER", "correct horse battery"),
            ("MAILER", "dGhlIHNob3A/a2V5Cg=="),
            ("MAILER", "pa55=w0rd"),
            ("HOOK", "https://chat.example/services/T0/x8Kq2mWz"),
            ("SENTRY_DSN", "https://4f9a1c77@errors.example/1"),
            ("PASSWORD_OF_DB", "opensesame"),
            ("TOKEN_USER", "opensesame"),
            ("DB_PW", "sesame"),
            ("SALT", "sesame"),
            ("SFTP_USERS", "ann:sesame:1001"),
            ("FROM_FILE", "x8Kq2mWz"),
            ("BUCKET_NAME", "4f9a1c774f9a1c77"),
        ] {
            let found = values(|found| found.add_variable(name, value));
            assert!(found.iter().any(|found| found == value), "{name}={value}");
        }
    }

    #[test]
    fn a_setting_stays_readable() {
        for (name, value) in [
            ("STAGE", "production"),
            ("TOKEN_TTL", "100000000"),
            ("MAX_BODY", "104857600"),
            ("USE_AUTH", "false"),
            ("KEYCLOAK_HOST", "sign-in-server"),
            ("HEAP", "1024mb"),
            ("POSTGRES_PASSWORD", "postgres"),
            ("UPSTREAM", "shop-api"),
            ("POSTGRES_DB", "shop_test_2"),
            ("DB_PASSWORD_FILE", "/run/secrets/db_password"),
            ("TLS_KEY", "/certs/server.key"),
            ("CACHE", "redis://cache-1:6379/0"),
            ("PEERS", "a=http://node1:2380,b=http://node2:2380"),
            ("BROKERS", "kafka:9092,other:9092/shop"),
            ("PATH", "/usr/local/sbin:/usr/bin"),
            ("JAVA_OPTS", "-Xmx512m -Dfile.encoding=UTF-8"),
        ] {
            assert_eq!(values(|found| found.add_variable(name, value)), [""; 0], "{name}");
        }
    }

    #[test]
    fn a_password_within_a_value_is_a_secret_by_itself() {
        let found = values(|found| {
            found.add_variable("REDIS_HOSTS", "local:redis:6379:0:sesameone");
            found.add_variable("DSN", "app:sesametwo@tcp(db:3306)/app");
            found.add_variable("PING_URL", "https://monitor.example/ping?key=sesamethree");
            found.add_command(["redis-cli", "-a", "sesamefour"]);
            found.add_secret(r#"{"client": "sesame5"}"#);
        });
        for ending in ["one", "two", "three", "four", "5"] {
            assert!(found.contains(&format!("sesame{ending}")), "{ending}: {found:?}");
        }
    }

    #[test]
    fn of_a_url_only_the_password_is_a_secret() {
        let found = values(|found| found.add_variable("DATABASE_URL", "pg://ann:hunter%402000@db/shop"));
        assert_eq!(found, ["hunter@2000", "hunter%402000"]);
    }

    #[test]
    fn a_command_has_secrets_in_its_arguments_and_in_its_script() {
        for command in [
            &[
                "redis-server",
                "--maxmemory-policy",
                "allkeys-lru",
                "--requirepass",
                "X",
            ][..],
            &["redis-cli", "-a", "X", "ping"],
            &["serve", "--licence=X", "--listen", "0.0.0.0:8080"],
            &["serve", "X"],
            &[
                "sh",
                "-c",
                "wait-for-it db:5432 && exec mysqladmin -pX ping --host=$DB_HOST",
            ],
            &["sh", "-c", "LICENCE='X' exec gunicorn shop.wsgi:application"],
        ] {
            let command: Vec<_> = command
                .iter()
                .map(|word| word.replace('X', "hunter2000"))
                .collect();
            let found = values(|found| found.add_command(command.iter().map(String::as_str)));
            assert_eq!(found, ["hunter2000"], "{command:?}");
        }
    }

    #[test]
    fn elsewhere_only_named_credentials_are_secrets() {
        let settings = json!({
            "labels": { "release": "a1b2c3d4" },
            "logging": { "options": { "splunk-token": "t0ken-of-logs" } },
            "driver_opts": { "o": "username=ann,password=hunter2000" },
        });
        let mut found = values(|found| found.add_settings(&settings));
        found.sort();
        assert_eq!(found, ["hunter2000", "t0ken-of-logs"]);
    }

    #[test]
    fn beyond_the_limit_doubtful_values_give_way() {
        let found = values(|found| {
            for number in 0..MAX_SECRETS {
                found.add_variable("A", &format!("a1b2c3-{number}"));
            }
            found.add_variable("PASSWORD", "hunter2000");
        });
        assert_eq!((found.len(), found[0].as_str()), (MAX_SECRETS, "hunter2000"));
    }
}

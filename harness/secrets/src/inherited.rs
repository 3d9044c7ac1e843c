//! Finds the secrets in the environment that programs inherit from Tally. They are judged like those of a container.

use std::path::Path;

use crate::names::is_credential_variable;
use crate::{ContainerSecrets, Secret};

/// The secrets among `variables`. `experiment` is its text, or its serialised form: the variables that it names have
/// [their own rule](crate::discover). A part of that or of `public` is no secret.
pub fn discover_inherited(
    variables: impl IntoIterator<Item = (String, String)>,
    experiment: &str,
    public: &str,
) -> Vec<Secret> {
    let named: Vec<&str> = crate::environment::variables(experiment).collect();
    let public = [experiment, public].concat();
    let mut secrets = Vec::new();
    for (name, value) in variables {
        let is_own_setting = name.starts_with("TALLY_") && !is_credential_variable(&name);
        if is_own_setting || named.contains(&name.as_str()) || is_path(&value) {
            continue;
        }
        let mut found = ContainerSecrets::default();
        found.add_inherited(&name, &value);
        for (number, secret) in (1..).zip(found.into_secrets(&public)) {
            let variable = if secret.value == value {
                name.clone()
            } else {
                format!("{name} | piece {number}")
            };
            secrets.push(Secret { variable, ..secret });
        }
    }
    secrets
}

/// Whether `value` is a path of this machine, or a list of them. It need not exist yet, and may have a random name.
fn is_path(value: &str) -> bool {
    let top = value
        .strip_prefix('/')
        .and_then(|rest| rest.split(['/', ':']).next());
    top.is_some_and(|top| !top.is_empty() && Path::new("/").join(top).is_dir())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(name: &str, value: &str) -> Vec<(String, String)> {
        let secrets = discover_inherited([(name.to_owned(), value.to_owned())], "{{ env.NAMED }}", "");
        secrets
            .into_iter()
            .map(|secret| (secret.variable, secret.value))
            .collect()
    }

    #[test]
    fn credentials_of_any_name_are_secrets() {
        for (name, value) in [
            ("DB_PASS", "sesame"),
            ("MAILER", "q7Zr4Lm9Xc2V"),
            ("DOOR", "correct-horse-battery-staple"),
            ("TALLY_DEPLOY_TOKEN", "opensesame"),
        ] {
            assert_eq!(found(name, value), [(name.to_owned(), value.to_owned())]);
        }
        assert_eq!(
            found("DATABASE_URL", "postgres://shop:Hd3Wf6Tg@db.example/shop"),
            [("DATABASE_URL | piece 1".to_owned(), "Hd3Wf6Tg".to_owned())]
        );
    }

    #[test]
    fn what_a_shell_has_stays_readable() {
        for (name, value) in [
            ("PWD", "/tmp/.tmpA8x9Zq/work"),
            ("PATH", "/usr/bin:/opt/q7Zr4Lm9/bin"),
            ("TERM", "xterm-256color"),
            ("LANG", "en_US.UTF-8"),
            ("LS_COLORS", "rs=0:di=01;34:ln=01;36:*.7z=01;31:*.mp4=01;35"),
            ("JOB", "load-tests"),
            ("DATA_VOLUME", "shop-staging-24443-data"),
            ("WORKFLOW", "Load tests of the order service"),
            ("TALLY_KIND_CLUSTER", "ci-q7Zr4Lm9"),
            ("NAMED", "q7Zr4Lm9Xc2V"),
        ] {
            assert_eq!(found(name, value), [], "{name}");
        }
    }
}

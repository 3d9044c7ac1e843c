//! Finds the secrets that containers are given, in a Compose file, in Docker or in a pod's spec. A container may print
//! them, so they are registered for masking in Tally's output.

pub(crate) mod pods;

use std::path::Path;

use serde_json::{Value, json};
use tally_config::Experiment;
use tally_secrets::ContainerSecrets;

use crate::json::{entries, items, text};

/// The largest file that is searched. It is Docker's limit for a secret.
const MAX_FILE_BYTES: u64 = 500 * 1024;

/// The text of a small regular file. A pipe is not read, because that would take its data from the container.
pub(crate) fn small_file(path: &Path) -> Option<String> {
    let metadata = path.metadata().ok()?;
    // The files of /proc claim to be empty, and reading one such as `kmsg` would consume it.
    if !metadata.is_file() || !(1..=MAX_FILE_BYTES).contains(&metadata.len()) {
        return None;
    }
    // Decode lossily, so that a comment in another encoding does not hide the rest. U+FEFF is a byte order mark.
    let bytes = std::fs::read(path).ok()?;
    Some(
        String::from_utf8_lossy(&bytes)
            .trim_start_matches('\u{feff}')
            .to_owned(),
    )
}

/// What an entry of `secrets` or `configs` holds.
pub(crate) fn content_of(entry: &Value) -> Option<String> {
    if let Some(variable) = entry["environment"].as_str() {
        return std::env::var(variable).ok();
    }
    match entry["content"].as_str() {
        Some(content) => Some(content.to_owned()),
        None => small_file(Path::new(entry["file"].as_str()?)),
    }
}

/// Registers the secrets in `found`. The experiment, the `public_names` of services and images, and the path of `runs` count
/// as public text, because reports must be able to show them.
fn register(found: ContainerSecrets, public_names: &[&Value], experiment: &Experiment, runs: &Path) {
    let public = json!([experiment, public_names, runs.to_string_lossy()]);
    tally_secrets::register(found.into_secrets(&public.to_string()));
}

/// Searches one command line, given in `parts` such as entrypoint and arguments. Each is a list or a string.
fn add_command(found: &mut ContainerSecrets, parts: &[&Value]) {
    // Compose keeps the command of a hook as it was written, which may be one string.
    let arguments = parts.iter().flat_map(|part| items(part).chain([*part]));
    found.add_command(arguments.filter_map(Value::as_str));
}

/// `file` is a Compose file as Compose resolves it, so `environment` includes `env_file`.
pub(crate) fn register_compose(file: &Value, experiment: &Experiment, runs: &Path) {
    let service_names: Value = entries(&file["services"])
        .map(|(name, _)| name.as_str())
        .collect();
    let mut public_names = vec![&service_names];
    for (_, service) in entries(&file["services"]) {
        public_names.extend([
            &service["image"],
            &service["container_name"],
            &service["hostname"],
        ]);
    }
    register(of_compose(file), &public_names, experiment, runs);
}

fn of_compose(file: &Value) -> ContainerSecrets {
    let mut found = ContainerSecrets::default();
    for (_, service) in entries(&file["services"]) {
        for (name, value) in entries(&service["environment"]).chain(entries(&service["build"]["args"])) {
            found.add_variable(name, text(value));
        }
        add_command(&mut found, &[&service["entrypoint"], &service["command"]]);
        add_command(&mut found, &[&service["healthcheck"]["test"]]);
        for hook in items(&service["post_start"]).chain(items(&service["pre_stop"])) {
            add_command(&mut found, &[&hook["command"]]);
            for (name, value) in entries(&hook["environment"]) {
                found.add_variable(name, text(value));
            }
        }
        // A server quotes the line of its configuration that it rejects.
        for mount in items(&service["volumes"]).filter(|mount| mount["type"] == "bind") {
            found.add_document(&small_file(Path::new(text(&mount["source"]))).unwrap_or_default());
        }
    }
    for (_, secret) in entries(&file["secrets"]) {
        found.add_secret(&content_of(secret).unwrap_or_default());
    }
    for (_, config) in entries(&file["configs"]) {
        found.add_document(&content_of(config).unwrap_or_default());
    }
    found.add_settings(file);
    found
}

/// `containers` are as `docker container inspect` prints them.
pub(crate) fn register_inspected(containers: &[Value], experiment: &Experiment, runs: &Path) {
    let mut found = ContainerSecrets::default();
    let mut public_names = Vec::new();
    for container in containers {
        let config = &container["Config"];
        for (name, value) in items(&config["Env"]).filter_map(|entry| text(entry).split_once('=')) {
            found.add_variable(name, value);
        }
        add_command(&mut found, &[&config["Entrypoint"], &config["Cmd"]]);
        add_command(&mut found, &[&config["Healthcheck"]["Test"]]);
        found.add_settings(&config["Labels"]);
        for mount in items(&container["Mounts"]).filter(|mount| mount["Type"] == "bind") {
            let content = small_file(Path::new(text(&mount["Source"]))).unwrap_or_default();
            // Compose mounts the files of `secrets` there.
            if text(&mount["Destination"]).starts_with("/run/secrets/") {
                found.add_secret(&content);
            } else {
                found.add_document(&content);
            }
        }
        public_names.extend([&container["Name"], &config["Image"]]);
    }
    register(found, &public_names, experiment, runs);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(found: ContainerSecrets) -> Vec<String> {
        let secrets = found.into_secrets("").into_iter();
        let mut values: Vec<_> = secrets.map(|secret| secret.value).collect();
        values.sort();
        values
    }

    #[test]
    fn each_place_of_a_compose_file_is_searched() {
        let [key, settings] = [(); 2].map(|()| tempfile::NamedTempFile::new().unwrap());
        std::fs::write(&key, "\u{feff}hush-0a\r\nhush-1a\r\n").unwrap();
        std::fs::write(&settings, "port 6379\nrequirepass hush-2a\n").unwrap();
        let file = json!({
            "services": { "app": {
                "environment": { "SECRET_KEY_BASE": "hush-3a", "STAGE": "production" },
                "build": { "args": { "LICENCE": "hush-4a" } },
                "command": ["redis-server", "--requirepass", "hush-5a"],
                "healthcheck": { "test": ["CMD-SHELL", "redis-cli -a hush-6a ping"] },
                "post_start": [{ "command": "register hush-7a" }],
                "volumes": [{ "type": "bind", "source": settings.path() }],
                "labels": { "backup.password": "hush-8a" },
            } },
            "secrets": { "key": { "file": key.path() }, "elsewhere": { "external": true } },
            "configs": { "app": { "content": "token = hush-9a" } },
        });
        let expected: Vec<_> = (0..10).map(|number| format!("hush-{number}a")).collect();
        assert_eq!(values(of_compose(&file)), expected);
    }
}

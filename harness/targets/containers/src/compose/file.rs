//! A Compose file as Compose resolves it, with its variables, includes and profiles. That may hold secrets, so it is never stored.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use serde_json::Value;
use tally_config::ComposeService;
use tally_config::Invalid;

use super::rejection;
use crate::command::{output, run_with_timeout};
use crate::json::{entries, text};

/// The command that runs Compose (`docker compose`, or else `docker-compose`), and its version. Version 1 is not
/// accepted.
static PROGRAM: LazyLock<Result<(&[&str], String), String>> = LazyLock::new(|| {
    let found = [&["docker", "compose"][..], &["docker-compose"]]
        .into_iter()
        .find_map(|words| {
            let version = output(
                Command::new(words[0])
                    .args(&words[1..])
                    .args(["version", "--short"]),
            )
            .ok()?;
            (!version.starts_with("1.")).then(|| (words, version.trim().to_owned()))
        });
    found.ok_or_else(|| "Docker Compose 2 or newer is not installed".to_owned())
});

/// The version of Docker Compose, if a usable one is installed.
pub fn compose_version() -> Option<&'static str> {
    PROGRAM.as_ref().ok().map(|(_, version)| version.as_str())
}

/// Compose, for the file at `path`. For a directory, it chooses the files as it does when the user runs it there.
pub(super) fn compose(path: &Path) -> Result<Command, String> {
    let (words, _) = PROGRAM.as_ref()?;
    let mut command = Command::new(words[0]);
    command.args(&words[1..]).args(["--ansi", "never"]);
    if path.is_dir() {
        let directory = path.canonicalize().map_err(|error| error.to_string())?;
        command.env("PWD", &directory).current_dir(directory);
    } else {
        command.arg("--file").arg(path);
    }
    Ok(command)
}

/// The directory of the project, for a file or a directory that an experiment names.
pub(super) fn directory_of(path: &Path) -> PathBuf {
    if path.is_dir() {
        return path.to_owned();
    }
    // The leading `.` keeps the directory of a bare file name from being empty.
    Path::new(".").join(path).with_file_name("")
}

/// The services of a Compose file, without those that others wait for to finish.
///
/// # Errors
/// Why Compose cannot read it, and the remedy.
pub fn compose_services(path: &Path) -> Result<Vec<ComposeService>, Invalid> {
    Ok(describe_compose(path)?
        .into_iter()
        .map(|(service, _)| service)
        .collect())
}

/// Like [`compose_services`], each with its definition.
///
/// # Errors
/// Why Compose cannot read the file, and the remedy.
pub fn describe_compose(path: &Path) -> Result<Vec<(ComposeService, Value)>, Invalid> {
    let file = ComposeFile::read(path)?;
    let is_job = |name: &str| {
        file.entries_of("services")
            .any(|(_, other)| other["depends_on"][name]["condition"] == "service_completed_successfully")
    };
    let services = file.entries_of("services").filter_map(|(name, service)| {
        let replicas = service["scale"]
            .as_u64()
            .or(service["deploy"]["replicas"].as_u64())
            .unwrap_or(1) as usize;
        (replicas > 0 && !is_job(name)).then(|| {
            (
                ComposeService {
                    name: name.clone(),
                    replicas,
                },
                service.clone(),
            )
        })
    });
    Ok(services.collect())
}

/// The JSON that `docker compose config` prints, with each `$$` unescaped.
pub(super) struct ComposeFile(pub(super) Value);

impl ComposeFile {
    /// Resolves the file with `docker compose config`.
    pub(super) fn read(path: &Path) -> Result<Self, Invalid> {
        if let Err(error) = path.metadata() {
            return Err(Invalid::new(
                format!("{} cannot be read: {error}", path.display()),
                "names of files are relative to the experiment",
            ));
        }
        let mut command =
            compose(path).map_err(|why| Invalid::new(why, "see docs.docker.com/compose/install"))?;
        let resolved = run_with_timeout(command.args(["config", "--format", "json"]))
            .map_err(|error| error.to_string())
            .and_then(|printed| {
                if !printed.status.success() {
                    return Err(rejection::describe(&printed.stderr, &directory_of(path)));
                }
                // Compose doubles each `$`, so that it can read its output again.
                let text = String::from_utf8_lossy(&printed.stdout).replace("$$", "$");
                serde_json::from_str(&text).map_err(|error| error.to_string())
            });
        resolved.map(Self).map_err(|why| {
            Invalid::new(
                format!("Compose cannot read {}: {why}", path.display()),
                "`docker compose config` checks it",
            )
        })
    }

    /// The name and definition of each entry in a top-level section, such as `services`.
    pub(super) fn entries_of(&self, section: &str) -> impl Iterator<Item = (&String, &Value)> + use<'_> {
        entries(&self.0[section])
    }

    /// The service that has this `container_name`.
    pub(super) fn service_with_container_name(&self, container: &str) -> Option<&String> {
        let mut services = self.entries_of("services");
        let (name, _) = services.find(|(_, service)| service["container_name"] == container)?;
        Some(name)
    }

    /// The service whose build produces `image`, if there is one.
    pub(super) fn builder_of(&self, image: &str) -> Option<&String> {
        let builder = self.entries_of("services").find(|(name, service)| {
            // Without `image`, Compose names the build `PROJECT-SERVICE`.
            let default_image = format!("{}-{name}", text(&self.0["name"]));
            let built = service["image"].as_str().unwrap_or(&default_image);
            is_built(service) && built.trim_end_matches(":latest") == image.trim_end_matches(":latest")
        });
        builder.map(|(name, _)| name)
    }

    /// The file as Compose reads it.
    pub(super) fn to_escaped_json(&self) -> String {
        self.0.to_string().replace('$', "$$")
    }
}

/// Whether a service has a source to build from. A file that is shipped without its sources runs on its `image`.
pub(super) fn is_built(service: &Value) -> bool {
    let context = Path::new(text(&service["build"]["context"]));
    let lacks_source = context.is_absolute() && !context.exists();
    let falls_back_to_image = lacks_source && service["image"].is_string();
    service["build"].is_object() && !falls_back_to_image
}

/// Whether a service is set up to talk to servers of the host.
pub(super) fn reaches_host(service: &Value) -> bool {
    let settings = service.to_string();
    service["network_mode"] == "host"
        || settings.contains("host-gateway")
        || settings.contains("host.docker.internal")
}

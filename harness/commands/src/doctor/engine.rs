//! Which engine answers to `docker`, and what Tally cannot do on it.

use std::process::Command;

use serde_json::Value;

use super::{Finding, State};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Engine {
    /// Docker Engine as root on this kernel.
    Native,
    /// Docker Desktop, or a daemon on another machine.
    OtherKernel,
    Rootless,
    Snap,
    Podman,
}

impl Engine {
    /// Identifies the engine from `docker info`. Returns none if no daemon answers.
    pub(super) fn detect() -> Option<Self> {
        // The client waits without a limit for a daemon that hangs, so it runs under `timeout`, with 20 seconds.
        let arguments = ["20", "docker", "info", "--format", "{{json .}}"];
        let output = Command::new("timeout").args(arguments).output().ok()?;
        let kernel = rustix::system::uname();
        Self::from_info(
            &serde_json::from_slice(&output.stdout).ok()?,
            &kernel.release().to_string_lossy(),
        )
    }

    fn from_info(info: &Value, our_kernel: &str) -> Option<Self> {
        // From Podman's own client, or from its emulation of Docker's API.
        if info["host"]["buildahVersion"].is_string() || info["BuildahVersion"].is_string() {
            return Some(Self::Podman);
        }

        // Without a daemon, the client prints empty fields.
        let kernel = info["KernelVersion"]
            .as_str()
            .filter(|kernel| !kernel.is_empty())?;
        let data_dir = info["DockerRootDir"].as_str().unwrap_or_default();
        let mut options = info["SecurityOptions"].as_array().into_iter().flatten();

        Some(
            if kernel != our_kernel || info["OperatingSystem"] == "Docker Desktop" {
                Self::OtherKernel
            } else if options.any(|option| option == "name=rootless") {
                Self::Rootless
            } else if data_dir.starts_with("/var/snap/") {
                Self::Snap
            } else {
                Self::Native
            },
        )
    }

    /// What does not work on this engine; none if everything does.
    pub(super) fn limitation(self) -> Option<Finding> {
        let (found, needed_for, fix) = match self {
            Self::Native => return None,
            Self::OtherKernel => (
                "Docker Desktop, or remote",
                "`pause` and `corrupt` with --target kind",
                "use Docker Engine on this machine, or: tally evaluate --target kind --only burst,dependent,scaling",
            ),
            Self::Rootless => (
                "rootless (untested)",
                "kind, and faults in containers",
                "kind needs delegated cgroups; see kind.sigs.k8s.io/docs/user/rootless",
            ),
            Self::Snap => (
                "from snap, with its own /tmp",
                "loading images into kind",
                "set TMPDIR to a directory in your home that is not hidden",
            ),
            Self::Podman => (
                "Podman (not supported)",
                "services in containers, and kind",
                "install Docker Engine",
            ),
        };
        Some(Finding {
            check: "Docker engine",
            state: State::Limited,
            found: found.to_owned(),
            needed_for,
            fix,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Engine;

    #[test]
    fn the_engine_is_recognised_by_its_info() {
        for (key, value, engine) in [
            ("SecurityOptions", json!(["name=apparmor"]), Some(Engine::Native)),
            (
                "SecurityOptions",
                json!(["name=cgroupns", "name=rootless"]),
                Some(Engine::Rootless),
            ),
            (
                "OperatingSystem",
                json!("Docker Desktop"),
                Some(Engine::OtherKernel),
            ),
            ("KernelVersion", json!("5.15"), Some(Engine::OtherKernel)),
            ("KernelVersion", json!(""), None),
            (
                "DockerRootDir",
                json!("/var/snap/docker/common"),
                Some(Engine::Snap),
            ),
            ("host", json!({ "buildahVersion": "1.33" }), Some(Engine::Podman)),
        ] {
            let mut info = json!({ "KernelVersion": "6.1" });
            info[key] = value;
            assert_eq!(Engine::from_info(&info, "6.1"), engine, "{info}");
        }
    }
}

//! Finds all that a Compose file uses outside its project, and decides for each thing whether it is read, replaced or shared.
//!
//! To share a thing is to use the user's original instead of a copy. The user consents to that with `shared` in `[safety]`.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;
use tally_config::{Access, Touch};
use tally_trial::TrialError;

use super::file::{ComposeFile, is_built, reaches_host};
use super::ports::shared_entry;
use super::storage::{Need, Storage};
use crate::json::{items, text};

#[derive(Debug, Default)]
pub(super) struct Survey {
    /// What each trial gets a copy of. None lies within another.
    pub(super) copied: Vec<Storage>,
    /// The storage that is used in place, with the user's consent.
    pub(super) shared: BTreeSet<Storage>,
    /// The shared storage that a service can write to.
    pub(super) written: BTreeSet<Storage>,
    /// The user's containers whose volumes a service can write to through `volumes_from`.
    pub(super) volume_lenders: Vec<String>,
    /// The keys of the external networks that the trial joins, with the user's consent.
    pub(super) joined_networks: BTreeSet<String>,
    /// Every resource that the trial reads, copies, shares or creates, as it is listed for the user.
    pub(super) touches: Vec<Touch>,
}

impl Survey {
    /// `shared` is that of `[safety]`, with paths relative to `folder`.
    pub(super) fn of(file: &ComposeFile, shared: &[String], folder: &Path) -> Result<Self, TrialError> {
        let mut surveyor = Surveyor {
            file,
            shared,
            folder,
            unused_consents: shared.iter().collect(),
            refused: Vec::new(),
            survey: Self::default(),
        };
        for (name, service) in file.entries_of("services") {
            for mount in items(&service["volumes"]) {
                surveyor.survey_mount(name, mount);
            }
            surveyor.survey_other_containers(name, service);
            surveyor.survey_host(name, service);
        }
        for (key, network) in file.entries_of("networks") {
            surveyor.survey_network(key, network);
        }
        for (_, entry) in file.entries_of("secrets").chain(file.entries_of("configs")) {
            if let Some(path) = entry["file"].as_str() {
                surveyor.record_touch(Access::Read, path, "a file of `secrets` or `configs`");
            }
        }
        surveyor.record_touch(
            Access::Create,
            "a Compose project for each trial",
            "its containers, networks and volumes are removed afterwards",
        );
        surveyor.finish()
    }

    /// Whether Docker's socket is shared with a service.
    pub(super) fn controls_docker(&self) -> bool {
        let mut shared = self.touches.iter().filter(|touch| touch.access == Access::Share);
        shared.any(|touch| touch.object.ends_with("docker.sock"))
    }
}

struct Surveyor<'a> {
    file: &'a ComposeFile,
    shared: &'a [String],
    folder: &'a Path,
    /// The entries of `shared` that have matched nothing so far.
    unused_consents: BTreeSet<&'a String>,
    /// The name of each thing that needs consent and is not in `shared`, with how the file uses it.
    refused: Vec<(String, String)>,
    survey: Survey,
}

impl Surveyor<'_> {
    fn record_touch(&mut self, access: Access, object: &str, detail: &str) {
        self.survey.touches.push(Touch::new(access, object, detail));
    }

    /// Whether `shared` has this name or resolved path. Matching entries are marked as used.
    fn use_consent(&mut self, name: &str) -> bool {
        let mut is_found = false;
        for entry in self.shared {
            let path = Path::new(".").join(self.folder).join(entry);
            if entry == name || Storage::of_path(&path).to_string() == name {
                self.unused_consents.remove(entry);
                is_found = true;
            }
        }
        is_found
    }

    fn require_consent(&mut self, name: &str, usage: String) {
        if self.use_consent(name) {
            self.record_touch(Access::Share, name, &usage);
        } else {
            self.refused.push((name.to_owned(), usage));
        }
    }

    fn survey_mount(&mut self, service: &str, mount: &Value) {
        let Some(storage) = Storage::of_mount(mount, self.file) else {
            return;
        };
        // Docker relabels the files for SELinux, even those of a read-only mount.
        let is_written = mount["read_only"] != true || mount["bind"]["selinux"].is_string();
        let name = storage.to_string();
        let usage = format!("mounted by `{service}`");

        if self.use_consent(&name) || self.use_consent(text(&mount["source"])) {
            self.record_touch(Access::Share, &name, &usage);
            if is_written && storage.holds_data() {
                self.survey.written.insert(storage.clone());
            }
            self.survey.shared.insert(storage);
            return;
        }

        match storage.isolation_need(is_written) {
            Need::Nothing => self.record_touch(Access::Read, &name, &usage),
            Need::Copy => {
                self.record_touch(Access::Copy, &name, &format!("`{service}` mounts a copy"));
                self.survey.copied.push(storage);
            }
            Need::Consent(what) => self.refused.push((name, format!("{what}, {usage}"))),
        }
    }

    /// Accepts `name` if it is the `container_name` of a service, and returns whether it is. The trial has its own such
    /// container and needs no consent, but an entry in `shared` is no error, so it is marked as used.
    fn accept_own_container(&mut self, name: &str) -> bool {
        let is_own = self.file.service_with_container_name(name).is_some();
        if is_own {
            self.unused_consents.retain(|entry| *entry != name);
        }
        is_own
    }

    fn survey_other_containers(&mut self, name: &str, service: &Value) {
        for key in ["network_mode", "pid", "ipc"] {
            if let Some(other) = text(&service[key]).strip_prefix("container:")
                && !self.accept_own_container(other)
            {
                self.require_consent(other, format!("a container in `{key}` of `{name}`"));
            }
        }

        for link in items(&service["external_links"]) {
            let other = text(link).split(':').next().unwrap_or_default();
            if !self.accept_own_container(other) {
                self.require_consent(other, format!("a container in `external_links` of `{name}`"));
            }
        }

        for source in
            items(&service["volumes_from"]).filter_map(|source| text(source).strip_prefix("container:"))
        {
            let (other, mode) = source.split_once(':').unwrap_or((source, "rw"));
            if self.accept_own_container(other) {
                continue;
            }
            let usage = format!("a container in `volumes_from` of `{name}`");
            if mode == "ro" {
                self.record_touch(Access::Read, other, &usage);
            } else {
                self.require_consent(other, usage);
                self.survey.volume_lenders.push(other.to_owned());
            }
        }
    }

    /// Records what a service uses of the host: devices, namespaces, ports, and its build context or image.
    fn survey_host(&mut self, name: &str, service: &Value) {
        for device in items(&service["devices"]) {
            // Older versions of Compose print `SOURCE:TARGET`.
            let source = device["source"].as_str().or(text(device).split(':').next());
            let device = Storage::of_path(Path::new(source.unwrap_or_default()));
            let usage = format!("a device of `{name}`");
            // Only a device that needs consent even for reading, such as a disk, must be in `shared`.
            match device.isolation_need(false) {
                Need::Consent(_) => self.require_consent(&device.to_string(), usage),
                _ => self.record_touch(Access::Share, &device.to_string(), &usage),
            }
        }
        if service["use_api_socket"] == true {
            let socket = Storage::of_path(Path::new("/var/run/docker.sock"));
            self.require_consent(&socket.to_string(), format!("`use_api_socket` of `{name}`"));
        }
        if service["provider"].is_object() {
            self.require_consent(
                name,
                "a service that its `provider` creates outside Docker".to_owned(),
            );
        }

        if service["privileged"] == true || service["pid"] == "host" || service["ipc"] == "host" {
            self.record_touch(
                Access::Share,
                "this machine",
                &format!("`{name}` is privileged, or in its namespaces"),
            );
        }
        if reaches_host(service) {
            self.record_touch(
                Access::Share,
                "this machine's network",
                &format!("`{name}` can reach its servers"),
            );
        }
        if service["network_mode"] == "bridge" {
            self.record_touch(
                Access::Share,
                "Docker's default bridge",
                &format!("joined by `{name}`"),
            );
        }
        for port in items(&service["ports"]) {
            let object = match text(&port["published"]) {
                "" | "0" => "a free port".to_owned(),
                _ => shared_entry(port),
            };
            let access = if self.use_consent(&object) {
                Access::Share
            } else {
                Access::Create
            };
            self.record_touch(access, &object, &format!("published by `{name}`"));
        }

        if is_built(service) {
            // The URL of a repository may have a login.
            let context = text(&service["build"]["context"]);
            let context = match context.split_once('@') {
                Some((_, after_login)) if context.contains("://") => after_login,
                _ => context,
            };
            self.record_touch(
                Access::Read,
                context,
                &format!("`{name}` is built from it; Docker's build cache stays"),
            );
        } else if let Some(image) = service["image"].as_str()
            && service["pull_policy"] != "never"
            && self.file.builder_of(image).is_none()
        {
            self.record_touch(
                Access::Create,
                &format!("image {image}"),
                "pulled if necessary; it stays",
            );
        }
    }

    fn survey_network(&mut self, key: &str, network: &Value) {
        if matches!(text(&network["driver"]), "macvlan" | "ipvlan") {
            self.require_consent(key, "a network on an interface of this machine".to_owned());
        }
        if network["external"] != true {
            return;
        }

        let name = network["name"].as_str().unwrap_or(key);
        let has_fixed_address = self.file.entries_of("services").any(|(_, service)| {
            let member = &service["networks"][key];
            member["ipv4_address"].is_string() || member["ipv6_address"].is_string()
        });
        if self.use_consent(name) || self.use_consent(key) {
            self.record_touch(Access::Share, name, "an external network, with all that is on it");
            self.survey.joined_networks.insert(key.to_owned());
        } else if has_fixed_address {
            self.require_consent(name, "an external network with fixed addresses".to_owned());
        } else {
            self.record_touch(
                Access::Copy,
                name,
                "an external network; an empty one takes its place",
            );
        }
    }

    fn finish(mut self) -> Result<Survey, TrialError> {
        if !self.refused.is_empty() {
            let uses: Vec<_> = self
                .refused
                .iter()
                .map(|(name, usage)| format!("`{name}` ({usage})"))
                .collect();
            let names: BTreeSet<_> = self.refused.iter().map(|(name, _)| name).collect();
            return Err(TrialError::input(
                format!(
                    "the Compose file uses what Tally cannot copy for a trial: {}",
                    uses.join(", ")
                ),
                format!(
                    "if the trial may use and change it, add `shared = {}` to [safety]",
                    serde_json::json!(names)
                ),
            ));
        }
        if let Some(entry) = self.unused_consents.first() {
            return Err(TrialError::input(
                format!(
                    "`shared` of [safety]: `{}` is nothing that the Compose file could share",
                    entry.escape_debug()
                ),
                "name a mounted path, relative to the experiment; an external volume, network or container; or a published port, as `port 8080`",
            ));
        }

        // A directory sorts right before its contents.
        self.survey.copied.sort();
        self.survey.copied.dedup_by(|inner, outer| outer.contains(inner));
        Ok(self.survey)
    }
}

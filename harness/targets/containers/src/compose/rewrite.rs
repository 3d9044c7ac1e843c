//! The Compose file of one trial: the user's, with containers, volumes, networks and images of its own.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::copy::Copied;
use super::file::{ComposeFile, is_built};
use super::neighbours::mentions;
use super::storage::Storage;
use super::survey::Survey;
use crate::json::{entries, items, remove, text};
use crate::owner::OWNER_LABEL;

/// Rewrites `file` for the trial's `project`: renames its volumes, networks and built images, and points its mounts at
/// the `copies` of the user's storage. `is_internal` says whether an external network has no route out.
pub(super) fn for_trial(
    file: &ComposeFile,
    survey: &Survey,
    project: &str,
    copies: &[Copied],
    is_internal: &dyn Fn(&str) -> bool,
) -> ComposeFile {
    let rewriter = Rewriter {
        file,
        survey,
        project,
        copies,
    };
    let mut rewritten = file.0.clone();
    for (name, service) in file.entries_of("services") {
        rewritten["services"][name] = rewriter.rewrite_service(name, service);
    }
    for (key, volume) in file.entries_of("volumes") {
        rewritten["volumes"][key] = rewriter.rewrite_volume(key, volume);
    }

    for (key, network) in file
        .entries_of("networks")
        .filter(|(key, _)| !survey.joined_networks.contains(*key))
    {
        let rewritten = &mut rewritten["networks"][key];
        if network["external"] == true {
            *rewritten = json!({ "internal": is_internal(text(&network["name"])) });
        }
        if let Some(options) = rewritten.get_mut("driver_opts") {
            // Docker would use the bridge of that name, if there is one.
            remove(options, "com.docker.network.bridge.name");
        }
        rewritten["name"] = json!(format!("{project}_{key}"));
    }
    ComposeFile(rewritten)
}

/// Labels all that Compose will create with its `owner`.
pub(super) fn label(file: &mut ComposeFile, owner: &str) {
    for section in ["services", "networks", "volumes"] {
        let objects = file.0.get_mut(section).and_then(Value::as_object_mut);
        for object in objects.into_iter().flat_map(|objects| objects.values_mut()) {
            if object["external"] != true {
                object["labels"][OWNER_LABEL] = json!(owner);
            }
            if is_built(object) {
                object["build"]["labels"][OWNER_LABEL] = json!(owner);
            }
        }
    }
}

fn push_unique(list: &mut Value, item: String) {
    let mut all: Vec<Value> = items(list).cloned().collect();
    if !all.iter().any(|known| *known == item) {
        all.push(item.into());
    }
    *list = all.into();
}

struct Rewriter<'a> {
    file: &'a ComposeFile,
    survey: &'a Survey,
    project: &'a str,
    copies: &'a [Copied],
}

impl Rewriter<'_> {
    /// The path of the trial's copy of `storage`; `None` if the original is shared or lies in no copied path.
    fn copy_of(&self, storage: &Storage) -> Option<PathBuf> {
        if self.survey.shared.contains(storage) {
            return None;
        }
        self.copies.iter().find_map(|copy| {
            let mut path = copy.path.clone();
            path.extend(path_within(storage, &copy.original)?);
            Some(path)
        })
    }

    fn rewrite_volume(&self, key: &str, volume: &Value) -> Value {
        let mut rewritten = volume.clone();
        let storage = Storage::of_volume(key, volume);
        if volume["external"] != true {
            rewritten["name"] = json!(format!("{}_{key}", self.project));
            if let Some(path) = storage.and_then(|storage| self.copy_of(&storage)) {
                rewritten["driver_opts"]["device"] = json!(path.to_string_lossy());
            }
        } else if let Some(copy) = self
            .copies
            .iter()
            .find(|copy| Some(&copy.original) == storage.as_ref())
        {
            rewritten["name"] = json!(copy.volume);
        }
        rewritten
    }

    fn rewrite_service(&self, name: &str, service: &Value) -> Value {
        let mut rewritten = service.clone();
        rewritten["volumes"] = self.rewrite_mounts(service).into();
        self.replace_name_by_alias(name, &mut rewritten);
        self.refer_to_services(&mut rewritten);

        // Profiles have been applied, but Compose keeps optional dependencies on the services that they left out.
        remove(&mut rewritten, "profiles");
        for (other, _) in entries(&service["depends_on"]) {
            if self.file.0["services"][other].is_null() {
                remove(&mut rewritten["depends_on"], other);
            }
        }

        if is_built(service) {
            rewritten["image"] = self.built_image_tag(name);
            rewritten["pull_policy"] = json!("build");
            // These would overwrite the user's own image tags and exported cache.
            remove(&mut rewritten["build"], "tags");
            remove(&mut rewritten["build"], "cache_to");
        } else if let Some(builder) = self.file.builder_of(text(&service["image"])) {
            // Another service builds this image, under a tag that no registry has.
            rewritten["image"] = self.built_image_tag(builder);
            rewritten["pull_policy"] = json!("never");
        }
        rewritten
    }

    /// Replaces `container_name` by a network alias. Container names are unique in Docker, so the trial cannot reuse
    /// the user's, but other services must still resolve it.
    fn replace_name_by_alias(&self, name: &str, service: &mut Value) {
        let default_name = format!("{}-{name}-1", text(&self.file.0["name"]));
        let alias = match service["container_name"].as_str() {
            Some(fixed) => fixed.to_owned(),
            None if mentions(self.file, &default_name) => default_name,
            None => return,
        };
        let has_explicit_name = service["container_name"].is_string();
        remove(service, "container_name");

        let networks = service.get_mut("networks").and_then(Value::as_object_mut);
        for (key, attachment) in networks.into_iter().flatten() {
            // On a joined network, `neighbours` has checked only that the names in the file are free.
            if has_explicit_name || !self.survey.joined_networks.contains(key) {
                push_unique(&mut attachment["aliases"], alias.clone());
            }
        }
    }

    /// Replaces each reference to a `container_name` of the file by a reference to its service. The name would lead to
    /// the user's container.
    fn refer_to_services(&self, service: &mut Value) {
        // `container:NAME` or `container:NAME:MODE`, as `SERVICE` or `SERVICE:MODE`.
        let as_service = |reference: &Value| {
            let rest = text(reference).strip_prefix("container:")?;
            let container = rest.split(':').next()?;
            let mode_suffix = &rest[container.len()..];
            let service_name = self.file.service_with_container_name(container)?;
            Some(format!("{service_name}{mode_suffix}"))
        };
        for key in ["network_mode", "pid", "ipc"] {
            if let Some(other) = as_service(&service[key]) {
                service[key] = json!(format!("service:{other}"));
            }
        }
        let sources = service.get_mut("volumes_from").and_then(Value::as_array_mut);
        for source in sources.into_iter().flatten() {
            if let Some(other) = as_service(source) {
                *source = json!(other);
            }
        }

        let links: Vec<Value> = items(&service["external_links"]).cloned().collect();
        remove(service, "external_links");
        for link in links.iter().map(text) {
            let (container, alias) = link.split_once(':').unwrap_or((link, link));
            match self.file.service_with_container_name(container) {
                Some(other) => push_unique(&mut service["links"], format!("{other}:{alias}")),
                None => push_unique(&mut service["external_links"], link.to_owned()),
            }
        }
    }

    fn built_image_tag(&self, service: &str) -> Value {
        json!(format!("{}:build-{service}", self.project))
    }

    /// The service's `volumes`, with copied paths replaced by their copies.
    fn rewrite_mounts(&self, service: &Value) -> Vec<Value> {
        let mut mounts: Vec<Value> = items(&service["volumes"]).cloned().collect();
        let mut nested_copies = Vec::new();
        for mount in &mut mounts {
            let Some(storage) = Storage::of_mount(mount, self.file) else {
                continue;
            };
            if let Some(path) = self.copy_of(&storage) {
                if mount["type"] == "bind" {
                    mount["source"] = json!(path.to_string_lossy());
                }
                // Docker chooses the propagation of paths in its own directory.
                if let Some(options) = mount.get_mut("bind") {
                    remove(options, "propagation");
                }
            } else if mount["read_only"] == true {
                nested_copies.extend(self.copies_within(&storage, Path::new(text(&mount["target"]))));
                // Docker fills an empty volume from the image, even for a read-only mount.
                if mount["type"] == "volume" && !self.survey.copied.contains(&storage) {
                    mount["volume"]["nocopy"] = json!(true);
                }
            }
        }

        // The service's own mount wins if both have the same target.
        nested_copies.retain(|added| mounts.iter().all(|mount| mount["target"] != added["target"]));
        mounts.extend(nested_copies);
        mounts
    }

    /// Extra mounts for a service that mounts `outer` read-only at `target`. If it reads `./data` while another service
    /// writes to a copy of `./data/db`, that copy is mounted over `db`, so that the reader sees the writes.
    fn copies_within(&self, outer: &Storage, target: &Path) -> Vec<Value> {
        let mounts = self.copies.iter().filter(|copy| !copy.original.is_missing()).filter_map(|copy| {
            let target = target.join(path_within(&copy.original, outer)?);
            Some(json!({
                "type": "bind", "source": copy.path.to_str()?, "target": target.to_str()?, "read_only": true,
            }))
        });
        mounts.collect()
    }
}

fn path_within<'a>(inner: &'a Storage, outer: &Storage) -> Option<&'a Path> {
    match (inner, outer) {
        (Storage::Path(inner), Storage::Path(outer)) => inner.strip_prefix(outer).ok(),
        _ => None,
    }
}

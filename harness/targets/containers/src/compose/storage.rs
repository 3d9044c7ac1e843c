//! Storage that outlives a trial, whichever form of mount or volume names it.

use std::fmt;
use std::io::ErrorKind;
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::file::ComposeFile;
use crate::json::{entries, text};

/// The live state of the kernel and of Docker, of which a copy means nothing.
const SYSTEM_PATHS: [&str; 4] = ["/proc", "/sys", "/dev", "/var/lib/docker"];

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Storage {
    /// A path of the host, without symbolic links.
    Path(PathBuf),
    /// An external volume.
    Volume(String),
    /// A volume of the file whose options lead elsewhere, as to an NFS server or a disk.
    Remote { key: String, options: String },
}

/// What a mount needs so that the original stays as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    /// The mount cannot change stored data, so the original is used.
    Nothing,
    Copy,
    /// The storage cannot be copied, so the user must list it in `shared`. The text says what kind of storage it is.
    Consent(&'static str),
}

impl Storage {
    /// Resolves the links in as much of `path` as exists.
    pub(super) fn of_path(path: &Path) -> Self {
        let resolved = path.ancestors().find_map(|ancestor| {
            let mut real = ancestor.canonicalize().ok()?;
            real.extend(path.strip_prefix(ancestor).ok()?);
            Some(real)
        });
        Self::Path(resolved.unwrap_or_else(|| path.to_owned()))
    }

    /// The storage behind an entry of a service's `volumes`; `None` if it is removed with the project.
    pub(super) fn of_mount(mount: &Value, file: &ComposeFile) -> Option<Self> {
        let source = mount["source"].as_str()?;
        match text(&mount["type"]) {
            "bind" => Some(Self::of_path(Path::new(source))),
            "volume" => Self::of_volume(source, &file.0["volumes"][source]),
            _ => None,
        }
    }

    /// The storage behind an entry of the file's top-level `volumes`, unless it is removed with the project.
    pub(super) fn of_volume(key: &str, volume: &Value) -> Option<Self> {
        if volume["external"] == true {
            return Some(Self::Volume(volume["name"].as_str().unwrap_or(key).to_owned()));
        }
        Self::of_options(key, &volume["driver_opts"])
    }

    /// The storage that a volume's `driver_opts` point to; `None` for an ordinary volume or a tmpfs.
    pub(super) fn of_options(key: &str, options: &Value) -> Option<Self> {
        // `o` holds the options of mount(8), such as `bind,ro`.
        let mut mount_flags = text(&options["o"]).split(',');
        if mount_flags.any(|flag| matches!(flag.trim(), "bind" | "rbind")) {
            Some(Self::of_path(Path::new(text(&options["device"]))))
        } else if options["type"] == "tmpfs" || entries(options).all(|(name, _)| name == "size") {
            None
        } else {
            Some(Self::Remote {
                key: key.to_owned(),
                options: options.to_string(),
            })
        }
    }

    pub(super) fn contains(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Path(outer), Self::Path(inner)) => inner.starts_with(outer),
            (Self::Remote { options: own, .. }, Self::Remote { options, .. }) => own == options,
            _ => self == other,
        }
    }

    pub(super) fn is_missing(&self) -> bool {
        matches!(self, Self::Path(path) if path.metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound))
    }

    /// Whether it stores data that two writers could corrupt. A socket, for example, does not.
    pub(super) fn holds_data(&self) -> bool {
        match self {
            // A path holds data if a writable mount of it would have to be copied.
            Self::Path(_) => self.isolation_need(true) == Need::Copy,
            Self::Volume(_) | Self::Remote { .. } => true,
        }
    }

    pub(super) fn isolation_need(&self, is_written: bool) -> Need {
        match self {
            // Mounting a missing path would make Docker create it on the host. Docker's socket is the exception:
            // it may exist only on the daemon's machine.
            Self::Path(_) if self.is_missing() && !self.to_string().ends_with("/docker.sock") => Need::Copy,
            Self::Path(path) => need_of_path(path, is_written),
            // Docker fills an empty volume from the image, even for a read-only mount.
            Self::Volume(_) => Need::Copy,
            Self::Remote { .. } if !is_written => Need::Nothing,
            Self::Remote { .. } => Need::Consent("a volume on storage outside Docker"),
        }
    }
}

fn need_of_path(path: &Path, is_written: bool) -> Need {
    let kind = path.metadata().ok().map(|metadata| metadata.file_type());
    let is_channel_or_disk =
        kind.is_some_and(|kind| kind.is_socket() || kind.is_fifo() || kind.is_block_device());
    let is_system = SYSTEM_PATHS
        .iter()
        .any(|system| path.starts_with(system) || Path::new(system).starts_with(path));

    // A read-only mount does not restrict these. Docker's socket may exist only on the daemon's machine.
    if is_channel_or_disk || path.ends_with("docker.sock") || is_socket_directory(path) {
        Need::Consent("a way to a socket or a device")
    } else if !is_written || kind.is_some_and(|kind| kind.is_char_device()) {
        Need::Nothing
    } else if is_system {
        Need::Consent("a part of the running system")
    } else {
        Need::Copy
    }
}

/// Whether it is a directory like `/run/postgresql`, which is mounted for its sockets.
fn is_socket_directory(path: &Path) -> bool {
    let mut entries = path.read_dir().into_iter().flatten().flatten();
    path.starts_with("/run") && entries.any(|entry| entry.file_type().is_ok_and(|kind| kind.is_socket()))
}

impl fmt::Display for Storage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Path(path) => write!(f, "{}", path.display()),
            Self::Volume(name) | Self::Remote { key: name, .. } => f.write_str(name),
        }
    }
}

//! Copies storage into volumes of the trial. `docker cp` does it between two containers that never start, so it needs no tool
//! in an image, and keeps the owners of files that the user cannot read.

use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use tally_cluster::in_parallel;
use tally_core::Context;
use tally_trial::TrialError;

use super::storage::Storage;
use crate::command::{docker, last_lines, output, output_with_input};
use crate::docker::{Docker, PROJECT_LABEL};
use crate::error::EngineError;
use crate::owner::{OWNER, OWNER_LABEL};

/// The largest copy, so that a mounted archive does not fill Docker's disk.
const MAX_BYTES: u64 = 10 << 30;
/// How much is copied between two checks for an interrupt.
const CHUNK_BYTES: u64 = 1 << 20;
/// An empty tar archive is two blocks of zeros.
const EMPTY_ARCHIVE: [u8; 1024] = [0; 1024];

#[derive(Debug)]
pub(super) struct Copied {
    pub(super) original: Storage,
    /// The volume that has the copy.
    pub(super) volume: String,
    /// For the copy of a path, where it is on Docker's machine.
    pub(super) path: PathBuf,
}

/// Copies each of `originals` into a new volume of `project`, in parallel.
pub(super) fn all(
    originals: &[Storage],
    project: &Docker,
    cx: &dyn Context,
) -> Result<Vec<Copied>, TrialError> {
    if originals.is_empty() {
        return Ok(Vec::new());
    }

    let owner = format!("{OWNER_LABEL}={}", *OWNER);
    let copier = Copier {
        project,
        cx,
        empty_image: format!("{}:empty", project.own_project),
        label_flags: [
            format!("--label={PROJECT_LABEL}={}", project.own_project),
            format!("--label={owner}"),
        ],
    };
    output_with_input(
        &mut docker(&[
            "import",
            &format!("--change=LABEL {owner}"),
            "-",
            &copier.empty_image,
        ]),
        EMPTY_ARCHIVE.to_vec(),
    )
    .map_err(TrialError::environment)?;

    let copies = in_parallel(originals.iter().enumerate(), |(index, original)| {
        cx.status(&format!("copying {original}"));
        copier.copy(original, format!("{}-copy-{index}", project.own_project)).map_err(|why| {
            TrialError::Setup(format!(
                "`{original}` cannot be copied for the trial: {why}; mount it read-only, or name it in `shared` of [safety]"
            ))
        })
    });
    copies.into_iter().collect()
}

struct Copier<'a> {
    project: &'a Docker,
    cx: &'a dyn Context,
    empty_image: String,
    label_flags: [String; 2],
}

impl Copier<'_> {
    fn copy(&self, original: &Storage, volume: String) -> Result<Copied, EngineError> {
        let name = original.to_string();
        // The original is mounted at `/data`, and arrives at `/copy/data`. For a volume, that is the root of the new
        // volume. A path may be a single file, so it becomes the entry `data` inside the new volume.
        let (kind, target) = if let Storage::Path(_) = original {
            ("bind", "/copy")
        } else {
            // Mounting a volume that does not exist would create it.
            mountpoint(&name)?;
            ("volume", "/copy/data")
        };
        output(docker(&["volume", "create"]).args(&self.label_flags).arg(&volume))?;

        // The value of `--mount` is a line of CSV.
        let source = name.replace('"', "\"\"");
        match self.create_container(&format!("type={kind},\"source={source}\",target=/data,readonly")) {
            Ok(from) => {
                let to = self.create_container(&format!("type=volume,source={volume},target={target}"))?;
                self.transfer(&from, &to)?;
                output(&mut docker(&["rm", &from, &to]))?;
            }
            // There is nothing to copy. Docker creates the directory in the new volume when a service mounts it.
            Err(_) if original.is_missing() => {}
            Err(why) => return Err(why),
        }

        Ok(Copied {
            original: original.clone(),
            path: mountpoint(&volume)?.join("data"),
            volume,
        })
    }

    /// Creates a container with this mount, and returns its id.
    fn create_container(&self, mount: &str) -> Result<String, EngineError> {
        // Docker requires a command, but the container never starts, so the final `none` is a placeholder.
        let mut create = docker(&["create", "--network=none"]);
        create
            .args(&self.label_flags)
            .args(["--mount", mount, &self.empty_image, "none"]);
        Ok(output(&mut create)?.trim().to_owned())
    }

    /// Pipes `/data` of the container `from` into `/copy` of the container `to`, as a tar archive.
    fn transfer(&self, from: &str, to: &str) -> io::Result<()> {
        let spawn = |source: &str, target: &str| {
            let mut command = docker(&["cp", source, target]);
            command
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped());
            self.project.guard.adopt(&mut command).spawn()
        };
        let mut reader = spawn(&format!("{from}:/data"), "-")?;
        let mut writer = spawn("-", &format!("{to}:/copy"))?;

        let archive = reader.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let input = writer.stdin.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let pumped = pump(archive, input, MAX_BYTES, self.cx);
        let read = reader.wait_with_output()?;
        let written = writer.wait_with_output()?;

        // A broken pipe means that `docker cp` has exited, and its own status and message say more.
        match pumped {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error),
            _ if read.status.success() && written.status.success() => Ok(()),
            _ => Err(io::Error::other(last_lines(
                &[read.stderr, written.stderr].concat(),
            ))),
        }
    }
}

/// Copies a stream to its end. Fails if it exceeds `limit` bytes or the run is cancelled.
pub(super) fn pump(mut from: impl Read, mut to: impl Write, limit: u64, cx: &dyn Context) -> io::Result<()> {
    let mut total = 0;
    while total <= limit {
        if cx.is_cancelled() {
            return Err(io::ErrorKind::Interrupted.into());
        }
        match io::copy(&mut from.by_ref().take(CHUNK_BYTES), &mut to)? {
            0 => return Ok(()),
            length => total += length,
        }
    }
    Err(io::Error::other(format!("it is larger than {} GiB", limit >> 30)))
}

fn mountpoint(volume: &str) -> Result<PathBuf, EngineError> {
    let printed = output(&mut docker(&[
        "volume",
        "inspect",
        "--format={{.Mountpoint}}",
        "--",
        volume,
    ]))?;
    Ok(Path::new(printed.trim()).to_owned())
}

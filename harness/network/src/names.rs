//! Gives a process the host name of its node, and an `/etc/hosts` with all nodes.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;

use rustix::mount::{
    MountFlags, MountPropagationFlags, UnmountFlags, mount, mount_bind, mount_change, unmount,
};
use rustix::thread::UnshareFlags;
use serde::{Deserialize, Serialize};

use crate::layout::Layout;
use crate::namespace::unshare;

/// The names that the processes of one node see.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Names {
    /// The node's host name.
    own: String,
    /// The content of its `/etc/hosts`.
    hosts: String,
}

impl Names {
    /// The host name and the `/etc/hosts` of `node`. A name has one address, because many clients try only the first.
    pub fn of(layout: &Layout, node: usize) -> Self {
        let mut hosts = "127.0.0.1 localhost\n::1 ip6-localhost\n".to_owned();
        for host in &layout.hosts {
            let name = &host.name;
            hosts += &format!("{} {name}\n{} {name}.ipv6\n", host.address, host.ipv6());
        }
        Self {
            own: layout.hosts[node].name.clone(),
            hosts,
        }
    }

    /// Applies them to this process, which must have only one thread and have [entered](crate::enter) its node. This is done for each
    /// command, not once per node, so that it sees the disks that were mounted before it started.
    ///
    /// # Errors
    /// If this process may not mount, or there is no `/etc/hosts`.
    pub fn apply(&self) -> io::Result<()> {
        unshare(UnshareFlags::NEWNS | UnshareFlags::NEWUTS)?;
        rustix::system::sethostname(self.own.as_bytes())?;
        // Keeps the mounts below from propagating to the host.
        mount_change(
            "/",
            MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC,
        )?;
        // The file lives in memory, so nothing has to remove it. Any directory serves as its mount point for a moment.
        let (directory, file) = ("/proc", "/proc/hosts");
        mount("tally", directory, "tmpfs", MountFlags::empty(), None)?;
        fs::write(file, &self.hosts)?;
        fs::set_permissions(file, Permissions::from_mode(0o644))?;
        mount_bind(file, "/etc/hosts")?;
        Ok(unmount(directory, UnmountFlags::DETACH)?)
    }
}

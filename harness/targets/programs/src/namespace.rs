//! A network namespace with only a loopback device, which needs no root.
//!
//! A process with threads cannot enter a user namespace, so Tally stays outside. A helper process holds the namespace and creates
//! sockets in it, which Tally then binds or connects: a socket belongs to the namespace that it was created in. The helper exits when
//! its input closes, however Tally ends, and the kernel removes the namespace with its last process and socket.

use std::fs::File;
use std::io::{self, IoSlice, IoSliceMut, Read as _};
use std::mem::MaybeUninit;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::net::UnixStream;
use std::process::{Child, Stdio};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use rustix::io::retry_on_intr;
use rustix::net::{
    AddressFamily, RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, SocketType, recvmsg, sendmsg, socket, sockopt,
};
use rustix::thread::{UnshareFlags, move_into_link_name_space};
use tally_secrets::Secret;
use tally_supervisor::child;

use crate::message::Assignment;

/// What to do where no namespace can be created.
pub const NAMESPACES_NEED: &str = "allow unprivileged user namespaces (Ubuntu: `sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0`; \
    elsewhere `user.max_user_namespaces` must be above 0; Docker: `--security-opt seccomp=unconfined`), or run as root";

/// Sockets per request to the helper, so that few connections wait for it.
const BATCH: usize = 16;

/// A network namespace, which lasts at least until this is dropped.
#[derive(Debug)]
pub struct Namespace {
    helper: Child,
    channel: UnixStream,
    spare: Mutex<Vec<OwnedFd>>,
}

impl Namespace {
    /// Creates one.
    ///
    /// # Errors
    /// If this user may not create namespaces.
    pub fn create() -> io::Result<Self> {
        let (channel, input) = UnixStream::pair()?;
        let helper = crate::message::helper()
            .stdin(OwnedFd::from(input))
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()?;
        let mut namespace = Self {
            helper,
            channel,
            spare: Mutex::default(),
        };
        child::send(&namespace.channel, &(Assignment::Namespace, Vec::<Secret>::new()))?;
        let created = child::messages::<Result<(), String>>(&mut namespace.helper).next();
        created.ok_or_else(helper_exited)?.map_err(io::Error::other)?;
        Ok(namespace)
    }

    /// The id of a process in it, for [`Sandbox::namespace`](crate::Sandbox::namespace).
    pub fn id(&self) -> u32 {
        self.helper.id()
    }

    /// A new IPv4 TCP socket in it.
    ///
    /// # Errors
    /// If no file descriptor is left, or the helper was killed.
    pub fn socket(&self) -> io::Result<OwnedFd> {
        let mut spare = self.spare.lock().unwrap_or_else(PoisonError::into_inner);
        if spare.is_empty() {
            child::send(&self.channel, &())?;
            let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(BATCH))];
            let mut control = RecvAncillaryBuffer::new(&mut space);
            retry_on_intr(|| {
                recvmsg(
                    &self.channel,
                    &mut [IoSliceMut::new(&mut [0])],
                    &mut control,
                    RecvFlags::CMSG_CLOEXEC,
                )
            })?;
            for message in control.drain() {
                if let RecvAncillaryMessage::ScmRights(sockets) = message {
                    spare.extend(sockets);
                }
            }
        }
        spare
            .pop()
            .ok_or_else(|| io::Error::other("no socket came from the namespace; too many files may be open"))
    }

    /// Checks that a server in it accepts connections on `port`.
    ///
    /// # Errors
    /// Why the connection failed.
    pub fn accepts(&self, port: u16, timeout: Duration) -> io::Result<()> {
        let socket = self.socket()?;
        sockopt::set_socket_timeout(&socket, sockopt::Timeout::Send, Some(timeout))?;
        Ok(rustix::net::connect(
            socket,
            &SocketAddr::from((Ipv4Addr::LOCALHOST, port)),
        )?)
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        let _gone = (self.helper.kill(), self.helper.wait());
    }
}

fn helper_exited() -> io::Error {
    io::Error::other("the process that holds the namespace exited")
}

/// Runs the helper. The process must have only one thread.
pub(crate) fn serve() -> io::Result<()> {
    let created = unshare().and_then(|()| bring_up_loopback());
    child::report(&created.as_ref().map_err(|error| match error.kind() {
        io::ErrorKind::StorageFull => "the limit on namespaces is reached".to_owned(),
        _ => error.to_string(),
    }));
    created?;
    while child::receive::<()>().is_ok() {
        let sockets = (0..BATCH).map(|_| socket(AddressFamily::INET, SocketType::STREAM, None));
        let sockets = sockets.collect::<Result<Vec<_>, _>>()?;
        let borrowed: Vec<_> = sockets.iter().map(OwnedFd::as_fd).collect();
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(BATCH))];
        let mut control = SendAncillaryBuffer::new(&mut space);
        control.push(SendAncillaryMessage::ScmRights(&borrowed));
        sendmsg(
            io::stdin(),
            &[IoSlice::new(&[0])],
            &mut control,
            SendFlags::NOSIGNAL,
        )?;
    }
    Ok(())
}

#[expect(
    deprecated,
    reason = "`unshare` is unsound only for the table of file descriptors"
)]
fn unshare() -> io::Result<()> {
    // Root needs no user namespace, in which it could not switch to other users.
    if rustix::thread::unshare(UnshareFlags::NEWNET).is_ok() {
        return Ok(());
    }
    let (uid, gid) = (
        rustix::process::geteuid().as_raw(),
        rustix::process::getegid().as_raw(),
    );
    rustix::thread::unshare(UnshareFlags::NEWUSER | UnshareFlags::NEWNET)?;
    // The user keeps its id: some servers refuse to run as root.
    std::fs::write("/proc/self/uid_map", format!("{uid} {uid} 1"))?;
    std::fs::write("/proc/self/setgroups", "deny")?;
    std::fs::write("/proc/self/gid_map", format!("{gid} {gid} 1"))
}

/// `ip link set lo up`, as one message of rtnetlink(7).
fn bring_up_loopback() -> io::Result<()> {
    const RTM_NEWLINK: u16 = 16;
    const REQUEST_AND_ACK: u16 = 1 | 4;
    const LOOPBACK_INDEX: u32 = 1;
    const IFF_UP: u32 = 1;
    let mut request = 32_u32.to_ne_bytes().to_vec();
    request.extend([RTM_NEWLINK, REQUEST_AND_ACK].map(u16::to_ne_bytes).concat());
    // Sequence number and sender; then `ifinfomsg`: family and type, index, flags, and the mask of changed flags.
    request.extend(
        [0, 0, 0, LOOPBACK_INDEX, IFF_UP, IFF_UP]
            .map(u32::to_ne_bytes)
            .concat(),
    );
    let netlink = socket(AddressFamily::NETLINK, SocketType::RAW, None)?;
    rustix::net::send(&netlink, &request, SendFlags::empty())?;
    let mut reply = [0; 20];
    File::from(netlink).read_exact(&mut reply)?;
    let [.., a, b, c, d] = reply;
    match i32::from_ne_bytes([a, b, c, d]) {
        0 => Ok(()),
        error => Err(io::Error::from_raw_os_error(-error)),
    }
}

/// Moves this process, which must have only one thread, into the namespaces of the helper `id`.
pub(crate) fn enter(id: u32) -> io::Result<()> {
    let open = |kind| io::Result::Ok((kind, File::open(format!("/proc/{id}/ns/{kind}"))?));
    for (kind, namespace) in [open("user")?, open("net")?] {
        if namespace.metadata()?.ino() != std::fs::metadata(format!("/proc/self/ns/{kind}"))?.ino() {
            move_into_link_name_space(namespace.as_fd(), None)?;
        }
    }
    Ok(())
}

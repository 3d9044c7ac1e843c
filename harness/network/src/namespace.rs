//! The network namespace of one node.
//!
//! A process with threads cannot enter a user namespace, so Tally stays outside. A holder process creates the namespace and sockets in
//! it, which Tally then uses: a socket belongs to the namespace that it was created in. The holder exits when its input closes, however
//! Tally ends, and the kernel removes the namespace with its last process and socket.

use std::fs::File;
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use rustix::io::retry_on_intr;
use rustix::net::{
    AddressFamily, RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, ReturnFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, SocketType, recvmsg, sendmsg, socket,
};
use rustix::thread::{UnshareFlags, move_into_link_name_space};
use serde::{Deserialize, Serialize};
use tally_supervisor::child;

use crate::layout::{Host, Layout};
use crate::setup;

/// What to do where no namespace can be created.
pub const NAMESPACES_NEED: &str = "allow unprivileged user namespaces (Ubuntu: `sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0`; \
    elsewhere `user.max_user_namespaces` must be above 0; Docker: `--security-opt seccomp=unconfined --security-opt systempaths=unconfined`), \
    or run as root";

/// The environment variable that marks a holder.
const HOLDER_VARIABLE: &str = "TALLY_NAMESPACE_HOLDER";
/// Sockets per request to the holder, so that few connections wait for it.
const SOCKETS_PER_REQUEST: usize = 16;

/// A request for sockets.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct SocketKind {
    is_ipv6: bool,
    is_udp: bool,
}

/// A network namespace, which lasts at least until this is dropped.
#[derive(Debug)]
pub struct Namespace {
    holder: Child,
    /// The holder's standard input. Requests go out on it, and sockets come back.
    channel: UnixStream,
    host: Host,
    /// Unused sockets from the holder, indexed by `[is_ipv6][is_udp]`.
    spare: Mutex<[[Vec<OwnedFd>; 2]; 2]>,
}

impl Namespace {
    /// Starts its holder, which is this executable. [`wait_until_ready`](Self::until_ready) must follow.
    pub(crate) fn start(layout: &Layout, node: usize) -> io::Result<Self> {
        let (channel, input) = UnixStream::pair()?;
        let holder = Command::new("/proc/self/exe")
            .arg0("tally")
            .args(["serve", "keeper"])
            .env(HOLDER_VARIABLE, "1")
            // Ctrl-C must reach only Tally, which still needs the network to stop the nodes.
            .process_group(0)
            .stdin(OwnedFd::from(input))
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()?;
        let namespace = Self {
            holder,
            channel,
            host: layout.hosts[node].clone(),
            spare: Mutex::default(),
        };
        child::send(&namespace.channel, &(layout, node))?;
        Ok(namespace)
    }

    /// Returns the sockets of [`setup::configure`].
    pub(crate) fn wait_until_ready(&mut self) -> io::Result<Vec<OwnedFd>> {
        let created = child::messages::<Result<(), String>>(&mut self.holder).next();
        let exited = || Err("the process that holds the namespace exited".to_owned());
        created.unwrap_or_else(exited).map_err(io::Error::other)?;
        self.receive_sockets()
    }

    /// The id of a process in it, for [`enter`].
    pub fn id(&self) -> u32 {
        self.holder.id()
    }

    /// Where a server of this node may listen on `port`, the likeliest first. Use them only with sockets of a namespace.
    pub fn addresses(&self, port: u16) -> [SocketAddr; 4] {
        let all: [IpAddr; 4] = [
            Ipv4Addr::LOCALHOST.into(),
            self.host.address.into(),
            Ipv6Addr::LOCALHOST.into(),
            self.host.ipv6().into(),
        ];
        all.map(|address| SocketAddr::new(address, port))
    }

    /// A new TCP socket in it, of the family of `address`.
    ///
    /// # Errors
    /// If no file descriptor is left, the kernel lacks that family, or the holder was killed.
    pub fn tcp_socket(&self, address: SocketAddr) -> io::Result<OwnedFd> {
        self.socket(SocketKind {
            is_ipv6: address.is_ipv6(),
            is_udp: false,
        })
    }

    /// A new UDP socket in it, of the family of `address`.
    ///
    /// # Errors
    /// Those of [`tcp_socket`](Self::tcp_socket).
    pub fn udp_socket(&self, address: SocketAddr) -> io::Result<OwnedFd> {
        self.socket(SocketKind {
            is_ipv6: address.is_ipv6(),
            is_udp: true,
        })
    }

    /// Connects from this node to `address`.
    ///
    /// # Errors
    /// Why the connection failed.
    pub fn connect(&self, address: SocketAddr, timeout: Duration) -> io::Result<TcpStream> {
        let socket = socket2::Socket::from(self.tcp_socket(address)?);
        socket.connect_timeout(&address.into(), timeout)?;
        Ok(socket.into())
    }

    /// Checks that a server in it accepts connections on `port`, at any of its addresses.
    ///
    /// # Errors
    /// Why the connection to 127.0.0.1 failed.
    pub fn check_listening(&self, port: u16, timeout: Duration) -> io::Result<()> {
        let [first, others @ ..] = self.addresses(port);
        let connect = |address| self.connect(address, timeout).map(drop);
        connect(first).or_else(|error| {
            others
                .into_iter()
                .find_map(|other| connect(other).ok())
                .ok_or(error)
        })
    }

    fn socket(&self, kind: SocketKind) -> io::Result<OwnedFd> {
        let mut spare = self.spare.lock().unwrap_or_else(PoisonError::into_inner);
        let spare = &mut spare[usize::from(kind.is_ipv6)][usize::from(kind.is_udp)];
        if spare.is_empty() {
            child::send(&self.channel, &kind)?;
            *spare = self.receive_sockets()?;
        }
        spare
            .pop()
            .ok_or_else(|| io::Error::other("no socket came from the namespace"))
    }

    fn receive_sockets(&self) -> io::Result<Vec<OwnedFd>> {
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(SOCKETS_PER_REQUEST))];
        let mut control = RecvAncillaryBuffer::new(&mut space);
        let received = retry_on_intr(|| {
            recvmsg(
                &self.channel,
                &mut [IoSliceMut::new(&mut [0])],
                &mut control,
                RecvFlags::CMSG_CLOEXEC,
            )
        })?;
        let mut all = Vec::new();
        for message in control.drain() {
            if let RecvAncillaryMessage::ScmRights(sockets) = message {
                all.extend(sockets);
            }
        }
        // The kernel truncates the message if this process has no file descriptors left.
        if received.flags.contains(ReturnFlags::CTRUNC) {
            return Err(rustix::io::Errno::MFILE.into());
        }
        Ok(all)
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        // These fail only if the holder is already gone.
        let _ = self.holder.kill();
        let _ = self.holder.wait();
    }
}

/// Whether this process was started to hold a namespace. It must then call [`serve`].
pub fn is_holder() -> bool {
    std::env::var_os(HOLDER_VARIABLE).is_some()
}

/// Holds a namespace until standard input closes. The process must have only one thread.
///
/// # Errors
/// If the namespace cannot be set up.
pub fn serve() -> io::Result<()> {
    let (layout, node): (Layout, usize) = child::receive()?;
    let created = create().and_then(|()| setup::configure(&layout, node));
    child::report(&created.as_ref().map(|_| ()).map_err(|error| match error.kind() {
        // `unshare` reports this limit as `ENOSPC`.
        io::ErrorKind::StorageFull => "the limit on namespaces is reached".to_owned(),
        _ => error.to_string(),
    }));
    send_sockets(&created?)?;
    while let Ok(SocketKind { is_ipv6, is_udp }) = child::receive() {
        let family = if is_ipv6 {
            AddressFamily::INET6
        } else {
            AddressFamily::INET
        };
        let kind = if is_udp {
            SocketType::DGRAM
        } else {
            SocketType::STREAM
        };
        let sockets: Vec<_> = (0..SOCKETS_PER_REQUEST)
            .map_while(|_| socket(family, kind, None).ok())
            .collect();
        send_sockets(&sockets)?;
    }
    Ok(())
}

/// Sends `sockets` to Tally over standard input, which is a Unix socket.
fn send_sockets(sockets: &[OwnedFd]) -> io::Result<()> {
    let borrowed: Vec<_> = sockets.iter().map(OwnedFd::as_fd).collect();
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(SOCKETS_PER_REQUEST))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&borrowed));
    // File descriptors can only be sent along with at least one byte of data.
    sendmsg(
        io::stdin(),
        &[IoSlice::new(&[0])],
        &mut control,
        SendFlags::NOSIGNAL,
    )?;
    Ok(())
}

#[expect(
    deprecated,
    reason = "`unshare` is unsound only for the table of file descriptors"
)]
pub(crate) fn unshare(namespaces: UnshareFlags) -> io::Result<()> {
    Ok(rustix::thread::unshare(namespaces)?)
}

fn create() -> io::Result<()> {
    // Root needs no user namespace, in which it could not switch to other users.
    if unshare(UnshareFlags::NEWNET).is_ok() {
        return Ok(());
    }
    let (uid, gid) = (
        rustix::process::geteuid().as_raw(),
        rustix::process::getegid().as_raw(),
    );
    unshare(UnshareFlags::NEWUSER | UnshareFlags::NEWNET)?;
    // The user keeps its id: some servers refuse to run as root.
    std::fs::write("/proc/self/uid_map", format!("{uid} {uid} 1"))?;
    // Without privileges, `gid_map` can be written only after this.
    std::fs::write("/proc/self/setgroups", "deny")?;
    std::fs::write("/proc/self/gid_map", format!("{gid} {gid} 1"))
}

/// Moves this process, which must have only one thread, into the namespace with this [id](Namespace::id).
///
/// # Errors
/// If its holder is gone.
pub fn enter(id: u32) -> io::Result<()> {
    let open = |kind| io::Result::Ok((kind, File::open(format!("/proc/{id}/ns/{kind}"))?));
    for (kind, namespace) in [open("user")?, open("net")?] {
        // The kernel refuses to enter the user namespace that a process is already in.
        let current = format!("/proc/self/ns/{kind}");
        let is_inside = namespace.metadata()?.ino() == std::fs::metadata(current)?.ino();
        if !is_inside {
            move_into_link_name_space(namespace.as_fd(), None)?;
        }
    }
    Ok(())
}

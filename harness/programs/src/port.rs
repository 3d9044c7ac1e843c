//! Reserves a port, so that no other process takes it before the program starts.

use std::collections::VecDeque;
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr as UnixAddr, UnixDatagram};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, socket_with};

/// How long the loopback may take to refuse a connection.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(1);
/// Below the ports that Linux assigns by itself (32768 and up by default) and the node ports of Kubernetes (30000 and up).
const PORTS: Range<u16> = 20_000..30_000;
/// How many reservations a process keeps. Older ones belong to programs that have long bound their port.
const MAX_RESERVATIONS: usize = 256;

/// The locks on the ports that this process reserved.
static LOCKS: Mutex<VecDeque<UnixDatagram>> = Mutex::new(VecDeque::new());

/// Reserves a loopback port for a server that is about to start.
///
/// No socket stays on the port, so the server needs no `SO_REUSEADDR`. Instead the port is one that the kernel does not assign, and
/// other Tally processes are kept off it by an abstract Unix socket named after it, which vanishes with this process. Only odd
/// ports are taken: if the kernel's range was widened, it gives even ones to connections first.
///
/// # Errors
/// Returns an I/O error, for example if no port is free.
pub fn reserve_port() -> io::Result<u16> {
    let count = PORTS.end - PORTS.start;
    let random_offset = (RandomState::new().hash_one(()) % u64::from(count)) as u16;
    let candidates = (0..count).map(|step| PORTS.start + (random_offset + step) % count);
    for port in candidates.filter(|port| port % 2 == 1) {
        let name = UnixAddr::from_abstract_name(format!("tally-port-{port}"))?;
        let lock = match UnixDatagram::bind_addr(&name) {
            Ok(lock) => lock,
            Err(error) if error.kind() == ErrorKind::AddrInUse => continue,
            Err(error) => return Err(error),
        };

        let wildcards = [Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()];
        let is_taken = |ip| bind_exclusively(SocketAddr::new(ip, port)) == Err(Errno::ADDRINUSE);
        if wildcards.into_iter().any(is_taken) {
            continue;
        }

        let mut locks = LOCKS.lock().unwrap_or_else(PoisonError::into_inner);
        if locks.len() == MAX_RESERVATIONS {
            locks.pop_front();
        }
        locks.push_back(lock);
        return Ok(port);
    }
    Err(io::Error::new(
        ErrorKind::AddrNotAvailable,
        format!("all odd ports from {} to {} are in use", PORTS.start, PORTS.end),
    ))
}

/// Binds `address` without `SO_REUSEADDR`, which the standard library would set, and releases it again.
fn bind_exclusively(address: SocketAddr) -> Result<(), Errno> {
    let family = if address.is_ipv4() {
        AddressFamily::INET
    } else {
        AddressFamily::INET6
    };
    bind(
        socket_with(family, SocketType::STREAM, SocketFlags::CLOEXEC, None)?,
        &address,
    )
}

/// Whether something listens on `port`.
pub(crate) fn is_open(port: u16) -> bool {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    match TcpStream::connect_timeout(&address, REFUSAL_TIMEOUT) {
        // A client that was assigned this very port has only connected to itself.
        Ok(stream) => stream.local_addr().ok() != Some(address),
        // A closed port refuses at once. A timeout means a listener whose backlog is full.
        Err(error) => error.kind() == ErrorKind::TimedOut,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn reserved_ports_differ_and_need_no_reuseaddr() {
        let ports: BTreeSet<u16> = (0..MAX_RESERVATIONS).map(|_| reserve_port().unwrap()).collect();
        assert_eq!(ports.len(), MAX_RESERVATIONS);
        for port in ports {
            assert_eq!(bind_exclusively((Ipv4Addr::LOCALHOST, port).into()), Ok(()));
        }
    }
}

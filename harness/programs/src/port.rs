//! Reserves a port, so that nobody else gets it before the program that it is for.

use std::io::{self, ErrorKind, Read};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

/// How long the loopback may take to refuse a connection.
const REFUSE: Duration = Duration::from_secs(1);
/// Maximum attempts to get a port; half of the ports offered are odd.
const DRAWS: usize = 64;

/// Reserves a loopback port for a server that is about to start. The reservation lasts a minute, and another minute after each
/// exit of the server.
///
/// One connection over it is opened and closed on the server's side first. What remains of it (TIME_WAIT) keeps the kernel from
/// handing the port out, but not a server from binding it that sets `SO_REUSEADDR`, as nearly all do. Only odd ports are taken: the
/// kernel gives even ones to connections first, and a client that is given the port it connects to talks to itself.
///
/// # Errors
/// The operating system's, for example if no port is free.
pub fn reserve_port() -> io::Result<u16> {
    let mut passed = Vec::new();
    for _ in 0..DRAWS {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let address = listener.local_addr()?;
        if address.port() % 2 == 0 {
            // Held until the end, so that it is not drawn again.
            passed.push(listener);
            continue;
        }
        let mut client = TcpStream::connect(address)?;
        let (server, _) = listener.accept()?;
        drop(server);
        // End of stream, so the server's side closed first.
        client.read_to_end(&mut Vec::new())?;
        return Ok(address.port());
    }
    Err(io::Error::new(
        ErrorKind::AddrNotAvailable,
        "no odd port is free on the loopback",
    ))
}

/// Whether something listens on `port`. A client that was assigned that same port has only connected to itself.
pub(crate) fn is_open(port: u16) -> bool {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    match TcpStream::connect_timeout(&address, REFUSE) {
        Ok(stream) => stream.local_addr().ok() != Some(address),
        Err(error) => error.kind() == ErrorKind::TimedOut,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Nobody is given a reserved port by chance, and a server can bind it, and bind it again after it served.
    #[test]
    fn a_reserved_port_waits_for_its_server() {
        let port = reserve_port().unwrap();
        assert_eq!(port % 2, 1);
        let others: Vec<TcpListener> = (0..2_000)
            .map(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap())
            .collect();
        assert!(
            others
                .iter()
                .all(|other| other.local_addr().unwrap().port() != port)
        );
        for _ in 0..2 {
            let server = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
            let _client = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
            drop(server.accept().unwrap());
        }
    }
}

//! Reads and writes the bytes of a connection, with TLS where it is used.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::TcpStream;

use rustls::{ClientConnection, Error};

/// Room for everything that one read of the socket and one unfinished record before it can hold.
pub(crate) const PLAIN: usize = 96 * 1024;

/// Hands `bytes` from `written` on to the kernel, encrypted where the connection is secure, until all is done or it takes no more.
pub(crate) fn write(
    stream: &mut TcpStream,
    secure: Option<&mut ClientConnection>,
    bytes: &[u8],
    written: &mut usize,
) -> io::Result<()> {
    if let Some(secure) = secure {
        return encrypt(stream, secure, bytes, written);
    }
    while *written < bytes.len() {
        match stream.write(&bytes[*written..]) {
            Ok(count) => *written += count,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

fn encrypt(
    stream: &mut TcpStream,
    secure: &mut ClientConnection,
    bytes: &[u8],
    written: &mut usize,
) -> io::Result<()> {
    let (before, mut taken) = (*written, 0);
    loop {
        if *written < bytes.len() {
            *written += secure.writer().write(&bytes[*written..])?;
        } else if !secure.wants_write() {
            return Ok(());
        }
        while secure.wants_write() {
            match secure.write_tls(stream) {
                Ok(count) => taken += count,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => {
                    if before == 0 && taken == 0 && error.kind() != ErrorKind::WouldBlock {
                        // Nothing has left this machine.
                        *written = 0;
                    }
                    return Err(error);
                }
            }
        }
    }
}

/// Decrypts `received` into `plain`, which holds [`PLAIN`] bytes. Returns the number of plain bytes, and whether the server
/// closed the TLS session.
pub(crate) fn read(
    secure: &mut ClientConnection,
    mut received: &[u8],
    plain: &mut [u8],
) -> Result<(usize, bool), Error> {
    let mut count = 0;
    loop {
        if !received.is_empty() {
            // Reading from memory fails only when plain text waits, and none does here.
            let _ = secure.read_tls(&mut received);
        }
        let state = secure.process_new_packets()?;
        while let Ok(more) = secure.reader().read(&mut plain[count..]) {
            if more == 0 {
                break;
            }
            count += more;
        }
        if received.is_empty() {
            return Ok((count, state.peer_has_closed()));
        }
    }
}

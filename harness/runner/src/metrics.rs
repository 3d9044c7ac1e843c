//! `--metrics`: serves the figures of the running trial to Prometheus.

mod exposition;

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tally_trial::Figures;

/// How many scrapes are served at once, so that a silent client does not hold up the others.
const THREADS: usize = 4;
const IO_TIMEOUT: Duration = Duration::from_secs(2);
const ACCEPT_RETRY_DELAY: Duration = Duration::from_secs(2);
/// A request has to arrive in this many reads.
const MAX_READS: usize = 8;

/// Serves the latest figures until this process ends.
#[derive(Clone, Debug)]
pub struct Exporter {
    /// Where it listens.
    pub address: SocketAddr,
    latest: Arc<Mutex<Option<Figures>>>,
}

impl Exporter {
    /// Starts the server.
    ///
    /// # Errors
    /// If it cannot listen at `address`.
    pub fn listen(address: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind(address)?;
        let exporter = Self {
            address: listener.local_addr()?,
            latest: Arc::default(),
        };

        for _ in 0..THREADS {
            let listener = listener.try_clone()?;
            let exporter = exporter.clone();
            std::thread::Builder::new().spawn(move || exporter.serve(&listener))?;
        }
        Ok(exporter)
    }

    pub(crate) fn publish(&self, figures: Figures) {
        *self.latest.lock().unwrap_or_else(PoisonError::into_inner) = Some(figures);
    }

    fn serve(&self, listener: &TcpListener) {
        for stream in listener.incoming() {
            match stream {
                // A scraper that has gone away tries again.
                Ok(stream) => drop(self.respond(stream)),
                // The load may have used up the file descriptors.
                Err(_) => std::thread::sleep(ACCEPT_RETRY_DELAY),
            }
        }
    }

    fn respond(&self, mut stream: TcpStream) -> io::Result<()> {
        stream.set_read_timeout(Some(IO_TIMEOUT))?;
        stream.set_write_timeout(Some(IO_TIMEOUT))?;
        let request = read_head(&mut stream)?;

        let (status, body) = if request.starts_with(b"GET /metrics ") || request.starts_with(b"GET /metrics?")
        {
            let figures = self.latest.lock().unwrap_or_else(PoisonError::into_inner).clone();
            ("200 OK", figures.as_ref().map_or_default(exposition::render))
        } else {
            ("404 Not Found", "try GET /metrics\n".to_owned())
        };

        let headers = "Content-Type: text/plain; version=0.0.4; charset=utf-8\r\nConnection: close";
        let response = format!(
            "HTTP/1.1 {status}\r\n{headers}\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(response.as_bytes())
    }
}

/// Reads the request line and the headers.
fn read_head(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    let mut buffer = [0; 4_096];
    for _ in 0..MAX_READS {
        let count = stream.read(&mut buffer)?;
        head.extend_from_slice(&buffer[..count]);
        if head.ends_with(b"\r\n\r\n") {
            return Ok(head);
        }
    }
    Err(io::ErrorKind::InvalidData.into())
}

//! A loopback HTTP server that records its requests, and whose responses a test chooses.

use std::cell::RefCell;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

/// Its requests: first line, headers and body as they arrived.
type Requests = Arc<Mutex<Vec<Vec<u8>>>>;

/// In place of a response: closes the connection.
pub(crate) const HANG_UP: &[u8] = b"hang up";

/// Ends a server's listening when it is dropped.
struct Listening(Arc<TcpListener>);

impl Drop for Listening {
    fn drop(&mut self) {
        // This makes the blocked `accept` fail.
        _ = rustix::net::shutdown(&*self.0, rustix::net::Shutdown::Both);
    }
}

thread_local! {
    /// The servers of the test on this thread. Those of all tests together would exceed the limit on open files.
    static SERVERS: RefCell<Vec<Listening>> = RefCell::default();
}

/// A listening server; it lives as long as the thread that started it.
pub(crate) struct MockServer {
    pub(crate) address: SocketAddr,
    requests: Requests,
}

impl MockServer {
    /// Listens on `address`; `respond` returns the whole response to a request.
    pub(crate) fn on(address: &str, respond: impl Fn(&str) -> Vec<u8> + Send + Sync + 'static) -> Self {
        let listener = Arc::new(TcpListener::bind(address).unwrap());
        SERVERS.with_borrow_mut(|servers| servers.push(Listening(Arc::clone(&listener))));
        let address = listener.local_addr().unwrap();
        let (respond, requests) = (Arc::new(respond), Requests::default());
        let log = Arc::clone(&requests);
        std::thread::spawn(move || {
            let is_shut_down = |error: &std::io::Error| error.kind() == std::io::ErrorKind::InvalidInput;
            let incoming = listener
                .incoming()
                .take_while(|stream| !stream.as_ref().is_err_and(is_shut_down));
            for stream in incoming.flatten() {
                let (respond, log) = (Arc::clone(&respond), Arc::clone(&log));
                std::thread::spawn(move || serve(stream, &*respond, &log));
            }
        });
        Self { address, requests }
    }

    /// Requests so far, in their order.
    pub(crate) fn requests(&self) -> Vec<String> {
        let text = |request: &Vec<u8>| String::from_utf8_lossy(request).into_owned();
        self.received().iter().map(text).collect()
    }

    /// The same as bytes.
    pub(crate) fn received(&self) -> Vec<Vec<u8>> {
        self.requests.lock().unwrap().clone()
    }
}

/// A response with these headers, each ended by a line break, and this body.
pub(crate) fn response(status: &str, headers: &str, body: &[u8]) -> Vec<u8> {
    let head = format!(
        "HTTP/1.1 {status}\r\n{headers}Content-Length: {}\r\n\r\n",
        body.len()
    );
    [head.as_bytes(), body].concat()
}

fn serve(mut stream: TcpStream, respond: &dyn Fn(&str) -> Vec<u8>, log: &Mutex<Vec<Vec<u8>>>) {
    let mut received = Vec::new();
    let mut chunk = [0; 4096];
    loop {
        while let Some(length) = request_length(&received) {
            let request = String::from_utf8_lossy(&received[..length]).into_owned();
            log.lock().unwrap().push(received.drain(..length).collect());
            let reply = respond(&request);
            if reply == HANG_UP || stream.write_all(&reply).is_err() {
                return;
            }
        }
        match stream.read(&mut chunk) {
            Ok(0) | Err(_) => return,
            Ok(count) => received.extend_from_slice(&chunk[..count]),
        }
    }
}

/// Length of the first request, if all of it is here.
fn request_length(bytes: &[u8]) -> Option<usize> {
    let head = bytes.windows(4).position(|window| window == b"\r\n\r\n")? + 4;
    let text = String::from_utf8_lossy(&bytes[..head]).to_ascii_lowercase();
    let length = text.lines().find_map(|line| line.strip_prefix("content-length:"));
    let body: usize = length.map_or(0, |length| length.trim().parse().unwrap());
    (bytes.len() >= head + body).then_some(head + body)
}

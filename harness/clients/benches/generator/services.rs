//! Requests per CPU-second of the client against nginx, beside the usual generators: plain, over TLS, and over HTTP/2.
//!
//! Ours is charged with all it does in that time: preparing requests, sending, recording, and handing every response to a thread
//! that looks at its status and body. The peers only count responses.

use std::fmt::Write as _;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::sync_channel;
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};
use tally_clients::{
    CodecFactory, Control, Endpoint, Options, RequestList, RetryPolicy, Spin, Tls, TlsFiles, run,
};

const CONNECTIONS: usize = 16;
const BODY: &str = "{\"answer\":42}";

/// A protocol variant; its index selects nginx's port.
struct Variant {
    name: &'static str,
    is_http2: bool,
    secure: bool,
    /// Programs to compare with, and their arguments before the URL; `N` stands for the number of requests.
    peers: &'static [(&'static str, &'static str)],
}

const VARIANTS: [Variant; 4] = [
    Variant {
        name: "HTTP/1.1",
        is_http2: false,
        secure: false,
        peers: &[
            ("wrk", "-t1 -c16 -d2s"),
            ("h2load", "--h1 -t1 -c16 -nN"),
            ("oha", "--no-tui -c16 -nN"),
            ("hey", "-c=16 -n=N"),
        ],
    },
    Variant {
        name: "HTTP/1.1 over TLS",
        is_http2: false,
        secure: true,
        peers: &[("wrk", "-t1 -c16 -d2s"), ("h2load", "--h1 -t1 -c16 -nN")],
    },
    Variant {
        name: "HTTP/2",
        is_http2: true,
        secure: false,
        peers: &[("h2load", "-t1 -c16 -m1 -nN")],
    },
    Variant {
        name: "HTTP/2 over TLS",
        is_http2: true,
        secure: true,
        peers: &[("h2load", "-t1 -c16 -m1 -nN")],
    },
];

pub(crate) fn measure(full: bool) {
    println!(
        "\nRequests per client CPU-second against nginx, {CONNECTIONS} connections, answers handed over and checked"
    );
    let Some(server) = Server::start() else {
        println!("SKIPPED: nginx is not installed, or did not start; not measured");
        return;
    };
    let (count, pairs) = if full { (100_000, 3) } else { (1_000, 1) };
    for (variant, address) in VARIANTS.iter().zip(&server.addresses) {
        let mut own = Vec::new();
        let mut others: Vec<Vec<f64>> = vec![Vec::new(); variant.peers.len()];
        for _ in 0..pairs {
            own.push(ours(variant, *address, &server, count));
            for ((program, arguments), seen) in variant.peers.iter().zip(&mut others) {
                seen.extend(peer(program, arguments, variant, *address, count).filter(|_| full));
            }
            own.push(ours(variant, *address, &server, count));
        }
        let own = median(&mut own);
        let mut line = format!("{:18} tally {own:>8.0}", variant.name);
        for ((program, _), seen) in variant.peers.iter().zip(&mut others) {
            if seen.is_empty() {
                let _ = write!(line, "  {program} SKIPPED");
            } else {
                let peer = median(seen);
                let _ = write!(line, "  {program} {peer:>8.0}, ratio {:.2}", own / peer);
            }
        }
        println!("{line}");
    }
}

/// `values` must not be empty.
fn median(values: &mut [f64]) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn cpu_seconds() -> f64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

/// Requests per CPU-second of this whole process.
fn ours(variant: &Variant, address: SocketAddr, server: &Server, count: u64) -> f64 {
    let security = variant.secure.then(|| {
        let files = TlsFiles {
            authorities: vec![server.folder.join("cert.pem")],
            ..TlsFiles::default()
        };
        Tls::new("127.0.0.1", &files).unwrap()
    });
    let mut requests = RequestList::new();
    for n in 0..count {
        requests.push(n, Duration::ZERO, |bytes| {
            bytes.extend_from_slice(format!("GET / HTTP/1.1\r\nHost: {address}\r\n\r\n").as_bytes());
        });
    }
    let (exchanges, received) = sync_channel(4_096);
    let options = Options {
        realtime: false,
        standby: false,
        connections_min: CONNECTIONS,
        connections_max: CONNECTIONS,
        spin: Spin::Off,
        start: Instant::now() + Duration::from_millis(100),
        deadline: Duration::from_mins(2),
        retry: RetryPolicy::ONCE,
        keep: false,
        exchanges: Some(exchanges),
        ..Options::to(Endpoint {
            address,
            others: Vec::new(),
            security,
            codec: if variant.is_http2 {
                CodecFactory::http2()
            } else {
                CodecFactory::http1()
            },
        })
    };
    let before = cpu_seconds();
    let checking = std::thread::spawn(move || {
        let good = |exchange: &tally_clients::Exchange| {
            let response = exchange.response.as_ref();
            response.is_some_and(|response| {
                response.status() == 200 && response.body().is_ok_and(|body| *body == *BODY.as_bytes())
            })
        };
        received.iter().filter(good).count() as u64
    });
    let report = run(&options, &requests, &Control::new(0).unwrap()).unwrap();
    drop(options);
    assert_eq!(checking.join().unwrap(), count, "{:?}", report.malformed_reason);
    count as f64 / (cpu_seconds() - before)
}

/// Requests per CPU-second of another program, by the shell's account of its children; none if it is not installed.
fn peer(program: &str, arguments: &str, variant: &Variant, address: SocketAddr, count: u64) -> Option<f64> {
    let scheme = if variant.secure { "https" } else { "http" };
    let arguments = arguments.replace('N', &count.to_string());
    let command = format!("{program} {arguments} {scheme}://{address}/; times");
    let output = Command::new("sh")
        .args(["-c", &command])
        .stdin(Stdio::null())
        .output()
        .ok()?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    // wrk: `N requests in`; h2load: `N succeeded`; oha and hey: `[200] N responses`.
    let requests = [" requests in", " succeeded", " responses"]
        .iter()
        .find_map(|mark| {
            let before = text
                .split(mark)
                .next()
                .filter(|before| before.len() < text.len())?;
            before.split_whitespace().last()?.parse::<f64>().ok()
        })?;
    let cpu: f64 = text
        .lines()
        .last()?
        .split_whitespace()
        .filter_map(crate::throughput::minutes_and_seconds)
        .sum();
    (requests > 0.0 && cpu > 0.0).then_some(requests / cpu)
}

/// An nginx of one process with a port for each way.
pub(crate) struct Server {
    child: Child,
    folder: PathBuf,
    pub(crate) addresses: Vec<SocketAddr>,
}

impl Server {
    pub(crate) fn process(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn start() -> Option<Self> {
        let folder = std::env::temp_dir().join(format!("tally-bench-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let params = rcgen::CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
        std::fs::write(folder.join("cert.pem"), params.self_signed(&key).unwrap().pem()).unwrap();
        std::fs::write(folder.join("key.pem"), key.serialize_pem()).unwrap();
        let free: Vec<TcpListener> = VARIANTS
            .iter()
            .map(|_| TcpListener::bind("127.0.0.1:0").unwrap())
            .collect();
        let addresses: Vec<SocketAddr> = free.iter().map(|port| port.local_addr().unwrap()).collect();
        drop(free);
        let mut servers = String::new();
        for (variant, address) in VARIANTS.iter().zip(&addresses) {
            let secure = if variant.secure { " ssl" } else { "" };
            let frames = if variant.is_http2 { " http2" } else { "" };
            let _ = writeln!(
                servers,
                "server {{ listen {address}{secure}{frames} backlog=4096; location / {{ return 200 '{BODY}'; }} }}"
            );
        }
        let folders = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|name| format!("{name}_temp_path {name};"))
            .join(" ");
        let configuration = format!(
            "daemon off; master_process off; worker_processes 1; pid pid; error_log stderr crit;\n\
             events {{ worker_connections 1024; }}\n\
             http {{ access_log off; keepalive_requests 100000000; {folders}\n\
             ssl_certificate cert.pem; ssl_certificate_key key.pem;\n{servers}}}\n"
        );
        std::fs::write(folder.join("nginx.conf"), configuration).unwrap();
        let child = Command::new("nginx")
            .args(["-e", "stderr", "-c", "nginx.conf", "-p"])
            .arg(&folder)
            .stdin(Stdio::null())
            .spawn();
        let Ok(child) = child else {
            let _ = std::fs::remove_dir_all(&folder);
            return None;
        };
        let server = Self {
            child,
            folder,
            addresses,
        };
        let end = Instant::now() + Duration::from_secs(5);
        while TcpStream::connect(server.addresses[0]).is_err() {
            if Instant::now() > end {
                return None;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Some(server)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}

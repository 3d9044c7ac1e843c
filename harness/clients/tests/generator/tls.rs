//! https against a server with a certificate of its own authority.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, PKCS_ECDSA_P256_SHA256,
    date_time_ymd,
};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig, ServerConnection, StreamOwned};
use tally_clients::{
    CodecFactory, Control, Endpoint, Exchange, FetchError, Hop, Options, Origin, Origins, RequestList,
    RetryPolicy, Script, TargetOrigin, Tls, TlsFiles, fetch, run, run_script,
};

use crate::options;

const TIMEOUT: Duration = Duration::from_mins(2);

/// A certificate authority, and a folder with its certificate and a client certificate that it issued.
pub(crate) struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
    folder: PathBuf,
}

fn key() -> KeyPair {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap()
}

impl Authority {
    pub(crate) fn new(name: &str) -> Self {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer = CertifiedIssuer::self_signed(params, key()).unwrap();
        let folder = std::env::temp_dir().join(format!("tally-load-{}-{name}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(folder.join("ca.pem"), issuer.pem()).unwrap();
        let secret = key();
        let client = CertificateParams::new(vec!["client".to_owned()]).unwrap();
        let client = client.signed_by(&secret, &issuer).unwrap();
        let both = format!("{}{}", client.pem(), secret.serialize_pem());
        std::fs::write(folder.join("client.pem"), both).unwrap();
        Self { issuer, folder }
    }

    pub(crate) fn files(&self) -> TlsFiles {
        TlsFiles {
            authorities: vec![self.folder.join("ca.pem")],
            ..TlsFiles::default()
        }
    }

    /// The TLS configuration of a server on 127.0.0.1; `demanding` requires a client certificate.
    pub(crate) fn config(&self, expired: bool, demanding: bool) -> ServerConfig {
        let secret = key();
        let mut params = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
        if expired {
            params.not_after = date_time_ymd(2020, 1, 1);
        }
        let certificate = params.signed_by(&secret, &self.issuer).unwrap();
        #[expect(deprecated, reason = "the other provider needs cmake and C++, see deny.toml")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let mut roots = RootCertStore::empty();
        roots.add(self.issuer.der().clone()).unwrap();
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider));
        let builder = builder.with_safe_default_protocol_versions().unwrap();
        let builder = if demanding {
            let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
            builder.with_client_cert_verifier(verifier.build().unwrap())
        } else {
            builder.with_no_client_auth()
        };
        let secret = rustls::pki_types::PrivateKeyDer::try_from(secret.serialize_der()).unwrap();
        let config = builder.with_single_cert(vec![certificate.der().clone()], secret);
        config.unwrap()
    }

    /// A server that responds to everything with `hello`.
    fn serve(&self, expired: bool, demanding: bool) -> SocketAddr {
        listen(self.config(expired, demanding))
    }
}

fn listen(config: ServerConfig) -> SocketAddr {
    let config = Arc::new(config);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let connection = ServerConnection::new(Arc::clone(&config)).unwrap();
            thread::spawn(move || answer(StreamOwned::new(connection, stream)));
        }
    });
    address
}

impl Drop for Authority {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}

/// Answers requests without bodies, one after the other; `/last` ends with the connection.
fn answer(mut stream: StreamOwned<ServerConnection, std::net::TcpStream>) {
    let mut received = Vec::new();
    let mut piece = [0; 1024];
    while let Ok(count @ 1..) = stream.read(&mut piece) {
        received.extend_from_slice(&piece[..count]);
        if !received.ends_with(b"\r\n\r\n") {
            continue;
        }
        let is_last = received.starts_with(b"GET /last");
        received.clear();
        let head = if is_last { "" } else { "Content-Length: 5\r\n" };
        let answer = format!("HTTP/1.1 200 OK\r\n{head}\r\nhello");
        if stream.write_all(answer.as_bytes()).is_err() || is_last {
            break;
        }
    }
    stream.conn.send_close_notify();
    let _ = stream.flush();
}

fn endpoint(address: SocketAddr, tls: Tls) -> Endpoint {
    Endpoint {
        address,
        others: Vec::new(),
        security: Some(tls),
        codec: CodecFactory::http1(),
    }
}

const GET: &[u8] = b"GET / HTTP/1.1\r\nHost: x\r\n\r\n";

/// Over https every request gets a response, whether its connection is kept or closes with the response.
#[test]
fn load_over_https_gets_responses() {
    let authority = Authority::new("load");
    let address = authority.serve(false, true);
    let files = TlsFiles {
        certificate: Some(authority.folder.join("client.pem")),
        ..authority.files()
    };
    let tls = Tls::new("127.0.0.1", &files).unwrap();
    let mut requests = RequestList::new();
    for n in 0..300 {
        let path = if n % 10 == 0 { "/last" } else { "/" };
        requests.push(n, Duration::from_millis(n), |bytes| {
            bytes.extend_from_slice(format!("GET {path} HTTP/1.1\r\nHost: x\r\n\r\n").as_bytes());
        });
    }
    let (exchanges, received) = std::sync::mpsc::sync_channel(300);
    let options = Options {
        retry: RetryPolicy::ONCE,
        exchanges: Some(exchanges),
        ..Options {
            endpoint: endpoint(address, tls),
            ..options(address)
        }
    };
    let report = run(&options, &requests, &Control::new(0).unwrap()).unwrap();
    drop(options);
    assert_eq!(
        (report.unknown, report.refused, report.dropped),
        (0, 0, 0),
        "{:?}",
        report.malformed_reason
    );
    let bodies: Vec<_> = received
        .iter()
        .map(|exchange| exchange.response.unwrap().body().unwrap().to_vec())
        .collect();
    assert_eq!(bodies, vec![b"hello".to_vec(); 300]);
}

/// Each kind of server or client authentication failure is reported with its cause, and nothing was sent.
#[test]
fn each_authentication_failure_names_its_cause() {
    let (ours, other) = (Authority::new("ours"), Authority::new("other"));
    let (good, old, demanding) = (
        ours.serve(false, false),
        ours.serve(true, false),
        ours.serve(false, true),
    );
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let plain = listener.local_addr().unwrap();
    thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").unwrap();
        // Keep the connection open until the client has read the response.
        let _ = stream.read_to_end(&mut Vec::new());
    });
    let trusted = |name: &str| Tls::new(name, &ours.files()).unwrap();
    let send_each = |address, tls| fetch(&endpoint(address, tls), GET, TIMEOUT);
    for (address, tls, cause) in [
        (
            good,
            Tls::new("127.0.0.1", &other.files()).unwrap(),
            "authority that is not trusted",
        ),
        (
            good,
            trusted("shop.example"),
            "not valid for name \"shop.example\"",
        ),
        (old, trusted("127.0.0.1"), "expired"),
        (plain, trusted("127.0.0.1"), "does not speak TLS"),
    ] {
        let error = send_each(address, tls).unwrap_err();
        assert!(matches!(error, FetchError::Refused { .. }), "{error}");
        assert!(error.to_string().contains(cause), "{error}");
    }
    // With TLS 1.3 the client learns of the rejection only after its side of the handshake is done.
    let error = send_each(demanding, trusted("127.0.0.1")).unwrap_err();
    assert!(
        error.to_string().contains("certificate of this client"),
        "{error}"
    );
    let anybody = Tls::insecure("shop.example", &TlsFiles::default()).unwrap();
    assert_eq!(send_each(old, anybody).unwrap().status(), 200);

    let requests = crate::schedule(old, 3, Duration::ZERO);
    let options = Options {
        retry: RetryPolicy::ONCE,
        ..Options {
            endpoint: endpoint(old, trusted("127.0.0.1")),
            ..options(old)
        }
    };
    let report = run(&options, &requests, &Control::new(0).unwrap()).unwrap();
    assert_eq!((report.refused, report.unknown), (3, 0));
    assert!(report.malformed_reason.unwrap().contains("expired"));
}

/// `openssl req -x509` makes a self-signed certificate: it is trusted if its file is given, and only for its own name.
#[test]
fn a_certificate_of_its_own_authority_is_trusted_when_named() {
    let secret = key();
    let mut params = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let certificate = params.self_signed(&secret).unwrap();
    let other = Authority::new("alone");
    let file = other.folder.join("alone.pem");
    std::fs::write(&file, certificate.pem()).unwrap();
    #[expect(deprecated, reason = "the other provider needs cmake and C++, see deny.toml")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder = ServerConfig::builder_with_provider(provider);
    let builder = builder.with_safe_default_protocol_versions().unwrap();
    let secret = rustls::pki_types::PrivateKeyDer::try_from(secret.serialize_der()).unwrap();
    let config = builder
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], secret);
    let address = listen(config.unwrap());
    let send_each = |name: &str, files: &TlsFiles| {
        let answer = fetch(&endpoint(address, Tls::new(name, files).unwrap()), GET, TIMEOUT);
        answer
            .map(|answer| answer.status())
            .map_err(|error| error.to_string())
    };
    let named = TlsFiles {
        authorities: vec![file],
        ..TlsFiles::default()
    };
    assert_eq!(send_each("127.0.0.1", &named), Ok(200));
    assert!(
        send_each("localhost", &named)
            .unwrap_err()
            .contains("not valid for name")
    );
    assert!(
        send_each("127.0.0.1", &other.files())
            .unwrap_err()
            .contains("not trusted")
    );
}

#[test]
fn any_name_still_needs_a_trusted_authority() {
    let (authority, other) = (Authority::new("any-name"), Authority::new("any-name-other"));
    let address = authority.serve(false, false);
    let connects = |tls: Tls| fetch(&endpoint(address, tls), GET, TIMEOUT).is_ok();
    assert!(connects(Tls::any_name("elsewhere", &authority.files()).unwrap()));
    assert!(!connects(Tls::new("elsewhere", &authority.files()).unwrap()));
    assert!(!connects(Tls::any_name("elsewhere", &other.files()).unwrap()));
}

/// Files that cannot be used are named.
#[test]
fn a_file_that_cannot_be_used_is_named() {
    let authority = Authority::new("files");
    let empty = authority.folder.join("empty.pem");
    std::fs::write(&empty, "nothing").unwrap();
    let with = |authorities: Vec<PathBuf>, certificate| TlsFiles {
        authorities,
        certificate,
        key: None,
    };
    let ca = authority.folder.join("ca.pem");
    for files in [
        with(vec![empty.clone()], None),
        with(vec![authority.folder.join("missing.pem")], None),
        with(vec![ca.clone()], Some(ca.clone())),
    ] {
        let error = Tls::new("localhost", &files).unwrap_err().to_string();
        assert!(error.contains(".pem: "), "{error}");
    }
    assert!(Tls::new("no name", &with(vec![ca], None)).is_err());
}

/// One user that sends a request to each of these origins, the last first, and keeps the statuses.
struct Tour {
    origins: Vec<Option<usize>>,
    is_waiting: bool,
    statuses: Vec<u16>,
}

impl Script for Tour {
    fn peek(&self) -> Option<(u64, u32)> {
        (!self.is_waiting && !self.origins.is_empty()).then_some((0, 0))
    }

    fn origin(&self, _: u32) -> Option<usize> {
        *self.origins.last()?
    }

    fn take(&mut self, bytes: &mut Vec<u8>) -> u64 {
        self.is_waiting = true;
        bytes.extend_from_slice(GET);
        0
    }

    fn on_redirect(&mut self, _: u32, _: Hop<'_>) {}

    fn on_resolved(&mut self, _: u32, _: &[u8], exchange: Exchange) {
        self.is_waiting = false;
        self.origins.pop();
        self.statuses.push(exchange.sent.status);
    }
}

#[test]
fn each_origin_has_its_own_tls_settings() {
    let authority = Authority::new("origins");
    let (demanding, open) = (authority.serve(false, true), authority.serve(false, false));
    let identity = TlsFiles {
        certificate: Some(authority.folder.join("client.pem")),
        ..authority.files()
    };
    let anonymous = |address: SocketAddr| {
        let tls = Tls::new("127.0.0.1", &authority.files()).unwrap();
        (
            Origin::new(true, &address.to_string()).unwrap(),
            endpoint(address, tls),
        )
    };
    let named = vec![anonymous(demanding), anonymous(open)];
    let options = Options {
        endpoint: endpoint(demanding, Tls::new("127.0.0.1", &identity).unwrap()),
        origins: Origins::new(TargetOrigin::default(), named, Vec::new()).into(),
        retry: RetryPolicy::ONCE,
        ..options(demanding)
    };
    let mut tour = Tour {
        origins: vec![None, Some(1), Some(0), None],
        is_waiting: false,
        statuses: Vec::new(),
    };
    run_script(&options, &mut tour, &Control::new(0).unwrap()).unwrap();
    assert_eq!(tour.statuses, [200, 0, 200, 200]);
}

//! TLS configuration: trusted authorities and the client's identity.

pub(crate) mod handshake;
mod verifier;

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{AlertDescription, CertificateError, ClientConfig, Error, InconsistentKeys, RootCertStore};
use thiserror::Error;

use verifier::{InsecureVerifier, TrustedVerifier};

/// The largest PEM file; a system's bundle of authorities has about 200 KiB.
const MAX_PEM_BYTES: u64 = 16 << 20;
/// The header of an encrypted key in OpenSSL's traditional format (RFC 1421, section 4.6.1.1).
const LEGACY_ENCRYPTION_HEADER: &str = "Proc-Type: 4,ENCRYPTED";
const WRONG_HTTP_VERSION: &str = "the server does not support the required version of HTTP";
const X509_VERSION_1: &str = "the server's certificate is X.509 version 1, which cannot be verified; issue it again with a \
    `subjectAltName`, or set `insecure = true`";
const DAMAGED_PEM: &str = "its PEM is damaged: a block is cut off, or is not base64";

/// Files that https may need, all in PEM.
#[derive(Clone, Debug, Default)]
pub struct TlsFiles {
    /// Certificates of the authorities that are trusted, or of the server itself. If there are none, the authorities of the system.
    pub authorities: Vec<PathBuf>,
    /// The client's certificate, with its chain.
    pub certificate: Option<PathBuf>,
    /// Its key; if there is none, it lies in the same file as the certificate.
    pub key: Option<PathBuf>,
}

/// The TLS settings for one server. Clones share them, including the session tickets that shorten later handshakes.
#[derive(Clone)]
pub struct Tls {
    name: ServerName<'static>,
    /// The names to expect at particular addresses, in place of `name`.
    names: BTreeMap<SocketAddr, ServerName<'static>>,
    config: Arc<ClientConfig>,
    /// What to send before the handshake, and the byte with which the server agrees to it.
    start: Option<(&'static [u8], u8)>,
    /// Whether the connection goes on in plain text if the server does not agree.
    is_optional: bool,
}

/// Why TLS could not be configured.
#[derive(Debug, Error)]
pub enum TlsError {
    /// A file cannot be used.
    #[error("{path}: {problem}")]
    File {
        /// The file's path.
        path: PathBuf,
        /// What is wrong with it.
        problem: String,
    },
    /// The name is neither a host name nor an address.
    #[error("`{0}` is no name that a server could have a certificate for")]
    Name(String),
    /// The system has no trusted certificate authorities.
    #[error("this system has no certificates of authorities; install `ca-certificates` or name a file")]
    NoAuthorities,
    /// Certificate, key and authorities do not fit together.
    #[error("the certificate cannot be used: {0}")]
    Certificate(Error),
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

impl Tls {
    /// Trusts a server that proves to be `name` (a host name or an address).
    ///
    /// # Errors
    /// See [`TlsError`].
    pub fn new(name: &str, files: &TlsFiles) -> Result<Self, TlsError> {
        Self::verifying(name, files, true)
    }

    /// Trusts a server with any certificate of a trusted authority, whichever name it is for.
    ///
    /// # Errors
    /// See [`TlsError`].
    pub fn any_name(name: &str, files: &TlsFiles) -> Result<Self, TlsError> {
        Self::verifying(name, files, false)
    }

    /// Uses plain text with a server that declines TLS, in a protocol that asks first.
    #[must_use]
    pub fn optional(self, is_optional: bool) -> Self {
        Self { is_optional, ..self }
    }

    fn verifying(name: &str, files: &TlsFiles, checks_name: bool) -> Result<Self, TlsError> {
        let mut roots = RootCertStore::empty();
        let mut listed_certificates = Vec::new();
        for path in &files.authorities {
            for certificate in certificates(path)? {
                listed_certificates.push(certificate.clone());
                roots
                    .add(certificate)
                    .map_err(|error| file_error(path, error.to_string()))?;
            }
        }
        if files.authorities.is_empty() {
            // One certificate that cannot be read must not hide all others.
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
        if roots.is_empty() {
            return Err(TlsError::NoAuthorities);
        }
        let authorities = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider())
            .build()
            .map_err(|_| TlsError::NoAuthorities)?;
        let trusted_verifier = TrustedVerifier {
            authorities,
            listed_certificates,
            checks_name,
        };
        Self::build(name, files, |builder| {
            builder
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(trusted_verifier))
        })
    }

    /// Accepts any server as `name`: a man in the middle can read and change everything.
    ///
    /// # Errors
    /// See [`TlsError`].
    pub fn insecure(name: &str, files: &TlsFiles) -> Result<Self, TlsError> {
        Self::build(name, files, |builder| {
            builder
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(InsecureVerifier(provider())))
        })
    }

    fn build(
        name: &str,
        files: &TlsFiles,
        add_verifier: impl FnOnce(BuilderWithoutVerifier) -> BuilderWithVerifier,
    ) -> Result<Self, TlsError> {
        // A URL writes an IPv6 address in brackets; a certificate does not.
        let unbracketed = name.strip_prefix('[').and_then(|name| name.strip_suffix(']'));
        let server = ServerName::try_from(unbracketed.unwrap_or(name).to_owned())
            .map_err(|_| TlsError::Name(name.to_owned()))?;
        let builder = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(TlsError::Certificate)?;
        let builder = add_verifier(builder);
        let config = match &files.certificate {
            None => builder.with_no_client_auth(),
            Some(path) => {
                let secret = private_key(files.key.as_ref().unwrap_or(path))?;
                let signer = provider().key_provider.load_private_key(secret);
                let identity = CertifiedKey::new(certificates(path)?, signer.map_err(TlsError::Certificate)?);
                match identity.keys_match() {
                    Err(Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) => {
                        return Err(file_error(
                            path,
                            "the key does not belong to this certificate".to_owned(),
                        ));
                    }
                    // If the library cannot compare the two, they are assumed to match.
                    Ok(()) | Err(Error::InconsistentKeys(_)) => {}
                    // Whether it is acceptable is for the server to say.
                    Err(error) if is_version_1(&error) => {}
                    Err(error) => return Err(TlsError::Certificate(error)),
                }
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity)))
            }
        };
        Ok(Self {
            name: server,
            names: BTreeMap::new(),
            start: None,
            is_optional: false,
            config: Arc::new(config),
        })
    }

    /// A copy of these settings that offers `protocol` by ALPN. For a protocol that begins in plain text, `start` holds
    /// the request to switch to TLS and the byte with which the server agrees.
    pub(crate) fn offering(&self, protocol: Option<&str>, start: Option<(&'static [u8], u8)>) -> Self {
        let mut config = (*self.config).clone();
        config.alpn_protocols = protocol.map(Vec::from).into_iter().collect();
        Self {
            name: self.name.clone(),
            names: self.names.clone(),
            start,
            is_optional: self.is_optional,
            config: Arc::new(config),
        }
    }

    /// Asks the server to switch to TLS, if the protocol begins in plain text.
    pub(crate) fn request_start(&self, stream: &mut impl io::Write) -> io::Result<()> {
        self.start
            .map_or(Ok(()), |(request, _)| stream.write_all(request))
    }

    /// Reads the reply to [`Self::request_start`]; returns whether a handshake follows.
    pub(crate) fn confirm_start(&self, stream: &mut impl io::Read) -> io::Result<bool> {
        let Some((_, agreed)) = self.start else {
            return Ok(true);
        };
        let mut reply = [0];
        stream.read_exact(&mut reply)?;
        if reply == [agreed] {
            Ok(true)
        } else if self.is_optional && reply == *b"N" {
            // `N` is how PostgreSQL declines TLS.
            Ok(false)
        } else {
            Err(io::Error::other("the server does not support TLS"))
        }
    }

    /// An error message if the handshake did not negotiate the required protocol.
    pub(crate) fn alpn_mismatch(&self, connection: &rustls::ClientConnection) -> Option<&'static str> {
        // A server without ALPN speaks HTTP/1.1.
        let agreed = connection.alpn_protocol().unwrap_or(b"http/1.1");
        let required = self.config.alpn_protocols.first()?;
        (required != agreed).then_some(WRONG_HTTP_VERSION)
    }

    /// A new TLS client session, before its handshake.
    pub(crate) fn connection(&self, server: Option<SocketAddr>) -> Result<rustls::ClientConnection, Error> {
        let name = server
            .and_then(|server| self.names.get(&server))
            .unwrap_or(&self.name);
        rustls::ClientConnection::new(Arc::clone(&self.config), name.clone())
    }

    /// Sets the name that the certificate must have at each of these addresses. Invalid names are skipped.
    pub(crate) fn with_names(self, names: impl Iterator<Item = (SocketAddr, String)>) -> Self {
        let names = names.filter_map(|(address, name)| Some((address, ServerName::try_from(name).ok()?)));
        Self {
            names: names.collect(),
            ..self
        }
    }
}

type BuilderWithoutVerifier = rustls::ConfigBuilder<ClientConfig, rustls::WantsVerifier>;
type BuilderWithVerifier = rustls::ConfigBuilder<ClientConfig, rustls::client::WantsClientCert>;

/// The cheapest key exchange first: later versions of the library prefer one that takes ten times as long.
#[expect(deprecated, reason = "the other provider needs cmake and C++, see deny.toml")]
fn provider() -> Arc<CryptoProvider> {
    let mut provider = ring::default_provider();
    provider.kx_groups = vec![
        ring::kx_group::X25519,
        ring::kx_group::SECP256R1,
        ring::kx_group::SECP384R1,
    ];
    Arc::new(provider)
}

fn file_error(path: &Path, problem: String) -> TlsError {
    TlsError::File {
        path: path.to_owned(),
        problem,
    }
}

/// Reads a PEM file, without the byte order mark and the indentation that editors may have added.
fn read_pem(path: &Path) -> Result<String, TlsError> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|opened| opened.take(MAX_PEM_BYTES + 1).read_to_end(&mut bytes));
    read.map_err(|error| file_error(path, error.to_string()))?;
    let problem = match bytes[..] {
        _ if bytes.len() as u64 > MAX_PEM_BYTES => "it is larger than 16 MiB, too large for a PEM file",
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => "it is UTF-16; save it as UTF-8",
        // An ASN.1 SEQUENCE with a long or indefinite length, or the short one of an elliptic-curve key.
        [0x30, 0x80..=0x84, ..] | [0x30, _, 0x02, ..] => {
            "it is binary (DER or PKCS #12), not PEM; convert it with `openssl x509 -inform der`, `openssl pkey -inform der` or `openssl pkcs12 -nodes`"
        }
        _ => {
            let text = String::from_utf8_lossy(&bytes);
            let lines = text.trim_start_matches('\u{feff}').lines();
            return Ok(lines.flat_map(|line| [line.trim(), "\n"]).collect());
        }
    };
    Err(file_error(path, problem.to_owned()))
}

fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let text = read_pem(path)?;
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|error| {
        let problem = if text.contains("BEGIN ENCRYPTED PRIVATE KEY") || text.contains(LEGACY_ENCRYPTION_HEADER) {
            "the key is encrypted with a passphrase; write a copy without one: `openssl pkey -in FILE -out plain.pem`"
        } else if text.contains("BEGIN OPENSSH PRIVATE KEY") {
            "it is an SSH key; a TLS key in PEM is needed"
        } else if matches!(error, pem::Error::NoItemsFound) {
            "no private key in it (PEM)"
        } else {
            DAMAGED_PEM
        };
        file_error(path, problem.to_owned())
    })
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let text = read_pem(path)?;
    match CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>() {
        Ok(found) if found.is_empty() => Err(file_error(path, "no certificate in it (PEM)".to_owned())),
        Ok(found) => Ok(found),
        Err(_) => Err(file_error(path, DAMAGED_PEM.to_owned())),
    }
}

/// Describes the error; for a TLS error, its underlying cause.
pub(crate) fn explain_io_error(error: &io::Error) -> String {
    let tls_error = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
    match tls_error {
        Some(error) => explain(error),
        None if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => "timed out".to_owned(),
        None => error.to_string(),
    }
}

/// Whether a certificate was refused for its version. `openssl x509 -req` writes version 1 unless it is given extensions. The
/// library wraps this error in a type that it does not export.
fn is_version_1(error: &Error) -> bool {
    matches!(error, Error::InvalidCertificate(CertificateError::Other(cause)) if format!("{cause:?}").contains("UnsupportedCertVersion"))
}

/// Explains a failed handshake in terms that the user can act on.
pub(crate) fn explain(error: &Error) -> String {
    match error {
        error if is_version_1(error) => X509_VERSION_1.to_owned(),
        Error::InvalidCertificate(problem) => match problem {
            // `BadSignature` occurs when an authority was recreated under its old name, `Other` when the certificate is its own
            // authority.
            CertificateError::UnknownIssuer | CertificateError::BadSignature | CertificateError::Other(_) => {
                "the server's certificate was issued by an authority that is not trusted; name its file in `ca`, or set `insecure = true`".to_owned()
            }
            problem => format!("the server's certificate is refused: {problem}"),
        },
        Error::AlertReceived(AlertDescription::CertificateRequired | AlertDescription::BadCertificate) => {
            format!("the server wants another certificate of this client, or one at all ({error})")
        }
        Error::AlertReceived(AlertDescription::NoApplicationProtocol) => WRONG_HTTP_VERSION.to_owned(),
        Error::InvalidMessage(_) => format!("the server does not speak TLS here ({error}); is it http?"),
        error => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A key file that cannot be used gets a message that names the cause; one that an editor has reformatted works.
    #[test]
    fn an_unusable_key_is_explained() {
        let identity = rcgen::generate_simple_self_signed(["client".to_owned()]).unwrap();
        let (key, other) = (
            identity.signing_key.serialize_pem(),
            rcgen::KeyPair::generate().unwrap(),
        );
        let folder = tempfile::tempdir().unwrap();
        let (certificate, path) = (folder.path().join("cert.pem"), folder.path().join("key.pem"));
        std::fs::write(&certificate, identity.cert.pem()).unwrap();
        let files = TlsFiles {
            certificate: Some(certificate),
            key: Some(path.clone()),
            ..TlsFiles::default()
        };
        let with_key = |content: &[u8]| {
            std::fs::write(&path, content).unwrap();
            Tls::insecure("localhost", &files).map_err(|error| error.to_string())
        };
        let traditional = key.replacen(
            '\n',
            &format!("\n{LEGACY_ENCRYPTION_HEADER}\nDEK-Info: AES-256-CBC,00\n\n"),
            1,
        );
        for (content, cause) in [
            (
                key.replace("PRIVATE", "ENCRYPTED PRIVATE").into_bytes(),
                "passphrase",
            ),
            (traditional.into_bytes(), "passphrase"),
            (key.replace("PRIVATE", "OPENSSH PRIVATE").into_bytes(), "SSH key"),
            (key.as_bytes()[..90].to_vec(), "cut off"),
            (other.serialize_der(), "DER"),
            (other.serialize_pem().into_bytes(), "does not belong"),
        ] {
            let message = with_key(&content).unwrap_err();
            assert!(message.contains(cause), "{message}");
        }
        with_key(format!("\u{feff}{}", key.replace('\n', "\r\n  ")).as_bytes()).unwrap();
    }
}

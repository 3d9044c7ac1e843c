//! Logs in to PostgreSQL: by trust, a cleartext password, MD5 or SCRAM-SHA-256 (RFC 5802 and 7677).
//!
//! SCRAM's key derivation takes milliseconds, which the sending thread cannot spare, and `postgres-protocol` repeats it for every
//! connection. Here the key is cached, as the RFC allows, so the readiness probe derives it before the load.

use std::collections::BTreeMap;
use std::io;
use std::num::NonZeroU32;
use std::sync::{Arc, Mutex, PoisonError};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::BytesMut;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::message::backend::Message;
use postgres_protocol::message::frontend;
use ring::rand::{SecureRandom as _, SystemRandom};
use ring::{digest, hmac, pbkdf2};

use crate::codec::commands::Login;

/// The most PBKDF2 iterations that a server may ask for. PostgreSQL's default is 4,096.
const MAX_ITERATIONS: u32 = 2_000_000;
/// Each node may have its own salt.
const MAX_CACHED_KEYS: usize = 256;

/// The login that all connections share.
#[derive(Debug, Default)]
pub(crate) struct Account {
    login: Login,
    /// The salted password, by salt and iteration count. It is cached so that a new connection delays no request.
    keys: Mutex<BTreeMap<(Vec<u8>, NonZeroU32), hmac::Key>>,
}

impl Account {
    pub(crate) fn new(login: Login) -> Self {
        Self {
            login,
            keys: Mutex::default(),
        }
    }

    fn username(&self) -> &str {
        self.login.username.as_deref().unwrap_or("postgres")
    }

    fn password(&self) -> io::Result<&str> {
        self.login
            .password
            .as_deref()
            .ok_or_else(|| io::Error::other("the server requires a password"))
    }

    fn salted_password(&self, salt: Vec<u8>, iterations: NonZeroU32) -> io::Result<hmac::Key> {
        let password = self.password()?;
        let mut keys = self.keys.lock().unwrap_or_else(PoisonError::into_inner);
        if keys.len() == MAX_CACHED_KEYS {
            keys.clear();
        }
        let derived = keys.entry((salt, iterations)).or_insert_with_key(|(salt, _)| {
            // PostgreSQL uses a password that SASLprep rejects as it is.
            let password = stringprep::saslprep(password).unwrap_or(password.into());
            let mut derived = [0; 32];
            pbkdf2::derive(
                pbkdf2::PBKDF2_HMAC_SHA256,
                iterations,
                salt,
                password.as_bytes(),
                &mut derived,
            );
            hmac_key(&derived)
        });
        Ok(derived.clone())
    }
}

fn hmac_key(bytes: &[u8]) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, bytes)
}

/// The login of one connection.
#[derive(Debug)]
pub(super) struct Authentication {
    account: Arc<Account>,
    nonce: String,
    /// The final SCRAM message that the server must send.
    awaited_signature: Option<String>,
}

impl Authentication {
    pub(super) const fn new(account: Arc<Account>) -> Self {
        Self {
            account,
            nonce: String::new(),
            awaited_signature: None,
        }
    }

    pub(super) fn start(&self, out: &mut BytesMut) -> io::Result<()> {
        let login = &self.account.login;
        let mut parameters = BTreeMap::from([
            ("user", self.account.username()),
            ("client_encoding", "UTF8"),
            ("application_name", "tally"),
        ]);
        parameters.extend(login.database.as_deref().map(|name| ("database", name)));
        parameters.extend(
            login
                .parameters
                .iter()
                .map(|(name, value)| (name.as_str(), value.as_str())),
        );
        frontend::startup_message(parameters, out)
    }

    pub(super) fn reply(&mut self, message: &Message, out: &mut BytesMut) -> io::Result<()> {
        let account = &self.account;
        match message {
            Message::AuthenticationCleartextPassword => {
                frontend::password_message(account.password()?.as_bytes(), out)
            }
            Message::AuthenticationMd5Password(body) => {
                let hash = md5_hash(
                    account.username().as_bytes(),
                    account.password()?.as_bytes(),
                    body.salt(),
                );
                frontend::password_message(hash.as_bytes(), out)
            }
            Message::AuthenticationSasl(_) => {
                let mut nonce = [0; 18];
                SystemRandom::new()
                    .fill(&mut nonce)
                    .map_err(|_| io::Error::other("the system has no random numbers"))?;
                self.nonce = STANDARD.encode(nonce);
                // `n,,` declines channel binding. The user name (`n=`) is empty, because the startup message gave it.
                frontend::sasl_initial_response(
                    "SCRAM-SHA-256",
                    format!("n,,n=,r={}", self.nonce).as_bytes(),
                    out,
                )
            }
            Message::AuthenticationSaslContinue(body) => frontend::sasl_response(
                self.answer_challenge(&String::from_utf8_lossy(body.data()))?
                    .as_bytes(),
                out,
            ),
            // Only the right signature clears the field. After a wrong one, `AuthenticationOk` is refused below.
            Message::AuthenticationSaslFinal(body) => {
                self.awaited_signature
                    .take_if(|awaited_signature| awaited_signature.as_bytes() == body.data());
                Ok(())
            }
            Message::AuthenticationOk if self.awaited_signature.is_none() => Ok(()),
            Message::AuthenticationOk => Err(io::Error::other("the server's SCRAM signature is wrong")),
            _ => Err(io::Error::other(
                "the server requires an authentication method other than password, md5 and scram-sha-256",
            )),
        }
    }

    /// The client's final SCRAM message for a `challenge` of the form `r=NONCE,s=SALT,i=ITERATIONS`. Also records the
    /// signature that the server must send back.
    fn answer_challenge(&mut self, challenge: &str) -> io::Result<String> {
        let field = |name| challenge.split(',').find_map(|field| field.strip_prefix(name));
        let nonce = field("r=").filter(|nonce| nonce.starts_with(&self.nonce));
        let salt = field("s=").and_then(|salt| STANDARD.decode(salt).ok());
        let iterations = field("i=").and_then(|count| count.parse::<NonZeroU32>().ok());
        let (Some(nonce), Some(salt), Some(iterations)) = (
            nonce,
            salt,
            iterations.filter(|count| count.get() <= MAX_ITERATIONS),
        ) else {
            return Err(io::Error::other("the server's SCRAM challenge is invalid"));
        };
        let salted_password = self.account.salted_password(salt, iterations)?;
        // `biws` is base64 for `n,,`: no channel binding.
        let without_proof = format!("c=biws,r={nonce}");
        let transcript = format!("n=,r={},{challenge},{without_proof}", self.nonce);
        let sign_transcript = |secret: &[u8]| hmac::sign(&hmac_key(secret), transcript.as_bytes());
        let client_key = hmac::sign(&salted_password, b"Client Key");
        let stored_key = digest::digest(&digest::SHA256, client_key.as_ref());
        let signature = sign_transcript(stored_key.as_ref());
        let proof: Vec<u8> = client_key
            .as_ref()
            .iter()
            .zip(signature.as_ref())
            .map(|(a, b)| a ^ b)
            .collect();

        let server_key = hmac::sign(&salted_password, b"Server Key");
        let server_signature = sign_transcript(server_key.as_ref());
        self.awaited_signature = Some(format!("v={}", STANDARD.encode(server_signature)));
        Ok(format!("{without_proof},p={}", STANDARD.encode(proof)))
    }
}

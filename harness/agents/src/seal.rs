//! Encrypts reports that hold credentials, because Kubernetes keeps the output of an agent in the log of its pod.

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::rand::{SystemRandom, generate};
use serde::{Deserialize, Serialize};

/// The key of one trial. Agents get it on their standard input, which is not logged.
#[derive(Clone, Serialize, Deserialize)]
pub struct SealingKey([u8; 32]);

impl std::fmt::Debug for SealingKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SealingKey").finish_non_exhaustive()
    }
}

impl SealingKey {
    /// Generates a key; none if the system provides no random bytes.
    pub fn random() -> Option<Self> {
        Some(Self(generate(&SystemRandom::new()).ok()?.expose()))
    }

    /// `ring` calls a key "less safe" if its user supplies the nonces. Here each message gets a random one.
    fn cipher(&self) -> Option<LessSafeKey> {
        UnboundKey::new(&CHACHA20_POLY1305, &self.0)
            .ok()
            .map(LessSafeKey::new)
    }

    /// Encrypts `bytes`. Returns the ciphertext, followed by its tag and its nonce.
    pub fn seal(&self, mut bytes: Vec<u8>) -> Option<Vec<u8>> {
        let nonce: [u8; NONCE_LEN] = generate(&SystemRandom::new()).ok()?.expose();
        self.cipher()?
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut bytes)
            .ok()?;
        bytes.extend(nonce);
        Some(bytes)
    }

    /// Decrypts `sealed`; none unless it was made with this key.
    pub fn open(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        let (bytes, nonce) = sealed.split_last_chunk()?;
        let mut bytes = bytes.to_vec();
        let plaintext_length = self
            .cipher()?
            .open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), &mut bytes)
            .ok()?
            .len();
        bytes.truncate(plaintext_length);
        Some(bytes)
    }
}

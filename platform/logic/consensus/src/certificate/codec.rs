//! Certificates as bytes: big-endian, every length checked, one encoding per certificate.

use crate::Signature;
use tally_model::function::MAX_OUTPUT_BYTES;
use tally_model::{Epoch, Layer, Outcome, SetId};

use super::{Certificate, NO_COLLECTOR, Vote};
use crate::codec::Reader;
use crate::merkle::{MAX_PATH, Path};

/// First byte of a certificate that a leader collected.
const COLLECTED_MARKER: u8 = 1;
/// First byte of a certificate whose votes went to the worker directly.
const REPLIED_MARKER: u8 = 2;
/// Bytes of the longest number: numerator and denominator of 4,096 bits have 1,234 digits each.
pub const MAX_OUTCOME: usize = 2600;
/// Bytes of the longest signature, RSA-2048.
pub const MAX_SIGNATURE: usize = 256;

/// The most bytes that an outcome of this kind may have as text.
pub const fn max_outcome_bytes(outcome: &Outcome) -> usize {
    match outcome {
        Outcome::Value(_) | Outcome::Error(_) => MAX_OUTCOME,
        Outcome::Text(_) | Outcome::FailedCall(..) => "text:".len() + MAX_OUTPUT_BYTES,
    }
}

/// Bytes that are not a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DecodeError;

impl std::fmt::Display for DecodeError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("not the bytes of a certificate")
    }
}

impl std::error::Error for DecodeError {}

impl Certificate {
    /// The first byte of the encoding.
    const fn marker(&self) -> u8 {
        if self.leader == NO_COLLECTOR {
            REPLIED_MARKER
        } else {
            COLLECTED_MARKER
        }
    }

    /// The compact bytes; about 300 in `modern` for n = 4.
    pub fn encode(&self) -> Vec<u8> {
        // An estimate: the fixed fields and a short outcome, a digest per sibling, an Ed25519 signature per vote.
        let mut bytes = Vec::with_capacity(128 + self.path.siblings.len() * 32 + self.votes.len() * 66);
        bytes.push(self.marker());
        bytes.push(self.set.layer.index() as u8);
        bytes.extend_from_slice(&self.set.number.to_be_bytes());
        bytes.extend_from_slice(&self.epoch.0.to_be_bytes());
        bytes.extend_from_slice(&self.view.to_be_bytes());
        bytes.extend_from_slice(&self.sequence.to_be_bytes());
        bytes.push(self.leader);

        bytes.extend_from_slice(&self.job.0);
        let outcome = self.outcome.text();
        bytes.extend_from_slice(&(outcome.len() as u16).to_be_bytes());
        bytes.extend_from_slice(outcome.as_bytes());

        bytes.extend_from_slice(&self.path.index.to_be_bytes());
        bytes.extend_from_slice(&self.path.leaves.to_be_bytes());
        bytes.push(self.path.siblings.len() as u8);
        for sibling in &self.path.siblings {
            bytes.extend_from_slice(&sibling.0);
        }

        bytes.push(self.votes.len() as u8);
        for vote in &self.votes {
            bytes.push(vote.member);
            bytes.extend_from_slice(&(vote.signature.len() as u16).to_be_bytes());
            bytes.extend_from_slice(&vote.signature);
        }
        bytes
    }

    /// Decodes a certificate; trailing bytes are an error.
    ///
    /// # Errors
    /// [`DecodeError`] if the bytes are not what [`Certificate::encode`] gives.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader(bytes);
        let certificate = reader.certificate().ok_or(DecodeError)?;
        if reader.0.is_empty() {
            Ok(certificate)
        } else {
            Err(DecodeError)
        }
    }
}

impl Reader<'_> {
    fn certificate(&mut self) -> Option<Certificate> {
        let marker = self.u8()?;
        let certificate = Certificate {
            set: SetId {
                layer: Layer::from_index(usize::from(self.u8()?))?,
                number: self.u32()?,
            },
            epoch: Epoch(self.u32()?),
            view: self.u32()?,
            sequence: self.u64()?,
            leader: self.u8()?,
            job: self.digest()?,
            outcome: self.outcome()?,
            path: self.path()?,
            votes: self.votes()?,
        };

        (marker == certificate.marker()).then_some(certificate)
    }

    fn outcome(&mut self) -> Option<Outcome> {
        let length = usize::from(self.u16()?);
        let text = String::from_utf8(self.take(length)?.to_vec()).ok()?;
        Outcome::try_from(text)
            .ok()
            .filter(|outcome| length <= max_outcome_bytes(outcome))
    }

    fn path(&mut self) -> Option<Path> {
        let index = self.u16()?;
        let leaves = self.u16()?;
        let count = usize::from(self.u8()?);
        if count > MAX_PATH {
            return None;
        }
        let siblings = (0..count).map(|_| self.digest()).collect::<Option<_>>()?;
        Some(Path {
            index,
            leaves,
            siblings,
        })
    }

    fn votes(&mut self) -> Option<Vec<Vote>> {
        let count = self.u8()?;
        (0..count)
            .map(|_| {
                let member = self.u8()?;
                let length = usize::from(self.u16()?);
                if length > MAX_SIGNATURE {
                    return None;
                }
                let signature = Signature::from(self.take(length)?);
                Some(Vote { member, signature })
            })
            .collect()
    }
}

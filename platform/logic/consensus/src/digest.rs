//! Hashes for the consensus protocols. Each kind of data is hashed under the context string of its `Domain`, and each
//! part is prefixed with its length. So a job cannot pass for a batch, nor the parts `ab`, `c` for `a`, `bc`.

use std::sync::LazyLock;

use blake3::hazmat::{ContextKey, HasherExt as _, hash_derive_key_context};
use smallvec::SmallVec;
use tally_model::{Job, Outcome, Suite};

/// A hash value. The configured suite decides the hash function; MD5 fills only the first 16 bytes.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Digest(pub [u8; 32]);

impl Digest {
    /// The bytes as two numbers, in the same order as the bytes but faster to compare.
    fn halves(&self) -> [u128; 2] {
        let (halves, _) = self.0.as_chunks();
        [0, 1].map(|half| u128::from_be_bytes(halves[half]))
    }
}

impl Ord for Digest {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.halves().cmp(&other.halves())
    }
}

impl PartialOrd for Digest {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl std::fmt::Debug for Digest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&crate::hexadecimal::encode(&self.0))
    }
}

/// Bytes that are buffered before they are passed to BLAKE3. Each call has a fixed cost, and chunks of 1,024 bytes that
/// come together are hashed in parallel.
const BUFFER_BYTES: usize = 4_096;
/// Bytes of the length before a part.
const LENGTH_PREFIX_BYTES: usize = 4;

/// The kind of data that is digested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Domain {
    Job,
    Batch,
    Leaf,
    /// An inner node of a Merkle tree.
    Node,
    Reply,
    Proof,
    Request,
    /// A PBFT batch. `Batch` is a batch of `collect`.
    Order,
    History,
    State,
    /// A VIEW-CHANGE or a NEW-VIEW.
    Change,
    Membership,
}

/// The keys that BLAKE3 derives from the contexts, in the order of [`Domain`]. Deriving them once halves the cost of a
/// short digest.
static CONTEXT_KEYS: LazyLock<[ContextKey; Domain::ALL.len()]> =
    LazyLock::new(|| Domain::ALL.map(|domain| hash_derive_key_context(domain.context())));

impl Domain {
    const ALL: [Self; 12] = [
        Self::Job,
        Self::Batch,
        Self::Leaf,
        Self::Node,
        Self::Reply,
        Self::Proof,
        Self::Request,
        Self::Order,
        Self::History,
        Self::State,
        Self::Change,
        Self::Membership,
    ];

    const fn context(self) -> &'static str {
        match self {
            Self::Job => "tally consensus v1 job",
            Self::Batch => "tally consensus v1 batch",
            Self::Leaf => "tally consensus v1 leaf",
            Self::Node => "tally consensus v1 node",
            Self::Reply => "tally consensus v1 reply",
            Self::Proof => "tally consensus v1 proof",
            Self::Request => "tally consensus v1 request",
            Self::Order => "tally consensus v1 order",
            Self::History => "tally consensus v1 history",
            Self::State => "tally consensus v1 state",
            Self::Change => "tally consensus v1 view change",
            Self::Membership => "tally consensus v1 membership",
        }
    }
}

/// Digests the parts, each with its length, under the domain.
pub(crate) fn digest(suite: Suite, domain: Domain, parts: &[&[u8]]) -> Digest {
    digest_each(suite, domain, |add| {
        for part in parts {
            add(part);
        }
    })
}

/// As [`digest`], of the parts that `feed` passes one after the other, so that the caller need not collect them.
pub(crate) fn digest_each(suite: Suite, domain: Domain, feed: impl FnOnce(&mut dyn FnMut(&[u8]))) -> Digest {
    match suite {
        Suite::Modern => {
            let mut hasher = blake3::Hasher::new_from_context_key(&CONTEXT_KEYS[domain as usize]);
            let mut buffer = SmallVec::<u8, BUFFER_BYTES>::new();
            feed(&mut |part| {
                if buffer.len() + LENGTH_PREFIX_BYTES + part.len() > BUFFER_BYTES {
                    hasher.update(&buffer);
                    buffer.clear();
                }
                buffer.extend_from_slice_copy(&(part.len() as u32).to_be_bytes());
                if LENGTH_PREFIX_BYTES + part.len() > BUFFER_BYTES {
                    // The part does not fit even an empty buffer, so it is hashed directly.
                    hasher.update(&buffer).update(part);
                    buffer.clear();
                } else {
                    buffer.extend_from_slice_copy(part);
                }
            });
            hasher.update(&buffer);
            Digest(*hasher.finalize().as_bytes())
        }
        Suite::Simulation => Digest(crate::simulation::digest(domain as u64, feed)),
        Suite::Report => {
            use md5::Digest as _;
            let mut hasher = md5::Md5::new();
            hasher.update(domain.context());
            feed(&mut |part| {
                hasher.update((part.len() as u32).to_be_bytes());
                hasher.update(part);
            });
            let mut bytes = [0; 32];
            bytes[..16].copy_from_slice(&hasher.finalize());
            Digest(bytes)
        }
    }
}

/// The digest of two digests. Both have the same length, so no lengths are added, and they fill one block of BLAKE3.
pub(crate) fn digest_pair(suite: Suite, domain: Domain, left: Digest, right: Digest) -> Digest {
    match suite {
        Suite::Modern => {
            let mut hasher = blake3::Hasher::new_from_context_key(&CONTEXT_KEYS[domain as usize]);
            hasher.update([left.0, right.0].as_flattened());
            Digest(*hasher.finalize().as_bytes())
        }
        Suite::Simulation | Suite::Report => digest(suite, domain, &[&left.0, &right.0]),
    }
}

/// The digest by which a certificate names its job.
pub fn job_digest(suite: Suite, job: &Job) -> Digest {
    digest(suite, Domain::Job, &[&job.canonical_bytes()])
}

/// The digest of a job with its outcome, on which members vote.
pub(crate) fn leaf(suite: Suite, job: Digest, outcome: &Outcome) -> Digest {
    digest(suite, Domain::Leaf, &[&job.0, outcome.text().as_bytes()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digests_have_the_order_of_their_bytes() {
        let digests = [0, 15, 16, 31].map(|index| {
            let mut bytes = [1; 32];
            bytes[index] = 200;
            Digest(bytes)
        });
        for one in digests {
            for other in digests {
                assert_eq!(one.cmp(&other), one.0.cmp(&other.0));
            }
        }
    }

    /// Moving a byte from one part to the next changes the digest, and so does the domain, in both suites.
    #[test]
    fn part_boundaries_and_domains_change_the_digest() {
        for suite in [Suite::Modern, Suite::Report] {
            let one = digest(suite, Domain::Leaf, &[b"ab", b"c"]);
            assert_ne!(one, digest(suite, Domain::Leaf, &[b"a", b"bc"]));
            assert_ne!(one, digest(suite, Domain::Leaf, &[b"abc"]));
            assert_ne!(one, digest(suite, Domain::Node, &[b"ab", b"c"]));
            assert_eq!(one, digest(suite, Domain::Leaf, &[b"ab", b"c"]));
        }
    }

    /// The digest does not depend on how parts are buffered, whatever their lengths.
    #[test]
    fn parts_are_digested_in_their_order_whatever_their_lengths() {
        let near = BUFFER_BYTES - 2 * LENGTH_PREFIX_BYTES;
        for lengths in [
            vec![0, 0],
            vec![near, 0, 3],
            vec![1, near, LENGTH_PREFIX_BYTES, 1],
            vec![BUFFER_BYTES - LENGTH_PREFIX_BYTES, 1],
            vec![5, BUFFER_BYTES - LENGTH_PREFIX_BYTES + 1, 5],
            vec![3 * BUFFER_BYTES, 7, 2 * BUFFER_BYTES],
        ] {
            let parts: Vec<Vec<u8>> = lengths
                .iter()
                .map(|length| vec![*length as u8; *length])
                .collect();
            let slices: Vec<&[u8]> = parts.iter().map(Vec::as_slice).collect();
            let mut hasher = blake3::Hasher::new_derive_key(Domain::State.context());
            for part in &slices {
                hasher.update(&(part.len() as u32).to_be_bytes()).update(part);
            }
            let actual = digest(Suite::Modern, Domain::State, &slices);
            assert_eq!(actual.0, *hasher.finalize().as_bytes(), "{lengths:?}");
        }
    }

    /// Each domain has the key that is derived from its own context.
    #[test]
    fn each_domain_uses_its_own_context() {
        for (index, domain) in Domain::ALL.into_iter().enumerate() {
            assert_eq!(domain as usize, index);
            let mut hasher = blake3::Hasher::new_derive_key(domain.context());
            hasher.update(&1_u32.to_be_bytes()).update(b"x");
            let actual = digest(Suite::Modern, domain, &[b"x"]);
            assert_eq!(actual.0, *hasher.finalize().as_bytes());
        }
    }

    /// The report's suite is MD5, with 16 bytes.
    #[test]
    fn the_report_suite_digests_to_sixteen_bytes() {
        let digest = digest(Suite::Report, Domain::Job, &[b"x"]);
        assert_eq!(digest.0[16..], [0; 16]);
        assert_ne!(digest.0[..16], [0; 16]);
    }
}

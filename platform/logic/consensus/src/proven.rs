//! A cache of valid signatures, so that each is verified once.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::marker::PhantomData;

use tally_model::Suite;

use crate::digest::{Digest, Domain, digest};

/// The digests of what was verified; the oldest is dropped first.
#[derive(Debug)]
pub(crate) struct Proven {
    most: usize,
    known: BTreeSet<Digest>,
    order: VecDeque<Digest>,
}

impl Proven {
    /// A cache of at most `most` signatures.
    pub(crate) const fn new(most: usize) -> Self {
        Self {
            most,
            known: BTreeSet::new(),
            order: VecDeque::new(),
        }
    }

    pub(crate) fn contains(&self, proof: &Digest) -> bool {
        self.known.contains(proof)
    }

    pub(crate) fn remember(&mut self, proof: Digest) {
        if self.known.insert(proof) {
            self.order.push_back(proof);
        }
        while self.order.len() > self.most {
            if let Some(old) = self.order.pop_front() {
                self.known.remove(&old);
            }
        }
    }
}

/// The most signatures that the machines of one thread share.
const SHARED: usize = 1 << 14;

thread_local! {
    static OF_THREAD: RefCell<Option<Proven>> = const { RefCell::new(None) };
}

/// While this value lives, the state machines on this thread share a cache of valid Ed25519 signatures. It is meant for
/// simulations, in which one thread runs all members of all sets. Results and counters are the same as without it, because
/// a signature is valid or not whoever checks. The cache holds the last 16,384 valid signatures, by a BLAKE3 digest of key,
/// bytes and signature; invalid ones are checked each time.
#[derive(Debug)]
#[must_use = "it ends when it is dropped"]
pub struct SharedProofs(PhantomData<*const ()>);

impl SharedProofs {
    /// Begins with an empty cache; an earlier one on this thread ends.
    pub fn begin() -> Self {
        OF_THREAD.set(Some(Proven::new(SHARED)));
        Self(PhantomData)
    }
}

impl Drop for SharedProofs {
    fn drop(&mut self) {
        OF_THREAD.set(None);
    }
}

/// The result of `check` for these parts (key, bytes, signature), from the cache if it was true before.
pub(crate) fn once(parts: &[&[u8]], check: impl FnOnce() -> bool) -> bool {
    OF_THREAD.with_borrow_mut(|shared| {
        let Some(proven) = shared else {
            return check();
        };
        // This digest is as strong as the signature itself.
        let proof = digest(Suite::Modern, Domain::Proof, parts);
        if proven.contains(&proof) {
            return true;
        }
        let holds = check();
        if holds {
            proven.remember(proof);
        }
        holds
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Keys;

    /// The cache drops entries in the order in which they came.
    #[test]
    fn only_so_many_are_remembered() {
        let mut proven = Proven::new(2);
        let proofs = [1, 2, 3].map(|byte| Digest([byte; 32]));
        for proof in proofs {
            proven.remember(proof);
        }
        assert_eq!(proofs.map(|proof| proven.contains(&proof)), [false, true, true]);
    }

    /// A cached result counts for one key, bytes and signature only, and is computed once while it is shared.
    #[test]
    fn a_shared_proof_is_of_one_signature_only() {
        let (one, two) = (
            Keys::generate(Suite::Modern, [1; 32]).unwrap(),
            Keys::generate(Suite::Modern, [2; 32]).unwrap(),
        );
        let (signature, other) = (one.sign(b"x"), one.sign(b"y"));
        let shared = SharedProofs::begin();
        for _ in 0..2 {
            assert!(one.public_key().verify(b"x", &signature));
            assert!(!one.public_key().verify(b"y", &signature));
            assert!(!one.public_key().verify(b"x", &other));
            assert!(!two.public_key().verify(b"x", &signature));
        }
        assert!(once(&[b"a"], || true));
        assert!(once(&[b"a"], || false), "not computed again");
        drop(shared);
        assert!(!once(&[b"a"], || false), "nothing is shared any more");
    }
}

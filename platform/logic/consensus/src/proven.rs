//! A cache of valid signatures, so that each is verified once.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::marker::PhantomData;

use tally_model::Suite;

use crate::digest::{Digest, Domain, digest};

/// The digests of what was verified; the oldest is dropped first.
#[derive(Debug)]
pub(crate) struct SignatureCache {
    capacity: usize,
    known: BTreeSet<Digest>,
    oldest_first: VecDeque<Digest>,
}

impl SignatureCache {
    /// A cache of at most `capacity` signatures.
    pub(crate) const fn new(capacity: usize) -> Self {
        Self {
            capacity,
            known: BTreeSet::new(),
            oldest_first: VecDeque::new(),
        }
    }

    pub(crate) fn contains(&self, cache_key: &Digest) -> bool {
        self.known.contains(cache_key)
    }

    pub(crate) fn insert(&mut self, cache_key: Digest) {
        if self.known.insert(cache_key) {
            self.oldest_first.push_back(cache_key);
        }
        while self.oldest_first.len() > self.capacity {
            if let Some(oldest) = self.oldest_first.pop_front() {
                self.known.remove(&oldest);
            }
        }
    }
}

/// Capacity of the cache that the state machines of one thread share.
const SHARED_CAPACITY: usize = 1 << 14;

thread_local! {
    static THREAD_CACHE: RefCell<Option<SignatureCache>> = const { RefCell::new(None) };
}

/// While this value lives, the state machines on this thread share a cache of valid Ed25519 signatures. It is meant for
/// simulations, in which one thread runs all members of all sets. Results and counters are the same as without it, because
/// a signature is valid or not whoever checks. The cache holds the last 16,384 valid signatures, by a BLAKE3 digest of key,
/// bytes and signature; invalid ones are checked each time.
#[derive(Debug)]
#[must_use = "it ends when it is dropped"]
pub struct SharedSignatureCache(
    /// The raw pointer makes the type `!Send`, so that it is dropped on the thread whose cache it ends.
    PhantomData<*const ()>,
);

impl SharedSignatureCache {
    /// Begins with an empty cache; an earlier one on this thread ends.
    pub fn begin() -> Self {
        THREAD_CACHE.set(Some(SignatureCache::new(SHARED_CAPACITY)));
        Self(PhantomData)
    }
}

impl Drop for SharedSignatureCache {
    fn drop(&mut self) {
        THREAD_CACHE.set(None);
    }
}

/// The result of `check` for these parts (key, bytes, signature), from the cache if it was true before.
pub(crate) fn verify_cached(parts: &[&[u8]], check: impl FnOnce() -> bool) -> bool {
    THREAD_CACHE.with_borrow_mut(|shared| {
        let Some(cache) = shared else {
            return check();
        };
        // This digest is as strong as the signature itself.
        let cache_key = digest(Suite::Modern, Domain::Proof, parts);
        if cache.contains(&cache_key) {
            return true;
        }
        let valid = check();
        if valid {
            cache.insert(cache_key);
        }
        valid
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Keys;

    /// The cache drops entries in the order in which they came.
    #[test]
    fn the_cache_evicts_the_oldest_entry() {
        let mut cache = SignatureCache::new(2);
        let proofs = [1, 2, 3].map(|byte| Digest([byte; 32]));
        for cache_key in proofs {
            cache.insert(cache_key);
        }
        assert_eq!(
            proofs.map(|cache_key| cache.contains(&cache_key)),
            [false, true, true]
        );
    }

    /// A cached result counts for one key, bytes and signature only, and is computed once while it is shared.
    #[test]
    fn a_shared_cache_entry_covers_one_signature_only() {
        let (one, two) = (
            Keys::generate(Suite::Modern, [1; 32]).unwrap(),
            Keys::generate(Suite::Modern, [2; 32]).unwrap(),
        );
        let (signature, other) = (one.sign(b"x"), one.sign(b"y"));
        let shared = SharedSignatureCache::begin();
        for _ in 0..2 {
            assert!(one.public_key().verify(b"x", &signature));
            assert!(!one.public_key().verify(b"y", &signature));
            assert!(!one.public_key().verify(b"x", &other));
            assert!(!two.public_key().verify(b"x", &signature));
        }
        assert!(verify_cached(&[b"a"], || true));
        assert!(verify_cached(&[b"a"], || false), "not computed again");
        drop(shared);
        assert!(!verify_cached(&[b"a"], || false), "nothing is shared any more");
    }
}

//! Signs and verifies with this member's keys, and counts both. In `pbft`, COMMIT and STATUS, which are never shown to a third party, carry
//! MACs under keys that two members share; everything else is signed.

use std::collections::{BTreeMap, VecDeque};

use crate::Signature;
use crate::membership::Membership;
use crate::replica::{MemberIdentity, Refusal, SignatureCounts};

/// Signatures that are kept for further receivers: those of the batches in flight, and as many again.
const RECENT_SIGNATURES: usize = 16;

/// How many message authentication codes were made and checked. The suite `report` uses signatures instead,
/// which count here as well, once for all receivers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Macs {
    /// MACs generated.
    pub made: u64,
    /// MACs verified.
    pub checked: u64,
}

/// This member's keys, with counters.
#[derive(Debug)]
pub(crate) struct Signer {
    pub(crate) identity: MemberIdentity,
    pub(crate) signature_counts: SignatureCounts,
    pub(crate) macs: Macs,
    /// The MAC key shared with each other replica, by its index.
    session_keys: BTreeMap<u8, [u8; 32]>,
    /// The statements that were signed in place of a MAC, with their signatures, the newest first.
    recently_signed: VecDeque<(Vec<u8>, Signature)>,
}

impl Signer {
    pub(crate) fn new(identity: MemberIdentity) -> Self {
        Self {
            identity,
            signature_counts: SignatureCounts::default(),
            macs: Macs::default(),
            session_keys: BTreeMap::new(),
            recently_signed: VecDeque::new(),
        }
    }

    /// Derives the session keys shared with every other member, in the suite `modern`. Both ends derive the same key,
    /// and nobody else can.
    pub(crate) fn derive_session_keys(&mut self, membership: &Membership, me: u8) {
        let own_key = self.identity.keys.public_key().to_string();
        self.session_keys = membership
            .replicas()
            .filter(|(index, _)| *index != me)
            .filter_map(|(index, peer)| {
                let secret = self.identity.keys.shared_secret(&peer.key)?;
                let peer_key = peer.key.to_string();
                // The keys are sorted, so that both ends hash the same bytes.
                let (low, high) = if own_key < peer_key {
                    (&own_key, &peer_key)
                } else {
                    (&peer_key, &own_key)
                };
                let mut hasher =
                    blake3::Hasher::new_derive_key("tally consensus v1 key of a pair of replicas");
                hasher
                    .update(&secret)
                    .update(low.as_bytes())
                    .update(high.as_bytes());
                Some((index, *hasher.finalize().as_bytes()))
            })
            .collect();
    }

    pub(crate) fn sign(&mut self, statement: &[u8]) -> Signature {
        self.signature_counts.signed += 1;
        self.identity.keys.sign(statement)
    }

    pub(crate) fn verify(
        &mut self,
        key: &crate::PublicKey,
        statement: &[u8],
        signature: &[u8],
    ) -> Result<(), Refusal> {
        self.signature_counts.verified += 1;
        if key.verify(statement, signature) {
            Ok(())
        } else {
            Err(Refusal::Signature)
        }
    }

    pub(crate) fn verify_replica(
        &mut self,
        membership: &Membership,
        member: u8,
        statement: &[u8],
        signature: &[u8],
    ) -> Result<(), Refusal> {
        let peer = membership.replica(member).ok_or(Refusal::NotAMember)?;
        self.verify(&peer.key, statement, signature)
    }

    /// Authenticates a statement for one receiver: with a MAC, or with a signature if the two share no session key.
    pub(crate) fn authenticate_for(&mut self, to: u8, statement: &[u8]) -> Signature {
        if let Some(key) = self.session_keys.get(&to) {
            self.macs.made += 1;
            return Signature::from(*blake3::keyed_hash(key, statement).as_bytes());
        }
        // Unlike a MAC, one signature serves every receiver, and a retransmission too.
        if let Some((_, signature)) = self
            .recently_signed
            .iter()
            .find(|(signed, _)| signed == statement)
        {
            return signature.clone();
        }
        self.macs.made += 1;
        let signature = self.identity.keys.sign(statement);
        self.recently_signed.truncate(RECENT_SIGNATURES - 1);
        self.recently_signed
            .push_front((statement.to_vec(), signature.clone()));
        signature
    }

    /// Whether `from` authenticated the statement for this member. The comparison takes the same time for every wrong tag.
    pub(crate) fn check_tag(
        &mut self,
        membership: &Membership,
        from: u8,
        statement: &[u8],
        tag: &[u8],
    ) -> Result<(), Refusal> {
        let peer = membership.replica(from).ok_or(Refusal::NotAMember)?;
        self.macs.checked += 1;
        let valid = match self.session_keys.get(&from) {
            Some(key) => <[u8; 32]>::try_from(tag)
                .is_ok_and(|tag| blake3::keyed_hash(key, statement) == blake3::Hash::from_bytes(tag)),
            None => peer.key.verify(statement, tag),
        };
        if valid { Ok(()) } else { Err(Refusal::Signature) }
    }
}

//! Messages of the largest size that the transport accepts, and larger.
//!
//! On a real platform the transport drops larger messages (`platform/io/wire/tests/packet/giants.rs`). Here machines get
//! them nevertheless, so that their own limits are tested.

use crate::packet::Packet;
use tally_consensus::pbft::{
    Batch, CheckpointProof, MAX_MISSING_BATCHES, MAX_WINDOW, PreparedProof, State, ViewChange,
};
use tally_consensus::{Body, Digest, Item, MAX_BATCH, MAX_SIGNATURE, Vote, pbft};
use tally_model::{Epoch, Outcome};

/// The epoch that made-up proofs claim. Their signatures are invalid in any epoch.
const FAKE_EPOCH: Epoch = Epoch(6);
/// The size of the snapshot in a made-up `State` message.
const SNAPSHOT_BYTES: usize = 256 * 1024;
/// Views ahead of the current one, because votes kept for later views have to be limited too.
const VIEWS_AHEAD: u32 = 1_000;

/// Enlarges a packet in one of several ways. A packet with nothing to repeat stays as it is.
pub(super) fn enlarge(packet: &mut Packet, random_bits: u64) {
    let Packet::Set(message) = packet else {
        return;
    };

    // Each choice uses different bits of the random number. `excess` is 0 (at the limit) or 1 (just beyond it).
    let excess = (random_bits >> 8 & 1) as usize;
    let count = MAX_BATCH + excess;
    match &mut message.body {
        Body::Propose(original) => original.items = repeated(&original.items, count),
        Body::PrePrepare(original) => {
            original.propose.items = repeated(&original.propose.items, count);
            original.outcomes = repeated(&original.outcomes, count);
        }
        Body::Commit(original) => original.outcomes = repeated(&original.outcomes, count),
        Body::Reply(original) => original.outcomes = repeated(&original.outcomes, count),
        Body::NoQuorum(original) => original.missing = vec![0; count],
        Body::Health(original) => original.silent = vec![0; count],
        Body::Pbft(body) => match &mut **body {
            pbft::Body::PrePrepare(original) if !original.batch.requests.is_empty() => {
                original.batch.requests = repeated(&original.batch.requests, count);
                let is_for_future_view = random_bits >> 9 & 1 == 1;
                if is_for_future_view {
                    message.view = message.view.wrapping_add(VIEWS_AHEAD);
                }
            }
            other => *other = oversized_body(other, message.view, random_bits >> 10, excess),
        },
    }
}

/// The oversized message that a member of a `pbft` set sends instead of `body`.
fn oversized_body(body: &pbft::Body, view: u32, random_bits: u64, excess: usize) -> pbft::Body {
    let count = MAX_BATCH + excess;
    match (body, random_bits % 4) {
        (pbft::Body::Request(original), _) => {
            let items: Vec<Item> = repeated(&original.items, count);
            pbft::Body::Request(pbft::Request {
                items: items.into(),
                ..original.clone()
            })
        }
        (pbft::Body::Reply(original), _) => {
            let outcomes: Vec<Outcome> = repeated(&original.outcomes, count);
            pbft::Body::Reply(pbft::Reply {
                outcomes: outcomes.into(),
                ..original.clone()
            })
        }
        (pbft::Body::Status(original), _) => pbft::Body::Status(pbft::Status {
            missing: (0..MAX_MISSING_BATCHES + excess)
                .map(|n| fake_digest(random_bits ^ n as u64))
                .collect(),
            ..original.clone()
        }),
        // Any other message is replaced by one of four large kinds, chosen at random.
        (_, 0) => pbft::Body::Batches(vec![Batch::default(); MAX_MISSING_BATCHES + excess]),
        (_, 1) => pbft::Body::State(State {
            proof: fake_proof(random_bits),
            snapshot: vec![random_bits as u8; SNAPSHOT_BYTES],
        }),
        (_, 2) => pbft::Body::NewView(pbft::NewView {
            changes: (0..count)
                .map(|member| fake_view_change(member as u8, view, random_bits, 1))
                .collect(),
            orders: Vec::new(),
            signature: vec![0; MAX_SIGNATURE].into(),
        }),
        (_, _) => pbft::Body::ViewChange(fake_view_change(
            (random_bits >> 2) as u8 % 8,
            view,
            random_bits,
            MAX_WINDOW + excess,
        )),
    }
}

fn fake_view_change(member: u8, view: u32, random_bits: u64, proof_count: usize) -> ViewChange {
    let prepared = (1..=proof_count as u64).map(|sequence| PreparedProof {
        epoch: FAKE_EPOCH,
        view,
        sequence,
        digest: fake_digest(random_bits ^ sequence),
        signature: vec![0; MAX_SIGNATURE].into(),
        prepares: fake_votes(),
    });
    ViewChange {
        view: view.wrapping_add(1),
        member,
        stable: Some(fake_proof(random_bits)),
        prepared: prepared.collect(),
        signature: vec![0; MAX_SIGNATURE].into(),
    }
}

fn fake_proof(random_bits: u64) -> CheckpointProof {
    CheckpointProof {
        epoch: FAKE_EPOCH,
        sequence: random_bits >> 2,
        digest: fake_digest(random_bits),
        votes: fake_votes(),
    }
}

fn fake_votes() -> Vec<Vote> {
    let vote = |member| Vote {
        member,
        signature: vec![0; MAX_SIGNATURE].into(),
    };
    (0..7).map(vote).collect()
}

fn fake_digest(random_bits: u64) -> Digest {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&random_bits.to_le_bytes());
    Digest(bytes)
}

/// Repeats `values` until there are `count`; empty if `values` is empty.
fn repeated<T: Clone>(values: &[T], count: usize) -> Vec<T> {
    values.iter().cycle().take(count).cloned().collect()
}

#[cfg(test)]
mod tests {
    use tally_model::{Layer, SetId};

    use super::*;

    fn packet(body: Body) -> Packet {
        Packet::Set(tally_consensus::Message {
            set: SetId {
                layer: Layer::Add,
                number: 0,
            },
            epoch: Epoch(1),
            view: 0,
            body,
        })
    }

    /// Every `pbft` message grows, whichever way is drawn, even a PRE-PREPARE with an empty batch.
    #[test]
    fn enlarge_grows_pbft_messages() {
        let prepare = pbft::Body::Prepare(pbft::Prepare {
            sequence: 1,
            member: 0,
            digest: fake_digest(0),
            signature: Vec::new().into(),
        });
        let pre_prepare = pbft::Body::PrePrepare(pbft::PrePrepare {
            sequence: 1,
            batch: Batch::default(),
            signature: Vec::new().into(),
        });
        for body in [prepare, pre_prepare] {
            let original = packet(Body::Pbft(Box::new(body)));
            let size = |packet: &Packet| format!("{packet:?}").len();
            for variant in 0..4 {
                let mut enlarged = original.clone();
                enlarge(&mut enlarged, variant << 10);
                assert!(size(&enlarged) > 2 * size(&original), "{enlarged:?}");
            }
        }
    }

    /// A packet with nothing to repeat stays unchanged, and is not counted as a lie.
    #[test]
    fn enlarge_leaves_an_empty_reply_unchanged() {
        let original = packet(Body::Reply(tally_consensus::Reply {
            slot: 0,
            timestamp: 1,
            sequence: 1,
            outcomes: Vec::new(),
            votes: Vec::new(),
            signature: Vec::new().into(),
        }));
        let mut enlarged = original.clone();
        enlarge(&mut enlarged, 0);
        assert_eq!(enlarged, original);
    }
}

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

/// Bytes of a state.
const SNAPSHOT_BYTES: usize = 256 * 1024;
/// Views ahead of the current one, because votes kept for later views have to be limited too.
const VIEWS_AHEAD: u32 = 1_000;

/// Enlarges a packet in one of several ways. A packet with nothing to repeat stays as it is.
pub(super) fn enlarge(packet: &mut Packet, random_bits: u64) {
    let Packet::Set(message) = packet else {
        return;
    };

    // At the bound, or one beyond.
    let excess = (random_bits >> 8 & 1) as usize;
    let count = MAX_BATCH + excess;
    match &mut message.body {
        Body::Propose(it) => it.items = repeated(&it.items, count),
        Body::PrePrepare(it) => {
            it.propose.items = repeated(&it.propose.items, count);
            it.outcomes = repeated(&it.outcomes, count);
        }
        Body::Commit(it) => it.outcomes = repeated(&it.outcomes, count),
        Body::Reply(it) => it.outcomes = repeated(&it.outcomes, count),
        Body::NoQuorum(it) => it.missing = vec![0; count],
        Body::Health(it) => it.silent = vec![0; count],
        Body::Pbft(body) => match &mut **body {
            pbft::Body::PrePrepare(it) if !it.batch.requests.is_empty() => {
                it.batch.requests = repeated(&it.batch.requests, count);
                message.view = message
                    .view
                    .wrapping_add(VIEWS_AHEAD * (random_bits >> 9 & 1) as u32);
            }
            other => *other = oversized_body(other, message.view, random_bits >> 10, excess),
        },
    }
}

/// The oversized message that a member of a `pbft` set sends instead of `body`.
fn oversized_body(body: &pbft::Body, view: u32, random_bits: u64, excess: usize) -> pbft::Body {
    let count = MAX_BATCH + excess;
    match (body, random_bits % 4) {
        (pbft::Body::Request(it), _) => {
            let items: Vec<Item> = repeated(&it.items, count);
            pbft::Body::Request(pbft::Request {
                items: items.into(),
                ..it.clone()
            })
        }
        (pbft::Body::Reply(it), _) => {
            let outcomes: Vec<Outcome> = repeated(&it.outcomes, count);
            pbft::Body::Reply(pbft::Reply {
                outcomes: outcomes.into(),
                ..it.clone()
            })
        }
        (pbft::Body::Status(it), _) => pbft::Body::Status(pbft::Status {
            missing: (0..MAX_MISSING_BATCHES + excess)
                .map(|n| digest(random_bits ^ n as u64))
                .collect(),
            ..it.clone()
        }),
        (_, 0) => pbft::Body::Batches(vec![Batch::default(); MAX_MISSING_BATCHES + excess]),
        (_, 1) => pbft::Body::State(State {
            proof: proof(random_bits),
            snapshot: vec![random_bits as u8; SNAPSHOT_BYTES],
        }),
        (_, 2) => pbft::Body::NewView(pbft::NewView {
            changes: (0..count)
                .map(|member| view_change(member as u8, view, random_bits, 1))
                .collect(),
            orders: Vec::new(),
            signature: vec![0; MAX_SIGNATURE].into(),
        }),
        (_, _) => pbft::Body::ViewChange(view_change(
            (random_bits >> 2) as u8 % 8,
            view,
            random_bits,
            MAX_WINDOW + excess,
        )),
    }
}

fn view_change(member: u8, view: u32, random_bits: u64, proofs: usize) -> ViewChange {
    let prepared = (1..=proofs as u64).map(|sequence| PreparedProof {
        epoch: Epoch(6),
        view,
        sequence,
        digest: digest(random_bits ^ sequence),
        signature: vec![0; MAX_SIGNATURE].into(),
        prepares: votes(),
    });
    ViewChange {
        view: view.wrapping_add(1),
        member,
        stable: Some(proof(random_bits)),
        prepared: prepared.collect(),
        signature: vec![0; MAX_SIGNATURE].into(),
    }
}

fn proof(random_bits: u64) -> CheckpointProof {
    CheckpointProof {
        epoch: Epoch(6),
        sequence: random_bits >> 2,
        digest: digest(random_bits),
        votes: votes(),
    }
}

fn votes() -> Vec<Vote> {
    let vote = |member| Vote {
        member,
        signature: vec![0; MAX_SIGNATURE].into(),
    };
    (0..7).map(vote).collect()
}

fn digest(random_bits: u64) -> Digest {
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
            digest: digest(0),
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

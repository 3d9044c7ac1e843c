//! Packets at and beyond the limits on size, element count and nesting.

use tally_consensus::pbft::{
    Batch, Body, CheckpointProof, MAX_MISSING_BATCHES, MAX_WINDOW, NewView, PreparedProof, Request, Status,
    ViewChange,
};
use tally_consensus::{Digest, Item, MAX_BATCH, MAX_SIGNATURE, Message, Vote};
use tally_model::{Epoch, Layer, SetId};
use tally_roles::packet::Packet;
use tally_wire::{Error, MAX_PACKET, decode, encode};

use super::plain_job;

fn packet(body: Body) -> Packet {
    Packet::Set(Message {
        set: SetId {
            layer: Layer::Add,
            number: 0,
        },
        epoch: Epoch(1),
        view: 0,
        body: tally_consensus::Body::Pbft(Box::new(body)),
    })
}

fn status(missing: usize) -> Body {
    Body::Status(Status {
        member: 0,
        executed: 0,
        stable: 0,
        changing: false,
        asks: true,
        missing: vec![Digest([0; 32]); missing],
        tag: vec![0; 32].into(),
    })
}

fn request(items: usize) -> Request {
    let item = Item {
        job: plain_job(1),
        work_key: 0,
        result: None,
    };
    Request {
        incarnation: 0,
        slot: 0,
        timestamp: 1,
        items: vec![item; items].into(),
        signature: vec![0; 64].into(),
    }
}

fn batches(batches: usize, requests: usize) -> Body {
    let batch = Batch {
        requests: vec![request(1); requests],
        reconfig: None,
    };
    Body::Batches(vec![batch; batches])
}

/// A view change with proofs for `sequences` sequence numbers, each with `votes` votes.
fn view_change(sequences: usize, votes: usize) -> ViewChange {
    let vote = Vote {
        member: 0,
        signature: vec![0; 64].into(),
    };
    let votes = vec![vote; votes];
    let proof = PreparedProof {
        epoch: Epoch(1),
        view: 0,
        sequence: 1,
        digest: Digest([0; 32]),
        signature: vec![0; MAX_SIGNATURE].into(),
        prepares: votes.clone(),
    };
    ViewChange {
        view: 1,
        member: 0,
        stable: Some(CheckpointProof {
            epoch: Epoch(1),
            sequence: 1,
            digest: Digest([0; 32]),
            votes,
        }),
        prepared: vec![proof; sequences].into(),
        signature: vec![0; MAX_SIGNATURE].into(),
    }
}

fn new_view(changes: usize) -> Body {
    Body::NewView(NewView {
        changes: vec![view_change(1, 5); changes],
        orders: Vec::new(),
        signature: vec![0; 64].into(),
    })
}

/// A field at its limit is accepted; one element more is refused with the name of the field.
#[test]
fn an_oversized_field_is_named_in_the_error() {
    for body in [
        status(MAX_MISSING_BATCHES),
        batches(MAX_MISSING_BATCHES, 1),
        batches(1, MAX_BATCH),
        Body::Request(request(MAX_BATCH)),
        Body::ViewChange(view_change(MAX_WINDOW, 5)),
        Body::ViewChange(view_change(1, 64)),
        new_view(64),
    ] {
        let packet = packet(body);
        assert_eq!(decode(&encode(&packet)), Ok(packet));
    }
    let table = [
        (status(MAX_MISSING_BATCHES + 1), "status.missing"),
        (batches(MAX_MISSING_BATCHES + 1, 1), "batches"),
        (batches(1, MAX_BATCH + 1), "batch.requests"),
        (Body::Request(request(MAX_BATCH + 1)), "request.items"),
        (
            Body::ViewChange(view_change(MAX_WINDOW + 1, 1)),
            "view_change.prepared",
        ),
        (Body::ViewChange(view_change(0, 65)), "checkpoint_proof.votes"),
        (new_view(65), "new_view.changes"),
    ];
    for (body, field) in table {
        assert_eq!(decode(&encode(&packet(body))), Err(Error::OutOfRange(field)));
    }
    let oversize = encode(&packet(Body::ViewChange(view_change(MAX_WINDOW, 64))));
    assert_eq!(decode(&oversize), Err(Error::TooLarge(oversize.len())));
}

/// A valid packet with `unknown` bytes appended.
fn with_trailing(unknown: &[u8]) -> Vec<u8> {
    [&encode(&packet(status(1)))[..], unknown].concat()
}

/// The decoder's error message for these bytes.
fn decode_error(bytes: &[u8]) -> String {
    match decode(bytes) {
        Err(Error::Schema(error)) => error.to_string(),
        other => panic!("{other:?}"),
    }
}

/// No message type is recursive, so only unknown fields can nest deeply. Shallow ones are skipped, and deep ones are refused
/// before the stack overflows.
#[test]
fn deep_nesting_is_rejected() {
    // Field 15 as a group, opened and closed again.
    let groups = |depth: usize| [vec![0x7b; depth], vec![0x7c; depth]].concat();
    assert_eq!(decode(&with_trailing(&groups(50))), Ok(packet(status(1))));
    let room = MAX_PACKET - with_trailing(&[]).len();
    for deep in [groups(200), groups(room / 2), vec![0x7b; room]] {
        let error = decode_error(&with_trailing(&deep));
        assert!(error.contains("recursion limit"), "{error}");
    }
}

/// A declared length beyond the actual data is refused, at the top level of the packet and inside a field.
#[test]
fn a_length_beyond_the_packet_is_refused() {
    let lengths = [
        &[0xff, 0xff, 0xff, 0xff, 0x07][..],
        &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f],
        &[0xff, 0xff, 0x3f],
        &[0x04],
    ];
    for length in lengths {
        let too_long = |key: &[u8]| [key, length, &[1]].concat();
        // Fields 8 to 15 are unknown.
        for field in 1..=15 {
            let error = decode_error(&too_long(&[field << 3 | 2]));
            assert!(error.contains("underflow"), "field {field}: {error}");
        }
        // A message of a set (6) that contains the unknown field 30.
        let inner = too_long(&[0xf2, 0x01]);
        let outer = [&[6 << 3 | 2, inner.len() as u8][..], &inner].concat();
        assert!(decode_error(&outer).contains("underflow"));
        // The packet goes on, so that only the field around it is too short.
        let error = decode_error(&[&outer[..], &with_trailing(&[])].concat());
        assert!(
            error.contains("underflow") || error.contains("length exceeded"),
            "{error}"
        );
    }
}

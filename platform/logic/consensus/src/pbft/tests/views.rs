//! View changes: VIEW-CHANGEs that are out of bounds, stale or forged, and NEW-VIEWs built from them.

use super::samples::{
    RECEIVER, STABLE, deliver, is_untouched, request, sample_messages, signed, stable, with_bad_signatures,
};
use super::{proof, receiver, replicas};
use crate::digest::Digest;
use crate::message::pbft::{Body, NewView, Order, PreparedProof, ViewChange};
use crate::pbft::Replica;
use crate::pbft::log::Log;
use crate::pbft::view::View;
use crate::{Refusal, Signature};

/// The sample VIEW-CHANGEs and NEW-VIEWs; the first of each pair has no certificates.
fn view_change_samples(replicas: &mut [Replica]) -> ([ViewChange; 2], [NewView; 2]) {
    let (mut changes, mut new_views) = (Vec::new(), Vec::new());
    for (_, body) in sample_messages(replicas) {
        match body {
            Body::ViewChange(change) => changes.push(change),
            Body::NewView(new) => new_views.push(new),
            _ => {}
        }
    }
    (changes.try_into().unwrap(), new_views.try_into().unwrap())
}

/// The certificates in a VIEW-CHANGE must lie between its watermarks, ascend strictly, and be of earlier views. Otherwise it is
/// rejected, even if each of them is valid (section 4.4).
#[test]
fn view_change_certificates_must_lie_between_the_watermarks() {
    let mut replicas = replicas();
    let window = replicas[0].settings.window;
    let digest = Digest([7; 32]);
    let ([_, full], _) = view_change_samples(&mut replicas);
    let mut at = |view, sequence| proof(&mut replicas, view, sequence, digest);
    let (first, last) = (at(0, STABLE + 1), at(0, STABLE + window));
    let (low, high) = (at(0, STABLE), at(0, STABLE + window + 1));
    let (same, later) = (at(1, STABLE + 1), at(2, STABLE + 1));
    for (prepared, good) in [
        (vec![first.clone(), last.clone()], true),
        (vec![last, first.clone()], false),
        (vec![first.clone(), first], false),
        (vec![low], false),
        (vec![high], false),
        (vec![same], false),
        (vec![later], false),
    ] {
        let change = Body::ViewChange(ViewChange {
            prepared: prepared.into(),
            ..full.clone()
        });
        let change = signed(&mut replicas, 1, change);
        let want = if good { Ok(()) } else { Err(Refusal::OutOfBounds) };
        assert_eq!(deliver(&mut receiver(), 1, change.clone()).0, want, "{change:?}");
    }
}

/// A member's first VIEW-CHANGE for its highest view counts; neither a replay nor a different one replaces it. A replica rejects
/// its own VIEW-CHANGE from others, and does not follow a single member out of the view.
#[test]
fn only_the_highest_view_change_of_a_member_counts() {
    let mut replicas = replicas();
    let ([bare, full], _) = view_change_samples(&mut replicas);
    let mut for_view = |member, view, change: &ViewChange| {
        let change = ViewChange {
            view,
            member,
            ..change.clone()
        };
        signed(&mut replicas, view, Body::ViewChange(change))
    };
    let mut replica = receiver();
    for (member, view, change, want) in [
        (1, 5, &bare, Ok(())),
        (1, 5, &bare, Ok(())),
        (1, 5, &full, Err(Refusal::Stale)),
        (1, 3, &bare, Err(Refusal::Stale)),
        (RECEIVER, 5, &bare, Err(Refusal::Misdirected)),
    ] {
        let body = for_view(member, view, change);
        assert_eq!(deliver(&mut replica, view, body).0, want, "{member} {view}");
        let kept = replica
            .view_changes
            .get(1)
            .map(|change| (change.view, change.stable.is_some()));
        assert_eq!(kept, Some((5, false)));
        assert_eq!((replica.view(), replica.is_changing_view()), (0, false));
    }
    // Two of four include a correct member, so the replica joins the lower of their two views.
    assert_eq!(deliver(&mut replica, 3, for_view(3, 3, &bare)).0, Ok(()));
    assert_eq!((replica.view(), replica.is_changing_view()), (3, true));
}

/// A replica skips verifying a certificate only if it has its own for the same batch and view. The new primary verifies all
/// of them, because it forwards the VIEW-CHANGE.
#[test]
fn verification_is_skipped_only_for_certificates_in_the_log() {
    let mut replicas = replicas();
    let digest = Digest([7; 32]);
    let ([_, full], _) = view_change_samples(&mut replicas);
    let own = proof(&mut replicas, 0, STABLE + 1, digest);
    let forged = |view, digest| PreparedProof {
        view,
        digest,
        signature: vec![0; 64].into(),
        ..own.clone()
    };
    for (target, proof, want) in [
        (5, forged(0, digest), Ok(())),
        (5, forged(0, Digest([8; 32])), Err(Refusal::Signature)),
        (5, forged(4, digest), Err(Refusal::Signature)),
        (u32::from(RECEIVER), forged(0, digest), Err(Refusal::Signature)),
    ] {
        let mut replica = receiver();
        replica.log.entry(STABLE + 1).prepared_proof = Some(own.clone());
        let change = Body::ViewChange(ViewChange {
            view: target,
            prepared: [proof.clone()].into(),
            ..full.clone()
        });
        let change = signed(&mut replicas, target, change);
        assert_eq!(
            deliver(&mut replica, target, change).0,
            want,
            "{target} {proof:?}"
        );
    }
}

/// A VIEW-CHANGE inside a NEW-VIEW is verified in full unless an identical one was received before. One for another view does
/// not count.
#[test]
fn a_new_view_with_forged_view_changes_is_rejected() {
    let mut replicas = replicas();
    let ([bare, _], [_, new_view]) = view_change_samples(&mut replicas);
    let received = ViewChange { member: 3, ..bare };
    let received = signed(&mut replicas, 1, Body::ViewChange(received));
    for bad in with_bad_signatures(&mut replicas, 1, &Body::NewView(new_view.clone())) {
        let mut replica = receiver();
        assert_eq!(deliver(&mut replica, 1, received.clone()).0, Ok(()));
        assert_eq!(deliver(&mut replica, 1, bad).0, Err(Refusal::Signature));
        assert_eq!(replica.view(), 0);
    }
    for view in [0, 2, 5] {
        let mut other = new_view.clone();
        other.changes[0].view = view;
        let change = Body::ViewChange(other.changes[0].clone());
        if let Body::ViewChange(change) = signed(&mut replicas, view, change) {
            other.changes[0] = change;
        }
        let other = signed(&mut replicas, 1, Body::NewView(other));
        let mut replica = receiver();
        assert_eq!(
            deliver(&mut replica, 1, other).0,
            Err(Refusal::Certificate),
            "{view}"
        );
        assert!(is_untouched(&replica));
    }
}

/// A NEW-VIEW carries its starting checkpoint. It is accepted once, and never moves a replica to a lower view.
#[test]
fn a_new_view_is_accepted_once_and_never_lowers_the_view() {
    let mut replicas = replicas();
    let (_, [bare, full]) = view_change_samples(&mut replicas);
    let mut replica = receiver();
    let open = |replica: &mut Replica, new: &NewView| deliver(replica, 1, Body::NewView(new.clone())).0;
    assert_eq!(open(&mut replica, &full), Ok(()));
    assert_eq!((replica.view(), replica.low_watermark()), (1, STABLE));
    let begins = stable(&replicas, STABLE, Digest([7; 32]));
    assert_eq!(replica.checkpoints.unreached_proof, Some(begins));
    assert_eq!(open(&mut replica, &full), Err(Refusal::OtherView));
    assert_eq!(open(&mut replica, &bare), Err(Refusal::OtherView));
    replica.view = View::entered(3);
    assert_eq!(open(&mut replica, &bare), Err(Refusal::OtherView));
    replica.view = View::awaited(3);
    assert_eq!(open(&mut replica, &bare), Err(Refusal::OtherView));
    assert_eq!(replica.view(), 3);
}

/// Prepared certificates and committed digests outlive their view; votes and PRE-PREPAREs do not.
#[test]
fn certificates_and_decisions_outlive_their_view() {
    let mut replicas = replicas();
    let digest = Digest([7; 32]);
    let own = proof(&mut replicas, 0, 1, digest);
    let mut log = Log::new(64);
    for (sequence, proof, committed) in [
        (1, Some(own.clone()), None),
        (2, None, Some(digest)),
        (3, None, None),
    ] {
        let entry = log.entry(sequence);
        entry.pre_prepare = Some(Order {
            sequence,
            digest,
            signature: Signature::new(),
        });
        entry.prepares.insert(1, (digest, Signature::new()));
        entry.commits.insert(1, digest);
        (entry.is_prepared, entry.prepared_proof, entry.committed_digest) = (true, proof, committed);
    }
    log.leave_view();
    assert_eq!(*log.prepared_proofs(), [own]);
    let committed: Vec<_> = log
        .iter()
        .map(|(sequence, entry)| (sequence, entry.committed_digest))
        .collect();
    assert_eq!(committed, [(1, None), (2, Some(digest))]);
    for (_, entry) in log.iter() {
        let votes = entry.prepares.iter().count() + entry.commits.iter().count();
        assert_eq!((entry.digest(), votes, entry.is_prepared), (None, 0, false));
    }
}

/// Entries at or below the low watermark are dropped, and an entry that reuses their memory starts empty.
#[test]
fn a_reused_log_entry_starts_empty() {
    let mut log = Log::new(4);
    for sequence in 1..=4 {
        let entry = log.entry(sequence);
        entry.commits.insert(1, Digest([7; 32]));
        entry.committed_digest = Some(Digest([7; 32]));
    }
    log.raise_low_watermark(3);
    let sequences = |log: &Log| log.iter().map(|(sequence, _)| sequence).collect::<Vec<_>>();
    assert_eq!(sequences(&log), [4]);
    assert!(log.get(3).is_none() && log.get_mut(3).is_none());
    let entry = log.entry(7);
    assert_eq!((entry.committed_digest, entry.commits.is_empty()), (None, true));
    assert_eq!(sequences(&log), [4, 7], "no entries in between");
    log.raise_low_watermark(100);
    assert_eq!((log.low_watermark(), sequences(&log)), (100, Vec::new()));
}

/// The primary of a view orders nothing in it before it has sent NEW-VIEW.
#[test]
fn a_primary_orders_nothing_during_a_view_change() {
    let mut replicas = replicas();
    let pending = signed(&mut replicas, 0, Body::Request(request(0, 1, 1)));
    for changing in [true, false] {
        let mut replica = receiver();
        let membership = replica.membership().unwrap();
        assert_eq!(deliver(&mut replica, 0, pending.clone()).0, Ok(()));
        replica.start_view_change(&membership, u32::from(RECEIVER), &mut Vec::new());
        if !changing {
            replica.view = View::entered(replica.view());
        }
        let mut out = Vec::new();
        replica.send_pre_prepares(&membership, &mut out);
        assert_eq!(out.is_empty(), changing, "{out:?}");
    }
}

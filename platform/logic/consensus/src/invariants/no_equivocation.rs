//! A correct member never sends two different messages for one sequence number.

use std::collections::BTreeMap;

use tally_model::{Epoch, SetId};

use super::{Invariant, Process, Sent, Violation};
use crate::digest::Digest;
use crate::message::Body;
use crate::pbft;

/// The messages that state something about a sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum MessageKind {
    Commit,
    PrePrepare,
    PbftPrePrepare,
    PbftPrepare,
    PbftCommit,
    PbftCheckpoint,
}

/// Message kind, epoch, view and sequence number.
type LogPosition = (MessageKind, Epoch, u32, u64);

/// The content of a message, for comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Content {
    Digest(Digest),
    /// Which requests a batch holds: worker's incarnation, slot, timestamp.
    Requests(Vec<(u32, u8, u64)>),
}

/// The first statement of each process for each position. A replacement is a new process with its own key, so it starts
/// afresh.
#[derive(Debug, Default)]
pub(super) struct NoEquivocation {
    statements: BTreeMap<(Process, SetId), BTreeMap<LogPosition, Content>>,
}

/// What a message states, and for which position. A checkpoint holds across views, so it is filed under view 0.
fn statement(view: u32, epoch: Epoch, body: &Body) -> Option<(LogPosition, Content)> {
    let statement = match body {
        Body::Commit(vote) => (
            (MessageKind::Commit, epoch, view, vote.sequence),
            Content::Digest(vote.root),
        ),
        Body::PrePrepare(pre_prepare) => (
            (MessageKind::PrePrepare, epoch, view, pre_prepare.sequence),
            // Outside PBFT, only slot and timestamp are compared; the incarnation is a placeholder.
            Content::Requests(vec![(0, pre_prepare.propose.slot, pre_prepare.propose.timestamp)]),
        ),
        Body::Pbft(body) => match &**body {
            pbft::Body::PrePrepare(pre_prepare) => {
                let requests = &pre_prepare.batch.requests;
                let request_ids = requests
                    .iter()
                    .map(|request| (request.incarnation, request.slot, request.timestamp));
                (
                    (MessageKind::PbftPrePrepare, epoch, view, pre_prepare.sequence),
                    Content::Requests(request_ids.collect()),
                )
            }
            pbft::Body::Prepare(prepare) => (
                (MessageKind::PbftPrepare, epoch, view, prepare.sequence),
                Content::Digest(prepare.digest),
            ),
            pbft::Body::Commit(commit) => (
                (MessageKind::PbftCommit, epoch, view, commit.sequence),
                Content::Digest(commit.digest),
            ),
            pbft::Body::Checkpoint(checkpoint) => (
                (MessageKind::PbftCheckpoint, epoch, 0, checkpoint.sequence),
                Content::Digest(checkpoint.digest),
            ),
            _ => return None,
        },
        _ => return None,
    };
    Some(statement)
}

impl Invariant for NoEquivocation {
    fn name(&self) -> &'static str {
        "one-voice"
    }

    fn source(&self) -> &'static str {
        "docs/platform/simulation.md, What must hold"
    }

    fn on_process_gone(&mut self, process: Process) {
        self.statements.retain(|(sender, _), _| *sender != process);
    }

    fn on_send(&mut self, sent: &Sent<'_>) -> Result<(), Violation> {
        let (message, Some(process)) = (sent.message, sent.process) else {
            return Ok(());
        };
        let Some((position, content)) = statement(message.view, message.epoch, &message.body) else {
            return Ok(());
        };
        let earlier_statements = self.statements.entry((process, message.set)).or_default();
        let first = earlier_statements
            .entry(position)
            .or_insert_with(|| content.clone());
        if *first == content {
            return Ok(());
        }
        let (_, epoch, view, sequence) = position;
        Err(Violation(format!(
            "{} said {first:?} and then {content:?} in epoch {} view {view} place {sequence}",
            sent.from, epoch.0
        )))
    }
}

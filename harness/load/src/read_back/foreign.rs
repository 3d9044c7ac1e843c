//! Notices a read that gets another write's item, or a value that nobody wrote.
//!
//! A write that is missed and then found is taken to be late. But a delay shows an earlier state of the same item, and never
//! a mark of another: that is a cache with the wrong key, or replies that are mixed up. Only where ids are reused can a lagging
//! replica do the same, so this is a doubt, and no violation.
//!
//! The reads of one user overlap, which the load's requests may never do. So a write that keeps getting another's item is read alone
//! before it counts as lost.

use std::collections::BTreeMap;
use std::sync::PoisonError;

use tally_clients::Exchange;
use tally_history::Doubt;
use tally_trial::TrialError;

use super::evidence::Evidence;
use super::{Pass, Reader, Subject, Writes};
use crate::outcome::decoded;

/// The most different replies that are kept, and the most bytes of each.
const MAX_REPLIES: usize = 64;
const MAX_REPLY_BYTES: usize = 16 << 10;
/// The marks of so many of the newest writes are sought in them.
const MAX_COMPARED_WRITES: usize = 50_000;

/// The successful replies of a pass that missed their writes and have none of their marks, each with its write.
#[derive(Debug, Default)]
pub(super) struct Strangers(BTreeMap<String, u32>);

impl Subject<'_> {
    /// The marks of its whole iteration.
    fn marks(&self) -> Vec<String> {
        self.item
            .versions
            .iter()
            .flat_map(|version| self.load.marks(version))
            .collect()
    }
}

/// Why a write that had another value before its own is not merely late. None if the file or the rehearsal says that writes take
/// time: the value may then be a stage on the way, such as `pending`.
pub(super) fn passing_value_doubt(subject: &Subject<'_>) -> Option<Doubt> {
    let check = subject.check;
    // There, the other value may be that of an earlier write.
    let is_shared = check.reads_many_items() || (check.writes_may_share_item && subject.scenario.is_none());
    let is_prompt = !check.states_within && check.rehearsed_delay().is_zero();
    (is_prompt && !is_shared).then(|| {
        Doubt::new(
            format!(
                "the check `{}` read a different value or count before it found the right one, which a delay alone does not explain",
                check.name
            ),
            "look for a cache or a proxy that damages replies; if items pass through such a state, set `within`",
        )
    })
}

impl Strangers {
    /// Notes a reply that missed the write with this index.
    pub(super) fn note(&mut self, subject: &Subject<'_>, write: u32, exchange: &Exchange) {
        let check = subject.check;
        let is_success =
            (exchange.response.as_ref()).is_some_and(|reply| check.request.status(reply).is_success());
        let may_show_others = check.may_be_search || check.writes_may_share_item || check.reads_many_items();
        if !is_success || may_show_others || self.0.len() == MAX_REPLIES {
            return;
        }
        let text = decoded(check, exchange, |view| {
            let text = view.text();
            let is_stranger = subject.marks().iter().all(|mark| !text.contains(mark));
            is_stranger.then(|| text[..text.floor_char_boundary(MAX_REPLY_BYTES)].to_owned())
        });
        self.0.extend(text.map(|text| (text, write)));
    }
}

impl Reader<'_> {
    /// Notes a doubt if a write that got another's item was `found` after all.
    pub(super) fn doubt_foreign_items(&self, pass: &Pass<'_>, found: &Writes) {
        if let Some((_, doubt)) = self.mix_up_among(pass, found) {
            // A run shows its first doubt, and this one says more than that about a passing value.
            let mut doubts = self.loads.doubts.lock().unwrap_or_else(PoisonError::into_inner);
            doubts.retain(|other| *other != doubt);
            doubts.insert(0, doubt);
        }
    }

    /// Whether a `missed` write that got another's item is not seen to be missed when nothing else is read. Notes a doubt if so.
    pub(super) fn are_replies_crossed(&self, pass: &Pass<'_>, missed: &Writes) -> Result<bool, TrialError> {
        let Some((write, doubt)) = self.mix_up_among(pass, missed) else {
            return Ok(false);
        };
        let is_missed_alone = self.read_once_until(pass, &[write], |write, exchange| {
            let subject = self.subject(pass.check, write);
            Evidence::new(&subject, exchange, None).judge().found.is_miss()
        })?;
        self.note_doubt((!is_missed_alone).then_some(doubt));
        Ok(!is_missed_alone)
    }

    /// One of `writes` that was missed in a reply with the mark of another.
    fn mix_up_among(&self, pass: &Pass<'_>, writes: &Writes) -> Option<(u32, Doubt)> {
        let strangers = pass.strangers.borrow();
        let is_among = |write: &u32| writes.newest_first().any(|other| other == *write);
        let replies = Vec::from_iter(strangers.0.iter().filter(|(_, write)| is_among(write)));
        if replies.is_empty() {
            return None;
        }
        let others = self
            .recorder
            .newest_writes(|write| write.position.load == pass.load);
        others.take(MAX_COMPARED_WRITES).find_map(|other| {
            let other = self.subject(pass.check, other);
            let marks = other.marks();
            let (_, write) = replies
                .iter()
                .find(|(text, _)| marks.iter().any(|mark| text.contains(mark)))?;
            let (sought, shown) = (self.recorder.acked(**write).position.n, other.write.position.n);
            let doubt = Doubt::new(
                format!(
                    "the check `{}` read the item of request {sought}, and got that of request {shown}, which no delay explains",
                    pass.check.name
                ),
                "look for a cache or a pool that mixes replies up; if the read has a request id, make it `{{ id }}`, because reads overlap; \
                 if the service reuses ids, read from its primary",
            );
            Some((**write, doubt))
        })
    }
}

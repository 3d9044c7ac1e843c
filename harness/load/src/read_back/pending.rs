//! The state of one acknowledged write while it is being read back.

use tally_request::Values;

use super::subject::Subject;
use crate::recorder::Recorder;
use crate::requests::{BoundLoads, ReadBackCheck};

/// A write whose read-back is still open, and what the history has of it from this pass.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pending {
    /// The index of the write, in the order of acknowledgement.
    pub(super) write: u32,
    /// Whether the last recorded miss is provisional (not yet proof of a loss); `None` if no miss is recorded.
    pub(super) miss_is_provisional: Option<bool>,
    /// When the read of its latest miss was sent.
    pub(super) last_miss: Option<u64>,
    /// The node that has to be asked, because it lacked the write.
    pub(super) node: Option<u16>,
    /// How often it has been found since the last miss.
    pub(super) hits_since_miss: u8,
    /// It was missed again after a hit.
    pub(super) comes_and_goes: bool,
    /// A read has shown a value that no step of its iteration accounts for, or the item twice.
    pub(super) has_shown_other_value: bool,
    /// The last read has to be confirmed at once: by another hit, or under another name.
    pub(super) needs_follow_up: bool,
    /// The reply is empty but passes the check. Only the reply for an item that was never written can show whether
    /// that means "missing".
    pub(super) is_undecided: bool,
    /// The last read missed it, but did not count, because its user's session may have expired.
    pub(super) is_miss_doubted: bool,
    /// The history already has an inconclusive read of this write.
    pub(super) has_recorded_unknown: bool,
    /// Reads still fail with server errors after the timeout.
    /// See [`tally_history::ReadBack::unreadable`].
    pub(super) is_unreadable: bool,
    /// The server errors of the pass since its last conclusive response.
    /// See [`tally_history::ReadBack::server_errors`].
    pub(super) server_errors: u32,
    /// How many reads of a renamed item have missed it; see [`Pending::with_values`].
    pub(super) names_tried: u8,
    /// It was found under its newest name, and the next read only shows whether its own is gone.
    pub(super) reads_old_name: bool,
    /// The write was read in the current round.
    pub(super) was_read: bool,
    pub(super) is_settled: bool,
}

impl Pending {
    /// Calls `use_values` with the template values for the next read. If a renamed item is missing under its latest name, its
    /// earlier names are tried: the service may have kept the write and lost only the rename.
    pub(super) fn with_values<T>(
        self,
        loads: &BoundLoads,
        recorder: &Recorder,
        check: &ReadBackCheck,
        use_values: impl FnOnce(&Values<'_>) -> T,
    ) -> T {
        let write = recorder.acked(self.write);
        let load = loads.load(write.position.load);
        if let Some(scenario) = &load.scenario {
            let subject = Subject::new(loads, recorder, check, self.write);
            let version = &subject.item.versions[subject.names()[usize::from(self.names_tried)]];
            return use_values(
                &scenario
                    .read_back_session_at(&subject.item, version)
                    .values(&load.rows),
            );
        }
        loads.values(write.position, use_values)
    }
}

//! The view number of an honest member never decreases.

use std::collections::BTreeMap;

use tally_model::Epoch;

use super::{Invariant, Process, Sent, Violation};
use crate::pbft;

/// The highest epoch and view that each member has asked for or opened.
#[derive(Debug, Default)]
pub(super) struct MonotonicViews {
    views: BTreeMap<Process, (Epoch, u32)>,
}

impl Invariant for MonotonicViews {
    fn name(&self) -> &'static str {
        "views-grow"
    }

    fn source(&self) -> &'static str {
        "Castro and Liskov, OSDI'99, section 4.4"
    }

    fn on_send(&mut self, sent: &Sent<'_>) -> Result<(), Violation> {
        let (Some((set, epoch, view, body)), Some(process)) = (sent.pbft(), sent.process) else {
            return Ok(());
        };
        let view = match body {
            pbft::Body::ViewChange(change) => change.view,
            pbft::Body::NewView(_) => view,
            // Other messages may carry an earlier view when they are retransmitted to a lagging member.
            _ => return Ok(()),
        };
        let highest = self.views.entry(process).or_insert((epoch, view));
        let (highest_epoch, highest_view) = *highest;
        if epoch == highest_epoch && view < highest_view {
            return Err(Violation(format!(
                "{} of {set} went from view {highest_view} back to view {view}",
                sent.from
            )));
        }
        *highest = (*highest).max((epoch, view));
        Ok(())
    }
}

//! Counts calls until the one at which the power fails.

use std::fmt;

use fuser::INodeNo;
use tally_core::{DiskCall, Moment, Trigger};

use crate::pattern::selects;

/// The call at which the power failed.
#[derive(Debug)]
pub(crate) struct StruckCall {
    pub(crate) call: DiskCall,
    pub(crate) inode: INodeNo,
    pub(crate) path: String,
}

/// A trigger that waits for its call. `on_strike` runs when the power fails.
pub(crate) struct Armed {
    pub(crate) trigger: Trigger,
    /// The matching calls so far.
    pub(crate) matching_calls: u32,
    pub(crate) on_strike: Box<dyn FnOnce() + Send>,
}

impl fmt::Debug for Armed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Armed({}, seen {})", self.trigger, self.matching_calls)
    }
}

impl Armed {
    /// Counts a call. Returns whether the power fails at it.
    pub(crate) fn count(&mut self, call: DiskCall, path: &str, moment: Option<Moment>) -> bool {
        let Trigger {
            file, nth, during, ..
        } = &self.trigger;
        // Only a trigger for the shutdown has to check the moment. The others are not armed until their moment
        // begins.
        let has_begun = *during != Moment::Shutdown || moment == Some(Moment::Shutdown);

        if has_begun && call == self.trigger.call && selects(file.as_deref(), path) {
            self.matching_calls += 1;
        }
        self.matching_calls >= *nth
    }
}

//! The view that a replica is in, or is changing to.
//!
//! Replicas ask for the next view with VIEW-CHANGE, and its primary begins it with NEW-VIEW.

/// The number of a view, and whether it has begun here.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct View {
    number: u32,
    changing: bool,
}

impl View {
    /// A view that has begun.
    pub(super) const fn entered(number: u32) -> Self {
        Self {
            number,
            changing: false,
        }
    }

    /// A view for which this member sent VIEW-CHANGE, and whose NEW-VIEW it waits for.
    pub(super) const fn awaited(number: u32) -> Self {
        Self {
            number,
            changing: true,
        }
    }

    pub(super) const fn number(self) -> u32 {
        self.number
    }

    pub(super) const fn is_changing(self) -> bool {
        self.changing
    }

    /// Whether `view` has yet to begin here.
    pub(super) const fn has_yet_to_enter(self, view: u32) -> bool {
        view > self.number || (view == self.number && self.changing)
    }

    /// Whether this member may still send VIEW-CHANGE for `target`.
    pub(super) const fn may_change_to(self, target: u32) -> bool {
        target > self.number || (target == self.number && !self.changing)
    }

    /// Moves on to view `first` unless it is past that. A new member learns its first view from the state that it copies.
    pub(super) fn skip_to(&mut self, first: u32) {
        self.number = self.number.max(first);
    }
}

//! Observes whether a program keeps its data on this disk.
//!
//! Writes do not show that, because a log is written too. But only data is *recalled*: read again after a power loss, which
//! empties the program's memory and the kernel's caches. The data may also be the mere name or size of a file.

/// What a file can show about that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Recall {
    /// Nothing: the load has not touched it.
    #[default]
    Untouched,
    /// It was changed under load.
    Changed,
    /// It was created under load.
    Created,
    /// The power has failed since, so reading it recalls data.
    AwaitsRead,
    /// The same, but it was created under load, so even looking at it may.
    AwaitsLook,
    /// It was looked at. That counts unless it is written again, as a log would be.
    LookedAt,
}

impl Recall {
    pub(crate) const fn note_change(&mut self, is_under_load: bool) {
        match self {
            Self::Untouched if is_under_load => *self = Self::Changed,
            Self::AwaitsLook | Self::LookedAt => *self = Self::AwaitsRead,
            _ => {}
        }
    }

    pub(crate) const fn note_power_loss(&mut self) {
        match self {
            Self::Changed => *self = Self::AwaitsRead,
            Self::Created => *self = Self::AwaitsLook,
            _ => {}
        }
    }

    pub(crate) const fn note_look(&mut self) {
        if matches!(self, Self::AwaitsLook) {
            *self = Self::LookedAt;
        }
    }

    /// Whether reading the file now recalls data.
    pub(crate) const fn has_met_power_loss(self) -> bool {
        matches!(self, Self::AwaitsRead | Self::AwaitsLook | Self::LookedAt)
    }
}

//! What is known about a crash state on ext4 with its default options.
//!
//! [`OnExt4::Observed`] needs a witness for everything that the crash did: a program in `differential/witnesses.rs`
//! after which a real ext4 was in such a state. [`OnExt4::Avoided`] needs a documented guarantee that `differential.rs`
//! has never seen broken.

use serde::{Deserialize, Serialize};

/// Whether ext4 can leave a crash state. The answer for a whole disk is the maximum over its files and names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum OnExt4 {
    /// ext4 has been seen to leave states of this class.
    #[default]
    Observed,
    /// ext4 has not been seen to leave such a state, but does not rule it out.
    Unknown,
    /// The names are not those of any one moment. "Metadata is always journaled" (ext4(5)), and a journal is replayed in order.
    Avoided,
}

impl OnExt4 {
    /// Why ext4 avoids the state, for people.
    pub const fn reason_to_avoid(self) -> Option<&'static str> {
        match self {
            Self::Avoided => Some("a change of a name was lost although a later one survived"),
            Self::Observed | Self::Unknown => None,
        }
    }
}

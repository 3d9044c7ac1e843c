//! The ways in which a crash state can be worse than those of ext4 with `data=ordered` and `auto_da_alloc`, its defaults (ext4(5)).

use serde::{Deserialize, Serialize};

/// Something that POSIX allows, and ext4 avoids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum BeyondExt4 {
    /// The journal commits names and sizes in order.
    MetadataOrder,
    /// A file grows only over pages that have been written.
    PartialAppend,
    /// A rename over another file first flushes the data.
    UnflushedReplacement,
}

impl BeyondExt4 {
    /// What happened, for people.
    pub const fn text(self) -> &'static str {
        match self {
            Self::MetadataOrder => "a change of a name or size was lost although a later one survived",
            Self::PartialAppend => "an append has a gap, or was cut within a page",
            Self::UnflushedReplacement => "a file replaced another without its data (auto_da_alloc)",
        }
    }
}

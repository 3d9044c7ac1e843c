//! The kinds of fault that readers of the fault log tell apart.

/// The kind of a recorded fault. The log stores a name, because plug-ins add kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordedKind {
    /// A process was killed.
    Kill,
    /// A process was suspended.
    Pause,
    /// A process was asked to shut down.
    Stop,
    /// A process was killed, and lost what it had not synced.
    PowerLoss,
    /// Memory was limited.
    Memory,
    /// A pod was deleted, evicted or replaced, or its node was killed.
    PodLoss,
    /// Syncs failed.
    DiskFail,
    /// Another disk fault, such as a full or slow disk.
    DiskDegraded,
    /// Any other kind.
    Other,
}

impl RecordedKind {
    pub(crate) fn from_name(name: &str) -> Self {
        match name {
            "kill" => Self::Kill,
            "pause" => Self::Pause,
            "stop" => Self::Stop,
            "power-loss" => Self::PowerLoss,
            "memory" => Self::Memory,
            "pod-delete" | "evict" | "rollout" | "node-kill" => Self::PodLoss,
            "disk-fail" => Self::DiskFail,
            _ if name.starts_with("disk-") => Self::DiskDegraded,
            _ => Self::Other,
        }
    }

    /// Whether a process is gone once the fault has taken effect.
    pub const fn ends_process(self) -> bool {
        matches!(
            self,
            Self::Kill | Self::Stop | Self::PowerLoss | Self::Memory | Self::PodLoss
        )
    }

    /// Whether the fault ends after its duration even if it had no effect.
    pub(crate) const fn is_timed(self) -> bool {
        matches!(self, Self::DiskFail | Self::DiskDegraded | Self::Memory)
    }
}

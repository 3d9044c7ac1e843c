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
    /// A pod was deleted or evicted.
    PodRemoval,
    /// A pod was replaced by a rollout, or its node was killed.
    PodLoss,
    /// Syncs failed.
    DiskFail,
    /// A disk was slowed down.
    DiskSlow,
    /// Another disk fault, such as a full disk.
    DiskDegraded,
    /// A link was slow or lossy.
    Slow,
    /// Other work competed for the CPUs.
    CpuStress,
    /// Traffic was dropped silently.
    Blackhole,
    /// Nodes were cut off from each other.
    Partition,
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
            "pod-delete" | "evict" => Self::PodRemoval,
            "rollout" | "node-kill" => Self::PodLoss,
            "disk-fail" => Self::DiskFail,
            "disk-slow" => Self::DiskSlow,
            "slow" => Self::Slow,
            "partition" => Self::Partition,
            // The log keeps the names that these two were released with.
            "busy" => Self::CpuStress,
            "silence" => Self::Blackhole,
            _ if name.starts_with("disk-") => Self::DiskDegraded,
            _ => Self::Other,
        }
    }

    /// Whether a process is gone once the fault has taken effect.
    pub const fn ends_process(self) -> bool {
        matches!(
            self,
            Self::Kill | Self::Stop | Self::PowerLoss | Self::Memory | Self::PodRemoval | Self::PodLoss
        )
    }

    /// Whether it only slows something down.
    pub const fn is_slowdown(self) -> bool {
        matches!(self, Self::Slow | Self::DiskSlow | Self::CpuStress)
    }

    /// Whether a disk failed or was degraded.
    pub const fn is_disk_fault(self) -> bool {
        matches!(self, Self::DiskFail | Self::DiskSlow | Self::DiskDegraded)
    }

    /// Whether the fault ends after its duration even if it had no effect.
    pub(crate) const fn expires_without_effect(self) -> bool {
        self.is_disk_fault() || matches!(self, Self::Memory)
    }
}

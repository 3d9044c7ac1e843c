//! The kinds of fault. No kind knows which target it runs on. The terms of `tally-core` apply.
//!
//! Each kind implements [`tally_config::FaultFamily`] (names, keys, help and the capability that is needed) and
//! [`tally_core::FaultAction`] (what is done with that capability). The parser, the schema, `tally explain`,
//! `tally doctor` and the check of Kubernetes permissions follow from [`KINDS`].
//!
//! # Terms
//!
//! - A *family* is the kinds that one type implements with one set of keys, such as `kill` and `pause`.
//! - A *trigger* is the disk call at which a fault strikes, such as the third sync of a file.
//!
//! # Example
//!
//! ```toml
//! [[fault]]
//! name = "crash"
//! kind = "kill"
//! at = "4s"
//! for = "500ms"
//! ```
//!
//! The parser finds `kill` in the family `Process`, whose `parse` reads the table and returns `Process::Kill`. When the
//! fault is due, `build` asks the target for the primitive `ProcessFault::Kill`. With `on = "sync"`, the result is
//! `Process::KillAt` with a trigger, and the primitive is a `DiskFault`, because only the disk sees the call.
//! `tests/new_kind.rs` shows how to add a kind.

mod command;
mod cpu_stress;
mod disk;
mod memory;
mod network;
mod pod;
mod process;
mod step;
mod stop;
mod trigger;

use std::sync::LazyLock;

use tally_config::{FaultEntry, Format};

pub use step::Step;

/// Every kind of fault that the harness has, in the order of the manual.
pub const KINDS: &[FaultEntry] = &[
    FaultEntry::of::<process::Process>(),
    FaultEntry::of::<stop::GracefulStop>(),
    FaultEntry::of::<pod::Pod>(),
    FaultEntry::of::<network::Network>(),
    FaultEntry::of::<disk::Disk>(),
    FaultEntry::of::<cpu_stress::CpuStress>(),
    FaultEntry::of::<memory::Memory>(),
    FaultEntry::of::<Step>(),
    FaultEntry::of::<command::Command>(),
];

/// The format of experiment files with these kinds, and without a plug-in.
pub fn format() -> &'static Format {
    static FORMAT: LazyLock<Format> = LazyLock::new(|| Format::default().with_faults(KINDS));
    &FORMAT
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tally_history::{FaultRecord, RecordedKind, TrialTime};

    /// The rules of the verdict know a fault only by its name in the log.
    #[test]
    fn no_kind_is_unknown_to_the_verdict_by_oversight() {
        let ordinary = ["refuse", "reset", "half-open", "http", "step", "command"];
        for kind in super::format().fault_kinds() {
            let record = FaultRecord::planned("f", kind.stored_name, "", TrialTime::START, Duration::ZERO);
            assert_eq!(
                record.recorded_kind() == RecordedKind::Other,
                ordinary.contains(&kind.name),
                "name `{}` in `RecordedKind::from_name`, or here if no rule has to tell it apart",
                kind.name
            );
        }
    }
}

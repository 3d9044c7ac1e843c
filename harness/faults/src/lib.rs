//! The kinds of fault.
//!
//! Each file implements [`tally_config::FaultFamily`] (names, keys, help and the capability that is needed) and
//! [`tally_core::FaultAction`] (what is done with that capability). The parser, the schema, `tally explain`, `tally doctor` and
//! the check of Kubernetes permissions follow from [`KINDS`]. No kind of fault knows which target it runs on.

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

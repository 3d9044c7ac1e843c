//! `memory`: a limit on the memory of a program.

use serde::{Deserialize, Serialize};
use tally_config::{Diagnostics, FaultFamily, FaultTable, Key, Kind, keys};
use tally_core::{Capability, FaultAction, KindInfo, Primitive, ProcessFault};

const MIB: u64 = 1 << 20;

const MEMORY: KindInfo = KindInfo::new(
    "memory",
    Capability::Memory,
    "The program may use at most `limit` of memory. Above that it is killed, and restarted a second later.",
);

keys! {
    struct Keys in "[[fault]]" {
        /// memory: how much all processes of the program may use together: `256MiB`. Shared memory counts in each.
        limit: Option<u64> = Kind::size(1 << 20, 1 << 40);
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Memory {
    /// In bytes.
    #[serde(rename = "memory")]
    limit: u64,
}

impl FaultFamily for Memory {
    const KINDS: &[KindInfo] = &[MEMORY];
    const KEYS: &[Key] = Keys::SECTION.keys;
    const STORED_AS: Option<&str> = Some("neighbour");

    fn parse(fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        fault.require(
            "limit",
            "add how much memory the program may use: `limit = \"256MiB\"`",
            diagnostics,
        );
        let limit = Keys::read(fault, diagnostics)?.limit?;
        Some(Self { limit })
    }
}

impl FaultAction for Memory {
    fn info(&self) -> KindInfo {
        MEMORY
    }

    fn primitive(&self) -> Option<Primitive> {
        Some(Primitive::Process(ProcessFault::LimitMemory(self.limit)))
    }

    fn details(&self) -> String {
        format!("at most {} MiB", self.limit / MIB)
    }
}

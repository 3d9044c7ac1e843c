//! Noisy-neighbour faults: their keys, help texts and types. `harness/core/src/busy.rs` keeps processors busy,
//! `harness/targets/programs` limits memory.

use serde::{Deserialize, Serialize};
use tally_history::Subject;

use super::Family;
use crate::FaultKind;
use crate::Service;
use crate::diagnose::Diagnostics;
use crate::keys::Reader;
use crate::keys::{Key, Kind, Word, optional};

/// The name of the victim of a fault that hits the whole machine.
pub const MACHINE: &str = "this machine";

const BUSY: Word = (
    "busy",
    "A neighbour keeps `cores` processors of this machine busy: whatever runs here has less of them.",
);
const MEMORY: Word = (
    "memory",
    "The program may hold at most `most` in memory: with more it is killed, and started again a second later.",
);

/// The kinds of harm.
const KINDS: &[Word] = &[BUSY, MEMORY];

/// Their keys.
const KEYS: &[Key] = &[
    optional(
        "cores",
        Kind::Integer { min: 1, max: 1_024 },
        "busy: so many processors. Default 1.",
    ),
    optional(
        "most",
        Kind::Size {
            min: 1 << 20,
            max: 1 << 40,
        },
        "memory: what all processes of the program may hold together: `256MiB`. What they share counts in each.",
    ),
];

/// The kind of noisy neighbour.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Neighbour {
    /// Keeps this many processors busy.
    Busy(u32),
    /// Limits memory to this many bytes.
    Memory(u64),
}

/// Whether the kind hits the whole machine, so that no victim is chosen.
pub(crate) fn is_of_machine(name: Option<&str>) -> bool {
    name == Some(BUSY.0)
}

/// Reads a fault of the kind `name`, which is one of these.
fn read(reader: &Reader, name: &str, diagnostics: &mut Diagnostics) -> Option<Neighbour> {
    let help = format!("it does not belong to `kind = \"{name}\"`: leave it out");
    if name == BUSY.0 {
        reader.refuse(&["most"], &help, diagnostics);
        let whole = "it hits the whole machine: leave it out";
        reader.refuse(
            &["role", "program", "pick", "operation", "part"],
            whole,
            diagnostics,
        );
        let cores = reader.get::<u64>("cores", diagnostics);
        return Some(Neighbour::Busy(cores.unwrap_or(1) as u32));
    }
    reader.refuse(&["cores"], &help, diagnostics);
    if !reader.has("most") {
        diagnostics
            .at(
                &reader.place,
                "F0202",
                "`most` is missing for `kind = \"memory\"`",
            )
            .label("in this table")
            .help("add how much the program may hold: `most = \"256MiB\"`");
    }
    reader
        .get::<u64>("most", diagnostics)
        .map(|most| Neighbour::Memory(most as u64))
}

impl Family for Neighbour {
    const KINDS: &[Word] = KINDS;
    const KEYS: &[Key] = KEYS;
    const NEEDS_THIS_MACHINE: bool = true;

    fn only_delays(&self) -> bool {
        matches!(self, Self::Busy(_))
    }

    fn check(&self, reader: &Reader, service: &Service, _: &[String], diagnostics: &mut Diagnostics) {
        if !service.programs.is_empty() {
            return;
        }
        // The addresses of loopback: 127.0.0.0/8 and ::1 (RFC 6890).
        let is_here = |host: &str| host == "localhost" || host == "::1" || host.starts_with("127.");
        let url = service.url.as_ref();
        if matches!(self, Neighbour::Busy(_))
            && url.map_or(service.managed.is_some(), |url| is_here(&url.host))
        {
            return;
        }
        diagnostics
            .at(
                &reader.place_of("kind"),
                "F0701",
                format!("`{}` needs a service on this machine", self.kind()),
            )
            .label("somebody else runs it")
            .help("give `[target]` a `command`, or do it there with a `command` of your own");
    }

    fn hits(name: &str, subject: Subject) -> bool {
        subject == Subject::Service || (subject == Subject::Platform && name == BUSY.0)
    }

    fn read(reader: &Reader, name: &str, _: Subject, diagnostics: &mut Diagnostics) -> Option<FaultKind> {
        read(reader, name, diagnostics).map(FaultKind::Neighbour)
    }

    fn kind(&self) -> &'static str {
        match self {
            Self::Busy(_) => BUSY.0,
            Self::Memory(_) => MEMORY.0,
        }
    }

    fn says(&self) -> String {
        match *self {
            Self::Busy(1) => "1 processor".to_owned(),
            Self::Busy(cores) => format!("{cores} processors"),
            Self::Memory(most) => format!("at most {} MiB", most >> 20),
        }
    }
}

//! Disk faults: their keys, help texts and types. `platform/io/embedded` injects them into the file of Tally's own platform,
//! `harness/targets/disk` into the folder of a user's program.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_history::Subject;
use tally_request::{Name, Template};

use super::Family;
use crate::FaultKind;
use crate::diagnose::Diagnostics;
use crate::keys::Reader;
use crate::keys::{Key, Kind, Word, optional};
use crate::units::say_duration;
use crate::{Program, Service};

const FULL: Word = ("disk-full", "The disk is full: nothing can be written.");
const SLOW: Word = (
    "disk-slow",
    "The disk is slow: everything that must be safe takes `delay` longer.",
);
const FAIL: Word = (
    "disk-fail",
    "The disk fails whenever it has to make something safe (fsync).",
);
const POWER_LOSS: Word = (
    "power-loss",
    "The machine loses its power: the process is gone, and so is what it wrote and the disk had not made safe.",
);

/// The kinds of harm.
const KINDS: &[Word] = &[FULL, SLOW, FAIL, POWER_LOSS];

/// Their own keys. `delay` is there for networks as well.
const KEYS: &[Key] = &[optional(
    "cache",
    Kind::Duration { min: 1, max: 10_000 },
    "power-loss of Tally's own platform: for how long before it the disk calls data safe that is only in its cache, and so gets lost. Default 0s: what it calls safe is safe.",
)];

/// How the disk fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Disk {
    /// No write succeeds.
    Full,
    /// Every sync is delayed by this long.
    Slow(Duration),
    /// No sync succeeds.
    Fail,
    /// Unsynced data is lost, and so is data synced within this time before the power loss.
    PowerLoss(Duration),
}

/// Reads a fault of the kind `name`, which is one of these.
fn read(reader: &Reader, name: &str, diagnostics: &mut Diagnostics) -> Option<Disk> {
    let others = |key| format!("`{key}` does not belong to `kind = \"{name}\"`: leave it out");
    if name != SLOW.0 {
        reader.refuse(&["delay"], &others("delay"), diagnostics);
    }
    if name != POWER_LOSS.0 {
        reader.refuse(&["cache"], &others("cache"), diagnostics);
    }
    match name {
        "disk-full" => Some(Disk::Full),
        "disk-fail" => Some(Disk::Fail),
        "power-loss" => Some(Disk::PowerLoss(
            reader.duration("cache", diagnostics).unwrap_or_default(),
        )),
        _ if reader.has("delay") => reader.duration("delay", diagnostics).map(Disk::Slow),
        _ => {
            diagnostics
                .at(&reader.place, "F0202", "nothing is slow here")
                .label("in this table")
                .help("add how much longer each sync takes: `delay = \"50ms\"`");
            None
        }
    }
}

impl Family for Disk {
    const KINDS: &[Word] = KINDS;
    const KEYS: &[Key] = KEYS;
    const NEEDS_THIS_MACHINE: bool = true;
    const BORROWS: &[&str] = &["delay"];

    fn only_delays(&self) -> bool {
        matches!(self, Self::Slow(_))
    }

    fn check(&self, reader: &Reader, service: &Service, hit: &[String], diagnostics: &mut Diagnostics) {
        let help = "the disk of a program keeps what it has called safe: leave it out";
        if matches!(self, Disk::PowerLoss(_)) {
            reader.refuse(&["cache"], help, diagnostics);
        }
        // Only `{{ folder }}` is on the disk that fails.
        let has_folder = |program: &&Program| {
            let mut names = program.words().flat_map(Template::names);
            names.any(|name| matches!(name, Name::Folder))
        };
        let storing: Vec<&Program> = service.programs.iter().filter(has_folder).collect();
        if let Some(name) = hit
            .iter()
            .find(|name| storing.iter().all(|program| program.name != **name))
        {
            let what = format!("`{}` cannot reach the data of `{name}`", self.kind());
            diagnostics
                .at(&reader.place_of("kind"), "F0701", what)
                .label("nobody would feel it")
                .help("let Tally start the program, and have its `command` keep the data in `{{ folder }}`");
        }
    }

    fn hits(_: &str, subject: Subject) -> bool {
        matches!(subject, Subject::Platform | Subject::Service)
    }

    fn read(reader: &Reader, name: &str, _: Subject, diagnostics: &mut Diagnostics) -> Option<FaultKind> {
        read(reader, name, diagnostics).map(FaultKind::Disk)
    }

    fn kind(&self) -> &'static str {
        match self {
            Self::Full => FULL.0,
            Self::Slow(_) => SLOW.0,
            Self::Fail => FAIL.0,
            Self::PowerLoss(_) => POWER_LOSS.0,
        }
    }

    fn says(&self) -> String {
        match *self {
            Self::Slow(delay) => format!("{} more for each sync", say_duration(delay)),
            Self::PowerLoss(cache) if !cache.is_zero() => {
                format!("with the last {} that the disk called safe", say_duration(cache))
            }
            Self::Full | Self::Fail | Self::PowerLoss(_) => String::new(),
        }
    }
}

//! Parses the disk faults: `disk-full`, `disk-slow`, `disk-fail` and `power-loss`.

mod error;
mod power;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_config::{Diagnostics, FaultFamily, FaultTable, HOUR, Key, Kind, Word, format_duration, keys};
use tally_core::{CallError, Capability, DiskFault, FaultAction, KindInfo, PowerLoss, Primitive};

use self::power::{Names, State};
use crate::trigger::{self, Call, During};

const FULL: KindInfo = KindInfo::new(
    "disk-full",
    Capability::Disk,
    "The disk is full: every write fails.",
);
const SLOW: KindInfo = KindInfo::new(
    "disk-slow",
    Capability::Disk,
    "The disk is slow: every sync (fsync) takes `delay` longer.",
);
const FAIL: KindInfo = KindInfo::new(
    "disk-fail",
    Capability::Disk,
    "Every sync (fsync) fails with an I/O error.",
);
const POWER_LOSS: KindInfo = KindInfo::new(
    "power-loss",
    Capability::Disk,
    "The host loses power: the process is killed, and what it wrote but did not sync is lost, wholly or in part.",
)
.stopping_process();

keys! {
    struct Keys in "[[fault]]" {
        /// disk-slow: how much longer each sync takes.
        delay: Option<Duration> = Kind::duration(1, HOUR);
        /// power-loss of Tally's own platform: data that was synced within this time before the power loss was only in the disk's cache, and is lost too. Default: none.
        cache: Option<Duration> = Kind::duration(1, 10_000);
        /// power-loss: what is left of the data that was not synced.
        state: State, default "synced";
        /// power-loss at a write or sync: the number of the boundary at which a `torn` write ends, or of the only page that `reordered` loses. Default: drawn from the seed.
        tear: Option<u32> = Kind::integer(1, 1_000_000);
        /// power-loss: what is left of the creations, renames and removals in directories that were not synced.
        names: Names, default "kept";
        /// power-loss with `names`: how many of the latest operations are undone, if that many can be. Default: drawn from the seed.
        lost_names: Option<u32> = Kind::integer(1, 4096);
        /// power-loss: waits for a call of this type, and strikes during it. disk-full, disk-fail: only calls of this type fail.
        on: Option<Call>;
        /// Disk faults with `on`: the number of the call. Default: the first for power-loss, and all for an error.
        nth: Option<u32> = Kind::integer(1, 1_000_000_000);
        /// Disk faults with `on`: only calls for paths that end with this count, such as `db` or `wal/*.log`. Default: all.
        file: Option<String>;
        /// Disk faults with `on`: when counting begins.
        during: During, default "load";
        /// disk-full with `on = "write"`: the first write that is hit stores half of its bytes, and returns that count.
        short: bool, default false;
        /// power-loss with `on`: how long to wait for the call. If it does not come, the run is inconclusive.
        within: Duration = Kind::duration(1, HOUR), default "10s";
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Disk(DiskFault);

impl FaultFamily for Disk {
    const KINDS: &[KindInfo] = &[FULL, SLOW, FAIL, POWER_LOSS];
    const KEYS: &[Key] = Keys::SECTION.keys;
    const INSTEAD: &[Word] = &[
        (
            "disk",
            "there are `disk-full`, `disk-slow`, `disk-fail` and `power-loss`",
        ),
        ("power", "use `power-loss`"),
    ];
    const STORED_AS: Option<&str> = Some("disk");

    fn parse(fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let keys = Keys::read(fault, diagnostics)?;
        check_keys_fit_kind(&keys, fault, diagnostics);

        let disk = match fault.kind {
            FULL | FAIL if keys.on.is_some() => DiskFault::Calls(error::read(&keys, fault, diagnostics)?),
            FULL => DiskFault::Full,
            SLOW => DiskFault::Slow(keys.delay?),
            FAIL => DiskFault::Fail,
            // The remaining kind is `POWER_LOSS`. With a crash state or a trigger, it is stored as a `Crash`.
            _ => {
                let power = power::read(&keys, fault, diagnostics);
                if power == PowerLoss::default() {
                    DiskFault::PowerLoss(keys.cache.unwrap_or_default())
                } else {
                    DiskFault::Crash(power)
                }
            }
        };
        trigger::require_disk(fault, "kind", diagnostics);
        Some(Self(disk))
    }
}

/// Reports keys that this kind of disk fault needs and lacks, or has and cannot use.
fn check_keys_fit_kind(keys: &Keys, fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) {
    if fault.kind != SLOW {
        fault.refuse_for_kind(&["delay"], diagnostics);
    } else if !fault.has("delay") {
        fault.report_incomplete(
            "nothing is slow here",
            "add how much longer each sync takes: `delay = \"50ms\"`",
            diagnostics,
        );
    }
    if fault.kind != POWER_LOSS {
        fault.refuse_for_kind(&["cache"], diagnostics);
        fault.refuse_for_kind(&power::KEYS, diagnostics);
    } else if fault.service.is_some() {
        fault.refuse(
            &["cache"],
            "the disk of a program keeps everything that was synced: remove it",
            diagnostics,
        );
    }
    if fault.kind != FULL {
        fault.refuse_for_kind(&["short"], diagnostics);
    } else if keys.on != Some(Call::Write) {
        fault.refuse(
            &["short"],
            "only a write can be short: set `on = \"write\"`",
            diagnostics,
        );
    }
    if fault.kind == SLOW {
        fault.refuse_for_kind(&trigger::KEYS, diagnostics);
    } else {
        trigger::check(fault, keys.file.as_deref(), keys.during, diagnostics);
    }
}

impl FaultAction for Disk {
    fn info(&self) -> KindInfo {
        match self.0 {
            DiskFault::Full | DiskFault::Calls(CallError { is_full: true, .. }) => FULL,
            DiskFault::Slow(_) => SLOW,
            DiskFault::Fail | DiskFault::Calls(_) => FAIL,
            DiskFault::PowerLoss(_) | DiskFault::Crash(_) => POWER_LOSS,
        }
    }

    fn primitive(&self) -> Option<Primitive> {
        Some(Primitive::Disk(self.0.clone()))
    }

    fn details(&self) -> String {
        match self.0 {
            DiskFault::Slow(delay) => format!("{} more for each sync", format_duration(delay)),
            DiskFault::PowerLoss(cache) if !cache.is_zero() => {
                format!("with what was synced in the last {}", format_duration(cache))
            }
            DiskFault::Crash(ref power) => power::describe(power),
            DiskFault::Calls(ref error) if error.is_short => {
                format!("at {error}, beginning with a short write")
            }
            DiskFault::Calls(ref error) => format!("at {error}"),
            _ => String::new(),
        }
    }

    fn only_delays(&self) -> bool {
        matches!(self.0, DiskFault::Slow(_))
    }
}

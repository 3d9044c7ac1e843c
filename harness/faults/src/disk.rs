//! Disk faults.

mod power;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_config::{
    Diagnostics, FaultFamily, FaultTable, HOUR, Key, Kind, Service, Word, format_duration, keys,
};
use tally_core::{Capability, DiskFault, FaultAction, KindInfo, PowerLoss, Primitive};
use tally_request::{Name, Template};

use self::power::{Call, During, Names, State};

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
);

keys! {
    struct Keys in "[[fault]]" {
        /// disk-slow: how much longer each sync takes.
        delay: Option<Duration> = Kind::duration(1, HOUR);
        /// power-loss of Tally's own platform: data that was synced within this time before the power loss was only in the disk's cache, and is lost too. Default: none.
        cache: Option<Duration> = Kind::duration(1, 10_000);
        /// power-loss: what is left of the data that was not synced.
        state: State, default "synced";
        /// power-loss: what is left of the creations, renames and removals in directories that were not synced.
        names: Names, default "kept";
        /// power-loss: waits for a call of this type, and strikes during it. Default: strikes at once.
        on: Option<Call>;
        /// power-loss with `on`: the number of the call.
        nth: u32 = Kind::integer(1, 1_000_000_000), default 1;
        /// power-loss with `on`: only calls for paths that end with this count, such as `db` or `wal/*.log`. Default: all.
        file: Option<String>;
        /// power-loss with `on`: when counting begins.
        during: During, default "load";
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
        if fault.kind != SLOW {
            fault.refuse_for_kind(&["delay"], diagnostics);
        } else if !fault.has("delay") {
            fault.lacks(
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
        let disk = match fault.kind {
            FULL => DiskFault::Full,
            SLOW => DiskFault::Slow(keys.delay?),
            FAIL => DiskFault::Fail,
            _ => match power::read(&keys, fault, diagnostics) {
                plain if plain == PowerLoss::default() => {
                    DiskFault::PowerLoss(keys.cache.unwrap_or_default())
                }
                power => DiskFault::Crash(power),
            },
        };
        if let Some(service) = fault.service
            && let Some(name) = fault
                .candidates()
                .iter()
                .find(|name| !has_data_directory(service, name))
        {
            fault
                .invalid(
                    "kind",
                    "F0701",
                    format!("`{}` cannot reach the data of `{name}`", fault.kind.name),
                    diagnostics,
                )
                .label("it would have no effect")
                .help("let Tally start the program, and have its `command` keep the data in `{{ folder }}`");
        }
        Some(Self(disk))
    }
}

/// Only `{{ folder }}` is on the disk that fails.
fn has_data_directory(service: &Service, name: &str) -> bool {
    let programs = service.programs.iter().filter(|program| program.name == name);
    let mut names = programs
        .flat_map(|program| program.words())
        .flat_map(Template::names);
    names.any(|name| matches!(name, Name::Folder))
}

impl FaultAction for Disk {
    fn info(&self) -> KindInfo {
        match self.0 {
            DiskFault::Full => FULL,
            DiskFault::Slow(_) => SLOW,
            DiskFault::Fail => FAIL,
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
            _ => String::new(),
        }
    }

    fn only_delays(&self) -> bool {
        matches!(self.0, DiskFault::Slow(_))
    }
}

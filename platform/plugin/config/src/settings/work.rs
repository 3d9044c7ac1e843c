//! `work`: the service time of all operations, and `work.add` and so on for one, which inherits the keys that it omits.

use std::time::Duration;

use tally_config::{Diagnostics, Flat, Kind, Reader, Table, keys};
use tally_model::{Operation, Work, WorkDistribution, WorkKind};

keys! {
    pub(super) struct WorkKeys in "`work`" {
        /// The values for all operations.
        all: Flat<ServiceTime>;
        /// Overrides for additions.
        add: Option<Table<ServiceTime>>;
        /// Overrides for subtractions.
        sub: Option<Table<ServiceTime>>;
        /// Overrides for multiplications.
        mul: Option<Table<ServiceTime>>;
        /// Overrides for divisions.
        div: Option<Table<ServiceTime>>;
    }

    pub(super) struct ServiceTime in "`work` of one operation" {
        /// `delay` sleeps, `spin` uses the CPU. Default: `delay`.
        kind: Option<&'static str> = Kind::choice(WorkKind::WORDS);
        /// The mean service time; more than 0.
        mean: Option<Duration> = Kind::duration(0, 600_000);
        /// The distribution of the service time. Default: `exponential`.
        dist: Option<&'static str> = Kind::choice(WorkDistribution::WORDS);
        /// Whether replicas repeat the work. Default: `false`.
        replicas: Option<bool>;
        /// The percentage of a `delay` that uses the CPU. Default: `0`.
        cpu: Option<u8> = Kind::integer(0, 100);
    }
}

impl ServiceTime {
    fn kind_or(&self, defaults: &Self) -> WorkKind {
        let name = self.kind.or(defaults.kind);
        name.and_then(WorkKind::from_name).unwrap_or(WorkKind::Delay)
    }

    /// None if neither these keys nor `defaults` have a mean.
    fn work_or(&self, defaults: &Self) -> Option<Work> {
        let distribution = self.dist.or(defaults.dist).and_then(WorkDistribution::from_name);
        Some(Work {
            kind: self.kind_or(defaults),
            mean: self.mean.or(defaults.mean)?,
            distribution: distribution.unwrap_or(WorkDistribution::Exponential),
            replicas: self.replicas.or(defaults.replicas).unwrap_or(false),
            processor: self.cpu.or(defaults.cpu).unwrap_or(0),
        })
    }
}

/// The service time of a synthetic function, which inherits nothing from `work`.
pub(super) fn of_function(
    name: &str,
    table: &Table<ServiceTime>,
    diagnostics: &mut Diagnostics,
) -> Option<Work> {
    let keys = &table.keys;
    // With nothing to inherit, the keys serve as their own defaults.
    check_service_time(keys, table, keys.kind_or(keys) == WorkKind::Delay, diagnostics);
    if !table.has("mean") {
        table.report_incomplete(
            format!("`mean` is missing in `functions.{name}`"),
            "add `mean = \"20ms\"`: the mean service time",
            diagnostics,
        );
    }
    keys.work_or(keys)
}

/// The service time of each operation, in the order of [`Operation::ALL`].
pub(super) fn read(table: &Table<WorkKeys>, diagnostics: &mut Diagnostics) -> [Option<Work>; 4] {
    let WorkKeys {
        all: Flat(all),
        add,
        sub,
        mul,
        div,
    } = &table.keys;
    let tables = [add, sub, mul, div];
    let mut work = [None; 4];
    let mut any_delays = false;
    for (operation, overrides) in Operation::ALL.into_iter().zip(tables) {
        let keys = overrides.as_ref().map_or(all, |overrides| &overrides.keys);
        let kind = keys.kind_or(all);
        work[operation.index()] = keys.work_or(all);
        any_delays |= kind == WorkKind::Delay;
        let Some(overrides) = overrides else { continue };
        check_service_time(keys, overrides, kind == WorkKind::Delay, diagnostics);
        if all.mean.is_none() && !overrides.has("mean") {
            overrides.report_incomplete(
                format!("`mean` is missing in `work.{operation}`"),
                "add `mean = \"20ms\"` here or in `work`",
                diagnostics,
            );
        }
    }
    check_service_time(all, table, any_delays, diagnostics);
    if !table.has("mean") && tables.iter().all(|overrides| overrides.is_none()) {
        table.report_incomplete(
            "`mean` is missing in `work`",
            "add `mean = \"20ms\"`: the mean service time",
            diagnostics,
        );
    }
    work
}

/// Refuses a mean of 0, and `cpu` where there is no delay for it to be a share of.
fn check_service_time(keys: &ServiceTime, table: &Reader, has_delay: bool, diagnostics: &mut Diagnostics) {
    if keys.mean == Some(Duration::ZERO) {
        table
            .invalid("mean", "F0205", "`mean` cannot be 0", diagnostics)
            .label("out of bounds")
            .help("leave `work` out for no service time");
    }
    if !has_delay && table.has("cpu") {
        table
            .invalid(
                "cpu",
                "F0210",
                "`kind = \"spin\"` already uses the CPU all the time",
                diagnostics,
            )
            .label("no effect")
            .help("leave `cpu` out, or choose `kind = \"delay\"`");
    }
}

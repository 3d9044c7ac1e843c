//! Reads a `[[fault]]` table. The keys that all faults share are read here. The target reads the keys that select
//! victims, and the parser of the fault's `kind` reads the remaining keys.

use std::time::Duration;

use tally_core::{Capability, KindInfo, Pick, Selector};

use crate::diagnose::{Diagnostics, quoted};
use crate::keys::{DAY, Flat, Kind, Reader};
use crate::{Fault, FaultEntry, FaultTable, FaultTarget, Format, SelectorKeys, Service, TargetKind, keys};

/// What the fault log calls the victim of a fault that hits the whole host.
const HOST_VICTIM_NAME: &str = "this machine";
/// The default `for` of a one-way change, which is a fault that is never undone.
const DEFAULT_SETTLING_TIME: Duration = Duration::from_secs(1);

keys! {
    pub(crate) struct FaultKeys in "[[fault]]" {
        /// The name of the fault; expectations refer to it.
        name: Option<String> = Kind::Name, required;
        /// Its victims.
        victims: Flat<SelectorKeys>;
        /// When it begins, counted from the start of the measure phase.
        at: Option<Duration> = Kind::duration(0, DAY), required;
        /// How long it lasts. A [one-way change](../guides/clusters.md#one-way-steps) has no end: it is
        /// held responsible for errors that begin within this time, by default 1s.
        length as "for": Option<Duration> = Kind::duration(1, DAY);
        /// Repeats the fault until the measure phase ends; this is the time from start to start. Default: once.
        every: Option<Duration> = Kind::duration(1, DAY);
        /// Faults with the same schedule, `at` and `every` take turns: each time, one of them is drawn from the seed.
        schedule: Option<String> = Kind::Name;
    }
    @instead {
        "does" => "`kind` says what is done; remove it",
        "type" => "`kind` says what is broken: `kind = \"kill\"`",
        "target" => "`program` says which program is hit",
        "start" => "`at` says when it begins: `at = \"5s\"`",
        "duration" => "`for` says how long it lasts: `for = \"1s\"`",
    }
}

/// Reads a fault of `service`, or of the plug-in's system if there is none.
pub(super) fn read(
    table: &Reader,
    service: Option<&Service>,
    format: &Format,
    diagnostics: &mut Diagnostics,
) -> Option<Fault> {
    let target = format.fault_target(service)?;
    let keys = FaultKeys::read(table, diagnostics)?;
    let family_and_kind = supported_kind(table, target, service.is_some(), format, diagnostics);
    let kind_if_valid = family_and_kind.map(|(_, kind)| kind);
    // The victims are read even if the kind is invalid, so that their mistakes are reported too.
    let selector = read_victims(table, keys.victims.0, kind_if_valid, target, format, diagnostics);
    let (family, kind) = family_and_kind?;

    let fault_table = FaultTable {
        table,
        kind,
        selector: selector.as_ref(),
        capabilities: target.capabilities(),
        service: service.filter(|service| service.has_named_victims()),
    };

    // Refuse the keys that only other families of faults have.
    let mut foreign_keys: Vec<&str> = format
        .faults
        .iter()
        .flat_map(|other| other.keys)
        .map(|key| key.name)
        .collect();
    foreign_keys.retain(|name| family.keys.iter().all(|key| key.name != *name));
    foreign_keys.sort_unstable();
    foreign_keys.dedup();
    fault_table.refuse_for_kind(&foreign_keys, diagnostics);

    let parsed_kind = (family.parse)(&fault_table, diagnostics)?;
    if !parsed_kind.is_one_way() && !table.has("for") {
        diagnostics
            .at(&table.place, "F0208", "`for` is missing in [[fault]]")
            .label("in this table")
            .help("write how long it lasts, `for = \"5s\"`: every fault ends by itself");
    }
    let default_length = parsed_kind.is_one_way().then_some(DEFAULT_SETTLING_TIME);
    Some(Fault {
        length: keys.length.or(default_length)?,
        kind: parsed_kind,
        name: keys.name?,
        selector: selector?,
        at: keys.at?,
        every: keys.every,
        schedule: keys.schedule,
    })
}

/// Reads `kind`, and returns its family and description. Refuses a kind that needs a capability which the target lacks.
fn supported_kind<'a>(
    table: &Reader,
    target: &dyn FaultTarget,
    is_service: bool,
    format: &'a Format,
    diagnostics: &mut Diagnostics,
) -> Option<(&'a FaultEntry, KindInfo)> {
    let name = table.choice("kind", diagnostics)?;
    let is_supported = |kind: &KindInfo| target.capabilities().contains(&kind.needs);
    let family_and_kind = format.faults.iter().find_map(|family| {
        let kind = family
            .kinds
            .iter()
            .find(|kind| kind.name == name && is_supported(kind))?;
        Some((family, *kind))
    });

    if family_and_kind.is_none() {
        let supported = format.fault_kinds().filter(is_supported).map(|kind| kind.name);
        let kind_as_written = table.node("kind")?.text()?;
        let needed_capability = format.fault_kinds().find(|kind| kind.name == name)?.needs;
        // Other kinds of target are suggested only for a service, not for the system of a plug-in.
        let would_support =
            |other: &TargetKind| is_service && other.capabilities.contains(&needed_capability);
        let target_keys = TargetKind::keys_where(would_support);
        let other_targets_hint = if target_keys.is_empty() {
            String::new()
        } else {
            format!("it needs {target_keys} in [target]; as it is, ")
        };
        // F0701 says that the target has nothing for the fault to affect; F0210 is for any key that has no effect.
        let code = if would_support(&TargetKind::PROGRAMS) {
            "F0701"
        } else {
            "F0210"
        };
        table
            .invalid(
                "kind",
                code,
                format!("`{kind_as_written}` is not supported for {}", target.noun()),
                diagnostics,
            )
            .label("not for this target")
            .help(format!(
                "{other_targets_hint}the target can be hit by {}",
                quoted(supported, ", ")
            ));
    }
    family_and_kind
}

/// Reads the victims, and refuses the keys by which other targets select theirs.
fn read_victims(
    table: &Reader,
    keys: SelectorKeys,
    kind: Option<KindInfo>,
    target: &dyn FaultTarget,
    format: &Format,
    diagnostics: &mut Diagnostics,
) -> Option<Selector> {
    let mut foreign_keys: Vec<&str> = SelectorKeys::SECTION.keys.iter().map(|key| key.name).collect();
    if let Some(plugin) = format.plugin {
        let (plugin_keys, _) = plugin.fault_target().selector_keys();
        foreign_keys.extend(plugin_keys);
    }
    foreign_keys.sort_unstable();
    foreign_keys.dedup();
    if kind.is_some_and(|kind| kind.needs == Capability::Host) {
        table.refuse(&foreign_keys, "it hits the whole host: remove it", diagnostics);
        return Some(Selector::among(vec![HOST_VICTIM_NAME.to_owned()], Pick::One));
    }
    let (target_keys, hint) = target.selector_keys();
    foreign_keys.retain(|name| !target_keys.contains(name));
    table.refuse(&foreign_keys, hint, diagnostics);
    target.select(keys, kind, table, diagnostics)
}

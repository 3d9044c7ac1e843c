//! Reads the top level of the file.

use std::time::Duration;

use tally_model::PlatformConfig;

use crate::diagnose::{Diagnostics, Place};
use crate::read::{
    Document, Node, Reader, Value, compare, expectations, faults, loads, platform, scaling, target, workload,
};
use crate::validate::{self, FaultPlaces, LoadPlaces, Places};
use crate::{Experiment, Fault, FaultKind, Load, Phases, Safety, Service};

/// Reads everything; `None` if a required part is missing, which was reported then.
pub(crate) fn read(document: &Document, diagnostics: &mut Diagnostics) -> Option<Experiment> {
    let top = Reader::new(&crate::key::TOP, &document.entries, Place::top(), diagnostics);
    top.integer("version", diagnostics);
    let name = top.folder("name", diagnostics).unwrap_or_default();
    let title = top.text("title", diagnostics).unwrap_or(name);
    let seed = top.integer("seed", diagnostics).map_or(1, |seed| seed as u64);
    let trials = top.integer("trials", diagnostics).unwrap_or(1) as u32;
    let phase_table = top.table("phases", diagnostics);
    let phases = phase_table.as_ref().and_then(|table| phases(table, diagnostics));
    let (mut platform, policies) = match top.table("platform", diagnostics) {
        Some(table) => (
            platform::read(&table, diagnostics),
            scaling::policies(&table, diagnostics),
        ),
        None => (PlatformConfig::default(), Vec::new()),
    };
    platform.seed = seed;
    let mut places = Places {
        drain: phase_table
            .map(|table| table.place_of("drain"))
            .unwrap_or_default(),
        trials: top.place_of("trials"),
        loads: Vec::new(),
        faults: Vec::new(),
        expectations: Vec::new(),
    };
    let mut service = read_service(&top, diagnostics);
    let loads = read_loads(&top, service.as_mut(), &mut places, diagnostics);
    let faults = read_faults(&top, service.as_ref(), &mut places, diagnostics);
    platform.corruptible = faults
        .iter()
        .any(|fault| matches!(fault.kind, FaultKind::Corrupt | FaultKind::Lie(_)));
    platform.breakable = faults
        .iter()
        .any(|fault| matches!(fault.kind, FaultKind::Network(_)));
    let expectations = expectations::read(&top, &mut places, diagnostics);
    let compare = top
        .table("compare", diagnostics)
        .map(|table| compare::read(&table, service.is_some(), diagnostics));
    let safety_table = top.table("safety", diagnostics);
    workload::safety(&top, safety_table.as_ref(), service.as_mut(), diagnostics);
    let safety = safety_table.map_or_else(Safety::default, |table| {
        safety(&table, service.as_mut(), diagnostics)
    });
    let experiment = Experiment {
        name: name.to_owned(),
        title: title.to_owned(),
        seed,
        phases: phases?,
        trials,
        platform,
        policies,
        service,
        loads,
        faults,
        expectations,
        compare,
        safety,
    };
    validate::check(&experiment, &places, diagnostics);
    Some(experiment)
}

/// Reads the tested service, and refuses keys that have no effect on it.
fn read_service(top: &Reader<'_>, diagnostics: &mut Diagnostics) -> Option<Service> {
    if top.has("target") {
        let help = "a file tests a service of your own or Tally's platform: leave `[target]` or this out";
        target::refuse(top, &["platform", crate::key::LIVE], help, diagnostics);
    } else {
        target::refuse(top, &["program", "check"], target::NEEDS, diagnostics);
    }
    target::read(top, diagnostics)
}

fn read_loads(
    top: &Reader<'_>,
    mut service: Option<&mut Service>,
    places: &mut Places,
    diagnostics: &mut Diagnostics,
) -> Vec<Load> {
    let tables = top.tables("load", diagnostics);
    if matches!(top.node("load"), Some(Node { value: Value::Array(items), .. }) if items.is_empty()) {
        diagnostics
            .at(&top.place_of("load"), "F0202", "there is no load")
            .label("empty")
            .help("add a `[[load]]` table");
    }
    let mut loads = Vec::new();
    for table in &tables {
        let load = if top.has("target") {
            let read = loads::of_service(table, diagnostics);
            read.map(|(load, ask)| {
                if let Some(service) = &mut service {
                    service.asks.push(ask);
                }
                load
            })
        } else {
            loads::read(table, diagnostics)
        };
        if let Some(load) = load {
            places.loads.push(LoadPlaces {
                name: table.place_of("name"),
                at: table.place_of("at"),
                length: table.place_of("for"),
            });
            loads.push(load);
        }
    }
    loads
}

fn read_faults(
    top: &Reader<'_>,
    service: Option<&Service>,
    places: &mut Places,
    diagnostics: &mut Diagnostics,
) -> Vec<Fault> {
    let mut faults = Vec::new();
    for table in &top.tables("fault", diagnostics) {
        let fault = match service {
            Some(Service {
                workload: Some(workload),
                ..
            }) => workload::fault(table, workload, diagnostics),
            Some(service) => faults::of_service(table, service, diagnostics),
            None if top.has("target") => None,
            None => faults::platform::read(table, diagnostics),
        };
        if let Some(fault) = fault {
            places.faults.push(FaultPlaces {
                name: table.place_of("name"),
                role: table.place_of("role"),
                at: table.place_of("at"),
                length: table.place_of("for"),
                every: table.place_of("every"),
            });
            faults.push(fault);
        }
    }
    faults
}

fn phases(table: &Reader<'_>, diagnostics: &mut Diagnostics) -> Option<Phases> {
    let warmup = table.duration("warmup", diagnostics);
    let measure = table.duration("measure", diagnostics);
    let drain = table.duration("drain", diagnostics);
    Some(Phases {
        warmup: warmup.unwrap_or_default(),
        measure: measure?,
        drain: drain.unwrap_or(Duration::from_secs(10)),
    })
}

fn safety(table: &Reader<'_>, service: Option<&mut Service>, diagnostics: &mut Diagnostics) -> Safety {
    let base = Safety::default();
    let hosts = table.texts("hosts", diagnostics);
    match service {
        Some(service) => service.hosts = hosts.into_iter().map(|(host, _)| host.to_owned()).collect(),
        None => target::refuse(table, &["hosts", "max_rate"], target::NEEDS, diagnostics),
    }
    Safety {
        max_fault: table.duration("max_fault", diagnostics).unwrap_or(base.max_fault),
        max_rate: table.rate("max_rate", diagnostics).unwrap_or(base.max_rate),
    }
}

//! Reads the top level of the file.

use std::time::Duration;

use tally_model::PlatformConfig;

use crate::diagnose::{Place, Problems};
use crate::read::{
    Document, Node, Reader, Value, compare, expectations, faults, loads, platform, scaling, target, workload,
};
use crate::validate::{self, FaultPlaces, LoadPlaces, Places};
use crate::{Experiment, Fault, FaultKind, Load, Phases, Safety, Service};

/// Reads everything; `None` if a required part is missing, which was reported then.
pub(crate) fn read(document: &Document, problems: &mut Problems) -> Option<Experiment> {
    let top = Reader::new(&crate::key::TOP, &document.entries, Place::top(), problems);
    top.integer("version", problems);
    let name = top.folder("name", problems).unwrap_or_default();
    let title = top.text("title", problems).unwrap_or(name);
    let seed = top.integer("seed", problems).map_or(1, |seed| seed as u64);
    let trials = top.integer("trials", problems).unwrap_or(1) as u32;
    let phase_table = top.table("phases", problems);
    let phases = phase_table.as_ref().and_then(|table| phases(table, problems));
    let (mut platform, policies) = match top.table("platform", problems) {
        Some(table) => (
            platform::read(&table, problems),
            scaling::policies(&table, problems),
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
    let mut service = read_service(&top, problems);
    let loads = read_loads(&top, service.as_mut(), &mut places, problems);
    let faults = read_faults(&top, service.as_ref(), &mut places, problems);
    platform.corruptible = faults
        .iter()
        .any(|fault| matches!(fault.kind, FaultKind::Corrupt | FaultKind::Lie(_)));
    platform.breakable = faults
        .iter()
        .any(|fault| matches!(fault.kind, FaultKind::Network(_)));
    let expectations = expectations::read(&top, &mut places, problems);
    let compare = top
        .table("compare", problems)
        .map(|table| compare::read(&table, service.is_some(), problems));
    let safety_table = top.table("safety", problems);
    workload::safety(&top, safety_table.as_ref(), service.as_mut(), problems);
    let safety = safety_table.map_or_else(Safety::default, |table| {
        safety(&table, service.as_mut(), problems)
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
    validate::check(&experiment, &places, problems);
    Some(experiment)
}

/// Reads the tested service, and refuses keys that have no effect on it.
fn read_service(top: &Reader<'_>, problems: &mut Problems) -> Option<Service> {
    if top.has("target") {
        let help = "a file tests a service of your own or Tally's platform: leave `[target]` or this out";
        target::refuse(top, &["platform", crate::key::LIVE], help, problems);
    } else {
        target::refuse(top, &["program", "check"], target::NEEDS, problems);
    }
    target::read(top, problems)
}

fn read_loads(
    top: &Reader<'_>,
    mut service: Option<&mut Service>,
    places: &mut Places,
    problems: &mut Problems,
) -> Vec<Load> {
    let tables = top.tables("load", problems);
    if matches!(top.node("load"), Some(Node { value: Value::Array(items), .. }) if items.is_empty()) {
        problems
            .at(&top.place_of("load"), "F0202", "there is no load")
            .label("empty")
            .help("add a `[[load]]` table");
    }
    let mut loads = Vec::new();
    for table in &tables {
        let load = if top.has("target") {
            let read = loads::of_service(table, problems);
            read.map(|(load, ask)| {
                if let Some(service) = &mut service {
                    service.asks.push(ask);
                }
                load
            })
        } else {
            loads::read(table, problems)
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
    problems: &mut Problems,
) -> Vec<Fault> {
    let mut faults = Vec::new();
    for table in &top.tables("fault", problems) {
        let fault = match service {
            Some(Service {
                workload: Some(workload),
                ..
            }) => workload::fault(table, workload, problems),
            Some(service) => faults::of_service(table, service, problems),
            None if top.has("target") => None,
            None => faults::platform::read(table, problems),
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

fn phases(table: &Reader<'_>, problems: &mut Problems) -> Option<Phases> {
    let warmup = table.duration("warmup", problems);
    let measure = table.duration("measure", problems);
    let drain = table.duration("drain", problems);
    Some(Phases {
        warmup: warmup.unwrap_or_default(),
        measure: measure?,
        drain: drain.unwrap_or(Duration::from_secs(10)),
    })
}

fn safety(table: &Reader<'_>, service: Option<&mut Service>, problems: &mut Problems) -> Safety {
    let base = Safety::default();
    let hosts = table.texts("hosts", problems);
    match service {
        Some(service) => service.hosts = hosts.into_iter().map(|(host, _)| host.to_owned()).collect(),
        None => target::refuse(table, &["hosts", "max_rate"], target::NEEDS, problems),
    }
    Safety {
        max_fault: table.duration("max_fault", problems).unwrap_or(base.max_fault),
        max_rate: table.rate("max_rate", problems).unwrap_or(base.max_rate),
    }
}

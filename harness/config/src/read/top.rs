//! Reads the top-level table of an experiment file, calls the readers of the tables in it, and assembles the
//! experiment.
//!
//! A file with `[target]` tests a user's service. A file without it tests the built-in system of the plug-in. If
//! that system serves HTTP, loads may send it requests as they would to a service.

use super::faults::{self, FaultKeys};
use crate::compare::{self, CompareKeys};
use crate::diagnose::{Diagnostics, Place};
use crate::document::{Document, Value};
use crate::expect::{self, ExpectKeys};
use crate::keys::{Flat, Kind, Reader, Table, defaults};
use crate::load::{self, LoadKeys};
use crate::service::{
    self, CheckKeys, NEEDS_TARGET, ProgramKeys, RequestKeys, ScrapeKeys, TargetKeys, WorkloadSafety,
};
use crate::validate::{self, Places};
use crate::{Experiment, Extension, Format, Load, Phases, RequestSpec, Safety, Service, Target, keys};

keys! {
    pub(crate) struct FileKeys in "the file" {
        /// The version of this format: 1.
        _version as "version": Option<u8> = Kind::OneOf(&[1]), required;
        /// The name of the experiment, and of the directory that holds its runs.
        name: Option<String> = Kind::Folder, required;
        /// A one-line description.
        title: Option<String>;
        /// The seed of all random choices.
        seed: u64 = Kind::integer(0, i64::MAX), default 1;
        /// The duration of each phase.
        phases: Option<Table<Phases>>, required;
        /// How many times the experiment is run.
        trials: u32 = Kind::integer(1, 1_000), default 1;
        /// The service under test.
        target: Option<Table<TargetKeys>>;
        /// Programs and clusters that Tally starts, in this order.
        program: Vec<Reader> = Kind::Tables(ProgramKeys::SECTION);
        /// The requests to send; at least one table.
        load: Vec<Table<LoadKeys>>, required;
        /// Conditions that your service's responses must meet.
        check: Vec<Table<CheckKeys>>;
        /// The Prometheus endpoints of your service.
        scrape: Vec<Table<ScrapeKeys>>;
        /// The faults to inject.
        fault: Vec<Reader> = Kind::Tables(FaultKeys::SECTION);
        /// Conditions on metrics that the run must meet.
        expect: Vec<Table<ExpectKeys>>;
        /// The arms that `tally run` compares.
        compare: Option<Table<CompareKeys>>;
        /// Limits on what the experiment may do.
        safety: Option<Table<SafetyKeys>>;
    }
    @instead {
        "duration" => "use `phases`: `phases = { measure = \"30s\" }`",
        "vus" | "users" | "stages" | "iterations" => "`users`, `stages` and `iterations` are keys of a `[[load]]`",
        "scenarios" => "use `[[load]]` tables",
        "thresholds" => "use `[[expect]]` tables",
    }

    pub(crate) struct SafetyKeys in "[safety]" {
        /// The limits of every experiment.
        limits: Flat<Safety>;
        /// Hosts other than this machine that may receive load. A redirect or a captured URL may lead to any port of them; for that,
        /// name this machine too: `127.0.0.1`. Default: none.
        hosts: Vec<String>;
        /// compose: the paths, volumes, networks, ports and containers [outside the project](../guides/compose.md#your-data-and-your-running-stack)
        /// that a trial may use and change: `["./cache", "proxy"]`. Default: none; it gets copies.
        shared: Vec<String>;
        /// The limits of a workload on Kubernetes.
        workload: Flat<WorkloadSafety>;
    }
    @instead { "rollback" => "every fault ends by itself" }
}

/// The reader of the top-level table, with what all tables share: the protocol and the variables.
fn top_level(document: &Document, format: &Format, diagnostics: &mut Diagnostics) -> Option<Reader> {
    let additions = format.additions.as_slice().into();
    let mut file = Reader::new(
        FileKeys::SECTION,
        &document.entries,
        Place::top(),
        additions,
        diagnostics,
    );
    file.environment = format.environment;
    file.compose.clone_from(&format.compose);
    file.scheme = match super::scheme::scheme_of(&file, &format.schemes) {
        Ok(scheme) => scheme,
        // Without the protocol, every request would be reported too.
        Err((place, (message, help))) => {
            diagnostics.at(&place, "F0204", message).label("here").help(help);
            return None;
        }
    };

    file.variables = service::variables::declared(&file).into();
    if file.variables.len() > service::variables::MAX_VARIABLES {
        let message = format!(
            "a file has at most {} variables",
            service::variables::MAX_VARIABLES
        );
        diagnostics
            .at(&file.key_place("load"), "F0205", message)
            .label("too many")
            .help("put the values into a file, and name it in `data`");
        return None;
    }
    Some(file)
}

/// Reads and validates everything. Returns `None` if a required part is missing, which has been reported.
pub(super) fn read(
    document: &Document,
    format: &Format,
    diagnostics: &mut Diagnostics,
) -> Option<Experiment> {
    let file = top_level(document, format, diagnostics)?;
    let keys = FileKeys::read(&file, diagnostics)?;
    let is_service = file.has("target");
    let extension = match format.plugin {
        Some(plugin) => plugin.read_target(&file, is_service, diagnostics),
        None if is_service => Extension::default(),
        None => {
            diagnostics
                .at(&file.place, "F0202", "`[target]` is missing in the file")
                .label("this build of Tally has no built-in system to test")
                .help("add `[target]` with the `url` of your service, or a `[[program]]` that starts it");
            return None;
        }
    };
    let mut service = match &keys.target {
        Some(target) => Some(read_service(&file, target, &keys, diagnostics)?),
        None => None,
    };
    let mut plugin_requests = read_plugin_interface(&file, &keys, format, &extension, diagnostics);
    let mut places = Places {
        trials: file.place_of("trials"),
        checks: keys.check.iter().map(|table| table.reader.clone()).collect(),
        ..Places::default()
    };
    let loads = read_loads(
        &file,
        &keys.load,
        service.as_mut().or(plugin_requests.as_mut()),
        format,
        &mut places,
        diagnostics,
    );
    if let Some(service) = service.as_mut().or(plugin_requests.as_mut()) {
        service.apply_base_path();
    }

    // If `[target]` is invalid, the faults are skipped, because their victims cannot be resolved.
    let fault_tables = if is_service && service.is_none() {
        &[]
    } else {
        &keys.fault[..]
    };
    let mut faults = Vec::new();
    for table in fault_tables {
        if let Some(fault) = faults::read(table, service.as_ref(), format, diagnostics) {
            faults.push(fault);
            places.faults.push(table.clone());
        }
    }
    let metrics = [
        format.metrics(),
        super::custom_metrics::collect(
            service.as_ref().or(plugin_requests.as_ref()),
            &places.loads,
            diagnostics,
        ),
    ]
    .concat();
    let expectations = read_expectations(&keys.expect, &keys.fault, &metrics, &mut places, diagnostics);
    let plugin_under_test = if service.is_none() { format.plugin } else { None };
    let compare = keys.compare.map(|table| {
        places.gates = table.place_of("fail_if");
        compare::read(
            &table,
            plugin_under_test.map_or("target", |plugin| plugin.name()),
            diagnostics,
        )
    });
    let safety = read_safety(&file, keys.safety, service.as_mut(), diagnostics);
    let name = keys.name.unwrap_or_default();
    let phases = keys.phases?;
    let mut experiment = Experiment {
        title: keys.title.unwrap_or_else(|| name.clone()),
        name,
        seed: keys.seed,
        phases: phases.keys,
        trials: keys.trials,
        target: match (service, plugin_requests) {
            (Some(service), _) => Target::Service(Box::new(service), extension),
            (None, Some(requests)) => Target::PluginOverHttp(Box::new(requests), extension),
            (None, None) => Target::Plugin(extension),
        },
        loads,
        faults,
        expectations,
        compare,
        safety,
    };
    if let Some(plugin) = format.plugin {
        plugin.derive_settings(&mut experiment);
    }
    if let Some(plugin) = plugin_under_test {
        plugin.validate(&experiment, &phases, &places.loads, &places.faults, diagnostics);
    }
    validate::check(&experiment, format, &places, diagnostics);
    // They come last, so that the file's own keep their indices.
    let defaults = experiment.default_expectations();
    experiment.expectations.extend(defaults);
    Some(experiment)
}

/// Whether a load says what to send in the keys of a service.
fn has_requests(load: &Reader) -> bool {
    ["request", "requests", "steps", "targets", "model"]
        .iter()
        .any(|key| load.has(key))
}

/// In a file without `[target]`: the HTTP interface of the plug-in's system with the file's checks, if the system has
/// one and a load uses it. Refuses the tables that only a service has.
fn read_plugin_interface(
    file: &Reader,
    keys: &FileKeys,
    format: &Format,
    settings: &Extension,
    diagnostics: &mut Diagnostics,
) -> Option<Service> {
    if file.has("target") {
        return None;
    }
    file.refuse(&["program", "scrape"], NEEDS_TARGET, diagnostics);
    let is_used = keys.load.iter().any(|load| has_requests(load));
    let Some(timeout) = format.plugin?.http_timeout(settings).filter(|_| is_used) else {
        file.refuse(&["check"], NEEDS_TARGET, diagnostics);
        return None;
    };

    let interface = Service::of_plugin(timeout);
    Some(Service {
        checks: service::read_checks(&keys.check, &interface, false, diagnostics),
        ..interface
    })
}

/// Reads the service and its checks. Returns `None` if its containers could not be listed, because every reference to a
/// node would then be reported as a further error.
fn read_service(
    file: &Reader,
    target: &Table<TargetKeys>,
    keys: &FileKeys,
    diagnostics: &mut Diagnostics,
) -> Option<Service> {
    // The list of known variables is empty, so any variable in the request keys of `[target]` is reported.
    service::variables::require_in_request(target, &[], diagnostics);
    let (service, is_grpc) = service::read_target(file, target, &keys.program, diagnostics);
    if service.has_containers() && service.running.is_empty() {
        return None;
    }
    Some(Service {
        checks: service::read_checks(&keys.check, &service, is_grpc, diagnostics),
        scrapes: service::read_scrapes(&keys.scrape, &service, diagnostics),
        ..service
    })
}

fn read_expectations(
    tables: &[Table<ExpectKeys>],
    faults: &[Reader],
    metrics: &[crate::Metric],
    places: &mut Places,
    diagnostics: &mut Diagnostics,
) -> Vec<expect::Expectation> {
    // Invalid faults still count as known names, so that one mistake is reported once.
    let names: Vec<&str> = faults
        .iter()
        .filter_map(|table| table.node("name")?.text())
        .collect();
    let read = |table: &Table<_>| {
        let expectation = expect::read(table, &names, metrics, diagnostics)?;
        places.expectations.push(table.place_of("that"));
        places.expectation_tables.push(table.reader.clone());
        Some(expectation)
    };
    tables.iter().filter_map(read).collect()
}

/// Reads the valid loads. Their requests go into `service.loads` and their tables into `places.loads`, at the same
/// indices as in the result. So the loads with requests come before those of a plug-in.
fn read_loads(
    file: &Reader,
    tables: &[Table<LoadKeys>],
    mut service: Option<&mut Service>,
    format: &Format,
    places: &mut Places,
    diagnostics: &mut Diagnostics,
) -> Vec<Load> {
    if file
        .node("load")
        .is_some_and(|node| matches!(&node.value, Value::Array(items) if items.is_empty()))
    {
        file.invalid("load", "F0202", "there is no load", diagnostics)
            .label("empty")
            .help("add a `[[load]]` table");
    }

    let is_plugin_over_http = service.is_some() && !file.has("target");
    let sends_requests = |load: &Reader| file.has("target") || (is_plugin_over_http && has_requests(load));
    let mut tables = Vec::from_iter(tables);
    tables.sort_by_key(|table| !sends_requests(table));

    let mut loads = Vec::new();
    for table in tables {
        let is_service = sends_requests(table);
        let pattern = load::pattern(table, is_service, diagnostics);
        let extension = match format.plugin {
            Some(plugin) => plugin.read_load(table, is_service, diagnostics),
            None => Some(Extension::default()),
        };
        let Flat(request_keys) = &table.keys.requests;
        let spec = if is_service {
            let target = service.as_ref().and_then(|service| service.url.as_ref());
            request_keys.to_spec(table, target, diagnostics)
        } else {
            let help = if is_plugin_over_http {
                "it only applies to a load with `request`: remove it"
            } else {
                NEEDS_TARGET
            };
            table.refuse_all(RequestKeys::SECTION, help, diagnostics);
            None
        };

        let (Some(name), Some((pattern, think)), Some(extension)) =
            (table.keys.name.clone(), pattern, extension)
        else {
            continue;
        };
        if is_service && let Some(service) = &mut service {
            let Some(spec) = spec else {
                continue;
            };
            service
                .checks
                .extend(request_keys.to_check(&name, &spec, table, diagnostics));
            service.loads.push(RequestSpec { think, ..spec });
        }
        places.loads.push(table.reader.clone());
        loads.push(Load {
            name,
            pattern,
            extension,
        });
    }
    loads
}

/// Reads `[safety]`. Stores the keys that concern the target in `service`, reports those that do not apply to this kind
/// of target, and returns the general limits.
fn read_safety(
    file: &Reader,
    table: Option<Table<SafetyKeys>>,
    mut service: Option<&mut Service>,
    diagnostics: &mut Diagnostics,
) -> Safety {
    let (keys, mut table) = match table {
        Some(table) => (table.keys, Some(table.reader)),
        None => (defaults::<SafetyKeys>(), None),
    };

    // With `project`, the user has started the containers, not Tally.
    let compose = service.as_mut().and_then(|service| service.compose.as_mut());
    if let Some(compose) = compose
        && compose.project.is_none()
    {
        compose.shared = keys.shared;
    } else if let Some(table) = &table {
        table.refuse(
            &["shared"],
            "it applies to a Compose file that Tally starts: remove it",
            diagnostics,
        );
    }

    if let Some(service) = &mut service {
        service.hosts = keys.hosts;
    } else if let Some(table) = &table {
        table.refuse(&["hosts", "max_rate"], NEEDS_TARGET, diagnostics);
    }
    if let (Some(service), Some(table)) = (&service, &table)
        && *service.kind() == crate::TargetKind::PODS
    {
        table.no_effect(&["recreate_autoscaler"], "with `pods`", "remove it", diagnostics);
    }

    // Without a workload, `contexts` applies to the load agents, so it is removed before the workload's keys are
    // checked.
    if let Some(service) = service.as_mut().filter(|service| service.workload.is_none()) {
        service.agent_contexts.clone_from(&keys.workload.0.contexts);
        table = table.map(|table| table.map_entries(|entry| entry.key != "contexts"));
    }
    let workload = service.and_then(|service| service.workload.as_mut());
    service::read_safety(keys.workload.0, file, table.as_ref(), workload, diagnostics);
    keys.limits.0
}

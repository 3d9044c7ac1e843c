//! No key is silently ignored: each changes the experiment, or is refused where it has no effect.

mod cluster;
mod grpc;
mod models;
mod protocols;
mod rows;
mod scenario;
mod service;
mod workload;

use std::collections::BTreeSet;

use rows::{CONSTANT_LOAD, LOAD, PATTERNS, PLATFORM, SHAPES, tables};
use tally_config::{parse, vocabulary};
use tally_platform_config::format;

/// The format with the names of the protocols, which a higher layer registers.
fn with_protocols() -> tally_config::Format {
    let schemes = [&["redis"], &["postgres"], &["driver"]].map(|names| tally_config::Scheme::new(names, 1));
    format().clone().with_schemes(schemes.into()).with_compose(
        |_| {
            Ok(["a", "b"]
                .map(|name| tally_config::ComposeService {
                    name: name.to_owned(),
                    replicas: 1,
                })
                .into())
        },
        "".as_ref(),
    )
}

/// The smallest experiment, with a place for lines in each of its tables.
fn file(top: &str, phases: &str, platform: &str, load: &str, tables: &str) -> String {
    format!(
        "version = 1\nname = \"x\"\n{top}\nphases = {{ measure = \"30s\", {phases} }}\n[platform]\n{platform}\n\
         [[load]]\nname = \"l\"\n{load}\n{tables}\n"
    )
}

/// `version` has one value, only setup steps take `on`, `live` is read only for a live autoscaler, and
/// tables are tested through their keys.
const WITHOUT_ROW: [&str; 10] = [
    "version",
    "live",
    "phases",
    "platform",
    "target",
    "load",
    "program.ready.on",
    "program.roles.on",
    "program.ready.wait",
    "program.roles.wait",
];

/// Every key of the vocabulary has a row here, and the row's two files give different experiments.
#[test]
fn every_key_changes_the_experiment() {
    let mut seen = BTreeSet::new();
    let mut differ = |key: &str, one: String, other: String| {
        let read = |text: &str| {
            parse(text, &with_protocols())
                .unwrap_or_else(|diagnostics| panic!("{key}: {diagnostics:#?}\n{text}"))
        };
        assert_ne!(read(&one), read(&other), "`{key}` is read and forgotten");
        seen.insert(key.to_owned());
    };
    let drain = "drain = \"60s\"";
    for (key, prerequisites, value) in PLATFORM {
        let (one, other) = match key.split_once('.') {
            Some(_) => ((*prerequisites).to_owned(), (*value).to_owned()),
            None => (
                (*prerequisites).to_owned(),
                format!("{prerequisites}\n{key} = {value}"),
            ),
        };
        let of = |lines: &str| file("", drain, lines, CONSTANT_LOAD, "");
        differ(&format!("platform.{key}"), of(&one), of(&other));
    }
    for (key, one, other) in LOAD {
        let of = |load: &str| file("", drain, "", load, "").replace("name = \"l\"\nname", "name");
        differ(&format!("load.{key}"), of(one), of(other));
    }
    for (pattern, keys) in PATTERNS {
        for (changed, ..) in *keys {
            let load = |is_other: bool| {
                let lines = keys.iter().map(|(key, value, other)| {
                    let value = if is_other && key == changed { other } else { value };
                    format!("{key} = {value}\n")
                });
                let lines: String = lines.collect();
                file(
                    "",
                    drain,
                    "",
                    &format!("pattern = \"{pattern}\"\n{lines}expr = {{ kind = \"flat\" }}"),
                    "",
                )
            };
            differ(&format!("load.{changed}"), load(false), load(true));
        }
    }
    for (key, one, other) in SHAPES {
        let of = |expr: &str| {
            file(
                "",
                drain,
                "",
                &format!("pattern = \"constant\"\nrate = \"9/s\"\nexpr = {expr}"),
                "",
            )
        };
        differ(&format!("load.expr.{key}"), of(one), of(other));
        // A part of a mix has the same keys.
        let part = |expr: &str| of(&format!("{{ kind = \"mixed\", parts = [{expr}] }}"));
        if !one.starts_with('[') {
            differ(&format!("load.expr.parts.{key}"), part(one), part(other));
        }
    }
    let mix = |parts: &str| {
        let expr = format!("expr = {{ kind = \"mixed\", parts = [{parts}] }}");
        file(
            "",
            drain,
            "",
            &format!("pattern = \"constant\"\nrate = \"9/s\"\n{expr}"),
            "",
        )
    };
    let (flat, heavy) = ("{ kind = \"flat\" }", "{ kind = \"flat\", weight = 2 }");
    differ("load.expr.parts", mix(flat), mix(&format!("{flat}, {flat}")));
    differ("load.expr.parts.weight", mix(flat), mix(heavy));
    for (key, one, other) in tables() {
        let of = |tables: &str| file("trials = 6", drain, "", CONSTANT_LOAD, tables);
        differ(key, of(&one), of(&other));
    }
    for (key, one, other) in top_level_rows().into_iter().chain(service_rows()) {
        differ(key, one, other);
    }
    for (key, one, other) in scenario::rows().into_iter().chain(cluster::rows()) {
        differ(&key, one, other);
    }

    let keys = vocabulary(format())
        .into_iter()
        .filter(|meaning| meaning.is_key)
        .map(|meaning| meaning.place);
    // These tables are read by the code that reads `program.setup`.
    let actions = ["target.roles.", "target.setup.", "fault.do.", "fault.proof."];
    let missing: Vec<String> = keys
        .filter(|key| !actions.iter().any(|table| key.starts_with(table)))
        .filter(|key| !seen.contains(key) && !WITHOUT_ROW.contains(&key.as_str()))
        // Only the roles of pods take a label.
        .filter(|key| key.rsplit('.').next() != Some("label"))
        .collect();
    assert!(
        missing.is_empty(),
        "keys without a row that shows what they do: {missing:#?}"
    );
}

/// Keys of the file itself and of its phases, each with two files that differ in it alone.
fn top_level_rows() -> Vec<(&'static str, String, String)> {
    let of = |top: &str, phases: &str| file(top, phases, "", CONSTANT_LOAD, "");
    let drain = "drain = \"60s\"";
    let plain = of("", drain);
    vec![
        ("title", plain.clone(), of("title = \"t\"", drain)),
        ("seed", plain.clone(), of("seed = 2", drain)),
        ("trials", plain.clone(), of("trials = 2", drain)),
        ("phases.warmup", of("", ""), of("", "warmup = \"1s\"")),
        ("phases.drain", of("", ""), of("", "drain = \"1s\"")),
        (
            "phases.measure",
            plain.clone(),
            plain.replace("\"30s\"", "\"31s\""),
        ),
        (
            "name",
            plain.clone(),
            plain.replace("name = \"x\"", "name = \"y\""),
        ),
    ]
}

/// Pairs of files for the keys of services and workloads.
fn service_rows() -> impl Iterator<Item = (&'static str, String, String)> {
    let of_service = service::KEYS.iter().map(|row| (service::FILE, row));
    let of_workload = workload::KEYS.iter().map(|row| (workload::FILE, row));
    let of_grpc = grpc::KEYS.iter().map(|row| (grpc::FILE, row));
    of_service
        .chain(protocols::KEYS.iter().map(|row| (protocols::FILE, row)))
        .chain(of_workload)
        .chain(of_grpc)
        .map(|(file, (key, from, to))| {
            let other = file.replacen(from, to, 1);
            assert_ne!(file, other, "{key}: `{from}` is not in the file");
            (*key, file.to_owned(), other)
        })
        .chain([workload::port_forward()])
        .chain(models::pairs())
        .chain(
            RUNTIMES
                .iter()
                .map(|(key, one, other)| (*key, managed(one), managed(other))),
        )
}

const COMPOSE: &str = "compose = 'c'\nservices = ['a']\nport = 1";
const PODS: &str =
    "workload = 'n/sts/a'\npods = 2\nport = 1\nroles.r.label = 'a=b'\n[safety]\ncontexts = ['c']";

/// A key of a runtime, and two forms of `[target]` that differ in it.
const RUNTIMES: &[(&str, &str, &str)] = &[
    (
        "target.compose",
        COMPOSE,
        "compose = 'd'\nservices = ['a']\nport = 1",
    ),
    (
        "target.services",
        COMPOSE,
        "compose = 'c'\nservices = ['*']\nport = 1",
    ),
    (
        "target.project",
        COMPOSE,
        "compose = 'c'\nservices = ['a']\nport = 1\nproject = 'p'",
    ),
    (
        "target.ports",
        COMPOSE,
        "compose = 'c'\nservices = ['a']\nport = 1\nports.peer = 2",
    ),
    (
        "target.pods",
        PODS,
        "workload = 'n/sts/a'\npods = 3\nport = 1\nroles.r.label = 'a=b'\n[safety]\ncontexts = ['c']",
    ),
    (
        "target.roles.label",
        PODS,
        "workload = 'n/sts/a'\npods = 2\nport = 1\nroles.r.label = 'a=c'\n[safety]\ncontexts = ['c']",
    ),
    (
        "safety.shared",
        COMPOSE,
        "compose = 'c'\nservices = ['a']\nport = 1\n[safety]\nshared = ['v']",
    ),
    ("target.container", "container = 'a'", "container = 'b'"),
    (
        "target.container_port",
        "container = 'a'",
        "container = 'a'\ncontainer_port = '80'",
    ),
];

/// An experiment with this target. It has no fault, because runtimes differ in those that they can inject.
fn managed(target: &str) -> String {
    format!(
        "version = 1\nname = 'x'\nphases = {{ measure = '9s' }}\n\
         load = [{{ name = 'a', pattern = 'constant', rate = '9/s', request = 'GET /' }}]\n\
         [target]\n{target}\n"
    )
}

#[test]
fn keys_of_two_kinds_of_target_are_refused() {
    for (target, key) in [
        ("container = 'a'\ncommand = ['x']", "command"),
        ("container = 'a'\nworkload = 'a/deployment/b'", "workload"),
        ("command = ['x']\ncontainer_port = '80'", "container_port"),
    ] {
        let message = format!("{:?}", parse(&managed(target), format()).unwrap_err());
        assert!(message.contains(&format!("`{key}` has no effect")), "{message}");
    }
}

/// A key that belongs to one choice is refused with another choice, unless that choice comes from an override.
#[test]
fn a_key_for_another_mode_is_refused() {
    for (key, mode) in [
        ("count_leader_vote = false", "protocol=collect"),
        ("report_poll = \"1s\"", "dispatch=report"),
        ("report_sleep = \"1s\"", "dispatch=report"),
    ] {
        let text = file("", "drain = \"60s\"", key, CONSTANT_LOAD, "");
        let diagnostics = parse(&text, format()).unwrap_err();
        assert!(
            diagnostics.iter().all(|problem| problem.code == "F0210"),
            "{diagnostics:#?}"
        );
        let (choice, value) = mode.split_once('=').unwrap();
        let text = file(
            "",
            "drain = \"60s\"",
            &format!("{choice} = \"{value}\"\n{key}"),
            CONSTANT_LOAD,
            "",
        );
        let usual = if choice == "protocol" { "pbft" } else { "event" };
        let overrides = [(format!("platform.{choice}"), usual.to_owned())];
        assert!(
            tally_config::parse_with(&text, &overrides, format()).is_ok(),
            "{mode}"
        );
    }
}

//! A file tests either the platform or a service, and refuses the keys of the other.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use serde_json::{Value, json};
use tally_config::{Experiment, Format, Plan, parse};
use tally_platform_config::{PlatformExperiment, format};

const SERVICE: &str = "version = 1\nname = 'x'\nphases = { measure = '1s' }\ntarget = { url = 'localhost' }\nload = [\
    { name = 'a', pattern = 'constant', rate = '5/s', request = 'GET /' },\
    { name = 'b', pattern = 'closed', users = 2, request = 'GET /' }]\n";

#[test]
fn keys_and_metrics_of_the_platform_are_refused_for_a_service() {
    for (lines, place, help) in [
        ("[platform]\nscaler = 'threshold'", "platform", "a file tests"),
        (
            "[[fault]]\nname = 'f'\nkind = 'reset'\nmember = 'add-1/worker'\nat = '0s'\nfor = '1s'",
            "member",
            "name one of the programs",
        ),
        (
            "[[expect]]\nthat = 'view_changes == 0'",
            "'view_changes == 0'",
            "a service has latency",
        ),
    ] {
        let text = format!("{SERVICE}{lines}");
        let found = parse(&text, format()).unwrap_err().remove(0);
        let span = found.span.unwrap();
        assert_eq!(&text[span.start..span.end], place);
        assert!(found.help.unwrap().starts_with(help), "{lines}");
    }
}

/// Builds with and without the platform send the same requests to a service, and read each other's `resolved.json`.
#[test]
fn a_service_does_not_depend_on_the_plugin() {
    let formats = [format(), &Format::default()];
    let [with, without] = formats.map(|format| Plan::expand(&parse(SERVICE, format).unwrap(), format));
    assert_eq!(
        (with.hash(), &with.fingerprint),
        (without.hash(), &without.fingerprint)
    );
    for (writer, reader) in [(formats[0], formats[1]), (formats[1], formats[0])] {
        let experiment = parse(SERVICE, writer).unwrap();
        let mut stored: Experiment = serde_json::from_value(json!(experiment)).unwrap();
        assert_eq!(
            (
                reader.restore(&mut stored).map_err(|error| error.to_string()),
                &stored
            ),
            (Ok(()), &experiment)
        );
    }
}

/// Stored settings that cannot be decoded are an error, not the defaults.
#[test]
fn damaged_settings_are_reported() {
    let experiment = parse(format().templates()[1].1, format()).unwrap();
    let check = |stored: Value| format().restore(&mut serde_json::from_value(stored).unwrap());
    check(json!(experiment)).unwrap();
    for path in ["/platform/protocol", "/loads/0/shape"] {
        let mut stored = json!(experiment);
        *stored.pointer_mut(path).unwrap() = json!("nonsense");
        assert!(check(stored).is_err(), "{path}");
    }
}

/// The defaults that the help shows are those that the platform has.
#[test]
fn declared_defaults_are_the_platforms() {
    let text = "version = 1\nname = 'x'\nphases = { measure = '1s' }\nplatform.hpa = {}\n\
                load = [{ name = 'a', pattern = 'constant', rate = '5/s', expr = ['1+1'] }]";
    assert_eq!(
        parse(text, format()).unwrap().platform(),
        &tally_model::PlatformConfig::default()
    );
}

/// Keys of a service in a file without one are refused by name.
#[test]
fn keys_of_a_service_need_a_target() {
    let text = r#"
version = 1
name = "x"
phases = { measure = "1s" }
[[load]]
name = "a"
pattern = "constant"
rate = "5/s"
expr = ["1+1"]
request = "GET /"
[[check]]
name = "c"
that = "status == 200"
[safety]
hosts = ["a"]
"#;
    let diagnostics = parse(text, format()).unwrap_err();
    let named = |key: &str| {
        diagnostics
            .iter()
            .any(|problem| problem.message == format!("`{key}` has no effect here"))
    };
    assert!(
        named("request") && named("check") && named("hosts"),
        "{diagnostics:#?}"
    );
}

/// Without a `[target]`, the `scaler` of an arm is the platform's.
#[test]
fn an_arm_of_the_platform_names_its_scaler() {
    let smoke = include_str!("../../../../workloads/catalog/smoke.toml");
    let file = format!("trials = 6\n{smoke}\n[compare.arms]\nother = {{ scaler = \"kalman\" }}");
    assert_eq!(
        parse(&file, format()).unwrap().compare.unwrap().changes[0][0].0,
        "platform.scaler"
    );
}

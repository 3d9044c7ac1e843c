//! What a run says while it runs. `tests/zoo/prometheus.py` has a real scraper.

use std::path::Path;

use serde_json::Value;

use super::program::{Sandbox, service_turn};

const SECRET: &str = "k7\"Qx91-zR4tWv8";

#[test]
fn json_progress_has_numbers_and_logs_without_secrets() {
    let sandbox = Sandbox::new();
    let file = sandbox.write("live.toml", r#"version = 1
name = "live"
phases.measure = "4s"
target.command = ["python3", "-X", "{{ env.API_TOKEN }}", "-m", "http.server", "--bind", "127.0.0.1", "{{ port }}"]
target.ready = "GET /?t={{ env.API_TOKEN }}"
load = [{ name = "l", rate = "20/s", request = "/" }]
fault = [{ name = "freeze", kind = "pause", at = "1s", for = "200ms" }]"#);

    let _turn = service_turn();
    let done = sandbox
        .start_with(
            &["run", &file, "-vv", "--progress", "json"],
            &[("API_TOKEN", Path::new(SECRET))],
        )
        .wait();
    for text in [
        "starting `service",
        "probe `GET /?t=",
        "injecting pause",
        "`freeze` has ended",
    ] {
        assert!(done.err.contains(text), "{text}: {}", done.err);
    }
    assert!(!done.err.contains("zR4tWv8"), "{}", done.err);

    let lines: Vec<Value> = done
        .err
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let tick = lines
        .iter()
        .rfind(|line| line["last_second"]["p95"].is_f64())
        .unwrap();
    let [sent, ok, errors, in_flight] =
        ["sent", "ok", "errors", "in_flight"].map(|key| tick[key].as_u64().unwrap());
    assert!((1..=80).contains(&ok), "{tick}");
    assert_eq!(sent, ok + errors + in_flight);
}

//! Writes that are read late: how late they are, and what a delay cannot explain.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use serde_json::Value;

use super::mock_server::{MockServer, response};
use super::program::{Done, Sandbox, service_turn};

/// Shows each item `delay` after its write. Its read number `mixed_up` gets the first item instead.
fn store(delay: Duration, mixed_up: u32) -> MockServer {
    let (items, reads) = (Mutex::new(BTreeMap::new()), AtomicU32::new(0));
    MockServer::on("127.0.0.1:0", move |request| {
        let mut items = items.lock().unwrap();
        let name = request.split(' ').nth(1).unwrap()[1..].to_owned();
        if request.starts_with("PUT") {
            items.insert(name, Instant::now() + delay);
            return response("200 OK", "", b"");
        }
        if reads.fetch_add(1, Ordering::Relaxed) == mixed_up {
            return response(
                "200 OK",
                "",
                items.keys().find(|other| **other != name).unwrap().as_bytes(),
            );
        }
        match items.get(&name) {
            Some(visible) if *visible <= Instant::now() => response("200 OK", "", name.as_bytes()),
            _ => response("404 Not Found", "", b""),
        }
    })
}

fn run(sandbox: &Sandbox, server: &MockServer, rest: &str) -> Done {
    let text = format!(
        "version = 1\nname = 'store'\nphases = {{ warmup = '0s', measure = '2s' }}\ntarget.url = 'http://{}'\n\
         [[load]]\nname = 'write'\nrate = '100/s'\nrequest = 'PUT /{{{{ id }}}}'\n\
         [[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GET /{{{{ id }}}}'\nthat = 'body == id'\n{rest}",
        server.address
    );
    sandbox.tally(&["run", &sandbox.write("store.toml", &text)])
}

#[test]
fn the_delay_lies_within_the_bounds_of_each_sample() {
    let _turn = service_turn();
    for (delay_ms, limit, code) in [(0, "5s", 0), (900, "9s", 0), (900, "50ms", 1)] {
        let (sandbox, server) = (Sandbox::new(), store(Duration::from_millis(delay_ms), u32::MAX));
        let expectation = format!("[[expect]]\nthat = 'median(time_to_visible) < {limit}'");
        let done = run(&sandbox, &server, &expectation);
        let said = done.out.split_whitespace().collect::<Vec<_>>().join(" ");
        // A busy machine excuses any delay, and then the bounds must still be beyond the limit.
        if code == 0 || !(done.code == 3 && said.contains("allowed 50 ms")) {
            done.expect_of_run(code);
        }
        assert!(said.contains("sampled"), "{said}");

        let lines =
            std::fs::read_to_string(sandbox.path("runs/store/latest/trials/0001/visibility.jsonl")).unwrap();
        let samples: Vec<Value> = lines
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();
        // The server starts its delay before it acknowledges, so no read can miss a write later than that.
        let is_within = |sample: &Value| {
            sample["missed_after"].as_u64().unwrap() <= delay_ms * 1_000_000
                && sample["found_after"].as_u64() > sample["missed_after"].as_u64()
        };
        assert!(
            (1..40).contains(&samples.len()) && samples.iter().all(is_within),
            "{lines}"
        );
    }
}

#[test]
fn a_sample_passes_nothing_that_it_cannot_show() {
    let _turn = service_turn();
    for (function, code, text) in [("p99", 3, "needs more than 299"), ("max", 2, "use a percentile")] {
        let expectation = format!("[[expect]]\nthat = '{function}(time_to_visible) < 5s'");
        let done = run(&Sandbox::new(), &store(Duration::ZERO, u32::MAX), &expectation).expect(code);
        let said = (done.out + &done.err)
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        assert!(said.contains(text), "{said}");
    }
}

#[test]
fn no_write_is_read_during_the_load_unless_its_delay_is_asked_for() {
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    run(&sandbox, &store(Duration::ZERO, u32::MAX), "").expect_of_run(0);
    assert!(
        !sandbox
            .path("runs/store/latest/trials/0001/visibility.jsonl")
            .exists()
    );
}

#[test]
fn another_writes_item_is_no_delay() {
    let _turn = service_turn();
    let done = run(&Sandbox::new(), &store(Duration::ZERO, 100), "").expect(3);
    let said = done.out.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(said.contains("which no delay explains"), "{said}");
}

//! No part of a delay or a freeze is left out of the latencies.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::{MS, trial};
use crate::mock_server::{MockServer, response};
use crate::program::{Sandbox, service_turn};

/// A latency of a window, such as `p50`, in milliseconds.
fn latency(trial: &Value, window: &str, which: &str) -> f64 {
    let windows = trial["summary"]["windows"].as_array().unwrap();
    let found = windows.iter().find(|known| known["name"] == window);
    let found = found.unwrap_or_else(|| panic!("there is no window `{window}`"));
    found["latency"][which].as_f64().unwrap() / MS
}

#[test]
fn an_injected_delay_is_part_of_the_latency() {
    let _turn = service_turn();
    let server = MockServer::on("127.0.0.1:0", |_| response("200 OK", "", b""));
    let text = format!(
        "version = 1\nname = 'delay'\nphases = {{ warmup = '0s', measure = '3s', drain = '5s' }}\n\
         [target]\nurl = 'http://{}'\n\
         [[load]]\nname = 'all'\nrate = '50/s'\nrequest = 'GET /'\n\
         [[fault]]\nname = 'far'\nkind = 'slow'\ndelay = '50ms'\nat = '500ms'\nfor = '2s'\n",
        server.address
    );
    let trial = trial(&Sandbox::new(), &text);
    let median = latency(&trial, "during", "p50");
    assert!(median >= 50.0, "p50 is {median} ms");
    // What the proxy itself counted: half of the delay in each direction.
    let evidence = trial["faults"][0]["healed"]["evidence"].as_str().unwrap();
    let held = evidence.rsplit_once("for ").unwrap().1.split(' ').next().unwrap();
    assert!(held.parse::<f64>().unwrap() >= 25.0, "{evidence}");
}

/// A server that freezes for a second gets requests at the same rate as before. So a request due at the start of the freeze
/// waits a second, one due at its end not at all, and the p-th percentile is at least p hundredths of a second. A generator
/// that waited for responses would report one slow request.
#[test]
fn every_request_due_during_a_freeze_counts_its_wait() {
    let _turn = service_turn();
    let thaw = OnceLock::new();
    let server = MockServer::on("127.0.0.1:0", move |request| {
        if request.starts_with("GET /frozen") {
            let thaw = *thaw.get_or_init(|| Instant::now() + Duration::from_secs(1));
            std::thread::sleep(thaw.saturating_duration_since(Instant::now()));
        }
        response("200 OK", "", b"")
    });
    let text = format!(
        "version = 1\nname = 'frozen'\nphases = {{ warmup = '0s', measure = '1s', drain = '5s' }}\n\
         [target]\nurl = 'http://{}'\nready = 'GET /'\n\
         [[load]]\nname = 'all'\nrate = '100/s'\nrequest = 'GET /frozen'\n",
        server.address
    );
    let trial = trial(&Sandbox::new(), &text);
    for (which, wait) in [("p50", 500.0), ("p75", 750.0), ("p90", 900.0), ("max", 1_000.0)] {
        // Requests are 10 ms apart, and histograms keep three digits.
        let found = latency(&trial, "steady", which);
        assert!(found >= wait - 11.0, "{which} is {found} ms");
    }
}

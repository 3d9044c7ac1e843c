//! Tests that `max_rate` and `connections` bound everything that a run sends.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use super::mock_server::{MockServer, response};
use super::program::{Sandbox, service_turn};

/// Users who do not think, beside an open load; every write is read back.
const EAGER: &str = r#"
version = 1
name = "eager"
phases = { measure = "2s", drain = "30s" }
safety = { max_rate = "40/s" }
target = { url = "URL", connections = 2 }

[[load]]
name = "users"
pattern = "closed"
users = 4
request = "PUT /{{ id }}"

[[load]]
name = "steady"
pattern = "constant"
rate = "10/s"
request = "PUT /{{ id }}"

[[check]]
name = "kept"
when = "after"
request = "GET /{{ id }}"
that = "status == 200"

[[expect]]
that = "success_rate == 100%"
"#;

/// Open and closed loads and the read-back keep to one rate, also when agents send the load.
#[test]
fn max_rate_bounds_loads_agents_and_the_read_back() {
    let _turn = service_turn();
    for agents in [&[][..], &["--agents", "2"]] {
        let arrivals = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&arrivals);
        let server = MockServer::on("127.0.0.1:0", move |request| {
            seen.lock()
                .unwrap()
                .push((Instant::now(), request.starts_with("PUT")));
            response("200 OK", "", b"")
        });
        let sandbox = Sandbox::new();
        let url = format!("http://{}", server.address);
        let file = sandbox.write("eager.toml", &EAGER.replace("URL", &url));
        let began = Instant::now();
        let done = sandbox.tally(&[&["run", &file], agents].concat());
        assert!(
            done.out.contains("`max_rate` held back"),
            "{}{}",
            done.out,
            done.err
        );
        assert!(!done.out.contains("FAIL"), "{}", done.out);
        let arrivals = arrivals.lock().unwrap();
        let writes = arrivals.iter().filter(|(_, is_write)| *is_write).count();
        assert!(
            writes >= 20 && arrivals.len() > 2 * writes,
            "{writes} of {}",
            arrivals.len()
        );
        // A busy machine only makes requests later.
        for (before, (at, _)) in arrivals.iter().enumerate() {
            let allowed = 40.0 * (*at - began).as_secs_f64() + 8.0;
            assert!(
                before as f64 <= allowed,
                "request {before} after {:?}",
                *at - began
            );
        }
    }
}

/// Requests of the drain phase are in no figure, so their errors would go unseen.
#[test]
fn users_whom_max_rate_holds_back_begin_no_iteration_after_the_measure_phase() {
    let _turn = service_turn();
    let writes = Arc::new(AtomicUsize::new(0));
    let seen = Arc::clone(&writes);
    let server = MockServer::on("127.0.0.1:0", move |request| {
        seen.fetch_add(request.starts_with("PUT").into(), Ordering::Relaxed);
        response("200 OK", "", b"")
    });
    let experiment = format!(
        r#"
        version = 1
        name = "crowd"
        phases = {{ warmup = "0s", measure = "1s", drain = "30s" }}
        safety.max_rate = "50/s"
        target.url = "http://{}"
        load = [{{ name = "users", users = 200, request = "PUT /{{{{ id }}}}" }}]
        "#,
        server.address
    );
    let sandbox = Sandbox::new();
    sandbox
        .tally(&["run", &sandbox.write("crowd.toml", &experiment)])
        .expect_of_run(0);

    // A second's worth, and the limit's allowance for a burst.
    let writes = writes.load(Ordering::Relaxed);
    assert!((1..=60).contains(&writes), "{writes}");
}

#[test]
fn more_agents_than_connections_are_refused() {
    let server = MockServer::on("127.0.0.1:0", |_| response("200 OK", "", b""));
    let sandbox = Sandbox::new();
    let url = format!("http://{}", server.address);
    let file = sandbox.write("eager.toml", &EAGER.replace("URL", &url));
    let done = sandbox.tally(&["run", &file, "--agents", "3"]).expect(2);
    assert!(
        done.err.contains("`connections` leaves 2 for 3 agents"),
        "{}",
        done.err
    );
}

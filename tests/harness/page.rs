//! What the page of a real run says about its checks, steps and expected latency.

use std::sync::atomic::{AtomicU32, Ordering};

use serde_json::{Value, json};

use super::flow::{UNHURRIED, says};
use super::mock_server::MockServer;
use super::program::Sandbox;
use super::scenarios::{parts, reply, run};

const LOAD: &str = r#"iterations = 20
steps = [{ name = "home", request = "/" }, { request = "/cart", check = "body contains 'b'" }]
[[check]]
name = "up"
that = "status == 200"
[[check]]
name = "has-a"
that = "body contains 'a'"
load = "shop.step-2"
[[expect]]
that = "p75(latency) < 20s"
load = "shop.step-2"
"#;

#[test]
fn each_check_has_its_own_pass_rate_and_an_unnamed_step_shows_its_request() {
    let requests = AtomicU32::new(0);
    let server = MockServer::on("127.0.0.1:0", move |request| match parts(request).1 {
        "/cart" => match requests.fetch_add(1, Ordering::Relaxed) {
            0 => reply(500, "out of order"),
            1..=2 => reply(200, "-"),
            3..=5 => reply(200, "b"),
            _ => reply(200, "ab"),
        },
        _ => reply(200, ""),
    });
    let sandbox = Sandbox::new();
    says(&run(&sandbox, &server, LOAD, UNHURRIED), "GET /cart 20 70");

    let read = |name| std::fs::read_to_string(sandbox.path("runs/latest").join(name)).unwrap();
    let results: Value = serde_json::from_str(&read("results.json")).unwrap();
    let breakdown = &results["trials"][0]["summary"]["breakdown"];
    assert_eq!(breakdown["endpoints"][1]["name"], "shop.step-2");
    let checks = breakdown["checks"].as_array().unwrap().iter();
    let counts: Vec<_> = checks
        .map(|check| ["name", "passed", "failed", "not_evaluated"].map(|key| &check[key]))
        .collect();
    assert_eq!(
        json!(counts),
        json!([["up", 39, 1, 0], ["has-a", 14, 5, 1], ["shop.step-2", 17, 2, 1]])
    );

    let page = read("report.html");
    for part in ["97.5", "limit for p75 [load shop.step-2]", "data-started=\""] {
        assert!(page.contains(part), "{part}");
    }
    assert_eq!(page.matches(">cause of error<").count(), 1);
}

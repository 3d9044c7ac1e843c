//! Tests gRPC services: `tally load`, kills, reading back acknowledged writes, and errors for invalid calls.

use std::path::Path;

use super::mock_server::{MockServer, response};
use super::overtime::passes_by_rehearsal_and_overtime;
use super::program::{Done, Sandbox, service_turn};
use super::{service, shop};

/// The server for the other tests: they run this test binary with only this test, and pass it a port. Without a port it does
/// nothing.
#[test]
fn serves() {
    let value = |name| std::env::var(name).ok();
    if let (Some(port), Some(file)) = (value("ORDERS_PORT"), value("ORDERS_FILE")) {
        let address = format!("127.0.0.1:{port}").parse().unwrap();
        shop::serve(
            address,
            Path::new(&file),
            value("ORDERS_LOSSY").as_deref() == Some("yes"),
        );
    }
}

/// The experiment of the manual with that server, and a shorter load.
fn experiment(sandbox: &Sandbox, lossy: &str) -> String {
    sandbox.write("orders.proto", shop::PROTO);
    let program = std::env::current_exe().unwrap();
    let command = format!(
        r#"command = ["{}", "grpc::serves", "--exact", "--nocapture"]
environment = {{ ORDERS_PORT = "{{{{ port }}}}", ORDERS_FILE = "{{{{ folder }}}}/orders", ORDERS_LOSSY = "{lossy}" }}"#,
        program.display()
    );
    let mut text = service::blocks("guides/grpc-and-streams.md", "toml").remove(0);
    let own = text
        .lines()
        .find(|line| line.starts_with("command = "))
        .unwrap()
        .to_owned();
    for (from, to) in [
        (&*own, &*command),
        ("measure = \"10s\"", "measure = \"4s\""),
        ("at = \"5s\"", "at = \"2500ms\""),
    ] {
        assert!(text.contains(from), "the page has no `{from}`");
        text = text.replace(from, to);
    }
    sandbox.write("orders.toml", &text)
}

/// A server that stores each order before acknowledging it passes; one that stores them in batches of a hundred loses orders,
/// which are named.
#[test]
fn lost_orders_are_found() {
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let lossy = experiment(&sandbox, "yes");
    let done = sandbox.tally(&["run", "-v", &lossy]).expect(4);
    assert!(done.out.contains("the status is NOT_FOUND"), "{}", done.out);
    assert!(done.out.contains("before `crash`"), "{}", done.out);
    sandbox.tally(&["check", "latest"]).expect(4);
    let safe = experiment(&sandbox, "no");
    let done = sandbox.tally(&["run", "-v", &safe]).expect_of_run(0);
    assert!(done.out.contains(" 0 lost"), "{}", done.out);
}

/// No `.proto` file is needed if the server supports reflection, also if it is only started for the trial.
#[test]
fn methods_are_found_by_reflection() {
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let file = experiment(&sandbox, "no");
    let text = std::fs::read_to_string(&file).unwrap();
    let text = text.replace("proto = \"orders.proto\"\n", "");
    assert!(!text.contains("orders.proto"));
    let file = sandbox.write("orders.toml", &text);
    let done = sandbox.tally(&["run", "-v", &file]).expect_of_run(0);
    assert!(done.out.contains(" 0 lost"), "{}", done.out);
    let done = sandbox
        .tally(&[
            "run",
            &file,
            "--set",
            "load.create.request=GRPC shop.Orders/Crate",
        ])
        .expect(2);
    assert!(done.err.contains("did you mean `Create`?"), "{}", done.err);
    sandbox.is_deserted();
}

/// A refused call is reported with the server's message.
#[test]
fn a_refusal_has_its_reason() {
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let file = experiment(&sandbox, "no");
    let changes = [
        "phases.measure=1s",
        "fault.crash.at=500ms",
        "fault.crash.for=1ms",
        r#"load.create.body={"key": "{{ id }}", "amount": -1}"#,
    ];
    let changes = changes.iter().flat_map(|change| ["--set", change]);
    let words: Vec<&str> = ["run", "-v", &file].into_iter().chain(changes).collect();
    let done = sandbox.tally(&words);
    let reported = "the status is FAILED_PRECONDITION: nobody is paid for an order: 100 %";
    assert!(
        done.out.contains("error: request") && done.out.contains(reported),
        "{}{}",
        done.out,
        done.err
    );
}

/// etcd, whose server is written in Go, loses nothing that it acknowledged by gRPC, although it is killed repeatedly.
#[test]
#[ignore = "long: run with --ignored"]
fn etcd_keeps_what_it_acknowledged() {
    if !service::are_there(&["etcd"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let done = service::run(&sandbox, "etcd/grpc", &[]).expect_of_run(0);
    assert!(done.out.contains(" 0 lost"), "{}", done.out);
}

/// A stored run can be repeated without the files that the description of its service imports.
#[test]
#[ignore = "long: run with --ignored"]
fn a_run_keeps_what_its_service_imports() {
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let file = experiment(&sandbox, "no");
    let (head, messages) = shop::PROTO.split_at(shop::PROTO.find("message").unwrap());
    let time = "import \"google/protobuf/timestamp.proto\";\n";
    std::fs::create_dir_all(sandbox.path("proto/shop")).unwrap();
    let head = head.replace(time, "import \"shop/messages.proto\";\n");
    sandbox.write("proto/orders.proto", &head);
    sandbox.write(
        "proto/shop/messages.proto",
        &format!("syntax = \"proto3\";\npackage shop;\n{time}{messages}"),
    );
    let text = std::fs::read_to_string(&file).unwrap();
    let text = text.replace("\"orders.proto\"", "\"proto/orders.proto\"");
    let file = sandbox.write("orders.toml", &text);
    let short = ["--set", "phases.measure=1s", "--set", "fault.crash.at=0s"];
    sandbox
        .tally(&[&["run", "-v", &file][..], &short].concat())
        .expect_of_run(0);
    std::fs::remove_dir_all(sandbox.path("proto")).unwrap();
    let again = std::process::Command::new("sh")
        .arg(sandbox.path("runs/orders/latest/repro.sh"))
        .env_remove("TALLY_RUNS_DIR")
        .output()
        .unwrap();
    let reported = String::from_utf8_lossy(&again.stdout);
    assert!(reported.contains(" 0 lost"), "{reported}");
}

/// Runs `tally load` on a method, with the extra flags `more`.
fn call(sandbox: &Sandbox, url: &str, more: &[&str]) -> Done {
    let words = [
        "load",
        url,
        "--rate",
        "20/s",
        "--for",
        "1s",
        "--proto",
        "orders.proto",
    ];
    sandbox.tally(&[&words, more].concat())
}

/// An invalid call is reported before anything is sent, with its name and the alternatives.
#[test]
fn invalid_calls_are_reported() {
    let sandbox = Sandbox::new();
    sandbox.write("orders.proto", shop::PROTO);
    let server = MockServer::on("127.0.0.1:0", |_| response("400 Bad Request", "", b""));
    let at = |method: &str| format!("grpc://{}/{method}", server.address);
    for (method, body, reported) in [
        ("shop.Orders/Crate", "{}", "did you mean `Create`?"),
        ("shop.Order/Create", "{}", "did you mean `shop.Orders`?"),
        ("shop.Orders/Watch", "{}", "is a stream of messages"),
        (
            "shop.Orders/Create",
            r#"{"itemcount": 1}"#,
            "did you mean `itemCount`?",
        ),
        ("shop.Orders/Create", r#"{"amount": "much"}"#, "`amount`"),
        ("shop.Orders/Create", r#"{"amount": 1"#, "it is not JSON"),
    ] {
        let done = call(&sandbox, &at(method), &["-d", body]).expect(2);
        assert!(done.err.contains(reported), "{method} {body}: {}", done.err);
    }
    let url = at("shop.Orders/Create");
    let done = call(&sandbox, &url, &["--check", "status == 200"]).expect(2);
    assert!(done.err.contains("status == 'OK'"), "{}", done.err);
    sandbox.write(
        "orders.proto",
        "syntax = \"proto3\";\nimport \"shop/money.proto\";\n",
    );
    let done = call(&sandbox, &url, &[]).expect(2);
    assert!(
        done.err.contains("orders.proto:2:1") && done.err.contains("--import-path"),
        "{}",
        done.err
    );
    assert!(server.requests().is_empty());
}

/// An HTTP/1.1 server is not mistaken for an unreachable one.
#[test]
fn a_server_of_another_version_is_reported() {
    let sandbox = Sandbox::new();
    sandbox.write("orders.proto", shop::PROTO);
    let server = MockServer::on("127.0.0.1:0", |_| response("400 Bad Request", "", b""));
    let done = call(
        &sandbox,
        &format!("grpc://{}/shop.Orders/Create", server.address),
        &[],
    )
    .expect(6);
    assert!(done.err.contains("HTTP/1.1"), "{}", done.err);
}

#[test]
fn grpc_has_a_rehearsal_and_an_overtime() {
    let sandbox = Sandbox::new();
    let text = std::fs::read_to_string(experiment(&sandbox, "no")).unwrap();
    let target = &text[text.find("[[program]]").unwrap()..text.find("[[load]]").unwrap()];
    let write = "request = 'GRPC shop.Orders/Create'\nbody = { key = '{{ id }}', amount = 7 }";
    let read =
        "request = 'GRPC shop.Orders/Get'\nbody = { key = '{{ id }}' }\nthat = \"json('$.key') == id\"";
    passes_by_rehearsal_and_overtime(&sandbox, target, write, read, &[]);
}

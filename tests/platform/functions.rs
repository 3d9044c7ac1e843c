//! Tests users' functions on a real platform: their life cycle, every protocol, and faults.

use std::path::Path;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::json;
use tally_local::{Operator, State};
use tally_model::{NodeId, PodPhase, Protocol};
use tally_platform_target::gateway::Client;

use crate::gateway_client::{GatewayClient, Reply};
use crate::guest::{ECHO, endless_loop, guest, slow_loop};
use crate::killing::{Killer, Prey};
use crate::program::{Sandbox, in_turns, send, turn, until};
use crate::verify::altered;

const WRITE_ONE_BYTE: &str = "(call $write (i32.const 1) (i32.const 1))";

pub(crate) fn up(arguments: &[&str]) -> Sandbox {
    let sandbox = Sandbox::new();
    sandbox
        .tally(&[&["up", "--wait", "100"], arguments].concat())
        .expect(0);
    sandbox
}

pub(crate) fn state(sandbox: &Sandbox) -> State {
    serde_json::from_slice(&std::fs::read(sandbox.path("state/platform.json")).unwrap()).unwrap()
}

fn deploy(sandbox: &Sandbox, name: &str, data: &str, body: &str) {
    std::fs::write(sandbox.path("f.wasm"), guest(data, body)).unwrap();
    sandbox.tally(&["deploy", name, "f.wasm"]).expect(0);
}

fn call(sandbox: &Sandbox, name: &str, input: &str) -> Reply {
    GatewayClient::of(sandbox).exchange("POST", &format!("/v1/functions/{name}"), "text/plain", input)
}

#[test]
fn a_name_that_is_synthetic_and_deployed_is_refused() {
    let _turn = turn();
    let sandbox = up(&["--protocol", "none"]);
    deploy(&sandbox, "h", "", ECHO);
    sandbox.tally(&["down"]).expect(0);
    let text = "version = 1\nname = 'clash'\nphases.measure = '1s'\n\
        [platform]\nprotocol = 'none'\nfunctions = { g.mean = '1ms', h.mean = '1ms' }\n\
        [[load]]\nname = 'calls'\nrate = '10/s'\nexpr = ['g(1)+h(1)']\n";
    let file = sandbox.write("clash.toml", text);
    sandbox.tally(&["up", &file, "--wait", "100"]).expect(0);

    for refusal in [
        sandbox.tally(&["calc", "g(1)+h(1)"]).expect(2),
        sandbox.tally(&["run", &file, "--attach"]).expect(6),
    ] {
        assert!(refusal.err.contains("`h` is both"), "{}", refusal.err);
    }
    assert!(call(&sandbox, "h", "1").text().contains("`h` is both"));
    sandbox.tally(&["deploy", "g", "f.wasm"]).expect(2);

    sandbox.tally(&["functions", "--remove", "h"]).expect(0);
    assert_eq!(sandbox.tally(&["calc", "g(1)+h(1)"]).expect(0).out, "2\n");
    sandbox.tally(&["down"]).expect(0);
}

#[test]
fn a_function_lives_from_deployment_to_removal() {
    let _turn = turn();
    let sandbox = up(&["--protocol", "none"]);
    let gateway = GatewayClient::of(&sandbox);
    let unknown = sandbox.tally(&["calc", "f(1)"]).expect(2);
    assert!(unknown.err.contains("no function `f`"), "{}", unknown.err);
    sandbox.write("f.wasm", "#!/bin/sh");
    sandbox.tally(&["deploy", "f", "f.wasm"]).expect(2);

    // A module of two chunks.
    deploy(&sandbox, "f", &"x".repeat(300_000), ECHO);
    let hostile = "\") + f(\"\\\n\u{e9}";
    assert_eq!(call(&sandbox, "f", hostile).text(), hostile);
    let first = gateway.submit("key", "f(1)").json();
    assert_eq!(gateway.answer(first["id"].as_str().unwrap())["value"], "1");

    deploy(
        &sandbox,
        "f",
        r"why\n\1b!",
        "(call $write (i32.const 2) (i32.const 6)) (call $exit (i32.const 1))",
    );
    assert_eq!(call(&sandbox, "f", "").status, 422);
    let failed = sandbox.tally(&["calc", "f()+1"]).expect(1);
    assert_eq!(failed.out, "error:exit\n");
    assert!(
        failed.err.contains("standard error: why\n\\u{1b}!"),
        "{}",
        failed.err
    );

    let elsewhere = Sandbox::new();
    let flag = format!("--gateway={}", state(&sandbox).http);
    elsewhere.tally(&["functions"]).expect(6);
    // Only the owner's state directory has the token.
    let module = sandbox.path("f.wasm");
    let deploy_g = ["deploy", "g", module.to_str().unwrap(), &flag];
    assert!(elsewhere.tally(&deploy_g).expect(2).err.contains("token"));
    elsewhere.tally(&["functions", "--remove", "f", &flag]).expect(2);
    elsewhere.tally(&["functions", &flag]).expect(0);
    sandbox.tally(&deploy_g).expect(0);
    sandbox.tally(&["functions", "--remove", "f", &flag]).expect(0);
    let listed = sandbox.tally(&["functions"]).expect(0).out;
    assert!(
        listed.starts_with("g ") && listed.lines().count() == 1,
        "{listed}"
    );
    assert_eq!(call(&sandbox, "f", "").status, 404);
    assert_eq!(gateway.submit("key", "f(1)").json()["value"], "1");
}

#[test]
fn a_function_goes_back_a_version_and_outlives_a_stop() {
    let _turn = turn();
    let sandbox = up(&["--protocol", "none"]);
    let answer = || sandbox.tally(&["calc", "10-my-fn()"]).expect(0).out;
    let roll_back = || sandbox.tally(&["functions", "--rollback", "my-fn"]);
    deploy(&sandbox, "my-fn", "1", WRITE_ONE_BYTE);
    assert!(roll_back().expect(2).err.contains("no previous version"));
    deploy(&sandbox, "my-fn", "2", WRITE_ONE_BYTE);
    assert_eq!(answer(), "8\n");

    for down in [&["down"][..], &["down", "--keep-data"], &["down"]] {
        sandbox.tally(down).expect(0);
        assert!(sandbox.members().is_empty());
    }
    sandbox
        .tally(&["up", "--protocol", "none", "--wait", "100"])
        .expect(0);
    assert_eq!(answer(), "8\n");
    roll_back().expect(0);
    assert_eq!(answer(), "9\n");

    sandbox.tally(&["down"]).expect(0);
    sandbox.tally(&["down", "--delete-data"]).expect(0);
    assert!(!sandbox.path("state/data").exists());
}

/// Without a cache, as in pods, each member has to compile for itself.
#[test]
fn members_compile_a_large_module_at_its_deployment_unless_they_share_its_code() {
    // The `min`, whether there is a cache, and whether the layer of calls then has a set without any call.
    let cases = [("1", false, true), ("0", false, false), ("1", true, false)];
    in_turns(cases, |(min, has_cache, has_set)| {
        let sandbox = Sandbox::new();
        let cache = if has_cache {
            sandbox.path("cache")
        } else {
            "/dev/null/cache".into()
        };
        let text = format!(
            "version = 1\nname = 'idle'\nphases.measure = '1s'\nload = [{{ name = 'l', rate = '1/s', expr = ['1+1'] }}]\n\
             platform = {{ protocol = 'direct', min = {min}, scale_down_after = '100ms' }}"
        );
        let up = ["up", &sandbox.write("idle.toml", &text), "--wait", "100"];
        sandbox
            .start_with(&up, &[("XDG_CACHE_HOME", &cache)])
            .wait()
            .expect(0);
        let mut operator = Operator::new(state(&sandbox).supervisor).unwrap();
        let mut call_members = || {
            let pods = operator.status().unwrap().pods;
            pods.iter()
                .filter(|occupant| occupant.pod.node.runs_functions())
                .count()
        };

        deploy(&sandbox, "small", "", ECHO);
        assert_eq!(call_members(), 0);
        deploy(
            &sandbox,
            "large",
            "",
            &format!("{ECHO} {}", "nop ".repeat(256 << 10)),
        );
        assert_eq!(call_members() > 0, has_set);
        let listed = sandbox.tally(&["functions", "--json"]).expect(0).json();
        assert_eq!(listed["functions"][0]["preload"] == true, !has_cache, "{listed}");

        sandbox.tally(&["functions", "--remove", "large"]).expect(0);
        until("the idle set to go", || (call_members() == 0).then_some(()));
        sandbox.tally(&["deploy", "large", "f.wasm"]).expect(0);
        assert_eq!(call(&sandbox, "large", "7").text(), "7");
    });
}

#[test]
fn what_a_function_writes_does_not_style_the_terminal() {
    let _turn = turn();
    let sandbox = up(&["--protocol", "none"]);
    let write = "(call $write (i32.const 1) (i32.const 6)) (call $write (i32.const 2) (i32.const 6))";
    deploy(&sandbox, "f", "a\\1b[8mb", write);
    for command in [["calc", "--trace", "f()"], ["functions", "--log", "f"]] {
        let shown = sandbox
            .tally(&[&command[..], &["--color", "always"]].concat())
            .expect(0)
            .out;
        assert!(
            shown.contains("a\\u{1b}[8mb") && !shown.contains("\u{1b}[8m"),
            "{shown}"
        );
    }
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_call_that_outlasts_its_time_ends_without_a_certificate() {
    let _turn = turn();
    let sandbox = up(&["--protocol", "none"]);
    deploy(&sandbox, "slow", "", &slow_loop());

    let stopped = sandbox
        .tally(&["calc", "slow()", "--json", "--wait", "280"])
        .json();
    assert_eq!(
        (&stopped["outcome"], &stopped["tasks"]),
        (&json!("error:deadline"), &json!([]))
    );
    let log = sandbox.tally(&["functions", "--log", "slow"]).expect(0).out;
    assert!(log.contains("stopped for its time"), "{log}");
}

#[test]
fn a_gateway_with_a_token_lets_only_its_holder_deploy() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let token = [("TALLY_DEPLOY_TOKEN", Path::new("open-sesame"))];
    sandbox
        .start_with(&["up", "--protocol", "none", "--wait", "100"], &token)
        .wait()
        .expect(0);
    std::fs::write(sandbox.path("f.wasm"), guest("", ECHO)).unwrap();

    sandbox.tally(&["deploy", "f", "f.wasm"]).expect(2);
    sandbox
        .start_with(&["deploy", "f", "f.wasm"], &token)
        .wait()
        .expect(0);
    sandbox.tally(&["functions", "--remove", "f"]).expect(2);
    assert_eq!(call(&sandbox, "f", "anybody").text(), "anybody");
}

#[test]
fn every_protocol_certifies_results_and_failures() {
    let replicated = Protocol::ALL
        .iter()
        .filter(|protocol| **protocol != Protocol::None);
    in_turns(replicated, |protocol| {
        let sandbox = up(&["--protocol", protocol.name()]);
        deploy(&sandbox, "echo", "", ECHO);
        deploy(&sandbox, "spin", "", &endless_loop());

        let failure = sandbox
            .tally(&["calc", "spin()", "--json", "--wait", "100"])
            .expect(1);
        assert_eq!(failure.json()["outcome"], "error:out_of_fuel");
        sandbox.write("answer.json", &failure.out);
        sandbox.tally(&["verify", "answer.json"]).expect(0);
        let longest = "\u{1}".repeat(16 << 10);
        assert_eq!(call(&sandbox, "echo", &longest).text(), longest);

        let answer = sandbox
            .tally(&["calc", r#"(echo("0.5") + echo(1+2)) / 2"#, "--json"])
            .expect(0)
            .json();
        assert_eq!(answer["value"], "7/4");
        sandbox.write("answer.json", &answer.to_string());
        sandbox.tally(&["verify", "answer.json"]).expect(0);

        let other = json!(format!("echo@{}", "0".repeat(64)));
        for changes in [
            &[("/tasks/0/outcome", json!("text:0.50"))][..],
            &[
                ("/tasks/0/job/right", json!(r#"["9"]"#)),
                ("/expression", json!("(echo(9) + echo(1+2)) / 2")),
            ],
            &["/expression", "/value", "/outcome"].map(|field| (field, json!("999"))),
            &[("/status", json!("pending"))],
            &[("/tasks/0/job/left", other.clone()), ("/tasks/2/job/left", other)],
        ] {
            sandbox.write("answer.json", &altered(&answer, changes));
            sandbox.tally(&["verify", "answer.json"]).expect(1);
        }
    });
}

/// Signals a running member of the layer of calls.
fn signal_member(sandbox: &Sandbox, is_victim: fn(NodeId) -> bool, signal: Signal) {
    let mut operator = Operator::new(state(sandbox).supervisor).unwrap();
    let process = until("a member that runs functions", || {
        let mut pods = operator
            .status()
            .ok()?
            .pods
            .into_iter()
            .map(|occupant| occupant.pod);
        pods.find(|pod| pod.node.runs_functions() && is_victim(pod.node) && pod.phase == PodPhase::Running)?
            .process
    });
    send(process, signal);
}

/// In each round requests are accepted, their function is replaced, and a fault strikes.
#[test]
fn requests_keep_their_version_through_replacements_and_faults() {
    let _turn = turn();
    let sandbox = up(&["chaos-corrupt"]);
    let gateway = GatewayClient::of(&sandbox);
    deploy(&sandbox, "f", "0", WRITE_ONE_BYTE);

    for round in 0..5 {
        let accepted: Vec<_> = (0..8)
            .map(|n| {
                gateway
                    .submit(&format!("{round}-{n}"), &format!("f(f(f(f())))*10+{n}"))
                    .json()
            })
            .collect();
        let next = guest(&(round + 1).to_string(), WRITE_ONE_BYTE);
        let token = state(&sandbox).deploy_token.unwrap();
        let mut client = Client::new(state(&sandbox).http, Duration::from_mins(1));
        assert_eq!(
            client
                .change_function("PUT", "/v1/functions/f", Some(token.expose()), &next)
                .unwrap()
                .status,
            200
        );

        match round {
            1 => signal_member(
                &sandbox,
                |node| matches!(node, NodeId::Replica(_, 0)),
                Signal::KILL,
            ),
            2 => signal_member(&sandbox, |node| matches!(node, NodeId::Worker(_)), Signal::KILL),
            // It signs wrong results from now on.
            3 => signal_member(
                &sandbox,
                |node| matches!(node, NodeId::Replica(_, 2)),
                Signal::USR1,
            ),
            _ => Killer::new(&sandbox, 1).kill(Prey::ControlPlane),
        }
        for (n, request) in accepted.iter().enumerate() {
            assert_eq!(
                gateway.answer(request["id"].as_str().unwrap())["value"],
                (round * 10 + n).to_string()
            );
        }
        assert_eq!(gateway.try_get("/v1/status").unwrap().json()["conflicts"], 0);
    }
}

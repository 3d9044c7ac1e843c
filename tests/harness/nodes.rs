//! Nodes at URLs, one-way changes, and Redis Cluster.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use super::mock_server::{MockServer, response};
use super::program::{Sandbox, installed, service_turn};

const HEAD: &str = r#"
version = 1
name = "own"
phases = { warmup = "0s", measure = "4s", drain = "5s" }
"#;
const WRITES: &str = r#"
load = [{ name = "put", rate = "20/s", request = "PUT /{{ id }}" }]
check = [{ name = "kept", when = "after", request = "GET /{{ id }}", that = "status == 200", nodes = "all", within = "500ms" }]
"#;
const PROMOTE: &str = include_str!("../../examples/redis/promote.toml");
const CLUSTER: &str = include_str!("../../examples/redis/cluster.toml");

/// Runs `text`, and returns what it printed together with its logs of faults and roles.
#[track_caller]
fn run(text: &str, code: i32) -> String {
    let (sandbox, _turn) = (Sandbox::new(), service_turn());
    sandbox.write("own.toml", text);
    let done = sandbox
        .tally(&["run", "own.toml", "--set", "name=own"])
        .expect_of_run(code);
    let stored = |name: &str| {
        std::fs::read_to_string(sandbox.path(&format!("runs/own/latest/trials/0001/{name}")))
            .unwrap_or_default()
    };
    [done.out, done.err, stored("faults.jsonl"), stored("roles.jsonl")].concat()
}

/// Three nodes of a store, and their `[target]`. Node 1 leads until another is promoted, and node `empty` has no data.
fn store(empty: Option<usize>) -> (Vec<MockServer>, String) {
    let state = Arc::new((AtomicUsize::new(1), Mutex::new(BTreeSet::new())));
    let node = |index| {
        let state = Arc::clone(&state);
        MockServer::on("127.0.0.1:0", move |request| {
            let (leader, keys) = &*state;
            let is_ok = match request.split(' ').collect::<Vec<_>>()[..2] {
                [_, "/leader"] => leader.load(Ordering::SeqCst) == index,
                [_, "/promote"] => leader.swap(index, Ordering::SeqCst) != index,
                ["PUT", key] => keys.lock().unwrap().insert(key.to_owned()),
                [_, key] => empty != Some(index) && keys.lock().unwrap().contains(key),
                _ => false,
            };
            response(if is_ok { "200 OK" } else { "404 Not Found" }, "", b"")
        })
    };
    let nodes: Vec<MockServer> = (0..3).map(node).collect();
    let urls: Vec<String> = nodes
        .iter()
        .map(|node| format!("http://{}", node.address))
        .collect();
    (
        nodes,
        format!("[target]\nurl = {urls:?}\nroles.leader = 'GET /leader'\nfollow = 'leader'\n"),
    )
}

#[test]
fn the_load_follows_a_switchover_among_urls_and_names_each_host() {
    let (nodes, target) = store(None);
    let step = "[[fault]]\nname = 'switch'\nkind = 'step'\nprogram = 'node-2'\ndo = 'POST /promote'\nproof = 'GET /leader'\nat = '1s'";
    let said = run(&format!("{HEAD}{WRITES}{target}{step}"), 0);
    assert!(
        said.contains("on `node-2`, `proof` holds") && said.contains(" injected switch"),
        "{said}"
    );
    for (node, was_leader) in nodes.iter().zip([false, true, true]) {
        let (requests, host) = (node.requests(), format!("host: {}\r\n", node.address));
        assert_eq!(
            requests.iter().any(|request| request.starts_with("PUT")),
            was_leader
        );
        assert!(
            requests
                .iter()
                .all(|request| request.to_lowercase().contains(&host)),
            "{requests:?}"
        );
    }
}

#[test]
fn a_url_that_lacks_writes_is_named() {
    let said = run(&format!("{HEAD}{WRITES}{}", store(Some(2)).1), 4);
    assert!(said.contains("node-2"), "{said}");
}

#[test]
fn commands_and_network_faults_hit_the_url_that_has_a_role() {
    let faults = "[[fault]]\nname = 'own'\nkind = 'command'\nrole = 'leader'\nat = '0s'\nfor = '3s'\n\
        do = ['touch', '{{ node }}']\nundo = ['rm', '-f', '{{ node }}']\nproof = ['test', '-e', 'node-1']\n\
        [[fault]]\nname = 'lag'\nkind = 'slow'\ndelay = '1ms'\nrole = 'leader'\nfrom = 'clients'\nat = '1s'\nfor = '2s'";
    let said = run(&format!("{HEAD}{WRITES}{}{faults}", store(None).1), 0);
    assert_eq!(said.matches(r#""target":"node-1""#).count(), 2, "{said}");
}

#[test]
fn what_a_target_lacks_is_refused_before_anything_starts() {
    let fault = |keys: &str| format!("[[fault]]\nname = 'f'\nat = '1s'\nfor = '1s'\n{keys}");
    let (urls, container) = ("url = ['127.0.0.1:1', '127.0.0.1:2']", "container = 'c'");
    for (target, rest, message) in [
        (
            urls,
            fault("kind = 'kill'"),
            "not supported for a service at a URL",
        ),
        (urls, fault("kind = 'partition'"), "cannot get between the nodes"),
        (urls, fault("kind = 'command'\ndo = ['true']"), "whichever node"),
        (
            urls,
            "[[expect]]\nthat = 'time_to_new_leader < 1s'".to_owned(),
            "nodes with `roles`",
        ),
        (
            container,
            fault("kind = 'memory'\nlimit = '9MiB'"),
            "not supported for a Docker container",
        ),
        (
            container,
            fault("kind = 'kill'\nrole = 'leader'"),
            "no role is named `leader`",
        ),
        (
            container,
            fault("kind = 'kill'\nrestart = false"),
            "`restart` has no effect",
        ),
        ("url = []", String::new(), "1 to 64 URLs"),
        (
            "url = ['127.0.0.1:1', '127.0.0.1:1']",
            String::new(),
            "listed twice",
        ),
        (
            "url = ['redis://:a@127.0.0.1:1', 'redis://:b@127.0.0.1:2']",
            String::new(),
            "only in host and port",
        ),
    ] {
        let sandbox = Sandbox::new();
        sandbox.write("own.toml", &format!("{HEAD}load = [{{ name = 'get', rate = '1/s', request = 'GET /' }}]\n[target]\n{target}\n{rest}"));
        let said = sandbox.tally(&["run", "own.toml", "--dry-run"]).expect(2).err;
        assert!(said.contains(message), "{said}");
    }
}

#[test]
fn promoting_a_replica_that_was_detached_loses_writes() {
    if installed(&["redis-server"]) {
        let detach = "[[fault]]\nname = 'detach'\nkind = 'step'\nprogram = 'redis-1'\ndo = 'REPLICAOF 127.0.0.1 {{ port }}'\nat = '0s'";
        assert!(run(&format!("{PROMOTE}{detach}"), 4).contains(r#""retired":["redis-0"]"#));
    }
}

#[test]
fn a_step_without_proof_is_not_called_verified() {
    let step = "[[fault]]\nname = 'Idle'\nkind = 'step'\nrole = 'leader'\ndo = 'GET /leader'\nat = '1s'";
    let said = run(&format!("{HEAD}{WRITES}{}{step}", store(None).1), 0);
    assert!(
        said.contains("? ran Idle") && !said.contains("injected Idle"),
        "{said}"
    );
}

#[test]
fn a_step_that_fails_is_inconclusive() {
    let step = "[[fault]]\nname = 'switch'\nkind = 'step'\nrole = 'leader'\ndo = 'POST /promote'\nat = '1s'";
    let said = run(&format!("{HEAD}{WRITES}{}{step}", store(None).1), 3);
    assert!(said.contains("on `node-1`, `do` failed"), "{said}");
}

#[test]
fn clients_and_read_backs_leave_a_node_that_stays_dead() {
    if installed(&["redis-server"]) {
        let cluster = PROMOTE[..PROMOTE.find("[[fault]]").unwrap()].replace("follow = \"primary\"", "");
        let kill = "nodes = 'all'\n[[fault]]\nname = 'lose'\nkind = 'kill'\nprogram = 'redis-1'\nrestart = false\nat = '1s'\n\
            [[expect]]\nthat = 'failed == 0 && refused == 0'\nwhen = 'after'\n\
            [[expect]]\nthat = 'success_rate > 50%' # Until the kill, the replica refuses its writes.";
        run(&format!("{cluster}{kill}"), 0);
    }
}

#[test]
#[ignore = "long: run with --ignored"]
fn requests_follow_a_slot_while_it_is_migrated() {
    if !installed(&["redis-server", "redis-cli"]) {
        return;
    }
    // The tag `b` is in slot 3300, of the first node. New keys get `ASK` after the first step, and `MOVED` after the second.
    let prelude = "a() { redis-cli -e -p {{ port.redis-0 }} \"$@\"; }; b() { redis-cli -e -p {{ port.redis-1 }} \"$@\"; }";
    let step = |at: u8, script: &str| {
        format!(
            "[[fault]]\nname = 's{at}'\nkind = 'step'\nat = '{at}s'\ndo = ['sh', '-ec', '{prelude}; {script}']\n"
        )
    };
    let cluster = CLUSTER[..CLUSTER.find("[[fault]]").unwrap()]
        .replace("\"12s\"", "\"6s\"")
        .replace("\"1500\"", "\"15000\"")
        .replace(
            "SET {{ id }} {{ n }}; WAIT {{ env.COPIES }} 1000",
            "MULTI; SET {{ id }} {{ n }}; EXEC; GET {{ id }}",
        )
        .replace("{{ id }}", "x{b}{{ id }}");
    let rest = [
        step(1, "b cluster setslot 3300 importing $(a cluster myid); a cluster setslot 3300 migrating $(b cluster myid)"),
        step(
            4,
            "a migrate 127.0.0.1 {{ port.redis-1 }} \"\" 0 5000 keys $(a cluster getkeysinslot 3300 9999); a info errorstats | grep ASK; \
             b cluster setslot 3300 node $(b cluster myid); a cluster setslot 3300 node $(b cluster myid)",
        ),
        "[[check]]\nname = 'reply'\nthat = \"count('$') == 4 && json('$[3]') == n\"\n[[expect]]\nthat = 'success_rate == 100%'".to_owned(),
    ];
    let said = run(&(cluster + &rest.concat()), 0);
    assert!(
        said.contains("redis/shard-2") && !said.contains("each claimed"),
        "{said}"
    );
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_service_that_stays_down_after_a_one_way_change_is_not_accused() {
    if installed(&["redis-server"]) {
        let said = run(
            &PROMOTE[..PROMOTE.rfind("[[fault]]").unwrap()]
                .replace("\"2500ms\"", "\"3500ms\"")
                .replace("drain = \"5s\"", "drain = \"1s\""),
            3,
        );
        assert!(said.contains("INCONCLUSIVE"), "{said}");
    }
}

#[test]
fn a_model_goes_to_its_shard_and_is_not_tested_by_a_fault_on_another() {
    if installed(&["redis-server", "redis-cli"]) {
        let cluster = CLUSTER[..CLUSTER.find("[[load]]").unwrap()]
            .replace("\"12s\"", "\"3s\"")
            .replace("\"1500\"", "\"15000\"");
        let rest = "[[load]]\nname = 'kv'\nmodel = 'counter'\nrate = '50/s'\nadd = 'INCR x{b}{{ key }}'\nread = 'GET x{b}{{ key }}'\n\
            [[fault]]\nname = 'crash'\nkind = 'kill'\nprogram = 'redis-1'\nat = '1s'\nfor = '1s'";
        let said = run(&(cluster + rest), 3)
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        assert!(
            said.contains("a shard that had no key") && !said.contains("connection not accepted"),
            "{said}"
        );
    }
}

#[test]
fn later_timeouts_do_not_hide_a_wiped_counter() {
    if installed(&["redis-server"]) {
        let counter = include_str!("../../examples/models/counter.toml")
            .replace("read_your_writes = true", "")
            .replace("\"3s\"", "\"9s\"")
            .replace("[target]", "[target]\ntimeout = '200ms'");
        let pause = "\n[[fault]]\nname = 'hang'\nkind = 'pause'\nat = '4s'\nfor = '3s'";
        let said = run(&(counter + pause), 4);
        assert!(said.contains(" lost"), "{said}");
    }
}

#[test]
fn a_redirect_to_a_node_outside_the_target_is_no_error_of_the_cluster() {
    if installed(&["redis-server", "redis-cli"]) {
        let one_node = CLUSTER[..CLUSTER.find("[[check]]").unwrap()]
            .replace("\"12s\"", "\"1s\"")
            .replace("\"1500\"", "\"15000\"")
            .replace("{{ env.COPIES }}", "0")
            .replace("program = \"redis\"", "program = \"redis-0\"");

        let rest = "[[expect]]\nthat = 'responses > 0'";
        run(&format!("{one_node}{rest}"), 3);
        // This one may have written, and has a check about the status.
        let partly = one_node.replace("SET {{ id }}", "SET {b} 1; SET {{ id }}");
        let said = run(&format!("{partly}check = \"status == 'OK'\""), 3);
        assert!(said.contains("could not be evaluated -> MOVED"), "{said}");
    }
}

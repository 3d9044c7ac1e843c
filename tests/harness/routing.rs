//! Which node of a cluster gets a request, and read-backs from every node.

use std::collections::BTreeSet;

use tally_history::Outcome;

use super::program::{Sandbox, installed};
use super::protocols::{requests, run, says};

/// Three independent servers. The last is the leader.
const CLUSTER: &str = r#"
[[program]]
name = "kv"
count = 3
command = ["redis-server", "--bind", "127.0.0.1", "--port", "{{ port }}", "--dir", "{{ folder }}", "--repl-diskless-sync-delay", "0"]
setup = [{ request = "SET index {{ index }}", on = "all" }]
roles.leader = { request = "ECHO {{ index }}", that = "body == 2" }
[target]
program = "kv"
protocol = "redis"
"#;

#[test]
fn requests_go_to_the_nodes_that_the_seed_draws_and_users_stay() {
    if !installed(&["redis-server"]) {
        return;
    }
    let nodes = |seed: u8, connections: u8| {
        let sandbox = Sandbox::new();
        let mut tables = format!("seed = {seed}\n{CLUSTER}connections = {connections}\n");
        for (name, keys) in [("open", "rate = '40/s'"), ("closed", "users = 2\nthink = '50ms'")] {
            tables += &format!("[[load]]\nname = '{name}'\n{keys}\nrequest = 'GET index'\n");
        }
        // A failed check keeps the response, which shows the node that really served the request.
        says(
            &run(&sandbox, &(tables + "[[check]]\nname = 'c'\nthat = 'body == 9'")),
            "kv-2",
        );
        [0, 1].map(|load| {
            let nodes = requests(&sandbox, load).into_iter().map(|record| {
                let node = record.op.node.unwrap();
                assert_eq!(record.done.transcript.unwrap().response, format!("OK \"{node}\""));
                node
            });
            nodes.collect::<Vec<_>>()
        })
    };
    let [open, closed] = nodes(1, 50);
    assert_eq!(
        [&open, &closed].map(|nodes| BTreeSet::from_iter(nodes).len()),
        [3, 2]
    );
    assert_eq!(nodes(1, 1)[0], open, "with fewer connections than nodes");
    assert_ne!(nodes(2, 50)[0], open);
}

#[test]
fn a_diverging_replica_is_found_only_by_reading_every_node() {
    if !installed(&["redis-server"]) {
        return;
    }
    let experiment = |first: &str, nodes: &str| {
        let upstream =
            format!("count = 3\nvars.upstream = ['{first}', '127.0.0.1 {{{{ port.kv-2 }}}}', 'NO ONE']");
        let cluster = CLUSTER
            .replace("count = 3", &upstream)
            .replace("SET index {{ index }}", "REPLICAOF {{ upstream }}");
        format!(
            "{cluster}follow = 'leader'\n[[load]]\nname = 'a'\nrate = '20/s'\nrequest = 'SET {{{{ id }}}} 1; WAIT 1 0'\n\
             [[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GET {{{{ id }}}}'\nthat = 'body == 1'\nnodes = '{nodes}'\n"
        )
    };
    let sandbox = Sandbox::new();
    let done = run(&sandbox, &(experiment("NO ONE", "all") + "within = '200ms'")).expect(4);
    for text in ["20 lost", "`kept` on `kv-0`", "it is on `kv-1`, `kv-2`"] {
        says(&done, text);
    }
    assert!(
        requests(&sandbox, 0)
            .iter()
            .all(|record| (record.op.node, record.done.outcome) == (Some(2), Outcome::Ok))
    );
    run(&sandbox, &experiment("NO ONE", "any")).expect_of_run(0);
    run(&sandbox, &experiment("127.0.0.1 {{ port.kv-2 }}", "all")).expect_of_run(0);
}

#[test]
fn a_scenario_and_its_setup_follow_the_role() {
    if !installed(&["redis-server"]) {
        return;
    }
    let load = "follow = 'leader'\n[[load]]\nname = 'a'\nrate = '9/s'\nsetup = [{ request = 'SET k 7' }]\n\
        steps = [{ name = 'get', request = 'GET k' }]\n[[check]]\nname = 'c'\nthat = 'body == 7'";
    says(
        &run(&Sandbox::new(), &format!("{CLUSTER}{load}")).expect_of_run(0),
        "9 responses checked",
    );
}

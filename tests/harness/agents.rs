//! Tests of load from several processes: every request is sent once, there is one record, and lost agents are named.

use std::sync::{Arc, Mutex};

use rustix::process::Signal;
use serde_json::Value;

use super::SMALL;
use super::mock_server::{MockServer, response};
use super::program::{Job, Sandbox, send, service_turn, turn, until};

/// Open load for a minute, answered at once.
const STEADY: &str = r#"
version = 1
name = "steady"
title = "Ended from outside"
seed = 9
phases = { warmup = "0s", measure = "60s", drain = "1s" }

[platform]
protocol = "none"
scaler = "fixed-1"

[[load]]
name = "even"
pattern = "constant"
rate = "20/s"
expr = { kind = "flat" }

[[expect]]
that = "wrong == 0 && conflicting == 0"
when = "always"
"#;

/// The processes of a run that are agents.
fn agents(job: &Job) -> Vec<u32> {
    let of_job = |process: &u32| {
        let read = |file: &str| std::fs::read_to_string(format!("/proc/{process}/{file}"));
        let status = read("status").unwrap_or_default();
        let parent = format!("PPid:\t{}", job.process());
        // Reading a command line waits for that process's memory lock, which a process of low priority can hold for long.
        // So only those of the job's children are read.
        status.lines().any(|line| line == parent)
            && read("cmdline").is_ok_and(|command| command.contains("serve\0agent"))
    };
    let entries = std::fs::read_dir("/proc").unwrap().flatten();
    let processes = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let mut found: Vec<u32> = processes.filter(of_job).collect();
    found.sort_unstable();
    found
}

fn are_gone(agents: &[u32]) {
    until("the end of every agent", || {
        let there = |process: &u32| {
            let command = std::fs::read_to_string(format!("/proc/{process}/cmdline"));
            command.is_ok_and(|command| command.contains("agent"))
        };
        (!agents.iter().any(there)).then_some(())
    });
}

/// A run during its load, which takes `measure`, with its two agents.
fn begun(sandbox: &Sandbox, measure: &str) -> (Job, Vec<u32>) {
    let file = sandbox.write("steady.toml", &STEADY.replace("60s", measure));
    let mut job = sandbox.start(&["run", &file, "--agents", "2", "--json"]);
    job.says("load ");
    until("samples of the load", || {
        let series =
            std::fs::read_to_string(sandbox.path("runs/steady/latest/trials/0001/series.jsonl")).ok()?;
        let last: Value = serde_json::from_str(series.lines().next_back()?).ok()?;
        (last["at"].as_u64()? > 1_000_000_000).then_some(())
    });
    let agents = agents(&job);
    assert_eq!(agents.len(), 2);
    (job, agents)
}

/// Three agents send the same plan as one process: every request once, a third each.
#[test]
fn agents_together_send_the_plan_once() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let small = sandbox.write("small.toml", SMALL);
    let run = |flags: &[&str]| {
        let arguments = [&["run", &small, "--json"], flags].concat();
        sandbox.tally(&arguments).expect_of_run(0).json()["experiments"][0]["report"].clone()
    };
    let (alone, shared) = (run(&[]), run(&["--agents", "3"]));
    assert_eq!(alone["plan"], shared["plan"]);
    let count = |report: &Value, what: &str| report["trials"][0]["correctness"][what].as_u64().unwrap();
    for what in ["accepted", "answered", "lost", "duplicated", "wrong"] {
        assert_eq!(count(&alone, what), count(&shared, what), "{what}");
    }
    let generator = |report: &Value| report["trials"][0]["generator"].clone();
    assert_eq!(generator(&alone)["agents"], Value::Null);
    let agents = generator(&shared)["agents"].as_array().unwrap().clone();
    let sent: Vec<u64> = agents.iter().filter_map(|agent| agent["sent"].as_u64()).collect();
    assert_eq!(sent.len(), 3);
    assert_eq!(sent.iter().sum::<u64>(), count(&shared, "accepted"));
    assert!(
        sent.iter().max().unwrap() - sent.iter().min().unwrap() <= 1,
        "{sent:?}"
    );
    sandbox.tally(&["check", "latest"]).expect(0);
    let reported = sandbox.tally(&["report", "-v", "latest"]).expect(0).out;
    assert!(
        reported.contains("of the 3 that reported theirs") && reported.contains("agent 2: "),
        "{reported}"
    );
    sandbox.is_deserted();
}

/// A killed agent is named, and the run is inconclusive, neither failed nor passed.
#[test]
#[ignore = "long: run with --ignored"]
fn a_lost_agent_is_named_and_the_run_inconclusive() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    // The kill must come before the agent has finished, on a crowded machine too.
    let (job, agents) = begun(&sandbox, "20s");
    send(agents[1], Signal::KILL);
    let done = job.wait().expect(3);
    assert!(
        done.out.contains("agent 1 (a child process) was lost"),
        "{}",
        done.out
    );
    assert!(done.out.contains("its record is not complete"), "{}", done.out);
    are_gone(&agents);
    sandbox.is_deserted();
    // `tally check` agrees: what the agent did not report is missing.
    sandbox.tally(&["check", "latest"]).expect(3);
}

/// Agents end with the run, also if it is interrupted or killed.
#[test]
fn agents_never_outlive_their_run() {
    let _turn = turn();
    for (signal, code) in [(Signal::INT, 130), (Signal::KILL, 137)] {
        let sandbox = Sandbox::new();
        let (job, agents) = begun(&sandbox, "60s");
        send(job.process(), signal);
        job.wait().expect(code);
        are_gone(&agents);
    }
}

/// Flags without effect are refused before anything runs, with a remedy.
#[test]
fn agents_are_rejected_where_unsupported() {
    let sandbox = Sandbox::new();
    let small = sandbox.write("small.toml", SMALL);
    let cases: [(&[&str], &str); 5] = [
        (&["--in-cluster"], "--agents N alone"),
        (&["--in-cluster", "--agents", "3"], "--target kind"),
        (&["--agents", "0"], "1 to 32"),
        (&["--agents", "33"], "1 to 32"),
        (&["--agents", "2", "--target", "sim"], "real requests"),
    ];
    for (flags, remedy) in cases {
        let arguments = [&["run", &small], flags].concat();
        let done = sandbox.tally(&arguments).expect(2);
        assert!(done.err.contains(remedy), "{flags:?}: {}", done.err);
    }
    assert!(sandbox.directories("runs").is_empty());
}

/// Agents that load a service get its table and variables and send each request once; acknowledged writes are read back.
#[test]
fn agents_load_a_service() {
    let server = MockServer::on("127.0.0.1:0", |request| {
        let is_forgotten = request.starts_with("GET /orders/7 ");
        response(if is_forgotten { "404 Not Found" } else { "200 OK" }, "", b"")
    });
    let sandbox = Sandbox::new();
    sandbox.write("users.csv", "user\nann\nbob\n");
    let text = r#"
version = 1
name = "shared"
phases = { warmup = "0s", measure = "1s", drain = "5s" }
target = { url = "http://ADDRESS" }
load = [{ name = "a", pattern = "constant", rate = "20/s", data = "users.csv", request = "PUT /{{ n }}/{{ row.user }}/{{ env.SHOP }}{{ env.DOOR }}" }]
check = [{ name = "kept", when = "after", request = "GET /orders/{{ n }}", that = "status == 200" }]
"#;
    let file = sandbox.write(
        "shared.toml",
        &text.replace("ADDRESS", &server.address.to_string()),
    );
    let line = ["run", &file, "--agents", "3"];
    let unset = sandbox.tally(&line).expect(2);
    assert!(unset.err.contains("`DOOR` and no `SHOP`"), "{}", unset.err);
    let environment = [("SHOP", "east".as_ref()), ("DOOR", "2".as_ref())];
    let done = sandbox.start_with(&line, &environment).wait().expect(4);
    assert!(done.out.contains("Safety was violated: 1 lost"), "{}", done.out);
    let requested = server.requests();
    for n in 0..20 {
        let start = format!("PUT /{n}/{}/east2 ", ["ann", "bob"][n % 2]);
        assert_eq!(
            requested.iter().filter(|one| one.starts_with(&start)).count(),
            1,
            "{start}"
        );
    }
}

/// An agent dies between a write and its report, and the other then reads that value. The loads are closed, so no plan shows the gap.
#[test]
fn what_a_lost_agent_did_not_report_is_not_held_against_the_service() {
    let (victims, value) = (Arc::new(Mutex::new(Vec::new())), Mutex::new(None));
    let known = Arc::clone(&victims);
    let server = MockServer::on("127.0.0.1:0", move |request| {
        let mut value = value.lock().unwrap();
        if request.starts_with("PUT") {
            *value = Some(request.split_once("\r\n\r\n").unwrap().1.to_owned());
            if let Some(writer) = known.lock().unwrap().pop() {
                send(writer, Signal::KILL);
            }
        }
        response(
            if value.is_some() {
                "200 OK"
            } else {
                "404 Not Found"
            },
            "",
            value.as_deref().unwrap_or("").as_bytes(),
        )
    });
    let text = r#"
version = 1
name = "gap"
phases = { warmup = "0s", measure = "4s", drain = "5s" }
target = { url = "http://ADDRESS" }
load = [
  { name = "write", users = 1, think = "20ms", request = "PUT /k", body = "{{ id }}" },
  { name = "read", users = 2, think = "200ms", request = "GET /k" },
]
expect = [{ that = "offered > 150" }]
"#;
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    let file = sandbox.write("gap.toml", &text.replace("ADDRESS", &server.address.to_string()));
    let job = sandbox.start(&["run", &file, "--agents", "2"]);
    until("some load", || (server.requests().len() > 20).then_some(()));
    victims.lock().unwrap().push(agents(&job)[0]);
    let done = job.wait().expect(3);
    assert!(done.out.contains("1/2 of the load is covered"), "{}", done.out);
    sandbox.tally(&["check", "latest"]).expect(3);
}

#[test]
fn agents_follow_a_role() {
    let writes = Arc::new(Mutex::new(Vec::new()));
    // The second node leads until it has ten writes.
    let nodes = [0, 1].map(|node| {
        let writes = Arc::clone(&writes);
        MockServer::on("127.0.0.1:0", move |request| {
            let mut writes = writes.lock().unwrap();
            writes.extend(request.starts_with("PUT").then_some(node));
            let denies = request.starts_with("GET /leader") && node != usize::from(writes.len() < 10);
            response(if denies { "503 No" } else { "200 OK" }, "", b"")
        })
    });
    let text = format!(
        "version = 1\nname = 'follow'\nphases = {{ warmup = '0s', measure = '3s' }}\n\
         target = {{ url = {:?}, roles.leader = 'GET /leader', follow = 'leader' }}\n\
         load = [{{ name = 'write', rate = '20/s', request = 'PUT /' }}]",
        nodes.each_ref().map(|node| format!("http://{}", node.address))
    );
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    sandbox
        .tally(&["run", &sandbox.write("follow.toml", &text), "--agents", "2"])
        .expect_of_run(0);
    let writes = writes.lock().unwrap();
    assert!(
        writes.starts_with(&[1; 10]) && writes.ends_with(&[0; 10]),
        "{writes:?}"
    );
}

#[test]
fn a_target_that_pods_cannot_load_is_refused_with_the_reason() {
    let sandbox = Sandbox::new();
    let remote = "target.url = 'http://shop.invalid'\nsafety.hosts = ['shop.invalid']";
    let cut = format!(
        "{remote}\nsafety.contexts = ['none']\nfault = [{{ name = 'cut', kind = 'blackhole', at = '1s', for = '1s' }}]"
    );
    for (target, reason) in [
        ("target.command = ['true', '{{ port }}']", "the loopback port"),
        (
            "target.url = ['http://127.0.0.1:1', 'http://127.0.0.1:2']",
            "cannot reach 127.0.0.1",
        ),
        (remote, "names none"),
        (&cut, "`cut` needs a proxy"),
    ] {
        let text = format!(
            "version = 1\nname = 'a'\nphases.measure = '5s'\nload = [{{ name = 'a', rate = '9/s', request = '/' }}]\n{target}"
        );
        let done = sandbox
            .tally(&[
                "run",
                &sandbox.write("a.toml", &text),
                "--in-cluster",
                "--dry-run",
            ])
            .expect(2);
        assert!(done.err.contains(reason), "{}", done.err);
    }
}

//! Tests network faults in front of a service, and the user's own faults: each has the configured effect, and no run passes
//! without proof of it.

use std::sync::atomic::{AtomicU32, Ordering};

use super::mock_server::{MockServer, response};
use super::program::{Sandbox, turn};
use super::service::{are_there, blocks, run};

/// The manual's example adds latency to its server, and the run measures that latency.
#[test]
#[ignore = "long: run with --ignored"]
fn the_network_faults_of_the_manual_take_effect() {
    if !are_there(&["python3"]) {
        return;
    }
    let _turn = turn();
    let sandbox = Sandbox::new();
    sandbox.write("orders.py", &blocks("guides/getting-started.md", "python")[0]);
    let file = sandbox.write("network.toml", &blocks("reference/network-faults.md", "toml")[0]);
    let done = sandbox.tally(&["run", "-v", &file]).expect_of_run(0);
    assert!(done.out.contains("were held up"), "{}", done.out);
}

/// An injected delay of 50 ms adds 50 ms, an outage of two seconds is measured as two seconds, and neither loses data.
#[test]
#[ignore = "long: run with --ignored"]
fn etcd_latency_matches_the_injected_delay() {
    if !are_there(&["etcd"]) {
        return;
    }
    let _turn = turn();
    run(&Sandbox::new(), "etcd/network-faults", &[]).expect_of_run(0);
}

/// A fault between two programs affects the clients of the first.
#[test]
fn a_store_is_partitioned_from_its_replica() {
    if !are_there(&["redis-server"]) {
        return;
    }
    let _turn = turn();
    let done = run(&Sandbox::new(), "redis/partition", &[]).expect_of_run(0);
    assert!(done.out.contains("cut#3"), "{}", done.out);
}

/// A fault without proof, and one that affected no connection, make the run inconclusive.
#[test]
fn a_fault_that_is_not_proven_is_inconclusive() {
    if !are_there(&["python3"]) {
        return;
    }
    let _turn = turn();
    let sandbox = Sandbox::new();
    let experiment = |fault: &str| {
        format!(
            "version = 1\nname = \"x\"\nphases = {{ measure = \"3s\", drain = \"2s\" }}\n\
             [target]\ncommand = [\"python3\", \"-m\", \"http.server\", \"--bind\", \"127.0.0.1\", \"{{{{ port }}}}\"]\n\
             [[load]]\nname = \"a\"\npattern = \"constant\"\nrate = \"20/s\"\nrequest = \"GET /\"\n\
             [[fault]]\nname = \"f\"\nat = \"1s\"\nfor = \"500ms\"\n{fault}\n"
        )
    };
    for (fault, reported) in [
        ("kind = \"command\"\ndo = [\"true\"]", "it has no `proof`"),
        (
            "kind = \"slow\"\nloss = 0.0001\ndirection = \"upstream\"",
            "nothing on its way was late or lost",
        ),
    ] {
        let file = sandbox.write("x.toml", &experiment(fault));
        let done = sandbox.tally(&["run", "-v", &file]).expect(3);
        assert!(done.out.contains(reported), "{}", done.out);
    }
}

/// A service that Tally did not start supports every fault that needs no control of its process. Status 503 counts as an
/// outage.
#[test]
fn faults_apply_to_a_service_behind_a_url() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let sign = sandbox.path("on");
    let server = MockServer::on("127.0.0.1:0", move |_| {
        response(if sign.exists() { "503 Down" } else { "200 OK" }, "", b"")
    });
    let text = format!(
        r#"
        version = 1
        name = "x"
        phases = {{ measure = "8s", drain = "5s" }}
        target = {{ url = "http://{}" }}
        load = [{{ name = "a", pattern = "constant", rate = "20/s", request = "GET /" }}]
        expect = [{{ that = "answer_gap > 500ms", when = "during:own" }}]
        fault = [
          {{ name = "far", kind = "slow", delay = "20ms", at = "0s", for = "2s" }},
          {{ name = "own", kind = "command", do = ["touch", "on"], undo = ["rm", "-f", "on"], proof = ["test", "-e", "on"], at = "3s", for = "2s" }},
        ]
        "#,
        server.address
    );
    let done = sandbox
        .tally(&["run", "-v", &sandbox.write("x.toml", &text)])
        .expect_of_run(0);
    assert!(done.out.contains("`proof` holds"), "{}", done.out);
    let without_folder = text.replace("\"on\"", "\"{{ folder }}/on\"");
    sandbox
        .tally(&["validate", &sandbox.write("y.toml", &without_folder)])
        .expect(2);
}

/// A majority and a named member of the platform are hit in turns. A turn that is due before the repair is skipped.
#[test]
#[ignore = "long: run with --ignored"]
fn faults_of_a_schedule_never_overlap() {
    let sandbox = Sandbox::new();
    let execute = |measure: &str, times: &str| {
        let turns = format!("schedule = \"s\"\nat = \"0s\"\n{times}");
        let text = format!(
            "version = 1\nname = \"x\"\nphases = {{ measure = \"{measure}\", drain = \"60s\" }}\n\
             platform = {{ scaler = \"fixed-1\" }}\n\
             [[load]]\nname = \"a\"\npattern = \"constant\"\nrate = \"30/s\"\nexpr = {{ kind = \"flat\" }}\n\
             [[fault]]\nname = \"most\"\nkind = \"pause\"\nrole = \"follower\"\npick = \"majority\"\noperation = \"add\"\n{turns}\n\
             [[fault]]\nname = \"named\"\nkind = \"kill\"\nmember = \"mul-1/replica-0\"\n{turns}\n"
        );
        sandbox.tally(&[
            "run",
            &sandbox.write("x.toml", &text),
            "--target",
            "sim",
            "--json",
        ])
    };
    let reported = execute("6s", "for = \"1s\"\nevery = \"3s\"").expect(0).json();
    let faults = reported["experiments"][0]["report"]["trials"][0]["faults"]
        .as_array()
        .unwrap();
    let mut hit: Vec<&str> = faults
        .iter()
        .filter_map(|fault| fault["target"].as_str())
        .collect();
    hit.sort_unstable();
    assert_eq!((hit[0].matches("add-1/").count(), hit[1]), (3, "mul-1/replica-0"));
    let hurried = execute("1s", "for = \"10ms\"\nevery = \"20ms\"").expect(3);
    assert!(
        hurried.out.contains("of its schedule was not over"),
        "{}",
        hurried.out
    );
}

#[test]
fn a_network_fault_of_a_dead_program_is_not_verified() {
    const EXPERIMENT: &str = r#"version = 1
name = "x"
phases = { measure = "4s", drain = "2s" }
target.command = ["python3", "-m", "http.server", "-b", "127.0.0.1", "{{ port }}"]
load = [{ name = "a", rate = "10/s", request = "GET /" }]
fault = [
  { name = "crash", kind = "kill", at = "0s", for = "3500ms" },
  { name = "lag", kind = "slow", delay = "20ms", at = "1500ms", for = "300ms" },
  { name = "cut", kind = "reset", at = "2s", for = "300ms" },
]"#;
    if !are_there(&["python3"]) {
        return;
    }
    let _turn = turn();
    let sandbox = Sandbox::new();
    let done = sandbox
        .tally(&["run", "--json", &sandbox.write("x.toml", EXPERIMENT)])
        .expect(3);
    let faults = &done.json()["experiments"][0]["report"]["trials"][0]["faults"];
    assert_eq!(faults.as_array().unwrap().len(), 3);
    for fault in faults.as_array().unwrap() {
        assert_eq!(
            fault["problem"].to_string().contains("never met it"),
            fault["name"] != "crash",
            "{fault}"
        );
    }
}

#[test]
fn the_load_waits_for_a_service_that_is_starting() {
    const EXPERIMENT: &str = r#"version = 1
name = "x"
phases = { warmup = "0s", measure = "1s" }
target = { url = "URL", ready_timeout = "1m" }
load = [{ name = "a", rate = "10/s", request = "GET /page" }]"#;
    let _turn = turn();
    let requests = AtomicU32::new(0);
    let server = MockServer::on("127.0.0.1:0", move |_| {
        let is_starting = requests.fetch_add(1, Ordering::Relaxed) < 5;
        response(if is_starting { "503 Starting" } else { "200 OK" }, "", b"")
    });
    let sandbox = Sandbox::new();
    let file = sandbox.write(
        "x.toml",
        &EXPERIMENT.replace("URL", &format!("http://{}", server.address)),
    );
    sandbox.tally(&["run", &file]).expect_of_run(0);
}

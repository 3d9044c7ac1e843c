//! Kills processes with `kill -9` outside of any experiment: every accepted request still gets its one right answer.

use std::time::Duration;

use crate::gateway_client::GatewayClient;
use crate::killing::{Killer, Prey};
use crate::program::{Job, Sandbox, turn, until};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tally_model::MemberRole;

/// Load on a platform that `up` started. The experiment has no faults; it only counts answers.
const LOAD: &str = r#"
version = 1
name = "steady"
title = "Load while processes die that the experiment knows nothing of"
seed = 9
phases = { warmup = "0s", measure = "12s", drain = "90s" }

[platform]
protocol = "pbft"

[[load]]
name = "single"
pattern = "constant"
rate = "15/s"
expr = { kind = "flat", values = "-999..999" }

[[load]]
name = "trees"
pattern = "poisson"
rate = "5/s"
expr = { kind = "tree", depth = 3, dependent = 0.5 }
"#;

/// Repeats [`LOAD`] until all victims were killed.
struct Load<'a> {
    sandbox: &'a Sandbox,
    file: String,
    job: Option<Job>,
    runs: u32,
}

impl<'a> Load<'a> {
    fn new(sandbox: &'a Sandbox) -> Self {
        Self {
            sandbox,
            file: sandbox.write("steady.toml", LOAD),
            job: None,
            runs: 0,
        }
    }

    /// Makes sure that the load is running.
    fn go_on(&mut self) {
        if self.job.as_mut().is_some_and(|job| !job.has_ended()) {
            return;
        }
        self.end();
        let mut job = self.sandbox.start(&["run", &self.file, "--attach"]);
        job.says("load ");
        self.job = Some(job);
        self.runs += 1;
    }

    fn end(&mut self) {
        if let Some(job) = self.job.take() {
            let _ = job.wait();
        }
    }

    /// Checks that every accepted request of every run was answered once, rightly, and with valid certificates.
    fn was_answered(mut self) {
        self.end();
        let runs: Vec<String> = self
            .sandbox
            .directories("runs/steady")
            .iter()
            .map(|path| path.display().to_string())
            .collect();
        assert_eq!(runs.len() as u32, self.runs);
        let mut arguments = vec!["check", "--json", "--audit-all"];
        arguments.extend(runs.iter().map(String::as_str));
        let checked = self.sandbox.tally(&arguments).expect(0).json();
        for run in checked["runs"].as_array().unwrap() {
            let trial = &run["trials"][0];
            assert_eq!(trial["safety"], "clean", "{trial:#}");
            assert!(
                trial["accepted"].as_u64().unwrap() > 0,
                "nothing was accepted, so nothing was shown"
            );
            let answered = trial["answered"].as_u64().unwrap();
            assert!(answered >= trial["accepted"].as_u64().unwrap(), "{trial:#}");
            for flaw in [
                "lost",
                "wrong",
                "conflicting",
                "duplicated",
                "unexpected",
                "non_monotonic",
                "failed",
            ] {
                assert_eq!(trial[flaw]["count"], 0, "{flaw}: {trial:#}");
            }
        }
    }
}

/// Every role is killed in turn, and the control plane three times without a pause; each time a replacement takes over.
#[test]
fn an_accepted_request_survives_the_death_of_any_process() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    sandbox.tally(&["up", "--wait", "100"]).expect(0);
    let mut killer = Killer::new(&sandbox, 1);
    let mut load = Load::new(&sandbox);
    for prey in [
        Prey::Member(MemberRole::Worker),
        Prey::Member(MemberRole::Leader),
        Prey::Member(MemberRole::Follower),
        Prey::ControlPlane,
        Prey::ControlPlane,
        Prey::ControlPlane,
        Prey::Member(MemberRole::Leader),
    ] {
        load.go_on();
        killer.kill(prey);
    }
    load.was_answered();
    assert_eq!(sandbox.tally(&["calc", "((3+5)*(4/2))"]).expect(0).out, "16\n");
    sandbox.tally(&["down"]).expect(0);
    sandbox.is_deserted();
}

/// The same with random times and victims, without waiting for replacements.
#[test]
#[ignore = "long: run with --ignored"]
fn deaths_at_random_moments_cost_no_answer() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    sandbox.tally(&["up", "--wait", "100"]).expect(0);
    let mut random = StdRng::seed_from_u64(2);
    let mut killer = Killer::new(&sandbox, 3);
    let mut load = Load::new(&sandbox);
    for _ in 0..8 {
        load.go_on();
        // The length of the pause is the input of this test; it does not wait for anything.
        std::thread::sleep(Duration::from_millis(random.random_range(50..800)));
        let victim = killer.kill_anything();
        println!("killed {victim}");
    }
    load.was_answered();
    sandbox.tally(&["down"]).expect(0);
    sandbox.is_deserted();
}

/// The control plane dies repeatedly while it works on long requests, more often than a message may be delivered without
/// success. The requests still get their values.
#[test]
#[ignore = "long: run with --ignored"]
fn no_request_is_abandoned_because_its_receivers_were_killed() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    sandbox
        .tally(&["up", "--protocol", "none", "--wait", "100"])
        .expect(0);
    let gateway = GatewayClient::of(&sandbox);
    let sum = vec!["1"; 2_000].join("+");
    let accept = |n: u32| {
        let reply = gateway.submit(&n.to_string(), &sum);
        assert_eq!(reply.status, 202, "{}", reply.text());
        reply.json()["id"].as_str().unwrap().to_owned()
    };
    let owed: Vec<String> = (0..10).map(accept).collect();
    let mut killer = Killer::new(&sandbox, 4);
    for _ in 0..8 {
        until("a task in hand", || {
            let status = gateway.try_get("/v1/status")?.json();
            (status["layers"][0]["in_flight"].as_u64()? > 0).then_some(())
        });
        killer.kill(Prey::ControlPlane);
    }
    for id in &owed {
        assert_eq!(gateway.answer(id)["value"], "2000");
    }
    sandbox.tally(&["down"]).expect(0);
    sandbox.is_deserted();
}

/// A platform keeps the same few log files, however many processes it starts.
#[test]
fn dead_processes_leave_no_files() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    sandbox
        .tally(&["up", "--protocol", "none", "--wait", "100"])
        .expect(0);
    let files = || {
        [
            sandbox.files("state/data/logs"),
            sandbox.files("state/data/events"),
        ]
    };
    let before = files();
    assert!(before.iter().all(|files| !files.is_empty()), "{before:?}");
    let mut killer = Killer::new(&sandbox, 5);
    for _ in 0..6 {
        killer.kill(Prey::Member(MemberRole::Worker));
    }
    killer.kill(Prey::ControlPlane);
    // Supervisor, control plane and all members have a log each, and the last two their events. A file appears with its first line.
    let [logs, events] = files();
    assert!(logs.len() <= 3 && events.len() <= 2, "{logs:?} {events:?}");
    sandbox.tally(&["down"]).expect(0);
    sandbox.is_deserted();
}

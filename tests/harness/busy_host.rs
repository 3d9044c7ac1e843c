//! A slow response is not certainly the service's fault while unrelated processes take the CPUs.

use std::process::{Child, Command};
use std::time::{Duration, Instant};

use rustix::thread::{CpuSet, sched_getcpu, sched_setaffinity};

use super::flow::says;
use super::program::{Done, Sandbox, installed, service_turn, until, with_short_ready_timeout};

const SERVER: &str = "
import http.server, sys, time
class Slow(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        time.sleep(0.1)
        self.send_response(204)
        self.end_headers()
http.server.ThreadingHTTPServer(('127.0.0.1', int(sys.argv[1])), Slow).serve_forever()
";

/// It serves until it is killed. At its next start, it does `sys.argv[2]` for ever.
const STUCK: &str = "
import http.server, os, sys, time
if os.path.exists('started'):
    os.nice(5)
    open('restarted', 'w').close()
    while True: exec(sys.argv[2])
open('started', 'w').close()
http.server.HTTPServer(('127.0.0.1', int(sys.argv[1])), http.server.SimpleHTTPRequestHandler).serve_forever()
";

/// The processes that this thread starts inherit the limit.
fn keep_to_one_cpu() {
    let mut one = CpuSet::new();
    one.set(sched_getcpu());
    sched_setaffinity(None, &one).unwrap();
}

/// It has a session of its own, because with autogroups Linux shares a CPU between sessions, whatever their nice values.
fn busy_loop(sandbox: &Sandbox) -> Child {
    Command::new("setsid")
        .args(["sh", "-c", "while [ -e restarted ]; do :; done"])
        .current_dir(sandbox.path(""))
        .spawn()
        .unwrap()
}

/// Runs a slow server on one CPU, which this test keeps full.
fn run_on_a_full_cpu(that: &str) -> Done {
    keep_to_one_cpu();
    let sandbox = Sandbox::new();
    sandbox.write("slow.py", SERVER);
    let text = format!(
        "version = 1\nname = 'busy'\nphases = {{ warmup = '0s', measure = '2s', drain = '10s' }}\n\
         target = {{ command = ['python3', 'slow.py', '{{{{ port }}}}'] }}\n\
         load = [{{ name = 'get', rate = '3/s', request = 'GET /' }}]\nexpect = [{{ that = '{that}' }}]\n"
    );
    let mut job = sandbox.start(&["run", &sandbox.write("busy.toml", &text), "--json"]);
    let deadline = Instant::now() + Duration::from_mins(1);
    while !job.has_ended() && Instant::now() < deadline {
        std::hint::spin_loop();
    }
    job.wait()
}

#[test]
fn a_timing_that_other_processes_may_explain_is_inconclusive() {
    if !installed(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let mut message = run_on_a_full_cpu("p50(latency) < 50ms").expect(3).json();
    let report = message["experiments"][0]["report"].take();
    let trial = &report["trials"][0];
    assert_eq!(trial["host"]["cpus"], 1, "{trial:#}");
    assert!(trial["host"]["other_cpu"].as_u64().unwrap() > 0, "{trial:#}");
    let claims = report["claims"].as_array().unwrap();
    let claim = claims
        .iter()
        .find(|claim| claim["subject"] == "expectation")
        .unwrap();
    let words = match claim["reason"].as_str().unwrap() {
        "generator-late" => "the generator was late",
        "crowded" => "Tally used so much CPU",
        "busy-machine" => "the machine was busy, which may explain",
        other => panic!("{other} is no disturbance"),
    };
    assert!(report["sentence"].as_str().unwrap().contains(words), "{report:#}");
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_restart_that_gets_no_cpu_is_inconclusive_and_one_that_wants_none_fails() {
    if !installed(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    keep_to_one_cpu();
    for (work, exit, words) in [
        ("pass", 3, "waiting for a CPU"),
        ("time.sleep(60)", 1, "did not come back"),
    ] {
        let run = |timeout: &str| {
            let sandbox = Sandbox::new();
            sandbox.write("stuck.py", STUCK);
            let text = format!(
                "version = 1\nname = 'stuck'\nphases = {{ warmup = '0s', measure = '2s', drain = '1s' }}\n\
             target = {{ command = ['python3', 'stuck.py', '{{{{ port }}}}', '{work}'], ready_timeout = '{timeout}' }}\n\
             load = [{{ name = 'get', rate = '5/s', request = 'GET /' }}]\n\
             fault = [{{ name = 'crash', kind = 'kill', at = '1s', for = '10ms' }}]\n"
            );
            let mut job = sandbox.start(&["run", &sandbox.write("stuck.toml", &text)]);
            // The first start gets the CPU.
            until("the restart", || {
                (sandbox.path("restarted").exists() || job.has_ended()).then_some(())
            });
            let loops = [busy_loop(&sandbox), busy_loop(&sandbox)];
            let done = job.wait();
            for mut process in loops {
                process.kill().unwrap();
                process.wait().unwrap();
            }
            done
        };
        let done = with_short_ready_timeout(run, |done| done.code == tally::Exit::Setup as i32);
        says(&done.expect(exit), words);
    }
}

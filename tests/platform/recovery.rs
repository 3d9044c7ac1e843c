//! The platform is held to the same rule for recovery as any service, and recovers without waiting for a timeout.

use crate::program::{Done, Sandbox};

/// Kills the only worker, whose replacement takes two seconds to start.
fn kill_under(rate: &str) -> Done {
    let text = format!(
        "version = 1\nname = 'recovery'\nphases = {{ warmup = '0s', measure = '40s', drain = '5s' }}\n\
         fault = [{{ name = 'crash', kind = 'kill', role = 'worker', operation = 'mul', at = '5s', for = '1s' }}]\n\
         expect = [{{ that = 'time_to_recover < 7s' }}]\n\
         [platform]\nprotocol = 'none'\nscaler = 'fixed-1'\nspares = 0\nstart_delay = '2s'\n\
         work = {{ kind = 'delay', mean = '50ms', dist = 'fixed' }}\n\
         [[load]]\nname = 'a'\nrate = '{rate}'\npattern = 'constant'\nexpr = {{ kind = 'flat', ops = ['*'] }}\n"
    );
    let sandbox = Sandbox::new();
    sandbox.tally(&["run", "--target=sim", &sandbox.write("recovery.toml", &text)])
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_repaired_platform_has_not_recovered_while_its_backlog_lasts() {
    kill_under("5/s").expect(0);
    let out = kill_under("18/s").expect(1).out;
    assert!(out.contains("time_to_recover"), "{out}");
}

/// Kills three of the four replicas of the only set, whose tasks time out after four minutes. Returns the fault's longest wait,
/// in seconds.
fn lose_the_quorum(target: &str, settings: &str) -> f64 {
    let text = format!(
        "version = 1\nname = 'quorum'\nphases = {{ warmup = '0s', measure = '3s', drain = '4m' }}\n\
         fault = [{{ name = 'quorum', kind = 'kill', role = 'follower', pick = 'majority', at = '1s', for = '1s' }}]\n\
         expect = [{{ that = 'lost == 0 && wrong == 0', when = 'always' }}]\n\
         [platform]\nprotocol = 'pbft'\npools = 'shared'\nscaler = 'fixed-1'\ntask_timeout = '1m'\n{settings}\n\
         work = {{ kind = 'delay', mean = '200ms', dist = 'fixed' }}\n\
         [[load]]\nname = 'a'\nrate = '10/s'\npattern = 'constant'\nexpr = {{ kind = 'flat', ops = ['+'] }}\n"
    );
    let sandbox = Sandbox::new();
    let done = sandbox
        .tally(&["run", "--target", target, &sandbox.write("quorum.toml", &text)])
        .expect_of_run(0);
    let words: Vec<&str> = done.out.split_whitespace().collect();
    assert!(words.join(" ").contains(", longest wait "), "{}", done.out);

    let results = std::fs::read(sandbox.path("runs/quorum/latest/results.json")).unwrap();
    let results: serde_json::Value = serde_json::from_slice(&results).unwrap();
    results["trials"][0]["summary"]["faults"][0]["longest_wait"]
        .as_f64()
        .unwrap()
        / 1e9
}

#[test]
fn after_a_lost_quorum_requests_wait_only_for_one_start() {
    let wait = lose_the_quorum("sim", "start_delay = '1s'");
    assert!((1.0..2.0).contains(&wait), "{wait}");
}

/// The run's audit verifies the unordered certificates like any others.
#[test]
fn the_report_says_when_real_replicas_answered_without_their_worker() {
    let _turn = crate::program::turn();
    let text = "version = 1\nname = 'fallback'\nphases = { warmup = '0s', measure = '3s', drain = '1m' }\n\
         fault = [{ name = 'crash', kind = 'kill', role = 'worker', at = '1s', for = '1s' }]\n\
         expect = [{ that = 'lost == 0 && wrong == 0', when = 'always' }]\n\
         [platform]\npools = 'shared'\nscaler = 'fixed-1'\nstart_delay = '1s'\n\
         [[load]]\nname = 'a'\nrate = '20/s'\npattern = 'constant'\nexpr = { kind = 'flat' }\n";
    let sandbox = Sandbox::new();
    let done = sandbox
        .tally(&["run", &sandbox.write("fallback.toml", text)])
        .expect_of_run(0);
    assert!(done.out.contains("fallback without an order: "), "{}", done.out);
}

/// The first timer that could move the tasks is the `drain_timeout` of 30 s.
#[test]
fn after_a_lost_quorum_real_processes_wait_for_no_timeout() {
    let _turn = crate::program::turn();
    let wait = lose_the_quorum("local", "");
    assert!(wait < 30.0, "{wait}");
}

/// Pauses a majority of the only set's replicas for 15 s. The platform reports them after 4 s, and a replacement takes 2 s.
fn hang_the_quorum(expectation: &str) -> Done {
    let text = format!(
        "version = 1\nname = 'hang'\nphases = {{ warmup = '0s', measure = '20s', drain = '2m' }}\n\
         fault = [{{ name = 'hang', kind = 'pause', role = 'follower', pick = 'majority', at = '2100ms', for = '15s' }}]\n\
         expect = [{{ {expectation} }}]\n\
         [platform]\nprotocol = 'pbft'\npools = 'shared'\nscaler = 'fixed-1'\nstart_delay = '2s'\n\
         task_timeout = '20s'\nquorum_timeout = '10s'\nwork = {{ kind = 'delay', mean = '150ms', dist = 'fixed' }}\n\
         [[load]]\nname = 'a'\nrate = '2/s'\npattern = 'constant'\nexpr = {{ kind = 'flat', ops = ['+'] }}\n"
    );
    let sandbox = Sandbox::new();
    sandbox.tally(&["run", "--target=sim", &sandbox.write("hang.toml", &text)])
}

#[test]
fn a_hung_quorum_has_recovered_when_its_replacements_have_caught_up() {
    hang_the_quorum("that = 'time_to_recover < 10s'").expect(0);
    hang_the_quorum("that = 'time_to_recover < 6s'").expect(1);
}

/// The request that is due at 2 s takes 150 ms, so the fault catches it.
#[test]
fn a_request_that_a_fault_catches_belongs_to_that_fault() {
    hang_the_quorum("that = 'max(latency) < 1s', when = 'before'").expect(0);
    hang_the_quorum("that = 'max(latency) < 1s', when = 'during'").expect(1);
}

#[test]
fn the_demo_scales_up_and_fails_if_requests_wait_for_a_process() {
    let sandbox = Sandbox::new();
    let demo = ["run", "demo", "--target=sim"];
    sandbox.tally(&demo).expect(0);
    let events = std::fs::read_to_string(sandbox.path("runs/demo/latest/trials/0001/events.jsonl")).unwrap();
    assert!(events.contains(r#""set_ready","set":"shared-2""#));

    let slower = sandbox.tally(&[&demo[..], &["--set", "platform.fallback=false"]].concat());
    let out = slower.expect(1).out;
    assert!(out.contains("`p99(latency) < 1500ms` failed"), "{out}");
}

#[test]
fn a_restarted_platform_is_healthy_only_once_its_members_run() {
    let sandbox = Sandbox::new();
    let file = sandbox.write(
        "slow.toml",
        "version = 1\nname = 'slow'\nphases = { measure = '1s' }\n\
         [platform]\nprotocol = 'pbft'\npools = 'shared'\nscaler = 'fixed-1'\nstart_delay = '700ms'\n\
         [[load]]\nname = 'sums'\nrate = '5/s'\nexpr = ['1+2']\n",
    );
    // Only some restarts show the stored records before the scheduler corrects them.
    for _ in 0..3 {
        sandbox.tally(&["up", &file, "--wait", "100"]).expect(0);
        let status = sandbox.tally(&["status"]).expect(0).out;
        sandbox.tally(&["down"]).expect(0);
        assert!(status.contains("5 of 5 run"), "{status}");
    }
}

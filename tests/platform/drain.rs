//! Virtual time judges late and expired answers by the same rules as processes do.

use crate::program::{Done, Sandbox};

/// Sixty tasks for one worker, with a drain phase of a second.
fn tally(command: &[&str], platform: &str) -> Done {
    let text = format!(
        "version = 1\nname = 'drain'\nphases = {{ measure = '3s', drain = '1s' }}\n\
         load = [{{ name = 'a', rate = '20/s', expr = {{ kind = 'flat', ops = ['*'] }} }}]\n\
         [platform]\nprotocol = 'none'\nscaler = 'fixed-1'\n{platform}"
    );
    let sandbox = Sandbox::new();
    sandbox.tally(&[command, &[&sandbox.write("drain.toml", &text)]].concat())
}

fn simulate(platform: &str) -> Done {
    tally(&["run", "--target=sim"], platform)
}

#[test]
fn a_slow_policy_loses_nothing() {
    let slow = "work = { kind = 'delay', mean = '8s', dist = 'fixed' }\ntask_timeout = '1m'";
    tally(&["sim", "--policies=fixed-1"], slow).expect(1);
}

#[test]
fn a_backlog_is_awaited_beyond_the_drain_phase() {
    simulate("work = { kind = 'delay', mean = '200ms', dist = 'fixed' }").expect(0);
}

#[test]
fn a_backlog_that_outlasts_the_wait_is_overdue_and_not_lost() {
    let done = simulate(
        "work = { kind = 'delay', mean = '1s', dist = 'fixed' }\nvisibility = '3s'\nstart_timeout = '2s'",
    );
    let out = done.expect(1).out;
    assert!(out.contains("overdue"), "{out}");
}

#[test]
fn an_answer_may_vanish_after_its_retention() {
    simulate("retention = '1s'").expect(0);
}

#[test]
fn a_task_that_outlasts_the_wait_is_not_lost() {
    for (work, expression) in [("functions.s", "s(1)"), ("work", "1+2")] {
        for (drain, exit) in [("25s", 3), ("5m", 0)] {
            let text = format!(
                "version = 1\nname = 'long'\nphases = {{ warmup = '0s', measure = '4s', drain = '{drain}' }}\n\
                 load = [{{ name = 'a', rate = '1/s', expr = ['{expression}'] }}]\n\
                 [platform]\npools = 'shared'\n{work} = {{ mean = '2m', dist = 'fixed' }}"
            );
            let sandbox = Sandbox::new();
            sandbox
                .tally(&["sim", &sandbox.write("long.toml", &text)])
                .expect(exit);
        }
    }
}

//! Faults of the disk under real programs, in C and in Go.

use std::path::Path;

use rustix::process::Signal;

use super::program::{Sandbox, send, service_turn, skip, until};
use super::service::{are_there, run};

pub(crate) fn can_run(programs: &[&str]) -> bool {
    let mounted = tally_disk::probe().inspect_err(|why| skip(format_args!("no FUSE: {why}")));
    mounted.is_ok() && are_there(programs)
}

/// Redis hands every write to the kernel before it answers, so only a loss of power shows whether it syncs.
#[test]
fn redis_survives_a_loss_of_power_only_if_it_syncs() {
    if !can_run(&["redis-server"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let lossy = run(&sandbox, "redis/power-loss", &[("APPENDFSYNC", Path::new("no"))]).expect(4);
    assert!(lossy.out.contains("before `blackout`"), "{}", lossy.out);
    super::service::redis_kept_all(run(
        &sandbox,
        "redis/power-loss",
        &[("APPENDFSYNC", Path::new("always"))],
    ));
}

/// etcd stops when its disk fails, which is no crash, and has everything when it is started again.
#[test]
fn etcd_keeps_what_it_acknowledged_on_a_failing_disk() {
    if !can_run(&["etcd"]) {
        return;
    }
    let _turn = service_turn();
    let done = run(&Sandbox::new(), "etcd/disk-faults", &[]).expect_of_run(0);
    for proof in ["were delayed", "bytes written", "lack of space", "with an error"] {
        assert!(done.out.contains(proof), "{proof}: {}", done.out);
    }
}

/// An experiment with a server that only reads its folder.
fn reader(sandbox: &Sandbox, kind: &str, seconds: u32) -> String {
    let text = format!(
        "version = 1\nname = \"x\"\nphases = {{ measure = \"{seconds}s\", drain = \"2s\" }}\n[target]\n\
         command = [\"python3\", \"-m\", \"http.server\", \"-b\", \"127.0.0.1\", \"-d\", \"{{{{ folder }}}}\", \"{{{{ port }}}}\"]\n\
         [[load]]\nname = \"a\"\npattern = \"constant\"\nrate = \"20/s\"\nrequest = \"GET /\"\n\
         [[fault]]\nname = \"f\"\nkind = \"{kind}\"\nat = \"0s\"\nfor = \"{seconds}s\"\n"
    );
    sandbox.write("x.toml", &text)
}

#[test]
fn a_disk_that_nobody_wrote_to_proves_nothing() {
    if !can_run(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    for (kind, reported) in [
        ("disk-fail", "did not sync"),
        ("power-loss", "had written nothing"),
    ] {
        let done = sandbox
            .tally(&["run", "-v", &reader(&sandbox, kind, 1)])
            .expect(3);
        assert!(done.out.contains(reported), "{}", done.out);
    }
}

#[test]
fn no_mount_is_left_when_the_harness_is_killed() {
    if !can_run(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let folder = sandbox.path("runs").display().to_string();
    let is_mounted = || {
        std::fs::read_to_string("/proc/self/mounts")
            .unwrap()
            .contains(&folder)
    };
    let mut job = sandbox.start(&["run", "-v", &reader(&sandbox, "disk-full", 50)]);
    job.says("load ");
    assert!(is_mounted());
    send(job.process(), Signal::KILL);
    until("the end of the mount", || (!is_mounted()).then_some(()));
}

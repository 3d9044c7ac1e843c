//! Programs that Tally starts: those that do not come back, their data after the verdict, and servers with unusual habits.

use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use rustix::process::geteuid;

use super::program::{Done, Sandbox, installed, service_turn, skip};

const SERVE: &str = "exec python3 -m http.server --bind 127.0.0.1 {{ port }}";
const WRITE: &str = "mkdir -p {{ folder }}/wal; echo entry > {{ folder }}/wal/log";

/// Writes an experiment that loads the shell script `script`; `more` follows `[target]`.
fn experiment(sandbox: &Sandbox, script: &str, more: &str) -> String {
    let text = format!(
        "version = 1\nname = \"own\"\nphases = {{ warmup = \"0s\", measure = \"2s\", drain = \"1s\" }}\n\
         load = [{{ name = \"get\", pattern = \"constant\", rate = \"10/s\", request = \"GET /\" }}]\n\
         [target]\ncommand = [\"sh\", \"-c\", '''{script}''']\n{more}"
    );
    sandbox.write("own.toml", &text)
}

fn fault(kind: &str) -> String {
    format!("[[fault]]\nname = \"hit\"\nkind = \"{kind}\"\nat = \"500ms\"\nfor = \"200ms\"\n")
}

fn kept_log(sandbox: &Sandbox) -> Option<String> {
    std::fs::read_to_string(sandbox.path("runs/own/latest/data-0001/service/wal/log")).ok()
}

fn has_fuse() -> bool {
    let mounted = tally_disk::probe();
    mounted
        .inspect_err(|why| skip(format_args!("no FUSE: {why}")))
        .is_ok()
}

fn assert_says(done: &Done, text: &str) {
    let words = done.out.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.contains(text), "`{text}` is not in\n{}", done.out);
}

/// The twin that does come back is `a_server_whose_main_thread_has_exited_is_killed_and_stopped`.
#[test]
#[ignore = "long: run with --ignored"]
fn a_program_that_hangs_or_exits_at_its_restart_fails_and_keeps_its_data() {
    if !installed(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    for (kind, then) in [
        ("kill", "exec sleep 1000"),
        ("kill", "exit 9"),
        ("power-loss", "exec sleep 1000"),
    ] {
        if kind == "power-loss" && !has_fuse() {
            continue;
        }
        let sandbox = Sandbox::new();
        let script = format!(
            "if [ -e {{{{ folder }}}}/wal ]; then echo torn log; {then}; fi; {WRITE}; sync {{{{ folder }}}}/wal/log; {SERVE}"
        );
        let file = experiment(
            &sandbox,
            &script,
            &format!("ready_timeout = \"8s\"\n{}", fault(kind)),
        );
        let done = sandbox.tally(&["run", &file]).expect_of_run(1);
        assert_says(&done, "`service` did not come back after `hit`");
        assert_says(&done, "torn log");
        assert_eq!(kept_log(&sandbox).as_deref(), Some("entry\n"), "{kind}");
    }
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_program_that_stays_unresponsive_after_a_pause_fails() {
    if !installed(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    sandbox.write(
        "server.py",
        "import http.server as h, signal, sys, time\n\
         server = h.ThreadingHTTPServer(('127.0.0.1', int(sys.argv[1])), h.SimpleHTTPRequestHandler)\n\
         signal.signal(signal.SIGCONT, lambda *_: time.sleep(1000))\n\
         server.serve_forever()\n",
    );
    let more = format!("ready_timeout = \"8s\"\ntimeout = \"1s\"\n{}", fault("pause"));
    let file = experiment(&sandbox, "exec python3 server.py {{ port }}", &more);
    let done = sandbox.tally(&["run", &file]).expect_of_run(1);
    assert_says(&done, "did not come back after `hit`");
}

#[test]
fn data_is_kept_unless_the_trial_passes() {
    if !installed(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let file = experiment(&sandbox, &format!("{WRITE}; {SERVE}"), "");
    let done = sandbox.tally(&["run", &file]).expect_of_run(0);
    assert_eq!(sandbox.path("runs/own/latest/data-0001").exists(), done.code != 0);

    let done = sandbox
        .tally(&["run", &file, "--keep-data", "--json"])
        .expect_of_run(0);
    let report = &done.json()["experiments"][0]["report"];
    let directory = report["data"][0].as_str().unwrap();
    assert!(sandbox.path(directory).join("wal/log").is_file());
    for document in ["summary.txt", "report.html"] {
        let text = std::fs::read_to_string(sandbox.path("runs/own/latest").join(document)).unwrap();
        assert!(text.replace("&#x2f;", "/").contains(directory), "{document}");
    }
    // The data is no part of the record, so inspecting it changes nothing.
    sandbox.write("runs/own/latest/data-0001/service/lock", "");
    let done = sandbox.tally(&["report", "latest"]);
    assert!(!format!("{}{}", done.out, done.err).contains("were changed"));

    let file = experiment(&sandbox, &format!("{WRITE}; exit 3; {SERVE}"), "");
    assert_says(&sandbox.tally(&["run", &file]).expect(6), "data-0001/service");
    assert!(kept_log(&sandbox).is_some());
}

#[test]
fn a_read_only_directory_does_not_spoil_a_pass() {
    let around = tempfile::tempdir().unwrap();
    let data = around.path().join("data-0001");
    // Root may remove anything, so the thread that removes it acts as another user.
    std::fs::set_permissions(around.path(), std::fs::Permissions::from_mode(0o777)).unwrap();
    let remove = move || {
        if geteuid().is_root() {
            rustix::thread::set_thread_uid(rustix::process::Uid::from_raw(65_534)).unwrap();
        }
        std::fs::create_dir_all(data.join("store/sealed/inner")).unwrap();
        for (directory, mode) in [("store/sealed", 0o000), ("store", 0o555)] {
            std::fs::set_permissions(data.join(directory), std::fs::Permissions::from_mode(mode)).unwrap();
        }
        tally_history::remove_data(&data).unwrap();
        assert!(!data.exists());
    };
    std::thread::spawn(remove).join().unwrap();
}

/// Run folders are private, but a server that drops root must still reach its data, also in a comparison.
#[test]
fn a_program_that_switches_user_reaches_its_data_but_not_the_record() {
    if !geteuid().is_root() {
        return skip("only root can act as another user");
    }
    if !installed(&["python3", "setpriv"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    std::fs::set_permissions(sandbox.path(""), std::fs::Permissions::from_mode(0o755)).unwrap();
    let nobody = "setpriv --reuid 65534 --regid 65534 --clear-groups";
    let script = format!(
        "set -e; chown 65534 {{{{ folder }}}}; {nobody} touch {{{{ folder }}}}/mine; \
         for file in experiment.toml trials/0001/logs/service.log; do {nobody} cat {{{{ folder }}}}/../../$file && exit 1; done; {SERVE}"
    );
    let arms = "[compare.arms]\na.target.timeout = \"8s\"\nb.target.timeout = \"9s\"\n";
    let file = experiment(&sandbox, &script, arms);
    sandbox
        .tally(&["run", &file, "--no-compare", "--trials", "1"])
        .expect_of_run(0);
    sandbox.tally(&["run", &file, "--trials", "1"]).expect_of_run(0);
    for folder in ["runs/own/latest", "runs/comparisons/latest"] {
        let mut enter = Command::new("test");
        let entered = enter
            .arg("-x")
            .arg(sandbox.path(folder))
            .uid(65_534)
            .gid(65_534)
            .status();
        assert!(
            sandbox.path(folder).is_dir() && !entered.unwrap().success(),
            "{folder}"
        );
    }
}

#[test]
fn a_server_without_reuseaddr_starts() {
    if !installed(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let server = "import http.server as h, socketserver as s; \
                  s.ThreadingTCPServer((\"127.0.0.1\", {{ port }}), h.SimpleHTTPRequestHandler).serve_forever()";
    let script = format!("exec python3 -c '{server}' ");
    sandbox
        .tally(&["run", &experiment(&sandbox, &script, "")])
        .expect_of_run(0);
    // Its own closed connections block its restart.
    let done = sandbox.tally(&["run", &experiment(&sandbox, &script, &fault("kill"))]);
    assert_says(&done.expect_of_run(1), "must set SO_REUSEADDR");
}

#[test]
fn a_server_whose_main_thread_has_exited_is_killed_and_stopped() {
    if !installed(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    for kind in ["kill", "pause"] {
        let sandbox = Sandbox::new();
        sandbox.write(
            "server.py",
            "import ctypes, http.server as h, os, sys, threading\n\
             print(os.getpid(), file=open('pids', 'a'), flush=True)\n\
             server = h.ThreadingHTTPServer(('127.0.0.1', int(sys.argv[1])), h.SimpleHTTPRequestHandler)\n\
             threading.Thread(target=server.serve_forever).start()\n\
             ctypes.CDLL(None).pthread_exit(None)\n",
        );
        let file = experiment(&sandbox, "exec python3 server.py {{ port }}", &fault(kind));
        sandbox.tally(&["run", &file]).expect_of_run(0);
        let faults =
            std::fs::read_to_string(sandbox.path("runs/own/latest/trials/0001/faults.jsonl")).unwrap();
        assert!(!faults.contains("\"0 process"), "{faults}");
        for id in std::fs::read_to_string(sandbox.path("pids")).unwrap().lines() {
            assert!(!std::path::Path::new("/proc").join(id).exists(), "{id} is left");
        }
    }
}

#[test]
fn down_ends_the_processes_of_a_dead_run_and_no_others() {
    use std::os::unix::process::ExitStatusExt as _;

    let sleep = |variable| {
        // No process has this id: it is above the kernel's limit.
        let mut command = Command::new("sleep");
        command.arg("120").env(variable, "4194305").spawn().unwrap()
    };
    let (mut leftover, mut bystander) = (sleep("TALLY_KEEPER"), sleep("OTHER"));
    Sandbox::new().tally(&["down"]).expect(0);

    assert_eq!(leftover.wait().unwrap().signal(), Some(9));
    assert!(bystander.try_wait().unwrap().is_none());
    bystander.kill().unwrap();
    bystander.wait().unwrap();
}

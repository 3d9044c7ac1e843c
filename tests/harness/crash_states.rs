//! Crash states, triggers and `tally hunt`, on a store whose defect is chosen by an argument.

use rustix::process::Signal;
use seccompiler::{BpfProgram, SeccompAction, SeccompFilter, apply_filter};
use serde_json::Value;

use super::disk::can_run;
use super::program::{Done, Sandbox, send, service_turn, skip};

/// Appends records of 1 KiB to a log, and rewrites the log at every start.
const STORE: &str = r#"
import ctypes, http.server, os, sys
port, folder, defect = sys.argv[1:]
os.chdir(folder)
old = open("log", "rb").read() if os.path.exists("log") else b"header".ljust(1024)
assert defect != "never-starts" and (defect != "trusts-its-log" or len(old) % 1024 == 0)
is_broken = defect == "refuses" or defect == "gives-up" and len(old) % 1024 > 0
old = old[: len(old) // 1024 * 1024]
keys = set(old.decode().split())
log = open("log" if defect == "rewrites-in-place" else "new", "wb", buffering=0)
log.write(old)
os.fsync(log)
os.rename(log.name, "log")
if defect != "no-directory-sync":
    os.fsync(os.open(".", os.O_RDONLY))

class Handler(http.server.BaseHTTPRequestHandler):
    def do_PUT(self):
        if is_broken:
            return self.do_GET()
        log.write(self.path.encode().ljust(1024))
        if defect == "syncs-file-system":
            ctypes.CDLL(None).syncfs(log.fileno())
        elif defect == "syncs-another-file-system":
            ctypes.CDLL(None).syncfs(os.open("/proc", os.O_RDONLY))
        else:
            os.fsync(log)
        keys.add(self.path)
        self.do_GET()
    def do_GET(self):
        self.send_response(503 if is_broken and self.path != "/" else 200 if self.path in keys | {"/"} else 404)
        self.send_header("x-key", self.path[1:])
        self.send_header("content-length", "0")
        self.end_headers()

http.server.HTTPServer.request_queue_size = 256
http.server.HTTPServer(("127.0.0.1", int(port)), Handler).serve_forever()
"#;

fn experiment(sandbox: &Sandbox, defect: &str, keys: &str) -> String {
    sandbox.write("store.py", STORE);
    let at = if keys.contains("at =") { "" } else { "at = '1s'" };
    // A trigger needs a write after it is armed, which a busy machine can delay by seconds.
    let needs_write = keys.contains("on = 'write'") && !keys.contains("during");
    let measure = if needs_write || keys.contains("[[fault]]") {
        "8s"
    } else {
        "2s"
    };
    let text = format!(
        "version = 1\nname = 'store'\nseed = 2\nphases.measure = '{measure}'\n\
         target.command = ['python3', 'store.py', '{{{{ port }}}}', '{{{{ folder }}}}', '{defect}']\n\
         [[load]]\nname = 'put'\npattern = 'constant'\nrate = '15/s'\nrequest = 'PUT /{{{{ id }}}}'\n\
         [[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GET /{{{{ id }}}}'\nthat = 'header(\"x-key\") == id'\nwithin = '100ms'\n\
         [[fault]]\nname = 'blackout'\nkind = 'power-loss'\nfor = '10ms'\n{at}\n{}\n",
        keys.replace("; ", "\n")
    );
    sandbox.write("store.toml", &text)
}

fn run(sandbox: &Sandbox, defect: &str, keys: &str) -> Done {
    sandbox.tally(&["run", "-v", "--json", &experiment(sandbox, defect, keys)])
}

pub(crate) fn first_fault(done: &Done) -> Value {
    done.json()["experiments"][0]["report"]["trials"][0]["faults"][0].clone()
}

/// The store with `defect` ends with `code` and this damage to its log, and the correct store passes.
fn catches(defect: &str, keys: &str, code: i32, damage: &str) {
    if !can_run(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let result = run(&Sandbox::new(), defect, keys).expect(code).json();
    let faults = result["experiments"][0]["report"]["trials"][0]["faults"].as_array();
    let files = &faults.unwrap().last().unwrap()["files"];
    let is_named = |file: &Value| file["path"] == "log" && file["detail"].as_str().unwrap().contains(damage);
    assert!(files.as_array().unwrap().iter().any(is_named), "{files}");
    run(&Sandbox::new(), "none", keys).expect_of_run(0);
}

#[test]
fn a_torn_write_stops_a_store_that_trusts_its_log() {
    catches(
        "trusts-its-log",
        "state = 'torn'; on = 'write'; nth = 2",
        1,
        "torn after 512 of 1024 bytes",
    );
}

/// The first start is on disk before the load, so a kill makes the store start again. With the seed of these tests, the rename is among the operations that are undone.
#[test]
#[ignore = "long: run with --ignored"]
fn a_missing_directory_sync_loses_writes() {
    let keys = "names = 'any'; at = '2500ms'; [[fault]]; name = 'restart'; kind = 'kill'; at = '100ms'; for = '10ms'";
    catches("no-directory-sync", keys, 4, "its rename from new");
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_power_loss_during_recovery_finds_a_rewrite_in_place() {
    catches(
        "rewrites-in-place",
        "state = 'torn'; on = 'write'; during = 'recovery'",
        4,
        "was torn",
    );
}

#[test]
fn a_store_can_rely_on_syncfs_of_its_own_file_system() {
    if !can_run(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    run(&Sandbox::new(), "syncs-another-file-system", "").expect(4);
    run(&Sandbox::new(), "syncs-file-system", "").expect_of_run(0);
}

#[test]
#[ignore = "long: run with --ignored"]
fn where_syncfs_cannot_be_seen_a_loss_is_inconclusive_and_a_pass_stands() {
    const SECCOMP: i64 = if cfg!(target_arch = "x86_64") { 317 } else { 277 };
    const ENOSYS: u32 = 38;
    if !can_run(&["python3"]) {
        return;
    }
    if !rustix::process::geteuid().is_root() {
        return skip("only root can both filter its calls and mount");
    }
    let _turn = service_turn();
    // A filter belongs to a thread and to everything that it starts.
    let without_seccomp = std::thread::spawn(|| {
        let calls = [(SECCOMP, Vec::new())].into();
        let architecture = std::env::consts::ARCH.try_into().unwrap();
        let filter = SeccompFilter::new(
            calls,
            SeccompAction::Allow,
            SeccompAction::Errno(ENOSYS),
            architecture,
        );
        let filter: BpfProgram = filter.unwrap().try_into().unwrap();
        apply_filter(&filter).unwrap();

        let sandbox = Sandbox::new();
        let result = run(
            &sandbox,
            "syncs-file-system",
            "at = '1s'; [[expect]]; that = 'lost == 0'",
        )
        .expect(3)
        .json();
        let sentence = result["experiments"][0]["report"]["sentence"].to_string();
        for text in [sentence, sandbox.tally(&["check", "latest"]).expect(3).out] {
            assert!(text.contains("may have called sync or syncfs"), "{text}");
        }
        run(&Sandbox::new(), "none", "").expect_of_run(0);
    });
    without_seccomp.join().unwrap();
}

#[test]
fn a_program_that_never_starts_is_not_blamed_on_a_power_loss_at_startup() {
    if !can_run(&["python3"]) {
        return;
    }
    let (_turn, keys) = (
        service_turn(),
        "state = 'torn'; on = 'write'; during = 'startup'; at = '0s'",
    );
    run(&Sandbox::new(), "never-starts", keys).expect(6);
    let sandbox = Sandbox::new();
    assert_eq!(
        first_fault(&run(&sandbox, "none", keys).expect_of_run(0))["files"][0]["path"],
        "new"
    );
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_call_that_never_comes_is_inconclusive() {
    if !can_run(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    for during in ["'load'", "'recovery'", "'startup'; at = '0s'"] {
        let keys = format!("on = 'sync'; file = 'nothing'; within = '200ms'; during = {during}");
        let problem = first_fault(&run(&Sandbox::new(), "none", &keys).expect(3))["problem"].to_string();
        assert!(problem.ends_with("it made 0 such call(s)\""), "{problem}");
    }
}

#[test]
fn a_trigger_that_cannot_work_is_refused() {
    let sandbox = Sandbox::new();
    for (keys, help) in [
        ("nth = 2", "add the call"),
        ("on = 'write'; tear = 2", "`torn` or `reordered`"),
        ("successor_within = '1s'", "`role`"),
        ("lost_names = 2", "all names are kept"),
        ("on = 'write'; short = true", "does not belong"),
        ("on = 'write'; file = './../db'", "write a name such as"),
        ("on = 'write'; file = '/data/db'", "write a name such as"),
        ("on = 'write'; during = 'startup'", "before the measure phase"),
        (
            "on = 'write'; during = 'startup'; at = '0s'; every = '1s'",
            "happens once",
        ),
    ] {
        let done = run(&sandbox, "none", keys).expect(2);
        assert!(done.out.contains(help), "{}", done.out);
    }
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_hunt_finds_a_crash_state_that_the_file_does_not_name_and_writes_an_experiment() {
    if !can_run(&["python3"]) {
        return;
    }
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    let file = experiment(
        &sandbox,
        "rewrites-in-place",
        "on = 'write'; nth = 1; during = 'recovery'",
    );
    let taken = sandbox.write("store-shrunk.toml", "mine");
    let result = sandbox
        .tally(&["hunt", "--json", "--shrink-for", "0s", &file])
        .expect(4)
        .json();
    let found = &result["found"];
    assert!(result["coverage"]["runs"].as_u64() > Some(1), "{result}");
    assert!(
        found["kind"] == "lost" && found["runs"] == 10 && found["reproduced"] != 0,
        "{found}"
    );
    sandbox
        .tally(&["validate", found["file"].as_str().unwrap()])
        .expect(0);
    let (_, name) = found["directory"]
        .as_str()
        .unwrap()
        .split_once("_hunts/")
        .unwrap();
    sandbox.tally(&["check", name]).expect(4);
    assert_eq!(std::fs::read_to_string(sandbox.path(&taken)).unwrap(), "mine");
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_hunt_that_finds_nothing_says_what_it_covered() {
    if !can_run(&["python3"]) {
        return;
    }
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    let hunt = |keys| {
        sandbox.tally(&[
            "hunt",
            "--for",
            "0s",
            "--seed",
            "7",
            &experiment(&sandbox, "none", keys),
        ])
    };
    let done = hunt("state = 'torn'").expect(0);
    for part in [
        "does not show that there is none",
        "power-loss: 1",
        "torn: 1",
        "--seed 8",
    ] {
        assert!(done.out.contains(part), "{}", done.out);
    }
    let done = hunt("on = 'sync'; file = 'nothing'; within = '10ms'").expect(3);
    let kept = done.out.split_once("; see ").unwrap().1.lines().next().unwrap();
    assert!(sandbox.path(kept).join("report.html").exists(), "{kept}");
}

#[test]
fn a_hunt_does_not_pass_if_one_of_its_faults_never_took_effect() {
    if !can_run(&["python3"]) {
        return;
    }
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    let file = experiment(&sandbox, "none", "state = 'torn'");
    let text = std::fs::read_to_string(sandbox.path(&file)).unwrap();
    let broken = "name = 'broken'\nkind = 'command'\nat = '0s'\nfor = '100ms'\ndo = ['false']\nundo = ['true']\nproof = ['false']";
    sandbox.write(&file, &format!("{text}\n[[fault]]\n{broken}"));
    let done = sandbox.tally(&["hunt", "--for", "0s", &file]).expect(3);
    for part in [
        "power-loss: 1",
        "`broken` was not tested: ",
        "not confirmed; the last: `broken`: ",
    ] {
        assert!(done.out.contains(part), "{}", done.out);
    }
}

#[test]
fn a_hunt_says_why_it_kept_a_run() {
    if !can_run(&["python3"]) {
        return;
    }
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    let file = experiment(&sandbox, "refuses", "state = 'synced'");
    // A hunt takes over the file's limit on errors. Under the default, they would be a finding.
    let text = std::fs::read_to_string(sandbox.path(&file)).unwrap();
    sandbox.write(&file, &(text + "\n[[expect]]\nthat = 'success_rate >= 0%'\n"));
    let done = sandbox.tally(&["hunt", "--for", "0s", &file]).expect(3);
    let mut lines = done.out.split_once("kept: ").unwrap().1.lines();
    assert!(sandbox.path(lines.next().unwrap()).exists(), "{}", done.out);
    assert_eq!(lines.next(), Some("  no request succeeded"), "{}", done.out);
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_hunt_keeps_a_store_that_is_up_but_refuses_everything() {
    if !can_run(&["python3"]) {
        return;
    }
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    let file = experiment(&sandbox, "gives-up", "state = 'torn'; on = 'write'");
    let text = std::fs::read_to_string(sandbox.path(&file)).unwrap();
    sandbox.write(
        &file,
        &text.replace("seed = 2", "seed = 2\nphases.drain = '200ms'"),
    );
    let mut job = sandbox.start(&["hunt", "--json", "--for", "0s", &file]);
    job.says(": outage");
    // Shrinking has its own test.
    send(job.process(), Signal::INT);
    let found = &job.wait().json()["found"];
    assert_eq!(found["kind"], "outage");
    assert!(
        sandbox
            .path(found["first_run"].as_str().unwrap())
            .join("data-0001/service/log")
            .exists()
    );
}

#[test]
fn a_driver_is_struck_during_its_start() {
    if !can_run(&["python3"]) {
        return;
    }
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    sandbox.tally(&["init", "new", "--template", "driver"]).expect(0);
    let text = std::fs::read_to_string(sandbox.path("new/driver.toml")).unwrap();
    let (head, _) = text.split_once("[[fault]]").unwrap();
    let fault =
        "name = 'early'\nkind = 'power-loss'\nat = '0s'\nfor = '100ms'\non = 'sync'\nduring = 'startup'";
    let file = sandbox.write("new/driver.toml", &format!("{head}[[fault]]\n{fault}"));
    let done = sandbox
        .tally(&["run", &file, "--set", "phases.measure=2s"])
        .expect_of_run(0);
    assert!(done.out.contains(" injected early"), "{}", done.out);
}

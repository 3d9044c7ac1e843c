//! Tests real services, and the example of the manual: they are started, killed, and their acknowledged writes are read back.

use std::path::Path;

use rustix::process::Signal;

use super::mock_server::{MockServer, response};
use super::program::{Done, Sandbox, send, service_turn, until};

fn root() -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

pub(crate) use super::program::installed as are_there;

/// Runs an experiment from `examples/`.
pub(crate) fn run(sandbox: &Sandbox, name: &str, environment: &[(&str, &Path)]) -> Done {
    let file = root().join("examples").join(format!("{name}.toml"));
    let file = file.display().to_string();
    sandbox
        .start_with(&["run", "-v", "--progress", "plain", &file], environment)
        .wait()
}

/// The fenced blocks of a language on a page.
pub(crate) fn blocks(page: &str, language: &str) -> Vec<String> {
    let text = std::fs::read_to_string(root().join("docs").join(page)).unwrap();
    let start = format!("```{language}\n");
    let bodies = text.split(&start).skip(1);
    let bodies = bodies.filter_map(|rest| rest.split("```").next());
    bodies.map(str::to_owned).collect()
}

/// The two blocks of the manual work when copied, and show which orders are lost and why.
#[test]
fn the_lost_writes_of_the_page_are_found() {
    if !are_there(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    sandbox.write("orders.py", &blocks("guides/getting-started.md", "python")[0]);
    let file = sandbox.write("orders.toml", &blocks("guides/getting-started.md", "toml")[0]);
    let done = sandbox.tally(&["run", "-v", &file]).expect(4);
    assert!(done.out.contains("before `crash`"), "{}", done.out);
    let reported = done
        .err
        .lines()
        .find(|line| line.ends_with("trial 1 of 1: UNSAFE"));
    assert!(
        reported.is_some_and(|line| line.starts_with(" \u{2717}")),
        "{}",
        done.err
    );
    let again = sandbox.tally(&["check", "latest"]).expect(4);
    assert!(again.out.contains("lost: request "), "{}", again.out);
    sandbox.tally(&["report", "latest"]).expect(0);
}

/// etcd loses nothing that it acknowledged, although it is killed repeatedly.
#[test]
#[ignore = "long: run with --ignored"]
fn etcd_keeps_what_it_acknowledged() {
    if !are_there(&["etcd"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let done = run(&sandbox, "etcd/kill", &[]).expect_of_run(0);
    assert!(done.out.contains(" 0 lost"), "{}", done.out);
}

/// Ids that a service returns are captured and read back; if it returns none, the report says that there is nothing to capture.
#[test]
fn captured_ids_are_read_back() {
    let links = |named: bool| {
        MockServer::on("127.0.0.1:0", move |request| {
            let line = request.lines().next().unwrap_or_default().to_owned();
            let number = request.rsplit('#').next().unwrap_or_default();
            match line.strip_prefix("GET /links/k%2F") {
                // The server has lost one of the links.
                Some(rest) if rest.starts_with("7~") => response("404 Not Found", "", b""),
                Some(rest) => {
                    let number = rest.split(' ').next().unwrap_or_default();
                    response("200 OK", "", format!("{{\"to\":\"#{number}\"}}").as_bytes())
                }
                None if named => response(
                    "201 Created",
                    "",
                    format!("{{\"code\":\"k/{number}\"}}").as_bytes(),
                ),
                None => response("201 Created", "", b"{}"),
            }
        })
    };
    let sandbox = Sandbox::new();
    let file = |address| {
        let text = format!(
            "version = 1\nname = \"links\"\nphases = {{ warmup = \"0s\", measure = \"1s\", drain = \"5s\" }}\n\
             [target]\nurl = \"http://{address}\"\n\
             [[load]]\nname = \"make\"\npattern = \"constant\"\nrate = \"20/s\"\n[[load.steps]]\neffect = \"write\"\nrequest = \"POST /links\"\n\
             body = \"#{{{{ n }}}}~{{{{ id }}}}\"\ncapture.code = \"json('$.code')\"\n\
             [[check]]\nname = \"kept\"\nwhen = \"after\"\nrequest = \"GET /links/{{{{ code }}}}\"\n\
             that = \"status == 200 && json('$.to') contains n\"\n"
        );
        sandbox.write("links.toml", &text)
    };
    let done = sandbox
        .tally(&["run", "-v", &file(links(true).address)])
        .expect(4);
    assert!(done.out.contains("Safety was violated: 1 lost"), "{}", done.out);
    let done = sandbox.tally(&["run", "-v", &file(links(false).address)]);
    assert!(done.out.contains("`code` cannot be captured"), "{}", done.out);
}

/// Redis loses its data without a file, and keeps it with one that is synced at once. The same experiment shows both.
#[test]
#[ignore = "long: run with --ignored"]
fn redis_keeps_writes_only_with_an_append_only_file() {
    if !are_there(&["redis-server"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let lossy = run(&sandbox, "redis/kill", &[("APPENDONLY", Path::new("no"))]).expect(4);
    assert!(lossy.out.contains("before `crash`"), "{}", lossy.out);
    redis_kept_all(run(&sandbox, "redis/kill", &[("APPENDONLY", Path::new("yes"))]));
}

pub(crate) fn redis_kept_all(done: Done) {
    assert!(done.out.contains("succeeded, 0 lost, 0 wrong"), "{}", done.out);
    done.expect_of_run(0);
}

/// The server and an experiment of the manual, with changes.
fn with_orders(sandbox: &Sandbox, experiment: &str, changes: &[(&str, &str)]) -> String {
    sandbox.write("orders.py", &blocks("guides/getting-started.md", "python")[0]);
    let pages = ["guides/getting-started.md", "guides/comparisons.md"];
    let mut all = pages.into_iter().flat_map(|page| blocks(page, "toml"));
    let named = format!("name = \"{experiment}\"");
    let text = all.find(|text| text.contains(&named)).unwrap();
    let text = changes.iter().fold(text, |text, (from, to)| {
        assert!(text.contains(from), "the page has no `{from}`");
        text.replace(from, to)
    });
    sandbox.write(&format!("{experiment}.toml"), &text)
}

/// A loss is found right after the fault, and ends a trial with `abort`.
#[test]
#[ignore = "long: run with --ignored"]
fn a_loss_is_seen_while_the_load_goes_on() {
    if !are_there(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let changes = [
        ("measure = \"10s\"", "measure = \"10m\""),
        ("that = \"lost == 0", "abort = true\nthat = \"lost == 0"),
    ];
    let file = with_orders(&sandbox, "orders", &changes);
    let done = sandbox
        .tally(&["run", "-v", &file, "--quiet", "--junit", "verdicts.xml"])
        .expect(4);
    assert!(done.out.starts_with("UNSAFE"), "{}", done.out);
    assert_eq!(done.out.lines().count(), 1, "{}", done.out);
    let verdicts = std::fs::read_to_string(sandbox.path("verdicts.xml")).unwrap();
    assert!(verdicts.contains("lost = "), "{verdicts}");
    sandbox.is_deserted();
}

/// The arms of the manual are interleaved and compared by the metrics of services.
#[test]
#[ignore = "long: run with --ignored"]
fn versions_of_a_service_are_compared() {
    if !are_there(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let changes = [("measure = \"4s\"", "measure = \"1s\"")];
    let file = with_orders(&sandbox, "versions", &changes);
    let done = sandbox
        .tally(&["run", "-v", &file, "--trials", "1"])
        .expect_of_run(0);
    for message in [
        "versions: old, new and again",
        "program.orders.environment.WORK  0.010  0.011  0.010",
    ] {
        assert!(done.out.contains(message), "{}", done.out);
    }
    assert_eq!(sandbox.directories("runs/comparisons/versions").len(), 1);
    // `repro.sh` repeats one trial, not the whole comparison.
    let again = sandbox.files("runs/comparisons/versions");
    let script = again.iter().find(|file| file.ends_with("repro.sh")).unwrap();
    let again = std::process::Command::new("sh")
        .arg(script)
        .arg("--quiet")
        .env_remove("TALLY_RUNS_DIR")
        .output()
        .unwrap();
    let (message, reported) = (
        String::from_utf8(again.stdout).unwrap(),
        String::from_utf8(again.stderr).unwrap(),
    );
    if again.status.code() == Some(3) && message.contains("the generator was late") {
        super::program::skip("the generator was late, so the verdict of repro.sh was not judged");
    } else {
        assert_eq!(again.status.code(), Some(0), "{message}{reported}");
    }
    assert_eq!(message.lines().count(), 1, "{message}");
}

/// All processes in the folder of a test: the harness, keepers, programs and their children.
fn inside(sandbox: &Sandbox) -> Vec<String> {
    let folder = sandbox.path("");
    let all = std::fs::read_dir("/proc").unwrap().flatten();
    let inside = all.filter(|process| {
        std::fs::read_link(process.path().join("cwd")).is_ok_and(|place| place.starts_with(&folder))
    });
    let command = |process: std::fs::DirEntry| std::fs::read_to_string(process.path().join("cmdline"));
    inside.filter_map(|process| command(process).ok()).collect()
}

/// A second Ctrl-C ends everything at once: also programs that ignore signals, their children and their data.
#[test]
fn no_process_of_a_service_is_left() {
    if !are_there(&["python3", "sleep"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let stubborn = "\"sh\", \"-c\", \"trap '' TERM; sleep 1000 & python3 orders.py $0 $1\"";
    let changes = [
        ("measure = \"10s\"", "measure = \"10m\""),
        ("\"python3\", \"orders.py\"", stubborn),
    ];
    let file = with_orders(&sandbox, "orders", &changes);
    let mut job = sandbox.start(&["run", "-v", &file]);
    job.says("load ");
    assert!(inside(&sandbox).len() >= 5, "{:?}", inside(&sandbox));
    // Signals in quick succession can merge into one.
    until("its end", || {
        send(job.process(), Signal::INT);
        job.has_ended().then_some(())
    });
    let done = job.wait();
    assert_eq!(done.code, 130, "{}", done.err);
    until("the end of every program", || {
        inside(&sandbox).is_empty().then_some(())
    });
    assert!(sandbox.path("runs/orders/latest/data-0001/orders").is_dir());
}

/// `tally load` gives a verdict: a pass, a failure, or a server that does not respond.
#[test]
fn tally_load_starts_and_loads_a_service() {
    if !are_there(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let port = tally_programs::reserve_port().unwrap();
    let url = format!("http://127.0.0.1:{port}/");
    let port = port.to_string();
    let load = |more: &[&str]| {
        let mut words = vec!["load", &url, "--rate", "50/s", "--for", "2s"];
        words.extend(more);
        words.extend(["--", "python3", "-m", "http.server", "--bind", "127.0.0.1", &port]);
        sandbox.tally(&words)
    };
    load(&[]).expect_of_run(0);
    let failed = load(&["--check", "status == 201"]).expect_of_run(1);
    assert!(
        failed.out.contains("the status is 200, not 201"),
        "{}",
        failed.out
    );
    let nobody = sandbox.tally(&["load", &url, "--for", "1s"]).expect(6);
    assert!(nobody.err.contains("tries"), "{}", nobody.err);
}

/// A body that is only a value is no JSON, so it gets no quotes.
#[test]
fn a_value_alone_is_sent_as_it_is() {
    let server = MockServer::on("127.0.0.1:0", |request| {
        response("200 OK", "", request.rsplit('\n').next().unwrap().as_bytes())
    });
    let text = r#"
version = 1
name = "echo"
phases = { warmup = "0s", measure = "1s" }
target = { url = "http://ADDRESS" }
load = [{ name = "a", pattern = "constant", rate = "5/s", request = "PUT /", body = "{{ id }}" }]
check = [{ name = "same", that = "body == id" }]
"#;
    let sandbox = Sandbox::new();
    let file = sandbox.write("echo.toml", &text.replace("ADDRESS", &server.address.to_string()));
    sandbox.tally(&["run", "-v", &file]).expect_of_run(0);
    assert!(!server.requests().concat().contains("json"));
}

/// Manifests and patches of all arms are read without a cluster.
#[test]
fn arms_of_a_workload_are_validated() {
    let sandbox = Sandbox::new();
    let head = format!("trials = 6\n{}", blocks("guides/kubernetes.md", "toml")[0]);
    sandbox.write("secret.yaml", "kind: Secret");
    for (arm, code, reported) in [
        ("manifest = 'none.yaml'", 2, "none.yaml"),
        ("manifest = 'secret.yaml'", 2, "`Secret`"),
        ("patch = 'spec: {maxReplicas: 9'", 2, "YAML"),
        ("patch = 'spec: {maxReplicas: 9}'", 0, ""),
    ] {
        let file = sandbox.write("arms.toml", &format!("{head}[compare.arms.other]\n{arm}\n"));
        let done = sandbox.tally(&["validate", &file]).expect(code);
        assert!(done.err.contains(reported), "{}", done.err);
    }
}

//! Runs that are too long to keep in memory, or to repeat after a crash.

use std::collections::BTreeSet;
use std::sync::Mutex;

use rustix::process::Signal;

use super::flow::says;
use super::mock_server::MockServer;
use super::program::{Sandbox, send, service_turn, until};
use super::scenarios::{parts, reply, run};

#[test]
#[ignore = "long: run with --ignored"]
fn losses_are_found_in_every_batch_and_among_archived_items() {
    for form in [
        "request = 'PUT /{{ n }}'",
        "steps = [{ request = 'PUT /{{ n }}', effect = 'write' }]",
    ] {
        let items = Mutex::new(BTreeSet::new());
        let server = MockServer::on("127.0.0.1:0", move |request| match parts(request) {
            ("PUT", path, _) => {
                items.lock().unwrap().insert(path.to_owned());
                reply(200, "")
            }
            (_, "/3" | "/4400", _) => reply(404, ""),
            (_, path, _) => reply(
                if items.lock().unwrap().contains(path) {
                    200
                } else {
                    404
                },
                "",
            ),
        });
        let check =
            "name = 'kept'\nwhen = 'after'\nwithin = '0s'\nrequest = '/{{ n }}'\nthat = 'status == 200'";
        let load = format!("users = 4\niterations = 4500\n{form}\n[[check]]\n{check}");

        let sandbox = Sandbox::new();
        run(&sandbox, &server, &load, &["--set", "phases.measure=5m"]).expect(4);
        let checked = sandbox.tally(&["check", "runs/case", "--json"]).json();
        let trial = &checked["runs"][0]["trials"][0];
        assert_eq!([&trial["reads"], &trial["lost"]["count"]], [4_500, 2], "{form}");
    }
}

#[test]
fn a_killed_run_is_reported_with_its_faults_and_never_passes() {
    let sandbox = Sandbox::new();
    let file = sandbox.write(
        "soak.toml",
        r#"version = 1
name = "soak"
phases.measure = "8h"
target.command = ["python3", "-m", "http.server", "--bind", "127.0.0.1", "{{ port }}"]
load = [{ name = "l", rate = "20/s", request = "/" }]
fault = [{ name = "freeze", kind = "pause", at = "2s", for = "300ms" }]"#,
    );

    let _turn = service_turn();
    let job = sandbox.start(&["run", &file]);
    for name in ["ended-faults.jsonl", "history.jsonl.zst"] {
        let path = sandbox.path("runs/latest/trials/0001").join(name);
        until(name, || {
            std::fs::metadata(&path).ok().filter(|file| file.len() > 0)
        });
    }
    send(job.process(), Signal::KILL);
    job.wait();

    assert!(
        std::fs::metadata(sandbox.path("runs/latest/plan.json"))
            .unwrap()
            .len()
            < 10_000
    );
    says(
        &sandbox.tally(&["check"]).expect(3),
        "planned request(s) have no line",
    );
    let reported = sandbox.tally(&["report"]).expect(0);
    for text in ["INCONCLUSIVE", "Tally was killed"] {
        says(&reported, text);
    }
    let page = std::fs::read_to_string(sandbox.path("runs/latest/report.html")).unwrap();
    assert!(page.contains("freeze"));
    assert!(!reported.out.contains("edited"), "{}", reported.out);
}

//! Tests a platform from start to end: up, status, calc, run, down; and what a run leaves.

use rustix::process::{Signal, getpid, set_child_subreaper};
use serde_json::Value;

use super::SMALL;
use super::program::{Sandbox, send, turn, until};

/// Makes this process adopt orphans instead of process 1, as a user's service manager does.
fn adopt_orphans() {
    set_child_subreaper(Some(getpid())).unwrap();
}

/// `calc` without a platform starts one, and removes it.
#[test]
fn calc_answers_with_certificates_and_leaves_nothing() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let done = sandbox.tally(&["calc", "((3+5)*(4/2))", "--trace"]).expect(0);
    let lines: Vec<&str> = done.out.lines().collect();
    assert_eq!(lines[0], "16");
    assert_eq!(lines.len(), 4, "{}", done.out);
    for line in &lines[1..] {
        assert!(line.contains("certified by replicas "), "{line}");
    }
    sandbox.is_deserted();
    assert!(sandbox.files("temporary").is_empty() && sandbox.files("state").is_empty());
}

#[test]
fn calc_takes_the_reports_form_and_outlasts_a_restart_of_the_control_plane() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let slow = "version = 1\nname = 'slow'\nphases.measure = '1s'\n\
                load = [{ name = 'a', rate = '1/s', expr = { kind = 'flat' } }]\n\
                platform = { protocol = 'none', work = { kind = 'delay', mean = '1s', dist = 'fixed' } }";
    sandbox
        .tally(&["up", &sandbox.write("slow.toml", slow)])
        .expect(0);

    let calc = sandbox.start(&["calc", "--wait", "60", "\"sum\": (20 + 22)"]);
    let control_plane = until("the request to be accepted", || {
        let status = sandbox.tally(&["status", "--json"]).json();
        status["control_plane"]["process"]
            .as_u64()
            .filter(|_| status["platform"]["accepted"] == 1)
    });
    send(control_plane as u32, Signal::KILL);

    assert_eq!(calc.wait().expect(0).out, "42\n");
    sandbox.tally(&["down"]).expect(0);
}

/// A platform that does not start in time is a failed set-up, and `down` removes what is left.
#[test]
fn a_platform_that_starts_too_slowly_exits_with_6() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    sandbox.tally(&["up", "--wait", "0"]).expect(6);
    sandbox.tally(&["down", "--delete-data"]).expect(0);
    sandbox.is_deserted();
    assert!(sandbox.files("state").is_empty());
}

/// `down` looks only at processes that use its own folder, and without a state file removes nothing that they still use.
#[test]
fn down_stops_only_its_own_platform() {
    let _turn = turn();
    adopt_orphans();
    let (sandbox, other) = (Sandbox::new(), Sandbox::new());
    sandbox.tally(&["up", "--protocol", "none"]).expect(0);
    other.tally(&["up", "--wait", "0"]).expect(6);
    other.tally(&["down", "--delete-data"]).expect(0);
    assert!(other.files("state").is_empty(), "{:?}", other.files("state"));

    let mut files = sandbox.files("state").into_iter();
    let file = files.find(|path| path.ends_with("platform.json")).unwrap();
    let known = std::fs::read(&file).unwrap();
    std::fs::remove_file(&file).unwrap();
    let refused = sandbox.tally(&["down", "--delete-data"]).expect(7);
    assert!(refused.err.contains("may still use"), "{}", refused.err);
    std::fs::write(&file, known).unwrap();
    assert_eq!(sandbox.tally(&["calc", "1+2"]).expect(0).out, "3\n");
    sandbox.tally(&["down"]).expect(0);
    sandbox.is_deserted();
}

/// Every command finds the platform of `up`, `run --attach` uses it, and `down` removes it completely.
#[test]
fn a_platform_lives_from_up_to_down() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let small = sandbox.write("small.toml", SMALL);
    let up = sandbox
        .tally(&["up", "--protocol", "none", "--json"])
        .expect(0)
        .json();
    assert!(up["http"].is_string(), "{up}");
    let first = sandbox.members();
    assert_eq!(
        first.len(),
        3,
        "supervisor, control plane and the worker of a shared pool: {first:?}"
    );
    // After a stall of the machine tasks wait, and the autoscaler may add a worker and retire another.
    let is_left_alone = || {
        let now = sandbox.members();
        let mut roles = first.iter().filter(|member| member.name != "members");
        now.len() >= 3 && roles.all(|role| now.contains(role))
    };

    let status = sandbox.tally(&["status", "--json"]).expect(0).json();
    assert_eq!(
        (&status["running"], &status["http"]),
        (&Value::Bool(true), &up["http"])
    );
    assert!(sandbox.tally(&["status"]).expect(0).out.contains("control plane"));
    sandbox.tally(&["up"]).expect(2);

    assert_eq!(sandbox.tally(&["calc", "((3+5)*(4/2))"]).expect(0).out, "16\n");
    let failed = sandbox.tally(&["calc", "1/(2-2)", "--json"]).expect(1).json();
    assert_eq!(failed["outcome"], "error:div_by_zero", "{failed}");
    assert_eq!(
        sandbox.tally(&["calc", "1/(2-2)"]).expect(1).out,
        "error:div_by_zero\n"
    );

    // Results would be recorded under the wrong settings, so each differing one is named before anything is sent.
    let other = sandbox.tally(&["run", &small, "--attach", "--set", "platform.task_timeout=3s"]);
    let reported = other.expect(2).err;
    for differs in [
        "scaler: kalman runs, the experiment asks for fixed-1",
        "task_timeout: 5s runs, the experiment asks for 3s",
        "leave out --attach",
    ] {
        assert!(reported.contains(differs), "`{differs}` is not in\n{reported}");
    }
    assert!(
        !std::fs::exists(sandbox.path("runs")).unwrap(),
        "what was refused is no run"
    );
    let stated = sandbox.tally(&["run", &small, "--attach", "--set", "platform.scaler=threshold"]);
    let reported = stated.expect(2).err;
    assert!(
        reported.contains("scaler: kalman runs, the experiment asks for threshold"),
        "{reported}"
    );
    let unstated = sandbox.write("small.toml", &SMALL.replace("scaler = \"fixed-1\"", ""));
    let run = sandbox
        .tally(&["run", &unstated, "--attach", "--json"])
        .expect_of_run(0);
    let experiment = &run.json()["experiments"][0];
    assert!(
        experiment["verdict"] == "PASS" || run.is_only_late(),
        "{experiment:#}"
    );
    let settings = std::fs::read_to_string(sandbox.path("runs/small/latest/resolved.json")).unwrap();
    let settings: Value = serde_json::from_str(&settings).unwrap();
    assert_eq!(
        settings["platform"]["pools"], "shared",
        "it is recorded as it ran"
    );
    assert_eq!(settings["platform"]["scaler"], "kalman");
    assert!(is_left_alone(), "by a run that attaches: {:?}", sandbox.members());

    assert!(
        sandbox
            .tally(&["down", "--dry-run"])
            .expect(0)
            .out
            .contains("would stop")
    );
    assert!(is_left_alone(), "by a dry run: {:?}", sandbox.members());
    let state = std::fs::read_to_string(sandbox.path("state/platform.json")).unwrap();
    assert!(
        sandbox
            .tally(&["down", "--delete-data"])
            .expect(0)
            .err
            .contains("deleted")
    );
    sandbox.is_deserted();
    assert!(sandbox.files("state").is_empty(), "{:?}", sandbox.files("state"));
    assert!(sandbox.tally(&["status"]).expect(0).out.contains("nothing runs"));
    assert!(sandbox.tally(&["down"]).expect(0).out.contains("nothing runs"));

    // A crash leaves the state file behind. The first advice then keeps the data.
    sandbox.write("state/platform.json", &state);
    let advice = sandbox.tally(&["status"]).err;
    let (first, _) = advice.split_once("`tally down --delete-data` deletes").unwrap();
    assert!(first.contains("`tally up`"), "{advice}");
    std::fs::remove_file(sandbox.path("state/platform.json")).unwrap();
}

#[test]
fn only_unstated_pool_settings_yield_to_the_running_platform() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    sandbox.tally(&["up", "--protocol", "none"]).expect(0);
    let with = |setting: &str| SMALL.replace("scaler = \"fixed-1\"", setting);
    for setting in ["pools = 'per-operation'", "slots = 1"] {
        let file = sandbox.write("stated.toml", &with(setting));
        let refusal = sandbox.tally(&["run", &file, "--attach"]).expect(2).err;
        assert!(refusal.contains("pools: shared runs"), "{refusal}");
    }

    // This drain covers `task_timeout`, but not the four times as long of a shared pool.
    let fault = "\n[[fault]]\nname = 'f'\nkind = 'pause'\nrole = 'worker'\nat = '100ms'\nfor = '500ms'\n";
    let file = sandbox.write("short.toml", &(with("").replace("60s", "5s") + fault));
    let notes = sandbox
        .tally(&["run", &file, "--attach", "--dry-run"])
        .expect(0)
        .err;
    assert!(notes.contains("drains for up to 20 s"), "{notes}");
    sandbox.tally(&["down"]).expect(0);
}

/// A platform without a state file is a leak: exit code 7, and the process is named.
#[test]
fn a_platform_that_nobody_owns_is_a_leak() {
    let _turn = turn();
    adopt_orphans();
    let sandbox = Sandbox::new();
    sandbox.tally(&["up", "--protocol", "none"]).expect(0);
    let supervisor = sandbox
        .members()
        .into_iter()
        .find(|member| member.name == "supervisor")
        .unwrap();
    let elsewhere = sandbox.path("temporary");
    let look_from_elsewhere = || {
        sandbox
            .start_with(
                &["status", "--leaks", "--json"],
                &[("TALLY_STATE_DIR", &elsewhere)],
            )
            .wait()
    };
    let (state, hidden) = (sandbox.path("state/platform.json"), sandbox.path("hidden.json"));
    std::fs::rename(&state, &hidden).unwrap();
    let done = look_from_elsewhere();
    std::fs::rename(&hidden, &state).unwrap();
    let done = done.expect(7);
    let named = done.json()["leaks"]
        .as_array()
        .unwrap()
        .iter()
        .any(|leak| leak["process"] == supervisor.process);
    assert!(named, "{}", done.out);
    let owned = look_from_elsewhere().json();
    let named = owned["leaks"]
        .as_array()
        .unwrap()
        .iter()
        .any(|leak| leak["process"] == supervisor.process);
    assert!(!named, "{owned}");
    sandbox.tally(&["down"]).expect(0);
}

/// `report` and `check` give the same bytes every time, and agree with the run itself.
#[test]
fn a_stored_run_gives_the_same_bytes_again() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let small = sandbox.write("small.toml", SMALL);
    let run = sandbox.tally(&["run", "-v", &small]).expect_of_run(0);
    sandbox.is_deserted();
    let text = std::fs::read_to_string(sandbox.path("runs/small/latest/summary.txt")).unwrap();
    assert!(run.out.contains(text.trim()), "{}\n{text}", run.out);

    let read = |name: &str| std::fs::read(sandbox.path(&format!("runs/small/latest/{name}"))).unwrap();
    let made = (read("report.html"), read("check.json"));
    let mut outputs = Vec::new();
    for _ in 0..2 {
        let report = sandbox.tally(&["report", "-v", "small/latest"]).expect(0).out;
        let check = sandbox.tally(&["check", "small/latest"]).expect(0).out;
        assert!(check.contains("lost 0"), "{check}");
        outputs.push((report, check, sandbox.tally(&["check", "--json"]).expect(0).out));
        assert!(
            made == (read("report.html"), read("check.json")),
            "the files differ from those of the run"
        );
    }
    assert_eq!(outputs[0], outputs[1]);
    let page = sandbox.path("page.html").display().to_string();
    sandbox
        .tally(&["report", "latest", "--out", &page, "--json"])
        .expect(0)
        .json();
    assert_eq!(std::fs::read(page).unwrap(), made.0);

    // Nothing can be created in /proc, not even by root.
    let unwritten = sandbox.tally(&["report", "latest", "--out", "/proc/page.html"]);
    assert!(!unwritten.expect(5).err.contains("runs are named"));
    // No file can replace a folder.
    let check_file = sandbox.path("runs/small/latest/check.json");
    std::fs::remove_file(&check_file).unwrap();
    std::fs::create_dir(&check_file).unwrap();
    let problem = sandbox.tally(&["check", "small/latest"]).expect(5).err;
    assert!(
        problem.contains("check.json") && !problem.contains("runs are named"),
        "{problem}"
    );
}

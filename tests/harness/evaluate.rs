//! `tally evaluate` in virtual time: its estimate, its files, and resuming.

use rustix::process::Signal;

use super::program::{Sandbox, send};

const ONE_TOPIC: [&str; 5] = ["evaluate", "--only", "dependent", "--trials", "2"];

/// How many trials are done, and how many there are.
fn progress(sandbox: &Sandbox, arguments: &[&str]) -> (u64, u64) {
    let plan = sandbox
        .tally(&[arguments, &["--dry-run", "--json"]].concat())
        .expect(0)
        .json();
    let count = |key: &str| plan["topics"][0][key].as_u64().unwrap();
    (count("done"), count("trials"))
}

#[test]
fn an_evaluation_says_how_long_it_takes_before_it_touches_a_cluster() {
    let sandbox = Sandbox::new();
    let dry_run = ["evaluate", "--target", "kind", "--dry-run"];
    let published = sandbox.tally(&dry_run).expect(0).out;
    let topics = published
        .lines()
        .filter_map(|line| Some(line.split_once(": ")?.0));
    assert_eq!(
        topics.collect::<Vec<_>>(),
        ["surge", "dependent", "quorum", "checked", "capacity", "functions"]
    );

    let plan = sandbox
        .tally(&[&dry_run[..], &["--only", "all"]].concat())
        .expect(0)
        .out;
    for part in [
        "functions: 24 of 24 trials to run (hpa-queue+per-function, kalman+shared, kpa+per-function, hpa-queue+shared)",
        "burst: 18 of 18 trials to run (hpa-queue+tuned, kalman, fixed-",
        "recovery: 12 of 12 trials to run (kubelet, direct)",
        "quorum: 18 of 18 trials to run (kubelet, pbft, pbft alone)",
        "checked: 18 of 18 trials to run (kubelet, direct, pbft+spare)",
        "dependent: 12 of 12 trials",
        "scaling: 20 of 20 trials",
        "cold: 12 of 12 trials",
        "This takes about ",
    ] {
        assert!(plan.contains(part), "{plan}");
    }
    assert!(!plan.contains("lost-node"), "{plan}");
    assert!(!sandbox.path("runs").exists());
}

#[test]
fn a_node_is_lost_only_on_kind_and_in_an_evaluation_of_its_own() {
    let sandbox = Sandbox::new();
    let plan = |target, only| sandbox.tally(&["evaluate", "--dry-run", "--target", target, "--only", only]);
    let out = plan("kind", "lost-node").expect(0).out;
    assert!(
        out.contains("lost-node: 12 of 12 trials to run (default-manifests, highly-available)"),
        "{out}"
    );
    for (target, only) in [
        ("sim", "lost-node"),
        ("kube", "lost-node"),
        ("kind", "lost-node,surge"),
    ] {
        let err = plan(target, only).expect(2).err;
        assert!(err.contains("--target kind --only lost-node`"), "{err}");
    }
}

/// All durations here are in virtual time.
#[test]
#[ignore = "long: run with --ignored"]
fn the_first_three_topics_record_scaling_reaction_critical_path_and_quorum_recovery() {
    let sandbox = Sandbox::new();
    sandbox
        .tally(&[
            "evaluate",
            "--only",
            "surge,dependent,quorum",
            "--trials",
            "1",
            "--out",
            "out",
        ])
        .expect(0);
    let read = |name: &str| std::fs::read_to_string(sandbox.path("out").join(name)).unwrap();
    let figures = ["surge.csv", "dependent.csv", "quorum.csv"].map(read).concat();
    let value = |metric: &str, arm: &str| -> f64 {
        let line = figures
            .lines()
            .find(|line| line.starts_with(&format!("{metric},{arm},")))
            .unwrap();
        line.rsplit(',').next().unwrap().parse().expect(line)
    };

    for arm in ["hpa+tuned", "kalman", "threshold", "hpa+cpu"] {
        // A pod takes at least 2 s to start.
        assert!(
            value("until_serving", arm) > value("until_ordered", arm) + 2e9,
            "{arm}"
        );
    }
    assert!(value("until_released", "threshold") > 0.0);
    // The longest chain has five operations of 30 ms, however it is computed.
    assert_eq!(
        ["whole", "split"].map(|arm| value("critical_path_p99", arm) as u64),
        [150_000_000; 2]
    );
    for window in ["worker_killed", "follower_killed", "leader_killed", "quorum_lost"] {
        let quorum = value(&format!("{window}.time_to_quorum"), "pbft");
        assert_eq!(quorum > 0.0, window != "follower_killed", "{window}");
        assert!(
            quorum <= value(&format!("{window}.time_to_redundancy"), "pbft"),
            "{window}"
        );
    }
    assert!(value("quorum_lost.time_to_redundancy", "plain pods") > 0.0);
    assert!(read("quorum.svg").contains("3 leader killed, 4 quorum lost"));
    assert!(value("worker_killed.outage", "pbft") * 4.0 < value("worker_killed.outage", "pbft alone"));
    for row in ["quorum lost: time to full", "PBFT alone, worker killed: longest"] {
        assert!(
            read("README.md").contains(&format!("| Quorum recovery, {row}")),
            "{row}"
        );
    }
}

/// All durations here are in virtual time.
#[test]
#[ignore = "long: run with --ignored"]
fn six_checked_pods_mask_a_hang_and_a_liar_for_a_third_of_the_capacity() {
    let sandbox = Sandbox::new();
    sandbox
        .tally(&[
            "evaluate",
            "--only",
            "checked,capacity",
            "--trials",
            "1",
            "--out",
            "out",
        ])
        .expect(0);
    let read = |name: &str| std::fs::read_to_string(sandbox.path("out").join(name)).unwrap();
    let values = |file: &str, metric: &str| {
        ["plain pods", "direct"].map(|arm| -> f64 {
            let (figures, start) = (read(file), format!("{metric},{arm},"));
            let line = figures.lines().find(|line| line.starts_with(&start)).unwrap();
            line.rsplit(',').next().unwrap().parse().unwrap()
        })
    };

    let [plain, checked] = values("checked.csv", "member_hangs.outage");
    assert!(checked * 1.5 < plain, "{checked} against {plain}");
    let [plain, checked] = values("checked.csv", "wrong");
    assert!(plain > 0.0 && checked == 0.0, "{checked} against {plain}");
    let [plain, checked] = values("capacity.csv", "pod_time_per_answer");
    assert!(
        (2.8..3.2).contains(&(checked / plain)),
        "{checked} against {plain}"
    );

    let markdown = read("README.md");
    let summary = markdown.split("\n## ").next().unwrap();
    assert_eq!(summary.matches("\n![").count(), 2, "{summary}");
    assert!(
        summary.contains("| Six checked pods, PBFT with a spare, three killed: "),
        "{summary}"
    );
    // At 400 px, its smallest text is still 10 px high.
    for picture in ["checked.svg", "checked-arms.svg"] {
        assert!(read(picture).contains("viewBox=\"-12 -10 476 "), "{picture}");
    }
}

/// Finished trials are never run again: not after an interruption, not for a second report, not when more are asked for.
#[test]
#[ignore = "long: run with --ignored"]
fn an_interrupted_evaluation_resumes() {
    let sandbox = Sandbox::new();
    let many = [
        "evaluate",
        "--only",
        "dependent",
        "--trials",
        "100",
        "--progress",
        "plain",
    ];
    let mut job = sandbox.start(&many);
    job.says("run 2 of 200");
    send(job.process(), Signal::INT);
    assert!(job.wait().expect(130).err.contains("The same command continues"));
    let (done, _) = progress(&sandbox, &many);
    assert!((1..200).contains(&done), "{done}");
    assert!(!sandbox.path("runs/evaluation-sim/README.md").exists());

    let trials = (done / 2 + 1).to_string();
    let rest = [&ONE_TOPIC[..4], &[&trials, "--progress", "plain"]].concat();
    let (_, all) = progress(&sandbox, &rest);
    let resumed = sandbox.tally(&rest).expect(0);
    assert_eq!(
        resumed.err.matches(": arm ").count() as u64,
        all - done,
        "{}",
        resumed.err
    );
    assert_eq!(progress(&sandbox, &rest), (all, all));

    let again = sandbox.tally(&[&rest[..], &["--out", "out"]].concat()).expect(0);
    assert!(!again.err.contains(": arm "), "{}", again.err);
    let read = |name: &str| std::fs::read_to_string(sandbox.path(name)).unwrap();
    let markdown = read("out/README.md");
    for part in [
        "simulated, not measured",
        "--target kind",
        "](dependent.svg)",
        "| Dependent expressions: p99 latency ",
        &format!(
            "{trials} trial{} of each arm. Nothing was lost",
            if trials == "1" { "" } else { "s" }
        ),
    ] {
        assert!(markdown.contains(part), "{part}: {markdown}");
    }
    assert!(read("out/dependent.svg").contains("(virtual time)"));
    assert!(read("runs/evaluation-sim/evaluation.html").contains("comparison.html\">"));
}

/// All durations here are in virtual time.
#[test]
#[ignore = "long: run with --ignored"]
fn recovery_is_evaluated_fault_by_fault_and_replaces_only_its_own_topic() {
    let sandbox = Sandbox::new();
    let evaluate = |topic| {
        sandbox
            .tally(&["evaluate", "--only", topic, "--trials", "1", "--json"])
            .expect(0)
            .json()
    };
    evaluate("dependent,recovery");
    let result = evaluate("recovery");
    let recovery = &result["topics"][0]["recoveries"][0];
    let medians = |metric: &serde_json::Value| [0, 1].map(|arm| metric["arms"][arm]["median"].as_f64());
    assert_eq!(
        medians(&recovery["pod_seconds"]).map(|cost| (cost.unwrap() / 48.0).round() as u32),
        [2, 3]
    );
    let windows = recovery["windows"].as_array().unwrap();
    assert_eq!(windows.len(), 4);
    for window in windows {
        let name = window["name"].as_str().unwrap();
        let [_, own] = medians(&window["time_to_redundancy"]);
        assert_eq!(own.is_some(), name != "no fault", "{name}");
        assert_eq!(window["wrong"][0] != 0, name == "member lies", "{name}");
        assert_eq!(window["wrong"][1], 0, "{name}");
        // No request waits for the task timeout of 500 ms.
        assert!(medians(&window["outage"])[1].unwrap() < 5e8, "{name}");
    }
    assert_eq!(result["topics"][0]["recoveries"][1]["arms"][1], "pbft");

    let figures = std::fs::read_to_string(sandbox.path("runs/evaluation-sim/recovery.csv")).unwrap();
    let lies = format!("\nwrong,plain pods,1,29500,{}\n", windows[3]["wrong"][0]);
    assert!(figures.contains(&lies), "{figures}");

    let markdown = std::fs::read_to_string(sandbox.path("runs/evaluation-sim/README.md")).unwrap();
    for part in [
        "| Dependent expressions: p99 latency",
        "Kept from an earlier report",
        "| Recovery, member killed: longest wait",
        "| platform.protocol ",
        "| CPU-seconds ",
        "| Recovery: wrong answers",
        "![Dependent expressions](dependent.svg)",
        "With expressions whose parts",
        "When a plain pod or a replica of the protocol direct was killed, the longest wait was ",
        "times the latencies of a burst on kind",
    ] {
        assert!(markdown.contains(part), "{part}: {markdown}");
    }

    // These metrics have the longest names, and their columns still line up.
    let again = sandbox.tally(&["evaluate", "--only", "recovery", "--trials", "1"]);
    let summary = again.expect(0).out;
    let verdicts: Vec<usize> = summary
        .lines()
        .filter_map(|line| line.find("cannot tell"))
        .collect();
    assert_eq!(verdicts, [verdicts[0]; 6], "{summary}");
}

#[test]
#[ignore = "long: run with --ignored"]
fn the_lies_of_the_baseline_do_not_make_an_interrupted_evaluation_unsafe() {
    let sandbox = Sandbox::new();
    let mut job = sandbox.start(&["evaluate", "--only", "recovery", "--progress", "plain"]);
    job.says("run 4 of 18");
    send(job.process(), Signal::TERM);
    let done = job.wait().expect(143);
    assert!(done.err.contains("UNSAFE"), "{}", done.err);
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_scaling_topic_lists_its_settings_plots_its_costs_and_stores_its_figures() {
    let sandbox = Sandbox::new();
    let arguments = ["evaluate", "--only", "scaling", "--trials", "1", "--out", "out"];
    sandbox.tally(&arguments).expect(0);
    let read = |name: &str| std::fs::read_to_string(sandbox.path("out").join(name)).unwrap();

    let markdown = read("README.md");
    for part in [
        "| platform.scaling.hpa.period ",
        "](scaling-cost.svg)",
        "fewer pod-seconds than threshold: ",
    ] {
        assert!(markdown.contains(part), "{part}: {markdown}");
    }
    assert_eq!(read("scaling-cost.svg").matches("<circle").count(), 3);

    let figures = read("scaling.csv");
    for metric in [
        "first_reaction",
        "pod_seconds",
        "cpu_seconds",
        "requested_cpu",
        "requested_memory",
        "final_pods",
    ] {
        let prefix = format!("{metric},threshold,1,19300,");
        let value = figures.lines().find_map(|line| line.strip_prefix(&prefix));
        assert!(value.unwrap().parse::<f64>().unwrap() > 0.0, "{figures}");
    }

    std::fs::write(sandbox.path("out/scaling.csv"), "mine").unwrap();
    sandbox.tally(&arguments).expect(2);
    assert_eq!(read("scaling.csv"), "mine");
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_topic_outside_the_summary_prints_its_result_when_run_alone() {
    let sandbox = Sandbox::new();
    let summary = sandbox
        .tally(&["evaluate", "--only", "idle", "--trials", "1"])
        .expect(0)
        .out;
    assert!(summary.contains("From zero, simulated: p99 latency"), "{summary}");

    sandbox.tally(&["evaluate", "--only", "cold"]).expect(2);
}

#[test]
fn a_simulation_does_not_replace_a_measured_report() {
    let sandbox = Sandbox::new();
    let measured = "# Tally's platform beside Kubernetes\n\nWritten by `tally evaluate --target kind`.\n";
    sandbox.write("README.md", measured);

    let refused = sandbox
        .tally(&["evaluate", "--only", "dependent", "--trials", "1", "--out", "."])
        .expect(2);
    assert!(refused.err.contains("another kind of target"), "{}", refused.err);
    assert_eq!(
        std::fs::read_to_string(sandbox.path("README.md")).unwrap(),
        measured
    );
}

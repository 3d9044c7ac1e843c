//! Synthetic functions: each has its own rate and service time, in virtual time and on processes.

use crate::program::{Sandbox, turn};

const RIGHT_ANSWERS: &str = r#"
[[expect]]
that = "lost == 0 && wrong == 0 && conflicting == 0"
when = "always"
"#;

/// An experiment with a function and its load for each pair of a service time in milliseconds and a rate.
fn experiment(platform: &str, functions: &[(u32, &str)]) -> String {
    let mut text = format!(
        "version = 1\nname = 'many'\nphases = {{ warmup = '0s', measure = '3s', drain = '2m' }}\n\
         [platform]\npools = 'shared'\n{platform}\n"
    );
    for (index, (millis, _)) in functions.iter().enumerate() {
        text += &format!("functions.f{index} = {{ mean = '{millis}ms', dist = 'fixed' }}\n");
    }
    for (index, (_, rate)) in functions.iter().enumerate() {
        text += &format!(
            "[[load]]\nname = 'f{index}'\nrate = '{rate}'\nexpr = [{{ text = 'f{index}({index})', answer = '{index}' }}]\n"
        );
    }
    text + RIGHT_ANSWERS
}

/// Simulates an experiment, which must pass with one more condition. Its times are virtual.
fn simulate(text: &str, condition: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    let file = sandbox.write(
        "many.toml",
        &format!("{text}[[expect]]\nthat = 'success_rate == 100% && {condition}'\n"),
    );
    sandbox.tally(&["sim", &file]).expect(0);
    sandbox
}

#[test]
fn a_hundred_functions_each_take_their_own_time() {
    let functions: Vec<_> = (1..=100).map(|number| (number * 10, "1/s")).collect();
    let text = experiment("protocol = 'none'\nscaler = 'fixed-7'", &functions);
    let sandbox = simulate(
        &text,
        "min(latency) < 30ms && p50(latency) > 490ms && p50(latency) < 540ms && max(latency) > 1s",
    );

    // The answers are checked: with other expected ones, the stored run is unsafe.
    sandbox.tally(&["check", "runs/many/latest"]).expect(0);
    let oracle = sandbox.path("runs/many/latest/trials/0001/calls.json");
    let stored = std::fs::read_to_string(&oracle).unwrap();
    std::fs::write(&oracle, stored.replace("\"77\"", "\"78\"")).unwrap();
    sandbox.tally(&["check", "runs/many/latest"]).expect(4);
}

/// One function is busy, and nine have one call each.
#[test]
fn each_function_can_have_a_layer_of_its_own() {
    let mut functions = vec![(10, "20/m"); 9];
    functions.push((150, "10/s"));
    let text = experiment("protocol = 'none'\nslots = 1", &functions).replace("'3s'", "'4s'");
    let per_function = text.replace("'shared'", "'per-function'");

    simulate(&text, "pod_seconds < 16");
    let sandbox = simulate(&per_function, "pod_seconds >= 40 && pod_seconds < 52");
    let events = std::fs::read_to_string(sandbox.path("runs/many/latest/trials/0001/events.jsonl")).unwrap();
    assert!(
        events.contains("\"fn9-2\"") && !events.contains("\"fn0-2\""),
        "only the busy function grows"
    );

    let from_zero = per_function.replace("slots = 1", "min = 0\nscaler = 'kpa'");
    simulate(&from_zero, "min(latency) < 160ms && max(latency) < 1s");
}

/// One slow call fills the first set. A brief call that was sent there too would wait for it.
#[test]
fn no_call_waits_at_a_full_set() {
    let text = experiment(
        "protocol = 'none'\nscaler = 'fixed-2'\nslots = 1",
        &[(5_000, "20/m"), (40, "10/s"), (40, "10/s")],
    );
    simulate(&text, "p98(latency) < 200ms && max(latency) > 5s");
}

#[test]
fn a_call_may_outlast_the_task_timeout_with_every_protocol() {
    for protocol in ["none", "direct", "vote", "collect", "pbft"] {
        let platform = format!("protocol = '{protocol}'\nscaler = 'fixed-1'\ntask_timeout = '1s'");
        simulate(
            &experiment(&platform, &[(6_000, "1/s")]),
            "min(latency) > 5900ms && max(latency) < 6100ms",
        );
    }
}

#[test]
#[ignore = "long: run with --ignored"]
fn synthetic_functions_run_on_processes_beside_modules() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let text =
        experiment("scaler = 'fixed-1'", &[(5, "5/s"), (20, "5/s")]).replace("f1(1)", "echo(f1(2)) - 1");
    let file = sandbox.write("many.toml", &text);
    sandbox.tally(&["run", &file]).expect_of_run(0);

    // `echo` and the subtraction have no layer at the start.
    let per_function = [
        "--set",
        "platform.pools=per-function",
        "--set",
        "platform.protocol=direct",
    ];
    sandbox
        .tally(&[&["run", &file], &per_function[..]].concat())
        .expect_of_run(0);
}

#[test]
#[ignore = "long: run with --ignored"]
fn mistakes_about_synthetic_functions_name_their_cause() {
    let one = experiment("", &[(5, "1/s")]);
    for (text, cause) in [
        (
            experiment("", &[(5, "1/s"); 251]).replace("'shared'", "'per-function'"),
            "1 to 250",
        ),
        (
            one.replace("mean = '5ms', ", ""),
            "`mean` is missing in `functions.f0`",
        ),
        (one.replace("'5ms'", "'0s'"), "`mean` cannot be 0"),
        (one.replace("dist =", "dits ="), "`dits`"),
        (one.replace("answer = '0'", "answer = '1'"), "gives 0"),
        (experiment("", &[(5, "1/s"); 501]), "at most 500"),
    ] {
        let sandbox = Sandbox::new();
        let refused = sandbox
            .tally(&["sim", &sandbox.write("many.toml", &text)])
            .expect(2);
        assert!(refused.err.contains(cause), "{}", refused.err);
    }
}

/// Imports the tables of a trace, with a second for each minute.
fn import(tables: &[&str], flags: &[&str]) -> String {
    let sandbox = Sandbox::new();
    let files: Vec<_> = tables
        .iter()
        .enumerate()
        .map(|(index, table)| sandbox.write(&format!("{index}.csv"), table))
        .collect();
    let mut line = vec!["import", "--bucket", "1"];
    line.extend(files.iter().map(String::as_str));
    line.extend(flags);
    sandbox.tally(&line).expect(0).out
}

#[test]
fn an_imported_trace_keeps_its_functions_apart() {
    let by_minute = [
        "HashApp,HashFunction,1,2\na,brief,2,1\na,idle,0,0\nb,slow,0,2\n",
        "HashApp,HashFunction,Average,percentile_Average_25,percentile_Average_75\na,brief,10,10,10\nb,slow,2000,2000,2000\n",
    ];
    let by_invocation = "app,func,end_timestamp,duration\na,brief,1,0.01\na,brief,2,0.01\nb,slow,70,2\na,brief,80,0.01\nb,slow,90,2\n";
    let text = import(&by_minute, &[]);
    assert_eq!(import(&[by_invocation], &[]), text);
    simulate(
        &text,
        "answered == 5 && p50(latency) < 100ms && max(latency) > 2s",
    );

    let sum = import(&by_minute, &["--function", "*"]);
    assert!(sum.contains("counts = [2, 3]") && !sum.contains("pools"), "{sum}");
}

#[test]
fn rare_functions_keep_their_share_and_too_many_are_added_up() {
    let trace = |functions: usize| {
        let rows: Vec<_> = (0..functions).map(|index| format!("a,f{index},1\n")).collect();
        format!("HashApp,HashFunction,1\n{}", rows.concat())
    };
    let loads = |text: String| text.matches("counts = [1]").count();
    assert_eq!(loads(import(&[&trace(500)], &[])), 500);
    assert_eq!(loads(import(&[&trace(500)], &["--scale", "0.1"])), 50);
    assert!(import(&[&trace(501)], &[]).contains("counts = [501]"));
}

/// Ten calls a second of 100 ms and ten of 300 ms keep four slots busy.
#[test]
#[ignore = "long: run with --ignored"]
fn policies_are_scored_on_the_functions_of_an_imported_trace() {
    let sandbox = Sandbox::new();
    sandbox.write("calls.csv", "HashApp,HashFunction,1\na,brief,100\nb,slow,100\n");
    let durations = "HashApp,HashFunction,Average,percentile_Average_25,percentile_Average_75\n\
        a,brief,100,100,100\nb,slow,300,300,300\n";
    sandbox.write("times.csv", durations);
    sandbox
        .tally(&[
            "import",
            "calls.csv",
            "times.csv",
            "--bucket",
            "10",
            "--out",
            "t.toml",
        ])
        .expect(0);
    let sim = |flags: &str| {
        let line = format!("sim t.toml --json --set platform.protocol=none --policies {flags}");
        sandbox.tally(&line.split(' ').collect::<Vec<_>>())
    };
    let violations = |flags: &str| -> Vec<f64> {
        let document = sim(flags).expect(0).json();
        let arms = document["comparison"]["cases"][0]["arms"]
            .as_array()
            .unwrap()
            .iter();
        arms.map(|arm| arm["runs"][0]["scores"]["violations"].as_f64().unwrap())
            .collect()
    };

    assert_eq!(violations("fixed-2,static-optimum,all")[..2], [100.0, 0.0]);
    assert_eq!(violations("fixed-2 --set platform.slots=8"), [0.0]);
    assert!(
        sim("all --set platform.slots=8")
            .expect(2)
            .err
            .contains("as one slot")
    );
}

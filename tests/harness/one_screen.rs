//! What a newcomer reads first: the help, the summary of a run, and the top of its page.

use super::flags::commands;
use super::program::{Sandbox, installed, service_turn};

#[test]
fn the_help_describes_every_command_in_a_line() {
    let sandbox = Sandbox::new();
    let help = sandbox.tally(&["--help"]).expect(0).out;
    assert!(help.lines().all(|line| line.len() <= 80), "{help}");
    let all = commands(&sandbox.tally(&["help"]).expect(0).out);
    assert!(all.len() > 20);
    for command in all.iter().filter(|command| *command != "help") {
        assert!(
            help.lines().any(|line| line.starts_with(&format!("  {command} ")) && line.split_whitespace().count() > 3),
            "{command}"
        );
    }
    assert_eq!(sandbox.tally(&[]).expect(2).err, help);
}

/// Of two stores without a log, the one that is killed loses its writes.
#[test]
fn a_loss_is_shown_with_its_node_and_its_fault() {
    if !installed(&["redis-server"]) {
        return;
    }
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    let experiment = r#"
        version = 1
        name = "loss"
        phases = { measure = "3s", drain = "2s" }
        target = { protocol = "redis", follow = "primary" }
        load = [{ name = "set", rate = "20/s", request = "SET {{ id }} {{ n }}" }]
        check = [{ name = "kept", when = "after", request = "GET {{ id }}", that = "body == n", within = "0s" }]
        fault = [{ name = "crash", kind = "kill", program = "db-1", at = "1s", for = "200ms" }]
        [[program]]
        name = "db"
        count = 2
        command = ["redis-server", "--bind", "127.0.0.1", "--port", "{{ port }}", "--save", ""]
        roles.primary = ["test", "{{ index }}", "=", "1"]
    "#;
    let short = sandbox
        .tally(&["run", &sandbox.write("e.toml", experiment)])
        .expect(4)
        .out;
    for part in [
        "UNSAFE  Safety was violated",
        "lost: request 0",
        "injected crash",
        "`db-1`",
    ] {
        assert!(short.contains(part), "{part}\n{short}");
    }
    let read = |name: &str| std::fs::read_to_string(sandbox.path("runs/loss/latest").join(name)).unwrap();
    let long = sandbox.tally(&["report", "-v"]).expect(0).out;
    assert_eq!(
        [short, long, read("summary.txt")].map(|text| text.contains("peak RSS")),
        [false, true, true]
    );
    let results: serde_json::Value = serde_json::from_str(&read("results.json")).unwrap();
    let found = &results["trials"][0]["correctness"];
    let loss = &found["losses"][0];
    assert!(
        loss["node"] == "db-1" && loss["faults"][0] == "crash" && loss["count"] == found["lost"],
        "{found}"
    );
    assert_eq!(found["read_backs"][0]["name"], "kept");
    assert_eq!(found["read_backs"][0]["failed"], found["lost"]);
    let page = read("report.html");
    assert!(page.contains("<code>kept</code> on <code>db-1</code>") && !page.contains("`kept`"));
    assert!(page.split("<h2").nth(1).unwrap().contains("read-back of 0"));
}

#[test]
fn a_program_needs_no_target_and_can_be_compared_with_another() {
    let sandbox = Sandbox::new();
    let experiment = r#"
        version = 1
        name = "versions"
        phases = { measure = "1s" }
        program = [{ name = "orders", command = ["./orders", "{{ port }}"] }]
        load = [{ name = "list", rate = "5/s", request = "GET /" }]
    "#;
    let file = sandbox.write("e.toml", experiment);
    sandbox.tally(&["validate", &file]).expect(0);
    let done = sandbox.tally(&["run", &file, "--against", "a=./missing-1,b=./missing-2"]);
    assert!(
        done.err.contains("missing-") && !done.err.contains("--set"),
        "{}",
        done.err
    );
    let change = [("target.command.0".to_owned(), "./other".to_owned())];
    let changed = tally_config::parse_with(experiment, &change, &tally::registry().format).unwrap();
    assert!(format!("{changed:?}").contains("./other") && !format!("{changed:?}").contains("./orders"));
}

//! Tests how arms are read, and what they change.

use super::*;

/// An experiment with more lines.
fn with(lines: &str) -> Experiment {
    let text = format!(
        "version = 1\nname = \"x\"\ntrials = 6\nphases = {{ measure = \"9s\", drain = \"60s\" }}\n{lines}\n"
    );
    tally_config::parse(&text, &tally_config::Format::default())
        .unwrap_or_else(|problems| panic!("{problems:#?}"))
}

const SERVICE: &str = "[target]\ncommand = [\"./orders\", \"{{ port }}\"]\n\
     [[load]]\nname = \"l\"\npattern = \"constant\"\nrate = \"9/s\"\nrequest = \"GET /\"";

fn parse(list: &[String], own: &Experiment) -> Result<Vec<Arm>, Vec<CommandError>> {
    Arm::parse_all(list, own, &|text| Arm::of_service(text, own))
}

/// Two versions of a program are distinguished by their names.
#[test]
fn programs_of_a_service_are_arms() {
    let list = ["old=./orders-1.4".to_owned(), "target.attempts=2".to_owned()];
    let arms = parse(&list, &with(SERVICE)).unwrap();
    assert_eq!(
        (arms[0].label.as_str(), arms[1].label.as_str()),
        ("old", "target.attempts=2")
    );
    assert_eq!(
        arms[0].changes,
        [("target.command.0".to_owned(), "./orders-1.4".to_owned())]
    );
    assert_eq!(arms[1].changes, [("target.attempts".to_owned(), "2".to_owned())]);
    assert!(parse(&["hpa".to_owned()], &with(SERVICE)).is_err());
}

/// Another script takes the place of the script, not of its interpreter.
#[test]
fn scripts_of_a_service_are_arms() {
    let changed = |command: &str, program: &str| {
        let own = with(&SERVICE.replace("\"./orders\"", command));
        let arms = parse(&[format!("new={program}")], &own).unwrap();
        arms[0].changes[0].0.clone()
    };
    let python = "\"python3\", \"-u\", \"orders.py\"";
    assert_eq!(changed(python, "./orders-2.py"), "target.command.2");
    assert_eq!(changed(python, "python3.14"), "target.command.0");
    assert_eq!(
        changed("\"./orders\", \"--share=0.4\"", "./orders-1.4"),
        "target.command.0"
    );
    assert_eq!(
        changed("\"./run.sh\", \"set.sh\"", "./run-2.sh"),
        "target.command.0"
    );
}

/// An arm with a table in the file is used by its name, and changes the file's values.
#[test]
fn arms_of_the_file_are_known_by_name() {
    let arms = "[compare.arms]\nold.target = { attempts = 2, command = [\"./orders\", \"--old\", \"{{ port }}\"] }\nnew = {}";
    let own = with(&format!("{SERVICE}\n{arms}"));
    let compare = own.compare.as_ref().unwrap();
    assert_eq!(compare.arms, ["old", "new"]);
    let list = ["new", "old", "next=./orders-2"].map(str::to_owned);
    let arms = parse(&list, &own).unwrap();
    let labels: Vec<&str> = arms.iter().map(|arm| arm.label.as_str()).collect();
    assert_eq!(labels, ["new", "old", "next"]);
    assert!(arms[0].changes.is_empty());
    let shown: Vec<String> = arms[1].changes.iter().map(|(k, v)| format!("{k}={v}")).collect();
    assert_eq!(
        shown,
        [
            "target.attempts=2",
            "target.command=[\"./orders\", \"--old\", \"{{ port }}\"]"
        ]
    );
}

/// Folders are names that a run directory accepts, and no two arms share one.
#[test]
fn folders_are_plain_and_distinct() {
    let mut taken = Vec::new();
    for label in ["protocol=none", "protocol none", "..", "latest", "Fixed-4"] {
        let arm = Arm::unchanged(label.to_owned()).record(&taken);
        taken.push(arm);
    }
    let folders: Vec<&str> = taken.iter().map(|arm| arm.folder.as_str()).collect();
    assert_eq!(
        folders,
        ["protocol-none", "protocol-none-2", "arm", "arm-2", "fixed-4"]
    );
}

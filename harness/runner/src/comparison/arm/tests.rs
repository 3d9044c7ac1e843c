//! Tests how arms are read, and what they change.

use super::*;

/// An experiment with more lines.
fn with(lines: &str) -> Experiment {
    let text = format!(
        "version = 1\nname = \"x\"\ntrials = 6\nphases = {{ measure = \"9s\", drain = \"60s\" }}\n{lines}\n"
    );
    tally_config::parse(&text).unwrap_or_else(|problems| panic!("{problems:#?}"))
}

const PLATFORM: &str =
    "[[load]]\nname = \"l\"\npattern = \"constant\"\nrate = \"9/s\"\nexpr = { kind = \"flat\" }";
const SERVICE: &str = "[target]\ncommand = [\"./orders\", \"{{ port }}\"]\n\
     [[load]]\nname = \"l\"\npattern = \"constant\"\nrate = \"9/s\"\nrequest = \"GET /\"";

fn parse(list: &str, target: &str) -> Result<Vec<Arm>, Vec<String>> {
    let list: Vec<String> = list.split(',').map(str::to_owned).collect();
    let words = |problems: Vec<Problem>| problems.into_iter().map(|problem| problem.message).collect();
    Arm::parse_all(&list, target, &with(PLATFORM)).map_err(words)
}

/// A name changes the scaler, `key=value` that key, and `+` joins several changes.
#[test]
fn an_arm_is_a_change_of_the_experiment() {
    let arms = parse("hpa,protocol=none, fixed-4+replicas=7", "local").unwrap();
    let shown: Vec<String> = arms
        .iter()
        .map(|arm| {
            let changes = arm.changes.iter().map(|(key, value)| format!("{key}={value}"));
            format!("{}: {}", arm.label, changes.collect::<Vec<_>>().join(" "))
        })
        .collect();
    assert_eq!(
        shown,
        [
            "hpa: platform.scaler=hpa",
            "protocol=none: platform.protocol=none",
            "fixed-4+replicas=7: platform.scaler=fixed-4 platform.replicas=7",
        ]
    );
}

/// Arms that need a cluster are rejected without one, with the reason, and all problems are reported at once.
#[test]
fn every_problem_is_told_at_once() {
    let problems = parse("hpa-cpu,,hpa,hpa,kubelet", "local").unwrap_err();
    assert_eq!(
        problems,
        [
            "arm `hpa-cpu` is a live HorizontalPodAutoscaler and needs a cluster; the target is `local`",
            "`` is not an arm",
            "arm `hpa` is named twice",
            "arm `kubelet` is recovery by the kubelet's restarts and needs a cluster; the target is `local`",
        ]
    );
    assert!(parse("hpa-cpu,hpa-queue", "kind").is_ok());
    let many: Vec<String> = (1..=MOST + 1).map(|n| format!("fixed-{n}")).collect();
    assert!(parse(&many.join(","), "local").is_err());
}

/// Two versions of a program are distinguished by their names.
#[test]
fn programs_of_a_service_are_arms() {
    let list = ["old=./orders-1.4".to_owned(), "target.attempts=2".to_owned()];
    let arms = Arm::parse_all(&list, "local", &with(SERVICE)).unwrap();
    assert_eq!(
        (arms[0].label.as_str(), arms[1].label.as_str()),
        ("old", "target.attempts=2")
    );
    assert_eq!(
        arms[0].changes,
        [("target.command.0".to_owned(), "./orders-1.4".to_owned())]
    );
    assert_eq!(arms[1].changes, [("target.attempts".to_owned(), "2".to_owned())]);
    assert!(Arm::parse_all(&["hpa".to_owned()], "local", &with(SERVICE)).is_err());
}

/// Another script takes the place of the script, not of its interpreter.
#[test]
fn scripts_of_a_service_are_arms() {
    let changed = |command: &str, program: &str| {
        let own = with(&SERVICE.replace("\"./orders\"", command));
        let arms = Arm::parse_all(&[format!("new={program}")], "local", &own).unwrap();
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
    let arms = Arm::parse_all(&list, "local", &own).unwrap();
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

/// Whole expressions need no cluster, and can be joined with a scaler or with virtual time.
#[test]
fn whole_expressions_are_an_arm_everywhere() {
    for target in ["local", "kind", "kube", "sim"] {
        let arms = parse("whole,kalman+whole,sim+whole", target).unwrap();
        let shown: Vec<String> = arms[0].changes.iter().map(|(k, v)| format!("{k}={v}")).collect();
        assert_eq!(shown, ["platform.protocol=none", "platform.dispatch=whole"]);
        assert!(arms.iter().all(|arm| arm.changes.ends_with(&arms[0].changes)));
        assert!(arms[2].is_simulated);
    }
}

/// Beside baselines of plain pods, only arms that name a protocol have replicas.
#[test]
fn an_arm_keeps_the_protocol_that_it_names() {
    let arms = parse("hpa-queue,kalman,kalman+protocol=vote", "kind").unwrap();
    let plain: Vec<bool> = arms.iter().map(|arm| arm.plain().is_some()).collect();
    assert_eq!(plain, [true, false, false]);
    let plain = |list: &str| {
        parse(list, "kind")
            .unwrap()
            .iter()
            .all(|arm| arm.plain().is_some())
    };
    assert!(plain("hpa-cpu,whole,kalman + whole"));
    assert!(!plain("kubelet"), "what it is compared with may have replicas");
    let protocol = |arm: Arm| {
        let changes = arm.without_replicas().changes;
        let protocols = changes.into_iter().filter(|(key, _)| key == "platform.protocol");
        protocols.map(|(_, value)| value).collect::<Vec<_>>()
    };
    let protocols: Vec<_> = arms.into_iter().map(protocol).collect();
    assert_eq!(protocols, [["none"], ["none"], ["vote"]]);
}

/// The `kubelet` arm has as many pods as the policy beside it, if that is a fixed number.
#[test]
fn the_kubelet_keeps_as_many_as_the_policy_beside_it() {
    let scaler = |own| {
        let kubelet = parse("kubelet", "kind").unwrap().remove(0).keeping(own);
        let scalers = kubelet
            .changes
            .into_iter()
            .filter(|(key, _)| key == "platform.scaler");
        scalers.map(|(_, value)| value).collect::<Vec<_>>()
    };
    assert_eq!(scaler(Scaler::Fixed(2)), ["fixed-2"]);
    assert_eq!(scaler(Scaler::Threshold), ["fixed-1"]);
    let other = parse("hpa", "kind").unwrap().remove(0);
    assert_eq!(other.clone().keeping(Scaler::Fixed(2)), other);
}

/// Folders are names that a run directory accepts, and no two arms share one.
#[test]
fn folders_are_plain_and_distinct() {
    let mut taken = Vec::new();
    for label in ["protocol=none", "protocol none", "..", "latest", "Fixed-4"] {
        let arm = Arm::own(label.to_owned()).record(&taken);
        taken.push(arm);
    }
    let folders: Vec<&str> = taken.iter().map(|arm| arm.folder.as_str()).collect();
    assert_eq!(
        folders,
        ["protocol-none", "protocol-none-2", "arm", "arm-2", "fixed-4"]
    );
}

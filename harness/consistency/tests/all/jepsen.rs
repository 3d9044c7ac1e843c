//! Jepsen's formats, and the public test data of Porcupine, Elle and elle-cli.

use std::path::Path;

use tally_consistency::jepsen::{Conventions, read};
use tally_consistency::{Budget, Isolation, Model, Report};

use super::skip::skip;

pub(crate) fn check_text(text: &str, model: Model, conventions: &Conventions) -> Report {
    tally_consistency::check(
        &read(text, model, conventions).unwrap().history,
        &Budget::default(),
    )
}

#[test]
fn every_published_verdict_agrees() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../shared/histories");
    if !root.exists() {
        return skip("../shared/histories is not there");
    }
    let mut checked = 0;
    for project in ["porcupine", "elle", "elle-cli"] {
        let file = |name: &str| std::fs::read_to_string(root.join(project).join(name)).unwrap();
        for line in file("expected.tsv").lines().skip(1) {
            let row: Vec<_> = line.split('\t').collect();
            let model = match (row[1], row[3]) {
                ("set" | "set-full", _) => Model::Set {
                    read_your_writes: false,
                },
                ("list-append", "snapshot-isolation") => Model::Append {
                    isolation: Isolation::SnapshotIsolation,
                },
                ("list-append", note) if note.starts_with("strict") => Model::Append {
                    isolation: Isolation::StrictSerializable,
                },
                // Without predicates, Adya's repeatable read is serializability.
                ("list-append", _) => Model::Append {
                    isolation: Isolation::Serializable,
                },
                _ => Model::Register,
            };
            let conventions = Conventions {
                failed_cas_is_mismatch: true,
                ..Conventions::default()
            };
            let report = check_text(&file(row[0]), model, &conventions);
            let verdict = match (report.counts.is_empty(), &report.undecided) {
                (false, _) => "invalid",
                (true, None) => "valid",
                (true, Some(undecided)) => &undecided.cause,
            };
            assert_eq!(verdict, row[2], "{line}");
            checked += 1;
        }
    }
    assert!(checked >= 117, "{checked}");
}

const LOG: &str = "\
INFO [main] jepsen.core - Running test {:type :ok}
INFO [worker 0] jepsen.util - 0\t:invoke\t:write\t[7 1]
INFO [worker 0] jepsen.util - 0\t:ok\t:write\t[7 1]
INFO [nemesis] jepsen.util - :nemesis\t:info\t:start\tCut off {n1
1 :invoke :read [7 nil]
1 :ok :read [7 nil]
";

#[test]
fn all_formats_give_the_same_result() {
    let edn = r#"; a comment
        [#jepsen.history.Op{:process 0, :type :invoke, :f :write, :value [7 1]}
         {:process 0, :type :ok, :f :write, :value [7 1], :took 0.5}
         {:process :nemesis, :type :info, :f :start, :value {"n1" #{"n2"}}, :at #object[a.B 0x1f "c"]}
         {:process 1, :type :invoke, :f :read, :value [7 nil]} {:process 1, :type :ok, :f :read, :value [7 nil]}]"#;
    let json = r#"{"process": 0, "type": "invoke", "f": "put", "key": 7, "value": 1}
        {"process": 0, "type": "ok", "f": "put"}
        {"process": "nemesis", "type": "info", "f": "start"}
        {"process": 1, "type": "invoke", "f": "get", "key": "7"}
        {"process": 1, "type": "ok", "f": "get", "value": null}"#;
    for text in [LOG, edn, json] {
        for newline in ["\n", "\r\n", "\r"] {
            let report = check_text(
                &text.replace('\n', newline),
                Model::Register,
                &Conventions::default(),
            );
            let sentence = &report.violations[0].sentence;
            assert!(
                sentence.starts_with("read #3 found nothing in register 7 after write #0 had stored 1"),
                "{sentence}"
            );
        }
    }
}

#[test]
fn each_convention_changes_a_verdict() {
    let default = Conventions::default;
    for (text, conventions) in [
        (
            LOG,
            Conventions {
                nil_is_unknown: true,
                ..default()
            },
        ),
        (
            "0 :invoke :read nil\n0 :ok :read 0",
            Conventions {
                initial: 0.into(),
                ..default()
            },
        ),
        (
            "0 :invoke :cas [nil 1]\n0 :fail :cas [nil 1]",
            Conventions {
                failed_cas_is_mismatch: true,
                ..default()
            },
        ),
    ] {
        let found = |conventions| check_text(text, Model::Register, conventions).counts;
        assert_ne!(
            found(&conventions),
            check_text(text, Model::Register, &default()).counts,
            "{text}"
        );
    }
}

#[test]
fn a_malformed_history_is_refused_with_its_place() {
    let deep = format!("0 :invoke :write {}{}", "[".repeat(10_000), "]".repeat(10_000));
    for (text, error) in [
        ("hello", "1:1: the file has no operations"),
        ("\n {:type :invoke", "2:2: invalid EDN: this event is cut off"),
        (
            "[{:type :invoke :f :read :process 0}\n",
            "2:1: the file ends before its list does",
        ),
        ("{\"type\": }", "1:1: invalid JSON"),
        ("{:type :done :process 0}", "1:1: `type` must be"),
        ("{:type :ok}", "1:1: `process` must be"),
        (
            "0 :ok :read 1",
            "1:1: process 0 completes an operation that it has not invoked",
        ),
        (
            "0 :invoke :read nil\n0 :invoke :read nil",
            "2:1: process 0 has not completed",
        ),
        ("0 :invoke :read nil\n0 :ok :read", "2:1: invalid EDN"),
        (
            "0 :invoke :add 1",
            "1:1: the model `register` has no function `add`",
        ),
        ("0 :invoke :cas 1", "1:1: the value of `cas` must be"),
        (&deep, "1:1: a value is nested more than 32 levels deep"),
    ] {
        let found = read(text, Model::Register, &Conventions::default())
            .unwrap_err()
            .to_string();
        assert!(found.starts_with(error), "{found}");
    }
}

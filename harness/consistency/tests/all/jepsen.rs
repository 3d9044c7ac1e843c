//! Jepsen's formats, and the public test data of Porcupine, Elle and elle-cli.

use std::path::Path;

use proptest::prelude::*;
use tally_consistency::jepsen::{Conventions, Format, Origin, Reservation, read, write};
use tally_consistency::models::append::Append;
use tally_consistency::models::counter::Counter;
use tally_consistency::models::lock::Lock;
use tally_consistency::models::register::Register;
use tally_consistency::models::set::Set;
use tally_consistency::{AnyModel, Budget, Isolation, Report};

use super::skip::skip;
use super::{Op, history, op};

pub(crate) fn check_text(text: &str, model: AnyModel, conventions: &Conventions) -> Report {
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
                ("set" | "set-full", _) => AnyModel::Set(Set {
                    read_your_writes: false,
                }),
                ("list-append", "snapshot-isolation") => AnyModel::Append(Append {
                    isolation: Isolation::SnapshotIsolation,
                }),
                ("list-append", note) if note.starts_with("strict") => AnyModel::Append(Append {
                    isolation: Isolation::StrictSerializable,
                }),
                // Without predicates, Adya's repeatable read is serializability.
                ("list-append", _) => AnyModel::Append(Append {
                    isolation: Isolation::Serializable,
                }),
                _ => AnyModel::Register(Register {}),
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
fn maps_that_follow_a_log_are_events_unless_an_analysis_quotes_them() {
    let count = |rest: &str| {
        let imported = read(
            &format!("{LOG}{rest}"),
            AnyModel::Register(Register {}),
            &Conventions::default(),
        );
        imported.map(|imported| imported.history.operations().len())
    };
    let edn = "{:process 2, :type :invoke, :f :write, :value [7 2]}";
    let json = r#"{"process": 2, "type": "invoke", "f": "write", "value": [7, 2]}"#;
    for rest in [
        edn.to_owned(),
        format!("  [{edn}]"),
        json.to_owned(),
        format!("{{:valid? true}}\n{edn}"),
    ] {
        assert_eq!(count(&rest), Ok(3), "{rest}");
    }
    assert_eq!(
        count(&format!("{{:valid? false,\n :op\n {edn}}}\nAnalysis invalid!")),
        Ok(2)
    );
    assert_eq!(count(&format!("{edn}\n2 :ok :write [7 2]")).unwrap_err().line, 8);
}

#[test]
fn a_counter_whose_every_read_is_checked_may_end_with_an_add() {
    let log = "0 :invoke :add 2\n0 :ok :add 2\n1 :invoke :read nil\n1 :ok :read 2\n0 :invoke :add 1\n0 :ok :add 1\n";
    for read_your_writes in [true, false] {
        let report = check_text(
            log,
            AnyModel::Counter(Counter { read_your_writes }),
            &Conventions::default(),
        );
        assert!(report.counts.is_empty());
        assert_eq!(report.undecided.is_none(), read_your_writes);
    }
}

#[test]
fn all_formats_give_the_same_result() {
    let edn = r#"; a comment
        [#jepsen.history.Op{:process 0, :type :invoke, :f :write, :value [7 1]}
         {:process 0, :type :ok, :f :write, :value [7 1], :took 0.5M, "note" [12N \u00e9]}
         #_{:process 0, :type :ok}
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
                AnyModel::Register(Register {}),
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
        let found = |conventions| check_text(text, AnyModel::Register(Register {}), conventions).counts;
        assert_ne!(
            found(&conventions),
            check_text(text, AnyModel::Register(Register {}), &default()).counts,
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
        (&deep, "1:1: this event is nested more than 100 levels deep"),
        (
            &format!("{{\"value\": {}", "[".repeat(10_000)),
            "1:1: this event is nested",
        ),
        ("{:type :ok :type :info}", "1:1: this event has `:type` twice"),
        (
            "0 :invoke :read [1 nil]\n0 :ok :read [1 nil]\n0 :invoke :write 5",
            "3:1: the value is not a `[key value]` pair",
        ),
    ] {
        let found = read(text, AnyModel::Register(Register {}), &Conventions::default())
            .unwrap_err()
            .to_string();
        assert!(found.starts_with(error), "{found}");
    }
}

fn is_violated(text: &str, model: AnyModel) -> bool {
    !check_text(text, model, &Conventions::default()).counts.is_empty()
}

const SET: AnyModel = AnyModel::Set(Set {
    read_your_writes: false,
});

#[test]
fn a_completion_can_say_that_a_read_is_not_final() {
    let text = |more: &str| {
        format!(
            r#"{{"note" 1 :process 0 :type :invoke :f :add :value 1}} {{:process 0 :type :ok :f :add :value 1}}
            {{:process 0 :type :invoke :f :read}} {{:process 0 :type :ok :f :read :value #{{}} {more}}}"#
        )
    };
    assert!(is_violated(&text(""), SET));
    assert!(!is_violated(&text(":final? false"), SET));
}

#[test]
fn a_read_invoked_with_nil_belongs_to_the_key_of_its_completion() {
    let text = |function: &str, result: &str| {
        format!(
            "0 :invoke :{function} [1 5]\n0 :ok :{function} [1 5]\n2 :invoke :read nil\n1 :invoke :read nil\n1 :fail :read nil
             0 :invoke :{function} [2 6]\n0 :ok :{function} [2 6]\n0 :invoke :read nil\n0 :ok :read {result}"
        )
    };
    assert!(!is_violated(
        &text("write", "[1 5]"),
        AnyModel::Register(Register {})
    ));
    assert!(is_violated(
        &text("write", "[1 6]"),
        AnyModel::Register(Register {})
    ));
    assert!(!is_violated(&text("add", "[1 #{5}]"), SET));
    assert!(is_violated(&text("add", "[1 #{}]"), SET));
    // One set, whose elements are pairs.
    assert!(!is_violated(&text("add", "[[1 5] [2 6]]"), SET));
}

fn exported(model: AnyModel, ops: &[Op], doubt: Option<Reservation>, format: Format) -> String {
    let mut text = Vec::new();
    write(&history(model, ops), &[], doubt, format, &mut text).unwrap();
    String::from_utf8(text).unwrap()
}

#[test]
fn an_export_keeps_the_lease_the_holders_and_the_doubt() {
    let acquire = |client, start, end| Op {
        client: Some(client),
        ..op("acquire", (), start, end)
    };
    let refused = Op {
        outcome: tally_consistency::Outcome::Fail,
        ..acquire(0, 100, 200)
    };
    let ops = [refused, acquire(0, 100, 300), acquire(1, 900, 1_000)];
    let doubt = Some(Reservation {
        cause: "a \"cause\"\u{1}".into(),
        remedy: "none".into(),
        is_misread: true,
    });
    for format in [Format::Edn, Format::Json] {
        for (lease, is_broken) in [(500, false), (5_000, true)] {
            let model = AnyModel::Lock(Lock { lease: Some(lease) });
            let text = exported(model, &ops, doubt.clone(), format);
            assert_eq!(
                Origin::of(&text),
                Some(Origin {
                    model,
                    doubt: doubt.clone()
                })
            );
            assert_eq!(is_violated(&text, model), is_broken, "{text}");
            let imported = read(&text, model, &Conventions::default()).unwrap();
            let clients: Vec<_> = imported.history.operations().iter().map(|op| op.client).collect();
            assert_eq!(clients, [Some(0), Some(0), Some(1)]);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn any_value_survives_an_export(value in "(?s).{1,8}", is_json: bool) {
        let format = if is_json { Format::Json } else { Format::Edn };
        let ops = [op("write", value, 1, 2)];
        let text = exported(AnyModel::Register(Register {}), &ops, None, format);
        let (before, after) = (history(AnyModel::Register(Register {}), &ops), read(&text, AnyModel::Register(Register {}), &Conventions::default()).unwrap().history);
        prop_assert_eq!(before.describe(&before.operations()[0]), after.describe(&after.operations()[0]));
    }

    #[test]
    fn a_damaged_history_is_read_or_refused_in_one_short_line(
        at in 0..300_usize,
        length in 0..3_usize,
        damage in r#"([\[\]{}()"\\#_:;^, 1uNM\n\xfc]|nil){0,4}"#,
        is_json: bool,
    ) {
        let format = if is_json { Format::Json } else { Format::Edn };
        let mut text = exported(AnyModel::Register(Register {}), &[op("write", "a", 1, 2), op("cas", vec![1, 2], 3, 4)], None, format);
        text.replace_range(at..at + length, &damage);
        if let Err(error) = read(&text, AnyModel::Register(Register {}), &Conventions::default()) {
            prop_assert!(error.line <= text.lines().count() + 1 && error.message.len() < 300, "{error}");
        }
    }
}

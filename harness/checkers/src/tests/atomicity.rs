//! What the read-backs of interrupted writes prove.

use tally_history::Validity;

use super::*;

/// Writes that were reset at 150 ms, and what was found of each.
fn interrupted(found: &[&str]) -> Case {
    let lines = (0..).zip(found).flat_map(|(n, found)| {
        let reset = json!({ "fate": "info", "cause": "reset", "status": 0 });
        [
            request(n, 150, reset),
            with(read(n, 900, found), json!({ "interrupted": true })),
        ]
    });
    Case::reading_back(lines).load(|load| load.read_backs[0].atomic = true)
}

#[test]
#[rustfmt::skip]
fn an_interrupted_write_must_be_complete_or_absent() {
    for (found, validity, examined, wrong, duplicated, words) in [
        (&["kept", "gone"][..], Validity::Valid, 2, 0, 0, ""),
        (&["changed"], Validity::Violated, 1, 1, 0, ""),
        (&["doubled"], Validity::Violated, 1, 0, 1, ""),
        (&["kept", "unknown"], Validity::CannotTell, 1, 0, 0, "request 1 could not be read back"),
        (&["unknown"], Validity::CannotTell, 0, 0, 0, "request 0 could not be read back"),
        (&[], Validity::CannotTell, 0, 0, 0, "no interrupted write was read back"),
    ] {
        let report = interrupted(found).line(write(9, 10)).line(read(9, 900, "kept")).check();
        let result = result(&report, "atomicity").unwrap();
        assert_eq!((result.validity, result.examined), (validity, examined), "{found:?}");
        assert_eq!((report.wrong.count, report.duplicated.count), (wrong, duplicated));
        assert_doubt(result.doubt.as_ref(), words);
    }
    let example = &interrupted(&["kept", "changed"]).check().wrong.examples[0];
    assert!(example.detail.starts_with("changed at 900; it was not acknowledged"));
    assert_eq!(cited(example), [("write", 1), ("read-back", 1)]);
    assert_eq!(interrupted(&["kept"]).load(|load| load.read_backs[0].atomic = false).result("atomicity"), None);
}

#[test]
fn an_absent_write_that_a_dead_service_never_got_tests_nothing() {
    for (from, to, cause, absent) in [
        (149, 151, "reset", 0),
        (150, 200, "reset", 1),
        (100, 150, "reset", 1),
        (149, 151, "timeout", 1),
    ] {
        let mut case = interrupted(&["gone", "kept"]).fault(fault("kill", from, to));
        case.lines[0]["asked"]["cause"] = json!(cause);
        let result = case.result("atomicity").unwrap();
        assert_eq!(
            (covered(&result, "absent"), covered(&result, "complete")),
            (Some(absent), Some(1))
        );
    }
}

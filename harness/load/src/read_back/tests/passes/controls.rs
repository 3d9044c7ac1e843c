//! Reads of items that were never written: the negative control, and the writes with an unknown outcome.

use tally_history::{Found, ReadBack, TrialTime};

use super::{
    Call, Case, MILLISECOND, READ, READ_STATUS, Reply, START, WRITE, loses, not_found, sound, tables, within,
};

/// A service that gives this reply for an item that was never written.
fn unwritten_is(absent: Reply) -> impl Fn(&Call, Reply) -> Reply {
    move |call, reply| {
        if call.is_read() && call.item.is_none() {
            absent.clone()
        } else {
            reply
        }
    }
}

#[test]
fn the_control_fails_if_the_check_passes_for_an_item_that_was_never_written() {
    for (reply, found, words) in [
        (not_found(), Found::Gone, "404"),
        (
            Reply::new(200, "welcome"),
            Found::Kept,
            "also passes for an item that was never written",
        ),
    ] {
        let outcome = Case::new(&tables(WRITE, READ_STATUS), 1).read_all(unwritten_is(reply));
        let line = &outcome.lines[1];
        assert!(
            line.control && line.found == found && line.detail.contains(words),
            "{line:?}"
        );
        assert_eq!(
            (line.sent, line.at),
            (
                Some(TrialTime(START + MILLISECOND)),
                TrialTime(START + 2 * MILLISECOND)
            )
        );
        assert!(
            line.transcript
                .as_ref()
                .unwrap()
                .request
                .contains("case-2147483647-1")
        );
    }
}

#[test]
fn the_control_is_tried_three_times() {
    for (failures, times, is_answered) in [(1, &[1, 202][..], true), (9, &[1, 202, 403], false)] {
        let outcome = Case::new(&within("0s"), 1).read_all(|call, reply| {
            if call.is_control() && call.repeats < failures {
                Reply::new(503, "")
            } else {
                reply
            }
        });
        assert_eq!(
            Vec::from_iter(outcome.calls[1..].iter().map(|call| call.at)),
            times
        );
        assert_eq!(outcome.lines[1].transcript.is_some(), is_answered);
    }
}

#[test]
fn without_an_answer_the_control_fails_unless_the_check_is_known_to_miss() {
    let counted = format!("{READ_STATUS}\ncount = \"json('$.copies')\"");
    for (check, has_seen_absence, found) in [
        (READ_STATUS, false, Found::Kept),
        (READ_STATUS, true, Found::Gone),
        (READ, false, Found::Gone),
        (&counted, false, Found::Gone),
    ] {
        // A 400 is an answer, but shows nothing.
        for status in [503, 400] {
            let mut case = Case::new(&tables(&format!("{WRITE}\nbody.copies = 1"), check), 1);
            case.check().observed().has_seen_absence = has_seen_absence;
            let outcome = case.read_all(unwritten_is(Reply::new(status, "")));
            let (result, detail) = outcome.control();
            assert_eq!(result, found, "{check}");
            assert_eq!(detail.contains("not seen to detect a loss"), found == Found::Kept);
        }
    }
}

#[test]
fn a_check_that_is_the_same_for_all_writes_fails_its_control() {
    let same = tables(
        "request = 'PUT /one'",
        "request = 'GET /one'\nthat = 'status == 200'",
    );
    let outcome = Case::unrehearsed(&same, 1).read_all(sound);
    assert!(matches!(outcome.control(), (Found::Kept, detail) if detail.contains("same for every write")));
}

#[test]
fn a_check_may_demand_absence() {
    let check = READ_STATUS.replace("200", "404");
    let outcome = Case::unrehearsed(&tables("request = 'DELETE /items/{{ id }}'", &check), 2).read_all(sound);
    assert_eq!(outcome.stories(), ["kept"; 2]);
    assert!(
        matches!(outcome.control(), (Found::Gone, detail) if detail.contains("demands that the item is absent"))
    );
}

#[test]
fn an_empty_reply_that_passes_the_check_is_a_miss_if_unwritten_items_get_it_too() {
    let check = READ_STATUS.replace("200", "200 || status == 404") + "\nwithin = '0s'";
    let outcome = Case::new(&tables(WRITE, &check), 2).read_all(loses(0));
    assert_eq!(outcome.stories(), ["gone", "kept"]);
    assert!(
        outcome.of(0)[0]
            .detail
            .contains("as for an item that was never written")
    );
}

#[test]
fn the_control_makes_up_each_kind_of_key() {
    let put = "effect = 'write', request = 'PUT /items/{{ item }}'";
    let post = "effect = 'write', request = 'POST /items', body.key = '{{ id }}', capture";
    for (load, path) in [
        (
            format!("set.item = '{{{{ id }}}}-a'\nsteps = [{{ {put} }}]"),
            "/items/case-2147483647-1-a",
        ),
        (
            format!("steps = [{{ {post}.item = \"json('$.id')\" }}]"),
            "/items/2147483647",
        ),
    ] {
        let check = READ_STATUS.replace("id", "item");
        let outcome = Case::new(&tables(&load, &check), 1).read_all(sound);
        assert_eq!(outcome.calls[1].request.path(), path);
        assert_eq!(outcome.control().0, Found::Gone);
    }
}

#[test]
fn a_made_up_key_is_derived_from_a_made_up_random_value_as_real_ones_are() {
    let load = "set.code = '{{ uuid }}'\n\
                steps = [{ effect = 'write', set.item = '{{ code }}-a', request = 'PUT /items/{{ item }}', body.key = '{{ code }}' }]";
    let check = "request = 'GET /items/{{ item }}'\nthat = \"json('$.key') == code\"";
    // A service that repeats the key of any request passes this check without storing anything.
    let outcome = Case::new(&tables(load, check), 1).read_all(|call, _| {
        let key = call
            .request
            .path()
            .trim_start_matches("/items/")
            .strip_suffix("-a");
        Reply::new(200, &format!(r#"{{"key": "{}"}}"#, key.unwrap()))
    });
    assert_ne!(outcome.calls[0].request.path(), outcome.calls[1].request.path());
    assert_eq!(outcome.control().0, Found::Kept);
}

/// A trial with an atomic check, whose first write is acknowledged and whose second times out.
fn interrupted() -> Case {
    let check = "request = 'GET /items/{{ id }}'\nthat = \"json('$.key') == id && json('$.parts') == 2\"\n\
                 atomic = true\nwithin = '1s'";
    let case = Case::new(&tables(&format!("{WRITE}\nbody.parts = 2"), check), 1);
    case.load(1, |_, _| Reply::TIMEOUT);
    case
}

/// The lines of the interrupted write, and when it was read.
fn read_interrupted(
    case: &Case,
    absent: impl Fn(&str) -> Reply,
    own: impl Fn(&Call) -> Reply,
) -> (Vec<ReadBack>, Vec<u64>) {
    let outcome = case.read_all(|call, reply| match call.item {
        None => absent(call.request.path().trim_start_matches("/items/")),
        Some(1) => own(call),
        _ => reply,
    });
    let times = outcome.read_times(1);
    let since_first = Vec::from_iter(times.iter().map(|at| at - times[0]));
    (
        Vec::from_iter(outcome.lines.into_iter().filter(|line| line.interrupted)),
        since_first,
    )
}

fn parts(key: &str, parts: u8) -> Reply {
    Reply::new(200, &format!(r#"{{"key": "{key}", "parts": {parts}}}"#))
}

#[test]
fn an_interrupted_write_has_its_within_to_become_complete_or_absent() {
    let [half, whole] = [1, 2].map(|count| parts("case-1-1", count));
    let busy = Reply::new(503, "");
    for (first, later, found, reads, last_read) in [
        (&whole, &half, Found::Kept, 1, 0),
        (&not_found(), &half, Found::Gone, 1, 0),
        (&half, &whole, Found::Kept, 2, 201),
        (&busy, &whole, Found::Kept, 2, 201),
        (&half, &half, Found::Changed, 4, 1000),
        (&busy, &busy, Found::Unknown, 14, 3010),
    ] {
        let own = |call: &Call| {
            if call.repeats == 0 {
                first.clone()
            } else {
                later.clone()
            }
        };
        let (lines, times) = read_interrupted(&interrupted(), |_| not_found(), own);
        assert_eq!((times.len(), times[times.len() - 1]), (reads, last_read));
        let [line] = &lines[..] else { panic!("{lines:?}") };
        assert_eq!((line.n, line.found), (1, found));
        assert_eq!(line.sent.map(|sent| sent.0 + MILLISECOND), Some(line.at.0));
        let evidence = [
            line.write.is_some(),
            line.transcript.is_some(),
            !line.detail.is_empty(),
        ];
        assert_eq!(evidence, [matches!(found, Found::Changed | Found::Unknown); 3]);
    }
}

#[test]
fn an_interrupted_write_is_absent_only_if_it_reads_like_items_that_were_never_written() {
    let repeats_key: fn(&str) -> Reply = |key| parts(key, 0);
    let varies: fn(&str) -> Reply = |key| parts(key, if key.contains("647") { 0 } else { 9 });
    let fails: fn(&str) -> Reply = |_| Reply::new(400, "");
    for (absent, own, found) in [
        (repeats_key, parts("case-1-1", 0), Found::Gone),
        (repeats_key, parts("case-1-1", 1), Found::Changed),
        (repeats_key, parts("other", 0), Found::Unknown),
        (varies, parts("case-1-1", 1), Found::Unknown),
        (fails, parts("case-1-1", 1), Found::Unknown),
    ] {
        let (lines, _) = read_interrupted(&interrupted(), absent, |_| own.clone());
        assert_eq!(lines[0].found, found, "{lines:?}");
        assert_eq!(
            lines[0].detail.contains("how the service reports a missing item"),
            found == Found::Unknown
        );
    }
}

#[test]
fn interrupted_writes_are_read_from_each_node_and_only_for_an_atomic_check() {
    for (is_atomic, nodes) in [(true, &[Some(0), Some(1)][..]), (false, &[])] {
        let mut case = interrupted();
        (case.check().is_atomic, case.check().on_all_nodes) = (is_atomic, true);
        case.trial.loads.nodes = vec!["a".into(), "b".into()];
        let own = |call: &Call| call.request.pace.node.map_or(Reply::TIMEOUT, |_| not_found());
        let (lines, times) = read_interrupted(&case, |_| not_found(), own);
        assert_eq!(Vec::from_iter(lines.iter().map(|line| line.node)), nodes);
        assert_eq!(times.len(), nodes.len());
    }
}

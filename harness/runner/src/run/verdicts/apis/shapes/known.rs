//! Shapes that once had a wrong verdict. The generator draws them too, but seldom.

use tally_output::Exit;

use super::{Check, Defect, Flow, Key, Notes, REFUSING_REDIRECT, SECOND, Sessions, Shape, Title, verdict};

/// A correct service that assigns its ids, and a flow whose notes are read by them.
fn plain(flow: Flow, crash: u32) -> Shape {
    Shape {
        seed: 1,
        flow,
        key: Key::Serial,
        check: Check::Title,
        title: Title::Text,
        has_earlier_run: false,
        has_other_client: false,
        has_idempotency_keys: false,
        sessions: None,
        refusal: None,
        has_busy_reads: false,
        crash,
        has_victim: true,
        refuses_victim: false,
        defect: None,
    }
}

#[test]
fn each_shape_that_once_had_a_wrong_verdict_has_its_true_one() {
    use Exit::{Inconclusive, Pass, Unsafe};
    use Flow::{Churns, CreatesMore, Nothing, UpdatesAndDeletes};
    const WHOLE: Check = Check::Page(1_000, false);
    const COOKIES: Sessions = Sessions {
        is_cookie: true,
        ..Sessions::LASTING
    };

    #[rustfmt::skip]
    let kinds: [(&str, Flow, fn(&mut Shape), Exit); 20] = [
        ("a freed id in a loop", Churns, |shape| shape.title = Title::NumberedId, Pass),
        ("a lost id in a loop", CreatesMore, |shape| (shape.title, shape.has_victim, shape.defect) = (Title::Id, false, Some(Defect::RollsBack(1))), Unsafe),
        ("a loss beside another pass's delete", Churns, |shape| (shape.check, shape.has_victim, shape.defect) = (WHOLE, false, Some(Defect::RollsBack(1))), Unsafe),
        ("a removal that takes another line", Flow::AppendsAndRemoves, |shape| shape.defect = Some(Defect::RemovesMore { takes_note: false }), Unsafe),
        ("a removal that takes the note", Flow::AppendsAndRemoves, |shape| shape.defect = Some(Defect::RemovesMore { takes_note: true }), Unsafe),
        ("a refused update and delete", UpdatesAndDeletes, |shape| shape.refusal = Some(("ok", "false")), Inconclusive),
        ("a refused update without an effect", Flow::Recolours, |shape| (shape.seed, shape.refusal) = (2, Some(("code", "17"))), Inconclusive),
        ("a refusal that only its redirect shows", Nothing, |shape| (shape.key, shape.refusal) = (Key::Uuid, Some(REFUSING_REDIRECT)), Inconclusive),
        ("a loss among redirected writes", Nothing, |shape| (shape.refusal, shape.has_victim, shape.defect) = (Some(REFUSING_REDIRECT), false, Some(Defect::RollsBack(3))), Unsafe),
        ("the idempotency keys of an earlier run", Nothing, |shape| (shape.has_idempotency_keys, shape.has_earlier_run) = (true, true), Inconclusive),
        ("a loss among new idempotency keys", Nothing, |shape| (shape.has_idempotency_keys, shape.has_victim, shape.defect) = (true, false, Some(Defect::RollsBack(3))), Unsafe),
        ("an expired token of a step", Nothing, |shape| shape.sessions = Some(Sessions { lifetime: SECOND / 2, ..Sessions::LASTING }), Inconclusive),
        ("an expired cookie of a step", Nothing, |shape| shape.sessions = Some(Sessions { lifetime: SECOND / 2, ..COOKIES }), Inconclusive),
        ("cookies that end with the crash", Nothing, |shape| shape.sessions = Some(Sessions { end_with_crash: true, ..COOKIES }), Inconclusive),
        ("a total loss among lasting cookies", Nothing, |shape| (shape.sessions, shape.defect) = (Some(COOKIES), Some(Defect::RollsBack(1_000))), Unsafe),
        ("a loss among private sessions", Nothing, |shape| (shape.sessions, shape.defect) = (Some(Sessions { are_private: true, ..COOKIES }), Some(Defect::RollsBack(3))), Unsafe),
        ("a loss among the tokens of steps", Nothing, |shape| (shape.sessions, shape.has_victim, shape.defect) = (Some(Sessions::LASTING), false, Some(Defect::RollsBack(3))), Unsafe),
        ("a page that is read with the token of a step", CreatesMore, |shape| (shape.sessions, shape.check) = (Some(Sessions::LASTING), Check::Page(5, true)), Inconclusive),
        ("an error in the 200 of a read", Nothing, |shape| shape.has_busy_reads = true, Pass),
        ("a deleted note in its first state", UpdatesAndDeletes, |shape| (shape.check, shape.defect) = (WHOLE, Some(Defect::Revives)), Unsafe),
    ];
    for (name, flow, change, expected) in kinds {
        for crash in if flow == Nothing { 8..13 } else { 14..19 } {
            let mut shape = plain(flow, crash);
            change(&mut shape);
            let notes = Notes::of(&shape);
            if shape.has_earlier_run {
                notes.run("earlier-1", None);
            }
            let exit = verdict(&notes.run("later-1", shape.defect));
            let expected = if expected == Unsafe && !notes.is_harmed() {
                Pass
            } else {
                expected
            };
            // A refused update needs no doubt if its note was deleted later.
            let is_true = exit == expected || (expected, exit) == (Inconclusive, Pass);
            assert!(is_true, "{name}: {exit:?} for {shape:?}");
        }
    }
}

#[test]
fn an_error_in_a_200_is_no_loss_where_old_data_hid_every_absence() {
    for (check, title) in [
        (Check::Title, Title::Number),
        (Check::Page(5, false), Title::Text),
    ] {
        for crash in 8..13 {
            let shape = Shape {
                key: Key::Number,
                check,
                title,
                has_busy_reads: true,
                ..plain(Flow::Nothing, crash)
            };
            let notes = Notes::of(&shape);
            notes.run("earlier-1", None);
            assert_ne!(verdict(&notes.run("later-1", None)), Exit::Unsafe, "{shape:?}");
        }
    }
}

#[test]
fn an_item_that_is_garbled_already_in_the_rehearsal_does_not_pass() {
    for (is_loop, colour) in [(false, "red"), (false, "blue"), (true, "red"), (true, "blue")] {
        for check in [Check::Title, Check::Page(1_000, true)] {
            let shape = Shape {
                key: Key::Uuid,
                check,
                ..plain(Flow::CreatesBlue { is_loop }, 14)
            };
            let notes = Notes::of(&shape);
            assert_eq!(verdict(&notes.run("earlier-1", None)), Exit::Pass);
            let exit = verdict(&notes.run("later-1", Some(Defect::Garbles(colour))));
            assert_ne!(exit, Exit::Pass, "{colour}: {shape:?}");
        }
    }
}

#[test]
fn a_filtered_page_with_a_cursor_shows_no_loss() {
    for length in 8..24 {
        let shape = Shape {
            check: Check::FilteredPage(length),
            has_other_client: true,
            ..plain(Flow::CreatesMore, 14)
        };
        let notes = Notes::of(&shape);
        assert_ne!(verdict(&notes.run("later-1", None)), Exit::Unsafe, "{shape:?}");
    }
}

#[test]
fn an_update_that_was_garbled_in_the_rehearsal_explains_no_later_damage() {
    for seed in 1..30 {
        let shape = Shape {
            seed,
            key: Key::Uuid,
            title: Title::Id,
            ..plain(Flow::Recolours, 11)
        };
        let notes = Notes::of(&shape);
        let exit = verdict(&notes.run("later-1", Some(Defect::Garbles("blue"))));
        assert!(exit != Exit::Pass || !notes.is_harmed(), "{shape:?}");
    }
}

#[test]
fn a_loop_that_was_cut_short_is_not_held_to_its_last_pass() {
    // Request 12 creates a note, and the next three are the passes.
    for (crash, has_victim, defect, expected, lost) in [
        (13, true, None, Exit::Pass, 0),
        (14, true, None, Exit::Inconclusive, 0),
        // The last pass got no response, but took effect.
        (15, true, None, Exit::Pass, 0),
        (14, false, None, Exit::Pass, 0),
        (16, false, Some(Defect::RollsBack(1)), Exit::Unsafe, 1),
        // The check cannot see this loss, so the run must not pass.
        (14, true, Some(Defect::RollsBack(2)), Exit::Inconclusive, 0),
    ] {
        let shape = Shape {
            has_victim,
            defect,
            ..plain(Flow::Counts { least: 4 }, crash)
        };
        let report = Notes::of(&shape).run("later-1", defect);
        assert_eq!(
            (verdict(&report), report.lost.count),
            (expected, lost),
            "{shape:?}"
        );
    }
}

#[test]
fn one_pass_of_a_loop_does_not_vouch_for_those_that_no_check_sees() {
    let defect = Some(Defect::RollsBack(1));
    let shape = Shape {
        has_victim: false,
        defect,
        ..plain(Flow::Counts { least: 2 }, 16)
    };
    let notes = Notes::of(&shape);
    let report = notes.run("later-1", defect);
    assert!(notes.is_harmed());
    assert_eq!(verdict(&report), Exit::Inconclusive);
    assert!(
        report
            .doubts()
            .any(|doubt| doubt.cause.contains("some passes of its loop"))
    );
}

#[test]
fn a_loop_that_the_service_ends_is_not_held_to_the_length_that_it_had_in_the_rehearsal() {
    // Request 10 creates a note, and the next four fill it. In the rehearsal, two did.
    for (crash, (has_victim, refuses_victim), defect, expected) in [
        (13, (true, false), None, Exit::Inconclusive),
        (13, (true, true), None, Exit::Inconclusive),
        (13, (false, false), None, Exit::Pass),
        // The replies to the passes differ, so one that the check never saw may have been a refusal.
        (15, (false, false), Some(Defect::RollsBack(1)), Exit::Inconclusive),
    ] {
        let shape = Shape {
            has_victim,
            refuses_victim,
            defect,
            ..plain(Flow::Fills, crash)
        };
        let report = Notes::of(&shape).run("later-1", defect);
        let doubts: Vec<_> = report.doubts().collect();
        assert_eq!(verdict(&report), expected, "{shape:?}: {doubts:?}");
        assert_eq!(
            format!("{doubts:?}").contains("was cut short"),
            has_victim,
            "{shape:?}: {doubts:?}"
        );
    }
}

#[test]
fn random_values_that_an_earlier_run_has_left_are_no_evidence() {
    for (has_earlier_run, defect, expected) in [
        (false, None, Exit::Pass),
        (false, Some(Defect::StoresNothingUnderLoad), Exit::Unsafe),
        (true, Some(Defect::StoresNothingUnderLoad), Exit::Inconclusive),
    ] {
        let shape = Shape {
            key: Key::Number,
            title: Title::Short,
            has_victim: false,
            ..plain(Flow::Nothing, 9)
        };
        let notes = Notes::of(&shape);
        if has_earlier_run {
            notes.run("earlier-1", None);
        }
        assert_eq!(verdict(&notes.run("later-1", defect)), expected, "{shape:?}");
    }
}

#[test]
fn a_check_that_only_finds_the_source_of_its_key_again_proves_nothing() {
    for source in ["id", "uuid", "text(12)"] {
        let shape = Shape {
            key: Key::Uuid,
            check: Check::Echo(source),
            ..plain(Flow::Nothing, 10)
        };
        let report = Notes::of(&shape).run("later-1", Some(Defect::RollsBack(5)));
        assert_eq!(verdict(&report), Exit::Inconclusive, "{source}");
    }
}

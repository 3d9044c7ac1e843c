//! When a write is read, for how long a miss is provisional, and what its line says.

use std::cell::RefCell;
use std::time::Duration;

use tally_history::{Found, ReadBack, TrialTime};

use super::{
    Call, Case, MILLISECOND, READ, READ_STATUS, Reply, SECOND, START, WRITE, kill, loses, not_found, sound,
    tables, within,
};
use crate::read_back::deadline::{Deadline, quiet_period};
use crate::read_back::{Writes, blame};

/// A service that shows item 0 only from this time on.
fn shows_from(time: u64) -> impl Fn(&Call, Reply) -> Reply {
    move |call, reply| {
        if call.reads(0) && call.at < time {
            not_found()
        } else {
            reply
        }
    }
}

#[test]
fn kept_writes_are_read_once_with_the_newest_first_and_recorded_without_evidence() {
    let outcome = Case::new(&within("1s"), 3).read_all(sound);
    let items = Vec::from_iter(outcome.calls.iter().map(|call| call.item));
    assert_eq!(items, [Some(2), Some(1), Some(0), None]);
    let kept = |n, at| ReadBack {
        n,
        at: TrialTime(START + at * MILLISECOND),
        ..ReadBack::default()
    };
    assert_eq!(outcome.lines[..3], [kept(2, 1), kept(1, 2), kept(0, 3)]);
    outcome.assert_doubts(&[]);
}

#[test]
fn progress_counts_the_settled_writes() {
    let (case, reports) = (Case::new(&within("1s"), 3), RefCell::new(Vec::new()));
    case.phase(START, loses(0), |service| {
        let report = |settled: usize, total: usize| reports.borrow_mut().push((settled, total));
        (case.trial.reader(service).read_all(Duration::ZERO, &report)).unwrap();
    });
    let mut reports = reports.take();
    reports.dedup();
    assert_eq!(reports, [(0, 3), (1, 3), (2, 3)]);
}

#[test]
fn a_check_reads_the_writes_of_its_load_that_passed_the_check_before() {
    let check = |name| {
        format!("[[check]]\nname = '{name}'\nload = 'second'\nwhen = 'after'\n{READ}\nwithin = '0s'\n")
    };
    let load = |name| format!("[[load]]\nname = '{name}'\nrate = '1/s'\n{WRITE}\n");
    let case = Case::new(
        &[load("first"), load("second"), check("a"), check("b")].concat(),
        1,
    );
    case.phase(0, sound, |service| case.trial.send(service, 1, 2));
    let outcome = case.read_all(loses(1));
    let reads = outcome.lines.iter().filter(|line| !line.control);
    let reads = Vec::from_iter(reads.map(|line| (line.n, line.load, line.check, line.found)));
    assert_eq!(
        reads,
        [
            (2, 1, 0, Found::Kept),
            (1, 1, 0, Found::Gone),
            (2, 1, 1, Found::Kept)
        ]
    );
    let controls = outcome.lines.iter().filter(|line| line.control);
    assert_eq!(
        Vec::from_iter(controls.map(|line| (line.n, line.check))),
        [(2, 0), (2, 1)]
    );
}

#[test]
fn a_missing_write_is_read_with_growing_pauses_until_its_deadline() {
    let outcome = Case::new(&within("9s"), 2).read_all(loses(0));
    assert_eq!(outcome.read_times(0), [1, 202, 603, 1404, 3005, 5006, 7007, 9000]);
    assert_eq!(outcome.stories(), ["gone", "kept"]);
}

#[test]
fn a_miss_is_provisional_until_within_has_passed_since_the_write_and_the_last_fault() {
    // The write is acknowledged at 1 ms of the trial, and first read at 10,001 ms.
    for (time, fault_end, is_effective, story) in [
        ("10s", 0, true, "gone"),
        ("10001ms", 0, true, "gone? gone"),
        ("3s", 7001, true, "gone"),
        ("3s", 7002, true, "gone? gone"),
        ("3s", 7002, false, "gone"),
    ] {
        let mut case = Case::new(&within(time), 2);
        case.trial.faults = vec![kill("last", 0, fault_end), kill("first", 0, 0)];
        case.trial.faults[0].effective.take_if(|_| !is_effective);
        assert_eq!(case.read_all(loses(0)).stories()[0], story, "{time}, {fault_end}");
    }
}

#[test]
fn without_within_a_loss_takes_two_misses_after_the_quiet_period() {
    let outcome = Case::new(&tables(WRITE, READ), 2).read_all(loses(0));
    assert_eq!(outcome.read_times(0), [1, 202, 603, 1404, 3002, 3203]);
    assert_eq!(outcome.stories(), ["gone? gone", "kept"]);
}

#[test]
fn only_a_check_without_within_waits_for_a_backlog() {
    let backlog = |call: &Call, reply| match call.item {
        Some(item @ ..3) if call.at < 2000 * (item as u64 + 1) => not_found(),
        _ => reply,
    };
    let stories = |tables: String| Case::new(&tables, 4).read_all(backlog).stories();
    assert_eq!(stories(within("3s")), ["gone kept", "gone", "gone", "kept"]);
    assert_eq!(
        stories(tables(WRITE, READ)),
        ["gone? kept", "gone? kept", "gone? kept", "kept"]
    );
}

#[test]
fn a_backlog_that_does_not_end_is_a_doubt_and_no_loss() {
    let mut case = Case::new(&tables(WRITE, READ), 5);
    case.check().within = Duration::from_secs(160);
    let outcome = case.read_all(|call, reply| match call.item {
        Some(item) if call.at < 155_000 * item as u64 + 100 => not_found(),
        _ => reply,
    });
    outcome.assert_doubts(&["still appearing after 460s"]);
    assert_eq!(outcome.stories()[..3], ["gone? kept"; 3]);
    assert!(!outcome.is_lost(3) && !outcome.is_lost(4));
}

#[test]
fn a_backlog_may_last_five_minutes_longer_than_the_quiet_period() {
    let doubt = |period, latest, has_appeared| {
        let deadline = Deadline::new(0, period);
        deadline.note_change(7 * SECOND, true);
        deadline.note_change(latest, has_appeared);
        deadline.backlog_doubt("kept").is_some()
    };
    let period = Some(Duration::from_secs(3));
    assert!(doubt(period, 310 * SECOND + 1, true));
    assert!(!doubt(period, 310 * SECOND, true));
    assert!(!doubt(period, 400 * SECOND, false));
    assert!(!doubt(None, 400 * SECOND, true));
}

#[test]
fn the_quiet_period_is_ten_rehearsed_delays_between_the_drain_phase_and_a_minute() {
    let mut case = Case::unrehearsed(&tables(WRITE, READ), 0);
    for (delay, period) in [(0, 3), (200, 3), (500, 5), (7000, 60)] {
        case.check().note_delay(Duration::from_millis(delay));
        assert_eq!(quiet_period(case.check()), Duration::from_secs(period));
    }
}

#[test]
fn a_late_write_must_be_found_four_times_and_then_in_a_streak() {
    let outcome = Case::new(&within("3s"), 2).read_all(shows_from(500));
    assert_eq!(outcome.stories(), ["gone kept", "kept"]);
    let times = outcome.read_times(0);
    assert_eq!(
        (&times[..6], times.len()),
        (&[1, 202, 603, 604, 605, 606][..], 6 + 64)
    );
    let found = outcome.of(0)[1];
    assert_eq!(found.sent, Some(TrialTime(START + 606 * MILLISECOND)));
    assert!(found.transcript.is_some() && found.detail.is_empty());
    outcome.assert_doubts(&[]);
}

#[test]
fn a_write_that_comes_and_goes_is_lost() {
    let outcome = Case::new(&tables(WRITE, READ), 2).read_all(|call, reply| {
        if call.reads(0) && call.repeats % 4 == 0 {
            not_found()
        } else {
            reply
        }
    });
    assert_eq!(outcome.stories(), ["gone? gone", "kept"]);
    let says_so = |line: &&ReadBack| line.detail.contains("other reads have found it");
    assert_eq!(Vec::from_iter(outcome.of(0).iter().map(says_so)), [false, true]);
}

#[test]
fn the_node_that_lacked_a_write_is_asked_again_unless_requests_follow_a_role() {
    for (follows_role, node) in [(false, Some(1)), (true, None)] {
        let mut case = Case::new(&within("3s"), 2);
        case.trial.loads.nodes = vec!["a".into(), "b".into()];
        case.trial.loads.follows_role = follows_role;
        let outcome = case.read_all(|call, reply| Reply {
            node: Some(1),
            ..shows_from(100)(call, reply)
        });
        let nodes = outcome
            .calls
            .iter()
            .map(|call| (call.item, call.request.pace.node));
        let expected = [(Some(1), None), (Some(0), None), (Some(0), node)];
        assert_eq!(Vec::from_iter(nodes.take(3)), expected);
        assert_eq!(outcome.of(0)[1].sent, Some(TrialTime(START + 202 * MILLISECOND)));
        assert!(outcome.of(0)[0].detail.contains("`kept` on `b`"));
    }
}

#[test]
fn every_remaining_node_must_have_a_write_if_the_check_says_so() {
    let mut case = Case::new(&within("0s"), 2);
    case.check().on_all_nodes = true;
    case.trial.loads.nodes = vec!["a".into(), "b".into(), "c".into()];
    case.trial.faults = vec![kill("crash", 1000, 2000)];
    case.trial.faults[0].aftermath.retired = vec!["b".into()];
    let outcome = case.read_all(|call, reply| match call.request.pace.node {
        Some(2) => loses(1)(call, reply),
        _ => reply,
    });
    let results = |write| Vec::from_iter(outcome.of(write).iter().map(|line| (line.node, line.found)));
    assert_eq!(results(0), [(Some(0), Found::Kept), (Some(2), Found::Kept)]);
    assert_eq!(results(1), [(Some(0), Found::Kept), (Some(2), Found::Gone)]);
}

#[test]
fn not_found_is_no_miss_while_a_restarted_service_may_lack_its_routes() {
    // The fault ends 1 s before the read-back, whose timeout is 3 s.
    for (last_status, shown_from, story, last_sent) in [
        (404, 1000, "kept", None),
        (404, u64::MAX, "gone", Some(2000)),
        (400, u64::MAX, "gone", Some(1)),
    ] {
        let mut case = Case::new(&within("0s"), 2);
        case.load(1, |_, _| Reply::new(last_status, ""));
        case.trial.faults = vec![kill("crash", 8000, 9000)];
        let outcome = case.read_all(shows_from(shown_from));
        assert_eq!(outcome.stories(), [story, "kept"]);
        assert_eq!(
            outcome.of(0)[0].sent,
            last_sent.map(|at| TrialTime(START + at * MILLISECOND))
        );
    }
}

#[test]
fn a_loss_is_recorded_with_both_requests_and_the_faults_that_may_have_caused_it() {
    let loss = |faults| {
        let mut case = Case::new(&within("0s"), 2);
        case.trial.faults = faults;
        case.read_all(loses(0)).of(0)[0].clone()
    };
    let line = loss(vec![kill("crash", 2001, 3000)]);
    assert_eq!((line.fault.as_deref(), line.suspects.len()), (Some("crash"), 0));
    assert!(line.detail.contains("404") && line.detail.contains("2.000 s before `crash`"));
    assert!(line.write.unwrap().contains("PUT /items/case-0-1"));
    let transcript = line.transcript.unwrap();
    assert!(transcript.request.contains("GET /items/case-0-1") && transcript.response == "404");
    assert!(line.outage.is_none() && !line.early && !line.overwritten && !line.unreadable);

    let line = loss(vec![kill("b", 4000, 5000), kill("a", 2000, 3000)]);
    assert_eq!(
        (line.fault, line.suspects),
        (None, vec!["a".to_owned(), "b".to_owned()])
    );
}

#[test]
fn a_fault_is_a_suspect_if_it_took_effect_and_touches_the_time_of_the_loss() {
    let mut faults = [kill("crash", 2, 4)];
    let touches = |faults: &[_], from, to| blame::any_between(faults, from * MILLISECOND, to * MILLISECOND);
    let spans = [(0, 1), (0, 2), (4, 9), (5, 9)];
    assert_eq!(
        spans.map(|(from, to)| touches(&faults, from, to)),
        [false, true, true, false]
    );
    faults[0].effective = None;
    assert!(!touches(&faults, 0, 9));
}

#[test]
fn a_sentence_names_at_most_four_suspects() {
    let write = Case::new(&within("0s"), 1).trial.recorder.acked(0);
    let faults = ["a", "b", "c", "d", "e"].map(|name| kill(name, 5, 6));
    let text = |count| blame::describe_timing(write, &Vec::from_iter(faults.iter().take(count)));
    assert!(text(4).contains("`a`; `b` or `c` or `d` may"));
    assert!(text(5).contains("`a`; `b` or `c` or `d` or another fault may"));
}

#[test]
fn an_early_pass_records_only_misses_and_their_ends() {
    let case = Case::new(&within("1s"), 4);
    let outcome = case.read_recent(5000, |call, reply| match call.item {
        Some(0) => not_found(),
        Some(1) if call.repeats == 0 => not_found(),
        Some(2) => Reply::new(500, ""),
        _ => reply,
    });
    assert_eq!(outcome.stories(), ["gone", "gone kept", "", ""]);
    assert_eq!(
        [0, 1, 2, 3].map(|item| outcome.read_times(item).len()),
        [4, 2, 1, 1]
    );
    assert!(outcome.lines.iter().all(|line| line.early && !line.control));
    assert!(outcome.calls.iter().all(|call| call.request.pace.readers == 2));

    // The next one leaves out the write that is still missing.
    let items = case
        .read_recent(7000, sound)
        .calls
        .into_iter()
        .map(|call| call.item);
    assert_eq!(Vec::from_iter(items), [Some(3), Some(2), Some(1)]);
}

#[test]
fn an_early_pass_narrows_the_blame_to_one_fault() {
    let mut case = Case::new(&within("0s"), 3);
    case.trial.faults = vec![kill("first", 1000, 2000)];
    case.read_recent(3000, loses(0));
    case.trial.faults.push(kill("second", 4000, 5000));
    let outcome = case.read_all(|call, reply| loses(0)(call, loses(1)(call, reply)));
    let blamed = |write| Vec::from_iter(outcome.of(write).iter().map(|line| line.fault.clone().unwrap()));
    assert_eq!(blamed(0), ["first", "first"]);
    assert_eq!(blamed(1), ["second"]);
}

#[test]
fn all_but_the_newest_write_to_a_shared_item_are_overwritten() {
    let shared = tables(
        "request = 'PUT /one'",
        &READ_STATUS.replace("items/{{ id }}", "one"),
    );
    let case = Case::unrehearsed(&shared, 3);
    // A later write may replace the newest, so an early pass records that one.
    assert_eq!(case.read_recent(5000, sound).stories(), ["", "", "kept"]);
    let outcome = case.read_all(sound);
    assert_eq!(
        [0, 1, 2].map(|write| outcome.of(write)[0].overwritten),
        [true, true, false]
    );
}

#[test]
fn sets_of_writes_work_across_their_words() {
    let (left, right) = (
        Writes::from_iter([0, 63, 64, 65, 200]),
        Writes::from_iter([1, 63, 65, 130]),
    );
    let result = |operation: fn(&mut Writes, &Writes)| {
        let mut result = left.clone();
        operation(&mut result, &right);
        (result.count(), Vec::from_iter(result.newest_first()))
    };
    assert_eq!(result(Writes::add_all), (7, vec![200, 130, 65, 64, 63, 1, 0]));
    assert_eq!(result(Writes::remove_all), (3, vec![200, 64, 0]));
    assert_eq!(result(Writes::keep_common), (2, vec![65, 63]));
}

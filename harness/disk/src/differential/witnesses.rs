//! Programs with a state that a real file system left. Tally's side of each is tested without root.

use tally_core::{CrashState, DataState, NameState};

use super::bench::Bench;
use super::outcomes::Outcomes;
use super::program::{Program, State};
use super::promises::Promises;
use super::real::Kind;
use super::{is_known_departure, real_disk};
use crate::ext4::OnExt4;

/// One row for each class of states of which Tally says "ext4 can leave this state": the class, a program, the kind
/// of power loss, and the state that it leaves.
const WITNESSES: [(&str, &str, DataState, &str); 11] = [
    (
        "nothing is lost",
        "create b; write b 0..1; syncfs .",
        DataState::Synced,
        "a=oooooo b=2 d/c=oooooooo",
    ),
    (
        "the latest names are lost",
        "create b; fsync b; rename b a; unlink d/c",
        DataState::Synced,
        "a=oooooo b= d/c=oooooooo",
    ),
    (
        "a file loses all its unsynced writes",
        "write a 0..1; create b; write b 0..1; fsync .",
        DataState::Synced,
        "a=oooooo b= d/c=oooooooo",
    ),
    (
        "a truncation is lost",
        "truncate a 0..0; write a 0..1",
        DataState::Synced,
        "a=oooooo d/c=oooooooo",
    ),
    (
        "a file ends between two writes",
        "write d/c 8..9; sync-file-range d/c 8..9; fsync .; write d/c 9..10",
        DataState::Torn,
        "a=oooooo d/c=oooooooo1",
    ),
    (
        "an append is cut between pages",
        "write a 6..14; sync-file-range a 8..12; sync-file-range a 4..8; fsync .",
        DataState::Torn,
        "a=oooooo111111 d/c=oooooooo",
    ),
    (
        "only some pages of an overwrite survive",
        "write d/c 2..6; sync-file-range d/c 4..8",
        DataState::Reordered,
        "a=oooooo d/c=oooo11oo",
    ),
    (
        "an append reads as zeros",
        "write a 6..7; fsync .",
        DataState::Reordered,
        "a=oooooo. d/c=oooooooo",
    ),
    (
        "an append has a gap",
        "write d/c 8..12; write d/c 12..16; sync-file-range d/c 12..16; fsync .",
        DataState::Reordered,
        "a=oooooo d/c=oooooooo....2222",
    ),
    (
        "an overwrite survives an earlier append",
        "write d/c 8..9; write d/c 0..1; sync-file-range d/c 0..1",
        DataState::Reordered,
        "a=oooooo d/c=2ooooooo",
    ),
    (
        "a file that replaced another has zeros",
        "write a 6..7; rename a d/c; fsync .",
        DataState::Reordered,
        "d/c=oooooo.",
    ),
];

/// Shrunk programs whose state on ext4 or XFS an earlier disk could not leave.
const ONCE_IMPOSSIBLE: &[(&str, &str)] = &[
    (
        "truncate d/c 0..0; write d/c 2..6; allocate d/c 4..5; msync d/c 1..2",
        "a=oooooo d/c=..22.",
    ),
    (
        "write a 6..7; write a 11..15; msync a 1..5",
        "a=oooooo1 d/c=oooooooo",
    ),
    ("truncate a 0..2; write a 4..8; msync a 2..4", "a=oo d/c=oooooooo"),
    (
        "write d/c 8..12; punch d/c 7..10; msync d/c 1..4",
        "a=oooooo d/c=oooooooo..",
    ),
    (
        "write-dsync d/c 12..14; punch d/c 11..16; msync d/c 0..4",
        "a=oooooo d/c=oooooooo......",
    ),
    ("write a 0..1; write-dsync a 4..5", "a=oooo2o d/c=oooooooo"),
    ("truncate a 0..1; sync-file-range a 0..1", "a=o...oo d/c=oooooooo"),
    (
        "write a 6..14; allocate a 0..9; fsync .",
        "a=oooooo... d/c=oooooooo",
    ),
];

fn ordered(data: DataState) -> CrashState {
    CrashState {
        data,
        names: NameState::Ordered,
        ..CrashState::default()
    }
}

/// What Tally says about ext4 when a program first leaves `expected`.
fn claim(
    bench: &mut Bench,
    program: &'static str,
    state: CrashState,
    expected: &'static str,
) -> Option<OnExt4> {
    (0..2_000).find_map(|seed| {
        bench.run(&Program::parse(program));
        let (left, loss) = bench.lose_power(state, seed);
        (left == State::parse(expected)).then_some(loss.on_ext4)
    })
}

/// The state of a program that has lost all that `names = "ordered"` can take.
fn state_after_greatest_loss(bench: &mut Bench, program: &'static str) -> String {
    bench.run(&Program::parse(program));
    let state = CrashState {
        lost_names: Some(u32::MAX),
        ..ordered(DataState::Synced)
    };
    bench.lose_power(state, 0).0.to_string()
}

#[test]
fn ext4_leaves_a_state_of_each_class_that_it_is_said_to() {
    let Some(mut bench) = Bench::new() else { return };
    let Some(mut ext4) = real_disk(Kind::Ext4) else {
        return;
    };
    let mut unseen = Vec::new();
    for (class, program, _, expected) in WITNESSES {
        // Anybody's `sync`, or the journal's timer, can save more than the program did.
        let mut tries = (0..20).map(|_| bench.crash_on(&mut ext4, &Program::parse(program)));
        if !tries.any(|state| state == State::parse(expected)) {
            unseen.push(format!(
                "{class}: ext4 left {}",
                bench.crash_on(&mut ext4, &Program::parse(program))
            ));
        }
    }
    assert!(unseen.is_empty(), "{unseen:#?}");
}

#[test]
fn the_disk_leaves_each_witness_and_says_that_ext4_can() {
    let Some(mut bench) = Bench::new() else { return };
    for (class, program, data, expected) in WITNESSES {
        assert_eq!(
            claim(&mut bench, program, ordered(data), expected),
            Some(OnExt4::Observed),
            "{class}"
        );
    }
}

#[test]
fn of_other_states_it_says_only_that_ext4_avoids_names_that_never_were() {
    let Some(mut bench) = Bench::new() else { return };
    let (any, kept) = (NameState::Any, NameState::Kept);
    for (program, names, left, expected) in [
        ("create b; unlink a", any, "d/c=oooooooo", OnExt4::Avoided),
        // ext4 commits the name of a synced file, but does not promise to.
        ("create b; fsync b", any, "a=oooooo d/c=oooooooo", OnExt4::Unknown),
        (
            "create b; write b 0..1; rename b a",
            kept,
            "a= d/c=oooooooo",
            OnExt4::Unknown,
        ),
        (
            "truncate a 0..0; fsync .",
            kept,
            "a=oooooo d/c=oooooooo",
            OnExt4::Unknown,
        ),
        (
            "create b; allocate b 0..4; unlink a",
            kept,
            "b= d/c=oooooooo",
            OnExt4::Unknown,
        ),
    ] {
        let state = CrashState {
            names,
            ..CrashState::default()
        };
        assert_eq!(
            claim(&mut bench, program, state, left),
            Some(expected),
            "{program}"
        );
    }
}

#[test]
fn a_synchronous_write_and_an_msync_cover_only_their_own_pages() {
    let Some(mut bench) = Bench::new() else { return };
    for (program, expected) in [
        ("write a 4..5; write-dsync a 0..1", "a=2ooooo"),
        ("write a 4..5; write-sync a 0..1", "a=2ooooo"),
        ("write a 4..5; write-rwf-dsync a 0..1", "a=2ooooo"),
        ("write a 4..5; write-msync a 0..1", "a=2ooooo"),
        ("write a 0..6; msync a 4..5", "a=oooo11"),
        (
            "write a 0..1; write a 6..8; write-dsync a 12..13",
            "a=oooooo......3",
        ),
        ("truncate a 0..0; write a 4..5; write-dsync a 0..1", "a=3"),
        // The next sync is a whole one again.
        ("write a 4..5; write-msync a 0..1; fdatasync a", "a=2ooo1o"),
    ] {
        assert_eq!(
            state_after_greatest_loss(&mut bench, program),
            format!("{expected} d/c=oooooooo"),
            "{program}"
        );
    }
}

#[test]
fn a_sync_commits_the_names_that_it_commits_on_ext4() {
    let Some(mut bench) = Bench::new() else { return };
    for (program, is_committed) in [
        ("rename a b; fsync d", true),
        ("rename a b; syncfs .", true),
        ("rename a b; write d/c 0..1; fsync d/c", true),
        ("write d/c 8..9; rename a b; fdatasync d/c", true),
        (
            "allocate d/c 8..12; fsync d/c; rename a b; write d/c 8..9; fdatasync d/c",
            true,
        ),
        ("rename a b; write d/c 0..1; fdatasync d/c", false),
        ("rename a b; fsync d/c", false),
    ] {
        assert_eq!(
            state_after_greatest_loss(&mut bench, program).starts_with("b="),
            is_committed,
            "{program}"
        );
    }
}

#[test]
fn syncfs_makes_every_file_and_name_durable() {
    let Some(mut bench) = Bench::new() else { return };
    bench.run(&Program::parse(
        "create b; write b 0..1; write-mapped a 0..1; unlink d/c; syncfs d",
    ));
    let state = CrashState {
        names: NameState::Any,
        lost_names: Some(u32::MAX),
        ..CrashState::default()
    };
    assert_eq!(bench.lose_power(state, 0).0.to_string(), "a=3ooooo b=2");
}

#[test]
fn the_disk_can_leave_each_state_that_it_once_could_not() {
    let Some(mut bench) = Bench::new() else { return };
    for (program, state) in ONCE_IMPOSSIBLE {
        bench.run(&Program::parse(program));
        let mut outcomes = Outcomes::new(bench.disk.volume.tree());
        assert!(outcomes.can_leave(&State::parse(state)), "{program}");
    }
}

#[test]
fn only_the_two_known_departures_are_excused() {
    const INNER_SYNC: &str = "write a 11..12; write-dsync a 6..7";
    const REGROWTH: &str = "truncate a 0..1; write a 5..10; msync a 6..9";
    let Some(mut bench) = Bench::new() else { return };
    for (kind, program, state, is_excused) in [
        (Kind::Ext4, INNER_SYNC, "a=oooooo d/c=oooooooo", true),
        (
            Kind::Ext4,
            "write a 9..14; write-msync a 1..5",
            "a=o2222o d/c=oooooooo",
            true,
        ),
        (
            Kind::Ext4,
            "write a 11..15; write-msync a 0..6; truncate a 0..3",
            "a=222222 d/c=oooooooo",
            true,
        ),
        (Kind::Ext4, INNER_SYNC, "a=ooooo d/c=oooooooo", false),
        (Kind::Ext4, INNER_SYNC, "a=oooooo. d/c=oooooooo", false),
        (Kind::Ext4, "write-dsync a 6..7", "a=oooooo d/c=oooooooo", false),
        (Kind::Xfs, INNER_SYNC, "a=oooooo d/c=oooooooo", false),
        (Kind::Xfs, REGROWTH, "a=oooo.22222 d/c=oooooooo", true),
        (Kind::Xfs, REGROWTH, "a=ooooo22222 d/c=oooooooo", false),
        (Kind::Ext4, REGROWTH, "a=oooo.22222 d/c=oooooooo", false),
    ] {
        let (program, state) = (Program::parse(program), State::parse(state));
        let promises = Promises::after(&program).unwrap();
        bench.run(&program);
        let mut outcomes = Outcomes::new(bench.disk.volume.tree());
        assert!(!outcomes.can_leave(&state), "{program}: {state}");
        let is_known = is_known_departure(kind, &promises, &mut outcomes, &state);
        assert_eq!(is_known, is_excused, "{kind:?}, {program}: {state}");
    }
}

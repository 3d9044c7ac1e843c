//! Runs generated programs on Tally's disk and on real file systems, and compares what a crash leaves.
//!
//! `TALLY_TEST_SEEDS=0..10000 cargo test -p tally-disk --lib laws`, as root, runs more of them.
//!
//! A program has three to ten calls on up to four names in two directories. It never calls `sync`, which would reach
//! every disk of the machine, and `sync_file_range` stands for the kernel's own write-back. A copy of the mounted
//! loop device holds what a power loss would leave, and the test makes the choices of Tally's power loss in every way
//! until it finds that state.
//!
//! A copy has every write that the device has completed. A real disk can also lose or reorder those since its last
//! flush, and tear a page: Tally leaves such states, but does not attribute them to ext4. A witness stands for a
//! class of states, and does not say how likely they are.

mod bench;
mod generator;
mod outcomes;
mod program;
mod promises;
mod real;
mod witnesses;

use std::collections::BTreeSet;
use std::io::Write as _;
use std::ops::Range;

use tally_core::{CrashState, DataState, NameState};

use self::bench::Bench;
use self::generator::{generate, shrink};
use self::outcomes::Outcomes;
use self::program::{Program, SECTORS_PER_CELL, State};
use self::promises::Promises;
use self::real::{Kind, RealDisk};
use crate::skip;

/// A test stops after this many disagreements, because each takes long to shrink.
const MAX_DISAGREEMENTS: usize = 12;
const DATA_STATES: [DataState; 4] = [
    DataState::Synced,
    DataState::Torn,
    DataState::Reordered,
    DataState::Kept,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Law {
    /// Every state that a real file system leaves is one that Tally's disk can leave.
    RealStatesArePossible,
    /// Tally's disk takes away nothing that is promised to be durable.
    PromisesAreKept,
    /// A real file system keeps the same promises. If it does not, these tests have misread them.
    PromisesAreReal,
    /// `names = "ordered"` undoes no operation that ext4 has committed.
    CommitsAreKept,
    /// ext4 leaves the names of some moment, which is all that "ext4 avoids it" claims.
    NamesAreInOrder,
}

/// The law that a program breaks, and the state that shows it.
type Breach = Option<(Law, State)>;

fn real_disk(kind: Kind) -> Option<RealDisk> {
    if !rustix::process::geteuid().is_root() {
        skip::skip("only root can mount a loop device");
        return None;
    }
    let made = RealDisk::new(kind);
    made.inspect_err(|why| skip::skip(format_args!("no {} on a loop device: {why}", kind.name())))
        .ok()
}

fn seeds(default: Range<u64>) -> Range<u64> {
    let Ok(range) = std::env::var("TALLY_TEST_SEEDS") else {
        return default;
    };
    let (start, end) = range.split_once("..").unwrap();
    start.parse().unwrap()..end.parse().unwrap()
}

/// Fails with the shrunk programs of these seeds that `find_breach` objects to.
fn assert_laws_hold(name: &str, seeds: Range<u64>, mut find_breach: impl FnMut(&Program, u64) -> Breach) {
    let mut disagreements = BTreeSet::new();
    for seed in seeds.clone() {
        if (seed + 1).is_multiple_of(1_000) {
            writeln!(std::io::stderr(), "{name}: program {} of {seeds:?}", seed + 1).unwrap();
        }
        let program = generate(seed);
        let Some((law, mut state)) = find_breach(&program, seed) else {
            continue;
        };
        let shrunk = shrink(program, |shorter| match find_breach(shorter, seed) {
            Some((broken, shown)) if broken == law => {
                state = shown;
                true
            }
            _ => false,
        });
        let disagreement = format!("{law:?}, seed {seed}: `{shrunk}` left `{state}`");
        println!("{name}: {disagreement}");
        disagreements.insert(disagreement);
        if disagreements.len() == MAX_DISAGREEMENTS {
            break;
        }
    }
    assert!(disagreements.is_empty(), "{name}: {disagreements:#?}");
}

/// Looks for a broken promise in draws of each kind of state, and then in a power loss as programs see it.
fn broken_promise(bench: &mut Bench, program: &Program, seed: u64) -> Breach {
    bench.run(program);
    let mut outcomes = Outcomes::new(bench.disk.volume.tree());
    let mut states = Vec::new();
    for data in DATA_STATES {
        states.extend(outcomes.draw(data, seed));
    }
    for other_seed in 1..=3 {
        states.extend(outcomes.draw(DataState::Reordered, seed + (other_seed << 32)));
    }
    drop(outcomes);

    let state = CrashState {
        data: DATA_STATES[seed as usize % 4],
        names: [NameState::Kept, NameState::Ordered, NameState::Any][seed as usize % 3],
        ..CrashState::default()
    };
    states.push(bench.lose_power(state, seed).0);

    let promises = Promises::after(program).unwrap();
    let broken = states.into_iter().find(|state| !promises.allow(state))?;
    Some((Law::PromisesAreKept, broken))
}

/// Whether a state that Tally's disk cannot leave shows the one known departure of its file system, and nothing else.
fn is_known_departure(kind: Kind, promises: &Promises, outcomes: &mut Outcomes<'_>, state: &State) -> bool {
    match kind {
        // ext4 does not record the length that a sync needs if its page has a block already, so it loses the synced bytes. No
        // disk can both leave this state and keep the promise of open(2).
        Kind::Ext4 => {
            promises.has_lost_inner_sync(state)
                && outcomes.can_reorder_until(state, &|ours, real| ours.starts_with(real))
        }
        // XFS can bring back the bytes that a truncation removed from its last page. Tally's disk leaves zeros there.
        Kind::Xfs => {
            let matches = |ours: &[u8], real: &[u8]| {
                ours.len() == real.len()
                    && ours.iter().zip(real).enumerate().all(|(sector, (ours, real))| {
                        let cell = (sector / SECTORS_PER_CELL, *real);
                        ours == real || *ours == b'.' && promises.truncated_within_page.contains(&cell)
                    })
            };
            promises.allow(state) && outcomes.can_reorder_until(state, &matches)
        }
    }
}

/// Runs `program` on both disks, and returns the law that it breaks, if any. A state that is a known departure of the
/// real file system is counted in `departures` instead.
fn disagreement(bench: &mut Bench, real: &mut RealDisk, program: &Program, departures: &mut u32) -> Breach {
    let promises = Promises::after(program).unwrap();
    let state = bench.crash_on(real, program);
    bench.run(program);
    let mut outcomes = Outcomes::new(bench.disk.volume.tree());

    let broken = if !promises.allow(&state) {
        Some(Law::PromisesAreReal)
    } else if outcomes.can_leave(&state) {
        None
    } else {
        Some(Law::RealStatesArePossible)
    };
    if let Some(law) = broken {
        if !is_known_departure(real.kind, &promises, &mut outcomes, &state) {
            return Some((law, state));
        }
        *departures += 1;
    }
    let moments = promises.past_paths.len() - outcomes.most_undone_in_order();
    drop(outcomes);
    if real.kind != Kind::Ext4 {
        return None;
    }

    if !promises.past_paths.contains(&state.paths()) {
        return Some((Law::NamesAreInOrder, state));
    }
    // Anybody's `sync`, or the journal's timer, can commit more than the program did, but not every time.
    let is_ahead = |state: &State| !promises.past_paths[..moments].contains(&state.paths());
    if is_ahead(&state) && (0..5).all(|_| is_ahead(&bench.crash_on(real, program))) {
        return Some((Law::CommitsAreKept, state));
    }
    None
}

fn compare_with(kind: Kind, default_seeds: Range<u64>) {
    let Some(mut bench) = Bench::new() else { return };
    let Some(mut real) = real_disk(kind) else { return };
    let mut departures = 0;
    assert_laws_hold(kind.name(), seeds(default_seeds), |program, _| {
        disagreement(&mut bench, &mut real, program, &mut departures)
    });
    println!(
        "{}: {departures} program(s) showed its known departure",
        kind.name()
    );
}

#[test]
fn the_laws_hold_for_what_is_promised() {
    let Some(mut bench) = Bench::new() else { return };
    assert_laws_hold("promises", seeds(0..150), |program, seed| {
        broken_promise(&mut bench, program, seed)
    });
}

#[test]
fn the_laws_hold_for_what_ext4_leaves() {
    compare_with(Kind::Ext4, 0..150);
}

#[test]
fn the_laws_hold_for_what_xfs_leaves() {
    compare_with(Kind::Xfs, 0..50);
}

//! All the states that Tally's disk can leave of a program, found by making each choice of a power loss in every way.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::MutexGuard;

use fuser::INodeNo;
use rand::SeedableRng as _;
use rand_chacha::ChaCha8Rng;
use tally_core::{CrashState, DataState, NameState};

use super::bench::DIRECTORY;
use super::program::{PATHS, State, sectors};
use crate::dice::Dice;
use crate::names::{Entry, Operation};
use crate::redo::redo;
use crate::tree::Tree;

/// Dice that go through all sequences of choices, as an odometer goes through numbers.
#[derive(Default)]
struct Odometer {
    /// Each choice with the number of its alternatives.
    choices: Vec<(usize, usize)>,
    next_choice: usize,
}

impl Dice for Odometer {
    fn below(&mut self, count: usize) -> usize {
        if self.next_choice == self.choices.len() {
            self.choices.push((0, count));
        }
        self.next_choice += 1;
        self.choices[self.next_choice - 1].0
    }

    fn chance(&mut self, _: f64) -> bool {
        self.below(2) == 1
    }
}

impl Odometer {
    /// Moves on to the next sequence. Returns false after the last.
    fn advance(&mut self) -> bool {
        self.next_choice = 0;
        while let Some((choice, count)) = self.choices.pop() {
            if choice + 1 < count {
                self.choices.push((choice + 1, count));
                return true;
            }
        }
        false
    }
}

/// Whether the content of a file on Tally's disk is as good as a real one.
type Matches<'a> = &'a dyn Fn(&[u8], &[u8]) -> bool;

/// The inode that each path names.
type Naming = BTreeMap<&'static str, u64>;

/// The disk just after a program. Its files are tried out in place, and get their changes back when this is dropped.
pub(super) struct Outcomes<'a> {
    tree: MutexGuard<'a, Tree>,
    /// Every naming that a power loss with `names = "any"` can leave.
    namings: BTreeSet<Naming>,
}

impl<'a> Outcomes<'a> {
    pub(super) fn new(mut tree: MutexGuard<'a, Tree>) -> Self {
        let (mut namings, mut dice) = (BTreeSet::new(), Odometer::default());
        let any = CrashState {
            names: NameState::Any,
            ..CrashState::default()
        };
        loop {
            let undone = tree.names.clone().crash(any, &mut dice);
            namings.insert(naming_without(&mut tree, &undone));
            if !dice.advance() {
                return Self { tree, namings };
            }
        }
    }

    /// The most directory operations that `names = "ordered"` undoes.
    pub(super) fn most_undone_in_order(&self) -> usize {
        let state = CrashState {
            names: NameState::Ordered,
            lost_names: Some(u32::MAX),
            ..CrashState::default()
        };
        self.tree
            .names
            .clone()
            .crash(state, &mut Odometer::default())
            .len()
    }

    fn inodes(&self) -> BTreeSet<u64> {
        self.namings.iter().flat_map(Naming::values).copied().collect()
    }

    fn content(&mut self, inode: u64, data: DataState, dice: &mut dyn Dice) -> Vec<u8> {
        let changes = self.tree.journal.changes(inode).to_vec();
        let content = &mut self.tree.inode(INodeNo(inode)).unwrap().content;
        content.roll_back().unwrap();
        redo(&changes, content, data, None, dice).unwrap();
        sectors(&content.read(0, u64::MAX).unwrap())
    }

    /// One draw of the files' contents, under all names that they can have.
    pub(super) fn draw(&mut self, data: DataState, seed: u64) -> Vec<State> {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut contents = BTreeMap::new();
        for inode in self.inodes() {
            contents.insert(inode, self.content(inode, data, &mut random));
        }
        let state = |naming: &Naming| {
            State(
                naming
                    .iter()
                    .map(|(path, inode)| (*path, contents[inode].clone()))
                    .collect(),
            )
        };
        self.namings.iter().map(state).collect()
    }

    /// Whether some seed gives this state with `names = "any"`.
    pub(super) fn can_leave(&mut self, state: &State) -> bool {
        self.draw(DataState::Synced, 0).contains(state)
            || self.can_reorder_until(state, &|ours, real| ours == real)
    }

    /// Whether `state = "reordered"` can leave files that each `matches` that of this state. Each file has its own draws.
    pub(super) fn can_reorder_until(&mut self, state: &State, matches: Matches<'_>) -> bool {
        self.namings.clone().iter().any(|naming| {
            naming.keys().eq(state.0.keys())
                && naming
                    .iter()
                    .all(|(path, inode)| self.can_reorder_file_to(*inode, &state.0[path], matches))
        })
    }

    fn can_reorder_file_to(&mut self, inode: u64, sectors: &[u8], matches: Matches<'_>) -> bool {
        // The first choice is between pages and sectors. A loop device writes whole pages, and sectors are far too many.
        let mut dice = Odometer {
            choices: vec![(0, 1)],
            next_choice: 0,
        };
        while !matches(&self.content(inode, DataState::Reordered, &mut dice), sectors) {
            if !dice.advance() {
                return false;
            }
        }
        true
    }
}

impl Drop for Outcomes<'_> {
    fn drop(&mut self) {
        for inode in self.inodes() {
            self.content(inode, DataState::Kept, &mut Odometer::default());
        }
    }
}

/// The names once the `undone` operations, newest first, are taken back.
fn naming_without(tree: &mut Tree, undone: &[(u64, Operation)]) -> Naming {
    let mut look_up = |(parent, name): &Entry| {
        let directory = tree.inode(INodeNo(*parent)).unwrap();
        directory.entries.get(name).map(|inode| inode.0)
    };
    let top = look_up(&(INodeNo::ROOT.0, DIRECTORY.into())).unwrap();

    let mut naming = Naming::new();
    for path in PATHS {
        let entry: Entry = match path.split_once('/') {
            Some((directory, name)) => (look_up(&(top, directory.into())).unwrap(), name.into()),
            None => (top, path.into()),
        };
        let mut inode = look_up(&entry);
        for (_, operation) in undone {
            if operation.from.as_ref() == Some(&entry) {
                inode = Some(operation.inode);
            } else if operation.to.as_ref() == Some(&entry) {
                inode = operation.replaced;
            }
        }
        naming.extend(inode.map(|inode| (path, inode)));
    }
    naming
}

//! What POSIX and Linux promise of a program's files after a crash. It shares no code with the disk.
//!
//! A cell holds what it held at the last sync that covered it, or anything that was written there since. The same goes for a
//! length, and for a name, which only a sync of its directory or of the file system covers (fsync(2), open(2), msync(2)).
//!
//! `program.rs` describes how a file is written as cells of 1 KiB, each filled with one character of [`MARKS`].

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};

use super::program::{
    AT_FIRST, Call, DIRECTORIES, MARKS, MAX_CELLS, PATHS, Program, SECTORS_PER_CELL, State, Step,
};

const CELLS_PER_PAGE: usize = 4;

#[derive(Debug)]
struct File {
    current: Vec<u8>,
    /// What each cell may hold after a crash, oldest first.
    marks: Vec<Vec<u8>>,
    /// The cells that hold written data, which may be zeros.
    written: BTreeSet<usize>,
    lengths: RangeInclusive<usize>,
    /// The least length without the syncs of ranges that did not extend the file themselves.
    least_without_inner_syncs: usize,
    /// The lengths that those syncs have ruled out. A later truncation can make them look allowed again.
    ruled_out_by_inner_syncs: BTreeSet<usize>,
}

impl File {
    fn durable(current: Vec<u8>) -> Self {
        let marks = (0..MAX_CELLS).map(|cell| vec![current.get(cell).copied().unwrap_or(b'.')]);
        Self {
            marks: marks.collect(),
            written: BTreeSet::new(),
            lengths: current.len()..=current.len(),
            least_without_inner_syncs: current.len(),
            ruled_out_by_inner_syncs: BTreeSet::new(),
            current,
        }
    }

    fn sync(&mut self) {
        *self = Self::durable(self.current.clone());
    }

    fn sync_range(&mut self, cells: Range<usize>) {
        for cell in cells {
            // It must be possible to read what was written.
            if self.written.contains(&cell) {
                self.lengths = (cell + 1).max(*self.lengths.start())..=*self.lengths.end();
            }
            self.marks[cell] = vec![self.current[cell]];
        }
        self.ruled_out_by_inner_syncs
            .extend(self.least_without_inner_syncs..*self.lengths.start());
    }

    /// The cells of the pages that `cells` touch.
    fn whole_pages(&self, cells: &Range<usize>) -> Range<usize> {
        let end = cells.end.next_multiple_of(CELLS_PER_PAGE).min(self.current.len());
        cells.start / CELLS_PER_PAGE * CELLS_PER_PAGE..end
    }

    fn resize(&mut self, length: usize) {
        self.fill(length..self.current.len(), b'.');
        self.current.resize(length, b'.');
        self.least_without_inner_syncs = self.least_without_inner_syncs.min(length);
        self.lengths = length.min(*self.lengths.start())..=length.max(*self.lengths.end());
    }

    fn extend(&mut self, length: usize) {
        self.resize(length.max(self.current.len()));
    }

    fn fill(&mut self, cells: Range<usize>, mark: u8) {
        for cell in cells.start..cells.end.min(self.current.len()) {
            self.current[cell] = mark;
            self.marks[cell].push(mark);
            if mark == b'.' {
                self.written.remove(&cell);
            } else {
                self.written.insert(cell);
            }
        }
    }

    fn allows(&self, sectors: &[u8], least_length: usize) -> bool {
        let lengths = least_length * SECTORS_PER_CELL..=self.lengths.end() * SECTORS_PER_CELL;
        let mut cells = sectors.chunks(SECTORS_PER_CELL).zip(&self.marks);
        lengths.contains(&sectors.len())
            && cells.all(|(cell, marks)| cell.iter().all(|mark| marks.contains(mark)))
    }
}

#[derive(Debug)]
pub(super) struct Promises {
    files: Vec<File>,
    /// The index of the file that each path names now.
    names: BTreeMap<&'static str, usize>,
    /// What each path may name after a crash.
    possible_names: BTreeMap<&'static str, Vec<Option<usize>>>,
    /// The paths that existed at first, and after each directory operation.
    pub(super) past_paths: Vec<Vec<&'static str>>,
    /// The cells that a truncation removed from a page that it kept, each with every mark that it may have had on the disk.
    pub(super) truncated_within_page: BTreeSet<(usize, u8)>,
    steps: usize,
}

impl Promises {
    /// None if a step of the program is not possible.
    pub(super) fn after(program: &Program) -> Option<Self> {
        let at_first = State::parse(AT_FIRST);
        let cells = |sectors: &Vec<u8>| sectors.iter().step_by(SECTORS_PER_CELL).copied().collect();
        let mut promises = Self {
            files: at_first.0.values().map(cells).map(File::durable).collect(),
            names: at_first.paths().into_iter().zip(0..).collect(),
            possible_names: BTreeMap::new(),
            past_paths: vec![at_first.paths()],
            truncated_within_page: BTreeSet::new(),
            steps: 0,
        };
        promises.sync_everything();
        for step in &program.0 {
            if !promises.perform(step) {
                return None;
            }
        }
        Some(promises)
    }

    /// In cells; 0 if there is no such file.
    pub(super) fn length(&self, path: &str) -> usize {
        self.names
            .get(path)
            .map_or(0, |file| self.files[*file].current.len())
    }

    /// Returns false, and changes nothing, if the step would fail or do nothing.
    pub(super) fn perform(&mut self, step: &Step) -> bool {
        let (source, target) = (
            self.names.get(step.path).copied(),
            self.names.get(step.target).copied(),
        );
        let is_directory = DIRECTORIES.contains(&step.path);
        match (step.call, source) {
            (Call::Syncfs, _) if is_directory => self.sync_everything(),
            (Call::Fsync | Call::Fdatasync, _) if is_directory => self.sync_directory(step.path),
            (Call::Create, None) if !is_directory => {
                self.files.push(File::durable(Vec::new()));
                self.set_names(&[(step.path, Some(self.files.len() - 1))]);
            }
            (Call::Unlink, Some(_)) => self.set_names(&[(step.path, None)]),
            (Call::Link, Some(_)) if target.is_none() => self.set_names(&[(step.target, source)]),
            (Call::Rename, Some(_)) if target != source => {
                self.set_names(&[(step.path, None), (step.target, source)]);
            }
            (_, Some(file)) => {
                if !change(&mut self.files[file], step, MARKS[self.steps]) {
                    return false;
                }
                if step.call == Call::Truncate {
                    for cell in step.cells.end..step.cells.end.next_multiple_of(CELLS_PER_PAGE) {
                        let marks = self.files[file].marks[cell].iter();
                        self.truncated_within_page.extend(marks.map(|mark| (cell, *mark)));
                    }
                }
            }
            (_, None) => return false,
        }
        self.steps += 1;
        true
    }

    fn set_names(&mut self, changes: &[(&'static str, Option<usize>)]) {
        for &(path, file) in changes {
            self.names.remove(path);
            self.names.extend(file.map(|file| (path, file)));
            self.possible_names.entry(path).or_default().push(file);
        }
        self.past_paths.push(self.names.keys().copied().collect());
    }

    fn sync_directory(&mut self, directory: &str) {
        for path in PATHS {
            if path.split_once('/').map_or(".", |(parent, _)| parent) == directory {
                self.possible_names
                    .insert(path, vec![self.names.get(path).copied()]);
            }
        }
    }

    fn sync_everything(&mut self) {
        for directory in DIRECTORIES {
            self.sync_directory(directory);
        }
        self.files.iter_mut().for_each(File::sync);
    }

    /// Whether a state keeps every promise.
    pub(super) fn allow(&self, state: &State) -> bool {
        self.allow_from(state, |file| *file.lengths.start())
    }

    /// Whether a file lacks the length that a sync within its unsynced extension has promised, and all other promises are kept.
    pub(super) fn has_lost_inner_sync(&self, state: &State) -> bool {
        let is_short = state.0.iter().any(|(path, sectors)| {
            let length = sectors.len() / SECTORS_PER_CELL;
            let mut files = self.possible_names[path].iter().flatten();
            files.any(|file| self.files[*file].ruled_out_by_inner_syncs.contains(&length))
        });
        is_short && self.allow_from(state, |file| file.least_without_inner_syncs)
    }

    fn allow_from(&self, state: &State, least_length: fn(&File) -> usize) -> bool {
        self.possible_names.iter().all(|(path, files)| {
            files.iter().any(|file| match (file, state.0.get(path)) {
                (Some(file), Some(sectors)) => {
                    self.files[*file].allows(sectors, least_length(&self.files[*file]))
                }
                (None, None) => true,
                _ => false,
            })
        })
    }
}

/// Performs a step on a file's content. Returns false if it is no such step, or if it maps what is beyond the end.
fn change(file: &mut File, step: &Step, mark: u8) -> bool {
    let cells = step.cells.clone();
    match step.call {
        Call::WriteMapped | Call::WriteMsync | Call::Msync if cells.end > file.current.len() => return false,
        // A mapping is written and synced in whole pages: no file system can tell whether the program also stored their zeros.
        Call::WriteMapped | Call::WriteMsync | Call::Msync => {
            let pages = file.whole_pages(&cells);
            if step.call != Call::Msync {
                file.fill(cells, mark);
                file.written.extend(pages.clone());
            }
            if step.call != Call::WriteMapped {
                file.sync_range(pages);
            }
        }
        Call::Write => {
            file.extend(cells.end);
            file.fill(cells, mark);
        }
        Call::WriteDsync | Call::WriteSync | Call::WriteRwfDsync => {
            if cells.end > file.current.len() {
                file.least_without_inner_syncs = cells.end;
            }
            file.extend(cells.end);
            file.fill(cells.clone(), mark);
            file.sync_range(cells);
        }
        Call::Fsync | Call::Fdatasync => file.sync(),
        Call::Truncate => file.resize(cells.end),
        Call::Allocate => file.extend(cells.end),
        Call::Punch => file.fill(cells, b'.'),
        Call::AllocateKeepSize | Call::SyncFileRange => {}
        Call::Create | Call::Rename | Call::Link | Call::Unlink | Call::Syncfs => return false,
    }
    true
}

#[test]
fn only_a_sync_that_covers_it_promises_a_cell_a_length_or_a_name() {
    let program =
        Program::parse("write a 0..1; write-dsync a 6..7; write a 7..8; rename d/c d/e; fsync d; create b");
    let promises = Promises::after(&program).unwrap();
    for (state, is_allowed) in [
        ("a=oooooo2 d/e=oooooooo", true),
        ("a=1ooooo2. b= d/e=oooooooo", true),
        ("a=oooooo d/e=oooooooo", false),
        ("a=oooooo. d/e=oooooooo", false),
        ("a=o.oooo2 d/e=oooooooo", false),
        ("a=oooooo2 d/c=oooooooo", false),
    ] {
        assert_eq!(promises.allow(&State::parse(state)), is_allowed, "{state}");
    }
}

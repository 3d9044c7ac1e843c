//! Learns the shape of a program's temporary names from those that it has removed or renamed.
//!
//! Spelling alone cannot tell `state.manifest.tmp` from `state.qwzrtplk.tmp`. But three short-lived names of one directory that
//! differ only in one stretch of the same length come from a generator of names.

use std::collections::VecDeque;

use crate::pattern::{generalize, split_numbered};

/// The shortest random part, which is that of `mkstemp`.
const MIN_RANDOM_LENGTH: usize = 6;
/// How many of the latest names are compared with a new one.
const MAX_REMEMBERED: usize = 64;
/// The most shapes that are learned.
const MAX_SHAPES: usize = 64;

/// The names `PREFIX*SUFFIX` of one length, in the directories of one pattern.
#[derive(Debug)]
struct Shape {
    directory: String,
    prefix: String,
    suffix: String,
    random_length: usize,
}

impl Shape {
    /// What `names` have in common, if the rest of each can be random.
    fn common_to(directory: &str, names: &[&str]) -> Option<Self> {
        let reference = names.first()?.as_bytes();
        if names.iter().any(|name| name.len() != reference.len()) {
            return None;
        }
        let differs = |index: &usize| {
            names
                .iter()
                .any(|name| name.as_bytes()[*index] != reference[*index])
        };
        let first_difference = (0..reference.len()).find(differs)?;
        let last_difference = (0..reference.len()).rfind(differs)?;

        let shape = Self {
            directory: directory.to_owned(),
            prefix: names[0].get(..first_difference)?.to_owned(),
            suffix: names[0].get(last_difference + 1..)?.to_owned(),
            random_length: last_difference + 1 - first_difference,
        };
        let is_random =
            shape.random_length >= MIN_RANDOM_LENGTH && names.iter().all(|name| shape.fits(directory, name));
        is_random.then_some(shape)
    }

    fn fits(&self, directory: &str, name: &str) -> bool {
        let middle = name
            .strip_prefix(&self.prefix)
            .and_then(|rest| rest.strip_suffix(&self.suffix));
        let can_be_random = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
        directory == self.directory
            && middle
                .is_some_and(|middle| middle.len() == self.random_length && middle.chars().all(can_be_random))
    }

    fn pattern(&self) -> String {
        format!("{}/{}*{}", self.directory, self.prefix, self.suffix)
    }
}

/// A name that the program has removed or renamed.
#[derive(Debug)]
struct Retired {
    directory: String,
    name: String,
    /// Its pattern from [`generalize`], which knows no shapes.
    pattern: String,
}

#[derive(Debug, Default)]
pub(crate) struct TemporaryNames {
    retired: VecDeque<Retired>,
    shapes: Vec<Shape>,
    /// The latest path, with its pattern. A store makes most calls to one file, and a pattern costs more than the rest of a call.
    latest: Option<(String, String)>,
}

impl TemporaryNames {
    /// The pattern of the site of `path`.
    pub(crate) fn pattern(&mut self, path: &str) -> String {
        if let Some((latest, pattern)) = &self.latest
            && latest == path
        {
            return pattern.clone();
        }
        let pattern = self.derive_pattern(path);
        self.latest = Some((path.to_owned(), pattern.clone()));
        pattern
    }

    fn derive_pattern(&self, path: &str) -> String {
        if !self.shapes.is_empty() {
            let (directory, name) = split_numbered(path);
            if let Some(shape) = self.shapes.iter().find(|shape| shape.fits(&directory, &name)) {
                return shape.pattern();
            }
        }
        generalize(path)
    }

    /// The shape that `name` shares with the two retired names of its directory that differ from it in the shortest stretch.
    /// `pattern` is the pattern that its spelling alone gives.
    fn infer_shape(&self, directory: &str, name: &str, pattern: &str) -> Option<Shape> {
        let neighbours = self.retired.iter().filter(|old| old.directory == directory);
        let mut alike: Vec<_> = neighbours
            .filter_map(|old| {
                let shape = Shape::common_to(directory, &[name, &old.name])?;
                Some((shape.random_length, old))
            })
            .collect();
        alike.sort_by_key(|(random_length, _)| *random_length);
        match alike.as_slice() {
            // Names that are recognised by their spelling need no shape.
            [(_, closest), (_, second), ..] if closest.pattern != pattern || second.pattern != pattern => {
                Shape::common_to(directory, &[name, &closest.name, &second.name])
            }
            _ => None,
        }
    }

    /// Notes that a name is gone. If that reveals a shape, returns its pattern, and the earlier patterns that it replaces.
    pub(crate) fn retire(&mut self, path: &str) -> Option<(String, Vec<String>)> {
        let (directory, name) = split_numbered(path);
        let is_known = self.shapes.iter().any(|shape| shape.fits(&directory, &name))
            || self
                .retired
                .iter()
                .any(|old| old.directory == directory && old.name == name);
        if is_known || self.shapes.len() == MAX_SHAPES {
            return None;
        }

        let pattern = generalize(path);
        let shape = self.infer_shape(&directory, &name, &pattern);

        if self.retired.len() == MAX_REMEMBERED {
            self.retired.pop_front();
        }
        self.retired.push_back(Retired {
            directory,
            name,
            pattern,
        });

        let shape = shape?;
        let members = self
            .retired
            .iter()
            .filter(|old| shape.fits(&old.directory, &old.name));
        let learned = (shape.pattern(), members.map(|old| old.pattern.clone()).collect());
        self.shapes.push(shape);
        // The new shape may change the cached pattern.
        self.latest = None;
        Some(learned)
    }
}
